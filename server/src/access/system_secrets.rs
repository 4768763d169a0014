//! Masks for the keys and passwords that known systems keep in ZooKeeper. They follow the roots that the mirrors recognise.

use std::collections::HashSet;

use parking_lot::Mutex;
use zooscope_cluster::Mirror;
use zooscope_model::ClusterState;
use zooscope_protocol::{ClusterStatus, PathPattern, Role};

use super::policy::Mask;

/// More masks of systems that are gone would slow down each request.
const MAX_REMEMBERED: usize = 200;

#[derive(Debug, Default)]
pub(super) struct SystemSecrets(Mutex<Vec<ClusterSecrets>>);

#[derive(Debug)]
struct ClusterSecrets {
    name: String,
    mirror: Mirror,
    /// The oldest first. Also those of deleted systems, whose data may still be in events and in the audit log.
    remembered: Vec<PathPattern>,
}

impl SystemSecrets {
    pub(super) fn follow(&self, cluster: &str, mirror: Mirror) {
        self.0.lock().push(ClusterSecrets {
            name: cluster.to_owned(),
            mirror,
            remembered: Vec::new(),
        });
    }

    /// Notes the systems that exist now, in case they are deleted before the next request.
    pub(super) fn remember(&self) {
        for cluster in self.0.lock().iter_mut() {
            let revision = cluster.mirror.current();
            cluster.remember(&revision);
        }
    }

    pub(super) fn masks(&self) -> Vec<Mask> {
        let mut masks = Vec::new();
        for cluster in self.0.lock().iter_mut() {
            let paths = cluster.paths().into_iter();
            masks.extend(paths.map(|path| Mask {
                cluster: cluster.name.clone(),
                path,
                min_role: Role::Admin,
            }));
        }
        masks
    }
}

impl ClusterSecrets {
    /// The order is stable, because callers with equal masks share their revisions.
    fn paths(&mut self) -> Vec<PathPattern> {
        let revision = self.mirror.current();

        // A znode can be read from ZooKeeper before the scan has found its system.
        if revision.info.status == ClusterStatus::Scanning {
            return ClusterState::possible_secrets().collect();
        }

        self.remember(&revision);
        self.remembered.clone()
    }

    fn remember(&mut self, state: &ClusterState) {
        let current: Vec<PathPattern> = state.system_secrets().collect();
        let known: HashSet<&PathPattern> = self.remembered.iter().collect();
        let new: Vec<PathPattern> = current
            .iter()
            .filter(|path| !known.contains(path))
            .cloned()
            .collect();
        self.remembered.extend(new);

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
