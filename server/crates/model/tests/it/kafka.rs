//! States of Kafka that its recordings in `tests/applications` lack. The data has the form that 3.9.1 writes.

use zooscope_model::{Revision, views};

use crate::application_layouts::later;
use crate::support::assert_contains;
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
        br#"{"host":"kafka-1","port":9092}"#,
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
