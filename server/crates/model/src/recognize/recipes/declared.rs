//! Recognises the locks and queues that a setting declares.
//!
//! The members are the children whose whole name matches the declared pattern. Everything else
//! follows from the declared kind. A declared directory without children is a lock or a queue, too.
//! A directory that has children but no member is recognised like any other directory.
//!
//! A setting can also declare a kind without a pattern for names. That only corrects what the
//! console recognises by itself, so a known library keeps its recipe.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Confidence, LockKind, LockMode, QueueKind};

use super::release::{IdentityPin, NO_UNIQUE_NAMES, ReleaseRule};
use super::{Detection, QueueLayout, Recipe, Structure, observed};
use crate::recognize::holders::{HolderRule, lease_end};
use crate::recognize::members::{Declarations, DeclaredRecipe, Directory, MemberKind, sequence};
use crate::tree::Znode;

pub(super) const NO_SEQUENCE: Guidance = Guidance::Description(
    "The console cannot give an item a new number, because it finds none in some names. If ZooKeeper \
     numbers the items, add the group `sequence` to `members` in the queue's setting.",
);

pub(super) const EPHEMERAL_ITEMS: Guidance = Guidance::Description(
    "Its items are ephemeral. A moved item would no longer end with the session of its producer.",
);

pub(super) const HAS_CLAIMS: Guidance = Guidance::Description(
    "Its consumers claim items with znodes beside them. The console cannot make an action wait for such a claim, so use the \
     application to change this queue.",
);

pub(super) const RELEASE: ReleaseRule = ReleaseRule {
    revoke: Err(Guidance::Description(
        "A declared recipe does not describe how to ask its application to release.",
    )),
    ..ReleaseRule::UNKNOWN
};

/// Detects the lock or queue that a setting declares at this directory with a pattern for its
/// names.
pub(super) fn detect(directory: &Directory<'_>) -> Option<Detection> {
    let declared = directory.declared()?;
    let znode = directory.znode;
    let is_match = if declared.is_single_znode() {
        let is_persistent =
            declared.declaration().persistent && znode.stat().children_created() == 0;
        znode.child_count() == 0 && (znode.is_ephemeral() || is_persistent)
    } else {
        let is_empty = znode.child_count() == 0 && !znode.is_ephemeral() && znode.readable();
        is_empty || directory.members(declared.member_kind()).is_some()
    };
    (is_match && declared.has_names()).then(|| apply(directory, declared))?
}

/// Corrects what the console has `found` by itself, if a setting declares only the kind of the path
/// and no pattern for the names of its members. A protected lock or queue is never changed.
pub(super) fn correct(
    directory: &Directory<'_>,
    declarations: &Declarations,
    found: Option<Detection>,
) -> Option<Detection> {
    let Some(kind) = declarations.stated_kind(directory.path) else {
        return found;
    };

    match (kind, found) {
        (_, Some(found)) if found.recipe().is_protected() => Some(found),
        (DeclaredKind::Plain, _) => None,
        (DeclaredKind::Queue, Some(Detection::Queue(mut queue))) => {
            if queue.recipe.confidence == Confidence::Likely {
                queue.recipe.confidence = Confidence::Declared;
            }
            Some(Detection::Queue(queue))
        }
        (DeclaredKind::Queue, found) => match directory.members(MemberKind::DeclaredItem) {
            Some(_) => apply(directory, directory.declared()?),
            None => found,
        },
        (_, Some(Detection::Lock(lock))) if lock.kind != LockKind::Group => {
            Some(Detection::Lock(lock))
        }
        (_, found) => {
            let may_be_single = declarations.stated_leaf_kind(directory.path).is_some();
            observed::any_lock(directory, may_be_single)
                .map(Detection::Lock)
                .or(found)
        }
    }
}

/// Returns a placeholder lock or queue for an empty directory whose kind is declared. It is used
/// until a client creates a znode that shows the real recipe.
pub(crate) fn stated_while_empty(
    directory: &Directory<'_>,
    declarations: &Declarations,
) -> Option<Detection> {
    match declarations.stated_leaf_kind(directory.path)? {
        _ if directory.znode.child_count() > 0 || directory.znode.is_ephemeral() => None,
        DeclaredKind::Plain => None,
        DeclaredKind::Queue => apply(directory, directory.declared()?),
        // A znode with data that never had children may be a lock that is held for as long as it
        // exists, so it must not be shown as free.
        _ if !directory.znode.data().is_empty()
            && directory.znode.stat().children_created() == 0 =>
        {
            None
        }
        _ => Some(Detection::Lock(
            observed::numbered_lock(directory)?
                .confirmed()
                .judged(declarations, directory),
        )),
    }
}

/// Returns the reason why the items of a queue without declared names cannot be moved, if there is
/// one.
fn item_protection(directory: &Directory<'_>, declared: &DeclaredRecipe) -> Option<Guidance> {
    let items = directory.members(MemberKind::DeclaredItem)?;

    // Checking the last item is enough, because items without a number are sorted last.
    let last = items.ordered.last()?;
    if !declared.has_number(&last.name) || !sequence::fits_counter(last.sequence, directory.znode) {
        return Some(NO_SEQUENCE);
    }
    (items.persistent_count < items.len()).then_some(EPHEMERAL_ITEMS)
}

fn apply(directory: &Directory<'_>, declared: &DeclaredRecipe) -> Option<Detection> {
    let structure = structure(declared, directory.znode)?;
    let unique_names = declared.declaration().unique_names;
    let protection = match structure {
        Structure::Lock(LockKind::Group, _) | Structure::Lock(_, HolderRule::Znode { .. }) => None,
        Structure::Lock(..) => (!declared.is_numbered && !unique_names).then_some(NO_UNIQUE_NAMES),
        Structure::Queue(..) if directory.members(MemberKind::ItemClaim).is_some() => {
            Some(HAS_CLAIMS)
        }
        Structure::Queue(..) if !declared.has_names() => item_protection(directory, declared),
        Structure::Queue(..) => (!declared.is_numbered).then_some(NO_SEQUENCE),
    };

    let release = ReleaseRule {
        pin: if unique_names {
            IdentityPin::UniqueName
        } else if declared.is_single_znode() {
            IdentityPin::Reread
        } else {
            IdentityPin::Parent
        },
        ..RELEASE
    };

    Recipe {
        structure,
        confidence: Confidence::Declared,
        protection,
        release,
        ..Recipe::DEFAULT
    }
    .apply(directory)
}

fn structure(declared: &DeclaredRecipe, znode: &Znode) -> Option<Structure> {
    let members = declared.member_kind();
    let queue = |kind| Structure::Queue(kind, QueueLayout::WithClaims(members));
    Some(match declared.kind() {
        DeclaredKind::Plain => return None,
        DeclaredKind::Mutex => Structure::mutex(members),
        DeclaredKind::Election => Structure::election(members),
        DeclaredKind::ReadWrite => Structure::read_write(members),
        DeclaredKind::Semaphore => {
            let capacity = declared.declaration().capacity.unwrap_or(1);
            Structure::Lock(
                LockKind::Semaphore,
                HolderRule::FirstFew { members, capacity },
            )
        }
        DeclaredKind::Group => Structure::group(members),
        DeclaredKind::Queue => queue(QueueKind::Fifo),
        DeclaredKind::PriorityQueue => queue(QueueKind::Priority),
        DeclaredKind::SingleZnode if lease_end(znode.data()).is_some() => {
            Structure::single(LockKind::Lease, LockMode::Lease)
        }
        DeclaredKind::SingleZnode => Structure::single(LockKind::Mutex, LockMode::Exclusive),
    })
}
