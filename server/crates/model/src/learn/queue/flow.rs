//! Samples a queue once a second, and passes each sample to the parts that follow its course.

use std::collections::VecDeque;

use zooscope_protocol::{Item, Timestamp, Zxid};

use super::course::BacklogCourse;
use super::growth::QueueGrowth;
use super::head::HeadItem;
use super::rhythm::QueueRhythm;
use super::sample::{Sample, Shift};
use super::trend::DepthTrend;
use crate::recognize::recipes::DetectedQueue;

/// The time over which rates are measured, and consumers are counted.
pub(super) const RATE_WINDOW_MS: u64 = 60_000;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct QueueFlow {
    /// The czxid of the directory. A recreated directory begins a new flow.
    pub(super) czxid: Zxid,
    pub(super) samples: VecDeque<Sample>,
    /// Whether the claims are created in the same directory as the items. Items that were too short
    /// to be read cannot be counted then, so there are no rates.
    pub(crate) counts_claims: bool,
    pub(crate) in_rate: Option<f64>,
    pub(crate) out_rate: Option<f64>,
    pub(crate) trend: DepthTrend,
    pub(crate) rhythm: QueueRhythm,
    /// The start of the oldest claim, and the size of the backlog at the moment when that claim
    /// became the oldest.
    pub(super) oldest_claim: Option<(Timestamp, u32)>,
    pub(crate) course: BacklogCourse,
    pub(crate) growth: QueueGrowth,
    pub(super) head: Option<HeadItem>,
}

impl QueueFlow {
    /// Returns the time at which the first item reached the head of the queue, if other items have
    /// left since then.
    pub(crate) fn head_passed_over(&self) -> Option<Timestamp> {
        self.head?.passed_over(*self.samples.back()?)
    }

    /// Applies the effect of actions to all earlier samples.
    pub(super) fn shift(&mut self, shift: Shift) {
        for sample in &mut self.samples {
            sample.shift(shift);
        }
        if let Some((_, backlog)) = &mut self.oldest_claim {
            *backlog = backlog.saturating_add_signed(shift.backlog);
        }
        self.course.shift(shift);
        self.growth.shift(shift);
        self.rhythm.shift(shift);
    }

    /// Adds a sample, and returns the number of items that have left since the previous one.
    ///
    /// `growing_s` is the time in seconds after which steady growth counts as a problem.
    pub(super) fn add(
        &mut self,
        sample: Sample,
        queue: &DetectedQueue,
        first: Option<&Item>,
        growing_s: u64,
    ) -> u32 {
        let previous = self.samples.back();
        let departures =
            previous.map_or(0, |previous| sample.deleted.wrapping_sub(previous.deleted));
        self.course.update(sample, departures > 0, growing_s);
        self.growth.update(sample, departures > 0, growing_s);
        self.samples.push_back(sample);

        let is_old = |old: &Sample| old.at.millis_until(sample.at) >= RATE_WINDOW_MS;
        while self.samples.len() > 2 && self.samples.get(1).is_some_and(is_old) {
            self.samples.pop_front();
        }

        self.counts_claims |= queue.has_claims_beside_items();
        if self.counts_claims {
            self.in_rate = None;
            self.out_rate = None;
            self.growth = QueueGrowth::default();
        } else if let Some(oldest) = self.samples.front().filter(|it| it.at < sample.at) {
            [self.in_rate, self.out_rate] = sample.rates_since(*oldest).map(Some);
        }

        if self.oldest_claim.map(|(since, _)| since) != queue.taken_items.since {
            self.oldest_claim = queue.taken_items.since.map(|since| (since, sample.backlog));
        }

        self.head = first.map(|first| HeadItem::next(self.head, first, sample));
        self.trend.tick(queue.depth);
        departures
    }
}
