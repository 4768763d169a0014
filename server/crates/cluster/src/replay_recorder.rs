//! Drives the recorder and the monitor with the revisions and times of a data directory, instead of their own loops.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_model::Revision;
use zooscope_protocol::{ClusterStatus, EventKind, Timestamp, ZnodePath, Zxid};

use crate::demand::Demand;
use crate::files::{Ends, Observer, OpenFilesError, ReplayClock};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::problems::Monitor;
use crate::recorder::summary::KEEP_MS;
use crate::recorder::{Recorder, RecordingThread};

const REVISIONS_PER_COMMIT: u32 = 10_000;
const QUEUE_SAMPLE_MS: u64 = 10_000;

#[derive(Debug)]
pub(crate) struct ReplayRecorder {
    writer: RecordingThread,
    recorder: Arc<Recorder>,
    monitor: Arc<Monitor>,
    mirror: Mirror,
    clock: ReplayClock,
    /// The monitor measures durations with instants. They are derived from the files' times and this pair.
    start: ClockReading,
    end: Timestamp,
    newest: Arc<Revision>,
    queues_sampled_at: Timestamp,
    uncommitted: u32,
}

impl ReplayRecorder {
    /// `end` is the time at which the replay stops.
    pub(crate) fn new(
        options: &Options,
        mirror: &Mirror,
        recorder: &Arc<Recorder>,
        monitor: &Arc<Monitor>,
        clock: ReplayClock,
        end: Timestamp,
    ) -> Self {
        let masks = options.masks.clone();
        let start = mirror.clock().read();

        Self {
            writer: RecordingThread::new(
                recorder.clone(),
                mirror.clone(),
                Demand::default(),
                masks,
            ),
            recorder: recorder.clone(),
            monitor: monitor.clone(),
            mirror: mirror.clone(),
            clock,
            start,
            end,
            newest: mirror.current(),
            queues_sampled_at: start.time,
            uncommitted: 0,
        }
    }

    fn commit(&mut self) -> Result<(), OpenFilesError> {
        self.uncommitted = 0;
        self.writer.commit().map_err(OpenFilesError::recording)
    }

    fn count_waits_until(&self, at: Timestamp) {
        // The contention map does not reach further back, so earlier minutes are skipped.
        let oldest = Timestamp(self.end.0 - KEEP_MS);

        let mut blocked = self.recorder.blocked.lock();
        if self.newest.at < oldest {
            blocked.advance(at.min(oldest));
        }
        blocked.advance_by_minutes(at);
    }

    fn instant(&self, at: Timestamp) -> Instant {
        self.start.instant + Duration::from_millis(self.start.time.millis_until(at))
    }
}

impl Observer for ReplayRecorder {
    type Error = OpenFilesError;

    fn change(&mut self, kind: EventKind, path: &ZnodePath, zxid: Zxid, at: Timestamp) {
        let previous_zxid = Zxid(zxid.0.wrapping_sub(1));

        self.clock.set(at);
        self.mirror
            .journal()
            .record_change(kind, path.clone(), Some(zxid), previous_zxid);
    }

    fn revision(&mut self, revision: &Arc<Revision>, ends: &Ends) -> Result<(), OpenFilesError> {
        // A commit in a gap does not extend the file, so the last one must come before it.
        let begins_gap = revision.info.status != ClusterStatus::Live
            && self.newest.info.status == ClusterStatus::Live;
        if begins_gap || self.uncommitted >= REVISIONS_PER_COMMIT {
            self.commit()?;
        }

        self.clock.set(revision.at);
        self.count_waits_until(revision.at);
        self.newest = revision.clone();
        self.uncommitted += 1;

        self.writer
            .receive(revision.clone(), Some(ends))
            .map_err(OpenFilesError::recording)
    }

    fn tick(&mut self, revision: &Revision) -> Result<(), OpenFilesError> {
        let time = revision.at;
        let instant = self.instant(time);
        self.monitor
            .sample(revision, ClockReading { instant, time });

        if self.queues_sampled_at.millis_until(time) < QUEUE_SAMPLE_MS {
            return Ok(());
        }

        self.queues_sampled_at = time;
        self.writer
            .sample_all_queues()
            .map_err(OpenFilesError::recording)
    }

    /// Saves what is still in memory.
    fn finish(mut self) -> Result<(), OpenFilesError> {
        self.clock.set(self.end);
        self.monitor
            .save_waits(&self.newest, self.recorder.retention_time());
        self.commit()
    }
}
