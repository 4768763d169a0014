//! One cluster's tree, kept up to date by watches, polling and batched reads.
//!
//! The [`follower`] connects and scans the tree. Watches and the [`poller`] then mark changed znodes as dirty, and the [`updater`] reads
//! them again. Only the [`Writer`] changes the tree. Everything else reads revisions through [`Mirror`].

mod batch;
mod catch_up;
mod child_watches;
mod follower;
mod health;
mod identity;
mod journal;
mod listings;
mod lock_poller;
mod oversize;
mod pass;
mod poller;
mod reader;
mod rollback;
mod scan;
mod session;
#[cfg(test)]
mod simulation;
mod store;
mod throttle;
mod transactions;
mod tree_memory;
mod tree_poller;
mod updater;
mod values;

pub use catch_up::Reread;
pub(crate) use follower::{TreeCheck, follow};
pub use identity::{Landmark, NoAnswer, find_ensemble};
pub(crate) use identity::{Likeness, TreeIdentity, existed_before};
pub use journal::Journal;
pub use reader::Reader;
pub use store::{ChangeReceiver, Mirror, MirrorStats};
pub(crate) use store::{SessionState, Writer, create};
pub use values::EarlierValues;
