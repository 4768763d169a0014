//! Actions on any znode.

use serde::{Deserialize, Serialize};

use crate::access::redact::nothing_to_redact;
use crate::tree::znode::Target;
use crate::{AclEntry, Bytes, ZnodePath};

/// Create a znode. Its missing parents are created too, without data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The path of the new znode. If the znode is sequential, ZooKeeper appends a number.
    pub path: ZnodePath,
    #[serde(default)]
    pub data: Bytes,
    #[serde(default, skip_serializing_if = "CreateMode::is_persistent")]
    pub mode: CreateMode,
}

/// The type of a new znode. Ephemeral znodes are not supported, because they would be deleted when
/// the console's session ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CreateMode {
    /// The znode exists until it is deleted.
    #[default]
    Persistent,
    /// The znode is persistent, and has a sequence number at the end of its name.
    Sequential,
    /// ZooKeeper deletes the znode some time after its last child was deleted. From 3.10 on,
    /// ZooKeeper also deletes a container that gets no child within five minutes.
    Container,
    /// ZooKeeper deletes the znode if it has no children and its data has not changed for this many
    /// milliseconds. Servers allow this only with `extendedTypesEnabled`.
    Ttl(u64),
}

/// Replace the data of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetData {
    /// The znode, with the version that the operator has seen.
    #[serde(flatten)]
    pub target: Target,
    /// The complete new data.
    pub data: Bytes,
}

/// Replace the ACL of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetAcl {
    #[serde(flatten)]
    pub target: Target,
    /// The version of the ACL that the operator has seen.
    pub acl_version: i32,
    /// The new ACL. In a request, the scheme `password` with the id `user:password` stands for a
    /// `digest` entry, which the server computes.
    pub acl: Vec<AclEntry>,
}

impl CreateMode {
    /// The maximum time to live in milliseconds.
    pub const MAX_TTL_MS: u64 = 0xff_ffff_ffff;

    pub fn is_persistent(&self) -> bool {
        *self == Self::Persistent
    }

    pub(super) fn sequential() -> Self {
        Self::Sequential
    }

    pub(super) fn is_sequential(&self) -> bool {
        *self == Self::Sequential
    }
}

impl SetAcl {
    /// The maximum number of znodes in a subtree whose ACLs are replaced.
    pub const MAX_ZNODES: usize = 10_000;
}

impl SetData {
    /// The maximum size of the data in bytes.
    pub const MAX_DATA: usize = 16_000_000;
    /// The maximum size of the data, in bytes, for servers with default settings, which accept
    /// requests of 1,048,575 bytes. Larger data needs a raised `jute.maxbuffer`.
    pub const DEFAULT_MAX_DATA: usize = 1_000_000;
}

nothing_to_redact!(CreateMode);

#[cfg(test)]
mod tests {
    use crate::Action;

    #[test]
    fn znode_action_json_matches_contract() {
        for text in [
            r#"{"type":"create","path":"/app/config/x","data":"aGk="}"#,
            r#"{"type":"create","path":"/app/job-","data":"","mode":"sequential"}"#,
            r#"{"type":"create","path":"/app/cache","data":"","mode":{"ttl":60000}}"#,
            r#"{"type":"set_data","path":"/a","czxid":"7","version":3,"session":null,"data":"aGk="}"#,
            r#"{"type":"delete_tree","path":"/a","czxid":"7","version":3,"session":null}"#,
            r#"{"type":"set_acl","path":"/a","czxid":"7","version":3,"session":null,"acl_version":1,"acl":[{"scheme":"world","id":"anyone","permissions":31}]}"#,
        ] {
            let action: Action = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&action).unwrap(), text);
        }

        for wrong in [
            r#"{"type":"create","path":"/a","mode":"ephemeral"}"#,
            r#"{"type":"create","path":"a"}"#,
            r#"{"type":"set_data","path":"/a","czxid":"7","data":"aGk="}"#,
        ] {
            assert!(serde_json::from_str::<Action>(wrong).is_err(), "{wrong}");
        }
    }
}
