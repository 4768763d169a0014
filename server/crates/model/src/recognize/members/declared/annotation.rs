//! The parts of declarations that describe no layout: notes, runbooks, `actions = false`, the kind of a detected lock, and the claims of a queue.
//!
//! Only the last two are stored in the catalogue. The others are looked up by path, so they also apply to idle locks and to plain znodes.

use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::protection::Protection;
use zooscope_protocol::recipe::{DeclaredKind, IdentityDecoder};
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
    let is_mark = matches!(kind, Some(DeclaredKind::Mutex | DeclaredKind::Election));
    let describes_members = declaration.persistent
        || declaration.unique_names
        || declaration.identity != IdentityDecoder::default();
    let has_effect =
        is_mark || !declaration.actions || note.is_some() || runbook.is_some() || claims.is_some();
    let may_be_queue = matches!(
        kind,
        None | Some(DeclaredKind::Queue | DeclaredKind::PriorityQueue)
    );

    let problems = [
        (
            is_layout && kind.is_none(),
            "kind",
            "choose the type of lock or queue, for example `mutex`",
        ),
        (
            !is_layout && (describes_members || kind.is_some() && !is_mark),
            "members",
            "enter a pattern for the member names. Without one, the type can only be a mutex or an election, and no other \
             option for members can be set",
        ),
        (
            !is_layout && !has_effect,
            "members",
            "the recipe has no effect; add member names, a type, a note or a runbook, or disable actions",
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
        None => Ok(()),
    }
}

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

/// The URL becomes a link in the frontend, in Slack and in Markdown, so it must neither run a script nor end the link.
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
    /// Whether its note and its `actions` apply: at and below its path, and to the dead letters there.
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

    /// Set if any declaration switches actions off for a znode.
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

    /// The kind with which the first annotation marks the lock at exactly this path.
    pub(crate) fn marked_kind(&self, lock: &ZnodePath) -> Option<LockKind> {
        let annotations = self.0.iter().filter(|declared| !declared.is_layout());
        let mut matching = annotations.filter(|declared| declared.path.matches(lock));

        matching.find_map(|declared| match declared.declaration.kind? {
            DeclaredKind::Election => Some(LockKind::Election),
            DeclaredKind::Mutex => Some(LockKind::Mutex),
            _ => None,
        })
    }
}
