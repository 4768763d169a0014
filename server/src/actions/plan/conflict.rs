//! Compares a planned change with the current state of its znode, for the reviewer and for the
//! runner.

use zooscope_changes::{Change, ChangeKind};
use zooscope_cluster::zookeeper::Error;
use zooscope_protocol::action::refusal::{ExecutionRefusal, TransactionRefusal, TreeRefusal};
use zooscope_protocol::{Refusal, Stat};

/// Returns the reason why a change no longer applies to its znode, given the result of reading that
/// znode. Its children are not considered.
pub(in crate::actions) fn conflict(
    change: &Change,
    stat: Result<&Stat, &Error>,
) -> Option<Refusal> {
    let path = (&change.path).into();
    // A change without an expected Stat creates its znode. If that znode is one of the job's items,
    // it must not exist yet. `NoAuth` also shows that it exists.
    let Some(expected) = change.expected() else {
        let exists = change.is_item() && matches!(stat, Ok(_) | Err(Error::NoAuth));
        return exists.then(|| TransactionRefusal::ExistsAtCommit { path }.into());
    };

    let stat = match stat {
        Ok(stat) => stat,
        Err(Error::NoNode) => return Some(TreeRefusal::AlreadyDeleted { path }.into()),
        Err(_) => return None,
    };

    let is_same = stat.czxid == expected.czxid
        && match &change.kind {
            ChangeKind::SetAcl { .. } => stat.aversion == expected.aversion,
            ChangeKind::Delete { acl: Some(_), .. } if stat.aversion != expected.aversion => false,
            _ => stat.version == expected.version,
        };

    (!is_same).then(|| ExecutionRefusal::IdentityChanged { path }.into())
}
