//! Tests the commands that list, count and move many items, on real kazoo queues.

use std::process::Stdio;

use harness::console::{binary, run_command, run_command_with_env};
use harness::peers::Peer;
use harness::queue_fixture::child_names;
use harness::zookeeper::{PERSISTENT_SEQUENTIAL, options, wait_for_children};
use harness::{Fixture, TIMEOUT};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use zookeeper_client::{Acls, CreateMode};

const CONFIG: &str = "[limits]\nactions_per_minute = 100\n";

/// Starts a console beside kazoo's `LockingQueue` at `/mail`, which has an item for each tenant.
async fn start_with_items(tenants: &[&str]) -> (Fixture, Peer) {
    let fixture = Fixture::start_with(options(), CONFIG).await;
    let kazoo = fixture.kazoo().await;
    kazoo
        .create_client("mail", "LockingQueue", "/mail", json!({}))
        .await;

    for (number, tenant) in tenants.iter().enumerate() {
        kazoo.put("mail", &data(tenant, number)).await;
    }
    fixture.console.wait_for_items("/mail", tenants.len()).await;
    (fixture, kazoo)
}

fn data(tenant: &str, number: usize) -> String {
    format!(r#"{{"tenant":"{tenant}","n":{number}}}"#)
}

/// Runs a command once, checks its exit code and that its output has all `parts`, and returns the
/// output.
async fn run(fixture: &Fixture, command: &str, code: i32, parts: &[&str]) -> String {
    let arguments: Vec<&str> = command.split(' ').collect();
    let url = fixture.console.url("");
    let (actual, output) = run_command_with_env(&arguments, &[("ZOOSCOPE_URL", &url)]).await;

    assert_eq!(actual, Some(code), "{command}: {output}");
    for part in parts {
        assert!(output.contains(part), "{command}: no {part} in {output}");
    }
    output
}

/// Like [`run`], and returns the JSON in the first line of the output.
async fn run_json(fixture: &Fixture, command: &str, code: i32) -> Value {
    let output = run(fixture, &format!("{command} --json"), code, &[]).await;
    serde_json::from_str(output.lines().next().unwrap()).unwrap()
}

#[tokio::test]
async fn tenant_is_found_moved_aside_and_brought_back() {
    let (fixture, kazoo) = start_with_items(&["acme", "acme-eu", "acme", "acme"]).await;
    let console = &fixture.console;

    // The tenant of the long item is beyond the data that the mirror keeps.
    let long = format!(r#"{{"text":"{}","tenant":"acme"}}"#, "x".repeat(5_000));
    kazoo.put("mail", &long).await;
    kazoo.put("mail", "clear\x1b[2J").await;
    console.wait_for_items("/mail", 6).await;

    let parts = [&*data("acme", 2), "xxx…", "Matching items: 4 of 6."];
    let list = run(&fixture, "items /mail tenant=acme", 0, &parts).await;
    assert!(!list.contains("acme-eu"), "{list}");
    run(&fixture, "items /mail clear", 0, &["clear\\u{1b}[2J"]).await;
    run(&fixture, "items /mail --limit 2", 0, &["6 of 6, 2 shown"]).await;

    let parts = ["tenant=acme-eu", "Items without tenant: 1."];
    run(&fixture, "items /mail --count-by tenant", 0, &parts).await;
    run(&fixture, "items /mail --count-by=", 2, &["--count-by"]).await;
    let counted = run_json(&fixture, "items /mail --count-by tenant", 0).await;
    assert_eq!(
        counted["counts"]["values"][0],
        json!({"value": "acme", "count": 4, "term": "tenant=acme"})
    );

    // A dry run counts the long item too.
    let aside = "dead-letter /mail --where tenant=acme";
    let parts = ["match tenant=acme", "4 of 4 selected", &*data("acme", 0)];
    run(&fixture, &format!("{aside} --dry-run"), 0, &parts).await;
    run(
        &fixture,
        &format!("{aside} --confirm 4"),
        0,
        &["Done: 4 of 4."],
    )
    .await;
    console.wait_for_items("/mail", 2).await;
    console.wait_for_items("/mail-dead-letter", 4).await;

    run(&fixture, aside, 0, &["Done: no items are selected."]).await;
    let nothing = run_json(&fixture, aside, 0).await;
    assert_eq!(nothing.get("operation"), Some(&Value::Null));

    let back = "requeue /mail-dead-letter --all --limit 3 --per-second 5 --while-below 100";
    let parts = [
        "3 of 4 selected",
        "at most 5 a second",
        "about 0.6 s",
        "100 or more",
    ];
    run(&fixture, &format!("{back} --dry-run"), 0, &parts).await;
    let job = run_json(&fixture, &format!("{back} --confirm 3"), 0).await;
    assert_eq!(job["progress"]["done"], 3);
    console.wait_for_items("/mail", 5).await;

    run(
        &fixture,
        "rm /mail --where clear --confirm 1",
        0,
        &["Done: 1 of 1."],
    )
    .await;
    console.wait_for_items("/mail", 4).await;
    let first = "requeue /mail --where n=2 --to priority=1 --confirm 1";
    run(&fixture, first, 0, &["Done: 1 of 1."]).await;

    for (tenant, number) in [("acme", 2), ("acme-eu", 1), ("acme", 0), ("acme", 3)] {
        assert_eq!(kazoo.take("mail").await, data(tenant, number));
        assert!(kazoo.finish("mail").await);
    }
}

#[tokio::test]
async fn skipped_and_undecided_items_give_exit_code_4() {
    let (fixture, kazoo) = start_with_items(&["acme", "acme", "other", "other"]).await;
    let console = &fixture.console;
    let client = fixture.client().await;
    assert_eq!(kazoo.take("mail").await, data("acme", 0));

    // The mirror applies changes in order, so it knows of the claim when it has this item.
    let prefix = "/mail/entries/entry-100-";
    let last = client.create(prefix, b"last", &PERSISTENT_SEQUENTIAL);
    last.await.unwrap();
    console.wait_for_items("/mail", 5).await;

    let park = "dead-letter /mail --newest 1 --confirm 1";
    run(&fixture, park, 0, &["the newest 1", "Done: 1 of 1."]).await;
    let parked = console.wait_for_items("/mail-dead-letter", 1).await;
    assert_eq!(parked[0].preview.0, b"last");
    console.wait_for_items("/mail", 4).await;

    let aside = "dead-letter /mail --where tenant=acme --confirm 1";
    run(&fixture, aside, 4, &["1 of 1, 1 znode is left out"]).await;
    console.wait_for_items("/mail", 3).await;

    let back = "requeue /mail --all --to old";
    run(&fixture, back, 1, &["add --force"]).await;
    let forced = format!("{back} --force --confirm 1");
    run(&fixture, &forced, 0, &["all taken items", "Done: 1 of 1."]).await;

    for (command, message) in [
        ("requeue /mail --all --to front", "only a single item"),
        ("requeue /mail --all --force", "only with --to old"),
        ("requeue /mail --all --while-below 5", "only for bringing"),
        (
            "requeue /mail-dead-letter --all --to now",
            "only go to the end",
        ),
        ("requeue /mail-dead-letter --all --force", "remove the flag"),
    ] {
        run(&fixture, command, 2, &[message]).await;
    }

    // The console cannot tell the tenant of an item that it may not read.
    client.auth("digest", b"ann:secret").await.unwrap();
    let private = CreateMode::PersistentSequential.with_acls(Acls::creator_all());
    client.create(prefix, b"{}", &private).await.unwrap();
    console.wait_for_items("/mail", 4).await;

    let undecided = ["1 undecided (1 item with unreadable data)"];
    for (command, code) in [
        ("items /mail tenant=other", 4),
        ("items /mail tenant=other --allow-incomplete", 0),
        ("rm /mail --where tenant=nobody", 4),
        ("rm /mail --where tenant=nobody --allow-incomplete", 0),
        ("rm /mail --where tenant=other --confirm 2", 4),
    ] {
        run(&fixture, command, code, &undecided).await;
    }
    assert_eq!(child_names(&client, "/mail/entries").await.len(), 2);
}

#[tokio::test]
async fn interrupt_stops_slow_job() {
    let (fixture, _kazoo) = start_with_items(&["acme"; 40]).await;
    let client = fixture.client().await;

    let mut command = tokio::process::Command::from(harness::command(binary()));
    command
        .args("rm /mail --all --per-second 0.5 --confirm 40 --json".split(' '))
        .env("ZOOSCOPE_URL", fixture.console.url(""))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let process = command.kill_on_drop(true).spawn().unwrap();
    wait_for_children(&client, "/mail/entries", 39).await;

    let pid = Pid::from_raw(process.id().unwrap().cast_signed()).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    let output = tokio::time::timeout(TIMEOUT, process.wait_with_output()).await;
    let output = output.unwrap().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");

    let job: Value = serde_json::from_slice(&output.stdout).unwrap();
    let left = child_names(&client, "/mail/entries").await.len();
    assert_eq!(job["progress"]["state"], "stopped");
    assert_eq!(job["progress"]["done"], 40 - left);
    assert!(left > 0);
}

#[tokio::test]
async fn unclear_selection_is_refused_without_a_request() {
    for (command, message) in [
        ("rm|/mail|--where|", "the filter is empty"),
        ("requeue|/mail|--where| \t", "the filter is empty"),
        ("dead-letter|/mail|--where|a|--all", "cannot be used with"),
        ("dead-letter|/mail|--newest|5|--all", "cannot be used with"),
        ("rm|/mail|-r|--where|a", "cannot be used with"),
        ("rm|/mail|-r|--all", "cannot be used with"),
        ("rm|/mail|-r|--limit|5", "--limit needs a selection"),
        (
            "dead-letter|/mail|--per-second|5",
            "--per-second needs a selection",
        ),
        (
            "requeue|/mail|--while-below|5",
            "--while-below needs a selection",
        ),
        ("rm|/mail|--all|--limit|0", "from 1 to"),
        ("rm|/mail|--all|--per-second|0", "from 0.001 to"),
    ] {
        // The invalid address keeps a command that is wrongly accepted from reaching a console.
        let arguments: Vec<&str> = command.split('|').chain(["--url", "none"]).collect();
        let (code, output) = run_command(&arguments).await;

        assert_eq!(code, Some(2), "{command}: {output}");
        assert!(output.contains(message), "{command}: {output}");
    }
}
