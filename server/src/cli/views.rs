//! The output of the reading commands.

use std::io::IsTerminal as _;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zooscope_protocol::api::request::{
    ApplicationsRequest, BacklogProfileRequest, ContentionProfileRequest, FamiliesRequest,
    LockRequest, LockTimelineRequest, LocksRequest, NodeDataRequest, ProblemsRequest, QueueRequest,
    QueuesRequest, RecordedPeriodRequest, StartChecksRequest,
};
use zooscope_protocol::api::{LockBody, Page, QueueBody};
use zooscope_protocol::cluster::notice::ADDRESSES_NEED_WHITELIST;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{
    LockTimeline, RecordedContender, RecordingGap, ThinnedPeriod, TimeBounds,
};
use zooscope_protocol::stream::view::{Application, ApplicationList, Process};
use zooscope_protocol::text::duration::{Bound, Elapsed, format_duration, format_usual_hold};
use zooscope_protocol::tree::lock::{KindEvidence, LockSort};
use zooscope_protocol::tree::queue::{Claim, QueueSort};
use zooscope_protocol::{
    Child, Lock, LockFamily, LockKind, Member, MemberState, Queue, Severity, Timestamp, View,
    ZnodePath,
};

use super::client::{Client, Json};
use super::files::{FilesFlags, locate};
use super::item_list::ItemsFlags;
use super::lock_argument::LockArgument;
use super::moment::Moment;
use super::table::{cell, table};
use super::terminal::{Stream, Tone};
use super::znodes::{self, read_children, read_node};
use super::{
    Failure, RankingFlags, ViewCommand, backlog, contention, item_list, left_out, one_line,
    problems,
};

const DEFAULT_HISTORY_MS: i64 = 3_600_000;
const MAX_JSON_DATA_BYTES: usize = 1024 * 1024;

pub(super) struct Output {
    pub(super) content: Content,
    /// A failure with which the command ends after it has printed the output.
    pub(super) failure: Option<Failure>,
    /// Whether the output lists an open problem of the ensemble. Such a problem is known even
    /// without live data.
    pub(super) has_ensemble_problem: bool,
}

#[derive(Clone, PartialEq)]
pub(super) enum Content {
    Json(Value),
    Text(String),
    Bytes(Vec<u8>),
}

/// The output of `locks`.
#[derive(Deserialize)]
struct LockListing {
    items: Vec<LockBody>,
    families: Vec<LockFamily>,
}

pub(super) async fn render(
    client: &Client,
    view: &ViewCommand,
    as_json: bool,
) -> Result<Output, Failure> {
    let content = match view {
        ViewCommand::Items(flags) => return render_items(client, flags, as_json).await,
        ViewCommand::Problems {
            all,
            explain,
            fail_on,
            ..
        } => return render_problems(client, *all, *explain, *fail_on, as_json).await,
        ViewCommand::Locks { family, .. } => {
            let listing = read_locks(client, family.as_ref()).await?;
            format(listing, as_json, |listing| {
                locks_and_families(listing, client.now())
            })?
        }
        // The pages are read in the order of paths, so that no row is skipped or repeated if it
        // changes between two requests.
        ViewCommand::Queues(_) => {
            let page_after = |after| QueuesRequest {
                sort: QueueSort::Path,
                limit: Some(View::MAX_ROWS),
                after,
                ..QueuesRequest::default()
            };
            format(client.read_all(page_after).await?, as_json, queues)?
        }
        ViewCommand::Applications(_) => {
            let request = ApplicationsRequest {
                limit: Some(View::MAX_ROWS),
                ..ApplicationsRequest::default()
            };
            format(client.read_json(&request).await?, as_json, applications)?
        }
        ViewCommand::Who(lock) => {
            let at = recorded_time(client, &lock.flags.files)?;
            let path = lock.path.resolve(client).await?.clone();

            let content = holders_or_consumers(client, path, at, as_json).await?;
            if let Some(at) = at {
                warn_about_gap(client, at).await?;
            }
            content
        }
        ViewCommand::Tree { root, .. } | ViewCommand::Ls(root) if as_json => {
            Content::Json(read_children(client, &root.path).await?.value)
        }
        ViewCommand::Tree { root, depth } => {
            Content::Text(znodes::tree(client, &root.path, *depth).await?)
        }
        ViewCommand::Ls(root) => {
            let body = read_children(client, &root.path).await?.parse()?;
            Content::Text(children(client, &root.path, body.page.items))
        }
        ViewCommand::Stat(znode) => {
            let body = read_node(client, &znode.path, 0).await?;
            format(body, as_json, |body| znodes::stat(&body.node))?
        }
        ViewCommand::Get(znode) if as_json => {
            let body = read_node(client, &znode.path, MAX_JSON_DATA_BYTES).await?;
            Content::Json(body.value)
        }
        ViewCommand::Get(znode) => {
            let path = znode.path.clone();
            let data = client
                .download(&NodeDataRequest { path, at: None }, &mut |_| {})
                .await?;
            Content::Bytes(for_output(&data))
        }
        ViewCommand::Contention { path, flags } => {
            render_contention(client, path.as_ref(), flags, as_json).await?
        }
        ViewCommand::Backlog { path, flags } => {
            render_backlog(client, path.as_ref(), flags, as_json).await?
        }
        ViewCommand::History { lock, since } => {
            let request = LockTimelineRequest {
                path: lock.path.resolve(client).await?.clone(),
                from: Some(history_start(client, since.as_ref())?),
                to: None,
                limit: Some(View::MAX_ROWS),
            };
            format(client.read_json(&request).await?, as_json, history)?
        }
    };

    Ok(Output {
        content,
        failure: None,
        has_ensemble_problem: false,
    })
}

async fn render_items(
    client: &Client,
    flags: &ItemsFlags,
    as_json: bool,
) -> Result<Output, Failure> {
    let answer = item_list::read(client, flags).await?;
    let parsed = answer.parse()?;
    let failure = item_list::check(&parsed, flags);

    let content = match as_json {
        true => Content::Json(answer.value),
        false => Content::Text(item_list::describe(&parsed, client.now())),
    };
    Ok(Output {
        content,
        failure,
        has_ensemble_problem: false,
    })
}

async fn render_problems(
    client: &Client,
    all: bool,
    explain: bool,
    fail_on: Option<Severity>,
    as_json: bool,
) -> Result<Output, Failure> {
    let request = ProblemsRequest {
        open: (!all).then_some(true),
        ..ProblemsRequest::default()
    };
    let mut list = client.read_json(&request).await?;
    let mut start = Vec::new();
    if client.files.is_some() {
        let checks = client.read_json(&StartChecksRequest {}).await?;
        start = checks.parse()?;
        list.value["start"] = checks.value;
    }

    let parsed = list.parse()?;
    let has_ensemble_problem = problems::has_ensemble_problem(&parsed);
    let failure = fail_on.and_then(|threshold| problems::check(&parsed, &start, threshold));

    let content = format(list, as_json, |list| {
        // The start checks say whether ZooKeeper can start from the files. A command that
        // reads the files itself has already printed them.
        let verdicts = if client.is_direct() { &[][..] } else { &start };
        problems::describe_start(verdicts)
            + &problems::describe(&list, &start, explain, client.now())
    })?;
    Ok(Output {
        content,
        failure,
        has_ensemble_problem,
    })
}

async fn render_contention(
    client: &Client,
    path: Option<&LockArgument>,
    flags: &RankingFlags,
    as_json: bool,
) -> Result<Content, Failure> {
    let path = match path {
        Some(path) => Some(path.resolve(client).await?.clone()),
        None => None,
    };
    let request = ContentionProfileRequest {
        path,
        from: Some(history_start(client, flags.since.as_ref())?),
        limit: Some(flags.limit),
        ..ContentionProfileRequest::default()
    };

    format(client.read_json(&request).await?, as_json, |profile| {
        contention::report(&profile)
    })
}

async fn render_backlog(
    client: &Client,
    path: Option<&LockArgument>,
    flags: &RankingFlags,
    as_json: bool,
) -> Result<Content, Failure> {
    let path = match path {
        Some(path) => Some(path.resolve_queue(client).await?.clone()),
        None => None,
    };
    let request = BacklogProfileRequest {
        path,
        from: Some(history_start(client, flags.since.as_ref())?),
        limit: Some(flags.limit),
        ..BacklogProfileRequest::default()
    };

    format(client.read_json(&request).await?, as_json, |profile| {
        backlog::report(&profile, flags.limit as usize)
    })
}

/// Returns the output of `who`. The path is tried as a lock, and then as a queue if the console
/// refuses that. If both fail, the error about the lock is returned.
async fn holders_or_consumers(
    client: &Client,
    path: ZnodePath,
    at: Option<Timestamp>,
    as_json: bool,
) -> Result<Content, Failure> {
    let now = || at.unwrap_or_else(|| client.now());

    match client
        .read_json(&LockRequest {
            path: path.clone(),
            at,
        })
        .await
    {
        Ok(body) => format(body, as_json, |body| {
            who(&body, now()) + &address_note(&body)
        }),
        Err(failure) if failure.refusal.is_none() => Err(failure),
        Err(failure) => {
            let body = client
                .read_json(&QueueRequest { path, at })
                .await
                .or(Err(failure))?;
            format(body, as_json, |body| consumers(&body, now()))
        }
    }
}

fn consumers(QueueBody { queue, claims, .. }: &QueueBody, now: Timestamp) -> String {
    let row = |Claim {
                   consumer,
                   item_name,
                   ..
               }: &Claim| {
        let time = format_duration(consumer.created.millis_until(now));
        [
            cell(&consumer.identity),
            cell(consumer.session),
            cell(&consumer.client),
            time,
            cell(item_name),
        ]
    };
    let rows = match (claims.is_empty(), queue.in_flight) {
        (false, _) => table(
            ["CONSUMER", "SESSION", "ADDRESS", "FOR", "ITEM"],
            claims.iter().map(row),
        ),
        (true, Some(0)) => "No consumer has an item.\n".to_owned(),
        (true, _) => "The console cannot see the consumers of this queue.\n".to_owned(),
    };

    let title = format!(
        "{}: queue, {}, depth {}{}",
        Tone::Name.paint(cell(&queue.path)),
        one_line(&queue.recipe.to_string()),
        queue.depth,
        age_note(queue)
    );
    format!("{}\n{rows}", Stream::Output.wrap(&title))
}

/// Reads all pages of the list of locks, and merges them into one. Without `family`, each family of
/// locks such as `/locks/order-*` is one entry in the added field `families`, instead of a row for
/// each of its locks.
async fn read_locks(
    client: &Client,
    family: Option<&ZnodePath>,
) -> Result<Json<LockListing>, Failure> {
    // The pages are read in the order of paths, so that no row is skipped or repeated if it changes
    // between two requests.
    let page_after = |after| LocksRequest {
        without_groups: true,
        fold_families: true,
        family: family.cloned(),
        sort: LockSort::Path,
        limit: Some(View::MAX_ROWS),
        after,
        ..LocksRequest::default()
    };
    let mut value = client.read_all(page_after).await?.value;

    value["families"] = match family {
        Some(_) => json!([]),
        None => client.read_json(&FamiliesRequest::default()).await?.value,
    };
    Ok(Json::new(value))
}

/// Returns the time to ask the console for, or `None` for its present. With `--from` this is always
/// `None`, because the console was started at the moment of `--at`.
fn recorded_time(client: &Client, flags: &FilesFlags) -> Result<Option<Timestamp>, Failure> {
    if !flags.from.is_empty() {
        return Ok(None);
    }

    let time = flags.at.as_ref().map(|at| time_of(client, "--at", at));
    time.transpose()
}

fn history_start(client: &Client, since: Option<&Moment>) -> Result<Timestamp, Failure> {
    let now = client.now();
    let start = match (since, client.files) {
        (Some(since), _) => time_of(client, "--since", since)?,
        // The range is at least 1 ms long, because the console refuses an empty one.
        (None, Some(files)) => files.from.min(Timestamp(now.0.saturating_sub(1))),
        (None, None) => Timestamp(now.0.saturating_sub(DEFAULT_HISTORY_MS)),
    };

    if start > now {
        return Err(Failure::usage(format!(
            "--since: {start:#} is after the end of the period, {now:#}"
        )));
    }
    Ok(start.max(Timestamp(0)))
}

/// Returns the time of the moment that a flag names.
fn time_of(client: &Client, flag: &str, moment: &Moment) -> Result<Timestamp, Failure> {
    match (moment, &client.directory) {
        (Moment::Time(time), _) => time.resolve(client.now()),
        (Moment::Zxid(zxid), Some(directory)) => {
            let position = locate(directory, zooscope_replay::Moment::Zxid(*zxid));
            let time = position.map(|position| directory.step(position).time);
            time.ok_or_else(|| {
                Failure::usage(format!("{flag}: the files don't have zxid {:#x}", zxid.0))
            })
        }
        (Moment::Zxid(_), None) => Err(Failure::usage(format!(
            "{flag}: a zxid needs a data directory; add --from DIR, or give a time such as 30m or 03:12"
        ))),
    }
}

/// Prepares the data of a znode for the standard output. A pipe gets it unchanged, and a terminal
/// gets it without control characters.
fn for_output(data: &[u8]) -> Vec<u8> {
    if !std::io::stdout().is_terminal() {
        return data.to_vec();
    }

    let text = String::from_utf8_lossy(data);
    let text: String = text.lines().map(|line| one_line(line) + "\n").collect();
    text.into()
}

fn format<T: DeserializeOwned>(
    json: Json<T>,
    as_json: bool,
    text: impl Fn(T) -> String,
) -> Result<Content, Failure> {
    Ok(if as_json {
        Content::Json(json.value)
    } else {
        Content::Text(text(json.parse()?))
    })
}

async fn warn_about_gap(client: &Client, at: Timestamp) -> Result<(), Failure> {
    let period = client.read(&RecordedPeriodRequest {}).await?;
    if let Some(gap) = period.gaps.iter().find(|gap| gap.contains(at)) {
        note!(
            "No data for this time. {} This is the state of {:#}.",
            gap.cause,
            gap.since
        );
    }
    Ok(())
}

fn locks_and_families(listing: LockListing, now: Timestamp) -> String {
    match (listing.items.is_empty(), listing.families.is_empty()) {
        (_, true) => locks(listing.items),
        (true, false) => families(&listing.families, now),
        (false, false) => locks(listing.items) + "\n" + &families(&listing.families, now),
    }
}

fn families(families: &[LockFamily], now: Timestamp) -> String {
    let row = |family: &LockFamily| {
        let if_known = |count: u32| cell(family.waiters_are_known.then_some(count));
        let longest_wait = family
            .contended_members
            .first()
            .and_then(Lock::longest_wait);

        [
            cell(&family.pattern),
            cell(family.locks),
            cell(family.held),
            if_known(family.contended),
            if_known(family.waiter_count),
            cell(family.rate.map(|rate| format!("{rate:.2}/s"))),
            cell(longest_wait.map(|wait| wait.text(now))),
        ]
    };

    table(
        [
            "FAMILY",
            "LOCKS",
            "HELD",
            "CONTENDED",
            "WAITERS",
            "RATE",
            "MAX WAIT",
        ],
        families.iter().map(row),
    )
}

fn locks(mut items: Vec<LockBody>) -> String {
    items.sort_by(|first, second| first.lock.order(&second.lock, Default::default()));
    let footnote = match items.iter().any(|item| is_kind_unknown(&item.lock)) {
        true => Tone::Muted.paint("* A mutex or an election: their znodes look the same.") + "\n",
        false => String::new(),
    };

    let row = |LockBody {
                   lock,
                   held_ms,
                   longest_wait_ms,
                   ..
               }| {
        // Use the durations from the answer, which the console has measured with its own clock.
        let length = |elapsed: Option<Elapsed>, millis: Option<u64>| {
            Some(format!(
                "{}{}",
                elapsed?.bound.sign(),
                format_duration(millis?)
            ))
        };
        let held = cell(length(lock.time_held(), held_ms));
        let waiters = lock.known_waiter_count();
        let longest_wait = match (lock.kind, waiters) {
            (LockKind::Election, Some(1..)) => "standby".to_owned(),
            _ => cell(length(lock.longest_wait(), longest_wait_ms)),
        };

        let kind = match is_kind_unknown(&lock) {
            true => "mutex*".to_owned(),
            false => cell(lock.kind),
        };

        // A lock without a problem gets an empty cell. A narrow table can then leave the column
        // out, and name each problem below its row.
        let problem = lock.problem_label().map(|label| {
            let severities = lock.findings.iter().map(|finding| finding.severity);
            Tone::from(severities.fold(Severity::Warn, Severity::max)).paint(label)
        });

        [
            cell(&lock.path),
            kind,
            holder(&lock),
            held,
            cell(usual_hold(&lock)),
            cell(waiters),
            longest_wait,
            problem.unwrap_or_default(),
        ]
    };

    table(
        [
            "LOCK", "KIND", "HOLDER", "HELD", "USUALLY", "WAITERS", "MAX WAIT", "PROBLEM",
        ],
        items.into_iter().map(row),
    ) + &footnote
}

fn usual_hold(lock: &Lock) -> Option<String> {
    Some(format_usual_hold(
        lock.usual_hold_ms?,
        lock.usual_hold_estimated,
    ))
}

fn is_kind_unknown(lock: &Lock) -> bool {
    lock.kind_evidence == KindEvidence::Missing
}

pub(super) fn holder(lock: &Lock) -> String {
    let name = |member: &Member| {
        let unnamed = || {
            if member.has_stat() && member.path != lock.path {
                member.name.clone()
            } else {
                "owner unknown".to_owned()
            }
        };

        member
            .identity
            .clone()
            .or_else(|| member.client.clone())
            .or(member.session.map(|id| id.to_string()))
            .unwrap_or_else(unnamed)
    };

    let first = cell(lock.first_holder().map(name));
    if lock.held_by > 1 {
        format!("{first} and {} more", lock.held_by - 1)
    } else {
        first
    }
}

fn queues(mut page: Page<QueueBody>) -> String {
    // The queues are sorted by state only here. Their pages were read in the order of paths,
    // because states may change between two requests.
    page.items
        .sort_by_key(|body| body.queue.sort_key(QueueSort::Worst));

    let rate = |per_second: Option<f64>| cell(per_second.map(per_minute));
    let row = |QueueBody {
                   queue, oldest_ms, ..
               }| {
        let state = cell(queue.state.map(|state| state.label())) + &age_note(&queue);
        let Queue {
            path,
            kind,
            depth,
            in_flight,
            in_rate,
            out_rate,
            ..
        } = queue;

        let oldest = duration(oldest_ms);
        [
            cell(path),
            state,
            cell(kind),
            cell(depth),
            cell(in_flight),
            oldest,
            rate(in_rate),
            rate(out_rate),
        ]
    };

    table(
        [
            "QUEUE", "STATE", "KIND", "ITEMS", "TAKEN", "OLDEST", "IN/MIN", "OUT/MIN",
        ],
        page.items.into_iter().map(row),
    )
}

/// Returns the text to append to a queue whose figures are older than the requested moment.
fn age_note(queue: &Queue) -> String {
    let note = queue.as_of.map(|at| format!(" (as of {at:#})"));
    note.unwrap_or_default()
}

fn per_minute(per_second: f64) -> String {
    format!("{:.1}", per_second * 60.0)
}

fn applications(list: ApplicationList) -> String {
    let row = |application: Application| {
        let usage = application.usage;
        let problems = match application.severity {
            Some(severity) => {
                let word = severity.word();
                Tone::from(severity).paint(format_args!("{} ({word})", application.problems))
            }
            None if application.is_leader_unchecked => cell("0 (leader not checked)"),
            None => cell(0),
        };

        let bound = if usage.is_partial { "≥ " } else { "" };
        let at_least = |text: String| format!("{bound}{text}");

        [
            cell(application.name),
            cell(application.root),
            cell(application.leader.as_ref().map(Process::label)),
            at_least(cell(application.members)),
            at_least(cell(usage.znodes)),
            at_least(cell(usage.bytes)),
            cell(
                usage
                    .changes_per_second
                    .map(|rate| format!("{bound}{rate:.1}")),
            ),
            problems,
        ]
    };

    let headings = [
        "APPLICATION",
        "ROOT",
        "LEADER",
        "MEMBERS",
        "ZNODES",
        "BYTES",
        "CHANGES/S",
        "PROBLEMS",
    ];
    table(headings, list.items.into_iter().map(row))
}

fn who(LockBody { lock, .. }: &LockBody, now: Timestamp) -> String {
    let row = |member: &Member| {
        let Member {
            state,
            identity,
            session,
            client,
            name,
            ..
        } = member;

        let state = match (lock.kind, state) {
            (LockKind::Election, MemberState::Holding) => "leader".to_owned(),
            (LockKind::Election, MemberState::Waiting) => "standby".to_owned(),
            _ => cell(state),
        };

        [
            state,
            cell(identity),
            cell(session),
            cell(client),
            time_in_state(lock, member, now),
            cell(name),
        ]
    };

    let Lock {
        path,
        recipe,
        confidence,
        holders,
        waiters,
        ..
    } = lock;
    let watchers = lock.watchers.iter().map(|watcher| {
        let none = || cell(None::<String>);
        let (name, session) = (cell(&watcher.name), cell(watcher.session));
        [
            "watching".to_owned(),
            name,
            session,
            cell(&watcher.client),
            none(),
            none(),
        ]
    });
    let rows = holders.iter().chain(waiters).map(row).chain(watchers);
    let members = if holders.is_empty() && waiters.is_empty() {
        format!("{}\n", describe_empty(lock.kind))
    } else {
        table(
            ["STATE", "CLIENT", "SESSION", "ADDRESS", "FOR", "ZNODE"],
            rows,
        )
    };

    let usual =
        usual_hold(lock).map_or_else(String::new, |usual| format!(", usually held for {usual}"));

    let kind = match is_kind_unknown(lock) {
        true => "mutex or election".to_owned(),
        false => cell(lock.kind),
    };
    let title = format!(
        "{}: {kind}, {} ({}){usual}",
        Tone::Name.paint(cell(path)),
        one_line(&recipe.to_string()),
        cell(confidence)
    );
    let doubt = (lock.blame.doubt).map(|it| format!("{}\n", Stream::Output.wrap(it.sentence())));
    format!(
        "{}\n{members}{}",
        Stream::Output.wrap(&title),
        doubt.unwrap_or_default()
    )
}

/// Returns advice on the server setting that would reveal the address of a holder, or an empty text
/// if no setting would help.
fn address_note(body: &LockBody) -> String {
    let holders = body.remedies.iter().flatten();
    let mut remedies = holders.flat_map(|holder| &holder.remedies);

    match remedies.find_map(|remedy| remedy.whitelist.as_deref()) {
        Some(line) => format!("{ADDRESSES_NEED_WHITELIST}\n  {}\n", one_line(line)),
        None => String::new(),
    }
}

fn describe_empty(kind: LockKind) -> &'static str {
    match kind {
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Lease | LockKind::Semaphore => {
            "Free: it has no holder."
        }
        LockKind::Election => "It has no leader and no candidates.",
        LockKind::Barrier | LockKind::Group => "It has no members.",
    }
}

/// Formats how long a member has held or waited. For a holder this may be only an upper bound,
/// because its znode shows only when the client started to wait. Without a stat, the real time of
/// creation is unknown, so a wait is only a lower bound.
fn time_in_state(lock: &Lock, member: &Member, now: Timestamp) -> String {
    let since = |start: Timestamp| format_duration(start.millis_until(now));
    let is_first_holder = lock.holders.first() == Some(member);
    if is_first_holder
        && lock.held_seen
        && let Some(held) = lock.time_held()
    {
        return held.text(now);
    }

    match (member.state, member.has_stat()) {
        (MemberState::Holding, true) => format!("≤ {}", since(member.created)),
        (MemberState::Holding, false) => "-".to_owned(),
        (_, true) => since(member.created),
        (_, false) => format!("≥ {}", since(member.created)),
    }
}

fn children(client: &Client, parent: &ZnodePath, children: Vec<Child>) -> String {
    let row = |child: Child| {
        let if_known = |text: String| cell(child.has_stat().then_some(text));
        let left_out = child.left_out.as_ref();
        let left_out = left_out.filter(|it| client.may_leave_out(&it.path));
        let note = match (child.readable, left_out) {
            (false, _) => " (no read access)",
            (true, Some(_)) => " (left out)",
            (true, None) => "",
        };

        [
            cell(parent.child(&child.name).ok()) + note,
            if_known(znodes::child_count(child.num_children, left_out)),
            if_known(cell(child.data_length)),
            if_known(format!("{:#}", child.modified)),
            cell(child.session),
        ]
    };

    table(
        ["ZNODE", "CHILDREN", "BYTES", "CHANGED", "OWNER"],
        children.into_iter().map(row),
    )
}

/// Formats the history of a lock. The holders come first, followed by the clients that only waited.
fn history(mut timeline: LockTimeline) -> String {
    timeline
        .contenders
        .sort_by_key(|row| (row.acquired.is_none(), row.acquired, row.joined));

    // If all times are on the same day, the date is left out of the rows, because two full dates
    // would leave no room for the client.
    let times = timeline.contenders.iter();
    let day = common_day(times.flat_map(|row| [row.acquired, row.ended]).flatten());
    let exact_time = |at: Timestamp| {
        let text = format!("{at:#}");
        let time_of_day = day.as_ref().and_then(|day| text.strip_prefix(day.as_str()));
        time_of_day.unwrap_or(&text).trim_start().to_owned()
    };
    let time = |at: Option<Timestamp>, bounds: Option<TimeBounds>| match bounds {
        Some(bounds) => bounds.text(exact_time),
        None => cell(at.map(exact_time)),
    };
    // A gap without an end means that nothing was recorded since its start. A contender that had
    // not ended by then is unseen, and its durations are only lower bounds.
    let open_gap = timeline.gaps.iter().find(|gap| gap.until.is_none());
    let seen_until = open_gap.map_or(timeline.to, |gap| gap.since);

    let rows = timeline.contenders.into_iter().map(|row| {
        let is_unseen = row.ended.is_none() && open_gap.is_some();
        let is_cut_off = is_unseen || (row.end.is_none() && row.ended_between.is_some());

        let measured = |from: Timestamp, until: Option<Timestamp>, bound: Bound| {
            let bound = if is_unseen && until.is_none() {
                Bound::AtLeast
            } else {
                bound
            };
            let millis = from.millis_until(until.unwrap_or(seen_until));
            format!("{}{}", bound.sign(), format_duration(millis))
        };

        let claim_or_wait = match timeline.is_queue {
            true => cell(Some(&row.name)),
            false => measured(row.joined, row.waited_until(), row.wait_bound()),
        };
        let held = cell(
            row.acquired
                .map(|at| measured(at, row.present_until(), row.hold_bound())),
        );
        [
            cell(&row.identity),
            cell(row.session),
            claim_or_wait,
            time(row.acquired, row.acquired_between),
            held,
            time(row.ended, row.ended_between),
            result(&row, is_cut_off),
        ]
    });

    let claim_or_wait = if timeline.is_queue { "CLAIM" } else { "WAITED" };
    let holds = table(
        [
            "CLIENT",
            "SESSION",
            claim_or_wait,
            "ACQUIRED",
            "HELD",
            "ENDED",
            "RESULT",
        ],
        rows,
    );

    let mut text = day.map_or_else(String::new, |day| format!("These times are on {day}.\n"));
    for RecordingGap {
        since,
        until,
        cause,
    } in timeline.gaps
    {
        text += &format!(
            "No data from {since:#} to {:#}. {cause}\n",
            until.unwrap_or(timeline.to)
        );
    }

    for ThinnedPeriod { since, until, kept } in timeline.thinned {
        let explanation = kept.explanation();
        text += &format!("Thinned out from {since:#} to {until:#}. {explanation}\n");
    }

    if let Some(since) = timeline.contenders_since {
        text += &format!(
            "This time has too many turns, so only those since {since:#} are listed. `zooscope contention` sums up all of them.\n"
        );
    }

    match timeline.durations.missed {
        Some(0) => {}
        Some(count) => {
            text += &format!("Attempts that were too short to record: at least {count}.\n");
        }
        None => text += "Very short attempts may be missing. Their number is unknown.\n",
    }

    holds + &Stream::Output.wrap(&text) + &left_out(timeline.left_out)
}

/// Returns the date in UTC if all times are on the same day.
fn common_day(times: impl Iterator<Item = Timestamp>) -> Option<String> {
    let mut days = times.map(|at| Some(format!("{at:#}").split_once(' ')?.0.to_owned()));
    let first = days.next()?;
    days.all(|day| day == first).then_some(first).flatten()
}

/// Describes how a contender's hold or wait has ended. `is_cut_off` means that a gap in the
/// recording began while the contender existed, and that it was not seen again.
fn result(contender: &RecordedContender, is_cut_off: bool) -> String {
    let has_held = contender.acquired.is_some();

    let result = match (contender.ended, contender.end) {
        _ if is_cut_off && has_held => "last seen holding",
        _ if is_cut_off => "last seen waiting",
        (None, _) if has_held => "holds",
        (None, _) => "waits",
        (_, Some(ContenderEnd::Released)) if has_held => "released",
        (_, Some(ContenderEnd::Released)) => "left",
        (_, Some(ContenderEnd::ReleasedOrClosed)) => "released or session closed",
        (_, Some(ContenderEnd::SessionClosed)) => "session closed",
        (_, Some(ContenderEnd::SessionEnded)) => "session ended",
        (_, Some(ContenderEnd::ConsoleAction)) if has_held => "force-released",
        (_, Some(ContenderEnd::ConsoleAction)) => "removed",
        (_, Some(ContenderEnd::Expired)) if has_held => "session expired, may still be working",
        (_, Some(ContenderEnd::Expired)) => "session expired",
        (_, Some(ContenderEnd::DeletedBy(session))) => {
            return format!("deleted by session {session}");
        }
        (_, None) => "unknown",
    };
    result.to_owned()
}

fn duration(millis: Option<u64>) -> String {
    cell(millis.map(format_duration))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_is_left_out_only_within_one_day() {
        let day = |times: &[i64]| common_day(times.iter().copied().map(Timestamp));

        assert_eq!(day(&[0, 86_399_999]).as_deref(), Some("1970-01-01"));
        assert_eq!(day(&[0, 86_400_000]), None);
        assert_eq!(day(&[]), None);
    }

    #[test]
    fn queue_rates_are_per_minute() {
        assert_eq!(per_minute(2.5), "150.0");
        assert_eq!(per_minute(1.0 / 60.0), "1.0");
    }
}
