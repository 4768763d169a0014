//! The views of locks.

use zooscope_protocol::fact::{Excerpt, Statement};
use zooscope_protocol::finding::leases::{LeaseEnded, LeaseValid};
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::recipe::DetectionReason;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{
    IsLockQuery, ListPage, LockDetail, LockQuery, LockScope, LocksQuery, MemberQuery,
};
use zooscope_protocol::{
    Finding, FindingFact, Lock, LockKind, LockMode, Member, MemberState, SessionId, Severity,
    Timestamp, ZnodePath,
};

use super::list::{ListPosition, page};
use super::{Query, protection, remedies};
use crate::judge::holds::JudgedLock;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::Directory;
use crate::recognize::recipes::DetectedLock;
use crate::revision::Revision;

impl Query for LocksQuery<'_> {
    type Answer = ListPage<Lock>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let mut positions = lock_positions(revision, self.list.text, self.list.sort, self.scope);
        if self.without_groups {
            positions.retain(|(_, path)| !revision.is_group(path));
        }

        page(&self.list, positions, |path| {
            let mut lock = lock(revision, path, self.max_holders.max(self.max_waiters))?;
            lock.holders.truncate(self.max_holders);
            lock.waiters.truncate(self.max_waiters);
            Some(lock)
        })
    }
}

impl Query for LockQuery<'_> {
    type Answer = LockDetail;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let Some(mut lock) = lock(revision, self.path, self.max_members) else {
            return LockDetail::default();
        };
        let (remedies, fixes) = remedies(revision, self.path);

        if let Some(watches) = revision.session_report.watches.get(self.path) {
            for waiter in &mut lock.waiters {
                let watch = waiter.session.zip(waiter.waits_for.as_ref());
                waiter.is_watch_reported =
                    watch.is_some_and(|(session, znode)| watches.contains(session, znode));
            }
        }

        LockDetail {
            holders: std::mem::take(&mut lock.holders),
            waiters: std::mem::take(&mut lock.waiters),
            lock: Some(Box::new(lock)),
            detection_reason: lock_detection_reason(revision, self.path),
            remedies,
            fixes,
            unknown_watches: revision.session_report.unknown_watches.clone(),
        }
    }
}

impl Query for IsLockQuery<'_> {
    type Answer = bool;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.lock(self.0).is_some()
    }
}

impl Query for MemberQuery<'_> {
    type Answer = Option<Member>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        lock_member(revision, self.lock, self.member)
    }
}

/// How a lock was recognised. `None` if the path is not a lock.
pub fn lock_detection_reason(
    revision: &Revision,
    path: &ZnodePath,
) -> Option<Statement<DetectionReason>> {
    Some(revision.lock(path)?.recipe.detection_reason().into())
}

/// The lock at a path, with at most `max_members` holders and as many waiters.
pub fn lock(revision: &Revision, path: &ZnodePath, max_members: usize) -> Option<Lock> {
    let lock = revision.lock(path)?;

    // A free lock of one znode is not in the tree.
    let directory = revision.full().directory(path);
    let holders = directory.map(|directory| lock.rule.holders(&directory, max_members));
    let waiters = directory.map(|directory| lock.rule.waiters(&directory, max_members));

    let mut holders = revision.visible_members(holders.unwrap_or_default());
    if has_lease_ended(revision, path, lock) {
        // The last holder is worth showing only by its name.
        holders.retain(|holder| holder.identity.is_some());
        holders
            .iter_mut()
            .for_each(|holder| holder.state = MemberState::Present);
    }

    let mut findings = revision.findings().at(path);
    findings.extend(directory.and_then(|directory| lease_finding(revision, lock, &directory)));

    let (kind, kind_evidence) = revision.kind_of(path, lock);
    let meter = revision
        .observations
        .locks
        .get(path)
        .and_then(|track| track.meter.as_ref());
    let usual = revision
        .usual_hold(path, lock)
        .filter(|_| revision.changes_hands(path, lock));
    Some(Lock {
        family: revision.family_of(path),
        kind,
        kind_evidence,
        waiters_unknown: !lock.rule.shows_waiters(),
        rate: revision.rate(meter.map(|lock| &lock.meter)),
        usual_hold_ms: usual.map(|usual| usual.ms),
        usual_hold_estimated: usual.is_some_and(|usual| usual.is_estimate),
        hold_limit: JudgedLock::at(revision.full(), path).map(|lock| lock.limit(None)),
        blame: revision.blame(path),
        recipe: lock.recipe.libraries(),
        application: lock.recipe.application.map(str::to_owned),
        protection: protection(revision, path, &lock.recipe),
        holders,
        waiters: revision.visible_members(waiters.unwrap_or_default()),
        findings,
        ..summary(revision, path, lock)
    })
}

pub(super) fn has_lease_ended(revision: &Revision, path: &ZnodePath, lock: &DetectedLock) -> bool {
    lock.kind == LockKind::Lease
        && revision
            .full()
            .directory(path)
            .is_some_and(|directory| lock.rule.lease_ended_at(&directory, revision.at).is_some())
}

/// Fills in only the sort fields, because this runs for every lock.
pub(super) fn summary(revision: &Revision, path: &ZnodePath, lock: &DetectedLock) -> Lock {
    let has_ended = has_lease_ended(revision, path, lock);
    // Listed holders share one znode, so their tenures cannot be told apart.
    let tenure = if has_ended || lock.rule == HolderRule::Listed {
        None
    } else {
        revision.observations.tenure(path)
    };
    let written = anonymous_lease_written(revision, path, lock);
    let waiter_count = revision.waiter_count(path, lock);

    Lock {
        path: path.clone(),
        confidence: lock.recipe.confidence,
        capacity: lock.capacity,
        held_by: if has_ended { 0 } else { lock.counts.held_by },
        waiter_count,
        blocked_total: revision
            .waits()
            .blocked_by_lock(path)
            .max(revision.blocked_count(path, lock)),
        deadlocked: revision.causes().is_deadlocked(path),
        harm_level: revision.causes().level(path),
        held_since: tenure.map(|tenure| written.unwrap_or(tenure.since)),
        held_seen: written.is_none() && tenure.is_some_and(|tenure| tenure.seen),
        waiting_since: if waiter_count > 0 && !revision.is_election(path, lock) {
            lock.counts.waiting_since
        } else {
            None
        },
        ..Lock::default()
    }
}

/// A lease that names no holder keeps its znode from one hold to the next, as ShedLock's does. So a hold begins with a write.
fn anonymous_lease_written(
    revision: &Revision,
    path: &ZnodePath,
    lock: &DetectedLock,
) -> Option<Timestamp> {
    if lock.rule
        != (HolderRule::Znode {
            mode: LockMode::Lease,
        })
    {
        return None;
    }

    let directory = revision.full().directory(path)?;
    let holder = lock.rule.holders(&directory, 1).pop()?;
    (holder.identity.is_none() && holder.session.is_none()).then(|| directory.znode.stat().mtime)
}

/// Says when a lease ends or has ended.
fn lease_finding(
    revision: &Revision,
    lock: &DetectedLock,
    directory: &Directory<'_>,
) -> Option<Finding> {
    let (holder, end) = lock.rule.lease(directory)?;
    let has_ended = end <= revision.at;

    // An ephemeral lease may end earlier, with its session.
    if !has_ended && directory.znode.is_ephemeral() {
        return None;
    }

    let end = Excerpt::new(&holder, format!("{end:#}"));
    let fact = if has_ended {
        FindingFact::from(LeaseEnded { end })
    } else {
        FindingFact::from(LeaseValid { end })
    };

    Some(lock_finding(
        directory.path,
        fact,
        Severity::Info,
        vec![holder],
    ))
}

pub fn lock_member(revision: &Revision, lock: &ZnodePath, path: &ZnodePath) -> Option<Member> {
    if revision.queue_by_claim.get(path) == Some(lock) {
        return revision.visible_consumer(path);
    }

    let directory = revision.full().directory(lock)?;
    revision.visible_member(revision.lock(lock)?.rule.member(&directory, path)?)
}

/// The lock that is this one znode, or whose directory or inner directory contains it.
pub fn lock_of(revision: &Revision, path: &ZnodePath) -> Option<ZnodePath> {
    revision.lock_of(path).map(|(lock, _)| lock)
}

pub fn lock_paths(revision: &Revision, query: &str, sort: LockSort) -> Vec<ZnodePath> {
    lock_positions(revision, query, sort, LockScope::All)
        .into_iter()
        .map(|(_, path)| path)
        .collect()
}

fn lock_positions(
    revision: &Revision,
    query: &str,
    sort: LockSort,
    scope: LockScope<'_>,
) -> Vec<ListPosition> {
    let position = |(path, lock): (&ZnodePath, _)| {
        (summary(revision, path, lock).sort_key(sort), path.clone())
    };

    let locks = matching_locks(revision, query, scope);
    let mut positions: Vec<ListPosition> = locks.into_iter().map(position).collect();
    positions.sort_unstable();
    positions
}

/// The locks in a scope whose path, or an identity or a session in them, contains the query, ignoring case.
pub(super) fn matching_locks<'a>(
    revision: &'a Revision,
    query: &str,
    scope: LockScope<'_>,
) -> Vec<(&'a ZnodePath, &'a DetectedLock)> {
    let mut locks: Vec<_> = match scope {
        LockScope::All => revision.locks().collect(),
        LockScope::Folded => {
            let locks = revision.locks();
            locks
                .filter(|(path, _)| !is_folded(revision, path))
                .collect()
        }
        LockScope::Family(pattern) => {
            let family = revision.observations.families.by_pattern.get(pattern);
            let members = family.into_iter().flat_map(|family| &family.members);
            members
                .filter_map(|path| Some((path, revision.lock(path)?)))
                .collect()
        }
    };

    let query = query.to_lowercase();
    locks.retain(|(path, lock)| matches(revision, path, lock, &query));
    locks
}

/// Whether the row of its family stands for a lock.
pub(super) fn is_folded(revision: &Revision, path: &ZnodePath) -> bool {
    revision.family_of(path).is_some() && !has_problem(revision, path)
}

/// Like [`Lock::has_problem`].
pub(super) fn has_problem(revision: &Revision, path: &ZnodePath) -> bool {
    revision.causes().level(path).is_problem()
}

/// `query` must be in lower case.
pub(super) fn matches(
    revision: &Revision,
    path: &ZnodePath,
    lock: &DetectedLock,
    query: &str,
) -> bool {
    /// The maximum number of holders and of waiters that are searched.
    const MAX_SCANNED: usize = 200;

    if query.is_empty() || path.as_str().to_lowercase().contains(query) {
        return true;
    }
    let Some(directory) = revision.full().directory(path) else {
        return false;
    };

    let is_match = |member: &Member| {
        member
            .identity
            .as_ref()
            .is_some_and(|identity| identity.to_lowercase().contains(query))
            || member.session.is_some_and(|session| {
                session.to_string().contains(query)
                    || SessionId::from_any_base(query) == Some(session)
            })
    };

    let has_match = |members| revision.visible_members(members).iter().any(is_match);
    has_match(lock.rule.holders(&directory, MAX_SCANNED))
        || has_match(lock.rule.waiters(&directory, MAX_SCANNED))
}
