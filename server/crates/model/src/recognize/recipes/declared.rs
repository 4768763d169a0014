//! Layouts that the configuration declares.
//!
//! The members are the children whose whole name matches; the rest follows from the declared kind. A declared directory without
//! children is a lock or a queue, too. One that has children but no member is recognised like any other directory.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::recipe::DeclaredKind;
use zooscope_protocol::{Confidence, LockKind, LockMode, QueueKind};

use super::release::{IdentityPin, ReleaseRule};
use super::{Detection, QueueLayout, Recipe, Structure};
use crate::recognize::holders::{HolderRule, lease_end};
use crate::recognize::members::{DeclaredRecipe, Directory, MemberKind};
use crate::tree::Znode;

pub(super) const NO_UNIQUE_NAMES: Guidance = Guidance::Description(
    "The next holder's znode could have the same name and be mistaken for this one. If names are never used twice, set \
     `unique_names` in the declared recipe. If they contain a sequence number, add the group `sequence` to `members`.",
);

pub(super) const NO_SEQUENCE: Guidance = Guidance::Description(
    "The console cannot give an item a new number, because the declared recipe does not say where the number is. If ZooKeeper \
     numbers the items, add the group `sequence` to `members`.",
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
    if !is_match {
        return None;
    }

    let structure = structure(declared, znode);
    let unique_names = declared.declaration().unique_names;
    let protection = match structure {
        Structure::Lock(LockKind::Group, _) | Structure::Lock(_, HolderRule::Znode { .. }) => None,
        Structure::Lock(..) => (!declared.is_numbered && !unique_names).then_some(NO_UNIQUE_NAMES),
        Structure::Queue(..) if directory.members(MemberKind::ItemClaim).is_some() => {
            Some(HAS_CLAIMS)
        }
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

fn structure(declared: &DeclaredRecipe, znode: &Znode) -> Structure {
    let members = declared.member_kind();
    let queue = |kind| Structure::Queue(kind, QueueLayout::WithClaims(members));
    match declared.kind() {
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
    }
}
