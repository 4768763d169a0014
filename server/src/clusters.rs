//! Decides which clusters run: those of the configuration, and those that administrators have saved
//! in the browser.

pub(crate) mod accepted;
mod known;
mod overlap;
mod restarts;
mod running;
pub(crate) mod saved;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::join_all;
use tokio::sync::Mutex;
use zooscope_cluster::zookeeper::{Credentials, Server};
use zooscope_cluster::{Services, test_connection};
use zooscope_host::clock::{Clock, ticks};
use zooscope_host::error_chain;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::{ClusterRefusal, ReadRefusal};
use zooscope_protocol::api::cluster_settings::{
    ClusterForm, ClusterList, ClusterOrigin, ClusterSettings, ListedCluster,
};
use zooscope_protocol::api::precondition::{Precondition, version_of};
use zooscope_protocol::api::request::OversizeRequest;
use zooscope_protocol::cluster::connection_test::{ConnectionCheck, ConnectionTest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, ZnodePath};

use self::known::overlap_refusal;
use self::overlap::{Candidate, OverlapWatch, find_overlap};
use self::running::RunningClusters;
use self::saved::SavedCluster;
use crate::access::Principal;
use crate::actions::{Actions, digest_id};
use crate::app::read::internal_error;
use crate::app::{App, ClusterContext};
use crate::audit::{AuditLog, Author};
use crate::config::{self, Config};
use crate::quota::SharedQuota;
use crate::{audit, clock};

pub use known::KnownClusters;
pub use running::{Source, StartError};
pub use saved::LoadError;

const SUPERVISION_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(5);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub struct ClusterManager {
    app: App,
    running_tests: SharedQuota,
    /// This mutex is held during a whole change, so that changes run one after the other. Reading a
    /// cluster doesn't need it.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    known: KnownClusters,
    running: RunningClusters,
}

/// A change of the saved clusters, or of the `leave_out` patterns that were accepted for any
/// cluster.
#[derive(Debug)]
pub enum Edit {
    Add(ClusterForm),
    Change {
        name: String,
        form: ClusterForm,
        precondition: Precondition,
    },
    Remove {
        name: String,
    },
    AcceptPatterns {
        name: String,
        patterns: Vec<String>,
    },
    RemoveAcceptedPatterns {
        name: String,
    },
}

impl ClusterManager {
    /// Reads the saved clusters.
    pub fn open(
        app: App,
        actions: Arc<Actions>,
        services: Services,
        source: Source,
    ) -> Result<Self, LoadError> {
        let known = KnownClusters::load(&app.config)?;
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

        let wanted = known.wanted();
        // Patterns from an old version of their file have no address yet, and get that of their
        // cluster here.
        if known.accepted.bind(&wanted) {
            self.store_accepted(known).ok();
        }

        running.end_earlier_alerts(&wanted)?;
        running.switch_to(&wanted, None).await
    }

    /// Supervises the clusters until the console stops: reacts to what they find out about their
    /// ensembles, restarts failed clusters, and deletes old recordings.
    pub async fn supervise(self: Arc<Self>) {
        let mut checks = ticks(SUPERVISION_INTERVAL);
        let mut expiries = ticks(EXPIRY_INTERVAL);
        let mut overlaps = OverlapWatch::default();

        loop {
            tokio::select! {
                () = self.app.stop.cancelled() => return,
                _ = expiries.tick() => self.state.lock().await.running.expire_recordings().await,
                _ = checks.tick() => {
                    self.app.clusters().iter().for_each(|cluster| cluster.free_dropped_tree());
                    self.restart_due().await;
                    self.stop_overlapping(&mut overlaps).await;
                }
            }
        }
    }

    async fn restart_due(&self) {
        if let Err(error) = self.state.lock().await.running.restart_due().await {
            tracing::error!(error = error_chain(&error), "cannot start a cluster");
        }
    }

    /// Stops a saved cluster that turns out to show the same znodes as a cluster earlier in the
    /// list, and saves that fact.
    async fn stop_overlapping(&self, overlaps: &mut OverlapWatch) {
        let running = self.state.lock().await.running.candidates();
        let found = self
            .app
            .stop
            .run_until_cancelled(overlaps.find(&running))
            .await;
        let Some((saved, earlier)) = found.flatten() else {
            return;
        };

        // Either cluster may have been changed while the two were compared.
        let mut state = self.state.lock().await;
        let mut known = state.known.clone();
        let is_wanted = known.wanted().contains(&earlier.config);
        let is_unchanged = known.wanted().contains(&saved.config);
        let Some(cluster) = known
            .saved
            .iter_mut()
            .find(|cluster| is_wanted && is_unchanged && cluster.name() == saved.config.name)
        else {
            return;
        };
        cluster.overlaps = Some(earlier.config.name.clone());

        // The overlapping cluster must stop even if the disk is full, so an error in saving is
        // ignored. If an action is running in that cluster, the next check tries again.
        let store = |known: &KnownClusters| {
            self.store(known).ok();
            known.warn_of_unused();
            Ok(())
        };
        if Self::switch(&mut state, known, store).await.is_err() {
            drop(state);
            self.app
                .stop
                .run_until_cancelled(tokio::time::sleep(RETRY_DELAY))
                .await;
        }
    }

    /// Returns the only cluster of a console that shows a data directory. The cluster is not
    /// redacted.
    pub(crate) async fn files_cluster(&self) -> Option<(zooscope_cluster::Cluster, Services)> {
        self.state.lock().await.running.first()
    }

    /// Replaces the cluster that shows the data directory. Open pages switch to the new cluster.
    pub(crate) async fn replace_files_cluster(&self, cluster: zooscope_cluster::Cluster) {
        self.state.lock().await.running.replace(cluster);
    }

    /// Applies the clusters and the policy of a new configuration. `commit` applies the other
    /// settings first. After an error, nothing has changed.
    pub async fn reload<T>(
        &self,
        config: &Config,
        commit: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut state = self.state.lock().await;
        let known = state.known.reconfigured(config)?;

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
        let configured = configured.map(|cluster| {
            let accepted = known.accepted.of(cluster);
            let mut settings = public_settings(cluster);
            settings
                .leave_out
                .retain(|pattern| !accepted.contains(pattern));

            ListedCluster {
                origin: cluster.origin,
                version: version_of(Some(&settings)),
                settings,
                unused: None,
                accepted_patterns: accepted,
            }
        });
        let unused: BTreeMap<_, _> = known.unused().into_iter().collect();
        let saved = known.saved.iter().map(|saved| ListedCluster {
            origin: ClusterOrigin::Saved,
            settings: saved.settings.clone(),
            version: version_of(Some(&saved.settings)),
            unused: unused.get(saved.name()).cloned(),
            accepted_patterns: known.accepted.of(&saved.config),
        });

        Ok(ClusterList {
            refusal: self.check_editing(known).err(),
            hides_saved: self.app.config.hides_saved_clusters(),
            items: configured.chain(saved).collect(),
        })
    }

    /// Tests a connection with the settings from a form, without saving them.
    pub async fn test(
        &self,
        principal: &Principal,
        form: ClusterForm,
    ) -> Result<ConnectionTest, Refusal> {
        let app = &self.app;
        app.require_administrator(principal, AuditKind::Cluster)
            .await?;

        let (cluster, others) = {
            let State { known, running } = &*self.state.lock().await;
            self.check_editing(known)?;

            let mut visible = known.saved.iter().filter(|saved| !saved.is_hidden);
            let earlier = visible.find(|saved| saved.name() == form.settings.name);
            let cluster = SavedCluster::new(form, earlier)?;
            let others = other_clusters(running, &cluster);
            (cluster, others)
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

        let options = app.config.cluster_options(
            &cluster.config,
            app.recipes.declarations(&cluster.config.name),
        );
        let digest_id = match &options.access.credentials {
            Some(Credentials::Digest { user, password }) => {
                Some(digest_id(user, password.expose()))
            }
            _ => None,
        };

        let (mut checks, overlap) = tokio::join!(
            test_connection(
                options,
                digest_id.as_deref(),
                app.memory.clone(),
                Clock::new(clock::now)
            ),
            find_overlap(&cluster.config, others),
        );
        if let Some(known) = overlap.filter(|known| !known.gives_way_to(&cluster.config)) {
            let cluster = Verbatim::new(&known.config.name);
            checks.insert(0, ConnectionCheck::KnownCluster { cluster });
        }

        Ok(ConnectionTest {
            checks: checks.into_iter().map(Into::into).collect(),
        })
    }

    /// Applies an edit. The edit runs to completion even if the caller stops waiting.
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
        let state = &mut *self.state.lock().await;

        match edit {
            Edit::Add(form) => self.add(state, principal, form).await,
            Edit::Change {
                name,
                form,
                precondition,
            } => {
                self.change(state, principal, &name, form, &precondition)
                    .await
            }
            Edit::Remove { name } => self.remove(state, principal, &name).await,
            Edit::AcceptPatterns { name, patterns } => {
                self.accept_patterns(state, principal, &name, patterns)
                    .await
            }
            Edit::RemoveAcceptedPatterns { name } => {
                self.remove_accepted_patterns(state, principal, &name).await
            }
        }
    }

    async fn add(
        &self,
        state: &mut State,
        principal: &Principal,
        form: ClusterForm,
    ) -> Result<(), Refusal> {
        self.check_editing(&state.known)?;
        let added = state.known.clone().add(form.clone())?;
        let replaced = self.check_servers(state, principal, &added).await?;

        // The default cluster, at ZooKeeper's default address, runs only while there is no other
        // cluster. Saving the first cluster would therefore stop it. If it works, it may be in use,
        // so it is saved along with the new cluster.
        let default = match replaced {
            Some(_) => None,
            None => state.running.working_default(),
        };
        let kept = default.map(|default| ClusterForm {
            settings: public_settings(default),
            ..ClusterForm::default()
        });

        let mut known = state.known.clone();
        let mut details = Vec::new();
        for form in kept.into_iter().chain([form]) {
            let cluster = known.add(form)?.audited();
            details.push(AuditDetail::ClusterAdded { cluster });
        }
        self.save_audited(state, known, principal, details, Self::store)
            .await
    }

    async fn change(
        &self,
        state: &mut State,
        principal: &Principal,
        name: &str,
        form: ClusterForm,
        precondition: &Precondition,
    ) -> Result<(), Refusal> {
        self.check_editing(&state.known)?;
        let saved = state.known.saved.iter().find(|saved| saved.name() == name);
        precondition.check(saved.map(|saved| &saved.settings))?;

        let mut known = state.known.clone();
        let changed = known.change(name, form)?;
        self.check_servers(state, principal, &changed).await?;

        let cluster = changed.audited();
        self.save_audited(
            state,
            known,
            principal,
            vec![AuditDetail::ClusterChanged { cluster }],
            Self::store,
        )
        .await
    }

    /// Removes a saved cluster. This works regardless of settings, a freeze or an unwritable audit
    /// log, because it must always be possible to remove a password from the disk.
    async fn remove(
        &self,
        state: &mut State,
        principal: &Principal,
        name: &str,
    ) -> Result<(), Refusal> {
        let mut known = state.known.clone();
        let cluster = known.saved.remove(known.position_of_saved(name)?).audited();
        let had_patterns = known.accepted.remove_named(name);

        let log = &self.app.audit;
        let detail = AuditDetail::ClusterRemoved { cluster };
        let event = log
            .try_event_intent(principal, AuditKind::Cluster, detail)
            .await;

        let result = Self::switch(state, known, |known| self.store(known)).await;
        if had_patterns && result.is_ok() {
            self.store_accepted(&state.known).ok();
        }
        log.record_event_outcome(event, result.as_ref().err().map(audit::failure))
            .await;
        result
    }

    /// Accepts the suggested `leave_out` patterns for a cluster. This is allowed even if clusters
    /// cannot be edited, because only the console's own suggestion is accepted, and without it the
    /// cluster shows nothing.
    async fn accept_patterns(
        &self,
        state: &mut State,
        principal: &Principal,
        name: &str,
        patterns: Vec<String>,
    ) -> Result<(), Refusal> {
        let context = ClusterContext {
            app: self.app.clone(),
            cluster: self
                .app
                .cluster(name)
                .ok_or_else(|| no_such_cluster(name))?,
            principal: principal.clone(),
        };
        let oversize = context.read(OversizeRequest {}).await?;
        let suggested = oversize.map(|oversize| oversize.suggested_patterns());
        if patterns.is_empty() || suggested.as_ref() != Some(&patterns) {
            return Err(ClusterRefusal::SuggestionChanged.into());
        }

        let mut known = state.known.clone();
        known.accepted.add(&context.cluster.config, &patterns)?;

        let paths = patterns
            .iter()
            .filter_map(|text| ZnodePath::parse(text).ok());
        let detail = AuditDetail::PatternsAccepted {
            cluster: Verbatim::new(name),
            patterns: paths.map(Into::into).collect(),
        };
        self.save_audited(state, known, principal, vec![detail], Self::store_accepted)
            .await
    }

    async fn remove_accepted_patterns(
        &self,
        state: &mut State,
        principal: &Principal,
        name: &str,
    ) -> Result<(), Refusal> {
        let mut known = state.known.clone();
        let cluster = known.find(name).ok_or_else(|| no_such_cluster(name))?;
        if !known.accepted.remove(&cluster) {
            return Ok(());
        }

        let cluster = Verbatim::new(name);
        let detail = AuditDetail::AcceptedPatternsRemoved { cluster };
        self.save_audited(state, known, principal, vec![detail], Self::store_accepted)
            .await
    }

    /// Switches to the clusters of `known`, which `store` writes to the disk. Each of `details` is
    /// recorded in the audit log, as an intent before the switch and with its outcome afterwards.
    async fn save_audited(
        &self,
        state: &mut State,
        known: KnownClusters,
        principal: &Principal,
        details: Vec<AuditDetail>,
        store: fn(&Self, &KnownClusters) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let log = &self.app.audit;
        let mut events = Vec::new();
        for detail in details {
            events.push(
                log.record_event_intent(principal, AuditKind::Cluster, detail)
                    .await?,
            );
        }

        let result = Self::switch(state, known, |known| store(self, known)).await;
        for event in events {
            log.record_event_outcome(event, result.as_ref().err().map(audit::failure))
                .await;
        }
        result
    }

    /// Switches to the clusters of `known`, unless a running action prevents that or `store` fails.
    async fn switch(
        state: &mut State,
        known: KnownClusters,
        store: impl FnOnce(&KnownClusters) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let wanted = known.wanted();
        state.running.prepare(&wanted, || store(&known))?;
        state.running.reserve_recordings(known.names());
        state.known = known;

        let switched = state.running.switch_to(&wanted, None).await;
        switched.map_err(|error| internal_error("cannot start a cluster", &error))
    }

    fn store(&self, known: &KnownClusters) -> Result<(), Refusal> {
        let stored = saved::store(&self.app.config.data_dir, &known.saved);
        stored.map_err(|error| internal_error("cannot save the clusters", &error))
    }

    fn store_accepted(&self, known: &KnownClusters) -> Result<(), Refusal> {
        let stored = known.accepted.store(&self.app.config.data_dir);
        stored.map_err(|error| internal_error("cannot save the accepted patterns", &error))
    }

    fn check_editing(&self, known: &KnownClusters) -> Result<(), Refusal> {
        self.app.authorizer.check_changes_enabled()?;
        Ok(known.editing.clone()?)
    }

    /// Checks the servers of a cluster that is about to be saved. Returns the default cluster if
    /// the new cluster replaces it.
    async fn check_servers(
        &self,
        state: &State,
        principal: &Principal,
        cluster: &SavedCluster,
    ) -> Result<Option<Candidate>, Refusal> {
        self.app.authorizer.count_connection_test(principal)?;

        let connect = &cluster.config.mirror_access.connect;
        let are_link_local = join_all(connect.servers().map(Server::has_link_local_address)).await;
        if let Some((server, _)) = connect
            .servers()
            .zip(are_link_local)
            .find(|(_, is_link_local)| *is_link_local)
        {
            let server = Verbatim::new(server.to_string());
            return Err(ClusterRefusal::LinkLocalServer { server }.into());
        }

        state.known.check_against_hidden(&cluster.config)?;
        match find_overlap(&cluster.config, other_clusters(&state.running, cluster)).await {
            Some(known) if !known.gives_way_to(&cluster.config) => {
                Err(overlap_refusal(&known.config).into())
            }
            replaced => Ok(replaced),
        }
    }
}

/// Removes a saved cluster while no console runs. The caller must have locked the data folder.
///
/// # Errors
/// If there is no such cluster, or the file cannot be read or written.
pub async fn remove_saved(data_dir: &Path, name: &str) -> anyhow::Result<()> {
    let Some(cluster) = saved::remove(data_dir, name)? else {
        return Err(no_such_cluster(name).into());
    };

    let mut patterns = accepted::AcceptedPatterns::load(data_dir);
    let stored = if patterns.remove_named(name) {
        patterns.store(data_dir)
    } else {
        Ok(())
    };

    let log = AuditLog::open(data_dir, &config::Audit::default());
    let log = log.context("the cluster was removed, but the audit log does not say so")?;
    let author = Author::unauthenticated("the command line", Ipv4Addr::LOCALHOST.into());
    log.record_event(
        author,
        AuditKind::Cluster,
        AuditDetail::ClusterRemoved { cluster },
    )
    .await;
    stored.context("the cluster was removed, but its accepted patterns are still saved")
}

fn no_such_cluster(name: &str) -> Refusal {
    let cluster = Verbatim::new(name);
    ReadRefusal::NoSuchCluster { cluster }.into()
}

/// Returns the running clusters, except the one that runs with the earlier settings of this saved
/// cluster.
fn other_clusters(running: &RunningClusters, cluster: &SavedCluster) -> Vec<Candidate> {
    let mut others = running.candidates();
    others.retain(|other| {
        other.config.origin != ClusterOrigin::Saved || other.config.name != cluster.name()
    });
    others
}

fn public_settings(cluster: &config::Cluster) -> ClusterSettings {
    ClusterSettings {
        name: cluster.name.clone(),
        address: cluster.mirror_access.connect.to_string(),
        environment: cluster.environment.clone(),
        read_only: cluster.read_only,
        leave_out: cluster.leave_out.patterns().to_vec(),
        ..ClusterSettings::default()
    }
}
