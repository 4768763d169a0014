//! Reads the rows of the locks that a reader may see.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use rusqlite::{Connection, OptionalExtension as _};
use zooscope_model::ClusterState;
use zooscope_model::sums::{Cell, Coverage, Place, SumsRange};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::Reader;

use super::crowding::StoredSums;
use super::store::place;
use crate::sums::clients::ClientLabels;
use crate::sums::query::{RangeQuery, Scope};
use crate::sums::stored::decode;

/// The data of one lock or group of locks, and which of its details the reader may see.
struct VisiblePlace {
    place: Place,
    shows_clients: bool,
    shows_names: bool,
    cells: Vec<Cell>,
}

/// Fills a range that has its grid.
pub(in crate::sums) fn read(
    database: &Connection,
    query: &RangeQuery<'_>,
    clients: &mut ClientLabels,
    range: &mut SumsRange,
) -> rusqlite::Result<()> {
    let (scope, grid) = (query.scope, range.grid);
    let bounds = [grid.column_ms.cast_signed(), grid.from.0, grid.end().0];
    let column_of = |start: i64| ((start - bounds[1]) / bounds[0]) as usize;

    range.columns = vec![Coverage::default(); grid.count];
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
        sums.hide_inner_locks(|lock| !query.reader.can_see_locks(lock));
        clients.load(database, sums.clients.keys(), query.reader)?;

        let sums = sums.map_clients(|id| clients.get(*id, place.shows_names));
        let column = column_of(row.get(0)?);
        place.cells.push(Cell { column, sums });
    }

    for VisiblePlace {
        place, mut cells, ..
    } in places.into_values().flatten()
    {
        clear_false_waiting(&place, &mut cells, query.present);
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
    Ok(())
}

/// Removes the waiting that was summed before the console knew that those clients do not wait. The
/// stored sums keep it, so it returns if the verdict is withdrawn.
fn clear_false_waiting(place: &Place, cells: &mut [Cell], present: &ClusterState) {
    let has_false_waiters = present.has_false_waiters(place.path());
    for cell in cells {
        if has_false_waiters {
            cell.sums.clear_waiting();
        }
        for (inner, nested) in &mut cell.sums.nested {
            if nested.waited_ms > 0 && present.has_false_waiters(inner) {
                nested.waited_ms = 0;
            }
        }
    }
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
            _ => true,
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
