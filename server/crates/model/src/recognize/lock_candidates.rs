//! Finds what only the servers' watches can reveal: the locks of unknown applications, barriers,
//! and contenders that wait for another library.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::{Confidence, LockKind, SessionId, ZnodePath};

use crate::recognize::catalog::Catalog;
use crate::recognize::holders::{HolderRule, SeveralLibraries};
use crate::recognize::members::{Directory, MemberKind, WatchEvidence};
use crate::recognize::recipes::{has_lock_word, may_be_watched_lock};
use crate::tree::session_report::{LockWatches, SessionReport};
use crate::tree::{Name, Tree};

mod pattern;

/// Kinds of children that may be a lock by themselves.
const SINGLE_KINDS: [MemberKind; 2] = [MemberKind::Ephemeral, MemberKind::LockZnode];
/// The maximum number of children of one kind that are examined.
const MAX_SCANNED: usize = 100;
/// Beyond this number, the names of deleted single-znode locks are forgotten.
const MAX_REMEMBERED: usize = 1_000;

/// Returns the paths that can only be classified by their watches. These are single znodes, and
/// directories of ephemeral children whose names are inconclusive.
pub(crate) fn lock_candidates(tree: &Tree, catalog: &Catalog) -> Vec<ZnodePath> {
    let candidates = catalog.undecided.keys().filter_map(|path| {
        let directory = catalog.directory(tree, path)?;
        let index = directory.member_index?;
        let has_siblings = index.members.iter().any(|(_, members)| members.len() > 1);
        if pattern::is_decisive(catalog, &directory)
            || has_siblings && directory.has_watched_znodes()
        {
            return Some(path.clone());
        }

        // The watches of a whole subtree are fetched only if there are siblings to compare.
        let first = single_candidates(catalog, &directory).next()?;
        Some(if has_siblings { path.clone() } else { first })
    });
    candidates.collect()
}

/// Returns the updated evidence for each directory about which a report of watches shows something
/// new. `own_session` is the console's session, whose watches do not make a znode a lock.
pub(crate) fn new_evidence(
    tree: &Tree,
    catalog: &Catalog,
    report: &SessionReport,
    own_session: Option<SessionId>,
) -> BTreeMap<ZnodePath, WatchEvidence> {
    let mut found = BTreeMap::new();
    for (path, watches) in &report.watches {
        // The evidence about a znode without children is stored with its parent.
        let is_leaf = tree.get(path).is_some_and(|znode| znode.child_count() == 0);
        let parent = if is_leaf { path.parent() } else { None };
        let directory = catalog.directory(tree, parent.as_ref().unwrap_or(path));
        let Some((directory, index)) = directory.and_then(|at| Some((at, at.member_index?))) else {
            continue;
        };

        let mut evidence = found.get(directory.path).unwrap_or(&index.evidence).clone();
        if !is_leaf {
            pattern::follow(&mut evidence, catalog, &directory, watches);
        }
        follow_watched_znodes(&mut evidence, catalog, &directory, watches, own_session);
        follow_waiters_across_libraries(&mut evidence, catalog, &directory, watches);

        if evidence != index.evidence {
            found.insert(directory.path.clone(), evidence);
        }
    }

    found
}

/// Returns the children that would count as single-znode locks if another session watched them.
fn single_candidates<'a>(
    catalog: &'a Catalog,
    directory: &Directory<'a>,
) -> impl Iterator<Item = ZnodePath> + use<'a> {
    let directory = *directory;
    let members = SINGLE_KINDS
        .into_iter()
        .filter_map(move |kind| directory.members(kind));

    members
        .flat_map(|members| members.ordered.iter().take(MAX_SCANNED))
        .filter_map(move |position| directory.path.child(&position.name).ok())
        .filter(move |path| is_single_candidate(catalog, &directory, path))
}

/// Whether the child at `path` would count as a single-znode lock if another session watched it. It
/// must not already belong to a known lock, queue or application.
fn is_single_candidate(catalog: &Catalog, directory: &Directory<'_>, path: &ZnodePath) -> bool {
    // A directory that is only likely a group is still examined, because the locks of several
    // sessions in one directory look like a group.
    let is_unknown = catalog.locks.get(directory.path).is_none_or(|lock| {
        lock.kind == LockKind::Group && lock.recipe.confidence == Confidence::Likely
    });
    let is_known = !is_unknown
        || catalog.queues.contains_key(directory.path)
        || catalog.locks.contains_key(path);

    if is_known {
        return false;
    }

    let child = directory.znode.child(path.name());
    let child = child.zip(directory.member_index);
    child.is_some_and(|(znode, index)| {
        let member = index.classify(directory.path, &Name::from(path.name()), znode);
        member.is_some_and(|member| SINGLE_KINDS.contains(&member.kind))
            && may_be_watched_lock(path, znode)
            && catalog.applications.owner(path).is_none()
    })
}

/// Updates the set of children that are watched like single-znode locks. A session that watches
/// several children, or also their directory, is keeping a cache and does not count as a waiter.
fn follow_watched_znodes(
    evidence: &mut WatchEvidence,
    catalog: &Catalog,
    directory: &Directory<'_>,
    watches: &LockWatches,
    own_session: Option<SessionId>,
) {
    let is_child = |path: &ZnodePath| path.parent().as_ref() == Some(directory.path);

    // Maps each session to the only path that it watches here, or to `None` if it watches several.
    let mut only_watch: BTreeMap<SessionId, Option<&ZnodePath>> = BTreeMap::new();
    for (path, sessions) in &watches.by_path {
        if path == directory.path || is_child(path) {
            for session in sessions {
                let entry = only_watch.entry(*session);
                entry.and_modify(|only| *only = None).or_insert(Some(path));
            }
        }
    }

    if evidence.watched_znodes.len() > MAX_REMEMBERED {
        evidence.watched_znodes = directory.existing(&evidence.watched_znodes);
    }

    for (path, sessions) in watches.by_path.iter().filter(|(path, _)| is_child(path)) {
        let znode = directory.znode.child(path.name());
        let owner = znode.and_then(|znode| znode.stat().owner());
        let is_other = |session: &&SessionId| ![owner, own_session].contains(&Some(**session));
        let others: BTreeSet<&SessionId> = sessions.iter().filter(is_other).collect();

        let waits = |session: &&SessionId| only_watch.get(*session) == Some(&Some(path));
        if others.iter().any(waits) {
            if is_single_candidate(catalog, directory, path) {
                evidence.watched_znodes.insert(Name::from(path.name()));
            }
        } else if !others.is_empty() && !has_lock_word(directory.path) {
            // The znode has watchers, but none looks like a waiter, so it is no longer taken for a
            // lock. A znode without watchers is kept, because a lock need not have a waiter. So is
            // one in a directory that is named like a lock, because the threads of one session may
            // wait for several locks.
            evidence.watched_znodes.remove(path.name());
        }
    }
}

/// Updates the set of contenders that wait for a contender of another library in the same
/// directory. A contender is added if its session watches such an earlier contender. It is removed
/// if its session is known to watch nothing at this lock.
fn follow_waiters_across_libraries(
    evidence: &mut WatchEvidence,
    catalog: &Catalog,
    directory: &Directory<'_>,
    watches: &LockWatches,
) {
    let lock = catalog.locks.get(directory.path);
    let Some(lock) = lock.filter(|lock| lock.rule == HolderRule::SeveralLibraries) else {
        return;
    };

    let libraries = SeveralLibraries::new(directory);
    let mut members = lock.rule.holders(directory, MAX_SCANNED);
    members.extend(lock.rule.waiters(directory, MAX_SCANNED));

    evidence.waiters_across_libraries = directory.existing(&evidence.waiters_across_libraries);
    for member in &members {
        let Some(session) = member.session else {
            continue;
        };

        let waits = members.iter().any(|other| {
            other.sequence < member.sequence
                && watches.contains(session, &other.path)
                && libraries.kind_of(&other.path) != libraries.kind_of(&member.path)
        });
        if waits {
            let name = Name::from(member.name.as_str());
            evidence.waiters_across_libraries.insert(name);
        } else if watches.covers(session, directory.znode.stat().pzxid)
            && !watches.by_path.values().any(|all| all.contains(&session))
        {
            evidence
                .waiters_across_libraries
                .remove(member.name.as_str());
        }
    }
}
