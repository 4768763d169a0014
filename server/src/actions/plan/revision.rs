//! Brings the mirror up to date before an action is planned on it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_cluster::{Reread, WATCHES_INTERVAL};
use zooscope_model::{Revision, Tree, is_item_away, unchecked_locks, views};
use zooscope_protocol::action::SetData;
use zooscope_protocol::action::refusal::{ExecutionRefusal, OperationRefusal, ReadRefusal};
use zooscope_protocol::{Action, Refusal, Timestamp, ZnodePath};

use crate::actions::caller::Caller;
use crate::app::left_out_refusal;
use crate::clock;

/// How long to wait for an item that is about to return to its queue.
const RETURN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the servers to report the watches on a lock's znodes, which confirm who
/// holds the lock. Two queries may be needed, one second apart.
const HOLDER_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the newest revision. If the action depends on sessions or watches, the data about them
/// is refreshed first.
pub(in crate::actions) async fn fresh_revision(caller: &Caller, action: &Action) -> Arc<Revision> {
    let depends_on_sessions = |action: &Action| matches!(action, Action::GiveBack(_));
    match action {
        Action::Revoke(target) | Action::Fix(target) => {
            if let Some(path) = views::lock_of(&caller.mirror.current(), &target.path) {
                caller.cluster.refresh_watches(&path).await;
            }
        }
        Action::Release(_) | Action::Evict(_) => refresh_lock_watches(caller, action).await,
        Action::GiveBack(_) => caller.cluster.refresh_sessions().await,
        Action::Batch(batch) if batch.actions.iter().any(depends_on_sessions) => {
            caller.cluster.refresh_sessions().await;
        }
        _ if is_item_away(&caller.mirror.current(), action) => {
            let has_returned = |revision: &Revision| !is_item_away(revision, action);
            return caller.mirror.wait_for(RETURN_TIMEOUT, has_returned).await;
        }
        _ => {}
    }

    caller.mirror.current()
}

/// Asks the servers for the watches on the locks that an action releases. The plan uses these
/// watches to confirm that the holder really has the lock. The request is repeated until the answer
/// is recent and conclusive, or until [`HOLDER_CHECK_TIMEOUT`] has passed.
async fn refresh_lock_watches(caller: &Caller, action: &Action) {
    let deadline = Instant::now() + HOLDER_CHECK_TIMEOUT;
    let oldest = clock::ago(WATCHES_INTERVAL);

    let reported_at = |revision: &Revision, lock: &ZnodePath| {
        revision
            .session_report
            .watches
            .get(lock)
            .map(|watches| watches.at)
    };

    let mut revision = caller.mirror.current();
    loop {
        let locks = unchecked_locks(&revision, action, oldest);
        let remaining = deadline.saturating_duration_since(Instant::now());
        if locks.is_empty() || remaining.is_zero() || !revision.info.status.allows_actions() {
            return;
        }

        let last = locks
            .iter()
            .filter_map(|lock| reported_at(&revision, lock))
            .max()
            .unwrap_or_default();
        caller
            .cluster
            .demand()
            .request_watches(&locks, Timestamp(last.0 + 1), Instant::now());

        let are_newer = |revision: &Revision| {
            locks
                .iter()
                .all(|lock| reported_at(revision, lock) > Some(last))
        };
        revision = caller.mirror.wait_for(remaining, are_newer).await;
    }
}

/// Asks the servers who watches the znodes that an action changes. The plan mentions these watches.
pub(super) async fn refresh_watchers(caller: &Caller, action: &Action) {
    if let Action::SetData(SetData { target, .. }) | Action::DeleteTree(target) = action {
        caller.cluster.refresh_watches(&target.path).await;
    }
}

/// Waits until the mirror shows all confirmed writes, see [`zooscope_cluster::Mirror::refresh`].
/// Fails unless the mirror is live.
pub(super) async fn catch_up(caller: &Caller, reread: Reread<'_>) -> Result<(), Refusal> {
    let is_current = caller.mirror.refresh(reread).await;
    check_live(&*caller.mirror.outwait_lapse().await)?;

    match is_current {
        true => Ok(()),
        false => Err(ReadRefusal::MirrorOutdated.into()),
    }
}

/// Like [`fresh_revision`], but first waits for a briefly stale mirror to recover. Fails if the
/// mirror may still be out of date.
pub(in crate::actions) async fn live_revision(
    caller: &Caller,
    action: &Action,
) -> Result<Arc<Revision>, Refusal> {
    // Sessions and watches are not queried while the mirror is stale, so it must recover before
    // they are refreshed.
    caller.mirror.outwait_lapse().await;

    let mut revision = fresh_revision(caller, action).await;
    if !revision.info.status.allows_actions() {
        revision = caller.mirror.outwait_lapse().await;
    }

    check_live(&revision)?;
    Ok(revision)
}

/// Fails if the ACL in ZooKeeper no longer has the planned version. The mirror may not know of the
/// change, because a changed ACL fires no watch.
pub(super) async fn check_acl_version(
    caller: &Caller,
    path: &ZnodePath,
    acl_version: i32,
) -> Result<(), Refusal> {
    let Some(session) = caller.mirror.session() else {
        return Ok(());
    };

    match session.stat(path).await {
        Ok(Some(stat)) if stat.aversion != acl_version => {
            caller.mirror.read_again(vec![path.clone()]).await;
            Err(ExecutionRefusal::AclOutdated { path: path.into() }.into())
        }
        // A failed read does no harm, because the execution checks the version again.
        _ => Ok(()),
    }
}

/// Fails if the mirror leaves out the children of this directory, because a job could not select
/// among them.
pub(in crate::actions) fn check_children_mirrored(
    tree: &Tree,
    directory: &ZnodePath,
) -> Result<(), Refusal> {
    match tree.left_out_at(directory) {
        Some(top) => Err(left_out_refusal(&top).into()),
        None => Ok(()),
    }
}

pub(in crate::actions) fn check_live(revision: &Revision) -> Result<(), Refusal> {
    if revision.info.is_keeper() {
        return Err(OperationRefusal::KeeperIsReadOnly.into());
    }
    if !revision.info.status.allows_actions() {
        return Err(ReadRefusal::MirrorOutdated.into());
    }

    Ok(())
}
