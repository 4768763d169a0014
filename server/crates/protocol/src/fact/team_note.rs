//! A team's notes about its locks and queues, which findings and plans repeat.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The `note` and the `runbook` of a declaration. At least one of them is set.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TeamNote {
    pub text: Option<String>,
    /// An `http` or `https` URL.
    pub runbook: Option<String>,
}

impl fmt::Display for TeamNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.text, &self.runbook) {
            (Some(text), Some(runbook)) => write!(f, "{text} Runbook: {runbook}"),
            (None, Some(runbook)) => write!(f, "Runbook: {runbook}"),
            (text, None) => f.write_str(text.as_deref().unwrap_or_default()),
        }
    }
}
