//! The metrics, as the caller may see them. Only the locks and queues that `[[metric]]` selects have series of their own, because there
//! may be millions.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use zooscope_cluster::MirrorStats;
use zooscope_host::process;
use zooscope_host::resources::resident_memory;
use zooscope_model::views::{Statistics, StatisticsQuery};
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::view::{
    DeadlocksQuery, ListQuery, LockScope, LocksQuery, SeveritiesQuery, StatusQuery,
};
use zooscope_protocol::{PathPattern, Role, Timestamp};

use super::HttpError;
use super::extractors::accepts;
use super::server::Peer;
use crate::access::Principal;
use crate::access::visibility::VisibleRevision;
use crate::app::{App, VisibleCluster};
use crate::metrics::Labels;
use crate::{COMMIT, VERSION};

/// The maximum number of locks with series of their own, and of queues, in each cluster.
const MAX_PATHS: usize = 50;

/// The metrics on `ops_listen`, where nobody signs in.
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
    registry.register(
        "stream_clients",
        "Browsers connected to the stream",
        metrics.stream_clients.clone(),
    );
    registry.register(
        "audit_log_damaged",
        "Whether the audit log is damaged, which disables all actions",
        ConstGauge::new(i64::from(app.audit.damage().refusal().is_some())),
    );
    registry.register("actions", "Executed actions", metrics.actions.clone());

    for (name, help, counter) in [
        (
            "stream_frames",
            "Frames sent to browsers",
            &metrics.stream_frames,
        ),
        (
            "stream_stalled",
            "Browsers disconnected because they did not read",
            &metrics.stream_stalled,
        ),
        (
            "alerts_delivered",
            "Delivered alerts",
            &metrics.alerts_delivered,
        ),
        (
            "alerts_failed",
            "Failed attempts to deliver an alert",
            &metrics.alerts_failed,
        ),
        (
            "audit_write_failures",
            "Failed writes to the audit log",
            app.audit.write_failures(),
        ),
        (
            "session_list_requests",
            "Queries for session details",
            &counter_at(metrics.session_queries.total()),
        ),
        (
            "session_list_failures",
            "Failed queries for session details",
            &counter_at(metrics.session_queries.failed()),
        ),
    ] {
        registry.register(name, help, counter.clone());
    }

    let mut gauges = Gauges::default();
    let build = vec![
        ("version", VERSION.to_owned()),
        ("commit", COMMIT.to_owned()),
    ];
    gauges.add("build_info", "The version of the console", build, 1.0);
    let url = vec![("url", app.public_url.clone())];
    gauges.add(
        "console_info",
        "The address of the console, for links in alerts",
        url,
        1.0,
    );

    for cluster in app.visible_clusters(principal) {
        add_cluster(&mut gauges, &cluster, &app.config.metric_paths);
    }

    registry.register_collector(Box::new(gauges));
    let mut text = String::new();
    encode(&mut text, &all)?;
    Ok(text)
}

fn counter_at(value: u64) -> Counter {
    let counter = Counter::default();
    counter.inc_by(value);
    counter
}

/// The standard metrics of a process, as far as the system reports them.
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

/// Converts the text to the older format of Prometheus, in which the name of a counter ends in `_total` everywhere.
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

/// Gauge families by name.
#[derive(Debug, Default)]
struct Gauges(BTreeMap<&'static str, GaugeFamily>);

#[derive(Debug)]
struct GaugeFamily {
    help: &'static str,
    samples: Vec<(Labels, f64)>,
}

impl Gauges {
    fn add(&mut self, name: &'static str, help: &'static str, labels: Labels, value: f64) {
        let family = self.0.entry(name).or_insert(GaugeFamily {
            help,
            samples: Vec::new(),
        });
        family.samples.push((labels, value));
    }
}

impl Collector for Gauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        for (name, GaugeFamily { help, samples }) in &self.0 {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, value) in samples {
                ConstGauge::new(*value).encode(metric.encode_family(labels)?)?;
            }
        }
        Ok(())
    }
}

fn add_cluster(gauges: &mut Gauges, cluster: &VisibleCluster, paths: &[PathPattern]) {
    let revision = cluster.revision();
    let mut gauges = ClusterGauges {
        gauges,
        cluster: revision.get(&StatusQuery).name,
        now: cluster.now(),
    };

    gauges.add_mirror(cluster.stats());
    gauges.add_statistics(&revision.get(&StatisticsQuery));
    gauges.add_problems(cluster, &revision);
    if !paths.is_empty() {
        gauges.add_paths(&revision, paths);
    }
}

/// Adds gauges with the label of one cluster.
struct ClusterGauges<'a> {
    gauges: &'a mut Gauges,
    cluster: String,
    now: Timestamp,
}

impl ClusterGauges<'_> {
    fn add(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.add_with(&[], name, help, value);
    }

    fn add_with(
        &mut self,
        labels: &[(&'static str, &str)],
        name: &'static str,
        help: &'static str,
        value: f64,
    ) {
        let mut all = vec![("cluster", self.cluster.clone())];
        all.extend(
            labels
                .iter()
                .map(|(key, value)| (*key, (*value).to_owned())),
        );
        self.gauges.add(name, help, all, value);
    }

    /// In seconds. 0 for `None`.
    fn age(&self, since: Option<Timestamp>) -> f64 {
        since.map_or(0.0, |since| seconds(since.millis_until(self.now)))
    }

    fn add_mirror(&mut self, stats: MirrorStats) {
        self.add(
            "live",
            "Whether the mirror follows every change",
            f64::from(u8::from(stats.is_live)),
        );
        self.add(
            "revision",
            "The newest revision of the mirror",
            stats.revision.0 as f64,
        );

        if let Some(millis) = stats.stale_ms {
            self.add(
                "stale_seconds",
                "How long ago ZooKeeper last answered",
                seconds(millis),
            );
        }
        if let Some(millis) = stats.scan_ms {
            self.add(
                "scan_seconds",
                "How long the last read of the whole tree took",
                seconds(millis),
            );
        }
    }

    fn add_statistics(&mut self, statistics: &Statistics) {
        self.add("znodes", "Znodes in the mirror", statistics.znodes as f64);

        for ((kind, state), count) in &statistics.locks {
            self.add_with(
                &[("kind", &kind.to_string()), ("state", state)],
                "locks",
                "Locks that are contended, held or free",
                f64::from(*count),
            );
        }

        self.add(
            "waiters",
            "Clients that wait for a lock",
            f64::from(statistics.waiters),
        );
        self.add(
            "lock_longest_wait_seconds",
            "The longest current wait for a lock",
            self.age(statistics.waiting_since),
        );

        self.add("queues", "Queues", f64::from(statistics.queues));
        self.add(
            "queue_items",
            "Items in all queues",
            statistics.items as f64,
        );
    }

    fn add_problems(&mut self, cluster: &VisibleCluster, revision: &VisibleRevision) {
        let deadlocks = revision.get(&DeadlocksQuery);
        let confirmed = deadlocks.iter().filter(|deadlock| deadlock.confirmed);
        self.add(
            "deadlocks",
            "Groups of sessions that wait for each other",
            confirmed.count() as f64,
        );

        let of_tree = revision.get(&SeveritiesQuery).into_iter();
        let mut counts: BTreeMap<_, _> = of_tree
            .map(|found| ((found.code, found.severity), found.count))
            .collect();
        for finding in cluster.ensemble().findings {
            *counts
                .entry((finding.code(), finding.severity))
                .or_default() += 1;
        }

        for ((code, severity), count) in counts {
            self.add_with(
                &[("type", code.into()), ("severity", &severity.to_string())],
                "problems",
                "Open problems and their symptoms, by type",
                f64::from(count),
            );
        }

        let incidents = cluster.incidents();
        let open = incidents.iter().filter(|incident| incident.until.is_none());
        self.add(
            "open_incidents",
            "Problems that have lasted for some time",
            open.count() as f64,
        );
    }

    /// Adds series for the worst locks and queues that match a pattern.
    fn add_paths(&mut self, revision: &VisibleRevision, paths: &[PathPattern]) {
        let paths = Some(paths);
        let locks = revision.get(&LocksQuery {
            without_groups: false,
            scope: LockScope::All,
            list: ListQuery {
                paths,
                ..ListQuery::first("", LockSort::Worst, MAX_PATHS)
            },
            max_holders: 0,
            max_waiters: 0,
        });
        let queues = revision.get(&ListQuery {
            paths,
            ..ListQuery::first("", QueueSort::Oldest, MAX_PATHS)
        });

        let left_out = |total: u32| (total as usize).saturating_sub(MAX_PATHS);
        self.add(
            "series_left_out",
            "Locks and queues beyond the limit of series",
            (left_out(locks.total) + left_out(queues.total)) as f64,
        );

        for lock in locks.rows {
            let labels = [("path", lock.path.as_str())];
            if lock.waiters_are_known() {
                self.add_with(
                    &labels,
                    "lock_waiters",
                    "Clients that wait for this lock",
                    f64::from(lock.waiter_count),
                );
            }
            self.add_with(
                &labels,
                "lock_held_seconds",
                "How long the first holder has held this lock",
                self.age(lock.held_since),
            );
        }

        for queue in queues.rows {
            let labels = [("path", queue.path.as_str())];
            self.add_with(
                &labels,
                "queue_depth",
                "Items in this queue",
                f64::from(queue.depth),
            );
            self.add_with(
                &labels,
                "queue_oldest_seconds",
                "The age of the oldest item in this queue",
                self.age(queue.oldest),
            );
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
    fn prometheus_format_names_counters_completely() {
        let mut registry = Registry::with_prefix("z");
        registry.register("frames", "Frames sent", ConstCounter::new(0_u64));
        let mut gauges = Gauges::default();
        gauges.add("depth", "Items", vec![("path", "/a\"b".to_owned())], 2.5);
        registry.register_collector(Box::new(gauges));

        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert_eq!(
            to_prometheus_format(&text),
            "# HELP z_frames_total Frames sent.\n# TYPE z_frames_total counter\nz_frames_total 0\n\
             # HELP z_depth Items\n# TYPE z_depth gauge\nz_depth{path=\"/a\\\"b\"} 2.5\n"
        );
    }
}
