//! The trait that keeps everything about one finding in one place.

use super::profile::Profile;
use crate::Timestamp;
use crate::finding::summary::Summary;

/// The definition of one type of finding, implemented by the struct that holds its evidence.
///
/// The evidence contains start times and rounded numbers, so that it does not change every second.
/// The evidence is redacted before any of these methods is called.
pub(super) trait FindingType: Sized {
    const PROFILE: Profile;
    const NAMES: Names;
    /// Explains when the finding is reported, and what its consequences are.
    const MEANING: &str;
    /// What an operator should do, the safest way first.
    const FIX: &str;

    /// Returns a text that says who is doing what, what the consequence is, and what to do about
    /// it.
    fn sentence(&self) -> String;

    /// Returns the facts in at most 25 words, without advice. An implementation can simply return
    /// one sentence as a `String`.
    ///
    /// A summary in the past tense says what happened, and contains no running clock.
    fn summary(&self, tense: Tense) -> impl Into<Summary>;

    /// Returns what happened. Override this only if the past tense of the summary is not the right
    /// wording.
    fn past_sentence(&self) -> Option<String> {
        None
    }

    /// Returns the name of the client, item or server that causes the problem. A client that only
    /// waits does not count as a blocker.
    fn blocker(&self) -> Option<String> {
        None
    }

    /// Returns when the fault began, if the evidence shows that.
    fn began(&self) -> Option<Timestamp> {
        None
    }

    /// Returns one example for each form that the finding's texts can take. The snapshot tests list
    /// these texts.
    #[cfg(test)]
    fn examples() -> Vec<Self>;
}

/// The names that screens use for a type of problem. The names start in lower case, except for
/// proper nouns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Names {
    /// The name for titles and counts, in at most six words.
    pub singular: &'static str,
    pub plural: &'static str,
    /// The label that is shown beside the affected contender or queue, such as `held too long`.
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
