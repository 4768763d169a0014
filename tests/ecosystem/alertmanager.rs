//! A real Alertmanager, and a console that sends its alerts there without Prometheus.

use std::time::Duration;

use harness::alert_receiver::AlertReceiver;
use harness::service::{Service, unused_port};
use harness::{Console, HTTP, TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::history::problem::{ProblemDetail, ProblemState};

pub(crate) const ALERT_TIMEOUT: Duration = Duration::from_secs(90);

/// A running Alertmanager, which forwards the alerts that have a certain label to a webhook.
pub(crate) struct Alertmanager {
    pub(crate) port: u16,
    pub(crate) webhook: AlertReceiver,
    config: String,
    process: Option<Service>,
}

impl Alertmanager {
    pub(crate) async fn start(matcher: &str) -> Self {
        let webhook_port = unused_port();
        let config = json!({
            "global": {"resolve_timeout": "2s"},
            "route": {
                "receiver": "ignore", "group_by": ["alertname"], "group_wait": "1s", "group_interval": "1s",
                "routes": [{"matchers": [matcher], "receiver": "test"}],
            },
            "receivers": [
                {"name": "ignore"},
                {"name": "test", "webhook_configs": [{"url": format!("http://127.0.0.1:{webhook_port}")}]},
            ],
        });

        let mut manager = Self {
            port: unused_port(),
            webhook: AlertReceiver::start(webhook_port).await,
            config: config.to_string(),
            process: None,
        };
        manager.restart().await;
        manager
    }

    /// Restarts the Alertmanager, which makes it forget all alerts.
    async fn restart(&mut self) {
        self.process = None;

        let command = format!(
            "prometheus-alertmanager --config.file=config --storage.path=data --cluster.listen-address= \
             --web.listen-address=127.0.0.1:{}",
            self.port
        );
        let process = Service::start(&command, &[("config", &self.config)]);
        process.wait_for_port(self.port).await;
        self.process = Some(process);
    }

    fn alerts_url(&self) -> String {
        format!("http://127.0.0.1:{}/api/v2/alerts", self.port)
    }

    /// Waits for a number of notifications, and returns the only alert of the last one.
    async fn notified_alert(&self, count: usize) -> Value {
        let messages = self.webhook.wait_for_messages(count, ALERT_TIMEOUT).await;
        assert_eq!(messages.len(), count, "{messages:#?}");

        let alerts = messages[count - 1]["alerts"].as_array().unwrap();
        assert_eq!(alerts.len(), 1, "{alerts:#?}");
        alerts[0].clone()
    }

    /// Waits out the Alertmanager's resolve timeout: sends a dummy alert once, and waits until it
    /// has expired. Returns the names of the alerts that are still open.
    async fn outlast_resolve_timeout(&self) -> Vec<Value> {
        let once = json!([{"labels": {"alertname": "SentOnce"}}]);
        let response = HTTP.post(self.alerts_url()).json(&once).send().await;
        response.unwrap().error_for_status().unwrap();

        eventually("the alert is resolved", TIMEOUT, async || {
            let response = HTTP.get(self.alerts_url()).send().await.unwrap();
            let alerts: Vec<Value> = response.json().await.unwrap();
            let name = |alert: &Value| alert["labels"]["alertname"].clone();
            let names: Vec<Value> = alerts.iter().map(name).collect();

            match names.contains(&json!("SentOnce")) {
                true => Err(names),
                false => Ok(names),
            }
        })
        .await
    }
}

/// With these thresholds, the demo's wait cycle counts as a deadlock after five seconds.
pub(crate) const THRESHOLDS: &str = "[thresholds]\nwaiting_s = [5, 5, 60]\n";

/// A console that sends the demo's deadlock to an Alertmanager. It is a separate console, because
/// Prometheus would notice its restart.
pub(crate) struct Pager {
    manager: Alertmanager,
    console: Console,
}

impl Pager {
    pub(crate) async fn start(connect: &str) -> Self {
        let manager = Alertmanager::start("alertname=ZooKeeperProblem").await;
        let config = format!(
            "{THRESHOLDS}[[alert]]\nurl = '{}'\nformat = 'alertmanager'\ntypes = ['deadlock']\n\
             [[link]]\nname = 'Logs'\nurl = 'https://logs.example/{{session}}'",
            manager.alerts_url()
        );

        let console = Console::start_with_config(connect, &config).await;
        Self { manager, console }
    }

    /// Asserts that the alert of the deadlock stays open, and returns that alert.
    pub(crate) async fn assert_alert_stays_open(&mut self) -> Value {
        let first = self.manager.notified_alert(1).await;
        assert_eq!(first["status"], "firing");
        assert_eq!(first["labels"]["severity"], "critical");
        assert_eq!(
            first["labels"]["lock"],
            "/app/locks/account-a,/app/locks/account-b"
        );

        let link = first["generatorURL"].as_str().unwrap();
        let page = format!("http://{}/c/test/incident?id=", self.console.address());
        let id = link.strip_prefix(&page).expect(link);
        let url = format!("/clusters/test/problems/at?key=incident:{id}");
        let problem = self.console.get_json::<ProblemDetail>(&url).await.problem;
        assert_eq!(problem.state, ProblemState::Open);
        assert_eq!(first["annotations"]["blocker"], problem.blocker.unwrap());
        for name in ["link_logs", "link_logs_2"] {
            let url = first["annotations"][name].as_str().expect(name);
            assert!(url.starts_with("https://logs.example/0x"), "{url}");
        }

        let open = self.manager.outlast_resolve_timeout().await;
        assert_eq!(open, ["ZooKeeperProblem"]);

        // The console does not announce the incident again, so only its periodic repetition can
        // bring the alert back.
        self.manager.restart().await;
        let repeated = self.manager.notified_alert(2).await;

        self.console.stop().await;
        self.manager.restart().await;
        self.console.restart().await;
        let after_restart = self.manager.notified_alert(3).await;

        for field in ["status", "labels", "startsAt"] {
            assert_eq!(repeated[field], first[field]);
            assert_eq!(after_restart[field], first[field]);
        }
        first
    }

    pub(crate) async fn assert_alert_resolves(&self, firing: &Value) {
        let resolved = self.manager.notified_alert(4).await;
        assert_eq!(resolved["status"], "resolved");
        assert_eq!(resolved["labels"], firing["labels"]);

        self.console.assert_no_panic();
    }
}
