//! Why the model cannot combine actions into a batch.

reasons!(
    #[code(BatchRefusalKind)]
    /// Why actions cannot share a transaction.
    pub enum BatchRefusal {
        EmptyBatch => BadRequest,
        BatchTooLong => BadRequest,
        MixedBatch => BadRequest,
        BatchRepeatsZnode => BadRequest,
        BatchToHead => BadRequest,
        NotBatchable => BadRequest,
        NotSubtreeBatch => BadRequest,
    }
);
