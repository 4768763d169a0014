//! The list of applications, and the secrets of known applications. `tests/applications` has the
//! real applications.

use std::time::Duration;

use harness::requirements::binary;
use harness::user::{USERS, users_config};
use harness::zookeeper::{self, EPHEMERAL};
use harness::{ApiClient, Console, Fixture, TIMEOUT, command, eventually};
use serde_json::Value;
use zookeeper_client::Client;
use zooscope_protocol::stream::view::{ApplicationDetail, ApplicationList};

const APPLICATIONS: &str = "/clusters/test/applications";
const CREDENTIAL: &str = "/prod/events/config/users/alice";

/// Creates the znodes of a Kafka broker that is the controller.
async fn register_broker(client: &Client) {
    zookeeper::put(client, "/prod/events/controller_epoch", b"1").await;
    zookeeper::put(client, "/prod/events/brokers/ids", b"").await;
    zookeeper::put(client, CREDENTIAL, b"canary").await;

    for (path, data) in [
        (
            "/prod/events/brokers/ids/7",
            r#"{"host":"kafka-1","port":9092}"#,
        ),
        ("/prod/events/controller", r#"{"brokerid":7}"#),
    ] {
        client
            .create(path, data.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn applications_have_their_own_znodes_and_changes() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;

    zookeeper::put(&client, "/app/config", b"12345").await;
    register_broker(&client).await;

    let list: ApplicationList = console
        .wait_for_json(APPLICATIONS, |list: &ApplicationList| {
            list.items.iter().any(|row| row.leader.is_some())
        })
        .await;
    let [kafka, app] = list.items.try_into().unwrap();
    assert_eq!(
        (kafka.key.as_str(), kafka.members, kafka.usage.znodes),
        ("Kafka/prod/events", 1, 8)
    );
    assert_eq!(kafka.leader.unwrap().label(), "7 (kafka-1:9092)");
    assert_eq!((app.name, app.usage.znodes, app.usage.bytes), (None, 2, 5));

    // Another application has a znode inside Kafka's chroot. Only that znode keeps changing.
    zookeeper::put(&client, "/prod/events/neighbour", b"").await;
    eventually(
        "only the neighbour has changes",
        TIMEOUT + Duration::from_secs(30),
        async || {
            client
                .set_data("/prod/events/neighbour", b"x", None)
                .await
                .unwrap();

            let list: ApplicationList = console.get_json(APPLICATIONS).await;
            let rows = list
                .items
                .iter()
                .map(|row| (row.title(), row.usage.changes_per_second > Some(0.0)));
            let is_right = rows.eq([("Kafka", false), ("/app", false), ("/prod", true)]);
            is_right.then_some(()).ok_or(list)
        },
    )
    .await;

    let detail: ApplicationDetail = console
        .get_json(&format!("{APPLICATIONS}/at?key=Kafka/prod/events"))
        .await;
    assert_eq!(
        (
            detail.elections.len(),
            detail.groups.len(),
            detail.locks.len()
        ),
        (1, 1, 0)
    );

    let output = |name: &str| {
        let output = command(binary())
            .args([name, "--zookeeper", &fixture.zookeeper.connect()])
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let [applications, locks] = ["applications", "locks"].map(output);
    assert!(
        applications.contains("Kafka") && applications.contains("7 (kafka-1:9092)"),
        "{applications}"
    );
    assert!(
        locks.contains("/controller") && !locks.contains("/brokers/ids"),
        "{locks}"
    );
}

#[tokio::test]
async fn only_administrators_see_the_secrets_of_applications() {
    let fixture = Fixture::start_with_rules("").await;
    let client = fixture.client().await;
    let [viewer, operator, admin] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;

    zookeeper::put(&client, "/app/config/users/alice", b"ordinary").await;
    register_broker(&client).await;
    admin.wait_for_znode("/prod/events/controller").await;
    admin
        .wait_for_json(APPLICATIONS, |list: &ApplicationList| list.total == 2)
        .await;

    let finds = async |user: &ApiClient, text: &str| {
        let page: Value = user
            .get_json(&format!("/clusters/test/search?q={text}"))
            .await;
        !page["items"].as_array().unwrap().is_empty()
    };
    let reads = async |user: &ApiClient| {
        user.get(&format!("/clusters/test/node/data?path={CREDENTIAL}"))
            .await
            .status
            == 200
    };

    for (user, sees_secret) in [(&viewer, false), (&operator, false), (&admin, true)] {
        assert_eq!(
            (reads(user).await, finds(user, "canary").await),
            (sees_secret, sees_secret)
        );
        assert!(finds(user, "ordinary").await);
    }

    let config = fixture.console.read_config();
    fixture
        .console
        .reload_config(&format!("show_application_secrets = true\n{config}"));
    eventually("the viewer reads it", TIMEOUT, async || {
        reads(&viewer).await.then_some(()).ok_or("masked")
    })
    .await;
}

#[tokio::test]
async fn secrets_are_masked_with_a_chroot_inside_the_application() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    register_broker(&client).await;
    zookeeper::put(&client, "/prod/events/config/topics/orders", b"ordinary").await;

    let connect = format!("{}/prod/events/config", server.connect());
    let console = Console::start_with_config(&connect, &users_config(&USERS)).await;
    let [viewer, admin] = console.sign_in_each(["vic", "bob"]).await;
    admin.wait_until_live(TIMEOUT).await;

    for (user, path, expected) in [
        (&viewer, "/users/alice", ""),
        (&viewer, "/topics/orders", "ordinary"),
        (&admin, "/users/alice", "canary"),
    ] {
        assert_eq!(user.node(path).await.unwrap().data.0, expected.as_bytes());
    }
}

#[tokio::test]
async fn masks_of_a_deleted_application_outlive_a_crash() {
    let mut fixture = Fixture::start_with_rules("").await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/prod/events/controller_epoch", b"1").await;
    zookeeper::put(&client, CREDENTIAL, b"canary").await;
    zookeeper::put(&client, "/app/config/users/alice", b"ordinary").await;

    let file = fixture.console.data_dir().join("application-secrets.json");
    eventually("the masks are saved", TIMEOUT, async || {
        file.exists().then_some(()).ok_or(())
    })
    .await;

    // Without this znode, nothing shows that the credential was Kafka's.
    fixture.console.crash().await;
    client
        .delete("/prod/events/controller_epoch", None)
        .await
        .unwrap();
    fixture.console.restart().await;

    let viewer = fixture.console.sign_in("vic").await;
    viewer.wait_until_live(TIMEOUT).await;
    for (path, expected) in [(CREDENTIAL, ""), ("/app/config/users/alice", "ordinary")] {
        assert_eq!(viewer.node(path).await.unwrap().data.0, expected.as_bytes());
    }
}

#[tokio::test]
async fn encoded_names_and_decimal_sessions_are_found() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;

    let session = client.session_id().0;
    zookeeper::put(&client, "/found/dubbo%3A%2F%2F192.0.2.1%3A20880", b"").await;
    let candidate = format!("/found/{session}-candidate");
    client.create(&candidate, b"", &EPHEMERAL).await.unwrap();
    console.wait_for_znode(&candidate).await;

    for (route, query) in [
        ("search?q=", "192.0.2.1:20880".to_owned()),
        ("children?path=/found&q=", "dubbo://".to_owned()),
        ("search?q=", zookeeper::session_id(&client)),
        ("search?q=", format!("owner:{session}")),
    ] {
        let page: Value = console
            .get_json(&format!("/clusters/test/{route}{query}"))
            .await;
        assert_eq!(page["items"].as_array().unwrap().len(), 1, "{query}");
    }

    let sessions: Vec<Value> = console
        .get_json(&format!("/clusters/test/sessions?q={session}"))
        .await;
    assert_eq!(sessions.len(), 1);
}
