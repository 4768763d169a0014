//! Updates the record of each lock. Its holders are compared once in each change, and all its parts follow from that step.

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

/// Further holders of a shared lock are followed from when they move up.
pub(crate) const MAX_TENURES: usize = 16;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LockTrack {
    /// Of its first holders, in their order.
    pub(crate) tenures: Vec<Tenure>,
    /// The contenders up to this transaction have waited through a long hold, so they may be standbys. In a rolling restart each of
    /// them leads briefly, which shows neither a lock nor an unstable election.
    pub(crate) standbys_until: Option<Zxid>,
    /// Since when it has had waiters, if the console saw the first one arrive.
    pub(crate) contended_since: Option<Timestamp>,
    /// Whether its counters have told it from an election during the first tenure.
    pub(crate) has_estimate: bool,
    /// During the first tenure.
    pub(crate) attempts: Option<Box<FailedAttempts>>,
    pub(crate) stalled_waiter: Option<Box<StalledWaiter>>,
    /// The readers that may hold it behind a writer.
    pub(crate) possible_downgrades: Option<OrdSet<Name>>,
    /// Only for a hand-written lock.
    pub(crate) labels: Option<Box<Labels>>,
    pub(crate) sharing: Option<Box<Sharing>>,
    /// Only a lock of one znode has watchers.
    pub(crate) watchers: Option<Box<Watchers>>,
    /// `None` if its acquisitions cannot be counted, or may include hidden ones.
    pub(crate) turns: Option<TurnCounter>,
    pub(crate) overload: Option<Box<Overload>>,
    /// Whether the console could not read one of its holders.
    pub(crate) has_had_private_members: bool,
}

/// One holder's hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tenure {
    pub(crate) holder: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) session: Option<SessionId>,
    pub(crate) mode: LockMode,
    queued: Timestamp,
    /// When it acquired the lock, or when it queued if `seen` is false.
    pub(crate) since: Timestamp,
    pub(crate) seen: bool,
    /// When the console first saw it hold the lock. `None` in a recording.
    pub(crate) noticed: Option<Timestamp>,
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

/// What one change has done to one lock.
pub(super) struct LockStep<'a> {
    pub(super) change: &'a Change<'a>,
    pub(super) path: &'a ZnodePath,
    /// `None` if it was idle or unknown.
    pub(super) old_lock: Option<&'a DetectedLock>,
    /// `None` if it is idle or gone.
    pub(super) lock: Option<&'a DetectedLock>,
    pub(super) directory: Option<Directory<'a>>,
    pub(super) before: &'a [Tenure],
    pub(super) after: Vec<Tenure>,
    /// Those whose znode is gone. Others may only have lost their place, because the directory is recognised differently.
    pub(super) released: Vec<&'a Tenure>,
    has_private_holder: bool,
}

impl LockTrack {
    /// An upper bound for the present waits.
    pub(crate) fn contended_ms(&self, now: Timestamp) -> u64 {
        self.contended_since
            .map_or(u64::MAX, |since| since.millis_until(now))
    }

    fn is_unusual(&self) -> bool {
        self.attempts.is_some()
            || self.overload.is_some()
            || self.stalled_waiter.is_some()
            || self.possible_downgrades.is_some()
    }
}

impl Tenure {
    /// `seen_at` is when the console saw it acquire the lock.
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
        // Znodes without a czxid differ in the time at which the console first saw them.
        let may_be_same =
            holder.has_stat() || holder.czxid != Zxid(0) || self.since >= holder.created;
        may_be_same && self.czxid == holder.czxid && self.holder == holder.path
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        (self.czxid, self.since, &self.holder) == (other.czxid, other.since, &other.holder)
    }
}

impl<'a> LockStep<'a> {
    fn new(path: &'a ZnodePath, known: Option<&'a LockTrack>, change: &'a Change<'a>) -> Self {
        let lock = change.catalog.locks.get(path).map(Arc::as_ref);
        let directory = lock.and_then(|_| change.catalog.directory(change.tree, path));
        let before = known.map_or(&[][..], |track| &track.tenures);

        let is_group = lock.is_some_and(|lock| lock.kind == LockKind::Group);
        let holders = lock.zip(directory).map(|(lock, directory)| {
            lock.rule
                .holders(&directory, if is_group { 1 } else { MAX_TENURES })
        });

        let tenure = |holder: Member| {
            if let Some(same) = before.iter().find(|tenure| tenure.is_of(&holder)) {
                return Tenure {
                    since: same.since,
                    seen: same.seen,
                    noticed: same.noticed,
                    ..Tenure::new(holder, None)
                };
            }

            // No event reports a private holder, so a new lock may have been held for a while.
            // A group is recognised only with its second member, and may turn out to be a lock.
            let is_seen = change.is_complete && (holder.has_stat() && !is_group || known.is_some());
            Tenure {
                noticed: Some(change.at),
                ..Tenure::new(holder, is_seen.then_some(change.at))
            }
        };
        let holders = holders.unwrap_or_default();
        let has_private_holder = !holders.iter().all(Member::has_stat);
        let mut after: Vec<Tenure> = holders.into_iter().map(tenure).collect();
        after.shrink_to_fit();

        let has_left = |tenure: &&Tenure| {
            !after.iter().any(|other| other.is_same(tenure))
                && change
                    .tree
                    .get(&tenure.holder)
                    .is_none_or(|znode| znode.stat().czxid != tenure.czxid)
        };
        Self {
            change,
            path,
            old_lock: change.old_catalog.locks.get(path).map(Arc::as_ref),
            lock,
            directory,
            before,
            released: before.iter().filter(has_left).collect(),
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
    /// `idle` is the lock that the console remembers at the path, if the tree shows none.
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

        let mut record = LockRecord::new(path, detected, presence);
        if let Some(earlier) = &earlier {
            record.short_terms = earlier.short_terms;
            record.vacancy.clone_from(&earlier.vacancy);
        }

        let without_past = LockTrack::default();
        let old = known.map_or(&without_past, |record| &record.track);
        let step = LockStep::new(path, known.map(|record| &record.track), change);
        let (turns, mut events) = self.count_turns(&record.detected, &step);
        let gave_up = count_with(&events, TurnOutcome::GaveUp);
        self.clients.observe(&step, &events);

        let sharing = Sharing::after(old.sharing.as_deref(), &step, &events, &mut self.lessons);
        if sharing.is_some() && self.lessons.is_shared(path) {
            doubt_give_ups(&mut events);
        }
        if !change.is_complete {
            let has_contenders = !step.before.is_empty() || !step.after.is_empty();
            events = Vec::from_iter(has_contenders.then_some(TurnEvent::Reinterpreted));
        }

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
        if let Some(count) = acquired {
            self.families.count(path, count, change.at);
        }
    }

    /// Stores a record with its present status, and updates its family. A lock that is gone and has left nothing behind is removed.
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

        let [old, new] = [earlier.as_deref(), record.as_ref()].map(|it| {
            let record = it.filter(|it| it.exists())?;
            Some((record.status.kind, record.may_be_election()))
        });
        if old.zip(new).is_some_and(|(old, new)| old != new) {
            self.add_turns(path, vec![TurnEvent::Reinterpreted]);
        }

        let record = record.map(Arc::new);
        self.locks.set(path, record.as_ref());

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

    /// Does nothing if the path has no record.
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

    /// Removes the record of a free lock. Its directory stays, so its family has not lost a lock.
    pub(crate) fn forget_lock(&mut self, path: &ZnodePath, scene: &Scene<'_>) {
        let family = self.locks.get(path).and_then(|it| it.family.clone());
        self.locks.set(path, None);

        if let Some(pattern) = family {
            self.remove_from_family(&pattern, None, scene.catalog, scene.at);
        }
    }

    /// Renews the statuses that the time, or the lessons since `earlier`, have changed. Returns the paths of those locks.
    pub(crate) fn renew_statuses(
        &mut self,
        earlier: &Lessons,
        scene: &Scene<'_>,
    ) -> BTreeSet<ZnodePath> {
        let mut paths: BTreeSet<ZnodePath> = self.locks.outdated(scene.at).cloned().collect();
        let mut with_other_estimates = BTreeSet::new();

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

        // Only a lock with waiters has an estimate.
        if !with_other_estimates.is_empty() {
            let contended = self.locks.with_waiters().map(|(path, _)| path);
            let affected =
                contended.filter(|it| with_other_estimates.contains(&family_pattern(it)));
            paths.extend(affected.cloned());
        }

        for path in &paths {
            self.change_lock(path, scene, |_| {});
        }
        paths
    }

    /// Whether the turns at a lock contradict its layout, so that its waiters may be holders.
    pub(crate) fn may_be_shared(&self, lock: &ZnodePath) -> bool {
        let record = self.locks.get(lock);
        record.is_some_and(|record| has_one_holder(&record.detected))
            && self.lessons.is_shared(lock)
    }

    /// That of the first holder.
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

/// Selects the baseline for the hold of a znode. Each resource of a shared directory has its own.
pub(crate) fn hold_key(path: &ZnodePath, lock: &DetectedLock, holder: &ZnodePath) -> BaselineKey {
    let resource = Some(lock.rule.resource(holder)).filter(|label| !label.is_empty());
    let resource = resource.and_then(|label| path.child(label).ok());
    BaselineKey::of_lock(resource.as_ref().unwrap_or(path))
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
    if !first.has_stat() || first.mode != LockMode::Lease {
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
