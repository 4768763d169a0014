//! The state of the server. Only the submodules [`read`] and `visible` can reach the unredacted
//! clusters.

mod access_check;
mod data_rows;
pub(crate) mod item_selection;
pub mod read;
mod setting_rights;
mod visible;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use zooscope_cluster::{ChangeReceiver, Cluster, Demand, MemoryBudget, MirrorStats};
use zooscope_host::secret::Secret;
use zooscope_host::tasks::Tasks;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::audit::AuditKind;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::history::item_history::ItemAction;
use zooscope_protocol::{Capabilities, Refusal, SessionId, Timestamp, ZnodePath, Zxid};

use self::access_check::AccessCheck;
use crate::access::visibility::VisibleRevisions;
use crate::access::{Authenticator, Authorizer, Permission, Principal};
use crate::alerts::{Alerts, Detection};
use crate::audit::AuditLog;
use crate::config::{self, Config};
use crate::metrics::Metrics;
use crate::quota::{BodyQuota, SharedQuota};
use crate::recipes::Recipes;
use crate::uploads::Uploads;

pub use access_check::{Denial, Verdicts};
pub use data_rows::{DataRow, data_paths_of_content};
pub use visible::{
    EventCursor, MirrorStatus, VisibleCluster, left_out_refusal, missing_znode, read_refusal,
};

/// The state that all requests share.
pub type App = Arc<AppState>;

#[derive(Debug)]
pub struct AppState {
    pub config: Config,
    /// The console's address as it appears in links.
    pub public_url: String,
    /// The running clusters. Only the cluster manager changes this list.
    pub clusters: watch::Sender<Arc<[MirroredCluster]>>,
    pub audit: AuditLog,
    pub authenticator: Arc<Authenticator>,
    pub authorizer: Arc<Authorizer>,
    pub recipes: Recipes,
    pub alerts: Arc<Alerts>,
    /// A secret that goes into the digest of each plan.
    pub digest_key: Secret,
    /// The quota for running exports of znodes.
    pub exports: SharedQuota,
    pub comparisons: SharedQuota,
    pub bodies: BodyQuota,
    pub uploads: Uploads,
    /// The quota for running searches, in total and for each user.
    pub searches: SharedQuota,
    pub memory: Arc<MemoryBudget>,
    pub metrics: Metrics,
    /// The server waits for these tasks when it stops.
    pub tasks: Tasks,
    /// Cancelled shortly before `stop`, so that load balancers stop sending requests.
    pub draining: CancellationToken,
    /// Cancelled when the server stops.
    pub stop: CancellationToken,
}

impl AppState {
    /// Returns the running clusters: first the configured ones, then the saved ones.
    pub fn clusters(&self) -> Arc<[MirroredCluster]> {
        self.clusters.borrow().clone()
    }

    pub fn cluster(&self, name: &str) -> Option<MirroredCluster> {
        self.clusters()
            .iter()
            .find(|cluster| cluster.config.name == name)
            .cloned()
    }

    /// Returns whether the console shows a data directory. If it does, that directory is its only
    /// cluster.
    pub fn shows_files(&self) -> bool {
        self.clusters()
            .iter()
            .any(|cluster| cluster.capabilities() == Capabilities::DATA_DIRECTORY)
    }

    /// The longest time for which the detection of problems has made no progress in any cluster.
    pub fn detection_stall(&self) -> Duration {
        let clusters = self.clusters();
        let stalls = clusters
            .iter()
            .map(|it| it.unredacted.monitor().stalled_for());
        stalls.max().unwrap_or_default()
    }

    pub fn detection(&self) -> Detection {
        let mut findings = Vec::new();
        for cluster in self.clusters().iter() {
            for cause in cluster.unredacted.monitor().ensemble_causes() {
                findings.push((cluster.config.name.clone(), cause.finding));
            }
        }

        Detection {
            stall: self.detection_stall(),
            findings,
        }
    }

    /// Returns the time that browsers treat as the present: the wall clock or, for a data
    /// directory, the end of its files.
    pub fn now(&self) -> Timestamp {
        self.clusters()
            .first()
            .map_or_else(crate::clock::now, |cluster| cluster.unredacted.now())
    }

    pub fn visible(&self, cluster: &MirroredCluster, principal: &Principal) -> VisibleCluster {
        let visibility = self.authorizer.visibility(principal, &cluster.config.name);
        VisibleCluster::new(cluster.clone(), visibility, principal.role)
    }

    pub fn visible_clusters(&self, principal: &Principal) -> impl Iterator<Item = VisibleCluster> {
        let clusters = self.clusters().to_vec();
        clusters
            .into_iter()
            .map(move |cluster| self.visible(&cluster, principal))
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

    /// Like [`Self::authorize_change`], for a change that only administrators may make.
    pub async fn require_administrator(
        &self,
        principal: &Principal,
        kind: AuditKind,
    ) -> Result<(), Refusal> {
        let checked = principal.check_administrator();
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
            self.clusters()
                .iter()
                .for_each(|cluster| cluster.visible.drop_unused());
            self.uploads.drop_unused();
        }
    }
}

#[derive(Debug, Clone)]
pub struct MirroredCluster {
    pub config: Arc<config::Cluster>,
    /// Identifies one run of the cluster. It changes whenever the cluster's settings change,
    /// because its revisions then start again.
    pub instance: u64,
    /// The cluster itself. The field is private, because its contents are not redacted.
    unredacted: Cluster,
    /// The newest revision as restricted users see it.
    visible: Arc<VisibleRevisions>,
    access_check: Arc<AccessCheck>,
}

/// The cluster that a request names, together with the caller of the request.
#[derive(Debug, Clone)]
pub struct ClusterContext {
    pub app: App,
    pub cluster: MirroredCluster,
    pub principal: Principal,
}

impl MirroredCluster {
    pub fn new(config: config::Cluster, cluster: Cluster) -> Self {
        static STARTED: AtomicU64 = AtomicU64::new(0);

        Self {
            config: Arc::new(config),
            instance: STARTED.fetch_add(1, Ordering::Relaxed),
            unredacted: cluster,
            visible: Arc::default(),
            access_check: Arc::default(),
        }
    }

    pub fn capabilities(&self) -> Capabilities {
        self.unredacted.capabilities()
    }

    /// Finds the znodes among `paths` whose data must be withheld, because ZooKeeper has not
    /// confirmed at or after `since` that the console may read them.
    pub async fn check_access(&self, paths: &[ZnodePath], since: Instant) -> Verdicts {
        if self.capabilities() == Capabilities::DATA_DIRECTORY {
            return Verdicts::unconfirmed(&[]);
        }

        let mirror = self.unredacted.mirror();
        self.access_check.run(mirror, paths, since).await
    }

    /// Frees the cached restricted revisions if the mirror has dropped its tree.
    pub fn free_dropped_tree(&self) {
        if self
            .unredacted
            .mirror()
            .current()
            .info
            .status
            .is_without_tree()
        {
            self.visible.clear();
        }
    }

    /// Returns the handle with which session details are requested from ZooKeeper's servers.
    pub fn demand(&self) -> &Demand {
        self.unredacted.demand()
    }

    /// Mutes the alerts of an incident until the given time. `None` unmutes them.
    pub async fn mute_incident(
        &self,
        incident: u64,
        until: Option<Timestamp>,
    ) -> Result<(), Refusal> {
        self.change_and_save(move |cluster| cluster.monitor().mute(incident, until))
            .await
    }

    /// Ends an open incident, although the console has not seen its problem recover.
    pub async fn dismiss_incident(&self, incident: u64) -> Result<(), Refusal> {
        self.change_and_save(move |cluster| cluster.monitor().dismiss(incident))
            .await
    }

    /// Marks an ended incident as a fault. The console forgets the durations seen during it, so
    /// that they do not raise any learned limit.
    pub async fn mark_as_fault(&self, incident: u64) -> Result<(), Refusal> {
        self.change_and_save(move |cluster| cluster.monitor().mark_as_fault(incident))
            .await
    }

    /// Applies a user's change of a problem, and returns once it would survive a crash.
    async fn change_and_save(
        &self,
        change: impl FnOnce(&Cluster) + Send + 'static,
    ) -> Result<(), Refusal> {
        let cluster = self.unredacted.clone();
        in_background(move || {
            change(&cluster);
            match cluster.monitor().save_now() {
                true => Ok(()),
                false => Err(RequestRefusal::ChangeNotSaved.into()),
            }
        })
        .await
    }

    /// Records an action in the open incidents of its znode. Call this after the action's outcome
    /// is in the audit log.
    pub fn add_action_to_incidents(&self, path: &ZnodePath) {
        self.unredacted.monitor().record_action(path);
    }

    /// Records that an action has ended these holds, claims or items, so that the console does not
    /// learn their durations as normal.
    pub fn record_forced_ends(&self, czxids: impl IntoIterator<Item = Zxid>) {
        self.unredacted.mirror().record_forced_ends(czxids);
    }

    /// Tells the recording that an action has deleted a znode.
    pub fn record_removal(&self, znode: &ExpectedZnode, action: ItemAction) {
        self.unredacted
            .recorder()
            .record_removal(&znode.path, znode.czxid, action);
    }

    /// Records who has deleted a znode, in case the znode belongs to the blocker of a problem.
    /// `user` is `None` if there is no authentication.
    pub fn add_release_to_incidents(&self, znode: &ExpectedZnode, user: Option<&str>) {
        self.unredacted
            .monitor()
            .record_release(&znode.path, znode.czxid, user);
    }

    /// Returns a counter that grows whenever the problems may have changed without a new revision.
    pub fn problems_version(&self) -> u64 {
        self.unredacted.monitor().version()
    }

    /// Returns a counter that grows each time the servers are sampled.
    pub fn ensemble_version(&self) -> u64 {
        self.unredacted.ensemble().version()
    }

    /// `HOST:PORT` of the client of a session, if a server has reported it.
    pub fn client_address(&self, session: SessionId) -> Option<String> {
        let revision = self.unredacted.mirror().current();
        revision
            .session_report
            .client_address(session)
            .map(str::to_owned)
    }

    /// Stops reporting the former holders of a lock that an operator has released by force, and
    /// whose sessions may still be alive.
    pub async fn dismiss_released_holders(
        &self,
        lock: ZnodePath,
        incident: Option<u64>,
    ) -> Result<(), Refusal> {
        self.change_and_save(move |cluster| {
            cluster.mirror().dismiss_released_holders(&lock);
            // Otherwise the incident would end as resolved.
            if let Some(incident) = incident {
                cluster.monitor().dismiss(incident);
            }
        })
        .await
    }

    /// Adds an action to the list of events.
    pub fn record_action(&self, path: ZnodePath, note: EventNote) {
        self.unredacted.mirror().journal().record(Some(path), note);
    }

    pub fn stats(&self) -> MirrorStats {
        let mut stats = self.unredacted.mirror().stats();
        if !self.capabilities().events {
            // A source without events cannot miss a change, so its mirror is never stale.
            stats.stale_ms = Some(0);
        }
        stats
    }

    /// Returns how many of the latest holds of a lock the console has seen from start to end, at
    /// most 15. The result is not redacted.
    pub fn observed_holds(&self, lock: &ZnodePath) -> usize {
        self.unredacted.mirror().current().lessons().count(lock)
    }

    pub fn changes(&self) -> ChangeReceiver {
        self.unredacted.mirror().changes()
    }

    /// Waits for the first tree, and returns the time since which the cluster's name has referred
    /// to the same ensemble.
    pub async fn same_ensemble_since(&self) -> Timestamp {
        self.unredacted.same_ensemble_since().await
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

/// Runs slow work on another thread, so that it does not delay other requests.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| read::internal_error("a read crashed", &error))?
}
