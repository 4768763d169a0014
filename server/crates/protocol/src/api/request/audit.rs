//! The audit log.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::Timestamp;
use crate::action::audit::{AuditAction, AuditPage};

/// A page of audit log entries, the newest first. An empty filter matches all entries, and no
/// filter may be longer than 200 characters.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AuditRequest {
    /// The value of `next` from the previous page.
    pub after: Option<u64>,
    /// The maximum number of entries, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
    /// The name of a user.
    pub who: Option<String>,
    /// Kinds of entries, separated by commas.
    pub kind: Option<String>,
    pub cluster: Option<String>,
    /// Only entries at or below this znode.
    pub path: Option<String>,
    /// An outcome, or `open` for the actions that have no outcome yet.
    pub outcome: Option<String>,
    pub from: Option<Timestamp>,
    pub to: Option<Timestamp>,
    /// A text to search for.
    pub q: Option<String>,
    /// Whether to list every entry, or one entry for each action or job. The default is `line`.
    pub each: Option<AuditGranularity>,
    /// The file format. Only the export uses it.
    pub format: Option<AuditFormat>,
}

impl Request for AuditRequest {
    const PATH: &str = "/audit";
    type Answer = AuditPage;
}

impl AuditRequest {
    /// The route that returns all matching entries as a file. It needs `format`, and has no pages.
    pub const EXPORT_PATH: &str = "/audit/export";

    /// Like [`Request::url`], for [`Self::EXPORT_PATH`].
    pub fn export_url(&self) -> String {
        super::url(Self::EXPORT_PATH, "", &super::query(self))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AuditGranularity {
    /// All entries.
    Line,
    /// The newest entry of each action. A job is one action, whatever its number of transactions.
    Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AuditFormat {
    Csv,
    Json,
    Ndjson,
}

/// One action with all its entries, and the znodes that it has saved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditActionRequest {
    pub id: String,
}

impl Request for AuditActionRequest {
    const PATH: &str = "/audit/{id}";
    type Answer = AuditAction;
}
