//! Saves the compact data that is kept longer than the detailed recording of holds, and answers
//! queries about it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, Transaction};
use tokio_util::sync::CancellationToken;
use zooscope_host::tasks::run_blocking;
use zooscope_host::{clock, error_chain};
use zooscope_model::contention::{ProfileQuery, SumsRange, main_causes, profile};
use zooscope_model::{Lessons, ReleasedHolder, Revision};
use zooscope_protocol::access::redact::{Masks, Reader, Unrestricted};
use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleMark, LoadHistory};
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::{ContentionMap, FamilyStatistics, RecordingGap};
use zooscope_protocol::{ClusterStatus, Timestamp, ZnodePath};

use super::contention::{
    self, ContentionQuery, RangeQuery, Scope, contention_map, family_statistics, lost_period,
    read_range,
};
use super::summary_database::SummaryDatabase;
use super::summed_range::SummedRange;
use super::{Recorder, lessons, marks, released_holders, servers};
use crate::ensemble::EnsembleWatcher;
use crate::mirror::Mirror;
use crate::options::Options;

const INTERVAL: Duration = Duration::from_secs(1);
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(30);
/// A query for contention first saves the newest sums, but at most once in this interval.
const MIN_SAVE_INTERVAL: Duration = Duration::from_millis(500);

/// The long-term history of a cluster, most of which is kept for 14 days. It consists of:
///
/// - the statistics of waiting and holding at locks (the contention *sums*),
/// - what the model has learned about each lock and queue, such as usual hold times (the
///   *lessons*),
/// - the holders that an operator has released, and that may still be running,
/// - the states of the servers, and their elections and outages (the *marks*).
#[derive(Debug)]
pub struct Summary {
    cluster: String,
    mirror: Mirror,
    recorder: Arc<Recorder>,
    ensemble: EnsembleWatcher,
    /// Redacts released holders before they are saved.
    masks: Masks,
    /// The summary database, in which the monitor also keeps its incidents.
    pub(crate) database: SummaryDatabase,
    saved: Mutex<Saved>,
    /// When the states of the ensemble were last saved. The mutex is held during a save, which
    /// keeps the states in order.
    servers_saved_at: Mutex<Option<Instant>>,
    /// When the contention sums were last saved. The mutex is held during a save, which keeps the
    /// sums in order.
    sums_saved_at: Mutex<Option<Instant>>,
    /// When [`Self::explain_overloads`] last ran its analysis.
    explained_at: Mutex<Option<Instant>>,
}

/// The values that the database already has, so that only changes are written.
#[derive(Debug, Default)]
struct Saved {
    at: Option<Instant>,
    lessons: Lessons,
    released: Arc<Vec<ReleasedHolder>>,
}

impl Summary {
    /// Opens the summary database, and passes the lessons and released holders of earlier runs to
    /// the mirror.
    pub(crate) fn open(
        options: &Options,
        mirror: &Mirror,
        recorder: &Arc<Recorder>,
        ensemble: &EnsembleWatcher,
    ) -> rusqlite::Result<Arc<Self>> {
        let summary = Self {
            cluster: options.name.clone(),
            mirror: mirror.clone(),
            recorder: recorder.clone(),
            ensemble: ensemble.clone(),
            masks: Masks(options.masks.clone()),
            database: SummaryDatabase::open(&options.data_dir, &options.name, mirror.clock())?,
            saved: Mutex::default(),
            servers_saved_at: Mutex::default(),
            sums_saved_at: Mutex::default(),
            explained_at: Mutex::default(),
        };
        if summary.read_or_log("sums", contention::needs_upgrade) {
            summary
                .database
                .write(|database| contention::upgrade(database));
        }

        let lessons = summary.read_or_log("lessons", lessons::read);
        let released = Arc::new(summary.read_or_log("releases", released_holders::read));
        mirror.restore_lessons(lessons.clone());
        mirror.add_released_holders(&released);

        *summary.saved.lock() = Saved {
            at: None,
            lessons,
            released,
        };
        Ok(Arc::new(summary))
    }

    /// Reads from the database. After an error, it logs the error and returns the default value, so
    /// that the console starts anyway.
    pub(crate) fn read_or_log<T: Default>(
        &self,
        subject: &str,
        read: fn(&Connection) -> rusqlite::Result<T>,
    ) -> T {
        self.database.read(read).unwrap_or_else(|error| {
            let error = error_chain(&error);
            tracing::error!(
                cluster = self.cluster,
                error,
                "earlier {subject} cannot be read"
            );
            T::default()
        })
    }

    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = clock::ticks(INTERVAL);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let summary = self.clone();
            run_blocking(move || summary.save_present()).await;
        }

        run_blocking(move || self.save_all()).await;
    }

    pub(crate) fn save_all(&self) {
        self.save_servers(Duration::ZERO);

        let revision = self.mirror.current();
        self.save_sums(Duration::ZERO);

        let mut saved = self.saved.lock();
        self.save_lessons(&revision, &mut saved);
        self.save_released_holders(&revision, &mut saved);
    }

    fn save_present(&self) {
        self.database.retry_file();
        self.save_marks();
        self.save_servers(SAVE_INTERVAL);
        self.save_revision(&self.mirror.current(), Instant::now());
        self.explain_overloads(Instant::now());
    }

    /// Saves the data that is due for saving. `revision` must be the newest revision at the time
    /// `now`.
    pub(crate) fn save_revision(&self, revision: &Revision, now: Instant) {
        let mut saved = self.saved.lock();
        self.save_released_holders(revision, &mut saved);

        if revision.info.status == ClusterStatus::Live && is_due(&mut saved.at, SAVE_INTERVAL, now)
        {
            self.save_sums(Duration::ZERO);
            self.save_lessons(revision, &mut saved);
        }
    }

    /// Saves the contention sums, unless they were saved less than `interval` ago.
    pub(crate) fn save_sums(&self, interval: Duration) {
        let Some(_saving) = self.begin_saving(&self.sums_saved_at, interval) else {
            return;
        };

        let columns = self.recorder.sums.lock().take();
        if !columns.is_empty() {
            let retention_time = self.recorder.retention_time();
            self.database
                .write(|transaction| contention::save(transaction, &columns, retention_time));
        }
    }

    /// Determines the main causes of waiting at overloaded locks, and passes them to the mirror.
    /// The findings about those locks appear even before their causes are known.
    pub(crate) fn explain_overloads(&self, now: Instant) {
        const MAX_LOCKS: usize = 100;
        /// How far before the start of an overload the analysis begins. The cause may predate the
        /// first timeout, and is compared with the time before it.
        const LEAD_MS: i64 = 30 * 60 * 1_000;

        let revision = self.mirror.current();
        let (locks, starts): (Vec<_>, Vec<_>) = (revision.overloaded_locks().take(MAX_LOCKS))
            .map(|(path, since)| (path.clone(), since))
            .unzip();
        let Some(since) = starts.into_iter().min() else {
            return self.mirror.set_wait_causes(Default::default());
        };
        if !is_due(&mut self.explained_at.lock(), EXPLAIN_INTERVAL, now) {
            return;
        }

        let range = (Timestamp(since.0 - LEAD_MS), self.mirror.clock().now());
        if let Ok(sums) = self.read_sums(range, Scope::Profile, &Unrestricted) {
            self.mirror.set_wait_causes(main_causes(&sums, &locks));
        }
    }

    /// Locks `saved_at` if a save is due. Returns `None` at once if the disk hangs, because queries
    /// also trigger saves, and must not queue up behind it.
    fn begin_saving<'a>(
        &self,
        saved_at: &'a Mutex<Option<Instant>>,
        interval: Duration,
    ) -> Option<MutexGuard<'a, Option<Instant>>> {
        if self.database.is_hanging() {
            return None;
        }

        let mut saved_at = saved_at.lock();
        is_due(&mut saved_at, interval, Instant::now()).then_some(saved_at)
    }

    pub(crate) fn save_lessons_now(&self) {
        let mut saved = self.saved.lock();
        self.save_lessons(&self.mirror.current(), &mut saved);
    }

    fn save_lessons(&self, revision: &Revision, saved: &mut Saved) {
        let lessons = revision.lessons();
        if lessons.changes_since(&saved.lessons).next().is_none() {
            return;
        }

        let retention_time = self.recorder.retention_time();
        let save = |transaction: &Transaction<'_>| {
            lessons::save(transaction, lessons, &saved.lessons, retention_time)
        };
        if self.database.write(save) {
            saved.lessons = lessons.clone();
        }
    }

    fn save_released_holders(&self, revision: &Revision, saved: &mut Saved) {
        let holders = &revision.released_holders;
        let save = |transaction: &Transaction<'_>| {
            released_holders::save(transaction, holders, &self.masks)
        };

        if *holders != saved.released && self.database.write(save) {
            saved.released = holders.clone();
        }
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
        let Some(_saving) = self.begin_saving(&self.servers_saved_at, interval) else {
            return;
        };

        let states = self.ensemble.take_states();
        if !states.is_empty() {
            let retention_time = self.recorder.retention_time();
            self.database
                .write(|transaction| servers::save(transaction, &states, retention_time));
        }
    }

    /// Closes the database file. Call this before the folder of a stopped cluster is renamed, which
    /// Windows refuses while a file in it is open.
    pub(crate) fn close(&self) {
        self.database.close();
    }

    /// Returns the last saved state of the ensemble, or an empty state if none was saved.
    pub(crate) fn last_ensemble(&self) -> Ensemble {
        let read = |connection: &Connection| servers::last_state(connection, Timestamp(i64::MAX));
        self.read_or_log("states of the servers", read)
            .unwrap_or_default()
    }

    /// Returns the state of the servers at a past time, or `None` if the console was not running
    /// then. This call blocks on SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn ensemble_at(&self, at: Timestamp) -> rusqlite::Result<Option<Ensemble>> {
        self.save_servers(Duration::ZERO);
        self.database
            .read(|connection| servers::state_at(connection, at))
    }

    /// Returns the metrics of the servers in a time range. This call blocks on SQLite.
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

    /// Returns the elections and outages in a time range, the oldest first. This call blocks on
    /// SQLite, so make it outside the async runtime. If the database cannot be read, the error is
    /// logged and the result is empty.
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

    /// How long clients were blocked at visible locks. Waits for SQLite, so call it outside the
    /// async runtime.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn contention(
        &self,
        query: &ContentionQuery,
        reader: &dyn Reader,
    ) -> rusqlite::Result<ContentionMap> {
        let sums = self.read_sums((query.from, query.to), Scope::All, reader)?;
        let mut map = contention_map(&sums, query, reader);

        map.gaps = self.gaps(map.from, map.to)?;
        map.marks = self.marks(map.from, map.to);
        Ok(map)
    }

    /// Returns which clients wait, and why, at one lock, at a family of locks, or at all visible
    /// locks. This call blocks on SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn profile(
        &self,
        query: &ProfileQuery<'_>,
        range: (Timestamp, Timestamp),
        reader: &dyn Reader,
    ) -> rusqlite::Result<ContentionProfile> {
        let sums = self.read_sums(range, Scope::Profile, reader)?;
        let mut profile = profile(&sums, query);

        profile.to = profile.to.min(self.mirror.clock().now());
        profile.gaps = self.gaps(range.0, profile.to)?;
        if let Some(chart) = &mut profile.chart {
            chart.marks = self.marks(profile.from, profile.to);
        }
        Ok(profile)
    }

    /// Returns the contention sums of one lock, for a range that may have too many turns to show
    /// them individually in the timeline. This call blocks on SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn summed_range(
        &self,
        lock: &ZnodePath,
        range: (Timestamp, Timestamp),
        reader: &dyn Reader,
    ) -> rusqlite::Result<SummedRange> {
        let sums = self.read_sums(range, Scope::Lock(lock), reader)?;
        Ok(SummedRange::new(lock, sums))
    }

    /// Returns the statistics of a lock family, given one of its locks or its pattern. They are
    /// empty if any lock of the family may be hidden from the reader. This call blocks on SQLite.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn family_statistics(
        &self,
        path: &ZnodePath,
        range: (Timestamp, Timestamp),
        reader: &dyn Reader,
    ) -> rusqlite::Result<FamilyStatistics> {
        self.query_sums(range, reader, |database, query| {
            family_statistics(database, query, path)
        })
    }

    fn read_sums(
        &self,
        range: (Timestamp, Timestamp),
        scope: Scope<'_>,
        reader: &dyn Reader,
    ) -> rusqlite::Result<SumsRange> {
        self.query_sums(range, reader, |database, query| {
            read_range(database, query, scope)
        })
    }

    fn query_sums<T>(
        &self,
        (from, to): (Timestamp, Timestamp),
        reader: &dyn Reader,
        read: impl Fn(&Connection, &RangeQuery<'_>) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        self.save_sums(MIN_SAVE_INTERVAL);

        let present = self.mirror.current();
        let query = RangeQuery {
            from,
            to,
            now: self.mirror.clock().now(),
            reader,
            present: &present,
        };
        self.database.read(|database| read(database, &query))
    }

    fn gaps(&self, from: Timestamp, to: Timestamp) -> rusqlite::Result<Vec<RecordingGap>> {
        let lost = self.database.read(|database| lost_period(database, from))?;
        Ok(lost
            .into_iter()
            .chain(self.recorder.gaps(from, to))
            .collect())
    }
}

/// Whether `interval` has passed since `last`. If so, sets `last` to `now`.
pub(crate) fn is_due(last: &mut Option<Instant>, interval: Duration, now: Instant) -> bool {
    let is_due = last.is_none_or(|last| now.duration_since(last) >= interval);
    if is_due {
        *last = Some(now);
    }
    is_due
}
