//! The second step to a verdict: follows each lock and queue from one tree to the next, and learns what is ordinary for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::fact::Client;
use zooscope_protocol::{Confidence, LockKind, Timestamp, ZnodePath, Zxid};

use crate::learn::families::Families;
use crate::learn::lessons::Lessons;
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::{
    DetectedLock, DetectedQueue, Detection, Symptom, outer_directory, stated_while_empty, within,
};
use crate::set_entry;
use crate::tree::thresholds::Thresholds;
use crate::tree::{Difference, DifferenceKind, Tree};

pub(crate) mod baseline;
mod change_counts;
pub(crate) mod endings;
pub(crate) mod estimated_holds;
pub(crate) mod families;
mod handovers;
pub(crate) mod lessons;
mod lock;
mod missing_sessions;
mod queue;
mod queue_roles;
pub(crate) mod rate_meter;
mod recent;
pub(crate) mod released_holders;
pub(crate) mod watch_analysis;
mod zxid_ages;

pub(crate) use change_counts::ChangeCounts;
use endings::Endings;
use handovers::Handovers;
use lock::acquisitions::Acquisitions;
pub(crate) use lock::failed_attempts::{FailedAttempts, MIN_WAIT_MS, Timeouts};
pub(crate) use lock::holds::ShortTerms;
pub(crate) use lock::{Labels, LockTrack, MAX_TENURES, StalledWaiter, Tenure, hold_key};
pub(crate) use missing_sessions::MissingSessions;
pub(crate) use queue::backlog::BacklogTrend;
pub(crate) use queue::returning_items::{ReturningItem, ReturningItems, ZnodeId};
pub(crate) use queue::rhythm::Crawl;
pub(crate) use queue::{QueueFlow, QueueTrack};
use queue_roles::QueueRoles;
use zxid_ages::ZxidAges;

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observations {
    /// One for each lock, idle or not.
    pub(crate) locks: OrdMap<ZnodePath, Arc<LockTrack>>,
    /// An index into `locks`.
    unusual_locks: OrdSet<ZnodePath>,
    /// One for each queue, empty or not.
    pub(crate) queues: OrdMap<ZnodePath, Arc<QueueTrack>>,
    pub(crate) lessons: Lessons,
    pub(crate) endings: Endings,
    pub(crate) handovers: Handovers,
    pub(crate) queue_roles: QueueRoles,
    pub(crate) families: Families,
    pub(crate) acquisitions: Acquisitions,
    /// By election. They outlast its directory.
    pub(crate) short_terms: OrdMap<ZnodePath, ShortTerms>,
    /// By election.
    pub(crate) vacancies: OrdMap<ZnodePath, Vacancy>,
    /// Locks and queues whose directories are empty, for example between two holders. They cannot be recognised from the tree.
    pub(crate) idle_locks: OrdMap<ZnodePath, Arc<DetectedLock>>,
    pub(crate) idle_queues: OrdMap<ZnodePath, Arc<DetectedQueue>>,
    pub(crate) missing_sessions: Arc<MissingSessions>,
    /// `None` while the mirror is not live.
    pub(crate) change_counts: Option<ChangeCounts>,
    /// The faults of applications at the last tick.
    pub(crate) symptoms: Arc<Vec<ObservedSymptom>>,
    /// When the first scan was complete.
    pub(crate) first_live: Option<Timestamp>,
    /// The result of the last query for watches, which outlasts its report. `None` if there was none since the last outage.
    pub(crate) are_watches_hidden: Option<bool>,
    pub(crate) zxid_ages: ZxidAges,
}

#[derive(Debug, Clone)]
pub(crate) struct ObservedSymptom {
    pub(crate) symptom: Symptom,
    /// Before the console's start if the tree shows that.
    pub(crate) first_seen: Timestamp,
    pub(crate) last_seen: Timestamp,
}

impl ObservedSymptom {
    /// Whether the short terms of its election are only attempts to take over: a candidate has left while the old leader stayed
    /// published. In Solr 9.10.1 the next candidate queues up again 80 times a second.
    pub(crate) fn explains(&self, terms: &ShortTerms, tree: &Tree) -> bool {
        self.symptom.blocks_takeover(tree) && terms.until > self.first_seen
    }
}

/// An election has lost its last candidate. This outlasts its directory, which may be a container.
#[derive(Debug, Clone)]
pub(crate) struct Vacancy {
    pub(crate) leader: Client,
    pub(crate) znode: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) since: Timestamp,
    /// Whether the leader's session is known to have expired. The servers tell that only later.
    pub(crate) has_expired: bool,
}

impl Vacancy {
    pub(crate) fn is_outdated(&self, now: Timestamp) -> bool {
        const MAX_REPORTED_MS: u64 = 3_600_000;
        const MAX_UNEXPLAINED_MS: u64 = 180_000;

        let max_ms = if self.has_expired {
            MAX_REPORTED_MS
        } else {
            MAX_UNEXPLAINED_MS
        };
        self.since.millis_until(now) >= max_ms
    }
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
    pub(crate) fn update(&mut self, change: &Change<'_>) {
        let Change {
            catalog, changed, ..
        } = *change;
        // A free lock of one znode is in no difference when its parent is deleted.
        let deleted = change
            .differences
            .iter()
            .filter(|difference| difference.kind == DifferenceKind::Deleted);
        let orphans = deleted.flat_map(|difference| within(&self.idle_locks, &difference.path));
        let orphans = orphans
            .map(|(path, _)| path)
            .filter(|path| !changed.contains(*path));
        let orphans: BTreeSet<ZnodePath> = orphans.cloned().collect();

        for path in changed.iter().chain(&orphans) {
            // Most changed znodes are neither locks nor queues.
            let is_known = self.locks.contains_key(path)
                || self.queues.contains_key(path)
                || catalog.locks.contains_key(path)
                || catalog.queues.contains_key(path)
                || catalog.declarations.stated_leaf_kind(path).is_some();

            if is_known || self.observe_unseen_member(path, change) {
                self.observe_idle(path, change);
                self.observe_lock(path, change);
                self.observe_queue(path, change);
            }
        }

        self.endings
            .observe_cycles(change.tree, &mut self.lessons, change.at);
        self.handovers.update(change, &mut self.lessons);
        self.queue_roles.update(change, &mut self.lessons);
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

    /// Remembers the locks and queues whose directories became empty, until they are deleted or recognised again.
    fn observe_idle(&mut self, path: &ZnodePath, change: &Change<'_>) {
        let Change {
            old_catalog: before,
            tree,
            catalog,
            ..
        } = *change;
        let is_known = catalog.locks.contains_key(path) || catalog.queues.contains_key(path);

        // The inner lock of a Curator semaphore looks like a mutex until its first client has created `leases`.
        let is_part = outer_directory(path).is_some_and(|outer| {
            let lock = catalog.locks.get(&outer);
            lock.is_some_and(|lock| lock.rule.directories(&outer).contains(path))
        });

        // A directory that the console may not read, or leaves out, only seems to be empty.
        let znode = tree.get(path).filter(|znode| {
            !is_known && !is_part && !catalog.holds_claims(path) && znode.shows_children()
        });

        // A declared directory is recognised even if it is empty.
        let lock = before
            .locks
            .get(path)
            .filter(|lock| lock.recipe.declared.is_none());
        // A single znode that still exists is not a free lock. Its watches no longer show that it is one.
        let lock = lock.filter(|lock| {
            !matches!(
                lock.recipe.confidence,
                Confidence::Likely | Confidence::Observed
            ) || !matches!(lock.rule, HolderRule::Znode { .. })
        });
        let lock = lock
            .or_else(|| {
                self.idle_locks
                    .get(path)
                    .filter(|lock| lock.rule.shows_waiters() || change.old_tree.get(path).is_some())
            })
            .map(|lock| lock.idle());
        let lock = lock.filter(|lock| znode.is_some_and(|znode| lock.is_empty(znode)));

        let queue = before
            .queues
            .get(path)
            .filter(|queue| queue.recipe.declared.is_none());
        let queue = queue
            .or_else(|| self.idle_queues.get(path))
            .map(|queue| queue.idle());
        let queue = queue.filter(|_| znode.is_some_and(|znode| znode.child_count() == 0));

        // What the console remembers may rest on a setting that has changed.
        let is_restated = !Arc::ptr_eq(&before.declarations, &catalog.declarations)
            && before.declarations.stated_kind(path) != catalog.declarations.stated_kind(path);
        let stated = || {
            stated_while_empty(
                &catalog.directory(tree, znode.and(Some(path))?)?,
                &catalog.declarations,
            )
        };
        let (lock, queue) = if is_restated || lock.is_none() && queue.is_none() {
            match stated() {
                Some(Detection::Lock(lock)) => (Some(lock), None),
                Some(Detection::Queue(queue)) => (None, Some(queue)),
                None => (self.free_single_lock(path, change), None),
            }
        } else {
            (lock, queue)
        };

        set_entry(&mut self.idle_locks, path, lock.map(Arc::new));
        set_entry(&mut self.idle_queues, path, queue.map(Arc::new));
    }

    /// A lock of one znode stays listed between two holders. In a large family its name may never be used again.
    fn free_single_lock(&self, path: &ZnodePath, change: &Change<'_>) -> Option<DetectedLock> {
        /// A declaration may cover any number of names that form no family.
        const MAX_FREE_SIBLINGS: usize = 100;

        let lock = change
            .old_catalog
            .locks
            .get(path)
            .or_else(|| self.idle_locks.get(path))?;
        let is_single =
            lock.kind == LockKind::Mutex && matches!(lock.rule, HolderRule::Znode { .. });
        let parent = is_single.then(|| path.parent())??;
        let mut siblings = within(&self.idle_locks, &parent).filter(|(other, _)| *other != path);
        let parent = change
            .tree
            .get(&parent)
            .filter(|_| siblings.nth(MAX_FREE_SIBLINGS).is_none())?;

        let is_free = parent.shows_children() && parent.child(path.name()).is_none();
        let is_listed = change.catalog.is_single_lock(path)
            && self.families.folded_at(path, change.at).is_none();
        (is_free && is_listed).then(|| lock.idle())
    }

    /// Starts the clocks of symptoms and empty directories at the times that the tree shows. Linear in its size, so it runs only once.
    pub(crate) fn observe_first_scan(
        &mut self,
        catalog: &Catalog,
        tree: &Tree,
        thresholds: &Thresholds,
        at: Timestamp,
    ) {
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

    pub(crate) fn observe_symptoms(&mut self, symptoms: Vec<Symptom>, tree: &Tree, at: Timestamp) {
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

        let paused = known.into_values().filter(|earlier| {
            let pause_ms = earlier.last_seen.millis_until(at);
            earlier.symptom.may_return(tree, pause_ms)
        });
        observed.extend(paused.cloned());

        for observed in &observed {
            let election = &observed.symptom.about;
            let terms = self.short_terms.get(election);
            if terms.is_some_and(|terms| observed.explains(terms, tree)) {
                self.short_terms.remove(election);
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

    /// Called once a second.
    pub(crate) fn tick(
        &mut self,
        catalog: &Catalog,
        tree: &Tree,
        at: Timestamp,
        thresholds: &Thresholds,
    ) {
        self.observe_status(true, at);

        for path in &self.unusual_locks.clone() {
            if let Some(attempts) = self
                .attempts(path)
                .filter(|attempts| attempts.have_stopped(at))
            {
                let rest = attempts.after_pause().map(Box::new);
                self.change_lock(path, |track| track.attempts = rest);
            }
        }

        for (path, terms) in &self.short_terms.clone() {
            if terms.have_ended(at) {
                self.short_terms.remove(path);
            }
        }

        for (path, vacancy) in &self.vacancies.clone() {
            if vacancy.is_outdated(at) {
                self.vacancies.remove(path);
            }
        }

        self.tick_queues(catalog, tree, at, thresholds);
    }
}
