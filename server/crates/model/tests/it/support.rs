//! Helpers that several test modules share.

use std::sync::Arc;
use std::time::Duration;

use zooscope_model::views::Query;
use zooscope_model::{
    Coverage, Declarations, DeclaredRecipe, Input, LockWatches, Record, Revision, SessionReport,
    Tree, plan, views,
};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::fact::{Fact, Statement};
use zooscope_protocol::stream::view::{
    Content, FindingList, FindingsQuery, Overview, OverviewQuery, View,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, ClientInfo, ClusterInfo, ClusterStatus, Declaration, Finding, FindingCode, Item, Lock,
    Plan, Queue, RefusalCode, SessionId, Stat, Target, Timestamp, ZnodePath, Zxid,
};

/// Paths with the sessions that watch them.
pub(crate) type Watches<'a> = &'a [(&'a str, &'a [i64])];

pub(crate) fn at(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

/// The revision after some seconds without a change.
pub(crate) fn after_seconds(revision: Revision, seconds: i64) -> Revision {
    let start = revision.at;
    (1..=seconds).fold(revision, |now, second| {
        now.tick(Timestamp(start.0 + second * 1_000)).unwrap()
    })
}

/// Returns a report in which all servers list the watches at a lock. The report is dated `seconds`
/// after the revision.
pub(crate) fn watches(
    revision: &Revision,
    lock: &str,
    seconds: i64,
    watched: Watches<'_>,
) -> SessionReport {
    let time = Timestamp(revision.at.0 + seconds * 1_000);
    let by_path = watched.iter().map(|(path, sessions)| {
        (
            at(path),
            sessions.iter().map(|session| SessionId(*session)).collect(),
        )
    });

    let sessions = views::sessions(revision, "", usize::MAX).rows;
    let reported = sessions
        .iter()
        .map(|session| (session.session, Zxid(i64::MAX)))
        .collect();
    let watches = LockWatches {
        at: time,
        reported: Arc::new(reported),
        by_path: by_path.collect(),
    };

    SessionReport {
        at: time,
        watches: [(at(lock), watches)].into(),
        ..SessionReport::default()
    }
}

/// Changes a report so that no server has answered.
pub(crate) fn incomplete(mut report: SessionReport) -> SessionReport {
    report
        .watches
        .values_mut()
        .for_each(|watches| watches.reported = Arc::default());
    report
}

/// A report about the client of one session.
pub(crate) fn client_report(at: Timestamp, session: i64, client: ClientInfo) -> SessionReport {
    SessionReport {
        at,
        clients: [(SessionId(session), client)].into(),
        ..SessionReport::default()
    }
}

pub(crate) fn info(status: ClusterStatus) -> ClusterInfo {
    ClusterInfo {
        name: "recorded".to_owned(),
        status,
        ..ClusterInfo::default()
    }
}

pub(crate) fn with_report(revision: &Revision, report: SessionReport) -> Revision {
    let at = report.at;
    revision.apply(Input::Sessions(Arc::new(report)), at)
}

/// The revision after two reports, a few seconds apart.
pub(crate) fn with_reports(
    revision: &Revision,
    lock: &str,
    [first, second]: [Watches<'_>; 2],
) -> Revision {
    let now = with_report(revision, watches(revision, lock, 2, first));
    with_report(&now, watches(revision, lock, 5, second))
}

/// Returns the revision after two reports of the same watches. The console needs two, because one
/// report may show a passing state.
pub(crate) fn with_same_reports(revision: &Revision, lock: &str, watched: Watches<'_>) -> Revision {
    with_reports(revision, lock, [watched; 2])
}

pub(crate) fn live_revision(tree: Tree, at: Timestamp) -> Revision {
    Revision::first(info(ClusterStatus::Scanning), at).next(tree, info(ClusterStatus::Live), at)
}

/// The next revision, at the same time.
pub(crate) fn with_tree(revision: &Revision, tree: Tree) -> Revision {
    revision.next(tree, revision.info.clone(), revision.at)
}

pub(crate) fn lock_at(revision: &Revision, path: &str) -> Lock {
    views::lock(revision, &at(path), usize::MAX).unwrap()
}

pub(crate) fn first_lock(revision: &Revision) -> Lock {
    all_locks(revision).remove(0)
}

pub(crate) fn all_locks(revision: &Revision) -> Vec<Lock> {
    let paths = views::lock_paths(revision, "", LockSort::Path);
    paths
        .iter()
        .map(|path| lock_at(revision, path.as_str()))
        .collect()
}

pub(crate) fn all_queues(revision: &Revision) -> Vec<Queue> {
    let paths = views::queue_paths(revision, "", QueueSort::Path);
    paths
        .iter()
        .map(|path| views::queue(revision, path).unwrap())
        .collect()
}

pub(crate) fn target(revision: &Revision, path: &str) -> Target {
    let stat = revision.tree.get(&at(path)).unwrap().stat();
    Target {
        path: at(path),
        czxid: stat.czxid,
        version: stat.version,
        session: stat.owner(),
    }
}

pub(crate) fn codes<F: Fact<Code: Into<&'static str>>>(
    statements: &[Statement<F>],
) -> Vec<&'static str> {
    statements
        .iter()
        .map(|statement| statement.code().into())
        .collect()
}

pub(crate) fn item(revision: &Revision, queue: &str, index: usize) -> Item {
    views::items(revision, &at(queue), index, 1)
        .unwrap()
        .remove(0)
}

pub(crate) fn try_plan(revision: &Revision, action: &Action) -> Result<Plan, RefusalCode> {
    plan(revision, "demo", action).map_err(|refusal| refusal.code)
}

pub(crate) fn findings(revision: &Revision) -> Vec<Finding> {
    finding_list(revision, None, usize::MAX).rows
}

/// The only finding of a code, if there is one.
pub(crate) fn find(revision: &Revision, code: FindingCode) -> Option<Finding> {
    let mut found = finding_list(revision, Some(code), usize::MAX).rows;
    assert!(found.len() < 2, "{found:?}");
    found.pop()
}

pub(crate) fn expect_finding(revision: &Revision, code: FindingCode) -> Finding {
    find(revision, code).unwrap_or_else(|| panic!("no {code} in {:?}", findings(revision)))
}

pub(crate) fn declaration(
    name: &str,
    path: &str,
    kind: DeclaredKind,
    members: &str,
) -> Declaration {
    Declaration {
        kind: Some(kind),
        members: Some(members.to_owned()),
        ..Declaration::new(name.to_owned(), path.to_owned())
    }
}

pub(crate) fn declarations(all: impl IntoIterator<Item = Declaration>) -> Arc<Declarations> {
    let with = |declarations: Declarations, one| {
        declarations
            .with(DeclaredRecipe::new(one).unwrap())
            .unwrap()
    };
    Arc::new(all.into_iter().fold(Declarations::default(), with))
}

/// Wraps data as Curator's queues do: the format version `0x00010001`, the marker 1, the length,
/// the data, and the end marker 2.
pub(crate) fn framed(data: &[u8]) -> Vec<u8> {
    let length = u32::try_from(data.len()).unwrap().to_be_bytes();
    [&[0, 1, 0, 1, 1], &length[..], data, &[2]].concat()
}

/// Returns a record whose creation time in milliseconds equals its czxid.
pub(crate) fn record(czxid: i64, ephemeral_owner: i64, data: &[u8]) -> Record {
    let ctime = Timestamp(czxid);
    let data_length = i32::try_from(data.len()).unwrap();
    let stat = Stat {
        czxid: Zxid(czxid),
        ctime,
        ephemeral_owner,
        data_length,
        ..Stat::default()
    };

    Record {
        stat,
        data: data.into(),
        is_null: false,
        readable: true,
        coverage: Coverage::Full,
    }
}

#[track_caller]
pub(crate) fn assert_nothing_found(revision: &Revision) {
    assert_eq!(
        (all_locks(revision), all_queues(revision)),
        (vec![], vec![])
    );
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}

/// The content of a view for a reader who may see everything.
pub(crate) fn view_content(revision: &Revision, view: &View) -> Content {
    let query = zooscope_model::views::ContentSource::of(view).into_query();
    query.unwrap().answer(revision, &Unrestricted)
}

pub(crate) fn overview(revision: &Revision) -> Overview {
    OverviewQuery::default().answer(revision, &Unrestricted)
}

pub(crate) fn finding_list(
    revision: &Revision,
    code: Option<FindingCode>,
    limit: usize,
) -> FindingList {
    FindingsQuery { code, limit }.answer(revision, &Unrestricted)
}

/// Fails if `work` needs more processor time than `limit`. Unlike elapsed time, that excludes
/// waiting for other programs.
#[track_caller]
pub(crate) fn within_cpu_time<T>(limit: Duration, what: &str, work: impl FnOnce() -> T) -> T {
    let start = thread_cpu_time();
    let result = work();

    let used = thread_cpu_time() - start;
    assert!(used < limit, "{what}: {used:?} of processor time");
    result
}

pub(crate) fn thread_cpu_time() -> Duration {
    const MILLIS_PER_TICK: u64 = 10;

    // User and system time are fields 14 and 15 of proc(5). Field 2 is a name in parentheses that
    // may contain spaces, so count from field 3, which follows it.
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
    let (_, fields) = stat.rsplit_once(')').unwrap();
    let times = fields.split_whitespace().skip(11).take(2);
    let ticks: u64 = times.map(|field| field.parse::<u64>().unwrap()).sum();
    Duration::from_millis(ticks * MILLIS_PER_TICK)
}
