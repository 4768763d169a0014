//! Operations: a single action or a job, from its plan over its approval to its result.

use serde::de::value::MapDeserializer;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::action::job::{JobProgress, JobRequest};
use crate::action::{Confirmation, ExecutionResult, OperationPlan};
use crate::{Action, ActionKind, Timestamp, ZnodePath};

/// The body of `POST /clusters/C/plans`: an action and a selection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum PlanRequest {
    /// An action that names its own target. It is one transaction, and is refused if its plan changes.
    Action(Action),
    /// An action on many items or znodes. It runs in batches, and skips those that change.
    Job(JobRequest),
}

/// The query of `POST /clusters/C/plans`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlanOptions {
    /// For a form that plans while the user types. The plan cannot be executed, and a denial of `create` or `set_acl` is not audited.
    #[serde(default)]
    pub dry_run: bool,
}

/// The answer to `POST /clusters/C/plans`.
pub type OperationPlanBody = PlanWithRequirements<OperationPlan>;

/// An operation without its plan, as one reader may see it.
///
/// Only its owner and the approvers who see all of its paths get `reason`, `ticket`, `decided_by` and `decided_why`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Operation {
    /// Random. Requests for the same plan with different reasons have different IDs.
    pub id: String,
    pub cluster: String,
    /// The digest of its plan.
    pub digest: String,
    /// For a job, the action on each item.
    pub kind: ActionKind,
    /// The affected lock, queue or subtree.
    pub scope: ZnodePath,
    pub state: OperationState,
    /// The display name of its owner, who planned it and alone can execute it.
    pub requested_by: String,
    /// The unique name of its owner.
    pub requested_by_subject: String,
    /// The reason in the request for approval. `None` without such a request.
    pub reason: Option<String>,
    pub ticket: Option<String>,
    /// When approval was requested, or else when it was planned.
    pub requested_at: Timestamp,
    /// Until when it can be approved and started. It has no effect afterwards.
    pub expires: Timestamp,
    /// The display name of the user who approved or rejected it.
    pub decided_by: Option<String>,
    /// The reason for the decision, if one was given.
    pub decided_why: Option<String>,
    /// `None` for a single action, and until a job has started.
    pub progress: Option<JobProgress>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum OperationState {
    /// Its owner reviews the plan.
    Planned,
    /// A second person must approve or reject it.
    Waiting,
    /// Its owner may execute it once, with the same reason and ticket.
    Approved,
    Rejected,
    Running,
    /// It has ended, successfully or not.
    Finished,
}

/// The answer to `GET /clusters/C/plans/ID`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperationBody {
    #[serde(flatten)]
    pub operation: Operation,
    /// `None` for a reader who may only follow the job.
    pub plan: Option<OperationPlan>,
    /// Empty without the plan.
    pub requirements: Requirements,
    /// Whether a single action has another plan by now, so that it cannot be approved or executed any more.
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
    /// At most 500 characters. May be empty.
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
    /// Whether the plan promises an undo, and the policy allows the user to run it. Only for plans.
    pub undo: bool,
    /// Whether it needs no review: an undo or a copy to an empty path, without risks or requirements. Only for plans.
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
    /// The requirements for its execution.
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

/// The key `type` selects the variant. A derived implementation would only report that no variant matches.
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
        // Not a map, so that a repeated key stays an error.
        let mut entries: Vec<(String, Value)> = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }

        let has_key = |name: &str| entries.iter().any(|(key, _)| key == name);
        let is_job = !has_key("type") && (has_key("action") || has_key("select"));

        let fields = MapDeserializer::<_, serde_json::Error>::new(entries.into_iter());
        let request = if is_job {
            JobRequest::deserialize(fields).map(PlanRequest::Job)
        } else {
            Action::deserialize(fields).map(PlanRequest::Action)
        };
        request.map_err(A::Error::custom)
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
