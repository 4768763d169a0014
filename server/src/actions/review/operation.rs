//! An operation: a reviewed plan of one user, with its state.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Serialize;
use zooscope_host::secret::random_id;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::{ActionKind, Timestamp, ZnodePath};

use super::results::JobResults;
use super::state::State;
use crate::access::Principal;
use crate::actions::plan::ReviewedPlan;
use crate::actions::plan::job::PlannedJob;
use crate::clock;

const ACTION_LIFETIME: Duration = Duration::from_secs(120);
const JOB_LIFETIME: Duration = Duration::from_secs(300);
/// How long a request for approval stays valid, for both the decision and the execution.
pub(super) const REQUEST_LIFETIME: Duration = Duration::from_secs(600);

#[derive(Debug, Clone)]
pub(in crate::actions) struct Operation {
    pub(in crate::actions) id: String,
    pub(in crate::actions) cluster: String,
    /// The subject of the user who made the plan. Only that user can execute the operation.
    pub(super) owner: String,
    pub(super) owner_name: String,
    pub(in crate::actions) digest: String,
    pub(in crate::actions) kind: ActionKind,
    /// The size of the plan as JSON, which estimates the memory for its data and paths.
    pub(super) plan_bytes: usize,
    pub(in crate::actions) scope: ZnodePath,
    /// The reviewed plan. A finished action drops it, because it can contain a megabyte of data.
    pub(in crate::actions) plan: Option<ReviewedPlan>,
    /// The results of a job's items. A single action has none.
    pub(in crate::actions) results: Arc<JobResults>,
    pub(in crate::actions) state: State,
    pub(super) lifetime: Lifetime,
    /// The lifetime of the first request for approval of this plan. Later requests expire at the
    /// same time, so that they cannot keep an old plan alive.
    pub(super) first_request: Option<Lifetime>,
}

/// The time in which an operation can be started.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    /// The moment of expiry on the monotonic clock. The timestamps are only for display, because
    /// the wall clock can jump.
    pub(super) deadline: Instant,
    pub(super) since: Timestamp,
    pub(super) until: Timestamp,
}

impl Operation {
    pub(in crate::actions) fn new(owner: &Principal, cluster: &str, plan: ReviewedPlan) -> Self {
        let (digest, kind, scope) = match &plan {
            ReviewedPlan::Action(plan, _) => (&plan.digest, plan.work.action.kind(), &plan.scope),
            ReviewedPlan::Job(job) => (
                &job.plan.digest,
                job.plan.work.action.kind(),
                &job.plan.scope,
            ),
        };

        Self {
            id: random_id(),
            cluster: cluster.to_owned(),
            owner: owner.subject.clone(),
            owner_name: owner.name.clone(),
            digest: digest.clone(),
            kind,
            scope: scope.clone(),
            results: Arc::default(),
            state: State::Planned,
            lifetime: Lifetime::of(&plan),
            first_request: None,
            plan_bytes: match &plan {
                ReviewedPlan::Action(plan, _) => json_bytes(plan.as_ref()),
                ReviewedPlan::Job(job) => json_bytes(&job.plan),
            },
            plan: Some(plan),
        }
    }

    /// Returns a new operation for the same plan, which expires no later than this one. Returns
    /// `None` if the plan was dropped.
    pub(super) fn planned_again(&self) -> Option<Self> {
        Some(Self {
            id: random_id(),
            results: Arc::default(),
            state: State::Planned,
            lifetime: Lifetime::of(self.plan.as_ref()?).min(self.lifetime),
            ..self.clone()
        })
    }

    pub(in crate::actions) fn job(&self) -> Option<&PlannedJob> {
        match &self.plan {
            Some(ReviewedPlan::Job(job)) => Some(job),
            _ => None,
        }
    }

    /// Whether the operation works on this cluster. A copy or a move also involves the cluster of
    /// its source.
    pub(super) fn involves(&self, cluster: &str) -> bool {
        let mut needs = self.job().into_iter().flat_map(|job| &job.needs);
        self.cluster == cluster || needs.any(|need| need.cluster == cluster)
    }

    pub(super) fn is_large_action(&self) -> bool {
        let Some(ReviewedPlan::Action(plan, _)) = &self.plan else {
            return false;
        };

        let mut warnings = plan.warnings.iter();
        warnings.any(|warning| warning.code() == WarningCode::AboveDefaultMaxbuffer)
    }

    /// Whether both operations belong to the same user and execute the same plan.
    pub(super) fn has_same_plan(&self, other: &Self) -> bool {
        self.digest == other.digest && self.owner == other.owner && self.cluster == other.cluster
    }

    pub(super) fn is_started_job(&self) -> bool {
        self.job().is_some() && self.state.run().is_some()
    }

    /// Whether the operation concerns other users too, and therefore appears in lists and in the
    /// stream.
    pub(super) fn is_listed(&self) -> bool {
        self.state.is_request() || self.is_started_job()
    }
}

impl Lifetime {
    /// The lifetime of a plan that was made just now.
    pub(super) fn of(plan: &ReviewedPlan) -> Self {
        Self::starting_now(match plan {
            ReviewedPlan::Action(..) => ACTION_LIFETIME,
            ReviewedPlan::Job(_) => JOB_LIFETIME,
        })
    }

    pub(super) fn starting_now(duration: Duration) -> Self {
        let since = clock::now();
        let millis = i64::try_from(duration.as_millis()).unwrap_or_default();

        Self {
            deadline: Instant::now() + duration,
            since,
            until: Timestamp(since.0 + millis),
        }
    }

    pub(super) fn min(self, other: Self) -> Self {
        std::cmp::min_by_key(self, other, |lifetime| lifetime.deadline)
    }
}

fn json_bytes(plan: &impl Serialize) -> usize {
    struct Counter(usize);

    impl io::Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let mut counter = Counter(0);
    serde_json::to_writer(&mut counter, plan).map_or(0, |()| counter.0)
}
