//! The sentences that describe the contents of a data directory, and what is uncertain about them.

use super::{Wording, counted};
use crate::cluster::files::{
    ChangeKind, ClockStep, Damage, DamageKind, FilesNote, OpeningStage, UncertainRange,
    UncommittedRange,
};
use crate::cluster::startup::{StartCheck, StartObstacle};
use crate::text::size::format_size;

impl OpeningStage {
    /// Returns the name of the stage for a progress bar.
    pub fn label(self) -> &'static str {
        match self {
            Self::NewestFiles => "Reading the newest files",
            Self::OlderFiles => "Reading the older files",
            Self::Timelines => "Computing timelines",
        }
    }
}

impl ChangeKind {
    /// Returns the label for a row in a list of changes.
    pub fn label(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::DataSet => "data set",
            Self::AclSet => "ACL set",
            Self::Deleted => "deleted",
            Self::SessionClosed => "deleted: session closed",
            Self::SessionExpired => "deleted: session expired",
            Self::Removed => "removed by ZooKeeper",
        }
    }
}

impl Wording for FilesNote {
    fn sentence(&self) -> String {
        match self {
            Self::Period {
                first,
                last,
                transactions,
                logs,
                snapshots,
            } => format!(
                "{} from {:#} (zxid {:#x}) to {:#} (zxid {:#x}), in {} and {}.",
                counted(*transactions, "transaction"),
                first.time,
                first.zxid.0,
                last.time,
                last.zxid.0,
                counted(*logs, "log"),
                counted(*snapshots, "snapshot"),
            ),
            Self::SizeOnDisk {
                log_bytes,
                snapshot_bytes,
            } => format!(
                "Size on disk: {} of logs and {} of snapshots.",
                format_size(*log_bytes),
                format_size(*snapshot_bytes)
            ),
            Self::PartlyRead => "The files outside this period have not been read.".into(),
            Self::Repeated { count } => {
                format!("And {} of this kind.", counted(*count, "more warning"))
            }
            Self::NoDigestChecked => "No digest could be checked.".into(),
            Self::DigestsMatch { checked } => {
                format!("The tree matches {}.", counted(*checked, "logged digest"))
            }
            Self::DigestsDiffer { checked, wrong } => format!(
                "The tree differs from {wrong} of {}.",
                counted(*checked, "logged digest")
            ),
            Self::NoGaps => "There are no gaps.".into(),
            Self::Uncertain { range } => range.sentence(),
            Self::Uncommitted { range } => range.sentence(),
            Self::Damaged { damage } => damage.sentence(),
            Self::ClockWentBack { step } => step.sentence(),
        }
    }
}

impl Wording for UncertainRange {
    fn sentence(&self) -> String {
        let [from, until] = [&self.from, &self.until]
            .map(|moment| format!("{:#} (zxid {:#x})", moment.time, moment.zxid.0));
        let range = if from == until {
            format!("At {from}")
        } else {
            format!("From {from} to {until}")
        };

        let certainty = self.certainty;
        format!(
            "{range}: {}. {}",
            certainty.label(),
            certainty.explanation()
        )
    }
}

impl Wording for UncommittedRange {
    fn sentence(&self) -> String {
        format!(
            "The transactions from {:#x} to {:#x} were never committed, and are left out.",
            self.first.0, self.last.0
        )
    }
}

impl Wording for Damage {
    fn sentence(&self) -> String {
        let defect = match self.kind {
            DamageKind::Cut => "is cut off",
            DamageKind::WrongChecksum => "has a wrong checksum",
            DamageKind::Malformed => "is malformed",
            DamageKind::Unreadable => "cannot be read",
        };
        format!("{} {defect} at offset {}.", self.file, self.offset)
    }
}

impl Wording for ClockStep {
    fn sentence(&self) -> String {
        format!(
            "The leader's clock went back from {} to {} at zxid {:#x}.",
            self.from, self.to, self.zxid.0
        )
    }
}

impl StartCheck {
    /// Returns the whole result of the check as paragraphs for a terminal.
    pub fn paragraphs(&self) -> Vec<String> {
        let entries = self.obstacles.iter().flat_map(StartObstacle::entries);
        let details = entries.map(|(title, text)| format!("{title}: {text}"));
        [
            self.headline.to_string(),
            format!("Folder: {}", self.folder),
        ]
        .into_iter()
        .chain(details)
        .collect()
    }
}

impl StartObstacle {
    /// The cause and the fixes, each with its title.
    pub fn entries(&self) -> Vec<(String, String)> {
        let mut entries = vec![(format!("Cause, in {}", self.file), self.cause.to_string())];
        let mut title = "Fix";

        if let Some(fix) = &self.member_fix {
            entries.push((
                "Fix, if the other servers have a leader".to_owned(),
                fix.to_string(),
            ));
            title = "Fix, if this is the only server";
        }
        entries.push((title.to_owned(), self.fix.to_string()));
        entries
    }
}
