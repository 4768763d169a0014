//! A turn at a semaphore of kazoo or Curator has two znodes: a request in an inner lock, and then a
//! lease.
//!
//! Only the first request may create a lease, and its client deletes the request when it has got
//! the lease or gives up. So requests and leases belong together in their order, also if many
//! threads share a session. The mirror may see either of them first.

use zooscope_protocol::{Member, MemberState, SessionId, Timestamp, ZnodePath, Zxid};

use super::missed::Deletions;
use super::{Children, LockStep, MAX_READ_DELAY_MS, TurnEvent, TurnOutcome, Turns};
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::DetectedLock;

/// The time after which a pending lease of Curator counts as blocked. Even a client that finds room
/// has a pending lease for two round trips.
const MIN_BLOCKED_MS: u64 = 40;

/// The state that is needed to match the requests of one semaphore with its leases.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Leases {
    /// The capacity of a Curator semaphore, inferred from the number of leases that were held when
    /// a client was last blocked.
    pub(super) capacity: Option<u32>,
    /// The leases that are not granted yet, each with the time at which the console first saw it.
    pending: Vec<(Member, Timestamp)>,
    /// The request at the front of the line, if its turn has already been counted.
    counted: Option<ZnodePath>,
    /// The requests that have left the front of the line before the mirror has read their lease.
    served: Vec<ServedRequest>,
    /// Counts the requests that came and went before the mirror could read them.
    requests: Deletions,
}

#[derive(Debug, Clone, PartialEq)]
struct ServedRequest {
    session: Option<SessionId>,
    czxid: Zxid,
    waited_ms: u64,
    left: Timestamp,
}

impl Leases {
    pub(super) fn start(line: &ZnodePath, step: &LockStep<'_>) -> Self {
        Self {
            capacity: None,
            pending: Vec::new(),
            counted: None,
            served: Vec::new(),
            requests: Deletions::start(line, step.change, false),
        }
    }

    /// Creates the events for one change of a semaphore. Deleted leases are handled first, so that
    /// a client that gives up is counted once, whichever of its znodes goes first. Then the new
    /// leases are matched with the requests that have left.
    ///
    /// `line` is the directory of the inner lock, which contains the requests.
    pub(super) fn follow(
        &mut self,
        lock: &DetectedLock,
        line: &ZnodePath,
        leases: &Children,
        turns: &mut Turns<'_>,
    ) {
        let step = turns.step;
        let at = step.change.at;
        let requests = Children::of(line, step.change);
        let first = step.directory.and_then(|it| lock.rule.first_request(&it));

        if !step.change.is_complete {
            let pending = step.front().into_iter();
            let pending = pending.filter(|member| member.state == MemberState::Pending);
            self.pending = pending.map(|lease| (lease, at)).collect();
        }
        self.served
            .retain(|request| request.left.millis_until(at) <= MAX_READ_DELAY_MS);

        let old_member = step.old_members();
        let old_member = |path: &ZnodePath| old_member.as_ref()?(path);
        let mut departed = Vec::from_iter(requests.deleted.iter().filter_map(old_member));

        for path in &leases.deleted {
            match self.pending.iter().position(|(it, _)| it.path == *path) {
                Some(index) => self.end_pending(index, &mut departed, first.as_ref(), turns),
                None => turns.end_hold(path),
            }
        }

        let created = leases.created.iter().filter_map(|path| step.member(path));
        self.pending.extend(created.map(|lease| (lease, at)));
        for request in requests.created.iter().filter_map(|path| step.member(path)) {
            turns.begin_wait(request);
        }

        // kazoo creates a lease only when there is room. So if a full semaphore has no new lease, a
        // request that left has given up.
        let is_full = lock.rule == HolderRule::KazooSemaphore
            && lock.capacity.is_some_and(|it| lock.counts.held_by >= it);
        let stays_full = is_full && leases.created.is_empty() && leases.deleted.is_empty();
        for request in departed {
            self.end_request(request, first.as_ref(), stays_full, turns);
        }

        for (lease, since) in std::mem::take(&mut self.pending) {
            if !self.grant(&lease, lock.rule, first.as_ref(), turns) {
                self.pending.push((lease, since));
            }
        }

        // Missed requests are counted here only if they must have given up. The others are counted
        // through their leases.
        if let Some(missed) = self.requests.count(line, &requests, step, lock.capacity)
            && (first.is_some_and(|first| missed.came_after(first.czxid))
                || is_full && missed.outcome(step, lock.capacity) == TurnOutcome::GaveUp)
        {
            turns.events.push(TurnEvent::Missed {
                outcome: TurnOutcome::GaveUp,
                count: missed.count,
            });
        }
    }

    /// Ends the turn of a Curator client whose lease was deleted before any revision showed it as
    /// held. The client has given up if the semaphore stayed full. Otherwise it has probably held
    /// the lease too briefly to be seen.
    ///
    /// `index` is the position of the lease in `pending`. `departed` has the requests that were
    /// deleted in this change, and the client's own request is removed from it. `first` is the
    /// request that is now at the front of the line.
    fn end_pending(
        &mut self,
        index: usize,
        departed: &mut Vec<Member>,
        first: Option<&Member>,
        turns: &mut Turns<'_>,
    ) {
        let step = turns.step;
        let (lease, since) = self.pending.remove(index);
        let is_own = |request: &Member| belongs_to(&lease, request.session, request.czxid);

        // A client that has got its lease deletes its request before it goes on. So if its request
        // remains after its lease is gone, the client was blocked and is giving up.
        let own = departed.iter().position(is_own);
        let remaining = first.filter(|first| own.is_none() && is_own(first));
        let held_by = step.lock.map_or(0, |lock| lock.counts.held_by);
        let is_blocked = held_by > 0
            && step.released.is_empty()
            && (remaining.is_some() || since.millis_until(step.change.at) >= MIN_BLOCKED_MS);
        if is_blocked {
            self.capacity = Some(held_by);
        }

        let outcome = match self.capacity {
            Some(capacity) if held_by >= capacity && step.released.is_empty() => {
                TurnOutcome::GaveUp
            }
            None if held_by > 0 && step.released.is_empty() => TurnOutcome::Unknown,
            _ => TurnOutcome::Acquired,
        };

        if let Some(request) = remaining {
            self.counted = Some(request.path.clone());
        }
        let request = own.map(|index| departed.remove(index));
        turns.leave(outcome, request.or(remaining.cloned()).unwrap_or(lease));
    }

    /// Handles a deleted request. Its client has given up if an earlier request is still there, or
    /// if the semaphore has stayed full. Otherwise the client has got a lease, and its waiting time
    /// is kept until the mirror shows that lease.
    fn end_request(
        &mut self,
        request: Member,
        first: Option<&Member>,
        stays_full: bool,
        turns: &mut Turns<'_>,
    ) {
        if self.counted.take_if(|path| *path == request.path).is_some() {
            return;
        }

        if stays_full || first.is_some_and(|first| first.order(&request).is_lt()) {
            turns.leave(TurnOutcome::GaveUp, request);
        } else {
            self.served.push(ServedRequest {
                session: request.session,
                czxid: request.czxid,
                waited_ms: turns.waited_ms(&request),
                left: turns.step.change.at,
            });
            turns.events.push(TurnEvent::WaitContinues(request.path));
        }
    }

    /// Begins the hold of a pending lease if it has been granted. Returns whether the lease is no
    /// longer pending.
    fn grant(
        &mut self,
        lease: &Member,
        rule: HolderRule,
        first: Option<&Member>,
        turns: &mut Turns<'_>,
    ) -> bool {
        let Some(holder) = turns.step.member(&lease.path) else {
            return true;
        };

        let mut served = self.served.iter();
        let served = served.position(|it| belongs_to(lease, it.session, it.czxid));
        let waiting = first.filter(|first| {
            rule == HolderRule::KazooSemaphore
                && self.counted.as_ref() != Some(&first.path)
                && belongs_to(lease, first.session, first.czxid)
        });

        let waited_ms = if let Some(index) = served {
            self.served.remove(index).waited_ms
        } else if let Some(request) = waiting {
            self.counted = Some(request.path.clone());
            let continues = TurnEvent::WaitContinues(request.path.clone());
            turns.events.push(continues);
            turns.waited_ms(request)
        } else if holder.state == MemberState::Holding {
            0
        } else {
            return false;
        };

        turns.begin_hold(holder, Some(waited_ms));
        true
    }
}

/// Whether a lease may have been created for a request, which is given by its session and its
/// czxid.
fn belongs_to(lease: &Member, session: Option<SessionId>, request: Zxid) -> bool {
    // A persistent lease of kazoo has no owner.
    lease.session.is_none_or(|_| lease.session == session) && request <= lease.czxid
}
