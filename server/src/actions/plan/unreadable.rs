//! Plans the deletion of a znode that the console may not read, and checks that it is still the
//! planned one.
//!
//! Since 3.8.4 and 3.9.2, ZooKeeper withholds the czxid of such a znode. A znode can only be
//! recreated after it was deleted, so the console compares the parent's count of deleted children
//! instead.

use zooscope_changes::{Payloads, Saving};
use zooscope_cluster::zookeeper::{CommitError, Error, SessionHandle, Write};
use zooscope_host::secret::sha256_hex;
use zooscope_model::{Revision, plan_unreadable_deletion};
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::refusal::{ExecutionRefusal, ZnodeRefusal};
use zooscope_protocol::{Action, Plan, Refusal, Stat, Step, Target, ZnodePath, Zxid};

use crate::actions::caller::Caller;
use crate::actions::session::{open_session, request_refusal};

/// Returns the target of an action that deletes a znode which the console may not read. `revision`
/// must not be redacted, because masked znodes look unreadable in a redacted one.
pub(super) fn unreadable_target<'a>(revision: &Revision, action: &'a Action) -> Option<&'a Target> {
    let Action::Delete(target) = action else {
        return None;
    };

    let znode = revision.tree.get(&target.path)?;
    (!znode.readable()).then_some(target)
}

pub(super) async fn plan_unreadable(
    caller: &Caller,
    revision: &Revision,
    target: &Target,
) -> Result<(Plan, Payloads), Refusal> {
    let mut plan = plan_unreadable_deletion(revision, &caller.digest_salt(), target)?;
    let znode = plan.work.unreadable_znode();
    let znode = znode.ok_or(Refusal::from(ExecutionRefusal::IdentityMissing))?;

    let session = open_session(&caller.cluster.config).await;
    let session = session.map_err(request_refusal)?;
    let parent_stat = identify(&session, znode).await?;
    check_deletion(&session, &target.path).await?;

    if let Some((czxid, deletions)) = parent_stat.as_ref().map(deletions) {
        plan.digest = sha256_hex(format!("{} {czxid} {deletions}", plan.digest).as_bytes());
    }

    let payloads = Payloads {
        saving: Saving::Nothing,
        parent_stat,
        ..Payloads::default()
    };
    Ok((plan, payloads))
}

/// Fails if the znode is readable, or may not be the planned one.
pub(in crate::actions) async fn verify_unreadable(
    session: &SessionHandle,
    znode: &ExpectedZnode,
    payloads: &Payloads,
) -> Result<(), Refusal> {
    let parent_stat = identify(session, znode).await?;
    if parent_stat.as_ref().map(deletions) == payloads.parent_stat.as_ref().map(deletions) {
        return Ok(());
    }

    let parent = znode.path.parent().unwrap_or_default().into();
    Err(ExecutionRefusal::SiblingDeleted { parent }.into())
}

/// Returns the czxid of a parent and its count of deleted children. While both stay the same, no
/// child can have been replaced. `cversion` would not do, because it also changes when a sibling is
/// created, as when the console creates the directory of its commit markers.
fn deletions(parent: &Stat) -> (Zxid, u32) {
    (parent.czxid, parent.children_deleted())
}

/// Checks that the znode is still unreadable, and that its stat matches the plan. If ZooKeeper
/// withholds that stat, returns the stat of the parent instead.
async fn identify(session: &SessionHandle, znode: &ExpectedZnode) -> Result<Option<Stat>, Refusal> {
    let path = &znode.path;
    match session.data(path).await {
        Err(Error::NoAuth) => {}
        Ok(_) => return Err(ExecutionRefusal::ReadableAgain { path: path.into() }.into()),
        Err(error) => return Err(request_refusal(error)),
    }

    if !znode.has_stat() {
        let parent = path.parent().unwrap_or_default();
        let refusal = ZnodeRefusal::ParentUnreadable {
            parent: (&parent).into(),
        };
        return read_stat(session, &parent, refusal).await.map(Some);
    }

    let refusal = ExecutionRefusal::ReadPermissionNeeded { path: path.into() };
    let stat = read_stat(session, path, refusal).await?;
    if !znode.matches(&stat, znode.version) {
        return Err(ExecutionRefusal::IdentityChanged { path: path.into() }.into());
    }

    Ok(None)
}

async fn read_stat(
    session: &SessionHandle,
    path: &ZnodePath,
    if_withheld: impl Into<Refusal>,
) -> Result<Stat, Refusal> {
    match session.stat(path).await {
        Ok(stat) => stat.ok_or_else(|| request_refusal(Error::NoNode)),
        Err(Error::NoAuth) => Err(if_withheld.into()),
        Err(error) => Err(request_refusal(error)),
    }
}

/// Asks whether ZooKeeper would delete the znode, with a transaction that cannot succeed because it
/// deletes the znode twice.
async fn check_deletion(session: &SessionHandle, path: &ZnodePath) -> Result<(), Refusal> {
    let delete = || Write::Delete(path.clone(), Step::ANY_VERSION);

    let error = match session.commit(&[delete(), delete()]).await {
        Err(CommitError::Refused { index: 1, .. }) => return Ok(()),
        Err(CommitError::Refused { source: error, .. } | CommitError::Failed(error)) => error,
        Ok(_) => Error::InvalidReply("it deleted the same znode twice".to_owned()),
    };

    Err(match error {
        Error::NotEmpty => ZnodeRefusal::UnreadableHasChildren { path: path.into() }.into(),
        Error::NoAuth => {
            let parent = path.parent().unwrap_or_default().into();
            ZnodeRefusal::ParentForbidsDeletion { parent }.into()
        }
        error => request_refusal(error),
    })
}
