//! The words that the causes at locks and at queues share.

use crate::fact::cause::{ClientLabel, InnerLock, Part, format_factor};
use crate::text::duration::format_short_duration;

impl Part {
    /// Chooses the form of a verb: `part.tense("holds", "held")`.
    pub(super) fn tense(self, present: &'static str, past: &'static str) -> &'static str {
        if self.has_ended { past } else { present }
    }

    /// Chooses the form of a verb whose subject has `count` members.
    pub(super) fn verb(self, count: usize, [one, many, past]: [&'static str; 3]) -> &'static str {
        self.tense(if count == 1 { one } else { many }, past)
    }

    /// Returns the sentence about the share with a space before it, or nothing.
    pub(super) fn share(self) -> String {
        let is = self.tense("is", "was");
        let sentence = |percent| format!(" That {is} {percent}% of the added load.");
        self.percent.map(sentence).unwrap_or_default()
    }
}

impl InnerLock {
    pub(super) fn text(&self) -> &str {
        self.0.as_ref().map_or("another lock", |path| path.as_str())
    }
}

/// Lists up to `limit` names, and counts the rest: `a and b`, or `a, b and 3 others`.
pub(super) fn listed(mut names: Vec<String>, limit: usize) -> String {
    if names.len() > limit {
        let others = names.split_off(limit - 1).len();
        names.push(format!("{others} others"));
    }

    let last = names.pop().unwrap_or_default();
    match names.is_empty() {
        true => last,
        false => format!("{} and {last}", names.join(", ")),
    }
}

pub(super) fn client_names<'a>(
    clients: impl IntoIterator<Item = &'a ClientLabel>,
    limit: usize,
) -> String {
    let names = clients.into_iter().map(|it| it.name.as_deref());
    let names = names.map(|name| name.unwrap_or("(masked)").to_owned());
    listed(names.collect(), limit)
}

pub(super) fn factor(before: u64, after: u64) -> String {
    format_factor(after as f64 / before.max(1) as f64)
}

/// Formats two durations, such as `1.2 s instead of 80 ms`.
pub(super) fn durations(before_ms: u64, after_ms: u64) -> String {
    let [before, after] = [before_ms, after_ms].map(format_short_duration);
    format!("{after} instead of {before}")
}

/// Formats two rates, such as `72 items a minute instead of 24`.
pub(super) fn rates(before_per_hour: u64, after_per_hour: u64, things: &str) -> String {
    let is_rare = |per_hour| (1..120).contains(&per_hour);
    let (divisor, unit) = match is_rare(before_per_hour) || is_rare(after_per_hour) {
        true => (1, "an hour"),
        false => (60, "a minute"),
    };
    let [before, after] =
        [before_per_hour, after_per_hour].map(|count| (count + divisor / 2) / divisor);
    format!("{after} {things} {unit} instead of {before}")
}
