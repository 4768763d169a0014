//! Keeps a write that is based on an outdated form from erasing another user's change.

use std::hash::{DefaultHasher, Hasher as _};

use serde::{Deserialize, Serialize};

#[cfg(feature = "facts")]
use crate::action::refusal::RequestRefusal;

/// The query of a write that replaces or removes a saved setting.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Precondition {
    /// The `version` with which the setting was read. If the setting has changed since, the write
    /// is refused with `changed`. Without it, the write replaces whatever is saved.
    pub if_version: Option<String>,
}

#[cfg(feature = "facts")]
impl Precondition {
    /// # Errors
    /// If the caller has read another value than `saved`.
    pub fn check(&self, saved: Option<&impl Serialize>) -> Result<(), RequestRefusal> {
        match &self.if_version {
            Some(version) if *version != version_of(saved) => Err(RequestRefusal::SettingChanged),
            _ => Ok(()),
        }
    }
}

/// Returns a text that changes whenever a saved setting changes. `None` stands for no setting.
pub fn version_of(saved: Option<&impl Serialize>) -> String {
    // The JSON is hashed instead of the value, whose hash differs between the server and the
    // browser with their sizes of `usize`.
    let mut hasher = DefaultHasher::new();
    hasher.write(&serde_json::to_vec(&saved).unwrap_or_default());
    format!("{:016x}", hasher.finish())
}
