//! Defines the SQLite tables of a recording file, as the steps that lead from its first version to
//! the current one.

use std::path::Path;

use rusqlite::Connection;
use zooscope_host::private;
use zooscope_host::schema::DatabaseSchema;
use zooscope_host::storage::FileError;

use super::Error;

pub(in crate::recorder) const SCHEMA: DatabaseSchema = DatabaseSchema {
    first_version: 5,
    steps: &[TABLES, CLIENT_NAMES, LOCATIONS, BLOCKS, LEAVE_OUT, ITEMS],
};

/// The versions that have a table with one row for each znode.
pub(in crate::recorder) const SCHEMA_WITHOUT_BLOCKS: DatabaseSchema = DatabaseSchema {
    steps: &[TABLES, CLIENT_NAMES, LOCATIONS],
    ..SCHEMA
};

/// The first version of the tables. Times are in milliseconds by the console's clock, except for
/// `ctime`. `mtime` is relative to `ctime`.
const TABLES: &str = "
CREATE TABLE period (since INTEGER NOT NULL, until INTEGER NOT NULL, cause TEXT) STRICT;
CREATE TABLE gap (since INTEGER NOT NULL, until INTEGER NOT NULL, cause TEXT NOT NULL) STRICT;
CREATE TABLE declaration (since INTEGER NOT NULL, recipes TEXT NOT NULL) STRICT;
CREATE TABLE client (session INTEGER PRIMARY KEY, address TEXT NOT NULL) STRICT;
CREATE TABLE value (id INTEGER PRIMARY KEY, value BLOB NOT NULL UNIQUE) STRICT;
CREATE TABLE queue_sample (queue INTEGER NOT NULL, at INTEGER NOT NULL, sample TEXT) STRICT;
CREATE TABLE missed (lock INTEGER NOT NULL, at INTEGER NOT NULL, count INTEGER NOT NULL) STRICT;
CREATE TABLE znode (
    id INTEGER PRIMARY KEY, directory INTEGER NOT NULL, name TEXT NOT NULL, lock INTEGER, recipe INTEGER, content INTEGER,
    readable INTEGER NOT NULL, session INTEGER NOT NULL, czxid INTEGER NOT NULL, ctime INTEGER NOT NULL, mtime INTEGER NOT NULL,
    version INTEGER NOT NULL, cversion INTEGER NOT NULL, children INTEGER NOT NULL, since INTEGER NOT NULL, until INTEGER,
    acquired INTEGER, held_since INTEGER, stalled_since INTEGER, observed INTEGER NOT NULL, cause INTEGER
) STRICT;
";

/// Adds the column `client_name`, which refers to a `RecordedName` that is stored as JSON in the
/// table `value`.
const CLIENT_NAMES: &str = "ALTER TABLE znode ADD COLUMN client_name INTEGER;";

/// Adds a table with the `Location` of each session, as JSON. A session belongs to one process, so
/// it has one location for all its holds.
const LOCATIONS: &str =
    "CREATE TABLE location (session INTEGER PRIMARY KEY, location TEXT NOT NULL) STRICT;";

/// Replaces the tables `znode` and `missed` by compressed blocks. This step turns the whole period
/// of a file into a gap, so a file with rows goes through `row_upgrade` instead.
///
/// - The columns `znodes` hold a compressed block of rows.
/// - `block` also has the time range of its rows, whether they describe the znodes of locks, and a
///   Bloom filter of their locks.
/// - `cause` has the causes of ends that became known after the row had moved to a block.
/// - The same value may be stored in `value` under several ids.
/// - `period.thinned` is `NULL` while the file has all its rows.
const BLOCKS: &str = r#"
DROP TABLE znode;
DROP TABLE missed;
DROP TABLE value;
DELETE FROM queue_sample;
DELETE FROM client;
DELETE FROM location;
DELETE FROM gap;
INSERT INTO gap (since, until, cause) SELECT since, until, '"older_format"' FROM period;
ALTER TABLE period ADD COLUMN thinned TEXT;
CREATE TABLE value (id INTEGER PRIMARY KEY, value BLOB NOT NULL) STRICT;
CREATE TABLE journal (id INTEGER PRIMARY KEY, znodes BLOB NOT NULL) STRICT;
CREATE TABLE block (
    id INTEGER PRIMARY KEY, since INTEGER NOT NULL, until INTEGER NOT NULL, has_recipes INTEGER NOT NULL, locks BLOB NOT NULL,
    znodes BLOB NOT NULL
) STRICT;
CREATE TABLE cause (znode INTEGER PRIMARY KEY, code INTEGER NOT NULL, deleter INTEGER NOT NULL) STRICT;
"#;

/// Adds a column for the patterns of the setting `leave_out`, as JSON. When these patterns change,
/// a new file is started.
const LEAVE_OUT: &str = "ALTER TABLE period ADD COLUMN leave_out TEXT;";

/// Adds queue items. `block.kind` is 2 for items, 1 for the znodes of locks, and 0 otherwise. It
/// reuses an existing column, because a new column would be stored after the large blob, and be
/// slow to read.
///
/// `period.items` counts the item rows, and is `NULL` if the file lacks its items and short claims.
const ITEMS: &str = "
    ALTER TABLE block RENAME COLUMN has_recipes TO kind;
    ALTER TABLE period ADD COLUMN items INTEGER;
";

/// Creates a file with empty tables.
pub(in crate::recorder) fn create_database(
    path: &Path,
    page_bytes: u32,
) -> Result<Connection, Error> {
    private::open(path).map_err(|source| FileError::new("create", path, source))?;

    // The page size must be set before the first write, which makes it permanent.
    let empty = Connection::open(path)?;
    empty.pragma_update(None, "page_size", page_bytes)?;
    empty.pragma_update(None, "journal_mode", "wal")?;
    drop(empty);

    // A power failure may lose the last seconds, but never damages the file.
    Ok(SCHEMA.open(path, "normal")?)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;
    use zooscope_protocol::fact::gap::GapCause;
    use zooscope_protocol::history::RecordingGap;

    use super::*;
    use crate::recorder::periods::Periods;

    /// A data folder can have files that an earlier release has emptied with this step.
    #[test]
    fn file_that_the_step_has_emptied_is_a_gap() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("000001.db");
        std::fs::write(&path, "").unwrap();

        let old = SCHEMA_WITHOUT_BLOCKS.open(&path, "off").unwrap();
        old.execute_batch("INSERT INTO period VALUES (100, 200, NULL)")
            .unwrap();
        drop(old);
        SCHEMA.open(&path, "off").unwrap();

        let expected = RecordingGap {
            since: Timestamp(100),
            until: Some(Timestamp(200)),
            cause: GapCause::OlderFormat.into(),
        };
        let periods = Periods::load(folder.path());
        assert_eq!(periods.gaps(), [expected]);
        assert!(periods.files[0].is_older_format() && periods.full_since().is_none());
    }
}
