//! Follows the clients that keep trying to acquire a lock and giving up, while the same holder
//! keeps it.

use imbl::OrdSet;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{LockKind, Member, MemberState, SessionId, Timestamp, ZnodePath};

use super::LockStep;
use super::{Change, LockTrack};
use crate::recognize::holders::HolderRule;
use crate::saturating_u32;

const MIN_ATTEMPTS: u32 = 3;
/// Deletions that are closer together than this count as one attempt. A process may exit with many
/// waiters, and the mirror may be late in reading the waiters of earlier holders.
const MIN_INTERVAL_MS: u64 = 1_000;
/// A waiter that leaves after this long may be a standby that restarts, so the count starts again.
/// If it was really blocked, its long wait has already been reported.
const MIN_STANDBY_MS: u64 = 120_000;

/// The minimum stay of a contender that counts as having waited. It is a little below a second,
/// because a client's timeout starts before its znode exists, and the mirror reads the znode later
/// still.
pub(crate) const MIN_WAIT_MS: u64 = 800;

/// The longest pause after which a client is expected to try again.
const MAX_PAUSE_MS: u64 = 3_600_000;

/// The attempts that have failed while one holder has kept the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailedAttempts {
    count: u32,
    first: Timestamp,
    last: Timestamp,
    /// The longest time between two failed attempts. Clients may back off, or all try at about the
    /// same time.
    interval_ms: u64,
    /// Whether the attempts have gone on for long enough to count as recurring. A client that
    /// merely skips one run is not blocked.
    recur: bool,
    pub(crate) timeouts: Option<Timeouts>,
}

/// The failed attempts in which a contender waited before it gave up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// The time at which the first of these contenders began to wait.
    pub(crate) since: Timestamp,
    /// The number of clients that have timed out, which is at least 1.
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
    /// Restores recurring attempts from a recording, which has only their start and the number of
    /// clients that timed out.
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

    /// Returns the failed attempts after a step, in which `gave_up` more have failed. Returns
    /// `None` if there are none, or if the first holder has changed.
    pub(super) fn after(track: &LockTrack, step: &LockStep<'_>, gave_up: u32) -> Option<Self> {
        let LockStep { path, change, .. } = *step;
        if !stays_taken(step) {
            return None;
        }
        let known = track.attempts.as_deref();

        // The console's clock may differ from ZooKeeper's, so each wait is capped at the time for
        // which the lock has had waiters.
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

    /// Returns the state to keep once the attempts [have stopped](Self::have_stopped). They no
    /// longer count as recurring, but if another attempt fails, they count again from the first
    /// one.
    pub(crate) fn after_pause(&self) -> Option<Self> {
        self.recur.then(|| Self {
            recur: false,
            ..self.clone()
        })
    }

    /// Returns the time of the first failed attempt, if the attempts recur. At least three are
    /// needed, because the directory's counters may still be catching up with the previous holder.
    pub(crate) fn repeated_since(&self) -> Option<Timestamp> {
        (self.recur && self.count >= MIN_ATTEMPTS).then_some(self.first)
    }

    pub(crate) fn recurring_timeouts(&self) -> Option<&Timeouts> {
        self.timeouts.as_ref().filter(|_| self.recur)
    }

    /// Whether clients have stopped trying. For recurring attempts, that is after three times their
    /// longest interval.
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

/// Whether the lock has stayed fully taken by the same holders. It is also false for locks whose
/// failed attempts leave no trace or are expected.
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
        // Curator does not store the capacity, so only the holders can be compared.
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
