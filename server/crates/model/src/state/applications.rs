//! Divides the tree among the applications that use it. Each znode belongs to the nearest enclosing
//! subtree of a known application. Any other znode is grouped under its top-level ancestor.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use zooscope_protocol::ZnodePath;

use crate::learn::LockClass;
use crate::recognize::recipes::{Extent, KnownApplication};
use crate::state::ClusterState;
use crate::tree::{Tree, Znode};

/// The children of `/` that ZooKeeper and the console use themselves.
const RESERVED: [&str; 2] = ["zookeeper", "zooscope"];

#[derive(Default)]
pub(crate) struct Applications {
    /// The applications, by their keys.
    pub(crate) all: BTreeMap<String, DetectedApplication>,
    /// For each subtree, the key of the application that owns it.
    subtrees: BTreeMap<ZnodePath, String>,
}

#[derive(Default)]
pub(crate) struct DetectedApplication {
    /// The name of the known application. `None` for a subtree that belongs to no known
    /// application.
    pub(crate) name: Option<&'static str>,
    pub(crate) known: Option<&'static KnownApplication>,
    pub(crate) roots: BTreeSet<ZnodePath>,
    pub(crate) znodes: u64,
    pub(crate) bytes: u64,
    /// The number of left-out subtrees within the application.
    pub(crate) left_out: u64,
    subtrees: Vec<ZnodePath>,
    /// The subtrees that are nested directly inside this application's subtrees.
    inner_subtrees: Vec<ZnodePath>,
}

impl Applications {
    /// Divides the tree of a state. Linear in the number of application roots and children of `/`.
    pub(crate) fn of(state: &ClusterState) -> Self {
        let mut applications = Self::default();
        applications.add_known(state);
        applications.add_libraries(state);
        applications.add_others(&state.tree);
        applications.measure(&state.tree);
        applications
    }

    /// Returns the key of the application that owns a path. The znode need not exist.
    pub(crate) fn owner(&self, path: &ZnodePath) -> Option<&str> {
        let mut ancestors = successors(Some(path.clone()), ZnodePath::parent);
        ancestors.find_map(|top| self.subtrees.get(&top).map(String::as_str))
    }

    /// The number of an application's locks of one class.
    pub(crate) fn lock_count(&self, state: &ClusterState, key: &str, class: LockClass) -> u32 {
        let Some(application) = self.all.get(key) else {
            return 0;
        };
        let count = |tops: &[ZnodePath]| -> u32 {
            let locks = &state.observations.locks;
            tops.iter().map(|top| locks.count_within(top, class)).sum()
        };
        count(&application.subtrees).saturating_sub(count(&application.inner_subtrees))
    }

    /// Returns up to `limit` locks of one class from each subtree of an application. Within each
    /// subtree they are sorted by path.
    pub(crate) fn first_locks<'a>(
        &self,
        state: &'a ClusterState,
        key: &str,
        class: LockClass,
        limit: usize,
    ) -> BTreeSet<&'a ZnodePath> {
        let tops = self.all.get(key).into_iter().flat_map(|it| &it.subtrees);
        let first_below = |top| {
            let locks = state.observations.locks.all.within(class, top);
            locks
                .filter(|path| self.owner(path) == Some(key))
                .take(limit)
        };
        tops.flat_map(first_below).collect()
    }

    fn add_known(&mut self, state: &ClusterState) {
        for (root, known) in state.catalog.applications.outermost() {
            // The root may be hidden from the reader.
            if state.tree.get(&root).is_none() {
                continue;
            }

            let name = known.name;
            let key = match known.extent {
                Extent::Root => format!("{name}{root}"),
                Extent::Siblings => {
                    format!("{name}{}", root.parent().unwrap_or_else(ZnodePath::root))
                }
                Extent::Tree => name.to_owned(),
            };

            let subtrees = known.subtrees(&state.tree, &root, self.subtrees.contains_key(&root));
            let application = self.add(key, root, subtrees);
            application.name = Some(name);
            application.known = Some(known);
        }
    }

    fn add_libraries(&mut self, state: &ClusterState) {
        for (name, directory) in state.observations.locks.libraries() {
            let application = self.add(name.to_owned(), directory.clone(), vec![directory.clone()]);
            application.name = Some(name);
        }
    }

    fn add_others(&mut self, tree: &Tree) {
        // A top-level znode that contains nothing but known applications is not an application
        // itself.
        let ancestors = self
            .subtrees
            .keys()
            .flat_map(|top| successors(top.parent(), ZnodePath::parent));
        let ancestors: BTreeSet<ZnodePath> = ancestors.collect();

        let names = tree.root().children().map(|(name, _)| name);
        let tops = names.filter(|name| !RESERVED.contains(name));
        for top in tops.filter_map(|name| ZnodePath::root().child(name).ok()) {
            if self.has_other_znodes(tree, &top, &ancestors) {
                self.add(top.to_string(), top.clone(), vec![top]);
            }
        }
    }

    fn has_other_znodes(
        &self,
        tree: &Tree,
        path: &ZnodePath,
        ancestors: &BTreeSet<ZnodePath>,
    ) -> bool {
        let names = tree.get(path).into_iter().flat_map(Znode::children);
        let mut children = names.filter_map(|(name, _)| path.child(name).ok());

        !self.subtrees.contains_key(path)
            && (!ancestors.contains(path)
                || children.any(|child| self.has_other_znodes(tree, &child, ancestors)))
    }

    fn add(
        &mut self,
        key: String,
        root: ZnodePath,
        subtrees: Vec<ZnodePath>,
    ) -> &mut DetectedApplication {
        for top in subtrees {
            self.subtrees.entry(top).or_insert_with(|| key.clone());
        }

        let application = self.all.entry(key).or_default();
        application.roots.insert(root);
        application
    }

    /// Adds up the size of each application. An inner subtree is visited after the one around it,
    /// and its znodes are subtracted from that outer one.
    fn measure(&mut self, tree: &Tree) {
        for (top, key) in &self.subtrees {
            let Some((znode, application)) = tree.get(top).zip(self.all.get_mut(key)) else {
                continue;
            };
            let znodes = znode.descendants() + 1;
            application.znodes += znodes;
            application.bytes += znode.subtree_bytes();
            application.left_out += znode.left_out_count();
            application.subtrees.push(top.clone());

            let outer = top
                .parent()
                .and_then(|parent| self.owner(&parent).map(str::to_owned));
            if let Some(outer) = outer.and_then(|key| self.all.get_mut(&key)) {
                outer.inner_subtrees.push(top.clone());
                outer.znodes = outer.znodes.saturating_sub(znodes);
                outer.bytes = outer.bytes.saturating_sub(znode.subtree_bytes());
                outer.left_out = outer.left_out.saturating_sub(znode.left_out_count());
            }
        }
    }
}

impl DetectedApplication {
    /// Returns the lowest common ancestor of the application's roots.
    pub(crate) fn root(&self) -> ZnodePath {
        let mut ancestors = successors(self.roots.first().cloned(), ZnodePath::parent);
        let common = ancestors.find(|top| self.roots.iter().all(|root| root.is_within(top)));
        common.unwrap_or_else(ZnodePath::root)
    }
}
