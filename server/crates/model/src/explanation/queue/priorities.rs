//! Compares the items of a queue by their priority.

use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::fact::cause::Part;

use super::items::{Details, MIN_ATTEMPTS};
use crate::explanation::account::Growth;

/// Finds the priorities whose items are taken far more rarely than those of more urgent ones.
pub(super) fn starvation(details: &Details) -> Option<BacklogCause> {
    const MIN_ITEMS: u64 = 15;

    let arrivals = &details.groups.arrivals_by_priority;
    let totals = |is_wanted: &dyn Fn(i64) -> bool| {
        let taken = details
            .priorities
            .iter()
            .filter(|(it, _)| is_wanted(**it))
            .map(|(_, it)| it.count);
        let arrived = arrivals
            .iter()
            .filter(|(it, _)| is_wanted(**it))
            .map(|(_, count)| count);
        (taken.sum::<u64>() as f64, arrived.sum::<u64>() as f64)
    };

    let cuts = arrivals.keys().skip(1).filter_map(|&priority| {
        let (urgent_taken, urgent_arrived) = totals(&|it| it < priority);
        let (taken, arrived) = totals(&|it| it >= priority);
        let (urgent_served, served) = ((urgent_taken / urgent_arrived).min(1.0), taken / arrived);

        let items = (arrived - taken) as u64;
        let starves = urgent_taken >= MIN_ATTEMPTS as f64
            && items >= MIN_ITEMS
            && served <= 0.7 * urgent_served;
        starves.then_some((items as f64 * (urgent_served - served), priority, items))
    });
    let (_, priority, items) = cuts.max_by(|a, b| a.0.total_cmp(&b.0))?;
    Some(BacklogCause::Starvation {
        priority,
        items,
        part: Part::default(),
    })
}

/// Returns how certain it is that the arrivals of some priority have risen.
///
/// The clearest of several is chosen, which costs a standard error. If other priorities have begun
/// to starve at the same time, that adds one instead.
pub(super) fn priority_significance([before, after]: &[Details; 2], inflation: f64) -> f64 {
    let seconds = [before, after].map(|it| it.recorded_ms as f64 / 1_000.0);
    let growths = after
        .groups
        .arrivals_by_priority
        .iter()
        .filter_map(|(priority, count)| {
            let earlier = before.groups.arrivals_by_priority.get(priority)?;
            Some(Growth::of_rate([*earlier, *count], seconds, inflation).significance())
        });

    let has_begun = starvation(after).is_some() && starvation(before).is_none();
    growths.fold(0.0, f64::max) + if has_begun { 1.0 } else { -1.0 }
}
