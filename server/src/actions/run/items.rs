//! Runs a job on the items of a queue, batch by batch. Items that have changed since the plan are
//! skipped. The job stops after several other failures in a row.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_model::{Revision, plan};
use zooscope_protocol::action::Batch;
use zooscope_protocol::action::job::{JobAction, StopReason};
use zooscope_protocol::{Action, Plan, Refusal, Step, ZnodePath};

use super::executor::Execution;
use super::job::{BatchState, RunningJob};
use super::transaction::{Commit, Failure, pipelined, verify_identity};
use crate::actions::plan::items::next_batch;
use crate::actions::plan::job::JobItem;
use crate::actions::plan::permissions::check_plan;
use crate::actions::plan::revision::fresh_revision;
use crate::actions::session::open_session;

/// How long the job waits for the mirror to show the versions that `Touch` steps have changed.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the job waits for the mirror to show that items are deleted.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The next step for a batch after one of its transactions.
enum Next {
    Batch,
    /// The item at this index has caused a refusal.
    RetryWithout(usize),
}

struct ItemRunner<'a> {
    job: &'a RunningJob,
    state: BatchState,
}

pub(super) async fn run_items(job: &RunningJob, items: &[JobItem]) -> Result<(), StopReason> {
    let state = BatchState::new(Batch::MAX_ACTIONS);
    ItemRunner { job, state }.run_batches(items).await
}

impl ItemRunner<'_> {
    async fn run_batches(&mut self, items: &[JobItem]) -> Result<(), StopReason> {
        let mut queue: VecDeque<&JobItem> = items.iter().collect();

        while let Some(first) = queue.front() {
            self.job.check_running()?;
            let mut revision = fresh_revision(&self.job.caller, &first.action).await;
            if !revision.info.status.allows_actions() {
                revision = self.job.wait_until_live(&self.job.caller.mirror).await?;
            }

            let count = next_batch(queue.iter().copied());
            let batch: Vec<&JobItem> = queue.drain(..count.min(self.state.batch_limit)).collect();

            let actions = batch.iter().map(|item| item.action.clone()).collect();
            let postponed = self.run_batch(revision, actions).await?;
            self.job.reservation.announce_results();

            for item in batch.into_iter().rev() {
                if postponed.contains(&item.action) {
                    queue.push_front(item);
                }
            }
        }

        Ok(())
    }

    /// Executes a batch. If one item causes a refusal, the batch is tried again without it. Returns
    /// the actions to try later. Fails if the job must stop.
    async fn run_batch(
        &mut self,
        mut revision: Arc<Revision>,
        mut batch: Vec<Action>,
    ) -> Result<Vec<Action>, StopReason> {
        let mut postponed = Vec::new();

        loop {
            for (path, refusal) in self.remove_changed(&revision, &mut batch).await {
                self.record_failure([&path], None, &refusal)?;
            }

            let Some(mut execution) = self.prepare(&revision, &batch).await? else {
                return Ok(postponed);
            };
            let Next::RetryWithout(index) = self.execute(&mut execution, &batch).await? else {
                return Ok(postponed);
            };

            batch.remove(index);
            // Retry with only half of the remaining items, so that another conflict is less likely.
            // The other half goes back to the caller for a later batch.
            self.state.batch_limit = (batch.len() / 2).max(1);
            if batch.len() > self.state.batch_limit {
                postponed.splice(0..0, batch.split_off(self.state.batch_limit));
            }

            if let Some(touched) = self.revision_after_touch(&execution.plan).await {
                revision = touched;
            }
        }
    }

    /// Plans and authorizes one transaction. Returns `None` if the batch is empty or was refused.
    async fn prepare(
        &mut self,
        revision: &Revision,
        batch: &[Action],
    ) -> Result<Option<Execution>, StopReason> {
        if batch.is_empty() {
            return Ok(None);
        }

        let plan = match self.plan(revision, batch.to_vec()) {
            Ok(plan) => plan,
            Err(refusal) => {
                self.record_failure(paths_of(batch), None, &refusal)?;
                return Ok(None);
            }
        };

        let checked = check_plan(&self.job.caller, &plan);
        checked.map_err(|refusal| self.job.give_up(paths_of(batch), refusal))?;

        match self
            .job
            .prepare_execution(&self.job.caller, plan, &mut self.state)
            .await
        {
            Ok(execution) => Ok(Some(execution)),
            Err(refusal) => Err(self.job.give_up(paths_of(batch), refusal)),
        }
    }

    /// Executes one transaction, and records the result of each item that it has settled.
    async fn execute(
        &mut self,
        execution: &mut Execution,
        batch: &[Action],
    ) -> Result<Next, StopReason> {
        // If the audit log cannot be written, the next batch would fail too.
        let result = execution.execute(&self.job.caller).await;
        let result = result.map_err(|refusal| self.job.give_up(paths_of(batch), refusal))?;
        let audit_id = &execution.entry.audit_id;

        match result {
            Ok(commit) => {
                self.state.consecutive_failures = 0;
                self.state.batch_limit = (self.state.batch_limit * 2).min(Batch::MAX_ACTIONS);

                self.job.add_committed(paths_of(batch), audit_id, &commit);
                self.wait_for_mirror(execution, &commit).await;
                Ok(Next::Batch)
            }
            Err(Failure::Refused { refusal, path }) => {
                let index = path.and_then(|path| affected_index(batch, &path));
                let refused = index.map_or(batch, |index| &batch[index..=index]);

                self.record_failure(paths_of(refused), Some(audit_id), &refusal)?;
                Ok(index.map_or(Next::Batch, Next::RetryWithout))
            }
            Err(failure) => Err(self.job.add_unknown(paths_of(batch), audit_id, &failure)),
        }
    }

    /// Waits until the mirror shows a deletion, because an undo of that deletion would be planned
    /// from the mirror.
    async fn wait_for_mirror(&self, execution: &Execution, commit: &Commit) {
        if self.job.planned.plan.work.action != (JobAction::Delete {}) {
            return;
        }

        let is_mirrored = |revision: &Revision| execution.is_mirrored(revision, commit);
        let waiting = self.job.caller.mirror.wait_for(RESULT_TIMEOUT, is_mirrored);
        self.job.caller.app.stop.run_until_cancelled(waiting).await;
    }

    fn plan(&self, revision: &Revision, actions: Vec<Action>) -> Result<Plan, Refusal> {
        let action = Action::Batch(Batch { actions });
        plan(revision, &self.job.caller.digest_salt(), &action)
    }

    /// Waits until the mirror shows the versions that `Touch` steps have raised. These steps run
    /// before the transaction, so they have an effect even if it is refused.
    async fn revision_after_touch(&self, plan: &Plan) -> Option<Arc<Revision>> {
        let touches = plan.work.steps.iter().filter_map(|step| match step {
            Step::Touch { path, version } => Some((path, *version)),
            _ => None,
        });
        let touches: Vec<_> = touches.collect();
        if touches.is_empty() {
            return None;
        }

        // A `Touch` step that has failed, and those after it, have raised no version. The wait then
        // ends with the timeout.
        let is_mirrored = |revision: &Revision| {
            touches.iter().all(|(path, version)| {
                revision
                    .tree
                    .get(path)
                    .is_none_or(|znode| znode.stat().version != *version)
            })
        };

        Some(
            self.job
                .caller
                .mirror
                .wait_for(MIRROR_TIMEOUT, is_mirrored)
                .await,
        )
    }

    /// Removes from the batch the items that have changed since the plan, and returns them. It
    /// checks both the mirror and ZooKeeper itself.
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
            && let Ok(session) = open_session(&self.job.caller.cluster.config).await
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

    /// Records that items were skipped, which counts as one failure. Fails after too many failures
    /// in a row.
    fn record_failure<'a>(
        &mut self,
        paths: impl IntoIterator<Item = &'a ZnodePath>,
        audit_id: Option<&str>,
        refusal: &Refusal,
    ) -> Result<(), StopReason> {
        paths
            .into_iter()
            .for_each(|path| self.job.add_refused(path, audit_id, refusal));
        self.state.count_failure(refusal)
    }
}

fn paths_of(batch: &[Action]) -> impl Iterator<Item = &ZnodePath> {
    batch.iter().filter_map(Action::path)
}

/// Returns the planned znodes that have changed, each with the resulting refusal.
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

/// Returns the index of the action that a znode belongs to. The znode may be the item itself, a
/// child of the item, or the item's claim, which has the same name.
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
