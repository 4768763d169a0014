//! Why ZooKeeper has refused a transaction.

use crate::RefusalCode;
use crate::fact::{FactPath, Verbatim};

reasons!(
    #[code(TransactionRefusalKind)]
    /// Why ZooKeeper has refused a transaction. A `path` is that of the write that failed.
    pub enum TransactionRefusal {
        TakenAtCommit { path: FactPath } => Taken,
        ExistsAtCommit { path: FactPath } => Exists,
        ChangedAtCommit { path: FactPath } => Changed,
        NewChildAtCommit { path: FactPath } => NotEmpty,
        WriteForbidden { path: FactPath } => NoAuth,
        SequenceExhausted { path: FactPath } => NotAllowed,
        TtlUnsupported => NotAllowed,
        ContainerUnsupported => NotAllowed,
        /// `error` is ZooKeeper's.
        WriteFailed { path: FactPath, code: RefusalCode, error: Verbatim } => *code,
    }
);
