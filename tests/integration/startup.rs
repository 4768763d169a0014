//! Starting the console: invalid configurations, missing servers, missing privileges.

use std::time::Duration;

use harness::console::{NO_ZOOKEEPER, run_command, run_command_with_env, run_with_config};
use harness::service::unused_port;
use harness::zookeeper::{self, Options, options};
use harness::{Console, HTTP, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::action::{Create, CreateMode};
use zooscope_protocol::api::{ClusterBody, UserBody};
use zooscope_protocol::{Action, Bytes, ClusterStatus, ZnodePath};

#[tokio::test]
async fn invalid_config_exits_with_code_2() {
    for command in ["serve", "check-config"] {
        let (code, output) = run_with_config(command, "lissten = '127.0.0.1:9180'").await;
        assert!(code == Some(2) && output.contains("lissten"), "{output}");
    }

    for (arguments, expected) in [
        (
            vec!["serve", "--zookeeper", "127.0.0.1:notaport"],
            "--zookeeper",
        ),
        (
            vec![
                "serve",
                "--zookeeper",
                "a=127.0.0.1:1",
                "--zookeeper",
                "a=127.0.0.1:2",
            ],
            "--zookeeper",
        ),
        (
            vec!["serve", "--zookeeper", "127.0.0.1:2181/a/../b"],
            "--zookeeper",
        ),
        (vec!["serve", "--listen", "nowhere"], "listen"),
        (
            vec!["serve", "--config", "/nowhere/zooscope.toml"],
            "config",
        ),
        (vec!["serve", "--no-such-flag"], "--no-such-flag"),
    ] {
        let (code, output) = run_command(&arguments).await;
        assert_eq!(code, Some(2), "{arguments:?}: {output}");
        assert!(output.contains(expected), "{arguments:?}: {output}");
    }

    assert_eq!(
        run_command(&["check-config", "--zookeeper", "prod=10.0.0.1:2181"])
            .await
            .0,
        Some(0)
    );
}

#[tokio::test]
async fn read_only_variable_accepts_common_booleans() {
    for (value, is_read_only) in [
        ("1", true),
        ("yes", true),
        ("true", true),
        ("0", false),
        ("no", false),
        ("false", false),
        ("", false),
    ] {
        let (code, output) =
            run_command_with_env(&["check-config"], &[("ZOOSCOPE_READ_ONLY", value)]).await;
        assert_eq!(code, Some(0), "{value:?}: {output}");
        assert_eq!(
            output.contains("actions are disabled"),
            is_read_only,
            "{value:?}: {output}"
        );
    }
}

#[tokio::test]
async fn second_console_on_data_folder_is_refused() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    let folder = console.data_dir();
    let folder = folder.to_str().unwrap();
    let second = [
        "serve",
        "--zookeeper",
        "a=127.0.0.1:1",
        "--listen",
        "127.0.0.1:0",
        "--data-dir",
        folder,
    ];
    let (code, output) = run_command(&second).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(
        output.contains("another console is running") && output.contains(folder),
        "{output}"
    );

    let (code, output) = run_command(&["audit", "verify", "--data-dir", folder]).await;
    assert_eq!(code, Some(0), "verifying needs no lock: {output}");
    console.kill();
    console.restart().await;
}

#[tokio::test]
async fn freeze_applies_on_full_disk() {
    let console = Console::start(NO_ZOOKEEPER).await;
    // A limit of one byte for files makes every write fail, as on a full disk.
    console.limit_file_size(Some(1));
    let reply = console
        .post("/freeze", &json!({"on": true, "reason": "an incident"}))
        .await;
    assert_eq!(reply.status, 200, "{}", reply.text);

    let frozen = console
        .get_json::<UserBody>("/session")
        .await
        .frozen
        .unwrap()
        .to_string();

    assert!(
        frozen.contains("an incident") && frozen.contains("not saved"),
        "{frozen}"
    );
}

#[tokio::test]
async fn unreachable_zookeeper_is_shown_and_retried() {
    let port = unused_port();
    let console = Console::start(&format!("127.0.0.1:{port}")).await;
    eventually("the error names the address", TIMEOUT, async || {
        let info = console.cluster_info().await.info;
        let names_port = info
            .error
            .as_ref()
            .is_some_and(|error| error.to_string().contains(&port.to_string()));
        if names_port && info.status == ClusterStatus::Connecting {
            Ok(())
        } else {
            Err(info)
        }
    })
    .await;

    // The console tries again each second or two.
    tokio::time::sleep(Duration::from_secs(4)).await;
    let log = console.log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("WARN")).collect();
    assert!(
        warnings.len() == 1 && warnings[0].contains(&port.to_string()),
        "{log}"
    );

    let options = Options {
        port: Some(port),
        ..options()
    };
    let _zookeeper = zookeeper::start(options).await;
    console.wait_until_live(Duration::from_secs(30)).await;
}

#[tokio::test]
async fn console_acts_while_first_server_is_down() {
    let zookeeper = zookeeper::start(options()).await;
    let console = Console::start_live(&format!("127.0.0.1:1,{}", zookeeper.connect())).await;
    console
        .execute_action(&Action::Create(Create {
            path: ZnodePath::parse("/created").unwrap(),
            data: Bytes(b"new".to_vec()),
            mode: CreateMode::Persistent,
        }))
        .await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    assert_eq!(client.get_data("/created").await.unwrap().0, b"new");
}

#[tokio::test]
async fn clusters_are_mirrored_independently() {
    let zookeeper = zookeeper::start(options()).await;
    let alive = format!("test={}", zookeeper.connect());
    let dead = "dead=127.0.0.1:1".to_owned();
    let console = Console::start_with(&[&alive, &dead], &[]).await;
    console.wait_until_live(TIMEOUT).await;

    let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
    let statuses: Vec<_> = clusters
        .iter()
        .map(|cluster| (cluster.info.name.as_str(), cluster.info.status))
        .collect();
    assert_eq!(
        statuses,
        [
            ("test", ClusterStatus::Live),
            ("dead", ClusterStatus::Connecting)
        ]
    );
    assert!(clusters[0].stale_ms.is_some_and(|age| age < 5_000));
    assert_eq!(clusters[1].stale_ms, None);

    let ready = HTTP.get(console.url("/readyz")).send().await.unwrap();
    assert_eq!(
        ready.status(),
        200,
        "the console works without the other cluster"
    );
    assert_eq!(ready.text().await.unwrap(), "ready\nnot connected: dead\n");
}

#[tokio::test]
async fn json_log_has_no_plain_line_from_start_to_crash() {
    let folder = tempfile::tempdir().unwrap();
    harness::write_private_file(folder.path(), "arm", "audit-upkeep panic");
    let variables = [
        ("ZOOSCOPE_LOG_FORMAT", "json"),
        ("ZOOSCOPE_FAILPOINTS", folder.path().to_str().unwrap()),
    ];

    let arguments = [
        "serve",
        "--zookeeper",
        NO_ZOOKEEPER,
        "--listen",
        "127.0.0.1:0",
    ];
    let (_, output) = run_command_with_env(&arguments, &variables).await;

    for line in output.lines() {
        let entry: serde_json::Value = serde_json::from_str(line).expect(line);
        assert!(entry["fields"]["message"].is_string(), "{line}");
    }
    for part in ["listening on", "panicked at", "has crashed"] {
        assert!(output.contains(part), "{output}");
    }
}
