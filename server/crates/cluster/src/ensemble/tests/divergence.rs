//! Tests the findings about servers whose trees differ.

use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleHealth};
use zooscope_protocol::{FindingCode, Severity};

use super::{FOLLOWER, LEADER, SILENT, Servers, codes};

/// Returns the answer to `srvr` of a server whose last zxid has epoch 1 and this counter.
fn member(mode: &str, counter: u32, znodes: u32) -> String {
    format!("Mode: {mode}\nZxid: 0x1{counter:08x}\nNode count: {znodes}")
}

/// Runs one round in which three servers report the same zxid and these numbers of znodes.
fn count(servers: &mut Servers, counter: u32, znodes: [u32; 3]) -> Ensemble {
    servers.answer([
        &member("leader", counter, znodes[0]),
        &member("follower", counter, znodes[1]),
        &member("follower", counter, znodes[2]),
    ])
}

#[test]
fn different_counts_are_critical_until_they_agree() {
    for (znodes, outlier) in [
        ([227, 227, 105], Some("zk3")),
        ([105, 227, 227], Some("zk1")),
        ([105, 227, 300], None),
    ] {
        let mut servers = Servers::new();
        count(&mut servers, 5, znodes);
        assert_eq!(codes(&count(&mut servers, 5, znodes)), []);

        let ensemble = count(&mut servers, 5, znodes);
        assert_eq!(ensemble.health, EnsembleHealth::Degraded);
        assert_eq!(ensemble.findings[0].severity, Severity::Critical);
        assert_eq!(ensemble.findings[0].blocker().as_deref(), outlier);

        let restarting = servers.answer([LEADER, FOLLOWER, SILENT]);
        assert_eq!(codes(&restarting), [FindingCode::ServersDisagree]);
        assert_eq!(codes(&count(&mut servers, 5, [227; 3])), []);
    }
}

#[test]
fn busy_servers_need_a_steady_difference() {
    let mut servers = Servers::new();
    for counter in 1..40 {
        // The third server is ahead by one or two znodes, and that difference changes every four
        // rounds, as if writes had raced with the query.
        let raced = 101 + counter / 4 % 2;
        assert_eq!(codes(&count(&mut servers, counter, [100, 100, raced])), []);
    }

    for counter in 40..49 {
        count(&mut servers, counter, [100, 100, 20]);
    }
    let ensemble = count(&mut servers, 49, [100, 100, 20]);
    assert_eq!(codes(&ensemble), [FindingCode::ServersDisagree]);
}

#[test]
fn other_zxid_or_version_is_not_compared() {
    let leader = member("leader", 5, 100);
    let lagging = member("follower", 4, 99);
    let older = member("follower", 5, 98) + "\nZookeeper version: 3.4.14-a";

    let mut servers = Servers::new();
    for _ in 0..12 {
        let found = codes(&servers.answer([&leader, &lagging, &older]));
        assert!(!found.contains(&FindingCode::ServersDisagree));
    }
}

#[test]
fn digest_mismatches_count_until_writes_match_again() {
    // Each round is a pair: the zxid counter of all servers, and the total of digest mismatches
    // that the third server reports. The result is that of the last round.
    let is_reported = |rounds: &[(u32, u32)]| {
        let mut servers = Servers::new();
        let mut found = Vec::new();
        for &(counter, mismatches) in rounds {
            let follower = member("follower", counter, 9);
            let suspect = format!("{follower}\nzk_digest_mismatches_count\t{mismatches}");
            found = codes(&servers.answer([&member("leader", counter, 9), &follower, &suspect]));
        }
        found.contains(&FindingCode::DigestMismatch)
    };

    assert!(is_reported(&[(1, 0), (2, 1), (3, 2), (4, 3)]));
    assert!(is_reported(&[(1, 0), (2, 1), (2, 1), (2, 1)]));
    assert!(!is_reported(&[(1, 0), (2, 1), (3, 1), (4, 1)]));
    assert!(!is_reported(&[(1, 0), (2, 1), (3, 2), (3, 0)]));
    assert!(!is_reported(&[(1, 13); 4]));
}

#[test]
fn disagreement_outlasts_a_restart_and_busy_times() {
    let mut first = Servers::new();
    for _ in 0..3 {
        count(&mut first, 5, [227, 227, 105]);
    }
    let open = first.answer([LEADER, FOLLOWER, SILENT]).findings;

    let mut restarted = Servers::new();
    restarted.evaluation.resume(&open, restarted.now.instant);

    for mut servers in [first, restarted] {
        for counter in 6..200 {
            let busy = servers.answer([
                &member("leader", counter + 1, 227),
                &member("follower", counter + 1, 227),
                &member("follower", counter, 105),
            ]);
            assert!(codes(&busy).contains(&FindingCode::ServersDisagree));
        }

        assert_eq!(codes(&count(&mut servers, 200, [227; 3])), []);
    }
}
