//! One cluster's tree, kept up to date by a recursive watch and batched reads.
//!
//! The [`follower`] connects, scans the tree and then reads the znodes that the watch reports as changed. Only its [`Writer`]
//! changes the tree. Everything else reads revisions through [`Mirror`].

mod follower;
mod journal;
mod reader;
mod store;
mod throttle;
mod values;

pub use follower::follow;
pub use journal::Journal;
pub use reader::Reader;
pub use store::{ChangeReceiver, Mirror, MirrorStats, Writer, create};
pub use values::ValueHistory;
