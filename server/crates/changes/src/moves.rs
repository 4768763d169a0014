//! Orders the changes of a move, so that each znode exists in both places for the shortest possible
//! time. During that time, a queue item could be consumed twice.
//!
//! A leaf is deleted right after its copy is written: in the same transaction within one cluster,
//! or in the next transaction between two clusters. Directories are deleted at the end.

use std::collections::{HashMap, HashSet};

use zooscope_protocol::ZnodePath;

use crate::change::{Change, batches};
use crate::job::Part;

/// Interleaves the writes in `target` with the deletions in `source`. The deletions must list
/// children before their parents.
pub(crate) fn interleave(mut target: Part, mut source: Part) -> Vec<Part> {
    let writes = std::mem::take(&mut target.changes);
    let (mut leaves, rest) = split_deletions(std::mem::take(&mut source.changes), &writes);

    if target.cluster == source.cluster {
        for write in writes {
            let deletion = leaves.remove(&write.path);
            target.changes.push(write);
            target.changes.extend(deletion);
        }
        target.changes.extend(rest);
        return vec![target];
    }

    let mut parts = Vec::new();
    for batch in batches(&writes, target.limit) {
        let deletions = batch.iter().filter_map(|write| leaves.remove(&write.path));
        let deletions = Part {
            completes_move: true,
            ..source.with_changes(deletions.collect())
        };
        parts.extend([target.with_changes(batch.to_vec()), deletions]);
    }

    parts.push(source.with_changes(rest));
    parts
}

/// Splits the deletions into two groups. The first has those that can directly follow the one write
/// of their copy, keyed by the path of the copy. The second has the rest, in a valid order.
fn split_deletions(
    deletions: Vec<Change>,
    writes: &[Change],
) -> (HashMap<ZnodePath, Change>, Vec<Change>) {
    // `written` has the copies that get data. `written_again` has those with a further change, such
    // as a new ACL or a raised counter, which are not complete after one write.
    let mut written = HashSet::new();
    let mut written_again = HashSet::new();
    for write in writes {
        match write.new_data() {
            Some(_) => written.insert(&write.path),
            None => written_again.insert(&write.path),
        };
    }

    let mut leaves = HashMap::new();
    let mut items = Vec::new();
    let mut others = Vec::new();
    for deletion in deletions {
        let Some((expected, copy)) = deletion.expected().zip(deletion.moved_to()) else {
            others.push(deletion);
            continue;
        };

        let is_leaf = expected.num_children == 0;
        if is_leaf && written.contains(&copy.path) && !written_again.contains(&copy.path) {
            leaves.insert(copy.path.clone(), deletion);
        } else if is_leaf && copy.claim.is_some() {
            // Queue items are deleted before the other znodes, which may include the directory of
            // their claims.
            items.push(deletion);
        } else {
            others.push(deletion);
        }
    }

    items.append(&mut others);
    (leaves, items)
}
