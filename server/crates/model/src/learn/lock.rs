//! Updates the record of each lock. For each change, the old and the new holders are compared once,
//! as a `LockStep`. All parts of the record are then derived from that step.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdSet;
use zooscope_protocol::{
    Confidence, LockKind, LockMode, Member, MemberState, SessionId, Timestamp, ZnodePath, Zxid,
};

use self::downgrades::possible_downgrades;
pub(crate) use self::labels::Labels;
use self::overload::Overload;
use self::record::{LockRecord, Presence};
use self::sharing::{Sharing, doubt_give_ups, has_one_holder};
use self::turns::{TurnCounter, TurnEvent, TurnOutcome, count_with};
use self::watchers::Watchers;
use super::baseline::{Baseline, BaselineKey, Measure};
use super::lessons::Lessons;
use super::{Change, FailedAttempts, Observations, Scene};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::Directory;
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;
use crate::tree::Name;
use crate::tree::thresholds::Thresholds;

pub(super) mod clients;
pub(super) mod downgrades;
mod estimated_holds;
pub(super) mod failed_attempts;
pub(super) mod holds;
mod labels;
mod overload;
pub(super) mod record;
mod sharing;
pub(super) mod table;
pub(super) mod turns;
mod watchers;

/// The maximum number of holders of one lock that are tracked. A further holder is tracked once it
/// moves up among these.
pub(crate) const MAX_TENURES: usize = 16;

/// What the console has observed at one lock by following it from change to change. The tree alone
/// shows none of this.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LockTrack {
    /// The tenures of the lock's first holders, in their order.
    pub(crate) tenures: Vec<Tenure>,
    /// The last transaction in the directory at the time when a long hold ended. The contenders
    /// that were created up to then have waited through that hold, so they may be the standbys of
    /// an election. In a rolling restart each standby leads briefly. Their short holds therefore
    /// count neither as evidence of a lock nor as a flapping leader.
    pub(crate) standbys_until: Option<Zxid>,
    /// The time since which the lock has had waiters, if the console saw the first one arrive.
    pub(crate) contended_since: Option<Timestamp>,
    /// Whether the stat of the directory has shown, during the tenure of the first holder, that
    /// this is a lock and not an election; see `estimated_holds`.
    pub(crate) has_estimate: bool,
    /// The attempts that have failed during the tenure of the first holder.
    pub(crate) attempts: Option<Box<FailedAttempts>>,
    pub(crate) stalled_waiter: Option<Box<StalledWaiter>>,
    /// The readers that may hold the lock after a downgrade, although a writer is ahead of them.
    pub(crate) possible_downgrades: Option<OrdSet<Name>>,
    /// What is known about the labels in the contenders' names. This is tracked only for
    /// hand-written locks.
    pub(crate) labels: Option<Box<Labels>>,
    /// The evidence on whether this supposed mutex has several holders at once.
    pub(crate) sharing: Option<Box<Sharing>>,
    /// The former holders that watch the lock. This is tracked only for single-znode locks.
    pub(crate) watchers: Option<Box<Watchers>>,
    /// The counter of the lock's turns. It is `None` if the acquisitions cannot be counted, or may
    /// include hidden ones.
    pub(crate) turns: Option<TurnCounter>,
    /// The recent timeouts, while a noticeable share of the attempts times out.
    pub(crate) overload: Option<Box<Overload>>,
    /// Whether the console could not read one of its holders.
    pub(crate) has_had_private_members: bool,
}

/// The period during which one znode holds a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tenure {
    pub(crate) holder: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) session: Option<SessionId>,
    pub(crate) mode: LockMode,
    queued: Timestamp,
    /// The time at which the holder acquired the lock. If the console has not `seen` that happen,
    /// it is the time at which the holder queued.
    pub(crate) since: Timestamp,
    pub(crate) seen: bool,
    /// The time at which the console first saw this znode as a holder. It is `None` in a recording.
    pub(crate) noticed: Option<Timestamp>,
}

/// The first waiter of a semaphore, at a time when it ought to get a lease within milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StalledWaiter {
    pub(crate) znode: ZnodePath,
    /// Whether the znode is a pending lease of Curator. Otherwise it is a request in the
    /// semaphore's inner lock.
    pub(crate) is_pending: bool,
    pub(crate) czxid: Zxid,
    /// The time at which the console first saw the waiter in this state.
    pub(crate) since: Timestamp,
}

/// The effect of one change of the tree on one lock: its holders before and after.
pub(super) struct LockStep<'a> {
    pub(super) change: &'a Change<'a>,
    pub(super) path: &'a ZnodePath,
    /// The lock before the change, or `None` if it was idle or unknown.
    pub(super) old_lock: Option<&'a DetectedLock>,
    /// The lock after the change, or `None` if it is idle or gone.
    pub(super) lock: Option<&'a DetectedLock>,
    pub(super) directory: Option<Directory<'a>>,
    pub(super) before: &'a [Tenure],
    pub(super) after: Vec<Tenure>,
    /// The tenures in `before` whose znodes were deleted. Other tenures can be missing from `after`
    /// merely because the directory is now recognised differently.
    pub(super) released: Vec<&'a Tenure>,
    has_private_holder: bool,
}

impl LockTrack {
    /// Returns for how long the lock has had waiters, which is an upper bound for any current wait.
    /// Returns `u64::MAX` if that is unknown.
    pub(crate) fn contended_ms(&self, now: Timestamp) -> u64 {
        self.contended_since
            .map_or(u64::MAX, |since| since.millis_until(now))
    }

    /// Whether the track has anything that may lead to a finding, even if the lock has no waiters
    /// now.
    fn is_unusual(&self) -> bool {
        self.attempts.is_some()
            || self.overload.is_some()
            || self.stalled_waiter.is_some()
            || self.possible_downgrades.is_some()
    }
}

impl Tenure {
    /// Starts a tenure. `seen_at` is the time at which the console saw the holder acquire the lock,
    /// if it did.
    pub(crate) fn new(holder: Member, seen_at: Option<Timestamp>) -> Self {
        Self {
            since: seen_at.unwrap_or(holder.created),
            seen: seen_at.is_some(),
            noticed: None,
            queued: holder.created,
            holder: holder.path,
            czxid: holder.czxid,
            session: holder.session,
            mode: holder.mode,
        }
    }

    pub(crate) fn baseline_key(&self, path: &ZnodePath, lock: &DetectedLock) -> BaselineKey {
        hold_key(path, lock, &self.holder)
    }

    fn is_of(&self, holder: &Member) -> bool {
        // A private znode has no czxid, so two with the same name are told apart by the time at
        // which the console first saw them.
        let may_be_same =
            holder.has_stat() || holder.czxid != Zxid(0) || self.since >= holder.created;
        may_be_same && self.czxid == holder.czxid && self.holder == holder.path
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        (self.czxid, self.since, &self.holder) == (other.czxid, other.since, &other.holder)
    }
}

impl<'a> LockStep<'a> {
    /// Compares the present holders of a lock with the tenures in `known`, its track before the
    /// change.
    fn new(path: &'a ZnodePath, known: Option<&'a LockTrack>, change: &'a Change<'a>) -> Self {
        let lock = change.catalog.locks.get(path).map(Arc::as_ref);
        let directory = lock.and_then(|_| change.catalog.directory(change.tree, path));
        let before = known.map_or(&[][..], |track| &track.tenures);

        let is_group = lock.is_some_and(|lock| lock.kind == LockKind::Group);
        let holders = lock.zip(directory).map(|(lock, directory)| {
            lock.rule
                .holders(&directory, if is_group { 1 } else { MAX_TENURES })
        });

        let holders = holders.unwrap_or_default();
        let has_private_holder = !holders.iter().all(Member::has_stat);

        // A holder that held the lock before keeps its times. Every other holder begins a new
        // tenure.
        let mut after: Vec<Tenure> = Vec::with_capacity(holders.len());
        for holder in holders {
            let same = before.iter().find(|tenure| tenure.is_of(&holder));
            if let Some(same) = same {
                after.push(Tenure {
                    since: same.since,
                    seen: same.seen,
                    noticed: same.noticed,
                    ..Tenure::new(holder, None)
                });
                continue;
            }

            // A new holder normally acquired the lock in this change. But if the lock itself is new
            // to the console, two kinds of holder may have held it for a while already. One is a
            // private znode, which the console may not read and gets no event for. The other is the
            // first znode of a group: a group is recognised only when its second znode appears, and
            // may later turn out to be a lock.
            let is_seen = change.is_complete && (holder.has_stat() && !is_group || known.is_some());
            after.push(Tenure {
                noticed: Some(change.at),
                ..Tenure::new(holder, is_seen.then_some(change.at))
            });
        }

        // A tenure counts as released only if its znode was deleted or replaced.
        let released: Vec<&Tenure> = before
            .iter()
            .filter(|tenure| !after.iter().any(|other| other.is_same(tenure)))
            .filter(|tenure| {
                let znode = change.tree.get(&tenure.holder);
                znode.is_none_or(|znode| znode.stat().czxid != tenure.czxid)
            })
            .collect();

        Self {
            change,
            path,
            old_lock: change.old_catalog.locks.get(path).map(Arc::as_ref),
            lock,
            directory,
            before,
            released,
            after,
            has_private_holder,
        }
    }

    pub(super) fn keeps_first_holder(&self) -> bool {
        let first = self.before.first().zip(self.after.first());
        first.is_some_and(|(before, after)| before.is_same(after))
    }

    pub(super) fn keeps_all_holders(&self) -> bool {
        let count = |lock: Option<&DetectedLock>| lock.map(|lock| lock.counts.held_by);
        self.before == self.after && count(self.old_lock) == count(self.lock)
    }

    fn contended_since(&self, earlier: Option<Timestamp>) -> Option<Timestamp> {
        let has_waiters =
            |lock: Option<&DetectedLock>| lock.is_some_and(|lock| lock.counts.waiter_count > 0);

        match has_waiters(self.lock) {
            true if self.change.is_complete && !has_waiters(self.old_lock) => Some(self.change.at),
            true => earlier,
            false => None,
        }
    }

    fn stalled_waiter(&self, earlier: Option<&StalledWaiter>) -> Option<StalledWaiter> {
        let stalled = stalled_waiter(&self.directory?, self.lock?, self.change.at)?;
        let same = earlier.filter(|earlier| earlier.czxid == stalled.czxid);
        Some(same.cloned().unwrap_or(stalled))
    }
}

impl Observations {
    /// Updates the record of one lock after a change. `idle` is the lock that the console remembers
    /// at the path, if the tree shows none.
    ///
    /// It first compares the old and the new holders, and derives the turn events from that step.
    /// Then it builds the new track from the step and the events. The record is stored last,
    /// because its status depends on what was learned along the way.
    pub(super) fn observe_lock(
        &mut self,
        path: &ZnodePath,
        idle: Option<DetectedLock>,
        change: &Change<'_>,
        scene: &Scene<'_>,
    ) {
        let earlier = self.locks.records().get(path).cloned();
        let known = earlier.as_deref().filter(|record| record.exists());
        let (detected, presence) = match (change.catalog.locks.get(path), idle, known) {
            (Some(lock), ..) => (Arc::clone(lock), Presence::Recognised),
            (None, Some(lock), _) => (Arc::new(lock), Presence::Idle),
            (None, None, Some(known)) => (Arc::new(known.detected.idle()), Presence::Gone),
            (None, None, None) => return,
        };

        // The short terms and the vacancy of an election outlast its directory, so they are copied
        // even from a lock that was gone.
        let mut record = LockRecord::new(path, detected, presence);
        if let Some(earlier) = &earlier {
            record.short_terms = earlier.short_terms;
            record.vacancy.clone_from(&earlier.vacancy);
        }

        // Compare the holders, and derive the events of this change from the result.
        let without_past = LockTrack::default();
        let old = known.map_or(&without_past, |record| &record.track);
        let step = LockStep::new(path, known.map(|record| &record.track), change);
        let (turns, mut events) = self.count_turns(&record.detected, &step);
        let gave_up = count_with(&events, TurnOutcome::GaveUp);
        self.clients.observe(&step, &events);

        // Correct the events in two cases. If the lock may have several holders at once, a waiter
        // that seemed to give up may have held the lock. And if the mirror has missed changes, the
        // single turns are unknown, so one event replaces them all.
        let sharing = Sharing::after(old.sharing.as_deref(), &step, &events, &mut self.lessons);
        if sharing.is_some() && self.lessons.is_shared(path) {
            doubt_give_ups(&mut events);
        }
        if !change.is_complete {
            let has_contenders = !step.before.is_empty() || !step.after.is_empty();
            events = Vec::from_iter(has_contenders.then_some(TurnEvent::Reinterpreted));
        }

        // Each part of the new track follows from its old value and the step.
        let acquired = count_with(&events, TurnOutcome::Acquired);
        let acquired = turns.is_some().then_some(acquired);
        let track = LockTrack {
            turns,
            sharing: sharing.map(Box::new),
            watchers: old.watchers.clone(),
            overload: Overload::after(old.overload.as_deref(), &step, &events).map(Box::new),
            standbys_until: self.learn_holds(old.standbys_until, &mut record.short_terms, &step),
            contended_since: step.contended_since(old.contended_since),
            has_estimate: old.has_estimate && step.keeps_first_holder(),
            attempts: FailedAttempts::after(old, &step, gave_up).map(Box::new),
            stalled_waiter: step
                .stalled_waiter(old.stalled_waiter.as_deref())
                .map(Box::new),
            possible_downgrades: step.directory.and_then(|directory| {
                possible_downgrades(old.possible_downgrades.as_ref(), &directory, change)
            }),
            labels: Labels::after(old.labels.as_deref(), &step, &mut self.lessons).map(Box::new),
            has_had_private_members: old.has_had_private_members || step.has_private_holder,
            tenures: step.after,
        };
        if record.exists() {
            record.track = track;
        }

        self.set_lock(path, Some(record), scene);
        self.add_turns(path, events);
        // The acquisitions are counted last, because storing the record may have created the
        // family.
        if let Some(count) = acquired {
            self.families.count(path, count, change.at);
        }
    }

    /// Computes the status of a record, stores the record, and updates its family. The record of a
    /// lock that is gone is removed, unless it still has short terms or a vacancy.
    pub(crate) fn set_lock(
        &mut self,
        path: &ZnodePath,
        record: Option<LockRecord>,
        scene: &Scene<'_>,
    ) {
        let mut record = record.filter(|it| it.exists() || it.is_unstable_election());
        if let Some(record) = &mut record {
            record.status = record.present_status(path, &self.lessons, scene);

            // The members of a family share the allocation of its pattern.
            if let Some(pattern) = &mut record.family
                && let Some((shared, _)) = self.families.by_pattern.get_key_value(pattern)
            {
                pattern.clone_from(shared);
            }
        }

        let earlier = self.locks.records().get(path).cloned();
        if record.as_ref() == earlier.as_deref() {
            return;
        }

        // If the kind of the lock has changed, publish an event for that. It makes the contention
        // profiler list the lock's contenders again.
        let [old, new] = [earlier.as_deref(), record.as_ref()].map(|it| {
            let record = it.filter(|it| it.exists())?;
            Some((record.status.kind, record.may_be_election()))
        });
        if old.zip(new).is_some_and(|(old, new)| old != new) {
            self.add_turns(path, vec![TurnEvent::Reinterpreted]);
        }

        let record = record.map(Arc::new);
        self.locks.set(path, record.as_ref());

        // The family is updated after the table, from which it takes its size.
        let [old, new] = [&earlier, &record].map(|it| it.as_ref()?.family.as_ref());
        if old != new {
            if let Some(pattern) = old {
                self.remove_from_family(pattern, Some(path), scene.catalog, scene.at);
            }
            if let Some((pattern, record)) = new.zip(record.as_ref()) {
                self.add_to_family(pattern, path, &record.detected, scene.catalog);
            }
        }
    }

    /// Applies `change` to a copy of a lock's record, and stores the result. Does nothing if the
    /// path has no record.
    pub(crate) fn change_lock(
        &mut self,
        path: &ZnodePath,
        scene: &Scene<'_>,
        change: impl FnOnce(&mut LockRecord),
    ) {
        if let Some(mut record) = self
            .locks
            .records()
            .get(path)
            .map(|it| LockRecord::clone(it))
        {
            change(&mut record);
            self.set_lock(path, Some(record), scene);
        }
    }

    /// Removes the record of a free lock. The lock's directory still exists, so its family does not
    /// count the lock as removed.
    pub(crate) fn forget_lock(&mut self, path: &ZnodePath, scene: &Scene<'_>) {
        let family = self.locks.get(path).and_then(|it| it.family.clone());
        self.locks.set(path, None);

        if let Some(pattern) = family {
            self.remove_from_family(&pattern, None, scene.catalog, scene.at);
        }
    }

    /// Recomputes the statuses that are outdated, either because time has passed or because the
    /// lessons differ from `earlier`. Returns the paths of those locks.
    pub(crate) fn renew_statuses(
        &mut self,
        earlier: &Lessons,
        scene: &Scene<'_>,
    ) -> BTreeSet<ZnodePath> {
        let mut paths: BTreeSet<ZnodePath> = self.locks.outdated(scene.at).cloned().collect();
        let mut with_other_estimates = BTreeSet::new();

        // A status depends on two verdicts of the baseline: whether the holds show a lock, and
        // whether they are usually long.
        for (key, lessons) in self.lessons.changes_since(earlier) {
            let old = earlier.baseline(key, Measure::Hold);
            let new = lessons.map(|lessons| &lessons.hold);
            let differs = |test: fn(&Baseline, &Thresholds) -> bool| {
                let [old, new] =
                    [old, new].map(|it| it.is_some_and(|it| test(it, scene.thresholds)));
                old != new
            };

            if differs(Baseline::shows_lock) {
                paths.extend(self.locks.sharing_lessons(key).cloned());
            }
            if differs(Baseline::are_usually_long) {
                with_other_estimates.insert(key);
            }
        }

        // Whether the holds are usually long decides if a hold time is estimated from the
        // directory's stat. Only a lock with waiters has such an estimate, so the other locks are
        // unaffected.
        if !with_other_estimates.is_empty() {
            let contended = self.locks.with_waiters().map(|(path, _)| path);
            let affected =
                contended.filter(|it| with_other_estimates.contains(&family_pattern(it)));
            paths.extend(affected.cloned());
        }

        // Storing a record computes its status again, so the record needs no other change.
        for path in &paths {
            self.change_lock(path, scene, |_| {});
        }
        paths
    }

    /// Whether a lock looks like a mutex, but its clients have behaved as if several could hold it
    /// at once. Its apparent waiters may then be holders.
    pub(crate) fn may_be_shared(&self, lock: &ZnodePath) -> bool {
        let record = self.locks.get(lock);
        record.is_some_and(|record| has_one_holder(&record.detected))
            && self.lessons.is_shared(lock)
    }

    /// Returns the tenure of a lock's first holder.
    pub(crate) fn tenure(&self, lock: &ZnodePath) -> Option<&Tenure> {
        self.locks.track(lock)?.tenures.first()
    }

    pub(crate) fn attempts(&self, lock: &ZnodePath) -> Option<&FailedAttempts> {
        self.locks.track(lock)?.attempts.as_deref()
    }

    pub(crate) fn possible_downgrades(&self, lock: &ZnodePath) -> Option<&OrdSet<Name>> {
        self.locks.track(lock)?.possible_downgrades.as_ref()
    }
}

/// Selects the baseline for the hold of a znode. If several resources share one directory, each
/// resource has its own baseline.
pub(crate) fn hold_key(path: &ZnodePath, lock: &DetectedLock, holder: &ZnodePath) -> BaselineKey {
    let resource = Some(lock.rule.resource(holder)).filter(|label| !label.is_empty());
    let resource = resource.and_then(|label| path.child(label).ok());
    BaselineKey::of_lock(resource.as_ref().unwrap_or(path))
}

/// Returns the first waiter of a semaphore if nothing keeps it from getting a lease, so that it
/// should not be waiting.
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
    if !first.has_stat() || first.mode != LockMode::Lease {
        return None;
    }

    let is_pending = first.state == MemberState::Pending;
    let is_stalled = if is_pending {
        // A Curator client checks its pending lease again whenever another lease is deleted. No
        // lease is created after the pending one, so a later change among the leases was such a
        // deletion.
        let leases = directory.tree.get(&first.path.parent()?)?.stat();
        is_curator && leases.pzxid > first.czxid
    } else {
        // A Curator client creates its lease as soon as it is first in line. A kazoo client does so
        // only if a lease is free, and it counts every child as a lease.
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

/// Returns the lowest limit that any client of a kazoo semaphore may be using. If the limit was
/// edited, running clients still use the old value, which is unknown.
///
/// The limit is the maximum number of leases, which kazoo stores as the data of the directory.
/// After an edit, a limit of 1 is assumed.
fn lowest_limit(directory: &Directory<'_>, lock: &DetectedLock) -> Option<u32> {
    /// kazoo writes the limit right after it has created the directory.
    const MAX_SETUP_MS: u64 = 2_000;

    let limit = lock.rule.capacity(directory)?;
    let stat = directory.znode.stat();
    let is_edited = stat.ctime.millis_until(stat.mtime) > MAX_SETUP_MS;
    Some(if is_edited { limit.min(1) } else { limit })
}
