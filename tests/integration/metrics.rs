//! The metrics, and the alert rules and the dashboard that use them.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::{Command, Stdio};

use harness::requirements::{find_program, or_skip, package_file};
use harness::zookeeper::{EPHEMERAL, kazoo_contender, options};
use harness::{Fixture, TIMEOUT, eventually, zookeeper};

use crate::queue_fixture::create_items;

const RULES: &str = include_str!("../../server/packaging/prometheus/zooscope.rules.yml");
const DASHBOARD: &str = include_str!("../../server/packaging/grafana/zooscope.json");

/// The names of all metrics in a text.
fn metric_names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("zooscope_")).collect()
}

/// The metrics while a client waits for a lock and a queue has items.
async fn busy_metrics() -> Option<String> {
    let config = "[thresholds]\nwaiting_s = [1, 3600, 3600]\n[[metric]]\npath = '/busy/**'\n";
    let fixture = Fixture::start_with(options(), config).await?;
    let client = fixture.client().await;
    create_items(&client, "/busy/queue", "item", 3).await;
    zookeeper::put(&client, "/busy/lock", b"").await;
    for number in 0..2 {
        let contender = format!("/busy/lock/{}", kazoo_contender(number));
        client.create(&contender, b"", &EPHEMERAL).await.unwrap();
    }
    let console = &fixture.console;
    let text = eventually("the wait is a finding", TIMEOUT, async || {
        let text = console.send(reqwest::Client::new().get(console.url("/metrics"))).await.text;
        if text.contains("code=\"waiting_long\"") { Ok(text) } else { Err(text) }
    })
    .await;
    Some(text)
}

#[tokio::test]
async fn rules_and_dashboard_use_existing_metrics() {
    let Some(text) = busy_metrics().await else { return };
    for sample in [
        "zooscope_locks{cluster=\"test\",kind=\"mutex\",state=\"contended\"} 1.0",
        "zooscope_waiters{cluster=\"test\"} 1.0",
        "zooscope_queue_depth{cluster=\"test\",path=\"/busy/queue\"} 3.0",
        "zooscope_lock_waiters{cluster=\"test\",path=\"/busy/lock\"} 1.0",
    ] {
        assert!(text.contains(sample), "{sample} is missing in {text}");
    }
    let known = metric_names(&text);
    for (name, used) in [("rules", metric_names(RULES)), ("dashboard", metric_names(DASHBOARD))] {
        assert!(used.len() > 5, "{name}: {used:?}");
        assert_eq!(used.difference(&known).collect::<Vec<_>>(), [&""; 0], "{name}");
    }
}

#[tokio::test]
async fn promtool_accepts_metrics_and_rules() {
    let hint = "install Debian's package `prometheus`";
    let Some(promtool) = or_skip(find_program("ZOOSCOPE_PROMTOOL", &["promtool"], hint)) else { return };
    let rules = package_file("../server/packaging/prometheus/zooscope.rules.test.yml");
    let output = Command::new(&promtool).args(["test", "rules"]).arg(rules).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let Some(text) = busy_metrics().await else { return };
    let mut check = Command::new(&promtool);
    check.args(["check", "metrics"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut check = check.spawn().unwrap();
    check.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = check.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
