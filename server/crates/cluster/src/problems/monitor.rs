//! Samples the causes of a cluster once a second, and saves its blocked time.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, Transaction};
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{self, ClockReading};
use zooscope_host::error_chain;
use zooscope_model::{ReleasedHolder, Revision, UsualHolds, ensemble_causes, views};
use zooscope_protocol::ensemble::{Ensemble, EnsembleMark, LoadHistory};
use zooscope_protocol::finding::ensemble::EnsembleDown;
use zooscope_protocol::history::{ContentionMap, FamilyStatistics};
use zooscope_protocol::problem::{Blocker, Cause};
use zooscope_protocol::redact::Masks;
use zooscope_protocol::{
    ClusterStatus, Finding, FindingFact, FindingScope, LockKind, SessionId, Severity, Timestamp,
    ZnodePath, Zxid,
};

use super::incident_record::IncidentRecord;
use super::incidents::{self, DueAlert, Incidents};
use crate::demand::Demand;
use crate::ensemble::{EnsembleWatcher, has_no_evidence};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::recorder::contention::{self, ContentionQuery, PathFilter, contention_map};
use crate::recorder::summary::SummaryDatabase;
use crate::recorder::{Recorder, families, marks};
use crate::recorder::{released_holders, servers, usual_holds};

const INTERVAL: Duration = Duration::from_secs(1);
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// A reader of the contention map saves the newest waits first, but not more often than this.
const MIN_SAVE_INTERVAL: Duration = Duration::from_millis(500);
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

/// Detects the incidents of one cluster, and sums up how long clients are blocked. Both are kept for 14 days.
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
    database: SummaryDatabase,
    incidents: Mutex<Incidents>,
    sampling: Mutex<Sampling>,
    requested_addresses: Mutex<HashSet<SessionId>>,
    /// Locked while the states of the ensemble are saved, which keeps them in order.
    servers_saved_at: Mutex<Option<Instant>>,
    /// The same for the waits.
    waits_saved_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Sampling {
    /// Since when the mirror was live at the last sample. It changes with each outage, however short.
    live_since: Option<Timestamp>,
    saved_at: Option<Instant>,
    demanded_at: Option<Instant>,
    downgrades_demanded_at: Option<Instant>,
    saved_holds: UsualHolds,
    saved_released: Arc<Vec<ReleasedHolder>>,
}

impl Monitor {
    pub(crate) fn open(
        options: &Options,
        mirror: Mirror,
        demand: Demand,
        listener: Option<Arc<dyn IncidentListener>>,
        recorder: Arc<Recorder>,
        ensemble: EnsembleWatcher,
    ) -> rusqlite::Result<Self> {
        let cluster = &options.name;
        let database = SummaryDatabase::open(&options.data_dir, cluster, mirror.clock())?;

        let records = read_or_log(&database, cluster, "incidents", incidents::read);
        let saved_holds = read_or_log(&database, cluster, "holds", usual_holds::read);
        let released = read_or_log(&database, cluster, "releases", released_holders::read);
        mirror.restore_usual_holds(saved_holds.clone());
        mirror.add_released_holders(&released);

        let incidents = Incidents::load(records, &options.thresholds, mirror.clock().read());
        Ok(Self {
            cluster: cluster.clone(),
            mirror,
            demand,
            listener,
            recorder,
            ensemble,
            masks: Masks(options.masks.clone()),
            database,
            incidents: Mutex::new(incidents),
            sampling: Mutex::new(Sampling {
                saved_holds,
                saved_released: Arc::new(released),
                ..Sampling::default()
            }),
            requested_addresses: Mutex::default(),
            servers_saved_at: Mutex::default(),
            waits_saved_at: Mutex::default(),
        })
    }

    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = clock::ticks(INTERVAL);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let monitor = self.clone();
            // The findings of a large cluster take a while.
            if let Err(error) = tokio::task::spawn_blocking(move || monitor.observe()).await {
                tracing::error!(cluster = self.cluster, %error, "incidents cannot be detected");
            }
        }

        let save = move || {
            self.save_servers(Duration::ZERO);

            let revision = self.mirror.current();
            self.save_waits(&revision, Duration::ZERO);

            let mut sampling = self.sampling.lock();
            self.save_holds(&revision, &mut sampling);
            self.save_released_holders(&revision, &mut sampling);
        };
        tokio::task::spawn_blocking(save).await.ok();
    }

    fn observe(&self) {
        self.save_marks();
        self.save_servers(SAVE_INTERVAL);

        self.sample(&self.mirror.current(), self.mirror.clock().read());
    }

    /// Updates the incidents from the revision that is the newest at this time.
    pub(crate) fn sample(&self, revision: &Revision, now: ClockReading) {
        let mut sampling = self.sampling.lock();
        self.save_released_holders(revision, &mut sampling);

        if revision.info.status != ClusterStatus::Live {
            self.update_incidents(None, now);
            return;
        }

        if sampling.live_since.replace(revision.info.since) != Some(revision.info.since) {
            sampling.demanded_at = None;
            self.incidents.lock().resume(now);
        }

        if is_due(&mut sampling.saved_at, SAVE_INTERVAL, now.instant) {
            let retention_time = self.recorder.retention_time();
            self.save_waits(revision, Duration::ZERO);
            self.save_holds(revision, &mut sampling);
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

    /// Does nothing if they were saved less than `interval` ago.
    pub(crate) fn save_waits(&self, revision: &Revision, interval: Duration) {
        let mut saved_at = self.waits_saved_at.lock();
        if !is_due(&mut saved_at, interval, Instant::now()) {
            return;
        }

        let columns = self.recorder.blocked.lock().take();
        if !columns.is_empty() {
            let sessions = &revision.session_report;
            let retention_time = self.recorder.retention_time();
            self.database.write(|transaction| {
                contention::save(transaction, &columns, sessions, retention_time)
            });
        }
    }

    fn save_holds(&self, revision: &Revision, sampling: &mut Sampling) {
        let holds = revision.usual_holds();
        let saved = &sampling.saved_holds;
        if holds.changes_since(saved).next().is_none() {
            return;
        }

        let retention_time = self.recorder.retention_time();
        let save = |transaction: &Transaction<'_>| {
            usual_holds::save(transaction, holds, saved, retention_time)
        };
        if self.database.write(save) {
            sampling.saved_holds = holds.clone();
        }
    }

    fn save_released_holders(&self, revision: &Revision, sampling: &mut Sampling) {
        let holders = &revision.released_holders;
        let save = |transaction: &Transaction<'_>| {
            released_holders::save(transaction, holders, &self.masks)
        };

        if *holders != sampling.saved_released && self.database.write(save) {
            sampling.saved_released = holders.clone();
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
        let mut incidents = self.incidents.lock();
        let due = incidents.close_all(self.mirror.clock().now());
        self.announce_and_save(incidents, due);
    }

    /// Call it before the folder of a stopped cluster is renamed. Windows refuses that while a file in it is open.
    pub(crate) fn close_database(&self) {
        self.database.close();
    }

    fn announce_and_save(&self, mut incidents: MutexGuard<'_, Incidents>, due: Vec<DueAlert>) {
        if self.database.take_replaced() {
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
        let is_saved = changes.is_empty() || self.database.write(save);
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

    /// The current problems of the ensemble, the worst first. They are known also while the mirror is not live.
    pub fn ensemble_causes(&self) -> Vec<Cause> {
        ensemble_causes(self.ensemble.findings())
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

    fn save_marks(&self) {
        let changed = self.ensemble.take_marks();
        if !changed.is_empty() {
            let retention_time = self.recorder.retention_time();
            self.database
                .write(|transaction| marks::save(transaction, &changed, retention_time));
        }
    }

    fn save_servers(&self, interval: Duration) {
        let mut saved_at = self.servers_saved_at.lock();
        if !is_due(&mut saved_at, interval, Instant::now()) {
            return;
        }

        let states = self.ensemble.take_states();
        if !states.is_empty() {
            let retention_time = self.recorder.retention_time();
            self.database
                .write(|transaction| servers::save(transaction, &states, retention_time));
        }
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

    /// Empty if nothing was recorded.
    pub(crate) fn last_ensemble(&self) -> Ensemble {
        let read = |connection: &Connection| servers::last_state(connection, Timestamp(i64::MAX));
        read_or_log(&self.database, &self.cluster, "states of the servers", read)
            .unwrap_or_default()
    }

    /// The servers at a time in the past, or `None` if the console was not running. Waits for SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn ensemble_at(&self, at: Timestamp) -> rusqlite::Result<Option<Ensemble>> {
        self.save_servers(Duration::ZERO);
        self.database
            .read(|connection| servers::state_at(connection, at))
    }

    /// The figures of the servers in a range. Waits for SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn load_history(&self, from: Timestamp, to: Timestamp) -> rusqlite::Result<LoadHistory> {
        self.save_servers(Duration::ZERO);
        let history = self
            .database
            .read(|connection| servers::history(connection, from, to))?;
        Ok(LoadHistory {
            marks: self.marks(from, to),
            ..history
        })
    }

    /// The elections and outages in a range, the oldest first. Waits for SQLite, so call it outside the async runtime. If the
    /// database cannot be read, that is logged and there are none.
    pub fn marks(&self, from: Timestamp, to: Timestamp) -> Vec<EnsembleMark> {
        let marks = self
            .database
            .read(|connection| marks::read(connection, from, to));
        marks.unwrap_or_else(|error| {
            let error = error_chain(&error);
            tracing::error!(
                cluster = self.cluster,
                error,
                "cannot read elections and outages"
            );
            Vec::new()
        })
    }

    /// How long clients were blocked at visible locks. Waits for SQLite, so call it outside the async runtime.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn contention(
        &self,
        query: &ContentionQuery,
        filter: &dyn PathFilter,
    ) -> rusqlite::Result<ContentionMap> {
        self.save_waits(&self.mirror.current(), MIN_SAVE_INTERVAL);

        let now = self.mirror.clock().now();
        self.database
            .read(|connection| contention_map(connection, query, now, filter))
    }

    /// The statistics of the family of a lock, or of a pattern. They are empty if `filter` may hide a member. Waits for SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn family_statistics(
        &self,
        path: &ZnodePath,
        range: (Timestamp, Timestamp),
        filter: &dyn PathFilter,
    ) -> rusqlite::Result<FamilyStatistics> {
        self.save_waits(&self.mirror.current(), MIN_SAVE_INTERVAL);

        let now = self.mirror.clock().now();
        let is_visible = |path: &ZnodePath| filter.can_see_subtree(path);
        self.database
            .read(|connection| families::read(connection, path, range, now, is_visible))
    }
}

/// Whether an ACL or `leave_out` now hides the znodes of an incident, or they are still there but no longer recognised, as after a change of the recipes.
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
    has_lost_blocker || has_lost_scope || has_lost_evidence
}

/// Returns nothing after an error, so that the console starts anyway.
fn read_or_log<T: Default>(
    database: &SummaryDatabase,
    cluster: &str,
    subject: &str,
    read: fn(&Connection) -> rusqlite::Result<T>,
) -> T {
    database.read(read).unwrap_or_else(|error| {
        let error = error_chain(&error);
        tracing::error!(cluster, error, "earlier {subject} cannot be read");
        T::default()
    })
}

/// Whether `interval` has passed since `last`. If so, sets `last` to `now`.
fn is_due(last: &mut Option<Instant>, interval: Duration, now: Instant) -> bool {
    let is_due = last.is_none_or(|last| now.duration_since(last) >= interval);
    if is_due {
        *last = Some(now);
    }
    is_due
}
