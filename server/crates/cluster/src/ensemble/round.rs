//! Defines a [`Round`], the answers from querying all servers once, and a [`Streak`], which counts
//! the consecutive rounds in which a condition has held.

use std::time::Duration;

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::{CheckGap, QuorumRule, ServerRole};
use zooscope_protocol::{ClusterInfo, Finding, SessionId, Timestamp};

use crate::mirror::SessionState;
use crate::servers::{Sample, Sightings, Statistics};

/// The number of consecutive bad rounds that a finding needs. An election or a garbage collection
/// can cause a single bad round.
const MIN_ROUNDS: u32 = 2;

/// The results of querying all servers once.
#[derive(Debug)]
pub(super) struct Round {
    /// The time at which the round began.
    pub(super) now: ClockReading,
    pub(super) samples: Vec<Sample>,
    /// Whether the samples with an answer are known to be from different servers.
    pub(super) are_distinct: bool,
    /// The members and their quorum rule, or `None` if the members are unknown.
    pub(super) rule: Option<QuorumRule>,
    /// Whether the connect string contains a load balancer. Its address usually has no entry in
    /// `samples`.
    pub(super) has_balancer: bool,
    /// The servers that were seen through a load balancer.
    pub(super) sightings: Sightings,
    pub(super) own: Option<OwnSession>,
    /// The address of the mirror's server, if that server is not answering the mirror's `sync`
    /// request.
    pub(super) unresponsive: Option<String>,
    pub(super) session: SessionState,
    pub(super) mirror: ClusterInfo,
    /// A counter that increases while the mirror's scan makes progress.
    pub(super) scanned_batches: u64,
    /// The total number of queries in all rounds so far.
    pub(super) query_count: u64,
    pub(super) quotas: Vec<Finding>,
    /// The findings about ephemeral znodes that are missing from their parent's list of children,
    /// or the reason why that was not checked.
    pub(super) unlisted: Result<Vec<Finding>, CheckGap>,
}

/// The mirror's session while it works, which proves that its server runs and has a leader.
#[derive(Debug, Clone)]
pub(super) struct OwnSession {
    pub(super) id: SessionId,
    pub(super) server: String,
    pub(super) request_count: u64,
}

/// The successive rounds in which a condition has held.
#[derive(Debug, Default)]
pub(super) struct Streak {
    pub(super) start: Option<ClockReading>,
    pub(super) rounds: u32,
}

impl Streak {
    pub(super) fn advance(&mut self, holds: bool, now: ClockReading) {
        if holds {
            self.start.get_or_insert(now);
            self.rounds = self.rounds.saturating_add(1);
        } else {
            *self = Self::default();
        }
    }

    pub(super) fn duration(&self, now: ClockReading) -> Duration {
        now.instant
            .duration_since(self.start.unwrap_or(now).instant)
    }

    /// Returns when the streak began, if it is long enough for a finding.
    pub(super) fn since(&self) -> Option<Timestamp> {
        if self.rounds < MIN_ROUNDS {
            return None;
        }

        Some(self.start?.time)
    }
}

impl Round {
    /// Creates a round without servers.
    #[cfg(test)]
    pub(super) fn for_tests(now: ClockReading) -> Self {
        Self {
            now,
            samples: Vec::new(),
            are_distinct: true,
            rule: None,
            has_balancer: false,
            sightings: Sightings::default(),
            own: None,
            unresponsive: None,
            session: SessionState::Open,
            mirror: ClusterInfo {
                status: zooscope_protocol::ClusterStatus::Live,
                ..ClusterInfo::default()
            },
            scanned_batches: 0,
            query_count: 0,
            quotas: Vec::new(),
            unlisted: Ok(Vec::new()),
        }
    }

    /// Carries the latency totals over from the previous round while `mntr` is paused, so that the
    /// next answer yields the means for the whole pause.
    pub(super) fn with_totals_of(mut self, previous: Option<&Self>) -> Self {
        for sample in &mut self.samples {
            if let Ok(statistics) = &mut sample.answer
                && statistics.is_paused
                && let Some(earlier) = previous.and_then(|round| round.statistics_of(&sample.name))
            {
                statistics.latencies = earlier.latencies;
                statistics.write_latencies = earlier.write_latencies;
                statistics.fsyncs = earlier.fsyncs;
            }
        }
        self
    }

    pub(super) fn statistics(&self) -> impl Iterator<Item = (&str, &Statistics)> {
        let samples = self.samples.iter();
        samples.filter_map(|sample| Some((sample.name.as_str(), sample.answer.as_ref().ok()?)))
    }

    pub(super) fn statistics_of(&self, server: &str) -> Option<&Statistics> {
        let (_, statistics) = self.statistics().find(|(name, _)| *name == server)?;
        Some(statistics)
    }

    /// Returns the quorum rule, or `None` if the members are unknown or the server is standalone.
    pub(super) fn ensemble_rule(&self) -> Option<&QuorumRule> {
        self.rule.as_ref().filter(|rule| !rule.voters().is_empty())
    }

    pub(super) fn is_voter(&self, id: Option<u64>) -> bool {
        let member = self.rule.as_ref().zip(id);
        member.is_some_and(|(rule, id)| rule.voters().contains(&id))
    }

    /// Returns whether the console's session is on this server. One address may lead to several
    /// servers, so the server id within the session id is preferred where possible.
    pub(super) fn has_console(&self, sample: &Sample) -> bool {
        let Some(own) = &self.own else {
            return false;
        };

        let id = Some(own.id.server_id());
        if self.ensemble_rule().is_some() && self.samples.iter().any(|sample| sample.id == id) {
            return sample.id == id;
        }
        sample.has_address(&own.server)
    }

    /// Returns the leader's statistics. If they came through a load balancer, they may be a few
    /// seconds old.
    pub(super) fn leader_statistics(&self) -> Option<&Statistics> {
        let direct = self.leader().map(|(_, statistics)| statistics);
        direct.or(self.sightings.leader.as_ref())
    }

    /// Returns the leader with the highest zxid. A leader that was paused and replaced still claims
    /// the role for a moment, but has a lower zxid.
    pub(super) fn leader(&self) -> Option<(&str, &Statistics)> {
        self.statistics()
            .filter(|(_, statistics)| statistics.role == ServerRole::Leader)
            .max_by_key(|(_, statistics)| statistics.zxid)
    }
}
