//! Explains why a queue is behind, and says what it needs.
//!
//! The load is the arrivals, multiplied by the attempts for each item and by the time of an
//! attempt, and divided by the consumers. Its logarithm is therefore a sum of four terms. Without
//! claims, it is the arrivals divided by the departures.

mod attempts;
mod history;
mod items;
mod needs;
mod priorities;
mod standing;
mod terms;

use std::mem::discriminant;
use std::ops::Range;

use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::fact::cause::Part;
use zooscope_protocol::history::backlog::{BacklogChange, BacklogExplanation, QueueNeeds};
use zooscope_protocol::{Timestamp, ZnodePath};

use self::items::Items;
use super::change::{Change, Finding, find_change};
use super::past::Past;
use super::series::Periods;

/// Why a queue is behind, and what it needs.
#[derive(Debug, Clone, Default)]
pub struct QueueAssessment {
    /// `None` if the queue is not behind, and its load has not risen.
    pub explanation: Option<BacklogExplanation>,
    /// `None` without claims, with too few attempts, or if a lock or the listing is a cause.
    pub needs: Option<QueueNeeds>,
}

/// Explains the backlog of a queue during `period`, and says what the queue needs at its end.
pub fn assess_queue(
    past: &Past<'_>,
    path: &ZnodePath,
    period: (Timestamp, Timestamp),
) -> QueueAssessment {
    let found = find_change(
        past,
        period,
        |range| Items::of(range, path),
        |items, change, columns| {
            // A change that has ended still explains the backlog that it has left behind.
            let mut periods = extent(items, change);
            periods.after.end = recovery(items, &change.periods).end;
            periods.overlaps(columns)
        },
    );
    let Some(Finding {
        history: items,
        change,
    }) = found
    else {
        return QueueAssessment::default();
    };

    let columns = items.range.grid.columns_in(period);
    let changed = change.as_ref().map(|it| it.periods.after.clone());
    let (causes, description) = match change {
        Some(change) => explain_change(&items, change),
        None => (standing::backlog_causes(&items, &columns), None),
    };

    let lasts = description
        .as_ref()
        .is_none_or(|it| it.until.is_none_or(|until| until >= period.1));
    let present = if lasts { &causes[..] } else { &[] };
    QueueAssessment {
        needs: needs::needs(&items, columns.end, changed, present),
        explanation: BacklogExplanation::new(causes, description),
    }
}

/// Returns the named terms of a change, and the causes that hold during it anyway.
fn explain_change(
    items: &Items<'_>,
    change: Change<BacklogCause>,
) -> (Vec<BacklogCause>, Option<BacklogChange>) {
    let periods = extent(items, &change);
    let burst = is_burst(items, &change).then(|| items.recording.millis(&change.periods.after));

    let mut causes = Vec::from_iter(change.terms.into_iter().map(|term| {
        let mut cause = as_burst(term.cause, burst);
        cause.part_mut().percent = Some(term.percent);
        cause
    }));
    match causes.is_empty() {
        true => causes = standing::all_causes(items, &periods.after),
        false => add_standing(
            &mut causes,
            standing::structural_causes(items, &periods.after),
        ),
    }
    if causes.is_empty() {
        causes.push(BacklogCause::MoreWaiting {
            before: items.waiting(&periods.before).round() as u64,
            after: items.peak(&periods.after).1.round() as u64,
            part: Part::default(),
        });
    }

    let grid = items.range.grid;
    let until = (periods.after.end < items.end).then(|| grid.start_of(periods.after.end));
    for cause in &mut causes {
        cause.part_mut().has_ended = until.is_some();
    }

    let [before, mut after] = periods.map(|columns| items.load(columns));
    let remaining = items.remaining_consumers(&periods.after);
    if remaining < after.consumers {
        // The time of the change is that of the first cause, and these consumers left later.
        causes.sort_by_key(|it| matches!(it, BacklogCause::FewerConsumers { .. }));
        after.consumers = remaining;
    }

    let since = grid.start_of(periods.after.start);
    (
        causes,
        Some(BacklogChange {
            since,
            until,
            before,
            after,
        }),
    )
}

/// Adds the causes that were not found as terms. Starvation says more than the arrivals that cause
/// it, and the listing more than the longer times, so they come before those.
fn add_standing(causes: &mut Vec<BacklogCause>, standing: Vec<BacklogCause>) {
    use BacklogCause::{
        FewerDepartures, Listing, LongerAttempts, MoreArrivals, SlowItems, Starvation,
    };

    for cause in standing {
        if causes
            .iter()
            .any(|it| discriminant(it) == discriminant(&cause))
        {
            continue;
        }
        let position = causes.iter().position(|other| {
            matches!(
                (&cause, other),
                (Starvation { .. }, MoreArrivals { .. })
                    | (
                        Listing { .. },
                        LongerAttempts { .. }
                            | SlowItems { values: None, .. }
                            | FewerDepartures { .. }
                    )
            )
        });
        causes.insert(position.unwrap_or(causes.len()), cause);
    }
}

/// Returns the periods of a change as an operator sees it. A burst lasts until it is worked off,
/// and consumers have left when they did their last work.
fn extent(items: &Items<'_>, change: &Change<BacklogCause>) -> Periods {
    let Periods { before, mut after } = change.periods.clone();
    match change.terms.first().map(|term| &term.cause) {
        Some(BacklogCause::FewerConsumers { .. }) => after.start = items.departure(&change.periods),
        _ if is_burst(items, change) => after.end = recovery(items, &change.periods).end,
        _ => {}
    }
    Periods {
        before: before.start..after.start,
        after,
    }
}

/// Whether the arrivals have returned to normal, and their backlog has outlasted them.
fn is_burst(items: &Items<'_>, change: &Change<BacklogCause>) -> bool {
    let is_about_arrivals = matches!(
        change.terms.first().map(|it| &it.cause),
        Some(BacklogCause::MoreArrivals { .. })
    );
    is_about_arrivals && recovery(items, &change.periods).len() > change.periods.after.len()
}

/// Returns the columns after a change in which the backlog is still higher than before.
fn recovery(items: &Items<'_>, periods: &Periods) -> Range<usize> {
    let usual = items.waiting(&periods.before);
    periods.after.end..items.return_to(usual, &(periods.after.end..items.end))
}

fn as_burst(cause: BacklogCause, within_ms: Option<u64>) -> BacklogCause {
    match (cause, within_ms) {
        (
            BacklogCause::MoreArrivals {
                values,
                before_per_hour,
                after_per_hour,
                part,
            },
            Some(within_ms),
        ) => {
            let items = after_per_hour.saturating_sub(before_per_hour) as f64 * within_ms as f64
                / 3_600_000.0;
            BacklogCause::Burst {
                values,
                items: items.round() as u64,
                within_ms,
                part,
            }
        }
        (cause, _) => cause,
    }
}
