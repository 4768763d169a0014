//! The causes of gaps in a recording.

use super::Wording;
use crate::fact::gap::GapCause;

impl Wording for GapCause {
    // A table with one line for each cause.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::BeforeRecording => "The recording starts later.".into(),
            Self::ConsoleNotRunning => "The console was not running.".into(),
            Self::Reconfigured => "The settings of the cluster changed, so the console read its tree again.".into(),
            Self::Disconnected => "The console was not connected to ZooKeeper.".into(),
            Self::TaskFailed => "A task of the console crashed.".into(),
            Self::Paused => "The console was suspended or overloaded.".into(),
            Self::MemoryShort => "The console had too little memory for the tree.".into(),
            Self::NotComputedYet => "This time is still being computed.".into(),
            Self::FilesNotExact => "The files do not show the exact tree of this time.".into(),
            Self::DiskTooSlow { revisions } => format!("The disk was too slow to record {revisions} revisions."),
            Self::WriteFailed { error } => format!("The recording could not be written: {}.", error.text()),
            Self::FileDamaged => "A file of the recording is missing or damaged.".into(),
            Self::ContentionMapDamaged => "The file with the contention map was damaged.".into(),
            Self::OlderFormat => "An earlier version of Zooscope recorded this time, in a format that this one cannot read.".into(),
            Self::LeftOut => "This path was in a subtree that the console left out.".into(),
            Self::Rollback => "ZooKeeper went back to an earlier state.".into(),
            Self::ClockSet { drift_ms } => clock_set(*drift_ms),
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
