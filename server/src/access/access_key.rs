//! The access key with which other users of the machine reach a console in the authentication mode
//! `none`. The key and the console's address are saved in the data folder, where commands and
//! `zooscope link` find them.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use reqwest::Url;
use zooscope_host::secret::Secret;
use zooscope_host::socket_owner::is_served_by_owner;
use zooscope_host::storage::write_atomic_unsynced;
use zooscope_host::{error_chain, private};

const KEY_FILE: &str = "access-key";
const URL_FILE: &str = "console-url";

/// The key of a data folder, and the address at which its console last listened.
#[derive(Debug)]
pub struct SavedAccess {
    pub url: String,
    pub key: Secret,
}

pub(super) fn load_or_create(data_dir: &Path) -> Secret {
    Secret::load_or_create(&data_dir.join(KEY_FILE))
}

/// Saves the console's address in the data folder, or deletes the saved one if `url` is `None`
/// because the console has no key. A failure is only logged, because the console can run without
/// the file.
pub fn save_url(data_dir: &Path, url: Option<&str>) {
    let path = data_dir.join(URL_FILE);
    let Some(url) = url else {
        std::fs::remove_file(path).ok();
        return;
    };

    if let Err(error) = write_atomic_unsynced(&path, url.as_bytes()) {
        // The key must not be sent to the address of an earlier run.
        std::fs::remove_file(&path).ok();
        tracing::warn!(error = %error_chain(&error), "`zooscope link` will not find the console");
    }
}

/// Returns the link with the key that signs in a browser.
pub fn link(url: &str, key: &Secret) -> String {
    format!("{url}/?key={}", key.expose())
}

impl SavedAccess {
    /// Reads the saved key and address from the data folder.
    ///
    /// # Errors
    /// Returns advice for the operator if the last console on this folder had no key, if this user
    /// cannot read the files, or if the console is not running. In the last case, another user
    /// could be listening at its address to collect the key.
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
        if !loopback_address(&url).is_some_and(|address| is_served_by_owner(address, &key_file)) {
            return Err(format!(
                "the console of `{}` does not listen at {url}; start it first",
                data_dir.display()
            ));
        }
        Ok(Self { url, key })
    }

    /// Like [`Self::read`], but returns `None` on an error, and also if the folder or its key
    /// belongs to another user.
    pub fn read_own(data_dir: &Path) -> Option<Self> {
        if !private::is_own(data_dir) || !private::is_own(&data_dir.join(KEY_FILE)) {
            return None;
        }
        Self::read(data_dir).ok()
    }

    /// Whether the key may be sent to this address.
    pub fn is_for(&self, url: &Url) -> bool {
        Url::parse(&self.url).is_ok_and(|own| own.origin() == url.origin())
    }
}

/// Returns the socket address of a URL if its host is a loopback IP address. A console with a key
/// listens only on loopback, and never saves a host name.
fn loopback_address(url: &str) -> Option<SocketAddr> {
    let url = Url::parse(url).ok()?;
    let host: IpAddr = url.host_str()?.trim_matches(['[', ']']).parse().ok()?;
    let address = SocketAddr::new(host, url.port_or_known_default()?);

    host.to_canonical().is_loopback().then_some(address)
}
