//! Samples the causes of a cluster once a second, and follows its incidents.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::Transaction;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{self, ClockReading};
use zooscope_host::failpoint;
use zooscope_host::tasks::run_blocking;
use zooscope_model::{Revision, ensemble_causes, views};
use zooscope_protocol::finding::Evidence;
use zooscope_protocol::finding::console::NoLiveData;
use zooscope_protocol::finding::ensemble::EnsembleDown;
use zooscope_protocol::gap::GapCause;
use zooscope_protocol::problem::{Blocker, Cause};
use zooscope_protocol::redact::Masks;
use zooscope_protocol::{
    ClusterStatus, Finding, FindingCode, FindingFact, FindingScope, LockKind, SessionId, Severity,
    Timestamp, ZnodePath, Zxid,
};

use super::incident_record::{IncidentRecord, MAX_SAMPLE_GAP_MS};
use super::incidents::{self, DueAlert, Incidents};
use super::storage::StorageCheck;
use crate::demand::Demand;
use crate::ensemble::{EnsembleWatcher, has_no_evidence};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::recorder::summary::is_due;
use crate::recorder::{Recorder, Summary};

const INTERVAL: Duration = Duration::from_secs(1);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
/// How often session details are requested while clients are blocked.
const SESSION_INFO_INTERVAL: Duration = Duration::from_secs(60);
/// How long after a release the sessions are requested all the time, so that the note ends soon after the old holder. Later the recorder's
/// request each minute is enough.
const RELEASE_FOLLOW_UP_MS: u64 = 10 * 60 * 1_000;
/// The maximum number of locks whose watches are requested, which can explain why an incident does not end.
const MAX_WATCHED_LOCKS: usize = 16;

/// Is notified when an incident opens, gets worse, gets a new kind of symptom or closes, unless it is muted or its problem flaps.
pub trait IncidentListener: Debug + Send + Sync {
    /// Called once for each change, from the thread that detects incidents. It must not block.
    fn notify(&self, change: &IncidentChange<'_>);

    /// Called once a second with all incidents of a cluster, before their changes. They are not redacted, and the newest is first.
    fn update(&self, cluster: &str, incidents: Vec<Arc<IncidentRecord>>);
}

/// An incident that has opened, got worse or closed. It is not redacted.
#[derive(Debug, Clone, Copy)]
pub struct IncidentChange<'a> {
    pub cluster: &'a str,
    pub incident: &'a IncidentRecord,
    /// The highest severity in the previous notifications about this incident.
    pub announced: Option<Severity>,
    /// One finding of each code and scope in the previous notifications.
    pub announced_findings: &'a [Finding],
}

/// Detects the incidents of one cluster. They are kept for 14 days.
#[derive(Debug)]
pub struct Monitor {
    cluster: String,
    mirror: Mirror,
    demand: Demand,
    listener: Option<Arc<dyn IncidentListener>>,
    recorder: Arc<Recorder>,
    ensemble: EnsembleWatcher,
    /// Redacts findings before they are saved.
    masks: Masks,
    summary: Arc<Summary>,
    incidents: Mutex<Incidents>,
    storage_findings: Mutex<Vec<Finding>>,
    sampling: Mutex<Sampling>,
    requested_addresses: Mutex<HashSet<SessionId>>,
}

#[derive(Debug, Default)]
struct Sampling {
    /// Since when the mirror was live at the last sample. It changes with each outage, however short.
    live_since: Option<Timestamp>,
    expired_at: Option<Instant>,
    demanded_at: Option<Instant>,
    downgrades_demanded_at: Option<Instant>,
}

impl Monitor {
    pub(crate) fn open(
        options: &Options,
        mirror: Mirror,
        demand: Demand,
        listener: Option<Arc<dyn IncidentListener>>,
        recorder: Arc<Recorder>,
        summary: Arc<Summary>,
        ensemble: EnsembleWatcher,
    ) -> Self {
        let records = summary.read_or_log("incidents", incidents::read);
        let incidents = Incidents::load(records, &options.thresholds, mirror.clock().read());

        Self {
            cluster: options.name.clone(),
            mirror,
            demand,
            listener,
            recorder,
            ensemble,
            masks: Masks(options.masks.clone()),
            summary,
            incidents: Mutex::new(incidents),
            storage_findings: Mutex::default(),
            sampling: Mutex::default(),
            requested_addresses: Mutex::default(),
        }
    }

    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = clock::ticks(INTERVAL);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let monitor = self.clone();
            // The findings of a large cluster take a while.
            run_blocking(move || monitor.observe()).await;
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn check_storage(self: Arc<Self>, check: StorageCheck) {
        let check = Arc::new(Mutex::new(check));
        let mut ticks = clock::ticks(INTERVAL);

        loop {
            ticks.tick().await;
            let monitor = self.clone();
            let check = check.clone();
            run_blocking(move || monitor.observe_storage(&mut check.lock())).await;
        }
    }

    fn observe_storage(&self, check: &mut StorageCheck) {
        let recording_error = match self.recorder.open_gap_cause() {
            Some(GapCause::WriteFailed { error }) => Some(error),
            _ => self.summary.database.error(),
        };

        let findings = check.findings(recording_error);
        *self.storage_findings.lock() = findings;
    }

    /// Opens the incident of a halted mirror at once, because this monitor's own task may be the one that has failed. Blocks.
    pub(crate) fn report_halt(&self) {
        let now = self.mirror.clock().read();
        let mut incidents = self.incidents.lock();
        for cause in ensemble_causes(Vec::from_iter(self.halt_finding())) {
            incidents.open_at_once(&cause, now.time);
        }

        drop(incidents);
        self.update_incidents(None, now);
    }

    /// After the restart, the ensemble's watcher continues it until the mirror is live.
    fn halt_finding(&self) -> Option<Finding> {
        let revision =
            Some(self.mirror.current()).filter(|revision| Mirror::is_halted(revision))?;
        let fact = NoLiveData {
            since: revision.info.since,
            cause: revision.info.error.as_ref()?.fact().cloned().map(Box::new),
        };
        Some(Finding::new(
            fact,
            Severity::Critical,
            FindingScope::Ensemble,
            Vec::new(),
        ))
    }

    fn observe(&self) {
        failpoint::reach_blocking("monitor");

        let last_answer = self.mirror.last_answer();
        let revision = self.mirror.current();
        let now = self.mirror.clock().read();

        if revision.info.status == ClusterStatus::TooLarge {
            self.stop_watching(|finding| !finding.is_about_ensemble());
        }

        // Just after a suspend, the mirror still calls its old tree live.
        if last_answer.is_some_and(|at| at.millis_until(now.time) > MAX_SAMPLE_GAP_MS) {
            self.sampling.lock().live_since = None;
            self.update_incidents(None, now);
        } else {
            self.sample(&revision, now);
        }
    }

    /// Updates the incidents from the revision that is the newest at this time.
    pub(crate) fn sample(&self, revision: &Revision, now: ClockReading) {
        let mut sampling = self.sampling.lock();
        if revision.info.status != ClusterStatus::Live {
            self.update_incidents(None, now);
            return;
        }

        if sampling.live_since.replace(revision.info.since) != Some(revision.info.since) {
            sampling.demanded_at = None;
            self.incidents.lock().resume(now);
        }

        if is_due(&mut sampling.expired_at, EXPIRY_INTERVAL, now.instant) {
            let retention_time = self.recorder.retention_time();
            self.incidents.lock().remove_old(retention_time);
        }

        let newest_release = revision.released_holders.last();
        if newest_release
            .is_some_and(|holder| holder.released.millis_until(now.time) < RELEASE_FOLLOW_UP_MS)
        {
            self.demand.request_sessions();
        }

        self.update_incidents(Some(revision), now);
        let locks: Vec<ZnodePath> = self
            .incidents
            .lock()
            .open_locks()
            .take(MAX_WATCHED_LOCKS)
            .cloned()
            .collect();
        let is_needed = !locks.is_empty() || views::contended_locks(revision).next().is_some();

        if is_needed
            && is_due(
                &mut sampling.demanded_at,
                SESSION_INFO_INTERVAL,
                now.instant,
            )
        {
            self.demand
                .request_watches(&locks, Timestamp::default(), now.instant);
        }

        // Two holders should not wait for an incident, or for the next request above.
        let downgrades = revision.locks_with_possible_downgrade();
        let locks: Vec<&ZnodePath> = downgrades.take(MAX_WATCHED_LOCKS).collect();
        let demanded_at = &mut sampling.downgrades_demanded_at;
        if !locks.is_empty() && is_due(demanded_at, SESSION_INFO_INTERVAL, now.instant) {
            self.demand
                .request_watches(locks, Timestamp::default(), now.instant);
        }
    }

    /// Without a live revision, only the incidents of the ensemble change.
    fn update_incidents(&self, revision: Option<&Revision>, now: ClockReading) {
        // This takes a while in a large cluster, so do it before locking the incidents.
        let mut causes = self.ensemble_causes();
        causes.extend(revision.into_iter().flat_map(views::causes));

        self.request_addresses(&causes);
        let expired = std::mem::take(&mut *self.recorder.expired.lock());

        let mut incidents = self.incidents.lock();
        if let Some(revision) = revision {
            let is_held = |blocker: &Blocker| {
                Mirror::contains(revision, &blocker.client.znode, blocker.czxid)
            };
            incidents.follow_holds(is_held, now.time);
            incidents.keep_open(|finding| is_paused(finding, revision), now);
        }
        incidents.record_expiries(&expired);
        incidents.update(&causes, revision.is_some(), now);
        incidents.mark_unwatched(|record| {
            has_no_evidence(&self.ensemble.current(), &record.finding)
                || revision.is_some_and(|revision| is_out_of_sight(record, revision))
        });

        let due = if self.listener.is_some() {
            incidents.take_due_alerts(now.time)
        } else {
            Vec::new()
        };
        self.announce_and_save(incidents, due);
    }

    /// For a stopped cluster that does not start again. Receivers would keep its alerts open for ever. Blocks.
    pub fn close_incidents(&self) {
        self.stop_watching(|_| true);
    }

    fn stop_watching(&self, is_affected: impl Fn(&Finding) -> bool) {
        let mut incidents = self.incidents.lock();
        let due = incidents.stop_watching(is_affected, self.mirror.clock().now());
        self.announce_and_save(incidents, due);
    }

    fn announce_and_save(&self, mut incidents: MutexGuard<'_, Incidents>, due: Vec<DueAlert>) {
        if self.summary.database.take_replaced() {
            incidents.save_all_again();
        }

        let changes = incidents.take_unsaved();
        let records = self.listener.as_ref().map(|_| incidents.records());
        drop(incidents);

        if let Some((listener, records)) = self.listener.as_ref().zip(records) {
            listener.update(&self.cluster, records);
            for alert in due {
                listener.notify(&IncidentChange {
                    cluster: &self.cluster,
                    incident: &alert.record,
                    announced: alert.announced,
                    announced_findings: &alert.announced_findings,
                });
            }
        }

        let save =
            |transaction: &Transaction<'_>| incidents::save(transaction, &changes, &self.masks);
        let is_saved = changes.is_empty() || self.summary.database.write(save);
        if !is_saved {
            self.incidents
                .lock()
                .save_again(changes.into_iter().map(|(id, _)| id));
        }
    }

    /// Requests the session details once for each new blocker, because its address is gone with its session.
    fn request_addresses(&self, causes: &[Cause]) {
        let blockers = causes.iter().flat_map(|cause| &cause.blockers);
        let unknown = blockers.filter(|blocker| blocker.client.address.is_none());
        let sessions: HashSet<SessionId> = unknown
            .filter_map(|blocker| blocker.client.session)
            .collect();

        let mut requested = self.requested_addresses.lock();
        if !sessions.is_subset(&requested) {
            self.demand.request_sessions();
        }
        *requested = sessions;
    }

    /// The current problems of the ensemble and of the console, the worst first. They are known also while the mirror is not live.
    pub fn ensemble_causes(&self) -> Vec<Cause> {
        let mut findings = self.ensemble.findings();
        if let Some(halt) = self.halt_finding() {
            findings.retain(|finding| finding.code() != FindingCode::NoLiveData);
            findings.push(halt);
        }

        findings.extend_from_slice(&self.storage_findings.lock());
        ensemble_causes(findings)
    }

    /// All incidents, the newest first.
    pub fn incidents(&self) -> Vec<Arc<IncidentRecord>> {
        self.incidents.lock().records()
    }

    /// Stops the alerts of an incident until a time; `None` allows them again.
    pub fn mute(&self, incident: u64, until: Option<Timestamp>) {
        self.incidents.lock().mute(incident, until);
    }

    /// Notes an action of a user in the open incidents of its znode. Call it after the outcome is in the audit log.
    pub fn record_action(&self, path: &ZnodePath) {
        let now = self.mirror.clock().now();
        self.incidents.lock().record_action(path, now);
    }

    /// Notes that a user has deleted a znode, in case it is that of a blocker. `user` is `None` without authentication.
    pub fn record_release(&self, znode: &ZnodePath, czxid: Zxid, user: Option<&str>) {
        let now = self.mirror.clock().now();
        self.incidents
            .lock()
            .record_release(znode, czxid, user, now);
    }

    /// Grows whenever [`Self::incidents`] or [`Self::ensemble_causes`] may have changed, and at least once a second.
    pub fn version(&self) -> u64 {
        let incidents = self.incidents.lock().version();
        incidents + self.ensemble.version()
    }

    /// The fact of the open incident about an outage.
    pub(crate) fn open_outage(&self) -> Option<EnsembleDown> {
        let records = self.incidents();
        let mut open = records.iter().filter(|record| record.until.is_none());
        open.find_map(|record| match record.finding.statement.fact()? {
            FindingFact::EnsembleDown(fact) => Some(fact.clone()),
            _ => None,
        })
    }
}

/// Whether only a paused query could show the end of a finding.
fn is_paused(finding: &Finding, revision: &Revision) -> bool {
    let lacks_report = match finding.profile().evidence {
        Evidence::Sessions => revision.session_report.are_sessions_paused(),
        Evidence::Watches => revision.session_report.are_watches_paused(),
        Evidence::Tree | Evidence::Changes(_) | Evidence::Ensemble(_) => false,
    };
    lacks_report && needs_report(finding, revision)
}

/// False if the tree has ended a finding, or the servers that still answer have reported all its sessions.
fn needs_report(finding: &Finding, revision: &Revision) -> bool {
    // The znode that a herd watches changes with each holder.
    let paths: Vec<_> = match finding.code() {
        FindingCode::Herd => finding.about.path().into_iter().collect(),
        _ => finding.members.iter().collect(),
    };
    let znodes: Option<Vec<_>> = paths.iter().map(|path| revision.tree.get(path)).collect();
    let Some(znodes) = znodes.filter(|znodes| !znodes.is_empty()) else {
        return false;
    };

    let report = &revision.session_report;
    let is_reported = |session: SessionId| match finding.profile().evidence {
        Evidence::Watches => report
            .watches
            .values()
            .any(|it| it.reported.contains_key(&session)),
        _ => report.client_address(session).is_some(),
    };
    let mut owners = znodes
        .iter()
        .filter_map(|znode| znode.stat().owner())
        .peekable();
    owners.peek().is_none() || !owners.all(is_reported)
}

/// Whether an ACL or `leave_out` now hides the znodes of an incident, or they are still there but no longer recognised, as after a change of the recipes.
/// A server may also have gained too many watches to list them.
fn is_out_of_sight(record: &IncidentRecord, revision: &Revision) -> bool {
    let is_hidden = |path: ZnodePath| {
        let mut ancestors = std::iter::successors(Some(path), ZnodePath::parent);
        let nearest = ancestors.find_map(|path| revision.tree.get(&path));
        nearest.is_some_and(|znode| !znode.shows_children())
    };

    // The contenders of a lock that is no longer recognised look like members.
    let is_group = |path: ZnodePath| {
        views::lock(revision, &path, 0).is_some_and(|lock| lock.kind == LockKind::Group)
    };

    let has_lost_blocker = record.blockers.iter().any(|blocker| {
        let znode = &blocker.client.znode;
        if Mirror::contains(revision, znode, blocker.czxid) {
            let was_in_lock = matches!(
                record.finding.about,
                FindingScope::Lock(_) | FindingScope::Sessions(_)
            );
            was_in_lock
                && (!revision.is_part_of_lock(znode) || znode.parent().is_some_and(is_group))
        } else {
            znode.parent().is_some_and(is_hidden)
        }
    });

    let has_lost_scope = match &record.finding.about {
        FindingScope::Queue(path) => {
            let has_children = revision
                .tree
                .get(path)
                .is_some_and(|znode| znode.child_count() > 0);
            is_hidden(path.clone()) || has_children && views::queue(revision, path).is_none()
        }
        FindingScope::Lock(path) | FindingScope::Directory(path) => is_hidden(path.clone()),
        FindingScope::Sessions(_) | FindingScope::Ensemble | FindingScope::Server(_) => false,
    };

    let is_left_out = |path| revision.tree.left_out_above(path).is_some();
    let has_lost_evidence = record.finding.members.iter().any(is_left_out);

    let has_lost_watches = record.finding.profile().evidence == Evidence::Watches
        && revision.session_report.are_watches_hidden() == Some(true)
        && needs_report(&record.finding, revision);
    has_lost_blocker || has_lost_scope || has_lost_evidence || has_lost_watches
}
