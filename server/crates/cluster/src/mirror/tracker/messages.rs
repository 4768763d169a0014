//! The inputs and outputs of the tracker.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{LeaveOut, Place, Record, Revision, SessionReport, Tree};
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::{ClusterStatus, ZnodePath, Zxid};

use crate::mirror::throttle::ReadLimits;
use crate::mirror::tree_memory::NoRoom;
use crate::zookeeper::{Error, Listing, Progress, Read, ReadResult, ZnodeEvent};

pub(in crate::mirror) type RefreshId = u64;

/// The facts that last for a whole session.
#[derive(Debug)]
pub(in crate::mirror) struct Setup {
    pub(in crate::mirror) has_recursive_watch: bool,
    pub(in crate::mirror) has_multi_read: bool,
    pub(in crate::mirror) limits: ReadLimits,
    pub(in crate::mirror) leave_out: LeaveOut,
    /// The scan sees all transactions up to here.
    pub(in crate::mirror) scan_start: Progress,
}

/// The circumstances of an input.
#[derive(Debug)]
pub(in crate::mirror) struct Moment {
    pub(in crate::mirror) now: Instant,
    /// The newest one. It has the tracker's last tree, and the locks and queues in it.
    pub(in crate::mirror) revision: Arc<Revision>,
    /// On a busy ensemble, when the relay will have delivered the current bunch of events.
    pub(in crate::mirror) bunch_end: Option<Instant>,
    pub(in crate::mirror) is_throttled: bool,
    pub(in crate::mirror) is_read_only: bool,
}

/// An input with a [`Progress`] comes after the events of all transactions up to there, unless it is a failed probe.
#[derive(Debug)]
pub(in crate::mirror) enum Input {
    Scanned(ScanGaps),
    Events(Vec<ZnodeEvent>),
    ChildWatchFired(ZnodePath),
    Reply(Lane, Reply, Progress),
    Health(Health, Progress),
    /// A caller has reason to think that these znodes have changed.
    Suspect(Vec<ZnodePath>),
    Refresh(RefreshId, Goal),
    /// The caller of a refresh has given up.
    Abandon(RefreshId),
    Report(Arc<SessionReport>),
    Tick,
}

/// The places that a scan could not read.
#[derive(Debug, Default)]
pub(in crate::mirror) struct ScanGaps {
    /// The directories with private children.
    pub(in crate::mirror) private_parents: BTreeSet<ZnodePath>,
    /// The directories that were deleted or made private before their listing.
    pub(in crate::mirror) unlisted: Vec<ZnodePath>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::mirror) enum Health {
    /// The server has all transactions that were confirmed before this time.
    Synced(Instant),
    Unresponsive,
    Throttling,
}

/// The part of the tree that a refresh brings up to date.
#[derive(Debug)]
pub(in crate::mirror) enum Goal {
    /// All confirmed writes that send an event. The other goals must follow this one.
    Events,
    /// With the names of their children.
    Znodes(Vec<ZnodePath>),
    /// Large ones without their leaves.
    Subtrees(Vec<ZnodePath>),
    WholeSubtrees(Vec<ZnodePath>),
}

#[derive(Debug)]
pub(in crate::mirror) enum Output {
    Send(Lane, Request),
    Unwatch(ZnodePath),
    /// Suspends the relay's bunches.
    HurryEvents,
    Publish(News),
    Refreshed(RefreshId),
}

#[derive(Debug)]
pub(in crate::mirror) enum News {
    Tree {
        tree: Tree,
        has_private_znodes: bool,
    },
    Status(ClusterStatus, Option<MirrorError>),
    /// A healthy server has answered. The oldest work of the backlog has waited for `lag`.
    Answered {
        lag: Duration,
    },
    /// The tree has all earlier changes that send an event or concern a known lock or queue. The age of an answer counts from here.
    Confirmed(Instant),
    /// The search has found all earlier changes.
    Searched(Instant),
    /// The tree has private znodes whose sessions only the servers can name.
    OwnersUnknown,
    Report(Arc<SessionReport>),
    SecondPassed,
}

/// The sender of a request. Each has at most one on its way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mirror) enum Lane {
    Updates,
    PolledLocks,
    WatchedLocks,
    NewWatches,
    Directories,
    Pass,
    Count,
    Refresh(RefreshId),
}

#[derive(Debug)]
pub(in crate::mirror) enum Request {
    /// They are read in this order, but not at one moment.
    Znodes(Vec<ZnodePath>),
    /// The directories that come with `true` get a child watch.
    List(Vec<(ZnodePath, bool)>),
    Check(Vec<Read>),
    /// Asks only for the server's progress.
    Ping,
    Sync,
    Count,
}

/// A failed request has no reply: it ends the session.
#[derive(Debug)]
pub(in crate::mirror) enum Reply {
    /// `None` for a missing znode.
    Znodes(Vec<(ZnodePath, Option<Record>)>),
    /// `None` for a missing or private directory.
    Listings(Vec<(ZnodePath, Option<Listing>)>),
    Checked(Vec<Read>, Vec<ReadResult>),
    Pong,
    Synced,
    /// The server's number of znodes after a transaction, if it has told that.
    Count(Option<(Zxid, i64)>),
}

/// Why the mirror needs a new session and a new scan.
#[derive(Debug)]
pub(in crate::mirror) enum Interruption {
    /// [`Error::NoNode`] and [`Error::NoAuth`] are about the root.
    Failed(Error),
    /// The server has returned an earlier state of a znode. The AdminServer's `restore` replaces the tree and drops all watches, but
    /// keeps the connections (observed with 3.9.6).
    WentBack,
    NoRoom(NoRoom),
}

impl Setup {
    /// `false` below the top of a left-out subtree.
    pub(in crate::mirror) fn mirrors(&self, path: &ZnodePath) -> bool {
        matches!(self.leave_out.place(path), Place::Mirrored | Place::Top)
    }
}
