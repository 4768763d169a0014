use super::assert_sentences;
use crate::fact::Verbatim;
use crate::fact::gap::GapCause;

#[test]
fn gap_causes() {
    let examples = vec![
        GapCause::BeforeRecording,
        GapCause::ConsoleNotRunning,
        GapCause::Reconfigured,
        GapCause::Disconnected,
        GapCause::Paused,
        GapCause::MemoryShort,
        GapCause::TaskFailed,
        GapCause::FilesNotExact,
        GapCause::NotComputedYet,
        GapCause::DiskTooSlow { revisions: 12 },
        GapCause::WriteFailed {
            error: Verbatim::new("disk I/O error"),
        },
        GapCause::FileDamaged,
        GapCause::ContentionMapDamaged,
        GapCause::OlderFormat,
        GapCause::LeftOut,
        GapCause::Rollback,
        GapCause::ClockSet {
            drift_ms: 3_600_000,
        },
        GapCause::ClockSet { drift_ms: -2_500 },
    ];
    assert_sentences("gap_causes", examples);
}
