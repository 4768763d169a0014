//! Copies the data directory of the running demo, and compares its replay with the log of the
//! demo's clients.

use std::path::{Path, PathBuf};

use harness::peers::workload_options;
use harness::wait::env_seconds;
use harness::zookeeper::{self, options};
use harness::{Console, print_line};
use zooscope_demo::ClientLog;
use zooscope_demo::workload::Workload;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::ClusterBody;

use crate::history::{compare_with_log, margin_ms, random_moments, read_client_log};

/// Returns the copy and the clients' log, both in `folder`.
async fn copy_running_demo(folder: &Path) -> (PathBuf, PathBuf) {
    let copy = folder.join("copy");
    let log = folder.join("clients.jsonl");

    let zookeeper = zookeeper::start(options()).await;
    let client_log = ClientLog::to_file(&log).unwrap();
    let workload = Workload::start(workload_options(&zookeeper.connect(), client_log)).await;
    tokio::time::sleep(env_seconds("ZOOSCOPE_FILES_SECONDS", 15)).await;

    let data_dir = zookeeper.directory().join("data");
    harness::run(harness::command("cp").arg("-r").arg(data_dir).arg(&copy));
    workload.stop().await;

    (copy, log)
}

#[tokio::test(flavor = "multi_thread")]
async fn copied_files_match_demo_log_at_random_moments() {
    let folder = tempfile::tempdir().unwrap();
    let existing = |name: &str| std::env::var_os(name).map(PathBuf::from);
    let (copy, log) = match (
        existing("ZOOSCOPE_FILES_COPY"),
        existing("ZOOSCOPE_FILES_LOG"),
    ) {
        (Some(copy), Some(log)) => (copy, log),
        (None, None) => copy_running_demo(folder.path()).await,
        _ => panic!("set both ZOOSCOPE_FILES_COPY and ZOOSCOPE_FILES_LOG"),
    };

    let console = Console::open_files(&[&copy]).await;
    let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
    let info = &clusters[0].info;
    let files = info.files.unwrap();

    // The clients' log may lack a change that happened shortly before its end.
    let events = read_client_log(&log);
    let logged_until = events.last().unwrap().at_ms - margin_ms();
    let from = files.from.max(Timestamp(events[0].at_ms));
    let to = files.until.min(Timestamp(logged_until));

    let moments = random_moments(from, to).take(100);
    let compared = compare_with_log(&console, &info.name, &events, moments).await;

    print_line(&format!(
        "100 moments in {} s of files: {compared} states of locks match the client log",
        from.millis_until(to) / 1_000
    ));
    assert!(compared > 100, "{compared}");
}
