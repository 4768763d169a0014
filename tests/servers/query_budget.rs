//! Status queries never harm a server. A stand-in plays the part of one that is slow or has many
//! watches.

use std::time::Duration;

use harness::console::run_command;
use harness::ensemble::Ensemble;
use harness::history::block_lock;
use harness::lock_fixture::release_action;
use harness::peers::Peer;
use harness::stand_in::{Answer, StandIn};
use harness::user::users_config;
use harness::zookeeper::{self, Options, long_session_client};
use harness::{Console, ObjectState, eventually};
use serde_json::json;
use zooscope_protocol::api::LockBody;
use zooscope_protocol::cluster::ensemble::{CheckGap, ClientHosts, ServerRole};
use zooscope_protocol::history::IncidentPage;
use zooscope_protocol::history::problem::ProblemList;
use zooscope_protocol::tree::session::QueryError;
use zooscope_protocol::{FindingCode, Role};

use crate::addresses::load_balancer;
use crate::health::{PROBLEMS, start_console};
use crate::sessions::wait_for_admin_server;
use crate::sickness::{NO_ADMIN, options, wait_for};

const LOCK: &str = "/clusters/test/locks/at?path=/lock";
const COUNT: &str = "/clusters/test/ensemble/clients?watches=true";
/// How long to wait for a query. On a busy machine a query can time out, after which the console
/// pauses its queries.
const LIMIT: Duration = Duration::from_secs(90);

/// Waits until the lock reports this error for its watches. Requesting the lock makes the console
/// query the watches, as an open page of the lock would.
async fn wait_for_watch_error(console: &Console, error: Option<QueryError>) {
    let has_error = |lock: &LockBody| lock.unknown_watches.first().map(|it| it.error) == error;
    console.wait_for_json_within(LOCK, LIMIT, has_error).await;
}

fn with_admin_server() -> Options {
    Options {
        admin_server: true,
        ..options(&[])
    }
}

#[tokio::test]
async fn stuck_lock_is_released_without_listing_many_watches() {
    let run = async |uses_admin: bool, limit: u64| {
        let server = zookeeper::start(with_admin_server()).await;
        wait_for_admin_server(&server).await;
        let stand_in = StandIn::start(
            &server.connect(),
            server.admin_port().filter(|_| uses_admin),
        )
        .await;
        let count = limit + 1;
        stand_in.report_watches(count);

        let kazoo = Peer::kazoo(&server.connect()).await;
        for name in ["hung", "next"] {
            kazoo.create_client(name, "Lock", "/lock", json!({})).await;
        }
        kazoo.hold("hung").await;
        kazoo.start_acquiring("next").await;

        let thresholds = "[thresholds]\nheld_s = [1, 1, 3600]\nwaiting_s = [1, 1, 3600]\n";
        let console = Console::start_configured(&(stand_in.cluster_config() + thresholds)).await;
        wait_for_watch_error(&console, Some(QueryError::TooManyWatches { count, limit })).await;
        console
            .wait_for_json(PROBLEMS, |list: &ProblemList| list.open == 1)
            .await;

        let output = eventually("the count is refused", LIMIT, async || {
            let (_, output) =
                run_command(&["ensemble", "--watches", "--url", &console.url("")]).await;
            match output.contains(&format!(" {count} ")) {
                true => Ok(output),
                false => Err(output),
            }
        })
        .await;
        assert_eq!(output.contains("--force"), uses_admin, "{output}");
        assert_eq!(output.contains("AdminServer"), !uses_admin, "{output}");

        let holder = console.wait_for_holder("/lock").await;
        console.execute_action(&release_action(&holder)).await;
        kazoo.wait_for_state("next", ObjectState::Holding).await;
        assert_eq!(stand_in.listings(), 0);

        stand_in.report_watches(limit);
        wait_for_watch_error(&console, None).await;
        assert!(stand_in.listings() > 0);
    };

    // The console lists at most 500 watches with four-letter words, and 20,000 with the
    // AdminServer.
    tokio::join!(run(false, 500), run(true, 20_000));
}

#[tokio::test]
async fn unknown_number_of_watches_is_too_large() {
    let server = zookeeper::start(options(&[])).await;
    let client = long_session_client(&server.connect()).await;
    block_lock(&[client.clone(), client.clone()], "/lock").await;

    let stand_in = StandIn::start(&server.connect(), None).await;
    stand_in.answer("wchs", Answer::Refusal);
    stand_in.answer("mntr", Answer::Text("zk_watch_count\t501\n".to_owned()));
    let console = Console::start_configured(&stand_in.cluster_config()).await;
    let too_many = QueryError::TooManyWatches {
        count: 501,
        limit: 500,
    };
    wait_for_watch_error(&console, Some(too_many)).await;

    stand_in.answer("mntr", Answer::Refusal);
    wait_for_watch_error(&console, Some(QueryError::NotAllowed)).await;
    let is_counted = |clients: &ClientHosts| clients.watches.is_some();
    console
        .wait_for_json(&format!("{COUNT}&force=true"), is_counted)
        .await;
    assert_eq!(stand_in.listings(), 0);
}

#[tokio::test]
async fn watches_are_never_listed_through_a_load_balancer() {
    let ensemble = Ensemble::start(options(&[])).await;
    let client = long_session_client(&ensemble.servers[0].connect()).await;
    block_lock(&[client.clone(), client.clone()], "/lock").await;

    let stand_in = StandIn::start(&load_balancer("127.0.0.1", &ensemble.servers).await, None).await;
    let console =
        Console::start_configured(&(stand_in.cluster_config() + "learn_addresses = false")).await;
    let is_refused = |lock: &LockBody| {
        lock.unknown_watches
            .iter()
            .any(|it| it.error == QueryError::LoadBalanced)
    };
    console.wait_for_json_within(LOCK, LIMIT, is_refused).await;

    let is_counted = |clients: &ClientHosts| clients.watches.is_some();
    console.wait_for_json(COUNT, is_counted).await;
    assert_eq!(stand_in.listings(), 0);
}

#[tokio::test]
async fn only_an_operator_can_force_a_count_up_to_the_ceiling() {
    let server = zookeeper::start(with_admin_server()).await;
    wait_for_admin_server(&server).await;
    let users = users_config(&[
        ("vera", Role::Viewer, false),
        ("otto", Role::Operator, false),
    ]);
    let forced = format!("{COUNT}&force=true");

    for (watches, listings) in [(200_001, 0), (200_000, 1)] {
        let stand_in = StandIn::start(&server.connect(), server.admin_port()).await;
        stand_in.report_watches(watches);
        let console =
            Console::start_configured(&(users.clone() + &stand_in.cluster_config())).await;
        let [viewer, operator] = console.sign_in_each(["vera", "otto"]).await;
        assert_eq!(viewer.get(&forced).await.status, 403);

        let too_many = QueryError::TooManyWatches {
            count: watches,
            limit: 200_000,
        };
        let is_counted = |clients: &ClientHosts| {
            let count = clients.watches.as_ref();
            count.is_some_and(|count| count.missing.iter().all(|it| it.error == too_many))
        };
        operator
            .wait_for_json_within(&forced, LIMIT, is_counted)
            .await;
        assert_eq!(stand_in.listings(), listings);
    }
}

#[tokio::test]
async fn servers_list_their_watches_one_at_a_time() {
    const LISTING_TIME: Duration = Duration::from_millis(400);

    let servers = tokio::join!(
        zookeeper::start(options(&[])),
        zookeeper::start(options(&[]))
    );
    let mut stand_ins = Vec::new();
    for server in [&servers.0, &servers.1] {
        let stand_in = StandIn::start(&server.connect(), None).await;
        stand_in.answer("wchp", Answer::Late(LISTING_TIME));
        stand_ins.push(stand_in);
    }

    let addresses: Vec<_> = stand_ins.iter().map(StandIn::connect).collect();
    let console = start_console(&addresses.join(","), NO_ADMIN).await;
    eventually("a page and a count have asked both", LIMIT, async || {
        tokio::join!(
            console.get("/clusters/test/node?path=/"),
            console.get(COUNT)
        );
        let fewest = stand_ins.iter().map(StandIn::listings).min();
        (fewest >= Some(2)).then_some(()).ok_or(fewest)
    })
    .await;

    let mut starts: Vec<_> = stand_ins
        .iter()
        .flat_map(|it| it.arrivals("wchp"))
        .collect();
    starts.sort();
    assert!(starts.is_sorted_by(|first, next| *first + LISTING_TIME <= *next));
}

#[tokio::test]
async fn costly_metrics_are_paused_while_the_server_is_watched() {
    let server = zookeeper::start(with_admin_server()).await;
    wait_for_admin_server(&server).await;

    // `query` fetches the costly metrics, and `answer` makes it fail for the reason `cause`.
    // `probe` is the cheap query by which the console still sees whether the server serves.
    let run = async |query: &str, probe: &str, answer: Answer, cause: &str| {
        let stand_in = StandIn::start(&server.connect(), server.admin_port()).await;
        let words = format!("four_letter_words = {}", query == "mntr");
        let console = Console::start_configured(&(stand_in.cluster_config() + &words)).await;
        stand_in.wait_for_more(query, 1).await;

        stand_in.answer(query, answer);
        stand_in.wait_for_more(query, 2).await;
        wait_for(&console, "it is paused", |report| {
            report.pauses().concat().contains(cause)
                && report.servers[0].role == ServerRole::Standalone
                && report.servers[0].znodes.is_some()
                && report
                    .checks
                    .iter()
                    .any(|it| it.gap == Some(CheckGap::Paused))
        })
        .await;

        stand_in.answer(probe, Answer::Silence);
        wait_for(&console, "it is lost", |report| {
            report.servers[0].znodes.is_none() && report.paused.is_empty()
        })
        .await;

        stand_in.answer(query, Answer::Real);
        stand_in.answer(probe, Answer::Real);
        wait_for(&console, "it is back", |report| {
            report.servers[0].watches.is_some()
        })
        .await;
    };

    let oversized = Answer::Text("zk_key\t1\n".repeat(120_000));
    tokio::join!(
        run("mntr", "srvr", oversized, "`mntr` (answer too long)"),
        run(
            "monitor",
            "server_stats",
            Answer::Silence,
            "`mntr` (timed out)"
        ),
    );
}

#[tokio::test]
async fn paused_queries_end_no_incident_and_blame_no_client() {
    const INCIDENTS: &str = "/clusters/test/incidents";

    let server = zookeeper::start(options(&[])).await;
    let connect = server.connect();
    let clients = [
        long_session_client(&connect).await,
        long_session_client(&connect).await,
    ];
    block_lock(&clients, "/lock").await;

    let stand_in = StandIn::start(&connect, None).await;
    let thresholds = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [3600, 3600, 3600]\n";
    let console = Console::start_configured(&(stand_in.cluster_config() + thresholds)).await;
    eventually(
        "the waiter without a watch is an incident",
        LIMIT,
        async || {
            console.get(LOCK).await;
            let page: IncidentPage = console.get_json(INCIDENTS).await;
            let mut codes = page.items.iter().map(|it| it.finding.code());
            codes
                .any(|code| code == FindingCode::NeverWakes)
                .then_some(())
                .ok_or(())
        },
    )
    .await;

    stand_in.answer("cons", Answer::Silence);
    stand_in.answer("dump", Answer::Silence);
    wait_for_watch_error(&console, Some(QueryError::Paused)).await;

    // Wait for eight more rounds of queries. If the console took the cause to be gone, it would end
    // the incident after five.
    stand_in.wait_for_more("mntr", 8).await;
    let has_ended = |page: &IncidentPage| page.items.iter().all(|it| it.until.is_some());
    assert!(!has_ended(&console.get_json(INCIDENTS).await));
    let list: ProblemList = console.get_json(PROBLEMS).await;
    assert!(list.caveats.watches_unknown);
    assert_eq!(console.lock("/lock").await.unwrap().lock.findings, []);
}
