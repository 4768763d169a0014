//! Restores what the files of other tools lack: sequence counters, and the owners of the members of
//! locks.

use zooscope_changes::LockMembers;
use zooscope_model::{Record, Revision, Tree, lock_of_member};
use zooscope_protocol::{ClusterInfo, Timestamp, ZnodePath};

use crate::tree_file::TreeFile;

const SEQUENCE_DIGITS: usize = 10;
/// A placeholder for the session of a lock member, which the file does not record.
const SOME_SESSION: i64 = 1;

/// Sets the sequence counter of each directory, so that its next sequential child is numbered after
/// the children in the file.
pub(super) fn add_counters(file: &mut TreeFile) {
    let before = file.tree.clone();
    for (path, znode) in before.subtree(&file.top) {
        let counters = znode.children().map(|(name, _)| counter_after(name));

        if let Some(counter) = counters.max().filter(|counter| *counter > 0) {
            update(&mut file.tree, &path, |record| {
                // The counter is computed as half the sum of `cversion` and `num_children`, and the
                // stats of a file have no `num_children`.
                record.stat.cversion = counter.wrapping_mul(2);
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

/// Returns the lowest sequence counter that a parent can have after it has numbered this name.
/// Returns 0 if the name has no sequence number.
fn counter_after(name: &str) -> i32 {
    let start = name.len().checked_sub(SEQUENCE_DIGITS);
    let digits = start.and_then(|start| name.get(start..));
    let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));

    // A number of a billion or more is probably a timestamp, and no counter could be raised that
    // far.
    let digits = digits.filter(|digits| digits.starts_with('0'));
    let number = digits.and_then(|digits| digits.parse::<i32>().ok());
    number.map_or(0, |number| number.saturating_add(1))
}
