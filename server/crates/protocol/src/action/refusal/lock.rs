//! Why the model cannot plan an action on a lock or a session.

use serde::{Deserialize, Serialize};

use crate::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim};
use crate::redact::{Reader, Redact};
use crate::{Refusal, RefusalCode, SessionId};

reasons!(
    #[code(LockRefusalKind)]
    /// Why a lock cannot be released, revoked or fixed.
    pub enum LockRefusal {
        NotContender { path: FactPath } => NoLock,
        IsRecipeDirectory => NotAllowed,
        /// The znode is a consumer's claim on an item.
        IsClaim => NoLock,
        /// The znode opens a double barrier.
        IsBarrierSignal => NotAllowed,
        IsInInnerLock => NotAllowed,
        /// Each `reaction` is from the recipe, and says what a waiter does if its znode is deleted.
        IsPendingLease { reaction: RecipeText } => NotHolder,
        IsGroupMember { reaction: RecipeText } => NotAllowed,
        IsWaiter { reaction: RecipeText } => NotHolder,
        ReactionUnknown { reaction: RecipeText } => NotAllowed,
        HolderHasChildren => NotAllowed,
        /// `end` is the time in the holder's data.
        LeaseEnded { end: Excerpt } => NotAllowed,
        BlockingChild { child: FactPath } => NotAllowed,
        UnknownBlockingChild => NotAllowed,
        /// The watches contradict the detected recipe.
        HolderWaits { client: Client, recipe: Verbatim, lock: FactPath } => HolderWaits,
        LikelyLock { lock: FactPath } => NotAllowed,
        DirectoryDeleted => NotAllowed,
        /// `description` is from the recipe.
        NotRevocable { description: RecipeText } => NotAllowed,
        /// Curator writes no data for a revocable lock.
        HolderNotRevocable => NotAllowed,
        HolderNotListening => NotAllowed,
        NoFix => NotAllowed,
        /// Stopping the client would not release the lock.
        HolderIsPersistent => NotAllowed,
        HolderSessionUnknown => NotAllowed,
        HolderSessionGone => NotAllowed,
        SessionHoldsNothing { session: SessionId } => NotHolder,
        /// Each of the session's locks was refused.
        NothingReleasable { session: SessionId, first: RefusedZnode } => first.code,
        TooManyLocks { session: SessionId, count: u32, first: FactPath } => DataTooLarge,
    }
);

/// A znode, and why it was refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RefusedZnode {
    pub path: FactPath,
    pub code: RefusalCode,
    /// `null` if the znode is hidden from the reader, because the reason describes it.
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
