//! Masks for the keys and passwords that known applications keep in ZooKeeper. The masks are
//! derived from the application roots that the mirrors recognise, and from each cluster's chroot.
//! They are saved in the data folder, because the audit log outlives a deleted application.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_cluster::Mirror;
use zooscope_host::schema::DocumentSchema;
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_model::{ClusterState, Revision};
use zooscope_protocol::{ClusterStatus, PathPattern, Role, ZnodePath};

use super::policy::Mask;

pub(crate) const FILE: &str = "application-secrets.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

/// The maximum number of exact masks that are kept for deleted applications. More masks would slow
/// down each request.
const MAX_REMEMBERED: usize = 200;
/// The start of a pattern that covers a secret at any root.
const ANY_ROOT: &str = "/**";

/// The content of the file: the remembered patterns, by the name of their cluster.
type SavedPatterns = BTreeMap<String, Vec<String>>;

#[derive(Debug, Default)]
pub(super) struct ApplicationSecrets {
    file: Option<PathBuf>,
    clusters: Mutex<BTreeMap<String, ClusterSecrets>>,
    saved: Mutex<SavedPatterns>,
}

#[derive(Debug, Default)]
struct ClusterSecrets {
    /// The cluster's mirror, or `None` if the cluster does not run.
    mirror: Option<Mirror>,
    /// The secrets of the applications whose root may lie above the cluster's chroot.
    in_chroot: Vec<PathPattern>,
    /// The paths of the secrets, oldest first. They include the paths of deleted applications,
    /// whose data may still be in events and in the audit log.
    remembered: Vec<PathPattern>,
}

impl ApplicationSecrets {
    /// Loads the saved masks. If they are lost, every path at which an application could keep
    /// secrets is masked in all clusters.
    pub(super) fn open(data_dir: &Path) -> Self {
        let file = data_dir.join(FILE);
        let saved: SavedPatterns = match SCHEMA.read(&file) {
            Ok(saved) => saved.unwrap_or_default(),
            Err(error) => {
                tracing::warn!(%error, "cannot read {FILE}, so all possible secrets of applications are masked; delete it to start afresh");
                let all = ClusterState::possible_secrets().map(|path| path.to_string());
                [("*".to_owned(), all.collect())].into()
            }
        };

        let mut clusters: BTreeMap<String, ClusterSecrets> = BTreeMap::new();
        for (name, patterns) in &saved {
            let patterns = patterns.iter().flat_map(|text| PathPattern::parse(text));
            clusters.entry(name.clone()).or_default().remembered = patterns.collect();
        }

        Self {
            file: Some(file),
            clusters: Mutex::new(clusters),
            saved: Mutex::new(saved),
        }
    }

    pub(super) fn follow(&self, cluster: &str, chroot: &ZnodePath, mirror: Mirror) {
        let mut clusters = self.clusters.lock();
        let cluster = clusters.entry(cluster.to_owned()).or_default();

        cluster.mirror = Some(mirror);
        cluster.in_chroot = secrets_in_chroot(chroot);
    }

    pub(super) fn unfollow(&self, cluster: &str) {
        if let Some(cluster) = self.clusters.lock().get_mut(cluster) {
            cluster.remember_current();
            cluster.mirror = None;
        }
    }

    /// Returns the newest revision of a cluster, or `None` if the cluster is not running.
    pub(super) fn revision(&self, cluster: &str) -> Option<Arc<Revision>> {
        Some(
            self.clusters
                .lock()
                .get(cluster)?
                .mirror
                .as_ref()?
                .current(),
        )
    }

    /// Notes the applications that exist now, in case they are deleted before the next request,
    /// and saves the masks if they have changed. This call blocks.
    pub(super) fn save(&self) -> Result<(), FileError> {
        let mut patterns = SavedPatterns::new();
        for (name, cluster) in self.clusters.lock().iter_mut() {
            cluster.remember_current();
            if !cluster.remembered.is_empty() {
                let texts = cluster.remembered.iter().map(ToString::to_string);
                patterns.insert(name.clone(), texts.collect());
            }
        }

        let mut saved = self.saved.lock();
        if let Some(file) = self.file.as_ref().filter(|_| *saved != patterns) {
            write_atomic(file, &SCHEMA.encode(&patterns))?;
            *saved = patterns;
        }
        Ok(())
    }

    pub(super) fn masks(&self) -> Vec<Mask> {
        let mut masks = Vec::new();
        for (name, cluster) in self.clusters.lock().iter_mut() {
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
        self.remember_current();
        let mut paths = self.remembered.clone();
        let Some(revision) = self.mirror.as_ref().map(Mirror::current) else {
            return paths;
        };

        // While the applications are unknown, every path at which one could keep secrets is masked.
        // That is needed in three cases: during the first scan, when a znode can be read from
        // ZooKeeper before its application is found; while the files of a data directory are still
        // being replayed; and for a tree that is too large to mirror, whose data may be in the
        // audit log.
        let is_unknown = matches!(
            revision.info.status,
            ClusterStatus::Scanning | ClusterStatus::TooLarge
        );
        if is_unknown || revision.info.opening.is_some() {
            paths.extend(ClusterState::possible_secrets());
        }

        let remembered: HashSet<&PathPattern> = self.remembered.iter().collect();
        let current = revision.application_secrets();
        paths.extend(current.filter(|path| !remembered.contains(path)));
        paths
    }

    fn remember_current(&mut self) {
        let Some(mirror) = &self.mirror else {
            return;
        };

        let mut current = mirror.past_secrets();
        current.extend(mirror.current().recognised_secrets());
        current.extend(self.in_chroot.iter().cloned());
        self.remember(&current);
    }

    fn remember(&mut self, current: &[PathPattern]) {
        self.add(current);

        // Beyond the limit, the oldest paths give way to patterns that cover them at any root.
        let surplus = self
            .remembered
            .len()
            .saturating_sub(current.len() + MAX_REMEMBERED);
        if surplus > 0 {
            let is_past =
                |path: &mut PathPattern| !current.contains(path) && widened(path).is_some();
            let oldest = self.remembered.extract_if(.., is_past).take(surplus);
            let wider: Vec<PathPattern> = oldest.filter_map(|path| widened(&path)).collect();
            self.add(&wider);
        }
    }

    fn add(&mut self, paths: &[PathPattern]) {
        let mut known: HashSet<&PathPattern> = self.remembered.iter().collect();
        let new = paths.iter().filter(|path| known.insert(path));
        let new: Vec<PathPattern> = new.cloned().collect();
        self.remembered.extend(new);
    }
}

/// Returns the narrowest pattern that covers a secret of an application at any root. Returns `None`
/// if `secret` is such a pattern already, or comes from a chroot and has none.
fn widened(secret: &PathPattern) -> Option<PathPattern> {
    let covers = |wide: &PathPattern| {
        let below_root = wide.as_path().as_str().strip_prefix(ANY_ROOT);
        below_root.is_some_and(|end| secret.as_path().as_str().ends_with(end))
    };

    let wide = ClusterState::possible_secrets().filter(covers);
    wide.max_by_key(PathPattern::literal_length)
        .filter(|wide| wide != secret)
}

/// Returns the secrets of the applications whose root may lie above a chroot, relative to that
/// chroot. The console cannot see such a root, so the chroot's names decide: `/kafka/config` may
/// lead to Kafka's `config/users/*`, and gives `/users/*`.
fn secrets_in_chroot(chroot: &ZnodePath) -> Vec<PathPattern> {
    let mut secrets = Vec::new();
    for secret in ClusterState::possible_secrets() {
        let segments: Vec<&str> = secret.as_path().segments().collect();

        // The first segment stands for the root, and at least one more must be part of the chroot.
        for split in 2..=segments.len() {
            let parse = |segments: &[&str]| PathPattern::parse(&format!("/{}", segments.join("/")));
            if parse(&segments[..split]).is_ok_and(|above| above.matches(chroot)) {
                // A `**` that reaches the chroot goes on below it.
                let start = split - usize::from(segments[split - 1] == "**");
                secrets.extend(parse(&segments[start..]));
            }
        }
    }
    secrets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covers(patterns: &[PathPattern], path: &str) -> bool {
        let path = ZnodePath::parse(path).unwrap();
        patterns.iter().any(|pattern| pattern.covers(&path))
    }

    #[test]
    fn chroot_on_the_way_to_a_secret_masks_it() {
        for (chroot, path, is_masked) in [
            ("/kafka/config", "/users/alice", true),
            ("/config", "/brokers/1", true),
            ("/kafka/config", "/topics/orders", false),
            ("/kafka/config/users", "/alice", true),
            ("/kafka/config/users/alice", "/", true),
            ("/storm/secretkeys/a/b", "/c/d", true),
            ("/keystorage", "/gerrit/key", true),
            ("/shop", "/users/alice", false),
            ("/config/shop", "/users/alice", false),
            ("/", "/users/alice", false),
        ] {
            let secrets = secrets_in_chroot(&ZnodePath::parse(chroot).unwrap());
            assert_eq!(covers(&secrets, path), is_masked, "{path} in {chroot}");
        }
    }

    #[test]
    fn masks_of_many_deleted_applications_widen() {
        let mut secrets = ClusterSecrets::default();
        for number in 0..MAX_REMEMBERED + 10 {
            let secret = PathPattern::parse(&format!("/kafka-{number}/config/users/*"));
            secrets.remember(&[secret.unwrap()]);
        }

        let paths = secrets.paths();
        assert!(paths.len() <= MAX_REMEMBERED + 2, "{}", paths.len());
        assert!(covers(&paths, "/kafka-0/config/users/alice"));
        assert!(!covers(&paths, "/shop/users/alice"));
    }

    #[test]
    fn damaged_file_masks_all_possible_secrets() {
        let folder = tempfile::tempdir().unwrap();
        assert!(ApplicationSecrets::open(folder.path()).masks().is_empty());

        std::fs::write(folder.path().join(FILE), "{").unwrap();
        let masks = ApplicationSecrets::open(folder.path()).masks();
        assert!(masks.iter().all(|mask| mask.cluster == "*"));

        let paths: Vec<PathPattern> = masks.into_iter().map(|mask| mask.path).collect();
        assert!(covers(&paths, "/kafka/config/users/alice"));
    }
}
