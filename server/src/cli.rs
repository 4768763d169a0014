//! The commands for scripts and terminals. They use the HTTP API, like the frontend.

mod actions;
pub(crate) mod audit;
mod backlog;
pub(crate) mod browser;
mod changes;
mod client;
mod completeness;
mod contention;
mod edits;
mod ensemble;
mod figures;
mod files;
mod folder;
pub(crate) mod help;
mod incidents;
pub(crate) mod invite;
mod item_jobs;
mod item_list;
mod items;
mod jobs;
mod lock_argument;
pub(crate) mod log;
mod moment;
mod plans;
mod problems;
pub(crate) mod second_start;
mod settings;
mod source;
mod table;
pub(crate) mod terminal;
mod trees;
mod typed_path;
mod views;
mod watch;
mod znodes;

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use zooscope_host::error_chain;
use zooscope_host::signals;
use zooscope_protocol::action::refusal::Reason;
use zooscope_protocol::{RefusalCode, Severity, ZnodePath};
use zooscope_replay::{FindError, LoadError};

use self::actions::ActionFlags;
use self::client::{Client, ConnectionFlags, hide_direct_flags};
use self::completeness::{CompletenessFlag, OrderFlag};
use self::edits::{CreateFlags, RemoveFlags, SetFlags};
use self::ensemble::EnsembleFlags;
pub(crate) use self::files::warn_of_shortages;
use self::files::{FilesFlags, Lookback};
use self::incidents::IncidentFlags;
use self::item_list::ItemsFlags;
use self::items::{DeadLetterFlags, RequeueFlags};
use self::lock_argument::LockArgument;
use self::moment::Moment;
use self::source::Source;
use self::terminal::{Stream, one_line};
use self::trees::{CopyFlags, DiffFlags, ExportFlags, ImportFlags};
use self::views::{Content, Output};
use crate::config;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    View(ViewCommand),
    /// Show the health of ZooKeeper's servers: role, lag, latency and load.
    Ensemble(EnsembleFlags),
    /// Print the changes of a subtree as they happen.
    ///
    /// Each row has the local time, the kind of the change, the path, and the meaning if it is
    /// known: who gets a lock, which item was taken, what changed in a value. It runs until Ctrl-C,
    /// and continues after an outage.
    Watch(watch::WatchFlags),
    /// Create a znode, with its missing parents.
    ///
    /// It gets the ACL of its closest existing ancestor. Without DATA or --file, it is empty. Needs
    /// a running console.
    Create(CreateFlags),
    /// Replace the data of a znode.
    ///
    /// The plan shows the changed lines. If another client changes the znode after the command has
    /// read it, nothing is written. Needs a running console.
    Set(SetFlags),
    /// Delete a znode, a subtree, or items of a queue.
    ///
    /// A large subtree, and the items that --where or --all selects, are deleted by a job. It skips
    /// znodes that change meanwhile. The command exits with 4 if some are skipped or undecided.
    /// Needs a running console.
    Rm(RemoveFlags),
    /// Release a lock by force.
    ///
    /// Needs a running console.
    Release {
        /// The lock, or the znode of its holder.
        #[arg(value_parser = LockArgument::parse)]
        path: LockArgument,
        /// Only release if this session holds the lock.
        #[arg(long, value_name = "0x…")]
        session: Option<zooscope_protocol::SessionId>,
        #[command(flatten)]
        flags: ActionFlags,
    },
    /// Requeue waiting or taken items, or bring dead letters back.
    ///
    /// With --where or --all, a job moves the selected items of a queue or of its dead letters.
    /// Ctrl-C stops the job. Exits with 4 if items are skipped or undecided. Needs a running
    /// console.
    Requeue(RequeueFlags),
    /// Move items to the dead letters.
    ///
    /// With --where, --all or --newest, a job moves the selected items of a queue. Ctrl-C stops the
    /// job. Exits with 4 if items are skipped or undecided. Needs a running console.
    DeadLetter(DeadLetterFlags),
    /// Save a znode and everything below it in a file.
    ///
    /// Exits with 4 if the file lacks some.
    Export(ExportFlags),
    /// Compare a subtree or an export with a subtree.
    ///
    /// Exits with 3 unless they are the same.
    Diff(DiffFlags),
    /// Create the znodes of an export or a folder.
    ///
    /// Exits with 4 if some are left out. Needs a running console.
    Import(ImportFlags),
    /// Copy, move or rename a subtree, also between clusters.
    ///
    /// Exits with 4 if znodes are left out. Needs a running console.
    Copy(CopyFlags),
    /// Mute the alerts of a problem for a while.
    ///
    /// New alerts and escalations wait until the mute ends. An open alert still gets its ending.
    /// Needs a running console.
    Mute {
        /// How long, 1m to 7d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = incidents::parse_minutes)]
        minutes: u32,
        #[command(flatten)]
        flags: IncidentFlags,
    },
    /// End the mute of a problem.
    ///
    /// Needs a running console.
    Unmute(IncidentFlags),
    /// Say that an incident was a fault, so that it raises no limit.
    ///
    /// The console learns from long holds, claims and pauses that end by themselves. This makes it
    /// forget those of one incident, by default the newest of its problem. Needs a running console.
    MarkFault(IncidentFlags),
    /// List, set or remove the settings of paths.
    ///
    /// A setting says what a path is, and how long its work may take. Needs a running console.
    Settings(Box<settings::SettingsFlags>),
    /// Undo an action or a job.
    ///
    /// Exits with 4 if znodes are left out. Needs a running console.
    Undo {
        /// The ID of the action in the audit log. Any entry of a job stands for the whole job.
        #[arg(required_unless_present = "job")]
        audit_id: Option<String>,
        /// The digest of a job, as `import`, `copy` and `rm` print it.
        #[arg(long, value_name = "DIGEST", conflicts_with = "audit_id")]
        job: Option<String>,
        #[command(flatten)]
        completeness: CompletenessFlag,
        #[command(flatten)]
        order: OrderFlag,
        #[command(flatten)]
        flags: ActionFlags,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ViewCommand {
    /// List the locks with their holders.
    ///
    /// A family of locks, such as /locks/order-*, is one row.
    Locks {
        /// List the locks of the family with this pattern instead.
        #[arg(long, value_name = "PATTERN", value_parser = ZnodePath::parse_typed)]
        family: Option<ZnodePath>,
        #[command(flatten)]
        flags: ViewFlags,
    },
    /// List the queues.
    Queues(ViewFlags),
    /// List the items of a queue that match a filter, or count them.
    ///
    /// The filter looks at the whole data, and the list shows its beginning. With --watch, data
    /// beyond 4 KiB is not read. Exits with 4 if items are undecided, for example because their
    /// data is masked.
    Items(ItemsFlags),
    /// List the applications that use ZooKeeper, and the other subtrees at the top.
    Applications(ViewFlags),
    /// Show who holds or awaits a lock, or has a queue's items.
    ///
    /// With a running console, --at also works without files.
    Who(LockFlags),
    /// Draw the tree below a path.
    Tree {
        #[command(flatten)]
        root: DirectoryFlags,
        /// The number of levels. JSON has one level, as in the API.
        #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..), conflicts_with = "json")]
        depth: u8,
    },
    /// List the children of a znode.
    Ls(DirectoryFlags),
    /// Print the data of a znode.
    ///
    /// Pipes and files get the exact bytes.
    Get(PathFlags),
    /// Show the versions, times and ACL of a znode.
    Stat(PathFlags),
    /// List the open problems, the worst first.
    Problems {
        /// Also list the resolved ones.
        #[arg(long)]
        all: bool,
        /// Also print the meaning and the fix of each problem.
        #[arg(long, conflicts_with = "json")]
        explain: bool,
        /// Exit with 3 if an open problem has at least this severity.
        #[arg(long, value_name = "SEVERITY", value_parser = severity_parser())]
        fail_on: Option<Severity>,
        #[command(flatten)]
        flags: ViewFlags,
    },
    /// Show who held a lock or a queue's items, and how each hold ended.
    ///
    /// Needs a running console or --from.
    #[command(mut_args(hide_direct_flags))]
    History {
        #[command(flatten)]
        lock: LockFlags,
        /// The start, in any form of --at, such as 30m or 03:12. Default: 1h, or all of the files.
        #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true)]
        since: Option<Moment>,
    },
    /// Rank the locks by waiting, or explain why one is slow.
    ///
    /// WAITING is the average number of waiting clients. With a path, it also lists who causes that
    /// waiting and who suffers it. Needs a running console or --from.
    #[command(mut_args(hide_direct_flags))]
    Contention {
        /// The path of a lock, or the pattern of a family. Default: all locks.
        #[arg(value_parser = LockArgument::parse)]
        path: Option<LockArgument>,
        #[command(flatten)]
        flags: RankingFlags,
    },
    /// Rank the queues by their wait, or explain why one is behind.
    ///
    /// BEHIND is the mean wait of an item, including the items that still wait. With a path, it
    /// also lists the consumers, and says how many would keep up. Needs a running console or
    /// --from.
    #[command(mut_args(hide_direct_flags))]
    Backlog {
        /// The path of a queue. Default: all queues.
        #[arg(value_parser = LockArgument::parse)]
        path: Option<LockArgument>,
        #[command(flatten)]
        flags: RankingFlags,
    },
}

#[derive(Debug, Args)]
pub(crate) struct RankingFlags {
    /// The start, in any form of --at, up to 14d back. Default: 1h, or all of the files.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true)]
    since: Option<Moment>,
    /// The maximum number of rows in each list.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    #[command(flatten)]
    view: ViewFlags,
}

fn severity_parser() -> impl TypedValueParser<Value = Severity> {
    let warning = PossibleValue::new("warning").alias("warn");
    let names = [PossibleValue::new("info"), warning, "critical".into()];

    PossibleValuesParser::new(names).map(|name| match name.as_str() {
        "info" => Severity::Info,
        "critical" => Severity::Critical,
        _ => Severity::Warn,
    })
}

#[derive(Debug, Args)]
pub(crate) struct LockFlags {
    /// The path of the lock.
    #[arg(value_parser = LockArgument::parse)]
    path: LockArgument,
    #[command(flatten)]
    flags: ViewFlags,
}

#[derive(Debug, Args)]
pub(crate) struct DirectoryFlags {
    /// The path of the znode.
    #[arg(value_parser = ZnodePath::parse_typed, default_value = "/")]
    path: ZnodePath,
    #[command(flatten)]
    flags: ViewFlags,
}

#[derive(Debug, Args)]
pub(crate) struct PathFlags {
    /// The path of the znode.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: ZnodePath,
    #[command(flatten)]
    flags: ViewFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ViewFlags {
    /// Print the JSON of the API on one line, with all pages merged and the additional key
    /// `freshness`.
    #[arg(long)]
    json: bool,
    /// Print again after each change, at most once a second.
    #[arg(long, conflicts_with = "from")]
    watch: bool,
    #[command(flatten)]
    files: FilesFlags,
    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Why the program failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit_code: u8,
    pub(crate) message: String,
    /// The code of the refusal, if the console has refused the request.
    pub(crate) refusal: Option<RefusalCode>,
    /// The structured reason of that refusal, for commands that react to a particular one.
    pub(crate) fact: Option<Box<Reason>>,
}

impl Failure {
    pub(crate) fn runtime(message: impl Into<String>) -> Self {
        Self {
            exit_code: 1,
            message: message.into(),
            refusal: None,
            fact: None,
        }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self {
            exit_code: 2,
            message: message.into(),
            refusal: None,
            fact: None,
        }
    }

    /// Returns the failure of a command that has done its work but left some znodes out.
    fn incomplete(message: impl std::fmt::Display) -> Self {
        Self {
            exit_code: 4,
            ..Self::runtime(format!("{message}; --allow-incomplete accepts this"))
        }
    }
}

impl From<config::Error> for Failure {
    fn from(error: config::Error) -> Self {
        Self::usage(error_chain(&error))
    }
}

impl From<crate::Error> for Failure {
    fn from(error: crate::Error) -> Self {
        match error {
            crate::Error::TaskFailed(_) => Self::runtime(error_chain(&error)),
            _ => Self::usage(error_chain(&error)),
        }
    }
}

impl From<FindError> for Failure {
    fn from(error: FindError) -> Self {
        Self::usage(error_chain(&error))
    }
}

impl From<LoadError> for Failure {
    fn from(error: LoadError) -> Self {
        match error {
            LoadError::Empty | LoadError::Damaged(_) => Self::usage(error_chain(&error)),
            LoadError::Index(_) | LoadError::Stopped => Self::runtime(error_chain(&error)),
        }
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::runtime(format!("{error:#}"))
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    let view = match command {
        Command::View(view) => view,
        Command::Release {
            path,
            session,
            flags,
        } => return actions::release(&path, session, &flags).await,
        Command::Requeue(flags) => return items::requeue(&flags).await,
        Command::DeadLetter(flags) => return items::dead_letter(&flags).await,
        Command::Ensemble(flags) => return until_interrupted(ensemble::show(&flags)).await,
        Command::Watch(flags) => return watch::run(&flags).await,
        Command::Export(flags) => return until_interrupted(trees::export(&flags)).await,
        Command::Diff(flags) => return until_interrupted(trees::diff(&flags)).await,
        Command::Create(flags) => return edits::create(&flags).await,
        Command::Set(flags) => return edits::set(&flags).await,
        Command::Rm(flags) => return edits::remove(&flags).await,
        Command::Import(flags) => return trees::import(&flags).await,
        Command::Copy(flags) => return trees::copy(&flags).await,
        Command::Mute { minutes, flags } => return incidents::mute(&flags, minutes).await,
        Command::Settings(flags) => return settings::run(&flags).await,
        Command::Unmute(flags) => return incidents::mute(&flags, 0).await,
        Command::MarkFault(flags) => return incidents::mark_as_fault(&flags).await,
        Command::Undo {
            audit_id,
            job,
            completeness,
            order,
            flags,
        } => return actions::undo(audit_id, job, completeness, order, &flags).await,
    };
    let (flags, lookback) = match &view {
        ViewCommand::Locks { flags, .. }
        | ViewCommand::Queues(flags)
        | ViewCommand::Applications(flags) => (flags, Lookback::Recent),
        ViewCommand::Items(items) => (&items.view, Lookback::Recent),
        // Problems need the whole history, because a queue stalls over minutes and thresholds
        // depend on the usual behaviour.
        ViewCommand::Problems { flags, .. } => (flags, Lookback::All),
        ViewCommand::Contention { flags, .. } | ViewCommand::Backlog { flags, .. } => {
            (&flags.view, Lookback::Sums)
        }
        ViewCommand::Tree { root, .. } | ViewCommand::Ls(root) => (&root.flags, Lookback::None),
        ViewCommand::Get(znode) | ViewCommand::Stat(znode) => (&znode.flags, Lookback::None),
        ViewCommand::Who(lock) => (&lock.flags, Lookback::Recent),
        // A hold that reaches into the requested period can have begun at any earlier time.
        ViewCommand::History { lock, .. } => (&lock.flags, Lookback::Holds),
    };
    if !flags.files.from.is_empty() {
        return until_interrupted(show_files(&view, flags, lookback)).await;
    }

    // A view of the past needs the recording of a running console, but no live data.
    let is_past = match &view {
        ViewCommand::Who(_) => flags.files.at.is_some(),
        other => {
            flags.files.check_at_has_files()?;
            matches!(
                other,
                ViewCommand::History { .. }
                    | ViewCommand::Contention { .. }
                    | ViewCommand::Backlog { .. }
            )
        }
    };
    tokio::select! {
        result = connect_and_show(&view, flags, is_past) => result,
        () = signals::interrupted() => if flags.watch { Ok(()) } else { Err(Failure::runtime("interrupted")) },
    }
}

async fn connect_and_show(
    view: &ViewCommand,
    flags: &ViewFlags,
    is_past: bool,
) -> Result<(), Failure> {
    let focus = needed_subtree(view);
    let client = Client::connect_for(&flags.connection, is_past, None, &focus).await?;
    if client.is_direct() && matches!(view, ViewCommand::Problems { .. }) && !flags.watch {
        note!(
            "Stalled queues, problems of the ensemble, some faults of applications and some locks of unknown libraries are found only \
             with a running console or with --watch."
        );
    }

    show(&client, view, flags, is_past).await
}

/// Returns the subtree that a view depends on. It is the whole tree if the output has locks, queues
/// or applications, as all JSON does, because znodes elsewhere can show what they are.
///
/// The other views need only a znode and its children. The children of a subtree's ancestors are
/// always read, so these views name any subtree below that znode. It need not exist.
fn needed_subtree(view: &ViewCommand) -> ZnodePath {
    match view {
        ViewCommand::Get(PathFlags { path, flags })
        | ViewCommand::Stat(PathFlags { path, flags })
        | ViewCommand::Ls(DirectoryFlags { path, flags })
            if !flags.json =>
        {
            path.child("-").unwrap_or_else(|_| path.clone())
        }
        _ => ZnodePath::root(),
    }
}

/// Runs a command until it ends or the user presses Ctrl-C. Unlike the default handling of Ctrl-C,
/// this lets the command delete its temporary files.
async fn until_interrupted<T>(
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        () = signals::interrupted() => Err(Failure::runtime("interrupted")),
        result = command => result,
    }
}

async fn show_files(
    view: &ViewCommand,
    flags: &ViewFlags,
    lookback: Lookback,
) -> Result<(), Failure> {
    flags.connection.check_no_server()?;

    let is_about_problems = matches!(view, ViewCommand::Problems { .. });
    let check_start = async {
        if !is_about_problems {
            return Ok(Vec::new());
        }

        // Checking whether ZooKeeper can start takes seconds while the replay can take minutes, so
        // this result is printed as soon as it is known.
        let checks = flags
            .files
            .check_start(flags.connection.config.as_deref())
            .await?;
        if !flags.json {
            print(problems::describe_start(&checks))?;
        }
        Ok::<_, Failure>(checks)
    };
    let load = flags.files.load(flags.files.at.as_ref(), lookback);
    let (files, start_checks) = tokio::join!(load, check_start);
    let start_checks = start_checks?;

    // Even if the files are too damaged to be replayed, the JSON output says whether ZooKeeper can
    // start from them.
    if files.is_err() && is_about_problems && flags.json {
        let body = serde_json::json!({ "start": start_checks });
        print(terminal::visible_json(&body.to_string()) + "\n")?;
    }

    let mut files = files?;
    files.start_checks = start_checks.into();
    let client = Client::open_files(&flags.connection, files).await?;

    show(&client, view, flags, true).await
}

async fn show(
    client: &Client,
    view: &ViewCommand,
    flags: &ViewFlags,
    is_past: bool,
) -> Result<(), Failure> {
    let is_check = matches!(
        view,
        ViewCommand::Problems {
            fail_on: Some(_),
            ..
        }
    );
    if !is_past {
        client.wait_for_mirror().await?;
    }

    let mut shown = None;
    let mut is_watching = false;
    loop {
        // Stale data is accepted for the past, which does not depend on the mirror. A running
        // `--watch` also accepts it, and prints a warning.
        let accepts = |source: &Source| {
            source.is_current() || is_past || (is_watching && !is_check && source.has_data())
        };
        match read(client, view, flags, accepts).await {
            // Keep watching, because the error may pass. For example, ZooKeeper deletes the
            // directory of an idle lock.
            Err(failure) if is_watching && failure.exit_code == 1 && !is_check => {
                if shown.take().is_some() {
                    terminal::error(&failure.message);
                }
            }
            Err(failure) => return Err(failure),
            Ok((
                Output {
                    content, failure, ..
                },
                source,
            )) => {
                // The content is printed only if it or its status has changed. `has_reader` becomes
                // false when the output is closed, as after `| head`.
                let state = Some((content.clone(), source.freshness.status));
                let has_reader = shown == state || print_content(content, &source, flags)?;
                if !flags.watch || !has_reader || failure.is_some() {
                    return failure.map_or(Ok(()), Err);
                }
                shown = state;
                is_watching = true;
            }
        }

        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

/// Renders a view once, and returns it with the source of its data. Fails if `accepts` finds that
/// source too stale.
///
/// A list that has a problem of the ensemble is returned even then, because that problem may be why
/// the data is stale.
async fn read(
    client: &Client,
    view: &ViewCommand,
    flags: &ViewFlags,
    accepts: impl Fn(&Source) -> bool,
) -> Result<(Output, Source), Failure> {
    let output = views::render(client, view, flags.json).await;
    match (output, client.take_source().await) {
        (Ok(mut output), Some(source)) if output.has_ensemble_problem && !accepts(&source) => {
            if !flags.watch {
                output.failure.get_or_insert_with(problems::incomplete);
            }
            Ok((output, source))
        }
        (_, Some(source)) if !accepts(&source) => Err(source.refusal()),
        (Err(failure), Some(source)) if !source.freshness.is_live() && !flags.watch => {
            source.report(flags.json);
            Err(failure)
        }
        (output, source) => Ok((output?, Source::required(source)?)),
    }
}

/// Prints a view and the freshness of its data. Returns `false` if the reader of the output is
/// gone.
fn print_content(content: Content, source: &Source, flags: &ViewFlags) -> Result<bool, Failure> {
    const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

    let is_screen = flags.watch && !flags.json;
    let mut bytes = match content {
        Content::Json(body) => source.json_line(body).into_bytes(),
        Content::Text(text) => Stream::Output.adapt(&text).into_bytes(),
        Content::Bytes(bytes) => bytes,
    };
    if is_screen {
        bytes.push(b'\n');
    }
    if is_screen && std::io::stdout().is_terminal() {
        bytes = [CLEAR_SCREEN, &bytes].concat();
    }

    let has_reader = print_bytes(bytes)?;
    source.report(flags.json);
    Ok(has_reader)
}

/// Prints text, with its colours if the standard output has any. Returns `false` if the reader is
/// gone, as after `| head`.
pub(crate) fn print(text: impl AsRef<str>) -> Result<bool, Failure> {
    print_bytes(Stream::Output.adapt(text.as_ref()))
}

/// Prints a notice of a running server, as JSON if the server logs JSON. A closed terminal is
/// ignored.
pub(crate) fn print_notice(text: &str) {
    let json = crate::telemetry::as_json(tracing::Level::INFO, text);
    print(json.as_deref().unwrap_or(text)).ok();
}

/// Prints a message that is the result of a command. The message may contain untrusted text.
pub(crate) fn say(message: &str) -> Result<(), Failure> {
    print(Stream::Output.wrap_message(&one_line(message)) + "\n").map(drop)
}

/// Like [`print`], but writes the bytes unchanged.
pub(crate) fn print_bytes(bytes: impl AsRef<[u8]>) -> Result<bool, Failure> {
    let mut output = std::io::stdout().lock();
    match output
        .write_all(bytes.as_ref())
        .and_then(|()| output.flush())
    {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::runtime(format!(
            "cannot write the output: {error}"
        ))),
    }
}

fn left_out(count: u32) -> String {
    if count == 0 {
        String::new()
    } else {
        format!("{count} more rows are not shown.\n")
    }
}
