//! Computes the console's own network traffic to and from ZooKeeper as rates, from its byte
//! counters.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use zooscope_protocol::cluster::ensemble::ConsoleTraffic;

use crate::zookeeper::TrafficCounter;

/// The period over which rates are averaged. Reads come in bursts, so the rate of a single round
/// says little.
const WINDOW: Duration = Duration::from_secs(60);
const MIN_PERIOD: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct TrafficMeter {
    counter: TrafficCounter,
    first: Reading,
    /// The recent readings, the oldest first.
    recent: VecDeque<Reading>,
}

#[derive(Debug, Clone, Copy)]
struct Reading {
    at: Instant,
    received: u64,
    sent: u64,
}

impl TrafficMeter {
    pub(super) fn start(counter: TrafficCounter, now: Instant) -> Self {
        let first = Reading::of(&counter, now);
        Self {
            counter,
            first,
            recent: VecDeque::from([first]),
        }
    }

    /// Takes a reading and returns the rates, or `None` during the first second.
    pub(super) fn read(&mut self, now: Instant) -> Option<ConsoleTraffic> {
        let newest = Reading::of(&self.counter, now);
        self.recent.push_back(newest);

        // Drop the oldest reading only if the next one is old enough too, so that the readings
        // still span the whole window.
        let covers_window = |reading: &Reading| now.duration_since(reading.at) >= WINDOW;
        while self.recent.get(1).is_some_and(covers_window) {
            self.recent.pop_front();
        }

        let oldest = self.recent.front()?;
        let period = now.duration_since(oldest.at);
        let per_second = |bytes: u64| (bytes as f64 / period.as_secs_f64()).round() as u64;

        (period >= MIN_PERIOD).then(|| ConsoleTraffic {
            received_bytes_per_second: per_second(newest.received - oldest.received),
            sent_bytes_per_second: per_second(newest.sent - oldest.sent),
            received_bytes: newest.received - self.first.received,
            counted_ms: now.duration_since(self.first.at).as_millis() as u64,
        })
    }
}

impl Reading {
    fn of(counter: &TrafficCounter, at: Instant) -> Self {
        Self {
            at,
            received: counter.received_bytes(),
            sent: counter.sent_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scan_leaves_the_rate_after_a_minute_but_not_the_total() {
        let counter = TrafficCounter::default();
        // These bytes stand for the traffic from before the cluster was restarted.
        counter.add_received(777);

        let start = Instant::now();
        let mut meter = TrafficMeter::start(counter.clone(), start);
        assert_eq!(meter.read(start), None);

        counter.add_received(6_000_000);
        // The 6 MB above stand for a scan. The rounds are two seconds apart, so the scan is still
        // inside the window in round 30, and has left it in round 31.
        let round = |number: u64| {
            counter.add_received(2_000);
            counter.add_sent(100);
            meter.read(start + Duration::from_secs(2 * number)).unwrap()
        };
        let rounds: Vec<_> = (1..=31).map(round).collect();

        assert_eq!(rounds[0].received_bytes_per_second, 3_001_000);
        assert_eq!(rounds[29].received_bytes_per_second, 101_000);
        assert_eq!(
            rounds[30],
            ConsoleTraffic {
                received_bytes_per_second: 1_000,
                sent_bytes_per_second: 50,
                received_bytes: 6_062_000,
                counted_ms: 62_000,
            }
        );
        assert_eq!(meter.recent.len(), 31);
    }
}
