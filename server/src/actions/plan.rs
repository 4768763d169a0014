//! Makes the plans of actions and jobs, and checks them against the policy. The plans themselves
//! come from `zooscope-model` and `zooscope-changes`; this module gathers their input. It neither
//! stores operations nor changes znodes.

pub(super) mod batches;
pub(super) mod conflict;
mod defaults;
mod effects;
mod items;
pub(super) mod job;
pub(super) mod passwords;
pub(super) mod permissions;
mod preview;
mod proposed_rate;
mod protection;
pub(super) mod quotas;
pub(super) mod region;
pub(super) mod revision;
mod tree;
pub(super) mod unreadable;

use std::borrow::Cow;
use std::sync::Arc;

use zooscope_changes::Payloads;
use zooscope_cluster::Reread;
use zooscope_model::{Revision, Tree, TreeGrowth, plan_following};
use zooscope_protocol::action::job::{
    JobAction, JobRequest, LeftOverFilter, SelectedTree, SelectedTrees, Selection,
};
use zooscope_protocol::action::operation::Requirements;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::action::{Batch, Confirmation, SetData};
use zooscope_protocol::{Action, Plan, Refusal, Stat, Step, Target, ZnodePath, Zxid};

use self::defaults::{resolve_defaults, resolve_job_defaults};
use self::effects::marker_directory_effect;
use self::items::plan_item_job;
use self::job::PlannedJob;
use self::passwords::count_guesses_in;
use self::permissions::{check_claims, check_plan, check_selection, needs_of, require_permission};
use self::preview::preview;
use self::quotas::quota_warnings;
use self::revision::{catch_up, check_acl_version, live_revision, refresh_watchers};
use self::tree::promise::add_promise;
use self::tree::selection::{plan_left_over, plan_selected_trees};
use self::tree::subtree::{needs_job, plan_subtree};
use self::tree::transfer::plan_transfer;
use self::tree::undo::{PlannedUndo, plan_job_undo, plan_undo};
use self::unreadable::{plan_unreadable, unreadable_target};
use super::caller::Caller;
use crate::access::Need;
use crate::app::read::invalid_path;

/// The plan that a user reviews and confirms. It is not redacted.
#[derive(Debug, Clone)]
pub(super) enum ReviewedPlan {
    Action(Arc<Plan>, Requirements),
    Job(Arc<PlannedJob>),
}

impl ReviewedPlan {
    /// Returns the permissions that the execution needs. `cluster` is used only for a single
    /// action, because a job names its own clusters.
    pub(super) fn needs(&self, cluster: &str) -> Cow<'_, [Need]> {
        match self {
            Self::Action(plan, _) => Cow::Owned(needs_of(plan, cluster)),
            Self::Job(job) => Cow::Borrowed(&job.needs),
        }
    }

    /// The znode that the audit log names if the execution is denied.
    pub(super) fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Action(plan, _) => plan.work.action.path(),
            Self::Job(job) => Some(&job.plan.scope),
        }
    }

    pub(super) fn confirmation(&self) -> &Confirmation {
        match self {
            Self::Action(plan, _) => &plan.confirm,
            Self::Job(job) => &job.plan.confirm,
        }
    }
}

/// Plans a single action. An action on a tree becomes a job if it needs several transactions.
///
/// This checks the permission, brings the mirror up to date, fills in the defaults of the action,
/// and checks the completed action again. Only then does it choose a planner.
pub(super) async fn plan_action(caller: &Caller, action: &Action) -> Result<ReviewedPlan, Refusal> {
    // The permission is checked first, so that a refusal reveals nothing about paths that the
    // caller cannot see.
    require_permission(caller, action).await?;
    check_path_sizes(action)?;

    // The plan is made from the mirror, so the mirror must first catch up with ZooKeeper.
    catch_up(caller, znodes_to_reread(action)).await?;
    refresh_watchers(caller, action).await;

    let revision = live_revision(caller, action).await?;
    let action = resolve_defaults(caller, &revision, action)?;

    // The defaults may have added the configured directory for dead letters, which needs the
    // permission too.
    require_permission(caller, &action).await?;
    let checked = check_claims(caller, &revision, &action);
    caller
        .record_if_denied(action.kind().into(), action.path(), checked)
        .await?;
    count_guesses_in(caller, &action)?;

    // An action that fits into one transaction returns from inside this `match`. All others yield a
    // job.
    let job = match &action {
        Action::Import(transfer) | Action::Copy(transfer) | Action::Move(transfer) => {
            plan_transfer(caller, &action, transfer).await
        }
        Action::DeleteTree(target) if needs_job(caller, &revision, &target.path) => {
            plan_subtree(caller, &revision, target, JobAction::Delete {}).await
        }
        Action::Restore(restore) => match plan_undo(caller, restore).await {
            Ok(PlannedUndo::Transaction(plan, _)) => {
                return with_requirements(caller, *plan).await;
            }
            Ok(PlannedUndo::Job(job)) => Ok(*job),
            Err(refusal) => Err(refusal),
        },
        _ => {
            let (mut plan, _) = make_plan(caller, &revision, &action).await?;
            let mut growth = TreeGrowth::default();
            growth.add(&revision, &plan.work.steps);
            plan.warnings.extend(quota_warnings(caller, &growth).await?);
            return with_requirements(caller, plan).await;
        }
    };

    let kind = action.kind().into();
    let job = caller.record_if_denied(kind, action.path(), job).await?;
    Ok(ReviewedPlan::Job(Arc::new(job)))
}

pub(super) async fn plan_job(
    caller: &Caller,
    request: JobRequest,
) -> Result<ReviewedPlan, Refusal> {
    let kind = request.action.kind().into();
    let planned = plan_by_selection(caller, request).await;

    let job = caller.record_if_denied(kind, None, planned).await?;
    Ok(ReviewedPlan::Job(Arc::new(job)))
}

/// Plans an action as one transaction. Returns the plan, and the data that the transaction writes
/// but the plan does not contain.
pub(super) async fn make_plan(
    caller: &Caller,
    revision: &Revision,
    action: &Action,
) -> Result<(Plan, Payloads), Refusal> {
    if let Action::Restore(restore) = action {
        return match plan_undo(caller, restore).await? {
            PlannedUndo::Transaction(plan, payloads) => Ok((*plan, *payloads)),
            PlannedUndo::Job(_) => Err(OperationRefusal::PlanMissing.into()),
        };
    }

    // The model plans from the mirror, so a znode that the console may not read needs its own
    // planner.
    let (mut plan, payloads) = match unreadable_target(revision, action) {
        Some(target) => plan_unreadable(caller, revision, target).await?,
        None => (
            plan_following(revision, &caller.digest_salt(), action)?,
            Payloads::default(),
        ),
    };
    if let [
        Step::SetAcl {
            path, acl_version, ..
        },
    ] = plan.work.steps.as_slice()
    {
        check_acl_version(caller, path, *acl_version).await?;
    }

    plan.work.preview = preview(caller, revision, &plan).await;
    add_promise(caller, revision, &mut plan).await?;

    // ACLs are replaced without a transaction, and so without a marker.
    if !matches!(plan.work.action, Action::SetAcl(_)) {
        let markers = marker_directory_effect(revision);
        plan.effects.extend(markers.map(Into::into));
    }

    Ok((plan, payloads))
}

/// Checks a plan against the policy, and attaches the requirements of the policy to it. Fails if
/// the policy forbids the plan.
pub(super) async fn with_requirements(
    caller: &Caller,
    plan: Plan,
) -> Result<ReviewedPlan, Refusal> {
    let action = &plan.work.action;
    let checked = check_plan(caller, &plan);
    let requirements = caller
        .record_if_denied(action.kind().into(), action.path(), checked)
        .await?;

    Ok(ReviewedPlan::Action(Arc::new(plan), requirements.into()))
}

/// Plans a job with the planner that fits its selection.
///
/// The undo of a job, the deletion of several trees and the deletion of left-over directories go
/// straight to their planners. For one tree or for the items of a queue, this first checks the
/// permissions and lets the mirror catch up.
async fn plan_by_selection(
    caller: &Caller,
    mut request: JobRequest,
) -> Result<PlannedJob, Refusal> {
    check_pace(&request)?;
    request.action = resolve_job_defaults(request.action)?;

    // Applying the job's action to a made-up item gives a sample action, which shows the
    // permissions and the data that the job needs.
    let item = Target {
        path: ZnodePath::root(),
        czxid: Zxid(0),
        version: 0,
        session: None,
    };
    let sample = match (&request.select, request.action.for_item(item)) {
        (Selection::Job(job), None) if request.action == (JobAction::Restore {}) => {
            return plan_job_undo(caller, job).await;
        }
        (Selection::Trees(SelectedTrees { trees }), Some(Action::Delete(_))) => {
            return plan_selected_trees(caller, trees).await;
        }
        (Selection::LeftOver(LeftOverFilter { left_over_in }), Some(Action::Delete(_))) => {
            return plan_left_over(caller, left_over_in).await;
        }
        (Selection::Tree(_), Some(sample @ (Action::Delete(_) | Action::SetAcl(_)))) => sample,
        (Selection::Items(_) | Selection::Queue(_), Some(sample))
            if !matches!(sample, Action::SetAcl(_)) =>
        {
            sample
        }
        _ => return Err(OperationRefusal::UnsupportedSelection.into()),
    };
    let sample = Action::Batch(Batch {
        actions: vec![sample],
    });

    // The permission is checked first, so that a refusal reveals nothing about paths that the
    // caller cannot see.
    check_selection(caller, &sample.permissions(), &request.select)?;
    count_guesses_in(caller, &sample)?;

    let reread = match &request.select {
        Selection::Queue(filter) => Reread::subtree(&filter.queue),
        Selection::Tree(SelectedTree { tree }) => Reread::subtree(&tree.path),
        Selection::Items(_) | Selection::Trees(_) | Selection::LeftOver(_) | Selection::Job(_) => {
            Reread::Nothing
        }
    };
    catch_up(caller, reread).await?;

    let revision = live_revision(caller, &sample).await?;
    if let Selection::Tree(SelectedTree { tree }) = &request.select {
        return plan_subtree(caller, &revision, tree, request.action).await;
    }

    plan_item_job(caller, revision, request, sample.permissions()).await
}

/// Refuses limits that the job could not keep.
fn check_pace(request: &JobRequest) -> Result<(), OperationRefusal> {
    let has_items = matches!(request.select, Selection::Items(_) | Selection::Queue(_));
    if !has_items && !request.pace.is_unlimited() {
        return Err(OperationRefusal::PaceWithoutItems);
    }
    if request.pace.while_below.is_some() && request.action != (JobAction::Replay {}) {
        return Err(OperationRefusal::WhileBelowWithoutReplay);
    }

    Ok(())
}

/// Refuses to create a znode that could not be opened, and to act on such a path if it is too deep
/// for the mirror. Planning visits each ancestor of a path, and a plan lists the missing ones.
fn check_path_sizes(action: &Action) -> Result<(), Refusal> {
    let new = match action {
        Action::Create(create) => Some(&create.path),
        Action::DeadLetter(letter) => letter.to.as_ref(),
        Action::Import(transfer) | Action::Copy(transfer) | Action::Move(transfer) => {
            Some(&transfer.to)
        }
        Action::Batch(batch) => return batch.actions.iter().try_for_each(check_path_sizes),
        _ => None,
    };
    let deep = action.path().filter(|path| path.depth() > Tree::MAX_DEPTH);

    let mut paths = new.into_iter().chain(deep);
    Ok(paths
        .try_for_each(ZnodePath::check_openable)
        .map_err(invalid_path)?)
}

/// Returns the znodes that the mirror must read again from ZooKeeper before the action is planned.
fn znodes_to_reread(action: &Action) -> Reread<'_> {
    match action {
        Action::DeleteTree(target) => Reread::subtree(&target.path),
        // No watch reports the creation of a znode that the console cannot read.
        Action::Delete(target) | Action::SetData(SetData { target, .. })
            if target.version == Stat::UNKNOWN_VERSION =>
        {
            Reread::subtree(&target.path)
        }
        // Imports, copies and moves begin with a comparison, which reads both sides again.
        Action::Import(_) | Action::Copy(_) | Action::Move(_) => Reread::Nothing,
        action => action.path().map_or(Reread::Nothing, Reread::Znode),
    }
}
