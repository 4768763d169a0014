//! Tests of the Applications page, and of the overview of a ZooKeeper that only known applications
//! use.

use harness::Fixture;
use harness::browser::Browser;
use harness::zookeeper::{self, EPHEMERAL, options};

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, wait_for_rows};

const PAGE: &str = "[data-testid=application-page]";
const STATUS: &str = "[data-testid=application-status]";

#[tokio::test]
async fn application_shows_its_leader_members_and_backlog() {
    let fixture = Fixture::start_with(options(), "[thresholds]\nqueue_s = 1\n").await;
    let console = &fixture.console;
    let browser = Browser::start().await;
    let [first, second] = [fixture.client().await, fixture.client().await];

    for path in [
        "/events/controller_epoch",
        "/events/brokers/ids",
        "/settings/limits",
    ] {
        zookeeper::put(&first, path, b"1").await;
    }
    for (client, path, data) in [
        (
            &first,
            "/events/brokers/ids/1",
            r#"{"endpoints":["PLAINTEXT://kafka-1:9092"],"host":"kafka-1","port":9092}"#,
        ),
        (&first, "/events/controller", r#"{"brokerid":1}"#),
        (
            &second,
            "/events/brokers/ids/2",
            r#"{"endpoints":["PLAINTEXT://kafka-2:9092"],"host":"kafka-2","port":9092}"#,
        ),
    ] {
        client
            .create(path, data.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
    }

    open_screen(&browser, console, "overview").await;
    browser
        .wait_for_texts(
            "[data-testid=overview-application]",
            &["Kafka", "broker 1", "kafka-1:9092"],
        )
        .await;
    check_appearance(&browser, "overview-applications").await;

    open_screen(&browser, console, "locks").await;
    browser
        .wait_for_text("[data-testid=lock-group]", "All have a leader")
        .await;
    assert_eq!(browser.count("[data-testid=lock-row]").await, 0);
    browser.click("fold-elections").await;
    wait_for_rows(&browser, "lock", &["/events/controller"]).await;

    open_screen(&browser, console, "applications").await;
    wait_for_rows(&browser, "application", &["Kafka/events", "/settings"]).await;
    browser
        .wait_for_text(
            "[data-testid=applications-summary]",
            "1 known application and 1 other subtree.",
        )
        .await;
    check_appearance(&browser, "applications").await;

    browser
        .click_selector(&row_selector("application", "Kafka/events"))
        .await;
    browser
        .wait_for_texts(
            PAGE,
            &["Elections", "broker 2", "kafka-2:9092", "kafka-topics"],
        )
        .await;
    browser
        .wait_for_text(STATUS, "No problems found. 2 members, led by broker 1.")
        .await;

    zookeeper::put(&first, "/events/admin/delete_topics/orders", b"").await;
    browser
        .wait_for_texts(STATUS, &["1 open problem.", "backlog of 1 topic"])
        .await;
    browser
        .wait_for_text("[data-testid=application-problems]", "1")
        .await;
    browser
        .wait_for_count("table[aria-label=Queues] .sparkline", 1)
        .await;
    check_appearance(&browser, "application").await;

    browser.click_selector("table[aria-label=Queues] a").await;
    browser.wait_for_text("main", "orders").await;

    open_screen(&browser, console, "lock?path=/events/brokers/ids").await;
    let group = browser
        .wait_for_text("[data-testid=lock-page]", "2 members")
        .await
        .to_lowercase();
    for word in ["release", "held", "lease"] {
        assert!(!group.contains(word), "{word}: {group}");
    }
    browser.close().await;
}
