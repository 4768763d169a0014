//! The values from which an import, a copy or a move is planned.

use std::fmt::Debug;
use std::sync::Arc;

use zooscope_model::{Subtree, Tree, Znode};
use zooscope_protocol::action::Transfer;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::tree::compare::{ComparisonCounts, ZnodeDifference};
use zooscope_protocol::{Action, Timestamp, ZnodePath};

use crate::acl::Acl;
use crate::side::Side;

#[derive(Debug, Clone, Copy)]
pub struct TransferInput<'a> {
    pub kind: TransferKind,
    pub request: &'a Transfer,
    pub compared: ComparedTrees<'a>,
    pub masks: &'a dyn Masks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferKind {
    Import,
    Copy,
    Move,
}

/// The comparison of the source with the target. Both trees are redacted for the caller, and may be
/// older than the current revisions.
#[derive(Debug, Clone, Copy)]
pub struct ComparedTrees<'a> {
    pub source: Subtree<'a>,
    pub target: &'a Tree,
    /// All differences, identified by their paths in the target. They are in depth-first order,
    /// with parents before children.
    pub differences: &'a [ZnodeDifference],
    pub counts: ComparisonCounts,
    pub acls_compared: bool,
}

/// Tells whether a reader could see more of a znode at its new path than at its old one.
pub trait Masks: Debug + Sync {
    /// Returns whether the copy would reveal data that the configured rules mask. Such a znode is
    /// left out.
    fn reveals_masked(&self, from: &ZnodePath, to: &ZnodePath) -> bool;

    /// Like [`Self::reveals_masked`], but also considers the built-in masks for the secrets of
    /// known applications. This only leads to a warning, because the copy of an application gets
    /// the same masks as soon as it is complete.
    fn reveals_secret(&self, from: &ZnodePath, to: &ZnodePath) -> bool;
}

#[derive(Debug)]
pub enum TransferSource<'a, P> {
    File(ImportedFile<'a>),
    Cluster(Side<'a, P>),
}

#[derive(Debug, Clone, Copy)]
pub struct ImportedFile<'a> {
    pub content: &'a dyn FileContent,
    pub has_acls: bool,
    /// Whether the file contains only selected subtrees below its root.
    pub is_partial: bool,
    /// When the file was exported. `None` for a file of another tool.
    pub exported_at: Option<Timestamp>,
    /// How certain the file's content is, if the file was exported from a data directory.
    pub certainty: Option<Certainty>,
    /// Whether the file's format stores ephemeral znodes as if they were persistent.
    pub may_have_ephemerals: bool,
    pub lock_members: Option<&'a LockMembers>,
}

/// The parts of a file's znodes that a [`Tree`] does not hold.
pub trait FileContent: Debug + Sync {
    /// Returns the complete data of a znode, or `None` for null data.
    fn data(&self, znode: &Znode) -> Option<Arc<[u8]>>;

    /// `None` if the file has no ACL for the znode.
    fn acl(&self, znode: &Znode) -> Option<Acl>;

    /// Whether the file has the znode only as a parent or for its ACL.
    fn is_placeholder(&self, znode: &Znode) -> bool;

    /// Whether the file was made from a folder, and a hidden or backup file at this path was
    /// skipped.
    fn is_skipped(&self, path: &ZnodePath) -> bool;
}

/// The znodes that look like lock members in a file from another tool. The tree that is read from
/// the file marks them as ephemeral.
#[derive(Debug, Clone)]
pub struct LockMembers {
    pub count: u32,
    pub first_lock: ZnodePath,
}

impl TransferKind {
    pub(super) fn job_action(self) -> JobAction {
        match self {
            Self::Import => JobAction::Import {},
            Self::Copy => JobAction::Copy {},
            Self::Move => JobAction::Move {},
        }
    }

    pub(super) fn action(self, request: Transfer) -> Action {
        match self {
            Self::Import => Action::Import(request),
            Self::Copy => Action::Copy(request),
            Self::Move => Action::Move(request),
        }
    }
}

impl<'a, P> TransferSource<'a, P> {
    pub(super) fn file(&self) -> Option<&ImportedFile<'a>> {
        match self {
            Self::File(file) => Some(file),
            Self::Cluster(_) => None,
        }
    }
}
