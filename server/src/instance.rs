//! Describes the running console in a file in its data folder, so that a second start can tell
//! whether the running console is the one that the user wants.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use zooscope_host::socket_owner::is_served_by_owner;
use zooscope_host::storage::write_atomic_unsynced;
use zooscope_host::{error_chain, private};

use crate::app::App;
use crate::build_info::version_with_commit;
use crate::config::{Config, Fingerprint};

/// The file describes only the current run, so it has no schema and is never upgraded.
const FILE: &str = "console-instance";

#[derive(Debug, Serialize, Deserialize)]
struct Instance {
    version: String,
    address: SocketAddr,
    url: String,
    /// The fingerprint of the settings in force. A reload updates it.
    fingerprint: Fingerprint,
}

/// Why a second start cannot reuse the console that has locked the data folder.
#[derive(Debug)]
pub enum Mismatch {
    /// The console is starting or stopping, or runs on another machine that shares the folder.
    NotListening,
    OtherUser,
    Version {
        url: String,
        version: String,
    },
    /// The console has other settings. `keys` are the configuration keys that differ.
    Settings {
        url: String,
        keys: Vec<String>,
    },
}

/// Returns the address of the console that has locked the data folder of `config`.
///
/// # Errors
/// If that console belongs to another user, is not listening, or has another version or
/// configuration.
pub fn find_same(config: &Config) -> Result<SocketAddr, Mismatch> {
    let instance = read(&config.data_dir).ok_or(Mismatch::NotListening)?;
    let file = config.data_dir.join(FILE);
    if !private::is_own(&file) {
        return Err(Mismatch::OtherUser);
    }
    if !is_served_by_owner(instance.address, &file) {
        return Err(Mismatch::NotListening);
    }

    let Instance { url, version, .. } = instance;
    if version != version_with_commit() {
        return Err(Mismatch::Version { url, version });
    }

    let keys = instance.fingerprint.differences(&config.fingerprint);
    if !keys.is_empty() {
        return Err(Mismatch::Settings { url, keys });
    }
    Ok(instance.address)
}

/// Writes the description of this console to the data folder, where it stays until the console
/// begins to stop.
pub(crate) fn publish(app: &App, address: SocketAddr) {
    let config = &app.config;
    let instance = Instance {
        version: version_with_commit().to_owned(),
        address,
        url: config.browser_url(address),
        fingerprint: config.fingerprint.clone(),
    };
    write(&config.data_dir, &instance);

    let draining = app.draining.clone();
    let folder = config.data_dir.clone();
    app.tasks.spawn(async move {
        draining.cancelled().await;
        remove(&folder);
    });
}

pub(crate) fn record_reload(folder: &Path, reloaded: &Config) {
    if let Some(mut instance) = read(folder) {
        instance.fingerprint.apply_reload(&reloaded.fingerprint);
        write(folder, &instance);
    }
}

pub(crate) fn remove(folder: &Path) {
    std::fs::remove_file(folder.join(FILE)).ok();
}

fn read(folder: &Path) -> Option<Instance> {
    serde_json::from_slice(&std::fs::read(folder.join(FILE)).ok()?).ok()
}

fn write(folder: &Path, instance: &Instance) {
    let json = serde_json::to_vec(instance).unwrap_or_default();

    if let Err(error) = write_atomic_unsynced(&folder.join(FILE), &json) {
        // The previous description is removed, because it may be outdated.
        remove(folder);
        tracing::warn!(error = %error_chain(&error), "a second start will not find this console");
    }
}
