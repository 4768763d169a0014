//! Plans to create, change, delete and restore any znode.

use std::sync::Arc;

use zooscope_model::{Input, Revision, TreeLimit, deletable_tree, new_children};
use zooscope_protocol::action::{Create, CreateMode, EffectCode, SetData, Warning};
use zooscope_protocol::fact::{Fact, Statement};
use zooscope_protocol::{Action, Bytes, Plan, RefusalCode, Step, Target};

use crate::support::{assert_contains, at, target, try_plan, watches};
use crate::test_tree::TestTree;

fn set_data(revision: &Revision, path: &str, data: &[u8]) -> Result<Plan, RefusalCode> {
    let target = target(revision, path);
    try_plan(
        revision,
        &Action::SetData(SetData {
            target,
            data: Bytes(data.to_vec()),
        }),
    )
}

fn create(revision: &Revision, path: &str, mode: CreateMode) -> Result<Plan, RefusalCode> {
    try_plan(
        revision,
        &Action::Create(Create {
            path: at(path),
            data: Bytes(b"new".to_vec()),
            mode,
        }),
    )
}

fn delete(revision: &Revision, path: &str) -> Result<Plan, RefusalCode> {
    try_plan(revision, &Action::Delete(target(revision, path)))
}

fn delete_tree(revision: &Revision, path: &str) -> Result<Plan, RefusalCode> {
    try_plan(revision, &Action::DeleteTree(target(revision, path)))
}

fn has<F: Fact<Code: Into<&'static str>>>(statements: &[Statement<F>], code: &str) -> bool {
    crate::support::codes(statements).contains(&code)
}

/// An application with a lock that is held, one that is idle, and a queue.
fn app() -> TestTree {
    let mut tree = TestTree::default();
    tree.create("/app/config", 0, br#"{"size": 1}"#);
    tree.create("/app/config/db", 0, b"host");
    tree.ephemeral("/app/live/worker", 7);
    tree.kazoo("/app/lock", &[1, 2]);
    tree.create("/app/queue/entry-100-0000000000", 0, b"item");
    tree.dir("/zookeeper/quota");
    tree.dir("/zooscope/ops");
    tree
}

#[test]
fn set_data_checks_version_and_content() {
    let revision = app().revision();
    let plan = set_data(&revision, "/app/config", b"{\"size\": 2}").unwrap();
    let [
        Step::SetData {
            path,
            version: 0,
            size: 11,
            ..
        },
    ] = &*plan.work.steps
    else {
        panic!("{:?}", plan.work.steps)
    };

    assert_eq!(path, &at("/app/config"));
    assert!(plan.warnings.is_empty());
    assert!(has(
        &set_data(&revision, "/app/config", b"{\"size\": ")
            .unwrap()
            .warnings,
        "invalid_json"
    ));
    assert!(
        set_data(&revision, "/app/config/db", b"other")
            .unwrap()
            .warnings
            .is_empty(),
        "it was not JSON"
    );

    let nested = "[".repeat(1_000_000);
    assert!(has(
        &set_data(&revision, "/app/config", nested.as_bytes())
            .unwrap()
            .warnings,
        "invalid_json"
    ));
    assert_eq!(
        set_data(&revision, "/app/config", br#"{"size": 1}"#),
        Err(RefusalCode::SameData)
    );

    let large = vec![0; SetData::MAX_DATA + 1];
    assert_eq!(
        set_data(&revision, "/app/config", &large),
        Err(RefusalCode::DataTooLarge)
    );

    let target = Target {
        version: 1,
        ..target(&revision, "/app/config")
    };
    let stale = Action::SetData(SetData {
        target,
        data: Bytes::default(),
    });
    assert_eq!(try_plan(&revision, &stale), Err(RefusalCode::Changed));

    let report = watches(
        &revision,
        "/app/config",
        1,
        &[("/app/config", &[4, 5]), ("/app/config/db", &[6])],
    );
    let watched = revision.apply(Input::Sessions(Arc::new(report)), revision.at);
    let plan = set_data(&watched, "/app/config", b"").unwrap();
    let watchers = plan
        .effects
        .iter()
        .find(|effect| effect.code() == EffectCode::WatchersNotified)
        .unwrap();

    assert!(
        watchers.to_string().starts_with("At least 2 clients"),
        "{}",
        watchers
    );

    // Deleting the subtree gets a warning only if clients are known to watch it.
    let risks = |revision: &Revision| {
        let top = crate::support::target(revision, "/app/config");
        let tree = deletable_tree(revision, &top, TreeLimit::JOB).unwrap();
        tree.warnings.contains(&Warning::WatchersMayNotRecover)
    };
    assert_eq!([&revision, &watched].map(risks), [false, true]);
}

#[test]
fn members_and_application_znodes_refuse_changes() {
    let revision = app().revision();
    let contender = app().nth_child("/app/lock", 0);
    for path in [
        &contender,
        "/app/queue/entry-100-0000000000",
        "/",
        "/zookeeper/quota",
        "/zooscope/ops",
    ] {
        assert_eq!(
            set_data(&revision, path, b"x"),
            Err(RefusalCode::NotAllowed),
            "{path}"
        );

        assert_eq!(
            delete_tree(&revision, path),
            Err(RefusalCode::NotAllowed),
            "{path}"
        );
    }

    assert_eq!(delete(&revision, &contender), Err(RefusalCode::NotAllowed));
    assert!(
        delete(&revision, "/app/queue/entry-100-0000000000").is_ok(),
        "items have this action, too"
    );

    assert_eq!(
        create(&revision, "/app/\u{1f512}/x", CreateMode::Persistent),
        Err(RefusalCode::BadPath)
    );

    for path in [
        "/zookeeper/x",
        "/zooscope/ops/x",
        "/app/lock/x",
        "/app/queue/x",
    ] {
        assert_eq!(
            create(&revision, path, CreateMode::Persistent),
            Err(RefusalCode::NotAllowed),
            "{path}"
        );
    }

    assert!(has(
        &set_data(&revision, "/app/lock", b"x").unwrap().warnings,
        "used_by_clients"
    ));

    let mut kafka = TestTree::default();
    kafka.ephemeral("/brokers/ids/1", 3);
    let revision = kafka.revision();
    for plan in [
        set_data(&revision, "/brokers/ids/1", b"x"),
        delete(&revision, "/brokers/ids/1"),
        delete_tree(&revision, "/brokers"),
        create(&revision, "/brokers/ids/2", CreateMode::Persistent),
    ] {
        assert!(has(&plan.unwrap().warnings, "protection"));
    }
}

#[test]
fn delete_inside_a_lock_cannot_be_undone() {
    for (path, is_in_lock) in [("/app/config/note", false), ("/app/lock/note", true)] {
        let mut tree = app();
        tree.create(path, 0, b"x");
        let plan = delete(&tree.revision(), path).unwrap();

        assert_eq!(has(&plan.warnings, "no_undo"), is_in_lock, "{path}");
        assert!(
            !has(&plan.effects, "can_be_restored"),
            "only the server can check that"
        );
    }
}

#[test]
fn saved_znodes_cannot_join_a_lock_in_use() {
    let revision = app().revision();
    let check = |directory| {
        let checked = new_children(&revision, &at(directory)).check("note");
        checked.map_err(|refusal| refusal.code)
    };

    assert_eq!(check("/app/config"), Ok(None));
    assert_eq!(check("/app/lock"), Err(RefusalCode::NotAllowed));
}

#[test]
fn create_adds_missing_parents() {
    let revision = app().revision();
    let plan = create(&revision, "/app/a/b", CreateMode::Persistent).unwrap();
    let acl_of = at("/app");
    assert_eq!(
        plan.work.steps,
        [
            Step::CreateDirectory {
                path: at("/app/a"),
                acl_of: acl_of.clone()
            },
            Step::Create {
                prefix: at("/app/a/b"),
                data: Bytes(b"new".to_vec()),
                acl_of,
                mode: CreateMode::Persistent
            },
        ]
    );
    assert_eq!(
        create(&revision, "/app/config/x", CreateMode::Container)
            .unwrap()
            .work
            .steps
            .len(),
        1
    );
    assert_eq!(
        create(&revision, "/app/config", CreateMode::Persistent),
        Err(RefusalCode::Exists)
    );
    assert!(
        create(&revision, "/app/config", CreateMode::Sequential).is_ok(),
        "it gets a number"
    );
    assert_eq!(
        create(&revision, "/app/live/worker/x", CreateMode::Persistent),
        Err(RefusalCode::NotAllowed)
    );
    assert!(has(
        &create(&revision, "/app/x", CreateMode::Ttl(1))
            .unwrap()
            .warnings,
        "ttl_needs_extended_types"
    ));

    for ttl in [0, CreateMode::MAX_TTL_MS + 1] {
        assert_eq!(
            create(&revision, "/app/x", CreateMode::Ttl(ttl)),
            Err(RefusalCode::BadRequest)
        );
    }
}

#[test]
fn subtree_is_deleted_deepest_first() {
    let mut tree = app();
    let revision = tree.revision();
    assert_eq!(delete(&revision, "/app/config"), Err(RefusalCode::NotEmpty));
    assert_eq!(
        delete(&revision, "/app/config/db")
            .unwrap()
            .confirm
            .expected,
        "db"
    );

    let plan = delete_tree(&revision, "/app/config").unwrap();
    let deleted: Vec<_> = plan.work.steps.iter().filter_map(Step::deletes).collect();
    assert_eq!(deleted, [&at("/app/config/db"), &at("/app/config")]);
    assert_eq!(
        (
            plan.work.identities[0].path.as_str(),
            &*plan.confirm.expected
        ),
        ("/app/config", "config")
    );

    let ephemerals = delete_tree(&revision, "/app/live")
        .unwrap()
        .warnings
        .remove(0);
    assert_contains(&ephemerals.to_string(), "0x0000000000000007");

    tree.dir("/app/config/new");
    let changed = tree.after(&revision);
    assert_ne!(
        delete_tree(&changed, "/app/config").unwrap().digest,
        plan.digest
    );
}

#[test]
fn subtree_with_lock_in_use_is_refused() {
    let mut tree = app();
    let revision = tree.revision();
    assert_eq!(
        delete_tree(&revision, "/app"),
        Err(RefusalCode::NotAllowed),
        "the lock is held"
    );

    for name in revision
        .tree
        .get(&at("/app/lock"))
        .unwrap()
        .children()
        .map(|(name, _)| name)
    {
        tree.delete(&format!("/app/lock/{name}"));
    }

    let idle = tree.after(&revision);
    assert!(has(
        &delete_tree(&idle, "/app").unwrap().warnings,
        "contains_recipes"
    ));

    tree.dir("/app/jobs/entries/entry-100-0000000000");
    tree.ephemeral("/app/jobs/taken/entry-100-0000000000", 9);
    assert_eq!(
        delete_tree(&tree.after(&idle), "/app"),
        Err(RefusalCode::NotAllowed),
        "an item is processed"
    );
}

#[test]
fn large_subtree_needs_a_job() {
    let mut tree = TestTree::default();
    for number in 0..TreeLimit::TRANSACTION.znodes - 1 {
        tree.dir(&format!("/many/{number}"));
    }

    let revision = tree.revision();
    assert_eq!(
        delete_tree(&revision, "/many").unwrap().work.steps.len(),
        1_000
    );
    tree.dir("/many/more");

    let larger = tree.after(&revision);
    assert_eq!(
        delete_tree(&larger, "/many"),
        Err(RefusalCode::DataTooLarge)
    );
    let deletable = deletable_tree(&larger, &target(&larger, "/many"), TreeLimit::JOB).unwrap();
    assert_eq!(deletable.znodes.len(), 1_001);
}
