//! Reads the sums of the queues that a reader may see.

use std::collections::HashMap;

use rusqlite::Connection;
use zooscope_model::sums::{Cell, SumsRange};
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
}

/// Fills a range that has its grid.
pub(in crate::sums) fn read(
    database: &Connection,
    query: &RangeQuery<'_>,
    clients: &mut ClientLabels,
    range: &mut SumsRange,
) -> rusqlite::Result<()> {
    let queues = visible_queues(database, query, range.grid.from)?;
    if queues.is_empty() {
        return Ok(());
    }

    let grid = range.grid;
    let sql = "SELECT start, sums FROM queue_column WHERE width = ? AND start >= ? AND start < ? ORDER BY start";
    let mut select = database.prepare_cached(sql)?;
    let mut rows = select.query([grid.column_ms.cast_signed(), grid.from.0, grid.end().0])?;

    while let Some(row) = rows.next()? {
        let column = grid.column_at(Timestamp(row.get(0)?)).unwrap_or_default();
        for (id, bytes) in decode::<Entries<'_>>(row, 1)? {
            let Some(queue) = queues.get(&id) else {
                continue;
            };

            let mut sums = decode_entry(bytes)?;
            if !queue.shows_claims {
                sums.hide_claims();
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
            let cells = range.queues.entry(queue.path.clone()).or_default();
            cells.push(Cell { column, sums });
        }
    }
    Ok(())
}

/// Returns the queues of the scope by their ids. The sums count all items, so a queue is left out
/// if any of them may be hidden.
fn visible_queues(
    database: &Connection,
    query: &RangeQuery<'_>,
    from: Timestamp,
) -> rusqlite::Result<HashMap<i64, VisibleQueue>> {
    let mut select;
    let mut rows = if let Scope::Queue(path) = query.scope {
        select = database.prepare_cached("SELECT id, path, claims FROM queue WHERE path = ?")?;
        select.query([path.as_str()])?
    } else {
        select = database.prepare_cached("SELECT id, path, claims FROM queue WHERE used_at > ?")?;
        select.query([from.0 - HOUR_MS])?
    };

    let reader = query.reader;
    let mut queues = HashMap::new();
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
        };
        queues.insert(row.get(0)?, queue);
    }
    Ok(queues)
}
