//! Why the model cannot plan an action on an item of a queue.

use crate::SessionId;
use crate::fact::FactPath;

reasons!(
    #[code(ItemRefusalKind)]
    /// Why an item cannot be moved, returned or added.
    pub enum ItemRefusal {
        NotItem { path: FactPath } => NotItem,
        NotQueue { path: FactPath } => NoQueue,
        LikelyQueue { queue: FactPath } => NotAllowed,
        ItemHasChildren => NotAllowed,
        ItemTooLarge => DataTooLarge,
        ItemTaken { claim: FactPath, session: Option<SessionId> } => Taken,
        /// A returning item has no znode at the moment.
        PoisonItemTaken => Taken,
        NoSequenceGroup => NotAllowed,
        QueueWithoutClaims => NotAllowed,
        ItemNotTaken => NotTaken,
        ConsumerUnknown => ConsumerAlive,
        /// `certain` is false if not every server has reported its connections.
        ConsumerAlive { session: SessionId, certain: bool } => ConsumerAlive,
        HeadWithOptions => BadRequest,
        AlreadyFirst => NotAllowed,
        NoLowerNumber { first: FactPath } => NotAllowed,
        NoEarlierTime { first: FactPath } => NotAllowed,
        HeadNameExists { path: FactPath } => Exists,
        QueueWithoutIds => NotAllowed,
        QueueWithoutPriorities => NotAllowed,
        QueueWithoutTimes => NotAllowed,
        ItemFormatUnknown => NotAllowed,
        PriorityFormatUnknown => NotAllowed,
        BadKazooPriority => BadRequest,
        BadDueTime => BadRequest,
        NewItemTooLarge => BadRequest,
        BadItemId => BadRequest,
        ItemIdMissing => BadRequest,
        BadItemName => BadRequest,
    }
);
