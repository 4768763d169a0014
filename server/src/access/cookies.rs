//! Names and sets the console's cookies, and reads them from requests.

use std::path::Path;

use axum::http::header::COOKIE;
use axum::http::{HeaderMap, HeaderValue};
use zooscope_host::error_chain;
use zooscope_host::secret::random_id;
use zooscope_host::storage::write_atomic_unsynced;

/// The names and the scope of the console's cookies.
#[derive(Debug, Default)]
pub struct Cookies {
    /// Whether browsers reach the console over TLS, which the console or a trusted proxy
    /// terminates.
    secure: bool,
    base_path: String,
    /// An id that keeps the cookies of different consoles apart. Browsers share cookies between the
    /// ports of a host, for example between two SSH tunnels.
    console_id: String,
}

impl Cookies {
    const ID_FILE: &str = "console-id";
    const ID_DIGITS: usize = 8;

    /// The id of the console is kept in the data folder, so that users stay signed in over a
    /// restart.
    pub fn open(secure: bool, base_path: String, data_dir: &Path) -> Self {
        let path = data_dir.join(Self::ID_FILE);
        let is_valid = |id: &String| {
            id.len() == Self::ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let saved = std::fs::read_to_string(&path).ok().filter(is_valid);

        let console_id = saved.unwrap_or_else(|| {
            let id: String = random_id().chars().take(Self::ID_DIGITS).collect();
            if let Err(error) = write_atomic_unsynced(&path, id.as_bytes()) {
                tracing::warn!(
                    error = error_chain(&error),
                    "users will have to sign in again after a restart"
                );
            }
            id
        });

        Self {
            secure,
            base_path,
            console_id,
        }
    }

    pub fn session_name(&self) -> String {
        let prefix = if !self.secure {
            ""
        } else if self.base_path.is_empty() {
            "__Host-"
        } else {
            // Browsers accept `__Host-` only for the path `/`.
            "__Secure-"
        };
        format!("{prefix}zooscope-{}", self.console_id)
    }

    /// Returns the name of the cookie that ties an OpenID login to the browser that started it.
    pub fn oidc_name(&self) -> String {
        self.session_name() + "-oidc"
    }

    pub fn set_session(&self, id: &str, same_site: &str, max_age: Option<u32>) -> HeaderValue {
        self.header(&self.session_name(), id, same_site, max_age)
    }

    pub fn set_oidc(&self, value: &str, max_age: u32) -> HeaderValue {
        self.header(&self.oidc_name(), value, "Lax", Some(max_age))
    }

    /// Builds the value of a `Set-Cookie` header.
    fn header(
        &self,
        name: &str,
        value: &str,
        same_site: &str,
        max_age: Option<u32>,
    ) -> HeaderValue {
        let path = if self.base_path.is_empty() {
            "/"
        } else {
            &self.base_path
        };
        let secure = if self.secure { "; Secure" } else { "" };

        let max_age = max_age
            .map(|seconds| format!("; Max-Age={seconds}"))
            .unwrap_or_default();
        let text =
            format!("{name}={value}; Path={path}; HttpOnly; SameSite={same_site}{secure}{max_age}");
        // Names and values are letters and digits, so this cannot fail.
        HeaderValue::from_str(&text).unwrap_or(HeaderValue::from_static(""))
    }
}

/// The value of a cookie, unless it is missing or repeated.
pub fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // The cookies of other applications on this host may contain any bytes, so each cookie is
    // decoded alone.
    let pairs = headers
        .get_all(COOKIE)
        .iter()
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .filter_map(|pair| str::from_utf8(pair.trim_ascii()).ok()?.split_once('='));
    let mut values = pairs
        .filter(|(key, _)| *key == name)
        .map(|(_, value)| value);

    match (values.next(), values.next()) {
        (Some(value), None) if !value.is_empty() && value.len() <= 128 => Some(value),
        _ => None,
    }
}
