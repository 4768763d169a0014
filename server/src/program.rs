//! The `zooscope` program. It parses the arguments, and passes them to the module of their command.
//!
//! Exit codes: 0 success, 1 a failure at run time, 2 wrong usage or configuration, 3 for
//! `problems --fail-on` and `diff`, and 4 if a command has left znodes out.

mod announcement;
mod checks;
mod configuration;
mod data_folder;
mod demo;
mod open;
mod password;
mod runtime;
mod serving;

use std::any::TypeId;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use zooscope_host::{desktop, process};

use self::checks::{check_config, print_settings, test_alert};
use self::configuration::load_config;
use self::data_folder::{AuditCommand, DataDirFlags, print_link, remove_cluster, run_audit};
use self::demo::{DemoFlags, PaceFlag, run_demo, run_demo_clients};
use self::open::{OpenFlags, run_open};
use self::password::hash_password;
use self::runtime::{block_on, run_client};
use self::serving::{ServeFlags, run_serve};
use crate::build_info::{self, BuildInfo};
use crate::cli::{self, Failure, help, terminal};
use crate::{config, telemetry};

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
        Command::Link(console) => print_link(&console.resolve()?)?,
        Command::Invite { flags, console } => {
            block_on(cli::invite::run(flags, &console.resolve()?))?;
        }
        Command::CheckConfig(flags) => check_config(&load_config(&flags)?)?,
        Command::RemoveCluster { name, console } => {
            block_on(remove_cluster(&name, &console.resolve()?))?;
        }
        Command::TestAlert(flags) => test_alert(&load_config(&flags)?)?,
        Command::Audit(command) => run_audit(command)?,
    }

    Ok(())
}
