//! Plans to delete a znode that the console may not read.

use zooscope_model::{Record, Revision, plan, plan_unreadable_deletion};
use zooscope_protocol::action::Batch;
use zooscope_protocol::{Action, Plan, Refusal, RefusalCode, Step};

use crate::support::{at, codes, target};
use crate::test_tree::TestTree;

/// Whether ZooKeeper returns the Stat of a znode whose data the console may not read.
#[derive(Clone, Copy)]
enum Server {
    ShowsStat,
    WithholdsStat,
}

fn app() -> TestTree {
    let mut tree = TestTree::default();
    tree.create("/app/config/db", 0, b"host");
    tree.kazoo("/app/lock", &[1, 2]);
    tree.create("/app/queue/entry-100-0000000000", 0, b"item");
    tree.dir("/zookeeper/quota");
    tree
}

/// Returns a revision of the tree in which the console may not read the znode at `path`.
fn lock_out(mut tree: TestTree, path: &str, server: Server) -> Revision {
    let path = at(path);
    let mut record = Record::private(&path, None, tree.now());
    if let Server::ShowsStat = server {
        record.stat = tree.tree.get(&path).unwrap().stat();
    }

    tree.tree.put(&path, record);
    tree.revision()
}

fn delete(revision: &Revision, path: &str) -> Result<Plan, Refusal> {
    plan_unreadable_deletion(revision, "demo", &target(revision, path))
}

/// Asserts that the plan is refused with `code`, and that the refusal points to `zkCli` as the way
/// out.
#[track_caller]
fn assert_names_fix(planned: Result<Plan, Refusal>, code: RefusalCode) {
    let refusal = planned.unwrap_err();
    assert_eq!(refusal.code, code, "{refusal}");
    assert!(refusal.to_string().contains("zkCli"), "{refusal}");
}

#[test]
fn known_stat_guards_the_deletion() {
    let revision = lock_out(app(), "/app/config/db", Server::ShowsStat);
    let plan = delete(&revision, "/app/config/db").unwrap();

    assert!(matches!(
        plan.work.steps[..],
        [Step::Delete { version: 0, .. }]
    ));
    assert!(codes(&plan.work.guards).contains(&"same_czxid"));
    assert_eq!(codes(&plan.warnings), ["no_undo"]);
    assert_eq!(plan.confirm.expected, "db");
}

#[test]
fn withheld_stat_is_replaced_by_the_parent_and_a_warning() {
    let revision = lock_out(app(), "/app/config/db", Server::WithholdsStat);
    let plan = delete(&revision, "/app/config/db").unwrap();

    assert!(matches!(
        plan.work.steps[..],
        [Step::Delete { version: -1, .. }]
    ));
    assert_eq!(
        codes(&plan.work.guards),
        ["no_sibling_deleted", "still_unreadable", "no_children"]
    );
    assert_eq!(codes(&plan.warnings), ["no_undo", "stat_withheld"]);
}

#[test]
fn znode_that_the_operator_did_not_see_is_refused() {
    let seen = target(&app().revision(), "/app/config/db");
    let mut recreated = app();
    recreated.delete("/app/config/db");
    recreated.dir("/app/config/db");

    for server in [Server::ShowsStat, Server::WithholdsStat] {
        let revision = lock_out(recreated.clone(), "/app/config/db", server);
        let refusal = plan_unreadable_deletion(&revision, "demo", &seen).unwrap_err();
        assert_eq!(refusal.code, RefusalCode::Changed);
    }
}

#[test]
fn parents_members_and_protected_znodes_name_the_fix() {
    let mut tree = app();
    tree.ephemeral("/brokers/ids/1", 3);
    tree.dir("/brokers/topics/orders");
    let waiter = tree.nth_child("/app/lock", 1);

    for server in [Server::ShowsStat, Server::WithholdsStat] {
        for (path, code) in [
            ("/app/config", RefusalCode::NotEmpty),
            (waiter.as_str(), RefusalCode::NotAllowed),
            ("/app/queue/entry-100-0000000000", RefusalCode::NotAllowed),
            ("/brokers/topics/orders", RefusalCode::NotAllowed),
        ] {
            let revision = lock_out(tree.clone(), path, server);
            assert_names_fix(delete(&revision, path), code);
        }

        let revision = lock_out(tree.clone(), "/zookeeper/quota", server);
        let reserved = delete(&revision, "/zookeeper/quota").unwrap_err();
        assert_eq!(reserved.code, RefusalCode::NotAllowed);
    }
}

#[test]
fn batches_jobs_and_subtrees_never_delete_it() {
    let revision = lock_out(app(), "/app/config/db", Server::WithholdsStat);
    let single = Action::Delete(target(&revision, "/app/config/db"));
    let actions = vec![single.clone()];

    for action in [
        single,
        Action::Batch(Batch { actions }),
        Action::DeleteTree(target(&revision, "/app/config")),
    ] {
        assert_names_fix(plan(&revision, "demo", &action), RefusalCode::NoAuth);
    }
}
