use crate::SessionId;
use crate::action::Put;
use crate::action::refusal::ItemRefusal;
use crate::fact::FactPath;
use crate::wording::Wording;

impl Wording for ItemRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::NotItem { path } => format!(
                "`{}` is not an item of a known queue",
                path.text()
            ),
            Self::NotQueue { path } => format!(
                "there is no known queue at `{}`",
                path.text()
            ),
            Self::LikelyQueue { queue } => format!(
                "`{}` only looks like a queue: other applications create the same layout, and may react differently if an item \
                 moves. If you know the application, declare its recipe",
                queue.text()
            ),
            Self::ItemHasChildren => "the item has children, although items of this recipe have none; look at them first".into(),
            Self::ItemTooLarge => "the item's data is too large to be moved in one transaction".into(),
            Self::ItemTaken { claim, session } => item_taken(claim, *session),
            Self::PoisonItemTaken => "a consumer has this poison item at the moment; try again when it has returned".into(),
            Self::NoSequenceGroup => "the console cannot give the item a new number, because its name does not end with one, or the group \
                 `sequence` is missing in `members` of the declared recipe".into(),
            Self::QueueWithoutClaims => "consumers of this queue do not record the items that they have taken: they delete an item before they \
                 process it, so there is nothing to return. Add the item again if it was lost".into(),
            Self::ItemNotTaken => "no consumer has taken the item, so it is already available".into(),
            Self::ConsumerUnknown => "the item's claim has no known owner, so the console cannot tell whether a consumer is still processing the \
                 item. Find out who created the claim, or use force if processing the item twice does no harm".into(),
            Self::ConsumerAlive { session, certain } => consumer_alive(*session, *certain),
            Self::HeadWithOptions => "if `to` is `head`, the item gets the priority or time that it needs; omit `priority` and `not_before`".into(),
            Self::AlreadyFirst => "the item is already the first of this queue".into(),
            Self::NoLowerNumber { first } => format!(
                "the item cannot be placed before `{}`, because there is neither a lower number nor a lower priority. Move the \
                 items before this one to the tail instead",
                first.name()
            ),
            Self::NoEarlierTime { first } => format!(
                "the item cannot be placed before `{}`, because that item has no due time",
                first.name()
            ),
            Self::HeadNameExists { path } => format!(
                "`{}` already exists, and no other name comes before the first item",
                path.text()
            ),
            Self::QueueWithoutIds => "the items of this queue have no ids; omit `id`".into(),
            Self::QueueWithoutPriorities => "the items of this queue have no priorities; omit `priority`".into(),
            Self::QueueWithoutTimes => "the items of this queue have no due times; omit `not_before`".into(),
            Self::ItemFormatUnknown => "the console does not know how the items of this queue are named and encoded".into(),
            Self::PriorityFormatUnknown => "the console does not know how this queue encodes priorities, so it cannot change them".into(),
            Self::BadKazooPriority => "`priority` must be 0 to 999 in a kazoo queue".into(),
            Self::BadDueTime => "`not_before` must be in the years 2001 to 2100".into(),
            Self::NewItemTooLarge => format!("`data` can have at most {} bytes", Put::MAX_DATA),
            Self::BadItemId => format!("`id` must have 1 to {} bytes and no control characters", Put::MAX_ID),
            Self::ItemIdMissing => "the items of this queue have ids; set `id`".into(),
            Self::BadItemName => "`id` contains a character that ZooKeeper does not allow in names".into(),
        }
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
