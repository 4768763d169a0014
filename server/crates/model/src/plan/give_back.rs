//! Plans to give back an item that a consumer has taken. The consumer's *claim*, the znode with
//! which it locks the item, is deleted, so that other consumers can take the item.
//!
//! The tree does not show whether the consumer is still processing the item. So this is allowed
//! only if the servers report that its session has no connection, or if the operator forces it.
//!
//! Another consumer may create a claim with the same name in the meantime. To detect that, the plan
//! first writes the claim's own data back to it, and compares the stat that the write returns. The
//! write disturbs no client, because none watches that data.

use zooscope_protocol::action::refusal::ItemRefusal;
use zooscope_protocol::action::{
    ConsumerLibrary, Effect, ExpectedZnode, GiveBack, Guard, IrreversibleChange, ReturnPosition,
    TailPosition, TouchedZnode, Warning,
};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{Refusal, SessionId, Step, ZnodePath};

use super::checks::{expected_znode, identity_guards};
use super::consumers::library;
use super::draft::Draft;
use super::item_name::tail_prefix;
use super::items::{QueuedItem, not_item};
use crate::state::ClusterState;
use crate::tree::Znode;

pub(super) fn give_back(state: &ClusterState, action: &GiveBack) -> Result<Draft, Refusal> {
    let target = &action.target;
    let item = QueuedItem::of(state, target)?;
    item.check_movable()?;
    item.check_no_likely_claim()?;
    if item.queue.claims.is_none() {
        return Err(ItemRefusal::QueueWithoutClaims.into());
    }
    let Some((claim, session)) = item.items.claim(&item.item.name) else {
        return Err(ItemRefusal::ItemNotTaken.into());
    };

    let claim_znode = state
        .tree
        .get(&claim)
        .ok_or_else(|| not_item(&target.path))?;
    // `connected` is `None` if the servers have not reported whether the consumer has a connection.
    let connected = state
        .current_client(session, claim_znode.stat().ctime)
        .and_then(|client| client.connected);
    let is_disconnected = connected == Some(false);
    if !is_disconnected && !action.force {
        return Err(consumer_alive(session, connected));
    }

    let version = claim_znode.stat().version;
    let (keep_or_move, effect) = match action.to {
        ReturnPosition::Same => (
            Step::Check {
                path: target.path.clone(),
                version: target.version,
            },
            Effect::ItemGivenBack,
        ),
        ReturnPosition::Tail => (
            Step::Move {
                from: target.path.clone(),
                prefix: tail_prefix(&item, None, None, state.at)?,
            },
            Effect::ItemMovedToTail {
                position: TailPosition::GivenBack,
            },
        ),
    };

    let mut guards = identity_guards(target);

    guards.push(Guard::SameClaim {
        claim: FactPath::from(&claim),
        session,
        czxid: claim_znode.stat().czxid,
    });

    guards.push(Guard::StatVerified {
        znode: TouchedZnode::Claim,
    });

    if !action.force {
        guards.push(Guard::ConsumerDisconnected);
    }

    let mut draft = Draft {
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
        effects: vec![effect, item.data_and_acl_kept()],
        identities: vec![
            expected_znode(&target.path, item.znode),
            expected_claim(state, &claim, claim_znode),
        ],
        ..Draft::for_queue(&item.queue_path)
    };

    // Curator's consumers watch the items but not the claims. Raising the sequence counter creates
    // and deletes a child of the queue, which wakes them.
    if action.to == ReturnPosition::Same && library(item.queue) == Some(ConsumerLibrary::Curator) {
        let path = item.queue.items.clone();
        draft.steps.push(Step::RaiseCounter { path, by: 1 });
        draft.warnings.push(Warning::TakenLate);
    }

    Ok(draft)
}

/// Describes the claim that the plan expects to find, including the name of its consumer.
fn expected_claim(state: &ClusterState, claim: &ZnodePath, znode: &Znode) -> ExpectedZnode {
    let expected = expected_znode(claim, znode);
    let consumer = state
        .consumer(claim)
        .or_else(|| Some(state.contender(claim)?.2));
    let Some(consumer) = consumer else {
        return expected;
    };

    let consumer = state.client_names().named(consumer);
    ExpectedZnode {
        identity: consumer.identity,
        name_sources: consumer.name_sources,
        ..expected
    }
}

fn consumer_alive(session: Option<SessionId>, connected: Option<bool>) -> Refusal {
    let certain = connected == Some(true);
    match session {
        Some(session) => ItemRefusal::ConsumerAlive { session, certain }.into(),
        None => ItemRefusal::ConsumerUnknown.into(),
    }
}

fn warnings(item: &QueuedItem<'_>, action: &GiveBack, disconnected: bool) -> Vec<Warning> {
    let reaction = library(item.queue).map(|library| Warning::OldConsumerReaction {
        library,
        position: action.to,
    });

    let mut warnings = vec![Warning::ProcessedTwice { disconnected }];
    warnings.extend(reaction);
    warnings.push(Warning::NoUndo {
        change: IrreversibleChange::GiveBack,
    });
    if action.to == ReturnPosition::Tail {
        warnings.push(Warning::AgeResets);
    }

    warnings.push(item.unknown_consumers());
    warnings
}
