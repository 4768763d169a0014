//! The preconditions of plans.

use crate::fact::{FactPath, fact, worded_fact};
use crate::{SessionId, Zxid};

worded_fact! {
    #[code(GuardCode)]
    /// A precondition that is checked again right before the execution.
    ///
    /// Guards never contain znode data, because they are part of the plan's digest.
    pub enum Guard {
        #[sentence("The znode was created in transaction {czxid}.")]
        SameCzxid { czxid: Zxid },

        /// `session` is `null` for a persistent znode.
        #[sentence(match session {
            Some(session) => format!("Its owner is session {session}."),
            None => "It is persistent.".into(),
        })]
        SameOwner { session: Option<SessionId> },

        #[sentence("Its data version is {version}.")]
        SameVersion { version: i32 },

        #[sentence("Its ACL version is {version}.")]
        SameAclVersion { version: i32 },

        /// No ACL has changed since the action that is undone.
        #[sentence("No ACL has changed since the action that you undo.")]
        SameAcls,

        /// The item is identified by its data, because its znode may be replaced.
        #[sentence(
            "The item may have a new znode by then, in the same queue and with exactly the same \
             data."
        )]
        SameData,

        /// The znodes of a batch are unchanged.
        #[sentence(match compared {
            ComparedVersion::Data => "Each znode has the listed czxid, owner and data \
                version.".into(),
            ComparedVersion::Acl => "Each znode has the listed czxid and ACL version.".into(),
        })]
        EachZnodeUnchanged { compared: ComparedVersion },

        /// The znodes of an evicted session are unchanged.
        #[sentence(
            "Each znode has the listed czxid and version, and its owner is session {session}."
        )]
        SameSessionZnodes { session: SessionId },

        #[sentence("The subtree contains exactly the listed znodes.")]
        SameSubtree,

        #[sentence("`{queue}` is still the same queue.")]
        SameQueue { queue: FactPath },

        /// The consumer's claim on the item is unchanged.
        #[sentence({
            let owner = session.map_or_else(String::new, |id| format!(" by session {id}"));
            format!("Its claim `{}` was created{owner} in transaction {czxid}.", claim.text())
        })]
        SameClaim { claim: FactPath, session: Option<SessionId>, czxid: Zxid },

        #[sentence("`{}` still holds the lock.", znode.name())]
        StillHolder { znode: FactPath },

        #[sentence("Each znode is still a holder.")]
        AllStillHolders,

        /// The problem that the fix resolves still exists.
        #[sentence(match finding {
            FixableFinding::WedgedSemaphore => "The semaphore is still wedged.".into(),
            FixableFinding::WatchesSuccessor => "The reader still waits for the later \
                writer.".into(),
            FixableFinding::BlockedSemaphore => "The first waiter still has not taken its \
                turn.".into(),
            FixableFinding::HolderWithoutSession => "No server reports the holder's \
                session.".into(),
        })]
        StillBlocked { finding: FixableFinding },

        #[sentence(
            "All locks are released in one transaction. If one has changed, none is released."
        )]
        AtomicRelease,

        /// The name of the znode is never reused, so the znode cannot be confused with a later one.
        /// `declared` is true if only a declared recipe says so.
        #[sentence(match declared {
            true => "The declared recipe says that the name is never used twice.".into(),
            false => "The name contains a UUID that is never used twice.".into(),
        })]
        UniqueName { declared: bool },

        /// The znode may be replaced by another one of the same name. To detect that, the console
        /// writes the znode's data back to it and compares the returned stat.
        #[sentence({
            let znode = match znode {
                TouchedZnode::Holder => "znode",
                TouchedZnode::Claim => "claim",
            };
            format!("The {znode}'s own data is written back to it first, and the returned stat is compared with the plan.")
        })]
        StatVerified { znode: TouchedZnode },

        /// The znode may be replaced by another one of the same name, and the console can check
        /// that only by reading it just before the deletion. A replacement between the read and the
        /// deletion goes unnoticed.
        #[sentence(
            "The znode is read again right before its deletion. A client that takes the lock in \
             the milliseconds between loses it."
        )]
        ReadAgain,

        #[sentence(
            "The directory's own data is written back to it first, so that a recreated directory \
             is noticed."
        )]
        ParentPinned,

        /// The console still cannot read the znode. If the znode has become readable, the plan is
        /// outdated: the data could now be saved before the deletion, and it may even be a
        /// different znode.
        #[sentence("The console still cannot read it.")]
        StillUnreadable,

        /// If ZooKeeper withholds the stat of a znode, its czxid cannot be checked. This guard
        /// checks instead that no child of its parent was deleted, so the znode cannot have been
        /// replaced. The guard does not contain the number of deleted children, because that would
        /// reveal hidden znodes.
        #[sentence(
            "No child of `{parent}` was deleted since this plan, so it is still the same znode."
        )]
        NoSiblingDeleted { parent: FactPath },

        /// The znode has no children. ZooKeeper itself checks this.
        #[sentence("It has no children.")]
        NoChildren,

        /// The consumer that has the item is disconnected.
        #[sentence("The session that has taken the item is not connected to any server.")]
        ConsumerDisconnected,

        /// `claims` is the directory in which consumers claim items.
        #[sentence(
            "No consumer has taken the item: its claim in `{claims}` is created and deleted in \
             the same transaction."
        )]
        NotTaken { claims: FactPath },

        #[sentence("`{path}` does not exist.")]
        NameIsFree { path: FactPath },

        #[sentence("No znode of the same name exists.")]
        NamesAreFree,
    }
}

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
