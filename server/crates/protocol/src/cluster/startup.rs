//! Whether ZooKeeper starts from a data directory, and the fixes if it does not.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::{Excerpt, FactPath, Statement, Verbatim, fact};
use crate::{SessionId, Severity, Zxid};

/// The version of ZooKeeper whose behaviour a [`StartCheck`] predicts, assuming default settings.
pub const CHECKED_VERSION: &str = "3.9.6";

/// The longest record or field that ZooKeeper loads by default: `jute.maxbuffer`, plus an extra
/// allowance of the same size.
pub const MAX_LOADED_BYTES: u64 = 2 * 0xf_ffff;

/// Whether ZooKeeper would start from the files of one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StartCheck {
    /// The folder for its snapshots, on the console's machine.
    pub folder: String,
    pub verdict: StartVerdict,
    pub headline: Statement<StartHeadline>,
    /// The obstacles, in the order in which their fixes must be applied. Empty if the verdict is
    /// `starts`.
    pub obstacles: Vec<StartObstacle>,
}

/// Whether ZooKeeper loads the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StartVerdict {
    Starts,
    /// The server starts, but its snapshot lists different servers than another member's snapshot.
    StartsWithConflict,
    /// The server starts, but its tree lacks transactions, or may lack them.
    StartsWithLoss,
    DoesNotStart,
    /// The check cannot tell whether the server starts. The headline has the reason.
    Unknown,
}

/// A defect that keeps a server from starting with all its transactions, or from joining the same
/// ensemble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StartObstacle {
    /// The path of the file or folder that cause and fix refer to.
    pub file: String,
    pub cause: Statement<StartCause>,
    /// The fix to use if the other servers have a leader. `null` for a standalone server, or if
    /// `fix` is also the best fix for an ensemble member.
    pub member_fix: Option<Statement<StartFix>>,
    /// The fix to use if this is the only server, or if `member_fix` is `null`.
    pub fix: Statement<StartFix>,
    /// The last transaction before the lost ones. `null` if this obstacle loses no transactions, or
    /// all of them.
    pub last_good: Option<Zxid>,
}

fact!(
    #[code(StartHeadlineCode)]
    /// Whether ZooKeeper starts, or why the check cannot tell.
    pub enum StartHeadline {
        Starts {
            last: Zxid,
        },
        StartsWithoutLogs {
            last: Zxid,
        },
        /// The server starts from its snapshot alone. Its separate `dataLogDir` was opened too, but
        /// contains no log.
        StartsWithEmptyLogFolder {
            last: Zxid,
            log_folder: Verbatim,
        },
        StartsWithConflict {
            last: Zxid,
        },
        StartsWithLoss {
            last: Zxid,
        },
        DoesNotStart,
        SingleFiles,
        /// The replay needs an ACL that the snapshot lacks.
        MissingAcl,
        Unreadable {
            file: Verbatim,
        },
        /// A record has the right checksum and an unknown format.
        UnknownRecord {
            file: Verbatim,
            offset: u64,
        },
        /// Two logs have the same zxid in their names.
        DuplicateLog {
            file: Verbatim,
            other: Verbatim,
        },
    }
);

fact!(
    #[code(StartCauseCode)]
    /// The defect of an obstacle's file. Offsets and sizes are in bytes.
    pub enum StartCause {
        LogsInDataDir {
            log_folder: Verbatim,
        },
        SnapshotsInLogDir {
            snapshot_folder: Verbatim,
        },
        NoSnapshot,
        DamagedSnapshot,
        MissingParent {
            path: Option<FactPath>,
        },
        SnapshotWithoutDigest,
        /// The largest znode of the snapshot.
        LargeZnode {
            path: Option<FactPath>,
            bytes: u64,
        },
        /// The largest record. The path belongs to the largest part of the record. If the record
        /// closes a session, the path is one of the session's ephemeral znodes.
        LargeRecord {
            zxid: Zxid,
            session: SessionId,
            path: Option<FactPath>,
            bytes: u64,
        },
        CloseWithoutList {
            zxid: Zxid,
        },
        CutHeader,
        WrongHeader,
        WrongChecksum {
            offset: u64,
        },
        WrongLength {
            offset: u64,
        },
        IncompleteRecord {
            offset: u64,
        },
        Gap {
            last: Zxid,
            next: Zxid,
        },
        LogsEndEarly {
            last: Zxid,
            expected: Zxid,
        },
        MalformedEpoch,
        CurrentEpochTooOld {
            current: i64,
            last: Zxid,
        },
        AcceptedEpochTooOld {
            accepted: Option<i64>,
            current: i64,
        },
        /// The server ids in `/zookeeper/config` differ between this snapshot and another member's
        /// snapshot.
        ServersDiffer {
            servers: Excerpt,
            other_snapshot: Verbatim,
            other_servers: Excerpt,
        },
    }
);

fact!(
    #[code(StartFixCode)]
    /// A change of an obstacle's file or of a setting. Offsets are in bytes, and assume that the
    /// earlier fixes were applied.
    pub enum StartFix {
        LoadFromLeader,
        MoveLogs,
        MoveSnapshots,
        TrustEmptySnapshot,
        DisableDigest,
        DisableCloseList,
        RaiseMaxBuffer {
            bytes: u64,
        },
        RemoveSnapshot,
        RewriteHeader,
        /// Remove a range of bytes from the file. The end offset `until` is exclusive.
        RemoveBytes {
            from: u64,
            until: u64,
            is_lossless: bool,
        },
        /// Truncate the log. A length of 0 removes the log.
        CutLog {
            length: u64,
            is_lossless: bool,
        },
        /// Truncate the log as in `cut_log`, and remove all later logs. `intact` is the number of
        /// readable transactions that are lost.
        RollBack {
            length: u64,
            last_good: Zxid,
            intact: u64,
        },
        WriteEpoch {
            epoch: i64,
        },
        RestoreOrAcceptLoss,
        RestoreOrStartEmpty,
        AlignServers,
    }
);

impl StartHeadline {
    pub fn verdict(&self) -> StartVerdict {
        match self {
            Self::Starts { .. }
            | Self::StartsWithoutLogs { .. }
            | Self::StartsWithEmptyLogFolder { .. } => StartVerdict::Starts,
            Self::StartsWithConflict { .. } => StartVerdict::StartsWithConflict,
            Self::StartsWithLoss { .. } => StartVerdict::StartsWithLoss,
            Self::DoesNotStart => StartVerdict::DoesNotStart,
            Self::SingleFiles
            | Self::MissingAcl
            | Self::Unreadable { .. }
            | Self::UnknownRecord { .. }
            | Self::DuplicateLog { .. } => StartVerdict::Unknown,
        }
    }
}

impl Redact for StartCheck {
    fn redact(&mut self, reader: &dyn Reader) {
        self.headline.redact(reader);

        for obstacle in &mut self.obstacles {
            obstacle.cause.redact(reader);
            obstacle.member_fix.redact(reader);
            obstacle.fix.redact(reader);
        }
    }
}

impl StartCheck {
    /// Returns the severity of the verdict, or `None` unless the check has found a problem.
    pub fn severity(&self) -> Option<Severity> {
        match self.verdict {
            StartVerdict::Starts | StartVerdict::Unknown => None,
            StartVerdict::StartsWithConflict | StartVerdict::StartsWithLoss => Some(Severity::Warn),
            StartVerdict::DoesNotStart => Some(Severity::Critical),
        }
    }

    pub fn is_problem(&self) -> bool {
        self.severity().is_some()
    }
}
