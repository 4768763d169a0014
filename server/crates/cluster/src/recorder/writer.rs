//! The thread that records one cluster. It passes each revision to the sums and to the current
//! file, and commits that file once a second.
//!
//! After an error it starts a new file with a full snapshot.

mod files;
mod gaps;
mod items;
mod recording;
mod znodes;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;
use zooscope_host::clock::ClockReading;
use zooscope_model::{ItemLedger, RecordedChanges, Revision};
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{ClusterStatus, Timestamp};

use self::recording::{Context, Recording};
use super::Recorder;
use super::ends::EndTracker;
use super::file::Error;
use super::queue_samples::ROUND_MS;
use crate::demand::Demand;
use crate::files::Ends;
use crate::mirror::Mirror;
use crate::options::Options;

const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the thread polls for revisions. If it woke up for each revision, it would
/// compete for a processor with the stream of live updates.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A tick is one call of [`RecordingThread::tick`], which happens every [`COMMIT_INTERVAL`].
const TICKS_PER_MINUTE: u64 = 60;
const TICKS_PER_QUEUE_SAMPLE: u64 = ROUND_MS / 1_000;
/// For this many ticks after the start, queues are sampled every second. The history is still so
/// short that Rewind would show the usual ten-second steps.
const TICKS_WITH_ALL_SAMPLES: u64 = 5 * TICKS_PER_MINUTE;

#[derive(Debug)]
pub(crate) struct RecordingThread {
    recorder: Arc<Recorder>,
    mirror: Mirror,
    demand: Demand,
    context: Context,
    newest: Arc<Revision>,
    /// The last time at which `newest` was current.
    seen_until: Timestamp,
    recording: Option<Recording>,
    /// The cause of the gap before the next file.
    cause: Option<GapCause>,
    next_attempt: Instant,
    last_tick: ClockReading,
    ticks: u64,
    items: ItemLedger,
    ends: EndTracker,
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
            context: Context {
                masks: options.masks.clone(),
                clients: HashMap::new(),
            },
            seen_until: Timestamp::default(),
            recording: None,
            cause: Some(cause),
            next_attempt: Instant::now(),
            last_tick: now,
            ticks: 0,
            items: ItemLedger::default(),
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
                        self.recorder.sums.collector.lock().advance(self.seen_until);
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

    /// Writes and saves all that is still in memory.
    pub(crate) fn finish(&mut self) -> Result<(), Error> {
        self.settle_all_items();
        self.recorder.sums.save(Duration::ZERO);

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
        self.receive_with_changes(revision, ends, None)
    }

    /// Like [`Self::receive`]. If `changes` are given, they are written instead of the differences
    /// from the previous revision.
    pub(crate) fn receive_with_changes(
        &mut self,
        revision: Arc<Revision>,
        ends: Option<&Ends>,
        changes: Option<RecordedChanges>,
    ) -> Result<(), Error> {
        // Revision numbers have no gaps unless the channel was full.
        let missed = revision.id.0.saturating_sub(self.newest.id.0 + 1);
        // The clock may have been set back since the revision was made.
        self.seen_until = self
            .seen_until
            .max(revision.at.min(self.recorder.clock.now()));

        let previous = std::mem::replace(&mut self.newest, revision);
        let is_live = |revision: &Revision| revision.info.status == ClusterStatus::Live;
        let are_live = is_live(&previous) && is_live(&self.newest);
        let changes =
            changes.or_else(|| are_live.then(|| RecordedChanges::between(&previous, &self.newest)));

        self.add_to_sums();
        self.follow_items(&previous, are_live && missed == 0);

        if let Some(ends) = ends.filter(|_| is_live(&self.newest)) {
            self.report_expiries(&previous, ends);
        }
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
    pub(crate) fn sample_queues(&mut self) -> Result<(), Error> {
        self.settle_due_items();
        match &mut self.recording {
            Some(recording) => recording.sample_queues(self.seen_until, &self.context),
            None => Ok(()),
        }
    }

    fn add_to_sums(&self) {
        let mut collector = self.recorder.sums.collector.lock();
        if self.paused_since().is_some() {
            collector.pause();
        }
        collector.update(&self.newest, self.seen_until);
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
                self.settle_due_items();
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

    pub(crate) fn commit(&mut self) -> Result<(), Error> {
        self.settle_due_items();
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
            recording.sample_queues(self.seen_until, &self.context)?;
        }

        recording.write_counts();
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
}
