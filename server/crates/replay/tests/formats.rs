//! The readers, on files of real servers and on damaged copies of them.

#![expect(clippy::single_range_in_vec_init, reason = "gaps are lists of ranges")]

#[path = "support/fixture.rs"]
mod fixture;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use zooscope_protocol::Zxid;
use zooscope_replay::{
    CreateMode, Damage, DamageKind, DirectoryListing, Entry, FindError, Operation, Snapshot,
    SnapshotFile, StoredStat, Transaction, TransactionStream,
};

const EPOCH_1: i64 = 1 << 32;
const EPOCH_2: i64 = 2 << 32;
const EPOCH_3: i64 = 3 << 32;

/// The znodes of a snapshot by path, each with its data, ACL id and stat.
type Znodes = BTreeMap<String, (Vec<u8>, i64, StoredStat)>;

fn read_snapshot(file: &SnapshotFile) -> Result<(Snapshot, Znodes), Damage> {
    let mut znodes = Znodes::new();
    let snapshot = Snapshot::read(file, |znode| {
        znodes.insert(
            znode.path.to_string(),
            (znode.data.to_vec(), znode.acl, znode.stat),
        );
    })?;
    Ok((snapshot, znodes))
}

fn find(path: impl Into<PathBuf>) -> DirectoryListing {
    DirectoryListing::find(&[path.into()]).unwrap()
}

/// All entries of a [`TransactionStream`], grouped by kind.
#[derive(Debug, Default, PartialEq)]
struct Reading {
    zxids: Vec<i64>,
    gaps: Vec<(i64, i64)>,
    damage: Vec<Damage>,
    uncommitted: Vec<RangeInclusive<i64>>,
    unconfirmed: Vec<RangeInclusive<i64>>,
}

impl Reading {
    fn of(listing: &DirectoryListing) -> Self {
        Self::rest(TransactionStream::open(listing, Zxid(0)))
    }

    fn rest(mut stream: TransactionStream) -> Self {
        let mut reading = Self::default();
        while let Some(entry) = stream.next_entry() {
            reading.add(entry);
        }
        reading
    }

    fn add(&mut self, entry: Entry<'_>) {
        match entry {
            Entry::Transaction(transaction) => self.zxids.push(transaction.zxid.0),
            Entry::Gap { after, before } => self.gaps.push((after.0, before.0)),
            Entry::Damage(damage) => self.damage.push(damage),
            Entry::Uncommitted { first, last } => self.uncommitted.push(first.0..=last.0),
            Entry::Unconfirmed { first, last } => self.unconfirmed.push(first.0..=last.0),
        }
    }
}

fn collect<T>(
    listing: &DirectoryListing,
    mut pick: impl FnMut(Transaction<'_>) -> Option<T>,
) -> Vec<T> {
    let mut stream = TransactionStream::open(listing, Zxid(0));
    let mut picked = Vec::new();

    while let Some(entry) = stream.next_entry() {
        if let Entry::Transaction(transaction) = entry {
            picked.extend(pick(transaction));
        }
    }
    picked
}

/// A real log without its padding, alone in a folder.
struct SmallLog {
    _folder: TempDir,
    listing: DirectoryListing,
    file: File,
    bytes: Vec<u8>,
    /// The byte ranges of the transactions 1, 2, … in the file.
    records: Vec<Range<usize>>,
}

impl SmallLog {
    fn new() -> Self {
        let folder = fixture::unpack("incident-3.8");
        let path = folder
            .path()
            .join("incident-3.8/server/data/version-2/log.1");
        let listing = find(&path);

        let starts = collect(&listing, |transaction| {
            Some(transaction.place.offset as usize)
        });
        let records: Vec<_> = starts
            .windows(2)
            .take(15)
            .map(|pair| pair[0]..pair[1])
            .collect();
        let bytes = fs::read(&path).unwrap()[..records[14].end].to_vec();
        fs::write(&path, &bytes).unwrap();

        let file = File::options().write(true).open(path).unwrap();
        Self {
            _folder: folder,
            listing,
            file,
            bytes,
            records,
        }
    }
}

/// Writes a member's folder with one log of the transactions `zxids`, and a snapshot for each zxid
/// in `snapshots`. Each transaction starts a session, one second after the one before. The
/// snapshots are empty, because the stream only uses their names.
fn write_member(
    parent: &Path,
    name: &str,
    snapshots: &[i64],
    zxids: impl IntoIterator<Item = i64>,
) {
    let folder = parent.join(name).join("version-2");
    fs::create_dir_all(&folder).unwrap();
    for zxid in snapshots {
        fs::write(folder.join(format!("snapshot.{zxid:x}")), "").unwrap();
    }

    let zxids: Vec<i64> = zxids.into_iter().collect();
    let mut log = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".to_vec();
    for zxid in &zxids {
        let time = (zxid >> 32) * 1_000_000 + (zxid & 0xffff) * 1000;
        // The fields are the session id, the cxid, the zxid, the time, the type (-10 is
        // `createSession`), and the session's timeout.
        let payload = [
            &zxid.to_be_bytes()[..],
            &[0; 4],
            &zxid.to_be_bytes(),
            &time.to_be_bytes(),
            &(-10_i32).to_be_bytes(),
            &4000_i32.to_be_bytes(),
        ]
        .concat();

        log.extend(u64::from(simd_adler32::adler32(&payload.as_slice())).to_be_bytes());
        log.extend((payload.len() as u32).to_be_bytes());
        log.extend(payload);
        log.push(b'B');
    }
    fs::write(folder.join(format!("log.{:x}", zxids[0])), log).unwrap();
}

fn zxids(epoch: i64, counters: RangeInclusive<i64>) -> impl Iterator<Item = i64> {
    counters.map(move |counter| epoch + counter)
}

#[test]
fn each_way_to_name_a_directory_finds_its_files() {
    let folder = fixture::unpack("fuzzy-3.9");
    let server = folder.path().join("fuzzy-3.9/server");
    let config = folder.path().join("etc/conf/zoo.cfg");
    let settings = format!(
        "#dataDir=/old\ndataDir = {0}/data\ndataLogDir={0}/datalog\n",
        server.display()
    );
    fs::create_dir_all(config.parent().unwrap()).unwrap();
    fs::write(&config, settings).unwrap();

    // This configuration has paths relative to the installation, and uses the other separators that
    // Java properties allow.
    let relative = server.join("config/zookeeper.properties");
    fs::create_dir(server.join("config")).unwrap();
    fs::write(&relative, "dataDir: ./data\r\n dataLogDir datalog\r\n").unwrap();

    for paths in [
        vec![server.clone()],
        vec![folder.path().join("fuzzy-3.9")],
        vec![server.join("data"), server.join("datalog/version-2")],
        vec![server.clone(), server.join("datalog/../data")],
        vec![folder.path().join("etc")],
        vec![config],
        vec![relative],
    ] {
        let listing = DirectoryListing::find(&paths).unwrap();
        let files = listing.snapshots().iter().chain(listing.logs());
        let names: Vec<_> = files.clone().map(|file| file.zxid.0).collect();

        assert_eq!(
            names,
            [0x8c7, 0xbe8, 0xdcb, 0x562, 0x8ca, 0xbe1, 0xdc8],
            "{paths:?}"
        );
        assert!(
            files
                .clone()
                .all(|file| file.member == listing.logs()[0].member)
        );
    }
}

#[test]
fn config_is_read_as_java_properties() {
    let folder = TempDir::new().unwrap();
    write_member(folder.path(), "café 1", &[0], 1..=3);
    let config = folder.path().join("zoo.cfg");
    let folders = |content: &[u8]| {
        fs::write(&config, content).unwrap();
        let listing = DirectoryListing::find(std::slice::from_ref(&config));
        listing.map(|listing| listing.folders().to_vec())
    };

    let marked = "\u{feff}dataDir=café 1\r\n";
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [
        marked.as_bytes(),
        &utf16,
        b"dataDir=old\ndataDir=caf\\u00e9\\ 1 \n",
        b"dataDir=caf\\\r\n    \\u00e9 1\r\n\r\n",
        b"# caf\xe9, from C:\\users\ndataDir=caf\\u00e9 1",
    ] {
        let expected = [folder.path().join("café 1/version-2")];
        assert_eq!(folders(content).unwrap(), expected);
    }

    for (content, cause) in [
        (&b"\ndataDir=caf\xe9 1"[..], "is not UTF-8"),
        (b"\ndataDir=C:\\users", "invalid `\\u` escape"),
    ] {
        let error = folders(content).unwrap_err().to_string();
        assert!(
            error.starts_with("line 2 of ") && error.contains(cause),
            "{error}"
        );
    }
}

#[test]
fn a_copy_does_not_follow_its_config_to_the_original() {
    let folder = TempDir::new().unwrap();
    write_member(folder.path(), "original", &[0], 1..=9);
    write_member(folder.path(), "copy", &[], 1..=3);
    fs::write(folder.path().join("copy/zoo.cfg"), "dataDir=../original").unwrap();

    assert_eq!(
        find(folder.path().join("copy")).folders(),
        [folder.path().join("copy/version-2")]
    );
}

#[test]
fn other_paths_are_refused() {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("log.txt"), "text").unwrap();
    let error = |name: &str| DirectoryListing::find(&[folder.path().join(name)]).unwrap_err();

    assert!(matches!(error("."), FindError::NoDataDirectory(_)));
    assert!(matches!(error("log.txt"), FindError::NoDataDirectory(_)));
    assert!(matches!(error("missing"), FindError::Unreadable { .. }));

    fs::write(folder.path().join("bare.cfg"), "dataDirs=/x").unwrap();
    fs::write(folder.path().join("zoo.cfg"), "dataDir=/no/such/data").unwrap();
    assert!(matches!(error("bare.cfg"), FindError::NoDataDirSetting(_)));
    assert!(
        error("zoo.cfg")
            .to_string()
            .contains("in /no/such/data on this machine")
    );

    // A folder without data files is accepted beside one with files only if it is completely empty.
    write_member(folder.path(), "member", &[0], 1..=3);
    fs::create_dir_all(folder.path().join("other/photos")).unwrap();
    let beside =
        |name| DirectoryListing::find(&["member", name].map(|name| folder.path().join(name)));
    assert!(beside("other/photos").is_ok() && beside("other").is_err());
}

#[test]
fn a_renamed_snapshot_is_known_by_its_content() {
    let folder = fixture::unpack("fuzzy-3.9");
    let download = folder.path().join("download");
    fs::rename(
        folder
            .path()
            .join("fuzzy-3.9/server/data/version-2/snapshot.8c7.gz"),
        &download,
    )
    .unwrap();

    let (snapshot, _) = read_snapshot(&find(download).snapshots()[0]).unwrap();
    assert_eq!(
        (snapshot.zxid, snapshot.exact_from),
        (Zxid(0), Zxid(0x8c7 + 70))
    );
}

#[test]
fn recorded_directories_are_read_to_their_last_zxid() {
    for name in ["incident-3.8", "old-3.4", "fuzzy-3.9", "ensemble-3.9"] {
        let folder = fixture::unpack(name);
        let listing = find(folder.path().join(name));
        let truth: serde_json::Value =
            serde_json::from_slice(&fs::read(folder.path().join(name).join("truth.json")).unwrap())
                .unwrap();
        let last = truth["moments"].as_array().unwrap().last().unwrap()["zxid"]
            .as_str()
            .unwrap();

        let reading = Reading::of(&listing);
        assert!(
            reading
                .zxids
                .contains(&i64::from_str_radix(last.trim_start_matches("0x"), 16).unwrap()),
            "{name}"
        );
        assert!(reading.zxids.is_sorted_by(|a, b| a < b), "{name}");
        assert_eq!(
            (reading.gaps, reading.damage, reading.uncommitted),
            (vec![], vec![], vec![]),
            "{name}"
        );

        for file in listing.snapshots() {
            assert!(read_snapshot(file).unwrap().1.contains_key("/"));
        }
    }
}

#[test]
fn modes_multis_and_failures_are_decoded() {
    let folder = fixture::unpack("incident-3.8");
    let listing = find(folder.path().join("incident-3.8"));

    let modes = collect(&listing, |transaction| match transaction.operation {
        Operation::Create { mode, .. } => Some(mode),
        _ => None,
    });
    assert!(
        [
            CreateMode::Persistent,
            CreateMode::Ephemeral,
            CreateMode::Container
        ]
        .iter()
        .all(|mode| modes.contains(mode))
    );
    assert!(
        modes
            .iter()
            .any(|mode| matches!(mode, CreateMode::Ttl { millis: 1.. }))
    );

    // Each failure is listed with its error code and its number of paths. The code -110 is
    // `NodeExists`, and only a failed multi has paths.
    let failures = collect(&listing, |transaction| {
        Some((
            transaction.error()?,
            transaction.parts().filter_map(|part| part.path()).count(),
        ))
    });
    assert!(
        failures
            .iter()
            .filter(|&&failure| failure == (-110, 0))
            .count()
            >= 25
    );
    assert!(
        failures
            .iter()
            .any(|&(code, paths)| code < -100 && paths > 0),
        "{failures:?}"
    );
}

#[test]
fn each_setting_of_the_formats_is_read() {
    let folder = fixture::unpack("settings-3.9");

    for (name, has_digest, has_last_zxid, listed) in [
        ("snappy", true, true, 2),
        ("no-digest", false, true, 0),
        ("no-close-list", true, false, 0),
    ] {
        let listing = find(folder.path().join("settings-3.9").join(name));
        let (snapshot, znodes) = read_snapshot(listing.snapshots().last().unwrap()).unwrap();
        assert_eq!(
            (snapshot.digest.is_some(), snapshot.last_zxid.is_some()),
            (has_digest, has_last_zxid),
            "{name}"
        );

        assert_eq!(
            Snapshot::peek_exact_from(listing.snapshots().last().unwrap()),
            (name != "snappy").then_some(snapshot.exact_from),
            "{name}"
        );

        assert_eq!(znodes["/app"].0, b"hello");
        assert_eq!(znodes["/app/null"].0, b"");
        assert_eq!(snapshot.acls[&znodes["/app/é"].1][0].scheme, "digest");
        if name == "snappy" {
            assert_eq!(znodes["/app/large"].0, b"0123456789".repeat(10_000));
        }

        let closes = collect(&listing, |transaction| match transaction.operation {
            Operation::CloseSession { ephemerals } => {
                Some((ephemerals.iter().count(), transaction.digest.is_some()))
            }
            _ => None,
        });
        assert_eq!(closes[0], (listed, has_digest), "{name}");
    }
}

#[test]
fn a_member_that_was_down_has_a_gap() {
    let folder = fixture::unpack("ensemble-3.9");
    let reading = Reading::of(&find(folder.path().join("ensemble-3.9/server-1")));

    assert_eq!(reading.gaps, [(0x1_0000_001a, 0x1_0000_02e8)]);
}

#[test]
fn a_stream_starts_at_any_zxid() {
    let folder = fixture::unpack("ensemble-3.9");

    for name in ["ensemble-3.9", "ensemble-3.9/server-1"] {
        let listing = find(folder.path().join(name));
        let whole = Reading::of(&listing);

        let mut stream = TransactionStream::open(&listing, Zxid(0));
        while stream.next_entry().is_some() {}
        assert_eq!(stream.bytes_read(), listing.log_bytes());

        for from in [0x1_0000_0110, 0x1_0000_0111, 0x1_0000_02e8, EPOCH_2 + 1] {
            let rest = Reading::rest(TransactionStream::open(&listing, Zxid(from)));
            assert_eq!(
                rest.zxids,
                whole.zxids[whole.zxids.partition_point(|&zxid| zxid < from)..]
            );
            assert_eq!(rest.gaps, []);
        }
    }
}

#[test]
fn a_log_cut_at_any_byte_gives_its_whole_records() {
    let log = SmallLog::new();

    for length in (0..log.bytes.len()).rev() {
        let whole = log
            .records
            .iter()
            .take_while(|record| record.end <= length)
            .count();
        // The cut is expected at the start of the first incomplete record, or at 0 within the 16
        // bytes of the header. If only zeros remain of that record, they look like padding, and no
        // damage is reported.
        let start = if length < 16 {
            0
        } else {
            log.records[whole].start
        };
        let is_padding = length >= 16 && log.bytes[start..length].iter().all(|&byte| byte == 0);

        log.file.set_len(length as u64).unwrap();
        let reading = Reading::of(&log.listing);
        let damage: Vec<_> = reading
            .damage
            .iter()
            .map(|damage| (damage.offset as usize, damage.kind))
            .collect();
        assert_eq!(reading.zxids, Vec::from_iter(1..=whole as i64), "{length}");
        assert_eq!(
            damage,
            Vec::from_iter((!is_padding).then_some((start, DamageKind::Cut))),
            "{length}"
        );

        // A running server pads its log with zeros.
        log.file.set_len(length as u64 + 5000).unwrap();
        assert_eq!(Reading::of(&log.listing).zxids, reading.zxids, "{length}");
    }
}

#[test]
fn a_flipped_byte_costs_only_its_record() {
    let log = SmallLog::new();

    for (record, zxid) in log.records.iter().zip(1..) {
        for offset in record.clone() {
            log.file
                .write_all_at(&[log.bytes[offset] ^ (1 << (offset % 8))], offset as u64)
                .unwrap();
            let reading = Reading::of(&log.listing);
            log.file.write_all_at(&log.bytes, 0).unwrap();

            assert_eq!(
                reading.zxids,
                Vec::from_iter((1..=15).filter(|&other| other != zxid)),
                "{offset}"
            );
            assert_eq!(
                Vec::from_iter(reading.damage.iter().map(|damage| damage.offset as usize)),
                [record.start],
                "{offset}"
            );
            assert_eq!(
                reading.gaps,
                Vec::from_iter((2..15).contains(&zxid).then_some((zxid - 1, zxid + 1))),
                "{offset}"
            );
        }
    }
}

#[test]
fn zeros_in_the_middle_are_not_the_end_of_a_log() {
    let log = SmallLog::new();
    let hole = log.records[3].start..log.records[6].end;
    log.file
        .write_all_at(&vec![0; hole.len()], hole.start as u64)
        .unwrap();

    let reading = Reading::of(&log.listing);
    assert_eq!(
        (reading.gaps, reading.damage.len(), reading.zxids.last()),
        (vec![(3, 8)], 1, Some(&15))
    );
}

/// The stream reads ahead while the log has zeros from the middle of the sixth record on. The log
/// is then completed, as by a running server.
#[test]
fn a_record_that_is_completed_meanwhile_is_no_damage() {
    let log = SmallLog::new();
    log.file.set_len(log.records[5].start as u64 + 20).unwrap();
    log.file.set_len(log.bytes.len() as u64).unwrap();

    let mut stream = TransactionStream::open(&log.listing, Zxid(0));
    stream.next_entry().unwrap();
    log.file.write_all_at(&log.bytes, 0).unwrap();

    let reading = Reading::rest(stream);
    assert_eq!(
        (reading.zxids, reading.damage),
        (Vec::from_iter(2..=15), vec![])
    );
}

#[test]
fn a_damaged_snapshot_never_gives_another_tree() {
    let folder = fixture::unpack("settings-3.9");
    let plain = find(folder.path().join("settings-3.9/no-digest"))
        .snapshots()
        .last()
        .unwrap()
        .clone();
    let snappy = find(folder.path().join("settings-3.9/snappy")).snapshots()[0].clone();
    let gzip = find(folder.path().join("settings-3.9/gzip"))
        .snapshots()
        .last()
        .unwrap()
        .clone();

    for snapshot in [plain, snappy, gzip] {
        let bytes = fs::read(&snapshot.path).unwrap();
        let intact = read_snapshot(&snapshot).unwrap();
        let file = File::options().write(true).open(&snapshot.path).unwrap();

        for offset in 0..bytes.len() {
            file.write_all_at(&[bytes[offset] ^ (1 << (offset % 8))], offset as u64)
                .unwrap();
            assert!(
                read_snapshot(&snapshot)
                    .ok()
                    .is_none_or(|read| read == intact),
                "{snapshot:?} at {offset}"
            );
            file.write_all_at(&bytes, 0).unwrap();
        }

        // A cut right after a seal looks like a snapshot of an older version.
        let mut accepted = 0;
        for length in (0..bytes.len()).rev() {
            file.set_len(length as u64).unwrap();
            if let Ok(read) = read_snapshot(&snapshot) {
                assert_eq!(read.1, intact.1);
                accepted += 1;
            }
        }
        assert!(accepted <= 2, "{snapshot:?}");
    }
}

#[test]
fn another_member_replaces_damaged_records() {
    let folder = fixture::unpack("ensemble-3.9");
    let listing = find(folder.path().join("ensemble-3.9"));
    let intact = Reading::of(&listing);

    let path = folder
        .path()
        .join("ensemble-3.9/server-2/data/version-2/log.100000111");
    File::options()
        .write(true)
        .open(&path)
        .unwrap()
        .write_all_at(&[0xff; 500], 1000)
        .unwrap();

    let reading = Reading::of(&listing);
    assert_eq!((reading.zxids, reading.gaps), (intact.zxids, vec![]));
    assert_eq!(
        Vec::from_iter(reading.damage.iter().map(|damage| &damage.file)),
        [&path]
    );
}

#[test]
fn a_former_leaders_last_records_are_left_out() {
    let folder = TempDir::new().unwrap();
    write_member(
        folder.path(),
        "leader",
        &[0, EPOCH_1 + 20],
        zxids(EPOCH_1, 1..=25).chain(zxids(EPOCH_2, 1..=3)),
    );
    write_member(
        folder.path(),
        "follower",
        &[0],
        zxids(EPOCH_1, 1..=20).chain(zxids(EPOCH_2, 1..=3)),
    );

    let reading = Reading::of(&find(folder.path()));
    assert_eq!(
        reading.zxids,
        Vec::from_iter(zxids(EPOCH_1, 1..=20).chain(zxids(EPOCH_2, 1..=3)))
    );
    assert_eq!(
        (reading.uncommitted, reading.gaps),
        (vec![EPOCH_1 + 21..=EPOCH_1 + 25], vec![])
    );
}

#[test]
fn an_epoch_that_never_committed_is_left_out() {
    let folder = TempDir::new().unwrap();
    write_member(
        folder.path(),
        "leader",
        &[0],
        zxids(EPOCH_1, 1..=5).chain(zxids(EPOCH_2, 1..=2)),
    );
    write_member(
        folder.path(),
        "follower",
        &[0],
        zxids(EPOCH_1, 1..=5).chain(zxids(EPOCH_3, 1..=3)),
    );

    let reading = Reading::of(&find(folder.path()));
    assert_eq!(
        (reading.uncommitted, reading.gaps),
        (vec![EPOCH_2 + 1..=EPOCH_2 + 2], vec![])
    );
}

#[test]
fn a_member_that_got_a_snapshot_does_not_end_an_epoch() {
    for received in [EPOCH_1 + 30, EPOCH_2] {
        let folder = TempDir::new().unwrap();
        write_member(
            folder.path(),
            "late",
            &[0, received],
            zxids(EPOCH_1, 1..=20).chain(zxids(EPOCH_2, 1..=3)),
        );
        assert_eq!(
            Reading::of(&find(folder.path())).gaps,
            [(EPOCH_1 + 20, EPOCH_2 + 1)]
        );

        write_member(
            folder.path(),
            "whole",
            &[0],
            zxids(EPOCH_1, 1..=30).chain(zxids(EPOCH_2, 1..=3)),
        );
        let reading = Reading::of(&find(folder.path()));
        assert_eq!(
            (reading.zxids.len(), reading.uncommitted, reading.gaps),
            (33, vec![], vec![])
        );
    }
}

#[test]
fn the_last_seconds_before_an_end_are_not_confirmed() {
    let folder = TempDir::new().unwrap();
    let log = || zxids(EPOCH_1, 1..=30).chain(zxids(EPOCH_2, 8..=12));
    let unconfirmed = || Reading::of(&find(folder.path())).unconfirmed;

    write_member(folder.path(), "1", &[0, EPOCH_2 + 10], log());
    assert_eq!(
        unconfirmed(),
        [EPOCH_1 + 20..=EPOCH_1 + 30, EPOCH_2 + 11..=EPOCH_2 + 12]
    );

    write_member(folder.path(), "2", &[0], log());
    write_member(folder.path(), "3", &[0], log().take(34));
    assert_eq!(unconfirmed(), [EPOCH_2 + 12..=EPOCH_2 + 12]);
}

#[test]
fn logs_of_two_clusters_are_not_mixed() {
    let old = fixture::unpack("old-3.4");
    let new = fixture::unpack("incident-3.8");
    let listing =
        DirectoryListing::find(&[old.path().join("old-3.4"), new.path().join("incident-3.8")])
            .unwrap();

    let mut members = collect(&listing, |transaction| {
        Some(listing.logs()[transaction.place.file as usize].member)
    });
    members.dedup();
    assert_eq!((members.len(), Reading::of(&listing).damage.len()), (1, 1));
}
