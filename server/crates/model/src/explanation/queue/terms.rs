//! Splits the rise of a queue's load into terms. Each is the logarithm of one factor.

use zooscope_protocol::fact::backlog_cause::{BacklogCause, FieldValues};
use zooscope_protocol::fact::cause::Part;

use super::attempts::longer_attempts;
use super::items::{Details, Flow, Items, MIN_ATTEMPTS, per_hour};
use super::priorities::priority_significance;
use crate::explanation::account::{Factor, Growth, Term, keep_large, percent, standouts};
use crate::explanation::series::{MIN_PERIOD_MS, Periods};

pub(super) fn terms(items: &Items<'_>, periods: &Periods) -> Vec<Term<BacklogCause>> {
    let flows = periods.map(|columns| items.work(columns.clone()));
    let details = periods.map(|columns| items.details(columns));
    let mut terms = vec![more_arrivals(items, periods, flows, &details)];

    // Only arrivals can be judged in a moment.
    if items.recording.millis(&periods.after) < MIN_PERIOD_MS || flows[0].finished < MIN_ATTEMPTS {
        return terms;
    }

    if items.has_claims {
        terms.extend(fewer_consumers(items, periods, flows[1]));
        // The durations of lost attempts are rounded, so they may leave a little busy time behind.
        let has_worked = flows[1].attempts > 0 || items.is_worked_on(periods.after.end - 1);
        if has_worked && flows[1].busy_ms > 0 {
            terms.push(repeated_work(items, periods, flows, &details[1]));
            terms.extend(longer_attempts(items, periods, flows, &details));
        }
    } else {
        terms.push(fewer_departures(items, periods, flows));
    }
    terms
}

fn more_arrivals(
    items: &Items<'_>,
    periods: &Periods,
    flows: [Flow; 2],
    details: &[Details; 2],
) -> Term<BacklogCause> {
    /// The share of the added arrivals that the named values must have.
    const MIN_EXPLAINED: f64 = 0.6;

    let series = items.arrival_series();
    let inflation = series.inflation(&periods.before, &periods.after);
    let total = flows.map(|flow| per_hour(flow.arrived, flow.seconds));
    let added = |[before, after]: [u64; 2]| after as f64 - before as f64;

    let floods = details[1]
        .groups
        .fields
        .iter()
        .filter_map(|(field, after)| {
            let sums = [details[0].groups.fields.get(field)?, after];
            let seconds = sums.map(|it| it.recorded_ms as f64 / 1_000.0);
            let counts =
                |value: &str| sums.map(|it| it.values.get(value).map_or(0, |it| it.arrived));
            let rates =
                |value: &str| [0, 1].map(|period| per_hour(counts(value)[period], seconds[period]));

            // The remaining values are one member, so that a flood of a new value has a comparison.
            let listed = [0, 1].map(|period| {
                after
                    .values
                    .keys()
                    .map(|it| counts(it)[period])
                    .sum::<u64>()
            });
            let remaining = [0, 1].map(|period| {
                let expected =
                    flows[period].arrived as f64 * seconds[period] / flows[period].seconds;
                (expected as u64).saturating_sub(listed[period])
            });
            let members = after
                .values
                .keys()
                .map(|value| (Some(&**value), counts(value)))
                .chain([(None, remaining)]);
            let members = members.filter(|(_, counts)| *counts != [0, 0]);
            let found = standouts(
                members.map(|(value, counts)| (value, Growth::of_rate(counts, seconds, inflation))),
            );

            let mut values = Vec::from_iter(found.keys.into_iter().flatten());
            keep_large(&mut values, |value| added(rates(value)));
            let own = [0, 1].map(|period| values.iter().map(|it| rates(it)[period]).sum());
            let is_main = !values.is_empty() && added(own) >= MIN_EXPLAINED * added(total).max(1.0);
            is_main.then(|| (found.significance, items.field_values(field, &values), own))
        });

    let significance = series.significance(&periods.before, &periods.after);
    let (significance, values, [before_per_hour, after_per_hour]) =
        match floods.max_by(|a, b| a.0.total_cmp(&b.0)) {
            Some((own, values, rates)) => (own.max(significance), Some(values), rates),
            None => (
                significance.max(priority_significance(details, inflation)),
                None,
                total,
            ),
        };
    Term {
        factor: Factor::Volume,
        size: Growth::of_rate(flows.map(|it| it.arrived), flows.map(|it| it.seconds), 1.0).log,
        significance,
        cause: Some(BacklogCause::MoreArrivals {
            values,
            before_per_hour,
            after_per_hour,
            part: Part::default(),
        }),
    }
}

/// A queue that keeps up has as many departures as arrivals. Unless the arrivals have changed, both
/// periods therefore show its earlier departures, which makes the comparison more precise.
fn fewer_departures(
    items: &Items<'_>,
    periods: &Periods,
    [before, after]: [Flow; 2],
) -> Term<BacklogCause> {
    const MAX_STEADY_SIGNIFICANCE: f64 = 2.0;

    let arrivals = items
        .arrival_series()
        .significance(&periods.before, &periods.after);
    let kept_up =
        (before.arrived.abs_diff(before.finished) as f64) < (before.arrived as f64).sqrt();
    let (earlier, seconds) = match kept_up && arrivals.abs() < MAX_STEADY_SIGNIFICANCE {
        true => (
            before.finished + after.arrived,
            before.seconds + after.seconds,
        ),
        false => (before.finished, before.seconds),
    };

    let departures = items.departure_series();
    let inflation = departures.inflation(&periods.before, &periods.after);
    let fall = Growth::of_rate(
        [after.finished, earlier],
        [after.seconds, seconds],
        inflation,
    );
    let [before_per_hour, after_per_hour] =
        [before, after].map(|it| per_hour(it.finished, it.seconds));
    let cause = BacklogCause::FewerDepartures {
        before_per_hour,
        after_per_hour,
        part: Part::default(),
    };

    // A queue without departures has no error of its own, so only the earlier count matters.
    let expected = earlier as f64 / seconds * after.seconds;
    let missing = (expected - after.finished as f64)
        / (inflation * expected * (1.0 + after.seconds / seconds)).sqrt();
    Term {
        factor: Factor::Consumers,
        size: fall.log,
        significance: fall.significance().max(missing),
        cause: (after_per_hour < before_per_hour).then_some(cause),
    }
}

/// An idle consumer cannot be seen, so fewer are only certain while items wait.
fn fewer_consumers(items: &Items<'_>, periods: &Periods, flow: Flow) -> Option<Term<BacklogCause>> {
    let (before, after) = (
        items.consumers(&periods.before)?,
        items.remaining_consumers(&periods.after)?,
    );
    let saturated = items.flow_of(periods.after.clone().filter(|it| items.is_saturated(*it)));
    let is_certain = saturated.seconds >= flow.seconds / 3.0 && !is_routine(items, periods, after);

    Some(Term {
        factor: Factor::Consumers,
        size: (f64::from(before) / f64::from(after).max(0.5)).ln(),
        significance: if is_certain { f64::INFINITY } else { 0.0 },
        cause: (after < before).then_some(BacklogCause::FewerConsumers {
            before,
            after,
            part: Part::default(),
        }),
    })
}

/// Whether items have often waited for so few consumers, with a similar backlog. That is so if the
/// consumers run on a schedule.
fn is_routine(items: &Items<'_>, periods: &Periods, consumers: u32) -> bool {
    let earlier = 0..periods.after.start;
    let alike = items.flow_of(earlier.clone().filter(|column| {
        let count = items.columns[*column].and_then(|sums| sums.max_consumers);
        count.is_some_and(|it| it <= consumers) && items.is_saturated(*column)
    }));

    alike.seconds >= items.recording.seconds(&earlier) / 3.0
        && items.peak(&periods.after).1 <= 2.0 * items.peak(&earlier).1
}

fn repeated_work(
    items: &Items<'_>,
    periods: &Periods,
    [before, after]: [Flow; 2],
    details: &Details,
) -> Term<BacklogCause> {
    Term {
        factor: Factor::Repetition,
        size: (after.attempts_per_item() / before.attempts_per_item()).ln(),
        significance: items
            .return_series()
            .significance(&periods.before, &periods.after),
        cause: Some(repetition(items, after, details)),
    }
}

/// Describes the repeated work of a period.
pub(super) fn repetition(items: &Items<'_>, flow: Flow, details: &Details) -> BacklogCause {
    // The details may have been kept for only a part of the period.
    let is_complete = details.recorded_ms as f64 >= 900.0 * flow.seconds;
    BacklogCause::RepeatedWork {
        values: failing_values(items, details),
        items: Some(details.groups.returned_items).filter(|count| is_complete && *count > 0),
        percent: percent(flow.returned, flow.attempts),
        part: Part::default(),
    }
}

/// Finds the values whose items come back far more often than the others.
fn failing_values(items: &Items<'_>, details: &Details) -> Option<FieldValues> {
    let fields = details.groups.fields.iter().filter_map(|(field, sums)| {
        let members = sums.values.iter().map(|(value, own)| {
            let returned = own.returned_items as f64 + 0.5;
            let log = (returned / (own.arrived.max(own.returned_items) as f64 + 0.5)).ln();
            (
                &**value,
                Growth {
                    log,
                    variance: 1.0 / returned,
                },
            )
        });

        let found = standouts(members);
        let returned: u64 = found
            .keys
            .iter()
            .map(|value| sums.values[*value].returned_items)
            .sum();
        let is_main = returned > 0 && 3 * returned >= 2 * details.groups.returned_items;
        is_main.then(|| (found.significance, items.field_values(field, &found.keys)))
    });
    fields
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, values)| values)
}
