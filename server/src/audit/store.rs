//! The SQLite database of the audit log.
//!
//! One connection writes. Readers have read-only connections of their own. In WAL mode, readers and
//! the writer don't wait for each other.

pub(super) mod recovery;

use std::collections::{BTreeSet, VecDeque};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use rusqlite::{Connection, OptionalExtension as _, TransactionBehavior};
use tokio::sync::Semaphore;
use zooscope_changes::ZnodeSnapshot;
use zooscope_host::schema::DatabaseSchema;
use zooscope_host::slow_disk::WriteTimer;
use zooscope_host::storage::{FileError, open_read_only, sync_folder, write_atomic_unsynced};
use zooscope_host::{error_chain, private};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::audit::AuditEntry;

use super::AuditError;
use super::entry::{Link, entry_from_row, insert_entry, last_entry, parse_link};
use super::snapshot::insert_snapshots;
use crate::access::AuditDamage;

pub(crate) const FILE: &str = "audit.db";
/// The file with the number and hash of the newest entry.
pub(super) const HEAD_FILE: &str = "audit.head";

const MAX_READERS: usize = 4;
/// The size of a test write, which is about as much as the entries of one action take.
const PROBE_BYTES: usize = 64 * 1024;

/// The schema of the log. An upgrade step must not change any value that a hash covers. Archives
/// are never upgraded, so verification must be able to read all versions.
pub(crate) const SCHEMA: DatabaseSchema = DatabaseSchema {
    first_version: 5,
    steps: &[TABLES, JOB_INDEX, JOB_INTENT_INDEX],
};

/// The tables of the log. `log` has the entries. `image` has the znodes that were saved with an
/// entry, and its column `line` is the number of that entry. `anchor` has the number and hash of
/// the last entry of each archive.
///
/// Entries are never changed, and are deleted only after they were archived, up to the newest
/// anchor.
const TABLES: &str = "
CREATE TABLE log (
    seq INTEGER PRIMARY KEY, audit_id TEXT NOT NULL, at INTEGER NOT NULL, phase TEXT NOT NULL, cluster TEXT NOT NULL,
    who TEXT NOT NULL, subject TEXT NOT NULL, role TEXT, address TEXT, kind TEXT NOT NULL, path TEXT, reason TEXT,
    ticket TEXT, czxid INTEGER, version INTEGER, session INTEGER, plan TEXT, outcome TEXT, detail TEXT, created TEXT,
    images BLOB, has_marker INTEGER, job TEXT, fact TEXT, undoes TEXT, prev_hash BLOB NOT NULL, hash BLOB NOT NULL
) STRICT;
CREATE INDEX log_action ON log (audit_id, seq);
CREATE INDEX log_undoes ON log (undoes) WHERE undoes IS NOT NULL;
CREATE TABLE image (
    line INTEGER NOT NULL, place INTEGER NOT NULL, path TEXT NOT NULL, data BLOB NOT NULL, acl TEXT NOT NULL,
    stat BLOB NOT NULL, is_null INTEGER NOT NULL, change TEXT NOT NULL, written BLOB, PRIMARY KEY (line, place)
) STRICT;
CREATE TABLE anchor (seq INTEGER PRIMARY KEY, hash BLOB NOT NULL, file TEXT NOT NULL) STRICT;
CREATE TRIGGER log_kept BEFORE UPDATE ON log BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER image_kept BEFORE UPDATE ON image BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER anchor_kept BEFORE UPDATE ON anchor BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER log_stays BEFORE DELETE ON log
    WHEN OLD.seq > (SELECT coalesce(max(seq), 0) FROM anchor)
    BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
CREATE TRIGGER image_stays BEFORE DELETE ON image
    WHEN OLD.line > (SELECT coalesce(max(seq), 0) FROM anchor)
    BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
CREATE TRIGGER anchor_stays BEFORE DELETE ON anchor BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
";

/// The index with which the undo of a job finds the job's transactions.
const JOB_INDEX: &str = "CREATE INDEX log_job ON log (job) WHERE job IS NOT NULL;";

/// The index with which a transaction finds the intent of its job.
const JOB_INTENT_INDEX: &str = "CREATE INDEX log_job_intent ON log (job) \
    WHERE job IS NOT NULL AND phase = 'intent' AND plan IS NULL;";

#[derive(Debug)]
pub(super) struct Store {
    pub(super) folder: PathBuf,
    path: PathBuf,
    /// The connection that writes. It has no file behind it if the log is too damaged to be opened.
    pub(super) writer: Mutex<Connection>,
    pub(super) damage: Arc<AuditDamage>,
    /// The number of times that the file was set aside.
    generation: AtomicU64,
    /// The identity of the file that `writer` has open, which shows whether the file was replaced.
    identity: AtomicU64,
    /// The outcomes that wait to be written, oldest first. Lock this mutex before `writer`.
    pub(super) pending_outcomes: Mutex<VecDeque<PendingOutcome>>,
    readers: Arc<Semaphore>,
    pub(super) write_failures: Counter,
    /// Why the last entry or probe could not be written.
    pub(super) write_error: Mutex<Option<String>>,
    pub(super) writes: WriteTimer,
}

#[derive(Debug)]
pub(super) struct PendingOutcome {
    pub(super) entry: AuditEntry,
    /// Saved znodes that the action did not change after all.
    pub(super) unchanged: BTreeSet<ZnodePath>,
}

impl Store {
    pub(super) fn open(folder: &Path) -> Result<Self, AuditError> {
        std::fs::create_dir_all(folder)
            .map_err(|source| FileError::new("create", folder, source))?;
        let path = folder.join(FILE);
        let writer = Connection::open_in_memory().map_err(|source| AuditError::Database {
            path: path.clone(),
            operation: "open",
            source,
        })?;

        let store = Self {
            folder: folder.to_owned(),
            path,
            writer: Mutex::new(writer),
            damage: Arc::default(),
            generation: AtomicU64::new(0),
            identity: AtomicU64::new(0),
            pending_outcomes: Mutex::default(),
            readers: Arc::new(Semaphore::new(MAX_READERS)),
            write_failures: Counter::default(),
            write_error: Mutex::default(),
            writes: WriteTimer::default(),
        };
        store.load()?;
        sync_folder(folder).map_err(|source| FileError::new("sync", folder, source))?;
        Ok(store)
    }

    /// Fails while the log is known to be damaged.
    pub(super) fn check_intact(&self) -> Result<(), AuditError> {
        self.damage
            .refusal()
            .map_or(Ok(()), |refusal| Err(AuditError::Damaged(refusal)))
    }

    /// Disables the log if the error shows that it is damaged.
    pub(super) fn note_damage(&self, error: AuditError) -> AuditError {
        if let AuditError::Database { source, .. } = &error
            && recovery::is_damage(source)
        {
            self.report_damage(source);
        }
        self.check_intact().err().unwrap_or(error)
    }

    /// Appends an entry and the znodes that are saved with it. Blocks until they are on disk.
    pub(super) fn append(
        &self,
        entry: AuditEntry,
        snapshots: &[ZnodeSnapshot],
    ) -> Result<(), AuditError> {
        let _running = self.writes.start();
        let mut writer = self.writer.lock();
        self.check_still_there();
        self.check_intact()?;
        self.append_to(&mut writer, entry, snapshots)
    }

    /// Appends an entry through the given connection. The caller must hold the lock of `writer`, so
    /// that `audit.head` is written in order.
    fn append_to(
        &self,
        writer: &mut Connection,
        mut entry: AuditEntry,
        snapshots: &[ZnodeSnapshot],
    ) -> Result<(), AuditError> {
        let written = append(writer, &mut entry, snapshots);
        self.note_write(&written);
        if let Err(error) = written {
            self.write_failures.inc();
            return Err(self.database_error("write")(error));
        }

        let AuditEntry {
            seq,
            audit_id,
            hash,
            ..
        } = &entry;
        tracing::info!(audit_id, seq, hash, "audit");

        let head = self.folder.join(HEAD_FILE);
        if let Err(error) = write_atomic_unsynced(&head, format!("{seq} {hash}\n").as_bytes()) {
            tracing::warn!(error = %error_chain(&error), "cannot update `audit.head`");
        }
        Ok(())
    }

    /// Tests whether an entry could be written, so that a fault shows before an operator needs the
    /// log. It writes a scratch file, and tries the log itself only if the result differs from the
    /// last known state. This call blocks.
    pub(super) fn probe(&self) {
        let _running = self.writes.start();
        let has_failed = self.write_error.lock().is_some();
        let scratch = write_scratch_file(&self.folder, has_failed);

        // The state has changed if the scratch file works after a failure, or fails after a
        // success.
        let may_have_changed = scratch.is_ok() == has_failed;
        if may_have_changed && self.check_intact().is_ok() {
            self.note_write(&write_and_roll_back(&mut self.writer.lock()));
        }
    }

    fn note_write(&self, result: &rusqlite::Result<()>) {
        *self.write_error.lock() = result.as_ref().err().map(ToString::to_string);
    }

    /// Returns the newest intent of an action. This call blocks. It reads through the writer's
    /// connection, so that slow searches of the log don't delay actions.
    pub(super) fn newest_intent(&self, audit_id: &str) -> Result<Option<AuditEntry>, AuditError> {
        let sql =
            "SELECT * FROM log WHERE audit_id = ? AND phase = 'intent' ORDER BY seq DESC LIMIT 1";
        let writer = self.writer.lock();
        writer
            .query_row(sql, [audit_id], entry_from_row)
            .optional()
            .map_err(self.database_error("read"))
    }

    /// Runs a query on a read-only connection.
    pub(super) async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, AuditError> {
        let permit = self
            .readers
            .clone()
            .acquire_owned()
            .await
            .map_err(|_| AuditError::Stopped)?;

        let store = self.clone();
        let result = tokio::task::spawn_blocking(move || {
            // The task owns the permit, because the query continues even if its caller is
            // cancelled.
            let _permit = permit;
            let reader = open_read_only(&store.path).map_err(store.database_error("open"))?;
            query(&reader).map_err(store.database_error("read"))
        });
        let result = result.await.unwrap_or(Err(AuditError::Stopped));
        result.map_err(|error| self.note_damage(error))
    }

    pub(super) fn database_error(
        &self,
        operation: &'static str,
    ) -> impl FnOnce(rusqlite::Error) -> AuditError {
        move |source| AuditError::Database {
            path: self.path.clone(),
            operation,
            source,
        }
    }
}

/// The newest entry according to `audit.head`. `None` if that file is missing or damaged.
pub(super) fn read_head(folder: &Path) -> Option<Link> {
    let head = std::fs::read_to_string(folder.join(HEAD_FILE)).ok()?;
    parse_link(&head, ' ')
}

/// Opens a database for writing, and creates it if it is missing.
pub(super) fn open(path: &Path) -> Result<Connection, AuditError> {
    let database_error = |source| AuditError::Database {
        path: path.to_owned(),
        operation: "open",
        source,
    };

    SCHEMA.check_file(path)?;
    private::open(path).map_err(|source| FileError::new("open", path, source))?;

    // With `synchronous = full`, a commit returns only when it is on disk.
    SCHEMA.open(path, "full").map_err(database_error)
}

/// Writes a temporary file to test the disk, and flushes it to the disk if `syncs` is set. A
/// network file system may not report a full disk without that flush.
fn write_scratch_file(folder: &Path, syncs: bool) -> std::io::Result<()> {
    let mut file = tempfile::tempfile_in(folder)?;
    file.write_all(&vec![1; PROBE_BYTES])?;
    if syncs {
        file.sync_data()?;
    }
    Ok(())
}

/// Tests the database with a write that is rolled back. The pages reach the write-ahead log, but no
/// reader ever sees them.
fn write_and_roll_back(connection: &mut Connection) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    transaction.execute_batch(&format!(
        "CREATE TABLE probe AS SELECT zeroblob({PROBE_BYTES})"
    ))?;
    transaction.cache_flush()?;
    transaction.rollback()
}

fn append(
    connection: &mut Connection,
    entry: &mut AuditEntry,
    snapshots: &[ZnodeSnapshot],
) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let (seq, previous) = last_entry(&transaction)?;
    entry.seq = seq + 1;

    let snapshots_hash = match snapshots {
        [] => None,
        snapshots => Some(insert_snapshots(&transaction, entry.seq, snapshots)?),
    };
    entry.hash = hex::encode(insert_entry(
        &transaction,
        entry,
        snapshots_hash,
        &previous,
    )?);
    transaction.commit()
}
