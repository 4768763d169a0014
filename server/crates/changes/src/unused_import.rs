//! Detects subtrees that the console has imported and that no client has used yet. An import can
//! make a subtree look like a protected application, such as Kafka. Until a client uses the
//! subtree, that protection must not prevent the import from being continued or undone.
//!
//! Each transaction of the console creates a commit marker, so a znode that the console wrote has
//! the czxid of a marker.

use std::collections::HashSet;

use zooscope_model::{Revision, Znode, application_warning, check_reserved};
use zooscope_protocol::{ZnodePath, Zxid};

use crate::marker_directory;

/// Returns the revision as it would be without the znodes at or below `top` that the console has
/// created. Returns `None` if a client has changed one of those znodes, or their children.
pub(crate) fn without_imports(revision: &Revision, top: &ZnodePath) -> Option<Revision> {
    let markers = revision.tree.get(&marker_directory())?.children();
    let own: HashSet<Zxid> = markers.map(|(_, marker)| marker.stat().czxid).collect();

    let is_created = |znode: &Znode| own.contains(&znode.stat().czxid);
    let is_unused = |znode: &Znode| {
        own.contains(&znode.stat().mzxid)
            && own.contains(&znode.stat().pzxid)
            && znode.children().all(|(_, child)| is_created(child))
    };

    let mut tree = revision.tree.clone();
    for (path, znode) in revision.tree.subtree(top) {
        if !is_created(znode) || check_reserved(&path).is_err() {
            continue;
        }
        if !is_unused(znode) {
            return None;
        }
        tree.remove(&path);
    }

    Some(revision.next(tree, revision.info.clone(), revision.at))
}

/// Returns whether the application that owns a path was imported and never used. The import may
/// have taken several jobs, so this checks the whole application rather than the scope of one job.
pub(crate) fn is_in_unused_import(revision: &Revision, path: &ZnodePath) -> bool {
    let Some(top) = revision.application_top(path) else {
        return false;
    };

    // An application that is installed at `/` has several top-level znodes, so the root is checked
    // too.
    let root = top.parent().filter(ZnodePath::is_root);
    let scopes = [top].into_iter().chain(root);
    let mut earlier = scopes.filter_map(|scope| without_imports(revision, &scope));
    earlier.any(|earlier| application_warning(&earlier, path).is_none())
}
