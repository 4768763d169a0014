//! Why an execution stopped before its transaction, or why its transaction is known to be lost.

use super::GET_ACCESS;
use crate::RefusalCode;
use crate::fact::{FactPath, Verbatim};

reasons! {
    #[code(ExecutionRefusalKind)]
    /// Why an execution stopped before its transaction, or why its transaction is known to be lost.
    pub enum ExecutionRefusal {
        #[refusal(NoAudit, "the console cannot write to the audit log, so nothing was done; see the server's log")]
        AuditUnwritable,

        #[refusal(
            NoAudit,
            "the audit log is damaged; to set it aside and start a new one, run `zooscope audit set-aside --data-dir {data_dir}`"
        )]
        AuditDamaged { data_dir: Verbatim },

        #[refusal(Internal, "the action was authorized for other paths; nothing was done")]
        PermitForOtherPaths,

        #[refusal(Internal, "the plan does not identify all of its znodes; nothing was done")]
        IdentityMissing,

        #[refusal(Changed, "the znode no longer exists; nothing was done")]
        ZnodeVanished,

        #[refusal(Changed, "the znode changed at the last moment; nothing was done")]
        VersionOutdated,

        #[refusal(Changed, "`{path}` has changed since the action was planned (different czxid, owner or version); nothing was done")]
        IdentityChanged { path: FactPath },

        #[refusal(Changed, "another console has just removed `{path}`; nothing was done")]
        RemovedByOtherConsole { path: FactPath },

        #[refusal(Changed, "`{path}` was deleted and recreated after the action was planned; nothing was done")]
        ParentRecreated { path: FactPath },

        #[refusal(Changed, "other clients keep writing to `{path}`; nothing was done")]
        ParentBusy { path: FactPath },

        #[refusal(Changed, "the ACL of `{path}` has changed since you opened it; open it again")]
        AclOutdated { path: FactPath },

        #[refusal(SameData, "`{path}` already has this data, so nothing was written")]
        DataIdentical { path: FactPath },

        #[refusal(NoAuth, "the ACL does not allow the console to do this; nothing was done")]
        AclForbids,

        #[refusal(NoAuth, "the console needs READ permission on `{path}` to check that it has not changed, so nothing was done; {GET_ACCESS}")]
        ReadPermissionNeeded { path: FactPath },

        /// The plan would delete the znode without saving it.
        #[refusal(
            Changed,
            "the console's credentials for actions can read `{path}`, so nothing was done; reload it. If it still has no read access, give \
             the credentials for reading READ permission too"
        )]
        ReadableAgain { path: FactPath },

        #[refusal(
            Changed,
            "a child of `{parent}` was deleted after the plan was made, so the znode may be a new one, and nothing was done; try again, \
             or use `delete` in `zkCli.sh`"
        )]
        SiblingDeleted { parent: FactPath },

        #[refusal(
            NoAuth,
            "the console needs WRITE permission on `{path}` to make sure that it deletes the right znode; grant that permission, or \
             delete the znode with ZooKeeper's own client"
        )]
        WritePermissionNeeded { path: FactPath },

        #[refusal(
            NoAuth,
            "the new znode needs the ACL of `{path}`, but the console cannot read all of it, so nothing was done; give the console ADMIN \
             permission there"
        )]
        AclIncomplete { path: FactPath },

        #[refusal(DataTooLarge, "the transaction would be {bytes} bytes long, but ZooKeeper accepts at most {max_bytes}; nothing was done")]
        TransactionTooLarge { bytes: u64, max_bytes: u64 },

        #[refusal(DataTooLarge, "the item's path is too long; nothing was done")]
        OriginTooLong,

        #[refusal(
            Taken,
            "the item did not become available within {seconds} seconds, so nothing was done; try again, or stop the consumer first"
        )]
        ItemNeverFree { seconds: u64 },

        #[refusal(Changed, "the item or its queue has changed, so nothing was done; start the action again")]
        QueueChanged,

        /// `error` is the message from ZooKeeper or from its client library.
        #[refusal(*code, "{error}; nothing was done")]
        RequestFailed { code: RefusalCode, error: Verbatim },

        #[refusal(Unreachable, "the connection was lost before anything was changed; start the action again")]
        NotCommitted,

        /// The server closed the connection after a request that exceeded ZooKeeper's default size
        /// limit.
        #[refusal(
            DataTooLarge,
            "ZooKeeper closed the connection and changed nothing, probably because the data exceeds its `jute.maxbuffer`"
        )]
        LikelyTooLarge,

        #[refusal(Unreachable, "the connection was lost, and `{path}` still exists, so most likely nothing was done")]
        LikelyNotCommitted { path: FactPath },

        #[refusal(Unreachable, "the connection was lost before the ACL was replaced")]
        AclNotReplaced,

        #[refusal(Changed, "the connection was lost, and the znode has changed since, so the result is unknown")]
        AclOutcomeUnknown,
    }
}
