//! Adds up the listed watches by session, by directory and by host.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_model::Tree;
use zooscope_protocol::cluster::ensemble::{WatchCount, WatchedDirectory, WatchingSession};
use zooscope_protocol::{SessionId, ZnodePath};

use crate::servers::{WatchList, below_chroot};

const MAX_ROWS: usize = 10;
const MAX_PATH_BYTES: usize = 1_024;
const MAX_DEPTH: usize = 32;
/// The threshold for showing sibling directories as a single `*`. That happens if at least this
/// many siblings are small, meaning that each has at most `1 / MIN_SIBLINGS` of the watches below
/// their parent.
const MIN_SIBLINGS: usize = 20;

/// Decides how much of a watched path may be shown.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub(super) chroot: ZnodePath,
    pub(super) tree: Tree,
    /// Whether the mirror has finished its first scan. Until then, the tree does not show which
    /// directories are private.
    pub(super) is_scanned: bool,
}

#[derive(Debug)]
pub(super) struct Ranking {
    pub(super) count: WatchCount,
    pub(super) by_host: BTreeMap<String, u64>,
}

/// A watched path that is being assigned to a directory pattern, one segment at a time.
#[derive(Clone, Copy)]
struct Watched<'a> {
    path: &'a str,
    /// The end of `path` that no pattern has consumed yet, without its first slash.
    rest: &'a str,
    sessions: &'a [SessionId],
}

#[derive(Default)]
struct Totals {
    /// The directories with the most watches so far.
    directories: Vec<WatchedDirectory>,
    /// For each session, the directory in which it has the most watches, and the number of those
    /// watches.
    top_directories: BTreeMap<SessionId, (String, u64)>,
}

impl Scope {
    /// Returns a watched path relative to the chroot. Names inside a private or left-out directory
    /// are replaced by `*`, because the servers list watches regardless of ACLs.
    fn shown_path<'a>(&self, server_path: &'a str) -> Option<Cow<'a, str>> {
        let path = below_chroot(&self.chroot, server_path)?;
        let names = path.strip_prefix('/')?.split('/');

        let mut parent = Some(self.tree.root());
        // `length` is the number of bytes at the start of `path` that may be shown so far. `parent`
        // becomes `None` once the path leaves the mirrored tree.
        let mut length = 0;
        for (depth, name) in names.enumerate() {
            let is_private =
                !self.is_scanned || parent.is_some_and(|znode| !znode.shows_children());
            if is_private || depth == MAX_DEPTH || length + name.len() >= MAX_PATH_BYTES {
                return Some(format!("{}/*", path.get(..length)?).into());
            }

            parent = parent.and_then(|znode| znode.child(name));
            length += 1 + name.len();
        }
        Some(path.into())
    }
}

pub(super) fn rank(lists: &[WatchList], scope: &Scope) -> Ranking {
    let mut by_session = BTreeMap::<SessionId, u64>::new();
    let mut inside = Vec::new();
    let mut outside_chroot = 0;
    for (path, sessions) in lists.iter().flat_map(|list| &list.paths) {
        for session in sessions {
            *by_session.entry(*session).or_default() += 1;
        }
        match scope.shown_path(path) {
            Some(path) => inside.push((path, sessions)),
            None => outside_chroot += sessions.len() as u64,
        }
    }

    let watched = inside.iter().map(|(path, sessions)| Watched {
        path,
        rest: path.strip_prefix('/').unwrap_or(path),
        sessions,
    });
    let mut totals = Totals::default();
    totals.add_subtree("", watched.collect());

    for directory in &mut totals.directories {
        let path = ZnodePath::parse(&directory.pattern);
        directory.exists = path.is_ok_and(|path| scope.tree.get(&path).is_some());
    }

    let mut by_host = BTreeMap::new();
    let mut clients = BTreeMap::new();
    for socket in lists.iter().flat_map(|list| &list.sockets) {
        let watches = by_host.entry(socket.host().to_owned()).or_default();

        // A session that has just moved can be in the lists of two servers.
        if let Some(session) = socket.session
            && clients.insert(session, socket.client.as_str()).is_none()
        {
            *watches += by_session.get(&session).copied().unwrap_or(0);
        }
    }

    let count = WatchCount {
        servers: saturating_u32(lists.len()),
        total: by_session.values().sum(),
        session_count: saturating_u32(by_session.len()),
        outside_chroot,
        has_paths: scope.is_scanned,
        unlisted: lists
            .iter()
            .filter_map(unlisted)
            .reduce(u64::saturating_add),
        sessions: top_sessions(&by_session, &clients, &totals),
        directories: totals.directories,
        ..WatchCount::default()
    };
    Ranking { count, by_host }
}

/// Returns how many watches the server counts in its total but has not listed, or `None` if the
/// total is unknown.
fn unlisted(list: &WatchList) -> Option<u64> {
    let listed = list.paths.iter().map(|(_, sessions)| sessions.len() as u64);
    Some(list.total?.saturating_sub(listed.sum()))
}

fn top_sessions(
    by_session: &BTreeMap<SessionId, u64>,
    clients: &BTreeMap<SessionId, &str>,
    totals: &Totals,
) -> Vec<WatchingSession> {
    let mut sessions = Vec::from_iter(by_session);
    sessions.sort_by_key(|(_, watches)| Reverse(**watches));

    let row = |(session, watches): (&SessionId, &u64)| {
        let top = totals.top_directories.get(session);
        WatchingSession {
            session: *session,
            name: None,
            client: clients.get(session).map(|client| (*client).to_owned()),
            watches: *watches,
            top_directory: top.map(|(pattern, _)| pattern.clone()),
            top_directory_watches: top.map_or(0, |(_, watches)| *watches),
        }
    };
    sessions.into_iter().take(MAX_ROWS).map(row).collect()
}

impl Totals {
    /// Adds up the watches below `pattern`, which is empty for the root. Many sibling directories
    /// with few watches each count as one directory, whatever their names, because a watch leak
    /// often has one directory per request, with one watch in it.
    fn add_subtree(&mut self, pattern: &str, watched: Vec<Watched<'_>>) {
        let total = watch_count(&watched);

        let mut own = Vec::new();
        let mut children = BTreeMap::<&str, Vec<Watched<'_>>>::new();
        for path in watched {
            match path.rest.split_once('/') {
                Some((name, rest)) => {
                    let below = Watched { rest, ..path };
                    children.entry(name).or_default().push(below);
                }
                None => own.push(path),
            }
        }
        self.add_directory(if pattern.is_empty() { "/" } else { pattern }, &own);

        // The small children are folded, that is, added up together under `*`, if there are enough
        // of them.
        let is_small = |child: &[Watched<'_>]| watch_count(child) * MIN_SIBLINGS <= total;
        let folds = children.values().filter(|child| is_small(child)).count() >= MIN_SIBLINGS;

        let mut folded = Vec::new();
        for (name, child) in children {
            if name == "*" || folds && is_small(&child) {
                folded.extend(child);
            } else {
                self.add_subtree(&format!("{pattern}/{name}"), child);
            }
        }
        if !folded.is_empty() {
            self.add_subtree(&format!("{pattern}/*"), folded);
        }
    }

    /// Adds the watches on the direct children of one directory, and keeps only the [`MAX_ROWS`]
    /// directories with the most watches.
    fn add_directory(&mut self, pattern: &str, watched: &[Watched<'_>]) {
        let mut by_session = BTreeMap::<SessionId, u64>::new();
        for session in watched.iter().flat_map(|path| path.sessions) {
            *by_session.entry(*session).or_default() += 1;
        }

        for (session, watches) in &by_session {
            let top = self.top_directories.entry(*session).or_default();
            if *watches > top.1 {
                *top = (pattern.to_owned(), *watches);
            }
        }

        let top = by_session
            .iter()
            .min_by_key(|(_, watches)| Reverse(**watches));
        let Some((top_session, top_session_watches)) = top else {
            return;
        };
        let examples = watched
            .iter()
            .filter(|path| path.sessions.contains(top_session));
        let example = examples.map(|path| path.path).min().unwrap_or(pattern);

        self.directories.push(WatchedDirectory {
            pattern: pattern.to_owned(),
            exists: false,
            example: example.to_owned(),
            watches: by_session.values().sum(),
            session_count: saturating_u32(by_session.len()),
            top_session: *top_session,
            top_session_watches: *top_session_watches,
        });
        self.directories
            .sort_by_key(|directory| Reverse(directory.watches));
        self.directories.truncate(MAX_ROWS);
    }
}

fn watch_count(watched: &[Watched<'_>]) -> usize {
    watched.iter().map(|path| path.sessions.len()).sum()
}

fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use zooscope_model::Record;

    use super::*;

    fn list(session: i64, paths: impl IntoIterator<Item = String>) -> WatchList {
        let watch = |path| (path, vec![SessionId(session)]);
        WatchList {
            paths: paths.into_iter().map(watch).collect(),
            ..WatchList::default()
        }
    }

    /// Replaces `N` by each number below `count`.
    fn numbered(path: &str, count: usize) -> impl Iterator<Item = String> {
        (0..count).map(move |number| path.replace('N', &number.to_string()))
    }

    fn scope(chroot: &str, private: &[&str]) -> Scope {
        let record = |readable| Record {
            readable,
            ..Record::default()
        };

        let mut tree = Tree::default();
        tree.put(&ZnodePath::root(), record(true));
        for path in private {
            tree.put(&ZnodePath::parse(path).unwrap(), record(false));
        }

        Scope {
            chroot: ZnodePath::parse(chroot).unwrap(),
            tree,
            is_scanned: true,
        }
    }

    fn directories(count: &WatchCount) -> Vec<(&str, u64)> {
        let rows = count.directories.iter();
        rows.map(|row| (row.pattern.as_str(), row.watches))
            .collect()
    }

    #[test]
    fn small_siblings_are_one_directory_across_servers() {
        let first = numbered("/b/aN/ready", 60).chain(numbered("/b/big/N", 30));
        let second = numbered("/b/bN/ready", 10).chain(numbered("/few/N/x", 2));
        let count = rank(&[list(2, first), list(1, second)], &scope("/", &[])).count;

        assert_eq!(
            directories(&count),
            [("/b/*", 70), ("/b/big", 30), ("/few/0", 1), ("/few/1", 1)]
        );
        assert_eq!((count.servers, count.total), (2, 102));

        let leak = &count.directories[0];
        assert_eq!(leak.example, "/b/a0/ready");
        assert_eq!(
            (
                leak.session_count,
                leak.top_session,
                leak.top_session_watches
            ),
            (2, SessionId(2), 60)
        );

        let leaker = &count.sessions[0];
        assert_eq!((leaker.session, leaker.watches), (SessionId(2), 90));
        assert_eq!(leaker.top_directory.as_deref(), Some("/b/*"));
        assert_eq!(leaker.top_directory_watches, 60);
    }

    #[test]
    fn private_names_and_other_chroots_are_not_named() {
        let paths = numbered("/app/private/secret-N/x", 3)
            .chain(numbered("/apple/secret-N", 2))
            .chain(["/app".to_owned()]);
        let lists = [list(1, paths)];
        let scope = scope("/app", &["/private"]);

        let count = rank(&lists, &scope).count;
        assert_eq!(directories(&count), [("/private", 3), ("/", 1)]);
        assert_eq!((count.total, count.outside_chroot), (6, 2));
        assert!(!format!("{count:?}").contains("secret"), "{count:?}");

        let unscanned = Scope {
            is_scanned: false,
            ..scope
        };
        assert_eq!(directories(&rank(&lists, &unscanned).count), [("/", 4)]);
    }

    #[test]
    fn rows_and_paths_are_bounded() {
        let long = ["/d".repeat(5_000), format!("/n/{}", "ü".repeat(5_000))];
        let mut lists = vec![list(0, long.clone()), list(0, long)];
        lists.extend((1..15).map(|session| list(session, [format!("/s{session}/x")])));

        let count = rank(&lists, &scope("/", &[])).count;
        assert_eq!((count.sessions.len(), count.session_count), (MAX_ROWS, 15));
        assert_eq!(count.directories.len(), MAX_ROWS);
        assert_eq!(count.directories[0].pattern, "/d".repeat(MAX_DEPTH));
        assert_eq!(count.directories[1].example, "/n/*");
    }
}
