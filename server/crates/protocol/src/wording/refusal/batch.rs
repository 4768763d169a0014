use crate::action::Batch;
use crate::action::refusal::BatchRefusal;
use crate::wording::Wording;

impl Wording for BatchRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::EmptyBatch => "`actions` must not be empty".into(),
            Self::BatchTooLong => format!("`actions` can have at most {} entries", Batch::MAX_ACTIONS),
            Self::MixedBatch => "the `actions` must have the same `type`".into(),
            Self::BatchRepeatsZnode => "each of the `actions` must have a different znode".into(),
            Self::BatchToHead => "only one item can become the first of a queue; requeue the items to the tail".into(),
            Self::NotBatchable => "only `requeue`, `give_back`, `dead_letter`, `replay` and `delete` can be part of a batch".into(),
            Self::NotSubtreeBatch => "a subtree is changed in batches of `delete` or `set_acl`".into(),
        }
    }
}
