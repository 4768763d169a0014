//! Alerts about incidents, for webhooks, Slack and Alertmanager.
//!
//! Each receiver but Alertmanager has a bounded queue and a task that retries while it is down. Nothing else waits for a receiver.
//! Undelivered alerts are saved in the data folder and sent after a restart. Rules may change while an alert waits, so it is
//! redacted before it is saved, and again before each attempt.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use ring::hmac;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use zooscope_cluster::{IncidentChange, IncidentListener, IncidentRecord};
use zooscope_host::error_chain;
use zooscope_host::secret::Secret;
use zooscope_host::tasks::Tasks;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::{Finding, FindingCode, PathPattern, Role, Severity};

use crate::access::Authorizer;
use crate::http_client;
use crate::metrics::Metrics;

mod alertmanager;
mod message;
pub(crate) mod outbox;

pub use alertmanager::ALERTS_PATH;
pub(crate) use alertmanager::problem_labels;
use alertmanager::{IncidentsByCluster, PostableAlert, RepeatTask};
pub use message::{Addresses, Format, incident_link, problem_link};
use message::{Alert, Message};
use outbox::{Outbox, QUEUE_LENGTH};

/// Contains `sha256=` and the HMAC-SHA-256 of the body in hexadecimal.
const SIGNATURE_HEADER: &str = "x-zooscope-signature";
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

/// `[[alert]]` in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receiver {
    /// It often contains a token.
    pub url: Secret,
    /// The host of the URL, for logs.
    pub host: String,
    pub format: Format,
    /// The types of problems. Empty for all.
    pub types: BTreeSet<FindingCode>,
    pub min_severity: Severity,
    pub path: Option<PathPattern>,
    /// Alerts are redacted for this role.
    pub role: Role,
    pub signing_secret: Option<Secret>,
}

#[derive(Debug)]
pub struct Alerts {
    queues: Vec<(Receiver, mpsc::Sender<Alert>)>,
    /// Read by the task of each Alertmanager.
    incidents: watch::Sender<IncidentsByCluster>,
    authorizer: Arc<Authorizer>,
    metrics: Metrics,
}

/// Everything that a task needs to send alerts to one receiver.
#[derive(Debug)]
struct Delivery {
    receiver: Receiver,
    client: reqwest::Client,
    addresses: Addresses,
    authorizer: Arc<Authorizer>,
    metrics: Metrics,
}

/// Delivers each alert of one receiver once.
#[derive(Debug)]
struct QueueTask {
    delivery: Delivery,
    outbox: Outbox,
}

#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("the request failed")]
    Request(#[source] reqwest::Error),
    #[error("the receiver answered with status {0}")]
    Status(StatusCode),
}

impl Alerts {
    /// Starts a task for each receiver.
    pub fn start(
        receivers: &[Receiver],
        data_dir: &Path,
        addresses: &Addresses,
        authorizer: Arc<Authorizer>,
        metrics: Metrics,
        tasks: &Tasks,
        stop: &CancellationToken,
    ) -> Result<Self, String> {
        let mut queues = Vec::new();
        let incidents = watch::Sender::default();

        for receiver in receivers {
            let stop = stop.clone();
            let delivery = Delivery {
                receiver: receiver.clone(),
                client: http_client::for_url(receiver.url.expose())?,
                addresses: addresses.clone(),
                authorizer: authorizer.clone(),
                metrics: metrics.clone(),
            };

            if receiver.format == Format::Alertmanager {
                let task = RepeatTask::new(delivery, incidents.subscribe());
                tasks.spawn_until_stop("alerts", task.run());
                continue;
            }

            let (sender, queue) = mpsc::channel(QUEUE_LENGTH);
            let outbox = Outbox::open(data_dir, receiver, queue);
            let mut task = QueueTask { delivery, outbox };
            tasks.spawn_lasting("alerts", async move {
                stop.run_until_cancelled(task.run()).await;
                task.outbox.save().await;
            });
            queues.push((receiver.clone(), sender));
        }

        Ok(Self {
            queues,
            incidents,
            authorizer,
            metrics,
        })
    }

    pub fn has_receivers(&self) -> bool {
        !self.queues.is_empty() || !self.incidents.is_closed()
    }
}

impl IncidentListener for Alerts {
    /// Wakes no task, because that is only needed after a change.
    fn update(&self, cluster: &str, incidents: Vec<Arc<IncidentRecord>>) {
        if !self.incidents.is_closed() {
            self.incidents.send_if_modified(|all| {
                all.insert(cluster, incidents);
                false
            });
        }
    }

    /// Wakes the task of each Alertmanager, and queues an alert for each other receiver that needs it.
    fn notify(&self, change: &IncidentChange<'_>) {
        self.incidents.send_modify(|_| {});

        let policy = self.authorizer.policy();
        for (receiver, queue) in &self.queues {
            let visibility = policy.visibility(receiver.role, change.cluster);
            if !receiver.needs(&as_seen_by(change, &visibility)) {
                continue;
            }

            let visible = change.incident.redacted(&visibility);
            let alert = Alert::new(change.cluster, visible.as_ref().unwrap_or(change.incident));
            let Some(alert) = alert.redacted(&visibility) else {
                continue;
            };

            if queue.try_send(alert).is_err() {
                self.metrics.alerts_failed.inc();
                tracing::error!(
                    host = receiver.host,
                    incident = change.incident.id,
                    "an alert was dropped, because too many are waiting"
                );
            }
        }
    }
}

/// Treats an open incident as new if the reader could not see any of its earlier alerts.
fn as_seen_by<'a>(change: &IncidentChange<'a>, reader: &dyn Reader) -> IncidentChange<'a> {
    let was_sent =
        |finding: &Finding| finding.severity >= Severity::Warn && finding.is_visible_to(reader);
    let earlier = change.announced_findings;
    let was_hidden = !earlier.is_empty() && !earlier.iter().any(was_sent);
    let is_new = was_hidden && change.incident.until.is_none();

    IncidentChange {
        announced: if is_new { None } else { change.announced },
        ..*change
    }
}

pub async fn send_test(receiver: &Receiver, cluster: &str, public_url: &str) -> Result<(), String> {
    let message = Message::test(cluster, public_url);
    let body = match receiver.format {
        Format::Alertmanager => alertmanager::body(&[PostableAlert::test(&message)]),
        Format::Json | Format::Slack => message.body(receiver.format),
    };

    let result = receiver
        .post(&http_client::for_url(receiver.url.expose())?, &body)
        .await;
    result.map_err(|error| error_chain(&error))
}

impl QueueTask {
    /// Sends the alerts in their order. Retries while the receiver is down.
    async fn run(&mut self) {
        let mut delay = MIN_RETRY_DELAY;
        while let Some(alert) = self.outbox.oldest().await {
            let result = match self.body(alert) {
                Some(body) => self.send(&body).await,
                None => Ok(()),
            };

            let host = &self.delivery.receiver.host;
            match result {
                Ok(()) => {}
                Err(error) if error.is_temporary() => {
                    if delay == MIN_RETRY_DELAY {
                        let error = error_chain(&error);
                        tracing::warn!(host, error, "cannot deliver an alert; trying again");
                    }

                    self.outbox.save_during(tokio::time::sleep(delay)).await;
                    delay = (delay * 2).min(MAX_RETRY_DELAY);
                    continue;
                }
                Err(error) => {
                    let error = error_chain(&error);
                    tracing::error!(host, error, "a receiver refused an alert");
                }
            }

            delay = MIN_RETRY_DELAY;
            self.outbox.remove_oldest().await;
        }
    }

    /// The body according to the current rules. `None` if they hide the alert from the receiver, or if it would page too late.
    fn body(&self, alert: Alert) -> Option<String> {
        if self.outbox.is_outdated(&alert) {
            return None;
        }

        let policy = self.delivery.authorizer.policy();
        let Receiver { role, format, .. } = self.delivery.receiver;

        let visibility = policy.visibility(role, &alert.cluster);
        let alert = alert.redacted(&visibility)?;

        // A hidden incident is resolved only for a receiver that would otherwise keep it open for ever.
        let is_due = alert.finding.is_some() || self.outbox.is_unresolved(&alert);
        is_due.then(|| alert.message(&self.delivery.addresses).body(format))
    }

    async fn send(&mut self, body: &str) -> Result<(), SendError> {
        let request = self.delivery.receiver.post(&self.delivery.client, body);
        let result = self.outbox.save_during(request).await;

        if !result.as_ref().is_err_and(SendError::is_unconnected) {
            self.outbox.mark_oldest_as_sent();
        }

        match result {
            Ok(()) => self.delivery.metrics.alerts_delivered.inc(),
            Err(_) => self.delivery.metrics.alerts_failed.inc(),
        };
        result
    }
}

impl Receiver {
    /// A receiver gets one alert when the cause or a symptom first matches, and one when the incident is resolved.
    fn needs(&self, change: &IncidentChange<'_>) -> bool {
        let incident = change.incident;
        let was_alerted = change.announced.is_some_and(|severity| {
            let mut findings = change.announced_findings.iter();
            findings.any(|finding| self.matches(finding, severity))
        });
        if incident.until.is_some() {
            return was_alerted;
        }

        let severity = incident.finding.severity;
        let severity = severity.max(change.announced.unwrap_or(severity));
        let mut findings = incident
            .announced_findings
            .iter()
            .chain(incident.findings());
        !was_alerted && findings.any(|finding| self.matches(finding, severity))
    }

    fn matches(&self, finding: &Finding, severity: Severity) -> bool {
        let matches_path =
            |pattern: &PathPattern| finding.paths().any(|path| pattern.matches(path));

        severity >= self.min_severity
            && (self.types.is_empty() || self.types.contains(&finding.code()))
            && self.path.as_ref().is_none_or(matches_path)
    }

    async fn post(&self, client: &reqwest::Client, body: &str) -> Result<(), SendError> {
        let mut request = client
            .post(self.url.expose())
            .header(CONTENT_TYPE, "application/json");
        if let Some(secret) = &self.signing_secret {
            request = request.header(SIGNATURE_HEADER, signature(secret, body));
        }

        let response = request.body(body.to_owned()).send().await;
        let status = response
            .map_err(|error| SendError::Request(error.without_url()))?
            .status();
        if status.is_success() {
            Ok(())
        } else {
            Err(SendError::Status(status))
        }
    }
}

fn signature(secret: &Secret, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes());
    format!("sha256={}", hex::encode(hmac::sign(&key, body.as_bytes())))
}

impl SendError {
    /// Whether the receiver has certainly not seen the request.
    fn is_unconnected(&self) -> bool {
        matches!(self, Self::Request(error) if error.is_connect() || error.is_builder())
    }

    /// Whether another attempt may succeed.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Request(error) => !error.is_builder(),
            Self::Status(status) => {
                let is_busy = matches!(
                    *status,
                    StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
                );
                status.is_server_error() || is_busy
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zooscope_protocol::fact::{Client, Statement};
    use zooscope_protocol::finding::holds::{HoldStart, WaitingLong};
    use zooscope_protocol::link::LinkTemplate;
    use zooscope_protocol::problem::{Blocker, Cause};
    use zooscope_protocol::redact::{Masks, Unrestricted};
    use zooscope_protocol::{FindingScope, TeamNote, Timestamp, ZnodePath};

    use super::*;

    pub(super) fn receiver() -> Receiver {
        Receiver {
            url: Secret::new("https://example.com/token".to_owned()),
            host: "example.com".to_owned(),
            format: Format::Json,
            types: BTreeSet::new(),
            min_severity: Severity::Warn,
            path: None,
            role: Role::Viewer,
            signing_secret: None,
        }
    }

    pub(super) fn addresses() -> Addresses {
        let link = |name: &str, url: &str| LinkTemplate::new(name, "*", url).unwrap();

        Addresses {
            public_url: "https://zk.example".to_owned(),
            links: vec![
                link(
                    "Pod logs",
                    "https://logs.example/{namespace}/{pod}?ip={ip}&from={from_ms}",
                ),
                link("Host", "https://logs.example/{host}"),
                link("Session", "https://logs.example/{session}"),
            ],
        }
    }

    /// Its hold began before the wait.
    pub(super) fn holder_in_pod() -> Blocker {
        let znode = "/locks/a&b/holder";
        let blocker = json!({
            "client": {
                "znode": znode, "session": "0x01", "name": "canary", "is_waiter": false,
                "location": {
                    "address": "10.42.3.17", "source": "znode", "znode": znode,
                    "pod": {"name": "canary", "namespace": "pay"},
                },
            },
            "czxid": "1", "lock": "/locks/a&b", "start": HoldStart::Acquired, "blocked": 1,
            "since": Timestamp(-100_000), "until": Timestamp(0),
        });
        serde_json::from_value(blocker).unwrap()
    }

    pub(super) fn finding(severity: Severity) -> Finding {
        let lock = ZnodePath::parse("/locks/a&b").unwrap();
        let fact = WaitingLong {
            waiter: Client::new(&lock.child("a").unwrap(), Some("<!channel>"), None),
            since: Timestamp(0),
            is_private: false,
        };
        Finding::new(fact, severity, FindingScope::Lock(lock), Vec::new())
    }

    pub(super) fn incident(severity: Severity, is_open: bool) -> IncidentRecord {
        IncidentRecord {
            until: (!is_open).then_some(Timestamp(5_000)),
            ..IncidentRecord::new(7, &Cause::alone(finding(severity)), Timestamp(1_000))
        }
    }

    fn change(incident: &IncidentRecord, announced: Option<Severity>) -> IncidentChange<'_> {
        IncidentChange {
            cluster: "prod",
            incident,
            announced,
            announced_findings: announced
                .map_or(&[][..], |_| std::slice::from_ref(&incident.finding)),
        }
    }

    #[test]
    fn receiver_gets_one_alert_when_severe_enough() {
        use Severity::{Critical, Warn};

        let pager = Receiver {
            min_severity: Critical,
            ..receiver()
        };
        for (severity, announced, is_open, to_default, to_pager) in [
            (Warn, None, true, true, false),
            (Critical, Some(Warn), true, false, true),
            (Critical, None, true, true, true),
            (Warn, Some(Warn), false, true, false),
            (Critical, Some(Critical), false, true, true),
            (Critical, None, false, false, false),
        ] {
            let incident = incident(severity, is_open);
            let change = change(&incident, announced);
            assert_eq!(receiver().needs(&change), to_default, "{change:?}");
            assert_eq!(pager.needs(&change), to_pager, "{change:?}");
        }
    }

    #[test]
    fn receiver_filters_by_type_and_path() {
        let incident = incident(Severity::Warn, true);
        let pattern = |path: &str| Some(PathPattern::parse(path).unwrap());
        for (types, path, expected) in [
            (vec![], pattern("/locks/**"), true),
            (vec![], pattern("/jobs/**"), false),
            (
                vec![FindingCode::Deadlock, FindingCode::WaitingLong],
                None,
                true,
            ),
            (vec![FindingCode::Deadlock], None, false),
        ] {
            let types = types.into_iter().collect();
            let receiver = Receiver {
                types,
                path,
                ..receiver()
            };

            assert_eq!(
                receiver.needs(&change(&incident, None)),
                expected,
                "{receiver:?}"
            );
        }
    }

    #[test]
    fn new_symptom_alerts_only_who_asked_for_it() {
        let mut incident = incident(Severity::Warn, true);
        let announced = [incident.finding.clone()];
        let lock = ZnodePath::parse("/other").unwrap();
        incident.symptoms.push(Finding {
            about: FindingScope::Lock(lock),
            ..finding(Severity::Warn)
        });

        let change = IncidentChange {
            announced_findings: &announced,
            ..change(&incident, Some(Severity::Warn))
        };
        let other_team = Receiver {
            path: Some(PathPattern::parse("/other").unwrap()),
            ..receiver()
        };
        assert!(other_team.needs(&change));
        assert!(!receiver().needs(&change));
    }

    #[test]
    fn slack_message_is_escaped_and_links_to_the_problem() {
        let alert = Alert::new("prod", &incident(Severity::Critical, false));
        let body = alert.message(&addresses()).body(Format::Slack);
        let text = serde_json::from_str::<serde_json::Value>(&body).unwrap()["text"].to_string();
        assert!(text.contains("Long wait: /locks/a&amp;b (prod)"), "{text}");
        assert!(!text.contains("<!channel>"), "{text}");
        let url = "<https://zk.example/c/prod/incident?id=7|";
        assert!(text.contains(url), "{text}");
    }

    #[test]
    fn resolution_in_a_gap_has_both_times() {
        for (seen_at, is_in_gap) in [(4_000, true), (599_000, false)] {
            let incident = IncidentRecord {
                seen_at: Some(Timestamp(seen_at)),
                until: Some(Timestamp(600_000)),
                ..incident(Severity::Warn, false)
            };
            let sentence = Alert::new("prod", &incident).message(&addresses()).sentence;

            assert_eq!(sentence.contains("between"), is_in_gap, "{sentence}");
            assert_eq!(
                sentence.contains("00:00:04 UTC and 1970-01-01 00:10:00 UTC"),
                is_in_gap
            );
        }
    }

    #[test]
    fn lost_server_says_why_it_is_critical() {
        let finding = |code, sentence: &str| Finding {
            statement: Statement::without_fact(code, sentence.to_owned()),
            about: FindingScope::Ensemble,
            ..finding(Severity::Critical)
        };
        let mut cause = Cause::alone(finding(FindingCode::ServerUnavailable, "It is down."));
        cause
            .symptoms
            .push(finding(FindingCode::QuorumAtRisk, "Two are left."));

        let alert = Alert::new("prod", &IncidentRecord::new(1, &cause, Timestamp(0)));
        assert_eq!(
            alert.message(&addresses()).sentence,
            "It is down. Two are left."
        );
    }

    #[test]
    fn alert_has_the_note_and_the_runbook() {
        let mut incident = incident(Severity::Warn, true);
        incident.finding.note = Some(Box::new(TeamNote {
            text: Some("Ask <!channel>.".to_owned()),
            runbook: Some("https://wiki.example/pay".to_owned()),
        }));

        let alert = Alert::new("prod", &incident);
        let body = |format| {
            let body = alert.message(&addresses()).body(format);
            serde_json::from_str::<serde_json::Value>(&body).unwrap()
        };

        assert_eq!(
            body(Format::Json)["note"]["runbook"],
            "https://wiki.example/pay"
        );
        let text = body(Format::Slack)["text"].to_string();
        let expected = "Note: Ask &lt;!channel&gt;. Runbook: https://wiki.example/pay";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn links_lead_to_the_holder_and_obey_masks() {
        let mut incident = incident(Severity::Warn, true);
        incident.blockers.push(holder_in_pod());
        let body = |reader: &dyn Reader, format| {
            let alert = Alert::new("prod", &incident).redacted(reader).unwrap();
            let body = alert.message(&addresses()).body(format);
            serde_json::from_str::<serde_json::Value>(&body).unwrap()
        };

        let url = "https://logs.example/pay/canary?ip=10.42.3.17&from=-160000";
        let pod = json!({"name": "Pod logs", "client": null, "url": url});
        let session = json!({"name": "Session", "client": null, "url": "https://logs.example/0x1"});
        assert_eq!(
            body(&Unrestricted, Format::Json)["links"],
            json!([pod, session])
        );

        let text = body(&Unrestricted, Format::Slack)["text"].to_string();
        let link = format!("<{}|Pod logs>", url.replace('&', "&amp;"));
        assert!(text.contains(&link), "{text}");

        let masks = Masks(vec![PathPattern::parse("/locks/**").unwrap()]);
        assert_eq!(body(&masks, Format::Json)["links"], json!([session]));
    }

    #[tokio::test]
    async fn waiting_alert_is_outdated_by_its_resolution() {
        let folder = tempfile::tempdir().unwrap();
        let (sender, queue) = mpsc::channel(1);
        let mut outbox = Outbox::open(folder.path(), &receiver(), queue);
        let alert = |cluster, is_open| Alert::new(cluster, &incident(Severity::Critical, is_open));

        for (cluster, is_open, is_outdated) in [
            ("prod", true, false),
            ("other", false, false),
            ("prod", false, true),
        ] {
            sender.try_send(alert(cluster, is_open)).unwrap();
            outbox.save().await;
            assert_eq!(outbox.is_outdated(&alert("prod", true)), is_outdated);
        }
        assert!(!outbox.is_outdated(&alert("prod", false)));
    }

    #[test]
    fn signature_is_hmac_sha256() {
        // RFC 4231, test case 2.
        let signature = signature(
            &Secret::new("Jefe".to_owned()),
            "what do ya want for nothing?",
        );

        assert_eq!(
            signature,
            "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }
}
