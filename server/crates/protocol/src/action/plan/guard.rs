//! The preconditions of plans.

use crate::fact::{FactPath, fact};
use crate::{SessionId, Zxid};

fact!(
    #[code(GuardCode)]
    /// A precondition that is checked again right before the execution.
    ///
    /// The digest of a plan covers its guards, so they contain no data of a znode.
    pub enum Guard {
        SameCzxid {
            czxid: Zxid,
        },
        /// `session` is `null` for a persistent znode.
        SameOwner {
            session: Option<SessionId>,
        },
        SameVersion {
            version: i32,
        },
        SameAclVersion {
            version: i32,
        },
        /// No ACL has changed since the action that is undone.
        SameAcls,
        /// The item is identified by its data, because its znode may be replaced.
        SameData,
        /// The znodes of a batch are unchanged.
        EachZnodeUnchanged {
            compared: ComparedVersion,
        },
        /// The znodes of an evicted session are unchanged.
        SameSessionZnodes {
            session: SessionId,
        },
        SameSubtree,
        SameQueue {
            queue: FactPath,
        },
        /// The consumer's claim on the item is unchanged.
        SameClaim {
            claim: FactPath,
            session: Option<SessionId>,
            czxid: Zxid,
        },
        StillHolder {
            znode: FactPath,
        },
        AllStillHolders,
        /// The problem that the fix resolves still exists.
        StillBlocked {
            finding: FixableFinding,
        },
        AtomicRelease,
        /// The znode cannot be confused with a later one. `declared` is true if only a declared recipe says so.
        UniqueName {
            declared: bool,
        },
        /// A write detects that the znode was replaced by one of the same name.
        StatVerified {
            znode: TouchedZnode,
        },
        /// Only a read detects that the znode was replaced by one of the same name.
        ReadAgain,
        ParentPinned,
        /// A znode that has become readable could be saved, and may be another one.
        StillUnreadable,
        /// Stands in for the czxid of a znode whose stat is withheld. It has no count, which would reveal hidden znodes.
        NoSiblingDeleted {
            parent: FactPath,
        },
        /// ZooKeeper itself checks this.
        NoChildren,
        /// The consumer that has the item is disconnected.
        ConsumerDisconnected,
        /// `claims` is the directory in which consumers claim items.
        NotTaken {
            claims: FactPath,
        },
        NameIsFree {
            path: FactPath,
        },
        NamesAreFree,
    }
);

fact!(
    /// The version of a znode that must not change.
    #[derive(Copy)]
    pub enum ComparedVersion {
        Data,
        Acl,
    }
);

fact!(
    /// A finding that is resolved by deleting one znode.
    #[derive(Copy)]
    pub enum FixableFinding {
        WedgedSemaphore,
        WatchesSuccessor,
        BlockedSemaphore,
        HolderWithoutSession,
    }
);

fact!(
    /// The znode whose own data is written back to it.
    #[derive(Copy)]
    pub enum TouchedZnode {
        Holder,
        Claim,
    }
);
