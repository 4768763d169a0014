//! Why ZooKeeper has refused a transaction.

use crate::action::refusal::TransactionRefusal;
use crate::wording::Wording;

impl Wording for TransactionRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::TakenAtCommit { path } => &format!(
                "a consumer has taken the item (`{}` exists); nothing was done",
                path.text()
            ),
            Self::ExistsAtCommit { path } => {
                &format!("`{}` already exists; nothing was done", path.text())
            }
            Self::ChangedAtCommit { path } => &format!(
                "`{}` changed at the last moment; nothing was done",
                path.text()
            ),
            Self::NewChildAtCommit { path } => {
                &format!("`{}` has a new child; nothing was done", path.text())
            }
            Self::WriteForbidden { path } => &format!(
                "the ACL does not allow the console to write to `{}`; nothing was done",
                path.text()
            ),
            Self::SequenceExhausted { path } => &format!(
                "ZooKeeper has no sequence number left for `{}`, because the directory has had 2,147,483,647 children, so nothing was done; delete and create the directory while nobody uses it",
                path.text()
            ),
            Self::TtlUnsupported => {
                "a TTL needs ZooKeeper 3.5 or newer, with `extendedTypesEnabled=true` in its configuration; nothing was done"
            }
            Self::ContainerUnsupported => {
                "containers need ZooKeeper 3.5 or newer; nothing was done"
            }
            Self::WriteFailed { path, error, .. } => {
                &format!("`{}`: {}; nothing was done", path.text(), error.text())
            }
        };
        sentence.to_owned()
    }
}
