#![doc = include_str!("../README.md")]

mod apply;
mod damage;
mod data_directory;
mod data_file;
mod jute;
mod listing;
mod load;
mod log;
mod query;
mod snapshot;
mod startup;
mod stream;
mod transaction;
mod tree;

pub use damage::{Damage, DamageKind};
pub use data_directory::{Change, DataDirectory, DeleteCause, Effect, Step, StepKind};
pub use data_file::{DataFile, LogFile, SnapshotFile};
pub use listing::{DirectoryListing, FindError};
pub use load::LoadError;
pub use query::{ChangeFilter, GroupBy, SubtreeDeletion, Sum};
pub use snapshot::{Snapshot, SnapshotZnode, StoredStat};
pub use startup::check_start;
pub use stream::{Entry, TransactionStream};
pub use transaction::{Acl, CreateMode, Operation, Parts, Paths, Place, Transaction};
pub use tree::{Position, State, Znode};
