//! Why an execution stopped before its transaction, or why its transaction is known to be lost.

use crate::RefusalCode;
use crate::fact::{FactPath, Verbatim};

reasons!(
    #[code(ExecutionRefusalKind)]
    /// Why an execution stopped before its transaction, or why its transaction is known to be lost.
    pub enum ExecutionRefusal {
        AuditUnwritable => NoAudit,
        AuditDamaged { data_dir: Verbatim } => NoAudit,
        PermitForOtherPaths => Internal,
        IdentityMissing => Internal,
        ZnodeVanished => Changed,
        VersionOutdated => Changed,
        IdentityChanged { path: FactPath } => Changed,
        ParentRecreated { path: FactPath } => Changed,
        ParentBusy { path: FactPath } => Changed,
        AclOutdated { path: FactPath } => Changed,
        DataIdentical { path: FactPath } => SameData,
        AclForbids => NoAuth,
        ReadPermissionNeeded { path: FactPath } => NoAuth,
        WritePermissionNeeded { path: FactPath } => NoAuth,
        AclIncomplete { path: FactPath } => NoAuth,
        TransactionTooLarge { bytes: u64, max_bytes: u64 } => DataTooLarge,
        OriginTooLong => DataTooLarge,
        ItemNeverFree { seconds: u64 } => Taken,
        QueueChanged => Changed,
        /// `error` is ZooKeeper's, or that of its client.
        RequestFailed { code: RefusalCode, error: Verbatim } => *code,
        NotCommitted => Unreachable,
        /// The server closed the connection after a request above its default limit.
        LikelyTooLarge => DataTooLarge,
        LikelyNotCommitted { path: FactPath } => Unreachable,
        AclNotReplaced => Unreachable,
        AclOutcomeUnknown => Changed,
    }
);
