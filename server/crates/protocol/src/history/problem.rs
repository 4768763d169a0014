//! Problems: findings grouped by their cause, ranked by harm, and followed over time.

use std::cmp::{Ordering, Reverse};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::action::{Action, DeadLetter, GiveBack, ReturnPosition};
use crate::fact::NameSources;
use crate::fact::limit::Lesson;
use crate::finding::deadlocks::DeadlockWait;
use crate::finding::holds::{HoldStart, LongHold};
use crate::finding::summary::{Phrase, Summary};
use crate::finding::{Evidence, Explanation, FindingRole, FixKind, Harm, HarmLevel};
use crate::history::Incident;
use crate::text::duration::{Bound, Elapsed};
use crate::tree::location::Location;
use crate::{
    Bytes, Finding, FindingCode, FindingFact, FindingScope, QueueState, SessionId, Severity,
    Target, Timestamp, ZnodePath, Zxid,
};

/// Identifies a problem each time it comes back. Treat it as opaque text; it may contain paths.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemKey(pub String);

/// The causes of a revision, the worst first.
#[derive(Debug, Clone, Copy)]
pub struct CausesQuery;

/// A problem at one moment: a finding, and the findings that follow from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// It has the highest severity of the cause and its symptoms.
    pub finding: Finding,
    /// The worst first, at most [`Cause::MAX_SYMPTOMS`].
    pub symptoms: Vec<Finding>,
    pub harm: Harm,
    /// Those that cause it first, at most [`Cause::MAX_CLIENTS`].
    pub clients: Vec<ProblemClient>,
    pub fix: Option<Fix>,
    /// Its locks that may be elections. Marking one as an election ends the problem.
    pub possible_elections: Vec<ZnodePath>,
    /// The state of its queue, while the problem is open.
    pub queue_state: Option<QueueState>,
    /// The holders that keep its waiters blocked, one for each lock, or the consumers of its stuck items.
    pub blockers: Vec<Blocker>,
    /// Its poison item.
    pub item: Option<ProblemItem>,
}

/// A holder that kept other clients waiting, or a consumer that kept an item for too long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Blocker {
    pub client: ProblemClient,
    /// The transaction that created its znode.
    pub czxid: Zxid,
    /// The lock, or the item of a consumer.
    pub lock: ZnodePath,
    pub since: Timestamp,
    /// The event at `since`.
    pub start: HoldStart,
    /// When the console last saw it hold the lock.
    pub until: Timestamp,
    /// `None` while it holds the lock.
    pub end: Option<HoldEnd>,
    /// The highest number of clients that it blocked at once. 0 if that would count hidden ones.
    pub blocked: u32,
}

/// How a hold ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldEnd {
    /// It outlasted the problem, or ended while the console had no live data.
    NotSeen,
    /// Its znode was deleted, but not by an action that this console has seen.
    Left,
    /// Its session expired, so it may have gone on working without the lock.
    Expired,
    /// A user of this console deleted its znode.
    Released {
        /// `null` for a user of the console's machine, while authentication is off.
        user: Option<String>,
    },
    /// A user of another console deleted its znode.
    ReleasedElsewhere,
}

/// The item of a queue that causes a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemItem {
    /// Its last znode.
    pub znode: ZnodePath,
    /// At most the first 1,024 bytes, without the recipe's framing. `None` if it is masked.
    pub data: Option<Bytes>,
    /// Whether the item has more data.
    pub truncated: bool,
}

/// A client that causes a problem or is blocked by it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemClient {
    /// The znode by which it is known.
    pub znode: ZnodePath,
    /// `None` if the znode is persistent, or its owner is unknown.
    pub session: Option<SessionId>,
    /// From the znode or from others of its session. `None` if they have none, or are masked.
    pub name: Option<String>,
    #[serde(default)]
    pub name_sources: NameSources,
    /// `HOST:PORT`, if a server reported it.
    pub address: Option<String>,
    /// Its pod or host, if a look-up has found one. It has neither if later evidence has contradicted them.
    pub location: Option<Box<Location>>,
    /// Whether it only waits. False for holders, consumers and the sessions of a deadlock.
    pub is_waiter: bool,
}

/// One session in the cycle of a deadlock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CycleWait {
    pub session: SessionId,
    /// The client's name, or else its address. `None` if both are unknown, or the name is masked.
    pub name: Option<String>,
    pub holds: ZnodePath,
    pub waits_for: ZnodePath,
}

/// The action that ends a problem. It can be planned, but the caller may lack the permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Fix {
    pub kind: FixKind,
    /// The lock or queue.
    pub path: ZnodePath,
    /// The holder, the blocking znode or the item. `None` for `dismiss`.
    pub target: Option<Target>,
    /// Whether `give_back` needs `force`, because the consumer may still be working.
    #[serde(default)]
    pub force: bool,
}

impl Fix {
    /// The action that the console has checked. `None` for `dismiss`, which changes nothing in ZooKeeper.
    pub fn action(&self) -> Option<Action> {
        let target = self.target.clone()?;

        Some(match self.kind {
            FixKind::Release => Action::Release(target),
            FixKind::Fix => Action::Fix(target),
            FixKind::DeadLetter => Action::DeadLetter(DeadLetter { target, to: None }),
            FixKind::GiveBack => Action::GiveBack(GiveBack {
                target,
                to: ReturnPosition::Same,
                force: self.force,
            }),
            FixKind::Dismiss => return None,
        })
    }
}

/// Body of `POST /clusters/C/problems/dismiss`. It ends the finding `released_holder_alive` for all released holders of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DismissRequest {
    /// The lock.
    pub path: ZnodePath,
}

/// Whether a problem exists at the moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum ProblemState {
    Open,
    /// It is not detected now, but its end is not certain: it has just ended, the next hold may be overdue too, or the
    /// console has just started.
    Unconfirmed,
    /// The console can no longer see it, so it may still exist.
    Unwatched,
    /// A setting now calls it normal, or says that its path is something else. The console has not seen it recover.
    EndedBySetting,
    Resolved,
}

/// Explains [`ProblemState::EndedBySetting`].
pub const ENDED_BY_SETTING: &str =
    "A changed setting ended this problem. That does not mean that it has recovered.";

/// A cause with all its incidents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemRow {
    pub key: ProblemKey,
    pub state: ProblemState,
    /// For people, such as `Poison item: /jobs/mail`.
    pub title: String,
    /// For people: the current facts while it is open, otherwise the past tense.
    pub sentence: String,
    /// For people: a headline and a short sentence.
    pub summary: Summary,
    /// For people: the whole story of a long hold that has ended, as the headline of its page. Empty for other problems.
    pub recap: Vec<Phrase>,
    /// For people: the name of the client, item or server that causes it. `None` if the evidence names none.
    pub blocker: Option<String>,
    /// The client that `blocker` names, if it is one holder, contender or consumer.
    pub blocking_client: Option<ProblemClient>,
    /// The first eight sessions of its deadlock, also after its end. Empty for other problems.
    pub cycle: Vec<CycleWait>,
    /// The cause, with the severity of the whole problem. Unless the problem is open, its own sentence is outdated.
    pub finding: Finding,
    /// The findings that follow from the cause. Empty unless it is open.
    pub symptoms: Vec<Finding>,
    /// Unless it is open, the worst of the newest incident.
    pub harm: Harm,
    /// Those that cause it first. At most 20 in a list, and 100 for one problem.
    pub clients: Vec<ProblemClient>,
    /// The holders that blocked clients in the newest occurrence and no longer do, the longest hold first.
    pub blockers: Vec<Blocker>,
    /// Its poison item. `None` in a list.
    pub item: Option<ProblemItem>,
    /// `None` unless it is open.
    pub fix: Option<Fix>,
    /// Whether its lock is known only by the behaviour of its clients.
    pub is_guess: bool,
    /// Its locks that may be elections. Declaring one with `kind = "election"` ends the problem. Empty unless it is open.
    pub possible_elections: Vec<ZnodePath>,
    /// The state of its queue, while the problem is open.
    pub queue_state: Option<QueueState>,
    /// How often it has occurred, including now.
    pub count: u32,
    /// The start of its oldest incident. `None` if it has none yet.
    pub first_since: Option<Timestamp>,
    /// The earliest evidence of the newest occurrence, such as the start of a hold. It is not after `since`.
    pub began: Option<Timestamp>,
    /// The start of the newest occurrence. `None` until that is an incident.
    pub since: Option<Timestamp>,
    /// The end of the newest occurrence. `None` unless it is resolved.
    pub until: Option<Timestamp>,
    /// Set if it ended while the console had no live data: between this time and `until`.
    pub ended_after: Option<Timestamp>,
    /// The number of its newest incident. Muting that one mutes the problem.
    pub incident: Option<u64>,
    /// Whether this row is about an earlier incident, after which the problem came back.
    pub has_returned: bool,
    /// Its alerts are muted until this time.
    pub muted_until: Option<Timestamp>,
    /// When a user last acted on the znodes of its newest incident.
    pub acted_at: Option<Timestamp>,
    /// The limit that its newest incident has raised. `None` while the problem is open.
    pub lesson: Option<Lesson>,
}

/// Answer to `GET /clusters/C/problems`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemList {
    /// The number of open problems, regardless of the filters.
    pub open: u32,
    /// The number of matches, regardless of the limit.
    pub total: u32,
    /// Whether problems may be missing or outdated: the mirror is not live, or the moment was not recorded.
    pub incomplete: bool,
    pub caveats: Caveats,
    /// The open ones by harm, then the others, the most recent first.
    pub items: Vec<ProblemRow>,
}

/// Why a problem may be missing although the data is live. Both are false for the past and for a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Caveats {
    /// Whether the last query for watches has failed. Before the first one, whether a server refuses other queries.
    pub watches_unknown: bool,
    /// Whether the console has watched for less than the second value of `thresholds.held_s`.
    pub just_started: bool,
}

nothing_to_redact!(Caveats);

impl Caveats {
    /// The line that follows "No problems found".
    pub fn sentence(self) -> Option<&'static str> {
        Some(match (self.just_started, self.watches_unknown) {
            (false, false) => return None,
            (true, false) => {
                "The console has only just started, and some problems take minutes to show."
            }
            (false, true) => {
                "The servers have not listed their watches, so a stuck lock may be missed."
            }
            (true, true) => {
                "A stuck lock may be missed: the console has just started and sees no watches."
            }
        })
    }
}

/// The caveats of the newest revision.
#[derive(Debug, Clone, Copy)]
pub struct CaveatsQuery {
    /// The revision of a quiet cluster may be much older.
    pub now: Timestamp,
    /// Whether a server refuses four-letter words and has no AdminServer.
    pub needs_whitelist: bool,
}

/// Answer to `GET /clusters/C/problems/at?key=`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemDetail {
    pub problem: ProblemRow,
    /// Of its cause.
    pub explanation: Explanation,
    /// The newest first, at most 100.
    pub incidents: Vec<Incident>,
    /// What happened in the newest occurrence, the oldest first.
    pub steps: Vec<ProblemStep>,
}

/// A moment in the course of a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemStep {
    pub at: Timestamp,
    /// Set if it happened while the console had no live data: between this time and `at`.
    pub after: Option<Timestamp>,
    pub kind: StepKind,
    /// For people, such as `Force-released by ann`.
    pub label: String,
    /// The user's reason for an action, or else its details. For an attempt that failed, the cause.
    pub note: Option<String>,
}

/// The part that a step plays in a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StepKind {
    Began,
    Detected,
    /// An action that has changed znodes.
    Action,
    /// An action that failed, was denied, or whose outcome is not known.
    Attempt,
    /// An entry of the audit log that changes no znode, such as a mute.
    Administration,
    /// A blocker's znode was deleted, but not with this console.
    HolderLeft,
    /// A blocker's session expired.
    HolderExpired,
    Unwatched,
    EndedBySetting,
    Resolved,
}

impl ProblemKey {
    /// The key of the problem that a finding causes. A deadlock is identified by its locks, because its sessions change.
    pub fn of(finding: &Finding) -> Self {
        /// Keeps the key short enough for a URL.
        const MAX_LOCKS: usize = 8;

        Self(match &finding.about {
            FindingScope::Lock(path) => return Self::of_lock(path),
            FindingScope::Queue(path) => format!("queue:{path}"),
            FindingScope::Sessions(_) => {
                let locks = finding.deadlocked_locks().into_iter().take(MAX_LOCKS);
                let locks: Vec<&str> = locks.map(ZnodePath::as_str).collect();
                format!("deadlock:{}", locks.join(","))
            }
            // It outlasts a restart of its server, so the two are separate problems.
            FindingScope::Server(address) if finding.code() == FindingCode::DigestMismatch => {
                format!("{}:{address}", finding.code())
            }
            FindingScope::Server(address) => format!("server:{address}"),
            FindingScope::Directory(path) => format!("{}:{path}", finding.code()),
            FindingScope::Ensemble => match finding.statement.fact() {
                Some(FindingFact::ReceiverFailing(fact)) => {
                    format!("{}:{}", finding.code(), fact.host.text())
                }
                _ => finding.code().to_string(),
            },
        })
    }

    pub fn of_lock(path: &ZnodePath) -> Self {
        Self(format!("lock:{path}"))
    }

    /// Selects one incident, instead of the newest of a problem. `id` is its number.
    pub fn of_incident(id: impl fmt::Display) -> Self {
        Self(format!("incident:{id}"))
    }

    /// `None` unless it comes from [`Self::of_incident`].
    pub fn incident(&self) -> Option<u64> {
        self.0.strip_prefix("incident:")?.parse().ok()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ProblemKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl Finding {
    /// Whether it comes from asking the servers, and not from the znodes in the mirror.
    pub fn is_about_ensemble(&self) -> bool {
        matches!(self.profile().evidence, Evidence::Ensemble(_))
    }

    /// Whether it is about the console's own data folder or receivers, so that ZooKeeper is not to blame.
    pub fn is_about_console(&self) -> bool {
        matches!(
            self.code(),
            FindingCode::AuditLogUnwritable
                | FindingCode::LowDiskSpace
                | FindingCode::ReceiverFailing
                | FindingCode::RecordingFailed
        )
    }

    /// `None` unless it is about the length of a hold, and has its fact.
    pub fn long_hold(&self) -> Option<&LongHold> {
        match self.statement.fact()? {
            FindingFact::HeldLong(fact) => Some(&fact.hold),
            FindingFact::HeldLongOrElection(fact) => Some(&fact.hold),
            _ => None,
        }
    }

    /// The locks in the cycle of a deadlock, sorted. Empty for other findings.
    pub fn deadlocked_locks(&self) -> Vec<&ZnodePath> {
        let FindingScope::Sessions(sessions) = &self.about else {
            return Vec::new();
        };

        // The members end with one lock for each session.
        let mut locks: Vec<&ZnodePath> = self.members.iter().rev().take(sessions.len()).collect();
        locks.sort_unstable();
        locks.dedup();
        locks
    }

    /// The sessions of a deadlock. Empty for other findings. Redact the finding first.
    pub fn cycle(&self) -> Vec<CycleWait> {
        let Some(FindingFact::Deadlock(deadlock)) = self.statement.fact() else {
            return Vec::new();
        };

        let wait = |wait: &DeadlockWait| {
            Some(CycleWait {
                session: wait.client.session()?,
                name: wait.client.visible_name_or_address().map(str::to_owned),
                holds: wait.holds.path()?.clone(),
                waits_for: wait.waits_for.path()?.clone(),
            })
        };
        deadlock.cycle.iter().filter_map(wait).collect()
    }

    /// Whether its sentence says what to do, in place of the fix of its type. That depends on what a released holder has done since.
    pub fn has_own_advice(&self) -> bool {
        self.code() == FindingCode::ReleasedHolderAlive
    }

    /// Whether it is about a lock whose holders are known.
    pub fn has_holders(&self) -> bool {
        let is_doubted = self.profile().role == FindingRole::DoubtsHolders;
        matches!(self.about, FindingScope::Lock(_)) && !is_doubted
    }

    /// The symptom that makes the problem of this finding critical, or that says what a lost server means for the quorum.
    pub fn severity_reason<'a>(&self, symptoms: &'a [Self]) -> Option<&'a Self> {
        let tells_of_waits = |finding: &Self| {
            matches!(
                finding.profile().role,
                FindingRole::Deadlock | FindingRole::Hold | FindingRole::Wait
            )
        };

        symptoms.iter().find(|symptom| {
            let is_repetition = tells_of_waits(self) && tells_of_waits(symptom);
            symptom.profile().role == FindingRole::FollowsLostServer
                || symptom.severity == Severity::Critical && !is_repetition
        })
    }

    /// Its lock, or the locks of its deadlock.
    pub fn locks(&self) -> Vec<&ZnodePath> {
        match &self.about {
            FindingScope::Lock(path) => vec![path],
            _ => self.deadlocked_locks(),
        }
    }
}

impl Cause {
    pub const MAX_SYMPTOMS: usize = 20;
    pub const MAX_CLIENTS: usize = 100;

    /// A finding without symptoms, clients and fix.
    pub fn alone(finding: Finding) -> Self {
        Self {
            harm: Harm {
                level: HarmLevel::of(&finding),
                blocked: 0,
            },
            finding,
            symptoms: Vec::new(),
            clients: Vec::new(),
            fix: None,
            blockers: Vec::new(),
            item: None,
            possible_elections: Vec::new(),
            queue_state: None,
        }
    }

    pub fn key(&self) -> ProblemKey {
        ProblemKey::of(&self.finding)
    }

    /// The finding, then its symptoms.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        std::iter::once(&self.finding).chain(&self.symptoms)
    }

    /// The keys that its locks would have as problems of their own.
    pub fn absorbed_keys(&self) -> Vec<ProblemKey> {
        let own = self.key();
        let locks = self.findings().flat_map(Finding::locks);
        let keys = locks.map(ProblemKey::of_lock);
        keys.filter(|key| *key != own).collect()
    }
}

impl ProblemRow {
    /// The order of the list: the open ones by harm, then the others, the most recent first.
    pub fn order(&self, other: &Self) -> Ordering {
        let rank = |row: &Self| {
            (
                row.state.min(ProblemState::EndedBySetting),
                Reverse(row.until),
                Reverse(row.harm),
            )
        };
        (rank(self), &self.key).cmp(&(rank(other), &other.key))
    }

    /// The incident that it describes. `None` in the first seconds of a problem, and for an info.
    pub fn current_incident(&self) -> Option<u64> {
        self.since.and(self.incident)
    }

    /// Its age, or how long it lasted. If it began with a hold, it has the bound of that hold. `None` while its end is not confirmed.
    /// A resolved problem that lasted about as long as the hold in its summary has the length of that hold.
    pub fn duration(&self) -> Option<Elapsed> {
        let since = self.began?;
        let until = match self.state {
            ProblemState::Open => None,
            _ => Some(self.ended_after.or(self.until)?),
        };

        let holds = || {
            self.summary.phrases().filter_map(|phrase| match phrase {
                Phrase::TimeHeld(held) => Some(*held),
                _ => None,
            })
        };
        let hold_bound = holds()
            .find(|held| held.since == since)
            .map(|held| held.bound);

        let is_end_seen = self.ended_after.is_none()
            && !matches!(
                self.state,
                ProblemState::Unwatched | ProblemState::EndedBySetting
            );
        let bound = match hold_bound.unwrap_or(Bound::Exact) {
            bound if is_end_seen => bound,
            Bound::Exact | Bound::AtLeast => Bound::AtLeast,
            Bound::AtMost | Bound::About => Bound::About,
        };

        let own = Elapsed {
            since,
            until,
            bound,
        };
        let same_hold = holds().find(|held| is_end_seen && is_same_period(*held, own));
        Some(same_hold.unwrap_or(own))
    }

    /// Whether those of its clients that do not wait are the holders of its lock.
    pub fn has_holders(&self) -> bool {
        self.finding.has_holders()
    }

    /// What to call its waiters, or its other clients.
    pub fn client_heading(&self, is_waiter: bool) -> &'static str {
        let is_open = self.state == ProblemState::Open;

        match (is_waiter, is_open) {
            (true, true) => "Waiting",
            (true, false) => "Waited",
            (false, true) if self.has_holders() => "Held by",
            (false, false) if self.has_holders() => "Was held by",
            (false, _) => "Clients",
        }
    }
}

impl ProblemClient {
    /// Its name, or else its address, its session or the name of its znode.
    pub fn label(&self) -> String {
        let known = self.name.clone().or_else(|| self.address.clone());
        known.unwrap_or_else(|| match self.session {
            Some(session) => format!("Session {session}"),
            None => self.znode.name().to_owned(),
        })
    }

    fn redact_name(&mut self, reader: &dyn Reader) {
        self.name_sources
            .redact_name(&mut self.name, &self.znode, reader);

        let is_masked = !reader.can_see_data(&self.znode);
        self.location
            .take_if(|location| is_masked || !location.is_visible_to(reader));
    }

    /// Whether both are the same session, or else the same znode.
    pub fn is_same(&self, other: &Self) -> bool {
        self.session == other.session && (self.session.is_some() || self.znode == other.znode)
    }
}

impl Blocker {
    pub fn held_ms(&self) -> u64 {
        self.since.millis_until(self.until)
    }

    /// It is a bound unless the console saw both the start and the end.
    pub fn time_held(&self) -> Elapsed {
        let is_end_seen = !matches!(self.end, None | Some(HoldEnd::NotSeen));
        let bound = match self.start {
            HoldStart::Acquired if is_end_seen => Bound::Exact,
            HoldStart::Queued if is_end_seen => Bound::AtMost,
            HoldStart::Queued => Bound::About,
            HoldStart::Acquired | HoldStart::Found | HoldStart::Oldest => Bound::AtLeast,
        };

        Elapsed {
            since: self.since,
            until: Some(self.until),
            bound,
        }
    }

    /// Without its name and its location if they are masked. `None` if its znode or its item is hidden.
    pub fn redacted(mut self, reader: &dyn Reader) -> Option<Self> {
        self.client.redact_name(reader);
        (reader.can_see(&self.client.znode) && reader.can_see(&self.lock)).then_some(self)
    }

    /// Whether both are the same hold.
    pub fn is_same(&self, other: &Self) -> bool {
        self.czxid == other.czxid && self.client.znode == other.client.znode
    }
}

impl ProblemItem {
    pub const MAX_BYTES: usize = 1_024;

    /// Without its data if that is masked. `None` if it is hidden.
    pub fn redacted(mut self, reader: &dyn Reader) -> Option<Self> {
        if !reader.can_see_data(&self.znode) {
            self.data = None;
            self.truncated = false;
        }
        reader.can_see(&self.znode).then_some(self)
    }
}

/// Removes the holders at hidden znodes, and the names from masked ones.
impl Redact for Vec<Blocker> {
    fn redact(&mut self, reader: &dyn Reader) {
        let blockers = std::mem::take(self).into_iter();
        self.extend(blockers.filter_map(|blocker| blocker.redacted(reader)));
    }
}

/// Removes the clients at hidden znodes, and the names from masked ones.
impl Redact for Vec<ProblemClient> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.retain(|client| reader.can_see(&client.znode));

        for client in self {
            client.redact_name(reader);
        }
    }
}

/// Removes the causes at hidden znodes.
impl Redact for Vec<Cause> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.retain(|cause| cause.finding.is_visible_to(reader));

        let is_hidden = |target: &Target| !reader.can_see(&target.path);
        for cause in self {
            cause.finding.statement.redact(reader);
            cause.symptoms.redact(reader);
            cause.clients.redact(reader);
            cause.blockers.redact(reader);
            cause.item = cause.item.take().and_then(|item| item.redacted(reader));
            cause
                .fix
                .take_if(|fix| fix.target.as_ref().is_some_and(is_hidden));
        }
    }
}

/// A problem ends a few seconds after its hold, because the console must first see that it is gone.
fn is_same_period(hold: Elapsed, problem: Elapsed) -> bool {
    const TOLERANCE_MS: u64 = 5_000;

    let is_near = |first: Timestamp, second: Timestamp| first.0.abs_diff(second.0) <= TOLERANCE_MS;
    let ends = hold.until.zip(problem.until);
    is_near(hold.since, problem.since) && ends.is_some_and(|(hold, problem)| is_near(hold, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_has_the_length_of_its_hold_only_if_both_end() {
        let period = |until: Option<i64>| Elapsed {
            since: Timestamp(0),
            until: until.map(Timestamp),
            bound: Bound::Exact,
        };
        let hold = period(Some(360_000));

        assert!(is_same_period(hold, period(Some(363_000))));
        assert!(!is_same_period(hold, period(Some(420_000))));
        assert!(!is_same_period(hold, period(None)));
    }
}
