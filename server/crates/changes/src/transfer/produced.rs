//! Finds the items that producers have added to a directory since an earlier import, copy or move
//! created it. If that job was interrupted, they may have the names of items that it has not
//! written yet.

use std::collections::HashMap;

use zooscope_model::{Revision, Tree, Znode, new_children};
use zooscope_protocol::action::{DifferentZnodes, SurplusZnodes};
use zooscope_protocol::tree::compare::{DifferenceKind, ZnodeDifference};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::{ComparedTrees, ImportedFile, TransferInput};
use crate::numbering::{Authorship, numbered_children};

/// The producers' items, and the comparison as it will be when they have made way.
#[derive(Debug)]
pub(super) struct ProducedItems {
    pub(super) paths: Vec<ZnodePath>,
    target: Tree,
    differences: Vec<ZnodeDifference>,
}

impl ProducedItems {
    /// Returns `None` if there are no such items, if the user has chosen to discard the target's
    /// items, or if the job may run without raising the counters.
    pub(super) fn find(
        input: TransferInput<'_>,
        file: Option<&ImportedFile<'_>>,
        revision: &Revision,
    ) -> Option<Self> {
        let TransferInput {
            request, compared, ..
        } = input;
        let overwrites_items = request.merge_items && request.different == DifferentZnodes::Replace;
        if overwrites_items || request.allow_reorder || request.surplus == SurplusZnodes::Delete {
            return None;
        }

        let candidates = candidates(compared.target, &request.to, revision);
        if candidates.is_empty() {
            return None;
        }

        let differences = compared.differences.iter();
        let mut kinds: HashMap<_, _> = differences.map(|it| (it.path.clone(), it.kind)).collect();
        let mut target = compared.target.clone();
        let mut paths = Vec::new();

        for (path, directory_created) in candidates {
            let source = path.rebased(&request.to, compared.source.top);
            let source = source.and_then(|source| compared.source.tree.get(&source));

            // Equal data can mean that the source was taken from this directory, but not if the
            // source's item is older than the directory.
            let is_older = |item: &Znode| {
                let existed = file.map_or(Some(item.stat().ctime), |file| file.exported_at);
                existed.is_some_and(|time| time < directory_created)
            };
            let is_reused = match kinds.get(&path) {
                Some(DifferenceKind::OnlyInTarget) => false,
                Some(DifferenceKind::Data | DifferenceKind::DataAndAcl) => true,
                None | Some(DifferenceKind::Acl) if source.is_some_and(is_older) => true,
                _ => continue,
            };

            if is_reused {
                target.remove(&path);
                kinds.insert(path.clone(), DifferenceKind::OnlyInSource);
            }
            paths.push(path);
        }

        let difference = |(path, kind)| ZnodeDifference { path, kind };
        let mut differences = Vec::from_iter(kinds.into_iter().map(difference));
        differences.sort_by(|a, b| a.path.as_str().split('/').cmp(b.path.as_str().split('/')));
        Some(Self {
            paths,
            target,
            differences,
        })
    }

    /// Returns the input in which the names of these items are free.
    pub(super) fn free_names<'a>(&'a self, input: TransferInput<'a>) -> TransferInput<'a> {
        let compared = ComparedTrees {
            target: &self.target,
            differences: &self.differences,
            ..input.compared
        };
        TransferInput { compared, ..input }
    }
}

/// Returns the items that clients have added to the console's own directories at or below `top`,
/// each with the time at which its directory was created.
fn candidates(target: &Tree, top: &ZnodePath, revision: &Revision) -> Vec<(ZnodePath, Timestamp)> {
    let authorship = Authorship::of(revision);

    let mut items = Vec::new();
    for (path, znode) in target.subtree(top) {
        let directory = znode.stat();
        if directory.num_children == 0 || !authorship.is_own_directory(&directory) {
            continue;
        }

        let mut produced = Vec::from_iter(numbered_children(&path, znode));
        produced.sort_by_key(|(_, number, stat)| (stat.czxid, *number));

        // The directory gives each item a higher number than all older ones. A child with a lower
        // number was created by its name.
        let mut next = 0;
        produced.retain(|(child, number, stat)| {
            let is_in_order = *number >= next;
            if *number < directory.children_created() {
                next = next.max(number + 1);
            }
            is_in_order && authorship.is_produced(&directory, child, stat)
        });

        if !produced.is_empty() && new_children(revision, &path).is_idle() {
            items.extend(
                produced
                    .into_iter()
                    .map(|(child, ..)| (child, directory.ctime)),
            );
        }
    }
    items
}
