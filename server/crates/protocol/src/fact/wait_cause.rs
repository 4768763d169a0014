//! The causes of waiting at a lock. Explanations and findings share them.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::access::redact::{Reader, Redact};
use crate::fact::cause::{ClientLabel, InnerLock, Part};
use crate::fact::{FactPath, fact};

fact!(
    #[code(WaitCauseCode)]
    /// A cause of the waiting at a lock. Durations of holds are geometric means.
    pub enum WaitCause {
        /// Some clients hold the lock longer than before, and the rest do not.
        SlowClient {
            client: ClientLabel,
            /// The further slow clients. All are sorted by name.
            #[serde(default)]
            others: Vec<ClientLabel>,
            before_ms: u64,
            after_ms: u64,
            /// The share of the waiting that these clients have caused since the change.
            percent: u32,
            #[serde(default)]
            part: Part,
        },
        LongerHolds {
            before_ms: u64,
            after_ms: u64,
            #[serde(default)]
            part: Part,
        },
        /// The clients ask more often, and none stands out.
        MoreRequests {
            before_per_hour: u64,
            after_per_hour: u64,
            #[serde(default)]
            part: Part,
        },
        /// Holds have become longer at the same time on the majority of the busy locks, and for all
        /// their clients.
        AllLocksSlower {
            before_ms: u64,
            after_ms: u64,
            locks: SlowerLocks,
            #[serde(default)]
            part: Part,
        },
        /// One lock in a family causes `percent` of the family's waiting.
        HotKey {
            key: FactPath,
            percent: u32,
            #[serde(default)]
            part: Part,
        },
        /// Holders also take another lock. The waits for it are `percent` of the holding time.
        NestedLock {
            lock: InnerLock,
            percent: u32,
            #[serde(default)]
            part: Part,
        },
        /// One client causes `percent` of the waiting, which is more than chance can explain.
        MainHolder {
            client: ClientLabel,
            percent: u32,
            #[serde(default)]
            part: Part,
        },
        Even {
            clients: u32,
            #[serde(default)]
            part: Part,
        },
        /// Some clients ask more often than before, and the rest do not.
        EagerClient {
            client: ClientLabel,
            /// The further eager clients. All are sorted by name.
            others: Vec<ClientLabel>,
            before_per_hour: u64,
            after_per_hour: u64,
            part: Part,
        },
        /// More clients use the lock at the same time.
        MoreClients { before: u32, after: u32, part: Part },
        /// A few holds take far longer than the rest, whichever client has them.
        Stalls {
            count: u64,
            /// The number of all holds, including the stalls.
            holds: u64,
            /// The mean duration of a stall.
            stall_ms: u64,
            /// The median duration of a hold.
            usual_ms: u64,
            part: Part,
        },
        /// ZooKeeper takes longer to confirm a write, and each hold ends with a write.
        SlowZookeeper {
            write_before_ms: u64,
            write_after_ms: u64,
            before_ms: u64,
            after_ms: u64,
            part: Part,
        },
        /// The lock is hardly ever free, and no single cause stands out.
        AlwaysBusy {
            /// The share of the time for which the lock was held earlier.
            before_percent: u32,
            after_percent: u32,
            part: Part,
        },
        /// The waiting has clearly risen, and no single cause stands out.
        MoreWaiting {
            /// The average number of waiting clients, in hundredths.
            before_hundredths: u64,
            after_hundredths: u64,
            part: Part,
        },
    }
);

/// How many of the busy locks and families have slowed down.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SlowerLocks {
    /// The number of slower locks, followed by the number of all busy locks. `null` if the counts
    /// may include hidden locks.
    pub counts: Option<(u32, u32)>,
}

impl WaitCause {
    pub(crate) fn part(&self) -> Part {
        match self {
            Self::SlowClient { part, .. }
            | Self::LongerHolds { part, .. }
            | Self::MoreRequests { part, .. }
            | Self::AllLocksSlower { part, .. }
            | Self::HotKey { part, .. }
            | Self::NestedLock { part, .. }
            | Self::MainHolder { part, .. }
            | Self::Even { part, .. }
            | Self::EagerClient { part, .. }
            | Self::MoreClients { part, .. }
            | Self::Stalls { part, .. }
            | Self::SlowZookeeper { part, .. }
            | Self::AlwaysBusy { part, .. }
            | Self::MoreWaiting { part, .. } => *part,
        }
    }

    pub fn part_mut(&mut self) -> &mut Part {
        match self {
            Self::SlowClient { part, .. }
            | Self::LongerHolds { part, .. }
            | Self::MoreRequests { part, .. }
            | Self::AllLocksSlower { part, .. }
            | Self::HotKey { part, .. }
            | Self::NestedLock { part, .. }
            | Self::MainHolder { part, .. }
            | Self::Even { part, .. }
            | Self::EagerClient { part, .. }
            | Self::MoreClients { part, .. }
            | Self::Stalls { part, .. }
            | Self::SlowZookeeper { part, .. }
            | Self::AlwaysBusy { part, .. }
            | Self::MoreWaiting { part, .. } => part,
        }
    }

    /// Returns the clients that this cause blames.
    pub fn clients(&self) -> Vec<&ClientLabel> {
        match self {
            Self::SlowClient { client, others, .. } | Self::EagerClient { client, others, .. } => {
                std::iter::once(client).chain(others).collect()
            }
            Self::MainHolder { client, .. } => vec![client],
            _ => Vec::new(),
        }
    }
}

impl Redact for SlowerLocks {
    fn redact(&mut self, reader: &dyn Reader) {
        self.counts
            .take_if(|_| !reader.can_see_children(&ZnodePath::root()));
    }
}

#[cfg(test)]
impl WaitCause {
    /// Returns each cause while it lasts, and after its end.
    pub(crate) fn examples() -> Vec<Self> {
        use crate::wording::tests::{CLIENT_NAME, path};

        let client = || {
            ClientLabel::new(
                CLIENT_NAME,
                Vec::from_iter(path("locks/pay").path().cloned()),
            )
        };
        let (before_ms, after_ms) = (78, 390);
        let (before_per_hour, after_per_hour) = (7_200, 14_400);

        let examples = |part| {
            [
                Self::SlowClient {
                    client: client(),
                    others: Vec::new(),
                    before_ms,
                    after_ms,
                    percent: 54,
                    part,
                },
                Self::SlowClient {
                    client: client(),
                    others: vec![client(); 2],
                    before_ms,
                    after_ms,
                    percent: 0,
                    part,
                },
                Self::LongerHolds {
                    before_ms,
                    after_ms,
                    part,
                },
                Self::MoreRequests {
                    before_per_hour,
                    after_per_hour,
                    part,
                },
                Self::AllLocksSlower {
                    before_ms,
                    after_ms,
                    locks: SlowerLocks {
                        counts: Some((5, 6)),
                    },
                    part,
                },
                Self::HotKey {
                    key: path("account/4387"),
                    percent: 92,
                    part,
                },
                Self::NestedLock {
                    lock: InnerLock(path("locks/ledger").path().cloned()),
                    percent: 80,
                    part,
                },
                Self::MainHolder {
                    client: client(),
                    percent: 92,
                    part,
                },
                Self::Even { clients: 6, part },
                Self::EagerClient {
                    client: client(),
                    others: Vec::new(),
                    before_per_hour,
                    after_per_hour,
                    part,
                },
                Self::MoreClients {
                    before: 4,
                    after: 12,
                    part,
                },
                Self::Stalls {
                    count: 4,
                    holds: 882,
                    stall_ms: 12_000,
                    usual_ms: 70,
                    part,
                },
                Self::SlowZookeeper {
                    write_before_ms: 2,
                    write_after_ms: 240,
                    before_ms,
                    after_ms,
                    part,
                },
                Self::AlwaysBusy {
                    before_percent: 60,
                    after_percent: 99,
                    part,
                },
                Self::MoreWaiting {
                    before_hundredths: 25,
                    after_hundredths: 410,
                    part,
                },
            ]
        };
        Part::EXAMPLES.into_iter().flat_map(examples).collect()
    }
}
