//! The result of a replay: a timeline of steps, their changes, and the tree after each.

use zooscope_protocol::files::{Certainty, FilesSummary, LogMoment};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use crate::tree::{DataSpan, PathId, VersionedTree};
use crate::{Position, State, Znode};

/// Everything that a data directory records. It is in memory, with all written data, so later changes of the files don't affect it.
///
/// A position beyond the end means the last one.
#[derive(Debug)]
pub struct DataDirectory {
    pub(crate) tree: VersionedTree,
    /// Never empty. Zxids and times never go back.
    pub(crate) steps: Vec<Step>,
    /// In the order of positions.
    pub(crate) changes: Vec<StoredChange>,
    pub(crate) first_with_tree: Position,
    pub(crate) summary: FilesSummary,
}

/// A transaction, a snapshot, or a hole in the logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    pub zxid: Zxid,
    /// The highest time so far.
    pub time: Timestamp,
    /// The leader's clock, which can go back.
    pub logged_time: Timestamp,
    /// 0 for ZooKeeper itself.
    pub session: SessionId,
    pub kind: StepKind,
    /// Of the tree after this step.
    pub certainty: Certainty,
}

/// What happened in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepKind {
    /// A snapshot was loaded, or the server started empty. No changes are listed.
    TreeReplaced,
    /// Stands for missing transactions.
    Hole,
    Write,
    /// A write or multi that changed nothing, with ZooKeeper's error code.
    Failed {
        code: i32,
    },
    SessionCreated {
        timeout_ms: i32,
    },
    SessionClosed,
    SessionExpired,
}

/// What a transaction did to one znode. A create or delete also changes the Stat of the parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change<'a> {
    pub position: Position,
    pub zxid: Zxid,
    /// The leader's clock, which can go back.
    pub time: Timestamp,
    pub session: SessionId,
    pub path: &'a ZnodePath,
    pub kind: Effect,
    pub ephemeral_owner: Option<SessionId>,
    /// The data that was overwritten or deleted. `None` also if the tree was not reliable then.
    pub before: Option<&'a [u8]>,
    /// The written data.
    pub after: Option<&'a [u8]>,
}

/// The kind of a [`Change`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Created,
    DataSet,
    AclSet,
    Deleted(DeleteCause),
}

/// Why a znode is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteCause {
    /// A session deleted its own ephemeral znode.
    Owner,
    /// A session deleted a znode that has no known owner.
    Client,
    /// A session deleted the ephemeral znode of another.
    OtherSession,
    SessionClosed,
    SessionExpired,
    /// ZooKeeper removed an empty container, or a znode whose TTL had passed.
    Server,
}

#[derive(Debug)]
pub(crate) struct StoredChange {
    pub(crate) position: Position,
    pub(crate) path: PathId,
    pub(crate) kind: Effect,
    pub(crate) ephemeral_owner: Option<SessionId>,
    pub(crate) before: Option<DataSpan>,
    pub(crate) after: Option<DataSpan>,
}

impl Step {
    pub fn moment(&self) -> LogMoment {
        LogMoment {
            zxid: self.zxid,
            time: self.time,
        }
    }

    /// Whether the tree is the result of all transactions up to here.
    pub(crate) fn has_reliable_tree(&self) -> bool {
        matches!(
            self.certainty,
            Certainty::Exact | Certainty::TimeOccursTwice | Certainty::NotConfirmed
        )
    }
}

impl DataDirectory {
    pub fn summary(&self) -> &FilesSummary {
        &self.summary
    }

    pub fn first(&self) -> Position {
        Position(0)
    }

    pub fn last(&self) -> Position {
        Position(self.steps.len() - 1)
    }

    /// Logs can begin before the oldest snapshot. Their changes are known, but the tree is empty. The last position if there is no tree at all.
    pub fn first_with_tree(&self) -> Position {
        self.first_with_tree
    }

    /// The last step at or before a time. `None` before the first.
    pub fn at_time(&self, time: Timestamp) -> Option<Position> {
        let count = self.steps.partition_point(|step| step.time <= time);
        count.checked_sub(1).map(Position)
    }

    /// The last step at or before a zxid. `None` before the first.
    pub fn at_zxid(&self, zxid: Zxid) -> Option<Position> {
        let count = self.steps.partition_point(|step| step.zxid <= zxid);
        count.checked_sub(1).map(Position)
    }

    pub fn step(&self, position: Position) -> Step {
        self.steps[position.min(self.last()).0]
    }

    pub fn certainty(&self, position: Position) -> Certainty {
        self.step(position).certainty
    }

    /// Takes constant time.
    pub fn state_at(&self, position: Position) -> State<'_> {
        State {
            tree: &self.tree,
            position,
        }
    }

    /// The changes of one step, in their order. Where the tree is not reliable, it can lack a znode that was changed.
    pub fn changes_at(&self, position: Position) -> impl Iterator<Item = Change<'_>> {
        let position = position.min(self.last());
        let stored = self.stored_changes(position, position);
        stored.iter().map(|change| self.change(change))
    }

    /// The znode before each write of its data, newest first, back to its creation or to an unreliable tree.
    pub fn earlier_versions<'a>(
        &'a self,
        path: &ZnodePath,
        position: Position,
    ) -> impl Iterator<Item = Znode<'a>> + use<'a> {
        let id = self.tree.id(path);
        id.into_iter()
            .flat_map(move |id| self.tree.earlier_versions(id, position))
            .take_while(|(since, _)| {
                // Each version in a snapshot has existed, even if the whole tree has not.
                let step = self.step(*since);
                step.has_reliable_tree() || step.kind == StepKind::TreeReplaced
            })
            .map(|(_, znode)| znode)
    }

    pub(crate) fn stored_changes(&self, from: Position, until: Position) -> &[StoredChange] {
        let end = self.changes.partition_point(|it| it.position <= until);
        let earlier = &self.changes[..end];
        &earlier[earlier.partition_point(|it| it.position < from)..]
    }

    pub(crate) fn change(&self, stored: &StoredChange) -> Change<'_> {
        let step = self.step(stored.position);
        let previous = self.step(Position(stored.position.0.saturating_sub(1)));
        let before = stored.before.filter(|_| previous.has_reliable_tree());

        Change {
            position: stored.position,
            zxid: step.zxid,
            time: step.logged_time,
            session: step.session,
            path: self.tree.path(stored.path),
            kind: stored.kind,
            ephemeral_owner: stored.ephemeral_owner,
            before: before.map(|span| self.tree.data(span)),
            after: stored.after.map(|span| self.tree.data(span)),
        }
    }
}
