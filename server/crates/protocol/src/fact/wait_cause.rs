//! The causes of waiting at a lock. Explanations and findings share them.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::access::redact::{Reader, Redact};
use crate::fact::{FactPath, fact};

fact!(
    #[code(WaitCauseCode)]
    /// A cause of the waiting at a lock. Durations of holds are geometric means.
    pub enum WaitCause {
        /// One client holds the lock longer than before, and the others do not.
        SlowClient {
            client: ClientLabel,
            before_ms: u64,
            after_ms: u64,
            /// The client's share of the waiting since its holds became longer.
            percent: u32,
        },
        LongerHolds {
            before_ms: u64,
            after_ms: u64,
        },
        MoreRequests {
            before_per_hour: u64,
            after_per_hour: u64,
        },
        /// Holds have become longer at the same time on the majority of the busy locks, and for all
        /// their clients.
        AllLocksSlower {
            before_ms: u64,
            after_ms: u64,
            locks: SlowerLocks,
        },
        /// One lock in a family causes `percent` of the family's waiting.
        HotKey {
            key: FactPath,
            percent: u32,
        },
        /// The holders also take another lock, and spend `percent` of their holding time waiting
        /// for it.
        NestedLock {
            lock: InnerLock,
            percent: u32,
        },
        /// One client causes `percent` of the waiting.
        MainHolder {
            client: ClientLabel,
            percent: u32,
        },
        Even {
            clients: u32,
        },
    }
);

/// The name or the host that identifies a client across its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientLabel {
    /// The name or the host. `null` if it comes from masked or hidden znodes.
    pub(crate) name: Option<String>,
    /// The top znodes of the subtrees from which the name was taken.
    sources: Vec<ZnodePath>,
}

/// The path of a lock, or the pattern of its family. `null` if it may be hidden from the reader.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InnerLock(pub Option<ZnodePath>);

/// How many of the busy locks and families have slowed down.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SlowerLocks {
    /// The number of slower locks, followed by the number of all busy locks. `null` if the counts
    /// may include hidden locks.
    pub counts: Option<(u32, u32)>,
}

/// Formats a factor, such as `2.5×` or `12×`.
pub fn format_factor(factor: f64) -> String {
    match factor {
        ..3.95 => format!("{}×", (factor * 10.0).round() / 10.0),
        _ => format!("{factor:.0}×"),
    }
}

impl ClientLabel {
    pub fn new(name: &str, sources: Vec<ZnodePath>) -> Self {
        Self {
            name: Some(name.to_owned()),
            sources,
        }
    }
}

impl Redact for ClientLabel {
    fn redact(&mut self, reader: &dyn Reader) {
        if !self.sources.iter().all(|top| reader.can_see_all_data(top)) {
            self.name = None;
            self.sources.clear();
        }
    }
}

impl Redact for InnerLock {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0.take_if(|path| !reader.can_see_locks(path));
    }
}

impl Redact for SlowerLocks {
    fn redact(&mut self, reader: &dyn Reader) {
        self.counts
            .take_if(|_| !reader.can_see_children(&ZnodePath::root()));
    }
}
