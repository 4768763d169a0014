//! Plans a job on the items of a queue: selects the items and plans each of them. Refused items are
//! left out.

use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_changes::{common_ancestor, to_u32};
use zooscope_host::secret::sha256_hex;
use zooscope_model::{Revision, messages_warning, plan, views};
use zooscope_protocol::action::job::{
    Job, JobAction, JobPlan, JobRequest, QueueFilter, SelectedItems, Selection,
};
use zooscope_protocol::action::refusal::{OperationRefusal, ReadRefusal, RequestRefusal};
use zooscope_protocol::action::{
    Batch, Confirmation, Effect, ExcludedZnode, JobUnit, Prompt, SavedContent, Warning, WarningCode,
};
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::{Action, Item, Plan, Refusal, Step, Target, TeamNote, ZnodePath};

use super::defaults::resolve_defaults;
use super::effects::marker_directory_effect;
use super::job::{JobItem, JobWork, MAX_SELECTED_LISTED, PlannedJob};
use super::permissions::{check_action, check_plan};
use super::region::Region;
use super::revision::check_children_mirrored;
use super::tree::promise::promise_steps;
use crate::access::policy::Requirements;
use crate::access::{Need, Permission, Visibility, permission};
use crate::actions::caller::Caller;

/// The size limit of a batch. It is the 512 KiB that servers before 3.6 accept, minus room for ACLs
/// and the commit marker.
const MAX_BATCH_BYTES: usize = 480 * 1024;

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
    /// The steps of all items.
    steps: Vec<Step>,
}

/// Plans a job on the selected items. The user must already have been checked for the
/// `permissions`, on the queue or on one of the items.
pub(super) async fn plan_item_job(
    caller: &Caller,
    revision: Arc<Revision>,
    request: JobRequest,
    permissions: BTreeSet<Permission>,
) -> Result<PlannedJob, Refusal> {
    let (owner, planned) = (caller.clone(), revision.clone());
    let planning = tokio::task::spawn_blocking(move || plan_items(&owner, &planned, &request));
    let mut draft = planning.await.unwrap_or_else(|error| {
        tracing::error!(%error, "the planning of a job crashed");
        Err(RequestRefusal::InternalError.into())
    })?;

    if draft.action == (JobAction::Delete {}) {
        let promise = promise_steps(caller, &revision, &draft.steps, SavedContent::Znodes);
        // The promise consists of the warnings and effects that say whether the deletion can be
        // undone.
        let (warnings, effects) = promise.await?;
        draft.warnings.splice(0..0, Statement::all(warnings));
        draft.effects.extend(effects);
    }
    Ok(new_job(caller, draft, permissions))
}

fn plan_items(
    caller: &Caller,
    revision: &Revision,
    request: &JobRequest,
) -> Result<JobDraft, Refusal> {
    let visibility = caller.visibility();
    let max_items = caller.app.config.limits.job_items;
    let targets = select_targets(revision, &request.select, max_items, &visibility)?;
    let action = request.action.clone();
    let mut items = Vec::new();
    let mut refused = Vec::new();
    let mut scope = None;
    let mut steps = Vec::new();
    let mut warnings = Vec::new();
    let mut affected_paths = BTreeSet::new();
    let mut requirements = Requirements::default();

    for target in targets {
        let path = target.path.clone();
        let Some(item) = action.for_item(target) else {
            continue;
        };

        match plan_item(caller, revision, &item) {
            Ok((action, plan, required)) => {
                affected_paths.extend(permission::affected_paths(&plan));
                requirements.merge(&required);
                scope = common_ancestor(scope.iter().chain([&plan.scope]));
                steps.extend(plan.work.steps);
                merge_warnings(&mut warnings, plan.warnings);
                items.push(JobItem {
                    action,
                    bytes: estimated_bytes(revision, &path),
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
    warnings.splice(0..0, Statement::all(messages_warning(revision, paths)));

    Ok(JobDraft {
        effects: Vec::from_iter(Effect::of_job(&action)),
        notes: revision.declarations().notes(&affected_paths),
        action,
        scope,
        items,
        requirements,
        affected_paths,
        refused,
        warnings,
        steps,
    })
}

fn new_job(caller: &Caller, mut draft: JobDraft, permissions: BTreeSet<Permission>) -> PlannedJob {
    let items = draft.items;
    let batches = batch_count(&items);
    draft.effects.push(Effect::InBatches {
        transactions: batches,
        unit: JobUnit::Items,
    });
    let markers = marker_directory_effect(&caller.mirror.current());
    draft.effects.extend(markers);

    let salt = caller.digest_salt();
    let plan = JobPlan {
        digest: plan_digest((&salt, &caller.principal.subject), &draft.action, &items),
        scope: draft.scope,
        warnings: draft.warnings,
        notes: draft.notes,
        effects: Statement::all(draft.effects),
        confirm: Confirmation::by_count(Prompt::ItemCount, items.len()),
        work: Job {
            items: None,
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
        JobWork::Items(items),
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
    let plan = plan(revision, &caller.digest_salt(), &action)?;
    let requirements = check_plan(caller, &plan)?;
    Ok((action, plan, requirements))
}

fn first_paths(items: &[JobItem]) -> Vec<ZnodePath> {
    let paths = items.iter().filter_map(|item| item.action.path());
    paths.take(MAX_SELECTED_LISTED).cloned().collect()
}

fn select_targets(
    revision: &Revision,
    selection: &Selection,
    max_items: usize,
    visibility: &Visibility,
) -> Result<Vec<Target>, Refusal> {
    let targets: Vec<Target> = match selection {
        Selection::Items(SelectedItems { targets }) => {
            let paths: BTreeSet<_> = targets.iter().map(|target| &target.path).collect();
            if paths.len() < targets.len() {
                return Err(OperationRefusal::TargetSelectedTwice.into());
            }
            targets.clone()
        }
        Selection::Queue(filter) => {
            check_children_mirrored(&revision.tree, &filter.queue)?;

            let items = views::items(revision, &filter.queue, 0, usize::MAX).ok_or_else(|| {
                let path = Verbatim::new(filter.queue.as_str());
                ReadRefusal::NoSuchQueue { path }
            })?;

            let is_selected =
                |item: &&Item| is_selected(filter, item, visibility.can_see_data(&item.path));
            items
                .iter()
                .filter(is_selected)
                .take(max_items + 1)
                .map(Target::from)
                .collect()
        }
        Selection::Tree(_) | Selection::Trees(_) | Selection::LeftOver(_) | Selection::Job(_) => {
            Vec::new()
        }
    };

    if targets.len() > max_items {
        let max = max_items as u64;
        return Err(OperationRefusal::TooManyItems { max }.into());
    }
    Ok(targets)
}

/// Whether an item matches the filter. Its data is searched only if the caller may see it.
fn is_selected(filter: &QueueFilter, item: &Item, can_see_data: bool) -> bool {
    if filter
        .taken
        .is_some_and(|taken| taken != item.taken_by.is_some())
    {
        return false;
    }
    let Some(text) = filter.q.as_deref().filter(|text| !text.is_empty()) else {
        return true;
    };

    let text = text.to_lowercase();
    let contains = |field: &str| field.to_lowercase().contains(&text);
    let is_in_origin = || {
        let origin = item.dead_letter_origin.as_ref();
        origin.is_some_and(|origin| contains(&origin.reason) || contains(origin.origin.as_str()))
    };
    contains(&item.name)
        || can_see_data && (contains(&String::from_utf8_lossy(&item.preview.0)) || is_in_origin())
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

fn estimated_bytes(revision: &Revision, path: &ZnodePath) -> usize {
    let data = revision
        .tree
        .get(path)
        .map_or(0, |znode| znode.stat().data_length);
    // The path appears in several writes, and the `origin` znode of a dead letter takes up to 4
    // KiB.
    usize::try_from(data).unwrap_or(0) + 6 * path.as_str().len() + 4_096
}

/// Returns how many of the next items go into one transaction, which is at least one. Batches are
/// small, because a consumer that takes one item delays all other items of its batch.
pub(in crate::actions) fn next_batch<'a>(items: impl Iterator<Item = &'a JobItem>) -> usize {
    let mut total = 0;
    let mut directory = None;

    let fitting = items.take(Batch::MAX_ACTIONS).take_while(|item| {
        total += item.bytes;
        // A batch stays in one directory, so that the permit for its items covers the whole
        // transaction.
        let parent = item.action.path().and_then(ZnodePath::parent);
        let is_same_directory = *directory.get_or_insert_with(|| parent.clone()) == parent;
        total <= MAX_BATCH_BYTES && is_same_directory
    });
    fitting.count().max(1)
}

/// Returns the number of transactions that the job needs if no item changes meanwhile.
fn batch_count(mut items: &[JobItem]) -> u32 {
    let mut count = 0;
    while !items.is_empty() {
        items = &items[next_batch(items.iter())..];
        count += 1;
    }
    count
}

fn plan_digest(salt_and_subject: (&str, &str), action: &JobAction, items: &[JobItem]) -> String {
    let actions: Vec<&Action> = items.iter().map(|item| &item.action).collect();
    // These types can always be serialised.
    let json = serde_json::to_vec(&(salt_and_subject, action, actions)).unwrap_or_default();
    sha256_hex(&json)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Zxid;

    use super::*;

    fn item(path: &str, czxid: i64, bytes: usize) -> JobItem {
        let path = ZnodePath::parse(path).unwrap();
        JobItem {
            action: Action::Delete(Target {
                path,
                czxid: Zxid(czxid),
                version: 0,
                session: None,
            }),
            bytes,
        }
    }

    #[test]
    fn batch_fits_one_transaction_and_one_directory() {
        let size = |items: &[(&str, usize)]| {
            let items: Vec<_> = items
                .iter()
                .map(|(path, bytes)| item(path, 1, *bytes))
                .collect();
            next_batch(items.iter())
        };

        assert_eq!(size(&[("/q/a", 10); 200]), Batch::MAX_ACTIONS);
        assert_eq!(size(&[("/q/a", 200 * 1024); 3]), 2);
        assert_eq!(
            size(&[("/q/a", MAX_BATCH_BYTES + 1), ("/q/b", 1)]),
            1,
            "a large item is alone"
        );
        assert_eq!(
            size(&[("/q/a", 1), ("/q/b", 1), ("/p/a", 1)]),
            2,
            "another queue is another batch"
        );
        assert_eq!(size(&[]), 1);
    }

    #[test]
    fn digest_covers_actions_user_and_cluster() {
        let one = item("/q/a", 1, 10);
        let other = item("/q/a", 2, 10);
        let delete = JobAction::Delete {};
        let digests = BTreeSet::from([
            plan_digest(("c", "local:ann"), &delete, std::slice::from_ref(&one)),
            plan_digest(("d", "local:ann"), &delete, std::slice::from_ref(&one)),
            plan_digest(("c", "local:bob"), &delete, std::slice::from_ref(&one)),
            plan_digest(
                ("c", "local:ann"),
                &JobAction::DeadLetter {},
                std::slice::from_ref(&one),
            ),
            plan_digest(("c", "local:ann"), &delete, std::slice::from_ref(&other)),
            plan_digest(("c", "local:ann"), &delete, &[one.clone(), other]),
        ]);
        assert_eq!(digests.len(), 6, "{digests:?}");
    }
}
