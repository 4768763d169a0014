//! Commit markers show whether a transaction was committed although the connection was lost.
//!
//! Each transaction also creates the znode `/zooscope/ops/ID`. To find out the outcome, the console tries to create the same znode
//! with the data `void`. If that succeeds, the transaction was not committed and never can be. If the znode exists, its data shows
//! the outcome. Reading is not enough, because the transaction could still be on its way.
//!
//! If the console is not allowed to create markers, it can only check whether the deleted znodes are gone, which is not certain.

use std::time::Duration;

use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::{CreateMode, ExpectedZnode};
use zooscope_protocol::{Refusal, RefusalCode, ZnodePath};

use super::acl::{self, AclChange};
use super::executor::{Committed, Verdict};
use crate::clock;
use crate::config::Cluster;
use crate::telemetry::error_chain;
use crate::zookeeper::{Error, Session, Write};

pub(super) const LIKELY_OUTCOME: &str =
    "the console cannot write below /zooscope/ops, so this outcome is likely, but not certain";
pub(super) const UNKNOWABLE_OUTCOME: &str =
    "the connection was lost, and nothing shows whether the action was executed; check the znodes";

const COMMITTED: &[u8] = b"committed";
const VOID: &[u8] = b"void";
pub(super) const MARKER_LIFETIME_MS: u64 = 24 * 60 * 60 * 1_000;
/// How many markers are checked for their age after each action.
const MAX_PRUNED: usize = 50;

/// How to determine whether a transaction was committed.
#[derive(Debug, Clone)]
pub(super) enum Evidence {
    Marker,
    /// The znodes that the transaction deletes. If one still exists, it was not committed.
    Znodes(Vec<ExpectedZnode>),
    /// Requests to replace ACLs have no marker.
    Acls(Vec<AclChange>),
}

/// The ID of an execution, in the audit log and in the name of its marker. It stays the same if the request is repeated.
pub(super) fn operation_id(cluster: &str, digest: &str, key: &str) -> String {
    let mut hash = Sha256::new();
    for part in [cluster, digest, key] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(&hash.finalize()[..16])
}

/// Creates the parent of the markers. Returns `false` if the console is not allowed to.
pub(super) async fn create_parent(session: &Session) -> Result<bool, Error> {
    if session.stat(&parent()).await?.is_some() {
        return Ok(true);
    }
    for path in [parent().parent().unwrap_or_else(ZnodePath::root), parent()] {
        match session.create(&path, b"").await {
            Ok(()) | Err(Error::NodeExists) => {}
            Err(Error::NoAuth) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// The write that adds the marker to a transaction.
pub(super) fn create_marker(id: &str) -> Write {
    Write::Create { path: path(id), data: COMMITTED.to_vec(), acl: None, mode: CreateMode::Persistent }
}

/// Deletes some old markers. It starts after the marker `id`, so that later calls check other markers.
pub(super) async fn prune(session: &Session, id: &str) {
    let Ok(mut names) = session.children(&parent()).await else { return };
    names.sort_unstable();
    let next = names.partition_point(|name| name.as_str() <= id);
    names.rotate_left(next);
    let now = clock::now();
    for path in names.iter().filter_map(|name| parent().child(name).ok()).take(MAX_PRUNED) {
        if let Ok(Some(stat)) = session.stat(&path).await
            && stat.ctime.millis_until(now) > MARKER_LIFETIME_MS
        {
            session.delete(&path, stat.version).await.ok();
        }
    }
}

fn parent() -> ZnodePath {
    ZnodePath::parse("/zooscope/ops").unwrap_or_else(|_| ZnodePath::root())
}

fn path(id: &str) -> ZnodePath {
    // IDs are hexadecimal, so the path is always valid.
    parent().child(id).unwrap_or_else(|_| parent())
}

/// Determines an unknown outcome. Retries until ZooKeeper answers.
pub(super) async fn resolve(cluster: Cluster, id: String, evidence: Evidence) -> Verdict {
    let mut pause = Duration::from_millis(100);
    loop {
        match decide(&cluster, &id, &evidence).await {
            Ok(verdict) => return verdict,
            Err(error) => {
                tracing::warn!(audit_id = id, error = %error_chain(&error), "cannot find out the outcome yet");
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(Duration::from_secs(5));
            }
        }
    }
}

async fn decide(cluster: &Cluster, id: &str, evidence: &Evidence) -> Result<Verdict, Error> {
    let session = Session::open(&cluster.action_access, Duration::from_secs(6)).await?;
    match evidence {
        Evidence::Marker => decide_by_marker(&session, id).await,
        Evidence::Znodes(deleted) => decide_by_znodes(&session, deleted).await,
        Evidence::Acls(changes) => acl::decide(&session, changes).await,
    }
}

async fn decide_by_marker(session: &Session, id: &str) -> Result<Verdict, Error> {
    if !create_parent(session).await? {
        // The parent was deleted after the transaction, and its markers with it. Retry until an administrator has created it again.
        return Err(Error::NoAuth);
    }
    match session.create(&path(id), VOID).await {
        Ok(()) => Ok(not_committed()),
        Err(Error::NodeExists) => {
            session.sync().await?;
            let (data, _) = session.data(&path(id)).await?;
            Ok(if data == COMMITTED { Verdict::Done(Committed::default()) } else { not_committed() })
        }
        Err(error) => Err(error),
    }
}

pub(super) fn not_committed() -> Verdict {
    let detail = "the connection was lost before anything was changed; plan again";
    Verdict::refused(Refusal::new(RefusalCode::Unreachable, detail))
}

/// A transaction deletes all of its znodes or none.
async fn decide_by_znodes(session: &Session, deleted: &[ExpectedZnode]) -> Result<Verdict, Error> {
    if deleted.is_empty() {
        return Ok(Verdict::Undecidable);
    }
    session.sync().await?;
    for znode in deleted {
        if session.stat(&znode.path).await?.is_some_and(|stat| stat.czxid == znode.czxid) {
            let path = &znode.path;
            let detail = format!(
                "the connection was lost, and `{path}` still exists, so most likely nothing was done"
            );
            return Ok(Verdict::refused(Refusal::new(RefusalCode::Unreachable, detail)));
        }
    }
    Ok(Verdict::Done(Committed { warning: Some(LIKELY_OUTCOME.to_owned()), ..Committed::default() }))
}
