//! Planned, running and finished actions and jobs. An operation is subject to the access rules of
//! every cluster that it touches.

use serde::{Deserialize, Serialize};

use super::{Download, Request};
use crate::action::job::{ChangeContent, PlannedChanges};
use crate::action::operation::{Operation, OperationBody};

/// The requests for approval and the started jobs, the newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperationsRequest {}

impl Request for OperationsRequest {
    const PATH: &str = "/clusters/{cluster}/plans";
    type Answer = Vec<Operation>;
}

/// An operation with its plan, and a page of the results of a job.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OperationRequest {
    /// The ID of the operation, or the digest of its plan.
    pub id: String,
    /// The value of `next` from the previous page.
    pub after: Option<u32>,
    /// The maximum number of results, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
}

impl Request for OperationRequest {
    const PATH: &str = "/clusters/{cluster}/plans/{id}";
    type Answer = OperationBody;
}

/// A page of the znode changes that a job plans.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlannedChangesRequest {
    /// The ID of the operation, or the digest of its plan.
    pub id: String,
    /// The value of `next` from the previous page.
    pub after: Option<u32>,
    /// The maximum number of changes, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
}

impl Request for PlannedChangesRequest {
    const PATH: &str = "/clusters/{cluster}/plans/{id}/changes";
    type Answer = PlannedChanges;
}

/// The data and the ACL that one change of a job will write.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeContentRequest {
    /// The ID of the operation, or the digest of its plan.
    pub id: String,
    /// The position of the change in its job.
    pub index: u32,
}

impl Request for ChangeContentRequest {
    const PATH: &str = "/clusters/{cluster}/plans/{id}/change";
    type Answer = ChangeContent;
}

/// The znodes that an action or a job has saved in the audit log, as an export.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SavedZnodesRequest {
    pub audit_id: Option<String>,
    /// The digest of a job, instead of `audit_id`.
    pub job: Option<String>,
    /// Whether to accept a file that lacks masked data, ACLs or password hashes. By default such a
    /// file is refused.
    pub allow_incomplete: Option<bool>,
}

impl Request for SavedZnodesRequest {
    const PATH: &str = "/clusters/{cluster}/saved";
    type Answer = Download;
}
