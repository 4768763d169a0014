//! Returning an item that a consumer has taken: its claim is deleted, so that others can take the item.
//!
//! The tree does not show whether the consumer is still processing the item, so this is allowed only if the servers report that its session
//! has no connection, or by force. Another consumer may create a claim with the same name, so the claim's own data is written back to it
//! first to detect a change. No client watches that data.

use zooscope_protocol::action::{
    Confirmation, ConsumerLibrary, Effect, GiveBack, Guard, IrreversibleChange, Prompt,
    ReturnPosition, TailPosition, TouchedZnode, Warning,
};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{Refusal, RefusalCode, SessionId, Step};

use super::item_name::tail_prefix;
use super::items::{QueuedItem, not_item};
use super::{Draft, expected_znode, identity_guards, not_allowed};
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
            Effect::GivenBack,
        ),
        ReturnPosition::Tail => (
            Step::Move {
                from: target.path.clone(),
                prefix: tail_prefix(&item, None, None, state.at)?,
            },
            Effect::GoesToTail {
                position: TailPosition::GivenBack,
            },
        ),
    };

    let mut guards = identity_guards(target);

    guards.push(Guard::SameMark {
        claim: FactPath::from(&claim),
        session,
        czxid: claim_znode.stat().czxid,
    });

    guards.push(Guard::Touched {
        znode: TouchedZnode::Claim,
    });

    if !action.force {
        guards.push(Guard::OwnerGone);
    }

    let confirm = match session {
        Some(session) => Confirmation::by_name(Prompt::ConsumerDigits, &session.last8()),
        None => Confirmation::by_name(Prompt::ItemName, &item.item.name),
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
        effects: vec![effect, item.same_content()],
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

fn warnings(item: &QueuedItem<'_>, action: &GiveBack, disconnected: bool) -> Vec<Warning> {
    let library = if item.queue.recipe.names.contains(&"kazoo.LockingQueue") {
        ConsumerLibrary::Kazoo
    } else {
        ConsumerLibrary::Curator
    };

    let mut warnings = vec![
        Warning::WorkedOnTwice { disconnected },
        Warning::OldConsumer {
            library,
            position: action.to,
        },
        Warning::NoUndo {
            change: IrreversibleChange::GiveBack,
        },
    ];
    if action.to == ReturnPosition::Tail {
        warnings.push(Warning::AgeResets);
    }

    warnings
}
