//! The one writer of trees. Undo, import, copy, move, and the deletion or ACL change of a subtree are each planned as a list of
//! changes, which is executed in batches.

mod builder;
mod counters;
mod draft;
mod evidence;
mod move_notice;
mod moves;
mod preflight;
mod promise;
mod review;
mod runner;
mod selection;
mod subtree;
mod transfer;
mod undo;
mod unused_import;

pub(super) use undo::PlannedUndo;
