//! The addresses by which sessions can be located, and the locations that were found for them. The
//! look-ups happen outside the model.

use std::net::IpAddr;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::tree::location::{AddressSource, Location};
use zooscope_protocol::zookeeper::address::{routable_address, routable_host};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use crate::recognize::holders::HolderRule;
use crate::state::ClusterState;

/// An address that a session had when it created a znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddress {
    pub address: IpAddr,
    pub source: AddressSource,
    pub znode: ZnodePath,
    /// The creation time of the znode, by ZooKeeper's clock. `None` if ZooKeeper withholds the stat
    /// of the znode.
    pub created: Option<Timestamp>,
}

/// The number of a session's znodes that are searched for an address. A few are enough, because a
/// client writes the same address into each of its contenders.
const MAX_SCANNED: usize = 8;

impl ClusterState {
    /// The sessions whose number of ephemeral znodes differs from that in an earlier state. Linear
    /// in the size of the difference.
    pub fn changed_sessions(&self, earlier: &Self) -> Vec<SessionId> {
        let old = &earlier.catalog.ephemerals;
        self.catalog.ephemerals.changed_sessions(old).collect()
    }

    /// Returns the address by which a session can be located. `None` if the session has no znode,
    /// or no address that can be looked up.
    pub fn address_of(&self, session: SessionId, source: AddressSource) -> Option<ClientAddress> {
        let mut owned = self.catalog.ephemerals.owned_by(session).take(MAX_SCANNED);

        let (address, znode) = match source {
            AddressSource::Znode => {
                owned.find_map(|(_, path)| Some((self.written_address(path)?, path)))?
            }
            AddressSource::Connection => {
                let address = routable_host(self.session_report.client_address(session)?)?;

                // Use the newest of the scanned znodes: the later it was created, the more certain
                // it is that the pod had already started.
                (address, owned.last()?.1)
            }
        };

        let stat = self.tree.get(znode)?.stat();
        Some(ClientAddress {
            address,
            source,
            znode: znode.clone(),
            created: stat.is_known().then_some(stat.ctime),
        })
    }

    /// Returns up to `limit` sessions that block others. First come the first holders of locks with
    /// waiters, the longest hold first, and then consumers with long claims. Linear in the number
    /// of such locks and claims.
    pub fn blocking_sessions(&self, limit: usize) -> Vec<SessionId> {
        let mut contended: Vec<_> = self.locks_with_waiters().collect();
        contended.sort_by_cached_key(|(path, _)| {
            let tenure = self.observations.tenure(path);
            tenure.map_or(self.at, |tenure| tenure.since)
        });

        let longest = contended.into_iter().take(limit);
        let holders = longest.filter_map(|(path, lock)| {
            lock.rule
                .holders(&self.directory(path)?, 1)
                .first()?
                .session
        });
        holders
            .chain(self.slow_consumers(self.at))
            .take(limit)
            .collect()
    }

    /// Returns the address that a contender or a claim gives as its name. Other znodes are ignored,
    /// because an address in them may belong to any server.
    fn written_address(&self, path: &ZnodePath) -> Option<IpAddr> {
        if self.queue_by_claim.contains_key(path) {
            let text = str::from_utf8(self.tree.get(path)?.data()).ok()?;
            return routable_address(text).filter(|_| text.parse::<IpAddr>().is_ok());
        }

        let (_, lock, member) = self.contender(path)?;
        if matches!(lock.rule, HolderRule::Znode { .. }) || lock.has_free_data() {
            return None;
        }

        routable_address(&member.identity?)
    }

    /// Returns the locations that are new or changed since `earlier`, or all locations if `earlier`
    /// is `None`. Linear in the size of the difference.
    pub fn new_locations(&self, earlier: Option<&Self>) -> Vec<(SessionId, Arc<Location>)> {
        let none = OrdMap::new();
        let old = earlier.map_or(&none, |earlier| &earlier.locations);

        let changes = old.diff(&self.locations).filter_map(|change| match change {
            DiffItem::Add(session, new)
            | DiffItem::Update {
                new: (session, new),
                ..
            } => Some((*session, Arc::clone(new))),
            DiffItem::Remove(..) => None,
        });
        changes.collect()
    }
}
