//! Combines the configured and the saved clusters, and decides which of them run. This needs no
//! connection to ZooKeeper.

use std::collections::BTreeSet;

use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::{ClusterRefusal, ReadRefusal};
use zooscope_protocol::api::cluster_settings::{ClusterForm, ClusterOrigin};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::zookeeper::path_pattern::glob_matches;

use super::accepted::AcceptedPatterns;
use super::saved::{self, LoadError, SavedCluster};
use crate::config::{self, Config};

const MAX_SAVED: u32 = 32;

#[derive(Debug, Clone)]
pub struct KnownClusters {
    configured: Vec<config::Cluster>,
    pub(super) saved: Vec<SavedCluster>,
    pub(super) accepted: AcceptedPatterns,
    /// Whether clusters can be edited in the browser, or why they cannot. If they cannot, the saved
    /// clusters don't run either.
    pub(super) editing: Result<(), ClusterRefusal>,
}

impl KnownClusters {
    /// Reads the saved clusters.
    ///
    /// # Errors
    /// If their file is unreadable, or if the configuration would silently stop a saved cluster
    /// from running.
    pub fn load(config: &Config) -> Result<Self, LoadError> {
        let mut saved = match config.flags.demo {
            true => Vec::new(),
            false => saved::load(&config.data_dir)?,
        };
        for cluster in &mut saved {
            cluster.is_hidden = config.hides_saved_clusters();
        }

        Self::new(config, saved, AcceptedPatterns::load(&config.data_dir))
    }

    pub(super) fn reconfigured(&self, config: &Config) -> Result<Self, LoadError> {
        Self::new(config, self.saved.clone(), self.accepted.clone())
    }

    fn new(
        config: &Config,
        saved: Vec<SavedCluster>,
        accepted: AcceptedPatterns,
    ) -> Result<Self, LoadError> {
        let known = Self {
            configured: config.clusters.clone(),
            saved,
            accepted,
            editing: config.check_cluster_editing(),
        };

        // Only an explicit `edit_clusters = false` may disconnect saved clusters. Any other setting
        // that would do so is an error.
        if config.edit_clusters != Some(false) {
            let mut watched = known
                .saved
                .iter()
                .filter(|saved| !saved.is_hidden && saved.overlaps.is_none());
            watched.try_for_each(|saved| known.check_kept(saved))?;
        }

        // The rules are checked here, because a rule may name a saved cluster, which the
        // configuration alone does not know.
        let names = known.names();
        let is_known = |pattern: &str| names.iter().any(|name| glob_matches(pattern, name));
        match config
            .policy
            .rules
            .iter()
            .find(|rule| !is_known(&rule.cluster))
        {
            Some(rule) => Err(LoadError::UnknownCluster(rule.cluster.clone())),
            None => Ok(known),
        }
    }

    /// Fails if the configuration would stop a saved cluster from being watched. A `[[cluster]]`
    /// with the same name and address is fine, because it continues to watch that cluster.
    fn check_kept(&self, saved: &SavedCluster) -> Result<(), LoadError> {
        let own = &saved.config;
        let configured = || {
            self.configured
                .iter()
                .filter(|cluster| cluster.origin == ClusterOrigin::Configuration)
        };

        let is_successor = |cluster: &config::Cluster| {
            cluster.name == own.name
                && cluster
                    .mirror_access
                    .connect
                    .names_same_tree(&own.mirror_access.connect)
        };
        if configured().any(is_successor) {
            return Ok(());
        }

        if let Some(other) = configured()
            .find(|cluster| cluster.name == own.name || overlaps_by_address(cluster, own))
        {
            return Err(LoadError::DroppedByCluster {
                saved: own.name.clone(),
                configured: other.name.clone(),
            });
        }
        if self.editing.is_err() {
            return Err(LoadError::DroppedByRules(own.name.clone()));
        }
        Ok(())
    }

    /// Returns the clusters that should run. The list is never empty, and the names are unique.
    pub fn wanted(&self) -> Vec<config::Cluster> {
        self.select().0
    }

    /// The names of the saved clusters that don't run, each with the reason.
    pub fn unused(&self) -> Vec<(&str, Refusal)> {
        self.select().1
    }

    /// Returns the clusters that should run, and the saved clusters that don't, with their reasons.
    /// The default cluster runs only if no other one does.
    fn select(&self) -> (Vec<config::Cluster>, Vec<(&str, Refusal)>) {
        let mut wanted = self.configured.clone();
        wanted.retain(|cluster| cluster.origin != ClusterOrigin::Default);

        let mut unused = Vec::new();
        for saved in &self.saved {
            match self.check_usable(saved, &wanted) {
                Ok(()) => wanted.push(saved.config.clone()),
                Err(reason) => unused.push((saved.name(), reason.into())),
            }
        }

        if wanted.is_empty() {
            wanted.clone_from(&self.configured);
        }
        wanted
            .iter_mut()
            .for_each(|cluster| self.accepted.apply(cluster));
        (wanted, unused)
    }

    fn check_usable(
        &self,
        saved: &SavedCluster,
        earlier: &[config::Cluster],
    ) -> Result<(), ClusterRefusal> {
        if saved.is_hidden {
            return Err(ClusterRefusal::HiddenByFlag);
        }
        if self.is_configured(saved.name()) {
            return Err(ClusterRefusal::ClusterInConfiguration);
        }
        self.editing.clone()?;

        let overlaps = |cluster: &&config::Cluster| {
            saved.overlaps.as_ref() == Some(&cluster.name)
                || overlaps_by_address(cluster, &saved.config)
        };
        match earlier.iter().find(overlaps) {
            Some(cluster) => Err(overlap_refusal(cluster)),
            None => Ok(()),
        }
    }

    /// Checks a cluster against the saved clusters that `--zookeeper` hides. The console does not
    /// connect to those, so it can detect an overlap only by their addresses.
    pub(super) fn check_against_hidden(
        &self,
        cluster: &config::Cluster,
    ) -> Result<(), ClusterRefusal> {
        for saved in self.saved.iter().filter(|saved| saved.is_hidden) {
            let hidden = &saved.config;
            if overlaps_by_address(hidden, cluster) {
                return Err(overlap_refusal(hidden));
            }
            if hidden.environment.production || hidden.read_only {
                let cluster = Verbatim::new(&hidden.name);
                return Err(ClusterRefusal::MayOverlapHidden { cluster });
            }
        }
        Ok(())
    }

    /// Returns the names of the running clusters and of all saved clusters.
    pub(super) fn names(&self) -> BTreeSet<String> {
        let wanted = self.wanted().into_iter().map(|cluster| cluster.name);
        wanted
            .chain(self.saved.iter().map(|saved| saved.name().to_owned()))
            .collect()
    }

    /// Returns the running cluster with this name, or else the saved cluster with this name.
    pub(super) fn find(&self, name: &str) -> Option<config::Cluster> {
        let saved = self.saved.iter().map(|saved| saved.config.clone());
        let mut clusters = self.wanted().into_iter().chain(saved);
        clusters.find(|cluster| cluster.name == name)
    }

    pub(super) fn warn_of_unused(&self) {
        for (cluster, reason) in self.unused() {
            tracing::warn!(cluster, %reason, "a saved cluster is not used");
        }
    }

    fn is_configured(&self, name: &str) -> bool {
        self.configured
            .iter()
            .any(|cluster| cluster.name == name && cluster.origin == ClusterOrigin::Configuration)
    }

    pub(super) fn position_of_saved(&self, name: &str) -> Result<usize, Refusal> {
        match self.saved.iter().position(|saved| saved.name() == name) {
            Some(index) => Ok(index),
            None if self.is_configured(name) => Err(ClusterRefusal::ClusterInConfiguration.into()),
            None => Err(ReadRefusal::NoSuchCluster {
                cluster: Verbatim::new(name),
            }
            .into()),
        }
    }

    pub(super) fn add(&mut self, form: ClusterForm) -> Result<SavedCluster, Refusal> {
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

    pub(super) fn change(
        &mut self,
        name: &str,
        form: ClusterForm,
    ) -> Result<SavedCluster, Refusal> {
        let index = self.position_of_saved(name)?;
        if form.settings.name != name {
            return Err(ClusterRefusal::ClusterRenamed.into());
        }

        let saved = &mut self.saved[index];
        if saved.is_hidden {
            return Err(ClusterRefusal::HiddenByFlag.into());
        }
        *saved = SavedCluster::new(form, Some(saved))?;
        Ok(saved.clone())
    }
}

pub(super) fn overlaps_by_address(one: &config::Cluster, other: &config::Cluster) -> bool {
    let (one, other) = (&one.mirror_access.connect, &other.mirror_access.connect);
    one.shares_server(other) && one.has_overlapping_chroot(other)
}

pub(super) fn overlap_refusal(known: &config::Cluster) -> ClusterRefusal {
    let cluster = Verbatim::new(&known.name);
    ClusterRefusal::OverlapsCluster { cluster }
}
