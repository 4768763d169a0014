//! Problems of locks, queues, directories and sessions.

use std::fmt;

use serde::{Deserialize, Serialize};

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
