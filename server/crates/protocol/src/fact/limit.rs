//! The limits after which a duration counts as too long, and where these limits come from.
//!
//! Three durations have such limits: the *hold* of a lock, the *claim* of a consumer on an item,
//! and the *pause* of a queue, during which no item leaves although one is due. Unless a setting
//! states the limit, the console learns it from earlier durations.

use serde::{Deserialize, Serialize};

use crate::text::duration::{ParseDurationError, format_duration, parse_duration};

/// The durations after which a lock or queue gets a warning, and after which that warning can
/// become critical.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimeLimit {
    pub warn_ms: u64,
    /// The duration after which the problem can become critical. `None` if it never becomes
    /// critical.
    pub critical_ms: Option<u64>,
    pub basis: LimitBasis,
}

/// How the console has chosen the duration `warn_ms`, after which a hold, a claim or a pause causes
/// a warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LimitBasis {
    /// The limit is the default threshold, because too few durations have been observed.
    Default,
    /// The limit is the lowest one allowed, because the durations that the console has observed
    /// here are much shorter.
    Minimum,
    /// The limit is learned from the durations that ended without intervention in the last three
    /// days of use: it is twice the second-longest of them. All durations of one incident count as
    /// one, so a single incident cannot raise the limit.
    Ordinary,
    /// The limit is computed as for `ordinary`, but from the runs of a scheduled job that is due
    /// now.
    TimeOfDay,
    /// The limit is twice the mean hold time, as estimated from the stat of the lock's directory,
    /// which shows its age and how many contenders have come and gone.
    Estimate,
    /// The limit comes from a setting for the path.
    Stated,
    /// The limit is twenty times the mean of the last durations, because they vary widely. It
    /// applies while it is higher than the `ordinary` one.
    Spread,
}

/// A time limit that the console raises because of an incident. The long holds, claims or pauses of
/// that incident ended without intervention, as earlier ones did, so the console now considers them
/// normal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Lesson {
    /// The limit that is raised: `hold`, `claim` or `pause`.
    pub limit: Limit,
    /// The time until a warning, as it would be without this incident.
    pub earlier_warn_ms: u64,
    /// The time until a warning, once this incident is taken into account.
    pub warn_ms: u64,
    /// Whether the new limit applies only while a scheduled job is due.
    pub is_scheduled: bool,
    pub state: LessonState,
}

/// Whether the raised limit has taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LessonState {
    /// The limit rises only once there is evidence that the long duration was harmless: the same
    /// holder takes the lock again, or the consumers catch up.
    Unconfirmed,
    /// The limit rises when the incident is over. For that, a hold, claim or pause of usual length
    /// must follow, and then up to ten minutes must pass without one that exceeds the limit.
    Pending,
    Learned,
    /// An operator has marked the incident as a real fault, so the incident does not raise the
    /// limit.
    Forgotten,
}

/// A kind of limit that can be set for a lock or queue. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    Hold,
    Claim,
    Pause,
    Depth,
    Wait,
    /// The percentage of a lock's attempts that may wait and then give up.
    GiveUps,
}

impl Limit {
    pub const ALL: [Self; 6] = [
        Self::Hold,
        Self::Claim,
        Self::Pause,
        Self::Depth,
        Self::Wait,
        Self::GiveUps,
    ];
    /// The longest time limit that an operator may set, in seconds. Only an administrator may set a
    /// longer one.
    pub const MAX_OPERATOR_S: u32 = 86_400;

    /// Returns the name of this limit's field in a setting.
    pub fn key(self) -> &'static str {
        match self {
            Self::Hold => "hold_s",
            Self::Claim => "claim_s",
            Self::Pause => "pause_s",
            Self::Depth => "max_depth",
            Self::Wait => "wait_s",
            Self::GiveUps => "give_up_percent",
        }
    }

    pub fn is_time(self) -> bool {
        !matches!(self, Self::Depth | Self::GiveUps)
    }

    /// Returns whether the limit applies to locks. All other limits apply to queues.
    pub fn is_of_lock(self) -> bool {
        matches!(self, Self::Hold | Self::GiveUps)
    }

    /// Formats a value of this limit without rounding, such as `500 items`, `30%` or `20 minutes`.
    /// [`Self::parse`] reads this format.
    pub fn format(self, value: u32) -> String {
        const UNITS: [(u32, &str); 3] = [(86_400, "day"), (3_600, "hour"), (60, "minute")];

        let whole_unit = UNITS
            .into_iter()
            .find(|(size, _)| value > 0 && value.is_multiple_of(*size));
        let (size, unit) = match self {
            Self::GiveUps => return format!("{value}%"),
            Self::Depth => (1, "item"),
            _ => whole_unit.unwrap_or((1, "second")),
        };
        let plural = if value == size { "" } else { "s" };
        format!("{} {unit}{plural}", value / size)
    }

    /// Parses a value of this limit.
    ///
    /// # Errors
    /// If the text is invalid, the error tells the user what to write instead.
    pub fn parse(self, text: &str) -> Result<u32, &'static str> {
        let text = text.trim();
        if self == Self::GiveUps {
            let number = text.trim_end_matches('%').trim().parse().ok();
            return number
                .filter(|percent| (1..=100).contains(percent))
                .ok_or("write a percentage from 1 to 100, such as 30%");
        }
        if self == Self::Depth {
            let text = text.to_lowercase();
            let number = text
                .strip_suffix("items")
                .or(text.strip_suffix("item"))
                .unwrap_or(&text);
            return number
                .trim()
                .parse()
                .map_err(|_| "write a number of items, such as 500");
        }

        let time = match parse_duration(text) {
            Err(ParseDurationError::Ambiguous) => return Err(ParseDurationError::AMBIGUOUS),
            time => time.ok(),
        };
        let time = time.filter(|time| !time.is_zero() && time.subsec_nanos() == 0);
        time.and_then(|time| u32::try_from(time.as_secs()).ok())
            .ok_or("write a time in whole seconds or more, such as 90s or 20 minutes")
    }

    /// Proposes a limit for an observed value: twice that value, rounded up to a round number.
    pub fn proposal(self, seen: u32) -> u32 {
        let twice = seen.clamp(1, u32::MAX / 4) * 2;
        let step = match (self, twice) {
            (Self::GiveUps, _) => return twice.next_multiple_of(5).clamp(10, 100),
            (Self::Depth, _) => 10_u32.pow(twice.ilog10().saturating_sub(1)),
            (_, ..120) => 1,
            (_, 120..21_600) => 60,
            _ => 3_600,
        };
        twice.next_multiple_of(step)
    }
}

impl Lesson {
    /// Returns one sentence that states the new limit and the old one.
    pub fn sentence(&self) -> String {
        let subject = match self.limit {
            Limit::Claim => "a claim",
            Limit::Pause => "a pause",
            Limit::Hold | Limit::Depth | Limit::Wait | Limit::GiveUps => "a hold",
        };
        let new = format_duration(self.warn_ms);
        let old = format_duration(self.earlier_warn_ms);
        let when = match self.is_scheduled {
            true => " whenever this job is due",
            false => "",
        };
        let change = format!("from {old} to {new}{when}");

        match (self.state, self.limit) {
            (LessonState::Unconfirmed, Limit::Pause) => format!(
                "If the consumers catch up, the console will learn from this incident, and raise the limit for {subject} {change}."
            ),
            (LessonState::Unconfirmed, _) => format!(
                "If the holder takes another turn, the console will learn from this incident, and raise the limit for {subject} {change}."
            ),
            (LessonState::Pending, _) => format!(
                "Once work goes on as usual, the console will learn from this incident, and raise the limit for {subject} {change}."
            ),
            (LessonState::Learned, _) => format!(
                "The console has learned from this incident, and raised the limit for {subject} {change}."
            ),
            (LessonState::Forgotten, _) => format!(
                "This incident was marked as a fault, so it no longer raises the limit for {subject} {change}."
            ),
        }
    }
}

impl TimeLimit {
    /// Returns two sentences that state the limit and where it comes from. `subject` starts the
    /// first sentence, for example `A claim`.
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
                format!("On two recent occasions, one took {ordinary} or more and ended by itself.")
            }
            LimitBasis::TimeOfDay => {
                format!("A scheduled job is due around this time, and it takes up to {ordinary}.")
            }
            LimitBasis::Spread => {
                "Their times vary widely, so the limit leaves room for longer ones.".to_owned()
            }
            LimitBasis::Stated => "A setting says so.".to_owned(),
            LimitBasis::Estimate => {
                format!("By the counters of its directory, one takes up to {ordinary} on average.")
            }
        };
        format!("{subject} is a warning after {warn}, and {critical}. {reason}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_limit_is_read_back() {
        for limit in Limit::ALL {
            for value in [1, 59, 60, 90, 3_600, 5_400, 86_400, u32::MAX] {
                let is_valid = limit != Limit::GiveUps || value <= 100;
                assert_eq!(
                    limit.parse(&limit.format(value)).ok(),
                    is_valid.then_some(value)
                );
            }
        }

        assert_eq!(Limit::Hold.parse(" 20 Min "), Ok(1_200));
        assert_eq!(Limit::Hold.parse("20M"), Err(ParseDurationError::AMBIGUOUS));
        for text in ["", "20", "-1s", "0s", "1500ms", "soon", "999 years"] {
            assert!(Limit::Hold.parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn proposal_is_twice_the_value_rounded_up() {
        let times = [0, 35, 80, 600, 11_000].map(|seconds| Limit::Hold.proposal(seconds));
        assert_eq!(times, [2, 70, 180, 1_200, 25_200]);
        assert_eq!(
            [3, 74, 1_234].map(|items| Limit::Depth.proposal(items)),
            [6, 150, 2_500]
        );
    }
}
