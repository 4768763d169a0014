//! Requests that can only be answered from the files of a data directory.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact, already_restricted, nothing_to_redact};
use crate::cluster::files::{
    ChangePage, Deletion, FilesActivity, FilesNote, FilesSummary, Total, TotalsBy,
};
use crate::cluster::startup::StartCheck;
use crate::fact::Statement;
use crate::{SessionId, ZnodePath, Zxid};

/// The period, the gaps and the damage of the files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesRequest {}

impl Request for FilesRequest {
    const PATH: &str = "/clusters/{cluster}/files";
    type Answer = FilesSummary;
}

/// The summary as `zooscope open` prints it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesSentencesRequest {}

impl Request for FilesSentencesRequest {
    const PATH: &str = "/clusters/{cluster}/files/summary";
    type Answer = FilesSentences;
}

/// Sentences that state the period of the files, the result of the digest check, and each reason to
/// doubt the data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesSentences(pub Vec<Statement<FilesNote>>);

/// A page of the changes of a znode, a subtree or a session, the newest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LoggedChangesRequest {
    pub path: Option<ZnodePath>,
    /// Whether the znodes below `path` are included.
    #[serde(default)]
    pub subtree: bool,
    pub session: Option<SessionId>,
    /// Only transactions with a lower zxid.
    pub before: Option<Zxid>,
    /// The number of changes on a page, 1 to 10,000. The default is 50. A page may have more,
    /// because it never ends inside a transaction.
    pub limit: Option<u32>,
}

impl Request for LoggedChangesRequest {
    const PATH: &str = "/clusters/{cluster}/files/changes";
    type Answer = ChangePage;
}

/// The paths or sessions with the most changes, or the errors of failed writes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TotalsRequest {
    #[serde(default)]
    pub by: TotalsBy,
    /// The number of path segments by which changes are grouped. The default is 2.
    pub depth: Option<u8>,
    /// The maximum number of rows, 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
}

impl Request for TotalsRequest {
    const PATH: &str = "/clusters/{cluster}/files/totals";
    type Answer = Vec<Total>;
}

/// The deleted subtrees, the growth and the busiest sessions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ActivityRequest {}

impl Request for ActivityRequest {
    const PATH: &str = "/clusters/{cluster}/files/activity";
    type Answer = FilesActivity;
}

/// The last deletion of each matching path, the best matches first. A znode that was deleted
/// together with a matching ancestor is counted in the ancestor's row.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeletionsRequest {
    /// The text to search for in the paths, ignoring case.
    pub q: String,
    /// The maximum number of rows, 1 to 10,000. The default is 20.
    pub limit: Option<u32>,
}

impl Request for DeletionsRequest {
    const PATH: &str = "/clusters/{cluster}/files/deletions";
    type Answer = Vec<Deletion>;
}

/// Whether ZooKeeper would start from the files of each server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StartChecksRequest {}

impl Request for StartChecksRequest {
    const PATH: &str = "/clusters/{cluster}/files/start";
    type Answer = Vec<StartCheck>;
}

nothing_to_redact!(FilesSummary);
already_restricted!(Deletion, FilesActivity, Total);

impl Redact for FilesSentences {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0.redact(reader);
    }
}

impl Redact for ChangePage {
    fn redact(&mut self, reader: &dyn Reader) {
        self.items.retain(|change| reader.can_see(&change.path));

        for change in &mut self.items {
            if !reader.can_see_data(&change.path) {
                change.before = None;
                change.after = None;
            }
        }
    }
}
