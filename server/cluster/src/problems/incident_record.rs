//! One occurrence of a problem, as it is saved.

use serde::{Deserialize, Serialize};
use zooscope_protocol::problem::{Cause, Harm, HarmLevel, ProblemClient, ProblemKey};
use zooscope_protocol::redact::{Reader, Redact as _};
use zooscope_protocol::{Finding, SessionId, Severity, Timestamp};

/// An incident as it is saved. Users see it only after redaction. Earlier versions have saved only the fields up to `announced`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentRecord {
    pub id: u64,
    /// The newest finding of its cause at its peak severity.
    pub finding: Finding,
    pub since: Timestamp,
    pub until: Option<Timestamp>,
    pub sessions: Vec<SessionId>,
    pub muted_until: Option<Timestamp>,
    /// The highest severity in its alerts.
    pub announced: Option<Severity>,
    /// The worst finding of each other code and scope that has belonged to it.
    #[serde(default)]
    pub symptoms: Vec<Finding>,
    /// In the order in which they appeared.
    #[serde(default)]
    pub clients: Vec<ProblemClient>,
    /// At its peak.
    #[serde(default)]
    pub harm: Harm,
    /// One finding of each code and scope that its alerts have covered.
    #[serde(default)]
    pub announced_findings: Vec<Finding>,
    /// The earlier incident whose alert it continues.
    #[serde(default)]
    pub announced_as: Option<u64>,
    /// Whether it began soon after an announced incident of the same problem.
    #[serde(default)]
    pub is_flapping: bool,
    /// Whether it has ended, but its receivers were not told yet, because it flaps.
    #[serde(default)]
    pub is_resolution_withheld: bool,
    /// When a user last acted on its znodes.
    #[serde(default)]
    pub acted_at: Option<Timestamp>,
}

impl IncidentRecord {
    /// An open incident that was not announced.
    pub fn new(id: u64, cause: &Cause, since: Timestamp) -> Self {
        let mut record = Self {
            id,
            finding: cause.finding.clone(),
            since,
            until: None,
            sessions: Vec::new(),
            muted_until: None,
            announced: None,
            symptoms: Vec::new(),
            clients: Vec::new(),
            harm: cause.harm,
            announced_findings: Vec::new(),
            announced_as: None,
            is_flapping: false,
            is_resolution_withheld: false,
            acted_at: None,
        };

        record.observe(cause);
        record
    }

    pub fn key(&self) -> ProblemKey {
        ProblemKey::of(&self.finding)
    }

    /// The finding, then its symptoms.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        std::iter::once(&self.finding).chain(&self.symptoms)
    }

    /// The number by which the receivers of alerts know it.
    pub fn alert_id(&self) -> u64 {
        self.announced_as.unwrap_or(self.id)
    }

    /// The end of its mute, unless that has passed.
    pub fn remaining_mute(&self, now: Timestamp) -> Option<Timestamp> {
        self.muted_until.filter(|until| *until > now)
    }

    /// Replaces a hidden cause with its first visible symptom that is a warning or worse. Returns `None` without such a symptom.
    pub fn redacted(&self, reader: &dyn Reader) -> Option<Self> {
        let mut record = self.clone();
        record.symptoms.redact(reader);
        record.announced_findings.redact(reader);
        record.clients.redact(reader);

        let clients = self.clients.iter();
        for hidden in clients.filter(|client| !reader.can_see(&client.znode)) {
            record
                .sessions
                .retain(|session| Some(*session) != hidden.session);
            record.harm.blocked = 0;
        }

        if let Some(finding) = self.finding.clone().redacted(reader) {
            record.finding = finding;
        } else {
            let mut symptoms = record.symptoms.iter();
            let index = symptoms.position(|symptom| symptom.severity >= Severity::Warn)?;
            record.finding = record.symptoms.remove(index);
            record.harm = Harm {
                level: HarmLevel::of(&record.finding),
                blocked: 0,
            };
        }

        Some(record)
    }

    /// Severity, harm, symptoms and clients only grow. Returns whether one of them has; other changes are saved with the next of these.
    pub(super) fn observe(&mut self, cause: &Cause) -> bool {
        let is_worse = cause.finding.severity > self.finding.severity || cause.harm > self.harm;
        let symptom_count = self.symptoms.len();
        self.harm = self.harm.max(cause.harm);

        if cause.finding.severity >= self.finding.severity {
            self.replace_finding(&cause.finding);
        }
        for finding in cause.findings() {
            self.add_symptom(finding);
        }

        let mut has_news = is_worse || self.symptoms.len() != symptom_count;
        for client in &cause.clients {
            has_news |= self.add_client(client);
        }
        has_news
    }

    /// Keeps the peak severity. A finding of another kind becomes a symptom.
    pub(super) fn replace_finding(&mut self, finding: &Finding) {
        let new = Finding {
            severity: finding.severity.max(self.finding.severity),
            ..finding.clone()
        };

        let old = std::mem::replace(&mut self.finding, new);
        self.symptoms
            .retain(|symptom| !is_same_kind(symptom, finding));
        self.add_symptom(&old);
    }

    fn add_symptom(&mut self, finding: &Finding) {
        if is_same_kind(&self.finding, finding) {
            return;
        }

        let has_room = self.symptoms.len() < Cause::MAX_SYMPTOMS;
        let mut symptoms = self.symptoms.iter_mut();
        match symptoms.find(|known| is_same_kind(known, finding)) {
            Some(known) if known.severity < finding.severity => known.clone_from(finding),
            None if has_room => self.symptoms.push(finding.clone()),
            _ => {}
        }
    }

    /// Returns whether the client or its address is new.
    fn add_client(&mut self, client: &ProblemClient) -> bool {
        if let Some(known) = self.clients.iter_mut().find(|known| known.is_same(client)) {
            let has_new_address = known.address.is_none() && client.address.is_some();
            known.is_waiter &= client.is_waiter;
            if has_new_address {
                known.address.clone_from(&client.address);
            }
            return has_new_address;
        }
        if self.clients.len() >= Cause::MAX_CLIENTS {
            return false;
        }

        let has_room = self.sessions.len() < Cause::MAX_CLIENTS;
        let session = client.session;
        let session = session.filter(|session| has_room && !self.sessions.contains(session));
        self.sessions.extend(session);
        self.clients.push(client.clone());
        true
    }
}

/// Whether two findings have the same code and scope.
pub(super) fn is_same_kind(a: &Finding, b: &Finding) -> bool {
    a.code() == b.code() && a.about == b.about
}
