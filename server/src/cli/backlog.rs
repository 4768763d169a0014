//! The text of `zooscope backlog`. An attempt is the time for which a consumer has claimed an item.

use zooscope_protocol::history::backlog::{
    BacklogChange, BacklogExplanation, BacklogProfile, QueueLoad, QueueNeeds, RankedQueue,
    UNSEEN_CONSUMERS,
};
use zooscope_protocol::history::queue::{
    ConsumerFigures, InnerLockFigures, PriorityFigures, QueueDetailFigures, QueueFigures,
};
use zooscope_protocol::text::duration::{format_duration, format_short_duration};
use zooscope_protocol::{QueueKind, Timestamp};

use super::figures::{self, Change, average, gaps_remark, per_minute, percentiles, rate};
use super::table::{cell, table};
use super::terminal::paragraph;

/// `limit` is the maximum number of consumers.
pub(super) fn report(profile: &BacklogProfile, limit: usize) -> String {
    let period = format!("From {:#} to {:#}", profile.from, profile.to);

    let parts = match (&profile.path, profile.queues.first()) {
        (Some(_), Some(queue)) => queue_report(profile, queue, &period, limit),
        (Some(path), None) => vec![paragraph(&format!(
            "{period}, the console recorded no queue at {path}. `zooscope queues` lists the queues."
        ))],
        (None, _) => ranking_report(profile, &period),
    };
    parts.join("\n")
}

fn ranking_report(profile: &BacklogProfile, period: &str) -> Vec<String> {
    let summary = match (profile.queues.len(), profile.other_queues) {
        (0, 0) => "the console recorded no queue".to_owned(),
        (0, _) => "no item was seen waiting in a queue".to_owned(),
        (_, 0) => "items waited longest in these queues".to_owned(),
        (listed, others) => {
            let all = listed + others as usize;
            format!("items waited longest in {listed} of {all} queues")
        }
    };

    let mut parts = vec![paragraph(&format!("{period}, {summary}."))];
    if !profile.queues.is_empty() {
        parts.push(ranking(&profile.queues));
    }
    if !profile.gaps.is_empty() {
        parts.push(paragraph(
            "This time has gaps. The averages leave them out.",
        ));
    }
    parts
}

fn ranking(queues: &[RankedQueue]) -> String {
    let row = |queue: &RankedQueue| {
        let figures = &queue.figures;
        let rate_of = |count: u64| rate(per_minute(count, figures.recorded_ms));
        let needs = queue.needs.filter(|_| queue.waiting != Some(0));
        let empty_in_ms = needs.and_then(|needs| needs.empty_in_ms);
        [
            cell(&queue.path),
            cell(queue.behind_ms.map(format_short_duration)),
            cell(queue.waiting),
            cell(figures.arrived.map(rate_of)),
            cell(figures.finished.map(rate_of)),
            cell(empty_in_ms.map(format_duration)),
            cell(queue.explanation.as_ref().map(|it| &it.headline)),
        ]
    };

    let headings = [
        "QUEUE",
        "BEHIND",
        "WAITING",
        "ARRIVED",
        "FINISHED",
        "EMPTY IN",
        "MAIN CAUSE",
    ];
    table(headings, queues.iter().map(row))
}

fn queue_report(
    profile: &BacklogProfile,
    queue: &RankedQueue,
    period: &str,
    limit: usize,
) -> Vec<String> {
    let figures = &queue.figures;
    if queue.kind == Some(QueueKind::DeadLetter) {
        let path = &queue.path;
        return vec![paragraph(&format!(
            "{path} has dead letters, which wait for no consumer. `zooscope items` lists them."
        ))];
    }

    let mut parts = vec![paragraph(&format!("{period}, {}", summary(queue)))];

    if let Some(explanation) = &queue.explanation {
        parts.push(explain(explanation, profile.from));
        parts.extend(explanation.change.as_ref().map(comparison));
    }
    if let Some(needs) = &queue.needs {
        parts.push(paragraph(&describe_needs(needs, queue.waiting)));
    }

    parts.push(totals(figures));
    if let Some(details) = &figures.details {
        parts.extend(detail_tables(details, limit));
    }

    let remarks = remarks(profile, queue);
    parts.extend(remarks.iter().map(|remark| paragraph(remark)));
    parts
}

fn summary(queue: &RankedQueue) -> String {
    let path = &queue.path;
    let wait = match queue.behind_ms.map(format_short_duration) {
        Some(wait) => format!("the items of {path} waited {wait} on average."),
        None => format!("the waits of the items of {path} are unknown."),
    };

    match queue.waiting {
        None => wait,
        Some(0) => format!("{wait} No item was waiting at the end."),
        Some(1) => format!("{wait} One item was still waiting at the end."),
        Some(count) => format!("{wait} {count} items were still waiting at the end."),
    }
}

fn explain(explanation: &BacklogExplanation, from: Timestamp) -> String {
    let (causes, advice) = (&explanation.causes, &explanation.advice);
    let change = explanation.change.as_ref().map(period);
    figures::explanation(&explanation.headline, causes, advice, change, from)
}

fn period(change: &BacklogChange) -> Change {
    Change {
        since: change.since,
        until: change.until,
    }
}

fn comparison(change: &BacklogChange) -> String {
    let row = |(name, load): (&str, QueueLoad)| {
        [
            name.to_owned(),
            rate(load.arrived_per_minute),
            rate(load.finished_per_minute),
            average(load.waiting),
            cell(load.consumers),
            cell(load.attempts_per_item.map(average)),
            cell(load.attempt_ms.map(format_short_duration)),
        ]
    };

    let labels = period(change).labels().into_iter();
    let headings = [
        "TIME",
        "ARRIVED",
        "FINISHED",
        "WAITING",
        "CONSUMERS",
        "ATTEMPTS/ITEM",
        "MEAN ATTEMPT",
    ];
    table(headings, labels.zip([change.before, change.after]).map(row))
}

fn describe_needs(needs: &QueueNeeds, waiting: Option<u32>) -> String {
    let mut sentences = Vec::new();
    sentences.extend(needs.new_item_wait_ms.map(|millis| match millis {
        0 => "No item is ahead of a new one.".to_owned(),
        _ => format!(
            "A new item will wait about {}.",
            format_short_duration(millis)
        ),
    }));

    if waiting != Some(0) {
        sentences.push(match needs.empty_in_ms.map(format_duration) {
            Some(time) => format!("The queue will be empty in about {time}."),
            None => "The queue is not clearly catching up.".to_owned(),
        });
    }

    let enough = needs.enough_consumers();
    let noun = if enough == 1 { "consumer" } else { "consumers" };

    // Idle consumers cannot be seen, so there may be more of them while no item waits.
    let present = match waiting {
        Some(0) => String::new(),
        _ => format!(", and has {}", needs.consumers),
    };
    sentences.push(format!("It needs {enough} {noun} to keep up{present}."));
    sentences.join(" ")
}

fn totals(figures: &QueueFigures) -> String {
    let details = figures.details.as_ref();
    let row = [
        cell(figures.arrived),
        cell(figures.finished),
        cell(figures.returned),
        cell(figures.max_depth),
        percentiles(details.and_then(|it| it.waited)),
        percentiles(details.and_then(|it| it.attempted)),
    ];

    let headings = [
        "ARRIVED",
        "FINISHED",
        "RETURNED",
        "MAX DEPTH",
        "WAIT P50/P95",
        "ATTEMPT P50/P95",
    ];
    table(headings, [row].into_iter())
}

fn detail_tables(details: &QueueDetailFigures, limit: usize) -> Vec<String> {
    let mut tables = Vec::new();

    if !details.consumers.is_empty() {
        let rows = details.consumers.iter().take(limit).map(consumer_row);
        tables.push(table(
            ["CONSUMER", "ATTEMPTS", "MEAN ATTEMPT", "BUSY"],
            rows,
        ));
    }
    if details.consumers.len() > limit {
        let count = details.consumers.len();
        tables.push(paragraph(&format!(
            "The list has the busiest {limit} of {count} consumers. --limit shows more."
        )));
    }

    if details.priorities.len() > 1 {
        let rows = details.priorities.iter().map(priority_row);
        tables.push(table(["PRIORITY", "TAKEN", "MEAN WAIT UNTIL TAKEN"], rows));
    }
    if !details.inner_locks.is_empty() {
        let rows = details.inner_locks.iter().map(lock_row);
        tables.push(table(["LOCK IN ATTEMPTS", "TURNS", "WAITED", "HELD"], rows));
    }
    tables
}

fn consumer_row(consumer: &ConsumerFigures) -> [String; 4] {
    let attempts = consumer.attempts;
    [
        cell(&consumer.name),
        cell(attempts.count),
        cell(attempts.mean_ms.map(format_short_duration)),
        format_short_duration(attempts.busy_ms),
    ]
}

fn priority_row(figures: &PriorityFigures) -> [String; 3] {
    let wait = format_short_duration(figures.mean_wait_ms);
    [cell(figures.priority), cell(figures.count), wait]
}

fn lock_row(figures: &InnerLockFigures) -> [String; 4] {
    let [waited, held] = [figures.waited_ms, figures.held_ms].map(format_short_duration);
    [cell(&figures.lock), cell(figures.turns), waited, held]
}

fn remarks(profile: &BacklogProfile, queue: &RankedQueue) -> Vec<String> {
    let figures = &queue.figures;
    let mut remarks = Vec::new();

    if !queue.has_claims {
        remarks.push(UNSEEN_CONSUMERS.to_owned());
    }
    if let Some(lock) = queue.explanation.as_ref().and_then(|it| it.lock.as_ref()) {
        remarks.push(format!(
            "`zooscope contention` explains the waiting at {lock}."
        ));
    }

    let detailed_ms = figures.details.as_ref().map_or(0, |it| it.recorded_ms);
    if queue.has_claims && detailed_ms < figures.recorded_ms {
        remarks.push(
            "The consumers and percentiles lack a part of this time. With many queues, only those furthest behind keep them."
                .to_owned(),
        );
    }
    if !profile.gaps.is_empty() {
        remarks.push(gaps_remark(figures.recorded_ms));
    }
    remarks
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::access::redact::{Masks, Redact as _};
    use zooscope_protocol::fact::backlog_cause::{BacklogCause, FieldValues};
    use zooscope_protocol::fact::cause::Part;
    use zooscope_protocol::{PathPattern, ZnodePath};

    use super::*;

    /// Returns the profile of a queue whose slow items have an escape sequence in their type.
    fn slow_items() -> BacklogProfile {
        let path = ZnodePath::parse("/jobs").unwrap();
        let cause = BacklogCause::SlowItems {
            values: Some(FieldValues {
                queue: path.clone(),
                field: "type".to_owned(),
                values: vec!["\x1b[2Jdelete".to_owned()],
            }),
            usual_ms: 100,
            slow_ms: 600,
            part: Part::default(),
        };
        let change = BacklogChange {
            since: Timestamp(1_000),
            until: None,
            before: QueueLoad::default(),
            after: QueueLoad::default(),
        };

        BacklogProfile {
            path: Some(path.clone()),
            queues: vec![RankedQueue {
                path,
                kind: Some(QueueKind::Locking),
                behind_ms: Some(42_000),
                waiting: Some(90),
                has_claims: true,
                explanation: BacklogExplanation::new(vec![cause], Some(change)),
                needs: Some(QueueNeeds {
                    new_item_wait_ms: Some(30_000),
                    empty_in_ms: None,
                    consumers: 3,
                    consumers_needed: 4.2,
                }),
                ..RankedQueue::default()
            }],
            ..BacklogProfile::default()
        }
    }

    #[test]
    fn report_has_the_cause_and_the_needs_but_no_escapes() {
        let mut profile = slow_items();
        let one = report(&profile, 20);
        profile.path = None;
        let all = report(&profile, 20);

        for text in [&one, &all] {
            assert!(
                text.contains("[2Jdelete") && !text.contains("\x1b[2J"),
                "{text}"
            );
        }
        let words = Vec::from_iter(one.split_whitespace()).join(" ");
        for expected in [
            "90 items were still waiting",
            "What to do: Find out why these items are slow",
            "before 0.0/min",
            "will wait about 30 s. The queue is not clearly catching up.",
            "It needs 5 consumers to keep up, and has 3.",
        ] {
            assert!(words.contains(expected), "{expected}: {one}");
        }
    }

    #[test]
    fn empty_queue_has_no_forecast_and_no_count_of_idle_consumers() {
        let mut profile = slow_items();
        let queue = &mut profile.queues[0];
        queue.waiting = Some(0);
        queue.needs.as_mut().unwrap().empty_in_ms = Some(0);

        let one = report(&profile, 20);
        assert!(one.contains("It needs 5 consumers to keep up."), "{one}");
        let all = ranking(&profile.queues);
        assert!(!all.contains(&format_duration(0)), "{all}");
    }

    #[test]
    fn masked_value_leaves_the_headline_and_the_sentence() {
        let mut profile = slow_items();
        profile.redact(&Masks(vec![PathPattern::parse("/jobs/**").unwrap()]));

        let json = serde_json::to_string(&profile).unwrap();
        assert!(
            json.contains("(masked)") && !json.contains("delete"),
            "{json}"
        );
    }
}
