//! A client whose znodes the console may not read.

use std::time::{Duration, Instant};

use zookeeper_client::{Acl, Acls, Client, CreateMode, CreateOptions, Permission};

use crate::Console;
use crate::zookeeper::{self, SESSION_TIMEOUT, create_sequential};

static OWNER_ONLY: [Acl; 1] = [Acl::new_const(Permission::ALL, "auth", "")];

/// Connects a client that can create private znodes. All such clients have the same credentials.
pub async fn client(connect: &str) -> Client {
    client_with_timeout(connect, SESSION_TIMEOUT).await
}

pub(crate) async fn client_with_timeout(connect: &str, session_timeout: Duration) -> Client {
    // Declaring an old server version makes the client send only requests that every server knows.
    let connector = Client::connector()
        .with_session_timeout(session_timeout)
        .with_server_version(3, 4, 0);
    let client = connector
        .connect(connect)
        .await
        .expect("a client connects to the test's ZooKeeper");
    client
        .auth("digest", b"app:example")
        .await
        .expect("the server accepts digest credentials");

    client
}

pub fn options(mode: CreateMode) -> CreateOptions<'static> {
    mode.with_acls(Acls::new(&OWNER_ONLY))
}

/// Makes a znode private by removing the permissions of all other users. ZooKeeper sends no event
/// about that.
pub async fn tighten(client: &Client, path: &str) {
    client
        .set_acl(path, &OWNER_ONLY, None)
        .await
        .expect("the ACL is replaced");
}

pub async fn loosen(client: &Client, path: &str) {
    client
        .set_acl(path, &Acls::anyone_all(), None)
        .await
        .expect("the ACL is replaced");
}

/// Adds a contender with kazoo's name to a lock, and returns its path.
pub async fn contend(client: &Client, lock: &str, options: &CreateOptions<'_>) -> String {
    let prefix = format!("{lock}/{:032x}__lock__", client.session_id().0);
    create_sequential(client, options, &prefix, b"secret-worker").await
}

/// Waits until the console shows these contenders, the holder first. Returns how long that took.
pub async fn wait_for_order(console: &Console, lock: &str, paths: &[String]) -> Duration {
    let start = Instant::now();
    console
        .wait_for_lock(lock, |lock| {
            let shown = lock
                .holders
                .iter()
                .chain(&lock.waiters)
                .map(|member| member.path.as_str());
            lock.held_by == 1 && shown.eq(paths)
        })
        .await;
    start.elapsed()
}

/// Hands over a lock with two contenders seven times, and asserts that the console follows quickly.
/// That proves that it learns of each handover from a watch or from polling the directory: scanning
/// the whole tree would take four seconds each time.
pub async fn assert_hand_overs_follow(
    console: &Console,
    client: &Client,
    lock: &str,
    options: &CreateOptions<'_>,
) {
    zookeeper::put(client, lock, b"").await;
    let mut order = vec![
        contend(client, lock, options).await,
        contend(client, lock, options).await,
    ];
    wait_for_order(console, lock, &order).await;

    let mut delays = Vec::new();
    for _ in 0..7 {
        client
            .delete(&order.remove(0), None)
            .await
            .expect("the holder is deleted");
        order.push(contend(client, lock, options).await);
        delays.push(wait_for_order(console, lock, &order).await);
    }

    // Directories are polled every 400 ms, and the whole tree every 4 s. Other tests may delay
    // single changes, so only the median of the seven delays is checked.
    delays.sort_unstable();
    assert!(delays[3] < Duration::from_secs(2), "{delays:?}");
}
