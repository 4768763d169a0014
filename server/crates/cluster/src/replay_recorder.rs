//! Feeds the recorder and the monitor with the revisions and times of a data directory. Their own
//! loops don't run during a replay.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{TrySendError, sync_channel};
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_model::{RecordedChanges, Revision, diff};
use zooscope_protocol::{ClusterStatus, EventKind, Timestamp, ZnodePath, Zxid};
use zooscope_replay::{Change, Effect};

use crate::demand::Demand;
use crate::files::{Ends, FilesReader, OpenFilesError, ReplayClock, ReplayEvent, ReplayResults};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::problems::Monitor;
use crate::recorder::{Recorder, RecordingThread};
use crate::summary::Summary;
use crate::sums::MAX_RANGE_MS;
use crate::sums::levels::narrowest_column;

const EVENTS_PER_BATCH: usize = 32;
const MAX_QUEUED_BATCHES: usize = 8;
const REVISIONS_PER_COMMIT: u32 = 10_000;
const QUEUE_SAMPLE_MS: u64 = 10_000;
const COLUMNS_PER_SAVE: i64 = 20;

/// Events, each with the changes to record if the replay's thread has prepared them.
type Batch = Vec<(ReplayEvent, Option<RecordedChanges>)>;

#[derive(Debug)]
pub(crate) struct ReplayRecorder {
    writer: RecordingThread,
    recorder: Arc<Recorder>,
    summary: Arc<Summary>,
    monitor: Arc<Monitor>,
    mirror: Mirror,
    clock: ReplayClock,
    /// A reference point for converting the files' timestamps to `Instant`s, which the monitor
    /// needs to measure durations.
    start: ClockReading,
    end: Timestamp,
    has_contention_map: bool,
    newest: Arc<Revision>,
    queues_sampled_at: Timestamp,
    uncommitted: u32,
    /// Whether the replay has begun to send changes for the journal, which it does only near the
    /// end of the files.
    has_events: bool,
}

impl ReplayRecorder {
    pub(crate) fn new(
        options: &Options,
        mirror: &Mirror,
        recorder: &Arc<Recorder>,
        summary: &Arc<Summary>,
        monitor: &Arc<Monitor>,
        clock: ReplayClock,
        files: &FilesReader,
    ) -> Self {
        let start = mirror.clock().read();

        let writer =
            RecordingThread::new(recorder.clone(), mirror.clone(), Demand::default(), options);
        recorder.sums.collector.lock().replay_until(files.end());

        Self {
            writer,
            recorder: recorder.clone(),
            summary: summary.clone(),
            monitor: monitor.clone(),
            mirror: mirror.clone(),
            clock,
            start,
            end: files.end(),
            has_contention_map: files.has_contention_map(),
            newest: mirror.current(),
            queues_sampled_at: start.time,
            uncommitted: 0,
            has_events: false,
        }
    }

    fn commit(&mut self) -> Result<(), OpenFilesError> {
        self.uncommitted = 0;
        self.writer.commit().map_err(OpenFilesError::recording)
    }

    /// Adds the time up to `at` to the sums.
    fn count_waits_until(&self, at: Timestamp) {
        // Skip the time that no reader will ask for.
        let oldest = match self.has_contention_map {
            true => Timestamp(self.end.0 - MAX_RANGE_MS),
            false => self.end,
        };

        let sums = &self.recorder.sums;
        let mut now = self.newest.at;
        if now < oldest {
            now = at.min(oldest);
            sums.collector.lock().advance(now);
        }

        // Each queue has sums in each column, so a long pause is saved in parts. It could
        // otherwise take gigabytes of memory.
        loop {
            let step_ms = COLUMNS_PER_SAVE * narrowest_column(now, self.end);
            now = Timestamp(now.0.saturating_add(step_ms));
            if now >= at {
                break;
            }

            let mut collector = sums.collector.lock();
            collector.advance_by_columns(now);
            collector.add_steps(&[], now);
            drop(collector);
            sums.save(Duration::ZERO);
        }
        sums.collector.lock().advance_by_columns(at);
    }

    fn instant(&self, at: Timestamp) -> Instant {
        self.start.instant + Duration::from_millis(self.start.time.millis_until(at))
    }

    /// Replays the files on this thread while another thread records them, unless only the present
    /// is wanted. Returns the final revision.
    pub(crate) fn record(
        mut self,
        files: &FilesReader,
        mut progress: impl FnMut(u64, u64) -> ControlFlow<()>,
    ) -> Result<Revision, OpenFilesError> {
        let empty = self.newest.clone();
        if files.results() == ReplayResults::Present {
            self.clock.set(self.end);
            return files.replay(&empty, &mut drop, progress);
        }

        std::thread::scope(|scope| {
            let (sender, batches) = sync_channel::<Batch>(MAX_QUEUED_BATCHES);
            let recording = scope.spawn(move || {
                batches
                    .into_iter()
                    .flatten()
                    .try_for_each(|(event, changes)| self.receive(event, changes))?;
                self.finish()
            });

            let mut batch = Vec::new();
            let mut previous = empty.clone();
            let mut is_recorder_behind = false;
            let mut send = |event| {
                let mut changes = None;
                if let ReplayEvent::Revision(revision, _) = &event {
                    changes = prepare_changes(files, &previous, revision, is_recorder_behind);
                    previous = revision.clone();
                }

                batch.push((event, changes));
                if batch.len() >= EVENTS_PER_BATCH {
                    let sent = sender.try_send(std::mem::take(&mut batch));
                    is_recorder_behind = sent.is_err();
                    if let Err(TrySendError::Full(batch)) = sent {
                        sender.send(batch).ok();
                    }
                }
            };
            // The recording thread ends early only if it has failed. The replay then stops too, and
            // `join` below returns the error.
            let last = files.replay(&empty, &mut send, |done, total| {
                match recording.is_finished() {
                    true => ControlFlow::Break(()),
                    false => progress(done, total),
                }
            });

            sender.send(batch).ok();
            drop(sender);
            recording
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            last
        })
    }

    fn receive(
        &mut self,
        event: ReplayEvent,
        changes: Option<RecordedChanges>,
    ) -> Result<(), OpenFilesError> {
        match event {
            ReplayEvent::Change(change, at) => self.change(*change, at),
            ReplayEvent::Revision(revision, ends) => self.revision(&revision, &ends, changes)?,
            ReplayEvent::Tick => self.tick()?,
        }
        Ok(())
    }

    fn change(&mut self, change: Change, at: Timestamp) {
        let kind = match change.kind {
            Effect::Created => EventKind::Created,
            Effect::DataSet => EventKind::DataChanged,
            Effect::Deleted(_) => EventKind::Deleted,
            Effect::AclSet => return,
        };
        let previous_zxid = Zxid(change.zxid.0.wrapping_sub(1));

        self.has_events = true;
        self.clock.set(at);
        self.mirror
            .journal()
            .record_change(kind, change.path, Some(change.zxid), previous_zxid);
    }

    fn revision(
        &mut self,
        revision: &Arc<Revision>,
        ends: &Ends,
        changes: Option<RecordedChanges>,
    ) -> Result<(), OpenFilesError> {
        // Commit before a gap begins, because a commit during a gap does not extend the period that
        // the file covers.
        let begins_gap = revision.info.status != ClusterStatus::Live
            && self.newest.info.status == ClusterStatus::Live;
        if begins_gap || self.uncommitted >= REVISIONS_PER_COMMIT {
            self.commit()?;
        }

        self.clock.set(revision.at);
        self.count_waits_until(revision.at);
        if self.has_events {
            let differences = diff(&self.newest.tree, &revision.tree);
            let end_of = |path: &ZnodePath| ends.get(path).copied();
            let journal = self.mirror.journal();
            journal.explain(&self.newest, revision, &differences, end_of);
        }
        self.newest = revision.clone();
        self.uncommitted += 1;

        self.writer
            .receive_with_changes(revision.clone(), Some(ends), changes)
            .map_err(OpenFilesError::recording)
    }

    fn tick(&mut self) -> Result<(), OpenFilesError> {
        let time = self.newest.at;
        let instant = self.instant(time);
        self.summary.save_revision(&self.newest, instant);
        self.monitor
            .sample(&self.newest, ClockReading { instant, time });

        if self.queues_sampled_at.millis_until(time) < QUEUE_SAMPLE_MS {
            return Ok(());
        }

        self.queues_sampled_at = time;
        self.writer
            .sample_queues()
            .map_err(OpenFilesError::recording)
    }

    /// Saves what is still in memory.
    fn finish(mut self) -> Result<(), OpenFilesError> {
        self.clock.set(self.end);
        self.mirror.journal().list_all();
        self.monitor.save();
        self.writer.finish().map_err(OpenFilesError::recording)
    }
}

/// Returns the changes to record for a revision, or `None` to leave the comparison to the recording
/// thread. That comparison is most of its work, so the replay's thread takes it over instead of
/// waiting.
///
/// If no holds are wanted, the recorder gets no changes. It still follows the gaps and the items,
/// because the sums depend on them.
fn prepare_changes(
    files: &FilesReader,
    previous: &Revision,
    next: &Revision,
    is_recorder_behind: bool,
) -> Option<RecordedChanges> {
    if files.results() < ReplayResults::Holds {
        return Some(RecordedChanges::default());
    }

    let are_live = [previous, next].map(|it| it.info.status) == [ClusterStatus::Live; 2];
    (is_recorder_behind && are_live).then(|| RecordedChanges::between(previous, next))
}
