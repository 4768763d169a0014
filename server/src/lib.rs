#![cfg_attr(doc, doc = include_str!("../README.md"))]

/// Prints a line on the standard error. Unlike `eprintln!`, it does not panic if that stream is
/// closed or full.
macro_rules! note {
    ($($arguments:tt)*) => {
        $crate::cli::terminal::note(&format!($($arguments)*))
    };
}

pub mod access;
pub mod actions;
pub mod alerts;
pub mod app;
pub mod audit;
pub mod build_info;
mod cli;
pub mod clock;
pub mod clusters;
pub mod compare;
pub mod config;
pub mod data_dir;
pub mod http;
pub mod http_client;
pub mod instance;
pub mod invitations;
pub mod locations;
pub mod metrics;
pub mod open;
mod opening;
pub mod program;
pub mod quota;
pub mod recipes;
pub mod reload;
#[cfg(test)]
mod scenarios;
pub mod stream;
pub mod telemetry;
#[cfg(test)]
mod testing;
pub mod tree_file;
pub mod uploads;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use zooscope_cluster::{Files, MemoryBudget, Recordings, Services};
use zooscope_host::clock::Clock;
use zooscope_host::retention::RetentionClock;
use zooscope_host::socket_owner::{PeerUser, listener_user, mark_listening};
use zooscope_host::tasks::Tasks;
use zooscope_host::{error_chain, signals, storage};
use zooscope_protocol::AuthMode;
use zooscope_protocol::Capabilities;
use zooscope_replay::DirectoryListing;

use crate::access::cookies::Cookies;
use crate::access::freeze::FreezeSwitch;
use crate::access::policy::RateLimit;
use crate::access::{Authenticator, Authorizer};
use crate::actions::Actions;
use crate::alerts::Alerts;
use crate::app::{App, AppState};
use crate::audit::AuditLog;
use crate::clusters::{ClusterManager, Source};
use crate::config::Config;
use crate::http::certificate::ServedCertificate;
use crate::http::server::{ConnectionLimits, serve};
use crate::recipes::Recipes;

/// How long the server waits for open requests, and then for its tasks, when it stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// A callback that gets the address on which the console listens. It is boxed, because a generic
/// closure would compile [`run`] once for each caller.
type OnReady<'a> = Box<dyn FnOnce(&App, SocketAddr) + 'a>;

/// The parts of a console that has started.
#[derive(Debug)]
pub struct Console {
    app: App,
    actions: Arc<Actions>,
    clusters: Arc<ClusterManager>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Server,
    /// The console answers one command, with a temporary data folder.
    Command,
}

/// Why the server did not start, or has ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Files(#[from] opening::OpeningError),
    #[error(
        "{key}: cannot listen on `{address}`: {cause}; choose another address, or stop the program that uses it"
    )]
    Bind {
        key: &'static str,
        address: SocketAddr,
        cause: std::io::Error,
    },
    #[error(
        "listen: `{address}` is in use by {}; stop that, or choose another address with --listen or ZOOSCOPE_LISTEN (port 0 takes any free one)",
        describe_listener(.user)
    )]
    PortInUse { address: SocketAddr, user: PeerUser },
    #[error(transparent)]
    DataDir(#[from] data_dir::Error),
    #[error("data_dir: cannot open the audit log; check the owner of its files and the free space")]
    Audit(#[from] audit::AuditError),
    #[error("data_dir: cannot load the saved recipes")]
    Recipes(#[from] recipes::Error),
    #[error("data_dir: cannot load the state of the freeze switch")]
    Freeze(#[from] storage::FileError),
    #[error(transparent)]
    Auth(#[from] access::authenticator::Error),
    #[error("alert: {0}")]
    Alerts(String),
    #[error(transparent)]
    SavedClusters(#[from] clusters::LoadError),
    #[error(transparent)]
    Certificate(#[from] config::Error),
    #[error(transparent)]
    Cluster(#[from] clusters::StartError),
    #[error(
        "the task `{0}` has crashed; start the console again, and report this bug with its log"
    )]
    TaskFailed(&'static str),
}

fn describe_listener(user: &PeerUser) -> &'static str {
    match user {
        PeerUser::Same => "one of your programs, perhaps a console with another data folder",
        PeerUser::Other => "a program of another user",
        PeerUser::Unknown => "another program, perhaps another console",
    }
}

fn authorizer(config: &Config) -> Result<Authorizer, storage::FileError> {
    let freeze = FreezeSwitch::open(&config.data_dir)?;
    // By default, a user may run 10 actions a minute. A console without sign-in has no limit.
    let default = if config.auth.mode == AuthMode::None {
        u32::MAX
    } else {
        10
    };
    let actions = RateLimit {
        max_actions: config.limits.actions_per_minute.unwrap_or(default),
        period: Duration::from_secs(60),
        rule: "limits".to_owned(),
    };

    Ok(Authorizer::new(
        config.policy.clone(),
        config.read_only,
        actions,
        freeze,
    ))
}

fn authenticator(config: &Config) -> Result<Authenticator, access::authenticator::Error> {
    let cookies = Cookies::open(
        config.listen.uses_https(),
        config.listen.base_path.clone(),
        &config.data_dir,
    );

    let trusted = config.listen.trusted_proxies.clone();
    Authenticator::new(config.auth.clone(), cookies, trusted, &config.data_dir)
}

/// Runs the server until it is [interrupted](signals::interrupted) or its terminal closes. Calls
/// `ready` once it listens. If `files` is set, the console shows that data directory instead of a
/// running cluster.
async fn run(
    config: Config,
    files: Option<DirectoryListing>,
    ready: OnReady<'_>,
) -> Result<(), Error> {
    let _lock = data_dir::open(&config.data_dir)?;
    instance::remove(&config.data_dir);
    let (listener, address) = bind("listen", config.listen.address).await?;
    let ops_listener = match config.listen.ops_address {
        Some(address) => Some(bind("ops_listen", address).await?.0),
        None => None,
    };

    let certificate = config
        .listen
        .certificate
        .as_ref()
        .map(ServedCertificate::open)
        .transpose()?;

    let source = if files.is_some() {
        Source::FilesLater
    } else {
        Source::Servers
    };
    let console = start_with(config, address, source, Purpose::Server).await?;
    let app = console.app.clone();
    let stop = &app.stop;
    let tasks = &app.tasks;
    let limits = || ConnectionLimits::new(&app.config);
    tokio::spawn(stop_on_signal_or_failure(app.clone()));
    tasks.spawn_lasting(
        "reload",
        reload::reload_on_sighup(app.clone(), console.clusters.clone()),
    );

    if let Some(listener) = ops_listener {
        tasks.spawn_lasting(
            "ops listener",
            serve(
                listener,
                None,
                http::ops_router(app.clone()),
                limits(),
                stop.clone(),
            ),
        );
    }

    let url = app.config.listen.url(address);
    let has_key = app.config.auth.has_access_key();
    access::access_key::save_url(&app.config.data_dir, has_key.then_some(&url));
    let listening = mark_listening(&app.config.data_dir).inspect_err(|error| {
        tracing::warn!(%error, "cannot lock a file in the data folder, so commands will not find the console");
    });
    instance::publish(&app, address);

    ready(&app, address);
    let reading = files.map(|listing| read_files(&console, listing));

    let serving = serve(
        listener,
        certificate,
        http::router(console),
        limits(),
        stop.clone(),
    );
    tokio::select! {
        () = serving => {}
        () = async { stop.cancelled().await; tokio::time::sleep(SHUTDOWN_TIMEOUT).await } => {}
    }
    drop(listening);

    access::sign_in_page::remove(&app.config.data_dir);
    if tokio::time::timeout(SHUTDOWN_TIMEOUT, tasks.wait())
        .await
        .is_err()
    {
        tracing::warn!("some tasks did not stop in time");
    }

    if let Some(task) = tasks.failure() {
        return Err(Error::TaskFailed(task));
    }
    match reading {
        Some(reading) => Ok(reading.await.map_err(clusters::StartError::from)??),
        None => Ok(()),
    }
}

/// Reads a data directory in the background. Stops the console if nothing in the directory can be
/// shown.
fn read_files(
    console: &Console,
    listing: DirectoryListing,
) -> tokio::task::JoinHandle<Result<(), opening::OpeningError>> {
    let app = console.app.clone();
    let clusters = console.clusters.clone();

    tokio::task::spawn_blocking(move || {
        let stop_on_failure = app.stop.clone().drop_guard();
        opening::read_files(&app, &clusters, &listing)?;
        stop_on_failure.disarm();
        Ok(())
    })
}

async fn bind(key: &'static str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let failed = |cause: std::io::Error| {
        if key == "listen" && cause.kind() == std::io::ErrorKind::AddrInUse {
            let user = listener_user(address).unwrap_or(PeerUser::Unknown);
            return Error::PortInUse { address, user };
        }
        Error::Bind {
            key,
            address,
            cause,
        }
    };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// Listens from the moment of this call, so that no signal is lost once the server is ready.
fn stop_on_signal_or_failure(app: App) -> impl Future<Output = ()> {
    let (ctrl_c, terminated) = (signals::ctrl_c(), signals::terminated());
    let terminal_closed = signals::terminal_closed();

    async move {
        // After SIGTERM, the readiness probe fails but the console still serves for a while, so
        // that a load balancer can move its traffic away.
        let drain = async {
            terminated.await;
            app.draining.cancel();
            tokio::time::sleep(app.config.listen.drain).await;
        };
        tokio::select! {
            () = ctrl_c => {}
            () = drain => {}
            () = terminal_closed => {}
            _ = app.tasks.failed() => {}
        }
        app.stop.cancel();
    }
}

/// Opens the data folder and starts the mirrors, without a listener. `address` is used for the
/// links in alerts.
async fn start(config: Config, address: SocketAddr) -> Result<Console, Error> {
    start_with(config, address, Source::Servers, Purpose::Command).await
}

/// Like [`start`], for a configuration from [`Config::into_files`]. It returns when the files are
/// replayed.
async fn start_files(config: Config, address: SocketAddr, files: Files) -> Result<Console, Error> {
    start_with(config, address, Source::Files(files), Purpose::Command).await
}

async fn start_with(
    config: Config,
    address: SocketAddr,
    source: Source,
    purpose: Purpose,
) -> Result<Console, Error> {
    let stop = CancellationToken::new();
    // This guard stops the threads that have already started if a later step fails. Otherwise the
    // program would wait for them.
    let stop_on_failure = stop.clone().drop_guard();
    let tasks = Tasks::new(stop.clone());
    let audit = AuditLog::open(&config.data_dir, &config.audit)?;
    let clock = Clock::new(clock::now);
    let retention = Arc::new(RetentionClock::open(&config.data_dir, clock.clone()));
    let capabilities = match source {
        Source::Files(_) | Source::FilesLater => Capabilities::DATA_DIRECTORY,
        Source::Servers => Capabilities::ZOOKEEPER,
    };
    let authorizer = authorizer(&config)?
        .with_capabilities(capabilities)
        .with_saved_masks(&config.data_dir)
        .with_audit_damage(audit.damage().clone());
    let authorizer = Arc::new(authorizer);
    let authenticator = Arc::new(authenticator(&config)?);

    let recipes = Recipes::open(&config.data_dir, config.recipes.clone())?;
    let metrics = metrics::Metrics::default();
    let digest_key = actions::load_digest_key(&config.data_dir);
    let addresses = config.alert_addresses(address);
    let alerts = Alerts::open(
        &config.alerts,
        &config.data_dir,
        &addresses,
        &authorizer,
        &metrics,
    )
    .with_heartbeat(config.heartbeat.clone())
    .with_group(config.group.clone(), &digest_key, &addresses.public_url);
    let alerts = Arc::new(alerts);
    alerts.start(&tasks, &stop).map_err(Error::Alerts)?;
    let memory = Arc::new(MemoryBudget::new(config.limits.memory_bytes()));
    let services = Services {
        memory: memory.clone(),
        recordings: Arc::new(Recordings::new(&config.data_dir, clock.clone())),
        clock,
        retention: retention.clone(),
        alert_listener: (!config.alerts.is_empty()).then(|| alerts.clone() as _),
        audit: (purpose == Purpose::Server).then(|| Arc::new(audit.clone()) as _),
        session_queries: metrics.session_queries.clone(),
        tasks: tasks.clone(),
        stop: stop.clone(),
    };

    let app = Arc::new(AppState {
        uploads: uploads::Uploads::new(config.limits.upload_mib, memory.clone()),
        public_url: config.public_url(address),
        config,
        digest_key,
        clusters: watch::Sender::default(),
        audit,
        authenticator,
        authorizer,
        recipes,
        alerts,
        exports: quota::SharedQuota::default(),
        comparisons: quota::SharedQuota::default(),
        bodies: quota::BodyQuota::default(),
        searches: quota::SharedQuota::default(),
        memory,
        metrics,
        tasks: tasks.clone(),
        draining: stop.child_token(),
        stop: stop.clone(),
    });

    let actions = Arc::new(Actions::new(app.clone()));
    let clusters = Arc::new(ClusterManager::open(
        app.clone(),
        actions.clone(),
        services,
        source,
    )?);
    clusters.start().await?;
    if let Err(error) = actions::resolve_open_actions(&app).await {
        tracing::error!(
            error = error_chain(&error),
            "cannot find out the outcomes of interrupted actions"
        );
    }

    start_upkeep(&app, retention, &clusters)?;

    stop_on_failure.disarm();
    Ok(Console {
        app,
        actions,
        clusters,
    })
}

/// Starts the tasks that run in the background for as long as the console does.
fn start_upkeep(
    app: &App,
    retention: Arc<RetentionClock>,
    clusters: &Arc<ClusterManager>,
) -> Result<(), Error> {
    let tasks = &app.tasks;
    let stop = &app.stop;

    tasks.spawn_lasting(
        "audit archive",
        app.audit
            .clone()
            .archive_daily(retention.clone(), stop.clone()),
    );
    tasks.spawn_lasting("audit upkeep", app.audit.clone().maintain(stop.clone()));
    tasks.spawn_lasting("retention clock", retention.save_periodically(stop.clone()));
    tasks.spawn_lasting(
        "sign-ins",
        app.authenticator.clone().save_periodically(stop.clone()),
    );
    tasks.spawn_lasting(
        "application secrets",
        app.authorizer
            .clone()
            .follow_application_secrets(stop.clone()),
    );

    let watched = app.clone();
    app.alerts
        .clone()
        .start_heartbeat(tasks, move || watched.detection())
        .map_err(Error::Alerts)?;

    tasks.spawn_lasting("caches", app.clone().drop_unused());
    tasks.spawn_lasting("clusters", clusters.clone().supervise());
    Ok(())
}
