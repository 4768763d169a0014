//! Opens a week of transactions in a console. No server can log a week in minutes, so this module
//! writes the transaction log itself, in ZooKeeper's format.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::time::Duration;

use harness::Console;
use harness::clock;
use harness::scale::seeded_zookeeper::server_options;
use harness::zookeeper::PrivateZooKeeper;
use zooscope_protocol::Timestamp;

use super::large_files::wait_for_cluster;
use super::tree::duration_row;
use crate::table::Row;

pub(super) const WEEK_MS: i64 = 7 * 86_400_000;
/// How often each range is requested.
pub(super) const ROUNDS: usize = 9;

// These four are ZooKeeper's codes for the types of transactions.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const MULTI: i32 = 14;
const CREATE_SESSION: i32 = -10;

pub(super) struct Week {
    pub(super) console: Console,
    /// The time of the last transaction.
    pub(super) end: Timestamp,
    /// The server owns the folder of the log.
    _zookeeper: PrivateZooKeeper,
}

/// A transaction log, as in `FileTxnLog` of ZooKeeper 3.5, which has no digests.
pub(super) struct Log {
    file: BufWriter<File>,
    zxid: i64,
    start: i64,
    now: i64,
}

impl Week {
    /// Writes a log that begins with the sessions from 1 to `sessions`, and waits until a console
    /// has opened it.
    pub(super) async fn open(
        sessions: i64,
        write: impl FnOnce(&mut Log) -> io::Result<()>,
    ) -> Result<Self, Box<dyn Error>> {
        let mut zookeeper = PrivateZooKeeper::start(server_options(256)).await?;
        zookeeper.kill9();

        // The server has left the snapshot of an empty tree.
        let data = zookeeper.directory().join("data");
        let mut log = Log::begin(&data.join("version-2/log.1"))?;
        for session in 1..=sessions {
            log.write(session, CREATE_SESSION, &30_000_i32.to_be_bytes())?;
        }
        write(&mut log)?;
        log.file.flush()?;

        let console = Console::begin_opening(&[&data], "", None).await;
        wait_for_cluster(&console, |cluster| {
            cluster["files"].is_object() && cluster["opening"].is_null()
        })
        .await;

        Ok(Self {
            console,
            end: Timestamp(log.now),
            _zookeeper: zookeeper,
        })
    }
}

pub(super) fn row(subject: &str, week: Duration, minutes: Duration) -> Row {
    let name = format!("{subject}; against its last five minutes");
    duration_row(name, week, minutes, 3.0, format_millis)
}

pub(super) fn format_millis(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1_000.0)
}

impl Log {
    fn begin(path: &Path) -> io::Result<Self> {
        const VERSION: i32 = 2;

        let mut file = BufWriter::new(File::create(path)?);
        // The header of the file has the magic number, the version and a database id of zero.
        file.write_all(&[&b"ZKLG"[..], &VERSION.to_be_bytes(), &[0; 8]].concat())?;

        let start = clock::now().0 - WEEK_MS;
        Ok(Self {
            file,
            zxid: 0,
            start,
            now: start,
        })
    }

    /// Sets the time of the next transactions. The steps are spread evenly over the week, with a
    /// second to spare at each end.
    pub(super) fn advance(&mut self, step: i64, steps: i64) {
        self.now = self.start + 1_000 + (WEEK_MS - 2_000) * step / steps;
    }

    pub(super) fn create(
        &mut self,
        session: i64,
        path: &str,
        data: &str,
        is_ephemeral: bool,
        parent_cversion: i32,
    ) -> io::Result<()> {
        let body = creation(path, data, is_ephemeral, parent_cversion);
        self.write(session, CREATE, &body)
    }

    pub(super) fn delete(&mut self, session: i64, path: &str) -> io::Result<()> {
        self.write(session, DELETE, &text(path))
    }

    pub(super) fn delete_together(&mut self, session: i64, paths: &[String]) -> io::Result<()> {
        let mut body = (paths.len() as i32).to_be_bytes().to_vec();
        for deletion in paths.iter().map(|path| text(path)) {
            body.extend(DELETE.to_be_bytes());
            body.extend((deletion.len() as i32).to_be_bytes());
            body.extend(deletion);
        }
        self.write(session, MULTI, &body)
    }

    fn write(&mut self, session: i64, kind: i32, body: &[u8]) -> io::Result<()> {
        self.zxid += 1;
        // The four zero bytes are the client's request number, the cxid.
        let header = [
            &session.to_be_bytes()[..],
            &[0; 4],
            &self.zxid.to_be_bytes(),
            &self.now.to_be_bytes(),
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
