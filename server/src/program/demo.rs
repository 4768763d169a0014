//! `zooscope demo` and `zooscope demo-clients`. The ensemble and the clients come from the crate
//! `zooscope-demo`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use clap::Args;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use zooscope_demo::ensemble::PrivateEnsemble;
use zooscope_demo::workload::{self, Workload};
use zooscope_demo::{ClientLog, Observer, Pace, zookeeper};
use zooscope_host::{signals, storage};
use zooscope_protocol::ZnodePath;

use super::announcement::announce;
use super::serving::{serve, serve_unless_interrupted};
use crate::app::{App, MirroredCluster};
use crate::cli::Failure;
use crate::cli::browser::BrowserFlag;
use crate::config::{self, Config};

#[derive(Debug, Args)]
pub(super) struct DemoFlags {
    /// The directory of an unpacked ZooKeeper. Default: Debian's package.
    #[arg(long, value_name = "DIR", env = "ZOOKEEPER_HOME")]
    zookeeper_home: Option<PathBuf>,
    /// The address to listen on. Default: 127.0.0.1:9180.
    #[arg(long, value_name = "ADDR", env = "ZOOSCOPE_LISTEN")]
    listen: Option<String>,
    /// The folder for the audit log. Default: a temporary one.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The file for the log of the clients, `-` for the standard output. Default: `clients.jsonl`
    /// in the folder for the audit log.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CLIENT_LOG")]
    client_log: Option<PathBuf>,
    /// A Python that can import kazoo. Default: python3.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_PYTHON")]
    python: Option<PathBuf>,
    #[command(flatten)]
    pace: PaceFlag,
    #[command(flatten)]
    browser: BrowserFlag,
}

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct PaceFlag {
    /// Begin with the stuck lock, the hung consumer, the poison item and the deadlock, instead of
    /// one after the other.
    #[arg(long)]
    fast_forward: bool,
}

impl From<PaceFlag> for Pace {
    fn from(flag: PaceFlag) -> Self {
        match flag.fast_forward {
            true => Self::FastForward,
            false => Self::Story,
        }
    }
}

pub(super) async fn run_demo_clients(zookeeper: String, pace: Pace) -> anyhow::Result<()> {
    let options = workload::Options::new(zookeeper, ClientLog::to_stdout()?);
    let workload = Workload::start(workload::Options { pace, ..options }).await;
    signals::interrupted().await;
    workload.stop().await;
    Ok(())
}

pub(super) async fn run_demo(flags: DemoFlags) -> Result<(), Failure> {
    let listening = CancellationToken::new();
    let serving = Box::pin(serve_demo(flags, &listening));
    serve_unless_interrupted(&listening, serving).await
}

async fn serve_demo(flags: DemoFlags, listening: &CancellationToken) -> Result<(), Failure> {
    /// On a busy machine, the three servers can need more than a minute.
    const START_TIMEOUT_MINUTES: u64 = 5;

    if !zooscope_demo::child::IS_SUPPORTED {
        return Err(Failure::usage(
            "the demo needs Linux or macOS; on Windows, run it in WSL, or start a ZooKeeper and run `zooscope demo-clients`",
        ));
    }

    let started = Instant::now();
    let folder = tempfile::tempdir().context("cannot create the demo's folder")?;
    let data_dir = flags.data_dir.unwrap_or_else(|| folder.path().to_owned());
    let log_path = flags
        .client_log
        .unwrap_or_else(|| data_dir.join("clients.jsonl"));
    let client_log = if log_path.as_os_str() == "-" {
        ClientLog::to_stdout()
    } else {
        storage::create_private_folder(&data_dir)
            .context("cannot create the folder for the audit log")?;
        storage::check_owners(&data_dir).map_err(|error| Failure::usage(error.to_string()))?;
        ClientLog::to_file(&log_path)
    };
    let client_log = client_log.context("cannot open the log of the clients")?;

    note!("Waiting up to {START_TIMEOUT_MINUTES} minutes for three ZooKeeper servers to start.");
    let options = zookeeper::Options {
        home: flags.zookeeper_home,
        // This is ZooKeeper's default value. It is set so that the console has a limit with which
        // to compare each host's connections.
        extra: vec!["maxClientCnxns=60".to_owned()],
        start_timeout: Duration::from_secs(START_TIMEOUT_MINUTES * 60),
        ..zookeeper::Options::default()
    };
    let ensemble = PrivateEnsemble::start(options)
        .await
        .context("cannot start the demo's ZooKeeper")?;
    let options = workload::Options {
        python: flags.python,
        pace: flags.pace.into(),
        started,
        ..workload::Options::new(ensemble.connect(), client_log)
    };

    let browser = flags.browser;
    let flags = config::Flags {
        zookeeper: vec![format!("demo={}", ensemble.connect())],
        listen: flags.listen,
        data_dir: Some(data_dir),
        demo: true,
        ..config::Flags::default()
    };

    let (send_cluster, cluster) = oneshot::channel();
    let ready = |app: &App, address| {
        listening.cancel();
        send_cluster.send(app.cluster("demo")).ok();
        announce(app, address, browser);
        println!("\n  Open http://{address} in a browser. Press Ctrl-C to stop the demo.");
        println!("  The clients' log is {}\n", log_path.display());
    };

    let serving = serve(Config::load(&flags)?, None, Box::new(ready));
    let mut workload = None;
    // The clients start once the console listens and its mirror is live. This future never
    // completes, so only the end of the server ends the `select!`.
    let working = async {
        if let Ok(Some(cluster)) = cluster.await {
            workload = Some(start_workload_when_live(cluster, options).await);
        }
        std::future::pending().await
    };

    let result = tokio::select! {
        result = serving => result,
        result = working => result,
    };
    if let Some(workload) = workload {
        workload.stop().await;
    }
    Ok(result?)
}

/// Starts the demo's clients once the mirror is live, so that the console sees everything they do.
async fn start_workload_when_live(
    cluster: MirroredCluster,
    options: workload::Options,
) -> Workload {
    let mut changes = cluster.changes();
    while !cluster.stats().is_live {
        changes.changed(false).await;
    }

    let workload = Workload::start(workload::Options {
        observer: Some(Arc::new(DemoObserver(cluster))),
        ..options
    })
    .await;
    if let Some(missing) = workload.missing_kazoo() {
        note!("{missing}");
    }
    workload
}

#[derive(Debug)]
struct DemoObserver(MirroredCluster);

impl Observer for DemoObserver {
    fn hold_count(&self, lock: &str) -> usize {
        ZnodePath::parse(lock).map_or(0, |lock| self.0.observed_holds(&lock))
    }
}
