//! Refuses actions whose safety depends on znodes that the console does not read, because the
//! setting `leave_out` excludes their subtree from the mirror.

use std::iter::successors;

use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::{Refusal, Step, ZnodePath};

use crate::recognize::members::{INNER_LOCK_SUFFIX, sequence};
use crate::recognize::recipes::{PARTS, counterparts};
use crate::state::ClusterState;
use crate::tree::Znode;

/// The number of children that are sampled to decide whether a directory may contain members of a
/// lock or queue.
const MAX_SAMPLED: usize = 16;

/// Refuses a path inside a left-out subtree, even if the top of that subtree does not exist yet.
///
/// # Errors
/// If the path is inside such a subtree. The mirror cannot tell whether its znode exists, or what
/// it belongs to.
pub fn check_mirrored(state: &ClusterState, path: &ZnodePath) -> Result<(), Refusal> {
    let Some(top) = state.leave_out.top_above(path) else {
        return Ok(());
    };

    let refusal = ZnodeRefusal::InsideLeftOut {
        path: path.into(),
        top: top.into(),
    };
    Err(refusal.into())
}

/// Refuses a subtree that contains a left-out subtree. This applies even if the left-out subtree
/// seems empty, because its child count can be out of date.
pub(super) fn check_whole(state: &ClusterState, path: &ZnodePath) -> Result<(), Refusal> {
    match state.tree.left_out_in(path).next() {
        Some(first) => {
            let top = first.path.into();
            Err(ZnodeRefusal::ContainsLeftOut { top }.into())
        }
        None => Ok(()),
    }
}

/// Refuses a znode that may belong to a partly left-out lock or queue. The console may fail to
/// recognise such a recipe, or may miss the claims on its items.
pub(super) fn check_parts(state: &ClusterState, path: &ZnodePath) -> Result<(), Refusal> {
    if !state.tree.root().is_partial() {
        return Ok(());
    }

    // `top` is the left-out part, which is searched in three places: the znode itself if it looks
    // like a member, a sibling of the znode or of an ancestor, and a child of the znode or of its
    // parent.
    let is_member = is_numbered(path.name()) && is_left_out(state, path);
    let directories = || successors(Some(path.clone()), ZnodePath::parent);
    let top = is_member
        .then(|| path.clone())
        .or_else(|| directories().find_map(|directory| left_out_sibling(state, &directory)))
        .or_else(|| {
            directories()
                .take(2)
                .find_map(|outer| left_out_child(state, &outer))
        });
    let Some(top) = top else {
        return Ok(());
    };

    let refusal = ZnodeRefusal::PartLeftOut {
        path: path.into(),
        top: top.into(),
    };
    Err(refusal.into())
}

/// Checks every znode that the steps create or delete. This runs last for each plan, and covers the
/// znodes that the action does not name itself.
pub(super) fn check_steps(state: &ClusterState, steps: &[Step]) -> Result<(), Refusal> {
    for step in steps {
        if let Some(created) = step.creates() {
            check_mirrored(state, created)?;
        }
        if let Some(deleted) = step.deletes() {
            check_whole(state, deleted)?;
            check_parts(state, deleted)?;
        }
    }

    Ok(())
}

/// Returns a left-out sibling that may belong to the same lock or queue as this directory.
fn left_out_sibling(state: &ClusterState, directory: &ZnodePath) -> Option<ZnodePath> {
    let has_members = may_hold_members(state.tree.get(directory)?);

    let claims = state.catalog.claim_places.of(directory).cloned();
    if let Some(top) = successors(claims, ZnodePath::parent).find(|path| is_left_out(state, path)) {
        return Some(top);
    }

    // The leases of Salt's semaphore do not look like members, because they are persistent and have
    // no numbers. But a sibling with the suffix of kazoo's inner lock exists only beside a
    // semaphore, so its name is evidence enough.
    let mut siblings = counterparts(directory).into_iter();
    siblings.find(|sibling| {
        is_left_out(state, sibling) && (has_members || sibling.name().ends_with(INNER_LOCK_SUFFIX))
    })
}

/// Returns the left-out inner directory of a semaphore or a locking queue at this path, if there is
/// one.
fn left_out_child(state: &ClusterState, outer: &ZnodePath) -> Option<ZnodePath> {
    let mut parts = PARTS.iter().filter_map(|(name, _)| outer.child(name).ok());
    parts.find_map(|part| {
        left_out_sibling(state, &part)
            .filter(|top| PARTS.iter().any(|(name, _)| top.name() == *name))
    })
}

fn is_left_out(state: &ClusterState, path: &ZnodePath) -> bool {
    state.tree.get(path).is_some_and(Znode::is_left_out)
}

/// Whether a directory may belong to a lock or queue. An empty directory may, because an idle
/// recipe has no members.
fn may_hold_members(directory: &Znode) -> bool {
    let mut sampled = directory.children().take(MAX_SAMPLED);
    directory.child_count() == 0
        || sampled.any(|(name, child)| child.is_ephemeral() || is_numbered(name))
}

fn is_numbered(name: &str) -> bool {
    sequence::split(name).is_some()
}
