//! The mirrored tree of znodes. It is persistent: a clone costs a pointer, and unchanged subtrees
//! are shared.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, LazyLock};

use imbl::ordmap::DiffItem;
use zooscope_protocol::{Stat, ZnodePath};

use crate::small_map::SmallMap;

mod builder;
pub(crate) mod compare;
mod dates;
mod left_out;
pub(crate) mod limits;
mod packed;
mod restricted;
pub(crate) mod session_report;
mod sharing;
pub(crate) mod thresholds;

pub use builder::{OpenDirectory, TreeBuilder, TreeSlot};
pub(crate) use left_out::ALWAYS_MIRRORED;
pub use left_out::{Coverage, LeaveOut, LeaveOutError, Place};
pub(crate) use packed::Name;
use packed::{NameKey, Packed};
pub use restricted::TreeRules;

/// A tree of znodes, which always has a root. A change copies the znodes on the path from the root
/// to the changed one, unless no other tree shares them.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    root: Child,
}

/// A znode without its children.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub stat: Stat,
    /// The first [`Tree::DATA_BYTES`] bytes of the data. `stat.data_length` is the full size.
    pub data: Arc<[u8]>,
    /// Whether the znode's data is `null`, which clients distinguish from empty data. If so, `data`
    /// is empty.
    pub is_null: bool,
    /// Whether the console may read the znode. If not, its data is unknown, and it may have more
    /// children than the tree shows.
    pub readable: bool,
    pub coverage: Coverage,
}

#[derive(Debug, Clone, Default)]
pub struct Znode {
    packed: Packed,
    /// The children and their totals. `None` for a leaf: most znodes are leaves, which then need
    /// only one allocation.
    below: Option<Arc<Descendants>>,
}

/// The children of a znode, with the number and size of all znodes below it.
#[derive(Debug, Clone, Default)]
struct Descendants {
    children: SmallMap<Name, Child>,
    size: Size,
}

/// The totals of a set of znodes, or a change of those totals. The arithmetic wraps, so that a
/// change can be negative.
#[derive(Debug, Clone, Copy, Default)]
struct Size {
    znodes: u64,
    bytes: u64,
    /// The number of left-out subtrees.
    left_out: u64,
}

/// A child znode that is compared by pointer, which makes diffing two trees cheap.
#[derive(Debug, Clone, Default)]
pub(crate) struct Child(Znode);

/// The result of [`Tree::put`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PutResult {
    Created,
    Changed,
    Unchanged,
    /// Nothing was created: the parent is missing, or the path has more than [`Tree::MAX_DEPTH`]
    /// segments.
    Orphan,
}

impl Default for Record {
    fn default() -> Self {
        Self {
            stat: Stat::default(),
            data: Arc::default(),
            is_null: false,
            readable: true,
            coverage: Coverage::Full,
        }
    }
}

impl Size {
    fn of(znode: &Packed) -> Self {
        Self {
            znodes: 1,
            bytes: u64::try_from(znode.stat().data_length).unwrap_or(0),
            left_out: u64::from(znode.coverage() != Coverage::Full),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            znodes: self.znodes.wrapping_add(other.znodes),
            bytes: self.bytes.wrapping_add(other.bytes),
            left_out: self.left_out.wrapping_add(other.left_out),
        }
    }

    fn minus(self, other: Self) -> Self {
        Self {
            znodes: self.znodes.wrapping_sub(other.znodes),
            bytes: self.bytes.wrapping_sub(other.bytes),
            left_out: self.left_out.wrapping_sub(other.left_out),
        }
    }
}

impl PartialEq for Child {
    fn eq(&self, other: &Self) -> bool {
        let below = |child: &Self| child.0.below.as_ref().map(Arc::as_ptr);
        self.0.packed.is_same(&other.0.packed) && below(self) == below(other)
    }
}

impl Child {
    pub(crate) fn znode(&self) -> &Znode {
        &self.0
    }
}

impl Znode {
    pub fn stat(&self) -> Stat {
        self.packed.stat()
    }

    /// The first [`Tree::DATA_BYTES`] bytes of its data.
    pub fn data(&self) -> &[u8] {
        self.packed.data()
    }

    /// See [`Record::is_null`].
    pub fn is_null(&self) -> bool {
        self.packed.is_null()
    }

    /// See [`Record::readable`].
    pub fn readable(&self) -> bool {
        self.packed.readable()
    }

    pub fn coverage(&self) -> Coverage {
        self.packed.coverage()
    }

    pub(crate) fn is_ephemeral(&self) -> bool {
        self.stat().owner().is_some()
    }

    /// Whether the znode is known to be persistent. Without a stat or a known owner, a znode counts
    /// as neither ephemeral nor persistent.
    pub(crate) fn is_persistent(&self) -> bool {
        self.stat().is_known() && !self.is_ephemeral()
    }

    /// Whether [`Self::data`] is complete rather than truncated.
    pub(crate) fn has_whole_data(&self) -> bool {
        usize::try_from(self.stat().data_length) == Ok(self.data().len())
    }

    pub(crate) fn data_contains(&self, text: &str) -> bool {
        self.data()
            .windows(text.len())
            .any(|part| part == text.as_bytes())
    }

    /// Returns the znode as a [`Record`]. This copies the data, while the other accessors do not
    /// allocate.
    pub fn record(&self) -> Record {
        self.packed.record()
    }

    /// The children, sorted by the bytes of their names.
    pub fn children(&self) -> impl Iterator<Item = (&str, &Self)> {
        self.child_map()
            .iter()
            .map(|(name, child)| (&**name, &child.0))
    }

    /// The children whose names sort after `name`.
    pub fn children_after<'a>(&'a self, name: &str) -> impl Iterator<Item = (&'a str, &'a Self)> {
        let children = self
            .child_map()
            .range::<_, str>((Excluded(name), Unbounded));
        children.map(|(name, child)| (&**name, &child.0))
    }

    pub fn child(&self, name: &str) -> Option<&Self> {
        self.named_child(name).map(|(_, child)| child)
    }

    /// Returns a child together with its stored name, which indexes can share with the tree.
    pub(crate) fn named_child(&self, name: &str) -> Option<(&Name, &Self)> {
        let children = &self.below.as_ref()?.children;
        let (name, child) = children.get_key_value(&NameKey(name))?;
        Some((name, &child.0))
    }

    pub fn child_count(&self) -> usize {
        self.child_map().len()
    }

    /// Returns the number of znodes below this one, at any depth. Takes constant time.
    pub fn descendants(&self) -> u64 {
        self.below.as_ref().map_or(0, |below| below.size.znodes)
    }

    /// Returns the total data size of this znode and of all znodes below it.
    pub fn subtree_bytes(&self) -> u64 {
        self.size().bytes
    }

    /// Returns the totals of the subtree, including this znode.
    fn size(&self) -> Size {
        let below = self.below.as_ref().map(|below| below.size);
        Size::of(&self.packed).plus(below.unwrap_or_default())
    }

    fn new(packed: Packed, below: Descendants) -> Self {
        Self {
            packed,
            below: (!below.children.is_empty()).then(|| Arc::new(below)),
        }
    }

    fn leaf(packed: Packed) -> Self {
        Self {
            packed,
            below: None,
        }
    }

    /// A persistent znode with the data of this one.
    pub(crate) fn with_same_data(&self) -> Self {
        let record = Record {
            stat: Stat::default(),
            ..self.record()
        };
        Self::leaf(Packed::new(self.packed.name(), &record))
    }

    pub(crate) fn child_map(&self) -> &SmallMap<Name, Child> {
        static NONE: LazyLock<SmallMap<Name, Child>> = LazyLock::new(SmallMap::default);
        self.below.as_ref().map_or(&*NONE, |below| &below.children)
    }

    /// Copies the subtree into new memory. The recursion is at most [`Tree::MAX_DEPTH`] levels
    /// deep.
    fn repacked(&self) -> Self {
        let below = self.below.as_ref().map(|below| {
            let children = below.children.iter();
            Descendants::of(children.map(|(_, child)| Child(child.0.repacked())))
        });
        Self {
            packed: self.packed.copied(),
            below: below.map(Arc::new),
        }
    }
}

impl Descendants {
    /// `children` must be sorted by name.
    fn of(children: impl Iterator<Item = Child>) -> Self {
        let entries: Vec<_> = children
            .map(|child| (child.0.packed.to_name(), child))
            .collect();
        let sizes = entries.iter().map(|(_, child)| child.0.size());

        Self {
            size: sizes.fold(Size::default(), Size::plus),
            children: SmallMap::from_sorted(entries),
        }
    }

    /// Adds a child, and replaces any child of the same name.
    fn insert(&mut self, child: Child) {
        self.size = self.size.plus(child.0.size());
        if let Some(old) = self.children.insert(child.0.packed.to_name(), child) {
            self.size = self.size.minus(old.0.size());
        }
    }

    fn remove(&mut self, name: &str) {
        if let Some(child) = self.children.remove(&NameKey(name)) {
            self.size = self.size.minus(child.0.size());
        }
    }
}

impl Tree {
    /// How many bytes of a znode's data are kept.
    pub const DATA_BYTES: usize = 4096;

    /// Deeper znodes are not mirrored, so that recursion cannot overflow the stack. ZooKeeper has
    /// no such limit, but known applications nest their znodes at most a dozen levels deep.
    pub const MAX_DEPTH: usize = 256;

    pub fn get(&self, path: &ZnodePath) -> Option<&Znode> {
        path.segments()
            .try_fold(self.root(), |znode, name| znode.child(name))
    }

    pub fn root(&self) -> &Znode {
        &self.root.0
    }

    /// The number of znodes, including the root.
    #[expect(clippy::len_without_is_empty, reason = "a tree always has its root")]
    pub fn len(&self) -> u64 {
        self.root().descendants().saturating_add(1)
    }

    /// Whether two trees are the same allocation. If not, they may still be equal.
    pub fn is_same(&self, other: &Self) -> bool {
        self.root == other.root
    }

    /// Creates or changes a znode, but not its children.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "callers make a record only to put it"
    )]
    pub fn put(&mut self, path: &ZnodePath, record: Record) -> PutResult {
        self.put_packed(path, Packed::new(path.name(), &record))
    }

    /// Like [`Self::put`], but first creates missing ancestors without data.
    pub fn put_with_ancestors(&mut self, path: &ZnodePath, record: Record) {
        for ancestor in self.missing_ancestors(path) {
            self.put(&ancestor, Record::default());
        }
        self.put(path, record);
    }

    /// Whether a znode is known not to exist. That cannot be known below an unreadable or left-out
    /// znode.
    pub(crate) fn lacks(&self, path: &ZnodePath) -> bool {
        let mut ancestors = std::iter::successors(path.parent(), ZnodePath::parent);
        self.get(path).is_none()
            && ancestors
                .find_map(|path| self.get(&path))
                .is_some_and(Znode::shows_children)
    }

    /// Returns the ancestors of a path that do not exist, from the root down.
    pub fn missing_ancestors(&self, path: &ZnodePath) -> Vec<ZnodePath> {
        let ancestors = std::iter::successors(path.parent(), ZnodePath::parent);
        let mut missing: Vec<_> = ancestors
            .take_while(|path| self.get(path).is_none())
            .collect();
        missing.reverse();
        missing
    }

    /// Removes a znode and everything below it, and returns whether it existed. The root cannot be
    /// removed.
    pub fn remove(&mut self, path: &ZnodePath) -> bool {
        let Some(parent) = path.parent() else {
            return false;
        };
        let Some(znode) = self.get(path) else {
            return false;
        };

        // This is the negated size of the subtree, so adding it lowers the totals of the ancestors.
        let added = Size::default().minus(znode.size());
        let Some(parent) = self.get_mut(&parent, added) else {
            return false;
        };

        if let Some(below) = &mut parent.below {
            Arc::make_mut(below).remove(path.name());
        }
        parent.below.take_if(|below| below.children.is_empty());
        true
    }

    /// Copies the tree into new memory. After a tree has shrunk, its remaining znodes keep many
    /// almost empty pages allocated.
    pub fn repacked(&self) -> Self {
        Self {
            root: Child(self.root().repacked()),
        }
    }

    /// All znodes with their paths, depth first, siblings sorted by name.
    pub fn walk(&self) -> impl Iterator<Item = (ZnodePath, &Znode)> {
        self.subtree(&ZnodePath::root())
    }

    /// Like [`Self::walk`], for a znode and everything below it. Empty if it does not exist.
    pub fn subtree(&self, path: &ZnodePath) -> impl Iterator<Item = (ZnodePath, &Znode)> + use<'_> {
        let mut open: Vec<_> = self
            .get(path)
            .map(|znode| (path.clone(), znode))
            .into_iter()
            .collect();

        std::iter::from_fn(move || {
            let (path, znode) = open.pop()?;
            let children = znode.child_map().iter().rev();
            open.extend(
                children.filter_map(|(name, child)| Some((path.child(name).ok()?, child.znode()))),
            );
            Some((path, znode))
        })
    }

    /// Returns a znode at or below `top` whose children are missing from the tree because they are
    /// deeper than [`Self::MAX_DEPTH`].
    pub fn cut_off(&self, top: &ZnodePath) -> Option<ZnodePath> {
        let mut open = vec![(top.clone(), self.get(top)?)];

        while let Some((path, znode)) = open.pop() {
            let levels_left = Self::MAX_DEPTH.saturating_sub(path.depth()) as u64;
            if levels_left == 0 && znode.stat().num_children > 0 {
                return Some(path);
            }

            // A subtree can reach the depth limit only if it has at least one znode for each
            // remaining level.
            let deep = znode
                .children()
                .filter(|(_, child)| child.descendants() + 1 >= levels_left);
            open.extend(deep.filter_map(|(name, child)| Some((path.child(name).ok()?, child))));
        }

        None
    }

    /// Continues [`Self::subtree`] of `top` after a path within it, which need not exist.
    pub fn subtree_after<'a>(
        &'a self,
        top: &ZnodePath,
        after: &'a ZnodePath,
    ) -> impl Iterator<Item = (ZnodePath, &'a Znode)> + use<'a> {
        // Each directory on the way to `after` is open, with the children that are still to come.
        // No name is empty, so all children sort after the empty one.
        let mut open = Vec::new();
        let mut reached = self.get(top).map(|znode| (top.clone(), znode));
        for name in after.segments().skip(top.depth()).chain([""]) {
            let Some((path, znode)) = reached else { break };
            reached = znode
                .child(name)
                .and_then(|child| Some((path.child(name).ok()?, child)));
            open.push((path, znode.children_after(name)));
        }

        std::iter::from_fn(move || {
            loop {
                let (parent, children) = open.last_mut()?;
                let Some((name, znode)) = children.next() else {
                    open.pop();
                    continue;
                };
                let Ok(path) = parent.child(name) else {
                    continue;
                };

                if znode.below.is_some() {
                    open.push((path.clone(), znode.children_after("")));
                }
                return Some((path, znode));
            }
        })
    }

    fn put_packed(&mut self, path: &ZnodePath, packed: Packed) -> PutResult {
        let (result, added, below) = match self.get(path) {
            Some(old) if old.packed.has_record_of(&packed) => return PutResult::Unchanged,
            Some(old) => {
                let added = Size::of(&packed).minus(Size::of(&old.packed));
                (PutResult::Changed, added, old.below.clone())
            }
            None if path.depth() > Self::MAX_DEPTH => return PutResult::Orphan,
            None => (PutResult::Created, Size::of(&packed), None),
        };

        let child = Child(Znode { packed, below });
        let Some(parent) = path.parent() else {
            self.root = child;
            return result;
        };

        // Check the parent first: `get_mut` changes the totals on its way down, so it must not fail
        // halfway.
        if result == PutResult::Created && self.get(&parent).is_none() {
            return PutResult::Orphan;
        }
        if let Some(parent) = self.get_mut(&parent, added) {
            Arc::make_mut(parent.below.get_or_insert_default()).insert(child);
        }
        result
    }

    /// Returns a znode to change. Adds `added` to the totals of its ancestors.
    fn get_mut(&mut self, path: &ZnodePath, added: Size) -> Option<&mut Znode> {
        let mut znode = &mut self.root.0;
        for name in path.segments() {
            let below = Arc::make_mut(znode.below.as_mut()?);
            below.size = below.size.plus(added);
            znode = &mut below.children.get_mut(&NameKey(name))?.0;
        }
        Some(znode)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub path: ZnodePath,
    pub kind: DifferenceKind,
}

impl Difference {
    /// Returns the paths of the differences, together with their parents.
    pub(crate) fn with_parents(differences: &[Self]) -> BTreeSet<ZnodePath> {
        let paths = differences.iter().map(|difference| &difference.path);
        let both = paths.flat_map(|path| [Some(path.clone()), path.parent()]);
        both.flatten().collect()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DifferenceKind {
    Created,
    Deleted,
    /// The stat, the data or the readability has changed. This includes a znode that was deleted
    /// and recreated, because its `czxid` differs.
    Changed,
}

/// The differences from `before` to `after`: parents before their children, siblings sorted by
/// name. Includes every znode of a created or deleted subtree.
pub fn diff(before: &Tree, after: &Tree) -> Vec<Difference> {
    let mut found = Vec::new();
    if !before.is_same(after) {
        compare(&ZnodePath::root(), before.root(), after.root(), &mut found);
    }
    found
}

pub(crate) fn names_by_parent(differences: &[Difference]) -> BTreeMap<ZnodePath, Vec<&str>> {
    let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Difference { path, .. } in differences {
        if let Some(parent) = path.parent() {
            names.entry(parent).or_default().push(path.name());
        }
    }
    names
}

fn compare(path: &ZnodePath, before: &Znode, after: &Znode, found: &mut Vec<Difference>) {
    if !before.packed.has_record_of(&after.packed) {
        found.push(Difference {
            path: path.clone(),
            kind: DifferenceKind::Changed,
        });
    }

    for item in before.child_map().diff(after.child_map()) {
        let (DiffItem::Add(name, _)
        | DiffItem::Remove(name, _)
        | DiffItem::Update { new: (name, _), .. }) = item;
        let Ok(path) = path.child(name) else { continue };

        match item {
            DiffItem::Add(_, child) => {
                add_subtree(&path, child.znode(), DifferenceKind::Created, found);
            }
            DiffItem::Remove(_, child) => {
                add_subtree(&path, child.znode(), DifferenceKind::Deleted, found);
            }
            DiffItem::Update { old, new } => compare(&path, old.1.znode(), new.1.znode(), found),
        }
    }
}

fn add_subtree(path: &ZnodePath, znode: &Znode, kind: DifferenceKind, found: &mut Vec<Difference>) {
    found.push(Difference {
        path: path.clone(),
        kind,
    });

    for (name, child) in znode.children() {
        if let Ok(path) = path.child(name) {
            add_subtree(&path, child, kind, found);
        }
    }
}
