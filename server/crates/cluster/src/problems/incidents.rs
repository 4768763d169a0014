//! Opens an incident when a cause has lasted long enough, and closes it when the cause and its
//! fault have been gone long enough.
//!
//! A *stall* is something that lasts longer than its time limit: the hold of a lock, a consumer's
//! claim on a queue item, or a pause in which a queue is not consumed. The incident of a stall
//! stays open for a while after the stall ends, so that a series of stalls becomes one incident.
//!
//! If the stalls of an incident turn out to be ordinary, the model raises their time limit. That
//! raised limit is the incident's *lesson*.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_model::{ClusterState, Declarations, Thresholds};
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::finding::Evidence;
use zooscope_protocol::history::problem::{Blocker, Cause, HoldEnd, ProblemKey};
use zooscope_protocol::{Finding, FindingFact, FindingScope, Severity, Timestamp, ZnodePath, Zxid};

use super::incident_record::{FLAP_WINDOW_MS, IncidentRecord, MAX_SAMPLE_GAP_MS, is_stall};
use super::relearning::Relearning;
use crate::database::KEEP_MS;
use crate::recorder::EndedHold;

/// The time between two samples.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// How long a cause must exist to open an incident, and how long it must be gone to close it.
const MIN_DURATION: Duration = Duration::from_secs(10);
/// Replaces [`MIN_DURATION`] for problems of the ensemble. It is shorter because their findings are
/// already based on several samples.
const MIN_ENSEMBLE_DURATION: Duration = Duration::from_secs(2);
/// How long the ensemble's findings need to appear again after a restart.
const ENSEMBLE_SAMPLES_DURATION: Duration = Duration::from_secs(15);
/// How long it takes to get two reports from the servers, which some findings need as evidence.
const WATCH_REPORTS_DURATION: Duration = Duration::from_secs(30);
/// The longest gap in live data across which timers are kept. After a longer gap, the causes that
/// are not incidents yet are forgotten.
const MAX_LAPSE: Duration = Duration::from_secs(60);
/// The longest time that an incident stays open in case another hold, claim or pause becomes
/// overdue. With this value, the alert ends within two minutes of the last one.
const MAX_STALL_GAP: Duration = Duration::from_secs(110);
/// For this long after an incident has ended, its lesson, the time limit learned from it, is still
/// updated. During this time, the servers may still report that a holder's session has expired, and
/// such a hold must not count as ordinary.
const LESSON_DELAY_MS: u64 = 300_000;
/// The model learns a higher time limit from examples of long durations that are at most a day
/// apart. So the limits that were learned from two incidents within this time may rest on the same
/// examples.
const MAX_SHARED_LESSON_MS: u64 = 86_400_000;
/// How often an open incident is saved if only its `seen_at` has changed.
const SAVE_INTERVAL_MS: i64 = 60_000;
const MAX_OPEN: usize = 1_000;
const MAX_KEPT: usize = 5_000;

#[derive(Debug, Default)]
pub(super) struct Incidents {
    records: BTreeMap<u64, Arc<IncidentRecord>>,
    /// The causes that have not lasted long enough to be incidents.
    pending: HashMap<ProblemKey, PendingCause>,
    open: BTreeMap<u64, OpenIncident>,
    /// The ended incidents from which the model may still learn a higher time limit, or whose
    /// learned limit may still change.
    learning: BTreeSet<u64>,
    /// Overdue holds, claims or pauses belong to the same incident if the gap between them is
    /// shorter than this.
    stall_gap: Duration,
    thresholds: Thresholds,
    /// The time of the last update with live data.
    live_at: Option<Instant>,
    /// Incidents that were changed or removed since the last save.
    pub(super) unsaved: BTreeSet<u64>,
    /// A counter that grows whenever an incident may have changed.
    version: u64,
}

#[derive(Debug)]
struct PendingCause {
    since: Timestamp,
    /// When the cause last appeared.
    appeared: Instant,
    /// The total duration of the cause's earlier appearances. It is zero except for successive
    /// stalls, whose durations add up.
    earlier: Duration,
    is_stall: bool,
    is_about_ensemble: bool,
    /// When the cause disappeared. The entry is kept a little longer, because an operator may have
    /// released the lock. The mirror shows that deletion before the monitor is told of the action,
    /// and the entry is then needed to open an incident for it.
    gone_since: Option<Instant>,
    /// The cause as of the last sample in which it had a blocker. If a user releases that blocker,
    /// the incident is opened from this copy.
    with_blocker: Option<Cause>,
}

#[derive(Debug, Default)]
struct OpenIncident {
    /// When the incident's cause disappeared, or `None` while the cause is present.
    gone_since: Option<ClockReading>,
    relearning: Option<Relearning>,
    /// Whether a user has acted on the incident or changed its settings since the current stall was
    /// found. If so, the incident does not stay open to wait for another stall.
    is_handled: bool,
}

impl Incidents {
    /// Restores the saved incidents after a restart.
    ///
    /// The console needs time to find some causes again, so the open incidents get a grace period.
    /// Without it, they would close now and open again a moment later.
    pub(super) fn load(
        records: Vec<IncidentRecord>,
        thresholds: &Thresholds,
        now: ClockReading,
    ) -> Self {
        // Keep an incident open for nearly four times the time after which a wait is reported, so
        // that the next stall can show. A crashed client first needs time to come back, and its
        // next hold then needs time to become overdue.
        let stall_gap = Duration::from_secs(thresholds.waiting.warn.saturating_mul(4));
        let mut incidents = Self {
            stall_gap: stall_gap.saturating_sub(MIN_DURATION).min(MAX_STALL_GAP),
            thresholds: *thresholds,
            ..Self::default()
        };

        for mut record in records {
            if is_lesson_pending(&record) {
                incidents.learning.insert(record.id);
            }

            // Version 0.1.0 saved mutes without their scope.
            if record.muted_until.is_some() && record.mute_scope.is_none() {
                record.mute_scope = Some(record.scope());
            }

            if record.until.is_none() {
                record.seen_at.get_or_insert(record.since);

                let is_about_ensemble = record.finding.is_about_ensemble();
                let gone_since = match record.gone_at {
                    Some(time) => Some(ClockReading { time, ..now }),
                    None => is_about_ensemble.then(|| not_before(now, ENSEMBLE_SAMPLES_DURATION)),
                };
                let open = OpenIncident {
                    gone_since,
                    is_handled: false,
                    relearning: Relearning::after_restart(&record, thresholds, now.time),
                };
                incidents.open.insert(record.id, open);
            }

            incidents.records.insert(record.id, Arc::new(record));
        }

        incidents
    }

    /// Adjusts the timers after a gap in live data, so that the gap counts neither towards opening
    /// an incident nor towards closing one.
    ///
    /// After a short gap, the timers are moved forward by its length. After a long gap they start
    /// again. The timers of findings that need the servers' reports also start again after a new
    /// session, because the reports were lost with the old session. The ensemble's timers don't
    /// depend on live data, and are left alone.
    pub(super) fn resume(&mut self, has_same_session: bool, now: ClockReading) {
        // The lapse is the length of the gap. It is `None` if the gap was too long, or if this is
        // the first live data.
        let lapse = self
            .live_at
            .map(|at| now.instant.saturating_duration_since(at + INTERVAL))
            .filter(|lapse| *lapse <= MAX_LAPSE);

        self.pending.retain(|_, pending| {
            if let Some(lapse) = lapse.filter(|_| !pending.is_about_ensemble) {
                pending.appeared += lapse;
                pending.gone_since = pending.gone_since.map(|gone| gone + lapse);
            }
            pending.is_about_ensemble || lapse.is_some()
        });

        for (id, open) in &mut self.open {
            let record = self.records.get(id);
            let Some(record) = record.filter(|record| !record.finding.is_about_ensemble()) else {
                continue;
            };
            let finding = &record.finding;
            let gone_since = &mut open.gone_since;

            if gone_since.is_none() && open.relearning.is_none() {
                open.relearning = Relearning::after_gap(record, &self.thresholds, now.time);
            }
            if let Some(relearning) = &mut open.relearning {
                relearning.resume(lapse, now.instant);
            }

            let needs_reports = matches!(
                finding.profile().evidence,
                Evidence::Sessions | Evidence::Watches
            );
            let lapse = lapse.filter(|_| has_same_session || !needs_reports);
            if let Some((gone, lapse)) = gone_since.as_mut().zip(lapse) {
                gone.instant += lapse;
                continue;
            }

            let delay = if needs_reports {
                WATCH_REPORTS_DURATION
            } else {
                Duration::ZERO
            };

            // If the cause disappeared before the gap, keep that time as the end of the incident.
            // Only the timer starts again.
            let time = gone_since.map_or(now.time, |gone| gone.time);
            *gone_since = Some(not_before(ClockReading { time, ..now }, delay));
        }
    }

    /// Keeps incidents open while the queries for their evidence are paused, and afterwards until
    /// the servers have had time to report again. Call this before each update.
    pub(super) fn keep_open(&mut self, is_paused: impl Fn(&Finding) -> bool, now: ClockReading) {
        for (id, open) in &mut self.open {
            if self
                .records
                .get(id)
                .is_some_and(|record| is_paused(&record.finding))
            {
                open.gone_since = Some(not_before(now, WATCH_REPORTS_DURATION));
            }
        }
    }

    /// Opens, updates and closes incidents from the causes of one sample.
    ///
    /// Each serious cause updates its own incident, takes over the incident of one of its symptoms,
    /// or waits to become a new incident. Closing comes last, because only then is it known which
    /// incidents still have a cause.
    ///
    /// If `is_live` is false, `causes` has only the ensemble's causes, and all other incidents stay
    /// as they are. An incident without a cause stays open while `persists` returns true for one of
    /// its findings. An incident for which `is_out_of_sight` returns true closes as unwatched
    /// instead of resolved.
    pub(super) fn update(
        &mut self,
        causes: &[Cause],
        is_live: bool,
        persists: impl Fn(&Finding) -> bool,
        is_out_of_sight: impl Fn(&IncidentRecord) -> bool,
        now: ClockReading,
    ) {
        self.version += 1;
        if is_live {
            self.live_at = Some(now.instant);
        }

        let by_key = self.open_records().map(|record| (record.key(), record.id));
        let mut by_key: HashMap<ProblemKey, u64> = by_key.collect();

        let mut earlier = std::mem::take(&mut self.pending);
        let mut present: HashSet<u64> = HashSet::new();
        for cause in causes {
            if cause.finding.severity < Severity::Warn {
                continue;
            }

            let key = cause.key();
            let own = by_key.remove(&key);

            // A lock that had its own incident may now be only a symptom of this cause, for example
            // one lock of a deadlock. Count that incident as present, so that it stays open.
            let absorbed = cause.absorbed_keys().into_iter();
            let absorbed: Vec<u64> = absorbed.filter_map(|key| by_key.remove(&key)).collect();
            present.extend(own.iter().chain(&absorbed));

            if let Some(id) = own {
                self.observe(id, cause);
            } else if let Some(id) = absorbed.first() {
                self.reassign(*id, cause, now.time);
            } else {
                present.extend(self.open_if_lasting(cause, earlier.remove(&key), now));
            }
        }

        // The pending causes that are left in `earlier` were not in this sample. Keep them for a
        // short while, or until live data is back.
        earlier.retain(|_, pending| {
            if !is_live && !pending.is_about_ensemble {
                return true;
            }

            let gone_since = *pending.gone_since.get_or_insert(now.instant);
            let gone = now.instant.duration_since(gone_since);
            gone < MIN_DURATION || pending.is_stall && gone < self.stall_gap
        });
        self.pending.extend(earlier);

        self.add_persisting(&mut present, is_live, |record| {
            let mut findings = record.own_findings();
            findings.any(|finding| finding.severity >= Severity::Warn && persists(finding))
                && !is_out_of_sight(record)
        });
        self.mark_seen(&present, now.time);

        // While the whole ensemble is down, its other problems cannot be seen, so keep their
        // incidents open.
        let hides_servers = causes.iter().any(|cause| {
            let fact = cause.finding.statement.fact();
            matches!(fact, Some(FindingFact::EnsembleDown(outage)) if outage.hides_servers())
        });
        if hides_servers {
            let records = self.open_records();
            let unknown = records.filter(|record| record.finding.is_about_ensemble());
            present.extend(unknown.map(|record| record.id));
        }

        self.close_old(&present, is_live, is_out_of_sight, now);
    }

    /// Adds the incidents without a cause to `present` if their fault persists, and notes that in
    /// their records.
    fn add_persisting(
        &mut self,
        present: &mut HashSet<u64>,
        is_live: bool,
        persists: impl Fn(&IncidentRecord) -> bool,
    ) {
        for id in self.open.keys() {
            let record = self.records.get_mut(id);
            let Some(record) = record.filter(|it| is_live || it.finding.is_about_ensemble()) else {
                continue;
            };

            let is_persisting = !present.contains(id) && persists(record);
            if is_persisting {
                present.insert(*id);
            }
            if is_persisting != record.is_persisting {
                Arc::make_mut(record).is_persisting = is_persisting;
            }
        }
    }

    /// Closes the incidents whose cause has disappeared because the settings of their lock or queue
    /// changed, even if the change came with a restart. Call this after each update with live data.
    ///
    /// There is one exception. If a setting declared a path to be a lock and has been removed, the
    /// console no longer recognises the lock, and cannot see the fault. Such an incident stays open
    /// here, and [`Self::close_old`] later closes it as unwatched.
    pub(super) fn follow_settings(
        &mut self,
        declarations: &Declarations,
        is_out_of_sight: impl Fn(&IncidentRecord) -> bool,
        now: Timestamp,
    ) {
        self.open.retain(|id, open| {
            let Some(record) = self.records.get_mut(id) else {
                return false;
            };
            let rules: Vec<_> = record
                .subjects()
                .map(|path| declarations.rules(path))
                .collect();
            if record.rules.as_ref() == Some(&rules) {
                return true;
            }

            // The settings have changed, or are seen for the first time. A change ends the incident
            // only if the cause is absent from this sample and had not already gone by itself.
            let has_kind = rules.iter().any(|rules| rules.kind.is_some());
            let was_gone =
                open.relearning.is_none() && open.gone_since.is_some_and(|gone| gone.time < now);
            let has_recovered =
                was_gone || record.holder().is_some_and(|holder| holder.end.is_some());
            let has_cause = record.seen_at == Some(now) && !record.is_persisting;
            let is_ended = record.rules.is_some()
                && !has_cause
                && !record.outlasts_finding()
                && !has_recovered
                && (has_kind || !is_out_of_sight(record));

            open.is_handled |= record.rules.is_some();

            let record = Arc::make_mut(record);
            record.rules = Some(rules);
            self.unsaved.insert(*id);
            if is_ended {
                record.close(now);
                record.is_ended_by_setting = true;
            }
            !is_ended
        });
    }

    /// Opens an incident if the cause has lasted long enough, and returns its id. Otherwise the
    /// cause is remembered as pending. `earlier` is the cause's pending entry from the previous
    /// sample.
    fn open_if_lasting(
        &mut self,
        cause: &Cause,
        earlier: Option<PendingCause>,
        now: ClockReading,
    ) -> Option<u64> {
        let mut pending = PendingCause {
            since: now.time,
            appeared: now.instant,
            earlier: Duration::ZERO,
            is_stall: is_stall(&cause.finding),
            is_about_ensemble: cause.finding.is_about_ensemble(),
            gone_since: None,
            with_blocker: (!cause.blockers.is_empty()).then(|| cause.clone()),
        };

        if let Some(earlier) = earlier {
            // A cause that never disappeared keeps its timer. A stall that follows another stall
            // adds their durations. Any other cause that returns starts from zero.
            match earlier.gone_since {
                None => {
                    pending.since = earlier.since;
                    pending.appeared = earlier.appeared;
                    pending.earlier = earlier.earlier;
                }
                Some(gone) if earlier.is_stall && pending.is_stall => {
                    pending.since = earlier.since;
                    pending.earlier = earlier.earlier + gone.duration_since(earlier.appeared);
                }
                Some(_) => {}
            }
            pending.with_blocker = pending.with_blocker.or(earlier.with_blocker);
        }

        let age = pending.earlier + now.instant.duration_since(pending.appeared);
        if age >= min_duration(&cause.finding) && self.make_room(now.time) {
            return Some(self.open(cause, pending.since, now.time));
        }

        self.pending.insert(cause.key(), pending);
        None
    }

    /// Returns whether another incident may open. Incidents that only wait for a dismissal must not
    /// crowd out new ones, so at the limit the oldest of them closes as unwatched.
    fn make_room(&mut self, now: Timestamp) -> bool {
        if self.open.len() < MAX_OPEN {
            return true;
        }

        let oldest = self.open_records().find(|record| record.is_persisting);
        let oldest = oldest.map(|record| record.id);
        let Some(record) = oldest.and_then(|id| self.close(id, now)) else {
            return false;
        };
        record.is_unwatched = true;
        true
    }

    /// Ends an incident without a recovery. Does nothing unless it is open.
    pub(super) fn dismiss(&mut self, id: u64, now: Timestamp) {
        if let Some(record) = self.close(id, now) {
            record.is_dismissed = true;
        }
    }

    /// Closes an incident at once, and returns its record. Returns `None` unless it was open.
    fn close(&mut self, id: u64, now: Timestamp) -> Option<&mut IncidentRecord> {
        self.open.remove(&id)?;
        self.unsaved.insert(id);
        self.version += 1;

        let record = Arc::make_mut(self.records.get_mut(&id)?);
        record.close(now);
        Some(record)
    }

    /// Returns whether a problem is present, but has not become an incident yet.
    pub(super) fn is_pending(&self, key: &ProblemKey) -> bool {
        self.pending
            .get(key)
            .is_some_and(|pending| pending.gone_since.is_none())
    }

    /// Opens an incident without waiting for its cause to last, unless the problem already has an
    /// open incident.
    pub(super) fn open_at_once(&mut self, cause: &Cause, now: Timestamp) {
        if !self
            .open_records()
            .any(|record| record.key() == cause.key())
        {
            self.open(cause, now, now);
        }
    }

    /// Sets `seen_at` of the incidents whose fault is present. To limit writes, this marks an
    /// incident as unsaved only when the time has crossed a multiple of [`SAVE_INTERVAL_MS`].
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

    pub(super) fn get(&self, id: u64) -> Option<&Arc<IncidentRecord>> {
        self.records.get(&id)
    }

    pub(super) fn open_records(&self) -> impl Iterator<Item = &Arc<IncidentRecord>> {
        self.open.keys().filter_map(|id| self.records.get(id))
    }

    /// Returns the incident whose mute an incident for this cause inherits. A mute carries over to
    /// later incidents of the same problem, and from a deadlock to a lock that stays stuck after
    /// it.
    fn predecessor(&self, cause: &Cause) -> Option<Arc<IncidentRecord>> {
        let key = cause.key();
        let newest = self.records.values().rfind(|record| {
            if record.key() == key {
                return true;
            }

            let mut locks = record.finding.deadlocked_locks().into_iter();
            record.until.is_none() && locks.any(|lock| ProblemKey::of_lock(lock) == key)
        });
        newest.cloned()
    }

    /// Updates an open incident with its cause from the current sample.
    fn observe(&mut self, id: u64, cause: &Cause) {
        let Some((open, record)) = self.open.get_mut(&id).zip(self.records.get_mut(&id)) else {
            return;
        };

        // End the grace period after a restart once the fault has been found again. Only a finding
        // that is based on observed changes or on a long hold shows that. Other findings about the
        // same lock have the same key, but prove nothing: a brief wait does not show that clients
        // still keep failing to get the lock.
        let is_seen_again = cause.findings().any(|finding| {
            (matches!(finding.profile().evidence, Evidence::Changes(_))
                || finding.long_hold().is_some())
                && finding.severity >= Severity::Warn
        });
        if is_seen_again {
            open.relearning = None;
        }

        // A new stall has begun, so an earlier action of a user has not fixed the problem.
        if record.gone_at.is_some() {
            open.is_handled = false;
        }
        if Arc::make_mut(record).observe(cause) {
            self.unsaved.insert(id);
        }
    }

    /// Turns the open incident of a symptom into the incident of its cause.
    fn reassign(&mut self, id: u64, cause: &Cause, now: Timestamp) {
        let predecessor = self.predecessor(cause);
        let Some(record) = self.records.get_mut(&id).map(Arc::make_mut) else {
            return;
        };

        if let Some(earlier) = predecessor {
            record.inherit_mute(&earlier, now);
        }
        record.replace_finding(&cause.finding);
        record.worst_phase = None;
        record.observe(cause);
        self.unsaved.insert(id);
    }

    fn open(&mut self, cause: &Cause, since: Timestamp, now: Timestamp) -> u64 {
        let newest = self.records.keys().next_back();
        let id = newest.map_or(1, |newest| newest + 1);
        let mut record = IncidentRecord::new(id, cause, since);
        if let Some(earlier) = self.predecessor(cause) {
            record.inherit_mute(&earlier, now);
        }
        record.has_recurred = self.follows_stall(cause);

        self.records.insert(id, Arc::new(record));
        self.open.insert(id, OpenIncident::default());
        self.unsaved.insert(id);
        id
    }

    /// Returns whether the cause is a stall that began soon after the previous incident of the same
    /// problem ended. The start of the stall counts, because with a high limit the new incident
    /// opens much later.
    fn follows_stall(&self, cause: &Cause) -> bool {
        let began = cause.finding.began().filter(|_| is_stall(&cause.finding));
        let key = cause.key();
        let previous = self.records.values().rfind(|record| record.key() == key);

        began.zip(previous).is_some_and(|(began, previous)| {
            is_stall(&previous.finding)
                && began > previous.since
                && previous
                    .until
                    .is_some_and(|until| until.millis_until(began) < FLAP_WINDOW_MS)
        })
    }

    /// Closes the open incidents whose cause has been gone for long enough. `present` has the
    /// incidents whose cause or fault still exists.
    ///
    /// Each incident waits for its minimum duration, and the incident of a stall also waits for a
    /// possible next stall. The recorded end is the time at which the cause disappeared, not the
    /// end of that wait.
    fn close_old(
        &mut self,
        present: &HashSet<u64>,
        is_live: bool,
        is_out_of_sight: impl Fn(&IncidentRecord) -> bool,
        now: ClockReading,
    ) {
        self.open.retain(|id, open| {
            let Some(record) = self.records.get_mut(id) else {
                return false;
            };
            if present.contains(id) {
                open.gone_since = None;
                return true;
            }
            if !is_live && !record.finding.is_about_ensemble() {
                return true;
            }

            let since = open.gone_since.get_or_insert(now);

            // The timer does not run while the restarted console may still find the fault again.
            if open
                .relearning
                .as_ref()
                .is_some_and(|relearning| relearning.may_continue(record, now.instant))
            {
                since.instant = since.instant.max(now.instant);
            }

            // Record the end of a stall right away, because its incident may stay open for a while.
            let may_recur = is_stall(&record.finding) && !open.is_handled;
            if is_stall(&record.finding) && record.gone_at.is_none() && open.relearning.is_none() {
                Arc::make_mut(record).gone_at = Some(since.time);
                self.unsaved.insert(*id);
            }

            let gone = now.instant.saturating_duration_since(since.instant);
            if gone < min_duration(&record.finding) {
                return true;
            }
            let is_unwatched = is_out_of_sight(record);
            if may_recur && !is_unwatched && gone < self.stall_gap {
                return true;
            }

            let record = Arc::make_mut(record);
            record.close(since.time);
            record.is_unwatched = is_unwatched;
            record.has_recurred &= may_recur;
            self.learning.insert(*id);
            self.unsaved.insert(*id);
            false
        });
    }

    /// Removes the ended incidents that are too old or exceed the maximum number. The newest
    /// incident is always kept, so that no id is used twice.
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

    /// Closes the affected incidents, and marks them as no longer watched instead of resolved.
    pub(super) fn stop_watching(&mut self, is_affected: impl Fn(&Finding) -> bool, now: Timestamp) {
        self.open.retain(|id, _| {
            let record = self.records.get_mut(id);
            let Some(record) = record.filter(|record| is_affected(&record.finding)) else {
                return true;
            };

            let record = Arc::make_mut(record);
            record.close(record.seen_at.unwrap_or(now));
            record.is_unwatched = true;
            self.unsaved.insert(*id);
            false
        });
    }

    /// Mutes an incident and all later incidents of the same problem. The later ones are included
    /// because the alert of a flapping problem has the id of its first incident.
    pub(super) fn mute(&mut self, id: u64, until: Option<Timestamp>) {
        let Some(muted) = self.records.get(&id) else {
            return;
        };
        let (key, scope) = (muted.key(), until.map(|_| muted.scope()));

        let later = self.records.range_mut(id..);
        for (id, record) in later.filter(|(_, record)| record.key() == key) {
            let record = Arc::make_mut(record);
            record.muted_until = until;
            record.mute_scope = scope;
            self.unsaved.insert(*id);
            self.version += 1;
        }
    }

    /// Updates the blockers of the open incidents: extends the holds that still exist until `now`,
    /// and marks the others as ended. Call this only with live data.
    pub(super) fn follow_holds(&mut self, is_held: impl Fn(&Blocker) -> bool, now: Timestamp) {
        for id in self.open.keys() {
            let Some(record) = self.records.get_mut(id) else {
                continue;
            };
            if record.blockers.iter().all(|blocker| blocker.end.is_some()) {
                continue;
            }

            let blockers = Arc::make_mut(record).blockers.iter_mut();
            for blocker in blockers.filter(|blocker| blocker.end.is_none()) {
                if is_held(blocker) {
                    blocker.until = now;
                    continue;
                }

                // After a gap in the samples, the console does not know when the hold ended.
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

    /// Marks the blockers whose session has expired. This sends no alert. Closed incidents are
    /// updated too, because the servers may report an expiry only after the incident has closed.
    pub(super) fn record_expiries(&mut self, holds: &[EndedHold]) {
        if holds.is_empty() {
            return;
        }

        let ends = holds
            .iter()
            .map(|hold| ((&hold.znode, hold.czxid), hold.at));
        let ends: HashMap<_, _> = ends.collect();

        for (id, record) in &mut self.records {
            let mut expired = Vec::new();
            for (index, blocker) in record.blockers.iter().enumerate() {
                let Some(&at) = ends.get(&(&blocker.client.znode, blocker.czxid)) else {
                    continue;
                };

                // If the incident closed without seeing the end of the hold, the expiry is not part
                // of it.
                let has_outlasted = record.until.is_some() && blocker.end == Some(HoldEnd::NotSeen);
                if !has_outlasted {
                    expired.push((index, at));
                }
            }

            for (index, at) in expired {
                let blocker = &mut Arc::make_mut(record).blockers[index];
                blocker.until = at;
                blocker.end = Some(HoldEnd::Expired);
                self.unsaved.insert(*id);
            }
        }
    }

    /// Notes that an action has deleted the znode of a blocker. If the blocker's problem is not an
    /// incident yet, it becomes one now, so that the action has an incident report.
    pub(super) fn record_release(
        &mut self,
        znode: &ZnodePath,
        czxid: Zxid,
        end: &HoldEnd,
        now: Timestamp,
    ) {
        let is_released =
            |blocker: &Blocker| blocker.czxid == czxid && blocker.client.znode == *znode;

        // First open incidents for the pending causes with this blocker, so that the loop below
        // records the release in them too.
        let pending = self.pending.values_mut().filter_map(|pending| {
            let cause = pending
                .with_blocker
                .take_if(|cause| cause.blockers.iter().any(is_released))?;
            Some((cause, pending.since))
        });
        for (cause, since) in pending.collect::<Vec<_>>() {
            let key = cause.key();
            let is_known = self
                .open_records()
                .any(|record| record.key() == key || record.blockers.iter().any(is_released));
            if self.open.len() < MAX_OPEN && !is_known {
                self.open(&cause, since, now);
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
            // Don't overwrite a release that names its user. The mirror also reports this console's
            // own releases from their markers, which name no user.
            if !matches!(blocker.end, Some(HoldEnd::Released { .. })) {
                blocker.end = Some(end.clone());
            }
            self.unsaved.insert(*id);
            self.version += 1;
        }
    }

    /// Notes a user's action in each open incident that is about this znode or one of its
    /// ancestors.
    pub(super) fn record_action(&mut self, path: &ZnodePath, now: Timestamp) {
        for (id, open) in &mut self.open {
            let Some(record) = self.records.get_mut(id) else {
                continue;
            };
            let is_affected = record
                .findings()
                .flat_map(Finding::paths)
                .any(|own| path.is_within(own));

            if is_affected {
                open.is_handled = true;
                Arc::make_mut(record).acted_at = Some(now);
                self.unsaved.insert(*id);
                self.version += 1;
            }
        }
    }

    /// Copies into each recently ended incident the higher time limit that the model has learned
    /// from it, if any. An incident is followed until that limit can no longer change. Call this
    /// after each update with live data.
    pub(super) fn follow_lessons(&mut self, state: &ClusterState, now: Timestamp) {
        self.learning.retain(|id| {
            let Some(record) = self.records.get_mut(id) else {
                return false;
            };
            let Some(stalls) = record.stalls() else {
                return false;
            };

            // Keep following the incident while its hold is still running, because the model does
            // not know the hold's duration yet. A hold outlasts its incident if all waiters have
            // given up.
            let running = stalls.running_stall(state);
            let is_running = running.is_some_and(|stall| Some(stall.since) < record.seen_at);
            let lesson = stalls.lesson(state, now);
            if record.lesson != lesson {
                Arc::make_mut(record).lesson = lesson;
                self.unsaved.insert(*id);
            }

            let age_ms = record.until.map_or(0, |until| until.millis_until(now));
            is_running || is_lesson_pending(record) || age_ms < LESSON_DELAY_MS
        });
    }

    /// Notes that an operator has marked an incident as a fault, so that no higher time limit is
    /// learned from it. Call this after the model has forgotten the incident's durations. The
    /// limits learned from other incidents of the same problem are checked again, because they may
    /// rest on the same durations.
    pub(super) fn mark_as_fault(&mut self, id: u64) {
        let Some(record) = self.records.get_mut(&id).map(Arc::make_mut) else {
            return;
        };
        if let Some(lesson) = &mut record.lesson {
            lesson.state = LessonState::Forgotten;
        }
        let (key, since) = (record.key(), record.since);

        let affected = self.records.values().filter(|other| {
            other
                .lesson
                .is_some_and(|it| it.state != LessonState::Forgotten)
                && other.since.millis_until(since) < MAX_SHARED_LESSON_MS
                && other.key() == key
        });
        self.learning.extend(affected.map(|other| other.id));
        self.learning.remove(&id);
        self.unsaved.insert(id);
        self.version += 1;
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// All incidents, the newest first.
    pub(super) fn records(&self) -> Vec<Arc<IncidentRecord>> {
        self.records.values().rev().cloned().collect()
    }

    /// Returns the locks that open incidents are about, each lock once.
    pub(super) fn open_locks(&self) -> impl Iterator<Item = &ZnodePath> {
        let findings = self.open_records().flat_map(|record| record.findings());
        let locks = findings.filter_map(|finding| match &finding.about {
            FindingScope::Lock(path) => Some(path),
            _ => None,
        });

        let mut known = HashSet::new();
        locks.filter(move |path| known.insert(*path))
    }

    /// Marks all incidents as unsaved after their file was replaced.
    pub(super) fn save_all_again(&mut self) {
        self.unsaved.extend(self.records.keys());
    }
}

fn is_lesson_pending(record: &IncidentRecord) -> bool {
    let state = record.lesson.map(|lesson| lesson.state);
    matches!(state, Some(LessonState::Unconfirmed | LessonState::Pending))
}

fn min_duration(finding: &Finding) -> Duration {
    if finding.is_about_ensemble() {
        MIN_ENSEMBLE_DURATION
    } else {
        MIN_DURATION
    }
}

/// Returns a value for `gone_since` that keeps the time of `now` as the end of the incident, but
/// starts the timer for closing it only after `delay`.
fn not_before(now: ClockReading, delay: Duration) -> ClockReading {
    ClockReading {
        instant: now.instant + delay,
        time: now.time,
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::{Client, NameSources, Statement};
    use zooscope_protocol::finding::ensemble::{EnsembleDown, OutageDoubt};
    use zooscope_protocol::finding::holds::HeldLong;
    use zooscope_protocol::finding::holds::HoldStart;
    use zooscope_protocol::finding::watches::Herd;
    use zooscope_protocol::history::problem::ProblemClient;
    use zooscope_protocol::{FindingCode, SessionId};

    use super::*;
    use crate::problems::alerts::Alerts;

    struct Simulation {
        incidents: Incidents,
        alerts: Alerts,
        start: Instant,
        second: u64,
        is_live: bool,
        /// The model's answer for each finding that it does not report.
        fault_persists: bool,
    }

    impl Simulation {
        fn new() -> Self {
            Self {
                incidents: Incidents::default(),
                alerts: Alerts::default(),
                start: Instant::now(),
                second: 0,
                is_live: true,
                fault_persists: false,
            }
        }

        fn now(&self) -> ClockReading {
            let time = Timestamp(i64::try_from(self.second * 1_000).unwrap());
            ClockReading {
                instant: self.start + Duration::from_secs(self.second),
                time,
            }
        }

        /// Runs the simulation for `seconds`, with each finding as a cause of its own.
        fn run(&mut self, seconds: u64, findings: &[Finding]) -> Vec<String> {
            let causes: Vec<Cause> = findings.iter().cloned().map(Cause::alone).collect();
            self.run_causes(seconds, causes)
        }

        /// Runs the simulation for `seconds`, and returns each alert as its time, `+` or `-`, and
        /// its severity. Each cause gets a new client every second.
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
                let before = self.alert_states();
                let persists = |_: &Finding| self.fault_persists;
                self.incidents
                    .update(&causes, self.is_live, persists, |_| false, now);
                self.alerts.update(&self.incidents, None, now.time);

                for (_, sign, severity) in self.alert_states().difference(&before) {
                    alerts.push(format!("{}{sign}{severity:?}", self.second));
                }
                self.second += 1;
            }

            alerts
        }

        fn alert_states(&self) -> BTreeSet<(u64, char, Severity)> {
            let states = self.alerts.all().into_iter().map(|alert| {
                let sign = if alert.ended_at().is_some() { '-' } else { '+' };
                (alert.record.id, sign, alert.record.severity)
            });
            states.collect()
        }

        fn restart(&mut self, records: Vec<IncidentRecord>) {
            self.incidents = Incidents::load(records, &Thresholds::default(), self.now());
            self.incidents.resume(false, self.now());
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

    /// Returns a cause in which the client with this session has held `/l` since the second
    /// `since`, and blocks `blocked` clients.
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
        run.incidents.record_release(
            &znode,
            Zxid(1),
            &HoldEnd::Released {
                user: Some("ann".to_owned()),
            },
            run.now().time,
        );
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
            run.incidents.resume(false, run.now());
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
    fn wait_that_becomes_a_deadlock_keeps_its_incident() {
        let mut run = Simulation::new();
        let wait = lock(Severity::Warn);
        run.run(11, std::slice::from_ref(&wait));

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
            run.incidents.resume(false, run.now());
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
    fn dropped_tree_ends_only_the_incidents_of_znodes() {
        let risk = finding(
            FindingCode::QuorumAtRisk,
            Severity::Warn,
            FindingScope::Ensemble,
        );
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn), risk]);

        run.incidents
            .stop_watching(|finding| !finding.is_about_ensemble(), run.now().time);
        assert_eq!(run.incidents.open.len(), 1);
        assert!(run.newest().is_unwatched);
        assert_eq!(run.newest().key().as_str(), "lock:/l");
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
        let hold = serde_json::json!({
            "lock": path, "holder": Client::new(&znode, None, None), "since": Timestamp(0), "waiter_count": 0, "demand": "attempts",
        });
        let fact = HeldLong {
            hold: serde_json::from_value(hold).unwrap(),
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
    fn persisting_incidents_make_room_for_a_new_one() {
        let vacancy = |number| {
            let election = ZnodePath::parse(&format!("/elections/{number}")).unwrap();
            let about = FindingScope::Lock(election);
            finding(FindingCode::LeaderExpired, Severity::Warn, about)
        };
        let mut run = Simulation::new();
        run.fault_persists = true;
        run.run(11, &Vec::from_iter((0..MAX_OPEN).map(vacancy)));

        let alerts = run.run(20, &[lock(Severity::Critical)]);
        assert_eq!(alerts, ["21-Warn", "21+Critical"]);
        assert!(run.incidents.get(1).unwrap().is_unwatched);
    }

    #[test]
    fn mute_without_a_scope_covers_only_the_saved_problem() {
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn)]);
        run.restart(vec![IncidentRecord {
            muted_until: Some(Timestamp(600_000)),
            ..run.newest()
        }]);
        assert_eq!(run.run(5, &[lock(Severity::Critical)]), [""; 0]);

        let about = lock(Severity::Warn).about;
        let other = finding(FindingCode::NeverWakes, Severity::Critical, about);
        assert_eq!(run.run(5, &[other]), ["16+Critical"]);
    }

    #[test]
    fn old_incidents_are_removed() {
        let mut run = Simulation::new();
        run.run(11, &[lock(Severity::Warn)]);
        run.run(11, &[]);
        run.second += u64::try_from(KEEP_MS / 1_000).unwrap() + 100;
        run.incidents.unsaved.clear();
        run.run(11, &[lock(Severity::Warn)]);
        assert_eq!(
            run.incidents.records().len(),
            2,
            "the wall clock removes nothing"
        );

        run.incidents.remove_old(run.now().time);
        assert_eq!(run.incidents.records().len(), 1);
        assert_eq!(run.incidents.unsaved, [1, 2].into());
    }
}
