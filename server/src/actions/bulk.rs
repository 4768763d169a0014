//! Bulk jobs: one action on many items or znodes, in batches. Each batch is a transaction with its own audit entries.
//!
//! A job continues if the browser is closed, but not if the server stops.

mod planning;
mod runner;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_protocol::action::Warning;
use zooscope_protocol::api::{AuditDetail, AuditKind, ExecuteRequest};
use zooscope_protocol::bulk::{
    BulkOutcome, BulkPlan, BulkPlanBody, BulkProgress, BulkRequest, BulkResult, BulkState,
};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::redact::Redact as _;
use zooscope_protocol::{Action, Refusal, RefusalCode, Role, Timestamp, ZnodePath};

use super::{ActionContext, check_confirmation, check_live, validate};
use crate::auth::policy::Requirements;
use crate::auth::{Justification, Permission};
use crate::clock;
use runner::BulkRun;

/// Planned, running and finished jobs by digest.
#[derive(Debug, Default)]
pub(super) struct BulkJobs(Mutex<BTreeMap<String, Arc<BulkJob>>>);

#[derive(Debug)]
struct BulkJob {
    cluster: String,
    /// The subject of the person who can start the job.
    owner: String,
    plan: BulkPlan,
    batching: Batching,
    /// At least one.
    items: Vec<BulkItem>,
    affected_paths: BTreeSet<ZnodePath>,
    requirements: Requirements,
    planned_at: Instant,
    progress: Mutex<Progress>,
}

#[derive(Debug, Clone)]
struct BulkItem {
    action: Action,
    /// About how many bytes it adds to a transaction.
    bytes: usize,
}

/// How a job's items are grouped into transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Batching {
    /// A few items of one directory. In a large batch, one item that a consumer takes delays all others.
    Items,
    /// Many znodes of a subtree, children before their parents.
    Subtree,
    /// Each item is a transaction.
    Single,
}

#[derive(Debug, Default)]
struct Progress {
    /// `None` until the job is started.
    state: Option<BulkState>,
    /// Why the job ended early.
    reason: Option<String>,
    idempotency_key: Option<String>,
    started_by: Option<String>,
    started_at: Option<Timestamp>,
    ended_at: Option<Timestamp>,
    results: Vec<BulkResult>,
}

/// How long a planned job can be started.
const PLAN_LIFETIME: Duration = Duration::from_secs(300);
/// Above either limit, the oldest jobs that are not running are removed.
const MAX_JOBS: usize = 20;
/// The maximum number of items in all jobs.
const MAX_ITEMS: usize = 500_000;
const MAX_RUNNING: usize = 4;

impl ActionContext {
    /// Plans a job, and returns the requirements of the policy.
    pub async fn plan_bulk(&self, request: BulkRequest) -> Result<BulkPlanBody, Refusal> {
        let kind = request.action.kind().into();
        let planned = self.plan_job(request).await;
        let audit = &self.app.audit;
        let principal = &self.principal;
        let planned = audit
            .record_if_denied(principal, kind, Some(self.name()), None, planned)
            .await;

        let visible = self.visible_revision();
        let job = planned.map_err(|mut refusal| {
            visible.redact_refusal(&mut refusal);
            refusal
        })?;

        let mut plan = job.plan.clone();
        let requirements = job.requirements.clone();
        if requirements.approvals > 0 {
            plan.warnings.push(Warning::NeedsApproval.into());
        }

        self.actions.bulk_jobs.add(job);
        plan.redact(&**visible.visibility());

        Ok(BulkPlanBody {
            plan,
            requirements: requirements.into(),
        })
    }

    /// Starts a reviewed job, and returns immediately. Repeating the request returns the progress.
    pub async fn execute_bulk(
        &self,
        digest: &str,
        request: &ExecuteRequest,
    ) -> Result<BulkProgress, Refusal> {
        validate(request)?;
        let job = self.visible_job(digest)?;
        let started = self.start_bulk(&job, request);
        let audit = &self.app.audit;
        let principal = &self.principal;
        let kind = job.plan.action.kind().into();
        let scope = Some(&job.plan.scope);
        audit
            .record_if_denied(principal, kind, Some(self.name()), scope, started)
            .await?;
        Ok(self.redacted_progress(&job, 0, 0))
    }

    fn start_bulk(&self, job: &Arc<BulkJob>, request: &ExecuteRequest) -> Result<(), Refusal> {
        job.check_owner(&self.principal.subject)?;
        check_live(&self.mirror.current())?;
        check_confirmation(&job.plan.confirm, request)?;
        if job.is_started_with(&request.idempotency_key)? {
            return Ok(());
        }

        let jobs = &self.actions.bulk_jobs;
        // Check before authorizing, so that a refusal does not use up the rate limit. `start` checks again.
        check_running_jobs(&jobs.0.lock())?;

        let justification = Justification {
            reason: request.reason.trim(),
            ticket: request.ticket.as_deref().map(str::trim),
            confirmed: true,
            approved: false,
        };

        let principal = &self.principal;
        let permissions = Permission::for_action(&job.items[0].action);
        let permit = self
            .app
            .authorizer
            .authorize(
                principal,
                &permissions,
                &job.affected_paths,
                self.name(),
                &justification,
            )
            .map_err(explain_approval)?;

        jobs.start(job, &request.idempotency_key, &principal.name)?;
        let run = BulkRun {
            context: self.clone(),
            job: job.clone(),
            request: request.clone(),
            permit,
        };
        let running = self.app.tasks.spawn(run.run());
        let job = job.clone();
        self.app.tasks.spawn(async move {
            if let Err(error) = running.await {
                tracing::error!(%error, "a bulk job crashed");
                job.end(
                    BulkState::Broken,
                    Some("an internal error; see the server's log".to_owned()),
                );
            }
        });

        Ok(())
    }

    /// The progress of a job, with the results from number `after`.
    pub fn bulk_progress(
        &self,
        digest: &str,
        after: u32,
        limit: usize,
    ) -> Result<BulkProgress, Refusal> {
        let job = self.visible_job(digest)?;
        Ok(self.redacted_progress(&job, after as usize, limit))
    }

    /// Stops a job after its current batch. Stopping does no harm, so every operator may stop the jobs of others.
    pub async fn stop_bulk(&self, digest: &str) -> Result<BulkProgress, Refusal> {
        if self.principal.role < Role::Operator {
            let detail = "stopping a bulk job requires the role operator";
            return Err(Refusal::new(RefusalCode::Forbidden, detail));
        }

        let job = self.visible_job(digest)?;
        job.request_stop();
        let detail = AuditDetail::JobStopped {
            job: Verbatim::new(digest),
            scope: (&job.plan.scope).into(),
        };

        // The job stops even if this cannot be recorded.
        self.app
            .audit
            .record_event(&self.principal, AuditKind::Bulk, detail)
            .await;
        Ok(self.redacted_progress(&job, 0, 0))
    }

    /// The jobs that were started since the server started, newest first, without their results.
    pub fn list_bulk_jobs(&self) -> Vec<BulkProgress> {
        let jobs: Vec<_> = self.actions.bulk_jobs.0.lock().values().cloned().collect();
        let started = jobs
            .iter()
            .filter(|job| self.can_see(job) && job.is_started());
        let mut list: Vec<_> = started
            .map(|job| self.redacted_progress(job, 0, 0))
            .collect();
        list.sort_by_key(|progress| std::cmp::Reverse(progress.began));
        list
    }

    fn can_see(&self, job: &BulkJob) -> bool {
        let visibility = self.app.authorizer.visibility(&self.principal, self.name());
        job.cluster == self.name() && visibility.can_see(&job.plan.scope)
    }

    fn visible_job(&self, digest: &str) -> Result<Arc<BulkJob>, Refusal> {
        let job = self.actions.bulk_jobs.0.lock().get(digest).cloned();
        job.filter(|job| self.can_see(job)).ok_or_else(unknown_job)
    }

    fn redacted_progress(&self, job: &BulkJob, after: usize, limit: usize) -> BulkProgress {
        let mut progress = job.progress(after, limit);
        let visible = self.visible_revision();
        progress
            .results
            .retain(|result| visible.visibility().can_see(&result.path));

        let details = progress
            .results
            .iter_mut()
            .filter_map(|result| result.detail.as_mut());
        details
            .chain(&mut progress.stop_reason)
            .for_each(|text| visible.redact_text(None, text));
        progress
    }
}

impl BulkJobs {
    fn add(&self, job: BulkJob) {
        let mut jobs = self.0.lock();
        // The same selection has the same digest, and must not replace a running job.
        if jobs
            .get(&job.plan.digest)
            .is_some_and(|job| job.is_running())
        {
            return;
        }

        jobs.insert(job.plan.digest.clone(), Arc::new(job));
        let items = |jobs: &BTreeMap<_, Arc<BulkJob>>| {
            jobs.values().map(|job| job.items.len()).sum::<usize>()
        };
        while jobs.len() > MAX_JOBS || jobs.len() > 1 && items(&jobs) > MAX_ITEMS {
            let idle = jobs.values().filter(|job| !job.is_running());
            let Some(oldest) = idle.min_by_key(|job| job.planned_at).cloned() else {
                break;
            };
            jobs.remove(&oldest.plan.digest);
        }
    }

    /// Fails if the job was already started, was invalidated in the meantime, or would exceed the limit of running jobs.
    fn start(&self, job: &Arc<BulkJob>, key: &str, name: &str) -> Result<(), Refusal> {
        let jobs = self.0.lock();
        if !jobs
            .get(&job.plan.digest)
            .is_some_and(|known| Arc::ptr_eq(known, job))
        {
            return Err(unknown_job());
        }
        check_running_jobs(&jobs)?;
        job.start(key, name)
    }

    /// Discards all jobs that were not started, because they were planned under an older policy.
    pub(super) fn invalidate(&self) {
        self.0.lock().retain(|_, job| job.is_started());
    }
}

impl BulkJob {
    /// Only the person who planned a job can start it, and only for some time.
    fn check_owner(&self, subject: &str) -> Result<(), Refusal> {
        let is_expired = self.planned_at.elapsed() >= PLAN_LIFETIME && !self.is_started();
        if self.owner == subject && !is_expired {
            Ok(())
        } else {
            Err(unknown_job())
        }
    }

    /// Whether the same request has already started the job. Fails if another request has.
    fn is_started_with(&self, key: &str) -> Result<bool, Refusal> {
        match self.progress.lock().idempotency_key.as_deref() {
            None => Ok(false),
            Some(known) if known == key => Ok(true),
            Some(_) => Err(already_started()),
        }
    }

    fn start(&self, key: &str, name: &str) -> Result<(), Refusal> {
        let mut progress = self.progress.lock();
        if progress.idempotency_key.is_some() {
            return Err(already_started());
        }

        progress.idempotency_key = Some(key.to_owned());
        progress.started_by = Some(name.to_owned());
        progress.started_at = Some(clock::now());
        progress.state = Some(BulkState::Running);
        Ok(())
    }

    fn is_started(&self) -> bool {
        self.progress.lock().state.is_some()
    }

    fn is_running(&self) -> bool {
        matches!(
            self.progress.lock().state,
            Some(BulkState::Running | BulkState::Stopping)
        )
    }

    fn request_stop(&self) {
        let mut progress = self.progress.lock();
        if progress.state == Some(BulkState::Running) {
            progress.state = Some(BulkState::Stopping);
        }
    }

    fn is_stopping(&self) -> bool {
        self.progress.lock().state == Some(BulkState::Stopping)
    }

    fn add_result(&self, result: BulkResult) {
        self.progress.lock().results.push(result);
    }

    fn end(&self, state: BulkState, reason: Option<String>) {
        let mut progress = self.progress.lock();
        progress.state = Some(state);
        progress.reason = reason;
        progress.ended_at = Some(clock::now());
    }

    fn progress(&self, after: usize, limit: usize) -> BulkProgress {
        let progress = self.progress.lock();
        let count = |outcome| {
            to_u32(
                progress
                    .results
                    .iter()
                    .filter(|result| result.outcome == outcome)
                    .count(),
            )
        };

        let results: Vec<BulkResult> = progress
            .results
            .iter()
            .skip(after)
            .take(limit)
            .cloned()
            .collect();
        let next = after + results.len();

        BulkProgress {
            digest: self.plan.digest.clone(),
            action: self.plan.action.clone(),
            scope: self.plan.scope.clone(),
            who: progress.started_by.clone(),
            state: progress.state.unwrap_or(BulkState::Planned),
            stop_reason: progress.reason.clone(),
            count: self.plan.count,
            done: count(BulkOutcome::Done),
            changed: count(BulkOutcome::Changed),
            failed: count(BulkOutcome::Failed),
            unknown: count(BulkOutcome::Unknown),
            left: self
                .plan
                .count
                .saturating_sub(to_u32(progress.results.len())),
            began: progress.started_at,
            ended: progress.ended_at,
            next: (next < progress.results.len()).then(|| to_u32(next)),
            results,
        }
    }
}

fn check_running_jobs(jobs: &BTreeMap<String, Arc<BulkJob>>) -> Result<(), Refusal> {
    if jobs.values().filter(|job| job.is_running()).count() >= MAX_RUNNING {
        let detail = format!(
            "{MAX_RUNNING} bulk jobs are already running; wait for one of them, or stop one"
        );
        return Err(Refusal::new(RefusalCode::TooMany, detail));
    }
    Ok(())
}

fn to_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

fn already_started() -> Refusal {
    let detail =
        "this bulk job was already started with another `idempotency_key`; see its progress";
    Refusal::new(RefusalCode::BadRequest, detail)
}

fn unknown_job() -> Refusal {
    let detail = "there is no bulk job with this digest, or its plan has expired; plan again. For jobs before a restart of the console, \
                  see the audit log";
    Refusal::new(RefusalCode::UnknownPlan, detail)
}

const NO_BULK_APPROVAL: &str = "Some of these znodes need the approval of another person, which is only possible for single actions. Leave them \
                                out, or act on them one by one.";

fn explain_approval(refusal: Refusal) -> Refusal {
    match refusal.code {
        RefusalCode::NeedsApproval => Refusal::new(refusal.code, NO_BULK_APPROVAL),
        _ => refusal,
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::action::{Confirmation, Prompt};
    use zooscope_protocol::bulk::BulkAction;

    use super::*;

    fn job() -> BulkJob {
        BulkJob {
            cluster: "c".into(),
            owner: "local:ann".into(),
            plan: BulkPlan {
                digest: "d".into(),
                action: BulkAction::Delete {},
                scope: ZnodePath::root(),
                count: 3,
                batches: 1,
                refused: Vec::new(),
                refused_count: 0,
                warnings: Vec::new(),
                effects: Vec::new(),
                confirm: Confirmation::by_count(Prompt::ItemCount, 3),
            },
            batching: Batching::Items,
            items: Vec::new(),
            affected_paths: BTreeSet::new(),
            requirements: Requirements::default(),
            planned_at: Instant::now(),
            progress: Mutex::default(),
        }
    }

    #[test]
    fn bulk_starts_only_for_its_owner_before_it_expires() {
        let mut job = job();
        let code = |job: &BulkJob, subject: &str| {
            job.check_owner(subject).err().map(|refusal| refusal.code)
        };
        assert_eq!(code(&job, "local:ann"), None);
        assert_eq!(code(&job, "local:bob"), Some(RefusalCode::UnknownPlan));

        job.planned_at = Instant::now().checked_sub(PLAN_LIFETIME).unwrap();
        assert_eq!(code(&job, "local:ann"), Some(RefusalCode::UnknownPlan));
        job.start("k", "ann").unwrap();
        assert_eq!(code(&job, "local:ann"), None, "the request can be repeated");
        assert_eq!(code(&job, "local:bob"), Some(RefusalCode::UnknownPlan));
    }

    #[test]
    fn bulk_state_follows_start_stop_and_end() {
        let job = job();
        assert!(!job.is_started() && !job.is_running());
        assert!(!job.is_started_with("k").unwrap());

        job.start("k", "ann").unwrap();
        assert!(job.is_started_with("k").unwrap());
        assert_eq!(
            job.is_started_with("other").unwrap_err().code,
            RefusalCode::BadRequest
        );
        assert_eq!(
            job.start("k", "ann").unwrap_err().code,
            RefusalCode::BadRequest
        );

        job.request_stop();
        assert!(job.is_stopping() && job.is_running());
        job.end(BulkState::Stopped, None);
        assert!(!job.is_running());
    }

    #[test]
    fn start_enforces_the_limit_of_running_jobs() {
        let jobs = BulkJobs::default();
        for number in 0..=MAX_RUNNING {
            let mut job = job();
            job.plan.digest = number.to_string();
            jobs.add(job);

            let job = jobs.0.lock()[&number.to_string()].clone();
            let refusal = jobs
                .start(&job, "k", "ann")
                .err()
                .map(|refusal| refusal.code);

            assert_eq!(
                refusal,
                (number == MAX_RUNNING).then_some(RefusalCode::TooMany)
            );
        }
    }
}
