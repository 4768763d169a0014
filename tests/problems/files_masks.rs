//! Tests that masks apply to every moment of a data directory, in `zooscope open` and in the
//! commands with `--from --config`.

use harness::console::run_command;
use harness::user::{USERS, users_config};
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender, options, put};
use harness::{Console, write_private_file};
use serde_json::json;
use zooscope_protocol::{Node, Timestamp};

const USER_ID: &str = "3f2b8c1e-5a47-4d09-9b6e-0c1d2e3f4a5b";

#[tokio::test]
async fn secrets_are_masked_in_files_even_after_their_deletion() {
    let mut server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;

    let deleted = "/kafka/config/users/ann";
    let clickhouse = format!("/clickhouse/access/uuid/{USER_ID}");
    let secrets = [
        deleted,
        &clickhouse,
        "/ci/keystorage/gerrit/app/app/ssh",
        "/own/secret",
    ];
    // These znodes have the same names as the secrets of known applications, but belong to none.
    let plain = [
        "/shop/config/users/ann",
        "/shop/access/uuid/1",
        "/shop/keystorage/a",
    ];

    for path in [
        "/kafka/controller_epoch",
        "/ci/zuul/merger/result-data",
        "/ci/zuul/merger/waiters",
        "/lock",
    ] {
        put(&client, path, b"").await;
    }
    for path in secrets {
        put(&client, path, b"ATTACH canary").await;
    }
    for path in plain {
        put(&client, path, b"canary").await;
    }
    let holder = format!("/lock/{}", kazoo_contender(0));
    let (stat, _) = client.create(&holder, b"canary", &EPHEMERAL).await.unwrap();
    // Wait until the server's clock has advanced, so that the deletions get a later time than the
    // creation.
    while client.set_data("/lock", b"", None).await.unwrap().mtime == stat.ctime {}

    // The console recognises Kafka by `controller_epoch`. This secret must stay masked even after
    // that znode is deleted.
    let left_behind = "/kafka/config/users/bob";
    put(&client, left_behind, b"canary").await;
    put(&client, "/shop/plain", b"canary").await;
    for path in ["/kafka/controller_epoch", deleted] {
        client.delete(path, None).await.unwrap();
    }
    server.stop().await;

    let config = format!(
        "{}[[mask]]\npath = '/own/**'\n[[mask]]\npath = '/lock/**'\n",
        users_config(&USERS)
    );
    let data = server.directory().join("data");
    let console = Console::open_files_with_config(&[&data], &config).await;
    let [viewer, admin] = console.sign_in_each(["vic", "bob"]).await;

    let folder = tempfile::tempdir().unwrap();
    let file = write_private_file(folder.path(), "rules.toml", &config);
    let at = format!("{:#x}", stat.czxid);
    let shows_canary = async |command: &[&str], has_config: bool| {
        let mut arguments = [command, &["--from", data.to_str().unwrap()]].concat();
        arguments.extend(
            has_config
                .then(|| ["--config", file.to_str().unwrap()])
                .into_iter()
                .flatten(),
        );
        run_command(&arguments).await.1.contains("canary")
    };

    for path in secrets.iter().chain(&plain) {
        let url = format!(
            "/clusters/files/node?path={path}&at={}",
            json!(Timestamp(stat.ctime)).as_str().unwrap()
        );
        let is_plain = plain.contains(path);
        assert_eq!(
            viewer.get_json::<Node>(&url).await.data.0.is_empty(),
            !is_plain,
            "{path}"
        );
        assert!(
            !admin.get_json::<Node>(&url).await.data.0.is_empty(),
            "{path}"
        );
    }

    for path in secrets {
        assert!(
            !shows_canary(&["get", path, "--at", &at], true).await,
            "{path}"
        );
    }
    assert!(shows_canary(&["get", "/shop/plain"], true).await);

    let changes = format!("/clusters/files/files/changes?path={deleted}");
    assert_ne!(
        viewer.get(&changes).await.text,
        admin.get(&changes).await.text
    );

    for command in [
        &["get", "/own/secret"][..],
        &["get", left_behind],
        &["locks"],
        &["who", "/lock"],
        &["history", "/lock"],
        &["log", "--data", deleted],
    ] {
        assert!(shows_canary(command, false).await, "{command:?}");
        assert!(!shows_canary(command, true).await, "{command:?}");
    }
}
