//! The state of a cluster at one moment: its tree, and the data that is updated with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{
    ClientInfo, ClusterInfo, LockKind, Member, MemberState, PathPattern, Queue, RevisionId,
    SessionId, Timestamp, ZnodePath, Zxid,
};

use crate::learn::explanations::Explanations;
use crate::learn::families::Family;
use crate::learn::lessons::Lessons;
use crate::learn::rate_meter::RateMeter;
use crate::learn::released_holders::ReleasedHolder;
use crate::learn::watch_analysis::{WatchAnalysis, WatchedLock};
use crate::learn::{
    LockRecord, Observations, Presence, ReturningItem, Scene, StalledWaiter, Timeouts, ZnodeId,
    has_turns,
};
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::lock_candidates::lock_candidates;
use crate::recognize::members::{Declarations, Directory};
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::{ApplicationRoots, DetectedLock, DetectedQueue, outer_directory};
use crate::tree::session_report::SessionReport;
use crate::tree::thresholds::Thresholds;
use crate::tree::{LeaveOut, Tree, Znode};

pub(crate) mod applications;
pub(crate) mod client_names;
pub(crate) mod consumers;
pub(crate) mod locations;
pub(crate) mod out_of_turn;

/// The input of plans and views: the tree at one revision, and the locks and queues that were
/// recognised in it.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    pub id: RevisionId,
    pub at: Timestamp,
    pub info: ClusterInfo,
    pub tree: Tree,
    pub catalog: Catalog,
    pub(crate) observations: Observations,
    pub session_report: Arc<SessionReport>,
    pub(crate) watch_analysis: Arc<WatchAnalysis>,
    pub thresholds: Arc<Thresholds>,
    /// The configured patterns of the subtrees to leave out. They can name hidden znodes, so no
    /// view shows them.
    pub leave_out: LeaveOut,
    /// The released holders whose sessions may still exist, the oldest first. Empty in a recorded
    /// revision.
    pub released_holders: Arc<Vec<ReleasedHolder>>,
    /// Whether this state shows a recorded moment instead of the present.
    pub(crate) is_recorded: bool,
    /// The queues of a recorded revision, whose items are unknown. Empty in a live one.
    pub(crate) queue_samples: OrdMap<ZnodePath, Arc<Queue>>,
    /// The client names of the contenders in a recorded revision, which may lack the znodes that
    /// the names came from. Empty in a live revision.
    pub(crate) recorded_names: OrdMap<ZnodePath, RecordedName>,
    /// The queue of each claim. A restricted revision does not filter this map.
    pub(crate) queue_by_claim: OrdMap<ZnodePath, ZnodePath>,
    /// The pods and hosts of sessions. A session keeps its entry for some time after its last znode
    /// is gone.
    pub(crate) locations: OrdMap<SessionId, Arc<Location>>,
}

/// The recorded name of a contender's client. It is stored only if it differs from the name in the
/// contender's znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedName {
    /// The name. `None` if the text in the contender's znode is not a name.
    pub text: Option<String>,
    pub sources: NameSources,
}

/// How long a lock is typically held.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsualHold {
    pub(crate) ms: u32,
    /// Whether `ms` is only an upper bound, estimated from the counters of the lock's directory.
    pub(crate) is_estimate: bool,
}

impl ClusterState {
    pub fn declarations(&self) -> &Arc<Declarations> {
        &self.catalog.declarations
    }

    pub fn lessons(&self) -> &Lessons {
        &self.observations.lessons
    }

    /// The pattern of a lock's family, if lists show the family as one row. Takes logarithmic time.
    pub fn family_of(&self, lock: &ZnodePath) -> Option<ZnodePath> {
        let pattern = self.observations.locks.get(lock)?.family.as_ref()?;
        self.folded_family(pattern).map(|_| pattern.clone())
    }

    /// The family with this pattern, if lists show it as one row.
    pub(crate) fn folded_family(&self, pattern: &ZnodePath) -> Option<&Family> {
        self.observations
            .folded_family(pattern, &self.catalog, self.at)
    }

    /// The families that lists show as one row, by pattern.
    pub(crate) fn folded_families(&self) -> impl Iterator<Item = (&ZnodePath, &Family)> {
        let patterns = self.observations.families.foldable.iter();
        patterns.filter_map(|pattern| Some((pattern, self.folded_family(pattern)?)))
    }

    pub(crate) fn scene(&self) -> Scene<'_> {
        Scene {
            tree: &self.tree,
            catalog: &self.catalog,
            thresholds: &self.thresholds,
            at: self.at,
            is_recorded: self.is_recorded,
        }
    }

    /// Splits the state into the observations, borrowed mutably, and the other parts that an update
    /// needs to read.
    pub(crate) fn observations_in_scene(&mut self) -> (&mut Observations, Scene<'_>) {
        let scene = Scene {
            tree: &self.tree,
            catalog: &self.catalog,
            thresholds: &self.thresholds,
            at: self.at,
            is_recorded: self.is_recorded,
        };
        (&mut self.observations, scene)
    }

    /// Recomputes the status of every lock after the thresholds or the settings have changed.
    /// Linear in the number of locks.
    pub(crate) fn renew_all_statuses(&mut self) {
        let (observations, scene) = self.observations_in_scene();
        for path in observations.locks.records().clone().keys() {
            observations.change_lock(path, &scene, |_| {});
        }
    }

    /// Returns the locks at which clients have kept timing out for at least a minute. These locks
    /// may soon get a finding.
    pub fn overloaded_locks(&self) -> impl Iterator<Item = &ZnodePath> {
        let locks = self.observations.locks.checked();
        locks
            .filter_map(|(path, record)| Some((path, record.track.overload.as_ref()?.since)))
            .filter(|(_, since)| self.seconds_since(*since) >= 60)
            .map(|(path, _)| path)
    }

    /// Returns the explanations that the last `Input::Explanations` has set.
    pub fn explanations(&self) -> &Explanations {
        &self.observations.explanations
    }

    /// Returns the number of items in a queue that were due and not taken at the last tick.
    pub fn waiting_items(&self, queue: &ZnodePath) -> Option<u32> {
        self.observations.flow(queue)?.backlog()
    }

    /// Acquisitions per second. `None` if they have not been measured.
    pub(crate) fn rate(&self, meter: Option<&RateMeter>) -> Option<f64> {
        self.observations.acquisitions.rate(meter, self.at)
    }

    /// Returns patterns for the znodes in which applications keep keys or passwords. This covers
    /// the recognised applications, and any that a left-out subtree may conceal.
    pub fn application_secrets(&self) -> impl Iterator<Item = PathPattern> {
        let concealed = ApplicationRoots::left_out_secrets(&self.leave_out);
        self.recognised_secrets().chain(concealed)
    }

    /// Like [`Self::application_secrets`], for the recognised applications only.
    pub fn recognised_secrets(&self) -> impl Iterator<Item = PathPattern> {
        self.catalog.applications.secrets()
    }

    /// Returns the root of the known application that owns or may own a path. If the application's
    /// root is `/`, returns the child of `/` that contains the path.
    pub fn application_top(&self, path: &ZnodePath) -> Option<ZnodePath> {
        let applications = &self.catalog.applications;
        match applications.owner_with_top(path) {
            Some((_, top)) => Some(top),
            None => Some(applications.possible_owner(&self.tree, path)?.top),
        }
    }

    /// Returns the protection for a path that has no known owner, but may belong to an application
    /// whose identifying znodes are left out.
    pub(crate) fn possible_protection(&self, path: &ZnodePath) -> Option<Protection> {
        let applications = &self.catalog.applications;
        let possible = applications.possible_owner(&self.tree, path)?;
        applications
            .owner(path)
            .is_none()
            .then(|| possible.protection())
    }

    /// Returns patterns for the secrets of every known application at any root. They apply until
    /// the tree has been read.
    pub fn possible_secrets() -> impl Iterator<Item = PathPattern> {
        ApplicationRoots::possible_secrets()
    }

    /// Returns the kind of a lock according to all evidence, including its recent holds and its
    /// counters.
    pub(crate) fn kind_of(
        &self,
        path: &ZnodePath,
        lock: &DetectedLock,
    ) -> (LockKind, KindEvidence) {
        match self.observations.locks.get(path) {
            Some(record) => (record.status.kind, record.status.kind_evidence),
            None => (lock.kind, lock.kind_evidence),
        }
    }

    /// Returns the clients that waited for the present holder and gave up. They count only while
    /// such attempts recur or a client is in line again. They never count in a possible election,
    /// where they may be standbys, or in a lock that may be shared.
    pub(crate) fn timeouts(&self, lock: &ZnodePath) -> Option<&Timeouts> {
        let attempts = self.observations.attempts(lock)?;
        let timeouts = match self.lock(lock)?.counts.waiter_count > 0 {
            true => attempts.timeouts.as_ref(),
            false => attempts.recurring_timeouts(),
        };
        timeouts.filter(|_| !self.may_be_election(lock) && !self.observations.may_be_shared(lock))
    }

    /// Returns the sessions that wait for a single-znode lock, which are those that have held it
    /// before and watch it now. Empty if the servers have not reported watches.
    pub(crate) fn lock_watchers(&self, lock: &ZnodePath) -> Vec<SessionId> {
        let track = self.observations.locks.track(lock);
        let found = track.and_then(|track| track.watchers.as_ref().zip(track.tenures.first()));
        found.map_or_else(Vec::new, |(watchers, holder)| {
            watchers.behind(holder, self.at)
        })
    }

    /// Returns the contenders that are certainly blocked, even if the lock may admit several
    /// holders at once. Each of them watches a contender ahead of it, and has waited beyond the
    /// lowest warning time. `waits_for` is set to the watched znode.
    pub(crate) fn proven_waiters(&self, lock: &ZnodePath) -> Vec<Member> {
        let track = self.observations.locks.track(lock);
        let sharing = track.and_then(|track| track.sharing.as_ref());
        let watches = sharing.into_iter().flat_map(|sharing| sharing.watches());

        watches
            .filter(|(_, watched)| self.tree.get(watched).is_some())
            .filter_map(|(waiter, watched)| {
                let (.., member) = self.contender(waiter)?;
                Some(Member {
                    waits_for: Some(watched.clone()),
                    ..member
                })
            })
            .filter(|it| it.created.millis_until(self.at) >= self.thresholds.min_overdue_ms())
            .collect()
    }

    /// Whether only the servers' watches can tell who waits at a lock.
    pub(crate) fn needs_watches(&self, lock: &ZnodePath) -> bool {
        self.observations.locks.get(lock).is_some_and(|record| {
            let sharing = record.track.sharing.as_ref();
            record.detected.may_have_unseen_waiters()
                || sharing.is_some_and(|sharing| sharing.is_suspected())
                || self.observations.may_be_shared(lock)
        })
    }

    pub(crate) fn timed_out_count(&self, lock: &ZnodePath) -> u32 {
        self.timeouts(lock)
            .map_or(0, |timeouts| timeouts.client_count)
    }

    /// The median of the holds that the console has seen, or else an estimate from the tree.
    pub(crate) fn usual_hold(&self, path: &ZnodePath) -> Option<UsualHold> {
        let seen_ms = self.lessons().usual_ms(path);
        let estimated_ms = || {
            let record = self.observations.locks.get(path)?;
            record.estimated_hold_ms(path, self.lessons(), &self.scene())
        };

        Some(UsualHold {
            ms: seen_ms.or_else(estimated_ms)?,
            is_estimate: seen_ms.is_none(),
        })
    }

    /// Whether there is a lock at a path that cannot be told apart from an election.
    pub(crate) fn may_be_election(&self, path: &ZnodePath) -> bool {
        let record = self.observations.locks.get(path);
        record.is_some_and(LockRecord::may_be_election)
    }

    /// Whether there is a lock at a path whose waiters create no znodes.
    pub fn has_unseen_waiters(&self, path: &ZnodePath) -> bool {
        self.lock(path)
            .is_some_and(|lock| !lock.rule.shows_waiters())
    }

    /// Whether the clients in line at a path are standbys, or may be. `None` if no lock is known
    /// there.
    pub fn may_have_standbys(&self, path: &ZnodePath) -> Option<bool> {
        let record = self.observations.locks.get(path)?;
        Some(record.may_be_election() || record.status.kind == LockKind::Election)
    }

    /// Whether the clients in line at a lock or family are known not to wait for a turn. They hold
    /// the lock together, or the path has turned out to be an election, a group or a barrier.
    /// Sharing is learned for a whole family, and outlasts the lock's directory.
    pub fn has_false_waiters(&self, path: &ZnodePath) -> bool {
        let observations = &self.observations;
        match observations.locks.get(path) {
            Some(record) => !has_turns(record.status.kind) || observations.may_be_shared(path),
            None => observations.lessons.is_shared(path),
        }
    }

    /// Whether the holders of this lock are expected to release it, so that its waiters are
    /// blocked. That is not so in an election.
    pub(crate) fn changes_hands(&self, path: &ZnodePath, lock: &DetectedLock) -> bool {
        match lock.kind {
            LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore => true,
            LockKind::Election => !self.is_election(path, lock),
            LockKind::Lease | LockKind::Barrier | LockKind::Group => false,
        }
    }

    /// Whether the lock at a path is a lease whose time is over.
    pub(crate) fn has_lease_ended(&self, path: &ZnodePath) -> bool {
        let record = self.observations.locks.get(path);
        record.is_some_and(|record| record.status.has_lease_ended)
    }

    /// Whether the lock at a path is a group of members, who hold nothing.
    pub(crate) fn is_group(&self, path: &ZnodePath) -> bool {
        self.lock(path)
            .is_some_and(|lock| lock.kind == LockKind::Group)
    }

    /// Whether the waiters of a lock are standbys, which are not blocked.
    pub(crate) fn is_election(&self, path: &ZnodePath, lock: &DetectedLock) -> bool {
        lock.kind == LockKind::Election && self.kind_of(path, lock).0 == LockKind::Election
    }

    /// Whether an election may have a candidate again. This also looks at the znodes, because the
    /// first returning candidate may not be enough to recognise the election.
    pub(crate) fn may_have_candidate(&self, election: &ZnodePath) -> bool {
        const MAX_SCANNED: usize = 64;

        let may_be_candidate = |znode: &Znode| znode.is_ephemeral() || !znode.shows_children();
        let has_leader = self
            .lock(election)
            .is_some_and(|lock| lock.counts.held_by > 0);

        has_leader
            || self.tree.get(election).is_some_and(|znode| {
                let mut children = znode.children().take(MAX_SCANNED);
                may_be_candidate(znode) || children.any(|(_, child)| may_be_candidate(child))
            })
    }

    /// Whether a path belongs to a known application that has no ephemeral znode left. That proves
    /// nothing in an unusual mode, in which the application may run without any.
    pub(crate) fn is_application_stopped(&self, path: &ZnodePath) -> bool {
        let Some((root, application)) = self.catalog.applications.root_of(path) else {
            return false;
        };
        let subtrees = application.subtrees(&self.tree, &root, false);
        let is_own = |znode: &ZnodePath| subtrees.iter().any(|top| znode.is_within(top));

        application.mode(&self.tree, &root, self.at).is_none()
            && !self.catalog.ephemerals.paths().any(is_own)
    }

    /// The directories and single znodes that may be locks or barriers. The servers' watches show
    /// whether they are, or still are.
    pub fn lock_candidates(&self) -> Vec<ZnodePath> {
        lock_candidates(&self.tree, &self.catalog)
    }

    /// The [possible locks](Self::lock_candidates) for which the servers' next report about watches
    /// may change whether they count as locks.
    pub fn unconfirmed_candidates(&self) -> impl Iterator<Item = &ZnodePath> {
        self.catalog.unconfirmed_patterns()
    }

    /// The locks with contenders of several libraries. Only the servers' watches show whether they
    /// exclude each other.
    pub fn locks_of_several_libraries(&self) -> impl Iterator<Item = &ZnodePath> {
        self.checked_locks()
            .filter(|(_, lock)| lock.rule == HolderRule::SeveralLibraries)
            .map(|(path, _)| path)
    }

    /// Returns the locks at which a reader has been queued behind a writer for some seconds, and
    /// may in fact hold the lock after a downgrade. Only the servers' watches can tell.
    pub fn locks_with_possible_downgrade(&self) -> impl Iterator<Item = &ZnodePath> {
        /// Most readers behind a writer are ordinary waiters, and leave sooner than this.
        const MIN_AGE_S: u64 = 3;

        let locks = self.checked_locks().map(|(path, _)| path);
        locks.filter(|lock| {
            self.possible_downgrades(lock)
                .any(|reader| self.seconds_since(reader.created) >= MIN_AGE_S)
        })
    }

    /// Returns the readers that may hold a lock although they are queued behind a writer.
    pub(crate) fn possible_downgrades(&self, lock: &ZnodePath) -> impl Iterator<Item = Member> {
        let names = self
            .observations
            .possible_downgrades(lock)
            .into_iter()
            .flatten();
        names.filter_map(|name| Some(self.contender(&lock.child(name).ok()?)?.2))
    }

    /// Returns the contenders that, according to the watches, hold a lock although an earlier
    /// contender should block them.
    pub(crate) fn holders_out_of_turn(&self, lock: &ZnodePath) -> impl Iterator<Item = ZnodePath> {
        let index = self.catalog.member_indexes.get(lock);
        let names = index
            .into_iter()
            .flat_map(|index| &index.evidence.holders_out_of_turn);
        names.filter_map(|name| lock.child(name).ok())
    }

    /// Returns the znodes whose stat changes whenever a known lock or queue changes. These are
    /// mostly the directories, including idle ones. Linear in the number of locks and queues.
    pub fn coordination_paths(&self) -> BTreeSet<ZnodePath> {
        let locks = self.locks().flat_map(|(path, lock)| lock_paths(path, lock));
        let queues = self.queues().flat_map(|(_, queue)| queue_paths(queue));
        locks.chain(queues).collect()
    }

    /// Returns, for each [coordination path](Self::coordination_paths), the change in the number of
    /// locks and queues that depend on it since an earlier state. Unchanged paths are omitted.
    /// Linear in the size of the difference.
    pub fn coordination_changes(&self, earlier: &Self) -> BTreeMap<ZnodePath, i32> {
        let (old, new) = (&earlier.observations, &self.observations);
        let mut changes = BTreeMap::new();

        count_paths(
            old.locks.records(),
            new.locks.records(),
            |path, record| match record.exists() {
                true => lock_paths(path, &record.detected),
                false => Vec::new(),
            },
            &mut changes,
        );
        count_paths(
            &old.queues,
            &new.queues,
            |_, record| queue_paths(&record.detected),
            &mut changes,
        );

        changes.retain(|_, count| *count != 0);
        changes
    }

    pub(crate) fn directory<'a>(&'a self, path: &'a ZnodePath) -> Option<Directory<'a>> {
        self.catalog.directory(&self.tree, path)
    }

    /// The lock at a path, idle or not.
    pub(crate) fn lock(&self, path: &ZnodePath) -> Option<&DetectedLock> {
        Some(&self.observations.locks.get(path)?.detected)
    }

    /// All locks, by path.
    pub(crate) fn locks(&self) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
        let records = self.observations.locks.iter();
        records.map(|(path, record)| (path, record.detected.as_ref()))
    }

    /// Returns the locks in the tree that may have a finding, sorted by path. This includes every
    /// lock with waiters.
    pub(crate) fn checked_locks(&self) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
        let records = self.observations.locks.checked();
        records
            .filter(|(_, record)| record.presence == Presence::Recognised)
            .map(|(path, record)| (path, record.detected.as_ref()))
    }

    /// The locks with waiters or standbys, by path.
    pub(crate) fn locks_with_waiters(&self) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
        let records = self.observations.locks.with_waiters();
        records.map(|(path, record)| (path, record.detected.as_ref()))
    }

    /// The queue at a path, empty or not.
    pub(crate) fn queue(&self, path: &ZnodePath) -> Option<&DetectedQueue> {
        Some(&self.observations.queues.get(path)?.detected)
    }

    /// The queue whose items are the children of a directory, with its path.
    pub(crate) fn queue_of_items(
        &self,
        directory: &ZnodePath,
    ) -> Option<(ZnodePath, &DetectedQueue)> {
        let queue_at = |path: ZnodePath| {
            let queue = self.queue(&path)?;
            (queue.items == *directory).then_some((path, queue))
        };
        queue_at(directory.clone()).or_else(|| queue_at(outer_directory(directory)?))
    }

    /// Whether a path is that of a child of a queue that is no item. If such a znode is deleted
    /// before it is read, the stat of its directory makes it look like an item that left at once.
    pub fn is_other_child(&self, path: &ZnodePath) -> bool {
        !self.observations.queues.is_empty()
            && !self.observations.lacks_events
            && (path.parent())
                .and_then(|directory| self.queue_of_items(&directory))
                .is_some_and(|(_, queue)| {
                    !queue.has_claims_beside_items() && queue.is_other_child(path.name())
                })
    }

    /// All queues, by path.
    pub(crate) fn queues(&self) -> impl Iterator<Item = (&ZnodePath, &DetectedQueue)> {
        let records = self.observations.queues.iter();
        records.map(|(path, record)| (path, record.detected.as_ref()))
    }

    /// The lock whose directory or inner directory contains a znode.
    pub(crate) fn lock_around(&self, path: &ZnodePath) -> Option<(ZnodePath, &DetectedLock)> {
        let parent = path.parent()?;
        let lock = |path: ZnodePath| {
            self.catalog
                .locks
                .get(&path)
                .map(|lock| (path, lock.as_ref()))
        };
        lock(parent.clone()).or_else(|| lock(outer_directory(&parent)?))
    }

    /// Like [`Self::lock_around`], but also finds single-znode locks.
    pub(crate) fn lock_of(&self, path: &ZnodePath) -> Option<(ZnodePath, &DetectedLock)> {
        let own = self
            .catalog
            .locks
            .get(path)
            .filter(|lock| matches!(lock.rule, HolderRule::Znode { .. } | HolderRule::Listed));
        own.map(|lock| (path.clone(), lock.as_ref()))
            .or_else(|| self.lock_around(path))
    }

    /// Returns the lock for which a znode contends, and describes the znode as a member of that
    /// lock.
    pub(crate) fn contender(&self, path: &ZnodePath) -> Option<(ZnodePath, &DetectedLock, Member)> {
        let (lock_path, lock) = self.lock_of(path)?;
        let member = lock.rule.member(&self.directory(&lock_path)?, path)?;
        Some((lock_path, lock, member))
    }

    /// Returns the items of a queue, or `None` if the queue is empty.
    pub(crate) fn items<'a>(&'a self, queue: &'a DetectedQueue) -> Option<QueueItems<'a>> {
        QueueItems::of(&self.tree, &self.catalog.member_indexes, queue)
    }

    pub(crate) fn seconds_since(&self, time: Timestamp) -> u64 {
        time.millis_until(self.at) / 1_000
    }

    /// Whether a path is a known lock, idle or not, or a member of one. The znode need not exist.
    pub fn is_part_of_lock(&self, path: &ZnodePath) -> bool {
        surrounding_directories(path).any(|directory| self.lock(&directory).is_some())
            || self.lock(path).is_some()
    }

    /// Whether a path is inside a known queue, empty or not. The znode need not exist.
    pub fn is_part_of_queue(&self, path: &ZnodePath) -> bool {
        surrounding_directories(path).any(|directory| self.queue(&directory).is_some())
    }

    pub fn owns_znodes(&self, session: SessionId) -> bool {
        self.catalog.ephemerals.count(session) > 0
    }

    /// The returning item that has or had this znode.
    pub(crate) fn returning_item(&self, path: &ZnodePath, czxid: Zxid) -> Option<&ReturningItem> {
        let directory = path.parent()?;
        let items_of = |queue: &ZnodePath| self.observations.returning_items(queue);
        let items = items_of(&directory).or_else(|| items_of(&outer_directory(&directory)?))?;

        items.find(
            &ZnodeId {
                czxid,
                name: path.name().into(),
            },
            self.thresholds.returns,
            self.at,
        )
    }

    /// The Curator semaphores that grant no lease any more, each with a lease that is certainly
    /// pending.
    pub(crate) fn wedged_semaphores(&self) -> impl Iterator<Item = (&ZnodePath, &StalledWaiter)> {
        self.stalled_waiters()
            .filter(|(_, stalled)| stalled.is_pending)
    }

    /// The semaphores whose first waiter does not take its turn, each with that waiter.
    pub(crate) fn blocked_semaphores(&self) -> impl Iterator<Item = (&ZnodePath, &StalledWaiter)> {
        self.stalled_waiters()
            .filter(|(_, stalled)| !stalled.is_pending)
    }

    /// The holders and leaders whose session no longer exists, each with its lock.
    pub(crate) fn holders_without_session(&self) -> impl Iterator<Item = (ZnodePath, Member)> {
        const MAX_ZNODES_PER_SESSION: usize = 1_000;

        let owned = |session| {
            self.catalog
                .ephemerals
                .owned_by(session)
                .take(MAX_ZNODES_PER_SESSION)
        };
        let znodes = self
            .observations
            .missing_sessions
            .gone(self.at)
            .flat_map(owned);
        znodes.filter_map(|(_, path)| {
            let (lock, _, member) = self.contender(path)?;
            (member.state == MemberState::Holding).then_some((lock, member))
        })
    }

    fn stalled_waiters(&self) -> impl Iterator<Item = (&ZnodePath, &StalledWaiter)> {
        let is_old = |since: Timestamp| self.seconds_since(since) >= self.thresholds.wedged;
        self.observations
            .locks
            .checked()
            .filter_map(|(path, record)| Some((path, record.track.stalled_waiter.as_deref()?)))
            .filter(move |(_, stalled)| is_old(stalled.since))
    }

    /// Returns what the servers have reported about the client that owns a znode, provided that the
    /// report is recent and newer than the znode. An older report is out of date, because the
    /// client was connected when it created the znode.
    pub(crate) fn current_client(
        &self,
        owner: Option<SessionId>,
        created: Timestamp,
    ) -> Option<&ClientInfo> {
        const MAX_REPORT_AGE_MS: u64 = 15_000;
        let report = &self.session_report;
        let is_current =
            report.at >= created && report.at.millis_until(self.at) <= MAX_REPORT_AGE_MS;
        if !is_current {
            return None;
        }

        report.clients.get(&owner?)
    }

    /// The locks whose watches are known.
    pub(crate) fn watched_locks(&self) -> impl Iterator<Item = WatchedLock<'_>> {
        WatchedLock::all(&self.tree, &self.catalog, &self.session_report)
    }

    /// The readers of a lock that are blocked by a later writer, each with that writer (kazoo
    /// before 2.9).
    pub(crate) fn stuck_readers(&self, lock: &WatchedLock<'_>) -> Vec<(Member, Member)> {
        const MAX_REPORTED: usize = 3;
        let stuck = self.watch_analysis.stuck_readers(lock.directory.path);
        stuck
            .filter_map(|stuck| lock.current_members(stuck))
            .take(MAX_REPORTED)
            .collect()
    }
}

/// Returns the parent of a path. If the parent may be an inner directory of a recipe, such as
/// `leases`, also returns the recipe's outer directory.
fn surrounding_directories(path: &ZnodePath) -> impl Iterator<Item = ZnodePath> {
    let parent = path.parent();
    let outer = parent.as_ref().and_then(outer_directory);
    parent.into_iter().chain(outer)
}

fn lock_paths(path: &ZnodePath, lock: &DetectedLock) -> Vec<ZnodePath> {
    let mut paths = lock.rule.directories(path);
    paths.extend(match lock.rule {
        HolderRule::Znode { .. } => path.parent(),
        HolderRule::Child { name, .. } => path.child(name).ok(),
        _ => None,
    });
    paths
}

fn queue_paths(queue: &DetectedQueue) -> Vec<ZnodePath> {
    let mut paths = vec![queue.items.clone()];
    paths.extend(queue.claims.clone());
    paths
}

/// Adds 1 for each path of a new entry, and subtracts 1 for each path of an old one.
fn count_paths<T: PartialEq>(
    before: &OrdMap<ZnodePath, Arc<T>>,
    after: &OrdMap<ZnodePath, Arc<T>>,
    paths_of: fn(&ZnodePath, &T) -> Vec<ZnodePath>,
    counts: &mut BTreeMap<ZnodePath, i32>,
) {
    let mut count = |(path, entry): (&ZnodePath, &Arc<T>), step: i32| {
        for path in paths_of(path, entry) {
            *counts.entry(path).or_default() += step;
        }
    };

    for change in before.diff(after) {
        match change {
            DiffItem::Add(path, new) => count((path, new), 1),
            DiffItem::Remove(path, old) => count((path, old), -1),
            DiffItem::Update { old, new } => {
                count(old, -1);
                count(new, 1);
            }
        }
    }
}
