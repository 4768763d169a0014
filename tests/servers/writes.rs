//! Actions on ensembles with a read-only member, and on old servers.

use harness::ensemble::{Ensemble, Topology};
use harness::operation::assert_copies_see_writes;
use harness::queue_fixture::{dead_letter_action, requeue_action};
use harness::wait::env_count;
use harness::zookeeper::{self, Options, PERSISTENT, PERSISTENT_SEQUENTIAL, SESSION_TIMEOUT};
use harness::{Console, TIMEOUT, eventually};
use zookeeper_client::Client;
use zooscope_cluster::zookeeper::{
    ConnectOptions, ConnectString, ReplySizes, SessionHandle, TrafficCounter,
};
use zooscope_protocol::action::{Create, CreateMode, SetData};
use zooscope_protocol::{Action, Bytes, Refusal, RefusalCode, ZnodePath};

fn create(path: &str, mode: CreateMode) -> Action {
    Action::Create(Create {
        path: ZnodePath::parse(path).unwrap(),
        data: Bytes(b"new".to_vec()),
        mode,
    })
}

async fn refusal(console: &Console, action: &Action) -> Refusal {
    let plan = console.plan(action).await.unwrap();
    console
        .execute_plan(&plan, &plan.digest[..32])
        .await
        .unwrap()
        .refusal
        .expect("the action is refused")
}

#[tokio::test]
async fn copy_sees_writes_that_another_member_confirmed() {
    let ensemble = Ensemble::start(Ensemble::options()).await;
    let [first, second] = ensemble.followers().await;
    let console = Console::start_live(&ensemble.servers[first].connect()).await;
    let client = zookeeper::client(&ensemble.servers[second].connect()).await;

    let rounds = env_count("ZOOSCOPE_COPIES", 15);
    assert_copies_see_writes(&console, &client, rounds).await;
}

#[tokio::test]
async fn actions_skip_a_read_only_member() {
    let options = Options {
        java: vec!["-Dreadonlymode.enabled=true".to_owned()],
        ..Ensemble::options()
    };
    let mut ensemble = Ensemble::start_with(
        options,
        Topology {
            proxied: true,
            ..Topology::default()
        },
    )
    .await;
    let [isolated, _] = ensemble.followers().await;
    ensemble.cut_off(isolated);
    ensemble.restart(isolated).await;

    eventually(
        "the member is read-only",
        TIMEOUT,
        async || match ensemble.mode(isolated).await {
            Some(mode) if mode == "read-only" => Ok(()),
            mode => Err(mode),
        },
    )
    .await;

    // The client picks a server at random, so one action proves nothing.
    let console = Console::start_live(&ensemble.connect()).await;
    for number in 0..15 {
        console
            .execute_action(&create(&format!("/znode-{number}"), CreateMode::Persistent))
            .await;
    }

    let connect = ConnectString::parse(&ensemble.servers[isolated].connect()).unwrap();
    let options = ConnectOptions {
        connect,
        tls: None,
        credentials: None,
        max_reply_bytes: 1024 * 1024,
        reply_sizes: ReplySizes::default(),
        traffic: TrafficCounter::default(),
    };
    let error = SessionHandle::open_writable(&options, SESSION_TIMEOUT)
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("has no quorum and is read-only"), "{error}");
}

#[tokio::test]
async fn actions_work_on_3_4_within_its_limits() {
    let server = zookeeper::start(zookeeper::version("3.4.14")).await;
    let connector = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .with_server_version(3, 4, 14);
    let client = connector.connect(&server.connect()).await.unwrap();
    client.create("/queue", b"", &PERSISTENT).await.unwrap();

    for data in ["first", "second"] {
        client
            .create("/queue/entry-100-", data.as_bytes(), &PERSISTENT_SEQUENTIAL)
            .await
            .unwrap();
    }

    let console = Console::start_live(&server.connect()).await;

    let items = console.wait_for_items("/queue", 2).await;
    let (_, requeued) = console.execute_action(&requeue_action(&items[0])).await;
    assert_eq!(
        client
            .get_data(requeued.created.unwrap().as_str())
            .await
            .unwrap()
            .0,
        b"first"
    );

    let (_, moved) = console.execute_action(&dead_letter_action(&items[1])).await;
    assert_eq!(
        client
            .get_data(moved.created.unwrap().as_str())
            .await
            .unwrap()
            .0,
        b"second"
    );
    assert_eq!(client.list_children("/queue").await.unwrap().len(), 1);

    console
        .execute_action(&create("/config", CreateMode::Persistent))
        .await;

    let target = console.wait_for_target("/config").await;
    // Servers before ZooKeeper 3.6 accept at most 512 KiB in one transaction.
    let write = |kib: usize| {
        Action::SetData(SetData {
            target: target.clone(),
            data: Bytes(vec![1; kib * 1024]),
        })
    };

    assert_eq!(
        refusal(&console, &write(513)).await.code,
        RefusalCode::DataTooLarge
    );

    console.execute_action(&write(511)).await;
    assert_eq!(
        client.get_data("/config").await.unwrap().0.len(),
        511 * 1024
    );

    for mode in [CreateMode::Container, CreateMode::Ttl(60_000)] {
        let refusal = refusal(&console, &create("/special", mode)).await;
        assert!(
            refusal.code == RefusalCode::NotAllowed && refusal.to_string().contains("3.5"),
            "{refusal:?}"
        );
    }
}
