//! Tests applications whose root has an unrelated name: their znodes are protected, and a broken
//! installation gets findings while a healthy one beside it does not.

use harness::operation::{import, transfer};
use harness::waits::wait_for_finding;
use harness::zookeeper::{self, EPHEMERAL, options};
use harness::{Console, Fixture};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::action::{SetAcl, SetData};
use zooscope_protocol::stream::view::FindingList;
use zooscope_protocol::tree::znode::AclEntry;
use zooscope_protocol::{Action, Bytes, FindingCode, RefusalCode, Target};

const CONFIG: &str = "[thresholds]\noutage_s = [1, 3600]\nqueue_s = 1\n";
const LATCH: &str = "_c_129fe62a-2e13-4a62-aa42-cdf1a4d5a9f5-latch-0000000000";
const QUERY: &[u8] = b"version: 1\nquery: TRUNCATE TABLE t\nhosts: ['a:9000']\n";

#[tokio::test]
async fn applications_are_protected_and_their_faults_reported() {
    let fixture = Fixture::start_with(options(), CONFIG).await;
    let client = fixture.client().await;

    check_protection(&fixture.console, &client).await;
    check_findings(&fixture.console, &client).await;
}

async fn put_ephemeral(client: &Client, directory: &str, name: &str) {
    zookeeper::put(client, directory, b"").await;
    let path = format!("{directory}/{name}");
    client.create(&path, b"", &EPHEMERAL).await.unwrap();
}

/// Creates znodes by which the console recognises a ClickHouse table at `/a/t` and a Spark master
/// at `/b`. Asserts that changes there are refused, while the unrelated `/app` can be changed.
async fn check_protection(console: &Console, client: &Client) {
    for path in [
        "/a/t/block_numbers",
        "/a/t/replicas/r1/parts",
        "/b/master_status",
        "/app/metadata",
    ] {
        zookeeper::put(client, path, b"x").await;
    }
    put_ephemeral(client, "/b/leader_election", LATCH).await;

    let leader = console.wait_for_holder("/b/leader_election").await;
    let parts = console.wait_for_target("/a/t/replicas/r1/parts").await;
    let node = console.wait_for_znode("/a/t/replicas/r1/parts").await;
    assert_eq!(node.application.as_deref(), Some("ClickHouse"));

    // The permissions 17 are READ and ADMIN.
    let anyone = AclEntry {
        scheme: "world".to_owned(),
        id: "anyone".to_owned(),
        permissions: 17,
    };
    let changes = [
        Action::SetData(SetData {
            target: parts.clone(),
            data: Bytes(b"y".to_vec()),
        }),
        Action::SetAcl(SetAcl {
            target: parts.clone(),
            acl_version: 0,
            acl: vec![anyone],
        }),
        Action::Delete(parts),
        Action::DeleteTree(console.wait_for_target("/a").await),
    ];

    let upload = console.upload(console.export("test", "/app").await).await;
    let transfers = [
        import(&upload, "/a/t/new", json!({})),
        transfer("copy", "/app", "/a/t/new", json!({})),
    ];
    for request in changes.iter().map(|change| json!(change)).chain(transfers) {
        let problem = console.try_review(&request).await.unwrap_err();
        assert_eq!(problem.code, RefusalCode::NotAllowed, "{request}");
        assert!(
            problem.detail.contains("It belongs to ClickHouse"),
            "{problem:?}"
        );
    }

    let release = console.plan(&Action::Release(Target::from(&leader))).await;
    assert!(release.unwrap_err().detail.contains("Spark"));

    let other = console.wait_for_target("/app/metadata").await;
    console.plan(&Action::Delete(other)).await.unwrap();
}

async fn check_findings(console: &Console, client: &Client) {
    // Each twin has a Patroni cluster (`db`), an ElasticJob job (`job`), a Dubbo service (`orders`)
    // and a DDL queue of ClickHouse (`ddl`). Create the healthy twin first, so that any false
    // finding about it would appear before the expected ones.
    for twin in ["/healthy", "/broken"] {
        let at = |path: &str| format!("{twin}/{path}");
        let is_healthy = twin == "/healthy";

        if is_healthy {
            put_ephemeral(client, &at("db"), "leader").await;
            put_ephemeral(client, &at("job/leader/election"), "instance").await;
            put_ephemeral(client, &at("orders/providers"), "dubbo%3A%2F%2Fa").await;
        } else {
            zookeeper::put(client, &at("orders/providers/dubbo%3A%2F%2Fa"), b"").await;
        }

        for path in [
            "db/initialize",
            "job/leader/election/latch",
            "job/servers/192.0.2.1",
        ] {
            zookeeper::put(client, &at(path), b"").await;
        }
        put_ephemeral(client, &at("db/members"), "db0").await;
        put_ephemeral(client, &at("job/instances"), "192.0.2.1@-@1").await;

        for query in ["ddl/query-0000000000", "ddl/query-0000000001"] {
            zookeeper::put(client, &at(query), QUERY).await;
            if is_healthy {
                zookeeper::put(client, &at(&format!("{query}/finished/a:9000")), b"0").await;
            }
        }
    }

    for (code, path) in [
        (FindingCode::NoLeader, "/broken/db"),
        (FindingCode::NoLeader, "/broken/job"),
        (FindingCode::BlockedQueue, "/broken/ddl"),
        (
            FindingCode::PersistentRegistration,
            "/broken/orders/providers",
        ),
    ] {
        wait_for_finding(console, code, path).await;
    }

    let list: FindingList = console.get_json("/clusters/test/findings").await;
    let mut paths = list.rows.iter().flat_map(|finding| finding.paths());
    assert!(
        paths.all(|path| !path.as_str().starts_with("/healthy")),
        "{:?}",
        list.rows
    );
}
