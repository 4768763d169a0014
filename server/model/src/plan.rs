//! Computes the exact steps of an action from the state of the cluster, or refuses it.
//!
//! The digest of a plan covers its steps and guards, but not its warnings and effects, such as the next holder. Those may change while the
//! operator reads the plan.

use std::collections::BTreeSet;

use serde::Serialize;
use sha2::{Digest, Sha256};
use zooscope_protocol::action::refusal::{TargetChange, ZnodeRefusal};
use zooscope_protocol::action::{
    Confirmation, Effect, ExcludedZnode, ExpectedZnode, Guard, GuardCode, Prompt, Warning,
};
use zooscope_protocol::fact::{Fact as _, FactPath, Statement, Verbatim};
use zooscope_protocol::{
    AclEntry, Action, Plan, Refusal, SessionId, Step, Target, ZnodePath, Zxid,
};

use crate::recipes::DetectedRecipe;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::Znode;

mod batch;
mod cure;
mod dead_letter;
mod delete;
mod evict;
mod give_back;
mod holder;
mod item_name;
mod items;
mod protection;
mod put;
mod release;
mod requeue;
mod restore;
mod returning_item;
mod revoke;
mod set_acl;
mod subtree;
mod znodes;

pub use batch::plan_tree_part;
pub(crate) use cure::cures;
pub use holder::unchecked_locks;
pub use restore::{Restoration, plan_restore};
pub use returning_item::{is_item_away, is_item_free};
pub use set_acl::acl_tree;
pub use subtree::{CheckedTree, TreeLimit, deletable_tree};

use items::TakenPolicy;

/// The metadata of a znode before an action changed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedZnode {
    pub path: ZnodePath,
    pub czxid: Zxid,
    pub version: i32,
    /// The hash of its data, in hexadecimal.
    pub sha256: String,
    /// The length of its data.
    pub size: u32,
    pub acl_version: i32,
    pub acl: Vec<AclEntry>,
}

pub fn plan(state: &ClusterState, cluster: &str, action: &Action) -> Result<Plan, Refusal> {
    Ok(draft(state, action, TakenPolicy::Refuse)?.finish(cluster, action))
}

/// Plans an action that follows a returning item to its znode at execution time.
pub fn plan_following(
    state: &ClusterState,
    cluster: &str,
    action: &Action,
) -> Result<Plan, Refusal> {
    let Some(following) = returning_item::follow(state, action)? else {
        return plan(state, cluster, action);
    };

    let mut draft = draft(state, &following.action, TakenPolicy::Wait)?;
    draft.effects.push(Effect::WhenFree);
    if !following.by_data {
        return Ok(draft.finish(cluster, action));
    }

    draft.guards.push(Guard::SameData);
    Ok(draft.finish_following(cluster, action))
}

/// The warnings that the plan of an action would have. Fails like [`plan`].
pub(crate) fn assess(state: &ClusterState, action: &Action) -> Result<Vec<Warning>, Refusal> {
    Ok(draft(state, action, TakenPolicy::Refuse)?.warnings)
}

fn draft(state: &ClusterState, action: &Action, taken: TakenPolicy) -> Result<Draft, Refusal> {
    match action {
        Action::Release(target) => release::release(state, target),
        Action::Revoke(target) => revoke::revoke(state, target),
        Action::Evict(session) => evict::evict(state, session),
        Action::Cure(target) => cure::cure(state, target),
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
        // The saved znodes are not part of the state, see `plan_restore`.
        Action::Restore(_) => Err(ZnodeRefusal::NoSavedZnodes.into()),
        Action::Batch(batch) => batch::batch(state, &batch.actions),
    }
}

/// A plan without its digest. The digest covers the serialized fields.
#[derive(Serialize)]
struct Draft {
    scope: ZnodePath,
    steps: Vec<Step>,
    guards: Vec<Guard>,
    #[serde(skip)]
    warnings: Vec<Warning>,
    #[serde(skip)]
    effects: Vec<Effect>,
    #[serde(skip)]
    confirm: Confirmation,
    identities: Vec<ExpectedZnode>,
    #[serde(skip)]
    excluded: Vec<ExcludedZnode>,
}

#[derive(Serialize)]
struct DigestInput<'a> {
    cluster: &'a str,
    action: &'a Action,
    #[serde(flatten)]
    draft: &'a Draft,
}

/// The input of the digest if the action follows an item. It does not contain the item's current znode, which may change before the
/// execution.
#[derive(Serialize)]
struct ItemDigestInput<'a> {
    cluster: &'a str,
    action: &'a Action,
    scope: &'a ZnodePath,
    guards: Vec<GuardCode>,
}

impl Draft {
    fn new(scope: ZnodePath, confirm: Confirmation) -> Self {
        Self {
            scope,
            steps: Vec::new(),
            guards: Vec::new(),
            warnings: Vec::new(),
            effects: Vec::new(),
            confirm,
            identities: Vec::new(),
            excluded: Vec::new(),
        }
    }

    /// A draft that is confirmed with the name of its scope.
    fn for_znode(path: &ZnodePath) -> Self {
        Self::new(
            path.clone(),
            Confirmation::by_name(Prompt::ZnodeName, path.name()),
        )
    }

    fn finish_following(self, cluster: &str, action: &Action) -> Plan {
        let guards = self.guards.iter().map(Guard::code).collect();
        let digest = digest(&ItemDigestInput {
            cluster,
            action,
            scope: &self.scope,
            guards,
        });

        // The name to type must stay the same while the item gets new znodes.
        let name = action.path().map_or("", ZnodePath::name);
        let confirm = Confirmation::by_name(Prompt::ItemName, name);
        Plan {
            digest,
            confirm,
            ..self.finish(cluster, action)
        }
    }

    fn finish(self, cluster: &str, action: &Action) -> Plan {
        let digest = digest(&DigestInput {
            cluster,
            action,
            draft: &self,
        });
        let Self {
            scope,
            steps,
            guards,
            warnings,
            effects,
            confirm,
            identities,
            excluded,
        } = self;

        Plan {
            digest,
            action: action.clone(),
            scope,
            steps,
            guards: Statement::all(guards),
            warnings: Statement::all(warnings),
            effects: Statement::all(effects),
            confirm,
            identities,
            excluded,
        }
    }
}

fn digest(input: &impl Serialize) -> String {
    // Serialising these types cannot fail.
    hex::encode(Sha256::digest(
        serde_json::to_vec(input).unwrap_or_default(),
    ))
}

/// Fails if the target has changed since the operator saw it.
fn current_znode<'a>(state: &'a ClusterState, target: &Target) -> Result<&'a Znode, Refusal> {
    let path = FactPath::from(&target.path);
    let Some(znode) = state.tree.get(&target.path) else {
        return Err(ZnodeRefusal::TargetDeleted { path }.into());
    };
    check_readable(&target.path, znode)?;

    let stat = znode.stat();
    let change = if stat.czxid != target.czxid {
        TargetChange::Recreated
    } else if stat.owner() != target.session {
        TargetChange::Owner
    } else if stat.version != target.version {
        TargetChange::Data
    } else {
        return Ok(znode);
    };

    Err(ZnodeRefusal::TargetChanged { path, change }.into())
}

/// The executor reads each znode to verify that it is still the planned one.
fn check_readable(path: &ZnodePath, znode: &Znode) -> Result<(), Refusal> {
    if znode.readable() {
        return Ok(());
    }
    Err(ZnodeRefusal::TargetUnreadable { path: path.into() }.into())
}

/// Refuses a recipe that forbids actions.
fn check_unprotected(recipe: &DetectedRecipe) -> Result<(), Refusal> {
    match recipe.protection.map(Verbatim::new) {
        Some(description) => Err(ZnodeRefusal::ProtectedRecipe { description }.into()),
        None => Ok(()),
    }
}

/// The current znode at a path, as a target.
pub(crate) fn target(path: ZnodePath, znode: &Znode) -> Target {
    let stat = znode.stat();
    Target {
        path,
        czxid: stat.czxid,
        version: stat.version,
        session: stat.owner(),
    }
}

fn expected_znode(path: &ZnodePath, znode: &Znode) -> ExpectedZnode {
    let Target {
        path,
        czxid,
        version,
        session,
    } = target(path.clone(), znode);

    ExpectedZnode {
        path,
        czxid,
        version,
        session,
        created: znode.stat().ctime,
        identity: None,
    }
}

/// The guards of every plan for one znode.
fn identity_guards(target: &Target) -> Vec<Guard> {
    vec![
        Guard::SameCzxid {
            czxid: target.czxid,
        },
        Guard::SameOwner {
            session: target.session,
        },
        Guard::SameVersion {
            version: target.version,
        },
    ]
}

/// The sessions that are notified of a change, as far as the servers have reported their watches.
fn watchers_effect(
    state: &ClusterState,
    is_changed: impl Fn(&ZnodePath) -> bool,
) -> Option<Effect> {
    let reported = state
        .session_report
        .watches
        .values()
        .flat_map(|watches| &watches.by_path);
    let watchers: BTreeSet<&SessionId> = reported
        .filter(|(path, _)| is_changed(path))
        .flat_map(|(_, sessions)| sessions)
        .collect();

    let count = saturating_u32(watchers.len());
    (count > 0).then_some(Effect::Watchers { count })
}

/// In bytes.
fn data_size(znode: &Znode) -> u32 {
    u32::try_from(znode.stat().data_length).unwrap_or(0)
}
