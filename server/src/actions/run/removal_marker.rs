//! Removal markers let consoles see each other's deletions.
//!
//! A transaction also creates a marker for each znode that it removes by force. The name depends only on the znode's czxid, so of two
//! consoles that delete the same znode only one succeeds. Otherwise the slower one could hit a successor with the same path and version.
//! Each mirror also learns from the marker that the hold did not end by itself.
//!
//! A name may be taken although the znode still exists: one transaction can create several znodes, and any client can write markers.
//! The next name is tried then, and at last the action does without.

use std::collections::BTreeMap;

use zooscope_changes::Payloads;
use zooscope_cluster::Removal;
use zooscope_cluster::zookeeper::{CommitError, Error, SessionHandle, Write};
use zooscope_model::{Revision, views};
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::action::{ActionKind, CreateMode, ExpectedZnode};
use zooscope_protocol::{Plan, ZnodePath, Zxid};

use super::commit_marker;
use super::transaction::{Failure, Transaction};

/// Fewer than an action prunes.
const MAX_MARKERS: usize = 20;
const MAX_RETRIES: usize = 8;

#[derive(Debug)]
pub(super) struct RemovalMarkers {
    markers: Vec<Marker>,
    audit_id: String,
}

#[derive(Debug)]
struct Marker {
    znode: ZnodePath,
    removal: Removal,
    /// How many of its names were taken.
    attempt: u32,
}

impl RemovalMarkers {
    /// For the target of an action, and for the contenders and other ephemeral znodes that it deletes.
    pub(super) fn of(plan: &Plan, action: ActionKind, audit_id: &str, revision: &Revision) -> Self {
        let has_target = plan.work.action.target().is_some();
        let target = plan.work.identities.first().filter(|_| has_target);
        let needs_marker = |znode: &&ExpectedZnode| {
            // All private znodes have the czxid 0.
            znode.czxid != Zxid(0)
                && (znode.session.is_some()
                    || target == Some(*znode)
                    || views::lock_of(revision, &znode.path).is_some())
        };

        let znodes = plan.work.deleted_znodes().filter(needs_marker);
        let by_czxid: BTreeMap<Zxid, &ZnodePath> = znodes
            .take(MAX_MARKERS)
            .map(|znode| (znode.czxid, &znode.path))
            .collect();
        let markers = by_czxid.into_iter().map(|(removed, znode)| Marker {
            znode: znode.clone(),
            removal: Removal { removed, action },
            attempt: 0,
        });

        Self {
            markers: markers.collect(),
            audit_id: audit_id.to_owned(),
        }
    }

    /// Commits a transaction that ends with its commit marker. The result is that of the transaction without the removal markers.
    ///
    /// # Errors
    /// If a marker was refused, and the planned znodes have changed since.
    pub(super) async fn commit(
        mut self,
        session: &SessionHandle,
        transaction: &Transaction,
        plan: &Plan,
        payloads: &Payloads,
    ) -> Result<Result<Vec<ZnodePath>, CommitError>, Failure> {
        for _ in 0..MAX_RETRIES {
            // The mirrors rely on this order.
            let markers = self.markers.iter().map(Marker::write);
            let writes: Vec<Write> = markers.chain(transaction.writes.clone()).collect();
            let count = self.markers.len();

            match session.commit(&writes).await {
                Ok(mut created) => return Ok(Ok(created.split_off(count.min(created.len())))),
                Err(CommitError::Refused {
                    index,
                    source: Error::NodeExists,
                }) if index < count => {
                    self.check_still_there(session, &self.markers[index])
                        .await?;
                    self.markers[index].attempt += 1;
                }
                Err(CommitError::Refused { index, source })
                    if index < count || count > 0 && source == Error::QuotaExceeded =>
                {
                    self.markers.clear();
                }
                Err(CommitError::Failed(Error::TooLarge(_))) if count > 0 => self.markers.clear(),
                Err(CommitError::Refused { index, source }) => {
                    let index = index - count;
                    return Ok(Err(CommitError::Refused { index, source }));
                }
                Err(error) => return Ok(Err(error)),
            }
            transaction.verify_again(session, plan, payloads).await?;
        }

        Ok(session.commit(&transaction.writes).await)
    }

    async fn check_still_there(
        &self,
        session: &SessionHandle,
        marker: &Marker,
    ) -> Result<(), Failure> {
        session.sync().await?;
        let stat = session.stat(&marker.znode).await?;
        if stat.is_some_and(|stat| stat.czxid == marker.removal.removed) {
            return Ok(());
        }

        // An earlier request with the same key may have reached ZooKeeper after all.
        if session.exists(&commit_marker::path(&self.audit_id)).await? {
            return Err(Failure::Unknown { has_marker: true });
        }
        let path = (&marker.znode).into();
        Err(
            Failure::refused(ExecutionRefusal::RemovedByOtherConsole { path })
                .with_path(&marker.znode),
        )
    }
}

impl Marker {
    /// Its name looks like that of a commit marker, so that both are pruned alike.
    fn write(&self) -> Write {
        let parts = [self.removal.removed.0.to_string(), self.attempt.to_string()];
        let id = commit_marker::execution_id("", &parts[0], &parts[1]);

        Write::Create {
            path: commit_marker::path(&id),
            data: serde_json::to_vec(&self.removal).ok(),
            acl: None,
            mode: CreateMode::Persistent,
        }
    }
}
