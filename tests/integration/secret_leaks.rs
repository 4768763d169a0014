//! Secrets never appear in logs, replies or files, even after a panic.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use harness::queue_fixture::{create_items, dead_letter_action};
use harness::user::{PASSWORD, hex_sha256, session_cookie, token_config};
use harness::{ApiClient, Console, Fixture, TIMEOUT, eventually};
use serde_json::{Value, json};

use crate::auth::start_without_zookeeper;

#[tokio::test]
async fn secrets_never_leak_even_after_panic() {
    let token = "zst-canary-token-0123456789abcdef012345";
    let mut fixture = Fixture::start_with_rules(&token_config(token)).await;
    let client = fixture.client().await;
    create_items(&client, "/canaries/queue", "item", 4).await;

    let mut cookies = Vec::new();
    let console = &fixture.console;

    let mut replies = type_secrets_into_wrong_fields(console).await;

    let (bob, reply) = console.try_sign_in("bob", PASSWORD).await.unwrap();
    cookies.push(
        session_cookie(&reply)
            .unwrap()
            .split_once('=')
            .unwrap()
            .1
            .to_owned(),
    );
    replies.push(reply.text);

    let ci = console.with_headers(&[("authorization", &format!("Bearer {token}"))]);
    replies.push(ci.get("/session").await.text);
    let wrong = console.with_headers(&[("authorization", "Bearer wrong-canary-token")]);
    replies.push(wrong.get("/session").await.text);

    let (name, _) = bob.cookie().split_once('=').unwrap();
    let stale = console.with_cookie(&format!("{name}=stale-canary-cookie"));
    replies.push(stale.get("/session").await.text);
    replies.push(
        bob.post(
            "/session/step-up",
            &json!({"password": "step-canary-password"}),
        )
        .await
        .text,
    );

    panic_during_actions(console, &bob, &mut replies).await;

    for url in [
        "/clusters",
        "/audit?limit=1000",
        "/session",
        "/clusters/test/events",
        "/audit/export?format=csv",
    ] {
        replies.push(bob.get(url).await.text);
    }

    replies.push(bob.metrics().await);
    let password_hash = configured_password_hash(&fixture.console);
    let mut secrets = vec![
        PASSWORD.to_owned(),
        token.to_owned(),
        "typed-canary-as-name".to_owned(),
        "typed-canary-as-password".to_owned(),
        "wrong-canary-token".to_owned(),
        "stale-canary-cookie".to_owned(),
        "step-canary-password".to_owned(),
        password_hash,
    ];
    secrets.extend(cookies);

    // A stored hash would allow an offline search for the token.
    secrets.push(hex_sha256(token));

    let mut outputs = read_outputs(&fixture.console).await;

    outputs.extend(
        replies
            .into_iter()
            .enumerate()
            .map(|(number, text)| (format!("answer {number}"), text)),
    );

    for (source, text) in &outputs {
        for secret in &secrets {
            assert!(
                !text.contains(secret.as_str()),
                "{source} contains {secret}"
            );
        }
    }

    assert_no_core_dumps(&fixture.console);
    assert_restart_closes_actions(&mut fixture.console).await;
}

/// Returns the salt and the hash of a configured password, without the parameters in front of them.
fn configured_password_hash(console: &Console) -> String {
    let phc = console.read_config();
    let phc = phc
        .lines()
        .find_map(|line| line.strip_prefix("password = '$argon2id$v=19$m=19456,t=2,p=1$"))
        .unwrap();

    phc.trim_end_matches('\'').to_owned()
}

async fn type_secrets_into_wrong_fields(console: &Console) -> Vec<String> {
    let as_name = console.try_sign_in("typed-canary-as-name", "x").await;
    let as_password = console.try_sign_in("bob", "typed-canary-as-password").await;
    vec![as_name.unwrap_err().text, as_password.unwrap_err().text]
}

async fn panic_during_actions(console: &Console, bob: &ApiClient, replies: &mut Vec<String>) {
    let items = bob.wait_for_items("/canaries/queue", 4).await;
    for (number, point) in ["reviewed", "intent", "prepared"].into_iter().enumerate() {
        let plan = bob.plan(&dead_letter_action(&items[number])).await.unwrap();
        console.arm_panic_failpoint(point);
        let reply = bob.post_confirmation(&plan, &format!("p-{number}")).await;
        assert_eq!(reply.status, 500, "{point}: {}", reply.text);
        replies.push(reply.text);
    }

    let log = console.log();
    assert_eq!(
        log.matches("an execution failed unexpectedly").count(),
        3,
        "{log}"
    );

    let plan = bob.plan(&dead_letter_action(&items[3])).await.unwrap();
    let done = bob.post_confirmation(&plan, "p-9").await;
    assert_eq!(done.status, 200, "actions still work: {}", done.text);
}

/// The name and text of the log, the environment, the command line and each data file.
async fn read_outputs(console: &Console) -> Vec<(String, String)> {
    let process = format!("/proc/{}", console.pid());
    let mut outputs = vec![
        ("log".to_owned(), console.log()),
        (
            "environment".to_owned(),
            read_lossy(format!("{process}/environ")),
        ),
        (
            "command line".to_owned(),
            read_lossy(format!("{process}/cmdline")),
        ),
    ];

    // Give the console time to write the files that it saves in the background.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    for entry in std::fs::read_dir(console.data_dir()).unwrap().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let mode = entry.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "only the owner can read {name}");
        outputs.push((name, read_lossy(entry.path().display().to_string())));
    }

    assert!(
        outputs
            .iter()
            .any(|(name, text)| name == "audit.db" && !text.is_empty()),
        "the audit log was searched"
    );

    outputs
}

fn assert_no_core_dumps(console: &Console) {
    let process = format!("/proc/{}", console.pid());
    let limits = read_lossy(format!("{process}/limits"));
    // The four words of this name are followed by the soft limit and the hard limit.
    let core = limits
        .lines()
        .find(|line| line.starts_with("Max core file size"))
        .unwrap_or_default();
    assert_eq!(
        core.split_whitespace().skip(4).take(2).collect::<Vec<_>>(),
        ["0", "0"],
        "{limits}"
    );
}

fn read_lossy(path: String) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

async fn assert_restart_closes_actions(console: &mut Console) {
    console.restart().await;
    let bob = console.sign_in("bob").await;
    eventually("no action is open", TIMEOUT, async || {
        let open: Value = bob
            .get_json("/audit?each=action&outcome=open&limit=100")
            .await;
        let entries = open["items"].as_array().unwrap().clone();
        if entries.is_empty() {
            Ok(())
        } else {
            Err(entries)
        }
    })
    .await;
}

#[tokio::test]
async fn restart_keeps_sign_in_throttle() {
    let mut console = start_without_zookeeper("").await;
    // Seven sign-ins fail, each followed by a pause of this many seconds. The first five attempts
    // are not throttled. After that the throttle demands delays of 5, 10 and 20 seconds. The pauses
    // outlast the first two, and the last one is still running after the restart.
    for pause in [0, 0, 0, 0, 6, 11, 0] {
        assert_eq!(
            console
                .try_sign_in("ann", "wrong")
                .await
                .unwrap_err()
                .status,
            401
        );
        tokio::time::sleep(Duration::from_secs(pause)).await;
    }

    assert_eq!(
        console
            .try_sign_in("ann", PASSWORD)
            .await
            .unwrap_err()
            .status,
        429
    );

    let file = console.data_dir().join("throttle.json");
    eventually("the throttle is saved", TIMEOUT, async || {
        let saved = std::fs::read_to_string(&file).unwrap_or_default();
        if saved.contains("[\"ann\",7,") {
            Ok(())
        } else {
            Err(saved)
        }
    })
    .await;

    console.restart().await;
    assert_eq!(
        console
            .try_sign_in("ann", PASSWORD)
            .await
            .unwrap_err()
            .status,
        429
    );
    console.sign_in("bob").await;
}
