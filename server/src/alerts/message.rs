//! A notification about an alert, and its body for a webhook or Slack.

use serde::{Deserialize, Serialize};
use zooscope_cluster::Alert;
use zooscope_protocol::access::redact::{Reader, Redact as _};
use zooscope_protocol::api::link::{Link, LinkClient, LinkTemplate, Period, links};
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::finding::Explanation;
use zooscope_protocol::history::problem::{
    Blocker, DISMISSED, ENDED_BY_SETTING, ProblemClient, ProblemKey,
};
use zooscope_protocol::text::escape::escape_invisible;
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, FindingScope, Severity, TeamNote, Timestamp, ZnodePath,
};

use super::is_own_problem;
use crate::clock;

const MAX_CLIENTS: usize = 10;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    #[default]
    Json,
    Slack,
    Alertmanager,
}

/// The targets of the links in an alert.
#[derive(Debug, Clone)]
pub struct Addresses {
    /// The address of the console.
    pub public_url: String,
    /// Whether other consoles send to the same receivers.
    pub is_in_group: bool,
    pub links: Vec<LinkTemplate>,
}

/// The news that an alert has opened, escalated or ended. It holds only facts, and its text is made
/// when it is sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Notification {
    pub(super) event: Event,
    pub(super) cluster: String,
    pub(super) incident: u64,
    /// The number of a later incident that continues the alert of `incident`, if there is one.
    continued_by: Option<u64>,
    /// The type of the problem, or `None` if the console has lost its record of the alert.
    code: Option<FindingCode>,
    pub(super) severity: Severity,
    /// The finding that caused the incident, or `None` if it is hidden from the receiver.
    pub(super) finding: Option<Finding>,
    /// The finding with which the alert began, if the incident has since become another problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_finding: Option<Finding>,
    /// The symptom that explains the severity of the incident, if the cause alone does not.
    severity_reason: Option<Finding>,
    pub(super) clients: Vec<ProblemClient>,
    /// The blocker of a problem that is about one lock.
    holder: Option<Blocker>,
    pub(super) since: Timestamp,
    /// The end of the incident, or `None` while it is open.
    pub(super) until: Option<Timestamp>,
    ended_after: Option<Timestamp>,
    lesson: Option<Lesson>,
    /// The time at which the notification was created. Durations in its text are measured up to
    /// this time, however late it is delivered.
    pub(super) raised_at: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Event {
    Opened,
    Escalated,
    Resolved,
    /// The alert has ended only because the console can no longer observe the problem.
    Unwatched,
    EndedBySetting,
    Dismissed,
}

/// The content of an alert. It is the body in the format `json`.
#[derive(Debug, Serialize)]
pub(super) struct Message<'a> {
    event: Event,
    pub(super) cluster: &'a str,
    pub(super) incident: u64,
    /// The key of the problem with which the alert began. It is the same in all its messages.
    problem: Option<ProblemKey>,
    /// In a group, the address of the console whose own problem this is. The same problem of
    /// another console has the same key.
    #[serde(skip_serializing_if = "Option::is_none")]
    console: Option<String>,
    pub(super) title: String,
    /// The type of the problem, `test` or `unknown`.
    #[serde(rename = "type")]
    pub(super) code: &'static str,
    pub(super) severity: Severity,
    about: Option<FindingScope>,
    pub(super) sentence: String,
    /// The explanation of this type of problem. It is included only while the incident is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) explanation: Option<Explanation>,
    clients: &'a [ProblemClient],
    #[serde(skip_serializing_if = "Option::is_none")]
    fact: Option<&'a FindingFact>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) note: Option<&'a TeamNote>,
    pub(super) since: Timestamp,
    until: Option<Timestamp>,
    /// If the incident ended while the console had no live data, its end lies between this time and
    /// `until`.
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_after: Option<Timestamp>,
    /// The time limit that the console has raised after this incident, because it has learned that
    /// such durations are normal here. Only the message about the end of an incident can have this
    /// field.
    #[serde(skip_serializing_if = "Option::is_none")]
    lesson: Option<Lesson>,
    pub(super) url: String,
    pub(super) links: Vec<Link>,
}

impl Notification {
    /// Creates a notification about the newest incident of an alert, redacted for the reader.
    pub(super) fn new(cluster: &str, alert: &Alert, reader: &dyn Reader, now: Timestamp) -> Self {
        let visible = alert.incident.redacted(reader);
        let incident = visible.as_ref().unwrap_or(&alert.incident);
        let holder = incident.holder().filter(|_| incident.finding.has_holders());
        let first = alert.identity(reader).map(|(first, _)| first);

        let notification = Self {
            event: match incident.until {
                None => Event::Opened,
                Some(_) if incident.is_unwatched => Event::Unwatched,
                Some(_) if incident.is_ended_by_setting => Event::EndedBySetting,
                Some(_) if incident.is_dismissed => Event::Dismissed,
                Some(_) => Event::Resolved,
            },
            cluster: cluster.to_owned(),
            incident: alert.record.id,
            continued_by: (incident.id != alert.record.id).then_some(incident.id),
            code: Some(incident.finding.code()),
            severity: alert
                .identity(reader)
                .map_or(alert.record.severity, |(_, severity)| severity),
            finding: Some(incident.finding.clone()),
            first_finding: first
                .filter(|first| ProblemKey::of(first) != incident.key())
                .cloned(),
            severity_reason: incident.severity_reason.clone(),
            clients: incident.clients.iter().take(MAX_CLIENTS).cloned().collect(),
            holder: holder.cloned(),
            since: incident.since,
            until: incident.until,
            ended_after: incident.ended_after(),
            lesson: incident.lesson,
            raised_at: now,
        };
        notification.redacted(reader)
    }

    /// Creates the ending for an alert of which the console has no record, for example because its
    /// file was damaged.
    pub(super) fn of_lost_alert(
        cluster: &str,
        id: u64,
        severity: Severity,
        now: Timestamp,
    ) -> Self {
        Self {
            event: Event::Unwatched,
            cluster: cluster.to_owned(),
            incident: id,
            continued_by: None,
            code: None,
            severity,
            finding: None,
            first_finding: None,
            severity_reason: None,
            clients: Vec::new(),
            holder: None,
            since: now,
            until: Some(now),
            ended_after: None,
            lesson: None,
            raised_at: now,
        }
    }

    pub(super) fn with_event(self, event: Event) -> Self {
        Self { event, ..self }
    }

    /// Returns the cluster and the number of the alert.
    pub(super) fn alert(&self) -> (String, u64) {
        (self.cluster.clone(), self.incident)
    }

    /// Whether both are the same notification, however they are redacted.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        (self.incident, self.event, self.raised_at)
            == (other.incident, other.event, other.raised_at)
            && self.cluster == other.cluster
    }

    /// Returns the finding whose key identifies the alert for a receiver.
    fn identity(&self) -> Option<&Finding> {
        self.first_finding.as_ref().or(self.finding.as_ref())
    }

    /// Returns the key of the problem, if this is an ending that names one.
    pub(super) fn ended_problem(&self) -> Option<String> {
        let finding = self.until.and(self.identity())?;
        Some(ProblemKey::of(finding).0)
    }

    /// Redacts the notification. If the incident is hidden, all details are removed but the
    /// notification remains, because a receiver that got the opening earlier still needs the
    /// ending.
    pub(super) fn redacted(mut self, reader: &dyn Reader) -> Self {
        self.finding = self.finding.and_then(|finding| finding.redacted(reader));
        self.first_finding = self
            .first_finding
            .and_then(|finding| finding.redacted(reader));
        self.severity_reason = self
            .severity_reason
            .and_then(|finding| finding.redacted(reader));
        self.clients.redact(reader);
        self.holder = self.holder.and_then(|holder| holder.redacted(reader));
        if self.finding.is_none() {
            self.clients.clear();
            self.holder = None;
            self.severity_reason = None;
            self.lesson = None;
        }

        self
    }

    /// Fills in the link templates for the holder, or without a holder for the clients that are not
    /// waiters. The notification must already be redacted.
    fn links(&self, templates: &[LinkTemplate]) -> Vec<Link> {
        let Some(finding) = &self.finding else {
            return Vec::new();
        };

        let suspects = self.clients.iter().filter(|client| !client.is_waiter);
        let clients: Vec<LinkClient> = match &self.holder {
            Some(holder) => vec![(&holder.client).into()],
            None => suspects.map(LinkClient::from).collect(),
        };

        // The links cover the time from the start of the hold, the finding or the incident,
        // whichever was first.
        let held_since = self.holder.as_ref().map(|holder| holder.since);
        let starts = [held_since, finding.began(), Some(self.since)];
        let began = starts.into_iter().flatten().min();
        let period = Period::around(began, self.until.unwrap_or(self.raised_at));

        links(templates, &self.cluster, &clients, period)
    }

    fn opening(&self, finding: &Finding) -> String {
        let findings = std::iter::once(finding).chain(&self.severity_reason);
        let sentences: Vec<String> = findings
            .map(|finding| finding.sentence_at(self.raised_at))
            .collect();
        sentences.join(" ")
    }

    fn resolution(&self, finding: &Finding) -> String {
        let sentence = finding.past_sentence_with(self.holder.as_ref());
        let gap = self.ended_after.zip(self.until).map(|(after, until)| {
            format!("It ended between {after:#} and {until:#}, while the console had no live data.")
        });
        let lesson = self.lesson.as_ref().map(Lesson::sentence);

        let sentences: Vec<String> = [Some(sentence), gap, lesson]
            .into_iter()
            .flatten()
            .collect();
        sentences.join(" ")
    }

    /// Turns the notification into the message that is sent, with its title, sentence and links.
    pub(super) fn message(&self, addresses: &Addresses) -> Message<'_> {
        let finding = self.finding.as_ref();
        let about = finding.map(|finding| finding.about.clone());
        let identity = self.identity();
        let event = self.event;

        let sentence = match finding {
            _ if event == Event::Unwatched => {
                "Zooscope can no longer watch this problem, so it may still exist.".to_owned()
            }
            _ if event == Event::EndedBySetting => ENDED_BY_SETTING.to_owned(),
            _ if event == Event::Dismissed => DISMISSED.to_owned(),
            Some(finding) if event == Event::Resolved => self.resolution(finding),
            Some(finding) => self.opening(finding),
            None => "A rule now hides the details of this incident.".to_owned(),
        };
        let title = finding.map_or_else(|| format!("Incident {}", self.incident), Finding::title);

        Message {
            event,
            cluster: &self.cluster,
            incident: self.incident,
            code: self.code.map_or("unknown", Into::into),
            severity: self.severity,
            url: incident_link(
                &addresses.public_url,
                &self.cluster,
                self.continued_by.unwrap_or(self.incident),
            ),
            links: self.links(&addresses.links),
            problem: identity.map(ProblemKey::of),
            console: (addresses.is_in_group && identity.is_some_and(is_own_problem))
                .then(|| addresses.public_url.clone()),
            clients: &self.clients,
            about,
            sentence,
            explanation: self
                .code
                .filter(|_| self.until.is_none())
                .map(|code| finding.map_or_else(|| code.explanation(), Finding::explanation)),
            fact: finding.and_then(|finding| finding.statement.fact()),
            note: finding.and_then(|finding| finding.note.as_deref()),
            since: self.since,
            until: self.until,
            ended_after: self.ended_after,
            lesson: self.lesson,
            title,
        }
    }
}

impl<'a> Message<'a> {
    pub(super) fn test(cluster: &'a str, public_url: &str) -> Self {
        let about = FindingScope::Directory(ZnodePath::root());
        Self {
            event: Event::Opened,
            cluster,
            incident: 0,
            code: "test",
            severity: Severity::Info,
            url: problem_link(public_url, cluster, None),
            links: Vec::new(),
            problem: None,
            console: None,
            clients: &[],
            title: "Test".to_owned(),
            about: Some(about),
            sentence: "This is a test. Nothing is wrong.".to_owned(),
            explanation: None,
            fact: None,
            note: None,
            since: clock::now(),
            until: None,
            ended_after: None,
            lesson: None,
        }
    }

    /// Returns the request body for a webhook or Slack. Alertmanager does not use this, because it
    /// gets all open alerts instead of one message.
    pub(super) fn body(&self, format: Format) -> String {
        if format == Format::Slack {
            return serde_json::json!({ "text": self.slack_text() }).to_string();
        }

        // A struct of strings and numbers can always be serialized.
        serde_json::to_string(self).unwrap_or_default()
    }

    fn slack_text(&self) -> String {
        // Texts are escaped, because otherwise a client named `<!channel>` could notify a whole
        // channel.
        let escape = |text: &str| {
            let text = escape_invisible(text);
            text.replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;")
        };

        let state = match (self.event, self.severity) {
            (Event::Resolved, _) => ":large_green_circle: *Resolved",
            (Event::Unwatched, _) => ":white_circle: *No longer watched",
            (Event::EndedBySetting, _) => ":white_circle: *Ended by a setting",
            (Event::Dismissed, _) => ":white_circle: *Dismissed",
            (Event::Escalated, _) => ":red_circle: *Now critical",
            (Event::Opened, Severity::Critical) => ":red_circle: *Critical",
            (Event::Opened, Severity::Warn) => ":large_orange_circle: *Warning",
            (Event::Opened, Severity::Info) => ":large_blue_circle: *Info",
        };
        let title = escape(&format!("{} ({})", self.title, self.cluster));
        let note = self
            .note
            .map(|note| format!("Note: {}\n", escape(&note.to_string())));
        let note = note.unwrap_or_default();
        let names: Vec<String> = self.clients.iter().map(ProblemClient::label).collect();
        let clients = if names.is_empty() {
            String::new()
        } else {
            format!("Clients: {}\n", escape(&names.join(", ")))
        };

        let links: String = self
            .links
            .iter()
            .map(|link| format!(" · <{}|{}>", escape(&link.url), escape(&link.label())))
            .collect();

        format!(
            "{state}: {title}*\n{}\n{clients}{note}<{}|Open in Zooscope>{links}",
            escape(&self.sentence),
            self.url
        )
    }
}

/// Returns the URL of the page of one incident. It keeps showing that incident even if the problem
/// returns.
pub fn incident_link(public_url: &str, cluster: &str, incident: u64) -> String {
    format!("{public_url}/c/{cluster}/incident?id={incident}")
}

/// Returns the URL of the page of a problem, or without a key the URL of the list of all problems.
pub fn problem_link(public_url: &str, cluster: &str, key: Option<&ProblemKey>) -> String {
    let Some(key) = key else {
        return format!("{public_url}/c/{cluster}/problems");
    };

    let url = format!("{public_url}/c/{cluster}/problem");
    reqwest::Url::parse_with_params(&url, [("key", key.as_str())]).map_or(url, String::from)
}
