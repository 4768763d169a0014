//! The state of the server.

mod files;
pub mod read;

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use zooscope_cluster::zookeeper;
use zooscope_cluster::{
    ChangeReceiver, Cluster, Demand, IncidentRecord, MirrorStats, Problems, Reread,
};
use zooscope_host::error_chain;
use zooscope_host::secret::Secret;
use zooscope_model::Record;
use zooscope_model::views::StoredQuery;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::{AuditKind, JournalPage};
use zooscope_protocol::ensemble::Ensemble;
use zooscope_protocol::event::EventNote;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::files::Certainty;
use zooscope_protocol::history::{RecordedPeriod, RecordingGap};
use zooscope_protocol::problem::CausesQuery;
use zooscope_protocol::redact::Redact as _;
use zooscope_protocol::view::{Journal, NodeQuery, StatusQuery};
use zooscope_protocol::{
    AclEntry, ClusterStatus, Event, Fallback, Node, Refusal, Role, Stat, Timestamp, ZnodePath,
};

use self::files::PinnedMoment;
use crate::access::visibility::{VisibleRevision, VisibleRevisions, redact_acl};
use crate::access::{Authenticator, Authorizer, Permission, Principal, Visibility};
use crate::audit::AuditLog;
use crate::config::{self, Config};
use crate::metrics::Metrics;
use crate::quota::SharedQuota;
use crate::recipes::Recipes;
use crate::uploads::Uploads;

pub use files::ChangeSelection;

/// The state that all requests share.
pub type App = Arc<AppState>;

#[derive(Debug)]
pub struct AppState {
    pub config: Config,
    /// The address of the console in links.
    pub public_url: String,
    /// In the order of the configuration.
    pub clusters: Vec<MirroredCluster>,
    pub audit: AuditLog,
    pub authenticator: Arc<Authenticator>,
    pub authorizer: Arc<Authorizer>,
    pub recipes: Recipes,
    /// Part of the digest of each plan.
    pub digest_key: Secret,
    /// The running exports of znodes.
    pub exports: SharedQuota,
    pub comparisons: SharedQuota,
    pub running_uploads: SharedQuota,
    pub uploads: Uploads,
    /// The running searches by user. The key `""` counts all users.
    pub searches: SharedQuota,
    pub metrics: Metrics,
    /// The server waits for these tasks when it stops.
    pub tasks: TaskTracker,
    /// Cancelled shortly before `stop`, so that load balancers stop sending requests.
    pub draining: CancellationToken,
    /// Cancelled when the server stops.
    pub stop: CancellationToken,
}

impl AppState {
    pub fn cluster(&self, name: &str) -> Option<&MirroredCluster> {
        self.clusters
            .iter()
            .find(|cluster| cluster.config.name == name)
    }

    /// Whether the console shows a data directory. That is its only cluster then.
    pub fn shows_files(&self) -> bool {
        self.clusters
            .iter()
            .any(|cluster| cluster.unredacted.files().is_some())
    }

    /// The time that browsers take for the present: the wall clock, or the end of the files.
    pub fn now(&self) -> Timestamp {
        self.clusters
            .first()
            .map_or_else(crate::clock::now, |cluster| cluster.unredacted.now())
    }

    pub fn visible(&self, cluster: &MirroredCluster, principal: &Principal) -> VisibleCluster {
        let visibility = self.authorizer.visibility(principal, &cluster.config.name);
        VisibleCluster {
            cluster: cluster.clone(),
            visibility,
            role: principal.role,
            pinned: None,
        }
    }

    pub fn visible_clusters(&self, principal: &Principal) -> impl Iterator<Item = VisibleCluster> {
        self.clusters
            .iter()
            .map(move |cluster| self.visible(cluster, principal))
    }

    /// Authorizes a change of the console itself, and records a denial in the audit log.
    pub async fn authorize_change(
        &self,
        principal: &Principal,
        permission: Permission,
        kind: AuditKind,
    ) -> Result<(), Refusal> {
        let checked = self.authorizer.check_at(principal, permission, None, "*");
        self.audit
            .record_if_denied(principal, kind, None, None, checked)
            .await
    }

    /// Frees unused restricted revisions and uploads once a minute.
    pub async fn drop_unused(self: Arc<Self>) {
        let mut minutes = tokio::time::interval(Duration::from_secs(60));
        while self
            .stop
            .run_until_cancelled(minutes.tick())
            .await
            .is_some()
        {
            self.clusters
                .iter()
                .for_each(|cluster| cluster.visible.drop_unused());
            self.uploads.drop_unused();
        }
    }
}

#[derive(Debug, Clone)]
pub struct MirroredCluster {
    pub config: config::Cluster,
    /// Private, because it is not redacted.
    unredacted: Cluster,
    /// The newest revision as restricted users see it.
    visible: Arc<VisibleRevisions>,
}

/// The cluster that a request names, and its caller.
#[derive(Debug, Clone)]
pub struct ClusterContext {
    pub app: App,
    pub cluster: MirroredCluster,
    pub principal: Principal,
}

/// A cluster as a caller may see it. HTTP handlers and the stream read clusters only through it.
#[derive(Debug)]
pub struct VisibleCluster {
    cluster: MirroredCluster,
    visibility: Visibility,
    role: Role,
    /// Set by [`Self::at`].
    pinned: Option<PinnedMoment>,
}

impl MirroredCluster {
    pub fn new(config: config::Cluster, cluster: Cluster) -> Self {
        Self {
            config,
            unredacted: cluster,
            visible: Arc::default(),
        }
    }

    /// Requests session details from ZooKeeper's servers.
    pub fn demand(&self) -> &Demand {
        self.unredacted.demand()
    }

    /// Stops the alerts of an incident until a time; `None` allows them again.
    pub fn mute_incident(&self, incident: u64, until: Option<Timestamp>) {
        self.unredacted.monitor().mute(incident, until);
    }

    /// Notes an action in the open incidents of its znode. Call it after the outcome is in the audit log.
    pub fn add_action_to_incidents(&self, path: &ZnodePath) {
        self.unredacted.monitor().record_action(path);
    }

    /// Notes who has deleted a znode, in case it is that of a problem's culprit. `user` is `None` without authentication.
    pub fn add_release_to_incidents(&self, znode: &ExpectedZnode, user: Option<&str>) {
        self.unredacted
            .monitor()
            .record_release(&znode.path, znode.czxid, user);
    }

    /// Grows whenever the problems may have changed without a new revision.
    pub fn problems_version(&self) -> u64 {
        self.unredacted.monitor().version()
    }

    /// Grows with each sample of the servers.
    pub fn ensemble_version(&self) -> u64 {
        self.unredacted.ensemble().version()
    }

    /// Stops reporting the released holders of a lock.
    pub fn dismiss_released_holders(&self, lock: &ZnodePath) {
        self.unredacted.mirror().dismiss_released_holders(lock);
    }

    /// Adds an action to the list of events.
    pub fn record_action(&self, path: ZnodePath, note: EventNote) {
        self.unredacted.mirror().journal().record(Some(path), note);
    }

    pub fn stats(&self) -> MirrorStats {
        let mut stats = self.unredacted.mirror().stats();
        if self.unredacted.files().is_some() {
            // No server answers, and no change can be missed.
            stats.stale_ms = Some(0);
        }
        stats
    }

    pub fn changes(&self) -> ChangeReceiver {
        self.unredacted.mirror().changes()
    }

    /// Requests the details of all sessions and waits briefly for them.
    pub async fn refresh_sessions(&self) {
        self.unredacted.refresh_sessions().await;
    }

    /// Requests the watches at and below a znode and waits briefly for them.
    pub async fn refresh_watches(&self, path: &ZnodePath) {
        self.unredacted.refresh_watches(path).await;
    }
}

impl ClusterContext {
    pub fn name(&self) -> &str {
        &self.cluster.config.name
    }

    pub fn visible(&self) -> VisibleCluster {
        self.app.visible(&self.cluster, &self.principal)
    }
}

impl VisibleCluster {
    /// The time of [`Self::revision`]: the wall clock, the end of the files, or the moment of [`Self::at`].
    pub fn now(&self) -> Timestamp {
        match &self.pinned {
            Some(moment) => moment.time,
            None => self.cluster.unredacted.now(),
        }
    }

    pub fn revision(&self) -> Arc<VisibleRevision> {
        if let Some(moment) = &self.pinned {
            return moment.revision.clone();
        }

        self.cluster
            .visible
            .get(self.cluster.unredacted.mirror().current(), &self.visibility)
    }

    /// Like [`Self::revision`], with all writes in `subtree` that were confirmed before this call. Fails if the mirror is out of date
    /// after a short wait, and in a gap of the files.
    pub async fn current_revision(
        &self,
        subtree: &ZnodePath,
    ) -> Result<Arc<VisibleRevision>, ReadRefusal> {
        // Otherwise the time that it takes would show whether a hidden znode exists.
        let reread = match self.visibility.can_see(subtree) {
            true => Reread::Subtree(subtree),
            false => Reread::Nothing,
        };
        if !self.cluster.unredacted.mirror().refresh(reread).await {
            return Err(ReadRefusal::MirrorOutdated);
        }

        let revision = self.revision();
        match self.certainty() {
            Some(Certainty::Gap) => Err(ReadRefusal::MomentInGap),
            _ => Ok(revision),
        }
    }

    /// How certain the moment of [`Self::revision`] is. `None` unless the cluster shows a data directory.
    pub fn certainty(&self) -> Option<Certainty> {
        let (files, position) = self.files()?;
        Some(files.directory().certainty(position))
    }

    /// The last transaction of [`Self::revision`]. `None` unless the cluster shows a data directory.
    pub fn shown_zxid(&self) -> Option<zooscope_protocol::Zxid> {
        let (files, position) = self.files()?;
        Some(files.directory().step(position).zxid)
    }

    /// The revision at a time in the past, or the newest one.
    pub async fn revision_at(
        &self,
        at: Option<Timestamp>,
    ) -> Result<Arc<VisibleRevision>, Refusal> {
        let Some(at) = at else {
            return Ok(self.revision());
        };
        let newest = self.cluster.unredacted.mirror().current();
        let revision = self
            .cluster
            .unredacted
            .recorder()
            .revision_at(at, &newest)
            .await?;
        Ok(VisibleRevisions::default().get(revision, &self.visibility))
    }

    /// The status of the mirror, since when it has it, and its fallback.
    pub fn status(&self) -> (ClusterStatus, Timestamp, Option<Fallback>) {
        let info = &self.cluster.unredacted.mirror().current().info;
        (info.status, info.since, info.fallback)
    }

    pub fn gap_at(&self, at: Timestamp) -> Option<RecordingGap> {
        self.cluster.unredacted.recorder().gap_at(at)
    }

    /// Why the console shows no lock at a path.
    pub fn missing_lock(&self, path: &ZnodePath) -> ReadRefusal {
        let is_unreadable = self.is_unreadable(path);
        let path = Verbatim::new(path.as_str());
        if is_unreadable {
            ReadRefusal::LockUnreadable { path }
        } else {
            ReadRefusal::NoSuchLock { path }
        }
    }

    /// Why the console shows no queue at a path.
    pub fn missing_queue(&self, path: &ZnodePath) -> ReadRefusal {
        let is_unreadable = self.is_unreadable(path);
        let path = Verbatim::new(path.as_str());
        if is_unreadable {
            ReadRefusal::QueueUnreadable { path }
        } else {
            ReadRefusal::NoSuchQueue { path }
        }
    }

    /// Whether an ACL, and not a mask, keeps the caller from the data.
    fn is_unreadable(&self, path: &ZnodePath) -> bool {
        let revision = self.revision();
        let lacks_data = revision
            .get(&StoredQuery(path))
            .is_some_and(|znode| !znode.record.readable);
        lacks_data && self.visibility.can_see_data(path)
    }

    pub fn recorded_period(&self) -> RecordedPeriod {
        self.cluster.unredacted.recorder().period()
    }

    /// Like [`Self::revision_at`], but in the present it waits briefly for the details of sessions.
    pub async fn revision_with_sessions(
        &self,
        at: Option<Timestamp>,
    ) -> Result<Arc<VisibleRevision>, Refusal> {
        if at.is_none() {
            self.cluster.refresh_sessions().await;
        }
        self.revision_at(at).await
    }

    /// Like [`Self::revision_with_sessions`], and also for the watches of a lock.
    pub async fn revision_with_watches(
        &self,
        lock: &ZnodePath,
        at: Option<Timestamp>,
    ) -> Result<Arc<VisibleRevision>, Refusal> {
        if at.is_none() {
            self.cluster.refresh_watches(lock).await;
        }
        self.revision_at(at).await
    }

    /// The health of the ZooKeeper servers.
    pub fn ensemble(&self) -> Ensemble {
        let mut ensemble = Ensemble::clone(&self.cluster.unredacted.ensemble().current());
        ensemble.redact(&self.visibility);

        // The difference to the visible count would be the number of hidden znodes.
        if self.visibility.hides_znodes() {
            for server in &mut ensemble.servers {
                server.znodes = None;
            }
        }
        ensemble
    }

    /// Requests the watchers of a znode without waiting for them.
    pub fn request_watchers(&self, znode: &ZnodePath) {
        self.cluster.demand().request_watchers(znode);
    }

    /// Requests the details of all sessions without waiting for them.
    pub fn request_sessions(&self) {
        self.cluster.demand().request_sessions();
    }

    pub fn stats(&self) -> MirrorStats {
        self.cluster.stats()
    }

    /// Up to `limit` events after number `after` at or below a path, the oldest first.
    pub fn events_after(&self, after: u64, path: Option<&ZnodePath>, limit: usize) -> JournalPage {
        let is_visible = |event: &Event| event.is_visible_to(&self.visibility);
        let journal = self.cluster.unredacted.mirror().journal();

        let mut page = journal.page(after, path, limit, is_visible);
        page.events.redact(&self.visibility);
        page
    }

    /// The earlier values of a znode, the newest first. If it was deleted, they start with its last value. Empty if the caller may not
    /// read its data.
    pub fn earlier_values(&self, path: &ZnodePath) -> Vec<Record> {
        if !self.visibility.can_see_data(path) {
            return Vec::new();
        }

        let current = self
            .revision()
            .get(&StoredQuery(path))
            .map(|znode| znode.record.stat.czxid);
        let mut values = match self.files() {
            Some((files, position)) => files.earlier_values(path, position),
            None => self.cluster.unredacted.mirror().values().get(path),
        };

        // Other znodes may have been at the same path before.
        let czxid = current.or(values.first().map(|value| value.stat.czxid));
        values.retain(|value| Some(value.stat.czxid) == czxid);
        values
    }

    /// The newest events at or below a path. The console's own znodes are included only if the path is one of them.
    pub fn latest_events(&self, path: Option<&ZnodePath>, limit: u32) -> Journal {
        let is_own = |path: &ZnodePath| path.as_str().split('/').nth(1) == Some("zooscope");
        let includes_own = path.is_some_and(is_own);
        let is_visible = |event: &Event| {
            (includes_own || !event.path.as_ref().is_some_and(is_own))
                && event.is_visible_to(&self.visibility)
        };
        let journal = self.cluster.unredacted.mirror().journal();

        let mut latest = journal.latest(path, limit, is_visible);
        latest.events.redact(&self.visibility);
        latest
    }

    /// The problems of the newest revision and of the ensemble.
    pub fn problems(&self) -> Problems {
        let revision = self.revision();
        let is_live = revision.get(&StatusQuery).status == ClusterStatus::Live;

        let mut ensemble = self.cluster.unredacted.monitor().ensemble_causes();
        ensemble.redact(&self.visibility);
        let mut causes = revision.get(&CausesQuery);
        causes.extend(ensemble);

        Problems::present(causes, is_live, self.incidents(), self.now())
    }

    /// The problems at a time in the past, or the current ones. Of the ensemble, the past has only the incidents.
    pub async fn problems_at(&self, at: Option<Timestamp>) -> Problems {
        let Some(at) = at else {
            return self.problems();
        };

        // Incidents outlive the recording, and an outage is a gap in it.
        let revision = self.revision_at(Some(at)).await.ok();
        let is_recorded = revision.is_some() && self.gap_at(at).is_none();

        let causes = revision.map(|revision| revision.get(&CausesQuery));
        Problems::past(
            causes.unwrap_or_default(),
            is_recorded,
            self.incidents(),
            at,
        )
    }

    /// The incidents, the newest first.
    pub fn incidents(&self) -> Vec<Arc<IncidentRecord>> {
        let incidents = self.cluster.unredacted.monitor().incidents();
        if self.visibility.is_unrestricted() {
            return incidents;
        }

        incidents
            .iter()
            .filter_map(|record| record.redacted(&self.visibility).map(Arc::new))
            .collect()
    }

    /// Reads a znode from ZooKeeper, with its whole data and its ACL. If ZooKeeper doesn't answer, it comes from the mirror, without its ACL.
    pub async fn read_node(&self, path: &ZnodePath) -> Result<Node, zookeeper::Error> {
        if !self.visibility.can_see(path) {
            return Err(zookeeper::Error::NoNode);
        }

        let revision = self.revision();
        let mirrored = revision.get(&NodeQuery(path));
        let mut node = match self.read_unredacted(path).await {
            Ok(node) => Node {
                recipe: mirrored.as_ref().and_then(|node| node.recipe.clone()),
                system: mirrored.as_ref().and_then(|node| node.system.clone()),
                part_of: mirrored.and_then(|node| node.part_of),
                ..node
            },
            Err(zookeeper::Error::NoNode) => return Err(zookeeper::Error::NoNode),
            Err(error) => mirrored.ok_or(error)?,
        };
        revision.redact_node(&mut node, self.role);

        Ok(node)
    }

    /// Reads the whole data of a znode from ZooKeeper, no faster than the limits of the mirror allow. `None` is `null`.
    pub async fn read_data(
        &self,
        path: &ZnodePath,
    ) -> Result<(Option<Vec<u8>>, Stat), zookeeper::Error> {
        if !self.visibility.can_see_data(path) {
            return Err(zookeeper::Error::NoAuth);
        }

        if self.shows_files() {
            let node = self.read_unredacted(path).await?;
            return Ok(((!node.is_null).then_some(node.data.0), node.stat));
        }

        self.cluster
            .unredacted
            .mirror()
            .reader()
            .ok_or(zookeeper::Error::NotConnected)?
            .data(path)
            .await
    }

    /// Reads the ACL of a znode from ZooKeeper, within the same limits as [`Self::read_data`].
    pub async fn read_acl(
        &self,
        path: &ZnodePath,
    ) -> Result<(Vec<AclEntry>, Stat), zookeeper::Error> {
        if !self.visibility.can_see(path) {
            return Err(zookeeper::Error::NoNode);
        }

        let (mut acl, stat) = if self.shows_files() {
            // A fuzzy snapshot can lack an ACL.
            let node = self.read_unredacted(path).await?;
            (node.acl.ok_or(zookeeper::Error::NoAuth)?, node.stat)
        } else {
            let reader = self.cluster.unredacted.mirror().reader();
            reader
                .ok_or(zookeeper::Error::NotConnected)?
                .acl(path)
                .await?
        };

        redact_acl(&mut acl, self.role);
        Ok((acl, stat))
    }
}

/// The refusal for a failed read from ZooKeeper. Unexpected errors are logged.
pub fn read_refusal(error: &zookeeper::Error) -> ReadRefusal {
    match error {
        zookeeper::Error::NoNode => ReadRefusal::ZnodeDeleted,
        zookeeper::Error::NoAuth => ReadRefusal::ZnodeUnreadable,
        error => {
            tracing::warn!(error = %error_chain(error), "cannot read from ZooKeeper");
            ReadRefusal::ReadFailed {
                code: error.refusal_code(),
                error: Verbatim::new(error.to_string()),
            }
        }
    }
}
