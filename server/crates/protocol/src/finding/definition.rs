//! The trait that keeps everything about one finding in one place.

use super::profile::Profile;
use crate::Timestamp;
use crate::finding::summary::Summary;

/// Implemented by the struct with the evidence of a finding. It has no defaults, so a new finding must answer every question.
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

    /// The current facts in at most 25 words, without advice. One sentence as a `String` is enough.
    fn summary(&self) -> impl Into<Summary>;

    /// What happened, once the problem has ended.
    fn past(&self) -> Past;

    /// The name of the client, item or server that causes it. A client that merely waits is no blocker.
    fn blocker(&self) -> Option<String>;

    /// When the fault began, if the evidence tells.
    fn began(&self) -> Option<Timestamp>;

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

/// The texts of a problem that has ended. They have no running clock and give no advice.
pub(super) struct Past {
    pub(super) sentence: String,
    pub(super) summary: Summary,
}

impl Past {
    /// A sentence that is short enough to be its own summary.
    pub(super) fn brief(sentence: String) -> Self {
        Self {
            summary: sentence.clone().into(),
            sentence,
        }
    }
}
