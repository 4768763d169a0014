//! Plans a job on the items of a queue: selects the items and plans each of them. Refused items are
//! left out.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;
use sha2::{Digest as _, Sha256};
use zooscope_changes::{Saving, common_ancestor, to_u32};
use zooscope_model::{
    Revision, TreeGrowth, messages_warning, origins_warning, plan_batch, replay_warning, views,
};
use zooscope_protocol::action::job::{
    ItemPlan, Job, JobAction, JobPlan, JobRequest, Pace, SelectedItems, Selection,
};
use zooscope_protocol::action::refusal::{OperationRefusal, RequestRefusal};
use zooscope_protocol::action::{
    Confirmation, Effect, ExcludedZnode, IrreversibleChange, JobUnit, Prompt, SavedContent,
    Warning, WarningCode,
};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::tree::item_counts::UndecidedItems;
use zooscope_protocol::{Action, Item, Plan, Refusal, Step, Target, TeamNote, ZnodePath};

use super::batches::{BatchLimits, estimated_bytes};
use super::defaults::resolve_defaults;
use super::effects::marker_directory_effect;
use super::job::{JobItem, JobWork, MAX_SELECTED_LISTED, PlannedJob};
use super::permissions::{check_action, check_plan};
use super::proposed_rate::proposed_rate;
use super::quotas::quota_warnings;
use super::region::Region;
use super::revision::check_children_mirrored;
use super::tree::promise::promise_steps;
use crate::access::policy::Requirements;
use crate::access::{Need, Permission, permission};
use crate::actions::caller::Caller;
use crate::app::item_selection::{ItemSelection, select_items};

const MAX_SAMPLES: usize = 5;
/// This many items can be left out, for example because they are taken, and a job still reaches its
/// limit.
const SPARE_ITEMS: usize = 1_000;

/// The input from which a job and its plan are made.
struct JobDraft {
    action: JobAction,
    scope: ZnodePath,
    items: Vec<JobItem>,
    requirements: Requirements,
    affected_paths: BTreeSet<ZnodePath>,
    refused: Vec<ExcludedZnode>,
    warnings: Vec<Statement<Warning>>,
    notes: Vec<TeamNote>,
    effects: Vec<Effect>,
    /// The steps of all items, if the job deletes them.
    deletions: Vec<Step>,
    growth: TreeGrowth,
    saving: Saving,
}

/// Plans a job on the selected items. The user must already have been checked for the
/// `permissions`, on the queue or on one of the items.
pub(super) async fn plan_item_job(
    caller: &Caller,
    revision: Arc<Revision>,
    request: JobRequest,
    permissions: BTreeSet<Permission>,
) -> Result<PlannedJob, Refusal> {
    let limit = request
        .pace
        .limit
        .map_or(usize::MAX, |limit| limit.get() as usize);
    let max_waiting = request
        .pace
        .while_below
        .map_or(usize::MAX, |depth| depth.get() as usize);
    let selection = select(caller, &revision, &request.select, limit).await?;

    let (owner, planned, action) = (caller.clone(), revision.clone(), request.action.clone());
    let planning = tokio::task::spawn_blocking(move || {
        plan_items(
            &owner,
            &planned,
            action,
            selection.targets,
            limit,
            max_waiting,
        )
    });
    let mut draft = planning.await.unwrap_or_else(|error| {
        tracing::error!(%error, "the planning of a job crashed");
        Err(RequestRefusal::InternalError.into())
    })?;

    let paths = draft.items.iter().filter_map(|item| item.action.path());
    let samples = paths
        .take(MAX_SAMPLES)
        .filter_map(|path| views::item(&revision, path));
    let mut samples: Vec<Item> = samples.collect();
    let visible = caller.app.visible(&caller.cluster, &caller.principal);
    visible.check_rows(&mut samples, &ZnodePath::root()).await;

    let origin = samples
        .first()
        .and_then(|item| item.dead_letter_origin.as_ref());

    if draft.action == (JobAction::Delete {}) {
        add_promise(caller, &revision, &mut draft).await?;
        if draft.saving == Saving::Nothing && origin.is_none() {
            draft
                .warnings
                .insert(1, Warning::DeadLettersKeepItems.into());
        }
    }

    let destination = origin.filter(|_| draft.action == (JobAction::Replay {}));
    let too_long = destination
        .and_then(|origin| replay_warning(&revision, origin, draft.items.len().min(max_waiting)));
    draft.warnings.extend(too_long.map(Statement::from));
    let above_quota = quota_warnings(caller, &draft.growth).await?;
    draft.warnings.extend(above_quota);

    let item_plan = ItemPlan {
        filter: match request.select {
            Selection::Queue(filter) => Some(filter),
            _ => None,
        },
        matching: selection.matching,
        undecided: selection.undecided,
        pace: request.pace,
        proposed_rate: destination.and_then(|origin| proposed_rate(caller, &origin.queue)),
        samples,
    };

    let mut job = new_job(caller, draft, item_plan, permissions);
    job.planned_with = job.visibility(&caller.app, &caller.principal);
    check_duration(&job.plan.work)?;
    Ok(job)
}

/// Adds the warnings and effects that say whether a deletion can be undone.
async fn add_promise(
    caller: &Caller,
    revision: &Revision,
    draft: &mut JobDraft,
) -> Result<(), Refusal> {
    let promise = promise_steps(caller, revision, &draft.deletions, SavedContent::Znodes);
    let (warnings, effects) = promise.await?;

    if let [
        Warning::NoUndo {
            change: IrreversibleChange::AboveLimit { .. },
        },
    ] = warnings[..]
    {
        draft.saving = Saving::Nothing;
    }
    draft.warnings.splice(0..0, Statement::all(warnings));
    draft.effects.extend(effects);
    Ok(())
}

/// Refuses a job that would reach its deadline.
fn check_duration(job: &Job) -> Result<(), OperationRefusal> {
    let hours = job.duration_ms().unwrap_or(0).div_ceil(3_600_000);
    let max_hours = Pace::MAX_HOURS;
    if hours > max_hours {
        return Err(OperationRefusal::JobTooSlow { hours, max_hours });
    }

    Ok(())
}

/// Plans at most `limit` items. Only the first `max_waiting` of them count against quotas, because
/// the job moves the others when consumers have made room.
fn plan_items(
    caller: &Caller,
    revision: &Revision,
    action: JobAction,
    targets: Vec<Target>,
    limit: usize,
    max_waiting: usize,
) -> Result<JobDraft, Refusal> {
    let visibility = caller.visibility();
    let mut items = Vec::with_capacity(targets.len());
    let mut refused = Vec::new();
    let mut scope = None;
    let mut deletions = Vec::new();
    let mut growth = TreeGrowth::default();
    let mut warnings = Vec::new();
    let mut affected_paths = BTreeSet::new();
    let mut requirements = Requirements::default();

    for target in targets {
        if items.len() == limit {
            break;
        }

        let path = target.path.clone();
        let Some(item) = action.for_item(target) else {
            continue;
        };

        match plan_item(caller, revision, &item) {
            Ok((action, plan, required)) => {
                affected_paths.extend(permission::affected_paths(&plan));
                requirements.merge(&required);
                scope = common_ancestor(scope.iter().chain([&plan.scope]));
                if items.len() < max_waiting {
                    growth.add(revision, &plan.work.steps);
                }
                if matches!(action, Action::Delete(_)) {
                    deletions.extend(plan.work.steps);
                }
                merge_warnings(&mut warnings, plan.warnings);
                items.push(JobItem {
                    bytes: estimated_bytes(revision, &action),
                    action,
                });
            }
            // An item that is hidden from the caller is not even listed as left out.
            Err(_) if !visibility.can_see(&path) => {}
            Err(refusal) => refused.push(ExcludedZnode { path, refusal }),
        }
    }

    let Some(scope) = scope else {
        let refusal = match refused.into_iter().next() {
            Some(ExcludedZnode { path, refusal }) => OperationRefusal::AllItemsRefused {
                first: path.into(),
                refusal,
            },
            None => OperationRefusal::EmptySelection,
        };
        return Err(refusal.into());
    };

    let paths = items.iter().filter_map(|item| item.action.path());
    let origins = origins_warning(revision, paths.clone());
    let of_selection = origins.into_iter().chain(messages_warning(revision, paths));
    warnings.splice(0..0, Statement::all(of_selection));

    Ok(JobDraft {
        effects: Effect::of_job(&action),
        notes: revision.declarations().notes(&affected_paths),
        action,
        scope,
        items,
        requirements,
        affected_paths,
        refused,
        warnings,
        deletions,
        growth,
        saving: Saving::default(),
    })
}

fn new_job(
    caller: &Caller,
    mut draft: JobDraft,
    item_plan: ItemPlan,
    permissions: BTreeSet<Permission>,
) -> PlannedJob {
    let items = draft.items;
    let limits = BatchLimits::new(
        items.len(),
        item_plan.pace,
        caller.cluster.config.jute_maxbuffer,
    );
    let batches = limits.batch_count(&items);
    draft.effects.push(Effect::InBatches {
        transactions: batches,
        unit: JobUnit::Items,
    });
    let markers = marker_directory_effect(&caller.mirror.current());
    draft.effects.extend(markers);

    let salt = caller.digest_salt();
    let header = (
        salt,
        &caller.principal.subject,
        &draft.action,
        &item_plan.filter,
        item_plan.pace,
    );
    let plan = JobPlan {
        digest: plan_digest(&header, &items),
        scope: draft.scope,
        warnings: draft.warnings,
        notes: draft.notes,
        effects: Statement::all(draft.effects),
        confirm: Confirmation::by_count(Prompt::ItemCount, items.len()),
        work: Job {
            items: Some(Box::new(item_plan)),
            action: draft.action,
            count: to_u32(items.len()),
            batches,
            selected: first_paths(&items),
            excluded_count: to_u32(draft.refused.len()),
            transfer: None,
        },
        excluded: draft.refused,
    };

    let need = Need {
        cluster: caller.name().to_owned(),
        permissions,
        paths: draft.affected_paths,
    };
    let regions = vec![Region::written(caller.name(), &plan.scope)];
    PlannedJob::new(
        plan,
        JobWork::Items(items, draft.saving),
        vec![need],
        draft.requirements,
        regions,
    )
}

fn plan_item(
    caller: &Caller,
    revision: &Revision,
    action: &Action,
) -> Result<(Action, Plan, Requirements), Refusal> {
    let action = resolve_defaults(caller, revision, action)?;
    // The permission is checked first, so that a refusal reveals nothing about paths that the
    // caller cannot see.
    check_action(caller, &action)?;
    let plan = plan_batch(revision, &caller.digest_salt(), vec![action.clone()])?;
    let requirements = check_plan(caller, &plan)?;
    Ok((action, plan, requirements))
}

fn first_paths(items: &[JobItem]) -> Vec<ZnodePath> {
    let paths = items.iter().filter_map(|item| item.action.path());
    paths.take(MAX_SELECTED_LISTED).cloned().collect()
}

/// Returns the selected items in the order of their queue, with some more than the `limit`.
async fn select(
    caller: &Caller,
    revision: &Arc<Revision>,
    request: &Selection,
    limit: usize,
) -> Result<ItemSelection, Refusal> {
    let max_items = caller.app.config.limits.job_items();

    let selection = match request {
        Selection::Items(SelectedItems { targets }) => listed_items(revision, targets)?,
        Selection::Queue(filter) => {
            check_children_mirrored(&revision.tree, &filter.queue)?;
            let visible = caller.app.visible(&caller.cluster, &caller.principal);
            select_items(
                &visible,
                revision.clone(),
                filter,
                limit.saturating_add(SPARE_ITEMS).min(max_items),
            )
            .await?
        }
        Selection::Tree(_) | Selection::Trees(_) | Selection::LeftOver(_) | Selection::Job(_) => {
            return Err(OperationRefusal::UnsupportedSelection.into());
        }
    };

    if limit.min(selection.matching as usize) > max_items {
        let max = max_items as u64;
        return Err(OperationRefusal::TooManyItems { max }.into());
    }
    if selection.matching == 0 && selection.undecided.total() > 0 {
        let undecided = selection.undecided.total();
        return Err(OperationRefusal::NoCertainMatch { undecided }.into());
    }

    Ok(selection)
}

/// Sorts items that were selected one by one, so that they keep their order when they are moved.
fn listed_items(revision: &Revision, targets: &[Target]) -> Result<ItemSelection, Refusal> {
    let paths: BTreeSet<_> = targets.iter().map(|target| &target.path).collect();
    if paths.len() < targets.len() {
        return Err(OperationRefusal::TargetSelectedTwice.into());
    }

    let mut targets = targets.to_vec();
    targets.sort_by_cached_key(|target| {
        let position = views::item(revision, &target.path).map(|item| (item.rank, item.name));
        (target.path.parent(), position)
    });

    Ok(ItemSelection {
        matching: to_u32(targets.len()),
        targets,
        undecided: UndecidedItems::default(),
    })
}

/// Adds each warning whose code is not in the list yet, except for warnings about a single item.
fn merge_warnings(warnings: &mut Vec<Statement<Warning>>, more: Vec<Statement<Warning>>) {
    for warning in more {
        let is_known = warnings.iter().any(|known| known.code() == warning.code());
        let is_about_one_item = matches!(
            warning.code(),
            WarningCode::ProcessedAgain | WarningCode::SeveralMessages
        );
        if !is_known && !is_about_one_item {
            warnings.push(warning);
        }
    }
}

/// Returns the digest of a job. `header` is everything but its items that an approval covers.
fn plan_digest(header: &impl Serialize, items: &[JobItem]) -> String {
    // These types can always be serialised.
    let mut hash = Sha256::new_with_prefix(serde_json::to_vec(header).unwrap_or_default());
    for item in items {
        hash.update(serde_json::to_vec(&item.action).unwrap_or_default());
    }
    hex::encode(hash.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actions::plan::batches::tests::item;

    #[test]
    fn digest_covers_header_and_items() {
        let both = [item("/q/a", 1, 10), item("/q/a", 2, 10)];
        let digests = BTreeSet::from([
            plan_digest(&"ann", &both[..1]),
            plan_digest(&"bob", &both[..1]),
            plan_digest(&"ann", &both[1..]),
            plan_digest(&"ann", &both),
        ]);
        assert_eq!(digests.len(), 4, "{digests:?}");
    }
}
