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
    /// Why it is taken for this kind.
    pub kind_evidence: KindEvidence,
    /// The libraries that create such locks.
    pub recipe: RecipeNames,
    /// The application that owns it, such as `Kafka`.
    pub application: Option<String>,
    /// How certain the recognition is.
    pub confidence: Confidence,
    /// The maximum number of holders, if it is known.
    pub capacity: Option<u32>,
    /// The first holders, in their order.
    pub holders: Vec<Member>,
    /// The first waiters, the next holder first.
    pub waiters: Vec<Member>,
    /// The first waiters of a lock of one znode: the sessions that have held it before, and watch it now. The console knows them only
    /// while the lock has an incident, or while its page is open.
    #[serde(default)]
    pub watchers: Vec<Watcher>,
    /// The number of all holders.
    pub held_by: u32,
    /// The number of all waiters, or of the standbys of an election. If `waiters_unknown`, only the watchers are counted.
    pub waiter_count: u32,
    /// Whether waiters create no znodes, as at a lock of one znode. Any number of clients may then be waiting.
    pub waiters_unknown: bool,
    /// The number of contenders that wait for it, directly or through other locks. At least `blocked`.
    pub blocked_total: u32,
    /// Whether it is in the cycle of a confirmed deadlock.
    pub deadlocked: bool,
    /// The level of the problem that it has, or behind which its holder waits.
    pub harm_level: HarmLevel,
    /// When the first holder acquired the lock, if the console saw it. Otherwise when it queued, which is all that ZooKeeper stores.
    /// With more than 16 holders it may be later than the acquisition.
    pub held_since: Option<Timestamp>,
    /// Whether the console saw the first holder acquire.
    pub held_seen: bool,
    /// The median of its last holds, in milliseconds. Siblings whose names differ only in a number or id share it. `None` in an
    /// election, and before five holds were recorded unless there is an estimate.
    pub usual_hold_ms: Option<u32>,
    /// Whether `usual_hold_ms` is instead an upper bound for the mean hold, from the age and the counters of the directory.
    pub usual_hold_estimated: bool,
    /// For the present hold, or for one that begins now. `None` if no hold is too long, as in an election.
    pub hold_limit: Option<TimeLimit>,
    pub blame: Blame,
    /// When the first waiter queued. `None` in an election, whose standbys are not blocked.
    pub waiting_since: Option<Timestamp>,
    /// Acquisitions per second over the last 30 seconds, each counted when its hold ends. Includes holds that were too short to be
    /// seen. `None` until it is measured, in a recording, in an election, and if no directory counts the holders.
    pub rate: Option<f64>,
    /// Why actions on it are disabled. For example, it belongs to an application that a release would harm.
    pub protection: Option<Box<Statement<Protection>>>,
    pub findings: Vec<Finding>,
}

/// The evidence that tells a lock from an election, the strongest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KindEvidence {
    /// The configuration or an operator has declared it.
    Declaration,
    /// The description of its application.
    Application,
    /// The names of its znodes.
    #[default]
    Layout,
    /// The whole name of its directory or of the parent says election.
    Name,
    /// It has changed hands ten times between clients that came back for another turn, so it is a lock.
    Handovers,
    /// Most of its last holds were short, so it is a lock.
    ShortHolds,
    /// The age and the counters of its directory show that it used to change hands quickly, so it is a lock.
    Counters,
    /// It has go-zookeeper's layout, and its holder has written to the directory, as Vault's leader does.
    HolderWrites,
    /// Locks and elections both create these znodes. It is shown as a mutex, and a long hold is never more than a warning.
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
    /// How it holds the lock.
    pub mode: LockMode,
    /// The session that owns it. `None` for a persistent znode, and if the console may not read the znode and no server named its owner.
    pub session: Option<SessionId>,
    /// The client's name, from this znode or from others of its session. The name of its location replaces a mere address.
    pub identity: Option<String>,
    /// Not sent, because a member comes from a view of the znodes that its reader may see.
    #[serde(skip)]
    pub name_sources: NameSources,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The client's pod or host, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// When it queued.
    pub created: Timestamp,
    /// Its sequence number, if the recipe has any.
    pub sequence: Option<i32>,
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The data version of the znode; -2 if ZooKeeper withholds its stat. `created` is then when the console first saw it.
    pub version: i32,
    /// The znode for which it waits, by the rule of its library.
    pub waits_for: Option<ZnodePath>,
    /// Whether the servers report that its session watches `waits_for`. Only set in the answer about one lock. False proves nothing.
    pub is_watch_reported: bool,
    pub state: MemberState,
    /// The age of its znode in milliseconds. Only in HTTP answers: postcard, which the stream uses, cannot leave out fields.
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
    /// As the only holder.
    #[default]
    Exclusive,
    /// As the writer of a read/write lock. It sorts before a reader with the same number, which Curator creates for a
    /// downgrade.
    Write,
    /// As a reader of a read/write lock.
    Read,
    /// One of the leases of a semaphore.
    Lease,
    /// As a candidate for an election.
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
    /// Next to hold a Curator semaphore: its lease exists, but waits for a free slot.
    Pending,
    /// Neither holds nor waits, like a member of a group.
    Present,
}

/// How a list of locks is sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LockSort {
    /// Those with a problem first, the worst first, then all others by path. A lock keeps its place when it changes hands.
    #[default]
    Worst,
    /// Those that have been held longest first.
    Held,
    /// Those with the longest wait first, then those that have been held longest.
    Waiting,
    Path,
}

/// The part of the list in which a lock is shown, in the order of these parts.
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
    /// Adds its age at a time, for an HTTP answer.
    #[must_use]
    pub fn with_age(self, now: Timestamp) -> Self {
        Self {
            age_ms: Some(self.created.millis_until(now)),
            ..self
        }
    }

    /// The order of contenders: pending leases first, which have numbers of their own. Then by sequence number, a writer before a
    /// reader with the same number, or else by creation.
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

/// The holders that cause the problem of a lock. A new holder does not inherit the waits that its predecessor caused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Blame {
    /// Their znodes, the worst first.
    pub holders: Vec<ZnodePath>,
    /// At least a warning. `None` if no holder is to blame.
    pub severity: Option<Severity>,
    /// Whether the waiters are known to be blocked by them. Those of a possible election may be standbys.
    pub are_waiters_blocked: bool,
    /// Why they may block nobody after all. That a lock may be shared is also said while no holder is to blame.
    pub doubt: Option<HoldDoubt>,
}

impl Blame {
    /// `None` unless this holder is to blame.
    pub fn severity_of(&self, holder: &ZnodePath) -> Option<Severity> {
        self.severity.filter(|_| self.holders.contains(holder))
    }
}

impl Lock {
    /// The order of two locks in a list. Never equal, because the path decides last.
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

    /// Whether it is a known election without a problem.
    pub fn is_quiet_election(&self) -> bool {
        self.section() == LockSection::Elections
    }

    /// False if its waiters create no znodes, so that [`Self::waiter_count`] says nothing.
    pub fn waiters_are_known(&self) -> bool {
        !self.waiters_unknown
    }

    /// The number of its waiters. `None` for a lock of one znode, unless the servers have reported watchers.
    pub fn known_waiter_count(&self) -> Option<u32> {
        Some(self.waiter_count).filter(|count| *count > 0 || self.waiters_are_known())
    }

    /// Whether no client holds it. A lease that has ended is free, although [`Self::holders`] still has its last holder.
    pub fn is_free(&self) -> bool {
        self.held_by == 0
    }

    /// `None` if the lock [is free](Self::is_free).
    pub fn first_holder(&self) -> Option<&Member> {
        if self.is_free() {
            return None;
        }

        self.holders.first()
    }

    /// How long the first holder has held it. `None` if it is free, or if that is unknown.
    pub fn time_held(&self) -> Option<Elapsed> {
        let has_stats = self.holders.iter().all(Member::has_stat);
        HoldStart::of_first(self.kind, self.held_seen, has_stats).time_held(self.held_since?)
    }

    /// How long the first waiter has waited. It is a lower bound if ZooKeeper withholds the stat of a waiter.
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
