//! Notices when the recording cannot continue, and records the gap with its cause.

use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_host::error_chain;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::fact::{Verbatim, Wording as _};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{ClusterStatus, Timestamp};

use super::RecordingThread;
use super::recording::Recording;
use crate::mirror::Mirror;
use crate::recorder::file::Error;

/// The pause after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

impl RecordingThread {
    /// Returns whether the mirror still claims to be live although ZooKeeper has not answered for a
    /// while. After the process was suspended, this thread may wake up before the mirror has marked
    /// itself as stale.
    pub(super) fn is_status_overdue(&self, now: Timestamp) -> bool {
        let is_old = |answer: Timestamp| answer.millis_until(now) >= Mirror::MIN_PAUSE_MS;
        self.newest.info.status == ClusterStatus::Live
            && self.mirror.last_answer().is_some_and(is_old)
    }

    pub(super) fn paused_since(&self) -> Option<Timestamp> {
        match self.newest.info.error.as_ref()?.fact()? {
            MirrorError::Paused { since } => Some(*since),
            _ => None,
        }
    }

    /// Opens a gap, because the mirror is not live. The gap begins no earlier than `file_since`.
    pub(super) fn open_gap(&self, file_since: Timestamp) {
        let last_answer = self.mirror.last_answer();
        let silence_ms = last_answer.map_or(0, |last| last.millis_until(self.mirror.clock().now()));
        let silent_since = Timestamp(self.seen_until.0.saturating_sub_unsigned(silence_ms));

        let (since, cause) = match (&self.recorder.files, self.paused_since()) {
            (Some(_), _) => (silent_since, GapCause::FilesNotExact),
            (None, Some(since)) => (since.min(silent_since), GapCause::Paused),
            (None, None) => (silent_since, GapCause::Disconnected),
        };
        let mut periods = self.recorder.periods.lock();
        periods.open_gap.get_or_insert(RecordingGap {
            since: since.max(file_since),
            until: None,
            cause: cause.into(),
        });
    }

    /// Ends the gap before the newest revision, if there is one. `missed` is the number of
    /// revisions that were dropped since the one of `recorded_at`.
    pub(super) fn close_gap(&self, missed: u64, recorded_at: Timestamp) -> Option<RecordingGap> {
        let slow = (missed > 0).then(|| RecordingGap {
            since: recorded_at,
            until: None,
            cause: GapCause::DiskTooSlow { revisions: missed }.into(),
        });

        let mut periods = self.recorder.periods.lock();
        let gap = RecordingGap {
            until: Some(self.seen_until),
            ..periods.open_gap.take().or(slow)?
        };
        if let Some(file) = periods.files.last_mut() {
            file.gaps.push(gap.clone());
        }
        Some(gap)
    }

    pub(super) fn fail(&mut self, error: &Error) {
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
    pub(super) fn check_damage(&mut self) {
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
    pub(super) fn check_rollback(&mut self) {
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
    pub(super) fn check_dropped_tree(&mut self) {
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
    pub(super) fn check_clock(&mut self) -> ClockReading {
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

        self.settle_all_items();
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
