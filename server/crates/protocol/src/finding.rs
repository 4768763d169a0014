//! Problems of locks, queues, directories, applications and servers.
//!
//! Each finding is one struct with its evidence, in the module of its topic. Its `impl FindingType`
//! has its rank and all its texts.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::fact::Statement;
use crate::finding::summary::Summary;
use crate::{SessionId, TeamNote, Timestamp, ZnodePath};

pub mod application_members;
pub mod application_work;
pub mod console;
pub mod deadlocks;
pub mod diagnosis;
pub mod directories;
pub mod ensemble;
pub mod holders;
pub mod holds;
pub mod items;
pub mod leases;
pub mod load;
pub mod overload;
pub mod queues;
pub mod summary;
pub mod watches;

mod definition;
#[cfg(test)]
pub(crate) mod examples;
mod harm;
mod list;
mod period;
mod profile;

pub use definition::Names;
use definition::Tense;
pub use harm::{Harm, HarmLevel};
pub use list::{FindingCode, FindingFact};
pub use period::Period;
pub use profile::{CheckTopic, Evidence, Figure, FindingRole, FixKind, Profile, Threshold};

/// A problem that the console has detected. In JSON the fields of its statement are at the top
/// level.
///
/// It does not implement [`Redact`], because it may be hidden as a whole. Redact a list, or call
/// [`redacted`](Self::redacted).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Finding {
    pub statement: Statement<FindingFact>,
    pub severity: Severity,
    pub about: FindingScope,
    /// The znodes that are the evidence, at most a few.
    pub members: Vec<ZnodePath>,
    /// The team's note, taken from the first declaration that has a note for any of the finding's
    /// [paths](Self::paths).
    pub note: Option<Box<TeamNote>>,
}

/// A problem that the console has detected.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Finding"))]
struct FlatFinding {
    #[serde(flatten)]
    statement: Statement<FindingFact>,
    severity: Severity,
    about: FindingScope,
    /// The znodes that are the evidence, at most a few.
    members: Vec<ZnodePath>,
    /// The note and the runbook that are declared for the affected znodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<Box<TeamNote>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FindingScope {
    Lock(ZnodePath),
    Queue(ZnodePath),
    /// A directory that is neither a lock nor a queue.
    Directory(ZnodePath),
    /// Sessions that wait for each other.
    Sessions(Vec<SessionId>),
    /// All ZooKeeper servers together.
    Ensemble,
    /// One ZooKeeper server, by its address.
    Server(String),
}

/// The number of findings of one code.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FindingCount {
    pub code: FindingCode,
    /// The highest severity among the counted findings.
    pub severity: Severity,
    pub count: u32,
}

/// The human-readable documentation of a finding's code. Configuration keys in the texts are
/// enclosed in backticks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    /// When the finding is reported, and what follows from it.
    pub meaning: String,
    /// What an operator should do, the safest way first.
    pub fix: String,
}

impl Finding {
    #[cfg(feature = "facts")]
    pub fn new(
        fact: impl Into<FindingFact>,
        severity: Severity,
        about: FindingScope,
        members: Vec<ZnodePath>,
    ) -> Self {
        Self {
            statement: Statement::from(fact.into()),
            severity,
            about,
            members,
            note: None,
        }
    }

    pub fn code(&self) -> FindingCode {
        self.statement.code()
    }

    pub fn profile(&self) -> Profile {
        self.code().profile()
    }

    /// Returns the documentation of the finding's code. If the console would refuse the action that
    /// the usual fix names, the fix says what to do instead.
    pub fn explanation(&self) -> Explanation {
        let is_immovable = match self.statement.fact() {
            Some(FindingFact::ConsumerDisconnected(fact)) => fact.claim.is_immovable,
            Some(FindingFact::PoisonLoop(fact)) => fact.is_immovable,
            Some(FindingFact::StuckHead(fact)) => fact.is_immovable,
            Some(FindingFact::TakenLong(fact)) => fact.claim.is_immovable,
            _ => false,
        };

        let mut explanation = self.code().explanation();
        if is_immovable {
            items::IMMOVABLE_ADVICE.clone_into(&mut explanation.fix);
        }
        explanation
    }

    /// Returns whether the finding says that a queue's consumers may be unable to list its items.
    pub fn blocks_consumers(&self) -> bool {
        matches!(self.statement.fact(), Some(FindingFact::ListSize(list)) if list.blocks_consumers())
    }

    /// Returns the current facts in at most 25 words, without advice. Redact the finding before you
    /// call this or any other method that returns its text.
    pub fn summary(&self) -> Summary {
        let summary = self
            .statement
            .fact()
            .map(|fact| fact.summary(Tense::Present));
        summary.unwrap_or_else(|| self.statement.to_string().into())
    }

    /// Returns the finding's sentence for a text without a running clock, such as an alert. The
    /// sentence gives the length of a hold at `now` instead of its start time.
    pub fn sentence_at(&self, now: Timestamp) -> String {
        match self.profile().role {
            FindingRole::Hold => self.summary().text(now),
            _ => self.statement.to_string(),
        }
    }

    /// Returns what happened, in the past tense. If the finding has lost its fact, the text
    /// contains only the name of the problem.
    pub fn past_sentence(&self) -> String {
        let sentence = self.statement.fact().and_then(FindingFact::past_sentence);
        // A summary in the past tense has no running clock, so any time will do.
        sentence.unwrap_or_else(|| self.past_summary().text(Timestamp(0)))
    }

    /// What happened, in at most 25 words.
    pub fn past_summary(&self) -> Summary {
        let Some(fact) = self.statement.fact() else {
            let name = self.code().names().singular;
            return format!("Zooscope reported a problem: {name}.").into();
        };
        fact.summary(Tense::Past)
    }

    /// Returns the name of the client, item or server that causes the problem. A client that only
    /// waits does not count as a blocker.
    pub fn blocker(&self) -> Option<String> {
        self.statement.fact()?.blocker()
    }

    /// Returns when the fault began, if the evidence shows that.
    pub fn began(&self) -> Option<Timestamp> {
        self.statement.fact()?.began()
    }

    /// Returns the path of the finding's scope, if it has one, and the paths of its members.
    pub fn paths(&self) -> impl Iterator<Item = &ZnodePath> {
        self.about.path().into_iter().chain(&self.members)
    }

    /// Returns whether the reader can see all [paths](Self::paths) of the finding.
    pub fn is_visible_to(&self, reader: &dyn Reader) -> bool {
        self.paths().all(|path| reader.can_see(path))
    }

    /// The finding with placeholders for masked data. `None` if it is about a hidden znode.
    pub fn redacted(mut self, reader: &dyn Reader) -> Option<Self> {
        self.statement.redact(reader);
        self.is_visible_to(reader).then_some(self)
    }
}

impl FindingCode {
    /// The name of this type of problem with a capital letter, such as `Poison item`.
    pub fn title(self) -> String {
        let mut letters = self.names().singular.chars();
        let initial = letters.next().unwrap_or_default().to_ascii_uppercase();
        format!("{initial}{}", letters.as_str())
    }
}

impl Redact for Vec<Finding> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.retain(|finding| finding.is_visible_to(reader));
        for finding in self {
            finding.statement.redact(reader);
        }
    }
}

/// Postcard does not support flattened fields, so a finding is serialized as a tuple there.
impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            let fields = (
                &self.statement,
                self.severity,
                &self.about,
                &self.members,
                &self.note,
            );
            return fields.serialize(serializer);
        }

        let flat = FlatFinding {
            statement: self.statement.clone(),
            severity: self.severity,
            about: self.about.clone(),
            members: self.members.clone(),
            note: self.note.clone(),
        };
        flat.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Finding {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (statement, severity, about, members, note) = if deserializer.is_human_readable() {
            let flat = FlatFinding::deserialize(deserializer)?;
            (
                flat.statement,
                flat.severity,
                flat.about,
                flat.members,
                flat.note,
            )
        } else {
            Deserialize::deserialize(deserializer)?
        };

        Ok(Self {
            statement,
            severity,
            about,
            members,
            note,
        })
    }
}

#[cfg(test)]
impl schemars::JsonSchema for Finding {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        FlatFinding::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        FlatFinding::json_schema(generator)
    }
}

impl FindingScope {
    /// Returns the path of the scope, or `None` if the scope consists of sessions or servers.
    pub fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Lock(path) | Self::Queue(path) | Self::Directory(path) => Some(path),
            Self::Sessions(_) | Self::Ensemble | Self::Server(_) => None,
        }
    }
}

impl fmt::Display for FindingScope {
    /// Writes the path, the sessions or the server that the finding is about.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lock(path) | Self::Queue(path) | Self::Directory(path) => {
                fmt::Display::fmt(path, f)
            }
            Self::Sessions(sessions) => {
                let sessions: Vec<String> = sessions.iter().map(ToString::to_string).collect();
                f.write_str(&sessions.join(", "))
            }
            Self::Ensemble => f.write_str("ZooKeeper"),
            Self::Server(address) => f.write_str(address),
        }
    }
}

/// How urgent a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Severity {
    /// No action is needed.
    Info,
    /// An operator should look into the problem.
    Warn,
    /// A client waits for ever, or work is lost.
    Critical,
}

nothing_to_redact!(Severity);

impl Severity {
    /// Returns the word that people and alert labels use for the severity. The API uses `warn`
    /// instead of `warning`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warn => "warning",
            Self::Critical => "critical",
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use strum::IntoEnumIterator as _;

    use super::*;

    fn finding() -> Finding {
        let member = ZnodePath::parse("/l/a").unwrap();
        let fact = holders::PersistentContender {
            znode: member.clone().into(),
        };
        let about = FindingScope::Lock(ZnodePath::parse("/l").unwrap());
        Finding::new(fact, Severity::Warn, about, vec![member])
    }

    #[test]
    fn json_has_the_statement_at_its_top_level() {
        let json = serde_json::to_value(finding()).unwrap();
        let expected = json!({
            "code": "persistent_contender",
            "sentence": finding().statement.to_string(),
            "fact": { "persistent_contender": { "znode": "/l/a" } },
            "severity": "warn",
            "about": { "lock": "/l" },
            "members": ["/l/a"],
        });
        assert_eq!(json, expected);

        let decoded: Finding = serde_json::from_value(json).unwrap();
        assert_eq!(decoded.statement.fact(), finding().statement.fact());
    }

    #[test]
    fn finding_survives_postcard() {
        let bytes = postcard::to_vec(&[finding(), finding()]).unwrap();
        let decoded: [Finding; 2] = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(decoded, [finding(), finding()]);
    }

    #[test]
    fn codes_are_in_alphabetical_order() {
        assert!(FindingCode::iter().map(<&str>::from).is_sorted());
    }
}
