use super::{Everything, ROOT, assert_sentences, excerpt, path, session};
use crate::Zxid;
use crate::access::redact::Redact as _;
use crate::cluster::startup::{
    StartCause, StartCheck, StartFix, StartHeadline, StartObstacle, StartVerdict,
};
use crate::fact::Verbatim;

const LAST: Zxid = Zxid(0x2_0000_002a);
const LATER: Zxid = Zxid(0x2_0000_0040);

fn large_record() -> StartCause {
    StartCause::LargeRecord {
        zxid: LAST,
        session: session(),
        path: Some(path("config")),
        bytes: 3_000_000,
    }
}

#[test]
fn headlines() {
    let file = || Verbatim::new("version-2/log.1");
    let examples = vec![
        StartHeadline::Starts { last: LAST },
        StartHeadline::StartsWithoutLogs { last: LAST },
        StartHeadline::StartsWithEmptyLogFolder {
            last: LAST,
            log_folder: Verbatim::new("datalog/version-2"),
        },
        StartHeadline::StartsWithConflict { last: LAST },
        StartHeadline::StartsWithLoss { last: LAST },
        StartHeadline::DoesNotStart,
        StartHeadline::SingleFiles,
        StartHeadline::MissingAcl,
        StartHeadline::Unreadable { file: file() },
        StartHeadline::UnknownRecord {
            file: file(),
            offset: 16,
        },
        StartHeadline::DuplicateLog {
            file: file(),
            other: Verbatim::new("version-2/log.1.bak"),
        },
    ];
    assert_sentences("start_headlines", examples);
}

#[test]
fn causes() {
    let examples = vec![
        StartCause::LogsInDataDir {
            log_folder: Verbatim::new("datalog/version-2"),
        },
        StartCause::SnapshotsInLogDir {
            snapshot_folder: Verbatim::new("data/version-2"),
        },
        StartCause::NoSnapshot,
        StartCause::DamagedSnapshot,
        StartCause::MissingParent {
            path: Some(path("config")),
        },
        StartCause::SnapshotWithoutDigest,
        StartCause::LargeZnode {
            path: Some(path("config")),
            bytes: 3_000_000,
        },
        large_record(),
        StartCause::CloseWithoutList { zxid: LAST },
        StartCause::CutHeader,
        StartCause::WrongHeader,
        StartCause::WrongChecksum { offset: 77 },
        StartCause::WrongLength { offset: 77 },
        StartCause::IncompleteRecord { offset: 77 },
        StartCause::Gap {
            last: LAST,
            next: LATER,
        },
        StartCause::LogsEndEarly {
            last: LAST,
            expected: LATER,
        },
        StartCause::MalformedEpoch,
        StartCause::CurrentEpochTooOld {
            current: 1,
            last: LAST,
        },
        StartCause::AcceptedEpochTooOld {
            accepted: Some(1),
            current: 2,
        },
        StartCause::AcceptedEpochTooOld {
            accepted: None,
            current: 2,
        },
        StartCause::ServersDiffer {
            servers: excerpt(),
            other_snapshot: Verbatim::new("zk2/version-2/snapshot.0"),
            other_servers: excerpt(),
        },
    ];
    assert_sentences("start_causes", examples);
}

#[test]
fn fixes() {
    let examples = vec![
        StartFix::LoadFromLeader,
        StartFix::MoveLogs,
        StartFix::MoveSnapshots,
        StartFix::TrustEmptySnapshot,
        StartFix::DisableDigest,
        StartFix::DisableCloseList,
        StartFix::RaiseMaxBuffer { bytes: 3_145_728 },
        StartFix::RemoveSnapshot,
        StartFix::RewriteHeader,
        StartFix::RemoveBytes {
            from: 77,
            until: 200,
            is_lossless: true,
        },
        StartFix::CutLog {
            length: 0,
            is_lossless: false,
        },
        StartFix::RollBack {
            length: 77,
            last_good: LAST,
            intact: 21,
        },
        StartFix::WriteEpoch { epoch: 2 },
        StartFix::RestoreOrAcceptLoss,
        StartFix::RestoreOrStartEmpty,
        StartFix::AlignServers,
    ];
    assert_sentences("start_fixes", examples);
}

#[test]
fn redaction_removes_only_the_hidden_path() {
    let mut check = StartCheck {
        folder: "version-2".into(),
        verdict: StartVerdict::DoesNotStart,
        headline: StartHeadline::DoesNotStart.into(),
        obstacles: vec![StartObstacle {
            file: "version-2/log.1".into(),
            cause: large_record().into(),
            member_fix: None,
            fix: StartFix::RaiseMaxBuffer { bytes: 3_145_728 }.into(),
            last_good: None,
        }],
    };

    check.redact(&Everything::Hidden);

    let json = serde_json::to_string(&check).unwrap();
    assert!(!json.contains(ROOT), "{json}");
    assert!(json.contains("cannot start") && json.contains("3000000 bytes"));
}
