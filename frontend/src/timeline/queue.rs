//! Computes the two charts of a queue's timeline.
//!
//! The first has one lane for each consumer, with a bar for each *claim*: a period in which that
//! consumer had taken an item. The second has one dot for each item that has left the queue, at the
//! height of its waiting time.

use std::collections::{BTreeMap, HashMap, HashSet};

use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::item_history::ItemDot;
use zooscope_protocol::history::{LockTimeline, RecordedContender, TimeBounds};
use zooscope_protocol::tree::queue::Claim;
use zooscope_protocol::{SessionId, Timestamp};

use crate::format::{contender_name, member_name};
use crate::timeline::shapes::HEIGHT;
use crate::timeline::{Shape, Span, TimeRange, without_gaps};

/// The lane of one consumer's session.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsumerLane {
    /// The key of the lane. It stays the same when the console learns the consumer's name.
    pub key: String,
    pub name: String,
    pub session: Option<SessionId>,
    /// The item that the consumer has held the longest, and the time since when.
    pub item: Option<(String, Timestamp)>,
    pub is_stuck: bool,
    pub claims: Vec<Span>,
    /// The past claims that became an incident. They are not in `claims`.
    pub long_claims: Vec<Span>,
    /// When and how the consumer's last claim ended, if the cause is known.
    pub last_end: Option<(Timestamp, ContenderEnd)>,
    /// The earliest and latest possible time of `last_end`, if it was in a gap of the recording.
    pub last_end_between: Option<TimeBounds>,
    /// The number of claims that ended in the last minute of the range, or `None` if some may be
    /// missing.
    pub per_minute: Option<f64>,
}

/// The data from which the consumers' lanes are built. The current claims come from the stream, and
/// earlier ones from the recording.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConsumerSources<'a> {
    /// The current claims, the oldest first.
    pub claims: &'a [Claim],
    /// The names of the items that have been taken for too long.
    pub stuck_items: &'a [String],
    /// For each claim that became an incident, its name and a time during that incident.
    pub incidents: &'a [(String, Timestamp)],
    pub timeline: Option<&'a LockTimeline>,
    pub recorded_since: Timestamp,
}

/// Builds one lane for each consumer. Stuck consumers come first, then those that were stuck
/// earlier, then the others by name.
pub fn consumer_lanes(sources: ConsumerSources<'_>) -> Vec<ConsumerLane> {
    let mut lanes = HashMap::new();
    if let Some(timeline) = sources.timeline {
        add_recorded_claims(&mut lanes, timeline, sources);
    }

    // The oldest claim is processed last, so that it ends up as the lane's `item`.
    for claim in sources.claims.iter().rev() {
        let consumer = &claim.consumer;
        let lane = lane_of(&mut lanes, consumer.session, member_name(consumer));
        lane.item = Some((claim.item_name.clone(), consumer.created));
        lane.is_stuck |= sources.stuck_items.contains(&claim.item_name);
        lane.last_end = None;
    }

    let mut lanes: Vec<ConsumerLane> = lanes.into_values().collect();
    lanes.sort_by_cached_key(|lane| {
        (
            !lane.is_stuck,
            lane.long_claims.is_empty(),
            lane.name.clone(),
            lane.key.clone(),
        )
    });
    lanes
}

/// Returns the lane of a consumer, and creates it if necessary. A lane is identified by its
/// session, or by its name if the session is unknown.
fn lane_of(
    lanes: &mut HashMap<String, ConsumerLane>,
    session: Option<SessionId>,
    name: String,
) -> &mut ConsumerLane {
    let key = session.map_or_else(|| name.clone(), |session| session.to_string());
    let lane = lanes.entry(key).or_insert_with_key(|key| ConsumerLane {
        key: key.clone(),
        session,
        ..ConsumerLane::default()
    });

    lane.name = name;
    lane
}

/// Adds the recorded claims to the lanes, and computes each consumer's rate. The recording stores a
/// claim like the hold of a lock, so the claims are the timeline's contenders.
fn add_recorded_claims(
    lanes: &mut HashMap<String, ConsumerLane>,
    timeline: &LockTimeline,
    sources: ConsumerSources<'_>,
) {
    let present: HashSet<&str> = sources
        .claims
        .iter()
        .map(|claim| claim.consumer.name.as_str())
        .collect();
    let window = rate_window(timeline, sources.recorded_since);
    let was_incident = |claim: &RecordedContender| {
        sources.incidents.iter().any(|(name, at)| {
            *name == claim.name && claim.joined <= *at && claim.ended.is_none_or(|end| *at <= end)
        })
    };

    for claim in &timeline.contenders {
        let lane = lane_of(lanes, claim.session, contender_name(claim));
        lane.last_end = claim.ended.filter(|end| *end <= timeline.to).zip(claim.end);
        lane.last_end_between = claim.ended_between;

        if let Some(window) = window {
            let rate = lane.per_minute.get_or_insert(0.0);
            if claim
                .present_until()
                .is_some_and(|end| window.contains(end))
            {
                *rate += 60_000.0 / window.span_ms() as f64;
            }
        }

        // A claim that is still open is drawn from the live data instead.
        if claim.ended.is_none() && present.contains(claim.name.as_str()) {
            continue;
        }

        let span = (claim.joined, claim.ended.unwrap_or(timeline.to));
        let spans = match was_incident(claim) {
            true => &mut lane.long_claims,
            false => &mut lane.claims,
        };
        spans.extend(without_gaps(span, &timeline.gaps));
    }
}

/// Returns the period over which rates are measured: the last minute, or the part of it since the
/// last gap. Returns `None` if that period is too short, or if some of its claims are missing.
fn rate_window(timeline: &LockTimeline, recorded_since: Timestamp) -> Option<TimeRange> {
    const MIN_WINDOW_MS: u64 = 10_000;

    let to = timeline.to;
    let gaps = timeline.gaps.iter().map(|gap| gap.until.unwrap_or(to));
    let thinned = timeline.thinned.iter().map(|period| period.until);
    let starts = [timeline.from, recorded_since, Timestamp(to.0 - 60_000)];
    let from = gaps.chain(thinned).chain(starts).max()?;

    (timeline.left_out == 0 && from.millis_until(to) >= MIN_WINDOW_MS)
        .then_some(TimeRange { from, to })
}

const WAIT_LABELS: [(u64, &str); 8] = [
    (10, "10 ms"),
    (100, "0.1 s"),
    (1_000, "1 s"),
    (10_000, "10 s"),
    (60_000, "1 min"),
    (600_000, "10 min"),
    (3_600_000, "1 h"),
    (86_400_000, "1 day"),
];

/// The vertical scale of the dots, which shows how long each item waited. The scale is logarithmic:
/// `bottom` and `top` are base-10 logarithms of milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WaitScale {
    bottom: f64,
    top: f64,
}

impl WaitScale {
    /// Creates a scale that has room for all dots, and covers at least 1 to 10 seconds.
    pub fn new(dots: &[ItemDot]) -> Self {
        const MARGIN: f64 = 0.3;

        let waits = || dots.iter().map(|dot| dot.wait_ms);
        Self {
            bottom: decades(waits().fold(1_000, u64::min)) - MARGIN,
            top: decades(waits().fold(10_000, u64::max)) + MARGIN,
        }
    }

    /// Returns the vertical position of a wait, from 0 at the top to 1 at the bottom.
    fn share(self, millis: u64) -> f64 {
        (self.top - decades(millis)) / (self.top - self.bottom)
    }

    /// Returns the labels of the scale, each with its distance from the top as a share of the
    /// height.
    pub fn labels(self) -> Vec<(f64, &'static str)> {
        let labels = WAIT_LABELS
            .iter()
            .map(|(millis, text)| (self.share(*millis), *text));
        labels
            .filter(|(share, _)| (0.03..0.97).contains(share))
            .collect()
    }

    /// Returns the SVG shapes of the dots. The dots of an item that came back to the queue have the
    /// same `chain` number, and are joined by a line.
    ///
    /// Each dot is drawn as a very short line with round ends, so that it stays round in a
    /// stretched chart.
    pub fn shapes(self, range: TimeRange, dots: &[ItemDot]) -> Vec<Shape> {
        let mut plain = String::new();
        let mut chains: BTreeMap<u64, Vec<String>> = BTreeMap::new();
        let mark = |point: &String| format!("M{point}h.01");

        for dot in dots.iter().filter(|dot| range.contains(dot.left)) {
            let y = self.share(dot.wait_ms) * HEIGHT;
            let point = format!("{:.1} {y:.1}", range.position(dot.left));
            match dot.chain {
                Some(chain) => chains.entry(chain).or_default().push(point),
                None => plain.push_str(&mark(&point)),
            }
        }

        let lines = chains
            .values()
            .map(|points| format!("M{}", points.join("L")));
        vec![
            ("item-dots", plain),
            ("return-lines", lines.collect()),
            ("return-dots", chains.values().flatten().map(mark).collect()),
        ]
    }
}

/// Returns the base-10 logarithm of a duration, so that ten times the duration gives 1 more.
fn decades(millis: u64) -> f64 {
    (millis.max(1) as f64).log10()
}

/// Finds the earlier dots of a poison item, which is an item that keeps coming back to the queue as
/// a new znode. The dots of such an item share a `chain` number.
///
/// Returns the number of the chain in which a znode left at about the time when the current znode
/// was `added`. Returns `None` unless exactly one chain fits.
pub fn continued_chain(dots: &[ItemDot], added: Timestamp) -> Option<u64> {
    const MAX_DISTANCE_MS: u64 = 2_000;

    let near = dots
        .iter()
        .filter(|dot| dot.left.0.abs_diff(added.0) <= MAX_DISTANCE_MS);
    let mut chains = near.filter_map(|dot| dot.chain);
    let first = chains.next()?;
    chains.all(|chain| chain == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Member;

    use super::*;
    use crate::timeline::lock::tests::{span, timeline};

    fn dot(left: i64, wait_ms: u64, chain: Option<u64>) -> ItemDot {
        ItemDot {
            left: Timestamp(left),
            wait_ms,
            chain,
            ..ItemDot::default()
        }
    }

    fn names(sources: ConsumerSources<'_>) -> Vec<String> {
        consumer_lanes(sources)
            .into_iter()
            .map(|lane| lane.name)
            .collect()
    }

    #[test]
    fn consumer_comes_first_only_if_it_is_or_was_stuck() {
        let timeline = timeline();
        let claims = [Claim {
            consumer: Member {
                name: "cid-300".to_owned(),
                identity: Some("cid".to_owned()),
                ..Member::default()
            },
            item_name: "item".to_owned(),
            item: None,
        }];
        let healthy = ConsumerSources {
            claims: &claims,
            timeline: Some(&timeline),
            ..ConsumerSources::default()
        };
        assert_eq!(names(healthy), ["ann", "bob", "cid"]);
        assert_eq!(consumer_lanes(healthy)[2].claims, [span(10, 20)]);

        let stuck = ConsumerSources {
            stuck_items: &["item".to_owned()],
            incidents: &[("bob-200".to_owned(), Timestamp(750))],
            ..healthy
        };
        assert_eq!(names(stuck), ["cid", "bob", "ann"]);
    }

    #[test]
    fn rate_is_unknown_if_claims_are_left_out() {
        let rate = |left_out| {
            let timeline = LockTimeline {
                to: Timestamp(30_000),
                left_out,
                ..timeline()
            };
            let sources = ConsumerSources {
                timeline: Some(&timeline),
                ..ConsumerSources::default()
            };
            consumer_lanes(sources)[0].per_minute
        };
        assert_eq!([0, 1].map(rate), [Some(2.0), None]);
    }

    #[test]
    fn only_returns_of_one_item_are_joined() {
        let dots = [
            dot(-5, 1_000, None),
            dot(100, 1_000, Some(1)),
            dot(200, 1_000, None),
            dot(300, 1_000, Some(2)),
            dot(400, 100, Some(1)),
        ];
        let scale = WaitScale {
            bottom: 2.0,
            top: 4.0,
        };
        let shapes = scale.shapes(TimeRange::ending_at(Timestamp(1_000), 1_000), &dots);

        assert_eq!(shapes[0].1, "M200.0 10.0h.01");
        assert_eq!(shapes[1].1, "M100.0 10.0L400.0 20.0M300.0 10.0");
    }

    #[test]
    fn chain_is_not_guessed_among_several() {
        let dots = [dot(1_000, 1, Some(1)), dot(4_000, 1, Some(2))];
        let chain = |added| continued_chain(&dots, Timestamp(added));
        assert_eq!([1_100, 2_500, 9_000].map(chain), [Some(1), None, None]);
    }
}
