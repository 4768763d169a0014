//! Finds the items that a transfer would lose, because the source and the target both have an item
//! of that name. Every queue numbers its items from 0, so equal names and even equal data do not
//! show that two items are the same one.

use std::collections::{BTreeSet, HashSet};

use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::action::{DifferentZnodes, SurplusZnodes, Transfer, Warning};
use zooscope_protocol::tree::compare::DifferenceKind;

use super::ComparedTrees;
use crate::change::{Change, ChangeKind};
use crate::counters::is_sequential;
use crate::to_u32;

/// Fails if items are merged or dropped, unless the request allows that. Returns the warning about
/// the merged ones. `writes` are the changes in the target, and `moved` the deletions at the source
/// of a move.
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
    let warning = (count > 0).then_some(Warning::EqualItemsMerge { count });

    // An item whose name is taken by a different one is left out, and the items behind it would
    // arrive without it. A plan without changes is refused for that reason instead.
    let mut lost = merged;
    let has_changes = !writes.is_empty() || !moved.is_empty();
    if has_changes && request.different == DifferentZnodes::Keep {
        let dropped = compared.differences.iter().filter(|difference| {
            matches!(
                difference.kind,
                DifferenceKind::Data | DifferenceKind::DataAndAcl
            ) && is_sequential(compared.target, &difference.path)
        });
        lost.extend(dropped.map(|difference| &difference.path));
    }

    match lost.first() {
        Some(&first) if !request.merge_items => Err(TreeRefusal::ItemsWouldMerge {
            first: first.into(),
            count: to_u32(lost.len()),
        }),
        _ => Ok(warning),
    }
}
