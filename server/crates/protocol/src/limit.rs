//! When a hold, a claim or a pause has taken too long, and why.

use serde::{Deserialize, Serialize};

use crate::duration::format_duration;

/// The durations from which a lock or queue has a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimeLimit {
    pub warn_ms: u64,
    /// `None` if it is never critical.
    pub critical_ms: Option<u64>,
    pub basis: LimitBasis,
}

/// Where the time of a warning comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LimitBasis {
    /// A threshold, because too few durations are known.
    Default,
    /// The lowest limit, because the ordinary durations are short.
    Minimum,
    /// Twice the second-longest duration of the last 28 days that ended by itself.
    Ordinary,
    /// The same, but such durations occur only around this time of day.
    TimeOfDay,
    /// Twice the mean hold by the counters of the lock's directory.
    Estimate,
}

impl TimeLimit {
    /// Two sentences. `subject` begins the first, as in `A claim`.
    pub fn explanation(&self, subject: &str) -> String {
        let warn = format_duration(self.warn_ms);
        let critical = match self.critical_ms {
            Some(millis) => format!("can be critical after {}", format_duration(millis)),
            None => "never critical".to_owned(),
        };

        let ordinary = format_duration(self.warn_ms / 2);
        let reason = match self.basis {
            LimitBasis::Default => {
                "That is the default, because the console has seen too few of them.".to_owned()
            }
            LimitBasis::Minimum => {
                "That is the minimum, because they are ordinarily much shorter.".to_owned()
            }
            LimitBasis::Ordinary => {
                format!("In the last 28 days, two took {ordinary} or more and ended by themselves.")
            }
            LimitBasis::TimeOfDay => format!(
                "Around this time of day, two took {ordinary} or more and ended by themselves."
            ),
            LimitBasis::Estimate => {
                format!("By the counters of its directory, one takes up to {ordinary} on average.")
            }
        };
        format!("{subject} is a warning after {warn}, and {critical}. {reason}")
    }
}
