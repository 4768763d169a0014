#![doc = include_str!("../README.md")]

mod apply;
mod damage;
mod directory;
mod history;
mod jute;
mod load;
mod log;
mod query;
mod snapshot;
mod stream;
mod transaction;
mod tree;

pub use damage::{Damage, DamageKind};
pub use directory::{DataDirectory, DataFile, FindError, LogFile, SnapshotFile};
pub use history::{Change, DeleteCause, Effect, History, Step, StepKind};
pub use load::LoadError;
pub use query::{ChangeFilter, GroupBy, SubtreeDeletion, Sum};
pub use snapshot::{Snapshot, SnapshotZnode, StoredStat};
pub use stream::{Entry, TransactionStream};
pub use transaction::{Acl, CreateMode, Operation, Parts, Paths, Place, Transaction};
pub use tree::{Position, State, Znode};
