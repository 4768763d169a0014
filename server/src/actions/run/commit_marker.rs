//! Commit markers show whether a transaction was committed although the connection was lost.
//!
//! Each transaction also creates the znode `/zooscope/ops/ID`. To find out the outcome, the console
//! tries to create the same znode with the data `void`. If that succeeds, the transaction was not
//! committed and never can be. If the znode exists, its data shows the outcome. Reading is not
//! enough, because the transaction could still be on its way.
//!
//! The data of a committed marker also tells all consoles what the transaction has done to the
//! items of queues. See [`CommitMarker`].
//!
//! If an ACL or a hard quota prevents markers, the console can only check whether the deleted
//! znodes are gone, which is not certain.

use sha2::{Digest as _, Sha256};
use zooscope_changes::marker_directory;
use zooscope_cluster::zookeeper::{Error, SessionHandle, Write};
use zooscope_model::CommitMarker;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::CreateMode;

use crate::clock;

const VOID: &[u8] = b"void";
pub(super) const MARKER_LIFETIME_MS: u64 = 24 * 60 * 60 * 1_000;
/// How many markers are checked for their age after each action.
const MAX_PRUNED: usize = 50;

/// Returns the ID of an execution, which is used in the audit log and as the name of its marker. A
/// repeated request gets the same ID.
pub(super) fn execution_id(cluster: &str, digest: &str, key: &str) -> String {
    let mut hash = Sha256::new();
    for part in [cluster, digest, key] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(&hash.finalize()[..16])
}

/// Creates the parent of the markers. Returns `false` if an ACL or a quota prevents that.
pub(super) async fn create_parent(session: &SessionHandle) -> Result<bool, Error> {
    match session.create_directory(&marker_directory()).await {
        Ok(()) => Ok(true),
        Err(Error::NoAuth | Error::QuotaExceeded) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The write that adds the marker to a transaction.
pub(super) fn create_marker(id: &str, marker: &CommitMarker) -> Write {
    Write::Create {
        path: path(id),
        data: Some(marker.encode()),
        acl: None,
        mode: CreateMode::Persistent,
    }
}

/// Deletes some expired markers. Each call checks only the [`MAX_PRUNED`] markers that follow `id`
/// in alphabetical order, wrapping around at the end. IDs are hashes, so different calls check
/// different markers.
pub(super) async fn prune(session: &SessionHandle, id: &str) {
    let Ok(mut names) = session.children(&marker_directory()).await else {
        return;
    };

    names.sort_unstable();
    let next = names.partition_point(|name| name.as_str() <= id);
    names.rotate_left(next);

    let mut markers = Vec::new();
    for path in
        std::iter::once(path(id)).chain(names.iter().take(MAX_PRUNED).map(|name| path(name)))
    {
        if let Ok(Some(stat)) = session.stat(&path).await {
            markers.push((path, stat));
        }
    }

    // The newest of these markers, usually the one just created, shows the current time on the
    // leader's clock. Ages are measured against the earlier of that time and the console's time, so
    // that one clock that runs ahead cannot expire the markers of actions whose outcome is still
    // unknown.
    let now = markers
        .iter()
        .map(|(_, stat)| stat.ctime)
        .max()
        .unwrap_or_default()
        .min(clock::now());

    for (path, stat) in markers {
        if stat.ctime.millis_until(now) > MARKER_LIFETIME_MS {
            session.delete(&path, stat.version).await.ok();
        }
    }
}

pub(super) fn path(id: &str) -> ZnodePath {
    // IDs are hexadecimal, so the path is always valid.
    marker_directory()
        .child(id)
        .unwrap_or_else(|_| marker_directory())
}

/// Finds out whether a transaction was committed, by trying to create its marker. After a result of
/// `false`, the transaction can never be committed.
pub(super) async fn was_committed(session: &SessionHandle, id: &str) -> Result<bool, Error> {
    if !create_parent(session).await? {
        // The transaction needed the parent of the markers, so that parent was deleted since, and
        // the console may not create it again. The caller retries until an administrator has
        // created it.
        return Err(Error::NoAuth);
    }

    match session.create(&path(id), VOID).await {
        Ok(()) => Ok(false),
        Err(Error::NodeExists) => {
            session.sync().await?;
            let (data, _) = session.data(&path(id)).await?;
            Ok(data.as_deref().is_some_and(CommitMarker::is_committed))
        }
        Err(error) => Err(error),
    }
}
