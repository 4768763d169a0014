//! What the snapshots and transaction logs of a data directory say, and how sure that is.

use serde::{Deserialize, Serialize};

#[cfg(feature = "facts")]
use crate::fact::Statement;
use crate::fact::fact;
use crate::redact::nothing_to_redact;
use crate::{Bytes, SessionId, Timestamp, ZnodePath, Zxid};

/// The moment that a revision of a data directory shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FilesInfo {
    /// The first moment that the console shows.
    pub from: Timestamp,
    /// The last one, which is "now" for this cluster.
    pub until: Timestamp,
    /// The last transaction in the shown tree.
    pub zxid: Zxid,
    pub certainty: Certainty,
}

/// Whether a replayed tree is the one that clients saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(strum::Display, strum::EnumIter)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Certainty {
    #[default]
    Exact,
    /// The leader's clock went back, so this time names more than one moment.
    TimeOccursTwice,
    /// The transaction was logged, but nothing shows that it was committed.
    NotConfirmed,
    /// The snapshot was written while the tree changed, and already has some later changes.
    Fuzzy,
    /// The tree differs from the digest that ZooKeeper logged.
    WrongDigest,
    /// Transactions are missing, or there is no snapshot to start from.
    Gap,
}

/// One transaction on the timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogMoment {
    pub zxid: Zxid,
    /// The highest time of the leader's clock up to this transaction.
    pub time: Timestamp,
}

/// The contents of the opened folders.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FilesSummary {
    /// The folders with snapshots or logs, on the console's machine.
    pub folders: Vec<String>,
    pub first: LogMoment,
    pub last: LogMoment,
    pub snapshots: u64,
    pub logs: u64,
    pub transactions: u64,
    /// The number of logged digests that were compared with the tree. 0 before ZooKeeper 3.6.
    pub digests_checked: u64,
    /// The number of those that differed.
    pub digests_wrong: u64,
    /// Everything that is not exact, including the gaps, in the order of zxids.
    pub uncertain: Vec<UncertainRange>,
    pub uncommitted: Vec<UncommittedRange>,
    pub damage: Vec<Damage>,
    pub clock_steps: Vec<ClockStep>,
}

fact!(
    #[code(FilesNoteCode)]
    /// One part of the summary of a data directory.
    pub enum FilesNote {
        Period {
            first: LogMoment,
            last: LogMoment,
            transactions: u64,
            logs: u64,
            snapshots: u64,
        },
        NoDigestChecked,
        DigestsMatch {
            checked: u64,
        },
        DigestsDiffer {
            checked: u64,
            wrong: u64,
        },
        NoGaps,
        Uncertain {
            range: UncertainRange,
        },
        Uncommitted {
            range: UncommittedRange,
        },
        Damaged {
            damage: Damage,
        },
        ClockWentBack {
            step: ClockStep,
        },
    }
);

nothing_to_redact!(
    ClockStep,
    Damage,
    LogMoment,
    UncertainRange,
    UncommittedRange
);

#[cfg(feature = "facts")]
impl FilesSummary {
    /// The period, the result of the digest check, and each doubt.
    pub fn notes(&self) -> Vec<Statement<FilesNote>> {
        let period = FilesNote::Period {
            first: self.first,
            last: self.last,
            transactions: self.transactions,
            logs: self.logs,
            snapshots: self.snapshots,
        };
        let digests = match (self.digests_checked, self.digests_wrong) {
            (0, _) => FilesNote::NoDigestChecked,
            (checked, 0) => FilesNote::DigestsMatch { checked },
            (checked, wrong) => FilesNote::DigestsDiffer { checked, wrong },
        };
        let mut notes = vec![period, digests];

        let is_gap = |range: &UncertainRange| range.certainty == Certainty::Gap;
        if !self.uncertain.iter().any(is_gap) {
            notes.push(FilesNote::NoGaps);
        }

        for &range in &self.uncertain {
            notes.push(FilesNote::Uncertain { range });
        }
        for &range in &self.uncommitted {
            notes.push(FilesNote::Uncommitted { range });
        }
        for damage in &self.damage {
            let damage = damage.clone();
            notes.push(FilesNote::Damaged { damage });
        }
        for &step in &self.clock_steps {
            notes.push(FilesNote::ClockWentBack { step });
        }
        Statement::all(notes)
    }
}

/// Moments with the same reason for doubt. Both ends are included; for a gap they are the transactions around it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UncertainRange {
    pub certainty: Certainty,
    pub from: LogMoment,
    pub until: LogMoment,
}

/// Transactions that a former leader logged, and that the next epoch began without. They are in no tree, list or total.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UncommittedRange {
    pub first: Zxid,
    pub last: Zxid,
}

/// A place from which a file cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Damage {
    pub file: String,
    /// In bytes. For a compressed snapshot, in its unpacked bytes.
    pub offset: u64,
    pub kind: DamageKind,
}

/// What is wrong with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DamageKind {
    /// It ends inside a record or before its seal, as a copy from a running server can.
    Cut,
    WrongChecksum,
    /// The bytes are not in ZooKeeper's format.
    Malformed,
    /// The operating system refused to read it.
    Unreadable,
}

/// The leader's clock went back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClockStep {
    /// The first transaction with the earlier time.
    pub zxid: Zxid,
    pub from: Timestamp,
    pub to: Timestamp,
}

/// What a transaction did to one znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    Created,
    DataSet,
    AclSet,
    /// The session of the change deleted it.
    Deleted,
    /// It was ephemeral, and its client closed the session.
    SessionClosed,
    /// It was ephemeral, and its session expired.
    SessionExpired,
    /// ZooKeeper removed an empty container or a znode whose TTL had passed.
    Removed,
}

/// A change of one znode. A multi or the end of a session makes several with the same zxid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LoggedChange {
    pub zxid: Zxid,
    pub time: Timestamp,
    /// The session that made it. 0 for ZooKeeper itself.
    pub session: SessionId,
    /// The name that this session has written into a lock, if it is known.
    pub client: Option<String>,
    pub kind: ChangeKind,
    pub path: ZnodePath,
    /// The size of the written data in bytes.
    pub size: u64,
    /// The first [`LoggedChange::DATA_BYTES`] bytes of the earlier data. `null` if there was none, or it is unknown or masked.
    pub before: Option<Bytes>,
    /// The same for the written data.
    pub after: Option<Bytes>,
}

/// Changes, the newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangePage {
    pub items: Vec<LoggedChange>,
    /// The parameter `before` of the next page. A page never ends inside a transaction.
    pub next: Option<Zxid>,
}

/// How changes are summed up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TotalsBy {
    #[default]
    Path,
    Session,
    /// Failed writes by ZooKeeper's error code.
    Error,
}

/// The sum of the changes with one path, session or error.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Total {
    pub path: Option<ZnodePath>,
    pub session: Option<SessionId>,
    /// ZooKeeper's code, such as -110 for a znode that exists.
    pub error: Option<i32>,
    /// The number of changes, or of failed writes.
    pub writes: u64,
    pub created: u64,
    pub deleted: u64,
    /// The size of all written data.
    pub bytes: u64,
}

/// The deletion of a znode with everything below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Deletion {
    pub path: ZnodePath,
    /// The session that deleted the znode itself.
    pub session: SessionId,
    /// The last transaction before the first of the deletes. An export at it has the whole subtree.
    pub before: LogMoment,
    /// The delete of the znode itself.
    pub last: LogMoment,
    /// The number of deleted znodes.
    pub znodes: u64,
}

impl ChangeKind {
    pub fn is_deletion(self) -> bool {
        !matches!(self, Self::Created | Self::DataSet | Self::AclSet)
    }
}

impl LoggedChange {
    /// The maximum length of `before` and `after`.
    pub const DATA_BYTES: usize = 4096;
}

nothing_to_redact!(Certainty);
