//! Finds the contenders of a lock that block each other or outlive their client.

use zooscope_protocol::finding::deadlocks::LeakedContender;
use zooscope_protocol::finding::holders::PersistentContender;
use zooscope_protocol::{Finding, SessionId, Severity};

use super::foreign::foreign_child;
use super::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Directory, MemberKind, Members, Position};
use crate::tree::Znode;

pub(crate) fn of_lock(directory: &Directory<'_>, rule: &HolderRule) -> Vec<Finding> {
    let mut found: Vec<Finding> = foreign_child(directory, rule).into_iter().collect();
    // The waiters of a kazoo semaphore are in another directory.
    if *rule == HolderRule::KazooSemaphore {
        return found;
    }

    for members in rule
        .member_kinds(directory)
        .iter()
        .filter_map(|kind| directory.members(*kind))
    {
        found.extend(leaked_contender(directory, rule, members));
        found.extend(persistent_contender(directory, rule, members));
    }

    found
}

/// Returns the uuid at the start of a kazoo contender's name, which identifies the `Lock` object
/// that created it (`kazoo/recipe/lock.py`, up to 2.11). If the reply to its create request is
/// lost, the object may create a second znode with the same uuid (kazoo#732), and nobody releases
/// the first one.
fn kazoo_object(name: &str) -> Option<&str> {
    name.get(..32)
}

/// Finds two znodes that were created by one kazoo `Lock` object. The object knows only one of
/// them, so when the other gets the lock, nobody releases it.
fn leaked_contender(
    directory: &Directory<'_>,
    rule: &HolderRule,
    members: &Members,
) -> Option<Finding> {
    const MAX_SCANNED: usize = 64;

    (rule.member_kind() == Some(MemberKind::KazooLock)).then_some(())?;
    let member =
        |position: &Position| rule.member(directory, &directory.path.child(&position.name).ok()?);

    let holder = directory
        .znode
        .child(&members.first()?.name)?
        .stat()
        .owner();
    let of_holder = holder.into_iter().flat_map(|session| {
        members
            .owned_by(session)
            .map(move |position| (session, position))
    });
    let all = members
        .by_session
        .iter()
        .map(|(session, position)| (*session, position));

    // Scan the holder's own contenders first, then the first contenders in the order of their
    // sessions. `own` has the contenders seen so far of the current session. Names are compared
    // before any `Member` is built, because this runs at each change and duplicates are rare.
    let mut own: Vec<(SessionId, &Position)> = Vec::new();
    for (session, position) in of_holder.take(MAX_SCANNED).chain(all.take(MAX_SCANNED)) {
        own.retain(|(before, _)| *before == session);
        let object = kazoo_object(&position.name);
        let duplicate = own.iter().find(|(_, other)| {
            *other < position && object.is_some() && kazoo_object(&other.name) == object
        });

        if let Some((first, second)) =
            duplicate.and_then(|(_, duplicate)| member(duplicate).zip(member(position)))
            && second.waits_for.is_some()
        {
            let is_holding = first.waits_for.is_none();
            let fact = LeakedContender {
                session,
                client: None,
                first: (&first.path).into(),
                second: (&second.path).into(),
                is_holding,
            };
            let severity = if is_holding {
                Severity::Critical
            } else {
                Severity::Warn
            };
            return Some(lock_finding(
                directory.path,
                fact,
                severity,
                vec![first.path, second.path],
            ));
        }

        own.push((session, position));
    }

    None
}

/// Finds a persistent contender, which would remain if its client died.
fn persistent_contender(
    directory: &Directory<'_>,
    rule: &HolderRule,
    members: &Members,
) -> Option<Finding> {
    const MAX_SCANNED: usize = 64;

    let is_declared = directory
        .declared()
        .is_some_and(|declared| declared.declaration().persistent);

    let is_intended = matches!(
        rule.member_kind(),
        Some(MemberKind::HiveLock | MemberKind::AccumuloTableLock)
    );
    if members.persistent_count == 0 || is_declared || is_intended {
        return None;
    }

    let is_persistent = |position: &&Position| {
        directory
            .znode
            .child(&position.name)
            .is_some_and(Znode::is_persistent)
    };

    let first = members
        .ordered
        .iter()
        .take(MAX_SCANNED)
        .find(is_persistent)?;

    let path = directory.path.child(&first.name).ok()?;
    let fact = PersistentContender {
        znode: (&path).into(),
    };
    Some(lock_finding(
        directory.path,
        fact,
        Severity::Warn,
        vec![path],
    ))
}
