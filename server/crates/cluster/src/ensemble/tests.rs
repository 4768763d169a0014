use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::ensemble::{
    BlindSpot, Ensemble, EnsembleHealth, EnsembleMark, MarkKind, ServerRole,
};
use zooscope_protocol::{Finding, FindingCode, SessionId, Timestamp};

use super::evaluation::{Evaluation, OwnSession, Round};
use crate::servers::{Failure, MemberIds, Sample, Statistics};

const LEADER: &str = "Mode: leader\nZxid: 0x100000005";
const FOLLOWER: &str = "Mode: follower\nZxid: 0x100000005";
const SILENT: &str = "silent";
const NOT_SERVING: &str = "not serving";

/// Three voters, of which only the first is in the connect string.
struct Servers {
    evaluation: Evaluation,
    now: ClockReading,
    marks: Vec<EnsembleMark>,
    voters: Vec<u64>,
    own: Option<OwnSession>,
}

impl Servers {
    fn new() -> Self {
        Self {
            evaluation: Evaluation::default(),
            now: ClockReading {
                instant: Instant::now(),
                time: Timestamp(0),
            },
            marks: Vec::new(),
            voters: vec![1, 2, 3],
            own: None,
        }
    }

    fn healthy() -> Self {
        let mut servers = Self::new();
        let ensemble = servers.answer([LEADER, FOLLOWER, FOLLOWER]);
        assert_eq!(ensemble.health, EnsembleHealth::Healthy);
        servers
    }

    /// One round, two seconds after the last.
    fn answer(&mut self, answers: [&str; 3]) -> Ensemble {
        self.now.instant += Duration::from_secs(2);
        self.now.time.0 += 2_000;

        let samples = (1..).zip(answers).map(|(id, answer)| Sample {
            name: format!("zk{id}"),
            id: Some(id),
            is_configured: id == 1,
            answer: match answer {
                SILENT => Err(Failure::Silent),
                NOT_SERVING => Err(Failure::NotServing),
                lines => Ok(Statistics::from_lines(lines, self.now.instant).unwrap()),
            },
        });
        let round = Round {
            now: self.now,
            samples: samples.collect(),
            members: Some(MemberIds {
                voters: self.voters.clone(),
                observers: Vec::new(),
            }),
            own: self.own.clone(),
            query_count: 0,
            quotas: Vec::new(),
        };

        let (ensemble, marks) = self.evaluation.step(round);
        self.marks.extend(marks);
        ensemble
    }

    fn answer_twice(&mut self, answers: [&str; 3]) -> Ensemble {
        self.answer(answers);
        self.answer(answers)
    }
}

fn codes(ensemble: &Ensemble) -> Vec<FindingCode> {
    ensemble.findings.iter().map(Finding::code).collect()
}

#[test]
fn lost_server_is_reported_in_the_second_round() {
    let mut servers = Servers::healthy();
    assert!(
        servers
            .answer([LEADER, FOLLOWER, SILENT])
            .findings
            .is_empty()
    );

    let ensemble = servers.answer([LEADER, FOLLOWER, SILENT]);
    assert_eq!(
        codes(&ensemble),
        [FindingCode::QuorumAtRisk, FindingCode::ServerUnavailable]
    );
    assert!(
        servers
            .answer([LEADER, FOLLOWER, FOLLOWER])
            .findings
            .is_empty()
    );

    let outage = EnsembleMark {
        kind: MarkKind::ServerOutage,
        since: Timestamp(4_000),
        until: Timestamp(6_000),
        server: Some("zk3".to_owned()),
    };
    assert_eq!(servers.marks, [outage]);
}

#[test]
fn server_that_never_answered_is_not_called_down() {
    let mut servers = Servers::new();
    let ensemble = servers.answer_twice([FOLLOWER, SILENT, SILENT]);
    assert_eq!(ensemble.health, EnsembleHealth::PartlyKnown);
    assert_eq!(ensemble.servers[1].role, ServerRole::Unknown);
    assert_eq!(
        ensemble.servers[1].blind_spot,
        Some(BlindSpot::NeverReached)
    );
    assert!(ensemble.findings.is_empty());

    let ensemble = servers.answer_twice([NOT_SERVING, SILENT, SILENT]);
    assert!(!codes(&ensemble).contains(&FindingCode::EnsembleDown));
}

#[test]
fn blocked_queries_are_no_outage() {
    let mut servers = Servers::new();
    servers.own = Some(OwnSession {
        id: SessionId(1),
        server: "zk2".to_owned(),
        request_count: 0,
    });

    let ensemble = servers.answer_twice([SILENT; 3]);
    assert_eq!(ensemble.health, EnsembleHealth::Unknown);
    assert!(ensemble.findings.is_empty());

    let ensemble = servers.answer_twice([SILENT, LEADER, FOLLOWER]);
    assert!(codes(&ensemble).contains(&FindingCode::ServerUnavailable));
}

#[test]
fn two_voters_have_no_quorum_at_risk() {
    let mut servers = Servers::new();
    servers.voters = vec![1, 2];

    let ensemble = servers.answer_twice([SILENT, LEADER, SILENT]);
    assert_eq!(codes(&ensemble), [FindingCode::ServerUnavailable]);
}

#[test]
fn leader_knows_followers_that_the_console_cannot_see() {
    let leader = |synced: u32| format!("{LEADER}\nzk_synced_followers\t{synced}");
    let ensemble = Servers::new().answer_twice([&leader(1), SILENT, SILENT]);
    assert_eq!(codes(&ensemble), [FindingCode::QuorumAtRisk]);

    let mut servers = Servers::healthy();
    for _ in 0..20 {
        servers.answer([&leader(2), FOLLOWER, SILENT]);
    }
    let ensemble = servers.answer([&leader(2), FOLLOWER, SILENT]);
    assert_eq!(codes(&ensemble), [FindingCode::ServerUnavailable]);
}

#[test]
fn risk_to_the_quorum_ends_with_the_loss() {
    let leader = format!("{LEADER}\nzk_synced_followers\t1");
    let mut servers = Servers::healthy();
    let ensemble = servers.answer_twice([&leader, FOLLOWER, SILENT]);
    assert!(codes(&ensemble).contains(&FindingCode::QuorumAtRisk));

    let ensemble = servers.answer([&leader, FOLLOWER, FOLLOWER]);
    assert_eq!(codes(&ensemble), []);
}

#[test]
fn lost_quorum_is_one_finding() {
    let mut servers = Servers::healthy();
    let ensemble = servers.answer_twice([NOT_SERVING, SILENT, SILENT]);
    assert_eq!(ensemble.health, EnsembleHealth::Down);
    assert_eq!(codes(&ensemble), [FindingCode::EnsembleDown]);

    let kinds: Vec<_> = servers.marks.iter().map(|mark| mark.kind).collect();
    assert_eq!(kinds, [MarkKind::Outage]);
}

#[test]
fn idle_ensemble_has_no_lag_after_an_election() {
    let mut servers = Servers::healthy();
    servers.answer([NOT_SERVING; 3]);

    let answers = [FOLLOWER, "Mode: leader\nZxid: 0x200000000", FOLLOWER];
    servers.answer(answers);
    let ensemble = servers.answer_twice(answers);
    let lags: Vec<_> = ensemble
        .servers
        .iter()
        .map(|server| server.lag_ms)
        .collect();
    assert_eq!(lags, [Some(0), None, Some(0)]);

    let labels: Vec<_> = servers.marks.iter().map(EnsembleMark::label).collect();
    assert_eq!(labels, ["Election: zk2 became the leader"]);
}

#[test]
fn lag_is_the_age_of_the_oldest_missing_zxid() {
    let mut servers = Servers::healthy();
    let mut write = |counter: u32| {
        let leader = format!("Mode: leader\nZxid: 0x1{counter:08x}");
        servers.answer([&leader, &leader.replace("leader", "follower"), FOLLOWER])
    };
    write(6);
    assert!(write(7).findings.is_empty());

    let ensemble = write(8);
    assert_eq!(ensemble.servers[1].lag_ms, Some(0));
    assert_eq!(ensemble.servers[2].lag_ms, Some(4_000));
    assert_eq!(codes(&ensemble), [FindingCode::FollowerLags]);
}

#[test]
fn piled_up_requests_and_mixed_versions_are_found() {
    let leader = format!("{LEADER}\nZookeeper version: 3.9.5-a\nOutstanding: 100");
    let follower = format!("{FOLLOWER}\nZookeeper version: 3.8.0-b\nOutstanding: 99");
    let ensemble = Servers::new().answer_twice([&leader, &follower, &follower]);
    assert_eq!(
        codes(&ensemble),
        [FindingCode::RequestsPileUp, FindingCode::MixedVersions]
    );
}

#[test]
fn latency_covers_only_the_last_round() {
    let mut servers = Servers::new();
    let mut latency_us = |sum: u32, count: u32| {
        let leader = format!(
            "{LEADER}\nzk_sum_readlatency\t{sum}\nzk_cnt_readlatency\t{count}\nzk_sum_updatelatency\t0\nzk_cnt_updatelatency\t0"
        );
        servers.answer([&leader, FOLLOWER, FOLLOWER]).servers[0].latency_us
    };

    assert_eq!(latency_us(1_000, 1_000), None);
    assert_eq!(latency_us(1_500, 1_010), Some(50_000));
    assert_eq!(latency_us(1_500, 1_010), None);
    assert_eq!(latency_us(3, 2), None);
}
