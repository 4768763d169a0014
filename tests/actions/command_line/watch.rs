//! `zooscope watch`. Each test waits for the row of one change before it makes the next, so the
//! mirror reads every version.

use std::fs::File;
use std::process::{Command, Stdio};

use harness::console::run_command;
use harness::proxy::Proxy;
use harness::user::token_config;
use harness::zookeeper::{self, options, put};
use harness::{Console, Fixture, Peer, TIMEOUT, data_directory, eventually};
use regex::Regex;
use serde_json::{Value, json};
use tempfile::TempDir;
use zookeeper_client::{Acls, CreateMode};
use zooscope_demo::child::Child;

/// A running `zooscope watch` process.
struct Watch {
    child: Child,
    folder: TempDir,
}

impl Watch {
    /// Returns when the command says that it is watching.
    async fn start(arguments: &str, variables: &[(&str, &str)]) -> Self {
        Self::start_with_output(arguments, variables, Stdio::from).await
    }

    async fn start_with_output(
        arguments: &str,
        variables: &[(&str, &str)],
        output: impl FnOnce(File) -> Stdio,
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = |name| File::create(folder.path().join(name)).unwrap();

        let mut command = harness::command(harness::console::binary());
        command
            .arg("watch")
            .args(arguments.split(' '))
            .envs(variables.iter().copied())
            .env("TMPDIR", folder.path())
            .stdin(Stdio::null())
            .stdout(output(file("rows")))
            .stderr(file("messages"));
        let child = Child::spawn_in(&mut command, folder.path()).unwrap();

        let watch = Self { child, folder };
        watch.message("Watching ").await;
        watch
    }

    fn read(&self, file: &str) -> String {
        let bytes = std::fs::read(self.folder.path().join(file)).unwrap();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    async fn wait_for_line(&self, file: &str, text: &str) -> String {
        eventually(text, TIMEOUT, async || {
            let content = self.read(file);
            let mut lines = content.split_inclusive('\n');
            let line = lines.find(|line| line.contains(text) && line.ends_with('\n'));

            line.map(str::to_owned)
                .ok_or_else(|| self.read("rows") + &self.read("messages"))
        })
        .await
    }

    async fn row(&self, text: &str) -> String {
        self.wait_for_line("rows", text).await
    }

    async fn json_row(&self, text: &str) -> Value {
        serde_json::from_str(&self.row(text).await).unwrap()
    }

    async fn message(&self, text: &str) -> String {
        self.wait_for_line("messages", text).await
    }

    async fn assert_ends_quietly(&mut self) {
        let status = eventually("the command ends", TIMEOUT, async || {
            self.child.exit_status().unwrap().ok_or("it is running")
        })
        .await;

        let messages = self.read("messages");
        assert_eq!(status.code(), Some(0), "{messages}");
        assert!(!messages.contains("zooscope:"), "{messages}");
    }
}

#[tokio::test]
async fn rows_explain_a_lock_and_a_value_without_a_console() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    let kazoo = Peer::kazoo(&connect).await;

    let mut watch = Watch::start(&format!("/app --zookeeper {connect}"), &[]).await;
    watch.message("It does not exist yet.").await;
    put(&client, "/elsewhere", b"").await;
    put(&client, "/app/lock", b"").await;
    watch.row("created     /app/lock").await;

    kazoo.hold_lock("ann", "/app/lock").await;
    watch.row("ann holds the lock").await;
    kazoo
        .create_client("bob", "Lock", "/app/lock", json!({}))
        .await;
    kazoo.start_acquiring("bob").await;
    watch.row("bob waits").await;
    kazoo.release("ann").await.unwrap();
    let handover = watch.row("The lock passes from ann to bob").await;

    let (time, rest) = handover.split_once("  ").unwrap();
    assert_eq!(time.replace(char::is_numeric, "0"), "00:00:00.000");
    assert!(rest.starts_with("deleted     /app/lock/"), "{handover}");

    // If several ephemeral znodes are deleted in one transaction, their session seems to have
    // ended. Here a multi deletes them, and the session continues.
    put(&client, "/app/pair", b"").await;
    let ephemerals = ["/app/one", "/app/pair/other"];
    let mut multi = client.new_multi_writer();
    for path in ephemerals {
        client
            .create(path, b"", &zookeeper::EPHEMERAL)
            .await
            .unwrap();
        watch.row(&format!("created     {path}")).await;
        multi.add_delete(path, None).unwrap();
    }
    multi.commit().await.unwrap();

    kazoo
        .create("bob", "second", "Lock", "/app/second", json!({}))
        .await;
    kazoo.hold("second").await;
    watch.row("/app/second/").await;
    kazoo.command(json!({"do": "end", "client": "bob"})).await;
    let cause = watch.row("  cause  ").await;
    assert!(cause.contains("went with its session"), "{cause}");
    assert!(cause.contains("__lock__"), "{cause}");

    put(&client, "/app/config", b"workers=10").await;
    watch.row("created     /app/config  workers=10").await;
    put(&client, "/app/config", b"workers=12").await;
    watch.row("changed     /app/config  workers=10 → 12").await;
    assert!(!watch.read("rows").contains("/elsewhere"));

    let private = CreateMode::Persistent.with_acls(Acls::creator_all());
    client.auth("digest", b"ann:secret").await.unwrap();
    client.create("/app/private", b"", &private).await.unwrap();
    watch.message("not allowed to read some znodes").await;

    harness::run(Command::new("kill").args(["-INT", &watch.child.id().to_string()]));
    watch.assert_ends_quietly().await;
}

#[tokio::test]
async fn text_and_json_escape_control_characters() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    let kazoo = Peer::kazoo(&connect).await;
    put(&client, "/lock", b"").await;

    let text = Watch::start(&format!("--zookeeper {connect}"), &[]).await;
    let lines = Watch::start(&format!("--json --zookeeper {connect}"), &[]).await;

    kazoo.hold_lock("ann\u{202e}", "/lock").await;
    text.row("ann\\u{202e} holds the lock").await;
    let event = lines.json_row("holds the lock").await;
    assert_eq!(event["kind"], "created");
    assert!(event["meaning"]["step"].is_object(), "{event}");

    let name = "bob\x1b[2J\nforged";
    kazoo.create_client(name, "Lock", "/lock", json!({})).await;
    kazoo.start_acquiring(name).await;
    text.row("Next in line").await;
    lines.row("Next in line").await;

    put(&client, "/binary", b"\x1b[2J\x07").await;
    put(&client, "/text", "one\u{202e}\r\nforged".as_bytes()).await;
    text.row("/text  one\\u{202e} forged").await;
    let event = lines.json_row("\"/text\"").await;
    assert_eq!(event["sentence"], "one\u{202e} forged");

    for rows in [text.read("rows"), lines.read("rows")] {
        assert!(!rows.contains(['\x1b', '\x07', '\r', '\u{202e}']), "{rows}");
        assert!(!rows.contains("\nforged"), "{rows}");
    }
}

#[tokio::test]
async fn watch_outlasts_an_outage_and_ends_with_its_reader() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    let proxy = Proxy::start(&server.connect()).await;

    let watch = Watch::start(&format!("--zookeeper {}", proxy.connect()), &[]).await;
    proxy.cut();
    watch.row("connection  stale").await;
    proxy.heal();
    watch.row("  gap  ").await;
    put(&client, "/after", b"").await;
    watch.row("created     /after").await;

    let arguments = format!("--zookeeper {}", server.connect());
    let mut piped = Watch::start_with_output(&arguments, &[], |_| Stdio::piped()).await;
    drop(piped.child.process().stdout.take());
    put(&client, "/unread", b"").await;
    piped.assert_ends_quietly().await;
}

#[tokio::test]
async fn rules_of_a_console_hold_also_after_its_restart() {
    const RULES: &str = "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n\
                         [[mask]]\npath = '/masked/**'\nunless = 'operator'\n";

    let mut fixture = Fixture::start_with_rules(&(token_config("viewer") + RULES)).await;
    let client = fixture.client().await;
    let kazoo = fixture.kazoo().await;
    let url = fixture.console.url("");
    let variables = [("ZOOSCOPE_URL", &*url), ("ZOOSCOPE_TOKEN", "viewer")];
    let watch = Watch::start("--json", &variables).await;

    put(&client, "/hidden/data", b"canary").await;
    put(&client, "/masked/data", b"canary=1").await;
    watch.row("\"/masked/data\"").await;
    put(&client, "/masked/data", b"canary=2").await;
    watch.row("\"data_changed\"").await;

    kazoo.hold_lock("canary", "/masked/lock").await;
    watch.row("\"/masked/lock/").await;
    put(&client, "/open", b"plain").await;
    assert_eq!(watch.json_row("\"/open\"").await["sentence"], "plain");

    fixture.console.restart().await;
    let gap = watch.json_row("the console has restarted").await;
    assert_eq!(gap["kind"], "gap");

    let admin = fixture.console.sign_in("bob").await;
    admin.wait_until_live(TIMEOUT).await;
    put(&client, "/hidden/later", b"canary").await;
    put(&client, "/masked/data", b"canary=3").await;
    put(&client, "/later", b"").await;
    watch.row("\"/later\"").await;

    let rows = watch.read("rows").replace("(hidden)", "");
    assert!(
        !rows.contains("canary") && !rows.contains("hidden"),
        "{rows}"
    );
}

#[tokio::test]
async fn source_without_live_events_is_refused() {
    let files = data_directory("fuzzy-3.9");
    let console = Console::open_files(&[&files.path().join("server")]).await;
    for [flag, source] in [["--from", "."], ["--url", &console.url("")]] {
        let (code, output) = run_command(&["watch", flag, source]).await;
        assert_eq!(code, Some(2), "{output}");
        assert!(output.contains("zooscope log"), "{output}");
    }

    let (code, output) = run_command(&["watch", "--zookeeper", "127.0.0.1:1"]).await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("cannot read ZooKeeper"), "{output}");
}

#[tokio::test]
async fn direct_commands_leave_other_subtrees_unread() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    for number in 0..20 {
        put(&client, &format!("/other/{number}"), &vec![b'x'; 100_000]).await;
    }
    let sent_bytes = async || {
        let metrics = server.four_letter_word("mntr").await.unwrap();
        let mut lines = metrics.lines();
        let bytes = lines.find_map(|line| line.strip_prefix("zk_response_bytes\t"));
        bytes.expect(&metrics).parse::<u64>().unwrap()
    };

    let before = sent_bytes().await;
    let watch = Watch::start(
        &format!("/app/config --zookeeper {}", server.connect()),
        &[],
    )
    .await;
    put(&client, "/app/config", b"workers=10").await;
    watch.row("/app/config").await;

    assert!(sent_bytes().await - before < 100_000);
    assert!(!watch.read("messages").contains("left out"));

    put(&client, "/app/copy", b"workers=10").await;
    for (command, expected) in [
        ("get /app/config", r"\Aworkers=10\z"),
        ("stat /", "numChildren +3\n"),
        ("ls /", r"/app +2 .*\n/other +20 "),
        ("export /app", "3 saved"),
        ("diff /app/config /app/copy", "1 the same"),
        ("ensemble", "standalone"),
    ] {
        let before = sent_bytes().await;
        let line = format!("{command} --zookeeper {}", server.connect());
        let (code, output) = run_command(&Vec::from_iter(line.split(' '))).await;

        assert_eq!(code, Some(0), "{command}: {output}");
        assert!(Regex::new(expected).unwrap().is_match(&output), "{output}");
        assert!(!output.contains("left out"), "{output}");
        assert!(sent_bytes().await - before < 100_000, "{command}");
    }
}
