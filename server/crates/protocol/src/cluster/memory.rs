//! The console's memory limit, and the sizes of a tree that does not fit into it.

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::{Timestamp, ZnodePath};

/// The memory of the whole console, with all its clusters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemoryUse {
    /// The resident set. `None` if the system does not report it.
    pub used_bytes: Option<u64>,
    /// The memory limit. `None` if none is configured and the system reports none.
    pub limit: Option<MemoryLimit>,
}

/// The lowest of the limits that the console knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemoryLimit {
    pub bytes: u64,
    pub source: LimitSource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LimitSource {
    /// The limit is the setting `limits.memory_mib`.
    Setting,
    /// The control group of a container or a service.
    Container,
    /// All memory of the machine.
    Machine,
}

/// What the console knows about a tree that does not fit into its memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Oversize {
    /// The console reads the tree once more, and keeps only its sizes.
    Measuring {
        /// The number of znodes that the console has read so far.
        znodes: u64,
    },
    Measured {
        sizes: Box<TreeSizes>,
    },
    /// The sizes and patterns are withheld, because they would reveal znodes that are hidden from
    /// the caller.
    Withheld,
}

/// The result of a measurement. Subtrees that are left out already are not included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TreeSizes {
    pub measured_at: Timestamp,
    pub limit: MemoryLimit,
    /// The part of the memory limit that is available for this tree.
    pub room_bytes: u64,
    /// A memory limit under which the whole tree would fit, with room to grow.
    pub sufficient_limit_bytes: u64,
    pub total: SubtreeSize,
    /// The largest subtrees, in descending order. One subtree may be inside another.
    pub largest: Vec<LargeSubtree>,
    /// The patterns of subtrees to leave out so that the rest of the tree fits. Empty if the
    /// console has found no such patterns.
    pub suggestion: Vec<SuggestedPattern>,
}

/// Totals of the znodes below one or more directories.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SubtreeSize {
    pub znodes: u64,
    /// An estimate of the memory that these znodes need in the console.
    pub memory_bytes: u64,
    /// The number of locks, elections and queues. Those without members cannot be recognised and
    /// are not counted.
    pub locks: u64,
    pub ephemerals: u64,
    /// The znodes in directories that are too large to list. They count in `znodes` and
    /// `memory_bytes`, but nothing else is known about them or their children. Unless this is 0,
    /// the other totals are lower bounds.
    pub unlisted: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LargeSubtree {
    pub path: ZnodePath,
    pub size: SubtreeSize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SuggestedPattern {
    /// A pattern in the syntax of `leave_out`.
    pub pattern: String,
    /// The size of what this pattern excludes beyond the earlier patterns.
    pub size: SubtreeSize,
    /// Whether the pattern may also match small directories that the measurement did not keep track
    /// of. `size` is then a lower bound.
    pub may_match_more: bool,
    /// Whether the small directories of `may_match_more` contain locks.
    pub may_match_more_locks: bool,
}

/// The body that accepts a suggestion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AcceptedPatterns {
    /// All patterns of the suggestion, in its order.
    pub patterns: Vec<String>,
}

already_restricted!(Oversize);

impl Oversize {
    /// Returns the patterns of the suggestion, or an empty list if there is no suggestion.
    pub fn suggested_patterns(&self) -> Vec<String> {
        let Self::Measured { sizes } = self else {
            return Vec::new();
        };

        let suggestion = sizes.suggestion.iter();
        suggestion.map(|row| row.pattern.clone()).collect()
    }
}

impl TreeSizes {
    /// Returns the memory that the tree would still need with the suggested subtrees left out.
    pub fn remaining_bytes(&self) -> u64 {
        let saved = self.suggestion.iter().map(|row| row.size.memory_bytes);
        self.total.memory_bytes.saturating_sub(saved.sum())
    }
}

impl SubtreeSize {
    pub fn add(&mut self, other: Self) {
        self.znodes += other.znodes;
        self.memory_bytes += other.memory_bytes;
        self.locks += other.locks;
        self.ephemerals += other.ephemerals;
        self.unlisted += other.unlisted;
    }

    pub fn subtract(&mut self, part: Self) {
        self.znodes = self.znodes.saturating_sub(part.znodes);
        self.memory_bytes = self.memory_bytes.saturating_sub(part.memory_bytes);
        self.locks = self.locks.saturating_sub(part.locks);
        self.ephemerals = self.ephemerals.saturating_sub(part.ephemerals);
        self.unlisted = self.unlisted.saturating_sub(part.unlisted);
    }
}
