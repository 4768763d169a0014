//! Ranks locks and clients by their waiting.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::contention::{ClientFigures, ContentionProfile, RankedLock, TurnFigures};
use zooscope_protocol::wait_cause::WaitCause;

use super::explanation::{Subject, explain};
use super::range::{Cell, ClientName, Place, SumsRange};
use super::sums::{LockSums, TurnSums};
use crate::learn::MIN_FOLDED;
use crate::saturating_u32;

type Places<'a> = Vec<(&'a Place, &'a Vec<Cell>)>;

/// The profile of the lock or family at `path`, or of all locks, with at most `limit` locks and clients. It has no gaps yet.
///
/// `range` must have all locks, because the explanation of one looks at the others.
pub fn profile(range: &SumsRange, path: Option<&ZnodePath>, limit: usize) -> ContentionProfile {
    let (elections, locks): (Places<'_>, Places<'_>) =
        (range.places.iter()).partition(|(place, _)| range.is_possible_election(place));
    let all = subjects(range, &locks);

    let is_wanted = |(place, _): &(&Place, _)| path.is_none_or(|path| place.belongs_to(path));
    let elections = Vec::from_iter(elections.into_iter().filter(is_wanted));
    let mut wanted = Vec::from_iter(locks.into_iter().filter(is_wanted));

    let may_be_election = path.is_some_and(|path| range.possible_elections.contains(path));
    if may_be_election {
        wanted.clone_from(&elections);
    }
    let whole = subject(range, path.cloned().unwrap_or_default(), &wanted);

    let rank = |subjects: &[Subject<'_>], is_explained: bool| {
        let ranked = ranking(subjects, limit).into_iter();
        Vec::from_iter(ranked.map(|subject| {
            RankedLock {
                path: subject.path.clone(),
                key_count: subject.keys.as_ref().map(|keys| saturating_u32(keys.len())),
                figures: range.figures(&subject.sums, range.all_columns(), subject.keys.is_none()),
                explanation: is_explained
                    .then(|| explain(range, subject, &all))
                    .flatten(),
            }
        }))
    };
    let locks = match (path, &whole.keys) {
        (None, _) => rank(&all, true),
        (Some(_), Some(_)) => rank(&single_locks(range, &wanted), true),
        (Some(_), None) => Vec::new(),
    };

    let is_one_lock = path.is_some() && whole.keys.is_none();
    let mut figures = range.figures(&whole.sums, range.all_columns(), is_one_lock);
    if path.is_none() {
        figures.nested.clear();
    } else if whole.cells.is_empty() {
        // The path may be no lock, a hidden one, or one whose waiters cannot be seen.
        figures = TurnFigures {
            recorded_ms: figures.recorded_ms,
            ..TurnFigures::default()
        };
    }

    let listed_ms: u64 = locks.iter().filter_map(|it| it.figures.waiting_ms).sum();
    let (clients, other_clients) = clients(&whole.sums, limit);
    ContentionProfile {
        path: path.cloned(),
        from: range.from,
        to: range.column_start(range.columns.len()),
        figures,
        may_be_election,
        is_partial: path.is_some_and(|path| {
            !range.crowded_columns(path, &whole.cells).is_empty()
                || whole.sums.holds.count() < whole.sums.total.holds
        }),
        explanation: (path.filter(|_| !may_be_election)).and_then(|_| explain(range, &whole, &all)),
        other_locks_ms: match is_one_lock {
            true => 0,
            false => whole.sums.total.waited_ms.saturating_sub(listed_ms),
        },
        locks,
        possible_elections: match is_one_lock {
            true => Vec::new(),
            false => rank(&single_locks(range, &elections), false),
        },
        clients,
        other_clients,
        gaps: Vec::new(),
    }
}

/// The main cause of the waiting at each of these locks, if there is one.
pub fn main_causes(range: &SumsRange, locks: &[ZnodePath]) -> BTreeMap<ZnodePath, WaitCause> {
    let counted = range.places.iter();
    let counted = Vec::from_iter(counted.filter(|(place, _)| !range.is_possible_election(place)));
    let all = subjects(range, &counted);

    let wanted = counted.iter().copied();
    let wanted = Vec::from_iter(wanted.filter(|(place, _)| locks.contains(place.path())));
    let causes = single_locks(range, &wanted).into_iter().filter_map(|lock| {
        let cause = explain(range, &lock, &all)?.causes.first()?.fact()?.clone();
        (!matches!(cause, WaitCause::Even { .. })).then_some((lock.path, cause))
    });
    causes.collect()
}

/// Each large family, and each other lock.
fn subjects<'a>(range: &SumsRange, places: &Places<'a>) -> Vec<Subject<'a>> {
    let mut families: BTreeMap<Option<ZnodePath>, Places<'a>> = BTreeMap::new();
    for &(place, cells) in places {
        families
            .entry(place.family())
            .or_default()
            .push((place, cells));
    }

    let mut subjects = Vec::new();
    for (pattern, members) in families {
        let has_others = members.iter().any(|(place, cells)| {
            matches!(place, Place::Others(_)) && cells.iter().any(|cell| !cell.sums.is_empty())
        });
        match pattern.filter(|_| has_others || members.len() >= MIN_FOLDED) {
            Some(pattern) => subjects.push(subject(range, pattern, &members)),
            None => subjects.extend(single_locks(range, &members)),
        }
    }
    subjects
}

fn single_locks<'a>(range: &SumsRange, places: &Places<'a>) -> Vec<Subject<'a>> {
    let locks = places.iter().filter(|(it, _)| matches!(it, Place::Lock(_)));
    locks
        .map(|&(place, cells)| subject(range, place.path().clone(), &vec![(place, cells)]))
        .collect()
}

fn subject<'a>(range: &SumsRange, path: ZnodePath, places: &Places<'a>) -> Subject<'a> {
    let cells = Vec::from_iter(places.iter().flat_map(|(_, cells)| *cells));

    let is_own = |place: &Place| matches!(place, Place::Lock(own) if *own == path);
    let is_family = !places.iter().all(|(place, _)| is_own(place));
    let keys = places.iter().filter_map(|&(place, cells)| match place {
        Place::Lock(key) => Some((key, cells.iter().map(|it| it.sums.total.waited_ms).sum())),
        Place::Others(_) => None,
    });

    Subject {
        keys: is_family.then(|| keys.collect()),
        sums: SumsRange::sum(&cells, &range.all_columns()),
        path,
        cells,
    }
}

/// A lock whose waiters cannot be seen may have some, so it comes last instead of being left out.
fn ranking<'a, 'b>(subjects: &'a [Subject<'b>], limit: usize) -> Vec<&'a Subject<'b>> {
    let mut ranked = Vec::from_iter(subjects.iter().filter(|subject| {
        let sums = &subject.sums;
        sums.total.waited_ms > 0 || sums.total.gave_up > 0 || sums.has_unseen_waiters
    }));

    ranked.sort_by_key(|subject| {
        let sums = &subject.sums;
        Reverse((sums.total.waited_ms, sums.total.gave_up, sums.busy_ms))
    });
    ranked.truncate(limit);
    ranked
}

fn clients(sums: &LockSums<ClientName>, limit: usize) -> (Vec<ClientFigures>, ClientFigures) {
    let mut clients = Vec::from_iter(&sums.clients);
    clients.sort_by_key(|(_, own)| Reverse((own.caused_ms, own.waited_ms, own.held_ms)));
    clients.truncate(limit);

    // Between two holders of a semaphore, nobody causes the waiting.
    let total = TurnSums {
        caused_ms: sums.total.waited_ms,
        ..sums.total
    };
    let others = clients
        .iter()
        .fold(total, |rest, (_, own)| rest.without(own));

    let listed = clients.iter().map(|(name, own)| client_figures(name, own));
    (listed.collect(), client_figures("", &others))
}

fn client_figures(name: &str, sums: &TurnSums) -> ClientFigures {
    ClientFigures {
        name: name.to_owned(),
        acquisitions: sums.acquired,
        gave_up: sums.gave_up,
        holds: sums.holds,
        held_ms: sums.held_ms,
        typical_hold_ms: sums.typical_hold_ms(),
        waited_ms: sums.waited_ms,
        caused_ms: sums.caused_ms,
    }
}
