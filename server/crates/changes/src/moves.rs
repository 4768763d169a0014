//! Orders the changes of a move, so that each znode is in both places for the shortest time. A consumer could take a queue item there
//! twice.
//!
//! A leaf is deleted right after its copy is written: in the same transaction, or between clusters in the next one. Directories
//! follow at the end.

use std::collections::{HashMap, HashSet};

use zooscope_protocol::ZnodePath;

use crate::change::{Change, batches};
use crate::job::Part;

/// `target` and `source` have the changes of both sides. The deletions in `source` have children before their parents.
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

/// Returns the deletions that can follow a single write, by the path of that write, and the others in a valid order.
fn split_deletions(
    deletions: Vec<Change>,
    writes: &[Change],
) -> (HashMap<ZnodePath, Change>, Vec<Change>) {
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
            // The directory of its claim may be deleted too.
            items.push(deletion);
        } else {
            others.push(deletion);
        }
    }

    items.append(&mut others);
    (leaves, items)
}
