//! Derives the single state that is shown for a queue. Its findings decide first. Without such a
//! finding, the state follows from how its items have arrived and left.

use zooscope_protocol::fact::limit::LimitBasis;
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, QueueKind, QueueState, Severity, ZnodePath,
};

use crate::judge::findings::pause_stall;
use crate::learn::{BacklogTrend, QueueFlow};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedQueue;
use crate::revision::Revision;

/// The findings that decide the state of a queue, each with the minimum severity at which it does.
/// The first entry that applies wins.
const FAULTS: [(FindingCode, Severity, QueueState); 11] = [
    (FindingCode::TakenLong, Severity::Info, QueueState::Stuck),
    (FindingCode::BlockedQueue, Severity::Info, QueueState::Stuck),
    (
        FindingCode::PoisonLoop,
        Severity::Warn,
        QueueState::PoisonItem,
    ),
    (FindingCode::NoConsumer, Severity::Info, QueueState::Stopped),
    (FindingCode::Backlog, Severity::Warn, QueueState::Stopped),
    (FindingCode::StuckHead, Severity::Info, QueueState::Stuck),
    (
        FindingCode::ListSize,
        Severity::Critical,
        QueueState::OverLimit,
    ),
    (
        FindingCode::QueueGrows,
        Severity::Info,
        QueueState::FallingBehind,
    ),
    (
        FindingCode::QueueTooDeep,
        Severity::Info,
        QueueState::OverLimit,
    ),
    (
        FindingCode::ItemWaitsLong,
        Severity::Info,
        QueueState::OverLimit,
    ),
    (
        FindingCode::UnclearProgress,
        Severity::Info,
        QueueState::NotKnownYet,
    ),
];

/// The fields of a `Queue` with the same names.
#[derive(Default)]
pub(super) struct QueueVerdict {
    pub(super) state: Option<QueueState>,
    pub(super) empty_in_minutes: Option<u64>,
    pub(super) batch_interval_ms: Option<u64>,
}

impl From<QueueState> for QueueVerdict {
    fn from(state: QueueState) -> Self {
        Self {
            state: Some(state),
            ..Self::default()
        }
    }
}

/// Returns the state that the findings of a queue imply, if any. A hidden finding is not revealed,
/// but the queue is not called healthy either.
pub(super) fn fault_state(revision: &Revision, findings: &[Finding]) -> Option<QueueState> {
    // An item that keeps coming back may have no znode while a consumer has it.
    let is_visible =
        |path: &ZnodePath| revision.shows(path) || revision.full().tree.get(path).is_none();

    // Consumers that cannot list their queue explain all its other faults.
    if findings
        .iter()
        .any(|finding| finding.blocks_consumers() && finding.paths().all(is_visible))
    {
        return Some(QueueState::OverLimit);
    }

    FAULTS.into_iter().find_map(|(code, severity, state)| {
        let finding = findings
            .iter()
            .filter(|it| !matches!(it.statement.fact(), Some(FindingFact::StuckHead(head)) if head.may_be_unseen))
            .find(|finding| finding.code() == code && finding.severity >= severity)?;
        let is_shown = finding.paths().all(is_visible);
        Some(if is_shown {
            state
        } else {
            QueueState::NotKnownYet
        })
    })
}

pub(super) fn verdict(
    revision: &Revision,
    path: &ZnodePath,
    queue: &DetectedQueue,
    findings: &[Finding],
) -> QueueVerdict {
    if queue.kind == QueueKind::DeadLetter {
        return QueueVerdict::default();
    }
    // The state must not flicker between one poison item and the next.
    let has_hidden = revision.hidden_children(&queue.items) > 0;
    let record = revision
        .observations
        .queues
        .get(path)
        .filter(|_| !has_hidden);
    let keeps_failing = record.is_some_and(|it| it.returning_items.keeps_failing(revision.at));

    match fault_state(revision, findings) {
        None | Some(QueueState::FallingBehind) if keeps_failing && queue.depth > 0 => {
            return QueueState::PoisonItem.into();
        }
        Some(state) => return state.into(),
        None => {}
    }
    if has_hidden {
        return QueueState::NotKnownYet.into();
    }

    let first = revision.full().items(queue).and_then(|items| items.first());
    if first.is_some_and(|first| first.not_before > Some(revision.at)) {
        return QueueState::Scheduled.into();
    }

    // The departures from ClickHouse's DDL queue say nothing about its consumers, because
    // ClickHouse deletes a query long after the hosts have run it. So they are ignored.
    let flow = revision
        .observations
        .flow(path)
        .filter(|_| queue.item_kind != MemberKind::ClickhouseQuery);
    let is_unattended = queue.taken_items.in_flight.unwrap_or(0) == 0
        && flow.is_some_and(|flow| flow.rhythm.pause_ms() >= revision.thresholds.long_pause_ms());

    match flow.and_then(|flow| movement(revision, path, queue, flow)) {
        Some(verdict) => verdict,
        None if queue.depth == 0 => QueueState::Empty.into(),
        None if is_unattended && findings.iter().any(is_blocking_child) => {
            QueueState::Stopped.into()
        }
        None => QueueState::NotKnownYet.into(),
    }
}

fn is_blocking_child(finding: &Finding) -> bool {
    matches!(
        finding.statement.fact(),
        Some(FindingFact::ForeignChild(child)) if child.effect.stops_queue()
    )
}

/// Derives the state from how the items have moved. `None` if the queue is idle, or has not shown
/// that its consumers work.
fn movement(
    revision: &Revision,
    path: &ZnodePath,
    queue: &DetectedQueue,
    flow: &QueueFlow,
) -> Option<QueueVerdict> {
    let thresholds = &revision.thresholds;
    let rhythm = &flow.rhythm;
    let limit = pause_stall(revision, path, queue).limit(thresholds);

    let is_quiet = rhythm.last_departure?.millis_until(revision.at) >= thresholds.min_overdue_ms();
    if (is_quiet && queue.depth == 0) || rhythm.pause_ms() >= limit.warn_ms {
        return None;
    }
    if flow.course.trend == BacklogTrend::Rising {
        return Some(QueueState::FallingBehind.into());
    }

    // Items that leave in bursts mean a batch consumer only if their claims are usually short or
    // unknown. Otherwise the bursts may come from slow consumers that happen to finish together.
    let usual_claim_ms = revision.lessons().usual_claim_ms(path).map(u64::from);
    let batch_interval_ms = rhythm.batch_interval_ms(revision.at);
    if batch_interval_ms.is_some() && usual_claim_ms < Some(thresholds.long_pause_ms()) {
        return Some(QueueVerdict {
            batch_interval_ms,
            ..QueueVerdict::from(QueueState::DrainingInBatches)
        });
    }
    // The queue is pausing, and the limit does not come from earlier pauses, so nothing shows that
    // its consumers will return.
    if matches!(limit.basis, LimitBasis::Default | LimitBasis::Stated)
        && rhythm.pause_ms() >= thresholds.long_pause_ms()
    {
        return None;
    }

    match flow.course.trend {
        BacklogTrend::Rising => Some(QueueState::FallingBehind.into()),
        BacklogTrend::Falling { empty_in_ms } => {
            // A delay queue does not drain completely, because it keeps the items that are not due
            // yet.
            let empty_in_ms = empty_in_ms.filter(|_| queue.kind != QueueKind::Delay);
            Some(QueueVerdict {
                empty_in_minutes: empty_in_ms.map(|ms| ms.saturating_add(30_000) / 60_000),
                ..QueueVerdict::from(QueueState::CatchingUp)
            })
        }
        BacklogTrend::Level => Some(QueueState::KeepingUp.into()),
        BacklogTrend::Unclear => None,
    }
}
