//! The queries for locks, their answers, and the redaction of these.

use serde::{Deserialize, Serialize};

use super::ListQuery;
use crate::access::redact::{Reader, Redact, already_restricted};
use crate::action::remedy::{HolderRemedies, Remedy};
use crate::cluster::ensemble::UnknownWatches;
use crate::fact::Statement;
use crate::tree::lock::LockSort;
use crate::tree::recipe::{DetectionReason, RecipeTrial};
use crate::{Lock, LockFamily, Member, ZnodePath};

/// A page of locks. The text also matches the identities and sessions of their members.
#[derive(Debug, Clone, Copy)]
pub struct LocksQuery<'a> {
    pub list: ListQuery<'a, LockSort>,
    pub without_groups: bool,
    pub scope: LockScope<'a>,
    /// The maximum number of holders to include for each lock.
    pub max_holders: usize,
    /// The maximum number of waiters to include for each lock.
    pub max_waiters: usize,
}

/// Which members of families a list of locks contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockScope<'a> {
    All,
    /// The list includes a member of a family only if it has a problem.
    Folded,
    /// The list has only the members of the family with this pattern.
    Family(&'a ZnodePath),
    /// The list has only the locks and families at these paths and patterns.
    Chosen(&'a [ZnodePath]),
}

/// The families that lists show as one row, by pattern.
#[derive(Debug, Clone, Copy)]
pub struct FamiliesQuery;

/// The first locks and families that contain a text, by section. Groups of members are left out.
#[derive(Debug, Clone, Copy)]
pub struct LockListQuery<'a> {
    pub text: &'a str,
    pub sort: LockSort,
    /// The maximum number of locks, and of families.
    pub limit: usize,
    pub scope: LockScope<'a>,
}

/// One lock with its members and remedies.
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
    /// The number of all matching locks that have a row of their own, regardless of the limit.
    pub total: u32,
    /// The first locks in the order of [`Lock::order_by_section`], each with at most 4 holders and
    /// 1 waiter.
    pub rows: Vec<Lock>,
    /// The first families by [`LockFamily::order`].
    pub families: Vec<LockFamily>,
    pub counts: SectionCounts,
}

/// The number of all matching rows in each part of a [`LockList`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SectionCounts {
    pub attention: u32,
    pub families: u32,
    pub other: u32,
    pub elections: u32,
    /// The number of elections that have no leader. They are also counted in `elections`.
    pub without_leader: u32,
}

/// One lock with its members.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct LockDetail {
    /// The lock with empty `holders` and `waiters`. `None` if the path is not a lock.
    pub lock: Option<Box<Lock>>,
    /// The first holders; in a frame at most 1,000.
    pub holders: Vec<Member>,
    /// The first waiters; in a frame at most 1,000.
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
