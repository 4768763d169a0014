//! Makes the next revision from the present one and an [`Input`]. Every change of the state goes
//! through [`Revision::apply`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{
    ClusterInfo, ClusterStatus, Finding, FindingFact, RevisionId, SessionId, Timestamp, ZnodePath,
    Zxid,
};

use super::Revision;
use crate::judge::lessons::StallPeriod;
use crate::learn::explanations::Explanations;
use crate::learn::lessons::Lessons;
use crate::learn::released_holders::ReleasedHolder;
use crate::learn::{Change, LockRecord};
use crate::marker::CommitMarker;
use crate::recognize::catalog::Catalog;
use crate::recognize::lock_candidates::new_evidence;
use crate::recognize::members::{Declarations, WatchEvidence};
use crate::set_entry;
use crate::state::ClusterState;
use crate::state::out_of_turn::evidence_of_holders;
use crate::tree::session_report::SessionReport;
use crate::tree::{Difference, Tree, diff};

/// An event from which [`Revision::apply`] makes the next revision.
#[derive(Debug)]
pub enum Input<'a> {
    /// The mirror has a new tree or status. Only the differences from the previous tree are
    /// processed.
    Tree(Tree, Box<ClusterInfo>),
    /// The mirror has dropped its tree. This is cheaper than passing an empty tree, which would
    /// need memory to list every deleted znode. The settings, the lessons and the released holders
    /// are kept.
    NoTree(Box<ClusterInfo>),
    /// These znodes were deleted, and were [no items](ClusterState::is_other_child) of the queues
    /// around them. The tree may never have had them.
    OtherChildren(Vec<ZnodePath>),
    /// The transactions with the markers at these paths may show in the next trees, perhaps before
    /// their markers do.
    AwaitedMarkers(Vec<ZnodePath>),
    /// This console's transaction with the marker at this path has ended. If it was committed, this
    /// has the marker and the created znodes, also if the marker could not be written.
    OwnTransaction(&'a ZnodePath, Option<(&'a CommitMarker, &'a [ZnodePath])>),
    /// A second has passed. Queues are sampled, and old observations expire.
    Tick,
    /// The servers have reported their sessions. The watches in the report may show that a
    /// directory is a lock.
    Sessions(Arc<SessionReport>),
    /// The declared recipes and their settings have changed.
    Declarations(Arc<Declarations>),
    /// The lessons that an earlier run of the console has saved. They replace the present lessons.
    Lessons(Lessons),
    /// An action or a session expiry has ended the holds, claims or items with these czxids, so
    /// their durations must not be learned as ordinary. This input may arrive before or after the
    /// tree that shows their end.
    ForcedEnds(Vec<Zxid>),
    /// These znodes, each with its czxid, were deleted because their sessions expired. Each counts
    /// as a forced end, and may have left an election without a leader.
    Expiries(Vec<(ZnodePath, Zxid)>),
    /// An operator has marked an incident as a fault, so the console must not learn from it that
    /// such long holds, claims or pauses are normal. If the incident had raised a time limit, the
    /// later durations that only the raised limit allowed are forgotten too.
    Fault(&'a StallPeriod<'a>, Option<Lesson>),
    /// An operator has dismissed the incident of this finding. If the finding is about a past
    /// event, it is no longer reported.
    Dismissal(&'a Finding),
    /// The complete list of released holders, the oldest first. The newest 1,000 are kept.
    ReleasedHolders(Vec<ReleasedHolder>),
    /// The locations of these sessions have changed. `None` removes a location.
    Locations(Vec<(SessionId, Option<Location>)>),
    /// The explanations of [overloaded locks](ClusterState::overloaded_locks) and of
    /// [queues](Revision::queues_to_explain). They replace the earlier ones.
    Explanations(Explanations),
}

/// The paths that an input has caused to be examined again.
type Changed = BTreeSet<ZnodePath>;

impl Revision {
    /// Makes the next revision, in four steps:
    ///
    /// 1. Copy this revision, and apply the input to the copy.
    /// 2. Update the locks that depend on the time or on a lesson. The input may have taught the
    ///    role of a path or the kind of a lock.
    /// 3. Forget surplus free locks. Only now is it known which locks are free.
    /// 4. Reuse the wait analysis if nothing that it depends on has changed. Findings are never
    ///    reused.
    pub fn apply(&self, input: Input<'_>, at: Timestamp) -> Self {
        let is_routine = matches!(
            input,
            Input::Tree(..)
                | Input::Tick
                | Input::OtherChildren(_)
                | Input::AwaitedMarkers(_)
                | Input::OwnTransaction(..)
        );
        let mut next = self.successor(at);

        let mut changed = next.take_input(self, input);
        changed.append(&mut next.apply_roles());

        let (observations, scene) = next.state.observations_in_scene();
        changed.append(&mut observations.renew_statuses(self.lessons(), &scene));
        next.forget_unused_locks(self);

        if is_routine && self.is_wait_analysis_valid_for(&next, &changed) {
            next.wait_analysis = self.wait_analysis.clone();
        }
        next
    }

    /// Whether this revision has computed its wait analysis, and `next` can reuse it. Unless there
    /// is a deadlock, the analysis depends only on the locks with waiters.
    fn is_wait_analysis_valid_for(&self, next: &Self, changed: &Changed) -> bool {
        let has_waiters = |revision: &Self, path: &ZnodePath| {
            let record = revision.observations.locks.get(path);
            record.is_some_and(LockRecord::has_waiters)
        };

        let analysis = self.wait_analysis.get();
        analysis.is_some_and(|analysis| !analysis.has_deadlocks())
            && !changed
                .iter()
                .any(|path| has_waiters(self, path) || has_waiters(next, path))
    }

    /// Applies [`Input::Tree`].
    pub fn next(&self, tree: Tree, info: ClusterInfo, at: Timestamp) -> Self {
        self.apply(Input::Tree(tree, Box::new(info)), at)
    }

    /// Applies [`Input::Tick`]. Returns `None` if the mirror is not live, or if no lock, queue or
    /// application needs an update at this time.
    pub fn tick(&self, at: Timestamp) -> Option<Self> {
        let is_due = self.info.status == ClusterStatus::Live
            && (self.observations.is_due(self.at, at)
                || (self.released_holders.iter()).any(|it| it.possible_chain().is_some())
                || !self.catalog.symptoms(&self.tree, at).is_empty());
        is_due.then(|| self.apply(Input::Tick, at))
    }

    /// Returns a copy of this revision with the next id and without cached results.
    fn successor(&self, at: Timestamp) -> Self {
        let mut state = ClusterState {
            id: RevisionId(self.id.0 + 1),
            at,
            ..self.state.clone()
        };
        state.info.revision = state.id;

        // The events of turns and of items describe only the step from one revision to the next, so
        // they are not carried over.
        if !state.observations.turns.is_empty() {
            state.observations.turns = Arc::default();
        }
        if !state.observations.item_events.is_empty() {
            state.observations.item_events = Arc::default();
        }

        // Carry the deadlocks over, so that each keeps its start time.
        let mut known_deadlocks = Arc::clone(&self.known_deadlocks);
        if let Some(analysis) = self.wait_analysis.get() {
            known_deadlocks = Arc::new(analysis.known_deadlocks());
            for cycle in analysis.confirmed_cycles() {
                state.observations.endings.note_deadlock(cycle);
            }
        }

        Self {
            state,
            known_deadlocks,
            ..Self::default()
        }
    }

    fn take_input(&mut self, old: &Self, input: Input<'_>) -> Changed {
        match input {
            Input::Tree(tree, info) => return self.take_tree(old, tree, *info),
            Input::Tick => return self.take_tick(old),
            Input::NoTree(info) => self.drop_tree(*info),
            Input::OtherChildren(paths) => {
                let directories = paths.iter().filter_map(ZnodePath::parent);
                let queues = directories.filter_map(|it| Some(old.queue_of_items(&it)?.0));
                self.state.observations.skip_children(queues);
            }
            Input::AwaitedMarkers(paths) => {
                let at = self.at;
                for path in paths {
                    self.state.observations.actions.await_marker(path, at);
                }
            }
            Input::OwnTransaction(path, commit) => {
                let at = self.at;
                self.state.observations.actions.end_own(path, commit, at);
                self.state.observations.count_held_events();
            }
            Input::Sessions(report) => self.take_report(old, report),
            Input::Declarations(declarations) => {
                let changed = self.state.catalog.set_declarations(&old.tree, declarations);
                self.observe_recognition(old, changed);

                // A stated limit changes the time from which a lock needs to be checked.
                self.state.renew_all_statuses();
            }
            Input::Lessons(lessons) => self.state.observations.lessons = lessons,
            Input::ForcedEnds(czxids) => self.force_ends(czxids),
            Input::Expiries(znodes) => {
                self.force_ends(znodes.iter().map(|(_, czxid)| *czxid));
                self.explain_vacancies(&znodes);
                self.state.observations.forget_expired_consumers(&znodes);
            }
            Input::Fault(stalls, lesson) => {
                // These durations were above the earlier limit, and counted as normal only because
                // the incident had raised it.
                let excused_ms = lesson.map_or(0..0, |it| it.earlier_warn_ms..it.warn_ms);
                for (key, ..) in stalls.baselines(old) {
                    let lessons = &mut self.state.observations.lessons;
                    lessons.forget(&key, &stalls.period, &excused_ms);
                }
            }
            Input::Dismissal(finding) => self.dismiss(finding),
            Input::ReleasedHolders(mut holders) => {
                holders.drain(..holders.len().saturating_sub(ReleasedHolder::MAX_KEPT));
                self.state.released_holders = Arc::new(holders);
                self.follow_released_holders(true, |_| true);
            }
            Input::Explanations(all) => self.state.observations.explanations = Arc::new(all),
            Input::Locations(changes) => {
                for (session, location) in changes {
                    set_entry(&mut self.state.locations, &session, location.map(Arc::new));
                }
            }
        }
        Changed::new()
    }

    /// Applies the mirror's new tree and status.
    ///
    /// The catalogue is updated first, because the observations compare the old catalogue with the
    /// new one and visit only the paths that it reports as changed.
    fn take_tree(&mut self, old: &Self, tree: Tree, mut info: ClusterInfo) -> Changed {
        let at = self.at;
        let is_live = info.status == ClusterStatus::Live;

        // Unless both revisions are live, the console may have missed changes between them.
        let is_complete = is_live && old.info.status == ClusterStatus::Live;

        if !info.status.is_without_tree() {
            info.znodes = tree.len();
        }
        info.has_left_out_subtrees = tree.root().is_partial();
        info.revision = self.id;
        self.state.observations.lacks_events = info.fallback.is_some();
        self.state.info = info;
        self.state.observations.observe_status(is_live, at);

        let mut changed = Changed::new();
        if !old.tree.is_same(&tree) {
            // The first scan builds a new catalogue, so it needs no list of differences.
            let differences = if Catalog::is_first_scan(&old.tree, &tree) {
                Vec::new()
            } else {
                diff(&old.tree, &tree)
            };
            changed = self.state.catalog.update(&old.tree, &tree, &differences);
            self.state.tree = tree;

            self.update_observations(old, &changed, &differences, is_complete);
            self.update_vacancies(old, &changed, is_complete);
        }

        self.follow_released_holders(is_complete, |holder| {
            holder.chain.is_some() || changed.contains(&holder.lock)
        });

        let (observations, scene) = self.state.observations_in_scene();
        // After a disconnection, the server may come back with other settings for reporting
        // watches.
        observations.are_watches_hidden.take_if(|_| !is_live);
        if is_live && observations.first_live.is_none() {
            observations.observe_first_scan(&scene);
        }
        changed
    }

    fn take_tick(&mut self, old: &Self) -> Changed {
        if self.info.status != ClusterStatus::Live {
            return Changed::new();
        }

        let (observations, scene) = self.state.observations_in_scene();
        let changed = observations.tick(&scene);
        self.forget_unused_queues(old);
        self.follow_released_holders(true, |holder| holder.chain.is_some());
        changed
    }

    /// Resets the revision to an empty one, and keeps only what does not come from the tree.
    fn drop_tree(&mut self, info: ClusterInfo) {
        let revision = self.id;
        let mut first = Self::first(ClusterInfo { revision, ..info }, self.at);

        let state = &mut first.state;
        state.catalog.declarations = self.declarations().clone();
        state.thresholds = self.thresholds.clone();
        state.leave_out = self.leave_out.clone();
        state.observations.lessons = self.lessons().clone();
        state.released_holders = self.released_holders.clone();
        state.locations = self.locations.clone();
        *self = first;
    }

    /// Applies the servers' report about sessions and watches.
    ///
    /// The watches may show that a directory is a lock, so that evidence is added first and the
    /// analysis of the watches includes the new locks. The evidence about holders is added last,
    /// because it is derived from the updated state.
    fn take_report(&mut self, old: &Self, report: Arc<SessionReport>) {
        let own_session = old.info.session;
        self.add_evidence(
            old,
            new_evidence(&old.tree, &old.catalog, &report, own_session),
        );

        let state = &mut self.state;
        let analysis = &old.watch_analysis;
        state.watch_analysis =
            Arc::new(analysis.with_report(&old.tree, &state.catalog, &report, own_session));

        if old.info.status == ClusterStatus::Live {
            let missing = &mut state.observations.missing_sessions;
            *missing = Arc::new(missing.with_report(&report, &old.catalog, state.at));

            let hidden = &mut state.observations.are_watches_hidden;
            *hidden = report.are_watches_hidden().or(*hidden);
        }

        let released = old.released_holders.iter();
        let released = released.filter_map(|holder| holder.with_report(&report));
        state.released_holders = Arc::new(released.collect());

        let (observations, scene) = state.observations_in_scene();
        observations.observe_watches(&report, &scene);
        observations.forget_unlisted_consumers(&report);

        state.session_report = report;
        self.add_evidence(old, evidence_of_holders(self));
    }

    fn add_evidence(&mut self, old: &ClusterState, evidence: BTreeMap<ZnodePath, WatchEvidence>) {
        if !evidence.is_empty() {
            let changed = self.state.catalog.set_evidence(&old.tree, evidence);
            self.update_observations(old, &changed, &[], false);
        }
    }

    fn dismiss(&mut self, finding: &Finding) {
        let (observations, scene) = self.state.observations_in_scene();

        match (finding.statement.fact(), finding.about.path()) {
            (Some(FindingFact::LeaderExpired(_)), Some(election)) => {
                observations.change_lock(election, &scene, |record| record.vacancy = None);
            }
            (Some(FindingFact::ZxidWentBack(rollback)), _) => {
                observations.dismissed_rollback = Some(rollback.at);
            }
            _ => {}
        }
    }

    fn force_ends(&mut self, czxids: impl IntoIterator<Item = Zxid>) {
        let at = self.at;
        let observations = &mut self.state.observations;
        for czxid in czxids {
            observations
                .endings
                .force(czxid, &mut observations.lessons, at);
        }
    }

    /// Runs recognition again on the paths whose roles have been learned or withdrawn.
    fn apply_roles(&mut self) -> Changed {
        if self.catalog.roles.ptr_eq(self.lessons().roles()) {
            return Changed::new();
        }

        let old = self.state.clone();
        let catalog = &mut self.state.catalog;
        let changed = catalog.set_roles(&old.tree, old.lessons().roles());
        self.observe_recognition(&old, changed)
    }

    /// Updates the observations after the catalogue has changed while the tree has not. A free
    /// single-znode lock has no znode in the tree, so all such locks are checked too.
    fn observe_recognition(&mut self, old: &ClusterState, mut changed: Changed) -> Changed {
        let root = ZnodePath::root();
        let idle = old.observations.locks.idle_within(&root);
        let single = idle.filter(|(_, record)| !record.detected.rule.shows_waiters());
        changed.extend(single.map(|(path, _)| path.clone()));

        self.update_observations(old, &changed, &[], false);
        changed
    }

    /// Updates the released holders that `may_have_changed` selects, and drops those that need not
    /// be followed any longer. A released holder is a client whose lock was taken away by an
    /// action, and which may still be running. `is_complete` says that the console has missed no
    /// change since the previous revision.
    fn follow_released_holders(
        &mut self,
        is_complete: bool,
        may_have_changed: impl Fn(&ReleasedHolder) -> bool,
    ) {
        if !self.released_holders.iter().any(&may_have_changed) {
            return;
        }

        let is_complete = is_complete && self.info.status == ClusterStatus::Live;
        let scene = self.scene();
        let holders = self.released_holders.iter();
        let holders = holders.filter_map(|holder| match may_have_changed(holder) {
            true => holder.after_change(&scene, is_complete),
            false => Some(holder.clone()),
        });
        self.state.released_holders = Arc::new(holders.collect());
    }

    fn update_observations(
        &mut self,
        old: &ClusterState,
        changed: &Changed,
        differences: &[Difference],
        is_complete: bool,
    ) {
        let (observations, scene) = self.state.observations_in_scene();
        let change = Change {
            old_tree: &old.tree,
            old_catalog: &old.catalog,
            tree: scene.tree,
            catalog: scene.catalog,
            changed,
            differences,
            thresholds: scene.thresholds,
            at: scene.at,
            is_complete,
        };
        observations.update(&change, &scene);

        self.state.update_consumers(old, changed, differences);
    }
}
