//! Null data, odd names, long paths, and transactions of the maximum size.

use harness::api::encode_query;
use harness::queue_fixture::requeue_action;
use harness::stream::StreamClient;
use harness::zookeeper::{self, SESSION_TIMEOUT};
use harness::{Fixture, SharedFixture, TIMEOUT};
use serde_json::{Value, json};
use zooscope_cluster::zookeeper::{
    CommitError, ConnectOptions, ConnectString, Error, ReplySizes, SessionHandle, TrafficCounter,
    Write,
};
use zooscope_protocol::action::CreateMode;
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{
    AclEntry, Action, ChildRange, Content, RefusalCode, ServerFrame, View, ZnodePath,
};

static FIXTURE: SharedFixture = SharedFixture::new();

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

async fn open_session(fixture: &Fixture, chroot: &str) -> SessionHandle {
    zookeeper::put(&fixture.client().await, chroot, b"").await;
    let connect = format!("{}{chroot}", fixture.zookeeper.connect());
    let options = ConnectOptions {
        connect: ConnectString::parse(&connect).unwrap(),
        tls: None,
        credentials: None,
        max_reply_bytes: ConnectOptions::DEFAULT_MAX_REPLY_BYTES,
        reply_sizes: ReplySizes::default(),
        traffic: TrafficCounter::default(),
    };
    SessionHandle::open_writable(&options, SESSION_TIMEOUT)
        .await
        .unwrap()
}

fn open_acl() -> Vec<AclEntry> {
    vec![AclEntry {
        scheme: "world".to_owned(),
        id: "anyone".to_owned(),
        permissions: 31,
    }]
}

fn create(name: &str, data: Option<&[u8]>) -> Write {
    Write::Create {
        path: path(name),
        data: data.map(<[u8]>::to_vec),
        acl: Some(open_acl()),
        mode: CreateMode::Persistent,
    }
}

#[tokio::test]
async fn null_data_is_written_read_and_mirrored() {
    let fixture = FIXTURE.get().await;
    let session = open_session(fixture, "/null").await;
    let writes = [
        create("/created", None),
        create("/empty", Some(b"")),
        create("/in-multi", Some(b"old")),
        Write::Data(path("/in-multi"), 0, None),
        create("/alone", Some(b"old")),
        create("/text", Some(b"text")),
    ];
    session.commit(&writes).await.unwrap();
    session.set_data(&path("/alone"), None, 0).await.unwrap();

    let expected: [(&str, Option<&[u8]>); 5] = [
        ("/created", None),
        ("/empty", Some(b"")),
        ("/in-multi", None),
        ("/alone", None),
        ("/text", Some(b"text")),
    ];
    let mut paths = vec![path("/missing")];
    paths.extend(expected.map(|(name, _)| path(name)));
    let mut results = session.read_all(&paths).await.unwrap();
    assert_eq!(results.remove(0), Err(Error::NoNode));

    let mut stream = StreamClient::open(&fixture.console).await;
    for ((name, data), result) in expected.into_iter().zip(results) {
        let alone = session.data(&path(name)).await.unwrap();
        assert_eq!(alone.0.as_deref(), data, "{name}");
        assert_eq!(Some(alone.1), session.stat(&path(name)).await.unwrap());
        assert_eq!(result.unwrap(), alone, "{name}");

        let path = path(&format!("/null{name}"));
        let id = stream.subscribe(View::Node { path }).await;
        let is_mirrored = |content: &Content| matches!(content, Content::Node(Some(node)) if node.stat == alone.1 && node.is_null == data.is_none());
        stream.wait_for(id, name, is_mirrored).await;
    }
}

#[tokio::test]
async fn requeued_item_keeps_null_data() {
    let fixture = FIXTURE.get().await;
    let session = open_session(fixture, "/null-queue").await;
    let items = ["/entry-100-0000000000", "/entry-100-0000000001"];
    session
        .commit(&items.map(|item| create(item, None)))
        .await
        .unwrap();

    let console = &fixture.console;
    let first = console.wait_for_items("/null-queue", 2).await.remove(0);
    let (_, result) = console.execute_action(&requeue_action(&first)).await;

    let moved = console
        .wait_for_znode(result.created.unwrap().as_str())
        .await;
    assert!(moved.is_null, "{moved:?}");
}

#[tokio::test]
async fn transaction_limit_is_exact() {
    let session = open_session(FIXTURE.get().await, "/limit").await;
    let limit = session.limit();
    let writes = |size: usize| {
        vec![
            create("/a", None),
            Write::Data(path("/a"), 0, Some(vec![1; 10])),
            Write::Check(path("/a"), 1),
            Write::Delete(path("/a"), 1),
            create("/large", Some(&vec![1; size])),
        ]
    };
    let overhead: usize = writes(0).iter().map(|write| write.size(limit)).sum();
    // `ceiling` is the most data for `/large` that the console would send, and `room` is the most
    // that the server accepts.
    let ceiling = limit.max_bytes - overhead;

    // The console allows requests of 16 MiB, but a server with default settings accepts only
    // 1,048,575 bytes.
    let room = ceiling - (16 * 1024 * 1024 - 1_048_575);

    // Add up the size of the request as `zookeeper.jute` defines it. With its length and the
    // chroot, the path `/a` takes 12 bytes and `/large` 16. Data takes 4 bytes plus its size, the
    // ACL 27, and a version or the flags 4. The multi adds a header of 9 bytes for each of the five
    // writes and one for its end, and the request has a header of 8 bytes.
    let arguments = (12 + 4 + 27 + 4) + (12 + 14 + 4) + 2 * (12 + 4) + (16 + 4 + room + 27 + 4);
    assert_eq!(arguments + 6 * 9 + 8, 1_048_575);

    let refused = session.commit(&writes(ceiling + 1)).await;
    assert!(matches!(
        refused,
        Err(CommitError::Failed(Error::TooLarge(_)))
    ));
    session.commit(&writes(room)).await.unwrap();
}

#[tokio::test]
async fn many_long_paths_are_read_in_several_requests() {
    let session = open_session(FIXTURE.get().await, "/reads").await;
    session
        .commit(&[create("/last", Some(b"last"))])
        .await
        .unwrap();

    let missing = (0..1_500).map(|number| path(&format!("/{number:02000}")));
    let paths: Vec<_> = missing.chain([path("/last")]).collect();
    let mut results = session.read_all(&paths).await.unwrap();

    assert_eq!(results.pop().unwrap().unwrap().0.unwrap(), b"last");
    assert_eq!(results, vec![Err(Error::NoNode); 1_500]);
}

#[tokio::test]
async fn odd_names_are_opened_and_deleted() {
    let fixture = FIXTURE.get().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    // `é` has two bytes, so this name fills the longest path that the console opens.
    let longest = "é".repeat((ZnodePath::MAX_OPEN_BYTES - "/names/".len()) / 2) + "%";

    for name in [
        "rule a ",
        " a",
        "  ",
        "\u{a0}",
        "a+b&c=%20#?",
        "...",
        &longest,
    ] {
        let path = format!("/names/{name}");
        zookeeper::put(&client, &path, b"").await;

        let delete = Action::Delete(console.wait_for_target(&path).await);
        let (plan, _) = console.execute_action(&delete).await;
        assert!(plan.confirm.expected.chars().count() <= 20);
        assert_eq!(client.check_stat(&path).await.unwrap(), None, "{name:?}");
    }
}

#[tokio::test]
async fn long_path_is_listed_and_deleted_with_its_parent() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    // The console finds one of these names in the scan after its restart, and the other through its
    // watch.
    let [scanned, watched] = ["a", "b"].map(|letter| letter.repeat(200_000));
    zookeeper::put(&client, &format!("/long/{scanned}"), b"needle").await;
    fixture.console.restart().await;

    let console = &fixture.console;
    console.wait_until_live(TIMEOUT).await;
    zookeeper::put(&client, &format!("/long/{watched}"), b"needle").await;

    let mut stream = StreamClient::open(console).await;
    let id = stream
        .subscribe(View::Children(ChildRange::first(path("/long"), 10)))
        .await;
    let has_both = |content: &Content| matches!(content, Content::Children(list) if list.rows.iter().map(|child| &child.name).eq([&scanned, &watched]));
    stream.wait_for(id, "both are listed", has_both).await;

    // On a busy machine, a page can reach its time limit first.
    let found = harness::eventually("one page has the whole search", TIMEOUT, async || {
        let page: SearchPage = console.get_json("/clusters/test/search?q=needle").await;
        match page.next {
            None => Ok(page),
            Some(_) => Err(page.searched),
        }
    })
    .await;
    assert_eq!(found.items.len(), 2);

    let has_watched = |page: &Value| page.to_string().contains(&watched);
    console
        .wait_for_json("/clusters/test/events", has_watched)
        .await;

    // This path is slightly longer than `ZnodePath::MAX_OPEN_BYTES`.
    let too_long = format!("/long/{}", "é".repeat(2_046));
    let url = format!("/clusters/test/node?path={}", encode_query(&too_long));
    let problem = console.get(&url).await.error_response();
    assert_eq!(problem.code, RefusalCode::BadPath);
    assert!(json!(problem).to_string().contains("cannot be opened"));

    stream
        .subscribe(View::Node {
            path: path(&too_long),
        })
        .await;
    let refusal = async {
        loop {
            if let FrameOutcome::Other(ServerFrame::Refused { code, .. }) = stream.next().await {
                return code;
            }
        }
    };
    assert_eq!(
        tokio::time::timeout(TIMEOUT, refusal).await,
        Ok(RefusalCode::BadPath)
    );

    let delete = Action::DeleteTree(console.wait_for_target("/long").await);
    console.execute_action(&delete).await;
    assert_eq!(client.check_stat("/long").await.unwrap(), None);
}
