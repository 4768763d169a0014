//! The data that a plan shows for its review. It is not part of the digest: the plan identifies
//! each znode by its version.

use zooscope_model::{Revision, Znode};
use zooscope_protocol::action::{Create, Preview, SetData};
use zooscope_protocol::tree::compare::ShownData;
use zooscope_protocol::{Action, Bytes, Plan, Step, ZnodePath};

use crate::actions::caller::Caller;

/// Returns the unredacted data to show in a plan, or `None` unless the action is about the data of
/// one znode.
pub(super) async fn preview(
    caller: &Caller,
    revision: &Revision,
    plan: &Plan,
) -> Option<Box<Preview>> {
    let whole = |data: &Bytes| Some(ShownData::whole(Some(&data.0)));
    let readable = |path| revision.tree.get(path).filter(|znode| znode.readable());

    let (path, before, after) = match &plan.work.action {
        Action::SetData(SetData { target, data }) => {
            let before = whole_data(caller, &target.path, readable(&target.path)?).await;
            (&target.path, Some(before), whole(data))
        }
        Action::Create(Create { path, data, .. }) => (path, None, whole(data)),
        Action::Put(put) => (
            plan.work.steps.iter().find_map(item_prefix)?,
            None,
            whole(&put.data),
        ),
        Action::Delete(_)
        | Action::Requeue(_)
        | Action::GiveBack(_)
        | Action::DeadLetter(_)
        | Action::Replay(_) => {
            // A returning item may have a different znode by now than the one that the action
            // names.
            let path = &plan.work.identities.first()?.path;
            (path, Some(mirrored_data(readable(path)?)), None)
        }
        _ => return None,
    };

    let path = path.clone();
    Some(Box::new(Preview {
        path,
        before,
        after,
    }))
}

/// Reads the complete data of a znode, which a diff needs. If this version cannot be read from
/// ZooKeeper, returns the beginning of the data that the mirror has.
async fn whole_data(caller: &Caller, path: &ZnodePath, znode: &Znode) -> ShownData {
    let mirrored = mirrored_data(znode);
    if !mirrored.is_truncated() {
        return mirrored;
    }
    let Ok(reader) = caller.mirror.reader() else {
        return mirrored;
    };

    match reader.data(path).await {
        Ok((data, stat)) if stat.mzxid == znode.stat().mzxid => ShownData::whole(data.as_deref()),
        _ => mirrored,
    }
}

fn mirrored_data(znode: &Znode) -> ShownData {
    ShownData {
        bytes: (!znode.is_null()).then(|| Bytes(znode.data().to_vec())),
        size: u32::try_from(znode.stat().data_length).unwrap_or(0),
    }
}

/// Returns the path prefix of the item that a step creates. Masks are matched against this path,
/// not against the path of the queue.
fn item_prefix(step: &Step) -> Option<&ZnodePath> {
    match step {
        Step::Create { prefix, .. } => Some(prefix),
        _ => None,
    }
}
