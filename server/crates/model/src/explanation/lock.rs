//! Explains why clients wait at a lock or at a family of locks.
//!
//! A *turn* or *request* is one attempt at a lock, and a *key* is one lock of a family. The load is
//! the sum over all clients of their requests multiplied by their mean hold.

mod history;
mod holds;
mod requests;
mod stalls;
mod standing;
mod turns;

use std::ops::Range;

use zooscope_protocol::fact::cause::Part;
use zooscope_protocol::fact::wait_cause::WaitCause;
use zooscope_protocol::history::contention::{WaitChange, WaitExplanation};
use zooscope_protocol::{Timestamp, ZnodePath};

use self::history::ALWAYS_BUSY;
use self::turns::{MIN_TURNS, Turns};
use super::change::{Change, Finding, History as _, find_change};
use super::past::Past;
use super::series::Periods;
use crate::sums::SumsRange;

/// Explains the waiting at a lock or family during `period`. Returns `None` if no client has
/// waited, or if there are too few turns to say anything.
pub fn explain_lock(
    past: &Past<'_>,
    path: &ZnodePath,
    period: (Timestamp, Timestamp),
) -> Option<WaitExplanation> {
    let Finding {
        history: turns,
        change,
    } = find_change(
        past,
        period,
        |range| Turns::of(range, path),
        |_, change, columns| change.periods.overlaps(columns),
    )?;

    let columns = turns.range.grid.columns_in(period);
    let total = turns.total(&columns);
    if total.waited_ms == 0 && !turns.has_unseen_waiters {
        return None;
    }

    let Some(change) = change else {
        // The range of the request has the narrowest columns, and the figures that are shown.
        let shown = match std::ptr::eq(turns.range, past.shown) {
            true => turns,
            false => Turns::of(past.shown, path)?,
        };
        let columns = shown.range.grid.columns_in(period);
        let is_enough = shown.total(&columns).requests() >= MIN_TURNS;
        return WaitExplanation::new(is_enough.then(|| standing::causes(&shown, &columns))?, None);
    };

    let description = describe(&turns, &change.periods);
    let causes = causes(&turns, change, description.until.is_some());
    WaitExplanation::new(causes, Some(description))
}

/// Returns the named terms of a change, followed by the causes that hold during it anyway.
fn causes(turns: &Turns<'_>, change: Change<WaitCause>, has_ended: bool) -> Vec<WaitCause> {
    let mut causes = Vec::from_iter(change.terms.into_iter().map(|mut term| {
        term.cause.part_mut().percent = Some(term.percent);
        term.cause
    }));

    // A client that has always caused most of the waiting does not explain a rise.
    for cause in standing::causes(turns, &change.periods.after) {
        let is_new = causes
            .iter()
            .all(|it| std::mem::discriminant(it) != std::mem::discriminant(&cause));
        if is_new && !matches!(cause, WaitCause::MainHolder { .. } | WaitCause::Even { .. }) {
            causes.push(cause);
        }
    }
    if causes.is_empty() {
        causes.push(unexplained_rise(turns, &change.periods));
    }

    for cause in &mut causes {
        cause.part_mut().has_ended = has_ended;
    }
    causes
}

fn unexplained_rise(turns: &Turns<'_>, periods: &Periods) -> WaitCause {
    let hundredths = |share: f64| (share * 100.0).round();
    let [before, after] = periods.map(|columns| turns.busy(columns));

    if before < ALWAYS_BUSY && after >= ALWAYS_BUSY {
        return WaitCause::AlwaysBusy {
            before_percent: hundredths(before) as u32,
            after_percent: hundredths(after) as u32,
            part: Part::default(),
        };
    }

    let [before_hundredths, after_hundredths] =
        periods.map(|it| hundredths(turns.waiting(it)) as u64);
    WaitCause::MoreWaiting {
        before_hundredths,
        after_hundredths,
        part: Part::default(),
    }
}

fn describe(turns: &Turns<'_>, periods: &Periods) -> WaitChange {
    let (range, after) = (turns.range, &periods.after);
    let figures = |columns: &Range<usize>| {
        let sums = SumsRange::sum(&turns.cells, columns);
        range.figures(&sums, columns.clone(), turns.keys.is_none())
    };

    WaitChange {
        since: range.grid.start_of(after.start),
        until: (after.end < turns.end()).then(|| range.grid.start_of(after.end)),
        before: figures(&periods.before),
        after: figures(after),
        clients: Vec::new(),
    }
}
