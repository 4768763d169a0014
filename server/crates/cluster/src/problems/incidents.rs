//! Turns lasting causes into incidents, and decides which of their changes are alerts.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rusqlite::{Connection, Transaction, params};
use zooscope_host::clock::ClockReading;
use zooscope_model::Thresholds;
use zooscope_protocol::finding::Evidence;
use zooscope_protocol::finding::Threshold;
use zooscope_protocol::problem::{Blocker, Cause, HoldEnd, ProblemKey};
use zooscope_protocol::redact::Masks;
use zooscope_protocol::{Finding, FindingFact, FindingScope, Severity, Timestamp, ZnodePath, Zxid};

use super::incident_record::{IncidentRecord, MAX_SAMPLE_GAP_MS, is_same_kind};
use crate::recorder::EndedHold;
use crate::recorder::summary_database::KEEP_MS;

/// How long a cause must exist to open an incident, and how long it must be gone to close it.
const MIN_DURATION: Duration = Duration::from_secs(10);
/// The same for the ensemble, whose findings already rest on several samples.
const MIN_ENSEMBLE_DURATION: Duration = Duration::from_secs(2);
/// How long the ensemble's findings need to appear again after a restart.
const ENSEMBLE_SAMPLES_DURATION: Duration = Duration::from_secs(15);
/// A problem that returns within this time flaps. Its resolution is announced only after it has been gone for as long.
const FLAP_WINDOW_MS: u64 = 10 * 60 * 1_000;
/// How long the two reports of the servers take that some findings need.
const WATCH_REPORTS_DURATION: Duration = Duration::from_secs(30);
/// How often an incident is saved only to note that it lasts.
const SAVE_INTERVAL_MS: i64 = 60_000;
const MAX_OPEN: usize = 1_000;
const MAX_KEPT: usize = 5_000;

#[derive(Debug, Default)]
pub(super) struct Incidents {
    records: BTreeMap<u64, Arc<IncidentRecord>>,
    /// The open incidents, each with the time since which its cause is gone.
    open: BTreeMap<u64, Option<ClockReading>>,
    /// The open incidents from before a restart, until the console has seen their fault again.
    restored: HashMap<u64, RestoredIncident>,
    /// When the causes that may become incidents were first seen.
    candidates: HashMap<ProblemKey, ClockReading>,
    /// The candidates with a blocker. They stay a little longer, because the mirror shows a release before its outcome is known.
    young: HashMap<ProblemKey, YoungCause>,
    /// The incidents that the last update closed.
    closed: Vec<u64>,
    /// The closed incidents whose resolution is withheld.
    withheld: BTreeSet<u64>,
    /// Incidents that were changed or removed since the last save.
    unsaved: BTreeSet<u64>,
    /// Grows whenever an incident may have changed.
    version: u64,
}

/// An incident that rests on changes which a restarted console must see again.
#[derive(Debug)]
struct RestoredIncident {
    restarted: Timestamp,
    time_to_detect: Duration,
    /// Set with the first live data.
    deadline: Option<Instant>,
}

impl RestoredIncident {
    /// Whether the fault may go on, although the console has not found it yet.
    fn may_continue(&self, record: &IncidentRecord, now: Instant) -> bool {
        let mut blockers = record.blockers.iter();
        let is_fixed = if record.blockers.is_empty() {
            record.acted_at > Some(self.restarted)
        } else {
            blockers.all(|blocker| blocker.end.is_some())
        };

        !is_fixed && self.deadline.is_none_or(|deadline| now < deadline)
    }
}

#[derive(Debug)]
struct YoungCause {
    cause: Cause,
    since: Timestamp,
    seen_at: ClockReading,
}

/// An alert that is due, with the contents of the previous one.
#[derive(Debug)]
pub(super) struct DueAlert {
    pub(super) record: Arc<IncidentRecord>,
    pub(super) announced: Option<Severity>,
    pub(super) announced_findings: Vec<Finding>,
}

impl DueAlert {
    fn resolution(record: &Arc<IncidentRecord>) -> Self {
        Self {
            record: record.clone(),
            announced: record.announced,
            announced_findings: record.announced_findings.clone(),
        }
    }
}

impl Incidents {
    /// Continues after a restart.
    pub(super) fn load(
        records: Vec<IncidentRecord>,
        thresholds: &Thresholds,
        now: ClockReading,
    ) -> Self {
        let mut incidents = Self::default();
        for mut record in records {
            if record.until.is_none() {
                record.seen_at.get_or_insert(record.since);

                let is_about_ensemble = record.finding.is_about_ensemble();
                let gone_since =
                    is_about_ensemble.then(|| not_before(now, ENSEMBLE_SAMPLES_DURATION));
                incidents.open.insert(record.id, gone_since);

                if let Some(time_to_detect) = time_to_detect(&record, thresholds) {
                    let restored = RestoredIncident {
                        restarted: now.time,
                        time_to_detect,
                        deadline: None,
                    };
                    incidents.restored.insert(record.id, restored);
                }
            }
            if record.is_resolution_withheld {
                incidents.withheld.insert(record.id);
            }

            incidents.records.insert(record.id, Arc::new(record));
        }

        incidents
    }

    /// Continues after a time without live data, which counts neither towards opening an incident nor towards closing it.
    pub(super) fn resume(&mut self, now: ClockReading) {
        self.candidates.clear();
        for restored in self.restored.values_mut() {
            restored
                .deadline
                .get_or_insert(now.instant + restored.time_to_detect);
        }

        for (id, gone_since) in &mut self.open {
            let finding = self.records.get(id).map(|record| &record.finding);
            let Some(finding) = finding.filter(|finding| !finding.is_about_ensemble()) else {
                continue;
            };

            let needs_reports = matches!(
                finding.profile().evidence,
                Evidence::Sessions | Evidence::Watches
            );
            let delay = if needs_reports {
                WATCH_REPORTS_DURATION
            } else {
                Duration::ZERO
            };

            // An end that was seen before the gap keeps its time.
            let time = gone_since.map_or(now.time, |gone| gone.time);
            *gone_since = Some(not_before(ClockReading { time, ..now }, delay));
        }
    }

    /// Keeps incidents open whose evidence is paused, until the servers have had time to report again. Call it before each update.
    pub(super) fn keep_open(&mut self, is_paused: impl Fn(&Finding) -> bool, now: ClockReading) {
        for (id, gone_since) in &mut self.open {
            if self
                .records
                .get(id)
                .is_some_and(|record| is_paused(&record.finding))
            {
                *gone_since = Some(not_before(now, WATCH_REPORTS_DURATION));
            }
        }
    }

    /// Opens, changes and closes incidents. Unless the mirror `is_live`, there are only the ensemble's causes, and other incidents stay
    /// as they are.
    pub(super) fn update(&mut self, causes: &[Cause], is_live: bool, now: ClockReading) {
        self.version += 1;

        let by_key = self.open_records().map(|record| (record.key(), record.id));
        let mut by_key: HashMap<ProblemKey, u64> = by_key.collect();

        let earlier_candidates = std::mem::take(&mut self.candidates);
        self.young
            .retain(|_, young| now.instant.duration_since(young.seen_at.instant) < MIN_DURATION);
        let mut present: HashSet<u64> = HashSet::new();
        let is_serious = |cause: &&Cause| cause.finding.severity >= Severity::Warn;
        for cause in causes.iter().filter(is_serious) {
            let key = cause.key();
            let own = by_key.remove(&key);

            // A wait that turns out to be a symptom has not ended, and is not announced again.
            let absorbed = cause.absorbed_keys().into_iter();
            let absorbed: Vec<u64> = absorbed.filter_map(|key| by_key.remove(&key)).collect();
            present.extend(own.iter().chain(&absorbed));

            if let Some(id) = own {
                self.observe(id, cause);
            } else if let Some(id) = absorbed.first() {
                self.reassign(*id, cause, now.time);
            } else {
                let first_seen = earlier_candidates.get(&key).copied().unwrap_or(now);
                let age = now.instant.duration_since(first_seen.instant);
                if age >= min_duration(&cause.finding) && self.open.len() < MAX_OPEN {
                    present.insert(self.open(cause, first_seen.time, now.time));
                } else {
                    if !cause.blockers.is_empty() {
                        let young = YoungCause {
                            cause: cause.clone(),
                            since: first_seen.time,
                            seen_at: now,
                        };
                        self.young.insert(key.clone(), young);
                    }
                    self.candidates.insert(key, first_seen);
                }
            }
        }

        self.mark_seen(&present, now.time);

        // While the whole ensemble is down, its other problems are not reported.
        let hides_servers = |cause: &Cause| matches!(cause.finding.statement.fact(), Some(FindingFact::EnsembleDown(outage)) if outage.hides_servers());
        if causes.iter().any(hides_servers) {
            let records = self.open_records();
            let unknown = records.filter(|record| record.finding.is_about_ensemble());
            present.extend(unknown.map(|record| record.id));
        }

        self.close_old(&present, is_live, now);
    }

    /// For a cause that needs no confirmation. The next update announces it.
    pub(super) fn open_at_once(&mut self, cause: &Cause, now: Timestamp) {
        if !self
            .open_records()
            .any(|record| record.key() == cause.key())
        {
            self.open(cause, now, now);
        }
    }

    fn mark_seen(&mut self, present: &HashSet<u64>, now: Timestamp) {
        let interval = |time: Timestamp| time.0 / SAVE_INTERVAL_MS;

        for id in present {
            let Some(record) = self.records.get_mut(id) else {
                continue;
            };

            let earlier = Arc::make_mut(record).seen_at.replace(now);
            if earlier.map(interval) != Some(interval(now)) {
                self.unsaved.insert(*id);
            }
        }
    }

    fn open_records(&self) -> impl Iterator<Item = &Arc<IncidentRecord>> {
        self.open.keys().filter_map(|id| self.records.get(id))
    }

    fn newest_of(&self, cause: &Cause) -> Option<Arc<IncidentRecord>> {
        let key = cause.key();
        let mut records = self.records.values().rev();
        records.find(|record| record.key() == key).cloned()
    }

    /// The incident with a withheld resolution that a cause continues: one of the same problem, or one that began with this finding.
    fn withheld_for(&self, cause: &Cause) -> Option<Arc<IncidentRecord>> {
        let key = cause.key();
        let withheld = || {
            self.withheld
                .iter()
                .rev()
                .filter_map(|id| self.records.get(id))
        };
        let began_alike = |record: &&Arc<IncidentRecord>| {
            let first = record.announced_findings.first();
            first.is_some_and(|first| is_same_kind(first, &cause.finding))
        };

        let same = withheld().find(|record| record.key() == key);
        same.or_else(|| withheld().find(began_alike)).cloned()
    }

    fn observe(&mut self, id: u64, cause: &Cause) {
        // A brief wait has the same key as the failed attempts that it belongs to, but does not show them.
        let is_seen_again = |finding: &Finding| {
            matches!(finding.profile().evidence, Evidence::Changes(_))
                && finding.severity >= Severity::Warn
        };
        if cause.findings().any(is_seen_again) {
            self.restored.remove(&id);
        }

        let record = self.records.get_mut(&id);
        if record.is_some_and(|record| Arc::make_mut(record).observe(cause)) {
            self.unsaved.insert(id);
        }
    }

    /// Continues the incident of a symptom as that of its cause.
    fn reassign(&mut self, id: u64, cause: &Cause, now: Timestamp) {
        let earlier = self.newest_of(cause);
        let Some(record) = self.records.get_mut(&id).map(Arc::make_mut) else {
            return;
        };

        // Muting a wait does not mute the deadlock behind it.
        record.muted_until = earlier
            .as_ref()
            .and_then(|earlier| earlier.remaining_mute(now));
        record.is_flapping |= earlier.is_some_and(|earlier| flaps(&earlier, record.since));
        record.replace_finding(&cause.finding);
        record.worst_phase = None;
        record.observe(cause);
        self.unsaved.insert(id);
    }

    fn open(&mut self, cause: &Cause, since: Timestamp, now: Timestamp) -> u64 {
        let newest = self.records.keys().next_back();
        let id = newest.map_or(1, |newest| newest + 1);
        let mut record = IncidentRecord::new(id, cause, since);

        if let Some(earlier) = self.newest_of(cause) {
            // A mute also covers the next incidents of the same problem.
            record.muted_until = earlier.remaining_mute(now);
            record.is_flapping = flaps(&earlier, since);
        }

        // The receivers still consider the problem open.
        if let Some(earlier) = self.withheld_for(cause) {
            self.stop_withholding(earlier.id);
            record.is_flapping = true;
            record.announced = earlier.announced;
            record.announced_as = Some(earlier.alert_id());
            record
                .announced_findings
                .clone_from(&earlier.announced_findings);
        }

        self.records.insert(id, Arc::new(record));
        self.open.insert(id, None);
        self.unsaved.insert(id);
        id
    }

    fn close_old(&mut self, present: &HashSet<u64>, is_live: bool, now: ClockReading) {
        self.closed.clear();
        self.open.retain(|id, gone_since| {
            let Some(record) = self.records.get_mut(id) else {
                return false;
            };
            if present.contains(id) {
                *gone_since = None;
                return true;
            }
            if !is_live && !record.finding.is_about_ensemble() {
                return true;
            }

            let since = gone_since.get_or_insert(now);
            let restored = self.restored.get(id);
            if restored.is_some_and(|restored| restored.may_continue(record, now.instant)) {
                since.instant = since.instant.max(now.instant);
            }
            if now.instant.saturating_duration_since(since.instant) < min_duration(&record.finding)
            {
                return true;
            }

            Arc::make_mut(record).close(since.time);
            self.restored.remove(id);
            self.closed.push(*id);
            self.unsaved.insert(*id);
            false
        });
    }

    /// The newest incident always stays, so that no number is used twice.
    pub(super) fn remove_old(&mut self, now: Timestamp) {
        let newest = self.records.keys().next_back().copied();
        let mut surplus = self.records.len().saturating_sub(MAX_KEPT);
        self.records.retain(|id, record| {
            let is_old = Some(*id) != newest
                && record
                    .until
                    .is_some_and(|until| surplus > 0 || until.0 < now.0 - KEEP_MS);
            if is_old {
                surplus = surplus.saturating_sub(1);
                self.unsaved.insert(*id);
            }

            !is_old
        });
    }

    /// Returns the alerts that are due after an update, each only once.
    pub(super) fn take_due_alerts(&mut self, now: Timestamp) -> Vec<DueAlert> {
        let mut due = self.take_openings(now);

        for id in std::mem::take(&mut self.closed) {
            let record = self.records.get_mut(&id);
            let Some(record) = record.filter(|record| record.announced.is_some()) else {
                continue;
            };

            if record.is_flapping {
                Arc::make_mut(record).is_resolution_withheld = true;
                self.withheld.insert(id);
                self.unsaved.insert(id);
            } else if record.remaining_mute(now).is_none() {
                due.push(DueAlert::resolution(record));
            }
        }

        for record in self.quiet_records(now) {
            self.stop_withholding(record.id);
            if record.remaining_mute(now).is_none() {
                due.push(DueAlert::resolution(&record));
            }
        }

        due
    }

    /// The incidents that are new, have got worse, or have a new kind of finding, which some receiver may have asked for.
    fn take_openings(&mut self, now: Timestamp) -> Vec<DueAlert> {
        const MAX_ANNOUNCED: usize = 2 * Cause::MAX_SYMPTOMS;

        let mut due = Vec::new();
        for id in self.open.keys() {
            let record = self.records.get_mut(id);
            let Some(record) = record.filter(|record| record.remaining_mute(now).is_none()) else {
                continue;
            };
            // It may have ended.
            if record.seen_at != Some(now) {
                continue;
            }

            let known = &record.announced_findings;
            let is_new = |finding: &&Finding| !known.iter().any(|old| is_same_kind(old, finding));
            let room = MAX_ANNOUNCED.saturating_sub(known.len());
            let new: Vec<Finding> = record
                .findings()
                .filter(is_new)
                .take(room)
                .cloned()
                .collect();
            let announced = record.announced;
            if new.is_empty() && announced >= Some(record.finding.severity) {
                continue;
            }

            let announced_findings = known.clone();
            let changed = Arc::make_mut(record);
            changed.announced = announced.max(Some(changed.finding.severity));
            changed.announced_findings.extend(new);
            self.unsaved.insert(*id);

            due.push(DueAlert {
                record: record.clone(),
                announced,
                announced_findings,
            });
        }

        due
    }

    /// The incidents with a withheld resolution whose problem has not returned for long enough.
    fn quiet_records(&self, now: Timestamp) -> Vec<Arc<IncidentRecord>> {
        let is_back = |record: &IncidentRecord| {
            let key = record.key();
            self.candidates.contains_key(&key) || self.open_records().any(|open| open.key() == key)
        };

        let records = self.withheld.iter().filter_map(|id| self.records.get(id));
        let quiet = records.filter(|record| is_long_over(record, now) && !is_back(record));
        quiet.cloned().collect()
    }

    /// Returns whether the resolution of the incident was withheld.
    fn stop_withholding(&mut self, id: u64) -> bool {
        let was_withheld = self.withheld.remove(&id);
        if was_withheld && let Some(record) = self.records.get_mut(&id) {
            Arc::make_mut(record).is_resolution_withheld = false;
            self.unsaved.insert(id);
        }
        was_withheld
    }

    /// Closes incidents as unwatched, and returns the last alerts that receivers still wait for.
    pub(super) fn stop_watching(
        &mut self,
        is_affected: impl Fn(&Finding) -> bool,
        now: Timestamp,
    ) -> Vec<DueAlert> {
        let mut ids: Vec<u64> = self.open.keys().chain(&self.withheld).copied().collect();
        ids.retain(|id| {
            self.records
                .get(id)
                .is_some_and(|record| is_affected(&record.finding))
        });

        let mut due = Vec::new();
        for id in ids {
            self.open.remove(&id);
            self.restored.remove(&id);
            self.stop_withholding(id);
            let Some(record) = self.records.get_mut(&id) else {
                continue;
            };

            if record.until.is_none() {
                let record = Arc::make_mut(record);
                record.close(record.seen_at.unwrap_or(now));
                record.is_unwatched = true;
                self.unsaved.insert(id);
            }
            due.extend(record.announced.map(|_| DueAlert::resolution(record)));
        }
        due
    }

    /// Marks the incidents that the last update has closed, if their fault may only be out of sight.
    pub(super) fn mark_unwatched(&mut self, is_out_of_sight: impl Fn(&IncidentRecord) -> bool) {
        for id in &self.closed {
            if let Some(record) = self
                .records
                .get_mut(id)
                .filter(|record| is_out_of_sight(record))
            {
                Arc::make_mut(record).is_unwatched = true;
            }
        }
    }

    /// Stops the alerts of an incident until a time; `None` allows them again.
    pub(super) fn mute(&mut self, id: u64, until: Option<Timestamp>) {
        if let Some(record) = self.records.get_mut(&id) {
            Arc::make_mut(record).muted_until = until;
            self.unsaved.insert(id);
            self.version += 1;
        }
    }

    /// Extends the holds that last, and ends the others. Call it with live data.
    pub(super) fn follow_holds(&mut self, is_held: impl Fn(&Blocker) -> bool, now: Timestamp) {
        let has_holder = |record: &&mut Arc<IncidentRecord>| {
            record.blockers.iter().any(|blocker| blocker.end.is_none())
        };

        for id in self.open.keys() {
            let Some(record) = self.records.get_mut(id).filter(has_holder) else {
                continue;
            };

            let blockers = Arc::make_mut(record).blockers.iter_mut();
            for blocker in blockers.filter(|blocker| blocker.end.is_none()) {
                if is_held(blocker) {
                    blocker.until = now;
                    continue;
                }

                let was_seen = blocker.until.millis_until(now) <= MAX_SAMPLE_GAP_MS;
                blocker.end = Some(if was_seen {
                    HoldEnd::Left
                } else {
                    HoldEnd::NotSeen
                });
                self.unsaved.insert(*id);
            }
        }
    }

    /// Notes the blockers whose session has expired. This is no alert. The servers may tell only after the incident has closed.
    pub(super) fn record_expiries(&mut self, holds: &[EndedHold]) {
        if holds.is_empty() {
            return;
        }

        let ends = holds
            .iter()
            .map(|hold| ((&hold.znode, hold.czxid), hold.at));
        let ends: HashMap<_, _> = ends.collect();

        for (id, record) in &mut self.records {
            let expiry = |(index, blocker): (usize, &Blocker)| {
                let at = *ends.get(&(&blocker.client.znode, blocker.czxid))?;
                let has_outlasted = record.until.is_some() && blocker.end == Some(HoldEnd::NotSeen);
                (!has_outlasted).then_some((index, at))
            };
            let expired: Vec<_> = record
                .blockers
                .iter()
                .enumerate()
                .filter_map(expiry)
                .collect();

            for (index, at) in expired {
                let blocker = &mut Arc::make_mut(record).blockers[index];
                blocker.until = at;
                blocker.end = Some(HoldEnd::Expired);
                self.unsaved.insert(*id);
            }
        }
    }

    /// Notes who has deleted the znode of a blocker. Its problem becomes an incident however young it is, so that it has a report.
    pub(super) fn record_release(
        &mut self,
        znode: &ZnodePath,
        czxid: Zxid,
        user: Option<&str>,
        now: Timestamp,
    ) {
        let is_released =
            |blocker: &Blocker| blocker.czxid == czxid && blocker.client.znode == *znode;

        let young = self
            .young
            .extract_if(|_, young| young.cause.blockers.iter().any(is_released));
        for (key, young) in young.collect::<Vec<_>>() {
            let is_known = |record: &Arc<IncidentRecord>| {
                record.key() == key || record.blockers.iter().any(is_released)
            };
            if self.open.len() < MAX_OPEN && !self.open_records().any(is_known) {
                self.open(&young.cause, young.since, now);
            }
        }

        for id in self.open.keys() {
            let Some(record) = self.records.get_mut(id) else {
                continue;
            };
            let Some(index) = record.blockers.iter().position(is_released) else {
                continue;
            };

            let blocker = &mut Arc::make_mut(record).blockers[index];
            if blocker.end.is_none() {
                blocker.until = now;
            }
            blocker.end = Some(HoldEnd::Released {
                user: user.map(str::to_owned),
            });
            self.unsaved.insert(*id);
            self.version += 1;
        }
    }

    /// Notes an action in the open incidents at or above its znode.
    pub(super) fn record_action(&mut self, path: &ZnodePath, now: Timestamp) {
        let is_affected = |record: &&mut Arc<IncidentRecord>| {
            let mut paths = record.findings().flat_map(Finding::paths);
            paths.any(|own| path.is_within(own))
        };

        for id in self.open.keys() {
            if let Some(record) = self.records.get_mut(id).filter(is_affected) {
                Arc::make_mut(record).acted_at = Some(now);
                self.unsaved.insert(*id);
                self.version += 1;
            }
        }
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// All incidents, the newest first.
    pub(super) fn records(&self) -> Vec<Arc<IncidentRecord>> {
        self.records.values().rev().cloned().collect()
    }

    /// The locks of open incidents.
    pub(super) fn open_locks(&self) -> impl Iterator<Item = &ZnodePath> {
        let findings = self.open_records().flat_map(|record| record.findings());
        let locks = findings.filter_map(|finding| match &finding.about {
            FindingScope::Lock(path) => Some(path),
            _ => None,
        });

        let mut known = HashSet::new();
        locks.filter(move |path| known.insert(*path))
    }

    /// The changes since the last call. `None` stands for a removed incident.
    pub(super) fn take_unsaved(&mut self) -> Vec<(u64, Option<Arc<IncidentRecord>>)> {
        let unsaved = std::mem::take(&mut self.unsaved);
        unsaved
            .into_iter()
            .map(|id| (id, self.records.get(&id).cloned()))
            .collect()
    }

    /// Marks all incidents as unsaved after their file was replaced.
    pub(super) fn save_all_again(&mut self) {
        self.unsaved.extend(self.records.keys());
    }

    /// Marks incidents as unsaved after a failed write.
    pub(super) fn save_again(&mut self, ids: impl IntoIterator<Item = u64>) {
        self.unsaved.extend(ids);
    }
}

fn min_duration(finding: &Finding) -> Duration {
    if finding.is_about_ensemble() {
        MIN_ENSEMBLE_DURATION
    } else {
        MIN_DURATION
    }
}

/// A reading for a cause that is gone now, but whose absence counts only after a delay.
fn not_before(now: ClockReading, delay: Duration) -> ClockReading {
    ClockReading {
        instant: now.instant + delay,
        time: now.time,
    }
}

/// `None` if none of its findings rests on changes that a restarted console must see again.
fn time_to_detect(record: &IncidentRecord, thresholds: &Thresholds) -> Option<Duration> {
    let time = |finding: &Finding| {
        if let Some(FindingFact::HeldLong(fact)) = finding.statement.fact()
            && fact.hold.has_timeouts
        {
            return Some(thresholds.time_to_detect(Threshold::Held));
        }

        let Evidence::Changes(threshold) = finding.profile().evidence else {
            return None;
        };

        // Rare attempts need longer than any threshold: as long as the first time, and the wait for the first of them.
        let first_time_ms =
            if let Some(FindingFact::ContendersGiveUp(attempts)) = finding.statement.fact() {
                attempts.since.millis_until(record.since)
            } else {
                0
            };
        let again = Duration::from_millis(first_time_ms).saturating_mul(2);
        Some(thresholds.time_to_detect(threshold).max(again))
    };

    record.findings().filter_map(time).max()
}

/// Whether a problem that returns at this time flaps.
fn flaps(earlier: &IncidentRecord, at: Timestamp) -> bool {
    earlier.announced.is_some() && !is_long_over(earlier, at)
}

/// Whether a return of the problem at this time is no flapping.
fn is_long_over(record: &IncidentRecord, at: Timestamp) -> bool {
    let until = record.until;
    until.is_some_and(|until| until.millis_until(at) >= FLAP_WINDOW_MS)
}

/// Saves incidents without masked data.
pub(super) fn save(
    transaction: &Transaction<'_>,
    changes: &[(u64, Option<Arc<IncidentRecord>>)],
    masks: &Masks,
) -> rusqlite::Result<()> {
    for (id, record) in changes {
        let id = id.cast_signed();
        match record.as_ref().and_then(|record| record.redacted(masks)) {
            None => transaction.execute("DELETE FROM incident WHERE id = ?", [id])?,
            Some(record) => {
                let record = serde_json::to_string(&record)
                    .map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
                let sql = "INSERT OR REPLACE INTO incident (id, record) VALUES (?, ?)";
                transaction.execute(sql, params![id, record])?
            }
        };
    }

    Ok(())
}

pub(super) fn read(connection: &Connection) -> rusqlite::Result<Vec<IncidentRecord>> {
    let mut statement = connection.prepare("SELECT record FROM incident ORDER BY id")?;
    let records = statement.query_map([], |row| row.get::<_, String>(0))?;

    let parse = |text: String| {
        serde_json::from_str(&text)
            .inspect_err(|error| tracing::warn!(%error, "an incident cannot be read"))
            .ok()
    };

    records
        .filter_map(|text| text.map(parse).transpose())
        .collect()
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::{Client, NameSources, Statement};
    use zooscope_protocol::finding::ensemble::{EnsembleDown, OutageDoubt};
    use zooscope_protocol::finding::holds::ContendersGiveUp;
    use zooscope_protocol::finding::holds::HoldStart;
    use zooscope_protocol::finding::watches::Herd;
    use zooscope_protocol::problem::ProblemClient;
    use zooscope_protocol::{FindingCode, SessionId};

    use super::*;
    use crate::recorder::summary_database::SummaryDatabase;

    struct Simulation {
        incidents: Incidents,
        start: Instant,
        second: u64,
        is_live: bool,
    }

    impl Simulation {
        fn new() -> Self {
            Self {
                incidents: Incidents::default(),
                start: Instant::now(),
                second: 0,
                is_live: true,
            }
        }

        fn now(&self) -> ClockReading {
            let time = Timestamp(i64::try_from(self.second * 1_000).unwrap());
            ClockReading {
                instant: self.start + Duration::from_secs(self.second),
                time,
            }
        }

        /// Each finding is a cause.
        fn run(&mut self, seconds: u64, findings: &[Finding]) -> Vec<String> {
            let causes: Vec<Cause> = findings.iter().cloned().map(Cause::alone).collect();
            self.run_causes(seconds, causes)
        }

        /// Returns each alert as its time, `+` or `-` and the severity. Each cause has a new client every second.
        fn run_causes(&mut self, seconds: u64, mut causes: Vec<Cause>) -> Vec<String> {
            let mut alerts = Vec::new();
            for _ in 0..seconds {
                let now = self.now();
                for cause in &mut causes {
                    cause.clients = vec![ProblemClient {
                        znode: ZnodePath::root(),
                        session: Some(SessionId(i64::try_from(self.second).unwrap())),
                        name: None,
                        name_sources: NameSources::default(),
                        address: None,
                        location: None,
                        is_waiter: true,
                    }];
                }
                self.incidents.update(&causes, self.is_live, now);

                for DueAlert { record, .. } in self.incidents.take_due_alerts(now.time) {
                    let sign = if record.until.is_some() { '-' } else { '+' };
                    alerts.push(format!(
                        "{}{sign}{:?}",
                        self.second, record.finding.severity
                    ));
                }

                self.second += 1;
            }

            alerts
        }

        fn restart(&mut self, records: Vec<IncidentRecord>) {
            self.incidents = Incidents::load(records, &Thresholds::default(), self.now());
            self.incidents.resume(self.now());
        }

        fn newest(&self) -> IncidentRecord {
            IncidentRecord::clone(&self.incidents.records()[0])
        }
    }

    fn finding(code: FindingCode, severity: Severity, about: FindingScope) -> Finding {
        Finding {
            statement: Statement::without_fact(code, format!("{severity:?}")),
            severity,
            about,
            members: Vec::new(),
            note: None,
        }
    }

    fn lock(severity: Severity) -> Finding {
        finding(
            FindingCode::WaitingLong,
            severity,
            FindingScope::Lock(ZnodePath::parse("/l").unwrap()),
        )
    }

    #[test]
    fn lasting_finding_opens_one_incident() {
        let mut run = Simulation::new();
        assert_eq!(run.run(10, &[lock(Severity::Warn)]), [""; 0]);
        assert_eq!(run.run(1, &[]), [""; 0], "it was too short");
        assert_eq!(
            run.run(60, &[lock(Severity::Info)]),
            [""; 0],
            "it is not severe enough"
        );
        assert_eq!(run.run(20, &[lock(Severity::Warn)]), ["81+Warn"]);
        assert_eq!(
            run.run(5, &[]),
            [""; 0],
            "a short interruption does not end it"
        );
        assert_eq!(run.run(120, &[lock(Severity::Critical)]), ["96+Critical"]);
        assert_eq!(run.run(20, &[]), ["226-Critical"]);

        let record = run.newest();
        assert_eq!(
            (record.id, record.since, record.until),
            (1, Timestamp(71_000), Some(Timestamp(216_000)))
        );
        assert_eq!(
            (
                record.finding.statement.to_string().as_str(),
                record.sessions.len()
            ),
            ("Critical", Cause::MAX_CLIENTS)
        );
        assert_eq!(run.run(20, &[lock(Severity::Warn)]), ["246+Warn"]);
        assert_eq!(run.newest().id, 2);
    }

    /// The client with this session holds `/l` since the second `since`, and blocks `blocked` clients.
    fn hold(run: &Simulation, session: i64, since: i64, blocked: u32) -> Cause {
        let path = ZnodePath::parse("/l").unwrap();
        let znode = path.child(&format!("holder-{session}")).unwrap();
        let mut finding = finding(
            FindingCode::HeldLong,
            Severity::Warn,
            FindingScope::Lock(path.clone()),
        );
        finding.members = vec![znode.clone()];

        let client = ProblemClient {
            znode,
            session: Some(SessionId(session)),
            name: Some(format!("worker-{session}")),
            name_sources: NameSources::default(),
            address: Some("10.0.0.7:5123".to_owned()),
            location: None,
            is_waiter: false,
        };
        let blocker = Blocker {
            client,
            czxid: Zxid(session),
            lock: path,
            since: Timestamp(since * 1_000),
            start: HoldStart::Acquired,
            until: run.now().time,
            end: None,
            blocked,
        };

        Cause {
            blockers: vec![blocker],
            ..Cause::alone(finding)
        }
    }

    fn run_hold(
        run: &mut Simulation,
        seconds: u64,
        session: i64,
        since: i64,
        blocked: u32,
    ) -> Vec<String> {
        let mut alerts = Vec::new();
        for _ in 0..seconds {
            let now = run.now().time;
            run.incidents
                .follow_holds(|blocker| blocker.czxid == Zxid(session), now);
            let cause = hold(run, session, since, blocked);
            alerts.extend(run.run_causes(1, vec![cause]));
        }
        alerts
    }

    fn release_first_holder(run: &mut Simulation) {
        let znode = ZnodePath::parse("/l/holder-1").unwrap();
        run.incidents
            .record_release(&znode, Zxid(1), Some("ann"), run.now().time);
    }

    fn blocker_sentences(run: &Simulation) -> Vec<String> {
        run.newest()
            .blockers
            .iter()
            .map(Blocker::sentence)
            .collect()
    }

    #[test]
    fn incident_keeps_its_worst_blocker() {
        let mut run = Simulation::new();
        run_hold(&mut run, 60, 1, 0, 19);
        run_hold(&mut run, 40, 1, 0, 8);
        release_first_holder(&mut run);
        run_hold(&mut run, 31, 2, 100, 7);
        assert_eq!(run.newest().finding.members[0].name(), "holder-2");

        run.incidents.follow_holds(|_| false, run.now().time);
        run.run(3, &[lock(Severity::Critical)]);
        run.run(11, &[]);

        let finding = run.newest().finding;
        assert_eq!(
            (finding.code(), finding.severity),
            (FindingCode::HeldLong, Severity::Critical)
        );
        assert_eq!(finding.members[0].name(), "holder-1");
        assert_eq!(
            blocker_sentences(&run),
            [
                "worker-1 on 10.0.0.7 held /l for 1m 40s and blocked 19 clients. ann released it.",
                "worker-2 on 10.0.0.7 held /l for 30 s and blocked 7 clients.",
            ]
        );
    }

    #[test]
    fn expiry_is_a_note_without_an_alert() {
        let mut run = Simulation::new();
        run_hold(&mut run, 21, 1, 0, 1);
        run.incidents.follow_holds(|_| false, run.now().time);
        run.run(12, &[]);
        assert!(run.newest().until.is_some());

        let hold = |czxid| EndedHold {
            znode: ZnodePath::parse("/l/holder-1").unwrap(),
            czxid: Zxid(czxid),
            at: Timestamp(21_000),
        };
        run.incidents.record_expiries(&[hold(2)]);
        assert_eq!(run.newest().blockers[0].end, Some(HoldEnd::Left));

        run.incidents.record_expiries(&[hold(1)]);
        let sentence = "worker-1 on 10.0.0.7 held /l for 21 s and blocked 1 client. Its session expired, but it may still be working.";
        assert_eq!(blocker_sentences(&run), [sentence]);
        assert_eq!(run.run(20, &[]), [""; 0]);
    }

    #[test]
    fn hold_that_ends_in_an_outage_has_a_lower_bound() {
        let mut run = Simulation::new();
        run_hold(&mut run, 21, 1, 0, 1);
        run.second += 100;
        run.incidents.follow_holds(|_| false, run.now().time);

        let sentence = "worker-1 on 10.0.0.7 held /l for ≥ 20 s and blocked 1 client.";
        assert_eq!(blocker_sentences(&run), [sentence]);
    }

    #[test]
    fn only_an_end_in_a_gap_has_two_times() {
        for (seconds_seen_gone, ended_after, until) in
            [(0, Some(20_000), 621_000), (2, None, 21_000)]
        {
            let mut run = Simulation::new();
            run_hold(&mut run, 21, 1, 0, 1);
            run.run(seconds_seen_gone, &[]);

            run.second += 600;
            run.incidents.resume(run.now());
            run.run(11, &[]);

            assert_eq!(run.newest().ended_after(), ended_after.map(Timestamp));
            assert_eq!(run.newest().until, Some(Timestamp(until)));
        }
    }

    #[test]
    fn early_release_has_an_incident_but_no_alert() {
        let mut run = Simulation::new();
        assert_eq!(run_hold(&mut run, 3, 1, 0, 1), [""; 0]);
        run.run(1, &[]);
        assert_eq!(run.incidents.records(), []);

        release_first_holder(&mut run);
        assert_eq!(run.run(20, &[]), [""; 0]);
        assert!(run.newest().until.is_some());
        assert!(blocker_sentences(&run)[0].ends_with("ann released it."));
    }

    #[test]
    fn flapping_problem_is_announced_twice_at_most() {
        let mut run = Simulation::new();
        let mut alerts = Vec::new();
        for _ in 0..5 {
            alerts.extend(run.run(60, &[lock(Severity::Warn)]));
            alerts.extend(run.run(60, &[]));
        }
        assert_eq!(alerts, ["10+Warn", "70-Warn", "130+Warn"]);

        // The last incident ended at 540 s. Its withheld resolution survives a restart.
        let records = run.incidents.records().into_iter();
        let records = records.map(Arc::unwrap_or_clone).collect();
        run.restart(records);
        assert_eq!(run.run(600, &[]), ["1140-Warn"]);
        assert_eq!((run.newest().id, run.newest().alert_id()), (5, 2));

        assert_eq!(run.run(20, &[lock(Severity::Warn)]), ["1210+Warn"]);
        assert_eq!(run.run(20, &[]), ["1230-Warn"]);
    }

    #[test]
    fn wait_that_becomes_a_deadlock_keeps_its_incident() {
        let mut run = Simulation::new();
        let wait = lock(Severity::Warn);
        run.run(11, std::slice::from_ref(&wait));
        run.incidents.mute(1, Some(Timestamp(1_000_000)));

        let sessions = FindingScope::Sessions(vec![SessionId(1), SessionId(2)]);
        let mut deadlock = finding(FindingCode::Deadlock, Severity::Critical, sessions);
        deadlock.members = vec![
            ZnodePath::parse("/m").unwrap(),
            ZnodePath::parse("/l").unwrap(),
        ];
        assert_eq!(run.run(60, &[deadlock]), ["11+Critical"]);

        let record = run.newest();
        assert_eq!((record.id, record.key().as_str()), (1, "deadlock:/l,/m"));
        assert_eq!(record.symptoms, [wait]);
        assert_eq!(run.run(20, &[]), ["81-Critical"]);
    }

    #[test]
    fn deadlock_that_begins_as_a_wait_flaps_too() {
        let sessions = FindingScope::Sessions(vec![SessionId(1)]);
        let mut deadlock = finding(FindingCode::Deadlock, Severity::Critical, sessions);
        deadlock.members = vec![ZnodePath::parse("/l").unwrap()];

        let mut run = Simulation::new();
        let mut counts = Vec::new();
        for _ in 0..4 {
            let mut alerts = run.run(20, &[lock(Severity::Warn)]);
            alerts.extend(run.run(20, std::slice::from_ref(&deadlock)));
            alerts.extend(run.run(20, &[]));
            counts.push(alerts.len());
        }

        assert_eq!(counts, [3, 2, 0, 0]);
        assert_eq!(run.run(600, &[]), ["820-Critical"]);
    }

    #[test]
    fn only_ensemble_incidents_change_without_a_mirror() {
        let mut run = Simulation::new();
        assert_eq!(run.run(11, &[lock(Severity::Warn)]), ["10+Warn"]);

        run.is_live = false;
        let down = finding(
            FindingCode::EnsembleDown,
            Severity::Critical,
            FindingScope::Ensemble,
        );
        assert_eq!(run.run(30, &[down]), ["13+Critical"]);
        assert_eq!(run.run(30, &[]), ["43-Critical"]);
    }

    #[test]
    fn outage_keeps_incidents_open_unless_servers_serve() {
        for (doubt, open) in [(None, 2), (Some(OutageDoubt::ServersServe), 1)] {
            let scope = || FindingScope::Ensemble;
            let at_risk = finding(FindingCode::QuorumAtRisk, Severity::Critical, scope());
            let fact = EnsembleDown {
                since: Timestamp(0),
                answering: 1,
                doubt,
            };
            let outage = Finding::new(fact, Severity::Critical, scope(), Vec::new());

            let mut run = Simulation::new();
            run.is_live = false;
            run.run(5, &[at_risk]);
            run.run(30, &[outage]);
            assert_eq!(run.incidents.open.len(), open, "{doubt:?}");
        }
    }

    #[test]
    fn open_incident_has_the_current_fact() {
        let herd = |session_count, severity| {
            let path = ZnodePath::parse("/l").unwrap();
            let fact = Herd {
                znode: (&path).into(),
                session_count,
            };
            Finding::new(fact, severity, FindingScope::Lock(path), Vec::new())
        };

        let mut run = Simulation::new();
        run.run(11, &[herd(200, Severity::Critical)]);
        assert_eq!(run.run(1, &[herd(300, Severity::Critical)]), [""; 0]);
        assert_eq!(run.newest().finding, herd(300, Severity::Critical));

        run.run(1, &[herd(100, Severity::Warn)]);
        assert_eq!(run.newest().finding, herd(300, Severity::Critical));
    }

    #[test]
    fn outage_neither_opens_nor_closes_an_incident() {
        let mut run = Simulation::new();
        let outage = |run: &mut Simulation| {
            run.second += 100;
            run.incidents.resume(run.now());
        };

        run.run(2, &[lock(Severity::Warn)]);
        outage(&mut run);
        assert_eq!(run.run(11, &[lock(Severity::Warn)]), ["112+Warn"]);

        run.run(2, &[]);
        outage(&mut run);
        assert_eq!(run.run(11, &[]), ["225-Warn"]);

        let never_wakes = [finding(
            FindingCode::NeverWakes,
            Severity::Critical,
            lock(Severity::Critical).about,
        )];
        assert_eq!(run.run(11, &never_wakes).len(), 1);

        outage(&mut run);
        assert_eq!(
            run.run(25, &[]),
            [""; 0],
            "the servers have not reported their watches again"
        );
        assert_eq!(run.run(60, &never_wakes), [""; 0]);
    }

    #[test]
    fn muted_incident_causes_no_alert() {
        let mut run = Simulation::new();
        let warning = [lock(Severity::Warn)];
        assert_eq!(run.run(15, &warning), ["10+Warn"]);

        run.incidents.mute(1, Some(Timestamp(100_000)));
        assert_eq!(run.run(25, &[]), [""; 0], "the end of a muted incident");
        assert_eq!(
            run.run(60, &warning),
            [""; 0],
            "the next incident inherits the mute"
        );
        assert_eq!(run.run(10, &warning), ["100+Warn"], "the mute has expired");

        run.incidents.mute(2, Some(Timestamp(1_000_000)));
        run.incidents.mute(2, None);
        assert_eq!(run.run(700, &[]), ["710-Warn"]);
    }

    #[test]
    fn incident_is_announced_only_while_it_is_seen() {
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn)]);
        run.incidents.mute(1, Some(Timestamp(20_000)));
        run.run(5, &[lock(Severity::Critical)]);

        run.is_live = false;
        assert_eq!(run.run(10, &[]), [""; 0], "the mute ends in a gap");
        run.is_live = true;
        assert_eq!(run.run(2, &[]), [""; 0], "it is gone");
        assert_eq!(run.run(1, &[lock(Severity::Critical)]), ["28+Critical"]);
    }

    #[test]
    fn dropped_tree_ends_only_the_alerts_of_znodes() {
        let risk = finding(
            FindingCode::QuorumAtRisk,
            Severity::Warn,
            FindingScope::Ensemble,
        );
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn), risk]);

        let due = run
            .incidents
            .stop_watching(|finding| !finding.is_about_ensemble(), run.now().time);
        assert_eq!((due.len(), run.incidents.open.len()), (1, 1));
        assert!(due[0].record.is_unwatched);
        assert_eq!(due[0].record.key().as_str(), "lock:/l");
    }

    #[test]
    fn lost_server_is_not_resolved_as_a_lagging_one() {
        let of_server = |code| {
            [finding(
                code,
                Severity::Warn,
                FindingScope::Server("a".to_owned()),
            )]
        };
        let mut run = Simulation::new();
        run.run(30, &of_server(FindingCode::ServerUnavailable));
        run.run(4, &of_server(FindingCode::FollowerLags));
        run.run(4, &[]);

        assert_eq!(run.newest().finding.code(), FindingCode::ServerUnavailable);
    }

    #[test]
    fn restart_keeps_open_incidents() {
        let folder = tempfile::tempdir().unwrap();
        let queue = FindingScope::Queue(ZnodePath::parse("/q").unwrap());
        let findings = [
            lock(Severity::Warn),
            finding(FindingCode::NoConsumer, Severity::Warn, queue),
        ];

        let mut run = Simulation::new();
        assert_eq!(run.run(12, &findings).len(), 2);
        let database = SummaryDatabase::for_tests(folder.path());
        let changes = run.incidents.take_unsaved();
        let masks = Masks::default();
        assert!(
            changes.len() == 2 && database.write(|transaction| save(transaction, &changes, &masks))
        );

        let before: Vec<_> = run.incidents.records();
        run.second += 100;
        let records = database.read(read).unwrap();
        run.restart(records);
        assert_eq!(run.incidents.records(), before);
        assert_eq!(
            run.run(5, &findings[..1]),
            [""; 0],
            "the alert was sent before"
        );
        assert_eq!(run.run(15, &[]), ["127-Warn"]);
        assert_eq!(
            run.run(200, &[]),
            [""; 0],
            "the finding about the queue needs time to appear again"
        );
        assert_eq!(run.run(200, &[]).len(), 1);
    }

    #[test]
    fn restart_waits_for_findings_that_need_time() {
        let path = ZnodePath::parse("/l").unwrap();
        let restarted = |code| {
            let findings = [finding(
                code,
                Severity::Warn,
                FindingScope::Lock(path.clone()),
            )];
            let mut run = Simulation::new();
            run.run(12, &findings);
            run.restart(vec![run.newest()]);
            (run, findings)
        };

        for (code, seconds) in [
            (FindingCode::ContendersGiveUp, 420),
            (FindingCode::QueueGrows, 840),
            (FindingCode::LeaderFlapping, 600),
            (FindingCode::PublishedLeaderDiffers, 30),
            (FindingCode::WedgedSemaphore, 120),
        ] {
            let (mut run, findings) = restarted(code);
            assert_eq!(run.run(seconds, &[]), [""; 0], "{code:?}");
            assert_eq!(run.run(20, &findings), [""; 0], "{code:?} continues");
            assert_eq!(run.run(20, &[]).len(), 1, "{code:?} ends");

            let (mut run, _) = restarted(code);
            assert_eq!(run.run(1_300, &[]).len(), 1, "{code:?} has ended meanwhile");

            let (mut run, _) = restarted(code);
            run.run(1, &[]);
            run.incidents.record_action(&path, run.now().time);
            assert_eq!(run.run(11, &[]).len(), 1, "{code:?} is fixed");
        }
    }

    #[test]
    fn restart_keeps_rare_attempts_while_their_holder_stays() {
        let path = ZnodePath::parse("/l").unwrap();
        let znode = path.child("holder").unwrap();
        let fact = ContendersGiveUp {
            holder: Client::new(&znode, None, None),
            since: Timestamp(0),
        };
        let mut cause = Cause::alone(Finding::new(
            fact,
            Severity::Warn,
            FindingScope::Lock(path.clone()),
            Vec::new(),
        ));
        cause.blockers.push(Blocker {
            client: ProblemClient {
                znode,
                session: None,
                name: None,
                name_sources: NameSources::default(),
                address: None,
                location: None,
                is_waiter: false,
            },
            czxid: Zxid(1),
            lock: path.clone(),
            since: Timestamp(0),
            start: HoldStart::Acquired,
            until: Timestamp(0),
            end: None,
            blocked: 0,
        });

        // A client tries every five minutes, so the third attempt is after ten.
        let mut run = Simulation::new();
        run.second = 600;
        run.run_causes(12, vec![cause]);
        run.restart(vec![run.newest()]);

        run.run(3, &[lock(Severity::Warn)]);
        run.incidents.record_action(&path, run.now().time);
        assert_eq!(
            run.run(900, &[]),
            [""; 0],
            "neither a brief wait nor another action ends it"
        );

        run.incidents.follow_holds(|_| false, run.now().time);
        assert_eq!(run.run(11, &[]).len(), 1);
    }

    #[test]
    fn old_incidents_are_removed() {
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn)]);
        run.run(11, &[]);
        run.second += u64::try_from(KEEP_MS / 1_000).unwrap() + 100;
        run.incidents.take_unsaved();
        run.run(11, &[lock(Severity::Warn)]);
        assert_eq!(
            run.incidents.records().len(),
            2,
            "the wall clock removes nothing"
        );

        run.incidents.remove_old(run.now().time);
        assert_eq!(run.incidents.records().len(), 1);
        let changes = run.incidents.take_unsaved();
        let changes: Vec<_> = changes
            .iter()
            .map(|(id, record)| (*id, record.is_some()))
            .collect();
        assert_eq!(changes, [(1, false), (2, true)]);
    }
}
