//! Why the model cannot plan an action on an item of a queue.

use crate::SessionId;
use crate::action::Put;
use crate::fact::FactPath;

reasons! {
    #[code(ItemRefusalKind)]
    /// Why an item cannot be moved, returned or added.
    pub enum ItemRefusal {
        #[refusal(NotItem, "`{path}` is not an item in a known queue")]
        NotItem { path: FactPath },

        #[refusal(NoQueue, "there is no known queue at `{path}`")]
        NotQueue { path: FactPath },

        #[refusal(
            NotAllowed,
            "`{queue}` only looks like a queue: other applications use the same layout, and may react differently if an item moves. If \
             you know the application, say in its settings that it is a queue"
        )]
        LikelyQueue { queue: FactPath },

        #[refusal(NotAllowed, "the item has children, which this recipe never creates; inspect them first")]
        ItemHasChildren,

        #[refusal(DataTooLarge, "the item's data is too large to be moved in one transaction")]
        ItemTooLarge,

        #[refusal(Taken, "{}", item_taken(&claim, *session))]
        ItemTaken { claim: FactPath, session: Option<SessionId> },

        /// The queue's directory of claims is unknown, and `claim` is an ephemeral znode that may
        /// be the item's claim.
        #[refusal(
            Taken,
            "a consumer seems to have taken the item: `{claim}` is ephemeral, has the item's name, and is younger. If you moved the item \
             now, it could be processed twice. Wait until that znode is gone, or declare the queue's directory of claims with the setting \
             `claims`"
        )]
        ItemMayBeTaken { claim: FactPath },

        /// A poison item has no znode at the moment, because a consumer is processing it.
        #[refusal(Taken, "a consumer is processing this poison item right now; try again when it is back in the queue")]
        PoisonItemTaken,

        #[refusal(
            NotAllowed,
            "the console cannot give the item a new number: either its name does not end with one, or the member pattern of the declared \
             recipe has no `sequence` group"
        )]
        NoSequenceGroup,

        #[refusal(
            NotAllowed,
            "no item is taken, because the console knows of no claims in this queue. If a consumer has deleted an item without \
             processing it, add the item again"
        )]
        QueueWithoutClaims,

        #[refusal(NotTaken, "no consumer has taken the item, so it is already available")]
        ItemNotTaken,

        #[refusal(
            ConsumerAlive,
            "the console cannot tell whether a consumer is still processing the item, because its claim has no known owner. Find out who \
             created the claim, or use force if it is safe to process the item twice"
        )]
        ConsumerUnknown,

        /// `certain` is false if not every server has reported its connections.
        #[refusal(ConsumerAlive, "{}", consumer_alive(*session, *certain))]
        ConsumerAlive { session: SessionId, certain: bool },

        #[refusal(BadRequest, "if `to` is `head`, the item gets the priority that it needs; omit `priority` and `not_before`")]
        HeadWithOptions,

        #[refusal(NotAllowed, "the item is already at the head of the queue")]
        AlreadyFirst,

        #[refusal(
            NotAllowed,
            "the item cannot go before `{}`, because no lower number or priority is available. Instead, move the items ahead of it to the \
             tail",
            first.name()
        )]
        NoLowerNumber { first: FactPath },

        #[refusal(
            NotAllowed,
            "only items of kazoo's `LockingQueue` can be moved to the front, because running consumers of other queues may not notice the \
             new order. Instead, requeue the items ahead of it"
        )]
        HeadUnsupported,

        #[refusal(Exists, "`{path}` already exists, and no other name sorts before the first item")]
        HeadNameExists { path: FactPath },

        #[refusal(NotAllowed, "items in this queue have no IDs; leave out the ID")]
        QueueWithoutIds,

        #[refusal(NotAllowed, "items in this queue have no priorities; leave out the priority")]
        QueueWithoutPriorities,

        #[refusal(NotAllowed, "items in this queue have no due times; leave out the due time")]
        QueueWithoutTimes,

        #[refusal(NotAllowed, "the console does not know how this queue names and encodes its items")]
        ItemFormatUnknown,

        #[refusal(NotAllowed, "the console does not know how this queue encodes priorities, so it cannot change them")]
        PriorityFormatUnknown,

        #[refusal(BadRequest, "the priority in a kazoo queue must be between 0 and 999")]
        BadKazooPriority,

        #[refusal(BadRequest, "the due time must be between the years 2001 and 2100")]
        BadDueTime,

        #[refusal(BadRequest, "the item's data must be at most {} bytes long", Put::MAX_DATA)]
        NewItemTooLarge,

        #[refusal(BadRequest, "the ID must be 1 to {} bytes long, without control characters", Put::MAX_ID)]
        BadItemId,

        #[refusal(BadRequest, "items in this queue need an ID; enter one")]
        ItemIdMissing,

        #[refusal(BadRequest, "the ID contains a character that ZooKeeper does not allow in names")]
        BadItemName,
    }
}

fn item_taken(claim: &FactPath, session: Option<SessionId>) -> String {
    let consumer = session.map_or_else(|| "a consumer".to_owned(), |id| format!("session {id}"));
    format!(
        "{consumer} has taken the item (`{}`). If you moved it now, it would be processed twice. Wait until the consumer has \
         finished, stop it, or first requeue the item by force",
        claim.text()
    )
}

fn consumer_alive(session: SessionId, is_certain: bool) -> String {
    let connection = if is_certain {
        " and is still connected"
    } else {
        ", and not every server reports whether it is still connected"
    };

    format!(
        "session {session} has taken the item{connection}. If you requeued the item now, it would be processed twice. Stop that \
         consumer, or wait until its session ends. Use force only if it is safe to process the item twice"
    )
}
