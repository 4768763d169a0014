//! The commands with `--from`, and the runbooks that use them.

use std::path::Path;

use harness::console::{binary, run_command};
use harness::exact_tree::TreeClient;
use harness::requirements::read_document;
use harness::zookeeper::{put, wait_for_children, walk};
use harness::{Fixture, data_directory};
use serde_json::{Value, json};
use zooscope_protocol::Timestamp;

/// The middle of a hold of `/shop/locks/billing`, from `truth.json` of `incident-3.8`.
const HELD: Timestamp = Timestamp(1_798_247_067_850);

/// Runs a command on a data directory, and checks its exit code. Returns the standard output,
/// followed by the standard error.
async fn run_on(folder: &Path, command: &str, code: i32) -> String {
    let mut arguments: Vec<&str> = command.split(' ').collect();
    arguments.extend(["--from", folder.to_str().unwrap()]);

    let (actual, output) = run_command(&arguments).await;
    assert_eq!(actual, Some(code), "{command}: {output}");
    output
}

/// Asserts that one line of the output contains all `parts`. An indented line counts as part of the
/// line before it, because rows that are too wide are wrapped that way.
#[track_caller]
fn assert_has_line(output: &str, parts: &[&str]) {
    let has_parts = |line: &str| parts.iter().all(|part| line.contains(part));
    let joined = output.replace("\n  ", "  ");
    assert!(joined.lines().any(has_parts), "{parts:?} in {output}");
}

#[tokio::test]
async fn commands_show_any_moment_of_files() {
    let incident = data_directory("incident-3.8");
    let folder = incident.path().join("server");
    let run = async |command: &str, code: i32| run_on(&folder, command, code).await;

    let who = run(&format!("who /shop/locks/billing --at {HELD}"), 0).await;
    assert_has_line(&who, &["holding", "worker-a", "0x01000033e56a0001"]);
    assert_has_line(&who, &["From files:", &HELD.to_string(), "exact"]);

    let locks = run("locks --at 0s", 0).await;
    assert_has_line(&locks, &["/shop/locks/right", "worker-b"]);

    let nightly = run("history /shop/locks/nightly", 0).await;
    assert_has_line(&nightly, &["dies", "session expired, may still be working"]);
    assert_has_line(&nightly, &["leaves", "session closed"]);

    let billing = run("history /shop/locks/billing", 0).await;
    assert_has_line(&billing, &["deleted by session 0x01000033e56a0004"]);

    // 0x15e is the last transaction before the deletion of /shop/config.
    let queues = run("queues --at 0x15e --json", 0).await;
    let queues: Value = serde_json::from_str(&queues).unwrap();
    assert_eq!(queues["items"][0]["path"], "/shop/jobs");
    assert_eq!(queues["freshness"]["status"], "files");
    assert_eq!(queues["freshness"]["files"]["zxid"], "350");
    assert_eq!(queues["freshness"]["files"]["certainty"], "exact");

    // The value has 10,000 bytes, and all of them come before the note on standard error.
    let large = run("get /shop/config/large --at 0x15e", 0).await;
    assert_eq!(large.find("From files:"), Some(10_000));
    assert_has_line(&run("tree /shop/config", 1).await, &["(no_node)"]);

    let diff = run("diff /shop --at 0x15e --target-at 0s", 3).await;
    assert_has_line(&diff, &["/shop/config/service-3/limits"]);

    // The files end at zxid 0x16e and span less than two days, so one moment is too late and the
    // other too early.
    for at in ["0x16f", "2d"] {
        let refusal = run(&format!("ls --at {at}"), 2).await;
        assert_has_line(&refusal, &["the files don't have this moment", "0x16e"]);
    }
}

#[tokio::test]
async fn export_warns_if_fuzzy_and_refuses_gaps() {
    let fuzzy = data_directory("fuzzy-3.9");
    let folder = fuzzy.path().join("server");
    let warning = run_on(&folder, "export / --at 0x8d0 --output all.gz", 4).await;
    assert_has_line(&warning, &["Warning", "fuzzy snapshot"]);
    // The snapshot refers to ACLs that were created after its table of ACLs was written.
    assert_has_line(&warning, &["/busy/d03/n3", "ACL"]);

    // Only the other members have this transaction.
    let ensemble = data_directory("ensemble-3.9");
    let export = "export / --at 0x100000100 --output all.gz";
    let refusal = run_on(&ensemble.path().join("server-1"), export, 1).await;
    assert_has_line(&refusal, &["the files lack transactions"]);

    let complete = run_on(&ensemble.path(), export, 0).await;
    assert_has_line(&complete, &["(zxid 0x100000100), exact"]);
}

#[tokio::test]
async fn missing_logs_are_never_silent() {
    let incident = data_directory("incident-3.8");
    let folder = incident.path().join("server");
    let files = folder.join("data/version-2");

    for name in ["log.69", "snapshot.67"] {
        std::fs::remove_file(files.join(name)).unwrap();
    }

    // Both holds of this lock are in the gap.
    let billing = run_on(&folder, "history /shop/locks/billing", 1).await;
    assert_has_line(&billing, &["Warning", "in a gap"]);

    let pool = run_on(&folder, "history /shop/locks/pool", 0).await;
    assert_has_line(&pool, &["worker-c", "≥"]);
    assert_has_line(&pool, &["between ", " and "]);

    std::fs::remove_file(files.join("log.ff")).unwrap();
    std::os::unix::fs::symlink("missing", files.join("log.ff")).unwrap();
    assert_has_line(&run_on(&folder, "ls /", 0).await, &["Warning", "log.ff"]);
}

fn shell_blocks(page: &str) -> Vec<&str> {
    let blocks = page.split("```sh\n").skip(1);
    blocks
        .map(|block| block.split_once("```").unwrap().0)
        .collect()
}

/// Runs a shell script, and returns its standard output.
async fn run_shell(script: &str, folder: &Path, console_url: &str) -> String {
    let programs = binary().parent().unwrap().to_owned();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());

    let output = tokio::process::Command::from(harness::command("sh"))
        .args(["-ec", script])
        .env("PATH", path)
        .env("ZOOSCOPE_URL", console_url)
        .current_dir(folder)
        .output()
        .await
        .unwrap();

    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn documented_commands_explain_an_incident() {
    let incident = data_directory("incident-3.8");
    let data_dir = incident.path().join("server");
    let page = read_document("runbooks/after-an-incident.md")
        .replace("/var/lib/zookeeper", data_dir.to_str().unwrap())
        .replace(" /app", " /shop")
        .replace("03:12", &HELD.to_string())
        .replace("03:20", "0s");

    let folder = tempfile::tempdir().unwrap();
    let shell = async |script: &str| run_shell(script, folder.path(), "http://127.0.0.1:1").await;
    let [copy, read, log] = shell_blocks(&page).try_into().unwrap();
    shell(copy).await;

    // The last command is `diff`, which exits with 3. The shell stops at the first failure.
    let moments = shell(&format!("trap 'test $? = 3 && exit 0' EXIT\n{read}")).await;
    assert_has_line(&moments, &["holding", "worker-a"]);
    assert_has_line(&moments, &["deleted by session"]);

    assert_has_line(&shell(log).await, &["deleted", "/shop/config"]);
}

#[tokio::test]
async fn documented_recipe_brings_back_deleted_queue() {
    let fixture = Fixture::start().await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let TreeClient { kazoo, client, .. } = &trees;

    put(client, "/shop/settings", b"open").await;
    kazoo
        .create("trees", "queue", "Queue", "/shop/mail", json!({}))
        .await;
    for number in 0..5 {
        kazoo.put("queue", &number.to_string()).await;
    }
    for number in 0..2 {
        assert_eq!(kazoo.take("queue").await, number.to_string());
    }

    for path in walk(client, "/shop").await.keys().rev() {
        client.delete(path, None).await.unwrap();
    }
    trees.wait_for_mirror(&fixture.console).await;

    let folder = tempfile::tempdir().unwrap();
    let url = fixture.console.url("");
    let shell = async |script: &str| run_shell(script, folder.path(), &url).await;
    let page = read_document("runbooks/deleted-subtree.md");
    let [copy, find, import] = shell_blocks(&page).try_into().unwrap();

    let data_dir = fixture.zookeeper.directory().join("data");
    shell(&copy.replace("/var/lib/zookeeper", data_dir.to_str().unwrap())).await;

    let deletion = shell(find).await;
    let mut lines = deletion.lines().map(str::trim);
    let export = lines.find(|line| line.starts_with("zooscope export "));
    let export = export.unwrap_or_else(|| panic!("{deletion}"));
    shell(export).await;
    shell(import).await;
    trees.wait_for_mirror(&fixture.console).await;

    // The live subtree now equals the exported moment of the files, so `diff` succeeds.
    let (moment, _) = export.split_once(" --output").unwrap();
    shell(&moment.replacen("export", "diff", 1)).await;
    assert_eq!(client.get_data("/shop/settings").await.unwrap().0, b"open");

    kazoo.put("queue", "5").await;
    let names = wait_for_children(client, "/shop/mail", 4).await;
    assert_eq!(names[3], "entry-100-0000000005");
    for number in 2..6 {
        assert_eq!(kazoo.take("queue").await, number.to_string());
    }
}

#[tokio::test]
async fn problems_say_whether_zookeeper_starts() {
    let files = data_directory("settings-3.9");
    let folder = files.path().join("gzip");
    let healthy = run_on(&folder, "problems --fail-on critical", 0).await;
    assert_has_line(&healthy, &["ZooKeeper 3.9.6", "will start from"]);

    let listing = zooscope_replay::DirectoryListing::find(std::slice::from_ref(&folder)).unwrap();
    for snapshot in listing.snapshots() {
        std::fs::remove_file(&snapshot.path).unwrap();
    }

    let sick = run_on(&folder, "problems --fail-on critical", 3).await;
    assert_has_line(&sick, &["critical", "cannot start"]);
    assert!(
        sick.contains("snapshot.trust.empty") && !sick.contains("No problems"),
        "{sick}"
    );

    let output = run_on(&folder, "problems --json", 0).await;
    let json: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    assert_eq!(json["start"][0]["verdict"], "does_not_start");
}
