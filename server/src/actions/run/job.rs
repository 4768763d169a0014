//! The parts that jobs on items and jobs on trees share: the authorization of each batch, the
//! results, and the reasons to stop.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use zooscope_cluster::Mirror;
use zooscope_host::failpoint::reach;
use zooscope_model::Revision;
use zooscope_protocol::action::audit::AuditDetail;
use zooscope_protocol::action::job::{JobOutcome, JobResult, StopReason};
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Plan, Refusal, RefusalCode, ZnodePath};

use super::commit_marker::execution_id;
use super::executor::Execution;
use super::job_session::JobSession;
use super::transaction::{Commit, Failure};
use crate::access::{Permit, permission};
use crate::actions::caller::Caller;
use crate::actions::plan::job::PlannedJob;
use crate::actions::review::approvals::approval_detail;
use crate::actions::review::store::Reservation;

/// The number of failures in a row at which a job stops. An unknown outcome stops the job at once.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;
/// How often a job repeats a batch that ZooKeeper could not take. The pause doubles each time, so
/// that the repetitions outlast an election.
const MAX_REPEATS: u32 = 6;
const FIRST_REPEAT_PAUSE: Duration = Duration::from_millis(250);
/// How long the job waits for the cluster to be live again.
const LIVE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct RunningJob {
    pub(super) caller: Caller,
    pub(super) planned: Arc<PlannedJob>,
    pub(super) reservation: Reservation,
    pub(super) session: Arc<JobSession>,
    request: ExecuteRequest,
    /// The permits that were given for the whole job, one for each cluster that it writes to. Each
    /// transaction derives a permit for its own paths from them.
    permits: Vec<Permit>,
    /// The policy's change count when the permits were given.
    policy_version: u64,
}

#[derive(Default)]
pub(super) struct BatchState {
    consecutive_failures: u32,
    /// How often a batch was repeated since the last commit.
    repeats: u32,
    /// How many transactions were begun so far.
    transactions: u32,
    /// The maximum size of the next batch. It is halved after a transaction that was refused
    /// because of one item, and doubled after each success. Smaller batches help while clients keep
    /// changing items, because one changed item fails the transaction for its whole batch.
    pub(super) batch_limit: usize,
    /// The policy's change count when the job was last checked against it.
    checked_policy: u64,
}

impl RunningJob {
    pub(super) fn new(
        caller: Caller,
        planned: Arc<PlannedJob>,
        reservation: Reservation,
        request: ExecuteRequest,
        permits: Vec<Permit>,
        policy_version: u64,
    ) -> Self {
        Self {
            caller,
            planned,
            reservation,
            session: Arc::default(),
            request,
            permits,
            policy_version,
        }
    }

    /// Fails if a user has stopped the job, or if the server stops.
    pub(super) fn check_running(&self) -> Result<(), StopReason> {
        if self.reservation.is_stopping() {
            return Err(StopReason::StoppedByUser);
        }
        if self.caller.app.stop.is_cancelled() {
            return Err(StopReason::ConsoleStopped);
        }

        Ok(())
    }

    /// The size of the user's name and reason as JSON.
    pub(super) fn note_bytes(&self) -> usize {
        let note = (&self.caller.principal.name, &self.request.reason);
        serde_json::to_vec(&note).map_or(0, |json| json.len())
    }

    /// Shows whether the job waits for its queue to shrink.
    pub(super) fn set_waiting(&self, is_waiting: bool) {
        self.reservation.operation.results.set_waiting(is_waiting);
        self.reservation.announce_results();
    }

    pub(super) async fn wait_until_live(
        &self,
        mirror: &Mirror,
    ) -> Result<Arc<Revision>, StopReason> {
        let is_live = |revision: &Revision| revision.info.status.allows_actions();
        let waiting = mirror.wait_for(LIVE_TIMEOUT, is_live);

        let revision = self.caller.app.stop.run_until_cancelled(waiting).await;
        let revision = revision.ok_or(StopReason::ConsoleStopped)?;
        is_live(&revision)
            .then_some(revision)
            .ok_or(StopReason::NotLive)
    }

    /// Pauses before a batch is repeated after a transient refusal. If that has
    /// happened too often, the job stops at this batch, whose items are `paths`.
    pub(super) async fn pause_before_repeat<'a>(
        &self,
        state: &mut BatchState,
        paths: impl Iterator<Item = &'a ZnodePath>,
        refusal: Refusal,
    ) -> Result<(), StopReason> {
        if state.repeats == MAX_REPEATS {
            return Err(self.give_up(paths, refusal));
        }

        let pause = tokio::time::sleep(FIRST_REPEAT_PAUSE * (1 << state.repeats));
        state.repeats += 1;
        let paused = self.caller.app.stop.run_until_cancelled(pause).await;
        paused.ok_or(StopReason::ConsoleStopped)
    }

    /// Records a refusal for these paths, and returns it as the reason to stop the job. This is for
    /// refusals that the next batches would get too.
    pub(super) fn give_up<'a>(
        &self,
        paths: impl Iterator<Item = &'a ZnodePath>,
        refusal: Refusal,
    ) -> StopReason {
        paths.for_each(|path| self.add_refused(path, None, &refusal));
        StopReason::Refused { refusal }
    }

    /// Prepares a transaction in the cluster of `caller`. Fails if actions were frozen since the
    /// job started, or if the role of the user or the policy no longer allows the job.
    pub(super) async fn prepare_execution(
        &self,
        caller: &Caller,
        plan: Plan,
        state: &mut BatchState,
    ) -> Result<Execution, Refusal> {
        let Caller { app, principal, .. } = caller;
        let cluster = caller.name();
        caller.check_role()?;

        for need in &self.planned.needs {
            app.authorizer
                .check_anywhere(principal, &need.permissions, &need.cluster)?;
        }

        let policy_version = app.authorizer.change_count();
        // Checking every path of the job is slow, so it is repeated only after the policy has
        // changed.
        if policy_version > self.policy_version.max(state.checked_policy) {
            app.authorizer.check_all(principal, &self.planned.needs)?;
            state.checked_policy = policy_version;
        }
        app.authorizer.check_unmasking(principal, &plan, cluster)?;

        let permit = self.permits.iter().find(|permit| permit.is_for(cluster));
        let permit = permit.ok_or(ExecutionRefusal::PermitForOtherPaths)?;
        let paths = permission::affected_paths(&plan);
        // The batch may have paths that the job's permit does not cover. It then gets a new permit,
        // provided that the same requirements apply at those paths.
        let permit = match permit.subset(cluster, &paths) {
            Some(permit) => permit,
            None => app.authorizer.transfer_permit(principal, permit, paths)?,
        };

        state.transactions += 1;
        reach("batch").await;

        // Each transaction of the job needs its own audit ID and commit marker, so the key includes
        // the number of the transaction.
        let key = format!("{}/{}", self.request.idempotency_key, state.transactions);
        let digests = format!("{}/{}", self.planned.plan.digest, plan.digest);
        let audit_id = execution_id(cluster, &digests, &key);
        let mut execution = Execution::new(caller, plan, permit, &self.request, &audit_id);

        execution.job_session = Some(self.session.clone());
        execution.entry.job = Some(self.planned.plan.digest.clone());
        execution.entry.detail = approval_detail(&self.reservation);
        execution.entry.path = Some(execution.plan.scope.to_string());
        Ok(execution)
    }

    fn add_result(&self, result: JobResult) {
        self.reservation.operation.results.add(result);
    }

    pub(super) fn add_committed<'a>(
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
                JobOutcome::Done,
                commit.warning.clone(),
                Some(audit_id),
            );
            self.add_result(JobResult { created, ..result });
        }
    }

    pub(super) fn add_unknown<'a>(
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
            self.add_result(result(path, JobOutcome::Unknown, detail, Some(audit_id)));
        }
        StopReason::OutcomeUnknown
    }

    pub(super) fn add_refused(&self, path: &ZnodePath, audit_id: Option<&str>, refusal: &Refusal) {
        let detail = AuditDetail::Refused {
            refusal: refusal.clone(),
        };
        let result = result(path, refused_outcome(refusal.code), Some(detail), audit_id);

        self.add_result(JobResult {
            code: Some(refusal.code),
            ..result
        });
    }
}

impl BatchState {
    pub(super) fn new(batch_limit: usize) -> Self {
        Self {
            batch_limit,
            ..Self::default()
        }
    }

    /// Notes a committed transaction, and lets the batches grow again up to `max_batch`.
    pub(super) fn count_commit(&mut self, max_batch: usize) {
        self.consecutive_failures = 0;
        self.repeats = 0;
        self.batch_limit = (self.batch_limit * 2).min(max_batch);
    }

    /// Fails after too many failures in a row. A znode that has changed does not count.
    pub(super) fn count_failure(&mut self, refusal: &Refusal) -> Result<(), StopReason> {
        if refused_outcome(refusal.code) == JobOutcome::Changed {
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

fn result(
    path: &ZnodePath,
    outcome: JobOutcome,
    detail: Option<AuditDetail>,
    id: Option<&str>,
) -> JobResult {
    let audit_id = id.map(str::to_owned);
    JobResult {
        path: path.clone(),
        outcome,
        code: None,
        detail: detail.map(Statement::from),
        created: None,
        audit_id,
    }
}

/// Returns the result for a refused item. A changed item does not count as failed, because changes
/// are expected in a running queue.
pub(super) fn refused_outcome(code: RefusalCode) -> JobOutcome {
    match code {
        RefusalCode::Changed
        | RefusalCode::Taken
        | RefusalCode::NotTaken
        | RefusalCode::ConsumerAlive
        | RefusalCode::NotItem
        | RefusalCode::NoNode
        | RefusalCode::NothingToRestore
        | RefusalCode::NotEmpty
        | RefusalCode::Exists
        | RefusalCode::NoQueue => JobOutcome::Changed,
        _ => JobOutcome::Failed,
    }
}
