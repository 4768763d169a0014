//! Children of a queue's directory that are not items.

use zooscope_model::views::Query as _;
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::history::problem::CausesQuery;
use zooscope_protocol::{FindingCode, Severity};

use crate::support::{after_seconds, assert_contains, at, expect_finding, framed};
use crate::test_tree::TestTree;

/// The name of a delayed item that is due as soon as it is created.
const DELAYED: &str = "queue-|18BCFE56800|0000000000";
const PLAIN: &str = "queue-0000000000";
const KAZOO: &str = "entry-100-0000000000";

fn queue(item: &str, others: &[&str]) -> TestTree {
    let mut zk = TestTree::default();
    zk.create(&format!("/q/{item}"), 0, &framed(b"job"));
    for other in others {
        zk.dir(&format!("/q/{other}"));
    }
    zk
}

#[test]
fn effect_depends_on_the_queue_and_the_child() {
    for (item, child, severity, text) in [
        (DELAYED, "README", Severity::Warn, "set no timer"),
        (DELAYED, "queue-old/x", Severity::Warn, "set no timer"),
        (DELAYED, "queue-old", Severity::Info, "without delivering"),
        (PLAIN, "README", Severity::Info, "Consumers ignore"),
        (KAZOO, "old/x", Severity::Warn, "NotEmptyError"),
        (KAZOO, "old", Severity::Warn, "treat it as an item"),
    ] {
        let finding = expect_finding(&queue(item, &[child]).revision(), FindingCode::ForeignChild);
        assert_eq!(finding.severity, severity, "{child} beside {item}");
        assert_contains(&finding.statement.to_string(), text);
    }
}

#[test]
fn locking_queue_passes_a_child_with_children() {
    let zk = queue(&format!("entries/{KAZOO}"), &["taken", "entries/old/x"]);
    let finding = expect_finding(&zk.revision(), FindingCode::ForeignChild);
    assert_contains(&finding.statement.to_string(), "treat it as an item");
}

#[test]
fn child_that_stops_the_queue_is_named_first() {
    let mut zk = queue(KAZOO, &["README", "old"]);
    let before = zk.revision();
    zk.dir("/q/old/x");

    let finding = expect_finding(&zk.after(&before), FindingCode::ForeignChild);
    assert_eq!(finding.members, [at("/q/old")]);
}

#[test]
fn only_a_child_that_stops_the_queue_is_the_cause() {
    for (item, expected) in [
        (DELAYED, FindingCode::ForeignChild),
        (KAZOO, FindingCode::ForeignChild),
        (PLAIN, FindingCode::NoConsumer),
    ] {
        let revision = after_seconds(queue(item, &["old/x"]).revision(), 400);
        expect_finding(&revision, FindingCode::NoConsumer);

        let causes = CausesQuery.answer(&revision, &Unrestricted);
        let codes: Vec<_> = causes
            .into_iter()
            .map(|cause| cause.finding.code())
            .collect();
        assert_eq!(codes, [expected], "{item}");
    }
}
