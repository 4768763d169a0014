//! Collects the findings of a revision. A finding is a fact about a problem, with the znodes that
//! are its evidence.
//!
//! Findings that depend on only one directory are stored in the catalogue. The checks here also
//! need the time or the servers' reports. They examine contended locks and queues, and never every
//! member of a healthy lock. Facts contain start times rather than durations, so that they do not
//! change every second.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::finding::deadlocks::LeakedContender;
use zooscope_protocol::finding::directories::{LeftOverDirectories, SequenceEnd};
use zooscope_protocol::finding::ensemble::ZxidWentBack;
use zooscope_protocol::finding::{FindingCode, FindingCount, FindingFact};

use zooscope_protocol::{Finding, FindingScope, LockKind, Rollback, Severity, ZnodePath};

use crate::judge::wait_graph::WaitAnalysis;
use crate::recognize::catalog::is_left_over;
use crate::recognize::family_patterns::family_pattern;
use crate::state::ClusterState;
use crate::tree::Znode;

mod applications;
mod guessed_queues;
mod leaders;
mod libraries;
mod locks;
mod queue_advice;
mod queue_diagnosis;
mod queues;
mod sizes;
mod two_holders;
mod watches;

pub(super) use applications::symptom_code;
pub(crate) use locks::contended_locks;
pub(crate) use queue_advice::{item_fix, parking_fix};
pub(crate) use queues::{claim_limit, pause_limit, pause_stall};

/// A check appends the findings that it detects. Their order does not matter, because they are
/// sorted afterwards.
type Check = fn(&ClusterState, &mut Vec<Finding>);

const CHECKS: &[&[Check]] = &[
    applications::CHECKS,
    leaders::CHECKS,
    libraries::CHECKS,
    locks::CHECKS,
    queues::CHECKS,
    sizes::CHECKS,
    two_holders::CHECKS,
    watches::CHECKS,
    &[left_over_directories, rollback],
];

/// Adds the client to a finding about a leaked contender. The catalogue creates that finding
/// without knowing the names and addresses of sessions.
fn name_client(state: &ClusterState, finding: &mut Finding) {
    let client = || {
        let (.., member) = state.contender(finding.members.first()?)?;
        Some(state.client(&member))
    };

    let fact = match finding.statement.fact() {
        Some(FindingFact::LeakedContender(fact)) => FindingFact::from(LeakedContender {
            client: client(),
            ..fact.clone()
        }),
        _ => return,
    };
    finding.statement = fact.into();
}

/// All findings, the worst first.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) all: Vec<Finding>,
    by_path: BTreeMap<ZnodePath, Vec<usize>>,
}

impl Findings {
    pub(crate) fn of(state: &ClusterState, waits: &WaitAnalysis) -> Self {
        let locks = state.checked_locks().flat_map(|(_, lock)| &lock.findings);
        let queues = state
            .catalog
            .queues
            .values()
            .flat_map(|queue| &queue.findings);

        let samples = state
            .queue_samples
            .values()
            .flat_map(|queue| &queue.findings);
        let mut all: Vec<Finding> = locks.chain(queues).chain(samples).cloned().collect();
        let directories = state.catalog.directories.findings();
        all.extend(directories.map(|(path, finding)| directory_finding(state, path, finding)));
        all.extend(waits.deadlock_findings(state));

        for check in CHECKS.iter().copied().flatten() {
            check(state, &mut all);
        }

        for finding in &mut all {
            name_client(state, finding);
            let notes = state.declarations().notes(finding.paths());
            finding.note = notes.into_iter().next().map(Box::new);
        }

        all.sort_by(|a, b| {
            let worst_first = b.severity.cmp(&a.severity);
            worst_first.then_with(|| {
                (a.code(), &a.about, &a.members).cmp(&(b.code(), &b.about, &b.members))
            })
        });

        let mut by_path: BTreeMap<ZnodePath, Vec<usize>> = BTreeMap::new();
        for (index, finding) in all.iter().enumerate() {
            if let Some(path) = finding.about.path() {
                by_path.entry(path.clone()).or_default().push(index);
            }
        }
        Self { all, by_path }
    }

    pub(crate) fn at(&self, path: &ZnodePath) -> Vec<Finding> {
        self.about(path).cloned().collect()
    }

    pub(crate) fn about(&self, path: &ZnodePath) -> impl Iterator<Item = &Finding> {
        let indexes = self.by_path.get(path).into_iter().flatten();
        indexes.map(|index| &self.all[*index])
    }
}

/// Counts the findings of each code. The code with the worst finding comes first.
pub(crate) fn finding_counts<'a>(
    findings: impl IntoIterator<Item = &'a Finding>,
) -> Vec<FindingCount> {
    let mut counts: BTreeMap<FindingCode, FindingCount> = BTreeMap::new();
    for finding in findings {
        let count = counts.entry(finding.code()).or_insert(FindingCount {
            code: finding.code(),
            severity: finding.severity,
            count: 0,
        });
        count.severity = count.severity.max(finding.severity);
        count.count += 1;
    }

    let mut counts: Vec<FindingCount> = counts.into_values().collect();
    counts.sort_by_key(|count| (Reverse(count.severity), Reverse(count.count)));
    counts
}

/// A finding about the directory of a lock or queue belongs to that lock or queue.
fn directory_scope(state: &ClusterState, path: &ZnodePath) -> FindingScope {
    if state.lock(path).is_some() {
        FindingScope::Lock(path.clone())
    } else if state.queue(path).is_some() {
        FindingScope::Queue(path.clone())
    } else if let Some(parent) = path.parent()
        && state
            .queue(&parent)
            .is_some_and(|queue| queue.items == *path)
    {
        FindingScope::Queue(parent)
    } else {
        FindingScope::Directory(path.clone())
    }
}

/// Assigns the finding of a directory to its lock or queue.
fn directory_finding(state: &ClusterState, path: &ZnodePath, finding: &Finding) -> Finding {
    let mut finding = finding.clone();
    finding.about = directory_scope(state, path);

    // Once the sequence counter has reached its end, new contenders all get the same number, and
    // several may hold the lock at once. Add their number to the finding.
    if let Some(&FindingFact::SequenceEnd(SequenceEnd { next, last, .. })) =
        finding.statement.fact()
        && let Some(lock) = state.lock(path)
        && matches!(lock.kind, LockKind::Mutex | LockKind::Election)
        && next == last
        && lock.counts.held_by > 1
    {
        let holder_count = lock.counts.held_by;
        finding.statement = FindingFact::from(SequenceEnd {
            next,
            last,
            holder_count,
        })
        .into();
    }

    finding
}

/// Reports a rollback of the ensemble's data. A server does not answer a client that has seen a
/// later zxid than its own, so that client never learns that its session is gone (observed with
/// 3.9.5).
fn rollback(state: &ClusterState, found: &mut Vec<Finding>) {
    let is_open = |rollback: &Rollback| Some(rollback.at) != state.observations.dismissed_rollback;
    let Some(Rollback { at, from, to }) = state.info.rollback.filter(is_open) else {
        return;
    };

    let fact = ZxidWentBack { at, from, to };
    let scope = FindingScope::Directory(ZnodePath::root());
    found.push(Finding::new(fact, Severity::Critical, scope, Vec::new()));
}

/// Reports the directories that unused locks have left behind, with one finding for each parent.
fn left_over_directories(state: &ClusterState, found: &mut Vec<Finding>) {
    const MIN_DIRECTORIES: u32 = 50;
    const MAX_SCANNED: usize = 256;

    let parents = state.catalog.directories.left_over.iter();
    for (path, count) in parents.filter(|(_, count)| **count >= MIN_DIRECTORIES) {
        let Some((example, first)) = unused_locks(state, path, MAX_SCANNED).next() else {
            continue;
        };

        let fact = LeftOverDirectories {
            count: *count,
            example: (&example).into(),
            created: first.stat().ctime,
        };
        let scope = FindingScope::Directory(path.clone());
        found.push(Finding::new(fact, Severity::Info, scope, vec![example]));
    }
}

/// Returns the children of `parent` that are empty lock directories, and are known to have been
/// unchanged for longer than the `left_over` threshold.
pub fn left_over_locks(state: &ClusterState, parent: &ZnodePath) -> Vec<ZnodePath> {
    let unused = unused_locks(state, parent, usize::MAX);
    unused.map(|(path, _)| path).collect()
}

fn unused_locks<'a>(
    state: &'a ClusterState,
    parent: &'a ZnodePath,
    max_scanned: usize,
) -> impl Iterator<Item = (ZnodePath, &'a Znode)> {
    let last_old = state.observations.zxid_ages.last_old(state.at);
    let is_unused = move |znode: &Znode| {
        let last_change = znode
            .last_child_change()
            .map(|pzxid| pzxid.max(znode.stat().mzxid));
        let is_old = last_change
            .zip(last_old)
            .is_some_and(|(last, old)| last <= old);

        // A directory with data is not left over: kazoo's semaphore stores its number of leases
        // there.
        is_old && is_left_over(znode) && znode.stat().data_length == 0
    };

    let children = state.tree.get(parent).into_iter().flat_map(Znode::children);
    children
        .take(max_scanned)
        .filter(move |(_, child)| is_unused(child))
        .filter_map(|(name, child)| Some((parent.child(name).ok()?, child)))
        .filter(|(path, _)| is_in_family_of_locks(state, path))
}

/// Whether the console has seen a lock at this path or in its family. The znode alone cannot tell,
/// because an empty queue or group looks the same as an unused lock.
fn is_in_family_of_locks(state: &ClusterState, path: &ZnodePath) -> bool {
    let families = &state.observations.families.by_pattern;
    let of_family = || Some(families.get(&family_pattern(path))?.example.as_ref());
    let kind = state.lock(path).or_else(of_family).map(|lock| lock.kind);

    state.queue(path).is_none()
        && matches!(
            kind,
            Some(LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore)
        )
}
