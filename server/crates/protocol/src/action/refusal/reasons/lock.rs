//! Why the model cannot plan an action on a lock or a session.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim};
use crate::{Refusal, RefusalCode, SessionId};

reasons! {
    #[code(LockRefusalKind)]
    /// Why a lock cannot be released, revoked or fixed.
    pub enum LockRefusal {
        #[refusal(NoLock, "`{path}` is not a holder or waiter of a known lock")]
        NotContender { path: FactPath },

        #[refusal(
            NotAllowed,
            "this is the directory of a lock or queue. Deleting it would wake all waiters at once, and several of them could get the \
             lock. Release a holder instead"
        )]
        IsRecipeDirectory,

        /// The znode is a consumer's claim on an item.
        #[refusal(NoLock, "this is a consumer's claim on an item; requeue the item from the queue's page instead")]
        IsClaim,

        /// The znode opens a double barrier.
        #[refusal(
            NotAllowed,
            "this znode tells the participants of a double barrier that the barrier is open. Without it, they could wait for each other \
             forever. Stop the process of a participant instead"
        )]
        IsBarrierSignal,

        #[refusal(
            NotAllowed,
            "this client is waiting in the inner lock of a semaphore. Deleting its znode would block a Curator semaphore forever, and let \
             too many clients hold a kazoo semaphore. Release one of the holders instead"
        )]
        IsInInnerLock,

        /// Each `reaction` is from the recipe, and says what a waiter does if its znode is deleted.
        #[refusal(
            NotHolder,
            "this lease is pending, so its client is still waiting and holds nothing. {reaction} Release a holder instead"
        )]
        IsPendingLease { reaction: RecipeText },

        #[refusal(NotAllowed, "this is a member of a group, so there is nothing to release. {reaction}")]
        IsGroupMember { reaction: RecipeText },

        #[refusal(NotHolder, "this client is waiting for the lock and holds nothing. {reaction} Release the holder instead")]
        IsWaiter { reaction: RecipeText },

        #[refusal(
            NotAllowed,
            "the console does not know how a holder of this recipe would react, or who would get the lock next. {reaction}"
        )]
        ReactionUnknown { reaction: RecipeText },

        #[refusal(NotAllowed, "the znode has children, which this recipe never creates; inspect them first")]
        HolderHasChildren,

        /// `end` is the time in the holder's data.
        #[refusal(
            NotAllowed,
            "there is nothing to release: by its holder's clock, the lease ended at {end}, so the next client to ask will get it"
        )]
        LeaseEnded { end: Excerpt },

        #[refusal(
            NotAllowed,
            "`{}` is in this lock's directory, but is not a holder or waiter. It can prevent the next client from getting the lock. Find \
             out what it is, and delete it first",
            child.name()
        )]
        BlockingChild { child: FactPath },

        #[refusal(
            NotAllowed,
            "this lock's directory has a child that is not a holder or waiter. It can prevent the next client from getting the lock. Find \
             out what it is, and delete it first"
        )]
        UnknownBlockingChild,

        /// The watches contradict the detected recipe.
        #[refusal(
            HolderWaits,
            "{} appears to hold this lock, but ZooKeeper's watches show that it is waiting for another client. So the lock does not work \
             like `{recipe}`, and its holder is unknown. Enter the names of its znodes in the settings of `{lock}` first",
            client.text()
        )]
        HolderWaits { client: Client, recipe: Verbatim, lock: FactPath },

        #[refusal(
            NotAllowed,
            "`{lock}` only looks like a lock, so the console does no more there than release one ephemeral holder. Stop the holder's \
             process, or have an administrator confirm that it is a lock: on the lock's page, or with `zooscope settings`"
        )]
        LikelyLock { lock: FactPath },

        #[refusal(
            NotAllowed,
            "several libraries use `{lock}`, so a client that seems to hold it may be waiting. You can only release its oldest contender, \
             or one whose watches show that it holds"
        )]
        MixedLock { lock: FactPath },

        #[refusal(NotAllowed, "the znode's directory no longer exists; start the action again")]
        DirectoryDeleted,

        /// `description` is from the recipe.
        #[refusal(NotAllowed, "this recipe has no release requests. {description}")]
        NotRevocable { description: RecipeText },

        /// The holder's znode has data, but Curator writes no data for a revocable lock.
        #[refusal(NotAllowed, "this client does not support release requests. Stop it, or release the lock by force")]
        HolderNotRevocable,

        #[refusal(
            NotAllowed,
            "this client is not listening for release requests. Its session does not watch its own znode. Stop it, or release the lock by \
             force"
        )]
        HolderNotListening,

        #[refusal(
            NotAllowed,
            "deleting this znode would not fix any known problem. The console can only fix a wedged or blocked semaphore, a holder \
             without a session, and a reader that waits for a later writer in kazoo before 2.9"
        )]
        NoFix,

        /// The holder's znode is persistent, so stopping the client would not release the lock.
        #[refusal(NotAllowed, "the znode is persistent, so stopping its client does not remove it. Its data may show who created it")]
        HolderIsPersistent,

        #[refusal(
            NotAllowed,
            "its client is unknown: the console has no READ permission on the znode, and no server lists its owner in `dump`"
        )]
        HolderSessionUnknown,

        #[refusal(NotAllowed, "the holder's session no longer exists, so stopping a client does not free the lock")]
        HolderSessionGone,

        #[refusal(NotHolder, "session {session} holds no known lock; there is nothing to release")]
        SessionHoldsNothing { session: SessionId },

        /// Each of the session's locks was refused.
        #[refusal(first.code, "{}", nothing_releasable(*session, &first))]
        NothingReleasable { session: SessionId, first: RefusedZnode },

        #[refusal(
            DataTooLarge,
            "session {session} holds {count} locks and leases that could be released, too many for one transaction. Stop its client to \
             release them all, or release them one by one, starting with `{first}`"
        )]
        TooManyLocks { session: SessionId, count: u32, first: FactPath },
    }
}

/// A znode, and why it was refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RefusedZnode {
    pub path: FactPath,
    pub code: RefusalCode,
    /// The reason for the refusal. `null` if the znode is hidden from the reader, because the
    /// reason would describe the znode.
    pub refusal: Option<Refusal>,
}

impl Redact for RefusedZnode {
    fn redact(&mut self, reader: &dyn Reader) {
        self.path.redact(reader);
        if self.path.is_hidden() {
            self.refusal = None;
        }
        self.refusal.redact(reader);
    }
}

fn nothing_releasable(session: SessionId, first: &RefusedZnode) -> String {
    let summary = format!("no lock of session {session} can be released");

    match &first.refusal {
        Some(refusal) => format!("{summary}. `{}`: {refusal}", first.path.text()),
        None => summary,
    }
}
