//! Records the holders and waiters of each lock, so that the console can show any moment of the
//! last days.
//!
//! One thread for each cluster compares successive revisions (immutable snapshots of the mirrored
//! tree), and writes the differences to SQLite files in `history/CLUSTER`. Each file begins with a
//! copy of every recorded znode that exists at that time, so it can be read without the files
//! before it. When space runs short, old files can therefore be deleted, or *thinned out*:
//! rewritten without their short holds.
//!
//! A time in which nothing was recorded is a *gap*. Statistics and other small data are kept
//! longer, in a separate database: see [`Summary`].

mod block;
mod budget;
mod changes;
pub(crate) mod contention;
mod durations;
mod ends;
mod file;
#[cfg(test)]
mod fortnight;
mod item_rows;
mod items;
mod lessons;
mod lock_filter;
mod marks;
mod periods;
mod queues;
mod reader;
mod released_holders;
mod removals;
mod servers;
#[cfg(test)]
mod stored_bytes;
pub(crate) mod summary;
pub(crate) mod summary_database;
mod summed_range;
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
use zooscope_host::retention::RetentionClock;
use zooscope_host::schema::VersionError;
use zooscope_host::slow_disk::WriteTimer;
use zooscope_host::tasks::{Tasks, run_blocking};
use zooscope_model::{RecordedMoment, Revision};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::fact::gap::{GapCause, KeptHolds};
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::history::item_history::ItemAction;
use zooscope_protocol::history::{Direction, RecordedPeriod, RecordingGap, ThinnedPeriod};
use zooscope_protocol::{ClusterInfo, ClusterStatus, Refusal, Timestamp, ZnodePath, Zxid};

use self::budget::Growth;
use self::contention::Collector;
use self::periods::{
    Periods, RecordedFile, folder_bytes, is_damage, remove_files, without_overlaps,
};
use self::removals::Removals;
use crate::demand::Demand;
use crate::files::FilesReader;
use crate::mirror::Mirror;
use crate::options::{HistoryLimits, Options};

pub use changes::ChangesQuery;
pub use contention::{ContentionCounters, ContentionQuery, LockCounters};
pub(crate) use ends::EndedHold;
pub use items::ItemsQuery;
pub(crate) use periods::is_period_file;
pub use summary::Summary;
pub use summed_range::SummedRange;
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
    retention: Arc<RetentionClock>,
    periods: Arc<Mutex<Periods>>,
    growth: Mutex<Growth>,
    readers: Arc<Semaphore>,
    /// The contention statistics. The recording thread adds to them, and the summary saves them.
    pub(crate) sums: Mutex<Collector>,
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
    /// written, but the contention statistics are still collected.
    pub(crate) fn start(
        options: &Options,
        mirror: &Mirror,
        demand: &Demand,
        retention: &Arc<RetentionClock>,
        tasks: &Tasks,
        stop: &CancellationToken,
    ) -> Arc<Self> {
        let recorder = Self::open(options, mirror, retention, None);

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
        retention: &Arc<RetentionClock>,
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

        Arc::new(Self {
            periods: Arc::new(Mutex::new(periods)),
            folder,
            limits: options.history,
            clock: mirror.clock().clone(),
            retention: retention.clone(),
            growth: Mutex::default(),
            readers: Arc::new(Semaphore::new(MAX_READERS)),
            sums: Mutex::new(Collector::new(options)),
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
        self.sums.lock().counters()
    }

    /// The time range of the recording, which may have gaps. It reads the disk, so call it outside
    /// the async runtime.
    pub fn period(&self) -> RecordedPeriod {
        let gaps = self.all_gaps();
        let pending = self.pending_period().map(|gap| gap.since);

        let forecast = self.forecast();
        let bytes = folder_bytes(&self.folder);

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

    /// Returns the revision at a past time, with the thresholds of the newest revision.
    ///
    /// # Errors
    /// If `at` is in the future, before the recording, not written yet, or in a file that cannot be
    /// read.
    pub async fn revision_at(
        &self,
        at: Timestamp,
        newest: &Revision,
    ) -> Result<Arc<Revision>, Refusal> {
        if let Some(files) = &self.files {
            return self.replay_revision(files.clone(), at).await;
        }

        if newest.info.opening.is_some() {
            return Err(ReadRefusal::FilesNotReadYet.into());
        }

        // The loop ends, because each failed attempt sets one damaged file aside.
        loop {
            if let Some(revision) = self.read_revision(at, newest).await? {
                return Ok(revision);
            }
        }
    }

    async fn replay_revision(
        &self,
        files: Arc<FilesReader>,
        at: Timestamp,
    ) -> Result<Arc<Revision>, Refusal> {
        let position = files.position_at(Some(at))?;
        if let Some(cached) = self.cached(at) {
            return Ok(cached);
        }

        // A data directory is opened in stages, and the recording of its earlier part is computed
        // later. Until then, `gap_at` reports that part as a gap. The tree of such a moment is
        // complete all the same, because it comes from the replay, so that gap is ignored.
        let gap = if at >= files.recorded_since() {
            self.gap_at(at)
        } else {
            None
        };
        let reader = files.clone();
        let revision = self
            .read(move |_| Ok(reader.revision_at(position, at, gap)))
            .await?;
        files.check()?;

        self.add_to_cache(revision.clone());
        Ok(revision)
    }

    fn cached(&self, at: Timestamp) -> Option<Arc<Revision>> {
        let cache = self.cache.lock();
        cache.iter().find(|revision| revision.at == at).cloned()
    }

    fn add_to_cache(&self, revision: Arc<Revision>) {
        const MAX_CACHED: usize = 4;

        let mut cache = self.cache.lock();
        cache.truncate(MAX_CACHED - 1);
        cache.push_front(revision);
    }

    /// Reads the revision at a past time. Returns `None` if the file for that time turns out to be
    /// damaged.
    async fn read_revision(
        &self,
        at: Timestamp,
        newest: &Revision,
    ) -> Result<Option<Arc<Revision>>, Refusal> {
        let file = self.file_at(at).await?;
        if let Some(cached) = self.cached(at) {
            return Ok(Some(cached));
        }

        let gap = self.gap_at(at);
        // Cache the result only if it cannot change any more: the moment must be within the written
        // part of the file, or within a gap that has ended.
        let is_final = gap
            .as_ref()
            .map_or(file.until >= at, |gap| gap.until.is_some());
        let info = ClusterInfo {
            status: if gap.is_some() {
                ClusterStatus::Stale
            } else {
                ClusterStatus::Live
            },
            since: gap.as_ref().map_or(file.since, |gap| gap.since),
            error: gap.map(|gap| MirrorError::RecordingGap { cause: gap.cause }.into()),
            server_version: None,
            session: None,
            expected: 0,
            fallback: None,
            has_left_out_subtrees: !file.leave_out.is_empty(),
            rollback: newest.info.rollback.filter(|rollback| rollback.at <= at),
            ..newest.info.clone()
        };

        let thresholds = *newest.thresholds;
        let lessons = newest.lessons().clone();
        let revision = self.read(move |periods| {
            let read = thinning::read_moment(&file.path, at, || periods.lock().kept_in(&file.path));
            Ok(
                unless_damaged(periods, &file, read)?.map(|(moment, thinned)| {
                    let info = ClusterInfo { thinned, ..info };
                    let moment = RecordedMoment { lessons, ..moment };
                    Revision::recorded(info, at, moment).with_thresholds(thresholds)
                }),
            )
        });

        let Some(revision) = revision.await? else {
            return Ok(None);
        };
        let revision = Arc::new(revision.with_families_of(newest));

        if is_final {
            self.add_to_cache(revision.clone());
        }
        Ok(Some(revision))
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

    /// Returns the gaps in the recording of one lock or queue, including the periods in which its
    /// subtree was left out of the mirror.
    pub fn gaps_of(
        &self,
        directory: &ZnodePath,
        from: Timestamp,
        to: Timestamp,
    ) -> Vec<RecordingGap> {
        let end = |gap: &RecordingGap| gap.until.unwrap_or(Timestamp(i64::MAX));
        let mut left_out = self.periods.lock().left_out_gaps(directory);
        left_out.retain(|gap| gap.since < to && end(gap) > from);

        let mut gaps = self.gaps(from, to);
        gaps.retain(|gap| {
            let contains =
                |outer: &RecordingGap| outer.since <= gap.since && end(gap) <= end(outer);
            !left_out.iter().any(contains)
        });

        gaps.extend(left_out);
        without_overlaps(gaps)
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

    /// Returns the file that covers the time `at`.
    async fn file_at(&self, at: Timestamp) -> Result<RecordedFile, Refusal> {
        if at > self.clock.now() {
            return Err(ReadRefusal::TimeInFuture.into());
        }
        if !self.wait_until_written(at).await && !self.periods.lock().files.is_empty() {
            return Err(ReadRefusal::MomentNotRecordedYet.into());
        }

        let periods = self.periods.lock();
        let file = periods.file_at(at);
        if file.is_some_and(RecordedFile::is_older_format) {
            return Err(ReadRefusal::RecordingInOlderFormat.into());
        }

        file.cloned().ok_or_else(|| {
            Refusal::from(match periods.files.iter().map(|file| file.since).min() {
                Some(since) if since <= at => ReadRefusal::RecordingDamaged,
                Some(since) => ReadRefusal::BeforeRecording { since },
                None if self.limits.keep_days == 0 => ReadRefusal::RecordingDisabled,
                None => ReadRefusal::RecordingEmpty,
            })
        })
    }

    /// Deletes expired files. Returns whether the disk has room for new ones. The recording of a
    /// data directory is kept whole.
    fn make_room(&self) -> bool {
        self.files.is_some()
            || self.periods.lock().make_room(
                &self.folder,
                self.limits.keep_days,
                self.retention_time(),
            )
    }

    /// Returns the time from which the age of saved data is measured, to decide what has expired.
    /// For a replayed data directory, it returns 1970, so that nothing expires.
    pub(crate) fn retention_time(&self) -> Timestamp {
        match self.files {
            Some(_) => Timestamp::default(),
            None => self.retention.now(),
        }
    }

    /// Why nothing is recorded now. `None` while the recording runs, and before its first file.
    pub fn open_gap_cause(&self) -> Option<GapCause> {
        self.periods.lock().open_gap.as_ref()?.cause.fact().cloned()
    }

    /// Why nothing was recorded at this time. `None` if it was recorded, or is before the
    /// recording.
    pub fn gap_at(&self, at: Timestamp) -> Option<RecordingGap> {
        self.all_gaps().into_iter().rfind(|gap| gap.contains(at))
    }

    /// Checks whether the setting `leave_out` kept the children of `directory` out of the mirror at
    /// the time `at`. If so, returns the root of the subtree that was left out.
    pub fn left_out_top(&self, directory: &ZnodePath, at: Timestamp) -> Option<ZnodePath> {
        self.periods.lock().file_at(at)?.leave_out.top_of(directory)
    }

    /// Like [`Self::left_out_top`], for any part of a range.
    pub fn left_out_top_between(
        &self,
        directory: &ZnodePath,
        from: Timestamp,
        to: Timestamp,
    ) -> Option<ZnodePath> {
        let periods = self.periods.lock();
        let later = periods
            .files
            .iter()
            .filter(|file| from < file.since && file.since < to);

        let mut files = periods.file_at(from).into_iter().chain(later);
        files.find_map(|file| file.leave_out.top_of(directory))
    }

    /// Returns which holds were kept when the recording of this time was thinned out, or `None` if
    /// it has full detail.
    pub fn kept_at(&self, at: Timestamp) -> Option<KeptHolds> {
        self.periods.lock().file_at(at)?.kept
    }

    /// Returns whether any part of a time range was thinned out, and so lacks short holds.
    pub fn is_thinned(&self, from: Timestamp, to: Timestamp) -> bool {
        !self.thinned(from, to).is_empty()
    }

    fn thinned(&self, from: Timestamp, to: Timestamp) -> Vec<ThinnedPeriod> {
        let mut periods = self.periods.lock().thinned();
        periods.retain(|period| period.since < to && from < period.until);
        periods
    }

    /// The times without a recording in a range, the oldest first.
    pub fn gaps(&self, from: Timestamp, to: Timestamp) -> Vec<RecordingGap> {
        let mut gaps = self.all_gaps();
        gaps.retain(|gap| gap.since < to && gap.until.is_none_or(|until| from < until));
        gaps
    }

    fn all_gaps(&self) -> Vec<RecordingGap> {
        self.pending_period()
            .into_iter()
            .chain(self.periods.lock().gaps())
            .collect()
    }

    /// Returns the part of a replayed data directory whose recording has not been computed yet.
    fn pending_period(&self) -> Option<RecordingGap> {
        self.files.as_ref()?.pending_period()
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
        _ if path.ends_with(summary_database::FILE) => summary_database::SCHEMA.check_file(path),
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
