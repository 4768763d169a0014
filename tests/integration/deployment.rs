//! Support for containers and Kubernetes: variables, the one-time key, the second listener and
//! restarts.

use std::process::Command;

use harness::console::{NO_ZOOKEEPER, run_command, run_command_with_env};
use harness::service::{Service, unused_port};
use harness::user::users_config;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender};
use harness::{ApiClient, Console, Fixture, HTTP, TIMEOUT, eventually, write_private_file};
use serde_json::{Value, json};
use zooscope_protocol::Role;

use crate::routes::{example_url, routes};

fn terminate(console: &Console) {
    assert!(
        Command::new("kill")
            .arg(console.pid().to_string())
            .status()
            .unwrap()
            .success()
    );
}

async fn wait_for_exit(console: &mut Console) {
    eventually("the console exits", TIMEOUT, async || {
        (!console.is_running()).then_some(()).ok_or(())
    })
    .await;
}

#[tokio::test]
async fn key_works_once_and_guards_every_route() {
    let console = Service::start(
        "zooscope --config zooscope.toml --zookeeper 127.0.0.1:1 --listen 127.0.0.1:0",
        &[(
            "zooscope.toml",
            "auth.mode = 'key'\nauth.print_links = true",
        )],
    );
    let link = console.wait_for_word("?key=", 0).await;
    let origin = link.split_once("/?").unwrap().0;

    for (method, path) in routes().into_iter().chain([("GET".into(), "/".into())]) {
        let request = HTTP.request(
            method.parse().unwrap(),
            format!("{origin}{}", example_url(&path)),
        );
        let response = request
            .header("origin", origin)
            .header("x-zooscope", "1")
            .send()
            .await
            .unwrap();

        assert_eq!(
            response.status(),
            if ["/healthz", "/readyz"].contains(&&*path) {
                200
            } else {
                401
            },
            "{method} {path}"
        );
    }

    let response = HTTP.get(&link).send().await.unwrap();
    let cookie = response.headers()["set-cookie"]
        .to_str()
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let request = HTTP
        .get(format!("{origin}/api/v1/session"))
        .header("cookie", cookie)
        .header("host", "any.example");
    assert_eq!(
        request.send().await.unwrap().json::<Value>().await.unwrap()["role"],
        "viewer"
    );
    // The first link is used up. The console prints a second one, which works.
    assert_eq!(HTTP.get(&link).send().await.unwrap().status(), 401);

    assert_eq!(
        HTTP.get(console.wait_for_word("?key=", 1).await)
            .send()
            .await
            .unwrap()
            .status(),
        303
    );
}

#[tokio::test]
async fn log_has_the_command_for_a_key_but_no_key() {
    let console = Service::start(
        "zooscope --config zooscope.toml --zookeeper 127.0.0.1:1 --listen 127.0.0.1:0",
        &[("zooscope.toml", "auth.mode = 'key'")],
    );
    console.wait_for_word("--data-dir", 0).await;

    let log = console.log();
    let command = log
        .lines()
        .find_map(|line| line.strip_prefix("to print a sign-in link, run: zooscope "));
    let arguments: Vec<_> = command.expect(&log).split(' ').collect();
    let (_, output) = run_command(&arguments).await;
    let link = output.lines().find(|line| line.starts_with("http"));

    assert_eq!(
        HTTP.get(link.expect(&output))
            .send()
            .await
            .unwrap()
            .status(),
        303
    );
    assert!(!console.log().contains("key="), "{}", console.log());
}

#[tokio::test]
async fn config_names_sources_and_hides_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let text = format!(
        "[history]\nkeep_days = 3\nmax_mib = 9\n{}",
        users_config(&[("ann", Role::Admin, false)])
    );
    let file = write_private_file(folder.path(), "own.toml", &text);

    let variables = [
        ("ZOOSCOPE__HISTORY__KEEP_DAYS", "7"),
        ("ZOOSCOPE__LISTEN", "127.0.0.1:1"),
        ("ZOOSCOPE__ALERT__0__URL", "https://example.com/canary"),
        ("ZOOSCOPE_ZOOKEEPER", "a=h:1;b=h:2"),
        ("ZOOSCOPE_PORT", "tcp://10.0.0.1:9180"),
    ];

    let arguments = [
        "config",
        "--config",
        file.to_str().unwrap(),
        "--listen",
        "127.0.0.1:2",
    ];
    let (code, output) = run_command_with_env(&arguments, &variables).await;
    assert!(
        code == Some(0) && !output.contains("canary") && !output.contains("argon2"),
        "{output}"
    );

    for (setting, source) in [
        ("history.keep_days = 7", "ZOOSCOPE__HISTORY__KEEP_DAYS"),
        ("history.max_mib = 9", "own.toml"),
        ("listen = \"127.0.0.1:2\"", "--listen"),
        ("cluster.1.name = \"b\"", "ZOOSCOPE_ZOOKEEPER"),
        ("cluster.1.reply_mib = 64", "default"),
        ("auth.mode = \"static\"", "own.toml"),
    ] {
        assert!(
            output
                .lines()
                .any(|line| line.starts_with(setting) && line.ends_with(source)),
            "{setting}: {output}"
        );
    }
}

#[tokio::test]
async fn bad_input_ends_with_code_2_and_one_line() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let in_use = listener.local_addr().unwrap().to_string();
    for (name, value, expected) in [
        ("ZOOSCOPE__LISSTEN", "x", "correct ZOOSCOPE__LISSTEN"),
        ("ZOOSCOPE__ALERT__0__URL_FILE", "/nowhere", "check its path"),
        ("ZOOSCOPE__CLUSTER__0__PRODUCTION", "true", "would override"),
        ("ZOOSCOPE__OPS_LISTEN", &in_use, "choose another address"),
        ("ZOOSCOPE__DATA_DIR", "/proc/nowhere", "choose a folder"),
    ] {
        let (code, output) = run_command_with_env(
            &["--listen", "127.0.0.1:0", "--zookeeper", "127.0.0.1:1"],
            &[(name, value)],
        )
        .await;

        assert!(
            code == Some(2) && output.contains(expected) && output.lines().count() == 1,
            "{name}: {output}"
        );
    }

    assert!(run_command(&["--version"]).await.1.contains("(commit "));
}

#[tokio::test]
async fn ops_listener_hides_paths_and_reports_shutdown() {
    let port = unused_port();
    let top = format!("ops_listen = '127.0.0.1:{port}'\ndrain_s = 4\n");
    let rules =
        "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n[[metric]]\npath = '/**'\n";
    let mut fixture = Fixture::start_with_users(&top, rules, "").await;
    let client = fixture.client().await;

    for lock in ["/hidden/lock", "/open/lock"] {
        zookeeper::put(&client, lock, b"").await;
        client
            .create(&format!("{lock}/{}", kazoo_contender(0)), b"", &EPHEMERAL)
            .await
            .unwrap();
    }

    let wait_for = async |path: &str, text: &str| {
        eventually(text, TIMEOUT, async || {
            let reply = fixture
                .console
                .send(HTTP.get(format!("http://127.0.0.1:{port}{path}")))
                .await;
            if reply.text.contains(text) {
                Ok(reply)
            } else {
                Err(reply.text)
            }
        })
        .await
    };

    assert!(
        !wait_for("/metrics", "/open/lock")
            .await
            .text
            .contains("hidden")
    );

    terminate(&fixture.console);
    assert_eq!(wait_for("/readyz", "stopping").await.status, 503);
    assert_eq!(
        fixture.console.get("/login").await.status,
        200,
        "it still serves"
    );
    wait_for_exit(&mut fixture.console).await;
}

#[tokio::test]
async fn restart_keeps_only_valid_sessions() {
    let config = users_config(&[("ann", Role::Operator, false), ("bob", Role::Admin, false)]);
    let mut console = Console::start_with_config(NO_ZOOKEEPER, &config).await;
    let [ann, bob] = console.sign_in_each(["ann", "bob"]).await;
    let status = async |user: &ApiClient| user.get("/session").await.status;
    terminate(&console);
    wait_for_exit(&mut console).await;
    // Bob's role changes while the console is down, so his session must not survive the restart.
    console.write_config(&config.replace("'admin'", "'viewer'"));
    console.restart().await;
    assert_eq!((status(&ann).await, status(&bob).await), (200, 401));

    console.restart().await;
    assert_eq!(status(&ann).await, 200, "after a crash");

    console.limit_file_size(Some(1));
    assert_eq!(ann.post("/logout", &json!({})).await.status, 204);
    console.restart().await;
    assert_eq!(
        status(&ann).await,
        401,
        "signed out on a full disk, right before a crash"
    );
}
