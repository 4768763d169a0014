//! Plans, masks, comparisons and searches beside subtrees that the mirror leaves out. The *top* of
//! such a subtree is its only mirrored znode. *Marks* are the znodes by which an application is
//! recognised.

use zooscope_model::{LeaveOut, Revision, Tree};
use zooscope_protocol::action::{Create, CreateMode, DeadLetter, SessionTarget, SetData};
use zooscope_protocol::tree::compare::DifferenceKind::{Data, LeftOut, OnlyInSource};
use zooscope_protocol::{Action, Bytes, RefusalCode, SessionId, ZnodePath};

use crate::compare::compare;
use crate::held_locks::recorded_trees;
use crate::left_out::mirrored;
use crate::search::{paths, search_all};
use crate::support::{at, codes, live_revision, lock_at, target, try_plan, with_tree};
use crate::test_tree::TestTree;

/// The size limit for a recording in this test. The test leaves out each directory in turn for each
/// znode, so it takes quadratic time.
const MAX_RECORDED_ZNODES: u64 = 120;

/// What stands in the way of an action, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Barrier {
    None,
    NeedsRule,
    Refused,
}

fn leaving_out(whole: &Revision, patterns: &[&str]) -> Revision {
    let mut tree = mirrored(&whole.tree, patterns);

    // A recording has no stats for the ancestors of its znodes.
    for top in Vec::from_iter(tree.left_out_in(&at("/"))) {
        let mut record = tree.get(&top.path).unwrap().record();
        record.stat.num_children = whole.tree.get(&top.path).unwrap().child_count() as i32;
        tree.put(&top.path, record);
    }

    live_revision(tree, whole.at).with_leave_out(LeaveOut::parse(patterns).unwrap())
}

fn barrier(revision: &Revision, action: &Action) -> Barrier {
    match try_plan(revision, action) {
        Ok(plan) if codes(&plan.warnings).contains(&"protection") => Barrier::NeedsRule,
        Ok(_) => Barrier::None,
        Err(_) => Barrier::Refused,
    }
}

fn is_masked(revision: &Revision, path: &ZnodePath) -> bool {
    let mut secrets = revision.application_secrets();
    secrets.any(|secret| secret.matches(path))
}

fn create(path: &str) -> Action {
    Action::Create(Create {
        path: at(path),
        data: Bytes::default(),
        mode: CreateMode::Persistent,
    })
}

fn edit(revision: &Revision, path: &str) -> Action {
    Action::SetData(SetData {
        target: target(revision, path),
        data: Bytes(b"edited".to_vec()),
    })
}

fn refusal(revision: &Revision, action: &Action) -> Option<RefusalCode> {
    try_plan(revision, action).err()
}

/// Tries the actions on all znodes, and returns those that are refused or need a policy rule, each
/// with its barrier.
fn barred_actions(whole: &Revision) -> Vec<(Action, Barrier)> {
    let znodes = whole.tree.walk().skip(1);
    let actions = znodes.flat_map(|(path, _)| {
        let target = target(whole, path.as_str());
        [
            edit(whole, path.as_str()),
            create(&format!("{path}/new")),
            Action::Release(target.clone()),
            Action::Requeue(target.clone().into()),
            Action::DeleteTree(target),
        ]
    });

    let barriers = actions.map(|action| (barrier(whole, &action), action));
    let barred = barriers.filter(|(barrier, _)| *barrier != Barrier::None);
    barred.map(|(barrier, action)| (action, barrier)).collect()
}

#[test]
fn secrets_stay_masked_if_their_marks_are_left_out() {
    let mut whole = TestTree::default();
    whole.dir("/kafka/brokers/ids");
    whole.dir("/kafka/config/users/ann");
    whole.dir("/ci/zuul/components/scheduler");
    whole.dir("/ci/keystorage/project");
    whole.dir("/shop/logs/1");
    whole.dir("/shop/config/users/ann");

    let patterns = ["/kafka/brokers", "/ci/zuul/**", "/shop/logs"];
    let scanned = leaving_out(&whole.revision(), &patterns);
    // `grown` gets the same tree as a change from an empty one, instead of from a first scan.
    let grown = with_tree(&with_tree(&scanned, Tree::default()), scanned.tree.clone());

    for revision in [scanned, grown] {
        assert!(is_masked(&revision, &at("/kafka/config/users/ann")));
        assert!(is_masked(&revision, &at("/ci/keystorage/project")));
        assert!(is_masked(&revision, &at("/shop/logs/security.json")));
        assert!(!is_masked(&revision, &at("/shop/logs")));
        assert!(!is_masked(&revision, &at("/shop/config/users/ann")));
    }
}

#[test]
fn only_a_top_that_may_have_marks_protects_its_siblings() {
    let mut whole = TestTree::default();
    for path in ["/app/brokers/x", "/app/logs/1", "/app/core", "/app/config"] {
        whole.dir(path);
    }
    whole.kazoo("/app/config/lock", &[1, 2]);
    let holder = whole.nth_child("/app/config/lock", 0);

    let outcome = |pattern| {
        let revision = leaving_out(&whole.revision(), &[pattern]);
        let release = Action::Release(target(&revision, &holder));
        (
            barrier(&revision, &edit(&revision, "/app/config")),
            barrier(&revision, &release),
            lock_at(&revision, "/app/config/lock").protection.is_some(),
            revision.application_top(&at("/app/config")),
        )
    };

    let protected = (Barrier::NeedsRule, Barrier::Refused, true, Some(at("/app")));
    assert_eq!(outcome("/app/brokers"), protected);

    // `core` could contain the znodes that identify Vault, but it has no children.
    for pattern in ["/app/logs", "/app/core", "/app/brokers/*/**"] {
        let unprotected = (Barrier::None, Barrier::None, false, None);
        assert_eq!(outcome(pattern), unprotected, "{pattern}");
    }
}

#[test]
fn nothing_is_written_below_a_top_or_deleted_with_it() {
    let mut whole = TestTree::default();
    for path in ["/t/a/blocks/1", "/t/b/blocks", "/t/c/parts/1"] {
        whole.dir(path);
    }
    whole.create("/q/entry-100-0000000000", 0, b"job");
    whole.kazoo("/lock", &[1]);

    let whole = whole.revision();
    let revision = leaving_out(&whole, &["/t/*/blocks"]);
    let delete = |path| Action::DeleteTree(target(&whole, path));
    let dead_letter = |to| {
        Action::DeadLetter(DeadLetter {
            target: target(&whole, "/q/entry-100-0000000000"),
            to: Some(at(to)),
        })
    };

    for action in [
        create("/t/a/blocks/1"),
        create("/t/new/blocks/1"),
        edit(&whole, "/t/a/blocks/1"),
        Action::Delete(target(&whole, "/t/a/blocks")),
        delete("/t/a/blocks/1"),
        delete("/t/b"),
        delete("/t"),
        dead_letter("/t/b/blocks"),
    ] {
        let code = refusal(&revision, &action);
        assert_eq!(code, Some(RefusalCode::LeftOut), "{action:?}");
    }

    for action in [create("/t/new/blocks"), delete("/t/c"), dead_letter("/t/c")] {
        assert_eq!(barrier(&revision, &action), Barrier::None, "{action:?}");
    }

    let session = SessionId(1);
    let warns = |revision: &Revision| {
        let plan = try_plan(revision, &Action::Evict(SessionTarget { session }));
        codes(&plan.unwrap().warnings).contains(&"locks_left_out")
    };
    assert!(warns(&revision) && !warns(&whole));
}

#[test]
fn item_is_not_moved_while_its_claims_are_left_out() {
    let item = "/q/entries/entry-100-0000000000";
    let mut whole = TestTree::default();
    whole.create(item, 0, b"job");
    whole.dir("/q/taken");
    whole.dir("/logs/1");

    let whole = whole.revision();
    let requeue = Action::Requeue(target(&whole, item).into());
    let code = |pattern| refusal(&leaving_out(&whole, &[pattern]), &requeue);

    assert_eq!(code("/q/taken"), Some(RefusalCode::LeftOut));
    assert_eq!(code("/logs"), None);

    let claim = create("/q/taken/entry-100-0000000000");
    let code = refusal(&leaving_out(&whole, &["/q/entries"]), &claim);
    assert_eq!(code, Some(RefusalCode::LeftOut));
}

#[test]
fn comparison_lists_a_top_instead_of_the_other_side() {
    let mut whole = TestTree::default();
    whole.create("/a/logs", 0, b"new");
    for path in ["/a/logs/1", "/a/more/1", "/b/logs/2"] {
        whole.dir(path);
    }

    let listed = |patterns: &[&str]| {
        let tree = mirrored(&whole.tree, patterns);
        compare((&tree, "/a"), (&tree, "/b")).0
    };
    let expected = [
        ("/b/logs", Data),
        ("/b/logs", LeftOut),
        ("/b/more", OnlyInSource),
        ("/b/more", LeftOut),
    ];
    let expected = expected.map(|(path, kind)| (path.to_owned(), Some(kind)));

    assert_eq!(listed(&["/a/logs", "/a/more"]), expected);
    assert_eq!(listed(&["/b/logs", "/a/more"]), expected);
}

#[test]
fn search_counts_the_tops_that_could_have_a_match() {
    let mut whole = TestTree::default();
    for path in ["/a/logs/1", "/a/logs/2", "/b/logs/1", "/c"] {
        whole.dir(path);
    }
    let tree = mirrored(&whole.tree, &["/*/logs"]);

    let left_out = |query| {
        let page = search_all(&tree, query);
        (page.left_out, page.first_left_out)
    };
    assert_eq!(left_out("word"), (2, Some(at("/a/logs"))));
    assert_eq!(left_out("/b/logs/1"), (1, Some(at("/b/logs"))));
    assert_eq!(left_out("path:/*/logs"), (0, None));
    assert_eq!(left_out("/c"), (0, None));

    let found = |query| paths(&search_all(&tree, query));
    assert_eq!(found("children:2"), [at("/a/logs")]);
    assert_eq!(found("children:0"), [at("/c")]);
    assert_eq!(found("below:<2"), [at("/c")]);
}

mod heavy {
    use super::*;

    #[test]
    fn no_top_lifts_a_mask_or_protection_of_a_recording() {
        let mut wrong = Vec::new();
        let (mut masks, mut barriers) = (0, 0);

        for (name, whole) in recorded_trees() {
            if whole.tree.len() > MAX_RECORDED_ZNODES {
                continue;
            }

            let barred = barred_actions(&whole);
            let paths = whole.tree.walk().map(|(path, _)| path);
            let masked: Vec<_> = paths.filter(|path| is_masked(&whole, path)).collect();

            for (top, znode) in whole.tree.walk() {
                if znode.child_count() == 0 || LeaveOut::parse(&[top.as_str()]).is_err() {
                    continue;
                }
                let partial = leaving_out(&whole, &[top.as_str()]);

                let shown = masked.iter().filter(|path| !is_masked(&partial, path));
                wrong.extend(shown.map(|path| format!("{name} without {top}: {path} is shown")));

                let lifted = barred
                    .iter()
                    .filter(|(action, before)| barrier(&partial, action) < *before);
                wrong.extend(lifted.map(|(action, before)| {
                    let (kind, path) = (action.kind(), action.path());
                    format!("{name} without {top}: {kind:?} of {path:?} was {before:?}")
                }));

                masks += masked.len();
                barriers += barred.len();
            }
        }

        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        assert!(masks > 20 && barriers > 10_000, "{masks} {barriers}");
    }
}
