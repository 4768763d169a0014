//! Saves the compact data that is kept longer than the recording of single holds, once it is due.

mod explanations;
mod lessons;
mod load;
mod marks;
mod queries;
mod released_holders;
pub(crate) mod servers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rusqlite::Transaction;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock;
use zooscope_host::tasks::run_blocking;
use zooscope_model::{Lessons, ReleasedHolder, Revision};
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::access::redact::Masks;

use crate::database::{SummaryDatabase, is_due};
use crate::ensemble::EnsembleWatcher;
use crate::mirror::Mirror;
use crate::options::Options;
use crate::recorder::Recorder;
use crate::sums::Sums;

const INTERVAL: Duration = Duration::from_secs(1);
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The long-term history of a cluster, most of which is kept for 14 days. It consists of:
///
/// - the sums of locks and queues,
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
    pub(crate) sums: Arc<Sums>,
    saved: Mutex<Saved>,
    /// When the states of the ensemble were last saved. The mutex is held during a save, which
    /// keeps the states in order.
    servers_saved_at: Mutex<Option<Instant>>,
    /// When [`Self::explain_problems`] last explained the locks.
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
    /// Passes the lessons and released holders of earlier runs to
    /// the mirror.
    pub(crate) fn open(
        options: &Options,
        mirror: &Mirror,
        recorder: &Arc<Recorder>,
        ensemble: &EnsembleWatcher,
    ) -> Arc<Self> {
        let summary = Self {
            cluster: options.name.clone(),
            mirror: mirror.clone(),
            recorder: recorder.clone(),
            ensemble: ensemble.clone(),
            masks: Masks(options.masks.clone()),
            sums: recorder.sums.clone(),
            saved: Mutex::default(),
            servers_saved_at: Mutex::default(),
            explained_at: Mutex::default(),
        };

        let lessons = summary.database().read_or_log("lessons", lessons::read);
        let released = Arc::new(
            summary
                .database()
                .read_or_log("releases", released_holders::read),
        );
        mirror.restore_lessons(lessons.clone());
        mirror.add_released_holders(&released);

        *summary.saved.lock() = Saved {
            at: None,
            lessons,
            released,
        };
        Arc::new(summary)
    }

    /// The summary database, in which the monitor also keeps its incidents.
    pub(crate) fn database(&self) -> &SummaryDatabase {
        &self.sums.database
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
        self.sums.save(Duration::ZERO);
        self.save_now();
    }

    fn save_present(&self) {
        self.database().retry_file();
        self.save_marks();
        self.save_servers(SAVE_INTERVAL);
        self.save_revision(&self.mirror.current(), Instant::now());
        self.explain_problems(Instant::now());
    }

    /// Saves the data that is due for saving. `revision` must be the newest revision at the time
    /// `now`.
    pub(crate) fn save_revision(&self, revision: &Revision, now: Instant) {
        let mut saved = self.saved.lock();
        self.save_released_holders(revision, &mut saved);

        if revision.info.status == ClusterStatus::Live && is_due(&mut saved.at, SAVE_INTERVAL, now)
        {
            self.sums.save(Duration::ZERO);
            self.save_lessons(revision, &mut saved);
        }
    }

    /// Saves the lessons and the released holders, and returns whether that has succeeded.
    pub(crate) fn save_now(&self) -> bool {
        let mut saved = self.saved.lock();
        let revision = self.mirror.current();
        self.save_lessons(&revision, &mut saved);
        self.save_released_holders(&revision, &mut saved);

        saved.released == revision.released_holders
            && revision
                .lessons()
                .changes_since(&saved.lessons)
                .next()
                .is_none()
    }

    fn save_lessons(&self, revision: &Revision, saved: &mut Saved) {
        let lessons = revision.lessons();
        if lessons.changes_since(&saved.lessons).next().is_none() {
            return;
        }

        let retention_time = self.sums.retention_time();
        let save = |transaction: &Transaction<'_>| {
            lessons::save(transaction, lessons, &saved.lessons, retention_time)
        };
        if self.database().write(save) {
            saved.lessons = lessons.clone();
        }
    }

    fn save_released_holders(&self, revision: &Revision, saved: &mut Saved) {
        let holders = &revision.released_holders;
        let save = |transaction: &Transaction<'_>| {
            released_holders::save(transaction, holders, &self.masks)
        };

        if *holders != saved.released && self.database().write(save) {
            saved.released = holders.clone();
        }
    }

    fn save_marks(&self) {
        let changed = self.ensemble.take_marks();
        if !changed.is_empty() {
            let retention_time = self.sums.retention_time();
            self.database()
                .write(|transaction| marks::save(transaction, &changed, retention_time));
        }
    }

    fn save_servers(&self, interval: Duration) {
        let Some(_saving) = self
            .database()
            .begin_saving(&self.servers_saved_at, interval)
        else {
            return;
        };

        let states = self.ensemble.take_states();
        if !states.is_empty() {
            let retention_time = self.sums.retention_time();
            self.database()
                .write(|transaction| servers::save(transaction, &states, retention_time));
        }
    }
}
