//! Why the model cannot combine actions into a batch.

use crate::action::Batch;

reasons! {
    #[code(BatchRefusalKind)]
    /// Why actions cannot share a transaction.
    pub enum BatchRefusal {
        #[refusal(BadRequest, "`actions` must not be empty")]
        EmptyBatch,

        #[refusal(BadRequest, "`actions` can have at most {} entries", Batch::MAX_ACTIONS)]
        BatchTooLong,

        #[refusal(BadRequest, "the `actions` must have the same `type`")]
        MixedBatch,

        #[refusal(BadRequest, "each of the `actions` must have a different znode")]
        BatchRepeatsZnode,

        #[refusal(BadRequest, "only one item at a time can move to the head of a queue; requeue the items to the tail")]
        BatchToHead,

        #[refusal(BadRequest, "only `requeue`, `give_back`, `dead_letter`, `replay` and `delete` can be part of a batch")]
        NotBatchable,

        #[refusal(BadRequest, "a subtree is changed in batches of `delete` or `set_acl`")]
        NotSubtreeBatch,
    }
}
