//! Operations. An operation is a single action or a job, followed from its plan through its
//! approval to its result.

use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::action::job::{JobProgress, JobRequest};
use crate::action::{Confirmation, ExecutionResult, OperationPlan};
use crate::{Action, ActionKind, Timestamp, ZnodePath};

/// The body of `POST /clusters/C/plans`: an action and a selection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum PlanRequest {
    /// An action that names its own target. It is one transaction, and is refused if its plan
    /// changes.
    Action(Action),
    /// An action on many items or znodes. It runs in batches, and skips those that change.
    Job(JobRequest),
}

/// The query of `POST /clusters/C/plans`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlanOptions {
    /// Requests only a preview, for a form that plans while the user types. The plan cannot be
    /// executed, and a denial of `create` or `set_acl` is not audited.
    #[serde(default)]
    pub dry_run: bool,
}

/// The answer to `POST /clusters/C/plans`.
pub type OperationPlanBody = PlanWithRequirements<OperationPlan>;

/// An operation without its plan, as one reader may see it.
///
/// Only its owner and the approvers who see all of its paths get `reason`, `ticket`, `decided_by`
/// and `decided_why`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Operation {
    /// The random ID of the operation. Requests for the same plan with different reasons have
    /// different IDs.
    pub id: String,
    pub cluster: String,
    /// The digest of the operation's plan.
    pub digest: String,
    /// The kind of the action. For a job, this is the action that is applied to each item.
    pub kind: ActionKind,
    /// The affected lock, queue or subtree.
    pub scope: ZnodePath,
    pub state: OperationState,
    /// The display name of the owner: the user who planned the operation, and the only one who can
    /// execute it.
    pub requested_by: String,
    /// The unique name of the operation's owner.
    pub requested_by_subject: String,
    /// The reason that the owner gave when requesting approval. `None` if no approval was
    /// requested.
    pub reason: Option<String>,
    pub ticket: Option<String>,
    /// The time at which approval was requested. Without such a request, this is the time at which
    /// the operation was planned.
    pub requested_at: Timestamp,
    /// The deadline for approving and starting the operation. The deadline no longer applies once
    /// the operation has started.
    pub expires: Timestamp,
    /// The display name of the user who approved or rejected the operation.
    pub decided_by: Option<String>,
    /// The reason for the decision, if one was given.
    pub decided_why: Option<String>,
    /// The progress of a job. `None` for a single action, and for a job that has not started.
    pub progress: Option<JobProgress>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum OperationState {
    /// The owner is reviewing the plan.
    Planned,
    /// A second person must approve or reject the operation.
    Waiting,
    /// The owner may execute the operation once, with the same reason and ticket as in the request
    /// for approval.
    Approved,
    Rejected,
    Running,
    /// The operation has ended, successfully or not.
    Finished,
}

/// The answer to `GET /clusters/C/plans/ID`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperationBody {
    #[serde(flatten)]
    pub operation: Operation,
    /// The plan of the operation. `None` if the reader may only follow the progress of the job.
    pub plan: Option<OperationPlan>,
    /// The requirements for executing the plan. Empty if `plan` is missing.
    pub requirements: Requirements,
    /// Whether planning this single action again would now give a different plan. The operation can
    /// then no longer be approved or executed.
    pub changed: bool,
}

/// The answer (200) to `POST /clusters/C/plans/ID/execute`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ExecutionBody {
    /// A single action has ended.
    Action(ExecutionResult),
    /// A job has started, and continues if the client disconnects.
    Job(Box<Operation>),
}

/// The answer (202) to an execution that needs approval. Repeat the request after the approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ApprovalRequired {
    pub approval: OperationBody,
}

/// The body of `POST /clusters/C/plans/ID/approve` and `…/reject`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApprovalDecision {
    /// The digest of the plan that the approver has read.
    pub digest: String,
    /// The reason for the decision, in at most 500 characters. It may be empty.
    #[serde(default)]
    pub reason: String,
}

/// The requirements for an action at a path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Requirements {
    /// Whether a reason is required.
    pub reason: bool,
    /// The ticket must match each of these patterns, in which `*` matches anything.
    pub tickets: Vec<String>,
    /// How many other people must approve.
    pub approvals: u8,
    /// Whether the confirmation of the plan must be typed.
    pub typed: bool,
    /// The maximum time since the user last entered the password, in milliseconds.
    pub step_up_ms: Option<u64>,
    /// Whether the plan promises an undo, and the policy allows the user to run that undo. Only the
    /// requirements of a plan set this field.
    pub undo: bool,
    /// Whether the plan can be executed without a review. This is true for an undo, or a copy to an
    /// empty path, that has no risks and no requirements. Only the requirements of a plan set this
    /// field.
    pub one_click: bool,
}

/// A plan with the requirements of the policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    test,
    derive(schemars::JsonSchema),
    schemars(rename = "{P}WithRequirements")
)]
pub struct PlanWithRequirements<P> {
    #[serde(flatten)]
    pub plan: P,
    /// The requirements for executing the plan.
    #[serde(default)]
    pub requirements: Requirements,
}

impl Operation {
    /// How many results of a job the stream sends.
    pub const MAX_STREAMED_RESULTS: usize = 300;

    /// Whether approval was requested, and the operation has not started since.
    pub fn is_request(&self) -> bool {
        matches!(
            self.state,
            OperationState::Waiting | OperationState::Approved | OperationState::Rejected
        )
    }
}

impl OperationPlanBody {
    /// The text that the user must type.
    pub fn confirmation(&self) -> Option<&Confirmation> {
        self.requirements.typed.then_some(&self.plan.confirm)
    }
}

/// The first key selects the variant, because a job and an action have no key in common. A derived
/// implementation would buffer the request, and only report that no variant matches.
impl<'de> Deserialize<'de> for PlanRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(PlanRequestVisitor)
    }
}

struct PlanRequestVisitor;

impl<'de> Visitor<'de> for PlanRequestVisitor {
    type Value = PlanRequest;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("an object with `type`, or with `action` and `select`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<PlanRequest, A::Error> {
        let first_key: Option<String> = map.next_key()?;
        let is_job = matches!(first_key.as_deref(), Some("action" | "select" | "pace"));

        let fields = MapAccessDeserializer::new(PeekedMap { first_key, map });
        if is_job {
            JobRequest::deserialize(fields).map(PlanRequest::Job)
        } else {
            Action::deserialize(fields).map(PlanRequest::Action)
        }
    }
}

/// A map whose first key was already read, and is returned again.
struct PeekedMap<A> {
    first_key: Option<String>,
    map: A,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for PeekedMap<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        match self.first_key.take() {
            Some(key) => seed.deserialize(StringDeserializer::new(key)).map(Some),
            None => self.map.next_key_seed(seed),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_an_action_or_a_job() {
        let action = r#"{"type":"delete","path":"/q/a","czxid":"7","version":0,"session":null}"#;
        let job = r#"{"action":{"type":"delete"},"select":{"queue":"/q"}}"#;

        for (text, is_job) in [(action, false), (job, true)] {
            let request: PlanRequest = serde_json::from_str(text).unwrap();
            assert_eq!(matches!(request, PlanRequest::Job(_)), is_job);
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
        }
    }

    #[test]
    fn order_of_keys_does_not_matter() {
        let parse = |text| serde_json::from_str::<PlanRequest>(text).unwrap();

        let action = parse(r#"{"audit_id":"a","type":"restore"}"#);
        assert!(matches!(action, PlanRequest::Action(Action::Restore(_))));

        let job = parse(r#"{"select":{"queue":"/q"},"action":{"type":"delete"}}"#);
        assert!(matches!(job, PlanRequest::Job(_)));
    }

    #[test]
    fn invalid_request_names_its_mistake() {
        for (text, mistake) in [
            ("{}", "missing field `type`"),
            ("[]", "an object with `type`"),
            (r#"{"type":"explode"}"#, "unknown variant `explode`"),
            (r#"{"action":{"type":"delete"}}"#, "missing field `select`"),
            (
                r#"{"type":"restore","audit_id":"a","audit_id":"b"}"#,
                "duplicate field `audit_id`",
            ),
            (
                r#"{"type":"restore","audit_id":"a","select":{}}"#,
                "unknown field `select`",
            ),
        ] {
            let error = serde_json::from_str::<PlanRequest>(text).unwrap_err();
            assert!(error.to_string().contains(mistake), "{text}: {error}");
        }
    }
}
