//! Compares locks with the watches that the servers report.
//!
//! A report is some seconds older than the tree with which it is compared, so a waiter whose
//! predecessor has just left seems to watch nothing. Therefore a problem counts only if two
//! successive reports show it.
//!
//! Watches exist only on the client's own server. A missing watch counts only if that server has
//! reported, and already had the znode.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::{
    Confidence, LockMode, Member, MemberState, SessionId, Timestamp, ZnodePath, Zxid,
};

use crate::recognize::catalog::{Catalog, EphemeralIndex};
use crate::recognize::holders::{HolderRule, SeveralLibraries, blocks};
use crate::recognize::members::{Directory, MemberKind, Position};
use crate::recognize::recipes::DetectedLock;
use crate::tree::Tree;
use crate::tree::session_report::{LockWatches, SessionReport};

/// The maximum number of contenders of a lock that are compared with the watches.
const MAX_SCANNED: usize = 1_000;
/// How long a client may take to set its watch.
const WATCH_DELAY_MS: u64 = 500;

/// The result of comparing a lock's holder with the servers' watches. They can disprove a holder,
/// never confirm one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HolderCheck {
    /// The holder's session does not wait for another contender.
    Passed,
    /// The holder's session waits for another contender.
    Failed,
    /// The result is not known until the next report.
    Pending,
    /// No server reports the watches of the holder's session, or of a session that the holder waits
    /// for.
    Unavailable,
}

/// The last two reports about each lock.
#[derive(Debug, Default)]
pub(crate) struct WatchAnalysis(BTreeMap<ZnodePath, LockReports>);

#[derive(Debug, Clone)]
struct LockReports {
    at: Timestamp,
    latest: WatchProblems,
    previous: Option<WatchProblems>,
}

/// The problems that one report shows at one lock.
#[derive(Debug, Clone, Default)]
struct WatchProblems {
    /// Whether the first waiter had enough time to set its watch.
    settled: bool,
    /// The watched znodes that were missing from the tree. If one of them appears later, the tree
    /// was lagging behind the report.
    missing: Vec<ZnodePath>,
    silent_waiters: BTreeMap<ZnodePath, SilentWaiter>,
    /// The sessions that watch a contender although they have no znode at this lock.
    phantoms: BTreeSet<(ZnodePath, SessionId)>,
    stuck_readers: BTreeSet<StuckReader>,
    /// Holders that wait for another contender.
    waiting_holders: BTreeSet<(ZnodePath, Zxid)>,
    /// In a directory that several libraries share, the first contenders of each library that watch
    /// nothing, although they would if they were waiting.
    unblocked_heads: BTreeSet<(ZnodePath, Zxid)>,
    unblocked: BTreeSet<Unblocked>,
    /// The result of the check for each holder, according to this report alone.
    holder_checks: BTreeMap<(ZnodePath, Zxid), HolderCheck>,
}

/// A reader of kazoo before 2.9 that watches a later writer, both identified by path and czxid. The
/// reader looks like a waiter or even a holder, but its client is blocked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StuckReader {
    reader: (ZnodePath, Zxid),
    writer: (ZnodePath, Zxid),
}

/// A contender of a read/write lock that should be blocked by an earlier contender, but does not
/// watch it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unblocked {
    pub(crate) contender: ZnodePath,
    pub(crate) blocker: ZnodePath,
}

/// A waiter that watches neither its predecessor nor another contender before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SilentWaiter {
    czxid: Zxid,
    predecessor: ZnodePath,
    /// The siblings that its session watches.
    pub(crate) watched: BTreeSet<ZnodePath>,
    /// The watched siblings that don't exist.
    pub(crate) deleted: BTreeSet<ZnodePath>,
}

#[derive(Default)]
pub(super) struct WaiterWatches {
    /// The waiters that watch a contender ahead of them, each with the nearest such contender.
    pub(super) ahead: BTreeMap<ZnodePath, ZnodePath>,
    /// The waiters that watch nothing, although they have had the time to set a watch.
    pub(super) silent: BTreeSet<ZnodePath>,
}

/// A lock together with the watches that the servers have reported on its znodes.
#[derive(Clone, Copy)]
pub(crate) struct WatchedLock<'a> {
    pub(crate) directory: Directory<'a>,
    pub(crate) lock: &'a DetectedLock,
    pub(crate) watches: &'a LockWatches,
    ephemerals: &'a EphemeralIndex,
}

impl WatchAnalysis {
    /// Adds a report, unless it was added before.
    pub(crate) fn with_report(
        &self,
        tree: &Tree,
        catalog: &Catalog,
        report: &SessionReport,
        own_session: Option<SessionId>,
    ) -> Self {
        let reports = WatchedLock::all(tree, catalog, report).map(|lock| {
            let path = lock.directory.path;
            let at = lock.watches.at;
            let mut latest = lock.problems(own_session);

            // A holder that failed the check before stays failed if this report has no evidence
            // either way.
            let is_open = |holder: &&(ZnodePath, Zxid)| {
                matches!(
                    latest.holder_checks.get(holder),
                    Some(HolderCheck::Unavailable | HolderCheck::Pending)
                )
            };

            let still_failed: Vec<_> = self
                .waiting_holders(path)
                .filter(is_open)
                .cloned()
                .collect();
            latest.waiting_holders.extend(still_failed);

            let previous = match self.0.get(path) {
                Some(known) if known.at == at => known.previous.clone(),
                Some(known) if known.at < at => Some(known.latest.clone()),
                _ => None,
            };

            (
                path.clone(),
                LockReports {
                    at,
                    latest,
                    previous,
                },
            )
        });
        Self(reports.collect())
    }

    /// The problems of a lock in the last two reports.
    fn last_two(&self, lock: &ZnodePath) -> Option<(&WatchProblems, &WatchProblems)> {
        let reports = self.0.get(lock)?;
        Some((&reports.latest, reports.previous.as_ref()?))
    }

    pub(crate) fn silent_waiters(
        &self,
        lock: &ZnodePath,
    ) -> impl Iterator<Item = (&ZnodePath, SilentWaiter)> {
        self.last_two(lock)
            .into_iter()
            .flat_map(|(latest, previous)| {
                latest.silent_waiters.iter().filter_map(|(path, new)| {
                    let old = previous.silent_waiters.get(path)?;
                    let same = (old.czxid, &old.predecessor, &old.watched)
                        == (new.czxid, &new.predecessor, &new.watched);
                    let deleted = old.deleted.intersection(&new.deleted).cloned().collect();

                    same.then(|| {
                        (
                            path,
                            SilentWaiter {
                                deleted,
                                ..new.clone()
                            },
                        )
                    })
                })
            })
    }

    pub(crate) fn stuck_readers(&self, lock: &ZnodePath) -> impl Iterator<Item = &StuckReader> {
        self.in_both(lock, |problems| &problems.stuck_readers)
    }

    pub(crate) fn waiting_holders(
        &self,
        lock: &ZnodePath,
    ) -> impl Iterator<Item = &(ZnodePath, Zxid)> {
        self.in_both(lock, |problems| &problems.waiting_holders)
    }

    pub(crate) fn unblocked_heads(
        &self,
        lock: &ZnodePath,
    ) -> impl Iterator<Item = &(ZnodePath, Zxid)> {
        self.in_both(lock, |problems| &problems.unblocked_heads)
    }

    pub(crate) fn unblocked(&self, lock: &ZnodePath) -> impl Iterator<Item = &Unblocked> {
        self.in_both(lock, |problems| &problems.unblocked)
    }

    pub(crate) fn phantoms(
        &self,
        lock: &ZnodePath,
    ) -> impl Iterator<Item = &(ZnodePath, SessionId)> {
        self.in_both(lock, |problems| &problems.phantoms)
    }

    /// The problems of one kind that both of the last two reports show.
    fn in_both<T: Ord + 'static>(
        &self,
        lock: &ZnodePath,
        of_kind: fn(&WatchProblems) -> &BTreeSet<T>,
    ) -> impl Iterator<Item = &T> {
        let both = self.last_two(lock).into_iter();
        both.flat_map(move |(latest, previous)| of_kind(latest).intersection(of_kind(previous)))
    }

    /// Checks whether the watches contradict that `holder` holds the lock. A failure needs two
    /// successive reports. A pass needs one recent report, which the tree has not lagged behind.
    pub(crate) fn check_holder(
        &self,
        lock: &ZnodePath,
        holder: &Member,
        tree: &Tree,
        now: Timestamp,
    ) -> HolderCheck {
        /// The maximum age of a report with which a holder can pass the check.
        const MAX_AGE_MS: u64 = 10_000;

        let Some(reports) = self.0.get(lock) else {
            return HolderCheck::Pending;
        };

        let key = (holder.path.clone(), holder.czxid);
        if self.waiting_holders(lock).any(|waiting| *waiting == key) {
            return HolderCheck::Failed;
        }

        let exists = |path| tree.get(path).is_some();
        let is_conclusive = reports.latest.settled
            && reports.at.millis_until(now) <= MAX_AGE_MS
            && !reports.latest.missing.iter().any(exists);
        match reports.latest.holder_checks.get(&key) {
            Some(HolderCheck::Unavailable) => HolderCheck::Unavailable,
            Some(HolderCheck::Passed) if is_conclusive => HolderCheck::Passed,
            // A single failed report may date from the moment at which the lock changed hands, and
            // a new holder is in no report yet.
            _ => HolderCheck::Pending,
        }
    }

    pub(crate) fn reported_at(&self, lock: &ZnodePath) -> Option<Timestamp> {
        self.0.get(lock).map(|reports| reports.at)
    }
}

impl<'a> WatchedLock<'a> {
    pub(crate) fn all(
        tree: &'a Tree,
        catalog: &'a Catalog,
        report: &'a SessionReport,
    ) -> impl Iterator<Item = Self> {
        report.watches.iter().filter_map(|(path, watches)| {
            let directory = catalog.directory(tree, path)?;
            let lock = catalog.locks.get(path)?;
            Some(Self {
                directory,
                lock,
                watches,
                ephemerals: &catalog.ephemerals,
            })
        })
    }

    pub(crate) fn member(&self, path: &ZnodePath) -> Option<Member> {
        self.lock.rule.member(&self.directory, path)
    }

    /// Classifies the first `limit` waiters by what their sessions watch, according to this report
    /// alone.
    pub(super) fn waiter_watches(&self, limit: usize) -> WaiterWatches {
        let by_session = self.watches_by_session();
        let mut found = WaiterWatches::default();

        for waiter in self.lock.rule.waiters(&self.directory, limit) {
            let Some(session) = waiter.session else {
                continue;
            };
            let Some(watched) = by_session.get(&session) else {
                let had_time = waiter.created.millis_until(self.watches.at) >= WATCH_DELAY_MS;
                if had_time && self.watches.covers(session, waiter.czxid) {
                    found.silent.insert(waiter.path);
                }
                continue;
            };

            let members = watched.iter().filter_map(|path| self.member(path));
            let ahead = members.filter(|other| other.order(&waiter).is_lt());
            if let Some(nearest) = ahead.max_by(Member::order) {
                found.ahead.insert(waiter.path, nearest.path);
            }
        }
        found
    }

    /// Whether a session owns a znode below the lock, or in the same directory as `path`.
    pub(crate) fn has_znode_near(&self, session: SessionId, path: &ZnodePath) -> bool {
        let directory = path.parent();
        let mut own = self
            .ephemerals
            .owned_by(session)
            .take(MAX_SCANNED)
            .map(|(_, own)| own);
        own.any(|own| own.parent() == directory || own.is_within(self.directory.path))
    }

    /// The reader and the writer of a stuck reader, if both are unchanged.
    pub(crate) fn current_members(&self, stuck: &StuckReader) -> Option<(Member, Member)> {
        let member = |(path, czxid): &(ZnodePath, Zxid)| {
            self.member(path).filter(|member| member.czxid == *czxid)
        };
        let writer = member(&stuck.writer).filter(|writer| writer.state == MemberState::Waiting)?;
        Some((member(&stuck.reader)?, writer))
    }

    /// The contender of a silent waiter, if nothing has changed since it was found.
    pub(crate) fn current_waiter(&self, path: &ZnodePath, silent: &SilentWaiter) -> Option<Member> {
        let is_same = |member: &Member| {
            member.czxid == silent.czxid
                && member.state == MemberState::Waiting
                && member.waits_for.as_ref() == Some(&silent.predecessor)
        };
        let is_deleted = |path: &ZnodePath| self.directory.tree.get(path).is_none();
        self.member(path)
            .filter(|member| is_same(member) && silent.deleted.iter().all(is_deleted))
    }

    fn problems(&self, own_session: Option<SessionId>) -> WatchProblems {
        let DetectedLock {
            rule,
            recipe,
            counts,
            ..
        } = self.lock;

        let holder_checks = self.check_holders();
        let failed = holder_checks
            .iter()
            .filter(|(_, check)| **check == HolderCheck::Failed);
        let is_missing = |path: &&ZnodePath| self.directory.tree.get(path).is_none();
        let missing = self.watches.by_path.keys().filter(is_missing);

        let mut problems = WatchProblems {
            missing: missing.cloned().collect(),
            settled: counts
                .waiting_since
                .is_some_and(|first| first.millis_until(self.watches.at) >= WATCH_DELAY_MS),
            waiting_holders: failed.map(|(holder, _)| holder.clone()).collect(),
            holder_checks,
            ..WatchProblems::default()
        };

        if rule.has_queue() && !self.has_unknown_owners() {
            problems.phantoms = self.find_phantoms(own_session);
        }
        // Silent waiters are sought only for libraries that watch their predecessor. The waiters of
        // other locks may poll, or watch the children, which no server reports.
        if rule.watches_predecessor() && recipe.confidence == Confidence::Certain {
            problems.silent_waiters = self.find_silent_waiters();
        }

        if *rule == HolderRule::SeveralLibraries {
            problems.unblocked_heads = self.find_unblocked_heads();
        }

        if matches!(
            rule,
            HolderRule::ReadWrite {
                members: MemberKind::KazooLock,
                ..
            }
        ) {
            problems.stuck_readers = self.find_stuck_readers();
        }

        problems.unblocked = self.find_unblocked();

        problems
    }

    /// Whether a contender is unreadable and may belong to any session.
    fn has_unknown_owners(&self) -> bool {
        let holders = self.lock.rule.holders(&self.directory, MAX_SCANNED);
        let waiters = self.lock.rule.waiters(&self.directory, MAX_SCANNED);

        let is_unreadable = |path: &ZnodePath| {
            self.directory
                .tree
                .get(path)
                .is_some_and(|znode| !znode.readable())
        };

        holders
            .iter()
            .chain(&waiters)
            .any(|member| member.session.is_none() && is_unreadable(&member.path))
    }

    fn find_silent_waiters(&self) -> BTreeMap<ZnodePath, SilentWaiter> {
        let by_session = self.watches_by_session();
        let silent = |waiter: Member| {
            if waiter.state != MemberState::Waiting {
                return None;
            }

            let session = waiter.session?;
            let is_sibling = |path: &ZnodePath| path.parent() == waiter.path.parent();
            let predecessor = waiter.waits_for.clone().filter(is_sibling)?;

            // The waiter may have been about to set its watch when the servers were asked.
            if !self.watches.covers(session, waiter.czxid) || waiter.created >= self.watches.at {
                return None;
            }

            let all = by_session.get(&session).cloned().unwrap_or_default();
            let watched: BTreeSet<ZnodePath> = all
                .into_iter()
                .filter(|path| *path != waiter.path && is_sibling(path))
                .collect();
            let is_deleted = |path: &&ZnodePath| self.directory.tree.get(path).is_none();
            let deleted: BTreeSet<ZnodePath> = watched.iter().filter(is_deleted).cloned().collect();

            if watched.iter().any(|path| self.is_outdated(session, path)) {
                return None;
            }

            let is_later = |path: &ZnodePath| {
                self.member(path)
                    .is_some_and(|member| waiter.order(&member).is_lt())
            };

            // A watch on any earlier znode also wakes the waiter, which then checks its position
            // again.
            let wakes = watched.contains(&predecessor)
                || watched
                    .iter()
                    .any(|path| !deleted.contains(path) && !is_later(path));
            let silent = SilentWaiter {
                czxid: waiter.czxid,
                predecessor,
                watched,
                deleted,
            };
            (!wakes).then_some((waiter.path, silent))
        };
        let waiters = self.lock.rule.waiters(&self.directory, MAX_SCANNED);
        waiters.into_iter().filter_map(silent).collect()
    }

    /// Returns the only contender of a session. Returns `None` if the session has several at this
    /// lock, because its watches could belong to any of them.
    fn only_member(&self, session: SessionId) -> Option<Member> {
        let own = self.ephemerals.owned_by(session).take(MAX_SCANNED);
        let mut own = own.filter_map(|(_, path)| self.member(path));
        match (own.next(), own.next()) {
            (Some(only), None) => Some(only),
            _ => None,
        }
    }

    fn check_holders(&self) -> BTreeMap<(ZnodePath, Zxid), HolderCheck> {
        let by_session = self.watches_by_session();
        let check = |holder: Member| {
            (
                (holder.path.clone(), holder.czxid),
                self.follow_watches(holder, &by_session),
            )
        };

        self.lock
            .rule
            .holders(&self.directory, MAX_SCANNED)
            .into_iter()
            .map(check)
            .collect()
    }

    /// Checks a supposed holder by following its watches from contender to contender. The check
    /// fails if they lead to a waiter that watches nothing, because that waiter is the real holder.
    ///
    /// A single watch proves nothing, because a thread that timed out may have left it behind.
    /// Following such a watch leads back to the holder.
    fn follow_watches(
        &self,
        holder: Member,
        by_session: &BTreeMap<SessionId, BTreeSet<ZnodePath>>,
    ) -> HolderCheck {
        let mut check = HolderCheck::Passed;
        let mut seen = BTreeSet::from([holder.path.clone()]);
        let mut open = vec![holder];

        while let Some(member) = open.pop() {
            let Some(session) = member
                .session
                .filter(|session| self.watches.reported.contains_key(session))
            else {
                check = HolderCheck::Unavailable;
                continue;
            };
            if !self.watches.covers(session, member.czxid) {
                check = HolderCheck::Pending;
                continue;
            }
            if self.only_member(session).is_none() {
                continue;
            }

            let watched = by_session.get(&session).into_iter().flatten();
            let others: Vec<&ZnodePath> = watched.filter(|path| **path != member.path).collect();
            if others.iter().any(|path| self.is_outdated(session, path)) {
                check = HolderCheck::Pending;
            }

            // The first waiter of a semaphore watches the children of a directory, which no server
            // reports.
            let expected = || member.waits_for.as_ref().and_then(|path| self.member(path));
            if others.is_empty() && member.state == MemberState::Waiting && expected().is_some() {
                return HolderCheck::Failed;
            }
            let next = others.into_iter().filter_map(|path| self.member(path));
            open.extend(next.filter(|next| seen.insert(next.path.clone())));
        }

        check
    }

    fn find_unblocked_heads(&self) -> BTreeSet<(ZnodePath, Zxid)> {
        let by_session = self.watches_by_session();
        let changed = self.directory.znode.stat().pzxid;

        let watches_nothing = |head: &Member| {
            head.session.is_some_and(|session| {
                let mut watched = by_session.get(&session).into_iter().flatten();
                self.watches.covers(session, changed.max(head.czxid))
                    && watched.all(|path| *path == head.path)
            })
        };

        let heads = SeveralLibraries::new(&self.directory).heads().into_iter();
        heads
            .filter(|(kind, head)| kind.watches_predecessor() && watches_nothing(head))
            .map(|(_, head)| (head.path, head.czxid))
            .collect()
    }

    /// Finds the contenders of a read/write lock that should be blocked but watch no blocker. It
    /// checks Curator's readers behind a writer, and kazoo's first writer behind a reader.
    fn find_unblocked(&self) -> BTreeSet<Unblocked> {
        let (kind, mode) = match self.lock.rule {
            HolderRule::ReadWrite {
                members: kind @ MemberKind::CuratorReadWrite,
                ..
            } => (kind, LockMode::Read),
            HolderRule::ReadWrite {
                members: kind @ MemberKind::KazooLock,
                ..
            } => (kind, LockMode::Write),
            _ => return BTreeSet::new(),
        };
        let members = self.directory.members(kind);
        let Some((members, writer)) =
            members.and_then(|members| Some((members, members.first_writer()?)))
        else {
            return BTreeSet::new();
        };

        let pairs: Vec<(&Position, &Position)> = if mode == LockMode::Read {
            let later = members.ordered.range(writer.clone()..).take(MAX_SCANNED);
            let readers =
                later.filter(|later| later.mode == mode && later.sequence > writer.sequence);
            readers.map(|reader| (reader, writer)).collect()
        } else {
            let reader = members.predecessor(writer);
            reader.map(|reader| (writer, reader)).into_iter().collect()
        };

        let by_session = self.watches_by_session();
        let unblocked = |(contender, blocker): (&Position, &Position)| {
            let path = |position: &Position| self.directory.path.child(&position.name).ok();
            let member = self.member(&path(contender)?)?;
            let session = member.session?;

            let is_known =
                self.watches.covers(session, member.czxid) && member.created < self.watches.at;
            let mut watched = by_session.get(&session).into_iter().flatten();
            // A deleted znode may have been a blocker.
            let may_wait = watched.any(|path| {
                self.member(path)
                    .is_none_or(|other| blocks(&other, &member))
            });

            (is_known && !may_wait).then_some(Unblocked {
                contender: member.path,
                blocker: path(blocker)?,
            })
        };
        pairs.into_iter().filter_map(unblocked).collect()
    }

    /// Whether a contender of a read/write lock has a watch, through its session, on a contender
    /// that blocks it.
    pub(crate) fn watches_blocker(&self, member: &Member) -> bool {
        let Some(session) = member.session else {
            return false;
        };

        let mut watched = self
            .watches
            .by_path
            .iter()
            .filter(|(_, sessions)| sessions.contains(&session));
        watched.any(|(path, _)| {
            self.member(path)
                .is_some_and(|other| blocks(&other, member))
        })
    }

    /// Finds the readers that watch a waiting writer behind them; see [`StuckReader`].
    fn find_stuck_readers(&self) -> BTreeSet<StuckReader> {
        let waiters = self
            .lock
            .rule
            .waiters(&self.directory, MAX_SCANNED)
            .into_iter();

        let stuck = waiters
            .filter(|waiter| waiter.mode == LockMode::Write)
            .filter_map(|writer| {
                let mut sessions = self.watches.by_path.get(&writer.path)?.iter();
                let is_earlier_reader = |member: &Member| {
                    member.mode == LockMode::Read && member.order(&writer).is_lt()
                };
                let reader = sessions
                    .find_map(|session| self.only_member(*session).filter(is_earlier_reader))?;

                Some(StuckReader {
                    reader: (reader.path, reader.czxid),
                    writer: (writer.path, writer.czxid),
                })
            });
        stuck.collect()
    }

    /// Finds the sessions that watch a contender although they have no znode at the lock, each with
    /// the watched znode. Such a client may still be waiting after its znode was deleted.
    /// `own_session` is the console's session, which is ignored.
    fn find_phantoms(&self, own_session: Option<SessionId>) -> BTreeSet<(ZnodePath, SessionId)> {
        let is_semaphore = matches!(
            self.lock.rule,
            HolderRule::KazooSemaphore | HolderRule::CuratorSemaphore
        );

        let is_queued = |path: &ZnodePath| {
            // The leases of a semaphore are ignored, because clients watch them for other reasons
            // too.
            let member = self.member(path);
            member.is_some_and(|member| !is_semaphore || member.state == MemberState::Waiting)
        };

        // A persistent znode has no owner, so any session that watches its predecessor may be its
        // client.
        let waiters = self.lock.rule.waiters(&self.directory, MAX_SCANNED);
        let persistent = waiters
            .into_iter()
            .filter(|waiter| waiter.session.is_none());
        let predecessors: BTreeSet<ZnodePath> =
            persistent.filter_map(|waiter| waiter.waits_for).collect();

        let watched = self
            .watches
            .by_path
            .iter()
            .filter(|(path, _)| is_queued(path) && !predecessors.contains(*path));
        let watched = watched
            .flat_map(|(path, sessions)| sessions.iter().map(move |session| (path, *session)));

        watched
            .filter(|(path, session)| {
                Some(*session) != own_session && !self.has_znode_near(*session, path)
            })
            .map(|(path, session)| (path.clone(), session))
            .collect()
    }

    /// Whether the watched znode is deleted, and the session's server may not have seen that before
    /// it reported.
    fn is_outdated(&self, session: SessionId, watched: &ZnodePath) -> bool {
        let tree = self.directory.tree;
        let parent = watched.parent().and_then(|parent| tree.get(&parent));

        tree.get(watched).is_none()
            && parent.is_some_and(|parent| !self.watches.covers(session, parent.stat().pzxid))
    }

    fn watches_by_session(&self) -> BTreeMap<SessionId, BTreeSet<ZnodePath>> {
        let mut sessions: BTreeMap<SessionId, BTreeSet<ZnodePath>> = BTreeMap::new();
        for (path, watchers) in &self.watches.by_path {
            for session in watchers {
                sessions.entry(*session).or_default().insert(path.clone());
            }
        }
        sessions
    }
}
