//! Decides which clusters run: those of the configuration, and those that administrators have saved in the browser.

mod running;
pub(crate) mod saved;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Mutex;
use zooscope_cluster::zookeeper::{Credentials, Server};
use zooscope_cluster::{Services, test_connection};
use zooscope_host::clock::{Clock, ticks};
use zooscope_host::error_chain;
use zooscope_model::Declarations;
use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::{ClusterRefusal, ReadRefusal};
use zooscope_protocol::audit::{AuditDetail, AuditKind};
use zooscope_protocol::cluster_settings::{
    ClusterForm, ClusterList, ClusterOrigin, ClusterSettings, ListedCluster,
};
use zooscope_protocol::connection_test::ConnectionTest;
use zooscope_protocol::fact::Verbatim;

use self::running::RunningClusters;
use self::saved::SavedCluster;
use crate::access::Principal;
use crate::actions::{Actions, digest_id};
use crate::app::App;
use crate::app::read::internal_error;
use crate::config::{self, Config};
use crate::quota::SharedQuota;
use crate::{audit, clock};

pub use running::{Source, StartError};
pub use saved::LoadError;

const MAX_SAVED: u32 = 32;
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(200);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub struct ClusterManager {
    app: App,
    running_tests: SharedQuota,
    /// Held during a whole change, so that changes follow each other. Reads of clusters don't need it.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    known: KnownClusters,
    running: RunningClusters,
}

#[derive(Debug, Clone)]
struct KnownClusters {
    configured: Vec<config::Cluster>,
    saved: Vec<SavedCluster>,
    editing: Result<(), ClusterRefusal>,
}

/// A change of the saved clusters.
#[derive(Debug)]
pub enum Edit {
    Add(ClusterForm),
    Change { name: String, form: ClusterForm },
    Remove { name: String },
}

impl KnownClusters {
    /// Never empty, and with different names.
    fn wanted(&self) -> Vec<config::Cluster> {
        let mut wanted = self.configured.clone();
        for saved in self.saved.iter().filter(|_| self.editing.is_ok()) {
            wanted.retain(|cluster| cluster.origin != ClusterOrigin::Default);
            if wanted.iter().all(|cluster| cluster.name != saved.name()) {
                wanted.push(saved.config.clone());
            }
        }
        wanted
    }

    fn names(&self) -> BTreeSet<String> {
        let wanted = self.wanted().into_iter().map(|cluster| cluster.name);
        wanted
            .chain(self.saved.iter().map(|saved| saved.name().to_owned()))
            .collect()
    }

    fn warn_of_unused(&self) {
        let wanted = self.wanted();
        for saved in self
            .saved
            .iter()
            .filter(|saved| !wanted.contains(&saved.config))
        {
            let reason = self
                .editing
                .clone()
                .err()
                .unwrap_or(ClusterRefusal::ClusterNameTaken);
            tracing::warn!(cluster = saved.name(), reason = %Refusal::from(reason), "a saved cluster is not used");
        }
    }

    fn is_configured(&self, name: &str) -> bool {
        self.configured
            .iter()
            .any(|cluster| cluster.name == name && cluster.origin == ClusterOrigin::Configuration)
    }

    fn position_of_saved(&self, name: &str) -> Result<usize, Refusal> {
        match self.saved.iter().position(|saved| saved.name() == name) {
            Some(index) => Ok(index),
            None if self.is_configured(name) => Err(ClusterRefusal::ClusterInConfiguration.into()),
            None => Err(ReadRefusal::NoSuchCluster {
                cluster: Verbatim::new(name),
            }
            .into()),
        }
    }

    fn add(&mut self, form: ClusterForm) -> Result<SavedCluster, Refusal> {
        let cluster = SavedCluster::new(form, None)?;
        if self.is_configured(cluster.name()) || self.position_of_saved(cluster.name()).is_ok() {
            return Err(ClusterRefusal::ClusterNameTaken.into());
        }
        if self.saved.len() >= MAX_SAVED as usize {
            return Err(ClusterRefusal::TooManyClusters { max: MAX_SAVED }.into());
        }

        self.saved.push(cluster.clone());
        Ok(cluster)
    }

    fn change(&mut self, name: &str, form: ClusterForm) -> Result<SavedCluster, Refusal> {
        let index = self.position_of_saved(name)?;
        if form.settings.name != name {
            return Err(ClusterRefusal::ClusterRenamed.into());
        }

        let saved = &mut self.saved[index];
        *saved = SavedCluster::new(form, Some(saved))?;
        Ok(saved.clone())
    }
}

impl ClusterManager {
    /// Reads the saved clusters.
    pub fn open(
        app: App,
        actions: Arc<Actions>,
        services: Services,
        source: Source,
    ) -> Result<Self, LoadError> {
        let known = KnownClusters {
            configured: app.config.clusters.clone(),
            saved: saved::load(&app.config.data_dir)?,
            editing: app.config.check_cluster_editing(),
        };
        let running = RunningClusters::new(app.clone(), actions, services, source);

        Ok(Self {
            app,
            running_tests: SharedQuota::default(),
            state: Mutex::new(State { known, running }),
        })
    }

    pub async fn start(&self) -> Result<(), StartError> {
        let State { known, running } = &mut *self.state.lock().await;
        known.warn_of_unused();
        running.reserve_recordings(known.names());
        running.switch_to(&known.wanted(), None).await
    }

    /// Acts on what the clusters find out about their ensembles, and deletes old recordings. Runs until the console stops.
    pub async fn supervise(self: Arc<Self>) {
        let mut checks = ticks(SUPERVISION_INTERVAL);
        let mut expiries = ticks(EXPIRY_INTERVAL);

        loop {
            tokio::select! {
                () = self.app.stop.cancelled() => return,
                _ = expiries.tick() => self.state.lock().await.running.expire_recordings().await,
                _ = checks.tick() => self.change_recordings().await,
            }
        }
    }

    async fn change_recordings(&self) {
        if let Err(error) = self.state.lock().await.running.change_recordings().await {
            tracing::error!(error = error_chain(&error), "cannot start a cluster");
        }
    }

    /// The only cluster of a console that shows files. It is not redacted.
    pub(crate) async fn files_cluster(&self) -> Option<(zooscope_cluster::Cluster, Services)> {
        self.state.lock().await.running.first()
    }

    /// Open pages follow. `declarations` are those with which the new cluster was built.
    pub(crate) async fn replace_files_cluster(
        &self,
        cluster: zooscope_cluster::Cluster,
        declarations: &Arc<Declarations>,
    ) {
        self.state
            .lock()
            .await
            .running
            .replace(cluster, declarations);
    }

    /// Applies the clusters and the policy of a new configuration, if `commit` can apply the rest. After an error, none has changed.
    pub async fn reload<T>(
        &self,
        config: &Config,
        commit: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut state = self.state.lock().await;
        let known = KnownClusters {
            configured: config.clusters.clone(),
            saved: state.known.saved.clone(),
            editing: config.check_cluster_editing(),
        };

        let wanted = known.wanted();
        let committed = state.running.prepare(&wanted, commit)?;
        known.warn_of_unused();
        state.running.reserve_recordings(known.names());
        state.known = known;

        if let Err(error) = state
            .running
            .switch_to(&wanted, Some(config.policy.clone()))
            .await
        {
            tracing::error!(error = error_chain(&error), "cannot start a cluster");
        }
        Ok(committed)
    }

    pub async fn list(&self, principal: &Principal) -> Result<ClusterList, Refusal> {
        principal.check_administrator()?;
        let known = &self.state.lock().await.known;
        let wanted = known.wanted();

        let configured = wanted
            .iter()
            .filter(|cluster| cluster.origin != ClusterOrigin::Saved);
        let configured = configured.map(|cluster| ListedCluster {
            origin: cluster.origin,
            settings: public_settings(cluster),
            is_used: true,
        });
        let saved = known.saved.iter().map(|saved| ListedCluster {
            origin: ClusterOrigin::Saved,
            settings: saved.settings.clone(),
            is_used: wanted.contains(&saved.config),
        });

        Ok(ClusterList {
            refusal: self.check_editing(known).err(),
            items: configured.chain(saved).collect(),
        })
    }

    /// Connects with the settings of a form, and saves nothing.
    pub async fn test(
        &self,
        principal: &Principal,
        form: ClusterForm,
    ) -> Result<ConnectionTest, Refusal> {
        let app = &self.app;
        app.require_administrator(principal, AuditKind::Cluster)
            .await?;

        let cluster = {
            let known = &self.state.lock().await.known;
            self.check_editing(known)?;
            let earlier = known
                .saved
                .iter()
                .find(|saved| saved.name() == form.settings.name);
            SavedCluster::new(form, earlier)?
        };

        let _permit = self
            .running_tests
            .acquire(principal)
            .ok_or(ClusterRefusal::TooManyConnectionTests)?;
        app.authorizer.count_connection_test(principal)?;
        let detail = AuditDetail::ClusterTested {
            cluster: cluster.audited(),
        };
        app.audit
            .record_cluster_event(
                principal,
                AuditKind::Cluster,
                audit::ALL_CLUSTERS,
                None,
                detail,
            )
            .await?;

        let options = app
            .config
            .cluster_options(&cluster.config, app.recipes.declarations());
        let digest_id = match &options.access.credentials {
            Some(Credentials::Digest { user, password }) => {
                Some(digest_id(user, password.expose()))
            }
            _ => None,
        };

        let checks = test_connection(options, digest_id.as_deref(), Clock::new(clock::now)).await;
        Ok(ConnectionTest {
            checks: checks.into_iter().map(Into::into).collect(),
        })
    }

    /// Runs to its end even if the caller stops waiting.
    pub async fn edit(self: Arc<Self>, principal: Principal, edit: Edit) -> Result<(), Refusal> {
        self.app
            .require_administrator(&principal, AuditKind::Cluster)
            .await?;

        let tasks = self.app.tasks.clone();
        let task = tasks.spawn(async move { self.apply(&principal, edit).await });
        task.await
            .map_err(|error| internal_error("a change of a cluster crashed", &error))?
    }

    async fn apply(&self, principal: &Principal, edit: Edit) -> Result<(), Refusal> {
        let mut state = self.state.lock().await;
        self.check_editing(&state.known)?;

        let mut known = state.known.clone();
        let mut kept_default = None;
        let (detail, _) = match edit {
            Edit::Add(form) => {
                // The first saved cluster replaces the default one, which may be in use.
                if let Some(default) = state.running.working_default() {
                    kept_default = Some(
                        known
                            .add(ClusterForm {
                                settings: public_settings(default),
                                ..ClusterForm::default()
                            })?
                            .audited(),
                    );
                }

                let added = known.add(form)?;
                self.check_servers(principal, &added).await?;
                (
                    AuditDetail::ClusterAdded {
                        cluster: added.audited(),
                    },
                    added.config.name,
                )
            }
            Edit::Change { name, form } => {
                let changed = known.change(&name, form)?;
                self.check_servers(principal, &changed).await?;
                (
                    AuditDetail::ClusterChanged {
                        cluster: changed.audited(),
                    },
                    name,
                )
            }
            Edit::Remove { name } => {
                let removed = known.saved.remove(known.position_of_saved(&name)?);
                (
                    AuditDetail::ClusterRemoved {
                        cluster: removed.audited(),
                    },
                    name,
                )
            }
        };

        let log = &self.app.audit;
        let default_detail = kept_default.map(|cluster| AuditDetail::ClusterAdded { cluster });
        let mut events = Vec::new();
        for detail in default_detail.into_iter().chain([detail]) {
            events.push(
                log.record_event_intent(principal, AuditKind::Cluster, detail)
                    .await?,
            );
        }

        let result = self.save(&mut state, known).await;
        for event in events {
            log.record_event_outcome(event, result.as_ref().err().map(audit::failure))
                .await;
        }
        result
    }

    async fn save(&self, state: &mut State, known: KnownClusters) -> Result<(), Refusal> {
        let wanted = known.wanted();
        state.running.prepare(&wanted, || {
            let stored = saved::store(&self.app.config.data_dir, &known.saved);
            stored.map_err(|error| internal_error("cannot save the clusters", &error))
        })?;
        state.known = known;

        state.running.reserve_recordings(state.known.names());
        let switched = state.running.switch_to(&wanted, None).await;
        switched.map_err(|error| internal_error("cannot start a cluster", &error))
    }

    fn check_editing(&self, known: &KnownClusters) -> Result<(), Refusal> {
        self.app.authorizer.check_changes_enabled()?;
        Ok(known.editing.clone()?)
    }

    async fn check_servers(
        &self,
        principal: &Principal,
        cluster: &SavedCluster,
    ) -> Result<(), Refusal> {
        self.app.authorizer.count_connection_test(principal)?;

        let connect = &cluster.config.mirror_access.connect;
        let are_link_local = join_all(connect.servers().map(Server::has_link_local_address)).await;
        match connect
            .servers()
            .zip(are_link_local)
            .find(|(_, is_link_local)| *is_link_local)
        {
            Some((server, _)) => Err(ClusterRefusal::LinkLocalServer {
                server: Verbatim::new(server.to_string()),
            }
            .into()),
            None => Ok(()),
        }
    }
}

fn public_settings(cluster: &config::Cluster) -> ClusterSettings {
    ClusterSettings {
        name: cluster.name.clone(),
        address: cluster.mirror_access.connect.to_string(),
        environment: cluster.environment.clone(),
        read_only: cluster.read_only,
        ..ClusterSettings::default()
    }
}
