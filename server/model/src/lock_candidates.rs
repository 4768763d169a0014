//! Locks of unknown programs: directories whose members are named like contenders and each watch their predecessor.

use std::collections::BTreeSet;

use zooscope_protocol::{SessionId, ZnodePath, Zxid};

use crate::catalog::Catalog;
use crate::members::{Directory, MemberKind, Members};
use crate::session_report::{LockWatches, SessionReport};
use crate::tree::Tree;

/// Kinds of names that no known library uses.
const UNKNOWN_KINDS: [MemberKind; 2] = [MemberKind::Sequential, MemberKind::BareLock];

/// The directories that may be locks of an unknown program: all their children are ephemeral, numbered, and of several sessions.
pub(crate) fn lock_candidates(tree: &Tree, catalog: &Catalog) -> Vec<ZnodePath> {
    let candidates = catalog.member_indexes.iter().filter(|(path, index)| {
        UNKNOWN_KINDS
            .iter()
            .any(|kind| index.members(*kind).is_some())
            && !catalog.locks.contains_key(*path)
            && !catalog.queues.contains_key(*path)
            && catalog
                .directory(tree, path)
                .is_some_and(|directory| contenders(&directory).is_some())
    });
    candidates.map(|(path, _)| path.clone()).collect()
}

/// The candidates whose members all watch their predecessors.
pub(crate) fn confirmed_candidates(
    tree: &Tree,
    catalog: &Catalog,
    report: &SessionReport,
) -> BTreeSet<ZnodePath> {
    let unknown = report
        .watches
        .iter()
        .filter(|(path, _)| !catalog.locks.contains_key(*path));

    let confirmed = unknown.filter(|(path, watches)| {
        let directory = catalog.directory(tree, path);
        directory.is_some_and(|directory| {
            contenders(&directory)
                .is_some_and(|members| watch_predecessors(&directory, members, watches))
        })
    });
    confirmed.map(|(path, _)| path.clone()).collect()
}

fn contenders<'a>(directory: &Directory<'a>) -> Option<&'a Members> {
    let kind = UNKNOWN_KINDS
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

/// Whether each member watches its predecessor and none its successor. In a group some members watch their successors.
fn watch_predecessors(directory: &Directory<'_>, members: &Members, watches: &LockWatches) -> bool {
    const MAX_SCANNED: usize = 100;

    let owner = |name: &str| {
        let stat = directory.znode.child(name)?.stat();
        Some((directory.path.child(name).ok()?, stat.owner()?, stat.czxid))
    };

    let first = members.ordered.iter().take(MAX_SCANNED);
    let owners: Option<Vec<(ZnodePath, SessionId, Zxid)>> =
        first.map(|position| owner(&position.name)).collect();
    owners.is_some_and(|owners| {
        owners.windows(2).all(|pair| {
            let [(before, first, _), (after, second, czxid)] = pair else {
                return false;
            };
            let ignores_successor =
                watches.covers(*first, *czxid) && !watches.contains(*first, after);
            watches.contains(*second, before) && (first == second || ignores_successor)
        })
    })
}
