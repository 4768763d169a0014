//! Verification of a log: recomputes the hash of each entry.
//!
//! The hashes alone don't show that entries are missing at the end. `audit.head`, the hash of the
//! newest entry, reveals accidents and careless changes. Only hashes that are stored elsewhere
//! reveal an attacker who can write to both files.

use std::path::{Path, PathBuf};

use rusqlite::types::ValueRef;
use rusqlite::{Connection, Row};
use zooscope_host::schema::{VersionError, database_version};
use zooscope_host::storage::open_read_only;
use zooscope_protocol::action::audit::{AuditEntry, AuditKind};

use super::entry::{
    COLUMNS, Hash, Link, ZERO_HASH, entry_from_row, entry_hash, last_anchor, parse_link,
};
use super::snapshot::snapshots_hash;
use super::{archive, store};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedLog {
    pub entries: u64,
    /// The number of the newest entry; 0 if there is none.
    pub seq: u64,
    /// The hash of the newest entry, in hexadecimal.
    pub hash: String,
    /// Whether the log was compared with a known entry. If not, entries could be missing at the
    /// end.
    pub end_checked: bool,
    /// The entries that record a loss of earlier entries. A loss is left out if one of the caller's
    /// expected entries comes at or after it.
    pub losses: Vec<AuditEntry>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("there is no audit log at `{0}`")]
    NotFound(PathBuf),
    #[error("the log is not verified; if no other version has used it, it was altered. {0}")]
    Version(VersionError),
    #[error("the chain breaks at entry {seq}: {reason}")]
    Corrupt { seq: u64, reason: String },
}

/// The number and hash of an entry that must be in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedEntry {
    seq: u64,
    hash: Hash,
}

impl From<Link> for ExpectedEntry {
    fn from((seq, hash): Link) -> Self {
        Self { seq, hash }
    }
}

impl std::str::FromStr for ExpectedEntry {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_link(text, ':')
            .map(Self::from)
            .ok_or("write the number of an entry, a colon, and its hash of 64 hexadecimal digits")
    }
}

/// Verifies the log in a data folder, even while a server writes to it, or one of its archives.
pub fn verify(
    data_dir: &Path,
    archive: Option<&Path>,
    expected: &[ExpectedEntry],
) -> Result<VerifiedLog, VerifyError> {
    let path = archive.map_or_else(|| data_dir.join(store::FILE), Path::to_owned);
    let known_until = expected.iter().map(|entry| entry.seq).max();
    let mut expected = expected.to_vec();
    if archive.is_none() {
        // `audit.head` is read before the log, because a running server may append entries in the
        // meantime.
        expected.extend(store::read_head(data_dir).map(ExpectedEntry::from));
    }

    if !path.is_file() {
        return Err(VerifyError::NotFound(path));
    }

    // A file that cannot be opened, or has no tables, is reported as damaged below.
    store::SCHEMA
        .check_file(&path)
        .map_err(VerifyError::Version)?;

    let mut last = LastEntry {
        count: 0,
        seq: 0,
        hash: ZERO_HASH,
    };
    match check(&path, &mut last, &expected, archive.is_some()) {
        Ok(losses) => Ok(VerifiedLog {
            losses: losses
                .into_iter()
                .filter(|loss| Some(loss.seq) > known_until)
                .collect(),
            entries: last.count,
            seq: last.seq,
            hash: hex::encode(last.hash),
            end_checked: !expected.is_empty(),
        }),
        Err(Defect(reason)) => Err(VerifyError::Corrupt {
            seq: last.seq + 1,
            reason,
        }),
    }
}

/// The last entry that was found to be valid.
struct LastEntry {
    count: u64,
    seq: u64,
    hash: Hash,
}

/// A description of the first invalid entry.
struct Defect(String);

impl From<rusqlite::Error> for Defect {
    fn from(error: rusqlite::Error) -> Self {
        Self(format!("the file is damaged ({error})"))
    }
}

fn defect<T>(reason: impl Into<String>) -> Result<T, Defect> {
    Err(Defect(reason.into()))
}

/// Checks that a row is the entry that follows `last`, and that it is unchanged. Returns its number
/// and hash.
fn check_entry(connection: &Connection, row: &Row<'_>, last: &LastEntry) -> Result<Link, Defect> {
    let seq = row.get::<_, i64>("seq")?.cast_unsigned();
    if seq != last.seq + 1 {
        return defect(format!("it is missing; the next entry is {seq}"));
    }
    if row.get::<_, Hash>("prev_hash")? != last.hash {
        return defect("it does not contain the hash of the entry before it");
    }

    let values = COLUMNS.iter().map(|column| row.get_ref(*column));
    let values = values.collect::<rusqlite::Result<Vec<_>>>()?;
    let hash: Hash = row.get("hash")?;
    if entry_hash(&last.hash, values.into_iter()) != hash {
        return defect("it was changed after it was written");
    }

    if let ValueRef::Blob(snapshots) = row.get_ref("images")?
        && *snapshots != snapshots_hash(connection, seq)?
    {
        return defect("the znodes that were saved with it were changed");
    }
    Ok((seq, hash))
}

/// Verifies all entries of a log or an archive. Returns the entries that record losses.
fn check(
    path: &Path,
    last: &mut LastEntry,
    expected: &[ExpectedEntry],
    is_archive: bool,
) -> Result<Vec<AuditEntry>, Defect> {
    let mut connection = open_read_only(path)?;
    let transaction = connection.transaction()?;
    let connection: &Connection = &transaction;
    // An anchor is the number and hash of the last entry that was moved to an archive. The chain in
    // this file continues from there.
    if let Some(anchor) = last_anchor(connection)? {
        (last.seq, last.hash) = anchor;
        // The entry that confirms an archive's anchor is in the log, so it cannot be checked in the
        // archive itself.
        if !is_archive && !archive::is_recorded(connection, last.seq, &last.hash)? {
            return defect("no entry confirms that the entries before it were archived");
        }
    }

    let expected: Vec<_> = expected
        .iter()
        .filter(|expected| expected.seq > last.seq)
        .collect();
    let mut statement = connection.prepare("SELECT * FROM log ORDER BY seq")?;
    let mut rows = statement.query([])?;
    let mut losses = Vec::new();

    while let Some(row) = rows.next()? {
        let (seq, hash) = check_entry(connection, row, last)?;
        if expected
            .iter()
            .any(|expected| expected.seq == seq && expected.hash != hash)
        {
            return defect("it does not have the expected hash");
        }

        if row.get_ref("kind")? == <&str>::from(AuditKind::Loss).into() {
            losses.push(entry_from_row(row)?);
        }

        *last = LastEntry {
            count: last.count + 1,
            seq,
            hash,
        };
    }

    if let Some(missing) = expected.iter().find(|expected| expected.seq > last.seq) {
        return defect(format!(
            "it is missing; the log once had {} entries",
            missing.seq
        ));
    }

    let orphans = "SELECT EXISTS (SELECT 1 FROM image WHERE line NOT IN (SELECT seq FROM log WHERE images IS NOT NULL))";
    if connection.query_row(orphans, [], |row| row.get(0))? {
        return defect("there are saved znodes that belong to no entry");
    }

    if database_version(connection)? == 0 {
        return defect("all entries are valid, but the file has lost its version");
    }
    match connection
        .query_row("PRAGMA integrity_check(1)", [], |row| {
            row.get::<_, String>(0)
        })?
        .as_str()
    {
        "ok" => Ok(losses),
        error => defect(format!(
            "all entries are valid, but the file is damaged ({error})"
        )),
    }
}
