//! The mirror contains the same znodes as ZooKeeper.

use std::time::Duration;

use harness::stream::StreamClient;
use harness::{Console, Fixture, TIMEOUT, eventually, zookeeper};
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Permission};
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::{ChildRange, Content, EventKind, View, ZnodePath};

#[tokio::test]
async fn directory_of_100k_children_is_mirrored() {
    const SCAN_TIMEOUT: Duration = Duration::from_secs(300);

    let server = zookeeper::start(zookeeper::long_session_options()).await;
    let connect = server.connect();
    let client = zookeeper::long_session_client(&connect).await;
    let prefix = "a-child-with-a-name-as-long-as-that-of-a-lock-contender-";
    zookeeper::create_children(&client, "/huge", prefix, 100_000, b"").await;

    let console = Console::start(&connect).await;
    console.wait_until_live(SCAN_TIMEOUT).await;

    let rows = console.children("/huge").await;
    assert_eq!(rows.len(), 100_000);
    assert!(
        rows.windows(2).all(|pair| pair[0].name < pair[1].name),
        "sorted, without duplicates"
    );

    let mut stream = StreamClient::open(&console).await;
    let path = ZnodePath::parse("/huge").unwrap();
    let view = View::Children(ChildRange {
        start: 99_990,
        ..ChildRange::first(path, 50)
    });
    let id = stream.subscribe(view).await;
    let window = |total: u32, rows: usize| move |content: &Content| matches!(content, Content::Children(list) if list.total == total && list.rows.len() == rows);
    stream
        .wait_for(id, "the last rows", window(100_000, 10))
        .await;
    zookeeper::put(&client, "/huge/zzz", b"").await;
    stream.wait_for(id, "one more", window(100_001, 11)).await;
}

#[tokio::test]
async fn changes_reach_stream_and_journal() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/seen/there", b"").await;

    let mut stream = StreamClient::open(&fixture.console).await;
    let path = ZnodePath::parse("/seen").unwrap();
    let id = stream
        .subscribe(View::Children(ChildRange::first(path, 100)))
        .await;
    let has_total = |total: u32| move |content: &Content| matches!(content, Content::Children(list) if list.total == total);
    stream.wait_for(id, "the directory", has_total(1)).await;

    for number in 0..20_u32 {
        zookeeper::put(&client, &format!("/seen/n{number:02}"), b"").await;
        stream
            .wait_for(id, "a new child", has_total(number + 2))
            .await;
    }

    client.set_data("/seen/n00", b"x", None).await.unwrap();
    client.delete("/seen/n01", None).await.unwrap();
    eventually("the journal has all changes", TIMEOUT, async || {
        let kinds = async |path: &str| {
            let page: JournalPage = fixture
                .console
                .get_json(&format!("/clusters/test/events?path={path}"))
                .await;
            let events = page.events.iter().filter(|event| event.path.is_some());
            events.map(|event| event.kind).collect::<Vec<_>>()
        };

        let actual = (kinds("/seen/n00").await, kinds("/seen/n01").await);
        let expected = (
            vec![EventKind::Created, EventKind::DataChanged],
            vec![EventKind::Created, EventKind::Deleted],
        );
        if actual == expected {
            Ok(())
        } else {
            Err(actual)
        }
    })
    .await;
}

#[tokio::test]
async fn unreadable_znodes_are_marked() {
    let fixture = Fixture::start().await;
    let connect = fixture.zookeeper.connect();
    let owner = fixture.client().await;
    owner.auth("digest", b"owner:secret").await.unwrap();

    let only_owner = [Acl::new(Permission::ALL, AuthId::new("auth", ""))];
    let secret = CreateMode::Persistent.with_acls(Acls::new(&only_owner));
    owner.create("/secret", b"data", &secret).await.unwrap();
    owner
        .create("/secret/inner", b"data", &secret)
        .await
        .unwrap();
    zookeeper::put(&owner, "/open/inner", b"data").await;

    let console = Console::start_live(&connect).await;
    for console in [&fixture.console, &console] {
        eventually("both are mirrored", TIMEOUT, async || {
            let rows = console.children("/").await;
            let readable = |name: &str| {
                rows.iter()
                    .find(|row| row.name == name)
                    .map(|row| row.readable)
            };
            let mirrored = (readable("secret"), readable("open")) == (Some(false), Some(true));
            if mirrored { Ok(()) } else { Err(rows) }
        })
        .await;

        assert!(!console.node("/secret").await.unwrap().readable);
        assert_eq!(console.children("/open").await.len(), 1);
        assert_eq!(
            console.cluster_info().await.info.status,
            zooscope_protocol::ClusterStatus::Live
        );
    }
}

#[tokio::test]
async fn chroot_paths_are_relative() {
    let server = zookeeper::start(zookeeper::options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/team/app/locks", b"").await;

    let console = Console::start_live(&format!("{connect}/team")).await;
    assert_eq!(console.children("/").await[0].name, "app");
    zookeeper::put(&client, "/team/app/later", b"").await;
    eventually(
        "changes below the chroot are mirrored",
        TIMEOUT,
        async || {
            let names: Vec<_> = console
                .children("/app")
                .await
                .into_iter()
                .map(|row| row.name)
                .collect();

            if names == ["later", "locks"] {
                Ok(())
            } else {
                Err(names)
            }
        },
    )
    .await;
}
