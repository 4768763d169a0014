//! `zooscope-changes` plans an undo, an import, a copy, a move, and the deletion or ACL change of a
//! subtree as a list of changes. This module gathers its input and checks the policy.

mod creation;
mod draft;
mod lockout;
mod probe;
pub(super) mod promise;
pub(super) mod selection;
mod side;
pub(super) mod subtree;
pub(super) mod transfer;
pub(super) mod undo;
