//! Problems in the stream, their blockers, and their reports.

use harness::console::run_command;
use harness::history::block_lock;
use harness::lock_fixture::release_action;
use harness::stream::StreamClient;
use harness::zookeeper::{options, wait_for_children};
use harness::{ApiClient, Fixture, ObjectState, Peer, TIMEOUT, eventually};
use regex::Regex;
use reqwest::header::ACCEPT;
use serde_json::json;
use zookeeper_client::{Acl, AuthId, Permission};
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::action::audit::AuditPage;
use zooscope_protocol::cluster::ensemble::EnsembleHealth;
use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::history::problem::{
    ProblemDetail, ProblemKey, ProblemList, ProblemRow, ProblemState,
};
use zooscope_protocol::stream::view::ProblemFilter;
use zooscope_protocol::text::duration::format_duration;
use zooscope_protocol::{Action, Content, FindingCode, Lock, Timestamp, View};

use crate::incidents::INCIDENT_TIMEOUT;

/// With these thresholds, a hold or a wait becomes a warning after two seconds.
const THRESHOLDS: &str = "[thresholds]\nheld_s = [1, 2, 3600]\nwaiting_s = [1, 2, 3600]\n";

fn open_problems() -> View {
    View::Problems(ProblemFilter {
        open: Some(true),
        ..ProblemFilter::first(50)
    })
}

fn list_where(check: impl Fn(&ProblemList) -> bool) -> impl Fn(&Content) -> bool {
    move |content| matches!(content, Content::Problems(list) if check(list))
}

#[tokio::test]
async fn stream_follows_problems_through_an_outage() {
    let (fixture, proxy) = Fixture::start_behind_proxy(THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let mut stream = StreamClient::open(&fixture.console).await;
    let list = stream.subscribe(open_problems()).await;
    let ensemble = stream.subscribe(View::Ensemble).await;
    let key = ProblemKey("lock:/locks/pay".to_owned());
    let row = stream.load(View::Problem { key: key.clone() }).await;
    assert_eq!(stream.content(row), Some(&Content::Problem(None)));

    let is_clear = list_where(|list| list.open == 0 && !list.incomplete);
    stream
        .wait_for(list, "there is no problem", &is_clear)
        .await;

    kazoo
        .queue_for_lock(&observer, "/locks/pay", &["ann", "bob"])
        .await;
    let has_lock = list_where(|list| list.items.iter().any(|row| row.key == key));
    stream
        .wait_for(list, "the lock is a problem", &has_lock)
        .await;
    let names_holder = |content: &Content| matches!(content, Content::Problem(Some(row)) if row.clients[0].label() == "ann");
    stream
        .wait_for(row, "the row names the holder", names_holder)
        .await;
    let stuck_at = harness::clock::now();

    proxy.cut();
    let is_down = list_where(|list| {
        let worst = list.items.first().map(|row| row.finding.code());
        list.incomplete && worst == Some(FindingCode::EnsembleDown)
    });
    stream
        .wait_for(list, "the outage is the worst problem", is_down)
        .await;
    let shows_outage = |content: &Content| matches!(content, Content::Ensemble(ensemble) if ensemble.health == EnsembleHealth::Down);
    stream
        .wait_for(ensemble, "the ensemble is down", shows_outage)
        .await;

    kazoo.release("ann").await.unwrap();
    proxy.heal();
    stream
        .wait_for(list, "both problems have ended", &is_clear)
        .await;

    let past = stream.subscribe_at(open_problems(), Some(stuck_at)).await;
    stream
        .wait_for(past, "the past has the problem", &has_lock)
        .await;
    let unrecorded = stream
        .subscribe_at(open_problems(), Some(Timestamp(1)))
        .await;
    let is_unknown = list_where(|list| list.incomplete);
    stream
        .wait_for(
            unrecorded,
            "an unrecorded moment proves nothing",
            is_unknown,
        )
        .await;
}

async fn wait_for_problem(
    user: &ApiClient,
    key: &str,
    check: impl Fn(&ProblemRow) -> bool,
) -> ProblemRow {
    let url = format!("/clusters/test/problems/at?key={key}");
    let passes = |detail: &ProblemDetail| check(&detail.problem);
    let detail = user.wait_for_json_within(&url, INCIDENT_TIMEOUT, passes);
    detail.await.problem
}

#[tokio::test]
async fn holder_without_a_name_is_called_by_its_address() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let console = &fixture.console;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, "/locks/pay").await;

    let addresses = |lock: &Lock| {
        let [holder, waiter] = [lock.holders.first()?, lock.waiters.first()?];
        holder.client.clone().zip(waiter.client.clone())
    };
    let lock = console
        .wait_for_lock("/locks/pay", |lock| addresses(lock).is_some())
        .await;
    let (address, waiter) = addresses(&lock).unwrap();

    let row = wait_for_problem(console, "lock:/locks/pay", |row| {
        row.blocker.as_ref() == Some(&address)
    })
    .await;
    let blocker = Phrase::Blocker(address.clone());
    assert!(
        row.summary.phrases().any(|phrase| *phrase == blocker),
        "{row:?}"
    );
    assert_eq!(row.clients[0].label(), address);

    let (_, locks) = run_command(&["locks", "--url", &console.url("")]).await;
    assert!(locks.contains(&address), "{locks}");
    assert!(locks.contains(&row.finding.code().title()), "{locks}");

    wait_for_report(console, "lock:/locks/pay", &format!("- Waiting: {waiter}")).await;
}

/// Waits until the report of a problem contains `part`, and returns the report.
pub(crate) async fn wait_for_report(user: &ApiClient, key: &str, part: &str) -> String {
    let url = format!("/clusters/test/problems/at?key={key}");

    eventually(&format!("the report has `{part}`"), TIMEOUT, async || {
        let request = user.request("GET", &url).header(ACCEPT, "text/markdown");
        let report = user.send(request).await.text;
        if report.contains(part) {
            Ok(report)
        } else {
            Err(report)
        }
    })
    .await
}

#[tokio::test]
async fn fixed_problem_keeps_its_blocker() {
    const LOCK: &str = "/locks/pay";
    const KEY: &str = "lock:/locks/pay";
    const VICTIMS: [&str; 3] = ["ok-1", "ok-2", "ok-3"];

    // With these thresholds, the clients that queue behind the long hold wait for too long, but
    // their own holds are not reported as long.
    let thresholds = "[thresholds]\nheld_s = [4, 4, 3600]\nwaiting_s = [1, 4, 3600]\n";
    let mask = "[[mask]]\npath = '/locks/**'\nunless = 'operator'\n";
    let fixture = Fixture::start_with_rules(&format!("{thresholds}{mask}")).await;
    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    let kazoo = fixture.kazoo().await;
    let names = [["payer"].as_slice(), &VICTIMS].concat();
    let sessions = kazoo
        .queue_for_lock(&fixture.client().await, LOCK, &names)
        .await;

    wait_for_problem(&ann, KEY, |row| row.since.is_some()).await;
    let holder = ann.wait_for_holder(LOCK).await;
    ann.execute_action(&release_action(&holder)).await;

    // After the release, the problem stays open for a moment, because the clients that had to wait
    // for the long hold are still in the line.
    kazoo.wait_for_state("ok-1", ObjectState::Holding).await;
    let aftermath = wait_for_problem(&ann, KEY, |row| !row.blockers.is_empty()).await;
    assert!(
        aftermath.sentence.contains("ann released it."),
        "{aftermath:?}"
    );
    for victim in VICTIMS {
        kazoo.wait_for_state(victim, ObjectState::Holding).await;
        let has_lock = |lock: &Lock| {
            lock.holders
                .iter()
                .any(|holder| holder.identity.as_deref() == Some(victim))
        };
        ann.wait_for_lock(LOCK, has_lock).await;
        kazoo.release(victim).await.unwrap();
    }

    let row = wait_for_problem(&ann, KEY, |row| row.state == ProblemState::Resolved).await;
    let blocker = &row.blockers[0];
    let held = format_duration(blocker.held_ms());
    // The hold was reported after four seconds, and became an incident about ten seconds later.
    assert!(blocker.held_ms() >= 13_000, "{blocker:?}");
    let sentence = format!(
        "payer on 127.0.0.1 held {LOCK} for {held} and blocked 3 clients. ann released it."
    );
    assert!(row.sentence.ends_with(&sentence), "{row:?}");
    assert_eq!(row.finding.members, [holder.path]);
    assert_eq!(
        row.summary.text(blocker.until),
        format!("payer blocked 3 clients. Held {LOCK} for {held}. ann released it.")
    );
    assert_eq!(row.blocker.as_deref(), Some("payer"));

    let report = wait_for_report(&ann, KEY, "payer blocked 3 clients.").await;
    assert_fits_into_ticket(&report);

    let masked = wait_for_report(&vic, KEY, &format!("session `{}`", sessions[0])).await;
    assert!(
        !masked.contains("payer") && !masked.contains("ok-"),
        "{masked}"
    );

    let audit: AuditPage = bob.get_json("/audit?q=payer").await;
    let details = audit.items.iter().filter_map(|entry| entry.detail.as_ref());
    let details: Vec<String> = details.map(ToString::to_string).collect();
    assert_eq!(details, ["released /locks/pay from payer"]);
}

fn assert_fits_into_ticket(report: &str) {
    for part in [
        "- Was held by: payer on 127.0.0.1:",
        "- Waited: ok-1, ok-2, ok-3\n",
        "Force-released by ann",
        "released",
    ] {
        assert_eq!(report.matches(part).count(), 1, "{part}: {report}");
    }

    // The report must state a duration only once.
    let duration = Regex::new(r"\d ?s\b").unwrap();
    assert_eq!(duration.find_iter(report).count(), 1, "{report}");
    assert!(
        report.lines().filter(|line| !line.is_empty()).count() <= 15,
        "{report}"
    );
}

#[tokio::test]
async fn client_that_waits_for_two_locks_counts_once() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    kazoo
        .queue_for_lock(&observer, "/locks/a", &["ann", "bob", "cid"])
        .await;

    // bob holds a second lock, for which cid waits, too.
    for name in ["bob", "cid"] {
        kazoo
            .create(name, &format!("{name}-b"), "Lock", "/locks/b", json!({}))
            .await;
    }
    kazoo
        .queue_up(&observer, "/locks/b", &["bob-b", "cid-b"])
        .await;
    fixture
        .console
        .wait_for_lock("/locks/b", |lock| lock.waiter_count == 1)
        .await;

    let row = wait_for_problem(&fixture.console, "lock:/locks/a", |_| true).await;
    assert_eq!(row.harm.blocked, 2);

    let mut stream = StreamClient::open(&fixture.console).await;
    let overview = stream.load(View::Overview).await;
    let Some(Content::Overview(overview)) = stream.content(overview) else {
        panic!("the content is an overview");
    };
    assert_eq!((overview.contended, overview.waiter_count), (2, 2));
}

#[tokio::test]
async fn problem_loses_its_item_when_read_is_taken_away() {
    const KEY: &str = "queue:/jobs/mail";

    let fixture = Fixture::start_with(options(), "[thresholds]\nreturns = 3\n").await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    kazoo
        .create_client("worker", "LockingQueue", "/jobs/mail", json!({}))
        .await;
    kazoo.put("worker", "secret").await;

    let url = format!("/clusters/test/problems/at?key={KEY}");
    let item = eventually("the problem has the item", TIMEOUT, async || {
        fail_item(&kazoo, console).await;
        let detail = console.get(&url).await.result::<ProblemDetail>();
        detail.ok().and_then(|it| it.problem.item).ok_or(())
    })
    .await;
    assert_eq!(item.data.unwrap().0, b"secret");

    let acl = [Acl::new(Permission::ADMIN, AuthId::anyone())];
    let client = fixture.client().await;
    client
        .set_acl(item.znode.as_str(), &acl, None)
        .await
        .unwrap();
    let detail: ProblemDetail = console.get_json(&url).await;
    assert_eq!(detail.problem.item, None);
}

#[tokio::test]
async fn poison_report_has_the_data_unless_it_is_masked() {
    const KEY: &str = "queue:/jobs/mail";
    const DATA: &str = r#"{"to": "no_such@example.com"}"#;

    let config = "[thresholds]\nreturns = 3\n[[mask]]\npath = '/jobs/**'\nunless = 'operator'\n";
    let fixture = Fixture::start_with_rules(config).await;
    let [vic, ann] = fixture.console.sign_in_each(["vic", "ann"]).await;
    let kazoo = fixture.kazoo().await;
    kazoo
        .create_client("worker", "LockingQueue", "/jobs/mail", json!({}))
        .await;
    kazoo.put("worker", DATA).await;

    eventually("the item is a problem", TIMEOUT, async || {
        fail_item(&kazoo, &ann).await;
        let list: ProblemList = ann
            .get_json("/clusters/test/problems?code=poison_loop")
            .await;
        if list.total == 1 { Ok(()) } else { Err(list) }
    })
    .await;

    let row = wait_for_problem(&ann, KEY, |row| row.since.is_some()).await;
    let target = row.fix.unwrap().target.unwrap();
    ann.execute_action(&Action::DeadLetter(DeadLetter { target, to: None }))
        .await;
    wait_for_children(&fixture.client().await, "/jobs/mail/entries", 0).await;

    wait_for_problem(&ann, KEY, |row| row.state != ProblemState::Open).await;
    wait_for_report(&ann, KEY, &format!("Its data:\n\n```\n{DATA}\n```")).await;
    let masked = wait_for_report(&vic, KEY, "Its data is masked.").await;
    assert!(!masked.contains("example.com"), "{masked}");

    let json = vic
        .get(&format!("/clusters/test/problems/at?key={KEY}"))
        .await;
    let detail: ProblemDetail = json.json();
    assert_eq!(detail.problem.item.unwrap().data, None);

    let explanation = FindingCode::PoisonLoop.explanation();

    assert_eq!(detail.explanation, explanation);

    let by_code = vic.get("/findings/poison_loop").await;
    assert_eq!(detail.explanation, by_code.json());
}

/// Takes the item and gives it back, so slowly that the console sees both steps.
async fn fail_item(kazoo: &Peer, console: &ApiClient) {
    let wait_until_taken = async |is_taken: bool| {
        eventually("the console shows the claim", TIMEOUT, async || {
            let items = console.wait_for_items("/jobs/mail", 1).await;
            if items[0].taken_by.is_some() == is_taken {
                Ok(())
            } else {
                Err(items)
            }
        })
        .await;
    };

    kazoo.take("worker").await;
    wait_until_taken(true).await;
    kazoo
        .command(json!({"do": "give_back", "object": "worker"}))
        .await;
    wait_until_taken(false).await;
}
