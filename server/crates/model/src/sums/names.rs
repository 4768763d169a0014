//! Decides under which client name the turns of a contender, or the attempts of a consumer, are
//! counted.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zooscope_protocol::access::redact::{Masks, Reader as _};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Member, SessionId, ZnodePath};

use crate::learn::recent::RecentMap;
use crate::recognize::family_patterns::family_pattern;
use crate::state::ClusterState;

/// If a session uses a new name in more consecutive turns than this, its names identify requests
/// rather than a client, and are ignored.
const MAX_NEW_IN_SESSION: u32 = 8;
/// The limit on consecutive new names at one lock or family. It catches clients that open a new
/// session for each turn. Members that work at the same time are different clients, so each of them
/// raises the limit by one.
const MAX_NEW_AT_LOCK: u32 = 32;
const MAX_NAME_BYTES: usize = 200;
/// The number of names, sessions and families that are remembered.
const KEPT: usize = 10_000;

/// Identifies a client across its sessions, by its name, its host or both. The order of the fields
/// is part of the stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientKey {
    pub name: Option<String>,
    pub host: Option<String>,
    /// The directories outside the lock that contain the znodes from which the name was taken.
    pub sources: Vec<ZnodePath>,
}

#[derive(Debug, Default)]
pub(super) struct Names {
    masks: Masks,
    /// The hashes of the names that were seen recently.
    seen: RecentMap<u64, (), KEPT>,
    new_in_session: RecentMap<SessionId, u32, KEPT>,
    new_at_family: RecentMap<ZnodePath, u32, KEPT>,
}

impl Names {
    pub(super) fn new(masks: Masks) -> Self {
        Self {
            masks,
            ..Self::default()
        }
    }

    /// Returns the key under which a contender's turns are counted. `None` if its client has
    /// neither a stable name nor a known host.
    pub(super) fn key(
        &mut self,
        state: &ClusterState,
        lock: &ZnodePath,
        member: &Member,
    ) -> Option<Arc<ClientKey>> {
        self.key_among(state, lock, member, 0)
    }

    /// Like [`Self::key`], for a member that works at the same time as `peers` others.
    pub(super) fn key_among(
        &mut self,
        state: &ClusterState,
        lock: &ZnodePath,
        member: &Member,
        peers: u32,
    ) -> Option<Arc<ClientKey>> {
        let member = state.client_names().named(member.clone());
        let znodes = || member.name_sources.paths().iter().chain([&member.path]);

        let name = member.identity.as_ref().filter(|name| {
            name.len() <= MAX_NAME_BYTES
                && znodes().all(|znode| self.masks.can_see_data(znode))
                && self.lasts(name, lock, member.session, peers)
        });
        let outside = znodes().filter(|znode| name.is_some() && !znode.is_within(lock));
        let mut sources = Vec::from_iter(outside.map(lasting_directory));
        sources.sort_unstable();
        sources.dedup();

        let key = ClientKey {
            name: name.cloned(),
            host: host(state, member.session),
            sources,
        };
        (key.name.is_some() || key.host.is_some()).then(|| Arc::new(key))
    }

    /// Whether a name seems to identify a client and not just one request. It does unless the
    /// session or the lock's family has had a long streak of names that were never seen before.
    /// Each call counts as one use of the name.
    fn lasts(
        &mut self,
        name: &str,
        lock: &ZnodePath,
        session: Option<SessionId>,
        peers: u32,
    ) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name);
        let is_new = self.seen.get(&hash).is_none();
        self.seen.renew(hash, ());

        let in_session = session.map_or(0, |id| streak(&mut self.new_in_session, id, is_new));
        let at_lock = streak(&mut self.new_at_family, family_pattern(lock), is_new);
        in_session <= MAX_NEW_IN_SESSION && at_lock.saturating_sub(peers) <= MAX_NEW_AT_LOCK
    }
}

/// Continues or ends a streak of new names, and returns its length.
fn streak<K: Ord + Clone>(streaks: &mut RecentMap<K, u32, KEPT>, key: K, is_new: bool) -> u32 {
    let length = match is_new {
        true => streaks.get(&key).map_or(1, |it| it.saturating_add(1)),
        false => 0,
    };
    streaks.renew(key, length);
    length
}

/// Completes a client's key with its host, if a server has reported that since the key was made.
pub(super) fn add_host(
    client: &mut Option<Arc<ClientKey>>,
    state: &ClusterState,
    session: Option<SessionId>,
) {
    if client.as_ref().is_none_or(|key| key.host.is_none())
        && let Some(host) = host(state, session)
    {
        Arc::make_mut(client.get_or_insert_default()).host = Some(host);
    }
}

fn host(state: &ClusterState, session: Option<SessionId>) -> Option<String> {
    let address = state.session_report.client_address(session?)?;
    Some(host_of(address).to_owned())
}

/// Returns a directory above a znode whose path stays the same over time. The znode gets a new name
/// in each turn or session, and so may its parent if that is a lock of a family.
fn lasting_directory(znode: &ZnodePath) -> ZnodePath {
    let parent = znode.parent().unwrap_or_default();
    match family_pattern(&parent) == parent {
        true => parent,
        false => parent.parent().unwrap_or_default(),
    }
}
