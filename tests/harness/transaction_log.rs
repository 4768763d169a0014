//! Reads ZooKeeper's transaction log from the disk. Format (ZooKeeper 3.8, `FileTxnLog`,
//! `zookeeper.jute`): a header of 16 bytes; then for each transaction a checksum (8 bytes), a
//! length (4 bytes), the transaction and `B`, until a length of 0.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use zooscope_protocol::Timestamp;

use crate::peers::java::java_command;
use crate::requirements::{require, zookeeper_home};

/// An ephemeral znode that was deleted by another session than its owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForeignDeletion {
    pub path: String,
    pub czxid: i64,
}

/// An entry of the log. A `multi` is one entry.
#[derive(Debug, Clone)]
pub struct LoggedTransaction {
    pub session: i64,
    pub time: Timestamp,
    pub opens_session: bool,
    /// The paths of the znodes that the transaction has deleted.
    pub deleted: Vec<String>,
}

/// Returns all transactions in a server's log, starting with the oldest.
pub fn transactions(server: &Path) -> Vec<LoggedTransaction> {
    read_transaction_log(server).transactions
}

/// Returns the foreign deletions in a server's log, sorted by path and time of creation.
pub fn foreign_deletions(server: &Path) -> Vec<ForeignDeletion> {
    let mut deletions = read_transaction_log(server).foreign_deletions;
    deletions.sort();
    deletions
}

/// How many transactions of each session changed a znode.
pub fn write_counts(server: &Path) -> BTreeMap<i64, usize> {
    read_transaction_log(server).write_counts
}

pub fn open_sessions(server: &Path) -> BTreeSet<i64> {
    read_transaction_log(server).open_sessions
}

/// ZooKeeper's own tool that prints a log file.
pub fn toolkit_command(log: &Path) -> Command {
    let class_path = zookeeper_home().join("lib/*").into_os_string();
    let mut command = require(java_command(&class_path));
    command
        .arg("org.apache.zookeeper.server.persistence.TxnLogToolkit")
        .arg(log);
    command
}

fn read_transaction_log(server: &Path) -> LogState {
    let folder = server.join("data/version-2");
    let mut logs: Vec<_> = fs::read_dir(&folder)
        .unwrap_or_else(|error| panic!("{}: {error}", folder.display()))
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .filter_map(|path| {
            let zxid = path.file_name()?.to_str()?.strip_prefix("log.")?;
            Some((i64::from_str_radix(zxid, 16).ok()?, path.clone()))
        })
        .collect();

    logs.sort();
    let mut state = LogState::default();
    for (_, log) in logs {
        let bytes = fs::read(&log).unwrap_or_else(|error| panic!("{}: {error}", log.display()));
        state
            .apply_log(&bytes)
            .unwrap_or_else(|| panic!("{} is not a transaction log", log.display()));
    }

    state
}

#[derive(Default)]
struct LogState {
    /// The existing znodes by path, each with its czxid and its ephemeral owner, or 0 if it has
    /// none.
    existing: BTreeMap<String, (i64, i64)>,
    foreign_deletions: Vec<ForeignDeletion>,
    write_counts: BTreeMap<i64, usize>,
    open_sessions: BTreeSet<i64>,
    transactions: Vec<LoggedTransaction>,
}

/// The transaction types `create` and `create2`. All these numbers come from ZooKeeper's
/// `ZooDefs.OpCode`.
const CREATE: [i32; 2] = [1, 15];
/// The types `createContainer` and `createTTL`, whose znodes are never ephemeral.
const CREATE_PERSISTENT: [i32; 2] = [19, 21];
/// The types `delete` and `deleteContainer`.
const DELETE: [i32; 2] = [2, 20];
const MULTI: i32 = 14;
const CREATE_SESSION: i32 = -10;
const CLOSE_SESSION: i32 = -11;
/// All types that change a znode. Failed transactions have type -1.
const WRITES: [i32; 10] = [1, 2, 5, 7, 13, 14, 15, 19, 20, 21];

impl LogState {
    fn apply_log(&mut self, log: &[u8]) -> Option<()> {
        let mut reader = Reader(log);
        (reader.take(4)? == b"ZKLG").then_some(())?;
        reader.take(12)?;

        loop {
            // The file is padded with zeros.
            if reader.0.len() < 12 || reader.0[..12] == [0; 12] {
                return Some(());
            }

            reader.take(8)?;
            let transaction = reader.bytes()?;
            reader.take(1)?;

            let mut transaction = Reader(transaction);
            // The header of a transaction has the session, the client's request number, the zxid,
            // the time and the type.
            let session = transaction.long()?;
            transaction.int()?;

            let zxid = transaction.long()?;
            let time = Timestamp(transaction.long()?);
            let kind = transaction.int()?;

            self.transactions.push(LoggedTransaction {
                session,
                time,
                opens_session: kind == CREATE_SESSION,
                deleted: Vec::new(),
            });
            if WRITES.contains(&kind) {
                *self.write_counts.entry(session).or_default() += 1;
            }
            self.apply_transaction(kind, &mut transaction, session, zxid)?;
        }
    }

    fn apply_transaction(
        &mut self,
        kind: i32,
        body: &mut Reader<'_>,
        session: i64,
        zxid: i64,
    ) -> Option<()> {
        match kind {
            // A creation has the path, the data, the ACL entries (each with permissions, scheme and
            // id), and the flag for an ephemeral znode.
            _ if CREATE.contains(&kind) => {
                let path = body.text()?;
                body.bytes()?;

                for _ in 0..body.int()? {
                    body.int()?;
                    body.text()?;
                    body.text()?;
                }

                let ephemeral = body.take(1)? == [1];
                self.existing
                    .insert(path, (zxid, if ephemeral { session } else { 0 }));
            }
            _ if CREATE_PERSISTENT.contains(&kind) => {
                self.existing.insert(body.text()?, (zxid, 0));
            }
            _ if DELETE.contains(&kind) => {
                let path = body.text()?;
                self.transactions.last_mut()?.deleted.push(path.clone());
                if let Some((czxid, owner)) = self.existing.remove(&path)
                    && owner != 0
                    && owner != session
                {
                    self.foreign_deletions.push(ForeignDeletion { path, czxid });
                }
            }
            MULTI => {
                for _ in 0..body.int()? {
                    let kind = body.int()?;
                    self.apply_transaction(kind, &mut Reader(body.bytes()?), session, zxid)?;
                }
            }
            CREATE_SESSION => drop(self.open_sessions.insert(session)),
            CLOSE_SESSION => {
                self.open_sessions.remove(&session);
                self.existing.retain(|_, (_, owner)| *owner != session);
            }
            _ => {}
        }

        Some(())
    }
}

/// A reader of big-endian numbers and length-prefixed byte strings.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn int(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn long(&mut self) -> Option<i64> {
        Some(i64::from_be_bytes(self.take(8)?.try_into().ok()?))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.int()?;
        if length < 0 {
            Some(&[])
        } else {
            self.take(usize::try_from(length).ok()?)
        }
    }

    fn text(&mut self) -> Option<String> {
        self.bytes()
            .and_then(|bytes| String::from_utf8(bytes.to_vec()).ok())
    }
}
