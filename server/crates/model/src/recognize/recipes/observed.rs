//! Recognises the locks whose names do not identify them, but which were seen to pass from client
//! to client like a lock. `learn/handovers.rs` collects that evidence, and stores its conclusion as
//! a [`Role`] of the path.

use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Confidence, LockKind, RecipeNames, ZnodePath};

use super::lock_or_election::says_election;
use super::release::NO_UNIQUE_NAMES;
use super::zookeeper::{first_label, has_lock_word, kind_of_label, kind_of_name};
use super::{DetectedLock, Detection, IdentityPin, Recipe, ReleaseRule, Structure, shapes, within};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Directory, MemberKind, sequence};
use crate::recognize::roles::{Role, Roles};
use crate::tree::Znode;

const NUMBERED_LOCK: Recipe = Recipe {
    names: &["unknown.Lock"],
    ..Recipe::DEFAULT
};

/// A lock whose contenders have no numbers, so that the oldest znode holds. A directory is taken
/// for such a lock only if a setting says so.
const UNNUMBERED_LOCK: Recipe = Recipe {
    names: &["unknown.UnnumberedLock"],
    protection: Some(NO_UNIQUE_NAMES),
    ..Recipe::DEFAULT
};

const RESOURCE_LOCKS: Recipe = Recipe {
    names: &["unknown.ResourceLocks"],
    structure: Structure::Lock(LockKind::Mutex, HolderRule::FirstOfLabel),
    ..Recipe::DEFAULT
};

impl DetectedLock {
    /// Whether only the behaviour of the clients suggests that this is a lock. No library, name or
    /// declaration supports it.
    pub(crate) fn is_guess(&self, path: &ZnodePath, holder: Option<&ZnodePath>) -> bool {
        let label = holder.and_then(|holder| sequence::split(holder.name()));
        let is_named = || {
            has_lock_word(path)
                || label.and_then(|(label, _)| kind_of_label(label)) == Some(LockKind::Mutex)
        };
        // The names of the znodes are "free" if the clients choose them, so that they identify no
        // lock library.
        let has_free_names = match self.rule {
            HolderRule::First { members, .. } => !members.watches_predecessor(),
            rule => matches!(rule, HolderRule::Znode { .. } | HolderRule::FirstOfLabel),
        };

        matches!(
            self.recipe.confidence,
            Confidence::Likely | Confidence::Observed
        ) && !matches!(
            self.kind_evidence,
            KindEvidence::Declaration | KindEvidence::Application
        ) && has_free_names
            && !is_named()
    }

    /// Whether this directory is shown as one lock but may contain several. Its clients choose the
    /// text before the sequence number themselves, and each such text may stand for a different
    /// resource.
    pub(crate) fn may_have_resources(&self) -> bool {
        matches!(
            self.rule,
            HolderRule::First {
                members: MemberKind::Sequential,
                ..
            }
        ) && self.kind == LockKind::Mutex
            && self.kind_evidence != KindEvidence::Declaration
            && self.is_unsettled()
    }

    /// Whether the tree alone cannot tell what this path is. The console must then observe how it
    /// passes from one holder to the next.
    pub(crate) fn is_unsettled(&self) -> bool {
        matches!(
            self.recipe.confidence,
            Confidence::Likely | Confidence::Observed
        ) && matches!(
            self.kind,
            LockKind::Mutex | LockKind::ReadWrite | LockKind::Election | LockKind::Group
        ) && !matches!(
            self.rule,
            HolderRule::SeveralLibraries | HolderRule::FirstOfLabel
        ) && !self.recipe.is_protected()
    }

    /// Whether the console knows the lock well enough to propose a release. A user may still
    /// release other locks.
    pub(crate) fn is_release_known(&self) -> bool {
        self.recipe.confidence != Confidence::Likely && self.release.pin != IdentityPin::Never
    }

    /// Marks a lock as confirmed by the way it passes from holder to holder. The effects of a
    /// release stay unknown: the names may be those of a library, but nothing shows that the
    /// library's code is running.
    pub(super) fn confirmed(mut self) -> Self {
        let pin = match self.rule {
            HolderRule::Znode { .. } => IdentityPin::Reread,
            _ => IdentityPin::Parent,
        };

        self.recipe.confidence = Confidence::Observed;
        self.kind_evidence = KindEvidence::Handovers;
        self.release = ReleaseRule {
            pin,
            ..ReleaseRule::UNKNOWN
        };
        self
    }
}

/// Corrects what was `found` in the tree by the [`Role`] that was learned for the path from the
/// behaviour of its clients. Only a guess or an unrecognised path is corrected.
pub(super) fn detect(
    directory: &Directory<'_>,
    roles: &Roles,
    found: Option<Detection>,
) -> Option<Detection> {
    let guess = match &found {
        Some(Detection::Lock(lock)) if lock.is_unsettled() => Some(lock),
        Some(_) => return found,
        None => None,
    };

    // Single-znode locks that several sessions hold side by side look like the members of a group.
    // So a directory whose children are known to be such locks is not a group.
    if guess.is_some_and(|lock| lock.kind == LockKind::Group)
        && has_single_locks(directory.path, roles)
    {
        return None;
    }

    let role = roles.get(&family_pattern(directory.path));
    if role == Some(&Role::ResourceLocks) && directory.members(MemberKind::Sequential).is_some() {
        return Some(Detection::Lock(
            apply(&RESOURCE_LOCKS, directory)?.confirmed(),
        ));
    }
    // The learned role applies only while the znode still has a shape that fits this role.
    let Some(role) = role.filter(|role| possible_role(directory, guess).as_ref() == Some(role))
    else {
        return found;
    };

    let lock = match guess {
        Some(lock) if matches!(lock.kind, LockKind::Mutex | LockKind::ReadWrite) => lock.clone(),
        _ if *role == Role::NumberedLock => numbered_lock(directory)?,
        _ => apply(&shapes::SINGLE_LOCK, directory)?,
    };
    Some(Detection::Lock(lock.confirmed()))
}

/// Builds the lock for one of this module's recipes, given the recipe's names. Returns `None` for
/// the names of any other recipe.
pub(super) fn by_names(directory: &Directory<'_>, names: &RecipeNames) -> Option<DetectedLock> {
    if RESOURCE_LOCKS.names.iter().eq(&names.0) {
        return apply(&RESOURCE_LOCKS, directory).map(DetectedLock::confirmed);
    }

    if UNNUMBERED_LOCK.names.iter().eq(&names.0) {
        return unnumbered_lock(directory).map(DetectedLock::confirmed);
    }

    let is_named = NUMBERED_LOCK.names.iter().eq(&names.0);
    is_named
        .then(|| numbered_lock(directory))?
        .map(DetectedLock::confirmed)
}

/// Builds a lock for a znode on the assumption that it is one, whatever its names suggest. An
/// ephemeral znode becomes a single-znode lock, but only if `may_be_single` is set. Returns `None`
/// if the lock would have no holder, or if the order of its contenders is unknown.
pub(super) fn any_lock(directory: &Directory<'_>, may_be_single: bool) -> Option<DetectedLock> {
    let lock = if directory.znode.is_ephemeral() {
        apply(&shapes::SINGLE_LOCK, directory).filter(|_| may_be_single)
    } else if numbered_kind(directory).is_some() || directory.all_are(MemberKind::NumberedItem) {
        numbered_lock(directory)
    } else {
        unnumbered_lock(directory).filter(|lock| lock.counts.held_by > 0)
    };
    lock.map(DetectedLock::confirmed)
}

fn unnumbered_lock(directory: &Directory<'_>) -> Option<DetectedLock> {
    let members = MemberKind::REGISTRATIONS
        .into_iter()
        .find(|kind| directory.all_are(*kind));
    let structure = Structure::mutex(members.unwrap_or(MemberKind::Ephemeral));
    apply(
        &Recipe {
            structure,
            ..UNNUMBERED_LOCK
        },
        directory,
    )
}

pub(super) fn numbered_lock(directory: &Directory<'_>) -> Option<DetectedLock> {
    let persistent = Some(MemberKind::NumberedItem).filter(|kind| directory.all_are(*kind));
    let members = numbered_kind(directory)
        .or(persistent)
        .unwrap_or(MemberKind::Sequential);
    let structure = Structure::mutex(members);
    apply(
        &Recipe {
            structure,
            ..NUMBERED_LOCK
        },
        directory,
    )
}

fn apply(recipe: &Recipe, directory: &Directory<'_>) -> Option<DetectedLock> {
    match recipe.apply(directory)? {
        Detection::Lock(lock) => Some(lock),
        Detection::Queue(_) => None,
    }
}

/// Whether the console has learned that some children of the directory are single-znode locks.
fn has_single_locks(directory: &ZnodePath, roles: &Roles) -> bool {
    const MAX_SCANNED: usize = 100;

    within(roles, directory)
        .take(MAX_SCANNED)
        .any(|(pattern, role)| {
            *role == Role::EphemeralLock && pattern.parent().as_ref() == Some(directory)
        })
}

/// Returns the role that a znode would have if it turned out to be a lock. `guess` is the lock that
/// the tree suggests at that path.
pub(crate) fn possible_role(
    directory: &Directory<'_>,
    guess: Option<&DetectedLock>,
) -> Option<Role> {
    if directory.znode.child_count() == 0 {
        return possible_single_role(directory.path, directory.znode);
    }

    let members = contender_kind(directory, guess)?;
    let is_candidate =
        first_label(directory, members).and_then(kind_of_label) == Some(LockKind::Election);

    // A number far beyond the directory's counter is an id with ten digits, not a sequence number.
    // This margin allows for the directory's stat lagging behind its children.
    const MAX_LAG: i64 = 10_000;
    let number = directory.members(members)?.first()?.sequence;
    let is_id = i64::from(number) > i64::from(directory.znode.stat().children_created()) + MAX_LAG;

    (!is_candidate && !is_id && !is_named_as_election(directory.path)).then_some(Role::NumberedLock)
}

/// Like [`possible_role`], for a znode that would be a lock by itself.
pub(crate) fn possible_single_role(path: &ZnodePath, znode: &Znode) -> Option<Role> {
    let is_leaf =
        znode.readable() && znode.child_count() == 0 && znode.stat().children_created() == 0;
    if !is_leaf || sequence::split(path.name()).is_some() || is_named_as_election(path) {
        return None;
    }

    match znode.is_ephemeral() {
        true => Some(Role::EphemeralLock),
        false => has_lock_word(path).then_some(Role::PersistentLock),
    }
}

/// Returns the kind of the children that would be the contenders if the directory were a lock.
/// Persistent children count only if `guess` already treats them as contenders, which requires a
/// name that suggests a lock.
pub(crate) fn contender_kind(
    directory: &Directory<'_>,
    guess: Option<&DetectedLock>,
) -> Option<MemberKind> {
    match guess.filter(|lock| lock.rule.has_queue()) {
        Some(lock) => lock.rule.member_kind(),
        None => numbered_kind(directory),
    }
}

/// Returns the only kind of numbered contenders in a directory. Returns `None` if there are several
/// kinds, because their order is unknown.
fn numbered_kind(directory: &Directory<'_>) -> Option<MemberKind> {
    let kinds = directory
        .member_index?
        .members
        .iter()
        .map(|(kind, _)| *kind);
    let mut kinds = kinds.filter(|kind| kind.contends() && kind.is_numbered());
    kinds.next().filter(|_| kinds.next().is_none())
}

fn is_named_as_election(path: &ZnodePath) -> bool {
    kind_of_name(path.name()) == Some(LockKind::Election)
        || path.segments().rev().take(2).any(says_election)
}
