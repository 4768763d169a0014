//! `zooscope open` shows recorded data directories, with the rules of a running console and without
//! actions.

use std::io::Read as _;
use std::ops::ControlFlow;
use std::path::Path;
use std::process::Output;

use flate2::read::GzDecoder;
use harness::console::{FILES_CLUSTER, NO_ZOOKEEPER, binary, run_command};
use harness::user::{USERS, users_config};
use harness::{ApiClient, Console, Reply, data_directory, long_data_directory, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::api::{CERTAINTY_HEADER, STATUS_HEADER, ZXID_HEADER};
use zooscope_protocol::cluster::files::{
    Certainty, ChangeKind, ChangePage, FilesActivity, FilesSummary, LoggedChange, Total,
};
use zooscope_protocol::{Node, RefusalCode, Timestamp, Zxid};
use zooscope_replay::{DataDirectory, DirectoryListing, LoadOptions};

/// In `incident-3.8`, the last transaction before the recursive delete of `/shop/config`.
const BEFORE_DELETE: Zxid = Zxid(0x15e);
/// A time between [`BEFORE_DELETE`] and the delete, by the clients' clock.
const BEFORE_DELETE_TIME: Timestamp = Timestamp(1_798_247_069_306);
const OPERATOR_SESSION: &str = "0x01000033e56a0004";
const PASSWORD_HASH: &str = "dgfTpDUWx";

async fn get(user: &ApiClient, route: &str) -> Reply {
    user.get(&format!("/clusters/{FILES_CLUSTER}/{route}"))
        .await
}

async fn changes(user: &ApiClient, query: &str) -> ChangePage {
    get(user, &format!("files/changes?{query}")).await.json()
}

/// Downloads an export, and returns its uncompressed text.
async fn export(user: &ApiClient, query: &str) -> String {
    let url = format!("/clusters/{FILES_CLUSTER}/export?acl=true&{query}");
    let response = user.request("GET", &url).send().await.unwrap();
    assert_eq!(response.status(), 200, "{query}");

    let mut text = String::new();
    GzDecoder::new(&*response.bytes().await.unwrap())
        .read_to_string(&mut text)
        .unwrap();
    text
}

#[tokio::test]
async fn files_show_any_moment_and_refuse_actions() {
    let files = data_directory("incident-3.8");
    let console = Console::open_files(&[&files.path().join("server/data")]).await;

    let summary: FilesSummary = get(&console, "files").await.json();
    assert_eq!(summary.last.zxid, Zxid(0x16e));
    assert!(summary.digests_checked > 0);
    assert_eq!(summary.digests_wrong, 0);

    let locks = get(&console, "locks").await;
    assert_eq!(locks.headers[STATUS_HEADER], "files");
    assert!(locks.text.contains("/shop/locks/left"), "{}", locks.text);

    assert_past_tree(&console).await;
    assert_export_is_true(&console, &files.truth()).await;
    assert_changes_and_totals(&console).await;

    let release =
        json!({"type": "release", "path": "/shop/locks/left/x", "czxid": "1", "version": 0});
    for (route, body) in [
        ("plans", release),
        ("incidents/1/mute", json!({"minutes": 1})),
    ] {
        let url = format!("/clusters/{FILES_CLUSTER}/{route}");
        let reply = console.post(&url, &body).await;
        assert_eq!(
            reply.error_response().code,
            RefusalCode::ReadOnly,
            "{route}"
        );
    }
    console.assert_no_panic();
}

async fn assert_past_tree(console: &ApiClient) {
    let deleted = get(console, "node?path=/shop/config/large").await;
    assert_eq!(deleted.error_response().code, RefusalCode::NoNode);

    let at = BEFORE_DELETE_TIME;
    let reply = get(console, &format!("node?path=/shop/config/large&at={at}")).await;
    assert_eq!(reply.headers[CERTAINTY_HEADER], "exact");
    assert_eq!(reply.headers[ZXID_HEADER], BEFORE_DELETE.to_string());
    assert_eq!(reply.json::<Node>().data.0.len(), 10_000);

    for (route, expected) in [
        ("node/data?path=/shop/config/service-1/limits", "\"max\":10"),
        (
            "node/values?path=/shop/config/service-1/limits",
            "\"version\":0",
        ),
        ("children?path=/shop/config", "service-3"),
        ("search?q=service-3", "/shop/config/service-3"),
    ] {
        let reply = get(console, &format!("{route}&at={at}")).await;
        assert!(reply.text.contains(expected), "{route}: {}", reply.text);
    }

    let after_the_end = get(console, "export?path=/&zxid=99999").await;
    assert_eq!(
        after_the_end.error_response().code,
        RefusalCode::BeforeHistory
    );
}

async fn assert_export_is_true(console: &ApiClient, truth: &Value) {
    let text = export(console, &format!("path=/shop/config&zxid={BEFORE_DELETE}")).await;
    assert!(text.contains(PASSWORD_HASH));
    assert!(text.contains(&"0123456789".repeat(1_000)));

    let lines: Vec<&str> = text.lines().collect();
    let path = |line: &&str| {
        let line: Value = serde_json::from_str(line).unwrap();
        line["path"].as_str().unwrap().to_owned()
    };
    let mut exported: Vec<String> = lines[1..lines.len() - 1].iter().map(path).collect();
    exported.sort();

    let paths = truth["moments"][0]["nodes"].as_object().unwrap().keys();
    let mut expected: Vec<String> = paths.cloned().collect();
    expected.retain(|path| path.starts_with("/shop/config"));
    expected.sort();
    assert_eq!(exported, expected);
}

async fn assert_changes_and_totals(console: &ApiClient) {
    let query = "path=/shop/config/service-1/limits&limit=2";
    let page = changes(console, query).await;
    let [deletion, write] = &page.items[..] else {
        panic!("{page:?}")
    };
    assert_eq!(deletion.kind, ChangeKind::Deleted);
    assert_eq!(deletion.session.to_string(), OPERATOR_SESSION);
    assert_eq!(write.after.as_ref().unwrap().text(), Some("{\"max\":10}"));

    let rest = changes(console, &format!("{query}&before={}", page.next.unwrap())).await;
    let [creation] = &rest.items[..] else {
        panic!("{rest:?}")
    };
    assert_eq!((creation.kind, rest.next), (ChangeKind::Created, None));
    assert_eq!(creation.after, write.before);

    let expired = changes(console, "session=0x1000033e56a0008").await;
    assert_eq!(expired.items[0].kind, ChangeKind::SessionExpired);
    assert_eq!(expired.items[0].client.as_deref(), Some("dies"));

    let totals: Vec<Total> = get(console, "files/totals").await.json();
    let heartbeat = totals.iter().find(|total| {
        total
            .path
            .as_ref()
            .is_some_and(|path| path.as_str() == "/shop/heartbeat")
    });
    assert!(
        heartbeat.is_some_and(|total| total.bytes >= 120 * 200),
        "{totals:?}"
    );

    let errors: Vec<Total> = get(console, "files/totals?by=error").await.json();
    // -110 is ZooKeeper's error code `NodeExists`.
    let is_node_exists = |total: &Total| total.error == Some(-110) && total.writes >= 25;
    assert!(errors.iter().any(is_node_exists), "{errors:?}");
}

#[tokio::test]
async fn files_follow_the_rules_of_the_configuration() {
    let files = data_directory("incident-3.8");
    let data_dir = files.path().join("unused");
    let config = format!(
        "data_dir = '{}'\n{}\n[[cluster]]\nname = 'prod'\nzookeeper = '{NO_ZOOKEEPER}'\n\
         [[mask]]\ncluster = 'prod'\npath = '/shop/config/**'\n\
         [[policy]]\ncluster = 'prod'\npath = '/shop/heartbeat'\ndeny = {{ viewer = ['view'] }}\n\
         [[policy]]\npath = '/shop/jobs/**'\ndeny = {{ viewer = ['view'] }}\n\
         [[policy]]\npath = '/shop/config/service-3/**'\ndeny = {{ viewer = ['view'] }}\n",
        data_dir.display(),
        users_config(&USERS),
    );
    let folder = files.path().join("server/data");
    let console = Console::open_files_with_config(&[&folder], &config).await;

    let anonymous = get(&console, "files").await;
    assert_eq!(anonymous.error_response().code, RefusalCode::NotSignedIn);
    let [vic, bob] = console.sign_in_each(["vic", "bob"]).await;

    let at = BEFORE_DELETE_TIME;
    // This is `{"max":10}` in base64.
    let masked = "eyJtYXgiOjEwfQ";
    for (route, secret) in [
        ("files/changes?limit=1000".to_owned(), masked),
        ("files/changes?limit=1000".to_owned(), "heartbeat"),
        ("files/totals".to_owned(), "heartbeat"),
        // This number is the growth of `/shop`. It must not reach the viewer, because it includes
        // `/shop/jobs`.
        ("files/activity".to_owned(), r#""znodes":42"#),
        ("files/deletions?q=SERVICE".to_owned(), "service-3"),
        (format!("children?path=/shop&at={at}"), "heartbeat"),
        (format!("search?q=heart&at={at}"), "heartbeat"),
        (
            format!("node?path=/shop/config/service-1/limits&at={at}"),
            masked,
        ),
        ("node?path=/shop/guarded".to_owned(), PASSWORD_HASH),
    ] {
        assert!(get(&bob, &route).await.text.contains(secret), "{route}");

        let reply = get(&vic, &route).await;
        assert_eq!(reply.status, 200, "{route}");
        assert!(!reply.text.contains(secret), "{route}");
    }

    let query = format!("path=/shop&zxid={BEFORE_DELETE}");
    let complete = export(&bob, &query).await;
    let redacted = export(&vic, &format!("{query}&allow_incomplete=true")).await;
    for secret in ["heartbeat", "01234567890123456789", PASSWORD_HASH] {
        assert!(complete.contains(secret), "{secret}");
        assert!(!redacted.contains(secret), "{secret}");
    }

    let masked = changes(&vic, "path=/shop/config&subtree=true").await.items;
    let has_data = |change: &LoggedChange| change.before.is_some() || change.after.is_some();
    assert!(!masked.is_empty() && !masked.iter().any(has_data));
    assert!(!data_dir.exists());
}

#[tokio::test]
async fn export_in_a_gap_of_the_files_is_refused() {
    let files = data_directory("ensemble-3.9");
    let console = Console::open_files(&[&files.path().join("server-1/data")]).await;

    let summary: FilesSummary = get(&console, "files").await.json();
    let mut doubts = summary.uncertain.iter().map(|range| range.certainty);
    assert!(doubts.any(|certainty| certainty == Certainty::Gap));

    let missing = Zxid(0x1_0000_0100);
    let reply = get(&console, &format!("export?path=/&zxid={missing}")).await;
    assert_eq!(reply.error_response().code, RefusalCode::BeforeHistory);
    assert_eq!(reply.headers[CERTAINTY_HEADER], "gap");
}

#[tokio::test]
async fn files_that_end_in_a_gap_open_before_it() {
    let files = data_directory("incident-3.8");
    let data = files.path().join("server/data/version-2");
    for name in ["log.69", "snapshot.67", "snapshot.fe"] {
        std::fs::remove_file(data.join(name)).unwrap();
    }
    let console = Console::open_files(&[&data]).await;

    let summary: FilesSummary = get(&console, "files").await.json();
    let mut ranges = summary.uncertain.iter();
    let gap = ranges.find(|range| range.certainty == Certainty::Gap);
    let last_good = gap.unwrap().from.zxid;

    let reply = get(&console, "locks").await;
    assert_eq!(reply.headers[CERTAINTY_HEADER], "exact");
    assert_eq!(reply.headers[ZXID_HEADER], last_good.to_string().as_str());
    assert!(changes(&console, "limit=1").await.items[0].zxid > last_good);
}

#[tokio::test]
async fn command_names_its_moment_if_files_end_in_a_gap() {
    const NOTE: &str = "The files end in a gap. Using the last reliable moment";

    let files = data_directory("incident-3.8");
    let data = files.path().join("server/data/version-2");
    let command = ["locks", "--from", data.to_str().unwrap()];
    let (_, output) = run_command(&command).await;
    assert!(!output.contains(NOTE), "{output}");

    for name in ["log.69", "snapshot.67", "snapshot.fe"] {
        std::fs::remove_file(data.join(name)).unwrap();
    }
    let (_, output) = run_command(&command).await;
    assert!(output.contains(NOTE), "{output}");
}

#[tokio::test]
async fn open_refuses_a_folder_without_zookeeper_files() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();

    let (code, output) = run_command(&["open", path]).await;
    assert_eq!((code, output.lines().count()), (Some(2), 1), "{output}");
    assert!(output.contains(path), "{output}");
}

#[test]
fn closed_terminal_ends_the_console_and_removes_its_files() {
    const TERMINAL: &str = "
import os, pty, signal, sys
signal.alarm(120)
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], sys.argv[1:])
with open(terminal) as lines:
    next(line for line in lines if 'There are no gaps' in line)
    assert os.listdir(os.environ['TMPDIR'])
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))";

    let files = data_directory("incident-3.8");
    let folder = tempfile::tempdir().unwrap();

    let mut command = harness::command("python3");
    command.args(["-c", TERMINAL]).arg(binary());
    command
        .args(["open", "--listen", "127.0.0.1:0"])
        .arg(files.path().join("server"));
    let output = command.env("TMPDIR", folder.path()).output().unwrap();

    assert!(output.status.success(), "{output:?}");
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn large_multis_shorten_the_lookback() {
    let mut server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    for parts in [100, 100, 1, 1, 1] {
        let mut multi = client.new_multi_writer();
        for _ in 0..parts {
            multi.add_set_data("/", b"", None).unwrap();
        }
        multi.commit().await.unwrap();
    }
    server.kill9();

    let listing = DirectoryListing::find(&[server.directory().join("data")]).unwrap();
    let mut progress = |_, _| ControlFlow::Continue(());
    let directory = DataDirectory::load(&listing, &LoadOptions::default(), &mut progress).unwrap();

    let last = directory.last();
    // `go_back` goes back a number of transactions, but allows only three changes for each, and
    // every part of a multi is a change. With 10, it passes the three small transactions and ends
    // after the first large multi. The largest count goes back to the start.
    let distances = [2, 10, usize::MAX].map(|count| last.0 - directory.go_back(last, count).0);
    assert_eq!(distances, [2, 4, last.0]);
}

#[tokio::test]
async fn long_logs_are_read_from_their_end() {
    let server = long_data_directory().await;
    let data = server.directory().join("data");
    let console = Console::begin_opening(&[&data], "", Some("files-shown")).await;
    console.wait_for_failpoint().await;

    let counter: Node = get(&console, "node?path=/counter").await.json();
    assert_eq!(counter.stat.version, 30_000);
    let early = format!("path=/tenants&zxid={}", counter.stat.czxid);
    assert_eq!(
        get(&console, &format!("export?{early}"))
            .await
            .error_response()
            .code,
        RefusalCode::NotLive
    );
    assert_eq!(
        get(&console, "problems").await.json::<Value>()["incomplete"],
        true
    );
    assert!(
        !get(&console, "files/summary")
            .await
            .text
            .contains("no gaps")
    );

    console.disarm_failpoint();
    console.wait_until_opened().await;
    assert!(export(&console, &early).await.contains("gold"));
    assert_eq!(
        get(&console, "problems").await.json::<Value>()["incomplete"],
        false
    );
    assert!(
        get(&console, "files/summary")
            .await
            .text
            .contains("no gaps")
    );

    let activity: FilesActivity = get(&console, "files/activity").await.json();
    let deletions = Vec::from_iter(
        activity
            .deletions
            .iter()
            .map(|deletion| (deletion.path.as_str(), deletion.znodes)),
    );
    assert_eq!(deletions, [("/tenants", 3)]);
    let growth = Vec::from_iter(
        activity
            .growth
            .iter()
            .map(|growth| (growth.path.as_str(), growth.znodes, growth.bytes)),
    );
    assert_eq!(
        growth,
        [
            ("/deep", 81, 400),
            ("/jobs/mail", 41, 203),
            ("/counter", 1, 5)
        ]
    );

    assert_small_disk_is_announced(&data);
    assert_small_memory_is_announced(&data);

    // Damage the oldest log. A command that needs only the latest state never reads it.
    std::fs::write(data.join("version-2/log.1"), "ZK").unwrap();
    for (command, is_read) in [
        (&["get", "/counter"][..], false),
        (&["queues"], false),
        (&["problems"], true),
        (&["log", "--sum", "path"], true),
    ] {
        let (code, output) =
            run_command(&[command, &["--from", data.to_str().unwrap()]].concat()).await;
        assert_eq!(
            (code, output.contains("log.1 is cut off")),
            (Some(0), is_read),
            "{output}"
        );
        assert_eq!(
            output.contains("problems can be missing"),
            command == ["queues"],
            "{output}"
        );
    }
}

/// Runs `zooscope ls` after a shell command, whose mounts no other process sees.
fn list_with_mounts(mount: &str, data: &Path) -> Output {
    let script = format!(r#"{mount} && exec "$0" ls --from "$1""#);
    let folder = tempfile::tempdir().unwrap();

    let mut command = harness::command("unshare");
    command
        .args(["--map-root-user", "--mount", "sh", "-c", &script])
        .arg(binary())
        .arg(data);
    command.env("TMPDIR", folder.path()).output().unwrap()
}

fn assert_small_memory_is_announced(data: &Path) {
    for (limit, is_short) in [("1024", true), ("1073741824", false), ("max", false)] {
        let mount = format!(
            "mount -t tmpfs tmpfs /sys/fs/cgroup && echo {limit} > /sys/fs/cgroup/memory.max"
        );
        let output = list_with_mounts(&mount, data);

        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        assert_eq!(
            errors.contains("of memory, and only"),
            is_short,
            "{limit}: {errors}"
        );
    }
}

fn assert_small_disk_is_announced(data: &Path) {
    let output = list_with_mounts(r#"mount -t tmpfs -o size=64k tmpfs "$TMPDIR""#, data);

    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{errors}");
    assert!(
        errors.starts_with("Warning: These files need about"),
        "{errors}"
    );
    assert!(errors.contains("cannot keep the index"), "{errors}");
}
