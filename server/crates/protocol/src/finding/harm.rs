//! How much harm a finding does. Problems, locks and queues are ranked by it.

use serde::{Deserialize, Serialize};

use crate::finding::FindingRole;
use crate::{Finding, Severity};

/// The value by which problems, locks and queues are ranked. A greater value is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Harm {
    pub level: HarmLevel,
    /// The number of clients that wait, directly or through other locks.
    pub blocked: u32,
}

/// The class of a problem, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HarmLevel {
    #[default]
    None,
    Info,
    Warn,
    Critical,
    Deadlock,
    /// ZooKeeper serves no client.
    EnsembleDown,
}

impl HarmLevel {
    /// Returns whether the level counts as a problem. `Info` does not, because such findings come
    /// and go under normal load.
    pub fn is_problem(self) -> bool {
        self >= Self::Warn
    }

    /// Returns a sort key that puts the worst level first in ascending order.
    pub fn rank(self) -> i64 {
        if self.is_problem() { -(self as i64) } else { 0 }
    }

    /// The level of a problem that a finding causes.
    pub fn of(finding: &Finding) -> Self {
        Self::at_severity(finding, finding.severity)
    }

    /// Like [`Self::of`], but with the given severity, for a finding whose symptoms raise its
    /// severity.
    pub fn at_severity(finding: &Finding, severity: Severity) -> Self {
        match (finding.profile().role, severity) {
            (FindingRole::Outage, Severity::Critical) => Self::EnsembleDown,
            (FindingRole::Deadlock, Severity::Critical) => Self::Deadlock,
            (_, Severity::Critical) => Self::Critical,
            (_, Severity::Warn) => Self::Warn,
            (_, Severity::Info) => Self::Info,
        }
    }
}
