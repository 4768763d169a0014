//! The work of a job on trees: its changes, grouped by cluster.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};
use zooscope_model::RequestLimit;
use zooscope_protocol::action::Transaction;
use zooscope_protocol::{Action, Permission, Plan, ZnodePath};

use crate::access::Need;
use crate::actions::change::{Change, Data, Saving, Steps, batches, hash_part};

/// The changes of a job, in the order of their execution.
#[derive(Debug, Default)]
pub(in crate::actions) struct TreeJob {
    pub(in crate::actions) parts: Vec<Part>,
    pub(in crate::actions) saving: Saving,
}

/// Changes in one cluster. No batch spans two parts.
#[derive(Debug)]
pub(in crate::actions) struct Part {
    pub(in crate::actions) cluster: String,
    /// The action that the audit entries name.
    pub(in crate::actions) action: Action,
    pub(in crate::actions) scope: ZnodePath,
    pub(in crate::actions) limit: RequestLimit,
    pub(in crate::actions) changes: Vec<Change>,
    /// The cluster that has the sources of its writes, and the copies of the znodes that it moves.
    pub(in crate::actions) other_cluster: Option<String>,
    /// Whether it deletes the znodes that the previous part has copied. A job does not stop before it.
    pub(in crate::actions) completes_move: bool,
}

impl TreeJob {
    pub(in crate::actions) fn changes(&self) -> impl Iterator<Item = &Change> {
        self.parts.iter().flat_map(|part| &part.changes)
    }

    /// The znodes that the progress counts.
    pub(in crate::actions) fn item_paths(&self) -> impl Iterator<Item = &ZnodePath> {
        let items = self.changes().filter(|change| change.is_item());
        items.map(|change| &change.path)
    }

    /// Its memory, in changes without data. A kibibyte of data and paths counts as one more.
    pub(in crate::actions) fn size(&self) -> usize {
        let size = |change: &Change| {
            let data = change
                .new_data()
                .filter(|data| matches!(data, Data::Known(_)));
            1 + (change.path.as_str().len() + data.map_or(0, Data::len)) / 1024
        };
        self.changes().map(size).sum()
    }

    pub(in crate::actions) fn batch_count(&self) -> usize {
        let count = |part: &Part| batches(&part.changes, part.limit).count();
        self.parts.iter().map(count).sum()
    }

    pub(in crate::actions) fn digest(&self, salt: &str) -> String {
        let mut hash = Sha256::new();
        hash_part(&mut hash, salt.as_bytes());

        for part in &self.parts {
            // An action can always be serialised.
            let action = serde_json::to_vec(&part.action).unwrap_or_default();
            hash_part(&mut hash, &action);
            hash_part(&mut hash, part.cluster.as_bytes());

            hash.update((part.changes.len() as u64).to_be_bytes());
            for change in &part.changes {
                change.add_to_digest(&mut hash);
            }
        }

        hex::encode(hash.finalize())
    }

    /// An undo needs one permission for all of its changes.
    pub(in crate::actions) fn needs(&self) -> Vec<Need> {
        let mut paths = BTreeMap::<(&str, Permission), Vec<ZnodePath>>::new();
        for part in &self.parts {
            let is_undo = matches!(part.action, Action::Restore(_));
            let mut last_parent = None;

            for change in &part.changes {
                let needed = |permission| match is_undo {
                    true => Permission::Restore,
                    false => permission,
                };

                // The transaction checks the copy, even if the job does not write it.
                if let Some(copy) = change.moved_to().filter(|_| part.is_within_cluster()) {
                    let paths = paths.entry((&part.cluster, needed(Permission::Create)));
                    paths
                        .or_default()
                        .extend(copy.path.parent().into_iter().chain([copy.path.clone()]));
                }

                let permission = needed(change.permission());
                let paths = paths.entry((&part.cluster, permission)).or_default();
                paths.push(change.path.clone());

                if let Some(claim) = change.claim() {
                    paths.push(claim.clone());
                    paths.extend(claim.parent());
                }

                let parent = Some((permission, change.path.parent()));
                if parent != last_parent {
                    paths.extend(change.path.parent());
                    paths.push(part.scope.clone());
                    last_parent = parent;
                }
            }
        }

        let need = |((cluster, permission), paths): ((&str, _), Vec<_>)| Need {
            cluster: cluster.to_owned(),
            permissions: BTreeSet::from([permission]),
            paths: paths.into_iter().collect(),
        };
        paths.into_iter().map(need).collect()
    }
}

impl Part {
    /// Without changes.
    pub(in crate::actions) fn new(
        cluster: &str,
        action: Action,
        scope: &ZnodePath,
        limit: RequestLimit,
    ) -> Self {
        Self {
            cluster: cluster.to_owned(),
            action,
            scope: scope.clone(),
            limit,
            changes: Vec::new(),
            other_cluster: None,
            completes_move: false,
        }
    }

    /// Another part of the same kind.
    pub(in crate::actions) fn with_changes(&self, changes: Vec<Change>) -> Self {
        Self {
            changes,
            other_cluster: self.other_cluster.clone(),
            ..Self::new(&self.cluster, self.action.clone(), &self.scope, self.limit)
        }
    }

    pub(in crate::actions) fn is_within_cluster(&self) -> bool {
        self.other_cluster.as_ref() == Some(&self.cluster)
    }

    /// The plan of one batch. Only the audit log gets it, so it has no sentences.
    pub(in crate::actions) fn plan(&self, digest: String, steps: &mut Steps) -> Plan {
        let work = Transaction::new(
            self.action.clone(),
            std::mem::take(&mut steps.steps),
            std::mem::take(&mut steps.identities),
        );
        Plan::unreviewed(digest, self.scope.clone(), work)
    }
}
