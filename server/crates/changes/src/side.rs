//! What a planner is given about one cluster.

use std::fmt::Debug;

use zooscope_model::{CheckedTree, Revision};
use zooscope_protocol::action::Warning;
use zooscope_protocol::{Permission, Refusal, ZnodePath};

/// A cluster that a plan reads or changes.
#[derive(Debug)]
pub struct Side<'a, P> {
    pub cluster: &'a str,
    /// It is not redacted.
    pub revision: &'a Revision,
    pub access: &'a dyn Access,
    pub probe: P,
}

/// The rules of the policy that decide which znodes a plan leaves out, for one caller in one cluster. The server checks the
/// permissions for the finished plan itself.
pub trait Access: Debug + Sync {
    fn can_see(&self, path: &ZnodePath) -> bool;

    /// Refuses a subtree with hidden znodes. The caller must be allowed to change its top.
    fn check_all_visible(&self, top: &ZnodePath) -> Result<(), Refusal>;

    /// Refuses to change znodes that one of the warnings calls protected, unless a rule allows the permission by its name.
    fn check_protected(
        &self,
        permission: Permission,
        paths: &mut dyn Iterator<Item = &ZnodePath>,
        warnings: &[Warning],
    ) -> Result<(), Refusal>;

    /// Like [`Self::check_protected`], for all znodes of a subtree.
    fn check_tree(&self, permission: Permission, tree: &CheckedTree<'_>) -> Result<(), Refusal> {
        let mut paths = tree.znodes.iter().map(|(path, _)| path);
        self.check_protected(permission, &mut paths, &tree.warnings)
    }
}
