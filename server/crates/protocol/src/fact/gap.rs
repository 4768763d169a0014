//! The causes of gaps in a recording, and the holds that a thinned period lacks.

use serde::{Deserialize, Serialize};

use crate::fact::{Verbatim, fact};

fact!(
    #[code(GapCauseCode)]
    /// Why a time has no recording.
    pub enum GapCause {
        /// The time is before the start of the recording.
        BeforeRecording,
        ConsoleNotRunning,
        /// The mirror has started again with new settings.
        Reconfigured,
        Disconnected,
        /// The cluster has started again after a crash of one of its tasks.
        TaskFailed,
        /// The process was stopped, or got no processor time.
        Paused,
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
        /// `drift_ms` is negative if the console's clock was set back. A suspended machine looks like a clock that was set forward.
        ClockSet {
            drift_ms: i64,
        },
    }
);

/// The holds that remain in a thinned period, each with the clients that waited meanwhile. Members of groups do not remain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeptHolds {
    /// Holds and waits of at least ten seconds, and those that an action or an expired session has ended.
    Long,
    /// Also all holds for which a client waited.
    Contended,
}

impl KeptHolds {
    /// From the arrival of a client to its end. Every incident lasts at least as long.
    pub const LONG_MS: u64 = 10_000;

    /// What a thinned period shows, and what it lacks.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Long => {
                "Only holds and waits of at least 10\u{a0}s were kept, so a lock without a holder may have been held briefly."
            }
            Self::Contended => {
                "Only holds that had waiters or lasted at least 10\u{a0}s were kept, so a lock without a holder may have been held briefly."
            }
        }
    }
}
