//! Identifies the findings of a lock that its timeline already makes visible.

use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::{Finding, FindingCode};

/// Whether the finding is about the duration of the present hold.
pub fn is_long_hold(finding: &Finding) -> bool {
    finding.profile().role == FindingRole::Hold
}

/// Whether the finding is about the duration of the longest wait.
pub fn is_long_wait(finding: &Finding) -> bool {
    finding.code() == FindingCode::WaitingLong
}
