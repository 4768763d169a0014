//! A server's answers about sessions, in one form for the AdminServer and the four-letter words.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv6Addr, SocketAddr};

use zooscope_model::Tree;
use zooscope_protocol::zookeeper::address::{host_of, split_port};
use zooscope_protocol::{SessionId, ZnodePath, Zxid};

pub(super) const MAX_ANSWER_MIB: usize = 16;
/// The size limit for a listing of watches. It is larger than for other answers, because most
/// watches are discarded while the answer is read.
pub(super) const MAX_WATCHES_ANSWER_MIB: usize = 64;
const MAX_UNMIRRORED: usize = 1_000;
const MAX_TEXT_BYTES: usize = 300;

/// A client's connection to a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClientConnection {
    pub(super) session: SessionId,
    /// The client's address, such as `10.2.0.7:51234` or `[::1]:51234`.
    pub(super) client: String,
    pub(super) timeout_ms: Option<u32>,
    pub(super) last_operation: Option<String>,
}

impl ClientConnection {
    /// Returns a key that identifies this connection. It includes the address, because a client
    /// that reconnects keeps its session but gets another port.
    pub(super) fn key(&self) -> (SessionId, &str) {
        (self.session, &self.client)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ServerStatus {
    /// The last transaction that the server has applied.
    pub(super) zxid: Zxid,
    pub(super) is_standalone: bool,
}

/// Any connection that counts towards `maxClientCnxns`, with or without a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Socket {
    /// The client's address, in the same format as in [`ClientConnection`].
    pub(crate) client: String,
    pub(crate) session: Option<SessionId>,
    /// The number of requests that the server has received on this connection.
    pub(super) received: u64,
}

impl Socket {
    pub(crate) fn host(&self) -> &str {
        host_of(&self.client).trim_matches(['[', ']'])
    }

    /// Returns whether this connection carries a four-letter word, such as the very query that
    /// listed it.
    pub(super) fn is_query(&self) -> bool {
        self.session.is_none() && self.received > 0
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ServerSettings {
    /// The server's `myid`.
    pub(super) id: Option<u64>,
    /// `maxClientCnxns`. `None` if there is no limit.
    pub(crate) host_limit: Option<u64>,
}

/// The sizes of a server's snapshot and log folders, in bytes. If `dataLogDir` is not set, both
/// values describe the same folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
pub(super) struct FolderSizes {
    pub(super) datadir_size: u64,
    pub(super) logdir_size: u64,
}

/// Each watched path, with the sessions that have a data, exists or persistent watch on it. The
/// paths include the chroot.
pub(super) type WatchedPaths = Vec<(String, Vec<SessionId>)>;

/// The sessions of the whole ensemble.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SessionDump {
    /// When each session expires, in milliseconds by a clock with an unknown zero. Followers don't
    /// report it.
    pub(super) expiries: BTreeMap<SessionId, i64>,
    /// The timeout of each session in milliseconds. Only followers report timeouts.
    pub(super) timeouts: BTreeMap<SessionId, u32>,
    /// The connections of this server, if the answer lists them.
    pub(super) connections: Option<Vec<ClientConnection>>,
    /// The owners of the ephemeral znodes that match the [`OwnerFilter`].
    pub(super) owners: BTreeMap<ZnodePath, SessionId>,
    /// The owners of a limited number of ephemeral znodes that are missing from the filter's tree.
    /// Most of these znodes are just newer than that tree.
    pub(super) unmirrored: BTreeMap<ZnodePath, SessionId>,
}

/// Selects the ephemeral znodes whose owners are taken from a `dump`: those in `tree` that the
/// console may not read, so that it has no stat that names their owner.
#[derive(Debug, Clone, Default)]
pub(super) struct OwnerFilter {
    pub(super) chroot: ZnodePath,
    pub(super) tree: Tree,
}

/// The sessions that watch each path.
pub(super) type Watchers = BTreeMap<ZnodePath, BTreeSet<SessionId>>;

/// Selects the watches at and below these locks, and on these single znodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WatchFilter {
    /// The console's chroot. Servers report full paths, while the console uses paths relative to
    /// this chroot.
    pub(super) chroot: ZnodePath,
    pub(super) locks: Vec<ZnodePath>,
    pub(super) znodes: Vec<ZnodePath>,
}

impl WatchFilter {
    /// Returns the path below the chroot if it is selected.
    pub(super) fn matching_path(&self, server_path: &str) -> Option<ZnodePath> {
        let path = below_chroot(&self.chroot, server_path)?;
        let is_selected = self.locks.iter().any(|lock| belongs_to_lock(lock, path))
            || self.znodes.iter().any(|znode| znode.as_str() == path);
        if is_selected {
            ZnodePath::parse(path).ok()
        } else {
            None
        }
    }
}

impl SessionDump {
    /// Notes the owner of an ephemeral znode: in `owners` if the znode is unreadable, or in
    /// `unmirrored` if the tree lacks it although it has the children of its parent. All other
    /// znodes are ignored.
    pub(super) fn add_ephemeral(
        &mut self,
        filter: &OwnerFilter,
        server_path: &str,
        owner: SessionId,
    ) {
        let Some(Ok(path)) = below_chroot(&filter.chroot, server_path).map(ZnodePath::parse) else {
            return;
        };

        let parent = || filter.tree.get(&path.parent()?);
        let has_listed_parent = || parent().is_some_and(|parent| parent.shows_children());
        let list = match filter.tree.get(&path).map(|znode| znode.readable()) {
            Some(false) => &mut self.owners,
            None if self.unmirrored.len() < MAX_UNMIRRORED && has_listed_parent() => {
                &mut self.unmirrored
            }
            _ => return,
        };
        list.insert(path, owner);
    }
}

/// Converts a path on the server to a path relative to the chroot. Returns `None` if the path is
/// outside the chroot.
pub(crate) fn below_chroot<'a>(chroot: &ZnodePath, server_path: &'a str) -> Option<&'a str> {
    if chroot.is_root() {
        return Some(server_path);
    }
    match server_path.strip_prefix(chroot.as_str())? {
        "" => Some("/"),
        rest => rest.starts_with('/').then_some(rest),
    }
}

/// Returns whether a path is the lock itself, is below it, or is in the sibling directory in which
/// the waiters of a kazoo semaphore queue up (kazoo 2.11, `Semaphore.__init__`).
pub(super) fn belongs_to_lock(lock: &ZnodePath, path: &str) -> bool {
    let below = |rest: &str| rest.is_empty() || rest.starts_with('/');
    let rest = if lock.is_root() {
        Some("")
    } else {
        path.strip_prefix(lock.as_str())
    };
    rest.is_some_and(|rest| below(rest) || rest.strip_prefix("-__lock__").is_some_and(below))
}

/// Normalizes an address as Java writes it: `/127.0.0.1:1`, `localhost/127.0.0.1:1`,
/// `/[0:0:0:0:0:0:0:1]:1`, and without brackets before JDK 14.
pub(super) fn normalize_address(text: &str) -> Option<String> {
    let text = text.rsplit('/').next()?.trim();
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some(address.to_string());
    }

    let (host, port) = split_port(text)?;
    let port: u16 = port.parse().ok()?;
    let bare = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .unwrap_or(host);
    let (bare, zone) = bare
        .split_once('%')
        .map_or((bare, None), |(bare, zone)| (bare, Some(zone)));
    if let (Ok(address), true) = (bare.parse::<Ipv6Addr>(), zone.is_none_or(is_printable_word)) {
        let zone = zone.map(|zone| format!("%{zone}")).unwrap_or_default();
        return Some(format!("[{address}{zone}]:{port}"));
    }

    is_printable_word(host).then(|| format!("{host}:{port}"))
}

/// Rejects texts that cannot be the name of an operation.
pub(super) fn printable_word(text: &str) -> Option<String> {
    is_printable_word(text).then(|| text.to_owned())
}

fn is_printable_word(text: &str) -> bool {
    !text.is_empty() && text.len() <= MAX_TEXT_BYTES && text.chars().all(|c| c.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_normalized() {
        for (java, expected) in [
            ("/127.0.0.1:45678", Some("127.0.0.1:45678")),
            ("localhost/127.0.0.1:1", Some("127.0.0.1:1")),
            ("/[0:0:0:0:0:0:0:1]:48548", Some("[::1]:48548")),
            ("/0:0:0:0:0:0:0:1:48548", Some("[::1]:48548")),
            ("[fe80:0:0:0:0:0:0:1%eth0]:7", Some("[fe80::1%eth0]:7")),
            ("worker-7.example:7", Some("worker-7.example:7")),
            ("", None),
            (":", None),
            ("null", None),
            ("host:x", None),
            ("a b:1", None),
        ] {
            assert_eq!(normalize_address(java).as_deref(), expected, "{java}");
        }
    }

    #[test]
    fn watch_filter_matches_only_its_locks() {
        let path = |text: &str| ZnodePath::parse(text).unwrap();
        let filter = WatchFilter {
            chroot: ZnodePath::root(),
            locks: vec![path("/l/a"), path("/s")],
            znodes: Vec::new(),
        };
        for kept in [
            "/l/a",
            "/l/a/x",
            "/s-__lock__/y",
            "/s-__lock__",
            "/s/leases/z",
        ] {
            assert_eq!(filter.matching_path(kept), Some(path(kept)), "{kept}");
        }

        for dropped in [
            "/l",
            "/l/ab",
            "/",
            "/s-__lock__2",
            "/s2",
            "l/a",
            "/l/a//b",
            "",
        ] {
            assert_eq!(filter.matching_path(dropped), None, "{dropped}");
        }

        let filter = WatchFilter {
            chroot: path("/app"),
            locks: vec![path("/l")],
            znodes: Vec::new(),
        };
        assert_eq!(filter.matching_path("/app/l/x"), Some(path("/l/x")));
        assert_eq!(filter.matching_path("/l/x"), None);
        assert_eq!(filter.matching_path("/app"), None);
        assert_eq!(filter.matching_path("/apple/l/x"), None);
    }
}
