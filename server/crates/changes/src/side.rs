//! The inputs that a planner gets for each cluster.

use std::fmt::Debug;

use zooscope_model::{CheckedTree, Revision};
use zooscope_protocol::action::Warning;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::{AclEntry, Permission, Refusal, ZnodePath};

/// A cluster that a plan reads or changes.
#[derive(Debug)]
pub struct Side<'a, P> {
    pub cluster: &'a str,
    /// The mirrored state of the cluster, which is not redacted.
    pub revision: &'a Revision,
    pub access: &'a dyn Access,
    pub probe: P,
}

/// The rules of the policy that decide which znodes a plan leaves out, for one caller in one
/// cluster. The server checks the permissions for the finished plan itself.
pub trait Access: Debug + Sync {
    fn can_see(&self, path: &ZnodePath) -> bool;

    /// Fails if the subtree contains znodes that are hidden from the caller. The caller must be
    /// allowed to change `top`.
    fn check_all_visible(&self, top: &ZnodePath) -> Result<(), Refusal>;

    /// Counts the entries of a caller-supplied ACL that could be guesses of the console's password.
    /// Fails if the caller has made too many guesses.
    fn count_guesses(&self, acl: &[AclEntry]) -> Result<(), Refusal>;

    /// Fails unless policy rules allow the changes to these protected znodes. The refusal names the
    /// missing rules.
    fn check_protected(&self, protected: &[ProtectedZnodes]) -> Result<(), Refusal>;
}

/// Znodes that may be changed only if a policy rule names the permission explicitly.
#[derive(Debug)]
pub struct ProtectedZnodes {
    pub cluster: String,
    pub permission: Permission,
    pub paths: Vec<ZnodePath>,
    pub protection: Protection,
}

impl ProtectedZnodes {
    /// Returns the paths as protected znodes if one of the warnings is about a protection, and
    /// `None` otherwise.
    pub fn find<'a>(
        cluster: &str,
        permission: Permission,
        paths: impl IntoIterator<Item = &'a ZnodePath>,
        warnings: impl IntoIterator<Item = &'a Warning>,
    ) -> Option<Self> {
        let protection = warnings.into_iter().find_map(|warning| match warning {
            Warning::Protection { protection } => Some(protection.clone()),
            _ => None,
        })?;

        Some(Self {
            cluster: cluster.to_owned(),
            permission,
            paths: paths.into_iter().cloned().collect(),
            protection,
        })
    }

    /// Like [`Self::find`], for all znodes of a subtree.
    pub fn in_tree(cluster: &str, permission: Permission, tree: &CheckedTree<'_>) -> Option<Self> {
        let paths = tree.znodes.iter().map(|(path, _)| path);
        Self::find(cluster, permission, paths, &tree.warnings)
    }
}
