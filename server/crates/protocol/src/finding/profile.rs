//! How a finding is ranked, when it can appear, and what ends it.

use serde::{Deserialize, Serialize};

/// The properties that all findings with the same code share, apart from their texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Profile {
    pub role: FindingRole,
    pub evidence: Evidence,
    /// The fix that ends the problem, usually an action on the first znode of the evidence. If a
    /// lock has a known blockage, that blockage is fixed first, regardless of this field.
    pub fix: Option<FixKind>,
    /// The figure that a page highlights in the finding's colour.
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
    /// ZooKeeper serves no client. The finding outranks all others.
    Outage,
    /// The finding explains the waits at all locks in the deadlock, and outranks every other fault
    /// of a lock or queue.
    Deadlock,
    /// The finding explains why a lock or queue makes no progress, so it is the main finding of
    /// that lock or queue.
    ExplainsStall,
    /// A holder keeps its lock. The finding takes precedence over the findings about waits at that
    /// lock.
    Hold,
    /// A lock does not change hands, for an unknown reason.
    Wait,
    /// Every busy lock has this finding now and then. At the severity `info` it does not count as a
    /// problem.
    Routine,
    /// The clients that seem to hold the lock may not be its holders.
    DoubtsHolders,
    /// A server is unavailable. The finding is the main finding of that server.
    LostServer,
    /// The finding is grouped under the finding of a lost server, if there is one.
    FollowsLostServer,
    /// The finding is ranked by its severity alone.
    Fault,
}

/// The data from which a finding is detected. That data determines how long the finding takes to
/// reappear after an interruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The current state of the znodes.
    Tree,
    /// The changes of the znodes since the console started. They must be observed for as long as
    /// the threshold says.
    Changes(Threshold),
    /// A single event that the console has seen, and that nothing shows again later. The model
    /// reports it for an hour. Its incident remembers it for longer, also across a restart.
    Event,
    /// The servers' lists of sessions and connections.
    Sessions,
    /// The servers' lists of watches.
    Watches,
    /// The samples of the ensemble, which are taken even while the mirror is not live. The value is
    /// the health check that fails because of the finding, if any.
    Ensemble(Option<CheckTopic>),
}

/// A health check of the ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum CheckTopic {
    /// Every member serves, keeps up with the leader, and has the same version. None is seen to
    /// have a different tree.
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
    /// All health checks, in the order in which screens list them.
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
    /// This threshold has no configuration key, and is always two minutes.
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

/// The `type` of an action, `dismiss` (see [`DismissRequest`]), or `park`: a `dead_letter` job for
/// the newest items of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FixKind {
    Release,
    Fix,
    DeadLetter,
    GiveBack,
    Dismiss,
    Park,
}
