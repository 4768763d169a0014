//! Clients that keep trying to acquire a lock from the same holder, and give up.

use imbl::OrdSet;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{LockKind, Member, MemberState, SessionId, Timestamp, ZnodePath};

use super::LockStep;
use super::{Change, LockTrack};
use crate::recognize::holders::HolderRule;
use crate::saturating_u32;

const MIN_ATTEMPTS: u32 = 3;
/// Closer deletions count as one: a process may end with many waiters, and the mirror may read those of earlier holders late.
const MIN_INTERVAL_MS: u64 = 1_000;
/// A waiter that leaves after this long may be a standby that restarts. If it was blocked, its wait had a finding of its own.
const MIN_STANDBY_MS: u64 = 120_000;

/// A client that stays for a second has waited. Its timeout starts before its znode exists, and the mirror reads that a little later.
pub(crate) const MIN_WAIT_MS: u64 = 800;

/// The longest pause after which a client is expected to try again.
const MAX_PAUSE_MS: u64 = 3_600_000;

/// The contenders that have left during one tenure without holding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailedAttempts {
    count: u32,
    first: Timestamp,
    last: Timestamp,
    /// The longest time between two of them. Clients may back off, or all try at about the same time.
    interval_ms: u64,
    /// One client that skips its run is not blocked.
    recur: bool,
    pub(crate) timeouts: Option<Timeouts>,
}

/// Those of the contenders that waited before they gave up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// When the first of them began to wait.
    pub(crate) since: Timestamp,
    /// At least 1.
    pub(crate) client_count: u32,
    sessions: OrdSet<Option<SessionId>>,
}

impl Timeouts {
    const MAX_SESSIONS: usize = 1_000;

    fn new(since: Timestamp, client_count: u32) -> Self {
        Self {
            since,
            client_count,
            sessions: OrdSet::new(),
        }
    }

    fn add(&mut self, waiter: &Member) {
        self.since = self.since.min(waiter.created);
        if self.sessions.len() < Self::MAX_SESSIONS {
            self.sessions.insert(waiter.session);
            self.client_count = saturating_u32(self.sessions.len());
        }
    }
}

impl FailedAttempts {
    pub(crate) fn recorded(since: Timestamp, timed_out: u32) -> Self {
        Self {
            count: MIN_ATTEMPTS,
            first: since,
            last: since,
            interval_ms: 0,
            recur: true,
            timeouts: (timed_out > 0).then(|| Timeouts::new(since, timed_out)),
        }
    }

    /// `gave_up` counts the attempts that have failed in this step. `None` after a new first holder.
    pub(super) fn after(track: &LockTrack, step: &LockStep<'_>, gave_up: u32) -> Option<Self> {
        let LockStep { path, change, .. } = *step;
        if !stays_taken(step) {
            return None;
        }
        let known = track.attempts.as_deref();

        // The console's clock may differ from ZooKeeper's.
        let contended_ms = track.contended_ms(change.at);
        let gone = ended_waiters(path, change);
        let waited_ms = |waiter: &Member| waiter.created.millis_until(change.at).min(contended_ms);
        let longest_wait_ms = gone.iter().map(waited_ms).max();

        let mut attempts = known.cloned().unwrap_or(Self {
            count: 0,
            first: change.at,
            last: change.at,
            interval_ms: 0,
            recur: false,
            timeouts: None,
        });
        for waiter in gone
            .iter()
            .filter(|waiter| waited_ms(waiter) >= MIN_WAIT_MS)
        {
            attempts
                .timeouts
                .get_or_insert_with(|| Timeouts::new(waiter.created, 1))
                .add(waiter);
        }

        if gave_up > 0 {
            attempts.add(change);
        }
        if longest_wait_ms >= Some(MIN_STANDBY_MS) {
            attempts.count = 1;
        }

        (attempts.count > 0 || attempts.timeouts.is_some()).then_some(attempts)
    }

    fn add(&mut self, change: &Change<'_>) {
        let interval_ms = self.last.millis_until(change.at);
        if self.count > 0 && interval_ms < MIN_INTERVAL_MS {
            return;
        }

        self.count = self.count.saturating_add(1);
        self.last = change.at;
        self.interval_ms = self.interval_ms.max(interval_ms);

        self.recur = self.first.millis_until(change.at) / 1_000 >= change.thresholds.waiting.info;
    }

    /// What is left when the attempts [have stopped](Self::have_stopped): they count from the first again if another follows.
    pub(crate) fn after_pause(&self) -> Option<Self> {
        self.recur.then(|| Self {
            recur: false,
            ..self.clone()
        })
    }

    /// When the first attempt failed. `None` unless they recur. Counters need three, because they may lag behind the last holder.
    pub(crate) fn repeated_since(&self) -> Option<Timestamp> {
        (self.recur && self.count >= MIN_ATTEMPTS).then_some(self.first)
    }

    pub(crate) fn recurring_timeouts(&self) -> Option<&Timeouts> {
        self.timeouts.as_ref().filter(|_| self.recur)
    }

    /// Whether three attempts are overdue.
    pub(crate) fn have_stopped(&self, now: Timestamp) -> bool {
        const MIN_PAUSE_MS: u64 = 120_000;

        let pause_ms = if self.recur {
            self.interval_ms.saturating_mul(3)
        } else {
            MAX_PAUSE_MS
        };
        self.last.millis_until(now) > pause_ms.clamp(MIN_PAUSE_MS, MAX_PAUSE_MS)
    }
}

/// False if failed attempts leave no trace or are no fault, and if a semaphore has room or has changed hands.
fn stays_taken(step: &LockStep<'_>) -> bool {
    let Some(lock) = step.lock.filter(|_| step.keeps_first_holder()) else {
        return false;
    };
    let is_lock = matches!(
        lock.kind,
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore
    );

    let is_taken = match lock.rule {
        HolderRule::ReadWrite { .. } => true,
        HolderRule::SeveralLibraries => lock.counts.held_by == 1,
        HolderRule::FirstFew { .. } | HolderRule::KazooSemaphore => {
            lock.capacity.is_some_and(|it| lock.counts.held_by >= it) && step.keeps_all_holders()
        }
        // Its capacity is not stored.
        HolderRule::CuratorSemaphore => step.keeps_all_holders(),
        _ => step.after.first().is_some_and(|it| step.is_exclusive(it)),
    };
    is_lock && is_taken && !lock.recipe.is_probed
}

/// The waiters whose znodes were deleted in this change.
pub(super) fn ended_waiters(path: &ZnodePath, change: &Change<'_>) -> Vec<Member> {
    let lock = change.old_catalog.locks.get(path);
    let Some(lock) = lock.filter(|lock| lock.counts.waiter_count > 0) else {
        return Vec::new();
    };
    let Some(directory) = change.old_catalog.directory(change.old_tree, path) else {
        return Vec::new();
    };

    let parts = lock.rule.directories(path);
    let deleted = parts.iter().flat_map(|part| deleted_children(part, change));
    let members = deleted.filter_map(|znode| lock.rule.member(&directory, &znode));
    let waiters = members.filter(|member| member.state != MemberState::Holding);
    waiters.collect()
}

fn deleted_children(directory: &ZnodePath, change: &Change<'_>) -> Vec<ZnodePath> {
    let Some(before) = change.old_tree.get(directory) else {
        return Vec::new();
    };
    // The server may have deleted a container together with its last child.
    let Some(after) = change.tree.get(directory) else {
        let names = before.children().map(|(name, _)| name);
        return names
            .filter_map(|name| directory.child(name).ok())
            .collect();
    };

    let differences = before.child_map().diff(after.child_map());
    let deleted = differences.filter_map(|difference| match difference {
        DiffItem::Remove(name, _) => directory.child(name).ok(),
        DiffItem::Add(..) | DiffItem::Update { .. } => None,
    });
    deleted.collect()
}
