//! Remedies for stuck locks, their holders, and the consumers of taken items.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, already_restricted};
use crate::action::{Blockage, Warning};
use crate::fact::{Statement, Verbatim, fact};
use crate::tree::location::Pod;
use crate::{Refusal, RefusalCode, SessionId, Target, Timestamp, ZnodePath};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HolderRemedies {
    /// The path of the holder's znode.
    pub path: ZnodePath,
    /// The remedies, gentlest first: ask the holder to release the lock, stop its client, release
    /// the lock by force.
    pub remedies: Vec<Remedy>,
}

/// A remedy, or the reason why it is not available.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Remedy {
    pub kind: RemedyKind,
    /// Whether the remedy is available.
    pub offered: bool,
    /// The effect and the requirements of the remedy, or the reason why it is unavailable.
    pub why: Statement<Advice>,
    /// The code of the reason why the remedy is unavailable, for scripts.
    pub code: Option<RefusalCode>,
    /// The znode to pass as the target of the action.
    pub target: Option<Target>,
    /// For [`RemedyKind::Stop`]: the address of the client, if a server reported it.
    pub client: Option<String>,
    /// For [`RemedyKind::Stop`]: the line to add to `zoo.cfg` so that a server lists its clients.
    /// It is set if the client's address is unknown and a server refuses to list them.
    pub whitelist: Option<String>,
    /// For [`RemedyKind::Stop`]: the shell command that stops the client's pod, if that is known.
    pub command: Option<String>,
    /// For [`RemedyKind::Stop`]: the pod in which the client may run. Check its `evidence` before
    /// you run `command`.
    pub pod: Option<ClientPod>,
    /// For [`RemedyKind::Stop`]: the server to which the client is connected, as `HOST:PORT`.
    pub server: Option<String>,
    /// For [`RemedyKind::Stop`]: when the session expires, if its client has no connection.
    pub expires: Option<Timestamp>,
    /// For [`RemedyKind::Stop`]: the session's timeout in milliseconds, if a server reported it.
    pub timeout_ms: Option<u32>,
    /// For [`RemedyKind::Stop`]: the number of ephemeral znodes that are deleted with the session.
    pub ephemerals: u32,
}

/// A way to release or unblock a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum RemedyKind {
    /// Ask the application to release the lock, with the action `revoke`.
    Revoke,
    /// Stop the client, or wait until its session ends. The console cannot do that.
    Stop,
    /// Delete the holder's znode, with the action `release`. For a claim on an item, the action is
    /// `give_back` and its target is the item.
    Release,
    /// Delete the znode that blocks the lock: the action `fix`.
    Fix,
}

/// The pod behind the address of a holder.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientPod {
    pub pod: Pod,
    /// The address by which the pod was found.
    pub address: IpAddr,
    pub evidence: PodEvidence,
}

/// The evidence that a holder runs in a certain pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PodEvidence {
    /// The client has written the pod's address into its znode, and connects from the pod or its
    /// node.
    ConfirmedAddress,
    /// The client has written the pod's address into its znode. Its connection is not reported, or
    /// comes from a local address such as loopback.
    WrittenAddress,
    /// The client has written the pod's address into its znode, but connects from neither the pod
    /// nor its node.
    ContradictedAddress,
    /// The client's connection comes from the pod, but the pod may be a proxy.
    Connection,
    /// The client's connection comes from the pod, but the client has a different name, which may
    /// be the name of its real host.
    ConnectionWithOtherName,
}

already_restricted!(ClientPod);

impl ClientPod {
    /// Returns the command that deletes the pod. Returns `None` if the command might delete the
    /// wrong pod: a proxy, an unrelated pod, or a successor with the same name.
    pub fn stop_command(&self) -> Option<String> {
        let is_plausible = match self.evidence {
            PodEvidence::ConfirmedAddress
            | PodEvidence::WrittenAddress
            | PodEvidence::Connection => true,
            PodEvidence::ContradictedAddress | PodEvidence::ConnectionWithOtherName => false,
        };
        (is_plausible && !self.pod.has_ended).then(|| self.pod.delete_command())
    }
}

fact!(
    #[code(AdviceCode)]
    /// Describes a remedy, or explains why it is not available.
    ///
    /// `other_ephemerals` counts the session's ephemeral znodes other than the holder's znode.
    /// `may_own_more` is true if the session may own further znodes in subtrees that are left out.
    /// `is_consumer` is true if the session has taken an item instead of a lock.
    pub enum Advice {
        AskToRelease {
            warnings: Vec<Warning>,
        },
        /// `address` is `null` if no server has reported it.
        StopClient {
            session: SessionId,
            address: Option<Verbatim>,
            pod: Option<ClientPod>,
            timeout_ms: Option<u32>,
            other_ephemerals: u32,
            may_own_more: bool,
            is_consumer: bool,
        },
        /// The session is disconnected. `expiry_known` is true if a server has reported when it
        /// expires.
        AwaitExpiry {
            session: SessionId,
            expiry_known: bool,
            timeout_ms: Option<u32>,
            other_ephemerals: u32,
            may_own_more: bool,
            is_consumer: bool,
        },
        /// `warnings` contains only the main risk. The plan of the release lists all risks.
        ForceRelease {
            warnings: Vec<Warning>,
        },
        Fix {
            blockage: Blockage,
        },
        Unavailable {
            refusal: Refusal,
        },
    }
);

#[cfg(feature = "facts")]
impl Remedy {
    /// Creates an available remedy. `target` is `None` if the console has no action that carries it
    /// out.
    pub fn offered(kind: RemedyKind, why: Advice, target: Option<Target>) -> Self {
        Self {
            kind,
            offered: true,
            why: why.into(),
            code: None,
            target,
            client: None,
            whitelist: None,
            command: None,
            pod: None,
            server: None,
            expires: None,
            timeout_ms: None,
            ephemerals: 0,
        }
    }

    /// Creates an unavailable remedy, which has the code of the refusal and no target.
    pub fn refused(kind: RemedyKind, refusal: Refusal) -> Self {
        Self {
            offered: false,
            code: Some(refusal.code),
            ..Self::offered(kind, Advice::Unavailable { refusal }, None)
        }
    }
}

/// Removes the remedies whose target is hidden.
impl Redact for Vec<Remedy> {
    fn redact(&mut self, reader: &dyn Reader) {
        let is_visible = |target: &Target| reader.can_see(&target.path);
        self.retain(|remedy| remedy.target.as_ref().is_none_or(is_visible));

        for remedy in self {
            remedy.why.redact(reader);
        }
    }
}

/// Removes hidden holders.
impl Redact for Vec<HolderRemedies> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.retain(|holder| reader.can_see(&holder.path));

        for holder in self {
            holder.remedies.redact(reader);
        }
    }
}
