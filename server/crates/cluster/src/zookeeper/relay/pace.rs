//! Decides when the relay collects watch events into *bunches*, instead of forwarding each one at
//! once.
//!
//! Each time the relay forwards events, three tasks wake up, and the mirror sends a request and
//! publishes a revision. Doing that for each event of a busy ensemble would take most of the
//! console's processor time. So while events are frequent, time is divided into slots of
//! [`BUNCH_INTERVAL`], and the events of a slot wait in the socket until the slot ends.
//!
//! Replies are never delayed. Events and replies share one connection, so forwarding a reply also
//! forwards all events before it, which would cut the bunch short. For that reason the mirror does
//! not send its reads before the bunch is complete.

use std::time::{Duration, Instant};

const BUNCH_INTERVAL: Duration = Duration::from_millis(50);
/// The time that the last events of a bunch need from the relay to the mirror.
const DELIVERY_TIME: Duration = Duration::from_millis(3);
/// Below this many events per second, each event is forwarded at once.
const MIN_COLLECTED_RATE: f64 = 400.0;
const RATE_WINDOW: Duration = Duration::from_secs(1);
const HURRY_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(in crate::zookeeper) struct EventPace {
    /// The start of the first time slot. All later slots follow at multiples of [`BUNCH_INTERVAL`],
    /// so the relay and the mirror can each compute when a bunch ends.
    origin: Option<Instant>,
    /// The start of the current window for measuring the event rate, and the number of events
    /// before it.
    window: Option<(Instant, u64)>,
    /// Whether the previous window had many events.
    is_busy: bool,
    hurries_until: Option<Instant>,
}

impl EventPace {
    /// Returns the time until which the next events may wait in the socket, or `None` if they must
    /// be forwarded at once. This also measures the rate of events from `events`, their total
    /// number so far.
    pub(super) fn collect_until(&mut self, events: u64, now: Instant) -> Option<Instant> {
        self.origin.get_or_insert(now);
        let (start, earlier_events) = *self.window.get_or_insert((now, events));
        let elapsed = now.saturating_duration_since(start);
        if elapsed >= RATE_WINDOW {
            let rate = events.saturating_sub(earlier_events) as f64 / elapsed.as_secs_f64();
            self.is_busy = rate >= MIN_COLLECTED_RATE;
            self.window = Some((now, events));
        }

        self.end_of_bunch(now, now)
    }

    /// Given an event that reached the mirror at `arrived`, returns when the rest of its bunch will
    /// have arrived too. Returns `None` if there is nothing to wait for.
    pub(in crate::zookeeper) fn complete_at(
        &self,
        arrived: Instant,
        now: Instant,
    ) -> Option<Instant> {
        let forwarded = arrived.checked_sub(DELIVERY_TIME)?;
        let complete = self.end_of_bunch(forwarded, now)? + DELIVERY_TIME;
        (complete > now).then_some(complete)
    }

    /// Returns the end of the time slot that contains `at`, or `None` if events are not collected
    /// into bunches at the time `now`.
    fn end_of_bunch(&self, at: Instant, now: Instant) -> Option<Instant> {
        if !self.is_busy || self.hurries_until.is_some_and(|until| until > now) {
            return None;
        }

        // The slots form a fixed grid that starts at `origin`, so the remainder is the time that
        // has passed within the current slot.
        let age = at.checked_duration_since(self.origin?)?;
        let passed = u64::try_from(age.as_nanos() % BUNCH_INTERVAL.as_nanos()).ok()?;
        Some(at + BUNCH_INTERVAL.saturating_sub(Duration::from_nanos(passed)))
    }

    /// Suspends bunching for [`HURRY_TIME`], so that each event is forwarded at once.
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
            let now = start + Duration::from_secs(second);
            pace.collect_until(events, now).is_some()
        });
        assert_eq!(collects, [false, false, true, true, false]);
    }

    #[test]
    fn hurry_suspends_collecting_for_a_while() {
        let mut pace = EventPace::default();
        let start = Instant::now();
        pace.collect_until(0, start);
        pace.hurry(start);

        let hurried = start + RATE_WINDOW;
        assert_eq!(pace.collect_until(1_000, hurried), None);
        assert_eq!(pace.complete_at(hurried, hurried), None);
        assert!(pace.collect_until(10_000, start + HURRY_TIME).is_some());
    }

    #[test]
    fn mirror_waits_for_the_same_bunch_as_the_relay() {
        let mut pace = EventPace::default();
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        pace.collect_until(0, start);

        assert_eq!(pace.collect_until(1_000, at(1_010)), Some(at(1_050)));
        assert_eq!(pace.complete_at(at(1_010), at(1_010)), Some(at(1_053)));
        assert_eq!(pace.complete_at(at(1_051), at(1_051)), Some(at(1_053)));
        assert_eq!(pace.complete_at(at(1_054), at(1_054)), Some(at(1_103)));
        assert_eq!(pace.complete_at(at(1_010), at(1_053)), None, "overdue");
    }
}
