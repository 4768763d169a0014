//! Layouts that the configuration declares.
//!
//! The members are the children whose whole name matches; the rest follows from the declared kind. A declared directory without
//! children is a lock or a queue, too. One that has children but no member is recognised like any other directory.

use std::sync::Arc;

use zooscope_protocol::recipe::DeclaredKind;
use zooscope_protocol::{Confidence, LockKind, QueueKind};

use super::release::{IdentityPin, ReleaseRule};
use super::{DetectedLock, DetectedQueue, Detection, QueueLayout, Recipe, Structure};
use crate::holders::HolderRule;
use crate::members::{DeclaredRecipe, Directory};

const RECIPE: Recipe = Recipe {
    confidence: Confidence::Declared,
    release: ReleaseRule {
        pin: IdentityPin::Parent,
        revoke: Err("A declared recipe does not describe how to ask its program to release."),
        waiter_deleted: "It is not known how the program reacts if its znode is deleted while it waits.",
        ..ReleaseRule::UNKNOWN
    },
    ..Recipe::DEFAULT
};

const NO_UNIQUE_NAMES: &str = "The next holder's znode could have the same name and be mistaken for this one. If names are never used \
                               twice, set `unique_names` in the declared recipe. If they contain a sequence number, add the group \
                               `sequence` to `members`.";

const NO_SEQUENCE: &str = "The console cannot give an item a new number, because the declared recipe does not say where the number is. If \
                           ZooKeeper numbers the items, add the group `sequence` to `members`.";

pub(super) fn detect(directory: &Directory<'_>) -> Option<Detection> {
    let declared = directory.declared()?;
    let is_empty = || {
        let znode = directory.znode;
        znode.child_count() == 0 && !znode.is_ephemeral() && znode.readable()
    };
    if directory.members(declared.member_kind()).is_none() && !is_empty() {
        return None;
    }
    Some(match structure(declared) {
        Structure::Lock(kind, rule) => {
            let mut lock = DetectedLock::new(directory, &RECIPE, kind, rule);
            lock.recipe.declared = Some(Arc::clone(declared));
            if declared.declaration().unique_names {
                lock.release.pin = IdentityPin::UniqueName;
            }
            lock.recipe.hands_off =
                (kind != LockKind::Group && !declared.has_unique_names()).then_some(NO_UNIQUE_NAMES);
            Detection::Lock(lock)
        }
        Structure::Queue(kind, layout) => {
            let mut queue = DetectedQueue::new(directory, &RECIPE, kind, layout)?;
            queue.recipe.declared = Some(Arc::clone(declared));
            queue.recipe.hands_off = (!declared.is_numbered).then_some(NO_SEQUENCE);
            Detection::Queue(queue)
        }
    })
}

fn structure(declared: &DeclaredRecipe) -> Structure {
    let members = declared.member_kind();
    let queue = |kind| Structure::Queue(kind, QueueLayout::Children(members));
    match declared.declaration().kind {
        DeclaredKind::Mutex => Structure::Lock(LockKind::Mutex, HolderRule::first(members)),
        DeclaredKind::Election => Structure::Lock(LockKind::Election, HolderRule::leader(members)),
        DeclaredKind::ReadWrite => Structure::Lock(LockKind::ReadWrite, HolderRule::read_write(members)),
        DeclaredKind::Semaphore => {
            let capacity = declared.declaration().capacity.unwrap_or(1);
            Structure::Lock(LockKind::Semaphore, HolderRule::FirstFew { members, capacity })
        }
        DeclaredKind::Group => Structure::Lock(LockKind::Group, HolderRule::Group(members)),
        DeclaredKind::Queue => queue(QueueKind::Fifo),
        DeclaredKind::PriorityQueue => queue(QueueKind::Priority),
    }
}
