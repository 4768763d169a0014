//! Why a recording has gaps, and which holds are missing from a period whose recording was thinned
//! out.

use serde::{Deserialize, Serialize};

use crate::fact::{Verbatim, worded_fact};

worded_fact! {
    #[code(GapCauseCode)]
    /// Why nothing was recorded for a certain time.
    pub enum GapCause {
        /// The time is before the start of the recording.
        #[sentence("The recording starts later.")]
        BeforeRecording,

        #[sentence("The console was not running.")]
        ConsoleNotRunning,

        /// The mirror has started again with new settings.
        #[sentence("The settings of the cluster changed, so the console read its tree again.")]
        Reconfigured,

        #[sentence("The console was not connected to ZooKeeper.")]
        Disconnected,

        /// The cluster has started again after a crash of one of its tasks.
        #[sentence("A task of the console crashed.")]
        TaskFailed,

        /// The console's process was paused, or got no CPU time.
        #[sentence("The console was suspended or overloaded.")]
        Paused,

        /// The mirror dropped its tree, because memory was short.
        #[sentence("The console had too little memory for the tree.")]
        MemoryShort,

        /// The data directory lacks some transactions, or the tree that was rebuilt from it may
        /// never have existed.
        #[sentence("The files do not show the exact tree of this time.")]
        FilesNotExact,

        /// The console is still reading a data directory.
        #[sentence("This time is still being computed.")]
        NotComputedYet,

        /// The disk was too slow for the recording. `revisions` is the number of revisions that
        /// were dropped.
        #[sentence("The disk was too slow to record {revisions} revisions.")]
        DiskTooSlow { revisions: u64 },

        #[sentence("The recording could not be written: {error}.")]
        WriteFailed { error: Verbatim },

        #[sentence("A file of the recording is missing or damaged.")]
        FileDamaged,

        #[sentence("The file with the contention map was damaged.")]
        ContentionMapDamaged,

        /// An upgrade of the console has discarded the recording of this time.
        #[sentence(
            "An earlier version of Zooscope recorded this time, in a format that this one cannot \
             read."
        )]
        OlderFormat,

        /// The lock or queue was in a left-out subtree. This cause occurs only in the history of a
        /// single lock or queue.
        #[sentence("This path was in a subtree that the console left out.")]
        LeftOut,

        /// ZooKeeper went back to an earlier state.
        #[sentence("ZooKeeper went back to an earlier state.")]
        Rollback,

        /// `drift_ms` is negative if the console's clock was set back. A suspended machine looks
        /// like a clock that was set forward.
        #[sentence(clock_set(*drift_ms))]
        ClockSet { drift_ms: i64 },
    }
}

/// Which holds are kept when the recording of a period is thinned out. Each hold is kept with the
/// clients that waited during it. Members of groups are not kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeptHolds {
    /// Holds and waits are kept if they lasted at least ten seconds, or were ended by an action or
    /// an expired session.
    Long,
    /// In addition to the long holds, every hold for which a client waited is kept.
    Contended,
}

impl KeptHolds {
    /// The minimum duration of a long hold or wait, measured from the arrival of the client until
    /// it leaves. Every incident lasts at least this long.
    pub const LONG_MS: u64 = 10_000;

    /// Returns a sentence that explains what a thinned-out period shows and what it lacks.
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

fn clock_set(drift_ms: i64) -> String {
    let seconds = drift_ms.unsigned_abs() / 1_000;

    match drift_ms > 0 {
        true => format!("The console was suspended for {seconds} s, or its clock jumped."),
        false => format!("The clock of the console was set back by {seconds} s."),
    }
}
