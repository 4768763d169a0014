//! Facts about directories that do not depend on a recipe: their findings, their sizes, and how
//! many of their subdirectories are *left over*, which means that they had children once and are
//! empty now.

use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{Finding, ZnodePath};

use super::sizes::Sizes;
use super::{count, store};
use crate::recognize::directory_findings::of_directory;
use crate::recognize::family_patterns::family_pattern;
use crate::small_map::SmallMap;
use crate::tree::{Difference, Tree, Znode};

/// A count for each family of siblings whose names differ only in an id. The key is their
/// [`family_pattern`].
pub(crate) type FamilyCounts = SmallMap<ZnodePath, u32>;

/// The facts about all directories of a tree. A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Directories {
    pub(crate) findings: OrdMap<ZnodePath, Arc<Vec<Finding>>>,
    /// The number of [left-over](is_left_over) directories under each parent.
    pub(crate) left_over: OrdMap<ZnodePath, u32>,
    pub(crate) left_over_by_family: FamilyCounts,
    pub(crate) sizes: Sizes,
}

impl Directories {
    pub(super) fn add(&mut self, path: &ZnodePath, znode: &Znode) {
        self.update_findings(path, Some(znode));
        self.sizes.update(path, None, Some(znode));
        self.update_left_over(path, None, Some(znode));
    }

    pub(super) fn update(&mut self, before: &Tree, after: &Tree, differences: &[Difference]) {
        for path in &Difference::with_parents(differences) {
            let old = before.get(path);
            let new = after.get(path);
            self.update_findings(path, new);
            self.sizes.update(path, old, new);
            self.update_left_over(path, old, new);
        }
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (&ZnodePath, &Finding)> {
        self.findings
            .iter()
            .flat_map(|(path, found)| found.iter().map(move |finding| (path, finding)))
    }

    fn update_findings(&mut self, path: &ZnodePath, znode: Option<&Znode>) {
        let found = znode.map(|znode| of_directory(path, znode));
        store(
            &mut self.findings,
            path,
            found.filter(|found| !found.is_empty()),
        );
    }

    fn update_left_over(&mut self, path: &ZnodePath, old: Option<&Znode>, new: Option<&Znode>) {
        count_left_over(&mut self.left_over_by_family, path, old, new);

        let [was, is] = [old, new].map(|znode| znode.is_some_and(is_left_over));
        if was != is
            && let Some(parent) = path.parent()
        {
            count(&mut self.left_over, &parent, is);
        }
    }
}

/// Updates the count of [left-over](is_left_over) directories in the family of a znode that has
/// changed from `old` to `new`. A znode whose name has no number or id belongs to no family, and is
/// not counted.
pub(crate) fn count_left_over(
    counts: &mut FamilyCounts,
    path: &ZnodePath,
    old: Option<&Znode>,
    new: Option<&Znode>,
) {
    let [old, new] = [old, new].map(|znode| {
        znode.filter(|znode| is_left_over(znode))?;
        Some(family_pattern(path)).filter(|pattern| pattern != path)
    });
    counts.recount(old, new);
}

/// Whether a znode has lost all its children. Some libraries never delete the directory of an
/// unused lock.
pub(crate) fn is_left_over(znode: &Znode) -> bool {
    let stat = znode.stat();
    stat.owner().is_none()
        && znode.shows_children()
        && znode.child_count() == 0
        && stat.children_created() > 0
}
