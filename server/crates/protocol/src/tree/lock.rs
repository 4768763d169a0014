//! Locks with their holders and waiters.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::Severity;
use crate::access::redact::nothing_to_redact;
use crate::fact::limit::TimeLimit;
use crate::fact::protection::Protection;
use crate::fact::{Client, NameSources, Statement};
use crate::finding::holds::HoldDoubt;
use crate::finding::holds::HoldStart;
use crate::finding::{Harm, HarmLevel};
use crate::text::duration::{Bound, Elapsed};
use crate::tree::location::Location;
use crate::tree::znode::Watcher;
use crate::zookeeper::kind::{Confidence, LockKind, RecipeNames};
use crate::{Finding, SessionId, Target, Timestamp, ZnodePath, Zxid};

/// Anything that contenders hold and wait for: a lock, an election, a semaphore.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Lock {
    /// The directory by which clients know the lock.
    pub path: ZnodePath,
    /// The pattern of its family, such as `/locks/order-*`, if lists show the family as one row.
    pub family: Option<ZnodePath>,
    pub kind: LockKind,
    /// The evidence that this is a lock and not an election, or the reverse.
    pub kind_evidence: KindEvidence,
    /// The libraries that create such locks.
    pub recipe: RecipeNames,
    /// The application that owns the lock, such as `Kafka`.
    pub application: Option<String>,
    /// How certain the recognition is.
    pub confidence: Confidence,
    /// The maximum number of holders, if it is known.
    pub capacity: Option<u32>,
    /// The first holders, in their order.
    pub holders: Vec<Member>,
    /// The first waiters, the next holder first.
    pub waiters: Vec<Member>,
    /// The first waiters of a single-znode lock: the sessions that have held the lock before and
    /// now watch it. The console knows them only while the lock has an incident, or while its page
    /// is open.
    #[serde(default)]
    pub watchers: Vec<Watcher>,
    /// The number of all holders, including those that `holders` does not list.
    pub held_by: u32,
    /// The number of all waiters, or of the standbys of an election. If `waiters_unknown`, only the
    /// watchers are counted.
    pub waiter_count: u32,
    /// Whether waiters create no znodes, as at a lock of one znode. Any number of clients may then
    /// be waiting.
    pub waiters_unknown: bool,
    /// The number of contenders that wait for this lock, directly or through other locks. It
    /// includes the lock's own waiters.
    pub blocked_total: u32,
    /// Whether the lock is in the cycle of a confirmed deadlock.
    pub deadlocked: bool,
    /// The level of the lock's own problem, or of the problem that blocks its holder.
    pub harm_level: HarmLevel,
    /// When the first holder acquired the lock. If the console did not see that, this is when the
    /// holder queued, which is all that ZooKeeper stores. If the lock has more than 16 holders, the
    /// console may have begun to track this holder only after it acquired the lock, and the time is
    /// then too late.
    pub held_since: Option<Timestamp>,
    /// Whether the console saw the first holder acquire.
    pub held_seen: bool,
    /// The median of the lock's recent hold times, in milliseconds. Sibling locks whose names
    /// differ only in a number or id share one value. `None` for an election, and until five holds
    /// are recorded or an estimate exists.
    pub usual_hold_ms: Option<u32>,
    /// Whether `usual_hold_ms` is an estimate instead of a median. The estimate is an upper bound
    /// for the mean hold. It is computed from the age of the lock's directory and from its stat,
    /// which shows how many contenders have come and gone.
    pub usual_hold_estimated: bool,
    /// The time limit for the current hold, or for a hold that would begin now. `None` if holds may
    /// last forever, as in an election.
    pub hold_limit: Option<TimeLimit>,
    pub blame: Blame,
    /// When the first waiter queued. `None` in an election, whose standbys are not blocked.
    pub waiting_since: Option<Timestamp>,
    /// Acquisitions per second over the last 30 seconds, each counted when its hold ends. Holds
    /// that were too short for the console to see are included, because they still raise the
    /// `cversion` of the lock's directory. `None` until the rate is measured, in a recording, for
    /// an election, and if the lock has no directory whose stat reveals the acquisitions.
    pub rate: Option<f64>,
    /// Why actions on the lock are disabled. For example, a release would harm the application that
    /// owns the lock.
    pub protection: Option<Box<Statement<Protection>>>,
    pub findings: Vec<Finding>,
}

/// How the console knows whether a directory is a lock or an election, which often have the same
/// znodes. The strongest evidence comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KindEvidence {
    /// The configuration or an operator has declared the kind.
    Declaration,
    /// The kind is known from the description of the application that owns the lock.
    Application,
    /// The names of the znodes show the kind.
    #[default]
    Layout,
    /// The directory or its parent has a name such as `election` or `leader`, so this is an
    /// election. The word must be the whole name: `leader-board` does not count.
    Name,
    /// The lock has changed hands ten times between clients that later came back for it, so it is
    /// not an election.
    Handovers,
    /// Most of the recent holds were short, so this is a lock.
    ShortHolds,
    /// The stat of the directory shows that many contenders have come and gone for its age. The
    /// directory used to change hands quickly, so this is a lock.
    Counters,
    /// The directory has go-zookeeper's layout, and the holder has written to it, as Vault's leader
    /// does. So this is an election.
    HolderWrites,
    /// There is no evidence, because locks and elections both create such znodes. The directory is
    /// shown as a mutex, and a long hold is never more than a warning.
    Missing,
}

/// One contender of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Member {
    /// The path of its znode.
    pub path: ZnodePath,
    /// The name of its znode.
    pub name: String,
    /// The mode in which the contender holds or requests the lock.
    pub mode: LockMode,
    /// The session that owns the znode. `None` if the znode is persistent, or if the console may
    /// not read it and no server has reported its owner.
    pub session: Option<SessionId>,
    /// The client's name, from this znode or from other znodes of its session. If that name is only
    /// an address, the name of the pod or host is used instead.
    pub identity: Option<String>,
    /// Where `identity` came from. This field is not sent, because a member is already built only
    /// from znodes that the reader may see.
    #[serde(skip)]
    pub name_sources: NameSources,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The client's pod or host, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// When the contender queued.
    pub created: Timestamp,
    /// The sequence number of the znode, if the recipe uses sequential znodes.
    pub sequence: Option<i32>,
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The data version of the znode; -2 if ZooKeeper withholds its stat. `created` is then when
    /// the console first saw it.
    pub version: i32,
    /// The znode for which the contender waits, according to the algorithm of its library.
    pub waits_for: Option<ZnodePath>,
    /// Whether the servers report that the contender's session watches `waits_for`. Only the answer
    /// about a single lock sets this. False does not prove that there is no watch.
    pub is_watch_reported: bool,
    pub state: MemberState,
    /// The age of the znode in milliseconds. Only HTTP answers have this field, because the
    /// stream's postcard encoding cannot omit fields.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

impl From<&Member> for Target {
    fn from(
        Member {
            path,
            czxid,
            version,
            session,
            ..
        }: &Member,
    ) -> Self {
        Self {
            path: path.clone(),
            czxid: *czxid,
            version: *version,
            session: *session,
        }
    }
}

/// How a contender holds a lock.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LockMode {
    /// The contender holds the lock alone.
    #[default]
    Exclusive,
    /// The contender is the writer of a read/write lock. When a Curator writer also takes the read
    /// lock, its reader znode gets the same sequence number. The writer then sorts first.
    Write,
    /// The contender is a reader of a read/write lock.
    Read,
    /// One of the leases of a semaphore.
    Lease,
    /// The contender is a candidate in an election.
    Candidate,
}

/// Whether a contender holds or waits.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    Holding,
    #[default]
    Waiting,
    /// The contender is next in line at a Curator semaphore: its lease znode exists, but it waits
    /// for a free slot.
    Pending,
    /// Neither holds nor waits, like a member of a group.
    Present,
}

/// How a list of locks is sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LockSort {
    /// Locks with a problem come first, the worst first, and the rest are sorted by path. A lock
    /// keeps its place when it changes hands.
    #[default]
    Worst,
    /// The locks that have been held longest come first.
    Held,
    /// The locks with the longest wait come first, then the locks that have been held longest.
    Waiting,
    Path,
}

/// The section of the list in which a lock is shown. The variants are in display order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LockSection {
    /// Locks and elections with a problem.
    Attention,
    /// Locks without a problem, including those that may be elections.
    Other,
    /// Known elections without a problem.
    Elections,
}

impl Member {
    /// Sets `age_ms` as of the time `now`, for an HTTP answer.
    #[must_use]
    pub fn with_age(self, now: Timestamp) -> Self {
        Self {
            age_ms: Some(self.created.millis_until(now)),
            ..self
        }
    }

    /// Compares two contenders by their place in line.
    ///
    /// A semaphore's [pending](MemberState::Pending) leases come first: they are next in line, but
    /// their sequence numbers cannot be compared with those of the other waiters. The rest are
    /// sorted by sequence number, or by `czxid` if they have none. A writer comes before a reader
    /// with the same number.
    pub fn order(&self, other: &Self) -> Ordering {
        let key = |member: &Self| {
            (
                member.state != MemberState::Pending,
                member.sequence.map_or(member.czxid.0, i64::from),
            )
        };
        (key(self), self.mode, &self.name).cmp(&(key(other), other.mode, &other.name))
    }

    /// False if ZooKeeper withholds the stat of its znode; see [`Stat`](crate::Stat).
    pub fn has_stat(&self) -> bool {
        self.version != crate::Stat::UNKNOWN_VERSION
    }
}

impl Client {
    /// The client that has created a member of a lock.
    pub fn of(member: &Member) -> Self {
        Self::new(&member.path, member.identity.as_deref(), member.session)
            .with_name_sources(member.name_sources.clone())
            .with_address(member.client.as_deref())
    }
}

/// The holders that cause the problem of a lock. A new holder does not inherit the waits that its
/// predecessor caused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Blame {
    /// The znodes of the blamed holders, the worst first.
    pub holders: Vec<ZnodePath>,
    /// The severity of the blame, which is at least a warning. `None` if no holder is to blame.
    pub severity: Option<Severity>,
    /// Whether the waiters are known to be blocked by these holders. The waiters of a possible
    /// election may only be standbys.
    pub are_waiters_blocked: bool,
    /// Why the holders may not be blocking anyone after all. The doubt `sharing` is set even if no
    /// holder is to blame.
    pub doubt: Option<HoldDoubt>,
}

impl Blame {
    /// Returns the severity if this holder is to blame, and otherwise `None`.
    pub fn severity_of(&self, holder: &ZnodePath) -> Option<Severity> {
        self.severity.filter(|_| self.holders.contains(holder))
    }
}

impl Lock {
    /// The order of two locks in a list. Ties are broken by path.
    pub fn order(&self, other: &Self, sort: LockSort) -> Ordering {
        (self.sort_key(sort), &self.path).cmp(&(other.sort_key(sort), &other.path))
    }

    /// Like [`Self::order`], within each [section](Self::section).
    pub fn order_by_section(&self, other: &Self, sort: LockSort) -> Ordering {
        let by_section = self.section().cmp(&other.section());
        by_section.then_with(|| self.order(other, sort))
    }

    pub fn section(&self) -> LockSection {
        if self.has_problem() {
            LockSection::Attention
        } else if self.kind == LockKind::Election {
            LockSection::Elections
        } else {
            LockSection::Other
        }
    }

    pub fn has_problem(&self) -> bool {
        self.harm_level.is_problem()
    }

    /// Returns whether this is a known election without a problem.
    pub fn is_quiet_election(&self) -> bool {
        self.section() == LockSection::Elections
    }

    /// Returns false if waiters at this lock create no znodes, in which case [`Self::waiter_count`]
    /// is not meaningful.
    pub fn waiters_are_known(&self) -> bool {
        !self.waiters_unknown
    }

    /// The number of its waiters. `None` for a lock of one znode, unless the servers have reported
    /// watchers.
    pub fn known_waiter_count(&self) -> Option<u32> {
        Some(self.waiter_count).filter(|count| *count > 0 || self.waiters_are_known())
    }

    /// Returns whether no client holds the lock. A fixed-term lease whose time is up counts as
    /// free, although [`Self::holders`] still lists its last holder.
    pub fn is_free(&self) -> bool {
        self.held_by == 0
    }

    /// Returns the first holder, or `None` if the lock [is free](Self::is_free).
    pub fn first_holder(&self) -> Option<&Member> {
        if self.is_free() {
            return None;
        }

        self.holders.first()
    }

    /// Returns how long the first holder has held the lock, or `None` if the lock is free or the
    /// time is unknown.
    pub fn time_held(&self) -> Option<Elapsed> {
        let has_stats = self.holders.iter().all(Member::has_stat);
        HoldStart::of_first(self.kind, self.held_seen, has_stats).time_held(self.held_since?)
    }

    /// How long the first waiter has waited. It is a lower bound if ZooKeeper withholds the stat of
    /// a waiter.
    pub fn longest_wait(&self) -> Option<Elapsed> {
        let bound = match self.waiters.iter().all(Member::has_stat) {
            true => Bound::Exact,
            false => Bound::AtLeast,
        };
        Some(Elapsed::running(self.waiting_since?, bound))
    }

    pub fn harm(&self) -> Harm {
        Harm {
            level: self.harm_level,
            blocked: self.blocked_total,
        }
    }

    /// The ascending sort key. Locks with equal keys are sorted by path.
    pub fn sort_key(&self, sort: LockSort) -> [i64; 3] {
        // Idle locks come last.
        let since = |time: Option<Timestamp>| time.map_or(i64::MAX, |time| time.0);
        let held = since(self.held_since);
        let waiting = since(self.waiting_since);
        let blocked_total = -i64::from(self.blocked_total);
        let waiter_count = -i64::from(self.waiter_count);

        match sort {
            LockSort::Worst => [self.harm_level.rank(), -i64::from(self.deadlocked), 0],
            LockSort::Held => [held, blocked_total, waiter_count],
            LockSort::Waiting => [waiting, blocked_total, held],
            LockSort::Path => [0; 3],
        }
    }
}

nothing_to_redact!(LockMode);
