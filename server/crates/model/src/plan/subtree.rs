//! Plans the deletion of a single znode or a subtree. Items of a queue are planned elsewhere.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{
    Confirmation, Effect, EphemeralOwner, Guard, IrreversibleChange, Prompt, SubtreeChange, Warning,
};
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::fact::{Fact as _, FactPath};
use zooscope_protocol::{Refusal, SessionId, Step, Target, ZnodePath};

use super::protection::{LockOrQueue, check_change, enclosing_lock};

use super::checks::{current_znode, expected_znode, identity_guards, watchers_effect};
use super::consumers::deletion_warnings;
use super::draft::Draft;
use super::left_out::check_whole;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::Znode;

/// A subtree that has passed the checks for a change.
#[derive(Debug)]
pub struct CheckedTree<'a> {
    /// The znodes of the subtree. Each parent comes before its children.
    pub znodes: Vec<(ZnodePath, &'a Znode)>,
    pub warnings: Vec<Warning>,
    pub effects: Vec<Effect>,
}

/// The maximum number of locks and queues that a warning names.
const MAX_NAMED: usize = 10;

/// The maximum size of a subtree.
#[derive(Debug, Clone, Copy)]
pub struct TreeLimit {
    /// The number of znodes, including the top of the subtree.
    pub znodes: usize,
}

impl TreeLimit {
    /// The largest subtree that one transaction deletes. The server also checks the size of the
    /// request.
    pub const TRANSACTION: Self = Self { znodes: 1_000 };
    /// The largest subtree that a job deletes.
    pub const JOB: Self = Self { znodes: 2_000_000 };
}

impl CheckedTree<'_> {
    /// Joins several results of [`deletable_tree`], which must not overlap. The counts in the
    /// joined warnings and effects cover all subtrees.
    pub fn join(state: &ClusterState, trees: Vec<Self>) -> Self {
        let mut znodes = Vec::new();
        let mut warnings = Vec::<Warning>::new();
        let mut size = 0;

        for tree in trees {
            size += tree
                .znodes
                .first()
                .map_or(0, |(_, top)| top.subtree_bytes());
            znodes.extend(tree.znodes);

            for warning in tree.warnings {
                let similar = warnings
                    .iter()
                    .filter(|known| known.code() == warning.code());
                if similar.count() < MAX_NAMED && !warnings.contains(&warning) {
                    warnings.push(warning);
                }
            }
        }

        // Replace the subtrees' own warnings about ephemeral znodes with one that counts them all.
        warnings.retain(|warning| !matches!(warning, Warning::ContainsEphemerals { .. }));
        warnings.extend(ephemerals_warning(&znodes));

        let count = saturating_u32(znodes.len());
        let paths: BTreeSet<_> = znodes.iter().map(|(path, _)| path).collect();
        let mut effects = vec![Effect::ZnodesDeleted { count, size }];
        effects.extend(watchers_effect(state, |path| paths.contains(path)));

        Self {
            znodes,
            warnings,
            effects,
        }
    }
}

/// Deletes a znode that has no children.
pub(super) fn delete(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    if current_znode(state, target)?.child_count() > 0 {
        return Err(ZnodeRefusal::HasChildren {
            path: FactPath::from(&target.path),
        }
        .into());
    }

    delete_tree(state, target)
}

pub(super) fn delete_tree(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    let CheckedTree {
        znodes,
        warnings,
        mut effects,
    } = deletable_tree(state, target, TreeLimit::TRANSACTION)?;

    let delete = |(path, znode): &(ZnodePath, &Znode)| Step::Delete {
        path: path.clone(),
        version: znode.stat().version,
    };

    let mut guards = identity_guards(target);
    let confirm = Confirmation::by_name(Prompt::ZnodeName, target.path.name());
    if znodes.len() > 1 {
        guards.push(Guard::SameSubtree);

        effects.push(Effect::AtomicDeletion);
    }

    Ok(Draft {
        steps: znodes.iter().rev().map(delete).collect(),
        guards,
        warnings,
        effects,
        identities: znodes
            .iter()
            .map(|(path, znode)| expected_znode(path, znode))
            .collect(),
        ..Draft::new(target.path.clone(), confirm)
    })
}

/// Checks that a subtree can be deleted, and describes its content. Linear in its size, up to the
/// limit.
///
/// # Errors
/// If the top znode is missing, changed, reserved or a member of a lock or queue. Also if the
/// subtree exceeds `limit`, has an unreadable znode or a left-out part, or is in use.
pub fn deletable_tree<'a>(
    state: &'a ClusterState,
    target: &Target,
    limit: TreeLimit,
) -> Result<CheckedTree<'a>, Refusal> {
    let mut tree = readable_tree(state, target, limit)?;
    let CheckedTree {
        znodes, warnings, ..
    } = &mut tree;

    warnings.extend(check_unused(state, znodes)?);
    warnings.extend(recipe_warnings(state, znodes, SubtreeChange::Delete));
    warnings.extend(deletion_warnings(state, znodes));

    warnings.extend(ephemerals_warning(znodes));
    Ok(tree)
}

/// Like [`deletable_tree`], but locks and queues in use cause only a warning, because a move leaves
/// their ephemeral znodes alone.
///
/// # Errors
/// The same as for [`deletable_tree`], except that a subtree in use is not refused.
pub fn movable_tree<'a>(
    state: &'a ClusterState,
    target: &Target,
    limit: TreeLimit,
) -> Result<CheckedTree<'a>, Refusal> {
    let mut tree = readable_tree(state, target, limit)?;
    let CheckedTree {
        znodes, warnings, ..
    } = &mut tree;

    let recipes = znodes.iter().filter_map(|(path, _)| {
        let recipe = LockOrQueue::at(state, path)?;
        Some((recipe.directory(path), recipe.is_in_use()))
    });
    let mut recipes: Vec<_> = recipes.collect();
    // The recipes in use come first, so the first entry tells whether any is in use.
    recipes.sort_by_key(|(_, is_in_use)| !is_in_use);

    let mut protection = recipe_warnings(state, znodes, SubtreeChange::Delete);
    protection.retain(|warning| matches!(warning, Warning::Protection { .. }));
    warnings.extend(protection);

    if let Some(&(_, is_in_use)) = recipes.first() {
        let mut named: Vec<_> = recipes.into_iter().map(|(recipe, _)| recipe).collect();
        let more = truncate(&mut named, MAX_NAMED);

        warnings.retain(|warning| !matches!(warning, Warning::UsedByClients { .. }));
        warnings.push(Warning::MovesRecipes {
            named,
            more,
            is_in_use,
        });
    }

    Ok(tree)
}

/// Runs the checks for a deletion that do not depend on the locks and queues in the subtree, and
/// describes the subtree.
fn readable_tree<'a>(
    state: &'a ClusterState,
    target: &Target,
    limit: TreeLimit,
) -> Result<CheckedTree<'a>, Refusal> {
    let root = current_znode(state, target)?;
    check_whole(state, &target.path)?;
    let mut warnings = check_change(state, &target.path)?;

    if root.descendants() >= limit.znodes as u64 {
        return Err(ZnodeRefusal::SubtreeTooLarge {
            path: FactPath::from(&target.path),
            max_znodes: saturating_u32(limit.znodes),
        }
        .into());
    }

    let znodes: Vec<_> = state.tree.subtree(&target.path).collect();
    if let Some((path, _)) = znodes.iter().find(|(_, znode)| !znode.readable()) {
        return Err(ZnodeRefusal::DescendantUnreadable { path: path.into() }.into());
    }

    let mut effects = vec![Effect::ZnodesDeleted {
        count: saturating_u32(znodes.len()),
        size: root.subtree_bytes(),
    }];
    if let Some(watchers) = watchers_effect(state, |path| path.is_within(&target.path)) {
        effects.push(watchers);
        warnings.push(Warning::WatchersMayNotRecover);
    }

    if target
        .path
        .parent()
        .is_some_and(|parent| enclosing_lock(state, &parent).is_some())
    {
        warnings.push(Warning::NoUndo {
            change: IrreversibleChange::DeleteInsideLock,
        });
    }

    Ok(CheckedTree {
        znodes,
        warnings,
        effects,
    })
}

/// Refuses a subtree that contains a lock or queue in use. If the console is not sure about the
/// recipe, this only warns.
fn check_unused(
    state: &ClusterState,
    znodes: &[(ZnodePath, &Znode)],
) -> Result<Vec<Warning>, Refusal> {
    let mut likely = Vec::new();
    for (path, _) in znodes {
        let Some(lock_or_queue) = LockOrQueue::at(state, path) else {
            continue;
        };
        if lock_or_queue.recipe().is_protected() || !lock_or_queue.is_in_use() {
            continue;
        }

        let directory = lock_or_queue.directory(path);
        if lock_or_queue.is_certain() {
            return Err(ZnodeRefusal::RecipeInUse { directory }.into());
        }

        likely.push(Protection::ContainsLikelyInUse { directory });
    }

    Ok(protection_warnings(likely))
}

/// Warnings about the recipes below the root of a subtree.
pub(super) fn recipe_warnings(
    state: &ClusterState,
    znodes: &[(ZnodePath, &Znode)],
    change: SubtreeChange,
) -> Vec<Warning> {
    let top = znodes.first().map(|(top, _)| top);
    let mut protection = top.map_or_else(Vec::new, |top| contained_applications(state, top));
    let mut named = Vec::new();
    for (path, _) in znodes.iter().skip(1) {
        let Some(lock_or_queue) = LockOrQueue::at(state, path) else {
            continue;
        };
        match lock_or_queue.recipe().protection() {
            // A recipe that an application owns needs no warning of its own, because the
            // application gets one.
            Some(_) if state.catalog.applications.owner(path).is_some() => {}
            Some(own) => protection.push(Protection::ContainsProtected {
                path: path.into(),
                protection: Box::new(own),
            }),
            None => named.push(lock_or_queue.directory(path)),
        }
    }

    // If a declaration switches actions off at the top of the subtree, `check_change` has already
    // reported it.
    let actions_off = |path| state.declarations().actions_off(path);
    if top.and_then(actions_off).is_none() {
        protection.extend(znodes.iter().find_map(|(path, _)| actions_off(path)));
    }

    let mut warnings = protection_warnings(protection);
    if !named.is_empty() {
        let more = truncate(&mut named, MAX_NAMED);
        warnings.push(Warning::ContainsRecipes {
            named,
            more,
            change,
        });
    }
    warnings
}

/// Returns the protections of the applications inside a subtree, except for the application that
/// owns the top of the subtree.
fn contained_applications(state: &ClusterState, top: &ZnodePath) -> Vec<Protection> {
    let applications = &state.catalog.applications;
    let owner = applications.owner(top).map(|owner| owner.name);
    let others = applications
        .within(top)
        .filter(|(_, application)| Some(application.name) != owner);

    let protections = others.map(|(root, application)| Protection::ContainsProtected {
        path: root.into(),
        protection: Box::new(application.protection(application.mode(&state.tree, root, state.at))),
    });
    protections.take(MAX_NAMED).collect()
}

fn protection_warnings(protections: Vec<Protection>) -> Vec<Warning> {
    let named = protections.into_iter().take(MAX_NAMED);
    named
        .map(|protection| Warning::Protection { protection })
        .collect()
}

pub(super) fn ephemerals_warning(znodes: &[(ZnodePath, &Znode)]) -> Option<Warning> {
    const MAX_SESSIONS: usize = 5;

    let mut counts = BTreeMap::<SessionId, usize>::new();
    for owner in znodes.iter().filter_map(|(_, znode)| znode.stat().owner()) {
        *counts.entry(owner).or_default() += 1;
    }

    let owner = |(session, count): (&SessionId, &usize)| EphemeralOwner {
        session: *session,
        count: saturating_u32(*count),
    };
    let mut owners: Vec<EphemeralOwner> = counts.iter().map(owner).collect();
    let more_owners = truncate(&mut owners, MAX_SESSIONS);

    let count = saturating_u32(counts.values().sum());
    (count > 0).then_some(Warning::ContainsEphemerals {
        count,
        owners,
        more_owners,
    })
}

/// Shortens a list to `max` values, and returns the number of removed values.
fn truncate<T>(values: &mut Vec<T>, max: usize) -> u32 {
    let removed = values.len().saturating_sub(max);
    values.truncate(max);
    saturating_u32(removed)
}
