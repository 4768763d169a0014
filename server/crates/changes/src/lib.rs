#![cfg_attr(doc, doc = include_str!("../README.md"))]

mod acl;
mod builder;
mod change;
mod counters;
mod draft;
mod job;
mod moves;
mod numbering;
mod probe;
mod promise;
mod quotas;
mod saved;
mod selection;
mod side;
mod subtree;
mod transfer;
mod undo;
mod unused_import;

pub use acl::{ADMIN, Acl, CREATE, DELETE, READ, WRITE, is_complete};
pub use change::{
    Change, ChangeKind, Data, MAX_BATCH_CHANGES, MovedTo, Payloads, Saving, Source, Steps,
    acl_hash, batch_len, data_hash,
};
pub use counters::counter_after;
pub use draft::TreeDraft;
pub use job::{Part, TreeJob};
pub use numbering::{Numbering, Renaming, Renumbering};
pub use probe::{AclAnswer, Answer, DataAnswer, DirectoryRights, Probe};
pub use promise::{promise_steps, saved_content};
pub use saved::{SavedChange, SavedTransaction, ZnodeSnapshot};
pub use selection::{Selection, plan_selection, require_unused};
pub use side::{Access, ProtectedZnodes, Side};
pub use subtree::{needs_job, plan_acl_change, plan_deletion};
pub use transfer::{
    ComparedTrees, FileContent, ImportedFile, LockMembers, Masks, TransferDraft, TransferInput,
    TransferKind, TransferSource, plan_transfer,
};
pub use undo::{LiveTree, UndoInput, UndoneTransfer, plan_undo, undo_scopes};

use zooscope_model::CommitMarker;
use zooscope_protocol::ZnodePath;

/// Returns the directory for commit markers. A commit marker is a znode that the console creates as
/// part of each of its transactions, and that shows afterwards that the transaction was committed.
pub fn marker_directory() -> ZnodePath {
    ZnodePath::parse(CommitMarker::DIRECTORY).unwrap_or_else(|_| ZnodePath::root())
}

/// Returns the deepest znode whose subtree contains all paths, or `None` if there are no paths.
pub fn common_ancestor<'a>(paths: impl IntoIterator<Item = &'a ZnodePath>) -> Option<ZnodePath> {
    let mut paths = paths.into_iter();
    let mut ancestor = paths.next()?.clone();

    for path in paths {
        while !path.is_within(&ancestor) {
            ancestor = ancestor.parent().unwrap_or_else(ZnodePath::root);
        }
    }
    Some(ancestor)
}

/// Converts a count to the `u32` that plans use, saturating at the maximum.
pub fn to_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
