//! Adds up the waits of all contenders by minute, from the same changes and times as the timelines of locks.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use zooscope_model::{RecordedChanges, Revision, views};
use zooscope_protocol::{Member, MemberState, Timestamp, ZnodePath};

use super::contention::{MINUTE_MS, OTHER_SESSIONS, WaitSums, narrowest_column};

/// Limits the memory between two saves.
const MAX_SUMS: usize = 100_000;
/// After a longer step, the clock was set or the console was suspended.
const MAX_STEP_MS: i64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct BlockedTime {
    /// `None` while the mirror is not live.
    revision: Option<Arc<Revision>>,
    now: Timestamp,
    /// By the waiter's znode. Each is counted from a time in the minute of `now`.
    open: HashMap<ZnodePath, OpenWait>,
    /// By the start of the minute.
    minutes: BTreeMap<Timestamp, WaitSums>,
}

#[derive(Debug)]
struct OpenWait {
    lock: ZnodePath,
    session: i64,
    since: Timestamp,
}

impl BlockedTime {
    /// The waiters have not changed until this time.
    pub(crate) fn advance(&mut self, to: Timestamp) {
        let next_minute = Timestamp(minute_of(self.now).0 + MINUTE_MS);
        if !(0..=MAX_STEP_MS).contains(&to.0.saturating_sub(self.now.0)) {
            self.end_all(self.now);
            self.begin_all(to);
        } else if to >= next_minute {
            self.end_all(next_minute);
            self.begin_all(next_minute);
        }

        self.now = to;
    }

    /// Like [`Self::advance`], for a clock that may take long steps. If clients wait, it is linear in the number of columns that a map can
    /// show at the time `end`.
    pub(crate) fn advance_by_columns(&mut self, to: Timestamp, end: Timestamp) {
        while !self.open.is_empty() && minute_of(self.now) < minute_of(to) {
            let width = narrowest_column(self.now, end);
            self.now =
                Timestamp(self.now.0 - self.now.0.rem_euclid(width) + width).min(minute_of(to));
            self.end_all(self.now);
            self.begin_all(self.now);
        }

        self.now = to;
    }

    /// Continues with a revision that does not follow from the previous one. `None` stops the counting.
    pub(super) fn restart(&mut self, revision: Option<Arc<Revision>>, at: Timestamp) {
        self.advance(at);
        self.end_all(at);
        self.revision = revision;
        self.begin_all(at);
    }

    /// Continues with the next revision.
    pub(super) fn update(
        &mut self,
        revision: &Arc<Revision>,
        changes: &RecordedChanges,
        at: Timestamp,
    ) {
        self.advance(at);
        self.revision = Some(revision.clone());

        let changed = changes.znodes.iter().map(|change| &change.path);
        for path in changed.chain(&changes.acquired) {
            let ended = self.open.remove(path);
            let was_open = ended.is_some();
            if let Some(wait) = ended {
                self.add(wait, at);
            }

            // The owner of a new pending lease already waits with another znode.
            let waiter = views::blocked_waiter(revision, path);
            let waiter =
                waiter.filter(|(_, waiter)| was_open || waiter.state == MemberState::Waiting);
            if let Some((lock, waiter)) = waiter {
                self.begin(lock, waiter, at);
            }
        }
    }

    /// The sums since the last call, including the waits that continue.
    pub(crate) fn take(&mut self) -> BTreeMap<Timestamp, WaitSums> {
        self.end_all(self.now);
        self.begin_all(self.now);
        std::mem::take(&mut self.minutes)
    }

    fn begin_all(&mut self, at: Timestamp) {
        let Some(revision) = self.revision.clone() else {
            return;
        };

        for (lock, waiter) in views::blocked_waiters(&revision) {
            self.begin(lock.clone(), waiter, at);
        }
    }

    fn begin(&mut self, lock: ZnodePath, waiter: Member, since: Timestamp) {
        let session = waiter.session.map_or(OTHER_SESSIONS, |session| session.0);
        self.open.insert(
            waiter.path,
            OpenWait {
                lock,
                session,
                since,
            },
        );
    }

    fn end_all(&mut self, at: Timestamp) {
        for wait in std::mem::take(&mut self.open).into_values() {
            self.add(wait, at);
        }
    }

    fn add(&mut self, wait: OpenWait, until: Timestamp) {
        let blocked_ms = wait.since.millis_until(until);
        if blocked_ms == 0 {
            return;
        }

        let sums = self.minutes.entry(minute_of(wait.since)).or_default();
        let mut key = (wait.lock, wait.session);
        if sums.len() >= MAX_SUMS && !sums.contains_key(&key) {
            key.1 = OTHER_SESSIONS;
        }
        *sums.entry(key).or_default() += blocked_ms;
    }
}

fn minute_of(at: Timestamp) -> Timestamp {
    Timestamp(at.0 - at.0.rem_euclid(MINUTE_MS))
}
