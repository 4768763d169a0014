//! Stalled queues, items that are taken for too long, and poison items.

use zooscope_protocol::{
    Finding, FindingScope, Item, QueueKind, Severity, Stat, Timestamp, ZnodePath,
};

use crate::directory_findings::{MAX_REPLY_BYTES, list_bytes};
use crate::members::MemberKind;
use crate::observations::{QueueFlow, ReturningItem};
use crate::recipes::{DetectedQueue, TakenItems};
use crate::state::ClusterState;

/// The maximum number of items that are reported for one queue.
const MAX_REPORTED: usize = 16;

fn queue_finding(
    queue: &ZnodePath,
    code: &str,
    severity: Severity,
    sentence: String,
    members: Vec<ZnodePath>,
) -> Finding {
    Finding::new(
        code,
        severity,
        FindingScope::Queue(queue.clone()),
        sentence,
        members,
    )
}

/// Claims of consumers whose items do not exist. Curator deletes an item before its claim, so they are ignored for some seconds.
pub(super) fn taken_orphan(state: &ClusterState, found: &mut Vec<Finding>) {
    const GRACE_PERIOD_MS: u64 = 5_000;

    for (path, orphans) in &state.observations.orphans {
        let old = orphans
            .iter()
            .filter(|(_, since)| since.millis_until(state.at) >= GRACE_PERIOD_MS);
        let old: Vec<ZnodePath> = old.map(|(orphan, _)| orphan.path.clone()).collect();
        let Some(first) = old.first() else { continue };

        let (items, exist) = if old.len() == 1 {
            ("item is", "exists")
        } else {
            ("items are", "exist")
        };
        let sentence = format!(
            "{} {items} marked as taken but no longer {exist}, for example {}. Either the item was deleted while its consumer processed \
             it, or the consumer did not delete its claim. The claim is deleted when the session of the consumer ends.",
            old.len(),
            first.name(),
        );

        found.push(queue_finding(
            path,
            "taken_orphan",
            Severity::Warn,
            sentence,
            old,
        ));
    }
}

/// The queues with items that consumers should take.
fn queues_with_work(
    state: &ClusterState,
) -> impl Iterator<Item = (&ZnodePath, &DetectedQueue, &QueueFlow)> {
    let queues = state.catalog.queues.iter().filter(|(_, queue)| {
        // Dead letters are meant to stay. ClickHouse's log of DDL is read by every host and cleared later.
        queue.depth > 0
            && queue.kind != QueueKind::DeadLetter
            && queue.item_kind != MemberKind::ClickhouseQuery
    });

    queues.filter_map(|(path, queue)| {
        Some((
            path,
            queue.as_ref(),
            state.observations.flows.get(path)?.as_ref(),
        ))
    })
}

/// The first item, if it has been available for longer than the threshold.
fn first_due(state: &ClusterState, queue: &DetectedQueue) -> Option<Item> {
    let first = state.items(queue)?.first()?;
    let is_due = first
        .not_before
        .is_none_or(|time| is_past_threshold(state, time));
    is_due.then_some(first)
}

fn is_past_threshold(state: &ClusterState, since: Timestamp) -> bool {
    state.seconds_since(since) >= state.thresholds.queue
}

/// The severity and the advice. A queue that belongs to a system should be left alone.
fn advice(queue: &DetectedQueue, advice: &'static str) -> (Severity, &'static str) {
    queue
        .recipe
        .protection
        .map_or((Severity::Warn, advice), |reason| (Severity::Info, reason))
}

pub(super) fn no_consumer(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue, flow) in queues_with_work(state) {
        let since = flow
            .stalled_since
            .filter(|since| is_past_threshold(state, *since));
        let is_consumed =
            queue.taken_items.consumers > Some(0) || queue.taken_items.in_flight > Some(0);
        let Some(since) = since.filter(|_| !is_consumed) else {
            continue;
        };
        let Some(item) = first_due(state, queue) else {
            continue;
        };

        let (severity, advice) = advice(
            queue,
            "Start a consumer, or find out why it does not take this item.",
        );
        let sentence = format!(
            "No item has left this queue since {since}, and there is no sign of a consumer. The first item is {}, created at {}. {advice}",
            item.name, item.created
        );

        found.push(queue_finding(
            path,
            "no_consumer",
            severity,
            sentence,
            vec![item.path],
        ));
    }
}

pub(super) fn stuck_head(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue, flow) in queues_with_work(state) {
        let since = flow
            .head_passed_over()
            .filter(|since| is_past_threshold(state, *since));
        let Some(since) = since else { continue };
        // An item that a consumer has taken leaves when it is done.
        let Some(item) = first_due(state, queue).filter(|item| item.taken_by.is_none()) else {
            continue;
        };

        let (severity, advice) = advice(
            queue,
            "Look at its data, and move it to the end of the queue if it blocks a consumer.",
        );
        let sentence = format!(
            "{} has been the first item of this queue since {since:#}, while others behind it have left. Its consumer hangs, is slow, or \
             cannot process it. {advice}",
            item.name
        );

        found.push(queue_finding(
            path,
            "stuck_head",
            severity,
            sentence,
            vec![item.path],
        ));
    }
}

/// Items that are taken for too long, or by a session without a connection.
pub(super) fn taken_long(state: &ClusterState, found: &mut Vec<Finding>) {
    let is_long = |since: Timestamp| state.seconds_since(since) >= state.thresholds.taken;
    for (path, queue) in state
        .catalog
        .queues
        .iter()
        .filter(|(_, queue)| queue.taken_items.in_flight > Some(0))
    {
        let Some(items) = state.items(queue) else {
            continue;
        };

        // All items are examined only if one of them is taken for too long.
        let has_long = queue.taken_items.since.is_some_and(is_long);
        let mut taken: Vec<_> = items
            .taken_items(if has_long {
                TakenItems::MAX_SCANNED
            } else {
                MAX_REPORTED
            })
            .collect();
        taken.sort_by_key(|(_, _, stat)| stat.ctime);

        for (item, claim, stat) in taken.into_iter().take(MAX_REPORTED) {
            let client = state.current_client(stat.owner(), stat.ctime);
            let is_disconnected = client.is_some_and(|client| client.connected == Some(false));
            let (code, severity) = match (is_long(stat.ctime), is_disconnected) {
                (true, _) => ("taken_long", Severity::Warn),
                (false, true) => ("taken_idle", Severity::Info),
                (false, false) => continue,
            };

            let explanation = match client {
                _ if is_disconnected => {
                    "The session has no connection; the item is free again when it expires."
                }
                Some(client) if client.last_operation.as_deref() == Some("PING") => {
                    "The session sends nothing but pings: the consumer is still working, or has forgotten the item."
                }
                _ => {
                    "Check this consumer: the item is free again when it returns it or its session ends."
                }
            };
            let sentence = format!(
                "{} has been taken since {:#} by {}. {explanation}",
                item.name(),
                stat.ctime,
                describe_consumer(state, stat)
            );

            found.push(queue_finding(
                path,
                code,
                severity,
                sentence,
                vec![item, claim],
            ));
        }
    }
}

fn describe_consumer(state: &ClusterState, claim: &Stat) -> String {
    let Some(session) = claim.owner() else {
        return "an unknown consumer".to_owned();
    };
    match state.session_report.client_address(session) {
        Some(client) => format!("{client} (session {session})"),
        None => format!("session {session}"),
    }
}

/// Items that consumers take and return again and again.
pub(super) fn poison_loop(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, items) in &state.observations.returning_items {
        let Some(queue) = state.queue(path) else {
            continue;
        };

        let mut items: Vec<_> = items
            .returning(state.thresholds.returns, state.at)
            .collect();
        items.sort_by_key(|item| (item.since, item.znode.clone()));

        for item in items.into_iter().take(MAX_REPORTED) {
            let (severity, sentence) = describe_returning(item);
            let members = queue.items.child(&item.znode.name).into_iter().collect();
            found.push(queue_finding(
                path,
                "poison_loop",
                severity,
                sentence,
                members,
            ));
        }
    }
}

fn describe_returning(item: &ReturningItem) -> (Severity, String) {
    const ADVICE: &str =
        "Look at its data, and move it to the dead letters if it cannot be processed.";

    let name = &item.znode.name;
    let times = round_down(item.times);
    let since = item.since;
    let Some(data) = &item.data else {
        let sentence = format!(
            "{name} keeps coming back: consumers have taken and returned it at least {times} times since {since:#}. {ADVICE}"
        );
        return (Severity::Warn, sentence);
    };

    let (severity, cause) = if item.is_quick() {
        (
            Severity::Warn,
            "Its consumer probably fails and puts it back.",
        )
    } else {
        (
            Severity::Info,
            "Its consumer fails and puts it back, or a producer adds the same data regularly.",
        )
    };
    let sentence = format!(
        "{name} likely keeps coming back: the same {} bytes have left the queue and returned at least {times} times since {since:#}. {cause} \
         {ADVICE}",
        data.len()
    );
    (severity, sentence)
}

/// Rounds down to 1, 2, 5, 10, 20, 50 and so on, so that the sentence rarely changes.
fn round_down(times: u32) -> u32 {
    let power = 10_u32.pow(times.max(1).ilog10());
    match times / power {
        5.. => 5 * power,
        2..5 => 2 * power,
        _ => power,
    }
}

/// How soon the list of a queue's items will be too long for clients, as a sentence to append.
pub(super) fn time_until_full(state: &ClusterState, path: &ZnodePath) -> Option<String> {
    let queue_path = if state.queue(path).is_some() {
        path.clone()
    } else {
        path.parent()?
    };
    let queue = state
        .queue(&queue_path)
        .filter(|queue| queue.items == *path)?;

    let flow = state.observations.flows.get(&queue_path)?;
    let directory = state.tree.get(&queue.items)?;
    let bytes = list_bytes(directory);
    let item_bytes = bytes
        .checked_div(directory.child_count())
        .filter(|bytes| *bytes > 0)?;
    let items_left = MAX_REPLY_BYTES.checked_sub(bytes)? / item_bytes;
    let growth = flow.in_rate? - flow.out_rate?;
    if growth <= 0.0 {
        return None;
    }

    let period = match items_left as f64 / growth / 3_600.0 {
        ..1.0 => "an hour",
        1.0..24.0 => "a day",
        24.0..168.0 => "a week",
        _ => return None,
    };
    Some(format!(
        " At the current rate, the limit is reached within {period}."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_rounded_down() {
        let counts = [1, 2, 4, 5, 9, 10, 19, 20, 49, 50, 99, 100, 4_294_967_295];
        assert_eq!(
            counts.map(round_down),
            [1, 2, 2, 5, 5, 10, 10, 20, 20, 50, 50, 100, 2_000_000_000]
        );
    }
}
