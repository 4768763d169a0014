//! The API and the commands tell whether their data is live, and how old it is.

use std::time::Instant;

use harness::console::{NO_ZOOKEEPER, run_command};
use harness::history::wait_for_recording;
use harness::service::Service;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender};
use harness::{Console, Fixture, clock};
use serde_json::{Value, json};
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::api::{AGE_HEADER, ClusterBody, STATUS_HEADER};

use crate::routes::{example_url, routes};

/// Requests each route of a cluster, and returns the ages. The requests include downloads and
/// invalid ones.
async fn expect_status_everywhere(console: &Console, status: &str) -> Vec<Option<u128>> {
    let document: Value = console.get_json("/openapi.json").await;
    let mut ages = Vec::new();
    for (method, path) in routes()
        .into_iter()
        .filter(|(_, path)| path.contains("{cluster}"))
    {
        let request = console.root_request(&method, &example_url(&path));
        let request = if method == "GET" {
            request
        } else {
            request.headers(console.frontend_headers()).json(&json!({}))
        };
        let headers = console.send(request).await.headers;
        assert_eq!(
            headers
                .get(STATUS_HEADER)
                .map(|value| value.to_str().unwrap()),
            Some(status),
            "{method} {path}"
        );

        ages.push(
            headers
                .get(AGE_HEADER)
                .map(|age| age.to_str().unwrap().parse().unwrap()),
        );

        let operation =
            &document["paths"][path.trim_start_matches("/api/v1")][method.to_lowercase()];
        for response in operation["responses"].as_object().unwrap().values() {
            assert!(
                response["headers"][STATUS_HEADER].is_object(),
                "{method} {path} in OpenAPI"
            );
        }
    }
    assert!(ages.len() > 30, "the routes were found");

    ages
}

async fn wait_until_stale(console: &Console) {
    let is_stale = |clusters: &Vec<ClusterBody>| clusters[0].info.status == ClusterStatus::Stale;
    console.wait_for_json("/clusters", is_stale).await;
}

#[tokio::test]
async fn cluster_routes_report_status_and_age() {
    let (
        Fixture {
            console,
            zookeeper: _server,
        },
        proxy,
    ) = Fixture::start_behind_proxy("").await;
    wait_for_recording(&console).await;
    assert!(
        expect_status_everywhere(&console, "live")
            .await
            .iter()
            .all(Option::is_some)
    );

    let past = format!("/clusters/test/locks?at={}", clock::now());
    assert_eq!(console.get(&past).await.headers[STATUS_HEADER], "past");

    proxy.cut();
    wait_until_stale(&console).await;
    let outage = Instant::now();
    expect_status_everywhere(&console, "stale").await;

    // The first round of requests has only let time pass. In the second, the data must be at least
    // that old, apart from a millisecond of rounding.
    let min_age = outage.elapsed().as_millis().saturating_sub(1);
    let ages = expect_status_everywhere(&console, "stale").await;
    assert!(
        ages.iter().all(|age| *age >= Some(min_age)),
        "{ages:?} after {min_age} ms"
    );

    let unconnected = Console::start(NO_ZOOKEEPER).await;
    assert!(
        expect_status_everywhere(&unconnected, "connecting")
            .await
            .iter()
            .all(Option::is_none)
    );
}

#[tokio::test]
async fn commands_tell_status_and_age() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/lock", b"").await;
    client
        .create(&format!("/lock/{}", kazoo_contender(0)), b"ann", &EPHEMERAL)
        .await
        .unwrap();
    fixture.console.wait_for_holder("/lock").await;
    fixture
        .console
        .wait_for_json("/clusters/test/history/lock?path=/lock", |_: &Value| true)
        .await;

    let url = fixture.console.url("");
    let connect = fixture.zookeeper.connect();
    let run = async |command: String| run_command(&command.split(' ').collect::<Vec<_>>()).await;

    let reading = [
        "locks",
        "queues",
        "who /lock",
        "tree /",
        "get /lock",
        "problems",
    ];
    let remote = reading
        .iter()
        .chain(&["history /lock", "release /lock --dry-run"]);
    let remote = remote.map(|command| format!("{command} --url {url}"));

    for command in remote.chain([format!("locks --zookeeper {connect}")]) {
        let (code, text) = run(command.clone()).await;
        assert!(
            code == Some(0) && !text.contains("not live") && !text.contains("The data is "),
            "{command}: {text}"
        );

        let json: Value = serde_json::from_str(&run(format!("{command} --json")).await.1).unwrap();
        assert!(
            json["freshness"]["status"] == "live" && json["freshness"]["age_ms"].is_u64(),
            "{command}: {json}"
        );
    }

    let watch = Service::start(&format!("zooscope locks --watch --json --url {url}"), &[]);
    watch.wait_for_word(r#""status":"live""#, 0).await;
    proxy.cut();
    watch.wait_for_word(r#""status":"stale""#, 0).await;

    let (code, text) = run(format!("history /lock --url {url}")).await;
    assert!(
        code == Some(0) && text.contains("Warning: not live."),
        "{text}"
    );

    let (code, text) = run(format!("problems --url {url}")).await;
    assert_eq!(code, Some(1), "{text}");
    assert!(
        text.contains(&proxy.connect()) && text.contains(" old.") && !text.contains("No problems"),
        "{text}"
    );
}

#[tokio::test]
async fn wrong_address_is_reported_with_its_cause() {
    let console = Console::start(NO_ZOOKEEPER).await;
    for source in [["--zookeeper", NO_ZOOKEEPER], ["--url", &console.url("")]] {
        let (code, text) = run_command(&["locks", source[0], source[1]]).await;
        assert_eq!(code, Some(1), "{text}");
        assert!(
            text.contains("cannot read ZooKeeper at 127.0.0.1:1") && text.contains("refused"),
            "{text}"
        );

        assert!(
            !text.contains("HOLDER"),
            "an empty table would say that there are no locks: {text}"
        );
    }
}
