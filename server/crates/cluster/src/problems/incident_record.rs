//! The saved record of an incident, which is one occurrence of a problem.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use zooscope_model::{PathRules, StallPeriod};
use zooscope_protocol::access::redact::{Reader, Redact as _};
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::finding::{Evidence, FindingRole, Harm, HarmLevel};
use zooscope_protocol::history::problem::{
    Blocker, Cause, HoldEnd, ProblemClient, ProblemItem, ProblemKey,
};
use zooscope_protocol::{Finding, FindingCode, SessionId, Severity, Timestamp, ZnodePath};

use super::mute::MuteScope;

const MAX_BLOCKERS: usize = 16;
/// A problem that returns within this time counts as flapping. Its alert then ends only after the
/// problem has been gone for this long.
pub(super) const FLAP_WINDOW_MS: u64 = 10 * 60_000;
/// If two samples are further apart than this, the exact time of a change between them counts as
/// unknown.
pub(super) const MAX_SAMPLE_GAP_MS: u64 = 5_000;

/// The saved form of an incident. It must be redacted before users see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentRecord {
    pub id: u64,
    /// The newest finding of the incident's cause, with the highest severity that it has had. When
    /// the incident ends, `worst_phase` replaces this finding.
    pub finding: Finding,
    pub since: Timestamp,
    pub until: Option<Timestamp>,
    /// When the console last saw the incident's fault. After a crash of the console, this may be up
    /// to a minute too early.
    pub seen_at: Option<Timestamp>,
    /// When the last overdue hold, claim or pause ended. This is set while the incident stays open
    /// in case another one follows.
    pub gone_at: Option<Timestamp>,
    /// Whether an overdue hold, claim or pause closely followed another one. If so, the alert stays
    /// open for a while after the incident has ended, in case the problem comes back again.
    #[serde(default)]
    pub has_recurred: bool,
    /// Whether the incident ended only because the console can no longer see the fault.
    #[serde(default)]
    pub is_unwatched: bool,
    /// Whether the incident ended only because the settings in `rules` changed.
    #[serde(default)]
    pub is_ended_by_setting: bool,
    /// Whether the incident ended only because an operator dismissed it.
    #[serde(default)]
    pub is_dismissed: bool,
    /// Whether the last sample showed the incident's fault, although the model reported no cause.
    #[serde(skip)]
    pub is_persisting: bool,
    /// The settings for each of the incident's [subjects](Self::subjects) at the last sample, or
    /// `None` before the first sample.
    pub rules: Option<Vec<PathRules>>,
    pub sessions: Vec<SessionId>,
    pub muted_until: Option<Timestamp>,
    /// The problem that was muted. The incident may have outgrown it.
    pub mute_scope: Option<MuteScope>,
    /// The other findings that have belonged to the incident. Only the worst finding of each code
    /// and scope is kept.
    pub symptoms: Vec<Finding>,
    /// The symptom that explains the severity of `finding`.
    pub severity_reason: Option<Finding>,
    /// The clients involved, in the order in which they appeared.
    pub clients: Vec<ProblemClient>,
    /// The greatest harm that the incident has caused.
    pub harm: Harm,
    /// When a user last acted on the incident's znodes.
    pub acted_at: Option<Timestamp>,
    /// The holders that have blocked other clients, with the longest hold first.
    pub blockers: Vec<Blocker>,
    /// The finding from the time when the blocker with the longest hold still held its lock. It
    /// replaces `finding` when the incident ends, so that the report describes the fault and not
    /// the waits that followed it.
    pub worst_phase: Option<Finding>,
    pub item: Option<ProblemItem>,
    /// The higher time limit that the console has learned from this incident, if its long durations
    /// turned out to be ordinary. It is `None` while the incident is open.
    pub lesson: Option<Lesson>,
}

impl IncidentRecord {
    /// Creates an open incident for a cause. `seen_at` is not set yet.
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
            is_dismissed: false,
            is_persisting: false,
            rules: None,
            sessions: Vec::new(),
            muted_until: None,
            mute_scope: None,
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

    /// Returns the paths that the incident is about: its lock, queue or directory, or all locks of
    /// a deadlock.
    pub fn subjects(&self) -> impl Iterator<Item = &ZnodePath> {
        self.finding
            .deadlocked_locks()
            .into_iter()
            .chain(self.finding.about.path())
    }

    /// Returns whether the incident ended because the fault really went away.
    pub fn is_resolved(&self) -> bool {
        self.until.is_some()
            && !self.is_unwatched
            && !self.is_ended_by_setting
            && !self.is_dismissed
    }

    /// Returns whether the incident is open, and may never end unless an operator dismisses it.
    pub fn can_dismiss(&self) -> bool {
        self.until.is_none() && (self.is_persisting || self.is_about_event())
    }

    /// Returns whether the incident's finding is still true although the model has forgotten it.
    pub(super) fn outlasts_finding(&self) -> bool {
        self.is_persisting && self.is_about_event()
    }

    fn is_about_event(&self) -> bool {
        self.finding.profile().evidence == Evidence::Event
    }

    /// Returns the incident's main finding, followed by its symptoms.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        std::iter::once(&self.finding).chain(&self.symptoms)
    }

    /// Returns the findings about the incident's own lock, queue, directory or server.
    pub(super) fn own_findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings().filter(|it| it.about == self.finding.about)
    }

    /// Returns the overdue holds, claims or pauses of the incident's own lock or queue that the
    /// console may learn from, or `None` if there were none.
    pub fn stalls(&self) -> Option<StallPeriod<'_>> {
        let period = self.since..=self.seen_at.unwrap_or(self.since);
        StallPeriod::new(self.own_findings(), period)
    }

    /// Returns the name of the client, item or server that causes the incident. If clients wait for
    /// a lock, that is the [holder](Self::holder).
    pub fn blocker(&self) -> Option<String> {
        let named = self.finding.blocker();
        named.or_else(|| Some(self.holder()?.client.label()))
    }

    /// The holder that blocks clients now, or else the one with the longest hold.
    pub fn holder(&self) -> Option<&Blocker> {
        let present = self.blockers.iter().find(|blocker| blocker.end.is_none());
        present.or(self.blockers.first())
    }

    /// If the incident ended while the console had no live data, returns the earliest possible time
    /// of its end. The real end lies between that time and `until`.
    pub fn ended_after(&self) -> Option<Timestamp> {
        let until = self.until.filter(|_| self.is_resolved())?;
        self.seen_at
            .filter(|seen| seen.millis_until(until) > MAX_SAMPLE_GAP_MS)
    }

    /// Returns when the incident's mute ends, or `None` if it is not muted at `now`.
    pub fn remaining_mute(&self, now: Timestamp) -> Option<Timestamp> {
        self.covering_mute().filter(|until| *until > now)
    }

    /// Returns the end of the incident's mute, unless the incident has turned into a worse problem
    /// of another type.
    pub fn covering_mute(&self) -> Option<Timestamp> {
        let covers = |muted: MuteScope| muted.covers(self.scope());
        self.muted_until
            .filter(|_| self.mute_scope.is_none_or(covers))
    }

    /// Returns the scope of a mute that begins now.
    pub(super) fn scope(&self) -> MuteScope {
        MuteScope::new(
            &self.finding,
            self.severity_reason.as_ref(),
            self.harm.level,
        )
    }

    /// Takes over the mute of an earlier incident, unless the incident's own mute lasts longer.
    pub(super) fn inherit_mute(&mut self, earlier: &Self, now: Timestamp) {
        if earlier.muted_until > self.muted_until.max(Some(now)) {
            self.muted_until = earlier.muted_until;
            self.mute_scope = earlier.mute_scope;
        }
    }

    /// Returns a copy that is redacted for a reader. If the cause is hidden, the first visible
    /// symptom that is at least a warning takes its place. Without such a symptom, the result is
    /// `None`.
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

    /// Merges the cause from the current sample into the incident. Severity, harm, symptoms and
    /// clients only ever grow.
    ///
    /// Returns whether the incident has changed enough to be saved. Minor changes are saved along
    /// with the next such change.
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
            // Don't add clients that acquire the lock after the blocker is gone, because they are
            // not to blame.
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

    /// Adds a blocker or updates a known one. Returns whether the blocker is new, blocks more
    /// clients than before, or has a new name.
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
            // Always make room for a new hold. It is still short, but may become the longest.
            self.blockers.truncate(MAX_BLOCKERS - 1);
            self.blockers.push(blocker.clone());
        }

        self.blockers
            .sort_by_key(|blocker| Reverse(blocker.held_ms()));
        has_news
    }

    /// Updates `worst_phase`. It follows the current finding for as long as the blocker with the
    /// longest hold is present, but a milder finding of another kind does not replace it.
    fn follow_worst_phase(&mut self, cause: &Cause) {
        // If a server was lost, the ended incident should report that loss. The server's lag while
        // it recovers is a later finding, but only a consequence.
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

    /// Ends the incident, and restores the finding from its worst phase. Any waits that were seen
    /// after the fix are only consequences.
    pub(super) fn close(&mut self, until: Timestamp) {
        self.until = Some(until);
        self.gone_at = None;
        self.is_persisting = false;
        for blocker in &mut self.blockers {
            blocker.end.get_or_insert(HoldEnd::NotSeen);
        }
        self.restore_worst_phase();
    }

    /// Makes `worst_phase` the main finding, unless the incident has since turned into another
    /// problem.
    pub(super) fn restore_worst_phase(&mut self) {
        let worst = self.worst_phase.take();
        if let Some(worst) = worst.filter(|worst| ProblemKey::of(worst) == self.key()) {
            self.replace_finding(&worst);
        }
    }

    /// Replaces the main finding, but keeps the peak severity. If the old finding is of another
    /// kind, it becomes a symptom.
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

    /// Adds a client or updates a known one, which keeps its original role. Returns whether the
    /// client, its address or its name is new.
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

/// Updates the name and the location of a client that the incident already lists, if the current
/// sample (`now`) has better ones. Returns whether anything was updated.
///
/// A client's name can be taken from another znode in which the client registers itself, and that
/// znode may appear only after the client has begun to wait for the lock. Likewise, the pod or host
/// behind its address may be found only later.
fn rename(known: &mut ProblemClient, now: &ProblemClient) -> bool {
    // A sample without a location does not replace a known pod or host. Such a sample is normal
    // after the console restarts, because a pod that has ended cannot be looked up again. If a pod
    // or host turns out to be wrong, the sample does have a location, but one without a name, and
    // that replaces the known one.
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

/// Returns whether a finding is about a *stall*: a single overdue hold, claim or pause. The end of
/// a stall does not show that the problem is over, because the next one may be overdue too.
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
