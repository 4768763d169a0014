//! The part of a lock's added load that comes from more requests: of some clients, of all, or of
//! new ones. Each request counts with the earlier hold time of its client.

use zooscope_protocol::fact::cause::Part;
use zooscope_protocol::fact::wait_cause::WaitCause;

use super::turns::{Client, Turns, mean_hold, sum};
use crate::explanation::account::{
    Factor, Growth, MIN_STANDOUT_FACTOR, Term, keep_large, standouts,
};
use crate::explanation::series::{MIN_SIGNIFICANCE, Periods};
use crate::sums::TurnSums;

/// Returns the factor by which the requests have fallen because waiting clients cannot ask.
///
/// It is the typical fall at the clients that stayed. They may also have been given less work, so
/// the factor is limited to what the longer turns can explain.
pub(super) fn back_pressure(turns: &Turns<'_>, periods: &Periods, clients: &[Client<'_>]) -> f64 {
    const MIN_REQUESTS: u64 = 5;

    let seconds = periods.map(|columns| turns.recording.seconds(columns));
    let rate = |client: &Client<'_>, period: usize| {
        client.sums[period].requests() as f64 / seconds[period]
    };
    let earlier = clients
        .iter()
        .filter(|it| it.sums[0].requests() >= MIN_REQUESTS);

    let [before, after] = periods.map(|columns| {
        let total = turns.total(columns);
        (total.waited_ms + total.held_ms) as f64 / 1_000.0 / total.requests().max(1) as f64
    });
    let usual_rate = lower_median(earlier.clone().map(|it| rate(it, 0))).unwrap_or(0.0);
    let limit = 1.0 / (1.0 + usual_rate * (after - before).max(0.0));

    let stayed = earlier.filter(|it| has_stayed(it, periods));
    let fall = lower_median(stayed.map(|it| rate(it, 1) / rate(it, 0)));
    fall.unwrap_or(0.0).max(limit).min(1.0)
}

/// Splits the added requests into terms. `seconds` has the lengths of both periods, after the back
/// pressure was undone.
pub(super) fn more_requests(
    turns: &Turns<'_>,
    periods: &Periods,
    clients: &[Client<'_>],
    seconds: [f64; 2],
) -> Vec<Term<WaitCause>> {
    let real_seconds = periods.map(|columns| turns.recording.seconds(columns));
    let inflation = turns
        .request_series(&turns.totals)
        .inflation(&periods.before, &periods.after);
    let growth = |group: &[&Client<'_>]| Growth::of_rate(requests(group), real_seconds, inflation);
    let per_hour = |counts: [u64; 2]| {
        [0, 1].map(|it| (counts[it] as f64 * 3_600.0 / real_seconds[it]).round() as u64)
    };
    let size =
        |group: &[&Client<'_>]| -> f64 { group.iter().map(|it| added_load(it, seconds)).sum() };

    // A crowded column keeps only its main clients, so the others seem to come and go.
    let unnamed = sum(clients
        .iter()
        .filter(|it| it.name.is_none())
        .map(|it| &it.sums[0]));
    let has_names = 5 * unnamed.requests() <= turns.total(&periods.before).requests();

    let (mut rest, moved): (Vec<_>, Vec<_>) =
        clients.iter().partition(|it| has_stayed(it, periods));
    let found = standouts(
        rest.iter()
            .filter(|it| requests(&[it]) != [0, 0])
            .map(|it| (it.name, growth(&[it]))),
    );
    let is_eager = |client: &mut &Client<'_>| {
        let Some(name) = client
            .name
            .filter(|_| has_names && found.keys.contains(&client.name))
        else {
            return false;
        };
        let own = turns.request_series(&turns.columns_of(name));
        growth(&[client]).is_at_least(MIN_STANDOUT_FACTOR)
            && own.significance(&periods.before, &periods.after) >= MIN_SIGNIFICANCE
    };
    let mut eager = Vec::from_iter(rest.extract_if(.., is_eager));
    let mut terms = vec![Term::unnamed(Factor::Volume, size(&eager))];

    keep_large(&mut eager, |it| added_load(it, seconds));
    if let Some((client, others)) = turns.culprits(&eager, periods) {
        let [before_per_hour, after_per_hour] = per_hour(requests(&eager));
        terms[0].size -= size(&eager);
        terms.push(Term {
            factor: Factor::Volume,
            size: size(&eager),
            significance: found.significance,
            cause: Some(WaitCause::EagerClient {
                client,
                others,
                before_per_hour,
                after_per_hour,
                part: Part::default(),
            }),
        });
    }

    // Those that came are set off against those that left. One more among many is no cause.
    let [before, after] = client_counts(turns, periods, clients);
    if after > before + before / 4 && has_names {
        let variance = moved
            .iter()
            .map(|it| load_variance(it, seconds))
            .sum::<f64>()
            * inflation;
        terms.push(Term {
            factor: Factor::Volume,
            size: size(&moved),
            significance: size(&moved) / variance.sqrt(),
            cause: Some(WaitCause::MoreClients {
                before,
                after,
                part: Part::default(),
            }),
        });
    } else {
        rest.extend(moved);
    }

    let [before_per_hour, after_per_hour] = per_hour(periods.map(|it| turns.total(it).requests()));
    let cause = WaitCause::MoreRequests {
        before_per_hour,
        after_per_hour,
        part: Part::default(),
    };
    terms.push(Term {
        factor: Factor::Volume,
        size: size(&rest),
        significance: growth(&rest).significance(),
        cause: (after_per_hour as f64 >= 1.15 * before_per_hour as f64).then_some(cause),
    });
    terms
}

fn has_stayed(client: &Client<'_>, periods: &Periods) -> bool {
    client.presence == (periods.before.start..periods.after.end)
}

fn requests(group: &[&Client<'_>]) -> [u64; 2] {
    [0, 1].map(|period| group.iter().map(|it| it.sums[period].requests()).sum())
}

fn added_load(client: &Client<'_>, seconds: [f64; 2]) -> f64 {
    let rate = |period: usize| client.sums[period].requests() as f64 / seconds[period];
    rate(1) * client.usual_hold() - rate(0) * mean_hold(&client.sums[0])
}

fn load_variance(client: &Client<'_>, seconds: [f64; 2]) -> f64 {
    let periods = client.sums.iter().zip(seconds);
    let rate_variance =
        |(sums, seconds): (&TurnSums, f64)| sums.requests() as f64 / (seconds * seconds);
    client.usual_hold().powi(2) * periods.map(rate_variance).sum::<f64>()
}

/// Returns the average number of clients that were present in each period.
fn client_counts(turns: &Turns<'_>, periods: &Periods, clients: &[Client<'_>]) -> [u32; 2] {
    periods.map(|columns| {
        let present_ms = clients.iter().filter(|it| it.name.is_some()).map(|client| {
            let start = client.presence.start.clamp(columns.start, columns.end);
            turns
                .recording
                .millis(&(start..client.presence.end.clamp(start, columns.end)))
        });
        (present_ms.sum::<u64>() as f64 / turns.recording.millis(columns) as f64).round() as u32
    })
}

fn lower_median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? / 2).copied()
}
