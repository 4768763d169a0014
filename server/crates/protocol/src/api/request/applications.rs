//! The applications that use a cluster.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::Timestamp;
use crate::stream::view::{ApplicationDetail, ApplicationList};

/// Lists the known applications by name, then the other children of `/` by path.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApplicationsRequest {
    /// Selects only the rows whose name, root or leader contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// A time within the files of a data directory. The default is their last moment.
    pub at: Option<Timestamp>,
}

impl Request for ApplicationsRequest {
    const PATH: &str = "/clusters/{cluster}/applications";
    type Answer = ApplicationList;
}

/// One application with its elections, members, locks and queues.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApplicationRequest {
    /// The `key` of the application, from the list of applications.
    pub key: String,
    /// A time within the files of a data directory. The default is their last moment.
    pub at: Option<Timestamp>,
}

impl Request for ApplicationRequest {
    const PATH: &str = "/clusters/{cluster}/applications/at";
    type Answer = ApplicationDetail;
}
