//! How gently a job moves the items of a queue.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The limits of a job on items. Without any, the job processes all items as fast as it can.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Pace {
    /// The most items that the job processes. It takes the first ones.
    #[serde(default)]
    pub limit: Option<NonZeroU32>,
    /// The most items that the job processes in a second.
    #[serde(default)]
    pub per_second: Option<Rate>,
    /// The job waits while the queue has this many waiting items or more. Only for `replay`.
    #[serde(default)]
    pub while_below: Option<NonZeroU32>,
}

/// Items per second, from 0.001 to 10,000.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(with = "f64"))]
#[serde(try_from = "f64", into = "f64")]
pub struct Rate {
    thousandths: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("write the items per second as a number from 0.001 to 10000, such as `5` or `0.5`")]
pub struct InvalidRate;

impl Pace {
    /// How long a slow job may run.
    pub const MAX_HOURS: u64 = 24;
    /// The least time between two transactions of a slow job.
    pub const MIN_INTERVAL_MS: u64 = 1_000;

    /// Whether the job waits between its transactions.
    pub fn is_slow(&self) -> bool {
        self.per_second.is_some() || self.while_below.is_some()
    }

    pub fn is_unlimited(&self) -> bool {
        *self == Self::default()
    }
}

impl Rate {
    /// Returns the time that this many items take, in milliseconds.
    pub fn millis_for(self, items: u64) -> u64 {
        items
            .saturating_mul(1_000_000)
            .div_ceil(self.thousandths.into())
    }
}

impl TryFrom<f64> for Rate {
    type Error = InvalidRate;

    fn try_from(per_second: f64) -> Result<Self, InvalidRate> {
        let thousandths = (per_second * 1_000.0).round() as u32;
        let is_valid = (0.001..=10_000.0).contains(&per_second);
        is_valid.then_some(Self { thousandths }).ok_or(InvalidRate)
    }
}

impl From<Rate> for f64 {
    fn from(rate: Rate) -> Self {
        Self::from(rate.thousandths) / 1_000.0
    }
}

impl FromStr for Rate {
    type Err = InvalidRate;

    fn from_str(text: &str) -> Result<Self, InvalidRate> {
        let per_second: f64 = text.trim().parse().map_err(|_| InvalidRate)?;
        per_second.try_into()
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f64::from(*self).fmt(f)
    }
}
