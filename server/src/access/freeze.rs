//! The switch that freezes all actions. It is saved in the data folder, so a restart doesn't lift
//! the freeze.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use zooscope_host::schema::{DocumentError, DocumentSchema};
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_host::{error_chain, private};
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::FreezeNotice;
use zooscope_protocol::fact::Verbatim;

use crate::clock;

pub(crate) const FILE: &str = "frozen.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

#[derive(Debug)]
pub struct FreezeSwitch {
    path: PathBuf,
    frozen: Mutex<Option<FreezeRecord>>,
    change_count: AtomicU64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreezeRecord {
    /// The name of the user who froze the actions.
    pub by: String,
    pub at: Timestamp,
    pub reason: String,
    /// Whether the freeze could not be saved, in which case a restart may lift it.
    #[serde(skip)]
    pub unsaved: bool,
}

impl FreezeRecord {
    pub fn notice(&self) -> FreezeNotice {
        let by = Verbatim::new(&self.by);
        let reason = Verbatim::new(&self.reason);

        if self.unsaved {
            FreezeNotice::FrozenUnsaved { by, reason }
        } else {
            FreezeNotice::Frozen { by, reason }
        }
    }
}

impl FreezeSwitch {
    /// Loads the switch from the data folder. An invalid file counts as a freeze.
    pub fn open(folder: &Path) -> Result<Self, FileError> {
        let path = folder.join(FILE);
        std::fs::create_dir_all(folder)
            .map_err(|source| FileError::new("create", folder, source))?;

        let frozen = match SCHEMA.read(&path) {
            Ok(frozen) => frozen,
            Err(DocumentError::File(error)) => return Err(error),
            Err(DocumentError::Damaged(_) | DocumentError::Version(_)) => Some(FreezeRecord {
                by: "unknown".to_owned(),
                at: clock::now(),
                reason: format!("{FILE} is invalid"),
                unsaved: false,
            }),
        };

        Ok(Self {
            path,
            frozen: Mutex::new(frozen),
            change_count: AtomicU64::new(0),
        })
    }

    pub fn frozen(&self) -> Option<FreezeRecord> {
        self.frozen.lock().clone()
    }

    pub fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Relaxed)
    }

    /// Freezes all actions, or lifts the freeze if `by` is `None`. A freeze takes effect even if
    /// its file cannot be written, but it is lifted only if the file can be deleted.
    pub fn set(&self, by: Option<String>, reason: &str) -> Result<(), FileError> {
        let mut frozen = self.frozen.lock();
        *frozen = if let Some(by) = by {
            let mut record = FreezeRecord {
                by,
                at: clock::now(),
                reason: reason.to_owned(),
                unsaved: false,
            };

            if let Err(error) = write_atomic(&self.path, &SCHEMA.encode(&record)) {
                // An empty file fits on a full disk and counts as a freeze.
                private::open(&self.path).ok();
                tracing::error!(error = %error_chain(&error), "actions are frozen, but a restart may lift the freeze");
                record.unsaved = true;
            }

            Some(record)
        } else {
            match std::fs::remove_file(&self.path) {
                Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
                    return Err(FileError::new("delete", &self.path, source));
                }
                _ => None,
            }
        };
        self.change_count.fetch_add(1, Ordering::Relaxed);

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freeze_survives_restart() {
        let folder = tempfile::tempdir().unwrap();
        let freeze = FreezeSwitch::open(folder.path()).unwrap();
        assert_eq!(freeze.frozen(), None);

        let changes = freeze.change_count();
        freeze.set(Some("ann".into()), "incident").unwrap();
        assert!(freeze.change_count() > changes);
        assert_eq!(
            FreezeSwitch::open(folder.path())
                .unwrap()
                .frozen()
                .unwrap()
                .by,
            "ann"
        );

        freeze.set(None, "").unwrap();
        assert_eq!(FreezeSwitch::open(folder.path()).unwrap().frozen(), None);
        std::fs::write(folder.path().join(FILE), "{").unwrap();
        assert!(
            FreezeSwitch::open(folder.path())
                .unwrap()
                .frozen()
                .is_some()
        );
    }

    #[test]
    fn freeze_is_in_force_if_it_cannot_be_saved() {
        let folder = tempfile::tempdir().unwrap();
        let freeze = FreezeSwitch::open(folder.path()).unwrap();
        folder.close().unwrap();
        freeze.set(Some("ann".into()), "incident").unwrap();
        assert!(freeze.frozen().unwrap().unsaved);
    }
}
