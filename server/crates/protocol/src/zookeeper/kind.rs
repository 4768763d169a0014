//! The kinds of locks and queues, the libraries that create them, and how certain their recognition
//! is.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum LockKind {
    /// The lock has one holder at a time.
    #[default]
    Mutex,
    /// The lock is held by many readers or by one writer.
    ReadWrite,
    /// The lock has as many holders as there are leases.
    Semaphore,
    /// The election has one leader, and the other contenders are candidates.
    Election,
    /// The lock has one holder until a fixed time.
    Lease,
    /// Participants wait until the barrier opens, and then count as holders.
    Barrier,
    /// Group membership, without holders.
    Group,
}

impl LockKind {
    /// Returns whether several clients can hold such a lock at once while others wait in line.
    pub fn has_shared_holds(self) -> bool {
        matches!(self, Self::ReadWrite | Self::Semaphore)
    }
}

/// The order in which consumers take items.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueKind {
    /// Items are taken in the order of their creation.
    #[default]
    Fifo,
    /// Items are taken by priority, and then in the order of their creation.
    Priority,
    /// Items are taken in the order of their due times, and not before they are due.
    Delay,
    /// Items are taken in the order of their creation, and have IDs.
    Id,
    /// Items are taken in the order of their creation. A consumer locks an item while processing
    /// it.
    Locking,
    /// Dead letters of this console, which nobody consumes.
    DeadLetter,
}

/// The confidence that a directory belongs to a recipe.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Confidence {
    /// The configuration declares the recipe.
    Declared,
    /// No other application is known to create this layout.
    Certain,
    /// Other applications may create the same layout. Actions are disabled unless the configuration
    /// declares the recipe.
    #[default]
    Likely,
    /// The layout proves nothing, but the console has seen clients use the directory as this recipe
    /// does. Actions come with a warning.
    Observed,
}

/// The libraries and classes that create a layout, such as `kazoo.Lock`. In JSON a string, or a
/// list if several share one layout.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct RecipeNames(pub Vec<String>);

impl RecipeNames {
    pub fn one(name: &str) -> Self {
        Self(vec![name.to_owned()])
    }
}

impl fmt::Display for RecipeNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(" or "))
    }
}

impl fmt::Debug for RecipeNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for RecipeNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.as_slice() {
            [name] if serializer.is_human_readable() => serializer.serialize_str(name),
            names => names.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for RecipeNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Names {
            One(String),
            Several(Vec<String>),
        }

        if !deserializer.is_human_readable() {
            return Vec::deserialize(deserializer).map(Self);
        }

        Ok(match Names::deserialize(deserializer)? {
            Names::One(name) => Self(vec![name]),
            Names::Several(names) => Self(names),
        })
    }
}
