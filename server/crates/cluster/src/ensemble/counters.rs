//! Detects the limits that one server has reached: connections, file descriptors and requests.

use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::EnsembleServer;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::load::{
    ConnectionLimit, FilesRunOut, RefusedHost, RequestsThrottled,
};
use zooscope_protocol::{FindingFact, Timestamp};

use super::round::Streak;
use crate::servers::{Details, Failure, Sample, Statistics};

/// A finding ends when its error counter has not grown for this long. Clients retry at shorter
/// intervals than this.
const QUIET_PERIOD: Duration = Duration::from_secs(15);
const MAX_FILES_PERCENT: u64 = 90;

#[derive(Debug, Default)]
pub(super) struct ServerCounters {
    has_answered: bool,
    refusals: ErrorCounter,
    throttling: ErrorCounter,
    console_refused: Streak,
    few_files: Streak,
    /// Since when the server has refused connections, and whose.
    refused: Option<(Timestamp, RefusedHost)>,
}

/// Tracks one of a server's error counters, and the rounds in which it has grown since its last
/// quiet period.
#[derive(Debug, Default)]
struct ErrorCounter {
    value: Option<u64>,
    grown_at: Option<Instant>,
    growth: Streak,
}

impl ErrorCounter {
    fn observe(&mut self, value: Option<u64>, now: ClockReading) {
        let has_grown = self.value.is_some() && value > self.value;
        self.value = value;

        if has_grown {
            self.grown_at = Some(now.instant);
            self.growth.advance(true, now);
        } else if self
            .grown_at
            .is_some_and(|at| now.instant.duration_since(at) >= QUIET_PERIOD)
        {
            self.growth = Streak::default();
        }
    }
}

impl ServerCounters {
    pub(super) fn observe(&mut self, sample: &Sample, has_console: bool, now: ClockReading) {
        let statistics = sample.answer.as_ref().ok();
        self.has_answered |= statistics.is_some();
        if !statistics.is_some_and(|found| found.is_paused) {
            self.observe_metrics(statistics, now);
        }

        // A closed connection counts as a refusal only if the server has answered before.
        // Otherwise, a proxy may be blocking four-letter words.
        let is_closed = matches!(sample.answer, Err(Failure::Closed));
        self.console_refused
            .advance(is_closed && has_console && self.has_answered, now);

        let found = self.refused_host(&sample.details, now);
        let known_since = self.refused.take().map(|(since, _)| since);
        self.refused = found.map(|(since, host)| (known_since.unwrap_or(since), host));
    }

    fn observe_metrics(&mut self, statistics: Option<&Statistics>, now: ClockReading) {
        self.refusals
            .observe(statistics.and_then(|found| found.refused_connections), now);
        self.throttling
            .observe(statistics.and_then(|found| found.throttled_requests), now);

        let files = statistics.and_then(|found| found.open_files.zip(found.max_files));
        let percent = files.and_then(|(open, max)| open.saturating_mul(100).checked_div(max));
        self.few_files
            .advance(percent >= Some(MAX_FILES_PERCENT), now);
    }

    fn refused_host(
        &mut self,
        details: &Details,
        now: ClockReading,
    ) -> Option<(Timestamp, RefusedHost)> {
        if let Some(since) = self.console_refused.since() {
            return Some((since, RefusedHost::Console));
        }

        if let Some((host, limit)) = details.host_at_limit() {
            // The host at the limit explains the refusals so far. So the record of those refusals
            // is reset, which lets the finding end as soon as that host drops below the limit.
            self.refusals.growth = Streak::default();
            let host = Verbatim::new(host);
            return Some((now.time, RefusedHost::AtLimit { host, limit }));
        }

        let since = self.refusals.growth.since()?;
        let host = match (&self.refused, details.busiest_host()) {
            // Once the finding has blamed a host, that choice is kept. Otherwise, as soon as the
            // real culprit is fixed, the blame would move to the innocent host that then has the
            // most connections.
            (Some((_, known)), _) if *known != RefusedHost::Unknown => known.clone(),
            (_, Some(_)) if details.settings.value().is_some() => RefusedHost::NoneAtLimit,
            (_, Some((host, _))) => RefusedHost::Busiest {
                host: Verbatim::new(host),
            },
            (_, None) => RefusedHost::Unknown,
        };
        Some((since, host))
    }

    pub(super) fn facts(&self, row: &EnsembleServer) -> [Option<FindingFact>; 3] {
        let server = || Verbatim::new(&row.name);
        let files = self.few_files.since().zip(row.max_files);
        let throttled_since = self.throttling.growth.since();

        [
            files.map(|(since, limit)| {
                FindingFact::from(FilesRunOut {
                    server: server(),
                    since,
                    limit,
                })
            }),
            self.refused.clone().map(|(since, host)| {
                FindingFact::from(ConnectionLimit {
                    server: server(),
                    since,
                    host,
                })
            }),
            throttled_since.map(|since| {
                FindingFact::from(RequestsThrottled {
                    server: server(),
                    since,
                })
            }),
        ]
    }
}
