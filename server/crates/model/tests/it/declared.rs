//! Declared recipes: their validation, the recognised locks and queues, and their updates.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{
    Catalog, Declarations, DeclaredRecipe, Input, Revision, Tree, built_in_recipes, plan, views,
};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder, RecipeKind};
use zooscope_protocol::{
    Action, ClusterStatus, Confidence, Declaration, FindingCode, LockKind, LockMode, MemberState,
    QueueKind, RefusalCode, Step, Target, Timestamp, Zxid,
};

use crate::fixture::{Fixture, fixture};
use crate::properties::{apply, assert_counts_match_members, change, tree_of};
use crate::restricted::NameRules;
use crate::support::{
    all_locks, all_queues, assert_contains, at, codes, declaration, declarations, info, lock_at,
    record, target, try_plan,
};

/// A tree of `(path, owner, data)`, created in this order. Owner 0 creates a persistent znode.
/// Missing parents are created.
fn tree(znodes: &[(&str, i64, &str)]) -> Tree {
    let mut tree = Tree::default();
    for (czxid, (path, owner, data)) in (1..).zip(znodes) {
        tree.put_with_ancestors(&at(path), record(czxid, *owner, data.as_bytes()));
    }
    tree
}

pub(crate) fn declared_revision(tree: Tree, declarations: Arc<Declarations>) -> Revision {
    let at = Timestamp(1_000_000);
    let first = Revision::first(info(ClusterStatus::Scanning), at)
        .apply(Input::Declarations(declarations), at);
    first.next(tree, info(ClusterStatus::Live), at)
}

fn names(members: &[zooscope_protocol::Member]) -> Vec<&str> {
    members.iter().map(|member| member.name.as_str()).collect()
}

#[test]
fn invalid_declaration_names_its_key() {
    type Change = fn(&mut Declaration);

    let cases: [(Change, &str); 19] = [
        (|d| d.name = "a b".into(), "name"),
        (|d| d.name = "a".repeat(65), "name"),
        (|d| d.path = "app/locks".into(), "path"),
        (|d| d.path = "/app/**x".into(), "path"),
        (|d| d.path = "/app/".into(), "path"),
        (|d| d.members = Some("(".into()), "members"),
        (|d| d.members = Some("a)(b".into()), "members"),
        (|d| d.members = Some("(?=a)".into()), "members"),
        (|d| d.members = Some("a".repeat(600)), "members"),
        (|d| d.members = Some(r"\w{1000}\w{1000}".into()), "members"),
        (|d| d.members = Some("(?<priority>a)".into()), "members"),
        (|d| d.kind = Some(DeclaredKind::PriorityQueue), "members"),
        (
            |d| {
                (d.kind, d.members) = (
                    Some(DeclaredKind::PriorityQueue),
                    Some(r"(?<priority>\d+)".into()),
                );
            },
            "members",
        ),
        (|d| d.kind = Some(DeclaredKind::ReadWrite), "readers"),
        (|d| d.readers = Some("r".into()), "readers"),
        (|d| d.kind = Some(DeclaredKind::Semaphore), "capacity"),
        (
            |d| (d.kind, d.capacity) = (Some(DeclaredKind::Semaphore), Some(0)),
            "capacity",
        ),
        (|d| d.capacity = Some(2), "capacity"),
        (
            |d| d.identity = IdentityDecoder::Json("owner".into()),
            "identity",
        ),
    ];

    let right = declaration("a", "/app/*", DeclaredKind::Mutex, r"n-(?<sequence>\d+)");
    DeclaredRecipe::new(right.clone()).unwrap();

    for (change, key) in cases {
        let mut wrong = right.clone();
        change(&mut wrong);
        let error = DeclaredRecipe::new(wrong.clone()).expect_err(key);
        assert_eq!(error.key(), key, "{wrong:?}: {error}");
        assert!(
            error.to_string().len() > 20 && !error.to_string().contains('\n'),
            "{error}"
        );
    }

    let twice = Declarations::default()
        .with(DeclaredRecipe::new(right.clone()).unwrap())
        .unwrap();
    assert_eq!(
        twice
            .with(DeclaredRecipe::new(right).unwrap())
            .unwrap_err()
            .key(),
        "name"
    );
}

#[test]
fn declared_mutex_uses_signed_numbers_and_identity() {
    let mutex = Declaration {
        identity: IdentityDecoder::Json("/owner/host".into()),
        ..declaration(
            "orders",
            "/app/*/locks/*",
            DeclaredKind::Mutex,
            r"w-(?<sequence>-?\d+)",
        )
    };

    let tree = tree(&[
        (
            "/app/eu/locks/a/w-0000000002",
            7,
            r#"{"owner": {"host": "h2"}}"#,
        ),
        (
            "/app/eu/locks/a/w--000000001",
            8,
            r#"{"owner": {"host": "h1"}}"#,
        ),
        (
            "/app/eu/locks/a/w-99999999999",
            9,
            "a number that ZooKeeper cannot assign",
        ),
        ("/app/eu/locks/b", 0, ""),
        ("/app/eu/locks/c/other", 0, ""),
    ]);
    let revision = declared_revision(tree, declarations([mutex]));
    let locks = views::lock_paths(&revision, "", LockSort::Path);
    assert_eq!(
        locks,
        [at("/app/eu/locks/a"), at("/app/eu/locks/b")],
        "an idle lock, but no directory without members"
    );

    let lock = views::lock(&revision, &locks[0], 10).unwrap();
    assert_eq!(lock.recipe.to_string(), "declared.orders");
    assert_eq!(
        (lock.kind, lock.confidence),
        (LockKind::Mutex, Confidence::Declared)
    );
    assert_eq!(
        (lock.capacity, lock.held_by, lock.waiter_count),
        (Some(1), 1, 1)
    );
    assert_eq!(names(&lock.holders), ["w--000000001"]);
    assert_eq!(lock.holders[0].identity.as_deref(), Some("h1"));
    assert_eq!(
        lock.waiters[0].waits_for.as_ref(),
        Some(&lock.holders[0].path)
    );

    let foreign = lock
        .findings
        .iter()
        .find(|finding| finding.code() == FindingCode::ForeignChild)
        .unwrap();
    assert_contains(&foreign.statement.to_string(), "w-99999999999");
    assert_contains(&foreign.statement.to_string(), "the member pattern");

    let because = views::lock_detection_reason(&revision, &locks[0])
        .unwrap()
        .to_string();
    assert!(
        because.starts_with("A setting declares it as `orders`: "),
        "{because}"
    );
    let idle = views::lock(&revision, &locks[1], 10).unwrap();
    assert_eq!((idle.held_by, idle.waiter_count), (0, 0));
}

#[test]
fn first_members_hold_declared_semaphore() {
    let semaphore = Declaration {
        capacity: Some(2),
        identity: IdentityDecoder::Hex,
        ..declaration("slots", "/slots", DeclaredKind::Semaphore, "[a-z]+")
    };
    let tree = tree(&[
        ("/slots/z", 1, "\u{1}\u{7f}"),
        ("/slots/c", 2, ""),
        ("/slots/b", 3, ""),
        ("/slots/a", 4, ""),
    ]);
    let revision = declared_revision(tree, declarations([semaphore]));
    let lock = lock_at(&revision, "/slots");
    assert_eq!(
        (lock.capacity, lock.held_by, lock.waiter_count),
        (Some(2), 2, 2)
    );
    assert_eq!(
        (names(&lock.holders), names(&lock.waiters)),
        (vec!["z", "c"], vec!["b", "a"])
    );
    assert_eq!(lock.holders[0].identity.as_deref(), Some("017f"));
    assert_eq!(
        (lock.holders[0].sequence, lock.holders[0].mode),
        (None, LockMode::Lease)
    );
    assert_eq!(
        lock.waiters[0].waits_for,
        Some(at("/slots")),
        "any holder makes room"
    );
    assert_eq!(lock.waiters[1].waits_for, Some(at("/slots")));
}

#[test]
fn declared_kinds_have_their_holder_rules() {
    let all = declarations([
        Declaration {
            readers: Some("^r".into()),
            ..declaration(
                "rw",
                "/rw",
                DeclaredKind::ReadWrite,
                r"[rw](?<sequence>\d+)",
            )
        },
        declaration(
            "lead",
            "/lead",
            DeclaredKind::Election,
            r"c(?<sequence>\d+)",
        ),
        declaration("crew", "/crew", DeclaredKind::Group, ".*"),
    ]);

    let tree = tree(&[
        ("/rw/r0000000001", 1, ""),
        ("/rw/r0000000002", 2, ""),
        ("/rw/w0000000003", 3, ""),
        ("/rw/r0000000004", 4, ""),
        ("/lead/c0000000009", 1, ""),
        ("/crew/b", 1, ""),
        ("/crew/a", 2, ""),
    ]);
    let revision = declared_revision(tree, all);
    let lock = |path: &str| lock_at(&revision, path);
    let rw = lock("/rw");
    assert_eq!(names(&rw.holders), ["r0000000001", "r0000000002"]);
    assert_eq!(names(&rw.waiters), ["w0000000003", "r0000000004"]);
    assert_eq!(
        (rw.waiters[0].mode, rw.waiters[1].mode),
        (LockMode::Write, LockMode::Read)
    );
    assert_eq!(
        (lock("/lead").kind, lock("/lead").holders[0].mode),
        (LockKind::Election, LockMode::Candidate)
    );

    let crew = lock("/crew");
    assert_eq!(
        (crew.kind, names(&crew.holders)),
        (LockKind::Group, vec!["b", "a"])
    );

    assert!(
        crew.holders
            .iter()
            .all(|member| member.state == MemberState::Present)
    );
}

#[test]
fn declared_queues_are_sorted_by_number_or_priority() {
    let all = declarations([
        declaration(
            "jobs",
            "/jobs",
            DeclaredKind::Queue,
            r"job-(?<sequence>\d+)",
        ),
        declaration(
            "ranked",
            "/ranked",
            DeclaredKind::PriorityQueue,
            r"p(?<priority>-?\d+)-(?<sequence>\d+)",
        ),
        declaration("bare", "/bare", DeclaredKind::Queue, ".+"),
        declaration("deep", "/deep/**", DeclaredKind::Queue, "item-.*"),
    ]);

    let tree = tree(&[
        ("/jobs", 0, ""),
        ("/jobs/job-0000000002", 0, "two"),
        ("/jobs/job-0000000001", 0, "one"),
        ("/ranked", 0, ""),
        ("/ranked/p5-0000000001", 0, ""),
        ("/ranked/p-1-0000000002", 0, ""),
        ("/ranked/p5-0000000000", 0, ""),
        ("/bare", 0, ""),
        ("/bare/z", 0, ""),
        ("/bare/a", 0, ""),
        ("/deep/x/item-1", 0, ""),
    ]);
    let revision = declared_revision(tree, all);

    let items = |path: &str| -> Vec<String> {
        let items = views::items(&revision, &at(path), 0, 10).unwrap();
        items.into_iter().map(|item| item.name).collect()
    };

    assert_eq!(items("/jobs"), ["job-0000000001", "job-0000000002"]);
    assert_eq!(
        items("/ranked"),
        ["p-1-0000000002", "p5-0000000000", "p5-0000000001"]
    );
    assert_eq!(items("/bare"), ["z", "a"]);

    // In these trees, the creation time of a znode is its position in the list above, counted
    // from 1.
    let ranked = views::queue(&revision, &at("/ranked")).unwrap();
    assert_eq!(
        (ranked.kind, ranked.depth, ranked.confidence),
        (QueueKind::Priority, 3, Confidence::Declared)
    );
    assert_eq!(
        ranked.oldest,
        Some(Timestamp(7)),
        "the lowest number, not the highest priority"
    );
    assert_eq!(
        views::items(&revision, &at("/ranked"), 0, 1).unwrap()[0].priority,
        Some(-1)
    );
    assert_eq!(
        views::queue(&revision, &at("/bare")).unwrap().oldest,
        Some(Timestamp(9))
    );

    let queues = views::queue_paths(&revision, "/deep", QueueSort::Path);
    assert_eq!(
        queues,
        [at("/deep/x")],
        "neither items nor directories without items"
    );
}

#[test]
fn unsafe_declaration_refuses_actions() {
    let numbered = |unique_names| Declaration {
        unique_names,
        ..declaration("n", "/l", DeclaredKind::Mutex, r"[a-z]+-(?<sequence>\d+)")
    };

    let lock = tree(&[
        ("/l", 0, ""),
        ("/l/a-0000000001", 1, "me"),
        ("/l/b-0000000002", 2, ""),
    ]);

    let try_release = |declaration: Declaration, name: &str| {
        let revision = declared_revision(lock.clone(), declarations([declaration]));
        try_plan(
            &revision,
            &Action::Release(target(&revision, &format!("/l/{name}"))),
        )
    };

    let delete = Step::Delete {
        path: at("/l/a-0000000001"),
        version: 0,
    };
    let pinned = try_release(numbered(false), "a-0000000001").unwrap();
    assert_eq!(
        pinned.work.steps,
        [
            Step::Pin {
                path: at("/l"),
                czxid: Zxid(1)
            },
            delete.clone()
        ]
    );
    assert_eq!(pinned.work.identities[0].identity.as_deref(), Some("me"));
    assert_eq!(
        try_release(numbered(true), "a-0000000001")
            .unwrap()
            .work
            .steps,
        [delete]
    );
    assert_eq!(
        try_release(numbered(false), "b-0000000002"),
        Err(RefusalCode::NotHolder)
    );

    let nameless = declaration("n", "/l", DeclaredKind::Mutex, ".*");
    let shown = declared_revision(lock.clone(), declarations([nameless.clone()]));
    let why = views::lock(&shown, &at("/l"), 1)
        .unwrap()
        .protection
        .unwrap()
        .to_string();
    assert!(why.contains("unique_names"), "{why}");
    assert_eq!(
        try_release(nameless, "a-0000000001"),
        Err(RefusalCode::NotAllowed)
    );

    let group = declaration("n", "/l", DeclaredKind::Group, r".*-(?<sequence>\d+)");
    assert_eq!(
        try_release(group, "a-0000000001"),
        Err(RefusalCode::NotAllowed)
    );

    let queue = tree(&[
        ("/l", 0, ""),
        ("/l/p7-0000000001", 0, ""),
        ("/l/p7-0000000002-x", 0, ""),
        ("/l/p7-3", 0, ""),
    ]);

    let try_requeue = |members: &str, name: &str| {
        let declared = declaration("q", "/l", DeclaredKind::PriorityQueue, members);
        let revision = declared_revision(queue.clone(), declarations([declared]));
        try_plan(
            &revision,
            &Action::Requeue(target(&revision, &format!("/l/{name}")).into()),
        )
    };

    let members = r"p(?<priority>\d)-(?<sequence>\d+)(-x)?";
    let moved = try_requeue(members, "p7-0000000001").unwrap();
    assert_eq!(
        moved.work.steps,
        [Step::Move {
            from: at("/l/p7-0000000001"),
            prefix: at("/l/p7-")
        }]
    );
    assert_eq!(
        try_requeue(members, "p7-0000000002-x"),
        Err(RefusalCode::NotAllowed),
        "its number is not at the end"
    );

    assert_eq!(
        try_requeue(members, "p7-3"),
        Err(RefusalCode::NotAllowed),
        "it has too few digits"
    );
}

#[test]
fn likely_lock_is_certain_once_declared() {
    let recorded = fixture("rust-zookeeper-client-shared");
    let lock = views::lock_paths(&recorded, "", LockSort::Path).remove(0);
    let before = views::lock(&recorded, &lock, 10).unwrap();
    assert_eq!(before.confidence, Confidence::Likely);

    let action = Action::Release(Target::from(&before.holders[0]));
    assert!(codes(&plan(&recorded, "c", &action).unwrap().warnings).contains(&"uncertain_lock"));

    let ours = declaration(
        "ours",
        lock.as_str(),
        DeclaredKind::Mutex,
        r".*-(?<sequence>\d{10})",
    );
    let declared = recorded.apply(Input::Declarations(declarations([ours])), recorded.at);
    let after = views::lock(&declared, &lock, 10).unwrap();
    assert_eq!(after.confidence, Confidence::Declared);
    assert_eq!(
        (&after.holders, &after.waiters),
        (&before.holders, &before.waiters)
    );

    plan(&declared, "c", &action).unwrap();
    let again = declared.apply(Input::Declarations(Arc::default()), declared.at);
    assert_eq!(
        views::lock(&again, &lock, 10).unwrap().confidence,
        Confidence::Likely
    );
}

#[test]
fn trial_shows_matches_without_changes() {
    let recorded = fixture("kazoo-2.11-lock");
    let lock = views::lock_paths(&recorded, "", LockSort::Path).remove(0);
    let parent = lock.parent().unwrap();
    let ours = declaration(
        "ours",
        &format!("{parent}/*"),
        DeclaredKind::Mutex,
        r".*__(?<sequence>\d{10})",
    );
    let trial = views::trial(
        &recorded,
        DeclaredRecipe::new(ours).unwrap(),
        "as TOML".to_owned(),
    )
    .unwrap();
    assert_eq!(
        (trial.paths, trial.recognised, trial.toml.as_str()),
        (1, 1, "as TOML")
    );

    let found = &trial.matches[0];
    assert_eq!(
        (&found.path, found.members, found.others, found.waiting),
        (&lock, 3, 0, 2)
    );
    assert_eq!(
        found.holders,
        views::lock(&recorded, &lock, 10).unwrap().holders
    );
    assert_eq!(
        found.today.as_ref().unwrap().to_string(),
        "kazoo.Lock or kazoo.Election or kazoo.WriteLock"
    );

    let none = declaration("none", "/nowhere/*", DeclaredKind::Mutex, ".*");
    let trial = views::trial(&recorded, DeclaredRecipe::new(none).unwrap(), String::new()).unwrap();
    assert_eq!((trial.paths, trial.matches.len()), (0, 0));
}

#[test]
fn trial_warns_of_other_applications() {
    let znodes = [
        ("/kafka/brokers/ids/7", 1, "{}"),
        ("/kafka/locks/ids/a", 2, ""),
    ];
    let brokers = || declaration("brokers", "/kafka/*/ids", DeclaredKind::Group, ".*");
    for declared in [Arc::default(), declarations([brokers()])] {
        let live = declared_revision(tree(&znodes), declared);
        let trial = views::trial(
            &live,
            DeclaredRecipe::new(brokers()).unwrap(),
            String::new(),
        )
        .unwrap();
        assert_eq!((trial.paths, trial.protected), (2, 1), "{trial:?}");

        let ids = &trial.matches[0];
        let ours = &trial.matches[1];
        assert_eq!(
            (ids.path.as_str(), ours.path.as_str()),
            ("/kafka/brokers/ids", "/kafka/locks/ids")
        );
        assert!(
            ids.protection
                .as_ref()
                .unwrap()
                .to_string()
                .contains("A Kafka broker"),
            "{ids:?}"
        );
        assert_eq!(ours.protection, None);
    }
}

#[test]
fn trial_ignores_hidden_znodes() {
    let znodes = [
        ("/l", 0, ""),
        ("/l/open/a", 1, "ann"),
        ("/l/open/secret-b", 2, "bob"),
        ("/l/secret/a", 3, "eve"),
    ];
    let live = declared_revision(tree(&znodes), Arc::default());
    let group = DeclaredRecipe::new(declaration("g", "/l/*", DeclaredKind::Group, ".*")).unwrap();

    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let visible = Revision::restricted(&Arc::new(live), &rules, None);
    let trial = views::trial(&visible, group, String::new()).unwrap();
    assert_eq!((trial.paths, trial.recognised), (1, 1), "{trial:?}");

    let found = &trial.matches[0];
    assert_eq!(
        (found.path.as_str(), found.members, found.others),
        ("/l/open", 1, 0)
    );
    assert_eq!(found.holders.len(), 1, "{found:?}");
}

#[test]
fn empty_lock_is_forgotten_with_its_declaration() {
    let mutex = declaration("m", "/l/*", DeclaredKind::Mutex, ".*");
    let live = declared_revision(
        tree(&[("/l", 0, ""), ("/l/a", 0, "")]),
        declarations([mutex]),
    );
    assert_eq!(views::lock_paths(&live, "", LockSort::Path), [at("/l/a")]);
    let without = live.apply(Input::Declarations(Arc::default()), live.at);
    assert!(views::lock_paths(&without, "", LockSort::Path).is_empty());
}

#[test]
fn built_in_recipes_include_recorded_ones() {
    let known = built_in_recipes();
    for file in Fixture::files() {
        let revision = fixture(&file);
        let locks = all_locks(&revision).into_iter().map(|lock| {
            // A lock that is an election only because of its path has the recipe of a mutex.
            let kind = match lock.kind_evidence {
                KindEvidence::Name => LockKind::Mutex,
                _ => lock.kind,
            };
            (lock.recipe, RecipeKind::Lock(kind), lock.confidence)
        });

        let queues = all_queues(&revision).into_iter().map(|queue| {
            (
                queue.recipe,
                RecipeKind::Queue(queue.kind),
                queue.confidence,
            )
        });

        for (recipe, kind, confidence) in locks.chain(queues) {
            let is_known = known.iter().any(|known| {
                known.recipe == recipe && known.kind == kind && known.confidence <= confidence
            });
            assert!(is_known, "{file}: {recipe} ({kind:?}, {confidence:?})");
        }
    }
}

/// Declarations that match the directories of arbitrary trees, and names that libraries use.
fn any_declarations() -> impl Strategy<Value = Arc<Declarations>> {
    let all = [
        declaration("mutex", "/s", DeclaredKind::Mutex, r".*-(?<sequence>-?\d+)"),
        declaration("idle", "/*", DeclaredKind::Mutex, "[a-z]{1,3}"),
        Declaration {
            capacity: Some(2),
            ..declaration(
                "semaphore",
                "/**/locks",
                DeclaredKind::Semaphore,
                r".*(?<sequence>\d{10})",
            )
        },
        Declaration {
            readers: Some("r".into()),
            ..declaration(
                "rw",
                "/**/s*",
                DeclaredKind::ReadWrite,
                r".*(?<sequence>\d{3})",
            )
        },
        Declaration {
            kind: Some(DeclaredKind::Election),
            ..Declaration::new("mark".into(), "/**".into())
        },
        declaration("election", "/a/**", DeclaredKind::Election, "n.*"),
        declaration("group", "/**/leases", DeclaredKind::Group, ".*"),
        declaration("queue", "/**/entries", DeclaredKind::Queue, "[a-z].*"),
        declaration(
            "ranked",
            "/**",
            DeclaredKind::PriorityQueue,
            r".*(?<priority>\d)(?<sequence>\d)",
        ),
    ];
    proptest::sample::subsequence(all.to_vec(), 0..=all.len()).prop_map(declarations)
}

mod heavy {
    use super::*;

    proptest! {
        #[test]
        fn updated_declared_catalog_equals_new_one(
            steps in vec((vec(change(), 1..8), proptest::option::weighted(0.3, any_declarations())), 1..8),
            first in any_declarations(),
        ) {
            let mut tree = Tree::default();
            let mut revision = Revision::first(info(ClusterStatus::Live), Timestamp(0)).apply(Input::Declarations(first), Timestamp(0));
            for (batch, declarations) in steps {
                apply(&mut tree, &batch);
                revision = revision.next(tree.clone(), info(ClusterStatus::Live), Timestamp(1));
                prop_assert_eq!(&revision.catalog, &Catalog::of(&tree, revision.declarations().clone()));
                if let Some(declarations) = declarations {
                    revision = revision.apply(Input::Declarations(declarations), Timestamp(2));
                    prop_assert_eq!(&revision.catalog, &Catalog::of(&tree, revision.declarations().clone()));
                }
            }
        }

        #[test]
        fn declared_locks_and_queues_have_consistent_views(
            changes in vec(change(), 0..40),
            declarations in any_declarations(),
        ) {
            let tree = tree_of(&changes);
            let revision = declared_revision(tree, declarations);
            assert_counts_match_members(&revision);
            for declaration in revision.declarations().iter() {
                let trial = views::trial(&revision, DeclaredRecipe::new(declaration.clone()).unwrap(), String::new()).unwrap();
                prop_assert!(trial.recognised <= trial.paths);
            }
            views::deadlocks(&revision);
        }
    }
}
