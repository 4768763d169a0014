//! Checks the permissions for planned changes, and turns them into a job.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_changes::{Change, TreeDraft, TreeJob, to_u32};
use zooscope_protocol::action::job::{Job, JobAction, JobPlan};
use zooscope_protocol::action::{Confirmation, Effect, JobUnit, Prompt};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Permission, Refusal, ZnodePath};

use crate::access::Need;
use crate::actions::caller::Caller;
use crate::actions::plan::effects::marker_directory_effect;
use crate::actions::plan::job::{JobWork, MAX_SELECTED_LISTED, PlannedJob};
use crate::actions::plan::protection::check_protection;
use crate::actions::plan::region::Region;

/// Fails if the policy forbids one of the changes, or one of `other_needs`.
pub(super) fn finish_job(
    caller: &Caller,
    mut draft: TreeDraft,
    other_needs: Vec<Need>,
    regions: Vec<Region>,
) -> Result<PlannedJob, Refusal> {
    let (authorizer, principal) = (&caller.app.authorizer, &caller.principal);
    let mut needs = needs_of(&draft.job);
    needs.extend(other_needs);
    let requirements = authorizer.check_all(principal, &needs)?;
    check_protection(caller, &draft.protected, &needs)?;

    for part in &draft.job.parts {
        let visibility = authorizer.visibility(principal, &part.cluster);
        let acls = part.changes.iter();
        acls.filter(|change| change.permission() == Permission::SetAcl)
            .try_for_each(|change| visibility.check_acl_change(&change.path))?;
    }

    let count = draft.job.item_paths().count();
    // Deleting a selection does not delete its scope, so asking the user to type the name of the
    // scope would be misleading.
    let is_selection = draft.action == (JobAction::Delete {})
        && draft.job.item_paths().last() != Some(&draft.scope);
    let confirm = match draft.scope.is_root() || is_selection {
        true => Confirmation::by_count(Prompt::ZnodeCount, count),
        false => Confirmation::by_name(Prompt::ZnodeName, draft.scope.name()),
    };

    let transactions = to_u32(draft.job.batch_count());
    if matches!(draft.action, JobAction::SetAcl { .. }) {
        draft.effects.push(Effect::AclsReplacedOneByOne);
    } else {
        let unit = JobUnit::Znodes;
        draft.effects.push(Effect::InBatches { transactions, unit });
        draft.effects.extend(marker_effect(caller, &draft.job));
    }

    // The digest depends on whether the job can be undone, so that a review or an approval of a job
    // with an undo does not cover one without.
    let has_undo = !draft.rules_out_undo();
    let salt = format!("{}/{}/{has_undo}", caller.digest_salt(), principal.subject);

    let declarations = caller.app.recipes.declarations(caller.name());
    let notes = declarations.notes(draft.job.item_paths());
    let selected = draft.job.item_paths().take(MAX_SELECTED_LISTED);
    draft.action.remove_password_hashes();

    let plan = JobPlan {
        digest: draft.job.digest(&salt),
        scope: draft.scope,
        warnings: Statement::all(draft.warnings),
        notes,
        effects: Statement::all(draft.effects),
        confirm,
        work: Job {
            items: None,
            action: draft.action,
            count: to_u32(count),
            batches: transactions,
            selected: selected.cloned().collect(),
            excluded_count: to_u32(draft.excluded.len()),
            transfer: None,
        },
        excluded: draft.excluded,
    };

    let work = JobWork::Tree(draft.job);
    Ok(PlannedJob::new(plan, work, needs, requirements, regions))
}

/// Returns an effect if the job will create the directory of the commit markers. A move may do that
/// in either of two clusters. Replacing ACLs needs no marker, even in an undo.
fn marker_effect(caller: &Caller, job: &TreeJob) -> Option<Effect> {
    let needs_marker = |change: &Change| change.permission() != Permission::SetAcl;
    let parts = job.parts.iter();

    parts
        .filter(|part| part.changes.iter().any(needs_marker))
        .find_map(|part| {
            let revision = caller.in_cluster(&part.cluster).ok()?.mirror.current();
            marker_directory_effect(&revision)
        })
}

/// Returns the permissions that the changes need. An undo needs `restore` for all of them.
fn needs_of(job: &TreeJob) -> Vec<Need> {
    let mut paths = BTreeMap::<(&str, Permission), Vec<ZnodePath>>::new();
    for part in &job.parts {
        let is_undo = matches!(part.action, Action::Restore(_));
        let needed = |permission| match is_undo {
            true => Permission::Restore,
            false => permission,
        };

        let mut last_parent = None;
        for change in &part.changes {
            // A move within one cluster needs the permission to create the copy even if that copy
            // already exists, because the transaction that deletes the original checks the copy's
            // version.
            if let Some(copy) = change.moved_to()
                && part.is_within_cluster()
            {
                let paths = paths.entry((&part.cluster, needed(Permission::Create)));
                paths
                    .or_default()
                    .extend(copy.path.parent().into_iter().chain([copy.path.clone()]));
            }

            let permission = needed(change.permission());
            let paths = paths.entry((&part.cluster, permission)).or_default();
            paths.push(change.path.clone());

            if let Some(claim) = change.claim() {
                paths.push(claim.clone());
                paths.extend(claim.parent());
            }

            // A change also needs its permission at its parent and at the scope. Consecutive
            // siblings add those paths only once.
            let parent = Some((permission, change.path.parent()));
            if parent != last_parent {
                paths.extend(change.path.parent());
                paths.push(part.scope.clone());
                last_parent = parent;
            }
        }
    }

    let need = |((cluster, permission), paths): ((&str, _), Vec<_>)| Need {
        cluster: cluster.to_owned(),
        permissions: BTreeSet::from([permission]),
        paths: paths.into_iter().collect(),
    };
    paths.into_iter().map(need).collect()
}
