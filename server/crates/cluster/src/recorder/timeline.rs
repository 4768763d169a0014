//! Builds the timeline of a lock, or of the claims of a queue, from the records of its contenders.

mod joining;

use std::collections::BTreeMap;

use zooscope_model::{RecordedMoment, Revision};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{
    LockTimeline, RecordedContender, RecordingGap, ThinnedPeriod, TimeBounds,
};
use zooscope_protocol::{ClusterInfo, Member, SessionId, Timestamp, ZnodePath, Zxid};

use super::durations::{Observation, Tenure};
use super::reader::{ZnodeKey, ZnodeRecord};
use super::row::TurnCount;

/// The records of a lock in a range of time.
#[derive(Debug)]
pub struct LockRecords {
    lock: ZnodePath,
    from: Timestamp,
    to: Timestamp,
    /// The end of the range, or the present if that is earlier.
    pub(super) known_until: Timestamp,
    pub(super) gaps: Vec<RecordingGap>,
    /// All gaps of the recording, including those outside the range, because contenders can extend
    /// beyond the range.
    pub(super) all_gaps: Vec<RecordingGap>,
    pub(super) thinned: Vec<ThinnedPeriod>,
    /// The periods of the whole recording in which short claims were dropped. They are used instead
    /// of `thinned` if the path is a queue.
    pub(super) thinned_claims: Vec<ThinnedPeriod>,
    /// The claims that exceed the limit of the timeline. They are not shown, but count in the
    /// statistics.
    short_claims: Vec<Tenure>,
    moment: RecordedMoment,
    contenders: BTreeMap<ZnodeKey, ZnodeRecord>,
    /// The earlier records of znodes that came back, because ZooKeeper was restored from a backup.
    superseded: Vec<ZnodeRecord>,
    /// The counts of turns that were too short to be recorded, or `None` if the caller may not see
    /// them.
    missed: Option<Vec<TurnCount>>,
}

impl LockRecords {
    pub(super) fn new(lock: ZnodePath, from: Timestamp, to: Timestamp) -> Self {
        Self {
            lock,
            from,
            to,
            known_until: to,
            gaps: Vec::new(),
            all_gaps: Vec::new(),
            thinned: Vec::new(),
            thinned_claims: Vec::new(),
            short_claims: Vec::new(),
            moment: RecordedMoment::default(),
            contenders: BTreeMap::new(),
            superseded: Vec::new(),
            missed: Some(Vec::new()),
        }
    }

    pub(super) fn contender_count(&self) -> usize {
        self.contenders.len() + self.superseded.len()
    }

    /// Returns whether no znode of the lock was recorded in the range.
    pub fn is_empty(&self) -> bool {
        self.moment.znodes.is_empty()
    }

    /// Whether the path was that of a queue whose consumers claimed items.
    pub fn has_claims(&self) -> bool {
        self.moment
            .znodes
            .values()
            .any(|znode| znode.queue.is_some())
    }

    /// Removes the counts of contenders that were too short to record. They have no paths, so they
    /// may include hidden ones.
    pub fn redact_missed(&mut self) {
        self.missed = None;
    }

    /// Prepares the timeline of a queue, which shows the consumers' claims on items in place of
    /// contenders. Working out the name of a consumer is costly, so only the `limit` longest
    /// visible claims are shown. The other visible claims still count in the statistics.
    pub fn select_claims(&mut self, limit: usize, is_visible: impl Fn(&ZnodePath) -> bool) {
        let (from, to) = (self.from, self.to);
        self.thinned = std::mem::take(&mut self.thinned_claims);
        self.thinned
            .retain(|period| period.since < to && from < period.until);

        let mut claims = Vec::from_iter(std::mem::take(&mut self.contenders));
        claims.retain(|(_, claim)| is_visible(&claim.path));
        // Claims that have not ended come first, even if they are short so far.
        claims.sort_by_cached_key(|(_, claim)| {
            claim
                .until
                .map(|until| claim.since.0.saturating_sub(until.0))
        });

        for (_, claim) in claims.split_off(limit.min(claims.len())) {
            self.moment.znodes.remove(&claim.path);
            self.short_claims.push(tenure(&(claim, Member::default())));
        }
        for (key, claim) in claims {
            self.moment
                .znodes
                .insert(claim.path.clone(), claim.znode.clone());
            self.contenders.insert(key, claim);
        }
    }

    /// Returns an artificial revision with the lock and all its contenders, as if they had existed
    /// at the same time. The model's views can then work out the client behind each contender.
    pub fn revision(&self) -> Revision {
        Revision::recorded(ClusterInfo::default(), self.to, self.moment.clone())
    }

    /// Builds the timeline. The statistics are computed first, from all visible contenders. Only
    /// then is the list cut down to the `limit` contenders that stayed longest.
    ///
    /// Given a revision, `members_of` returns a function that describes the client behind a
    /// contender's path, or returns `None` if the caller may not see that contender.
    pub fn timeline<F: Fn(&ZnodePath) -> Option<Member>>(
        self,
        limit: usize,
        members_of: impl Fn(Revision) -> F,
    ) -> LockTimeline {
        let revision = self.revision();
        let shows_wait = !revision.has_unseen_waiters(&self.lock);
        let member = members_of(revision);
        let is_queue = self.has_claims();
        let Self {
            lock,
            from,
            to,
            known_until,
            gaps,
            all_gaps,
            thinned,
            contenders,
            superseded,
            thinned_claims: _,
            short_claims,
            mut missed,
            moment,
        } = self;

        // Thinned periods are excluded from the statistics. Mostly long holds remain in them, which
        // would distort the result.
        let is_full = |at: Timestamp| !thinned.iter().any(|period| period.contains(at));
        let is_counted = |tenure: &Tenure| is_full(tenure.ended.unwrap_or(to).min(known_until));
        if let Some(missed) = &mut missed {
            missed.retain(|missed| is_full(missed.at));
        }

        // The counts of missed turns are unusable in two cases: for a single-znode lock they
        // include its siblings, and for a queue the short claims are not counted.
        let is_single_znode = contenders.keys().any(|(path, _)| *path == lock);
        let missed = missed.as_deref().filter(|_| !is_single_znode && !is_queue);

        // A revision has only one znode for each path. But all holders of a single-znode lock have
        // the same path, and so do all claims of one item. Each such client is therefore looked up
        // in a revision of its own, and the results are cached.
        let mut clients = BTreeMap::new();
        let mut single_holder = |record: &ZnodeRecord| {
            let znode = &record.znode.record;
            let name = record.znode.name.as_ref().map(|name| name.text.clone());
            let holder = clients
                .entry((
                    record.path.clone(),
                    znode.stat.owner(),
                    znode.data.clone(),
                    name,
                ))
                .or_insert_with(|| {
                    let alone = moment.with_only(&record.path, &record.znode);
                    members_of(Revision::recorded(ClusterInfo::default(), to, alone))(&record.path)
                });
            holder.clone().map(|holder| Member {
                created: znode.stat.ctime,
                ..holder
            })
        };

        let visible = superseded
            .into_iter()
            .chain(contenders.into_values())
            .filter_map(|contender| {
                let is_replaced =
                    is_queue && moment.znodes.get(&contender.path) != Some(&contender.znode);
                let member = match contender.path == lock || is_replaced {
                    true => single_holder(&contender)?,
                    false => member(&contender.path)?,
                };
                Some((contender, member))
            });

        let contenders = merge_semaphore_znodes(&lock, visible.collect());
        let observation = Observation {
            from,
            to: known_until,
            gaps: &gaps,
            tenures: contenders
                .iter()
                .map(|contender| Tenure {
                    shows_wait,
                    ..tenure(contender)
                })
                .chain(short_claims.iter().copied())
                .filter(is_counted)
                .collect(),
            missed,
        };
        let durations = observation.durations();
        let throughput = observation.throughput();

        let mut contenders: Vec<RecordedContender> = contenders
            .into_iter()
            .map(|(record, member)| recorded_contender(&record, member, &all_gaps))
            .collect();
        let left_out = keep_longest(&mut contenders, limit, to);

        contenders.sort_by(|a, b| (a.joined, &a.name).cmp(&(b.joined, &b.name)));
        let left_out = u32::try_from(left_out + short_claims.len()).unwrap_or(u32::MAX);
        LockTimeline {
            path: lock,
            is_queue,
            from,
            to,
            contenders,
            left_out,
            contenders_since: None,
            gaps,
            thinned,
            durations,
            throughput,
            long_wait_ms: None,
            marks: Vec::new(),
        }
    }
}

/// Keeps the `limit` contenders that stayed longest, and returns the number of the others. A
/// contender that has not ended counts until `to`.
fn keep_longest(contenders: &mut Vec<RecordedContender>, limit: usize, to: Timestamp) -> usize {
    let left_out = contenders.len().saturating_sub(limit);
    if left_out > 0 {
        contenders.sort_by_key(|contender| {
            let end = contender.ended.unwrap_or(to);
            contender.joined.0.saturating_sub(end.0)
        });
        contenders.truncate(limit);
    }
    left_out
}

/// Returns when a contender began to wait. If it was already waiting when the console found it,
/// that is the creation time of its znode.
fn joined(record: &ZnodeRecord, member: &Member) -> Timestamp {
    let was_found_waiting = !record.is_observed && record.acquired != Some(record.since);
    match was_found_waiting && member.has_stat() {
        true => record.since.min(member.created),
        false => record.since,
    }
}

fn tenure((record, member): &(ZnodeRecord, Member)) -> Tenure {
    Tenure {
        joined: joined(record, member),
        acquired: record.acquired,
        ended: record.until,
        is_start_observed: record.is_observed,
        is_end_observed: record.is_end_observed,
        shows_wait: true,
    }
}

fn recorded_contender(
    record: &ZnodeRecord,
    member: Member,
    gaps: &[RecordingGap],
) -> RecordedContender {
    // If a holder's znode is older than the gap, but was first seen after it, the holder may have
    // acquired the lock before the gap.
    let may_have_held = |bounds: &TimeBounds| {
        record.acquired == Some(record.since)
            && (!member.has_stat() || member.created < bounds.after)
    };
    let acquired_between = record
        .acquired
        .and_then(|at| TimeBounds::of_change(at, gaps))
        .filter(|bounds| !may_have_held(bounds));

    // If a contender ended between two files, `until` is the last time at which it was still there,
    // so it was gone only after that.
    let ended_between = record.until.and_then(|until| {
        let gone = until.0.saturating_add(i64::from(!record.is_end_observed));
        TimeBounds::of_change(Timestamp(gone), gaps)
    });

    // A waiter that vanished in a gap may have got the lock instead of giving up.
    let has_vanished = record.acquired.is_none() && ended_between.is_some();
    let end = match record.end {
        Some(ContenderEnd::Released | ContenderEnd::ReleasedOrClosed) if has_vanished => None,
        end => end,
    };

    RecordedContender {
        joined: joined(record, &member),
        name: member.name,
        mode: member.mode,
        session: member.session,
        identity: member.identity,
        client: member.client,
        location: member.location,
        acquired: record.acquired,
        ended: record.until,
        end,
        observed: record.is_observed,
        acquired_between,
        ended_between,
    }
}

/// Merges the two znodes of each semaphore client into one contender. Such a client queues with a
/// request in one directory before it creates its lease in another.
///
/// The session alone cannot match them, because the threads of a process share it. They are also
/// matched by time: each thread deletes its request at the moment when it gets its lease or gives
/// up.
fn merge_semaphore_znodes(
    lock: &ZnodePath,
    contenders: Vec<(ZnodeRecord, Member)>,
) -> Vec<(ZnodeRecord, Member)> {
    const MAX_READ_DELAY_MS: i64 = 500;
    const MAX_CANDIDATES: usize = 64;
    const OPEN: Timestamp = Timestamp(i64::MAX);

    let (requests, mut merged): (Vec<_>, Vec<_>) = contenders
        .into_iter()
        .partition(|(it, _)| it.znode.queue.is_none() && is_request(&it.path, lock));
    if requests.is_empty() {
        return merged;
    }

    let mut requests: BTreeMap<(Option<SessionId>, Timestamp, Zxid, usize), _> = (0..)
        .zip(requests)
        .map(|(index, (request, member))| {
            let until = request.until.unwrap_or(OPEN);
            (
                (member.session, until, member.czxid, index),
                (request, member),
            )
        })
        .collect();

    merged.sort_by_key(|(lease, member)| (lease.since, member.czxid));
    for (lease, member) in &mut merged {
        // Look for the request of this session that was deleted closest to the time at which the
        // lease was granted or given up. The request must not be newer than the lease.
        let decided = lease.acquired.or(lease.until).unwrap_or(OPEN);
        let key = |offset_ms: i64, czxid: i64| {
            let time = Timestamp(decided.0.saturating_add(offset_ms));
            (member.session, time, Zxid(czxid), 0)
        };

        let earlier = requests.range(key(-MAX_READ_DELAY_MS, i64::MIN)..key(0, i64::MIN));
        let later = requests.range(key(0, i64::MIN)..key(MAX_READ_DELAY_MS, i64::MAX));
        let candidates = (earlier.rev().take(MAX_CANDIDATES)).chain(later.take(MAX_CANDIDATES));
        let own = candidates
            .map(|(key, _)| *key)
            .filter(|(_, _, czxid, _)| *czxid <= member.czxid)
            .min_by_key(|(_, until, czxid, _)| (until.0.abs_diff(decided.0), *czxid));

        if let Some((request, _)) = own.and_then(|key| requests.remove(&key)) {
            lease.since = lease.since.min(request.since);
        }
    }

    merged.extend(requests.into_values());
    merged
}

/// Returns whether a contender is a request for a semaphore's lease. That is the case if its
/// directory is neither the lock itself nor named `leases`.
fn is_request(contender: &ZnodePath, lock: &ZnodePath) -> bool {
    let is_part = |parent: ZnodePath| parent != *lock && parent.name() != "leases";
    contender != lock && contender.parent().is_some_and(is_part)
}
