//! Clients by name, also while they have no session.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::Timestamp;
use crate::history::client::{ClientList, ClientProfile};

/// The queues, the last known host or pod, and the sessions of one client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClientProfileRequest {
    /// The client's whole name, or the host of clients that have no stable name.
    pub name: String,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is `at`.
    pub to: Option<Timestamp>,
    /// The time for which the sessions are listed. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for ClientProfileRequest {
    const PATH: &str = "/clusters/{cluster}/history/client";
    type Answer = ClientProfile;
}

/// The names of the clients that used a lock or a queue in a time range.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClientListRequest {
    /// Selects only the names that contain this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
    /// The maximum number of names, 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
}

impl Request for ClientListRequest {
    const PATH: &str = "/clusters/{cluster}/history/clients";
    type Answer = ClientList;
}
