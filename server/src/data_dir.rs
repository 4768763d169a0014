//! The data folder as a whole: which stores it has, and whether this program can read all of them.

use std::fs::File;
use std::path::Path;

use zooscope_cluster::Recordings;
use zooscope_host::failpoint;
use zooscope_host::schema::{DocumentSchema, UPGRADE_FAILPOINT, VersionError, check_version};
use zooscope_host::storage::{self, list_folder, lock_data_dir, write_atomic};
use zooscope_protocol::zookeeper::path_pattern::glob_matches;

use crate::access::{application_secrets, freeze, one_time_keys, sessions, throttle};
use crate::alerts::outbox;
use crate::audit;
use crate::clusters::{accepted, saved};
use crate::recipes::Recipes;

/// The file that holds the version of the folder's layout. Raise that version when you add a file
/// that an older program must not ignore.
const LAYOUT_FILE: &str = "format";
const LAYOUT: u32 = 6;
/// The oldest layout that this program can upgrade.
const FIRST_LAYOUT: u32 = 5;

/// The JSON files of the folder: a pattern for each name, and its schema.
const DOCUMENTS: [(&str, DocumentSchema); 8] = [
    (accepted::FILE, accepted::SCHEMA),
    (application_secrets::FILE, application_secrets::SCHEMA),
    (freeze::FILE, freeze::SCHEMA),
    (one_time_keys::FILE, one_time_keys::SCHEMA),
    (outbox::FILES, outbox::SCHEMA),
    (saved::FILE, saved::SCHEMA),
    (sessions::FILE, sessions::SCHEMA),
    (throttle::FILE, throttle::SCHEMA),
];

/// Why the data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("data_dir: {0}")]
    Version(VersionError),
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

/// Locks the folder until the returned file is dropped, and writes the current layout version into
/// it. Each store then upgrades itself when it is opened.
///
/// # Errors
/// If [`storage::check_owners`] or [`check_versions`] fails, in which case nothing is changed. Also
/// if another console has the lock, or the folder is not writable.
pub fn open(data_dir: &Path) -> Result<File, Error> {
    storage::check_owners(data_dir)?;
    check_versions(data_dir)?;
    let lock = lock_data_dir(data_dir)?;

    // The layout version is written before any store is upgraded, so that an older program refuses
    // a folder whose upgrade was interrupted.
    if read_layout(data_dir) != Some(LAYOUT.into()) {
        failpoint::reach_blocking(UPGRADE_FAILPOINT);
        let written = write_atomic(
            &data_dir.join(LAYOUT_FILE),
            format!("{LAYOUT}\n").as_bytes(),
        );
        written.map_err(storage::Error::from)?;
    }
    Ok(lock)
}

/// Checks the versions of the folder and its stores, without changing anything. Missing and damaged
/// files are not errors here, because each store deals with them itself.
///
/// # Errors
/// If the folder or one of its stores is newer than this program, or too old to be upgraded.
pub fn check_versions(data_dir: &Path) -> Result<(), Error> {
    let check = || {
        if let Some(found) = read_layout(data_dir) {
            check_version(data_dir, found, FIRST_LAYOUT, LAYOUT)?;
        }

        for path in list_folder(data_dir) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let mut documents = DOCUMENTS.iter();
            if let Some((_, schema)) = documents.find(|(pattern, _)| glob_matches(pattern, &name)) {
                schema.check_file(&path)?;
            }
        }

        audit::SCHEMA.check_file(&data_dir.join(audit::FILE))?;
        Recipes::check_version(data_dir)?;
        Recordings::check_versions(data_dir)
    };
    check().map_err(Error::Version)
}

/// Returns the version of the folder's layout, or `None` if its file is missing or damaged.
fn read_layout(data_dir: &Path) -> Option<i64> {
    let text = std::fs::read_to_string(data_dir.join(LAYOUT_FILE)).ok()?;
    text.trim().parse().ok()
}
