//! Compares the persistent znodes of two subtrees by name and data, as far as the mirrored trees
//! contain them.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use zooscope_protocol::tree::compare::{DifferenceKind, ZnodeDifference};
use zooscope_protocol::{PathError, ZnodePath, Zxid};

use crate::tree::{Tree, Znode};

/// One side of a comparison. It is empty if `top` does not exist.
#[derive(Debug, Clone, Copy)]
pub struct Subtree<'a> {
    pub tree: &'a Tree,
    pub top: &'a ZnodePath,
}

/// Which equal znodes [`compare_trees`] lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EqualZnodes {
    /// Lists only the znodes whose data is longer than [`Tree::DATA_BYTES`], because the unmirrored
    /// rest may differ.
    Truncated,
    /// Lists all equal znodes, so that the caller can compare their ACLs.
    All,
}

/// A znode that differs, or may differ in ways that a tree does not show.
#[derive(Debug, PartialEq, Eq)]
pub struct ListedZnode {
    /// The path of the znode in the target tree.
    pub path: ZnodePath,
    /// How the znode differs. ACLs are never compared. If the sizes and the known bytes are equal,
    /// this is `None` or `Counter`.
    pub kind: Option<DifferenceKind>,
}

/// Whether a znode exists on one side of the comparison.
#[derive(Clone, Copy)]
enum Presence<'a> {
    Present(&'a Znode),
    Absent,
    /// The znode may exist, but the children of one of its ancestors cannot be listed or are left
    /// out.
    Unknown,
}

struct Walk<'a> {
    equal: EqualZnodes,
    list: &'a mut dyn FnMut(ListedZnode) -> ControlFlow<()>,
    /// The number of equal znodes that are not listed.
    same: u64,
    is_stopped: bool,
}

/// Compares two subtrees, and passes each listed znode to `list` until `list` breaks. The order is
/// depth first, with siblings sorted by name. Returns the number of equal znodes that were not
/// listed.
///
/// - An ephemeral znode counts as missing.
/// - The result never depends on the size or the data of an unreadable znode. A znode that may
///   exist below an unreadable one is `Unknown`.
/// - If a subtree is left out on one side, nothing below its top is listed for either side.
/// - If the top of a side is the root, the subtrees of ZooKeeper and of the console are skipped
///   there.
///
/// # Errors
/// If a path of the source would be too long in the target.
pub fn compare_trees(
    source: Subtree<'_>,
    target: Subtree<'_>,
    equal: EqualZnodes,
    list: &mut dyn FnMut(ListedZnode) -> ControlFlow<()>,
) -> Result<u64, PathError> {
    let mut walk = Walk {
        equal,
        list,
        same: 0,
        is_stopped: false,
    };

    let sides = (source.presence(), target.presence());
    let are_roots = (source.top.is_root(), target.top.is_root());
    walk.visit(sides, || Ok(target.top.clone()), are_roots)?;

    Ok(walk.same)
}

/// Whether a child of the root belongs to ZooKeeper or to the console. Below a chroot, a znode
/// named `zookeeper` is an ordinary znode.
fn is_reserved(name: &str, znode: &Znode) -> bool {
    let is_builtin = || znode.stat().czxid == Zxid(0) || znode.child("quota").is_some();
    name == "zooscope" || name == "zookeeper" && is_builtin()
}

impl<'a> Subtree<'a> {
    fn presence(self) -> Presence<'a> {
        let root = Presence::Present(self.tree.root());
        self.top.segments().fold(root, |parent, name| {
            parent.of_child(parent.znode().and_then(|znode| znode.child(name)))
        })
    }
}

impl<'a> Presence<'a> {
    fn znode(self) -> Option<&'a Znode> {
        match self {
            Self::Present(znode) => Some(znode),
            Self::Absent | Self::Unknown => None,
        }
    }

    fn children(self, is_root: bool) -> impl Iterator<Item = (&'a str, &'a Znode)> {
        let children = self.znode().into_iter().flat_map(Znode::children);
        children.filter(move |(name, child)| !is_root || !is_reserved(name, child))
    }

    fn is_left_out(self) -> bool {
        self.znode().is_some_and(Znode::is_left_out)
    }

    fn has_children(self) -> bool {
        self.znode().is_some_and(|znode| znode.child_count() > 0)
    }

    fn of_child(self, child: Option<&'a Znode>) -> Self {
        match (child, self) {
            (Some(child), _) if child.is_ephemeral() => Self::Absent,
            (Some(child), _) => Self::Present(child),
            (None, Self::Present(parent)) if may_lack_children(parent) => Self::Unknown,
            (None, Self::Present(_) | Self::Absent) => Self::Absent,
            (None, Self::Unknown) => Self::Unknown,
        }
    }
}

/// Whether the tree may be missing children of a znode. Being unreadable is not enough, because a
/// masked znode is unreadable too but has all its children.
fn may_lack_children(znode: &Znode) -> bool {
    let stat = znode.stat();
    let has_more = usize::try_from(stat.num_children).is_ok_and(|all| all > znode.child_count());

    znode.is_left_out() || !znode.readable() && (has_more || !stat.is_known())
}

impl Walk<'_> {
    /// Compares one znode and its subtree. The recursion is at most [`Tree::MAX_DEPTH`] levels
    /// deep. Most znodes are equal leaves, so a path is built only when it is needed.
    fn visit(
        &mut self,
        (source, target): (Presence<'_>, Presence<'_>),
        path: impl FnOnce() -> Result<ZnodePath, PathError>,
        are_roots: (bool, bool),
    ) -> Result<(), PathError> {
        let is_left_out = source.is_left_out() || target.is_left_out();
        let kind = match (source, target) {
            (Presence::Present(source), Presence::Present(target)) => {
                // The sequence counter of `/` cannot be compared, because it also counts the
                // creation of ZooKeeper's and the console's own znodes.
                let has_counter = are_roots == (false, false) && !is_left_out;
                let counter = || has_counter && has_lower_counter(source, target);
                difference(source, target).or_else(|| counter().then_some(DifferenceKind::Counter))
            }
            (Presence::Present(_), Presence::Absent) => Some(DifferenceKind::OnlyInSource),
            (Presence::Absent, Presence::Present(_)) => Some(DifferenceKind::OnlyInTarget),
            (Presence::Present(_), _) | (_, Presence::Present(_)) => Some(DifferenceKind::Unknown),
            _ => return Ok(()),
        };

        let is_listed = kind.is_some()
            || self.equal == EqualZnodes::All
            || source.znode().is_some_and(|znode| !znode.has_whole_data());
        self.same += u64::from(!is_listed);
        if !is_listed && !is_left_out && !source.has_children() && !target.has_children() {
            return Ok(());
        }

        let path = path()?;
        if is_listed {
            let path = path.clone();
            self.is_stopped = (self.list)(ListedZnode { path, kind }).is_break();
        }
        if !is_left_out {
            return self.visit_children((source, target), &path, are_roots);
        }

        if !self.is_stopped {
            let kind = Some(DifferenceKind::LeftOut);
            self.is_stopped = (self.list)(ListedZnode { path, kind }).is_break();
        }
        Ok(())
    }

    /// Visits the children of both sides in the order of their names, and pairs those with the same
    /// name. `are_roots` says whether the source and the target znode are `/`.
    fn visit_children(
        &mut self,
        (source, target): (Presence<'_>, Presence<'_>),
        path: &ZnodePath,
        are_roots: (bool, bool),
    ) -> Result<(), PathError> {
        let mut sources = source.children(are_roots.0).peekable();
        let mut targets = target.children(are_roots.1).peekable();

        while !self.is_stopped {
            let (name, order) = match (sources.peek(), targets.peek()) {
                (Some((left, _)), Some((right, _))) => match left.cmp(right) {
                    Ordering::Greater => (*right, Ordering::Greater),
                    order => (*left, order),
                },
                (Some((name, _)), None) => (*name, Ordering::Less),
                (None, Some((name, _))) => (*name, Ordering::Greater),
                (None, None) => break,
            };

            let in_source = sources.next_if(|_| order.is_le()).map(|(_, child)| child);
            let in_target = targets.next_if(|_| order.is_ge()).map(|(_, child)| child);
            let sides = (source.of_child(in_source), target.of_child(in_target));
            self.visit(sides, || path.child(name), (false, false))?;
        }

        Ok(())
    }
}

/// Whether the target's sequence counter would still be lower than the source's after its missing
/// children are created. Those children are reported separately, and creating each raises the
/// counter.
fn has_lower_counter(source: &Znode, target: &Znode) -> bool {
    let [wanted, reached] = [source, target].map(|znode| znode.stat().children_created() as usize);
    let is_missing =
        |(name, child): &(&str, &Znode)| !child.is_ephemeral() && target.child(name).is_none();

    reached < wanted && reached + source.children().filter(is_missing).count() < wanted
}

fn difference(source: &Znode, target: &Znode) -> Option<DifferenceKind> {
    if !source.readable() || !target.readable() {
        return Some(DifferenceKind::Unknown);
    }

    let is_same = source.is_null() == target.is_null()
        && source.stat().data_length == target.stat().data_length
        && source.data() == target.data();
    (!is_same).then_some(DifferenceKind::Data)
}

impl ListedZnode {
    /// Returns the difference, or `None` if the znode is listed although it is equal.
    pub fn into_difference(self) -> Option<ZnodeDifference> {
        Some(ZnodeDifference {
            path: self.path,
            kind: self.kind?,
        })
    }
}
