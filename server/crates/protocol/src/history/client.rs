//! One client across all its sessions. Its figures at locks are in the
//! [`ContentionProfile`](super::contention::ContentionProfile).

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::history::queue::AttemptFigures;
use crate::tree::location::Location;
use crate::zookeeper::address::host_of;
use crate::{SessionId, ZnodePath};

/// The queues of a client in a time range, where it ran, and its sessions. Everything is empty for
/// an unknown name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientProfile {
    /// The first 50 queues from which the client took items, those that kept it busiest first.
    pub queues: Vec<ConsumedQueue>,
    /// The `HOST:PORT` of the client's connection during its last recorded turns or claims in the
    /// range, or else in one of its `sessions`. `None` if no server reported it.
    pub address: Option<String>,
    /// The host of `address`, or else the one that the sums have stored with the name.
    pub host: Option<String>,
    /// The client's pod or host at the same time as `address`, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// The first 20 of the client's sessions that exist at the time `at`. A session without a znode
    /// is listed only if a server reports it, and it had one of the client's last turns or claims.
    pub sessions: Vec<SessionId>,
}

/// The work of one consumer in one queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumedQueue {
    pub path: ZnodePath,
    pub attempts: AttemptFigures,
    /// The attempts of all consumers, including this one. Like `attempts`, they cover only the
    /// intervals in which the queue's details were kept.
    pub all_attempts: AttemptFigures,
}

/// The clients that used a lock or a queue in a time range.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientList {
    /// The names that begin with the requested text, and then the other matching names. Each group
    /// is sorted. A client without a stable name is listed under its host.
    pub names: Vec<String>,
}

/// Returns the name under which a client is looked up: its own name, or else the host of its
/// `HOST:PORT`.
pub fn recorded_name<'a>(identity: Option<&'a str>, address: Option<&'a str>) -> Option<&'a str> {
    let identity = identity.filter(|identity| !identity.trim().is_empty());
    identity.or(address.map(host_of))
}

already_restricted!(ClientProfile, ClientList);
