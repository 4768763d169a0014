//! Finds the pattern in which the members of a directory watch each other, and follows it from
//! report to report.

use std::collections::BTreeSet;

use zooscope_protocol::{Confidence, SessionId, ZnodePath, Zxid};

use super::MAX_SCANNED;
use crate::recognize::catalog::Catalog;
use crate::recognize::members::{Directory, MemberKind, Members, WatchEvidence, WatchPattern};
use crate::tree::session_report::LockWatches;

/// Kinds of numbered names that both locks and lists of processes use.
const QUEUE_KINDS: [MemberKind; 4] = [
    MemberKind::Sequential,
    MemberKind::BareLock,
    MemberKind::ClientLock,
    MemberKind::UuidLock,
];
/// Kinds of names that both double barriers and lists of processes use.
const BARRIER_KINDS: [MemberKind; 3] = [
    MemberKind::KazooLease,
    MemberKind::CuratorParticipant,
    MemberKind::AiozkWorker,
];

struct OwnedMember {
    path: ZnodePath,
    session: SessionId,
    czxid: Zxid,
}

/// Whether only the watches can tell what a directory is. That is the case if it is not a lock for
/// certain, and its members could be the contenders of a lock or the participants of a double
/// barrier.
pub(super) fn is_decisive(catalog: &Catalog, directory: &Directory<'_>) -> bool {
    let lock = catalog.locks.get(directory.path);
    let may_be_barrier = || {
        barrier_kind(directory).is_some() && catalog.applications.owner(directory.path).is_none()
    };

    lock.is_none_or(|lock| lock.recipe.confidence == Confidence::Likely)
        && (contenders(directory).is_some() || may_be_barrier())
}

/// Updates the pattern of a directory from a report. Two successive reports must agree before
/// `Queue` is accepted, or a known pattern is replaced. One report can mislead: in a failover,
/// members may briefly watch each other like waiters, and a waiter renews its watch at each
/// handover.
pub(super) fn follow(
    evidence: &mut WatchEvidence,
    catalog: &Catalog,
    directory: &Directory<'_>,
    watches: &LockWatches,
) {
    // The same report may arrive again, and must not confirm itself.
    if evidence.unconfirmed.is_some_and(|(_, at)| at >= watches.at) {
        return;
    }

    let previous = evidence.unconfirmed.take().map(|(pattern, _)| pattern);
    let shown = match barrier_kind(directory) {
        Some(kind) => barrier_pattern(directory, kind, watches),
        None if is_decisive(catalog, directory) => queue_pattern(directory, watches),
        None => None,
    };
    let Some(shown) = shown.filter(|shown| *shown != evidence.pattern) else {
        return;
    };

    let is_certain = evidence.pattern == WatchPattern::Other && shown != WatchPattern::Queue;
    if is_certain || previous == Some(shown) {
        evidence.pattern = shown;
    } else {
        evidence.unconfirmed = Some((shown, watches.at));
    }
}

/// Returns the kind of the members if they could all be participants of a double barrier.
fn barrier_kind(directory: &Directory<'_>) -> Option<MemberKind> {
    let is_barrier = |kind: &MemberKind| {
        let members = directory.members(*kind);
        directory.all_are(*kind) && members.is_some_and(|members| members.persistent_count == 0)
    };
    BARRIER_KINDS.into_iter().find(is_barrier)
}

/// Returns the members if they could all be contenders of one lock: they have numbered names of one
/// kind, and belong to several sessions.
fn contenders<'a>(directory: &Directory<'a>) -> Option<&'a Members> {
    let kind = QUEUE_KINDS
        .into_iter()
        .find(|kind| directory.all_are(*kind))?;

    // Names like `serverUri=…;sequence=…` are addresses of services.
    let is_address = |members: &Members| {
        members
            .first()
            .is_some_and(|first| first.name.contains('='))
    };

    directory
        .members(kind)
        .filter(|members| members.has_several_sessions() && !is_address(members))
}

/// Returns the first members with their sessions, or `None` if the owner of any of them is unknown.
fn owned_members(directory: &Directory<'_>, members: &Members) -> Option<Vec<OwnedMember>> {
    let owned = |name: &str| {
        let (path, znode) = directory.child(name)?;
        Some(OwnedMember {
            path,
            session: znode.stat().owner()?,
            czxid: znode.stat().czxid,
        })
    };

    let first = members.ordered.iter().take(MAX_SCANNED);
    first.map(|position| owned(&position.name)).collect()
}

/// Whether a report covers the sessions of all these members, and is newer than the last change of
/// their directory.
fn is_complete(directory: &Directory<'_>, members: &[OwnedMember], watches: &LockWatches) -> bool {
    let changed = directory.znode.stat().pzxid;
    let mut members = members.iter();
    members.all(|member| watches.covers(member.session, changed.max(member.czxid)))
}

/// Decides whether the members wait at a double barrier. Returns `None` if the report is
/// inconclusive.
fn barrier_pattern(
    directory: &Directory<'_>,
    kind: MemberKind,
    watches: &LockWatches,
) -> Option<WatchPattern> {
    let members = owned_members(directory, directory.members(kind)?)?;
    let signal = directory.path.child(kind.companion_name()?).ok()?;

    // Once the signal znode exists, the watches on it have fired and are no longer reported.
    let is_open = directory.znode.child(signal.name()).is_some();
    let waits = |member: &OwnedMember| watches.contains(member.session, &signal);
    if is_open || members.iter().any(waits) {
        return Some(WatchPattern::Barrier);
    }

    is_complete(directory, &members, watches).then_some(WatchPattern::Other)
}

/// Decides whether the members watch each other like the waiters of a lock. Returns `None` if the
/// report is inconclusive.
fn queue_pattern(directory: &Directory<'_>, watches: &LockWatches) -> Option<WatchPattern> {
    let members = owned_members(directory, contenders(directory)?)?;
    if is_mutual(&members, watches) {
        return Some(WatchPattern::Mutual);
    }
    if is_queue(&members, watches) {
        return Some(WatchPattern::Queue);
    }

    // Only the front of the line can disprove a lock, because a later waiter may simply have lost
    // its watch. The front reaches up to the first member of a second session.
    let other_session = members
        .iter()
        .position(|member| Some(member.session) != members.first().map(|first| first.session))?;
    let head = members.get(..=other_session)?;
    (is_complete(directory, head, watches) && !is_queue(head, watches))
        .then_some(WatchPattern::Other)
}

/// Whether each member watches an earlier member, and no member watches its successor.
fn is_queue(members: &[OwnedMember], watches: &LockWatches) -> bool {
    members.windows(2).enumerate().all(|(index, pair)| {
        let [first, second] = pair else {
            return false;
        };

        let mut earlier = members.iter().take(index + 1);
        let waits = earlier.any(|before| watches.contains(second.session, &before.path));
        let ignores_successor = watches.covers(first.session, second.czxid)
            && !watches.contains(first.session, &second.path);
        waits && (first.session == second.session || ignores_successor)
    })
}

/// Whether the members watch each other in one of three shapes that the waiters of a lock would not
/// form:
///
/// - a chain, in which each member watches its successor;
/// - a star, in which the first member and each other member watch each other;
/// - a ring, in which each member watches its predecessor, and the first watches the last.
///
/// With more than two members, a single contender that caches the lock's directory produces none of
/// these shapes.
fn is_mutual(members: &[OwnedMember], watches: &LockWatches) -> bool {
    let Some((first, later)) = members.split_first() else {
        return false;
    };
    let is_watched = |by: &OwnedMember, of: &OwnedMember| watches.contains(by.session, &of.path);

    // The watches of a session with several members may belong to any of them.
    let sessions: BTreeSet<SessionId> = members.iter().map(|member| member.session).collect();

    let mut neighbours = members.iter().zip(later);
    let is_chain = neighbours.all(|(member, successor)| is_watched(member, successor));
    let is_star = later
        .iter()
        .all(|member| is_watched(first, member) && is_watched(member, first));

    let mut neighbours = members.iter().zip(later);
    let is_ring = neighbours.all(|(member, successor)| is_watched(successor, member))
        && later.split_last().is_some_and(|(last, between)| {
            is_watched(first, last) && !between.iter().any(|member| is_watched(first, member))
        });
    sessions.len() == members.len() && (is_chain || is_star || is_ring)
}
