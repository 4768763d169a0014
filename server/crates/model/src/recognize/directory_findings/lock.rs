//! Contenders of a lock that block each other or outlive their client.

use zooscope_protocol::finding::deadlocks::{LeakedContender, OwnedZnode, SelfWait};
use zooscope_protocol::finding::holders::PersistentContender;
use zooscope_protocol::{Finding, FindingFact, Member, SessionId, Severity};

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
        let own =
            self_wait(directory, rule, members).or_else(|| leaked_waiter(directory, rule, members));
        found.extend(own);
        found.extend(persistent_contender(directory, rule, members));
    }

    found
}

/// Identifies the `Lock` object that created a contender of kazoo (`kazoo/recipe/lock.py`, up to 2.11), which uses one uuid. If the reply
/// to its create request is lost, it may create a second znode (kazoo#732), and nobody releases the first one.
fn kazoo_object(name: &str) -> Option<&str> {
    name.get(..32)
}

/// A holder whose session waits for the same lock.
fn self_wait(directory: &Directory<'_>, rule: &HolderRule, members: &Members) -> Option<Finding> {
    const MAX_SCANNED: usize = 16;

    // All commands on one node of Solr share its session.
    if rule.member_kind() == Some(MemberKind::SolrLock) {
        return None;
    }

    rule.holders(directory, MAX_SCANNED)
        .into_iter()
        .find_map(|holder| {
            let session = holder.session?;
            let member = |name: &str| rule.member(directory, &directory.path.child(name).ok()?);
            let own = members.owned_by(session).take(MAX_SCANNED);
            let waiter = own
                .filter_map(|position| member(&position.name))
                .find(|own| own.waits_for.is_some())?;

            let (fact, severity) = self_wait_fact(directory, rule, session, &holder, &waiter);
            let members = vec![holder.path, waiter.path];
            Some(lock_finding(directory.path, fact, severity, members))
        })
}

fn self_wait_fact(
    directory: &Directory<'_>,
    rule: &HolderRule,
    session: SessionId,
    holder: &Member,
    waiter: &Member,
) -> (FindingFact, Severity) {
    let is_kazoo = rule.member_kind() == Some(MemberKind::KazooLock);
    if is_kazoo && kazoo_object(&holder.name) == kazoo_object(&waiter.name) {
        let fact = LeakedContender {
            session,
            client: None,
            first: (&holder.path).into(),
            second: (&waiter.path).into(),
            is_holding: true,
        };
        return (fact.into(), Severity::Critical);
    }

    // If another session's contender is between the two, the sessions wait for each other, and only another thread can release the lock.
    let predecessor = waiter.waits_for.as_ref().and_then(|path| {
        let owner = rule.member(directory, path)?.session?;
        (owner != session).then(|| OwnedZnode {
            znode: path.into(),
            session: owner,
        })
    });

    let fact = SelfWait {
        session,
        client: None,
        waiter: (&waiter.path).into(),
        predecessor,
        leases_unchanged_since: None,
    };
    (fact.into(), Severity::Warn)
}

/// Two waiters of one kazoo lock object, which knows only one of them. When the other one acquires the lock, nobody releases it.
fn leaked_waiter(
    directory: &Directory<'_>,
    rule: &HolderRule,
    members: &Members,
) -> Option<Finding> {
    const MAX_SCANNED: usize = 64;

    (rule.member_kind() == Some(MemberKind::KazooLock)).then_some(())?;
    let waiter = |position: &Position| {
        let member = rule.member(directory, &directory.path.child(&position.name).ok()?);
        member.filter(|member| member.waits_for.is_some())
    };

    // The names are compared first, because this runs at each change and duplicates are rare.
    let mut own: Vec<(SessionId, &Position)> = Vec::new();
    for (session, position) in members.by_session.iter().take(MAX_SCANNED) {
        own.retain(|(before, _)| before == session);
        let object = kazoo_object(&position.name);
        let duplicate = own
            .iter()
            .find(|(_, duplicate)| object.is_some() && kazoo_object(&duplicate.name) == object);
        if let Some((first, second)) =
            duplicate.and_then(|(_, duplicate)| waiter(duplicate).zip(waiter(position)))
        {
            let fact = LeakedContender {
                session: *session,
                client: None,
                first: (&first.path).into(),
                second: (&second.path).into(),
                is_holding: false,
            };
            let members = vec![first.path, second.path];
            return Some(lock_finding(directory.path, fact, Severity::Warn, members));
        }

        own.push((*session, position));
    }

    None
}

/// A contender that remains when its client dies.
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
