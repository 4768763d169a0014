//! What users have told the console about a cluster: the settings of paths, the mutes and the
//! receivers of alerts.

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::fact::limit::Limit;
use crate::tree::recipe::DeclaredKind;
use crate::{Declaration, Finding, FindingCode, Refusal, Severity, Timestamp, ZnodePath};

/// Answer to `GET /clusters/C/settings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Settings {
    /// The receivers of alerts, in the order of the configuration.
    pub receivers: Vec<ListedReceiver>,
    /// The state of the heartbeat. `None` if the configuration has no `[heartbeat]`.
    pub heartbeat: Option<ListedHeartbeat>,
    /// The console's role in its group. `None` if the configuration has no `[group]`.
    pub group: Option<ListedGroup>,
    /// The settings of paths, sorted by path.
    pub paths: Vec<ListedSetting>,
    pub mutes: Vec<ListedMute>,
    pub defaults: DefaultLimits,
}

/// The `[heartbeat]` without its URL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedHeartbeat {
    pub host: String,
    /// When a heartbeat call last succeeded. `None` if none has succeeded since the console
    /// started.
    pub called_at: Option<Timestamp>,
    /// When the calls began to fail. The next successful call clears it.
    pub failing_since: Option<Timestamp>,
    /// The HTTP status of the last failure. `None` if there was no answer. A success status means
    /// that the service has not counted the call, for example because it has no such check.
    pub status: Option<u16>,
    /// Whether the console has suspended its heartbeat calls because it could not deliver an alert.
    pub is_withheld: bool,
    /// The reason for `is_withheld`.
    pub obstacle: Option<AlertObstacle>,
}

/// Why the console could not alert anyone about a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AlertObstacle {
    DetectionHangs,
    ReceiverFailing,
    Blind,
}

impl AlertObstacle {
    pub fn sentence(self) -> &'static str {
        match self {
            Self::DetectionHangs => "The detection of problems hangs.",
            Self::ReceiverFailing => "A receiver is failing, and no other one gets that alert.",
            Self::Blind => "A cluster has no live data, and no working receiver gets that alert.",
        }
    }
}

/// The console's role for one cluster in its `[group]`: a set of consoles that agree on which of
/// them sends the alerts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedGroup {
    pub name: String,
    pub role: GroupRole,
    /// Whether this console has its znode in the group. Without that znode, other consoles do not
    /// leave the alerts to this console.
    pub is_member: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum GroupRole {
    /// The console has not read the group's znodes yet, and holds back its alerts for a few
    /// seconds.
    Starting,
    Sends,
    /// This console stands by, and the console at the given address sends the alerts.
    StandsBy {
        url: String,
    },
    /// The console cannot read the group's znodes, so it sends the alerts itself.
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
    /// The types of findings that the receiver gets. An empty list means all types.
    pub types: Vec<FindingCode>,
    /// Whether the receiver gets alerts only for some paths.
    pub has_path: bool,
    /// The pattern of the paths for which the receiver gets alerts, if the caller may see it.
    pub path: Option<String>,
    /// When the receiver last accepted an alert or a test.
    pub delivered_at: Option<Timestamp>,
    /// The incident of the last delivered alert, if it belongs to this cluster.
    pub delivered: Option<NamedIncident>,
    /// When deliveries began to fail. The next successful delivery clears it.
    pub failing_since: Option<Timestamp>,
    /// The HTTP status of the last failure. `None` if there was no answer.
    pub status: Option<u16>,
    /// The number of this cluster's alerts that wait for delivery while the receiver is failing.
    pub undelivered: u32,
    /// The latest messages about this cluster's incidents that the console has given up, the newest
    /// first.
    pub dropped: Vec<DroppedAlert>,
}

/// An opening, escalation or ending that will never reach its receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DroppedAlert {
    pub at: Timestamp,
    pub incident: NamedIncident,
    /// The HTTP status with which the receiver refused the message. `None` if too many messages
    /// were waiting.
    pub status: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NamedIncident {
    pub id: u64,
    /// The name of the type of problem, such as `Poison item`.
    pub name: String,
    /// The lock, queue or directory that the incident is about.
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
    /// Whether the setting comes from the configuration file, and therefore cannot be changed in
    /// the console.
    pub is_configured: bool,
    /// Who last changed the setting in the console, if that is known.
    pub author: Option<Author>,
    pub now: PathActivity,
}

impl ListedSetting {
    /// Returns a notice if the declared kind has no effect, because the path's recipe or another
    /// setting gives it a different kind.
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
    /// The newest incident of the muted problem.
    pub incident: NamedIncident,
    pub until: Timestamp,
    /// Who muted the problem. `None` if the audit log no longer has that entry.
    pub author: Option<Author>,
}

/// The default warning limits from `[thresholds]`, in seconds. They apply to paths without a
/// history to learn from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DefaultLimits {
    /// The limit for a hold while another client waits. A limit that the console learns from a
    /// lock's past holds is never lower than this.
    pub hold_s: u64,
    pub claim_s: u64,
    pub pause_s: u64,
}

/// What the console has seen at the locks and queues that a path or a pattern matches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PathActivity {
    /// The number of locks and queues that currently match.
    pub matches: u32,
    /// The kind of the first match, or of an earlier match that the console remembers: `mutex`,
    /// `election` or `queue`.
    pub kind: Option<DeclaredKind>,
    /// Whether the path names exactly one lock, one queue or one family of locks.
    pub is_one_subject: bool,
    /// The pattern of the family to which a single lock belongs.
    pub family: Option<ZnodePath>,
    /// The observed values, one entry for each limit that would have an effect at this path.
    pub seen: Vec<SeenValue>,
}

/// The observed values that a limit would apply to. Durations are in seconds, rounded up; the depth
/// is in items, and shares are in percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SeenValue {
    pub limit: Limit,
    /// The highest current value.
    pub present: Option<u32>,
    /// The highest earlier value that the console remembers. Earlier depths and waits are not
    /// remembered.
    pub earlier: Option<u32>,
}

/// Answer to `GET /clusters/C/settings/at?path=`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PathSetting {
    /// The saved setting that has exactly this path, and that the caller would overwrite by saving.
    pub saved: Option<Declaration>,
    /// The value for `if_version` that lets a write succeed only while `saved` is unchanged.
    pub version: String,
    /// The matching settings from the configuration file. Their fields take precedence over saved
    /// settings.
    pub configured: Vec<Declaration>,
    pub activity: PathActivity,
    /// The resolved incidents that were raised because a limit was exceeded, the newest first.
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
    /// The duration of the incident's longest hold, claim or pause.
    pub lasted_ms: u64,
}

/// The activity at a path or a pattern.
#[derive(Debug, Clone, Copy)]
pub struct ActivityQuery<'a> {
    pub pattern: &'a crate::PathPattern,
    /// The current time. The time of the revision is no substitute, because in a quiet cluster it
    /// may be much older.
    pub now: Timestamp,
}

// These answers need no further redaction. They are built from redacted incidents, and from
// revisions from which hidden znodes and masked data were already removed.
already_restricted!(Settings, PathSetting, PathActivity);

/// A statement about a path, in three parts so that its value can be emphasised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clause {
    pub before: &'static str,
    pub value: String,
    pub after: &'static str,
}

impl Declaration {
    /// Returns one clause for each statement that the setting makes, except for its note.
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
        if !self.fields.is_empty() {
            let fields = self.fields.join(", ");
            clauses.push(clause("Items are grouped by ", &fields, ""));
        }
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
    /// Returns the limit that a user can raise to make this finding count as normal.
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
