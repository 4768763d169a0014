//! Adds up waits, acquisitions and the lengths of holds by second, from the same changes and times as the timelines of locks.

use std::collections::HashMap;
use std::sync::Arc;

use zooscope_model::{RecordedChanges, Revision, family_pattern, views};
use zooscope_protocol::{Member, MemberState, Timestamp, ZnodePath};

use super::contention::{Column, OTHER_LOCKS, OTHER_SESSIONS, SECOND_MS, narrowest_column};
use super::tenures::OpenTenures;

/// Limits the memory of a column.
const MAX_SUMS: usize = 100_000;
/// While the database takes no writes, older columns are dropped, and charts show a gap.
const MAX_FINISHED: usize = 3_600;
/// After a longer step, the clock was set or the console was suspended.
const MAX_STEP_MS: i64 = 5_000;
/// How often all waiters are listed again. An election can turn out to be a lock without any change of its znodes.
const LIST_INTERVAL_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct BlockedTime {
    /// `None` while the mirror is not live.
    revision: Option<Arc<Revision>>,
    now: Timestamp,
    /// The end of the files, if they are replayed. Older times then get wider columns.
    replay_end: Option<Timestamp>,
    /// By the waiter's znode. Each is counted from a time in the running column.
    open: HashMap<ZnodePath, OpenWait>,
    listed_at: Timestamp,
    tenures: OpenTenures,
    running: Column,
    finished: Vec<Column>,
}

#[derive(Debug)]
struct OpenWait {
    lock: ZnodePath,
    session: i64,
    since: Timestamp,
}

impl BlockedTime {
    pub(crate) fn for_replay(end: Timestamp) -> Self {
        Self {
            replay_end: Some(end),
            ..Self::default()
        }
    }

    /// The waiters have not changed until this time.
    pub(crate) fn advance(&mut self, to: Timestamp) {
        if (0..=MAX_STEP_MS).contains(&to.0.saturating_sub(self.now.0)) {
            self.advance_by_columns(to);
        } else {
            self.begin_column(to);
        }
    }

    /// Like [`Self::advance`], for a clock that may take long steps. Linear in the number of columns that it crosses.
    pub(crate) fn advance_by_columns(&mut self, to: Timestamp) {
        if self.revision.is_none() || to < self.now {
            return self.begin_column(to);
        }

        while self.running.end() <= to {
            let end = self.running.end();
            self.running.recorded_ms += self.now.millis_until(end);
            self.now = end;
            self.begin_column(end);
        }

        self.running.recorded_ms += self.now.millis_until(to);
        self.now = to;
    }

    /// Continues with a revision that does not follow from the previous one. `None` stops the counting.
    pub(super) fn restart(&mut self, revision: Option<Arc<Revision>>, at: Timestamp) {
        self.advance(at);
        self.begin_column(at);
        self.revision = revision;
        self.tenures = OpenTenures::default();
        self.list_waiters();
    }

    /// Stops without counting the time since the last call.
    pub(super) fn pause(&mut self) {
        self.restart(None, self.now);
    }

    /// Continues with the next revision.
    pub(super) fn update(
        &mut self,
        revision: &Arc<Revision>,
        changes: &RecordedChanges,
        at: Timestamp,
    ) {
        self.advance(at);
        if let Some(before) = self.revision.replace(revision.clone()) {
            self.add_acquisitions(&before, revision);
        }
        self.tenures.update(changes, at, &mut self.running.families);

        let changed = changes.znodes.iter().map(|change| &change.path);
        for path in changed.chain(&changes.acquired) {
            let ended = self.open.remove(path);
            if let Some(wait) = &ended {
                add_wait(&mut self.running, wait, at);
            }

            // The owner of a new pending lease already waits with another znode.
            let waiter = views::blocked_waiter(revision, path);
            let waiter = waiter
                .filter(|(_, waiter)| ended.is_some() || waiter.state == MemberState::Waiting);
            if let Some((lock, waiter)) = waiter {
                self.begin_wait(lock, waiter);
            }
        }
    }

    /// The columns since the last call, the oldest first. The rest of the running one follows with the next call.
    pub(crate) fn take(&mut self) -> Vec<Column> {
        self.begin_column(self.now);
        std::mem::take(&mut self.finished)
    }

    /// Ends the running column now, and continues at the time `at`. The time in between is not counted.
    fn begin_column(&mut self, at: Timestamp) {
        let width = self
            .replay_end
            .map_or(SECOND_MS, |end| narrowest_column(at, end));
        let mut ended = std::mem::replace(&mut self.running, Column::containing(at, width));

        for wait in self.open.values_mut() {
            add_wait(&mut ended, wait, self.now);
            wait.since = at;
        }

        if ended.recorded_ms > 0 || !ended.sums.is_empty() || !ended.families.is_empty() {
            ended.items = self.revision.as_deref().map(views::item_count);
            self.finished.push(ended);

            if self.replay_end.is_none() && self.finished.len() > MAX_FINISHED {
                self.finished.remove(0);
            }
        }

        self.now = at;
        if self.listed_at.0.abs_diff(at.0) >= LIST_INTERVAL_MS {
            self.list_waiters();
        }
    }

    /// Replaces the open waits, which must be counted until now.
    fn list_waiters(&mut self) {
        self.open.clear();
        self.listed_at = self.now;

        let revision = self.revision.clone();
        for (lock, waiter) in revision
            .as_deref()
            .into_iter()
            .flat_map(views::blocked_waiters)
        {
            self.begin_wait(lock.clone(), waiter);
        }
    }

    fn begin_wait(&mut self, lock: ZnodePath, waiter: Member) {
        let wait = OpenWait {
            lock,
            session: waiter.session.map_or(OTHER_SESSIONS, |session| session.0),
            since: self.now,
        };
        self.open.insert(waiter.path, wait);
    }

    fn add_acquisitions(&mut self, before: &Revision, after: &Revision) {
        for (path, count) in after.acquisitions_since(before) {
            if path != ZnodePath::root() {
                let counts = self.running.families.entry(family_pattern(&path));
                counts.or_default().acquisitions += u64::from(count);
            }

            // A real lock with such a name would only be hidden from more readers than necessary.
            let is_sum = path.name().contains('*') || path == ZnodePath::root();
            let session = if is_sum { OTHER_LOCKS } else { OTHER_SESSIONS };

            let sum = self.running.sums.entry((path, session)).or_default();
            sum.acquisitions += u64::from(count);
        }
    }
}

fn add_wait(column: &mut Column, wait: &OpenWait, until: Timestamp) {
    let blocked_ms = wait.since.millis_until(until);
    if blocked_ms == 0 {
        return;
    }

    let mut key = (wait.lock.clone(), wait.session);
    if column.sums.len() >= MAX_SUMS && !column.sums.contains_key(&key) {
        key.1 = OTHER_SESSIONS;
    }
    column.sums.entry(key).or_default().blocked_ms += blocked_ms;
}
