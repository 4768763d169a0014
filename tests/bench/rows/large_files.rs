//! `zooscope open` and commands with `--from` on a data directory of production size.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use harness::Console;
use harness::console::{FILES_CLUSTER, run_command};
use harness::random::Random;
use harness::requirements::zookeeper_home;
use harness::scale::memory::read_peak_kib;
use harness::scale::seeded_zookeeper::server_options;
use harness::wait::env_count;
use harness::zookeeper::{Options, PrivateZooKeeper};
use serde_json::Value;
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::files::FilesSummary;

use super::tree::duration_row;
use super::{NO_MEMORY_REPORT, format_count, format_mebibytes, format_seconds, znode_count};
use crate::table::Row;

const HEAP_MIB: u32 = 4_096;
const MOMENTS: usize = 20;
const SECOND: Duration = Duration::from_secs(1);

/// A running `zooscope open` and the times of its start-up, each counted from the start of the
/// process.
struct Opened {
    console: Console,
    listening: Duration,
    first_page: Duration,
    complete: Duration,
    peak_bytes: u64,
}

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let transactions = 5 * env_count("ZOOSCOPE_BENCH_TRANSACTIONS", 1_000_000) as usize;
    let folder = directory(transactions).await?;
    let data = folder.join("data");
    let zookeeper = zookeeper_start(&data).await?;
    // Measure the commands right after their reference, because the later steps can push the files
    // out of the page cache.
    let commands = command_rows(&folder, zookeeper).await?;

    let opened = open(&data).await?;
    let name = format!(
        "`zooscope open` on {} znodes and {} transactions (complete in {})",
        format_count(znode_count()),
        format_count(transactions),
        format_seconds(opened.complete)
    );
    let mut rows = vec![
        within_a_second(format!("{name}: listens"), opened.listening),
        duration_row(
            "the same: tree, locks and queues at the end; against ZooKeeper's start".into(),
            opened.first_page,
            zookeeper,
            1.0,
            format_seconds,
        ),
    ];
    rows.extend(moment_rows(&opened.console, transactions, zookeeper).await);
    drop(opened.console);

    let longer = open(&directory(4 * transactions).await?.join("data")).await?;
    drop(longer.console);
    let name = format!(
        "the same: peak memory with {} transactions (complete in {})",
        format_count(4 * transactions),
        format_seconds(longer.complete)
    );
    rows.push(memory_row(name, longer.peak_bytes, opened.peak_bytes, 1.25));

    rows.extend(commands);
    Ok(rows)
}

/// Returns a folder with a large data directory in `data`, and a list of some real holds in
/// `holds`. A real server needs minutes to write it, so later runs reuse it.
async fn directory(transactions: usize) -> Result<PathBuf, Box<dyn Error>> {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = tests.join(format!(
        "../target/bench/directory-{}-{transactions}",
        znode_count()
    ));
    if folder.join("holds").exists() {
        return Ok(folder);
    }
    fs::remove_dir_all(&folder).ok();

    // With these settings, the server writes a snapshot about every 750,000 transactions.
    let extra = vec![
        format!("dataDir={}", folder.join("data").display()),
        "snapCount=1000000".to_owned(),
        "preAllocSize=65536".to_owned(),
    ];
    let mut zookeeper = PrivateZooKeeper::start(Options {
        extra,
        ..server_options(HEAP_MIB)
    })
    .await?;

    let mut workload = harness::command("java");
    workload
        .arg("-cp")
        .arg(zookeeper_home().join("lib/*"))
        .arg(tests.join("peers/LargeDirectory.java"));
    workload.args([
        zookeeper.connect(),
        znode_count().to_string(),
        transactions.to_string(),
    ]);
    let output = workload.output()?;
    zookeeper.kill9();

    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    fs::write(folder.join("holds"), output.stdout)?;
    Ok(folder)
}

/// Measures how long ZooKeeper takes to start on the directory. All files are read first, so that
/// every program finds them in the page cache.
async fn zookeeper_start(data: &Path) -> Result<Duration, Box<dyn Error>> {
    // The server adds a snapshot to its directory, so it runs on a temporary folder with links to
    // the files.
    let copy = tempfile::tempdir()?;
    let links = copy.path().join("version-2");
    fs::create_dir(&links)?;
    for file in fs::read_dir(data.join("version-2"))? {
        let file = file?;
        fs::read(file.path())?;
        std::os::unix::fs::symlink(file.path(), links.join(file.file_name()))?;
    }

    let extra = vec![format!("dataDir={}", copy.path().display())];
    let start = Instant::now();
    let _zookeeper = PrivateZooKeeper::start(Options {
        extra,
        ..server_options(HEAP_MIB)
    })
    .await?;
    Ok(start.elapsed())
}

async fn open(data: &Path) -> Result<Opened, Box<dyn Error>> {
    let start = Instant::now();
    let console = Console::begin_opening(&[data], "", None).await;
    let listening = start.elapsed();

    wait_for_cluster(&console, |cluster| cluster["files"].is_object()).await;
    for (view, expected) in [
        ("locks", "/locks/"),
        ("queues", "/queues/"),
        ("children?path=/", "tables"),
    ] {
        let reply = console
            .get(&format!("/clusters/{FILES_CLUSTER}/{view}"))
            .await;
        assert!(reply.text.contains(expected), "{view}: {}", reply.text);
    }
    let first_page = start.elapsed();

    wait_for_cluster(&console, |cluster| cluster["opening"].is_null()).await;
    let complete = start.elapsed();
    let peak_bytes = read_peak_kib(console.pid()).ok_or(NO_MEMORY_REPORT)? * 1_024;
    Ok(Opened {
        console,
        listening,
        first_page,
        complete,
        peak_bytes,
    })
}

pub(super) async fn wait_for_cluster(console: &Console, is_ready: fn(&Value) -> bool) {
    loop {
        let clusters: Value = console.get_json("/clusters").await;
        assert_eq!(clusters[0]["opening"]["error"], Value::Null);
        if is_ready(&clusters[0]) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn moment_rows(console: &Console, transactions: usize, zookeeper: Duration) -> [Row; 3] {
    let cluster = format!("/clusters/{FILES_CLUSTER}");
    let summary: FilesSummary = console.get_json(&format!("{cluster}/files")).await;
    assert!(
        summary.digests_checked >= transactions as u64 && summary.digests_wrong == 0,
        "{summary:?}"
    );

    let time = async |views: &[&str], at: Timestamp| {
        let start = Instant::now();
        for view in views {
            let _: Value = console.get_json(&format!("{cluster}/{view}at={at}")).await;
        }
        start.elapsed()
    };

    let mut random = Random::seeded("files");
    let period_ms = summary.first.time.millis_until(summary.last.time) as usize;
    let mut moment = || Timestamp(summary.first.time.0 + random.pick(0..period_ms) as i64);
    // Keep the slowest time of three kinds of requests: the locks and queues at a random moment,
    // the tree at another random moment (`far`), and the tree one second before that (`near`).
    let [mut locks, mut far, mut near] = [Duration::ZERO; 3];
    for _ in 0..MOMENTS {
        locks = locks.max(time(&["locks?", "queues?"], moment()).await);

        let at = moment();
        far = far.max(time(&["children?path=/&"], at).await);
        near = near.max(
            time(
                &["children?path=/&"],
                Timestamp(at.0 - 1_000).max(summary.first.time),
            )
            .await,
        );
    }

    [
        within_a_second(
            format!("the same: locks and queues, the slowest of {MOMENTS} random moments"),
            locks,
        ),
        duration_row(
            format!(
                "the same: the tree, the slowest of {MOMENTS} others; against ZooKeeper's start"
            ),
            far,
            zookeeper,
            0.5,
            format_seconds,
        ),
        within_a_second(
            "the same: the tree a second before each of them".into(),
            near,
        ),
    ]
}

async fn command_rows(folder: &Path, zookeeper: Duration) -> Result<[Row; 3], Box<dyn Error>> {
    let data = folder.join("data").display().to_string();
    let run = async |command: &str, path: &str, zxid: &str| {
        let start = Instant::now();
        let (code, output) = run_command(&[command, path, "--from", &data, "--at", zxid]).await;
        assert_eq!(code, Some(0), "{output}");
        (start.elapsed(), output)
    };

    let holds = fs::read_to_string(folder.join("holds"))?;
    let count = holds.lines().count();
    let mut right = 0;
    // This is the time of the slowest command, and the zxid that it asked for.
    let mut slowest = (Duration::ZERO, "");
    for hold in holds.lines() {
        let [lock, holder, zxid] = hold.split(' ').collect::<Vec<_>>()[..] else {
            return Err(format!("not a hold: {hold}").into());
        };

        let (took, output) = run("who", lock, zxid).await;
        right += usize::from(output.split_whitespace().any(|word| word == holder));
        slowest = slowest.max((took, zxid));
    }
    let (get, _) = run("get", "/status/0", slowest.1).await;

    Ok([
        Row::new(
            "`who --at` on these files: the right holder",
            format!("{right} of {count}"),
            "all",
            right == count,
        ),
        duration_row(
            "the slowest of them, start to exit; against ZooKeeper's start".into(),
            slowest.0,
            zookeeper,
            0.5,
            format_seconds,
        ),
        duration_row(
            "`get --at` of that moment; against ZooKeeper's start".into(),
            get,
            zookeeper,
            0.5,
            format_seconds,
        ),
    ])
}

fn within_a_second(name: String, took: Duration) -> Row {
    Row::new(name, format_seconds(took), "under 1 s", took < SECOND)
}

fn memory_row(name: String, bytes: u64, reference: u64, max_ratio: f64) -> Row {
    let ratio = bytes as f64 / reference as f64;
    Row::new(
        name,
        format_mebibytes(bytes),
        format!("at most {max_ratio}"),
        ratio <= max_ratio,
    )
    .with_reference(format_mebibytes(reference), Some(ratio))
}
