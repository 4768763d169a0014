//! Decides under which client name the turns of a contender are counted.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zooscope_protocol::access::redact::{Masks, Reader as _};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Member, SessionId, ZnodePath};

use crate::recognize::family_patterns::family_pattern;
use crate::state::ClusterState;

/// If a session uses a new name in more consecutive turns than this, its names identify requests
/// rather than a client, and are ignored.
const MAX_NEW_IN_SESSION: u32 = 8;
/// The limit on consecutive new names at one lock or family. It catches clients that open a new
/// session for each turn.
const MAX_NEW_AT_LOCK: u32 = 32;
const MAX_NAME_BYTES: usize = 200;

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
    seen: RecentMap<u64, ()>,
    new_in_session: RecentMap<SessionId, u32>,
    new_at_family: RecentMap<ZnodePath, u32>,
}

/// A bounded map that keeps the most recently used entries.
#[derive(Debug)]
struct RecentMap<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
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
        let member = state.client_names().named(member.clone());
        let znodes = || member.name_sources.paths().iter().chain([&member.path]);

        let name = member.identity.as_ref().filter(|name| {
            name.len() <= MAX_NAME_BYTES
                && znodes().all(|znode| self.masks.can_see_data(znode))
                && self.lasts(name, lock, member.session)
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
    fn lasts(&mut self, name: &str, lock: &ZnodePath, session: Option<SessionId>) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name);
        let is_new = !self.seen.contains(&hash);
        self.seen.entry(hash);

        let count = |streak: &mut u32| {
            *streak = if is_new { streak.saturating_add(1) } else { 0 };
            *streak
        };
        let in_session = session.map_or(0, |session| count(self.new_in_session.entry(session)));
        let at_lock = count(self.new_at_family.entry(family_pattern(lock)));
        in_session <= MAX_NEW_IN_SESSION && at_lock <= MAX_NEW_AT_LOCK
    }
}

pub(super) fn host(state: &ClusterState, session: Option<SessionId>) -> Option<String> {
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

impl<K, V> Default for RecentMap<K, V> {
    fn default() -> Self {
        Self {
            young: HashMap::new(),
            old: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash, V: Default> RecentMap<K, V> {
    const MAX_YOUNG: usize = 10_000;

    fn contains(&self, key: &K) -> bool {
        self.young.contains_key(key) || self.old.contains_key(key)
    }

    fn entry(&mut self, key: K) -> &mut V {
        if self.young.len() >= Self::MAX_YOUNG {
            self.old = std::mem::take(&mut self.young);
        }

        let earlier = self.old.remove(&key);
        self.young
            .entry(key)
            .or_insert_with(|| earlier.unwrap_or_default())
    }
}
