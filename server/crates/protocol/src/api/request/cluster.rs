//! A cluster as a whole: its servers, its events, and the permissions of the caller.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact};
use crate::api::settings::{PathSetting, Settings};
use crate::api::{JournalPage, PermissionsBody};
use crate::cluster::ensemble::{ClientHosts, Ensemble, HostSort};
use crate::cluster::memory::Oversize;
use crate::{Timestamp, ZnodePath};

/// The health of the ZooKeeper servers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EnsembleRequest {
    /// A time in the past. The default is now. For a past time, each value is the maximum of a
    /// ten-second interval.
    pub at: Option<Timestamp>,
}

impl Request for EnsembleRequest {
    const PATH: &str = "/clusters/{cluster}/ensemble";
    type Answer = Ensemble;
}

/// Connections, sessions and requests by host, and the sessions and directories with the most
/// watches. The request waits up to six seconds for the servers, and six more if it counts watches.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClientHostsRequest {
    /// Whether to count the watches. Counting is costly for a server, so it happens at most every
    /// 30 seconds, and only on servers with up to 20,000 watches (500 without the AdminServer).
    #[serde(default)]
    pub watches: bool,
    /// Raises the limit from 20,000 to 200,000 watches. **A server may then block all writes for
    /// three seconds.** Needs the role `operator`.
    #[serde(default)]
    pub force: bool,
    #[serde(default)]
    pub sort: HostSort,
    /// The maximum number of hosts, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
}

impl Request for ClientHostsRequest {
    const PATH: &str = "/clusters/{cluster}/ensemble/clients";
    type Answer = ClientHosts;
}

/// The sizes of a tree that does not fit into the console's memory, and what to leave out. `null`
/// for any other tree.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OversizeRequest {}

impl Request for OversizeRequest {
    const PATH: &str = "/clusters/{cluster}/oversize";
    type Answer = Option<Oversize>;
}

/// A page of events, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EventsRequest {
    /// The number of the last event that the caller knows.
    #[serde(default)]
    pub after: u64,
    /// Returns only the events at or below this znode.
    pub path: Option<ZnodePath>,
    /// The maximum number of events, 1 to 10,000. The default is 1,000.
    pub limit: Option<u32>,
}

impl Request for EventsRequest {
    const PATH: &str = "/clusters/{cluster}/events";
    type Answer = JournalPage;
}

/// Opens the WebSocket. Its frames are in [`crate::stream`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct StreamRequest {}

impl Request for StreamRequest {
    const PATH: &str = "/clusters/{cluster}/stream";
    type Answer = ();
}

/// What the caller may do at a path.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PermissionsRequest {
    pub path: ZnodePath,
}

impl Request for PermissionsRequest {
    const PATH: &str = "/clusters/{cluster}/may";
    type Answer = PermissionsBody;
}

impl Redact for PermissionsBody {
    fn redact(&mut self, reader: &dyn Reader) {
        for permission in &mut self.permissions {
            permission.denial_reason.redact(reader);
        }
    }
}

impl Redact for JournalPage {
    fn redact(&mut self, reader: &dyn Reader) {
        self.events.redact(reader);
    }
}

/// The receivers, the settings of paths and the mutes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SettingsRequest {}

impl Request for SettingsRequest {
    const PATH: &str = "/clusters/{cluster}/settings";
    type Answer = Settings;
}

/// The setting of one path, and what the console has seen there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PathSettingRequest {
    /// A path or a pattern. No matching znode needs to exist.
    pub path: ZnodePath,
}

impl Request for PathSettingRequest {
    const PATH: &str = "/clusters/{cluster}/settings/at";
    type Answer = PathSetting;
}
