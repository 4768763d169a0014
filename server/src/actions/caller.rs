//! The context of a request: one user in one cluster, with the cluster's unredacted mirror.
//! Planning and the executor need nothing else.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use zooscope_cluster::Mirror;
use zooscope_protocol::action::audit::AuditKind;
use zooscope_protocol::action::refusal::{ClusterRefusal, OperationRefusal, ReadRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, ZnodePath};

use super::busy_locks::BusyLocks;
use crate::access::{Principal, Visibility};
use crate::app::{App, MirroredCluster};

/// One user in one cluster. A `Caller` is created for each request, and is cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) app: App,
    pub(super) cluster: MirroredCluster,
    pub(super) mirror: Mirror,
    pub(super) principal: Principal,
    /// Whether a form is planning input that the user is still typing. That is not an attempt to
    /// act, so denials are not audited.
    pub(super) is_dry_run: bool,
    pub(super) busy_locks: BusyLocks,
    clusters: Arc<RwLock<Clusters>>,
    /// The value of [`Clusters::generation`] when the request began.
    generation: u64,
}

/// The clusters in which actions can run.
#[derive(Debug, Default)]
pub(super) struct Clusters {
    /// The mirrors are not redacted, because hidden znodes and masked data decide who holds a lock.
    pub(super) by_name: HashMap<String, (MirroredCluster, Mirror)>,
    /// A counter that increases whenever a cluster is withdrawn.
    pub(super) generation: u64,
    busy_locks: BusyLocks,
}

impl Caller {
    /// Returns `None` if there is no such cluster.
    pub(super) fn new(
        app: &App,
        clusters: &Arc<RwLock<Clusters>>,
        cluster: &str,
        principal: Principal,
    ) -> Option<Self> {
        let current = clusters.read();
        let (cluster, mirror) = current.by_name.get(cluster)?.clone();

        Some(Self {
            app: app.clone(),
            cluster,
            mirror,
            principal,
            is_dry_run: false,
            busy_locks: current.busy_locks.clone(),
            clusters: clusters.clone(),
            generation: current.generation,
        })
    }

    /// Returns a caller for the same user in another cluster.
    pub(super) fn in_cluster(&self, cluster: &str) -> Result<Self, Refusal> {
        let caller = Self::new(&self.app, &self.clusters, cluster, self.principal.clone());
        caller.ok_or_else(|| {
            let cluster = Verbatim::new(cluster);
            ReadRefusal::NoSuchCluster { cluster }.into()
        })
    }

    /// Calls `access`, and keeps all clusters from being withdrawn meanwhile. Fails if any cluster
    /// was withdrawn since the request began, because its name may now stand for another ensemble,
    /// on which the plan must never run.
    pub(super) fn unless_clusters_changed<T>(
        &self,
        access: impl FnOnce() -> T,
    ) -> Result<T, Refusal> {
        let clusters = self.clusters.read();
        if clusters.generation != self.generation {
            return Err(ClusterRefusal::ClustersChanged.into());
        }
        Ok(access())
    }

    /// The name of the cluster.
    pub(super) fn name(&self) -> &str {
        &self.cluster.config.name
    }

    pub(super) fn visibility(&self) -> Visibility {
        self.app.authorizer.visibility(&self.principal, self.name())
    }

    /// Whether the audit log masks the saved data of this znode. Only an administrator can get such
    /// data, with a download that is itself audited.
    pub(super) fn is_masked_in_audit(&self, path: &ZnodePath) -> bool {
        let masks = &self.app.config.audit.masks;
        masks.iter().any(|mask| mask.covers(path))
    }

    /// Returns the salt for the digests of all plans in this cluster.
    pub(super) fn digest_salt(&self) -> String {
        format!("{}/{}", self.app.digest_key.expose(), self.name())
    }

    /// Refuses people whose role has changed since they signed in.
    pub(super) fn check_role(&self) -> Result<(), Refusal> {
        if self.app.authenticator.has_current_role(&self.principal) {
            return Ok(());
        }

        let user = Verbatim::new(&self.principal.name);
        let role = self.principal.role;
        Err(OperationRefusal::RoleLost { user, role }.into())
    }

    pub(super) async fn record_if_denied<T>(
        &self,
        kind: AuditKind,
        path: Option<&ZnodePath>,
        result: Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        if self.is_dry_run {
            return result;
        }

        self.app
            .audit
            .record_if_denied(&self.principal, kind, Some(self.name()), path, result)
            .await
    }
}
