//! Texts for the ranking of queues, and for the page of a slow queue.

use zooscope_protocol::history::backlog::{BacklogExplanation, QueueNeeds, RankedQueue};
use zooscope_protocol::{Queue, QueueState};

use super::{ChartTimes, capitalized, chart_span, many};

pub const PARTIAL_CONSUMERS: &str =
    "Consumers are missing for a part of this time. Only the queues furthest behind keep them.";

/// What will become of a queue's backlog if nothing changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook {
    EmptyIn { millis: u64 },
    Growing,
}

impl Outlook {
    /// Returns the outlook from the consumers' capacity, or else from the trend of the depth.
    /// `ranked` must end at the moment that the page shows.
    pub fn of(ranked: Option<&RankedQueue>, queue: &Queue) -> Option<Self> {
        let needs = ranked.filter(|it| it.is_behind).and_then(|it| it.needs);
        let by_capacity = needs.and_then(|needs| match needs.empty_in_ms {
            Some(millis) => Some(Self::EmptyIn { millis }),
            None => (needs.enough_consumers() > needs.consumers).then_some(Self::Growing),
        });

        by_capacity.or(match queue.empty_in_minutes {
            Some(minutes) => Some(Self::EmptyIn {
                millis: minutes * 60_000,
            }),
            None => (queue.state == Some(QueueState::FallingBehind)).then_some(Self::Growing),
        })
    }

    /// Returns the text for the column "Empty in".
    pub fn cell(self) -> String {
        match self {
            Self::EmptyIn { millis } => estimate(millis),
            Self::Growing => "growing".to_owned(),
        }
    }

    fn sentence(self) -> String {
        match self {
            Self::EmptyIn { millis } => format!("Empty in {}", estimate(millis)),
            Self::Growing => "Not catching up".to_owned(),
        }
    }
}

/// Formats an estimated time. It has no seconds, which would only seem exact.
fn estimate(millis: u64) -> String {
    match millis {
        ..60_000 => "<\u{202f}1\u{a0}min".to_owned(),
        60_000..120_000 => format!("{}\u{a0}min", (millis + 30_000) / 60_000),
        _ => chart_span(millis.cast_signed()),
    }
}

/// Returns the sentences below the headline of a slow queue.
pub fn backlog_sentences(explanation: &BacklogExplanation, times: ChartTimes) -> String {
    let period = match &explanation.change {
        Some(change) => times.of_change((change.since, change.until)),
        None => times.whole(),
    };
    let causes = Vec::from_iter(explanation.causes.iter().map(ToString::to_string));
    format!("{}: {}", capitalized(&period), causes.join(" "))
}

/// Returns what a slow queue has to work off, and what it needs for that. `ranked` must end at the
/// moment that the page shows.
pub fn backlog_facts(ranked: &RankedQueue, queue: &Queue) -> Vec<String> {
    let waiting = (ranked.waiting).map(|count| many(count.into(), "item waits", "items wait"));
    let outlook = Outlook::of(Some(ranked), queue).map(Outlook::sentence);

    // Idle consumers cannot be seen, so they are counted only while items wait for them.
    let needs = ranked.needs.filter(|_| ranked.is_behind);
    let lacking = needs.filter(|needs| needs.enough_consumers() > needs.consumers);
    let enough = lacking.map(|needs| {
        let consumers = many(needs.enough_consumers().into(), "consumer", "consumers");
        format!("{consumers} would keep up")
    });
    let facts = [waiting, outlook, enough, lacking.and_then(with_one_more)];
    facts.into_iter().flatten().collect()
}

/// Says how long the backlog would last with one consumer more than it takes to keep up.
fn with_one_more(needs: QueueNeeds) -> Option<String> {
    let count = needs.enough_consumers().saturating_add(1);
    let work_ms = needs.new_item_wait_ms? as f64 * f64::from(needs.consumers);
    let millis = work_ms / (f64::from(count) - needs.consumers_needed);
    Some(format!(
        "{count} would empty it in {}",
        estimate(millis as u64)
    ))
}

/// Returns a phrase such as `3 queues are behind`. `is_partial` says that there may be more.
pub fn queues_behind(count: usize, is_partial: bool, is_current: bool) -> String {
    let start = if is_partial { "At least " } else { "" };
    let queues = match is_current {
        true => many(count as u64, "queue is", "queues are"),
        false => many(count as u64, "queue was", "queues were"),
    };
    format!("{start}{queues} behind")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranked(consumers: u32, empty_in_ms: Option<u64>) -> RankedQueue {
        RankedQueue {
            is_behind: true,
            waiting: Some(223),
            needs: Some(QueueNeeds {
                new_item_wait_ms: Some(17 * 60_000),
                empty_in_ms,
                consumers,
                consumers_needed: 3.8,
            }),
            ..RankedQueue::default()
        }
    }

    #[test]
    fn facts_say_how_many_consumers_would_help() {
        assert_eq!(
            backlog_facts(&ranked(2, None), &Queue::default()),
            [
                "223 items wait",
                "Not catching up",
                "4 consumers would keep up",
                "5 would empty it in 28\u{a0}min"
            ]
        );
        assert_eq!(
            backlog_facts(&ranked(5, Some(100_000)), &Queue::default()),
            ["223 items wait", "Empty in 2\u{a0}min"]
        );
    }

    #[test]
    fn capacity_decides_before_the_trend() {
        let shrinking = Queue {
            empty_in_minutes: Some(4),
            ..Queue::default()
        };
        let outlook = |ranked| Outlook::of(ranked, &shrinking).map(Outlook::cell);

        let lacking = ranked(2, None);
        assert_eq!(outlook(Some(&lacking)).unwrap(), "growing");
        assert_eq!(outlook(None).unwrap(), "4\u{a0}min");
        assert_eq!(Outlook::of(None, &Queue::default()), None);
    }
}
