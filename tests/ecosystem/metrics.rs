//! The metrics, and the alert rules and the dashboard that use them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Instant;

use harness::alert_receiver::AlertReceiver;
use harness::lock_fixture::release_action;
use harness::peers::workload_options;
use harness::queue_fixture::create_items;
use harness::requirements::{package_file, require_program};
use harness::service::{Service, unused_port};
use harness::zookeeper::{EPHEMERAL, kazoo_contender, options};
use harness::{Console, Fixture, HTTP, TIMEOUT, encode_query, eventually, zookeeper};
use serde_json::{Value, json};
use strum::IntoEnumIterator as _;
use zooscope_demo::ClientLog;
use zooscope_demo::workload::Workload;
use zooscope_protocol::Severity;
use zooscope_protocol::api::prometheus::Metric;
use zooscope_protocol::history::Incident;
use zooscope_protocol::history::problem::{ProblemList, ProblemState};
use zooscope_protocol::stream::view::Deadlock;

use crate::alertmanager::{ALERT_TIMEOUT, Alertmanager, Pager, THRESHOLDS};

const RULES: &str = include_str!("../../server/packaging/prometheus/zooscope.rules.yml");
const DASHBOARD: &str = include_str!("../../server/packaging/grafana/zooscope.json");

/// The names of all metrics in a text.
fn metric_names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("zooscope_")).collect()
}

/// Returns the metrics of a console while a client waits for a lock and two queues have items. Only
/// the second queue has claims.
async fn busy_metrics() -> String {
    let config = "[thresholds]\nwaiting_s = [1, 3600, 3600]\n[[metric]]\npath = '/busy/lock'\n";
    let fixture = Fixture::start_with(options(), config).await;
    let client = fixture.client().await;
    create_items(&client, "/busy/queue", "item", 3).await;
    zookeeper::put(&client, "/busy/jobs/taken", b"").await;
    create_items(&client, "/busy/jobs/entries", "job", 1).await;
    zookeeper::put(&client, "/busy/lock", b"").await;

    for number in 0..2 {
        let contender = format!("/busy/lock/{}", kazoo_contender(number));
        client.create(&contender, b"", &EPHEMERAL).await.unwrap();
    }

    let console = &fixture.console;
    eventually("the wait is a finding", TIMEOUT, async || {
        let text = console.metrics().await;
        let parts = [
            "type=\"waiting_long\"",
            "lock_waiting_seconds",
            "queue_busy_seconds",
        ];
        if parts.iter().all(|part| text.contains(part)) {
            Ok(text)
        } else {
            Err(text)
        }
    })
    .await
}

#[tokio::test]
async fn rules_and_dashboard_use_existing_metrics() {
    let text = busy_metrics().await;
    for sample in [
        "zooscope_locks{cluster=\"test\",kind=\"mutex\",state=\"contended\"} 1.0",
        "zooscope_audit_write_failures_total 0",
        "\nprocess_resident_memory_bytes ",
        "zooscope_waiters{cluster=\"test\"} 1.0",
        "zooscope_queue_depth{cluster=\"test\",path=\"/busy/queue\"} 3.0",
        "zooscope_queue_finished_items_total{cluster=\"test\",path=\"/busy/queue\"} 0.0",
        "zooscope_queue_returns_total{cluster=\"test\",path=\"/busy/jobs\"} 0.0",
        "zooscope_queue_consumers{cluster=\"test\",path=\"/busy/jobs\"} 0.0",
        "zooscope_lock_waiters{cluster=\"test\",path=\"/busy/lock\"} 1.0",
    ] {
        assert!(text.contains(sample), "{sample} is missing in {text}");
    }

    for name in ["returns_total", "busy_seconds_total", "consumers"] {
        let unseen = format!("zooscope_queue_{name}{{cluster=\"test\",path=\"/busy/queue\"}}");
        assert!(!text.contains(&unseen), "{unseen}");
    }

    // There is no incident and no action yet.
    for metric in
        Metric::iter().filter(|metric| !matches!(metric, Metric::Incident | Metric::Actions))
    {
        let suffix = if metric.is_counter() { "_total" } else { "" };
        let name = format!("zooscope_{}{suffix}", metric.name());
        let mut lines = text.lines();
        let line = lines
            .find(|line| line.split(['{', ' ']).next() == Some(name.as_str()))
            .expect(&name);
        for label in metric.labels() {
            assert!(line.contains(&format!("{label}=")), "{line}");
        }
    }

    let mut known = metric_names(&text);
    known.insert("zooscope_incident");
    for (name, used) in [
        ("rules", metric_names(RULES)),
        ("dashboard", metric_names(DASHBOARD)),
    ] {
        assert!(used.len() > 5, "{name}: {used:?}");
        assert_eq!(
            used.difference(&known).collect::<Vec<_>>(),
            [&""; 0],
            "{name}"
        );
    }
}

#[tokio::test]
async fn promtool_accepts_metrics_and_rules() {
    let promtool = require_program("promtool");
    let rules = package_file("../server/packaging/prometheus/zooscope.rules.test.yml");
    let output = Command::new(&promtool)
        .args(["test", "rules"])
        .arg(rules)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let text = busy_metrics().await;
    let mut check = Command::new(&promtool);
    check
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());

    let mut check = check.spawn().unwrap();
    check
        .stdin
        .take()
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
    let output = check.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Returns the queries of all panels of the dashboard, with all queues selected.
fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array());
    let queries: Vec<String> = targets
        .flatten()
        .map(|target| target["expr"].as_str().unwrap().replace("$queue", ".*"))
        .collect();

    assert_eq!(queries.len(), DASHBOARD.matches("\"expr\"").count());
    queries
}

/// The cluster `single` has one console. The cluster `group` has two that agree with it, and one
/// that has lost ZooKeeper and still reports its last tree.
#[test]
fn dashboard_shows_a_group_like_a_single_console() {
    let mut series = Vec::new();
    for (cluster, instance, is_live) in [
        ("single", "a", true),
        ("group", "b", false),
        ("group", "c", true),
        ("group", "d", true),
    ] {
        for metric in Metric::iter().filter(|metric| metric.labels().contains(&"cluster")) {
            let values = match metric {
                Metric::Live => format!("{}x10", u8::from(is_live)),
                Metric::OpenIncidents | Metric::Problems => "7x10".to_owned(),
                _ if is_live => "60+60x10".to_owned(),
                _ => "9000x10".to_owned(),
            };

            let suffix = if metric.is_counter() { "_total" } else { "" };
            let name = format!("zooscope_{}{suffix}", metric.name());
            let labels = format!("job='z', instance='{instance}', cluster='{cluster}'");
            series.push(json!({"series": format!("{name}{{{labels}}}"), "values": values}));
        }
    }

    // The time since the last answer is shown for each console.
    let mut queries = dashboard_queries();
    queries.retain(|query| query.contains("$cluster") && !query.contains("stale_seconds"));
    let checks = queries.iter().map(|query| {
        let [group, single] = ["group", "single"].map(|name| query.replace("$cluster", name));
        json!({
            "expr": format!("sum({group}) - sum({single})"),
            "eval_time": "10m",
            "exp_samples": [{"labels": "{}", "value": 0}],
        })
    });

    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": Vec::from_iter(checks)});
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"tests": [test]}).to_string()).unwrap();
    let output = Command::new(require_program("promtool"))
        .args(["test", "rules"])
        .arg(file.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Starts a Prometheus with the alert rules.
async fn start_prometheus(target: &str, port: u16, manager_port: u16) -> Service {
    let config = json!({
        "global": {"scrape_interval": "3s", "evaluation_interval": "1s"},
        "rule_files": ["rules"],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [format!("127.0.0.1:{manager_port}")]}]}]},
        "scrape_configs": [{"job_name": "zooscope", "static_configs": [{"targets": [target]}]}],
    });
    let command = format!(
        "prometheus --config.file=config --storage.tsdb.path=data --web.listen-address=127.0.0.1:{port}"
    );
    let prometheus = Service::start(
        &command,
        &[("config", &config.to_string()), ("rules", RULES)],
    );
    prometheus.wait_for_port(port).await;
    prometheus
}

/// The alerts of all notifications. A notification repeats the alerts that are still open.
fn notified_alerts(manager: &Alertmanager) -> Vec<Value> {
    let messages = manager.webhook.messages().into_iter();
    messages
        .flat_map(|message| message["alerts"].as_array().unwrap().clone())
        .collect()
}

async fn wait_for_deadlock_alert(manager: &Alertmanager, status: &str) -> Value {
    let key = "deadlock:/app/locks/account-a,/app/locks/account-b";
    eventually(
        &format!("the alert is {status}"),
        ALERT_TIMEOUT,
        async || {
            let alerts = notified_alerts(manager);
            let is_match =
                |alert: &&Value| alert["labels"]["problem"] == key && alert["status"] == status;
            let found = alerts.iter().find(is_match).cloned();
            found.ok_or(alerts)
        },
    )
    .await
}

async fn wait_for_all_pages(console: &Console, manager: &Alertmanager) {
    eventually("each critical problem pages", ALERT_TIMEOUT, async || {
        let problems: ProblemList = console.get_json("/clusters/test/problems").await;
        let alerts = notified_alerts(manager);

        let missing = problems.items.into_iter().find(|row| {
            let has_paged = alerts
                .iter()
                .any(|alert| alert["labels"]["problem"] == row.key.as_str());
            let is_incident = row.state == ProblemState::Open && row.since.is_some();
            is_incident && row.finding.severity == Severity::Critical && !has_paged
        });
        missing.map_or(Ok(()), |row| Err(row.key))
    })
    .await;
}

/// Asserts that exactly the critical incidents were paged, each of them once, with its path and its
/// permanent link.
async fn assert_only_critical_incidents_paged(console: &Console, manager: &Alertmanager) {
    let page = format!("http://{}/c/test/incident?id=", console.address());
    let alerts = notified_alerts(manager);
    let mut first_alerts = BTreeMap::new();

    for alert in &alerts {
        let labels = &alert["labels"];
        assert_eq!(labels["alertname"], "ZooKeeperProblem");

        let problem = labels["problem"].as_str().unwrap();
        if let Some((_, subject)) = problem.split_once(':') {
            let names = ["lock", "queue", "path", "server"];
            assert!(names.iter().any(|name| labels[*name] == subject), "{alert}");
        }

        let link = alert["annotations"]["runbook_url"].as_str().unwrap();
        let id = link.strip_prefix(&page).expect(link);
        let first = *first_alerts.entry((id, problem)).or_insert(alert);
        assert_eq!(first["labels"], *labels);
        assert_eq!(first["startsAt"], alert["startsAt"], "{alert}");
    }

    for (id, problem) in first_alerts.into_keys() {
        let incident: Incident = console
            .get_json(&format!("/clusters/test/incidents/{id}"))
            .await;
        assert_eq!(incident.finding.severity, Severity::Critical, "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn demo_deadlock_alerts_once_and_resolves() {
    let direct_port = unused_port();
    let direct = AlertReceiver::start(direct_port).await;
    let manager = Alertmanager::start("severity=critical").await;
    let config = format!(
        "{THRESHOLDS}[[alert]]\nurl = 'http://127.0.0.1:{direct_port}'\ntypes = ['deadlock']"
    );
    let Fixture { console, zookeeper } = Fixture::start_with(options(), &config).await;
    let port = unused_port();
    let _prometheus = start_prometheus(console.address(), port, manager.port).await;
    let mut pager = Pager::start(&zookeeper.connect()).await;
    let log = ClientLog::to_file(&console.data_dir().join("clients.jsonl")).unwrap();
    let workload = Workload::start(workload_options(&zookeeper.connect(), log)).await;

    eventually("the clients deadlock", ALERT_TIMEOUT, async || {
        console
            .get_json::<Vec<Deadlock>>("/clusters/test/deadlocks")
            .await
            .pop()
            .ok_or(())
    })
    .await;

    let start = Instant::now();
    direct.wait_for_messages(1, ALERT_TIMEOUT / 2).await;
    let by_webhook = start.elapsed();
    let by_rule = async {
        (
            wait_for_deadlock_alert(&manager, "firing").await,
            start.elapsed(),
        )
    };
    let ((alert, by_rule), paged) = tokio::join!(by_rule, pager.assert_alert_stays_open());
    harness::print_line(&format!(
        "deadlock alert: webhook {by_webhook:?}, Prometheus {by_rule:?}"
    ));

    assert_eq!(alert["labels"]["lock"], paged["labels"]["lock"]);
    wait_for_all_pages(&console, &manager).await;

    let queries = dashboard_queries();

    // A panel's query may end in `or on ()` and a placeholder value. The real query and the
    // placeholder must each return data on their own.
    let parts = queries
        .iter()
        .filter_map(|query| query.split_once(" or on () "));
    for query in parts
        .flat_map(|(data, placeholder)| [data, placeholder])
        .chain(queries.iter().map(String::as_str))
        .chain(["zooscope_alerts_delivered_total == 1"])
    {
        let encoded = encode_query(&query.replace("$cluster", "test"));
        let url = format!("http://127.0.0.1:{port}/api/v1/query?query={encoded}");
        eventually(query, TIMEOUT, async || {
            let response: Value = HTTP.get(&url).send().await.unwrap().json().await.unwrap();
            if response["data"]["result"][0].is_object() {
                Ok(())
            } else {
                Err(response)
            }
        })
        .await;
    }

    let holder = console.wait_for_holder("/app/locks/account-a").await;
    console.execute_action(&release_action(&holder)).await;

    let messages = direct.wait_for_messages(2, ALERT_TIMEOUT).await;
    let events: Vec<&Value> = messages.iter().map(|message| &message["event"]).collect();
    assert_eq!(events, ["opened", "resolved"]);

    wait_for_deadlock_alert(&manager, "resolved").await;
    pager.assert_alert_resolves(&paged).await;
    assert_only_critical_incidents_paged(&console, &manager).await;
    workload.stop().await;
}
