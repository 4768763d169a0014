//! Detects that the configured servers do not all belong to the same ensemble.

use zooscope_protocol::FindingFact;
use zooscope_protocol::cluster::ensemble::{EnsembleServer, ServerRole};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::ensemble::{SeparateServers, SplitEvidence};

use super::round::{Round, Streak};
use crate::servers::Sample;

/// The number of rounds for which conflicting quorums must persist. A leader that was cut off and
/// replaced keeps its role for `syncLimit` ticks, usually 10 s.
const MIN_QUORUM_ROUNDS: u32 = 11;

#[derive(Debug, Default)]
pub(super) struct Split {
    streak: Streak,
    suspects: Option<(SplitEvidence, Vec<Verbatim>)>,
}

impl Split {
    pub(super) fn observe(
        &mut self,
        round: &Round,
        previous: Option<&Round>,
        servers: &[EnsembleServer],
    ) {
        if round.are_distinct {
            self.suspects = suspects(round, previous, servers);
            self.streak.advance(self.suspects.is_some(), round.now);
        }
    }

    pub(super) fn is_suspected(&self) -> bool {
        self.suspects.is_some()
    }

    pub(super) fn fact(&self) -> Option<FindingFact> {
        let (evidence, servers) = self.suspects.clone()?;
        let since = self.streak.start?.time;

        let is_certain =
            evidence == SplitEvidence::Standalone || self.streak.rounds >= MIN_QUORUM_ROUNDS;
        is_certain.then_some(FindingFact::from(SeparateServers {
            servers,
            since,
            evidence,
        }))
    }
}

fn suspects(
    round: &Round,
    previous: Option<&Round>,
    servers: &[EnsembleServer],
) -> Option<(SplitEvidence, Vec<Verbatim>)> {
    let mut serving: Vec<(&EnsembleServer, &Sample)> = servers.iter().zip(&round.samples).collect();
    serving.retain(|(server, _)| server.role.is_serving());
    let names = |is_suspect: &dyn Fn(&EnsembleServer, &Sample) -> bool| -> Vec<Verbatim> {
        let suspects = serving
            .iter()
            .filter(|(server, sample)| is_suspect(server, sample));
        suspects
            .map(|(server, _)| Verbatim::new(&server.name))
            .collect()
    };

    let alone = names(&|server, sample| {
        server.role == ServerRole::Standalone && (serving.len() > 1 || sample.is_balanced)
    });
    if !alone.is_empty() {
        return Some((SplitEvidence::Standalone, alone));
    }

    let leaders = names(&|server, sample| server.role == ServerRole::Leader && !sample.is_balanced);
    if leaders.len() > 1 {
        return Some((SplitEvidence::Leaders, leaders));
    }

    // A twin is another serving server with the same id.
    let has_twin = |server: &EnsembleServer| {
        let with_id = serving.iter().filter(|(other, _)| other.id == server.id);
        server.id.is_some() && with_id.count() > 1
    };
    // A member cannot have had a zxid in the previous round that its leader has not reached even
    // now.
    let was_ahead = |server: &EnsembleServer| {
        let (_, leader) = round.leader()?;
        Some(previous?.statistics_of(&server.name)?.zxid? > leader.zxid?)
    };
    // If more servers are serving than the ensemble has members, one without a server id may belong
    // to another ensemble. It counts as foreign only if its zxid lags behind the leader's, because
    // it could also be a removed member, which keeps following the leader and stays up to date.
    let has_surplus = round
        .rule
        .as_ref()
        .is_some_and(|rule| serving.len() > rule.members().len());
    let is_stranger = |server: &EnsembleServer| {
        has_surplus && server.id.is_none() && server.lag_ms >= Some(1_000)
    };

    let foreign = names(&|server, _| {
        has_twin(server) || was_ahead(server) == Some(true) || is_stranger(server)
    });
    (!foreign.is_empty()).then_some((SplitEvidence::OtherEnsemble, foreign))
}
