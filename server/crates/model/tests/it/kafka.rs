//! States of Kafka that its recordings in `tests/applications` lack. The data has the form that
//! 3.9.1 writes.

use zooscope_model::views::Query as _;
use zooscope_model::{Revision, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::stream::view::{ApplicationDetail, ApplicationQuery};
use zooscope_protocol::{Action, Timestamp};

use crate::application_layouts::later;
use crate::support::{assert_contains, at, target, try_plan, with_tree};
use crate::test_tree::TestTree;

const BROKER_LEADS: &[u8] =
    br#"{"version":2,"brokerid":1,"timestamp":"1","kraftControllerEpoch":-1}"#;

/// Broker 1 is the controller. No other broker is registered.
fn cluster() -> TestTree {
    let mut zk = TestTree::default();
    zk.create("/kafka/controller_epoch", 0, b"3");
    zk.create(
        "/kafka/brokers/ids/1",
        1,
        br#"{"endpoints":["PLAINTEXT://kafka-1:9092"],"host":"kafka-1","port":9092}"#,
    );
    zk.create("/kafka/controller", 1, BROKER_LEADS);
    zk
}

/// The topic has one partition on the brokers 1 and 2.
fn add_topic(zk: &mut TestTree, name: &str, adding: &str, removing: &str) {
    let assignment = format!(
        r#"{{"partitions":{{"0":[1,2]}},"adding_replicas":{{{adding}}},"removing_replicas":{{{removing}}},"version":3}}"#
    );
    zk.create(
        &format!("/kafka/brokers/topics/{name}"),
        0,
        assignment.as_bytes(),
    );
}

fn problems(revision: &Revision) -> Vec<String> {
    let causes = views::causes(revision).into_iter();
    causes
        .map(|cause| cause.finding.statement.to_string())
        .collect()
}

#[test]
fn reassignment_waits_only_for_its_target() {
    // Broker 2 is down. The reassignment is stalled unless it removes that broker, or there is no
    // reassignment.
    for (adding, removing, is_stalled) in [
        (r#""0":[2]"#, r#""0":[1]"#, true),
        (r#""0":[1]"#, "", true),
        ("", r#""0":[1]"#, true),
        (r#""0":[1]"#, r#""0":[2]"#, false),
        ("", "", false),
    ] {
        let mut zk = cluster();
        add_topic(&mut zk, "orders", adding, removing);

        let found = problems(&later(&zk.revision(), 300));
        assert_eq!(found.len(), usize::from(is_stalled), "{adding} {removing}");

        zk.ephemeral("/kafka/brokers/ids/2", 2);
        assert!(problems(&later(&zk.revision(), 3_600)).is_empty());
    }
}

#[test]
fn request_to_reassign_waits_unless_the_cluster_is_stopped() {
    let mut zk = cluster();
    add_topic(&mut zk, "orders", "", "");
    let request =
        br#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,3]}]}"#;
    zk.create("/kafka/admin/reassign_partitions", 0, request);

    assert!(problems(&later(&zk.revision(), 299)).is_empty());
    let [problem] = problems(&later(&zk.revision(), 300)).try_into().unwrap();
    assert_contains(&problem, "1 topic reassignment for broker 3");

    zk.delete("/kafka/brokers/ids/1");
    zk.delete("/kafka/controller");
    assert!(problems(&later(&zk.revision(), 3_600)).is_empty());
}

#[test]
fn deletion_and_reassignment_are_one_problem_for_one_broker() {
    for (broker, expected) in [(2, 1), (3, 2)] {
        let mut zk = cluster();
        add_topic(&mut zk, "orders", r#""0":[2]"#, "");

        let assignment = format!(r#"{{"partitions":{{"0":[{broker}]}}}}"#);
        zk.create("/kafka/brokers/topics/archive", 0, assignment.as_bytes());
        zk.dir("/kafka/admin/delete_topics/archive");

        assert_eq!(problems(&later(&zk.revision(), 300)).len(), expected);
    }
}

/// The KRaft controller writes `migration`. The offset is -1 until it has copied the metadata.
fn write_progress(zk: &mut TestTree, offset: i64) {
    if zk.tree.get(&at("/kafka/migration")).is_some() {
        zk.delete("/kafka/migration");
    }

    let progress =
        format!(r#"{{"version":0,"kraft_controller_id":3000,"kraft_metadata_offset":{offset}}}"#);
    zk.create("/kafka/migration", 0, progress.as_bytes());
}

/// Lets the KRaft controller take over during a migration. It makes `controller` a persistent
/// znode, and writes its progress.
fn take_over(zk: &mut TestTree, offset: i64) {
    let claim = br#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":1}"#;

    zk.delete("/kafka/controller");
    zk.create("/kafka/controller", 0, claim);
    write_progress(zk, offset);
}

fn page(revision: &Revision) -> ApplicationDetail {
    ApplicationQuery("Kafka/kafka")
        .answer(revision, &Unrestricted)
        .unwrap()
}

fn warnings_of_deletion(revision: &Revision, path: &str) -> String {
    let plan = try_plan(revision, &Action::DeleteTree(target(revision, path))).unwrap();
    plan.warnings.iter().map(ToString::to_string).collect()
}

#[test]
fn kraft_controller_leads_only_while_it_writes() {
    let mut zk = cluster();
    let before = zk.revision();
    assert_eq!(page(&before).mode, None);

    zk.delete("/kafka/brokers/ids/1");
    take_over(&mut zk, 7);
    let migrating = zk.after(&before);
    let shown = page(&migrating);
    assert_eq!(
        shown.application.leader.unwrap().label(),
        "KRaft controller 3000"
    );
    assert_eq!(shown.elections, []);
    for path in ["/kafka/controller", "/kafka"] {
        assert_contains(
            &warnings_of_deletion(&migrating, path),
            "Do not delete `controller`",
        );
    }

    // Nothing but the time changes.
    let times = (1..=20).map(|seconds| Timestamp(migrating.at.0 + seconds * 1_000));
    let finished = times.fold(zk.after(&before), |now, time| now.tick(time).unwrap_or(now));
    let shown = page(&finished);
    assert_eq!(shown.application.leader, None);
    assert_contains(
        shown.mode_text().unwrap(),
        "cannot tell whether Kafka is healthy",
    );
    assert_contains(
        &warnings_of_deletion(&finished, "/kafka"),
        "whether the migration is finished",
    );
}

#[test]
fn silent_controller_is_missing_only_after_the_copy() {
    for (offset, expected) in [(7, 1), (-1, 0)] {
        let mut zk = cluster();
        take_over(&mut zk, offset);
        zk.advance(10);

        assert_eq!(problems(&later(&zk.revision(), 30)).len(), expected);
    }
}

#[test]
fn controller_that_writes_is_alive_whatever_the_clocks_say() {
    let mut zk = cluster();
    take_over(&mut zk, 7);

    let mut now = later(&zk.revision(), 3_600);
    for offset in 8..12 {
        write_progress(&mut zk, offset);
        now = later(&with_tree(&now, zk.tree.clone()), 20);
        assert!(problems(&now).is_empty());
    }
}

#[test]
fn reverted_migration_has_no_second_controller() {
    let mut zk = cluster();
    take_over(&mut zk, 7);
    zk.delete("/kafka/controller");
    zk.create("/kafka/controller", 1, BROKER_LEADS);
    assert!(problems(&later(&zk.revision(), 3_600)).is_empty());

    write_progress(&mut zk, 8);
    let [problem] = problems(&later(&zk.revision(), 1)).try_into().unwrap();
    assert_contains(
        &problem,
        "elected broker 1 (kafka-1:9092) as a second controller",
    );
}

#[test]
fn broker_without_a_znode_may_be_alive_in_a_migration() {
    let mut zk = cluster();
    add_topic(&mut zk, "orders", r#""0":[2]"#, "");
    take_over(&mut zk, -1);

    assert!(problems(&later(&zk.revision(), 3_600)).is_empty());
}

#[test]
fn unknown_mode_gets_no_advice() {
    let mut zk = cluster();
    zk.delete("/kafka/controller");
    zk.create("/kafka/controller", 0, br#"{"version":3,"leader":"x"}"#);
    zk.create(
        "/kafka/brokers/topics/orders/partitions/0/state",
        0,
        br#"{"leader":-1}"#,
    );
    let revision = later(&zk.revision(), 30);

    let [problem] = problems(&revision).try_into().unwrap();
    let summary = page(&revision).mode_text().unwrap().to_owned();
    for text in [
        problem,
        summary,
        warnings_of_deletion(&revision, "/kafka/controller"),
    ] {
        assert_contains(&text, "no advice");
        assert!(!text.contains("Start the"), "{text}");
    }
}

mod heavy {
    use super::*;

    #[test]
    fn last_partition_of_a_large_cluster_is_checked() {
        let state = |topic: u32, partition: u32| {
            format!("/kafka/brokers/topics/t{topic}/partitions/{partition}/state")
        };
        let mut zk = cluster();
        for number in 0..60_000 {
            zk.create(
                &state(100 + number / 100, number % 100),
                0,
                br#"{"leader":1}"#,
            );
        }
        assert!(problems(&later(&zk.revision(), 300)).is_empty());

        zk.create(&state(999, 0), 0, br#"{"leader":-1}"#);
        let [problem] = problems(&later(&zk.revision(), 300)).try_into().unwrap();
        assert_contains(&problem, "1 partition without a leader");
    }
}
