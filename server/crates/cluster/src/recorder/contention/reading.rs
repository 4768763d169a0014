//! Reads the contention statistics of a time range from the summary database. The stored data is
//! not redacted for any user, so hidden locks and masked client names are removed while reading, by
//! the access rules that the user (`reader`) has now.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use rusqlite::{Connection, OptionalExtension as _};
use zooscope_model::contention::{Cell, ClientKey, ClientName, Coverage, Place, SumsRange};
use zooscope_model::{ClusterState, family_pattern};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::{FamilyStatistics, RecordingGap};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::columns::{HOUR_MS, LEVELS, MINUTE_MS, column_start};
use super::crowding::StoredSums;
use super::store::{decode, place};
use crate::recorder::summary_database::KEEP_MS;

/// The maximum number of time columns in a result. A longer range gets wider columns.
const MAX_COLUMNS: i64 = 200;
/// The limit for [`Scope::Profile`]. It is higher, so that a range of one hour still gets 15-second
/// columns, which show more exactly when the contention changed.
const MAX_PROFILE_COLUMNS: i64 = 240;

#[derive(Clone, Copy)]
pub(crate) struct RangeQuery<'a> {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    pub(crate) now: Timestamp,
    pub(crate) reader: &'a dyn Reader,
    /// The current state of the cluster, which shows which locks have turned out to be elections.
    pub(crate) present: &'a ClusterState,
}

/// Selects the locks whose statistics are read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope<'a> {
    All,
    /// All locks, in the narrowest columns that fit the part of the range that has data.
    Profile,
    /// A single lock. Reading it takes only one look-up for each column.
    Lock(&'a ZnodePath),
    /// The locks of the family with this pattern. The "others" row at `/` is read too, because some
    /// of the family's locks may have been merged into it.
    Family(&'a ZnodePath),
}

/// The data of one lock or group of locks, and which of its details the reader may see.
struct VisiblePlace {
    place: Place,
    shows_clients: bool,
    shows_names: bool,
    cells: Vec<Cell>,
}

/// A client's name and its host. The name is omitted unless the reader may see the data from which
/// it was derived.
type Labels = (Option<ClientName>, Option<ClientName>);

pub(crate) fn read_range(
    database: &Connection,
    query: &RangeQuery<'_>,
    scope: Scope<'_>,
) -> rusqlite::Result<SumsRange> {
    let mut range = empty_range(database, query, scope)?;
    let width = range.column_ms.cast_signed();
    let bounds = [
        width,
        range.from.0,
        range.column_start(range.columns.len()).0,
    ];
    let column_of = |start: i64| ((start - bounds[1]) / width) as usize;

    let sql = "SELECT start, recorded_ms, has_all_sums, items FROM coverage WHERE width = ? AND start >= ? AND start < ?";
    let mut select = database.prepare_cached(sql)?;
    let mut rows = select.query(bounds)?;
    while let Some(row) = rows.next()? {
        range.columns[column_of(row.get(0)?)] = Coverage {
            recorded_ms: row.get::<_, i64>(1)?.cast_unsigned(),
            has_all_sums: row.get(2)?,
            items: row.get::<_, Option<i64>>(3)?.map(i64::cast_unsigned),
        };
    }

    let all = "SELECT start, place, is_others, sums FROM turns WHERE width = ?1 AND start >= ?2 AND start < ?3";
    let one = "SELECT start, place, is_others, sums FROM turns WHERE width = ?1 AND place = (SELECT id FROM place WHERE path = ?4)
               AND start IN (SELECT start FROM coverage WHERE width = ?1 AND start >= ?2 AND start < ?3)";
    let mut select;
    let mut rows = if let Scope::Lock(path) = scope {
        select = database.prepare_cached(one)?;
        select.query((bounds[0], bounds[1], bounds[2], path.as_str()))?
    } else {
        select = database.prepare_cached(all)?;
        select.query(bounds)?
    };

    let mut places: HashMap<(i64, bool), Option<VisiblePlace>> = HashMap::new();
    let mut clients: HashMap<i64, Labels> = HashMap::new();
    while let Some(row) = rows.next()? {
        let place = match places.entry((row.get(1)?, row.get(2)?)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let place = read_place(database, *unknown.key())?;
                unknown.insert(place.and_then(|it| VisiblePlace::of(it, scope, query.reader)))
            }
        };
        let Some(place) = place else { continue };

        let mut sums: StoredSums = decode(row, 3)?;
        if !place.shows_clients {
            sums.keep_largest(0);
        }
        sums.nested
            .retain(|lock, _| query.reader.can_see_locks(lock));
        for id in sums.clients.keys() {
            if let Entry::Vacant(unknown) = clients.entry(*id) {
                unknown.insert(read_labels(database, *id, query.reader, &mut range)?);
            }
        }

        let sums = sums.map_clients(|id| {
            let (name, host) = clients.get(id)?;
            (name
                .as_ref()
                .filter(|_| place.shows_names)
                .or(host.as_ref()))
            .cloned()
        });
        let column = column_of(row.get(0)?);
        place.cells.push(Cell { column, sums });
    }

    for VisiblePlace { place, cells, .. } in places.into_values().flatten() {
        if let Place::Lock(path) = &place {
            // The current state decides whether the lock may be an election. If the lock is no
            // longer known, its newest sums decide.
            let by_sums = || cells.last().is_some_and(|cell| cell.sums.may_be_election);
            if query
                .present
                .may_have_standbys(path)
                .unwrap_or_else(by_sums)
            {
                range.possible_elections.insert(path.clone());
            }
        }
        range.places.insert(place, cells);
    }
    Ok(range)
}

/// Creates a range without sums, with the narrowest columns that fit the query.
fn empty_range(
    database: &Connection,
    query: &RangeQuery<'_>,
    scope: Scope<'_>,
) -> rusqlite::Result<SumsRange> {
    // The times are clamped, because very early ones could overflow when they are rounded.
    let now = query.now.0;
    let to = query.to.0.min(now).max(0);
    let mut from = query.from.0.max(now - KEEP_MS).min(to);

    let mut max_columns = MAX_COLUMNS;
    if let Scope::Profile = scope {
        max_columns = MAX_PROFILE_COLUMNS;
        // Move `from` forward to the first stored column, so that a short history gets narrow
        // columns. Each narrower level refines the result, provided that its retention reaches back
        // to `from`.
        for level in LEVELS.iter().rev() {
            let sql = "SELECT min(start) FROM coverage WHERE width = ? AND start >= ?";
            let values = [level.width, column_start(from, level.width)];
            let first: Option<i64> =
                (database.prepare_cached(sql)?).query_row(values, |row| row.get(0))?;
            if from >= now - level.keep_ms {
                from = first.filter(|it| *it < to).map_or(from, |it| it.max(from));
            }
        }
    }

    // Earlier versions of the console did not store a family's distributions in columns narrower
    // than a minute.
    let min_width = match scope {
        Scope::Family(_) => MINUTE_MS,
        _ => 0,
    };
    let fitting = LEVELS.iter().find(|level| {
        level.width >= min_width
            && (to - from) / level.width <= max_columns
            && from >= now - level.keep_ms
    });
    let width = fitting.map_or(HOUR_MS, |level| level.width);

    let from = column_start(from, width);
    let count = usize::try_from((to - from + width - 1) / width).unwrap_or_default();
    let count = if query.from.0 > now { 0 } else { count };
    Ok(SumsRange {
        from: Timestamp(from),
        column_ms: width.cast_unsigned(),
        columns: vec![Coverage::default(); count],
        ..SumsRange::default()
    })
}

impl VisiblePlace {
    /// Returns `None` if the place is outside the scope of the query, or may include a lock that is
    /// hidden from the reader.
    fn of(place: Place, scope: Scope<'_>, reader: &dyn Reader) -> Option<Self> {
        let (top, is_visible) = match &place {
            Place::Lock(path) => (path.clone(), reader.can_see(path)),
            Place::Others(pattern) => {
                let parent = pattern.parent().unwrap_or_default();
                let is_visible = reader.can_see_children(&parent);
                (parent, is_visible)
            }
        };
        let is_wanted = match scope {
            Scope::Family(pattern) => place.belongs_to(pattern) || place.path().is_root(),
            Scope::All | Scope::Profile | Scope::Lock(_) => true,
        };

        (is_visible && is_wanted).then(|| Self {
            shows_clients: reader.can_see_children(&top),
            shows_names: reader.can_see_all_data(&top),
            place,
            cells: Vec::new(),
        })
    }
}

fn read_place(
    database: &Connection,
    (id, is_others): (i64, bool),
) -> rusqlite::Result<Option<Place>> {
    let mut select = database.prepare_cached("SELECT path FROM place WHERE id = ?")?;
    let path: Option<String> = select.query_row([id], |row| row.get(0)).optional()?;
    let path = path.and_then(|path| ZnodePath::parse(&path).ok());
    Ok(path.map(|path| place(path, is_others)))
}

/// Reads the name and the host of a stored client. If the name is visible, the znodes from which it
/// was derived are noted in `range`.
fn read_labels(
    database: &Connection,
    id: i64,
    reader: &dyn Reader,
    range: &mut SumsRange,
) -> rusqlite::Result<Labels> {
    let mut select = database.prepare_cached("SELECT key FROM client WHERE id = ?")?;
    let key = select.query_row([id], |row| decode::<ClientKey>(row, 0));
    let key = key.optional()?.unwrap_or_default();

    let is_visible = key.sources.iter().all(|top| reader.can_see_all_data(top));
    let name = key.name.filter(|_| is_visible).map(ClientName::from);
    if let Some(name) = &name {
        let sources = range.name_sources.entry(name.clone()).or_default();
        sources.extend(key.sources);
    }
    Ok((name, key.host.map(ClientName::from)))
}

/// Returns the statistics of the lock family to which `path` belongs. They are empty if any lock of
/// the family may be hidden from the reader.
pub(crate) fn family_statistics(
    database: &Connection,
    query: &RangeQuery<'_>,
    path: &ZnodePath,
) -> rusqlite::Result<FamilyStatistics> {
    let pattern = family_pattern(path);
    let range = read_range(database, query, Scope::Family(&pattern))?;
    let empty = FamilyStatistics {
        from: range.from,
        to: range.column_start(range.columns.len()).min(query.now),
        pattern: pattern.clone(),
        ..FamilyStatistics::default()
    };
    if !query.reader.can_see_locks(&pattern) || !query.reader.can_see_children(&pattern) {
        return Ok(empty);
    }

    let own = range.places.iter();
    let own = own.filter(|(place, _)| place.belongs_to(&pattern));
    let cells = Vec::from_iter(own.flat_map(|(_, cells)| cells));
    let sums = SumsRange::sum(&cells, &range.all_columns());
    let figures = range.figures(&sums, range.all_columns(), false);

    Ok(FamilyStatistics {
        recorded_ms: figures.recorded_ms,
        // Earlier versions of the console did not count the acquisitions of a lock that consists of
        // a single znode.
        acquisitions: sums.total.acquired.max(sums.holds.count()),
        held: figures.held,
        waited: figures.waited,
        held_histogram: figures.held_histogram,
        waited_histogram: figures.waited_histogram,
        is_partial: range.places.contains_key(&Place::Others(ZnodePath::root())),
        ..empty
    })
}

/// Returns the period after `from` whose sums were lost because their file was damaged.
pub(crate) fn lost_period(
    database: &Connection,
    from: Timestamp,
) -> rusqlite::Result<Option<RecordingGap>> {
    let until: Option<i64> =
        database.query_row("SELECT max(at) FROM damage", [], |row| row.get(0))?;
    let until = until.map(Timestamp).filter(|until| *until > from);

    Ok(until.is_some().then_some(RecordingGap {
        since: from,
        until,
        cause: GapCause::ContentionMapDamaged.into(),
    }))
}
