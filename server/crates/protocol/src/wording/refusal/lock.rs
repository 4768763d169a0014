use crate::SessionId;
use crate::action::refusal::{LockRefusal, RefusedZnode};
use crate::wording::Wording;

impl Wording for LockRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::NotContender { path } => format!(
                "`{}` is not a contender of a known lock",
                path.text()
            ),
            Self::IsRecipeDirectory => "this is the directory of a lock or queue. Deleting it would wake all waiters at once, and several of them \
                 could get the lock. Release a holder instead".into(),
            Self::IsClaim => "this is a consumer's claim on an item: return the item on the queue's page".into(),
            Self::IsBarrierSignal => "this znode tells the participants of a double barrier that the barrier is open. Without it, they could wait \
                 for each other forever. Stop the process of a participant instead".into(),
            Self::IsInInnerLock => "this client waits in the inner lock of a semaphore. Deleting its znode would block a Curator semaphore \
                 forever, and let too many clients hold a kazoo semaphore. Release one of the holders instead".into(),
            Self::IsPendingLease { reaction } => format!(
                "this lease is pending, so its client still waits and holds nothing. {} Release a holder instead",
                reaction.text()
            ),
            Self::IsGroupMember { reaction } => format!(
                "this is a member of a group, so it holds nothing that could be released. {}",
                reaction.text()
            ),
            Self::IsWaiter { reaction } => format!(
                "this client waits for the lock and holds nothing. {} Release the holder instead",
                reaction.text()
            ),
            Self::ReactionUnknown { reaction } => format!(
                "it is not known how a holder of this recipe reacts, or who gets the lock next. {}",
                reaction.text()
            ),
            Self::HolderHasChildren => "the znode has children, although contenders of this recipe have none; look at them first".into(),
            Self::LeaseEnded { end } => format!(
                "there is nothing to release: by its holder's clock, the lease ended at {}, and the next client that asks \
                 gets it",
                end.text()
            ),
            Self::BlockingChild { child } => format!(
                "`{}` is in this lock's directory, but is not a contender. It can prevent the next client from getting the \
                 lock. Find out what it is, and delete it first",
                child.name()
            ),
            Self::UnknownBlockingChild => "this lock's directory has a child that is not a contender. It can prevent the next client from getting the \
                 lock. Find out what it is, and delete it first".into(),
            Self::HolderWaits { client, recipe, lock } => format!(
                "ZooKeeper's watches show that the supposed holder waits for another client: {}. So this lock does not work \
                 like `{}`, and its holder is unknown. Declare a recipe for `{}` on the Recipes page first",
                client.text(),
                recipe.text(),
                lock.text()
            ),
            Self::LikelyLock { lock } => format!(
                "`{}` only looks like a lock: other applications create the same layout, and may react differently if a znode is \
                 deleted. If you know the application, declare its recipe",
                lock.text()
            ),
            Self::DirectoryDeleted => "the znode's directory no longer exists; plan again".into(),
            Self::NotRevocable { description } => description.text().to_owned(),
            Self::HolderNotRevocable => "this client does not support release requests. Stop it, or release the lock by force".into(),
            Self::HolderNotListening => "this client does not listen for release requests: its session does not watch its own znode. Stop it, or \
                 release the lock by force".into(),
            Self::NoFix => "deleting this znode resolves no known problem. A fix exists only for a wedged or blocked semaphore, a holder \
                 without a session, and a reader of kazoo before 2.9 that waits for a later writer".into(),
            Self::HolderSessionGone => "the holder's session no longer exists, so stopping a client does not free the lock".into(),
            Self::HolderIsPersistent => "the znode is persistent, so it remains when its client ends. Its data may show who created it".into(),
            Self::HolderSessionUnknown => "its client is unknown: the console has no READ permission for the znode, and no server has named its owner \
                 in `dump`".into(),
            Self::SessionHoldsNothing { session } => format!(
                "session {session} holds no known lock; there is nothing to release"
            ),
            Self::NothingReleasable { session, first } => nothing_releasable(*session, first),
            Self::TooManyLocks { session, count, first } => format!(
                "session {session} holds {count} locks and leases that may be released, which are too many for one \
                 transaction. Stop its client, which releases them all, or release them one by one, `{}` first",
                first.text()
            ),
        }
    }
}

fn nothing_releasable(session: SessionId, first: &RefusedZnode) -> String {
    let summary = format!("no lock of session {session} can be released");

    match &first.refusal {
        Some(refusal) => format!("{summary}. `{}`: {refusal}", first.path.text()),
        None => summary,
    }
}
