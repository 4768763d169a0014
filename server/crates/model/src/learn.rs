//! Follows each lock and queue from one tree to the next, and learns how it normally behaves, such
//! as how long its holders keep it. The `recognize` module has found the locks and queues before,
//! and the `judge` module afterwards compares them with what was learned here.
//!
//! The modules below use these words:
//!
//! - A *contender* is the znode of a client that holds a lock or waits for it.
//! - A *turn* is one attempt at a lock, from the creation of the contender until its deletion.
//! - A *hold* is the time for which a client holds a lock. In an election it is called a *term*.
//! - A *claim* is the znode with which a consumer marks the queue item that it works on.
//! - A *family* is a set of locks whose names differ only in a number or an id.
//! - The *lessons* are the conclusions that are saved for the next start of the console.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{Confidence, LockKind, Timestamp, ZnodePath};

use crate::learn::families::Families;
use crate::learn::lessons::Lessons;
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::{
    DetectedLock, DetectedQueue, Detection, Symptom, outer_directory, stated_while_empty,
};
use crate::tree::thresholds::Thresholds;
use crate::tree::{Difference, DifferenceKind, Tree};

mod actions;
pub(crate) mod baseline;
mod change_counts;
pub(crate) mod endings;
pub(crate) mod explanations;
pub(crate) mod families;
mod handovers;
pub(crate) mod lessons;
mod lock;
mod missing_sessions;
mod queue;
mod queue_roles;
pub(crate) mod rate_meter;
pub(crate) mod recent;
pub(crate) mod released_holders;
pub(crate) mod watch_analysis;
mod zxid_ages;

pub(crate) use actions::RecentActions;
pub(crate) use change_counts::ChangeCounts;
use endings::Endings;
use explanations::Explanations;
use handovers::Handovers;
use lock::clients::LockClients;
pub(crate) use lock::failed_attempts::{FailedAttempts, MIN_WAIT_MS, Timeouts};
pub(crate) use lock::record::{LockRecord, Presence, ShortTerms, Vacancy};
pub(crate) use lock::table::{LockClass, LockIndex, LockTable, LockTraits, MIN_FOLDED, NOT_HELD};
pub(crate) use lock::turns::{Acquisitions, TurnEvent, has_turns};
pub use lock::turns::{CountedTurn, TurnOutcome};
pub(crate) use lock::{Labels, LockTrack, MAX_TENURES, StalledWaiter, Tenure, hold_key};
pub(crate) use missing_sessions::MissingSessions;
pub(crate) use queue::QueueRecord;
use queue::counting::HeldEvent;
pub(crate) use queue::course::BacklogTrend;
pub(crate) use queue::events::{Claim, ItemEnd, ItemEvent, ItemTracker, QueueEvents};
pub(crate) use queue::flow::QueueFlow;
pub(crate) use queue::returning_items::{Attempts, ReturningItem, ReturningItems, ZnodeId};
pub(crate) use queue::rhythm::Crawl;
use queue_roles::QueueRoles;
use zxid_ages::ZxidAges;

/// Everything that the console has learned by comparing successive trees. A clone costs a few
/// pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observations {
    pub(crate) locks: LockTable,
    /// The console forgets free locks when there are too many; see `revision::forgetting`. This is
    /// the number of free locks above that limit which the last cleanup had to keep.
    pub(crate) spared_locks: usize,
    /// The record of each queue, including empty queues.
    pub(crate) queues: OrdMap<ZnodePath, Arc<QueueRecord>>,
    pub(crate) lessons: Lessons,
    pub(crate) endings: Endings,
    pub(crate) handovers: Handovers,
    pub(crate) clients: LockClients,
    pub(crate) queue_roles: QueueRoles,
    pub(crate) families: Families,
    pub(crate) acquisitions: Acquisitions,
    /// The waits and holds that began or ended at each lock between the previous revision and this
    /// one.
    pub(crate) turns: Arc<Vec<(ZnodePath, Vec<TurnEvent>)>>,
    /// What happened to the items of each queue between the previous revision and this one.
    pub(crate) item_events: Arc<Vec<QueueEvents>>,
    pub(crate) actions: RecentActions,
    /// The events of items that wait for a marker, the oldest first.
    pub(crate) held_events: imbl::Vector<HeldEvent>,
    /// Whether the mirror has no recursive watch, whose events name even the znodes that are gone
    /// before they are read.
    pub(crate) lacks_events: bool,
    pub(crate) explanations: Arc<Explanations>,
    pub(crate) missing_sessions: Arc<MissingSessions>,
    /// The recent changes in each directory. This is `None` while the mirror is not live.
    pub(crate) change_counts: Option<ChangeCounts>,
    /// The faults of applications at the last tick.
    pub(crate) symptoms: Arc<Vec<ObservedSymptom>>,
    /// The time at which the first scan of the tree was complete.
    pub(crate) first_live: Option<Timestamp>,
    /// Whether the last query found that the servers hide their watches. The answer is kept after
    /// its report has expired. It is `None` if there has been no query since the last outage.
    pub(crate) are_watches_hidden: Option<bool>,
    pub(crate) zxid_ages: ZxidAges,
    /// The time of the last rollback of the ensemble that an operator has dismissed.
    pub(crate) dismissed_rollback: Option<Timestamp>,
}

#[derive(Debug, Clone)]
pub(crate) struct ObservedSymptom {
    pub(crate) symptom: Symptom,
    /// The time at which the symptom began. This can be before the console started, if the tree
    /// shows how old the symptom is.
    pub(crate) first_seen: Timestamp,
    pub(crate) last_seen: Timestamp,
}

impl ObservedSymptom {
    /// Whether this symptom explains why the leaders of its election have changed so quickly.
    ///
    /// If an application still publishes its old leader, each new candidate fails to take over and
    /// leaves again, which looks like a series of short terms. In Solr 9.10.1, the next candidate
    /// queues up again 80 times a second. The symptom explains the terms only if at least one of
    /// them ended after the symptom began.
    pub(crate) fn explains(&self, terms: &ShortTerms, tree: &Tree) -> bool {
        self.symptom.blocks_takeover(tree) && terms.until > self.first_seen
    }
}

/// The parts of one revision that are needed to compute the status of a lock.
pub(crate) struct Scene<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) catalog: &'a Catalog,
    pub(crate) thresholds: &'a Thresholds,
    pub(crate) at: Timestamp,
    /// Whether the revision shows a moment of the recording.
    pub(crate) is_recorded: bool,
}

/// A step from one revision to the next.
pub(crate) struct Change<'a> {
    pub(crate) old_tree: &'a Tree,
    pub(crate) old_catalog: &'a Catalog,
    pub(crate) tree: &'a Tree,
    pub(crate) catalog: &'a Catalog,
    /// The directories that the catalogue examined again.
    pub(crate) changed: &'a BTreeSet<ZnodePath>,
    pub(crate) differences: &'a [Difference],
    pub(crate) thresholds: &'a Thresholds,
    pub(crate) at: Timestamp,
    /// Whether the console saw every change in between.
    pub(crate) is_complete: bool,
}

impl Observations {
    /// Learns from one change of the tree. It first updates the record of each changed lock and
    /// queue, and then passes the change to the parts that look at all paths.
    pub(crate) fn update(&mut self, change: &Change<'_>, scene: &Scene<'_>) {
        let Change {
            catalog, changed, ..
        } = *change;
        self.actions.read_markers(change);
        self.count_held_events();

        // A free single-znode lock has no znode, so it appears in no difference when its parent is
        // deleted. Such locks are looked up below each deleted path.
        let deleted = change
            .differences
            .iter()
            .filter(|difference| difference.kind == DifferenceKind::Deleted);
        let orphans = deleted.flat_map(|difference| self.locks.idle_within(&difference.path));
        let orphans = orphans
            .map(|(path, _)| path)
            .filter(|path| !changed.contains(*path));
        let orphans: BTreeSet<ZnodePath> = orphans.cloned().collect();

        for path in changed.iter().chain(&orphans) {
            // Most changed znodes are neither locks nor queues.
            let is_known = self.locks.get(path).is_some()
                || self.queues.contains_key(path)
                || catalog.locks.contains_key(path)
                || catalog.queues.contains_key(path)
                || catalog.declarations.stated_leaf_kind(path).is_some();

            let remembered = match is_known {
                true => self.idle_lock(path).cloned(),
                false => self.unseen_member(path, change),
            };

            if is_known || remembered.is_some() {
                let (lock, queue) = self.idle_at(path, remembered.as_ref(), change);
                self.observe_lock(path, lock, change, scene);
                self.observe_queue(path, queue, change);
            }
        }

        self.endings
            .observe_cycles(change.tree, &mut self.lessons, change.at);
        self.handovers.update(change, &mut self.lessons);
        self.queue_roles
            .update(change, &self.actions, &mut self.lessons);
        self.observe_missed_holds(change);
        self.observe_items(change);
        self.observe_dead_letters(change);
        self.zxid_ages.update(change);

        if change.is_complete
            && let Some(counts) = &mut self.change_counts
        {
            counts.add(
                change.old_tree,
                change.tree,
                change.differences,
                &catalog.applications,
            );
        }
    }

    fn idle_lock(&self, path: &ZnodePath) -> Option<&Arc<DetectedLock>> {
        let record = self.locks.get(path)?;
        (record.presence == Presence::Idle).then_some(&record.detected)
    }

    /// Returns the lock or queue that an empty directory was used for. Such a lock or queue is
    /// called *idle*. The tree no longer shows what the directory is, so the console remembers that
    /// until the directory is deleted or recognised again. `remembered` is the idle lock before
    /// this change.
    fn idle_at(
        &self,
        path: &ZnodePath,
        remembered: Option<&Arc<DetectedLock>>,
        change: &Change<'_>,
    ) -> (Option<DetectedLock>, Option<DetectedQueue>) {
        let Change {
            old_catalog: before,
            tree,
            catalog,
            ..
        } = *change;
        let is_known = catalog.locks.contains_key(path) || catalog.queues.contains_key(path);

        // The inner lock of a Curator semaphore looks like a mutex until its first client has
        // created `leases`.
        let is_part = outer_directory(path).is_some_and(|outer| {
            let lock = catalog.locks.get(&outer);
            lock.is_some_and(|lock| lock.rule.directories(&outer).contains(path))
        });

        // A directory that the console may not read, or leaves out, only seems to be empty.
        let znode = tree.get(path).filter(|znode| {
            !is_known && !is_part && !catalog.holds_claims(path) && znode.shows_children()
        });

        // A declared lock need not be remembered, because its directory is recognised even when it
        // is empty.
        let lock = before
            .locks
            .get(path)
            .filter(|lock| lock.recipe.declared.is_none());
        // Some single-znode locks are only a guess, for example from the watches on them. If such a
        // lock is no longer recognised although its znode still exists, it has not become free: the
        // evidence for the guess has merely gone. So it is not remembered as idle.
        let lock = lock.filter(|lock| {
            !matches!(
                lock.recipe.confidence,
                Confidence::Likely | Confidence::Observed
            ) || !matches!(lock.rule, HolderRule::Znode { .. })
        });
        let lock = lock
            .or_else(|| {
                remembered
                    .filter(|lock| lock.rule.shows_waiters() || change.old_tree.get(path).is_some())
            })
            .map(|lock| lock.idle());
        let lock = lock.filter(|lock| znode.is_some_and(|znode| lock.is_empty(znode)));

        let queue = before
            .queues
            .get(path)
            .filter(|queue| queue.recipe.declared.is_none());
        let queue = queue
            .or_else(|| Some(&self.queues.get(path).filter(|it| it.is_idle)?.detected))
            .map(|queue| queue.idle());
        let queue = queue.filter(|queue| znode.is_some_and(|znode| queue.is_empty(znode)));

        // A setting can state the kind of a path. If that setting has just changed, the remembered
        // lock or queue is out of date, and the new setting decides.
        let is_restated = !Arc::ptr_eq(&before.declarations, &catalog.declarations)
            && before.declarations.stated_kind(path) != catalog.declarations.stated_kind(path);
        let stated = || {
            stated_while_empty(
                &catalog.directory(tree, znode.and(Some(path))?)?,
                &catalog.declarations,
            )
        };
        if is_restated || lock.is_none() && queue.is_none() {
            match stated() {
                Some(Detection::Lock(lock)) => (Some(lock), None),
                Some(Detection::Queue(queue)) => (None, Some(queue)),
                None => (self.free_single_lock(path, remembered, change), None),
            }
        } else {
            (lock, queue)
        }
    }

    /// Returns a single-znode lock as idle while its znode is missing, so that it stays listed
    /// between two holders. Members of a large family are not kept, because their names may never
    /// be used again.
    fn free_single_lock(
        &self,
        path: &ZnodePath,
        remembered: Option<&Arc<DetectedLock>>,
        change: &Change<'_>,
    ) -> Option<DetectedLock> {
        /// The maximum number of free locks that are kept under one parent. A limit is needed
        /// because a declaration may cover any number of names that form no family.
        const MAX_FREE_SIBLINGS: usize = 100;

        let lock = change.old_catalog.locks.get(path).or(remembered)?;
        let is_single =
            lock.kind == LockKind::Mutex && matches!(lock.rule, HolderRule::Znode { .. });
        let parent = is_single.then(|| path.parent())??;
        let mut siblings = self
            .locks
            .idle_within(&parent)
            .filter(|(other, _)| *other != path);
        let parent = change
            .tree
            .get(&parent)
            .filter(|_| siblings.nth(MAX_FREE_SIBLINGS).is_none())?;

        let is_free = parent.shows_children() && parent.child(path.name()).is_none();
        let is_listed = change.catalog.is_single_lock(path)
            && self
                .folded_family_at(path, change.catalog, change.at)
                .is_none();
        (is_free && is_listed).then(|| lock.idle())
    }

    /// Dates the symptoms and the empty directories that exist at startup, using the times in the
    /// tree. This takes time linear in the size of the tree, so it runs only once.
    pub(crate) fn observe_first_scan(&mut self, scene: &Scene<'_>) {
        let Scene {
            catalog,
            tree,
            thresholds,
            at,
            ..
        } = *scene;
        if !catalog.directories.left_over.is_empty() {
            self.zxid_ages = ZxidAges::of(tree, thresholds.left_over, at);
        }

        let symptoms = catalog.symptoms(tree, at);
        let zxids = symptoms
            .iter()
            .filter_map(|symptom| symptom.unchanged_since);
        let dates = tree.dates(zxids, at);

        let observe = |symptom: Symptom| {
            let date = symptom.unchanged_since.and_then(|zxid| dates.get(&zxid));
            ObservedSymptom {
                symptom,
                first_seen: date.copied().unwrap_or(at),
                last_seen: at,
            }
        };
        self.symptoms = Arc::new(symptoms.into_iter().map(observe).collect());
        self.first_live = Some(at);
    }

    /// Updates the faults of known applications. A symptom that was already known keeps its start
    /// time, unless the application has made progress since then.
    fn observe_symptoms(&mut self, scene: &Scene<'_>) {
        let Scene { tree, at, .. } = *scene;
        let symptoms = scene.catalog.symptoms(tree, at);
        let before = Arc::clone(&self.symptoms);
        let mut known: BTreeMap<_, _> = before
            .iter()
            .map(|observed| {
                (
                    (
                        observed.symptom.about.clone(),
                        observed.symptom.kind.clone(),
                    ),
                    observed,
                )
            })
            .collect();

        let observe = |symptom: Symptom| {
            let earlier = known.remove(&(symptom.about.clone(), symptom.kind.clone()));
            let earlier = earlier.filter(|earlier| !symptom.has_moved_since(&earlier.symptom));
            ObservedSymptom {
                symptom,
                first_seen: earlier.map_or(at, |earlier| earlier.first_seen),
                last_seen: at,
            }
        };
        let mut observed: Vec<ObservedSymptom> = symptoms.into_iter().map(observe).collect();

        // A symptom that has just vanished is kept while it may still come back, so that a fault
        // which comes and goes counts as one.
        let paused = known.into_values().filter(|earlier| {
            let pause_ms = earlier.last_seen.millis_until(at);
            earlier.symptom.may_return(tree, pause_ms)
        });
        observed.extend(paused.cloned());

        // Forget the short terms that were only failed attempts to take over. Otherwise they would
        // later be reported as a flapping leader.
        for observed in &observed {
            let election = &observed.symptom.about;
            let terms = self
                .locks
                .records()
                .get(election)
                .and_then(|it| it.short_terms);
            if terms.is_some_and(|terms| observed.explains(&terms, tree)) {
                self.change_lock(election, scene, |record| record.short_terms = None);
            }
        }
        self.symptoms = Arc::new(observed);
    }

    /// The symptoms at an election.
    pub(crate) fn symptoms_at(
        &self,
        election: &ZnodePath,
    ) -> impl Iterator<Item = &ObservedSymptom> {
        let symptoms = self.symptoms.iter();
        symptoms.filter(move |observed| observed.symptom.about == *election)
    }

    pub(crate) fn observe_status(&mut self, is_live: bool, at: Timestamp) {
        self.acquisitions.observe_status(is_live, at);

        if is_live {
            self.change_counts
                .get_or_insert_with(|| ChangeCounts::new(at))
                .advance(at);
        } else if self.change_counts.take().is_some() {
            self.interrupt_queues();
        }
    }

    /// Whether a tick at `now` may change anything, if the last revision was made at `before`.
    pub(crate) fn is_due(&self, before: Timestamp, now: Timestamp) -> bool {
        /// The longest time without a tick while any baseline has examples. The page of a free lock
        /// shows its limit, which changes when a job becomes due or an example expires.
        const MAX_LIMIT_AGE_MS: u64 = 60_000;

        let counts = self.change_counts.as_ref();
        self.locks.next_due().is_some_and(|due| due <= now)
            || self.queues.values().any(|queue| queue.next_due() <= now)
            || !self.symptoms.is_empty()
            || self.zxid_ages.last_old(before) != self.zxid_ages.last_old(now)
            || counts.is_some_and(|counts| counts.are_outdated(now))
            || self.acquisitions.are_outdated(before, now)
            || self.missing_sessions.depends_on_time(before)
            || before.millis_until(now) >= MAX_LIMIT_AGE_MS && self.lessons.have_examples()
    }

    /// Visits the locks and queues that are due, and returns the locks that have changed. It is
    /// called once a second.
    pub(crate) fn tick(&mut self, scene: &Scene<'_>) -> BTreeSet<ZnodePath> {
        self.observe_symptoms(scene);
        self.observe_status(true, scene.at);

        let mut changed = BTreeSet::new();
        for (path, record) in self.locks.clone().checked() {
            if let Some(next) = record.after_tick(path, &self.lessons, scene) {
                self.set_lock(path, Some(next), scene);
                changed.insert(path.clone());
            }
        }

        self.actions.forget_old(scene.at);
        self.count_held_events();
        self.tick_queues(scene);
        changed
    }
}
