//! Keeps all operations in memory, with their limits and their expiry. They are lost when the
//! server stops.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::watch;
use zooscope_host::secret::random_id;
use zooscope_protocol::action::job::StopReason;
use zooscope_protocol::action::refusal::{ClusterRefusal, OperationRefusal};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Outcome, Refusal};

use super::operation::{Lifetime, Operation, REQUEST_LIFETIME};
use super::state::{Event, Report, Request, State, transition};
use crate::actions::plan::ReviewedPlan;
use crate::actions::plan::job::PlannedJob;
use crate::clock;

// Above these limits, the operation that has not changed for the longest time is removed.
const MAX_PLANNED_ACTIONS: usize = 1_000;
const MAX_FINISHED_ACTIONS: usize = 1_000;
/// The limit on the total size of the plans above [`MAX_SMALL_PLAN_BYTES`]. Small plans
/// do not count, so that large ones never push them out.
const MAX_PLANNED_BYTES: usize = 96 * 1024 * 1024;
const MAX_SMALL_PLAN_BYTES: usize = 32 * 1024;
const MAX_JOBS: usize = 20;
const MAX_JOB_ITEMS: usize = 600_000;

// Open requests for approval and running jobs are never removed, so new ones are refused above
// these limits.
const MAX_REQUESTS: usize = 1_000;
const MAX_REQUESTS_PER_USER: usize = 20;
/// The limit on requested large actions, each of which holds several copies of up to 16 MB of data.
const MAX_LARGE_ACTIONS: usize = 4;
const MAX_REQUESTED_JOBS: usize = MAX_JOBS / 2;
const MAX_REQUESTED_JOB_ITEMS: usize = 400_000;
const MAX_REQUESTED_JOBS_PER_USER: usize = 3;
/// One user's requests for approval may hold only half of the job items that all requests together
/// may hold. That leaves room for the largest job of another user.
const MAX_REQUESTED_JOB_ITEMS_PER_USER: usize = MAX_REQUESTED_JOB_ITEMS / 2;
const MAX_RUNNING_JOBS: usize = 4;
/// Slow jobs can run for hours, so they do not count towards [`MAX_RUNNING_JOBS`].
const MAX_SLOW_JOBS: usize = 4;

#[derive(Debug, Default)]
pub(in crate::actions) struct Store {
    operations: Mutex<Operations>,
    /// Counts the changes of [listed](Operation::is_listed) operations.
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Operations {
    by_id: BTreeMap<String, Entry>,
    /// The number of changes to any operation so far.
    change_count: u64,
    has_listed_changed: bool,
}

#[derive(Debug)]
struct Entry {
    operation: Arc<Operation>,
    /// The value of `change_count` when this operation last changed.
    last_change: u64,
}

/// The user who executes a plan, and the cluster.
#[derive(Debug, Clone, Copy)]
pub(in crate::actions) struct Owner<'a> {
    pub(in crate::actions) subject: &'a str,
    pub(in crate::actions) cluster: &'a str,
}

#[derive(Debug)]
pub(in crate::actions) enum Admission {
    New(Reservation),
    /// An earlier request with the same idempotency key has finished this action, or started this
    /// job.
    Repeated(Arc<Operation>),
}

/// The exclusive right of one execution to use an operation. If the reservation is dropped without
/// an outcome, a single action can be executed again.
#[derive(Debug)]
pub(in crate::actions) struct Reservation {
    store: Arc<Store>,
    pub(in crate::actions) operation: Arc<Operation>,
    pub(in crate::actions) plan: ReviewedPlan,
    /// Whether the reservation has ended. The operation may then belong to another reservation, so
    /// dropping this one must not change it.
    has_ended: bool,
}

#[derive(Debug)]
pub(super) enum Asked {
    New(Arc<Operation>),
    /// The user has already made the same request.
    Before(Arc<Operation>),
}

impl Store {
    /// Adds an operation. It replaces the owner's earlier operation with the same plan, unless that
    /// one has started or has become a request for approval.
    pub(in crate::actions) fn add(&self, operation: Operation) {
        self.with(|operations| {
            operations.discard_planned_copies(&operation);
            operations.put(operation);
        });
    }

    pub(super) fn matching(&self, matches: impl Fn(&Operation) -> bool) -> Vec<Arc<Operation>> {
        self.with(|operations| operations.matching(matches).cloned().collect())
    }

    /// Applies an event to an operation. Fails if the operation does not exist, or if its state
    /// does not allow the event.
    pub(super) fn apply(&self, id: &str, event: Event) -> Result<Arc<Operation>, Refusal> {
        self.with(|operations| operations.apply(id, event))
    }

    /// Removes all operations that have not started.
    pub(in crate::actions) fn discard_all(&self) {
        self.with(|operations| operations.discard(|_| true));
    }

    /// Like [`Self::discard_all`], but only for these clusters. Fails if an operation is running in
    /// one of them.
    pub(in crate::actions) fn discard_in(&self, clusters: &[&str]) -> Result<(), Refusal> {
        self.with(|operations| {
            for cluster in clusters {
                if operations
                    .find(|known| known.state.is_running() && known.involves(cluster))
                    .is_some()
                {
                    let cluster = Verbatim::new(*cluster);
                    return Err(ClusterRefusal::ClusterInUse { cluster }.into());
                }
            }

            operations.discard(|known| clusters.iter().any(|cluster| known.involves(cluster)));
            Ok(())
        })
    }

    /// Reserves the caller's plan with this digest, or the plan of the operation with this ID.
    ///
    /// Fails if the operation is unknown or rejected, or if the idempotency key is in use or
    /// belongs to another plan.
    pub(in crate::actions) fn reserve(
        self: &Arc<Self>,
        owner: Owner<'_>,
        id: &str,
        request: &ExecuteRequest,
    ) -> Result<Admission, Refusal> {
        let key = &request.idempotency_key;

        self.with(|operations| {
            // If `id` names no operation of this user, it is taken to be a digest.
            let named = operations.by_id.get(id).map(|entry| &entry.operation);
            let named = named.filter(|operation| operation.owner == owner.subject);
            let digest = named.map_or(id, |operation| &operation.digest).to_owned();

            if let Some(earlier) = operations
                .find(|known| known.owner == owner.subject && known.state.key() == Some(key))
            {
                return repeated(earlier, owner.cluster, &digest);
            }

            let chosen = operations.choose(owner, &digest, &request.into())?;
            let operation = operations.apply(&chosen.id, Event::Execute(key.clone()));

            // Executing a rejected request fails below, which tells the owner of the rejection. The
            // operation returns to the state `Planned`, so that the owner can ask again.
            if matches!(chosen.state, State::Rejected(_)) {
                operations.apply(&chosen.id, Event::Abort)?;
            }

            Ok(Admission::New(Reservation {
                store: self.clone(),
                operation: operation?,
                plan: chosen.plan.clone().ok_or(OperationRefusal::PlanMissing)?,
                has_ended: false,
            }))
        })
    }

    pub(in crate::actions) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub(in crate::actions) fn change_count(&self) -> u64 {
        *self.changes.borrow()
    }

    pub(super) fn announce_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    /// Locks the operations, removes the expired ones, and calls `access`. Afterwards, it notifies
    /// the streams if a listed operation has changed.
    fn with<T>(&self, access: impl FnOnce(&mut Operations) -> T) -> T {
        let mut operations = self.operations.lock();
        operations.expire(Instant::now());
        let result = access(&mut operations);

        if std::mem::take(&mut operations.has_listed_changed) {
            self.announce_change();
        }
        result
    }
}

fn repeated(earlier: Arc<Operation>, cluster: &str, digest: &str) -> Result<Admission, Refusal> {
    if earlier.cluster != cluster || earlier.digest != digest {
        return Err(OperationRefusal::IdempotencyKeyReused.into());
    }

    if earlier.is_started_job() || matches!(earlier.state, State::Finished(..)) {
        Ok(Admission::Repeated(earlier))
    } else {
        Err(OperationRefusal::IdempotencyKeyInUse.into())
    }
}

impl Operations {
    fn matching(
        &self,
        matches: impl Fn(&Operation) -> bool,
    ) -> impl Iterator<Item = &Arc<Operation>> {
        let all = self.by_id.values().map(|entry| &entry.operation);
        all.filter(move |operation| matches(operation))
    }

    fn find(&self, matches: impl Fn(&Operation) -> bool) -> Option<Arc<Operation>> {
        self.matching(matches).next().cloned()
    }

    /// Chooses the operation that an execution uses. It prefers an approved or rejected request
    /// with the same reason and ticket, and otherwise takes the operation in the state `Planned`.
    fn choose(
        &mut self,
        owner: Owner<'_>,
        digest: &str,
        request: &Request,
    ) -> Result<Arc<Operation>, Refusal> {
        let own = |matches: &dyn Fn(&Operation) -> bool| {
            self.find(|known| {
                known.digest == digest
                    && known.owner == owner.subject
                    && known.cluster == owner.cluster
                    && matches(known)
            })
        };

        let is_busy = |state: &State| state.is_running() || matches!(state, State::Checking { .. });
        if own(&|known| known.job().is_some() && is_busy(&known.state)).is_some() {
            return Err(OperationRefusal::JobAlreadyStarted.into());
        }

        let is_decided = |known: &Operation| match &known.state {
            State::Approved(decided) | State::Rejected(decided) => decided.request == *request,
            _ => false,
        };
        if let Some(chosen) =
            own(&is_decided).or_else(|| own(&|known| known.state == State::Planned))
        {
            return Ok(chosen);
        }

        // There is no operation in the state `Planned`. It may have expired while a request for
        // approval that was made from it is still valid, so the plan is copied from that request.
        let requested = own(&|known| known.state.is_request());
        let has_run = own(&Operation::is_started_job).is_some();

        match requested.and_then(|requested| requested.planned_again()) {
            Some(copy) => Ok(self.put(copy)),
            None if has_run => Err(OperationRefusal::JobAlreadyStarted.into()),
            None => Err(OperationRefusal::PlanMissing.into()),
        }
    }

    fn apply(&mut self, id: &str, event: Event) -> Result<Arc<Operation>, Refusal> {
        let entry = self.by_id.get(id).ok_or(OperationRefusal::PlanMissing)?;
        let mut operation = Operation::clone(&entry.operation);
        let had_request = operation.state.request().is_some();
        operation.state = transition(&operation.state, event)?;

        // An approver's decision names a request by its ID, so a later request with another reason
        // must get a new ID.
        if had_request && operation.state == State::Planned {
            self.remove(id);
            operation.id = random_id();
        }

        match (&operation.state, &operation.plan) {
            (State::AwaitingApproval(_), _) => {
                let full = Lifetime::starting_now(REQUEST_LIFETIME);
                let first = *operation.first_request.get_or_insert(full);
                operation.lifetime = Lifetime {
                    since: full.since,
                    ..first
                };
            }
            (State::Planned, Some(plan)) => {
                operation.lifetime = Lifetime::of(plan).min(operation.lifetime);
            }
            (State::Finished(_, Report::Action(_)), _) => operation.plan = None,
            _ => {}
        }

        Ok(self.put(operation))
    }

    fn put(&mut self, operation: Operation) -> Arc<Operation> {
        let operation = Arc::new(operation);
        self.remove(&operation.id);

        if operation.state != State::Discarded {
            self.change_count += 1;
            self.has_listed_changed |= operation.is_listed();

            let entry = Entry {
                operation: operation.clone(),
                last_change: self.change_count,
            };
            self.by_id.insert(operation.id.clone(), entry);
            self.enforce_limits();
        }

        operation
    }

    fn remove(&mut self, id: &str) {
        if let Some(entry) = self.by_id.remove(id) {
            self.has_listed_changed |= entry.operation.is_listed();
        }
    }

    fn expire(&mut self, now: Instant) {
        // An execution that began before the expiry may finish its checks.
        self.discard(|operation| {
            operation.lifetime.deadline <= now && !matches!(operation.state, State::Checking { .. })
        });
    }

    fn discard_planned_copies(&mut self, of: &Operation) {
        self.discard(|known| known.state == State::Planned && known.has_same_plan(of));
    }

    fn discard(&mut self, matches: impl Fn(&Operation) -> bool) {
        let is_affected =
            |known: &Operation| !matches!(known.state, State::Finished(..)) && matches(known);
        let affected: Vec<_> = self.matching(is_affected).cloned().collect();

        for operation in affected {
            if transition(&operation.state, Event::Discard) == Ok(State::Discarded) {
                self.remove(&operation.id);
            } else if let Some(entry) = self.by_id.get_mut(&operation.id) {
                // A running operation continues to its end. It expires now, so that it cannot be
                // executed again if it is refused.
                Arc::make_mut(&mut entry.operation).lifetime.deadline = Instant::now();
            }
        }
    }

    fn enforce_limits(&mut self) {
        // A rejected request counts as a planned operation again.
        let is_planned =
            |known: &Operation| matches!(known.state, State::Planned | State::Rejected(_));
        let is_finished = |known: &Operation| matches!(known.state, State::Finished(..));

        let planned_action = |known: &Operation| known.job().is_none() && is_planned(known);
        if self.matching(planned_action).count() > MAX_PLANNED_ACTIONS {
            self.remove_oldest(planned_action);
        }

        let large_plan =
            |known: &Operation| known.plan_bytes > MAX_SMALL_PLAN_BYTES && is_planned(known);
        loop {
            let bytes: usize = self
                .matching(large_plan)
                .map(|known| known.plan_bytes)
                .sum();
            if bytes <= MAX_PLANNED_BYTES || !self.remove_oldest(large_plan) {
                break;
            }
        }

        let finished_action = |known: &Operation| known.job().is_none() && is_finished(known);
        if self.matching(finished_action).count() > MAX_FINISHED_ACTIONS {
            self.remove_oldest(finished_action);
        }

        let idle_job =
            |known: &Operation| known.job().is_some() && (is_planned(known) || is_finished(known));
        loop {
            let (jobs, items) = self.count_jobs(|_| true);
            if (jobs <= MAX_JOBS && items <= MAX_JOB_ITEMS) || !self.remove_oldest(idle_job) {
                break;
            }
        }
    }

    /// Removes the matching operation that has been unchanged for the longest time, but never the
    /// one that has just changed. Returns whether an operation was removed.
    fn remove_oldest(&mut self, matches: impl Fn(&Operation) -> bool) -> bool {
        let candidates = self
            .by_id
            .values()
            .filter(|entry| entry.last_change < self.change_count && matches(&entry.operation));

        let oldest = candidates.min_by_key(|entry| entry.last_change);
        let id = oldest.map(|entry| entry.operation.id.clone());
        id.inspect(|id| self.remove(id)).is_some()
    }

    /// Returns the number of matching jobs, and the total number of their items.
    fn count_jobs(&self, matches: impl Fn(&Operation) -> bool) -> (usize, usize) {
        let operations = self.matching(matches);
        let jobs = operations.filter_map(|operation| operation.job());
        jobs.fold((0, 0), |(count, items), job| {
            (count + 1, items + job.size())
        })
    }

    fn check_room_for_request(&self, operation: &Operation) -> Result<(), Refusal> {
        let is_open = |known: &Operation| {
            known.state.is_request() && !matches!(known.state, State::Rejected(_))
        };
        let is_own = |known: &Operation| is_open(known) && known.owner == operation.owner;

        let job_fits = operation.job().is_none_or(|job| {
            let (jobs, items) = self.count_jobs(is_open);
            let (own_jobs, own_items) = self.count_jobs(is_own);

            jobs < MAX_REQUESTED_JOBS
                && own_jobs < MAX_REQUESTED_JOBS_PER_USER
                // A single job may be larger than the limits.
                && (jobs == 0
                    || items + job.size() <= MAX_REQUESTED_JOB_ITEMS
                        && own_items + job.size() <= MAX_REQUESTED_JOB_ITEMS_PER_USER)
        });

        let is_large = |known: &Operation| is_open(known) && known.is_large_action();
        let data_fits =
            !operation.is_large_action() || self.matching(is_large).count() < MAX_LARGE_ACTIONS;

        if job_fits
            && data_fits
            && self.matching(is_own).count() < MAX_REQUESTS_PER_USER
            && self.matching(is_open).count() < MAX_REQUESTS
        {
            Ok(())
        } else {
            Err(OperationRefusal::TooManyApprovalRequests.into())
        }
    }

    fn check_room_to_start(&self, operation: &Operation) -> Result<(), Refusal> {
        let Some(is_slow) = operation.job().map(PlannedJob::is_slow) else {
            return Ok(());
        };
        let (running, _) = self.count_jobs(|known| {
            known.state.is_running() && known.job().map(PlannedJob::is_slow) == Some(is_slow)
        });

        if is_slow && running >= MAX_SLOW_JOBS {
            let max = MAX_SLOW_JOBS as u32;
            return Err(OperationRefusal::TooManySlowJobs { max }.into());
        }
        if !is_slow && running >= MAX_RUNNING_JOBS {
            let max = MAX_RUNNING_JOBS as u32;
            return Err(OperationRefusal::TooManyJobs { max }.into());
        }

        Ok(())
    }
}

impl Reservation {
    /// The display name of the user who approved exactly this plan, reason and ticket.
    pub(super) fn approver(&self) -> Option<&str> {
        let approval = self.operation.state.decided_request()?;
        Some(&approval.decision.by)
    }

    /// Fails if too many jobs are running.
    pub(super) fn check_room(&self) -> Result<(), Refusal> {
        self.store
            .with(|operations| operations.check_room_to_start(&self.operation))
    }

    /// Requests approval for `self.plan`. Fails if too many requests are waiting, or if the
    /// operation was discarded.
    pub(super) fn ask(&mut self, request: Request) -> Result<Asked, Refusal> {
        let asked = self.store.with(|operations| {
            let is_same = |known: &Operation| {
                known.has_same_plan(&self.operation)
                    && known.state.is_request()
                    && known.state.request() == Some(&request)
            };
            if let Some(earlier) = operations.find(is_same) {
                return Ok(Asked::Before(earlier));
            }

            operations.check_room_for_request(&self.operation)?;
            let asked = operations.apply(&self.operation.id, Event::Ask(request))?;

            // The request gets the newest plan, so that the approver reads the current warnings and
            // effects.
            Ok::<_, Refusal>(Asked::New(operations.put(Operation {
                plan: Some(self.plan.clone()),
                ..Operation::clone(&asked)
            })))
        })?;

        self.has_ended = matches!(asked, Asked::New(_));
        Ok(asked)
    }

    /// Marks the operation as running, which uses up the plan and its approval. Fails if too many
    /// jobs are running, or if the operation was discarded.
    pub(super) fn start(&mut self) -> Result<(), Refusal> {
        self.operation = self.store.with(|operations| {
            operations.check_room_to_start(&self.operation)?;
            let started = operations.apply(&self.operation.id, Event::Start(clock::now()))?;

            operations.discard_planned_copies(&started);
            Ok::<_, Refusal>(started)
        })?;

        Ok(())
    }

    pub(in crate::actions) fn is_stopping(&self) -> bool {
        self.store.with(|operations| {
            let entry = operations.by_id.get(&self.operation.id);
            entry.is_some_and(|entry| matches!(entry.operation.state, State::Stopping(_)))
        })
    }

    /// Waits until a user stops the job.
    pub(in crate::actions) async fn stopped(&self) {
        let mut changes = self.store.changes();
        // The reservation keeps the sender alive, so the channel is never closed.
        while !self.is_stopping() && changes.changed().await.is_ok() {}
    }

    /// Sends the new results of a job to the streams.
    pub(in crate::actions) fn announce_results(&self) {
        self.store.announce_change();
    }

    pub(in crate::actions) fn finish(mut self, report: Report) {
        self.end(Event::Finish(report));
    }

    fn end(&mut self, event: Event) {
        self.has_ended = true;
        let id = &self.operation.id;
        let is_refused = matches!(&event, Event::Finish(Report::Action(result)) if result.outcome == Outcome::Refused);

        self.store.with(|operations| {
            // Nothing was changed, so the plan can be executed again with another key.
            if is_refused
                && let Some(entry) = operations.by_id.get(id)
                && let Some(copy) = entry.operation.planned_again()
            {
                operations.put(copy);
            }

            // An error is ignored, because the operation may have been discarded during its checks.
            operations.apply(id, event).ok();
        });
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.has_ended {
            return;
        }

        // The reservation of a running job is dropped only after a panic. Some batches may be done
        // by then, so the job must not start again.
        let event = if self.operation.is_started_job() {
            tracing::error!(job = self.operation.digest, "a job crashed");
            Event::Finish(Report::Job {
                ended: clock::now(),
                stop_reason: Some(StopReason::Crashed),
            })
        } else {
            Event::Abort
        };
        self.end(event);
    }
}

#[cfg(test)]
pub(super) mod tests;
