//! The thread that records one cluster. It compares each revision with the one before it, and
//! writes the differences once a second.
//!
//! After an error it starts a new file with a full snapshot.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;
use zooscope_host::clock::ClockReading;
use zooscope_host::error_chain;
use zooscope_host::storage::create_private_folder;
use zooscope_model::{CountedTurn, Departures, RecordedChanges, Revision, ZnodeChange, views};
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::fact::{Verbatim, Wording as _};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{ClusterStatus, PathPattern, Queue, SessionId, Timestamp, ZnodePath};

use super::Recorder;
use super::block::TurnCount;
use super::ends::{EndTracker, EndedHold};
use super::file::{Error, RecordingFile, ZnodeRow};
use super::item_rows::{item_row, missed_row};
use super::periods::{RecordedFile, remove_file};
use crate::demand::Demand;
use crate::files::Ends;
use crate::mirror::Mirror;
use crate::options::Options;

const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the thread polls for revisions. If it woke up for each revision, it would
/// compete for a processor with the stream of live updates.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// An item is written this long after it has left its queue. By then it is known whether a console
/// action moved it, or whether it came right back.
const ITEM_DELAY_MS: i64 = 1_000;
/// A tick is one call of [`RecordingThread::tick`], which happens every [`COMMIT_INTERVAL`].
const TICKS_PER_MINUTE: u64 = 60;
const TICKS_PER_QUEUE_SAMPLE: u64 = 10;
/// For this many ticks after the start, queues are sampled every second. The history is still so
/// short that charts would show the usual ten-second steps.
const TICKS_WITH_ALL_SAMPLES: u64 = 5 * TICKS_PER_MINUTE;
/// The maximum number of queues whose samples are written in one regular round of sampling.
const MAX_SAMPLES: usize = 50;
/// Each file gets only this fraction of the size limit, because files are thinned out and deleted
/// as a whole.
const FILES_PER_RECORDING: i64 = 64;
/// The lower bound for how much a file may grow beyond its initial snapshot, in bytes. There is
/// also an upper bound, because reading one moment may decode a whole file.
const MIN_FILE_GROWTH: i64 = 256 * 1024;
const MAX_FILE_GROWTH: i64 = 16 * 1024 * 1024;
const MAX_FILE_MS: u64 = 24 * 60 * 60 * 1_000;

#[derive(Debug)]
pub(crate) struct RecordingThread {
    recorder: Arc<Recorder>,
    mirror: Mirror,
    demand: Demand,
    /// The patterns of the znodes whose data is not recorded.
    masks: Vec<PathPattern>,
    newest: Arc<Revision>,
    /// The last time at which `newest` was current.
    seen_until: Timestamp,
    recording: Option<Recording>,
    /// The cause of the gap before the next file.
    cause: Option<GapCause>,
    next_attempt: Instant,
    last_tick: ClockReading,
    ticks: u64,
    /// The addresses of clients that own ephemeral znodes.
    clients: HashMap<SessionId, String>,
    departures: Departures,
    ends: EndTracker,
}

/// The file that is being written, with the state that it describes.
#[derive(Debug)]
struct Recording {
    file: RecordingFile,
    since: Timestamp,
    until: Timestamp,
    /// The size of the file right after its initial snapshot, in bytes.
    first_size: i64,
    revision: Arc<Revision>,
    queues: HashMap<ZnodePath, Queue>,
    /// The attempts at locks whose outcome the recorded znodes do not show, by lock and outcome.
    /// Each entry has their number since the last commit, and the time of the last one.
    counts: BTreeMap<(ZnodePath, CountedTurn), (u32, Timestamp)>,
}

impl RecordingThread {
    pub(crate) fn new(
        recorder: Arc<Recorder>,
        mirror: Mirror,
        demand: Demand,
        options: &Options,
    ) -> Self {
        let cause = options.gap_cause.clone();
        let now = recorder.clock.read();
        let mut periods = recorder.periods.lock();
        let last = periods.file_at(now.time).map(|file| file.until);
        periods.open_gap = last.map(|since| RecordingGap {
            since,
            until: None,
            cause: cause.clone().into(),
        });
        drop(periods);

        Self {
            recorder,
            newest: mirror.current(),
            mirror,
            demand,
            masks: options.masks.clone(),
            seen_until: Timestamp::default(),
            recording: None,
            cause: Some(cause),
            next_attempt: Instant::now(),
            last_tick: now,
            ticks: 0,
            clients: HashMap::new(),
            departures: Departures::default(),
            ends: EndTracker::default(),
        }
    }

    pub(super) fn run(mut self, revisions: &Receiver<Arc<Revision>>, stop: &CancellationToken) {
        /// The longest expected delay between the creation of a revision and its arrival in this
        /// thread.
        const MAX_DELAY_MS: i64 = 100;

        let recorder = self.recorder.clone();
        while !stop.is_cancelled() {
            let _running = recorder.writes.start();
            let received = revisions.try_recv();
            self.check_clock();

            match received {
                Ok(revision) => {
                    if let Err(error) = self.receive(revision, None) {
                        self.fail(&error);
                    }
                }
                Err(TryRecvError::Empty) => {
                    let now = self.recorder.clock.now();
                    if !self.is_status_overdue(now) {
                        self.seen_until = self.seen_until.max(Timestamp(now.0 - MAX_DELAY_MS));
                        self.recorder.sums.lock().advance(self.seen_until);
                    }
                    std::thread::sleep(POLL_INTERVAL);
                }
                Err(TryRecvError::Disconnected) => break,
            }

            if self.last_tick.instant.elapsed() >= COMMIT_INTERVAL {
                self.tick();
            }
        }

        if let Err(error) = self.finish() {
            self.fail(&error);
        }
    }

    /// Returns whether the mirror still claims to be live although ZooKeeper has not answered for a
    /// while. After the process was suspended, this thread may wake up before the mirror has marked
    /// itself as stale.
    fn is_status_overdue(&self, now: Timestamp) -> bool {
        let is_old = |answer: Timestamp| answer.millis_until(now) >= Mirror::MIN_PAUSE_MS;
        self.newest.info.status == ClusterStatus::Live
            && self.mirror.last_answer().is_some_and(is_old)
    }

    fn paused_since(&self) -> Option<Timestamp> {
        match self.newest.info.error.as_ref()?.fact()? {
            MirrorError::Paused { since } => Some(*since),
            _ => None,
        }
    }

    fn finish(&mut self) -> Result<(), Error> {
        self.write_items(self.seen_until);
        self.commit()?;
        if let Some(recording) = &mut self.recording {
            recording.file.commit(recording.until)?;
        }
        Ok(())
    }

    /// Records the next revision. For a replayed data directory, `ends` has the cause of each
    /// deletion. For a live cluster it is `None`, and the causes are inferred later.
    pub(crate) fn receive(
        &mut self,
        revision: Arc<Revision>,
        ends: Option<&Ends>,
    ) -> Result<(), Error> {
        // Revision numbers have no gaps unless the channel was full.
        let missed = revision.id.0.saturating_sub(self.newest.id.0 + 1);
        // The clock may have been set back since the revision was made.
        self.seen_until = self
            .seen_until
            .max(revision.at.min(self.recorder.clock.now()));

        let previous = std::mem::replace(&mut self.newest, revision);
        let changes = self.count_turns(&previous);

        if ends.is_none() && !Arc::ptr_eq(&previous.session_report, &self.newest.session_report) {
            self.ends.observe(&self.newest.session_report);
        }

        // The causes of deletions are tracked even while no file is written, because incidents need
        // them.
        if self.recording.is_none() && ends.is_none() && missed == 0 {
            for change in changes.iter().flat_map(|changes| &changes.znodes) {
                self.ends.add(None, change, Some(&previous), &self.newest);
            }
        }

        self.record(missed, changes, ends)
    }

    /// Writes the queues that have changed since their last sample, and the items that have left
    /// them.
    pub(crate) fn sample_all_queues(&mut self) -> Result<(), Error> {
        self.write_due_items();
        match &mut self.recording {
            Some(recording) => recording.sample_queues(self.seen_until, 0, usize::MAX),
            None => Ok(()),
        }
    }

    /// Adds the newest revision to the contention sums. Returns the changes since the previous
    /// revision, if both are live.
    fn count_turns(&self, previous: &Revision) -> Option<RecordedChanges> {
        let mut sums = self.recorder.sums.lock();
        if self.paused_since().is_some() {
            sums.pause();
        }
        sums.update(&self.newest, self.seen_until);
        drop(sums);

        let is_live = |revision: &Revision| revision.info.status == ClusterStatus::Live;
        (is_live(previous) && is_live(&self.newest))
            .then(|| RecordedChanges::between(previous, &self.newest))
    }

    /// Writes the changes since the last recorded revision. `missed` is the number of revisions
    /// that were dropped before the newest one. The caller passes `changes` if it has already
    /// computed them.
    ///
    /// If the mirror is not live, this only opens a gap. Otherwise, it first closes any open gap,
    /// because the changes right after a gap have no exact time, and must be marked as not
    /// observed.
    fn record(
        &mut self,
        missed: u64,
        changes: Option<RecordedChanges>,
        ends: Option<&Ends>,
    ) -> Result<(), Error> {
        let newest = self.newest.clone();
        let at = self.seen_until;
        let paused_since = self.paused_since();
        self.check_rollback();
        self.check_dropped_tree();

        let Some(recording) = &mut self.recording else {
            return self.resume();
        };

        let mut periods = self.recorder.periods.lock();
        periods.dropped += missed;
        if newest.info.status != ClusterStatus::Live {
            let last_answer = self.mirror.last_answer();
            let silence_ms =
                last_answer.map_or(0, |last| last.millis_until(self.mirror.clock().now()));
            let silent_since = Timestamp(at.0.saturating_sub_unsigned(silence_ms));
            let (since, cause) = match (&self.recorder.files, paused_since) {
                (Some(_), _) => (silent_since, GapCause::FilesNotExact),
                (None, Some(since)) => (since.min(silent_since), GapCause::Paused),
                (None, None) => (silent_since, GapCause::Disconnected),
            };
            periods.open_gap.get_or_insert(RecordingGap {
                since: since.max(recording.since),
                until: None,
                cause: cause.into(),
            });

            return Ok(());
        }

        let slow = (missed > 0).then(|| RecordingGap {
            since: recording.revision.at,
            until: None,
            cause: GapCause::DiskTooSlow { revisions: missed }.into(),
        });
        let gap = periods.open_gap.take().or(slow).map(|gap| RecordingGap {
            until: Some(at),
            ..gap
        });

        if let (Some(gap), Some(file)) = (&gap, periods.files.last_mut()) {
            file.gaps.push(gap.clone());
        }

        // The lock is released before writing, because requests need it too, and must not wait for
        // the disk.
        drop(periods);
        if let Some(gap) = &gap {
            recording.file.add_gap(gap)?;
        }

        // A change counts as observed only if it happened just now. After a gap, its time is
        // unknown. If the tree is unchanged, the lock existed before and was only recognised now.
        let is_observed = gap.is_none() && !recording.revision.tree.is_same(&newest.tree);
        let changes =
            changes.unwrap_or_else(|| RecordedChanges::between(&recording.revision, &newest));
        for (lock, kind, count) in newest.counted_turns() {
            let (sum, last) = recording.counts.entry((lock.clone(), kind)).or_default();
            (*sum, *last) = (sum.saturating_add(count), at);
        }
        // These waiters both acquired and released their lock since the previous revision. They
        // must be marked as holders before their rows end below.
        for holder in newest.brief_holders() {
            recording.file.acquire(holder, at, is_observed);
        }

        self.departures
            .update(&recording.revision, &newest, at, gap.is_none());

        for change in changes.znodes {
            let change = without_masked_data(change, &self.masks);
            let Some(row) = recording.file.change(&change, at, is_observed)? else {
                continue;
            };

            let Some(ends) = ends else {
                let before = gap.is_none().then_some(&*recording.revision);
                self.ends.add(Some(row), &change, before, &newest);
                continue;
            };

            if let Some(end) = ends.get(&change.path) {
                recording.file.set_cause(row, *end)?;
                if *end == ContenderEnd::Expired {
                    self.recorder
                        .expired
                        .lock()
                        .extend(EndedHold::of(&change, newest.at));
                }
            }
        }

        for path in &changes.acquired {
            recording.file.acquire(path, at, is_observed);
        }

        if newest.declarations() != recording.revision.declarations() {
            recording
                .file
                .add_declarations(at, newest.declarations().iter())?;
        }

        if !Arc::ptr_eq(&newest.session_report, &recording.revision.session_report) {
            recording.add_clients(&newest, &mut self.clients)?;
        }
        let earlier = Some(&*recording.revision);
        add_locations(&recording.file, &newest, earlier, &self.masks)?;
        recording.revision = newest;

        Ok(())
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.last_tick = self.check_clock();
        self.check_damage();

        let is_live = self.newest.info.status == ClusterStatus::Live;
        if is_live && self.ticks.is_multiple_of(TICKS_PER_MINUTE) {
            // Sessions are requested regularly, because the recording stores the addresses of
            // clients, and because the session report reveals holders whose session is gone.
            self.demand.request_sessions_briefly(Instant::now());
        }

        let result = self.write_causes().and_then(|()| {
            if self.recording.is_some() {
                self.commit()
            } else {
                self.resume()
            }
        });
        if let Err(error) = result {
            self.fail(&error);
        }

        let interval = self.ends.session_interval(&self.newest, self.seen_until);
        self.demand
            .set_session_interval(interval.filter(|_| is_live));
    }

    /// Writes why znodes were deleted, for the deletions whose cause has become known since the
    /// last call.
    fn write_causes(&mut self) -> Result<(), Error> {
        if self.newest.info.status != ClusterStatus::Live {
            return Ok(());
        }

        let removed = || self.recorder.removed.lock().newest();
        let ends = self.ends.take(&self.newest, self.seen_until, removed);

        let unusual = ends.iter().filter(|end| {
            !matches!(
                end.cause,
                ContenderEnd::Released | ContenderEnd::ReleasedOrClosed
            )
        });
        let causes = unusual.map(|end| ((end.hold.znode.clone(), end.hold.czxid), end.cause));
        self.mirror.journal().record_causes(causes.collect());

        for end in ends {
            if let Some((recording, row)) = self.recording.as_mut().zip(end.row) {
                recording.file.set_cause(row, end.cause)?;
            }
            if end.cause == ContenderEnd::Expired {
                self.mirror.record_expiry(&end.hold.znode, end.hold.czxid);
                self.recorder.expired.lock().push(end.hold);
            }
        }
        Ok(())
    }

    /// Begins a file if the mirror is live and the pause after an error is over.
    fn resume(&mut self) -> Result<(), Error> {
        let is_live = self.newest.info.status == ClusterStatus::Live;
        let is_enabled = self.recorder.limits.keep_days > 0;
        if is_enabled && is_live && Instant::now() >= self.next_attempt {
            self.departures = Departures::default();
            self.begin_file()
        } else {
            Ok(())
        }
    }

    fn write_due_items(&mut self) {
        // Items from a data directory are written without delay. No action can move them, and the
        // last items would otherwise never be written.
        let delay_ms = match self.recorder.files {
            Some(_) => 0,
            None => ITEM_DELAY_MS,
        };
        let until = Timestamp(self.seen_until.0.saturating_sub(delay_ms));
        self.write_items(until);

        if let Some(recording) = &mut self.recording {
            for (queue, count) in self.departures.take_missed(&recording.revision) {
                recording.file.add_item(missed_row(&queue, until, count));
            }
        }
    }

    /// Writes the items that had left by a time.
    fn write_items(&mut self, until: Timestamp) {
        let Some(recording) = &mut self.recording else {
            return;
        };

        for item in self.departures.take(&recording.revision, until) {
            let row = item_row(&item, &self.recorder.removed.lock(), &self.masks);
            recording.file.add_item(row);
        }
    }

    pub(crate) fn commit(&mut self) -> Result<(), Error> {
        self.write_due_items();
        let Some(recording) = &mut self.recording else {
            return Ok(());
        };
        if self.newest.info.status != ClusterStatus::Live {
            return Ok(recording.file.commit_if_due(recording.until)?);
        }
        if self.ticks.is_multiple_of(TICKS_PER_MINUTE) && !self.recorder.make_room() {
            return Err(Error::DiskFull);
        }

        if self.ticks < TICKS_WITH_ALL_SAMPLES || self.ticks.is_multiple_of(TICKS_PER_QUEUE_SAMPLE)
        {
            recording.sample_queues(self.seen_until, self.ticks, MAX_SAMPLES)?;
        }

        for ((lock, kind), (count, at)) in std::mem::take(&mut recording.counts) {
            recording
                .file
                .add_count(lock, TurnCount { at, kind, count });
        }

        recording.file.commit_if_due(self.seen_until)?;
        let is_full = recording.is_full(self.recorder.limits.max_mib, self.seen_until)?;
        recording.until = self.seen_until;
        if let Some(file) = self.recorder.periods.lock().files.last_mut() {
            file.until = self.seen_until;
            file.item_rows = Some(recording.file.item_rows);
        }
        if is_full {
            self.continue_in_new_file()
        } else {
            Ok(())
        }
    }

    fn continue_in_new_file(&mut self) -> Result<(), Error> {
        // This is the full file's last commit, so write the causes of the current second too.
        self.write_causes()?;
        if let Some(recording) = &mut self.recording {
            recording.file.commit(self.seen_until)?;
        }

        self.begin_file()
    }

    /// Starts a file with a full snapshot.
    fn begin_file(&mut self) -> Result<(), Error> {
        let folder = &self.recorder.folder;
        create_private_folder(folder)?;
        if !self.recorder.make_room() {
            return Err(Error::DiskFull);
        }
        let path = self.recorder.periods.lock().next_path(folder);
        self.write_first_state(&path)
            .inspect_err(|_| remove_file(&path))
    }

    fn write_first_state(&mut self, path: &Path) -> Result<(), Error> {
        let revision = self.newest.clone();
        let since = self.seen_until;

        // Carry over the times from the previous file.
        let mut rows = self
            .recording
            .as_mut()
            .map(|full| full.file.take_rows())
            .unwrap_or_default();

        let mut file = RecordingFile::create(path, since, self.cause.as_ref())?;
        let RecordedChanges { znodes, acquired } = RecordedChanges::all(&revision);
        for change in znodes {
            let existing = || ZnodeRow::existing(since, acquired.contains(&change.path));
            let row = rows.remove(&change.path).unwrap_or_else(existing);
            let ZnodeChange { path, after, .. } = without_masked_data(change, &self.masks);
            if let Some(znode) = after {
                file.insert(&path, &znode, row)?;
            }
        }

        file.add_declarations(since, revision.declarations().iter())?;
        file.set_leave_out(&revision.leave_out)?;
        self.clients
            .retain(|session, _| revision.owns_znodes(*session));
        for (session, address) in &self.clients {
            file.add_client(*session, address)?;
        }
        add_locations(&file, &revision, None, &self.masks)?;

        let mut recording = Recording {
            file,
            since,
            until: since,
            first_size: 0,
            revision,
            queues: HashMap::new(),
            counts: BTreeMap::new(),
        };
        recording.sample_queues(since, 0, usize::MAX)?;
        recording.file.commit(since)?;
        recording.first_size = recording.file.size()?;
        self.recording = Some(recording);
        self.ends.forget_rows();

        let mut periods = self.recorder.periods.lock();
        periods.open_gap = None;
        let path = path.to_owned();
        let cause = self.cause.take();
        periods.files.push(RecordedFile {
            path,
            since,
            until: since,
            cause,
            gaps: Vec::new(),
            is_damaged: false,
            kept: None,
            item_rows: Some(0),
            leave_out: self.newest.leave_out.clone(),
        });

        Ok(())
    }

    fn fail(&mut self, error: &Error) {
        let cause = GapCause::WriteFailed {
            error: Verbatim::new(error_chain(error)),
        };
        if self.cause.as_ref() != Some(&cause) {
            let cluster = &self.newest.info.name;
            tracing::error!(cluster, error = %error_chain(error), "cannot record the history; trying again");
        }

        let mut periods = self.recorder.periods.lock();
        let since = periods
            .files
            .last()
            .map_or(self.seen_until, |file| file.until);
        periods.open_gap = Some(RecordingGap {
            since,
            until: None,
            cause: cause.clone().into(),
        });

        drop(periods);
        self.recording = None;
        self.cause = Some(cause);
        self.next_attempt = Instant::now() + RETRY_INTERVAL;
    }

    /// Begins a new file if a reader has set the current one aside.
    fn check_damage(&mut self) {
        let mut periods = self.recorder.periods.lock();
        if periods.files.last().is_some_and(|file| file.is_damaged)
            && let Some(recording) = self.recording.take()
        {
            let cause = GapCause::FileDamaged;
            self.cause = Some(cause.clone());
            periods.open_gap.get_or_insert(RecordingGap {
                since: recording.until,
                until: None,
                cause: cause.into(),
            });
        }
    }

    /// Begins a new file if ZooKeeper was rolled back to an earlier state. A holder may then be a
    /// waiter again, which one file cannot represent.
    fn check_rollback(&mut self) {
        let rollback = self.newest.info.rollback;
        let is_new = |recording: &mut Recording| {
            rollback.is_some() && rollback != recording.revision.info.rollback
        };
        if let Some(mut recording) = self.recording.take_if(is_new) {
            recording.file.commit(recording.until).ok();
            self.cause = Some(GapCause::Rollback);
        }
    }

    /// Ends the file if the mirror has dropped its tree to free memory. `Recording::revision`
    /// refers to that tree, and would otherwise keep it alive.
    fn check_dropped_tree(&mut self) {
        let is_dropped = self.newest.info.status.is_without_tree();
        let is_too_large = self.newest.info.status == ClusterStatus::TooLarge;

        let since = if let Some(mut recording) = self.recording.take_if(|_| is_dropped) {
            recording.file.commit(recording.until).ok();
            Some(recording.until)
        } else if is_too_large && self.cause == Some(GapCause::Reconfigured) {
            // The open gap was attributed to a change of settings, which only explains the time of
            // one scan. The gap now continues because the tree does not fit into memory, so it
            // keeps its start and gets that cause.
            let periods = self.recorder.periods.lock();
            periods.open_gap.as_ref().map(|gap| gap.since)
        } else {
            return;
        };

        self.cause = Some(GapCause::MemoryShort);
        self.recorder.periods.lock().open_gap = since.map(|since| RecordingGap {
            since,
            until: None,
            cause: GapCause::MemoryShort.into(),
        });
    }

    /// Begins a new file if the system clock was changed, because the times within one file must
    /// never decrease. Returns the current time.
    fn check_clock(&mut self) -> ClockReading {
        const MAX_DRIFT_MS: i64 = 1_000;

        let expected = self.last_tick.expected_time();
        let now = self.recorder.clock.read();
        let drift = now.time.0 - expected.0;
        if drift.abs() <= MAX_DRIFT_MS {
            return now;
        }

        let cause = GapCause::ClockSet { drift_ms: drift };
        tracing::warn!(
            cluster = self.newest.info.name,
            "{} The recording continues in a new file.",
            cause.sentence()
        );

        if let Some(mut recording) = self.recording.take() {
            recording.file.commit(recording.until).ok();
            let gap = RecordingGap {
                since: recording.until,
                until: None,
                cause: cause.clone().into(),
            };
            self.recorder.periods.lock().open_gap.get_or_insert(gap);
        }
        self.cause = Some(cause);
        self.seen_until = now.time;
        self.last_tick = now;
        now
    }
}

impl Recording {
    fn is_full(&self, max_mib: u32, now: Timestamp) -> Result<bool, Error> {
        let share = i64::from(max_mib) * 1024 * 1024 / FILES_PER_RECORDING;
        // A file may grow by at least the size of its snapshot. Each new file repeats the snapshot,
        // and snapshots must not take up most of the recording.
        let max_growth = share
            .clamp(MIN_FILE_GROWTH, MAX_FILE_GROWTH)
            .max(self.first_size);

        let growth = self.file.size()? - self.first_size;
        Ok(growth > max_growth || self.since.millis_until(now) > MAX_FILE_MS)
    }

    /// Writes the client addresses of the sessions that own znodes, unless the same address is
    /// already in `known`.
    fn add_clients(
        &self,
        newest: &Revision,
        known: &mut HashMap<SessionId, String>,
    ) -> Result<(), Error> {
        for (session, client) in &newest.session_report.clients {
            if let Some(address) = &client.client
                && newest.owns_znodes(*session)
                && known.get(session) != Some(address)
            {
                self.file.add_client(*session, address)?;
                known.insert(*session, address.clone());
            }
        }

        Ok(())
    }

    /// Writes samples of at most `limit` queues that have changed since their last sample. Each
    /// round starts at a different queue, so that all get their turn.
    fn sample_queues(&mut self, at: Timestamp, round: u64, limit: usize) -> Result<(), Error> {
        let paths = views::queue_paths(&self.revision, "", QueueSort::Path);
        for (deleted, _) in self
            .queues
            .extract_if(|path, _| paths.binary_search(path).is_err())
        {
            self.file.add_sample(&deleted, at, None)?;
        }

        let first = usize::try_from(round).unwrap_or_default() % paths.len().max(1);
        let mut written = 0;
        for path in paths.iter().cycle().skip(first).take(paths.len()) {
            let Some(mut queue) = views::queue(&self.revision, path) else {
                continue;
            };

            // The depths of the trend are already in the earlier samples.
            queue.trend.clear();

            if written < limit && self.queues.get(path) != Some(&queue) {
                self.file.add_sample(path, at, Some(&queue))?;
                self.queues.insert(path.clone(), queue);
                written += 1;
            }
        }

        Ok(())
    }
}

/// Writes the session locations that are new since the revision `earlier`, except those that come
/// from masked znodes.
fn add_locations(
    file: &RecordingFile,
    revision: &Revision,
    earlier: Option<&Revision>,
    masks: &[PathPattern],
) -> Result<(), Error> {
    for (session, location) in revision.new_locations(earlier.map(|earlier| &**earlier)) {
        if !masks.iter().any(|mask| mask.covers(&location.znode)) {
            file.add_location(session, &location)?;
        }
    }
    Ok(())
}

fn without_masked_data(mut change: ZnodeChange, masks: &[PathPattern]) -> ZnodeChange {
    let is_masked = |path: &ZnodePath| masks.iter().any(|mask| mask.covers(path));
    let is_own_masked = is_masked(&change.path);

    for znode in [&mut change.before, &mut change.after]
        .into_iter()
        .flatten()
    {
        znode
            .name
            .take_if(|name| is_own_masked || name.sources.paths().iter().any(is_masked));
        if is_own_masked {
            znode.record.data = Arc::default();
            znode.record.readable = false;
        }
    }

    change
}

#[cfg(test)]
mod tests {
    use zooscope_model::Input;
    use zooscope_protocol::tree::location::{AddressSource, Location};

    use super::super::reader::read_moment;
    use super::*;

    #[test]
    fn location_from_a_masked_znode_is_not_written() {
        let located = |session: i64, znode: &str| {
            let location = Location {
                address: [10, 0, 0, 7].into(),
                source: AddressSource::Znode,
                znode: ZnodePath::parse(znode).unwrap(),
                host: Some("app7".to_owned()),
                pod: None,
            };
            (SessionId(session), Some(location))
        };
        let at = Timestamp(2_000);
        let locations = vec![located(1, "/secret/a"), located(2, "/l/a")];
        let revision = Revision::default().apply(Input::Locations(locations), at);

        let folder = tempfile::tempdir().unwrap();
        let db = folder.path().join("000001.db");
        let mut file = RecordingFile::create(&db, Timestamp(1_000), None).unwrap();
        let masks = [PathPattern::parse("/secret/**").unwrap()];
        add_locations(&file, &revision, None, &masks).unwrap();
        file.commit(Timestamp(3_000)).unwrap();

        let written = read_moment(&db, at).unwrap().locations;
        assert_eq!(Vec::from_iter(written.into_keys()), [SessionId(2)]);
    }
}
