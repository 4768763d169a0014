//! The texts of the list of queues.

use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::stream::view::QueueTotals;
use zooscope_protocol::text::duration::{Bound, Elapsed, format_usual_claim};
use zooscope_protocol::{FindingCode, Queue, QueueKind, QueueState};

use super::{capitalized, many, queue_kind, queue_state};
use crate::format::format_rate;

/// The line below the state of a queue. It consists of two texts with a running duration between
/// them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueRowDetail {
    pub before: String,
    pub elapsed: Option<Elapsed>,
    pub after: String,
}

/// Returns the headline of the list in two parts. The first part is shown in the colour of the
/// problem, and is empty if there is no problem.
pub fn queues_headline(totals: &QueueTotals, is_filtered: bool) -> (String, String) {
    if totals.with_problem == 0 {
        let sentence = match is_filtered {
            true => "No problems detected in the matching queues",
            false => "No queue problems detected",
        };
        return (String::new(), sentence.to_owned());
    }

    let alike = totals.in_worst_state;
    let (count, singular, plural) = match totals.worst_state {
        Some(QueueState::Stuck) => (alike, "queue is stuck", "queues are stuck"),
        Some(QueueState::PoisonItem) => (
            alike,
            "queue has a poison item",
            "queues have a poison item",
        ),
        Some(QueueState::Stopped) => (alike, "queue has stopped", "queues have stopped"),
        Some(QueueState::FallingBehind) => (
            alike,
            "queue is falling behind",
            "queues are falling behind",
        ),
        _ => (
            totals.with_problem,
            "queue needs a look",
            "queues need a look",
        ),
    };

    let rest = match totals.with_problem.saturating_sub(count) {
        0 => String::new(),
        more => format!(
            ", and {} a look",
            many(more.into(), "more needs", "more need")
        ),
    };
    (many(count.into(), singular, plural), rest)
}

/// The state of a queue, with the name of a stuck consumer.
pub fn queue_row_state(queue: &Queue, problem: Option<&ProblemRow>) -> String {
    let stuck = problem.filter(|problem| problem.finding.code() == FindingCode::TakenLong);

    match stuck.and_then(|problem| problem.blocker.as_ref()) {
        Some(consumer) => format!("{consumer} is stuck"),
        None if queue.kind == QueueKind::DeadLetter => "Set aside".to_owned(),
        None => queue_state(queue),
    }
}

pub fn queue_row_detail(queue: &Queue, problem: Option<&ProblemRow>) -> QueueRowDetail {
    if let Some(detail) = problem.and_then(|problem| problem_detail(queue, problem)) {
        return detail;
    }

    // The duration is only a lower bound, because the consumers may have stopped before the console
    // started.
    if let (Some(QueueState::Stopped | QueueState::NotKnownYet), Some(since)) =
        (queue.state, queue.stalled_since)
    {
        return QueueRowDetail {
            before: "Nothing out for ".to_owned(),
            elapsed: Some(Elapsed::running(since, Bound::AtLeast)),
            after: String::new(),
        };
    }

    let worst = queue.findings.iter().max_by_key(|finding| finding.severity);
    let fault = worst
        .filter(|_| queue.has_problem())
        .map(|finding| finding.code().title());
    let surplus = queue
        .in_rate
        .zip(queue.out_rate)
        .map(|(added, removed)| added - removed);
    let growth = surplus
        .filter(|surplus| *surplus > 0.0 && queue.state == Some(QueueState::FallingBehind))
        .map(|surplus| format!("Growing by {} a minute", items_per_minute(Some(surplus))));
    let known = fault
        .or(growth)
        // The time until the queue is empty has a column of its own.
        .or_else(|| {
            queue
                .state_detail()
                .filter(|_| queue.empty_in_minutes.is_none())
        })
        .or_else(|| queue.application.clone());

    QueueRowDetail {
        before: known.unwrap_or_else(|| capitalized(queue_kind(queue.kind))),
        ..QueueRowDetail::default()
    }
}

fn problem_detail(queue: &Queue, problem: &ProblemRow) -> Option<QueueRowDetail> {
    let lasting = |before: &str, after: String| {
        Some(QueueRowDetail {
            before: before.to_owned(),
            elapsed: Some(Elapsed::running(problem.began?, Bound::Exact)),
            after,
        })
    };

    match (problem.finding.code(), problem.summary.headline.as_slice()) {
        (FindingCode::TakenLong, _) => {
            let usual = queue.usual_claim_ms.map(format_usual_claim);
            let usual = usual.map(|usual| format!("; an item typically takes {usual}"));
            lasting("For ", usual.unwrap_or_default())
        }
        (FindingCode::PoisonLoop, _) => lasting("An item has been returning for ", String::new()),
        (FindingCode::QueueGrows, [Phrase::Text(growth)]) => Some(QueueRowDetail {
            before: growth.clone(),
            ..QueueRowDetail::default()
        }),
        _ => None,
    }
}

/// Converts a rate per second to items per minute, and formats it without the unit.
pub fn items_per_minute(per_second: Option<f64>) -> String {
    format_rate(per_second.map(|rate| rate * 60.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_names_the_worst_state_and_counts_the_rest() {
        let headline = |with_problem, state, in_worst_state| {
            let totals = QueueTotals {
                with_problem,
                worst_state: state,
                in_worst_state,
            };
            let (subject, rest) = queues_headline(&totals, false);
            format!("{subject}|{rest}")
        };

        assert_eq!(headline(0, None, 0), "|No queue problems detected");
        assert_eq!(
            headline(2, Some(QueueState::Stopped), 2),
            "2 queues have stopped|"
        );
        assert_eq!(
            headline(3, Some(QueueState::Stuck), 1),
            "1 queue is stuck|, and 2 more need a look"
        );
        assert_eq!(
            headline(2, Some(QueueState::KeepingUp), 1),
            "2 queues need a look|"
        );
    }
}
