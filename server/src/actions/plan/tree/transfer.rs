//! Checks the request for an import, a copy or a move, and gathers the input of its plan: the
//! comparison, the masks and the clusters.

use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_changes::{
    Acl, ComparedTrees, FileContent, ImportedFile, Masks, TransferDraft, TransferInput,
    TransferKind, TransferSource, TreeDraft,
};
use zooscope_model::{Subtree, Znode, check_new_path};
use zooscope_protocol::action::job::TransferPlan;
use zooscope_protocol::action::refusal::{AccessRefusal, TreeRefusal};
use zooscope_protocol::action::{AclSource, SurplusZnodes, Transfer};
use zooscope_protocol::tree::compare::TreeSource;
use zooscope_protocol::{Action, Permission, Refusal, ZnodePath};

use super::draft::finish_job;
use super::side::PlannedCluster;
use crate::access::Need;
use crate::access::policy::Exposure;
use crate::actions::caller::Caller;
use crate::actions::plan::job::{MAX_SELECTED_LISTED, PlannedJob};
use crate::actions::plan::region::{Region, overlap};
use crate::actions::plan::revision::check_live;
use crate::app::ClusterContext;
use crate::compare::{Compared, Kept, compare};
use crate::tree_file::TreeFile;

/// Detects copies that would expose data. `configured` applies the rules of the policy and the
/// masks of the audit log. `with_secrets` applies the policy with the automatic masks for the
/// secrets of known applications.
#[derive(Debug)]
struct PolicyMasks {
    configured: Exposure,
    with_secrets: Exposure,
}

/// Plans an `import`, a `copy` or a `move` as a job. Fails if there is nothing to write.
pub(in crate::actions) async fn plan_transfer(
    caller: &Caller,
    action: &Action,
    request: &Transfer,
) -> Result<PlannedJob, Refusal> {
    let kind = check_request(caller, action, request)?;
    let regions = regions(caller, kind, request);
    if let [target, source] = &regions[..]
        && overlap(caller, target, source).await?
    {
        return Err(TreeRefusal::SourceOverlapsTarget.into());
    }

    let reader = ClusterContext {
        app: caller.app.clone(),
        cluster: caller.cluster.clone(),
        principal: caller.principal.clone(),
    };
    // ACLs are not compared if the new znodes inherit theirs. `None` leaves that choice to the
    // comparison.
    let with_acls = (request.acls == AclSource::Inherit).then_some(false);
    let compared = compare(&reader, &request.from, &request.to, with_acls, Kept::All).await?;

    let TransferDraft { draft, own_acls } =
        draft_transfer(caller, kind, request, &compared).await?;

    let mut needs = Vec::from_iter(source_need(request, &compared, &draft));
    needs.push(acl_need(caller.name(), own_acls));

    let mut job = finish_job(caller, draft, needs, regions)?;
    job.plan.work.transfer = Some(Box::new(TransferPlan {
        request: request.clone(),
        file_name: compared.source.file_name(),
        comparison: Some(compared.page(0, MAX_SELECTED_LISTED)),
    }));
    job.planned_with = job.visibility(&caller.app, &caller.principal);
    Ok(job)
}

/// Runs the checks that need no znodes. They come first, so that a refusal reveals nothing about
/// paths that the caller cannot see.
fn check_request(
    caller: &Caller,
    action: &Action,
    request: &Transfer,
) -> Result<TransferKind, Refusal> {
    if !caller.visibility().can_see(&request.to) {
        let role = caller.principal.role;
        return Err(AccessRefusal::PathsHidden { role }.into());
    }
    if !request.to.is_root() {
        check_new_path(&request.to)?;
    }

    let is_upload = matches!(request.from, TreeSource::Upload { .. });
    let refusal = match action {
        Action::Import(_) if is_upload => return Ok(TransferKind::Import),
        _ if is_upload => TreeRefusal::SourceIsUpload,
        Action::Copy(_) => return Ok(TransferKind::Copy),
        Action::Move(_) if request.surplus == SurplusZnodes::Keep => return Ok(TransferKind::Move),
        Action::Move(_) => TreeRefusal::MoveDeletesSurplus,
        _ => TreeRefusal::SourceIsSubtree,
    };
    Err(refusal.into())
}

/// Returns the subtrees that the job works on: the target, and the source unless it is a file.
fn regions(caller: &Caller, kind: TransferKind, request: &Transfer) -> Vec<Region> {
    let mut regions = vec![Region::written(caller.name(), &request.to)];
    if let TreeSource::Subtree { cluster, path } = &request.from {
        regions.push(Region {
            is_written: kind == TransferKind::Move,
            ..Region::written(cluster.as_deref().unwrap_or(caller.name()), path)
        });
    }
    regions
}

async fn draft_transfer(
    caller: &Caller,
    kind: TransferKind,
    request: &Transfer,
    compared: &Compared,
) -> Result<TransferDraft, Refusal> {
    let revision = caller.mirror.outwait_lapse().await;
    check_live(&revision)?;
    let target = PlannedCluster::new(caller, revision);

    let origin = compared.source.cluster.as_deref();
    let source_cluster;
    let source = match &compared.source.file {
        Some(file) => TransferSource::File(imported_file(file)),
        None => {
            let source = caller.in_cluster(origin.unwrap_or(caller.name()))?;
            source_cluster = live_source(&source, kind).await?;
            TransferSource::Cluster(source_cluster.open_side().await?)
        }
    };

    let input = TransferInput {
        kind,
        request,
        compared: ComparedTrees {
            source: Subtree {
                tree: &compared.source.tree,
                top: &compared.source.top,
            },
            target: &compared.target.tree,
            differences: &compared.differences,
            counts: compared.counts,
            acls_compared: compared.acls_compared,
        },
        masks: &PolicyMasks::new(caller, origin),
    };
    zooscope_changes::plan_transfer(input, source, target.open_side().await?).await
}

async fn live_source(source: &Caller, kind: TransferKind) -> Result<PlannedCluster, Refusal> {
    let revision = source.mirror.outwait_lapse().await;

    // `check_live` refuses a ClickHouse Keeper, to which the console never writes. A copy only
    // reads its source, so it skips that check if the source is live.
    let is_readable_copy = kind == TransferKind::Copy && revision.info.status.allows_actions();
    if !is_readable_copy {
        check_live(&revision)?;
    }

    Ok(PlannedCluster::new(source, revision))
}

fn imported_file(file: &TreeFile) -> ImportedFile<'_> {
    ImportedFile {
        content: file,
        has_acls: file.has_acls,
        is_partial: file.is_partial,
        exported_at: file.exported_at,
        certainty: file.certainty,
        may_have_ephemerals: file.may_have_ephemerals,
        lock_members: file.lock_members.as_ref(),
    }
}

/// Returns the permission to view the source znodes that the plan names, so that only approvers who
/// may see them can read the plan. Returns `None` if the source is a file.
fn source_need(request: &Transfer, compared: &Compared, draft: &TreeDraft) -> Option<Need> {
    let source = &compared.source;
    let (Some(cluster), None) = (&source.cluster, &source.file) else {
        return None;
    };

    let listed = compared.differences.iter().take(MAX_SELECTED_LISTED);
    let excluded = draft.excluded.iter().map(|znode| &znode.path);
    let named = listed.map(|difference| &difference.path).chain(excluded);

    let paths = named.filter_map(|path| path.rebased(&request.to, &source.top));
    let paths = paths.filter(|path| source.tree.get(path).is_some());
    Some(Need {
        cluster: cluster.clone(),
        permissions: BTreeSet::from([Permission::View]),
        paths: paths.chain([source.top.clone()]).collect(),
    })
}

/// Returns the permission to set the ACLs at these paths. Even without paths, the result names the
/// target's cluster, so that the rules of that cluster apply to each reader of the job.
fn acl_need(cluster: &str, own_acls: BTreeSet<ZnodePath>) -> Need {
    let permission = (!own_acls.is_empty()).then_some(Permission::SetAcl);

    Need {
        cluster: cluster.to_owned(),
        permissions: BTreeSet::from_iter(permission),
        paths: own_acls,
    }
}

impl PolicyMasks {
    /// `origin` is the cluster from which the znodes come.
    fn new(caller: &Caller, origin: Option<&str>) -> Self {
        let (app, target) = (&caller.app, caller.name());
        // An export file can name any cluster as its origin, including one that this console does
        // not know.
        let origin = origin.filter(|name| app.cluster(name).is_some());

        let configured = app.authorizer.configured_policy();
        Self {
            configured: configured.exposure(origin, target, &app.config.audit.masks),
            with_secrets: app.authorizer.policy().exposure(origin, target, &[]),
        }
    }
}

impl Masks for PolicyMasks {
    fn reveals_masked(&self, from: &ZnodePath, to: &ZnodePath) -> bool {
        self.configured.reveals(from, to)
    }

    fn reveals_secret(&self, from: &ZnodePath, to: &ZnodePath) -> bool {
        self.with_secrets.reveals(from, to)
    }
}

impl FileContent for TreeFile {
    fn data(&self, znode: &Znode) -> Option<Arc<[u8]>> {
        self.data(znode)
    }

    fn acl(&self, znode: &Znode) -> Option<Acl> {
        self.acl(znode)
    }

    fn is_placeholder(&self, znode: &Znode) -> bool {
        self.is_placeholder(znode)
    }

    fn is_skipped(&self, path: &ZnodePath) -> bool {
        self.skipped.contains(path)
    }
}
