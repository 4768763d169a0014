//! Finds the private members of known locks and queues within a second. It only marks znodes as dirty.
//!
//! Their directories are polled whenever the zxid has moved, because a transaction with an event may also have changed a private
//! member. If there are many, the quiet ones get a child watch instead. Only a new ACL can silence such a watch, and that is a
//! transaction without an event.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use zooscope_host::clock;
use zooscope_model::{Revision, Tree};
use zooscope_protocol::{ZnodePath, Zxid};

use super::poller::Poller;
use crate::zookeeper::{Error, Progress};

/// How often directories are polled, unless the rate below takes longer.
const ROUND_INTERVAL: Duration = Duration::from_millis(400);
/// In znodes per second.
const MAX_RATE: f64 = 10_000.0;
/// The average rate for watched directories. Before 3.9, or while sessions come and go, there is always a reason to check them.
const MAX_WATCHED_RATE: f64 = 3_000.0;

/// So many directories are cheap to poll, and need no watches on the server.
const MAX_POLLED: usize = 100;
const MAX_WATCHED: usize = 50_000;
/// Setting a watch lists the directory, which must not cost much more than polling it.
const MAX_WATCHED_CHILDREN: usize = 32;

#[derive(Debug)]
pub(super) struct LockPoller {
    poller: Poller,
    directories: Mutex<Directories>,
}

/// The [coordination paths](zooscope_model::ClusterState::coordination_paths). Each is either polled or watched.
#[derive(Debug, Default)]
struct Directories {
    /// How many locks and queues depend on each.
    uses: HashMap<ZnodePath, i32>,
    polled: BTreeMap<ZnodePath, PolledDirectory>,
    watched: BTreeSet<ZnodePath>,
}

#[derive(Debug, Default)]
struct PolledDirectory {
    /// The last poll has seen the transactions up to here.
    checked: Option<Progress>,
    /// In the mirror, at the previous round.
    pzxid: Option<Zxid>,
    /// It is polled once more, for the changes before the watch was set.
    has_new_watch: bool,
}

impl LockPoller {
    pub(super) fn new(poller: Poller) -> Self {
        Self {
            poller,
            directories: Mutex::default(),
        }
    }

    /// Polls until a request fails.
    pub(super) async fn run(self) {
        let Err(error) = tokio::select! {
            result = self.poll_unwatched() => result,
            result = self.check_watched() => result,
        };
        self.poller.reader.dirty.set_incomplete(error);
    }

    async fn poll_unwatched(&self) -> Result<Infallible, Error> {
        let mut known = Arc::<Revision>::default();
        let mut rounds = clock::ticks(ROUND_INTERVAL);
        loop {
            rounds.tick().await;

            let earlier = std::mem::replace(&mut known, self.poller.mirror.current());
            self.follow(known.coordination_changes(&earlier));
            drop(earlier);
            if self.directories.lock().uses.is_empty() {
                continue;
            }

            let progress = self.poller.ask_progress().await?;
            let due = self.directories.lock().take_due(progress);
            self.check_all(due).await?;

            // Without a recursive watch, only polling reports the data of a lease or a semaphore.
            if self.poller.has_recursive_watch {
                self.watch_quiet().await?;
            }
        }
    }

    /// Takes note of new and removed locks and queues, and of the watches that have ended.
    fn follow(&self, changes: BTreeMap<ZnodePath, i32>) {
        let watches = &self.poller.reader.child_watches;
        let mut directories = self.directories.lock();

        let removed = directories.update(changes);
        if self.poller.has_recursive_watch {
            removed.iter().for_each(|path| watches.remove(path));
        }

        for path in watches.take_lapsed() {
            directories.poll_again(path);
        }
    }

    async fn watch_quiet(&self) -> Result<(), Error> {
        let reader = &self.poller.reader;
        let limit = reader.max_new_watches(ROUND_INTERVAL);
        let revision = self.poller.mirror.current();
        let quiet = self.directories.lock().find_quiet(&revision.tree, limit);
        drop(revision);

        let watched = reader.watch_directories(&quiet).await?;
        self.directories.lock().add_watches(&watched);
        Ok(())
    }

    /// Looks for new ACLs of the watched directories, after each transaction that may have set one.
    async fn check_watched(&self) -> Result<Infallible, Error> {
        let mut checked = 0;
        let mut ticks = clock::ticks(ROUND_INTERVAL / 4);
        loop {
            ticks.tick().await;

            let count = self.poller.reader.zxids_without_event();
            if std::mem::replace(&mut checked, count) == count {
                continue;
            }

            let started = Instant::now();
            let paths = self.directories.lock().with_watch();
            let pause = Duration::from_secs_f64(paths.len() as f64 / MAX_WATCHED_RATE);
            self.check_all(paths).await?;
            sleep_until(started + pause).await;
        }
    }

    async fn check_all(&self, paths: Vec<ZnodePath>) -> Result<(), Error> {
        let mut paths = paths.into_iter();
        self.poller
            .check_all(MAX_RATE, |_| paths.next(), drop)
            .await
    }
}

impl Directories {
    /// Returns the paths on which nothing depends any more.
    fn update(&mut self, changes: BTreeMap<ZnodePath, i32>) -> Vec<ZnodePath> {
        let mut removed = Vec::new();
        for (path, change) in changes {
            let before = self.uses.get(&path).copied().unwrap_or(0);
            let after = before.saturating_add(change);

            if after <= 0 {
                self.uses.remove(&path);
                self.polled.remove(&path);
                self.watched.remove(&path);
                removed.push(path);
                continue;
            }

            if before == 0 {
                self.polled.insert(path.clone(), PolledDirectory::default());
            }
            self.uses.insert(path, after);
        }

        removed
    }

    fn poll_again(&mut self, path: ZnodePath) {
        if self.uses.contains_key(&path) {
            self.watched.remove(&path);
            self.polled.insert(path, PolledDirectory::default());
        }
    }

    /// The paths that the caller must poll now. Those with a new watch count as watched from then on.
    fn take_due(&mut self, progress: Progress) -> Vec<ZnodePath> {
        let mut due = Vec::new();
        self.polled.retain(|path, directory| {
            if directory.checked.replace(progress) != Some(progress) {
                due.push(path.clone());
            }
            if directory.has_new_watch {
                self.watched.insert(path.clone());
            }
            !directory.has_new_watch
        });

        due
    }

    /// Up to `limit` directories that need not be polled if they get a watch. Their children have not changed since the previous call.
    /// Free locks come first, because polling notices a new ACL sooner.
    fn find_quiet(&mut self, tree: &Tree, limit: usize) -> Vec<ZnodePath> {
        let surplus = self.polled.len().saturating_sub(MAX_POLLED);
        let room = MAX_WATCHED.saturating_sub(self.watched.len());
        let limit = limit.min(surplus).min(room);
        if limit == 0 {
            return Vec::new();
        }

        let mut quiet = Vec::new();
        for (path, directory) in &mut self.polled {
            // Before 3.9, a second watch on the root would change the mode of the recursive one (ZOOKEEPER-4466).
            let znode = tree.get(path).filter(|_| !path.is_root());
            let Some(znode) = znode.filter(|znode| znode.shows_children()) else {
                continue;
            };

            let pzxid = znode.stat().pzxid;
            let is_quiet = directory.pzxid.replace(pzxid) == Some(pzxid);
            if is_quiet && znode.child_count() <= MAX_WATCHED_CHILDREN {
                quiet.push((znode.child_count(), path));
            }
        }

        quiet.sort_by_key(|(children, _)| *children);
        let chosen = quiet.into_iter().take(limit);
        chosen.map(|(_, path)| path.clone()).collect()
    }

    fn add_watches(&mut self, paths: &[ZnodePath]) {
        for path in paths {
            if let Some(directory) = self.polled.get_mut(path) {
                directory.has_new_watch = true;
                directory.checked = None;
            }
        }
    }

    fn with_watch(&self) -> Vec<ZnodePath> {
        self.watched.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use zooscope_model::Record;
    use zooscope_protocol::Stat;

    use super::*;

    fn lock(number: usize) -> ZnodePath {
        ZnodePath::parse(&format!("/lock-{number:03}")).unwrap()
    }

    fn at(zxid: i64) -> Progress {
        Progress {
            zxid: Zxid(zxid),
            setbacks: 0,
        }
    }

    fn with_locks(count: usize) -> (Directories, Tree) {
        let mut tree = Tree::default();
        for number in 0..count {
            tree.put(&lock(number), Record::default());
        }

        let mut directories = Directories::default();
        directories.update((0..count).map(|number| (lock(number), 1)).collect());
        (directories, tree)
    }

    #[test]
    fn directory_is_polled_only_after_the_zxid_has_moved() {
        let (mut directories, _) = with_locks(1);
        assert_eq!(directories.take_due(at(5)), [lock(0)]);
        assert_eq!(directories.take_due(at(5)), []);

        directories.update([(lock(1), 1)].into());
        assert_eq!(directories.take_due(at(5)), [lock(1)], "it is new");
        assert_eq!(directories.take_due(at(6)), [lock(0), lock(1)]);
    }

    #[test]
    fn shared_directory_is_polled_until_its_last_lock_is_gone() {
        let (mut directories, _) = with_locks(1);
        directories.update([(lock(0), 1)].into());

        assert_eq!(directories.update([(lock(0), -1)].into()), []);
        assert_eq!(directories.take_due(at(5)), [lock(0)]);
        assert_eq!(directories.update([(lock(0), -1)].into()), [lock(0)]);

        directories.poll_again(lock(0));
        assert_eq!(directories.take_due(at(6)), []);
    }

    #[test]
    fn watched_directory_is_polled_once_and_after_a_lapse() {
        let (mut directories, _) = with_locks(1);
        directories.take_due(at(5));
        directories.add_watches(&[lock(0)]);

        assert_eq!(directories.take_due(at(5)), [lock(0)]);
        assert_eq!(directories.take_due(at(6)), []);
        assert_eq!(directories.with_watch(), [lock(0)]);

        directories.poll_again(lock(0));
        assert_eq!(directories.take_due(at(6)), [lock(0)]);
        assert_eq!(directories.with_watch(), []);
    }

    #[test]
    fn only_a_surplus_of_quiet_directories_gets_watches() {
        let (mut few, tree) = with_locks(MAX_POLLED);
        few.find_quiet(&tree, 10);
        assert_eq!(few.find_quiet(&tree, 10), []);

        let (mut many, mut tree) = with_locks(MAX_POLLED + 2);
        assert_eq!(many.find_quiet(&tree, 10), [], "none is known to be quiet");

        let changed = Record {
            stat: Stat {
                pzxid: Zxid(9),
                ..Stat::default()
            },
            ..Record::default()
        };
        let private = Record {
            readable: false,
            ..Record::default()
        };
        tree.put(&lock(0), changed);
        tree.put(&lock(1), private);
        tree.put(&lock(2).child("holder").unwrap(), Record::default());
        assert_eq!(many.find_quiet(&tree, 10), [lock(3), lock(4)]);
    }
}
