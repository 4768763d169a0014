//! Follows the depth and the running attempts of each queue from revision to revision, and adds up
//! their time. The counts of items come from the [`ItemLedger`](crate::ItemLedger) instead, once
//! they are settled.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use zooscope_protocol::access::redact::{Masks, Reader as _};
use zooscope_protocol::{Member, QueueKind, SessionId, Timestamp, ZnodePath, Zxid};

use super::names::{ClientKey, Names, add_host};
use super::queue_sums::{AttemptSums, InnerLockSums, QueueLevel, QueueSums, ValueSums};
use crate::learn::{Claim, ItemEnd, ItemEvent, QueueFlow, TurnEvent};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::members::{FieldValues, ItemFields};
use crate::recognize::recipes::TakenItems;
use crate::revision::{ItemOutcome, ItemStep, Revision, StepKind};
use crate::views;

type Client = Arc<ClientKey>;

/// Adds up the waiting items and the attempts of all queues. The caller must pass every revision to
/// it, and call [`Self::restart`] after a gap.
#[derive(Debug, Default)]
pub struct QueueProfiler {
    queues: HashMap<ZnodePath, FollowedQueue>,
    /// The queue of each running attempt, by the session and the czxid of its claim.
    claims: BTreeMap<(SessionId, Zxid), ZnodePath>,
    /// The holds of locks that began during an attempt, by the holder's znode.
    inner_holds: HashMap<ZnodePath, InnerHold>,
    names: Names,
    masks: Masks,
    /// The time at which the sums were last taken.
    since: Timestamp,
}

#[derive(Debug, Default)]
struct FollowedQueue {
    sums: QueueSums<Client>,
    summed_until: Timestamp,
    state: QueueState,
    /// The running attempts, by the czxid and the path of their claims.
    attempts: HashMap<(Zxid, ZnodePath), Attempt>,
}

/// What a revision shows of a queue.
#[derive(Debug, Default)]
struct QueueState {
    depth: u32,
    in_flight: Option<u32>,
    oldest: Option<Timestamp>,
    consumers: Option<u32>,
    /// The number of items that are due and not taken. `None` for the backlog of an application.
    waiting: Option<u32>,
    lacks_unread: bool,
    /// The directory of the claims, if they show the attempts.
    claims: Option<ZnodePath>,
    fields: Option<ItemFields>,
}

#[derive(Debug, Default)]
struct Attempt {
    client: Option<Client>,
    session: Option<SessionId>,
    since: Timestamp,
    charged_until: Timestamp,
    item: ZnodePath,
    values: FieldValues,
}

#[derive(Debug)]
struct InnerHold {
    claim: (SessionId, Zxid),
    queue: ZnodePath,
    since: Timestamp,
}

impl QueueProfiler {
    /// Creates a profiler. It takes neither consumer names nor values of fields from the znodes
    /// that `masks` covers, because its sums are written to disk.
    pub fn new(masks: Masks) -> Self {
        Self {
            names: Names::new(Masks(masks.0.clone())),
            masks,
            ..Self::default()
        }
    }

    /// Forgets all queues, and starts again with those of `revision`. Call [`Self::take`] first, or
    /// the present sums are lost.
    pub fn restart(&mut self, revision: Option<&Revision>, at: Timestamp) {
        self.queues.clear();
        self.take(revision, at, at);
    }

    /// Continues with the next revision. Attempts begin before the turns at locks are matched with
    /// them, and end afterwards, because one revision can have all three.
    pub fn update(&mut self, revision: &Revision, at: Timestamp) {
        let changed = &revision.observations.item_events;
        for queue in changed.iter() {
            // A queue is often recognised by its first item, and has been empty until then.
            let followed = self.queues.entry(queue.path.clone());
            let followed = followed.or_insert_with(|| FollowedQueue::new(self.since));
            followed.advance(at);
            let state = QueueState::of(revision, &queue.path).unwrap_or_default();
            followed.set_state(state, revision, &self.masks);

            for event in &queue.events {
                if let ItemEvent::Claimed { item, claim } = event {
                    self.begin_attempt(&queue.path, &item.path, &claim.path, revision, Some(at));
                }
            }
        }

        if !self.claims.is_empty() {
            for (lock, event) in revision.turn_events() {
                self.note_turn(lock, event, at);
            }
        }

        for queue in changed.iter().filter(|it| it.queue.shows_attempts()) {
            for event in &queue.events {
                if let ItemEvent::Returned { claim, .. }
                | ItemEvent::Left {
                    end: ItemEnd::Claimed(claim),
                    ..
                } = event
                {
                    let is_counted = !event.is_action(&revision.observations.actions);
                    self.end_attempt(&queue.path, claim, at, is_counted);
                }
            }
        }
    }

    /// Adds a settled step to the sums of its queue: to the totals, and to the groups of its item.
    pub fn count<C: Ord + Clone>(&self, step: &ItemStep, sums: &mut QueueSums<C>) {
        sums.count(&step.kind);
        let Some(item) = &step.groups else {
            return;
        };

        let groups = &mut sums.details.get_or_insert_default().groups;
        let mut part = ValueSums::default();
        match &step.kind {
            StepKind::Arrived => {
                part.arrived = 1;
                if let Some(priority) = item.priority {
                    *groups.arrivals_by_priority.entry(priority).or_default() += 1;
                }
            }
            StepKind::Left(left) if left.outcome != ItemOutcome::Requeued => return,
            _ => {
                part.returned_items = 1;
                groups.returned_items += 1;
            }
        }

        if !item.values.is_empty() && self.masks.can_see_data(&item.path) {
            groups.add_item(&item.values, &part);
        }
    }

    /// Adds the consumers' hosts to the running attempts, because the servers report hosts only now
    /// and then.
    pub fn learn_hosts(&mut self, revision: &Revision) {
        let queues = self.queues.values_mut();
        for attempt in queues.flat_map(|queue| queue.attempts.values_mut()) {
            add_host(&mut attempt.client, revision, attempt.session);
        }
    }

    /// Returns the sums from the last call until `until`. Counting continues at `resume`, with the
    /// queues of `revision`. Linear in the number of queues and running attempts.
    pub fn take(
        &mut self,
        revision: Option<&Revision>,
        until: Timestamp,
        resume: Timestamp,
    ) -> Vec<(ZnodePath, QueueSums<Client>)> {
        let queues = self.queues.iter_mut();
        let taken = queues.map(|(path, queue)| (path.clone(), queue.take(until, resume)));
        let taken = Vec::from_iter(taken.filter(|(_, sums)| *sums != QueueSums::default()));

        self.since = resume;
        let mut earlier = std::mem::take(&mut self.queues);
        if let Some(revision) = revision {
            for path in views::all_queues(revision) {
                let queue = earlier.remove(path);
                self.align(path, queue.unwrap_or(FollowedQueue::new(resume)), revision);
            }
        }

        self.claims.clear();
        for (path, queue) in &self.queues {
            let attempts = queue.attempts.iter();
            let claims = attempts.filter_map(|((czxid, _), it)| Some((it.session?, *czxid)));
            self.claims.extend(claims.map(|key| (key, path.clone())));
        }
        self.inner_holds
            .retain(|_, hold| self.claims.contains_key(&hold.claim));
        taken
    }

    /// Follows a queue in the state of `revision`. Its claims are listed if the events do not
    /// account for them: at the start, and when the console has learned where the claims are.
    fn align(&mut self, path: &ZnodePath, mut queue: FollowedQueue, revision: &Revision) {
        let Some(state) = QueueState::of(revision, path) else {
            return;
        };
        let in_flight = state.claims.as_ref().and(state.in_flight).unwrap_or(0);
        queue.set_state(state, revision, &self.masks);

        let mut claims = Vec::new();
        if queue.attempts.len() != in_flight as usize {
            let items = revision.queue(path).and_then(|it| revision.items(it));
            let taken = items.iter().filter(|_| in_flight > 0);
            let taken = taken.flat_map(|items| items.taken_items(TakenItems::MAX_SCANNED));
            claims.extend(taken.map(|(item, claim, stat)| (item, (stat.czxid, claim))));

            let exists = |(czxid, claim): &(Zxid, ZnodePath)| {
                let znode = revision.tree.get(claim);
                in_flight > 0 && znode.is_some_and(|znode| znode.stat().czxid == *czxid)
            };
            queue.attempts.retain(|claim, _| exists(claim));
            claims.retain(|(_, claim)| !queue.attempts.contains_key(claim));
        }

        self.queues.insert(path.clone(), queue);
        for (item, (_, claim)) in claims {
            self.begin_attempt(path, &item, &claim, revision, None);
        }
    }

    /// `since` is `None` if the console did not see the attempt begin.
    fn begin_attempt(
        &mut self,
        path: &ZnodePath,
        item: &ZnodePath,
        claim: &ZnodePath,
        revision: &Revision,
        since: Option<Timestamp>,
    ) {
        let Some((queue, consumer)) = self.queues.get_mut(path).zip(revision.consumer(claim))
        else {
            return;
        };

        let peers = crate::saturating_u32(queue.attempts.len());
        let attempt = Attempt {
            client: self.names.key_among(revision, path, &consumer, peers),
            session: consumer.session,
            since: since.unwrap_or(consumer.created),
            charged_until: queue.summed_until,
            item: item.clone(),
            values: queue.state.values_of(item, revision, &self.masks),
        };
        if let Some(session) = consumer.session {
            self.claims.insert((session, consumer.czxid), path.clone());
        }
        queue
            .attempts
            .insert((consumer.czxid, consumer.path), attempt);
    }

    /// An attempt that an action has ended is not counted, but its consumer was busy until then.
    fn end_attempt(&mut self, path: &ZnodePath, claim: &Claim, at: Timestamp, is_counted: bool) {
        let Some(queue) = self.queues.get_mut(path) else {
            return;
        };
        let attempt = queue.attempts.remove(&(claim.czxid, claim.path.clone()));
        let attempt = attempt.unwrap_or_else(|| Attempt {
            since: claim.created,
            charged_until: at,
            ..Attempt::default()
        });
        if let Some(session) = attempt.session {
            self.claims.remove(&(session, claim.czxid));
        }

        let ended = AttemptSums {
            count: u64::from(is_counted),
            total_ms: u64::from(is_counted) * attempt.since.millis_until(at),
            busy_ms: attempt.charged_until.millis_until(at),
        };
        attempt.charge(&mut queue.sums, &ended);
        if is_counted {
            let details = queue.sums.details.get_or_insert_default();
            details.attempts.add(ended.total_ms);
        }
    }

    /// Counts a turn at a lock for the attempt during which it began. A wait or a hold counts when
    /// it ends.
    fn note_turn(&mut self, lock: &ZnodePath, event: &TurnEvent, at: Timestamp) {
        let mut turn = InnerLockSums::default();
        let queue = match event {
            TurnEvent::Left {
                waiter, waited_ms, ..
            } => {
                (turn.turns, turn.waited_ms) = (1, *waited_ms);
                self.attempt_around(waiter).map(|(_, queue)| queue)
            }
            TurnEvent::HoldBegan { holder, waited_ms } => {
                (turn.turns, turn.waited_ms) = (1, waited_ms.unwrap_or(0));
                self.attempt_around(holder).map(|(claim, queue)| {
                    let hold = InnerHold {
                        claim,
                        queue: queue.clone(),
                        since: at,
                    };
                    self.inner_holds.insert(holder.path.clone(), hold);
                    queue
                })
            }
            TurnEvent::HoldEnded { holder, .. } => self.inner_holds.remove(holder).map(|hold| {
                turn.held_ms = hold.since.millis_until(at);
                hold.queue
            }),
            _ => None,
        };

        if let Some(queue) = queue.and_then(|path| self.queues.get_mut(&path)) {
            let locks = &mut queue.sums.details.get_or_insert_default().inner_locks;
            locks.entry(family_pattern(lock)).or_default().add(&turn);
        }
    }

    /// Returns the claim and the queue of the newest attempt that a contender's session began
    /// before the contender.
    fn attempt_around(&self, contender: &Member) -> Option<((SessionId, Zxid), ZnodePath)> {
        let session = contender.session?;
        let (claim, queue) = self
            .claims
            .range(..(session, contender.czxid))
            .next_back()?;
        (claim.0 == session).then(|| (*claim, queue.clone()))
    }
}

impl QueueState {
    fn of(revision: &Revision, path: &ZnodePath) -> Option<Self> {
        let Some(queue) = revision.queue(path) else {
            return views::queue(revision, path).map(|backlog| Self {
                depth: backlog.depth,
                oldest: backlog.oldest,
                ..Self::default()
            });
        };

        let untaken = (queue.depth).saturating_sub(queue.taken_items.in_flight.unwrap_or(0));
        let waiting = match queue.kind {
            // Dead letters wait for no consumer.
            QueueKind::DeadLetter => 0,
            // Counting the due items takes too long for each revision, so each tick does it.
            QueueKind::Delay => {
                let flow = revision.observations.flow(path);
                flow.and_then(QueueFlow::backlog).unwrap_or(0).min(untaken)
            }
            _ => untaken,
        };
        Some(Self {
            depth: queue.depth,
            in_flight: queue.taken_items.in_flight,
            oldest: queue.oldest,
            consumers: revision.observations.consumer_count(path, queue),
            waiting: Some(waiting),
            lacks_unread: !revision.observations.can_count_unread_items(path),
            claims: queue.claims.clone().filter(|_| queue.shows_attempts()),
            fields: revision.declarations().item_fields(path).cloned(),
        })
    }

    fn values_of(&self, item: &ZnodePath, revision: &Revision, masks: &Masks) -> FieldValues {
        let fields = self.fields.as_ref().filter(|_| masks.can_see_data(item));
        let values = fields.and_then(|fields| Some(fields.values(revision.tree.get(item)?)));
        values.unwrap_or_default()
    }
}

impl FollowedQueue {
    fn new(since: Timestamp) -> Self {
        Self {
            summed_until: since,
            ..Self::default()
        }
    }

    /// If the setting names other fields than before, the running attempts read their items again.
    fn set_state(&mut self, state: QueueState, revision: &Revision, masks: &Masks) {
        if state.fields != self.state.fields {
            for attempt in self.attempts.values_mut() {
                attempt.values = state.values_of(&attempt.item, revision, masks);
            }
        }
        self.state = state;
    }

    /// Counts the time up to `to`. The state must not have changed before then.
    fn advance(&mut self, to: Timestamp) {
        let passed_ms = self.summed_until.millis_until(to);
        self.summed_until = to;
        if passed_ms == 0 {
            return;
        }

        let (state, sums) = (&self.state, &mut self.sums);
        let age_ms = state.oldest.map(|oldest| oldest.millis_until(to));
        sums.last = QueueLevel {
            depth: state.depth,
            in_flight: state.in_flight,
            age_ms: age_ms.or((state.depth == 0).then_some(0)),
        };
        sums.recorded_ms += passed_ms;
        sums.max_depth = sums.max_depth.max(state.depth);
        sums.max_age_ms = sums.max_age_ms.max(sums.last.age_ms);
        sums.max_consumers = sums.max_consumers.max(state.consumers);

        if let Some(waiting) = state.waiting {
            let items = sums.items.get_or_insert_default();
            *items.waiting_ms.get_or_insert_default() += u64::from(waiting) * passed_ms;
            items.lacks_unread |= state.lacks_unread;
        }
        if state.claims.is_some() {
            sums.attempts.get_or_insert_default();
        }
        for name in state.fields.iter().flat_map(ItemFields::names) {
            let fields = &mut sums.details.get_or_insert_default().groups.fields;
            fields.entry(name.clone()).or_default().recorded_ms += passed_ms;
        }
    }

    fn take(&mut self, until: Timestamp, resume: Timestamp) -> QueueSums<Client> {
        self.advance(until);
        self.summed_until = resume;

        for attempt in self.attempts.values_mut() {
            let busy = AttemptSums {
                busy_ms: attempt.charged_until.millis_until(until),
                ..AttemptSums::default()
            };
            attempt.charged_until = resume;
            attempt.charge(&mut self.sums, &busy);
        }

        let mut sums = std::mem::take(&mut self.sums);
        if sums.items.is_some() {
            sums.details.get_or_insert_default().recorded_ms = sums.recorded_ms;
            sums.claims.clone_from(&self.state.claims);
        }
        sums
    }
}

impl Attempt {
    fn charge(&self, sums: &mut QueueSums<Client>, part: &AttemptSums) {
        if *part == AttemptSums::default() {
            return;
        }

        sums.attempts.get_or_insert_default().add(part);
        if let Some(client) = &self.client {
            let consumers = &mut sums.details.get_or_insert_default().consumers;
            consumers.entry(client.clone()).or_default().add(part);
        }
        if !self.values.is_empty() {
            let part = ValueSums {
                attempts: *part,
                ..ValueSums::default()
            };
            let groups = &mut sums.details.get_or_insert_default().groups;
            groups.add_item(&self.values, &part);
        }
    }
}
