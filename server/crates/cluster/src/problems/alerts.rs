//! Decides when alerts fire, escalate and end. The alert metric and all receivers only reflect
//! these records, and make no decisions of their own.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zooscope_model::ClusterState;
use zooscope_protocol::access::redact::{Reader, Redact as _};
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::history::problem::{Cause, ProblemKey};
use zooscope_protocol::{Finding, Severity, Timestamp};

use super::incident_record::{FLAP_WINDOW_MS, IncidentRecord, is_same_kind};
use super::incidents::Incidents;

/// How long an ended alert is kept. Prometheus repeats a resolved alert for the same time.
const KEEP_ENDED_MS: u64 = 15 * 60_000;
/// An alert may stay open to see whether a running hold, claim or pause becomes overdue. It then
/// waits this much longer than the time limit, because the finding may need a few samples to
/// appear.
const DETECTION_DELAY_MS: u64 = 10_000;
/// An alert stays open to see whether a running hold, claim or pause becomes overdue, but only if
/// that would happen within this time of its start. With a higher limit, the hold may be ordinary
/// work that takes hours.
const MAX_AWAITED_LIMIT_MS: u64 = 60 * 60_000;
const MAX_FINDINGS: usize = 2 * Cause::MAX_SYMPTOMS;

/// The saved form of an alert. An alert covers one incident, or several incidents of a problem that
/// flaps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertRecord {
    /// The alert's id, which is the number of its first incident.
    pub id: u64,
    /// The number of the alert's newest incident.
    pub incident: u64,
    /// The alert's findings in the order in which they appeared, one for each code and scope. A
    /// filter matches the alert if it matches any of them.
    pub findings: Vec<Finding>,
    /// The alert's severity. It never falls, and does not rise while the incident is muted.
    pub severity: Severity,
    pub state: AlertState,
    /// Whether the alert began within ten minutes of an earlier alert for the same problem, or has
    /// covered several overdue holds, claims or pauses.
    pub is_flapping: bool,
}

/// The state of an alert. Receivers treat both `Firing` and `Cooling` as open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertState {
    Firing,
    /// The incident has ended, but the alert stays open because the problem flaps.
    Cooling,
    Ended {
        at: Timestamp,
    },
}

/// An alert as of the last sample, together with its newest incident. Neither is redacted.
#[derive(Debug, Clone)]
pub struct Alert {
    pub record: Arc<AlertRecord>,
    pub incident: Arc<IncidentRecord>,
    /// Whether the last sample showed the alert's problem, and the incident is not muted. Receivers
    /// are notified of a new or escalated alert only while this is true.
    pub may_page: bool,
}

#[derive(Debug, Default)]
pub(super) struct Alerts {
    by_id: BTreeMap<u64, Alert>,
    /// The ids of the alerts that were changed or removed since the last save.
    pub(super) unsaved: BTreeSet<u64>,
}

impl AlertRecord {
    /// Creates a firing alert for an incident.
    pub fn new(incident: &IncidentRecord) -> Self {
        Self {
            id: incident.id,
            incident: incident.id,
            findings: incident.findings().cloned().collect(),
            severity: incident.finding.severity,
            state: AlertState::Firing,
            is_flapping: false,
        }
    }

    pub(super) fn redacted(&self, reader: &dyn Reader) -> Self {
        let mut record = self.clone();
        record.findings.redact(reader);
        record
    }
}

impl Alert {
    /// Returns when the alert ended, or `None` while it is open.
    pub fn ended_at(&self) -> Option<Timestamp> {
        match self.record.state {
            AlertState::Ended { at } => Some(at),
            AlertState::Firing | AlertState::Cooling => None,
        }
    }

    /// Returns the finding that gives the alert its labels, and the alert's severity. Both ignore
    /// findings that are hidden from the reader. Returns `None` if the whole alert is hidden.
    pub fn identity(&self, reader: &dyn Reader) -> Option<(&Finding, Severity)> {
        let counts = |finding: &&Finding| is_serious(finding) && finding.is_visible_to(reader);
        let first = self.record.findings.iter().find(counts)?;

        if self.incident.finding.is_visible_to(reader) {
            return Some((first, self.record.severity));
        }

        // The cause is hidden from the reader, so the severity must not exceed that of the first
        // visible, serious symptom.
        let symptom = self.incident.symptoms.iter().find(counts)?;
        Some((first, self.record.severity.min(symptom.severity)))
    }

    /// Returns whether this alert is about the problem `key`. The alert's first finding counts as
    /// well as its newest incident, because a recurring deadlock may begin as a plain wait each
    /// time.
    fn is_about(&self, key: &ProblemKey) -> bool {
        let first = self.record.findings.first();
        self.incident.key() == *key || first.is_some_and(|first| ProblemKey::of(first) == *key)
    }

    /// Returns whether the alert's incident ended at least [`FLAP_WINDOW_MS`] before `at`.
    fn has_been_quiet(&self, at: Timestamp) -> bool {
        let until = self.incident.until;
        until.is_some_and(|until| until.millis_until(at) >= FLAP_WINDOW_MS)
    }

    /// Raises the alert's severity to that of its incident, and adds the incident's new findings.
    /// Returns whether the alert has changed.
    fn escalate(&mut self) -> bool {
        let severity = self.incident.finding.severity;
        let mut has_changed = severity > self.record.severity;
        if has_changed {
            Arc::make_mut(&mut self.record).severity = severity;
        }

        for finding in self.incident.findings() {
            // A known finding of the same kind is replaced only if it was not serious and the new
            // one is.
            let known = &self.record.findings;
            let is_covered = known
                .iter()
                .any(|old| is_same_kind(old, finding) && (is_serious(old) || !is_serious(finding)));

            if known.len() < MAX_FINDINGS && !is_covered {
                let known = &mut Arc::make_mut(&mut self.record).findings;
                known.retain(|old| !is_same_kind(old, finding));
                known.push(finding.clone());
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns whether the alert should stay open because the problem may be about to return. That
    /// is the case if a new hold, claim or pause began soon after the incident ended, is still
    /// running, and is not overdue yet. Waiting for [`FLAP_WINDOW_MS`] is not enough, because its
    /// time limit may be longer.
    ///
    /// The alert does not wait if the console has since learned that such durations are ordinary.
    fn awaits_stall(&self, state: &ClusterState, now: Timestamp) -> bool {
        let lesson = self.incident.lesson;
        let is_ordinary_now = lesson.is_some_and(|lesson| lesson.state == LessonState::Learned);
        let stalls = self.incident.stalls().filter(|_| !is_ordinary_now);
        let running = stalls.and_then(|stalls| stalls.running_stall(state));

        running.is_some_and(|stall| {
            !self.has_been_quiet(stall.since)
                && stall.warn_ms <= MAX_AWAITED_LIMIT_MS
                && stall.since.millis_until(now) < stall.warn_ms + DETECTION_DELAY_MS
        })
    }

    /// Returns the state that an open alert should have now.
    ///
    /// An alert fires while its incident is open, and normally ends with it. If the problem keeps
    /// coming back, the alert is `Cooling` instead for as long as one of these holds:
    ///
    /// - The incident ended less than [`FLAP_WINDOW_MS`] ago.
    /// - The problem is back, but has not lasted long enough to be an incident.
    /// - A new hold, claim or pause is running, and may still become overdue.
    fn next_state(
        &self,
        incidents: &Incidents,
        state: Option<&ClusterState>,
        now: Timestamp,
    ) -> AlertState {
        let flaps = self.record.is_flapping || self.incident.has_recurred;

        if self.incident.until.is_none() {
            AlertState::Firing
        } else if flaps
            && self.incident.is_resolved()
            && (!self.has_been_quiet(now)
                || incidents.is_pending(&self.incident.key())
                || state.is_some_and(|state| self.awaits_stall(state, now)))
        {
            AlertState::Cooling
        } else {
            AlertState::Ended { at: now }
        }
    }
}

impl Alerts {
    /// Restores the saved alerts after a restart. An alert whose incident no longer exists is
    /// dropped.
    pub(super) fn load(records: Vec<AlertRecord>, incidents: &Incidents) -> Self {
        let mut alerts = Self::default();
        for record in records {
            let Some(incident) = incidents.get(record.incident) else {
                alerts.unsaved.insert(record.id);
                continue;
            };
            alerts.insert(record, incident);
        }
        alerts
    }

    fn insert(&mut self, record: AlertRecord, incident: &Arc<IncidentRecord>) {
        let alert = Alert {
            record: Arc::new(record),
            incident: incident.clone(),
            may_page: false,
        };
        self.by_id.insert(alert.record.id, alert);
    }

    /// Updates the alerts from the incidents, which must already have been updated for the sample
    /// at `now`. `state` is `None` while there is no live data.
    ///
    /// First each alert gets the current version of its incident. Then each incident that this
    /// sample has shown opens, continues or escalates an alert. Alerts are ended last, so that a
    /// new incident can take over the alert of its problem before that alert ends.
    pub(super) fn update(
        &mut self,
        incidents: &Incidents,
        state: Option<&ClusterState>,
        now: Timestamp,
    ) {
        let mut by_incident = HashMap::new();
        for (id, alert) in &mut self.by_id {
            alert.may_page = false;
            if let Some(incident) = incidents.get(alert.record.incident) {
                alert.incident = incident.clone();
                by_incident.insert(incident.id, *id);
            }
        }

        for incident in incidents
            .open_records()
            .filter(|incident| incident.seen_at == Some(now))
        {
            let own = by_incident.get(&incident.id).copied();
            let id = own.or_else(|| self.continue_alert(incident));
            if incident.remaining_mute(now).is_none() {
                self.page(id.unwrap_or(incident.id), incident);
            }
        }

        self.set_states(|alert| alert.next_state(incidents, state, now));
    }

    /// Attaches a new incident to an open alert for the same problem, and returns the id of that
    /// alert. Such an alert is either cooling, or belongs to a deadlock that has just turned back
    /// into a stuck lock.
    fn continue_alert(&mut self, incident: &Arc<IncidentRecord>) -> Option<u64> {
        let key = incident.key();
        let alert = self.by_id.values_mut().rfind(|alert| {
            alert.ended_at().is_none() && alert.incident.until.is_some() && alert.is_about(&key)
        })?;

        Arc::make_mut(&mut alert.record).incident = incident.id;
        alert.incident = incident.clone();
        self.unsaved.insert(alert.record.id);
        Some(alert.record.id)
    }

    /// Opens or escalates an alert.
    fn page(&mut self, id: u64, incident: &Arc<IncidentRecord>) {
        let is_new = !self.by_id.contains_key(&id);
        if is_new {
            self.insert(AlertRecord::new(incident), incident);
        }

        // Take the alert out of the map, so that it can be changed while the other alerts are
        // searched.
        let Some(mut alert) = self.by_id.remove(&id) else {
            return;
        };

        alert.may_page = true;
        if alert.escalate() || is_new {
            Arc::make_mut(&mut alert.record).is_flapping |= self.has_just_ended(incident);
            self.unsaved.insert(id);
        }
        self.by_id.insert(id, alert);
    }

    /// Returns whether another alert for the same problem has an incident that ended shortly before
    /// this incident began.
    fn has_just_ended(&self, incident: &IncidentRecord) -> bool {
        let key = incident.key();
        let mut ended = self
            .by_id
            .values()
            .filter(|alert| alert.incident.until.is_some());
        ended.any(|alert| !alert.has_been_quiet(incident.since) && alert.is_about(&key))
    }

    /// Ends the firing and cooling alerts whose problem the console no longer watches.
    pub(super) fn stop_watching(&mut self, is_affected: impl Fn(&Finding) -> bool, now: Timestamp) {
        self.set_states(|alert| match is_affected(&alert.incident.finding) {
            true => AlertState::Ended { at: now },
            false => alert.record.state,
        });
    }

    /// Gives each open alert the state that `next` returns. An alert that begins to cool counts as
    /// flapping from then on.
    fn set_states(&mut self, next: impl Fn(&Alert) -> AlertState) {
        for alert in self
            .by_id
            .values_mut()
            .filter(|alert| alert.ended_at().is_none())
        {
            let state = next(alert);
            if state != alert.record.state {
                let record = Arc::make_mut(&mut alert.record);
                record.state = state;
                record.is_flapping |= state == AlertState::Cooling;
                self.unsaved.insert(alert.record.id);
            }
        }
    }

    /// Removes the alerts that ended long ago. Call this only after the listener has received the
    /// alerts, because it may have missed the end of one before a restart.
    pub(super) fn remove_old(&mut self, now: Timestamp) {
        self.by_id.retain(|id, alert| {
            let is_old = alert
                .ended_at()
                .is_some_and(|at| at.millis_until(now) >= KEEP_ENDED_MS);
            if is_old {
                self.unsaved.insert(*id);
            }
            !is_old
        });
    }

    pub(super) fn get(&self, id: u64) -> Option<&AlertRecord> {
        Some(&self.by_id.get(&id)?.record)
    }

    /// Returns all alerts, the oldest first.
    pub(super) fn all(&self) -> Vec<Alert> {
        self.by_id.values().cloned().collect()
    }

    pub(super) fn save_all_again(&mut self) {
        self.unsaved.extend(self.by_id.keys());
    }
}

fn is_serious(finding: &Finding) -> bool {
    finding.severity >= Severity::Warn
}
