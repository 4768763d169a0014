//! The newest tree of a replay, without its data. It keeps ZooKeeper's digest, and passes each new
//! version to the index.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use zooscope_protocol::{SessionId, ZnodePath, Zxid};

use crate::index::{Index, Slot};
use crate::znode::{AclId, Version, ancestors, is_unlogged};

#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// The slot of each znode, stored with the hash of its path, so that the table can grow without
    /// reading the paths.
    slots: HashTable<(PathHash, Slot)>,
    hasher: foldhash::quality::RandomState,
    nodes: Vec<Node>,
    /// The slots of deleted znodes. A slot is an index into `nodes`, and is reused.
    free: Vec<Slot>,
    /// The children of each znode. Only znodes that have ever had children have an entry.
    children: HashMap<Slot, Vec<Slot>, RandomState>,
    ephemerals: BTreeSet<(SessionId, Slot)>,
    digest: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct PathHash(u32);

#[derive(Debug)]
struct Node {
    path: ZnodePath,
    content: Content,
    /// The node's index among the children of its parent.
    place: u32,
    /// The node's contribution to the tree's digest.
    digest: u32,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Content {
    pub(crate) version: Version,
    /// The CRC of the znode's path and data. It is stored so that the digest can be updated without
    /// the data when only the children change.
    crc: u32,
}

impl PathHash {
    /// Repeats the hash in both halves of a `u64`, because the hash table uses both the lowest and
    /// the highest bits.
    fn widen(self) -> u64 {
        u64::from(self.0) << 32 | u64::from(self.0)
    }
}

impl Content {
    pub(crate) fn new(path: &ZnodePath, data: &[u8], version: Version) -> Self {
        let mut crc = crc32fast::Hasher::new();
        if !path.is_root() {
            crc.update(path.as_str().as_bytes());
        }
        crc.update(data);

        Self {
            version,
            crc: crc.finalize(),
        }
    }

    /// Computes the digest of one znode, like ZooKeeper's `DigestCalculator`.
    fn digest(&self) -> u32 {
        let stored = &self.version.stored;
        let mut stat = [0; 60];
        stat[..8].copy_from_slice(&stored.czxid.0.to_be_bytes());
        stat[8..16].copy_from_slice(&stored.mzxid.0.to_be_bytes());
        stat[16..24].copy_from_slice(&stored.pzxid.0.to_be_bytes());
        stat[24..32].copy_from_slice(&stored.ctime.0.to_be_bytes());
        stat[32..40].copy_from_slice(&stored.mtime.0.to_be_bytes());
        stat[40..44].copy_from_slice(&stored.version.to_be_bytes());
        stat[44..48].copy_from_slice(&stored.cversion.to_be_bytes());
        stat[48..52].copy_from_slice(&stored.aversion.to_be_bytes());
        stat[52..].copy_from_slice(&stored.owner.to_be_bytes());

        let mut crc = crc32fast::Hasher::new_with_initial(self.crc);
        crc.update(&stat);
        crc.finalize()
    }
}

impl Tree {
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn get(&self, path: &str) -> Option<(Slot, Content)> {
        let slot = self.slot(path)?;
        Some((slot, self.nodes[slot as usize].content))
    }

    pub(crate) fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = &ZnodePath> {
        let owned = self.ephemerals.range((session, 0)..=(session, Slot::MAX));
        owned.map(|(_, slot)| &self.nodes[*slot as usize].path)
    }

    /// All znodes, in the order in which their data is fastest to read.
    pub(crate) fn versions(&self) -> impl Iterator<Item = (Slot, &ZnodePath, Version)> {
        let free: HashSet<Slot, RandomState> = self.free.iter().copied().collect();
        let used = (0..)
            .zip(&self.nodes)
            .filter(|(slot, _)| !free.contains(slot));

        let mut order: Vec<_> = used
            .map(|(slot, node)| (node.content.version.data.offset, slot))
            .collect();
        order.sort_by_key(|(offset, _)| *offset);

        order.into_iter().map(|(_, slot)| {
            let node = &self.nodes[slot as usize];
            (slot, &node.path, node.content.version)
        })
    }

    /// Replaces the content of one znode, without updating its parent or its children.
    pub(crate) fn set(&mut self, slot: Slot, content: Content, index: &mut Index) {
        self.set_content(slot, Some(content));
        index.add_version(slot, &self.nodes[slot as usize].path, Some(content.version));
    }

    /// Creates a znode, or returns `false` if its parent is missing. After a fuzzy snapshot, the
    /// znode may already exist, and the parent's stat may already include this or later changes.
    pub(crate) fn create(
        &mut self,
        path: ZnodePath,
        mut content: Content,
        parent_creates: Option<i32>,
        index: &mut Index,
    ) -> bool {
        let Some((parent_slot, mut parent)) = self.parent(&path) else {
            return false;
        };

        let stored = &mut parent.version.stored;
        // The stored `cversion` counts the children ever created. If the record lacks that number,
        // it goes up by one, unless the parent's `pzxid` shows that this create is already
        // included.
        let is_counted = stored.pzxid >= content.version.stored.czxid;
        let creates =
            parent_creates.unwrap_or(stored.cversion.wrapping_add(i32::from(!is_counted)));
        if creates > stored.cversion {
            stored.cversion = creates;
            stored.pzxid = content.version.stored.czxid;
        }

        let slot = if let Some((slot, old)) = self.get(path.as_str()) {
            content.version.children = old.version.children;
            slot
        } else {
            parent.version.children += 1;
            self.insert(path, Some(parent_slot))
        };

        self.set(parent_slot, parent, index);
        self.set(slot, content, index);
        true
    }

    /// Deletes a znode with its whole subtree. A deleted znode can only have children if they came
    /// from a fuzzy snapshot, and later records create those again.
    pub(crate) fn delete(&mut self, path: &ZnodePath, zxid: Zxid, index: &mut Index) {
        let Some((parent_slot, mut parent)) = self.parent(path) else {
            return;
        };
        let mut next = self.slot(path.as_str());

        parent.version.stored.pzxid = parent.version.stored.pzxid.max(zxid);
        if let Some(slot) = next {
            parent.version.children -= 1;
            self.unlink(slot, parent_slot);
        }
        self.set(parent_slot, parent, index);

        let mut pending = Vec::new();
        while let Some(slot) = next {
            pending.extend(self.children.remove(&slot).unwrap_or_default());
            self.set_content(slot, None);

            let path = &self.nodes[slot as usize].path;
            index.add_version(slot, path, None);

            let hash = self.hash(path.as_str());
            if let Ok(entry) = self.slots.find_entry(hash.widen(), |entry| entry.1 == slot) {
                entry.remove();
            }
            self.free.push(slot);
            next = pending.pop();
        }
    }

    /// Adds a znode of a snapshot, unless it exists or has no parent. [`Self::publish`] must
    /// follow.
    pub(crate) fn restore(&mut self, path: ZnodePath, content: Content) {
        let parent = self.parent(&path).map(|(slot, _)| slot);
        if (parent.is_none() && !path.is_root()) || self.slot(path.as_str()).is_some() {
            return;
        }

        // The parent's digest needs no update, because the number of children is not part of it.
        if let Some(parent) = parent {
            self.nodes[parent as usize].content.version.children += 1;
        }
        let slot = self.insert(path, parent);
        self.set_content(slot, Some(content));
    }

    /// Writes a restored tree to the index as the current tree. Until now, the ACL ids of its
    /// znodes were indices into `acls`; they are translated here.
    pub(crate) fn publish(&mut self, acls: &[Option<AclId>], index: &mut Index) {
        index.clear_tree();

        for (slot, node) in (0..).zip(&mut self.nodes) {
            let version = &mut node.content.version;
            version.acl = version.acl.and_then(|acl| acls[acl.0 as usize]);
            index.add_version(slot, &node.path, Some(*version));
        }
    }

    fn hash(&self, path: &str) -> PathHash {
        PathHash(self.hasher.hash_one(path) as u32)
    }

    fn slot(&self, path: &str) -> Option<Slot> {
        let hash = self.hash(path);
        let found = self.slots.find(hash.widen(), |&(other, slot)| {
            other == hash && self.nodes[slot as usize].path.as_str() == path
        });
        found.map(|(_, slot)| *slot)
    }

    fn parent(&self, path: &ZnodePath) -> Option<(Slot, Content)> {
        self.get(ancestors(path.as_str()).next()?)
    }

    fn insert(&mut self, path: ZnodePath, parent: Option<Slot>) -> Slot {
        let slot = self.free.pop().unwrap_or(self.nodes.len() as Slot);
        let hash = self.hash(path.as_str());
        self.slots
            .insert_unique(hash.widen(), (hash, slot), |(hash, _)| hash.widen());

        let mut node = Node {
            path,
            content: Content::default(),
            place: 0,
            digest: 0,
        };
        if let Some(parent) = parent {
            let siblings = self.children.entry(parent).or_default();
            node.place = siblings.len() as u32;
            siblings.push(slot);
        }

        match self.nodes.get_mut(slot as usize) {
            Some(unused) => *unused = node,
            None => self.nodes.push(node),
        }
        slot
    }

    fn unlink(&mut self, slot: Slot, parent: Slot) {
        let Some(siblings) = self.children.get_mut(&parent) else {
            return;
        };

        let place = self.nodes[slot as usize].place;
        siblings.swap_remove(place as usize);
        if let Some(moved) = siblings.get(place as usize) {
            self.nodes[*moved as usize].place = place;
        }
    }

    /// Replaces or clears the content of a slot, and updates the ephemerals and the tree's digest,
    /// which is the sum of the znodes' digests.
    fn set_content(&mut self, slot: Slot, content: Option<Content>) {
        let node = &mut self.nodes[slot as usize];
        let old_owner = node.content.version.session();
        node.content = content.unwrap_or_default();

        let new_owner = node.content.version.session();
        if old_owner != new_owner {
            if let Some(session) = old_owner {
                self.ephemerals.remove(&(session, slot));
            }
            self.ephemerals.extend(new_owner.map(|owner| (owner, slot)));
        }

        self.digest = self.digest.wrapping_sub(node.digest.into());
        node.digest = match content {
            Some(content) if !is_unlogged(node.path.as_str()) => content.digest(),
            _ => 0,
        };
        self.digest = self.digest.wrapping_add(node.digest.into());
    }
}
