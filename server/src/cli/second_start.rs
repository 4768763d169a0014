//! Handles a start in a terminal when another console has locked the data folder. It opens the
//! running console in the browser, or says how that console differs from the requested one.

use std::path::Path;

use zooscope_host::desktop::prints_to_private_terminal;
use zooscope_host::storage;
use zooscope_protocol::AuthMode;

use super::browser::BrowserFlag;
use super::{Failure, print};
use crate::access::access_key::{self, SavedAccess};
use crate::config::Config;
use crate::data_dir;
use crate::instance::{self, Mismatch};

const MAX_KEYS_SHOWN: usize = 4;
const START_ANOTHER: &str = "start this one with another --data-dir and --listen";

/// Opens the running console if `error` says that the data folder is locked, and returns any other
/// error unchanged. Without a terminal it always returns the error, because a service manager must
/// not count this as a successful start.
pub(crate) fn open_running(
    error: crate::Error,
    config: &Config,
    browser: BrowserFlag,
) -> Result<(), Failure> {
    let is_locked = matches!(
        error,
        crate::Error::DataDir(data_dir::Error::Storage(storage::Error::InUse(_)))
    );
    if !is_locked || !prints_to_private_terminal() {
        return Err(error.into());
    }

    let folder = &config.data_dir;
    let address = instance::find_same(config)
        .map_err(|mismatch| Failure::usage(describe(mismatch, folder)))?;
    let saved = config
        .auth
        .has_access_key()
        .then(|| SavedAccess::read(folder));
    let key = saved
        .transpose()
        .map_err(Failure::runtime)?
        .map(|saved| saved.key);

    let url = config.browser_url(address);
    let link = match &key {
        Some(key) => access_key::link(&url, key),
        None => url,
    };
    let hint = if config.auth.mode == AuthMode::Key {
        "  A browser that is not signed in needs a link from `zooscope invite`.\n"
    } else {
        ""
    };
    print(format!(
        "this console is already running\n\n  Open {link}\n{hint}\n"
    ))?;

    browser.open(config, address, key.as_ref());
    Ok(())
}

fn describe(mismatch: Mismatch, folder: &Path) -> String {
    let detail = match mismatch {
        Mismatch::NotListening => format!(
            "but it is starting, stopping or on another machine; try again, or {START_ANOTHER}"
        ),
        Mismatch::OtherUser => format!("and it belongs to another user; {START_ANOTHER}"),
        Mismatch::Version { url, version } => {
            format!("at {url}, but it has version {version}; stop it, or {START_ANOTHER}")
        }
        Mismatch::Settings { url, keys } => format!(
            "at {url}, but with other settings ({}); use it as it is, stop it, or {START_ANOTHER}",
            list_keys(&keys)
        ),
    };

    format!(
        "data_dir: another console is running on `{}`, {detail}",
        folder.display()
    )
}

fn list_keys(keys: &[String]) -> String {
    let shown = keys.iter().take(MAX_KEYS_SHOWN);
    let list: Vec<String> = shown.map(|key| format!("`{key}`")).collect();

    match keys.len() - list.len() {
        0 => list.join(", "),
        more => format!("{} and {more} more", list.join(", ")),
    }
}
