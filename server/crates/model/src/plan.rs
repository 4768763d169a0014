//! Computes the exact steps of an action from the state of the cluster, or refuses the action.
//!
//! A plan has *steps*, which are its ZooKeeper operations, and *guards*, which are the conditions
//! that must still hold at execution. Its *digest* is a hash that identifies the plan that the
//! operator has reviewed. The digest covers the steps and guards. It does not cover the warnings
//! and effects, such as the next holder, because they may change while the operator reads the plan.

use zooscope_protocol::action::refusal::{BatchRefusal, ZnodeRefusal};
use zooscope_protocol::action::{Batch, Effect, Guard, Warning};
use zooscope_protocol::{Action, Plan, Refusal, Step, Target};

use crate::state::ClusterState;

mod batch;
mod checks;
mod commit_marker;
mod consumers;
mod dead_letter;
mod delete;
mod draft;
mod evict;
mod fix;
mod give_back;
mod handover;
mod holder;
mod item_name;
mod items;
mod left_out;
mod messages;
mod new_children;
mod protection;
mod put;
mod quotas;
mod release;
mod released;
mod requeue;
mod returning_item;
mod revoke;
mod set_acl;
mod subtree;
mod unreadable;
mod znodes;

pub use checks::target;
pub use commit_marker::marker_of_plan;
pub(crate) use dead_letter::default_directory as default_dead_letters;
pub use dead_letter::{origins_warning, replay_warning};
pub(crate) use fix::fixes;
pub use holder::unchecked_locks;
pub(crate) use items::check_allowed;
pub use items::is_item_taken;
pub use left_out::check_mirrored;
pub use messages::messages_warning;
pub use new_children::{NewChildren, item_claim, new_children};
pub use protection::{
    application_warning, check_change, check_new_path, check_reserved, enclosing_lock,
    lock_of_member, recipe_directory,
};
pub use quotas::TreeGrowth;
pub use returning_item::{is_item_away, is_item_free};
pub use set_acl::acl_tree;
pub use subtree::{CheckedTree, TreeLimit, deletable_tree, movable_tree};
pub use znodes::{checked_data_warning, size_warning};

use draft::Draft;
use items::TakenPolicy;

/// Plans an action. This reads only `state`, and sends nothing to ZooKeeper.
///
/// `salt` goes into the digest. It must differ between clusters, and must be secret if a reader of
/// the digest may not see all data.
///
/// # Errors
/// If the target is missing, protected or has changed, or the action is invalid or does not apply
/// to its recipe.
pub fn plan(state: &ClusterState, salt: &str, action: &Action) -> Result<Plan, Refusal> {
    Ok(draft(state, action, TakenPolicy::Refuse)?.finish(salt, action))
}

/// Plans one transaction of a job. Unlike an [`Action::Batch`], it may have any number of actions,
/// so the caller must keep it within ZooKeeper's size limit. The cost is linear in the actions, and
/// logarithmic in the depth of their queue.
///
/// # Errors
/// If one of the actions is refused, or they cannot be combined.
pub fn plan_batch(state: &ClusterState, salt: &str, actions: Vec<Action>) -> Result<Plan, Refusal> {
    let mut draft = draft_batch(state, &actions)?;
    warn_of_messages(state, &mut draft);
    Ok(complete(state, draft)?.finish(salt, &Action::Batch(Batch { actions })))
}

/// Like [`plan`], but follows a *returning item*: an item that its consumers keep putting back into
/// the queue, often under a new name. The action applies to whichever znode the item has at
/// execution time.
///
/// # Errors
/// The same as for [`plan`], except that a returning item is not refused because a consumer has
/// taken it.
pub fn plan_following(state: &ClusterState, salt: &str, action: &Action) -> Result<Plan, Refusal> {
    let Some(following) = returning_item::follow(state, action)? else {
        return plan(state, salt, action);
    };

    let mut draft = draft(state, &following.action, TakenPolicy::Wait)?;
    draft.effects.push(Effect::WaitsForFreeItem);
    if !following.by_data {
        return Ok(draft.finish(salt, action));
    }

    draft.guards.push(Guard::SameData);
    Ok(draft.finish_following(salt, action))
}

/// Plans the deletion of a znode that the console may not read. [`plan`] refuses such a deletion,
/// so it is never part of a batch or a job.
///
/// The caller must check the user's role. If ZooKeeper withholds the stat, the caller must also
/// find out whether the znode has children, and bind the digest to the parent's count of deleted
/// children.
///
/// # Errors
/// If the znode is missing, changed, protected or a member of a lock or queue, or is known to have
/// children.
pub fn plan_unreadable_deletion(
    state: &ClusterState,
    salt: &str,
    target: &Target,
) -> Result<Plan, Refusal> {
    let draft = complete(state, unreadable::delete(state, target)?)?;
    Ok(draft.finish(salt, &Action::Delete(target.clone())))
}

/// The warnings that the plan of an action would have. Fails like [`plan`].
pub(crate) fn assess(state: &ClusterState, action: &Action) -> Result<Vec<Warning>, Refusal> {
    Ok(draft(state, action, TakenPolicy::Refuse)?.warnings)
}

/// Drafts an action with all its warnings and notes. `taken` says what to do if a consumer has
/// taken the action's item.
fn draft(state: &ClusterState, action: &Action, taken: TakenPolicy) -> Result<Draft, Refusal> {
    let mut draft = draft_without_notes(state, action, taken)?;

    if let Action::Requeue(action) = action {
        requeue::add_items_ahead(state, action, &mut draft)?;
    }
    if !matches!(action, Action::Create(_) | Action::SetAcl(_)) {
        warn_of_messages(state, &mut draft);
    }

    complete(state, draft)
}

fn warn_of_messages(state: &ClusterState, draft: &mut Draft) {
    let znodes = draft.identities.iter().map(|znode| &znode.path);
    if let Some(warning) = messages_warning(state, znodes) {
        draft.warnings.insert(0, warning);
    }
}

/// Runs the checks that apply to every plan, and adds the notes from the declarations.
fn complete(state: &ClusterState, mut draft: Draft) -> Result<Draft, Refusal> {
    left_out::check_steps(state, &draft.steps)?;

    let order_warning = consumers::order_warning(state, &draft.steps);
    if let Some(warning) = order_warning.filter(|warning| !draft.warnings.contains(warning)) {
        draft.warnings.push(warning);
    }

    let is_move = |step: &Step| matches!(step, Step::Move { .. } | Step::Rename { .. });
    if draft.steps.iter().any(is_move) {
        draft.effects.push(Effect::MovedWithoutTtl);
    }

    let znodes = draft.identities.iter().map(|znode| &znode.path);
    let created = draft.steps.iter().filter_map(Step::creates);
    draft.notes = state
        .declarations()
        .notes(znodes.chain(created).chain([&draft.scope]));
    Ok(draft)
}

fn draft_without_notes(
    state: &ClusterState,
    action: &Action,
    taken: TakenPolicy,
) -> Result<Draft, Refusal> {
    if let Some(path) = action.path() {
        check_mirrored(state, path)?;
        left_out::check_parts(state, path)?;
    }

    match action {
        Action::Release(target) => release::release(state, target),
        Action::Revoke(target) => revoke::revoke(state, target),
        Action::Evict(session) => evict::evict(state, session),
        Action::Fix(target) => fix::fix(state, target),
        Action::Requeue(action) => requeue::requeue(state, action, taken),
        Action::GiveBack(action) => give_back::give_back(state, action),
        Action::DeadLetter(action) => dead_letter::dead_letter(state, action, taken),
        Action::Replay(target) => dead_letter::replay(state, target),
        Action::Delete(target) => delete::delete(state, target, taken),
        Action::Put(action) => put::put(state, action),
        Action::DeleteTree(target) => subtree::delete_tree(state, target),
        Action::Create(action) => znodes::create(state, action),
        Action::SetData(action) => znodes::set_data(state, action),
        Action::SetAcl(action) => set_acl::set_acl(state, action),
        // These actions write znodes that are not part of the state, so the console's server plans
        // them itself.
        Action::Restore(_) | Action::Import(_) | Action::Copy(_) | Action::Move(_) => {
            Err(ZnodeRefusal::NoSavedZnodes.into())
        }
        Action::Batch(batch) if batch.actions.len() > Batch::MAX_ACTIONS => {
            Err(BatchRefusal::BatchTooLong.into())
        }
        Action::Batch(batch) => {
            let mut draft = draft_batch(state, &batch.actions)?;
            draft
                .warnings
                .extend(batch::size_warning(state, &draft.steps));
            Ok(draft)
        }
    }
}

fn draft_batch(state: &ClusterState, actions: &[Action]) -> Result<Draft, Refusal> {
    batch::batch(actions, |action| {
        draft_without_notes(state, action, TakenPolicy::Refuse)
    })
}
