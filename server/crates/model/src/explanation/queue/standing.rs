//! The causes of a backlog that need no comparison with an earlier time.

use std::ops::Range;

use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::fact::cause::{InnerLock, Part};

use super::attempts::slow_group;
use super::history::MIN_BACKLOG;
use super::items::{Details, Flow, Items, MIN_ATTEMPTS};
use super::priorities::starvation;
use super::terms::repetition;
use crate::explanation::account::{Growth, percent};
use crate::explanation::change::History as _;
use crate::explanation::series::MIN_SEARCH_SIGNIFICANCE;

/// The share of the consumers' time from which a cause is named.
const MIN_PERCENT: u32 = 25;

/// Explains a backlog whose beginning is not recorded. A queue that is not behind gets no cause.
pub(super) fn backlog_causes(items: &Items<'_>, columns: &Range<usize>) -> Vec<BacklogCause> {
    if !items.is_in_trouble(columns) {
        return Vec::new();
    }

    // A short range has too few attempts, so everything up to its end is used.
    let columns = 0..columns.end;
    let mut causes = all_causes(items, &columns);

    let mut backlogs = columns.clone().filter_map(|column| items.backlog(column));
    let (first, last) = (
        backlogs.next().unwrap_or(0.0),
        backlogs.next_back().unwrap_or(0.0),
    );
    let flow = items.flow(&columns);
    let chance = 3.0 * ((flow.arrived + flow.finished) as f64).sqrt();
    if causes.is_empty() && last - first >= chance.max(MIN_BACKLOG) {
        let [before, after] = [first, last].map(|backlog| backlog.round() as u64);
        causes.push(BacklogCause::MoreWaiting {
            before,
            after,
            part: Part::default(),
        });
    }
    causes
}

/// Returns everything that takes much of the consumers' time in these columns.
pub(super) fn all_causes(items: &Items<'_>, columns: &Range<usize>) -> Vec<BacklogCause> {
    const MIN_EXCESS: f64 = 0.15;

    let (flow, details) = (items.work(columns.clone()), items.details(columns));
    let mut causes = Vec::from_iter(lock_waits(flow, &details));

    let group = slow_group(items, columns, &Details::default(), &details);
    causes.extend(
        group
            .filter(|it| causes.is_empty() && it.excess[1] >= MIN_EXCESS)
            .map(|it| it.cause),
    );
    if items.has_claims
        && flow.attempts >= MIN_ATTEMPTS
        && percent(flow.returned, flow.attempts) >= MIN_PERCENT
    {
        causes.push(repetition(items, flow, &details));
    }

    causes.extend(starvation(&details));
    causes.extend(listing(items, columns.end));
    causes
}

/// Returns the causes that change what would help, and so are named beside any other.
pub(super) fn structural_causes(items: &Items<'_>, columns: &Range<usize>) -> Vec<BacklogCause> {
    let details = items.details(columns);
    let causes = [
        lock_waits(items.flow(columns), &details),
        starvation(&details),
        listing(items, columns.end),
    ];
    causes.into_iter().flatten().collect()
}

/// Finds a lock for which the consumers wait. Several turns in one attempt would rather come from
/// other threads of the same session.
fn lock_waits(flow: Flow, details: &Details) -> Option<BacklogCause> {
    let regular = details
        .inner_locks
        .iter()
        .filter(|(_, it)| 2 * it.turns <= 3 * flow.attempts);
    let (lock, sums) = regular.max_by_key(|(_, it)| it.waited_ms)?;

    let percent = percent(sums.waited_ms, flow.busy_ms);
    (percent >= MIN_PERCENT && sums.turns >= MIN_ATTEMPTS).then(|| BacklogCause::LockWaits {
        lock: InnerLock::at(lock),
        percent,
        part: Part::default(),
    })
}

/// Checks whether an item takes longer the deeper the queue is, up to the column `end`.
///
/// A consumer may list the queue before it claims an item, so this uses its whole time for each
/// item while items wait. The time must rise from each third of the depths to the next, which a
/// single step does not do.
fn listing(items: &Items<'_>, end: usize) -> Option<BacklogCause> {
    const MIN_DEPTH: f64 = 100.0;
    const MIN_FACTOR: f64 = 1.4;
    /// No listing takes longer than this for each item in the queue, even if it reads them all.
    const MAX_MS_PER_ITEM: f64 = 5.0;

    let saturated = (0..end).filter(|column| items.is_saturated(*column));
    let mut saturated = Vec::from_iter(saturated.filter_map(|it| Some((items.backlog(it)?, it))));
    saturated.sort_by(|a, b| a.0.total_cmp(&b.0));

    let [short, middle, long] = [0, 1, 2].map(|third| {
        let own = &saturated[saturated.len() * third / 3..saturated.len() * (third + 1) / 3];
        let flow = items.flow_of(own.iter().map(|(_, column)| *column));
        let (count, millis) = match items.has_claims {
            true => (flow.attempts, flow.consumer_ms as f64),
            false => (flow.finished, flow.seconds * 1_000.0),
        };
        (flow.waiting(), count, millis)
    });
    let slowdown = |(_, earlier, earlier_ms), (_, later, later_ms)| {
        Growth::of_rate([later, earlier], [later_ms, earlier_ms], 1.0)
    };

    let whole = slowdown(short, long);
    let is_gradual = [slowdown(short, middle), slowdown(middle, long)]
        .iter()
        .all(|it| it.log >= whole.log / 5.0);
    let is_listing = long.0 >= MIN_DEPTH.max(1.5 * short.0)
        && long.1 >= MIN_ATTEMPTS
        && whole.is_at_least(MIN_FACTOR)
        && whole.significance() >= MIN_SEARCH_SIGNIFICANCE - 1.0
        && is_gradual
        && long.2 / long.1 as f64 - short.2 / short.1 as f64
            <= MAX_MS_PER_ITEM * (long.0 - short.0);

    is_listing.then(|| BacklogCause::Listing {
        short_depth: short.0 as u64,
        short_ms: (short.2 / short.1 as f64) as u64,
        long_depth: long.0 as u64,
        long_ms: (long.2 / long.1 as f64) as u64,
        part: Part::default(),
    })
}
