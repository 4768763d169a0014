//! Follows the members of a lock, or the items of a queue, through the changes of their directory
//! from one revision to the next.

use std::collections::HashMap;

use zooscope_protocol::fact::Client;
use zooscope_protocol::history::event::{
    Consumer, Count, Meaning, Step, Successor, Successors, Value,
};
use zooscope_protocol::{EventKind, LockKind, Member, MemberState, ZnodePath};

use super::{Change, value};
use crate::recognize::holders::HolderRule;
use crate::recognize::queue_items::item_data;
use crate::recognize::recipes::{DetectedLock, DetectedQueue};
use crate::revision::Revision;
use crate::tree::Znode;

const MAX_SUCCESSORS: usize = 3;

/// The changes of one directory, with the context that is needed to give each of them a meaning.
pub(super) struct Line<'a> {
    directory: &'a ZnodePath,
    /// The changes in their order, each with the role of its znode.
    changes: Vec<(&'a Change<'a>, Part<'a>)>,
    before: &'a Revision,
    after: &'a Revision,
    /// For each znode, the event number of its first deletion that has no meaning yet, even if no
    /// revision shows that deletion.
    deleted: &'a HashMap<&'a ZnodePath, u64>,
    /// Whether the order of the changes is known. It is not if any change has no event.
    is_ordered: bool,
    /// Whether one of the revisions shows a state of the directory that never existed.
    is_out_of_turn: bool,
    /// The indexes of the first and the last deletion in `changes`.
    deletions: Option<(usize, usize)>,
}

enum Part<'a> {
    Contender(Contender<'a>),
    Item(ZnodePath, &'a DetectedQueue),
    /// A claim on an item: the path of the queue, and the consumer.
    Claim(ZnodePath, Member),
    /// The mirror has not read the znode, so it may have been a member.
    Unknown,
    Other,
}

struct Contender<'a> {
    path: ZnodePath,
    lock: &'a DetectedLock,
    /// The contender as it appears in the revision that contains its znode.
    member: Member,
}

impl<'a> Line<'a> {
    pub(super) fn new(
        directory: &'a ZnodePath,
        changes: &[&'a Change<'a>],
        before: &'a Revision,
        after: &'a Revision,
        deleted: &'a HashMap<&'a ZnodePath, u64>,
        is_out_of_turn: bool,
    ) -> Self {
        let part = |change: &Change<'_>| match change.kind {
            EventKind::DataChanged => Part::Other,
            _ if change.new.is_some() => Part::of(change.path, directory, after),
            _ if change.old.is_some() => Part::of(change.path, directory, before),
            _ => Part::Unknown,
        };
        let is_deletion = |change: &&Change<'_>| change.kind == EventKind::Deleted;
        let first_deletion = changes.iter().position(is_deletion);

        Self {
            directory,
            changes: changes
                .iter()
                .map(|change| (*change, part(change)))
                .collect(),
            before,
            after,
            deleted,
            is_ordered: changes.iter().all(|change| change.seq.is_some()),
            is_out_of_turn,
            deletions: first_deletion.zip(changes.iter().rposition(is_deletion)),
        }
    }

    /// Returns one meaning for each change.
    pub(super) fn meanings(&self) -> Vec<Meaning> {
        let lengths = self.lengths().into_iter().enumerate();
        lengths
            .map(|(index, length)| self.meaning(index, length))
            .collect()
    }

    /// Returns the number of contenders or items after each change. The numbers are known only if
    /// the changes add up to the count in the new revision.
    fn lengths(&self) -> Vec<Option<u32>> {
        let mut length = i64::from(self.length_in(self.before).unwrap_or(0));
        // This is the net number of unread znodes that have arrived. They may be members, so the
        // length is known only while all of them have left again.
        let mut unknown = 0;

        let mut lengths = Vec::with_capacity(self.changes.len());
        for (change, part) in &self.changes {
            let step = if change.kind == EventKind::Created {
                1
            } else {
                -1
            };
            match part {
                Part::Contender(_) | Part::Item(..) => length += step,
                Part::Unknown => unknown += step,
                Part::Claim(..) | Part::Other => {}
            }
            lengths.push(u32::try_from(length).ok().filter(|_| unknown == 0));
        }

        let is_gone = self.after.tree.get(self.directory).is_none();
        let last = self.length_in(self.after).or(is_gone.then_some(0));
        if !self.is_ordered || self.is_out_of_turn || last.map(i64::from) != Some(length) {
            lengths.fill(None);
        }
        lengths
    }

    /// Returns the number of items or contenders in a revision. `None` unless the directory is a
    /// queue, or a lock with one line and one holder.
    fn length_in(&self, revision: &Revision) -> Option<u32> {
        if let Some((_, queue)) = revision.queue_of_items(self.directory) {
            return Some(queue.depth);
        }

        let lock = revision.lock(self.directory)?;
        let is_one_line = matches!(lock.rule, HolderRule::First { .. }) && lock.counts.held_by <= 1;
        is_one_line.then_some(lock.counts.held_by + lock.counts.waiter_count)
    }

    fn meaning(&self, index: usize, length: Option<u32>) -> Meaning {
        let (change, part) = &self.changes[index];
        let Some(stat) = change.znode().map(Znode::stat) else {
            return Meaning {
                read_at: self.after.at,
                step: Some(Step::Unread),
                ..Meaning::default()
            };
        };

        let is_creation = change.kind == EventKind::Created;
        let step = match part {
            Part::Contender(contender) if is_creation => self.arrival(index, contender, length),
            Part::Contender(contender) => self.departure(index, contender, length),
            Part::Item(queue, _) if is_creation => Some(Step::ItemAdded {
                queue: queue.into(),
                depth: Count::new(self.directory, length),
            }),
            Part::Item(path, queue) => Some(self.item_left(change, path, queue, length)),
            Part::Claim(queue, consumer) => self.claim_step(change, queue, consumer),
            Part::Unknown | Part::Other => written(change),
        };

        Meaning {
            read_at: self.after.at,
            czxid: stat.is_known().then_some(stat.czxid),
            session: stat.owner(),
            end: None,
            step,
            value: value(change, part),
        }
    }

    fn arrival(
        &self,
        index: usize,
        contender: &Contender<'_>,
        length: Option<u32>,
    ) -> Option<Step> {
        let Contender { path, lock, member } = contender;
        let ahead = length.and_then(|length| length.checked_sub(1));

        // A holder never becomes a waiter, and only a deletion makes a waiter the holder.
        let may_have_waited = member.state == MemberState::Holding
            && lock.rule.shows_waiters()
            && (self.is_out_of_turn || self.deletions.is_some_and(|(_, last)| last > index));
        // Every client of a semaphore queues first, even if a lease is free, so a queued client may
        // not have to wait.
        let may_not_wait = member.state != MemberState::Holding
            && contender.has_inner_lock()
            && !(contender.is_full_in(self.before) && contender.is_full_in(self.after));
        let state = match ahead {
            Some(0) => Some(MemberState::Holding),
            Some(_) => Some(MemberState::Waiting),
            None => (!may_have_waited && !may_not_wait).then_some(member.state),
        };

        Some(Step::Arrived {
            lock: path.into(),
            kind: self.after.kind_of(path, lock).0,
            client: client(self.after, member)?,
            state,
            ahead: Count::new(self.directory, ahead),
        })
    }

    fn departure(
        &self,
        index: usize,
        contender: &Contender<'_>,
        length: Option<u32>,
    ) -> Option<Step> {
        let Contender { path, lock, member } = contender;
        let (first, last) = self.deletions?;
        let at = self.changes[index].0.time();

        // A deletion in a semaphore's inner lock may not be a departure: a client also deletes its
        // waiting znode when it gets its lease.
        let is_lease = self.directory == path || self.directory.name() == "leases";
        let may_have_lease = contender.has_inner_lock() && !is_lease;

        // The old revision says in which state the contender was. A waiter is known to have left as
        // a waiter only if its deletion was the first one, because an earlier deletion may have
        // made it the holder. Otherwise its state is reported as unknown.
        let is_first = first == index && (self.is_ordered || first == last);
        let is_waiter = matches!(member.state, MemberState::Waiting | MemberState::Pending);
        let state = (!may_have_lease && (!is_waiter || is_first)).then_some(member.state);

        let since = match state {
            Some(MemberState::Holding) => {
                let track = self.before.observations.locks.track(path);
                let mut tenures = track.into_iter().flat_map(|track| track.tenures.iter());
                let tenure = tenures.find(|tenure| tenure.holder == member.path && tenure.seen);
                tenure.map(|tenure| tenure.since)
            }
            Some(MemberState::Waiting) => member.has_stat().then_some(member.created),
            _ => None,
        };

        let is_departure = |(change, part): &(&Change<'_>, Part<'_>)| {
            change.kind == EventKind::Deleted && matches!(part, Part::Contender(_))
        };
        let is_last = !self.changes[index + 1..].iter().any(is_departure);
        let has_successors = is_last && lock.kind != LockKind::Barrier;
        let successors = has_successors.then(|| self.successors(index, contender));

        Some(Step::Left {
            lock: path.into(),
            kind: self.before.kind_of(path, lock).0,
            client: client(self.before, member)?,
            state,
            duration_ms: since.zip(at).map(|(since, at)| since.millis_until(at)),
            successors: Successors(successors.unwrap_or_default()),
            is_handover: first == last && member.state == MemberState::Holding,
            has_lease: may_have_lease && contender.has_lease_in(self.after),
            remaining: Count::new(self.directory, length),
        })
    }

    /// Returns the new holders that were already in line when the last contender left. They got the
    /// lock from that departure, since no later change can have given it to them.
    fn successors(
        &self,
        index: usize,
        Contender { path, lock, .. }: &Contender<'_>,
    ) -> Vec<Successor> {
        if !lock.rule.shows_waiters() {
            return Vec::new();
        }

        let directory = self.before.directory(path);
        // Each of the `index` earlier changes may have removed one waiter, so read that many more.
        let waiters =
            directory.map(|directory| lock.rule.waiters(&directory, index + MAX_SUCCESSORS));
        let waiters = waiters.into_iter().flatten().map(|waiter| waiter.path);

        // A newly arrived holder counts as a successor only in a plain mutex, and only at the last
        // deletion. A new reader may never have waited, and a contender that the mirror never read
        // may have been ahead of it.
        let is_last_deletion = self.deletions.is_some_and(|(_, last)| last == index);
        let have_waited = is_last_deletion && matches!(lock.rule, HolderRule::First { .. });
        let arrival = |(change, part): &(&Change<'_>, Part<'_>)| {
            // kazoo's `NonBlockingLease` creates `lease_holder` in the lock's directory. That znode
            // has never waited.
            let is_same_line = matches!(part, Part::Contender(new) if new.lock.rule == lock.rule);
            (change.kind == EventKind::Created && is_same_line).then(|| change.path.clone())
        };
        let earlier = &self.changes[..if have_waited { index } else { 0 }];
        let arrivals = earlier.iter().filter_map(arrival);

        let at = self.changes[index].0.time();
        let successor = |path: ZnodePath| {
            let (.., member) = self.after.contender(&path)?;
            (member.state == MemberState::Holding).then_some(())?;

            let at = at.filter(|_| member.has_stat());
            Some(Successor {
                client: client(self.after, &member)?,
                waited_ms: at.map(|at| member.created.millis_until(at)),
            })
        };
        let candidates = waiters.chain(arrivals);
        candidates
            .filter_map(successor)
            .take(MAX_SUCCESSORS)
            .collect()
    }

    fn item_left(
        &self,
        change: &Change<'_>,
        path: &ZnodePath,
        queue: &DetectedQueue,
        length: Option<u32>,
    ) -> Step {
        let items = self.before.items(queue);
        let claim = items.and_then(|items| items.claim(change.path.name()));

        // If the claim ended before the item left, another consumer may have taken the item in
        // between.
        let has_lasted = |claim: &ZnodePath| {
            let claim_end = self.deleted.get(claim);
            change
                .seq
                .is_some_and(|seq| claim_end.is_none_or(|end| *end > seq))
        };
        let claim = claim.map(|(claim, _)| claim).filter(has_lasted);
        let consumer = claim.and_then(|claim| self.before.consumer(&claim));

        Step::ItemLeft {
            queue: path.into(),
            consumer: Consumer(consumer.and_then(|member| client(self.before, &member))),
            age_ms: age_ms(change),
            depth: Count::new(self.directory, length),
        }
    }

    fn claim_step(&self, change: &Change<'_>, path: &ZnodePath, consumer: &Member) -> Option<Step> {
        let is_new = change.kind == EventKind::Created;
        let revision = if is_new { self.after } else { self.before };
        let items = &revision.queue(path)?.items;
        let item = items
            .child(&revision.claimed_item(path, change.path))
            .ok()?;
        let (queue, consumer) = (path.into(), client(revision, consumer)?);

        if is_new {
            return Some(Step::ItemTaken {
                queue,
                item: item.into(),
                consumer,
            });
        }

        // Without events, the mirror may not have seen the deletion of the item yet.
        let is_returned = self.is_ordered
            && self.after.tree.get(&item).is_some()
            && !self.deleted.contains_key(&item);
        Some(Step::ClaimEnded {
            queue,
            item: item.into(),
            consumer,
            duration_ms: age_ms(change),
            is_returned,
        })
    }
}

impl Contender<'_> {
    fn has_inner_lock(&self) -> bool {
        matches!(
            self.lock.rule,
            HolderRule::KazooSemaphore | HolderRule::CuratorSemaphore
        )
    }

    /// Whether all leases of the semaphore are taken. False if the number of leases is unknown.
    fn is_full_in(&self, revision: &Revision) -> bool {
        let directory = revision.directory(&self.path);
        let capacity = directory.and_then(|directory| self.lock.rule.capacity(&directory));
        let held_by = revision.lock(&self.path).map(|lock| lock.counts.held_by);
        capacity.is_some() && held_by >= capacity
    }

    /// Whether the contender's session holds a lease that it created while this znode existed.
    fn has_lease_in(&self, revision: &Revision) -> bool {
        const MAX_SCANNED: usize = 100;

        let directory = revision.directory(&self.path);
        let holders = directory.map(|directory| self.lock.rule.holders(&directory, MAX_SCANNED));
        holders.into_iter().flatten().any(|holder| {
            holder.session.is_some()
                && holder.session == self.member.session
                && holder.czxid > self.member.czxid
        })
    }
}

impl<'a> Part<'a> {
    fn of(znode: &ZnodePath, directory: &ZnodePath, revision: &'a Revision) -> Self {
        if let Some(queue) = revision.queue_by_claim.get(znode)
            && let Some(consumer) = revision.consumer(znode)
        {
            return Self::Claim(queue.clone(), consumer);
        }

        if let Some((path, lock, member)) = revision.contender(znode) {
            return match lock.is_guess(&path, Some(znode)) && member.state != MemberState::Present {
                true => Self::Other,
                false => Self::Contender(Contender { path, lock, member }),
            };
        }

        let is_item = |queue: &DetectedQueue| {
            let items = revision.items(queue);
            items.is_some_and(|items| items.item(znode.name()).is_some())
        };
        match revision.queue_of_items(directory) {
            Some((path, queue)) if is_item(queue) => Self::Item(path, queue),
            _ => Self::Other,
        }
    }
}

/// Returns the client of a member. `None` for a very long path, because the size limit of the event
/// list does not count the paths inside meanings.
fn client(revision: &Revision, member: &Member) -> Option<Client> {
    member.path.check_openable().ok()?;
    Some(revision.client(member))
}

fn age_ms(change: &Change<'_>) -> Option<u64> {
    let stat = change.old?.stat();
    let at = change.time().filter(|_| stat.is_known())?;
    Some(stat.ctime.millis_until(at))
}

fn written(change: &Change<'_>) -> Option<Step> {
    let stat = change.new?.stat();
    if change.kind != EventKind::DataChanged || !stat.is_known() {
        return None;
    }

    let earlier = change.old.filter(|old| old.readable());
    let writes = earlier.map(|old| stat.version.wrapping_sub(old.stat().version));
    Some(Step::Written {
        version: stat.version,
        skipped: writes.map_or(0, |writes| writes.unsigned_abs().saturating_sub(1)),
    })
}

/// Returns the excerpt of the data to show with a change. A new contender or claim gets none,
/// because its data is already shown as the name of its client.
fn value(change: &Change<'_>, part: &Part<'_>) -> Option<Value> {
    let new = change.new.filter(|new| new.readable())?;
    let is_first_version = new.stat().version == 0;
    let is_previous = |old: &Znode| old.stat().version.wrapping_add(1) == new.stat().version;

    match (change.kind, part) {
        (EventKind::DataChanged, _) => match change.old.filter(|old| old.readable()) {
            // Equal data does not mean unchanged data here: a version in between, which the mirror
            // never read, may have differed.
            Some(old) if old.data() == new.data() && !is_previous(old) => value::start(new.data()),
            Some(old) if old.has_whole_data() && new.has_whole_data() => {
                value::difference(old.data(), new.data())
            }
            _ => value::start(new.data()),
        },
        (_, Part::Item(_, queue)) if is_first_version => {
            value::start(item_data(queue.item_kind, new.data()))
        }
        (_, Part::Other) if is_first_version => value::start(new.data()),
        _ => None,
    }
}
