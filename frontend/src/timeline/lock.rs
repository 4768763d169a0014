//! Computes figures from the recorded timeline of a lock, such as its worst hold or its state at
//! one moment. A wait or hold that is still in progress is treated as if it ended at `now`.

use std::cmp::Reverse;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{LockTimeline, RecordedContender, TimeBounds};
use zooscope_protocol::text::duration::Bound;

use crate::format::contender_name;
use crate::timeline::{Span, TimeRange};

/// The hold that caused the most total waiting time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorstHold {
    pub client: String,
    /// The name of the holder's znode.
    pub znode: String,
    pub span: Span,
    pub waiters: usize,
    pub is_over: bool,
    /// Whether the hold may be longer than `span`, because the console did not see its start or its
    /// end.
    pub is_lower_bound: bool,
    pub end: Option<ContenderEnd>,
    pub ended_between: Option<TimeBounds>,
}

impl WorstHold {
    pub fn length_ms(&self) -> u64 {
        length(self.span)
    }
}

/// The lock at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockMoment {
    pub holders: Vec<String>,
    /// The longest time for which any of the holders has held the lock.
    pub held_ms: u64,
    /// Whether `held_ms` may be too short, because the console did not see the start of a hold.
    pub is_lower_bound: bool,
    pub waiters: usize,
    pub longest_wait_ms: u64,
    /// Whether holders and waiters may be missing, because the timeline leaves out the shortest
    /// ones.
    pub is_partial: bool,
}

fn wait(contender: &RecordedContender, now: Timestamp) -> Span {
    (contender.joined, contender.waited_until().unwrap_or(now))
}

fn hold(contender: &RecordedContender, now: Timestamp) -> Option<Span> {
    Some((
        contender.acquired?,
        contender.present_until().unwrap_or(now),
    ))
}

fn length((start, end): Span) -> u64 {
    start.millis_until(end)
}

fn overlap((start, end): Span, (other_start, other_end): Span) -> u64 {
    length((start.max(other_start), end.min(other_end)))
}

/// Removes what happened after `moment`. This is needed because the recording returns each
/// contender in full, even if it outlasts the requested range.
pub fn clip_at(timeline: &mut LockTimeline, moment: Timestamp) {
    timeline
        .contenders
        .retain(|contender| contender.joined <= moment);

    for contender in &mut timeline.contenders {
        contender.acquired = contender.acquired.filter(|at| *at <= moment);
        contender.acquired_between = contender.acquired.and(contender.acquired_between);
        if contender.ended.is_some_and(|at| at > moment) {
            contender.ended = None;
            contender.ended_between = None;
            contender.end = None;
        }
    }
}

/// Returns each time at which a user of the console took the lock from a holder, with that holder's
/// name, the oldest first.
pub fn forced_releases(timeline: &LockTimeline, range: TimeRange) -> Vec<(Timestamp, String)> {
    let release = |contender: &RecordedContender| {
        let is_forced =
            contender.acquired.is_some() && contender.end == Some(ContenderEnd::ConsoleAction);
        let at = contender
            .ended
            .filter(|at| is_forced && range.contains(*at))?;
        Some((at, contender_name(contender)))
    };

    let mut releases: Vec<_> = timeline.contenders.iter().filter_map(release).collect();
    releases.sort_unstable();
    releases
}

/// Returns the hold that caused the most waiting, or `None` if no client waited for a holder.
pub fn worst_hold(timeline: &LockTimeline, now: Timestamp) -> Option<WorstHold> {
    let waits: Vec<Span> = timeline
        .contenders
        .iter()
        .map(|contender| wait(contender, now))
        .collect();

    let blocked = |hold: Span| {
        waits
            .iter()
            .map(move |wait| overlap(hold, *wait))
            .filter(|millis| *millis > 0)
    };

    let holds = timeline
        .contenders
        .iter()
        .filter_map(|contender| Some((contender, hold(contender, now)?)));
    let (contender, span) = holds.max_by_key(|(_, span)| blocked(*span).sum::<u64>())?;
    let waiters = blocked(span).count();

    (waiters > 0).then(|| WorstHold {
        client: contender_name(contender),
        znode: contender.name.clone(),
        span,
        waiters,
        is_over: contender.ended.is_some(),
        is_lower_bound: contender.hold_bound() != Bound::Exact,
        end: contender.end,
        ended_between: contender.ended_between,
    })
}

/// Returns the state of the lock at the time `at`, or `None` if that time is in a gap of the
/// recording.
pub fn lock_at(timeline: &LockTimeline, at: Timestamp) -> Option<LockMoment> {
    let in_gap = timeline
        .gaps
        .iter()
        .any(|gap| gap.since <= at && gap.until.is_none_or(|until| at < until));
    if in_gap {
        return None;
    }

    let present = timeline.contenders.iter().filter(|contender| {
        contender.joined <= at && contender.ended.is_none_or(|ended| at < ended)
    });
    let is_thinned = timeline.thinned.iter().any(|period| period.contains(at));
    let mut moment = LockMoment {
        is_partial: timeline.left_out > 0 || is_thinned,
        ..LockMoment::default()
    };

    for contender in present {
        match contender.acquired.filter(|acquired| *acquired <= at) {
            Some(acquired) => {
                moment.holders.push(contender_name(contender));
                moment.held_ms = moment.held_ms.max(acquired.millis_until(at));
                moment.is_lower_bound |= !contender.observed;
            }
            None => {
                moment.waiters += 1;
                moment.longest_wait_ms = moment
                    .longest_wait_ms
                    .max(contender.joined.millis_until(at));
            }
        }
    }

    Some(moment)
}

/// Returns the middle of the period in which the most clients waited at once, or `None` if no
/// client waited.
pub fn busiest_moment(timeline: &LockTimeline, now: Timestamp) -> Option<Timestamp> {
    /// The start or the end of a wait. Changes sort by time, and at the same time an end comes
    /// before a start.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    struct Change {
        at: Timestamp,
        waiters: i32,
    }

    let from = timeline.from;
    let to = timeline.to.min(now);

    let mut changes = Vec::new();
    for contender in &timeline.contenders {
        let (start, end) = wait(contender, now);
        if overlap((from, to), (start, end)) > 0 {
            changes.push(Change {
                at: start.max(from),
                waiters: 1,
            });
            changes.push(Change {
                at: end.min(to),
                waiters: -1,
            });
        }
    }
    changes.sort_unstable();

    let mut waiters = 0;
    let periods = changes
        .iter()
        .zip(changes.iter().skip(1))
        .map(|(change, next)| {
            waiters += change.waiters;
            (waiters, change.at.millis_until(next.at), Reverse(change.at))
        });

    // The most waiters win, then the longest period, then the earliest.
    let busy = periods.filter(|(waiters, length, _)| *waiters > 0 && *length > 0);
    let (_, length, Reverse(start)) = busy.max()?;
    Some(Timestamp(start.0 + length as i64 / 2))
}

#[cfg(test)]
pub(super) mod tests {
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::fact::gap::GapCauseCode;
    use zooscope_protocol::history::{LockDurations, LockThroughput, RecordingGap};
    use zooscope_protocol::{LockMode, ZnodePath};

    use super::*;

    pub(in crate::timeline) const NOW: Timestamp = Timestamp(1_000);

    pub(in crate::timeline) fn contender(
        client: &str,
        joined: i64,
        acquired: Option<i64>,
        ended: Option<i64>,
    ) -> RecordedContender {
        RecordedContender {
            name: format!("{client}-{joined}"),
            mode: LockMode::Exclusive,
            session: None,
            identity: Some(client.to_owned()),
            location: None,
            client: None,
            joined: Timestamp(joined),
            acquired: acquired.map(Timestamp),
            ended: ended.map(Timestamp),
            end: ended.map(|_| ContenderEnd::Released),
            observed: true,
            acquired_between: None,
            ended_between: None,
        }
    }

    /// Builds a timeline in which ann holds the lock from 100 to 700, bob waits from 200, and cid
    /// waits from 300.
    pub(in crate::timeline) fn timeline() -> LockTimeline {
        LockTimeline {
            is_queue: false,
            path: ZnodePath::root(),
            from: Timestamp(0),
            to: NOW,
            contenders: vec![
                contender("cid", 10, Some(10), Some(20)),
                contender("ann", 100, Some(100), Some(700)),
                contender("bob", 200, Some(700), Some(800)),
                contender("cid", 300, Some(800), None),
            ],
            left_out: 0,
            contenders_since: None,
            gaps: Vec::new(),
            thinned: Vec::new(),
            durations: LockDurations::default(),
            throughput: LockThroughput::default(),
            long_wait_ms: Some(400),
            marks: Vec::new(),
        }
    }

    /// Builds the same timeline with a gap in the recording from 400 to 500.
    pub(in crate::timeline) fn timeline_with_gap() -> LockTimeline {
        let gap = RecordingGap {
            since: Timestamp(400),
            until: Some(Timestamp(500)),
            cause: Statement::without_fact(GapCauseCode::Disconnected, String::new()),
        };
        LockTimeline {
            gaps: vec![gap],
            ..timeline()
        }
    }

    pub(in crate::timeline) fn span(start: i64, end: i64) -> Span {
        (Timestamp(start), Timestamp(end))
    }

    #[test]
    fn thinned_moment_is_partial() {
        use zooscope_protocol::fact::gap::KeptHolds;
        use zooscope_protocol::history::ThinnedPeriod;

        let mut timeline = timeline();
        let until = Timestamp(timeline.from.0 + 1);
        timeline.thinned.push(ThinnedPeriod {
            since: timeline.from,
            until,
            kept: KeptHolds::Long,
        });

        let is_partial = |at| lock_at(&timeline, at).unwrap().is_partial;
        assert_eq!([timeline.from, until].map(is_partial), [true, false]);
    }

    #[test]
    fn lock_is_unknown_in_a_gap() {
        let timeline = timeline_with_gap();
        assert_eq!(lock_at(&timeline, Timestamp(450)), None);
        assert!(lock_at(&timeline, Timestamp(500)).is_some());
    }

    #[test]
    fn worst_hold_blocks_the_most() {
        let worst = worst_hold(&timeline(), NOW).unwrap();
        assert_eq!((worst.client.as_str(), worst.waiters), ("ann", 2));
        assert_eq!((worst.span, worst.is_over), (span(100, 700), true));
        let uncontended = LockTimeline {
            contenders: vec![contender("ann", 100, Some(100), Some(700))],
            ..timeline()
        };
        assert_eq!(worst_hold(&uncontended, NOW), None);
    }

    #[test]
    fn lock_has_holders_and_waiters_at_a_moment() {
        let moment = lock_at(&timeline(), Timestamp(350)).unwrap();
        assert_eq!(
            (moment.holders.as_slice(), moment.held_ms),
            (&["ann".to_owned()][..], 250)
        );
        assert_eq!((moment.waiters, moment.longest_wait_ms), (2, 150));

        assert_eq!(
            lock_at(&timeline(), Timestamp(50)),
            Some(LockMoment::default())
        );
    }

    #[test]
    fn found_hold_is_a_lower_bound() {
        let mut found = timeline();
        found.contenders[1].observed = false;

        assert!(worst_hold(&found, NOW).unwrap().is_lower_bound);
        assert!(lock_at(&found, Timestamp(350)).unwrap().is_lower_bound);
        assert!(!lock_at(&found, Timestamp(750)).unwrap().is_lower_bound);
    }

    #[test]
    fn hold_that_ended_in_a_gap_counts_until_its_start() {
        let mut timeline = timeline();
        assert!(!worst_hold(&timeline, NOW).unwrap().is_lower_bound);

        timeline.contenders[1].ended_between = Some(TimeBounds {
            after: Timestamp(400),
            before: Some(Timestamp(700)),
        });
        let worst = worst_hold(&timeline, NOW).unwrap();
        assert_eq!((worst.span, worst.is_lower_bound), (span(100, 400), true));
    }

    #[test]
    fn clipped_timeline_has_no_future() {
        let mut clipped = timeline();
        clip_at(&mut clipped, Timestamp(250));

        let expected = [
            contender("cid", 10, Some(10), Some(20)),
            contender("ann", 100, Some(100), None),
            contender("bob", 200, None, None),
        ];
        assert_eq!(clipped.contenders, expected);
    }

    #[test]
    fn busiest_moment_has_the_most_waiters() {
        assert_eq!(busiest_moment(&timeline(), NOW), Some(Timestamp(500)));
        let later = LockTimeline {
            from: Timestamp(750),
            ..timeline()
        };
        assert_eq!(busiest_moment(&later, NOW), Some(Timestamp(775)));

        let uncontended = LockTimeline {
            from: Timestamp(900),
            ..timeline()
        };
        assert_eq!(busiest_moment(&uncontended, NOW), None);
    }
}
