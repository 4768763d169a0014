//! Reads the current state of the znodes that a batch depends on, to decide which of its changes
//! must be skipped.
//!
//! Before the transaction, this checks that the originals to be copied are unchanged, and that each
//! znode which a move deletes has its copy. After ZooKeeper has refused the transaction, it reads
//! the batch's own znodes to find the changes at fault.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use zooscope_changes::{Change, ChangeKind, Data, MovedTo, Source, Steps};
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::{Refusal, Step, ZnodePath};

use crate::actions::plan::conflict::conflict;
use crate::actions::run::transaction::COUNTER_CHILD;
use crate::actions::session::{ZnodeRead, read_in_chunks};

/// The current state of the znodes that a batch depends on, mainly those on the other side of a
/// copy or a move.
pub(super) struct Evidence {
    /// The znodes on the other side. For a znode that the batch writes, this is the source from
    /// which the data comes. For a znode that the batch deletes as part of a move, this is the
    /// destination to which it was moved.
    others: HashMap<ZnodePath, ZnodeRead>,
    /// The znodes that the batch deletes and that need an extra check: moved znodes, which are
    /// compared with their copies, and lock directories that must have stayed unused.
    own: HashMap<ZnodePath, ZnodeRead>,
    is_within_cluster: bool,
}

/// Changes that are skipped, by their index in the batch.
pub(super) type Skipped = Vec<(usize, Refusal)>;

impl Evidence {
    /// Reads the evidence for a batch. `own` is the session for the cluster that the batch writes
    /// to, and `other` the session for the other side of the copy or move. `is_within_cluster`
    /// means that both sides are in the same cluster. A copy that the batch itself writes is not
    /// read.
    pub(super) async fn read(
        batch: &[&Change],
        own: &SessionHandle,
        other: &SessionHandle,
        is_within_cluster: bool,
    ) -> Result<Self, Error> {
        let mut written = HashSet::new();
        let mut others = Vec::new();
        let mut deleted = Vec::new();

        for change in batch {
            if let Some(Source { path, stat, .. }) = change.source.as_deref() {
                others.push((path.clone(), stat.data_length));
            }
            if is_within_cluster && change.new_data().is_some() {
                written.insert(&change.path);
            }

            if let Some((copy, stat)) = change.moved_to().zip(change.expected())
                && !written.contains(&copy.path)
            {
                others.push((copy.path.clone(), stat.data_length));
                deleted.push((change.path.clone(), stat.data_length));
            }
            if change.must_be_unused
                && let Some(stat) = change.expected()
            {
                deleted.push((change.path.clone(), stat.data_length));
            }
        }

        Ok(Self {
            others: read_current(other, &others).await?,
            own: read_current(own, &deleted).await?,
            is_within_cluster,
        })
    }

    /// Returns the changes that must be skipped according to the evidence.
    pub(super) fn objections(&self, batch: &[&Change]) -> Skipped {
        let objection = |change: &Change| match change.source.as_deref() {
            Some(source) => self.check_source(source),
            None if change.must_be_unused => self.check_unused(change),
            None => self.check_copy(change, change.moved_to()?),
        };

        let changes = batch.iter().enumerate();
        changes
            .filter_map(|(index, change)| Some((index, objection(change)?)))
            .collect()
    }

    /// Refuses to copy an original that was changed or deleted since the plan.
    fn check_source(&self, source: &Source) -> Option<Refusal> {
        match self.others.get(&source.path) {
            Some(Ok((_, stat))) if source.is_unchanged(stat) => None,
            Some(Err(Error::NoNode)) => Some(source.deleted()),
            _ => {
                let path = (&source.path).into();
                Some(TreeRefusal::SourceChanged { path }.into())
            }
        }
    }

    /// Refuses to delete a directory in which children were created since the plan. The transaction
    /// itself only notices children that still exist, not those that came and went.
    fn check_unused(&self, deletion: &Change) -> Option<Refusal> {
        let (_, stat) = self.own.get(&deletion.path)?.as_ref().ok()?;
        let is_used = stat.children_created() != deletion.expected()?.children_created();

        let path = (&deletion.path).into();
        is_used.then(|| TreeRefusal::DirectoryUsed { path }.into())
    }

    /// Refuses to delete a moved znode if it has changed since the plan, or if it has no proper
    /// copy. The copy must exist, must not be ephemeral and, if the plan requires that, must have
    /// the same data.
    fn check_copy(&self, deletion: &Change, copy: &MovedTo) -> Option<Refusal> {
        let read = self.own.get(&deletion.path)?;

        // The znode's children are not checked here, because ZooKeeper itself refuses the
        // transaction if the znode has a child that the batch does not delete.
        let stat = read.as_ref().map(|(_, stat)| stat);
        if let Some(refusal) = conflict(deletion, stat) {
            return Some(refusal);
        }

        let has_copy = match (read, self.others.get(&copy.path)) {
            (Ok((data, _)), Some(Ok((copied, stat)))) => {
                stat.owner().is_none() && (!copy.must_be_equal || data == copied)
            }
            _ => false,
        };
        let path = (&deletion.path).into();
        (!has_copy).then(|| TreeRefusal::CopyChanged { path }.into())
    }

    /// Returns the steps for a batch that has no [objections](Self::objections). For a move within
    /// one cluster, the steps also check that each copy is still as it was read.
    pub(super) fn steps(&self, batch: &[&Change]) -> Steps {
        let other = |path| self.others.get(path)?.as_ref().ok();

        let mut steps = Steps::default();
        for change in batch {
            if self.is_within_cluster
                && let Some(copy) = change.moved_to()
                && self.own.contains_key(&change.path)
                && let Some((_, stat)) = other(&copy.path)
            {
                steps.steps.push(Step::Check {
                    path: copy.path.clone(),
                    version: stat.version,
                });
            }

            let data = match (change.new_data(), &change.source) {
                (Some(Data::Known(data)), _) => data.clone(),
                (Some(Data::Long(_)), Some(source)) => {
                    other(&source.path).and_then(|(data, _)| data.as_deref().map(Arc::from))
                }
                _ => None,
            };
            steps.add(change, data);
        }
        steps
    }
}

/// Reads znodes after a sync, so that even a follower answers with all confirmed writes. Each path
/// comes with the expected size of its data.
async fn read_current(
    session: &SessionHandle,
    znodes: &[(ZnodePath, i32)],
) -> Result<HashMap<ZnodePath, ZnodeRead>, Error> {
    let mut reads = HashMap::with_capacity(znodes.len());
    if znodes.is_empty() {
        return Ok(reads);
    }

    session.sync().await?;
    let add = |path: &ZnodePath, read| drop(reads.insert(path.clone(), read));
    read_in_chunks(session, znodes, add).await?;
    Ok(reads)
}

/// Finds all changes of a refused batch that cannot succeed. ZooKeeper reports only the first, so
/// the batch would otherwise be retried once for each of them.
///
/// `cause` is the znode that ZooKeeper has refused. If it is unknown, the whole batch is skipped.
pub(super) async fn refused_changes(
    session: &SessionHandle,
    batch: &[&Change],
    cause: Option<ZnodePath>,
    refusal: &Refusal,
) -> Skipped {
    let Some(cause) = cause else {
        return all_of(batch, refusal);
    };

    let mut deleted_children = HashMap::<ZnodePath, i32>::new();
    let deleted = batch
        .iter()
        .filter(|change| matches!(change.kind, ChangeKind::Delete { .. }));
    for parent in deleted.filter_map(|change| change.path.parent()) {
        *deleted_children.entry(parent).or_default() += 1;
    }

    let sized = |change: &&Change| {
        let size = change.expected().map_or(0, |stat| stat.data_length);
        (change.path.clone(), size)
    };
    let paths: Vec<_> = batch.iter().map(sized).collect();

    let mut skipped = Vec::new();
    let mut changes = batch.iter().enumerate();
    let check = |path: &ZnodePath, read: ZnodeRead| {
        let deleted = deleted_children.get(path).copied().unwrap_or(0);
        if let Some((index, change)) = changes.next()
            && let Some(refusal) = conflict_in_batch(change, &read, deleted)
        {
            skipped.push((index, refusal));
        }
    };
    // If this read fails, only the change that caused the refusal is skipped.
    read_in_chunks(session, &paths, check).await.ok();

    // If reading has found no conflict, skip the change that the refused znode belongs to. That
    // znode may be the change's own, the temporary child that raises a counter, a consumer's claim,
    // or the copy of a moved znode.
    let is_cause = |change: &&Change| match &change.kind {
        ChangeKind::RaiseCounter { .. } => change.path.child(COUNTER_CHILD).as_ref() == Ok(&cause),
        ChangeKind::Create {
            claim: Some(claim), ..
        } if *claim == cause => true,
        _ => change.path == cause || change.moved_to().is_some_and(|copy| copy.path == cause),
    };
    match batch.iter().position(is_cause) {
        _ if !skipped.is_empty() => skipped,
        Some(index) if batch[index].moved_to().is_some() && batch[index].path != cause => {
            let path = (&batch[index].path).into();
            vec![(index, TreeRefusal::CopyChanged { path }.into())]
        }
        Some(index) => vec![(index, refusal.clone())],
        None => all_of(batch, refusal),
    }
}

/// Like [`conflict`], but a deletion also fails if the znode has more children than the batch
/// deletes.
fn conflict_in_batch(change: &Change, read: &ZnodeRead, deleted_children: i32) -> Option<Refusal> {
    let stat = read.as_ref().map(|(_, stat)| stat);
    if let Some(refusal) = conflict(change, stat) {
        return Some(refusal);
    }

    let is_deletion = matches!(change.kind, ChangeKind::Delete { .. });
    let has_other_children = stat.is_ok_and(|stat| stat.num_children > deleted_children);

    let path = (&change.path).into();
    (is_deletion && has_other_children).then(|| TreeRefusal::HasOtherChildren { path }.into())
}

fn all_of(batch: &[&Change], refusal: &Refusal) -> Skipped {
    (0..batch.len())
        .map(|index| (index, refusal.clone()))
        .collect()
}
