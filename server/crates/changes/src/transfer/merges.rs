//! Finds the items that a transfer would lose, because the source and the target both have an item
//! of that name. Every queue numbers its items from 0, so equal names and even equal data do not
//! show that two items are the same one.

use std::collections::{BTreeSet, HashSet};

use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::action::{SurplusZnodes, Transfer, Warning};

use super::ComparedTrees;
use crate::change::{Change, ChangeKind};
use crate::counters::is_sequential;
use crate::to_u32;

/// Returns a warning if items are merged, or fails unless the request allows that. `writes` are the
/// changes in the target, and `moved` the deletions at the source of a move.
pub(super) fn check_merges(
    request: &Transfer,
    compared: ComparedTrees<'_>,
    writes: &[Change],
    moved: &[Change],
) -> Result<Option<Warning>, TreeRefusal> {
    let mut merged: BTreeSet<&ZnodePath> = BTreeSet::new();
    let mut created = HashSet::new();

    // A user who deletes the surplus znodes has already chosen to discard the target's own items.
    let keeps_items = request.surplus == SurplusZnodes::Keep;
    for Change { path, kind, .. } in writes {
        match kind {
            ChangeKind::Create { .. } => {
                created.insert(path);
            }
            ChangeKind::SetData { .. } if keeps_items && is_sequential(compared.target, path) => {
                merged.insert(path);
            }
            _ => {}
        }
    }

    let moved_items = moved
        .iter()
        .filter(|deletion| is_sequential(compared.source.tree, &deletion.path));
    let copies = moved_items.filter_map(|deletion| Some(&deletion.moved_to()?.path));
    merged.extend(copies.filter(|copy| !created.contains(copy)));

    let count = to_u32(merged.len());
    match merged.first() {
        None => Ok(None),
        Some(_) if request.merge_items => Ok(Some(Warning::EqualItemsMerge { count })),
        Some(&first) => Err(TreeRefusal::ItemsWouldMerge {
            first: first.into(),
            count,
        }),
    }
}
