//! The causes of a backlog at a queue.

use super::cause::{client_names, durations, factor, listed, rates};
use crate::fact::backlog_cause::{BacklogCause, FieldValues};
use crate::fact::cause::Part;
use crate::fact::{Wording, counted};
use crate::text::duration::{format_duration_seconds, format_short_duration};
use crate::text::escape::escape_invisible;

const TAKE: [&str; 3] = ["takes", "take", "took"];

impl BacklogCause {
    /// Returns the cause in a few words, without a full stop.
    pub fn headline(&self) -> String {
        let values = self.values().map(|it| it.text(2));
        let with = values
            .as_ref()
            .map(|it| format!(" with {it}"))
            .unwrap_or_default();

        match *self {
            Self::MoreArrivals {
                before_per_hour: 0,
                part,
                ..
            } => {
                format!(
                    "Items{with} {} to arrive",
                    part.tense("have begun", "began")
                )
            }
            Self::MoreArrivals {
                before_per_hour,
                after_per_hour,
                part,
                ..
            } => {
                let factor = factor(before_per_hour, after_per_hour);
                format!(
                    "{factor} as many items{with} {}",
                    part.tense("arrive", "arrived")
                )
            }
            Self::Burst { items, .. } => format!("A burst of {}{with}", counted(items, "item")),
            Self::FewerConsumers {
                before,
                after,
                part,
            } => {
                let gone = before.saturating_sub(after);
                let left = part.verb(gone as usize, ["has left", "have left", "had left"]);
                format!("{gone} of {} {left}", counted(before, "consumer"))
            }
            Self::SlowConsumers {
                ref consumers,
                usual_ms,
                slow_ms,
                part,
            } => {
                let (takes, factor) = (part.verb(consumers.len(), TAKE), factor(usual_ms, slow_ms));
                format!("{} {takes} {factor} longer", client_names(consumers, 2))
            }
            Self::LongerAttempts {
                before_ms,
                after_ms,
                part,
            } => {
                let factor = factor(before_ms, after_ms);
                format!(
                    "All consumers {} {factor} longer",
                    part.tense("take", "took")
                )
            }
            Self::SlowItems {
                usual_ms,
                slow_ms,
                part,
                ..
            } => {
                let take = part.tense("take", "took");
                match values {
                    Some(_) => format!("Items{with} {take} {} longer", factor(usual_ms, slow_ms)),
                    None => format!("Some items {take} much longer"),
                }
            }
            Self::RepeatedWork { items, part, .. } => {
                let count = items.unwrap_or(0) as usize;
                let come = part.verb(count, ["comes", "come", "came"]);
                let items = items.map_or("Items".to_owned(), |it| counted(it, "item"));
                format!("{items}{with} {come} back")
            }
            Self::Starvation { part, .. } => {
                format!("Low priorities {}", part.tense("starve", "starved"))
            }
            Self::LockWaits { ref lock, part, .. } => {
                format!(
                    "Consumers {} for {}",
                    part.tense("wait", "waited"),
                    lock.text()
                )
            }
            Self::Listing { part, .. } => part
                .tense("It slows down as it grows", "It slowed down as it grew")
                .to_owned(),
            Self::FewerDepartures { part, .. } => {
                format!("Fewer items {}", part.tense("leave", "left"))
            }
            Self::MoreWaiting { part, .. } => {
                format!("The backlog {}", part.tense("has risen", "was higher"))
            }
        }
    }

    /// Returns what an operator can do about the cause.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::MoreArrivals { .. } => {
                "Slow down the producers of these items, or add consumers."
            }
            Self::Burst { .. } => {
                "Wait until the burst is worked off, or add consumers for a while."
            }
            Self::FewerConsumers { .. } => {
                "Find out why the consumers have left, and start them again."
            }
            Self::SlowConsumers { .. } => {
                "Check the logs and the hosts of the slow consumers, or restart them."
            }
            Self::LongerAttempts { .. } => {
                "Check the last deployment of the consumers, and the services that they share."
            }
            Self::SlowItems { .. } => {
                "Find out why these items are slow, or give them a queue of their own."
            }
            Self::RepeatedWork { .. } => "Find out from the consumers' logs why these items fail.",
            Self::Starvation { .. } => {
                "Add consumers, or give the less urgent items a queue of their own."
            }
            Self::LockWaits { .. } => {
                "Find out why that lock is slow. More consumers would only wait for it too."
            }
            Self::Listing { .. } => {
                "Shorten the queue, or let consumers take several items from each listing."
            }
            Self::FewerDepartures { .. } => {
                "Check whether the consumers are still running, and whether they are slow."
            }
            Self::MoreWaiting { .. } => "Add consumers, or slow down the producers.",
        }
    }
}

impl Wording for BacklogCause {
    #[expect(
        clippy::too_many_lines,
        reason = "a flat match: one text for each cause"
    )]
    fn sentence(&self) -> String {
        let part = self.part();
        let values = self.values().map(|it| it.text(4));
        let with = values
            .as_ref()
            .map(|it| format!(" with {it}"))
            .unwrap_or_default();

        let sentence = match *self {
            Self::MoreArrivals {
                before_per_hour,
                after_per_hour,
                ..
            } => {
                let rates = rates(before_per_hour, after_per_hour, &format!("items{with}"));
                format!("The queue {} {rates}.", part.tense("gets", "got"))
            }
            Self::Burst {
                items, within_ms, ..
            } => {
                let within = format_duration_seconds(within_ms);
                format!("About {items} more items{with} than usual arrived within {within}.")
            }
            Self::FewerConsumers { before, after, .. } => {
                let consumers = counted(after, "consumer");
                let take = part.verb(after as usize, TAKE);
                format!("{consumers} {take} items instead of {before}.")
            }
            Self::SlowConsumers {
                ref consumers,
                usual_ms,
                slow_ms,
                ..
            } => {
                let [usual, slow] = [usual_ms, slow_ms].map(format_short_duration);
                let names = client_names(consumers, 4);
                let takes = part.verb(consumers.len(), TAKE);
                format!("{names} {takes} {slow} for an attempt, and the other consumers {usual}.")
            }
            Self::LongerAttempts {
                before_ms,
                after_ms,
                ..
            } => {
                let takes = part.tense("takes", "took");
                let durations = durations(before_ms, after_ms);
                format!("Across all consumers, an attempt {takes} {durations}.")
            }
            Self::SlowItems {
                usual_ms, slow_ms, ..
            } => slow_items(values.as_deref(), usual_ms, slow_ms, part),
            Self::RepeatedWork { percent, .. } => {
                let headline = self.headline();
                let are = part.tense("are", "were");
                format!("{headline}, so {percent}% of the attempts {are} in vain.")
            }
            Self::Starvation {
                priority, items, ..
            } => {
                let take = part.tense("take", "took");
                let items = counted(items, "item");
                format!(
                    "Urgent items {take} the consumers' time, and left {items} with priority {priority} or a higher number waiting."
                )
            }
            Self::LockWaits {
                ref lock, percent, ..
            } => {
                let spend = part.tense("spend", "spent");
                let lock = lock.text();
                format!("The consumers {spend} {percent}% of their attempts waiting for {lock}.")
            }
            Self::Listing {
                short_depth,
                short_ms,
                long_depth,
                long_ms,
                ..
            } => {
                let [short, long] = [short_ms, long_ms].map(format_short_duration);
                let may = part.tense("may be", "may have been");
                format!(
                    "An item took {short} at a depth of {short_depth}, and {long} at {long_depth}. Consumers {may} listing all items each time."
                )
            }
            Self::FewerDepartures {
                before_per_hour,
                after_per_hour,
                ..
            } => {
                let take = part.tense("take", "took");
                let rates = rates(before_per_hour, after_per_hour, "items");
                let are = part.tense("are", "were");
                format!(
                    "Consumers {take} {rates}. The console cannot see whether they {are} slower or fewer."
                )
            }
            Self::MoreWaiting { before, after, .. } => {
                let rose = part.tense("has risen", "rose");
                let after = counted(after, "item");
                format!("The backlog {rose} from {before} to {after}. No single cause stands out.")
            }
        };
        sentence + &part.share()
    }
}

fn slow_items(values: Option<&str>, usual_ms: u64, slow_ms: u64, part: Part) -> String {
    let take = part.tense("take", "took");
    let [usual, slow] = [usual_ms, slow_ms].map(format_short_duration);

    match values {
        Some(values) => format!("Items with {values} {take} {slow}, and the other items {usual}."),
        None => format!(
            "Some items {take} much longer than the rest, which raises the mean of an attempt from {usual} to {slow}."
        ),
    }
}

impl FieldValues {
    /// Returns the field with up to `limit` values, such as ``type `delete` ``. Backticks and line
    /// breaks in a value are replaced, because they would end the code span.
    fn text(&self, limit: usize) -> String {
        let plain = |text: &str| {
            let text = escape_invisible(text).replace('`', "'");
            text.replace(['\n', '\r'], " ")
        };
        let values = self.values.iter().map(|it| format!("`{}`", plain(it)));

        match self.values.is_empty() {
            true => format!("{} (masked)", plain(&self.field)),
            false => format!("{} {}", plain(&self.field), listed(values.collect(), limit)),
        }
    }
}
