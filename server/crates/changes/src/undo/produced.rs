//! Finds the items that producers have added to a directory since it was created again, by an
//! interrupted undo or by its clients. Their numbers may be those of the deleted items.

use std::collections::{HashMap, HashSet};

use zooscope_model::{Revision, new_children};
use zooscope_protocol::ZnodePath;

use super::saved_in;
use crate::change::data_hash;
use crate::counters::counter_after;
use crate::numbering::{Authorship, numbered_children};
use crate::probe::{Answer, DataAnswer};
use crate::saved::{SavedChange, SavedTransaction, ZnodeSnapshot};

/// Returns the items by their directory. `current` has the data hashes of the znodes that have the
/// name of a saved one.
pub(super) fn produced_items(
    revision: &Revision,
    transactions: &[SavedTransaction],
    cluster: &str,
    current: &HashMap<ZnodePath, DataAnswer>,
) -> Vec<(ZnodePath, HashSet<ZnodePath>)> {
    let mut deleted = HashMap::<ZnodePath, Vec<&ZnodeSnapshot>>::new();
    for item in saved_in(transactions, cluster) {
        // A directory that is younger than its child has a new counter.
        if item.change == SavedChange::Deleted
            && counter_after(item.path.name()) > 0
            && let Some(parent) = item.path.parent()
            && let Some(directory) = revision.tree.get(&parent)
            && directory.stat().czxid > item.stat.czxid
        {
            deleted.entry(parent).or_default().push(item);
        }
    }
    if deleted.is_empty() {
        return Vec::new();
    }

    let authorship = Authorship::of(revision);
    let undone: HashSet<_> = transactions.iter().flat_map(|it| &it.undone).collect();

    let mut produced = Vec::new();
    for (path, items) in deleted {
        let Some(directory) = revision.tree.get(&path) else {
            continue;
        };
        let children = numbered_children(&path, directory);
        let mut candidates: HashSet<ZnodePath> = children
            .filter(|(child, _, stat)| {
                authorship.is_produced(&directory.stat(), child, stat) && !undone.contains(child)
            })
            .map(|(child, ..)| child)
            .collect();

        let rules = new_children(revision, &path);
        if candidates.is_empty() || !rules.is_idle() {
            continue;
        }

        // A missing marker proves nothing unless the console has created the directory. An item
        // with the saved name and data may have come from a backup, and only a low counter or a
        // reused name shows that the numbers have started again.
        if !authorship.is_own_directory(&directory.stat()) {
            let counter = directory.stat().children_created();
            let mut has_restarted = false;
            for item in items {
                if let Some(Answer::Found(hash, _)) = current.get(&item.path)
                    && *hash == data_hash(item.data.as_deref())
                {
                    candidates.remove(&item.path);
                }
                has_restarted |=
                    counter < counter_after(item.path.name()) || candidates.contains(&item.path);
            }

            if !has_restarted || !rules.is_consumed {
                continue;
            }
        }
        produced.push((path, candidates));
    }
    produced
}
