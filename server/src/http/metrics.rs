//! Renders the Prometheus metrics that the caller may see. Only some locks and queues get their own
//! series, because there may be millions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{self, Registry};
use zooscope_cluster::{
    ContentionCounters, IncidentRecord, LockCounters, MirrorStats, QueueCounters,
};
use zooscope_host::process;
use zooscope_host::resources::resident_memory;
use zooscope_model::views::{QueueSeries, QueueSeriesQuery, Statistics, StatisticsQuery};
use zooscope_protocol::api::prometheus::Metric;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::stream::view::{
    DeadlocksQuery, ListQuery, LockQuery, LockScope, LocksQuery, SeveritiesQuery, StatusQuery,
};
use zooscope_protocol::tree::lock::{Lock, LockSort};
use zooscope_protocol::{ClusterStatus, Finding, PathPattern, Role, Timestamp, ZnodePath};

use super::HttpError;
use super::extractors::accepts;
use super::server::Peer;
use crate::access::Principal;
use crate::access::visibility::VisibleRevision;
use crate::alerts::Series;
use crate::app::{App, VisibleCluster};
use crate::build_info::{self, VERSION};
use crate::metrics::Labels;

/// The maximum number of locks that get their own series in each cluster. The same limit applies to
/// the worst queues, beside the kept ones. Paths that match a `[[metric]]` pattern can double both
/// numbers.
const MAX_PATHS: usize = 50;
/// The maximum number of alerts that get their own series in each cluster.
const MAX_ALERTS: usize = 100;

/// Serves the metrics on the `ops_listen` address. Nobody signs in there, so they contain what a
/// viewer may see.
pub(super) async fn viewer_metrics(
    app: State<App>,
    ConnectInfo(peer): ConnectInfo<Peer>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    metrics(
        app,
        Principal::loopback(peer.address.ip(), Role::Viewer),
        headers,
    )
    .await
}

pub(super) async fn metrics(
    State(app): State<App>,
    principal: Principal,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let text = render(&app, &principal)
        .map_err(|error| HttpError::log("cannot render the metrics", &error))?;
    let (content_type, text) = if accepts(&headers, "application/openmetrics-text") {
        (
            "application/openmetrics-text; version=1.0.0; charset=utf-8",
            text,
        )
    } else {
        (
            "text/plain; version=0.0.4; charset=utf-8",
            to_prometheus_format(&text),
        )
    };
    Ok(([(header::CONTENT_TYPE, content_type)], text).into_response())
}

/// Renders the metrics in the OpenMetrics format.
fn render(app: &App, principal: &Principal) -> Result<String, std::fmt::Error> {
    let mut all = Registry::default();
    register_process(&mut all);
    let registry = all.sub_registry_with_prefix("zooscope");
    let metrics = &app.metrics;
    register(
        registry,
        Metric::StreamClients,
        metrics.stream_clients.clone(),
    );
    register(
        registry,
        Metric::AuditLogDamaged,
        ConstGauge::new(i64::from(app.audit.damage().refusal().is_some())),
    );
    register(registry, Metric::Actions, metrics.actions.clone());

    for (metric, counter) in [
        (Metric::StreamFrames, &metrics.stream_frames),
        (Metric::StreamStalled, &metrics.stream_stalled),
        (Metric::AlertsDelivered, &metrics.alerts_delivered),
        (Metric::AlertsFailed, &metrics.alerts_failed),
        (Metric::AuditWriteFailures, app.audit.write_failures()),
        (
            Metric::SessionListRequests,
            &counter_at(metrics.session_queries.total()),
        ),
        (
            Metric::SessionListFailures,
            &counter_at(metrics.session_queries.failed()),
        ),
    ] {
        register(registry, metric, counter.clone());
    }

    let mut samples = Samples::default();
    let build = vec![
        ("version", VERSION.to_owned()),
        ("commit", build_info::commit().to_owned()),
    ];
    samples.add(Metric::BuildInfo, build, 1.0);
    let url = vec![("url", app.public_url.clone())];
    samples.add(Metric::ConsoleInfo, url, 1.0);

    for cluster in app.visible_clusters(principal) {
        add_cluster(&mut samples, &cluster, &app.config.metric_paths);
    }

    registry.register_collector(Box::new(samples));
    let mut text = String::new();
    encode(&mut text, &all)?;
    Ok(text)
}

fn register(registry: &mut Registry, metric: Metric, value: impl registry::Metric) {
    registry.register(metric.name(), metric.help(), value);
}

fn counter_at(value: u64) -> Counter {
    let counter = Counter::default();
    counter.inc_by(value);
    counter
}

/// Registers the standard process metrics, as far as the operating system reports them.
fn register_process(registry: &mut Registry) {
    let usage = process::usage();
    if let Some(usage) = usage {
        let cpu = ConstCounter::new(usage.cpu_seconds);
        registry.register("process_cpu_seconds", "User and system time", cpu);
    }

    for (name, help, value) in [
        (
            "process_resident_memory_bytes",
            "Resident memory",
            resident_memory().map(|bytes| bytes as f64),
        ),
        (
            "process_start_time_seconds",
            "When the process started, in Unix time",
            usage.map(|usage| usage.start_seconds),
        ),
        (
            "process_threads",
            "Threads",
            usage.map(|usage| usage.threads),
        ),
    ] {
        if let Some(value) = value {
            registry.register(name, help, ConstGauge::new(value));
        }
    }
}

/// Converts the text to the older format of Prometheus, in which the name of a counter ends in
/// `_total` everywhere.
fn to_prometheus_format(text: &str) -> String {
    let counter = |line: &str| {
        Some(
            line.strip_prefix("# TYPE ")?
                .strip_suffix(" counter")?
                .to_owned(),
        )
    };

    let counters: BTreeSet<String> = text.lines().filter_map(counter).collect();
    let convert = |line: &str| match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
        ["#", "UNIT" | "EOF", ..] => String::new(),
        ["#", keyword, name, rest] if counters.contains(name) => {
            format!("# {keyword} {name}_total {rest}\n")
        }
        _ => format!("{line}\n"),
    };
    text.lines().map(convert).collect()
}

/// The samples of each metric that is read from the clusters.
#[derive(Debug, Default)]
struct Samples(BTreeMap<Metric, Vec<(Labels, f64)>>);

impl Samples {
    fn add(&mut self, metric: Metric, labels: Labels, value: f64) {
        self.0.entry(metric).or_default().push((labels, value));
    }
}

impl Collector for Samples {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        for (metric, samples) in &self.0 {
            let kind = match metric.is_counter() {
                true => MetricType::Counter,
                false => MetricType::Gauge,
            };
            let mut family = encoder.encode_descriptor(metric.name(), metric.help(), None, kind)?;

            for (labels, value) in samples {
                let series = family.encode_family(labels)?;
                match metric.is_counter() {
                    true => ConstCounter::new(*value).encode(series)?,
                    false => ConstGauge::new(*value).encode(series)?,
                }
            }
        }
        Ok(())
    }
}

fn add_cluster(samples: &mut Samples, cluster: &VisibleCluster, paths: &[PathPattern]) {
    let revision = cluster.revision();
    let info = revision.get(&StatusQuery);
    let error = info.error.as_ref().and_then(|error| error.fact());
    let is_scanning =
        info.status == ClusterStatus::Scanning || matches!(error, Some(MirrorError::Rescanning));

    let mut incidents = cluster.incidents();
    incidents.retain(|incident| incident.until.is_none());
    // Within each severity the oldest incident comes first, so that a new one cannot take away the
    // series of an incident that has already paged.
    incidents.sort_by_key(|incident| (Reverse(incident.finding.severity), incident.id));

    let mut samples = ClusterSamples {
        samples,
        cluster: info.name,
        now: cluster.now(),
    };
    samples.add_mirror(cluster.stats());
    samples.add(Metric::Scanning, f64::from(u8::from(is_scanning)));
    samples.add_statistics(&revision.get(&StatisticsQuery));
    samples.add_problems(cluster, &revision, &incidents);
    samples.add(Metric::OpenIncidents, incidents.len() as f64);
    samples.add_alerts(cluster.alert_series());
    samples.add_contention(&cluster.contention_counters());

    let (locks, locks_left_out) = select_locks(&revision, &incidents, paths);
    let kept = cluster.kept_queues();
    let queues = revision.get(&QueueSeriesQuery {
        kept: &Vec::from_iter(kept.keys().cloned()),
        patterns: paths,
        max_worst: MAX_PATHS,
    });
    samples.add_locks(&locks);
    samples.add_queues(&queues, &kept);
    samples.add(
        Metric::SeriesLeftOut,
        (locks_left_out + queues.left_out) as f64,
    );
}

/// Chooses the locks that get their own series: the worst locks that match `paths`, and the locks
/// involved in `incidents`, up to [`MAX_PATHS`] of each kind. Also returns how many locks did not
/// fit.
fn select_locks(
    revision: &VisibleRevision,
    incidents: &[Arc<IncidentRecord>],
    paths: &[PathPattern],
) -> (Vec<Lock>, usize) {
    let mut locks: Vec<Lock> = Vec::new();
    let mut left_out = 0;
    if !paths.is_empty() {
        let matching = revision.get(&LocksQuery {
            without_groups: false,
            scope: LockScope::All,
            list: ListQuery {
                paths: Some(paths),
                ..ListQuery::first("", LockSort::Worst, MAX_PATHS)
            },
            max_holders: 0,
            max_waiters: 0,
        });
        left_out = (matching.total as usize).saturating_sub(MAX_PATHS);
        locks = matching.rows;
    }

    let mut known: BTreeSet<_> = locks.iter().map(|lock| lock.path.clone()).collect();
    let findings = incidents.iter().flat_map(|incident| incident.findings());
    let mut affected = findings
        .flat_map(Finding::locks)
        .filter(|&path| known.insert(path.clone()));
    for path in affected.by_ref().take(MAX_PATHS) {
        let detail = revision.get(&LockQuery {
            path,
            max_members: 0,
        });
        locks.extend(detail.lock.map(|lock| *lock));
    }

    left_out += affected.count();
    (locks, left_out)
}

/// Adds samples with the label of one cluster.
struct ClusterSamples<'a> {
    samples: &'a mut Samples,
    cluster: String,
    now: Timestamp,
}

impl ClusterSamples<'_> {
    fn add(&mut self, metric: Metric, value: f64) {
        self.add_with(&[], metric, value);
    }

    fn add_with(&mut self, labels: &[(&'static str, &str)], metric: Metric, value: f64) {
        let mut all = vec![("cluster", self.cluster.clone())];
        all.extend(
            labels
                .iter()
                .map(|(key, value)| (*key, (*value).to_owned())),
        );
        self.samples.add(metric, all, value);
    }

    /// Returns the seconds that have passed since `since`, or 0 for `None`.
    fn age(&self, since: Option<Timestamp>) -> f64 {
        since.map_or(0.0, |since| seconds(since.millis_until(self.now)))
    }

    fn add_mirror(&mut self, stats: MirrorStats) {
        self.add(Metric::Live, f64::from(u8::from(stats.is_live)));
        self.add(Metric::Revision, stats.revision.0 as f64);

        if let Some(millis) = stats.stale_ms {
            self.add(Metric::StaleSeconds, seconds(millis));
        }
        if let Some(millis) = stats.scan_ms {
            self.add(Metric::ScanSeconds, seconds(millis));
        }
    }

    fn add_statistics(&mut self, statistics: &Statistics) {
        self.add(Metric::Znodes, statistics.znodes as f64);

        for ((kind, state), count) in &statistics.locks {
            self.add_with(
                &[("kind", &kind.to_string()), ("state", state)],
                Metric::Locks,
                f64::from(*count),
            );
        }

        self.add(
            Metric::LocksLeftOut,
            f64::from(statistics.possible_elections),
        );
        self.add(Metric::Waiters, f64::from(statistics.waiters));
        self.add(
            Metric::LockLongestWaitSeconds,
            self.age(statistics.waiting_since),
        );

        self.add(Metric::Queues, f64::from(statistics.queues));
        self.add(Metric::QueueItems, statistics.items as f64);
    }

    fn add_problems(
        &mut self,
        cluster: &VisibleCluster,
        revision: &VisibleRevision,
        incidents: &[Arc<IncidentRecord>],
    ) {
        let deadlocks = revision.get(&DeadlocksQuery);
        let confirmed = deadlocks.iter().filter(|deadlock| deadlock.confirmed);
        self.add(Metric::Deadlocks, confirmed.count() as f64);

        let of_tree = revision.get(&SeveritiesQuery).into_iter();
        let mut counts: BTreeMap<_, _> = of_tree
            .map(|found| ((found.code, found.severity), found.count))
            .collect();

        // The model has stopped reporting the findings of persisting incidents.
        let persisting = incidents.iter().filter(|incident| incident.is_persisting);
        let persisting = persisting.map(|incident| incident.finding.clone());
        for finding in cluster.ensemble().findings.into_iter().chain(persisting) {
            *counts
                .entry((finding.code(), finding.severity))
                .or_default() += 1;
        }

        for ((code, severity), count) in counts {
            self.add_with(
                &[("type", code.into()), ("severity", &severity.to_string())],
                Metric::Problems,
                f64::from(count),
            );
        }
    }

    fn add_alerts(&mut self, alerts: Vec<Series>) {
        let left_out = alerts.len().saturating_sub(MAX_ALERTS);
        self.add(Metric::IncidentsLeftOut, left_out as f64);

        for Series { labels, incident } in alerts.into_iter().take(MAX_ALERTS) {
            self.samples.add(
                Metric::Incident,
                labels.into_iter().collect(),
                incident as f64,
            );
        }
    }

    fn add_contention(&mut self, counters: &ContentionCounters) {
        const OF_CLUSTER: [Metric; 4] = [
            Metric::WaitingSeconds,
            Metric::HoldingSeconds,
            Metric::Acquisitions,
            Metric::GiveUps,
        ];
        const OF_LOCK: [Metric; 4] = [
            Metric::LockWaitingSeconds,
            Metric::LockHoldingSeconds,
            Metric::LockAcquisitions,
            Metric::LockGiveUps,
        ];

        if let Some(total) = counters.total {
            self.add_counters(&[], OF_CLUSTER, total);
        }
        for (path, counters) in &counters.locks {
            self.add_counters(&[("path", path.as_str())], OF_LOCK, *counters);
        }
    }

    fn add_counters(
        &mut self,
        labels: &[(&'static str, &str)],
        [waiting, holding, acquisitions, give_ups]: [Metric; 4],
        counters: LockCounters,
    ) {
        if let Some(waiting_ms) = counters.waiting_ms {
            self.add_with(labels, waiting, seconds(waiting_ms));
            self.add_with(labels, give_ups, counters.give_ups as f64);
        }
        self.add_with(labels, holding, seconds(counters.holding_ms));
        self.add_with(labels, acquisitions, counters.acquisitions as f64);
    }

    fn add_locks(&mut self, locks: &[Lock]) {
        for lock in locks {
            let labels = [("path", lock.path.as_str())];
            if lock.waiters_are_known() {
                self.add_with(&labels, Metric::LockWaiters, f64::from(lock.waiter_count));
            }
            self.add_with(&labels, Metric::LockHeldSeconds, self.age(lock.held_since));
        }
    }

    /// A queue whose depth is unknown has no counters either, because they would seem to stand
    /// still.
    fn add_queues(&mut self, series: &QueueSeries, kept: &BTreeMap<ZnodePath, QueueCounters>) {
        for (path, queue) in &series.queues {
            let labels = [("path", path.as_str())];
            self.add_with(&labels, Metric::QueueDepth, f64::from(queue.depth));
            if queue.depth == 0 || queue.oldest.is_some() {
                self.add_with(&labels, Metric::QueueOldestSeconds, self.age(queue.oldest));
            }
            if let Some(consumers) = queue.consumers {
                self.add_with(&labels, Metric::QueueConsumers, f64::from(consumers));
            }

            let counters = kept.get(path);
            if let Some(items) = counters.and_then(QueueCounters::items) {
                self.add_with(&labels, Metric::QueueArrivals, items.arrived as f64);
                self.add_with(&labels, Metric::QueueFinishedItems, items.finished as f64);
            }
            if let Some(attempts) = counters.and_then(QueueCounters::attempts) {
                self.add_with(&labels, Metric::QueueReturns, attempts.returned as f64);
                self.add_with(&labels, Metric::QueueBusySeconds, seconds(attempts.busy_ms));
            }
        }
    }
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_alerts_are_bounded() {
        let series = |incident| Series {
            labels: BTreeMap::new(),
            incident,
        };
        let mut all = Samples::default();
        let mut samples = ClusterSamples {
            samples: &mut all,
            cluster: "prod".to_owned(),
            now: Timestamp(0),
        };
        samples.add_alerts((0..=MAX_ALERTS as u64).map(series).collect());

        assert_eq!(all.0[&Metric::Incident].len(), MAX_ALERTS);
        assert_eq!(all.0[&Metric::IncidentsLeftOut][0].1, 1.0);
    }

    #[test]
    fn prometheus_format_names_counters_completely() {
        let mut registry = Registry::with_prefix("z");
        registry.register("frames", "Frames sent", ConstCounter::new(0_u64));
        let mut samples = Samples::default();
        samples.add(Metric::Queues, vec![("path", "/a\"b".to_owned())], 2.5);
        registry.register_collector(Box::new(samples));

        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert_eq!(
            to_prometheus_format(&text),
            "# HELP z_frames_total Frames sent.\n# TYPE z_frames_total counter\nz_frames_total 0\n\
             # HELP z_queues Queues\n# TYPE z_queues gauge\nz_queues{path=\"/a\\\"b\"} 2.5\n"
        );
    }
}
