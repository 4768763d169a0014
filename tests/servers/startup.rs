//! Tests that the start check predicts what a real ZooKeeper does with damaged copies of real data
//! directories, and that ZooKeeper starts once the suggested fixes are applied.

mod damage;
mod directory;
mod loader;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use harness::random::Random;
use harness::wait::env_count;
use harness::{data_directory, print_line};
use strum::IntoEnumIterator as _;
use zooscope_protocol::cluster::startup::{
    StartCauseCode, StartCheck, StartFix, StartHeadline, StartHeadlineCode, StartVerdict,
};
use zooscope_replay::{DirectoryListing, check_start};

use damage::Damage;
use directory::{Directory, edit, move_files};
use loader::{LoadedTree, Loader};

/// The recorded data directories, each as the name of its fixture and the folder of one server in
/// it.
const SERVERS: [(&str, &str); 10] = [
    ("incident-3.8", "server"),
    ("fuzzy-3.9", "server"),
    ("ensemble-3.9", "server-3"),
    ("ensemble-3.9", "server-1"),
    ("ensemble-3.9", "server-2"),
    ("old-3.4", "server"),
    ("settings-3.9", "gzip"),
    ("settings-3.9", "snappy"),
    ("settings-3.9", "no-digest"),
    ("settings-3.9", "no-close-list"),
];
/// The number of servers, counted from the first, whose directories get every damage in the
/// catalogue.
const CATALOGUE_SERVERS: usize = 3;

#[derive(Debug, Default)]
struct Counts {
    starts: u32,
    starts_with_loss: u32,
    does_not_start: u32,
    unknown: u32,
    member_fixes: u32,
}

#[test]
fn verdicts_and_fixes_hold_for_zookeeper() {
    let mut loader = Loader::compile();
    let mut random = Random::seeded("startup");
    let mut counts = Counts::default();
    let mut causes = BTreeSet::new();

    for (index, (fixture, server)) in SERVERS.into_iter().enumerate() {
        let original = copy_of(fixture, server);
        let healthy = loader.start(&original, &[]).ok();
        let next = healthy.map_or(0, |tree| tree.last.0 + 1);

        // A case is a list of damages. The empty list stands for the undamaged directory.
        let mut cases = if index < CATALOGUE_SERVERS {
            damage::catalogue()
        } else {
            vec![vec![]]
        };
        for _ in 0..env_count("ZOOSCOPE_DAMAGED_COPIES", 0) {
            cases.push(
                (0..random.pick(1..4))
                    .map(|_| Damage::random(&mut random))
                    .collect(),
            );
        }

        for case in cases {
            let directory = original.copy();
            let applied = case
                .iter()
                .try_for_each(|damage| damage.apply(&directory, next));
            let Some(check) = applied.and_then(|()| directory.check()) else {
                continue;
            };

            let context = format!("{fixture}/{server} with {case:?}: {check:?}");
            let actual = loader.start(&directory, &[]);
            assert_verdict(&check, &actual, &context);
            if case.is_empty() && actual.is_ok() {
                assert_eq!(check.verdict, StartVerdict::Starts, "{context}");
            }

            match check.verdict {
                StartVerdict::Starts => counts.starts += 1,
                StartVerdict::StartsWithLoss => counts.starts_with_loss += 1,
                StartVerdict::DoesNotStart => counts.does_not_start += 1,
                StartVerdict::Unknown => counts.unknown += 1,
                StartVerdict::StartsWithConflict => panic!("a single server: {context}"),
            }
            causes.extend(check.obstacles.iter().map(|obstacle| obstacle.cause.code()));

            if let Some(fix) = check
                .obstacles
                .iter()
                .find_map(|obstacle| obstacle.member_fix.as_ref())
            {
                let member = directory.copy();
                apply_fix(&member, &member.snapshot_folder, fix.fact().unwrap());
                loader.start(&member, &[]).expect(&context);
                counts.member_fixes += 1;
            }

            let fixed = match check.verdict {
                StartVerdict::Starts => actual,
                _ => loader.start(&directory, &apply_fixes(&directory, &check)),
            };
            // The result is compared with the healthy tree only if that tree is still in epoch 0,
            // which is the upper half of its zxid. With several epochs, the files cannot show that
            // the last transactions of one are missing.
            let comparable = healthy.filter(|tree| tree.last.0 >> 32 == 0);
            assert_loss(&check, fixed.expect(&context), comparable, &context);
        }
    }

    print_line(&format!("startup: all verdicts and fixes hold: {counts:?}"));

    // This cause cannot occur with the directory of a single server, so it is added by hand. All
    // other causes must have occurred above.
    causes.insert(StartCauseCode::ServersDiffer);
    assert_eq!(causes, StartCauseCode::iter().collect());
}

#[test]
fn each_member_has_its_own_verdict() {
    let ensemble = data_directory("ensemble-3.9");
    fs::write(
        ensemble.path().join("server-2/data/version-2/currentEpoch"),
        "1",
    )
    .unwrap();

    let expected = [
        StartHeadlineCode::Starts,
        StartHeadlineCode::DoesNotStart,
        StartHeadlineCode::Starts,
    ];
    assert_eq!(headlines(ensemble.path()), expected);
}

#[test]
fn new_log_folder_in_the_configuration_is_refused() {
    let directory = copy_of("incident-3.8", "server");
    let config = directory.root.path().join("zoo.cfg");
    fs::write(&config, "dataDir=data\ndataLogDir=fast\n").unwrap();
    fs::create_dir(directory.root.path().join("fast")).unwrap();

    assert_eq!(headlines(config), [StartHeadlineCode::DoesNotStart]);
}

#[test]
fn empty_folder_beside_the_files_gets_a_verdict() {
    use StartHeadlineCode::{DoesNotStart, Starts, StartsWithEmptyLogFolder};

    let directory = copy_of("incident-3.8", "server");
    let other_disk = tempfile::tempdir().unwrap();
    let paths = [directory.snapshot_folder.clone(), other_disk.path().into()];
    let myid = other_disk.path().join("myid");

    // If the second folder is taken for the server's `dataLogDir`, the logs are in the wrong place.
    // If it is another member's folder, it changes nothing.
    assert_eq!(headlines_of(&paths), [DoesNotStart]);
    fs::create_dir(other_disk.path().join("version-2")).unwrap();
    fs::write(&myid, "2").unwrap();
    assert_eq!(headlines_of(&paths), [Starts]);

    fs::remove_file(myid).unwrap();
    directory.remove_all("log.");
    assert_eq!(headlines_of(&paths), [StartsWithEmptyLogFolder]);
    assert!(DirectoryListing::find(&paths[1..]).is_err());
}

#[test]
fn insufficient_files_have_no_verdict() {
    let directory = copy_of("incident-3.8", "server");
    let folder = &directory.log_folder;
    assert_eq!(
        headlines(folder.join("log.ff")),
        [StartHeadlineCode::SingleFiles]
    );

    std::os::unix::fs::symlink("missing", folder.join("log.fff")).unwrap();
    assert_eq!(headlines(folder.clone()), [StartHeadlineCode::Unreadable]);

    fs::copy(folder.join("log.69"), folder.join("log.69.bak")).unwrap();
    assert_eq!(headlines(folder.clone()), [StartHeadlineCode::DuplicateLog]);
}

fn copy_of(fixture: &str, server: &str) -> Directory {
    Directory::copy_of(&data_directory(fixture).path().join(server))
}

fn headlines(path: PathBuf) -> Vec<StartHeadlineCode> {
    headlines_of(&[path])
}

fn headlines_of(paths: &[PathBuf]) -> Vec<StartHeadlineCode> {
    let checks = check_start(&DirectoryListing::find(paths).unwrap());
    checks.iter().map(|check| check.headline.code()).collect()
}

fn assert_verdict(check: &StartCheck, actual: &Result<LoadedTree, String>, context: &str) {
    let predicted = match *check.headline.fact().unwrap() {
        StartHeadline::Starts { last }
        | StartHeadline::StartsWithoutLogs { last }
        | StartHeadline::StartsWithEmptyLogFolder { last, .. }
        | StartHeadline::StartsWithLoss { last } => Some(last),
        StartHeadline::DoesNotStart => None,
        StartHeadline::MissingAcl => return,
        _ => panic!("no verdict for {context}"),
    };

    let last = actual.as_ref().ok().map(|tree| tree.last);
    assert_eq!(predicted, last, "{actual:?} for {context}");
    assert_eq!(
        check.obstacles.is_empty(),
        check.verdict == StartVerdict::Starts,
        "{context}"
    );
}

/// Asserts that the fixes lose only the data that the check has announced. After a rollback, the
/// tree must end at the announced zxid. If no loss was announced, a tree that reaches the last zxid
/// must equal the healthy one.
fn assert_loss(check: &StartCheck, fixed: LoadedTree, healthy: Option<LoadedTree>, context: &str) {
    for obstacle in &check.obstacles {
        if let Some(&StartFix::RollBack { last_good, .. }) = obstacle.fix.fact() {
            assert_eq!(fixed.last, last_good, "{context}");
        }
    }

    let is_lossless = check
        .obstacles
        .iter()
        .all(|obstacle| obstacle.last_good.is_none());
    if let Some(healthy) = healthy.filter(|healthy| is_lossless && healthy.last == fixed.last) {
        assert_eq!(fixed.digest, healthy.digest, "{context}");
    }
}

/// Applies the fixes that the check suggests. Returns the system properties that the next start
/// needs.
fn apply_fixes(directory: &Directory, check: &StartCheck) -> Vec<String> {
    let obstacles = check.obstacles.iter();
    obstacles
        .filter_map(|obstacle| {
            apply_fix(
                directory,
                obstacle.file.as_ref(),
                obstacle.fix.fact().unwrap(),
            )
        })
        .collect()
}

fn apply_fix(directory: &Directory, file: &Path, fix: &StartFix) -> Option<String> {
    let cut = |length| match length {
        0 => fs::remove_file(file).unwrap(),
        _ => edit(file, |bytes| bytes.truncate(length as usize)),
    };

    match *fix {
        StartFix::TrustEmptySnapshot => return Some("zookeeper.snapshot.trust.empty=true".into()),
        StartFix::DisableDigest => return Some("zookeeper.digest.enabled=false".into()),
        StartFix::DisableCloseList => {
            return Some("zookeeper.closeSessionTxn.enabled=false".into());
        }
        StartFix::RaiseMaxBuffer { bytes } => return Some(format!("jute.maxbuffer={bytes}")),
        StartFix::LoadFromLeader | StartFix::RestoreOrStartEmpty => directory.remove_all(""),
        StartFix::MoveLogs => move_files(&directory.files("log."), &directory.log_folder),
        StartFix::MoveSnapshots => {
            move_files(&directory.files("snapshot."), &directory.snapshot_folder);
        }
        StartFix::RemoveSnapshot => fs::remove_file(file).unwrap(),
        StartFix::RewriteHeader => edit(file, |bytes| bytes[..4].copy_from_slice(b"ZKLG")),
        StartFix::RemoveBytes { from, until, .. } => edit(file, |bytes| {
            drop(bytes.drain(from as usize..until as usize));
        }),
        StartFix::CutLog { length, .. } => cut(length),
        StartFix::RollBack { length, .. } => {
            for later in directory
                .files("log.")
                .iter()
                .take_while(|&log| log != file)
            {
                fs::remove_file(later).unwrap();
            }
            cut(length);
        }
        StartFix::WriteEpoch { epoch } => fs::write(file, epoch.to_string()).unwrap(),
        StartFix::RestoreOrAcceptLoss | StartFix::AlignServers => {}
    }
    None
}
