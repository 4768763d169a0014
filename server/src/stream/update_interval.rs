//! Decides how often a browser gets updates: immediately if little changes, less often with many
//! changes, expensive updates or many browsers.

use tokio::time::{Duration, Instant};

#[derive(Debug)]
pub(super) struct UpdateInterval {
    /// The origin from which [`Self::next_shared_tick`] counts. All connections have the same
    /// epoch, so those with the same interval update at the same moments.
    epoch: Instant,
    interval: Duration,
    due: Instant,
    /// The shortest interval for the current number of browsers.
    min_interval: Duration,
}

impl UpdateInterval {
    const MIN: Duration = Duration::from_millis(5);
    const MAX: Duration = Duration::from_millis(50);
    /// Each connected browser adds this much to the shortest interval. That exceeds [`Self::MIN`]
    /// with more than 50 browsers, which then count as many.
    const PER_BROWSER: Duration = Duration::from_micros(100);
    /// The longest interval, however many browsers there are. Ten updates a second still look
    /// smooth.
    const MAX_WITH_MANY_BROWSERS: Duration = Duration::from_millis(100);
    /// The minimum interval, as a multiple of the time that the last update took.
    const COST_FACTOR: u32 = 10;
    /// The interval grows if an update covers at least this many revisions.
    const BURST_REVISIONS: u64 = 3;

    pub(super) fn new(epoch: Instant) -> Self {
        Self {
            epoch,
            interval: Self::MIN,
            due: Instant::now(),
            min_interval: Self::MIN,
        }
    }

    /// When the next update may be sent.
    pub(super) fn due(&self) -> Instant {
        self.due
    }

    /// Records an update that took `cost` and contained no changes.
    pub(super) fn record_empty_update(&mut self, now: Instant, cost: Duration) {
        let pause = (cost * Self::COST_FACTOR).min(Self::MAX);
        self.due = if self.has_many_browsers() {
            self.next_shared_tick(now)
        } else {
            now + pause
        };
    }

    /// Schedules the next update after one that took `cost` to compute and covered this many
    /// revisions.
    ///
    /// The interval doubles after a burst of revisions, and halves otherwise. It is then raised for
    /// an expensive update, and kept within the bounds for the number of browsers.
    pub(super) fn record_update(
        &mut self,
        now: Instant,
        revisions: u64,
        cost: Duration,
        browsers: u32,
    ) {
        self.min_interval =
            (Self::PER_BROWSER * browsers).clamp(Self::MIN, Self::MAX_WITH_MANY_BROWSERS);
        let interval = if revisions >= Self::BURST_REVISIONS {
            self.interval * 2
        } else {
            self.interval / 2
        };
        self.interval = interval
            .max(cost * Self::COST_FACTOR)
            .clamp(self.min_interval, Self::MAX.max(self.min_interval));

        // With many browsers, wait for the shared tick, so that cached views can be reused.
        self.due = if self.has_many_browsers() {
            self.next_shared_tick(now)
        } else {
            now + self.interval
        };
    }

    /// Returns how old a cached view may be for this connection to use it although a newer revision
    /// exists.
    ///
    /// With many browsers, the age is a little less than the shortest interval. A view that the
    /// first connection computes at a tick then serves all other connections at that tick, but has
    /// expired by the next tick.
    pub(super) fn max_view_age(&self) -> Duration {
        if self.has_many_browsers() {
            self.min_interval * 4 / 5
        } else {
            Duration::ZERO
        }
    }

    fn has_many_browsers(&self) -> bool {
        self.min_interval > Self::MIN
    }

    /// Returns the next tick of a fixed time grid that starts at `epoch` and has the current
    /// interval as its step.
    fn next_shared_tick(&self, now: Instant) -> Instant {
        let interval = self.interval.as_nanos().max(1);
        let elapsed = now.duration_since(self.epoch).as_nanos() % interval;
        now + Duration::from_nanos(u64::try_from(interval - elapsed).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn after(revisions: u64, cost: Duration, browsers: u32) -> (Duration, Duration) {
        let now = Instant::now();
        let mut interval = UpdateInterval::new(now);
        for _ in 0..10 {
            interval.record_update(now, revisions, cost, browsers);
        }
        (interval.due() - now, interval.max_view_age())
    }

    #[test]
    fn frequent_changes_are_sent_in_larger_intervals() {
        assert_eq!(after(1, MS / 100, 1), (5 * MS, Duration::ZERO));
        assert_eq!(after(50, MS / 100, 1), (50 * MS, Duration::ZERO));
    }

    #[test]
    fn expensive_updates_are_sent_less_often() {
        assert_eq!(after(1, MS, 1).0, 10 * MS);
        assert_eq!(after(1, 100 * MS, 1).0, 50 * MS);
    }

    #[test]
    fn next_update_is_immediate_if_nothing_was_sent() {
        let now = Instant::now();
        let mut interval = UpdateInterval::new(now);
        interval.record_empty_update(now, MS / 100);
        assert!(interval.due() < now + MS);
    }

    #[test]
    fn many_browsers_share_update_times() {
        let (interval, max_age) = after(1, MS / 100, 1_000);
        assert!(interval <= 100 * MS);
        assert_eq!(max_age, 80 * MS);

        let start = Instant::now();
        let mut one = UpdateInterval::new(start);
        let mut other = UpdateInterval::new(start);
        one.record_update(start + 3 * MS, 1, MS, 1_000);
        other.record_update(start + 49 * MS, 1, MS, 1_000);
        assert_eq!(one.due(), other.due());
    }
}
