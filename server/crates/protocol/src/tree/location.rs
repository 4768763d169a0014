//! Where a client runs: its host name from reverse DNS, or its pod from the API server of
//! Kubernetes.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::access::redact::Reader;
use crate::zookeeper::address::routable_host;

/// The host or pod behind the address of a session. `host` and `pod` are both removed if later
/// evidence contradicts the first look-up.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Location {
    pub address: IpAddr,
    pub source: AddressSource,
    /// The znode that the session created while it had the address. A reader gets the location only
    /// if this znode is neither masked nor hidden.
    pub znode: ZnodePath,
    /// The host name from reverse DNS. `null` if the pod is known.
    pub host: Option<String>,
    /// The only pod that had the address when the znode was created.
    pub pod: Option<Pod>,
}

/// How the console knows the address of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AddressSource {
    /// The client has written the address into its znode, as Curator does.
    Znode,
    /// A server has reported the address of the connection, which may belong to a proxy.
    Connection,
}

/// A pod of Kubernetes. Its names come from the API server, and each [is a DNS name](is_dns_name).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Pod {
    pub name: String,
    pub namespace: String,
    pub node: Option<String>,
    /// The addresses from which the pod's connections can come: its own and its node's.
    #[serde(default)]
    pub source_addresses: Vec<IpAddr>,
    /// Whether the console has seen that the pod was deleted or has finished. Another pod may have
    /// its name now.
    #[serde(default)]
    pub has_ended: bool,
}

impl Location {
    /// The name of its pod, or else of its host.
    pub fn name(&self) -> Option<&str> {
        let pod = self.pod.as_ref().map(|pod| pod.name.as_str());
        pod.or(self.host.as_deref())
    }

    /// Checks the pod against the address of the client's connection, given as `HOST:PORT`. Returns
    /// the connection's IP address if it belongs to neither the pod nor its node. The client may
    /// then not run in this pod at all, because a pod in another Kubernetes cluster can have the
    /// same address.
    pub fn foreign_address(&self, connection: Option<&str>) -> Option<IpAddr> {
        let pod = self.pod.as_ref()?;
        let address = routable_host(connection?)?;
        (address != self.address && !pod.source_addresses.contains(&address)).then_some(address)
    }

    pub fn is_visible_to(&self, reader: &dyn Reader) -> bool {
        reader.can_see_data(&self.znode)
    }
}

impl Pod {
    /// Returns the shell command that deletes the pod.
    pub fn delete_command(&self) -> String {
        format!("kubectl delete pod {} -n {}", self.name, self.namespace)
    }
}

/// Formats the pod as `NAMESPACE/NAME`.
impl fmt::Display for Pod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Returns whether a text has only letters, digits, `-`, `_` and `.`, and begins with a letter or a
/// digit. Such a name is safe in a shell command: it is a single argument, and cannot be mistaken
/// for an option.
pub fn is_dns_name(text: &str) -> bool {
    const MAX_LENGTH: usize = 253;

    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    text.len() <= MAX_LENGTH
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(is_allowed)
}
