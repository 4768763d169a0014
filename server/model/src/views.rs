//! Builds the content of each view from a revision.

use zooscope_protocol::view::{
    Deadlock, FindingList, Journal, LockDetail, LockList, QueueDetail, QueueList, WaitGraph,
};
use zooscope_protocol::{
    ClusterInfo, Content, Finding, FindingCode, RevisionId, SessionId, View, ZnodePath,
};

use crate::revision::Revision;
use crate::saturating_u32;

mod locks;
mod overview;
mod queues;
mod recipe_trial;
mod remedies;
mod sessions;
mod statistics;
mod znodes;

pub use crate::findings::finding_counts;
pub use locks::{
    hidden_names, lock, lock_around, lock_detection_reason, lock_member, lock_paths, lock_positions,
};
pub use overview::{MAX_OVERVIEW_FINDINGS, overview};
pub use queues::{items, items_after, queue, queue_detection_reason, queue_paths, queue_positions};
pub use recipe_trial::trial;
pub use remedies::remedies;
pub use sessions::{session, sessions};
pub use statistics::{Statistics, statistics};
pub use znodes::{ChildPage, children, children_after, node, part_of};

/// The place of a lock or queue in a sorted list: its sort key, then its path.
pub type ListPosition = ([i64; 3], ZnodePath);

/// The content of a view. The journal is not part of a revision, so its view is empty here.
pub fn view_content(revision: &Revision, view: &View) -> Content {
    /// The maximum number of holders and of waiters in the view of one lock, and in a list of locks.
    const MAX_MEMBERS: usize = 1_000;
    const MAX_LISTED_HOLDERS: usize = 4;

    match view {
        // Omit the revision number, or every revision would cause a delta.
        View::Status => Content::Status(ClusterInfo {
            revision: RevisionId::default(),
            ..revision.info.clone()
        }),
        View::Overview => Content::Overview(Box::new(overview(revision))),
        View::Locks { query, sort, limit } => {
            let paths = lock_paths(revision, query, *sort);
            let rows = paths.iter().take(*limit as usize).filter_map(|path| {
                let mut lock = lock(revision, path, MAX_LISTED_HOLDERS)?;
                lock.waiters.truncate(1);
                Some(lock)
            });

            Content::Locks(LockList {
                sort: *sort,
                total: saturating_u32(paths.len()),
                rows: rows.collect(),
            })
        }
        View::Lock { path } => {
            let Some(mut lock) = lock(revision, path, MAX_MEMBERS) else {
                return Content::Lock(LockDetail::default());
            };

            let holders = std::mem::take(&mut lock.holders);
            let waiters = std::mem::take(&mut lock.waiters);
            let detection_reason = lock_detection_reason(revision, path);
            let (remedies, cures) = remedies(revision, path);
            let lock = Some(Box::new(lock));

            Content::Lock(LockDetail {
                lock,
                holders,
                waiters,
                detection_reason,
                remedies,
                cures,
            })
        }
        View::Queues { query, sort, limit } => {
            let paths = queue_paths(revision, query, *sort);
            let rows = paths
                .iter()
                .take(*limit as usize)
                .filter_map(|path| queue(revision, path));

            Content::Queues(QueueList {
                sort: *sort,
                total: saturating_u32(paths.len()),
                rows: rows.collect(),
            })
        }
        View::Queue { path, start, limit } => Content::Queue(QueueDetail {
            queue: queue(revision, path).map(Box::new),
            start: *start,
            items: items(revision, path, *start as usize, *limit as usize).unwrap_or_default(),
            detection_reason: queue_detection_reason(revision, path),
        }),
        View::Sessions { query, limit } => {
            Content::Sessions(sessions(revision, query, *limit as usize))
        }
        View::Session { session: id } => Content::Session(session(revision, *id)),
        View::Waits => Content::Waits(waits(revision)),
        View::Findings { code, limit } => {
            Content::Findings(findings(revision, *code, *limit as usize))
        }
        View::Children(range) => Content::Children(children(revision, range)),
        View::Node { path } => Content::Node(node(revision, path).map(Box::new)),
        View::Journal { limit, .. } => Content::Journal(Journal {
            limit: *limit,
            dropped: 0,
            newest: 0,
            events: Vec::new(),
        }),
    }
}

pub fn waits(revision: &Revision) -> WaitGraph {
    revision.wait_analysis().graph(revision)
}

pub fn deadlocks(revision: &Revision) -> Vec<Deadlock> {
    revision.wait_analysis().deadlocks(revision)
}

/// Excludes elections.
pub fn contended_locks(revision: &Revision) -> impl Iterator<Item = &ZnodePath> {
    crate::findings::contended_locks(revision).map(|(path, _)| path)
}

/// The sessions that wait for a lock, the next holder first. `None` for a persistent waiter.
pub fn waiting_sessions(
    revision: &Revision,
    lock: &ZnodePath,
) -> impl Iterator<Item = Option<SessionId>> {
    revision.waits().sessions_waiting_for(lock)
}

/// All findings, the worst first.
pub fn all_findings(revision: &Revision) -> &[Finding] {
    &revision.findings().all
}

/// The findings of one code or of all, the worst first.
pub fn findings(revision: &Revision, code: Option<FindingCode>, limit: usize) -> FindingList {
    let findings = all_findings(revision);
    let matching = || {
        findings
            .iter()
            .filter(|finding| code.is_none_or(|code| finding.code() == code))
    };

    FindingList {
        total: saturating_u32(matching().count()),
        counts: finding_counts(findings),
        rows: matching().take(limit).cloned().collect(),
    }
}
