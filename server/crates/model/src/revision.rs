//! A revision: one published state of a cluster, with its findings and its wait analysis, which are computed on demand.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use zooscope_protocol::{ClusterInfo, Member, SessionId, Timestamp, ZnodePath};

use crate::judge::findings::Findings;
use crate::judge::wait_graph::{KnownDeadlocks, Shown, WaitAnalysis, Waits};
use crate::learn::{CountedTurn, TurnEvent, TurnOutcome};
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::state::client_names::ClientNames;
use crate::tree::thresholds::Thresholds;
use crate::tree::{LeaveOut, Tree, Znode};

mod apply;
mod blame;
mod causes;
mod departures;
mod followed_holds;
mod forgetting;
mod lock_notes;
mod meanings;
mod recorded;
mod restriction;
mod vacancies;

pub use apply::Input;
use causes::Causes;
pub(crate) use causes::Group;
pub use causes::ensemble_causes;
pub use departures::{Departure, Departures, PastClaim};
pub use meanings::Meanings;
pub use recorded::{LockRecipe, RecordedChanges, RecordedMoment, RecordedZnode, ZnodeChange};

#[derive(Default)]
pub struct Revision {
    state: ClusterState,
    /// The deadlocks of earlier revisions.
    known_deadlocks: Arc<KnownDeadlocks>,
    wait_analysis: OnceLock<Arc<WaitAnalysis>>,
    /// Only in a restricted revision: the waits without hidden contenders.
    visible_waits: OnceLock<Arc<Waits>>,
    findings: OnceLock<Findings>,
    causes: OnceLock<Causes>,
    /// The whole revision, if this one is [restricted](Self::restricted).
    full: Option<Arc<Self>>,
    /// Only in a restricted revision: whether hidden znodes may be among the left-out ones.
    may_hide_left_out: bool,
}

impl Revision {
    /// The revision before anything was read.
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

    /// For a recorded revision, which lacks the locks that were removed before it. A family that is one row in `present` is one
    /// here, too, however few of its locks existed at that moment.
    pub fn with_families_of(mut self, present: &Self) -> Self {
        let (observations, scene) = self.state.observations_in_scene();
        observations.remember_families(&present.observations, scene.catalog, scene.at);
        self
    }

    /// The same revision with a tree that it does not examine. This lets a stored revision free its tree: it is valid again when
    /// it has got back an equal one.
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

    pub(crate) fn wait_analysis(&self) -> &WaitAnalysis {
        let full = self.full();
        full.wait_analysis
            .get_or_init(|| Arc::new(WaitAnalysis::of(&full.state, &full.known_deadlocks)))
    }

    pub(crate) fn findings(&self) -> &Findings {
        let full = self.full();
        full.findings
            .get_or_init(|| Findings::of(&full.state, full.wait_analysis()))
    }

    pub(crate) fn causes(&self) -> &Causes {
        self.causes.get_or_init(|| Causes::of(self))
    }
}

impl Shown for Revision {
    fn shows(&self, path: &ZnodePath) -> bool {
        Self::shows(self, path)
    }

    fn session_name(&self, session: SessionId) -> Option<String> {
        Self::session_name(self, session)
    }

    fn client_address(&self, session: SessionId) -> Option<&str> {
        self.session_report.client_address(session)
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

impl Revision {
    /// How many turns have ended in the step to this revision whose outcome its znodes do not show, by lock.
    pub fn counted_turns(&self) -> impl Iterator<Item = (&ZnodePath, CountedTurn, u32)> {
        self.turn_events().filter_map(|(lock, event)| match *event {
            TurnEvent::Missed { outcome, count } => {
                Some((lock, CountedTurn::Missed(outcome), count))
            }
            TurnEvent::Left {
                outcome: TurnOutcome::GaveUp,
                ..
            } => Some((lock, CountedTurn::SeenGiveUp, 1)),
            _ => None,
        })
    }

    /// The waiters that got their lock and released it in the step to this revision.
    pub fn brief_holders(&self) -> impl Iterator<Item = &ZnodePath> {
        self.turn_events().filter_map(|(_, event)| match event {
            TurnEvent::Left {
                waiter,
                outcome: TurnOutcome::Acquired,
                ..
            } => Some(&waiter.path),
            _ => None,
        })
    }

    pub(crate) fn turn_events(&self) -> impl Iterator<Item = (&ZnodePath, &TurnEvent)> {
        let locks = self.observations.turns.iter();
        locks.flat_map(|(lock, events)| events.iter().map(move |event| (lock, event)))
    }

    /// The waits without hidden locks and contenders.
    pub(crate) fn waits(&self) -> &Waits {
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

    /// The number of clients that a lock blocks, directly or through others. It does not fall between their attempts.
    pub(crate) fn blocked_by_lock(&self, lock: &ZnodePath) -> u32 {
        self.blocked_by_watches(lock).unwrap_or_else(|| {
            let in_line = self.waits().blocked_by_lock(lock);
            in_line.max(self.timed_out_count(lock))
        })
    }

    /// The number of visible clients that a lock blocks, if only their watches tell that. `None` if its line does.
    pub(crate) fn blocked_by_watches(&self, lock: &ZnodePath) -> Option<u32> {
        let count = if self.has_unseen_waiters(lock) {
            self.visible_watchers(lock).len()
        } else if self.lock(lock)?.counts.waiter_count > 0 && self.observations.may_be_shared(lock)
        {
            let waiters = self.full().proven_waiters(lock).into_iter();
            waiters.filter(|waiter| self.shows(&waiter.path)).count()
        } else {
            return None;
        };
        Some(saturating_u32(count))
    }

    /// The locks with a problem, or with the beginning of an overload, whose verdict depends on the servers' watches.
    pub fn locks_that_need_watches(&self) -> impl Iterator<Item = &ZnodePath> {
        let causes = self.causes();
        let troubled = causes
            .paths()
            .filter(|path| causes.level(path).is_problem());
        let overloaded = self.overloaded_locks().map(|(path, _)| path);
        let overloaded = overloaded.filter(|path| !causes.level(path).is_problem());
        troubled
            .chain(overloaded)
            .filter(|path| self.needs_watches(path))
    }

    /// The sessions that wait for a lock of one znode, without the hidden ones.
    pub(crate) fn visible_watchers(&self, lock: &ZnodePath) -> Vec<SessionId> {
        let mut sessions = self.lock_watchers(lock);
        sessions.retain(|session| !self.hides_session(*session));
        sessions
    }

    /// The number of a lock's waiters without the hidden ones.
    pub(crate) fn waiter_count(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        let all = lock.counts.waiter_count;
        if self.full.is_none() || all == 0 {
            return all;
        }

        if self.is_election(path, lock) {
            return all.saturating_sub(self.hidden_standbys(path, lock));
        }

        let analysed = self.wait_analysis().all_waits().waiter_count(path);
        all.saturating_sub(analysed.saturating_sub(self.waits().waiter_count(path)))
    }

    /// Standbys are not in the wait graph, which counts the hidden waiters of other locks.
    fn hidden_standbys(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        const MAX_STANDBYS: usize = 50_000;

        let Some(directory) = self.full().directory(path) else {
            return 0;
        };
        if self.hidden_children(path) == 0 {
            return 0;
        }

        let standbys = lock.rule.waiters(&directory, MAX_STANDBYS).into_iter();
        saturating_u32(
            standbys
                .filter(|standby| !self.shows(&standby.path))
                .count(),
        )
    }

    /// The number of a lock's visible waiters, unless they are the standbys of an election.
    pub(crate) fn blocked_count(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        if self.is_election(path, lock) {
            0
        } else {
            self.waiter_count(path, lock)
        }
    }

    /// The revision in which locks are recognised and actions are planned: this one, unless it is restricted.
    pub(crate) fn full(&self) -> &Self {
        self.full.as_deref().unwrap_or(self)
    }

    /// Like [`ClusterState::client_names`], from the visible znodes only.
    pub(crate) fn visible_names(&self) -> ClientNames<'_> {
        ClientNames::new(self.full(), self)
    }

    pub(crate) fn session_name(&self, session: SessionId) -> Option<String> {
        Some(self.visible_names().of_session(session)?.text)
    }

    /// Adds the names and addresses of their clients to members. A restricted revision omits hidden members.
    pub(crate) fn visible_members(&self, members: Vec<Member>) -> Vec<Member> {
        members
            .into_iter()
            .filter_map(|member| self.visible_member(member))
            .collect()
    }

    pub(crate) fn visible_member(&self, mut member: Member) -> Option<Member> {
        if let Some(full) = &self.full {
            self.tree.get(&member.path)?;

            // Members of a barrier wait for a znode that does not exist yet.
            let is_hidden =
                |path: &ZnodePath| self.tree.get(path).is_none() && full.tree.get(path).is_some();
            member.waits_for = member.waits_for.filter(|path| !is_hidden(path));
        }

        let client = member
            .session
            .and_then(|session| self.session_report.client_address(session));
        member.client = client.map(str::to_owned);
        Some(self.visible_names().named(member))
    }

    /// The consumer of a claim, with its name. `None` if the znode is hidden, or is no claim.
    pub(crate) fn visible_consumer(&self, claim: &ZnodePath) -> Option<Member> {
        self.visible_member(self.full().consumer(claim)?)
    }

    /// Whether a znode of the full revision is in this one, too.
    pub(crate) fn shows(&self, path: &ZnodePath) -> bool {
        self.full.is_none() || self.tree.get(path).is_some()
    }

    /// Whether a session has ephemeral znodes, and all of them are hidden. A session without any may have hidden ones that are left out.
    pub(crate) fn hides_session(&self, session: SessionId) -> bool {
        let may_own_znodes = self.may_hide_left_out || self.catalog.ephemerals.count(session) > 0;
        may_own_znodes && self.ephemerals(session).next().is_none()
    }

    /// The ephemeral znodes of a session with their creation times, the oldest first.
    pub(crate) fn ephemerals(
        &self,
        session: SessionId,
    ) -> impl Iterator<Item = (Timestamp, &ZnodePath)> {
        let owned = self.catalog.ephemerals.owned_by(session);
        owned.filter(move |(_, path)| self.shows(path))
    }

    pub(crate) fn ephemeral_count(&self, session: SessionId) -> u32 {
        match self.full {
            None => self.catalog.ephemerals.count(session),
            Some(_) => saturating_u32(self.ephemerals(session).count()),
        }
    }

    pub(crate) fn hides_znodes_below(&self, path: &ZnodePath) -> bool {
        let size = |revision: &Self| revision.tree.get(path).map(Znode::descendants);
        size(self) != size(self.full())
    }

    /// The number of hidden children of a directory.
    pub(crate) fn hidden_children(&self, directory: &ZnodePath) -> u32 {
        let Some(full) = &self.full else { return 0 };
        let count = |tree: &Tree| tree.get(directory).map_or(0, Znode::child_count);
        saturating_u32(count(&full.tree).saturating_sub(count(&self.tree)))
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
