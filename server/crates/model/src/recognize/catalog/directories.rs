//! Facts about directories that do not depend on a recipe: their findings, their sizes, and how many left-over directories they contain.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{Finding, ZnodePath};

use super::sizes::Sizes;
use super::{count, store};
use crate::recognize::directory_findings::of_directory;
use crate::tree::{Difference, Tree, Znode};

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Directories {
    findings: OrdMap<ZnodePath, Arc<Vec<Finding>>>,
    /// By parent, see [`is_left_over`].
    pub(crate) left_over: OrdMap<ZnodePath, u32>,
    pub(crate) sizes: Sizes,
}

impl Directories {
    pub(super) fn add(&mut self, path: &ZnodePath, znode: &Znode) {
        self.update_findings(path, Some(znode));
        self.sizes.update(path, None, Some(znode));
        if is_left_over(znode) {
            self.update_left_over(path, true);
        }
    }

    pub(super) fn update(&mut self, before: &Tree, after: &Tree, differences: &[Difference]) {
        let paths = differences.iter().map(|difference| &difference.path);
        let touched: BTreeSet<ZnodePath> = paths
            .flat_map(|path| [Some(path.clone()), path.parent()])
            .flatten()
            .collect();
        for path in &touched {
            let old = before.get(path);
            let new = after.get(path);
            self.update_findings(path, new);
            self.sizes.update(path, old, new);

            let old = old.is_some_and(is_left_over);
            let new = new.is_some_and(is_left_over);
            if old != new {
                self.update_left_over(path, new);
            }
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

    fn update_left_over(&mut self, path: &ZnodePath, add: bool) {
        if let Some(parent) = path.parent() {
            count(&mut self.left_over, &parent, add);
        }
    }
}

/// Whether a znode has lost all its children. Some libraries never delete the directory of an unused lock.
pub(crate) fn is_left_over(znode: &Znode) -> bool {
    let stat = znode.stat();
    stat.owner().is_none()
        && znode.shows_children()
        && znode.child_count() == 0
        && stat.children_created() > 0
}
