//! Builds the contention map, a table with one column for each time bucket, and one row for each
//! lock, client or session. Each cell has the waiting time and the number of acquisitions.
//!
//! In this module, a *member* is a lock that belongs to a family, such as `/locks/order-17` in
//! `/locks/order-*`.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::request::ContentionRequest;
use zooscope_protocol::history::{ContentionBy, ContentionMap, ContentionRow};
use zooscope_protocol::{SessionId, ZnodePath};

use crate::sums::{Cell, Place, SumsRange};

/// If a family has more locks than this in the time range, the map shows the family instead of its
/// individual locks.
const MAX_UNFOLDED_LOCKS: usize = 20;

#[derive(Debug, Clone, Copy)]
struct Value {
    column: usize,
    waiting_ms: u64,
    acquisitions: u64,
}

/// The values of each row of the map, keyed by the name of the row.
type Rows = HashMap<String, Vec<Value>>;

/// Builds the contention map with at most `limit` rows. `range` must contain only what `reader`
/// may see.
pub fn contention_map(
    range: &SumsRange,
    request: &ContentionRequest,
    limit: usize,
    reader: &dyn Reader,
) -> ContentionMap {
    let count = range.columns.len();
    let sees_all = reader.can_see_children(&ZnodePath::root());
    let mut map = ContentionMap {
        from: range.grid.from,
        to: range.grid.end(),
        column_ms: range.grid.column_ms,
        gaps: range.gaps.clone(),
        marks: range.marks.clone(),
        recorded_ms: range.columns.iter().map(|it| it.recorded_ms).collect(),
        items: (range.columns.iter().map(|it| it.items.filter(|_| sees_all))).collect(),
        total: vec![0; count],
        acquisitions: vec![0; count],
        holders_since: (range.holders_since(range.all_columns()))
            .filter(|_| request.by == ContentionBy::Holder),
        ..ContentionMap::default()
    };

    let [mut rows, mut families, mut elections, mut with_give_ups] = <[Rows; 4]>::default();
    let mut lock_counts: HashMap<ZnodePath, usize> = HashMap::new();
    let mut has_unnamed_members = false;

    for (place, cells) in &range.places {
        let family = place.family();
        if request.family.is_some() && family != request.family {
            continue;
        }

        // At a possible election, the waiting is ignored, but acquisitions still count, because
        // they show that the leadership changes hands.
        let is_election = range.is_possible_election(place);
        let values = cells.iter().map(|cell| Value {
            waiting_ms: if is_election {
                0
            } else {
                cell.sums.total.waited_ms
            },
            ..Value::of(cell)
        });
        for value in values.clone() {
            map.total[value.column] += value.waiting_ms;
            map.acquisitions[value.column] += value.acquisitions;
        }

        if let Some(pattern) = family {
            let is_others = matches!(place, Place::Others(_));
            has_unnamed_members |= is_others && values.clone().any(|it| it.waiting_ms > 0);
            families
                .entry(pattern.to_string())
                .or_default()
                .extend(values);

            // An "others" row stands for an unknown number of locks. If it has any activity, it is
            // counted as enough locks to fold its family into one row.
            let has_turns = is_others && cells.iter().any(|cell| !cell.sums.is_empty());
            *lock_counts.entry(pattern).or_default() += match has_turns {
                true => MAX_UNFOLDED_LOCKS + 1,
                false => 1,
            };
        }

        if !is_election {
            add_values(&mut rows, place, cells, request.by);
        } else if request.by == ContentionBy::Lock {
            add_values(&mut elections, place, cells, request.by);
            if cells.iter().any(|cell| cell.sums.total.gave_up > 0) {
                add_values(&mut with_give_ups, place, cells, request.by);
            }
        }
    }

    let large = lock_counts.into_iter();
    let folded =
        large.filter_map(|(pattern, count)| (count > MAX_UNFOLDED_LOCKS).then_some(pattern));
    add_rows(&mut map, rows, families, &folded.collect(), request, limit);
    map.members_left_out = map.members_left_out.max(u32::from(has_unnamed_members));

    add_elections(&mut map, elections, with_give_ups, limit);

    clear_unknown_acquisitions(&mut map, range, request.family.as_ref(), reader);
    map
}

impl Value {
    fn of(cell: &Cell) -> Self {
        Self {
            column: cell.column,
            waiting_ms: cell.sums.total.waited_ms,
            acquisitions: cell.sums.total.acquired,
        }
    }
}

/// Adds the cells of one lock, or of one "others" group, to the rows that `by` selects. With
/// `Holder`, each client is charged the time that others waited during its holds.
fn add_values(rows: &mut Rows, place: &Place, cells: &[Cell], by: ContentionBy) {
    for cell in cells {
        let mut add = |name: &str, waiting_ms, acquisitions| {
            let value = Value {
                column: cell.column,
                waiting_ms,
                acquisitions,
            };
            rows.entry(name.to_owned()).or_default().push(value);
        };

        let sums = &cell.sums;
        match (by, place) {
            (ContentionBy::Lock, Place::Lock(path)) => {
                add(path.as_str(), sums.total.waited_ms, sums.total.acquired);
            }
            (ContentionBy::Lock, Place::Others(_)) => {}
            (ContentionBy::Client, _) => {
                for (name, own) in &sums.clients {
                    add(name, own.waited_ms, own.acquired);
                }
            }
            (ContentionBy::Holder, _) => {
                for (name, own) in &sums.clients {
                    add(name, own.caused_ms, own.acquired);
                }
            }
            (ContentionBy::Session, _) => {
                for (session, waited_ms) in &sums.sessions {
                    add(&SessionId(*session).to_string(), *waited_ms, 0);
                }
            }
        }
    }
}

/// Adds the top rows to the map. The locks of large families have a separate row limit, so that
/// they do not crowd out the other locks.
fn add_rows(
    map: &mut ContentionMap,
    mut rows: Rows,
    families: Rows,
    folded: &HashSet<ZnodePath>,
    request: &ContentionRequest,
    limit: usize,
) {
    if request.by != ContentionBy::Lock {
        rows.retain(|_, values| values.iter().any(|value| value.waiting_ms > 0));
    }

    let folded_family = |name: &str| {
        let lock = ZnodePath::parse(name).ok();
        let lock = lock.filter(|_| request.by == ContentionBy::Lock)?;
        Place::Lock(lock).family().filter(|it| folded.contains(it))
    };
    let (members, others) = rows
        .into_iter()
        .partition(|(name, _)| folded_family(name).is_some());

    let count = map.total.len();
    let (families, families_left_out) = top_rows(families, count, limit);
    let (others, others_left_out) = top_rows(others, count, limit);
    let (members, members_left_out) = top_rows(members, count, limit);

    map.families = families;
    map.left_out = others_left_out.saturating_add(families_left_out);
    map.members_left_out = members_left_out;

    map.rows = others;
    map.rows
        .extend(members.into_iter().map(|row| ContentionRow {
            family: folded_family(&row.name),
            ..row
        }));
    map.rows.sort_by_key(|row| Reverse(row.blocked_ms));

    // `others` is the waiting in each column that no listed row accounts for.
    map.others.clone_from(&map.total);
    for row in &map.rows {
        for (rest, listed) in map.others.iter_mut().zip(&row.columns) {
            *rest = rest.saturating_sub(*listed);
        }
    }
}

/// Lists the possible elections. Those at which clients have given up also follow the certain locks
/// in the map's `rows`, as far as the limit has room.
fn add_elections(map: &mut ContentionMap, all: Rows, with_give_ups: Rows, limit: usize) {
    let count = map.total.len();
    let listed = map.rows.iter().filter(|row| row.family.is_none()).count();
    let (with_give_ups, _) = top_rows(with_give_ups, count, limit.saturating_sub(listed));
    let (all, left_out) = top_rows(all, count, limit);

    let marked = |row: ContentionRow| ContentionRow {
        may_be_election: true,
        ..row
    };
    map.rows.extend(with_give_ups.into_iter().map(marked));
    map.possible_elections = all.into_iter().map(marked).collect();
    map.left_out = map.left_out.saturating_add(left_out);
}

/// Returns the `limit` rows with the most waiting, and the number of omitted rows that also have
/// waiting.
fn top_rows(rows: Rows, column_count: usize, limit: usize) -> (Vec<ContentionRow>, u32) {
    let total = |values: &[Value]| {
        let sum = |part: fn(&Value) -> u64| values.iter().map(part).sum::<u64>();
        (sum(|it| it.waiting_ms), sum(|it| it.acquisitions))
    };

    let mut rows = Vec::from_iter(rows);
    rows.retain(|(_, values)| total(values) != (0, 0));
    rows.sort_by_cached_key(|(name, values)| (Reverse(total(values)), name.clone()));

    let others = rows.split_off(limit.min(rows.len()));
    let left_out = others.partition_point(|(_, values)| total(values).0 > 0);

    let row = |(name, values): (String, Vec<Value>)| {
        let mut row = ContentionRow {
            name,
            family: None,
            may_be_election: false,
            blocked_ms: total(&values).0,
            columns: vec![0; column_count],
            acquisitions: vec![0; column_count],
        };

        for value in values {
            row.columns[value.column] += value.waiting_ms;
            row.acquisitions[value.column] += value.acquisitions;
        }
        row
    };

    let rows = rows.into_iter().map(row).collect();
    (rows, u32::try_from(left_out).unwrap_or(u32::MAX))
}

/// Removes the acquisition counts that cannot be shown: sums over several locks that may include a
/// hidden lock, and all counts if the range has columns from early versions of the console, which
/// did not count acquisitions.
fn clear_unknown_acquisitions(
    map: &mut ContentionMap,
    range: &SumsRange,
    family: Option<&ZnodePath>,
    reader: &dyn Reader,
) {
    let mut columns = range.columns.iter();
    // Columns from early versions are recognized by their missing count of queue items.
    let has_old_columns = columns.any(|it| it.recorded_ms > 0 && it.items.is_none());
    let is_complete = |pattern: Option<&ZnodePath>| {
        let parent = pattern.and_then(ZnodePath::parent);
        !has_old_columns && reader.can_see_children(&parent.unwrap_or_default())
    };

    if !is_complete(family) {
        map.acquisitions.clear();
    }
    for row in &mut map.families {
        if !is_complete(ZnodePath::parse(&row.name).ok().as_ref()) {
            row.acquisitions.clear();
        }
    }
    if has_old_columns {
        for row in map.rows.iter_mut().chain(&mut map.possible_elections) {
            row.acquisitions.clear();
        }
    }
}
