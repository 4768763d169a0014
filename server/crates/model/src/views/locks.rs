//! The views of locks.

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::fact::{Excerpt, Statement};
use zooscope_protocol::finding::leases::{LeaseEnded, LeaseValid};
use zooscope_protocol::stream::view::{
    IsLockQuery, ListPage, LockDetail, LockQuery, LockScope, LocksQuery, MemberQuery,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::recipe::DetectionReason;
use zooscope_protocol::tree::znode::Watcher;
use zooscope_protocol::{
    Finding, FindingFact, Lock, LockKind, Member, MemberState, SessionId, Severity, ZnodePath,
};

use super::list::{ListPosition, page};
use super::lock_selection::{candidates, filtered, in_scope, summary};
use super::{Query, protection, remedies};
use crate::judge::holds::JudgedLock;
use crate::learn::LockIndex;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::members::Directory;
use crate::recognize::recipes::DetectedLock;
use crate::revision::Revision;
use crate::saturating_u32;

impl Query for LocksQuery<'_> {
    type Answer = ListPage<Lock>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let list = &self.list;
        let mut index = matching_locks(revision, list.text, self.scope);
        if let Some(patterns) = list.paths {
            index = filtered(revision, &index, |path, _| {
                patterns.iter().any(|pattern| pattern.matches(path))
            });
        }

        let is_listed = |kind| !self.without_groups || kind != LockKind::Group;
        let position = |path: &ZnodePath| {
            let record = revision.observations.locks.get(path)?;
            (index.contains(path, record) && is_listed(record.status.kind)).then(|| {
                (
                    summary(revision, path, record).sort_key(list.sort),
                    path.clone(),
                )
            })
        };
        let start = list.after.map(|cursor| {
            let key = cursor.key.or_else(|| Some(position(&cursor.path)?.0));
            (key.unwrap_or_default(), cursor.path.clone())
        });

        // Fetch two extra rows. The first row may be the cursor's own, which is not shown, and one
        // more row tells whether another page follows.
        let limit = list.limit.saturating_add(2);
        let paths = candidates(revision, &index, list.sort, start.as_ref(), limit);
        let mut positions: Vec<ListPosition> = paths.into_iter().filter_map(position).collect();
        positions.sort_unstable();

        let page = page(list, positions, |path| {
            let mut lock = lock(revision, path, self.max_holders.max(self.max_waiters))?;
            lock.holders.truncate(self.max_holders);
            lock.waiters.truncate(self.max_waiters);
            lock.watchers.truncate(self.max_waiters);
            Some(lock)
        });
        ListPage {
            total: index.count(|lock| is_listed(lock.kind)),
            ..page
        }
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
    const MAX_WATCHERS: usize = 100;

    let record = revision.observations.locks.get(path)?;
    let lock = &record.detected;

    // A single-znode lock is not in the tree while it is free.
    let directory = revision.full().directory(path);
    let holders = directory.map(|directory| lock.rule.holders(&directory, max_members));
    let waiters = directory.map(|directory| lock.rule.waiters(&directory, max_members));

    let mut holders = revision.visible_members(holders.unwrap_or_default());
    if record.status.has_lease_ended {
        // The last holder is worth showing only if it has a name.
        holders.retain(|holder| holder.identity.is_some());
        holders
            .iter_mut()
            .for_each(|holder| holder.state = MemberState::Present);
    }

    let mut findings = revision.findings().at(path);
    findings.extend(directory.and_then(|directory| lease_finding(revision, lock, &directory)));

    let turns = record.track.turns.as_ref();
    let usual = revision
        .usual_hold(path)
        .filter(|_| revision.changes_hands(path, lock));
    let sessions = revision.visible_watchers(path);
    let watchers = sessions
        .iter()
        .take(max_members.min(MAX_WATCHERS))
        .map(|session| Watcher {
            session: *session,
            name: (revision.visible_names().of_watcher(path, *session)).map(|name| name.text),
            client: revision
                .session_report
                .client_address(*session)
                .map(str::to_owned),
        });

    let summary = summary(revision, path, record);
    Some(Lock {
        family: revision.family_of(path),
        watchers: watchers.collect(),
        waiter_count: summary.waiter_count.max(saturating_u32(sessions.len())),
        waiters_unknown: !lock.rule.shows_waiters(),
        rate: revision.rate(turns.map(|turns| &turns.acquisitions)),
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
        ..summary
    })
}

/// Returns the finding that says when a lease ends or has ended.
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

/// Returns the lock to which a znode belongs: the znode itself if it is a single-znode lock, or
/// else the lock whose directory or inner directory contains it.
pub fn lock_of(revision: &Revision, path: &ZnodePath) -> Option<ZnodePath> {
    revision.lock_of(path).map(|(lock, _)| lock)
}

/// All locks that match a query. Linear in the number of locks.
pub fn lock_paths(revision: &Revision, query: &str, sort: LockSort) -> Vec<ZnodePath> {
    let index = matching_locks(revision, query, LockScope::All);
    let mut paths: Vec<ZnodePath> = index.paths().cloned().collect();
    paths.sort_by_cached_key(|path| {
        let record = revision.observations.locks.get(path);
        let key = record.map(|record| summary(revision, path, record).sort_key(sort));
        (key, path.clone())
    });
    paths
}

/// Returns the locks in a scope that match a query, ignoring case. The query may occur in the
/// lock's path, or in the identity or session of a contender.
pub(super) fn matching_locks(revision: &Revision, query: &str, scope: LockScope<'_>) -> LockIndex {
    let index = in_scope(revision, scope);
    if query.is_empty() {
        return index;
    }

    let query = query.to_lowercase();
    filtered(revision, &index, |path, record| {
        matches(revision, path, &record.detected, &query)
    })
}

/// Whether lists show a lock as part of its family's row instead of in a row of its own.
pub(super) fn is_folded(revision: &Revision, path: &ZnodePath) -> bool {
    revision.family_of(path).is_some() && !has_problem(revision, path)
}

/// Like [`Lock::has_problem`].
pub(super) fn has_problem(revision: &Revision, path: &ZnodePath) -> bool {
    revision.causes().level(path).is_problem()
}

/// Whether a lock matches a text filter. `query` must be in lower case.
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
