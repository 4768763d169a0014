//! Builds the timeline of a lock from consecutive recording files.

use std::collections::BTreeMap;

use zooscope_model::{RecordedMoment, Revision};
use zooscope_protocol::history::{
    LockDurations, LockTimeline, Percentiles, RecordedContender, RecordingGap,
};
use zooscope_protocol::{ClusterInfo, Member, SessionId, Timestamp, ZnodePath, Zxid};

use super::reader::{LockFile, ZnodeRecord};

/// The records of a lock in a range of time.
#[derive(Debug)]
pub struct LockRecords {
    lock: ZnodePath,
    from: Timestamp,
    to: Timestamp,
    pub(super) gaps: Vec<RecordingGap>,
    moment: RecordedMoment,
    contenders: BTreeMap<(ZnodePath, (Zxid, Timestamp)), ZnodeRecord>,
    /// The earlier records of znodes that came back, because ZooKeeper was restored from a backup.
    superseded: Vec<ZnodeRecord>,
    missed: u64,
}

impl LockRecords {
    pub(super) fn new(lock: ZnodePath, from: Timestamp, to: Timestamp) -> Self {
        Self {
            lock,
            from,
            to,
            gaps: Vec::new(),
            moment: RecordedMoment::default(),
            contenders: BTreeMap::new(),
            superseded: Vec::new(),
            missed: 0,
        }
    }

    pub(super) fn contender_count(&self) -> usize {
        self.contenders.len() + self.superseded.len()
    }

    /// Whether the range has no znode of the lock.
    pub fn is_empty(&self) -> bool {
        self.moment.znodes.is_empty()
    }

    /// Whether a contender has not ended yet, so that later files must be read.
    pub(super) fn has_open(&self) -> bool {
        self.contenders
            .values()
            .any(|contender| contender.until.is_none())
    }

    /// Adds the records of the next file. `until` is the end of the one before.
    pub(super) fn add(&mut self, file: LockFile, until: Timestamp) {
        self.missed += file.missed;

        // A contender that is not in the next file ended between the two.
        for contender in self
            .contenders
            .values_mut()
            .filter(|contender| contender.until.is_none())
        {
            contender.until = Some(until);
            contender.is_end_observed = false;
        }

        let RecordedMoment {
            declarations,
            znodes,
            clients,
            ..
        } = file.moment;
        self.moment.declarations = declarations;
        self.moment.znodes.extend(znodes);
        self.moment.clients.extend(clients);

        for record in file.contenders {
            self.moment
                .znodes
                .insert(record.path.clone(), record.znode.clone());

            let ZnodeRecord {
                acquired,
                is_observed,
                until,
                end,
                ..
            } = record;

            let key = (record.path.clone(), record.znode.record.stat.creation());
            if self
                .contenders
                .get(&key)
                .is_some_and(|earlier| !continues(earlier, &record))
            {
                self.superseded.extend(self.contenders.remove(&key));
            }

            let contender = self.contenders.entry(key).or_insert(record);
            if contender.acquired.is_none() && acquired.is_some() {
                contender.acquired = acquired;
                contender.is_observed &= is_observed;
            }

            contender.until = until;
            contender.end = end;
            contender.is_end_observed = true;
        }
    }

    /// The lock with all its contenders, as if they had been there at the same time. It provides their identities.
    pub fn revision(&self) -> Revision {
        Revision::recorded(ClusterInfo::default(), self.to, self.moment.clone())
    }

    /// The timeline with at most `limit` contenders. `member` finds those that the caller may see.
    pub fn timeline(
        self,
        limit: usize,
        member: impl Fn(&ZnodePath) -> Option<Member>,
    ) -> LockTimeline {
        let Self {
            lock,
            from,
            to,
            gaps,
            contenders,
            superseded,
            missed,
            ..
        } = self;

        // The directory of a single znode also counts its siblings.
        let is_single_znode = contenders.keys().any(|(path, _)| *path == lock);
        let missed = (!is_single_znode).then_some(missed);

        let visible = superseded
            .into_iter()
            .chain(contenders.into_values())
            .filter_map(|contender| {
                let member = member(&contender.path)?;
                Some((contender, member))
            });

        let contenders = merge_semaphore_znodes(&lock, visible.collect());
        let durations = durations(&contenders, missed, from, to);
        let end = |contender: &RecordedContender| contender.ended.unwrap_or(to);
        let mut contenders: Vec<RecordedContender> = contenders
            .into_iter()
            .map(|(record, member)| recorded_contender(&record, member))
            .collect();
        let left_out = contenders.len().saturating_sub(limit);

        if left_out > 0 {
            contenders.sort_by_key(|contender| contender.joined.0.saturating_sub(end(contender).0));
            contenders.truncate(limit);
        }

        contenders.sort_by(|a, b| (a.joined, &a.name).cmp(&(b.joined, &b.name)));
        let left_out = u32::try_from(left_out).unwrap_or(u32::MAX);
        LockTimeline {
            path: lock,
            from,
            to,
            contenders,
            left_out,
            gaps,
            durations,
            long_wait_ms: None,
            marks: Vec::new(),
        }
    }
}

/// Whether a record describes the same wait or hold as an earlier one of its znode. It does not if the znode was gone in between, or
/// if a holder waits again.
fn continues(earlier: &ZnodeRecord, record: &ZnodeRecord) -> bool {
    let was_gone =
        earlier.is_end_observed && earlier.until.is_some_and(|until| until < record.since);
    let waits_again = earlier.acquired.is_some()
        && record
            .acquired
            .is_none_or(|at| at > record.since.max(earlier.until.unwrap_or(at)));
    !was_gone && !waits_again
}

fn recorded_contender(record: &ZnodeRecord, member: Member) -> RecordedContender {
    RecordedContender {
        name: member.name,
        mode: member.mode,
        session: member.session,
        identity: member.identity,
        client: member.client,
        joined: record.since,
        acquired: record.acquired,
        ended: record.until,
        end: record.end,
        observed: record.is_observed,
    }
}

/// A client of a semaphore queues in one directory before it creates its lease in another. Both znodes are one contender.
fn merge_semaphore_znodes(
    lock: &ZnodePath,
    contenders: Vec<(ZnodeRecord, Member)>,
) -> Vec<(ZnodeRecord, Member)> {
    let is_request = |path: &ZnodePath| {
        let is_part = |parent: ZnodePath| parent != *lock && parent.name() != "leases";
        path != lock && path.parent().is_some_and(is_part)
    };

    let (requests, mut merged): (Vec<_>, Vec<_>) = contenders
        .into_iter()
        .partition(|(contender, _)| is_request(&contender.path));
    let leases = merged.iter().enumerate();
    let leases: BTreeMap<(Option<SessionId>, Timestamp), usize> = leases
        .map(|(index, (lease, member))| ((member.session, lease.since), index))
        .collect();

    for (request, member) in requests {
        let since = request.since;
        let until = request.until.unwrap_or(Timestamp(i64::MAX));
        let lease = leases
            .range((member.session, since)..=(member.session, until))
            .next();
        match lease.and_then(|(_, index)| merged.get_mut(*index)) {
            Some((lease, _)) => lease.since = since,
            None => merged.push((request, member)),
        }
    }

    merged
}

/// Counts only durations whose start and end were observed.
fn durations(
    contenders: &[(ZnodeRecord, Member)],
    missed: Option<u64>,
    from: Timestamp,
    to: Timestamp,
) -> LockDurations {
    let is_in_range = |at: Timestamp| from <= at && at < to;
    let mut held = Vec::new();
    let mut waited = Vec::new();
    let mut hand_over = Vec::new();
    let records = || contenders.iter().map(|(record, _)| record);
    let mut released: Vec<Timestamp> = records()
        .filter_map(|record| record.acquired.and(record.until))
        .collect();
    released.sort_unstable();

    let mut acquisitions = 0;
    for record in records() {
        let Some(acquired) = record.acquired.filter(|at| is_in_range(*at)) else {
            continue;
        };

        acquisitions += 1;
        if !record.is_observed {
            continue;
        }

        waited.push(record.since.millis_until(acquired));
        if record.is_end_observed
            && let Some(ended) = record.until
        {
            held.push(acquired.millis_until(ended));
        }

        let before = released
            .partition_point(|at| *at <= acquired)
            .checked_sub(1);
        let before = before
            .map(|index| released[index])
            .filter(|at| record.since <= *at);
        hand_over.extend(before.map(|at| at.millis_until(acquired)));
    }

    // With most recipes the first waiter holds as soon as the holder is gone.
    let hand_over = percentiles(hand_over).filter(|hand_over| hand_over.max_ms > 0);
    LockDurations {
        acquisitions,
        missed,
        held: percentiles(held),
        waited: percentiles(waited),
        hand_over,
    }
}

/// `None` without durations.
fn percentiles(mut durations: Vec<u64>) -> Option<Percentiles> {
    durations.sort_unstable();
    let max_ms = *durations.last()?;
    let at = |percent: usize| durations[(durations.len() * percent).div_ceil(100) - 1];
    Some(Percentiles {
        p50_ms: at(50),
        p95_ms: at(95),
        p99_ms: at(99),
        max_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_durations_that_occurred() {
        let summarize = |durations: Vec<u64>| {
            percentiles(durations).map(|all| (all.p50_ms, all.p95_ms, all.p99_ms, all.max_ms))
        };
        assert_eq!(summarize(Vec::new()), None);
        assert_eq!(summarize(vec![7]), Some((7, 7, 7, 7)));

        assert_eq!(
            summarize((1..=200).rev().collect()),
            Some((100, 190, 198, 200))
        );
    }
}
