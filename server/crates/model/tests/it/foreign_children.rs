//! Children of a lock's directory that its library did not create: findings, holders and allowed
//! actions.

use zooscope_model::plan;
use zooscope_protocol::{
    Action, Confidence, Finding, FindingCode, Plan, Refusal, Severity, Target,
};

use crate::layout_tree::LayoutTree;
use crate::support::{assert_contains, finding_list, lock_at};

fn foreign(tree: &LayoutTree) -> Finding {
    finding_list(&tree.0, Some(FindingCode::ForeignChild), 9)
        .rows
        .remove(0)
}

/// Plans to release the first holder.
fn release(tree: &LayoutTree) -> Result<Plan, Refusal> {
    let lock = lock_at(&tree.0, "/l");
    plan(
        &tree.0,
        "demo",
        &Action::Release(Target::from(&lock.holders[0])),
    )
}

#[test]
fn contenders_of_several_libraries_share_one_queue() {
    let mixed = LayoutTree::parse(
        "/l/mine-lock-0000000000 @4
         /l/_c_{A}-lock-0000000001 @1
         /l/_c_{a}-lock-0000000002 @2
         /l/_c_{b}-lock-0000000003 @3",
    );

    let members = "mine-lock-0000000000 | _c_{A}-lock-0000000001>mine-lock-0000000000 \
                  _c_{a}-lock-0000000002>_c_{A}-lock-0000000001 _c_{b}-lock-0000000003>_c_{a}-lock-0000000002";
    let names = "curator.InterProcessMutex or go-zookeeper.Lock or zookeeper-client.Lock";
    mixed.check_lock("/l", names, Confidence::Likely, members);

    let two = LayoutTree::parse("/l/_c_{A}-lock-0000000001 @1\n/l/lock-0000000000 @2");
    two.check_lock(
        "/l",
        names,
        Confidence::Likely,
        "lock-0000000000 | _c_{A}-lock-0000000001>lock-0000000000",
    );
}

#[test]
fn curator_lock_with_foreign_first_child_is_refused() {
    for (first, severity) in [
        ("-note", Severity::Critical),
        ("0-note", Severity::Critical),
        // Curator sorts by the text after `lock-`.
        ("zz-lock-", Severity::Critical),
        ("note-lock-00", Severity::Critical),
        ("zzz", Severity::Info),
        ("lock-config", Severity::Info),
    ] {
        let tree = LayoutTree::parse(&format!(
            "/l/{first}\n/l/_c_{{a}}-lock-0000000001 @2\n/l/_c_{{b}}-lock-0000000002 @3"
        ));
        assert_eq!(foreign(&tree).severity, severity, "{first}");

        let planned = release(&tree);
        assert_eq!(planned.is_ok(), severity == Severity::Info, "{first}");
        if let Err(detail) = planned.as_ref().map_err(Refusal::to_string) {
            assert!(
                detail.starts_with(&format!("`{first}` is in this lock's directory")),
                "{detail}"
            );
        }
    }
}

#[test]
fn go_lock_with_foreign_child_is_refused() {
    let go =
        LayoutTree::parse("/l/_c_{A}-lock-0000000000 @1\n/l/_c_{B}-lock-0000000001 @2\n/l/note");

    assert!(
        release(&go).unwrap_err().to_string().contains("`note`"),
        "go-zookeeper cannot acquire beside it"
    );
}

#[test]
fn foreign_child_explains_known_library_behaviour() {
    let native = "/l/x-0000000000000001-0000000005 @1";
    let java = "/l/x-1-0000000005 @1 = \u{12}4";
    for (holder, child, severity, text) in [
        (
            native,
            "config",
            Severity::Info,
            "It sorts after the contenders",
        ),
        (
            native,
            "a-0000000001",
            Severity::Warn,
            "another application may be using it to hold this lock",
        ),
        (
            native,
            "a-!",
            Severity::Critical,
            "zoo_lock mistakes it for the holder",
        ),
        (
            native,
            "zz-00",
            Severity::Critical,
            "zoo_lock mistakes it for the holder",
        ),
        (
            java,
            "config",
            Severity::Info,
            "It sorts after the contenders",
        ),
        (
            java,
            "zz-3",
            Severity::Critical,
            "WriteLock mistakes it for the holder",
        ),
        (
            "/l/{A}__lock__0000000000 @1",
            "config",
            Severity::Info,
            "kazoo ignores such children.",
        ),
        (
            "/l/lock-{A}-0000000000 @1",
            "config",
            Severity::Info,
            "does not know how this library treats it.",
        ),
    ] {
        let finding = foreign(&LayoutTree::parse(&format!("{holder}\n/l/{child}")));
        assert_eq!(finding.severity, severity, "{child} beside {holder}");
        assert_contains(&finding.statement.to_string(), text);
    }
}
