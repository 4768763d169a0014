//! Before a release the holder is compared with the servers' watches.

use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_model::{Input, Revision, unchecked_locks};
use zooscope_protocol::action::SessionTarget;
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Action, FindingCode, RefusalCode, SessionId, Timestamp, ZnodePath};

use crate::remedies::{evict, release, remedy};
use crate::support::{
    Watches, at, codes, declaration, declarations, expect_finding, find, findings, incomplete,
    target, watches, with_report, with_reports, with_same_reports,
};
use crate::test_tree::{TestTree, hex};

/// A lock with three contenders, and their paths. By the layout the first one holds.
fn contenders() -> (Revision, [String; 3]) {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    (
        zk.revision(),
        [0, 1, 2].map(|index| zk.nth_child("/l", index)),
    )
}

/// Plans a release. Returns the code of the refusal, or the codes of the warnings about the holder.
fn outcome(now: &Revision, holder: &str) -> Result<Vec<String>, RefusalCode> {
    let plan = release(now, holder).map_err(|refusal| refusal.code)?;
    let warnings = codes(&plan.warnings)
        .into_iter()
        .filter(|code| code.starts_with("holder_"));
    Ok(warnings.map(str::to_owned).collect())
}

#[test]
fn release_is_refused_when_holder_waits() {
    let (now, [first, second, third]) = contenders();
    // In this lock the newest contender holds, and every other contender waits for the next newer
    // one.
    let newest_first: Watches<'_> = &[(&second, &[1]), (&third, &[2])];
    let now = with_same_reports(&now, "/l", newest_first);
    assert_eq!(outcome(&now, &first), Err(RefusalCode::HolderWaits));
    assert_eq!(
        remedy(&now, &at("/l"), RemedyKind::Release).code,
        Some(RefusalCode::HolderWaits)
    );
    assert_eq!(evict(&now, 1).unwrap_err().code, RefusalCode::HolderWaits);
    assert_eq!(
        expect_finding(&now, FindingCode::HolderWaits).members,
        [at(&first)]
    );
    assert_eq!(findings(&now).len(), 1, "missing watches are not reported");

    let ours = declaration(
        "ours",
        "/l",
        DeclaredKind::Mutex,
        r".*__(?<sequence>\d{10})",
    );
    let declared = now.apply(Input::Declarations(declarations([ours])), now.at);
    assert_eq!(
        outcome(&declared, &first),
        Ok(vec!["holder_waits".to_owned()])
    );
    assert_eq!(find(&declared, FindingCode::HolderWaits), None);
}

#[test]
fn report_from_before_a_contender_left_does_not_clear_the_holder() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let [first, second, third] = [0, 1, 2].map(|index| zk.nth_child("/l", index));
    let newest_first: Watches<'_> = &[(&second, &[1]), (&third, &[2])];
    let before = with_same_reports(&zk.revision(), "/l", newest_first);

    let mut report = watches(&zk.revision(), "/l", 8, newest_first);
    let applied = before.tree.get(&at("/l")).unwrap().stat().pzxid;
    let reported = [1, 2, 3].map(|session| (SessionId(session), applied));
    report.watches.get_mut(&at("/l")).unwrap().reported = Arc::new(reported.into());

    zk.delete(&third);
    let now = with_report(&zk.after(&before), report);
    assert_eq!(outcome(&now, &first), Err(RefusalCode::HolderWaits));

    // A server that has seen the deletion may still list a watch that a client set later.
    let in_order: Watches<'_> = &[(&first, &[2]), (&third, &[1])];
    let now = with_same_reports(&now, "/l", in_order);
    assert_eq!(outcome(&now, &first), Ok(vec![]));
}

#[test]
fn report_that_was_ahead_of_the_tree_does_not_clear_the_holder() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    let behind = zk.revision();

    let [first, second] = [0, 1].map(|index| zk.nth_child("/l", index));
    let third = format!("/l/{}__lock__0000000002", hex(99));
    let newest_first: Watches<'_> = &[(&second, &[1]), (&third, &[2])];
    let behind = with_report(&behind, watches(&behind, "/l", 2, newest_first));

    zk.ephemeral(&third, 3);
    assert_eq!(
        outcome(&zk.after(&behind), &first),
        Ok(vec!["holder_unchecked".to_owned()])
    );
}

#[test]
fn leftover_watch_of_holder_is_not_a_wait() {
    let (now, [first, second, _]) = contenders();
    // Another thread of the holder's client waited for the second contender and timed out.
    let watched: Watches<'_> = &[(&first, &[2]), (&second, &[3, 1])];
    assert_eq!(
        outcome(&with_same_reports(&now, "/l", watched), &first),
        Ok(vec![])
    );
}

#[test]
fn session_with_several_contenders_is_not_compared() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 1]);
    let [first, second] = [0, 1].map(|index| zk.nth_child("/l", index));
    let watched: Watches<'_> = &[(&second, &[1])];
    assert_eq!(
        outcome(&with_same_reports(&zk.revision(), "/l", watched), &first),
        Ok(vec![])
    );
}

#[test]
fn one_report_does_not_refuse_release() {
    let (now, [first, second, third]) = contenders();
    let in_order: Watches<'_> = &[(&first, &[2]), (&second, &[3])];
    let reversed: Watches<'_> = &[(&second, &[1]), (&third, &[2])];
    assert_eq!(
        outcome(&with_reports(&now, "/l", [reversed, in_order]), &first),
        Ok(vec![])
    );

    let pending = with_reports(&now, "/l", [in_order, reversed]);
    assert_eq!(
        outcome(&pending, &first),
        Ok(vec!["holder_unchecked".to_owned()])
    );

    let release = release(&pending, &first).unwrap().work.action;
    assert_eq!(
        unchecked_locks(&pending, &release, Timestamp(0)),
        BTreeSet::from([at("/l")])
    );
}

#[test]
fn plan_warns_if_watches_are_not_reported() {
    let (now, [first, ..]) = contenders();
    let now = with_report(&now, incomplete(watches(&now, "/l", 2, &[])));
    assert_eq!(
        outcome(&now, &first),
        Ok(vec!["holder_unchecked".to_owned()])
    );

    let release = release(&now, &first).unwrap().work.action;
    assert_eq!(
        unchecked_locks(&now, &release, Timestamp(0)),
        BTreeSet::new(),
        "another report would not help"
    );
}

#[test]
fn only_contended_locks_need_watches() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    zk.kazoo("/other", &[1, 3]);
    zk.kazoo("/alone", &[1]);

    let now = zk.revision();
    let release_of = |lock: &str| Action::Release(target(&now, &zk.nth_child(lock, 0)));
    let unchecked = |now: &Revision, action: &Action, oldest: Timestamp| -> Vec<ZnodePath> {
        unchecked_locks(now, action, oldest).into_iter().collect()
    };
    assert_eq!(unchecked(&now, &release_of("/l"), now.at), [at("/l")]);
    assert_eq!(unchecked(&now, &release_of("/alone"), now.at), []);

    let evict = Action::Evict(SessionTarget {
        session: SessionId(1),
    });
    assert_eq!(unchecked(&now, &evict, now.at), [at("/l"), at("/other")]);

    let first = zk.nth_child("/l", 0);
    let later = with_report(&now, watches(&now, "/l", 2, &[(&first, &[2])]));
    assert_eq!(unchecked(&later, &release_of("/l"), later.at), []);
    assert_eq!(
        unchecked(&later, &release_of("/l"), Timestamp(later.at.0 + 1)),
        [at("/l")],
        "the report is too old"
    );

    // The second contender was created during the report, so it may not have set its watch yet.
    let early = with_report(&now, watches(&now, "/l", -5, &[]));
    assert_eq!(
        unchecked(&early, &release_of("/l"), Timestamp(0)),
        [at("/l")]
    );
}
