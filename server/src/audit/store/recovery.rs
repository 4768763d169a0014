//! Detects a log that is damaged or has lost entries, and replaces a damaged log.
//!
//! A damaged log accepts no more entries, so the console runs without actions until an operator
//! sets the log aside.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use rusqlite::{Connection, ErrorCode, MAIN_DB};
use zooscope_host::file::{database_identity, rename};
use zooscope_host::retention::RetentionClock;
use zooscope_host::storage::{FileError, sync_folder};
use zooscope_host::{error_chain, private};
use zooscope_protocol::Refusal;
use zooscope_protocol::action::audit::{
    AuditDetail, AuditEntry, AuditKind, AuditOutcome, AuditPhase,
};
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::fact::Verbatim;

use super::{FILE, Store, read_head};
use crate::audit::AuditError;
use crate::audit::entry::{Author, Link, last_anchor, last_entry, new_event, query_link};
use crate::clock;

/// The file that requests to set the log aside. `zooscope audit set-aside` creates it, and the
/// process that has locked the data folder does the work. This way root can make the request
/// without creating a log that the console's user could not open.
const REQUEST_FILE: &str = "audit.set-aside";
/// A marker file that exists while the console refuses to use its log. The reason may be one that a
/// verification of the log cannot detect.
const DAMAGE_FILE: &str = "audit.unusable";
/// How long the console waits for the verification of the log when it starts. The verification of a
/// large log continues in the background.
const VERIFY_WAIT: Duration = Duration::from_secs(1);

/// Asks the console on this folder to set its log aside. A running console does so within a second,
/// and a stopped one at its next start.
///
/// # Errors
/// If the folder is not writable.
pub fn request_set_aside(data_dir: &Path) -> Result<(), FileError> {
    let path = data_dir.join(REQUEST_FILE);
    match private::create_new(&path) {
        Err(error) if !is_set_aside_pending(data_dir) => {
            Err(FileError::new("create", &path, error))
        }
        _ => Ok(()),
    }
}

/// Returns whether a request of [`request_set_aside`] is still waiting for a console to handle it.
pub fn is_set_aside_pending(data_dir: &Path) -> bool {
    data_dir.join(REQUEST_FILE).exists()
}

/// Whether the last console on this folder has found its log damaged.
pub fn was_damage_reported(data_dir: &Path) -> bool {
    data_dir.join(DAMAGE_FILE).exists()
}

impl Store {
    /// Opens the log when the console starts. A damaged log is reported as such, and does not cause
    /// an error.
    pub(super) fn load(&self) -> Result<(), AuditError> {
        fs::remove_file(self.folder.join(DAMAGE_FILE)).ok();
        if is_set_aside_pending(&self.folder) {
            self.set_aside()
                .unwrap_or_else(|error| self.report_damage(&error));
            return Ok(());
        }

        match self.open_and_record_loss() {
            Err(AuditError::Database { source, .. }) if !is_fault_of_system(&source) => {
                self.report_damage(&source);
                Ok(())
            }
            result => result,
        }
    }

    /// Opens the log, and records it if entries were lost. This must happen before any other entry
    /// is written, because that would overwrite `audit.head`.
    fn open_and_record_loss(&self) -> Result<(), AuditError> {
        let head = read_head(&self.folder);
        let is_empty = !self.path.metadata().is_ok_and(|file| file.len() > 0);

        // If the database file is empty or missing but has a write-ahead log, both are renamed and
        // kept. Otherwise SQLite would delete that log on opening, and with it the last entries.
        let has_journal = self.path.with_extension("db-wal").exists();
        if is_empty && has_journal {
            self.move_files(clock::now().0)?;
        }

        let writer = self.open_writer()?;
        // Entries were lost if the log lacks the entry that `audit.head` names. Without that file,
        // they were lost if the log is empty although a console has used this folder before.
        let is_lost = match &head {
            Some(head) => !contains(&writer, *head).map_err(self.database_error("read"))?,
            None => is_empty && RetentionClock::was_saved(&self.folder),
        };
        let is_read_only = writer.is_readonly(MAIN_DB) == Ok(true);
        *self.writer.lock() = writer;

        // The file could be opened for writing, so if SQLite treats it as read-only, its header
        // must be damaged.
        if is_read_only {
            self.report_damage(&io::Error::other("SQLite refuses to write to the file"));
            return Ok(());
        }
        if head.is_none()
            && !is_empty
            && last_entry(&self.writer.lock()).is_ok_and(|(seq, _)| seq > 0)
        {
            tracing::warn!(
                "`audit.head` is missing or damaged, so a loss of the newest audit entries cannot be ruled out"
            );
        }

        if is_lost {
            let entries = head.map(|(seq, _)| seq);
            tracing::error!(
                entries,
                "the audit log was emptied or replaced; a new entry records that loss"
            );
            self.append(loss_entry(AuditDetail::LogLost { entries }), &[])?;
        }
        Ok(())
    }

    fn open_writer(&self) -> Result<Connection, AuditError> {
        let writer = super::open(&self.path)?;
        let identity = self
            .path
            .metadata()
            .map_or(0, |file| database_identity(&file));
        self.identity.store(identity, Ordering::Relaxed);
        Ok(writer)
    }

    /// Reports damage if the file was deleted or replaced, because SQLite would keep writing to the
    /// old file. The caller must hold the lock of `writer`.
    pub(super) fn check_still_there(&self) {
        let is_gone = match self.path.metadata() {
            Ok(file) => database_identity(&file) != self.identity.load(Ordering::Relaxed),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        if is_gone {
            self.report_damage(&io::Error::other("the file was deleted or replaced"));
        }
    }

    /// Calls `verify` with the data folder on a separate thread, which does not delay the program's
    /// exit.
    pub(in crate::audit) fn verify_in_background<E: std::error::Error + 'static>(
        self: &Arc<Self>,
        verify: fn(&Path) -> Result<(), E>,
    ) {
        if self.damage.refusal().is_some() {
            return;
        }

        // Nothing is sent on this channel. The thread drops the sender when it ends, which ends the
        // wait below early.
        let (done, finished) = sync_channel::<()>(0);
        let (store, folder) = (Arc::downgrade(self), self.folder.clone());
        // If the log is set aside during the verification, the result concerns the old file and is
        // ignored.
        let generation = self.generation.load(Ordering::Relaxed);

        let spawned = std::thread::Builder::new().spawn(move || {
            let _done = done;
            if let Err(error) = verify(&folder)
                && let Some(store) = store.upgrade()
                && store.generation.load(Ordering::Relaxed) == generation
            {
                store.report_damage(&error);
            }
        });
        if let Err(error) = spawned {
            tracing::warn!(%error, "cannot verify the audit log");
        }
        finished.recv_timeout(VERIFY_WAIT).ok();
    }

    pub(super) fn report_damage(&self, cause: &dyn std::error::Error) {
        if self.damage.refusal().is_some() {
            return;
        }

        let folder = std::path::absolute(&self.folder).unwrap_or_else(|_| self.folder.clone());
        let data_dir = Verbatim::new(folder.display().to_string());
        let refusal = Refusal::from(ExecutionRefusal::AuditDamaged { data_dir });

        tracing::error!(
            error = error_chain(cause),
            "actions are disabled, because {refusal}"
        );
        private::open(&self.folder.join(DAMAGE_FILE)).ok();
        self.damage.set(Some(refusal));
    }

    /// Handles a request to set the log aside, and detects a deleted log. Call it regularly.
    pub(in crate::audit) fn look_after_file(&self) -> Result<(), AuditError> {
        if is_set_aside_pending(&self.folder) {
            return self.set_aside();
        }

        let _writer = self.writer.lock();
        self.check_still_there();
        Ok(())
    }

    /// Renames the damaged log, and starts a new one. The request file is deleted only after the
    /// new log has its first entry, so a crash cannot leave a new log that says nothing about the
    /// old one.
    fn set_aside(&self) -> Result<(), AuditError> {
        let mut writer = self.writer.lock();
        self.generation.fetch_add(1, Ordering::Relaxed);

        // The old file is closed first, because on closing, SQLite deletes the journal by its name.
        *writer = Connection::open_in_memory().map_err(self.database_error("open"))?;

        // The old log is named after the time of the request, so that a retry after a failure finds
        // the same file.
        let request = self.folder.join(REQUEST_FILE);
        let requested = request
            .metadata()
            .and_then(|file| file.modified())
            .map_err(|source| FileError::new("read", &request, source))?;
        let requested = requested.duration_since(UNIX_EPOCH).unwrap_or_default();
        let file = self.move_files(requested.as_millis() as i64)?;

        let mut new = self.open_writer()?;
        let detail = if self.folder.join(&file).exists() {
            AuditDetail::LogSetAside {
                file: Verbatim::new(&file),
            }
        } else {
            AuditDetail::LogLost {
                entries: read_head(&self.folder).map(|(seq, _)| seq),
            }
        };
        self.append_to(&mut new, loss_entry(detail), &[])?;
        *writer = new;
        fs::remove_file(self.folder.join(DAMAGE_FILE)).ok();
        self.damage.set(None);
        tracing::warn!(file, "the damaged audit log was set aside");

        let removed = fs::remove_file(&request).and_then(|()| sync_folder(&self.folder));
        Ok(removed.map_err(|source| FileError::new("delete", &request, source))?)
    }

    /// Renames the database with its journal, and returns its new name. Does nothing if a file has
    /// that name already.
    fn move_files(&self, time_ms: i64) -> Result<String, FileError> {
        let name = format!("audit-damaged-{time_ms}.db");
        if self.folder.join(&name).exists() {
            return Ok(name);
        }

        for suffix in ["-shm", "-wal", ""] {
            let from = self.folder.join(format!("{FILE}{suffix}"));
            if from.exists() {
                rename(&from, &self.folder.join(format!("{name}{suffix}")))
                    .map_err(|source| FileError::new("rename", &from, source))?;
            }
        }
        Ok(name)
    }
}

/// Whether SQLite has found the file itself to be invalid.
pub(super) fn is_damage(error: &rusqlite::Error) -> bool {
    matches!(
        error.sqlite_error_code(),
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)
    )
}

/// Returns whether an error comes from the system, such as a full disk, and not from the file's
/// contents. A new log would not fix such an error.
fn is_fault_of_system(error: &rusqlite::Error) -> bool {
    matches!(
        error.sqlite_error_code(),
        Some(
            ErrorCode::CannotOpen
                | ErrorCode::DatabaseBusy
                | ErrorCode::DiskFull
                | ErrorCode::OutOfMemory
                | ErrorCode::PermissionDenied
                | ErrorCode::ReadOnly
                | ErrorCode::SystemIoFailure
        )
    )
}

/// Returns whether the log contains an entry. An archived entry counts as contained.
fn contains(log: &Connection, entry: Link) -> rusqlite::Result<bool> {
    let (seq, _) = entry;
    // The anchor is the number and hash of the newest archived entry. The hashes of older entries
    // are no longer in the log, so they cannot be compared.
    if let Some(anchor) = last_anchor(log)?.filter(|anchor| anchor.0 >= seq) {
        return Ok(anchor.0 > seq || anchor == entry);
    }

    let sql = "SELECT seq, hash FROM log WHERE seq = ?";
    Ok(query_link(log, sql, [seq.cast_signed()])? == Some(entry))
}

fn loss_entry(detail: AuditDetail) -> AuditEntry {
    AuditEntry {
        phase: AuditPhase::Outcome,
        outcome: Some(AuditOutcome::Done),
        detail: Some(detail.into()),
        ..new_event(Author::console(), AuditKind::Loss, None, None)
    }
}
