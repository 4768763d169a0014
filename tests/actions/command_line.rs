//! Tests of `zooscope locks` and the other commands.

mod items;
mod sessions;
mod terminal;
mod typed;
mod watch;

use harness::console::run_command_with_env;
use harness::queue_fixture::{child_names, create_items};
use harness::service::Service;
use harness::user::token_config;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender, options};
use harness::{Fixture, ObjectState, TIMEOUT, eventually, private};
use serde_json::{Value, json};
use zookeeper_client::{Client, CreateMode};

/// Repeats a command until it has this exit code and its output contains the text.
async fn expect(command: &str, variables: &[(&str, &str)], code: i32, text: &str) -> String {
    let arguments: Vec<&str> = command.split(' ').collect();
    eventually(command, TIMEOUT, async || {
        match run_command_with_env(&arguments, variables).await {
            (Some(actual), output) if actual == code && output.contains(text) => Ok(output),
            other => Err(other),
        }
    })
    .await
}

#[tokio::test]
async fn reading_works_directly_and_through_console() {
    let fixture = Fixture::start_with(options(), "[thresholds]\nwaiting_s = [1, 1, 3600]").await;
    let clients = [fixture.client().await, fixture.client().await];
    zookeeper::put(&clients[0], "/app/lock", b"").await;

    for (number, name) in ["ann", "bob\u{202e}"].into_iter().enumerate() {
        clients[number]
            .create(
                &format!("/app/lock/{}", kazoo_contender(number)),
                name.as_bytes(),
                &EPHEMERAL,
            )
            .await
            .unwrap();
    }

    // A waiter without this watch would be a critical finding.
    let _watch = clients[1]
        .get_and_watch_data(&format!("/app/lock/{}", kazoo_contender(0)))
        .await
        .unwrap();
    create_items(&clients[0], "/app/queue", "item", 3).await;
    zookeeper::put(&clients[0], "/many", b"").await;
    zookeeper::put(&clients[0], "/app/a&b", b"one\r\ntwo").await;

    let connect = fixture.zookeeper.connect();
    let url = fixture.console.url("");
    let sources = [("ZOOSCOPE_ZOOKEEPER", &*connect), ("ZOOSCOPE_URL", &*url)];
    for source in sources {
        let variables = &[source, ("ZOOSCOPE__THRESHOLDS__WAITING_S", "[1, 1, 3600]")];
        let locks = expect("locks", variables, 0, "/app/lock  mutex*  ann").await;
        assert!(locks.contains("\n* A mutex or an election"), "{locks}");
        expect("who /app/lock", variables, 0, "waiting  bob\\u{202e}").await;
        expect("ensemble", variables, 0, "  standalone  ").await;
        expect("queues --json", variables, 0, "\"depth\":3").await;
        expect(
            "tree /app",
            variables,
            0,
            &format!("│   └── {}", kazoo_contender(1)),
        )
        .await;

        let data = expect("get /app/a&b", variables, 0, "").await;
        assert_eq!(data, "one\r\ntwo", "the exact bytes");

        let problems = expect("problems --fail-on warning", variables, 3, "/app/lock").await;
        assert!(
            problems.starts_with("warning ") && problems.contains("ann"),
            "{problems}"
        );
        assert!(problems.contains("--explain"), "{problems}");
        expect("problems --explain", variables, 0, "Fix: ").await;
        expect("problems --fail-on critical", variables, 0, "/app/lock").await;

        let root = expect("ls", variables, 0, "/many").await;
        assert!(!root.contains("/app/lock"), "{root}");
        expect("who lock", variables, 2, "did you mean /app/lock?").await;
        expect("who /app", variables, 1, "(no_lock)").await;
    }

    let node = expect(
        &format!("get /app --json --zookeeper {connect}"),
        &[],
        0,
        "",
    )
    .await;
    let mut node: Value = serde_json::from_str(&node).unwrap();
    assert_eq!(
        node.as_object_mut().unwrap().remove("freshness").unwrap()["status"],
        "live"
    );
    let mut expected: Value = fixture
        .console
        .get_json("/clusters/test/node?path=/app")
        .await;

    // The list of watchers may reach the console between the two requests, so it is not compared.
    expected["watchers"] = node["watchers"].clone();
    assert_eq!(node, expected);

    let history = expect(&format!("history /app/lock --url {url}"), &[], 0, "waits").await;
    let first = history.lines().nth(1).unwrap();
    assert!(
        first.starts_with("ann") && first.ends_with("holds"),
        "{history}"
    );

    let watch = Service::start(
        &format!("zooscope locks --watch --zookeeper {connect}"),
        &[],
    );
    watch.wait_for_word("ann", 0).await;
    clients[0]
        .delete(&format!("/app/lock/{}", kazoo_contender(0)), None)
        .await
        .unwrap();
    watch.wait_for_word("bob", 0).await;

    terminal::check_listings(&fixture).await;
    drop(watch);

    // The large directory is created last. A command that connects directly to ZooKeeper scans the
    // whole tree, so the earlier ones would be slow.
    let writer = fixture.client().await;
    zookeeper::create_children(&writer, "/many", "n", 10_001, b"").await;
    for source in sources {
        let output = expect("tree /many --json", &[source], 0, "\"total\":10001").await;
        let page: Value = serde_json::from_str(&output).unwrap();
        assert_eq!(page["items"].as_array().unwrap().len(), 10_001);
    }
}

#[tokio::test]
async fn ambiguous_unit_is_refused_by_each_flag() {
    for command in [
        "history /l --since 30M",
        "contention --since 1h30M",
        "backlog --since 1h30M",
        "who /l --at 30M",
        "create /a --ttl 5M",
        "mute /l --for 5M",
        "invite --expires 5M",
    ] {
        expect(command, &[], 2, "minutes or months").await;
    }
}

#[tokio::test]
async fn wrong_source_is_an_error() {
    for command in ["history", "release", "requeue", "create", "rm"] {
        expect(
            &format!("{command} /a --zookeeper 127.0.0.1:1"),
            &[],
            2,
            "needs a running console",
        )
        .await;

        let help = expect(&format!("{command} --help"), &[], 0, "Examples:").await;
        assert!(!help.contains("--zookeeper"), "{help}");
    }

    expect(
        "problems --zookeeper 127.0.0.1:1",
        &[],
        1,
        "cannot read ZooKeeper",
    )
    .await;
    expect("locks --url http://127.0.0.1:1", &[], 1, "does not answer").await;
    expect(
        "locks --url http://example.com",
        &[("ZOOSCOPE_TOKEN", "x")],
        2,
        "unencrypted",
    )
    .await;

    expect(
        "locks",
        &[("ZOOSCOPE_ZOOKEEPER", "a=h:1;b=h:2")],
        2,
        "choose one of a, b",
    )
    .await;
}

#[tokio::test]
async fn operator_cannot_remove_what_an_administrator_has_set() {
    let token = token_config("operator").replace("'viewer'", "'operator'");
    let fixture = Fixture::start_with_rules(&token).await;
    create_items(&fixture.client().await, "/jobs", "item", 3).await;

    let bob = fixture.console.sign_in("bob").await;
    let setting = json!({"path": "/jobs", "kind": "queue", "fields": ["type"]});
    assert_eq!(bob.post("/recipes", &setting).await.status, 200);

    let url = fixture.console.url("");
    let operator = &[("ZOOSCOPE_URL", &*url), ("ZOOSCOPE_TOKEN", "operator")];
    expect("settings set /jobs --depth 500", operator, 0, "500").await;
    for key in ["kind", "fields"] {
        let removal = format!("settings set /jobs --depth 7 --{key}=");
        let refusal = format!("only an administrator can change `{key}`");
        expect(&removal, operator, 1, &refusal).await;
    }
    expect("settings list /jobs", operator, 0, "500").await;
}

#[tokio::test]
async fn actions_obey_roles_confirmations_and_approvals() {
    let tokens =
        token_config("viewer") + &token_config("operator").replace("'viewer'", "'operator'");
    let fixture = Fixture::start_with_rules(&format!(
        "{tokens}[[policy]]\npath = '/locks/**'\nrequire = {{ approvals = 1 }}\n"
    ))
    .await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;

    let holder = kazoo
        .create_client("a", "Lock", "/locks/pay", json!({}))
        .await;
    let waiter = kazoo
        .create_client("b", "Lock", "/locks/pay", json!({}))
        .await;
    kazoo.queue_up(&client, "/locks/pay", &["a", "b"]).await;

    let url = fixture.console.url("");
    let [anonymous, viewer, operator] = &["", "viewer", "operator"]
        .map(|token| [("ZOOSCOPE_URL", &*url), ("ZOOSCOPE_TOKEN", token)]);
    expect("who /locks/pay", viewer, 0, &waiter).await;

    let release = &format!("release /locks/pay --session {holder} --reason hangs --confirm pay");
    expect(release, anonymous, 2, "into ZOOSCOPE_TOKEN").await;
    expect(release, viewer, 1, "(forbidden)").await;
    expect(
        &release.replace(&holder, &waiter),
        operator,
        1,
        "(not_holder)",
    )
    .await;

    expect(
        "release /locks/pay --reason hangs",
        operator,
        2,
        "add --confirm",
    )
    .await;
    expect(&format!("{release}x"), operator, 1, "(not_confirmed)").await;
    let plan = expect(&format!("{release} --dry-run"), operator, 0, &holder).await;
    assert!(
        plan.contains("Also creates `/zooscope/ops`") && !plan.contains("  Check  "),
        "{plan}"
    );
    let verbose = format!("{release} --dry-run --verbose");
    expect(&verbose, operator, 0, "  Check  ").await;

    expect(release, operator, 1, "(needs_approval)").await;
    assert_eq!(child_names(&client, "/locks/pay").await.len(), 2);

    let bob = fixture.console.sign_in("bob").await;
    let request = bob.operations().await.remove(0);
    bob.decide(&request, "approve").await.unwrap();

    expect(release, operator, 0, "Now held by b.").await;
    kazoo.wait_for_state("b", ObjectState::Holding).await;
    let entry = bob
        .get_json::<Value>("/audit?kind=release&outcome=done")
        .await["items"][0]
        .take();
    assert_eq!(
        (&entry["subject"], &entry["reason"]),
        (&json!("token:ci"), &json!("hangs"))
    );

    create_items(&client, "/queue", "item", 3).await;
    let first = bob.wait_for_items("/queue", 3).await.remove(0);
    let dry_run = format!("requeue {} --dry-run", first.path);
    let plan = expect(&dry_run, operator, 0, "Data     \"item 0\" (6 bytes)").await;
    assert!(!plan.contains("/zooscope"), "{plan}");
    expect(
        &format!("requeue {} --yes --json", first.path),
        operator,
        0,
        "\"outcome\":\"done\"",
    )
    .await;

    let last = child_names(&client, "/queue")
        .await
        .into_iter()
        .max()
        .unwrap();

    assert_eq!(
        client.get_data(&format!("/queue/{last}")).await.unwrap().0,
        first.preview.0
    );

    check_item_commands(&client, operator).await;
}

/// Requeues a taken item, moves it to the dead letters, and requeues it from there.
async fn check_item_commands(client: &Client, operator: &[(&str, &str)]) {
    let name = "entry-100-0000000000";
    create_items(client, "/mail/entries", "mail", 1).await;
    zookeeper::put(client, "/mail/taken", b"").await;
    let claim = format!("/mail/taken/{name}");
    client.create(&claim, b"worker", &EPHEMERAL).await.unwrap();

    let give_back = format!("requeue /mail/entries/{name} --confirm mail");
    let to_end = format!("{give_back} --force --to end --dry-run --json");
    expect(&to_end, operator, 0, r#""to":"tail""#).await;
    expect("who /mail", operator, 0, name).await;
    let candidate = format!("zooscope requeue /mail/entries/{name} --force");
    expect("requeue /mail --force --yes", operator, 2, &candidate).await;
    expect(&format!("{give_back} --to front"), operator, 2, "(taken)").await;
    expect(&give_back, operator, 1, "(consumer_alive)").await;
    expect(&format!("{give_back} --force"), operator, 0, "Done").await;
    assert!(child_names(client, "/mail/taken").await.is_empty());
    assert_eq!(child_names(client, "/mail/entries").await, [name]);

    let hint = "To undo: zooscope requeue /mail-dead-letter/letter-";
    expect("dead-letter /mail --yes", operator, 2, "no problem names").await;
    expect(
        &format!("dead-letter /mail/entries/{name} --reason bad --yes"),
        operator,
        0,
        hint,
    )
    .await;
    assert!(child_names(client, "/mail/entries").await.is_empty());

    let letter = child_names(client, "/mail-dead-letter").await.remove(0);
    expect(
        &format!("requeue /mail-dead-letter/{letter} --yes"),
        operator,
        0,
        "Done",
    )
    .await;
    assert!(child_names(client, "/mail-dead-letter").await.is_empty());
    let item = client.get_data("/mail/entries/entry-100-0000000001").await;
    assert_eq!(item.unwrap().0, b"mail 0");
}

#[tokio::test]
async fn unreadable_directory_and_free_lock_are_explained() {
    let fixture = Fixture::start().await;
    let owner = private::client(&fixture.zookeeper.connect()).await;
    for path in ["/app/empty", "/app/lock"] {
        zookeeper::put(&owner, path, b"").await;
    }
    let private = private::options(CreateMode::Persistent);
    for path in ["/app/private", "/app/private/child"] {
        owner.create(path, b"", &private).await.unwrap();
    }

    let url = fixture.console.url("");
    let variables = &[("ZOOSCOPE_URL", url.as_str())];
    for command in [
        "ls /app/private",
        "ls /app/private --json",
        "tree /app/private",
    ] {
        expect(command, variables, 1, "(no_auth)").await;
    }
    expect("tree /app", variables, 0, "no read access").await;
    expect("ls /app/empty", variables, 0, "ZNODE").await;

    let holder = format!("/app/lock/{}", kazoo_contender(0));
    owner.create(&holder, b"ann", &EPHEMERAL).await.unwrap();
    expect("who /app/lock", variables, 0, "holding").await;
    owner.delete(&holder, None).await.unwrap();
    expect("who /app/lock", variables, 0, "Free").await;
}
