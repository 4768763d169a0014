//! Tests the counts of servers, including members that the console cannot see.

use super::*;

/// ZooKeeper 3.9.6 with the weights 1, 1, 1, 0, 0. The third server leads.
const WEIGHTS: &str = include_str!("../../../tests/fixtures/weighted-ensemble/config.txt");
const WEIGHTED_LEADER: &str = include_str!("../../../tests/fixtures/weighted-ensemble/leader.txt");
const WEIGHTED_FOLLOWER: &str =
    include_str!("../../../tests/fixtures/weighted-ensemble/follower.txt");

/// Returns the numbers of serving, unavailable and unknown servers, and how many more losses the
/// quorum tolerates.
fn numbers(ensemble: &Ensemble) -> ([u32; 3], Option<u32>) {
    let count = ensemble.count;
    (
        [count.serving, count.out, count.unknown],
        count.tolerated_losses,
    )
}

fn roles(ensemble: &Ensemble) -> Vec<ServerRole> {
    ensemble.servers.iter().map(|server| server.role).collect()
}

/// Returns the answer of a leader that counts this many synced followers.
fn leader_with(followers: u32) -> String {
    format!("{LEADER}\nzk_synced_followers\t{followers}")
}

/// Returns a session of the console that was opened on the server with this id. The top byte of a
/// session id is the id of that server.
fn session_on(server: i64) -> Option<OwnSession> {
    Some(OwnSession {
        id: SessionId(server << 56),
        server: "balancer".to_owned(),
        request_count: 0,
    })
}

#[test]
fn weights_decide_which_losses_are_a_risk() {
    let without = |lost: &[usize]| {
        let mut servers = Servers::new();
        servers.config = WEIGHTS.to_owned();
        let mut answers = [WEIGHTED_FOLLOWER; 5];
        answers[2] = WEIGHTED_LEADER;
        servers.answer(answers);

        for id in lost {
            answers[id - 1] = SILENT;
        }
        let ensemble = servers.answer_twice(answers);
        (
            numbers(&ensemble),
            codes(&ensemble).contains(&FindingCode::QuorumAtRisk),
        )
    };

    assert_eq!(without(&[]), (([5, 0, 0], Some(1)), false));
    assert_eq!(without(&[4, 5]), (([3, 2, 0], Some(1)), false));
    assert_eq!(without(&[1]), (([4, 1, 0], Some(0)), true));
}

#[test]
fn four_of_nine_in_groups_are_called_four() {
    let mut servers = Servers::new();
    servers.config =
        voters(&[1, 2, 3, 4, 5, 6, 7, 8, 9]) + "group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9";
    let mut answers = [FOLLOWER; 9];
    answers[0] = LEADER;
    assert_eq!(numbers(&servers.answer(answers)), ([9, 0, 0], Some(3)));

    for index in [2, 5, 6, 7, 8] {
        answers[index] = SILENT;
    }
    let ensemble = servers.answer_twice(answers);
    assert_eq!(numbers(&ensemble), ([4, 5, 0], Some(0)));

    let risk = ensemble.findings[0].statement.to_string();
    assert!(risk.starts_with("Only 4 of 9 voting"), "{risk}");
}

#[test]
fn unseen_servers_give_no_number() {
    let mut servers = Servers::new();
    servers.config = voters(&[1, 2, 3, 4, 5]);
    servers.answer([LEADER, FOLLOWER, SILENT, SILENT, SILENT]);

    let ensemble = servers.answer_twice([LEADER, SILENT, SILENT, SILENT, SILENT]);
    assert_eq!(numbers(&ensemble), ([1, 1, 3], None));
    assert_eq!(codes(&ensemble), [FindingCode::ServerUnavailable]);
}

#[test]
fn leader_of_two_voters_proves_no_follower() {
    // Returns the numbers of serving, unavailable and unknown servers if only one of two voters
    // answers. A follower proves that a leader exists.
    let seen_alone = |answer: &str| {
        let mut servers = Servers::new();
        servers.config = voters(&[1, 2]);
        numbers(&servers.answer([answer, SILENT])).0
    };

    assert_eq!(seen_alone(LEADER), [1, 0, 1]);
    assert_eq!(seen_alone(FOLLOWER), [2, 0, 0]);
}

#[test]
fn server_of_a_working_session_is_not_out() {
    let mut servers = Servers::new();
    servers.own = session_on(1);
    assert_eq!(
        codes(&servers.answer_twice([NOT_SERVING, SILENT, SILENT])),
        []
    );

    servers.own = session_on(2);
    let ensemble = servers.answer_twice([NOT_SERVING, SILENT, SILENT]);
    assert_eq!(codes(&ensemble), [FindingCode::ServerUnavailable]);
}

#[test]
fn leader_does_not_count_a_removed_follower() {
    let leader = format!("{}\nzk_synced_non_voting_followers\t1", leader_with(2));
    let ensemble = Servers::new().answer([&leader, SILENT, SILENT]);
    assert_eq!(numbers(&ensemble), ([2, 1, 0], Some(0)));
}

#[test]
fn servers_behind_a_balancer_count_as_far_as_seen() {
    use ServerRole::{NoAnswer, Serving, Unknown};
    // The console sees the servers only through a load balancer. It has met `voters` different
    // voting servers there, among them those with these `ids`, and the leader has reported
    // `followers` synced followers. `has_timeout` says whether one of those queries timed out.
    let behind_balancer = |voters, followers: Option<u32>, ids: &[u64], has_timeout| {
        let mut servers = Servers::new();
        servers.own = session_on(3);
        let leader = followers.map_or(LEADER.to_owned(), leader_with);
        servers.sightings = Sightings {
            voters,
            ids: ids.to_vec(),
            leader: Statistics::from_lines(&leader, servers.now.instant),
            has_timeout,
            ..Sightings::default()
        };

        let hide: fn(&mut [Sample]) = |samples| {
            for sample in samples {
                sample.answer = Err(Failure::Blind(BlindSpot::LoadBalanced));
            }
        };
        servers.answer_with([SILENT; 3], hide);
        servers.answer_with([SILENT; 3], hide)
    };

    for whole in [
        behind_balancer(3, None, &[], false),
        behind_balancer(1, Some(2), &[], false),
    ] {
        assert_eq!(numbers(&whole), ([3, 0, 0], Some(1)));
        assert_eq!(
            (whole.health, roles(&whole)),
            (EnsembleHealth::PartlyKnown, vec![Serving; 3])
        );
        assert!(whole.servers[2].has_console);
    }

    // When a server hangs, the leader keeps counting it for a few more seconds.
    for unsure in [
        behind_balancer(2, None, &[], false),
        behind_balancer(2, Some(2), &[], true),
    ] {
        assert_eq!(numbers(&unsure), ([2, 0, 1], None));
        assert_eq!(
            (unsure.health, codes(&unsure)),
            (EnsembleHealth::PartlyKnown, vec![])
        );
    }

    let counted = behind_balancer(3, Some(1), &[], false);
    assert_eq!(numbers(&counted), ([2, 1, 0], Some(0)));
    assert_eq!(roles(&counted), [Unknown, Unknown, Serving]);
    assert_eq!(codes(&counted), [FindingCode::QuorumAtRisk]);

    let named = behind_balancer(2, Some(1), &[2, 3, 1], false);
    assert_eq!(roles(&named), [NoAnswer, Serving, Serving]);
}

#[test]
fn server_seen_at_another_address_can_be_lost() {
    let after_two_rounds = |change: fn(&mut [Sample])| {
        let mut servers = Servers::new();
        servers.answer_with([FOLLOWER, LEADER, SILENT], change);
        servers.answer_with([FOLLOWER, LEADER, SILENT], change)
    };

    let lost = after_two_rounds(|samples| samples[2].is_expected = true);
    assert_eq!(
        codes(&lost),
        [FindingCode::QuorumAtRisk, FindingCode::ServerUnavailable]
    );
    assert_eq!(codes(&after_two_rounds(|_| {})), []);
}

#[test]
fn removed_server_is_neither_serving_nor_out() {
    let mut servers = Servers::new();
    for fourth in [FOLLOWER, SILENT] {
        let ensemble = servers.answer_twice([LEADER, FOLLOWER, FOLLOWER, fourth]);
        assert_eq!(numbers(&ensemble), ([3, 0, 0], Some(1)));
        assert_eq!(ensemble.servers[3].role, ServerRole::Removed);
        assert_eq!(
            (ensemble.health, codes(&ensemble)),
            (EnsembleHealth::Healthy, vec![])
        );
    }

    // If the id of the fourth server is unknown, that server still does not make up for the lost
    // member.
    let forget_id: fn(&mut [Sample]) = |samples| samples[3].id = None;
    let ensemble = servers.answer_with([LEADER, FOLLOWER, SILENT, FOLLOWER], forget_id);
    assert_eq!(numbers(&ensemble), ([2, 1, 0], Some(0)));
}

#[test]
fn replaced_servers_ask_for_a_new_connect_string() {
    let mut servers = Servers::new();
    servers.config = voters(&[2, 3, 4]);

    let ensemble = servers.answer_twice([SILENT, LEADER, FOLLOWER, FOLLOWER]);
    assert_eq!(ensemble.health, EnsembleHealth::Healthy);
    assert_eq!(codes(&ensemble), [FindingCode::OutdatedConnectString]);

    let advice = ensemble.findings[0].statement.to_string();
    assert!(advice.ends_with("members: zk2, zk3, zk4."), "{advice}");
}

#[test]
fn followers_prove_a_leader_that_takes_no_clients() {
    let mut servers = Servers::new();
    let ensemble = servers.answer_twice([NOT_SERVING, FOLLOWER, FOLLOWER]);
    assert_eq!(ensemble.servers[0].role, ServerRole::Leader);
    assert_eq!(
        (ensemble.health, codes(&ensemble)),
        (EnsembleHealth::PartlyKnown, vec![])
    );

    let ensemble = servers.answer_twice([NOT_SERVING, NOT_SERVING, FOLLOWER]);
    assert_eq!(
        roles(&ensemble)[..2],
        [ServerRole::Leader, ServerRole::NotServing]
    );
    assert_eq!(numbers(&ensemble), ([2, 1, 0], Some(0)));

    // After an election, either of the two servers that report "not serving" may be the leader.
    let ensemble = servers.answer([
        NOT_SERVING,
        NOT_SERVING,
        "Mode: follower\nZxid: 0x200000001",
    ]);
    assert_eq!(roles(&ensemble)[..2], [ServerRole::Unknown; 2]);

    let late = Servers::new().answer_twice([NOT_SERVING, NOT_SERVING, FOLLOWER]);
    assert_eq!(late.servers[0].blind_spot, Some(BlindSpot::MayLead));
    assert_eq!(codes(&late), [FindingCode::QuorumAtRisk]);
}

#[test]
fn server_outside_the_quorum_is_not_taken_for_the_leader() {
    for leader in [LEADER, SILENT] {
        let ensemble = Servers::healthy().answer_twice([leader, NOT_SERVING, FOLLOWER]);
        assert_eq!(ensemble.servers[1].role, ServerRole::NotServing);
    }
}

#[test]
fn member_without_an_address_is_not_called_healthy() {
    let leader = leader_with(2);
    let summary = |change| {
        Servers::new()
            .answer_with([&leader, FOLLOWER, FOLLOWER], change)
            .summary()
    };

    assert_eq!(
        summary(|_| {}),
        "ZooKeeper is healthy: 3 of 3 servers serving"
    );
    assert_eq!(
        summary(|samples| samples[2].answer = Err(Failure::Blind(BlindSpot::NoAddress))),
        "ZooKeeper is partly monitored: 3 of 3 servers serving, 2 checked"
    );
}
