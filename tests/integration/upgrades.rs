//! Tests data folders of other versions, and the rule that the format of a store never changes
//! without a migration step.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use harness::console::NO_ZOOKEEPER;
use harness::data_folder::{LOCK, Start, Trial, UsedFolder, read_files};
use harness::exact_tree::{
    ALL, ExactZnode, OWNER, TreeClient, anyone, assert_continues, digest_entry, exact_tree,
};
use harness::operation::import;
use harness::requirements::package_file;
use harness::zookeeper::{self, options};
use harness::{ApiClient, Fixture, TIMEOUT, eventually};
use rusqlite::Connection;
use serde_json::{Value, json};
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{AuditKind, AuditPage};
use zooscope_protocol::api::LockBody;
use zooscope_protocol::api::cluster_settings::ClusterList;
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::history::{ContentionMap, IncidentPage, LockTimeline, RecordedPeriod};

/// The folders of releases were recorded at this address. A cluster at another one would start a
/// new recording.
const UNUSED_ADDRESS: &str = "127.0.0.1:2";
/// The oldest folder. Its history has only one hold, of `worker-1`.
const UNRELEASED_FOLDER: &str = "data-folders/layout-5";

fn old_folders() -> Vec<PathBuf> {
    let entries = fs::read_dir(package_file("data-folders")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let folders: Vec<_> = paths.filter(|path| path.is_dir()).collect();

    assert!(!folders.is_empty());
    folders
}

fn release_folders() -> Vec<PathBuf> {
    let mut folders = old_folders();
    folders.retain(|folder| !folder.ends_with(UNRELEASED_FOLDER));

    assert!(!folders.is_empty());
    folders
}

/// Returns a configuration that never archives the audit entries of the old folders, however old
/// they get.
fn config(connect: &str) -> String {
    format!("[audit]\nkeep_days = 36500\n[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n")
}

async fn assert_upgraded(trial: &Trial, console: &ApiClient) {
    let (code, output) = trial.command(&["audit", "verify"]).await;
    assert!(code == Some(0) && output.contains("intact"), "{output}");
    assert!(!output.starts_with("0 entries"), "{output}");

    let recipes: Value = console.get_json("/recipes").await;
    let kept = recipes["kept"].as_array().unwrap();
    assert!(kept.contains(&json!("billing")), "{kept:?}");
    let clusters: ClusterList = console.get_json("/cluster-settings").await;
    assert_eq!(clusters.items[1].settings.name, "shop");
}

#[tokio::test]
async fn old_folder_keeps_log_undos_recipes_and_clusters() {
    for folder in old_folders() {
        let server = zookeeper::start(options()).await;
        let client = zookeeper::client(&server.connect()).await;
        zookeeper::put(&client, "/shop", b"").await;

        let mut trial = Trial::new(&folder, &config(&server.connect()));
        let console = trial.start_listening().await;
        console.wait_until_live(TIMEOUT).await;
        assert_upgraded(&trial, &console).await;

        let unfreeze = json!({"on": false, "reason": "the undos need actions"});
        let reply = console.post("/freeze", &unfreeze).await;
        assert_eq!(reply.status, 200, "{}", reply.text);

        // One deletion was an action, and the other a job that is stored with the kind `batch`.
        let deletions: AuditPage = console
            .get_json("/audit?each=action&kind=delete,delete_tree")
            .await;
        assert_eq!(deletions.items.len(), 2, "{deletions:#?}");
        for entry in deletions.items {
            assert_ne!(entry.kind, AuditKind::Batch);
            let undo = json!({"type": "restore", "audit_id": entry.audit_id});
            console.perform(&undo).await;
        }
        for (path, data) in [
            ("/shop/config/limits", r#"{"max":5}"#),
            ("/shop/old/a", "one"),
        ] {
            assert_eq!(client.get_data(path).await.unwrap().0, data.as_bytes());
        }

        // Saving again must keep the password.
        let list: Value = console.get_json("/cluster-settings").await;
        let form = json!({"settings": list["items"][1]["settings"]});
        assert_eq!(
            console.put("/cluster-settings/shop", &form).await.status,
            204
        );
        let saved = fs::read_to_string(trial.data_dir().join("clusters.json")).unwrap();
        assert!(saved.contains("fixture-password") && saved.contains("version"));
        assert_upgraded(&trial, &console).await;
    }
}

/// The holders and the waiters of the lock at a moment.
async fn contenders_at(console: &ApiClient, at: Timestamp) -> [Vec<String>; 2] {
    let url = format!("/clusters/test/locks/at?path={LOCK}&at={at}");
    let lock = console.get_json::<LockBody>(&url).await.lock;

    [lock.holders, lock.waiters].map(|members| {
        let members = members.into_iter();
        members.filter_map(|member| member.identity).collect()
    })
}

/// Asserts that the recorded history has the events that `data-folders/README.md` describes.
async fn assert_history(console: &ApiClient) {
    let period: RecordedPeriod = console.get_json("/clusters/test/history").await;
    let from = period.since.unwrap();
    let to = Timestamp(from.0 + 600_000);
    let url = |view: &str| format!("/clusters/test/history/{view}from={from}&to={to}");
    assert_eq!(period.full_since, Some(from));

    let timeline: LockTimeline = console.get_json(&url(&format!("lock?path={LOCK}&"))).await;
    let [first, second, third] = timeline.contenders.as_slice() else {
        panic!("{timeline:?}");
    };
    assert_eq!(first.ended, second.acquired);
    assert!(second.ended.is_some() && third.ended.is_none());

    for (at, holder, waiters) in [
        (first.joined, "worker-1", vec![]),
        (second.joined, "worker-1", vec!["worker-2"]),
        (second.acquired.unwrap(), "worker-2", vec![]),
        (third.joined, "worker-3", vec![]),
    ] {
        let [found_holders, found_waiters] = contenders_at(console, at).await;
        assert_eq!(found_holders, [holder], "{at}");
        assert_eq!(found_waiters, waiters, "{at}");
    }

    let queue: QueueHistory = console.get_json(&url("queue?path=/queues/mail&")).await;
    assert!(queue.depth.contains(&Some(3.0)), "{queue:?}");
    let contention: ContentionMap = console.get_json(&url("contention?")).await;
    assert!(contention.row(LOCK).unwrap().blocked_ms > 10_000);

    // The waiting either has a holder who caused it, or the profile says that holders are unknown.
    let profile: ContentionProfile = console
        .get_json(&url(&format!("profile?path={LOCK}&")))
        .await;
    let has_holder = profile.clients.iter().any(|client| client.caused_ms > 0);
    assert_ne!(has_holder, profile.figures.lacks_holders, "{profile:?}");

    let incidents: IncidentPage = console.get_json("/clusters/test/incidents").await;
    let holder = first.session.unwrap();
    let mut incidents = incidents.items.iter();
    assert!(incidents.any(|incident| incident.sessions.contains(&holder)));
}

#[tokio::test]
async fn folder_of_a_release_keeps_history_alerts_and_freeze() {
    for folder in release_folders() {
        let receiver = format!("[[alert]]\nurl = 'http://{NO_ZOOKEEPER}'\n");
        let mut trial = Trial::new(&folder, &(config(UNUSED_ADDRESS) + &receiver));
        let console = trial.start_listening().await;
        assert_history(&console).await;

        let session: Value = console.get_json("/session").await;
        assert_eq!(session["frozen"]["code"], "frozen");

        eventually("a saved alert is sent", TIMEOUT, async || {
            let output = trial.output();
            let is_sent = output.contains("cannot deliver an alert");
            is_sent.then_some(()).ok_or(output)
        })
        .await;

        // The sessions, invitations and failed sign-ins have expired, so only the log shows that
        // their files are readable.
        let output = trial.output();
        assert!(!output.contains("cannot read"), "{output}");
    }
}

/// Asserts that `actual` has every value of `expected`. Later versions may add fields to objects.
#[track_caller]
fn assert_contains(actual: &Value, expected: &Value, place: &str) {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            // An explanation is a verdict about the figures, and a later version may know better.
            for (name, field) in fields.iter().filter(|(name, _)| *name != "explanation") {
                assert_contains(&actual[name], field, &format!("{place}.{name}"));
            }
        }
        (Value::Array(items), Value::Array(expected)) if items.len() == expected.len() => {
            for (index, (item, expected)) in items.iter().zip(expected).enumerate() {
                assert_contains(item, expected, &format!("{place}[{index}]"));
            }
        }
        _ => assert_eq!(actual, expected, "{place}"),
    }
}

/// Asserts that two charts of a queue agree, although their columns have different widths. They are
/// compared in periods that are whole columns of both.
#[track_caller]
fn assert_same_chart(actual: &Value, expected: &Value) {
    const PERIOD_MS: u64 = 6_000;

    let periods = |chart: &Value, series: &str| {
        let columns = (PERIOD_MS / chart["column_ms"].as_u64().unwrap()) as usize;
        let values = Vec::from_iter(chart[series].as_array().unwrap().iter().map(Value::as_f64));
        let period = |values: &[Option<f64>]| match series.ends_with("rate") {
            true => Some(values.iter().copied().sum::<Option<f64>>()? / columns as f64),
            false => values.iter().copied().flatten().reduce(f64::max),
        };
        Vec::from_iter(values.chunks(columns).map(period))
    };

    assert_eq!(
        (&actual["from"], &actual["gaps"]),
        (&expected["from"], &expected["gaps"])
    );
    for series in ["depth", "oldest_ms", "consumers", "in_rate", "out_rate"] {
        let (actual, expected) = (periods(actual, series), periods(expected, series));
        let is_equal = |(a, b): (&Option<f64>, &Option<f64>)| {
            a.zip(*b).map_or(a == b, |(a, b)| (a - b).abs() < 0.002)
        };
        assert!(
            actual.len() == expected.len() && actual.iter().zip(&expected).all(is_equal),
            "{series}: {actual:?} instead of {expected:?}"
        );
    }
}

#[tokio::test]
async fn folder_of_a_release_gives_the_figures_of_that_release() {
    for release in ["0.1.0-3", "0.2.0"] {
        let answers = fs::read(package_file(&format!("data-folders/{release}.json"))).unwrap();
        let answers: BTreeMap<String, Value> = serde_json::from_slice(&answers).unwrap();
        assert!(!answers.is_empty());

        let folder = package_file(&format!("data-folders/{release}"));
        let mut trial = Trial::new(&folder, &config(UNUSED_ADDRESS));
        // The first start upgrades the folder, and the second one reads the result.
        for _ in 0..2 {
            let console = trial.start_listening().await;
            for (url, expected) in &answers {
                let actual = console.get_json(url).await;
                // Release 0.1.0 chose other widths for the columns of a queue's chart.
                match release == "0.1.0-3" && url.contains("history/queue") {
                    true => assert_same_chart(&actual, expected),
                    false => assert_contains(&actual, expected, url),
                }
            }
        }
    }
}

#[tokio::test]
async fn export_of_a_release_comes_back_exactly() {
    let file = fs::read(package_file("data-folders/0.2.0.jsonl.gz")).unwrap();
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let owner = TreeClient::start(&fixture.zookeeper.connect()).await;

    let upload = console.upload(file).await;
    console.perform(&import(&upload, "/app", json!({}))).await;

    let guarded = [anyone(17), digest_entry(OWNER, ALL)];
    let expected = exact_tree([
        ("", ExactZnode::new("").with_counter(7)),
        ("/binary", ExactZnode::new(Vec::from_iter(0..=u8::MAX))),
        ("/empty", ExactZnode::new("")),
        ("/größe €", ExactZnode::new("line \"1\"\n\tzwei ü")),
        ("/guarded", ExactZnode::new("key").with_acl(guarded)),
        ("/long", ExactZnode::new("0123456789".repeat(600))),
        ("/null", ExactZnode::null()),
        ("/queue", ExactZnode::new("").with_counter(5)),
        ("/queue/entry-100-0000000002", ExactZnode::new("item 2")),
        ("/queue/entry-100-0000000003", ExactZnode::new("item 3")),
        ("/queue/entry-100-0000000004", ExactZnode::new("item 4")),
    ]);
    assert_continues(&owner.read("/app").await, &expected, "the import");
}

#[tokio::test]
async fn upgrade_completes_after_a_kill_in_each_step() {
    for folder in old_folders() {
        // Each pass stops a console in one step of the upgrade, kills it, and starts another on the
        // same folder. A console that listens has no such step left, which ends the loop.
        for step in 1.. {
            let mut trial = Trial::new(&folder, &config(UNUSED_ADDRESS));
            if let (Start::Listens(_), _) = trial.start(Some(("upgrade", step))).await {
                // The folder of the newest release may need no migration step, so only the oldest
                // folder must have some.
                assert!(
                    step > 3 || !folder.ends_with(UNRELEASED_FOLDER),
                    "the layout, the audit log and the history have steps"
                );
                break;
            }

            let console = trial.start_listening().await;
            assert_upgraded(&trial, &console).await;
            let period: RecordedPeriod = console.get_json("/clusters/test/history").await;
            assert!(period.since.is_some(), "step {step}");
            if folder.ends_with(UNRELEASED_FOLDER) {
                let at = Timestamp(period.since.unwrap().0 + 1_000);
                assert_eq!(contenders_at(&console, at).await[0], ["worker-1"]);
            } else {
                assert_history(&console).await;
            }
        }
    }
}

/// The first consoles of layout 5 had no tables for the servers.
#[tokio::test]
async fn summary_without_server_tables_is_completed() {
    let mut trial = Trial::new(&package_file(UNRELEASED_FOLDER), &config(UNUSED_ADDRESS));
    let summary = Connection::open(trial.data_dir().join("history/test/summary.db")).unwrap();
    summary
        .execute_batch("DROP TABLE ensemble; DROP TABLE load")
        .unwrap();
    drop(summary);

    let console = trial.start_listening().await;
    let reply = console.get("/clusters/test/history/ensemble").await;
    assert_eq!(reply.status, 200, "{}", reply.text);
}

fn set_version(file: &Path, version: u32) {
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("db") => {
            let database = Connection::open(file).unwrap();
            database
                .pragma_update(None, "user_version", version)
                .unwrap();
        }
        Some("json") => fs::write(file, json!({"version": version}).to_string()).unwrap(),
        Some("toml") => fs::write(file, format!("version = {version}")).unwrap(),
        _ => fs::write(file, version.to_string()).unwrap(),
    }
}

#[tokio::test]
async fn folder_of_an_unknown_version_is_refused_unchanged() {
    for (file, version, expected) in [
        ("format", 4, "an older version"),
        ("audit.db", 4, "an older version"),
        ("format", 999, "a newer version"),
        ("audit.db", 999, "a newer version"),
        ("clusters.json", 999, "a newer version"),
        ("accepted-patterns.json", 999, "a newer version"),
        ("recipes.toml", 999, "a newer version"),
        ("frozen.json", 999, "a newer version"),
        ("history/test/summary.db", 999, "a newer version"),
        ("history/test/000001.db", 999, "a newer version"),
    ] {
        let mut trial = Trial::new(&release_folders()[0], &config(UNUSED_ADDRESS));
        set_version(&trial.data_dir().join(file), version);
        let before = read_files(&trial.data_dir());

        let (Start::Exited { code, output }, _) = trial.start(None).await else {
            panic!("the console starts with {file} {version}");
        };
        assert!(
            code == Some(2) && output.contains(expected),
            "{file}: {output}"
        );
        assert!(before == read_files(&trial.data_dir()), "{file}");

        if file == "audit.db" {
            let (code, output) = trial.command(&["audit", "verify"]).await;
            assert!(code == Some(1) && output.contains(expected), "{output}");
        }
    }
}

/// The keys of a value, down to a depth.
fn add_keys(value: &Value, path: &str, depth: u32, keys: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items
            .iter()
            .for_each(|item| add_keys(item, path, depth, keys)),
        Value::Object(fields) if depth > 0 => {
            for (name, field) in fields {
                let path = format!("{path}.{name}");
                add_keys(field, &path, depth - 1, keys);
                keys.insert(path);
            }
        }
        _ => {}
    }
}

/// Returns the version of a database, and the lines that describe its format: the SQL of its
/// schema, and the top-level keys in the columns that hold JSON.
fn database_shape(file: &Path) -> (i64, BTreeSet<String>) {
    let database = Connection::open(file).unwrap();
    let texts = |sql: &str| {
        let mut statement = database.prepare(sql).ok()?;
        let rows = statement
            .query_map([], |row| row.get::<_, String>(0))
            .unwrap();
        Some(rows.map(Result::unwrap).collect::<Vec<_>>())
    };

    let statements = texts("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL").unwrap();
    let on_one_line = |sql: &String| sql.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut shape = statements.iter().map(on_one_line).collect();

    for (table, column) in [
        ("incident", "record"),
        ("alert", "record"),
        ("ensemble", "state"),
        ("log", "plan"),
    ] {
        let sql = format!("SELECT {column} FROM {table} WHERE {column} IS NOT NULL");
        for json in texts(&sql).unwrap_or_default() {
            let value = serde_json::from_str(&json).unwrap();
            add_keys(&value, &format!("{table}.{column}"), 1, &mut shape);
        }
    }

    let version = database.pragma_query_value(None, "user_version", |row| row.get(0));
    (version.unwrap(), shape)
}

/// Returns the name of a file's store and the lines that describe its format. Returns `None` for a
/// file that holds a single value.
fn shape(folder: &Path, name: &str, bytes: &[u8]) -> Option<(String, BTreeSet<String>)> {
    let file = name.rsplit('/').next()?;
    let (stem, extension) = file.rsplit_once('.')?;
    let store = match stem {
        _ if stem.starts_with("alerts-") => "alerts.json",
        _ if stem.parse::<u32>().is_ok() => "recording.db",
        _ => file,
    };

    let (version, lines) = match extension {
        "db" => database_shape(&folder.join(name)),
        "json" | "toml" => {
            let value: Value = match extension {
                "json" => serde_json::from_slice(bytes).unwrap(),
                _ => toml::from_slice(bytes).unwrap(),
            };

            // In these two files, the deeper keys vary with the kind of a finding and with the
            // changes of a tree.
            let is_shallow = matches!(store, "alerts.json" | "label.json");
            let depth = if is_shallow { 3 } else { 4 };
            let mut keys = BTreeSet::new();
            add_keys(&value, "", depth, &mut keys);
            (value["version"].as_i64().expect(name), keys)
        }
        _ => return None,
    };

    Some((format!("# {store}, version {version}\n"), lines))
}

#[tokio::test]
async fn no_store_changes_without_a_step() {
    let used = UsedFolder::create().await;
    let files = read_files(&used.path());

    // Merge the shapes of all files of a store, because a cluster that has never answered fills
    // only a part of its stores.
    let mut shapes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (name, bytes) in &files {
        if let Some((heading, lines)) = shape(&used.path(), name, bytes) {
            shapes.entry(heading).or_default().extend(lines);
        }
    }
    assert!(shapes.len() >= 10, "{:?}", files.keys());

    let known = fs::read_to_string(package_file("data-folders/schemas.txt")).unwrap();
    let mut new = String::new();
    for (heading, lines) in shapes {
        let lines: String = lines.iter().map(|line| format!("{line}\n")).collect();
        match known.split_once(&heading) {
            Some((_, rest)) => assert_eq!(
                rest.split_inclusive('\n')
                    .take_while(|line| *line != "\n")
                    .collect::<String>(),
                lines,
                "{heading}This store has changed. Undo that, or append a step to its schema."
            ),
            None => new += &format!("{heading}{lines}\n"),
        }
    }
    assert!(
        new.is_empty(),
        "append this to tests/data-folders/schemas.txt:\n{new}"
    );
}
