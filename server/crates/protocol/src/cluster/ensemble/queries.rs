//! The status queries that the console pauses if they are too costly for a server.

use serde::{Deserialize, Serialize};

/// A four-letter word, or the same command of the AdminServer. `srvr` is not among them, because it is never paused.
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

/// Its values are unknown meanwhile. It is tried again within five minutes.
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
    /// The answers have taken more than a tenth of the time.
    Slow,
    Timeout,
    AnswerTooLong,
    /// `mntr` counts the watches under a lock that writes need.
    ManyWatches,
}

impl StatusQuery {
    /// Such as `mntr`.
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
