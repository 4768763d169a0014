//! Starts and stops clusters, and tells the other parts of the server about them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use zooscope_cluster::{Cluster, Files, OpenFilesError, Options, Services};
use zooscope_host::tasks::Tasks;
use zooscope_protocol::Refusal;
use zooscope_protocol::api::cluster_settings::ClusterOrigin;
use zooscope_protocol::fact::gap::GapCause;

use super::overlap::Candidate;
use super::restarts::Restart;
use crate::access::authorizer::ClusterRules;
use crate::access::policy::Policy;
use crate::actions::Actions;
use crate::app::{App, MirroredCluster};
use crate::{config, locations, open};

/// Why a cluster did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("data_dir: cannot open the history")]
    History(#[from] rusqlite::Error),
    #[error(transparent)]
    Files(#[from] OpenFilesError),
    #[error("the replay of the files crashed")]
    Replay(#[from] tokio::task::JoinError),
}

/// Where the clusters get their data.
#[derive(Debug, Clone)]
pub enum Source {
    Servers,
    /// A data directory. Starting the cluster waits until its files are replayed.
    Files(Files),
    /// A data directory that is read later. The cluster is empty until one with the files replaces
    /// it.
    FilesLater,
}

#[derive(Debug)]
pub(super) struct RunningClusters {
    app: App,
    actions: Arc<Actions>,
    services: Services,
    source: Source,
    all: Vec<RunningCluster>,
}

#[derive(Debug)]
struct RunningCluster {
    mirrored: MirroredCluster,
    cluster: Cluster,
    /// The services for this cluster, with a task group of its own.
    services: Services,
    restart: Restart,
}

impl RunningCluster {
    fn config(&self) -> &config::Cluster {
        &self.mirrored.config
    }

    fn needs_restart(&mut self, now: Instant) -> bool {
        if let Some(task) = self.services.tasks.failure()
            && let Some(pause) = self.restart.schedule(now)
        {
            let cluster = &self.config().name;
            tracing::error!(
                cluster,
                task,
                "a task has crashed; restarting the cluster in {} s",
                pause.as_secs()
            );
        }

        self.restart.is_due(now)
            || self.cluster.needs_other_recording()
            || self.cluster.needs_reopening()
    }
}

impl RunningClusters {
    pub(super) fn new(app: App, actions: Arc<Actions>, services: Services, source: Source) -> Self {
        Self {
            app,
            actions,
            services,
            source,
            all: Vec::new(),
        }
    }

    /// The first step of a change: disables actions in the clusters that will stop, and calls
    /// `commit`. After an error, all clusters continue as before.
    pub(super) fn prepare<T, E: From<Refusal>>(
        &self,
        wanted: &[config::Cluster],
        commit: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let outdated = self
            .all
            .iter()
            .map(RunningCluster::config)
            .filter(|config| !wanted.contains(config));
        let names: Vec<&str> = outdated.map(|config| config.name.as_str()).collect();
        self.actions.withdraw_clusters(&names)?;

        commit().inspect_err(|_| self.allow_actions())
    }

    /// The second step of a change: stops and starts clusters, so that the wanted ones run.
    /// Unchanged clusters keep their sessions. `policy` is the new policy, if there is one.
    pub(super) async fn switch_to(
        &mut self,
        wanted: &[config::Cluster],
        policy: Option<Policy>,
    ) -> Result<(), StartError> {
        // A data directory is read only once, so its cluster is never restarted.
        if !matches!(self.source, Source::Servers) && !self.all.is_empty() {
            self.publish(policy);
            return Ok(());
        }

        let outdated: Vec<_> = self
            .all
            .extract_if(.., |running| !wanted.contains(running.config()))
            .collect();
        let mut gap_causes = HashMap::new();
        for running in outdated {
            // If a new cluster has the same name and tree, it continues the incidents of the old
            // one, as after a restart.
            let old = running.config().clone();
            let is_continued = wanted.iter().any(|new| {
                new.name == old.name
                    && new
                        .mirror_access
                        .connect
                        .names_same_tree(&old.mirror_access.connect)
            });

            let cluster = self.stop(running).await;
            if is_continued {
                let cause = cluster.recorder().open_gap_cause();
                gap_causes.insert(old.name, cause.unwrap_or(GapCause::Reconfigured));
            } else {
                tokio::task::spawn_blocking(move || cluster.monitor().close_incidents())
                    .await
                    .ok();
            }
        }

        let mut result = Ok(());
        for config in wanted {
            if !self.all.iter().any(|running| running.config() == config) {
                let gap_cause = gap_causes.remove(&config.name);
                result = result.and(self.start(config, gap_cause).await);
            }
        }
        self.all
            .sort_by_key(|running| wanted.iter().position(|config| config == running.config()));

        self.publish(policy);
        result
    }

    /// Makes the running clusters, and the new policy if there is one, visible to requests.
    /// Subscribers are notified only if the list of clusters has changed.
    fn publish(&self, policy: Option<Policy>) {
        // Rules refer to clusters by name, so no request may see an old cluster together with the
        // new rules, or a new cluster with the old rules.
        let new: Arc<[_]> = self
            .all
            .iter()
            .map(|running| running.mirrored.clone())
            .collect();
        self.app.clusters.send_if_modified(|published| {
            if let Some(policy) = policy {
                self.app.authorizer.replace_policy(policy);
                self.actions.invalidate();
            }
            self.allow_actions();

            let instance = |cluster: &MirroredCluster| cluster.instance;
            let old = std::mem::replace(published, new);
            old.iter().map(instance).ne(published.iter().map(instance))
        });
    }

    /// Restarts the clusters that have failed, or that have found a different ensemble than the one
    /// in their recording. A running action delays the restart.
    pub(super) async fn restart_due(&mut self) -> Result<(), StartError> {
        let wanted: Vec<_> = self
            .all
            .iter()
            .map(|running| running.config().clone())
            .collect();
        let is_ready = |running: &mut RunningCluster| {
            running.needs_restart(Instant::now())
                && self
                    .actions
                    .withdraw_clusters(&[&running.config().name])
                    .is_ok()
        };

        let outdated: Vec<_> = self.all.extract_if(.., is_ready).collect();
        if outdated.is_empty() {
            return Ok(());
        }

        let mut result = Ok(());
        for running in outdated {
            result = result.and(self.restart(running).await);
        }
        result.and(self.switch_to(&wanted, None).await)
    }

    async fn restart(&mut self, running: RunningCluster) -> Result<(), StartError> {
        let config = running.mirrored.config.clone();
        let earlier = running.restart;
        let gap_cause = running
            .services
            .tasks
            .failure()
            .map(|_| GapCause::TaskFailed);

        let cluster = self.stop(running).await;
        let close = move || {
            if cluster.needs_other_recording() {
                cluster.change_recording();
            } else if cluster.needs_reopening() {
                cluster.monitor().close_incidents();
            }
        };
        tokio::task::spawn_blocking(close).await.ok();

        self.start(&config, gap_cause).await?;
        if let Some(started) = self.all.last_mut() {
            started.restart = Restart::new(Some(earlier), Instant::now());
        }
        Ok(())
    }

    /// Ends the alerts of clusters that the console watched in its last run, but no longer watches.
    /// Call this before the first cluster starts.
    pub(super) fn end_earlier_alerts(&self, wanted: &[config::Cluster]) -> Result<(), StartError> {
        // Without receivers, the end of an alert cannot be sent, so the alerts stay open until a
        // later run.
        let (Some(any), Some(_)) = (wanted.first(), &self.services.alert_listener) else {
            return Ok(());
        };

        let mut options = self.app.config.cluster_options(any, Arc::default());
        for name in self.services.recordings.names() {
            if !wanted.iter().any(|cluster| cluster.name == name) {
                options.name = name;
                Cluster::close_recorded_incidents(&options, &self.services)?;
            }
        }
        Ok(())
    }

    /// Deletes the expired data in the recordings of clusters that are not running.
    pub(super) async fn expire_recordings(&self) {
        let running: Vec<_> = self
            .all
            .iter()
            .map(|running| running.config().name.clone())
            .collect();
        let recordings = self.services.recordings.clone();
        let keep_days = self.app.config.history.keep_days;
        let now = self.services.retention.now();

        let expire = move || recordings.expire(&running, keep_days, now);
        tokio::task::spawn_blocking(expire).await.ok();
    }

    /// Keeps the recordings of the named clusters from being given to other clusters. Call it
    /// before [`Self::switch_to`], with the names of all known clusters.
    pub(super) fn reserve_recordings(&self, names: BTreeSet<String>) {
        self.services.recordings.reserve(names);
    }

    pub(super) fn candidates(&self) -> Vec<Candidate> {
        let candidate = |running: &RunningCluster| Candidate {
            config: running.mirrored.config.clone(),
            mirror: running.cluster.mirror().clone(),
        };
        self.all.iter().map(candidate).collect()
    }

    /// The cluster at the default address, if a server has ever answered there.
    pub(super) fn working_default(&self) -> Option<&config::Cluster> {
        let default = self
            .all
            .iter()
            .find(|running| running.config().origin == ClusterOrigin::Default)?;
        // The data has an age only if the mirror has had a tree.
        default.mirrored.stats().stale_ms.map(|_| default.config())
    }

    fn allow_actions(&self) {
        for RunningCluster {
            mirrored, cluster, ..
        } in &self.all
        {
            self.actions
                .add_cluster(mirrored.clone(), cluster.mirror().clone());
        }
    }

    /// Starts a cluster. `gap_cause` is set if the cluster continues one that has just stopped.
    async fn start(
        &mut self,
        config: &config::Cluster,
        gap_cause: Option<GapCause>,
    ) -> Result<(), StartError> {
        let app = &self.app;
        let stop = self.services.stop.child_token();
        let services = Services {
            tasks: Tasks::new(stop.clone()),
            stop,
            ..self.services.clone()
        };

        // This guard stops the cluster's tasks if the start fails. It also stops a replay if the
        // caller stops waiting for it.
        let stop_on_drop = services.stop.clone().drop_guard();
        let declarations = app.recipes.declarations(&config.name);
        let mut options = app.config.cluster_options(config, declarations);
        options.gap_cause = gap_cause.unwrap_or(options.gap_cause);

        let cluster = match &self.source {
            Source::Servers => Cluster::start(options, &services)?,
            Source::Files(files) => open_files(options, services.clone(), files.clone()).await?,
            Source::FilesLater => Cluster::expect_files(&options, &services)?,
        };
        stop_on_drop.disarm();

        let tasks = services.tasks.clone();
        // Clients are located only for running servers, because the addresses in a data directory
        // may belong to other machines by now.
        if matches!(self.source, Source::Servers) {
            let locating = locations::follow(config.directories.clone(), cluster.clone());
            tasks.spawn_until_stop("locations", locating);

            let (name, access) = (config.name.clone(), config.action_access.clone());
            let election = app
                .alerts
                .clone()
                .follow_group(name, access, cluster.clone());
            tasks.spawn_until_stop("group", election);
        }
        app.tasks.spawn(async move { tasks.wait().await });

        self.add(config, cluster, services);
        Ok(())
    }

    pub(super) fn first(&self) -> Option<(Cluster, Services)> {
        self.all
            .first()
            .map(|running| (running.cluster.clone(), running.services.clone()))
    }

    /// Replaces the console's only cluster. That cluster must have no tasks, because they are not
    /// stopped.
    pub(super) fn replace(&mut self, cluster: Cluster) {
        if let Some(old) = self.all.pop() {
            self.add(&old.mirrored.config, cluster, old.services);
            self.publish(None);
        }
    }

    fn add(&mut self, config: &config::Cluster, cluster: Cluster, services: Services) {
        let app = &self.app;
        let rules = ClusterRules {
            production: config.environment.production,
            read_only: config.read_only,
        };
        let chroot = config.mirror_access.connect.chroot();
        app.authorizer
            .add_cluster(&config.name, chroot, rules, cluster.mirror().clone());
        app.recipes
            .add_mirror(&config.name, cluster.mirror().clone());
        if let Some(server) = config.unencrypted_server() {
            tracing::warn!(cluster = config.name, %server, "the password travels unencrypted");
        }

        let mirrored = MirroredCluster::new(config.clone(), cluster.clone());
        self.all.push(RunningCluster {
            mirrored,
            cluster,
            services,
            restart: Restart::new(None, Instant::now()),
        });
    }

    async fn stop(&self, running: RunningCluster) -> Cluster {
        running.services.stop.cancel();
        running.services.tasks.wait().await;

        let name = &running.config().name;
        self.app.recipes.remove_mirror(name);
        self.app.authorizer.remove_cluster(name);
        running.cluster
    }
}

async fn open_files(
    options: Options,
    services: Services,
    files: Files,
) -> Result<Cluster, StartError> {
    let replay = tokio::task::spawn_blocking(move || {
        let progress = open::progress_bar("Finding locks and queues");
        Cluster::open_files(options, &services, files, progress)
    });
    Ok(replay.await??)
}
