//! The trait that keeps everything about one finding in one place.

use super::profile::Profile;
use crate::Timestamp;
use crate::finding::summary::Summary;

/// Implemented by the struct with the evidence of a finding.
///
/// The evidence has start times and rounded numbers, so that it does not change every second. It is redacted before any of these
/// methods is called.
pub(super) trait FindingType: Sized {
    const PROFILE: Profile;
    const NAMES: Names;
    /// When it is reported, and what follows from it.
    const MEANING: &str;
    /// What an operator should do, the safest way first.
    const FIX: &str;

    /// Who is doing what, the consequence, and what to do about it.
    fn sentence(&self) -> String;

    /// The facts in at most 25 words, without advice. One sentence as a `String` is enough.
    ///
    /// In the past tense it tells what happened, and has no running clock.
    fn summary(&self, tense: Tense) -> impl Into<Summary>;

    /// What happened, if that needs other words than the summary in the past tense.
    fn past_sentence(&self) -> Option<String> {
        None
    }

    /// The name of the client, item or server that causes the problem. A client that merely waits is no blocker.
    fn blocker(&self) -> Option<String> {
        None
    }

    /// When the fault began, if the evidence tells.
    fn began(&self) -> Option<Timestamp> {
        None
    }

    /// One example for each form of its texts. The snapshots list them.
    #[cfg(test)]
    fn examples() -> Vec<Self>;
}

/// What screens call a type of problem. The names start in lower case, except for proper nouns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Names {
    /// At most six words, for titles and counts.
    pub singular: &'static str,
    pub plural: &'static str,
    /// Stands beside the affected contender or queue, such as `held too long`.
    pub label: &'static str,
}

/// Whether a text is about an open problem, or about one that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tense {
    Present,
    Past,
}

impl Tense {
    /// Chooses the form of a verb: `tense.pick("has", "had")`.
    pub(super) fn pick(self, present: &'static str, past: &'static str) -> &'static str {
        match self {
            Self::Present => present,
            Self::Past => past,
        }
    }
}
