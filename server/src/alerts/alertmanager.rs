//! Alerts for Alertmanager's API v2.
//!
//! Alertmanager keeps alerts only in memory, and resolves those that are not repeated. So nothing is queued: all alerts are derived from
//! the incidents again and again. Their labels are their identity, and come from the first finding that was announced. That one is saved
//! with the incident and never changes, so they survive a new blocker, a new cause and a restart.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::sync::watch;
use zooscope_cluster::IncidentRecord;
use zooscope_host::error_chain;
use zooscope_protocol::escape::escape_invisible;
use zooscope_protocol::link::Link;
use zooscope_protocol::problem::ProblemKey;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::{Finding, FindingScope, Severity, Timestamp, ZnodePath};

use super::message::{Addresses, Alert, Message};
use super::{Delivery, Receiver};
use crate::clock;

/// The path of the API, below Alertmanager's address.
pub const ALERTS_PATH: &str = "/api/v2/alerts";
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
/// How long an alert stays open without a repetition, whatever `resolve_timeout` is. It covers a restart of the console.
const LIFETIME_MS: u64 = 10 * 60 * 1_000;
/// As in Prometheus.
const BATCH_SIZE: usize = 64;

type Labels = BTreeMap<&'static str, String>;
type Annotations = BTreeMap<String, String>;

/// The newest incidents of all clusters, not redacted.
#[derive(Debug, Clone, Default)]
pub(super) struct IncidentsByCluster(BTreeMap<String, ClusterIncidents>);

#[derive(Debug, Clone)]
struct ClusterIncidents {
    /// The newest first.
    records: Arc<[Arc<IncidentRecord>]>,
    updated_at: Instant,
}

/// `postableAlert` in Alertmanager's OpenAPI document.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PostableAlert {
    labels: Labels,
    annotations: Annotations,
    starts_at: Timestamp,
    ends_at: Timestamp,
    #[serde(rename = "generatorURL")]
    generator_url: String,
    #[serde(skip)]
    is_firing: bool,
}

/// Keeps one Alertmanager up to date.
#[derive(Debug)]
pub(super) struct RepeatTask {
    delivery: Delivery,
    incidents: watch::Receiver<IncidentsByCluster>,
    selection: Selection,
    /// The labels and the state of the alerts that Alertmanager has accepted. Repetitions do not count as deliveries.
    delivered: BTreeSet<(Labels, bool)>,
    is_failing: bool,
}

/// Selects the incidents that Alertmanager may consider open.
#[derive(Debug, Default)]
struct Selection {
    /// When an incident last fired, by cluster and number. That can be long after its end, for example if its problem flaps.
    fired_at: HashMap<(String, u64), Timestamp>,
}

impl IncidentsByCluster {
    /// Also forgets the clusters that were removed.
    pub(super) fn insert(&mut self, cluster: &str, records: Vec<Arc<IncidentRecord>>) {
        let lifetime = Duration::from_millis(LIFETIME_MS);
        self.0
            .retain(|_, incidents| incidents.updated_at.elapsed() < lifetime);

        let incidents = ClusterIncidents {
            records: records.into(),
            updated_at: Instant::now(),
        };
        self.0.insert(cluster.to_owned(), incidents);
    }
}

impl RepeatTask {
    pub(super) fn new(delivery: Delivery, incidents: watch::Receiver<IncidentsByCluster>) -> Self {
        Self {
            delivery,
            incidents,
            selection: Selection::default(),
            delivered: BTreeSet::new(),
            is_failing: false,
        }
    }

    /// Sends all alerts after each change, and repeats them in between. The repetition is also the retry.
    pub(super) async fn run(mut self) {
        loop {
            let change = tokio::time::timeout(REPEAT_INTERVAL, self.incidents.changed()).await;
            if matches!(change, Ok(Err(_))) {
                return;
            }

            let alerts = self.current_alerts();
            self.send(&alerts).await;
        }
    }

    fn current_alerts(&mut self) -> Vec<PostableAlert> {
        let incidents = self.incidents.borrow_and_update().clone();
        let policy = self.delivery.authorizer.policy();
        let receiver = &self.delivery.receiver;
        let now = clock::now();

        let mut alerts = Vec::new();
        for (cluster, incidents) in &incidents.0 {
            let wording = Wording {
                receiver,
                reader: &policy.visibility(receiver.role, cluster),
                cluster,
                addresses: &self.delivery.addresses,
                now,
            };
            let selected = self.selection.select(cluster, &incidents.records, now);
            alerts.extend(wording.alerts(&selected));
        }
        alerts
    }

    async fn send(&mut self, alerts: &[PostableAlert]) {
        let Delivery {
            receiver,
            client,
            metrics,
            ..
        } = &self.delivery;

        let mut failure = None;
        let mut delivered = BTreeSet::new();
        let state = |alert: &PostableAlert| (alert.labels.clone(), alert.is_firing);
        for batch in alerts.chunks(BATCH_SIZE) {
            let Err(error) = receiver.post(client, &body(batch)).await else {
                delivered.extend(batch.iter().map(state));
                continue;
            };

            metrics.alerts_failed.inc();
            // A refusal concerns only this batch.
            if failure.insert(error).is_temporary() {
                break;
            }
        }

        let new_count = delivered.difference(&self.delivered).count();
        metrics.alerts_delivered.inc_by(new_count as u64);
        self.delivered = delivered;

        if let Some(error) = failure.as_ref().filter(|_| !self.is_failing) {
            let error = error_chain(error);
            let host = &receiver.host;
            tracing::warn!(host, error, "cannot deliver an alert; trying again");
        }
        self.is_failing = failure.is_some();
    }
}

impl Selection {
    /// The incidents that fire, and those whose alerts have not expired yet. Keeps the order of `records`.
    fn select<'a>(
        &mut self,
        cluster: &str,
        records: &'a [Arc<IncidentRecord>],
        now: Timestamp,
    ) -> Vec<&'a IncidentRecord> {
        let is_recent = |time: Timestamp| time.millis_until(now) < LIFETIME_MS;
        self.fired_at.retain(|_, time| is_recent(*time));

        let mut selected = Vec::new();
        for record in records.iter().filter(|record| record.announced.is_some()) {
            let key = (cluster.to_owned(), record.id);
            if is_firing(record) {
                self.fired_at.insert(key, now);
            } else if !self.fired_at.contains_key(&key) && !record.until.is_some_and(is_recent) {
                continue;
            }
            selected.push(&**record);
        }
        selected
    }
}

/// A mute only holds back announcements. Ending the alert would tell everybody that the problem is over.
fn is_firing(record: &IncidentRecord) -> bool {
    record.until.is_none() || record.is_resolution_withheld
}

/// Makes the alerts of one cluster for one receiver.
struct Wording<'a> {
    receiver: &'a Receiver,
    reader: &'a dyn Reader,
    cluster: &'a str,
    addresses: &'a Addresses,
    now: Timestamp,
}

impl Wording<'_> {
    /// All incidents of a problem have the same labels. The one that fires speaks for them, or else the first.
    fn alerts(&self, records: &[&IncidentRecord]) -> Vec<PostableAlert> {
        let all = records.iter().flat_map(|record| self.alerts_of(record));
        let mut alerts: Vec<PostableAlert> = all.collect();

        alerts.sort_by(|a, b| (&a.labels, !a.is_firing).cmp(&(&b.labels, !b.is_firing)));
        alerts.dedup_by(|a, b| a.labels == b.labels);
        alerts
    }

    /// One alert for each severity that was announced. A warning stays open beside the critical alert, because it is not resolved.
    fn alerts_of(&self, record: &IncidentRecord) -> Vec<PostableAlert> {
        let (Some(visible), Some(announced)) = (record.redacted(self.reader), record.announced)
        else {
            return Vec::new();
        };

        let is_serious = |finding: &&Finding| finding.severity >= Severity::Warn;
        let findings = || visible.announced_findings.iter();
        let Some(first) = findings().find(is_serious) else {
            return Vec::new();
        };

        let highest = if record.finding.is_visible_to(self.reader) {
            announced
        } else {
            announced.min(visible.finding.severity)
        };
        let is_due = |severity: &Severity| {
            (first.severity.min(highest)..=highest).contains(severity)
                && findings().any(|finding| self.receiver.matches(finding, *severity))
        };

        let alert = Alert::new(self.cluster, &visible);
        let mut message = alert.message(self.addresses);
        if record.until.is_some() && is_firing(record) {
            message.sentence.push_str(
                " This problem comes and goes, so its alert stays open until it stays away.",
            );
        }

        let blocker = visible.blocker();
        let postable = |severity| {
            let labels = labels(self.cluster, first, severity);
            let firing = PostableAlert::firing(labels, &message, blocker.as_deref(), self.now);
            match visible.until {
                Some(until) if !is_firing(record) => firing.resolved(until),
                _ => firing,
            }
        };

        let severities = [Severity::Warn, Severity::Critical].into_iter();
        severities.filter(is_due).map(postable).collect()
    }
}

impl PostableAlert {
    /// It resolves by itself.
    pub(super) fn test(message: &Message<'_>) -> Self {
        let labels = common_labels("ZooscopeTest", message.cluster, message.severity);
        Self::firing(labels, message, None, clock::now())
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
            is_firing: true,
        }
    }

    /// Alertmanager refuses an end before the start, which a clock that was set back can cause.
    fn resolved(self, until: Timestamp) -> Self {
        Self {
            starts_at: self.starts_at.min(until),
            ends_at: until,
            is_firing: false,
            ..self
        }
    }
}

pub(super) fn body(alerts: &[PostableAlert]) -> String {
    // Strings and maps of strings can always be serialized.
    serde_json::to_string(alerts).unwrap_or_default()
}

/// They are spelled as in the rules for Prometheus, so that the same routes apply.
fn common_labels(name: &str, cluster: &str, severity: Severity) -> Labels {
    Labels::from([
        ("alertname", name.to_owned()),
        ("cluster", cluster.to_owned()),
        ("severity", severity.word().to_owned()),
    ])
}

/// The number of the incident is no label, so that a silence also covers the return of the problem.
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

/// The labels of an incident's metric. The rule in Prometheus adds the name of the alert.
pub(crate) fn problem_labels(cluster: &str, finding: &Finding, severity: Severity) -> Labels {
    let all = labels(cluster, finding, severity).into_iter();
    all.filter(|(name, _)| *name != "alertname")
        .map(|(name, value)| (name, escape_invisible(&value)))
        .collect()
}

/// Everything that may change while an alert is open.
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
    let annotation =
        |(name, text): (&str, Option<&str>)| Some((name.to_owned(), escape_invisible(text?)));
    let mut annotations: Annotations = texts.into_iter().filter_map(annotation).collect();

    for link in &message.links {
        add_link(&mut annotations, link);
    }
    annotations
}

/// `Pod logs` becomes `link_pod_logs`, and for the next client `link_pod_logs_2`. Older versions of Alertmanager refuse other characters.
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
    use zooscope_protocol::PathPattern;
    use zooscope_protocol::finding::holds::HoldStart;
    use zooscope_protocol::problem::{Blocker, HoldEnd, ProblemClient};
    use zooscope_protocol::redact::{Masks, Unrestricted};
    use zooscope_protocol::{FindingCode, Zxid};

    use super::super::tests::{addresses, finding, holder_in_pod, incident, receiver};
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

    fn announced(severity: Severity, is_open: bool) -> IncidentRecord {
        IncidentRecord {
            announced: Some(severity),
            announced_findings: vec![finding(severity)],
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
        wording.alerts(records)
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
        let mut record = announced(Severity::Warn, true);
        let lock = ZnodePath::parse("/pay\u{200b}ments").unwrap();
        record.announced_findings[0].about = FindingScope::Lock(lock);

        let alerts = alerts(&[&record]);
        assert_eq!(alerts[0].labels["lock"], r"/pay\u{200b}ments");
        assert!(!body(&alerts).contains('\u{200b}'));
    }

    #[test]
    fn alert_has_lock_blocker_and_link() {
        let body = body(&alerts(&[&announced(Severity::Warn, true)]));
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
        let mut record = announced(Severity::Warn, true);
        record.blockers = vec![holder_in_pod()];

        let url = &alerts(&[&record])[0].annotations["link_pod_logs"];
        assert!(url.starts_with("https://logs.example/pay/canary?"), "{url}");

        let masks = Masks(vec![PathPattern::parse("/locks/**").unwrap()]);
        let masked = body(&alerts_for(&receiver(), &masks, &[&record]));
        assert!(masked.contains("link_session"), "{masked}");
        assert!(!masked.contains("canary"), "{masked}");
    }

    #[test]
    fn labels_outlast_blocker_cause_and_mute() {
        let before = announced(Severity::Warn, true);
        let mut after = before.clone();
        after.blockers[0].end = Some(HoldEnd::Left);
        after.blockers.push(blocker("worker-2"));
        after.finding.about = FindingScope::Lock(ZnodePath::parse("/other").unwrap());
        after.announced_findings.push(after.finding.clone());
        after.finding.severity = Severity::Critical;
        after.muted_until = Some(Timestamp(i64::MAX));

        let [before, after] = [alerts(&[&before]), alerts(&[&after])];
        assert_eq!(states(&after), [("warning", true)]);
        assert_eq!(after[0].labels, before[0].labels);
        assert_eq!(after[0].annotations["blocker"], "worker-2");
    }

    #[test]
    fn escalation_adds_an_alert_and_both_resolve() {
        let mut record = announced(Severity::Warn, true);
        record.finding.severity = Severity::Critical;
        record.announced = Some(Severity::Critical);
        let both = |is_firing| [("critical", is_firing), ("warning", is_firing)];
        assert_eq!(states(&alerts(&[&record])), both(true));

        record.until = Some(Timestamp(5_000));
        assert_eq!(states(&alerts(&[&record])), both(false));

        record.is_resolution_withheld = true;
        assert_eq!(states(&alerts(&[&record])), both(true));

        let at_once = announced(Severity::Critical, true);
        assert_eq!(states(&alerts(&[&at_once])), [("critical", true)]);
    }

    #[test]
    fn ended_incident_does_not_resolve_an_open_one() {
        let open = announced(Severity::Warn, true);
        let ended = announced(Severity::Warn, false);
        for records in [[&open, &ended], [&ended, &open]] {
            assert_eq!(states(&alerts(&records)), [("warning", true)]);
        }

        let mut queue = ended.clone();
        let path = ZnodePath::parse("/locks/a&b").unwrap();
        queue.announced_findings[0].about = FindingScope::Queue(path);
        assert_eq!(
            states(&alerts(&[&open, &queue])),
            [("warning", true), ("warning", false)]
        );
    }

    #[test]
    fn filters_and_rules_apply_to_each_repetition() {
        let record = announced(Severity::Warn, true);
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

    #[test]
    fn resolution_is_repeated_until_the_alert_expires() {
        let minute = |minutes: i64| Timestamp(minutes * 60_000);
        let count = |selection: &mut Selection, record: &IncidentRecord, now| {
            let records = [Arc::new(record.clone())];
            selection.select("prod", &records, now).len()
        };
        let ended = announced(Severity::Warn, false);
        let withheld = IncidentRecord {
            is_resolution_withheld: true,
            ..ended.clone()
        };

        let selection = &mut Selection::default();
        assert_eq!(count(selection, &incident(Severity::Warn, true), NOW), 0);
        assert_eq!(count(selection, &ended, minute(9)), 1);
        assert_eq!(count(selection, &ended, minute(11)), 0);

        assert_eq!(count(selection, &withheld, minute(11)), 1);
        assert_eq!(count(selection, &ended, minute(20)), 1);
        assert_eq!(count(selection, &ended, minute(22)), 0);
    }
}
