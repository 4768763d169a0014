//! Plans to replace ACLs.

use zooscope_model::{Revision, acl_tree};
use zooscope_protocol::action::{Batch, SetAcl};
use zooscope_protocol::fact::Fact as _;
use zooscope_protocol::{AclEntry, Action, Plan, RefusalCode, Step};

use crate::support::{at, first_lock, target, try_plan};
use crate::test_tree::TestTree;

const HASH: &str = "xQJmxLMiHGwaqBvst5y6rkB6HQs=";

fn entry(scheme: &str, id: &str, permissions: u32) -> AclEntry {
    AclEntry {
        scheme: scheme.to_owned(),
        id: id.to_owned(),
        permissions,
    }
}

/// Returns an entry for `world:anyone`. The permissions are ZooKeeper's bits: 1 is read, 15 is
/// everything except administer, and 31 is everything.
fn anyone(permissions: u32) -> AclEntry {
    entry("world", "anyone", permissions)
}

fn request(revision: &Revision, path: &str, acl: &[AclEntry]) -> SetAcl {
    SetAcl {
        target: target(revision, path),
        acl_version: 3,
        acl: acl.to_vec(),
    }
}

fn set_acl(revision: &Revision, path: &str, acl: &[AclEntry]) -> Result<Plan, RefusalCode> {
    try_plan(revision, &Action::SetAcl(request(revision, path, acl)))
}

fn app() -> Revision {
    let mut tree = TestTree::default();
    tree.create("/app/config", 0, b"x");
    tree.kazoo("/app/lock", &[1]);
    tree.dir("/zookeeper/quota");
    tree.dir("/zooscope/ops");
    tree.revision()
}

#[test]
fn set_acl_describes_entries_without_hashes() {
    let revision = app();
    let acl = [anyone(31), entry("ip", "10.0.0.0/8", 1)];
    let plan = set_acl(&revision, "/app/config", &acl).unwrap();
    assert_eq!(
        plan.work.steps,
        [Step::SetAcl {
            path: at("/app/config"),
            acl_version: 3,
            acl: acl.to_vec()
        }]
    );
    assert!(plan.warnings.is_empty());

    let acl = [anyone(1), entry("digest", &format!("ana:{HASH}"), 31)];
    let mut plan = set_acl(&revision, "/app/config", &acl).unwrap();
    assert_eq!(
        plan.effects[0].to_string(),
        "The new ACL: `world:anyone` may read; `digest:ana` may read, write, create, delete, administer."
    );
    plan.work.remove_password_hashes();
    assert!(!serde_json::to_string(&plan).unwrap().contains(HASH));
}

#[test]
fn set_acl_refuses_lockout_and_invalid_entries() {
    let revision = app();
    for acl in [vec![], vec![anyone(15)]] {
        assert_eq!(
            set_acl(&revision, "/app/config", &acl),
            Err(RefusalCode::NotAllowed)
        );
    }

    for invalid in [
        anyone(0),
        anyone(32),
        entry("world", "ana", 31),
        entry("digest", "ana:secret", 31),
        entry("digest", &format!(":{HASH}"), 31),
        entry("ip", "10.0.0.0/33", 31),
        entry("ip", "host", 31),
        entry("auth", "", 31),
        entry("password", "ana:secret", 31),
        entry("", "ana", 31),
        entry("sasl", "", 31),
        entry("x 509", "ana", 31),
    ] {
        let acl = [entry("ip", "::1", 31), invalid];
        assert_eq!(
            set_acl(&revision, "/app/config", &acl),
            Err(RefusalCode::BadRequest),
            "{:?}",
            acl[1]
        );
    }

    assert_eq!(
        set_acl(&revision, "/app/config", &[anyone(31), anyone(1)]),
        Err(RefusalCode::BadRequest)
    );

    // ZooKeeper shows `x` instead of the password hash to a client that may not administer the
    // znode.
    let redacted = entry("digest", "ana:x", 31);
    assert_eq!(
        set_acl(&revision, "/app/config", &[anyone(31), redacted]),
        Err(RefusalCode::NoAuth)
    );

    let holder = first_lock(&revision).holders[0].path.to_string();
    for path in ["/", "/zookeeper/quota", "/zooscope/ops", &holder] {
        assert_eq!(
            set_acl(&revision, path, &[anyone(31)]),
            Err(RefusalCode::NotAllowed),
            "{path}"
        );
    }
}

#[test]
fn acl_is_set_for_locks_in_use() {
    let revision = app();
    // This plans the ACL for a whole subtree, and returns the number of its znodes and the codes of
    // the warnings.
    let codes = |path: &str, acl: &[AclEntry]| -> Result<(usize, Vec<String>), RefusalCode> {
        let tree =
            acl_tree(&revision, &request(&revision, path, acl)).map_err(|refusal| refusal.code)?;
        let codes: Vec<String> = tree
            .warnings
            .into_iter()
            .map(|warning| warning.code().to_string())
            .collect();
        Ok((tree.znodes.len(), codes))
    };

    assert_eq!(
        codes("/app", &[anyone(31)]),
        Ok((4, vec!["contains_recipes".to_owned()]))
    );
    assert_eq!(
        codes("/app", &[anyone(15)]),
        Err(RefusalCode::NotAllowed),
        "nobody could administer"
    );
    assert_eq!(
        codes("/zookeeper", &[anyone(31)]),
        Err(RefusalCode::NotAllowed)
    );

    let long: Vec<_> = (0..100)
        .map(|number| entry("ip", &format!("10.0.0.{number}"), 31))
        .collect();
    assert_eq!(codes("/app", &long), Err(RefusalCode::BadRequest));

    let holder = first_lock(&revision).holders[0].path.to_string();
    let actions = [holder.as_str(), "/app"]
        .map(|path| Action::SetAcl(request(&revision, path, &[anyone(31)])));
    let part = Action::Batch(Batch {
        actions: actions.to_vec(),
    });
    assert_eq!(
        try_plan(&revision, &part),
        Err(RefusalCode::BadRequest),
        "this would be one transaction"
    );
}

#[test]
fn acl_of_too_large_subtree_is_refused() {
    let mut tree = TestTree::default();
    for number in 0..SetAcl::MAX_ZNODES - 1 {
        tree.dir(&format!("/many/{number}"));
    }

    let revision = tree.revision();
    let action = request(&revision, "/many", &[anyone(31)]);
    assert_eq!(
        acl_tree(&revision, &action).unwrap().znodes.len(),
        SetAcl::MAX_ZNODES
    );

    tree.dir("/many/more");
    let refusal = acl_tree(&tree.after(&revision), &action).unwrap_err();
    assert_eq!(refusal.code, RefusalCode::DataTooLarge);
}
