//! Polls the statistics of all servers. Without a ZooKeeper session, it uses the last known list of members.

use std::sync::Arc;

use futures::future::join_all;
use zooscope_protocol::ensemble::{BlindSpot, ServerRole};
use zooscope_protocol::session::QueryError;

use super::QueryCounts;
use super::ensemble::{Membership, PolledEnsemble};
use super::server::{OwnSession, PolledServer};
use super::statistics::Statistics;
use crate::options::Options;
use crate::zookeeper::{Server, SessionHandle};

#[derive(Debug)]
pub(crate) struct Sampler {
    ensemble: PolledEnsemble,
    /// Not those of the metrics, which count the queries that users cause.
    counts: Arc<QueryCounts>,
    leader: Option<Server>,
}

/// The answer of one address, or a member without one.
#[derive(Debug, Clone)]
pub(crate) struct Sample {
    pub(crate) name: String,
    pub(crate) id: Option<u64>,
    /// Whether the address is in the connect string.
    pub(crate) is_configured: bool,
    pub(crate) answer: Result<Statistics, Failure>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    NotServing,
    Silent,
    Blind(BlindSpot),
}

/// The ids in `/zookeeper/config`. Both lists are empty for a standalone server.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemberIds {
    pub(crate) voters: Vec<u64>,
    pub(crate) observers: Vec<u64>,
}

impl Sampler {
    pub(crate) fn new(options: &Arc<Options>) -> Self {
        let counts = Arc::default();
        Self {
            ensemble: PolledEnsemble::new(options, &counts),
            counts,
            leader: None,
        }
    }

    /// `config` is the data of `/zookeeper/config`, or `None` if `session` cannot read it.
    pub(crate) async fn update_members(&mut self, config: Option<&[u8]>, session: &SessionHandle) {
        let own = OwnSession::of(session);
        self.ensemble.update_members(config, &own).await;
    }

    pub(crate) fn members(&self) -> Option<MemberIds> {
        let Membership::Known(members) = self.ensemble.membership() else {
            return None;
        };

        let ids = |is_voter: bool| {
            let selected = members.iter().filter(|member| member.is_voter == is_voter);
            selected.map(|member| member.id).collect()
        };
        Some(MemberIds {
            voters: ids(true),
            observers: ids(false),
        })
    }

    /// The number of queries since the start.
    pub(crate) fn query_count(&self) -> u64 {
        self.counts.total()
    }

    /// Asks the last known leader before the others. Otherwise new writes would look like lag.
    pub(crate) async fn sample(&mut self) -> Vec<Sample> {
        let servers = &mut self.ensemble.servers;
        let position = servers
            .iter()
            .position(|server| Some(&server.target.server) == self.leader.as_ref());

        let mut first = None;
        if let Some(index) = position {
            first = Some((index, sample_server(&mut servers[index]).await));
        }

        let mut others = Vec::new();
        for (index, server) in servers.iter_mut().enumerate() {
            if Some(index) != position {
                others.push(sample_server(server));
            }
        }
        let mut samples = join_all(others).await;
        if let Some((index, sample)) = first {
            samples.insert(index, sample);
        }

        let leader = samples.iter().position(|sample| {
            let answer = sample.answer.as_ref();
            answer.is_ok_and(|statistics| statistics.role == ServerRole::Leader)
        });
        self.leader = leader.map(|index| servers[index].target.server.clone());

        samples.extend(self.ensemble.unaddressed.iter().map(|member| Sample {
            name: format!("server.{}", member.id),
            id: Some(member.id),
            is_configured: false,
            answer: Err(Failure::Blind(BlindSpot::NoAddress)),
        }));
        samples
    }
}

async fn sample_server(server: &mut PolledServer) -> Sample {
    let answer = server.statistics().await.map_err(|error| match error {
        QueryError::NotServing => Failure::NotServing,
        QueryError::Unreachable | QueryError::Timeout => Failure::Silent,
        QueryError::TurnedOff => Failure::Blind(BlindSpot::NoInterface),
        QueryError::NotAllowed
        | QueryError::AnswerTooLong { .. }
        | QueryError::InvalidAnswer
        | QueryError::TooManyWatches { .. } => Failure::Blind(BlindSpot::NoStatistics),
    });

    Sample {
        name: server.target.server.to_string(),
        id: server.target.origin.member_id(),
        is_configured: server.target.origin.is_configured(),
        answer,
    }
}
