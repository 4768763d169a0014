//! The text of `zooscope contention`. A turn is one client's use of a lock: its wait, and its hold
//! if it gets the lock.

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::contention::{
    ClientFigures, ContentionProfile, MAY_BE_ELECTION, RankedLock, TurnFigures, UNKNOWN_HOLDERS,
    WaitChange, WaitExplanation,
};
use zooscope_protocol::text::duration::format_short_duration;

use super::figures::{self, Change, average, gaps_remark, per_minute, percent, percentiles, rate};
use super::table::{cell, table};
use super::terminal::{one_line, paragraph};

pub(super) fn report(profile: &ContentionProfile) -> String {
    let figures = &profile.figures;
    if figures.recorded_ms == 0 {
        return "The console was not counting in this time.\n".to_owned();
    }

    let mut parts = vec![paragraph(&summary(profile))];
    if let Some(explanation) = &profile.explanation {
        parts.push(explain(explanation, profile.from));
    }
    if profile.path.is_some() && figures.acquisitions > Some(0) {
        let change = profile
            .explanation
            .as_ref()
            .and_then(|it| it.change.as_ref());
        parts.push(comparison(figures, change));
    }

    if !profile.locks.is_empty() {
        parts.push(ranking(profile));
    }
    if profile.path.is_some() && !profile.clients.is_empty() {
        parts.push(clients(profile));
    }

    parts.extend(remarks(profile).iter().map(|remark| paragraph(remark)));
    parts.join("\n")
}

fn summary(profile: &ContentionProfile) -> String {
    let figures = &profile.figures;
    let period = format!("From {:#} to {:#}", profile.from, profile.to);
    let place = profile.path.as_ref().map_or("locks", |path| path.as_str());

    match (figures.waiting_ms, figures.waiting) {
        (None, _) if figures.acquisitions.is_none() && figures.held.is_none() => {
            format!("{period}, the console counted no turn at {place}.")
        }
        (Some(0), _) => format!("{period}, no client was seen waiting for {place}."),
        (_, Some(waiting)) => {
            let waiting = average(waiting);
            format!("{period}, on average {waiting} clients were waiting for {place}.")
        }
        (_, None) => {
            format!("{period}, the waiting for {place} is unknown: waiters create no znodes there.")
        }
    }
}

fn explain(explanation: &WaitExplanation, from: Timestamp) -> String {
    let (causes, advice) = (&explanation.causes, &explanation.advice);
    let change = explanation.change.as_ref().map(period);
    figures::explanation(&explanation.headline, causes, advice, change, from)
}

fn period(change: &WaitChange) -> Change {
    Change {
        since: change.since,
        until: change.until,
    }
}

/// Formats the figures of the requested range as a table. A change adds two rows, whose times can
/// lie outside that range.
fn comparison(whole: &TurnFigures, change: Option<&WaitChange>) -> String {
    let row = |(name, figures): (&str, &TurnFigures)| {
        [
            name.to_owned(),
            cell(figures.waiting.map(average)),
            cell(figures.busy.map(percent)),
            cell(
                figures
                    .requests
                    .map(|count| rate(per_minute(count, figures.recorded_ms))),
            ),
            cell(figures.acquisitions),
            cell(figures.gave_up),
            percentiles(figures.held),
            percentiles(figures.waited),
        ]
    };

    let parts = change.map(|it| period(it).labels().into_iter().zip([&it.before, &it.after]));
    let periods = [("range", whole)]
        .into_iter()
        .chain(parts.into_iter().flatten());
    let headings = [
        "TIME",
        "WAITING",
        "BUSY",
        "REQUESTS",
        "ACQUIRED",
        "GAVE UP",
        "HOLD P50/P95",
        "WAIT P50/P95",
    ];
    table(headings, periods.map(row))
}

fn ranking(profile: &ContentionProfile) -> String {
    let whole = &profile.figures;
    let row = |lock: &RankedLock| {
        let figures = &lock.figures;
        let counted_ms = figures.waiting_ms.filter(|_| !lock.may_be_election);
        let cause = lock.explanation.as_ref().map(|it| it.headline.as_str());
        [
            cell(&lock.path),
            cell(counted_ms.map(|part| share(part, whole))),
            cell(figures.waiting.map(average)),
            cell(figures.busy.map(percent)),
            cell(figures.waited.map(|it| format_short_duration(it.p95_ms))),
            cell(figures.gave_up),
            cell(cause.or(lock.may_be_election.then_some(MAY_BE_ELECTION))),
        ]
    };

    let others = (profile.other_locks_ms > 0).then(|| {
        let mut row = [(); 7].map(|()| String::new());
        row[0] = "(others)".to_owned();
        row[1] = share(profile.other_locks_ms, whole);
        row[2] = average(profile.other_locks_ms as f64 / whole.recorded_ms as f64);
        row
    });

    let headings = [
        "LOCK",
        "SHARE",
        "WAITING",
        "BUSY",
        "WAIT P95",
        "GAVE UP",
        "MAIN CAUSE",
    ];
    table(headings, profile.locks.iter().map(row).chain(others))
}

fn clients(profile: &ContentionProfile) -> String {
    let whole = &profile.figures;
    let has_holders = !whole.lacks_holders;
    let row = |client: &ClientFigures| {
        [
            match client.name.is_empty() {
                true => "(others)".to_owned(),
                false => cell(&client.name),
            },
            cell(
                whole
                    .waiting_ms
                    .filter(|_| has_holders)
                    .map(|_| share(client.caused_ms, whole)),
            ),
            cell(whole.waiting_ms.map(|_| share(client.waited_ms, whole))),
            cell(
                whole
                    .acquisitions
                    .filter(|_| has_holders)
                    .map(|_| client.acquisitions),
            ),
            cell(whole.gave_up.map(|_| client.gave_up)),
            cell(client.typical_hold_ms.map(format_short_duration)),
        ]
    };

    // The row for all other clients appears only if they have used the lock, or account for more
    // than 0.5% of the waiting time. Each handover leaves a few milliseconds of waiting that belong
    // to no client, and that alone is not worth a row.
    let others = Some(&profile.other_clients).filter(|others| {
        let is_notable = |waiting_ms: u64| Some(200 * waiting_ms) > whole.waiting_ms;
        let has_held = others.acquisitions + others.gave_up > 0 || is_notable(others.caused_ms);
        is_notable(others.waited_ms) || has_holders && has_held
    });
    let headings = [
        "CLIENT",
        "CAUSED",
        "SUFFERED",
        "ACQUIRED",
        "GAVE UP",
        "TYPICAL HOLD",
    ];
    table(headings, profile.clients.iter().chain(others).map(row))
}

fn remarks(profile: &ContentionProfile) -> Vec<String> {
    let figures = &profile.figures;
    let mut remarks = Vec::new();

    if profile.may_be_election {
        remarks.push("This may be an election, so its waiters may be standbys.".to_owned());
    } else if profile.path.is_some()
        && profile.explanation.is_none()
        && figures.waiting_ms > Some(0)
    {
        remarks.push("Too little is known about its turns for an explanation.".to_owned());
    }

    if figures.lacks_holders && profile.path.is_some() {
        remarks.push(UNKNOWN_HOLDERS.to_owned());
    }
    if !profile.possible_elections.is_empty() {
        let paths = profile
            .possible_elections
            .iter()
            .map(|it| one_line(it.path.as_str()));
        let paths = Vec::from_iter(paths).join(", ");
        remarks.push(format!(
            "Not in the total, because they may be elections: {paths}"
        ));
    }
    if profile.is_partial {
        remarks.push(
            "Some turns may be missing, because too many locks were in use to store each."
                .to_owned(),
        );
    }
    if !profile.gaps.is_empty() {
        remarks.push(gaps_remark(figures.recorded_ms));
    }
    remarks
}

/// Formats `part_ms` as a percentage of the total waiting time.
fn share(part_ms: u64, whole: &TurnFigures) -> String {
    percent(part_ms as f64 / whole.waiting_ms.unwrap_or(0).max(1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_sums_give_a_client_no_caused_share() {
        let shares = |lacks_holders| {
            let profile = ContentionProfile {
                figures: TurnFigures {
                    waiting_ms: Some(6_000),
                    lacks_holders,
                    ..TurnFigures::default()
                },
                clients: vec![ClientFigures {
                    name: "10.0.0.5".to_owned(),
                    waited_ms: 6_000,
                    ..ClientFigures::default()
                }],
                ..ContentionProfile::default()
            };
            clients(&profile).matches('%').count()
        };

        assert_eq!([false, true].map(shares), [2, 1]);
    }
}
