//! Whether the backlog of a queue rises or falls, from its samples of the last ten minutes. A
//! change counts only if chance cannot explain it.
//!
//! Arrivals and departures are taken to be Poisson counts. After `n` of them, chance has therefore
//! moved the backlog by about `√n`, which is called one *deviation* here.

use zooscope_protocol::Timestamp;

use super::sample::{Sample, Shift};

/// The smallest backlog that matters. Fewer items than this come and go in every busy queue.
const MIN_BACKLOG: u32 = 5;
/// The time after which growth is a problem is divided into this many steps.
const MAX_STEPS: usize = 120;
/// A forecast needs this many steps, and so does the claim that a backlog keeps its level.
const MIN_STEPS: usize = 6;
const RECENT_STEPS: usize = 12;

// These bounds are in deviations, and come from a simulation. The queues of
// `tests/it/queue_course.rs` show their effect.
const MIN_RISE: f64 = 2.5;
const MIN_RISE_OF_LOWS: f64 = 2.0;
const MIN_FALL: f64 = 1.5;
/// A trend that has begun needs only this much to last, so that the state does not flicker.
const MIN_LASTING: f64 = 0.5;
const MIN_TURN: f64 = 4.0;
const MAX_LEVEL_EXCESS: f64 = 3.0;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BacklogTrend {
    Rising,
    /// The backlog is falling. `empty_in_ms` is set once its rate has lasted for a while.
    Falling {
        empty_in_ms: Option<u64>,
    },
    Level,
    #[default]
    Unclear,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct BacklogCourse {
    /// The samples between the steps since the backlog was last nearly empty, the oldest first. A
    /// step ends only when an item leaves, so the pause between two batches is a single step.
    marks: Vec<Sample>,
    /// The time at which the slope of the backlog last changed.
    turned: Timestamp,
    pub(crate) trend: BacklogTrend,
}

impl BacklogCourse {
    /// Adds a sample. `has_left` says whether an item has left the queue since the previous sample.
    /// `growing_s` is the time in seconds after which steady growth counts as a problem.
    pub(super) fn update(&mut self, sample: Sample, has_left: bool, growing_s: u64) {
        let step_ms = (growing_s.saturating_mul(1_000) / MAX_STEPS as u64).clamp(1_000, 5_000);

        match self.marks.last() {
            _ if sample.backlog < MIN_BACKLOG => {
                self.marks.clear();
                self.marks.push(sample);
                self.trend = BacklogTrend::Level;
            }
            None => self.marks.push(sample),
            Some(last) if has_left && last.at.millis_until(sample.at) >= step_ms => {
                if self.marks.len() > MAX_STEPS {
                    self.marks.remove(0);
                }
                self.marks.push(sample);

                self.turned = turn(self.since_turn()).unwrap_or(self.turned);
                self.trend = self.next_trend(sample);
            }
            Some(_) if self.trend == BacklogTrend::Level && !self.is_level(sample) => {
                self.trend = BacklogTrend::Unclear;
            }
            Some(_) => {}
        }
    }

    pub(super) fn shift(&mut self, shift: Shift) {
        for mark in &mut self.marks {
            mark.shift(shift);
        }
    }

    fn since_turn(&self) -> &[Sample] {
        &self.marks[self.marks.partition_point(|mark| mark.at < self.turned)..]
    }

    /// Judges the change since the last turn, up to the mark `newest`.
    ///
    /// Rising lows overrule a fall, because a queue that is filled in batches falls between them,
    /// however far behind it is. Once the backlog is below the last low, the fall is real.
    fn next_trend(&self, newest: Sample) -> BacklogTrend {
        let marks = self.since_turn();
        let whole = Change::over(marks);

        // A few large steps, such as a burst, are no trend. The sum of the squares of the steps
        // keeps the change of `n` steps below `√n` deviations.
        let steps = marks.windows(2).map(Change::over);
        let squares: f64 = steps.map(|step| step.backlog.powi(2)).sum();
        let deviation = whole.events.max(squares).sqrt();
        let lasting = MIN_LASTING * whole.events.sqrt();

        let (min_rise, min_rise_of_lows) = match self.trend {
            BacklogTrend::Rising => (lasting, MIN_LASTING),
            _ => (MIN_RISE * deviation, MIN_RISE_OF_LOWS),
        };
        let min_fall = match self.trend {
            BacklogTrend::Falling { .. } => lasting,
            _ => MIN_FALL * deviation,
        };

        let is_falling = -whole.backlog >= min_fall;
        let has_rising_lows = last_rising_low(&self.marks, min_rise_of_lows)
            .is_some_and(|low| !is_falling || newest.backlog > low);

        if whole.backlog >= min_rise || has_rising_lows {
            BacklogTrend::Rising
        } else if is_falling {
            let empty_in_ms = (f64::from(newest.backlog) * whole.millis / -whole.backlog) as u64;
            BacklogTrend::Falling {
                empty_in_ms: (marks.len() > MIN_STEPS).then_some(empty_in_ms),
            }
        } else if self.is_level(newest) {
            BacklogTrend::Level
        } else {
            BacklogTrend::Unclear
        }
    }

    /// Whether the backlog is near its lowest point.
    fn is_level(&self, newest: Sample) -> bool {
        let earlier = self.marks[self.marks.len().saturating_sub(RECENT_STEPS + 1)];
        let bound = MAX_LEVEL_EXCESS * Change::over(&[earlier, newest]).events.sqrt();
        let excess = f64::from(newest.backlog.saturating_sub(low(&self.marks)));

        match self.trend {
            BacklogTrend::Level => excess < bound,
            _ => excess < bound / 2.0 && self.marks.len() > MIN_STEPS,
        }
    }
}

/// The difference between two marks.
struct Change {
    backlog: f64,
    /// The number of arrivals and departures, but at least 1. It is the variance of `backlog`.
    events: f64,
    millis: f64,
}

impl Change {
    /// Returns the change from the first of the marks to the last.
    fn over(marks: &[Sample]) -> Self {
        let [first, last] = [marks.first(), marks.last()].map(|it| it.copied().unwrap_or_default());
        let created = last.created.wrapping_sub(first.created);
        let deleted = last.deleted.wrapping_sub(first.deleted);

        Self {
            backlog: f64::from(last.backlog) - f64::from(first.backlog),
            events: (f64::from(created) + f64::from(deleted)).max(1.0),
            millis: first.at.millis_until(last.at).max(1) as f64,
        }
    }
}

/// Returns the time before and after which the slopes differ most, if they clearly differ.
fn turn(marks: &[Sample]) -> Option<Timestamp> {
    let events = Change::over(marks).events;
    let candidates = (1..marks.len().saturating_sub(1)).map(|index| {
        let before = Change::over(&marks[..=index]);
        let after = Change::over(&marks[index..]);
        let difference = before.backlog / before.millis - after.backlog / after.millis;

        // A short part may have few events by chance, so the common rate sets a minimum.
        let own = before.events / before.millis.powi(2) + after.events / after.millis.powi(2);
        let variance = own.max(events / (before.millis * after.millis));
        (difference.abs() / variance.sqrt(), marks[index].at)
    });

    let (deviations, at) = candidates.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (deviations >= MIN_TURN).then_some(at)
}

/// Splits the marks into thirds, and returns the low of the last third if each low is this many
/// deviations above the one before. A single burst raises the lows only once.
fn last_rising_low(marks: &[Sample], deviations: f64) -> Option<u32> {
    let length = Some(marks.len() / 3).filter(|length| *length >= MIN_STEPS)?;
    let min_rise = deviations * (Change::over(marks).events / 3.0).sqrt();

    let mut lows = marks.rchunks(length).map(low);
    let (third, second, first) = (lows.next()?, lows.next()?, lows.next()?);
    let rise = third
        .saturating_sub(second)
        .min(second.saturating_sub(first));
    (f64::from(rise) >= min_rise).then_some(third)
}

fn low(marks: &[Sample]) -> u32 {
    marks.iter().map(|mark| mark.backlog).min().unwrap_or(0)
}
