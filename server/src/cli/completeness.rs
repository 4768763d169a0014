//! Decides the last line and the exit code of a command that may leave znodes out. An incomplete
//! result is a failure, so that `copy … && delete …` cannot lose znodes. Also has the flag with
//! which a user accepts that items are reordered.

use clap::Args;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::{Effect, OperationPlan, Warning};
use zooscope_protocol::tree::item_counts::UndecidedItems;

use super::Failure;
use super::terminal::Tone;

#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct CompletenessFlag {
    /// Exit with 0 even if znodes are left out.
    #[arg(long)]
    pub(super) allow_incomplete: bool,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct OrderFlag {
    /// Write items even if new ones will come before them, because a sequence counter stays too
    /// low.
    #[arg(long)]
    pub(super) allow_reorder: bool,
}

/// The counts of the znodes that are left out of a result, by reason.
#[derive(Debug, Default)]
pub(super) struct Omissions {
    /// The number of znodes that were left out. Only this count, `subtrees` and `undecided` make
    /// the result incomplete.
    pub(super) missing: u64,
    /// The number of left-out subtrees. It is unknown how many znodes they contain.
    pub(super) subtrees: u64,
    pub(super) undecided: UndecidedItems,
    pub(super) ephemerals: u64,
    pub(super) lock_members: u64,
}

impl Omissions {
    pub(super) fn of_plan(plan: &OperationPlan) -> Self {
        // The warning names one subtree, and `more` counts the others.
        let subtrees = plan
            .warnings
            .iter()
            .find_map(|warning| match warning.fact()? {
                Warning::SubtreesLeftOut { more, .. } => Some(u64::from(*more) + 1),
                _ => None,
            });
        let subtrees = subtrees.unwrap_or(0);
        let items = plan.job().and_then(|job| job.items.as_deref());

        let mut omissions = Self {
            // The plan counts each left-out subtree as one excluded znode, which must not be
            // reported twice.
            missing: u64::from(plan.excluded_count()).saturating_sub(subtrees),
            subtrees,
            undecided: items.map(|items| items.undecided).unwrap_or_default(),
            ..Self::default()
        };

        for effect in &plan.effects {
            match effect.fact() {
                Some(Effect::EphemeralsStay { count }) => omissions.ephemerals += u64::from(*count),
                Some(Effect::LockMembersStay { count, .. }) => {
                    omissions.lock_members += u64::from(*count);
                }
                _ => {}
            }
        }
        omissions
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_complete() && self.ephemerals + self.lock_members == 0
    }

    fn is_complete(&self) -> bool {
        self.missing + self.subtrees == 0 && self.undecided.total() == 0
    }

    /// Returns a line such as `Done: 5 of 5, 1 ephemeral znode stays behind`. Fails with this line
    /// if znodes are missing, unless the flag allows that.
    pub(super) fn last_line(
        &self,
        result: &str,
        flag: CompletenessFlag,
    ) -> Result<String, Failure> {
        let counts = [
            (self.missing, "znode is left out", "znodes are left out"),
            (
                self.subtrees,
                "subtree is left out",
                "subtrees are left out",
            ),
            (
                self.ephemerals,
                "ephemeral znode stays behind",
                "ephemeral znodes stay behind",
            ),
            (
                self.lock_members,
                "member of a lock stays behind",
                "members of locks stay behind",
            ),
        ];

        let mut line = result.to_owned();
        for (count, one, many) in counts.into_iter().filter(|(count, ..)| *count > 0) {
            line += &format!(", {count} {}", if count == 1 { one } else { many });
        }
        if let Some(undecided) = undecided_phrase(self.undecided) {
            line += &format!(", {undecided}");
        }

        if self.is_complete() {
            Ok(format!("{}: {line}.", Tone::Good.paint("Done")))
        } else if flag.allow_incomplete {
            Ok(format!("{}: {line}.", Tone::Warning.paint("Incomplete")))
        } else {
            Err(Failure::incomplete(format!("incomplete: {line}")))
        }
    }
}

/// Returns a phrase such as `3 undecided (3 items with unreadable data)`, or `None` if the filter
/// has decided on all items.
pub(super) fn undecided_phrase(undecided: UndecidedItems) -> Option<String> {
    let total = undecided.total();
    (total > 0).then(|| format!("{total} undecided ({})", undecided.phrases().join(", ")))
}

/// Appends `reference`, the ID with which the result can be undone, to the last line or to the
/// message of the failure.
pub(super) fn with_reference(
    line: Result<String, Failure>,
    reference: &str,
) -> Result<String, Failure> {
    match line {
        Ok(line) => Ok(format!("{line} {reference}")),
        Err(failure) => Err(Failure {
            message: format!("{}. {reference}", failure.message),
            ..failure
        }),
    }
}

/// Adds to a refusal the flag that overrides it, if there is one.
pub(super) fn with_accepting_flag(failure: Failure) -> Failure {
    let flag = match failure.refusal {
        Some(RefusalCode::WouldMerge) => "--merge-items",
        Some(RefusalCode::WouldReorder) => "--allow-reorder",
        _ => return failure,
    };

    Failure {
        message: format!("{}; {flag} accepts this", failure.message),
        ..failure
    }
}
