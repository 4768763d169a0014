//! Asks the authorizer whether the caller may plan an action.

use std::collections::BTreeSet;

use zooscope_changes::ProtectedZnodes;
use zooscope_model::{Revision, item_claim};
use zooscope_protocol::action::SetData;
use zooscope_protocol::action::job::{SelectedItems, SelectedTree, Selection};
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Plan, Refusal, ZnodePath};

use super::protection::check_protection;
use crate::access::policy::Requirements;
use crate::access::{Need, Permission, permission};
use crate::actions::caller::Caller;

/// Like [`check_action`], but also records a denial in the audit log.
pub(in crate::actions) async fn require_permission(
    caller: &Caller,
    action: &Action,
) -> Result<(), Refusal> {
    let checked = check_action(caller, action);
    caller
        .record_if_denied(action.kind().into(), action.path(), checked)
        .await
}

/// Checks the permission for the paths that an action names.
pub(super) fn check_action(caller: &Caller, action: &Action) -> Result<(), Refusal> {
    let permissions = action.permissions();
    let paths = permission::named_paths(action);
    let authorizer = &caller.app.authorizer;
    if paths.is_empty() {
        return authorizer.check_anywhere(&caller.principal, &permissions, caller.name());
    }

    authorizer.check(&caller.principal, &permissions, &paths, caller.name())?;

    match action {
        // Writing identical data is refused, so a caller who could write masked data could use that
        // refusal to guess it.
        Action::SetData(SetData { target, .. })
            if !caller.visibility().can_see_data(&target.path) =>
        {
            Err(OperationRefusal::ReplacesMaskedData.into())
        }
        _ => Ok(()),
    }
}

/// Denies an action on an item whose claims are hidden from the caller. Otherwise the refusal for a
/// taken item would reveal its consumer.
pub(super) fn check_claims(
    caller: &Caller,
    revision: &Revision,
    action: &Action,
) -> Result<(), Refusal> {
    let named = permission::named_paths(action);
    let claims = named.iter().filter_map(|item| item_claim(revision, item));
    let hidden: BTreeSet<ZnodePath> = claims
        .filter(|claim| !caller.visibility().can_see(claim))
        .collect();

    if !hidden.is_empty() {
        caller.app.authorizer.check(
            &caller.principal,
            &action.permissions(),
            &hidden,
            caller.name(),
        )?;
    }
    Ok(())
}

pub(super) fn needs_of(plan: &Plan, cluster: &str) -> Vec<Need> {
    let mut needs = vec![Need {
        cluster: cluster.to_owned(),
        permissions: plan.work.action.permissions(),
        paths: permission::affected_paths(plan),
    }];
    needs.extend(Need::to_delete(cluster, permission::deleted_by_undo(plan)));
    needs
}

/// Checks the permission for all affected paths, and returns the requirements of the policy.
pub(in crate::actions) fn check_plan(
    caller: &Caller,
    plan: &Plan,
) -> Result<Requirements, Refusal> {
    let cluster = caller.name();
    let needs = needs_of(plan, cluster);
    let authorizer = &caller.app.authorizer;
    let requirements = authorizer.check_all(&caller.principal, &needs)?;
    authorizer.check_safeguards(&caller.principal, plan, cluster)?;

    let mut protected = Vec::new();
    for need in &needs {
        for &needed in &need.permissions {
            let warnings = plan.warnings.iter().filter_map(Statement::fact);
            let paths = permission::written_paths(plan).filter(|path| need.paths.contains(*path));
            protected.extend(ProtectedZnodes::find(cluster, needed, paths, warnings));
        }
    }
    check_protection(caller, &protected, &needs)?;
    Ok(requirements)
}

/// Requires the permission for the queue or for at least one selected item.
pub(super) fn check_selection(
    caller: &Caller,
    permissions: &BTreeSet<Permission>,
    selection: &Selection,
) -> Result<(), Refusal> {
    let check = |path: &ZnodePath| {
        let paths = BTreeSet::from([path.clone()]);
        caller
            .app
            .authorizer
            .check(&caller.principal, permissions, &paths, caller.name())
            .map(drop)
    };

    match selection {
        Selection::Queue(filter) => check(&filter.queue),
        Selection::Tree(SelectedTree { tree }) => check(&tree.path),
        Selection::Trees(_) | Selection::LeftOver(_) | Selection::Job(_) => Ok(()),
        Selection::Items(SelectedItems { targets }) => {
            let mut checked = targets.iter().map(|target| check(&target.path));
            let first = checked.next().unwrap_or(Ok(()));
            if first.is_err() && checked.any(|result| result.is_ok()) {
                Ok(())
            } else {
                first
            }
        }
    }
}
