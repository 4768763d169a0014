//! The causes of gaps in a recording.

use crate::fact::{Verbatim, fact};

fact!(
    #[code(GapCauseCode)]
    /// Why a time has no recording.
    pub enum GapCause {
        /// The time is before the start of the recording.
        BeforeRecording,
        ConsoleNotRunning,
        Disconnected,
        /// The mirror has dropped its tree.
        MemoryShort,
        /// A data directory lacks transactions, or its tree may never have existed.
        FilesNotExact,
        /// The console is still reading a data directory.
        NotComputedYet,
        /// `revisions` were dropped.
        DiskTooSlow {
            revisions: u64,
        },
        WriteFailed {
            error: Verbatim,
        },
        FileDamaged,
        ContentionMapDamaged,
        /// An upgrade of the console has discarded the recording of this time.
        OlderFormat,
        /// Only in the history of one lock or queue.
        LeftOut,
        /// ZooKeeper went back to an earlier state.
        Rollback,
        /// `drift_ms` is negative if the console's clock was set back.
        ClockSet {
            drift_ms: i64,
        },
    }
);
