//! State derived from successive revisions: lock tenures, families, rates, and the former content of empty directories.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::fact::Client;
use zooscope_protocol::{
    Confidence, DeadLetterOrigin, Item, LockKind, MemberState, QueueKind, Timestamp, ZnodePath,
    Zxid,
};

use crate::learn::families::Families;
use crate::learn::usual_holds::UsualHolds;
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::Directory;
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::{
    DetectedLock, DetectedQueue, OrphanedClaim, Symptom, outer_directory, within,
};
use crate::tree::thresholds::Thresholds;
use crate::tree::{Difference, DifferenceKind, Name, Tree, names_by_parent};
use crate::{saturating_u32, set_entry};

mod acquisitions;
mod change_counts;
mod downgrades;
pub(crate) mod estimated_holds;
mod failed_attempts;
pub(crate) mod families;
mod handovers;
mod holds;
mod missing_sessions;
mod queue_backlog;
mod queue_growth;
mod queue_rhythm;
mod queue_roles;
pub(crate) mod rate_meter;
mod recent;
pub(crate) mod released_holders;
mod returning_items;
pub(crate) mod usual_holds;
pub(crate) mod watch_analysis;
mod zxid_ages;

use acquisitions::Acquisitions;
pub(crate) use change_counts::ChangeCounts;
pub(crate) use failed_attempts::{FailedAttempts, MIN_WAIT_MS, Timeouts};
use handovers::Handovers;
pub(crate) use holds::{ShortTerms, Tenure};
pub(crate) use missing_sessions::MissingSessions;
pub(crate) use queue_backlog::BacklogTrend;
use queue_growth::QueueGrowth;
use queue_rhythm::{QueueRhythm, QueueTick};
use queue_roles::QueueRoles;
pub(crate) use returning_items::{ReturningItem, ReturningItems, ZnodeId};
use zxid_ages::ZxidAges;

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observations {
    pub(crate) tenures: OrdMap<ZnodePath, Tenure>,
    pub(crate) usual_holds: UsualHolds,
    pub(crate) handovers: Handovers,
    pub(crate) queue_roles: QueueRoles,
    pub(crate) families: Families,
    pub(crate) acquisitions: Acquisitions,
    /// The locks that their counters have told from an election, each with the czxid of its holder then.
    pub(crate) estimated_tenures: OrdMap<ZnodePath, Zxid>,
    /// By election.
    pub(crate) short_terms: OrdMap<ZnodePath, ShortTerms>,
    /// By election.
    pub(crate) vacancies: OrdMap<ZnodePath, Vacancy>,
    pub(crate) flows: OrdMap<ZnodePath, Arc<QueueFlow>>,
    /// Locks and queues whose directories are empty, for example between two holders. They cannot be recognised from the tree.
    pub(crate) idle_locks: OrdMap<ZnodePath, Arc<DetectedLock>>,
    pub(crate) idle_queues: OrdMap<ZnodePath, Arc<DetectedQueue>>,
    /// By semaphore.
    pub(crate) stalled_waiters: OrdMap<ZnodePath, StalledWaiter>,
    /// By lock.
    pub(crate) failed_attempts: OrdMap<ZnodePath, FailedAttempts>,
    /// By lock: since when it has had waiters, if the console saw the first one arrive.
    pub(crate) contended_since: OrdMap<ZnodePath, Timestamp>,
    /// By lock: the readers that may hold it behind a writer.
    pub(crate) possible_downgrades: OrdMap<ZnodePath, OrdSet<Name>>,
    pub(crate) missing_sessions: Arc<MissingSessions>,
    /// By queue, with the time when each was first seen.
    pub(crate) orphans: OrdMap<ZnodePath, Arc<Vec<(OrphanedClaim, Timestamp)>>>,
    pub(crate) returning_items: OrdMap<ZnodePath, ReturningItems>,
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

/// The first waiter of a semaphore, while it should get a lease within milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StalledWaiter {
    pub(crate) znode: ZnodePath,
    /// Whether the znode is a pending lease of Curator. Otherwise it is in the inner lock.
    pub(crate) is_pending: bool,
    pub(crate) czxid: Zxid,
    /// When this was first seen.
    pub(crate) since: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct QueueFlow {
    /// The czxid of the directory. A recreated directory restarts its counters.
    czxid: Zxid,
    samples: VecDeque<Sample>,
    ticks: u64,
    /// Whether the directory's counters include claims, so that they give no rates.
    pub(crate) counts_claims: bool,
    pub(crate) in_rate: Option<f64>,
    pub(crate) out_rate: Option<f64>,
    pub(crate) trend: Vec<u32>,
    pub(crate) rhythm: QueueRhythm,
    /// When the oldest claim began, and the backlog when it became the oldest.
    oldest_claim: Option<(Timestamp, u32)>,
    pub(crate) growth: QueueGrowth,
    head: Option<HeadItem>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HeadItem {
    /// The czxid, which a private item lacks, and the sequence number.
    id: (Zxid, Option<i32>),
    /// When it was first seen at the head, and how many items had left the queue by then.
    since: Timestamp,
    deleted: u32,
}

/// The counters of a directory at a time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Sample {
    pub(crate) at: Timestamp,
    pub(crate) created: u32,
    pub(crate) deleted: u32,
    /// The number of items that are due and not taken.
    backlog: u32,
}

impl Sample {
    fn depth(self) -> u32 {
        self.created.saturating_sub(self.deleted)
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
            let was_followed =
                change.old_catalog.locks.contains_key(path) || self.idle_locks.contains_key(path);

            // Most changed znodes are neither locks nor queues, and have no entry in any of the maps.
            let is_recognised =
                catalog.locks.contains_key(path) || catalog.queues.contains_key(path);
            if !was_followed
                && !is_recognised
                && !change.old_catalog.queues.contains_key(path)
                && !self.idle_queues.contains_key(path)
                && !self.observe_unseen_member(path, change)
            {
                continue;
            }

            self.observe_idle(path, change);
            self.observe_acquisitions(path, change);
            let old_holder = self.tenures.get(path).map(|tenure| tenure.czxid);
            self.observe_stall(path, change);
            self.observe_holder(path, change, was_followed);
            self.observe_attempts(path, change, old_holder);
            self.observe_contention(path, change);
            self.observe_downgrades(path, change);
            self.observe_orphans(path, catalog.queues.get(path).map(Arc::as_ref), change.at);

            if !catalog.queues.contains_key(path) && !self.idle_queues.contains_key(path) {
                set_entry(&mut self.flows, path, None);
                set_entry(&mut self.returning_items, path, None);
            }
        }

        self.handovers.update(change, &mut self.usual_holds);
        self.queue_roles.update(change, &mut self.usual_holds);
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

    /// A returning item without a znode is expected back for a while, unless it has become a dead letter.
    fn observe_dead_letters(&mut self, change: &Change<'_>) {
        if self.returning_items.is_empty() {
            return;
        }

        let paths = change.differences.iter().map(|difference| &difference.path);
        let origins = paths
            .filter(|path| path.name() == DeadLetterOrigin::ZNODE_NAME)
            .filter_map(|path| serde_json::from_slice(change.tree.get(path)?.data()).ok());

        for DeadLetterOrigin { queue, czxid, .. } in origins {
            if let Some(items) = self.returning_items.get_mut(&queue) {
                items.forget(czxid);
            }
        }
    }

    fn observe_items(&mut self, change: &Change<'_>) {
        let Change {
            old_tree,
            old_catalog,
            tree,
            catalog,
            changed,
            ..
        } = *change;

        // Some queues are known to have claims only while there is one.
        let queue_at = |path: &ZnodePath| {
            let known = [&catalog.queues, &old_catalog.queues, &self.idle_queues];
            let known = known.into_iter().filter_map(|queues| queues.get(path));
            known.min_by_key(|queue| queue.claims.is_none()).cloned()
        };

        let queues: Vec<_> = changed
            .iter()
            .filter_map(|path| Some((path, queue_at(path)?)))
            .collect();
        if queues.is_empty() {
            return;
        }

        let names = names_by_parent(change.differences);
        for (path, queue) in queues {
            if let Some(changed_items) = names.get(&queue.items) {
                self.learn_claims(path, &queue, changed_items, change);
            }

            // Applications requeue at their own pace: each launcher of Nodepool locks a request before it declines it. Dead letters are
            // meant to stay.
            let is_ignored = (queue.recipe.is_protected() && !queue.has_claims_beside_items())
                || queue.recipe.application.is_some()
                || queue.kind == QueueKind::DeadLetter;
            if is_ignored || tree.get(&queue.items).is_none() {
                set_entry(&mut self.returning_items, path, None);
                continue;
            }

            let mut items = self.returning_items.get(path).cloned().unwrap_or_default();
            items.update(&queue, &names, old_tree, tree, change.at);
            set_entry(
                &mut self.returning_items,
                path,
                (!items.is_empty()).then_some(items),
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
        let lock = lock.or_else(|| self.free_single_lock(path, change));
        set_entry(&mut self.idle_locks, path, lock.map(Arc::new));

        if znode.is_none_or(|znode| znode.child_count() != 0) {
            set_entry(&mut self.idle_queues, path, None);
        } else if let Some(queue) = before
            .queues
            .get(path)
            .filter(|queue| queue.recipe.declared.is_none())
        {
            self.idle_queues
                .insert(path.clone(), Arc::new(queue.idle()));
        }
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

    fn observe_orphans(&mut self, path: &ZnodePath, queue: Option<&DetectedQueue>, at: Timestamp) {
        let Some(queue) = queue.filter(|queue| !queue.taken_items.orphans.is_empty()) else {
            set_entry(&mut self.orphans, path, None);
            return;
        };

        let known = self.orphans.get(path).cloned().unwrap_or_default();
        let since = |orphan: &OrphanedClaim| {
            known
                .iter()
                .find(|(other, _)| other == orphan)
                .map_or(at, |(_, since)| *since)
        };

        let orphans = queue
            .taken_items
            .orphans
            .iter()
            .map(|orphan| (orphan.clone(), since(orphan)))
            .collect();
        self.orphans.insert(path.clone(), Arc::new(orphans));
    }

    fn observe_attempts(
        &mut self,
        path: &ZnodePath,
        change: &Change<'_>,
        old_holder: Option<Zxid>,
    ) {
        let known = self.failed_attempts.get(path);
        let tenure = self
            .tenures
            .get(path)
            .filter(|tenure| Some(tenure.czxid) == old_holder);
        let contended_ms = self.contended_ms(path, change.at);
        let attempts = tenure
            .and_then(|tenure| FailedAttempts::after(known, path, tenure, contended_ms, change));
        if attempts.as_ref() != known {
            set_entry(&mut self.failed_attempts, path, attempts);
        }
    }

    fn observe_contention(&mut self, path: &ZnodePath, change: &Change<'_>) {
        let has_waiters = |catalog: &Catalog| {
            catalog
                .locks
                .get(path)
                .is_some_and(|lock| lock.counts.waiter_count > 0)
        };

        if !has_waiters(change.catalog) {
            set_entry(&mut self.contended_since, path, None);
        } else if change.is_complete && !has_waiters(change.old_catalog) {
            self.contended_since.insert(path.clone(), change.at);
        }
    }

    /// An upper bound for the present waits at a lock.
    pub(crate) fn contended_ms(&self, lock: &ZnodePath, now: Timestamp) -> u64 {
        self.contended_since
            .get(lock)
            .map_or(u64::MAX, |since| since.millis_until(now))
    }

    fn observe_stall(&mut self, path: &ZnodePath, change: &Change<'_>) {
        let lock = change.catalog.locks.get(path);
        let lock = lock.and_then(|lock| Some((lock, change.catalog.directory(change.tree, path)?)));
        let stalled =
            lock.and_then(|(lock, directory)| stalled_waiter(&directory, lock, change.at));
        if stalled.as_ref().map(|new| new.czxid)
            != self.stalled_waiters.get(path).map(|old| old.czxid)
        {
            set_entry(&mut self.stalled_waiters, path, stalled);
        }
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
            for (path, mut flow) in self.flows.clone() {
                Arc::make_mut(&mut flow).rhythm.interrupt();
                self.flows.insert(path, flow);
            }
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

        for (path, attempts) in &self.failed_attempts.clone() {
            if attempts.have_stopped(at) {
                set_entry(&mut self.failed_attempts, path, attempts.after_pause(at));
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

        for (path, queue) in catalog.queues.iter().chain(&self.idle_queues) {
            let flow = Arc::make_mut(self.flows.entry(path.clone()).or_default());
            let items = QueueItems::of(tree, &catalog.member_indexes, queue);
            let first = items.as_ref().and_then(QueueItems::first);
            let backlog = items.map_or(0, |items| queue_backlog::backlog(queue, &items, at));

            let departures = flow.take_sample(queue, backlog, tree, at, thresholds.growing);
            flow.observe_head(first.as_ref(), at);

            let due = first.filter(|first| first.not_before <= Some(at));
            let due_since = due.map(|first| first.not_before.or(queue.oldest).unwrap_or(at));
            let tick = QueueTick {
                path,
                queue,
                tree,
                thresholds,
                at,
                due_since,
                departures,
            };
            flow.rhythm.update(&tick, &mut self.usual_holds);
        }

        for (path, items) in self
            .returning_items
            .clone()
            .iter()
            .filter(|(_, items)| items.has_old(at))
        {
            let mut items = items.clone();
            items.forget_old(at);
            set_entry(
                &mut self.returning_items,
                path,
                (!items.is_empty()).then_some(items),
            );
        }
    }
}

fn stalled_waiter(
    directory: &Directory<'_>,
    lock: &DetectedLock,
    since: Timestamp,
) -> Option<StalledWaiter> {
    let is_curator = match lock.rule {
        HolderRule::CuratorSemaphore => true,
        HolderRule::KazooSemaphore => false,
        _ => return None,
    };

    let first = lock.rule.waiters(directory, 1).pop()?;
    if !first.has_stat() {
        return None;
    }

    let is_pending = first.state == MemberState::Pending;
    let is_stalled = if is_pending {
        // No lease is created after the pending one, so a later change among the leases was a deletion.
        let leases = directory.tree.get(&first.path.parent()?)?.stat();
        is_curator && leases.pzxid > first.czxid
    } else {
        // Curator creates a lease as soon as it is first. kazoo does if one is free, and counts every child as a lease.
        let leases = saturating_u32(directory.znode.child_count());
        let has_turn =
            is_curator || lowest_limit(directory, lock).is_some_and(|limit| leases < limit);
        has_turn && lock.recipe.confidence != Confidence::Likely
    };

    is_stalled.then_some(StalledWaiter {
        znode: first.path,
        is_pending,
        czxid: first.czxid,
        since,
    })
}

/// The lowest limit that a client of a kazoo semaphore may have. After an edit, running clients keep the old one, which is unknown.
fn lowest_limit(directory: &Directory<'_>, lock: &DetectedLock) -> Option<u32> {
    /// kazoo writes the limit right after it has created the directory.
    const MAX_SETUP_MS: u64 = 2_000;

    let limit = lock.rule.capacity(directory)?;
    let stat = directory.znode.stat();
    let is_edited = stat.ctime.millis_until(stat.mtime) > MAX_SETUP_MS;
    Some(if is_edited { limit.min(1) } else { limit })
}

impl QueueFlow {
    const RATE_WINDOW_MS: u64 = 60_000;
    const MAX_TICKS_PER_TREND_POINT: u64 = 4;
    const MAX_TREND_POINTS: usize = 60;

    /// When the first item reached the head, if others have left since then.
    pub(crate) fn head_passed_over(&self) -> Option<Timestamp> {
        let head = self.head?;
        let last = self.samples.back()?;
        (last.deleted != head.deleted).then_some(head.since)
    }

    /// Whether an item has left since the last tick.
    pub(crate) fn has_just_moved(&self, queue: &DetectedQueue, tree: &Tree) -> bool {
        let deleted = tree
            .get(&queue.items)
            .map(|directory| directory.stat().children_deleted());
        deleted != self.samples.back().map(|last| last.deleted)
    }

    fn observe_head(&mut self, first: Option<&Item>, at: Timestamp) {
        let Some((first, last)) = first.zip(self.samples.back().copied()) else {
            self.head = None;
            return;
        };

        let id = (first.czxid, first.sequence);
        if self.head.is_none_or(|head| head.id != id) {
            self.head = Some(HeadItem {
                id,
                since: at,
                deleted: last.deleted,
            });
        }
    }

    /// Returns the number of items that have left since the previous sample.
    fn take_sample(
        &mut self,
        queue: &DetectedQueue,
        backlog: u32,
        tree: &Tree,
        at: Timestamp,
        growing_s: u64,
    ) -> u32 {
        let Some(stat) = tree.get(&queue.items).map(|directory| *directory.stat()) else {
            return 0;
        };

        if self.czxid != stat.czxid {
            *self = Self {
                czxid: stat.czxid,
                ..Self::default()
            };
        }

        let sample = Sample {
            at,
            created: stat.children_created(),
            deleted: stat.children_deleted(),
            backlog,
        };
        let previous = self.samples.back();
        let departures =
            previous.map_or(0, |previous| sample.deleted.wrapping_sub(previous.deleted));
        self.growth.update(sample, departures > 0, growing_s);
        self.samples.push_back(sample);

        let is_old = |sample: &Sample| sample.at.millis_until(at) >= Self::RATE_WINDOW_MS;
        while self.samples.len() > 2 && self.samples.get(1).is_some_and(is_old) {
            self.samples.pop_front();
        }

        self.counts_claims |= queue.has_claims_beside_items();
        if self.counts_claims {
            self.in_rate = None;
            self.out_rate = None;
            self.growth = QueueGrowth::default();
        } else if let Some(first) = self.samples.front().filter(|first| first.at < at) {
            let seconds = first.at.millis_until(at) as f64 / 1_000.0;
            // Two decimals, so a constant rate does not change all the time.
            let rate = |now: u32, then: u32| {
                (f64::from(now.wrapping_sub(then)) / seconds * 100.0).round() / 100.0
            };
            self.in_rate = Some(rate(sample.created, first.created));
            self.out_rate = Some(rate(sample.deleted, first.deleted));
        }

        if self.oldest_claim.map(|(since, _)| since) != queue.taken_items.since {
            self.oldest_claim = queue.taken_items.since.map(|since| (since, backlog));
        }

        self.extend_trend(queue.depth);
        self.ticks += 1;
        departures
    }

    /// At first each tick adds a point. Whenever the trend is full, the interval doubles, up to its limit.
    fn extend_trend(&mut self, depth: u32) {
        let interval_at = |tick: u64| {
            let interval = (tick / Self::MAX_TREND_POINTS as u64 + 1).next_power_of_two();
            interval.min(Self::MAX_TICKS_PER_TREND_POINT)
        };

        let interval = interval_at(self.ticks);
        if interval > interval_at(self.ticks.saturating_sub(1)) {
            self.trend = self.trend.iter().copied().step_by(2).collect();
        }

        if self.ticks.is_multiple_of(interval) {
            self.trend.push(depth);
            let surplus = self.trend.len().saturating_sub(Self::MAX_TREND_POINTS);
            self.trend.drain(..surplus);
        }
    }
}
