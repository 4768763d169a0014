//! Problems of locks, queues, directories and sessions.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::redact::Reader;
use crate::{SessionId, ZnodePath};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// A stable code in lower case with underscores, such as `foreign_child`.
    pub code: String,
    pub severity: Severity,
    /// The problem and its evidence.
    pub sentence: String,
    pub about: FindingScope,
    /// The znodes that are the evidence, at most a few.
    pub members: Vec<ZnodePath>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FindingScope {
    Lock(ZnodePath),
    Queue(ZnodePath),
    /// A directory that is neither a lock nor a queue.
    Directory(ZnodePath),
    /// Sessions that wait for each other.
    Sessions(Vec<SessionId>),
}

/// The number of findings of one code.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FindingCount {
    pub code: String,
    /// The highest severity among them.
    pub severity: Severity,
    pub count: u32,
}

impl Finding {
    pub fn new(
        code: &str,
        severity: Severity,
        about: FindingScope,
        sentence: String,
        members: Vec<ZnodePath>,
    ) -> Self {
        Self {
            code: code.to_owned(),
            severity,
            sentence,
            about,
            members,
        }
    }

    /// Removes the text of a finding about masked znodes, because it names clients by their data. `None` if a znode is hidden.
    pub fn redacted(mut self, reader: &dyn Reader) -> Option<Self> {
        const OMITTED: &str = "details omitted, because they contain data that you may not see";

        if reader.is_unrestricted() {
            return Some(self);
        }

        let mut paths = self.about.path().into_iter().chain(&self.members);
        // A deadlock names its sessions by data of any lock.
        let is_masked = matches!(self.about, FindingScope::Sessions(_))
            || paths.clone().any(|path| !reader.can_see_data(path));
        let is_visible = paths.all(|path| reader.can_see(path));

        if is_masked {
            self.sentence = format!("{}: {OMITTED}", self.code);
        }
        is_visible.then_some(self)
    }
}

impl FindingScope {
    /// `None` for sessions.
    pub fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Lock(path) | Self::Queue(path) | Self::Directory(path) => Some(path),
            Self::Sessions(_) => None,
        }
    }
}

impl fmt::Display for FindingScope {
    /// The path, or the sessions.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lock(path) | Self::Queue(path) | Self::Directory(path) => {
                fmt::Display::fmt(path, f)
            }
            Self::Sessions(sessions) => {
                let sessions: Vec<String> = sessions.iter().map(ToString::to_string).collect();
                f.write_str(&sessions.join(", "))
            }
        }
    }
}

/// How urgent a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// No action is needed.
    Info,
    /// An operator should check it.
    Warn,
    /// A client waits for ever, or work is lost.
    Critical,
}
