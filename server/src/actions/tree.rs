//! The one writer of trees. Undo, import, copy, move, and the deletion or ACL change of a subtree are each planned as a list of
//! [`Change`]s, which is executed in batches.

mod builder;
mod change;
mod counters;
mod draft;
mod evidence;
mod moves;
mod preflight;
mod promise;
mod review;
mod runner;
mod subtree;
mod transfer;
mod undo;
mod unused_import;

pub(super) use change::{Acl, Payloads, Saving, acl_hash, data_hash};
pub(super) use draft::TreeJob;
pub(super) use promise::without_undo;
pub(super) use undo::PlannedUndo;
