//! Restores what the files of other tools lack: sequence counters, and the owners of the members of
//! locks.

use zooscope_changes::{LockMembers, counter_after};
use zooscope_model::{Record, Revision, Tree, Znode, lock_of_member};
use zooscope_protocol::{ClusterInfo, Timestamp, ZnodePath};

use crate::tree_file::TreeFile;

/// A placeholder for the session of a lock member, which the file does not record.
const SOME_SESSION: i64 = 1;

/// Sets the sequence counter of each directory for which the file `lacks_counter`, so that its next
/// sequential child is numbered after the children in the file. This console's own files lack the
/// counters of the parents of selected or saved znodes.
pub(super) fn add_counters(file: &mut TreeFile, lacks_counter: fn(&TreeFile, &Znode) -> bool) {
    let before = file.tree.clone();
    for (path, znode) in before.subtree(&file.top) {
        let counters = znode.children().map(|(name, _)| counter_after(name));
        let counter = counters.max().unwrap_or(0);

        if counter > znode.stat().children_created() && lacks_counter(file, znode) {
            update(&mut file.tree, &path, |record| {
                // The counter is computed as half the sum of `cversion` and `num_children`, and the
                // stats of a file have no `num_children`.
                record.stat.cversion = counter.cast_signed().wrapping_mul(2);
            });
        }
    }
}

/// Marks the members of locks as ephemeral, so that they are neither compared nor imported. A
/// member that is imported as persistent would hold its lock for ever.
pub(super) fn leave_out_lock_members(file: &mut TreeFile) {
    // The members are found by building a revision from the file's tree, which recognises its locks
    // as a mirror would. The time does not matter for that.
    let never = Timestamp::default();
    let first = Revision::first(ClusterInfo::default(), never);
    let recognized = first.next(file.tree.clone(), ClusterInfo::default(), never);

    let znodes = recognized.tree.subtree(&file.top).skip(1);
    for (path, _) in znodes.filter(|(_, znode)| znode.child_count() == 0) {
        let Some(lock) = lock_of_member(&recognized, &path) else {
            continue;
        };

        update(&mut file.tree, &path, |record| {
            record.stat.ephemeral_owner = SOME_SESSION;
        });
        let members = file.lock_members.get_or_insert(LockMembers {
            count: 0,
            first_lock: lock,
        });
        members.count += 1;
    }
}

fn update(tree: &mut Tree, path: &ZnodePath, change: impl FnOnce(&mut Record)) {
    let Some(znode) = tree.get(path) else { return };

    let mut record = znode.record();
    change(&mut record);
    tree.put(path, record);
}
