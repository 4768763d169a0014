//! What only the behaviour of its clients shows about a path. `learn` collects that evidence, and recognition applies it.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use zooscope_protocol::ZnodePath;

/// Locks by the pattern of their family. Queues and their claims by path, because siblings have different directories of claims.
pub(crate) type Roles = OrdMap<ZnodePath, Role>;

/// What the clients use a path for, as their behaviour has shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A directory whose lowest number holds.
    NumberedLock,
    /// A directory in which the lowest number of each label holds.
    ResourceLocks,
    /// An ephemeral znode whose creator holds.
    EphemeralLock,
    /// The same with a persistent znode.
    PersistentLock,
    /// A directory of items.
    Queue {
        /// Where consumers claim them.
        claims: Option<ZnodePath>,
        /// Whether they have left in order. Only a hand-written queue needs that evidence.
        is_confirmed: bool,
    },
    /// A directory of claims, even if it is unclear to which queue they belong.
    Claims,
}
