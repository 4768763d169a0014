//! A revision: one published state of a cluster, with its findings and its wait analysis, which are computed on demand.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use zooscope_protocol::{ClusterInfo, Timestamp};

use crate::findings::Findings;
use crate::members::Declarations;
use crate::session_report::SessionReport;
use crate::state::{ClusterState, Thresholds};
use crate::tree::Tree;
use crate::wait_graph::{KnownDeadlocks, WaitAnalysis};

mod recorded;
mod restricted;

pub use recorded::{LockRecipe, RecordedChanges, RecordedMoment, RecordedZnode, ZnodeChange};

#[derive(Default)]
pub struct Revision {
    state: ClusterState,
    /// The deadlocks of earlier revisions.
    known_deadlocks: Arc<KnownDeadlocks>,
    wait_analysis: OnceLock<Arc<WaitAnalysis>>,
    findings: OnceLock<Findings>,
    /// The whole revision, if this one is [restricted](Self::restricted).
    full: Option<Arc<Self>>,
}

impl Revision {
    /// The revision before anything was read.
    pub fn first(info: ClusterInfo, at: Timestamp) -> Self {
        let state = ClusterState { id: info.revision, at, info, ..ClusterState::default() };
        Self { state, ..Self::default() }
    }

    pub fn with_thresholds(mut self, thresholds: Thresholds) -> Self {
        self.state.thresholds = Arc::new(thresholds);
        self
    }

    /// The next revision, with this tree. Processes only the differences between the trees.
    pub fn next(&self, tree: Tree, info: ClusterInfo, at: Timestamp) -> Self {
        let is_same = self.tree.is_same(&tree);
        let (state, locks_changed) = self.state.next(tree, info, at);
        self.followed_by(state, is_same || (!locks_changed && self.has_confirmed_deadlocks()))
    }

    /// The next revision one second later without a change of the tree. `None` if it would be the same.
    pub fn tick(&self, at: Timestamp) -> Option<Self> {
        self.state.tick(at).map(|state| self.followed_by(state, self.has_confirmed_deadlocks()))
    }

    /// The next revision, with a new report about sessions. Its watches may show that a directory is a lock.
    pub fn with_session_report(&self, report: Arc<SessionReport>, at: Timestamp) -> Self {
        let (state, has_new_locks) = self.state.with_session_report(report, at);
        self.followed_by(state, !has_new_locks)
    }

    /// The next revision, with other declared recipes. Examines only the directories that they match.
    pub fn with_declarations(&self, declarations: Arc<Declarations>, at: Timestamp) -> Self {
        self.followed_by(self.state.with_declarations(declarations, at), false)
    }

    fn followed_by(&self, state: ClusterState, same_waits: bool) -> Self {
        let known = self.wait_analysis.get().map(|analysis| Arc::new(analysis.known_deadlocks()));
        Self {
            known_deadlocks: known.unwrap_or_else(|| Arc::clone(&self.known_deadlocks)),
            wait_analysis: if same_waits { self.wait_analysis.clone() } else { OnceLock::new() },
            state,
            ..Self::default()
        }
    }

    /// Whether the wait analysis was computed and does not change by time alone.
    fn has_confirmed_deadlocks(&self) -> bool {
        let analysis = self.wait_analysis.get();
        analysis.is_some_and(|analysis| analysis.deadlocks().all(|deadlock| deadlock.confirmed))
    }

    pub(crate) fn wait_analysis(&self) -> &WaitAnalysis {
        let full = self.full();
        full.wait_analysis.get_or_init(|| Arc::new(WaitAnalysis::of(&full.state, &full.known_deadlocks)))
    }

    pub(crate) fn findings(&self) -> &Findings {
        let full = self.full();
        full.findings.get_or_init(|| Findings::of(&full.state, full.wait_analysis()))
    }
}

impl Deref for Revision {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.state
    }
}

impl fmt::Debug for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Revision {} of {} znodes, {:?}", self.id, self.tree.len(), self.info.status)
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{ClusterStatus, Stat, ZnodePath};

    use super::*;
    use crate::tree::Record;

    fn put(tree: &mut Tree, path: &str, session: i64) {
        let stat = Stat { ephemeral_owner: session, ..Stat::default() };
        tree.put(&ZnodePath::parse(path).unwrap(), Record { stat, ..Record::default() });
    }

    #[test]
    fn wait_analysis_is_reused_until_a_lock_changes() {
        let mut tree = Tree::default();
        ["/l", "/d"].iter().for_each(|path| put(&mut tree, path, 0));
        for session in 1..3 {
            put(&mut tree, &format!("/l/{session:032x}__lock__{session:010}"), session);
        }
        let info = ClusterInfo { status: ClusterStatus::Live, ..ClusterInfo::default() };
        let next =
            |revision: &Revision, tree: &Tree| revision.next(tree.clone(), info.clone(), Timestamp(1_000));
        let first = Revision::first(info.clone(), Timestamp(0));
        let first = next(&first, &tree);
        let analysis: *const WaitAnalysis = first.wait_analysis();
        put(&mut tree, "/d/file", 0);
        let second = next(&first, &tree);
        assert!(std::ptr::eq(second.wait_analysis(), analysis));
        put(&mut tree, &format!("/l/{:032x}__lock__0000000009", 9), 9);
        let third = next(&second, &tree);
        assert!(!std::ptr::eq(third.wait_analysis(), analysis));
        assert_eq!(third.wait_analysis().blocked_by_lock(&ZnodePath::parse("/l").unwrap()), 2);
    }
}
