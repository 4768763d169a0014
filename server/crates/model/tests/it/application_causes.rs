//! One process that fails in many tables, jobs or services of an application is one problem. Two
//! processes are two.

use zooscope_model::{Revision, views};
use zooscope_protocol::FindingCode;

use crate::application_layouts::later;
use crate::layout_tree::LayoutTree;
use crate::support::{assert_contains, find};
use crate::test_tree::TestTree;

/// The code and the number of symptoms of each problem, after an hour.
fn problems(revision: &Revision) -> Vec<(FindingCode, usize)> {
    let causes = views::causes(&later(revision, 3_600)).into_iter();
    causes
        .map(|cause| (cause.finding.code(), cause.symptoms.len()))
        .collect()
}

/// Adds a replica of ClickHouse that is down.
fn add_replica(zk: &mut TestTree, table: &str, replica: &str, server: Option<&str>) {
    let address = server.map(|server| format!("host: {server}\nport: 9009\ntcp_port: 9000\n"));

    zk.dir(&format!("/tables/{table}/replicas/{replica}/log_pointer"));
    zk.create(
        &format!("/tables/{table}/replicas/{replica}/host"),
        0,
        address.unwrap_or_default().as_bytes(),
    );
}

#[test]
fn tables_of_one_dead_server_are_one_problem() {
    for (replicas, expected) in [
        ([("r1", None), ("r1", None)], 1),
        ([("r1", None), ("r2", None)], 2),
        ([("r1", Some("ch-1")), ("r2", Some("ch-1"))], 1),
        ([("r1", Some("ch-1")), ("r1", Some("ch-2"))], 2),
    ] {
        let mut zk = TestTree::default();
        for (table, (replica, server)) in ["clicks", "views"].into_iter().zip(replicas) {
            add_replica(&mut zk, table, replica, server);
        }

        assert_eq!(problems(&zk.revision()).len(), expected, "{replicas:?}");
    }
}

#[test]
fn queues_of_a_dead_server_belong_to_its_problem() {
    const QUERY: &[u8] = b"version: 1\nquery: TRUNCATE TABLE t\nhosts: ['ch%2D1:9000']\n";

    let mut zk = TestTree::default();
    for (number, table) in ["clicks", "views"].into_iter().enumerate() {
        add_replica(&mut zk, table, "r1", Some("ch-1"));

        let entry = format!("/tables/{table}/replicas/r1/queue/queue-0000000000");
        zk.create(&entry, 0, b"format version: 4\nmerge");
        zk.create(&format!("/ddl/query-{number:010}"), 0, QUERY);
    }

    // One dead replica is the cause. The symptoms are the other replica, both replication queues
    // and the DDL queue.
    assert_eq!(problems(&zk.revision()), [(FindingCode::InactiveMember, 4)]);
}

#[test]
fn queue_of_a_stopped_solr_is_no_problem() {
    let mut zk = TestTree::default();
    zk.create("/solr/overseer/queue/qn-0000000119", 0, b"{}");
    let stalled = [(FindingCode::NoConsumer, 0)];
    assert_eq!(problems(&zk.revision()), stalled, "its nodes are unknown");

    zk.dir("/solr/live_nodes");
    assert_eq!(problems(&zk.revision()), []);
    let stopped = later(&zk.revision(), 3_600);

    zk.advance(3_600);
    zk.ephemeral("/solr/live_nodes/solr-1:8983_solr", 1);
    let started = zk.after(&stopped);
    let is_reported = |seconds| find(&later(&started, seconds), FindingCode::NoConsumer).is_some();
    assert_eq!([is_reported(29), is_reported(30)], [false, true]);
}

#[test]
fn problem_keeps_its_key_when_another_table_joins() {
    let mut zk = TestTree::default();
    add_replica(&mut zk, "views", "r1", None);
    let before = later(&zk.revision(), 600);

    zk.advance(600);
    add_replica(&mut zk, "clicks", "r1", None);
    let [cause] = views::causes(&later(&zk.after(&before), 600))
        .try_into()
        .unwrap();

    assert_eq!(cause.symptoms.len(), 1);
    assert_contains(cause.key().as_str(), "/tables/views/");
    assert_contains(&cause.finding.statement.to_string(), "FROM ZKPATH");
}

#[test]
fn faults_of_one_process_are_one_problem() {
    // In these templates, `PART` stands for a job, a service or a shard, and `PROCESS` for a
    // number.
    let templates = [
        (
            FindingCode::JobBlocked,
            "/jobs/PART/config = cron: 0/5 * * * * ?
             /jobs/PART/instances/hPROCESS@-@7 @PROCESS
             /jobs/PART/servers/hPROCESS
             /jobs/PART/leader/election/instance @PROCESS
             /jobs/PART/leader/sharding/necessary
             /jobs/PART/sharding/0/instance = hPROCESS@-@7
             /jobs/PART/sharding/0/running",
        ),
        (
            FindingCode::PersistentRegistration,
            "/dubbo/PART/providers/dubbo%3A%2F%2F192.0.2.PROCESS%3A20880%2FPART",
        ),
        (
            FindingCode::PublishedLeaderDiffers,
            "/solr/collections/PART/leader_elect/s1/election/9-core_node1-n_0000000001 @9
             /solr/collections/PART/leaders/s1/leader @PROCESS",
        ),
    ];

    for (code, template) in templates {
        let part = |name, process| template.replace("PART", name).replace("PROCESS", process);
        let tree = |process| {
            let parts = [part("orders", "1"), part("refunds", process)];
            LayoutTree::parse(&parts.join("\n")).0
        };

        // `orders` always fails in process 1. If `refunds` does too, its fault is a symptom of the
        // same problem.
        assert_eq!(problems(&tree("1")), [(code, 1)]);
        assert_eq!(problems(&tree("2")), [(code, 0), (code, 0)]);
    }
}
