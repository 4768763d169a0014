//! Families: many sibling locks whose names differ only in a number or an id, such as one lock for
//! each order.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::finding::HarmLevel;
use crate::tree::lock::LockSort;
use crate::{Lock, Timestamp, ZnodePath};

/// A family of locks, summarized as one row. A family consists of sibling locks whose names differ
/// only in a number or an id. The figures include only the locks that the reader may see.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockFamily {
    /// The path of the family's locks, with `*` in place of each number or id in their name, such
    /// as `/locks/order-*`.
    pub pattern: ZnodePath,
    /// The number of locks in the family, including the empty directories that lists omit. It can
    /// be 0 if ZooKeeper has just removed all empty directories.
    pub locks: u32,
    /// The number of the family's locks that are held.
    pub held: u32,
    /// The number of the family's locks that have waiters.
    pub contended: u32,
    /// The number of waiters at all locks of the family. Not meaningful unless `waiters_are_known`.
    pub waiter_count: u32,
    /// Whether the waiters can be counted. False if waiters at these locks create no znodes.
    pub waiters_are_known: bool,
    /// When the oldest waiter at any lock of the family queued.
    pub waiting_since: Option<Timestamp>,
    /// The acquisitions per second at all locks of the family, including locks that no longer
    /// exist. The value is measured like the `rate` of a lock, and is `None` in the same cases. It
    /// is also `None` if the policy may hide some of the locks from the reader.
    pub rate: Option<f64>,
    /// The level of the worst problem at any lock of the family.
    pub harm_level: HarmLevel,
    /// The 5 locks of the family with the longest waits, in that order, each with its first holder
    /// and waiter.
    pub contended_members: Vec<Lock>,
}

impl LockFamily {
    /// The order of two families in a list. Ties are broken by pattern.
    pub fn order(&self, other: &Self, sort: LockSort) -> Ordering {
        (self.sort_key(sort), &self.pattern).cmp(&(other.sort_key(sort), &other.pattern))
    }

    fn sort_key(&self, sort: LockSort) -> i64 {
        match sort {
            LockSort::Worst => self.harm_level.rank(),
            LockSort::Waiting => self.waiting_since.map_or(i64::MAX, |time| time.0),
            LockSort::Held | LockSort::Path => 0,
        }
    }
}

impl Redact for LockFamily {
    fn redact(&mut self, reader: &dyn Reader) {
        self.contended_members.redact(reader);
    }
}
