//! Defines a job: a list of changes to znode trees that is executed in batches, one transaction
//! after another. The changes are grouped into parts, each of which concerns one cluster.

use sha2::{Digest as _, Sha256};
use zooscope_model::RequestLimit;
use zooscope_protocol::action::Transaction;
use zooscope_protocol::action::job::{PlannedChange, PlannedChanges, WriteKind};
use zooscope_protocol::{Action, Permission, Plan, ZnodePath};

use crate::change::{Change, ChangeKind, Data, Saving, Steps, batches, hash_part};
use crate::numbering::Numbering;
use crate::to_u32;

/// The changes of a job, in the order of their execution.
#[derive(Debug, Default)]
pub struct TreeJob {
    pub parts: Vec<Part>,
    pub saving: Saving,
    /// The directories in which producers could get the numbers of the job's items.
    pub numberings: Vec<Numbering>,
}

/// A consecutive run of a job's changes in one cluster. No batch spans two parts.
#[derive(Debug)]
pub struct Part {
    pub cluster: String,
    /// The action that is recorded in the audit entries of this part.
    pub action: Action,
    pub scope: ZnodePath,
    pub limit: RequestLimit,
    pub changes: Vec<Change>,
    /// The cluster that holds the originals of the znodes that this part writes, and the copies of
    /// the znodes that it moves away.
    pub other_cluster: Option<String>,
    /// Whether this part deletes the znodes that the previous part has copied. A job never stops
    /// between those two parts.
    pub completes_move: bool,
}

impl TreeJob {
    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        self.parts.iter().flat_map(|part| &part.changes)
    }

    pub(crate) fn changes_in(&self, cluster: &str) -> Vec<&Change> {
        let parts = self.parts.iter().filter(|part| part.cluster == cluster);
        parts.flat_map(|part| &part.changes).collect()
    }

    /// Returns the paths of the changes that count towards the job's progress.
    pub fn item_paths(&self) -> impl Iterator<Item = &ZnodePath> {
        let items = self.changes().filter(|change| change.is_item());
        items.map(|change| &change.path)
    }

    /// Estimates the job's memory use. Each change counts as one unit, plus one for each KiB of its
    /// data and path.
    pub fn size(&self) -> usize {
        let size = |change: &Change| {
            let data = change
                .new_data()
                .filter(|data| matches!(data, Data::Known(_)));
            1 + (change.path.as_str().len() + data.map_or(0, Data::len)) / 1024
        };
        self.changes().map(size).sum()
    }

    /// The number of transactions, if no client interferes. Renaming the early items of a directory
    /// counts as one.
    pub fn batch_count(&self) -> usize {
        let count = |part: &Part| batches(&part.changes, part.limit).count();
        let renamings = self.numberings.iter().filter(|it| it.early_count() > 0);

        self.parts.iter().map(count).sum::<usize>() + renamings.count()
    }

    pub fn digest(&self, salt: &str) -> String {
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

    /// Returns one page of the planned changes. Nothing is redacted, so the caller must be allowed
    /// to see all paths of the job.
    pub fn page(&self, after: usize, limit: usize) -> PlannedChanges {
        let planned = |(index, (part, change)): (usize, (&Part, &Change))| PlannedChange {
            index: to_u32(index),
            cluster: part.cluster.clone(),
            path: change.path.clone(),
            kind: match change.kind {
                ChangeKind::Create { .. } | ChangeKind::RaiseCounter { .. } => WriteKind::Create,
                ChangeKind::SetData { .. } => WriteKind::SetData,
                ChangeKind::SetAcl { .. } => WriteKind::SetAcl,
                ChangeKind::Delete { .. } => WriteKind::Delete,
            },
        };

        let mut rest = self.items().enumerate().skip(after);
        PlannedChanges {
            items: rest.by_ref().take(limit).map(planned).collect(),
            next: rest.next().map(|(index, _)| to_u32(index)),
        }
    }

    /// Returns the changes that count towards the job's progress, each with its part.
    pub fn items(&self) -> impl Iterator<Item = (&Part, &Change)> {
        self.parts.iter().flat_map(|part| {
            let items = part.changes.iter().filter(|change| change.is_item());
            items.map(move |change| (part, change))
        })
    }
}

impl Part {
    /// Creates a part that has no changes yet.
    pub(crate) fn new(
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

    /// Creates a part with the same cluster, action and scope as this one, but with other changes.
    pub(crate) fn with_changes(&self, changes: Vec<Change>) -> Self {
        Self {
            changes,
            other_cluster: self.other_cluster.clone(),
            ..Self::new(&self.cluster, self.action.clone(), &self.scope, self.limit)
        }
    }

    pub fn is_within_cluster(&self) -> bool {
        self.other_cluster.as_ref() == Some(&self.cluster)
    }

    /// Builds the plan of one batch. The plan only goes to the audit log, so it has no texts for a
    /// reviewer.
    pub fn plan(&self, digest: String, steps: &mut Steps) -> Plan {
        let work = Transaction::new(
            self.action.clone(),
            std::mem::take(&mut steps.steps),
            std::mem::take(&mut steps.identities),
        );
        Plan::unreviewed(digest, self.scope.clone(), work)
    }

    /// Returns the paths of the changes that need this permission, except for changes that raise a
    /// counter.
    pub fn item_paths_with(&self, permission: Permission) -> impl Iterator<Item = &ZnodePath> {
        let changes = self.changes.iter();
        changes
            .filter(move |change| change.is_item() && change.permission() == permission)
            .map(|change| &change.path)
    }
}
