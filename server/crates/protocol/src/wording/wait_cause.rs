//! The causes of waiting at a lock.

use crate::fact::wait_cause::{ClientLabel, InnerLock, WaitCause, format_factor};
use crate::fact::{Wording, counted};
use crate::text::duration::format_short_duration;

impl WaitCause {
    /// Returns the cause in a few words, without a full stop. If `has_ended` is set, a change is
    /// described in the past tense.
    pub fn headline(&self, has_ended: bool) -> String {
        let (holds, are) = match has_ended {
            true => ("held", "were"),
            false => ("holds", "are"),
        };

        match self {
            Self::SlowClient {
                client,
                before_ms,
                after_ms,
                ..
            } => format!(
                "{} {holds} it {} longer",
                client.subject(),
                factor(*before_ms, *after_ms)
            ),
            Self::LongerHolds {
                before_ms,
                after_ms,
            } => format!("All holds {are} {} longer", factor(*before_ms, *after_ms)),
            Self::MoreRequests {
                before_per_hour,
                after_per_hour,
            } => format!(
                "{} as many requests",
                factor(*before_per_hour, *after_per_hour)
            ),
            Self::AllLocksSlower { .. } => "Most locks slowed down together".to_owned(),
            Self::HotKey { percent, .. } => format!("One key has {percent}% of the waiting"),
            Self::NestedLock { lock, .. } => format!("Its holders wait for {}", lock.text()),
            Self::MainHolder { client, percent } => {
                format!("{} causes {percent}%", client.subject())
            }
            Self::Even { clients } => format!("{}, evenly", counted(*clients, "client")),
        }
    }
}

impl Wording for WaitCause {
    fn sentence(&self) -> String {
        let holds = |before_ms: &u64, after_ms: &u64| {
            let [before, after] = [*before_ms, *after_ms].map(format_short_duration);
            format!("{after} instead of {before}")
        };

        match self {
            Self::SlowClient {
                client,
                before_ms,
                after_ms,
                percent,
            } => {
                let share = match percent {
                    0 => String::new(),
                    _ => format!(", and causes {percent}% of the waiting"),
                };
                let holds = holds(before_ms, after_ms);
                format!("{} holds the lock for {holds}{share}.", client.subject())
            }
            Self::LongerHolds {
                before_ms,
                after_ms,
            } => format!(
                "A hold takes {}, including the handover. No single client explains that.",
                holds(before_ms, after_ms)
            ),
            Self::MoreRequests {
                before_per_hour,
                after_per_hour,
            } => {
                let (divisor, unit) = match before_per_hour {
                    ..600 => (1, "an hour"),
                    _ => (60, "a minute"),
                };
                let [before, after] =
                    [before_per_hour, after_per_hour].map(|count| (count + divisor / 2) / divisor);
                format!("There are {after} requests {unit} instead of {before}.")
            }
            Self::AllLocksSlower {
                before_ms,
                after_ms,
                locks,
            } => {
                let locks = match locks.counts {
                    Some((slower, busy)) => format!("Of {busy} busy locks, {slower}"),
                    None => "Most busy locks".to_owned(),
                };
                format!(
                    "{locks} slowed down together, for all their clients. Here a hold takes {}. Look for something that they \
                     share, such as ZooKeeper, a machine or a database.",
                    holds(before_ms, after_ms)
                )
            }
            Self::HotKey { key, percent } => {
                format!("{} has {percent}% of this family's waiting.", key.text())
            }
            Self::NestedLock { lock, percent } => format!(
                "The holders spend {percent}% of their time waiting for {}.",
                lock.text()
            ),
            Self::MainHolder { client, percent } => {
                format!("{} causes {percent}% of the waiting.", client.subject())
            }
            Self::Even { clients } => format!(
                "The waiting is spread over {}, and none stands out.",
                counted(*clients, "client")
            ),
        }
    }
}

impl ClientLabel {
    fn subject(&self) -> &str {
        self.name.as_deref().unwrap_or("(masked)")
    }
}

impl InnerLock {
    fn text(&self) -> &str {
        self.0.as_ref().map_or("another lock", |path| path.as_str())
    }
}

fn factor(before: u64, after: u64) -> String {
    format_factor(after as f64 / before.max(1) as f64)
}
