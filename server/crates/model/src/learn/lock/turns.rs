//! Decides how each turn at a lock ends: the contender acquires the lock or gives up, or the
//! outcome is unknown. Rates, warnings, timelines and the sums of contention all take their counts
//! from here.
//!
//! Many contenders exist too briefly to appear in any revision. They are still counted, because the
//! stat of a directory tells how many children were deleted.

use std::sync::Arc;

use imbl::ordmap::DiffItem;
use zooscope_protocol::{LockKind, LockMode, Member, MemberState, Timestamp, ZnodePath, Zxid};

use self::missed::Deletions;
use self::semaphore::Leases;
use super::{Change, LockStep, MAX_TENURES, Observations, Tenure};
use crate::learn::rate_meter::RateMeter;
use crate::recognize::catalog::is_left_over;
use crate::recognize::holders::{HolderRule, blocks};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedLock;
use crate::tree::{Tree, Znode};

mod missed;
mod semaphore;

/// How long after its creation the mirror may read a znode.
const MAX_READ_DELAY_MS: u64 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TurnOutcome {
    Acquired,
    GaveUp,
    /// The outcome cannot be told, because the lock was taken for only part of the time in which
    /// the contender may have existed.
    Unknown,
}

/// A turn that the recorder must store as a count, because the recorded znodes do not show its
/// outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CountedTurn {
    /// The contender came and went without appearing in any revision.
    Missed(TurnOutcome),
    /// A waiter has left without the lock.
    SeenGiveUp,
}

/// What one change has done to a turn. Waits are in milliseconds, and are `None` if they cannot be
/// seen.
#[derive(Debug, Clone)]
pub(crate) enum TurnEvent {
    WaitBegan(Box<Member>),
    /// The wait has turned into a hold, or into the lease of a semaphore. This event counts no
    /// turn, because a later event does.
    WaitContinues(ZnodePath),
    /// A waiter has left before any revision showed it as a holder.
    Left {
        waiter: Box<Member>,
        outcome: TurnOutcome,
        waited_ms: u64,
    },
    HoldBegan {
        holder: Box<Member>,
        waited_ms: Option<u64>,
    },
    /// A holder has left. `held_ms` is known only for the first holders of a lock.
    HoldEnded {
        holder: ZnodePath,
        held_ms: Option<u64>,
    },
    /// Contenders have come and gone before the mirror could read them.
    Missed {
        outcome: TurnOutcome,
        count: u32,
    },
    /// The kind of the lock or its contenders have changed in a way that the other events do not
    /// describe.
    Reinterpreted,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Acquisitions {
    /// The rate of acquisitions across all locks. It is `None` until the mirror is live, and if the
    /// policy may hide locks from the caller.
    pub(crate) total: Option<RateMeter>,
    /// The time since which the mirror has been live, or `None` while it is not.
    pub(crate) live_since: Option<Timestamp>,
    /// The last time at which the meter of any lock was started or counted an acquisition.
    pub(crate) last_change: Option<Timestamp>,
}

/// Follows the turns at a lock whose contenders are the children of a directory.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TurnCounter {
    pub(crate) acquisitions: RateMeter,
    deletions: Deletions,
    /// The console's clock minus ZooKeeper's clock, estimated from the times at which waiters
    /// appear.
    clock_offset_ms: i32,
    /// The state of a semaphore whose waiters queue in an inner lock. It is `None` for all other
    /// locks.
    leases: Option<Box<Leases>>,
}

/// The events of one lock in one change.
struct Turns<'a> {
    step: &'a LockStep<'a>,
    clock_offset_ms: i32,
    /// An upper bound for the waits that end now.
    contended_ms: u64,
    events: Vec<TurnEvent>,
}

/// The children that one change has deleted from a directory and created in it, each list in the
/// order of creation.
#[derive(Default)]
struct Children {
    deleted: Vec<ZnodePath>,
    created: Vec<ZnodePath>,
}

impl TurnEvent {
    /// The outcome and the number of the turns that this event decides.
    pub(crate) fn count(&self) -> Option<(TurnOutcome, u32)> {
        match *self {
            Self::HoldBegan { .. } => Some((TurnOutcome::Acquired, 1)),
            Self::Left { outcome, .. } => Some((outcome, 1)),
            Self::Missed { outcome, count } => Some((outcome, count)),
            Self::WaitBegan(_)
            | Self::WaitContinues(_)
            | Self::HoldEnded { .. }
            | Self::Reinterpreted => None,
        }
    }
}

pub(super) fn count_with(events: &[TurnEvent], wanted: TurnOutcome) -> u32 {
    let counts = events.iter().filter_map(TurnEvent::count);
    counts
        .filter(|(outcome, _)| *outcome == wanted)
        .fold(0, |sum, (_, count)| sum.saturating_add(count))
}

/// Whether clients take turns at a lock of this kind. A standby in an election is not blocked.
pub(crate) fn has_turns(kind: LockKind) -> bool {
    match kind {
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore | LockKind::Lease => true,
        LockKind::Election | LockKind::Barrier | LockKind::Group => false,
    }
}

impl Acquisitions {
    pub(crate) fn observe_status(&mut self, is_live: bool, at: Timestamp) {
        if !is_live {
            self.live_since = None;
        } else if self.live_since.is_none() {
            self.live_since = Some(at);
            self.total.get_or_insert(RateMeter::new(at));
            self.last_change = self.last_change.map(|_| at);
        }
    }

    /// Acquisitions per second. `None` if they have not been measured.
    pub(crate) fn rate(&self, meter: Option<&RateMeter>, now: Timestamp) -> Option<f64> {
        meter?.rate(self.live_since?, now)
    }

    /// Whether any rate may differ between two times even though the tree has not changed.
    pub(crate) fn are_outdated(&self, before: Timestamp, after: Timestamp) -> bool {
        self.last_change
            .is_some_and(|last| RateMeter::may_differ(last, before, after))
    }
}

impl Observations {
    /// Guesses that a used but empty directory is a free lock, if many of its siblings are locks.
    /// Its holder must have come and gone before the mirror could see it.
    pub(crate) fn unseen_member(
        &self,
        path: &ZnodePath,
        change: &Change<'_>,
    ) -> Option<Arc<DetectedLock>> {
        change.tree.get(path).filter(|znode| is_left_over(znode))?;
        let family = self.folded_family_at(path, change.catalog, change.at)?;

        let lock = &family.example;
        let is_plain = matches!(
            lock.rule,
            HolderRule::First { .. } | HolderRule::ReadWrite { .. }
        );
        (is_plain && lock.recipe.declared.is_none()).then(|| Arc::clone(lock))
    }

    /// Returns the lock's counter, and the turn events of this change. There is a counter only if
    /// the recipe lets the console count all acquisitions.
    ///
    /// `lock` may be idle or gone. After a gap in the mirror, the events only sum up what the
    /// directory's counters show about that gap.
    pub(super) fn count_turns(
        &mut self,
        lock: &DetectedLock,
        step: &LockStep<'_>,
    ) -> (Option<TurnCounter>, Vec<TurnEvent>) {
        let LockStep { path, change, .. } = *step;
        let known = self.locks.get(path);

        // A path that looks like an election in the tree also counts if its recent holds have shown
        // that it is a lock.
        let is_counted = has_turns(lock.kind)
            || known.is_some_and(|it| it.detected.kind == lock.kind && has_turns(it.status.kind));
        if !is_counted || lock.rule == HolderRule::Listed {
            return (None, Vec::new());
        }

        let earlier = known.and_then(|record| record.track.turns.as_ref());
        let is_new = earlier.is_none();
        let mut turns = Turns {
            step,
            clock_offset_ms: earlier.map_or(0, |counter| counter.clock_offset_ms),
            contended_ms: known.map_or(0, |record| record.track.contended_ms(change.at)),
            events: Vec::new(),
        };

        let mut counter = counted_directory(path, lock.rule).map(|directory| {
            let counter = earlier.cloned().unwrap_or_else(|| TurnCounter {
                acquisitions: RateMeter::new(change.at),
                deletions: Deletions::start(&directory, change, self.counts_from_creation(step)),
                clock_offset_ms: 0,
                leases: None,
            });
            (directory, counter)
        });
        match &mut counter {
            Some((directory, counter)) => turns.follow_directory(lock, directory, counter),
            None => turns.follow_single_znode(),
        }

        let mut counter = counter.map(|(_, counter)| counter);
        let acquired = match change.is_complete {
            true => count_with(&turns.events, TurnOutcome::Acquired),
            false => 0,
        };
        let meters = counter.iter_mut().map(|counter| &mut counter.acquisitions);
        if acquired > 0 {
            for meter in meters.chain(&mut self.acquisitions.total) {
                meter.add(acquired, change.at);
            }
        }
        if acquired > 0 || is_new && counter.is_some() {
            self.acquisitions.last_change = Some(change.at);
        }

        (counter, turns.events)
    }

    /// Whether a newly recognised lock also counts the contenders that came and went before it was
    /// recognised. It does so if its directory was created within the last minute, while the
    /// console was watching. Locks of large families are excluded, because the console may have
    /// counted their contenders before and then forgotten the lock.
    fn counts_from_creation(&self, step: &LockStep<'_>) -> bool {
        const MAX_AGE_MS: u64 = 60_000;

        let LockStep { path, change, .. } = *step;
        let created = change.tree.get(path).map(|znode| znode.stat().ctime);
        let is_young = created
            .zip(self.acquisitions.live_since)
            .is_some_and(|(created, live)| {
                live < created && created.millis_until(change.at) <= MAX_AGE_MS
            });

        is_young
            && self.locks.get(path).is_none()
            && self
                .folded_family_at(path, change.catalog, change.at)
                .is_none()
    }

    /// Publishes the events with this revision.
    pub(super) fn add_turns(&mut self, lock: &ZnodePath, events: Vec<TurnEvent>) {
        if !events.is_empty() && self.acquisitions.live_since.is_some() {
            Arc::make_mut(&mut self.turns).push((lock.clone(), events));
        }
    }
}

impl Turns<'_> {
    fn follow_single_znode(&mut self) {
        let step = self.step;
        for tenure in &step.released {
            self.end_hold(&tenure.holder);
        }

        for tenure in step.new_tenures().filter(|tenure| tenure.seen) {
            if let Some(holder) = step.member(&tenure.holder) {
                self.begin_hold(holder, None);
            }
        }
    }

    /// Creates the events for a lock whose `directory` has one child for each hold. The contenders
    /// that the mirror has seen come first, and then those that only the directory's stat shows.
    fn follow_directory(
        &mut self,
        lock: &DetectedLock,
        directory: &ZnodePath,
        counter: &mut TurnCounter,
    ) {
        let step = self.step;
        let children = Children::of(directory, step.change);

        match lock.rule.request_directory(step.path) {
            Some(line) => {
                let leases = counter
                    .leases
                    .get_or_insert_with(|| Box::new(Leases::start(&line, step)));
                leases.follow(lock, &line, &children, self);
            }
            None => {
                counter.leases = None;
                if step.change.is_complete {
                    self.follow_contenders(&children);
                }
            }
        }

        let capacity = counter.capacity(lock);
        let missed = counter
            .deletions
            .count(directory, &children, step, capacity);
        self.events.extend(missed.map(|missed| TurnEvent::Missed {
            outcome: missed.outcome(step, capacity),
            count: missed.count,
        }));
        counter.clock_offset_ms = self.clock_offset_ms;
    }

    /// Creates the events for the contenders that have left, moved up or arrived. Departures come
    /// first, because a successor may have the same name.
    fn follow_contenders(&mut self, children: &Children) {
        let step = self.step;

        if let Some(old_member) = step.old_members() {
            let mut blockers = None;
            for member in children.deleted.iter().filter_map(&old_member) {
                if step.turns_all_away() {
                    self.leave(TurnOutcome::GaveUp, member);
                } else if member.state == MemberState::Holding {
                    self.end_hold(&member.path);
                } else {
                    let blockers = blockers.get_or_insert_with(|| step.front());
                    self.leave(outcome_of_waiter(&member, blockers, step), member);
                }
            }

            let candidates = step.possible_new_holders().into_iter();
            for waiter in candidates.filter_map(|path| old_member(&path)) {
                let holder = step.member(&waiter.path).filter(|member| {
                    member.state == MemberState::Holding && member.czxid == waiter.czxid
                });
                if let Some(holder) = holder.filter(|_| waiter.state == MemberState::Waiting) {
                    let waited_ms = self.waited_ms(&waiter);
                    self.events.push(TurnEvent::WaitContinues(waiter.path));
                    self.begin_hold(holder, Some(waited_ms));
                }
            }
        }

        for member in children.created.iter().filter_map(|path| step.member(path)) {
            match member.state {
                MemberState::Holding if step.turns_all_away() => {}
                MemberState::Holding => self.begin_hold(member, Some(0)),
                MemberState::Waiting | MemberState::Pending => self.begin_wait(member),
                MemberState::Present => {}
            }
        }
    }

    fn begin_wait(&mut self, waiter: Member) {
        // The difference between now and the waiter's creation time is the offset between the two
        // clocks, plus the delay with which the mirror has read the znode. That delay varies, so
        // the lowest difference is the best estimate of the offset. A higher difference raises the
        // estimate by only an eighth of the gap, in case a clock was adjusted. The estimate starts
        // again with the first waiter of each new line.
        let difference = self.step.change.at.0.saturating_sub(waiter.created.0);
        let offset = i64::from(self.clock_offset_ms);
        let offset = match self.step.had_waiters() && offset < difference {
            true => offset + (difference - offset) / 8,
            false => difference,
        };

        self.clock_offset_ms = offset.try_into().unwrap_or(0);
        self.events.push(TurnEvent::WaitBegan(Box::new(waiter)));
    }

    /// Returns how long a waiter has waited, by the console's clock. The result is capped at the
    /// time for which the lock has had waiters.
    fn waited_ms(&self, waiter: &Member) -> u64 {
        let joined = Timestamp(waiter.created.0.saturating_add(self.clock_offset_ms.into()));
        joined
            .millis_until(self.step.change.at)
            .min(self.contended_ms)
    }

    fn leave(&mut self, outcome: TurnOutcome, waiter: Member) {
        self.events.push(TurnEvent::Left {
            outcome,
            waited_ms: self.waited_ms(&waiter),
            waiter: Box::new(waiter),
        });
    }

    fn begin_hold(&mut self, holder: Member, waited_ms: Option<u64>) {
        let holder = Box::new(holder);
        self.events.push(TurnEvent::HoldBegan { holder, waited_ms });
    }

    fn end_hold(&mut self, holder: &ZnodePath) {
        let mut released = self.step.released.iter();
        let tenure = released.find(|tenure| tenure.seen && tenure.holder == *holder);
        self.events.push(TurnEvent::HoldEnded {
            holder: holder.clone(),
            held_ms: tenure.map(|tenure| tenure.since.millis_until(self.step.change.at)),
        });
    }
}

impl TurnCounter {
    /// The number of holders that fill the lock. Curator's semaphore shows it only while a client
    /// waits.
    pub(crate) fn capacity(&self, lock: &DetectedLock) -> Option<u32> {
        match lock.rule {
            HolderRule::CuratorSemaphore => self.leases.as_ref()?.capacity,
            _ => lock.capacity,
        }
    }
}

impl LockStep<'_> {
    fn member(&self, path: &ZnodePath) -> Option<Member> {
        self.lock?.rule.member(&self.directory?, path)
    }

    fn old_members(&self) -> Option<impl Fn(&ZnodePath) -> Option<Member> + use<'_>> {
        let change = self.change;
        let directory = change.old_catalog.directory(change.old_tree, self.path)?;
        self.old_lock?.rule.member_finder(&directory)
    }

    fn had_waiters(&self) -> bool {
        self.old_lock
            .is_some_and(|lock| lock.counts.waiter_count > 0)
    }

    fn new_tenures(&self) -> impl Iterator<Item = &Tenure> {
        let is_new = |tenure: &&Tenure| !self.before.iter().any(|old| old.is_same(tenure));
        self.after.iter().filter(is_new)
    }

    /// Returns the first holders and the first waiter. Every other waiter is blocked by one of
    /// these.
    fn front(&self) -> Vec<Member> {
        let Some((lock, directory)) = self.lock.zip(self.directory) else {
            return Vec::new();
        };

        let mut front = lock.rule.holders(&directory, MAX_TENURES);
        front.extend(lock.rule.waiters(&directory, 1));
        front
    }

    /// Returns the znodes that may have changed from waiters to holders. The new tenures are not
    /// always enough, because only the first holders have one.
    fn possible_new_holders(&self) -> Vec<ZnodePath> {
        let Some(lock) = self.lock.filter(|_| self.had_waiters()) else {
            return Vec::new();
        };
        if self.after.len() >= lock.counts.held_by as usize {
            let new = self.new_tenures();
            return new.map(|tenure| tenure.holder.clone()).collect();
        }

        let change = self.change;
        let old_directory = change.old_catalog.directory(change.old_tree, self.path);
        let Some((old_lock, old_directory)) = self.old_lock.zip(old_directory) else {
            return Vec::new();
        };
        let still_waits = |waiter: &Member| {
            let member = self.member(&waiter.path);
            member.is_some_and(|member| member.state != MemberState::Holding)
        };
        old_lock.rule.served_waiters(&old_directory, still_waits)
    }

    /// Whether every new contender is turned away at once. This happens with Hive, which has no
    /// waiters: a client that finds an exclusive holder deletes its own znode again.
    fn turns_all_away(&self) -> bool {
        let has_no_line = self
            .lock
            .is_some_and(|it| matches!(it.rule, HolderRule::All(_)));
        has_no_line
            && self.keeps_first_holder()
            && self.after.first().is_some_and(|it| self.is_exclusive(it))
    }

    /// Whether a holder keeps all other clients out.
    pub(super) fn is_exclusive(&self, holder: &Tenure) -> bool {
        match self.lock.map(|lock| (lock.rule, lock.counts.held_by)) {
            Some((HolderRule::First { .. }, _)) => true,
            Some((HolderRule::ReadWrite { .. }, _) | (HolderRule::SeveralLibraries, 1)) => {
                holder.mode != LockMode::Read
            }
            // Hive's `SEMI_SHARED` mode admits readers, so only `EXCLUSIVE` counts.
            Some((HolderRule::All(MemberKind::HiveLock), _)) => {
                holder.holder.name().starts_with("LOCK-EXCLUSIVE-")
            }
            _ => false,
        }
    }
}

/// A waiter has given up if a contender that blocked it is still there. Otherwise it has had its
/// turn, too briefly to be seen.
fn outcome_of_waiter(waiter: &Member, front: &[Member], step: &LockStep<'_>) -> TurnOutcome {
    let is_ahead = |other: &&Member| other.order(waiter).is_lt();
    let is_blocked = match step.lock.map(|lock| lock.rule) {
        None => false,
        Some(HolderRule::FirstFew { capacity, .. }) => {
            let needed = (capacity as usize).min(MAX_TENURES);
            front.iter().filter(is_ahead).count() >= needed
        }
        Some(rule) => {
            let shares_resource =
                |other: &Member| rule.resource(&other.path) == rule.resource(&waiter.path);
            let predecessor = waiter.waits_for.as_ref();

            predecessor.is_some_and(|path| step.change.tree.get(path).is_some())
                || (front.iter()).any(|other| shares_resource(other) && blocks(other, waiter))
        }
    };

    // The end of a session deletes its holder and its waiting threads at once. So a waiter that has
    // left together with a holder of its own session may never have had the lock.
    let has_left_with_holder = step.released.iter().any(|holder| {
        holder.session == waiter.session
            && holder.since.millis_until(step.change.at) > MAX_READ_DELAY_MS
    });

    match (is_blocked, has_left_with_holder) {
        (true, _) => TurnOutcome::GaveUp,
        (false, true) => TurnOutcome::Unknown,
        (false, false) => TurnOutcome::Acquired,
    }
}

/// The directory that has one child for each hold. `None` if the recipe has no such directory.
fn counted_directory(path: &ZnodePath, rule: HolderRule) -> Option<ZnodePath> {
    match rule {
        HolderRule::First { .. }
        | HolderRule::SeveralLibraries
        | HolderRule::FirstOfLabel
        | HolderRule::ReadWrite { .. }
        | HolderRule::FirstFew { .. }
        | HolderRule::All(_)
        | HolderRule::KazooSemaphore => Some(path.clone()),
        HolderRule::CuratorSemaphore => path.child("leases").ok(),
        HolderRule::Group(_)
        | HolderRule::Registrations
        | HolderRule::Barrier(_)
        | HolderRule::Listed
        | HolderRule::Znode { .. }
        | HolderRule::Child { .. } => None,
    }
}

impl Children {
    /// Compares the children of a directory in both trees, in time linear in the difference. The
    /// result is empty after a gap in the mirror, because the single changes were not seen.
    fn of(directory: &ZnodePath, change: &Change<'_>) -> Self {
        if !change.is_complete {
            return Self::default();
        }

        let czxid = |znode: &Znode| znode.stat().czxid;
        let all = |znode: &Znode| {
            let children = znode.children();
            Vec::from_iter(children.map(|(name, child)| (czxid(child), directory.child(name).ok())))
        };

        // The server may have deleted a container together with its last child.
        let [old, new] = [change.old_tree, change.tree].map(|tree: &Tree| tree.get(directory));
        let Some((old, new)) = old.zip(new) else {
            return Self {
                deleted: by_creation(old.map(all).unwrap_or_default()),
                created: by_creation(new.map(all).unwrap_or_default()),
            };
        };

        let (mut deleted, mut created) = (Vec::new(), Vec::new());
        for difference in old.child_map().diff(new.child_map()) {
            let (name, old, new) = match difference {
                DiffItem::Remove(name, old) => (name, Some(old), None),
                DiffItem::Add(name, new) => (name, None, Some(new)),
                DiffItem::Update { old, new } => (new.0, Some(old.1), Some(new.1)),
            };

            let [old, new] = [old, new].map(|child| Some(czxid(child?.znode())));
            if old != new {
                deleted.extend(old.map(|czxid| (czxid, directory.child(name).ok())));
                created.extend(new.map(|czxid| (czxid, directory.child(name).ok())));
            }
        }

        Self {
            deleted: by_creation(deleted),
            created: by_creation(created),
        }
    }
}

fn by_creation(mut children: Vec<(Zxid, Option<ZnodePath>)>) -> Vec<ZnodePath> {
    children.sort_unstable();
    children.into_iter().filter_map(|(_, path)| path).collect()
}
