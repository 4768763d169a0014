//! How a finding is ranked, when it can appear, and what ends it.

use serde::{Deserialize, Serialize};

/// What is the same for all findings with one code, apart from their texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Profile {
    pub role: FindingRole,
    pub evidence: Evidence,
    /// What ends it: mostly an action on the first znode of its evidence. A lock's known blockage is fixed first, whatever this says.
    pub fix: Option<FixKind>,
    /// The figure on a page that takes its colour.
    pub figure: Option<Figure>,
}

impl Profile {
    /// The profile of a finding that has no fix, and colours no figure.
    pub(super) const fn new(role: FindingRole, evidence: Evidence) -> Self {
        Self {
            role,
            evidence,
            fix: None,
            figure: None,
        }
    }

    pub(super) const fn with_fix(mut self, fix: FixKind) -> Self {
        self.fix = Some(fix);
        self
    }

    pub(super) const fn with_figure(mut self, figure: Figure) -> Self {
        self.figure = Some(figure);
        self
    }
}

/// The part that a finding plays when findings are grouped and ranked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingRole {
    /// ZooKeeper serves no client. It outranks everything.
    Outage,
    /// It explains the waits at all its locks, and outranks every other fault of a lock or queue.
    Deadlock,
    /// It says why a lock or queue does not move, so it leads the findings there.
    ExplainsStall,
    /// A holder keeps its lock. It leads the waits at that lock.
    Hold,
    /// A lock does not move, for an unknown reason.
    Wait,
    /// Every busy lock has it now and then. As an info it is no problem.
    Routine,
    /// The clients that seem to hold the lock may not be its holders.
    DoubtsHolders,
    /// A server is out. It leads the findings of that server.
    LostServer,
    /// It belongs to a lost server, if there is one.
    FollowsLostServer,
    /// It is ranked by its severity alone.
    Fault,
}

/// The source of a finding. It decides how long the finding needs to appear again after an interruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The znodes as they are.
    Tree,
    /// How the znodes have changed since the console's start, for as long as a threshold says.
    Changes(Threshold),
    /// The servers' lists of sessions and connections.
    Sessions,
    /// The servers' lists of watches.
    Watches,
    /// The samples of the ensemble, which continue while the mirror is not live. With the health check that it fails, if any.
    Ensemble(Option<CheckTopic>),
}

/// A health check of the ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum CheckTopic {
    /// Every member serves, keeps up with the leader, and has the same version. None is seen to have a different tree.
    Servers,
    OneEnsemble,
    WriteSpeed,
    /// Requests neither pile up nor are throttled.
    Load,
    ConnectionLimit,
    OpenFiles,
    SessionExpiry,
    ZxidCounter,
    DiskGrowth,
    /// Directories list their ephemeral znodes.
    Listings,
}

impl CheckTopic {
    /// In the order in which screens list them.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;
}

/// A key of `[thresholds]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threshold {
    Abandoned,
    Growing,
    Held,
    LeaderChanges,
    Outage,
    /// It has no key, and is always two minutes.
    Overload,
    Queue,
    Returns,
    Wedged,
}

/// A duration that lists show for each lock or queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    TimeHeld,
    LongestWait,
    OldestItem,
}

/// The `type` of an action, or `dismiss`: see [`DismissRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FixKind {
    Release,
    Fix,
    DeadLetter,
    GiveBack,
    Dismiss,
}
