//! Replays recorded data directories, whole and damaged, and compares them with what their live
//! servers showed.

#[path = "support/fixture.rs"]
mod fixture;

use std::collections::BTreeMap;
use std::fs;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use tempfile::TempDir;
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};
use zooscope_replay::{
    ChangeFilter, DataDirectory, DeleteCause, DirectoryListing, Effect, GroupBy, LoadError,
    LoadOptions, Moment, Outline, Position, Snapshot, State, StepKind, Znode,
};

const FIXTURES: [&str; 4] = ["incident-3.8", "old-3.4", "fuzzy-3.9", "ensemble-3.9"];

/// An unpacked data directory. `truth` is its `truth.json`, with what the live server showed while
/// the directory was recorded.
struct Recording {
    top: PathBuf,
    truth: Value,
    _folder: TempDir,
}

impl Recording {
    fn unpack(name: &str) -> Self {
        let folder = fixture::unpack(name);
        let top = folder.path().join(name);
        let truth = serde_json::from_slice(&fs::read(top.join("truth.json")).unwrap()).unwrap();
        Self {
            top,
            truth,
            _folder: folder,
        }
    }

    fn listing(&self) -> DirectoryListing {
        DirectoryListing::find(std::slice::from_ref(&self.top)).unwrap()
    }

    fn load(&self) -> DataDirectory {
        load(&self.listing())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.top.join("server/data/version-2").join(name)
    }

    fn list(&self, key: &str) -> &[Value] {
        self.truth[key].as_array().unwrap()
    }

    fn session_of(&self, fact: &str) -> SessionId {
        let found = self.list("facts").iter().find(|it| it["what"] == fact);
        SessionId(number(&found.unwrap()["session"]))
    }
}

fn load(listing: &DirectoryListing) -> DataDirectory {
    load_since(listing, Zxid(0)).unwrap()
}

fn load_since(listing: &DirectoryListing, since: Zxid) -> Result<DataDirectory, LoadError> {
    let options = LoadOptions {
        since,
        ..LoadOptions::default()
    };
    DataDirectory::load(listing, &options, &mut |_, _| ControlFlow::Continue(()))
}

fn number(hex: &Value) -> i64 {
    u64::from_str_radix(&hex.as_str().unwrap()[2..], 16).unwrap() as i64
}

fn path(text: &str) -> ZnodePath {
    text.parse().unwrap()
}

fn changes_of(text: &str) -> ChangeFilter {
    ChangeFilter {
        path: Some(path(text)),
        ..ChangeFilter::default()
    }
}

/// Returns the znodes in the order of their paths, except for those below `/zookeeper`, which the
/// server changes without logging.
fn logged(state: State<'_>) -> impl Iterator<Item = Znode<'_>> {
    let sorted: BTreeMap<_, _> = state.versions().collect();
    sorted
        .into_iter()
        .map(move |(path, version)| state.znode(path, &version))
        .filter(|znode| !znode.path.as_str().starts_with("/zookeeper/"))
}

fn as_truth(znode: &Znode<'_>) -> Value {
    let stat = znode.stat;
    let acl = znode.acl.unwrap().iter();
    json!({
        "data_base64": (!znode.is_null).then(|| BASE64_STANDARD.encode(&znode.data)),
        "acl": Vec::from_iter(acl.map(|it| json!([it.permissions, it.scheme, it.id]))),
        "czxid": format!("{:#x}", stat.czxid.0),
        "mzxid": format!("{:#x}", stat.mzxid.0),
        "pzxid": format!("{:#x}", stat.pzxid.0),
        "ctime": stat.ctime.0,
        "mtime": stat.mtime.0,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "ephemeralOwner": format!("{:#x}", stat.ephemeral_owner),
        "dataLength": stat.data_length,
        "numChildren": stat.num_children,
    })
}

/// Asserts that the replayed tree equals the live tree that `truth.json` has for this moment.
fn assert_moment(directory: &DataDirectory, moment: &Value) {
    let position = directory.at_zxid(Zxid(number(&moment["zxid"]))).unwrap();
    assert!(is_trusted(directory, position), "{:?}", directory.summary());

    let mut replayed: BTreeMap<_, _> = logged(directory.state_at(position))
        .map(|znode| (znode.path.to_string(), as_truth(&znode)))
        .collect();
    for (path, znode) in moment["nodes"].as_object().unwrap() {
        if !path.starts_with("/zookeeper/") {
            assert_eq!(
                replayed.remove(path.as_str()).as_ref(),
                Some(znode),
                "{path}"
            );
        }
    }
    assert_eq!(replayed, BTreeMap::new());
}

fn is_trusted(directory: &DataDirectory, position: Position) -> bool {
    matches!(
        directory.certainty(position),
        Certainty::Exact | Certainty::NotConfirmed | Certainty::TimeOccursTwice
    )
}

/// Compares every `stride`th tree, counted from the end, with the same tree in `intact`. Trees that
/// are marked as uncertain are skipped.
fn assert_no_wrong_tree(
    directory: &DataDirectory,
    intact: &DataDirectory,
    stride: usize,
    case: &str,
) {
    for position in (0..=directory.last().0).rev().step_by(stride).map(Position) {
        let zxid = directory.step(position).zxid;
        let same = intact.at_zxid(zxid).filter(|it| is_trusted(intact, *it));

        if let Some(same) = same
            && is_trusted(directory, position)
        {
            let equal = logged(directory.state_at(position)).eq(logged(intact.state_at(same)));
            assert!(equal, "{case}: wrong tree at {:#x}", zxid.0);
        }
    }
}

/// Returns the byte ranges of the payloads in a log. The log has a header of 16 bytes. Each record
/// has a checksum of 8 bytes, a length of 4, the payload, and one final byte.
fn payloads(log: &[u8]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut start = 16 + 12;
    while let Some(length) = log.get(start - 4..start).filter(|it| *it != [0; 4]) {
        let end = start + u32::from_be_bytes(length.try_into().unwrap()) as usize;
        found.push(start..end);
        start = end + 1 + 12;
    }
    found
}

fn repair_checksum(log: &mut [u8], payload: &Range<usize>) {
    let checksum = u64::from(simd_adler32::adler32(&&log[payload.clone()]));
    log[payload.start - 12..payload.start - 4].copy_from_slice(&checksum.to_be_bytes());
}

/// Edits the payload of one record, and repairs its checksum. In a payload, the bytes 12..20 are
/// the zxid, 20..28 the time, and 28..32 the type. A digest takes the last 12 bytes.
fn edit_record(file: &Path, index: usize, edit: impl FnOnce(&mut [u8])) {
    let mut log = fs::read(file).unwrap();
    let payload = payloads(&log).swap_remove(index);

    edit(&mut log[payload.clone()]);
    repair_checksum(&mut log, &payload);
    fs::write(file, log).unwrap();
}

fn certainties(directory: &DataDirectory) -> Vec<Certainty> {
    let ranges = directory.summary().uncertain.iter();
    ranges.map(|range| range.certainty).collect()
}

/// Asserts that loading only the files for one moment gives the same tree and certainty as loading
/// all files, at every `stride`th step. Returns how many of the moments needed only some of the
/// files.
fn assert_parts_equal_the_whole(listing: &DirectoryListing, stride: usize) -> usize {
    let whole = load(listing);
    let outline = Outline::of(listing);
    let steps = whole.steps(whole.first(), whole.last()).step_by(stride);
    let moments = steps.flat_map(|step| [Moment::Zxid(step.zxid), Moment::Time(step.time)]);

    let is_partial = |moment: &Moment| {
        let options = outline.select_only(*moment, 3, LoadOptions::default());
        let part = DataDirectory::load_moment(listing, *moment, options, &mut |_, _| {
            ControlFlow::Continue(())
        })
        .unwrap();

        let [found, expected] = [&part, &whole].map(|directory| {
            let position = directory.at(*moment).unwrap();
            let tree = is_trusted(directory, position)
                .then(|| Vec::from_iter(logged(directory.state_at(position))));
            (directory.certainty(position), tree)
        });
        assert_eq!(found.0, expected.0, "{moment:?} of {:?}", listing.folders());
        assert!(found == expected, "{moment:?} of {:?}", listing.folders());
        part.last() < whole.last()
    };
    moments.chain([Moment::End]).filter(is_partial).count()
}

#[test]
fn steps_before_the_margin_are_not_kept() {
    let recording = Recording::unpack("incident-3.8");
    let listing = recording.listing();
    let whole = recording.load();
    let moment = Moment::Zxid(Zxid(0x15e));

    let options = Outline::of(&listing).select_only(moment, 10, LoadOptions::default());
    let part = DataDirectory::load_moment(&listing, moment, options, &mut |_, _| {
        ControlFlow::Continue(())
    })
    .unwrap();
    let first = part.first_with_tree();
    assert_eq!(part.step(first).zxid, Zxid(0x154));
    assert!(part.skips_start() && !whole.skips_start());
    assert_eq!(part.state_at(Position(first.0 - 1)).versions().count(), 0);

    for zxid in (0x154..=0x15e).map(Zxid) {
        let [found, expected] = [&part, &whole].map(|it| it.state_at(it.at_zxid(zxid).unwrap()));
        assert_eq!(found.sessions(), expected.sessions());
        assert!(logged(found).eq(logged(expected)), "{zxid}");
        assert!(logged(expected).all(|znode| found.get(&znode.path) == Some(znode)));
    }
}

#[test]
fn zxid_after_the_end_of_an_epoch_keeps_its_margin() {
    let recording = Recording::unpack("ensemble-3.9");
    let listing = recording.listing();
    let moment = Moment::Zxid(Zxid(0x1_0fff_ffff));

    let options = LoadOptions {
        since: Zxid(0),
        ..Outline::of(&listing).select_only(moment, 10, LoadOptions::default())
    };
    let part = DataDirectory::load_moment(&listing, moment, options, &mut |_, _| {
        ControlFlow::Continue(())
    })
    .unwrap();

    assert!(part.at(moment).unwrap().0 >= part.first_with_tree().0 + 10);
    assert!(!part.skips_start());
}

#[test]
fn snapshot_is_selected_only_after_its_fuzzy_part() {
    let recording = Recording::unpack("fuzzy-3.9");
    for file in recording.listing().snapshots() {
        let mut packed = flate2::read::GzDecoder::new(fs::File::open(&file.path).unwrap());
        let mut plain = fs::File::create(file.path.with_extension("")).unwrap();
        std::io::copy(&mut packed, &mut plain).unwrap();
        fs::remove_file(&file.path).unwrap();
    }

    let listing = recording.listing();
    let (name, exact) = listing
        .snapshots()
        .iter()
        .skip(1)
        .filter_map(|file| Some((file.zxid, Snapshot::peek_exact_from(file)?)))
        .rfind(|(name, exact)| exact > name)
        .unwrap();

    let since = |zxid| {
        Outline::of(&listing)
            .select(Moment::Zxid(zxid), 0, LoadOptions::default())
            .since
    };
    assert!(since(Zxid(exact.0 - 1)) < name);
    assert_eq!(since(exact), name);
}

#[test]
fn damaged_newest_snapshot_gives_way_to_an_older_one() {
    let recording = Recording::unpack("incident-3.8");
    let listing = recording.listing();
    fs::write(&listing.snapshots().last().unwrap().path, "ZKSN").unwrap();

    assert_parts_equal_the_whole(&listing, 37);
}

#[test]
fn lost_end_of_an_epoch_is_a_gap_from_its_snapshot_too() {
    let recording = Recording::unpack("ensemble-3.9");
    let listing = DirectoryListing::find(&[recording.top.join("server-3")]).unwrap();
    let lost = 0x1_0000_0275..0x2_0000_0000;

    for file in listing.logs() {
        let mut log = fs::read(&file.path).unwrap();
        for payload in payloads(&log) {
            let zxid = i64::from_be_bytes(log[payload.clone()][12..20].try_into().unwrap());
            if lost.contains(&zxid) {
                log.truncate(payload.start);
                break;
            }

            hide_digest(&mut log[payload.clone()]);
            repair_checksum(&mut log, &payload);
        }
        fs::write(&file.path, log).unwrap();
    }

    assert!(certainties(&load(&listing)).contains(&Certainty::Gap));
    assert_parts_equal_the_whole(&listing, 11);
}

/// The creates below the subtree get an unknown type, so the replay loses them and must count the
/// znodes from their deletes.
#[test]
fn deletion_without_a_reliable_tree_has_all_its_znodes() {
    let recording = Recording::unpack("old-3.4");
    let intact = recording.load();
    let config = path("/shop/config");

    let below = ChangeFilter {
        subtree: true,
        ..changes_of("/shop/config")
    };
    for change in intact
        .changes(&below)
        .filter(|it| it.kind == Effect::Created && it.path != config)
    {
        edit_record(&recording.file("log.1"), change.position.0 - 1, |payload| {
            payload[28..32].fill(1);
        });
    }

    let [found, expected] =
        [recording.load(), intact].map(|it| it.deletion(&config, it.last()).unwrap().znodes);
    assert_eq!(found, expected);
}

#[test]
fn creates_without_the_parents_counter_give_the_same_tree() {
    let recording = Recording::unpack("old-3.4");
    let intact = recording.load();

    let log = fs::read(recording.file("log.1")).unwrap();
    // The log is rewritten in the format of ZooKeeper 3.3, in which a create (type 1) lacks its
    // last 4 bytes, the parent's counter.
    let mut old = log[..16].to_vec();
    for range in payloads(&log) {
        let is_create = log[range.clone()][28..32] == [0, 0, 0, 1];
        let payload = &log[range.start..range.end - 4 * usize::from(is_create)];

        old.extend(u64::from(simd_adler32::adler32(&payload)).to_be_bytes());
        old.extend((payload.len() as u32).to_be_bytes());
        old.extend(payload.iter().chain(b"B"));
    }
    fs::write(recording.file("log.1"), old).unwrap();

    let directory = recording.load();
    assert_eq!(directory.summary().damage, []);
    assert_eq!(certainties(&directory), certainties(&intact));
    assert_no_wrong_tree(&directory, &intact, 7, "old creates");
}

#[test]
fn repeated_warnings_are_summed_up() {
    let recording = Recording::unpack("old-3.4");
    for index in 10..40 {
        // Give the record an unknown transaction type.
        edit_record(&recording.file("log.1"), index, |payload| {
            payload[28..32].fill(1);
        });
    }

    let warnings = recording.load().summary().warnings();
    assert_eq!(
        warnings[5].to_string(),
        "And 25 more warnings of this kind."
    );
    assert_eq!(warnings.len(), 7);
}

#[test]
fn null_data_stays_null_in_logs_and_snapshots() {
    let folder = fixture::unpack("settings-3.9");
    let listing = DirectoryListing::find(&[folder.path().join("settings-3.9/gzip")]).unwrap();

    for since in [Zxid(0), listing.snapshots().last().unwrap().zxid] {
        let directory = load_since(&listing, since).unwrap();
        let state = directory.state_at(directory.last());
        assert!(state.get(&path("/app/null")).unwrap().is_null);
        assert!(!state.get(&path("/zookeeper")).unwrap().is_null);
    }
}

#[test]
fn each_hold_has_its_session_and_cause_of_end() {
    for name in FIXTURES {
        let recording = Recording::unpack(name);
        let directory = recording.load();

        for hold in recording.list("holds") {
            let znode = hold["znode"].as_str().unwrap();
            let newest = directory.changes(&changes_of(znode)).next().unwrap();
            let end = match newest.kind {
                Effect::Deleted(DeleteCause::Owner) => json!("released"),
                Effect::Deleted(DeleteCause::SessionClosed) => json!("closed"),
                Effect::Deleted(DeleteCause::SessionExpired) => json!("expired"),
                Effect::Deleted(_) => json!(format!("deleted by {:#x}", newest.session.0)),
                _ => Value::Null,
            };
            assert_eq!(end, hold["end"], "{name}: {znode}");

            let owner = SessionId(number(&hold["session"]));
            let before = directory.state_at(Position(newest.position.0 - 1));
            assert_eq!(newest.ephemeral_owner, Some(owner));
            assert!(before.sessions().contains_key(&owner));
        }
    }
}

#[test]
fn other_members_fill_the_gap_of_a_follower() {
    let recording = Recording::unpack("ensemble-3.9");
    assert_eq!(certainties(&recording.load()), []);

    let follower = DirectoryListing::find(&[recording.top.join("server-1")]).unwrap();
    let directory = load(&follower);
    let gap = directory.summary().uncertain[0];
    assert_eq!(gap.certainty, Certainty::Gap);
    assert_eq!(gap.from.zxid, Zxid(0x1_0000_001a));
    assert_eq!(gap.until.zxid, Zxid(0x1_0000_02e7));

    let by_zxid = directory.at_zxid(Zxid(0x1_0000_001b));
    let by_time = directory.at_time(Timestamp(gap.until.time.0 - 1));
    assert_eq!(by_time, by_zxid);
    assert_eq!(directory.certainty(by_time.unwrap()), Certainty::Gap);
    for moment in recording.list("moments") {
        assert_moment(&directory, moment);
    }
}

#[test]
fn purged_directory_starts_without_a_tree_then_fuzzy() {
    let directory = Recording::unpack("fuzzy-3.9").load();
    let expected = [Certainty::Gap, Certainty::Fuzzy, Certainty::NotConfirmed];
    assert_eq!(certainties(&directory), expected);

    let fuzzy = directory.summary().uncertain[1];
    assert_eq!(fuzzy.from.zxid, Zxid(0x8c7));
    assert_eq!(fuzzy.until.zxid, Zxid(0x8c7 + 69));
    assert_eq!(
        directory.step(directory.first_with_tree()).zxid,
        Zxid(0x8c7)
    );
    assert_eq!(directory.state_at(directory.first()).versions().count(), 0);
}

#[test]
fn fuzzy_snapshot_without_logs_is_marked() {
    let recording = Recording::unpack("fuzzy-3.9");
    let listing = DirectoryListing::find(&[recording.file("snapshot.8c7.gz")]).unwrap();
    let directory = load(&listing);

    assert_eq!(certainties(&directory), [Certainty::Fuzzy]);
    assert!(directory.state_at(directory.last()).versions().count() > 100);
}

#[test]
fn wrong_digest_marks_the_tree_until_the_next_snapshot() {
    let recording = Recording::unpack("incident-3.8");
    let intact = recording.load();
    let shop = intact.state_at(intact.last()).get(&path("/shop")).unwrap();

    // Change the last byte of the time in the record that creates the znode.
    let index = shop.stat.czxid.0 as usize - 1;
    edit_record(&recording.file("log.1"), index, |payload| payload[27] ^= 1);
    let directory = recording.load();

    let position = directory.at_zxid(Zxid(0x66)).unwrap();
    assert_eq!(directory.certainty(position), Certainty::WrongDigest);
    assert!(directory.summary().digests_wrong > 0);
    assert_no_wrong_tree(&directory, &intact, 1, "edited time");
    assert_moment(&directory, &recording.list("moments")[0]);
}

#[test]
fn wrong_digest_in_a_new_epoch_doubts_the_old_end() {
    let recording = Recording::unpack("ensemble-3.9");
    let member = recording.top.join("server-3/data/version-2");
    edit_record(&member.join("log.200000001"), 0, |payload| {
        *payload.last_mut().unwrap() ^= 1;
    });

    let directory = load(&DirectoryListing::find(&[member]).unwrap());
    let first = directory.at_zxid(Zxid(0x2_0000_0001)).unwrap();
    let old_end = Position(first.0 - 1);
    assert_eq!(directory.certainty(first), Certainty::WrongDigest);
    assert_eq!(directory.certainty(old_end), Certainty::NotConfirmed);
}

/// Gives the digest an unknown version, so that it is not read.
fn hide_digest(payload: &mut [u8]) {
    let version = payload.len() - 12..payload.len() - 8;
    if payload[version.clone()] == [0, 0, 0, 2] {
        payload[version].fill(0);
    }
}

#[test]
fn late_first_digest_of_an_epoch_doubts_its_start() {
    let recording = Recording::unpack("ensemble-3.9");
    let member = recording.top.join("server-3/data/version-2");
    let log = member.join("log.200000001");
    edit_record(&log, 0, hide_digest);
    edit_record(&log, 1, |payload| *payload.last_mut().unwrap() ^= 1);

    let directory = load(&DirectoryListing::find(&[member]).unwrap());
    let first = directory.at_zxid(Zxid(0x2_0000_0001)).unwrap();
    let old_end = Position(first.0 - 1);
    assert_eq!(directory.certainty(first), Certainty::WrongDigest);
    assert_eq!(directory.certainty(old_end), Certainty::NotConfirmed);
}

/// A snapshot that is named after the second-last transaction of an epoch suggests that the last
/// one was never committed. Only a digest in the next epoch can dispel that doubt.
#[test]
fn possible_rejoin_without_digests_is_not_confirmed() {
    let recording = Recording::unpack("ensemble-3.9");
    let member = recording.top.join("server-3/data/version-2");
    let reload = || {
        let listing = DirectoryListing::find(std::slice::from_ref(&member)).unwrap();
        load(&listing)
    };

    // Only the name of this snapshot is read.
    let intact = reload();
    let first = intact.at_zxid(Zxid(0x2_0000_0001)).unwrap();
    let committed = Position(first.0 - 2);
    let old_end = Position(first.0 - 1);
    let name = format!("snapshot.{:x}", intact.step(committed).zxid.0);
    fs::copy(member.join("snapshot.100000274"), member.join(name)).unwrap();
    assert_eq!(reload().certainty(old_end), Certainty::Exact);

    let log = member.join("log.200000001");
    for index in 0..payloads(&fs::read(&log).unwrap()).len() {
        edit_record(&log, index, hide_digest);
    }

    let directory = reload();
    assert_eq!(directory.certainty(committed), Certainty::Exact);
    assert_eq!(directory.certainty(old_end), Certainty::NotConfirmed);
    assert_eq!(directory.certainty(first), Certainty::NotConfirmed);
}

#[test]
fn clock_that_goes_back_marks_both_passes() {
    let recording = Recording::unpack("old-3.4");
    let intact = recording.load();
    let earlier = intact.step(Position(60)).time;

    edit_record(&recording.file("log.1"), 99, |payload| {
        payload[20..28].copy_from_slice(&earlier.0.to_be_bytes());
    });
    let directory = recording.load();

    let summary = directory.summary();
    let twice = summary.uncertain[0];
    assert_eq!(summary.clock_steps.len(), 1);
    assert_eq!(summary.clock_steps[0].zxid, Zxid(100));
    assert_eq!(twice.certainty, Certainty::TimeOccursTwice);
    assert_eq!((twice.from.time, twice.until.zxid), (earlier, Zxid(100)));
    assert_eq!(directory.at_time(earlier), intact.at_time(earlier));
    assert_parts_equal_the_whole(&recording.listing(), 13);
}

#[test]
fn deletion_starts_before_the_first_delete() {
    for name in ["incident-3.8", "old-3.4"] {
        let recording = Recording::unpack(name);
        let directory = recording.load();
        let config = path("/shop/config");
        let deletion = directory.deletion(&config, directory.last()).unwrap();

        let moment = directory.at_zxid(Zxid(number(&recording.list("moments")[0]["zxid"])));
        let [whole, found] = [moment.unwrap(), deletion.before].map(|position| {
            Vec::from_iter(
                logged(directory.state_at(position)).filter(|znode| znode.path.is_within(&config)),
            )
        });
        assert_eq!(found, whole);
        assert_eq!(deletion.znodes, whole.len() as u64);
        assert_eq!(deletion.session, recording.session_of("recursive delete"));
        assert_eq!(directory.deletion(&config, deletion.before), None);

        let has_config = |path: &[u8]| path.starts_with(b"/shop/conf");
        assert_eq!(
            directory.search_deletions(directory.last(), 10, has_config, |_| true),
            std::slice::from_ref(&deletion)
        );
        assert_eq!(
            directory.activity(directory.last(), |_| true).deletions[0],
            directory.describe(vec![deletion], |_| true)[0]
        );
    }
}

#[test]
fn totals_find_the_noisy_writer_and_the_failures() {
    let recording = Recording::unpack("incident-3.8");
    let directory = recording.load();
    let all = ChangeFilter::default();

    let heartbeat = path("/shop/heartbeat");
    let by_path = directory.totals(&all, GroupBy::Path { depth: 2 }, |_| true);
    let noisy = by_path.iter().max_by_key(|sum| sum.writes).unwrap();
    assert_eq!(noisy.path.as_ref(), Some(&heartbeat));
    assert_eq!((noisy.writes, noisy.bytes_grown), (120, 200));

    let by_session = directory.totals(&all, GroupBy::Session, |path| *path == heartbeat);
    let writer = recording.session_of("120 writes of 200 bytes");
    assert_eq!(by_session[0].session, Some(writer));
    assert_eq!(by_session[0].writes, 120);

    let earlier = directory.earlier_versions(&heartbeat, directory.last());
    assert!(earlier.map(|it| it.stat().version).eq((0..120).rev()));

    let failing = ChangeFilter {
        session: Some(recording.session_of("25 creates of an existing znode")),
        ..all
    };
    assert!(matches!(directory.failures(&failing)[0], (-110, 25..)));
    assert_eq!(directory.changes(&changes_of("/shop/never")).count(), 0);
}

/// Xorshift, so that a failure can be repeated from its round.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit as u64) as usize
    }

    fn scramble(&mut self, bytes: &mut [u8]) {
        let start = self.below(bytes.len());
        let end = bytes.len().min(start + 1 + self.below(8));
        match self.below(5) {
            0 => bytes[start..end].fill(0),
            1 => bytes[start..end].fill(0xff),
            2 => bytes[start..end].fill(0x7f),
            _ => bytes[start] ^= 1 << self.below(8),
        }
    }
}

/// Damages a file. Returns `true` if its checksums were repaired afterwards, in which case a reader
/// cannot be expected to notice the damage.
fn mutate(bytes: &mut Vec<u8>, random: &mut Random) -> bool {
    let is_log = bytes.starts_with(b"ZKLG");
    let records = if is_log { payloads(bytes) } else { Vec::new() };
    let used = records.last().map_or(bytes.len(), |last| last.end + 1);

    match random.below(6) {
        0 => bytes.truncate(random.below(used)),
        1 => random.scramble(&mut bytes[..used]),
        2 if is_log => {
            let lost = &records[random.below(records.len())];
            bytes.drain(lost.start - 12..=lost.end);
        }
        _ if is_log => {
            for _ in 0..=random.below(4) {
                let payload = &records[random.below(records.len())];
                random.scramble(&mut bytes[payload.clone()]);
                repair_checksum(bytes, payload);
            }
            return true;
        }
        _ if bytes.starts_with(b"ZKSN") => {
            // The znodes end with the string "/". The blocks after their seal are dropped.
            let end = bytes.windows(9).position(|it| it == b"\0\0\0\x01/\0\0\0\0");
            bytes.truncate(end.unwrap() + 5);
            random.scramble(bytes);
            bytes.extend(u64::from(simd_adler32::adler32(&bytes.as_slice())).to_be_bytes());
            bytes.extend(b"\0\0\0\x01/");
            return true;
        }
        _ => random.scramble(bytes),
    }
    false
}

fn query_everything(directory: &DataDirectory) {
    let all = ChangeFilter::default();
    directory.totals(&all, GroupBy::Path { depth: 2 }, |_| true);
    directory.failures(&all);
    directory.deletion(&path("/shop/config"), directory.last());
    directory.activity(directory.last(), |_| true);
    for (path, _) in directory.state_at(directory.last()).versions() {
        directory.earlier_versions(&path, directory.last()).count();
    }

    let steps = Vec::from_iter(directory.steps(directory.first(), directory.last()));
    assert!(steps.is_sorted_by_key(|step| step.zxid));
    assert!(steps.is_sorted_by_key(|step| step.time));
    let mut holes = steps.iter().filter(|step| step.kind == StepKind::Hole);
    assert!(holes.all(|step| step.certainty == Certainty::Gap));
}

#[test]
fn size_on_disk_leaves_out_the_holes_of_sparse_logs() {
    const PREALLOCATED_BYTES: u64 = 64 * 1024 * 1024;

    let folder = fixture::unpack("settings-3.9");
    let find = || DirectoryListing::find(&[folder.path().join("settings-3.9/gzip")]).unwrap();
    let log = std::fs::File::options()
        .write(true)
        .open(&find().logs()[0].path);
    log.unwrap().set_len(PREALLOCATED_BYTES).unwrap();

    let bytes = load(&find()).summary().log_bytes;
    assert!((1..PREALLOCATED_BYTES / 8).contains(&bytes), "{bytes}");
}

mod heavy {
    use super::*;

    #[test]
    fn cut_files_give_the_right_tree_or_a_warning() {
        // The long fuzzing run cuts the files at every byte, and the normal run at every seventh.
        let stride = std::env::var("ZOOSCOPE_FUZZ_SECONDS").map_or(7, |_| 1);
        let recording = Recording::unpack("ensemble-3.9");
        let intact = recording.load();
        let follower = recording.top.join("server-1/data/version-2");
        let listing = DirectoryListing::find(std::slice::from_ref(&follower)).unwrap();

        for name in ["log.100000001", "snapshot.1000002e7"] {
            let file = follower.join(name);
            let whole = fs::read(&file).unwrap();
            let used = whole.iter().rposition(|byte| *byte != 0).unwrap();

            for length in (0..=used).step_by(stride) {
                fs::write(&file, &whole[..length]).unwrap();
                let directory = load(&listing);
                assert_no_wrong_tree(
                    &directory,
                    &intact,
                    11,
                    &format!("{length} bytes of {name}"),
                );
            }
            fs::write(&file, whole).unwrap();
        }
    }

    #[test]
    fn moment_from_some_files_equals_that_from_all() {
        for name in FIXTURES {
            assert!(
                assert_parts_equal_the_whole(&Recording::unpack(name).listing(), 37) > 5,
                "{name}"
            );
        }

        let recording = Recording::unpack("ensemble-3.9");
        for member in ["server-1", "server-2", "server-3"] {
            assert_parts_equal_the_whole(
                &DirectoryListing::find(&[recording.top.join(member)]).unwrap(),
                37,
            );
        }
    }

    #[test]
    fn mutated_files_give_the_right_tree_or_a_warning() {
        let seconds = std::env::var("ZOOSCOPE_FUZZ_SECONDS").map_or(3, |it| it.parse().unwrap());
        let recordings = FIXTURES.map(|name| {
            let recording = Recording::unpack(name);
            (recording.load(), recording)
        });

        let deadline = Instant::now() + Duration::from_secs(seconds);
        for round in (1..).take_while(|round| *round <= 20 || Instant::now() < deadline) {
            let mut random = Random(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(round));
            let (intact, recording) = &recordings[random.below(recordings.len())];
            let listing = recording.listing();
            let logs = listing.logs().iter().map(|file| &file.path);
            let snapshots = listing.snapshots().iter().map(|file| &file.path);
            let files = Vec::from_iter(logs.chain(snapshots));

            let file = files[random.below(files.len())];
            let original = fs::read(file).unwrap();
            let mut bytes = original.clone();
            let repaired = mutate(&mut bytes, &mut random);
            fs::write(file, bytes).unwrap();

            // A replay from the start reads no later snapshot.
            let snapshot = listing.snapshots().iter().find(|it| it.path == *file);
            let since = snapshot.map_or(Zxid(0), |snapshot| snapshot.zxid);
            if let Ok(directory) = load_since(&recording.listing(), since) {
                query_everything(&directory);
                if !repaired {
                    let case = format!("round {round}, {}", file.display());
                    assert_no_wrong_tree(&directory, intact, 20 + random.below(80), &case);
                }
            }
            fs::write(file, original).unwrap();
        }
    }

    #[test]
    fn replay_from_each_snapshot_equals_the_live_tree() {
        for name in FIXTURES {
            let recording = Recording::unpack(name);
            let listing = recording.listing();
            let whole = recording.load();
            let snapshots = listing.snapshots().iter().map(|file| file.zxid);

            for since in snapshots.chain([Zxid(0)]) {
                let directory = load_since(&listing, since).unwrap();
                let summary = directory.summary();
                assert_eq!(summary.digests_wrong, 0, "{name} from {since}");
                assert_eq!(summary.digests_checked == 0, name == "old-3.4");
                assert_eq!(summary.damage, []);

                let moments = recording.list("moments").iter();
                for moment in moments.filter(|moment| number(&moment["zxid"]) >= since.0) {
                    assert_moment(&directory, moment);
                }
                assert_no_wrong_tree(&directory, &whole, 7, name);
            }
        }
    }
}
