//! Decides when the relay collects events for a moment, instead of forwarding each one at once.
//!
//! Each delivery wakes three tasks, and costs a request and a revision. On a busy ensemble that is most of the console's processor time.
//! Replies are never delayed, and they bring all earlier events with them.

use std::time::{Duration, Instant};

/// How long events wait in the socket, unless a request is sent.
pub(super) const MAX_EVENT_DELAY: Duration = Duration::from_millis(40);
/// With fewer events per second, each is forwarded at once.
const MIN_COLLECTED_RATE: f64 = 400.0;
const RATE_WINDOW: Duration = Duration::from_secs(1);
const HURRY_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(in crate::zookeeper) struct EventPace {
    /// The start of the current window, and the number of events before it.
    window: Option<(Instant, u64)>,
    /// Whether the previous window had many events.
    is_busy: bool,
    hurries_until: Option<Instant>,
}

impl EventPace {
    /// `events` is the number of all events so far.
    pub(super) fn should_collect(&mut self, events: u64, now: Instant) -> bool {
        let (start, earlier_events) = *self.window.get_or_insert((now, events));
        let elapsed = now.saturating_duration_since(start);
        if elapsed >= RATE_WINDOW {
            let rate = events.saturating_sub(earlier_events) as f64 / elapsed.as_secs_f64();
            self.is_busy = rate >= MIN_COLLECTED_RATE;
            self.window = Some((now, events));
        }

        self.is_busy && self.hurries_until.is_none_or(|until| until <= now)
    }

    /// Forwards each event at once for a while.
    pub(in crate::zookeeper) fn hurry(&mut self, now: Instant) {
        self.hurries_until = Some(now + HURRY_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_collected_only_while_there_are_many() {
        let mut pace = EventPace::default();
        let start = Instant::now();

        let totals = [(0, 0), (1, 100), (2, 1_100), (3, 2_100), (13, 3_100)];
        let collects = totals.map(|(second, events)| {
            pace.should_collect(events, start + Duration::from_secs(second))
        });
        assert_eq!(collects, [false, false, true, true, false]);
    }

    #[test]
    fn hurry_suspends_collecting_for_a_while() {
        let mut pace = EventPace::default();
        let start = Instant::now();
        pace.should_collect(0, start);
        pace.hurry(start);

        assert!(!pace.should_collect(1_000, start + RATE_WINDOW));
        assert!(pace.should_collect(10_000, start + HURRY_TIME));
    }
}
