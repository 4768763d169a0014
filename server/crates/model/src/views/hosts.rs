//! Uses ephemeral znodes to name the clients and applications on each host, and the sessions with
//! the most watches.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::SessionId;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::cluster::ensemble::ClientHosts;

use super::Query;
use crate::recognize::members::address_in;
use crate::revision::Revision;
use crate::state::applications::Applications;

const MAX_NAMES: usize = 3;
const MAX_SESSIONS_PER_HOST: usize = 20;
const MAX_ZNODES_PER_SESSION: usize = 20;

/// Adds names and applications to hosts, and names to the sessions with the most watches.
#[derive(Debug, Clone, Copy)]
pub struct NamedHostsQuery<'a> {
    pub clients: &'a ClientHosts,
    /// The sessions on each host.
    pub sessions: &'a BTreeMap<String, Vec<SessionId>>,
}

impl Query for NamedHostsQuery<'_> {
    type Answer = ClientHosts;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> ClientHosts {
        let applications = Applications::of(revision);
        let mut clients = self.clients.clone();

        for host in &mut clients.hosts {
            let sessions = self.sessions.get(&host.host).into_iter().flatten().copied();
            let owners = sessions.filter(|session| revision.ephemerals(*session).next().is_some());

            let mut names = BTreeSet::new();
            let mut keys = BTreeSet::new();
            for session in owners.take(MAX_SESSIONS_PER_HOST) {
                names.extend(revision.session_name(session));

                let znodes = revision.ephemerals(session).take(MAX_ZNODES_PER_SESSION);
                keys.extend(znodes.filter_map(|(_, path)| applications.owner(path)));
            }

            // An unknown application has no name, so its key, which is its path, serves as the
            // title. The flag sorts such titles last.
            let title = |key: &str| {
                let name = applications.all.get(key).and_then(|found| found.name);
                (name.is_none(), name.unwrap_or(key).to_owned())
            };
            let titles: BTreeSet<(bool, String)> = keys.into_iter().map(title).collect();

            // Drop the name that only repeats the host's address. Curator writes that address as
            // data if it is given no name.
            names.remove(&host.host);
            // Names that are only a `host:port` sort last.
            host.names = Vec::from_iter(names);
            host.names
                .sort_by_key(|name| address_in(name.as_bytes()) == Some(name.as_str()));
            host.names.truncate(MAX_NAMES);

            host.applications = titles
                .into_iter()
                .map(|(_, title)| title)
                .take(MAX_NAMES)
                .collect();
        }

        let counts = clients.watches.iter_mut();
        for row in counts.flat_map(|count| &mut count.sessions) {
            row.name = revision.session_name(row.session);
        }
        clients
    }
}
