//! Keeps each recording with its ensemble, even when the names and addresses of clusters change.
//!
//! A cluster records in `history/NAME`. A label in that folder has the ensemble's address and the
//! *landmarks* of its tree, which are a few long-lived znodes by which the tree can be recognised.
//! A recording that may belong to another ensemble is renamed to `NAME~TIME`.
//!
//! At the start, the recording is chosen by address alone, so that the history is available even if
//! ZooKeeper is down. After each scan, the landmarks either confirm that choice, or show that the
//! cluster needs another recording.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{Clock, ticks};
use zooscope_host::error_chain;
use zooscope_host::file::{escape_name, unescape_name};
use zooscope_host::schema::{DocumentSchema, VersionError};
use zooscope_host::storage::{create_private_folder, list_folder, write_atomic_unsynced};
use zooscope_host::tasks::run_blocking;
use zooscope_model::Tree;
use zooscope_protocol::{ClusterStatus, Timestamp};

use crate::database::KEEP_MS;
use crate::mirror::{Likeness, Mirror, TreeCheck, TreeIdentity, existed_before};
use crate::options::Options;
use crate::recorder::{check_file_version, is_period_file};
use crate::zookeeper::{ConnectOptions, ConnectString};

const LABEL_FILE: &str = "label.json";
const LABEL_SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };
const LABEL_INTERVAL: Duration = Duration::from_secs(1);
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// The recordings of all clusters in a data folder.
#[derive(Debug)]
pub struct Recordings {
    history: PathBuf,
    clock: Clock,
    /// The names of all known clusters. No other cluster may take over their folders.
    reserved: Mutex<BTreeSet<String>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Label {
    /// The connect string with which the recording was last written.
    address: String,
    /// The time since which the folder's name has referred to this tree.
    since: Timestamp,
    /// The landmarks of the recorded tree, or `None` until ZooKeeper has answered.
    identity: Option<TreeIdentity>,
    /// Whether the recording was written with a password or a certificate. If so, it may contain
    /// data that ACLs hide from a cluster without a login.
    has_login: bool,
    /// The value of `keep_days` with which the recording was last written.
    keep_days: u32,
}

/// The recording of a running cluster.
#[derive(Debug)]
pub(crate) struct ActiveRecording {
    all: Arc<Recordings>,
    name: String,
    connect: ConnectString,
    label: Mutex<Label>,
    successor: Mutex<Option<Successor>>,
}

/// The recording that must replace the active one, because the scanned tree belongs to another
/// ensemble.
#[derive(Debug)]
struct Successor {
    /// The folder of an existing recording, or `None` to start a new one.
    folder: Option<PathBuf>,
    identity: TreeIdentity,
}

impl Label {
    fn read(folder: &Path) -> Option<Self> {
        LABEL_SCHEMA.read_or_default(&folder.join(LABEL_FILE))
    }

    fn write(&self, folder: &Path) {
        let written = create_private_folder(folder).and_then(|()| {
            write_atomic_unsynced(&folder.join(LABEL_FILE), &LABEL_SCHEMA.encode(self))
        });
        if let Err(error) = written {
            tracing::warn!(
                error = error_chain(&error),
                "cannot note to which ensemble a recording belongs"
            );
        }
    }

    fn connect(&self) -> Option<ConnectString> {
        ConnectString::parse(&self.address).ok()
    }

    fn is_at(&self, connect: &ConnectString) -> bool {
        self.connect()
            .is_some_and(|own| own.names_same_tree(connect))
    }

    /// Returns whether a cluster may use this recording. The address must match, and a recording
    /// that was made with a login needs a login.
    fn is_for(&self, access: &ConnectOptions) -> bool {
        self.is_at(&access.connect) && (access.has_login() || !self.has_login)
    }

    fn compare(&self, tree: &Tree) -> Likeness {
        let identity = self.identity.as_ref();
        identity.map_or(Likeness::Unknown, |identity| identity.compare(tree))
    }
}

impl Recordings {
    /// Creates the handle without reading the data folder.
    pub fn new(data_dir: &Path, clock: Clock) -> Self {
        Self {
            history: data_dir.join("history"),
            clock,
            reserved: Mutex::default(),
        }
    }

    /// Checks the format versions of all recordings in a data folder, without changing anything.
    ///
    /// # Errors
    /// Fails if a file was written by a newer version of this program. Files that are too old are
    /// accepted, because the history then simply starts again.
    pub fn check_versions(data_dir: &Path) -> Result<(), VersionError> {
        for folder in list_folder(&data_dir.join("history")) {
            LABEL_SCHEMA.check_file(&folder.join(LABEL_FILE))?;
            list_folder(&folder)
                .iter()
                .try_for_each(|file| check_file_version(file))?;
        }
        Ok(())
    }

    /// Reserves the recordings of all known clusters, running or not. Call this before starting
    /// them, because a recording under any other name may be taken over by the next cluster with
    /// the same address.
    pub fn reserve(&self, names: BTreeSet<String>) {
        *self.reserved.lock() = names;
    }

    /// The names of the clusters that have a recording, whether they still exist or not.
    pub fn names(&self) -> Vec<String> {
        let folders = list_folder(&self.history).into_iter();
        let names = folders.filter_map(|folder| Some(folder.file_name()?.to_str()?.to_owned()));
        let names = names.filter(|name| !name.contains('~'));
        names
            .map(|name| unescape_name(&name).into_owned())
            .collect()
    }

    /// Deletes the expired files of all recordings that don't belong to a cluster in `running`.
    /// This call blocks.
    ///
    /// Each recording expires by the setting in its own label, so that a short run with other
    /// settings does not delete it. `keep_days` applies only to recordings without a label.
    pub fn expire(&self, running: &[String], keep_days: u32, now: Timestamp) {
        let is_older = |file: &Path, age_ms: i64| {
            let modified = file.metadata().and_then(|file| file.modified()).ok();
            let modified = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            modified.is_some_and(|time| (time.as_millis() as i64) <= now.0 - age_ms)
        };

        for folder in list_folder(&self.history) {
            if running.iter().any(|name| folder == self.folder(name)) {
                continue;
            }

            let keep_days = Label::read(&folder).map_or(keep_days, |label| label.keep_days);
            let keep_ms = i64::from(keep_days) * DAY_MS;
            // The files with the recorded periods expire after `keep_days`. The rest of the folder,
            // such as the summary, is kept for at least `KEEP_MS`.
            let files = list_folder(&folder);
            if files
                .iter()
                .all(|file| is_older(file, keep_ms.max(KEEP_MS)))
            {
                fs::remove_dir_all(&folder).ok();
            }
            for file in files
                .iter()
                .filter(|file| is_period_file(file) && is_older(file, keep_ms))
            {
                fs::remove_file(file).ok();
            }
        }
    }

    /// Returns whether the cluster must not continue the recording under its name. There are three
    /// reasons:
    ///
    /// - The recording was made at another address.
    /// - The recording was made with a login that the cluster lacks, so it may show data that the
    ///   cluster may not read.
    /// - The recording was made without a login, but the cluster has one again, and an unused
    ///   recording with a login fits it.
    ///
    /// A recording without a label is always continued.
    pub(crate) fn must_give_way(&self, name: &str, access: &ConnectOptions) -> bool {
        let has_fuller = || {
            self.unused()
                .any(|(_, label)| label.has_login && label.is_for(access))
        };
        let label = Label::read(&self.folder(name));
        label.is_some_and(|label| !label.is_for(access) || !label.has_login && has_fuller())
    }

    pub(crate) fn set_aside(&self, name: &str) {
        let aside = format!("{}~{}", escape_name(name), self.clock.now().0);
        tracing::info!(
            cluster = name,
            folder = aside,
            "set a recording aside, because it may be that of another ensemble"
        );
        rename(&self.folder(name), &self.history.join(aside));
    }

    /// Opens the recording of a cluster. If there is none under its name, the cluster takes over
    /// the newest unused recording with the same address.
    pub(crate) fn open(self: &Arc<Self>, options: &Options) -> ActiveRecording {
        let Options { name, access, .. } = options;
        let connect = &access.connect;
        let folder = self.folder(name);
        let is_continued = folder.exists();
        let at_address = self.unused().filter(|(_, label)| label.is_for(access));
        if !is_continued && let Some(found) = newest(at_address) {
            rename(&found, &folder);
        }

        let saved = Label::read(&folder);
        let since = match &saved {
            _ if !is_continued => self.clock.now(),
            Some(saved) => saved.since,
            None => Timestamp::default(),
        };
        let label = Label {
            address: connect.to_string(),
            since,
            identity: saved.and_then(|saved| saved.identity),
            has_login: access.has_login(),
            keep_days: options.history.keep_days,
        };
        label.write(&folder);

        ActiveRecording {
            all: self.clone(),
            name: name.clone(),
            connect: connect.clone(),
            label: Mutex::new(label),
            successor: Mutex::default(),
        }
    }

    fn folder(&self, name: &str) -> PathBuf {
        self.history.join(&*escape_name(name))
    }

    fn unused(&self) -> impl Iterator<Item = (PathBuf, Label)> {
        let reserved = self.reserved.lock().clone();
        let folders = list_folder(&self.history).into_iter();

        let unused =
            folders.filter(move |folder| !reserved.iter().any(|name| *folder == self.folder(name)));
        unused.filter_map(|folder| Label::read(&folder).map(|label| (folder, label)))
    }
}

impl ActiveRecording {
    /// Returns the time since which the cluster's name has referred to its current tree.
    pub(crate) fn since(&self) -> Timestamp {
        self.label.lock().since
    }

    /// Whether ZooKeeper has ever answered at this address, also in an earlier run.
    pub(crate) fn has_seen_tree(&self) -> bool {
        self.label.lock().identity.is_some()
    }

    pub(crate) fn has_successor(&self) -> bool {
        self.successor.lock().is_some()
    }

    /// Replaces the active recording with its successor, for the next start of the cluster. The
    /// cluster must have stopped.
    pub(crate) fn hand_over(&self) {
        let Some(Successor { folder, identity }) = self.successor.lock().take() else {
            return;
        };

        let own = self.folder();
        self.all.set_aside(&self.name);
        if let Some(folder) = folder {
            rename(&folder, &own);
        }

        let label = Label {
            since: self.all.clock.now(),
            identity: Some(identity),
            ..self.label.lock().clone()
        };
        label.write(&own);
    }

    /// Keeps the landmarks in the label up to date, and updates them one last time when `stop` is
    /// cancelled.
    pub(crate) async fn follow_landmarks(self: Arc<Self>, mirror: Mirror, stop: CancellationToken) {
        let mut ticks = ticks(LABEL_INTERVAL);

        while !stop.is_cancelled() {
            stop.run_until_cancelled(ticks.tick()).await;
            let revision = mirror.current();
            if revision.info.status == ClusterStatus::Live {
                let recording = self.clone();
                run_blocking(move || recording.note(&revision.tree)).await;
            }
        }
    }

    /// Updates the landmarks from a tree, and writes the label if they have changed.
    fn note(&self, tree: &Tree) {
        let mut label = self.label.lock();
        let has_changed = match &mut label.identity {
            Some(identity) => identity.update(tree),
            None => label.identity.replace(TreeIdentity::of(tree)).is_none(),
        };

        if has_changed {
            label.write(&self.folder());
        }
    }

    /// Finds an unused recording of this tree.
    ///
    /// Besides the landmarks, the name or the address must match too, because a copy of an ensemble
    /// has the same landmarks. Otherwise a staging system that was restored from production would
    /// take over the history of production.
    fn find_earlier(&self, tree: &Tree) -> Option<PathBuf> {
        let prefix = format!("{}~", escape_name(&self.name));
        let has_login = self.label.lock().has_login;
        let fits = |(folder, label): &(PathBuf, Label)| {
            let has_name = folder
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with(&prefix));
            let has_chroot = label
                .connect()
                .is_some_and(|own| own.chroot() == self.connect.chroot());
            (has_name && has_chroot || label.is_at(&self.connect))
                && (has_login || !label.has_login)
                && label.compare(tree) == Likeness::Same
        };
        newest(self.all.unused().filter(fits))
    }

    fn folder(&self) -> PathBuf {
        self.all.folder(&self.name)
    }
}

impl TreeCheck for ActiveRecording {
    /// Returns whether the active recording may continue with a scanned tree. If not, this chooses
    /// the successor: an earlier recording of that tree, or else a new one.
    fn admits(&self, tree: &Tree, lost_at: Option<Timestamp>) -> bool {
        let likeness = self.label.lock().compare(tree);
        let earlier = (likeness != Likeness::Same)
            .then(|| self.find_earlier(tree))
            .flatten();

        // If ZooKeeper has lost all its data while the console was running, keep the recording,
        // because that loss is part of the ensemble's history.
        let is_other =
            likeness == Likeness::Other && lost_at.is_none_or(|at| existed_before(tree, at));
        if earlier.is_none() && !is_other {
            self.note(tree);
            return true;
        }

        let known = earlier
            .as_deref()
            .and_then(Label::read)
            .and_then(|label| label.identity);
        *self.successor.lock() = Some(Successor {
            folder: earlier,
            identity: known.unwrap_or_else(|| TreeIdentity::of(tree)),
        });
        false
    }
}

/// Returns the folder of the newest recording. Recordings whose ZooKeeper has ever answered take
/// precedence, and then recordings with a login.
fn newest(recordings: impl Iterator<Item = (PathBuf, Label)>) -> Option<PathBuf> {
    let found = recordings
        .max_by_key(|(_, label)| (label.identity.is_some(), label.has_login, label.since));
    found.map(|(folder, _)| folder)
}

fn rename(from: &Path, to: &Path) {
    if let Err(error) = zooscope_host::file::rename(from, to) {
        tracing::error!(folder = %from.display(), %error, "cannot rename a recording, so the history may show another ensemble");
    }
}

#[cfg(test)]
mod tests {
    use zooscope_host::secret::Secret;

    use super::*;
    use crate::zookeeper::Credentials;

    fn recordings(data_dir: &Path, now: i64) -> Arc<Recordings> {
        let recordings = Recordings::new(data_dir, Clock::new(move || Timestamp(now)));
        recordings.reserve(["shop".to_owned()].into());
        Arc::new(recordings)
    }

    fn options(address: &str) -> Options {
        let mut options = Options::for_tests();
        options.name = "shop".to_owned();
        options.access.connect = ConnectString::parse(address).unwrap();
        options
    }

    /// Starts a cluster, leaves `mark` in its recording, and returns the mark that was there.
    fn run(data_dir: &Path, options: &Options, now: i64, mark: &str) -> Option<String> {
        let recordings = recordings(data_dir, now);
        if recordings.must_give_way("shop", &options.access) {
            recordings.set_aside("shop");
        }
        recordings.open(options);

        let past = data_dir.join("history/shop/past");
        let inherited = fs::read_to_string(&past).ok();
        fs::write(&past, mark).unwrap();
        inherited
    }

    #[test]
    fn recording_returns_after_a_mistyped_address() {
        let data = tempfile::tempdir().unwrap();
        let run = |address, now| run(data.path(), &options(address), now, address);

        assert_eq!(run("zk1:2181", 1), None);
        assert_eq!(run("zk1:2118", 2), None);
        assert_eq!(run("zk1:2181,zk2:2181", 3).as_deref(), Some("zk1:2181"));
        assert_eq!(run("zk1:2181/app", 4), None);
    }

    #[test]
    fn recording_made_with_a_login_needs_a_login() {
        let data = tempfile::tempdir().unwrap();
        let anonymous = options("zk1:2181");
        let mut with_login = anonymous.clone();
        with_login.access.credentials = Some(Credentials::Digest {
            user: "ann".to_owned(),
            password: Secret::new("secret".to_owned()),
        });
        let run = |options, now, mark| run(data.path(), options, now, mark);

        assert_eq!(run(&anonymous, 1, "open"), None);
        assert_eq!(run(&with_login, 2, "protected").as_deref(), Some("open"));
        assert_eq!(run(&anonymous, 3, "open"), None);
        assert_eq!(run(&with_login, 4, "").as_deref(), Some("protected"));
    }

    #[test]
    fn unused_recording_keeps_its_own_days() {
        let data = tempfile::tempdir().unwrap();
        let mut options = options("zk1:2181");
        options.history.keep_days = 90;
        recordings(data.path(), 0).open(&options);

        let period = data.path().join("history/shop/000001.db");
        let file = fs::File::create(&period).unwrap();
        file.set_modified(UNIX_EPOCH).unwrap();

        for (day, is_kept) in [(89, true), (91, false)] {
            recordings(data.path(), 0).expire(&[], 2, Timestamp(day * DAY_MS));
            assert_eq!(period.exists(), is_kept, "{day}");
        }
    }

    #[test]
    fn unused_recordings_expire() {
        let data = tempfile::tempdir().unwrap();
        let history = data.path().join("history");
        for folder in ["shop", "shop~1"] {
            fs::create_dir_all(history.join(folder)).unwrap();
            for file in ["000001.db", "summary.db"] {
                let file = fs::File::create(history.join(folder).join(file)).unwrap();
                file.set_modified(UNIX_EPOCH).unwrap();
            }
        }

        let count_on_day = |day: i64| {
            recordings(data.path(), 0).expire(&["shop".to_owned()], 2, Timestamp(day * DAY_MS));
            ["shop", "shop~1"].map(|folder| list_folder(&history.join(folder)).len())
        };
        assert_eq!(count_on_day(1), [2, 2]);
        assert_eq!(count_on_day(3), [2, 1]);
        assert_eq!(count_on_day(15), [2, 0]);
    }
}
