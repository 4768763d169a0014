//! A revision is one published state of a cluster. Its findings and its wait analysis are computed
//! on first use, and then cached.
//!
//! This file defines the type and its caches. `apply` makes the next revision. `restriction` makes
//! the *restricted* revision for a reader whose policy hides or masks paths, and `visibility` and
//! `waiters` answer queries without revealing what is hidden.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use zooscope_protocol::{ClusterInfo, FindingCode, Member, SessionId, Timestamp, ZnodePath};

use crate::judge::findings::Findings;
use crate::judge::wait_graph::{KnownDeadlocks, WaitAnalysis, Waits};
use crate::state::ClusterState;
use crate::tree::thresholds::Thresholds;
use crate::tree::{LeaveOut, Tree};

mod apply;
mod blame;
mod causes;
mod followed_holds;
mod forgetting;
mod item_ledger;
mod lock_notes;
mod meanings;
mod recorded;
mod restriction;
mod turns;
mod vacancies;
mod visibility;
mod waiters;

pub use apply::Input;
use causes::Causes;
pub(crate) use causes::Group;
pub use causes::ensemble_causes;
pub use item_ledger::{Departure, ItemLedger, ItemOutcome, ItemStep, PastClaim, StepKind};
pub use meanings::Meanings;
pub use recorded::{LockRecipe, RecordedChanges, RecordedMoment, RecordedZnode, ZnodeChange};

/// A [`ClusterState`] together with the results that are computed from it.
///
/// A *full* revision has all znodes of the mirror. A [restricted](Self::restricted) revision lacks
/// the hidden ones, and shares the findings and the wait analysis of the full revision from which
/// it was made.
#[derive(Default)]
pub struct Revision {
    state: ClusterState,
    /// The deadlocks that earlier revisions have found, with their start times.
    known_deadlocks: Arc<KnownDeadlocks>,
    wait_analysis: OnceLock<Arc<WaitAnalysis>>,
    /// The waits without hidden contenders. Only a restricted revision uses this cache.
    visible_waits: OnceLock<Arc<Waits>>,
    findings: OnceLock<Findings>,
    causes: OnceLock<Causes>,
    /// The full revision behind a restricted one. `None` if this revision is the full one.
    full: Option<Arc<Self>>,
    /// Whether the subtrees that the mirror leaves out may contain hidden znodes. Always false in a
    /// full revision.
    may_hide_left_out: bool,
}

impl Revision {
    /// Creates the empty revision that a cluster has before its first scan.
    pub fn first(info: ClusterInfo, at: Timestamp) -> Self {
        let state = ClusterState {
            id: info.revision,
            at,
            info,
            ..ClusterState::default()
        };

        Self {
            state,
            ..Self::default()
        }
    }

    pub fn with_thresholds(mut self, thresholds: Thresholds) -> Self {
        self.state.thresholds = Arc::new(thresholds);
        self.state.renew_all_statuses();
        self
    }

    pub fn with_leave_out(mut self, leave_out: LeaveOut) -> Self {
        self.state.leave_out = leave_out;
        self
    }

    /// Makes a recorded revision group its locks into families as `present` does.
    ///
    /// A recorded revision lacks the locks that were removed before its moment, so it may have too
    /// few locks of a family to show the family as one row.
    pub fn with_families_of(mut self, present: &Self) -> Self {
        let (observations, scene) = self.state.observations_in_scene();
        observations.remember_families(&present.observations, scene.catalog, scene.at);
        self
    }

    /// Returns a copy of this revision with another tree, without examining that tree.
    ///
    /// This lets a stored revision free its tree. The revision is valid again once an equal tree
    /// has been swapped back in.
    pub fn with_tree_swapped(&self, tree: Tree) -> Self {
        Self {
            state: ClusterState {
                tree,
                ..self.state.clone()
            },
            known_deadlocks: self.known_deadlocks.clone(),
            wait_analysis: self.wait_analysis.clone(),
            ..Self::default()
        }
    }

    /// Returns the full revision, in which locks are recognised and actions are planned. That is
    /// `self`, unless `self` is restricted.
    pub(crate) fn full(&self) -> &Self {
        self.full.as_deref().unwrap_or(self)
    }

    /// Returns the wait analysis of the full revision, which includes hidden contenders.
    pub(crate) fn wait_analysis(&self) -> &WaitAnalysis {
        let full = self.full();
        full.wait_analysis
            .get_or_init(|| Arc::new(WaitAnalysis::of(&full.state, &full.known_deadlocks)))
    }

    /// Returns who waits for whom, without hidden locks and contenders.
    pub(crate) fn waits(&self) -> &Waits {
        // If no znode is hidden, the waits of the full revision can be used as they are.
        let Some(full) = self
            .full
            .as_ref()
            .filter(|full| full.tree.len() != self.tree.len())
        else {
            return self.wait_analysis().all_waits();
        };

        self.visible_waits
            .get_or_init(|| Arc::new(Waits::of(full, |path| self.shows(path))))
    }

    /// Returns the findings of the full revision, which can name hidden znodes.
    pub(crate) fn findings(&self) -> &Findings {
        let full = self.full();
        full.findings
            .get_or_init(|| Findings::of(&full.state, full.wait_analysis()))
    }

    /// Returns the queues whose findings can carry a cause. They include hidden queues.
    pub fn queues_to_explain(&self) -> BTreeSet<&ZnodePath> {
        const CODES: [FindingCode; 2] = [FindingCode::QueueGrows, FindingCode::PoisonLoop];

        let findings = self.findings().all.iter();
        findings
            .filter(|finding| CODES.contains(&finding.code()))
            .filter_map(|finding| finding.about.path())
            .collect()
    }

    /// Returns the visible findings, grouped by cause. Unlike the findings, the groups are computed
    /// for each restricted revision.
    pub(crate) fn causes(&self) -> &Causes {
        self.causes.get_or_init(|| Causes::of(self))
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
        write!(
            f,
            "Revision {} of {} znodes, {:?}",
            self.id,
            self.tree.len(),
            self.info.status
        )
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{ClusterStatus, Stat};

    use super::*;
    use crate::tree::Record;

    fn put(tree: &mut Tree, path: &str, session: i64) {
        let stat = Stat {
            ephemeral_owner: session,
            ..Stat::default()
        };

        tree.put(
            &ZnodePath::parse(path).unwrap(),
            Record {
                stat,
                ..Record::default()
            },
        );
    }

    #[test]
    fn wait_analysis_is_reused_until_a_lock_changes() {
        let mut tree = Tree::default();
        ["/l", "/d"].iter().for_each(|path| put(&mut tree, path, 0));

        for session in 1..3 {
            put(
                &mut tree,
                &format!("/l/{session:032x}__lock__{session:010}"),
                session,
            );
        }

        let info = ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        };
        let next = |revision: &Revision, tree: &Tree| {
            revision.next(tree.clone(), info.clone(), Timestamp(1_000))
        };

        let first = Revision::first(info.clone(), Timestamp(0));
        let first = next(&first, &tree);
        let analysis: *const WaitAnalysis = first.wait_analysis();
        put(&mut tree, "/d/file", 0);

        let second = next(&first, &tree);
        assert!(std::ptr::eq(second.wait_analysis(), analysis));
        put(&mut tree, &format!("/l/{:032x}__lock__0000000009", 9), 9);

        let third = next(&second, &tree);
        assert!(!std::ptr::eq(third.wait_analysis(), analysis));
        assert_eq!(
            third
                .waits()
                .blocked_by_lock(&ZnodePath::parse("/l").unwrap()),
            2
        );
    }
}
