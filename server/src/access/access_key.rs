//! The key with which other users of the machine reach a console in the mode `none`. It is in the data folder, beside the console's
//! address, so that commands and `zooscope link` find both.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use reqwest::Url;
use zooscope_host::error_chain;
use zooscope_host::secret::Secret;
use zooscope_host::socket_owner::has_other_listener;
use zooscope_host::storage::write_atomic_unsynced;

const KEY_FILE: &str = "access-key";
const URL_FILE: &str = "console-url";

/// The key of a data folder, and the address at which its console last listened.
#[derive(Debug)]
pub struct SavedAccess {
    pub url: String,
    pub key: Secret,
    key_file: PathBuf,
}

pub(super) fn load_or_create(data_dir: &Path) -> Secret {
    Secret::load_or_create(&data_dir.join(KEY_FILE))
}

/// `url` is `None` for a console that has no key. A failure is only logged, because the console's own user needs neither file.
pub fn save_url(data_dir: &Path, url: Option<&str>) {
    let path = data_dir.join(URL_FILE);
    let Some(url) = url else {
        std::fs::remove_file(path).ok();
        return;
    };

    if let Err(error) = write_atomic_unsynced(&path, url.as_bytes()) {
        tracing::warn!(error = %error_chain(&error), "`zooscope link` will not find the console");
    }
}

/// The address that signs in a browser.
pub fn link(url: &str, key: &Secret) -> String {
    format!("{url}/?key={}", key.expose())
}

impl SavedAccess {
    /// # Errors
    /// Advice for the operator if the last console on this folder had no key, or if this user cannot read the files.
    pub fn read(data_dir: &Path) -> Result<Self, String> {
        let url = std::fs::read_to_string(data_dir.join(URL_FILE)).map_err(|error| {
            format!(
                "cannot read the key of a console in `{}`: {error}; run this as the console's user or as root, with its --data-dir or \
                 --config. Only a console in the mode `none` has a key",
                data_dir.display()
            )
        })?;

        let key_file = data_dir.join(KEY_FILE);
        let key = Secret::from_file(&key_file)?;
        Ok(Self { url, key, key_file })
    }

    /// Whether the key may be sent to this address. While the console is stopped, another user could listen there.
    pub fn is_for(&self, url: &Url) -> bool {
        let is_same = Url::parse(&self.url).is_ok_and(|own| own.origin() == url.origin());
        let address = url.authority().parse::<SocketAddr>();
        let owner = self.key_file.metadata().map(|file| file.uid());

        match (address, owner) {
            (Ok(address), Ok(owner)) => is_same && !has_other_listener(address, owner),
            _ => false,
        }
    }
}
