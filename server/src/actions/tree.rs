//! The one writer of trees. `zooscope-changes` plans an undo, an import, a copy, a move, and the deletion or ACL change of a subtree
//! as a list of changes. This module gathers its input, checks the policy, and executes the changes in batches.

mod draft;
mod evidence;
mod move_notice;
mod probe;
mod promise;
mod review;
mod runner;
mod selection;
mod side;
mod subtree;
mod transfer;
mod undo;

pub(super) use promise::{add_promise, promise_steps};
pub(super) use selection::{plan_left_over, plan_selected_trees};
pub(super) use subtree::{needs_job, plan_subtree};
pub(super) use transfer::plan_transfer;
pub(super) use undo::{PlannedUndo, plan_job_undo, plan_undo};
