//! Alerts for Alertmanager's API v2, and their series for Prometheus.
//!
//! Alertmanager keeps alerts only in memory, and resolves those that are not repeated. So nothing
//! is queued, and all alerts are posted again and again. Alertmanager identifies an alert by its
//! labels. The labels come from the alert's first finding, so they stay the same after a new
//! blocker, a new cause or a restart.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use zooscope_cluster::{Alert, AlertState};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::link::Link;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::text::escape::escape_invisible;
use zooscope_protocol::{Finding, FindingScope, Severity, Timestamp, ZnodePath};

use super::message::{Addresses, Message, Notification};
use super::{Receiver, is_own_problem};
use crate::clock;

/// The path of the API, below Alertmanager's address.
pub const ALERTS_PATH: &str = "/api/v2/alerts";
/// How long an alert stays open without a repetition, whatever `resolve_timeout` is. It covers a
/// restart of the console.
const LIFETIME_MS: u64 = 10 * 60 * 1_000;
/// The number of alerts in one request. Prometheus uses the same number.
pub(super) const BATCH_SIZE: usize = 64;

pub(crate) type Labels = BTreeMap<&'static str, String>;
type Annotations = BTreeMap<String, String>;

/// One series of the metric `zooscope_incident`.
#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) labels: Labels,
    pub(crate) incident: u64,
}

/// An alert as it is posted. Alertmanager's OpenAPI document calls this type `postableAlert`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PostableAlert {
    labels: Labels,
    annotations: Annotations,
    starts_at: Timestamp,
    ends_at: Timestamp,
    #[serde(rename = "generatorURL")]
    generator_url: String,
    /// The severity at which the alert fires, or `None` if it has ended.
    #[serde(skip)]
    pub(super) firing_at: Option<Severity>,
    /// The cluster and the number of the alert's incident.
    #[serde(skip)]
    pub(super) incident: (String, u64),
}

/// Makes the alerts of one cluster for one receiver.
pub(super) struct Wording<'a> {
    pub(super) receiver: &'a Receiver,
    pub(super) reader: &'a dyn Reader,
    pub(super) cluster: &'a str,
    pub(super) addresses: &'a Addresses,
    pub(super) now: Timestamp,
}

impl Wording<'_> {
    /// Returns the alerts to post, one for each set of labels.
    ///
    /// Successive alerts of one problem have the same labels. Among those, a firing alert is
    /// chosen, or else the newest.
    pub(super) fn alerts(&self, alerts: &[Alert]) -> Vec<PostableAlert> {
        // An alert that ended more than a lifetime ago has expired in Alertmanager anyway.
        let recent = alerts.iter().rev().filter(|alert| {
            alert
                .ended_at()
                .is_none_or(|at| at.millis_until(self.now) < LIFETIME_MS)
        });
        let mut all: Vec<PostableAlert> = recent
            .filter_map(|alert| self.by_severity(alert))
            .flatten()
            .collect();

        // The sort is stable and puts firing alerts first, and `dedup_by` keeps the first of each
        // run.
        all.sort_by(|a, b| {
            (&a.labels, a.firing_at.is_none()).cmp(&(&b.labels, b.firing_at.is_none()))
        });
        all.dedup_by(|a, b| a.labels == b.labels);
        all
    }

    /// Returns one postable alert for each severity that an alert has reached, or `None` if the
    /// receiver does not get the alert.
    ///
    /// The severity is a label, so an escalation creates a second alert. The warning stays open
    /// beside the critical alert, because Alertmanager would otherwise report it as resolved.
    fn by_severity(&self, alert: &Alert) -> Option<Vec<PostableAlert>> {
        let highest = self.receiver.severity_of(alert, self.reader)?;
        let (first, _) = alert.identity(self.reader)?;
        // The alert has passed through each severity from `lowest`, at which this receiver first
        // got it, up to `highest`.
        let lowest = first.severity.max(self.receiver.min_severity).min(highest);

        let notification = Notification::new(self.cluster, alert, self.reader, self.now);
        let mut message = notification.message(self.addresses);
        if alert.record.state == AlertState::Cooling {
            message.sentence.push_str(
                " This problem comes and goes, so its alert stays open until it stays away.",
            );
        }

        let blocker = alert.incident.redacted(self.reader)?.blocker();
        let severities = [Severity::Warn, Severity::Critical].into_iter();
        let reached = severities.filter(|severity| (lowest..=highest).contains(severity));

        let mut postable = Vec::new();
        for severity in reached {
            let mut labels = labels(self.cluster, first, severity);
            // Without this label, the end of one console's own problem would also resolve the same
            // problem of another console.
            if self.addresses.is_in_group && is_own_problem(first) {
                labels.insert("console", self.addresses.public_url.clone());
            }

            let firing = PostableAlert::firing(labels, &message, blocker.as_deref(), self.now);
            postable.push(match alert.ended_at().and(alert.incident.until) {
                Some(until) => firing.resolved(until),
                None => firing,
            });
        }

        Some(postable)
    }
}

impl PostableAlert {
    /// Creates a test alert. It is never repeated, so Alertmanager resolves it by itself.
    pub(super) fn test(message: &Message<'_>) -> Self {
        let labels = common_labels("ZooscopeTest", message.cluster, message.severity);
        Self::firing(labels, message, None, clock::now())
    }

    /// Returns the labels of the alert, and whether it fires.
    pub(super) fn state(&self) -> (Labels, bool) {
        (self.labels.clone(), self.firing_at.is_some())
    }

    fn firing(
        mut labels: Labels,
        message: &Message<'_>,
        blocker: Option<&str>,
        now: Timestamp,
    ) -> Self {
        for value in labels.values_mut() {
            *value = escape_invisible(value);
        }

        Self {
            labels,
            annotations: annotations(message, blocker),
            starts_at: message.since.min(now),
            ends_at: Timestamp(now.0.saturating_add_unsigned(LIFETIME_MS)),
            generator_url: message.url.clone(),
            firing_at: Some(message.severity),
            incident: (message.cluster.to_owned(), message.incident),
        }
    }

    /// Marks the alert as ended at `until`. The start is moved back if necessary, because
    /// Alertmanager refuses an end before the start, which can happen after a clock was set back.
    fn resolved(self, until: Timestamp) -> Self {
        Self {
            starts_at: self.starts_at.min(until),
            ends_at: until,
            firing_at: None,
            ..self
        }
    }
}

pub(super) fn body(alerts: &[PostableAlert]) -> String {
    // Strings and maps of strings can always be serialized.
    serde_json::to_string(alerts).unwrap_or_default()
}

/// Returns the labels that every alert has. They are spelled as in the alert rules for Prometheus,
/// so that the same routes apply.
fn common_labels(name: &str, cluster: &str, severity: Severity) -> Labels {
    Labels::from([
        ("alertname", name.to_owned()),
        ("cluster", cluster.to_owned()),
        ("severity", severity.word().to_owned()),
    ])
}

/// Returns the labels that identify an alert. The incident number is not a label, so that a silence
/// still applies when the problem returns.
fn labels(cluster: &str, first: &Finding, severity: Severity) -> Labels {
    let subject = match &first.about {
        FindingScope::Lock(_) | FindingScope::Sessions(_) => {
            let locks: Vec<&str> = first.locks().into_iter().map(ZnodePath::as_str).collect();
            Some(("lock", locks.join(",")))
        }
        FindingScope::Queue(path) => Some(("queue", path.to_string())),
        FindingScope::Directory(path) => Some(("path", path.to_string())),
        FindingScope::Server(address) => Some(("server", address.clone())),
        FindingScope::Ensemble => None,
    };

    let mut labels = common_labels("ZooKeeperProblem", cluster, severity);
    labels.insert("problem", ProblemKey::of(first).0);
    labels.extend(subject);
    labels
}

/// Returns one series for each open alert. The label `alertname` is left out, because the rule in
/// Prometheus adds it.
///
/// Critical alerts come first, and older ones before newer ones, so that a new alert does not
/// displace one that has already paged.
pub(crate) fn series(cluster: &str, alerts: &[Alert], reader: &dyn Reader) -> Vec<Series> {
    let open = alerts.iter().filter(|alert| alert.ended_at().is_none());
    let mut open: Vec<_> = open
        .filter_map(|alert| Some((alert.identity(reader)?, alert.record.incident)))
        .collect();
    open.sort_by_key(|((_, severity), _)| Reverse(*severity));

    let mut known = BTreeSet::new();
    let all = open.into_iter().map(|((first, severity), incident)| {
        let mut labels = labels(cluster, first, severity);
        labels.remove("alertname");
        for value in labels.values_mut() {
            *value = escape_invisible(value);
        }
        Series { labels, incident }
    });
    all.filter(|series| known.insert(series.labels.clone()))
        .collect()
}

/// Returns the annotations of an alert, which hold everything that may change while it is open.
fn annotations(message: &Message<'_>, blocker: Option<&str>) -> Annotations {
    let summary = format!("{} ({})", message.title, message.cluster);
    let incident = message.incident.to_string();
    let fix = message.explanation.as_ref().map(|about| about.fix.as_str());
    let note = message.note.and_then(|note| note.text.as_deref());
    let runbook = message.note.and_then(|note| note.runbook.as_deref());

    let texts = [
        ("summary", Some(summary.as_str())),
        ("description", Some(message.sentence.as_str())),
        ("type", Some(message.code)),
        ("incident", Some(incident.as_str())),
        ("blocker", blocker),
        ("fix", fix),
        ("note", note),
        ("runbook_url", runbook.or(Some(message.url.as_str()))),
    ];
    let mut annotations: Annotations = texts
        .into_iter()
        .filter_map(|(name, text)| Some((name.to_owned(), escape_invisible(text?))))
        .collect();

    for link in &message.links {
        add_link(&mut annotations, link);
    }
    annotations
}

/// Adds a link as an annotation. The link `Pod logs` is named `link_pod_logs`, and
/// `link_pod_logs_2` for the next client. Other characters are replaced, because older versions of
/// Alertmanager refuse them.
fn add_link(annotations: &mut Annotations, link: &Link) {
    let word = link.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let first = format!("link_{}", word.to_ascii_lowercase());

    let mut name = first.clone();
    let mut number = 1;
    while annotations.contains_key(&name) {
        number += 1;
        name = format!("{first}_{number}");
    }
    annotations.insert(name, link.url.clone());
}

#[cfg(test)]
mod tests {
    use zooscope_cluster::IncidentRecord;
    use zooscope_protocol::PathPattern;
    use zooscope_protocol::access::redact::{Masks, Unrestricted};
    use zooscope_protocol::fact::backlog_cause::{BacklogCause, FieldValues};
    use zooscope_protocol::fact::cause::Part;
    use zooscope_protocol::finding::diagnosis::QueueDiagnosis;
    use zooscope_protocol::finding::holds::HoldStart;
    use zooscope_protocol::finding::queues::QueueGrows;
    use zooscope_protocol::history::problem::{Blocker, Cause, ProblemClient};
    use zooscope_protocol::{FindingCode, Zxid};

    use super::super::message::Format;
    use super::super::tests::{addresses, alert, holder_in_pod, incident, receiver};
    use super::*;

    const NOW: Timestamp = Timestamp(20_000);

    struct HidesAll;

    impl Reader for HidesAll {
        fn is_unrestricted(&self) -> bool {
            false
        }

        fn can_see(&self, _: &ZnodePath) -> bool {
            false
        }

        fn can_see_data(&self, _: &ZnodePath) -> bool {
            false
        }
    }

    fn blocked(severity: Severity, is_open: bool) -> IncidentRecord {
        IncidentRecord {
            blockers: vec![blocker("worker-1")],
            ..incident(severity, is_open)
        }
    }

    fn blocker(name: &str) -> Blocker {
        let lock = ZnodePath::parse("/locks/a&b").unwrap();
        Blocker {
            client: ProblemClient {
                name: Some(name.to_owned()),
                ..serde_json::from_value(serde_json::json!({
                    "znode": lock.child(name).unwrap(), "is_waiter": false,
                }))
                .unwrap()
            },
            czxid: Zxid(1),
            lock,
            since: Timestamp(0),
            start: HoldStart::Acquired,
            until: NOW,
            end: None,
            blocked: 1,
        }
    }

    fn alerts_for(
        receiver: &Receiver,
        reader: &dyn Reader,
        records: &[&IncidentRecord],
    ) -> Vec<PostableAlert> {
        let wording = Wording {
            receiver,
            reader,
            cluster: "prod",
            addresses: &addresses(),
            now: NOW,
        };
        wording.alerts(&Vec::from_iter(records.iter().copied().map(alert)))
    }

    fn alerts(records: &[&IncidentRecord]) -> Vec<PostableAlert> {
        alerts_for(&receiver(), &Unrestricted, records)
    }

    /// The severity of each alert, and whether it fires.
    fn states(alerts: &[PostableAlert]) -> Vec<(&str, bool)> {
        let alerts = alerts.iter();
        alerts
            .map(|alert| (alert.labels["severity"].as_str(), alert.ends_at > NOW))
            .collect()
    }

    #[test]
    fn labels_show_invisible_characters() {
        let mut record = blocked(Severity::Warn, true);
        let lock = ZnodePath::parse("/pay\u{200b}ments").unwrap();
        record.finding.about = FindingScope::Lock(lock);

        let alerts = alerts(&[&record]);
        assert_eq!(alerts[0].labels["lock"], r"/pay\u{200b}ments");
        assert!(!body(&alerts).contains('\u{200b}'));
    }

    #[test]
    fn alert_has_lock_blocker_and_link() {
        let body = body(&alerts(&[&blocked(Severity::Warn, true)]));
        let alert = &serde_json::from_str::<serde_json::Value>(&body).unwrap()[0];

        let labels = serde_json::json!({
            "alertname": "ZooKeeperProblem", "cluster": "prod", "severity": "warning",
            "problem": "lock:/locks/a&b", "lock": "/locks/a&b",
        });
        let url = "https://zk.example/c/prod/incident?id=7";
        assert_eq!(alert["labels"], labels);
        assert_eq!(alert["annotations"]["blocker"], "worker-1");
        assert_eq!(alert["annotations"]["runbook_url"], url);
        assert_eq!(alert["generatorURL"], url);
        assert_eq!(alert["startsAt"], "1970-01-01T00:00:01.000Z");
        assert_eq!(alert["endsAt"], "1970-01-01T00:10:20.000Z");
    }

    #[test]
    fn links_are_annotations_and_obey_masks() {
        let mut record = blocked(Severity::Warn, true);
        record.blockers = vec![holder_in_pod()];

        let url = &alerts(&[&record])[0].annotations["link_pod_logs"];
        assert!(url.starts_with("https://logs.example/pay/canary?"), "{url}");

        let masks = Masks(vec![PathPattern::parse("/locks/**").unwrap()]);
        let masked = body(&alerts_for(&receiver(), &masks, &[&record]));
        assert!(masked.contains("link_session"), "{masked}");
        assert!(!masked.contains("canary"), "{masked}");
    }

    #[test]
    fn ended_incident_does_not_resolve_an_open_one() {
        let open = blocked(Severity::Warn, true);
        let ended = blocked(Severity::Warn, false);
        for records in [[&open, &ended], [&ended, &open]] {
            assert_eq!(states(&alerts(&records)), [("warning", true)]);
        }

        let mut queue = ended.clone();
        let path = ZnodePath::parse("/locks/a&b").unwrap();
        queue.finding.about = FindingScope::Queue(path);
        assert_eq!(
            states(&alerts(&[&open, &queue])),
            [("warning", true), ("warning", false)]
        );
    }

    #[test]
    fn values_of_items_obey_masks_and_are_no_labels() {
        let queue = ZnodePath::parse("/jobs").unwrap();
        let cause = BacklogCause::SlowItems {
            values: Some(FieldValues {
                queue: queue.clone(),
                field: "tenant".to_owned(),
                values: vec!["*canary*`\n<!here>".to_owned()],
            }),
            usual_ms: 100,
            slow_ms: 600,
            part: Part::default(),
        };
        let fact = QueueGrows {
            since: Timestamp(0),
            until: NOW,
            added: 60,
            removed: 30,
            is_too_long: false,
            protection: None,
            diagnosis: QueueDiagnosis {
                cause: Some(cause),
                sources: vec![queue.clone()],
                ..QueueDiagnosis::default()
            },
        };
        let finding = Finding::new(fact, Severity::Warn, FindingScope::Queue(queue), Vec::new());
        let record = IncidentRecord::new(7, &Cause::alone(finding), Timestamp(1_000));

        let bodies = |reader: &dyn Reader| {
            let notification = Notification::new("prod", &alert(&record), reader, NOW);
            let message = notification.message(&addresses());
            [
                message.body(Format::Slack),
                message.body(Format::Json),
                body(&alerts_for(&receiver(), reader, &[&record])),
            ]
        };

        let plain = bodies(&Unrestricted);
        assert!(plain.iter().all(|it| it.contains("canary")), "{plain:?}");
        assert!(plain[0].contains("`*canary*' &lt;!here&gt;`"), "{plain:?}");

        let masks = Masks(vec![PathPattern::parse("/jobs/entries/*").unwrap()]);
        for masked in bodies(&masks) {
            assert!(masked.contains("tenant (masked)"), "{masked}");
            assert!(!masked.contains("canary"), "{masked}");
        }

        let labels = &series("prod", &[alert(&record)], &Unrestricted)[0].labels;
        assert!(!format!("{labels:?}").contains("canary"));
    }

    #[test]
    fn filters_and_rules_apply_to_each_repetition() {
        let record = blocked(Severity::Warn, true);
        let pager = Receiver {
            min_severity: Severity::Critical,
            ..receiver()
        };
        let other_team = Receiver {
            types: [FindingCode::Deadlock].into(),
            ..receiver()
        };
        for receiver in [pager, other_team] {
            assert!(alerts_for(&receiver, &Unrestricted, &[&record]).is_empty());
        }
        assert!(alerts_for(&receiver(), &HidesAll, &[&record]).is_empty());

        let masks = Masks(vec![PathPattern::parse("/locks/**").unwrap()]);
        let mut named = record;
        named.blockers[0].client.name = Some("canary".to_owned());
        let masked = alerts_for(&receiver(), &masks, &[&named]);
        assert_eq!(states(&masked), [("warning", true)]);
        assert!(!body(&masked).contains("canary"), "{masked:?}");
    }
}
