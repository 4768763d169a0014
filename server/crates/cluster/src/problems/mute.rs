//! Decides which problems of a lock, queue or server a mute covers.

use serde::{Deserialize, Serialize};
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::{Finding, FindingCode};

/// The problem as the operator saw it when they muted it. The mute covers these types however bad
/// they get, and other types only if they are no worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MuteScope {
    /// The type of the problem's cause.
    pub code: FindingCode,
    /// The type of the symptom that explained the problem's severity.
    symptom: Option<FindingCode>,
    level: HarmLevel,
}

impl MuteScope {
    pub(super) fn new(cause: &Finding, symptom: Option<&Finding>, level: HarmLevel) -> Self {
        Self {
            code: cause.code(),
            symptom: symptom.map(Finding::code),
            level,
        }
    }

    pub(super) fn covers(self, problem: Self) -> bool {
        let is_muted = |code: FindingCode| code == self.code || Some(code) == self.symptom;
        problem.level <= self.level
            || is_muted(problem.code) && problem.symptom.is_none_or(is_muted)
    }
}
