//! The *pass* is a cursor that circles through the tree to search for changes that have sent no
//! event. It moves only while there is a [`Doubt`], which is a reason to suspect such a change.
//!
//! A doubt is cleared when the cursor has made one full lap from where it was when the doubt was
//! raised. So a new doubt never restarts the pass, and no znode waits longer than one lap.

use std::collections::BTreeMap;

use zooscope_model::Tree;
use zooscope_protocol::ZnodePath;

/// The kind of change that may have happened without an event. Each variant includes the ones
/// before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    /// Something was written, and nothing points to a hidden change.
    Written,
    /// Private znodes may have been created or deleted.
    Children,
    /// No event or stat accounts for a transaction, so any stat may have changed.
    Stats,
}

#[derive(Debug)]
pub(super) struct Pass {
    /// The next znode to check. It is stored as a path, because an iterator would keep an old tree
    /// in memory.
    cursor: Position,
    /// The position at which each open doubt will be cleared.
    ends: BTreeMap<Doubt, Position>,
}

#[derive(Debug)]
struct Position {
    lap: u64,
    path: ZnodePath,
}

impl Default for Pass {
    fn default() -> Self {
        Self {
            cursor: Position {
                lap: 0,
                path: ZnodePath::root(),
            },
            ends: BTreeMap::new(),
        }
    }
}

impl Pass {
    pub(super) fn raise(&mut self, doubt: Doubt) {
        let end = Position {
            lap: self.cursor.lap + 1,
            path: self.cursor.path.clone(),
        };
        self.ends.insert(doubt, end);
    }

    /// Returns the strongest open doubt, or `None` if nothing needs to be read.
    pub(super) fn doubt(&self) -> Option<Doubt> {
        self.ends.keys().next_back().copied()
    }

    /// The next znode to check. It may have been deleted.
    pub(super) fn path(&self) -> &ZnodePath {
        &self.cursor.path
    }

    /// Moves the cursor to the next znode in the order of [`Tree::walk`]. After the last znode, it
    /// wraps around to the root.
    pub(super) fn advance(&mut self, tree: &Tree) {
        let root = ZnodePath::root();
        let next = tree.subtree_after(&root, &self.cursor.path).next();
        self.cursor.lap += u64::from(next.is_none());
        self.cursor.path = next.map_or(root, |(path, _)| path);

        self.ends.retain(|_, end| self.cursor.is_before(end));
    }
}

impl Position {
    fn is_before(&self, other: &Self) -> bool {
        let by_path = || self.path.segments().cmp(other.path.segments());
        self.lap.cmp(&other.lap).then_with(by_path).is_lt()
    }
}

/// Returns the next znode after `path` that has children, in the order of [`Tree::walk`]. Children
/// that are left out count too. A directory that contains only leaves is skipped over in constant
/// time.
pub(super) fn next_directory(tree: &Tree, path: &ZnodePath) -> Option<ZnodePath> {
    // No name is empty, so this starts at the first child if `name` is empty.
    let first_after = |parent: &ZnodePath, name: &str| {
        tree.get(parent)
            .filter(|znode| znode.descendants() > znode.child_count() as u64 || znode.is_partial())?
            .children_after(name)
            .filter(|(_, child)| child.child_count() > 0 || child.is_left_out())
            .find_map(|(name, _)| parent.child(name).ok())
    };

    first_after(path, "").or_else(|| {
        std::iter::successors(Some(path.clone()), ZnodePath::parent)
            .find_map(|path| first_after(&path.parent()?, path.name()))
    })
}

#[cfg(test)]
mod tests {
    use zooscope_model::Record;

    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn tree_of(paths: &[&str]) -> Tree {
        let mut tree = Tree::default();
        for text in paths {
            tree.put_with_ancestors(&path(text), Record::default());
        }
        tree
    }

    /// Checks up to `limit` znodes, and returns each with its doubt.
    fn check(pass: &mut Pass, tree: &Tree, limit: usize) -> Vec<String> {
        let next = || {
            let checked = format!("{} {:?}", pass.path(), pass.doubt()?);
            pass.advance(tree);
            Some(checked)
        };
        std::iter::from_fn(next).take(limit).collect()
    }

    #[test]
    fn doubt_costs_one_lap_and_none_costs_nothing() {
        let tree = tree_of(&["/a", "/b"]);
        let mut pass = Pass::default();
        assert!(check(&mut pass, &tree, 9).is_empty());

        pass.raise(Doubt::Written);
        assert_eq!(
            check(&mut pass, &tree, 9),
            ["/ Written", "/a Written", "/b Written"]
        );
    }

    #[test]
    fn each_doubt_gets_a_whole_lap_from_where_it_was_raised() {
        // As text, `/a-b` sorts before `/a/b`.
        let tree = tree_of(&["/a/b", "/a-b"]);
        let mut pass = Pass::default();
        pass.raise(Doubt::Written);
        check(&mut pass, &tree, 2);

        pass.raise(Doubt::Stats);
        assert_eq!(check(&mut pass, &tree, 1), ["/a/b Stats"]);

        pass.raise(Doubt::Written);
        assert_eq!(
            check(&mut pass, &tree, 9),
            ["/a-b Stats", "/ Stats", "/a Stats", "/a/b Written"]
        );
    }

    #[test]
    fn lap_ends_although_its_last_znode_was_deleted() {
        let mut tree = tree_of(&["/a", "/b", "/c"]);
        let mut pass = Pass::default();
        pass.raise(Doubt::Written);
        check(&mut pass, &tree, 2);

        pass.raise(Doubt::Stats);
        tree.remove(&path("/b"));
        assert_eq!(
            check(&mut pass, &tree, 9),
            ["/b Stats", "/c Stats", "/ Stats", "/a Stats"]
        );
    }

    #[test]
    fn directories_come_without_their_leaves() {
        let tree = tree_of(&["/a/x", "/a/y/z", "/b", "/c/x", "/d"]);
        let next = |path: &ZnodePath| next_directory(&tree, path);
        let directories: Vec<_> = std::iter::successors(Some(ZnodePath::root()), next).collect();

        assert_eq!(directories, ["/", "/a", "/a/y", "/c"].map(path));
    }
}
