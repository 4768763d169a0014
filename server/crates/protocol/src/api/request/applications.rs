//! The applications that use a cluster.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::Timestamp;
use crate::stream::view::{ApplicationDetail, ApplicationList};

/// The known applications by name, then the other children of `/` by path.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApplicationsRequest {
    /// Only those whose name, root or leader contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// The maximum number of rows, 1 to 10,000. By default 500.
    pub limit: Option<u32>,
    /// A time in a data directory. By default its end.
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
    /// As in the list.
    pub key: String,
    /// A time in a data directory. By default its end.
    pub at: Option<Timestamp>,
}

impl Request for ApplicationRequest {
    const PATH: &str = "/clusters/{cluster}/applications/at";
    type Answer = ApplicationDetail;
}
