//! What a watch event means for a lock, a queue or the data of a znode, for example that a lock has
//! passed to the next client. The model crate derives this by comparing the mirror before and after
//! the change.

use serde::{Deserialize, Serialize};

use super::ContenderEnd;
use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::fact::{Client, FactPath, fact};
use crate::{LockKind, MemberState, SessionId, Timestamp, ZnodePath, Zxid};

/// What the console knows about a change, beyond its path. Each optional part is `null` if it is
/// unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Meaning {
    /// When the change reached the mirror. The recording shows the change from this time on.
    pub read_at: Timestamp,
    /// The transaction that created the znode.
    pub czxid: Option<Zxid>,
    /// The owner of an ephemeral znode.
    pub session: Option<SessionId>,
    /// Why the znode was deleted. In a running cluster, that becomes known a few seconds after the
    /// event.
    pub end: Option<ContenderEnd>,
    pub step: Option<Step>,
    /// An excerpt of the data or of its change. `null` if the data is unknown, binary or masked.
    pub value: Option<Value>,
}

fact!(
    /// The part that a change plays in a lock, a queue or the versions of a znode. Durations are in
    /// milliseconds.
    pub enum Step {
        /// The znode or its data was replaced before the console could read it.
        Unread,
        /// The data was set. The console has not read the `skipped` versions before this one.
        Written {
            version: i32,
            skipped: u32,
        },
        /// A client joined a lock, an election or a group.
        Arrived {
            lock: FactPath,
            kind: LockKind,
            client: Client,
            /// Whether the client holds or waits. `null` if the lock changed again before the
            /// console could tell.
            state: Option<MemberState>,
            /// The number of holders and waiters ahead of the client.
            ahead: Count,
        },
        /// A client left a lock, an election or a group.
        Left {
            lock: FactPath,
            kind: LockKind,
            client: Client,
            /// Whether the client held or waited. `null` if it may have acquired the lock just
            /// before it left.
            state: Option<MemberState>,
            /// The duration of the client's hold or wait.
            duration_ms: Option<u64>,
            /// The waiters that acquired the lock as a result. If there are many, only the first
            /// ones are listed.
            successors: Successors,
            /// Whether the successors took over directly from this client.
            is_handover: bool,
            /// Whether the client has only moved on within a semaphore. Its clients queue at an
            /// inner lock, and leave that lock once they have obtained a lease.
            #[serde(default)]
            has_lease: bool,
            remaining: Count,
        },
        ItemAdded {
            queue: FactPath,
            depth: Count,
        },
        ItemTaken {
            queue: FactPath,
            item: FactPath,
            consumer: Client,
        },
        ClaimEnded {
            queue: FactPath,
            item: FactPath,
            consumer: Client,
            duration_ms: Option<u64>,
            /// Whether the item is still in the queue.
            is_returned: bool,
        },
        ItemLeft {
            queue: FactPath,
            consumer: Consumer,
            age_ms: Option<u64>,
            depth: Count,
        },
    }
);

fact!(
    /// A waiter that has got the lock.
    pub struct Successor {
        pub client: Client,
        pub waited_ms: Option<u64>,
    }
);

/// The waiters that have acquired the lock. Redaction removes those whose znodes are hidden.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Successors(pub Vec<Successor>);

/// The client that had taken an item. `null` if there was no claim, or it is hidden.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Consumer(pub Option<Client>);

/// The number of a lock's contenders or of a queue's items, right after a change.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Count {
    /// The directory that contains the counted znodes.
    directory: FactPath,
    /// The count. `null` if it is unknown, or if some of the counted znodes may be hidden.
    number: Option<u32>,
}

/// An excerpt of a znode's data: its start, or the first place where it differs from the previous
/// data. Each text is short, and has `…` where it was cut.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Value {
    Whole(String),
    Unchanged,
    Difference {
        /// What precedes the difference in its line or field, such as a key.
        context: String,
        removed: String,
        added: String,
        /// The number of further lines or fields that differ.
        others: u32,
    },
}

nothing_to_redact!(MemberState);

impl Meaning {
    /// Removes what the reader may not see. `znode` is the path of the changed znode.
    pub(super) fn redact(&mut self, znode: &ZnodePath, reader: &dyn Reader) {
        self.step.redact(reader);
        self.value.take_if(|_| !reader.can_see_data(znode));
    }

    /// The lock, election or group of which the znode is a member.
    pub fn lock(&self) -> Option<&ZnodePath> {
        match self.step.as_ref()? {
            Step::Arrived { lock, .. } | Step::Left { lock, .. } => lock.path(),
            _ => None,
        }
    }

    /// The queue of which the znode is an item or a claim.
    pub fn queue(&self) -> Option<&ZnodePath> {
        match self.step.as_ref()? {
            Step::ItemAdded { queue, .. }
            | Step::ItemTaken { queue, .. }
            | Step::ClaimEnded { queue, .. }
            | Step::ItemLeft { queue, .. } => queue.path(),
            _ => None,
        }
    }
}

impl Redact for Successors {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0
            .retain(|successor| successor.client.is_visible_to(reader));
        self.0.redact(reader);
    }
}

impl Redact for Consumer {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0.take_if(|client| !client.is_visible_to(reader));
        self.0.redact(reader);
    }
}

impl Count {
    pub fn new(directory: &ZnodePath, number: Option<u32>) -> Self {
        Self {
            directory: directory.into(),
            number,
        }
    }

    pub(super) fn number(&self) -> Option<u32> {
        self.number
    }
}

impl Redact for Count {
    fn redact(&mut self, reader: &dyn Reader) {
        let directory = self.directory.path();
        if !directory.is_some_and(|path| reader.can_see_children(path)) {
            self.number = None;
        }
        self.directory.redact(reader);
    }
}
