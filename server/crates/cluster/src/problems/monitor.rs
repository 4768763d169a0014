//! Samples the causes of a cluster once a second, and follows its incidents and alerts.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{self, ClockReading};
use zooscope_host::failpoint;
use zooscope_host::tasks::run_blocking;
use zooscope_model::{Revision, ensemble_causes, views};
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::finding::Evidence;
use zooscope_protocol::finding::console::NoLiveData;
use zooscope_protocol::finding::ensemble::EnsembleDown;
use zooscope_protocol::history::problem::{Blocker, Cause, HoldEnd};
use zooscope_protocol::{
    ClusterStatus, Finding, FindingCode, FindingFact, FindingScope, LockKind, SessionId, Severity,
    Timestamp, ZnodePath, Zxid,
};

use super::alerts::{Alert, Alerts};
use super::incident_record::{IncidentRecord, MAX_SAMPLE_GAP_MS};
use super::incidents::{INTERVAL, Incidents};
use super::storage::StorageCheck;
use super::store::{self, Changes};
use crate::database::is_due;
use crate::demand::Demand;
use crate::ensemble::{EnsembleWatcher, has_no_evidence};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::recorder::Recorder;
use crate::summary::Summary;

/// How often the incidents that are too old are removed.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
/// How often session details are requested while clients are blocked.
const SESSION_INFO_INTERVAL: Duration = Duration::from_secs(60);
/// How long session details are requested continuously after a lock was released by an action, so
/// that the warning about the old holder ends soon after its session does. After this time, the
/// recorder's request once a minute is enough.
const RELEASE_FOLLOW_UP_MS: u64 = 10 * 60 * 1_000;
/// The maximum number of locks whose watches are requested. The watches can explain why an incident
/// does not end.
const MAX_WATCHED_LOCKS: usize = 16;

/// Delivers alerts. It is called once a second from the thread that detects incidents, and must not
/// block.
pub trait AlertListener: Debug + Send + Sync {
    /// Receives all open alerts of a cluster and those that ended in the last 15 minutes, the
    /// oldest first.
    fn update(&self, cluster: &str, alerts: Vec<Alert>, now: Timestamp);

    /// Returns the listener's own problems, which every cluster then reports.
    fn findings(&self, now: Timestamp) -> Vec<Finding>;
}

/// Detects the incidents of one cluster, and keeps them for 14 days.
#[derive(Debug)]
pub struct Monitor {
    cluster: String,
    mirror: Mirror,
    demand: Demand,
    listener: Option<Arc<dyn AlertListener>>,
    recorder: Arc<Recorder>,
    ensemble: EnsembleWatcher,
    /// Redacts findings before they are saved.
    masks: Masks,
    summary: Arc<Summary>,
    incidents: Mutex<Incidents>,
    /// If both mutexes are needed, lock `incidents` before this one.
    alerts: Mutex<Alerts>,
    /// Keeps the calls to the listener in order. Lock this mutex before `incidents` and `alerts`.
    notifying: Mutex<()>,
    /// Keeps the saves in order. Lock this mutex before `incidents` and `alerts`. Detection never
    /// locks it, because a save may hang on the disk.
    saving: Mutex<()>,
    unsaved: Notify,
    storage: OnceLock<StorageCheck>,
    /// When the monitor's task last completed a sample, or when it started if there has been none.
    sampled_at: Mutex<Option<Instant>>,
    sampling: Mutex<Sampling>,
    requested_addresses: Mutex<HashSet<SessionId>>,
}

#[derive(Debug, Default)]
struct Sampling {
    /// The time at which the mirror had become live, as of the last sample. A different value
    /// reveals an interruption, however short it was.
    live_since: Option<Timestamp>,
    /// The mirror's session at the last live sample. A new session means that the servers' reports
    /// were lost.
    session: Option<SessionId>,
    expired_at: Option<Instant>,
    demanded_at: Option<Instant>,
    /// The locks whose watches were requested at `demanded_at`.
    demanded_locks: Vec<ZnodePath>,
    downgrades_demanded_at: Option<Instant>,
}

impl Monitor {
    pub(crate) fn open(
        options: &Options,
        mirror: Mirror,
        demand: Demand,
        listener: Option<Arc<dyn AlertListener>>,
        recorder: Arc<Recorder>,
        summary: Arc<Summary>,
        ensemble: EnsembleWatcher,
    ) -> Self {
        let (records, alerts) = summary.database().read_or_log("incidents", store::read);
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
            alerts: Mutex::new(Alerts::load(alerts, &incidents)),
            incidents: Mutex::new(incidents),
            notifying: Mutex::default(),
            saving: Mutex::default(),
            unsaved: Notify::new(),
            storage: OnceLock::new(),
            sampled_at: Mutex::default(),
            sampling: Mutex::default(),
            requested_addresses: Mutex::default(),
        }
    }

    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let detect = async {
            let mut ticks = clock::ticks(INTERVAL);
            loop {
                *self.sampled_at.lock() = Some(Instant::now());
                if stop.run_until_cancelled(ticks.tick()).await.is_none() {
                    break;
                }

                let monitor = self.clone();
                // Use a blocking thread, because computing the findings of a large cluster takes a
                // while.
                run_blocking(move || monitor.observe()).await;
            }
        };
        let save = async {
            while let Some(()) = stop.run_until_cancelled(self.unsaved.notified()).await {
                let monitor = self.clone();
                run_blocking(move || _ = monitor.save()).await;
            }
        };
        tokio::join!(detect, save);

        // Save once more, because the last sample or an action may not be saved yet.
        run_blocking(move || _ = self.save()).await;
    }

    /// Checks the disk once a second, until this future is dropped.
    pub(crate) async fn check_storage(self: Arc<Self>, check: StorageCheck) {
        let mut ticks = clock::ticks(INTERVAL);
        self.storage.set(check).ok();

        loop {
            ticks.tick().await;
            let monitor = self.clone();
            run_blocking(move || {
                if let Some(storage) = monitor.storage.get() {
                    storage.read(&monitor.recorder);
                }
            })
            .await;
        }
    }

    /// Opens an incident for a halted mirror right away. This cannot wait for the next sample,
    /// because the task that failed may be the monitor's own. This call blocks.
    pub(crate) fn report_halt(&self) {
        let now = self.mirror.clock().read();
        let mut incidents = self.incidents.lock();
        for cause in ensemble_causes(Vec::from_iter(self.halt_finding())) {
            incidents.open_at_once(&cause, now.time);
        }

        drop(incidents);
        self.update_incidents(None, now);
        self.save();
    }

    /// Returns the finding about a halted mirror, or `None` if it has not halted. After the cluster
    /// restarts, the ensemble's watcher reports the same problem until the mirror is live.
    fn halt_finding(&self) -> Option<Finding> {
        let revision =
            Some(self.mirror.current()).filter(|revision| Mirror::is_halted(revision))?;
        let fact = NoLiveData {
            since: revision.info.since,
            cause: revision.info.error.as_ref()?.fact().cloned().map(Box::new),
            is_intermittent: false,
        };
        Some(Finding::new(
            fact,
            Severity::Critical,
            FindingScope::Ensemble,
            Vec::new(),
        ))
    }

    /// Takes one sample from the mirror's newest revision. If ZooKeeper has not answered lately,
    /// only the ensemble's incidents are updated.
    fn observe(&self) {
        failpoint::reach_blocking("monitor");

        let last_answer = self.mirror.last_answer();
        let revision = self.mirror.current();
        let now = self.mirror.clock().read();

        if revision.info.status == ClusterStatus::TooLarge {
            self.stop_watching(|finding| !finding.is_about_ensemble());
        }

        // Right after the machine resumes from suspend, the mirror still reports its old tree as
        // live, so check the age of its last answer too.
        if last_answer.is_some_and(|at| at.millis_until(now.time) > MAX_SAMPLE_GAP_MS) {
            self.sampling.lock().live_since = None;
            self.update_incidents(None, now);
        } else {
            self.sample(&revision, now);
        }
    }

    /// Updates the incidents from the newest revision, and requests the session details and watches
    /// that they need.
    pub(crate) fn sample(&self, revision: &Revision, now: ClockReading) {
        let mut sampling = self.sampling.lock();
        if revision.info.status != ClusterStatus::Live {
            self.update_incidents(None, now);
            return;
        }

        if sampling.live_since.replace(revision.info.since) != Some(revision.info.since) {
            let session = revision.info.session;
            let has_same_session = std::mem::replace(&mut sampling.session, session) == session;
            sampling.demanded_at.take_if(|_| !has_same_session);
            self.incidents.lock().resume(has_same_session, now);
        }

        if is_due(&mut sampling.expired_at, EXPIRY_INTERVAL, now.instant) {
            let retention_time = self.recorder.sums.retention_time();
            self.incidents.lock().remove_old(retention_time);
        }

        let newest_release = revision.released_holders.last();
        if newest_release
            .is_some_and(|holder| holder.released.millis_until(now.time) < RELEASE_FOLLOW_UP_MS)
        {
            self.demand.request_sessions();
        }

        self.update_incidents(Some(revision), now);

        // Choose the locks whose watches the servers should report. First come the locks that the
        // model cannot judge without watches, and a new one of those is requested at once instead
        // of at the next interval. The locks of open incidents fill the remaining places.
        let urgent = revision.locks_that_need_watches().take(MAX_WATCHED_LOCKS);
        let mut locks: Vec<ZnodePath> = urgent.cloned().collect();
        if !locks.iter().all(|it| sampling.demanded_locks.contains(it)) {
            sampling.demanded_at = None;
        }

        for lock in self.incidents.lock().open_locks() {
            if locks.len() < MAX_WATCHED_LOCKS && !locks.contains(lock) {
                locks.push(lock.clone());
            }
        }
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
            sampling.demanded_locks = locks;
        }

        // A reader that seems to wait behind a writer may in fact hold the lock, if the writer has
        // downgraded it. Only the watches can tell. These locks get a separate request, so that
        // they wait neither for an incident nor for the interval of the request above.
        let downgrades = revision.locks_with_possible_downgrade();
        let locks: Vec<&ZnodePath> = downgrades.take(MAX_WATCHED_LOCKS).collect();
        let demanded_at = &mut sampling.downgrades_demanded_at;
        if !locks.is_empty() && is_due(demanded_at, SESSION_INFO_INTERVAL, now.instant) {
            self.demand
                .request_watches(locks, Timestamp::default(), now.instant);
        }
    }

    /// Updates the incidents and alerts, and notifies the listener. `revision` is `None` while the
    /// mirror is not live, and then only the ensemble's incidents change.
    fn update_incidents(&self, revision: Option<&Revision>, now: ClockReading) {
        // Computing the causes takes a while in a large cluster, so do it before locking the
        // incidents.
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

        let is_unwatched = |record: &IncidentRecord| {
            has_no_evidence(&self.ensemble.current(), &record.finding)
                || revision.is_some_and(|revision| is_out_of_sight(record, revision))
        };
        let persists = |finding: &Finding| match finding.is_about_ensemble() {
            true => self.ensemble.awaits_evidence(finding),
            false => revision.is_some_and(|revision| revision.fault_persists(finding)),
        };
        incidents.update(&causes, revision.is_some(), persists, is_unwatched, now);
        if let Some(revision) = revision {
            incidents.follow_settings(revision.declarations(), is_unwatched, now.time);
            incidents.follow_lessons(revision, now.time);
        }
        let state = revision.map(|revision| &**revision);
        self.alerts.lock().update(&incidents, state, now.time);
        drop(incidents);

        self.notify(now.time);
    }

    /// Closes all incidents of a stopped cluster that will not start again. Otherwise receivers
    /// would keep its alerts open for ever. This call blocks.
    pub fn close_incidents(&self) {
        self.stop_watching(|_| true);
        self.save();
    }

    fn stop_watching(&self, is_affected: impl Fn(&Finding) -> bool) {
        let now = self.mirror.clock().now();
        let mut incidents = self.incidents.lock();
        let mut alerts = self.alerts.lock();

        incidents.stop_watching(&is_affected, now);
        alerts.update(&incidents, None, now);
        alerts.stop_watching(&is_affected, now);
        drop((incidents, alerts));

        self.notify(now);
    }

    fn notify(&self, now: Timestamp) {
        self.unsaved.notify_one();

        let _notifying = self.notifying.lock();
        if let Some(listener) = &self.listener {
            listener.update(&self.cluster, self.alerts(), now);
        }
        self.alerts.lock().remove_old(now);
    }

    /// Saves all that users change: the incidents, the lessons and the released holders. Call this
    /// before a change is confirmed. Returns whether the data is on disk. This call blocks.
    #[must_use]
    pub fn save_now(&self) -> bool {
        let has_summary = self.summary.save_now();
        self.save() && has_summary && self.summary.database().has_file()
    }

    /// Writes the changed incidents and alerts to the database, and returns whether that has
    /// succeeded. This call blocks.
    pub(crate) fn save(&self) -> bool {
        let _saving = self.saving.lock();
        let database = self.summary.database();
        if database.take_replaced() {
            self.incidents.lock().save_all_again();
            self.alerts.lock().save_all_again();
        }

        let changes = Changes::take(
            &mut self.incidents.lock(),
            &mut self.alerts.lock(),
            &self.masks,
        );
        let is_saved =
            changes.is_empty() || database.write(|transaction| changes.save(transaction));
        if !is_saved {
            changes.put_back(&mut self.incidents.lock(), &mut self.alerts.lock());
        }
        is_saved
    }

    /// Requests session details once for each new blocker, because the client's address can no
    /// longer be found after its session ends.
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

    /// Returns the current problems of the ensemble and of the console itself, the worst first.
    /// These are available even while the mirror is not live.
    pub fn ensemble_causes(&self) -> Vec<Cause> {
        let mut findings = self.ensemble.findings();
        if let Some(halt) = self.halt_finding() {
            findings.retain(|finding| finding.code() != FindingCode::NoLiveData);
            findings.push(halt);
        }

        if let Some(storage) = self.storage.get() {
            findings.extend(storage.findings(&self.recorder, &self.summary));
        }
        if let Some(listener) = &self.listener {
            findings.extend(listener.findings(self.mirror.clock().now()));
        }
        ensemble_causes(findings)
    }

    /// All incidents, the newest first.
    pub fn incidents(&self) -> Vec<Arc<IncidentRecord>> {
        self.incidents.lock().records()
    }

    /// The open alerts and those that have just ended, the oldest first.
    pub fn alerts(&self) -> Vec<Alert> {
        self.alerts.lock().all()
    }

    /// Delays the opening and the escalation of an incident's alert until a time. `None` ends the
    /// mute.
    pub fn mute(&self, incident: u64, until: Option<Timestamp>) {
        self.incidents.lock().mute(incident, until);
    }

    /// Ends an open incident without a recovery.
    pub fn dismiss(&self, incident: u64) {
        let record = self.incidents.lock().get(incident).cloned();
        let Some(record) = record.filter(|record| record.until.is_none()) else {
            return;
        };

        for finding in record.own_findings() {
            self.mirror.dismiss(finding);
        }
        let now = self.mirror.clock().now();
        self.incidents.lock().dismiss(incident, now);
    }

    /// Makes the model forget the durations that it learned from an ended incident. Does nothing if
    /// the incident is still open or has no such durations.
    pub fn mark_as_fault(&self, incident: u64) {
        let record = self.incidents.lock().get(incident).cloned();
        let Some(record) = record.filter(|record| record.until.is_some()) else {
            return;
        };
        let Some(stalls) = record.stalls() else {
            return;
        };

        // If the incident is marked as a fault a second time, keep what the model has learned since
        // the first time.
        let lesson = record
            .lesson
            .filter(|it| it.state != LessonState::Forgotten);
        self.mirror.forget_examples(&stalls, lesson);
        self.incidents.lock().mark_as_fault(incident);
    }

    /// Notes an action of a user in the open incidents of its znode. Call it after the outcome is
    /// in the audit log.
    pub fn record_action(&self, path: &ZnodePath) {
        let now = self.mirror.clock().now();
        self.incidents.lock().record_action(path, now);
    }

    /// Notes that a user has deleted a znode, which may belong to the blocker of an incident.
    /// `user` is `None` if authentication is off.
    pub fn record_release(&self, znode: &ZnodePath, czxid: Zxid, user: Option<&str>) {
        let user = user.map(str::to_owned);
        self.record_end(znode, czxid, &HoldEnd::Released { user });
    }

    pub(crate) fn record_end(&self, znode: &ZnodePath, czxid: Zxid, end: &HoldEnd) {
        let now = self.mirror.clock().now();
        self.incidents.lock().record_release(znode, czxid, end, now);
    }

    /// Returns how long ago the monitor last completed a sample. Sampling continues even without
    /// live data. The result is zero for a data directory.
    pub fn stalled_for(&self) -> Duration {
        let sampled_at = *self.sampled_at.lock();
        sampled_at.map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Returns a counter that grows whenever [`Self::incidents`] or [`Self::ensemble_causes`] may
    /// have changed, and at least once a second.
    pub fn version(&self) -> u64 {
        let incidents = self.incidents.lock().version();
        incidents + self.ensemble.version()
    }

    /// Returns the details of the ensemble's outage, if an incident about one is open.
    pub(crate) fn open_outage(&self) -> Option<EnsembleDown> {
        let records = self.incidents();
        let mut open = records.iter().filter(|record| record.until.is_none());
        open.find_map(|record| match record.finding.statement.fact()? {
            FindingFact::EnsembleDown(fact) => Some(fact.clone()),
            _ => None,
        })
    }
}

/// Returns whether the console cannot tell if a finding has ended, because the query that would
/// show it is paused.
fn is_paused(finding: &Finding, revision: &Revision) -> bool {
    let lacks_report = match finding.profile().evidence {
        Evidence::Sessions => revision.session_report.are_sessions_paused(),
        Evidence::Watches => revision.session_report.are_watches_paused(),
        Evidence::Tree | Evidence::Changes(_) | Evidence::Event | Evidence::Ensemble(_) => false,
    };
    lacks_report && needs_report(finding, revision)
}

/// Returns whether a report from the servers is still needed to tell if a finding has ended. None
/// is needed if one of the finding's znodes is gone, or if the servers that still answer have
/// reported all its sessions.
fn needs_report(finding: &Finding, revision: &Revision) -> bool {
    // Find the znodes that the finding depends on. For a herd, in which many sessions watch the
    // same znode, that is the lock itself, because the watched znode changes with each holder.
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

/// Returns whether the console can no longer see an incident's fault. There are three reasons: an
/// ACL or `leave_out` now hides its znodes; the znodes are no longer recognised, for example after
/// a change of the recipes; or a server now has too many watches to list them.
fn is_out_of_sight(record: &IncidentRecord, revision: &Revision) -> bool {
    let is_hidden = |path: ZnodePath| {
        let mut ancestors = std::iter::successors(Some(path), ZnodePath::parent);
        let nearest = ancestors.find_map(|path| revision.tree.get(&path));
        nearest.is_some_and(|znode| !znode.shows_children())
    };

    // If a lock is no longer recognised, the model may take its directory for a group, whose
    // ephemeral children are just the members of a service.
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
