//! Builds the lanes of a lock's timeline. A *lane* is the row of one client, with a bar for each of
//! its waits and holds.
//!
//! The lanes have two sources. The stream delivers the lock's *line*: its current holders and
//! waiters, each of which is a *member*. The recording delivers the *contenders*: the znodes that
//! were in the lock during the time range.

use std::collections::HashMap;

use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{LockTimeline, RecordedContender};
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Lock, LockKind, Member, MemberState, SessionId, Timestamp};

use crate::format::{contender_name, member_name};
use crate::timeline::{DAY_MS, Span, TimeRange, without_gaps};

const MIN_AUTO_SPAN_MS: i64 = 5 * 60_000;
const MAX_AUTO_SPAN_MS: i64 = 7 * DAY_MS;
/// How much time before a long hold is included, to show how the lock worked until then.
const CONTEXT_MS: i64 = 10 * 60_000;

/// The name of a client, and a number that tells apart the members with that name, such as the
/// threads of one process.
pub type LaneKey = (String, usize);

/// The row of one client in the timeline. Its spans have all ended, and are sorted by their start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lane {
    pub key: LaneKey,
    /// The client's address, including the port.
    pub address: Option<String>,
    pub session: Option<SessionId>,
    /// The client's place in the current line, or `None` if it neither holds nor waits now.
    pub place: Option<Place>,
    pub waits: Vec<Span>,
    /// The waits that reached the threshold for a long wait.
    pub long_waits: Vec<Span>,
    pub holds: Vec<Span>,
    /// The unusually long holds during which another client's wait reached the threshold for a long
    /// wait.
    pub long_holds: Vec<Span>,
    /// The moments at which the client gave up a wait, each as a span of zero length.
    pub failed_attempts: Vec<Span>,
}

/// A client's place in the current line of holders and waiters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub member: Member,
    /// The position among the holders, or among the waiters, from 0.
    pub index: usize,
    /// The start of the hold or the wait. If the acquisition was not seen, it is the creation of
    /// the znode.
    pub since: Timestamp,
    /// Whether `since` is an acquisition time from the recording. The live data has that time only
    /// for the first holder, so the recording must supply it for any further holders.
    pub is_acquisition_recorded: bool,
    /// The lane of the member that this client waits for.
    pub waits_for: Option<LaneKey>,
}

impl Place {
    pub fn is_waiting(&self) -> bool {
        matches!(
            self.member.state,
            MemberState::Waiting | MemberState::Pending
        )
    }
}

/// Returns the holders, followed by the waiters in their order. Each member comes with its index
/// among the holders or the waiters, and with the start of its hold or wait.
fn places(line: &LockDetail) -> impl Iterator<Item = (&Member, usize, Timestamp)> {
    let lock = line.lock.as_deref();
    let held_since = lock.and_then(|lock| lock.held_since);

    // A lease that has ended still names its last holder.
    let has_ended = lock.is_some_and(|lock| lock.kind == LockKind::Lease && lock.is_free());
    let holders = line.holders.iter().filter(move |_| !has_ended).enumerate();
    let holders = holders.map(move |(index, holder)| {
        let since = held_since.filter(|_| index == 0).unwrap_or(holder.created);
        (holder, index, since)
    });

    let waiters = line.waiters.iter().enumerate();
    holders.chain(waiters.map(|(index, waiter)| (waiter, index, waiter.created)))
}

/// Returns the automatic range: the last five minutes, or more if that is needed to show the
/// current holds and waits from their start. The empty time before `recorded_since` is cut off.
pub fn auto_range(
    line: &LockDetail,
    recorded_since: Option<Timestamp>,
    now: Timestamp,
) -> TimeRange {
    let oldest = places(line).map(|(.., since)| since).min();
    range_since(oldest, recorded_since, now)
}

/// Returns a range that ends now. It covers the last five minutes, or more if that is needed to
/// show `oldest` and some time before it. The time before `recorded_since` is cut off, because it
/// would be empty.
pub fn range_since(
    oldest: Option<Timestamp>,
    recorded_since: Option<Timestamp>,
    now: Timestamp,
) -> TimeRange {
    let age = oldest.map_or(0, |oldest| (now.0 - oldest.0).clamp(0, MAX_AUTO_SPAN_MS));

    let with_context = (age + age.min(CONTEXT_MS)).max(MIN_AUTO_SPAN_MS);
    let start = recorded_since.map_or(now, |since| since.min(now));
    let recorded = TimeRange::ending_at(now, with_context).fitted(Some(start));

    // The cut must not hide the start of a hold or wait that began before the recording. In that
    // case the range goes back to that start, with a margin of a tenth.
    let span = match recorded.span_ms() >= age {
        true => recorded.span_ms(),
        false => age + age / 10,
    };
    TimeRange::ending_at(now, span.max(recorded.span_ms()))
}

/// Returns a range that zooms in on the effect of an action, such as a forced release, at
/// `acted_at`. The range is twice as long as the time since the action, but at least 20 seconds.
///
/// Returns `None` if there was no action, or once this range has grown to the usual five minutes.
pub fn range_after_action(acted_at: Option<Timestamp>, now: Timestamp) -> Option<TimeRange> {
    const MIN_SPAN_MS: i64 = 20_000;
    /// How far the time of a new action may be ahead of the page's clock, which ticks only once a
    /// second.
    const MAX_LEAD_MS: i64 = 2_000;

    let age = now.0 - acted_at?.0;
    (-MAX_LEAD_MS..MIN_AUTO_SPAN_MS / 2)
        .contains(&age)
        .then(|| TimeRange::ending_at(now, (2 * age).max(MIN_SPAN_MS)))
}

/// The data from which the lanes are built.
#[derive(Clone, Copy, Debug)]
pub struct LaneSources<'a> {
    /// The holders and waiters at `now`, or `None` if the time range ends before `now`.
    pub line: Option<&'a LockDetail>,
    pub timeline: Option<&'a LockTimeline>,
    /// The lock, from which its kind and its usual hold time are taken.
    pub lock: Option<&'a Lock>,
    pub now: Timestamp,
}

/// Builds the lanes. The current holders and waiters come first, in their order. They are followed
/// by the clients that had a long hold, then by those that had a long wait, and then by the rest,
/// sorted by name.
pub fn lanes(sources: LaneSources<'_>) -> Vec<Lane> {
    let mut lanes = sources.line.map(present_lanes).unwrap_or_default();
    let present = lanes.len();
    if let Some(timeline) = sources.timeline {
        add_recording(&mut lanes, timeline, sources);
    }

    for lane in &mut lanes {
        lane.waits.sort_unstable();
        lane.long_waits.sort_unstable();
        lane.holds.sort_unstable();
        lane.long_holds.sort_unstable();
        lane.failed_attempts.sort_unstable();
    }

    lanes[present..].sort_by_cached_key(|lane| {
        let start = |spans: &[Span]| spans.first().map_or(i64::MAX, |(start, _)| start.0);
        let name = lane.key.0.clone();
        (start(&lane.long_holds), start(&lane.long_waits), name)
    });
    lanes
}

/// Builds one lane for each current holder and waiter. Members with the same name are numbered, so
/// that each gets its own lane.
fn present_lanes(line: &LockDetail) -> Vec<Lane> {
    let mut namesakes: HashMap<String, usize> = HashMap::new();
    let mut key_of = |member: &Member| {
        let name = member_name(member);
        let count = namesakes.entry(name.clone()).or_default();
        *count += 1;
        (name, *count - 1)
    };

    let keys: Vec<LaneKey> = places(line).map(|(member, ..)| key_of(member)).collect();
    let paths = places(line).map(|(member, ..)| member.path.as_str());
    let keys_by_path: HashMap<&str, &LaneKey> = paths.zip(&keys).collect();

    let lane = |((member, index, since), key): ((&Member, usize, Timestamp), &LaneKey)| {
        let awaited = member.waits_for.as_ref();
        let waits_for = awaited.and_then(|path| keys_by_path.get(path.as_str()));

        Lane {
            key: key.clone(),
            address: member.client.clone(),
            session: member.session,
            place: Some(Place {
                member: member.clone(),
                index,
                since,
                is_acquisition_recorded: false,
                waits_for: waits_for.map(|key| (*key).clone()),
            }),
            ..Lane::default()
        }
    };
    places(line).zip(&keys).map(lane).collect()
}

/// Finds the lane that a recorded contender belongs to. All values are indexes into the list of
/// lanes.
#[derive(Default)]
struct LaneIndex {
    by_znode: HashMap<String, usize>,
    by_session: HashMap<(SessionId, Option<String>), usize>,
    by_name: HashMap<String, usize>,
}

impl LaneIndex {
    /// Indexes the lanes of the current holders and waiters. If several have the same name or
    /// session, the first one wins.
    fn of_present(lanes: &[Lane]) -> Self {
        let mut index = Self::default();

        for (row, lane) in lanes.iter().enumerate().rev() {
            let Some(Place { member, .. }) = &lane.place else {
                continue;
            };

            index.by_znode.insert(member.name.clone(), row);
            index.by_name.insert(lane.key.0.clone(), row);
            if let Some(session) = member.session {
                index
                    .by_session
                    .insert((session, member.identity.clone()), row);
            }
        }
        index
    }

    /// Returns the index of a contender's lane, and adds a lane if the client is new. The session
    /// is looked up before the name, because the recording may not know the address after which a
    /// client is named.
    fn row_of(&mut self, contender: &RecordedContender, lanes: &mut Vec<Lane>) -> usize {
        let session = contender
            .session
            .map(|session| (session, contender.identity.clone()));
        if let Some(row) = session.and_then(|session| self.by_session.get(&session)) {
            return *row;
        }

        let entry = self.by_name.entry(contender_name(contender));
        *entry.or_insert_with_key(|name| {
            lanes.push(Lane {
                key: (name.clone(), 0),
                ..Lane::default()
            });
            lanes.len() - 1
        })
    }
}

/// Adds the recorded waits and holds to the lanes, and adds lanes for the clients that have left
/// the lock.
///
/// For each contender it finds the lane, decides where its bars end, and adds its wait and then its
/// hold. A contender that left without acquiring the lock may get a mark for a failed attempt
/// instead of a hold. The current hold or wait of a client is not added, because the page draws it
/// from [`Lane::place`].
fn add_recording(lanes: &mut Vec<Lane>, timeline: &LockTimeline, sources: LaneSources<'_>) {
    let mut index = LaneIndex::of_present(lanes);
    let limits = Limits::new(timeline, sources);
    let recorded = |span| without_gaps(span, &timeline.gaps);
    // In a group or a barrier nothing is acquired, so the whole time of a contender is drawn like a
    // hold.
    let is_membership = sources.lock.is_some_and(|lock| !has_holds(lock.kind));
    let kind = sources.lock.map_or(LockKind::Mutex, |lock| lock.kind);

    for contender in &timeline.contenders {
        let is_open = contender.ended.is_none_or(|ended| ended > sources.now);
        // `present_row` is set if the contender is one of the current holders or waiters.
        let present_row = index
            .by_znode
            .get(&contender.name)
            .copied()
            .filter(|_| is_open);
        let row = present_row.unwrap_or_else(|| index.row_of(contender, lanes));
        let lane = &mut lanes[row];

        // The stream has no acquisition time for a holder after the first, so it is taken from the
        // recording.
        if present_row.is_some()
            && let Some(place) = &mut lane.place
            && let Some(acquired) = contender
                .acquired
                .filter(|at| contender.observed && *at <= sources.now)
            && place.index > 0
            && !place.is_waiting()
        {
            place.since = acquired;
            place.is_acquisition_recorded = true;
        }

        // The stream is ahead of the recording, so the stream decides where the bar of the current
        // hold or wait begins.
        let present = lane.place.as_ref().filter(|_| present_row.is_some());
        let end = present.map_or_else(|| limits.end(contender), |place| place.since);
        let is_present = present.is_some();
        if present.is_some_and(Place::is_waiting) {
            continue;
        }

        let acquired = contender
            .acquired
            .or(is_membership.then_some(contender.joined));
        // If the lock was acquired during a gap of the recording, the wait is known to have lasted
        // only until that gap began.
        let gap_start = contender.acquired_between.map(|bounds| bounds.after);
        let wait = (contender.joined, gap_start.or(acquired).unwrap_or(end));
        if limits.is_long_wait(wait) {
            lane.long_waits.extend(recorded(wait));
        } else if wait.0 < wait.1 {
            lane.waits.extend(recorded(wait));
        }

        match acquired.map(|acquired| (acquired, end.max(acquired))) {
            // An empty span means that the bar of the current hold already covers the whole hold. A
            // span remains only if the client acquired the lock earlier, as one of several holders,
            // before it became the first holder.
            Some((start, end)) if is_present && start == end => {}
            Some(hold) if limits.is_long_hold(hold) => lane.long_holds.extend(recorded(hold)),
            Some(hold) => lane.holds.extend(recorded(hold)),
            None if !is_open && has_given_up(contender, timeline, kind) => {
                lane.failed_attempts.push((end, end));
            }
            None => {}
        }

        if lane.place.is_none() {
            lane.address = contender.client.clone().or(lane.address.take());
            lane.session = contender.session;
        }
    }
}

/// Whether a waiter gave up, which means that it left while the holders stayed. A waiter that left
/// together with a holder does not count, because it may have held the lock briefly.
fn has_given_up(waiter: &RecordedContender, timeline: &LockTimeline, kind: LockKind) -> bool {
    /// The shortest wait for a lease that can count as giving up. A client that gets a lease at
    /// once also looks like a waiter for a moment.
    const MIN_LEASE_WAIT_MS: u64 = 500;

    let Some(left) = waiter.ended.filter(|_| waiter.ended_between.is_none()) else {
        return false;
    };
    let was_blocked = match kind {
        LockKind::Mutex | LockKind::ReadWrite => true,
        LockKind::Semaphore => waiter.joined.millis_until(left) >= MIN_LEASE_WAIT_MS,
        LockKind::Election | LockKind::Lease | LockKind::Barrier | LockKind::Group => false,
    };
    let was_removed = matches!(
        waiter.end,
        Some(ContenderEnd::ConsoleAction | ContenderEnd::Expired | ContenderEnd::DeletedBy(_))
    );

    let mut holders = timeline
        .contenders
        .iter()
        .filter(|other| {
            other.acquired.is_some_and(|at| at < left) && other.ended.is_none_or(|at| at >= left)
        })
        .peekable();

    was_blocked
        && !was_removed
        && holders.peek().is_some()
        && holders.all(|holder| holder.ended != Some(left))
}

/// Decides where recorded spans end, and which are too long.
struct Limits {
    /// The time after which nothing is known about a contender, unless it is a current holder or
    /// waiter.
    known_until: Timestamp,
    /// The time at which the current holder acquired the lock, if that holder excludes all others.
    /// A contender whose end is not recorded yet is drawn only up to this time.
    taken_over: Option<Timestamp>,
    /// The duration from which a wait counts as long, or `None` if the waiters may be standbys.
    long_wait_ms: Option<u64>,
    usual_hold_ms: u64,
    long_waits: Vec<Span>,
}

impl Limits {
    fn new(timeline: &LockTimeline, sources: LaneSources<'_>) -> Self {
        let present = sources.line.and_then(|line| line.lock.as_deref());
        let exclusive = present.filter(|lock| lock.held_seen && lock.capacity == Some(1));
        let usual_hold_ms = sources.lock.and_then(|lock| lock.usual_hold_ms);

        let mut limits = Self {
            known_until: timeline.to.min(sources.now),
            taken_over: exclusive.and_then(|lock| lock.held_since),
            long_wait_ms: timeline
                .long_wait_ms
                .filter(|_| sources.lock.is_none_or(has_waiters)),
            usual_hold_ms: usual_hold_ms.map_or(0, u64::from),
            long_waits: Vec::new(),
        };

        let waits = timeline.contenders.iter().map(|contender| {
            let end = contender.waited_until();
            (contender.joined, end.unwrap_or(limits.known_until))
        });
        limits.long_waits = waits.filter(|wait| limits.is_long_wait(*wait)).collect();
        limits
    }

    /// Returns the time at which the last bar of a recorded contender ends.
    fn end(&self, contender: &RecordedContender) -> Timestamp {
        let latest = self
            .taken_over
            .map_or(self.known_until, |at| at.min(self.known_until));
        contender
            .present_until()
            .map_or(latest, |ended| ended.min(self.known_until))
    }

    fn is_long_wait(&self, (start, end): Span) -> bool {
        self.long_wait_ms
            .is_some_and(|threshold| start.millis_until(end) >= threshold)
    }

    /// Whether a hold made another client wait for too long. The hold must last at least twice as
    /// long as usual, and its overlap with one wait must by itself reach the threshold for a long
    /// wait.
    fn is_long_hold(&self, (start, end): Span) -> bool {
        let has_caused =
            |(joined, left): &Span| self.is_long_wait((start.max(*joined), end.min(*left)));

        self.is_long_wait((start, end))
            && start.millis_until(end) >= 2 * self.usual_hold_ms
            && self.long_waits.iter().any(has_caused)
    }
}

/// Whether this kind of lock has holds. The members of a group or a barrier are only present, and
/// acquire nothing.
pub fn has_holds(kind: LockKind) -> bool {
    !matches!(kind, LockKind::Group | LockKind::Barrier)
}

/// Whether the lock's contenders are known to take turns, unlike the standbys of an election or the
/// members of a group.
fn has_waiters(lock: &Lock) -> bool {
    let takes_turns = matches!(
        lock.kind,
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore
    );
    takes_turns && lock.kind_evidence != KindEvidence::Missing
}

/// Whether the lock changes hands so quickly that its lanes would jump around if they were sorted
/// by the current holder and waiters. That is the case for a mutex without a problem whose usual
/// hold and current hold are both short.
///
/// The result is `false` if there are more lanes than fit on the screen. Those must be sorted
/// anyway, to keep the holder in view.
pub fn is_line_fleeting(lock: &Lock, lane_count: usize, now: Timestamp) -> bool {
    const SHORT_HOLD_MS: u64 = 3_000;
    const VISIBLE_LANES: usize = 8;

    let is_usually_short = lock
        .usual_hold_ms
        .is_some_and(|usual| u64::from(usual) < SHORT_HOLD_MS);
    let is_short_now = lock
        .held_since
        .is_none_or(|since| since.millis_until(now) < SHORT_HOLD_MS);
    let is_exclusive = lock.kind == LockKind::Mutex && !lock.usual_hold_estimated;

    is_exclusive
        && is_usually_short
        && is_short_now
        && lock.blame.severity.is_none()
        && lane_count <= VISIBLE_LANES
}

/// Returns the lane that best matches a client. Several lanes can match, because clients can share
/// a session or a name.
pub fn lane_of_client(lanes: &[Lane], name: &str, session: Option<SessionId>) -> Option<LaneKey> {
    // A matching name counts more than a matching session. Among equal matches, the first lane
    // wins.
    let likeness = |lane: &&Lane| {
        (
            lane.key.0 == name,
            session.is_some() && lane.session == session,
        )
    };
    let best = lanes.iter().rev().max_by_key(likeness)?;
    (likeness(&best) != (false, false)).then(|| best.key.clone())
}

/// Sorts `keys` in the order that they had in `before`. New lanes come last.
pub fn in_previous_order(before: &[LaneKey], mut keys: Vec<LaneKey>) -> Vec<LaneKey> {
    let rows: HashMap<&LaneKey, usize> = before.iter().zip(0..).collect();
    keys.sort_by_cached_key(|key| rows.get(key).copied().unwrap_or(usize::MAX));
    keys
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ZnodePath;

    use super::*;
    use crate::timeline::lock::tests::{NOW, contender, span, timeline, timeline_with_gap};

    fn member(client: &str, created: i64, state: MemberState) -> Member {
        let name = format!("{client}-{created}");
        Member {
            path: ZnodePath::root().child(&name).unwrap(),
            name,
            identity: Some(client.to_owned()),
            created: Timestamp(created),
            state,
            ..Member::default()
        }
    }

    fn line(holder: Member, held_since: i64, waiters: Vec<Member>) -> LockDetail {
        let lock = Lock {
            capacity: Some(1),
            held_by: 1,
            held_since: Some(Timestamp(held_since)),
            held_seen: true,
            ..Lock::default()
        };
        LockDetail {
            lock: Some(Box::new(lock)),
            holders: vec![holder],
            waiters,
            ..LockDetail::default()
        }
    }

    fn merge(line: Option<&LockDetail>, timeline: Option<&LockTimeline>) -> Vec<Lane> {
        lanes(LaneSources {
            line,
            timeline,
            lock: line.and_then(|line| line.lock.as_deref()),
            now: NOW,
        })
    }

    fn names(lanes: &[Lane]) -> Vec<&str> {
        lanes.iter().map(|lane| lane.key.0.as_str()).collect()
    }

    #[test]
    fn past_blocker_leads_the_lanes_without_a_line() {
        let lanes = merge(None, Some(&timeline()));

        assert_eq!(names(&lanes), ["ann", "bob", "cid"]);
        assert_eq!(lanes[0].long_holds, [span(100, 700)]);
        assert_eq!(lanes[1].long_waits, [span(200, 700)]);
        assert_eq!(lanes[2].holds, [span(10, 20), span(800, 1_000)]);
    }

    #[test]
    fn long_hold_without_waiters_is_ordinary() {
        let alone = LockTimeline {
            contenders: vec![contender("ann", 100, Some(100), Some(700))],
            ..timeline()
        };
        assert_eq!(merge(None, Some(&alone))[0].holds, [span(100, 700)]);
    }

    #[test]
    fn present_hold_is_not_drawn_twice() {
        let line = line(member("cid", 300, MemberState::Holding), 800, Vec::new());
        let lanes = merge(Some(&line), Some(&timeline()));

        assert_eq!(names(&lanes), ["cid", "ann", "bob"]);
        assert_eq!(lanes[0].place.as_ref().unwrap().since, Timestamp(800));
        assert_eq!(lanes[0].holds, [span(10, 20)]);
        assert_eq!(lanes[0].long_waits, [span(300, 800)]);
    }

    #[test]
    fn outdated_recording_ends_at_the_present_hold() {
        let line = line(member("dan", 900, MemberState::Holding), 950, Vec::new());
        let lanes = merge(Some(&line), Some(&timeline()));

        assert_eq!(names(&lanes), ["dan", "ann", "bob", "cid"]);
        assert_eq!(lanes[3].holds, [span(10, 20), span(800, 950)]);
    }

    #[test]
    fn namesakes_have_lanes_of_their_own() {
        let holder = member("ann", 100, MemberState::Holding);
        let waiter = Member {
            waits_for: Some(holder.path.clone()),
            ..member("ann", 200, MemberState::Waiting)
        };
        let lanes = merge(Some(&line(holder, 100, vec![waiter])), None);

        let place = lanes[1].place.as_ref().unwrap();
        assert_eq!(lanes[1].key, ("ann".to_owned(), 1));
        assert_eq!(place.waits_for.as_ref(), Some(&lanes[0].key));
        assert_eq!(place.since, Timestamp(200));
    }

    #[test]
    fn client_is_found_by_its_name_or_its_session() {
        let session = Some(SessionId(7));
        let mut lanes = merge(None, Some(&timeline()));
        lanes[2].session = session;

        assert_eq!(lane_of_client(&lanes, "bob", session).unwrap().0, "bob");
        assert_eq!(lane_of_client(&lanes, "dan", session).unwrap().0, "cid");
        assert_eq!(lane_of_client(&lanes, "dan", None), None);
    }

    #[test]
    fn lanes_have_holes_at_gaps() {
        let timeline = timeline_with_gap();
        let lanes = merge(None, Some(&timeline));
        assert_eq!(lanes[0].long_holds, [span(100, 400), span(500, 700)]);
    }

    #[test]
    fn range_fits_the_recording_and_the_line() {
        let now = Timestamp(10_000_000);
        let span = |held_ms: i64, recorded_ms: i64| {
            let since = now.0 - held_ms;
            let line = line(
                member("ann", since, MemberState::Holding),
                since,
                Vec::new(),
            );
            auto_range(&line, Some(Timestamp(now.0 - recorded_ms)), now).span_ms()
        };

        assert_eq!(span(1_000, 20_000), 20_000);
        assert_eq!(span(1_000, 9_000_000), MIN_AUTO_SPAN_MS);
        assert_eq!(span(400_000, 9_000_000), 800_000);
        assert_eq!(span(400_000, 20_000), 440_000);
    }

    #[test]
    fn line_is_fleeting_until_a_hold_lasts() {
        let lock = Lock {
            usual_hold_ms: Some(300),
            held_since: Some(Timestamp(0)),
            ..Lock::default()
        };

        assert!(is_line_fleeting(&lock, 8, Timestamp(500)));
        assert!(!is_line_fleeting(&lock, 8, Timestamp(5_000)));
        assert!(!is_line_fleeting(&lock, 50, Timestamp(500)));
    }

    #[test]
    fn paused_order_appends_new_lanes() {
        let keys = |names: &[&str]| -> Vec<LaneKey> {
            names.iter().map(|name| ((*name).to_owned(), 0)).collect()
        };
        assert_eq!(
            in_previous_order(&keys(&["a", "b", "c"]), keys(&["d", "c", "a"])),
            keys(&["a", "c", "d"])
        );
    }

    #[test]
    fn waiter_that_leaves_during_a_hold_has_given_up() {
        let timeline = timeline();
        let waiter = |left| contender("dan", 200, None, Some(left));
        assert!(has_given_up(&waiter(600), &timeline, LockKind::Mutex));

        let removed = RecordedContender {
            end: Some(ContenderEnd::ConsoleAction),
            ..waiter(600)
        };
        assert!(!has_given_up(&removed, &timeline, LockKind::Mutex));
        assert!(!has_given_up(&waiter(700), &timeline, LockKind::Mutex));
        assert!(!has_given_up(&waiter(600), &timeline, LockKind::Election));
    }

    #[test]
    fn range_widens_after_an_action() {
        let span = |now| {
            range_after_action(Some(Timestamp(900_000)), Timestamp(now)).map(TimeRange::span_ms)
        };
        assert_eq!(
            [800_000, 905_000, 960_000, 1_200_000].map(span),
            [None, Some(20_000), Some(120_000), None]
        );
    }
}
