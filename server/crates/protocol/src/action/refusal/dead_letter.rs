//! Why the model cannot plan an action on a dead letter.

use crate::fact::FactPath;

reasons!(
    #[code(DeadLetterRefusalKind)]
    /// Why an item cannot become a dead letter, or cannot return to its queue.
    pub enum DeadLetterRefusal {
        IsDeadLetter => NotAllowed,
        DeadLetterExists { path: FactPath } => Exists,
        /// The directory belongs to ZooKeeper or to the console.
        DeadLettersReserved { directory: FactPath } => NotAllowed,
        /// The directory is within the lock or queue at `path`.
        DeadLettersInRecipe { path: FactPath } => NotAllowed,
        ForeignDeadLetter => NotAllowed,
        OriginUnreadable => NotAllowed,
        OriginInconsistent => NotAllowed,
        OriginDeleted { directory: FactPath } => NotAllowed,
        OriginReplaced { queue: FactPath } => NotAllowed,
    }
);
