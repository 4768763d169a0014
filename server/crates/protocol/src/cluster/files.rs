//! The contents of a data directory's snapshots and transaction logs, and how reliable they are.

use serde::{Deserialize, Serialize};

use crate::access::redact::nothing_to_redact;
#[cfg(feature = "facts")]
use crate::fact::Statement;
use crate::fact::fact;
use crate::{Bytes, SessionId, Timestamp, ZnodePath, Zxid};

/// The moment that a revision of a data directory shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesInfo {
    /// The first moment that the console shows.
    pub from: Timestamp,
    /// The last moment that the console shows, which counts as "now" for this cluster.
    pub until: Timestamp,
    /// The last transaction in the shown tree.
    pub zxid: Zxid,
    pub certainty: Certainty,
    /// Whether the files end in a gap, and `until` is the last good moment before it. Later changes
    /// are listed, but the tree cannot be shown for them.
    pub ends_before_gap: bool,
    /// The earliest time for which timelines and problems are computed.
    pub computed_from: Timestamp,
    /// Whether ZooKeeper would refuse to start from one of the folders or lose transactions, or the
    /// members disagree.
    pub has_start_problem: bool,
}

/// How far the console has read a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Opening {
    pub stage: OpeningStage,
    /// The progress of the current stage, in percent.
    pub percent: u8,
    /// The estimated time until the current stage ends.
    pub seconds_left: Option<u32>,
    /// Why the stage has stopped for good.
    pub error: Option<String>,
}

/// The stages of reading a data directory, in the order in which they run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OpeningStage {
    /// The newest snapshot and its logs are read. There is no tree yet.
    NewestFiles,
    /// Earlier moments, changes and digests are still missing.
    OlderFiles,
    /// Earlier timelines and problems are still missing.
    Timelines,
}

impl From<OpeningStage> for Opening {
    fn from(stage: OpeningStage) -> Self {
        Self {
            stage,
            percent: 0,
            seconds_left: None,
            error: None,
        }
    }
}

/// Whether a replayed tree is the one that clients saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
    /// The tree may have changed while the snapshot was written, so it may have some later changes.
    Fuzzy,
    /// The tree differs from the digest that ZooKeeper logged.
    WrongDigest,
    /// Transactions are missing, or there is no snapshot to start from.
    Gap,
}

impl Certainty {
    /// Returns a short label for a badge, or to show next to a time.
    pub fn label(self) -> &'static str {
        match self {
            Self::Exact => "exact",
            Self::TimeOccursTwice => "time occurs twice",
            Self::NotConfirmed => "not confirmed",
            Self::Fuzzy => "inside a fuzzy snapshot",
            Self::WrongDigest => "wrong digest",
            Self::Gap => "in a gap",
        }
    }

    /// What this means for the shown tree, as a sentence.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Exact => "The tree is as clients saw it.",
            Self::TimeOccursTwice => {
                "This time occurs twice, because the leader's clock went back. Only a zxid is unambiguous."
            }
            Self::NotConfirmed => "The last changes were logged, but perhaps never committed.",
            Self::Fuzzy => {
                "The tree may include later changes, made while the snapshot was being written."
            }
            Self::WrongDigest => "The tree differs from ZooKeeper's digest, so it may be wrong.",
            Self::Gap => "Transactions are missing at this point, so the tree is unknown.",
        }
    }
}

/// One transaction on the timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogMoment {
    pub zxid: Zxid,
    /// The latest time that the leader's clock showed up to this transaction.
    pub time: Timestamp,
}

/// The contents of the opened folders.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesSummary {
    /// The folders with snapshots or logs, on the console's machine.
    pub folders: Vec<String>,
    pub first: LogMoment,
    pub last: LogMoment,
    pub snapshots: u64,
    pub logs: u64,
    /// The disk space that the snapshots use.
    pub snapshot_bytes: u64,
    /// The disk space that the logs use. They are sparse files, so their length can be much
    /// greater.
    pub log_bytes: u64,
    /// Whether only some files were read. The period and the following fields then describe only
    /// the files that were read.
    pub is_partial: bool,
    pub transactions: u64,
    /// The number of logged digests that were compared with the tree. 0 before ZooKeeper 3.6.
    pub digests_checked: u64,
    /// The number of logged digests that differed from the tree.
    pub digests_wrong: u64,
    /// The ranges in which the tree is not exact, including gaps, sorted by zxid.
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
        SizeOnDisk {
            log_bytes: u64,
            snapshot_bytes: u64,
        },
        PartlyRead,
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
        /// A placeholder for further notes of the same kind as the previous note.
        Repeated {
            count: u64,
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
    /// Returns notes on the period of the files, the result of the digest check, and each reason to
    /// doubt the data.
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
        let size = FilesNote::SizeOnDisk {
            log_bytes: self.log_bytes,
            snapshot_bytes: self.snapshot_bytes,
        };
        let mut notes = vec![period, size, digests];

        let is_gap = |range: &UncertainRange| range.certainty == Certainty::Gap;
        if self.is_partial {
            notes.push(FilesNote::PartlyRead);
        } else if !self.uncertain.iter().any(is_gap) {
            notes.push(FilesNote::NoGaps);
        }

        for certainty in <Certainty as strum::IntoEnumIterator>::iter() {
            notes.extend(self.uncertain_notes(certainty));
        }
        notes.extend(sum_up(
            self.uncommitted
                .iter()
                .map(|&range| FilesNote::Uncommitted { range }),
        ));
        notes.extend(self.damage_notes());
        notes.extend(sum_up(
            self.clock_steps
                .iter()
                .map(|&step| FilesNote::ClockWentBack { step }),
        ));
        Statement::all(notes)
    }

    /// Returns the notes about damaged files and gaps.
    pub fn warnings(&self) -> Vec<Statement<FilesNote>> {
        Statement::all([self.damage_notes(), self.uncertain_notes(Certainty::Gap)].concat())
    }

    fn damage_notes(&self) -> Vec<FilesNote> {
        sum_up(
            self.damage
                .iter()
                .cloned()
                .map(|damage| FilesNote::Damaged { damage }),
        )
    }

    fn uncertain_notes(&self, certainty: Certainty) -> Vec<FilesNote> {
        let ranges = self
            .uncertain
            .iter()
            .filter(|range| range.certainty == certainty);
        sum_up(ranges.map(|&range| FilesNote::Uncertain { range }))
    }
}

/// The maximum number of listed warnings of one kind. Further warnings are only counted.
pub const MAX_SIMILAR_WARNINGS: usize = 5;

#[cfg(feature = "facts")]
fn sum_up(mut similar: impl Iterator<Item = FilesNote>) -> Vec<FilesNote> {
    let mut notes: Vec<_> = similar.by_ref().take(MAX_SIMILAR_WARNINGS).collect();

    let count = similar.count() as u64;
    notes.extend((count > 0).then_some(FilesNote::Repeated { count }));
    notes
}

/// A range of transactions that are uncertain for the same reason. Both ends are inclusive. For a
/// gap, the ends are the transactions before and after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UncertainRange {
    pub certainty: Certainty,
    pub from: LogMoment,
    pub until: LogMoment,
}

/// Transactions that a former leader logged, but that the next epoch discarded. They do not appear
/// in any tree, list or total.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UncommittedRange {
    pub first: Zxid,
    pub last: Zxid,
}

/// The position in a file beyond which it cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Damage {
    pub file: String,
    /// The position in bytes. For a compressed snapshot, it refers to the uncompressed data.
    pub offset: u64,
    pub kind: DamageKind,
}

/// What is wrong with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DamageKind {
    /// The file ends inside a record or before its final checksum, which can happen in a copy from
    /// a running server.
    Cut,
    WrongChecksum,
    /// The bytes are not in ZooKeeper's format.
    Malformed,
    /// The operating system refused to read the file.
    Unreadable,
}

/// The leader's clock went back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClockStep {
    /// The first transaction with the earlier time.
    pub zxid: Zxid,
    pub from: Timestamp,
    pub to: Timestamp,
}

/// What a transaction did to one znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    Created,
    DataSet,
    AclSet,
    /// The znode was deleted by the session that made this change.
    Deleted,
    /// The znode was ephemeral, and its client closed the session.
    SessionClosed,
    /// The znode was ephemeral, and its session expired.
    SessionExpired,
    /// ZooKeeper removed an empty container or a znode whose TTL had passed.
    Removed,
}

/// A change of one znode. A multi or the end of a session causes several changes with the same
/// zxid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoggedChange {
    pub zxid: Zxid,
    pub time: Timestamp,
    /// The session that made the change. 0 stands for ZooKeeper itself.
    pub session: SessionId,
    /// The name that this session has written into a lock, if it is known.
    pub client: Option<String>,
    pub kind: ChangeKind,
    pub path: ZnodePath,
    /// The size of the written data in bytes.
    pub size: u64,
    /// The first [`LoggedChange::DATA_BYTES`] bytes of the earlier data. `null` if there was none,
    /// or it is unknown or masked.
    pub before: Option<Bytes>,
    /// The first [`LoggedChange::DATA_BYTES`] bytes of the written data. `null` if there is none,
    /// or it is unknown or masked.
    pub after: Option<Bytes>,
}

/// Changes, the newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangePage {
    pub items: Vec<LoggedChange>,
    /// The parameter `before` of the next page. A page never ends inside a transaction.
    pub next: Option<Zxid>,
}

/// How changes are summed up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Total {
    pub path: Option<ZnodePath>,
    pub session: Option<SessionId>,
    /// The name that this session has written into a lock, if it is known.
    pub client: Option<String>,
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
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Deletion {
    pub path: ZnodePath,
    /// The session that deleted the znode itself.
    pub session: SessionId,
    /// The name that this session has written into a lock, if it is known.
    pub client: Option<String>,
    /// The last transaction before the deletion began. An export at this transaction contains all
    /// deleted znodes.
    pub before: LogMoment,
    /// How reliable the tree at `before` is.
    pub certainty: Certainty,
    /// The time of the first of the deletes.
    pub first_time: Timestamp,
    /// The transaction that deleted the root of the subtree.
    pub last: LogMoment,
    /// The number of deleted znodes.
    pub znodes: u64,
    /// Set if the subtree shrank in the hour before `before`, for example by a first attempt to
    /// delete it.
    pub peak: Option<SubtreePeak>,
}

/// The last moment at which a subtree had the most persistent znodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SubtreePeak {
    /// The transaction to export.
    pub zxid: Zxid,
    /// The time of the delete that followed.
    pub until: Timestamp,
    /// How many more znodes the subtree had at its peak than when its deletion began.
    pub more_znodes: u64,
}

/// An overview of all logged changes. Each list has at most 50 rows, the largest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesActivity {
    /// The start of the first bar.
    pub from: Timestamp,
    pub bar_ms: u64,
    /// The number of changes in each interval.
    pub bars: Vec<u64>,
    /// The subtrees of at least two znodes that clients have deleted.
    pub deletions: Vec<Deletion>,
    /// The number of deleted subtrees, regardless of the limit of 50 rows.
    pub deletion_count: u64,
    pub growth: Vec<Growth>,
    /// The totals of the changes, grouped by session.
    pub writers: Vec<Total>,
}

/// How much a subtree has grown, including its root. The subtree is a child of `/`, or a grandchild
/// if a few grandchildren account for nearly all the growth. The subtrees of different rows don't
/// overlap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Growth {
    pub path: ZnodePath,
    pub znodes: i64,
    /// The growth of the data in bytes, without the changes whose earlier data is unknown.
    pub bytes: i64,
    /// The value of `znodes` at the start and after each bar.
    pub trend: Vec<i64>,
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
