//! Znodes that the console may not read. ZooKeeper 3.9 sends no event about them and withholds
//! their stat.

use std::time::Duration;

use harness::history::wait_for_recording;
use harness::private::{self, contend, loosen, tighten, wait_for_order};
use harness::queue_fixture::create_items;
use harness::zookeeper::{
    self, EPHEMERAL, EPHEMERAL_SEQUENTIAL, Options, PERSISTENT, kazoo_contender,
};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::{Client, CreateMode};
use zooscope_protocol::api::ZnodeValue;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::stream::view::EventFilter;
use zooscope_protocol::{
    Action, ChildRange, ClusterStatus, RefusalCode, SessionId, View, ZnodePath,
};

async fn start(options: Options) -> (Fixture, Client) {
    let fixture = Fixture::start_with(options, "").await;
    let owner = private::client(&fixture.zookeeper.connect()).await;
    (fixture, owner)
}

/// Waits until a directory has these children, each with its readability.
async fn wait_for_children(console: &Console, path: &str, expected: &[(&str, bool)]) {
    eventually(&format!("{path} has {expected:?}"), TIMEOUT, async || {
        let rows = console.children(path).await;
        let matches = rows
            .iter()
            .map(|row| (row.name.as_str(), row.readable))
            .eq(expected.iter().copied());
        if matches { Ok(()) } else { Err(rows) }
    })
    .await;
}

#[tokio::test]
async fn private_znodes_come_and_go_in_one_session() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    let session = console.cluster_info().await.info.session;
    zookeeper::put(&owner, "/app/small", b"").await;
    zookeeper::put(&owner, "/app/large", &[b'x'; 10_000]).await;
    wait_for_children(console, "/app", &[("large", true), ("small", true)]).await;

    let secret = private::options(CreateMode::Persistent);
    for directory in ["/app/small", "/app/large"] {
        owner
            .create(&format!("{directory}/a"), b"data", &secret)
            .await
            .unwrap();
    }

    for directory in ["/app/small", "/app/large"] {
        wait_for_children(console, directory, &[("a", false)]).await;
    }

    let node = console.node("/app/small/a").await.unwrap();
    assert!(!node.readable && node.data.0.is_empty(), "{node:?}");
    assert!(console.cluster_info().await.info.has_private_znodes);

    // The number of children stays the same.
    let mut replacement = owner.new_multi_writer();
    replacement.add_delete("/app/small/a", None).unwrap();
    replacement
        .add_create("/app/small/b", b"", &secret)
        .unwrap();
    replacement.commit().await.unwrap();
    loosen(&owner, "/app/large/a").await;
    wait_for_children(console, "/app/small", &[("b", false)]).await;
    wait_for_children(console, "/app/large", &[("a", true)]).await;

    let info = console.cluster_info().await.info;
    assert_eq!(info.session, session);
}

#[tokio::test]
async fn readable_znode_below_a_private_one_survives_a_new_scan() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let console = &fixture.console;
    let owner = private::client(&fixture.zookeeper.connect()).await;
    owner
        .create("/app", b"", &private::options(CreateMode::Persistent))
        .await
        .unwrap();
    owner.create("/app/lock", b"", &PERSISTENT).await.unwrap();

    let holder = contend(&owner, "/app/lock", &EPHEMERAL_SEQUENTIAL).await;
    wait_for_order(console, "/app/lock", std::slice::from_ref(&holder)).await;

    proxy.cut();
    let waiter = contend(&owner, "/app/lock", &EPHEMERAL_SEQUENTIAL).await;
    proxy.heal();
    wait_for_order(console, "/app/lock", &[holder, waiter]).await;
}

#[tokio::test]
async fn private_members_follow_and_get_their_owners() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    let options = private::options(CreateMode::EphemeralSequential);
    private::assert_hand_overs_follow(console, &owner, "/lock", &options).await;

    let lock = console
        .wait_for_lock("/lock", |lock| lock.holders[0].session.is_some())
        .await;
    let holder = &lock.holders[0];
    assert_eq!(
        holder.session.unwrap().to_string(),
        zookeeper::session_id(&owner)
    );
    assert_eq!(holder.identity, None);

    let refusal = console
        .plan(&Action::Release(holder.into()))
        .await
        .unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NoAuth, "{refusal:?}");
}

#[tokio::test]
async fn waiter_behind_a_new_private_holder_never_holds() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    wait_for_recording(console).await;
    zookeeper::put(&owner, "/lock", b"").await;

    // The holder is private, so only the creation of the waiter causes an event.
    let order = [0, 1].map(|number| format!("/lock/{}", kazoo_contender(number)));
    let mut both = owner.new_multi_writer();
    both.add_create(&order[0], b"", &private::options(CreateMode::Ephemeral))
        .unwrap();
    both.add_create(&order[1], b"", &EPHEMERAL).unwrap();
    both.commit().await.unwrap();
    wait_for_order(console, "/lock", &order).await;

    let has_both = |timeline: &LockTimeline| timeline.contenders.len() == 2;
    let timeline = console
        .wait_for_json("/clusters/test/history/lock?path=/lock", has_both)
        .await;
    let waiter = timeline
        .contenders
        .iter()
        .find(|contender| contender.name == kazoo_contender(1));
    assert_eq!(waiter.unwrap().acquired, None);
}

#[tokio::test]
async fn private_holder_shows_in_a_recreated_directory() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;

    // A private directory sends no event when it is deleted.
    for (lock, was_private) in [("/lock", false), ("/private-lock", true)] {
        let [earlier, holder, waiter] =
            [0, 1, 2].map(|number| format!("{lock}/{}", kazoo_contender(number)));
        zookeeper::put(&owner, lock, b"").await;
        owner.create(&earlier, b"", &EPHEMERAL).await.unwrap();
        wait_for_order(console, lock, std::slice::from_ref(&earlier)).await;
        if was_private {
            tighten(&owner, lock).await;
        }

        // Replace the directory and its child in one transaction. The console gets one event about
        // a child, and the new directory's stat shows one change of its children, so nothing seems
        // to be missing. But that event is about the old directory, and the private holder in the
        // new one has caused none.
        let mut all = owner.new_multi_writer();
        all.add_delete(&earlier, None).unwrap();
        all.add_delete(lock, None).unwrap();
        all.add_create(lock, b"", &zookeeper::PERSISTENT).unwrap();
        all.add_create(&holder, b"", &private::options(CreateMode::Ephemeral))
            .unwrap();
        all.commit().await.unwrap();
        wait_for_order(console, lock, std::slice::from_ref(&holder)).await;

        owner.create(&waiter, b"", &EPHEMERAL).await.unwrap();
        wait_for_order(console, lock, &[holder, waiter]).await;
    }
}

#[tokio::test]
async fn private_lock_without_dump_is_no_warning() {
    let options = Options {
        extra: vec!["4lw.commands.whitelist=srvr".to_owned()],
        ..zookeeper::options()
    };
    let (fixture, owner) = start(options).await;
    let options = private::options(CreateMode::EphemeralSequential);
    zookeeper::put(&owner, "/lock", b"").await;

    let order = [
        contend(&owner, "/lock", &options).await,
        contend(&owner, "/lock", &options).await,
    ];

    wait_for_order(&fixture.console, "/lock", &order).await;
    let lock = fixture.console.lock("/lock").await.unwrap().lock;
    assert_eq!(
        (lock.holders[0].session, lock.holders[0].has_stat()),
        (None, false)
    );
    assert_eq!(lock.findings, []);
}

#[tokio::test]
async fn private_holder_keeps_its_age_until_it_is_replaced() {
    const LOCK: &str = "/ha/ActiveStandbyElectorLock";

    let (fixture, first) = start(zookeeper::options()).await;
    let console = &fixture.console;
    let second = private::client(&fixture.zookeeper.connect()).await;

    let wait_for_owner = async |client: &Client| {
        let owner = Some(SessionId(client.session_id().0));
        console
            .wait_for_lock(LOCK, |lock| lock.holders[0].session == owner)
            .await
    };

    zookeeper::put(&first, "/ha", b"").await;
    first
        .create(LOCK, b"", &private::options(CreateMode::Ephemeral))
        .await
        .unwrap();

    let before = wait_for_owner(&first).await;
    assert!(!before.held_seen, "no event has shown when it was acquired");

    first
        .create(
            "/ha/ActiveBreadCrumb",
            b"",
            &private::options(CreateMode::Persistent),
        )
        .await
        .unwrap();
    wait_for_children(
        console,
        "/ha",
        &[
            ("ActiveBreadCrumb", false),
            ("ActiveStandbyElectorLock", false),
        ],
    )
    .await;

    assert_eq!(wait_for_owner(&first).await.held_since, before.held_since);

    let mut replacement = second.new_multi_writer();
    replacement.add_delete(LOCK, None).unwrap();
    replacement
        .add_create(LOCK, b"", &private::options(CreateMode::Ephemeral))
        .unwrap();
    replacement.commit().await.unwrap();
    assert!(wait_for_owner(&second).await.held_since > before.held_since);
}

#[tokio::test]
async fn lock_follows_after_its_acls_are_tightened() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    zookeeper::put(&owner, "/lock", b"").await;

    let holder = contend(&owner, "/lock", &EPHEMERAL_SEQUENTIAL).await;
    let waiter = contend(&owner, "/lock", &EPHEMERAL_SEQUENTIAL).await;
    wait_for_order(console, "/lock", &[holder.clone(), waiter.clone()]).await;

    tighten(&owner, &holder).await;
    owner.delete(&holder, None).await.unwrap();
    let last = contend(
        &owner,
        "/lock",
        &private::options(CreateMode::EphemeralSequential),
    )
    .await;
    wait_for_order(console, "/lock", &[waiter.clone(), last.clone()]).await;

    tighten(&owner, "/lock").await;
    eventually("the lock is no longer shown", TIMEOUT, async || {
        console.lock("/lock").await.map_or(Ok(()), Err)
    })
    .await;

    let problem = console
        .get("/clusters/test/locks/at?path=/lock")
        .await
        .error_response();
    assert!(problem.detail.contains("no READ permission"), "{problem:?}");

    owner.delete(&waiter, None).await.unwrap();
    loosen(&owner, "/lock").await;
    wait_for_order(console, "/lock", &[last]).await;
}

/// Waits until the server has at least this many watches beside the console's recursive one. A
/// directory that is polled again may keep its watch.
async fn wait_for_child_watches(fixture: &Fixture, expected: usize) {
    eventually(&format!("{expected} child watches"), TIMEOUT, async || {
        let report = fixture.zookeeper.four_letter_word("mntr").await.unwrap();
        let mut lines = report.lines();
        let value = lines.find_map(|line| line.strip_prefix("zk_watch_count\t"));
        let count: usize = value.unwrap().parse().unwrap();
        if count > expected { Ok(()) } else { Err(count) }
    })
    .await;
}

#[tokio::test]
async fn many_locks_get_watches_that_survive_a_new_acl() {
    /// The console polls at most this many lock directories. The remaining ones get a watch on
    /// their children.
    const POLLED: usize = 100;
    const WATCHED: usize = 20;

    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    let lock = |number: usize| format!("/locks/n{number:06}");
    let member = |number, position| format!("{}/{}", lock(number), kazoo_contender(position));

    zookeeper::create_children(&owner, "/locks", "n", POLLED + WATCHED, b"").await;
    let mut holders = owner.new_multi_writer();
    for number in 0..POLLED + WATCHED {
        let holder = member(number, 0);
        holders.add_create(&holder, b"", &EPHEMERAL).unwrap();
    }
    holders.commit().await.unwrap();
    wait_for_child_watches(&fixture, WATCHED).await;

    // While the directory is private, the new child triggers the console's one-time watch on it.
    // The server removes that watch, but sends no event.
    tighten(&owner, &lock(0)).await;
    owner.create(&member(0, 1), b"", &EPHEMERAL).await.unwrap();
    loosen(&owner, &lock(0)).await;
    wait_for_order(console, &lock(0), &[member(0, 0), member(0, 1)]).await;
    wait_for_child_watches(&fixture, WATCHED).await;

    // Both the old and the new holder are private, so this handover causes no event. It leaves no
    // other trace either: the visible write in the same transaction explains its zxid, and the
    // number of znodes stays the same.
    tighten(&owner, &member(1, 0)).await;
    let secret = private::options(CreateMode::Ephemeral);
    let mut hand_over = owner.new_multi_writer();
    hand_over.add_set_data("/locks", b"visible", None).unwrap();
    hand_over.add_delete(&member(1, 0), None).unwrap();
    hand_over.add_create(&member(1, 1), b"", &secret).unwrap();
    hand_over.commit().await.unwrap();
    wait_for_order(console, &lock(1), &[member(1, 1)]).await;
}

#[tokio::test]
async fn data_leaves_the_console_when_read_is_taken_away() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    for path in ["/app/opened", "/app/untouched"] {
        for (version, data) in (0..).zip(["first-secret", "second-secret"]) {
            zookeeper::put(&owner, path, data.as_bytes()).await;
            console.wait_for_version(path, version).await;
        }
    }

    let values = async |path: &str| -> Vec<ZnodeValue> {
        console
            .get_json(&format!("/clusters/test/node/values?path={path}"))
            .await
    };

    let search = async || {
        console
            .get_json::<Value>("/clusters/test/search?q=second-secret")
            .await
            .to_string()
    };

    assert_eq!(values("/app/opened").await.len(), 1);
    assert!(search().await.contains("/app/opened"));

    tighten(&owner, "/app/opened").await;
    tighten(&owner, "/app/untouched").await;
    assert!(!console.node("/app/opened").await.unwrap().readable);

    wait_for_children(console, "/app", &[("opened", false), ("untouched", false)]).await;

    assert_eq!(
        (values("/app/opened").await, values("/app/untouched").await),
        (vec![], vec![])
    );
    assert!(!search().await.contains("/app/"));

    let children = console
        .get("/clusters/test/children?path=/app&values=true")
        .await
        .text;

    assert!(
        !children.contains("c2Vjb25k"),
        "`second` in base64: {children}"
    );
}

/// A way to get the data of a queue's items from the console.
#[derive(Debug)]
enum Route {
    Http(String),
    Stream(View),
}

impl Route {
    /// Returns each route that lists the items of a queue with their data.
    fn lists(queue: &str) -> Vec<Self> {
        let path = ZnodePath::parse(queue).unwrap();
        let children = ChildRange {
            values: true,
            ..ChildRange::first(path.clone(), 10)
        };
        let events = EventFilter {
            path: Some(path.clone()),
            query: String::new(),
            limit: 10,
        };

        vec![
            Self::Http(format!("children?path={queue}&values=true")),
            Self::Http(format!("queues/items?path={queue}")),
            Self::Http(format!("events?path={queue}")),
            Self::Http(format!("search?q=path:{queue}/*%20/(open|shut)-data/")),
            Self::Stream(View::Children(children)),
            Self::Stream(View::Journal(events)),
            Self::Stream(View::Queue {
                path,
                start: 0,
                limit: 10,
            }),
        ]
    }

    async fn read(&self, console: &Console) -> String {
        match self {
            Self::Http(url) => {
                let url = format!("/clusters/test/{url}");
                console.get_json::<Value>(&url).await.to_string()
            }
            Self::Stream(view) => {
                let mut stream = console.stream(Codec::Json).await;
                let id = stream.load(view.clone()).await;
                serde_json::to_string(&stream.content(id)).unwrap()
            }
        }
    }
}

/// The data of two items, each as text and in base64. A search must match the whole text.
const OPEN_DATA: [&str; 2] = ["open-data", "b3Blbi1kYXRh"];
const CLOSED_DATA: [&str; 2] = ["shut-data", "c2h1dC1kYXRh"];

fn has_data(answer: &str, data: [&str; 2]) -> bool {
    data.iter().any(|form| answer.contains(form))
}

/// Creates a queue with two items, and returns the path of the one with [`CLOSED_DATA`].
async fn fill_queue(console: &Console, owner: &Client, queue: &str) -> String {
    let items = [0, 1].map(|number| format!("{queue}/entry-100-{number:010}"));
    zookeeper::put(owner, &items[0], OPEN_DATA[0].as_bytes()).await;
    zookeeper::put(owner, &items[1], CLOSED_DATA[0].as_bytes()).await;
    console.wait_for_items(queue, 2).await;
    items[1].clone()
}

async fn wait_for_closed_data(console: &Console, route: &Route) {
    eventually("the route shows the data", TIMEOUT, async || {
        let answer = route.read(console).await;
        has_data(&answer, CLOSED_DATA).then_some(()).ok_or(answer)
    })
    .await;
}

#[tokio::test]
async fn no_route_shows_data_right_after_read_is_taken_away() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;

    // Each route gets a queue of its own, because the first check also informs the mirror.
    for index in 0..Route::lists("/q").len() {
        let queue = format!("/q{index}");
        let route = &Route::lists(&queue)[index];
        let closed = fill_queue(console, &owner, &queue).await;
        wait_for_closed_data(console, route).await;

        tighten(&owner, &closed).await;
        let answer = route.read(console).await;
        assert!(!has_data(&answer, CLOSED_DATA), "{route:?}: {answer}");
        assert!(has_data(&answer, OPEN_DATA), "{route:?}: {answer}");
    }

    let closed = fill_queue(console, &owner, "/single").await;
    let path = ZnodePath::parse(&closed).unwrap();
    let route = Route::Stream(View::Node { path });
    wait_for_closed_data(console, &route).await;
    tighten(&owner, &closed).await;
    assert!(!has_data(&route.read(console).await, CLOSED_DATA));
}

#[tokio::test]
async fn plan_for_a_long_queue_shows_no_withdrawn_sample() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;

    // From this size on, a plan does not read the items again.
    create_items(&owner, "/q", "item", 10_000).await;
    console.wait_for_znode("/q/entry-100-0000009999").await;
    let request =
        json!({"action": {"type": "delete"}, "select": {"queue": "/q"}, "pace": {"limit": 2}});
    console.plan_job(&request).await.unwrap();

    tighten(&owner, "/q/entry-100-0000000000").await;
    let plan = json!(console.plan_job(&request).await.unwrap()).to_string();

    // These are `item 0` and `item 1` in base64.
    assert!(
        !plan.contains("aXRlbSAw") && plan.contains("aXRlbSAx"),
        "{plan}"
    );
}

#[tokio::test]
async fn events_of_a_deleted_znode_follow_its_parent() {
    let (fixture, owner) = start(zookeeper::options()).await;
    let console = &fixture.console;
    let route = Route::Http("events?path=/q".to_owned());

    let item = fill_queue(console, &owner, "/q").await;
    wait_for_closed_data(console, &route).await;
    owner.delete(&item, None).await.unwrap();
    assert!(has_data(&route.read(console).await, CLOSED_DATA));

    tighten(&owner, "/q").await;
    assert!(!has_data(&route.read(console).await, CLOSED_DATA));
}

#[tokio::test]
async fn outage_keeps_names_and_the_data_of_open_pages() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let console = &fixture.console;
    fill_queue(console, &fixture.client().await, "/q").await;

    let mut stream = console.stream(Codec::Json).await;
    let queue = View::Queue {
        path: ZnodePath::parse("/q").unwrap(),
        start: 0,
        limit: 10,
    };
    let id = stream.load(queue).await;

    proxy.cut();
    for route in Route::lists("/q") {
        let answer = route.read(console).await;
        assert!(
            answer.contains("entry-100-0000000000"),
            "{route:?}: {answer}"
        );
        assert!(!has_data(&answer, OPEN_DATA), "{route:?}: {answer}");
    }

    // The page is checked again after five seconds.
    let following = async {
        loop {
            stream.next().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(7), following)
        .await
        .ok();
    let shown = serde_json::to_string(&stream.content(id)).unwrap();
    assert!(has_data(&shown, OPEN_DATA), "{shown}");
}

#[tokio::test]
async fn unreadable_root_is_named_as_the_cause() {
    let (fixture, owner) = start(zookeeper::options()).await;
    tighten(&owner, "/").await;
    let late = Console::start(&fixture.zookeeper.connect()).await;

    for console in [&fixture.console, &late] {
        let cause = eventually("the console has failed", TIMEOUT, async || {
            let info = console.cluster_info().await.info;
            if info.status == ClusterStatus::Failed {
                Ok(info.error.unwrap().to_string())
            } else {
                Err(info)
            }
        })
        .await;
        assert!(cause.contains("may not read `/`"), "{cause}");
    }

    loosen(&owner, "/").await;
    late.wait_until_live(TIMEOUT).await;
}
