//! Corrects the roles that servers report: a removed server still calls itself a follower, and a
//! leader may say that it does not serve.

use zooscope_protocol::cluster::ensemble::{BlindSpot, EnsembleServer, QuorumRule, ServerRole};

use super::lag::epoch;
use super::round::Round;

/// Marks a server as removed if its address in the connect string leads to no member. `servers` has
/// one row for each of the round's samples.
pub(super) fn mark_removed(servers: &mut [EnsembleServer], round: &Round, rule: &QuorumRule) {
    let sample_of = |id: u64| round.samples.iter().find(|sample| sample.id == Some(id));
    let members: Option<Vec<_>> = rule.members().into_iter().map(sample_of).collect();
    let do_all_answer = members
        .as_ref()
        .is_some_and(|members| members.iter().all(|member| member.answer.is_ok()));

    for (server, sample) in servers.iter_mut().zip(&round.samples) {
        let is_removed = match sample.id {
            Some(id) => !rule.is_member(id),
            None if sample.is_balanced => false,
            // An address without a server id could be a tunnel to a member that does not answer at
            // its own address. So it counts as removed only if all members answer.
            None if sample.answer.is_ok() => do_all_answer && round.are_distinct,
            None => members.is_some() && server.role.is_out(),
        };

        if is_removed {
            server.role = ServerRole::Removed;
            server.blind_spot = Some(BlindSpot::NotListed);
            server.lag_ms = None;
        }
    }
}

/// Finds a leader with `leaderServes=no`. It gives the same answer as a server outside the quorum,
/// but followers prove that it exists.
#[derive(Debug, Default)]
pub(super) struct HiddenLeader {
    /// Whether the last leader that the console could identify accepted clients.
    do_leaders_serve: bool,
    /// The name of the hidden leader in the previous round, and the epoch that its followers
    /// reported.
    previous: Option<(String, Option<i64>)>,
}

impl HiddenLeader {
    pub(super) fn reveal(
        &mut self,
        servers: &mut [EnsembleServer],
        round: &Round,
        rule: &QuorumRule,
    ) {
        // The previous leader is only remembered within one epoch. A whole election can happen
        // between two rounds, but the first write after it shows the new epoch.
        let zxids = round.statistics().filter_map(|(_, found)| found.zxid);
        let epoch = zxids.map(epoch).max();
        let previous = self.previous.take().filter(|(_, known)| *known == epoch);
        let previous = previous.map(|(name, _)| name);

        if round.leader_statistics().is_some() {
            self.do_leaders_serve = true;
            return;
        }

        let may_vote =
            |server: &EnsembleServer| server.id.is_none_or(|id| rule.voters().contains(&id));
        let has_voter = |role: ServerRole| {
            let mut voters = servers.iter().filter(|server| may_vote(server));
            voters.any(|server| server.role == role)
        };
        // A follower proves that a leader exists. But if this ensemble's leaders normally serve
        // clients, that leader is more likely a voter that the console cannot reach.
        let has_unseen = has_voter(ServerRole::Unknown);
        let may_lead_elsewhere =
            self.do_leaders_serve && (has_unseen || has_voter(ServerRole::NoAnswer));
        if !has_voter(ServerRole::Follower) || may_lead_elsewhere {
            return;
        }

        let mut candidates: Vec<&mut EnsembleServer> = servers
            .iter_mut()
            .filter(|server| may_vote(server) && server.role == ServerRole::NotServing)
            .collect();

        let is_previous = |server: &EnsembleServer| Some(&server.name) == previous.as_ref();
        let is_still_there = candidates.iter().any(|server| is_previous(server));
        if is_still_there {
            candidates.retain(|server| is_previous(server));
        }

        // A single candidate is the leader, unless an unseen voter could lead instead. Otherwise
        // each candidate is only marked as a possible leader.
        match &mut candidates[..] {
            [leader] if is_still_there || !has_unseen => {
                leader.role = ServerRole::Leader;
                leader.blind_spot = Some(BlindSpot::TakesNoClients);
                self.previous = Some((leader.name.clone(), epoch));
                self.do_leaders_serve = false;
            }
            several => {
                for server in several {
                    server.role = ServerRole::Unknown;
                    server.blind_spot = Some(BlindSpot::MayLead);
                }
            }
        }
    }
}
