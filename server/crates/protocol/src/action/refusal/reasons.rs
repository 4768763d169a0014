//! The reasons for refusals. Each is declared with its stable code and its sentence.
//!
//! A sentence starts in lower case and has no final full stop, so that it can follow a colon.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::{Refusal, RefusalCode};
use crate::access::redact::{Reader, Redact};
use crate::fact::{Fact, Wording};

/// Declares a group of reasons. Each variant needs `#[refusal(CODE, "sentence", arguments…)]`.
///
/// `CODE` is a [`RefusalCode`]. The rest becomes the variant's `#[sentence(…)]` in `worded_fact!`.
macro_rules! reasons {
    (
        #[code($kind:ident)]
        $(#[$meta:meta])*
        pub enum $name:ident {
            $(
                $(#[doc = $doc:tt])*
                #[refusal($code:expr, $($sentence:tt)+)]
                $variant:ident $({ $($field:ident: $type:ty),* $(,)? })?
            ),* $(,)?
        }
    ) => {
        $crate::fact::worded_fact! {
            #[code($kind)]
            $(#[$meta])*
            pub enum $name {
                $(
                    $(#[doc = $doc])*
                    #[sentence($($sentence)+)]
                    $variant $({ $($field: $type),* })?
                ),*
            }
        }

        impl $name {
            #[allow(unused_variables, reason = "few codes depend on a field")]
            pub fn refusal_code(&self) -> $crate::RefusalCode {
                use $crate::RefusalCode::*;
                match self { $(Self::$variant $({ $($field),* })? => $code),* }
            }
        }
    };
}

/// The advice for when an ACL denies the console access. In a sentence, this text follows a
/// semicolon.
const GET_ACCESS: &str = "give the console credentials that the ACL names, or use `zkCli.sh` with such credentials or as ZooKeeper's \
                          super user (`superDigest`)";

mod access;
mod acl;
mod batch;
mod cluster;
mod dead_letter;
mod execution;
mod file;
mod item;
mod lock;
mod operation;
mod origin;
mod read;
mod request;
mod restore;
mod sign_in;
mod stream;
mod transaction;
mod tree;
mod znode;

pub use access::{AccessRefusal, AccessRefusalKind};
pub use acl::{AclRefusal, AclRefusalKind};
pub use batch::{BatchRefusal, BatchRefusalKind};
pub use cluster::{ClusterRefusal, ClusterRefusalKind};
pub use dead_letter::{DeadLetterRefusal, DeadLetterRefusalKind};
pub use execution::{ExecutionRefusal, ExecutionRefusalKind};
pub use file::{FileDefect, FileRefusal, FileRefusalKind};
pub use item::{ItemRefusal, ItemRefusalKind};
pub use lock::{LockRefusal, LockRefusalKind, RefusedZnode};
pub use operation::{OperationRefusal, OperationRefusalKind};
pub use origin::{OriginRefusal, OriginRefusalKind};
pub use read::{ReadRefusal, ReadRefusalKind};
pub use request::{RequestRefusal, RequestRefusalKind};
pub use restore::{RestoreRefusal, RestoreRefusalKind};
pub use sign_in::{SignInRefusal, SignInRefusalKind};
pub use stream::{StreamRefusal, StreamRefusalKind};
pub use transaction::{TransactionRefusal, TransactionRefusalKind};
pub use tree::{TreeRefusal, TreeRefusalKind};
pub use znode::{TargetChange, ZnodeRefusal, ZnodeRefusalKind};

/// Declares [`Reason`], with one variant for each group of reasons.
macro_rules! reason_groups {
    ($($variant:ident($group:ident)),* $(,)?) => {
        /// The exact reason for a refusal. The names of the reasons are unique, so JSON does not
        /// name their group.
        ///
        /// Unstable: the names and fields of reasons may change with any version.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        #[cfg_attr(test, derive(schemars::JsonSchema), schemars(untagged, extend("x-unstable" = true)))]
        pub enum Reason { $($variant($group)),* }

        impl Fact for Reason {
            type Code = RefusalCode;

            fn code(&self) -> RefusalCode {
                match self { $(Self::$variant(reason) => reason.refusal_code()),* }
            }

            fn erased(&self) -> &dyn erased_serde::Serialize {
                match self { $(Self::$variant(reason) => reason.erased()),* }
            }

            fn from_json(json: &Value) -> serde_json::Result<Self> {
                $(if let Ok(reason) = $group::from_json(json) {
                    return Ok(Self::$variant(reason));
                })*
                Err(serde_json::Error::custom("unknown reason for a refusal"))
            }
        }

        impl Redact for Reason {
            fn redact(&mut self, reader: &dyn Reader) {
                match self { $(Self::$variant(reason) => reason.redact(reader)),* }
            }
        }

        impl Wording for Reason {
            fn sentence(&self) -> String {
                match self { $(Self::$variant(reason) => reason.sentence()),* }
            }
        }

        $(
            impl From<$group> for Refusal {
                fn from(reason: $group) -> Self {
                    Reason::$variant(reason).into()
                }
            }
        )*
    };
}

reason_groups!(
    Lock(LockRefusal),
    Item(ItemRefusal),
    DeadLetter(DeadLetterRefusal),
    Znode(ZnodeRefusal),
    Acl(AclRefusal),
    Batch(BatchRefusal),
    Request(RequestRefusal),
    Cluster(ClusterRefusal),
    Stream(StreamRefusal),
    Read(ReadRefusal),
    File(FileRefusal),
    Origin(OriginRefusal),
    SignIn(SignInRefusal),
    Access(AccessRefusal),
    Operation(OperationRefusal),
    Restore(RestoreRefusal),
    Tree(TreeRefusal),
    Execution(ExecutionRefusal),
    Transaction(TransactionRefusal)
);

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.erased().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Reason {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_json(&Value::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}
