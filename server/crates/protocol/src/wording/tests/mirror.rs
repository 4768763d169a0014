use super::assert_sentences;
use crate::Timestamp;
use crate::fact::Verbatim;
use crate::fact::gap::GapCause;
use crate::fact::mirror_error::MirrorError;

#[test]
fn mirror_errors() {
    let chroot = || Verbatim::new("/app");

    let examples = vec![
        MirrorError::ChrootMissing { chroot: chroot() },
        MirrorError::ChrootUnreadable { chroot: chroot() },
        MirrorError::ConnectFailed {
            error: Verbatim::new("zk1:2181: the connection was refused"),
        },
        MirrorError::LoginFailed {
            error: Verbatim::new("ZooKeeper refused the console's credentials"),
        },
        MirrorError::SessionFailed {
            error: Verbatim::new("the session has ended"),
        },
        MirrorError::Unresponsive,
        MirrorError::Throttled,
        MirrorError::Paused {
            since: Timestamp(0),
        },
        MirrorError::Rescanning,
        MirrorError::TaskFailed {
            task: Verbatim::new("mirror"),
        },
        MirrorError::FallingBehind,
        MirrorError::TreeTooLarge {
            limit_bytes: 512 * 1024 * 1024,
        },
        MirrorError::RecordingGap {
            cause: GapCause::ConsoleNotRunning.into(),
        },
    ];
    assert_sentences("mirror_errors", examples);
}
