//! Summarises a tree that is too large to keep in memory. The outline has the large directories and
//! those with locks, each with the totals of its subtree.

use std::collections::HashMap;
use std::sync::Arc;

use zooscope_protocol::cluster::memory::{LargeSubtree, SubtreeSize};
use zooscope_protocol::{LockKind, ZnodePath};

use crate::recognize::catalog::Catalog;
use crate::recognize::footprint::Footprint;
use crate::recognize::members::{Declarations, sequence};
use crate::tree::{Record, Tree};

mod suggestion;
#[cfg(test)]
mod tests;

/// A few members are enough to recognise a lock or a queue.
const MAX_SAMPLED_MEMBERS: usize = 4;
/// The weight of a lock when directories are pruned: one lock counts as much as this many bytes.
const LOCK_WEIGHT: u64 = 1024 * 1024;
/// The assumed memory for each child of a directory that cannot be listed. It includes the memory
/// for the listing, which a scan would need.
const UNLISTED_ZNODE_BYTES: u64 = 600;
const MAX_LARGEST: usize = 10;
/// The maximum number of siblings among the largest subtrees. Otherwise a hundred tables of the
/// same size would fill the list.
const MAX_LARGEST_SIBLINGS: usize = 3;

/// The result of an [`OutlineBuilder`].
#[derive(Debug, Default)]
pub struct Outline {
    root: Directory,
}

#[derive(Debug, Default)]
struct Directory {
    name: Box<str>,
    /// The size of everything below the directory. `locks` also counts the directory itself,
    /// because its members are below it.
    size: SubtreeSize,
    children: Vec<Self>,
    /// Whether subdirectories were dropped because they were too small. `has_dropped_locks` tells
    /// whether any of them had locks.
    has_dropped: bool,
    has_dropped_locks: bool,
}

/// Adds up a tree while it is read. Its memory is bounded if the tree is read depth first.
#[derive(Debug)]
pub struct OutlineBuilder {
    declarations: Arc<Declarations>,
    open: HashMap<PendingDirectory, PartialDirectory>,
    next_id: u64,
    root: Directory,
    znodes: u64,
    /// The number of complete directories that are kept in memory.
    kept: usize,
    max_kept: usize,
    /// The weight below which a directory is dropped. It doubles whenever too many directories are
    /// kept.
    min_weight: u64,
}

/// A directory whose children have not all been read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PendingDirectory(u64);

#[derive(Debug)]
struct PartialDirectory {
    path: ZnodePath,
    parent: Option<PendingDirectory>,
    record: Record,
    directory: Directory,
    /// The number of listed children whose subtrees are not complete yet.
    unread: usize,
    /// A sample of the children that may be members of a lock or queue.
    members: Vec<(ZnodePath, Record)>,
}

impl Outline {
    /// Returns the size of the whole tree, not counting the root itself.
    pub fn total(&self) -> SubtreeSize {
        self.root.size
    }

    /// Returns the largest subtrees, the largest first. If a directory consists of little more than
    /// one subdirectory, only that subdirectory is listed.
    pub fn largest(&self) -> Vec<LargeSubtree> {
        let mut largest = Vec::new();
        let mut candidates = self.root.largest_children(&ZnodePath::root(), MAX_LARGEST);

        while largest.len() < MAX_LARGEST {
            candidates.sort_by_key(|(_, directory)| directory.size.memory_bytes);
            let Some((path, directory)) = candidates.pop() else {
                break;
            };
            // Subtrees with less than a thousandth of the total are not worth listing.
            if directory.size.memory_bytes < self.root.size.memory_bytes / 1_000 {
                break;
            }

            let children = directory.largest_children(&path, MAX_LARGEST_SIBLINGS);
            let size = directory.size;
            let is_wrapper = children
                .first()
                .is_some_and(|(_, child)| child.size.memory_bytes > size.memory_bytes / 100 * 98);

            candidates.extend(children);
            if !is_wrapper {
                largest.push(LargeSubtree { path, size });
            }
        }
        largest
    }
}

impl Directory {
    fn weight(&self) -> u64 {
        self.size.memory_bytes + self.size.locks * LOCK_WEIGHT
    }

    fn largest_children(&self, path: &ZnodePath, limit: usize) -> Vec<(ZnodePath, &Self)> {
        let mut children: Vec<&Self> = self.children.iter().collect();
        children.sort_by_key(|child| (std::cmp::Reverse(child.size.memory_bytes), &child.name));

        let largest = children.into_iter().take(limit);
        largest
            .filter_map(|child| Some((path.child(&child.name).ok()?, child)))
            .collect()
    }

    /// Drops the directories below this one that weigh less than `min_weight`, and returns how many
    /// remain. Recurses at most [`Tree::MAX_DEPTH`] deep.
    fn prune(&mut self, min_weight: u64) -> usize {
        let light = self
            .children
            .extract_if(.., |child| child.weight() < min_weight);
        for child in light {
            self.has_dropped = true;
            self.has_dropped_locks |= child.size.locks > 0;
        }
        self.children.shrink_to_fit();

        let children = self.children.iter_mut();
        children.map(|child| 1 + child.prune(min_weight)).sum()
    }
}

impl OutlineBuilder {
    /// Creates a builder that keeps at most `max_directories` complete directories, of about 150
    /// bytes each.
    pub fn new(declarations: Arc<Declarations>, max_directories: usize) -> Self {
        Self {
            declarations,
            open: HashMap::new(),
            next_id: 0,
            root: Directory::default(),
            znodes: 0,
            kept: 0,
            max_kept: max_directories,
            min_weight: 1,
        }
    }

    /// The number of znodes that were added.
    pub fn count(&self) -> u64 {
        self.znodes
    }

    pub fn path(&self, directory: PendingDirectory) -> Option<&ZnodePath> {
        Some(&self.open.get(&directory)?.path)
    }

    /// Adds a znode; `parent` is `None` for the root. If it has children and `descends` is set, it
    /// is returned as a directory, and [`Self::list`] or [`Self::skip_listing`] must follow.
    pub fn add(
        &mut self,
        parent: Option<PendingDirectory>,
        path: ZnodePath,
        record: Record,
        descends: bool,
    ) -> Option<PendingDirectory> {
        self.znodes += 1;
        if let Some(parent) = parent.and_then(|parent| self.open.get_mut(&parent)) {
            parent.count_child(&path, &record);
        }

        if !descends || record.stat.num_children <= 0 || path.depth() >= Tree::MAX_DEPTH {
            self.finish_child(parent);
            return None;
        }

        let id = PendingDirectory(self.next_id);
        self.next_id += 1;
        let partial = PartialDirectory {
            directory: Directory {
                name: path.name().into(),
                ..Directory::default()
            },
            path,
            parent,
            record,
            unread: 0,
            members: Vec::new(),
        };
        self.open.insert(id, partial);
        Some(id)
    }

    /// Announces how many children a directory has. Each of them must then be passed to
    /// [`Self::add`] or [`Self::missing`].
    pub fn list(&mut self, directory: PendingDirectory, children: usize) {
        if let Some(partial) = self.open.get_mut(&directory) {
            // The extra 1 stands for the listing itself, and is counted off below. This way a
            // directory without children is completed too.
            partial.unread = children + 1;
        }
        self.finish_child(Some(directory));
    }

    /// Finishes a directory that is too large to list. The size of its children is estimated from
    /// their number.
    pub fn skip_listing(&mut self, directory: PendingDirectory) {
        if let Some(partial) = self.open.get_mut(&directory) {
            let children = u64::from(partial.record.stat.num_children.unsigned_abs());
            partial.directory.size = SubtreeSize {
                znodes: children,
                memory_bytes: children * UNLISTED_ZNODE_BYTES,
                unlisted: children,
                ..SubtreeSize::default()
            };
        }
        self.list(directory, 0);
    }

    /// Reports that a listed child was deleted before it could be read.
    pub fn missing(&mut self, parent: Option<PendingDirectory>) {
        self.finish_child(parent);
    }

    pub fn finish(self) -> Outline {
        Outline { root: self.root }
    }

    /// Counts one child as read. After its last child a directory is complete, which may in turn
    /// complete its ancestors.
    fn finish_child(&mut self, mut parent: Option<PendingDirectory>) {
        while let Some(id) = parent
            && let Some(partial) = self.open.get_mut(&id)
        {
            partial.unread = partial.unread.saturating_sub(1);
            if partial.unread > 0 {
                break;
            }

            let Some(partial) = self.open.remove(&id) else {
                break;
            };
            parent = partial.parent;
            let directory = partial.complete(&self.declarations);
            self.attach(parent, directory);
        }
    }

    fn attach(&mut self, parent: Option<PendingDirectory>, child: Directory) {
        let Some(parent) = parent.and_then(|parent| self.open.get_mut(&parent)) else {
            self.root = child;
            return;
        };

        let directory = &mut parent.directory;
        directory.size.add(child.size);
        if child.weight() < self.min_weight {
            directory.has_dropped = true;
            directory.has_dropped_locks |= child.size.locks > 0;
            return;
        }

        directory.children.push(child);
        self.kept += 1;
        if self.kept > self.max_kept {
            self.prune();
        }
    }

    /// Drops the lightest directories until a quarter of the capacity is free, so that pruning is
    /// rarely needed.
    fn prune(&mut self) {
        while self.kept > self.max_kept / 4 * 3 {
            self.min_weight = self.min_weight.saturating_mul(2);
            let open = self.open.values_mut();
            self.kept = open
                .map(|partial| partial.directory.prune(self.min_weight))
                .sum();
        }
    }
}

impl PartialDirectory {
    fn count_child(&mut self, path: &ZnodePath, record: &Record) {
        let is_ephemeral = record.stat.owner().is_some();
        let siblings = self.record.stat.num_children.unsigned_abs() as usize;
        self.directory.size.add(SubtreeSize {
            znodes: 1,
            memory_bytes: Footprint::of(path.name(), &record.stat, &record.data, siblings).total(),
            ephemerals: is_ephemeral.into(),
            ..SubtreeSize::default()
        });

        let may_be_member = is_ephemeral || sequence::split(path.name()).is_some();
        if may_be_member && self.members.len() < MAX_SAMPLED_MEMBERS {
            self.members.push((path.clone(), record.clone()));
        }
    }

    /// Finishes a directory and checks whether it is a lock or a queue. The check runs on a small
    /// tree with only this directory and the sample of its members.
    fn complete(mut self, declarations: &Arc<Declarations>) -> Directory {
        if self.members.is_empty() {
            return self.directory;
        }

        let mut tree = Tree::default();
        tree.put_with_ancestors(&self.path, self.record);
        for (path, record) in self.members {
            tree.put(&path, record);
        }

        let catalog = Catalog::of(&tree, declarations.clone());
        let mut locks = catalog.locks.values();
        let is_recipe =
            locks.any(|lock| lock.kind != LockKind::Group) || !catalog.queues.is_empty();
        self.directory.size.locks += u64::from(is_recipe);
        self.directory
    }
}
