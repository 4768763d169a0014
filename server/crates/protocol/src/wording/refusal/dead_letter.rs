use crate::action::refusal::DeadLetterRefusal;
use crate::wording::Wording;

impl Wording for DeadLetterRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::IsDeadLetter => "this is a dead letter. Replay it to return it to its queue, or delete it".into(),
            Self::DeadLetterExists { path } => format!(
                "`{}` already exists; delete it if you do not need it",
                path.text()
            ),
            Self::DeadLettersReserved { directory } => format!(
                "`{}` cannot contain dead letters; name another directory in `[[dead_letter]]`",
                directory.text()
            ),
            Self::DeadLettersInRecipe { path } => format!(
                "`{}` is a lock or a queue, and dead letters in it would disturb its clients; name another directory for this \
                 queue in `[[dead_letter]]` of the configuration",
                path.text()
            ),
            Self::ForeignDeadLetter => "this is not a dead letter of this console, which has `origin` as its only child".into(),
            Self::OriginUnreadable => "the origin of the item cannot be read, so the item cannot be returned automatically; add its data as a new \
                 item, and delete this one".into(),
            Self::OriginInconsistent => "the origin of the item was not written by this console; add its data as a new item, and delete this one".into(),
            Self::OriginDeleted { directory } => format!(
                "the item came from `{}`, which no longer exists; create the queue first",
                directory.text()
            ),
            Self::OriginReplaced { queue } => format!(
                "`{}` is no longer the queue from which the item came",
                queue.text()
            ),
        }
    }
}
