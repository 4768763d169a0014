//! A ZooKeeper in memory, as the console's session sees it. It follows `PrepRequestProcessor` of
//! 3.9, with `enforceQuota`.

use std::collections::BTreeMap;
use std::sync::Arc;

use zooscope_changes::{ADMIN, Acl, Answer, CREATE, DELETE, READ, WRITE};
use zooscope_model::{Coverage, Record, Tree};
use zooscope_protocol::finding::directories::QuotaUnit;
use zooscope_protocol::{AclEntry, Stat, ZnodePath, Zxid};

/// The console's id in the scheme `digest`.
pub(crate) const CONSOLE: &str = "console:YSBoYXNo";
/// A scheme that only some servers know.
pub(crate) const CUSTOM_SCHEME: &str = "sasl";
pub(crate) const ALL: u32 = READ | WRITE | CREATE | DELETE | ADMIN;

/// The data of a znode, or `None` for null data.
pub(crate) type Bytes = Option<Arc<[u8]>>;

#[derive(Debug, Clone)]
pub(crate) struct Ensemble {
    pub(crate) znodes: BTreeMap<ZnodePath, Stored>,
    pub(crate) quota: Option<Quota>,
    pub(crate) knows_custom_scheme: bool,
    zxid: i64,
}

#[derive(Debug, Clone)]
pub(crate) struct Stored {
    pub(crate) data: Bytes,
    pub(crate) acl: Acl,
    pub(crate) stat: Stat,
}

#[derive(Debug, Clone)]
pub(crate) struct Quota {
    pub(crate) top: ZnodePath,
    pub(crate) unit: QuotaUnit,
    pub(crate) limit: u64,
}

/// A write request. The `i32` fields are the expected versions.
#[derive(Debug, Clone)]
pub(crate) enum Write {
    Create(ZnodePath, Bytes, Acl),
    SetData(ZnodePath, i32, Bytes),
    SetAcl(ZnodePath, i32, Acl),
    Delete(ZnodePath, i32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Error {
    NoNode,
    NodeExists,
    NoAuth,
    BadVersion,
    NotEmpty,
    NoChildrenForEphemerals,
    InvalidAcl,
    QuotaExceeded,
}

impl Ensemble {
    /// Creates an ensemble that has only the root znode, with an open ACL.
    pub(crate) fn new() -> Self {
        let root = Stored {
            data: Some(Arc::default()),
            acl: open_acl(),
            stat: Stat::default(),
        };

        Self {
            znodes: BTreeMap::from([(ZnodePath::root(), root)]),
            quota: None,
            knows_custom_scheme: false,
            zxid: 0,
        }
    }

    /// Applies all writes or none. The error has the index of the first write that is refused.
    pub(crate) fn commit(&mut self, writes: &[Write]) -> Result<(), (usize, Error)> {
        // ZooKeeper updates the usage of a quota only after the transaction, so no write sees the
        // effect of the ones before it.
        let used = self.quota_usage();

        let mut next = self.clone();
        for (index, write) in writes.iter().enumerate() {
            next.check(write, used).map_err(|error| (index, error))?;
            next.apply(write.clone());
        }

        *self = next;
        Ok(())
    }

    fn check(&self, write: &Write, used: u64) -> Result<(), Error> {
        let parent = |path: &ZnodePath| path.parent().unwrap();

        match write {
            Write::Create(path, data, acl) => {
                require(self.unknown_scheme(acl).is_none(), Error::InvalidAcl)?;
                let parent = self.permitted(&parent(path), CREATE)?;
                require(!self.znodes.contains_key(path), Error::NodeExists)?;
                require(
                    parent.stat.owner().is_none(),
                    Error::NoChildrenForEphemerals,
                )?;
                self.check_quota(path, used, 1, length(data))
            }
            Write::SetData(path, version, data) => {
                let stat = self.permitted(path, WRITE)?.stat;
                self.check_quota(path, used, 0, length(data) - stat.data_length)?;
                require(stat.version == *version, Error::BadVersion)
            }
            Write::SetAcl(path, version, acl) => {
                require(self.unknown_scheme(acl).is_none(), Error::InvalidAcl)?;
                let stat = self.permitted(path, ADMIN)?.stat;
                require(stat.aversion == *version, Error::BadVersion)
            }
            Write::Delete(path, version) => {
                self.permitted(&parent(path), DELETE)?;
                let stat = self.znodes.get(path).ok_or(Error::NoNode)?.stat;
                require(stat.version == *version, Error::BadVersion)?;
                require(stat.num_children == 0, Error::NotEmpty)
            }
        }
    }

    fn permitted(&self, path: &ZnodePath, permission: u32) -> Result<&Stored, Error> {
        let znode = self.znodes.get(path).ok_or(Error::NoNode)?;
        require(grants(&znode.acl, permission), Error::NoAuth)?;
        Ok(znode)
    }

    /// Even a write that shrinks a subtree is refused if the subtree stays above its limit.
    fn check_quota(
        &self,
        path: &ZnodePath,
        used: u64,
        znodes: i32,
        bytes: i32,
    ) -> Result<(), Error> {
        let Some(quota) = &self.quota else {
            return Ok(());
        };

        let growth = match quota.unit {
            QuotaUnit::Znodes => znodes,
            QuotaUnit::Bytes => bytes,
        };
        let is_counted = growth != 0 && path.is_within(&quota.top);
        let fits = used.saturating_add_signed(growth.into()) <= quota.limit;
        require(!is_counted || fits, Error::QuotaExceeded)
    }

    /// Writes without any check, like a super user.
    pub(crate) fn apply(&mut self, write: Write) {
        self.zxid += 1;
        let zxid = Zxid(self.zxid);

        match write {
            Write::Create(path, data, acl) => {
                let stat = Stat {
                    czxid: zxid,
                    mzxid: zxid,
                    pzxid: zxid,
                    data_length: length(&data),
                    ..Stat::default()
                };
                self.count_child(&path, 1);
                self.znodes.insert(path, Stored { data, acl, stat });
            }
            Write::SetData(path, _, data) => {
                let znode = self.znodes.get_mut(&path).unwrap();
                znode.stat.version += 1;
                znode.stat.mzxid = zxid;
                znode.stat.data_length = length(&data);
                znode.data = data;
            }
            Write::SetAcl(path, _, acl) => {
                let znode = self.znodes.get_mut(&path).unwrap();
                znode.stat.aversion += 1;
                znode.acl = acl;
            }
            Write::Delete(path, _) => {
                self.count_child(&path, -1);
                self.znodes.remove(&path);
            }
        }
    }

    fn count_child(&mut self, child: &ZnodePath, difference: i32) {
        let parent = self.znodes.get_mut(&child.parent().unwrap()).unwrap();
        parent.stat.cversion += 1;
        parent.stat.num_children += difference;
        parent.stat.pzxid = Zxid(self.zxid);
    }

    pub(crate) fn data(&self, path: &ZnodePath) -> Answer<Bytes> {
        self.read(path, READ, |znode| znode.data.clone())
    }

    /// Reads an ACL. If the console lacks the ADMIN permission, each password hash is replaced by
    /// `x`.
    pub(crate) fn acl(&self, path: &ZnodePath) -> Answer<Acl> {
        let without_hash = |entry: &AclEntry| match entry.id.split_once(':') {
            Some((user, _)) => acl_entry(&entry.scheme, &format!("{user}:x"), entry.permissions),
            None => entry.clone(),
        };

        self.read(path, READ | ADMIN, |znode| {
            match grants(&znode.acl, ADMIN) {
                true => znode.acl.clone(),
                false => znode.acl.iter().map(without_hash).collect(),
            }
        })
    }

    fn read<T>(&self, path: &ZnodePath, permission: u32, part: impl Fn(&Stored) -> T) -> Answer<T> {
        match self.permitted(path, permission) {
            Ok(znode) => Answer::Found(part(znode), znode.stat),
            Err(Error::NoNode) => Answer::Missing,
            Err(_) => Answer::Forbidden,
        }
    }

    pub(crate) fn unknown_scheme<'a>(&self, acl: &'a [AclEntry]) -> Option<&'a str> {
        let mut schemes = acl.iter().map(|entry| entry.scheme.as_str());
        schemes.find(|scheme| *scheme == CUSTOM_SCHEME && !self.knows_custom_scheme)
    }

    /// Parents come before their children.
    pub(crate) fn subtree<'a>(
        &'a self,
        top: &'a ZnodePath,
    ) -> impl Iterator<Item = (&'a ZnodePath, &'a Stored)> {
        self.znodes.iter().filter(|(path, _)| path.is_within(top))
    }

    /// Returns the usage of the quota, or 0 if there is no quota.
    pub(crate) fn quota_usage(&self) -> u64 {
        let Some(quota) = &self.quota else { return 0 };

        let size = |(_, znode): (_, &Stored)| match quota.unit {
            QuotaUnit::Znodes => 1,
            QuotaUnit::Bytes => znode.stat.data_length as u64,
        };
        self.subtree(&quota.top).map(size).sum()
    }

    /// The tree as the mirror has it: without the data and the children of unreadable znodes.
    pub(crate) fn mirrored(&self) -> Tree {
        let mut tree = Tree::default();
        for (path, znode) in &self.znodes {
            let is_listable = |parent| tree.get(&parent).is_some_and(|parent| parent.readable());
            if !path.parent().is_none_or(is_listable) {
                continue;
            }

            let readable = grants(&znode.acl, READ);
            let data = match readable {
                true => znode.data.clone(),
                false => Some(Arc::default()),
            };
            let record = Record {
                stat: znode.stat,
                is_null: data.is_none(),
                data: data.unwrap_or_default(),
                readable,
                coverage: Coverage::Full,
            };
            tree.put(path, record);
        }
        tree
    }
}

impl Write {
    pub(crate) fn path(&self) -> &ZnodePath {
        let (Self::Create(path, ..)
        | Self::SetData(path, ..)
        | Self::SetAcl(path, ..)
        | Self::Delete(path, _)) = self;
        path
    }
}

/// Whether an ACL grants the console one of these permissions.
pub(crate) fn grants(acl: &[AclEntry], permissions: u32) -> bool {
    let names_console = |entry: &AclEntry| entry.scheme == "world" || entry.id == CONSOLE;
    acl.iter()
        .any(|entry| names_console(entry) && entry.permissions & permissions != 0)
}

pub(crate) fn open_acl() -> Acl {
    Arc::new([acl_entry("world", "anyone", ALL)])
}

pub(crate) fn acl_entry(scheme: &str, id: &str, permissions: u32) -> AclEntry {
    AclEntry {
        scheme: scheme.to_owned(),
        id: id.to_owned(),
        permissions,
    }
}

fn length(data: &Bytes) -> i32 {
    data.as_ref().map_or(0, |data| data.len() as i32)
}

fn require(condition: bool, error: Error) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(error) }
}
