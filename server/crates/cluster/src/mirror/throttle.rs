//! Decides when the next request may be sent, from the requests of other clients and from how
//! quickly ZooKeeper answers.

use std::time::Duration;

use tokio::time::Instant;

use super::budget::{Account, Budget};
use crate::options::ReadRate;

/// Paces the requests of one session. While ZooKeeper is idle, there is only a short pause after
/// each answer. While it is busy, the configured rates apply. During a scan without other clients,
/// there is no limit.
///
/// The throttle measures two latencies. A *probe* is a tiny request that is sent while no other
/// request is in flight, so it waits only for the work of other clients. A probe is slow if it
/// takes much longer than the session's fastest probe. The latency of a *read* shows how long the
/// server worked for the console, and so how long another client's request may have had to wait.
#[derive(Debug)]
pub(super) struct Throttle {
    limits: ReadLimits,
    /// The latency of the fastest probe.
    idle_latency: Option<Duration>,
    /// How busy other clients keep the server: 0 is idle, 1 is so busy that the configured rates
    /// apply.
    load: f64,
    budget: Budget,
    /// The latency of the mirror's last read.
    latency: Duration,
    bytes_since_probe: usize,
    /// When to count the requests of other clients next.
    count_due: Option<Instant>,
    last_count: Option<(Instant, i64)>,
    /// Whether other clients send hardly any requests.
    is_only_client: bool,
}

/// The configured rates.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadLimits {
    requests_per_second: f64,
    bytes_per_second: f64,
    /// Whether an idle server may be read faster than the configured rates.
    adaptive: bool,
}

impl ReadLimits {
    /// The smallest and the largest target size for the reply to a batch. Smaller batches cost more
    /// round trips, and larger batches delay each other.
    const BATCH_BYTES: (usize, usize) = (16 * 1024, 512 * 1024);
    /// The smallest reply size for a batch if the rates are adaptive. A server needs about a
    /// quarter of a millisecond for such a reply, so other clients wait no longer than that.
    const MIN_ADAPTIVE_BATCH_BYTES: usize = 32 * 1024;
    /// A configured rate of this many requests per second, or more, counts as unlimited.
    const UNLIMITED: f64 = 10_000.0;
    const NONE: Self = Self {
        requests_per_second: f64::INFINITY,
        bytes_per_second: f64::INFINITY,
        adaptive: false,
    };

    pub(super) fn new(rate: ReadRate) -> Self {
        let requests_per_second = f64::from(rate.requests_per_second.get());
        Self {
            requests_per_second,
            bytes_per_second: f64::from(rate.kib_per_second.get()) * 1_024.0,
            adaptive: rate.is_adaptive && requests_per_second < Self::UNLIMITED,
        }
    }

    /// The target size of a reply.
    pub(super) fn batch_bytes(&self) -> usize {
        let (min, max) = Self::BATCH_BYTES;
        if self.requests_per_second >= Self::UNLIMITED {
            return max;
        }

        let min = if self.adaptive {
            Self::MIN_ADAPTIVE_BATCH_BYTES
        } else {
            min
        };
        ((self.bytes_per_second / self.requests_per_second) as usize).clamp(min, max)
    }

    /// Returns how many reads a batch may have if each read is a separate request. Such a batch
    /// delays the next one by a tenth of a second at most.
    pub(super) fn max_single_reads(&self) -> usize {
        ((self.requests_per_second / 10.0) as usize).clamp(1, 50)
    }

    /// Returns the time over which these reads must be spread, so that background work stays within
    /// its share of the configured rates.
    pub(super) fn background_time(&self, requests: usize, bytes: usize) -> Duration {
        /// The share of the configured rates that one kind of background work may use, such as
        /// polling locks or listing one large directory again and again. The rest is left for
        /// reading changed znodes.
        const SHARE: f64 = 0.25;
        let seconds =
            (requests as f64 / self.requests_per_second).max(bytes as f64 / self.bytes_per_second);
        Duration::from_secs_f64(seconds / SHARE)
    }

    /// Returns how many child watches may be set within `time`, which is at least one. Each watch
    /// costs a separate request, but saves many later reads.
    pub(super) fn max_new_watches(&self, time: Duration) -> usize {
        const SHARE: f64 = 0.5;
        const MAX_PER_SECOND: f64 = 1_000.0;

        let rate = (self.requests_per_second * SHARE).min(MAX_PER_SECOND);
        (rate * time.as_secs_f64()).ceil() as usize
    }

    /// Returns how many listings may be sent together. Such a batch delays the read of a change by
    /// 20 ms at most, so that short holds are still seen.
    pub(super) fn max_listings_at_once(&self) -> usize {
        self.max_single_reads().div_ceil(5)
    }
}

impl Throttle {
    /// The pause after an answer of an idle server, as a multiple of the time that the server
    /// worked on the answer.
    const PAUSE_FACTOR: f64 = 1.5;
    /// How much a slow probe adds to the load, and how much a fast one takes away. Up to a quarter
    /// of the probes may be slow without an effect, so a garbage collection now and then doesn't
    /// matter.
    const LOAD_INCREASE: f64 = 0.3;
    const LOAD_DECREASE: f64 = 0.1;
    /// A probe is slow if it takes longer than the fastest one times this factor, plus the margin.
    const SLOW_PROBE_FACTOR: f64 = 2.0;
    const SLOW_PROBE_MARGIN: Duration = Duration::from_micros(200);
    const BYTES_BETWEEN_PROBES: usize = 1024 * 1024;
    /// How many requests may be sent without pauses after an idle time.
    const BURST_REQUESTS: f64 = 4.0;
    /// The mirror may also use this much of the budget without a pause. At the default rate that is
    /// the largest znode, so the reads of locks need not wait after a new large one.
    const MIRROR_CREDIT: Duration = Duration::from_millis(64);
    /// The shortest and the longest time between two counts of other clients' requests. The
    /// interval doubles after each count.
    const COUNT_INTERVALS: (Duration, Duration) =
        (Duration::from_millis(40), Duration::from_millis(250));
    /// If other clients send fewer requests per second than this, a scan ignores the rate limits.
    /// The heartbeats of a thousand idle sessions reach this rate.
    const MAX_OTHER_REQUESTS: f64 = 100.0;

    pub(super) fn new(limits: ReadLimits) -> Self {
        Self {
            limits,
            idle_latency: None,
            load: 0.0,
            budget: Budget::new(Instant::now()),
            latency: Duration::ZERO,
            bytes_since_probe: 0,
            count_due: limits.adaptive.then(Instant::now),
            last_count: None,
            is_only_client: false,
        }
    }

    /// The limits that apply now.
    pub(super) fn limits(&self) -> ReadLimits {
        if self.is_only_client {
            ReadLimits::NONE
        } else {
            self.limits
        }
    }

    /// The target size of a reply with changed znodes. Only one batch is in flight, so a
    /// distant or overloaded server gets larger batches. Otherwise the mirror would fall behind
    /// with nearly all of its budget unused.
    pub(super) fn update_batch_bytes(&self) -> usize {
        /// The share of one round trip's byte budget that a batch may use.
        const SHARE: f64 = 0.25;
        /// The largest size to which a batch grows. Answers are also slow on a link with little
        /// bandwidth, and there the health probe would have to wait behind large ones.
        const MAX_BYTES: usize = 128 * 1024;

        let limits = self.limits();
        let allowed = limits.bytes_per_second * self.latency.as_secs_f64() * SHARE;
        (allowed as usize).min(MAX_BYTES).max(limits.batch_bytes())
    }

    /// Returns `None` if the account may send a request now, or else when to ask again.
    pub(super) fn due(&mut self, account: Account, now: Instant) -> Option<Instant> {
        let burst = (Self::BURST_REQUESTS - 1.0) / self.limits.requests_per_second;
        let burst = Duration::from_secs_f64(burst);
        let credit = match account {
            Account::Mirror => burst.max(Self::MIRROR_CREDIT),
            Account::LargeZnodes | Account::Users => burst,
        };
        self.budget.due(account, credit, now)
    }

    /// Whether to send a probe before the next read.
    pub(super) fn needs_probe(&self) -> bool {
        self.limits().adaptive
            && !self.budget.is_reading()
            && (self.idle_latency.is_none() || self.bytes_since_probe >= Self::BYTES_BETWEEN_PROBES)
    }

    pub(super) fn record_probe(&mut self, latency: Duration) {
        self.bytes_since_probe = 0;
        let idle = self.idle_latency.map_or(latency, |idle| idle.min(latency));
        self.idle_latency = Some(idle);

        let is_slow = latency > idle.mul_f64(Self::SLOW_PROBE_FACTOR) + Self::SLOW_PROBE_MARGIN;
        let step = if is_slow {
            Self::LOAD_INCREASE
        } else {
            -Self::LOAD_DECREASE
        };
        self.load = (self.load + step).clamp(0.0, 1.0);
    }

    /// Whether a scan should count the requests of other clients.
    pub(super) fn needs_count(&self, now: Instant) -> bool {
        self.count_due.is_some_and(|due| due <= now)
    }

    /// Records the server's count of other clients' requests, which is `None` if the server did not
    /// report it.
    pub(super) fn record_count(&mut self, now: Instant, count: Option<i64>) {
        let Some(count) = count else {
            return self.stop_counting();
        };

        let (min, max) = Self::COUNT_INTERVALS;
        let doubled = self
            .last_count
            .map_or(min, |(at, _)| now.saturating_duration_since(at) * 2);
        self.count_due = Some(now + doubled.clamp(min, max));

        self.is_only_client = self
            .last_count
            .replace((now, count))
            .is_some_and(|(at, before)| {
                let seconds = now.saturating_duration_since(at).as_secs_f64();
                (count.wrapping_sub(before) as f64) < Self::MAX_OTHER_REQUESTS * seconds
            });
    }

    /// Applies the configured limits from now on.
    pub(super) fn stop_counting(&mut self) {
        self.count_due = None;
        self.is_only_client = false;
    }

    pub(super) fn record_request(&mut self, account: Account, now: Instant) {
        self.budget.begin_read(account, now);
    }

    /// Charges an answer to its account. `requests` is more than 1 if the server has no multi-read.
    pub(super) fn record_answer(
        &mut self,
        account: Account,
        sent: Instant,
        now: Instant,
        requests: usize,
        bytes: usize,
    ) {
        let latency = now.saturating_duration_since(sent);
        if account == Account::Mirror {
            self.latency = latency;
        }
        self.bytes_since_probe = self.bytes_since_probe.saturating_add(bytes);

        let ReadLimits {
            requests_per_second,
            bytes_per_second,
            adaptive,
        } = self.limits();
        // `spacing` is the time that this answer uses up at the configured rates, in seconds.
        let interval = 1.0 / requests_per_second;
        let mut spacing = (interval * requests as f64).max(bytes as f64 / bytes_per_second);

        // On an idle server, the time for the answer plus a short pause is enough. The load chooses
        // a value between that minimum and the configured spacing.
        if adaptive && let Some(idle) = self.idle_latency {
            let shortest = latency + latency.saturating_sub(idle).mul_f64(Self::PAUSE_FACTOR);
            let gain = spacing - shortest.as_secs_f64();
            spacing -= gain.max(0.0) * (1.0 - self.load);
        }

        self.budget
            .end_read(account, Duration::from_secs_f64(spacing), now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: ReadLimits = ReadLimits {
        requests_per_second: 500.0,
        bytes_per_second: 16.0 * 1024.0 * 1024.0,
        adaptive: true,
    };
    const BATCH_BYTES: usize = 128 * 1024;

    /// A simulated server that answers within 200 µs and needs 1 ms for 128 KiB.
    struct SimulatedServer {
        now: Instant,
        requests: u32,
    }

    impl SimulatedServer {
        fn new() -> Self {
            Self {
                now: Instant::now(),
                requests: 0,
            }
        }

        /// Reads for the given time, and returns the achieved rate as a multiple of the configured
        /// rate. `queue` returns how long the n-th request waits behind other clients.
        fn read(
            &mut self,
            throttle: &mut Throttle,
            span: Duration,
            queue: impl Fn(u32) -> Duration,
        ) -> f64 {
            let start = self.now;
            let mut read = 0;
            while self.now < start + span {
                while let Some(due) = throttle.due(Account::Users, self.now) {
                    self.now = due;
                }
                if throttle.needs_probe() {
                    let latency = self.answer(0, &queue);
                    throttle.record_probe(latency);
                }

                let sent = self.now;
                throttle.record_request(Account::Users, sent);
                self.answer(BATCH_BYTES, &queue);
                throttle.record_answer(Account::Users, sent, self.now, 1, BATCH_BYTES);
                read += BATCH_BYTES;
            }

            read as f64 / (self.now - start).as_secs_f64() / LIMITS.bytes_per_second
        }

        fn answer(&mut self, bytes: usize, queue: impl Fn(u32) -> Duration) -> Duration {
            self.requests += 1;
            let work = Duration::from_millis(1).mul_f64(bytes as f64 / BATCH_BYTES as f64);
            let latency = Duration::from_micros(200) + work + queue(self.requests);
            self.now += latency;
            latency
        }
    }

    fn idle(_: u32) -> Duration {
        Duration::ZERO
    }

    /// Returns how long a request waits on a busy server. One in four requests doesn't have to
    /// wait.
    fn busy(request: u32) -> Duration {
        Duration::from_micros(700) * (hash(request) % 4)
    }

    fn garbage_collections(request: u32) -> Duration {
        if hash(request).is_multiple_of(10) {
            Duration::from_millis(3)
        } else {
            Duration::ZERO
        }
    }

    fn hash(request: u32) -> u32 {
        request.wrapping_mul(0x9e37_79b9) >> 20
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn idle_server_is_read_faster_than_configured() {
        let rate = SimulatedServer::new().read(&mut Throttle::new(LIMITS), SECOND, idle);
        // Without any pauses, the rate would be 6.7.
        assert!(rate > 2.5, "{rate}");
    }

    #[test]
    fn busy_server_is_read_at_the_configured_rate() {
        let mut server = SimulatedServer::new();
        let mut throttle = Throttle::new(LIMITS);
        server.read(&mut throttle, SECOND, busy);
        let rate = server.read(&mut throttle, SECOND * 10, busy);
        assert!((0.9..1.3).contains(&rate), "{rate}");
    }

    #[test]
    fn throttle_follows_changes_of_the_load() {
        let mut server = SimulatedServer::new();
        let mut throttle = Throttle::new(LIMITS);
        server.read(&mut throttle, SECOND, idle);
        server.read(&mut throttle, SECOND / 5, busy);

        let rate = server.read(&mut throttle, SECOND, busy);
        assert!(rate < 1.3, "after 200 ms of load: {rate}");
        server.read(&mut throttle, SECOND, idle);
        let rate = server.read(&mut throttle, SECOND, idle);
        assert!(rate > 2.5, "a second after the load: {rate}");
    }

    #[test]
    fn rare_slow_answers_do_not_matter() {
        let mut server = SimulatedServer::new();
        let mut throttle = Throttle::new(LIMITS);
        let rate = server.read(&mut throttle, SECOND, garbage_collections);
        assert!(rate > 1.8, "{rate}");
    }

    #[test]
    fn fixed_rate_is_never_exceeded() {
        let limits = ReadLimits {
            adaptive: false,
            ..LIMITS
        };
        let rate = SimulatedServer::new().read(&mut Throttle::new(limits), SECOND, idle);
        assert!((0.95..1.02).contains(&rate), "{rate}");
    }

    #[test]
    fn scan_without_other_clients_is_unlimited() {
        let start = Instant::now();
        let mut throttle = Throttle::new(LIMITS);
        let mut is_unlimited_after = |millis, count| {
            throttle.record_count(start + Duration::from_millis(millis), count);
            throttle.limits().requests_per_second.is_infinite()
        };

        assert!(
            !is_unlimited_after(0, Some(1_000)),
            "a rate needs two counts"
        );
        assert!(is_unlimited_after(100, Some(1_005)));
        assert!(
            !is_unlimited_after(350, Some(1_130)),
            "500 requests a second"
        );
        assert!(
            is_unlimited_after(600, Some(1_128)),
            "own requests may be counted a little late"
        );
        assert!(!is_unlimited_after(850, None));
        assert!(!throttle.needs_count(start + SECOND * 10));
    }

    #[test]
    fn time_between_counts_doubles_up_to_a_limit() {
        let mut now = Instant::now();
        let mut throttle = Throttle::new(LIMITS);
        for millis in [40, 80, 160, 250, 250] {
            throttle.record_count(now, Some(0));
            now += Duration::from_millis(millis);
            assert_eq!(throttle.count_due, Some(now));
        }
    }

    #[test]
    fn limits_apply_at_once_when_other_clients_appear() {
        let mut server = SimulatedServer::new();
        let mut throttle = Throttle::new(LIMITS);
        server.read(&mut throttle, SECOND / 10, idle);
        throttle.is_only_client = true;
        let rate = server.read(&mut throttle, SECOND, idle);
        assert!(rate > 6.0, "{rate}");
        throttle.is_only_client = false;
        assert!(throttle.needs_probe() && throttle.due(Account::Users, server.now).is_none());
    }

    #[test]
    fn batch_size_follows_from_the_rates_within_bounds() {
        let batch_bytes = |requests_per_second, kib| {
            let bytes_per_second = f64::from(kib) * 1_024.0;
            ReadLimits {
                requests_per_second,
                bytes_per_second,
                adaptive: false,
            }
            .batch_bytes()
        };

        assert_eq!(batch_bytes(500.0, 16_384), 33_554);
        assert_eq!(batch_bytes(500.0, 1), 16 * 1024);
        assert_eq!(batch_bytes(f64::from(u32::MAX), u32::MAX), 512 * 1024);
    }

    #[test]
    fn batches_of_changes_grow_only_while_answers_are_slow() {
        let sent = Instant::now();
        let mut throttle = Throttle::new(LIMITS);
        for (millis, bytes) in [(20, 83_886), (5_000, 131_072), (2, 33_554)] {
            throttle.record_answer(
                Account::Mirror,
                sent,
                sent + Duration::from_millis(millis),
                1,
                200,
            );
            assert_eq!(throttle.update_batch_bytes(), bytes, "{millis} ms");
        }
    }

    #[test]
    fn single_changes_are_read_at_once() {
        let mut now = Instant::now();
        let mut throttle = Throttle::new(LIMITS);
        throttle.record_probe(Duration::from_micros(200));
        for _ in 0..100 {
            assert!(throttle.due(Account::Mirror, now).is_none() && !throttle.needs_probe());
            throttle.record_answer(
                Account::Mirror,
                now,
                now + Duration::from_micros(300),
                1,
                200,
            );
            now += Duration::from_millis(3);
        }
    }
}
