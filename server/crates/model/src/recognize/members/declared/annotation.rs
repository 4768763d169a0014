//! The parts of a declaration that do not describe the names of members: limits, notes,
//! `actions = false`, a kind that is stated without a pattern for names, and the directory of a
//! queue's claims.
//!
//! Only the kind and the directory of claims are stored in the catalogue. The other parts are
//! looked up by path, so they also apply to idle locks and to plain znodes.

use serde::{Deserialize, Serialize};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder};
use zooscope_protocol::{Declaration, LockKind, TeamNote, ZnodePath};

use super::{DeclarationError, Declarations, DeclaredRecipe};

const MAX_NOTE_CHARS: usize = 1_000;
const MAX_RUNBOOK_BYTES: usize = 500;

pub(super) fn validate(declaration: &Declaration) -> Result<(), DeclarationError> {
    let Declaration {
        kind,
        claims,
        note,
        runbook,
        ..
    } = declaration;

    let is_layout = declaration.members.is_some();
    let needs_names = !matches!(
        kind,
        None | Some(
            DeclaredKind::Mutex
                | DeclaredKind::Election
                | DeclaredKind::Queue
                | DeclaredKind::Plain
        )
    );
    let describes_members = declaration.persistent
        || declaration.unique_names
        || declaration.identity != IdentityDecoder::default();
    let may_be_queue = kind.is_none_or(DeclaredKind::is_queue);

    let problems = [
        (
            is_layout && matches!(kind, None | Some(DeclaredKind::Plain)),
            "kind",
            "choose the type of lock or queue, for example `mutex`",
        ),
        (
            !is_layout && (describes_members || needs_names),
            "members",
            "enter a pattern for the member names. Without one, the type can only be a lock, an election, a queue or none, and no other \
             option for members can be set",
        ),
        (
            declaration.is_empty(),
            "kind",
            "the setting has no effect; say what the path is, or enter a limit or a note",
        ),
        (
            claims.is_some() && !may_be_queue,
            "claims",
            "only a queue has claims; remove their directory, or change the type",
        ),
        (
            claims.is_some() && !has_valid_claims(declaration),
            "claims",
            "the directory of the claims must be a path without `*` that differs from the queue's, for example `/app/locks` or \
             `{parent}/locks/{name}`",
        ),
        (
            note.as_deref().is_some_and(|note| !is_note(note)),
            "note",
            "the note must be one line of 1 to 1000 characters",
        ),
        (
            runbook.as_deref().is_some_and(|url| !is_web_url(url)),
            "runbook",
            "the runbook must be a URL of at most 500 characters that begins with http:// or https://; percent-encode spaces and other special characters",
        ),
    ];

    match problems.into_iter().find(|(is_wrong, ..)| *is_wrong) {
        Some((_, key, reason)) => Err(DeclarationError::invalid(key, reason)),
        None => Limit::ALL
            .into_iter()
            .try_for_each(|limit| validate_limit(declaration, limit)),
    }
}

fn validate_limit(declaration: &Declaration, limit: Limit) -> Result<(), DeclarationError> {
    const MAX_S: u32 = 365 * 86_400;

    let Some(value) = declaration.limit(limit) else {
        return Ok(());
    };

    let reason = if limit.is_time() && !(1..=MAX_S).contains(&value) {
        "a time must be between a second and a year"
    } else if limit == Limit::GiveUps && !(1..=100).contains(&value) {
        "a percentage must be between 1 and 100"
    } else if declaration.kind.is_none_or(|kind| kind.has(limit)) {
        return Ok(());
    } else if limit == Limit::Hold {
        "only a lock has a time for its holds; remove it, or change the type"
    } else if limit == Limit::GiveUps {
        "only a lock has clients that give up; remove that limit, or change the type"
    } else {
        "only a queue has claims, pauses, waits and a depth; remove that limit, or change the type"
    };
    Err(DeclarationError::invalid(limit.key(), reason))
}

/// The fields of all settings that decide the verdicts at one path. Incidents save them as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathRules {
    pub kind: Option<DeclaredKind>,
    limits: Vec<(Limit, u32)>,
}

/// Whether the template for the directory of claims gives a literal path that differs from the
/// queue's. It is tried on an example path, in which each wildcard of the declared path is replaced
/// by `x`.
fn has_valid_claims(declaration: &Declaration) -> bool {
    const MAX_BYTES: usize = 500;

    let example =
        ZnodePath::parse(&declaration.path.replace(['*', '{', '}'], "x")).unwrap_or_default();
    let is_valid =
        |claims: ZnodePath| claims != example && !claims.as_str().contains(['*', '{', '}']);

    declaration
        .claims
        .as_ref()
        .is_some_and(|text| text.len() <= MAX_BYTES)
        && declaration.claims_of(&example).is_some_and(is_valid)
}

fn is_note(text: &str) -> bool {
    !text.trim().is_empty()
        && text.chars().count() <= MAX_NOTE_CHARS
        && !text.chars().any(char::is_control)
}

/// Whether a runbook's URL is safe. It becomes a link in the frontend, in Slack and in Markdown, so
/// it must neither run a script nor end the link.
fn is_web_url(url: &str) -> bool {
    let rest = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"));
    let has_host =
        rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '['));
    let is_safe = |c: char| c.is_ascii_graphic() && !"<>|\"`\\".contains(c);

    has_host && url.len() <= MAX_RUNBOOK_BYTES && url.chars().all(is_safe)
}

impl DeclaredRecipe {
    /// Whether the declaration's note and `actions` apply to a path. They apply at and below the
    /// declared path, and to the dead letters there.
    pub(crate) fn covers(&self, path: &ZnodePath) -> bool {
        self.path.covers_tree_of(path)
    }
}

impl Declarations {
    /// The notes for any of these znodes, each once, in the order of the declarations.
    pub fn notes<'a>(&self, paths: impl IntoIterator<Item = &'a ZnodePath>) -> Vec<TeamNote> {
        let paths: Vec<&ZnodePath> = paths.into_iter().collect();

        let mut notes = Vec::new();
        for declared in &self.0 {
            if let Some(note) = declared.declaration.team_note()
                && !notes.contains(&note)
                && paths.iter().any(|path| declared.covers(path))
            {
                notes.push(note);
            }
        }

        notes
    }

    /// Returns the protection of a znode for which any declaration switches actions off.
    pub(crate) fn actions_off(&self, path: &ZnodePath) -> Option<Protection> {
        let mut all = self.0.iter();
        let declared =
            all.find(|declared| !declared.declaration.actions && declared.covers(path))?;
        let note = declared.declaration.team_note();

        Some(Protection::ActionsOff {
            path: path.into(),
            recipe: Verbatim::new(&declared.declaration.name),
            note: note.map(|note| Verbatim::new(note.to_string())),
        })
    }

    /// The directory of claims that the first declaration names for a queue at exactly this path.
    pub(crate) fn claims_of(&self, queue: &ZnodePath) -> Option<ZnodePath> {
        let mut all = self.0.iter();
        let declared = all.find(|declared| {
            declared.declaration.claims.is_some() && declared.path.matches(queue)
        })?;
        declared
            .declaration
            .claims_of(queue)
            .filter(|claims| claims != queue)
    }

    /// Returns a declared limit for a path. A time is in seconds, and a depth is a number of items.
    pub(crate) fn limit(&self, path: &ZnodePath, limit: Limit) -> Option<u32> {
        let mut all = self.0.iter();
        all.find_map(|declared| {
            declared
                .declaration
                .limit(limit)
                .filter(|_| declared.path.matches(path))
        })
    }

    pub fn rules(&self, path: &ZnodePath) -> PathRules {
        let stated = |limit| Some((limit, self.limit(path, limit)?));
        PathRules {
            kind: self
                .with_kind_at(path)
                .next()
                .map(|declared| declared.kind()),
            limits: Limit::ALL.into_iter().filter_map(stated).collect(),
        }
    }

    /// Returns the kind that is declared for exactly this path, unless the declaration also has
    /// names for the members. Single-znode declarations are skipped, because they leave open
    /// whether the znode is a lock or an election.
    pub(crate) fn stated_kind(&self, path: &ZnodePath) -> Option<DeclaredKind> {
        let first = self
            .with_kind_at(path)
            .find(|declared| !declared.is_single_znode())?;
        (!first.has_names()).then(|| first.kind())
    }

    /// Like [`Self::stated_kind`], but for a znode without children. A pattern that ends in `**`
    /// does not count here, because it also matches all the members.
    pub(crate) fn stated_leaf_kind(&self, path: &ZnodePath) -> Option<DeclaredKind> {
        let first = self.with_kind_at(path).next()?;
        (!first.has_names() && !first.declaration.path.ends_with("**")).then(|| first.kind())
    }

    /// Returns the [stated kind](Self::stated_kind) of a path if it is a mutex or an election.
    pub(crate) fn marked_kind(&self, lock: &ZnodePath) -> Option<LockKind> {
        match self.stated_kind(lock)? {
            DeclaredKind::Election => Some(LockKind::Election),
            DeclaredKind::Mutex => Some(LockKind::Mutex),
            _ => None,
        }
    }
}
