//! What users have told the console about a cluster: the settings of paths, the mutes and the receivers of alerts.

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::fact::limit::Limit;
use crate::tree::recipe::DeclaredKind;
use crate::{Declaration, Finding, FindingCode, Refusal, Severity, Timestamp, ZnodePath};

/// Answer to `GET /clusters/C/settings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Settings {
    /// In the order of the configuration.
    pub receivers: Vec<ListedReceiver>,
    /// `None` without a `[heartbeat]`.
    pub heartbeat: Option<ListedHeartbeat>,
    /// `None` without a `[group]`.
    pub group: Option<ListedGroup>,
    /// Sorted by path.
    pub paths: Vec<ListedSetting>,
    pub mutes: Vec<ListedMute>,
    pub defaults: DefaultLimits,
}

/// The `[heartbeat]` without its URL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedHeartbeat {
    pub host: String,
    /// The last call that was accepted since the console started.
    pub called_at: Option<Timestamp>,
    /// Set while no call has succeeded since one failed.
    pub failing_since: Option<Timestamp>,
    /// The HTTP status of the last failure. `None` if there was no answer.
    pub status: Option<u16>,
    /// Whether the console makes no calls, because it could not deliver an alert.
    pub is_withheld: bool,
}

/// The console's part in its `[group]`, for one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedGroup {
    pub name: String,
    pub role: GroupRole,
    /// Whether it has its znode. Without one, other consoles do not stand by for it.
    pub is_member: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum GroupRole {
    /// It has not read the group's znodes yet, and holds back its alerts for a few seconds.
    Starting,
    Sends,
    /// The console at this address sends.
    StandsBy {
        url: String,
    },
    /// It cannot read the group's znodes, so it sends.
    CannotTell,
}

/// An `[[alert]]` without its URL and its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedReceiver {
    pub host: String,
    /// `Webhook`, `Slack` or `Alertmanager`.
    pub format: String,
    pub min_severity: Severity,
    /// Empty for all.
    pub types: Vec<FindingCode>,
    /// Whether it gets only the alerts of some paths.
    pub has_path: bool,
    /// Their pattern, if the caller may see it.
    pub path: Option<String>,
    /// When it last accepted an alert or a test.
    pub delivered_at: Option<Timestamp>,
    /// The subject of that alert, if it is in this cluster.
    pub delivered: Option<NamedIncident>,
    /// Set while no delivery has succeeded since one failed.
    pub failing_since: Option<Timestamp>,
    /// The HTTP status of the last failure. `None` if there was no answer.
    pub status: Option<u16>,
    /// How many alerts of this cluster wait for it while it fails.
    pub undelivered: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NamedIncident {
    pub id: u64,
    /// Such as `Poison item`.
    pub name: String,
    /// Its lock, queue or directory.
    pub path: Option<ZnodePath>,
    pub severity: Severity,
    pub is_open: bool,
}

/// Answer to `POST /clusters/C/receivers/N/test`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReceiverTest {
    pub is_delivered: bool,
    /// The HTTP status of a refusal. `None` if there was no answer.
    pub status: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedSetting {
    pub setting: Declaration,
    /// Whether it is in the configuration file, and cannot be changed in the console.
    pub is_configured: bool,
    /// Of its last change in the console, if that is known.
    pub author: Option<Author>,
    pub now: PathActivity,
}

impl ListedSetting {
    /// Says so if the stated kind has no effect, because a known library or application shows another one.
    pub fn contradiction(&self) -> Option<&'static str> {
        let stated = self
            .setting
            .kind
            .filter(|_| self.setting.members.is_none())?;
        let seen = self
            .now
            .kind
            .filter(|seen| self.now.matches > 0 && *seen != stated)?;

        Some(match seen {
            DeclaredKind::Queue => "Still a queue, by its recipe or another setting",
            DeclaredKind::Election => "Still an election, by its recipe or another setting",
            _ => "Still a lock, by its recipe or another setting",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Author {
    pub user: String,
    pub at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedMute {
    /// The newest of its problem.
    pub incident: NamedIncident,
    pub until: Timestamp,
    /// `None` if the audit log no longer has it.
    pub author: Option<Author>,
}

/// The seconds until a warning at a path without a past, from `[thresholds]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DefaultLimits {
    /// While a client waits. No learned limit is lower.
    pub hold_s: u64,
    pub claim_s: u64,
    pub pause_s: u64,
}

/// What the console has seen at the locks and queues that a path or a pattern matches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PathActivity {
    /// How many it lists now.
    pub matches: u32,
    /// `mutex`, `election` or `queue`: that of the first, or of one that it remembers.
    pub kind: Option<DeclaredKind>,
    /// Whether it names exactly one lock, one queue or one family of locks.
    pub is_one_subject: bool,
    /// The pattern of the family to which a single lock belongs.
    pub family: Option<ZnodePath>,
    /// One for each limit that would have an effect.
    pub seen: Vec<SeenValue>,
}

/// In seconds, rounded up, in items for the depth, or in percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SeenValue {
    pub limit: Limit,
    /// The highest at this moment.
    pub present: Option<u32>,
    /// The highest that has ended, as far as the console remembers it. It remembers no depths and waits.
    pub earlier: Option<u32>,
}

/// Answer to `GET /clusters/C/settings/at?path=`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PathSetting {
    /// The saved setting with exactly this path that a save by the caller would replace.
    pub saved: Option<Declaration>,
    /// The settings of the configuration file that match. Their fields win.
    pub configured: Vec<Declaration>,
    pub activity: PathActivity,
    /// The resolved incidents that a limit has decided, the newest first.
    pub incidents: Vec<PastIncident>,
    /// Whether the caller may change more than times, the depth and the note.
    pub may_declare: bool,
    /// Why the caller may change nothing here.
    pub refusal: Option<Refusal>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PastIncident {
    pub limit: Limit,
    /// Its longest hold, claim or pause.
    pub lasted_ms: u64,
}

/// The activity at a path or a pattern.
#[derive(Debug, Clone, Copy)]
pub struct ActivityQuery<'a> {
    pub pattern: &'a crate::PathPattern,
    /// The revision of a quiet cluster may be much older.
    pub now: Timestamp,
}

// They are made from restricted revisions and redacted incidents.
already_restricted!(Settings, PathSetting, PathActivity);

/// A statement about a path, in three parts so that its value can be emphasised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clause {
    pub before: &'static str,
    pub value: String,
    pub after: &'static str,
}

impl Declaration {
    /// What it says, apart from its note.
    pub fn clauses(&self) -> Vec<Clause> {
        let clause = |before, value: &str, after| Clause {
            before,
            value: value.to_owned(),
            after,
        };
        let of_limit = |limit: Limit| {
            let value = limit.format(self.limit(limit)?);
            Some(match limit {
                Limit::Hold => clause("Holds of up to ", &value, " are normal"),
                Limit::GiveUps => clause("Up to ", &value, " of the attempts may give up"),
                Limit::Claim => clause("An item may take ", &value, ""),
                Limit::Pause => clause("Pauses of up to ", &value, " are normal"),
                Limit::Depth => clause("Warn above ", &value, ""),
                Limit::Wait => clause("Warn after a wait of ", &value, ""),
            })
        };

        let mut clauses = Vec::from_iter(self.kind.map(|kind| clause("Is ", kind.phrase(), "")));
        clauses.extend(Limit::ALL.into_iter().filter_map(of_limit));
        clauses.extend(
            self.claims
                .iter()
                .map(|claims| clause("Claims are in ", claims, "")),
        );
        clauses.extend((!self.actions).then(|| clause("Actions are ", "disabled", "")));
        clauses.extend(self.runbook.iter().map(|_| clause("Has a ", "runbook", "")));
        clauses
    }
}

impl PathActivity {
    pub fn seen(&self, limit: Limit) -> Option<SeenValue> {
        self.seen.iter().copied().find(|seen| seen.limit == limit)
    }
}

impl Finding {
    /// The limit with which a user can call it normal.
    pub fn limit(&self) -> Option<Limit> {
        match self.code() {
            FindingCode::HeldLong | FindingCode::HeldLongOrElection => Some(Limit::Hold),
            FindingCode::Overloaded => Some(Limit::GiveUps),
            FindingCode::TakenLong => Some(Limit::Claim),
            FindingCode::NoConsumer | FindingCode::StuckHead => Some(Limit::Pause),
            FindingCode::QueueTooDeep => Some(Limit::Depth),
            FindingCode::ItemWaitsLong => Some(Limit::Wait),
            _ => None,
        }
    }
}
