//! The payload of a log record, decoded without allocating. The layouts are those of
//! `zookeeper.jute` in ZooKeeper 3.9.5.

use std::iter;

use zooscope_protocol::{AclEntry, SessionId, Timestamp, Zxid};

use crate::jute::Jute;

/// ZooKeeper's `ZooDefs.OpCode`.
mod code {
    pub(super) const CLOSE_SESSION: i32 = -11;
    pub(super) const CREATE_SESSION: i32 = -10;
    pub(super) const ERROR: i32 = -1;
    pub(super) const CREATE: i32 = 1;
    pub(super) const DELETE: i32 = 2;
    pub(super) const SET_DATA: i32 = 5;
    pub(super) const SET_ACL: i32 = 7;
    pub(super) const CHECK: i32 = 13;
    pub(super) const MULTI: i32 = 14;
    pub(super) const CREATE2: i32 = 15;
    pub(super) const RECONFIG: i32 = 16;
    pub(super) const CREATE_CONTAINER: i32 = 19;
    pub(super) const DELETE_CONTAINER: i32 = 20;
    pub(super) const CREATE_TTL: i32 = 21;
}

/// The only digest algorithm of ZooKeeper 3.6 to 3.9.
pub(crate) const DIGEST_VERSION: i32 = 2;
const DIGEST_BYTES: usize = 12;

/// One logged write, failed write, or start or end of a session. It borrows from the reader's
/// buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transaction<'a> {
    pub zxid: Zxid,
    /// The time by the leader's wall clock, which can go back.
    pub time: Timestamp,
    /// The session that made the request, or 0 if the server acted by itself.
    pub session: SessionId,
    /// The client's number for its request. 0 in the `CloseSession` of a session that expired.
    pub cxid: i32,
    pub operation: Operation<'a>,
    /// The digest of the tree after this transaction. It is absent before ZooKeeper 3.6, and for
    /// failed writes.
    pub digest: Option<u64>,
    pub place: Place,
}

/// Where a record is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// An index into [`crate::DirectoryListing::logs`].
    pub file: u32,
    /// The byte offset of the record in that file.
    pub offset: u64,
}

/// The operation of a transaction, or of one part of a multi. Paths are only checked to start with
/// `/`. Null data is represented as empty data with `is_null` set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation<'a> {
    Create {
        path: &'a str,
        data: &'a [u8],
        is_null: bool,
        acl: Acl<'a>,
        mode: CreateMode,
        /// The number of children ever created in the parent, including this one. ZooKeeper 3.3 did
        /// not log it.
        parent_creates: Option<i32>,
    },
    Delete {
        path: &'a str,
        /// Whether the server removed the znode by itself, as an empty container or an expired TTL
        /// znode.
        by_server: bool,
    },
    /// Replaces a znode's data. A reconfiguration also appears as this, on `/zookeeper/config`.
    /// `version` is the new version.
    SetData {
        path: &'a str,
        data: &'a [u8],
        is_null: bool,
        version: i32,
    },
    /// Replaces a znode's ACL. `version` is the new `aversion`.
    SetAcl {
        path: &'a str,
        acl: Acl<'a>,
        version: i32,
    },
    Check {
        path: &'a str,
        version: i32,
    },
    Multi(Parts<'a>),
    /// A failed write, with its `KeeperException.Code`. ZooKeeper does not log its path.
    Error {
        code: i32,
    },
    CreateSession {
        timeout_ms: i32,
    },
    /// Ends a session. The list of its ephemeral znodes is always empty before ZooKeeper 3.6, and
    /// with `closeSessionTxn.enabled=false`.
    CloseSession {
        ephemerals: Paths<'a>,
    },
}

/// The type of a new znode, which determines when ZooKeeper deletes it automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CreateMode {
    Persistent,
    Ephemeral,
    Container,
    Ttl { millis: i64 },
}

/// An encoded access control list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Acl<'a>(&'a [u8]);

/// The encoded operations of a multi. None of them is a multi.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parts<'a>(&'a [u8]);

/// An encoded list of znode paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Paths<'a>(&'a [u8]);

impl<'a> Transaction<'a> {
    /// `None` if the payload is malformed or of an unknown type.
    pub(crate) fn decode(payload: &'a [u8], place: Place) -> Option<Self> {
        let mut input = Jute(payload);
        let session = SessionId(input.i64()?);
        let cxid = input.i32()?;
        let zxid = Zxid(input.i64().filter(|&zxid| zxid >= 0)?);
        let time = Timestamp(input.i64()?);

        let operation = match input.i32()? {
            code::MULTI => Operation::Multi(Parts(input.list(decode_part)?)),
            code::CREATE_SESSION => Operation::CreateSession {
                timeout_ms: input.i32()?,
            },
            code::CLOSE_SESSION => {
                // The list of paths is optional, and may be followed by a digest. A digest begins
                // with its version, 2, so it looks like the start of a list of two paths. The
                // length tells them apart, because two paths would need more bytes than a digest
                // has.
                let has_list = !input.0.is_empty() && decode_digest(input).is_none();
                let paths = if has_list {
                    input.list(Jute::path)?
                } else {
                    &[]
                };
                Operation::CloseSession {
                    ephemerals: Paths(paths),
                }
            }
            code => decode_write(code, &mut input)?,
        };

        let digest = decode_digest(input);
        Some(Self {
            zxid,
            time,
            session,
            cxid,
            operation,
            digest,
            place,
        })
    }

    /// The operations of a multi, or else the one operation.
    pub fn parts(&self) -> impl Iterator<Item = Operation<'a>> + use<'a> {
        let (single, parts) = match self.operation {
            Operation::Multi(parts) => (None, parts),
            operation => (Some(operation), Parts(&[])),
        };
        single.into_iter().chain(parts.iter())
    }

    /// Returns the `KeeperException.Code` if this write or multi failed. Nothing was applied in
    /// that case, although the record of a multi still contains the parts before the failed one.
    pub fn error(&self) -> Option<i32> {
        let codes = self.parts().filter_map(|part| match part {
            Operation::Error { code } => Some(code),
            _ => None,
        });

        // Code 0 marks a part that was rolled back because of another.
        codes.reduce(|first, next| if first == 0 { next } else { first })
    }
}

impl<'a> Operation<'a> {
    /// Returns the path of the affected znode, or `None` for a multi, a failed write, or the start
    /// or end of a session.
    pub fn path(&self) -> Option<&'a str> {
        match *self {
            Self::Create { path, .. }
            | Self::Delete { path, .. }
            | Self::SetData { path, .. }
            | Self::SetAcl { path, .. }
            | Self::Check { path, .. } => Some(path),
            Self::Multi(_)
            | Self::Error { .. }
            | Self::CreateSession { .. }
            | Self::CloseSession { .. } => None,
        }
    }
}

impl<'a> Acl<'a> {
    /// Decodes the entries of the ACL, including their password hashes.
    pub fn entries(&self) -> Vec<AclEntry> {
        let mut input = Jute(self.0);
        iter::from_fn(|| decode_acl_entry(&mut input))
            .map(|(permissions, scheme, id)| acl_entry(permissions, scheme, id))
            .collect()
    }

    /// Returns the encoded ACL. Two ACLs with equal bytes have equal entries.
    pub fn as_bytes(&self) -> &'a [u8] {
        self.0
    }
}

impl<'a> Parts<'a> {
    /// Returns the operations in the order of the request.
    pub fn iter(&self) -> impl Iterator<Item = Operation<'a>> + use<'a> {
        let mut input = Jute(self.0);
        iter::from_fn(move || decode_part(&mut input))
    }
}

impl<'a> Paths<'a> {
    /// Returns the paths in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut input = Jute(self.0);
        iter::from_fn(move || input.path())
    }
}

pub(crate) fn acl_entry(permissions: i32, scheme: &[u8], id: &[u8]) -> AclEntry {
    AclEntry {
        scheme: String::from_utf8_lossy(scheme).into_owned(),
        id: String::from_utf8_lossy(id).into_owned(),
        permissions: permissions.cast_unsigned(),
    }
}

fn decode_acl_entry<'a>(input: &mut Jute<'a>) -> Option<(i32, &'a [u8], &'a [u8])> {
    Some((input.i32()?, input.buffer()?, input.buffer()?))
}

fn decode_digest(mut rest: Jute<'_>) -> Option<u64> {
    if rest.0.len() != DIGEST_BYTES || rest.i32()? != DIGEST_VERSION {
        return None;
    }
    rest.i64().map(i64::cast_unsigned)
}

fn decode_part<'a>(input: &mut Jute<'a>) -> Option<Operation<'a>> {
    let code = input.i32()?;
    decode_write(code, &mut Jute(input.buffer()?))
}

fn decode_write<'a>(code: i32, input: &mut Jute<'a>) -> Option<Operation<'a>> {
    if code == code::ERROR {
        return Some(Operation::Error { code: input.i32()? });
    }

    let path = input.path()?;
    Some(match code {
        code::CREATE | code::CREATE2 | code::CREATE_CONTAINER | code::CREATE_TTL => {
            decode_create(code, path, input)?
        }
        code::DELETE => Operation::Delete {
            path,
            by_server: false,
        },
        code::DELETE_CONTAINER => Operation::Delete {
            path,
            by_server: true,
        },
        code::SET_DATA | code::RECONFIG => {
            let (data, is_null) = input.data()?;
            Operation::SetData {
                path,
                data,
                is_null,
                version: input.i32()?,
            }
        }
        code::SET_ACL => Operation::SetAcl {
            path,
            acl: Acl(input.list(decode_acl_entry)?),
            version: input.i32()?,
        },
        code::CHECK => Operation::Check {
            path,
            version: input.i32()?,
        },
        _ => return None,
    })
}

fn decode_create<'a>(code: i32, path: &'a str, input: &mut Jute<'a>) -> Option<Operation<'a>> {
    let (data, is_null) = input.data()?;
    let acl = Acl(input.list(decode_acl_entry)?);
    let is_ephemeral = matches!(code, code::CREATE | code::CREATE2) && input.bool()?;
    let is_old_record = code == code::CREATE && input.0.is_empty();
    let parent_creates = if is_old_record {
        None
    } else {
        Some(input.i32()?).filter(|count| *count != -1)
    };

    let mode = match code {
        code::CREATE_CONTAINER => CreateMode::Container,
        code::CREATE_TTL => CreateMode::Ttl {
            millis: input.i64()?,
        },
        _ if is_ephemeral => CreateMode::Ephemeral,
        _ => CreateMode::Persistent,
    };
    Some(Operation::Create {
        path,
        data,
        is_null,
        acl,
        mode,
        parent_creates,
    })
}
