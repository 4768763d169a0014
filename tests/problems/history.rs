//! The recorded past, compared with what the clients reported at the time.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use harness::history::{
    LOCK, block_lock, hold_lock, lock_at, sessions, sessions_at, wait_for_gap, wait_for_gap_causes,
    wait_for_recording,
};
use harness::queue_fixture::create_items;
use harness::scale::seeded_zookeeper;
use harness::stream::StreamClient;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender, wait_for_children};
use harness::{Console, Fixture, ObjectState, Peer, TIMEOUT, clock, eventually};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::api::{LockBody, STATUS_HEADER};
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::history::{
    FamilyStatistics, HistoryStep, LockTimeline, NearbyChanges, RecordedPeriod, RecordingGap,
};
use zooscope_protocol::{Content, Lock, RefusalCode, Timestamp, View, ZnodePath};

/// A moment, with the sessions of the lock's clients at that time: first the holder, then the
/// waiters in order.
#[derive(Debug)]
struct Moment {
    at: Timestamp,
    sessions: Vec<String>,
}

/// Lets the first client release the lock and queue again. Returns a random moment after the
/// handover, and after `console` has seen it if one is running.
async fn hand_over(
    console: Option<&Console>,
    kazoo: &Peer,
    observer: &Client,
    clients: &mut VecDeque<(&str, String)>,
) -> Moment {
    let (first, session) = clients.pop_front().unwrap();
    kazoo.release(first).await.unwrap();
    kazoo
        .wait_for_state(clients[0].0, ObjectState::Holding)
        .await;
    kazoo.start_acquiring(first).await;
    clients.push_back((first, session));
    wait_for_children(observer, LOCK, clients.len()).await;

    let expected: Vec<String> = clients.iter().map(|(_, session)| session.clone()).collect();
    if let Some(console) = console {
        console
            .wait_for_lock(LOCK, |lock| sessions(lock) == expected)
            .await;
    }

    // The clock serves as a random number, for a pause between 300 and 800 ms.
    let pause = 300 + clock::now().0.unsigned_abs() % 500;
    tokio::time::sleep(Duration::from_millis(pause)).await;
    let at = clock::now();
    let report = kazoo.report().await;
    assert_eq!(
        report.holders(LOCK),
        expected[..1].iter().cloned().collect()
    );
    assert_eq!(
        report.waiters(LOCK),
        expected[1..].iter().cloned().collect()
    );

    Moment {
        at,
        sessions: expected,
    }
}

/// Waits until the recording on disk reaches `moment`. An idle recorder saves the end of its period
/// only every five seconds, and the API shows the end that is in memory.
async fn wait_until_saved(console: &Console, moment: Timestamp) {
    let file = console.data_dir().join("history/test/000001.db");
    eventually("the moment is saved", TIMEOUT, async || {
        let until = rusqlite::Connection::open(&file).and_then(|database| {
            database.query_row("SELECT until FROM period", [], |row| {
                row.get(0).map(Timestamp)
            })
        });
        match until {
            Ok(until) if until > moment => Ok(()),
            other => Err(other),
        }
    })
    .await;
}

#[tokio::test]
async fn past_matches_clients_even_after_crash() {
    let mut fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    wait_for_recording(&fixture.console).await;

    let names = ["a", "b", "c", "d"];
    let mut clients = VecDeque::new();
    for name in names {
        clients.push_back((
            name,
            kazoo.create_client(name, "Lock", LOCK, json!({})).await,
        ));
    }

    kazoo.queue_up(&observer, LOCK, &names).await;
    eventually("the servers report the clients", TIMEOUT, async || {
        let holder = fixture.console.wait_for_holder(LOCK).await;
        holder.client.ok_or(holder.name)
    })
    .await;

    let mut expected_holders = vec![clients[0].1.clone()];
    let mut moments = Vec::new();
    for _ in 0..10 {
        moments.push(hand_over(Some(&fixture.console), &kazoo, &observer, &mut clients).await);
    }

    for Moment { at, sessions } in &moments {
        assert_eq!(
            sessions_at(&fixture.console, *at).await,
            *sessions,
            "at {at}"
        );
    }

    assert!(
        lock_at(&fixture.console, moments[9].at).await.holders[0]
            .client
            .is_some()
    );

    let timeline: LockTimeline = fixture
        .console
        .get_json(&format!("/clusters/test/history/lock?path={LOCK}"))
        .await;
    let mut holders: Vec<_> = timeline
        .contenders
        .iter()
        .filter(|contender| contender.acquired.is_some())
        .collect();
    holders.sort_by_key(|contender| contender.acquired);

    let holders: Vec<String> = holders
        .iter()
        .map(|holder| holder.session.unwrap().to_string())
        .collect();
    expected_holders.extend(moments.iter().map(|moment| moment.sessions[0].clone()));
    assert_eq!(holders, expected_holders);
    assert_eq!(timeline.durations.acquisitions, 11);

    let held = timeline.durations.held.unwrap();
    assert!((300..10_000).contains(&held.p50_ms), "{held:?}");

    assert_stream_shows_past(&fixture.console, &moments[3]).await;

    wait_until_saved(&fixture.console, moments[9].at).await;
    fixture.console.kill();

    let missed = hand_over(None, &kazoo, &observer, &mut clients).await;
    fixture.console.restart().await;
    fixture.console.wait_until_live(TIMEOUT).await;

    let period = wait_for_recording(&fixture.console).await;
    let covers = |gap: &RecordingGap| gap.since <= missed.at && gap.until > Some(missed.at);
    assert!(period.gaps.iter().any(covers), "{period:?}");

    let last_known = &moments[9].sessions;
    assert_eq!(
        sessions_at(&fixture.console, missed.at).await,
        *last_known,
        "the last known state"
    );

    for (at, is_in_gap) in [(missed.at, true), (moments[9].at, false)] {
        let url = format!("/clusters/test/problems?at={at}");
        let problems: serde_json::Value = fixture.console.get_json(&url).await;
        assert_eq!(problems["incomplete"], is_in_gap, "{problems}");
    }

    moments.push(hand_over(Some(&fixture.console), &kazoo, &observer, &mut clients).await);
    for Moment { at, sessions } in &moments {
        assert_eq!(
            sessions_at(&fixture.console, *at).await,
            *sessions,
            "at {at}, after the crash"
        );
    }
}

async fn assert_stream_shows_past(console: &Console, moment: &Moment) {
    let mut stream = StreamClient::open(console).await;
    let view = View::Lock {
        path: ZnodePath::parse(LOCK).unwrap(),
    };
    let id = stream.subscribe_at(view, Some(moment.at)).await;

    let shows_holder = |content: &Content| match content {
        Content::Lock(detail) => {
            detail.holders[0].session.unwrap().to_string() == moment.sessions[0]
        }
        _ => false,
    };

    stream
        .wait_for(id, "the holder at that time", shows_holder)
        .await;
}

#[tokio::test]
async fn hidden_lock_has_no_past() {
    const RULES: &str = "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n";

    let fixture = Fixture::start_with_rules(RULES).await;
    let kazoo = fixture.kazoo().await;
    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    for (name, path) in [("a", "/hidden/lock"), ("b", "/open/lock")] {
        kazoo.hold_lock(name, path).await;
    }

    let timeline = "/clusters/test/history/lock?path=/hidden/lock";
    for url in [timeline, "/clusters/test/history/lock?path=/open/lock"] {
        bob.wait_for_json::<LockTimeline>(url, |_| true).await;
    }

    tokio::time::sleep(Duration::from_millis(300)).await;
    let at = clock::now();
    let step = format!("/clusters/test/history/step?to=next&at={at}");
    kazoo.release("a").await.unwrap();
    bob.wait_for_json(&step, |next: &HistoryStep| next.at.is_some())
        .await;
    assert_eq!(
        vic.get_json::<HistoryStep>(&step).await.at,
        None,
        "nothing else has changed"
    );

    for view in [
        "locks",
        "queues",
        "sessions",
        "waits",
        "findings",
        "deadlocks",
    ] {
        let url = format!("/clusters/test/{view}?at={at}");
        let restricted = vic.get(&url).await;
        let all = bob.get(&url).await;
        assert_eq!(
            (restricted.status, all.status),
            (200, 200),
            "{view}: {}",
            restricted.text
        );
        assert!(
            !restricted.text.contains("hidden"),
            "{view}: {}",
            restricted.text
        );

        assert_eq!(
            all.text.contains("hidden"),
            ["locks", "sessions"].contains(&view),
            "{view}: {}",
            all.text
        );
    }

    let changes = format!("/clusters/test/history/changes?at={at}");
    let all: NearbyChanges = bob.get_json(&changes).await;
    assert_eq!(all.after[0].lock.as_str(), "/hidden/lock");
    assert!(all.after[0].note.to_string().starts_with("a "), "{all:?}");
    for url in [changes.as_str(), "/clusters/test/events"] {
        assert!(!vic.get(url).await.text.contains("hidden"), "{url}");
    }

    let client = fixture.client().await;
    for queue in ["/hidden/queue", "/open/queue"] {
        create_items(&client, queue, "job", 3).await;
    }
    let chart = |queue: &str| format!("/clusters/test/history/queue?path={queue}");
    let has_items = |history: &QueueHistory| history.depth.contains(&Some(3.0));
    bob.wait_for_json(&chart("/hidden/queue"), has_items).await;
    vic.wait_for_json(&chart("/open/queue"), has_items).await;

    let hidden: QueueHistory = vic.get_json(&chart("/hidden/queue")).await;
    assert!(hidden.depth.iter().all(Option::is_none), "{hidden:?}");

    let lock = format!("/clusters/test/locks/at?path=/hidden/lock&at={at}");
    for url in [timeline, lock.as_str()] {
        assert_eq!(
            vic.get(url).await.error_response().code,
            RefusalCode::NoLock,
            "{url}"
        );
    }

    assert_eq!(bob.get(&lock).await.status, 200);
}

#[tokio::test]
async fn recording_is_thinned_out_when_it_is_too_large() {
    // The long names are a heavy load for the server, and on a busy machine it may not answer for
    // seconds.
    let options = zookeeper::Options {
        heap_mib: 512,
        ..zookeeper::long_session_options()
    };
    let zookeeper = zookeeper::start(options).await;
    let client = seeded_zookeeper::client(&zookeeper.connect()).await;
    hold_lock(&client).await;
    let mut console = Console::start_with_config(&zookeeper.connect(), "[history]\n").await;
    let since = wait_for_recording(&console).await.since;

    let short = format!("/short/{}", kazoo_contender(0));
    zookeeper::put(&client, "/short", b"").await;
    client.create(&short, b"", &EPHEMERAL).await.unwrap();
    console
        .wait_for_lock("/short", |lock| !lock.is_free())
        .await;
    client.delete(&short, None).await.unwrap();
    console.wait_for_lock("/short", Lock::is_free).await;

    // Reading the counts makes the console save them. Otherwise the kill below could lose the
    // counts of the last ten seconds.
    let family_url = "/clusters/test/history/family?path=/short";
    let has_hold = |family: &FamilyStatistics| family.acquisitions == 1 && family.held.is_some();
    console.wait_for_json(family_url, has_hold).await;

    // Make the recording grow quickly. It stores the names of ephemeral znodes, and long random
    // names do not compress.
    let noisy = seeded_zookeeper::client(&zookeeper.connect()).await;
    zookeeper::put(&noisy, "/noisy", b"").await;
    let random = RandomState::new();
    for number in 0..700 {
        let part = |index| format!("{:016x}", random.hash_one((number, index)));
        let name: String = (0..500).map(part).collect();
        noisy
            .create(&format!("/noisy/{name}"), b"", &EPHEMERAL)
            .await
            .unwrap();
    }
    let period = async |console: &Console| -> RecordedPeriod {
        console.get_json("/clusters/test/history").await
    };
    eventually("the recording is large", 4 * TIMEOUT, async || {
        let file = console.data_dir().join("history/test/000001.db");
        let bytes = file.metadata().unwrap().len();
        if bytes > 2 * 1024 * 1024 {
            Ok(())
        } else {
            Err(bytes)
        }
    })
    .await;

    let at = clock::now();
    let short = format!("/clusters/test/locks/at?path=/short&at={at}");
    console.wait_for_json::<LockBody>(&short, |_| true).await;
    let free = console.get(&short).await;
    assert!(free.json::<LockBody>().lock.is_free());
    assert_eq!(free.headers[STATUS_HEADER], "past");
    assert_eq!(period(&console).await.thinned, []);

    drop(noisy);
    wait_for_children(&client, "/noisy", 0).await;
    console.write_config("[history]\nmax_mib = 2\n");
    console.restart().await;
    let thinned = eventually("the recording is thinned out", TIMEOUT, async || {
        let period = period(&console).await;
        let fits = !period.thinned.is_empty() && period.bytes < 2 * 1024 * 1024;
        if fits { Ok(period) } else { Err(period) }
    })
    .await;
    assert!(thinned.since == since && thinned.full_since > Some(at));

    assert_eq!(
        sessions_at(&console, at).await,
        [zookeeper::session_id(&client)]
    );
    let unknown = console.get(&short).await;
    assert_eq!(unknown.headers[STATUS_HEADER], "thinned");
    assert_eq!(unknown.error_response().code, RefusalCode::BeforeHistory);

    let family: FamilyStatistics = console.get_json(family_url).await;
    assert!(has_hold(&family), "{family:?}");
}

#[tokio::test]
async fn step_back_reaches_holder_from_before_the_recording() {
    let zookeeper = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    let holder = hold_lock(&client).await;
    let console = Console::start_live(&zookeeper.connect()).await;
    let start = wait_for_recording(&console).await.since.unwrap();
    client.delete(&holder, None).await.unwrap();

    let step = async |to: &str, at: Timestamp| {
        console
            .get_json::<HistoryStep>(&format!("/clusters/test/history/step?to={to}&at={at}"))
            .await
            .at
    };

    let release = eventually("the release is recorded", TIMEOUT, async || {
        step("next", start).await.ok_or(())
    });
    assert_eq!(step("previous", release.await).await, Some(start));
    assert_eq!(
        sessions_at(&console, start).await,
        [zookeeper::session_id(&client)]
    );

    let session = format!(
        "/clusters/test/sessions/at?session={}&at={start}",
        zookeeper::session_id(&client)
    );
    assert!(console.get(&session).await.text.contains(&holder));
    assert_eq!(step("previous", start).await, None);
}

#[tokio::test]
async fn full_disk_and_damaged_file_leave_console_live() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &mut fixture.console;
    wait_for_recording(console).await;
    console.limit_file_size(Some(1));
    hold_lock(&client).await;
    console.wait_for_holder(LOCK).await;
    wait_for_gap(console, "could not be written").await;
    console.limit_file_size(None);
    wait_for_recording(console).await;

    assert_eq!(
        sessions_at(console, clock::now()).await,
        [zookeeper::session_id(&client)]
    );

    console.kill();
    // After the failed write, the recording has continued in this second file.
    let file = console.data_dir().join("history/test/000002.db");
    std::fs::write(&file, [7; 10_000]).unwrap();
    std::fs::remove_file(file.with_extension("db-wal")).unwrap();
    console.restart().await;
    console.wait_for_holder(LOCK).await;
    wait_for_gap(console, "damaged").await;
    wait_for_recording(console).await;

    assert_eq!(
        sessions_at(console, clock::now()).await,
        [zookeeper::session_id(&client)]
    );
}

#[tokio::test]
async fn hold_outlasts_a_change_and_a_restart_after_the_range() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &mut fixture.console;
    wait_for_recording(console).await;
    let holder = hold_lock(&client).await;

    let url = format!("/clusters/test/history/lock?path={LOCK}");
    let is_recorded = |timeline: &LockTimeline| timeline.contenders.len() == 1;
    console.wait_for_json(&url, is_recorded).await;
    let range = format!("{url}&to={}", clock::now());

    client.set_data(&holder, b"renamed", None).await.unwrap();
    let is_renamed = |lock: &Lock| lock.holders[0].version == 1;
    console.wait_for_lock(LOCK, is_renamed).await;
    console.stop().await;
    console.restart().await;
    wait_for_gap_causes(console).await;

    let timeline: LockTimeline = console.get_json(&range).await;
    let [hold] = timeline.contenders.as_slice() else {
        panic!("{timeline:?}");
    };
    assert_eq!((hold.ended, hold.ended_between), (None, None));

    let released_at = clock::now();
    client.delete(&holder, None).await.unwrap();
    let has_ended = |timeline: &LockTimeline| timeline.contenders[0].ended >= Some(released_at);
    let timeline = console.wait_for_json(&range, has_ended).await;
    assert_eq!(timeline.contenders[0].ended_between, None);
}

#[tokio::test]
async fn changes_in_a_short_pause_have_no_exact_time() {
    /// The length of the pause. It is long enough to cause a gap, and shorter than the session
    /// timeout.
    const PAUSE: Duration = Duration::from_millis(5_500);

    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, LOCK).await;

    let url = format!("/clusters/test/history/lock?path={LOCK}");
    console
        .wait_for_json(&url, |timeline: &LockTimeline| {
            timeline.contenders.len() == 2
        })
        .await;

    console.signal("-STOP");
    tokio::time::sleep(PAUSE).await;
    let deleted_at = clock::now();
    for (number, client) in clients.iter().enumerate() {
        let znode = format!("{LOCK}/{}", kazoo_contender(number));
        client.delete(&znode, None).await.unwrap();
    }
    console.signal("-CONT");

    let have_ended =
        |timeline: &LockTimeline| timeline.contenders.iter().all(|row| row.ended.is_some());
    let timeline = console.wait_for_json(&url, have_ended).await;
    assert_eq!(timeline.contenders.len(), 2);
    for contender in &timeline.contenders {
        let bounds = contender.ended_between.expect("it ended in a gap");
        assert!(
            bounds.after < deleted_at && Some(deleted_at) <= bounds.before,
            "{timeline:?}"
        );
    }
}
