//! ZooKeeper sessions and the wait graph.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::already_restricted;
use crate::api::{ClientSessionBody, ClientSessionDetail};
use crate::stream::view::WaitGraph;
use crate::{SessionId, SessionSource, Timestamp};

/// The sessions that own an ephemeral znode, the holders of stuck locks first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionsRequest {
    /// Selects only the rows whose id, client, identity or lock contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for SessionsRequest {
    const PATH: &str = "/clusters/{cluster}/sessions";
    type Answer = Vec<ClientSessionBody>;
}

/// One session with its locks and ephemeral znodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionRequest {
    pub session: SessionId,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for SessionRequest {
    const PATH: &str = "/clusters/{cluster}/sessions/at";
    type Answer = ClientSessionDetail;
}

/// How each server answered when it was asked for its sessions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionSourcesRequest {}

impl Request for SessionSourcesRequest {
    const PATH: &str = "/clusters/{cluster}/sources";
    type Answer = Vec<SessionSource>;
}

/// Which session waits for which.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WaitsRequest {
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for WaitsRequest {
    const PATH: &str = "/clusters/{cluster}/waits";
    type Answer = WaitGraph;
}

already_restricted!(ClientSessionBody);
