//! Facts about directories that do not depend on a recipe: their findings, and how many left-over directories they contain.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{Finding, ZnodePath};

use super::count;
use crate::directory_findings::of_directory;
use crate::tree::{Difference, Tree, Znode};

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Directories {
    findings: OrdMap<ZnodePath, Arc<Vec<Finding>>>,
    /// By parent, see [`is_left_over`].
    left_over: OrdMap<ZnodePath, u32>,
}

impl Directories {
    pub(super) fn add(&mut self, path: &ZnodePath, znode: &Znode) {
        self.update_findings(path, Some(znode));
        if is_left_over(znode) {
            self.update_left_over(path, true);
        }
    }

    pub(super) fn update(&mut self, before: &Tree, after: &Tree, differences: &[Difference]) {
        let paths = differences.iter().map(|difference| &difference.path);
        let touched: BTreeSet<ZnodePath> =
            paths.flat_map(|path| [Some(path.clone()), path.parent()]).flatten().collect();
        for path in &touched {
            let new = after.get(path);
            self.update_findings(path, new);
            let (old, new) = (before.get(path).is_some_and(is_left_over), new.is_some_and(is_left_over));
            if old != new {
                self.update_left_over(path, new);
            }
        }
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (&ZnodePath, &Finding)> {
        self.findings.iter().flat_map(|(path, found)| found.iter().map(move |finding| (path, finding)))
    }

    /// The directories that contain at least this many left-over directories, each with the number.
    pub(crate) fn left_over(&self, min_count: u32) -> impl Iterator<Item = (&ZnodePath, u32)> {
        self.left_over
            .iter()
            .filter(move |(_, count)| **count >= min_count)
            .map(|(path, count)| (path, *count))
    }

    fn update_findings(&mut self, path: &ZnodePath, znode: Option<&Znode>) {
        let found = znode.map(|znode| of_directory(path, znode)).unwrap_or_default();
        if found.is_empty() {
            self.findings.remove(path);
        } else if self.findings.get(path).is_none_or(|known| **known != found) {
            self.findings.insert(path.clone(), Arc::new(found));
        }
    }

    fn update_left_over(&mut self, path: &ZnodePath, add: bool) {
        if let Some(parent) = path.parent() {
            count(&mut self.left_over, parent, add);
        }
    }
}

/// Whether a znode has lost all its children. Some libraries never delete the directory of an unused lock.
pub(crate) fn is_left_over(znode: &Znode) -> bool {
    let stat = znode.stat();
    stat.owner().is_none() && znode.readable() && znode.child_count() == 0 && stat.children_created() > 0
}
