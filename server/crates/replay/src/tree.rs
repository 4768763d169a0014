//! Every version of every znode. The replay writes at the newest position, and a [`State`] reads at any.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;

use zooscope_protocol::{AclEntry, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use crate::{CreateMode, Snapshot, StoredStat};

/// The stored owners of containers and TTL znodes, from ZooKeeper's `EphemeralType`.
const CONTAINER_OWNER: i64 = i64::MIN;
const TTL_OWNER: i64 = -1 << 56;
const TTL_MASK: i64 = (1 << 40) - 1;

/// The state after one step of a history. Positions are consecutive numbers from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Position(pub usize);

/// The tree and the sessions at one position. It is only as reliable as the certainty of that position.
#[derive(Debug, Clone, Copy)]
pub struct State<'a> {
    pub(crate) tree: &'a VersionedTree,
    pub(crate) position: Position,
}

/// A znode at one position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Znode<'a> {
    pub path: &'a ZnodePath,
    pub data: &'a [u8],
    /// Clients distinguish null from empty data. `data` is empty then.
    pub is_null: bool,
    /// `None` while a fuzzy snapshot names an ACL that its table lacks. It includes password hashes.
    pub acl: Option<&'a [AclEntry]>,
    /// As clients see it, which differs from the stored one in `cversion` and the owner.
    pub stat: Stat,
    pub mode: CreateMode,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PathId(usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AclId(u32);

/// A range of [`VersionedTree::bytes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DataSpan {
    start: usize,
    end: usize,
    is_null: bool,
}

/// The part of a znode that does not change with its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Content {
    pub(crate) data: DataSpan,
    pub(crate) acl: Option<AclId>,
    pub(crate) czxid: Zxid,
    pub(crate) mzxid: Zxid,
    pub(crate) ctime: Timestamp,
    pub(crate) mtime: Timestamp,
    pub(crate) version: i32,
    pub(crate) aversion: i32,
    pub(crate) owner: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ChildStat {
    /// The stored `cversion`.
    creates: i32,
    count: i32,
    pzxid: Zxid,
}

/// The values of something over time. `None` means absent.
struct Versions<T>(Vec<(Position, Option<T>)>);

struct PathEntry {
    path: ZnodePath,
    /// Known from the first time that the znode exists.
    parent: Option<PathId>,
    /// All that have ever existed.
    children: Vec<PathId>,
    content: Versions<Content>,
    /// Absent for a znode that never had a child.
    child_stat: Versions<ChildStat>,
    /// The CRC of the newest path and data, so that a change of children does not read the data again.
    data_crc: u32,
    /// The newest share of the tree's digest.
    digest: u32,
}

#[derive(Default)]
pub(crate) struct VersionedTree {
    ids: HashMap<ZnodePath, PathId>,
    entries: Vec<PathEntry>,
    bytes: Vec<u8>,
    acls: Vec<Vec<AclEntry>>,
    acl_ids: HashMap<Vec<AclEntry>, AclId>,
    timeouts: BTreeMap<SessionId, Versions<i32>>,
    /// The newest ephemeral znodes.
    ephemerals: BTreeSet<(SessionId, PathId)>,
    digest: u64,
    /// The position of all writes.
    now: Position,
}

impl<T> Default for Versions<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Copy + PartialEq> Versions<T> {
    fn newest(&self) -> Option<T> {
        self.0.last()?.1
    }

    fn until(&self, position: Position) -> &[(Position, Option<T>)] {
        &self.0[..self.0.partition_point(|(since, _)| *since <= position)]
    }

    fn at(&self, position: Position) -> Option<T> {
        self.until(position).last()?.1
    }

    fn set(&mut self, now: Position, value: Option<T>) {
        self.0.pop_if(|(since, _)| *since == now);
        if self.newest() == value {
            return;
        }

        // Most znodes are only created and deleted.
        if self.0.len() < 2 {
            self.0.reserve_exact(1);
        }
        self.0.push((now, value));
    }
}

impl Content {
    pub(crate) fn stored_owner(mode: CreateMode, session: SessionId) -> i64 {
        match mode {
            CreateMode::Persistent => 0,
            CreateMode::Ephemeral => session.0,
            CreateMode::Container => CONTAINER_OWNER,
            CreateMode::Ttl { millis } => TTL_OWNER | (millis & TTL_MASK),
        }
    }

    fn mode(&self) -> CreateMode {
        match self.owner {
            0 => CreateMode::Persistent,
            CONTAINER_OWNER => CreateMode::Container,
            owner if owner & !TTL_MASK == TTL_OWNER => CreateMode::Ttl {
                millis: owner & TTL_MASK,
            },
            _ => CreateMode::Ephemeral,
        }
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        matches!(self.mode(), CreateMode::Ephemeral).then_some(SessionId(self.owner))
    }

    fn childless(&self) -> ChildStat {
        ChildStat {
            creates: 0,
            count: 0,
            pzxid: self.czxid,
        }
    }
}

impl PathEntry {
    fn newest_child_stat(&self) -> Option<ChildStat> {
        let content = self.content.newest()?;
        Some(self.child_stat.newest().unwrap_or(content.childless()))
    }

    /// Follows ZooKeeper's `DigestCalculator`.
    fn compute_digest(&self) -> Option<u32> {
        let content = self.content.newest()?;
        let children = self.newest_child_stat()?;
        if is_unlogged(&self.path) {
            return None;
        }

        let mut stat = [0; 60];
        stat[..8].copy_from_slice(&content.czxid.0.to_be_bytes());
        stat[8..16].copy_from_slice(&content.mzxid.0.to_be_bytes());
        stat[16..24].copy_from_slice(&children.pzxid.0.to_be_bytes());
        stat[24..32].copy_from_slice(&content.ctime.0.to_be_bytes());
        stat[32..40].copy_from_slice(&content.mtime.0.to_be_bytes());
        stat[40..44].copy_from_slice(&content.version.to_be_bytes());
        stat[44..48].copy_from_slice(&children.creates.to_be_bytes());
        stat[48..52].copy_from_slice(&content.aversion.to_be_bytes());
        stat[52..].copy_from_slice(&content.owner.to_be_bytes());

        let mut crc = crc32fast::Hasher::new_with_initial(self.data_crc);
        crc.update(&stat);
        Some(crc.finalize())
    }
}

/// Whether servers change this znode without a log record.
pub(crate) fn is_unlogged(path: &ZnodePath) -> bool {
    path.as_str().starts_with("/zookeeper/")
}

impl VersionedTree {
    pub(crate) fn advance(&mut self, now: Position) {
        self.now = now;
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn id(&self, path: &ZnodePath) -> Option<PathId> {
        self.ids.get(path).copied()
    }

    pub(crate) fn path(&self, id: PathId) -> &ZnodePath {
        &self.entries[id.0].path
    }

    pub(crate) fn data(&self, span: DataSpan) -> &[u8] {
        &self.bytes[span.start..span.end]
    }

    pub(crate) fn newest(&self, id: PathId) -> Option<Content> {
        self.entries[id.0].content.newest()
    }

    pub(crate) fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = PathId> {
        let range = (session, PathId(0))..=(session, PathId(usize::MAX));
        self.ephemerals.range(range).map(|(_, id)| *id)
    }

    pub(crate) fn intern_path(&mut self, path: ZnodePath) -> PathId {
        *self.ids.entry(path).or_insert_with_key(|path| {
            self.entries.push(PathEntry {
                path: path.clone(),
                parent: None,
                children: Vec::new(),
                content: Versions::default(),
                child_stat: Versions::default(),
                data_crc: 0,
                digest: 0,
            });
            PathId(self.entries.len() - 1)
        })
    }

    pub(crate) fn intern_acl(&mut self, acl: Vec<AclEntry>) -> AclId {
        *self.acl_ids.entry(acl).or_insert_with_key(|acl| {
            self.acls.push(acl.clone());
            AclId((self.acls.len() - 1) as u32)
        })
    }

    pub(crate) fn store(&mut self, data: &[u8], is_null: bool) -> DataSpan {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(data);
        DataSpan {
            start,
            end: self.bytes.len(),
            is_null,
        }
    }

    pub(crate) fn set_timeout(&mut self, session: SessionId, timeout_ms: Option<i32>) {
        let versions = self.timeouts.entry(session).or_default();
        versions.set(self.now, timeout_ms);
    }

    /// Sets the content, and leaves the parent and the children as they are.
    pub(crate) fn set_content(&mut self, id: PathId, content: Option<Content>) {
        let entry = &mut self.entries[id.0];
        let old_owner = entry.content.newest().and_then(|old| old.session());
        let new_owner = content.and_then(|new| new.session());
        if old_owner != new_owner {
            if let Some(session) = old_owner {
                self.ephemerals.remove(&(session, id));
            }
            self.ephemerals.extend(new_owner.map(|owner| (owner, id)));
        }

        if let Some(Content { data, .. }) = content {
            let mut crc = crc32fast::Hasher::new();
            if !entry.path.is_root() {
                crc.update(entry.path.as_str().as_bytes());
            }
            crc.update(&self.bytes[data.start..data.end]);
            entry.data_crc = crc.finalize();
        } else {
            entry.child_stat.set(self.now, None);
        }

        entry.content.set(self.now, content);
        self.update_digest(id);
    }

    /// Returns false if the parent is missing. After a fuzzy snapshot the znode can exist, and its parent can be ahead.
    pub(crate) fn create(&mut self, id: PathId, content: Content, parent_creates: i32) -> bool {
        let Some((parent, mut siblings)) = self.parent(id) else {
            return false;
        };
        self.link(id, parent);

        // Records of ZooKeeper 3.3 have no count.
        let creates = match parent_creates {
            -1 => siblings.creates.wrapping_add(1),
            creates => creates,
        };
        if creates > siblings.creates {
            siblings.creates = creates;
            siblings.pzxid = content.czxid;
        }

        match self.entries[id.0].newest_child_stat() {
            Some(ChildStat { count, .. }) => self.set_child_stat(
                id,
                ChildStat {
                    count,
                    ..content.childless()
                },
            ),
            None => siblings.count += 1,
        }
        self.set_child_stat(parent, siblings);
        self.set_content(id, Some(content));
        true
    }

    /// Removes the whole subtree: children can only come from a fuzzy snapshot, and later records create them again.
    pub(crate) fn delete(&mut self, id: PathId, zxid: Zxid) {
        let Some((parent, mut siblings)) = self.parent(id) else {
            return;
        };

        siblings.pzxid = siblings.pzxid.max(zxid);
        siblings.count -= i32::from(self.newest(id).is_some());
        self.set_child_stat(parent, siblings);

        let mut pending = Vec::new();
        let mut next = Some(id);
        while let Some(id) = next {
            let entry = &self.entries[id.0];
            if entry.newest_child_stat().is_some_and(|stat| stat.count > 0) {
                pending.extend(&entry.children);
            }
            self.set_content(id, None);
            next = pending.pop();
        }
    }

    /// Creates the znodes with which a new server starts. `/zookeeper/config` exists since 3.5.
    pub(crate) fn start_empty(&mut self, has_config: bool) {
        let open = AclEntry {
            scheme: "world".to_owned(),
            id: "anyone".to_owned(),
            permissions: 31,
        };
        let content = Content {
            acl: Some(self.intern_acl(vec![open])),
            ..Content::default()
        };

        let paths = ["/", "/zookeeper", "/zookeeper/quota"]
            .into_iter()
            .chain(has_config.then_some("/zookeeper/config"));
        for path in paths.flat_map(ZnodePath::parse) {
            let id = self.intern_path(path);
            self.restore(id, content, &StoredStat::default());
        }
    }

    /// Replaces all znodes and sessions. Those that stay the same take no more memory.
    pub(crate) fn replace(&mut self, snapshot: &Snapshot) {
        let old_data: Vec<_> = (0..self.entries.len())
            .map(|index| {
                let old = self.newest(PathId(index))?;
                self.set_content(PathId(index), None);
                Some(old.data)
            })
            .collect();

        for versions in self.timeouts.values_mut() {
            versions.set(self.now, None);
        }
        for (session, timeout_ms) in &snapshot.sessions {
            self.set_timeout(*session, Some(*timeout_ms));
        }

        let acls: HashMap<_, _> = snapshot
            .acls
            .iter()
            .map(|(key, acl)| (*key, self.intern_acl(acl.clone())))
            .collect();

        for znode in &snapshot.znodes {
            let id = self.intern_path(znode.path.clone());
            let old = old_data.get(id.0).copied().flatten();
            let same =
                old.filter(|old| old.is_null == znode.is_null && self.data(*old) == &*znode.data);
            let content = Content {
                data: same.unwrap_or_else(|| self.store(&znode.data, znode.is_null)),
                acl: acls.get(&znode.acl).copied(),
                czxid: znode.stat.czxid,
                mzxid: znode.stat.mzxid,
                ctime: znode.stat.ctime,
                mtime: znode.stat.mtime,
                version: znode.stat.version,
                aversion: znode.stat.aversion,
                owner: znode.stat.owner,
            };
            self.restore(id, content, &znode.stat);
        }
    }

    /// The versions of a znode with other data than at `position`, back to its creation.
    pub(crate) fn earlier_versions(
        &self,
        id: PathId,
        position: Position,
    ) -> impl Iterator<Item = (Position, Znode<'_>)> {
        let versions = self.entries[id.0].content.until(position);
        let pairs = versions.windows(2).rev().map_while(|pair| {
            let (older, newer) = (pair[0].1?, pair[1].1?);
            (older.czxid == newer.czxid).then_some((pair[0].0, older.mzxid != newer.mzxid))
        });

        pairs
            .filter(|(_, data_set)| *data_set)
            .filter_map(move |(since, _)| Some((since, self.znode(id, since)?)))
    }

    fn restore(&mut self, id: PathId, content: Content, stat: &StoredStat) {
        if self.newest(id).is_some() {
            return;
        }

        if !self.path(id).is_root() {
            let Some((parent, mut siblings)) = self.parent(id) else {
                return;
            };
            self.link(id, parent);
            siblings.count += 1;
            // The count is not in the digest.
            let parent = &mut self.entries[parent.0];
            parent.child_stat.set(self.now, Some(siblings));
        }

        let children = ChildStat {
            creates: stat.cversion,
            count: 0,
            pzxid: stat.pzxid,
        };
        if children != content.childless() {
            self.entries[id.0].child_stat.set(self.now, Some(children));
        }
        self.set_content(id, Some(content));
    }

    /// The parent, if it exists now.
    fn parent(&self, id: PathId) -> Option<(PathId, ChildStat)> {
        let entry = &self.entries[id.0];
        let parent = entry.parent.or_else(|| self.id(&entry.path.parent()?))?;
        Some((parent, self.entries[parent.0].newest_child_stat()?))
    }

    fn link(&mut self, id: PathId, parent: PathId) {
        if self.entries[id.0].parent.replace(parent).is_none() {
            self.entries[parent.0].children.push(id);
        }
    }

    fn set_child_stat(&mut self, id: PathId, stat: ChildStat) {
        self.entries[id.0].child_stat.set(self.now, Some(stat));
        self.update_digest(id);
    }

    fn update_digest(&mut self, id: PathId) {
        let entry = &mut self.entries[id.0];
        self.digest = self.digest.wrapping_sub(entry.digest.into());
        entry.digest = entry.compute_digest().unwrap_or(0);
        self.digest = self.digest.wrapping_add(entry.digest.into());
    }

    fn znode(&self, id: PathId, position: Position) -> Option<Znode<'_>> {
        let entry = &self.entries[id.0];
        let content = entry.content.at(position)?;
        let children = entry.child_stat.at(position);
        let children = children.unwrap_or(content.childless());
        let data = self.data(content.data);

        let stat = Stat {
            czxid: content.czxid,
            mzxid: content.mzxid,
            ctime: content.ctime,
            mtime: content.mtime,
            version: content.version,
            // Clients see the number of creates and deletes.
            cversion: children
                .creates
                .wrapping_mul(2)
                .wrapping_sub(children.count),
            aversion: content.aversion,
            ephemeral_owner: content.session().map_or(0, |session| session.0),
            data_length: i32::try_from(data.len()).unwrap_or(i32::MAX),
            num_children: children.count,
            pzxid: children.pzxid,
        };
        Some(Znode {
            path: &entry.path,
            data,
            is_null: content.data.is_null,
            acl: content.acl.map(|acl| &*self.acls[acl.0 as usize]),
            stat,
            mode: content.mode(),
        })
    }
}

impl fmt::Debug for VersionedTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VersionedTree")
            .field("paths", &self.entries.len())
            .finish_non_exhaustive()
    }
}

impl<'a> State<'a> {
    pub fn get(self, path: &ZnodePath) -> Option<Znode<'a>> {
        self.tree.znode(self.tree.id(path)?, self.position)
    }

    /// All znodes, in the order of [`Self::subtree`]. There are none before the first snapshot.
    pub fn walk(self) -> impl Iterator<Item = Znode<'a>> + use<'a> {
        self.subtree(&ZnodePath::root())
    }

    /// The znode and its descendants: depth first, and siblings by name.
    pub fn subtree(self, path: &ZnodePath) -> impl Iterator<Item = Znode<'a>> + use<'a> {
        let Self { tree, position } = self;
        let mut pending = Vec::from_iter(tree.id(path));

        std::iter::from_fn(move || {
            let id = pending.pop()?;
            let znode = tree.znode(id, position)?;

            if znode.stat.num_children > 0 {
                let start = pending.len();
                let exists = |id: &&PathId| tree.entries[id.0].content.at(position).is_some();
                pending.extend(tree.entries[id.0].children.iter().filter(exists));
                pending[start..].sort_unstable_by(|a, b| tree.path(*b).cmp(tree.path(*a)));
            }
            Some(znode)
        })
    }

    /// The open sessions with their timeouts in milliseconds. Local sessions are not logged. Visits all sessions of the history.
    pub fn sessions(self) -> impl Iterator<Item = (SessionId, i32)> + use<'a> {
        let all = self.tree.timeouts.iter();
        all.filter_map(move |(session, timeouts)| Some((*session, timeouts.at(self.position)?)))
    }

    /// In milliseconds. `None` unless the session is open.
    pub fn session_timeout(self, session: SessionId) -> Option<i32> {
        self.tree.timeouts.get(&session)?.at(self.position)
    }
}
