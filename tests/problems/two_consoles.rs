//! Two consoles on one ZooKeeper see each other's actions, and in a group only one of them sends
//! the alerts.

use std::time::Duration;

use harness::alert_receiver::AlertReceiver;
use harness::history::block_lock;
use harness::lock_fixture::release_action;
use harness::service::unused_port;
use harness::zookeeper::{
    self, EPHEMERAL, PERSISTENT, long_session_client, long_session_options, put,
};
use harness::{Console, TIMEOUT, eventually, write_private_file};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::api::settings::{GroupRole, Settings};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::problem::ProblemDetail;
use zooscope_protocol::{LockKind, Member, Outcome};

const THRESHOLDS: &str = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n";
const SETTINGS: &str = "/clusters/test/settings";
const TAKEOVER: Duration = Duration::from_secs(60);

async fn start_console(connect: &str, config: &str) -> Console {
    let console = Console::start_with_config(connect, &format!("{THRESHOLDS}{config}")).await;
    console.wait_until_live(TIMEOUT).await;
    console
}

async fn two_clients(connect: &str) -> [Client; 2] {
    [
        long_session_client(connect).await,
        long_session_client(connect).await,
    ]
}

/// Waits until the console is a member of its group, and is on standby for `sender`. Without a
/// `sender`, waits until it sends the alerts itself.
async fn wait_for_role(console: &Console, sender: Option<&Console>) {
    let role = sender.map_or(GroupRole::Sends, |sender| GroupRole::StandsBy {
        url: format!("http://{}", sender.address()),
    });
    let has_role = |settings: &Settings| {
        let group = settings.group.as_ref();
        group.is_some_and(|group| group.is_member && group.role == role)
    };
    console
        .wait_for_json_within(SETTINGS, TAKEOVER, has_role)
        .await;
}

/// Waits for alerts with this `event` whose lock or type is `subject`, and returns them.
async fn wait_for_event(receiver: &AlertReceiver, event: &str, subject: &str) -> Vec<Value> {
    eventually(&format!("{subject} is {event}"), TAKEOVER, async || {
        let all = receiver.messages();
        let is_wanted = |message: &&Value| {
            message["event"] == event
                && (message["about"]["lock"] == subject || message["type"] == subject)
        };
        let found: Vec<Value> = all.iter().filter(is_wanted).cloned().collect();
        if found.is_empty() {
            Err(all)
        } else {
            Ok(found)
        }
    })
    .await
}

async fn wait_for_incident(console: &Console, lock: &str) {
    let url = format!("/clusters/test/problems/at?key=lock:{lock}");
    let is_incident = |detail: &ProblemDetail| !detail.incidents.is_empty();
    console
        .wait_for_json_within(&url, TIMEOUT * 2, is_incident)
        .await;
}

async fn wait_for_end(console: &Console, lock: &str) -> ContenderEnd {
    let url = format!("/clusters/test/history/lock?path={lock}");
    let end = |timeline: &LockTimeline| timeline.contenders.iter().find_map(|it| it.end);
    let timeline = console.wait_for_json_within(&url, TAKEOVER, |it| end(it).is_some());
    end(&timeline.await).unwrap()
}

#[tokio::test]
async fn standby_takes_over_from_a_sender_that_dies() {
    let mut server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();
    let clients = two_clients(&connect).await;

    let (port, heartbeat_port) = (unused_port(), unused_port());
    let receiver = AlertReceiver::start(port).await;
    let heartbeats = AlertReceiver::start(heartbeat_port).await;
    let folder = tempfile::tempdir().unwrap();
    let secret = write_private_file(folder.path(), "secret", "a long shared secret");
    let config = format!(
        "[[alert]]\nurl = 'http://127.0.0.1:{port}'\n[heartbeat]\nurl = 'http://127.0.0.1:{heartbeat_port}/canary'\n\
         [group]\nname = 'ops'\nsecret_file = '{}'\n",
        secret.display()
    );

    let mut sender = start_console(&connect, &config).await;
    wait_for_role(&sender, None).await;

    // A copy of the sender's znode belongs to another session, so no console goes on standby for
    // it.
    let directory = "/zooscope/groups/ops";
    let name = clients[0].list_children(directory).await.unwrap().remove(0);
    let (data, _) = clients[0]
        .get_data(&format!("{directory}/{name}"))
        .await
        .unwrap();
    clients[0]
        .create(&format!("{directory}/copy"), &data, &EPHEMERAL)
        .await
        .unwrap();

    let standby = start_console(&connect, &config).await;
    wait_for_role(&standby, Some(&sender)).await;
    assert!(standby.cluster_info().await.info.alert_sender.is_some());
    assert_eq!(sender.cluster_info().await.info.alert_sender, None);

    block_lock(&clients, "/first").await;
    block_lock(&clients, "/lasting").await;
    for lock in ["/first", "/lasting"] {
        wait_for_event(&receiver, "opened", lock).await;
        wait_for_incident(&standby, lock).await;
    }
    for console in [&sender, &standby] {
        let was_called = |it: &Settings| {
            it.heartbeat
                .as_ref()
                .is_some_and(|it| it.called_at.is_some())
        };
        console
            .wait_for_json_within(SETTINGS, TIMEOUT * 2, was_called)
            .await;

        let settings: Value = console.get_json(SETTINGS).await;
        assert!(!(settings.to_string() + &console.log()).contains("canary"));
    }
    assert!(heartbeats.0.lock().len() >= 2);
    assert_eq!(wait_for_event(&receiver, "opened", "/first").await.len(), 1);
    let members = standby.wait_for_lock(directory, |_| true).await;
    assert_eq!(members.kind, LockKind::Group);

    let holder = standby.wait_for_holder("/first").await;
    clients[0].delete(holder.path.as_str(), None).await.unwrap();
    sender.kill();
    block_lock(&clients, "/second").await;

    wait_for_event(&receiver, "opened", "/second").await;
    wait_for_event(&receiver, "resolved", "/first").await;
    let announced = wait_for_event(&receiver, "opened", "/lasting").await;
    assert_eq!(announced.len(), 2);
    assert!(
        announced[1]["url"]
            .as_str()
            .unwrap()
            .contains(standby.address())
    );

    sender.restart().await;
    wait_for_role(&sender, Some(&standby)).await;
    server.kill9();
    wait_for_event(&receiver, "opened", "ensemble_down").await;
}

#[tokio::test]
async fn sender_that_cannot_work_hands_over_and_stops_its_heartbeat() {
    let server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let folder = tempfile::tempdir().unwrap();
    let secret = write_private_file(folder.path(), "secret", "a long shared secret");
    let config = |port| {
        format!(
            "[[alert]]\nurl = 'http://127.0.0.1:{port}'\n[heartbeat]\nurl = 'http://127.0.0.1:1'\n\
             [group]\nname = 'ops'\nsecret_file = '{}'\n",
            secret.display()
        )
    };

    // The first console's problem detection hangs, and the second console cannot reach its
    // receiver.
    let mut consoles = Vec::new();
    for port in [port, unused_port(), port] {
        let console = start_console(&connect, &config(port)).await;
        wait_for_role(&console, consoles.first()).await;
        consoles.push(console);
    }
    consoles[0].arm_failpoint("monitor", 1);
    consoles[0].wait_for_failpoint().await;

    let clients = two_clients(&connect).await;
    block_lock(&clients, "/lock").await;
    let messages = receiver.wait_for_messages(1, TAKEOVER * 2).await;
    assert!(
        messages[0]["url"]
            .as_str()
            .unwrap()
            .contains(consoles[2].address())
    );

    for console in &consoles[..2] {
        let is_withheld = |it: &Settings| it.heartbeat.as_ref().is_some_and(|it| it.is_withheld);
        console
            .wait_for_json_within(SETTINGS, TAKEOVER, is_withheld)
            .await;
    }
}

#[tokio::test]
async fn only_one_of_two_releases_succeeds_and_both_consoles_know_it() {
    const LOCK: &str = "/locks/invoice";

    let server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();
    let clients = two_clients(&connect).await;
    put(&clients[0], "/locks", b"").await;
    clients[0].create(LOCK, b"hung", &EPHEMERAL).await.unwrap();
    block_lock(&clients, "/numbered").await;

    let recipe = format!(
        "[[recipe]]\nname = 'one'\npath = '{LOCK}'\nkind = 'single_znode'\nmembers = 'invoice'\n"
    );
    let (fast, slow) = tokio::join!(
        start_console(&connect, &recipe),
        start_console(&connect, &recipe)
    );

    let plan = slow
        .wait_for_plan(&release_action(&slow.wait_for_holder(LOCK).await))
        .await;
    // While the slow console waits at this failpoint, the fast one releases the holder and a
    // healthy client takes the lock. The slow console must not remove that new holder.
    slow.arm_failpoint("read_again", 1);
    let overtake = async {
        slow.wait_for_failpoint().await;
        let version = clients[0].check_stat(LOCK).await.unwrap().unwrap().version;
        let is_current = |holder: &Member| holder.version == version;
        let lock = fast
            .wait_for_lock(LOCK, |lock| lock.holders.iter().any(is_current))
            .await;

        fast.execute_action(&release_action(&lock.holders[0])).await;
        clients[1]
            .create(LOCK, b"healthy", &EPHEMERAL)
            .await
            .unwrap();
        slow.disarm_failpoint();
    };
    let (reply, ()) = tokio::join!(slow.post_confirmation(&plan, "slow"), overtake);

    let reply: Value = reply.json();
    assert!(
        reply
            .to_string()
            .contains("another console has just removed"),
        "{reply}"
    );
    assert_eq!(clients[1].get_data(LOCK).await.unwrap().0, b"healthy");

    wait_for_incident(&slow, "/numbered").await;
    let holder = fast.wait_for_holder("/numbered").await;
    fast.execute_action(&release_action(&holder)).await;
    for console in [&fast, &slow] {
        assert_eq!(
            wait_for_end(console, "/numbered").await,
            ContenderEnd::ConsoleAction
        );
    }

    let url = "/clusters/test/problems/at?key=lock:/numbered";
    for (console, is_elsewhere) in [(&fast, false), (&slow, true)] {
        let detail: Value = console.get_json(url).await;
        assert_eq!(
            detail.to_string().contains("another console"),
            is_elsewhere,
            "{detail}"
        );
    }

    // Either console may be the one that sends the alerts.
    let url = "/clusters/test/findings?code=released_holder_alive";
    for console in [&fast, &slow] {
        let about = |findings: &Value, lock| {
            let items = findings["rows"].as_array().unwrap().iter();
            items.filter(|it| it["about"]["directory"] == lock).count()
        };
        let warns_once = |findings: &Value| about(findings, "/numbered") == 1;
        console.wait_for_json(url, warns_once).await;
    }

    for name in clients[0].list_children("/zooscope/ops").await.unwrap() {
        let (data, _) = clients[0]
            .get_data(&format!("/zooscope/ops/{name}"))
            .await
            .unwrap();
        let marker = name + &String::from_utf8_lossy(&data);
        assert!(
            !marker.contains("invoice") && !marker.contains("numbered"),
            "{marker}"
        );
    }
}

#[tokio::test]
async fn marker_of_another_transaction_proves_nothing_and_blocks_nothing() {
    let server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();
    let clients = two_clients(&connect).await;
    let console = start_console(&connect, "").await;

    // Both holders have the same czxid, so the commit marker of the first release takes the name
    // that the second release would use.
    let mut transaction = clients[0].new_multi_writer();
    for lock in ["/a", "/b"] {
        transaction.add_create(lock, b"", &PERSISTENT).unwrap();
        let holder = format!("{lock}/{}__lock__0000000000", "0".repeat(32));
        transaction.add_create(&holder, b"", &EPHEMERAL).unwrap();
    }
    transaction.commit().await.unwrap();
    for lock in ["/a", "/b"] {
        let holder = console.wait_for_holder(lock).await;
        let (_, result) = console.execute_action(&release_action(&holder)).await;
        assert_eq!(result.outcome, Outcome::Done);
    }

    block_lock(&clients, "/ordinary").await;
    let holder = console.wait_for_holder("/ordinary").await;
    // Forge markers that name this holder, one before and one after its ordinary release. Neither
    // is in the transaction of the deletion, so the console must not take the release for a forced
    // one.
    let marker = json!({"removed": holder.czxid, "action": "release"}).to_string();
    put(&clients[1], "/zooscope/ops/before", marker.as_bytes()).await;
    clients[0].delete(holder.path.as_str(), None).await.unwrap();
    put(&clients[1], "/zooscope/ops/after", marker.as_bytes()).await;

    assert_ne!(
        wait_for_end(&console, "/ordinary").await,
        ContenderEnd::ConsoleAction
    );
}
