//! Measures how fast the console reads a data directory. A real server first writes the transaction
//! log in it.

use std::error::Error;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use harness::console::binary;
use harness::scale::memory::read_peak_kib;
use harness::scale::seeded_zookeeper::{self, server_options};
use harness::transaction_log::toolkit_command;
use harness::wait::env_count;
use harness::zookeeper::{
    EPHEMERAL_SEQUENTIAL, PERSISTENT, PERSISTENT_SEQUENTIAL, PrivateZooKeeper, create_sequential,
    put,
};
use zookeeper_client::Client;

use super::tree::duration_row;
use super::{NO_MEMORY_REPORT, format_count, format_mebibytes, format_seconds};
use crate::table::Row;

const TRANSACTIONS_PER_ROUND: usize = 10;
const SESSIONS: usize = 4;
const ROUNDS_IN_FLIGHT: usize = 400;
/// The number of locks, and of queues and services.
const DIRECTORIES: usize = 100;
const DELETED: &str = "/deleted";

/// The cost of a process from its start to its exit.
#[derive(Debug)]
struct Usage {
    took: Duration,
    peak_bytes: u64,
}

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let transactions = env_count("ZOOSCOPE_BENCH_TRANSACTIONS", 1_000_000) as usize;
    let count = format_count(transactions);
    let mut zookeeper = PrivateZooKeeper::start(server_options(2_048)).await?;
    write_log(&mut zookeeper, transactions / TRANSACTIONS_PER_ROUND).await;

    let data = zookeeper.directory().join("data");
    let output = zookeeper.directory().join("output");
    let log = |arguments: &[&str]| {
        let mut command = harness::command(binary());
        command.args(["log", "--from"]).arg(&data).args(arguments);
        command
    };

    let toolkit = toolkit_command(&data.join("version-2/log.1"));
    let reference = measure(toolkit, &output, transactions)?;
    let listed = measure(log(&["--data"]), &output, transactions)?;
    let replayed = measure(log(&["--deletion", DELETED]), &output, 1)?;

    // ZooKeeper's own start is measured last, because it adds a snapshot to the directory.
    let start = Instant::now();
    zookeeper.restart().await?;
    let started = start.elapsed();

    let memory_ratio = listed.peak_bytes as f64 / reference.peak_bytes as f64;
    Ok(vec![
        duration_row(
            format!("`zooscope log --data` of {count} transactions; against `TxnLogToolkit`"),
            listed.took,
            reference.took,
            0.1,
            format_seconds,
        ),
        Row::new(
            "the same: peak memory",
            format_mebibytes(listed.peak_bytes),
            "at most 0.5",
            memory_ratio <= 0.5,
        )
        .with_reference(format_mebibytes(reference.peak_bytes), Some(memory_ratio)),
        duration_row(
            format!("replay of {count} transactions with digests; against ZooKeeper's start"),
            replayed.took,
            started,
            0.5,
            format_seconds,
        ),
    ])
}

/// Lets the server write `rounds` rounds of transactions to its log, and then kills it, so that it
/// writes no snapshot.
async fn write_log(zookeeper: &mut PrivateZooKeeper, rounds: usize) {
    let mut clients = Vec::new();
    for _ in 0..SESSIONS {
        clients.push(seeded_zookeeper::client(&zookeeper.connect()).await);
    }

    for number in 0..DIRECTORIES {
        for parent in ["locks", "queues", "services"] {
            put(&clients[0], &format!("/{parent}/{number}"), b"").await;
        }
    }
    put(&clients[0], DELETED, b"").await;

    stream::iter(0..rounds)
        .for_each_concurrent(ROUNDS_IN_FLIGHT, |round| {
            // Consecutive rounds use consecutive directories. After each pass over all directories,
            // the next session takes over.
            write_round(&clients[round / DIRECTORIES % SESSIONS], round)
        })
        .await;

    let deleted = clients[0].delete(DELETED, None).await;
    deleted.expect("a znode is deleted");
    zookeeper.kill9();
}

/// Writes one round: one turn at a lock, one item through a queue, two znodes that stay, and four
/// new values.
async fn write_round(client: &Client, round: usize) {
    let number = round % DIRECTORIES;
    let service = format!("/services/{number}");
    let data = [b'x'; 100];

    let prefix = format!("/locks/{number}/{round:032x}__lock__");
    let contender = create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, b"worker").await;
    let prefix = format!("/queues/{number}/entry-100-");
    let item = create_sequential(client, &PERSISTENT_SEQUENTIAL, &prefix, &data).await;

    for name in ["input", "output"] {
        let path = format!("{service}/{round}-{name}");
        let created = client.create(&path, &data, &PERSISTENT).await;
        created.expect("a znode is created");

        for changed in [&path, &service] {
            let written = client.set_data(changed, &data, None).await;
            written.expect("the data is replaced");
        }
    }

    for path in [item, contender] {
        client
            .delete(&path, None)
            .await
            .expect("a znode is deleted");
    }
}

/// Runs a command with its output in the file `output`, and returns its cost. The command must
/// print at least `min_lines` lines.
fn measure(mut command: Command, output: &Path, min_lines: usize) -> Result<Usage, Box<dyn Error>> {
    command.stdin(Stdio::null()).stdout(File::create(output)?);

    let start = Instant::now();
    let mut child = command.spawn()?;
    let mut peak_kib = None;
    let status = loop {
        peak_kib = read_peak_kib(child.id()).or(peak_kib);
        if let Some(status) = child.try_wait()? {
            break status;
        }
        std::thread::sleep(Duration::from_millis(2));
    };
    let took = start.elapsed();

    let lines = BufReader::new(File::open(output)?).split(b'\n').count();
    if !status.success() || lines < min_lines {
        return Err(format!("{command:?} printed {lines} lines and ended with {status}").into());
    }
    fs::remove_file(output)?;

    Ok(Usage {
        took,
        peak_bytes: peak_kib.ok_or(NO_MEMORY_REPORT)? * 1_024,
    })
}
