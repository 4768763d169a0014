//! Why the model cannot plan an action on an item of a queue.

use crate::SessionId;
use crate::action::Put;
use crate::fact::FactPath;

reasons! {
    #[code(ItemRefusalKind)]
    /// Why an item cannot be moved, returned or added.
    pub enum ItemRefusal {
        #[refusal(NotItem, "`{path}` is not an item of a known queue")]
        NotItem { path: FactPath },

        #[refusal(NoQueue, "there is no known queue at `{path}`")]
        NotQueue { path: FactPath },

        #[refusal(
            NotAllowed,
            "`{queue}` only looks like a queue: other applications create the same layout, and may react differently if an item moves. If \
             you know the application, declare its recipe"
        )]
        LikelyQueue { queue: FactPath },

        #[refusal(NotAllowed, "the item has children, although items of this recipe have none; look at them first")]
        ItemHasChildren,

        #[refusal(DataTooLarge, "the item's data is too large to be moved in one transaction")]
        ItemTooLarge,

        #[refusal(Taken, "{}", item_taken(&claim, *session))]
        ItemTaken { claim: FactPath, session: Option<SessionId> },

        /// A returning item has no znode at the moment.
        #[refusal(Taken, "a consumer has this poison item at the moment; try again when it has returned")]
        PoisonItemTaken,

        #[refusal(
            NotAllowed,
            "the console cannot give the item a new number, because its name does not end with one, or the group `sequence` is missing in \
             `members` of the declared recipe"
        )]
        NoSequenceGroup,

        #[refusal(
            NotAllowed,
            "consumers of this queue do not record the items that they have taken: they delete an item before they process it, so there \
             is nothing to return. Add the item again if it was lost"
        )]
        QueueWithoutClaims,

        #[refusal(NotTaken, "no consumer has taken the item, so it is already available")]
        ItemNotTaken,

        #[refusal(
            ConsumerAlive,
            "the item's claim has no known owner, so the console cannot tell whether a consumer is still processing the item. Find out \
             who created the claim, or use force if processing the item twice does no harm"
        )]
        ConsumerUnknown,

        /// `certain` is false if not every server has reported its connections.
        #[refusal(ConsumerAlive, "{}", consumer_alive(*session, *certain))]
        ConsumerAlive { session: SessionId, certain: bool },

        #[refusal(BadRequest, "if `to` is `head`, the item gets the priority or time that it needs; omit `priority` and `not_before`")]
        HeadWithOptions,

        #[refusal(NotAllowed, "the item is already the first of this queue")]
        AlreadyFirst,

        #[refusal(
            NotAllowed,
            "the item cannot be placed before `{}`, because there is neither a lower number nor a lower priority. Move the items before \
             this one to the tail instead",
            first.name()
        )]
        NoLowerNumber { first: FactPath },

        #[refusal(NotAllowed, "the item cannot be placed before `{}`, because that item has no due time", first.name())]
        NoEarlierTime { first: FactPath },

        #[refusal(Exists, "`{path}` already exists, and no other name comes before the first item")]
        HeadNameExists { path: FactPath },

        #[refusal(NotAllowed, "the items of this queue have no ids; omit `id`")]
        QueueWithoutIds,

        #[refusal(NotAllowed, "the items of this queue have no priorities; omit `priority`")]
        QueueWithoutPriorities,

        #[refusal(NotAllowed, "the items of this queue have no due times; omit `not_before`")]
        QueueWithoutTimes,

        #[refusal(NotAllowed, "the console does not know how the items of this queue are named and encoded")]
        ItemFormatUnknown,

        #[refusal(NotAllowed, "the console does not know how this queue encodes priorities, so it cannot change them")]
        PriorityFormatUnknown,

        #[refusal(BadRequest, "`priority` must be 0 to 999 in a kazoo queue")]
        BadKazooPriority,

        #[refusal(BadRequest, "`not_before` must be in the years 2001 to 2100")]
        BadDueTime,

        #[refusal(BadRequest, "`data` can have at most {} bytes", Put::MAX_DATA)]
        NewItemTooLarge,

        #[refusal(BadRequest, "`id` must have 1 to {} bytes and no control characters", Put::MAX_ID)]
        BadItemId,

        #[refusal(BadRequest, "the items of this queue have ids; set `id`")]
        ItemIdMissing,

        #[refusal(BadRequest, "`id` contains a character that ZooKeeper does not allow in names")]
        BadItemName,
    }
}

fn item_taken(claim: &FactPath, session: Option<SessionId>) -> String {
    let consumer = session.map_or_else(String::new, |id| format!(" by session {id}"));
    format!(
        "the item is taken{consumer} (`{}`): if it were moved now, it would be processed twice. Wait until the consumer has \
         finished, or stop it; the item becomes available when its session ends",
        claim.text()
    )
}

fn consumer_alive(session: SessionId, is_certain: bool) -> String {
    let connection = if is_certain {
        "which is connected"
    } else {
        "and not every server reports whether it is still connected"
    };

    format!(
        "the item is taken by session {session}, {connection}: if it were returned now, it would be processed twice. Stop that \
         consumer, or wait until its session ends. Use force only if processing the item twice does no harm"
    )
}
