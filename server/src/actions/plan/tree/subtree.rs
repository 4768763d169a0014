//! Checks a subtree and the policy before its deletion or its ACL change is planned as a job.

use std::sync::Arc;

use zooscope_changes::{Access as _, ProtectedZnodes, plan_acl_change, plan_deletion};
use zooscope_model::{Revision, TreeLimit, acl_tree, deletable_tree};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::{Action, Permission, Refusal, Target, ZnodePath};

use super::draft::finish_job;
use super::lockout::lockout_warning;
use super::side::PlannedCluster;
use crate::actions::caller::Caller;
use crate::actions::plan::job::PlannedJob;
use crate::actions::plan::region::Region;
use crate::actions::plan::revision::check_acl_version;

/// Whether the deletion of a subtree needs more than one transaction, or znodes that the mirror
/// lacks.
pub(in crate::actions) fn needs_job(caller: &Caller, revision: &Revision, top: &ZnodePath) -> bool {
    let session = caller.mirror.session();
    session.is_some_and(|session| zooscope_changes::needs_job(&revision.tree, top, session.limit()))
}

/// Plans a job that deletes a subtree or replaces its ACLs. `action` must be `delete` or `set_acl`.
pub(in crate::actions) async fn plan_subtree(
    caller: &Caller,
    revision: &Arc<Revision>,
    target: &Target,
    action: JobAction,
) -> Result<PlannedJob, Refusal> {
    let cluster = PlannedCluster::new(caller, revision.clone());
    let top = target.path.clone();

    let draft = if let Some(Action::SetAcl(set_acl)) = action.for_item(target.clone()) {
        check_acl_version(caller, &top, set_acl.acl_version).await?;
        let mut tree = acl_tree(revision, &set_acl)?;
        let protected = ProtectedZnodes::in_tree(caller.name(), Permission::SetAcl, &tree);
        cluster.check_protected(protected.as_slice())?;

        let mut side = cluster.open_side().await?;
        let lockout = lockout_warning(&mut side.probe, &caller.cluster.config, &top, &set_acl.acl);
        if let Some(warning) = lockout.await? {
            tree.warnings.insert(0, warning);
        }

        plan_acl_change(side, action, top, tree, set_acl.acl.into()).await?
    } else {
        let tree = deletable_tree(revision, target, TreeLimit::JOB)?;
        let protected = ProtectedZnodes::in_tree(caller.name(), Permission::Delete, &tree);
        cluster.check_protected(protected.as_slice())?;

        plan_deletion(cluster.open_side().await?, top, tree).await?
    };

    let regions = vec![Region::written(caller.name(), &target.path)];
    finish_job(caller, draft, Vec::new(), regions)
}
