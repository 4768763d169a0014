//! Masks for the keys and passwords that known applications keep in ZooKeeper. The masks are
//! derived from the application roots that the mirrors recognise.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_cluster::Mirror;
use zooscope_model::{ClusterState, Revision};
use zooscope_protocol::{ClusterStatus, PathPattern, Role};

use super::policy::Mask;

/// The maximum number of masks that are kept for deleted applications. More masks would slow down
/// each request.
const MAX_REMEMBERED: usize = 200;

#[derive(Debug, Default)]
pub(super) struct ApplicationSecrets(Mutex<BTreeMap<String, ClusterSecrets>>);

#[derive(Debug, Default)]
struct ClusterSecrets {
    /// The cluster's mirror, or `None` after the cluster was removed.
    mirror: Option<Mirror>,
    /// The paths of the secrets, oldest first. They include the paths of deleted applications,
    /// whose data may still be in events and in the audit log.
    remembered: Vec<PathPattern>,
}

impl ApplicationSecrets {
    pub(super) fn follow(&self, cluster: &str, mirror: Mirror) {
        self.0.lock().entry(cluster.to_owned()).or_default().mirror = Some(mirror);
    }

    pub(super) fn unfollow(&self, cluster: &str) {
        if let Some(cluster) = self.0.lock().get_mut(cluster)
            && let Some(mirror) = cluster.mirror.take()
        {
            cluster.remember(&mirror);
        }
    }

    /// Returns the newest revision of a cluster, or `None` if the cluster is not running.
    pub(super) fn revision(&self, cluster: &str) -> Option<Arc<Revision>> {
        Some(self.0.lock().get(cluster)?.mirror.as_ref()?.current())
    }

    /// Notes the applications that exist now, in case they are deleted before the next request.
    pub(super) fn remember(&self) {
        for cluster in self.0.lock().values_mut() {
            if let Some(mirror) = cluster.mirror.clone() {
                cluster.remember(&mirror);
            }
        }
    }

    pub(super) fn masks(&self) -> Vec<Mask> {
        let mut masks = Vec::new();
        for (name, cluster) in self.0.lock().iter_mut() {
            let paths = cluster.paths().into_iter();
            masks.extend(paths.map(|path| Mask {
                cluster: name.clone(),
                path,
                min_role: Role::Admin,
            }));
        }
        masks
    }
}

impl ClusterSecrets {
    /// Returns the paths to mask. Their order is stable, because callers share cached revisions
    /// only if their masks are equal.
    fn paths(&mut self) -> Vec<PathPattern> {
        let Some(mirror) = self.mirror.clone() else {
            return self.remembered.clone();
        };

        // While the applications are unknown, every path at which one could keep secrets is masked.
        // That is needed in three cases: during the first scan, when a znode can be read from
        // ZooKeeper before its application is found; while the files of a data directory are still
        // being replayed; and for a tree that is too large to mirror, whose data may be in the
        // audit log.
        let info = &mirror.current().info;
        let is_unknown = matches!(
            info.status,
            ClusterStatus::Scanning | ClusterStatus::TooLarge
        );
        if is_unknown || info.opening.is_some() {
            return ClusterState::possible_secrets().collect();
        }

        self.remember(&mirror);
        self.remembered.clone()
    }

    fn remember(&mut self, mirror: &Mirror) {
        let mut current = mirror.past_secrets();
        current.extend(mirror.current().application_secrets());
        let mut known: HashSet<&PathPattern> = self.remembered.iter().collect();
        let new: Vec<PathPattern> = current
            .iter()
            .filter(|path| known.insert(path))
            .cloned()
            .collect();
        self.remembered.extend(new);

        // Beyond the limit, the oldest paths are dropped, but never those in `current`.
        let mut surplus = self
            .remembered
            .len()
            .saturating_sub(current.len() + MAX_REMEMBERED);
        self.remembered.retain(|path| {
            let is_dropped = surplus > 0 && !current.contains(path);
            surplus -= usize::from(is_dropped);
            !is_dropped
        });
    }
}
