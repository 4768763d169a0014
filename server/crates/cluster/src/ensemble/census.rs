//! Counts the members of the ensemble that serve clients, and assesses the quorum.
//!
//! The console may be unable to query some members. So it lists every set of servers that could be
//! up (the [`Scenarios`]), and discards the sets that contradict the evidence, such as the leader's
//! count of synced followers. An unseen member counts as neither available nor lost, unless the
//! remaining scenarios agree.

use std::collections::BTreeSet;

use zooscope_protocol::cluster::ensemble::{
    BlindSpot, EnsembleServer, QuorumRule, ServerCount, ServerRole,
};
use zooscope_protocol::finding::ensemble::QuorumAtRisk;

use super::round::Round;
use super::scenarios::{Scenario, Scenarios};
use crate::servers::Failure;

#[derive(Debug)]
pub(super) struct Census {
    pub(super) count: ServerCount,
    /// Set if servers were lost, and it is certain that the quorum would not survive another loss.
    pub(super) risk: Option<QuorumAtRisk>,
    /// Whether there is no quorum, even if all unseen servers run.
    pub(super) lacks_quorum: bool,
}

/// The number of voters that the leader reports as in sync, including the leader itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderCount {
    Unknown,
    /// The count is only an upper bound, because a server hangs and the leader may not have dropped
    /// it yet.
    AtMost(usize),
    Exactly(usize),
}

impl Census {
    /// Counts the servers by their addresses. This is used when there is no list of members that
    /// applies to all of them.
    pub(super) fn of_addresses(servers: &[EnsembleServer], is_standalone: bool) -> Self {
        let is_one_server = |server: &&EnsembleServer| {
            server.blind_spot != Some(BlindSpot::LoadBalanced)
                || server.role == ServerRole::Standalone
        };
        let with_role = |has_role: fn(ServerRole) -> bool| {
            let single = servers.iter().filter(is_one_server);
            single.filter(|server| has_role(server.role)).count()
        };
        let serving = with_role(ServerRole::is_serving);
        let out = with_role(ServerRole::is_out);

        Self {
            count: server_count(servers.len(), serving, out),
            risk: None,
            lacks_quorum: out == servers.len() && (is_standalone || out > 1),
        }
    }

    /// Counts the servers from the list of members, and assigns a role to each unseen server whose
    /// state follows from the evidence.
    ///
    /// `servers` has one row for each of the round's samples. `has_recent_loss` says whether a
    /// server has stopped answering so recently that the leader may still count it.
    pub(super) fn of_members(
        servers: &mut [EnsembleServer],
        round: &Round,
        rule: &QuorumRule,
        has_recent_loss: bool,
    ) -> Self {
        let may_hang = has_recent_loss || round.sightings.has_timeout;
        let by_leader = match round.leader_statistics().and_then(|it| it.synced_voters) {
            None => LeaderCount::Unknown,
            Some(count) if may_hang => LeaderCount::AtMost(count),
            Some(count) => LeaderCount::Exactly(count),
        };

        let mut scenarios = from_answers(servers, round, rule, by_leader);
        add_indirect_evidence(&mut scenarios, round, rule, by_leader);

        // A quorum that is known to exist rules out further scenarios. That knowledge is always
        // used for the number of tolerated losses. For the count of servers, it is used only if it
        // leaves exactly one possible number.
        let mut with_quorum = scenarios.clone();
        if has_quorum(servers, round, rule) {
            with_quorum.require(|up| rule.is_quorum(|id| up.contains(&id)));
        }
        if with_quorum.known(Scenario::len).is_some() {
            scenarios = with_quorum.clone();
        }
        fill_in_roles(servers, &scenarios);

        // `losses` is `None` if the scenarios disagree, `Some(None)` if none of them has a quorum,
        // and otherwise the number of further losses that the quorum survives.
        let losses = with_quorum.known(|up| rule.tolerated_losses(|id| up.contains(&id)));
        let tolerated_losses = losses.flatten();
        // An ensemble that tolerates no loss even when it is complete, such as one of two voters,
        // is not reported as at risk.
        let has_reserve_if_whole = rule.tolerated_losses(|_| true) > Some(0);
        let risk = (tolerated_losses == Some(0) && has_reserve_if_whole).then(|| QuorumAtRisk {
            available: scenarios.known(|up| narrow(voters_in(up, rule))),
            voters: narrow(rule.voters().len()),
            is_prolonged: false,
        });

        let members = rule.members().len();
        let (least, most) = scenarios.bounds();
        Self {
            count: ServerCount {
                tolerated_losses,
                ..server_count(members, least, members.saturating_sub(most))
            },
            risk,
            lacks_quorum: losses == Some(None),
        }
    }
}

/// Returns whether the answers prove that a quorum exists. With two voters, only a follower proves
/// it: an oracle lets one of them lead alone (`QuorumOracleMaj`), and `/zookeeper/config` does not
/// show whether there is an oracle.
fn has_quorum(servers: &[EnsembleServer], round: &Round, rule: &QuorumRule) -> bool {
    if rule.voters().len() == 2 {
        return servers
            .iter()
            .any(|server| server.role == ServerRole::Follower);
    }
    servers.iter().any(|server| server.role.is_serving()) || round.sightings.servers() > 0
}

/// Returns the possible sets of running servers, given how each server answered at its own address.
fn from_answers(
    servers: &[EnsembleServer],
    round: &Round,
    rule: &QuorumRule,
    by_leader: LeaderCount,
) -> Scenarios {
    // A silent server is not assumed to be down if the leader's count is exact. The leader may
    // still count it, and then only the console has lost contact.
    let is_lost = |role: ServerRole| {
        role.is_out()
            && !(role == ServerRole::NoAnswer && matches!(by_leader, LeaderCount::Exactly(_)))
    };

    // Each member is certainly up, certainly down (the two empty arms), or unseen. The leader's
    // count covers only voters, so an observer that is out always counts as down.
    let mut up = Scenario::new();
    let mut unseen = Vec::new();
    let mut without_row = BTreeSet::new();
    for id in rule.members() {
        let row = servers.iter().find(|server| server.id == Some(id));
        match row.map(|server| server.role) {
            Some(role) if role.is_serving() => up.extend([id]),
            Some(role) if role.is_out() && !rule.voters().contains(&id) => {}
            Some(role) if is_lost(role) => {}
            Some(_) => unseen.push(id),
            None => {
                unseen.push(id);
                without_row.insert(id);
            }
        }
    }
    let mut scenarios = Scenarios::new(up, &unseen);

    // An address without a server id, such as a tunnel, is assumed to lead to one of the members
    // that have no entry in `servers`. If there are more such addresses than such members, the
    // surplus must lead to non-members, so it is subtracted from each count below.
    let rows = servers.iter().zip(&round.samples);
    let roles: Vec<ServerRole> = rows
        .filter(|(server, sample)| server.id.is_none() && !sample.is_balanced)
        .map(|(server, _)| server.role)
        .collect();
    let surplus = roles.len().saturating_sub(without_row.len());
    let at_least = |has_role: &dyn Fn(ServerRole) -> bool| {
        let matching = roles.iter().filter(|role| has_role(**role));
        matching.count().saturating_sub(surplus)
    };

    // `up & &without_row` is the set of members without a row that run in a scenario. It must be
    // large enough to explain the answers at those addresses, provided that they come from
    // different servers.
    if round.are_distinct {
        let voting = at_least(&|role| matches!(role, ServerRole::Leader | ServerRole::Follower));
        let serving = at_least(&ServerRole::is_serving);
        scenarios.require(|up| (up & &without_row).len() >= serving);
        scenarios.require(|up| voters_in(&(up & &without_row), rule) >= voting);
    }
    let lost = at_least(&is_lost);
    scenarios.require(|up| without_row.difference(up).count() >= lost);

    // If the leader must be one of the servers that report "not serving", then exactly one of those
    // servers is up.
    let unknown = || servers.iter().filter(|it| it.role == ServerRole::Unknown);
    if unknown().count() > 0 && unknown().all(|it| it.blind_spot == Some(BlindSpot::MayLead)) {
        let serving = servers.iter().filter(|server| server.role.is_serving());
        let with_leader = serving.count() + 1;
        scenarios.require(|up| up.len() == with_leader);
    }
    scenarios
}

/// Narrows the scenarios with evidence other than the servers' own answers. The most reliable
/// evidence is applied first.
fn add_indirect_evidence(
    scenarios: &mut Scenarios,
    round: &Round,
    rule: &QuorumRule,
    by_leader: LeaderCount,
) {
    // The sightings are the servers that were seen through a load balancer. A console that cannot
    // query any server makes no statement about them.
    let seen = &round.sightings;
    if round.statistics().next().is_none() && seen.servers() == 0 {
        return;
    }

    if let Some(own) = &round.own {
        scenarios.require(|up| up.contains(&own.id.server_id()));
    }

    match by_leader {
        LeaderCount::Unknown => {}
        LeaderCount::AtMost(count) => scenarios.require(|up| voters_in(up, rule) <= count),
        LeaderCount::Exactly(count) => scenarios.require(|up| voters_in(up, rule) == count),
    }

    for id in &seen.ids {
        scenarios.require(|up| up.contains(id));
    }
    // The minimum is raised one step at a time, because `require` ignores a condition that no
    // scenario fits. The highest minimum that is still possible then applies.
    for voters in 1..=seen.voters {
        scenarios.require(|up| voters_in(up, rule) >= voters);
    }
    scenarios.require(|up| up.len() - voters_in(up, rule) >= seen.observers);

    for sample in &round.samples {
        let is_silent = matches!(sample.answer, Err(Failure::Silent | Failure::Closed));
        if let Some(id) = sample.id.filter(|_| sample.is_expected && is_silent) {
            scenarios.require(|up| !up.contains(&id));
        }
    }
}

fn fill_in_roles(servers: &mut [EnsembleServer], scenarios: &Scenarios) {
    for server in servers {
        let is_unseen =
            server.role == ServerRole::Unknown && server.blind_spot != Some(BlindSpot::MayLead);
        let Some(id) = server.id.filter(|_| is_unseen) else {
            continue;
        };

        match scenarios.known(|up| up.contains(&id)) {
            Some(true) => server.role = ServerRole::Serving,
            Some(false) => {
                server.role = ServerRole::NoAnswer;
                server.blind_spot = None;
            }
            None => {}
        }
    }
}

fn voters_in(up: &Scenario, rule: &QuorumRule) -> usize {
    up.intersection(rule.voters()).count()
}

fn server_count(all: usize, serving: usize, out: usize) -> ServerCount {
    ServerCount {
        serving: narrow(serving),
        out: narrow(out),
        unknown: narrow(all.saturating_sub(serving + out)),
        tolerated_losses: None,
    }
}

pub(super) fn narrow(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
