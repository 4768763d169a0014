//! `zooscope log` on recorded data directories, compared with what their clients did.

use std::path::Path;
use std::process::Stdio;

use harness::console::{binary, run_command};
use harness::{data_directory, write_private_file, zookeeper};
use serde_json::{Value, json};

/// The sessions of `incident-3.8`, as its `truth.json` names them.
const NOISY_WRITER: &str = "0x01000033e56a0002";
const FAILING_WRITER: &str = "0x01000033e56a0003";
const OPERATOR: &str = "0x01000033e56a0004";
const EXPIRED: &str = "0x01000033e56a0008";

async fn run(folder: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut all = vec!["log", "--from", folder.to_str().unwrap()];
    all.extend(arguments.split_whitespace());
    run_command(&all).await
}

async fn text(folder: &Path, arguments: &str) -> String {
    let (code, output) = run(folder, arguments).await;
    assert_eq!(code, Some(0), "{arguments}: {output}");
    output
}

async fn rows(folder: &Path, arguments: &str) -> Vec<Value> {
    let output = text(folder, &format!("{arguments} --json")).await;
    let lines = output.lines().filter(|line| line.starts_with('{'));
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn list_has_what_the_clients_did() {
    let fixture = data_directory("incident-3.8");
    let folder = &fixture.path().join("server");

    let beats = rows(folder, "/shop/heartbeat --kind data_set --data").await;
    assert_eq!(beats.len(), 120);
    for beat in &beats {
        assert_eq!(beat["session"], NOISY_WRITER);
        assert_eq!(beat["size"], 200);
        assert_eq!(beat["data"].as_str().unwrap().len(), 268, "base64");
    }
    assert!(rows(folder, "/shop/heart").await.is_empty());

    let never = rows(folder, "/shop/never").await;
    assert_eq!(never.len(), 1);
    assert_eq!(never[0]["kind"], "rolled_back");
    assert_eq!(never[0]["instead_of"], "created");

    let failed = rows(folder, &format!("--kind failed --session {FAILING_WRITER}")).await;
    let in_multi = failed.iter().filter(|row| row["zxid"] == never[0]["zxid"]);
    assert_eq!(in_multi.count(), 1);
    assert!(
        failed
            .iter()
            .filter(|row| row["error"] == "node_exists")
            .count()
            >= 25
    );

    let expiry = rows(
        folder,
        &format!("--kind session_expired,deleted --session {EXPIRED}"),
    )
    .await;
    assert_eq!(expiry[0]["kind"], "session_expired");
    assert_eq!(expiry[1]["cause"], "session_expired");

    let one = text(folder, "--since 0x15f --until 0x15f").await;
    let line = format!(" 0x15f {OPERATOR} deleted         /shop/config/");
    assert!(one.lines().next().unwrap().contains(&line), "{one}");
    assert!(
        one.lines()
            .nth(1)
            .unwrap()
            .starts_with("The logs reach from"),
        "{one}"
    );

    // The recording spans less than a minute and is long past, so `--since` must count back from
    // its end, not from now.
    assert_eq!(rows(folder, "--since 1h").await, rows(folder, "").await);
    assert!(rows(folder, "--until 1h").await.is_empty());
}

#[tokio::test]
async fn reports_name_the_writer_and_the_deleter() {
    let fixture = data_directory("incident-3.8");
    let folder = &fixture.path().join("server");

    let sessions = rows(folder, "--sum session").await;
    assert_eq!(sessions[0]["session"], NOISY_WRITER);
    let failing = sessions.iter().find(|row| row["session"] == FAILING_WRITER);
    assert!(failing.unwrap()["failed"].as_u64().unwrap() >= 26);

    let heartbeat = rows(folder, "/shop/heartbeat --sum path").await;
    assert_eq!(heartbeat[0]["changed"], 120);
    assert_eq!(heartbeat[0]["bytes_grown"], 200);

    let shrunk = rows(folder, "--sum path --since 0x15f").await;
    assert_eq!(shrunk.last().unwrap()["path"], json!("/shop/config"));

    let deletion = text(folder, "--deletion /shop/config").await;
    let command = format!(
        "\n  zooscope export /shop/config --from {} --at 0x15e ",
        folder.display()
    );
    assert!(
        deletion.contains(&format!("deleted by session {OPERATOR}")),
        "{deletion}"
    );
    assert!(deletion.contains(&command), "{deletion}");
    assert!(!deletion.contains("more znodes"), "{deletion}");
    assert_eq!(run(folder, "--deletion /shop/empty").await.0, Some(1));
}

#[tokio::test]
async fn secrets_are_left_out() {
    let fixture = data_directory("incident-3.8");
    let folder = &fixture.path().join("server");

    let plain = text(folder, "--data").await;
    assert!(plain.contains("digest:fixture:…:"));
    assert!(!text(folder, "--data --hashes").await.contains("fixture:…"));
    assert!(plain.contains("/shop/config"));

    let rules = "[[policy]]\npath = '/shop/config'\ndeny = { viewer = ['view'] }\n\
                 [[mask]]\npath = '/shop/heartbeat'\n";
    let config = write_private_file(&fixture.path(), "zooscope.toml", rules);
    let config = format!("--config {}", config.display());

    for arguments in ["--data", "--sum path"] {
        let output = text(folder, &format!("{arguments} {config}")).await;
        assert!(output.contains("/shop/heartbeat") && !output.contains("/shop/config"));
    }

    let beats = rows(folder, &format!("/shop/heartbeat --data {config}")).await;
    assert!(
        beats
            .iter()
            .all(|row| row["masked"] == true && row["data"].is_null())
    );

    let (code, _) = run(folder, &format!("--deletion /shop/config {config}")).await;
    assert_eq!(code, Some(1));
}

#[tokio::test]
async fn gaps_damage_and_wrong_folders_are_reported() {
    let fixture = data_directory("ensemble-3.9");
    let gap = "between 0x10000001a and 0x1000002e8 are missing";
    assert!(
        text(&fixture.path().join("server-1"), "")
            .await
            .contains(gap)
    );
    assert!(!text(&fixture.path(), "").await.contains("are missing"));

    let fixture = data_directory("incident-3.8");
    let folder = &fixture.path().join("server");
    let log = folder.join("data/version-2/log.ff");
    std::fs::write(&log, &std::fs::read(&log).unwrap()[..40]).unwrap();

    let output = text(folder, "").await;
    let is_warning = |line: &str| line.starts_with("Warning: ") && line.contains("log.ff");
    assert!(
        output.contains(" 0xfe ") && output.lines().any(is_warning),
        "{output}"
    );

    let empty = tempfile::tempdir().unwrap();
    let (code, output) = run(empty.path(), "").await;
    assert_eq!((code, output.lines().count()), (Some(2), 1), "{output}");
}

#[test]
fn closed_pipe_is_no_error() {
    let fixture = data_directory("incident-3.8");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);

    let status = harness::command(binary())
        .args(["log", "--from"])
        .arg(fixture.path().join("server"))
        .stdout(writer)
        .stderr(Stdio::null())
        .status();
    assert!(status.unwrap().success());
}

#[tokio::test]
async fn second_attempt_to_delete_offers_the_whole_subtree() {
    let mut server = zookeeper::start(zookeeper::options()).await;
    let first = zookeeper::client(&server.connect()).await;
    let second = zookeeper::client(&server.connect()).await;

    let children = ["/app/a", "/app/b", "/app/c"];
    for path in children.into_iter().chain(["/app-twin/a"]) {
        zookeeper::put(&first, path, b"").await;
    }
    // The first client empties `/app`, but cannot delete it, because a new child appears. When the
    // second client finishes the job, `/app` has only that child, so the report must also offer the
    // `peak`: the earlier moment with the most znodes.
    for path in children {
        first.delete(path, None).await.unwrap();
    }
    zookeeper::put(&second, "/app/new", b"").await;
    first.delete("/app", None).await.unwrap_err();

    // The only difference in `/app-twin` is that it briefly had the znode of a lock.
    first
        .create("/app-twin/lock", b"", &zookeeper::EPHEMERAL)
        .await
        .unwrap();
    first.delete("/app-twin/lock", None).await.unwrap();
    for path in ["/app-twin/a", "/app-twin", "/app/new", "/app"] {
        second.delete(path, None).await.unwrap();
    }
    server.kill9();

    let folder = &server.directory().join("data");
    assert_eq!(
        rows(folder, "--deletion /app-twin").await[0]["peak"],
        Value::Null
    );
    assert!(
        text(folder, "--deletion /app")
            .await
            .contains("more znodes: +2.")
    );

    let peak = &rows(folder, "--deletion /app").await[0]["peak"];
    let zxid = peak["zxid"].as_str().unwrap();
    let (_, listing) = run_command(&[
        "ls",
        "/app",
        "--from",
        folder.to_str().unwrap(),
        "--at",
        zxid,
    ])
    .await;
    assert!(
        children.iter().all(|path| listing.contains(path)),
        "{listing}"
    );
}
