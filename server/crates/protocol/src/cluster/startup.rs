//! Whether ZooKeeper starts from a data directory, and the fixes if it does not.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::{Excerpt, FactPath, Statement, Verbatim, fact};
use crate::{SessionId, Severity, Zxid};

/// The version of ZooKeeper for which a [`StartCheck`] holds, with default settings.
pub const CHECKED_VERSION: &str = "3.9.6";

/// The longest record or field that ZooKeeper loads by default: `jute.maxbuffer`, and the same again as its extra size.
pub const MAX_LOADED_BYTES: u64 = 2 * 0xf_ffff;

/// The result for the files of one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StartCheck {
    /// The folder for its snapshots, on the console's machine.
    pub folder: String,
    pub verdict: StartVerdict,
    pub headline: Statement<StartHeadline>,
    /// In the order in which their fixes must be applied. Empty if the verdict is `starts`.
    pub obstacles: Vec<StartObstacle>,
}

/// Whether ZooKeeper loads the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StartVerdict {
    Starts,
    /// It starts, but its snapshot lists other servers than that of another member.
    StartsWithConflict,
    /// It starts, but its tree lacks transactions, or may lack them.
    StartsWithLoss,
    DoesNotStart,
    /// The headline has the reason.
    Unknown,
}

/// One defect that prevents a start with all transactions, or as a member of the same ensemble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StartObstacle {
    /// The path of the file or folder that cause and fix refer to.
    pub file: String,
    pub cause: Statement<StartCause>,
    /// The fix if the other servers have a leader. `null` for a standalone server, or if `fix` is the best for members too.
    pub member_fix: Option<Statement<StartFix>>,
    /// The fix if this is the only server.
    pub fix: Statement<StartFix>,
    /// The last transaction before a loss. `null` if this obstacle loses nothing, or everything.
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
        /// The `dataLogDir` was opened too.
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
        /// The largest record. The path is that of its largest part, or one ephemeral znode of the session that it closes.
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
        /// The ids in `/zookeeper/config` of this snapshot, and of another member's.
        ServersDiffer {
            servers: Excerpt,
            other_snapshot: Verbatim,
            other_servers: Excerpt,
        },
    }
);

fact!(
    #[code(StartFixCode)]
    /// A change of an obstacle's file or of a setting. Offsets are in bytes, and assume that the earlier fixes were applied.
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
        /// `until` is excluded.
        RemoveBytes {
            from: u64,
            until: u64,
            is_lossless: bool,
        },
        /// A length of 0 removes the log.
        CutLog {
            length: u64,
            is_lossless: bool,
        },
        /// Like `cut_log`, and removes all later logs. `intact` counts the readable transactions that are lost.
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
    /// `None` unless it is known to be a problem.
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
