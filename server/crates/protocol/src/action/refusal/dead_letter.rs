//! Why the model cannot plan an action on a dead letter.

use crate::fact::FactPath;

reasons! {
    #[code(DeadLetterRefusalKind)]
    /// Why an item cannot become a dead letter, or cannot return to its queue.
    pub enum DeadLetterRefusal {
        #[refusal(NotAllowed, "this is a dead letter. Replay it to return it to its queue, or delete it")]
        IsDeadLetter,

        #[refusal(Exists, "`{path}` already exists; delete it if you do not need it")]
        DeadLetterExists { path: FactPath },

        /// The directory belongs to ZooKeeper or to the console.
        #[refusal(NotAllowed, "`{directory}` cannot contain dead letters; name another directory in `[[dead_letter]]`")]
        DeadLettersReserved { directory: FactPath },

        /// The directory is within the lock or queue at `path`.
        #[refusal(
            NotAllowed,
            "`{path}` is a lock or a queue, and dead letters in it would disturb its clients; name another directory for this queue in \
             `[[dead_letter]]` of the configuration"
        )]
        DeadLettersInRecipe { path: FactPath },

        #[refusal(NotAllowed, "this is not a dead letter of this console, which has `origin` as its only child")]
        ForeignDeadLetter,

        #[refusal(
            NotAllowed,
            "the origin of the item cannot be read, so the item cannot be returned automatically; add its data as a new item, and delete \
             this one"
        )]
        OriginUnreadable,

        #[refusal(NotAllowed, "the origin of the item was not written by this console; add its data as a new item, and delete this one")]
        OriginInconsistent,

        #[refusal(NotAllowed, "the item came from `{directory}`, which no longer exists; create the queue first")]
        OriginDeleted { directory: FactPath },

        #[refusal(NotAllowed, "`{queue}` is no longer the queue from which the item came")]
        OriginReplaced { queue: FactPath },
    }
}
