//! Finds out whether the console can save its data, from the free space and from the last writes.

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_host::resources::free_bytes;
use zooscope_host::slow_disk::WriteTimer;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::finding::console::{AuditLogUnwritable, LowDiskSpace, RecordingFailed};
use zooscope_protocol::{Finding, FindingFact, FindingScope, Severity};

use crate::options::Options;
use crate::recorder::Recorder;
use crate::summary::Summary;

/// Below this much free space, the console warns. The recorder begins to delete old files at 576
/// MiB. The texts of [`LowDiskSpace`] mention both limits.
const LOW_MIB: u64 = 768;
const LOW_MIB_WITHOUT_RECORDING: u64 = 64;

/// Reports the state of the program's audit log. No cluster allows actions while that log cannot be
/// written.
pub trait AuditStatus: Debug + Send + Sync {
    /// Returns why the audit log cannot be written, or `None` if it can. This is called once a
    /// second, and must not block.
    fn fault(&self) -> Option<AuditLogUnwritable>;
}

#[derive(Debug)]
pub(crate) struct StorageCheck {
    audit: Arc<dyn AuditStatus>,
    data_dir: PathBuf,
    has_recording: bool,
    /// Times the storage check itself, because it hangs too if the disk hangs.
    readings: WriteTimer,
    low_space: Mutex<Option<LowDiskSpace>>,
    recorder_error: Mutex<Option<Verbatim>>,
}

impl StorageCheck {
    pub(crate) fn new(options: &Options, audit: Arc<dyn AuditStatus>) -> Self {
        Self {
            audit,
            data_dir: options.data_dir.clone(),
            has_recording: options.history.keep_days > 0,
            readings: WriteTimer::default(),
            low_space: Mutex::default(),
            recorder_error: Mutex::default(),
        }
    }

    /// Reads the free disk space and the recorder's last error. This call blocks.
    pub(super) fn read(&self, recorder: &Recorder) {
        let _running = self.readings.start();
        self.observe_space(free_bytes(&self.data_dir) >> 20);

        let error = match recorder.open_gap_cause() {
            Some(GapCause::WriteFailed { error }) => Some(error),
            _ => None,
        };
        *self.recorder_error.lock() = error;
    }

    /// Returns the current storage problems, without ever waiting for the disk.
    pub(super) fn findings(&self, recorder: &Recorder, summary: &Summary) -> Vec<Finding> {
        let hang = recorder.writes.error().or(self.readings.error());
        let recording = (self.recorder_error.lock().clone())
            .or(summary.database().error())
            .or(hang.map(Verbatim::new))
            .filter(|_| self.has_recording)
            .map(|error| RecordingFailed { error });

        let facts = [
            (
                self.audit.fault().map(FindingFact::from),
                Severity::Critical,
            ),
            (recording.map(FindingFact::from), Severity::Warn),
            (
                self.low_space.lock().clone().map(FindingFact::from),
                Severity::Warn,
            ),
        ];
        let findings = facts.into_iter().filter_map(|(fact, severity)| {
            Some(Finding::new(
                fact?,
                severity,
                FindingScope::Ensemble,
                Vec::new(),
            ))
        });
        findings.collect()
    }

    /// Starts or ends the warning about low disk space. The warning ends only a little above its
    /// limit, so that it does not come and go with each temporary file.
    fn observe_space(&self, free_mib: u64) {
        let mut low_space = self.low_space.lock();
        let has_recording = self.has_recording;
        let mut limit_mib = match has_recording {
            true => LOW_MIB,
            false => LOW_MIB_WITHOUT_RECORDING,
        };
        if low_space.is_some() && free_mib >= limit_mib {
            limit_mib += limit_mib / 8;
        }

        *low_space = (free_mib < limit_mib).then_some(LowDiskSpace {
            limit_mib,
            has_recording,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Writable;

    impl AuditStatus for Writable {
        fn fault(&self) -> Option<AuditLogUnwritable> {
            None
        }
    }

    #[test]
    fn warning_depends_on_free_bytes_and_does_not_flap() {
        let warnings = |keep_days| {
            let mut options = Options::for_tests();
            options.history.keep_days = keep_days;
            let check = StorageCheck::new(&options, Arc::new(Writable));

            [770, 760, 770, 900, 60].map(|free_mib| {
                check.observe_space(free_mib);
                check.low_space.lock().is_some()
            })
        };

        assert_eq!(warnings(14), [false, true, true, false, true]);
        assert_eq!(warnings(0), [false, false, false, false, true]);
    }
}
