//! Replaces a closed recording file by a smaller copy that has only some of its rows. The copy has
//! the same format, so readers need no special handling.

use std::collections::HashSet;
use std::fs::File;
use std::path::Path;

use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};
use zooscope_host::file::rename;
use zooscope_host::storage::{FileError, open_read_only};

use super::block::MAX_ROWS;
use super::file::{Error, SCHEMA, create_database, insert_blocks};
use super::reader::{RecordBuilder, Scope, ZnodeRecord, for_each_row};
use super::row::Row;

/// The extension of a copy that is not complete yet.
pub(super) const EXTENSION: &str = "thinning";
/// The SQLite page size of a copy. It is small, because each table takes at least one page, and
/// most copies have few rows.
const PAGE_BYTES: u32 = 512;

/// The values and sessions that the kept rows refer to.
#[derive(Debug, Default)]
pub(super) struct References {
    values: HashSet<i64>,
    sessions: HashSet<i64>,
}

impl References {
    pub(super) fn add(&mut self, row: &Row) {
        self.values.extend(row.recipe.into_iter().chain(row.name));
        self.sessions.insert(row.record.stat.ephemeral_owner);
    }
}

/// Replaces a file by a copy that has the znodes that `keep` accepts, their clients, and all queue
/// samples, but no queue items. `thinned` is stored in the table `period`. If it is `None`, the
/// counts of missed contenders are kept too.
///
/// After an error or a crash, the original file is unchanged. The file must not be deleted while
/// this runs.
pub(super) fn replace(
    file: &Path,
    thinned: Option<&str>,
    keep: impl FnMut(&ZnodeRecord) -> bool,
) -> Result<(), Error> {
    rewrite(file, |source, copy| {
        let references = copy_znodes(source, copy, thinned.is_none(), keep)?;
        copy_other_tables(source, copy, references)?;
        copy.execute("UPDATE period SET thinned = ?, items = NULL", [thinned])?;
        Ok(())
    })
}

/// Replaces a file by a new one, atomically. `fill` gets the old file and the empty new one.
pub(super) fn rewrite(
    file: &Path,
    fill: impl FnOnce(&Connection, &Connection) -> rusqlite::Result<()>,
) -> Result<(), Error> {
    let copy = file.with_extension(EXTENSION);
    std::fs::remove_file(&copy).ok();

    let replaced = write_copy(file, &copy, fill).and_then(|()| install(&copy, file));
    if replaced.is_err() {
        std::fs::remove_file(&copy).ok();
    }
    replaced
}

fn write_copy(
    file: &Path,
    path: &Path,
    fill: impl FnOnce(&Connection, &Connection) -> rusqlite::Result<()>,
) -> Result<(), Error> {
    let source = open_read_only(file)?;

    // The copy uses no write-ahead log, because readers would leave a 32 KiB index file beside it.
    let mut copy = create_database(path, PAGE_BYTES)?;
    copy.pragma_update(None, "journal_mode", "memory")?;
    let copy = copy.transaction()?;

    fill(&source, &copy)?;
    Ok(copy.commit()?)
}

fn copy_znodes(
    source: &Connection,
    copy: &Connection,
    keeps_counts: bool,
    mut keep: impl FnMut(&ZnodeRecord) -> bool,
) -> rusqlite::Result<References> {
    let mut builder = RecordBuilder::new(source);
    let mut references = References::default();
    let mut rows = Vec::new();

    for_each_row(source, &Scope::ALL, |row| {
        let record = builder.record(row.clone())?;
        let is_kept = if row.is_znode() {
            keep(&record)
        } else {
            keeps_counts
        };
        if !is_kept {
            return Ok(());
        }

        references.add(&row);

        let end = record.end;
        rows.push(Row { end, ..row });
        if rows.len() >= MAX_ROWS {
            insert_blocks(copy, std::mem::take(&mut rows))?;
        }
        Ok(())
    })?;

    insert_blocks(copy, rows)?;
    Ok(references)
}

pub(super) fn copy_other_tables(
    source: &Connection,
    copy: &Connection,
    references: References,
) -> rusqlite::Result<()> {
    let References {
        mut values,
        sessions,
    } = references;

    for table in ["period", "gap", "declaration"] {
        copy_table(source, copy, table, |_| Ok(true))?;
    }
    for table in ["client", "location"] {
        copy_table(source, copy, table, |row| {
            Ok(sessions.contains(&row.get::<_, i64>(0)?))
        })?;
    }

    copy_table(source, copy, "queue_sample", |row| {
        values.insert(row.get(0)?);
        Ok(true)
    })?;
    copy_table(source, copy, "value", |row| {
        Ok(values.contains(&row.get::<_, i64>(0)?))
    })
}

fn copy_table(
    source: &Connection,
    copy: &Connection,
    table: &str,
    mut keep: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
) -> rusqlite::Result<()> {
    let mut select = source.prepare(&format!("SELECT * FROM {table}"))?;
    let columns = select.column_count();
    let placeholders = vec!["?"; columns].join(", ");
    let names = Vec::from_iter(select.column_names()).join(", ");
    let sql = format!("INSERT INTO {table} ({names}) VALUES ({placeholders})");
    let mut insert = copy.prepare(&sql)?;

    let mut rows = select.query([])?;
    while let Some(row) = rows.next()? {
        if keep(row)? {
            let values = (0..columns).map(|column| row.get(column));
            let values = values.collect::<rusqlite::Result<Vec<Value>>>()?;
            insert.execute(params_from_iter(values))?;
        }
    }
    Ok(())
}

fn install(copy: &Path, file: &Path) -> Result<(), Error> {
    // The modification time is preserved, because it determines when the files expire if no cluster
    // uses the recording any more.
    let modified = file.metadata().and_then(|file| file.modified());
    modified
        .and_then(|time| File::options().write(true).open(copy)?.set_modified(time))
        .map_err(|source| FileError::new("replace", file, source))?;

    // If a crash has left a write-ahead log, it must be emptied first, or SQLite would apply it to
    // the copy. The checkpoint waits for readers that still use the log.
    let log = file.with_extension("db-wal");
    if log.metadata().is_ok_and(|log| log.len() > 0) {
        let source = SCHEMA.open(file, "normal")?;
        let sql = "PRAGMA wal_checkpoint(TRUNCATE)";
        if source.query_row(sql, [], |row| row.get::<_, bool>(0))? {
            return Err(Error::InUse);
        }
    }

    rename(copy, file).map_err(|source| FileError::new("replace", file, source))?;
    std::fs::remove_file(log).ok();
    std::fs::remove_file(file.with_extension("db-shm")).ok();
    Ok(())
}
