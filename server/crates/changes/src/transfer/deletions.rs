//! The deletions of a transfer: the surplus znodes in its target, and the source of a move.

use std::collections::{BTreeSet, HashSet};

use zooscope_model::{CheckedTree, ClusterState, TreeLimit, Znode, enclosing_lock, target};
use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::{Permission, Refusal, Target, ZnodePath};

use crate::acl::{DELETE, is_complete};
use crate::change::Change;
use crate::probe::{Answer, Probe};
use crate::side::{ProtectedZnodes, Side};

/// The deletion of a part of a subtree.
pub(super) struct Deletions {
    /// Children come before their parents.
    pub(super) changes: Vec<Change>,
    pub(super) warnings: Vec<Warning>,
    pub(super) protected: Option<ProtectedZnodes>,
    /// The number of persistent znodes that stay.
    pub(super) kept: usize,
    pub(super) keeps_top: bool,
}

/// Plans the deletion of a subtree. Ephemeral znodes are kept, as are the znodes for which `delete`
/// returns `None`, and the ancestors of both.
pub(super) fn deletions<P>(
    side: &Side<'_, P>,
    top: &ZnodePath,
    check: for<'a> fn(&'a ClusterState, &Target, TreeLimit) -> Result<CheckedTree<'a>, Refusal>,
    delete: impl Fn(&ZnodePath, &Znode) -> Option<Change>,
) -> Result<Deletions, Refusal> {
    side.access.check_all_visible(top)?;

    let Some(znode) = side.revision.tree.get(top) else {
        return Err(TreeRefusal::SourceUnreadable { path: top.into() }.into());
    };
    let tree = check(side.revision, &target(top.clone(), znode), TreeLimit::JOB)?;
    let protected = ProtectedZnodes::in_tree(side.cluster, Permission::Delete, &tree);

    let mut changes = Vec::new();
    // The loop visits children before their parents. `with_children` collects the parents of the
    // znodes that stay, which must then stay too.
    let mut with_children = HashSet::new();
    let mut kept = 0;
    for (path, znode) in tree.znodes.iter().rev() {
        let is_persistent = znode.stat().owner().is_none();

        if is_persistent
            && !with_children.contains(path)
            && let Some(change) = delete(path, znode)
        {
            changes.push(change);
        } else {
            kept += usize::from(is_persistent);
            with_children.extend(path.parent());
        }
    }

    let mut warnings = tree.warnings;
    warnings.retain(|warning| !matches!(warning, Warning::ContainsEphemerals { .. }));
    Ok(Deletions {
        keeps_top: changes.last().is_none_or(|change| change.path != *top),
        changes,
        warnings,
        protected,
        kept,
    })
}

/// Whether a znode is deleted from a lock whose directory stays.
pub(super) fn deletes_inside_lock(state: &ClusterState, deletions: &[Change]) -> bool {
    let deleted: HashSet<&ZnodePath> = deletions.iter().map(|change| &change.path).collect();
    let mut locks = deleted
        .iter()
        .filter_map(|path| enclosing_lock(state, &path.parent()?));

    locks.any(|lock| !deleted.contains(&lock))
}

/// Refuses a move if the console may not delete its source, because the move would end up as a
/// copy.
pub(super) async fn check_deletable(
    probe: &mut impl Probe,
    deletions: &[Change],
) -> Result<(), Refusal> {
    let parents = deletions.iter().filter_map(|change| change.path.parent());
    let parents: BTreeSet<ZnodePath> = parents.collect();
    probe
        .prefetch_acls(parents.iter().cloned().collect())
        .await?;

    for directory in parents {
        if let Answer::Found(acl, _) = probe.acl(&directory).await?
            && is_complete(&acl)
            && probe.grants(&acl, DELETE).await? == Some(false)
        {
            let directory = directory.into();
            return Err(TreeRefusal::DeletePermissionMissing { directory }.into());
        }
    }

    Ok(())
}
