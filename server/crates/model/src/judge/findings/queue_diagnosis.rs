//! Adds the latest explanation of a queue to its findings: the cause, the number of items, and the
//! beginning.

use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::finding::diagnosis::QueueDiagnosis;
use zooscope_protocol::finding::queues::QueueGrows;
use zooscope_protocol::history::backlog::BacklogChange;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::recognize::recipes::DetectedQueue;
use crate::state::ClusterState;

/// Completes the fact about a growing queue, which has been measured from the queue's samples.
///
/// The first of those samples may be minutes older than the growth, so the period of the change
/// replaces theirs. A change after `latest_start` came on top of the growth, and is not its
/// beginning. Such a beginning could also make the incident look as if it had recurred.
pub(super) fn explain_growth(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
    latest_start: Timestamp,
    fact: &mut QueueGrows,
) {
    let Some(explained) = state.explanations().queues.get(path) else {
        return;
    };
    let explanation = state.explanations().of_queue(path, fact.since);

    fact.diagnosis = QueueDiagnosis {
        items: explained.waiting,
        cause: explanation.and_then(|it| it.causes.first()?.fact().cloned()),
        enough_consumers: (explained.needs)
            .filter(|needs| needs.enough_consumers() > needs.consumers)
            .map(|needs| needs.enough_consumers()),
        sources: sources(path, queue),
    };

    let change = explanation.and_then(|it| it.change.as_ref());
    if let Some(change) = change.filter(|change| change.since <= latest_start) {
        measure_change(change, explained.at, fact);
    }
}

/// Takes the period and the counts from a change, if the queue has grown during it.
fn measure_change(change: &BacklogChange, explained_at: Timestamp, fact: &mut QueueGrows) {
    let until = change.until.unwrap_or(explained_at);
    let minutes = change.since.millis_until(until) as f64 / 60_000.0;
    let added = (change.after.arrived_per_minute * minutes).round() as u32;
    let removed = (change.after.finished_per_minute * minutes).round() as u32;

    if added > removed {
        fact.since = change.since;
        fact.until = until;
        fact.added = added;
        fact.removed = removed;
    }
}

/// Returns the diagnosis of a queue with `count` poison items, and the time at which items began to
/// come back. `since` is the first return of the oldest of them.
pub(super) fn explain_returns(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
    count: u32,
    since: Timestamp,
) -> (QueueDiagnosis, Timestamp) {
    let mut diagnosis = QueueDiagnosis {
        items: Some(count),
        sources: sources(path, queue),
        ..QueueDiagnosis::default()
    };
    let Some(explanation) = state.explanations().of_queue(path, since) else {
        return (diagnosis, since);
    };

    let mut causes = explanation.causes.iter().filter_map(|cause| cause.fact());
    diagnosis.cause = causes
        .find(|cause| matches!(cause, BacklogCause::RepeatedWork { .. }))
        .cloned();
    let Some(BacklogCause::RepeatedWork { items, .. }) = &mut diagnosis.cause else {
        return (diagnosis, since);
    };

    // The sums also count the items that have not yet come back often enough for a finding.
    let all_items = items.unwrap_or(0).max(count.into());
    *items = Some(all_items);
    diagnosis.items = u32::try_from(all_items).ok();

    let change = explanation.change.as_ref();
    (diagnosis, change.map_or(since, |it| it.since.min(since)))
}

fn sources(path: &ZnodePath, queue: &DetectedQueue) -> Vec<ZnodePath> {
    let claims = queue.claims.iter().filter(|it| !it.is_within(path));
    std::iter::once(path).chain(claims).cloned().collect()
}
