//! Turns lasting causes into incidents.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_model::{ClusterState, Declarations, Thresholds};
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::finding::Evidence;
use zooscope_protocol::finding::Threshold;
use zooscope_protocol::finding::holds::Demand;
use zooscope_protocol::history::problem::{Blocker, Cause, HoldEnd, ProblemKey};
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, FindingScope, Severity, Timestamp, ZnodePath, Zxid,
};

use super::incident_record::{FLAP_WINDOW_MS, IncidentRecord, MAX_SAMPLE_GAP_MS, is_stall};
use crate::recorder::EndedHold;
use crate::recorder::summary_database::KEEP_MS;

/// The time between two samples.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// How long a cause must exist to open an incident, and how long it must be gone to close it.
const MIN_DURATION: Duration = Duration::from_secs(10);
/// The same for the ensemble, whose findings already rest on several samples.
const MIN_ENSEMBLE_DURATION: Duration = Duration::from_secs(2);
/// How long the ensemble's findings need to appear again after a restart.
const ENSEMBLE_SAMPLES_DURATION: Duration = Duration::from_secs(15);
/// How long the two reports of the servers take that some findings need.
const WATCH_REPORTS_DURATION: Duration = Duration::from_secs(30);
/// After a longer time without live data, what was seen before says nothing about a cause that is no incident yet.
const MAX_LAPSE: Duration = Duration::from_secs(60);
/// How long an incident waits at most for the next overdue hold, claim or pause. Its alert then ends within two minutes of the last one.
const MAX_STALL_GAP: Duration = Duration::from_secs(110);
/// For so long after the end of an incident, the servers may still report that a holder's session has expired.
const LESSON_DELAY_MS: u64 = 300_000;
/// The examples of one incident in the model are at most a day apart.
const MAX_SHARED_LESSON_MS: u64 = 86_400_000;
/// How often an incident is saved only to note that it lasts.
const SAVE_INTERVAL_MS: i64 = 60_000;
const MAX_OPEN: usize = 1_000;
const MAX_KEPT: usize = 5_000;

#[derive(Debug, Default)]
pub(super) struct Incidents {
    records: BTreeMap<u64, Arc<IncidentRecord>>,
    /// The causes that have not lasted long enough to be incidents.
    pending: HashMap<ProblemKey, PendingCause>,
    open: BTreeMap<u64, OpenIncident>,
    /// The ended incidents whose lesson may still change.
    learning: BTreeSet<u64>,
    /// Overdue holds, claims or pauses that are closer than this are one incident.
    stall_gap: Duration,
    /// The last update with live data.
    live_at: Option<Instant>,
    /// Incidents that were changed or removed since the last save.
    pub(super) unsaved: BTreeSet<u64>,
    /// Grows whenever an incident may have changed.
    version: u64,
}

#[derive(Debug)]
struct PendingCause {
    since: Timestamp,
    /// When it last appeared.
    appeared: Instant,
    /// For how long it had been there before that. Only successive stalls add up.
    earlier: Duration,
    is_stall: bool,
    is_about_ensemble: bool,
    /// It stays a little after its end, because the mirror shows a release before its outcome is known.
    gone_since: Option<Instant>,
    /// The last time that it had a blocker, which a user may release.
    with_blocker: Option<Cause>,
}

#[derive(Debug, Default)]
struct OpenIncident {
    /// `None` while its cause is there.
    gone_since: Option<ClockReading>,
    relearning: Option<Relearning>,
    /// Whether a user has acted on it or changed its setting since its present stall was found. It then waits for no further one.
    is_handled: bool,
}

/// The incident rests on changes that the restarted console has not seen again yet.
#[derive(Debug)]
struct Relearning {
    restarted: Timestamp,
    time_to_detect: Duration,
    /// Set with the first live data.
    deadline: Option<Instant>,
}

impl Relearning {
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

impl Incidents {
    /// Continues after a restart.
    pub(super) fn load(
        records: Vec<IncidentRecord>,
        thresholds: &Thresholds,
        now: ClockReading,
    ) -> Self {
        // The next stall is overdue only after the lowest limit, and a crashed client needs time to come back.
        let stall_gap = Duration::from_secs(thresholds.waiting.warn.saturating_mul(4));
        let mut incidents = Self {
            stall_gap: stall_gap.saturating_sub(MIN_DURATION).min(MAX_STALL_GAP),
            ..Self::default()
        };

        for mut record in records {
            if is_lesson_pending(&record) {
                incidents.learning.insert(record.id);
            }

            if record.until.is_none() {
                record.seen_at.get_or_insert(record.since);

                let is_about_ensemble = record.finding.is_about_ensemble();
                let time_to_detect =
                    time_to_detect(&record, thresholds).filter(|_| record.gone_at.is_none());
                let open = OpenIncident {
                    gone_since: match record.gone_at {
                        Some(time) => Some(ClockReading { time, ..now }),
                        None => {
                            is_about_ensemble.then(|| not_before(now, ENSEMBLE_SAMPLES_DURATION))
                        }
                    },
                    is_handled: false,
                    relearning: time_to_detect.map(|time_to_detect| Relearning {
                        restarted: now.time,
                        time_to_detect,
                        deadline: None,
                    }),
                };
                incidents.open.insert(record.id, open);
            }

            incidents.records.insert(record.id, Arc::new(record));
        }

        incidents
    }

    /// Continues after a time without live data, which counts neither towards opening an incident nor towards closing it. A short
    /// lapse only holds the timers. After a longer one they start again, as do those that need reports which a new session has lost.
    pub(super) fn resume(&mut self, has_same_session: bool, now: ClockReading) {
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

        for (
            id,
            OpenIncident {
                gone_since,
                relearning,
                ..
            },
        ) in &mut self.open
        {
            if let Some(relearning) = relearning {
                relearning
                    .deadline
                    .get_or_insert(now.instant + relearning.time_to_detect);
            }

            let finding = self.records.get(id).map(|record| &record.finding);
            let Some(finding) = finding.filter(|finding| !finding.is_about_ensemble()) else {
                continue;
            };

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

            // An end that was seen before the gap keeps its time.
            let time = gone_since.map_or(now.time, |gone| gone.time);
            *gone_since = Some(not_before(ClockReading { time, ..now }, delay));
        }
    }

    /// Keeps incidents open whose evidence is paused, until the servers have had time to report again. Call it before each update.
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

    /// A restart resets the timer of a pause, and its limit may be above all thresholds. Its incident lasts until the queue moves.
    pub(super) fn follow_pauses(
        &mut self,
        is_stalled: impl Fn(&ZnodePath) -> bool,
        now: ClockReading,
    ) {
        for (id, open) in &mut self.open {
            if let Some(Relearning {
                deadline: Some(deadline),
                ..
            }) = &mut open.relearning
                && let Some(record) = self.records.get(id)
                && record.finding.code() == FindingCode::NoConsumer
                && record.subjects().any(&is_stalled)
            {
                *deadline = (*deadline).max(now.instant + Duration::from_secs(1));
            }
        }
    }

    /// Opens, changes and closes incidents. Unless the mirror `is_live`, there are only the ensemble's causes, and other incidents stay
    /// as they are. One that closes while its fault `is_out_of_sight` is not called resolved.
    pub(super) fn update(
        &mut self,
        causes: &[Cause],
        is_live: bool,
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
        let is_serious = |cause: &&Cause| cause.finding.severity >= Severity::Warn;
        for cause in causes.iter().filter(is_serious) {
            let key = cause.key();
            let own = by_key.remove(&key);

            // A wait that turns out to be a symptom has not ended.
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

        earlier.retain(|_, pending| {
            if !is_live && !pending.is_about_ensemble {
                return true;
            }

            let gone_since = *pending.gone_since.get_or_insert(now.instant);
            let gone = now.instant.duration_since(gone_since);
            gone < MIN_DURATION || pending.is_stall && gone < self.stall_gap
        });
        self.pending.extend(earlier);
        self.mark_seen(&present, now.time);

        // While the whole ensemble is down, its other problems are not reported.
        let hides_servers = |cause: &Cause| matches!(cause.finding.statement.fact(), Some(FindingFact::EnsembleDown(outage)) if outage.hides_servers());
        if causes.iter().any(hides_servers) {
            let records = self.open_records();
            let unknown = records.filter(|record| record.finding.is_about_ensemble());
            present.extend(unknown.map(|record| record.id));
        }

        self.close_old(&present, is_live, is_out_of_sight, now);
    }

    /// Ends the incidents whose cause has gone with a change of their settings, also across a restart. Call it after each update
    /// with live data. A lock that is out of sight because its setting was removed is unwatched instead.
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

            let has_kind = rules.iter().any(|rules| rules.kind.is_some());
            let was_gone =
                open.relearning.is_none() && open.gone_since.is_some_and(|gone| gone.time < now);
            let has_recovered =
                was_gone || record.holder().is_some_and(|holder| holder.end.is_some());
            let is_ended = record.rules.is_some()
                && record.seen_at != Some(now)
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
        if age >= min_duration(&cause.finding) && self.open.len() < MAX_OPEN {
            return Some(self.open(cause, pending.since, now.time));
        }

        self.pending.insert(cause.key(), pending);
        None
    }

    /// Whether a problem exists, but is no incident yet.
    pub(super) fn is_pending(&self, key: &ProblemKey) -> bool {
        self.pending
            .get(key)
            .is_some_and(|pending| pending.gone_since.is_none())
    }

    /// For a cause that needs no confirmation.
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

    pub(super) fn get(&self, id: u64) -> Option<&Arc<IncidentRecord>> {
        self.records.get(&id)
    }

    pub(super) fn open_records(&self) -> impl Iterator<Item = &Arc<IncidentRecord>> {
        self.open.keys().filter_map(|id| self.records.get(id))
    }

    /// A mute also covers the next incidents of the same problem, and a lock that stays stuck after its deadlock.
    fn inherited_mute(&self, cause: &Cause, now: Timestamp) -> Option<Timestamp> {
        let key = cause.key();
        let is_left_over = |record: &IncidentRecord| {
            let mut locks = record.finding.deadlocked_locks().into_iter();
            record.until.is_none() && locks.any(|lock| ProblemKey::of_lock(lock) == key)
        };

        let newest = self
            .records
            .values()
            .rfind(|record| record.key() == key || is_left_over(record))?;
        newest.remaining_mute(now)
    }

    fn observe(&mut self, id: u64, cause: &Cause) {
        // A brief wait has the same key as the failed attempts that it belongs to, but does not show them.
        let is_seen_again = |finding: &Finding| {
            (matches!(finding.profile().evidence, Evidence::Changes(_))
                || finding.long_hold().is_some())
                && finding.severity >= Severity::Warn
        };
        let Some((open, record)) = self.open.get_mut(&id).zip(self.records.get_mut(&id)) else {
            return;
        };

        if cause.findings().any(is_seen_again) {
            open.relearning = None;
        }
        if record.gone_at.is_some() {
            open.is_handled = false;
        }
        if Arc::make_mut(record).observe(cause) {
            self.unsaved.insert(id);
        }
    }

    /// Continues the incident of a symptom as that of its cause.
    fn reassign(&mut self, id: u64, cause: &Cause, now: Timestamp) {
        let muted_until = self.inherited_mute(cause, now);
        let Some(record) = self.records.get_mut(&id).map(Arc::make_mut) else {
            return;
        };

        record.muted_until = record.muted_until.max(muted_until);
        record.replace_finding(&cause.finding);
        record.worst_phase = None;
        record.observe(cause);
        self.unsaved.insert(id);
    }

    fn open(&mut self, cause: &Cause, since: Timestamp, now: Timestamp) -> u64 {
        let newest = self.records.keys().next_back();
        let id = newest.map_or(1, |newest| newest + 1);
        let mut record = IncidentRecord::new(id, cause, since);
        record.muted_until = self.inherited_mute(cause, now);
        record.has_recurred = self.follows_stall(cause);

        self.records.insert(id, Arc::new(record));
        self.open.insert(id, OpenIncident::default());
        self.unsaved.insert(id);
        id
    }

    /// Whether an overdue hold, claim or pause began soon after the last incident of its problem. With a high limit, the two incidents
    /// may still be far apart.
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
            if open
                .relearning
                .as_ref()
                .is_some_and(|relearning| relearning.may_continue(record, now.instant))
            {
                since.instant = since.instant.max(now.instant);
            }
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

    /// Closes incidents as unwatched.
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

    /// Also mutes the later incidents of its problem, because the alert of one that flaps has the number of its first.
    pub(super) fn mute(&mut self, id: u64, until: Option<Timestamp>) {
        let key = self.records.get(&id).map(|record| record.key());
        let same = self
            .records
            .range_mut(id..)
            .filter(|(_, record)| Some(record.key()) == key);

        for (id, record) in same {
            Arc::make_mut(record).muted_until = until;
            self.unsaved.insert(*id);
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

    /// Notes that an action has deleted the znode of a blocker. Its problem becomes an incident however young it is, so that it has a report.
    pub(super) fn record_release(
        &mut self,
        znode: &ZnodePath,
        czxid: Zxid,
        end: &HoldEnd,
        now: Timestamp,
    ) {
        let is_released =
            |blocker: &Blocker| blocker.czxid == czxid && blocker.client.znode == *znode;

        let pending = self.pending.values_mut().filter_map(|pending| {
            let cause = pending
                .with_blocker
                .take_if(|cause| cause.blockers.iter().any(is_released))?;
            Some((cause, pending.since))
        });
        for (cause, since) in pending.collect::<Vec<_>>() {
            let key = cause.key();
            let is_known = |record: &Arc<IncidentRecord>| {
                record.key() == key || record.blockers.iter().any(is_released)
            };
            if self.open.len() < MAX_OPEN && !self.open_records().any(is_known) {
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
            // The mirror also sees the markers of this console, which do not name its user.
            if !matches!(blocker.end, Some(HoldEnd::Released { .. })) {
                blocker.end = Some(end.clone());
            }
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

        for (id, open) in &mut self.open {
            if let Some(record) = self.records.get_mut(id).filter(is_affected) {
                open.is_handled = true;
                Arc::make_mut(record).acted_at = Some(now);
                self.unsaved.insert(*id);
                self.version += 1;
            }
        }
    }

    /// Notes in the incidents that have lately ended what the model has learned from them. Call it after each update with live data.
    pub(super) fn follow_lessons(&mut self, state: &ClusterState, now: Timestamp) {
        self.learning.retain(|id| {
            let Some(record) = self.records.get_mut(id) else {
                return false;
            };
            let Some(stalls) = record.stalls() else {
                return false;
            };

            // A hold outlasts its incident if its waiters have given up.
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

    /// Call it after the model has forgotten the incident. Other lessons of its problem may have rested on the same examples.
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
        if let Evidence::Changes(threshold) = finding.profile().evidence {
            return Some(thresholds.time_to_detect(threshold));
        }

        let hold = finding.long_hold()?;
        if hold.has_timeouts || hold.demand == Demand::Attempts {
            // Rare attempts need longer than any threshold: as long as the first time, and the wait for the first of them.
            let first_time = Duration::from_millis(hold.since.millis_until(record.since));
            return Some(
                thresholds
                    .time_to_detect(Threshold::Held)
                    .max(first_time.saturating_mul(2)),
            );
        }

        // The model no longer knows when the hold began, and allows for a wait in line.
        Some(Duration::from_millis(hold.usual_ms?.into()).saturating_mul(hold.waiter_count))
    };

    record.findings().filter_map(time).max()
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
    }

    impl Simulation {
        fn new() -> Self {
            Self {
                incidents: Incidents::default(),
                alerts: Alerts::default(),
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
                let before = self.alert_states();
                self.incidents.update(&causes, self.is_live, |_| false, now);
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
