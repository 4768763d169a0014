//! Plans to ask the holder of a Curator lock to release it, by writing `__REVOKE__` into its znode
//! (`Revoker.attemptRevoke`).
//!
//! Only a lock with a listener (`makeRevocable`) reacts: its znode has no data, and its session
//! watches its own znode. Any other client would only lose its data, and the candidates of a
//! LeaderLatch would never lead again.

use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::{Effect, MissingWatches, Warning};
use zooscope_protocol::fact::{Guidance, RecipeText};
use zooscope_protocol::{Member, Refusal, RefusalCode, Step, Target};

use super::checks::current_znode;
use super::draft::Draft;
use super::holder::LockMember;
use crate::state::ClusterState;

pub(super) fn revoke(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    current_znode(state, target)?;
    let holder = LockMember::holder(state, &target.path)
        .map_err(|refusal| explain_for_waiter(state, target, refusal))?;
    if let Err(description) = holder.lock.release.revoke {
        let description = RecipeText::new(description);
        return Err(LockRefusal::NotRevocable { description }.into());
    }
    holder.check_certain()?;

    let data = holder.znode.data();
    let stat = holder.znode.stat();
    let was_asked = data == Step::REVOKE_MESSAGE.as_bytes();
    if !was_asked && stat.data_length > 0 {
        return Err(LockRefusal::HolderNotRevocable.into());
    }

    let mut draft = holder.draft();
    draft.warnings.extend(check_listener(state, &holder)?);

    if was_asked {
        draft
            .warnings
            .push(Warning::ReleaseAlreadyRequested { at: stat.mtime });
    }

    draft.steps.push(Step::RequestRelease {
        path: target.path.clone(),
        version: target.version,
    });
    draft.guards.extend(holder.holder_guards());
    draft.effects = vec![Effect::HolderNotified, Effect::WaitsForRelease];

    Ok(draft)
}

/// Rewords the refusal for a waiter. The usual text is about deleting the waiter's znode, but a
/// revocation request deletes nothing.
fn explain_for_waiter(state: &ClusterState, target: &Target, refusal: Refusal) -> Refusal {
    const REACTION: Guidance = Guidance::Tried(
        "A waiter of a revocable mutex gets the request at once, and not again when it holds the lock.",
    );

    let lock = state.lock_of(&target.path);
    let takes_requests = lock.is_some_and(|(_, lock)| lock.release.revoke.is_ok());
    if refusal.code != RefusalCode::NotHolder || !takes_requests {
        return refusal;
    }

    let reaction = RecipeText::new(REACTION);
    LockRefusal::IsWaiter { reaction }.into()
}

/// Checks in the last report of the servers that the owner watches its own znode. Returns a warning
/// if that is unknown.
fn check_listener(
    state: &ClusterState,
    holder: &LockMember<'_>,
) -> Result<Option<Warning>, Refusal> {
    /// How long a client may take to set its watch.
    const WATCH_DELAY_MS: u64 = 5_000;

    let Member {
        path,
        session,
        created,
        czxid,
        ..
    } = &holder.member;
    let missing = match state.session_report.watches.get(&holder.lock_path) {
        None => MissingWatches::NoReport,
        Some(watches) if session.is_some_and(|session| watches.contains(session, path)) => {
            return Ok(None);
        }
        Some(watches) if created.millis_until(watches.at) < WATCH_DELAY_MS => {
            MissingWatches::JustAcquired
        }
        Some(watches) if !session.is_some_and(|session| watches.covers(session, *czxid)) => {
            MissingWatches::SessionNotReported
        }
        Some(_) => {
            return Err(LockRefusal::HolderNotListening.into());
        }
    };
    Ok(Some(Warning::ListenerUnknown { missing }))
}
