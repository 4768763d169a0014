//! The `zooscope` program.
//!
//! Exit codes: 0 success, 1 a failure at run time, 2 wrong usage or configuration, 3 for
//! `problems --fail-on` and `diff`, and 4 if a command has left znodes out.

use std::any::TypeId;
use std::io::{BufRead as _, IsTerminal as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use futures::future::LocalBoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use zooscope_cluster::zookeeper::close_all_sessions;
use zooscope_demo::ensemble::PrivateEnsemble;
use zooscope_demo::workload::{self, Workload};
use zooscope_demo::{ClientLog, Observer, Pace, zookeeper};
use zooscope_host::secret::{PADDING_WARNING, Secret};
use zooscope_host::temporary::TemporaryFolder;
use zooscope_host::text::TextReader;
use zooscope_host::{desktop, private, process, signals, socket_owner, storage};
use zooscope_protocol::api::cluster_settings::ClusterOrigin;
use zooscope_protocol::{AuthMode, ZnodePath};
use zooscope_replay::DirectoryListing;

use crate::access::access_key::{self, SavedAccess};
use crate::access::password::Phc;
use crate::alerts::send_test;
use crate::app::{App, MirroredCluster};
use crate::audit::ExpectedEntry;
use crate::build_info::{self, BuildInfo};
use crate::cli::browser::BrowserFlag;
use crate::cli::terminal::{self, Stream, Tone};
use crate::cli::{self, Failure, help, print, print_notice, say};
use crate::clusters::{self, KnownClusters};
use crate::config::{self, Config, Setting};
use crate::recipes::Recipes;
use crate::{OnReady, data_dir, invitations, telemetry};

/// A web console for the locks and queues in Apache ZooKeeper.
#[derive(Debug, Parser)]
#[command(name = "zooscope", version = build_info::version_with_commit(), args_conflicts_with_subcommands = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: ServeFlags,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Serve the console (default).
    Serve(ServeFlags),
    /// Serve the console for ZooKeeper's snapshots and logs, without a running server.
    Open(OpenFlags),
    #[command(flatten)]
    Client(cli::Command),
    /// List or sum up the transactions in ZooKeeper's files, or find a deletion.
    Log(cli::log::LogFlags),
    /// Start a private ensemble, clients that use it, and the console.
    ///
    /// This needs Linux or macOS.
    Demo(DemoFlags),
    /// Run only the clients of the demo.
    ///
    /// They write below /app, /jobs, /kafka and /locks, so use a ZooKeeper for tests.
    DemoClients {
        /// The ZooKeeper, as HOST:PORT.
        #[arg(long, value_name = "CONNECT")]
        zookeeper: String,
        #[command(flatten)]
        pace: PaceFlag,
    },
    /// Print the configuration in force and the source of each value, without secrets.
    Config(config::Flags),
    /// Hash a password for `[[auth.user]]`.
    ///
    /// Reads it from the terminal or from the first line of the standard input.
    HashPassword,
    /// Print the link with which other users of this machine reach the console.
    ///
    /// This is for the mode `none`. The link gives the role `auth.loopback_role`.
    Link(DataDirFlags),
    /// Print a link that signs in one viewer.
    ///
    /// This is for a console on this machine in the mode `key`.
    Invite {
        #[command(flatten)]
        flags: cli::invite::InviteFlags,
        #[command(flatten)]
        console: DataDirFlags,
    },
    /// Check the configuration and the data folder.
    ///
    /// Lists the clusters that a start would serve.
    CheckConfig(config::Flags),
    /// Remove a cluster that was added in the browser, with its password.
    ///
    /// The console must be stopped.
    RemoveCluster {
        /// The name of the saved cluster, as `check-config` lists it.
        name: String,
        #[command(flatten)]
        console: DataDirFlags,
    },
    /// Send a test alert to each receiver in `[[alert]]`.
    ///
    /// Exits with 1 if one does not accept it.
    TestAlert(config::Flags),
    /// Verify the audit log, or set a damaged one aside.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Print the completions for a shell.
    Completions { shell: clap_complete::Shell },
    /// Write the man pages into a folder.
    #[command(hide = true)]
    Man { folder: PathBuf },
}

#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Check that no entry was changed or removed, also while the server runs.
    ///
    /// Exits with 1 at the first wrong entry, or after a loss.
    Verify(VerifyFlags),
    /// Rename a damaged log and begin a new one, so that actions work again.
    ///
    /// The console needs no restart.
    SetAside(DataDirFlags),
}

#[derive(Debug, Args)]
struct ServeFlags {
    #[command(flatten)]
    console: config::Flags,
    #[command(flatten)]
    browser: BrowserFlag,
}

#[derive(Debug, Args)]
struct DataDirFlags {
    /// The data folder of the console. Default: that of the configuration.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The configuration file.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    config: Option<PathBuf>,
}

impl DataDirFlags {
    fn resolve(self) -> Result<PathBuf, Failure> {
        Ok(Config::load_data_dir(&config::Flags {
            data_dir: self.data_dir,
            config: self.config,
            ..config::Flags::default()
        })?)
    }
}

#[derive(Debug, Args)]
struct VerifyFlags {
    #[command(flatten)]
    console: DataDirFlags,
    /// Check this archive of old entries instead of the log.
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// An entry that must exist, as this command or the server's log printed it earlier. This
    /// detects entries that are missing at the end. Can be repeated.
    #[arg(long, value_name = "NUMBER:HASH")]
    expect: Vec<ExpectedEntry>,
}

#[derive(Debug, Args)]
struct OpenFlags {
    /// ZooKeeper's `dataDir`, and its `dataLogDir` if that differs. The folders of other members
    /// fill gaps. They are only read.
    #[arg(value_name = "DIR", required = true)]
    folders: Vec<PathBuf>,
    /// The address to listen on. Default: 127.0.0.1:9180.
    #[arg(long, value_name = "ADDR", env = "ZOOSCOPE_LISTEN")]
    listen: Option<String>,
    /// The configuration file with sign-in, rules, masks and recipes.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    config: Option<PathBuf>,
    /// The clusters of the running console, whose chroots matter for its rules.
    #[arg(long, env = "ZOOSCOPE_ZOOKEEPER", value_delimiter = ';', hide = true)]
    zookeeper: Vec<String>,
    #[command(flatten)]
    browser: BrowserFlag,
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
struct PaceFlag {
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

/// Runs the command of this process's arguments.
pub fn main(build: BuildInfo) -> ExitCode {
    build_info::init(build);
    terminal::enable_colours();

    // Parsing exits the process with code 2 if a flag is wrong.
    let cli = help::with_pages(with_home_folder(Cli::command()))
        .try_get_matches()
        .and_then(|matches| Cli::from_arg_matches(&matches))
        .unwrap_or_else(|stop| help::exit(&stop));

    let is_json = telemetry::start(matches!(cli.command, Some(Command::Client(_))));
    if is_json
        && matches!(
            cli.command,
            None | Some(Command::Serve(_) | Command::Open(_))
        )
    {
        telemetry::make_all_output_json();
    }
    process::protect_memory();

    match run(cli.command.unwrap_or(Command::Serve(cli.serve))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure {
            exit_code, message, ..
        }) => {
            terminal::error(&message);
            ExitCode::from(exit_code)
        }
    }
}

/// Lets each argument that names a file begin with `~`. A shell does not expand it after `=`, and
/// neither systemd nor Windows ever does.
fn with_home_folder(command: clap::Command) -> clap::Command {
    let expand = |argument: clap::Arg| {
        if argument.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
            return argument;
        }
        let parser = PathBufValueParser::new();
        argument.value_parser(parser.try_map(|path| desktop::resolve_path(&path, Path::new(""))))
    };
    command.mut_args(expand).mut_subcommands(with_home_folder)
}

fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Serve(flags) => block_on(run_serve(&flags))?,
        Command::Open(flags) => run_open(flags)?,
        Command::Demo(flags) => block_on(run_demo(flags))?,
        Command::Client(command) => run_client(command)?,
        Command::Log(flags) => cli::log::run(&flags)?,
        Command::DemoClients { zookeeper, pace } => {
            block_on(run_demo_clients(zookeeper, pace.into()))?;
        }
        Command::Config(flags) => print_settings(&load_config(&flags)?)?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "zooscope", &mut script);
            cli::print_bytes(script)?;
        }
        Command::Man { folder } => {
            clap_mangen::generate_to(help::with_examples(Cli::command()), folder)
                .context("cannot write the man pages")?;
        }
        Command::HashPassword => println!("{}", hash_password().map_err(Failure::usage)?.as_str()),
        Command::Link(console) => {
            let saved = SavedAccess::read(&console.resolve()?).map_err(Failure::runtime)?;
            print(access_key::link(&saved.url, &saved.key) + "\n")?;
        }
        Command::Invite { flags, console } => {
            block_on(cli::invite::run(flags, &console.resolve()?))?;
        }
        Command::CheckConfig(flags) => check_config(&load_config(&flags)?)?,
        Command::RemoveCluster { name, console } => {
            block_on(remove_cluster(&name, &console.resolve()?))?;
        }
        Command::TestAlert(flags) => {
            let config = load_config(&flags)?;
            if config.alerts.is_empty() {
                return Err(Failure::usage("alert: the configuration has no [[alert]]"));
            }
            block_on(test_alert(&config))?;
        }
        Command::Audit(AuditCommand::Verify(flags)) => {
            let folder = flags.console.resolve()?;
            cli::audit::verify(&folder, flags.archive.as_deref(), &flags.expect)?;
        }
        Command::Audit(AuditCommand::SetAside(console)) => {
            cli::audit::set_aside(&console.resolve()?)?;
        }
    }

    Ok(())
}

fn load_config(flags: &config::Flags) -> Result<Config, config::Error> {
    note_unused_file(flags.config.as_deref());
    Config::load(flags)
}

/// Tells the user if the current folder has a configuration file that is not used. Such a file is
/// read only on request, because another user or a cloned repository may have put it there.
fn note_unused_file(chosen: Option<&Path>) {
    if chosen.is_none() && Path::new("zooscope.toml").exists() {
        note!(
            "zooscope.toml in the current folder is not read. If you trust it, add: --config zooscope.toml"
        );
    }
}

fn describe_config_file(config: &Config) -> String {
    let Some(file) = &config.flags.config else {
        return "no configuration file".to_owned();
    };

    let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
    format!("configuration from {}", file.display())
}

fn check_config(config: &Config) -> Result<(), Failure> {
    // Root may be checking the data folder of a service user, and must not be advised to take over
    // that folder.
    if let Err(storage::Error::Foreign(path)) = storage::check_owners(&config.data_dir) {
        note!(
            "`{}` belongs to another user, so only that user can start this console.",
            path.display()
        );
    }

    data_dir::check_versions(&config.data_dir).map_err(crate::Error::from)?;
    let clusters = KnownClusters::load(config).map_err(crate::Error::from)?;

    say(&format!(
        "listen on {}",
        config.listen.url(config.listen.address)
    ))?;
    say(&describe_config_file(config))?;
    say(&describe_auth_mode(config))?;

    let wanted: String = clusters.wanted().iter().map(describe_cluster).collect();
    wanted.lines().try_for_each(say)?;
    for (name, reason) in clusters.unused() {
        say(&format!("the saved cluster `{name}` is not used: {reason}"))?;
    }

    if config.read_only {
        say("actions are disabled")?;
    }
    for receiver in &config.alerts {
        say(&format!("alerts to {}", receiver.host))?;
    }
    if let Some(heartbeat) = &config.heartbeat {
        say(&format!("a heartbeat to {}", heartbeat.host))?;
    }
    if let Some(group) = &config.group {
        say(&format!(
            "one console of the group `{}` sends the alerts",
            group.name
        ))?;
    }

    for recipe in config.recipes.iter() {
        say(&format!(
            "recipe `declared.{}` at {}",
            recipe.name, recipe.path
        ))?;
    }
    Ok(())
}

/// Describes a cluster in one line, with a second line if its password is sent unencrypted.
fn describe_cluster(cluster: &config::Cluster) -> String {
    let origin = match cluster.origin {
        ClusterOrigin::Saved => ", saved in the browser",
        ClusterOrigin::Configuration | ClusterOrigin::Default => "",
    };

    let mut text = format!(
        "cluster `{}` at {}{origin}\n",
        cluster.name, cluster.mirror_access.connect
    );
    if let Some(server) = cluster.unencrypted_server() {
        text += &format!("its password travels unencrypted to {server}\n");
    }
    text
}

async fn remove_cluster(name: &str, folder: &Path) -> Result<(), Failure> {
    if !private::is_own(folder) {
        return Err(Failure::usage(format!(
            "`{}` is not a data folder of this user; run this as the console's user, with its --data-dir or --config",
            folder.display()
        )));
    }

    let _lock = match data_dir::open(folder) {
        Err(data_dir::Error::Storage(storage::Error::InUse(_))) => {
            return Err(Failure::usage(
                "the console is running; remove the cluster on its page Clusters, or stop it first",
            ));
        }
        opened => opened.map_err(crate::Error::from)?,
    };

    clusters::remove_saved(folder, name).await?;
    print(format!("removed the cluster `{name}`\n")).map(drop)
}

fn print_settings(config: &Config) -> Result<(), Failure> {
    let columns = Stream::Output.width();
    let settings = config.settings()?;

    let lines = settings
        .iter()
        .map(|setting| setting_lines(setting, columns));
    print(lines.collect::<String>()).map(drop)
}

/// Formats a setting, with its source as a comment. The comment stands beside the setting, or above
/// it if the setting is long.
fn setting_lines(Setting { key, value, source }: &Setting, columns: usize) -> String {
    const COMMENT_COLUMN: usize = 60;

    let setting = terminal::one_line(&format!("{key} = {value}"));
    let comment = Tone::Muted.paint(terminal::one_line(&format!("# {source}")));
    let room = columns.saturating_sub(terminal::width(&comment) + 1);

    if terminal::width(&setting) <= room {
        let setting = terminal::pad(&setting, room.min(COMMENT_COLUMN));
        return format!("{setting} {comment}\n");
    }
    format!("{comment}\n{}\n", terminal::wrap(&setting, columns))
}

fn describe_auth_mode(config: &Config) -> String {
    match config.auth.mode {
        AuthMode::None if config.auth.has_access_key() && !socket_owner::is_supported() => format!(
            "no sign-in: every user needs a link with a key, which gives the role {}",
            config.auth.loopback_role
        ),
        AuthMode::None if config.auth.has_access_key() => format!(
            "no sign-in: the console's own user has the role {}, and other users need a link with a key",
            config.auth.loopback_role
        ),
        AuthMode::None => format!(
            "no sign-in: every user of this machine has the role {}",
            config.auth.loopback_role
        ),
        AuthMode::Static | AuthMode::Invitation => format!(
            "{} local users sign in with a password",
            config.auth.users.len()
        ),
        AuthMode::Key => {
            "a one-time key gives read-only access; for actions, configure `[auth]` and `[tls]`"
                .to_owned()
        }
        AuthMode::Proxy => "a trusted proxy authenticates users".to_owned(),
        AuthMode::Oidc | AuthMode::Token => "users sign in with the OpenID provider".to_owned(),
    }
}

fn hash_password() -> Result<Phc, String> {
    let password = if std::io::stdin().is_terminal() {
        rpassword::prompt_password("Password: ").and_then(|password| {
            let repeated = rpassword::prompt_password("Repeat: ")?;
            let differ = || std::io::Error::other("the passwords differ");
            (password == repeated)
                .then_some(password)
                .ok_or_else(differ)
        })
    } else {
        let mut line = String::new();
        TextReader::new(std::io::stdin().lock())
            .read_line(&mut line)
            .map(|_| line.trim_end_matches(['\n', '\r']).to_owned())
    };

    let password = Secret::new(password.map_err(|error| error.to_string())?);
    if password.is_padded() {
        tracing::warn!("the password {PADDING_WARNING}");
    }
    Phc::hash(password.expose())
}

async fn test_alert(config: &Config) -> anyhow::Result<()> {
    let cluster = &config.clusters[0].name;
    let public_url = config.public_url(config.listen.address);
    let mut failed = 0;
    for receiver in &config.alerts {
        let host = &receiver.host;
        match send_test(receiver, cluster, &public_url).await {
            Ok(()) => println!("{host}: delivered"),
            Err(error) => {
                failed += 1;
                println!("{host}: {}", zooscope_host::error_chain(&error));
            }
        }
    }

    anyhow::ensure!(
        failed == 0,
        "{failed} of {} receivers did not accept the alert",
        config.alerts.len()
    );
    Ok(())
}

fn block_on<E: Into<Failure>>(work: impl Future<Output = Result<(), E>>) -> Result<(), Failure> {
    let runtime = Runtime::new().context("cannot start threads")?;
    run_to_end(&runtime, work.err_into().boxed_local())
}

fn run_client(command: cli::Command) -> Result<(), Failure> {
    let runtime = Runtime::new().context("cannot start threads")?;
    let result = run_to_end(&runtime, cli::run(command).boxed_local());
    // Don't wait until the mirror is freed znode by znode.
    runtime.shutdown_background();
    result
}

/// Runs a command, and then closes its ZooKeeper sessions, however it has ended. The future is
/// boxed, so that Tokio's `block_on` is compiled only once for all commands.
fn run_to_end(
    runtime: &Runtime,
    command: LocalBoxFuture<'_, Result<(), Failure>>,
) -> Result<(), Failure> {
    let result = runtime.block_on(command);
    runtime.block_on(close_all_sessions());
    result
}

async fn serve(
    config: Config,
    files: Option<DirectoryListing>,
    ready: OnReady<'_>,
) -> Result<(), crate::Error> {
    signals::survive_file_size_limit();
    tokio::spawn(purge_free_memory());
    crate::run(config, files, ready).await
}

async fn run_serve(flags: &ServeFlags) -> Result<(), Failure> {
    let config = load_config(&flags.console)?;
    let ready = |app: &App, address| announce(app, address, flags.browser);

    let served = serve(config.clone(), None, Box::new(ready)).await;
    served.or_else(|error| cli::second_start::open_running(error, &config, flags.browser))
}

fn run_open(flags: OpenFlags) -> Result<(), Failure> {
    note_unused_file(flags.config.as_deref());
    let config = Config::load_for_files(&config::Flags {
        listen: flags.listen,
        config: flags.config,
        zookeeper: flags.zookeeper,
        ..config::Flags::default()
    })?;

    let listing = DirectoryListing::find(&flags.folders)?;
    let options = crate::open::select_all();
    cli::warn_of_shortages(&listing, &options);

    // The temporary folder must outlive all tasks, because a task could create it again after it
    // was deleted.
    let mut folder = None;
    block_on(serve_files(config, listing, flags.browser, &mut folder))
}

async fn serve_files(
    mut config: Config,
    files: DirectoryListing,
    browser: BrowserFlag,
    folder: &mut Option<TemporaryFolder>,
) -> Result<(), Failure> {
    let listening = CancellationToken::new();
    let ready = |app: &App, address| {
        listening.cancel();
        announce(app, address, browser);
    };

    let serving = async {
        let created = crate::open::create_data_dir()?;
        // An error is ignored, because a user without a home directory has no saved recipes.
        if let Ok(saved) = Config::load_data_dir(&config.flags) {
            Recipes::copy_saved(&saved, created.path());
        }
        config.data_dir = folder.insert(created).path().to_owned();

        Ok(serve(config, Some(files), Box::new(ready)).await?)
    };

    serve_unless_interrupted(&listening, Box::pin(serving)).await
}

/// Runs the server, and handles interrupts until it listens. The server handles signals itself only
/// from then on, and an earlier signal must not end the process before the temporary folder is
/// removed.
async fn serve_unless_interrupted(
    listening: &CancellationToken,
    serving: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    tokio::select! {
        biased;
        Some(()) = listening.run_until_cancelled(signals::interrupted()) => Err(Failure::runtime("interrupted")),
        result = serving => result,
    }
}

/// Makes mimalloc return free memory to the system. mimalloc 3 does that only while it frees a
/// page, and an idle console frees none, so this task frees one every second.
///
/// Version 3.3.2 can also lose its purge timer, if one thread frees a page while another clears the
/// timer (`mi_arenas_try_purge`). It then returns no memory until a thread ends, so this task also
/// starts a short-lived thread every minute.
async fn purge_free_memory() {
    /// An allocation of this size gets a page of its own.
    const PAGE_BYTES: usize = 1024 * 1024;
    let free_page = || drop(std::hint::black_box(Vec::<u8>::with_capacity(PAGE_BYTES)));

    loop {
        for _ in 0..60 {
            free_page();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }

        // If the system has no thread to spare, the next round tries again.
        std::thread::Builder::new().spawn(free_page).ok();
    }
}

fn announce(app: &App, address: SocketAddr, browser: BrowserFlag) {
    let url = app.config.listen.url(address);

    let mut text = format!("listening on {url}\n");
    text += &format!("{}\n", describe_config_file(&app.config));
    if !app.shows_files() {
        let clusters = app.clusters();
        text.extend(
            clusters
                .iter()
                .map(|cluster| describe_cluster(&cluster.config)),
        );
    }
    text += &format!("{}\n", describe_auth_mode(&app.config));
    if let Some(key) = &app.authenticator.access_key {
        text += &describe_access_key(app, &url, key);
    }

    print_notice(&text);

    if app.config.auth.mode == AuthMode::Key {
        announce_one_time_keys(app, address);
    }
    browser.open_own(app, address);
}

/// Returns the link with the access key for a terminal, and otherwise the command that prints this
/// link. The key stays valid, so it must not end up in a log.
fn describe_access_key(app: &App, url: &str, key: &Secret) -> String {
    if std::io::stdout().is_terminal() {
        return format!("\n  Open {}\n\n", access_key::link(url, key));
    }

    format!(
        "to print that link, run: zooscope link {}\n",
        data_dir_flag(app)
    )
}

fn data_dir_flag(app: &App) -> String {
    let data_dir = &app.config.data_dir;
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone());
    format!(
        "--data-dir {}",
        zooscope_host::shell_word(&data_dir.to_string_lossy())
    )
}

fn announce_one_time_keys(app: &App, address: SocketAddr) {
    let url = app.config.browser_url(address);

    let public_url = app.config.public_url.as_ref().unwrap_or(&url);
    if let Err(error) = invitations::socket::listen(app.clone(), public_url.clone()) {
        tracing::warn!(%error, "cannot create the socket for `zooscope invite` in the data folder");
    }

    let print_links = app.config.auth.print_links;
    if !print_links.unwrap_or_else(|| std::io::stdout().is_terminal()) {
        let flag = data_dir_flag(app);
        print_notice(&format!(
            "to print a sign-in link, run: zooscope invite {flag}\n"
        ));
        return;
    }

    let mut keys = app.authenticator.keys.printed();
    keys.mark_changed();
    tokio::spawn(async move {
        while keys.changed().await.is_ok() {
            let link = access_key::link(&url, &keys.borrow_and_update());
            print_notice(&format!(
                "\n  Open {link}\n  This link works once, with any name or address of this machine. `zooscope invite` prints more.\n\n"
            ));
        }
    });
}

async fn run_demo_clients(zookeeper: String, pace: Pace) -> anyhow::Result<()> {
    let options = workload::Options::new(zookeeper, ClientLog::to_stdout()?);
    let workload = Workload::start(workload::Options { pace, ..options }).await;
    signals::interrupted().await;
    workload.stop().await;
    Ok(())
}

async fn run_demo(flags: DemoFlags) -> Result<(), Failure> {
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
