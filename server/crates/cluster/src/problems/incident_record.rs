//! One occurrence of a problem, as it is saved.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use zooscope_model::{PathRules, StallPeriod};
use zooscope_protocol::access::redact::{Reader, Redact as _};
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::finding::{FindingRole, Harm, HarmLevel};
use zooscope_protocol::history::problem::{
    Blocker, Cause, HoldEnd, ProblemClient, ProblemItem, ProblemKey,
};
use zooscope_protocol::{Finding, FindingCode, SessionId, Severity, Timestamp, ZnodePath};

const MAX_BLOCKERS: usize = 16;
/// A problem that returns within this time flaps. Its alert ends only after it has been gone for as long.
pub(super) const FLAP_WINDOW_MS: u64 = 10 * 60_000;
/// What has changed after a longer time without a sample has no exact time.
pub(super) const MAX_SAMPLE_GAP_MS: u64 = 5_000;

/// An incident as it is saved. Users see it only after redaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentRecord {
    pub id: u64,
    /// The newest finding of its cause at its peak severity. After its end, the finding about its worst blocker.
    pub finding: Finding,
    pub since: Timestamp,
    pub until: Option<Timestamp>,
    /// When the console last saw its cause. After a crash, it may be a minute too early.
    pub seen_at: Option<Timestamp>,
    /// When its last overdue hold, claim or pause ended, while it stays open in case another follows.
    pub gone_at: Option<Timestamp>,
    /// One of its overdue holds, claims or pauses has closely followed another. Its alert then ends like that of a problem that flaps.
    #[serde(default)]
    pub has_recurred: bool,
    /// It has ended only because the console can no longer see its fault.
    #[serde(default)]
    pub is_unwatched: bool,
    /// It has ended only because `rules` have changed.
    #[serde(default)]
    pub is_ended_by_setting: bool,
    /// What the settings said about each of its [subjects](Self::subjects) at the last sample. `None` before the first one.
    pub rules: Option<Vec<PathRules>>,
    pub sessions: Vec<SessionId>,
    pub muted_until: Option<Timestamp>,
    /// The worst finding of each other code and scope that has belonged to it.
    pub symptoms: Vec<Finding>,
    /// The symptom that explains the severity of `finding`.
    pub severity_reason: Option<Finding>,
    /// In the order in which they appeared.
    pub clients: Vec<ProblemClient>,
    /// At its peak.
    pub harm: Harm,
    /// When a user last acted on its znodes.
    pub acted_at: Option<Timestamp>,
    /// The longest hold first.
    pub blockers: Vec<Blocker>,
    /// While it is open, the finding from the time of its worst blocker.
    pub worst_phase: Option<Finding>,
    pub item: Option<ProblemItem>,
    /// The limit that it has raised. `None` while it is open.
    pub lesson: Option<Lesson>,
}

impl IncidentRecord {
    /// It is open, and has not been seen in a sample yet.
    pub fn new(id: u64, cause: &Cause, since: Timestamp) -> Self {
        let mut record = Self {
            id,
            finding: cause.finding.clone(),
            since,
            until: None,
            seen_at: None,
            gone_at: None,
            has_recurred: false,
            is_unwatched: false,
            is_ended_by_setting: false,
            rules: None,
            sessions: Vec::new(),
            muted_until: None,
            symptoms: Vec::new(),
            severity_reason: None,
            clients: Vec::new(),
            harm: cause.harm,
            acted_at: None,
            blockers: Vec::new(),
            worst_phase: None,
            item: None,
            lesson: None,
        };

        record.observe(cause);
        record
    }

    pub fn key(&self) -> ProblemKey {
        ProblemKey::of(&self.finding)
    }

    /// Its lock, queue or directory, or the locks of its deadlock.
    pub fn subjects(&self) -> impl Iterator<Item = &ZnodePath> {
        self.finding
            .deadlocked_locks()
            .into_iter()
            .chain(self.finding.about.path())
    }

    /// Whether it has ended because its fault has.
    pub fn is_resolved(&self) -> bool {
        self.until.is_some() && !self.is_unwatched && !self.is_ended_by_setting
    }

    /// The finding, then its symptoms.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        std::iter::once(&self.finding).chain(&self.symptoms)
    }

    /// `None` unless its own lock or queue had holds, claims or pauses from which the console may learn.
    pub fn stalls(&self) -> Option<StallPeriod<'_>> {
        let own = self.findings().filter(|it| it.about == self.finding.about);
        StallPeriod::new(own, self.since..=self.seen_at.unwrap_or(self.since))
    }

    /// The name of the client, item or server that causes it. For a wait, that is its [holder](Self::holder).
    pub fn blocker(&self) -> Option<String> {
        let named = self.finding.blocker();
        named.or_else(|| Some(self.holder()?.client.label()))
    }

    /// The holder that blocks clients now, or else the one with the longest hold.
    pub fn holder(&self) -> Option<&Blocker> {
        let present = self.blockers.iter().find(|blocker| blocker.end.is_none());
        present.or(self.blockers.first())
    }

    /// Set if it ended while the console had no live data: between this time and `until`.
    pub fn ended_after(&self) -> Option<Timestamp> {
        let until = self.until.filter(|_| self.is_resolved())?;
        self.seen_at
            .filter(|seen| seen.millis_until(until) > MAX_SAMPLE_GAP_MS)
    }

    /// The end of its mute, unless that has passed.
    pub fn remaining_mute(&self, now: Timestamp) -> Option<Timestamp> {
        self.muted_until.filter(|until| *until > now)
    }

    /// Replaces a hidden cause with its first visible symptom that is a warning or worse. Returns `None` without such a symptom.
    pub fn redacted(&self, reader: &dyn Reader) -> Option<Self> {
        let mut record = self.clone();
        record.symptoms.redact(reader);
        record.severity_reason = record
            .severity_reason
            .and_then(|finding| finding.redacted(reader));
        record.clients.redact(reader);
        record.blockers.redact(reader);
        record.worst_phase = record
            .worst_phase
            .and_then(|finding| finding.redacted(reader));
        record.item = record.item.and_then(|item| item.redacted(reader));

        let clients = self.clients.iter();
        for hidden in clients.filter(|client| !reader.can_see(&client.znode)) {
            record
                .sessions
                .retain(|session| Some(*session) != hidden.session);
            record.harm.blocked = 0;
            record
                .blockers
                .iter_mut()
                .for_each(|blocker| blocker.blocked = 0);
        }

        if let Some(finding) = self.finding.clone().redacted(reader) {
            record.finding = finding;
        } else {
            let mut symptoms = record.symptoms.iter();
            let index = symptoms.position(|symptom| symptom.severity >= Severity::Warn)?;
            record.finding = record.symptoms.remove(index);
            record.blockers.clear();
            record.severity_reason = None;
            record.worst_phase = None;
            record.lesson = None;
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
            self.severity_reason = cause.finding.severity_reason(&cause.symptoms).cloned();
        }
        for finding in cause.findings() {
            self.add_symptom(finding);
        }

        let was_gone = self.gone_at.take().is_some();
        self.has_recurred |= was_gone && cause.finding.began() > Some(self.since);

        let mut has_news = is_worse || was_gone || self.symptoms.len() != symptom_count;
        for client in &cause.clients {
            // Those that get the lock after the fix are not to blame.
            let is_successor =
                !client.is_waiter && cause.blockers.is_empty() && !self.blockers.is_empty();
            has_news |= !is_successor && self.add_client(client);
        }
        for blocker in &cause.blockers {
            has_news |= self.add_blocker(blocker);
        }
        self.follow_worst_phase(cause);

        if cause.item.is_some() {
            has_news |= self.item.is_none();
            self.item.clone_from(&cause.item);
        }
        has_news
    }

    /// Returns whether the hold is new or blocks more clients.
    fn add_blocker(&mut self, blocker: &Blocker) -> bool {
        let mut clients = self.clients.iter_mut();
        if let Some(client) = clients.find(|client| client.is_same(&blocker.client)) {
            client.is_waiter = false;
        }

        let mut has_news = true;
        if let Some(known) = self
            .blockers
            .iter_mut()
            .find(|known| known.is_same(blocker))
        {
            has_news = blocker.blocked > known.blocked;
            known.blocked = known.blocked.max(blocker.blocked);
            known.until = known.until.max(blocker.until);
            has_news |= rename(&mut known.client, &blocker.client);
            if blocker.client.address.is_some() {
                known.client.address.clone_from(&blocker.client.address);
            }
        } else {
            // A new hold is short, but may become the longest.
            self.blockers.truncate(MAX_BLOCKERS - 1);
            self.blockers.push(blocker.clone());
        }

        self.blockers
            .sort_by_key(|blocker| Reverse(blocker.held_ms()));
        has_news
    }

    fn follow_worst_phase(&mut self, cause: &Cause) {
        // A server lags while it recovers.
        if cause.finding.profile().role == FindingRole::LostServer {
            self.worst_phase = Some(cause.finding.clone());
        }

        let Some(worst) = self.blockers.first() else {
            return;
        };

        let is_present = cause.blockers.iter().any(|blocker| blocker.is_same(worst));
        let is_as_bad = self.worst_phase.as_ref().is_none_or(|old| {
            old.severity <= cause.finding.severity || is_same_kind(old, &cause.finding)
        });
        if is_present && is_as_bad {
            self.worst_phase = Some(cause.finding.clone());
        }
    }

    /// Ends it. The waits after the fix are only consequences, so the finding of its worst phase returns.
    pub(super) fn close(&mut self, until: Timestamp) {
        self.until = Some(until);
        self.gone_at = None;
        for blocker in &mut self.blockers {
            blocker.end.get_or_insert(HoldEnd::NotSeen);
        }
        self.restore_worst_phase();
    }

    pub(super) fn restore_worst_phase(&mut self) {
        let worst = self.worst_phase.take();
        if let Some(worst) = worst.filter(|worst| ProblemKey::of(worst) == self.key()) {
            self.replace_finding(&worst);
        }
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

    /// A client keeps its first role. Returns whether the client or its address is new.
    fn add_client(&mut self, client: &ProblemClient) -> bool {
        if let Some(known) = self.clients.iter_mut().find(|known| known.is_same(client)) {
            let has_new_address = client.address.is_some() && client.address != known.address;
            if has_new_address {
                known.address.clone_from(&client.address);
            }
            return rename(known, client) || has_new_address;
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

/// A client may register after it has queued, or be located, and then has a better name. Returns whether the name has changed.
fn rename(known: &mut ProblemClient, now: &ProblemClient) -> bool {
    // After a restart of the console, a pod that has ended cannot be found again. A wrong name is withdrawn by a location without one.
    let known_name = known.location.as_ref().and_then(|location| location.name());
    let has_lost_location = known_name.is_some() && now.location.is_none();
    let has_new_location = now.location.is_some() && now.location != known.location;
    let has_registered = known.name != now.name && !now.name_sources.paths().is_empty();

    let is_better =
        known.znode == now.znode && !has_lost_location && (has_new_location || has_registered);
    if is_better {
        known.name.clone_from(&now.name);
        known.name_sources.clone_from(&now.name_sources);
        known.location.clone_from(&now.location);
    }
    is_better
}

/// Whether a finding is about one overdue hold, claim or pause. Its end does not show that the next one will be in time.
pub(super) fn is_stall(finding: &Finding) -> bool {
    matches!(
        finding.code(),
        FindingCode::HeldLong
            | FindingCode::HeldLongOrElection
            | FindingCode::TakenLong
            | FindingCode::NoConsumer
    )
}

/// Whether two findings have the same code and scope.
pub(super) fn is_same_kind(a: &Finding, b: &Finding) -> bool {
    a.code() == b.code() && a.about == b.about
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ZnodePath;
    use zooscope_protocol::fact::NameSources;
    use zooscope_protocol::tree::location::{AddressSource, Location};

    use super::*;

    #[test]
    fn name_stays_unless_it_is_withdrawn() {
        let location = |host: Option<&str>| Location {
            address: [10, 0, 0, 7].into(),
            source: AddressSource::Znode,
            znode: ZnodePath::root(),
            host: host.map(str::to_owned),
            pod: None,
        };
        let client = |name: &str, location: Option<Location>| ProblemClient {
            znode: ZnodePath::root(),
            session: Some(SessionId(1)),
            name: Some(name.to_owned()),
            name_sources: NameSources::default(),
            address: None,
            location: location.map(Box::new),
            is_waiter: false,
        };
        let mut known = client("app7", Some(location(Some("app7"))));

        assert!(!rename(&mut known, &client("10.0.0.7", None)));
        assert_eq!(known.label(), "app7");

        let withdrawn = client("10.0.0.7", Some(location(None)));
        assert!(rename(&mut known, &withdrawn));
        assert_eq!(known, withdrawn);
    }
}
