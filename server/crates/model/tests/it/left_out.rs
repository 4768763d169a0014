//! Tests subtrees that the mirror leaves out: their patterns, their totals, and the findings next
//! to them.

use std::sync::Arc;

use zooscope_model::{Input, LeaveOut, LeaveOutError, Place, Revision, Tree, views};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    ChildRange, ClientInfo, FindingCode, LeftOut, SessionId, Severity, Timestamp, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::restricted::NameRules;
use crate::support::{
    all_locks, all_queues, at, client_report, declaration, declarations, findings, live_revision,
    with_report,
};
use crate::test_tree::TestTree;

/// The tree of a mirror with these patterns.
pub(crate) fn mirrored(whole: &Tree, patterns: &[&str]) -> Tree {
    let leave_out = LeaveOut::parse(patterns).unwrap();
    let mut tree = Tree::default();
    for (path, znode) in whole.walk() {
        if matches!(leave_out.place(&path), Place::Mirrored | Place::Top) {
            tree.put(&path, leave_out.apply(&path, znode.record()));
        }
    }
    tree
}

fn revision(whole: &TestTree, patterns: &[&str]) -> Revision {
    live_revision(mirrored(&whole.tree, patterns), whole.now())
}

fn top(path: &str, children: Option<u32>) -> LeftOut {
    let path = at(path);
    LeftOut { path, children }
}

/// The warnings after an hour without a change.
fn lasting_warnings(tree: Tree, since: Timestamp) -> Vec<(FindingCode, Option<ZnodePath>)> {
    let times = [0, 3_600_000].map(|millis| Timestamp(since.0 + millis));
    let revision = times
        .into_iter()
        .fold(live_revision(tree, since), |now, time| {
            now.tick(time).unwrap_or(now)
        });

    let all = findings(&revision).into_iter();
    all.filter(|finding| finding.severity >= Severity::Warn)
        .map(|finding| (finding.code(), finding.about.path().cloned()))
        .collect()
}

#[test]
fn pattern_names_the_top_of_a_subtree() {
    for (patterns, path, expected) in [
        (&["/a"][..], "/a", Place::Top),
        (&["/a"], "/ab", Place::Mirrored),
        (&["/a"], "/", Place::Mirrored),
        (&["/a/*"], "/a/x", Place::Child),
        (&["/a/**"], "/a/x/y", Place::Deeper),
        (&["/a/*/**"], "/a", Place::Mirrored),
        (&["/a/*/**"], "/a/x", Place::Top),
        (&["/**/blocks"], "/t/blocks/blocks", Place::Child),
        (&["/a/x", "/a"], "/a/x", Place::Child),
        (&["/*/**"], "/zookeeper/quota", Place::Mirrored),
        (&["/**/ops"], "/zooscope/ops/1", Place::Mirrored),
    ] {
        let place = LeaveOut::parse(patterns).unwrap().place(&at(path));
        assert_eq!(place, expected, "{patterns:?} at {path}");
    }
}

#[test]
fn focus_leaves_out_all_that_branches_off() {
    let leave_out = LeaveOut::parse(&["/a/b/logs"]).unwrap();
    let leave_out = leave_out.with_focus(&at("/a/b"));

    for (path, expected) in [
        ("/", Place::Mirrored),
        ("/a", Place::Mirrored),
        ("/a/b/c/d", Place::Mirrored),
        ("/a/b/logs/1", Place::Child),
        ("/a/bb", Place::Top),
        ("/x/b", Place::Child),
        ("/zookeeper/config", Place::Mirrored),
    ] {
        assert_eq!(leave_out.place(&at(path)), expected, "{path}");
    }
}

#[test]
fn root_and_reserved_subtrees_cannot_be_left_out() {
    let error = |pattern: &str| LeaveOut::parse(&[pattern]).unwrap_err();

    for pattern in ["/", "/*", "/**", "/**/*"] {
        assert_eq!(error(pattern), LeaveOutError::WholeTree(pattern.to_owned()));
    }
    for pattern in ["/zookeeper", "/zooscope/ops/*"] {
        assert_eq!(error(pattern), LeaveOutError::Reserved(pattern.to_owned()));
    }
    for pattern in ["", "logs", "/logs/", "/a**"] {
        assert!(matches!(error(pattern), LeaveOutError::Invalid { .. }));
    }

    let too_many = ["/a"; LeaveOut::MAX_PATTERNS + 1];
    assert_eq!(LeaveOut::parse(&too_many), Err(LeaveOutError::TooMany));
}

#[test]
fn tree_finds_and_counts_its_tops() {
    let mut whole = TestTree::default();
    for path in [
        "/t/a/blocks/1",
        "/t/a/blocks/2",
        "/t/b/blocks",
        "/t/c/log/1",
    ] {
        whole.dir(path);
    }
    whole.ephemeral("/t/c/blocks", 7);
    let mut tree = mirrored(&whole.tree, &["/t/*/blocks"]);

    let tops = [top("/t/a/blocks", Some(2)), top("/t/b/blocks", Some(0))];
    assert_eq!(Vec::from_iter(tree.left_out_in(&at("/"))), tops);
    assert_eq!(Vec::from_iter(tree.left_out_in(&tops[1].path)), tops[1..]);
    assert!(!tree.get(&at("/t/c")).unwrap().is_partial());

    let first = Some(tops[0].clone());
    assert_eq!(tree.left_out_at(&at("/t/a/blocks")), first);
    assert_eq!(tree.left_out_above(&at("/t/a/blocks/9/x")), first);
    assert_eq!(tree.left_out_above(&at("/t/a/blocks")), None);
    assert_eq!(tree.left_out_at(&at("/t/a/missing")), None);

    tree.remove(&at("/t/a"));
    assert_eq!(tree.root().left_out_count(), 1);
    assert_eq!(tree.repacked().root().left_out_count(), 1);
}

#[test]
fn recorded_trees_get_no_new_warning() {
    let mut tried = 0;
    let mut wrong = Vec::new();
    for name in Fixture::files() {
        let whole = fixture(&name);
        let known = lasting_warnings(whole.tree.clone(), whole.at);

        let directories = whole.tree.walk().filter(|(_, top)| top.child_count() > 0);
        for (path, _) in directories {
            let pattern = path.as_str();
            if LeaveOut::parse(&[pattern]).is_err() {
                continue;
            }

            let mut new = lasting_warnings(mirrored(&whole.tree, &[pattern]), whole.at);
            new.retain(|warning| !known.contains(warning));
            wrong.extend(new.iter().map(|new| format!("{name} {pattern}: {new:?}")));
            tried += 1;
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(tried > 200, "{tried}");
}

#[test]
fn lock_with_a_left_out_part_is_not_shown_as_free() {
    let mut whole = TestTree::default();
    whole.kazoo("/lock", &[1, 2]);
    whole.semaphore("/slots", &[3], &[4]);
    whole.ephemeral("/declared/member-0000000000", 5);

    let locks = |patterns: &[&str]| {
        let declared = declaration("own", "/declared", DeclaredKind::Mutex, "member-.*");
        let revision = revision(&whole, patterns);
        let revision = revision.apply(Input::Declarations(declarations([declared])), revision.at);
        Vec::from_iter(
            all_locks(&revision)
                .iter()
                .map(|lock| lock.path.to_string()),
        )
    };

    assert_eq!(locks(&["/other"]), ["/declared", "/lock", "/slots"]);
    assert_eq!(locks(&["/declared", "/slots"]), ["/lock"]);
    assert_eq!(locks(&["/lock", "/slots-__lock__"]), ["/declared"]);
}

#[test]
fn left_out_claims_are_unknown_and_items_make_no_queue() {
    let mut whole = TestTree::default();
    whole.dir("/q/entries/entry-100-0000000000");
    whole.ephemeral("/q/taken/entry-100-0000000000", 7);

    // This returns the depth and the number of taken items of each queue, if `pattern` is left out.
    let figures = |pattern| {
        let queues = all_queues(&revision(&whole, &[pattern]));
        Vec::from_iter(queues.iter().map(|queue| (queue.depth, queue.in_flight)))
    };

    assert_eq!(figures("/other"), [(1, Some(1))]);
    assert_eq!(figures("/q/taken"), [(1, None)]);
    assert_eq!(figures("/q/entries"), []);
}

#[test]
fn rules_withhold_counts_hidden_tops_and_their_sessions() {
    let mut whole = TestTree::default();
    whole.dir("/logs/1");
    whole.ephemeral("/secret/member", 7);

    let full = revision(&whole, &["/logs", "/secret"]);
    let report = client_report(full.at, 7, ClientInfo::default());
    let full = Arc::new(with_report(&full, report));
    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let visible = Revision::restricted(&full, &rules, None);

    let tops = |revision: &Revision| Vec::from_iter(revision.tree.left_out_in(&at("/")));
    assert_eq!(
        tops(&full),
        [top("/logs", Some(1)), top("/secret", Some(1))]
    );
    assert_eq!(tops(&visible), [top("/logs", None)]);

    let children = |path| views::children(&visible, &ChildRange::first(at(path), 9));
    assert_eq!(children("/logs").stat.unwrap().num_children, 0);
    assert_eq!(children("/logs/1").left_out, Some(top("/logs", None)));
    assert_eq!(children("/secret/member"), children("/missing/member"));

    let has_session = |revision| views::session(revision, SessionId(7)).session.is_some();
    assert!(has_session(&full) && !has_session(&visible));
}
