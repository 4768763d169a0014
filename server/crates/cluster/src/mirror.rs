#![cfg_attr(doc, doc = include_str!("mirror/README.md"))]

mod batch;
mod budget;
mod callers;
mod catch_up;
mod driver;
mod follower;
mod health;
mod identity;
mod journal;
mod oversize;
mod publisher;
mod reader;
mod removals;
mod rollback;
mod scan;
mod session;
#[cfg(test)]
mod simulation;
mod store;
mod throttle;
mod tombstones;
mod tracker;
mod tree_memory;
mod values;

pub use catch_up::Reread;
pub(crate) use follower::{TreeCheck, follow};
pub use identity::{Landmark, NoAnswer, find_ensemble};
pub(crate) use identity::{Likeness, TreeIdentity, existed_before};
pub use journal::{EventFeed, Journal};
pub use reader::Reader;
pub use removals::Removal;
pub use store::{ChangeReceiver, Mirror, MirrorStats};
pub(crate) use store::{SessionState, Writer, create};
pub use tombstones::Tombstone;
pub use values::EarlierValues;
