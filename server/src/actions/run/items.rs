//! Runs a job on the items of a queue, batch by batch. Items that have changed since the plan are
//! skipped. The job stops after several other failures in a row.
//!
//! An item is skipped only for a reason of its own. A batch that fails for any other reason is
//! repeated, or the job stops there, because the later items would overtake it.

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::time::Instant;
use zooscope_changes::{Saving, to_u32};
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_model::{Revision, plan_batch};
use zooscope_protocol::action::audit::AuditDetail;
use zooscope_protocol::action::job::{JobAction, JobOutcome, StopReason};
use zooscope_protocol::{Plan, Refusal, RefusalCode, Step, ZnodePath};

use super::executor::Execution;
use super::job::{BatchState, RunningJob, refused_outcome};
use super::pacing::Pacing;
use super::transaction::{Commit, Failure, pipelined, verify_identity};
use crate::actions::plan::batches::BatchLimits;
use crate::actions::plan::job::JobItem;
use crate::actions::plan::permissions::check_plan;
use crate::actions::plan::quotas::skipped_claim_warnings;
use crate::actions::plan::revision::fresh_revision;
use crate::actions::session::is_transient;

/// How long the job waits for the mirror to show the versions that `Touch` steps have changed.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the job waits for the mirror to show a transaction.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

struct ItemRunner<'a> {
    job: &'a RunningJob,
    /// The items that have no result yet, in the order in which the job processes them.
    left: VecDeque<&'a JobItem>,
    saving: Saving,
    pacing: Pacing,
    limits: BatchLimits,
    state: BatchState,
}

pub(super) async fn run_items(
    job: &RunningJob,
    items: &[JobItem],
    saving: Saving,
) -> Result<(), StopReason> {
    let pace = job.planned.plan.work.pace();
    let mut limits = BatchLimits::new(items.len(), pace, job.caller.cluster.config.jute_maxbuffer);
    limits.note_bytes = job.note_bytes();

    let mut runner = ItemRunner {
        job,
        left: items.iter().collect(),
        saving,
        pacing: Pacing::new(pace),
        limits,
        state: BatchState::new(limits.items),
    };

    while !runner.left.is_empty() {
        runner.run_batch().await?;
        job.reservation.announce_results();
    }
    Ok(())
}

impl<'a> ItemRunner<'a> {
    /// Sends at most one transaction with the next items. Fails if the job must stop.
    async fn run_batch(&mut self) -> Result<(), StopReason> {
        let next = self.left.iter().copied().take(self.state.batch_limit);
        let room = self.pacing.wait_for_turn(self.job, next.clone()).await?;
        let count = self.limits.next_batch(next.take(room));
        let mut batch: Vec<&JobItem> = self.left.drain(..count).collect();

        let mut revision = fresh_revision(&self.job.caller, &batch[0].action).await;
        if !revision.info.status.allows_actions() {
            revision = self.job.wait_until_live(&self.job.caller.mirror).await?;
        }

        // The mirror may not show all changes of other clients yet.
        let mut planned = self.plan(&revision, &batch);
        if self.is_contended() || planned.is_err() {
            for (path, refusal) in self.remove_changed(&revision, &mut batch).await {
                self.record_failure([&path], None, &refusal)?;
            }

            // A slow job would spend its turn on a batch that consumers have mostly emptied.
            if self.job.planned.is_slow() && batch.len() < count / 2 {
                put_back(&mut self.left, batch, None);
                return Ok(());
            }
            planned = self.plan(&revision, &batch);
        }

        match planned {
            _ if batch.is_empty() => Ok(()),
            Ok(plan) => {
                let execution = self.prepare(plan, &batch).await?;
                self.execute(execution, batch).await
            }
            Err(refusal) => self.narrow_down(batch, None, &refusal),
        }
    }

    /// Authorizes one transaction.
    async fn prepare(&mut self, plan: Plan, batch: &[&JobItem]) -> Result<Execution, StopReason> {
        let job = self.job;
        let give_up = |refusal| job.give_up(paths_of(batch), refusal);

        check_plan(&job.caller, &plan).map_err(give_up)?;
        let prepared = job
            .prepare_execution(&job.caller, plan, &mut self.state)
            .await;
        let mut execution = prepared.map_err(give_up)?;

        execution.payloads.saving = self.saving;
        execution.progress = Some(AuditDetail::JobAdvanced {
            done: job.reservation.operation.results.done() + to_u32(batch.len()),
            count: job.planned.plan.work.count,
        });
        Ok(execution)
    }

    /// Executes one transaction, and records the result of each item that it has settled. If one
    /// item has caused a refusal, the others return to the front of the job.
    async fn execute(
        &mut self,
        mut execution: Execution,
        mut batch: Vec<&'a JobItem>,
    ) -> Result<(), StopReason> {
        let began = Instant::now();
        // If the audit log cannot be written, the next batch would fail too.
        let result = execution.execute(&self.job.caller).await;
        let result = result.map_err(|refusal| self.job.give_up(paths_of(&batch), refusal))?;
        let audit_id = &execution.entry.audit_id;
        self.pacing
            .count_transaction(began, if result.is_ok() { batch.len() } else { 0 });

        match result {
            Ok(commit) => {
                self.state.count_commit(self.limits.items);
                self.job.add_committed(paths_of(&batch), audit_id, &commit);
                self.wait_for_mirror(&execution, &commit).await;
                Ok(())
            }
            Err(Failure::Refused { refusal, .. }) if is_transient(&refusal) => {
                self.job
                    .pause_before_repeat(&mut self.state, paths_of(&batch), refusal)
                    .await?;
                self.state.batch_limit = put_back(&mut self.left, batch, None);
                self.wait_for_touches(&execution.plan).await;
                Ok(())
            }
            // Consumers may make room at any time, and the next item would then pass this one.
            Err(Failure::Refused { refusal, .. })
                if refusal.code == RefusalCode::QuotaExceeded && self.depends_on_order() =>
            {
                Err(self.job.give_up(paths_of(&batch), refusal))
            }
            // The items' ACLs are larger than their estimate.
            Err(Failure::Refused { refusal, .. })
                if refusal.code == RefusalCode::DataTooLarge && batch.len() > 1 =>
            {
                self.limits.items = put_back(&mut self.left, batch, None);
                self.state.batch_limit = self.limits.items;
                Ok(())
            }
            Err(Failure::Refused { refusal, path }) => {
                let Some(index) = path.and_then(|path| affected_index(&batch, &path)) else {
                    return self.narrow_down(batch, Some(audit_id), &refusal);
                };
                self.record_failure(batch.remove(index).action.path(), Some(audit_id), &refusal)?;

                let lead = self.should_overtake(&refusal).then_some(self.limits.items);
                self.state.batch_limit = put_back(&mut self.left, batch, lead);
                self.wait_for_touches(&execution.plan).await;
                Ok(())
            }
            Err(failure) => Err(self.job.add_unknown(paths_of(&batch), audit_id, &failure)),
        }
    }

    /// Handles a refusal that names no item. The batch is halved until only one item can be the
    /// cause.
    fn narrow_down(
        &mut self,
        batch: Vec<&'a JobItem>,
        audit_id: Option<&str>,
        refusal: &Refusal,
    ) -> Result<(), StopReason> {
        if batch.len() == 1 {
            return self.record_failure(paths_of(&batch), audit_id, refusal);
        }

        self.state.batch_limit = put_back(&mut self.left, batch, None);
        Ok(())
    }

    /// Whether the job's result depends on the order of its transactions. Dead letters are sorted
    /// by their former names.
    fn depends_on_order(&self) -> bool {
        let action = &self.job.planned.plan.work.action;
        !matches!(action, JobAction::DeadLetter {} | JobAction::Delete {})
    }

    /// Whether a refusal has made the batches smaller.
    fn is_contended(&self) -> bool {
        self.state.batch_limit < self.limits.items
    }

    /// Repeated conflicts mean that the job competes with the consumers for the head of the queue,
    /// where it loses most items to them. It may pass them if its result does not depend on the
    /// order of its transactions.
    fn should_overtake(&self, refusal: &Refusal) -> bool {
        !self.depends_on_order()
            && self.is_contended()
            && refused_outcome(refusal.code) == JobOutcome::Changed
    }

    /// Waits until the mirror shows a transaction, if anything is decided from the mirror: the undo
    /// of a deletion, or the room in a queue.
    async fn wait_for_mirror(&self, execution: &Execution, commit: &Commit) {
        let work = &self.job.planned.plan.work;
        let is_saved = work.action == (JobAction::Delete {}) && self.saving != Saving::Nothing;
        if !is_saved && work.pace().while_below.is_none() {
            return;
        }

        let is_mirrored = |revision: &Revision| execution.is_mirrored(revision, commit);
        let waiting = self.job.caller.mirror.wait_for(RESULT_TIMEOUT, is_mirrored);
        self.job.caller.app.stop.run_until_cancelled(waiting).await;
    }

    fn plan(&self, revision: &Revision, batch: &[&JobItem]) -> Result<Plan, Refusal> {
        let actions = batch.iter().map(|item| item.action.clone()).collect();
        let mut plan = plan_batch(revision, &self.job.caller.digest_salt(), actions)?;

        let reviewed = &self.job.planned.plan.warnings;
        plan.warnings.extend(skipped_claim_warnings(reviewed));
        Ok(plan)
    }

    /// Waits until the mirror shows the versions that `Touch` steps have raised. These steps run
    /// before the transaction, so they have an effect even if it is refused.
    async fn wait_for_touches(&self, plan: &Plan) {
        let touches = plan.work.steps.iter().filter_map(|step| match step {
            Step::Touch { path, version } => Some((path, *version)),
            _ => None,
        });
        let touches: Vec<_> = touches.collect();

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

        self.job
            .caller
            .mirror
            .wait_for(MIRROR_TIMEOUT, is_mirrored)
            .await;
    }

    /// Removes from the batch the items that have changed since the plan, and returns them. It
    /// checks both the mirror and ZooKeeper itself.
    async fn remove_changed(
        &self,
        revision: &Revision,
        batch: &mut Vec<&JobItem>,
    ) -> Vec<(ZnodePath, Refusal)> {
        let mut changed = Vec::new();
        let mut plans: Vec<Plan> = Vec::new();
        batch.retain(|item| {
            let Some(target) = item.action.target() else {
                return true;
            };

            let planned = self.plan(revision, &[*item]);
            let is_unchanged = planned.is_ok();

            match planned {
                Ok(plan) => plans.push(plan),
                Err(refusal) => changed.push((target.path.clone(), refusal)),
            }
            is_unchanged
        });

        if !plans.is_empty()
            && let Ok(session) = self.job.session.get(&self.job.caller).await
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
    fn record_failure<'p>(
        &mut self,
        paths: impl IntoIterator<Item = &'p ZnodePath>,
        audit_id: Option<&str>,
        refusal: &Refusal,
    ) -> Result<(), StopReason> {
        paths
            .into_iter()
            .for_each(|path| self.job.add_refused(path, audit_id, refusal));
        self.state.count_failure(refusal)
    }
}

/// Returns the rest of a refused batch to the front of the job, and returns the size limit of the
/// next batch. That is half of the rest, so that another conflict is less likely. With a `lead`,
/// that many items are postponed to the end instead, and the next batch has as many.
fn put_back<T>(left: &mut VecDeque<T>, batch: Vec<T>, lead: Option<usize>) -> usize {
    let half = (batch.len() / 2).max(1);
    for item in batch.into_iter().rev() {
        left.push_front(item);
    }

    let Some(lead) = lead.filter(|lead| *lead < left.len()) else {
        return half;
    };
    left.rotate_left(lead);
    lead
}

fn paths_of<'a>(batch: &'a [&JobItem]) -> impl Iterator<Item = &'a ZnodePath> {
    batch.iter().filter_map(|item| item.action.path())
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
/// child of the item, or the item's claim, whose name is that of the item, perhaps with a suffix.
fn affected_index(batch: &[&JobItem], znode: &ZnodePath) -> Option<usize> {
    let parent = znode.parent();
    let index_of = |matches: &dyn Fn(&ZnodePath) -> bool| {
        batch
            .iter()
            .position(|item| item.action.path().is_some_and(matches))
    };
    index_of(&|path| path == znode)
        .or_else(|| index_of(&|path| path.name() == znode.name() || parent.as_ref() == Some(path)))
        .or_else(|| index_of(&|path| znode.name().starts_with(path.name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_batch_is_retried_first_or_overtaken() {
        for (lead, order, limit) in [
            (None, [1, 2, 3, 4, 5], 1),
            (Some(3), [4, 5, 1, 2, 3], 3),
            (Some(5), [1, 2, 3, 4, 5], 1),
        ] {
            let mut left = VecDeque::from([3, 4, 5]);
            assert_eq!(put_back(&mut left, vec![1, 2], lead), limit, "{lead:?}");
            assert_eq!(left, order, "{lead:?}");
        }
    }
}
