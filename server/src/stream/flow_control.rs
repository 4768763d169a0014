//! Keeps a browser from getting more updates than it can draw. There are two mechanisms: the next
//! update waits until the browser reports that it has drawn the previous one, and a rate limit
//! slows down a page that changes constantly. A browser therefore gets fewer and newer states,
//! never a backlog.
//!
//! The rate limit works like a token bucket. Each update takes one token, and one token is added in
//! each `SUSTAINED_INTERVAL`, up to `BURST_UPDATES`.

use tokio::time::{Duration, Instant};

/// The flow control of one connection. It has no effect on a client that never reports how many
/// frames it has drawn. A frame here is one snapshot or one delta.
#[derive(Debug)]
pub(super) struct FlowControl {
    /// The origin of a time grid with a tick every [`Self::SUSTAINED_INTERVAL`]. All connections
    /// share this grid, so rate-limited pages are updated at the same moments, and can share their
    /// deltas.
    epoch: Instant,
    sent_frames: u64,
    /// The total number of frames that the browser has reported as drawn, or `None` before its
    /// first report.
    drawn_frames: Option<u64>,
    /// The time at which the token bucket will be full again, so that the page may get
    /// [`Self::BURST_UPDATES`] updates without delay. Each update moves this time one
    /// [`Self::SUSTAINED_INTERVAL`] later.
    recovered_at: Instant,
}

impl FlowControl {
    /// The time between updates of a page that changes constantly. It is long enough for a slow
    /// computer to draw each update.
    const SUSTAINED_INTERVAL: Duration = Duration::from_millis(400);
    /// A page that was quiet gets this many updates without delay.
    const BURST_UPDATES: u32 = 40;

    pub(super) fn new(epoch: Instant) -> Self {
        Self {
            epoch,
            sent_frames: 0,
            drawn_frames: None,
            recovered_at: epoch,
        }
    }

    pub(super) fn acknowledge(&mut self, frames: u64) {
        self.drawn_frames = Some(frames);
    }

    /// Counts an update against the rate limit. `frames` is the number of its snapshots and deltas.
    pub(super) fn record_update(&mut self, now: Instant, frames: usize) {
        if frames == 0 {
            return;
        }

        // Round the time down to a shared tick, so that all busy pages become due at the same
        // moments.
        let past_tick =
            now.duration_since(self.epoch).as_nanos() % Self::SUSTAINED_INTERVAL.as_nanos();
        let tick = now - Duration::from_nanos(u64::try_from(past_tick).unwrap_or_default());

        // The first content of a new subscription is sent even if the bucket is empty. `latest` is
        // when an empty bucket would be full again, and this cap keeps such updates from running up
        // a debt.
        let latest = tick + Self::SUSTAINED_INTERVAL * Self::BURST_UPDATES;
        self.recovered_at = latest.min(self.recovered_at.max(tick) + Self::SUSTAINED_INTERVAL);
        self.sent_frames += frames as u64;
    }

    /// Whether the browser has drawn all frames that were sent to it.
    pub(super) fn is_drawn(&self) -> bool {
        self.drawn_frames
            .is_none_or(|drawn| drawn >= self.sent_frames)
    }

    /// Returns `due`, or a later time if the rate limit does not allow an update by then.
    pub(super) fn delay(&self, due: Instant) -> Instant {
        if self.drawn_frames.is_none() {
            return due;
        }

        // The bucket has one token again this long before it is full. The result is that moment, or
        // `due` if `due` is later.
        let allowance = Self::SUSTAINED_INTERVAL * (Self::BURST_UPDATES - 1);
        due + self.recovered_at.saturating_duration_since(due + allowance)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_waits_until_all_frames_are_drawn() {
        let now = Instant::now();
        let mut flow = FlowControl::new(now);
        flow.acknowledge(0);
        flow.record_update(now, 2);
        assert!(!flow.is_drawn());

        flow.acknowledge(1);
        assert!(!flow.is_drawn());

        flow.acknowledge(2);
        assert!(flow.is_drawn());
        assert_eq!(flow.delay(now), now);
    }

    #[test]
    fn only_clients_that_acknowledge_are_limited() {
        let now = Instant::now();
        let mut flow = FlowControl::new(now);
        for _ in 0..1_000 {
            flow.record_update(now, 1);
        }
        assert!(flow.is_drawn());
        assert_eq!(flow.delay(now), now);

        flow.acknowledge(1_000);
        assert_eq!(flow.delay(now), now + FlowControl::SUSTAINED_INTERVAL);
    }

    #[test]
    fn busy_pages_are_updated_at_the_same_time() {
        let epoch = Instant::now();
        let [one, other] = [10, 230].map(|millis| {
            let now = epoch + Duration::from_millis(millis);
            let mut flow = FlowControl::new(epoch);
            flow.acknowledge(0);
            for _ in 0..FlowControl::BURST_UPDATES {
                flow.record_update(now, 1);
            }
            flow.delay(now)
        });
        assert_eq!(one, other);
    }

    #[test]
    fn busy_page_is_limited_until_it_is_quiet() {
        let start = Instant::now();
        let mut now = start;
        let mut flow = FlowControl::new(now);
        for sent in 1..=FlowControl::BURST_UPDATES + 10 {
            now = flow.delay(now);
            flow.record_update(now, 1);
            flow.acknowledge(sent.into());
        }
        assert_eq!(now - start, FlowControl::SUSTAINED_INTERVAL * 10);

        let after_pause = now + FlowControl::SUSTAINED_INTERVAL;
        assert_eq!(flow.delay(after_pause), after_pause);
    }
}
