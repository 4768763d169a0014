mod census;
mod divergence;

use std::collections::BTreeSet;
use std::time::Instant;

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::cluster::ensemble::{
    BlindSpot, Ensemble, EnsembleHealth, EnsembleMark, EnsembleServer, MarkKind, QuorumRule,
    ServerRole,
};
use zooscope_protocol::{Finding, FindingCode, SessionId, Severity, Timestamp};

use super::INTERVAL;
use super::disk::DiskWatch;
use super::evaluation::Evaluation;
use super::round::{OwnSession, Round};
use crate::mirror::SessionState;
use crate::servers::{Failure, Sample, Sightings, Statistics};

const LEADER: &str = "Mode: leader\nZxid: 0x100000005";
const FOLLOWER: &str = "Mode: follower\nZxid: 0x100000005";
const SILENT: &str = "silent";
const NOT_SERVING: &str = "not serving";

/// Three voters, of which only the first is in the connect string.
struct Servers {
    evaluation: Evaluation,
    now: ClockReading,
    marks: Vec<EnsembleMark>,
    /// The names of the servers that have answered so far.
    answered: BTreeSet<String>,
    /// The data of `/zookeeper/config`.
    config: String,
    sightings: Sightings,
    own: Option<OwnSession>,
    session: SessionState,
}

fn voters(ids: &[u64]) -> String {
    let line = |id| format!("server.{id}=zk{id}:2888:3888:participant\n");
    ids.iter().map(line).collect()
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
            answered: BTreeSet::new(),
            config: voters(&[1, 2, 3]),
            sightings: Sightings::default(),
            own: None,
            session: SessionState::Open,
        }
    }

    fn healthy() -> Self {
        let mut servers = Self::new();
        let ensemble = servers.answer([LEADER, FOLLOWER, FOLLOWER]);
        assert_eq!(ensemble.health, EnsembleHealth::Healthy);
        servers
    }

    /// Runs one round, two seconds after the previous one.
    fn answer<const N: usize>(&mut self, answers: [&str; N]) -> Ensemble {
        self.answer_with(answers, |_| {})
    }

    fn answer_with<const N: usize>(
        &mut self,
        answers: [&str; N],
        change: fn(&mut [Sample]),
    ) -> Ensemble {
        self.now.instant += INTERVAL;
        self.now.time.0 += i64::try_from(INTERVAL.as_millis()).unwrap();

        let samples = (1..).zip(answers).map(|(id, answer)| Sample {
            is_configured: id == 1,
            answer: match answer {
                SILENT => Err(Failure::Silent),
                NOT_SERVING => Err(Failure::NotServing),
                lines => Ok(Statistics::from_lines(lines, self.now.instant).unwrap()),
            },
            ..Sample::unaddressed(format!("zk{id}"), Some(id))
        });
        let mut samples: Vec<Sample> = samples.collect();
        change(&mut samples);

        for sample in &mut samples {
            if matches!(sample.answer, Ok(_) | Err(Failure::NotServing)) {
                self.answered.insert(sample.name.clone());
            }
            sample.has_answered = self.answered.contains(&sample.name);
        }

        let round = Round {
            now: self.now,
            samples,
            rule: QuorumRule::parse(&self.config),
            sightings: self.sightings.clone(),
            own: self.own.clone(),
            session: self.session,
            ..Round::for_tests(self.now)
        };

        let (ensemble, marks) = self.evaluation.step(round);
        self.marks.extend(marks);
        ensemble
    }

    fn lose_session(&mut self) {
        self.session = SessionState::Failing {
            since: self.now,
            cause: ConnectCause::Silent,
            has_answered: true,
        };
    }

    fn answer_twice<const N: usize>(&mut self, answers: [&str; N]) -> Ensemble {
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
fn each_fault_is_reported_and_cleared_in_ten_seconds() {
    // A fault may begin just after the start of a round, and the last round needs time for its
    // queries.
    let rounds = 10_000 / INTERVAL.as_millis() - 1;
    let leader = "Mode: leader\nZxid: 0x100000006";
    let follower = "Mode: follower\nZxid: 0x100000006";
    let loss = vec![FindingCode::QuorumAtRisk, FindingCode::ServerUnavailable];

    for (answers, expected) in [
        ([leader, follower, SILENT], loss.clone()),
        ([SILENT, leader, follower], loss),
        (
            [leader, follower, FOLLOWER],
            vec![FindingCode::FollowerLags],
        ),
        (
            [NOT_SERVING, SILENT, SILENT],
            vec![FindingCode::EnsembleDown],
        ),
    ] {
        let mut servers = Servers::healthy();
        if !answers.contains(&leader) {
            servers.lose_session();
        }
        let is_reported = (0..rounds).any(|_| codes(&servers.answer(answers)) == expected);
        assert!(is_reported, "{answers:?}");

        servers.session = SessionState::Open;
        let is_cleared = (0..rounds).any(|_| {
            let ensemble = servers.answer([leader, follower, follower]);
            ensemble.health == EnsembleHealth::Healthy && ensemble.findings.is_empty()
        });
        assert!(is_cleared, "{answers:?}");
    }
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
    servers.config = voters(&[1, 2]);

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
fn lost_voter_is_critical_only_after_five_minutes() {
    let mut servers = Servers::healthy();
    // Two voters are down one after the other, each for 150 rounds, which is five minutes. Their
    // times must not add up, so only one more round makes the risk critical.
    for answers in [[LEADER, SILENT, FOLLOWER], [LEADER, FOLLOWER, SILENT]] {
        for _ in 0..150 {
            let findings = servers.answer(answers).findings;
            assert!(findings.iter().all(|it| it.severity == Severity::Warn));
        }
    }

    let risk = servers
        .answer([LEADER, FOLLOWER, SILENT])
        .findings
        .remove(0);
    assert_eq!(risk.severity, Severity::Critical);
    assert!(risk.statement.to_string().contains("over five minutes"));
}

#[test]
fn voter_with_short_returns_becomes_critical() {
    // One voter is down three times for 62 rounds, about two minutes each, and serves for
    // `rounds_of_return` in between.
    let is_critical = |rounds_of_return| {
        let mut servers = Servers::healthy();
        let mut worst = None;
        for _ in 0..3 {
            for _ in 0..62 {
                let findings = servers.answer([LEADER, FOLLOWER, SILENT]).findings;
                worst = worst.max(findings.first().map(|finding| finding.severity));
            }
            for _ in 0..rounds_of_return {
                servers.answer([LEADER, FOLLOWER, FOLLOWER]);
            }
        }
        worst == Some(Severity::Critical)
    };

    assert!(is_critical(3));
    assert!(!is_critical(90), "these are three separate restarts");
}

#[test]
fn lost_leader_has_the_time_without_one() {
    let sentence = |ensemble: Ensemble| ensemble.findings.last().unwrap().statement.to_string();
    let mut servers = Servers::healthy();

    let frozen = sentence(servers.answer_twice([SILENT, FOLLOWER, FOLLOWER]));
    assert!(frozen.contains("It was the leader."), "{frozen}");
    let replaced = sentence(servers.answer_twice([SILENT, LEADER, FOLLOWER]));
    assert!(replaced.contains("none for up to 6 s."), "{replaced}");

    servers.answer([FOLLOWER, LEADER, FOLLOWER]);
    let follower = sentence(servers.answer_twice([SILENT, LEADER, FOLLOWER]));
    assert!(!follower.contains("leader"), "{follower}");
}

#[test]
fn lost_quorum_is_one_finding() {
    let mut servers = Servers::healthy();
    servers.lose_session();
    let ensemble = servers.answer_twice([NOT_SERVING, SILENT, SILENT]);
    assert_eq!(ensemble.health, EnsembleHealth::Down);
    assert_eq!(codes(&ensemble), [FindingCode::EnsembleDown]);

    let kinds: Vec<_> = servers.marks.iter().map(|mark| mark.kind).collect();
    assert_eq!(kinds, [MarkKind::Outage]);
}

#[test]
fn only_votes_decide_whether_an_election_is_possible() {
    let observer = "server.4=zk4:2888:3888:observer\n";
    let weights = "group.1=1:2:3:4\nweight.1=1\nweight.2=1\nweight.3=1\nweight.4=0\n";

    for config in [
        voters(&[1, 2, 3]) + observer,
        voters(&[1, 2, 3, 4]) + weights,
    ] {
        for (answers, is_outage) in [
            ([SILENT, NOT_SERVING, NOT_SERVING, SILENT], false),
            ([SILENT, SILENT, NOT_SERVING, NOT_SERVING], true),
        ] {
            let mut servers = Servers::new();
            servers.config.clone_from(&config);
            servers.answer([LEADER, FOLLOWER, FOLLOWER, NOT_SERVING]);

            servers.lose_session();
            let found = codes(&servers.answer_twice(answers));
            let is_reported = found.contains(&FindingCode::EnsembleDown);
            assert_eq!(is_reported, is_outage, "{config}{answers:?}");
        }
    }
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
fn returning_server_has_time_to_catch_up() {
    let behind = "Mode: follower\nZxid: 0x100000001";
    let mut servers = Servers::healthy();
    servers.answer_twice([LEADER, FOLLOWER, SILENT]);

    let mut step = || codes(&servers.answer([LEADER, FOLLOWER, behind]));
    assert_eq!(step(), []);
    assert_eq!(step(), []);
    assert_eq!(step(), [FindingCode::FollowerLags]);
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
    // The arguments are running totals. There is no mean in the first round, without new requests,
    // or after the totals were reset.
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

/// Returns the finding codes after each answer of the leader.
fn codes_by_round(leaders: impl IntoIterator<Item = String>) -> Vec<Vec<FindingCode>> {
    let mut servers = Servers::new();
    let step = |leader: String| {
        codes(&servers.answer([&leader, &leader.replace("leader", "follower"), SILENT]))
    };
    leaders.into_iter().map(step).collect()
}

#[test]
fn busy_server_that_keeps_up_is_healthy() {
    let load = |per_round: u32| {
        codes_by_round((0..3).map(|round| {
            format!(
                "{LEADER}\nOutstanding: 900\nReceived: {}",
                round * per_round
            )
        }))
        .concat()
    };

    assert_eq!(load(20_000), []);
    assert!(load(200).contains(&FindingCode::RequestsPileUp));
}

#[test]
fn one_pause_is_no_slow_disk() {
    // Each round has one fsync, and `sums` are the running totals of their milliseconds. The first
    // case has only two slow rounds in a row, and the second has three.
    let syncs = |sums: [u32; 6]| {
        let answers = sums.into_iter().enumerate();
        codes_by_round(answers.map(|(count, sum)| {
            format!("{LEADER}\nzk_sum_fsynctime\t{sum}\nzk_cnt_fsynctime\t{count}")
        }))
    };
    assert_eq!(syncs([0, 4_000, 6_000, 6_001, 6_002, 9_000]).concat(), []);

    let rounds = syncs([0, 2_000, 4_000, 6_000, 6_001, 6_002]);
    assert_eq!(rounds[3], [FindingCode::SlowWrites]);
    assert_eq!(rounds[5], []);
}

#[test]
fn partition_and_read_only_member_are_no_slow_writes() {
    let is_reported = |rounds: usize, answers: [&str; 3]| {
        let mut servers = Servers::healthy();
        servers.lose_session();
        (0..rounds).any(|_| codes(&servers.answer(answers)).contains(&FindingCode::SlowWrites))
    };

    // A leader without followers steps down within ten seconds, but a leader whose disk hangs does
    // not.
    let stalled = format!("{LEADER}\nOutstanding: 2");
    assert!(!is_reported(6, [&stalled, FOLLOWER, FOLLOWER]));
    assert!(is_reported(12, [&stalled, FOLLOWER, FOLLOWER]));

    let read_only = "Mode: read-only\nZxid: 0x100000005\nOutstanding: 2";
    assert!(!is_reported(12, [read_only, LEADER, FOLLOWER]));
}

#[test]
fn steady_expiry_is_no_mass_loss() {
    // Two sessions expire in each of 100 rounds. Then about 100 expire at once, and none for a
    // minute after that.
    let counts = (0..100).map(|round| 1_000 + round * 2).chain([1_300; 31]);
    let rounds = codes_by_round(counts.map(|count| {
        format!("{LEADER}\nzk_uptime\t1000000\nzk_global_sessions\t100\nzk_stale_sessions_expired\t{count}")
    }));

    assert_eq!(rounds[..100].concat(), []);
    assert_eq!(rounds[100], [FindingCode::SessionsLost]);
    assert_eq!(rounds[130], []);
}

#[test]
fn uptime_after_an_election_gives_no_usual_rate() {
    let is_reported = |elections: u32, counts: [u32; 4]| {
        let rounds = codes_by_round(counts.map(|count| {
            format!("{LEADER}\nzk_uptime\t60000\nzk_looking_count\t{elections}\nzk_stale_sessions_expired\t{count}")
        }));
        rounds.concat().contains(&FindingCode::SessionsLost)
    };

    let burst = [1_000, 1_000, 1_000, 1_050];
    assert!(is_reported(2, burst));
    assert!(!is_reported(1, burst), "500 in each window are usual");
    assert!(!is_reported(2, [1_000, 1_002, 1_004, 1_006]));
}

#[test]
fn zxid_finding_outlasts_a_restart_but_no_election() {
    let codes_after_restart = |zxid: &str| {
        let near_end = "Mode: leader\nZxid: 0x1fffffff0";
        let open = Servers::new().answer([near_end, FOLLOWER, FOLLOWER]);

        let mut restarted = Servers::new();
        let now = restarted.now.instant;
        restarted.evaluation.resume(&open.findings, now);
        let leader = format!("Mode: leader\nZxid: {zxid}");
        codes(&restarted.answer([&leader, FOLLOWER, FOLLOWER]))
    };

    assert!(codes_after_restart("0x1f0000000").contains(&FindingCode::ZxidRunsOut));
    assert!(!codes_after_restart("0x200000001").contains(&FindingCode::ZxidRunsOut));
}

#[test]
fn zxid_is_reported_a_day_before_its_end() {
    // The 32-bit counter has about 268 million values left. They last a month at 200 writes per
    // round, but only 15 hours at 10,000.
    let writes = |per_round: i64| {
        let zxids = (0..40).map(|round| 0x1_f000_0000 + round * per_round);
        codes_by_round(zxids.map(|zxid| format!("Mode: leader\nZxid: {zxid:#x}"))).concat()
    };

    assert_eq!(writes(200), []);
    assert!(writes(10_000).contains(&FindingCode::ZxidRunsOut));
}

#[test]
fn replaced_leader_is_no_second_ensemble() {
    let mut servers = Servers::healthy();
    let answers = [LEADER, "Mode: leader\nZxid: 0x200000000", FOLLOWER];
    for _ in 0..10 {
        let ensemble = servers.answer(answers);
        assert_eq!(
            (ensemble.health, codes(&ensemble)),
            (EnsembleHealth::PartlyKnown, vec![])
        );
    }

    assert_eq!(
        codes(&servers.answer(answers)),
        [FindingCode::SeparateServers]
    );
}

#[test]
fn growth_on_disk_outlasts_a_short_restart() {
    let observe = |disks: &mut DiskWatch, minute: i64, gigabytes: u64| {
        let at = Timestamp(minute * 60_000);
        let mut servers = vec![EnsembleServer {
            disk_bytes: Some(gigabytes << 30),
            ..EnsembleServer::default()
        }];
        disks.observe(&mut servers, at);

        let is_reported = disks.fact(&servers[0], at).is_some();
        (
            is_reported,
            Ensemble {
                at: Some(at),
                servers,
                ..Ensemble::default()
            },
        )
    };

    // The first run records 5 GB at minute 0, with a threshold of ten minutes. Each call of
    // `is_reported` is a restarted console. It reports nothing without growth, before the
    // threshold, or after a gap of over an hour.
    let (_, recorded) = observe(&mut DiskWatch::new(600, &Ensemble::default()), 0, 5);
    let is_reported =
        |minute, gigabytes| observe(&mut DiskWatch::new(600, &recorded), minute, gigabytes).0;
    assert!(is_reported(20, 7));
    assert!(!is_reported(20, 5) && !is_reported(5, 7) && !is_reported(90, 7));
}

fn pause_metrics(samples: &mut [Sample]) {
    samples[0].answer.as_mut().unwrap().is_paused = true;
}

/// In this test, `mntr` is answered only once a minute. Each case provides the lines that a faulty
/// and a healthy server would return in each minute.
#[test]
fn pause_neither_hides_nor_ends_a_finding() {
    type Lines = fn(u32, bool) -> String;
    let cases: [(FindingCode, Lines); 3] = [
        (FindingCode::FilesRunOut, |_, is_sick| {
            let open = if is_sick { 99 } else { 9 };
            format!("zk_open_file_descriptor_count\t{open}\nzk_max_file_descriptor_count\t100")
        }),
        (FindingCode::RequestsThrottled, |minute, _| {
            format!("zk_throttled_ops\t{}", minute.min(5))
        }),
        (FindingCode::SlowWrites, |minute, _| {
            format!(
                "zk_cnt_fsynctime\t{minute}\nzk_sum_fsynctime\t{}",
                minute.min(5) * 1_500
            )
        }),
    ];

    for (code, lines) in cases {
        let mut servers = Servers::healthy();
        for minute in 0..=6 {
            let leader = format!("{LEADER}\n{}", lines(minute, minute < 6));
            let found = codes(&servers.answer([&leader, FOLLOWER, FOLLOWER]));
            match minute {
                3..6 => assert_eq!(found, [code], "minute {minute}"),
                6 => assert_eq!(found, []),
                _ => {}
            }

            for _ in 0..29 {
                let paused = servers.answer_with([LEADER, FOLLOWER, FOLLOWER], pause_metrics);
                assert_eq!(codes(&paused), found, "{code} in minute {minute}");
                assert_eq!(paused.servers[0].fsync_us, None);
            }
        }
    }
}

#[test]
fn server_is_lost_and_returns_during_a_pause() {
    let mut servers = Servers::healthy();
    servers.answer([LEADER, FOLLOWER, SILENT]);
    let lost = servers.answer_with([LEADER, FOLLOWER, SILENT], pause_metrics);
    assert!(codes(&lost).contains(&FindingCode::ServerUnavailable));

    let returned = servers.answer_with([LEADER, FOLLOWER, FOLLOWER], pause_metrics);
    assert_eq!(codes(&returned), []);
}
