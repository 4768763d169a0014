//! One table that says how each finding is ranked, when it can appear, and what ends it.

use serde::{Deserialize, Serialize};

use super::FindingCode;

/// The row of a finding in [`FindingCode::profile`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Profile {
    pub role: FindingRole,
    pub evidence: Evidence,
    /// What ends it: mostly an action on the first znode of its evidence. A lock's known blockage is fixed first, whatever this says.
    pub fix: Option<FixKind>,
    /// The figure on a page that takes its colour.
    pub figure: Option<Figure>,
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
    /// The servers' reports about sessions and watches.
    Reports,
    /// The samples of the ensemble, which continue while the mirror is not live.
    Ensemble,
}

/// A key of `[thresholds]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threshold {
    Abandoned,
    Growing,
    Held,
    LeaderChanges,
    Queue,
    Returns,
    Waiting,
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FixKind {
    Release,
    Fix,
    DeadLetter,
    GiveBack,
    Dismiss,
}

impl FindingCode {
    /// There is no default: a new finding compiles only when it has its row.
    #[rustfmt::skip]
    pub const fn profile(self) -> Profile {
        use FixKind::{DeadLetter, Dismiss, GiveBack, Release};
        use Evidence::{Changes, Ensemble, Reports, Tree};
        use Figure::{LongestWait, OldestItem, TimeHeld};
        use FindingRole::{Deadlock, DoubtsHolders, ExplainsStall, Fault, FollowsLostServer, Hold, LostServer, Outage, Routine, Wait};
        use Threshold::{Abandoned, Growing, Held, LeaderChanges, Queue, Returns, Waiting, Wedged};

        let (role, evidence, fix, figure) = match self {
            Self::Backlog =>                (Routine,           Changes(Queue),         None,             None),
            Self::BlockedQueue =>           (ExplainsStall,     Tree,                   None,             Some(OldestItem)),
            Self::BlockedSemaphore =>       (ExplainsStall,     Changes(Wedged),        None,             None),
            Self::ConnectionLimit =>        (Fault,             Ensemble,               None,             None),
            Self::ConsumerDisconnected =>   (Fault,             Reports,                Some(GiveBack),   None),
            Self::ContendersGiveUp =>       (Wait,              Changes(Held),          Some(Release),    None),
            Self::DeadMemberHasWork =>      (Fault,             Changes(Waiting),       None,             None),
            Self::Deadlock =>               (Deadlock,          Tree,                   Some(Release),    None),
            Self::EnsembleDown =>           (Outage,            Ensemble,               None,             None),
            Self::FilesRunOut =>            (Fault,             Ensemble,               None,             None),
            Self::FollowerLags =>           (Fault,             Ensemble,               None,             None),
            Self::ForeignChild =>           (DoubtsHolders,     Tree,                   None,             None),
            Self::GrowingName =>            (Fault,             Tree,                   None,             None),
            Self::HeldLong =>               (Hold,              Tree,                   Some(Release),    Some(TimeHeld)),
            Self::HeldLongOrElection =>     (Hold,              Tree,                   Some(Release),    Some(TimeHeld)),
            Self::Herd =>                   (Fault,             Reports,                None,             None),
            Self::HolderDisconnected =>     (Fault,             Reports,                None,             None),
            Self::HolderWaits =>            (DoubtsHolders,     Reports,                None,             None),
            Self::HolderWithoutSession =>   (ExplainsStall,     Reports,                None,             None),
            Self::InactiveMember =>         (Fault,             Changes(Abandoned),     None,             None),
            Self::JobBlocked =>             (Fault,             Changes(Queue),         None,             None),
            Self::LeaderFlapping =>         (ExplainsStall,     Changes(LeaderChanges), None,             None),
            Self::LeakedContender =>        (ExplainsStall,     Tree,                   None,             None),
            Self::LeaseEnded =>             (Fault,             Tree,                   None,             None),
            Self::LeaseValid =>             (Fault,             Tree,                   None,             None),
            Self::LeftOverDirectories =>    (Fault,             Tree,                   None,             None),
            Self::ListSize =>               (Fault,             Tree,                   None,             None),
            Self::MixedVersions =>          (Fault,             Ensemble,               None,             None),
            Self::NeverPurged =>            (Fault,             Ensemble,               None,             None),
            Self::NeverWakes =>             (ExplainsStall,     Reports,                None,             None),
            Self::NoConsumer =>             (Fault,             Changes(Queue),         None,             Some(OldestItem)),
            Self::NoLeader =>               (Fault,             Changes(Waiting),       None,             None),
            Self::NoProvider =>             (Fault,             Changes(Waiting),       None,             None),
            Self::OrphanedClaim =>          (Fault,             Tree,                   None,             None),
            Self::PartWithoutLeader =>      (Fault,             Changes(Waiting),       None,             None),
            Self::PersistentContender =>    (Fault,             Tree,                   None,             None),
            Self::PersistentRegistration => (Fault,             Tree,                   None,             None),
            Self::PhantomWaiter =>          (Routine,           Reports,                None,             None),
            Self::PoisonLoop =>             (ExplainsStall,     Changes(Returns),       Some(DeadLetter), None),
            Self::PossiblyAbandoned =>      (ExplainsStall,     Tree,                   Some(Release),    None),
            Self::PredecessorGone =>        (ExplainsStall,     Reports,                None,             None),
            Self::PublishedLeaderDiffers => (DoubtsHolders,     Changes(Waiting),       None,             None),
            Self::QueueGrows =>             (Fault,             Changes(Growing),       None,             None),
            Self::QuorumAtRisk =>           (FollowsLostServer, Ensemble,               None,             None),
            Self::QuotaNearlyFull =>        (Fault,             Ensemble,               None,             None),
            Self::ReleasedHolderAlive =>    (Fault,             Reports,                Some(Dismiss),    None),
            Self::RequestsPileUp =>         (Fault,             Ensemble,               None,             None),
            Self::RequestsThrottled =>      (Fault,             Ensemble,               None,             None),
            Self::SelfWait =>               (ExplainsStall,     Tree,                   None,             None),
            Self::SeparateServers =>        (Fault,             Ensemble,               None,             None),
            Self::SequenceEnd =>            (Fault,             Tree,                   None,             None),
            Self::ServerUnavailable =>      (LostServer,        Ensemble,               None,             None),
            Self::SessionsLost =>           (Fault,             Ensemble,               None,             None),
            Self::SlowWrites =>             (Fault,             Ensemble,               None,             None),
            Self::StuckHead =>              (Fault,             Changes(Queue),         None,             Some(OldestItem)),
            Self::TakenLong =>              (ExplainsStall,     Tree,                   Some(GiveBack),   None),
            Self::TwoLibraries =>           (DoubtsHolders,     Tree,                   None,             None),
            Self::UnlistedZnode =>          (Fault,             Ensemble,               None,             None),
            Self::WaitingLong =>            (Wait,              Tree,                   None,             Some(LongestWait)),
            Self::WatchesSuccessor =>       (ExplainsStall,     Reports,                None,             None),
            Self::WedgedSemaphore =>        (ExplainsStall,     Changes(Wedged),        None,             None),
            Self::ZxidRunsOut =>            (Fault,             Ensemble,               None,             None),
            Self::ZxidWentBack =>           (Fault,             Tree,                   None,             None),
        };

        Profile { role, evidence, fix, figure }
    }
}
