//! Damage that ZooKeeper tolerates or answers with an error message.

use std::fs;

use harness::random::Random;

use super::directory::{Directory, edit, move_files};

const LARGE_BYTES: usize = 3_000_000;
const EPOCH_FILES: [&str; 4] = [
    "currentEpoch",
    "acceptedEpoch",
    "currentEpoch.tmp",
    "acceptedEpoch.tmp",
];

/// One kind of damage to a data directory. The index of a log or snapshot counts from the newest
/// file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Damage {
    Log(usize, Edit),
    Snapshot(usize, Edit),
    RemoveAll(&'static str),
    MisplaceLog,
    MisplaceSnapshot,
    /// Writes the epoch file with this name and this text.
    Epoch(&'static str, &'static str),
    /// A new log with a `setData` record of this size.
    Record(usize),
    /// A new log that closes a session with this digest and no list of znodes.
    CloseWithoutList(u64),
    /// A new snapshot with the root and a znode of this size.
    Znode(&'static str, usize),
}

/// A change to one file. Offsets wrap around at the end of the contents.
#[derive(Debug, Clone, Copy)]
pub(super) enum Edit {
    Remove,
    AddSuffix,
    /// Keeps only this many bytes.
    Cut(usize),
    /// Removes this many bytes from the end of the contents.
    Shorten(usize),
    /// Flips one bit. The fields are the offset of the byte and the number of the bit.
    FlipBit(usize, usize),
    /// Overwrites bytes with zeros. The fields are the offset and the number of bytes.
    Zero(usize, usize),
}

/// Flips a bit in the last byte of a snapshot's database id. Only the checksum, which ZooKeeper
/// calls the seal, reveals that change.
const WRONG_SEAL: Edit = Edit::FlipBit(15, 0);

/// Each kind of damage, and some combinations.
pub(super) fn catalogue() -> Vec<Vec<Damage>> {
    use Damage::*;
    use Edit::*;

    // A log has a header of 16 bytes, with the magic number at offset 0 and the version at 4. Its
    // first record has the checksum at 16, the length at 24, and the transaction from 28.
    let log_edits = [
        Remove,
        AddSuffix,
        Cut(0),
        Cut(9),
        Cut(16),
        Shorten(5),
        FlipBit(0, 0),
        FlipBit(7, 0),
        FlipBit(24, 6),
        FlipBit(40, 0),
        FlipBit(5000, 0),
        Zero(16, 12),
        Zero(0, usize::MAX),
    ];
    // 2,097,150 bytes is the largest record that ZooKeeper reads by default. ZooKeeper tries to
    // read the digest of a `CloseWithoutList` as a list of paths, and the two digests make that
    // fail in different ways.
    let mut cases = vec![
        vec![],
        vec![RemoveAll("snapshot.")],
        vec![RemoveAll("log.")],
        vec![MisplaceLog],
        vec![MisplaceSnapshot],
        vec![Record(2_097_150)],
        vec![Record(2_097_151)],
        vec![CloseWithoutList(0x5000_0000)],
        vec![CloseWithoutList(0x9_5000_0000)],
        vec![Znode("/large", LARGE_BYTES)],
        vec![Znode("/missing/child", 1)],
        vec![Snapshot(0, Remove), Snapshot(0, Remove), Log(1, Remove)],
        vec![Snapshot(0, WRONG_SEAL), Log(1, Remove)],
        vec![Epoch("currentEpoch", "1")],
        vec![Epoch("currentEpoch", "")],
        vec![Epoch("currentEpoch", "2\n")],
        vec![Epoch("acceptedEpoch", "1")],
        vec![Epoch("acceptedEpoch", "2 ")],
        vec![Epoch("currentEpoch", "1"), Epoch("currentEpoch.tmp", "2")],
        vec![Epoch("currentEpoch", "1"), Epoch("currentEpoch.tmp", "")],
        vec![Epoch("currentEpoch", "3"), RemoveAll("acceptedEpoch")],
        vec![RemoveAll("currentEpoch")],
    ];

    for edit in log_edits {
        cases.extend([vec![Log(0, edit)], vec![Log(1, edit)]]);
    }
    for edit in [Remove, Cut(0), Shorten(4), Shorten(21), WRONG_SEAL] {
        cases.push(vec![Snapshot(0, edit)]);
    }
    cases
}

impl Damage {
    pub(super) fn random(random: &mut Random) -> Self {
        // The newest file is chosen twice as often as each of the two before it. A third of the
        // offsets aim at the start of the file, where its header is.
        let file = random.pick(0..4).saturating_sub(1);
        let range = if random.one_in(3) { 0..80 } else { 0..100_000 };
        let offset = random.pick(range);

        match random.pick(0..16) {
            0 => Self::Log(file, Edit::Remove),
            1 | 2 => Self::Log(file, Edit::Cut(offset)),
            3..=5 => Self::Log(file, Edit::FlipBit(offset, random.pick(0..8))),
            6 | 7 => Self::Log(file, Edit::Zero(offset, random.pick(1..4096))),
            8 => Self::Snapshot(file, Edit::Remove),
            9 => Self::Snapshot(file, Edit::Shorten(offset)),
            10 | 11 => Self::Snapshot(file, WRONG_SEAL),
            12 => Self::RemoveAll(["snapshot.", "log.", "current", "accepted"][random.pick(0..4)]),
            13 => [Self::MisplaceLog, Self::MisplaceSnapshot][random.pick(0..2)],
            _ => Self::Epoch(
                EPOCH_FILES[random.pick(0..4)],
                ["", "0", "1", "2", "3"][random.pick(0..5)],
            ),
        }
    }

    /// Applies the damage. Returns `None` if the directory lacks the file to damage. `next` is the
    /// zxid that follows the directory's last one.
    pub(super) fn apply(self, directory: &Directory, next: i64) -> Option<()> {
        let Directory {
            snapshot_folder,
            log_folder,
            ..
        } = directory;
        let (logs, snapshots) = (directory.files("log."), directory.files("snapshot."));
        // `code` is the type of the transaction: 5 is `setData`, and -11 is `closeSession`.
        let write_log = |code, body: &[u8]| {
            fs::write(
                log_folder.join(format!("log.{next:x}")),
                log(next, code, body),
            )
            .unwrap();
        };

        match self {
            Self::Log(index, edit) => edit.apply(logs.get(index)?)?,
            Self::Snapshot(index, edit) => {
                let file = snapshots.get(index)?;
                let is_packed = matches!(file.extension()?.to_str()?, "gz" | "snappy");
                if is_packed && matches!(edit, Edit::FlipBit(..)) {
                    return None;
                }
                edit.apply(file)?;
            }
            Self::RemoveAll(prefix) if directory.files(prefix).is_empty() => return None,
            Self::RemoveAll(prefix) => directory.remove_all(prefix),
            Self::MisplaceLog | Self::MisplaceSnapshot if snapshot_folder == log_folder => {
                return None;
            }
            Self::MisplaceLog => move_files(logs.get(..1)?, snapshot_folder),
            Self::MisplaceSnapshot => move_files(snapshots.get(..1)?, log_folder),
            Self::Epoch(..) if !snapshot_folder.with_file_name("myid").exists() => return None,
            Self::Epoch(name, text) => fs::write(snapshot_folder.join(name), text).unwrap(),
            Self::Record(bytes) => {
                // The transaction's header, the path, two lengths and the version take 50 bytes.
                let data = sized(&vec![1; bytes - 50]);
                write_log(5, &[sized(b"/large"), data, vec![0; 4]].concat());
            }
            Self::CloseWithoutList(digest) => {
                write_log(-11, &[&[0, 0, 0, 2][..], &digest.to_be_bytes()].concat());
            }
            Self::Znode(path, bytes) => fs::write(
                snapshot_folder.join(format!("snapshot.{next:x}")),
                snapshot(path, bytes),
            )
            .unwrap(),
        }
        Some(())
    }
}

impl Edit {
    fn apply(self, file: &std::path::Path) -> Option<()> {
        // The contents end with the last byte that is not zero, because ZooKeeper pads its logs
        // with zeros.
        let used = fs::read(file)
            .unwrap()
            .iter()
            .rposition(|&byte| byte != 0)?
            + 1;

        match self {
            Self::Remove => fs::remove_file(file).unwrap(),
            Self::AddSuffix => fs::rename(file, format!("{}.bak", file.display())).unwrap(),
            Self::Cut(length) => edit(file, |bytes| bytes.truncate(length % used)),
            Self::Shorten(count) => edit(file, |bytes| bytes.truncate(used - count % used)),
            Self::FlipBit(offset, bit) => edit(file, |bytes| bytes[offset % used] ^= 1 << bit),
            Self::Zero(offset, count) => edit(file, |bytes| {
                let rest = &mut bytes[offset % used..];
                let count = count.min(rest.len());
                rest[..count].fill(0);
            }),
        }
        Some(())
    }
}

/// Returns a log file with one transaction of the type `code`.
fn log(zxid: i64, code: i32, body: &[u8]) -> Vec<u8> {
    let (session, cxid, time) = (&[1; 8][..], &[0; 4], &[0; 8]);
    let payload = [
        session,
        cxid,
        &zxid.to_be_bytes(),
        time,
        &code.to_be_bytes(),
        body,
    ]
    .concat();
    [
        &b"ZKLG\0\0\0\x02"[..],
        &[0; 8],
        &checksum(&payload),
        &sized(&payload),
        b"B",
    ]
    .concat()
}

/// Returns a snapshot without sessions and ACLs. It has the root, and a znode at `path` with this
/// many bytes of data.
fn snapshot(path: &str, bytes: usize) -> Vec<u8> {
    let (open_acl, stat) = (&[0xff; 8], &[0; 60]);
    let znode = |path: &str, bytes| {
        [
            &sized(path.as_bytes())[..],
            &sized(&vec![1; bytes]),
            open_acl,
            stat,
        ]
        .concat()
    };

    let tree = [
        &b"ZKSN\0\0\0\x02"[..],
        &[0; 16],
        &znode("", 0),
        &znode(path, bytes),
        &sized(b"/"),
    ]
    .concat();
    [&tree[..], &checksum(&tree), &sized(b"/")].concat()
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    u64::from(simd_adler32::adler32(&bytes)).to_be_bytes()
}
