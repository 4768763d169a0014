//! Delivers the alerts of all clusters to webhooks, Slack and Alertmanager.
//!
//! Each receiver has its own task, which retries while the receiver is down. Nothing else waits for
//! a receiver.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use ring::hmac;
use tokio_util::sync::CancellationToken;
use zooscope_cluster::{Alert, AlertListener};
use zooscope_host::secret::{Secret, sha256_hex};
use zooscope_host::tasks::Tasks;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::settings::AlertObstacle;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, PathPattern, Role, Severity, Timestamp,
};

use crate::access::Authorizer;
use crate::metrics::Metrics;
use crate::{clock, http_client};

mod alertmanager;
mod answer;
mod channel;
mod group;
mod heartbeat;
mod message;
pub(crate) mod outbox;
mod queue;

pub use alertmanager::ALERTS_PATH;
use alertmanager::PostableAlert;
pub(crate) use alertmanager::{Series, series};
pub(crate) use answer::SendError;
use channel::Channel;
use group::Group;
pub use group::GroupSettings;
pub(crate) use heartbeat::Heartbeat;
pub use heartbeat::HeartbeatAddress;
use message::Message;
pub use message::{Addresses, Format, incident_link, problem_link};

/// The header that signs a request. Its value is `sha256=` and the HMAC-SHA-256 of the body in
/// hexadecimal.
const SIGNATURE_HEADER: &str = "x-zooscope-signature";

/// A console that cannot detect problems or deliver alerts for this long stops its heartbeat, and
/// leaves the alerts to the other consoles of its group.
const MAX_DELAY: Duration = Duration::from_secs(20);

/// The settings of one destination for alerts, from an `[[alert]]` table in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receiver {
    /// The URL to post to. It is a secret because it often contains a token.
    pub url: Secret,
    /// The host and port of the URL, which name the receiver in logs and on pages.
    pub host: String,
    pub format: Format,
    /// The types of problems that the receiver wants. An empty set means all types.
    pub types: BTreeSet<FindingCode>,
    pub min_severity: Severity,
    pub path: Option<PathPattern>,
    /// Alerts are redacted for this role.
    pub role: Role,
    pub signing_secret: Option<Secret>,
}

#[derive(Debug)]
pub struct Alerts {
    /// One channel for each receiver, in the order of the configuration.
    pub(crate) channels: Vec<Arc<Channel>>,
    pub(crate) heartbeat: Option<Heartbeat>,
    pub(crate) group: Option<Group>,
}

/// The state of the detection of problems, in all clusters.
#[derive(Debug, Default)]
pub struct Detection {
    /// The longest time for which it has made no progress in any cluster.
    pub stall: Duration,
    /// The current problems of the ensembles and of the console, each with the name of its cluster.
    pub findings: Vec<(String, Finding)>,
}

impl Alerts {
    /// Opens a channel for each receiver, with the outbox that was saved in the data folder.
    pub fn open(
        receivers: &[Receiver],
        data_dir: &Path,
        addresses: &Addresses,
        authorizer: &Arc<Authorizer>,
        metrics: &Metrics,
    ) -> Self {
        let channels = receivers
            .iter()
            .map(|receiver| Channel::open(receiver, data_dir, addresses, authorizer, metrics))
            .map(Arc::new)
            .collect();

        Self {
            channels,
            heartbeat: None,
            group: None,
        }
    }

    pub fn with_heartbeat(self, address: Option<HeartbeatAddress>) -> Self {
        let heartbeat = address.map(Heartbeat::new);
        Self { heartbeat, ..self }
    }

    /// Makes this console a member of a group, if there are settings for one. Its ID is derived
    /// from `own_key`, which differs for each data folder. The other consoles of the group link to
    /// `public_url`.
    pub fn with_group(
        self,
        settings: Option<GroupSettings>,
        own_key: &Secret,
        public_url: &str,
    ) -> Self {
        let console = sha256_hex(format!("group {} {public_url}", own_key.expose()).as_bytes());
        let group = settings.map(|settings| Group::new(settings, console, public_url.to_owned()));
        Self { group, ..self }
    }

    /// Starts the task that calls the heartbeat URL, if one is configured.
    pub fn start_heartbeat(
        self: Arc<Self>,
        tasks: &Tasks,
        detection: impl Fn() -> Detection + Send + Sync + 'static,
    ) -> Result<(), String> {
        let Some(heartbeat) = &self.heartbeat else {
            return Ok(());
        };
        let client = http_client::for_url(heartbeat.url.expose())?;

        tasks.spawn_until_stop("heartbeat", async move {
            if let Some(heartbeat) = &self.heartbeat {
                let obstacle = || self.obstacle(&detection(), clock::now());
                heartbeat.run(obstacle, || heartbeat.call(&client)).await;
            }
        });
        Ok(())
    }

    /// Returns why a problem could go unnoticed by all operators. A fault of the console is no
    /// obstacle if a working receiver gets the alert about that fault.
    fn obstacle(&self, detection: &Detection, now: Timestamp) -> Option<AlertObstacle> {
        if detection.stall >= MAX_DELAY {
            Some(AlertObstacle::DetectionHangs)
        } else if !self.are_failures_announced(now) {
            Some(AlertObstacle::ReceiverFailing)
        } else if !self.is_blindness_announced(&detection.findings, now) {
            Some(AlertObstacle::Blind)
        } else {
            None
        }
    }

    /// Whether a working receiver gets the alert of each cluster that the console cannot see. The
    /// severity does not matter, because such an alert is critical after 30 seconds at the latest.
    fn is_blindness_announced(&self, findings: &[(String, Finding)], now: Timestamp) -> bool {
        let mut blind = findings.iter().filter(|(_, finding)| {
            matches!(
                finding.code(),
                FindingCode::EnsembleDown | FindingCode::NoLiveData
            )
        });

        blind.all(|(cluster, finding)| {
            let mut channels = self.channels.iter();
            channels.any(|channel| channel.would_deliver(cluster, finding, now))
        })
    }

    /// Whether no receiver is failing, or a working one gets the alert about that failure.
    fn are_failures_announced(&self, now: Timestamp) -> bool {
        let Some(severity) = self.lasting_failure(now) else {
            return true;
        };

        self.channels.iter().any(|channel| {
            let receiver = &channel.receiver;
            channel.lasting_failure(now).is_none()
                && receiver.path.is_none()
                && receiver.has_type(FindingCode::ReceiverFailing)
                && receiver.min_severity <= severity
        })
    }

    /// Returns the severity of the worst undelivered alert among the receivers that have been
    /// failing for [`MAX_DELAY`].
    fn lasting_failure(&self, now: Timestamp) -> Option<Severity> {
        let channels = self.channels.iter();
        channels.filter_map(|it| it.lasting_failure(now)).max()
    }

    /// Starts a task for each receiver.
    pub fn start(&self, tasks: &Tasks, stop: &CancellationToken) -> Result<(), String> {
        for channel in &self.channels {
            let client = http_client::for_url(channel.receiver.url.expose())?;
            tasks.spawn_lasting("alerts", channel.clone().run(client, stop.clone()));
        }
        Ok(())
    }
}

impl AlertListener for Alerts {
    fn update(&self, cluster: &str, alerts: Vec<Alert>, now: Timestamp) {
        let stands_by = self.group.as_ref().is_some_and(|it| it.stands_by(cluster));
        for channel in &self.channels {
            channel.update(cluster, alerts.clone(), stands_by, now);
        }
    }

    fn findings(&self, now: Timestamp) -> Vec<Finding> {
        let channels = self.channels.iter();
        channels
            .filter_map(|channel| channel.finding(now))
            .collect()
    }
}

/// Whether a problem concerns only this console, so that the other consoles of its group do not
/// have it.
fn is_own_problem(finding: &Finding) -> bool {
    finding.is_about_console() || finding.code() == FindingCode::NoLiveData
}

/// Whether each console of a group sends this alert, even a standby. This includes an outage of the
/// ensemble, because only one console may be seeing it.
fn is_sent_by_each(alert: &Alert) -> bool {
    let finding = &alert.incident.finding;
    is_own_problem(finding) || finding.code() == FindingCode::EnsembleDown
}

pub(crate) async fn send_test(
    receiver: &Receiver,
    cluster: &str,
    public_url: &str,
) -> Result<(), SendError> {
    let message = Message::test(cluster, public_url);
    let body = match receiver.format {
        Format::Alertmanager => alertmanager::body(&[PostableAlert::test(&message)]),
        Format::Json | Format::Slack => message.body(receiver.format),
    };

    let client = http_client::for_url(receiver.url.expose()).map_err(SendError::Client)?;
    receiver.post(&client, body).await
}

impl Receiver {
    /// Returns the severity with which this receiver gets an alert. Returns `None` if the alert is
    /// hidden, or if neither its cause nor a symptom passes the receiver's filters.
    fn severity_of(&self, alert: &Alert, reader: &dyn Reader) -> Option<Severity> {
        let (_, severity) = alert.identity(reader)?;
        let mut findings = alert.record.findings.iter();

        let is_wanted =
            findings.any(|finding| self.matches(finding) && finding.is_visible_to(reader));
        (is_wanted && severity >= self.min_severity).then_some(severity)
    }

    /// Whether the alert is about the failure of this receiver, or of another receiver on the same
    /// host and port.
    fn is_subject_of(&self, alert: &Alert) -> bool {
        let fact = alert.incident.finding.statement.fact();
        let host = Verbatim::new(self.host.as_str());
        matches!(fact, Some(FindingFact::ReceiverFailing(fact)) if fact.host == host)
    }

    fn matches(&self, finding: &Finding) -> bool {
        self.has_type(finding.code())
            && self
                .path
                .as_ref()
                .is_none_or(|pattern| finding.paths().any(|path| pattern.matches(path)))
    }

    fn has_type(&self, code: FindingCode) -> bool {
        self.types.is_empty() || self.types.contains(&code)
    }

    async fn post(&self, client: &reqwest::Client, body: String) -> Result<(), SendError> {
        let mut request = client
            .post(self.url.expose())
            .header(CONTENT_TYPE, "application/json");
        if let Some(secret) = &self.signing_secret {
            request = request.header(SIGNATURE_HEADER, signature(secret, &body));
        }

        answer::check_status(&request.body(body).send().await?)
    }
}

fn signature(secret: &Secret, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes());
    format!("sha256={}", hex::encode(hmac::sign(&key, body.as_bytes())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zooscope_cluster::{AlertRecord, AlertState, IncidentRecord};
    use zooscope_protocol::access::redact::{Masks, Unrestricted};
    use zooscope_protocol::api::link::LinkTemplate;
    use zooscope_protocol::fact::{Client, Statement};
    use zooscope_protocol::finding::holds::{HoldStart, WaitingLong};
    use zooscope_protocol::history::problem::{Blocker, Cause};
    use zooscope_protocol::{FindingScope, TeamNote, ZnodePath};

    use super::message::Notification;
    use super::*;
    use crate::access::freeze::FreezeSwitch;
    use crate::access::policy::{Policy, RateLimit};

    pub(super) fn open(receivers: &[Receiver], folder: &Path) -> Alerts {
        let no_actions = RateLimit {
            max_actions: 0,
            period: Duration::ZERO,
            rule: String::new(),
        };
        let freeze = FreezeSwitch::open(folder).unwrap();
        let authorizer = Arc::new(Authorizer::new(
            Policy::default(),
            false,
            no_actions,
            freeze,
        ));

        Alerts::open(
            receivers,
            folder,
            &addresses(),
            &authorizer,
            &Metrics::default(),
        )
    }

    fn ensemble_finding(code: FindingCode) -> Finding {
        Finding {
            statement: Statement::without_fact(code, String::new()),
            about: FindingScope::Ensemble,
            ..finding(Severity::Critical)
        }
    }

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
            is_in_group: false,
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

    /// Returns a holder that runs in a pod, and that took the lock before the wait in [`finding`]
    /// began.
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

    pub(super) fn alert(incident: &IncidentRecord) -> Alert {
        let state = incident
            .until
            .map_or(AlertState::Firing, |at| AlertState::Ended { at });
        Alert {
            record: Arc::new(AlertRecord {
                state,
                ..AlertRecord::new(incident)
            }),
            incident: Arc::new(incident.clone()),
            may_page: incident.until.is_none(),
        }
    }

    fn notification(incident: &IncidentRecord) -> Notification {
        Notification::new("prod", &alert(incident), &Unrestricted, Timestamp(20_000))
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
            let receiver = Receiver {
                types: BTreeSet::from_iter(types),
                path,
                ..receiver()
            };

            assert_eq!(
                receiver
                    .severity_of(&alert(&incident), &Unrestricted)
                    .is_some(),
                expected,
                "{receiver:?}"
            );
        }
    }

    #[test]
    fn filters_match_symptoms() {
        let mut incident = incident(Severity::Warn, true);
        let lock = ZnodePath::parse("/other").unwrap();
        incident.symptoms.push(Finding {
            about: FindingScope::Lock(lock),
            ..finding(Severity::Warn)
        });

        let other_team = Receiver {
            path: Some(PathPattern::parse("/other").unwrap()),
            ..receiver()
        };
        assert_eq!(
            other_team.severity_of(&alert(&incident), &Unrestricted),
            Some(Severity::Warn)
        );
    }

    #[test]
    fn slack_message_is_escaped_and_links_to_the_problem() {
        let alert = notification(&incident(Severity::Critical, false));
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
            let sentence = notification(&incident).message(&addresses()).sentence;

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

        let alert = notification(&IncidentRecord::new(1, &cause, Timestamp(0)));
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

        let alert = notification(&incident);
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
            let alert = notification(&incident).redacted(reader);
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

    #[test]
    fn own_problem_names_its_console_in_a_group() {
        let mut own = incident(Severity::Critical, false);
        own.finding = ensemble_finding(FindingCode::NoLiveData);
        let shared = incident(Severity::Critical, false);

        for (incident, is_in_group, console) in [
            (&own, true, json!("https://zk.example")),
            (&own, false, json!(null)),
            (&shared, true, json!(null)),
        ] {
            let addresses = Addresses {
                is_in_group,
                ..addresses()
            };
            let message = json!(notification(incident).message(&addresses));
            assert_eq!(message["console"], console);
        }
    }

    #[test]
    fn wait_that_becomes_a_deadlock_keeps_its_problem_key() {
        let wait = incident(Severity::Warn, true);
        let mut deadlock = incident(Severity::Critical, false);
        deadlock.finding.about = FindingScope::Sessions(Vec::new());
        let ended = Alert {
            incident: Arc::new(deadlock),
            ..alert(&wait)
        };

        let ending = Notification::new("prod", &ended, &Unrestricted, Timestamp(20_000));
        let message = json!(ending.message(&addresses()));
        assert_eq!(message["problem"], "lock:/locks/a&b");
        assert_eq!(ending.ended_problem().as_deref(), Some("lock:/locks/a&b"));
    }

    #[test]
    fn blind_console_needs_a_receiver_that_hears_of_it() {
        use FindingCode::{Deadlock, EnsembleDown, NoLiveData, ServerUnavailable};
        let of_type = |code: FindingCode| Receiver {
            types: [code].into(),
            ..receiver()
        };
        let of_path = Receiver {
            path: PathPattern::parse("/**").ok(),
            ..receiver()
        };

        for (receivers, code, is_withheld) in [
            (vec![receiver()], EnsembleDown, false),
            (vec![of_type(EnsembleDown)], EnsembleDown, false),
            (vec![of_path.clone(), receiver()], NoLiveData, false),
            (vec![of_path.clone()], ServerUnavailable, false),
            (vec![of_path], EnsembleDown, true),
            (vec![of_type(Deadlock)], EnsembleDown, true),
            (vec![of_type(EnsembleDown)], NoLiveData, true),
            (vec![], NoLiveData, true),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let detection = Detection {
                findings: vec![("prod".to_owned(), ensemble_finding(code))],
                ..Detection::default()
            };

            assert_eq!(
                open(&receivers, folder.path()).obstacle(&detection, Timestamp(0)),
                is_withheld.then_some(AlertObstacle::Blind),
                "{code}, {receivers:?}"
            );
        }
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
