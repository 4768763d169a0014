//! Shows the reviewer of a job its planned changes and the data that they will write. This comes
//! from the job itself, because the source may have changed since the plan.

use zooscope_changes::{Change, ChangeKind, Data, TreeJob};
use zooscope_cluster::zookeeper::Error;
use zooscope_protocol::action::job::ChangeContent;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::tree::compare::{ShownData, ZnodeContent};
use zooscope_protocol::{Action, Node, Refusal, ZnodePath};

use crate::access::Visibility;
use crate::access::visibility::redact_acl;
use crate::actions::caller::Caller;
use crate::actions::plan::conflict::conflict;
use crate::app::read_refusal;

/// Returns the content that one change of a job will write. `visibility` must combine the reader's
/// rules for all clusters of the job.
pub(super) async fn change_content_of(
    caller: &Caller,
    job: &TreeJob,
    index: usize,
    visibility: &Visibility,
) -> Result<ChangeContent, Refusal> {
    let (part, change) = job
        .items()
        .nth(index)
        .ok_or(OperationRefusal::NoSuchChange)?;
    let current = read_node(caller, &part.cluster, &change.path).await?;

    let current_stat = match &current {
        Some(node) => Ok(&node.stat),
        None => Err(&Error::NoNode),
    };
    let mut is_outdated = conflict(change, current_stat).is_some();

    let mut source_data = None;
    if let Some((source, cluster)) = change.source.as_ref().zip(part.other_cluster.as_ref()) {
        let node = read_node(caller, cluster, &source.path).await?;
        let node = node.filter(|node| node.readable && source.is_unchanged(&node.stat));

        is_outdated |= node.is_none();
        source_data = node.as_ref().and_then(shown_data);
    }

    let mut before = current.map(|node| ZnodeContent {
        data: shown_data(&node),
        path: node.path,
        acl: node.acl,
    });
    let mut after = written_content(change, before.as_ref(), source_data);

    if let (Action::Restore(_), Some(after)) = (&part.action, &mut after) {
        after
            .data
            .take_if(|_| caller.is_masked_in_audit(&change.path));
    }

    let sources = change.source.iter().map(|source| &source.path);
    let is_masked = sources
        .chain([&change.path])
        .any(|path| !visibility.can_see_data(path));
    for content in before.iter_mut().chain(&mut after) {
        content.data.take_if(|_| is_masked);
        redact_acl(
            content.acl.as_deref_mut().unwrap_or_default(),
            caller.principal.role,
        );
    }

    Ok(ChangeContent {
        before,
        after,
        is_outdated,
    })
}

/// Reads a znode without redaction. Returns `None` if it does not exist.
async fn read_node(
    caller: &Caller,
    cluster: &str,
    path: &ZnodePath,
) -> Result<Option<Node>, Refusal> {
    match caller.in_cluster(cluster)?.mirror.read_node(path).await {
        Ok(node) => Ok(Some(node)),
        Err(Error::NoNode) => Ok(None),
        Err(error) => Err(read_refusal(&error).into()),
    }
}

/// Returns the data and the ACL that a znode will have after a change. `source_data` is the data of
/// the source znode, or `None` if the source has changed since the plan.
fn written_content(
    change: &Change,
    before: Option<&ZnodeContent>,
    source_data: Option<ShownData>,
) -> Option<ZnodeContent> {
    let data = match change.new_data() {
        Some(Data::Known(data)) => Some(ShownData::whole(data.as_deref())),
        Some(Data::Long(_)) => source_data,
        None => before.and_then(|before| before.data.clone()),
    };
    let acl = match &change.kind {
        ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } => Some(acl.to_vec()),
        ChangeKind::SetData { .. } => before.and_then(|before| before.acl.clone()),
        ChangeKind::Delete { .. } | ChangeKind::RaiseCounter { .. } => return None,
    };

    let path = change.path.clone();
    Some(ZnodeContent { path, data, acl })
}

fn shown_data(node: &Node) -> Option<ShownData> {
    let data = (!node.is_null).then_some(node.data.0.as_slice());
    node.readable.then(|| ShownData::whole(data))
}
