//! Declarations: the settings that operators attach to paths, and the layouts of locks and queues
//! that these describe.
//!
//! Declarations match only on paths and names, so a change of one znode never affects others.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use serde_json::Value;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder};
use zooscope_protocol::zookeeper::path_pattern::PatternProgress;
use zooscope_protocol::{Declaration, LockMode, PathPattern, RecipeNames, ZnodePath};

use super::identity::{as_text, displayable};
use super::{ClassifiedChild, ItemNameShape, MemberKind, Position, claimed_item, sequence};
use crate::tree::{Name, Tree, Znode};

mod annotation;
mod item_fields;

pub use annotation::PathRules;
pub(crate) use item_fields::{FieldValues, ItemFields};

/// A validated declaration with its compiled patterns.
#[derive(Debug)]
pub struct DeclaredRecipe {
    declaration: Declaration,
    path: PathPattern,
    /// The pattern for the names of members, or `None` if the console recognises the members by
    /// itself.
    members: Option<Regex>,
    readers: Option<Regex>,
    fields: Option<ItemFields>,
    /// Whether the names of members contain their number.
    pub(crate) is_numbered: bool,
}

/// The declarations in order of precedence. For a given path, each field comes from the first
/// declaration that matches the path and sets that field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Declarations(Vec<Arc<DeclaredRecipe>>);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeclarationError {
    #[error("a setting with this name already exists; choose another name, or join the two")]
    NameTaken,
    #[error("{reason}")]
    Invalid { key: &'static str, reason: String },
}

impl DeclarationError {
    fn invalid(key: &'static str, reason: impl Into<String>) -> Self {
        Self::Invalid {
            key,
            reason: reason.into(),
        }
    }

    /// The configuration key that is invalid.
    pub fn key(&self) -> &'static str {
        match self {
            Self::NameTaken => "name",
            Self::Invalid { key, .. } => key,
        }
    }
}

impl DeclaredRecipe {
    /// Validates a declaration and compiles its patterns.
    ///
    /// # Errors
    /// Names the first field that is invalid or does not fit the declared kind.
    pub fn new(mut declaration: Declaration) -> Result<Self, DeclarationError> {
        if declaration.name.is_empty() {
            declaration.name = default_name(&declaration);
        }
        let Declaration {
            name,
            kind,
            capacity,
            identity,
            ..
        } = &declaration;

        if !(1..=64).contains(&name.len()) || !name.chars().all(is_name_char) {
            return Err(DeclarationError::invalid(
                "name",
                "the name must have 1 to 64 letters, digits, '-', '_' and '.'",
            ));
        }

        let path = PathPattern::parse(&declaration.path).map_err(|error| {
            DeclarationError::invalid("path", format!("the path pattern is invalid: {error}"))
        })?;
        annotation::validate(&declaration)?;
        let fields = ItemFields::parse(&declaration)
            .map_err(|reason| DeclarationError::invalid("fields", reason))?;

        let whole_name = |text: &str| {
            regex("members", "member", text)?;
            regex("members", "member", &format!("^(?:{text})$"))
        };
        let members = declaration.members.as_deref().map(whole_name).transpose()?;
        let readers = declaration
            .readers
            .as_deref()
            .map(|text| regex("readers", "reader", text))
            .transpose()?;

        let group = |name: &str| {
            let groups = members.iter().flat_map(Regex::capture_names);
            groups.flatten().any(|group| group == name)
        };
        let is_numbered = group("sequence");
        let has_priority = group("priority");

        let is_priority_queue = *kind == Some(DeclaredKind::PriorityQueue);
        let is_read_write = *kind == Some(DeclaredKind::ReadWrite);
        let is_semaphore = *kind == Some(DeclaredKind::Semaphore);
        let is_pointer = |text: &str| text.is_empty() || text.starts_with('/');

        let problems = [
            (
                is_priority_queue && !has_priority,
                "members",
                "add the group `(?<priority>…)` to the pattern for the member names, because a priority queue is sorted by it",
            ),
            (
                is_priority_queue && !is_numbered,
                "members",
                "add the group `(?<sequence>…)` to the pattern for the member names, because items with the same priority are sorted by it",
            ),
            (
                !is_priority_queue && has_priority,
                "members",
                "only a priority queue has priorities; remove the group `priority` from the pattern, or change the type",
            ),
            (
                is_read_write && readers.is_none(),
                "readers",
                "enter a pattern for the reader names: a regular expression that matches readers, but not writers",
            ),
            (
                !is_read_write && readers.is_some(),
                "readers",
                "only a read-write lock has readers; remove the pattern for the reader names, or change the type",
            ),
            (
                is_semaphore && !capacity.is_some_and(|capacity| (1..=1_000).contains(&capacity)),
                "capacity",
                "enter the maximum number of holders of the semaphore, from 1 to 1000",
            ),
            (
                !is_semaphore && capacity.is_some(),
                "capacity",
                "only a semaphore has a maximum number of holders; remove it, or change the type",
            ),
            (
                matches!(identity, IdentityDecoder::Json(pointer) if !is_pointer(pointer)),
                "identity",
                "a JSON pointer must be empty or begin with '/', for example `/owner/host`",
            ),
        ];

        match problems.into_iter().find(|(is_wrong, ..)| *is_wrong) {
            Some((_, key, reason)) => Err(DeclarationError::invalid(key, reason)),
            None => Ok(Self {
                declaration,
                path,
                members,
                readers,
                fields,
                is_numbered,
            }),
        }
    }

    pub fn declaration(&self) -> &Declaration {
        &self.declaration
    }

    pub fn pattern(&self) -> &PathPattern {
        &self.path
    }

    /// Whether the declaration decides which children are members. For a queue, declaring the kind
    /// is enough, because its items may have any names.
    pub(crate) fn is_layout(&self) -> bool {
        self.has_names() || self.declaration.kind == Some(DeclaredKind::Queue)
    }

    pub(crate) fn has_names(&self) -> bool {
        self.members.is_some()
    }

    /// Returns the declared kind. A declaration that describes a layout always has one.
    pub(crate) fn kind(&self) -> DeclaredKind {
        self.declaration.kind.unwrap_or(DeclaredKind::Mutex)
    }

    /// Whether the declaration describes a znode that is itself a lock, and not a directory of
    /// contenders.
    pub(crate) fn is_single_znode(&self) -> bool {
        self.kind() == DeclaredKind::SingleZnode
    }

    fn is_member_name(&self, name: &str) -> bool {
        self.members
            .as_ref()
            .is_some_and(|members| members.is_match(name))
    }

    pub(crate) fn recipe(&self) -> RecipeNames {
        match self.has_names() {
            true => RecipeNames::one(&format!("declared.{}", self.declaration.name)),
            false => RecipeNames::one("unknown.Queue"),
        }
    }

    pub(crate) fn member_kind(&self) -> MemberKind {
        match self.kind() {
            DeclaredKind::Queue => MemberKind::DeclaredItem,
            DeclaredKind::PriorityQueue => MemberKind::DeclaredPriorityItem,
            _ => MemberKind::DeclaredMember,
        }
    }

    /// Classifies a child if it is a member. Its number must be one that ZooKeeper can assign.
    pub(crate) fn classify(&self, name: &Name, znode: &Znode) -> Option<ClassifiedChild> {
        if self.is_single_znode() {
            return None;
        }

        let members = self.members.as_ref()?;
        let groups = members.captures(name)?;
        let number = |group: &str| groups.name(group)?.as_str().parse().ok();
        let sequence = if self.is_numbered {
            i32::try_from(number("sequence")?).ok()?
        } else {
            0
        };

        // Members are sorted by `primary` before their number. Without a number, their czxid gives
        // the order.
        let primary = match self.kind() {
            DeclaredKind::PriorityQueue => number("priority")?,
            _ if self.is_numbered => 0_i64,
            _ => znode.stat().czxid.0,
        };
        let position = Position {
            primary,
            sequence,
            mode: self.mode(name),
            name: name.clone(),
        };

        let kind = self.member_kind();
        let shape = ItemNameShape::Plain;
        let session = znode.stat().owner();
        let is_persistent = znode.is_persistent();

        Some(ClassifiedChild {
            kind,
            shape,
            position,
            session,
            is_persistent,
        })
    }

    /// Classifies a child of a queue that was declared without names. Every child is then an item,
    /// unless its name belongs to a known library. `by_name` is the kind that its name alone would
    /// give it.
    pub(crate) fn classify_any_item(
        &self,
        name: &Name,
        znode: &Znode,
        by_name: Option<MemberKind>,
    ) -> Option<ClassifiedChild> {
        // A name is free for this queue if it fits no recipe, or only the generic kinds that any
        // application may produce.
        let has_free_name = by_name.is_none_or(|kind| {
            MemberKind::REGISTRATIONS.contains(&kind) || kind == MemberKind::NumberedItem
        });
        let is_claim = znode.is_ephemeral() && claimed_item(name).is_some();

        // An item may have children. But if the declared path ends with `**`, a child with children
        // is a queue of its own.
        let is_directory = znode.stat().children_created() > 0
            && self.declaration.path.ends_with("**")
            || matches!(&**name, "entries" | "taken" | "lock" | "locks");
        if self.has_names() || !has_free_name || is_claim || is_directory {
            return None;
        }

        let number = likely_number(name);
        Some(ClassifiedChild {
            kind: MemberKind::DeclaredItem,
            shape: ItemNameShape::Plain,
            position: Position {
                primary: number.map_or(znode.stat().czxid.0, |_| 0),
                sequence: number.unwrap_or(0),
                mode: LockMode::Exclusive,
                name: name.clone(),
            },
            session: znode.stat().owner(),
            is_persistent: znode.is_persistent(),
        })
    }

    /// Whether the name of a member contains a sequence number. Without a pattern for names, this
    /// is guessed from the name.
    pub(crate) fn has_number(&self, name: &str) -> bool {
        self.is_numbered || !self.has_names() && likely_number(name).is_some()
    }

    fn mode(&self, name: &str) -> LockMode {
        let is_reader = || {
            self.readers
                .as_ref()
                .is_some_and(|readers| readers.is_match(name))
        };

        match self.kind() {
            DeclaredKind::ReadWrite if is_reader() => LockMode::Read,
            DeclaredKind::ReadWrite => LockMode::Write,
            DeclaredKind::Semaphore | DeclaredKind::Group => LockMode::Lease,
            DeclaredKind::Election => LockMode::Candidate,
            _ => LockMode::Exclusive,
        }
    }

    pub(crate) fn identity(&self, data: &[u8]) -> Option<String> {
        match &self.declaration.identity {
            IdentityDecoder::None => None,
            IdentityDecoder::Utf8 => as_text(data).and_then(displayable),
            IdentityDecoder::Json(pointer) => {
                let json: Value = serde_json::from_slice(data).ok()?;
                match json.pointer(pointer)? {
                    Value::String(text) => displayable(text),
                    Value::Null => None,
                    other => displayable(&other.to_string()),
                }
            }
            // Only the first bytes are encoded, because a longer text would be truncated anyway.
            IdentityDecoder::Hex => displayable(&hex::encode(&data[..data.len().min(128)])),
        }
    }

    /// Returns the prefix with which to create a new item like the one with this name. Returns
    /// `None` unless the name ends with a number that ZooKeeper can append.
    pub(crate) fn prefix<'a>(&self, name: &'a str) -> Option<&'a str> {
        let Some(members) = &self.members else {
            return sequence::split(name).map(|(prefix, _)| prefix);
        };

        let groups = members.captures(name)?;
        let number = groups.name("sequence")?;
        (number.end() == name.len() && sequence::parse(number.as_str()).is_some())
            .then(|| &name[..number.start()])
    }
}

impl Declarations {
    const MAX_DECLARATIONS: usize = 500;

    /// Adds a declaration.
    ///
    /// # Errors
    /// If its name is taken, or there are too many declarations.
    pub fn with(mut self, declared: DeclaredRecipe) -> Result<Self, DeclarationError> {
        if self
            .0
            .iter()
            .any(|known| known.declaration.name == declared.declaration.name)
        {
            return Err(DeclarationError::NameTaken);
        }
        if self.0.len() >= Self::MAX_DECLARATIONS {
            let reason = format!(
                "there can be at most {} settings; remove some, or join them with a pattern",
                Self::MAX_DECLARATIONS
            );
            return Err(DeclarationError::invalid("name", reason));
        }
        self.0.push(Arc::new(declared));

        Ok(self)
    }

    pub fn without(mut self, name: &str) -> Self {
        self.0.retain(|declared| declared.declaration.name != name);
        self
    }

    /// Returns the declarations that apply to a cluster, in order of precedence. Those from the
    /// configuration come first, and within each group the most specific path comes first.
    pub fn ranked(&self, cluster: &str, is_configured: impl Fn(&Declaration) -> bool) -> Self {
        let mut ranked = self.0.clone();
        ranked.retain(|declared| declared.declaration.applies_to(cluster));

        ranked.sort_by_cached_key(|declared| {
            let Declaration { path, cluster, .. } = &declared.declaration;
            // A pattern is more specific if it has more literal text, then if it has fewer `**`,
            // then fewer `*`. Among equal patterns, a declaration for this cluster precedes one for
            // all clusters.
            let specificity = (
                Reverse(declared.path.literal_length()),
                path.matches("**").count(),
                path.matches('*').count(),
            );
            (
                !is_configured(&declared.declaration),
                specificity,
                cluster.is_none(),
            )
        });
        Self(ranked)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Declaration> {
        self.0.iter().map(|declared| &declared.declaration)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the fields that the first declaration names for a queue at exactly this path.
    pub(crate) fn item_fields(&self, queue: &ZnodePath) -> Option<&ItemFields> {
        self.0.iter().find_map(|declared| {
            let fields = declared.fields.as_ref();
            fields.filter(|_| declared.path.matches(queue))
        })
    }

    /// The paths of the settings that have no wildcard.
    pub(crate) fn single_paths(&self) -> impl Iterator<Item = &ZnodePath> {
        let paths = self.0.iter().map(|declared| declared.path.as_path());
        paths.filter(|path| !path.as_str().contains('*'))
    }

    fn layouts(&self) -> impl Iterator<Item = &Arc<DeclaredRecipe>> {
        self.0.iter().filter(|declared| declared.is_layout())
    }

    /// Whether any declaration sets a kind, in which case even a znode without children may be a
    /// lock or a queue.
    pub(crate) fn has_kinds(&self) -> bool {
        self.iter().any(|declaration| declaration.kind.is_some())
    }

    /// Returns the declarations that match a path and set its kind.
    fn with_kind_at<'a>(
        &'a self,
        path: &ZnodePath,
    ) -> impl Iterator<Item = &'a Arc<DeclaredRecipe>> {
        self.0.iter().filter(|declared| {
            declared.declaration.kind.is_some()
                && declared.path.matches(path)
                && (!declared.is_single_znode() || declared.is_member_name(path.name()))
        })
    }

    /// The declared layout of a directory. The members of a declared directory are never declared
    /// themselves, even if a pattern with `**` matches them: otherwise each item of a queue would
    /// be an empty queue.
    pub(crate) fn of(&self, path: &ZnodePath) -> Option<&Arc<DeclaredRecipe>> {
        let mut matching = self.with_kind_at(path).peekable();
        let first = *matching
            .peek()
            .filter(|first| first.kind() != DeclaredKind::Plain)?;

        // The names of the members may come from a less specific declaration than the one that sets
        // the kind.
        let has_fitting_names = |other: &&Arc<DeclaredRecipe>| {
            other.has_names()
                && match first.kind() {
                    DeclaredKind::Queue => other.kind().is_queue(),
                    DeclaredKind::Mutex | DeclaredKind::Election => {
                        !other.kind().is_queue() && other.kind() != DeclaredKind::Group
                    }
                    _ => true,
                }
        };
        let found = matching
            .find(has_fitting_names)
            .or(first.is_layout().then_some(first))?;

        let is_member = path.parent().is_some_and(|parent| {
            let is_name = |declared: &Arc<DeclaredRecipe>| {
                !declared.is_single_znode() && declared.is_member_name(path.name())
            };
            self.layouts()
                .any(|declared| declared.path.matches(&parent) && is_name(declared))
        });
        (!is_member).then_some(found)
    }

    /// The directories of a tree whose kind or claims are declared. Subtrees that no pattern can
    /// match are skipped.
    pub(crate) fn directories(&self, tree: &Tree) -> BTreeSet<ZnodePath> {
        let patterns = || {
            self.0
                .iter()
                .filter(|declared| {
                    declared.declaration.kind.is_some() || declared.declaration.claims.is_some()
                })
                .map(|declared| &declared.path)
        };
        let mut found = BTreeSet::new();
        let start: Vec<PatternProgress> = patterns().map(PathPattern::start).collect();
        // Walk the tree, and keep for each znode how far each pattern has matched its path.
        let mut open = vec![(ZnodePath::root(), tree.root(), start)];
        while let Some((path, znode, progress)) = open.pop() {
            for (name, child) in znode.children() {
                let steps = patterns()
                    .zip(&progress)
                    .map(|(pattern, progress)| pattern.step(*progress, name));
                let next: Vec<PatternProgress> = steps.collect();
                if next.iter().all(|progress| progress.is_dead_end()) {
                    continue;
                }

                if let Ok(path) = path.child(name) {
                    open.push((path, child, next));
                }
            }

            let matches = patterns()
                .zip(&progress)
                .any(|(pattern, progress)| pattern.accepts(*progress));
            if matches
                && (self.of(&path).is_some()
                    || self.stated_kind(&path).is_some()
                    || self.claims_of(&path).is_some())
            {
                found.insert(path);
            }
        }

        found
    }
}

/// Returns the number at the end of a name if it is likely a sequence number. A time or an id may
/// also end in ten digits, but a sequence number begins with a zero for the first billion items.
fn likely_number(name: &str) -> Option<i32> {
    let (_, number) = sequence::split(name)?;
    (0..1_000_000_000).contains(&number).then_some(number)
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// Makes up a name for a declaration from its path. The name ends with a hash, because many locks
/// have the same last segment.
fn default_name(Declaration { cluster, path, .. }: &Declaration) -> String {
    let bytes = cluster.iter().chain([path]).flat_map(|text| text.bytes());
    let hash = bytes.fold(0_u32, |hash, byte| {
        hash.wrapping_mul(131).wrapping_add(byte.into())
    });

    let last = path
        .rsplit('/')
        .find(|name| name.contains(is_name_char))
        .unwrap_or("path");
    let stem: String = last.chars().filter(|c| is_name_char(*c)).take(48).collect();
    format!("{}-{hash:08x}", stem.trim_end_matches('-'))
}

/// Compiles a pattern for names. `role` is `member` or `reader`, and is used in the error message.
fn regex(key: &'static str, role: &str, text: &str) -> Result<Regex, DeclarationError> {
    const MAX_CHARS: usize = 512;
    /// The maximum size of a compiled regular expression.
    const MAX_BYTES: usize = 1 << 20;

    let invalid = |reason: String| {
        DeclarationError::invalid(
            key,
            format!("in the pattern for the {role} names, {reason}"),
        )
    };
    let too_large = format!(
        "the regular expression is too large; use at most {MAX_CHARS} characters and smaller repetitions"
    );
    if text.chars().count() > MAX_CHARS + "^(?:)$".len() {
        return Err(invalid(too_large));
    }

    RegexBuilder::new(text)
        .size_limit(MAX_BYTES)
        .build()
        .map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => invalid(too_large),
            error => invalid(invalid_regex(&error)),
        })
}

/// Describes an invalid regular expression. Only the last line of the error is kept, because the
/// other lines draw the pattern and an arrow.
pub(crate) fn invalid_regex(error: &regex::Error) -> String {
    let text = error.to_string();
    let reason = text
        .lines()
        .last()
        .unwrap_or_default()
        .trim_start_matches("error: ");
    format!("the regular expression is invalid: {reason}")
}

/// Only the declaration is compared, because all other fields are derived from it.
impl PartialEq for DeclaredRecipe {
    fn eq(&self, other: &Self) -> bool {
        self.declaration == other.declaration
    }
}

impl Eq for DeclaredRecipe {}
