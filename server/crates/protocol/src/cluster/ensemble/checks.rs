//! The checks on which the health of an ensemble rests.

use serde::{Deserialize, Serialize};

use crate::finding::CheckTopic;

/// The outcome of one check, for all servers together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HealthCheck {
    pub topic: CheckTopic,
    pub result: CheckResult,
    /// Why evidence is missing. Set if the result is `partial` or `unchecked`.
    pub gap: Option<CheckGap>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CheckResult {
    Passed,
    /// The check has failed, and a finding has the details.
    Failed,
    /// Nothing is wrong in the part that the console can see.
    Partial,
    Unchecked,
}

/// Why a check lacks evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CheckGap {
    NeedsMntr,
    NeedsDirs,
    NeedsDump,
    /// The query was too costly for a server.
    Paused,
    /// The query is allowed, but its answer lacks the value, as it may before ZooKeeper 3.6.
    NotReported,
    /// The console has not watched for long enough.
    Pending,
    /// Some servers do not answer, or are unknown.
    ServersMissing,
    /// The check needs a session, and the console has a session on only one server.
    OwnServerOnly,
    /// The check needs a live mirror.
    NoSession,
}
