//! Simulated receivers of alerts, without real HTTP. Each receiver knows only the request bodies
//! that it has received.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use reqwest::StatusCode;
use serde_json::Value;
use zooscope_host::secret::Secret;
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::{PathPattern, Role, Severity, Timestamp};

use super::server::timestamp;
use crate::access::Authorizer;
use crate::access::freeze::FreezeSwitch;
use crate::access::policy::{Mask, Policy, RateLimit};
use crate::alerts::{Addresses, Alerts, Format, Receiver, SendError, Series};
use crate::metrics::Metrics;

/// The severity of each open alert, by the key that its problem had when the alert was opened.
type OpenAlerts = BTreeMap<String, Severity>;

#[derive(Debug)]
pub(super) struct Receivers([Endpoint; 5]);

#[derive(Debug)]
struct Endpoint {
    config: Receiver,
    status: StatusCode,
    next_delivery: i64,
    /// Whether the last delivery to this receiver has failed.
    is_behind: bool,
    has_failed: bool,
    /// The problem and the severity of each open alert, by the number of its incident.
    open: BTreeMap<u64, (String, Severity)>,
    ended: BTreeSet<u64>,
    /// The end time of each alert in Alertmanager, by the alert's labels.
    ends: BTreeMap<BTreeMap<String, String>, Timestamp>,
    /// The request bodies that have arrived since the last check.
    bodies: Vec<Value>,
}

/// A notification that the webhook has received.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) event: String,
    pub(super) severity: Severity,
    pub(super) problem: String,
    pub(super) lesson: Option<Lesson>,
}

impl Receivers {
    pub(super) fn new() -> Self {
        let receiver = |host: &str, format| Receiver {
            url: Secret::new(format!("https://{host}/secret")),
            host: host.to_owned(),
            format,
            types: BTreeSet::new(),
            min_severity: Severity::Warn,
            path: None,
            role: Role::Operator,
            signing_secret: None,
        };
        let pager = Receiver {
            min_severity: Severity::Critical,
            role: Role::Viewer,
            ..receiver("pager", Format::Json)
        };
        let other_team = Receiver {
            path: PathPattern::parse("/elsewhere/**").ok(),
            ..receiver("other-team", Format::Json)
        };

        let all = [
            receiver("webhook", Format::Json),
            receiver("slack", Format::Slack),
            receiver("alertmanager", Format::Alertmanager),
            pager,
            other_team,
        ];
        Self(all.map(Endpoint::new))
    }

    /// Creates the console's `Alerts`, which send to these receivers. Its policy masks all data for
    /// viewers.
    pub(super) fn connect(&self, data_dir: &Path) -> Alerts {
        let mask = Mask {
            cluster: "*".to_owned(),
            path: PathPattern::parse("/**").unwrap(),
            min_role: Role::Operator,
        };
        let policy = Policy {
            masks: vec![mask],
            ..Policy::default()
        };
        let no_actions = RateLimit {
            max_actions: 0,
            period: Duration::ZERO,
            rule: String::new(),
        };
        let authorizer = Authorizer::new(
            policy,
            false,
            no_actions,
            FreezeSwitch::open(data_dir).unwrap(),
        );

        let addresses = Addresses {
            public_url: "https://console".to_owned(),
            is_in_group: false,
            links: Vec::new(),
        };
        let configs = self.0.each_ref().map(|endpoint| endpoint.config.clone());
        Alerts::open(
            &configs,
            data_dir,
            &addresses,
            &Arc::new(authorizer),
            &Metrics::default(),
        )
    }

    pub(super) fn answer_with(&mut self, host: &str, status: u16) {
        let endpoint = self
            .0
            .iter_mut()
            .find(|endpoint| endpoint.config.host == host);
        endpoint.expect(host).status = StatusCode::from_u16(status).unwrap();
    }

    /// Delivers the pending alerts, as the console's task for each receiver would.
    pub(super) fn deliver(&mut self, alerts: &Alerts, now: i64) {
        for (endpoint, channel) in self.0.iter_mut().zip(&alerts.channels) {
            while channel.news.notified().now_or_never().is_some() || endpoint.next_delivery <= now
            {
                let shared = RefCell::new(&mut *endpoint);
                let post = |body: String| std::future::ready(shared.borrow_mut().receive(&body));

                let delay = channel
                    .deliver(post, timestamp(now))
                    .now_or_never()
                    .unwrap();
                endpoint.next_delivery = now + delay.as_millis() as i64;
            }
        }
    }

    /// Checks that the metric and all working receivers agree. Returns the notifications that the
    /// webhook has received since the last call.
    pub(super) fn check(&mut self, metric: &[Series], names: &[&str], now: i64) -> Vec<Delivery> {
        let [webhook, slack, alertmanager, pager, other_team] = &self.0;
        let open = metric.iter().map(|series| {
            (
                series.labels["problem"].clone(),
                parse_severity(&series.labels["severity"]),
            )
        });
        let open: OpenAlerts = open.collect();

        for endpoint in [webhook, alertmanager, pager] {
            endpoint.check(open.clone(), now);
        }
        assert!(other_team.bodies.is_empty(), "{other_team:?}");

        for body in pager.bodies.iter().map(Value::to_string) {
            let is_named = |name| body.contains(&format!("\"{name}"));
            assert!(!names.iter().any(is_named), "not masked: {body}");
        }

        let deliveries: Vec<Delivery> = webhook.bodies.iter().map(Delivery::parse).collect();
        if !slack.has_failed && !webhook.has_failed {
            // The heading is the fourth piece of a text such as `:emoji: *Critical: …*`.
            let heading = |body: &Value| {
                body["text"]
                    .as_str()
                    .unwrap()
                    .split(['*', ':'])
                    .nth(3)
                    .unwrap()
                    .to_owned()
            };
            let headings: Vec<String> = slack.bodies.iter().map(heading).collect();
            assert_eq!(
                headings,
                Vec::from_iter(deliveries.iter().map(Delivery::slack_heading))
            );
        }

        self.0
            .iter_mut()
            .for_each(|endpoint| endpoint.bodies.clear());
        deliveries
    }

    pub(super) fn are_quiet(&self) -> bool {
        self.0
            .iter()
            .all(|endpoint| endpoint.open.is_empty() && !endpoint.is_behind)
    }
}

impl Endpoint {
    fn new(config: Receiver) -> Self {
        Self {
            config,
            status: StatusCode::OK,
            next_delivery: 0,
            is_behind: false,
            has_failed: false,
            open: BTreeMap::new(),
            ended: BTreeSet::new(),
            ends: BTreeMap::new(),
            bodies: Vec::new(),
        }
    }

    fn receive(&mut self, text: &str) -> Result<(), SendError> {
        assert!(!text.contains("secret"), "{text}");
        self.is_behind = !self.status.is_success();
        self.has_failed |= self.is_behind;
        if self.is_behind {
            return Err(self.status.into());
        }

        let body: Value = serde_json::from_str(text).unwrap();
        match self.config.format {
            Format::Slack => {}
            Format::Json => self.follow_event(&body),
            Format::Alertmanager => {
                for alert in body.as_array().unwrap() {
                    let labels = serde_json::from_value(alert["labels"].clone()).unwrap();
                    self.ends
                        .insert(labels, alert["endsAt"].as_str().unwrap().parse().unwrap());
                }
            }
        }
        self.bodies.push(body);
        Ok(())
    }

    /// Applies a notification to the open alerts. An alert may be opened, escalated and ended at
    /// most once each, in this order.
    fn follow_event(&mut self, body: &Value) {
        let id = body["incident"].as_u64().unwrap();
        let Delivery {
            event,
            severity,
            problem,
            ..
        } = Delivery::parse(body);
        assert!(!self.ended.contains(&id), "after the ending: {body}");

        match (event.as_str(), self.open.remove(&id)) {
            ("opened", None) => self.open.extend([(id, (problem, severity))]),
            ("escalated", Some((problem, earlier))) if severity > earlier => {
                self.open.extend([(id, (problem, severity))]);
            }
            // After a failed delivery, an alert can end without having been opened, because its
            // opening is dropped once the problem is resolved.
            ("resolved" | "unwatched" | "ended_by_setting" | "dismissed", open)
                if open.is_some() || self.has_failed =>
            {
                self.ended.extend([id]);
            }
            (_, open) => panic!("{} knew {open:?}, and got {body}", self.config.host),
        }
    }

    /// Checks that the alerts that this receiver considers open are those of the metric, unless its
    /// last delivery has failed.
    fn check(&self, mut expected: OpenAlerts, now: i64) {
        let mut open: OpenAlerts = self.open.values().cloned().collect();
        for (labels, _) in self.ends.iter().filter(|(_, end)| **end > timestamp(now)) {
            let worst = open
                .entry(labels["problem"].clone())
                .or_insert(Severity::Warn);
            *worst = parse_severity(&labels["severity"]).max(*worst);
        }

        expected.retain(|_, severity| *severity >= self.config.min_severity);
        if self.has_failed {
            expected.remove(&format!("receiver_failing:{}", self.config.host));
        }

        assert!(
            open == expected || self.is_behind,
            "at {now} ms, {} has {open:?} and the metric {expected:?}",
            self.config.host
        );
    }
}

impl Delivery {
    fn parse(body: &Value) -> Self {
        let text = |field: &str| body[field].as_str().unwrap();
        let lesson: Option<Lesson> = serde_json::from_value(body["lesson"].clone()).unwrap();
        assert!(lesson.is_none_or(|lesson| text("sentence").ends_with(&lesson.sentence())));

        Self {
            lesson,
            event: text("event").to_owned(),
            severity: parse_severity(text("severity")),
            problem: text("problem").to_owned(),
        }
    }

    pub(super) fn is_page(&self) -> bool {
        matches!(self.event.as_str(), "opened" | "escalated")
    }

    /// Returns the name of the event. For an opening it adds the severity, as in `opened critical`.
    pub(super) fn summary(&self) -> String {
        match self.event.as_str() {
            "opened" => format!("opened {}", self.severity.word()),
            event => event.to_owned(),
        }
    }

    fn slack_heading(&self) -> &'static str {
        match (self.event.as_str(), self.severity) {
            ("opened", Severity::Critical) => "Critical",
            ("opened", _) => "Warning",
            ("escalated", _) => "Now critical",
            ("resolved", _) => "Resolved",
            ("ended_by_setting", _) => "Ended by a setting",
            ("dismissed", _) => "Dismissed",
            _ => "No longer watched",
        }
    }
}

fn parse_severity(word: &str) -> Severity {
    match word {
        "warn" | "warning" => Severity::Warn,
        "critical" => Severity::Critical,
        _ => panic!("an alert has the severity {word}"),
    }
}
