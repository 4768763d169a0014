//! Landmarks are a few long-lived znodes that each transaction saves in the audit log. An undo
//! looks for them to check that it runs on the same ensemble.

use zooscope_changes::{SavedChange, ZnodeSnapshot, data_hash, marker_directory};
use zooscope_cluster::Landmark;
use zooscope_cluster::zookeeper::SessionHandle;
use zooscope_protocol::Zxid;

use super::caller::Caller;

/// Reads the znodes by which an undo can later recognise this ensemble.
pub(super) async fn read_landmarks(caller: &Caller, session: &SessionHandle) -> Vec<ZnodeSnapshot> {
    let mut landmarks = caller.mirror.landmarks();

    // The mirror may not have the console's own znode yet, because the first action has just
    // created it.
    let path = marker_directory().parent().unwrap_or_default();
    if !landmarks.iter().any(|landmark| landmark.path == path)
        && let Ok(Some(stat)) = session.stat(&path).await
    {
        landmarks.push(Landmark { path, stat });
    }

    let change = landmark_change(caller);
    let snapshot = |Landmark { path, stat }| ZnodeSnapshot::bare(path, stat, change);
    landmarks.into_iter().map(snapshot).collect()
}

/// Whether the saved znodes are known to come from the ensemble of this cluster, with the same
/// chroot.
pub(super) fn has_landmarks(caller: &Caller, saved: &[ZnodeSnapshot]) -> bool {
    let own = landmark_change(caller);
    let has_other_chroot = |znode: &ZnodeSnapshot| {
        matches!(znode.change, SavedChange::Landmark { .. }) && znode.change != own
    };

    // Any saved znode that still exists counts as a landmark, including one that the action has
    // edited.
    let revision = caller.mirror.current();
    let is_here = |ZnodeSnapshot { path, stat, .. }: &ZnodeSnapshot| {
        let (path, stat) = (path.clone(), *stat);
        stat.czxid != Zxid(0) && Landmark { path, stat }.is_in(&revision.tree)
    };

    !saved.iter().any(has_other_chroot) && saved.iter().any(is_here)
}

/// Returns the tag that marks a saved znode as a landmark. It contains the hash of this cluster's
/// chroot.
fn landmark_change(caller: &Caller) -> SavedChange {
    let chroot = caller.cluster.config.action_access.connect.chroot();
    let chroot = data_hash(Some(chroot.as_str().as_bytes()));
    SavedChange::Landmark { chroot }
}
