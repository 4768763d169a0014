//! Ranks locks and clients by their waiting time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::api::request::ContentionProfileRequest;
use zooscope_protocol::history::contention::{
    ClientFigures, ContentionProfile, RankedLock, TurnFigures, WaitChange, WaitExplanation,
};
use zooscope_protocol::{SessionId, ZnodePath};

use super::chart::Chart;
use super::subject::Subject;
use crate::explanation::{Past, explain_lock};
use crate::learn::MIN_FOLDED;
use crate::saturating_u32;
use crate::sums::{Cell, ClientName, LockSums, Place, SumsRange, TurnSums};

const MAX_HOT_KEYS: usize = 5;

type Places<'a> = Vec<(&'a Place, &'a Vec<Cell>)>;

/// The columns for which the profile reports figures. Earlier columns are used only to detect a
/// change.
struct Period<'a> {
    past: &'a Past<'a>,
    range: &'a SumsRange,
    columns: Range<usize>,
}

/// Computes the profile of one lock, one family or all locks. `limit` is the maximum length of the
/// list of locks, and of the list of clients.
///
/// `past` must contain all locks, because the explanation for one lock compares it with the
/// others.
pub fn profile(
    past: &Past<'_>,
    request: &ContentionProfileRequest,
    limit: usize,
) -> ContentionProfile {
    let range = past.shown;
    let path = request.path.as_ref();
    let client = request.client.as_deref();
    let chart = Chart::of(range);
    let selected = (chart.bars).selected(request.selected_from, request.selected_to);
    let period = Period {
        past,
        range,
        columns: (selected.as_ref()).map_or(range.all_columns(), |bars| chart.columns_of(bars)),
    };

    // Possible elections are kept out of the totals, because their waiters may be standbys, which
    // are not blocked. They are listed separately, unless the query asks for exactly that path.
    let (mut elections, mut wanted): (Places<'_>, Places<'_>) =
        (range.places.iter()).partition(|(place, _)| range.is_possible_election(place));
    let text = request.q.to_lowercase();
    for places in [&mut elections, &mut wanted] {
        places.retain(|(place, cells)| {
            path.map_or_else(|| matches(place, cells, &text), |it| place.belongs_to(it))
        });
    }

    let may_be_election = path.is_some_and(|path| range.possible_elections.contains(path));
    if may_be_election {
        wanted.clone_from(&elections);
    }
    let whole = period.subject(path.cloned().unwrap_or_default(), &wanted);
    let is_one_lock = path.is_some() && whole.keys.is_none();

    // The text filter does not apply within a family, because its figures and its explanation cover
    // all its locks.
    wanted.retain(|(place, cells)| path.is_none() || matches(place, cells, &text));
    // Choose the rows to rank. One lock has none. A family, or a search without `*`, lists single
    // locks. Otherwise each large family is one row.
    let parts = match path {
        _ if is_one_lock => Vec::new(),
        None if text.is_empty() || text.contains('*') => period.subjects(&wanted),
        _ => period.single_locks(&wanted),
    };
    let ranked = ranking(&parts, client, limit);
    let mut locks = Vec::from_iter(ranked.iter().map(|it| period.row(it, client)));
    let listed_ms: u64 = ranked.iter().map(|it| it.sums.total.waited_ms).sum();

    // Standbys rarely give up, so a possible election at which clients do follows the certain
    // locks.
    let elections = match is_one_lock {
        true => Vec::new(),
        false => period.single_locks(&elections),
    };
    let with_give_ups = elections.iter().filter(|it| it.sums.total.gave_up > 0);
    let with_give_ups = ranking(with_give_ups, client, limit - locks.len());
    locks.extend(with_give_ups.iter().map(|it| period.row(it, client)));

    let mut explanation = path.and_then(|path| period.explain(path));
    // If the explanation has found a change, its list of clients and the clients in the chart come
    // from the part of that change that the range shows.
    let change = explanation.as_mut().and_then(|it| it.change.as_mut());
    let changed = change.map(|change| {
        let sums = SumsRange::sum(&whole.cells, &changed_columns(range, change));
        change.clients = clients(&sums, limit).0;
        sums
    });
    let changed = changed.filter(|sums| !sums.is_empty());

    let chart = request.chart.then(|| {
        let mut chart = chart.draw(
            &whole.cells,
            &ranked,
            changed.as_ref().unwrap_or(&whole.sums),
        );
        chart.selected = selected.map(|bars| (bars.start, bars.end));
        chart.holds.retain(|_| path.is_some());
        chart
    });

    let (clients, other_clients) = clients(&whole.sums, limit);
    ContentionProfile {
        path: path.cloned(),
        from: range.grid.from,
        to: range.until,
        figures: period.whole_figures(&whole, path),
        may_be_election,
        is_partial: path.is_some_and(|path| {
            !range.crowded_columns(path, &whole.cells).is_empty()
                || whole.sums.holds.count() < whole.sums.total.holds
        }),
        explanation,
        locks,
        keys: Vec::from_iter(ranked.iter().flat_map(|it| period.hot_keys(it))),
        other_locks_ms: match is_one_lock {
            true => 0,
            false => whole.sums.total.waited_ms.saturating_sub(listed_ms),
        },
        possible_elections: (ranking(&elections, client, limit).into_iter())
            .map(|election| period.row(election, client))
            .collect(),
        clients,
        other_clients,
        gaps: range.gaps.clone(),
        chart,
        map: None,
    }
}

/// Whether a row matches the text filter. `text` must be in lower case.
fn matches(place: &Place, cells: &[Cell], text: &str) -> bool {
    let has_text = |name: &str| name.to_lowercase().contains(text);
    let session = SessionId::from_any_base(text);
    let is_session =
        |id: &_| Some(SessionId(*id)) == session || has_text(&SessionId(*id).to_string());

    text.is_empty()
        || has_text(place.path().as_str())
        || place.family().is_some_and(|it| has_text(it.as_str()))
        || cells.iter().any(|cell| {
            let sums = &cell.sums;
            sums.clients.keys().any(|name| has_text(name)) || sums.sessions.keys().any(is_session)
        })
}

/// Returns the columns of `range` that lie within a change. The change may begin before the range,
/// and may even end before it.
fn changed_columns(range: &SumsRange, change: &WaitChange) -> Range<usize> {
    let until = change.until.unwrap_or(range.grid.end());
    range.grid.columns_in((change.since, until))
}

impl<'a> Period<'a> {
    /// Groups the locks into the rows of the ranking: one for each large family, and one for each
    /// lock outside those families.
    fn subjects(&self, places: &Places<'a>) -> Vec<Subject<'a>> {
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
                Some(pattern) => subjects.push(self.subject(pattern, &members)),
                None => subjects.extend(self.single_locks(&members)),
            }
        }
        subjects
    }

    fn single_locks(&self, places: &Places<'a>) -> Vec<Subject<'a>> {
        let locks = places.iter().filter(|(it, _)| matches!(it, Place::Lock(_)));
        locks
            .map(|&(place, cells)| self.subject(place.path().clone(), &vec![(place, cells)]))
            .collect()
    }

    fn subject(&self, path: ZnodePath, places: &Places<'a>) -> Subject<'a> {
        let cells = Vec::from_iter(places.iter().flat_map(|(_, cells)| *cells));

        let is_own = |place: &Place| matches!(place, Place::Lock(own) if *own == path);
        let is_family = !places.iter().all(|(place, _)| is_own(place));
        let keys = places.iter().filter_map(|&(place, cells)| {
            let Place::Lock(key) = place else { return None };
            let counted = cells.iter().filter(|it| self.columns.contains(&it.column));
            Some((key, counted.map(|it| it.sums.total.waited_ms).sum()))
        });

        Subject {
            keys: is_family.then(|| keys.collect()),
            sums: SumsRange::sum(&cells, &self.columns),
            path,
            cells,
        }
    }

    fn whole_figures(&self, whole: &Subject<'_>, path: Option<&ZnodePath>) -> TurnFigures {
        let is_one_lock = path.is_some() && whole.keys.is_none();
        let figures = (self.range).figures(&whole.sums, self.columns.clone(), is_one_lock);

        match path {
            None => TurnFigures {
                nested: Vec::new(),
                ..figures
            },
            // A path without sums may not be a lock, may be hidden, or may have waiters that cannot
            // be seen. So only the recorded time is reported.
            Some(_) if whole.cells.is_empty() => TurnFigures {
                recorded_ms: figures.recorded_ms,
                ..TurnFigures::default()
            },
            Some(_) => figures,
        }
    }

    fn explain(&self, path: &ZnodePath) -> Option<WaitExplanation> {
        if self.range.possible_elections.contains(path) {
            return None;
        }

        let period = self.range.grid.period(&self.columns);
        let explanation = explain_lock(self.past, path, period)?;
        match self.range.is_over(period, explanation.change.is_some()) {
            true => explanation.into_past(),
            false => Some(explanation),
        }
    }

    fn row(&self, subject: &Subject<'_>, client: Option<&str>) -> RankedLock {
        let is_one_lock = subject.keys.is_none();
        RankedLock {
            path: subject.path.clone(),
            key_count: subject.keys.as_ref().map(|keys| saturating_u32(keys.len())),
            family: None,
            may_be_election: self.range.possible_elections.contains(&subject.path),
            figures: (self.range).figures(&subject.sums, self.columns.clone(), is_one_lock),
            client: client
                .and_then(|name| Some(client_figures(name, subject.sums.clients.get(name)?))),
            explanation: self.explain(&subject.path),
        }
    }

    /// Returns the locks of a family that each account for at least 5 % of its waiting time.
    fn hot_keys(&self, family: &Subject<'_>) -> Vec<RankedLock> {
        let least_ms = (family.sums.total.waited_ms / 20).max(1);
        let mut keys = Vec::from_iter(family.keys.iter().flatten().filter(|it| it.1 >= least_ms));
        keys.sort_by_key(|(_, waited_ms)| Reverse(*waited_ms));

        let rows = keys.into_iter().take(MAX_HOT_KEYS).filter_map(|(key, _)| {
            let place = (self.range.places).get_key_value(&Place::Lock((*key).clone()))?;
            Some(RankedLock {
                family: Some(family.path.clone()),
                ..self.row(&self.subject((*key).clone(), &vec![place]), None)
            })
        });
        rows.collect()
    }
}

/// Ranks the locks and families that have contention. A lock whose waiters cannot be seen may still
/// have some, so it is listed last rather than left out.
fn ranking<'a, 'b>(
    subjects: impl IntoIterator<Item = &'a Subject<'b>>,
    client: Option<&str>,
    limit: usize,
) -> Vec<&'a Subject<'b>> {
    let weight = |sums: &LockSums<ClientName>| {
        let Some(name) = client else {
            let total = &sums.total;
            let is_ranked = total.waited_ms > 0 || total.gave_up > 0 || sums.has_unseen_waiters;
            return is_ranked.then_some((total.waited_ms, total.gave_up, sums.busy_ms));
        };
        let own = sums.clients.get(name)?;
        Some((own.caused_ms + own.waited_ms, own.gave_up, own.held_ms)).filter(|it| it.0 + it.1 > 0)
    };

    let mut ranked = Vec::from_iter(subjects.into_iter().filter(|it| weight(&it.sums).is_some()));
    ranked.sort_by_key(|subject| Reverse(weight(&subject.sums)));
    ranked.truncate(limit);
    ranked
}

/// Returns the figures of the `limit` clients that have caused the most waiting, and the sum for
/// all other clients.
fn clients(sums: &LockSums<ClientName>, limit: usize) -> (Vec<ClientFigures>, ClientFigures) {
    let mut clients = Vec::from_iter(&sums.clients);
    clients.sort_by_key(|(_, own)| Reverse((own.caused_ms, own.waited_ms, own.held_ms)));
    clients.truncate(limit);

    // While a semaphore is between two holders, no holder is charged for the waiting. Start from
    // the total waiting time, so that this remainder goes to "others".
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

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;

    use super::*;
    use crate::sums::Grid;

    #[test]
    fn change_is_cut_to_the_shown_range() {
        let range = SumsRange {
            grid: Grid::enclosing((Timestamp(60_000), Timestamp(70_000)), 1_000),
            ..SumsRange::default()
        };
        let columns = |since, until: Option<i64>| {
            let change = WaitChange {
                since: Timestamp(since),
                until: until.map(Timestamp),
                before: TurnFigures::default(),
                after: TurnFigures::default(),
                clients: Vec::new(),
            };
            changed_columns(&range, &change)
        };

        assert_eq!(columns(63_000, None), 3..10);
        assert_eq!(columns(5_000, None), 0..10);
        assert_eq!(columns(5_000, Some(64_000)), 0..4);
        assert!(columns(5_000, Some(30_000)).is_empty());
    }
}
