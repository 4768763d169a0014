//! Roles: facts about a path that only the behaviour of its clients can show. `learn` collects the
//! evidence, and `recognize` applies the roles.

use std::borrow::Cow;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use zooscope_protocol::ZnodePath;

use super::members::sequence;

/// The role of each path. Locks are keyed by the pattern of their family. Queues and directories of
/// claims are keyed by their own path, because sibling queues have different directories of claims.
pub(crate) type Roles = OrdMap<ZnodePath, Role>;

/// What the clients use a path for, as their behaviour has shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A directory in which the child with the lowest number holds the lock.
    NumberedLock,
    /// A directory with one lock for each label, which is the text before the sequence number. The
    /// child with the lowest number of each label holds.
    ResourceLocks,
    /// An ephemeral znode whose creator holds the lock.
    EphemeralLock,
    /// A persistent znode whose creator holds the lock.
    PersistentLock,
    /// A directory of items.
    Queue {
        /// The directory in which consumers claim the items.
        claims: Option<ZnodePath>,
        /// How the claims in that directory are named.
        #[serde(default)]
        claim_names: ClaimNames,
        /// Whether the items were seen to leave in order. Only a hand-written queue needs that
        /// evidence.
        is_confirmed: bool,
    },
    /// A directory of claims, even if it is unclear to which queue they belong.
    Claims,
}

/// How the name of a claim follows from the name of its item. For example, Indoqa's queue claims
/// `item-7` of `queue-1` as `queue-1|item-7`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClaimNames {
    #[default]
    Same,
    /// The name of the claim has this text before that of the item.
    ClaimPrefix(String),
    /// The name of the item has this text before that of the claim.
    ItemPrefix(String),
    /// The claim is beside its item, and has this text after the item's name. The layout shows
    /// that, so it is never saved as a lesson.
    #[serde(skip)]
    ClaimSuffix(String),
}

impl ClaimNames {
    /// Works out how the names of an item and a claim are related. Returns `None` unless one name
    /// ends with the other. Sharing only the number is not enough, because a lock that is taken
    /// once for each item has the same numbers.
    pub(crate) fn between(item: &str, claim: &str) -> Option<Self> {
        let prefix = |long: &str, short: &str| {
            let has_label = sequence::split(short).is_some_and(|(label, _)| !label.is_empty());
            long.strip_suffix(short)
                .filter(|_| has_label)
                .map(str::to_owned)
        };

        if item == claim {
            return Some(Self::Same);
        }
        let of_claim = prefix(claim, item).map(Self::ClaimPrefix);
        of_claim.or_else(|| prefix(item, claim).map(Self::ItemPrefix))
    }

    /// Returns the name of the item to which a claim belongs, or `None` if the claim belongs to
    /// another queue.
    pub(crate) fn item_of<'a>(&self, claim: &'a str) -> Option<Cow<'a, str>> {
        match self {
            Self::Same => Some(claim.into()),
            Self::ClaimPrefix(prefix) => claim.strip_prefix(prefix).map(Cow::from),
            Self::ItemPrefix(prefix) => Some(format!("{prefix}{claim}").into()),
            Self::ClaimSuffix(suffix) => claim.strip_suffix(suffix).map(Cow::from),
        }
    }

    pub(crate) fn claim_of<'a>(&self, item: &'a str) -> Cow<'a, str> {
        match self {
            Self::Same => item.into(),
            Self::ClaimPrefix(prefix) => format!("{prefix}{item}").into(),
            Self::ItemPrefix(prefix) => item.strip_prefix(prefix).unwrap_or(item).into(),
            Self::ClaimSuffix(suffix) => format!("{item}{suffix}").into(),
        }
    }

    /// The names that were learned for the claims of a queue in a directory.
    pub(crate) fn learned<'a>(roles: &'a Roles, queue: &ZnodePath, place: &ZnodePath) -> &'a Self {
        match roles.get(queue) {
            Some(Role::Queue {
                claims: Some(claims),
                claim_names,
                ..
            }) if claims == place => claim_names,
            _ => &Self::Same,
        }
    }
}
