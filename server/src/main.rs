//! The `zooscope` program.
//!
//! Exit codes: 0 success, 1 a failure at run time, 2 wrong usage or configuration.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use zooscope::alerts::send_test;
use zooscope::audit::{ExpectedEntry, VerifiedLog, verify};
use zooscope::auth::password::Phc;
use zooscope::config::{self, Config};
use zooscope::telemetry;
use zooscope_demo::ClientLog;
use zooscope_demo::workload::{self, Workload};
use zooscope_demo::zookeeper::{self, PrivateZooKeeper};
use zooscope_protocol::AuthMode;

/// Returns the memory of a tree that shrinks to the operating system. The allocator of the C library keeps it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A web console for the locks and queues in Apache ZooKeeper.
#[derive(Debug, Parser)]
#[command(name = "zooscope", version, args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: config::Flags,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Serve the console (default).
    Serve(config::Flags),
    /// Start a private ZooKeeper, clients that use it, and the console.
    Demo(DemoFlags),
    /// Hash a password for `[[auth.user]]`. Reads it from the terminal or from the first line of the standard input.
    HashPassword,
    /// Check and summarize the configuration.
    CheckConfig(config::Flags),
    /// Send a test alert to each receiver in `[[alert]]`. Exits with 1 if one does not accept it.
    TestAlert(config::Flags),
    /// Work with the audit log.
    #[command(subcommand)]
    Audit(AuditCommand),
}

#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Check that no entry was changed or removed, also while the server runs. Exits with 1 at the first wrong entry.
    Verify(VerifyFlags),
}

#[derive(Debug, Args)]
struct VerifyFlags {
    /// The folder with the audit log. Default: that of the configuration.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The configuration file. Default: `zooscope.toml` in the current folder, if it exists.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    config: Option<PathBuf>,
    /// Check this archive of old entries instead of the log.
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// An entry that must exist, as this command or the server's log printed it earlier. This detects entries that are missing at the
    /// end. Can be repeated.
    #[arg(long, value_name = "NUMBER:HASH")]
    expect: Vec<ExpectedEntry>,
}

#[derive(Debug, Args)]
struct DemoFlags {
    /// The directory of an unpacked ZooKeeper. Default: Debian's package.
    #[arg(long, value_name = "DIR", env = "ZOOKEEPER_HOME")]
    zookeeper_home: Option<PathBuf>,
    /// The address to listen on. Default: 127.0.0.1:9180.
    #[arg(long, value_name = "ADDR", env = "ZOOSCOPE_LISTEN")]
    listen: Option<String>,
    /// The folder for the audit log. Default: a temporary one.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The file for the log of the clients, `-` for the standard output. Default: `clients.jsonl` in the folder for the audit log.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CLIENT_LOG")]
    client_log: Option<PathBuf>,
    /// A Python that can import kazoo. Default: python3.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_PYTHON")]
    python: Option<PathBuf>,
}

/// Why the program failed, and its exit code.
struct Failure(u8, String);

impl Failure {
    fn usage(why: String) -> Self {
        Self(2, why)
    }
}

impl From<config::Error> for Failure {
    fn from(error: config::Error) -> Self {
        Self::usage(telemetry::error_chain(&error))
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self(1, format!("{error:#}"))
    }
}

fn main() -> ExitCode {
    // Exits with 2 if a flag is wrong.
    let cli = Cli::parse();
    telemetry::start();
    protect_memory();
    match run(cli.command.unwrap_or(Command::Serve(cli.serve))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure(code, why)) => {
            eprintln!("zooscope: {why}");
            ExitCode::from(code)
        }
    }
}

fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Serve(flags) => block_on(serve(Config::load(&flags)?))?,
        Command::Demo(flags) => block_on(run_demo(flags))?,
        Command::HashPassword => println!("{}", hash_password().map_err(Failure::usage)?.as_str()),
        Command::CheckConfig(flags) => print_summary(&Config::load(&flags)?),
        Command::TestAlert(flags) => {
            let config = Config::load(&flags)?;
            if config.alerts.is_empty() {
                return Err(Failure::usage("alert: the configuration has no [[alert]]".to_owned()));
            }
            block_on(test_alert(&config))?;
        }
        Command::Audit(AuditCommand::Verify(flags)) => verify_audit(flags)?,
    }
    Ok(())
}

/// Secrets must not get into a core dump, nor to other processes of the same user.
fn protect_memory() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)
    {
        tracing::warn!(%error, "other processes of this user can read the console's memory");
    }
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }) {
        tracing::warn!(%error, "a crash may write the console's memory to a core dump");
    }
}

fn print_summary(config: &Config) {
    println!("listen on {}", console_url(config, config.listen.address));
    println!("{}", describe_auth_mode(config));
    for cluster in &config.clusters {
        println!("cluster `{}` at {}", cluster.name, cluster.mirror_access.connect);
    }
    if config.read_only {
        println!("actions are disabled");
    }
    for receiver in &config.alerts {
        println!("alerts to {}", receiver.host);
    }
    for recipe in config.recipes.iter() {
        println!("recipe `declared.{}` at {}", recipe.name, recipe.path);
    }
}

fn console_url(config: &Config, address: std::net::SocketAddr) -> String {
    format!("{}://{address}", if config.listen.has_certificate() { "https" } else { "http" })
}

fn describe_auth_mode(config: &Config) -> String {
    match config.auth.mode {
        AuthMode::None => format!(
            "no authentication: every user of this machine has the role {} (auth.mode, auth.loopback_role)",
            config.auth.loopback_role
        ),
        AuthMode::Static => format!("{} local users sign in with a password", config.auth.users.len()),
        AuthMode::Proxy => "a trusted proxy authenticates users".to_owned(),
        AuthMode::Oidc | AuthMode::Token => "users sign in with the OpenID provider".to_owned(),
    }
}

fn hash_password() -> Result<Phc, String> {
    let password = if std::io::stdin().is_terminal() {
        rpassword::prompt_password("Password: ").and_then(|password| {
            let repeated = rpassword::prompt_password("Repeat: ")?;
            let differ = || std::io::Error::other("the passwords differ");
            (password == repeated).then_some(password).ok_or_else(differ)
        })
    } else {
        let mut line = String::new();
        std::io::stdin().read_line(&mut line).map(|_| line.trim_end_matches(['\n', '\r']).to_owned())
    };
    Phc::hash(&password.map_err(|error| error.to_string())?)
}

fn verify_audit(flags: VerifyFlags) -> Result<(), Failure> {
    let folder = match flags.data_dir {
        Some(folder) => folder,
        None => Config::load(&config::Flags { config: flags.config, ..config::Flags::default() })?.data_dir,
    };
    let verified = verify(&folder, flags.archive.as_deref(), &flags.expect).map_err(anyhow::Error::from)?;
    let VerifiedLog { entries, seq, hash, end_checked } = verified;
    println!("{entries} entries, hash chain intact, last hash {hash} (entry {seq})");
    if !end_checked && flags.archive.is_none() {
        println!("the file audit.head is missing, so entries may be missing at the end");
    }
    println!("to detect missing entries next time, add: --expect {seq}:{hash}");
    Ok(())
}

async fn test_alert(config: &Config) -> anyhow::Result<()> {
    let (cluster, public_url) = (&config.clusters[0].name, config.public_url(config.listen.address));
    let results = send_test(&config.alerts, cluster, &public_url).await.map_err(anyhow::Error::msg)?;
    let mut failed = 0;
    for (host, result) in &results {
        match result {
            Ok(()) => println!("{host}: delivered"),
            Err(error) => {
                failed += 1;
                println!("{host}: {}", telemetry::error_chain(error));
            }
        }
    }
    anyhow::ensure!(failed == 0, "{failed} of {} receivers did not accept the alert", results.len());
    Ok(())
}

fn block_on(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::runtime::Runtime::new()?.block_on(work)
}

async fn serve(config: Config) -> anyhow::Result<()> {
    // Without a handler, the process would end when a file reaches the size limit. With it, the write fails.
    let _file_size = signal(SignalKind::from_raw(Signal::XFSZ.as_raw()));
    let (https, auth_mode) = (config.listen.has_certificate(), describe_auth_mode(&config));
    let ready = move |address| {
        println!("listening on {}://{address}", if https { "https" } else { "http" });
        println!("{auth_mode}");
    };
    zooscope::run(config, ready, shutdown_signal()).await?;
    Ok(())
}

async fn run_demo(flags: DemoFlags) -> anyhow::Result<()> {
    let folder = tempfile::tempdir().context("cannot create the demo's folder")?;
    let data_dir = flags.data_dir.unwrap_or_else(|| folder.path().to_owned());
    let log_path = flags.client_log.unwrap_or_else(|| data_dir.join("clients.jsonl"));
    let client_log = if log_path.as_os_str() == "-" {
        ClientLog::to_stdout()
    } else {
        std::fs::create_dir_all(&data_dir).context("cannot create the folder for the audit log")?;
        ClientLog::to_file(&log_path)
    };
    let client_log = client_log.context("cannot open the log of the clients")?;
    let options = zookeeper::Options { home: flags.zookeeper_home, ..zookeeper::Options::default() };
    let mut zookeeper =
        PrivateZooKeeper::start(options).await.context("cannot start the demo's ZooKeeper")?;
    let options = workload::Options::new(zookeeper.connect(), client_log);
    let workload = Workload::start(workload::Options { python: flags.python, ..options }).await;
    if let Some(missing) = workload.missing_kazoo() {
        eprintln!("{missing}");
    }
    let flags = config::Flags {
        zookeeper: vec![format!("demo={}", zookeeper.connect())],
        listen: flags.listen,
        data_dir: Some(data_dir),
        ..config::Flags::default()
    };
    let result = match Config::load(&flags) {
        Ok(config) => {
            let auth_mode = describe_auth_mode(&config);
            let ready = |address| {
                println!("listening on http://{address}");
                println!("{auth_mode}");
                println!("\n  Open http://{address} in a browser. Press Ctrl-C to stop the demo.");
                println!("  The clients log what they do to {}\n", log_path.display());
            };
            zooscope::run(config, ready, shutdown_signal()).await.map_err(Into::into)
        }
        Err(error) => Err(error.into()),
    };
    workload.stop().await;
    zookeeper.stop().await;
    result
}

/// Waits for SIGINT or SIGTERM.
async fn shutdown_signal() {
    let terminate = async {
        match signal(SignalKind::terminate()) {
            Ok(mut signal) => drop(signal.recv().await),
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        () = terminate => {}
    }
}
