//! Recognition of hand-written and `zookeeper-client` locks.

use harness::lock_fixture::matching_lock;
use harness::zookeeper::{
    EPHEMERAL, EPHEMERAL_SEQUENTIAL, PERSISTENT_SEQUENTIAL, create_sequential,
};
use harness::{Fixture, ObjectState, TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zookeeper_client::{Acls, LockClient, LockOptions, LockPrefix};
use zooscope_protocol::{Confidence, FindingCode, Lock, LockKind, Member, Severity};

#[tokio::test]
async fn unknown_lock_is_found_by_its_watches() {
    let fixture = Fixture::start().await;
    let killed = fixture.kazoo().await;
    let peer = fixture.kazoo().await;
    let console = &fixture.console;
    let path = "/rust/app";
    let observer = fixture.client().await;

    for (index, name) in ["first", "second", "third", "fourth"]
        .into_iter()
        .enumerate()
    {
        let peer = if index == 0 { &killed } else { &peer };
        peer.create_client(name, "HandWrittenLock", path, json!({}))
            .await;
        peer.start_acquiring(name).await;
        zookeeper::wait_for_children(&observer, path, index + 1).await;
    }

    // Listing the locks makes the console ask the server for its watches. The contenders count as a
    // group until two of these reports agree. The timeout is long because the console may have
    // asked just before the last watch was set, and then asks again only after 30 seconds.
    let lock = eventually("the lock is listed", TIMEOUT * 3, async || {
        let locks = console.locks().await;
        locks
            .into_iter()
            .find(|body| body.lock.path.as_str() == path && body.lock.kind != LockKind::Group)
            .ok_or("not yet")
    })
    .await
    .lock;

    assert_eq!(
        (lock.kind, lock.confidence, lock.waiter_count),
        (LockKind::Mutex, Confidence::Likely, 3)
    );

    drop(killed);
    peer.wait_for_state("second", ObjectState::Holding).await;
    assert_eq!(matching_lock(console, &peer, path).await.waiter_count, 2);

    peer.release("second").await.unwrap();
    peer.wait_for_state("third", ObjectState::Holding).await;
    peer.release("third").await.unwrap();
    peer.wait_for_state("fourth", ObjectState::Holding).await;
    // The last contender watches nothing, but the console must still know the directory as a lock.
    assert_eq!(matching_lock(console, &peer, path).await.held_by, 1);
}

#[tokio::test]
async fn unknown_layouts_are_found_by_their_shape() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let holder = fixture.client().await;
    let waiter = fixture.client().await;

    zookeeper::put(&holder, "/cache", b"").await;
    holder
        .create("/cache/lock", b"job-1", &EPHEMERAL)
        .await
        .unwrap();
    let _watch = waiter.check_and_watch_stat("/cache/lock").await.unwrap();

    // Create two queues with the layout of txzookeeper's `ReliableQueue`, one with persistent items
    // and one with ephemeral ones.
    for (path, options) in [
        ("/kept", &PERSISTENT_SEQUENTIAL),
        ("/orders", &EPHEMERAL_SEQUENTIAL),
    ] {
        zookeeper::put(&holder, path, b"").await;
        for _ in 0..4 {
            create_sequential(&holder, options, &format!("{path}/entry-"), b"order").await;
        }

        let claim = format!("{path}/entry-0000000000-processing");
        waiter.create(&claim, b"", &EPHEMERAL).await.unwrap();

        eventually("one of four items is taken", TIMEOUT, async || {
            let queue = console.queue(path).await.map(|body| body.queue);
            queue
                .filter(|queue| (queue.depth, queue.in_flight) == (4, Some(1)))
                .ok_or("not yet")
        })
        .await;
    }

    // The timeout is long because the console may have asked the server for its watches just before
    // the watch was set. It then asks again only after 30 seconds.
    let single = eventually("the lock is listed", TIMEOUT * 3, async || {
        let mut locks = console.locks().await.into_iter();
        locks
            .find(|body| body.lock.path.as_str() == "/cache/lock")
            .ok_or("not yet")
    })
    .await
    .lock;

    assert_eq!((single.confidence, single.held_by), (Confidence::Likely, 1));
}

#[tokio::test]
async fn kazoo_holds_beside_a_go_client() {
    let fixture = Fixture::start().await;
    let go = fixture.client().await;
    let peer = fixture.kazoo().await;

    zookeeper::put(&go, "/migrate", b"").await;
    let prefix = format!("/migrate/_c_{:032x}-lock-", 1);
    create_sequential(&go, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;

    peer.create_client("python", "Lock", "/migrate", json!({}))
        .await;
    peer.hold("python").await;

    let both_hold = |lock: &Lock| {
        let mut findings = lock.findings.iter();
        findings.any(|finding| {
            (finding.code(), finding.severity) == (FindingCode::TwoLibraries, Severity::Critical)
        })
    };

    // Listing the locks makes the console query watches.
    let lock = eventually("the watches show that both hold", TIMEOUT, async || {
        let locks = fixture.console.locks().await.into_iter();
        locks.map(|body| body.lock).find(both_hold).ok_or("not yet")
    })
    .await;

    assert_eq!((lock.confidence, lock.held_by), (Confidence::Likely, 2));
}

#[tokio::test]
async fn zookeeper_client_lock_is_recognised() {
    let fixture = Fixture::start().await;
    let first = fixture.client().await;
    let second = fixture.client().await;
    zookeeper::put(&first, "/z/lock", b"").await;

    let options = || LockOptions::new(Acls::anyone_all());
    let prefix = || LockPrefix::new_curator("/z/lock", "lock-").unwrap();
    let held = first.lock(prefix(), b"one", options()).await.unwrap();
    let waiting = tokio::spawn({
        let second = second.clone();
        async move {
            second
                .lock(prefix(), b"two", options())
                .await
                .map(LockClient::into_owned)
        }
    });

    let lock = fixture
        .console
        .wait_for_lock("/z/lock", |lock| lock.waiter_count == 1)
        .await;
    assert!(
        lock.recipe.0.contains(&"zookeeper-client.Lock".to_owned()),
        "{}",
        lock.recipe
    );
    assert_eq!(lock.holders[0].path.as_str(), held.lock_path());
    assert_eq!(
        lock.holders[0].session.unwrap().to_string(),
        zookeeper::session_id(&first)
    );
    assert_eq!(lock.holders[0].identity.as_deref(), Some("one"));
    assert_eq!(
        lock.waiters[0].session.unwrap().to_string(),
        zookeeper::session_id(&second)
    );

    drop(held);
    let acquired = waiting.await.unwrap().unwrap();
    let is_second = |holder: &Member| holder.path.as_str() == acquired.lock_path();
    fixture
        .console
        .wait_for_lock("/z/lock", |lock| {
            lock.holders.first().is_some_and(is_second)
        })
        .await;
}
