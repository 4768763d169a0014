//! The differences between two trees. Subtrees that both share are skipped.

use std::collections::BTreeMap;

use imbl::ordmap::DiffItem;
use zooscope_protocol::ZnodePath;

use super::{Tree, Znode};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub path: ZnodePath,
    pub kind: DifferenceKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DifferenceKind {
    Created,
    Deleted,
    /// The stat, the data or the readability differs. Also for a znode that was deleted and recreated: its `czxid` differs.
    Changed,
}

/// The differences from `before` to `after`: parents before their children, siblings sorted by name. Includes every znode of a created
/// or deleted subtree.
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
    if before.record() != after.record() {
        found.push(Difference { path: path.clone(), kind: DifferenceKind::Changed });
    }
    for item in before.child_map().diff(after.child_map()) {
        let (DiffItem::Add(name, _) | DiffItem::Remove(name, _) | DiffItem::Update { new: (name, _), .. }) =
            item;
        let Ok(path) = path.child(name) else { continue };
        match item {
            DiffItem::Add(_, child) => add_subtree(&path, child.znode(), DifferenceKind::Created, found),
            DiffItem::Remove(_, child) => add_subtree(&path, child.znode(), DifferenceKind::Deleted, found),
            DiffItem::Update { old, new } => compare(&path, old.1.znode(), new.1.znode(), found),
        }
    }
}

fn add_subtree(path: &ZnodePath, znode: &Znode, kind: DifferenceKind, found: &mut Vec<Difference>) {
    found.push(Difference { path: path.clone(), kind });
    for (name, child) in znode.children() {
        if let Ok(path) = path.child(name) {
            add_subtree(&path, child, kind, found);
        }
    }
}
