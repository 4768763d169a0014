//! Returning an item that a consumer has taken: its claim is deleted, so that others can take the item.
//!
//! The tree does not show whether the consumer is still processing the item, so this is allowed only if the servers report that its session
//! has no connection, or by force. Another consumer may create a claim with the same name, so the claim's own data is written back to it
//! first to detect a change. No client watches that data.

use zooscope_protocol::action::{Confirmation, GiveBack, ReturnPosition};
use zooscope_protocol::{PlanMessage, Refusal, RefusalCode, SessionId, Step};

use super::item_name::tail_prefix;
use super::items::{QueuedItem, not_item};
use super::{Draft, age_resets, expected_znode, identity_guards, not_allowed, same_content};
use crate::state::ClusterState;

pub(super) fn give_back(state: &ClusterState, action: &GiveBack) -> Result<Draft, Refusal> {
    let target = &action.target;
    let item = QueuedItem::of(state, target)?;
    item.check_movable()?;
    if item.queue.claims.is_none() {
        return Err(not_allowed(
            "consumers of this queue do not record the items that they have taken: they delete an item before they process it, so there is \
             nothing to return. Add the item again if it was lost",
        ));
    }
    let Some((claim, session)) = item.items.claim(&item.item.name) else {
        return Err(Refusal::new(
            RefusalCode::NotTaken,
            "no consumer has taken the item, so it is already available",
        ));
    };

    let claim_znode = state
        .tree
        .get(&claim)
        .ok_or_else(|| not_item(&target.path))?;
    let connected = state
        .current_client(session, claim_znode.stat().ctime)
        .and_then(|client| client.connected);
    let is_disconnected = connected == Some(false);
    if !is_disconnected && !action.force {
        return Err(owner_alive(session, connected));
    }

    let version = claim_znode.stat().version;
    let (keep_or_move, effect) = match action.to {
        ReturnPosition::Same => (
            Step::Check {
                path: target.path.clone(),
                version: target.version,
            },
            PlanMessage::new(
                "given_back",
                "The item becomes available at its current position.",
            ),
        ),
        ReturnPosition::Tail => (
            Step::Move {
                from: target.path.clone(),
                prefix: tail_prefix(&item, None, None, state.at)?,
            },
            PlanMessage::new(
                "goes_to_tail",
                "The item becomes available at the tail, with a new number.",
            ),
        ),
    };

    let mut guards = identity_guards(target);
    let owner = session.map_or_else(
        || "nobody".to_owned(),
        |session| format!("session {session}"),
    );
    guards.push(PlanMessage::new(
        "same_mark",
        format!(
            "Its claim `{claim}` was created by {owner} in transaction {}.",
            claim_znode.stat().czxid
        ),
    ));

    guards.push(PlanMessage::new(
        "touched",
        "The claim's own data is written back to it first, and the returned stat is compared with the plan.",
    ));

    if !action.force {
        guards.push(PlanMessage::new(
            "owner_gone",
            "The session that has taken it has no connection to any server.",
        ));
    }

    let confirm = match session {
        Some(session) => Confirmation {
            what: "the last 8 digits of the session that has taken it".to_owned(),
            expected: session.last8(),
        },
        None => Confirmation::by_name("the item's name", &item.item.name),
    };

    Ok(Draft {
        steps: vec![
            Step::Touch {
                path: claim.clone(),
                version,
            },
            keep_or_move,
            Step::Delete {
                path: claim.clone(),
                version,
            },
        ],
        guards,
        warnings: warnings(&item, action, is_disconnected),
        effects: vec![effect, same_content(item.item.size)],
        identities: vec![
            expected_znode(&target.path, item.znode),
            expected_znode(&claim, claim_znode),
        ],
        ..Draft::new(item.queue_path, confirm)
    })
}

fn owner_alive(session: Option<SessionId>, connected: Option<bool>) -> Refusal {
    let Some(session) = session else {
        let detail = "the item's claim has no known owner, so the console cannot tell whether a consumer is still processing the item. Find out \
                      who created the claim, or use force if processing the item twice does no harm";
        return Refusal::new(RefusalCode::OwnerAlive, detail);
    };

    let connection = if connected == Some(true) {
        "which is connected"
    } else {
        "and not every server reports whether it is still connected"
    };
    let detail = format!(
        "the item is taken by session {session}, {connection}: if it were returned now, it would be processed twice. Stop that consumer, \
         or wait until its session ends. Use force only if processing the item twice does no harm"
    );
    Refusal::new(RefusalCode::OwnerAlive, detail)
}

fn warnings(item: &QueuedItem<'_>, action: &GiveBack, is_disconnected: bool) -> Vec<PlanMessage> {
    let is_kazoo = item.queue.recipe.names.contains(&"kazoo.LockingQueue");
    let processed_twice = if is_disconnected {
        "The consumer has lost its connection but may still run. If it continues with the item, the item is processed twice."
    } else {
        "The consumer is not notified and continues with the item while another one takes it, so the item is processed twice."
    };

    let old_consumer = match (is_kazoo, action.to) {
        (true, ReturnPosition::Same) => {
            "In the old kazoo consumer, `holds_lock()` and `consume()` raise NoNodeError, or `consume()` returns False once another one \
             has taken the item, and its `get()` returns the same item again and again until it releases it."
        }
        (true, ReturnPosition::Tail) => {
            "In the old kazoo consumer, `consume()` raises NoNodeError, and its `get()` returns the old item again and again until it \
             releases it."
        }
        (false, _) => {
            "The old Curator consumer notices nothing. Both consumers finish without an error, and a running consumer looks for items again only when the \
             queue's children change."
        }
    };
    let mut warnings = vec![
        PlanMessage::new("worked_on_twice", processed_twice),
        PlanMessage::new("old_consumer", old_consumer),
        PlanMessage::new(
            "no_undo",
            "This cannot be undone: a claim belongs to the session that created it.",
        ),
    ];
    if action.to == ReturnPosition::Tail {
        warnings.push(age_resets());
    }

    warnings
}
