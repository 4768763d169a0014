//! Restores what the files of other tools lack: sequence counters, and the owners of the members of locks.

use zooscope_changes::LockMembers;
use zooscope_model::{Record, Revision, Tree, lock_of_member};
use zooscope_protocol::{ClusterInfo, Timestamp, ZnodePath};

use crate::tree_file::TreeFile;

const SEQUENCE_DIGITS: usize = 10;
/// Stands for the unknown session of a member.
const SOME_SESSION: i64 = 1;

/// The next sequential child of each directory must come after those in the file.
pub(super) fn add_counters(file: &mut TreeFile) {
    let before = file.tree.clone();
    for (path, znode) in before.subtree(&file.top) {
        let counters = znode.children().map(|(name, _)| counter_after(name));

        if let Some(counter) = counters.max().filter(|counter| *counter > 0) {
            update(&mut file.tree, &path, |record| {
                record.stat.cversion = counter.wrapping_mul(2);
            });
        }
    }
}

/// Makes the members of locks ephemeral, so that they are neither compared nor imported. A persistent one would hold its lock for ever.
pub(super) fn leave_out_lock_members(file: &mut TreeFile) {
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

/// The lowest counter of a parent that can have numbered this name. 0 if the name has no number.
fn counter_after(name: &str) -> i32 {
    let start = name.len().checked_sub(SEQUENCE_DIGITS);
    let digits = start.and_then(|start| name.get(start..));
    let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));

    // A number from a billion on is more likely a time, and no counter could be raised that far.
    let digits = digits.filter(|digits| digits.starts_with('0'));
    let number = digits.and_then(|digits| digits.parse::<i32>().ok());
    number.map_or(0, |number| number.saturating_add(1))
}
