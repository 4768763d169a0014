//! Polls the directories of known locks and queues, so that members that the console may not read
//! are found within a second. Such members send no event. A directory that has changed is only
//! marked as dirty here.
//!
//! The directories are polled in *rounds*. A round is needed whenever the zxid has moved, because
//! even a transaction with an event may also have changed a private member.
//!
//! If there are many directories, the quiet ones get a child watch instead of being polled. Such a
//! watch can end silently, but only after the directory's ACL has changed. An ACL change sends no
//! event, so the watched directories are checked only after a transaction without an event.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Revision, Tree};
use zooscope_protocol::{ZnodePath, Zxid};

use super::backlog::Backlog;
use super::checks::{Checks, time_for};
use super::messages::{Lane, Output, Request};
use super::step::Step;
use crate::zookeeper::{Listing, Progress};

/// How often the directories are polled, unless a round takes longer because of [`MAX_RATE`].
const ROUND_INTERVAL: Duration = Duration::from_millis(400);
/// The interval between rounds if there are no locks or queues. Such a round only sends a ping,
/// which ends the session if the server no longer answers.
const EMPTY_ROUND_INTERVAL: Duration = Duration::from_secs(4);
/// The highest polling rate, in znodes per second.
const MAX_RATE: f64 = 10_000.0;
/// The highest average rate at which watched directories are checked, in znodes per second. A limit
/// is needed because each transaction without an event causes a check. Such transactions are
/// frequent: each session that opens or closes is one, and before 3.9, where events have no zxid,
/// every transaction looks like one.
const MAX_WATCHED_RATE: f64 = 3_000.0;

/// Up to this many directories are always polled. That is cheap, and needs no watches on the
/// server.
const MAX_POLLED: usize = 100;
const MAX_WATCHED: usize = 50_000;
/// A directory with more children than this is polled instead of watched. Setting a watch lists the
/// directory, which must not cost much more than a poll.
const MAX_WATCHED_CHILDREN: usize = 32;

#[derive(Debug)]
pub(super) struct LockPolls {
    directories: Directories,
    /// The revision from which `directories` was last updated.
    revision: Arc<Revision>,
    round: Option<Round>,
    /// Whether the first round has yet to finish. It runs without pauses, because the mirror is not
    /// live until it ends.
    is_first_round: bool,
    next_round: Instant,
    next_empty_round: Instant,
    to_watch: VecDeque<ZnodePath>,
    acl_check: AclCheck,
}

#[derive(Debug)]
struct Round {
    /// The round finds all changes from before this time.
    synced_at: Instant,
    unchecked: VecDeque<ZnodePath>,
}

/// Looks for new ACLs of the watched directories, after each transaction that may have set one.
#[derive(Debug)]
struct AclCheck {
    /// The number of transactions without an event that the checks so far have covered. A higher
    /// number starts a new check.
    covered: u64,
    unchecked: VecDeque<ZnodePath>,
    not_before: Instant,
}

/// The directories that known locks and queues depend on, which are their [coordination
/// paths](zooscope_model::ClusterState::coordination_paths). Each directory is either polled or
/// watched.
#[derive(Debug, Default)]
struct Directories {
    /// How many locks and queues depend on each directory.
    uses: HashMap<ZnodePath, i32>,
    polled: BTreeMap<ZnodePath, PolledDirectory>,
    watched: BTreeSet<ZnodePath>,
}

#[derive(Debug, Default)]
struct PolledDirectory {
    /// The server's progress when the directory was last polled.
    checked: Option<Progress>,
    /// The directory's `pzxid` in the tree at the previous round.
    pzxid: Option<Zxid>,
}

impl LockPolls {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            directories: Directories::default(),
            revision: Arc::default(),
            round: None,
            is_first_round: true,
            next_round: now,
            next_empty_round: now,
            to_watch: VecDeque::new(),
            acl_check: AclCheck {
                covered: 0,
                unchecked: VecDeque::new(),
                not_before: now,
            },
        }
    }

    /// Sends the polls and sets the watches that are due. `without_event` is the number of
    /// transactions so far that have sent no event.
    ///
    /// When a round ends, this returns the time before which all changes of known locks and queues
    /// have been noticed.
    pub(super) fn advance(
        &mut self,
        without_event: u64,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) -> Option<Instant> {
        let covered = self.continue_round(step);

        if self.round.is_none()
            && step.may_send(Lane::PolledLocks)
            && step.repeats(&mut self.next_round, ROUND_INTERVAL)
        {
            self.follow(backlog, step);
            self.choose_quiet(step);
            if !self.directories.uses.is_empty() || step.now >= self.next_empty_round {
                self.next_empty_round = step.now + EMPTY_ROUND_INTERVAL;
                step.send(Lane::PolledLocks, Request::Ping);
            }
        }

        self.set_watches(step);
        self.acl_check
            .advance(without_event, &self.directories, step);
        covered
    }

    /// Whether a known lock or queue depended on a path at the last round.
    pub(super) fn follows(&self, path: &ZnodePath) -> bool {
        self.directories.uses.contains_key(path)
    }

    /// Starts a round of polls after the reply to a ping. A directory is polled only if the zxid
    /// has moved since its last poll.
    pub(super) fn start_round(
        &mut self,
        synced_at: Instant,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) {
        self.follow(backlog, step);

        let progress = step.connection.progress;
        let mut unchecked = VecDeque::from(self.directories.take_due(progress));
        // Nothing has been written since the scan began, so the scanned tree is still exact.
        if progress == step.setup.scan_start {
            unchecked.clear();
        }
        self.round = Some(Round {
            synced_at,
            unchecked,
        });
    }

    /// Counts a successful `sync` of the health probe as a complete round of polls, if the zxid has
    /// not moved since each directory was last polled. This keeps the mirror's age low on an idle
    /// ensemble without further requests.
    pub(super) fn skip_idle_round(
        &mut self,
        synced_at: Instant,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) {
        if self.round.is_some() || step.connection.is_waiting(Lane::PolledLocks) {
            return;
        }

        self.follow(backlog, step);
        let progress = Some(step.connection.progress);
        if self
            .directories
            .polled
            .values()
            .all(|directory| directory.checked == progress)
        {
            self.round = Some(Round {
                synced_at,
                unchecked: VecDeque::new(),
            });
        }
    }

    /// Sends the next batch of the current round, if it is due. When the last reply of the round
    /// has arrived, this returns the round's `synced_at`.
    fn continue_round(&mut self, step: &mut Step<'_>) -> Option<Instant> {
        let lane = Lane::PolledLocks;
        let round = self
            .round
            .as_mut()
            .filter(|_| !step.connection.is_waiting(lane))?;

        if !round.unchecked.is_empty() && (self.is_first_round || step.may_send(lane)) {
            Checks::take(&mut round.unchecked, step).send_paced(lane, MAX_RATE, step);
        }
        if !round.unchecked.is_empty() || step.connection.is_waiting(lane) {
            return None;
        }

        self.is_first_round = false;
        self.round.take().map(|round| round.synced_at)
    }

    /// Takes note of new and removed locks and queues, and of the watches that have ended.
    fn follow(&mut self, backlog: &mut Backlog, step: &mut Step<'_>) {
        let earlier = std::mem::replace(&mut self.revision, step.moment.revision.clone());
        let removed = self
            .directories
            .update(self.revision.coordination_changes(&earlier));

        // Remove the watches only if the server has a recursive watch. Other servers may be unable
        // to remove a watch.
        for directory in removed
            .into_iter()
            .filter(|_| step.setup.has_recursive_watch)
        {
            backlog.watches.end(&directory);
            step.outputs.push(Output::Unwatch(directory));
        }

        for directory in backlog.watches.take_ended() {
            self.directories.poll_again(directory);
        }
    }

    /// Chooses the next directories that get a child watch instead of being polled, once the
    /// previous ones have theirs.
    fn choose_quiet(&mut self, step: &Step<'_>) {
        let is_idle = self.to_watch.is_empty() && !step.connection.is_waiting(Lane::NewWatches);

        // Without a recursive watch, keep polling everything, because a child watch does not report
        // changes to the data of a lease or a semaphore.
        if is_idle && step.setup.has_recursive_watch {
            let limit = step.setup.limits.max_new_watches(ROUND_INTERVAL);
            self.to_watch = self.directories.find_quiet(&step.tree, limit).into();
        }
    }

    fn set_watches(&mut self, step: &mut Step<'_>) {
        if !self.to_watch.is_empty() && step.may_send(Lane::NewWatches) {
            let count = self
                .to_watch
                .len()
                .min(step.setup.limits.max_listings_at_once());
            let directories = self.to_watch.drain(..count).map(|path| (path, true));
            step.send(Lane::NewWatches, Request::List(directories.collect()));
        }
    }

    /// Records the child watches that these listings have set. Polling of a directory stops only if
    /// its watch was set on the same state that the tree has.
    pub(super) fn add_watches(
        &mut self,
        listings: Vec<(ZnodePath, Option<Listing>)>,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) {
        for (directory, listing) in listings {
            let Some(Listing { stat, .. }) = listing else {
                continue;
            };
            if !self.directories.uses.contains_key(&directory) {
                step.outputs.push(Output::Unwatch(directory));
                continue;
            }

            if step
                .tree
                .get(&directory)
                .is_some_and(|znode| znode.stat() == stat)
            {
                self.directories.stop_polling(&directory);
            }
            backlog.watches.insert(directory, &stat);
        }
    }
}

impl AclCheck {
    fn advance(&mut self, without_event: u64, directories: &Directories, step: &mut Step<'_>) {
        // While new watches are being set, their directories are not in the list of watched ones
        // yet, so this check misses them. In that case `covered` keeps its old value, which makes
        // the check run again.
        let is_complete = !step.connection.is_waiting(Lane::NewWatches);
        if self.unchecked.is_empty()
            && self.covered != without_event
            && step.is_due(self.not_before)
        {
            if is_complete {
                self.covered = without_event;
            }
            self.unchecked = directories.with_watch().into();
            self.not_before =
                step.now + time_for(self.unchecked.len(), MAX_WATCHED_RATE).max(ROUND_INTERVAL / 4);
        }

        if !self.unchecked.is_empty() && step.may_send(Lane::WatchedLocks) {
            Checks::take(&mut self.unchecked, step).send_paced(Lane::WatchedLocks, MAX_RATE, step);
        }
    }
}

impl Directories {
    /// Applies changes to the number of locks and queues that use each path. Returns the paths that
    /// are no longer used.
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

    /// Returns the directories that have not been polled at this progress, and marks them as
    /// polled.
    fn take_due(&mut self, progress: Progress) -> Vec<ZnodePath> {
        let mut due = Vec::new();
        for (path, directory) in &mut self.polled {
            if directory.checked.replace(progress) != Some(progress) {
                due.push(path.clone());
            }
        }
        due
    }

    /// Chooses up to `limit` polled directories that should get a watch instead, among those whose
    /// children have not changed since the previous call. Free locks are chosen first, so that held
    /// locks stay polled: polling notices a new ACL sooner.
    fn find_quiet(&mut self, tree: &Tree, limit: usize) -> Vec<ZnodePath> {
        let surplus = self.polled.len().saturating_sub(MAX_POLLED);
        let room = MAX_WATCHED.saturating_sub(self.watched.len());
        let limit = limit.min(surplus).min(room);
        if limit == 0 {
            return Vec::new();
        }

        let mut quiet = Vec::new();
        for (path, directory) in &mut self.polled {
            // Before 3.9, a second watch on the root would change the mode of the recursive one
            // (ZOOKEEPER-4466).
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

    fn stop_polling(&mut self, path: &ZnodePath) {
        if self.polled.remove(path).is_some() {
            self.watched.insert(path.clone());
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
    fn watched_directory_is_polled_only_after_a_lapse() {
        let (mut directories, _) = with_locks(1);
        directories.take_due(at(5));
        directories.stop_polling(&lock(0));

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
