//! The record of one lock: everything that is known about it, and the status that follows from that
//! at a given time.

use std::sync::Arc;

use zooscope_protocol::fact::Client;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{LockKind, LockMode, Timestamp, ZnodePath, Zxid};

use super::LockTrack;
use super::estimated_holds::{Estimate, estimate_hold, may_have_estimate};
use crate::learn::Scene;
use crate::learn::lessons::Lessons;
use crate::recognize::catalog::is_left_over;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Directory, MemberKind};
use crate::recognize::recipes::DetectedLock;
use crate::tree::thresholds::{LONG_HOLD_MS, SHORT_TERM_MS};

/// The earliest possible time. It is the due time of anything that is always due.
pub(crate) const ALWAYS: Timestamp = Timestamp(i64::MIN);

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LockRecord {
    /// How the lock was last recognised.
    pub(crate) detected: Arc<DetectedLock>,
    pub(crate) presence: Presence,
    /// The pattern of its family. Elections and groups belong to no family.
    pub(crate) family: Option<ZnodePath>,
    pub(crate) track: LockTrack,
    pub(crate) short_terms: Option<ShortTerms>,
    pub(crate) vacancy: Option<Box<Vacancy>>,
    pub(crate) status: LockStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The tree shows that the path is a lock.
    Recognised,
    /// The directory is empty, for example between two holders, so only the console remembers the
    /// lock.
    Idle,
    /// The path is no longer a lock. The record stays only if it has short terms or a vacancy. The
    /// directory of an election may be a container, which ZooKeeper deletes when it is empty, and
    /// those two facts must outlast that.
    Gone,
}

/// The values that depend on the lessons or on the time. They are computed whenever a record is
/// stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LockStatus {
    /// The kind of the lock according to all the evidence, including the recent holds and the
    /// counters.
    pub(crate) kind: LockKind,
    pub(crate) kind_evidence: KindEvidence,
    pub(crate) has_lease_ended: bool,
    /// The time at which the first holder's hold began, as lists show it.
    pub(crate) held_since: Option<Timestamp>,
    pub(crate) is_hold_seen: bool,
    pub(crate) is_left_over: bool,
    /// Whether a check may find something. The checks skip all other locks.
    pub(crate) needs_checks: bool,
    /// The next time at which this status will change even if the tree does not.
    pub(crate) changes_at: Option<Timestamp>,
}

/// Successive terms of an election, none of which has lasted a minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShortTerms {
    pub(crate) count: u32,
    /// The time at which the first term began.
    pub(crate) since: Timestamp,
    /// The time at which the last term ended.
    pub(crate) until: Timestamp,
}

/// The state of an election that has lost its last candidate.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Vacancy {
    pub(crate) leader: Client,
    pub(crate) znode: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) since: Timestamp,
    /// Whether the leader's session is known to have expired. The console learns that only later,
    /// from the servers.
    pub(crate) has_expired: bool,
}

impl Vacancy {
    /// Whether the vacancy should be forgotten. It is reported for an hour if the leader's session
    /// has expired, and after that only its incident remembers it. Without evidence of an expiry,
    /// the leader has probably left on purpose, and the vacancy is dropped after three minutes.
    fn is_outdated(&self, now: Timestamp) -> bool {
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

impl LockRecord {
    /// Creates a record without any history.
    pub(crate) fn new(path: &ZnodePath, detected: Arc<DetectedLock>, presence: Presence) -> Self {
        let has_family = presence != Presence::Gone
            && !matches!(detected.kind, LockKind::Election | LockKind::Group);
        let family = has_family.then(|| family_pattern(path));

        Self {
            detected,
            presence,
            family: family.filter(|pattern| pattern != path),
            track: LockTrack::default(),
            short_terms: None,
            vacancy: None,
            status: LockStatus::default(),
        }
    }

    pub(crate) fn exists(&self) -> bool {
        self.presence != Presence::Gone
    }

    /// Whether the record has short terms or a vacancy, which outlast the directory.
    pub(crate) fn is_unstable_election(&self) -> bool {
        self.short_terms.is_some() || self.vacancy.is_some()
    }

    /// Whether there is no evidence yet that tells if this is a lock or an election.
    pub(crate) fn may_be_election(&self) -> bool {
        self.status.kind_evidence == KindEvidence::Missing
    }

    pub(crate) fn is_held(&self) -> bool {
        self.detected.counts.held_by > 0 && !self.status.has_lease_ended
    }

    /// Whether the lock has waiters. The standbys of an election count as waiters.
    pub(crate) fn has_waiters(&self) -> bool {
        self.exists() && self.detected.counts.waiter_count > 0
    }

    /// Whether the lock exists, and has no contender.
    pub(crate) fn is_unused(&self) -> bool {
        self.exists() && self.detected.counts.held_by == 0 && !self.has_waiters()
    }

    /// Returns the time at which the lock next needs a new revision even if the tree stays the
    /// same. A lock that needs checks is always due, because their findings may change at any time.
    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        if self.status.needs_checks {
            Some(ALWAYS)
        } else {
            self.status.changes_at
        }
    }

    /// Returns the time from which it is worth asking the servers how the present hold ends. For a
    /// leader, or a hold with waiters, that is at once. For other holds, it is when they become
    /// long.
    pub(crate) fn followed_from(&self) -> Option<Timestamp> {
        if !self.exists() || matches!(self.status.kind, LockKind::Group | LockKind::Barrier) {
            return None;
        }

        // If all candidates expire together, the last one leads only for a moment.
        if self.status.kind == LockKind::Election || self.has_waiters() {
            return Some(ALWAYS);
        }

        Some(after(self.track.tenures.first()?.since, LONG_HOLD_MS))
    }

    /// The record after a tick. `None` if the tick changes nothing.
    pub(crate) fn after_tick(
        &self,
        path: &ZnodePath,
        lessons: &Lessons,
        scene: &Scene<'_>,
    ) -> Option<Self> {
        let at = scene.at;
        let mut next = self.clone();

        if let Some(stopped) = next.track.attempts.take_if(|it| it.have_stopped(at)) {
            next.track.attempts = stopped.after_pause().map(Box::new);
        }
        next.track.overload = next.track.overload.take().and_then(|overload| {
            let overload = overload.judged(path, &scene.catalog.declarations, at);
            overload.map(Box::new)
        });
        next.short_terms
            .take_if(|terms| terms.until.millis_until(at) >= SHORT_TERM_MS);
        next.vacancy.take_if(|vacancy| vacancy.is_outdated(at));

        if !next.track.has_estimate {
            next.track.has_estimate = self.estimated_hold_ms(path, lessons, scene).is_some();
        }
        (next != *self).then_some(next)
    }

    /// An upper bound for the mean hold, from the counters of the directory.
    pub(crate) fn estimated_hold_ms(
        &self,
        path: &ZnodePath,
        lessons: &Lessons,
        scene: &Scene<'_>,
    ) -> Option<u32> {
        let estimate = self.estimate(path, lessons, scene)?;
        (estimate.valid_from <= scene.at).then_some(estimate.hold_ms)
    }

    /// Estimates the hold from the directory's counters. There is no estimate if the console has
    /// itself seen that the holds are usually long.
    fn estimate(&self, path: &ZnodePath, lessons: &Lessons, scene: &Scene<'_>) -> Option<Estimate> {
        let was_lock = self.track.has_estimate;
        if !was_lock && !may_have_estimate(&self.detected) {
            return None;
        }

        let holds = lessons.holds(path);
        if holds.is_some_and(|holds| holds.are_usually_long(scene.thresholds)) {
            return None;
        }

        estimate_hold(
            &scene.catalog.directory(scene.tree, path)?,
            &self.detected,
            self.track.tenures.first()?,
            was_lock,
            scene.thresholds,
        )
    }

    pub(super) fn present_status(
        &self,
        path: &ZnodePath,
        lessons: &Lessons,
        scene: &Scene<'_>,
    ) -> LockStatus {
        let lock = &self.detected;
        let directory = scene.catalog.directory(scene.tree, path);
        let mut clock = StatusClock {
            now: scene.at,
            next_change: None,
        };

        let (kind, kind_evidence) = self.kind(path, lessons, scene, &mut clock);

        let lease = directory.filter(|_| lock.kind == LockKind::Lease);
        let lease = lease.and_then(|directory| lock.rule.lease(&directory));
        let has_lease_ended = lease.is_some_and(|(_, end)| clock.has_reached(end));

        // With `HolderRule::Listed`, one znode lists all holders, so the start of each hold is
        // unknown.
        let has_tenure = !has_lease_ended && lock.rule != HolderRule::Listed;
        let tenure = self.track.tenures.first().filter(|_| has_tenure);
        let written = directory.and_then(|directory| anonymous_lease_written(lock, &directory));

        let needs_checks = self.is_unstable_election()
            || self.track.is_unusual()
            || self.has_waiters()
            || !lock.findings.is_empty()
            || directory.is_some_and(|directory| self.may_have_wrong_holders(&directory))
            || self
                .unseen_waiters_matter_from(path, scene)
                .is_some_and(|time| clock.has_reached(time));

        LockStatus {
            kind,
            kind_evidence,
            has_lease_ended,
            held_since: tenure.map(|tenure| written.unwrap_or(tenure.since)),
            is_hold_seen: written.is_none() && tenure.is_some_and(|tenure| tenure.seen),
            is_left_over: directory.is_some_and(|directory| is_left_over(directory.znode)),
            needs_checks,
            changes_at: clock.next_change,
        }
    }

    /// Returns the kind of the lock, and the evidence for it. Where the tree cannot tell a lock
    /// from an election, short recent holds or the stat of the directory may show that it is a
    /// mutex.
    fn kind(
        &self,
        path: &ZnodePath,
        lessons: &Lessons,
        scene: &Scene<'_>,
        clock: &mut StatusClock,
    ) -> (LockKind, KindEvidence) {
        let by_tree = (self.detected.kind, self.detected.kind_evidence);
        if !matches!(
            by_tree.1,
            KindEvidence::HolderWrites | KindEvidence::Missing
        ) {
            return by_tree;
        }

        // In a recording, the holds count only from the time at which the console knew them. Often
        // it learned them only when the lock was released and its waiters passed through quickly.
        let holds = lessons.holds(path);
        let known = holds.filter(|holds| !scene.is_recorded || holds.known_since <= Some(scene.at));
        if known.is_some_and(|holds| holds.shows_lock(scene.thresholds)) {
            return (LockKind::Mutex, KindEvidence::ShortHolds);
        }

        // An estimate needs a waiter. If clients time out and retry, there is none between two
        // attempts, and the kind would keep changing. So an earlier estimate stays valid once
        // clients have timed out.
        let attempts = self.track.attempts.as_ref();
        let had_estimate =
            self.track.has_estimate && attempts.is_some_and(|it| it.timeouts.is_some());
        let estimate = self.estimate(path, lessons, scene);

        if had_estimate || estimate.is_some_and(|it| clock.has_reached(it.valid_from)) {
            (LockKind::Mutex, KindEvidence::Counters)
        } else {
            by_tree
        }
    }

    /// Whether the holders may not exclude each other, or may have outlived their clients.
    fn may_have_wrong_holders(&self, directory: &Directory<'_>) -> bool {
        if self.presence != Presence::Recognised {
            return false;
        }

        match self.detected.rule {
            HolderRule::SeveralLibraries => true,
            HolderRule::KazooSemaphore => directory
                .members(MemberKind::KazooLease)
                .is_some_and(|leases| leases.persistent_count > 0),
            HolderRule::CuratorSemaphore => {
                let first = self.track.tenures.first();
                self.detected.counts.held_by > 1
                    && first.is_some_and(|first| first.mode != LockMode::Lease)
            }
            _ => directory
                .member_index
                .is_some_and(|index| !index.evidence.holders_out_of_turn.is_empty()),
        }
    }

    /// For a lock whose waiters create no znodes, returns the time from which the present hold may
    /// count as too long.
    fn unseen_waiters_matter_from(&self, path: &ZnodePath, scene: &Scene<'_>) -> Option<Timestamp> {
        let tenure = self.track.tenures.first();
        let tenure = tenure.filter(|_| self.detected.may_have_unseen_waiters())?;

        let stated_s = scene.catalog.declarations.limit(path, Limit::Hold);
        let min_s = scene.thresholds.min_judged_hold_s(stated_s);
        Some(after(tenure.since, min_s.saturating_mul(1_000)))
    }
}

/// A clock that remembers the earliest future time it was asked about. That is when the status
/// computed with it will next change.
struct StatusClock {
    now: Timestamp,
    next_change: Option<Timestamp>,
}

impl StatusClock {
    fn has_reached(&mut self, time: Timestamp) -> bool {
        if time > self.now {
            self.next_change = Some(self.next_change.map_or(time, |next| next.min(time)));
        }
        time <= self.now
    }
}

fn after(time: Timestamp, ms: u64) -> Timestamp {
    Timestamp(time.0.saturating_add_unsigned(ms))
}

/// Returns the time of the last write to a lease that names no holder, such as ShedLock's. Such a
/// lease keeps its znode from one hold to the next, so each hold begins with a write.
fn anonymous_lease_written(lock: &DetectedLock, directory: &Directory<'_>) -> Option<Timestamp> {
    let mode = LockMode::Lease;
    if lock.rule != (HolderRule::Znode { mode }) {
        return None;
    }

    let holder = lock.rule.holders(directory, 1).pop()?;
    (holder.identity.is_none() && holder.session.is_none()).then(|| directory.znode.stat().mtime)
}
