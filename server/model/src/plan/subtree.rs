//! Deletion of znodes that are not items of a queue: one, or a subtree.

use std::collections::BTreeMap;

use zooscope_protocol::action::Confirmation;
use zooscope_protocol::{
    Plan, PlanMessage, Refusal, RefusalCode, SessionId, Step, Target, ZnodePath,
};

use super::protection::{LockOrQueue, check_change};
use super::restore::enclosing_lock;
use super::{Draft, current_znode, expected_znode, identity_guards, not_allowed, watchers_effect};
use crate::state::ClusterState;
use crate::tree::Znode;

/// A subtree that can be changed.
#[derive(Debug)]
pub struct CheckedTree<'a> {
    /// A znode comes before its children.
    pub znodes: Vec<(ZnodePath, &'a Znode)>,
    pub warnings: Vec<PlanMessage>,
    pub effects: Vec<PlanMessage>,
}

/// How many recipes a warning names.
const MAX_NAMED: usize = 10;

/// The maximum size of a subtree.
#[derive(Debug, Clone, Copy)]
pub struct TreeLimit {
    pub znodes: usize,
    pub bytes: usize,
}

impl TreeLimit {
    /// The largest subtree that one transaction deletes or restores.
    pub const TRANSACTION: Self = Self {
        znodes: 1_000,
        bytes: 512 * 1024,
    };
    pub const BULK: Self = Self {
        znodes: 100_000,
        bytes: 256 * 1024 * 1024,
    };
}

/// Deletes a znode that has no children.
pub(super) fn delete(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    if current_znode(state, target)?.child_count() > 0 {
        let detail = format!(
            "`{}` has children; use `delete_tree` to delete them too",
            target.path
        );
        return Err(Refusal::new(RefusalCode::NotEmpty, detail));
    }

    draft(
        state,
        target,
        TreeLimit {
            bytes: usize::MAX,
            ..TreeLimit::TRANSACTION
        },
    )
}

pub(super) fn delete_tree(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    let draft = draft(state, target, TreeLimit::TRANSACTION);
    draft.map_err(|refusal| match refusal.code {
        RefusalCode::DataTooLarge => Refusal::new(
            RefusalCode::UseBulk,
            format!(
                "{}. A bulk job can delete it in several transactions",
                refusal.detail
            ),
        ),
        _ => refusal,
    })
}

/// Deletes one znode of a subtree that was checked as a whole. ZooKeeper refuses it if it has children by then.
pub(super) fn delete_part(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    let znode = current_znode(state, target)?;
    Ok(Draft {
        steps: vec![Step::Delete {
            path: target.path.clone(),
            version: target.version,
        }],
        identities: vec![expected_znode(&target.path, znode)],
        ..Draft::for_znode(&target.path)
    })
}

fn draft(state: &ClusterState, target: &Target, limit: TreeLimit) -> Result<Draft, Refusal> {
    let CheckedTree {
        znodes,
        warnings,
        mut effects,
    } = deletable_tree(state, target, limit)?;

    let delete = |(path, znode): &(ZnodePath, &Znode)| Step::Delete {
        path: path.clone(),
        version: znode.stat().version,
    };

    let mut guards = identity_guards(target);
    let mut confirm = Confirmation::by_name("the name of the znode", target.path.name());
    if znodes.len() > 1 {
        let expected = znodes.len().to_string();
        confirm = Confirmation {
            what: "the number of znodes".to_owned(),
            expected,
        };
        guards.push(PlanMessage::new(
            "same_subtree",
            "The subtree contains exactly the listed znodes.",
        ));

        effects.push(PlanMessage::new(
            "all_or_none",
            "They are deleted in one transaction: all of them or none.",
        ));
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

/// Checks that a subtree can be deleted, and describes its content. Linear in its size, up to the limit.
pub fn deletable_tree<'a>(
    state: &'a ClusterState,
    target: &Target,
    limit: TreeLimit,
) -> Result<CheckedTree<'a>, Refusal> {
    let root = current_znode(state, target)?;
    let mut warnings = check_change(state, &target.path)?;

    let too_large = || {
        let znodes = limit.znodes;
        let kib = limit.bytes / 1024;
        let detail = format!(
            "`{}` has more than {znodes} znodes or {kib} KiB of data",
            target.path
        );
        Refusal::new(RefusalCode::DataTooLarge, detail)
    };

    if root.descendants() >= limit.znodes as u64 {
        return Err(too_large());
    }

    let znodes: Vec<_> = state.tree.subtree(&target.path).collect();
    let bytes: usize = znodes
        .iter()
        .map(|(_, znode)| usize::try_from(znode.stat().data_length).unwrap_or(0))
        .sum();
    if bytes > limit.bytes {
        return Err(too_large());
    }
    if let Some((path, _)) = znodes.iter().find(|(_, znode)| !znode.readable()) {
        let detail =
            format!("the console has no READ permission for `{path}`, so it could not restore it");
        return Err(Refusal::new(RefusalCode::NoAuth, detail));
    }

    warnings.extend(check_unused(state, &znodes)?);
    warnings.extend(recipe_warnings(
        state,
        &znodes,
        "Their clients may fail without them.",
    ));

    let mut owners = BTreeMap::<SessionId, usize>::new();
    for owner in znodes.iter().filter_map(|(_, znode)| znode.stat().owner()) {
        *owners.entry(owner).or_default() += 1;
    }

    warnings.extend(ephemerals_warning(&owners));
    let count = match znodes.len() {
        1 => "The znode is".to_owned(),
        count => format!("{count} znodes are"),
    };
    let mut effects = vec![PlanMessage::new(
        "is_gone",
        format!("{count} deleted, with {bytes} bytes of data."),
    )];
    effects.extend(watchers_effect(state, |path| path.is_within(&target.path)));

    if target
        .path
        .parent()
        .is_some_and(|parent| enclosing_lock(state, &parent).is_some())
    {
        let sentence = "This cannot be undone: the console does not restore znodes inside a lock.";
        warnings.push(PlanMessage::new("no_undo", sentence));
    } else if owners.values().sum::<usize>() < znodes.len() {
        effects.push(PlanMessage::new(
            "can_be_restored",
            "Data and ACLs are stored with the audit log first, and can be restored from there.",
        ));
    }

    Ok(CheckedTree {
        znodes,
        warnings,
        effects,
    })
}

/// Refuses a subtree with a lock or queue in use. Only warns if its recipe is uncertain.
fn check_unused(
    state: &ClusterState,
    znodes: &[(ZnodePath, &Znode)],
) -> Result<Vec<PlanMessage>, Refusal> {
    let mut likely = Vec::new();
    for (path, _) in znodes {
        let Some(lock_or_queue) = LockOrQueue::at(state, path) else {
            continue;
        };
        if lock_or_queue.recipe().protection.is_some() || !lock_or_queue.is_in_use() {
            continue;
        }

        let kind = lock_or_queue.kind();
        if lock_or_queue.is_certain() {
            let in_use = match kind {
                "queue" => format!("an item of the queue `{path}` is being processed"),
                _ => format!("the lock `{path}` is held"),
            };
            return Err(not_allowed(format!(
                "{in_use}; wait until its client is done, or stop the client"
            )));
        }

        likely.push(format!(
            "It contains `{path}`, which looks like a {kind} in use."
        ));
    }

    Ok(protection_warnings(likely))
}

/// Warnings about the recipes below the root of a subtree. `risk` describes the consequence for their clients.
pub(super) fn recipe_warnings(
    state: &ClusterState,
    znodes: &[(ZnodePath, &Znode)],
    risk: &str,
) -> Vec<PlanMessage> {
    let mut protection = Vec::new();
    let mut others = Vec::new();
    for (path, _) in znodes.iter().skip(1) {
        let Some(lock_or_queue) = LockOrQueue::at(state, path) else {
            continue;
        };
        match lock_or_queue.recipe().protection {
            Some(reason) => protection.push(format!("It contains `{path}`. {reason}")),
            None => others.push(format!("the {} `{path}`", lock_or_queue.kind())),
        }
    }

    let mut warnings = protection_warnings(protection);
    if !others.is_empty() {
        let sentence = format!("It contains {}. {risk}", list(&others, MAX_NAMED));
        warnings.push(PlanMessage::new("contains_recipes", sentence));
    }
    warnings
}

fn protection_warnings(sentences: Vec<String>) -> Vec<PlanMessage> {
    let warning = |sentence| PlanMessage::new(Plan::PROTECTION_WARNING, sentence);
    sentences.into_iter().take(MAX_NAMED).map(warning).collect()
}

fn ephemerals_warning(owners: &BTreeMap<SessionId, usize>) -> Option<PlanMessage> {
    const MAX_SESSIONS: usize = 5;

    let count: usize = owners.values().sum();
    let sessions: Vec<String> = owners
        .iter()
        .map(|(session, count)| format!("session {session} owns {count}"))
        .collect();
    let sentence = format!(
        "{count} of them are ephemeral and cannot be restored, and their clients may still need them: {}.",
        list(&sessions, MAX_SESSIONS)
    );
    (count > 0).then(|| PlanMessage::new("ephemerals", sentence))
}

/// The first few names, and how many more there are.
fn list(names: &[String], max: usize) -> String {
    let listed = names[..names.len().min(max)].join(", ");
    match names.len().saturating_sub(max) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
