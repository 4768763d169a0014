//! Packs a recording file that has a table with one row for each znode into blocks, once.
//!
//! SQL cannot write a block, so the schema's own step would discard these rows.

use std::path::Path;
use std::sync::Arc;

use rusqlite::{Connection, params};
use zooscope_model::{CountedTurn, Record, TurnOutcome};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::block::MAX_ROWS;
use super::file::{Error, SCHEMA_WITHOUT_BLOCKS, insert_blocks};
use super::row::{Row, TurnCount};
use super::thinned_copy::{References, copy_other_tables, rewrite};
use crate::record_upgrade::upgrade_findings;

/// The values of the column `znode.cause`, from 0. A negative cause is the id in the table `value`
/// of the session that deleted the znode.
const ENDS: [ContenderEnd; 6] = [
    ContenderEnd::Released,
    ContenderEnd::SessionEnded,
    ContenderEnd::ConsoleAction,
    ContenderEnd::Expired,
    ContenderEnd::SessionClosed,
    ContenderEnd::ReleasedOrClosed,
];

const ZNODES: &str = "
    SELECT znode.*, parent.value AS parent_path, owner.value AS lock_path, data.value AS data, deleter.value AS deleter
    FROM znode LEFT JOIN value AS parent ON parent.id = directory LEFT JOIN value AS owner ON owner.id = lock
    LEFT JOIN value AS data ON data.id = content LEFT JOIN value AS deleter ON deleter.id = -cause
    ORDER BY znode.id";

/// The counts get the ids after those of the znodes.
const COUNTS: &str = "
    SELECT missed.rowid + (SELECT coalesce(max(id), 0) FROM znode) AS id, value AS lock_path, at, count
    FROM missed JOIN value ON value.id = lock WHERE count > 0 ORDER BY missed.rowid";

/// Replaces the file by a copy in the current format. After an error or a crash, it keeps its rows.
pub(super) fn upgrade(file: &Path) -> Result<(), Error> {
    // Closing this connection also empties the write-ahead log that a crash may have left.
    drop(SCHEMA_WITHOUT_BLOCKS.open(file, "normal")?);

    rewrite(file, |source, copy| {
        let mut references = References::default();
        pack(source, ZNODES, znode_row, copy, &mut references)?;
        pack(source, COUNTS, count_row, copy, &mut references)?;
        copy_other_tables(source, copy, references)?;
        upgrade_samples(copy)
    })
}

fn pack(
    source: &Connection,
    sql: &str,
    read: fn(&rusqlite::Row<'_>) -> rusqlite::Result<Row>,
    copy: &Connection,
    references: &mut References,
) -> rusqlite::Result<()> {
    let mut select = source.prepare(sql)?;
    let mut rows = select.query_map([], read)?.peekable();

    while rows.peek().is_some() {
        let batch = rows.by_ref().take(MAX_ROWS);
        let batch = batch.collect::<rusqlite::Result<Vec<_>>>()?;
        batch.iter().for_each(|row| references.add(row));
        insert_blocks(copy, batch)?;
    }
    Ok(())
}

fn znode_row(row: &rusqlite::Row<'_>) -> rusqlite::Result<Row> {
    let data: Option<Vec<u8>> = row.get("data")?;
    let data: Arc<[u8]> = data.unwrap_or_default().into();
    let ctime: i64 = row.get("ctime")?;
    let stat = Stat {
        ephemeral_owner: row.get("session")?,
        czxid: Zxid(row.get("czxid")?),
        ctime: Timestamp(ctime),
        mtime: Timestamp(ctime.wrapping_add(row.get("mtime")?)),
        version: row.get("version")?,
        cversion: row.get("cversion")?,
        num_children: row.get("children")?,
        ..Stat::default()
    };

    let cause: Option<i64> = row.get("cause")?;
    let end = match row.get::<_, Option<[u8; 8]>>("deleter")? {
        Some(session) => Some(ContenderEnd::DeletedBy(SessionId(i64::from_be_bytes(
            session,
        )))),
        None => cause.and_then(|cause| ENDS.get(usize::try_from(cause).ok()?).copied()),
    };

    // The name of the root is empty.
    let parent = path(row, "parent_path")?.unwrap_or_default();
    let name: String = row.get("name")?;
    Ok(Row {
        id: row.get("id")?,
        path: parent.child(&name).unwrap_or(parent),
        record: Record {
            stat,
            data,
            readable: row.get("readable")?,
            ..Record::default()
        },
        lock: path(row, "lock_path")?,
        recipe: row.get("recipe")?,
        name: row.get("client_name")?,
        since: Timestamp(row.get("since")?),
        until: time(row, "until")?,
        acquired: time(row, "acquired")?,
        held_since: time(row, "held_since")?,
        stalled_since: time(row, "stalled_since")?,
        is_observed: row.get("observed")?,
        end,
        ..Row::default()
    })
}

fn count_row(row: &rusqlite::Row<'_>) -> rusqlite::Result<Row> {
    let count = TurnCount {
        at: Timestamp(row.get("at")?),
        kind: CountedTurn::Missed(TurnOutcome::Unknown),
        count: row.get("count")?,
    };
    Ok(Row {
        id: row.get("id")?,
        ..count.row(path(row, "lock_path")?.unwrap_or_default())
    })
}

fn path(row: &rusqlite::Row<'_>, column: &str) -> rusqlite::Result<Option<ZnodePath>> {
    let bytes = row.get_ref(column)?.as_blob_or_null()?;
    Ok(bytes.and_then(|bytes| ZnodePath::parse(str::from_utf8(bytes).ok()?).ok()))
}

fn time(row: &rusqlite::Row<'_>, column: &str) -> rusqlite::Result<Option<Timestamp>> {
    Ok(row.get::<_, Option<i64>>(column)?.map(Timestamp))
}

/// Upgrades the fields and findings in each sample of a queue.
fn upgrade_samples(copy: &Connection) -> rusqlite::Result<()> {
    let mut select = copy.prepare("SELECT rowid, sample FROM queue_sample WHERE sample NOTNULL")?;
    let mut update = copy.prepare("UPDATE queue_sample SET sample = ? WHERE rowid = ?")?;

    let mut rows = select.query([])?;
    while let Some(row) = rows.next()? {
        let Ok(mut sample) = serde_json::from_str(row.get_ref(1)?.as_str()?) else {
            continue;
        };
        upgrade_findings(&mut sample);
        update.execute(params![sample.to_string(), row.get::<_, i64>(0)?])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use zooscope_host::storage::open_read_only;

    use super::*;
    use crate::recorder::periods::Periods;
    use crate::recorder::queue_samples::read_samples;
    use crate::recorder::reader::{Scope, for_each_row};

    /// More turns than fit into one block. The last one is still held.
    const TURNS: &str = r#"
        INSERT INTO period VALUES (100, 900000, NULL);
        INSERT INTO gap VALUES (200, 300, '"console_not_running"');
        INSERT INTO client VALUES (7, '10.0.0.7:4100');
        INSERT INTO value VALUES (1, CAST('/lock' AS BLOB)), (2, CAST('ann' AS BLOB)), (3, x'0000000000000009'), (4, CAST('/mail' AS BLOB));
        WITH RECURSIVE turn (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM turn WHERE n < 5000)
        INSERT INTO znode (id, directory, name, lock, content, readable, session, czxid, ctime, mtime, version, cversion, children,
            since, until, acquired, observed, cause)
        SELECT n, 1, 'lock-' || n, 1, 2, 1, 7, n, n * 100, 5, 0, 0, 0, n * 100, nullif(n, 5000) * 100 + 90, n * 100 + 10, 1,
            CASE n WHEN 1 THEN 3 WHEN 2 THEN -3 END FROM turn;
        INSERT INTO missed VALUES (1, 450, 12);
        INSERT INTO queue_sample VALUES (4, 500, '{"path":"/mail","kind":"fifo","recipe":["kazoo.Queue"],"system":"Solr",
            "confidence":"certain","depth":3,"trend":[],"findings":[]}');
    "#;

    #[test]
    fn file_without_blocks_keeps_turns_counts_and_samples() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("000001.db");
        std::fs::write(&path, "").unwrap();
        let old = SCHEMA_WITHOUT_BLOCKS.open(&path, "off").unwrap();
        old.execute_batch(TURNS).unwrap();
        drop(old);

        let periods = Periods::load(folder.path());
        let gaps = Vec::from_iter(periods.gaps().iter().map(|gap| gap.since));
        assert_eq!(gaps, [Timestamp(200)]);
        assert_eq!(periods.full_since(), Some(Timestamp(100)));

        let file = open_read_only(&path).unwrap();
        let mut rows = Vec::new();
        for_each_row(&file, &Scope::ALL, |row| {
            rows.push(row);
            Ok(())
        })
        .unwrap();
        rows.sort_by_key(|row| row.id);

        let [first, second, .., held, count] = rows.as_slice() else {
            panic!("{rows:?}");
        };
        assert_eq!(rows.len(), 5_001);
        assert_eq!(first.path.as_str(), "/lock/lock-1");
        assert_eq!(&*first.record.data, b"ann");
        assert_eq!(first.record.stat.mtime, Timestamp(105));
        assert_eq!(
            first.acquired.zip(first.until),
            Some((Timestamp(110), Timestamp(190)))
        );
        assert_eq!(first.end, Some(ContenderEnd::Expired));
        assert_eq!(second.end, Some(ContenderEnd::DeletedBy(SessionId(9))));
        assert_eq!((held.until, held.end), (None, None));
        assert_eq!((count.path.as_str(), count.missed), ("/lock", 12));

        let address = file.query_row("SELECT address FROM client", [], |row| row.get(0));
        assert_eq!(address, Ok("10.0.0.7:4100".to_owned()));
        let queues = read_samples(&file, Timestamp(600)).unwrap();
        assert_eq!(
            (queues[0].depth, queues[0].application.as_deref()),
            (3, Some("Solr"))
        );
    }
}
