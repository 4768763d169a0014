//! Recipes, which are the znode layouts of locks and queues. The console has built-in recipes. In a
//! [`Declaration`], users can state what kind of lock or queue a path is, and which limits apply to
//! it.

use serde::{Deserialize, Serialize};

use crate::fact::limit::Limit;
use crate::fact::protection::Protection;
use crate::fact::team_note::TeamNote;
use crate::fact::{RecipeText, Statement, Verbatim, fact};
use crate::{Confidence, LockKind, Member, QueueKind, RecipeNames, ZnodePath};

fact!(
    #[code(DetectionReasonCode)]
    /// Why a directory is considered a lock or queue.
    pub enum DetectionReason {
        /// The directory has the layout of a built-in recipe.
        Layout {
            libraries: Vec<Verbatim>,
            /// The recipe's description of its znodes.
            layout: RecipeText,
        },
        /// The directory has changed hands like a lock.
        Handovers,
        /// The directory's children were removed in order, like the items of a queue.
        ItemsLeftInOrder,
        /// A declared recipe matches the directory.
        Declared {
            recipe: Verbatim,
            /// The pattern for directories.
            path: Verbatim,
            /// The regular expression for the names of members.
            members: Verbatim,
        },
        /// A setting states the directory's kind, but not the names of its znodes.
        Stated,
    }
);

/// What a user has declared about a path or a pattern, also called its *setting*: the kind of lock
/// or queue, its limits, and notes for operators. It is a `[[recipe]]` of the configuration, or the
/// body of `POST /recipes`.
///
/// If several settings match a path, they are merged field by field. A value from the configuration
/// file wins, and after that the value with the most specific path.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Declaration {
    /// The name of the setting: 1 to 64 letters, digits, `-`, `_` and `.`. The default is derived
    /// from the path. If `members` is set, the recipe is called `declared.NAME`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The cluster to which the setting applies. In the configuration file, omitting it means all
    /// clusters. A setting that is added through the API must name a cluster if the console has
    /// several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The paths of the directories. `*` matches one segment or a part of one, `**` any number of
    /// segments.
    pub path: String,
    /// The kind of the directories. It is required if `members` is set. Without `members`, it can
    /// be `mutex`, `election`, `queue` or `none`.
    #[serde(default)]
    pub kind: Option<DeclaredKind>,
    /// The number of seconds after which a hold causes a warning, if other clients want the lock.
    /// The hold can become critical after one and a half times as long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_s: Option<u32>,
    /// The percentage of attempts, 1 to 100, that must wait and then give up to cause a warning.
    /// The default is 10, and 100 turns the warning off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub give_up_percent: Option<u32>,
    /// Like `hold_s`, but for how long a consumer may keep an item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim_s: Option<u32>,
    /// Like `hold_s`, but for how long a queue may go without an item leaving while an item is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_s: Option<u32>,
    /// The number of seconds after which an item that is due but not taken causes a warning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_s: Option<u32>,
    /// The number of items above which a queue causes a warning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_depth: Option<u32>,
    /// For a queue: one or two fields of its items' JSON, such as `type` or `args.tenant`. The
    /// console stores the ten largest values of each with the queue's sums, unless `[[audit.mask]]`
    /// covers the items.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// A regular expression that matches the whole name of each member. Members are sorted by the
    /// number in the capture group `sequence`, or by creation if there is no number. Priority
    /// queues sort by the capture group `priority` first.
    #[serde(default)]
    pub members: Option<String>,
    /// For a read/write lock: a regular expression for the names of readers.
    #[serde(default)]
    pub readers: Option<String>,
    /// Whether the members of a lock are persistent. It has no effect on queues.
    #[serde(default)]
    pub persistent: bool,
    /// For a semaphore: the maximum number of holders.
    #[serde(default)]
    pub capacity: Option<u32>,
    /// For a queue: the directory in which a consumer creates an ephemeral znode with the name of
    /// its item, such as Curator's lock path. `{parent}` and `{name}` stand for the parent and the
    /// name of the queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<String>,
    /// How the identity of a member is read from its data.
    #[serde(default)]
    pub identity: IdentityDecoder,
    /// Whether the names of members are never used twice, for example because they contain a UUID.
    /// If they can repeat, a release must take an extra step so that it does not delete a later
    /// znode with the same name.
    #[serde(default)]
    pub unique_names: bool,
    /// If false, the actions for locks and queues are refused at and below `path`. Editing or
    /// deleting znodes there directly then needs a policy rule that allows it.
    #[serde(default = "enabled")]
    pub actions: bool,
    /// A text for operators, at most 1,000 characters. Plans, findings and alerts at and below
    /// `path` show it.
    #[serde(default)]
    pub note: Option<String>,
    /// An `http` or `https` URL that is shown with the note.
    #[serde(default)]
    pub runbook: Option<String>,
}

fn enabled() -> bool {
    true
}

impl Declaration {
    /// Creates a setting with a name and a path. All other fields have the same defaults as in the
    /// configuration.
    pub fn new(name: String, path: String) -> Self {
        Self {
            name,
            path,
            cluster: None,
            kind: None,
            hold_s: None,
            give_up_percent: None,
            claim_s: None,
            pause_s: None,
            wait_s: None,
            max_depth: None,
            fields: Vec::new(),
            members: None,
            readers: None,
            persistent: false,
            capacity: None,
            claims: None,
            identity: IdentityDecoder::default(),
            unique_names: false,
            actions: true,
            note: None,
            runbook: None,
        }
    }

    /// Returns the declared value of a limit: seconds for a duration, items for the depth, or
    /// percent for give-ups.
    pub fn limit(&self, limit: Limit) -> Option<u32> {
        match limit {
            Limit::Hold => self.hold_s,
            Limit::GiveUps => self.give_up_percent,
            Limit::Claim => self.claim_s,
            Limit::Pause => self.pause_s,
            Limit::Wait => self.wait_s,
            Limit::Depth => self.max_depth,
        }
    }

    pub fn set_limit(&mut self, limit: Limit, value: Option<u32>) {
        match limit {
            Limit::Hold => self.hold_s = value,
            Limit::GiveUps => self.give_up_percent = value,
            Limit::Claim => self.claim_s = value,
            Limit::Pause => self.pause_s = value,
            Limit::Wait => self.wait_s = value,
            Limit::Depth => self.max_depth = value,
        }
    }

    /// Splits a typed list of [`fields`](Self::fields) at each comma outside double quotes.
    pub fn split_fields(text: &str) -> Vec<String> {
        let (mut is_quoted, mut is_escaped) = (false, false);
        let fields = text.split(|c: char| {
            is_quoted ^= c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            c == ',' && !is_quoted
        });

        let fields = fields.map(str::trim).filter(|field| !field.is_empty());
        fields.map(str::to_owned).collect()
    }

    /// Returns whether the setting declares nothing about its path.
    pub fn is_empty(&self) -> bool {
        *self == self.emptied()
    }

    /// Returns a copy that keeps only the name, the cluster and the path.
    pub fn emptied(&self) -> Self {
        Self {
            cluster: self.cluster.clone(),
            ..Self::new(self.name.clone(), self.path.clone())
        }
    }

    pub fn applies_to(&self, cluster: &str) -> bool {
        self.cluster.as_ref().is_none_or(|own| own == cluster)
    }

    /// The directory of the claims of a queue. `None` if none is declared, or if the result is not
    /// a path.
    pub fn claims_of(&self, queue: &ZnodePath) -> Option<ZnodePath> {
        let (parent, name) = queue.as_str().rsplit_once('/')?;
        let path = self
            .claims
            .as_ref()?
            .replace("{parent}", parent)
            .replace("{name}", name);
        ZnodePath::parse(&path).ok()
    }

    /// Returns the note and the runbook, or `None` if the setting has neither.
    pub fn team_note(&self) -> Option<TeamNote> {
        (self.note.is_some() || self.runbook.is_some()).then(|| TeamNote {
            text: self.note.clone(),
            runbook: self.runbook.clone(),
        })
    }
}

/// The kind of a declared directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeclaredKind {
    /// The first member holds the lock. `lock` is an alias for this kind.
    #[serde(alias = "lock")]
    Mutex,
    /// A read/write lock.
    ReadWrite,
    /// The first `capacity` members hold.
    Semaphore,
    /// The first member leads.
    Election,
    /// Group membership, without holders.
    Group,
    /// Items in the order of their creation.
    Queue,
    /// Items sorted by priority. The lowest is taken first.
    PriorityQueue,
    /// A lock or lease that consists of a single znode, and is held by its creator. `path` matches
    /// that znode, and `members` matches its name.
    SingleZnode,
    /// Neither a lock, an election nor a queue, whatever it looks like.
    #[serde(rename = "none")]
    Plain,
}

impl DeclaredKind {
    pub fn is_queue(self) -> bool {
        matches!(self, Self::Queue | Self::PriorityQueue)
    }

    /// Returns whether the limit can be set for a directory of this kind.
    pub fn has(self, limit: Limit) -> bool {
        match self {
            Self::Mutex | Self::ReadWrite | Self::Semaphore => limit.is_of_lock(),
            Self::SingleZnode => limit == Limit::Hold,
            Self::Queue | Self::PriorityQueue => !limit.is_of_lock(),
            Self::Election | Self::Group | Self::Plain => false,
        }
    }

    /// Returns the name of the kind in a form that can follow "It is".
    pub fn phrase(self) -> &'static str {
        match self {
            Self::Mutex => "a lock",
            Self::ReadWrite => "a read-write lock",
            Self::Semaphore => "a semaphore",
            Self::Election => "an election",
            Self::Group => "a group",
            Self::Queue => "a queue",
            Self::PriorityQueue => "a priority queue",
            Self::SingleZnode => "a lock of one znode",
            Self::Plain => "not a lock or a queue",
        }
    }
}

/// How the identity of a member is read from its data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum IdentityDecoder {
    /// The data contains no identity.
    None,
    /// The data is a text.
    #[default]
    Utf8,
    /// The data is JSON, and this JSON pointer (RFC 6901) leads to the text, for example
    /// `/owner/host`.
    Json(String),
    /// The data is binary and shown in hexadecimal.
    Hex,
}

/// The result of trying out a declaration before it is saved: the locks and queues that it would
/// recognise.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecipeTrial {
    /// The number of directories that match the path.
    pub paths: u32,
    /// The number of matching directories that fit the declaration: they are empty, or at least one
    /// child counts as a member.
    pub recognised: u32,
    /// The number of matching directories on which actions are currently disabled, for example
    /// because they belong to another application.
    pub protected: u32,
    /// The first matching directories.
    pub matches: Vec<TrialMatch>,
    /// The declaration in the format of the configuration.
    pub toml: String,
}

/// One directory that a declaration matches.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TrialMatch {
    pub path: ZnodePath,
    /// The number of children that are members.
    pub members: u32,
    /// The number of other children.
    pub others: u32,
    /// The first 3 holders. Empty for a queue.
    pub holders: Vec<Member>,
    /// The number of waiters, or the depth of the queue.
    pub waiting: u32,
    /// The recipe that the console currently recognises, without the declaration.
    pub today: Option<RecipeNames>,
    /// Why actions on the directory are currently disabled, without the declaration.
    pub protection: Option<Box<Statement<Protection>>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BuiltInRecipe {
    /// The libraries and classes.
    pub recipe: RecipeNames,
    /// The kind of lock or queue.
    pub kind: RecipeKind,
    /// How certain the recognition can be.
    pub confidence: Confidence,
    /// The layout, in a sentence.
    pub layout: String,
}

/// The kind of lock or queue that a recipe creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RecipeKind {
    Lock(LockKind),
    Queue(QueueKind),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_fields_are_split_outside_quotes() {
        let fields = Declaration::split_fields(r#" type, args."a\", b" ,"#);
        assert_eq!(fields, ["type", r#"args."a\", b""#]);
        assert!(Declaration::split_fields(" ").is_empty());
    }
}
