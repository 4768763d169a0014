//! Moves items to a dead-letter directory and replays them. `DEAD_LETTERS` in `recipes.rs`
//! documents the layout.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::refusal::DeadLetterRefusal;
use zooscope_protocol::action::{DeadLetter, Effect, TailPosition, Warning};
use zooscope_protocol::fact::Excerpt;
use zooscope_protocol::{DeadLetterOrigin, QueueKind, Refusal, Step, Target, ZnodePath};

use super::checks::{check_actions_on, expected_znode};
use super::draft::Draft;
use super::items::{
    QueuedItem, TakenPolicy, check_allowed, check_size, not_item, queue_with_items,
};
use super::left_out::check_mirrored;
use super::protection::{check_new_child, check_new_path, check_reserved};
use crate::recognize::catalog::list_bytes;
use crate::recognize::members::{DEAD_LETTER_PREFIX, MemberKind, is_uuid};
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::{Tree, Znode};

pub(super) fn dead_letter(
    state: &ClusterState,
    action: &DeadLetter,
    taken: TakenPolicy,
) -> Result<Draft, Refusal> {
    let target = &action.target;
    let item = QueuedItem::of(state, target)?;
    item.check_movable()?;
    item.check_not_taken(taken)?;

    let not_item = || not_item(&target.path);
    let directory = action
        .to
        .clone()
        .or_else(|| default_directory(&item.queue_path))
        .ok_or_else(not_item)?;
    check_directory(state, &directory)?;

    let letter = directory
        .child(&letter_name(target))
        .map_err(|_| not_item())?;
    if state.tree.get(&letter).is_some() {
        return Err(DeadLetterRefusal::DeadLetterExists {
            path: letter.into(),
        }
        .into());
    }

    let mut draft = item.draft(target)?;
    // The dead-letter directory is created even if it exists now, because another client may delete
    // it before the execution.
    let missing = state
        .tree
        .missing_ancestors(&directory)
        .into_iter()
        .chain([directory]);
    draft
        .steps
        .extend(missing.map(|path| Step::CreateDirectory {
            path,
            acl_of: item.queue.items.clone(),
        }));

    draft.steps.push(Step::Rename {
        from: target.path.clone(),
        path: letter.clone(),
    });
    draft.steps.push(Step::CreateOrigin {
        path: letter
            .child(DeadLetterOrigin::ZNODE_NAME)
            .map_err(|_| not_item())?,
        of: target.path.clone(),
        queue: item.queue_path.clone(),
        prefix: item.sibling_path(item.name_prefix()?)?,
    });

    draft.effects = vec![
        Effect::ItemDeadLettered {
            dead_letter: letter.into(),
        },
        item.data_and_acl_kept(),
        Effect::OriginStored,
    ];
    Ok(draft)
}

/// Returns the default dead-letter directory, which is a sibling of the queue. For a shard it is a
/// sibling of the parent, because Curator's `QueueSharder` treats every child as a shard.
pub(crate) fn default_directory(queue: &ZnodePath) -> Option<ZnodePath> {
    let is_shard = queue.name().strip_prefix("queue-").is_some_and(is_uuid);
    let queue = if is_shard {
        queue.parent()?
    } else {
        queue.clone()
    };

    queue
        .parent()?
        .child(&format!(
            "{}{}",
            queue.name(),
            DeadLetterOrigin::DIRECTORY_SUFFIX
        ))
        .ok()
}

/// Refuses a directory in which dead letters would do harm.
fn check_directory(state: &ClusterState, directory: &ZnodePath) -> Result<(), Refusal> {
    if check_reserved(directory).is_err() {
        return Err(DeadLetterRefusal::DeadLettersReserved {
            directory: directory.into(),
        }
        .into());
    }
    check_new_path(directory)?;

    let is_used = |path: &ZnodePath| match state.queue(path) {
        Some(queue) => queue.kind != QueueKind::DeadLetter,
        None => state.catalog.locks.contains_key(path),
    };

    match std::iter::successors(Some(directory.clone()), ZnodePath::parent).find(is_used) {
        None => Ok(()),
        Some(path) => Err(DeadLetterRefusal::DeadLettersInRecipe { path: path.into() }.into()),
    }
}

/// Names the dead letter for an item. The czxid alone is not unique, because items that were
/// created in one transaction share it, so the name also depends on the path.
fn letter_name(target: &Target) -> String {
    let hash = hex::encode(&Sha256::digest(target.path.as_str())[..4]);
    format!("{DEAD_LETTER_PREFIX}{hash}-{:019}", target.czxid.0)
}

/// Plans to move a dead letter back to the tail of its queue.
pub(super) fn replay(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    let item = QueuedItem::of(state, target)?;
    let (origin_path, origin_znode) = origin_znode(&item)?;
    check_size(item.znode)?;

    let origin = item.item.dead_letter_origin.as_ref();
    let origin = origin.ok_or(DeadLetterRefusal::OriginUnreadable)?;

    check_origin(state, origin)?;
    let directory = origin.prefix.parent().unwrap_or_default();
    let mut draft = item.draft(target)?;
    let missing = state.tree.missing_ancestors(&origin.prefix);
    draft
        .steps
        .extend(missing.iter().map(|path| Step::CreateDirectory {
            path: path.clone(),
            acl_of: target.path.clone(),
        }));
    draft.steps.extend([
        Step::Delete {
            path: origin_path.clone(),
            version: origin_znode.stat().version,
        },
        Step::Move {
            from: target.path.clone(),
            prefix: origin.prefix.clone(),
        },
    ]);

    let reason = Excerpt::new(&origin_path, &origin.reason);
    draft.warnings.push(Warning::ProcessedAgain { reason });

    let position = TailPosition::Replayed {
        directory: directory.into(),
    };
    draft.effects = vec![
        Effect::ItemMovedToTail { position },
        item.data_and_acl_kept(),
    ];
    draft
        .effects
        .extend(missing.last().map(|parent| Effect::CreatesParents {
            parent: parent.into(),
            count: saturating_u32(missing.len()),
        }));
    draft
        .identities
        .push(expected_znode(&origin_path, origin_znode));
    Ok(draft)
}

/// Warns if `count` dead letters like this one could make their queue too long for Java clients.
pub fn replay_warning(
    state: &ClusterState,
    origin: &DeadLetterOrigin,
    count: usize,
) -> Option<Warning> {
    /// Each name in a list is preceded by its length.
    const LENGTH_BYTES: usize = 4;

    let directory = state.tree.get(&origin.prefix.parent()?);
    let added = count * (origin.origin.name().len() + LENGTH_BYTES);
    let is_too_long =
        directory.map_or(0, list_bytes) + added >= state.thresholds.max_packet_bytes();

    let queue = state.queue(&origin.queue);
    let is_kazoo = queue.is_some_and(|queue| queue.item_kind == MemberKind::KazooEntry);
    (is_too_long && !is_kazoo).then_some(Warning::QueueGetsTooLong)
}

/// Warns if these items are the dead letters of more than one queue.
pub fn origins_warning<'a>(
    state: &ClusterState,
    items: impl Iterator<Item = &'a ZnodePath>,
) -> Option<Warning> {
    let origins = items.filter_map(|item| {
        let (_, queue) = queue_with_items(state, &item.parent()?)?;
        if queue.kind != QueueKind::DeadLetter {
            return None;
        }
        let letter = state.tree.get(item)?;
        Some(state.items(queue)?.dead_letter_origin(letter)?.queue)
    });

    let count = saturating_u32(BTreeSet::from_iter(origins).len());
    (count > 1).then_some(Warning::SeveralOrigins { count })
}

/// Refuses an origin to which the item cannot return. The origin is not trusted, because any client
/// may have written it.
fn check_origin(state: &ClusterState, origin: &DeadLetterOrigin) -> Result<(), Refusal> {
    let DeadLetterOrigin {
        queue: queue_path,
        origin,
        prefix,
        ..
    } = origin;
    // The stored paths must agree with each other: the new name and the item's former path lie in
    // the same directory and share the prefix, and that directory is the queue or one of its
    // children.
    let is_part = |directory: &ZnodePath| {
        directory == queue_path || directory.parent().as_ref() == Some(queue_path)
    };

    let directory = prefix.parent().filter(|directory| {
        is_part(directory)
            && origin.parent().as_ref() == Some(directory)
            && origin.name().starts_with(prefix.name())
    });

    let Some(directory) = directory else {
        return Err(DeadLetterRefusal::OriginInconsistent.into());
    };
    check_mirrored(state, origin)?;

    let Some(znode) = state.tree.get(&directory) else {
        // The directories of a `SimpleDistributedQueue` are containers, which the server removes
        // with the last item.
        if prefix.name() == "qn-" && directory == *queue_path && is_unused_place(state, &directory)
        {
            return Ok(());
        }
        return Err(DeadLetterRefusal::OriginDeleted {
            directory: directory.into(),
        }
        .into());
    };

    let is_lock = state.lock(queue_path).is_some() || state.lock(&directory).is_some();
    match state.queue(queue_path) {
        Some(queue) if queue.items == directory && queue.kind != QueueKind::DeadLetter => {
            check_allowed(state, queue_path, queue)
        }
        // The item came from this empty directory, so treat the directory as a queue unless it is
        // known to be a lock.
        None if znode.child_count() == 0 && !znode.is_ephemeral() && !is_lock => {
            check_actions_on(state, queue_path)
        }
        _ => Err(DeadLetterRefusal::OriginReplaced {
            queue: queue_path.into(),
        }
        .into()),
    }
}

/// Whether a missing directory could be created without becoming part of any recipe or application.
fn is_unused_place(state: &ClusterState, directory: &ZnodePath) -> bool {
    let missing = state.tree.missing_ancestors(directory);
    let parent = missing
        .first()
        .unwrap_or(directory)
        .parent()
        .unwrap_or_default();

    directory.depth() < Tree::MAX_DEPTH
        && check_reserved(directory).is_ok()
        && check_new_child(state, &parent, directory).is_ok_and(|warnings| warnings.is_empty())
}

/// Returns the child of a dead letter that stores its origin. Refuses a dead letter that has any
/// other znode below it.
pub(super) fn origin_znode<'a>(item: &QueuedItem<'a>) -> Result<(ZnodePath, &'a Znode), Refusal> {
    let origin = item.znode.child(DeadLetterOrigin::ZNODE_NAME);
    let origin = origin.filter(|origin| origin.child_count() == 0 && item.is_dead_letter());
    match (
        origin,
        item.znode.child_count(),
        item.item.path.child(DeadLetterOrigin::ZNODE_NAME),
    ) {
        (Some(origin), 1, Ok(path)) => Ok((path, origin)),
        _ => Err(DeadLetterRefusal::ForeignDeadLetter.into()),
    }
}
