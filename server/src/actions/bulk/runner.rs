//! Runs a bulk job batch by batch. Items that have changed are skipped. The job stops if too much fails.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_model::{Revision, plan, plan_tree_part};
use zooscope_protocol::action::Batch;
use zooscope_protocol::api::{AuditDetail, ExecuteRequest};
use zooscope_protocol::bulk::{BulkAction, BulkOutcome, BulkResult, StopReason};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Plan, Refusal, RefusalCode, Step, ZnodePath};

use super::{Batching, BulkItem, BulkJob};
use crate::access::{Permit, permission};
use crate::actions::acl::AclChange;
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
/// How long the job waits for the mirror to show deleted and restored znodes.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct BulkRun {
    pub(super) context: ActionContext,
    pub(super) job: Arc<BulkJob>,
    pub(super) attempt: Attempt,
    pub(super) request: ExecuteRequest,
    /// Covers the whole job. Each transaction uses a part of it.
    pub(super) permit: Permit,
}

struct RunState {
    consecutive_failures: u32,
    /// The number of transactions so far.
    attempts: u32,
    /// Halved after each transaction that was refused because of one item, and doubled after each success. In large batches, one
    /// item that a consumer takes delays all others.
    batch_limit: usize,
}

/// What follows a transaction.
enum Next {
    Batch,
    /// The item at this index has caused a refusal.
    RetryWithout(usize),
}

impl BulkRun {
    pub(super) async fn run(self) {
        let stop_reason = self.run_batches().await.err();

        let ended = clock::now();
        self.attempt.finish(Report::Job { ended, stop_reason });
    }

    async fn run_batches(&self) -> Result<(), StopReason> {
        let mut queue: VecDeque<&BulkItem> = self.job.items.iter().collect();
        let batching = self.job.batching;
        let mut state = RunState {
            consecutive_failures: 0,
            attempts: 0,
            batch_limit: batching.max_items(),
        };

        while !queue.is_empty() {
            if self.attempt.is_stopping() {
                return Err(StopReason::StoppedByUser);
            }
            if self.context.app.stop.is_cancelled() {
                return Err(StopReason::ConsoleStopped);
            }

            let revision = self.live_revision().await.ok_or(StopReason::NotLive)?;
            let count = batching.next_batch(queue.iter().copied());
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

    async fn live_revision(&self) -> Option<Arc<Revision>> {
        let is_live = |revision: &Revision| revision.info.status.allows_actions();
        let revision = self
            .context
            .fresh_revision(&self.job.items.first()?.action)
            .await;
        if is_live(&revision) {
            return Some(revision);
        }

        let waiting = self.context.mirror.wait_for(LIVE_TIMEOUT, is_live);
        self.context
            .app
            .stop
            .run_until_cancelled(waiting)
            .await
            .filter(|revision| is_live(revision))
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
        let plan = match batch {
            [] => return Ok(None),
            [restore @ Action::Restore(_)] => self.context.make_plan(revision, restore).await,
            _ => self.plan(revision, batch.to_vec()),
        };

        let execution = match plan {
            Ok(plan) => {
                // Actions may have been frozen since the job started, or the role of the person may have changed.
                let checked = self.context.check_role();
                if let Err(refusal) = checked.and_then(|()| self.context.check_plan(&plan)) {
                    return Err(self.give_up(batch, refusal));
                }

                state.attempts += 1;
                reach("batch").await;
                self.execution(plan, state.attempts).await
            }
            Err(refusal) => Err(refusal),
        };

        if let Err(refusal) = &execution {
            self.record_failure(state, self.paths_of(batch), None, refusal)?;
        }
        Ok(execution.ok())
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
        let verdict = verdict.map_err(|refusal| self.give_up(batch, refusal))?;
        let audit_id = &execution.entry.audit_id;

        match verdict {
            Ok(commit) => {
                state.consecutive_failures = 0;
                state.batch_limit = (state.batch_limit * 2).min(self.job.batching.max_items());

                for path in self.paths_of(batch) {
                    self.add_committed(path, audit_id, &commit);
                }
                self.wait_for_mirror(execution, &commit).await;
                Ok(Next::Batch)
            }
            Err(Failure::Refused { refusal, path }) => {
                let index = path.and_then(|path| affected_index(batch, &path));
                let refused = index.map_or(batch, |index| &batch[index..=index]);

                self.record_failure(state, self.paths_of(refused), Some(audit_id), &refusal)?;
                Ok(index.map_or(Next::Batch, Next::RetryWithout))
            }
            Err(failure @ (Failure::Unknown { .. } | Failure::Undecidable)) => {
                let detail = match failure {
                    Failure::Undecidable => AuditDetail::OutcomeUnknowable,
                    _ => AuditDetail::OutcomePending,
                };

                for path in self.paths_of(batch) {
                    let detail = Some(detail.clone());
                    self.add_result(result(path, BulkOutcome::Unknown, detail, Some(audit_id)));
                }
                Err(StopReason::OutcomeUnknown)
            }
        }
    }

    /// A parent is deleted, and a child restored, on the result of the previous transaction.
    async fn wait_for_mirror(&self, execution: &Execution, commit: &Commit) {
        if !matches!(
            self.job.plan.action,
            BulkAction::Delete {} | BulkAction::Restore {}
        ) {
            return;
        }

        let is_mirrored = |revision: &Revision| execution.is_mirrored(revision, commit);
        let waiting = self.context.mirror.wait_for(RESULT_TIMEOUT, is_mirrored);
        self.context.app.stop.run_until_cancelled(waiting).await;
    }

    /// Records a refusal that the next batches would get too.
    fn give_up(&self, batch: &[Action], refusal: Refusal) -> StopReason {
        for path in self.paths_of(batch) {
            self.add_refused(path, None, &refusal);
        }

        StopReason::Refused { refusal }
    }

    fn plan(&self, revision: &Revision, actions: Vec<Action>) -> Result<Plan, Refusal> {
        let action = Action::Batch(Batch { actions });
        let salt = self.context.digest_salt();
        match self.job.batching {
            Batching::Subtree => plan_tree_part(revision, &salt, &action),
            Batching::Items | Batching::Single => plan(revision, &salt, &action),
        }
    }

    async fn execution(&self, plan: Plan, attempt: u32) -> Result<Execution, Refusal> {
        let ActionContext { app, principal, .. } = &self.context;
        app.authorizer
            .check_unmasking(principal, &plan, self.context.name())?;

        let paths = permission::affected_paths(&plan);
        let permit = match self.permit.subset(self.context.name(), &paths) {
            Some(permit) => permit,
            None => app
                .authorizer
                .transfer_permit(principal, &self.permit, paths)?,
        };

        let key = format!("{}/{attempt}", self.request.idempotency_key);
        let digests = format!("{}/{}", self.job.plan.digest, plan.digest);
        let audit_id = operation_id(self.context.name(), &digests, &key);
        let mut execution =
            Execution::new(&self.context, plan, permit, &self.request, &audit_id).await?;

        execution.entry.job = Some(self.job.plan.digest.clone());
        execution.entry.detail = approval_detail(&self.attempt);
        if execution.restored.is_empty() {
            execution.entry.path = Some(execution.plan.scope.to_string());
        }
        Ok(execution)
    }

    /// A refused transaction may have changed versions with `Touch` steps before it. Waits until the mirror shows them.
    async fn revision_after_touch(&self, plan: &Plan) -> Option<Arc<Revision>> {
        let touches = plan.steps.iter().filter_map(|step| match step {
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
            // A restoration is planned only once.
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

    fn paths_of<'a>(&'a self, batch: &'a [Action]) -> impl Iterator<Item = &'a ZnodePath> {
        batch.iter().map(|action| self.job.path_of(action))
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
        if refused_outcome(refusal.code) == BulkOutcome::Changed {
            return Ok(());
        }

        state.consecutive_failures += 1;
        if state.consecutive_failures < MAX_CONSECUTIVE_FAILURES {
            return Ok(());
        }

        Err(StopReason::RepeatedFailures {
            count: MAX_CONSECUTIVE_FAILURES,
            last: refusal.clone(),
        })
    }

    fn add_result(&self, result: BulkResult) {
        self.attempt.operation.results.add(result);
    }

    fn add_committed(&self, path: &ZnodePath, audit_id: &str, commit: &Commit) {
        let detail = match commit.skipped.iter().find(|(skipped, _)| skipped == path) {
            // A restoration has one result for all of its znodes.
            _ if self.job.batching == Batching::Single => commit.caveat(),
            Some((_, refusal)) => return self.add_refused(path, Some(audit_id), refusal),
            None => commit.warning.clone(),
        };

        let created = commit
            .created
            .iter()
            .find(|(old, _)| old == path)
            .map(|(_, new)| new.clone());
        let result = result(path, BulkOutcome::Done, detail, Some(audit_id));
        self.add_result(BulkResult { created, ..result });
    }

    fn add_refused(&self, path: &ZnodePath, audit_id: Option<&str>, refusal: &Refusal) {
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
    let znodes = plans
        .iter()
        .flat_map(|plan| plan.identities.iter().map(move |znode| (plan, znode)));
    let checks = znodes.map(|(plan, znode)| async move {
        // Errors are ignored, because the execution checks the znode again.
        let stat = session.stat(&znode.path).await.ok()?;
        let failure = match (stat, AclChange::all_of(plan).as_deref()) {
            (None, _) => Error::NoNode.into(),
            (Some(stat), Some([change])) => change.verify(&stat).err()?.into(),
            (Some(stat), _) => verify_identity(znode, &stat, znode.version).err()?,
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
