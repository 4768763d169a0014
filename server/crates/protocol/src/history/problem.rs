//! Problems, which are what the console reports to operators.
//!
//! A [`Finding`] is one detected fault, such as a long hold. A [`Cause`] groups a finding with the
//! findings that follow from it, its *symptoms*, at one moment. A [`ProblemRow`] follows a cause
//! over time, and each occurrence that lasts long enough is an [`Incident`].

use std::cmp::{Ordering, Reverse};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::action::job::{JobAction, JobRequest, QueueFilter, Selection};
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

/// A key that stays the same each time a problem comes back. Treat it as opaque text; it may
/// contain paths.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemKey(pub String);

/// The causes of a revision, the worst first.
#[derive(Debug, Clone, Copy)]
pub struct CausesQuery;

/// A problem at one moment: a finding, and the findings that follow from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// The finding that causes the problem. Its severity is the highest among the cause and its
    /// symptoms.
    pub finding: Finding,
    /// The findings that follow from the cause, the worst first, at most [`Cause::MAX_SYMPTOMS`].
    pub symptoms: Vec<Finding>,
    pub harm: Harm,
    /// The clients involved, at most [`Cause::MAX_CLIENTS`]. Clients that cause the problem come
    /// first.
    pub clients: Vec<ProblemClient>,
    pub fix: Option<Fix>,
    /// The affected locks that may be elections. Marking one as an election ends the problem.
    pub possible_elections: Vec<ZnodePath>,
    /// The state of its queue, while the problem is open.
    pub queue_state: Option<QueueState>,
    /// The holders that block waiters, one for each lock. For a queue, these are the consumers of
    /// the stuck items.
    pub blockers: Vec<Blocker>,
    /// The poison item, if one causes the problem.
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
    /// What happened at the time `since`.
    pub start: HoldStart,
    /// When the console last saw the blocker hold the lock.
    pub until: Timestamp,
    /// How the hold ended. `None` while the blocker still holds the lock.
    pub end: Option<HoldEnd>,
    /// The highest number of clients that were blocked at once. 0 if the number would include
    /// hidden clients.
    pub blocked: u32,
}

/// How a hold ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldEnd {
    /// The console did not see the end: the hold outlasted the problem, or ended while the console
    /// had no live data.
    NotSeen,
    /// The holder's znode was deleted, but not by an action that this console has seen.
    Left,
    /// The holder's session expired, so the holder may have gone on working without the lock.
    Expired,
    /// A user of this console deleted its znode.
    Released {
        /// The user who released the lock. `null` for a local user while authentication is off.
        user: Option<String>,
    },
    /// A user of another console deleted its znode.
    ReleasedElsewhere,
}

/// The item of a queue that causes a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemItem {
    /// The most recent znode of the item.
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
    /// The znode that identifies the client.
    pub znode: ZnodePath,
    /// The client's session. `None` if the znode is persistent, or its owner is unknown.
    pub session: Option<SessionId>,
    /// The client's name, from this znode or from other znodes of its session. `None` if they
    /// contain no name, or are masked.
    pub name: Option<String>,
    #[serde(default)]
    pub name_sources: NameSources,
    /// The client's address as `HOST:PORT`, if a server reported it.
    pub address: Option<String>,
    /// The client's pod or host, if a look-up has found one. Both are removed from the location if
    /// later evidence contradicts them.
    pub location: Option<Box<Location>>,
    /// Whether the client is merely waiting. False for holders, consumers and the sessions of a
    /// deadlock.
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

/// The action that would end a problem. The action is possible, but the caller may lack the
/// permission for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Fix {
    pub kind: FixKind,
    /// The lock or queue.
    pub path: ZnodePath,
    /// The holder, the blocking znode or the item. `None` for `dismiss` and `park`.
    pub target: Option<Target>,
    /// Whether `give_back` needs `force`, because the consumer may still be working.
    #[serde(default)]
    pub force: bool,
    /// For `park`, the number of items to move.
    #[serde(default)]
    pub count: Option<u32>,
}

impl Fix {
    /// The action that the console has checked. `None` for `dismiss`, which changes nothing in
    /// ZooKeeper, and for `park`, which is a [job](Self::job).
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
            FixKind::Dismiss | FixKind::Park => return None,
        })
    }

    /// The job that parks the newest items. `None` for the other kinds.
    pub fn job(&self) -> Option<JobRequest> {
        let newest = QueueFilter {
            queue: self.path.clone(),
            newest: Some(self.count?),
            ..QueueFilter::default()
        };
        Some(JobRequest::new(
            JobAction::DeadLetter {},
            Selection::Queue(newest),
        ))
    }
}

/// Body of `POST /clusters/C/problems/dismiss`. It dismisses the warning that a force-released
/// holder may still be running (`released_holder_alive`), for all such holders of a lock.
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
    /// The problem is not detected now, but nothing has shown yet that it is over. For example, the
    /// lock's next hold may be too long as well, the console has just started, or the application
    /// has stopped without recovering.
    Unconfirmed,
    /// The console can no longer observe the problem, so it may still exist.
    Unwatched,
    /// A setting ended the problem, by declaring the behaviour normal or the path to be of another
    /// kind. The console has not seen a recovery.
    EndedBySetting,
    /// An operator dismissed the problem. The console has not seen a recovery.
    Dismissed,
    Resolved,
}

/// Explains [`ProblemState::EndedBySetting`].
pub const ENDED_BY_SETTING: &str =
    "A changed setting ended this problem. That does not mean that it has recovered.";

/// Explains [`ProblemState::Dismissed`].
pub const DISMISSED: &str =
    "An operator dismissed this problem. That does not mean that it has recovered.";

/// A cause with all its incidents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemRow {
    pub key: ProblemKey,
    pub state: ProblemState,
    /// The title for display, such as `Poison item: /jobs/mail`.
    pub title: String,
    /// A description for display. It states the current facts while the problem is open, and is in
    /// the past tense afterwards.
    pub sentence: String,
    /// A headline and a short sentence for display.
    pub summary: Summary,
    /// A full account of a long hold that has ended, shown as the headline of the problem's page.
    /// Empty for other problems.
    pub recap: Vec<Phrase>,
    /// The display name of the client, item or server that causes the problem. `None` if the
    /// evidence names none.
    pub blocker: Option<String>,
    /// The client that `blocker` names, if it is one holder, contender or consumer.
    pub blocking_client: Option<ProblemClient>,
    /// The first eight sessions of a deadlock, even after the deadlock has ended. Empty for other
    /// problems.
    pub cycle: Vec<CycleWait>,
    /// The finding that causes the problem, with the severity of the whole problem. The finding's
    /// own sentence is outdated unless the problem is open.
    pub finding: Finding,
    /// The findings that follow from the cause. Empty unless it is open.
    pub symptoms: Vec<Finding>,
    /// The harm that the problem does. If the problem is not open, this is the worst harm of its
    /// newest incident.
    pub harm: Harm,
    /// The clients involved: at most 20 in a list, and 100 for a single problem. Clients that cause
    /// the problem come first.
    pub clients: Vec<ProblemClient>,
    /// The holders that blocked clients in the newest occurrence and no longer do, the longest hold
    /// first.
    pub blockers: Vec<Blocker>,
    /// The poison item, if one causes the problem. Always `None` in a list.
    pub item: Option<ProblemItem>,
    /// The action that would end the problem. `None` unless the problem is open.
    pub fix: Option<Fix>,
    /// Whether the lock was recognised only by the behaviour of its clients.
    pub is_guess: bool,
    /// The affected locks that may be elections. Declaring one with `kind = "election"` ends the
    /// problem. Empty unless the problem is open.
    pub possible_elections: Vec<ZnodePath>,
    /// The state of its queue, while the problem is open.
    pub queue_state: Option<QueueState>,
    /// How often the problem has occurred, including the current occurrence.
    pub count: u32,
    /// The start of its oldest incident. `None` if it has none yet.
    pub first_since: Option<Timestamp>,
    /// When the fault of the newest occurrence began, judging by the evidence, such as the start of
    /// a hold. It is never later than `since`.
    pub began: Option<Timestamp>,
    /// When the console detected the newest occurrence. `None` until the occurrence has lasted long
    /// enough to become an incident.
    pub since: Option<Timestamp>,
    /// The end of the newest occurrence. `None` unless it is resolved.
    pub until: Option<Timestamp>,
    /// Set if the problem ended while the console had no live data. The true end then lies between
    /// this time and `until`.
    pub ended_after: Option<Timestamp>,
    /// The number of the problem's newest incident. Muting that incident mutes the problem.
    pub incident: Option<u64>,
    /// Whether this row is about an earlier incident, after which the problem came back.
    pub has_returned: bool,
    /// The time until which the problem's alerts are muted.
    pub muted_until: Option<Timestamp>,
    /// Whether an operator can dismiss the newest incident, because it may never end by itself.
    pub can_dismiss: bool,
    /// When a user last acted on the znodes of its newest incident.
    pub acted_at: Option<Timestamp>,
    /// Set if the console has concluded from the newest incident that such long durations are
    /// normal here, and raises the time limit for a warning. `None` while the problem is open.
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
    /// Whether problems may be missing or outdated: the mirror is not live, or the moment was not
    /// recorded.
    pub incomplete: bool,
    pub caveats: Caveats,
    /// The open problems, the most harmful first, followed by the other problems, the most recent
    /// first.
    pub items: Vec<ProblemRow>,
}

/// Reasons why a problem may go undetected although the data is live. Both flags are false for the
/// past and for a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Caveats {
    /// Whether the console has failed to get the servers' lists of watches. Before the first
    /// attempt, this is true if a server refuses other queries, because it is then likely to refuse
    /// this one too.
    pub watches_unknown: bool,
    /// Whether the console has watched the cluster too briefly to detect slow problems, that is,
    /// for less than the second value of `thresholds.held_s`.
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
    /// The current time. The time of the revision is no substitute, because in a quiet cluster it
    /// may be much older.
    pub now: Timestamp,
    /// Whether a server refuses four-letter words and has no AdminServer.
    pub needs_whitelist: bool,
}

/// Answer to `GET /clusters/C/problems/at?key=`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemDetail {
    pub problem: ProblemRow,
    /// The explanation of the problem's cause.
    pub explanation: Explanation,
    /// The incidents of the problem, the newest first, at most 100.
    pub incidents: Vec<Incident>,
    /// What happened in the newest occurrence, the oldest first.
    pub steps: Vec<ProblemStep>,
}

/// A moment in the course of a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProblemStep {
    pub at: Timestamp,
    /// Set if the step happened while the console had no live data. It then happened between this
    /// time and `at`.
    pub after: Option<Timestamp>,
    pub kind: StepKind,
    /// The text for display, such as `Force-released by ann`.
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
    Dismissed,
    Resolved,
}

impl ProblemKey {
    /// The key of the problem that a finding causes. A deadlock is identified by its locks, because
    /// its sessions change.
    pub fn of(finding: &Finding) -> Self {
        /// The maximum number of locks in the key of a deadlock, so that the key stays short enough
        /// for a URL.
        const MAX_LOCKS: usize = 8;

        Self(match &finding.about {
            FindingScope::Lock(path) => return Self::of_lock(path),
            FindingScope::Queue(path) => format!("queue:{path}"),
            FindingScope::Sessions(_) => {
                let locks = finding.deadlocked_locks().into_iter().take(MAX_LOCKS);
                let locks: Vec<&str> = locks.map(ZnodePath::as_str).collect();
                format!("deadlock:{}", locks.join(","))
            }
            // A digest mismatch survives a restart of the server, so it is a separate problem from
            // the server's outage.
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

    /// Returns the key that selects the incident with the number `id`, instead of a problem's
    /// newest incident.
    pub fn of_incident(id: impl fmt::Display) -> Self {
        Self(format!("incident:{id}"))
    }

    /// Returns the incident number of a key from [`Self::of_incident`], or `None` for any other
    /// key.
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
    /// Returns whether the finding comes from querying the servers, and not from the znodes in the
    /// mirror.
    pub fn is_about_ensemble(&self) -> bool {
        matches!(self.profile().evidence, Evidence::Ensemble(_))
    }

    /// Returns whether the finding is about the console's own data folder or receivers, and not
    /// about ZooKeeper.
    pub fn is_about_console(&self) -> bool {
        matches!(
            self.code(),
            FindingCode::AuditLogUnwritable
                | FindingCode::LowDiskSpace
                | FindingCode::ReceiverFailing
                | FindingCode::RecordingFailed
        )
    }

    /// Returns the facts of a long hold, or `None` if the finding is about something else or does
    /// not carry its facts.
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

        // The last entries of `members` are the locks of the cycle, one for each session.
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

    /// Returns whether the finding's sentence has its own advice, which replaces the standard fix
    /// of its type. The advice for a released holder depends on what the holder has done since,
    /// and that for a long list of children on the clients that read it.
    pub fn has_own_advice(&self) -> bool {
        matches!(
            self.code(),
            FindingCode::ListSize | FindingCode::ReleasedHolderAlive
        )
    }

    /// Returns whether the finding is about a lock whose holders can be named. That is not so if
    /// the finding itself says that the apparent holders may not be the real ones.
    pub fn has_holders(&self) -> bool {
        let is_doubted = self.profile().role == FindingRole::DoubtsHolders;
        matches!(self.about, FindingScope::Lock(_)) && !is_doubted
    }

    /// Returns the symptom that explains why the problem is as severe as it is. That is the first
    /// symptom that is critical, or that states the effect of a lost server, for example on the
    /// quorum.
    ///
    /// A critical symptom is skipped if both it and this finding are about clients that wait for a
    /// lock, because it would only repeat the finding.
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

    /// Returns the lock that the finding is about, or all locks of a deadlock.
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

    /// Returns the keys of the problems that this cause replaces. A lock that is affected by this
    /// cause, such as a lock in a deadlock, is not reported as a problem of its own, although it
    /// may have been reported earlier under one of these keys.
    pub fn absorbed_keys(&self) -> Vec<ProblemKey> {
        let own = self.key();
        let locks = self.findings().flat_map(Finding::locks);
        let keys = locks.map(ProblemKey::of_lock);
        keys.filter(|key| *key != own).collect()
    }
}

impl ProblemRow {
    /// Compares two rows for the list: open problems come first, by harm, followed by the others,
    /// the most recent first.
    pub fn order(&self, other: &Self) -> Ordering {
        let rank = |row: &Self| {
            (
                // `min` gives resolved problems the same rank as those that a user ended, so
                // they are sorted together by their end.
                row.state.min(ProblemState::EndedBySetting),
                Reverse(row.until),
                Reverse(row.harm),
            )
        };
        (rank(self), &self.key).cmp(&(rank(other), &other.key))
    }

    /// Returns the incident that this row describes. Returns `None` in the first seconds of a
    /// problem, and for the severity `info`.
    pub fn current_incident(&self) -> Option<u64> {
        self.since.and(self.incident)
    }

    /// Returns how long the problem has lasted, or `None` if its start is unknown or its end is
    /// unconfirmed.
    ///
    /// The duration runs from `began` to the end of the problem. If a hold began at the same time,
    /// the duration is only as exact as the duration of that hold. If the console did not see the
    /// end, the duration is not exact either.
    ///
    /// If the problem's summary mentions a hold that covers about the same period, the duration of
    /// that hold is returned instead, so that a page does not show two slightly different
    /// durations.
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
                ProblemState::Unwatched | ProblemState::EndedBySetting | ProblemState::Dismissed
            );
        // If the end was not seen, the problem may have lasted longer than measured. An exact
        // duration then becomes a lower bound, and an upper bound becomes a mere approximation.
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

    /// Returns whether the problem's non-waiting clients are the holders of its lock.
    pub fn has_holders(&self) -> bool {
        self.finding.has_holders()
    }

    /// Returns the heading for the problem's waiters, or for its other clients.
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
    /// Returns the client's name, or else its address, its session or the name of its znode.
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

    /// Returns whether both are the same client, judged by the session, or else by the znode.
    pub fn is_same(&self, other: &Self) -> bool {
        self.session == other.session && (self.session.is_some() || self.znode == other.znode)
    }
}

impl Blocker {
    pub fn held_ms(&self) -> u64 {
        self.since.millis_until(self.until)
    }

    /// Returns the duration of the hold. It is exact only if the console saw both the start and the
    /// end. If only the time of queueing is known, the real hold may be shorter. If the console
    /// noticed the hold late or missed its end, the real hold may be longer.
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

    /// Removes the blocker's name and location if they are masked. Returns `None` if its znode or
    /// its item is hidden.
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

    /// Removes the item's data if it is masked. Returns `None` if the item is hidden.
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

/// Returns whether a hold and a problem cover about the same period. A problem ends a few seconds
/// after its hold, because the console must first see that the hold is gone.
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
