//! Locks with contenders of two libraries: who holds, and what the servers' watches add.

use zooscope_model::Revision;
use zooscope_protocol::{Action, Confidence, FindingCode, Member, RefusalCode, Severity, Target};

use crate::support::{
    assert_contains, codes, expect_finding, find, lock_at, try_plan, watches, with_report,
    with_same_reports,
};
use crate::test_tree::{TestTree, guid, hex};

/// Builds the lock `/l` with one contender for each entry of `libraries`. The contenders belong to
/// the sessions 1, 2 and so on. An entry that names no library is used as the prefix of the znode's
/// name.
fn lock_of(libraries: &[&str]) -> TestTree {
    let mut zk = TestTree::default();
    for (number, library) in (1_u32..).zip(libraries) {
        let label = match *library {
            "kazoo" => format!("{}__lock__", hex(number)),
            "kazoo reader" => format!("{}__rlock__", hex(number)),
            "go" => format!("_c_{}-lock-", hex(number)),
            "curator" => format!("_c_{}-lock-", guid(number)),
            "aiozk reader" => format!("read-{}-", hex(number)),
            prefix => prefix.to_owned(),
        };
        zk.ephemeral(&format!("/l/{label}{number:010}"), number.into());
    }
    zk
}

/// The sessions of the holders and of the waiters.
fn sessions(revision: &Revision) -> (Vec<i64>, Vec<i64>) {
    let lock = lock_at(revision, "/l");
    let sessions = |members: &[Member]| {
        let sessions = members.iter().map(|member| member.session.unwrap().0);
        sessions.collect()
    };
    (sessions(&lock.holders), sessions(&lock.waiters))
}

fn severity(revision: &Revision) -> Option<Severity> {
    find(revision, FindingCode::TwoLibraries).map(|finding| finding.severity)
}

#[test]
fn both_libraries_may_hold_without_watches() {
    for first in ["go", "curator", "lock-", "ticket"] {
        let revision = lock_of(&[first, "kazoo", "kazoo"]).revision();
        assert_eq!(sessions(&revision), (vec![1, 2], vec![3]), "{first}");
        assert_eq!(severity(&revision), Some(Severity::Warn));
        assert_eq!(find(&revision, FindingCode::ForeignChild), None);

        let lock = lock_at(&revision, "/l");
        assert_eq!(lock.confidence, Confidence::Likely);

        let release = |index: usize| {
            try_plan(
                &revision,
                &Action::Release(Target::from(&lock.holders[index])),
            )
        };
        let oldest = release(0).unwrap();
        assert!(codes(&oldest.warnings).contains(&"mixed_lock"));
        assert_eq!(
            codes(&oldest.effects),
            ["still_waiting", "session_stays_open"]
        );
        assert_eq!(release(1).unwrap_err(), RefusalCode::NotAllowed);
    }
}

#[test]
fn both_hold_if_two_reports_show_no_watch() {
    let revision = lock_of(&["go", "kazoo"]).revision();
    let once = with_report(&revision, watches(&revision, "/l", 1, &[]));
    assert_eq!(severity(&once), Some(Severity::Warn));

    let twice = with_same_reports(&revision, "/l", &[]);
    let finding = expect_finding(&twice, FindingCode::TwoLibraries);
    assert_eq!(finding.severity, Severity::Critical);
    assert_contains(&finding.statement.to_string(), "Both hold it");

    // The contenders of an unknown application may poll instead of setting watches.
    let unknown = lock_of(&["kazoo", "ticket"]).revision();
    let unknown = with_same_reports(&unknown, "/l", &[]);
    assert_eq!(severity(&unknown), Some(Severity::Warn));
}

#[test]
fn watch_shows_that_one_library_waits_for_the_other() {
    let mut zk = lock_of(&["go", "kazoo", "kazoo"]);
    let [go, kazoo] = [0, 1].map(|index| zk.nth_child("/l", index));

    let revision = with_same_reports(&zk.revision(), "/l", &[(&go, &[2]), (&kazoo, &[3])]);
    assert_eq!(sessions(&revision), (vec![1], vec![2, 3]));
    assert_eq!(severity(&revision), Some(Severity::Info));

    zk.delete(&go);
    let alone = zk.after(&revision);
    assert_eq!(sessions(&alone), (vec![2], vec![3]));
    assert_eq!(severity(&alone), None);
    assert_eq!(lock_at(&alone, "/l").confidence, Confidence::Certain);
}

#[test]
fn compatible_contenders_raise_no_alarm() {
    let queued = lock_of(&["go", "curator", "go"]).revision();
    assert_eq!(sessions(&queued), (vec![1], vec![2, 3]));
    assert_eq!(severity(&queued), Some(Severity::Info));

    let readers = lock_of(&["kazoo reader", "aiozk reader"]).revision();
    assert_eq!(sessions(&readers), (vec![1, 2], vec![]));
    assert_eq!(severity(&readers), None);
}
