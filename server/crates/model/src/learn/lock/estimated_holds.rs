//! Estimates the usual hold of a lock from the stats of its directory, which also cover the time
//! before the console started.
//!
//! The holder's sequence number counts the attempts before it. The creation times of the directory
//! and of the holder say how long those attempts took. But not every attempt is a hold: restarts of
//! candidates and clients that give up count, too.

use zooscope_protocol::Timestamp;

use crate::learn::Tenure;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::Directory;
use crate::recognize::recipes::DetectedLock;
use crate::tree::thresholds::Thresholds;

/// The minimum number of past attempts per present contender. Fewer attempts may just be a few
/// deployments of the same daemons.
const MIN_ROUNDS: u64 = 10;
/// A lock counts as stopped when its line has stood still for this many times as long as the
/// earlier pace would explain.
const SLOWDOWN: u64 = 4;
/// A number of contenders that most elections do not reach.
const CROWD: u64 = 10;

/// What the stats of a lock's directory and of its first two contenders say about its past.
#[derive(Debug)]
struct Past {
    /// The number of attempts before that of the holder.
    attempts: u64,
    /// The time between the creation of the directory and the creation of the holder.
    duration_ms: u64,
    /// The number of transactions in the whole ensemble between the creation of the directory and
    /// its last change.
    transactions: u64,
    /// The number of present contenders, including the holder.
    contenders: u64,
    /// The number of contenders that came after the holder and have left again.
    abandoned: u64,
    holder_created: Timestamp,
    waiter_created: Timestamp,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Estimate {
    /// An upper bound for the mean hold.
    pub(crate) hold_ms: u32,
    /// The time from which the lock counts as stopped. Until then, its contenders may be the
    /// standbys of an election.
    pub(crate) valid_from: Timestamp,
}

/// Whether a lock could have an estimate. This cheap test rules out most locks without reading the
/// tree.
pub(crate) fn may_have_estimate(lock: &DetectedLock) -> bool {
    let waiters = u64::from(lock.counts.waiter_count);
    waiters > 0 && u64::from(lock.children_created) > MIN_ROUNDS * waiters
}

/// Estimates the hold of a lock that used to be busy. Returns `None` unless the counters show that
/// it is a lock and not an election.
///
/// `was_lock` means that the counters have already shown this earlier in the same tenure. That
/// verdict stands, because waiters that have come or gone since then say nothing about the past.
pub(crate) fn estimate_hold(
    directory: &Directory<'_>,
    lock: &DetectedLock,
    tenure: &Tenure,
    was_lock: bool,
    thresholds: &Thresholds,
) -> Option<Estimate> {
    let past = Past::of(directory, lock)?;

    // If the console saw the holder wait for long, the holder may have been the standby of an
    // election, so the counters are not trusted.
    let short_ms = thresholds.short_hold_ms();
    let has_waited_long = past.holder_created.millis_until(tenure.since) >= short_ms;

    let is_lock =
        was_lock || !has_waited_long && past.was_busy(short_ms) && past.rules_out_restarts();
    is_lock.then(|| Estimate {
        hold_ms: round_up(past.interval_ms()),
        valid_from: past.stopped_from(thresholds),
    })
}

impl Past {
    fn of(directory: &Directory<'_>, lock: &DetectedLock) -> Option<Self> {
        if !matches!(lock.rule, HolderRule::First { .. }) {
            return None;
        }

        let stat = directory.znode.stat();
        let waiter_created = lock.counts.waiting_since?;
        let holder = lock.rule.holders(directory, 1).pop()?;
        if !stat.is_known() || !holder.has_stat() {
            return None;
        }

        // A client that chooses its own numbers may be ahead of the counter.
        let attempts = u64::try_from(holder.sequence?).ok()?;
        let later_attempts = u64::from(stat.children_created()).checked_sub(attempts)?;
        let contenders = u64::from(lock.counts.waiter_count) + 1;

        // The recorder does not keep the pzxid.
        let last_change = stat.pzxid.max(holder.czxid);
        Some(Self {
            attempts,
            duration_ms: u64::try_from(holder.created.0.checked_sub(stat.ctime.0)?).ok()?,
            transactions: u64::try_from(last_change.0.checked_sub(stat.czxid.0)?).ok()?,
            contenders,
            abandoned: later_attempts.saturating_sub(contenders),
            holder_created: holder.created,
            waiter_created,
        })
    }

    /// The mean time from one attempt to the next. It includes idle times.
    fn interval_ms(&self) -> u64 {
        self.duration_ms.div_ceil(self.attempts.max(1))
    }

    /// Returns how long one round used to take, that is, one attempt by each of the present
    /// contenders.
    fn round_ms(&self) -> u64 {
        self.interval_ms().saturating_mul(self.contenders)
    }

    /// Whether the directory has had many more attempts than it has contenders now, at intervals
    /// below `short_ms`.
    fn was_busy(&self, short_ms: u64) -> bool {
        // Each real attempt takes a transaction. If there were fewer transactions than attempts,
        // the console's copy or undo has created the directory, and has raised its sequence counter
        // by many numbers in one transaction.
        let is_raised = self.transactions < self.attempts;

        !is_raised && self.attempts >= MIN_ROUNDS * self.contenders && self.interval_ms() < short_ms
    }

    /// Returns the time from which the lock counts as stopped. Two conditions must hold by then:
    /// the first waiter has waited far longer than a round used to take, and new attempts have
    /// become far rarer than they used to be.
    ///
    /// The second condition guards against an election whose standbys poll, time out or crash. They
    /// keep up the earlier pace, so this time keeps moving into the future.
    fn stopped_from(&self, thresholds: &Thresholds) -> Timestamp {
        let overdue_ms = |attempts: u64| self.interval_ms().saturating_mul(SLOWDOWN * attempts);

        // Clients may keep arriving at a stuck lock, so a long line must not raise the limit.
        let min_wait_ms = overdue_ms(self.contenders.min(CROWD))
            .max(thresholds.waiting.info.saturating_mul(1_000));

        let has_waited = self.waiter_created.0.saturating_add_unsigned(min_wait_ms);
        let held_ms = overdue_ms(self.abandoned);
        Timestamp(has_waited.max(self.holder_created.0.saturating_add_unsigned(held_ms)))
    }

    /// Whether the past attempts are too many or too fast to have come from daemons in a crash
    /// loop.
    fn rules_out_restarts(&self) -> bool {
        /// A supervisor needs at least about this long to start a process again.
        const RESTART_MS: u64 = 1_000;
        /// A number of restarts that takes more than a day at one per `RESTART_MS`.
        const MAX_RESTARTS: u64 = 100_000;
        /// No large fleet is restarted at this interval for the whole life of its directory.
        const FLEET_RESTART_MS: u64 = 600_000;
        /// A process can reconnect faster than it can restart. So with only a few contenders, a
        /// fast pace counts only after this many attempts.
        const MAX_RECONNECTS: u64 = 1_000;
        const FEW: u64 = 4;
        /// A standby that times out also keeps its session. So kept sessions count only after this
        /// many attempts.
        const MAX_TIMEOUTS: u64 = 100;
        /// If the first waiter came more than this long after the holder, it may be the previous
        /// leader after a restart.
        const MAX_GAP_MS: u64 = 60_000;

        let is_crowd = self.contenders >= CROWD && self.round_ms() < FLEET_RESTART_MS;
        let is_sustained = self.attempts >= MAX_RESTARTS && self.interval_ms() < RESTART_MS;

        // A restart takes three transactions: a new session, its znode and the end of the session.
        // An attempt within an existing session takes two: the creation and the deletion of the
        // znode. So fewer than 2.5 transactions per attempt show that the clients have kept their
        // sessions.
        let has_kept_sessions =
            self.attempts >= MAX_TIMEOUTS && self.transactions < self.attempts * 5 / 2;
        let is_too_fast = self.round_ms() < RESTART_MS
            && (self.contenders > FEW || self.attempts >= MAX_RECONNECTS);

        // Kept sessions and a fast pace count only if the line is still about the one that formed
        // when the holder arrived: the first waiter came soon after the holder, and few contenders
        // have left since.
        let is_first_line = self.abandoned <= self.contenders
            && self.holder_created.millis_until(self.waiter_created) < MAX_GAP_MS;

        is_crowd || is_sustained || is_first_line && (has_kept_sessions || is_too_fast)
    }
}

/// Rounds a duration up to the next value that `format_duration` can show.
fn round_up(ms: u64) -> u32 {
    let step = if ms < 10_000 { 100 } else { 1_000 };
    u32::try_from((ms / step + 1).saturating_mul(step)).unwrap_or(u32::MAX)
}
