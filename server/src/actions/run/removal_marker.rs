//! Removal markers let several consoles on one ensemble see each other's deletions.
//!
//! A transaction that removes a znode by force, such as the holder of a lock, also creates a marker
//! znode for it. The marker's name is derived from the czxid of the removed znode, so if two
//! consoles delete the same znode, only one transaction succeeds. Otherwise the slower console
//! could delete the next holder, which may have the same path and version. The mirror of each
//! console also learns from the marker that the holder did not release the lock by itself.
//!
//! A marker's name may be taken although its znode still exists: all znodes that one transaction
//! has created share a czxid, and any client can write markers. The console then derives another
//! name and tries again. After several attempts, it commits the transaction without removal
//! markers.

use std::collections::BTreeMap;

use zooscope_changes::Payloads;
use zooscope_cluster::Removal;
use zooscope_cluster::zookeeper::{CommitError, Error, SessionHandle, Write};
use zooscope_model::{Revision, views};
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::action::{ActionKind, CreateMode};
use zooscope_protocol::{Plan, ZnodePath, Zxid};

use super::commit_marker;
use super::transaction::{Failure, Transaction};

/// The limit on removal markers in one transaction. It is lower than the number of old markers that
/// each action prunes, so that markers do not pile up.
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
    /// The number of names for this marker that turned out to be taken.
    attempt: u32,
}

impl RemovalMarkers {
    /// Creates the markers for a plan. A deleted znode gets one if it is the target of the action,
    /// a member of a lock, or ephemeral.
    pub(super) fn of(plan: &Plan, action: ActionKind, audit_id: &str, revision: &Revision) -> Self {
        let has_target = plan.work.action.target().is_some();
        let target = plan.work.identities.first().filter(|_| has_target);
        let znodes = plan.work.deleted_znodes().filter(|znode| {
            // The czxid 0 stands for a znode whose stat the console may not read. Such znodes would
            // all get the same marker.
            znode.czxid != Zxid(0)
                && (znode.session.is_some()
                    || target == Some(*znode)
                    || views::lock_of(revision, &znode.path).is_some())
        });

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

    /// Commits a transaction with the removal markers in front of it. The transaction must already
    /// end with its commit marker.
    ///
    /// If a marker causes a refusal, this retries with another name or without removal markers, and
    /// verifies the planned znodes again first. The markers are left out of the created paths and
    /// the index of a refused write, so the result refers to `transaction` alone.
    ///
    /// # Errors
    /// Fails if a marker was refused and the planned znodes have changed since.
    pub(super) async fn commit(
        &mut self,
        session: &SessionHandle,
        transaction: &Transaction,
        plan: &Plan,
        payloads: &Payloads,
    ) -> Result<Result<Vec<ZnodePath>, CommitError>, Failure> {
        for _ in 0..MAX_RETRIES {
            // The removal markers come first and the commit marker last. A mirror takes the
            // deletions between these two events as proof of what the transaction has removed.
            let markers = self.markers.iter().map(Marker::write);
            let writes: Vec<Write> = markers.chain(transaction.writes.clone()).collect();
            let count = self.markers.len();

            match session.commit(&writes).await {
                Ok(mut created) => return Ok(Ok(created.split_off(count.min(created.len())))),
                // The name of a marker is taken. Unless another console has removed the znode, try
                // the next name.
                Err(CommitError::Refused {
                    index,
                    source: Error::NodeExists,
                }) if index < count => {
                    self.check_still_there(session, &self.markers[index])
                        .await?;
                    self.markers[index].attempt += 1;
                }
                // The markers cannot be created, or they may be what exceeds a quota or the size
                // limit. Try again without them.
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

        self.markers.clear();
        Ok(session.commit(&transaction.writes).await)
    }

    /// Returns the paths of the markers that the last attempt had.
    pub(super) fn paths(&self) -> impl Iterator<Item = ZnodePath> {
        self.markers.iter().map(Marker::path)
    }

    /// Fails if the znode that a marker stands for is gone, which means that another console or an
    /// earlier request has removed it.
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

        // If this execution's commit marker exists, an earlier request with the same idempotency
        // key may have removed the znode.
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
    /// The name has the same form as that of a commit marker, so that both kinds are pruned alike.
    fn path(&self) -> ZnodePath {
        let parts = [self.removal.removed.0.to_string(), self.attempt.to_string()];
        commit_marker::path(&commit_marker::execution_id("", &parts[0], &parts[1]))
    }

    fn write(&self) -> Write {
        Write::Create {
            path: self.path(),
            data: serde_json::to_vec(&self.removal).ok(),
            acl: None,
            mode: CreateMode::Persistent,
        }
    }
}
