//! The configuration of a console that shows a data directory instead of its clusters.

use std::mem::take;
use std::path::PathBuf;

use zooscope_protocol::zookeeper::path_pattern::glob_matches;
use zooscope_protocol::{AuthMode, PathPattern};

use super::cluster::{ClusterTable, parse_clusters};
use super::policy::parse_policy;
use super::sources::Sources;
use super::{Config, Error, File, Flags, parse_pattern};
use crate::access::policy::{Mask, Policy, Rule};
use crate::open::CLUSTER;

/// The name and the chroot of a configured cluster.
type Chroot = (String, String);

impl Config {
    /// Like [`Self::load`], but with a single read-only cluster that shows a data directory. The
    /// credentials of the configured clusters are not read. The caller must replace `data_dir`.
    ///
    /// # Errors
    /// If a setting is wrong.
    pub fn load_for_files(flags: &Flags) -> Result<Self, Error> {
        Self::load_with(flags, Self::merge_for_files)
    }

    /// Loads only the rules and masks for the cluster that shows a data directory. It reads no file
    /// besides the configuration, so it needs no access to certificates or passwords.
    ///
    /// # Errors
    /// If the configuration is unreadable, or a rule is wrong.
    pub fn load_policy_for_files(flags: &Flags) -> Result<Policy, Error> {
        take_policy(flags, &mut Sources::read(flags)?.parse()?)
    }

    /// Replaces the clusters with a single one that shows a data directory, and turns off actions,
    /// alerts and the second listener.
    ///
    /// # Errors
    /// If the default settings of a cluster are refused.
    pub fn into_files(mut self) -> Result<Self, Error> {
        // The address is only a placeholder: nothing connects to it.
        let table = ClusterTable::from_flag(&format!("{CLUSTER}=127.0.0.1:2181"));

        self.clusters = parse_clusters("cluster", vec![table], true)?;
        self.read_only = true;
        self.edit_clusters = Some(false);
        self.alerts.clear();
        self.heartbeat = None;
        self.group = None;
        self.listen.ops_address = None;
        Ok(self)
    }

    fn merge_for_files(flags: &Flags, mut file: File) -> Result<Self, Error> {
        let policy = take_policy(flags, &mut file)?;
        file.alert.clear();
        file.heartbeat = None;
        file.group = None;
        file.data_dir = Some(PathBuf::new());

        let config = Self::merge(flags, file)?.into_files()?;
        Ok(Self { policy, ..config })
    }
}

/// Takes the clusters, the rules and the masks out of the configuration file, and returns the
/// policy for a data directory.
fn take_policy(flags: &Flags, file: &mut File) -> Result<Policy, Error> {
    let mut clusters = take(&mut file.cluster);
    clusters.extend(
        flags
            .zookeeper
            .iter()
            .map(|text| ClusterTable::from_flag(text)),
    );
    let chroots: Vec<Chroot> = clusters.iter().filter_map(ClusterTable::chroot).collect();

    // A data directory allows no actions, so it does not matter whether the real authentication
    // mode could meet the requirements of a rule.
    let policy = Policy {
        shows_application_secrets: file.show_application_secrets,
        ..parse_policy(
            take(&mut file.policy),
            take(&mut file.mask),
            AuthMode::Static,
        )?
    };
    policy_for_files(policy, &chroots)
}

/// Adapts a policy to a data directory. Its files don't say which cluster wrote them, so the rules
/// of all clusters apply.
fn policy_for_files(mut policy: Policy, chroots: &[Chroot]) -> Result<Policy, Error> {
    for rule in take(&mut policy.rules) {
        for path in paths_in_files(&rule.cluster, &rule.path, chroots)? {
            policy.rules.push(Rule {
                cluster: CLUSTER.to_owned(),
                path,
                ..rule.clone()
            });
        }
    }

    for mask in take(&mut policy.masks) {
        for path in paths_in_files(&mask.cluster, &mask.path, chroots)? {
            policy.masks.push(Mask {
                cluster: CLUSTER.to_owned(),
                path,
                min_role: mask.min_role,
            });
        }
    }

    Ok(policy)
}

/// Translates the path of a rule into paths in a data directory. `clusters` is the rule's pattern
/// for names of clusters. A rule's path is relative to the chroot of its cluster, but the files
/// contain the whole tree. The result therefore has the path itself, and the path below each
/// matching chroot.
fn paths_in_files(
    clusters: &str,
    path: &PathPattern,
    chroots: &[Chroot],
) -> Result<Vec<PathPattern>, Error> {
    let mut paths = vec![path.clone()];
    for (name, chroot) in chroots {
        if glob_matches(clusters, name) {
            let text = format!("{chroot}{path}");
            paths.push(parse_pattern(
                "cluster.zookeeper",
                text.trim_end_matches('/'),
            )?);
        }
    }

    Ok(paths)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{Role, ZnodePath};

    use super::*;

    #[test]
    fn rules_of_a_cluster_apply_below_its_chroot() {
        let toml = "[[cluster]]\nname = 'prod'\nzookeeper = 'h:1/shop'\n\
                    [[mask]]\ncluster = 'prod'\npath = '/keys/**'\n\
                    [[policy]]\ncluster = 'prod'\npath = '/staff/**'\ndeny = { viewer = ['view'] }";
        let file = toml::from_str(toml).unwrap();
        let config = Config::merge_for_files(&Flags::default(), file).unwrap();

        let visibility = config.policy.visibility(Role::Viewer, CLUSTER);
        let path = |text| ZnodePath::parse(text).unwrap();
        assert!(!visibility.can_see_data(&path("/shop/keys/a")));
        assert!(!visibility.can_see(&path("/shop/staff/a")));
        assert!(visibility.can_see_data(&path("/shop/orders/a")));
        assert!(config.read_only);
    }
}
