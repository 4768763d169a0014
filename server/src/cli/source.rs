//! Tells whether the output of a command is live, and how old it is.

use serde::Serialize;
use serde_json::{Value, json};
use zooscope_protocol::api::{DataStatus, Freshness};
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::cluster::notice;
use zooscope_protocol::text::duration::format_duration;
use zooscope_protocol::{ClusterInfo, ClusterStatus, Timestamp, Zxid};

use super::terminal::{Tone, visible_json};
use super::{Failure, one_line};
use crate::clock;

/// The error for a tree that is too large. It replaces the mirror's own error, which points to a
/// page that only a running console has.
const TOO_LARGE_FOR_COMMAND: &str = "The tree does not fit into the memory of this command. Add a chroot to the address, set \
    `leave_out` in a file for --config, or give the command more memory.";

pub(super) struct Source {
    pub(super) freshness: Freshness,
    /// The status of the cluster, read shortly after the answers.
    pub(super) info: Option<ClusterInfo>,
    pub(super) files: Option<FilesMoment>,
    /// Whether this process has mirrored the tree itself.
    pub(super) is_in_process: bool,
}

/// The moment of an answer from a data directory.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct FilesMoment {
    pub(super) at: Timestamp,
    pub(super) zxid: Zxid,
    pub(super) certainty: Certainty,
}

impl FilesMoment {
    fn sentence(self) -> String {
        let Self {
            at,
            zxid,
            certainty,
        } = self;
        let moment = format!("{at} (zxid {:#x}), {}.", zxid.0, certainty.label());

        match certainty {
            Certainty::Exact => format!("From files: {moment}"),
            _ => format!("Warning: from files: {moment} {}", certainty.explanation()),
        }
    }
}

impl Source {
    pub(super) fn required(source: Option<Self>) -> Result<Self, Failure> {
        let missing =
            "the console does not say whether its data is live; use the same version of zooscope";
        source.ok_or_else(|| Failure::runtime(missing))
    }

    /// Whether the mirror had a tree. Without one, lists are empty and every path is unknown.
    pub(super) fn has_data(&self) -> bool {
        self.freshness.age_ms.is_some() || self.is_current()
    }

    /// Whether the data is the best that ZooKeeper or the recording can give.
    pub(super) fn is_current(&self) -> bool {
        matches!(
            self.freshness.status,
            DataStatus::Past
                | DataStatus::Thinned
                | DataStatus::Files
                | DataStatus::Mirror(ClusterStatus::Live | ClusterStatus::ReadOnly)
        )
    }

    /// Returns the error for a command that needs fresher data than this source has.
    pub(super) fn refusal(&self) -> Failure {
        let age = self
            .freshness
            .age_ms
            .map(|age| format!(" The console's data is {} old.", format_duration(age)));
        let address = self.address();
        let cause = self.cause();
        let message = format!(
            "cannot read ZooKeeper{address}: {cause}{} (not_live)",
            age.unwrap_or_default()
        );
        Failure::runtime(one_line(&message))
    }

    /// Prints the freshness of the data on the standard error. With `as_json` only warnings are
    /// printed, because the JSON already contains the freshness.
    pub(super) fn report(&self, as_json: bool) {
        let is_expected = match self.files {
            Some(moment) => moment.certainty == Certainty::Exact,
            None => self.freshness.is_live() || self.freshness.status == DataStatus::Past,
        };
        if !(as_json && is_expected)
            && let Some(sentence) = self.sentence()
        {
            let tone = if is_expected {
                Tone::Muted
            } else {
                Tone::Warning
            };
            note!("{}", tone.paint(one_line(&sentence)));
        }

        if !as_json {
            for notice in self.notices() {
                note!("{}", Tone::Warning.paint(one_line(&notice)));
            }
        }
    }

    /// Returns notices about the limitations of the mirror. For an answer about the past, only
    /// left-out subtrees are mentioned.
    fn notices(&self) -> Vec<String> {
        let Some(info) = &self.info else {
            return Vec::new();
        };
        if matches!(
            self.freshness.status,
            DataStatus::Past | DataStatus::Thinned
        ) {
            let left_out = info
                .has_left_out_subtrees
                .then(|| notice::LEFT_OUT_SUBTREES_IN_PAST.to_owned());
            return left_out.into_iter().collect();
        }

        let fallback = info.fallback.map(|fallback| {
            let age = format_duration(fallback.scanned_at.millis_until(clock::now()));
            let cause = notice::fallback_cause(fallback.cause);
            format!(
                "{cause} {} The last scan is {age} old.",
                notice::FALLBACK_EFFECT
            )
        });

        let keeper = info.is_keeper().then(|| notice::KEEPER_ACTIONS.to_owned());
        let private = info
            .has_private_znodes
            .then(|| notice::PRIVATE_ZNODES.to_owned());
        let left_out = info
            .has_left_out_subtrees
            .then(|| notice::LEFT_OUT_SUBTREES.to_owned());

        let password = info
            .has_unencrypted_password
            .then(|| notice::UNENCRYPTED_PASSWORD.to_owned());

        let rollback = info.rollback.map(|rollback| {
            format!(
                "Warning: ZooKeeper went back at {:#}. {}",
                rollback.at,
                notice::rollback(&rollback)
            )
        });

        [fallback, keeper, private, left_out, password, rollback]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Formats a JSON object on one line, with the additional key `freshness`.
    pub(super) fn json_line(&self, mut body: Value) -> String {
        let mut freshness = json!(self.freshness);
        if let Some(info) = &self.info {
            freshness["fallback"] = json!(info.fallback);
            freshness["rollback"] = json!(info.rollback);
            freshness["has_private_znodes"] = info.has_private_znodes.into();
            freshness["has_left_out_subtrees"] = info.has_left_out_subtrees.into();
        }
        if let Some(moment) = self.files {
            freshness["files"] = json!(moment);
        }

        if let Some(fields) = body.as_object_mut() {
            fields.insert("freshness".to_owned(), freshness);
        }
        visible_json(&body.to_string()) + "\n"
    }

    /// Returns a sentence about the origin and the age of the data, or `None` if the data is live.
    fn sentence(&self) -> Option<String> {
        let age = match self.freshness.age_ms {
            Some(age) => format!("The data is {} old.", format_duration(age)),
            None => "The age of the data is unknown.".to_owned(),
        };
        Some(match self.freshness.status {
            DataStatus::Mirror(ClusterStatus::Live) => return None,
            DataStatus::Past => format!("From the recording. {age}"),
            DataStatus::Thinned => format!(
                "Warning: from a thinned part of the recording, which lacks short holds. A lock that is missing may have been held. {age}"
            ),
            DataStatus::Files => self
                .files
                .map_or_else(|| "From files.".to_owned(), FilesMoment::sentence),
            DataStatus::Mirror(_) => {
                format!(
                    "Warning: not live. {age} ZooKeeper{}: {}",
                    self.address(),
                    self.cause()
                )
            }
        })
    }

    fn address(&self) -> String {
        self.info
            .as_ref()
            .map(|info| format!(" at {}", info.connect))
            .unwrap_or_default()
    }

    fn cause(&self) -> String {
        let error = self.info.as_ref().and_then(|info| info.error.as_ref());
        let error = error.map(ToString::to_string);
        let error = error.as_deref();
        let cause = match self.freshness.status {
            DataStatus::Mirror(ClusterStatus::ReadOnly) => {
                "The server is read-only: it has lost its quorum, and may have missed changes."
            }
            DataStatus::Mirror(ClusterStatus::Connecting) => {
                error.unwrap_or("No server has answered yet.")
            }
            DataStatus::Mirror(ClusterStatus::Scanning) => {
                "The console is still reading the znodes."
            }
            DataStatus::Mirror(ClusterStatus::TooLarge) if self.is_in_process => {
                TOO_LARGE_FOR_COMMAND
            }
            DataStatus::Mirror(
                ClusterStatus::Live
                | ClusterStatus::Stale
                | ClusterStatus::Failed
                | ClusterStatus::TooLarge,
            )
            | DataStatus::Files
            | DataStatus::Thinned
            | DataStatus::Past => error.unwrap_or("The connection was interrupted."),
        };
        format!("{}.", cause.trim_end_matches('.'))
    }
}
