//! Predicts whether ZooKeeper would stop at startup because of a missing ACL. A snapshot lacks the
//! ACLs that were first used while it was written, although its znodes may refer to them. Replaying
//! the log defines those ACLs again, but a transaction can need one before that has happened.

use std::collections::HashSet;

use crate::transaction::{Operation, Transaction};

/// The paths of the znodes whose ACL is missing. As in a snapshot, the path of the root is empty.
#[derive(Clone, Default)]
pub(super) struct MissingAcls(pub(super) HashSet<Vec<u8>>);

impl MissingAcls {
    /// Applies a transaction, and returns whether it reads a missing ACL. In ZooKeeper, that read
    /// succeeds only if the replay has assigned the ACL's id again by then.
    pub(super) fn apply(&mut self, transaction: &Transaction<'_>) -> bool {
        transaction.error().is_none() && transaction.parts().any(|part| self.apply_part(part))
    }

    fn apply_part(&mut self, part: Operation<'_>) -> bool {
        let affects_delete = |path| self.0.contains(key(path)) || self.0.contains(parent(path));

        match part {
            Operation::Create { path, .. } if self.0.contains(parent(path)) => true,
            Operation::Create { path, .. } | Operation::SetAcl { path, .. } => {
                self.0.remove(key(path));
                false
            }
            Operation::SetData { path, .. } => self.0.contains(key(path)),
            Operation::Delete { path, .. } => affects_delete(path),
            Operation::CloseSession { ephemerals } => ephemerals.iter().any(affects_delete),
            _ => false,
        }
    }
}

fn key(path: &str) -> &[u8] {
    path.trim_end_matches('/').as_bytes()
}

fn parent(path: &str) -> &[u8] {
    path.rsplit_once('/').unwrap_or_default().0.as_bytes()
}
