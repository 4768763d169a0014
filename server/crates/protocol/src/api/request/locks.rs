//! Locks, their families and their deadlocks.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact};
use crate::api::{LockBody, Page};
use crate::stream::view::Deadlock;
use crate::tree::lock::LockSort;
use crate::{LockFamily, Timestamp, ZnodePath};

/// A page of locks, each with its first 100 holders and waiters.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LocksRequest {
    /// Selects only the rows whose path, identity or session contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// Whether to omit membership groups, whose members neither hold nor wait.
    #[serde(default)]
    pub without_groups: bool,
    /// Whether to omit the locks that belong to a family, unless they have a problem.
    /// `locks/families` lists the families.
    #[serde(default)]
    pub fold_families: bool,
    /// Selects only the locks of the family with this pattern, such as `/locks/order-*`.
    pub family: Option<ZnodePath>,
    #[serde(default)]
    pub sort: LockSort,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// The value of `next` from the previous page.
    pub after: Option<String>,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for LocksRequest {
    const PATH: &str = "/clusters/{cluster}/locks";
    type Answer = Page<LockBody>;
}

/// The families of locks, sorted by pattern. A family consists of ten or more sibling locks whose
/// names differ only in a number or an id.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FamiliesRequest {
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for FamiliesRequest {
    const PATH: &str = "/clusters/{cluster}/locks/families";
    type Answer = Vec<LockFamily>;
}

/// One lock with all its holders and waiters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LockRequest {
    pub path: ZnodePath,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for LockRequest {
    const PATH: &str = "/clusters/{cluster}/locks/at";
    type Answer = LockBody;
}

/// The cycles of the wait graph.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeadlocksRequest {
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for DeadlocksRequest {
    const PATH: &str = "/clusters/{cluster}/deadlocks";
    type Answer = Vec<Deadlock>;
}

impl Redact for LockBody {
    fn redact(&mut self, reader: &dyn Reader) {
        self.lock.redact(reader);
        self.detection_reason.redact(reader);
        self.remedies.redact(reader);
        self.fixes.redact(reader);
    }
}
