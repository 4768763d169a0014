//! Collects the znodes that the audit log saves before a transaction, so that it can be undone.

use std::collections::{BTreeMap, BTreeSet};

use futures::TryStreamExt as _;
use zooscope_changes::{Acl, Payloads, SavedChange, Saving, ZnodeSnapshot, data_hash};
use zooscope_cluster::zookeeper::{SessionHandle, Write};
use zooscope_model::check_reserved;
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::{Action, Plan, Stat, Step, ZnodePath};

use super::transaction::{
    Failure, Transaction, VerifiedZnodes, missing_identity, pipelined, read_acl,
};

/// Returns the znodes to save, in the order of the writes, so an undo goes through them backwards.
/// For a deleted ephemeral znode, only the name is saved.
pub(super) async fn snapshots(
    session: &SessionHandle,
    plan: &Plan,
    transaction: &Transaction,
    znodes: &VerifiedZnodes,
    payloads: &Payloads,
) -> Result<Vec<ZnodeSnapshot>, Failure> {
    let mut snapshots = Vec::new();
    let mut ephemerals = Vec::new();
    let mut lacking_acl = Vec::new();
    let no_acl = Acl::default();
    let saves_created = payloads.saving == Saving::ChangedAndCreated
        || matches!(plan.work.action, Action::Create(_));

    for (step, write) in transaction.planned_writes(plan) {
        let (path, change) = match (step, write) {
            (Step::Delete { path, .. }, _) => (path, SavedChange::Deleted),
            (Step::SetData { path, .. }, Write::Data(_, _, data)) => {
                let written = data_hash(data.as_deref());
                (path, SavedChange::DataReplaced { written })
            }
            // A sequential znode is saved under its prefix, because it has no number yet.
            (
                Step::Recreate { .. } | Step::CreateDirectory { .. } | Step::Create { .. },
                Write::Create { path, data, .. },
            ) if saves_created => {
                let written = data_hash(data.as_deref());
                let change = SavedChange::Created { written };
                snapshots.push(ZnodeSnapshot::bare(path.clone(), Stat::default(), change));
                continue;
            }
            _ => continue,
        };

        let znode = znodes.get(path).ok_or_else(missing_identity)?;
        if change == SavedChange::Deleted && znode.stat.owner().is_some() {
            ephemerals.push(ZnodeSnapshot::bare(
                path.clone(),
                znode.stat,
                SavedChange::DeletedEphemeral,
            ));
            continue;
        }

        let acl = match payloads.old_acls.get(path) {
            Some((acl, version)) if *version == znode.stat.aversion => acl.clone(),
            // The ACL has changed since the plan checked that an undo is possible.
            Some(_) => {
                let refusal = ExecutionRefusal::AclOutdated { path: path.into() };
                return Err(Failure::refused(refusal).with_path(path));
            }
            None => {
                lacking_acl.push((snapshots.len(), path));
                no_acl.clone()
            }
        };

        snapshots.push(ZnodeSnapshot {
            path: path.clone(),
            data: znode.data.clone(),
            acl,
            stat: znode.stat,
            change,
        });
    }

    let reads = lacking_acl.iter().map(|(_, path)| read_acl(session, path));
    let acls: Vec<_> = pipelined(reads.collect()).try_collect().await?;
    for ((index, _), acl) in lacking_acl.into_iter().zip(acls) {
        snapshots[index].acl = acl.into();
    }

    let parents = emptied_parents(session, plan, &snapshots).await;
    snapshots.extend(parents);

    // If only ephemeral znodes are deleted, as in the release of a lock, there is nothing to undo
    // and nothing is saved.
    if !snapshots.is_empty() {
        snapshots.append(&mut ephemerals);
    }
    Ok(snapshots)
}

/// Returns the ancestors that the transaction leaves empty, the innermost first. ZooKeeper deletes
/// them if they are containers, which is how Curator creates the parents of its locks and queues.
/// Ancestors that cannot be read are left out.
async fn emptied_parents(
    session: &SessionHandle,
    plan: &Plan,
    saved: &[ZnodeSnapshot],
) -> Vec<ZnodeSnapshot> {
    if !saved
        .iter()
        .any(|znode| znode.change == SavedChange::Deleted)
    {
        return Vec::new();
    }

    let deleted: BTreeSet<&ZnodePath> = plan.work.steps.iter().filter_map(Step::deletes).collect();
    // Count the children that each directory loses. The key begins with the depth, so that the
    // innermost comes last.
    let mut losses = BTreeMap::<(usize, ZnodePath), i32>::new();
    for parent in deleted.iter().filter_map(|path| path.parent()) {
        if !deleted.contains(&parent) {
            *losses.entry((parent.depth(), parent)).or_default() += 1;
        }
    }

    let mut emptied = Vec::new();
    // A directory ends up empty if it loses all of its children. It may then disappear too, which
    // counts as one more lost child of its own parent.
    while let Some(((depth, path), lost)) = losses.pop_last() {
        if check_reserved(&path).is_ok()
            && let Ok((acl, stat)) = session.acl_and_stat(&path).await
            && stat.num_children == lost
            && let Ok((data, _)) = session.data(&path).await
        {
            let parent = path.parent().unwrap_or_default();
            *losses.entry((depth - 1, parent)).or_default() += 1;

            emptied.push(ZnodeSnapshot {
                path,
                data,
                acl: acl.into(),
                stat,
                change: SavedChange::EmptiedParent,
            });
        }
    }

    emptied
}
