//! Adds up the clients of all servers by host.

use std::collections::BTreeMap;

use zooscope_protocol::SessionId;
use zooscope_protocol::cluster::ensemble::{ClientHost, ClientHosts, MissingServer};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::session::{FailedQuery, QueryError};

use crate::servers::Sample;

/// The result of one round of queries.
#[derive(Debug, Clone, Default)]
pub struct HostReport {
    /// The client hosts, sorted by address. Their names are not filled in yet.
    pub clients: ClientHosts,
    /// The sessions of each client host.
    pub sessions: BTreeMap<String, Vec<SessionId>>,
}

pub(super) fn host_report(samples: &[Sample]) -> HostReport {
    let mut sessions = BTreeMap::<String, Vec<SessionId>>::new();
    let lists = samples
        .iter()
        .filter_map(|sample| sample.details.hosts.value());
    for (host, load) in lists.flat_map(|hosts| hosts.iter()) {
        sessions
            .entry(host.clone())
            .or_default()
            .extend(&load.sessions);
    }

    HostReport {
        clients: client_hosts(samples),
        sessions,
    }
}

fn client_hosts(samples: &[Sample]) -> ClientHosts {
    let mut by_host: BTreeMap<&str, (ClientHost, Option<f64>)> = BTreeMap::new();
    for Sample { name, details, .. } in samples {
        for (host, load) in details
            .hosts
            .value()
            .into_iter()
            .flat_map(|hosts| hosts.iter())
        {
            let (row, rate) = by_host.entry(host).or_default();
            row.has_console |= load.has_console;
            row.connections += load.connections;
            row.sessions += load.sessions.len() as u64;

            if let Some(requests) = load.requests_per_second {
                *rate.get_or_insert(0.0) += requests;
            }

            let limit = details.host_limit();
            let is_at_limit = limit.is_some_and(|limit| load.connections >= limit);
            // The limit applies to each server separately, so the row names one server: one where
            // the host is at its limit, or else the one with most of its connections.
            if (is_at_limit, load.connections) > (row.is_at_limit(), row.server_connections) {
                row.busiest_server.clone_from(name);
                row.server_connections = load.connections;
                row.limit = limit;
            }
        }
    }

    let rows = by_host.into_iter().map(|(host, (row, rate))| ClientHost {
        host: host.to_owned(),
        requests_per_second: rate.map(|rate| rate.round() as u64),
        ..row
    });
    let hosts: Vec<ClientHost> = rows.collect();

    let details = || samples.iter().map(|sample| &sample.details);
    ClientHosts {
        at: details()
            .filter_map(|found| Some(found.hosts.answered_at()?.time))
            .min(),
        total: u32::try_from(hosts.len()).unwrap_or(u32::MAX),
        connections: hosts.iter().map(|host| host.connections).sum(),
        hosts,
        missing: samples.iter().filter_map(missing_server).collect(),
        watches: None,
        is_counting_watches: false,
    }
}

fn missing_server(sample: &Sample) -> Option<MissingServer> {
    let error = match (sample.own_statistics(), sample.details.hosts.error()) {
        (Err(error), _) | (_, Some(error)) => error,
        _ if sample.details.hosts.value().is_none() => QueryError::Unreachable,
        _ => return None,
    };

    let failure = FailedQuery {
        command: Verbatim::new("cons"),
        error,
    };
    Some(MissingServer {
        server: sample.name.clone(),
        failure,
    })
}
