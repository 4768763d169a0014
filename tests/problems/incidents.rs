//! Incidents, their alerts, and the contention map.

use std::time::Duration;

use harness::alert_receiver::AlertReceiver;
use harness::console::{run_command, run_with_config};
use harness::lock_fixture::release_action;
use harness::service::unused_port;
use harness::zookeeper::{self, options};
use harness::{ApiClient, Fixture, Peer, TIMEOUT, eventually, write_private_file};
use reqwest::header::ACCEPT;
use ring::hmac;
use serde_json::{Value, json};
use zooscope_protocol::action::SessionTarget;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::history::problem::{DISMISSED, ProblemDetail, ProblemList, ProblemState};
use zooscope_protocol::history::{ContentionMap, Incident, IncidentPage};
use zooscope_protocol::{Action, Event, EventKind, FindingCode, Member, RefusalCode, Severity};

/// With these thresholds, a wait becomes a warning after one second.
const THRESHOLDS: &str = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n";
/// How long to wait for an incident. It opens ten seconds after its finding appears, and closes ten
/// seconds after the finding ends. That delay starts again if the mirror falls behind.
pub(crate) const INCIDENT_TIMEOUT: Duration = Duration::from_secs(40);
const ALERT_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts a holder and a waiter of a lock, named `PATH#holder` and `PATH#waiter`. Returns the
/// session of the waiter.
async fn block_lock(kazoo: &Peer, path: &str) -> String {
    let holder = format!("{path}#holder");
    let waiter = format!("{path}#waiter");
    kazoo.hold_lock(&holder, path).await;
    let session = kazoo.create_client(&waiter, "Lock", path, json!({})).await;
    kazoo.start_acquiring(&waiter).await;
    session
}

#[tokio::test]
async fn long_wait_is_alerted_once_and_resolved() {
    let port = unused_port();
    let folder = tempfile::tempdir().unwrap();
    let secret = "a shared secret";
    let secret_file = write_private_file(folder.path(), "secret", secret);
    let alert = format!(
        "[[alert]]\nurl = 'http://127.0.0.1:{port}/hook'\nsecret_file = '{}'\n\
         [[link]]\nname = 'Logs'\nurl = 'https://logs.example/{{session}}'\n",
        secret_file.display()
    );
    let mut fixture = Fixture::start_with(options(), &format!("{THRESHOLDS}{alert}")).await;
    let kazoo = fixture.kazoo().await;
    let waiter = block_lock(&kazoo, "/locks/pay").await;
    let console = &fixture.console;

    let incident = eventually("an incident opens", INCIDENT_TIMEOUT, async || {
        let page: IncidentPage = console
            .get_json("/clusters/test/incidents?open=true&path=/locks")
            .await;
        page.items.into_iter().next().ok_or(page.open)
    })
    .await;

    assert_eq!(
        (incident.finding.code(), incident.finding.severity),
        (FindingCode::HeldLongOrElection, Severity::Warn)
    );
    assert!(
        incident
            .sessions
            .iter()
            .any(|session| session.to_string() == waiter),
        "{incident:?}"
    );

    // The lock has never changed hands, so its waiter may be a standby.
    let has_wait = |map: &ContentionMap| {
        let mut rows = map.possible_elections.iter();
        rows.any(|row| row.name == "/locks/pay" && row.blocked_ms >= 5_000)
    };
    let map = console
        .wait_for_json("/clusters/test/history/contention", has_wait)
        .await;
    assert_eq!(map.total.iter().sum::<u64>(), 0);

    // The receiver has been down until now. The alert must survive a crash.
    console.wait_for_log("cannot deliver an alert", 1).await;

    // Incidents are saved once a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    fixture.console.restart().await;

    let console = &fixture.console;
    let receiver = AlertReceiver::start(port).await;
    let opened = receiver.wait_for_messages(1, ALERT_TIMEOUT).await.remove(0);
    assert_eq!(
        (&opened["event"], &opened["about"]),
        (&json!("opened"), &json!({"lock": "/locks/pay"}))
    );

    let link = console.url(&format!("/c/test/incident?id={}", incident.id));
    assert_eq!(opened["url"], link);
    let code: FindingCode = opened["type"].as_str().unwrap().parse().unwrap();
    assert_eq!(opened["explanation"], json!(code.explanation()));
    assert_eq!(opened["clients"][0]["name"], "/locks/pay#holder");

    let (headers, body) = receiver.0.lock()[0].clone();
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()),
        body.as_bytes(),
    );
    assert_eq!(
        headers["x-zooscope-signature"],
        format!("sha256={}", hex::encode(tag)).as_str()
    );

    console.wait_until_live(TIMEOUT).await;
    let holder = console.wait_for_holder("/locks/pay").await;
    assert_links_to_session(&opened, &holder);
    console.execute_action(&release_action(&holder)).await;

    // The note about the released holder would open a separate incident.
    let note = json!({"path": "/locks/pay"});
    let dismissed = console.post("/clusters/test/problems/dismiss", &note).await;
    assert_eq!(dismissed.status, 204);

    let resolved = receiver.wait_for_messages(2, INCIDENT_TIMEOUT).await;
    assert_eq!(
        resolved.len(),
        2,
        "the restart causes no alert: {resolved:?}"
    );
    assert_eq!(
        (&resolved[1]["event"], &resolved[1]["incident"]),
        (&json!("resolved"), &opened["incident"])
    );

    assert_ended_by_release(console, &incident).await;
}

fn assert_links_to_session(alert: &Value, holder: &Member) {
    let url = format!("https://logs.example/0x{:x}", holder.session.unwrap().0);
    let link = json!({"name": "Logs", "client": null, "url": url});
    assert_eq!(alert["links"], json!([link]));
}

async fn assert_ended_by_release(console: &ApiClient, incident: &Incident) {
    let url = format!("/clusters/test/incidents/{}", incident.id);
    let ended: Incident = console.get_json(&url).await;
    assert!(
        ended.until > Some(ended.since) && ended.since == incident.since,
        "{ended:?}"
    );

    // The list of earlier incidents and the incident's own page show the same duration.
    let url = format!("/clusters/test/problems/at?key=incident:{}", incident.id);
    let page: ProblemDetail = console.get_json(&url).await;
    let duration = ended.duration.unwrap();
    assert_eq!(Some(duration), page.problem.duration());
    assert!(duration.since < ended.since, "{ended:?}");

    let notes: Vec<String> = ended
        .actions
        .iter()
        .filter_map(|action| action.note.as_ref().map(ToString::to_string))
        .collect();
    assert_eq!(
        notes[0],
        format!(
            "Force-released by {}: requested by a test",
            harness::account()
        )
    );

    let problems: ProblemList = console.get_json("/clusters/test/problems").await;
    let problem = &problems.items[0];
    assert_eq!(
        (problems.open, problems.total, problem.state, problem.count),
        (0, 1, ProblemState::Resolved, 1)
    );
    assert!(
        problem
            .sentence
            .starts_with("/locks/pay#holder on 127.0.0.1 held /locks/pay for ")
            && problem.sentence.ends_with(&format!(
                "blocked 1 client. {} released it.",
                harness::account()
            )),
        "{problem:?}"
    );

    for url in [
        url.as_str(),
        "/clusters/test/problems/at?key=lock:/locks/pay",
    ] {
        let request = console.request("GET", url).header(ACCEPT, "text/markdown");
        let report = console.send(request).await;
        assert_eq!(report.media_type, "text/markdown");

        for part in [
            "# Stuck lock or election: /locks/pay",
            "- Duration: ",
            "- Severity: warning, resolved",
            &format!("/c/test/incident?id={}>", incident.id),
            r"/locks/pay\#holder on ",
            r"- Waited: /locks/pay\#waiter",
            notes[0].as_str(),
        ] {
            assert!(report.text.contains(part), "{part}: {}", report.text);
        }
    }
}

#[tokio::test]
async fn rollback_stays_open_until_an_operator_dismisses_it() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let config =
        format!("[[alert]]\nurl = 'http://127.0.0.1:{port}'\ntypes = ['zxid_went_back']\n");
    let mut fixture = Fixture::start_with_rules(&config).await;

    // These writes raise the zxid, so that the server is clearly behind once it has lost its files.
    let client = fixture.client().await;
    for _ in 0..=20 {
        zookeeper::put(&client, "/lost", b"").await;
    }
    let ann = fixture.console.sign_in("ann").await;
    ann.wait_for_version("/lost", 20).await;
    fixture.zookeeper.kill9();
    std::fs::remove_dir_all(fixture.zookeeper.directory().join("data/version-2")).unwrap();
    fixture.zookeeper.restart().await.unwrap();

    let opened = receiver.wait_for_messages(1, INCIDENT_TIMEOUT * 2).await;
    fixture.console.stop().await;
    fixture.console.restart().await;

    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    let problems = "/clusters/test/problems?code=zxid_went_back";
    let is_open = |list: &ProblemList| list.items[0].state == ProblemState::Open;
    assert!(ann.wait_for_json(problems, is_open).await.items[0].can_dismiss);

    let url = format!("/clusters/test/incidents/{}/dismiss", opened[0]["incident"]);
    assert_eq!(vic.post(&url, &json!({})).await.status, 403);
    let dismissed: Incident = ann.post(&url, &json!({})).await.json();
    assert!(dismissed.until.is_some());
    assert_eq!(ann.post(&url, &json!({})).await.status, 400);

    let ending = receiver.wait_for_messages(2, ALERT_TIMEOUT).await.remove(1);
    assert_eq!(
        (&ending["event"], &ending["sentence"]),
        (&json!("dismissed"), &json!(DISMISSED))
    );
    let list: ProblemList = ann.get_json(problems).await;
    assert_eq!(list.items[0].state, ProblemState::Dismissed);

    let audit: Value = bob.get_json("/audit?kind=mute&outcome=done").await;
    assert_eq!(audit["items"][0]["who"], "ann", "{audit}");
    assert!(audit.to_string().contains("dismiss incident"), "{audit}");
}

#[tokio::test]
async fn mute_lets_a_worse_problem_page_and_survives_a_crash() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let config = format!("{THRESHOLDS}[[alert]]\nurl = 'http://127.0.0.1:{port}'\n");
    let mut fixture = Fixture::start_with(options(), &config).await;
    let kazoo = fixture.kazoo().await;
    let console = &mut fixture.console;

    for name in ["ann", "bob"] {
        kazoo.connect_client(name).await;
        for lock in ["/a", "/b"] {
            let object = format!("{name}{lock}");
            kazoo.create(name, &object, "Lock", lock, json!({})).await;
        }
    }
    kazoo.hold("ann/a").await;
    kazoo.hold("bob/b").await;
    kazoo.start_acquiring("bob/a").await;

    let opened = receiver.wait_for_messages(1, INCIDENT_TIMEOUT).await;
    let url = format!("/clusters/test/incidents/{}", opened[0]["incident"]);
    let refused = console.post(&format!("{url}/dismiss"), &json!({})).await;
    assert_eq!(refused.status, 400, "the console still sees the fault");
    let muted = console
        .post(&format!("{url}/mute"), &json!({"minutes": 60}))
        .await;
    let name = muted.json::<Incident>().finding.name();

    kazoo.start_acquiring("ann/b").await;
    let page = receiver.wait_for_messages(2, ALERT_TIMEOUT).await.remove(1);
    assert_eq!(
        (&page["event"], &page["type"]),
        (&json!("escalated"), &json!("deadlock"))
    );

    assert_eq!(console.get_json::<Incident>(&url).await.muted_until, None);
    let settings: Value = console.get_json("/clusters/test/settings").await;
    assert_eq!(settings["mutes"][0]["incident"]["name"], name, "{settings}");

    // A mute is saved before it is confirmed.
    let mute = format!("{url}/mute");
    let muted: Incident = console.post(&mute, &json!({"minutes": 90})).await.json();
    console.crash().await;
    let restored: Incident = console.get_json(&url).await;
    assert!(muted.muted_until.is_some());
    assert_eq!(restored.muted_until, muted.muted_until);
}

#[tokio::test]
async fn rules_hide_incidents_and_guard_mutes() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let config = format!(
        "{THRESHOLDS}[[policy]]\npath = '/hidden/**'\ndeny = {{ viewer = ['view'] }}\n[[metric]]\npath = '/**'\n\
         [[alert]]\nurl = 'http://127.0.0.1:{port}'\n"
    );
    let fixture = Fixture::start_with_rules(&config).await;
    let kazoo = fixture.kazoo().await;
    let locks = ["/hidden/lock", "/open/lock"];
    for lock in locks {
        block_lock(&kazoo, lock).await;
    }

    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    let incidents = async |user: &ApiClient| {
        user.get_json::<IncidentPage>("/clusters/test/incidents")
            .await
    };

    let all = eventually("both incidents open", INCIDENT_TIMEOUT, async || {
        let page = incidents(&bob).await;
        if page.open == 2 {
            Ok(page.items)
        } else {
            Err(page)
        }
    })
    .await;

    let visible = incidents(&vic).await;
    assert_eq!((visible.open, visible.items.len()), (1, 1));
    assert_eq!(visible.items[0].finding.about.to_string(), "/open/lock");

    let hidden = all
        .iter()
        .find(|incident| incident.id != visible.items[0].id)
        .unwrap();
    assert_eq!(
        vic.get(&format!("/clusters/test/incidents/{}", hidden.id))
            .await
            .status,
        404
    );

    assert_problems_omit_hidden_lock(&vic, &bob).await;
    assert_contention_omits_hidden_lock(&vic, &bob).await;
    assert_metrics_omit_hidden_lock(&vic, &bob).await;

    receiver.wait_for_messages(1, ALERT_TIMEOUT).await;
    let url = format!("/clusters/test/incidents/{}/mute", visible.items[0].id);
    assert_eq!(
        vic.post(&url, &json!({"minutes": 5}))
            .await
            .error_response()
            .code,
        RefusalCode::Forbidden
    );
    assert_eq!(
        ann.post(&url, &json!({"minutes": 10_081}))
            .await
            .error_response()
            .code,
        RefusalCode::BadRequest
    );

    let muted: Incident = ann.post(&url, &json!({"minutes": 5})).await.json();
    assert!(
        muted.muted_until.is_some() && muted.actions.len() == 1,
        "{muted:?}"
    );

    let audit: Value = bob
        .get_json("/audit?kind=mute&path=/open/lock&outcome=done")
        .await;
    assert_eq!(audit["items"][0]["who"], "ann", "{audit}");

    let messages = receiver.messages();
    let scopes: Vec<&Value> = messages
        .iter()
        .map(|message| &message["about"]["lock"])
        .collect();
    assert_eq!(scopes, [&json!("/open/lock")]);
}

async fn assert_problems_omit_hidden_lock(vic: &ApiClient, bob: &ApiClient) {
    for (user, open, status) in [(vic, 1, 404), (bob, 2, 200)] {
        let problems: ProblemList = user.get_json("/clusters/test/problems?q=OPEN").await;
        assert_eq!((problems.open, problems.total), (open, 1));

        let hidden = user
            .get("/clusters/test/problems/at?key=lock:/hidden/lock")
            .await;
        assert_eq!(hidden.status, status);
    }
}

async fn assert_contention_omits_hidden_lock(vic: &ApiClient, bob: &ApiClient) {
    let contention = async |user: &ApiClient| {
        user.get_json::<ContentionMap>("/clusters/test/history/contention")
            .await
    };

    eventually(
        "both waits are in the contention map",
        TIMEOUT,
        async || {
            let map = contention(bob).await;
            if map.possible_elections.len() == 2 {
                Ok(())
            } else {
                Err(map.possible_elections)
            }
        },
    )
    .await;

    let rows = contention(vic).await.possible_elections;
    assert_eq!((rows.len(), rows[0].name.as_str()), (1, "/open/lock"));
}

async fn assert_metrics_omit_hidden_lock(vic: &ApiClient, bob: &ApiClient) {
    let mut znode_counts = Vec::new();
    for (user, expected) in [(vic, false), (bob, true)] {
        let metrics = user.metrics().await;
        assert!(metrics.contains("path=\"/open/lock\""), "{metrics}");
        assert_eq!(metrics.contains("hidden"), expected, "{metrics}");

        let left_out = 1 + u8::from(expected);
        let left_out = format!("zooscope_locks_left_out{{cluster=\"test\"}} {left_out}");
        assert!(metrics.contains(&left_out), "{metrics}");

        let count = metrics
            .lines()
            .find(|line| line.starts_with("zooscope_znodes{"));
        znode_counts.push(count.unwrap().to_owned());
    }
    assert_ne!(znode_counts[0], znode_counts[1]);
}

fn hide_rule(path: &str) -> String {
    format!("[[policy]]\npath = '{path}/**'\ndeny = {{ viewer = ['view'] }}\n")
}

async fn wait_for_open_incidents(console: &ApiClient, count: u32) {
    eventually(
        &format!("{count} incidents are open"),
        INCIDENT_TIMEOUT,
        async || {
            let page: IncidentPage = console.get_json("/clusters/test/incidents").await;
            if page.open == count {
                Ok(())
            } else {
                Err(page)
            }
        },
    )
    .await;
}

#[tokio::test]
async fn waiting_alerts_follow_new_rules() {
    let port = unused_port();
    let config = format!("{THRESHOLDS}[[alert]]\nurl = 'http://127.0.0.1:{port}'\n");
    let fixture = Fixture::start_with(options(), &config).await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    let locks = ["/hidden/lock", "/masked/lock"];
    for lock in locks {
        block_lock(&kazoo, lock).await;
    }

    // Both alerts wait, because the receiver is down.
    wait_for_open_incidents(console, 2).await;
    console.wait_for_log("cannot deliver an alert", 1).await;
    let mask = "[[mask]]\npath = '/masked/**'\nunless = 'operator'\n";
    console.add_rules(&(hide_rule("/hidden") + mask)).await;

    let receiver = AlertReceiver::start(port).await;
    let opened = receiver.wait_for_messages(1, ALERT_TIMEOUT).await.remove(0);
    assert_eq!(opened["about"], json!({"lock": "/masked/lock"}));
    let sentence = opened["sentence"].as_str().unwrap();
    assert!(sentence.contains("(masked) "), "{opened}");
    assert!(!opened.to_string().contains("#waiter"), "{opened}");

    // First end the incident that the receiver was never told about. If an alert were wrongly sent
    // for it, that alert would arrive first.
    console.add_rules(&hide_rule("/masked")).await;
    kazoo.release("/hidden/lock#holder").await.unwrap();
    wait_for_open_incidents(console, 1).await;
    kazoo.release("/masked/lock#holder").await.unwrap();

    let messages = receiver.wait_for_messages(2, INCIDENT_TIMEOUT).await;
    let resolved = &messages[1];
    assert_eq!(
        (
            &resolved["event"],
            &resolved["incident"],
            &resolved["about"]
        ),
        (&json!("resolved"), &opened["incident"], &Value::Null)
    );
    assert!(!resolved.to_string().contains("masked"), "{resolved}");
}

#[tokio::test]
async fn eviction_is_shown_only_at_its_locks() {
    let fixture = Fixture::start_with_rules(&format!("{THRESHOLDS}{}", hide_rule("/hidden"))).await;
    let kazoo = fixture.kazoo().await;
    for lock in ["/hidden/lock", "/open/lock"] {
        block_lock(&kazoo, lock).await;
    }

    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    wait_for_open_incidents(&bob, 2).await;
    let holder = bob.wait_for_holder("/hidden/lock").await;
    let session = holder.session.unwrap();
    bob.execute_action(&Action::Evict(SessionTarget { session }))
        .await;

    let action_paths = |events: &[Event]| -> Vec<_> {
        let actions = events
            .iter()
            .filter(|event| event.kind == EventKind::Action);
        actions.map(|event| event.path.clone()).collect()
    };

    // The action appears among the events only after the mirror has seen its deletion, so wait for
    // it.
    let events_url = "/clusters/test/events?limit=1000";
    let has_action = |page: &JournalPage| !action_paths(&page.events).is_empty();
    bob.wait_for_json(events_url, has_action).await;

    for (user, expected) in [(&vic, vec![]), (&bob, vec![Some(holder.path)])] {
        let journal: JournalPage = user.get_json(events_url).await;
        assert_eq!(action_paths(&journal.events), expected);

        let incidents: IncidentPage = user.get_json("/clusters/test/incidents").await;
        let actions: Vec<Event> = incidents
            .items
            .into_iter()
            .flat_map(|incident| incident.actions)
            .collect();
        assert_eq!(action_paths(&actions), expected);
    }
}

#[tokio::test]
async fn test_alert_reports_whether_it_arrives() {
    let port = unused_port();
    let config = format!("[[alert]]\nurl = 'http://127.0.0.1:{port}/canary'\nformat = 'slack'\n");
    let (code, output) = run_with_config("test-alert", &config).await;
    assert!(
        code == Some(1) && output.contains("127.0.0.1") && !output.contains("canary"),
        "{output}"
    );

    let receiver = AlertReceiver::start(port).await;
    let (code, output) = run_with_config("test-alert", &config).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        receiver.messages()[0]["text"]
            .as_str()
            .unwrap()
            .contains("This is a test")
    );

    assert_eq!(
        run_with_config("test-alert", "read_only = true").await.0,
        Some(2),
        "there is no receiver"
    );
}

#[tokio::test]
async fn removal_of_a_cluster_ends_its_alerts() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let tables = format!(
        "{THRESHOLDS}[[alert]]\nurl = 'http://127.0.0.1:{port}/hook'\npath = '/locks/**'\n"
    );
    let fixture = Fixture::start_with_rules(&tables).await;
    let kazoo = fixture.kazoo().await;
    block_lock(&kazoo, "/locks/pay").await;
    receiver.wait_for_messages(1, INCIDENT_TIMEOUT).await;

    let console = &fixture.console;
    console.reload_config(
        &console
            .read_config()
            .replace("name = 'test'", "name = 'other'"),
    );

    let messages = receiver.wait_for_messages(2, ALERT_TIMEOUT).await;
    assert_eq!(messages[1]["event"], "unwatched");
    assert_eq!(messages[1]["url"], messages[0]["url"]);
}

#[tokio::test]
async fn command_line_sets_and_lifts_a_mute() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    block_lock(&kazoo, "/locks/pay").await;
    wait_for_open_incidents(&fixture.console, 1).await;

    let url = fixture.console.url("");
    let run = async |line: &str| {
        let words: Vec<&str> = line.split(' ').chain(["--url", &url]).collect();
        run_command(&words).await
    };

    for (line, code, text, is_muted) in [
        ("mute /locks/other", 1, "lock:/locks/pay", false),
        ("mute /locks/pay --for 0m", 2, "1m to 7d", false),
        ("mute /locks/pay/ --for 2h", 0, "Muted until", true),
        ("unmute 1", 0, "Unmuted", false),
    ] {
        let (status, output) = run(line).await;
        assert!(
            status == Some(code) && output.contains(text),
            "{line}: {output}"
        );

        let (_, problems) = run("problems").await;
        assert_eq!(
            problems.contains("Muted until"),
            is_muted,
            "{line}: {problems}"
        );
    }
}
