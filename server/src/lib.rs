#![doc = include_str!("../README.md")]

pub mod actions;
pub mod alerts;
pub mod app;
pub mod audit;
pub mod auth;
pub mod clock;
pub mod config;
pub mod http;
mod http_client;
pub mod lease;
pub mod metrics;
pub mod mirror;
pub mod quota;
pub mod recipes;
pub mod recorder;
pub mod reload;
pub mod secret;
pub mod session_info;
pub mod storage;
pub mod stream;
pub mod telemetry;
pub mod zookeeper;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use zooscope_protocol::AuthMode;

use crate::actions::Actions;
use crate::alerts::Alerts;
use crate::app::{AppState, MirroredCluster};
use crate::audit::AuditLog;
use crate::auth::freeze::FreezeSwitch;
use crate::auth::policy::RateLimit;
use crate::auth::{Authenticator, Authorizer};
use crate::config::Config;
use crate::http::server::ConnectionLimits;
use crate::recipes::Recipes;
use crate::recorder::{Monitor, Recorder};
use crate::session_info::{Demand, SessionPoller};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
pub const COMMIT: &str = env!("BUILD_COMMIT");

/// How long the server waits for open requests, and then for its tasks, when it stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the server did not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("listen: cannot listen on `{address}`; is another console running there?")]
    Bind {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    #[error(transparent)]
    DataDir(#[from] storage::Error),
    #[error("data_dir: cannot open the audit log")]
    Audit(#[from] audit::AuditError),
    #[error("data_dir: cannot load the saved recipes")]
    Recipes(#[from] recipes::Error),
    #[error("data_dir: cannot load the state of the freeze switch")]
    Freeze(#[from] storage::FileError),
    #[error(transparent)]
    Auth(#[from] auth::authenticator::Error),
    #[error("alert: {0}")]
    Alerts(String),
    #[error("data_dir: cannot open the history")]
    History(#[from] rusqlite::Error),
    #[error(transparent)]
    Certificate(#[from] config::Error),
}

fn authorizer(config: &Config) -> Result<Authorizer, storage::FileError> {
    let freeze = FreezeSwitch::open(&config.data_dir)?;
    let production = config.clusters.iter().filter(|cluster| cluster.environment.production);
    let default = if config.auth.mode == AuthMode::None { u32::MAX } else { 10 };
    let actions = RateLimit {
        max_actions: config.limits.actions_per_minute.unwrap_or(default),
        period: Duration::from_secs(60),
        rule: "limits".to_owned(),
    };
    Ok(Authorizer::new(
        config.policy.clone(),
        config.read_only,
        production.map(|cluster| cluster.name.clone()).collect(),
        actions,
        freeze,
    ))
}

/// Runs the server until `shutdown` completes. Calls `ready` when it listens.
pub async fn run(
    config: Config,
    ready: impl FnOnce(SocketAddr),
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Error> {
    let _lock = storage::lock_data_dir(&config.data_dir)?;
    let address = config.listen.address;
    let listener = TcpListener::bind(address).await.map_err(|source| Error::Bind { address, source })?;
    let address = listener.local_addr().map_err(|source| Error::Bind { address, source })?;
    let stop = CancellationToken::new();
    let tasks = TaskTracker::new();
    let audit = AuditLog::open(&config.data_dir, &config.audit)?;
    let authorizer = Arc::new(authorizer(&config)?);
    let (secure, trusted) = (config.listen.uses_https(), config.listen.trusted_proxies.clone());
    let authenticator = Arc::new(Authenticator::new(config.auth.clone(), secure, trusted, &config.data_dir)?);
    let certificate = config.listen.certificate.as_ref().map(config::Certificate::read).transpose()?;
    let tls = certificate.map(TlsAcceptor::from);
    let limits = ConnectionLimits::new(&config);
    let mut recipes = Recipes::open(&config.data_dir, config.recipes.clone())?;
    let metrics = metrics::Metrics::default();
    let (public_url, alert_counts) = (config.public_url(address), metrics.alerts.clone());
    let alerts = Alerts::start(
        &config.alerts,
        &config.data_dir,
        public_url,
        authorizer.clone(),
        alert_counts,
        &tasks,
        &stop,
    );
    let alerts = Arc::new(alerts.map_err(Error::Alerts)?);
    let mut clusters = Vec::new();
    for cluster in &config.clusters {
        let (writer, mirror) = mirror::create(cluster, &config.limits, config.thresholds);
        recipes.add_mirror(mirror.clone());
        let demand = Demand::default();
        let recorder = Recorder::start(&config, &mirror, &demand, &tasks, &stop);
        let (poller, session_reports) =
            SessionPoller::new(cluster, mirror.clone(), demand.clone(), &metrics.session_queries);
        tasks.spawn(poller.run(stop.clone()));
        tasks.spawn(mirror::follow(cluster.clone(), writer, session_reports, stop.clone()));
        let monitor = Monitor::open(&config, &cluster.name, mirror.clone(), demand.clone(), alerts.clone())?;
        let monitor = Arc::new(monitor);
        tasks.spawn(monitor.clone().run(stop.clone()));
        clusters.push(MirroredCluster::new(cluster.clone(), mirror, demand, recorder, monitor));
    }
    let app = Arc::new(AppState {
        config,
        clusters,
        actions: Actions::default(),
        audit,
        authenticator,
        authorizer,
        recipes,
        streams: stream::Streams::default(),
        exports: quota::Quota::default(),
        searches: quota::Quota::default(),
        view_cache: stream::ViewCache::default(),
        metrics,
        tasks: tasks.clone(),
        stop: stop.clone(),
    });
    actions::resolve_open_actions(&app).await?;
    tasks.spawn(app.audit.clone().archive_daily(stop.clone()));
    tasks.spawn(app.authenticator.clone().save_periodically(stop.clone()));
    tasks.spawn(reload::reload_on_sighup(app.clone()));
    tasks.spawn(app.clone().drop_unused_revisions());
    ready(address);
    let stopping = stop.clone();
    let router = http::router(app);
    let serving = http::server::serve(listener, tls, router, limits, stop.clone());
    tokio::spawn(async move {
        shutdown.await;
        stopping.cancel();
    });
    tokio::select! {
        () = serving => {}
        () = async { stop.cancelled().await; tokio::time::sleep(SHUTDOWN_TIMEOUT).await } => {}
    }
    stop.cancel();
    tasks.close();
    if tokio::time::timeout(SHUTDOWN_TIMEOUT, tasks.wait()).await.is_err() {
        tracing::warn!("some tasks did not stop in time");
    }
    Ok(())
}
