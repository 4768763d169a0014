//! Reads the sums of the queues that a reader may see.

use std::collections::HashMap;

use rusqlite::{Connection, Rows};
use zooscope_model::sums::{Cell, ClientName, QueueSums, QueueWaiting, SumsRange};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Entries;
use super::entry::decode_entry;
use crate::sums::clients::ClientLabels;
use crate::sums::levels::HOUR_MS;
use crate::sums::query::{RangeQuery, Scope};
use crate::sums::stored::decode;

/// A queue, and which of its details the reader may see.
struct VisibleQueue {
    path: ZnodePath,
    shows_claims: bool,
    shows_data: bool,
    cells: Vec<Cell<QueueSums<ClientName>>>,
}

/// Fills a range that has its grid.
pub(in crate::sums) fn read(
    database: &Connection,
    query: &RangeQuery<'_>,
    clients: &mut ClientLabels,
    range: &mut SumsRange,
) -> rusqlite::Result<()> {
    let mut queues = visible_queues(database, query, range.grid.from)?;
    if let Scope::QueueTotals(text) = query.scope {
        let text = text.to_lowercase();
        queues.retain(|_, queue| queue.path.as_str().to_lowercase().contains(&text));
    }
    if queues.is_empty() {
        return Ok(());
    }

    let grid = range.grid;
    let is_summed = matches!(query.scope, Scope::QueueTotals(_));
    range.queue_waiting = vec![QueueWaiting::default(); grid.count];
    let sql = "SELECT start, sums FROM queue_column WHERE width = ? AND start >= ? AND start < ? ORDER BY start";
    let mut select = database.prepare_cached(sql)?;
    let mut rows = select.query([grid.column_ms.cast_signed(), grid.from.0, grid.end().0])?;

    while let Some(row) = rows.next()? {
        let column = grid.column_at(Timestamp(row.get(0)?)).unwrap_or_default();
        for (id, bytes) in decode::<Entries<'_>>(row, 1)? {
            let Some(queue) = queues.get_mut(&id) else {
                continue;
            };

            let mut sums = decode_entry(bytes)?;
            if !queue.shows_claims {
                sums.hide_claims();
            }
            range.queue_waiting[column].add(&sums);
            if is_summed {
                sums.details = None;
            }
            if let Some(details) = &mut sums.details {
                (details.inner_locks).retain(|lock, _| {
                    query.reader.can_see_locks(lock) && query.reader.can_see_children(lock)
                });
                if !queue.shows_data {
                    details.groups.fields.clear();
                }
            }
            clients.load(database, sums.consumers(), query.reader)?;

            let sums = sums.map_consumers(|id| clients.get(*id, queue.shows_data));
            match queue.cells.last_mut() {
                Some(total) if is_summed => {
                    total.column = column;
                    total.sums.add(&sums);
                }
                _ => queue.cells.push(Cell { column, sums }),
            }
        }
    }

    let recorded = queues.into_values().filter(|it| !it.cells.is_empty());
    range.queues = recorded.map(|it| (it.path, it.cells)).collect();
    Ok(())
}

/// Returns the visible queues of the scope by their ids.
fn visible_queues(
    database: &Connection,
    query: &RangeQuery<'_>,
    from: Timestamp,
) -> rusqlite::Result<HashMap<i64, VisibleQueue>> {
    let mut queues = HashMap::new();
    if let Some(paths) = query.scope.queues() {
        let sql = "SELECT id, path, claims FROM queue WHERE path = ?";
        let mut select = database.prepare_cached(sql)?;
        for path in paths {
            add_visible(select.query([path.as_str()])?, query, &mut queues)?;
        }
    } else {
        let sql = "SELECT id, path, claims FROM queue WHERE used_at > ?";
        let mut select = database.prepare_cached(sql)?;
        add_visible(select.query([from.0 - HOUR_MS])?, query, &mut queues)?;
    }
    Ok(queues)
}

/// The sums count all items, so a queue is left out if any of them may be hidden.
fn add_visible(
    mut rows: Rows<'_>,
    query: &RangeQuery<'_>,
    queues: &mut HashMap<i64, VisibleQueue>,
) -> rusqlite::Result<()> {
    let reader = query.reader;
    while let Some(row) = rows.next()? {
        let path = ZnodePath::parse(row.get_ref(1)?.as_str()?).ok();
        let Some(path) = path.filter(|path| reader.can_see_children(path)) else {
            continue;
        };

        let claims = row.get_ref(2)?.as_str_or_null()?.map(ZnodePath::parse);
        let queue = VisibleQueue {
            shows_claims: claims.is_none_or(|it| it.is_ok_and(|it| reader.can_see_children(&it))),
            shows_data: reader.can_see_all_data(&path),
            path,
            cells: Vec::new(),
        };
        queues.insert(row.get(0)?, queue);
    }
    Ok(())
}
