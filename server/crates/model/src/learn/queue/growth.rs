//! Steady growth of a queue, from its samples.
//!
//! The depth alone misleads: it also rises between two batches and during a burst. So this follows
//! the *low* of each period, the least depth that consumers have reached in it. A queue grows
//! steadily if its lows keep rising.

use super::sample::{Sample, Shift};

/// The time after which growth is a problem is divided into this many periods. The low must rise
/// this many times.
const PERIODS: u32 = 5;
pub(super) const MIN_GROWTH: u32 = 20;

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct QueueGrowth {
    period: Option<Period>,
    rise: Option<Rise>,
}

/// One period with its lowest depth. A period starts when an item leaves, so for a batch consumer
/// each period begins with a batch.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Period {
    start: Sample,
    low: Sample,
}

/// The lows of consecutive periods.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Rise {
    first: Sample,
    highest: Sample,
    /// How many lows were higher than all before them.
    steps: u32,
    /// Whether the last low failed to exceed the highest one. One such period is noise, but two in
    /// a row end the rise.
    has_paused: bool,
}

impl QueueGrowth {
    /// Adds a sample. `has_left` says whether an item has left the queue since the previous sample.
    pub(super) fn update(&mut self, sample: Sample, has_left: bool, threshold_s: u64) {
        let period_ms = threshold_s.saturating_mul(1_000) / u64::from(PERIODS);
        let is_over = |period: &mut Period| period.start.at.millis_until(sample.at) >= period_ms;
        if let Some(Period { low, .. }) = self.period.take_if(is_over) {
            let continued = self.rise.and_then(|rise| rise.with_low(low));
            self.rise = Some(continued.unwrap_or(Rise::starting_at(low)));
        }

        if !has_left {
            return;
        }

        self.rise.take_if(|rise| rise.is_worked_off(sample));
        let period = self.period.get_or_insert(Period {
            start: sample,
            low: sample,
        });
        if sample.depth < period.low.depth {
            period.low = sample;
        }
    }

    pub(super) fn shift(&mut self, shift: Shift) {
        if let Some(period) = &mut self.period {
            period.low.shift(shift);
        }
        if let Some(rise) = &mut self.rise {
            rise.first.shift(shift);
            rise.highest.shift(shift);
        }
    }

    /// Whether the lows are rising, but not yet for long enough to count as steady growth.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.rise.is_some_and(|rise| rise.steps > 0) && self.steady().is_none()
    }

    /// The first and the highest low, if the queue grows steadily.
    pub(crate) fn steady(&self) -> Option<(Sample, Sample)> {
        let rise = self.rise?;
        let is_steady = rise.steps >= PERIODS && rise.growth() >= MIN_GROWTH;
        is_steady.then_some((rise.first, rise.highest))
    }
}

impl Rise {
    fn starting_at(low: Sample) -> Self {
        Self {
            first: low,
            highest: low,
            steps: 0,
            has_paused: false,
        }
    }

    /// Adds the low of the next period. Returns `None` if that low ends the rise.
    fn with_low(self, low: Sample) -> Option<Self> {
        if low.depth > self.highest.depth {
            return Some(Self {
                highest: low,
                steps: self.steps.saturating_add(1),
                has_paused: false,
                ..self
            });
        }

        (self.steps > 0 && !self.has_paused).then_some(Self {
            has_paused: true,
            ..self
        })
    }

    fn growth(&self) -> u32 {
        self.highest.depth.saturating_sub(self.first.depth)
    }

    /// Whether consumers have removed more than half of the growth.
    fn is_worked_off(&self, sample: Sample) -> bool {
        sample.depth < self.highest.depth - self.growth() / 2
    }
}
