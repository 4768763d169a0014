//! The reasons why a mirror is not live. Both the status of a cluster and a finding contain them.

use crate::Timestamp;
use crate::fact::gap::GapCause;
use crate::fact::{Statement, Verbatim, fact};

fact!(
    #[code(MirrorErrorCode)]
    /// Why a mirror is not live. A `chroot` is that of the connect string.
    pub enum MirrorError {
        ChrootMissing {
            chroot: Verbatim,
        },
        ChrootUnreadable {
            chroot: Verbatim,
        },
        /// `error` has the address and the cause for each server that was tried.
        ConnectFailed {
            error: Verbatim,
        },
        /// Credentials are missing, or ZooKeeper has refused them.
        LoginFailed {
            error: Verbatim,
        },
        /// The connection was lost, or a request has failed.
        SessionFailed {
            error: Verbatim,
        },
        /// The server keeps the connection and does not answer.
        Unresponsive,
        Throttled,
        /// The console did not run from `since` on, and has not caught up yet.
        Paused {
            since: Timestamp,
        },
        /// A lasting task of the cluster has panicked or ended. The cluster starts again after a pause.
        TaskFailed {
            task: Verbatim,
        },
        /// The tree is scanned again after a lost connection.
        Rescanning,
        /// The tree changes faster than the read rate allows.
        FallingBehind,
        /// `limit_bytes` is the memory limit of the whole console.
        TreeTooLarge {
            limit_bytes: u64,
        },
        /// The shown moment of the past has no recording.
        RecordingGap {
            cause: Statement<GapCause>,
        },
    }
);
