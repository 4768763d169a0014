//! The status queries that the console pauses if they are too costly for a server.

use serde::{Deserialize, Serialize};

/// A status query that can be paused: a four-letter word, or the same command of the AdminServer.
/// `srvr` is never paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StatusQuery {
    Metrics,
    Settings,
    FileSizes,
    Connections,
    Sessions,
    WatchTotal,
    Watches,
}

/// A query that the console has paused. Its values are unknown until it is retried, which happens
/// within five minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PausedQuery {
    pub query: StatusQuery,
    pub cause: PauseCause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PauseCause {
    /// The server has spent more than a tenth of the time answering the query.
    Slow,
    Timeout,
    AnswerTooLong,
    /// The server has many watches, and `mntr` counts them under a lock that blocks writes.
    ManyWatches,
}

impl StatusQuery {
    /// Returns the four-letter word, such as `mntr`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Metrics => "mntr",
            Self::Settings => "conf",
            Self::FileSizes => "dirs",
            Self::Connections => "cons",
            Self::Sessions => "dump",
            Self::WatchTotal => "wchs",
            Self::Watches => "wchp",
        }
    }
}
