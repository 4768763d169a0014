//! Measures the timeline of a lock that was busy for a week. No server can log a week in minutes,
//! so this module writes the transaction log itself, in ZooKeeper's format.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use harness::Console;
use harness::clock;
use harness::console::FILES_CLUSTER;
use harness::scale::seeded_zookeeper::server_options;
use harness::wait::env_count;
use harness::zookeeper::PrivateZooKeeper;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::LockTimeline;

use super::format_count;
use super::large_files::wait_for_cluster;
use super::tree::duration_row;
use crate::table::Row;

const LOCK: &str = "/invoices";
const WEEK_MS: i64 = 7 * 86_400_000;
const SESSIONS: i64 = 6;
const ROUNDS: usize = 9;

// These three are ZooKeeper's codes for the types of transactions.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const CREATE_SESSION: i32 = -10;

/// A transaction log, as in `FileTxnLog` of ZooKeeper 3.5, which has no digests.
struct Log {
    file: BufWriter<File>,
    zxid: i64,
}

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let turns = env_count("ZOOSCOPE_BENCH_TRANSACTIONS", 1_000_000) as i64;
    let mut zookeeper = PrivateZooKeeper::start(server_options(256)).await?;
    zookeeper.kill9();

    // The server has left the snapshot of an empty tree.
    let data = zookeeper.directory().join("data");
    let end = write_week(&data.join("version-2/log.1"), turns)?;
    let console = Console::begin_opening(&[&data], "", None).await;
    wait_for_cluster(&console, |cluster| {
        cluster["files"].is_object() && cluster["opening"].is_null()
    })
    .await;

    let (week, acquisitions) = time_timeline(&console, end, WEEK_MS).await;
    let (minutes, _) = time_timeline(&console, end, 300_000).await;
    assert_eq!(acquisitions, turns.cast_unsigned());

    let name = format!(
        "the timeline of a week with {} turns; against its last five minutes",
        format_count(turns as usize)
    );
    let millis = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1_000.0);
    Ok(vec![duration_row(name, week, minutes, 3.0, millis)])
}

/// Requests the timeline of the lock several times. Returns the median response time, and the
/// number of acquisitions in the timeline.
async fn time_timeline(console: &Console, to: Timestamp, length_ms: i64) -> (Duration, u64) {
    let from = Timestamp(to.0 - length_ms);
    let url = format!("/clusters/{FILES_CLUSTER}/history/lock?path={LOCK}&from={from}&to={to}");

    let mut answers = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        let timeline: LockTimeline = console.get_json(&url).await;
        answers.push((start.elapsed(), timeline.durations.acquisitions));
        assert!(timeline.durations.waited.is_some() && !timeline.contenders.is_empty());
    }

    answers.sort_unstable();
    answers[ROUNDS / 2]
}

/// Writes a log in which kazoo clients take `turns` turns. Each client queues in the middle of the
/// previous client's hold. Returns the time of the last transaction.
fn write_week(path: &Path, turns: i64) -> io::Result<Timestamp> {
    let start = clock::now().0 - WEEK_MS;
    // Spread the half turns evenly over the week, with a second to spare at each end. The client of
    // turn N queues at half turn 2N. Its predecessor releases the lock at half turn 2N + 1.
    let time = |half_turns: i64| start + 1_000 + (WEEK_MS - 2_000) * half_turns / (2 * turns + 1);
    let session = |turn: i64| 1 + turn % SESSIONS;
    let znode = |turn: i64| format!("{LOCK}/{turn:032x}__lock__{turn:010}");

    let mut log = Log::create(path)?;
    for number in 0..SESSIONS {
        log.write(
            session(number),
            start,
            CREATE_SESSION,
            &30_000_i32.to_be_bytes(),
        )?;
    }
    log.write(1, start, CREATE, &creation(LOCK, "", false, 1))?;

    for turn in 0..=turns {
        if turn < turns {
            let name = format!("billing-{}", session(turn));
            let body = creation(&znode(turn), &name, true, turn as i32 + 1);
            log.write(session(turn), time(2 * turn), CREATE, &body)?;
        }
        if turn > 0 {
            let body = text(&znode(turn - 1));
            log.write(session(turn - 1), time(2 * turn + 1), DELETE, &body)?;
        }
    }

    log.file.flush()?;
    Ok(Timestamp(time(2 * turns + 1)))
}

impl Log {
    fn create(path: &Path) -> io::Result<Self> {
        const VERSION: i32 = 2;

        let mut file = BufWriter::new(File::create(path)?);
        // The header of the file has the magic number, the version and a database id of zero.
        file.write_all(&[&b"ZKLG"[..], &VERSION.to_be_bytes(), &[0; 8]].concat())?;
        Ok(Self { file, zxid: 0 })
    }

    fn write(&mut self, session: i64, time: i64, kind: i32, body: &[u8]) -> io::Result<()> {
        self.zxid += 1;
        // The four zero bytes are the client's request number, the cxid.
        let header = [
            &session.to_be_bytes()[..],
            &[0; 4],
            &self.zxid.to_be_bytes(),
            &time.to_be_bytes(),
            &kind.to_be_bytes(),
        ];
        let transaction = [&header.concat(), body].concat();

        let checksum = u64::from(simd_adler32::adler32(&transaction.as_slice()));
        let length = transaction.len() as i32;
        // The letter `B` ends each record.
        let record = [
            &checksum.to_be_bytes()[..],
            &length.to_be_bytes(),
            &transaction,
            b"B",
        ];
        self.file.write_all(&record.concat())
    }
}

/// Encodes the transaction that creates a znode with the open ACL.
fn creation(path: &str, data: &str, is_ephemeral: bool, parent_cversion: i32) -> Vec<u8> {
    // The list has one entry, which grants all permissions (31) to `world:anyone`.
    let acl = [
        &1_i32.to_be_bytes()[..],
        &31_i32.to_be_bytes(),
        &text("world"),
        &text("anyone"),
    ];
    let flags = [
        &[u8::from(is_ephemeral)][..],
        &parent_cversion.to_be_bytes(),
    ];
    [text(path), text(data), acl.concat(), flags.concat()].concat()
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as i32).to_be_bytes(), text.as_bytes()].concat()
}
