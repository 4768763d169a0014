//! Why the model cannot plan an action on a dead letter.

use crate::fact::FactPath;

reasons! {
    #[code(DeadLetterRefusalKind)]
    /// Why an item cannot become a dead letter, or cannot return to its queue.
    pub enum DeadLetterRefusal {
        #[refusal(NotAllowed, "this item is already a dead letter. Requeue it, or delete it")]
        IsDeadLetter,

        #[refusal(Exists, "`{path}` already exists; delete it if you do not need it")]
        DeadLetterExists { path: FactPath },

        /// The directory belongs to ZooKeeper or to the console.
        #[refusal(
            NotAllowed,
            "`{directory}` cannot contain dead letters; set another directory under `[[dead_letter]]` in the configuration"
        )]
        DeadLettersReserved { directory: FactPath },

        /// The directory is within the lock or queue at `path`.
        #[refusal(
            NotAllowed,
            "`{path}` is a lock or a queue, so dead letters there would disturb its clients; set another directory for this queue under \
             `[[dead_letter]]` in the configuration"
        )]
        DeadLettersInRecipe { path: FactPath },

        #[refusal(NotAllowed, "this is not one of the console's dead letters: those have a single child named `origin`")]
        ForeignDeadLetter,

        #[refusal(
            NotAllowed,
            "the console cannot read where this item came from, so it cannot put it back; add its data as a new item, and delete this one"
        )]
        OriginUnreadable,

        #[refusal(
            NotAllowed,
            "this console did not write the record of where the item came from; add its data as a new item, and delete this one"
        )]
        OriginInconsistent,

        #[refusal(NotAllowed, "the item came from `{directory}`, which no longer exists; create the queue first")]
        OriginDeleted { directory: FactPath },

        #[refusal(NotAllowed, "`{queue}` is no longer the queue that the item came from")]
        OriginReplaced { queue: FactPath },
    }
}
