//! Reports stalled and growing queues, items that a consumer keeps for too long, and poison items.

use zooscope_protocol::fact::limit::{Limit, TimeLimit};
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::finding::diagnosis::QueueDiagnosis;
use zooscope_protocol::finding::directories::ListLimitEffect;
use zooscope_protocol::finding::items::{
    ConsumerActivity, ConsumerDisconnected, ItemClaim, MAX_REPORTED_ITEMS, OrphanedClaim,
    PoisonLoop, RetryEvidence, TakenLong,
};
use zooscope_protocol::finding::queues::{
    ItemWaitsLong, NoConsumer, QueueGrows, QueueObservation, QueueTooDeep, StuckHead,
    UnclearProgress,
};
use zooscope_protocol::finding::{FixKind, Period};
use zooscope_protocol::{
    ClientInfo, Confidence, Finding, FindingFact, FindingScope, Item, QueueKind, Severity,
    Timestamp, ZnodePath,
};

use super::Check;
use super::guessed_queues::{ItemSample, is_guessed};
use super::queue_advice::{is_immovable, is_too_long, list_limit_effect};
use super::queue_diagnosis::{explain_growth, explain_returns};
use crate::judge::stall::{Past, Stall, Victims};
use crate::learn::baseline::{BaselineKey, Measure, WARN_FACTOR};
use crate::learn::{Crawl, QueueFlow, ReturningItem};
use crate::recognize::catalog::list_bytes;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{DetectedQueue, TakenItems, counterparts};
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::Znode;

pub(super) const CHECKS: &[Check] = &[
    orphaned_claim,
    no_consumer,
    stuck_head,
    queue_grows,
    over_limits,
    taken_long,
    poison_loop,
];

fn queue_finding(
    queue: &ZnodePath,
    fact: impl Into<FindingFact>,
    severity: Severity,
    members: Vec<ZnodePath>,
) -> Finding {
    Finding::new(fact, severity, FindingScope::Queue(queue.clone()), members)
}

/// Reports an observation that proves no fault, because the queue is only a guess.
fn unclear_progress(
    queue: &ZnodePath,
    observation: QueueObservation,
    first_item: ZnodePath,
    since: Timestamp,
) -> Finding {
    let fact = UnclearProgress {
        observation,
        first_item: (&first_item).into(),
        since,
    };
    queue_finding(queue, fact, Severity::Info, vec![first_item])
}

/// Reports claims whose items do not exist. Curator deletes an item before its claim, so such a
/// claim is ignored for the first few seconds.
fn orphaned_claim(state: &ClusterState, found: &mut Vec<Finding>) {
    const GRACE_PERIOD_MS: u64 = 5_000;

    for (path, record) in &state.observations.queues {
        let old = record
            .orphans
            .iter()
            .filter(|(_, since)| since.millis_until(state.at) >= GRACE_PERIOD_MS);
        let old: Vec<ZnodePath> = old.map(|(orphan, _)| orphan.path.clone()).collect();
        let Some(first) = old.first() else { continue };

        let fact = OrphanedClaim {
            count: saturating_u32(old.len()),
            example: first.into(),
        };
        found.push(queue_finding(path, fact, Severity::Warn, old));
    }
}

/// The queues with items that consumers should take.
fn queues_with_work(
    state: &ClusterState,
) -> impl Iterator<Item = (&ZnodePath, &DetectedQueue, &QueueFlow)> {
    let queues = state.catalog.queues.iter().filter(|(_, queue)| {
        // Dead letters are meant to stay. So are the entries of ClickHouse's DDL log, which every
        // host reads and which is cleared later.
        queue.depth > 0
            && queue.kind != QueueKind::DeadLetter
            && queue.item_kind != MemberKind::ClickhouseQuery
    });

    queues.filter_map(|(path, queue)| Some((path, queue.as_ref(), state.observations.flow(path)?)))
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

/// Returns the reason why an operator should leave a queue alone. A queue that is merely declared
/// has no such reason: it is protected only because the console cannot move its items.
fn hands_off(queue: &DetectedQueue) -> Option<Protection> {
    let is_own = queue.recipe.declared.is_some() && queue.recipe.application.is_none();
    queue.recipe.protection().filter(|_| !is_own)
}

/// Returns the severity for a stalled queue. It depends on whether a known application owns the
/// queue, and on how sure the console is: a queue that is known only by its shape may really be a
/// log.
fn stall_severity(state: &ClusterState, path: &ZnodePath, queue: &DetectedQueue) -> Severity {
    // A hand-written queue is confirmed when its items leave in order, but the entries of a log do
    // that too when it is purged. So the queue is known to have consumers only once the console has
    // also learned how long its pauses usually last.
    let has_shown_consumers = queue.recipe.confidence == Confidence::Observed
        && Past::of(
            state,
            &BaselineKey::of_queue(path, Measure::Pause),
            state.at,
        )
        .is_known;

    match hands_off(queue) {
        Some(_) => Severity::Info,
        None if has_shown_consumers => Severity::Warn,
        None if matches!(
            queue.item_kind,
            MemberKind::NumberedItem | MemberKind::Sequential
        ) =>
        {
            Severity::Info
        }
        None => Severity::Warn,
    }
}

/// Whether the mirror may leave out the claims of a queue. If so, a consumer may be working on the
/// first item without the console seeing it.
fn has_left_out_claims(state: &ClusterState, queue: &DetectedQueue) -> bool {
    let mut candidates = queue
        .claims
        .clone()
        .into_iter()
        .chain(counterparts(&queue.items));
    candidates.any(|path| {
        state.tree.get(&path).is_some_and(Znode::is_partial)
            || state.leave_out.top_above(&path).is_some()
    })
}

/// Whether the application that owns a queue is stopped or has only just started. A Solr node can
/// leave its last message behind when it stops (observed with 9.10.1).
fn waits_for_start(state: &ClusterState, queue: &ZnodePath) -> bool {
    let is_new = |member: &&Znode| {
        state
            .thresholds
            .outage_severity(state.seconds_since(member.stat().ctime))
            .is_none()
    };

    let applications = &state.catalog.applications;
    let members = applications.possible_consumers(&state.tree, queue);
    members.is_some_and(|members| members.iter().all(is_new))
}

/// Returns the start of the queue's present pause, if the pause is overdue and there is no sign of
/// a consumer.
fn stopped_since(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
) -> Option<Timestamp> {
    let flow = state.observations.flow(path)?;
    let since = flow.rhythm.pause?.since;
    let is_overdue = pause_stall(state, path, queue).is_overdue(&state.thresholds);
    if !is_overdue || state.observations.queues.get(path)?.has_just_moved() {
        return None;
    }

    let is_consumed = queue
        .taken_items
        .consumers
        .iter()
        .any(|sessions| !sessions.is_empty())
        || queue.taken_items.in_flight > Some(0);
    let is_retried = state
        .observations
        .returning_items(path)
        .is_some_and(|items| {
            items
                .returning(state.thresholds.returns, state.at)
                .any(|item| item.is_still_claimed(state.at))
        });
    let may_have_consumer = is_consumed
        || is_retried
        || has_left_out_claims(state, queue)
        || waits_for_start(state, path);
    (!may_have_consumer).then_some(since)
}

/// Returns the highest severity that a long pause or claim at this queue can get. A queue whose
/// stall is worth a warning may also become critical.
fn ceiling(state: &ClusterState, path: &ZnodePath, queue: &DetectedQueue) -> Severity {
    match stall_severity(state, path, queue) {
        Severity::Info => Severity::Info,
        Severity::Warn | Severity::Critical => Severity::Critical,
    }
}

/// Describes the present pause of a queue as a stall. If the queue is not pausing, describes a
/// pause that begins now.
pub(crate) fn pause_stall(state: &ClusterState, path: &ZnodePath, queue: &DetectedQueue) -> Stall {
    let rhythm = state.observations.flow(path).map(|flow| &flow.rhythm);
    let since = rhythm
        .and_then(|rhythm| rhythm.pause)
        .map_or(state.at, |pause| pause.since);
    let stated_s = state.declarations().limit(path, Limit::Pause);
    let lowest = stated_s.map_or(Severity::Info, |_| Severity::Warn);

    Stall {
        blocker: None,
        lasted_ms: rhythm.map_or(0, |rhythm| rhythm.pause_ms()),
        victims: Victims::DueItems,
        past: Past::of(state, &BaselineKey::of_queue(path, Measure::Pause), since),
        stated_s,
        ceiling: ceiling(state, path, queue).max(lowest),
    }
}

/// Describes a claim that began at `since` as a stall.
fn claim_stall(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
    since: Timestamp,
) -> Stall {
    Stall {
        blocker: None,
        lasted_ms: since.millis_until(state.at),
        victims: Victims::Backlog,
        past: Past::of(state, &BaselineKey::of_queue(path, Measure::Claim), since),
        stated_s: state.declarations().limit(path, Limit::Claim),
        ceiling: ceiling(state, path, queue).max(Severity::Warn),
    }
}

/// Returns the time limit for a pause of this queue, or `None` if a pause never becomes a warning
/// there.
pub(crate) fn pause_limit(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
) -> Option<TimeLimit> {
    let stall = pause_stall(state, path, queue);
    (queue.kind != QueueKind::DeadLetter && stall.ceiling > Severity::Info)
        .then(|| stall.limit(&state.thresholds))
}

/// Returns the time limit for the oldest claim, or for a claim that begins now if there is none.
/// `None` if the queue has no claims that can be judged.
pub(crate) fn claim_limit(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
) -> Option<TimeLimit> {
    let since = queue.taken_items.since.unwrap_or(state.at);
    queue
        .shows_attempts()
        .then(|| claim_stall(state, path, queue, since).limit(&state.thresholds))
}

/// Returns the period in which a queue's consumers have been far too slow. `None` if the present
/// pause shows that they have stopped altogether.
fn crawl(state: &ClusterState, path: &ZnodePath, queue: &DetectedQueue) -> Option<Crawl> {
    let flow = state.observations.flow(path);
    let rhythm = &flow.filter(|flow| !flow.counts_claims)?.rhythm;
    let limit = pause_stall(state, path, queue).limit(&state.thresholds);
    let crawl = rhythm.crawl(limit.warn_ms)?;

    // The consumers count as stopped once the present pause is twice as long as the longer of the
    // last two, or has become critical.
    let max_ms = WARN_FACTOR * crawl.pauses_ms[0].max(crawl.pauses_ms[1]);
    let max_ms = max_ms.min(limit.critical_ms.unwrap_or(u64::MAX));
    (rhythm.pause_ms() < max_ms).then_some(crawl)
}

/// Reports queues that no item has left for too long, and that show no sign of a consumer.
fn no_consumer(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue, flow) in queues_with_work(state) {
        let since = stopped_since(state, path, queue);
        let Some(since) = since.filter(|_| crawl(state, path, queue).is_none()) else {
            continue;
        };
        let Some(item) = state.items(queue).and_then(|items| items.first()) else {
            continue;
        };

        let mut stall = pause_stall(state, path, queue);
        if is_guessed(queue) && stall.stated_s.is_none() {
            let limit_ms = stall.limit(&state.thresholds).warn_ms;
            let is_fault = stall.ceiling > Severity::Info
                && ItemSample::of(state, path, queue).is_neglected(limit_ms, state.at);
            if !is_fault {
                let observation = QueueObservation::NoItemLeaves;
                found.push(unclear_progress(path, observation, item.path, since));
                continue;
            }
        }

        let fact = NoConsumer {
            since,
            first_item: (&item.path).into(),
            created: item.created,
            is_too_long: is_too_long(state, queue)
                && list_limit_effect(queue) != ListLimitEffect::Unaffected,
            protection: hands_off(queue),
        };

        // After a long claim, the next consumer needs a moment to take the returned item.
        let was_just_claimed = flow
            .rhythm
            .last_claim
            .is_some_and(|at| at.millis_until(state.at) < state.thresholds.min_overdue_ms());
        if was_just_claimed {
            stall.ceiling = stall.ceiling.min(Severity::Warn);
        }

        if let Some(verdict) = stall.judge(&state.thresholds) {
            found.push(queue_finding(path, fact, verdict.severity, vec![item.path]));
        }
    }
}

/// Reports queues whose first item stays for too long while later items leave.
fn stuck_head(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue, flow) in queues_with_work(state) {
        // The consumers' next batch may still take the first item, so allow it as much time as a
        // pause.
        let limit_ms = pause_stall(state, path, queue)
            .limit(&state.thresholds)
            .warn_ms;
        let since = flow
            .head_passed_over()
            .filter(|since| since.millis_until(state.at) >= limit_ms)
            .filter(|since| is_past_threshold(state, *since))
            .filter(|_| !has_left_out_claims(state, queue));
        let Some(since) = since else { continue };
        // An item that a consumer has taken is not stuck: it leaves when the consumer is done.
        let Some(item) = first_due(state, queue).filter(|item| item.taken_by.is_none()) else {
            continue;
        };

        // The consumers of an unknown queue may simply have another order.
        if is_guessed(queue) {
            let observation = QueueObservation::FirstItemStays;
            found.push(unclear_progress(path, observation, item.path, since));
            continue;
        }

        // A consumer of kazoo 2.11 lists the items once, and works through that list before it
        // looks again. So it may not have seen an item that was put in front of older ones later,
        // as long as no newer item has left.
        let record = state.observations.queues.get(path);
        let may_be_unseen = queue.oldest.is_some_and(|oldest| oldest < item.created)
            && record.is_some_and(|record| record.newest_gone < item.czxid);

        let fact = StuckHead {
            may_be_unseen,
            is_immovable: is_immovable(state, path, &item.path, FixKind::DeadLetter),
            item: (&item.path).into(),
            since,
            protection: hands_off(queue),
        };
        let severity = match may_be_unseen {
            true => Severity::Info,
            false => stall_severity(state, path, queue),
        };
        found.push(queue_finding(path, fact, severity, vec![item.path]));
    }
}

/// Reports queues that keep growing although items leave them.
fn queue_grows(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue, flow) in queues_with_work(state) {
        // A queue with very slow consumers is reported without waiting for the growth threshold,
        // because its pauses are already overdue.
        let crawl = crawl(state, path, queue).map(|crawl| (crawl.first, crawl.last));
        let Some((first, last)) = crawl.or(flow.growth.steady()) else {
            continue;
        };

        if flow.is_working_off(last) {
            continue;
        }

        // A stalled queue has findings of its own, and items that are not due yet are no backlog.
        let is_stalled =
            crawl.is_none() && pause_stall(state, path, queue).is_overdue(&state.thresholds);
        if is_stalled && !has_left_out_claims(state, queue) {
            continue;
        }
        let Some(item) = first_due(state, queue) else {
            continue;
        };

        if is_guessed(queue) && !ItemSample::of(state, path, queue).is_mostly_waiting() {
            let observation = QueueObservation::Grows;
            found.push(unclear_progress(path, observation, item.path, first.at));
            continue;
        }

        let mut fact = QueueGrows {
            since: first.at,
            until: last.at,
            added: last.created.wrapping_sub(first.created),
            removed: last.deleted.wrapping_sub(first.deleted),
            is_too_long: is_too_long(state, queue),
            protection: hands_off(queue),
            diagnosis: QueueDiagnosis::default(),
        };

        // Steady growth is reported only after its threshold. A crawl begins with its first pause.
        let unreported_ms = match crawl {
            Some(_) => 0,
            None => state.thresholds.growing.saturating_mul(1_000),
        };
        let latest_start = Timestamp(first.at.0.saturating_add_unsigned(unreported_ms));
        explain_growth(state, path, queue, latest_start, &mut fact);

        found.push(queue_finding(
            path,
            fact,
            stall_severity(state, path, queue),
            Vec::new(),
        ));
    }
}

/// Reports queues that exceed a depth or waiting time that a setting states. This includes
/// dead-letter queues, because a setting may allow no dead letters at all.
fn over_limits(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue) in &state.catalog.queues {
        let limit = |limit| state.declarations().limit(path, limit);

        if let Some(max_depth) = limit(Limit::Depth).filter(|max| queue.depth > *max) {
            found.push(queue_finding(
                path,
                QueueTooDeep { max_depth },
                Severity::Warn,
                Vec::new(),
            ));
        }

        if let Some(wait_s) = limit(Limit::Wait)
            && let Some((item, since)) =
                state.items(queue).and_then(|items| items.longest_waiting())
            && state.seconds_since(since) >= wait_s.into()
        {
            found.push(queue_finding(
                path,
                ItemWaitsLong { wait_s },
                Severity::Warn,
                vec![item],
            ));
        }
    }
}

/// Reports items that a consumer has kept for too long, or whose consumer's session has no
/// connection.
fn taken_long(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, queue) in state
        .catalog
        .queues
        .iter()
        .filter(|(_, queue)| queue.taken_items.in_flight > Some(0))
        // Skip queues whose items are claimed with whole locks. Their builds take hours, and each
        // such lock has findings of its own.
        .filter(|(_, queue)| queue.item_kind.item_locks().is_none())
    {
        let Some(items) = state.items(queue) else {
            continue;
        };

        let thresholds = &state.thresholds;
        let is_long = |since| claim_stall(state, path, queue, since).is_overdue(thresholds);
        let has_grown = || {
            state
                .observations
                .flow(path)
                .is_some_and(|flow| flow.has_grown_since_claim(thresholds))
        };

        // The items are scanned only if at least one of them has been taken for too long.
        let has_long = queue.taken_items.since.is_some_and(is_long);
        let mut taken: Vec<_> = items
            .taken_items(if has_long {
                TakenItems::MAX_SCANNED
            } else {
                MAX_REPORTED_ITEMS
            })
            .collect();
        taken.sort_by_key(|(_, _, stat)| stat.ctime);

        for (item, claim_path, stat) in taken.into_iter().take(MAX_REPORTED_ITEMS) {
            let session = stat.owner();
            let activity = consumer_activity(state.current_client(session, stat.ctime));
            if !is_long(stat.ctime) && activity != ConsumerActivity::Disconnected {
                continue;
            }

            let consumer = state.consumer(&claim_path);
            let claim = ItemClaim {
                item: (&item).into(),
                since: stat.ctime,
                session,
                consumer: consumer.map(|consumer| state.client(&consumer)),
                activity,
                is_immovable: is_immovable(state, path, &item, FixKind::GiveBack),
            };

            let mut stall = claim_stall(state, path, queue, stat.ctime);
            stall.blocker = Some(claim_path.clone());
            if !has_grown() {
                stall.ceiling = Severity::Warn;
            }

            found.push(match stall.judge(thresholds) {
                Some(verdict) => {
                    let usual_ms = state.lessons().usual_claim_ms(path);
                    let members = std::iter::once(item).chain(verdict.blocker).collect();
                    queue_finding(
                        path,
                        TakenLong { claim, usual_ms },
                        verdict.severity,
                        members,
                    )
                }
                None => queue_finding(
                    path,
                    ConsumerDisconnected { claim },
                    Severity::Info,
                    vec![item, claim_path],
                ),
            });
        }
    }
}

fn consumer_activity(client: Option<&ClientInfo>) -> ConsumerActivity {
    match client {
        Some(client) if client.connected == Some(false) => ConsumerActivity::Disconnected,
        Some(client) if client.last_operation.as_deref() == Some("PING") => ConsumerActivity::Idle,
        _ => ConsumerActivity::Unknown,
    }
}

/// Items that consumers take and return again and again.
fn poison_loop(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, record) in &state.observations.queues {
        let items = &record.returning_items;
        let Some(queue) = state.queue(path).filter(|_| !items.is_empty()) else {
            continue;
        };

        // Once the consumers are gone, no item is being retried.
        if stopped_since(state, path, queue).is_some() {
            continue;
        }

        let mut items: Vec<_> = items
            .returning(state.thresholds.returns, state.at)
            .collect();
        items.sort_by_key(|item| (item.since, item.znode.clone()));
        let Some(oldest) = items.first() else {
            continue;
        };

        let count = saturating_u32(items.len());
        let (diagnosis, began) = explain_returns(state, path, queue, count, oldest.since);

        for item in items.into_iter().take(MAX_REPORTED_ITEMS) {
            let Ok(znode) = queue.items.child(&item.znode.name) else {
                continue;
            };

            let (evidence, severity) = retry_evidence(item);
            let fact = PoisonLoop {
                item: (&znode).into(),
                min_retries: round_down(item.times),
                since: item.since,
                evidence,
                is_immovable: is_immovable(state, path, &znode, FixKind::DeadLetter),
                changed_at: (began < item.since).then_some(began),
                diagnosis: diagnosis.clone(),
            };
            found.push(queue_finding(path, fact, severity, vec![znode]));
        }
    }
}

fn retry_evidence(item: &ReturningItem) -> (RetryEvidence, Severity) {
    match item.data {
        None if item.has_claims_beside => (RetryEvidence::ClaimsBesideItem, Severity::Warn),
        None => (RetryEvidence::Claims, Severity::Warn),
        Some(_) if item.is_under_claim => (RetryEvidence::SameDataUnderClaim, Severity::Warn),
        Some(_) if item.is_quick() => (RetryEvidence::SameDataAtOnce, Severity::Warn),
        Some(_) => (RetryEvidence::SameDataLater, Severity::Info),
    }
}

/// Rounds down to 1, 2, 5, 10, 20, 50 and so on, so that the fact rarely changes.
fn round_down(times: u32) -> u32 {
    let power = 10_u32.pow(times.max(1).ilog10());
    match times / power {
        5.. => 5 * power,
        2..5 => 2 * power,
        _ => power,
    }
}

/// Estimates how soon the list of a queue's items will be too large for clients to read.
pub(super) fn time_until_full(state: &ClusterState, path: &ZnodePath) -> Option<Period> {
    let queue_path = if state.queue(path).is_some() {
        path.clone()
    } else {
        path.parent()?
    };
    let queue = state
        .queue(&queue_path)
        .filter(|queue| queue.items == *path)?;

    let flow = state.observations.flow(&queue_path)?;
    let directory = state.tree.get(&queue.items)?;
    let bytes = list_bytes(directory);
    let item_bytes = bytes
        .checked_div(directory.child_count())
        .filter(|bytes| *bytes > 0)?;
    let items_left = state.thresholds.max_packet_bytes().checked_sub(bytes)? / item_bytes;
    let growth = flow.in_rate? - flow.out_rate?;
    if growth <= 0.0 {
        return None;
    }

    match items_left as f64 / growth / 3_600.0 {
        ..1.0 => Some(Period::Hour),
        1.0..24.0 => Some(Period::Day),
        24.0..168.0 => Some(Period::Week),
        _ => None,
    }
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
