//! The queries for locks, their answers, and the redaction of those answers.
//!
//! In this file, a *member* is a holder or waiter of one lock. A *family* is a set of sibling locks
//! whose names differ only in a number or an id, such as `/locks/order-*`; a list can show them as
//! one row.

use serde::{Deserialize, Serialize};

use super::ListQuery;
use crate::access::redact::{Reader, Redact, already_restricted};
use crate::action::remedy::{HolderRemedies, Remedy};
use crate::cluster::ensemble::UnknownWatches;
use crate::fact::Statement;
use crate::tree::lock::LockSort;
use crate::tree::recipe::{DetectionReason, RecipeTrial};
use crate::{Lock, LockFamily, Member, ZnodePath};

/// Selects one page of a flat list of locks, for the HTTP API and the metrics. The answer has a
/// cursor for the next page, and no rows for families. The stream uses [`LockListQuery`] instead.
///
/// The search text of `list` matches the path of a lock, and the identities and sessions of its
/// holders and waiters.
#[derive(Debug, Clone, Copy)]
pub struct LocksQuery<'a> {
    pub list: ListQuery<'a, LockSort>,
    /// Whether to omit directories that only register the members of a group
    /// ([`LockKind::Group`](crate::LockKind::Group)). They count as locks, although nobody holds
    /// them or waits for them.
    pub without_groups: bool,
    pub scope: LockScope<'a>,
    /// The maximum number of holders to include for each lock.
    pub max_holders: usize,
    /// The maximum number of waiters to include for each lock.
    pub max_waiters: usize,
}

/// Selects the locks that a list is made from. The scopes differ mainly in how they treat the locks
/// of a [family](LockFamily).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockScope<'a> {
    /// Every lock, whether or not it belongs to a family.
    All,
    /// All locks, except those that are represented by the row of their family. A lock with a
    /// problem is always included.
    Folded,
    /// Only the locks of the family with this pattern.
    Family(&'a ZnodePath),
    /// Only the locks with these paths, and the families with these patterns.
    Chosen(&'a [ZnodePath]),
}

/// Selects the families that lists show as one row, sorted by pattern.
#[derive(Debug, Clone, Copy)]
pub struct FamiliesQuery;

/// Selects the list of locks that the stream sends to the frontend. Unlike [`LocksQuery`], it has
/// no pages: the answer has the first locks sorted by [section](Lock::section), a row for each
/// family, and the size of each section.
///
/// Directories that only register the members of a group
/// ([`LockKind::Group`](crate::LockKind::Group)) are never included.
#[derive(Debug, Clone, Copy)]
pub struct LockListQuery<'a> {
    /// Selects only the locks that have this text in their path, or in the identity or session of a
    /// holder or waiter, ignoring case. A family is matched by its pattern.
    pub text: &'a str,
    pub sort: LockSort,
    /// The maximum number of locks. The same limit applies separately to the families.
    pub limit: usize,
    pub scope: LockScope<'a>,
}

/// Selects one lock with its holders and waiters, and with the remedies that an operator could
/// apply.
#[derive(Debug, Clone, Copy)]
pub struct LockQuery<'a> {
    pub path: &'a ZnodePath,
    /// The maximum number of holders, and of waiters.
    pub max_members: usize,
}

/// Whether there is a lock at a path. Much cheaper than [`LockQuery`], which plans the remedies.
#[derive(Debug, Clone, Copy)]
pub struct IsLockQuery<'a>(pub &'a ZnodePath);

/// Finds one holder or waiter of a lock. If `lock` is the path of a queue, it finds the consumer of
/// one claim.
#[derive(Debug, Clone, Copy)]
pub struct MemberQuery<'a> {
    pub lock: &'a ZnodePath,
    pub member: &'a ZnodePath,
}

/// The locks and families that match a query.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct LockList {
    pub sort: LockSort,
    /// The number of all matching locks, regardless of the limit. Locks that are shown only through
    /// the row of their family are not counted.
    pub total: u32,
    /// The first locks in the order of [`Lock::order_by_section`], each with at most 4 holders and
    /// 1 waiter.
    pub rows: Vec<Lock>,
    /// The first families by [`LockFamily::order`].
    pub families: Vec<LockFamily>,
    pub counts: SectionCounts,
}

/// The number of matching rows in each section of a [`LockList`], regardless of the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SectionCounts {
    /// The number of locks and elections that have a problem.
    pub attention: u32,
    pub families: u32,
    /// The number of locks without a problem, including those that may be elections.
    pub other: u32,
    /// The number of known elections without a problem.
    pub elections: u32,
    /// The number of elections that have no leader. They are also counted in `elections`.
    pub without_leader: u32,
}

/// One lock with its holders and waiters.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct LockDetail {
    /// The lock. Its own `holders` and `waiters` are empty, because they are in the fields of the
    /// same names here. `None` if the path is not a lock.
    pub lock: Option<Box<Lock>>,
    /// The first holders. The stream sends at most 1,000.
    pub holders: Vec<Member>,
    /// The first waiters. The stream sends at most 1,000.
    pub waiters: Vec<Member>,
    /// Why the directory was recognised as a lock. `None` if the path is not a lock.
    pub detection_reason: Option<Statement<DetectionReason>>,
    /// Remedies for the first 20 holders, sorted by path.
    pub remedies: Vec<HolderRemedies>,
    /// Remedies for known causes of a stuck lock.
    pub fixes: Vec<Remedy>,
    /// The servers that have not listed their watches. The list is also empty before the servers
    /// have been asked.
    pub unknown_watches: Vec<UnknownWatches>,
}

already_restricted!(Member);

impl Redact for RecipeTrial {
    fn redact(&mut self, reader: &dyn Reader) {
        for found in &mut self.matches {
            found.protection.redact(reader);
        }
    }
}

impl Redact for Lock {
    fn redact(&mut self, reader: &dyn Reader) {
        self.protection.redact(reader);
        self.findings.redact(reader);
    }
}

impl Redact for LockList {
    fn redact(&mut self, reader: &dyn Reader) {
        self.rows.redact(reader);
        self.families.redact(reader);
    }
}

impl Redact for LockDetail {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            lock,
            holders,
            waiters,
            detection_reason,
            remedies,
            fixes,
            unknown_watches: _,
        } = self;

        lock.redact(reader);
        holders.redact(reader);
        waiters.redact(reader);
        detection_reason.redact(reader);
        remedies.redact(reader);
        fixes.redact(reader);
    }
}
