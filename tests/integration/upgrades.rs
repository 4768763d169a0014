//! Data folders of other versions, and the rule that no store changes without a step.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use harness::data_folder::{Start, Trial, UsedFolder, read_files};
use harness::requirements::package_file;
use harness::zookeeper::{self, options};
use harness::{ApiClient, TIMEOUT};
use rusqlite::Connection;
use serde_json::{Value, json};
use zooscope_protocol::cluster_settings::ClusterList;
use zooscope_protocol::history::RecordedPeriod;

/// Not that of the saved cluster in the old folders.
const UNUSED_ADDRESS: &str = "127.0.0.1:2";

fn old_folders() -> Vec<PathBuf> {
    let entries = fs::read_dir(package_file("data-folders")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let folders: Vec<_> = paths.filter(|path| path.is_dir()).collect();

    assert!(!folders.is_empty());
    folders
}

/// The audit entries of the old folders must not be archived, however old they get.
fn config(connect: &str) -> String {
    format!("[audit]\nkeep_days = 36500\n[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n")
}

async fn assert_upgraded(trial: &Trial, console: &ApiClient) {
    let (code, output) = trial.command(&["audit", "verify"]).await;
    assert!(code == Some(0) && output.contains("intact"), "{output}");
    assert!(!output.starts_with("0 entries"), "{output}");

    let recipes: Value = console.get_json("/recipes").await;
    assert_eq!(recipes["kept"], json!(["billing"]));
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

        for entry in console
            .audit()
            .await
            .items
            .iter()
            .filter(|entry| entry.plan.is_some())
        {
            let undo = match &entry.job {
                Some(job) => json!({"action": {"type": "restore"}, "select": {"job": job}}),
                None => json!({"type": "restore", "audit_id": entry.audit_id}),
            };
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

#[tokio::test]
async fn upgrade_completes_after_a_kill_in_each_step() {
    for folder in old_folders() {
        for step in 1.. {
            let mut trial = Trial::new(&folder, &config(UNUSED_ADDRESS));
            if let (Start::Listens(_), _) = trial.start(Some(("upgrade", step))).await {
                assert!(
                    step > 3,
                    "the layout, the audit log and the history have steps"
                );
                break;
            }

            let console = trial.start_listening().await;
            assert_upgraded(&trial, &console).await;
            let period: RecordedPeriod = console.get_json("/clusters/test/history").await;
            assert!(period.since.is_some(), "step {step}");
        }
    }
}

/// The first consoles of layout 5 had no tables for the servers.
#[tokio::test]
async fn summary_without_server_tables_is_completed() {
    let mut trial = Trial::new(
        &package_file("data-folders/layout-5"),
        &config(UNUSED_ADDRESS),
    );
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
        let mut trial = Trial::new(&old_folders()[0], &config(UNUSED_ADDRESS));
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

/// `None` for a file that holds a single value.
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

            // Their deeper keys depend on the kind of a finding, and on the changes of a tree.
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

    // A cluster that has never answered fills only a part of its stores.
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
