//! Why ZooKeeper has refused a transaction.

use crate::RefusalCode;
use crate::fact::{FactPath, Verbatim};

reasons! {
    #[code(TransactionRefusalKind)]
    /// Why ZooKeeper has refused a transaction. A `path` field names the znode whose write failed.
    pub enum TransactionRefusal {
        #[refusal(Taken, "a consumer has taken the item (`{path}` exists); nothing was done")]
        TakenAtCommit { path: FactPath },

        #[refusal(Exists, "`{path}` already exists; nothing was done")]
        ExistsAtCommit { path: FactPath },

        #[refusal(Changed, "`{path}` changed at the last moment; nothing was done")]
        ChangedAtCommit { path: FactPath },

        #[refusal(NotEmpty, "`{path}` has a new child; nothing was done")]
        NewChildAtCommit { path: FactPath },

        #[refusal(NoAuth, "the ACL does not allow the console to write to `{path}`; nothing was done")]
        WriteForbidden { path: FactPath },

        #[refusal(
            NotAllowed,
            "ZooKeeper has run out of sequence numbers for `{path}` after 2,147,483,647 children, so nothing was done; delete and \
             recreate the directory while nobody is using it"
        )]
        SequenceExhausted { path: FactPath },

        #[refusal(
            NotAllowed,
            "a TTL needs ZooKeeper 3.5 or newer, with `extendedTypesEnabled=true` in its configuration; nothing was done"
        )]
        TtlUnsupported,

        #[refusal(NotAllowed, "containers need ZooKeeper 3.5 or newer; nothing was done")]
        ContainerUnsupported,

        /// `error` is the message from ZooKeeper.
        #[refusal(*code, "`{path}`: {error}; nothing was done")]
        WriteFailed { path: FactPath, code: RefusalCode, error: Verbatim },
    }
}
