//! The inputs and outputs of the tracker.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{LeaveOut, Place, Record, Revision, SessionReport, Tree};
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::{ClusterStatus, ZnodePath, Zxid};

use crate::mirror::budget::Account;
use crate::mirror::throttle::ReadLimits;
use crate::mirror::tree_memory::NoRoom;
use crate::zookeeper::{Error, Listing, Progress, Read, ReadResult, ZnodeEvent};

pub(in crate::mirror) type RefreshId = u64;

/// The settings and server capabilities that stay the same for a whole session.
#[derive(Debug)]
pub(in crate::mirror) struct Setup {
    pub(in crate::mirror) has_recursive_watch: bool,
    pub(in crate::mirror) has_multi_read: bool,
    pub(in crate::mirror) limits: ReadLimits,
    pub(in crate::mirror) leave_out: LeaveOut,
    /// The server's progress before the scan began. The scan sees all transactions up to this
    /// point.
    pub(in crate::mirror) scan_start: Progress,
}

/// The time and the state of the mirror when an input is handled.
#[derive(Debug)]
pub(in crate::mirror) struct Moment {
    pub(in crate::mirror) now: Instant,
    /// The newest revision. It has the tree that the tracker last published, and the locks and
    /// queues in that tree.
    pub(in crate::mirror) revision: Arc<Revision>,
    /// When the relay will have delivered the current bunch of events. The relay delivers events in
    /// bunches only on a busy ensemble.
    pub(in crate::mirror) bunch_end: Option<Instant>,
    /// The earliest time at which the budget may allow the read of a large znode, unless it does so
    /// now.
    pub(in crate::mirror) large_znodes_due: Option<Instant>,
    pub(in crate::mirror) is_throttled: bool,
    pub(in crate::mirror) is_read_only: bool,
}

/// An input for the tracker. If an input has a [`Progress`], the tracker has already received the
/// events of all transactions up to that point. A failed health probe is the exception.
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
    /// All confirmed writes that send an event. A caller must reach this goal before it asks for
    /// any other.
    Events,
    /// These znodes and the names of their children.
    Znodes(Vec<ZnodePath>),
    /// These subtrees. The leaves of a large subtree are skipped.
    Subtrees(Vec<ZnodePath>),
    WholeSubtrees(Vec<ZnodePath>),
}

#[derive(Debug)]
pub(in crate::mirror) enum Output {
    Send(Lane, Request),
    Unwatch(ZnodePath),
    /// Makes the relay forward each event at once for a while, instead of in bunches.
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
    /// The tree has all changes before this time that send an event or concern a known lock or
    /// queue. The mirror's age is measured from this time.
    Confirmed(Instant),
    /// The background search has found all changes from before this time.
    Searched(Instant),
    /// The tree has private znodes whose owners are unknown, and must be requested from the
    /// servers.
    OwnersUnknown,
    Report(Arc<SessionReport>),
    SecondPassed,
}

/// The part of the tracker that sends a request. Each lane has at most one request in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mirror) enum Lane {
    /// Reads and lists the znodes that have changed.
    Updates,
    /// Polls the directories of locks and queues.
    PolledLocks,
    /// Looks for new ACLs of the directories that have a child watch instead of being polled.
    WatchedLocks,
    /// Sets child watches on quiet directories.
    NewWatches,
    /// Sends the search's quick sweeps over all directories.
    Directories,
    /// Sends the search's slow pass over all znodes.
    Pass,
    /// Asks the server for its number of znodes.
    Count,
    Refresh(RefreshId),
}

#[derive(Debug)]
pub(in crate::mirror) enum Request {
    /// Reads these znodes in this order. The reads are not atomic.
    Znodes(Account, Vec<ZnodePath>),
    /// Lists these directories, and sets a child watch on each one whose flag is `true`.
    List(Vec<(ZnodePath, bool)>),
    Check(Vec<Read>),
    /// Asks only for the server's progress.
    Ping,
    Sync,
    Count,
}

/// The reply to a [`Request`]. There is no variant for errors, because a failed request ends the
/// session.
#[derive(Debug)]
pub(in crate::mirror) enum Reply {
    /// The znodes that were read. The record is `None` if the znode does not exist.
    Znodes(Vec<(ZnodePath, Option<Record>)>),
    /// The directories that were listed. The listing is `None` if the directory is missing or
    /// private.
    Listings(Vec<(ZnodePath, Option<Listing>)>),
    Checked(Vec<Read>, Vec<ReadResult>),
    Pong,
    Synced,
    /// The server's last transaction and its number of znodes at that point, or `None` if there is
    /// no reliable count.
    Count(Option<(Zxid, i64)>),
}

/// Why the mirror needs a new session and a new scan.
#[derive(Debug)]
pub(in crate::mirror) enum Interruption {
    /// The session or a request has failed. [`Error::NoNode`] and [`Error::NoAuth`] refer to the
    /// root.
    Failed(Error),
    /// The server has returned an earlier state of a znode. The AdminServer's `restore` replaces
    /// the tree and drops all watches, but keeps the connections (observed with 3.9.6).
    WentBack,
    NoRoom(NoRoom),
}

impl Setup {
    /// Returns whether the mirror keeps this path. That is false only below the root of a left-out
    /// subtree.
    pub(in crate::mirror) fn mirrors(&self, path: &ZnodePath) -> bool {
        matches!(self.leave_out.place(path), Place::Mirrored | Place::Top)
    }
}
