//! Runs a bulk job batch by batch. Items that have changed are skipped. The job stops if too much fails.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use zooscope_cluster::Mirror;
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_model::{Revision, plan};
use zooscope_protocol::action::Batch;
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::api::{AuditDetail, ExecuteRequest};
use zooscope_protocol::bulk::{BulkAction, BulkOutcome, BulkResult, StopReason};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Plan, Refusal, RefusalCode, Step, ZnodePath};

use super::planning::next_batch;
use super::{BulkItem, BulkJob, Work};
use crate::access::{Permit, permission};
use crate::actions::commit_marker::operation_id;
use crate::actions::executor::{Execution, open_session};
use crate::actions::failpoint::reach;
use crate::actions::state::Report;
use crate::actions::store::Attempt;
use crate::actions::transaction::{Commit, Failure, pipelined, verify_identity};
use crate::actions::{ActionContext, approval_detail};
use crate::clock;

/// A single unknown outcome stops the job too.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;
/// How long the job waits for the cluster to be live again.
const LIVE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the job waits for the mirror to show the versions that `Touch` steps have changed.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the job waits for the mirror to show that items are deleted.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

pub(in crate::actions) struct BulkRun {
    pub(in crate::actions) context: ActionContext,
    pub(in crate::actions) job: Arc<BulkJob>,
    pub(in crate::actions) attempt: Attempt,
    pub(super) request: ExecuteRequest,
    /// They cover the whole job. Each transaction uses a part of one.
    pub(super) permits: Vec<Permit>,
    /// The policy's change count when they were given.
    pub(super) policy_version: u64,
}

#[derive(Default)]
pub(in crate::actions) struct RunState {
    pub(in crate::actions) consecutive_failures: u32,
    /// The number of transactions so far.
    attempts: u32,
    /// For items, halved after each transaction that was refused because of one item, and doubled after each success. In large
    /// batches, one item that a consumer takes delays all others.
    batch_limit: usize,
    /// The policy's change count when the job was last checked against it.
    checked_policy: u64,
}

/// What follows a transaction.
enum Next {
    Batch,
    /// The item at this index has caused a refusal.
    RetryWithout(usize),
}

impl BulkRun {
    pub(super) async fn run(self) {
        let result = match &self.job.work {
            Work::Items(items) => self.run_items(items).await,
            Work::Tree(tree) => self.run_tree(tree).await,
        };
        let stop_reason = result.err();

        let ended = clock::now();
        self.attempt.finish(Report::Job { ended, stop_reason });
    }

    async fn run_items(&self, items: &[BulkItem]) -> Result<(), StopReason> {
        let mut queue: VecDeque<&BulkItem> = items.iter().collect();
        let mut state = RunState {
            batch_limit: Batch::MAX_ACTIONS,
            ..RunState::default()
        };

        while let Some(first) = queue.front() {
            self.check_running()?;
            let mut revision = self.context.fresh_revision(&first.action).await;
            if !revision.info.status.allows_actions() {
                revision = self.wait_until_live(&self.context.mirror).await?;
            }

            let count = next_batch(queue.iter().copied());
            let batch: Vec<&BulkItem> = queue.drain(..count.min(state.batch_limit)).collect();

            let actions = batch.iter().map(|item| item.action.clone()).collect();
            let postponed = self.run_batch(revision, actions, &mut state).await?;
            self.attempt.announce_results();

            for item in batch.into_iter().rev() {
                if postponed.contains(&item.action) {
                    queue.push_front(item);
                }
            }
        }

        Ok(())
    }

    /// Fails if a user has stopped the job, or if the server stops.
    pub(in crate::actions) fn check_running(&self) -> Result<(), StopReason> {
        if self.attempt.is_stopping() {
            return Err(StopReason::StoppedByUser);
        }
        if self.context.app.stop.is_cancelled() {
            return Err(StopReason::ConsoleStopped);
        }

        Ok(())
    }

    pub(in crate::actions) async fn wait_until_live(
        &self,
        mirror: &Mirror,
    ) -> Result<Arc<Revision>, StopReason> {
        let is_live = |revision: &Revision| revision.info.status.allows_actions();
        let waiting = mirror.wait_for(LIVE_TIMEOUT, is_live);

        let revision = self.context.app.stop.run_until_cancelled(waiting).await;
        let revision = revision.ok_or(StopReason::ConsoleStopped)?;
        is_live(&revision)
            .then_some(revision)
            .ok_or(StopReason::NotLive)
    }

    /// Executes a batch. If one item causes a refusal, the batch is tried again without it. Returns the actions to try later.
    /// Fails if the job must stop.
    async fn run_batch(
        &self,
        mut revision: Arc<Revision>,
        mut batch: Vec<Action>,
        state: &mut RunState,
    ) -> Result<Vec<Action>, StopReason> {
        let mut postponed = Vec::new();

        loop {
            for (path, refusal) in self.remove_changed(&revision, &mut batch).await {
                self.record_failure(state, [&path], None, &refusal)?;
            }

            let Some(mut execution) = self.prepare(&revision, &batch, state).await? else {
                return Ok(postponed);
            };
            let Next::RetryWithout(index) = self.execute(&mut execution, &batch, state).await?
            else {
                return Ok(postponed);
            };

            batch.remove(index);
            state.batch_limit = (batch.len() / 2).max(1);
            if batch.len() > state.batch_limit {
                postponed.splice(0..0, batch.split_off(state.batch_limit));
            }

            if let Some(touched) = self.revision_after_touch(&execution.plan).await {
                revision = touched;
            }
        }
    }

    /// Plans and authorizes one transaction. `None` if the batch is empty or was refused.
    async fn prepare(
        &self,
        revision: &Revision,
        batch: &[Action],
        state: &mut RunState,
    ) -> Result<Option<Execution>, StopReason> {
        if batch.is_empty() {
            return Ok(None);
        }

        let plan = match self.plan(revision, batch.to_vec()) {
            Ok(plan) => plan,
            Err(refusal) => {
                self.record_failure(state, paths_of(batch), None, &refusal)?;
                return Ok(None);
            }
        };

        let checked = self.context.check_plan(&plan);
        checked.map_err(|refusal| self.give_up(paths_of(batch), refusal))?;

        match self.authorized(&self.context, plan, state).await {
            Ok(execution) => Ok(Some(execution)),
            Err(refusal) => Err(self.give_up(paths_of(batch), refusal)),
        }
    }

    /// Executes one transaction, and records the results that it decides.
    async fn execute(
        &self,
        execution: &mut Execution,
        batch: &[Action],
        state: &mut RunState,
    ) -> Result<Next, StopReason> {
        // If the audit log cannot be written, the next batch would fail too.
        let verdict = execution.execute(&self.context).await;
        let verdict = verdict.map_err(|refusal| self.give_up(paths_of(batch), refusal))?;
        let audit_id = &execution.entry.audit_id;

        match verdict {
            Ok(commit) => {
                state.consecutive_failures = 0;
                state.batch_limit = (state.batch_limit * 2).min(Batch::MAX_ACTIONS);

                self.add_committed(paths_of(batch), audit_id, &commit);
                self.wait_for_mirror(execution, &commit).await;
                Ok(Next::Batch)
            }
            Err(Failure::Refused { refusal, path }) => {
                let index = path.and_then(|path| affected_index(batch, &path));
                let refused = index.map_or(batch, |index| &batch[index..=index]);

                self.record_failure(state, paths_of(refused), Some(audit_id), &refusal)?;
                Ok(index.map_or(Next::Batch, Next::RetryWithout))
            }
            Err(failure) => Err(self.add_unknown(paths_of(batch), audit_id, &failure)),
        }
    }

    /// An undo is planned from the mirror.
    async fn wait_for_mirror(&self, execution: &Execution, commit: &Commit) {
        if self.job.plan.work.action != (BulkAction::Delete {}) {
            return;
        }

        let is_mirrored = |revision: &Revision| execution.is_mirrored(revision, commit);
        let waiting = self.context.mirror.wait_for(RESULT_TIMEOUT, is_mirrored);
        self.context.app.stop.run_until_cancelled(waiting).await;
    }

    /// Records a refusal that the next batches would get too.
    pub(in crate::actions) fn give_up<'a>(
        &self,
        paths: impl Iterator<Item = &'a ZnodePath>,
        refusal: Refusal,
    ) -> StopReason {
        paths.for_each(|path| self.add_refused(path, None, &refusal));
        StopReason::Refused { refusal }
    }

    fn plan(&self, revision: &Revision, actions: Vec<Action>) -> Result<Plan, Refusal> {
        let action = Action::Batch(Batch { actions });
        plan(revision, &self.context.digest_salt(), &action)
    }

    /// Prepares a transaction in the cluster of `context`. Fails if actions were frozen since the job started, or if the role of the
    /// user or the policy no longer allows the job.
    pub(in crate::actions) async fn authorized(
        &self,
        context: &ActionContext,
        plan: Plan,
        state: &mut RunState,
    ) -> Result<Execution, Refusal> {
        let ActionContext { app, principal, .. } = context;
        let cluster = context.name();
        context.check_role()?;

        for need in &self.job.needs {
            app.authorizer
                .check_anywhere(principal, &need.permissions, &need.cluster)?;
        }

        let policy_version = app.authorizer.change_count();
        if policy_version > self.policy_version.max(state.checked_policy) {
            app.authorizer.check_all(principal, &self.job.needs)?;
            state.checked_policy = policy_version;
        }
        app.authorizer.check_unmasking(principal, &plan, cluster)?;

        let permit = self.permits.iter().find(|permit| permit.is_for(cluster));
        let permit = permit.ok_or(ExecutionRefusal::PermitForOtherPaths)?;
        let paths = permission::affected_paths(&plan);
        let permit = match permit.subset(cluster, &paths) {
            Some(permit) => permit,
            None => app.authorizer.transfer_permit(principal, permit, paths)?,
        };

        state.attempts += 1;
        reach("batch").await;

        let key = format!("{}/{}", self.request.idempotency_key, state.attempts);
        let digests = format!("{}/{}", self.job.plan.digest, plan.digest);
        let audit_id = operation_id(cluster, &digests, &key);
        let mut execution = Execution::new(context, plan, permit, &self.request, &audit_id);

        execution.entry.job = Some(self.job.plan.digest.clone());
        execution.entry.detail = approval_detail(&self.attempt);
        execution.entry.path = Some(execution.plan.scope.to_string());
        Ok(execution)
    }

    /// A refused transaction may have changed versions with `Touch` steps before it. Waits until the mirror shows them.
    async fn revision_after_touch(&self, plan: &Plan) -> Option<Arc<Revision>> {
        let touches = plan.work.steps.iter().filter_map(|step| match step {
            Step::Touch { path, version } => Some((path, *version)),
            _ => None,
        });
        let touches: Vec<_> = touches.collect();
        if touches.is_empty() {
            return None;
        }

        // Steps after the failed one were not executed, so this can time out.
        let is_mirrored = |revision: &Revision| {
            touches.iter().all(|(path, version)| {
                revision
                    .tree
                    .get(path)
                    .is_none_or(|znode| znode.stat().version != *version)
            })
        };

        Some(
            self.context
                .mirror
                .wait_for(MIRROR_TIMEOUT, is_mirrored)
                .await,
        )
    }

    /// Removes the items that have changed since the plan, according to the mirror and to ZooKeeper itself, and returns them.
    async fn remove_changed(
        &self,
        revision: &Revision,
        batch: &mut Vec<Action>,
    ) -> Vec<(ZnodePath, Refusal)> {
        let mut changed = Vec::new();
        let mut plans: Vec<Plan> = Vec::new();
        batch.retain(|action| {
            let Some(target) = action.target() else {
                return true;
            };

            let planned = self.plan(revision, vec![action.clone()]);
            let is_unchanged = planned.is_ok();

            match planned {
                Ok(plan) => plans.push(plan),
                Err(refusal) => changed.push((target.path.clone(), refusal)),
            }
            is_unchanged
        });

        if !plans.is_empty()
            && let Ok(session) = open_session(&self.context.cluster.config).await
        {
            for (path, refusal) in changed_znodes(&session, &plans).await {
                let Some(index) = affected_index(batch, &path) else {
                    continue;
                };
                batch.remove(index);
                changed.push((path, refusal));
            }
        }

        changed
    }

    /// Records that items were skipped, which counts as one failure. Fails if there were too many in a row.
    fn record_failure<'a>(
        &self,
        state: &mut RunState,
        paths: impl IntoIterator<Item = &'a ZnodePath>,
        audit_id: Option<&str>,
        refusal: &Refusal,
    ) -> Result<(), StopReason> {
        paths
            .into_iter()
            .for_each(|path| self.add_refused(path, audit_id, refusal));
        state.count_failure(refusal)
    }

    fn add_result(&self, result: BulkResult) {
        self.attempt.operation.results.add(result);
    }

    pub(in crate::actions) fn add_committed<'a>(
        &self,
        paths: impl Iterator<Item = &'a ZnodePath>,
        audit_id: &str,
        commit: &Commit,
    ) {
        let skipped: HashMap<_, _> = commit
            .skipped
            .iter()
            .map(|(path, why)| (path, why))
            .collect();
        let moved = commit.created.iter().filter(|(old, new)| old != new);
        let moved: HashMap<_, _> = moved.map(|(old, new)| (old, new)).collect();

        for path in paths {
            if let Some(refusal) = skipped.get(path) {
                self.add_refused(path, Some(audit_id), refusal);
                continue;
            }

            let created = moved.get(path).map(|&new| new.clone());
            let result = result(
                path,
                BulkOutcome::Done,
                commit.warning.clone(),
                Some(audit_id),
            );
            self.add_result(BulkResult { created, ..result });
        }
    }

    pub(in crate::actions) fn add_unknown<'a>(
        &self,
        paths: impl Iterator<Item = &'a ZnodePath>,
        audit_id: &str,
        failure: &Failure,
    ) -> StopReason {
        let detail = match failure {
            Failure::Undecidable => AuditDetail::OutcomeUnknowable,
            _ => AuditDetail::OutcomePending,
        };

        for path in paths {
            let detail = Some(detail.clone());
            self.add_result(result(path, BulkOutcome::Unknown, detail, Some(audit_id)));
        }
        StopReason::OutcomeUnknown
    }

    pub(in crate::actions) fn add_refused(
        &self,
        path: &ZnodePath,
        audit_id: Option<&str>,
        refusal: &Refusal,
    ) {
        let detail = AuditDetail::Refused {
            refusal: refusal.clone(),
        };
        let result = result(path, refused_outcome(refusal.code), Some(detail), audit_id);

        self.add_result(BulkResult {
            code: Some(refusal.code),
            ..result
        });
    }
}

impl RunState {
    /// Fails after too many failures in a row. A znode that has changed does not count.
    pub(in crate::actions) fn count_failure(
        &mut self,
        refusal: &Refusal,
    ) -> Result<(), StopReason> {
        if refused_outcome(refusal.code) == BulkOutcome::Changed {
            return Ok(());
        }

        self.consecutive_failures += 1;
        if self.consecutive_failures < MAX_CONSECUTIVE_FAILURES {
            return Ok(());
        }

        Err(StopReason::RepeatedFailures {
            count: MAX_CONSECUTIVE_FAILURES,
            last: refusal.clone(),
        })
    }
}

fn paths_of(batch: &[Action]) -> impl Iterator<Item = &ZnodePath> {
    batch.iter().filter_map(Action::path)
}

fn result(
    path: &ZnodePath,
    outcome: BulkOutcome,
    detail: Option<AuditDetail>,
    id: Option<&str>,
) -> BulkResult {
    let audit_id = id.map(str::to_owned);
    BulkResult {
        path: path.clone(),
        outcome,
        code: None,
        detail: detail.map(Statement::from),
        created: None,
        audit_id,
    }
}

/// The planned znodes that have changed, with the refusals that this causes.
async fn changed_znodes(session: &SessionHandle, plans: &[Plan]) -> Vec<(ZnodePath, Refusal)> {
    let znodes = plans.iter().flat_map(|plan| &plan.work.identities);
    let checks = znodes.map(|znode| async move {
        // Errors are ignored, because the execution checks the znode again.
        let stat = session.stat(&znode.path).await.ok()?;
        let failure = match stat {
            None => Error::NoNode.into(),
            Some(stat) => verify_identity(znode, &stat, znode.version).err()?,
        };
        let Failure::Refused { refusal, .. } = failure else {
            return None;
        };
        Some((znode.path.clone(), refusal))
    });

    pipelined(checks.collect())
        .filter_map(std::future::ready)
        .collect()
        .await
}

/// Changed items are expected in a running queue, so they are not failures.
fn refused_outcome(code: RefusalCode) -> BulkOutcome {
    match code {
        RefusalCode::Changed
        | RefusalCode::Taken
        | RefusalCode::NotTaken
        | RefusalCode::OwnerAlive
        | RefusalCode::NotItem
        | RefusalCode::NoNode
        | RefusalCode::NothingKept
        | RefusalCode::NotEmpty
        | RefusalCode::Exists
        | RefusalCode::NoQueue => BulkOutcome::Changed,
        _ => BulkOutcome::Failed,
    }
}

/// The action that a znode belongs to: the znode is the item, the lock of the item, which has the same name, or a child of the item.
fn affected_index(batch: &[Action], znode: &ZnodePath) -> Option<usize> {
    let parent = znode.parent();
    let index_of = |matches: &dyn Fn(&ZnodePath) -> bool| {
        batch
            .iter()
            .position(|action| action.target().is_some_and(|target| matches(&target.path)))
    };
    index_of(&|path| path == znode)
        .or_else(|| index_of(&|path| path.name() == znode.name() || parent.as_ref() == Some(path)))
}
