//! Records the holders and waiters of each lock, so that the console can show any moment of the
//! last days.
//!
//! One thread for each cluster compares successive revisions (immutable snapshots of the mirrored
//! tree), and writes the differences to SQLite files in `history/CLUSTER`. Each file begins with a
//! copy of every recorded znode that exists at that time, so it can be read without the files
//! before it. When space runs short, old files can therefore be deleted, or *thinned out*:
//! rewritten without their short holds.
//!
//! A time in which nothing was recorded is a *gap*. Sums and other small data are kept
//! longer, in a separate database: see [`Summary`](crate::Summary).

mod block;
mod budget;
mod changes;
mod distribution;
mod durations;
mod ends;
mod file;
mod folder;
#[cfg(test)]
mod fortnight;
mod gaps;
mod item_rows;
mod items;
mod lock_filter;
mod moments;
mod periods;
mod queue_samples;
#[cfg(test)]
mod queue_tests;
mod reader;
mod removals;
mod retention;
mod row;
mod row_upgrade;
mod sample_upgrade;
#[cfg(test)]
mod stored_bytes;
#[cfg(test)]
mod tests;
mod thinned_copy;
mod thinning;
mod timeline;
mod writer;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::Clock;
use zooscope_host::error_chain;
use zooscope_host::file::escape_name;
use zooscope_host::schema::VersionError;
use zooscope_host::slow_disk::WriteTimer;
use zooscope_host::tasks::{Tasks, run_blocking};
use zooscope_model::Revision;
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::history::item_history::ItemAction;
use zooscope_protocol::history::{Direction, RecordedPeriod};
use zooscope_protocol::{Refusal, Timestamp, ZnodePath, Zxid};

use self::budget::Growth;
use self::folder::{folder_bytes, remove_files};
use self::periods::{Periods, RecordedFile};
use self::removals::Removals;
use crate::database::{self, is_damage};
use crate::demand::Demand;
use crate::files::FilesReader;
use crate::mirror::Mirror;
use crate::options::{HistoryLimits, Options};
use crate::sums::{ContentionCounters, QueueCounters, Sums};

pub use changes::ChangesQuery;
pub(crate) use ends::EndedHold;
pub(crate) use folder::is_period_file;
pub use items::ItemsQuery;
pub use timeline::LockRecords;
pub(crate) use writer::RecordingThread;

/// The maximum number of revisions that wait to be recorded. Further revisions are dropped, which
/// leaves a gap in the recording.
const MAX_QUEUED_REVISIONS: usize = 1_024;
/// The maximum number of queries that read the files of one recording at the same time.
const MAX_READERS: usize = 2;

/// The recording of one cluster.
#[derive(Debug)]
pub struct Recorder {
    folder: PathBuf,
    limits: HistoryLimits,
    clock: Clock,
    periods: Arc<Mutex<Periods>>,
    growth: Mutex<Growth>,
    readers: Arc<Semaphore>,
    /// The recording thread also passes each revision to the sums.
    pub(crate) sums: Arc<Sums>,
    /// The recording thread adds the holds whose session expired, and the monitor takes them for
    /// its incidents.
    pub(crate) expired: Mutex<Vec<EndedHold>>,
    /// The znodes that console actions have deleted recently, so that the recording can attribute
    /// those deletions to the actions.
    removed: Mutex<Removals>,
    /// Times each pass of the recording thread's loop, so that a hanging disk can be detected.
    pub(crate) writes: WriteTimer,
    /// The most recently read revisions.
    cache: Mutex<VecDeque<Arc<Revision>>>,
    /// The reader of the data directory, if the cluster shows files instead of a live ensemble.
    /// Earlier revisions then come from this reader.
    files: Option<Arc<FilesReader>>,
}

impl Recorder {
    /// Records the revisions of a mirror from now on. If `keep_days` is 0, no recording files are
    /// written, but the sums are still collected.
    pub(crate) fn start(
        options: &Options,
        mirror: &Mirror,
        demand: &Demand,
        sums: Arc<Sums>,
        tasks: &Tasks,
        stop: &CancellationToken,
    ) -> Arc<Self> {
        let recorder = Self::open(options, mirror, sums, None);

        let (sender, revisions) = sync_channel(MAX_QUEUED_REVISIONS);
        let writer =
            RecordingThread::new(recorder.clone(), mirror.clone(), demand.clone(), options);
        mirror.record_to(sender);
        if options.history.keep_days > 0 {
            tasks.spawn_lasting(
                "recording limit",
                recorder.clone().enforce_limit(stop.clone()),
            );
        }

        let stop = stop.clone();
        tasks.spawn_lasting(
            "recorder",
            run_blocking(move || writer.run(&revisions, &stop)),
        );

        recorder
    }

    /// Creates a recorder without starting its thread. If `files` is set, the recorder begins with
    /// an empty recording.
    pub(crate) fn open(
        options: &Options,
        mirror: &Mirror,
        sums: Arc<Sums>,
        files: Option<Arc<FilesReader>>,
    ) -> Arc<Self> {
        let folder = options
            .data_dir
            .join("history")
            .join(&*escape_name(&options.name));
        let periods = if options.history.keep_days > 0 && files.is_none() {
            Periods::load(&folder)
        } else {
            remove_files(&folder);
            Periods::default()
        };

        sample_upgrade::upgrade(&sums, &periods);

        Arc::new(Self {
            periods: Arc::new(Mutex::new(periods)),
            folder,
            limits: options.history,
            clock: mirror.clock().clone(),
            growth: Mutex::default(),
            readers: Arc::new(Semaphore::new(MAX_READERS)),
            sums,
            expired: Mutex::default(),
            removed: Mutex::default(),
            writes: WriteTimer::default(),
            cache: Mutex::default(),
            files,
        })
    }

    /// Notes that a console action has deleted a znode. If the znode was a contender of a lock, a
    /// queue item or a consumer's claim on an item, the recording names the action as the cause of
    /// its end.
    pub fn record_removal(&self, znode: &ZnodePath, czxid: Zxid, action: ItemAction) {
        self.removed.lock().add(znode, czxid, action);
    }

    /// Like [`Self::record_removal`], for a deletion that another console may have made. Such a
    /// deletion is known from a removal marker: a znode that a console creates in the same
    /// transaction, and that does not name the user. Returns `false` if the deletion was already
    /// noted.
    pub(crate) fn record_marked_removal(
        &self,
        znode: &ZnodePath,
        czxid: Zxid,
        kind: ActionKind,
    ) -> bool {
        let mut removed = self.removed.lock();
        let is_new = removed.action(znode, czxid).is_none();
        if is_new {
            removed.add(znode, czxid, ItemAction { kind, user: None });
        }
        is_new
    }

    /// Returns the contention counters since the cluster was started. They are up to a second old,
    /// and are not redacted.
    pub fn counters(&self) -> ContentionCounters {
        self.sums.collector.lock().counters()
    }

    /// Returns the queues that keep their series in Prometheus, in no order. Some of them may be
    /// hidden or deleted. Their counters are about two seconds old, and are not redacted.
    pub fn kept_queues(&self) -> Vec<(ZnodePath, QueueCounters)> {
        self.sums.collector.lock().kept_queues()
    }

    /// The time range of the recording, which may have gaps. It reads the disk, so call it outside
    /// the async runtime.
    pub fn period(&self) -> RecordedPeriod {
        let gaps = self.all_gaps();
        let pending = self.pending_period().map(|gap| gap.since);

        let forecast = self.forecast();
        let bytes = self.bytes();

        let periods = self.periods.lock();
        RecordedPeriod {
            full_since: periods.full_since().into_iter().chain(pending).min(),
            thinned: periods.thinned(),
            forecast,
            since: periods
                .files
                .iter()
                .map(|file| file.since)
                .chain(pending)
                .min(),
            bytes,
            dropped: periods.dropped,
            gaps,
        }
    }

    /// Returns the time of the next or previous change of `lock`, or of any lock if it is `None`.
    /// Znodes that `is_visible` rejects are skipped.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn nearest_change(
        &self,
        from: Timestamp,
        direction: Direction,
        lock: Option<ZnodePath>,
        is_visible: impl Fn(&ZnodePath) -> bool + Send + 'static,
    ) -> Result<Option<Timestamp>, Refusal> {
        let mut files = self.periods.lock().readable_files(self.clock.now());
        files.retain(|file| !file.is_older_format());
        match direction {
            Direction::Next => files.retain(|file| file.until > from),
            Direction::Previous => {
                files.retain(|file| file.since < from);
                files.reverse();
            }
        }

        self.read(move |periods| {
            for file in &files {
                let change =
                    reader::nearest_change(&file.path, from, direction, lock.as_ref(), &is_visible);
                let change = unless_damaged(periods, file, change)?.flatten();
                if change.is_some() {
                    return Ok(change);
                }
            }

            // The start of the recording counts as a change, so that the user can step back to the
            // state before the first real change.
            if direction == Direction::Previous {
                return Ok(files.last().map(|oldest| oldest.since));
            }
            Ok(None)
        })
        .await
    }

    /// The records of a lock in a range of time. `None` if the range has more than 100,000
    /// contenders.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub async fn lock_records(
        &self,
        lock: ZnodePath,
        from: Timestamp,
        to: Timestamp,
    ) -> Result<Option<LockRecords>, Refusal> {
        const MAX_CONTENDERS: usize = 100_000;

        // Right after the start there is no file yet.
        self.wait_until_written(Timestamp::default()).await;
        let files = self.periods.lock().readable_files(self.clock.now());

        let directory = lock.clone();
        let records = self.read(move |periods| {
            let mut records = LockRecords::new(lock.clone(), from, to);
            let mut until = from;
            for file in files.iter().filter(|file| file.until >= from) {
                let carryover = records.carryover(file.since);
                if file.since >= to && carryover.znodes.is_empty() {
                    break;
                }

                let read = reader::read_lock(&file.path, &lock, (from, to), &carryover);
                let Some(read) = unless_damaged(periods, file, read)? else {
                    continue;
                };

                records.add(read, until);
                if records.contender_count() > MAX_CONTENDERS {
                    return Ok(None);
                }
                until = file.until;
            }

            Ok(Some(records))
        });

        let Some(mut records) = records.await? else {
            return Ok(None);
        };

        // The gaps are determined after the read, which may have found a damaged file and so added
        // a gap.
        records.gaps = self.gaps_of(&directory, from, to);
        records.all_gaps = self.gaps_of(&directory, Timestamp(i64::MIN), Timestamp(i64::MAX));
        records.thinned = self.thinned(from, to);
        records.thinned_claims = self.periods.lock().thinned_claims();
        records.known_until = to.min(self.clock.now());
        Ok(Some(records))
    }

    /// Waits up to a few seconds for the writer, which commits once a second. Returns whether the
    /// recording has been written up to the time `at`.
    pub async fn wait_until_written(&self, at: Timestamp) -> bool {
        const POLL_INTERVAL: Duration = Duration::from_millis(50);
        const MAX_POLLS: usize = 60;

        let is_written = || {
            let periods = self.periods.lock();
            periods.open_gap.is_some() || periods.files.last().is_some_and(|file| file.until >= at)
        };

        for _ in 0..MAX_POLLS {
            if self.limits.keep_days == 0 || self.files.is_some() || is_written() {
                return true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// Deletes expired files. Returns whether the disk has room for new ones. The recording of a
    /// data directory is kept whole.
    fn make_room(&self) -> bool {
        self.files.is_some()
            || self.periods.lock().make_room(
                &self.folder,
                self.limits.keep_days,
                self.sums.retention_time(),
            )
    }

    /// The size of the folder that counts towards its limit. The sums of queues have their own.
    fn bytes(&self) -> u64 {
        folder_bytes(&self.folder).saturating_sub(self.sums.queue_bytes())
    }

    /// Runs a query on a blocking thread, once fewer than [`MAX_READERS`] other queries are
    /// running.
    async fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Mutex<Periods>) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        let failed = |error: &dyn std::error::Error| {
            tracing::error!(error = %error_chain(error), "cannot read the recording");
            Refusal::from(ReadRefusal::RecordingUnreadable)
        };

        let permit = self
            .readers
            .clone()
            .acquire_owned()
            .await
            .map_err(|error| failed(&error))?;

        let periods = self.periods.clone();
        let result = tokio::task::spawn_blocking(move || {
            // The query continues after its caller is cancelled, so it owns the permit.
            let _permit = permit;
            query(&periods)
        });

        result
            .await
            .map_err(|error| failed(&error))?
            .map_err(|error| failed(&error))
    }
}

/// Fails if a file of a recording is newer than this program.
pub(crate) fn check_file_version(path: &Path) -> Result<(), VersionError> {
    let checked = match path.extension() {
        _ if path.ends_with(database::FILE) => database::schema::SCHEMA.check_file(path),
        Some(extension) if extension == "db" => file::SCHEMA.check_file(path),
        _ => Ok(()),
    };

    match checked {
        Err(VersionError::Older(_)) => Ok(()),
        checked => checked,
    }
}

/// Handles the result of reading a file. If the error shows that the file is damaged, the file is
/// renamed, its period becomes a gap, and the result is `Ok(None)`. Other errors are passed on.
fn unless_damaged<T>(
    periods: &Mutex<Periods>,
    file: &RecordedFile,
    read: rusqlite::Result<T>,
) -> rusqlite::Result<Option<T>> {
    let Err(error) = &read else {
        return read.map(Some);
    };

    let mut periods = periods.lock();
    if is_damage(error) {
        periods.set_aside(&file.path, error);
    }

    // The read may also have failed because the file was deleted in the meantime, or renamed as
    // damaged by another reader. Neither is an error for the caller.
    if periods.is_readable(&file.path) {
        read.map(Some)
    } else {
        Ok(None)
    }
}
