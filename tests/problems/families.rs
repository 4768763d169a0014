//! Tests that one kazoo lock for each order appears as a single row with a rate, in the API and on
//! the command line.

use harness::console::run_command;
use harness::history::wait_for_recording;
use harness::{Fixture, TIMEOUT, clock, eventually};
use serde_json::{Value, json};
use zooscope_protocol::LockFamily;
use zooscope_protocol::api::{LockBody, Page};

const FAMILIES: &str = "/clusters/test/locks/families";
const RULES: &str = "[[policy]]\npath = '/locks/**'\ndeny = { viewer = ['view'] }\n";

#[tokio::test]
async fn locks_of_orders_are_one_row_with_a_rate() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let console = &fixture.console;
    wait_for_recording(console).await;

    kazoo.connect_client("worker").await;
    let take = async |number: u32| {
        let path = format!("/locks/order-{number}");
        kazoo
            .create("worker", &path, "Lock", &path, json!({}))
            .await;
        kazoo.hold(&path).await;
        path
    };
    for number in 1..=10 {
        console.wait_for_holder(&take(number).await).await;
    }
    kazoo
        .queue_for_lock(&observer, "/locks/order-0", &["ann", "bob"])
        .await;

    // These holds last for milliseconds, so the console misses some of them.
    let mut last = 10;
    let family = eventually("the family has a rate", TIMEOUT, async || {
        last += 1;
        kazoo.release(&take(last).await).await.unwrap();

        let mut families: Vec<LockFamily> = console.get_json(FAMILIES).await;
        match families.pop() {
            Some(family) if family.rate > Some(0.0) => Ok(family),
            other => Err(other),
        }
    })
    .await;
    assert_eq!(family.pattern.as_str(), "/locks/order-*");
    assert_eq!((family.contended, family.waiter_count), (1, 1));

    // The family has the orders from 0 to `last`. Only the orders from 0 to 10 are still held.
    let has_all =
        |families: &Vec<LockFamily>| (families[0].locks, families[0].held) == (last + 1, 11);
    console.wait_for_json(FAMILIES, has_all).await;

    let past = format!("{FAMILIES}?at={}", clock::now());
    let past: Vec<LockFamily> = console
        .wait_for_json(&past, |families: &Vec<LockFamily>| !families.is_empty())
        .await;
    assert_eq!((past[0].waiter_count, past[0].rate), (1, None));

    let url = console.url("");
    let (_, text) = run_command(&["locks", "--url", &url]).await;
    assert!(
        text.contains("/locks/order-*") && !text.contains("/locks/order-7"),
        "{text}"
    );

    let (_, text) = run_command(&["locks", "--json", "--url", &url]).await;
    let listing: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    assert_eq!(listing["families"][0]["locks"], last + 1);

    let (_, text) = run_command(&["locks", "--family", "/locks/order-*", "--url", &url]).await;
    assert!(text.contains("/locks/order-7"), "{text}");
}

#[tokio::test]
async fn hidden_family_has_no_row() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let kazoo = fixture.kazoo().await;
    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;

    for number in 0..10 {
        let name = format!("order-{number}");
        kazoo.hold_lock(&name, &format!("/locks/{name}")).await;
    }
    bob.wait_for_json(FAMILIES, |families: &Vec<LockFamily>| families.len() == 1)
        .await;

    assert_eq!(vic.get_json::<Vec<LockFamily>>(FAMILIES).await, []);
    let members: Page<LockBody> = vic
        .get_json("/clusters/test/locks?family=/locks/order-*")
        .await;
    assert_eq!(members.total, 0);
}
