//! A revision: one published state of a cluster, with its findings and its wait analysis, which are computed on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::limit::Lesson;
use zooscope_protocol::location::Location;
use zooscope_protocol::{
    ClusterInfo, ClusterStatus, LockKind, Member, RevisionId, SessionId, Timestamp, ZnodePath, Zxid,
};

use crate::judge::findings::Findings;
use crate::judge::lessons::StallPeriod;
use crate::judge::wait_graph::{KnownDeadlocks, Shown, WaitAnalysis, Waits};
use crate::learn::Change;
use crate::learn::lessons::Lessons;
use crate::learn::released_holders::ReleasedHolder;
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::lock_candidates::new_evidence;
use crate::recognize::members::{Declarations, WatchEvidence};
use crate::recognize::recipes::DetectedLock;
use crate::state::ClusterState;
use crate::state::client_names::ClientNames;
use crate::state::out_of_turn::evidence_of_holders;
use crate::tree::session_report::SessionReport;
use crate::tree::thresholds::Thresholds;
use crate::tree::{Difference, LeaveOut, Tree, TreeRules, Znode, diff};
use crate::{saturating_u32, set_entry};

mod blame;
mod causes;
mod departures;
mod followed_holds;
mod lock_notes;
mod meanings;
mod missed;
mod recorded;
mod vacancies;

use causes::Causes;
pub(crate) use causes::Group;
pub use causes::ensemble_causes;
pub use departures::{Departure, Departures, PastClaim};
pub use meanings::Meanings;
pub use missed::{MissedContenders, MissedCount};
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
        self
    }

    pub fn with_leave_out(mut self, leave_out: LeaveOut) -> Self {
        self.state.leave_out = leave_out;
        self
    }

    /// For a recorded revision, which lacks the locks that were removed before it. A family that is one row in `present` is one
    /// here, too, however few of its locks existed at that moment.
    pub fn with_families_of(mut self, present: &Self) -> Self {
        let at = self.at;
        let families = &mut self.state.observations.families;
        families.remember(&present.observations.families, at);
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

    /// The next revision, as before the first scan. Unlike [`Self::next`] with an empty tree, it takes no memory for the deleted znodes.
    /// It keeps the settings, the lessons and the released holders.
    pub fn without_tree(&self, info: ClusterInfo, at: Timestamp) -> Self {
        let revision = RevisionId(self.id.0 + 1);
        let mut next = Self::first(ClusterInfo { revision, ..info }, at);

        let state = &mut next.state;
        state.catalog.declarations = self.declarations().clone();
        state.thresholds = self.thresholds.clone();
        state.leave_out = self.leave_out.clone();
        state.observations.lessons = self.lessons().clone();
        state.released_holders = self.released_holders.clone();
        state.locations = self.locations.clone();
        next
    }

    /// The next revision, with this tree. Processes only the differences between the trees.
    pub fn next(&self, tree: Tree, mut info: ClusterInfo, at: Timestamp) -> Self {
        let is_complete =
            self.info.status == ClusterStatus::Live && info.status == ClusterStatus::Live;

        if !info.status.is_without_tree() {
            info.znodes = tree.len();
        }
        info.has_left_out_subtrees = tree.root().is_partial();

        let mut next = self.successor(at);
        next.state.info = ClusterInfo {
            revision: next.id,
            ..info
        };
        let is_live = next.info.status == ClusterStatus::Live;
        next.state.observations.observe_status(is_live, at);

        if !self.tree.is_same(&tree) {
            next.update_tree(self, tree, is_complete);
        }

        let state = &mut next.state;
        // The server may come back with other settings.
        state.observations.are_watches_hidden.take_if(|_| !is_live);
        if is_live && state.observations.first_live.is_none() {
            state.observations.observe_first_scan(
                &state.catalog,
                &state.tree,
                &state.thresholds,
                at,
            );
        }
        next
    }

    fn update_tree(&mut self, old: &Self, tree: Tree, is_complete: bool) {
        let differences = if Catalog::is_first_scan(&old.tree, &tree) {
            Vec::new()
        } else {
            diff(&old.tree, &tree)
        };
        let changed = self.state.catalog.update(&old.tree, &tree, &differences);
        self.state.tree = tree;
        self.update_observations(old, &changed, &differences, is_complete);
        self.observe_reacquisitions(|lock| changed.contains(lock));
        self.update_vacancies(old, &changed, is_complete);

        let is_lock =
            |path| old.catalog.locks.contains_key(path) || self.catalog.locks.contains_key(path);
        if changed.iter().any(is_lock) || !old.is_wait_analysis_final() {
            self.wait_analysis.take();
        }

        self.apply_roles();
    }

    /// Recognises the paths whose roles have been learned or withdrawn.
    fn apply_roles(&mut self) {
        if self.catalog.roles.ptr_eq(self.lessons().roles()) {
            return;
        }

        let old = self.state.clone();
        let changed = self
            .state
            .catalog
            .set_roles(&old.tree, old.lessons().roles());
        self.observe_recognition(&old, changed);
    }

    /// Follows a change of the catalogue in an unchanged tree. Free locks of one znode are not in the tree, so all are checked.
    fn observe_recognition(&mut self, old: &ClusterState, mut changed: BTreeSet<ZnodePath>) {
        let idle = old.observations.idle_locks.iter();
        changed.extend(
            idle.filter(|(_, lock)| !lock.rule.shows_waiters())
                .map(|(path, _)| path.clone()),
        );

        self.update_observations(old, &changed, &[], false);
        self.wait_analysis.take();
    }

    /// The next revision one second later without a change of the tree. `None` if no finding depends on the time: for example, nobody waits or
    /// tries, and there is no queue, no semaphore and no faulty application.
    pub fn tick(&self, at: Timestamp) -> Option<Self> {
        /// The page of a free lock shows its limit, which changes when a job becomes due or an example expires.
        const MAX_LIMIT_AGE_MS: u64 = 60_000;

        if self.info.status != ClusterStatus::Live {
            return None;
        }

        let symptoms = self.catalog.symptoms(&self.tree, at);
        let has_symptoms = !symptoms.is_empty() || !self.observations.symptoms.is_empty();

        // The leases of a semaphore may be persistent, which matters once they are old.
        let mut locks = self.catalog.locks.iter();
        let change_counts = self.observations.change_counts.as_ref();
        let ages = &self.observations.zxid_ages;
        let depends_on_time = self.queues().next().is_some()
            || ages.last_old(self.at) != ages.last_old(at)
            || change_counts.is_some_and(|counts| counts.are_outdated(at))
            || self.observations.acquisitions.are_outdated(self.at, at)
            || self.observations.all_attempts().next().is_some()
            || !self.observations.short_terms.is_empty()
            || !self.observations.vacancies.is_empty()
            || self.observations.missing_sessions.depends_on_time(self.at)
            || locks.any(|(path, lock)| {
                lock.counts.waiter_count > 0
                    || lock.may_have_unseen_waiters()
                    || lock.rule == HolderRule::KazooSemaphore
                    || self.lease_ends_by(path, lock, at)
            })
            || self.at.millis_until(at) >= MAX_LIMIT_AGE_MS && self.lessons().have_examples();
        if !depends_on_time && !has_symptoms {
            return None;
        }

        let mut next = self.successor(at);
        next.state
            .observations
            .observe_symptoms(symptoms, &self.tree, at);
        next.state
            .observations
            .tick(&self.catalog, &self.tree, at, &self.thresholds);
        // An estimate tells a lock from an election, and deadlocks depend on that.
        let has_new_estimates = next.state.note_estimates();
        if has_new_estimates || !self.is_wait_analysis_final() {
            next.wait_analysis.take();
        }
        Some(next)
    }

    /// Whether a lease that is valid in this revision has ended at a later time.
    fn lease_ends_by(&self, path: &ZnodePath, lock: &DetectedLock, at: Timestamp) -> bool {
        let directory = (lock.kind == LockKind::Lease)
            .then(|| self.directory(path))
            .flatten();
        let end = directory.and_then(|directory| lock.rule.lease_ended_at(&directory, at));
        end.is_some_and(|end| end > self.at)
    }

    /// The next revision, with a new report about sessions. Its watches may show that a directory is a lock.
    pub fn with_session_report(&self, report: Arc<SessionReport>, at: Timestamp) -> Self {
        let mut next = self.successor(at);
        let evidence = new_evidence(&self.tree, &self.catalog, &report, self.info.session);
        next.add_evidence(self, evidence);

        let analysis =
            self.watch_analysis
                .with_report(&self.tree, &next.catalog, &report, self.info.session);
        next.state.watch_analysis = Arc::new(analysis);

        if self.info.status == ClusterStatus::Live {
            let missing = &mut next.state.observations.missing_sessions;
            *missing = Arc::new(missing.with_report(&report, &self.catalog, at));

            let hidden = &mut next.state.observations.are_watches_hidden;
            *hidden = report.are_watches_hidden().or(*hidden);
        }

        let released = self.released_holders.iter();
        let released = released.filter_map(|holder| holder.with_report(&report));
        next.state.released_holders = Arc::new(released.collect());

        next.state.session_report = report;
        let evidence = evidence_of_holders(&next);
        next.add_evidence(self, evidence);
        next
    }

    fn add_evidence(&mut self, old: &ClusterState, evidence: BTreeMap<ZnodePath, WatchEvidence>) {
        if evidence.is_empty() {
            return;
        }

        let changed = self.state.catalog.set_evidence(&old.tree, evidence);
        self.update_observations(old, &changed, &[], false);
        self.wait_analysis.take();
    }

    /// The next revision, with other declared recipes. Examines only the directories that they match.
    pub fn with_declarations(&self, declarations: Arc<Declarations>, at: Timestamp) -> Self {
        let mut next = self.successor(at);
        let changed = next
            .state
            .catalog
            .set_declarations(&self.tree, declarations);
        next.observe_recognition(self, changed);
        next
    }

    /// The next revision, with what an earlier run has learned in place of its own lessons.
    pub fn with_lessons(&self, holds: Lessons, at: Timestamp) -> Self {
        let mut next = self.successor(at);
        next.state.observations.lessons = holds;
        next.apply_roles();
        next.wait_analysis.take();
        next
    }

    /// The next revision, which knows that an action or an expiry has ended the holds, claims or items with these czxids. Their
    /// durations do not become ordinary. The tree may show their end before or after this.
    pub fn with_forced_ends(&self, czxids: impl IntoIterator<Item = Zxid>, at: Timestamp) -> Self {
        let mut next = self.successor(at);
        let observations = &mut next.state.observations;
        for czxid in czxids {
            observations
                .endings
                .force(czxid, &mut observations.lessons, at);
        }
        next
    }

    /// The next revision, which no longer takes the durations of an incident for examples. With the incident's `lesson`, it also forgets
    /// the later durations that only the raised limit has excused.
    pub fn without_examples(
        &self,
        stalls: &StallPeriod<'_>,
        lesson: Option<Lesson>,
        at: Timestamp,
    ) -> Self {
        let excused_ms = lesson.map_or(0..0, |lesson| lesson.earlier_warn_ms..lesson.warn_ms);

        let mut next = self.successor(at);
        for (key, ..) in stalls.baselines(self) {
            let lessons = &mut next.state.observations.lessons;
            lessons.forget(&key, &stalls.period, &excused_ms);
        }
        next.wait_analysis.take();
        next
    }

    /// The next revision, with other released holders, the oldest first. It keeps the newest 1,000.
    pub fn with_released_holders(&self, mut holders: Vec<ReleasedHolder>, at: Timestamp) -> Self {
        holders.drain(..holders.len().saturating_sub(ReleasedHolder::MAX_KEPT));

        let mut next = self.successor(at);
        next.state.released_holders = Arc::new(holders);
        next.observe_reacquisitions(|_| true);
        next
    }

    fn observe_reacquisitions(&mut self, has_changed: impl Fn(&ZnodePath) -> bool) {
        let ClusterState {
            released_holders,
            catalog,
            tree,
            ..
        } = &mut self.state;
        let is_back = |holder: &ReleasedHolder| {
            !holder.has_reacquired && has_changed(&holder.lock) && holder.holds_again(catalog, tree)
        };

        if released_holders.iter().any(is_back) {
            for holder in Arc::make_mut(released_holders) {
                holder.has_reacquired |= is_back(holder);
            }
        }
    }

    /// The next revision, with other locations for some sessions. `None` removes a location.
    pub fn with_locations(
        &self,
        changes: impl IntoIterator<Item = (SessionId, Option<Location>)>,
        at: Timestamp,
    ) -> Self {
        let mut next = self.successor(at);
        for (session, location) in changes {
            set_entry(&mut next.state.locations, &session, location.map(Arc::new));
        }
        next
    }

    /// A copy with the next id. It shares the wait analysis, which the caller must discard if it is outdated.
    fn successor(&self, at: Timestamp) -> Self {
        let mut state = ClusterState {
            id: RevisionId(self.id.0 + 1),
            at,
            ..self.state.clone()
        };
        state.info.revision = state.id;

        for cycle in self
            .wait_analysis
            .get()
            .into_iter()
            .flat_map(|analysis| analysis.confirmed_cycles())
        {
            state.observations.endings.note_deadlock(cycle);
        }

        let known = self
            .wait_analysis
            .get()
            .map(|analysis| Arc::new(analysis.known_deadlocks()));
        let known_deadlocks = known.unwrap_or_else(|| Arc::clone(&self.known_deadlocks));

        Self {
            state,
            known_deadlocks,
            wait_analysis: self.wait_analysis.clone(),
            ..Self::default()
        }
    }

    fn update_observations(
        &mut self,
        old: &ClusterState,
        changed: &BTreeSet<ZnodePath>,
        differences: &[Difference],
        is_complete: bool,
    ) {
        self.state.update_consumers(old, changed, differences);

        let ClusterState {
            tree,
            catalog,
            observations,
            thresholds,
            at,
            ..
        } = &mut self.state;
        let old_tree = &old.tree;
        let old_catalog = &old.catalog;
        let at = *at;

        observations.update(&Change {
            old_tree,
            old_catalog,
            tree,
            catalog,
            changed,
            differences,
            thresholds,
            at,
            is_complete,
        });
    }

    /// Whether the wait analysis is computed and independent of the time.
    fn is_wait_analysis_final(&self) -> bool {
        let analysis = self.wait_analysis.get();
        analysis.is_some_and(|analysis| analysis.are_deadlocks_confirmed())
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

type Entries<T> = OrdMap<ZnodePath, Arc<T>>;

impl Revision {
    /// The revision without hidden znodes, locks and queues, and without the data of masked znodes.
    ///
    /// Locks are recognised in the full revision, because hidden and masked znodes decide who holds them. Findings, plans and
    /// deadlocks come from the full revision, too, so they can contain hidden names.
    ///
    /// `earlier` is an earlier result for the same rules. With it, only the changes since then are visited.
    pub fn restricted(full: &Arc<Self>, rules: &impl TreeRules, earlier: Option<&Self>) -> Self {
        let earlier = earlier.and_then(|visible| Some((visible.full.as_deref()?, visible)));
        let tree = full.tree.restricted(
            rules,
            earlier.map(|(full, visible)| (&full.tree, &visible.tree)),
        );
        let mut state = ClusterState {
            tree,
            ..full.state.clone()
        };
        if state.info.znodes == full.tree.len() {
            state.info.znodes = state.tree.len();
        }
        if full.tree.root().is_partial() {
            state.info.has_left_out_subtrees = state.tree.root().is_partial();
        }

        state.catalog.locks = visible_entries(&state, earlier, |state| &state.catalog.locks);
        state.catalog.queues = visible_entries(&state, earlier, |state| &state.catalog.queues);
        state.observations.idle_locks = restricted_entries(
            &state,
            earlier,
            |state| &state.observations.idle_locks,
            |path, lock| (!hides(rules, path.segments())).then(|| Arc::clone(lock)),
        );
        state.observations.idle_queues =
            visible_entries(&state, earlier, |state| &state.observations.idle_queues);

        restrict_families_and_rates(&mut state, rules, earlier);

        // They would show when hidden znodes come and go.
        state
            .observations
            .change_counts
            .take_if(|_| rules.may_hide_below());

        // A sample counts all items. If some of them may be hidden, nothing is known about the others.
        let samples = full
            .queue_samples
            .iter()
            .filter(|(path, _)| !may_hide(rules, path.segments()));
        state.queue_samples = samples
            .map(|(path, queue)| (path.clone(), queue.clone()))
            .collect();

        let names = full.recorded_names.iter().filter(|(_, name)| {
            let mut sources = name.sources.paths().iter();
            sources.all(|source| shows_data(rules, source.segments()))
        });
        state.recorded_names = names
            .map(|(path, name)| (path.clone(), name.clone()))
            .collect();

        state.locations = restricted_entries(
            &state,
            earlier,
            |state| &state.locations,
            |_, location| shows_data(rules, location.znode.segments()).then(|| location.clone()),
        );

        let released = full.released_holders.iter();
        let released = released.filter_map(|holder| visible_release(holder, rules));
        state.released_holders = Arc::new(released.collect());

        // The visible waits stay valid as long as all waits do.
        let unchanged = earlier.filter(|(before, _)| before.shares_wait_analysis(full));
        let visible_waits = unchanged.map(|(_, visible)| visible.visible_waits.clone());

        Self {
            state,
            visible_waits: visible_waits.unwrap_or_default(),
            full: Some(full.clone()),
            may_hide_left_out: full.info.has_left_out_subtrees && rules.may_hide_below(),
            ..Self::default()
        }
    }

    fn shares_wait_analysis(&self, other: &Self) -> bool {
        let analyses = self.wait_analysis.get().zip(other.wait_analysis.get());
        analyses.is_some_and(|(own, other)| Arc::ptr_eq(own, other))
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
        self.waits()
            .blocked_by_lock(lock)
            .max(self.timed_out_count(lock))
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

/// Whether the rules hide the znode at a path, or may hide some below it.
fn may_hide<'a>(rules: &impl TreeRules, mut path: impl Iterator<Item = &'a str>) -> bool {
    rules.is_hidden()
        || match path.next() {
            None => rules.may_hide_below(),
            Some(name) => rules
                .of_child(name)
                .is_some_and(|rules| may_hide(&rules, path)),
        }
}

/// Whether the rules neither hide nor mask the znode at a path, which need not exist.
fn shows_data<'a>(rules: &impl TreeRules, mut path: impl Iterator<Item = &'a str>) -> bool {
    !rules.is_hidden()
        && match path.next() {
            None => !rules.is_masked(),
            Some(name) => rules
                .of_child(name)
                .is_none_or(|rules| shows_data(&rules, path)),
        }
}

/// Whether the rules hide the znode at a path, which need not exist.
fn hides<'a>(rules: &impl TreeRules, mut path: impl Iterator<Item = &'a str>) -> bool {
    let child = path.next().and_then(|name| rules.of_child(name));
    rules.is_hidden() || child.is_some_and(|rules| hides(&rules, path))
}

/// Removes hidden locks from the families, and each rate that may include hidden locks or contenders.
fn restrict_families_and_rates(
    state: &mut ClusterState,
    rules: &impl TreeRules,
    earlier: Option<(&Revision, &Revision)>,
) {
    if !may_hide(rules, ZnodePath::root().segments()) {
        return;
    }

    state.observations.families.by_pattern = restricted_entries(
        state,
        earlier,
        |state| &state.observations.families.by_pattern,
        |pattern, family| {
            if !may_hide(rules, pattern.parent()?.segments()) {
                return Some(Arc::clone(family));
            }

            let earlier_family = earlier.and_then(|(full, visible)| {
                let full = full.observations.families.by_pattern.get(pattern)?;
                let visible = visible.observations.families.by_pattern.get(pattern);
                Some((full.as_ref(), visible.map(Arc::as_ref)))
            });
            family
                .restricted(earlier_family, |lock| !hides(rules, lock.segments()))
                .map(Arc::new)
        },
    );

    state.observations.locks = restricted_entries(
        state,
        earlier,
        |state| &state.observations.locks,
        |path, track| {
            let mut track = Arc::clone(track);
            if may_hide(rules, path.segments()) {
                Arc::make_mut(&mut track).meter = None;
            }
            Some(track)
        },
    );
    state.observations.acquisitions.total = None;
}

/// `None` if the deleted znode is hidden. The name is left out if it comes from masked data.
fn visible_release(holder: &ReleasedHolder, rules: &impl TreeRules) -> Option<ReleasedHolder> {
    if hides(rules, holder.znode.segments()) {
        return None;
    }

    let mut sources = holder.name_sources.paths().iter().chain([&holder.znode]);
    let shows_name = sources.all(|source| shows_data(rules, source.segments()));

    let mut visible = holder.clone();
    if !shows_name {
        visible.name = None;
        visible.name_sources = Default::default();
    }
    Some(visible)
}

/// The entries of a restricted state whose znode is visible.
fn visible_entries<T: PartialEq>(
    state: &ClusterState,
    earlier: Option<(&Revision, &Revision)>,
    entries_of: fn(&ClusterState) -> &Entries<T>,
) -> Entries<T> {
    restricted_entries(state, earlier, entries_of, |path, entry| {
        state.tree.get(path).map(|_| Arc::clone(entry))
    })
}

/// Applies `restrict` to each entry. With an earlier revision and its restricted one, only the difference is visited.
fn restricted_entries<K: Ord + Clone, T: PartialEq>(
    state: &ClusterState,
    earlier: Option<(&Revision, &Revision)>,
    entries_of: fn(&ClusterState) -> &OrdMap<K, Arc<T>>,
    restrict: impl Fn(&K, &Arc<T>) -> Option<Arc<T>>,
) -> OrdMap<K, Arc<T>> {
    let entries = entries_of(state);
    let Some((before, restricted)) = earlier else {
        let mut visible = entries.clone();
        for (key, entry) in entries {
            let restricted = restrict(key, entry);
            if !restricted
                .as_ref()
                .is_some_and(|restricted| Arc::ptr_eq(restricted, entry))
            {
                set_entry(&mut visible, key, restricted);
            }
        }
        return visible;
    };

    let mut visible = entries_of(restricted).clone();
    for change in entries_of(before).diff(entries) {
        match change {
            DiffItem::Remove(key, _) => set_entry(&mut visible, key, None),
            DiffItem::Add(key, entry)
            | DiffItem::Update {
                new: (key, entry), ..
            } => set_entry(&mut visible, key, restrict(key, entry)),
        }
    }

    visible
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Stat;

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
