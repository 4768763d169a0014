//! The life cycle of alerts. The metric and all receivers derive from these records, and decide nothing themselves.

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

/// Prometheus repeats a resolved alert for as long.
const KEEP_ENDED_MS: u64 = 15 * 60_000;
/// The finding of an overdue hold, claim or pause may need a few samples to appear.
const DETECTION_DELAY_MS: u64 = 10_000;
/// An alert does not wait for a hold, claim or pause whose limit is higher, because that may be ordinary work of hours.
const MAX_AWAITED_LIMIT_MS: u64 = 60 * 60_000;
const MAX_FINDINGS: usize = 2 * Cause::MAX_SYMPTOMS;

/// An alert as it is saved. It covers one incident, or several of a problem that flaps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertRecord {
    /// The number of its first incident.
    pub id: u64,
    /// The number of its newest incident.
    pub incident: u64,
    /// One of each code and scope, in the order in which they appeared. Filters match any of them.
    pub findings: Vec<Finding>,
    /// It never falls, and does not rise during a mute.
    pub severity: Severity,
    pub state: AlertState,
    /// Whether it began within ten minutes of an earlier alert of the same problem, or has covered several stalls.
    pub is_flapping: bool,
}

/// Receivers consider an alert open until it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertState {
    Firing,
    /// Its incident has ended, but the problem flaps.
    Cooling,
    Ended {
        at: Timestamp,
    },
}

/// An alert at the last sample, with its newest incident. It is not redacted.
#[derive(Debug, Clone)]
pub struct Alert {
    pub record: Arc<AlertRecord>,
    pub incident: Arc<IncidentRecord>,
    /// Whether the sample has shown its problem, and that is not muted. Openings and escalations wait for this.
    pub may_page: bool,
}

#[derive(Debug, Default)]
pub(super) struct Alerts {
    by_id: BTreeMap<u64, Alert>,
    /// Those that were changed or removed since the last save.
    pub(super) unsaved: BTreeSet<u64>,
}

impl AlertRecord {
    /// An alert that fires for this incident.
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
    /// `None` while it is open.
    pub fn ended_at(&self) -> Option<Timestamp> {
        match self.record.state {
            AlertState::Ended { at } => Some(at),
            AlertState::Firing | AlertState::Cooling => None,
        }
    }

    /// The finding that gives the alert its labels, and its severity without hidden findings. `None` if the alert is hidden.
    pub fn identity(&self, reader: &dyn Reader) -> Option<(&Finding, Severity)> {
        let counts = |finding: &&Finding| is_serious(finding) && finding.is_visible_to(reader);
        let first = self.record.findings.iter().find(counts)?;

        if self.incident.finding.is_visible_to(reader) {
            return Some((first, self.record.severity));
        }
        let symptom = self.incident.symptoms.iter().find(counts)?;
        Some((first, self.record.severity.min(symptom.severity)))
    }

    /// A deadlock may begin as a wait each time, so the first finding counts, too.
    fn is_about(&self, key: &ProblemKey) -> bool {
        let first = self.record.findings.first();
        self.incident.key() == *key || first.is_some_and(|first| ProblemKey::of(first) == *key)
    }

    fn has_been_quiet(&self, at: Timestamp) -> bool {
        let until = self.incident.until;
        until.is_some_and(|until| until.millis_until(at) >= FLAP_WINDOW_MS)
    }

    /// Takes over the severity and the new findings of its incident. Returns whether it has changed.
    fn escalate(&mut self) -> bool {
        let severity = self.incident.finding.severity;
        let mut has_changed = severity > self.record.severity;
        if has_changed {
            Arc::make_mut(&mut self.record).severity = severity;
        }

        for finding in self.incident.findings() {
            let covers = |old: &Finding| {
                is_same_kind(old, finding) && (is_serious(old) || !is_serious(finding))
            };
            let known = &self.record.findings;

            if known.len() < MAX_FINDINGS && !known.iter().any(covers) {
                let known = &mut Arc::make_mut(&mut self.record).findings;
                known.retain(|old| !is_same_kind(old, finding));
                known.push(finding.clone());
                has_changed = true;
            }
        }
        has_changed
    }

    /// Whether a hold, claim or pause began soon after its incident, and has yet to reach its limit. That limit may be above the window.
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
    /// Continues after a restart. An alert whose incident is lost is dropped.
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

    /// Follows the incidents after their sample at `now`. `state` is `None` without live data.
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

    /// Gives a new incident the alert of its problem that receivers still consider open: one that is cooling, or that of a
    /// deadlock which has just become a stuck lock again.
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

    /// Whether an earlier alert's incident of the same problem ended shortly before this one began.
    fn has_just_ended(&self, incident: &IncidentRecord) -> bool {
        let key = incident.key();
        let mut ended = self
            .by_id
            .values()
            .filter(|alert| alert.incident.until.is_some());
        ended.any(|alert| !alert.has_been_quiet(incident.since) && alert.is_about(&key))
    }

    /// Ends the alerts whose problem the console no longer watches, also the cooling ones.
    pub(super) fn stop_watching(&mut self, is_affected: impl Fn(&Finding) -> bool, now: Timestamp) {
        self.set_states(|alert| match is_affected(&alert.incident.finding) {
            true => AlertState::Ended { at: now },
            false => alert.record.state,
        });
    }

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

    /// Call it after the listener has got the alerts, because it may have missed an ending before a restart.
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

    /// The oldest first.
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
