//! Follows the unfinished turns at each lock from revision to revision. Each millisecond of waiting
//! is charged to the waiter, and to the holders that cause it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::{Member, SessionId, Timestamp, ZnodePath, Zxid};

use super::lock_sums::{LockSums, NestedSums, TurnSums};
use super::names::{ClientKey, Names, add_host};
use crate::learn::{LockRecord, TurnEvent, TurnOutcome, has_turns};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::revision::Revision;

/// The maximum number of followed locks that are held but have no waiters. The most recently
/// changed ones are kept. The rest add no busy time until they change again.
const MAX_QUIET_LOCKS: usize = 1_000;
/// The maximum number of holders, and of waiters, that are read from one lock.
const MAX_LISTED: usize = 50_000;
/// The maximum number of a session's holds that are tracked to find nested locks.
const MAX_HOLDS_PER_SESSION: usize = 16;
const MAX_INNER_LOCKS: usize = 8;
/// The tolerance for the start of a wait, which is estimated from ZooKeeper's clock.
const MAX_CLOCK_ERROR_MS: u64 = 20;

type Client = Arc<ClientKey>;

/// Adds up the waiting and holding times at all locks. The caller must pass every revision to it,
/// and call [`Self::restart`] after a gap.
#[derive(Debug, Default)]
pub struct LockProfiler {
    locks: HashMap<ZnodePath, FollowedLock>,
    /// The most recent open holds of each session, in the order in which they began.
    holds: HashMap<SessionId, Vec<OuterHold>>,
    names: Names,
}

#[derive(Debug, Default)]
struct FollowedLock {
    /// The sums since they were last taken. Time has been counted up to `summed_until`, but has not
    /// yet been charged to the unfinished turns.
    sums: LockSums<Client>,
    summed_until: Timestamp,
    changed_at: Timestamp,
    waiters: HashMap<ZnodePath, Waiter>,
    holders: HashMap<ZnodePath, Holder>,
    /// A running total of the waiting time for each holder. It grows by the time that all waiters
    /// wait, divided by the number of holders. A holder has caused the amount by which this total
    /// grew during its hold, so no holder needs to be visited when time passes.
    caused_ms: f64,
    capacity: Option<u32>,
    /// The session and client of the waiter that is about to become the next holder.
    last_served: Option<(Option<SessionId>, Option<Client>)>,
    /// Whether the clients in line are known not to wait. They are still followed, because their
    /// turns count, and because the verdict may change.
    has_false_waiters: bool,
    /// Whether the contenders must be listed again from the revision.
    is_stale: bool,
}

#[derive(Debug)]
struct Waiter {
    client: Option<Client>,
    session: Option<SessionId>,
    charged_until: Timestamp,
}

#[derive(Debug)]
struct Holder {
    client: Option<Client>,
    session: Option<SessionId>,
    czxid: Zxid,
    /// The time at which the holder acquired the lock. `None` if the console did not see that.
    since: Option<Timestamp>,
    waited_ms: u64,
    /// The value of the lock's `caused_ms` up to which this holder has been charged.
    charged_ms: f64,
}

/// An open hold, with the turns that its session has since finished at other locks.
#[derive(Debug)]
struct OuterHold {
    holder: ZnodePath,
    czxid: Zxid,
    since: Timestamp,
    nested: BTreeMap<ZnodePath, NestedSums>,
}

impl LockProfiler {
    /// Creates a profiler. It takes no client names from the znodes that `masks` covers, because
    /// its sums are written to disk.
    pub fn new(masks: Masks) -> Self {
        Self {
            names: Names::new(masks),
            ..Self::default()
        }
    }

    /// Forgets all turns, and starts again with the contenders of `revision`. Call [`Self::take`]
    /// first, or the present sums are lost.
    pub fn restart(&mut self, revision: Option<&Revision>, at: Timestamp) {
        self.locks.clear();
        self.holds.clear();
        let Some(revision) = revision else { return };

        let table = &revision.observations.locks;
        let is_quiet = |(_, record): &(_, &LockRecord)| {
            record.is_held() && !record.has_waiters() && has_turns(record.status.kind)
        };
        let quiet = table.iter().filter(is_quiet).take(MAX_QUIET_LOCKS);
        for (path, _) in table.with_waiters().chain(quiet) {
            self.follow(path, at);
            self.align(path, revision, at);
        }
    }

    /// Continues with the next revision. Nested turns are noted first, because the outer hold may
    /// end in the same revision.
    pub fn update(&mut self, revision: &Revision, at: Timestamp) {
        for (lock, event) in revision.turn_events() {
            self.note_nested(lock, event, at);
        }

        for (path, events) in revision.observations.turns.iter() {
            self.follow(path, at);
            for event in events {
                self.apply(path, event, revision, at);
            }
        }
        for (path, _) in revision.observations.turns.iter() {
            self.align(path, revision, at);
        }
    }

    /// Adds the clients' hosts to the unfinished turns, because the servers report hosts only now
    /// and then. Linear in the number of those turns.
    pub fn learn_hosts(&mut self, revision: &Revision) {
        for (path, lock) in &mut self.locks {
            // The watches in the same report can show that a lock is shared, without any turn.
            lock.has_false_waiters = revision.has_false_waiters(path);

            let waiters = lock.waiters.values_mut();
            let waiters = waiters.map(|waiter| (&mut waiter.client, waiter.session));
            let holders = lock.holders.values_mut();
            let holders = holders.map(|holder| (&mut holder.client, holder.session));

            for (client, session) in waiters.chain(holders) {
                add_host(client, revision, session);
            }
        }
    }

    /// Returns the sums from the last call until `until`. Counting continues at `resume`. Linear in
    /// the number of unfinished turns.
    pub fn take(
        &mut self,
        until: Timestamp,
        resume: Timestamp,
    ) -> Vec<(ZnodePath, LockSums<Client>)> {
        let mut taken = Vec::new();
        self.locks.retain(|path, lock| {
            let sums = lock.take(until, resume);
            if !sums.is_empty() {
                taken.push((path.clone(), sums));
            }
            !lock.waiters.is_empty() || !lock.holders.is_empty()
        });

        self.drop_quiet_locks();
        taken
    }

    fn drop_quiet_locks(&mut self) {
        if self.locks.len() <= MAX_QUIET_LOCKS {
            return;
        }

        let quiet = self
            .locks
            .iter()
            .filter(|(_, lock)| lock.waiters.is_empty());
        let mut quiet = Vec::from_iter(quiet.map(|(path, lock)| (lock.changed_at, path.clone())));
        quiet.sort_unstable();
        quiet.truncate(quiet.len().saturating_sub(MAX_QUIET_LOCKS));

        for (_, path) in quiet {
            let lock = self.locks.remove(&path).unwrap_or_default();
            for (znode, holder) in lock.holders {
                end_outer_hold(&mut self.holds, holder.session, &znode);
            }
        }
    }

    fn follow(&mut self, path: &ZnodePath, at: Timestamp) {
        let lock = self.locks.entry(path.clone());
        let lock = lock.or_insert_with(|| FollowedLock {
            summed_until: at,
            is_stale: true,
            ..FollowedLock::default()
        });

        lock.advance(at);
        lock.changed_at = at;
    }

    fn apply(&mut self, path: &ZnodePath, event: &TurnEvent, revision: &Revision, at: Timestamp) {
        let Some(lock) = self.locks.get_mut(path) else {
            return;
        };
        let turns = event.count();
        let turns = turns.map(|(outcome, count)| TurnSums::of_turns(outcome, count));
        let turns = turns.unwrap_or_default();

        match event {
            TurnEvent::WaitBegan(waiter) => {
                lock.begin_wait(waiter, self.names.key(revision, path, waiter));
            }
            TurnEvent::WaitContinues(waiter) => {
                lock.last_served = lock.end_wait(waiter).map(|it| (it.session, it.client));
            }
            TurnEvent::Left {
                waiter, waited_ms, ..
            } => {
                let client = lock.end_wait(&waiter.path).and_then(|waiter| waiter.client);
                lock.sums.count(client.as_ref(), &turns);
                lock.sums.waits.add(*waited_ms);
            }
            TurnEvent::HoldBegan { holder, waited_ms } => {
                // Reuse the client from the wait. Looking its name up a second time would make a
                // one-off name look stable.
                let served = lock
                    .last_served
                    .take_if(|(session, _)| *waited_ms > Some(0) && *session == holder.session);
                let client = match served {
                    Some((_, client)) => client,
                    None => self.names.key(revision, path, holder),
                };

                lock.sums.count(client.as_ref(), &turns);
                waited_ms.inspect(|waited_ms| lock.sums.waits.add(*waited_ms));
                lock.begin_hold(holder, client, Some(at), waited_ms.unwrap_or(0));
                begin_outer_hold(&mut self.holds, holder, at);
            }
            TurnEvent::HoldEnded { holder, held_ms } => {
                let ended = lock.end_hold(holder);
                let since = ended.as_ref().and_then(|holder| holder.since);
                let session = ended.as_ref().and_then(|holder| holder.session);

                if let Some(held_ms) = since.map(|since| since.millis_until(at)).or(*held_ms) {
                    let client = ended.and_then(|holder| holder.client);
                    lock.sums
                        .count(client.as_ref(), &TurnSums::of_hold(held_ms));
                    lock.sums.holds.add(held_ms);
                }
                for (inner, sums) in end_outer_hold(&mut self.holds, session, holder) {
                    lock.sums.nested.entry(inner).or_default().add(&sums);
                }
            }
            TurnEvent::Missed { .. } => lock.sums.count(None, &turns),
            TurnEvent::Reinterpreted => lock.is_stale = true,
        }
    }

    /// When a turn ends, records it as nested in each hold of the same session that began before
    /// it.
    fn note_nested(&mut self, lock: &ZnodePath, event: &TurnEvent, at: Timestamp) {
        let (session, czxid, waited_until, waited_ms) = match event {
            TurnEvent::HoldEnded { holder, .. } => {
                let holder = self.locks.get(lock).and_then(|it| it.holders.get(holder));
                let Some((holder, since)) = holder.zip(holder.and_then(|it| it.since)) else {
                    return;
                };
                (holder.session, holder.czxid, since, holder.waited_ms)
            }
            TurnEvent::Left {
                waiter,
                waited_ms,
                outcome: TurnOutcome::Acquired | TurnOutcome::GaveUp,
            } => (waiter.session, waiter.czxid, at, *waited_ms),
            _ => return,
        };

        let is_false_wait = self.locks.get(lock).is_some_and(|it| it.has_false_waiters);
        let holds = session.and_then(|session| self.holds.get_mut(&session));
        for outer in holds.into_iter().flatten() {
            // The inner turn must have queued after the outer holder did, and its whole wait must
            // lie within the outer hold.
            let is_around = outer.czxid < czxid
                && outer.since <= waited_until
                && outer.since.millis_until(waited_until) + MAX_CLOCK_ERROR_MS >= waited_ms;
            if !is_around || outer.holder.is_within(lock) || outer.nested.len() >= MAX_INNER_LOCKS {
                continue;
            }

            let nested = outer.nested.entry(family_pattern(lock)).or_default();
            nested.add(&NestedSums {
                holds: u64::from(nested.holds == 0),
                turns: 1,
                waited_ms: if is_false_wait { 0 } else { waited_ms },
            });
        }
    }

    /// Copies the properties of a lock from the revision, and lists its contenders again if the
    /// events do not account for all of them.
    fn align(&mut self, path: &ZnodePath, revision: &Revision, at: Timestamp) {
        let Some(lock) = self.locks.get_mut(path) else {
            return;
        };
        let record = revision.observations.locks.get(path);
        let record = record.filter(|record| {
            has_turns(record.status.kind) && record.detected.rule != HolderRule::Listed
        });

        lock.has_false_waiters = revision.has_false_waiters(path);
        let mut counts = (0, 0);
        if let Some(record) = record {
            let detected = &record.detected;
            lock.sums.may_be_election = record.may_be_election();
            lock.sums.has_unseen_waiters = !detected.rule.shows_waiters();
            lock.capacity = (record.track.turns.as_ref()).and_then(|it| it.capacity(detected));
            counts = (detected.counts.held_by, detected.counts.waiter_count);
        }

        let (held_by, waiter_count) = (counts.0 as usize, counts.1 as usize);
        let (holders, waiters) = (lock.holders.len(), lock.waiters.len());

        // While the first client of a semaphore moves from its request znode to its lease, the
        // profiler and the revision may disagree on whether it holds. That difference is tolerated.
        let is_in_between = record
            .is_some_and(|it| it.detected.rule.request_directory(path).is_some())
            && waiter_count > 0
            && (waiter_count - 1..=waiter_count).contains(&waiters)
            && holders.abs_diff(held_by) <= 1;
        let may_differ = is_in_between || held_by.max(waiter_count) >= MAX_LISTED;

        let is_stale = std::mem::take(&mut lock.is_stale);
        if (holders, waiters) == (held_by, waiter_count) || may_differ && !is_stale {
            return;
        }

        let (holders, waiters) = record.map_or_else(Default::default, |record| {
            contenders(path, record.detected.rule, revision)
        });
        for (znode, session) in lock.remove_others(&holders, &waiters) {
            end_outer_hold(&mut self.holds, session, &znode);
        }

        lock.advance(at);
        for (znode, holder) in &holders {
            if !lock.holders.contains_key(znode) {
                lock.begin_hold(holder, self.names.key(revision, path, holder), None, 0);
            }
        }
        for (znode, waiter) in &waiters {
            if !lock.waiters.contains_key(znode) {
                lock.begin_wait(waiter, self.names.key(revision, path, waiter));
            }
        }
    }
}

type Members = BTreeMap<ZnodePath, Member>;

/// Returns the holders and the waiters of a lock. A client with a pending lease is listed as a
/// waiter, under the znode of its request.
fn contenders(path: &ZnodePath, rule: HolderRule, revision: &Revision) -> (Members, Members) {
    let Some(directory) = revision.directory(path) else {
        return Default::default();
    };
    let by_path = |members: Vec<Member>| {
        let members = members.into_iter();
        Members::from_iter(members.map(|member| (member.path.clone(), member)))
    };

    let mut waiters = rule.waiters(&directory, MAX_LISTED);
    if let Some((first, request)) = waiters.first_mut().zip(rule.first_request(&directory)) {
        *first = request;
    }
    (
        by_path(rule.holders(&directory, MAX_LISTED)),
        by_path(waiters),
    )
}

fn begin_outer_hold(
    holds: &mut HashMap<SessionId, Vec<OuterHold>>,
    holder: &Member,
    at: Timestamp,
) {
    let Some(session) = holder.session else {
        return;
    };

    let holds = holds.entry(session).or_default();
    if holds.len() >= MAX_HOLDS_PER_SESSION {
        holds.remove(0);
    }
    holds.push(OuterHold {
        holder: holder.path.clone(),
        czxid: holder.czxid,
        since: at,
        nested: BTreeMap::new(),
    });
}

/// Stops tracking a hold, and returns the turns at other locks that were nested in it.
fn end_outer_hold(
    holds: &mut HashMap<SessionId, Vec<OuterHold>>,
    session: Option<SessionId>,
    holder: &ZnodePath,
) -> BTreeMap<ZnodePath, NestedSums> {
    let Some((session, own)) = session.and_then(|id| Some((id, holds.get_mut(&id)?))) else {
        return BTreeMap::new();
    };

    let ended = own.extract_if(.., |hold| hold.holder == *holder).last();
    if own.is_empty() {
        holds.remove(&session);
    }
    ended.map(|hold| hold.nested).unwrap_or_default()
}

impl FollowedLock {
    /// Counts the time up to `to`. The contenders must not have changed before then.
    fn advance(&mut self, to: Timestamp) {
        let passed_ms = self.summed_until.millis_until(to);
        self.summed_until = to;

        let holders = self.holders.len() as u64;
        if holders > 0 {
            // The time counts as busy in proportion to the leases in use. Adding half the capacity
            // rounds the division to the nearest millisecond.
            let capacity = self.capacity.map_or(1, u64::from).max(holders);
            self.sums.busy_ms += (passed_ms * holders + capacity / 2) / capacity;
            self.caused_ms += (passed_ms * self.waiters.len() as u64) as f64 / holders as f64;
        }
    }

    fn begin_wait(&mut self, member: &Member, client: Option<Client>) {
        let waiter = Waiter {
            client,
            session: member.session,
            charged_until: self.summed_until,
        };
        self.waiters.insert(member.path.clone(), waiter);
    }

    fn end_wait(&mut self, znode: &ZnodePath) -> Option<Waiter> {
        let mut waiter = self.waiters.remove(znode)?;
        waiter.charge(&mut self.sums, self.summed_until);
        Some(waiter)
    }

    fn begin_hold(
        &mut self,
        member: &Member,
        client: Option<Client>,
        since: Option<Timestamp>,
        waited_ms: u64,
    ) {
        let holder = Holder {
            client,
            session: member.session,
            czxid: member.czxid,
            since,
            waited_ms,
            charged_ms: self.caused_ms,
        };
        self.holders.insert(member.path.clone(), holder);
    }

    fn end_hold(&mut self, znode: &ZnodePath) -> Option<Holder> {
        let mut holder = self.holders.remove(znode)?;
        holder.charge(&mut self.sums, self.caused_ms);
        Some(holder)
    }

    /// Ends the turns of all contenders that are in neither list, without counting those turns.
    /// Returns the znodes and sessions of the removed holders.
    fn remove_others(
        &mut self,
        holders: &Members,
        waiters: &Members,
    ) -> Vec<(ZnodePath, Option<SessionId>)> {
        for (_, mut waiter) in self.waiters.extract_if(|it, _| !waiters.contains_key(it)) {
            waiter.charge(&mut self.sums, self.summed_until);
        }

        let mut removed = Vec::new();
        for (znode, mut holder) in self.holders.extract_if(|it, _| !holders.contains_key(it)) {
            holder.charge(&mut self.sums, self.caused_ms);
            removed.push((znode, holder.session));
        }
        removed
    }

    fn take(&mut self, until: Timestamp, resume: Timestamp) -> LockSums<Client> {
        self.advance(until);
        self.summed_until = resume;

        for waiter in self.waiters.values_mut() {
            waiter.charge(&mut self.sums, until);
            waiter.charged_until = resume;
        }
        for holder in self.holders.values_mut() {
            holder.charge(&mut self.sums, self.caused_ms);
        }
        if self.has_false_waiters {
            self.sums.clear_waiting();
        }

        let next = LockSums {
            may_be_election: self.sums.may_be_election,
            has_unseen_waiters: self.sums.has_unseen_waiters,
            ..LockSums::default()
        };
        std::mem::replace(&mut self.sums, next)
    }
}

impl Waiter {
    fn charge(&mut self, sums: &mut LockSums<Client>, until: Timestamp) {
        let waited_ms = self.charged_until.millis_until(until);
        self.charged_until = until;

        let waited = TurnSums {
            waited_ms,
            ..TurnSums::default()
        };
        sums.count(self.client.as_ref(), &waited);
        if let Some(session) = self.session.filter(|_| waited_ms > 0) {
            *sums.sessions.entry(session.0).or_default() += waited_ms;
        }
    }
}

impl Holder {
    /// Charges the holder for the waiting that it has caused. A fraction of a millisecond is
    /// carried over, so that the holders are never charged for more than the waiters have waited.
    fn charge(&mut self, sums: &mut LockSums<Client>, caused_ms: f64) {
        let whole_ms = (caused_ms - self.charged_ms).floor();
        self.charged_ms += whole_ms;

        let caused = TurnSums {
            caused_ms: whole_ms as u64,
            ..TurnSums::default()
        };
        sums.count(self.client.as_ref(), &caused);
    }
}
