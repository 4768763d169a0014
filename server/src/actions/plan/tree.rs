//! The one writer of trees. `zooscope-changes` plans an undo, an import, a copy, a move, and the deletion or ACL change of a subtree
//! as a list of changes. This module gathers its input, checks the policy, and executes the changes in batches.

mod draft;
mod probe;
pub(super) mod promise;
pub(super) mod selection;
mod side;
pub(in crate::actions) mod subtree;
pub(in crate::actions) mod transfer;
pub(in crate::actions) mod undo;
