//! Why an execution stopped before its transaction, or why its transaction is known to be lost.

use crate::action::refusal::ExecutionRefusal;
use crate::wording::Wording;

impl Wording for ExecutionRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::AuditUnwritable => {
                "the audit log cannot be written, so nothing was done; see the server's log"
            }
            Self::AuditDamaged { data_dir } => &format!(
                "the audit log is damaged; to set it aside and start a new one, run `zooscope audit set-aside --data-dir {}`",
                data_dir.text()
            ),
            Self::PermitForOtherPaths => "the permit is for other paths; nothing was done",
            Self::IdentityMissing => {
                "the plan does not identify all of its znodes; nothing was done"
            }
            Self::ZnodeVanished => "the znode no longer exists; nothing was done",
            Self::VersionOutdated => "the znode changed at the last moment; nothing was done",
            Self::IdentityChanged { path } => &format!(
                "`{}` has changed since the plan (another czxid, owner or version); nothing was done",
                path.text()
            ),
            Self::ParentRecreated { path } => &format!(
                "`{}` was deleted and created again since the plan; nothing was done",
                path.text()
            ),
            Self::ParentBusy { path } => &format!(
                "other clients write to `{}` all the time; nothing was done",
                path.text()
            ),
            Self::AclOutdated { path } => &format!(
                "the ACL of `{}` has changed since you opened it; open it again",
                path.text()
            ),
            Self::DataIdentical { path } => &format!(
                "`{}` already has this data, so nothing was written",
                path.text()
            ),
            Self::AclForbids => "the ACL does not allow the console to do this; nothing was done",
            Self::ReadPermissionNeeded { path } => &format!(
                "the console needs READ permission for `{}` to check that it has not changed; nothing was done",
                path.text()
            ),
            Self::WritePermissionNeeded { path } => &format!(
                "the console needs WRITE permission for `{}` to make sure that it deletes the right znode; give it the permission, or delete the znode with ZooKeeper's own client",
                path.text()
            ),
            Self::AclIncomplete { path } => &format!(
                "the console cannot read the complete ACL of `{}`, which the new znode needs, so nothing was done; give the console ADMIN permission there",
                path.text()
            ),
            Self::TransactionTooLarge { bytes, max_bytes } => &format!(
                "the transaction would have {bytes} bytes, and ZooKeeper accepts {max_bytes}; nothing was done"
            ),
            Self::OriginTooLong => "the path of the item is too long; nothing was done",
            Self::ItemNeverFree { seconds } => &format!(
                "the item was not free within {seconds} seconds, so nothing was done; try again, or stop the consumer first"
            ),
            Self::QueueChanged => {
                "the item or its queue has changed, so nothing was done; plan again"
            }
            Self::RequestFailed { error, .. } => &format!("{}; nothing was done", error.text()),
            Self::NotCommitted => "the connection was lost before anything was changed; plan again",
            Self::LikelyTooLarge => {
                "ZooKeeper closed the connection and changed nothing, probably because the data exceeds its `jute.maxbuffer`"
            }
            Self::LikelyNotCommitted { path } => &format!(
                "the connection was lost, and `{}` still exists, so most likely nothing was done",
                path.text()
            ),
            Self::AclNotReplaced => "the connection was lost before the ACL was replaced",
            Self::AclOutcomeUnknown => {
                "the connection was lost, and the znode has changed since, so the result is unknown"
            }
        };
        sentence.to_owned()
    }
}
