//! Plans for locks of recorded trees: their steps, effects and refusals.

use zooscope_model::{Revision, Tree, plan};
use zooscope_protocol::action::EffectCode;
use zooscope_protocol::{Action, Confidence, Member, Plan, RefusalCode, Step, Target, Zxid};

use crate::fixture::fixture;
use crate::support::{at, codes, first_lock, lock_at, try_plan, with_tree};
use crate::test_tree::{TestTree, guid};

fn release(revision: &Revision, member: &Member) -> Result<Plan, RefusalCode> {
    try_plan(revision, &Action::Release(Target::from(member)))
}

#[test]
fn kazoo_release_pins_the_directory() {
    let revision = fixture("kazoo-2.11-lock");
    let lock = first_lock(&revision);
    let holder = &lock.holders[0];
    let plan = release(&revision, holder).unwrap();
    let parent = revision.tree.get(&lock.path).unwrap().stat().czxid;
    assert_eq!(
        plan.work.steps,
        [
            Step::Pin {
                path: lock.path.clone(),
                czxid: parent
            },
            Step::Delete {
                path: holder.path.clone(),
                version: 0
            }
        ]
    );
    assert_eq!(plan.confirm.expected, lock.path.name());
    assert_eq!(
        codes(&plan.warnings),
        [
            "old_holder_not_notified",
            "no_undo",
            "holder_unchecked",
            "unknown_application"
        ]
    );
    assert_eq!(
        codes(&plan.effects),
        [
            "next_holder",
            "still_waiting",
            "late_release",
            "session_stays_open"
        ]
    );
    assert!(
        plan.effects[0]
            .to_string()
            .contains(&lock.waiters[0].session.unwrap().to_string())
    );
    assert_eq!(plan.digest.len(), 64);
}

#[test]
fn uuid_names_need_no_pin() {
    for file in [
        "curator-5.7-mutex",
        "curator-5.7-rwlock",
        "curator-5.7-leader-latch",
        "curator-5.7-semaphore",
        "go-zookeeper-lock",
        "rust-zookeeper-client-curator-lock",
    ] {
        let revision = fixture(file);
        let holder = &first_lock(&revision).holders[0];
        let plan = release(&revision, holder).unwrap();
        assert_eq!(
            plan.work.steps,
            [Step::Delete {
                path: holder.path.clone(),
                version: holder.version
            }],
            "{file}"
        );
    }
}

#[test]
fn kazoo_lease_release_touches_first() {
    let revision = fixture("kazoo-2.11-semaphore");
    let holder = &first_lock(&revision).holders[0];
    let plan = release(&revision, holder).unwrap();
    assert!(matches!(
        plan.work.steps.as_slice(),
        [Step::Touch { .. }, Step::Delete { .. }]
    ));
}

#[test]
fn reader_release_shows_writer_still_waiting() {
    let revision = fixture("kazoo-2.11-rwlock");
    let plan = release(&revision, &first_lock(&revision).holders[0]).unwrap();
    assert_eq!(
        codes(&plan.effects),
        [
            "next_still_waits",
            "still_waiting",
            "late_release",
            "session_stays_open"
        ]
    );
}

#[test]
fn next_reader_joins_remaining_readers() {
    // In a Curator downgrade, the writer already has its read lock, and another session waits to
    // read.
    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/l/_c_{}-__WRIT__0000000001", guid(1)), 1);
    zk.ephemeral(&format!("/l/_c_{}-__READ__0000000002", guid(2)), 1);
    zk.ephemeral(&format!("/l/_c_{}-__READ__0000000003", guid(3)), 2);

    let revision = zk.revision();
    let lock = lock_at(&revision, "/l");
    let writer = lock
        .holders
        .iter()
        .find(|holder| holder.name.contains("__WRIT__"))
        .unwrap();
    let plan = plan(&revision, "demo", &Action::Release(Target::from(writer))).unwrap();
    assert_eq!(
        plan.effects[0].code(),
        EffectCode::NextHolder,
        "{:?}",
        plan.effects
    );
}

#[test]
fn waiters_pending_leases_and_inner_locks_are_refused() {
    for (file, code) in [
        ("kazoo-2.11-lock", RefusalCode::NotHolder),
        ("curator-5.7-mutex", RefusalCode::NotHolder),
        ("curator-5.7-leader-latch", RefusalCode::NotHolder),
        ("curator-5.7-rwlock", RefusalCode::NotHolder),
        ("curator-5.7-semaphore", RefusalCode::NotHolder),
        ("kazoo-2.11-semaphore", RefusalCode::NotAllowed),
    ] {
        let revision = fixture(file);
        assert_eq!(
            release(&revision, &first_lock(&revision).waiters[0]),
            Err(code),
            "{file}"
        );
    }

    let revision = fixture("curator-5.7-semaphore");
    let inner = first_lock(&revision).waiters.pop().unwrap();
    assert!(inner.path.as_str().contains("/locks/"));
    assert_eq!(release(&revision, &inner), Err(RefusalCode::NotAllowed));
}

#[test]
fn changed_znode_is_refused() {
    let revision = fixture("curator-5.7-mutex");
    let holder = first_lock(&revision).holders.remove(0);
    let changes: [fn(&mut Member); 4] = [
        |member| member.czxid = Zxid(1),
        |member| member.version = 1,
        |member| member.session = None,
        |member| member.path = at("/nowhere"),
    ];

    for change in changes {
        let mut other = holder.clone();
        change(&mut other);
        assert_eq!(release(&revision, &other), Err(RefusalCode::Changed));
    }

    let mut directory = holder.clone();
    directory.path = first_lock(&revision).path;
    let stat = revision.tree.get(&directory.path).unwrap().stat();
    directory.czxid = stat.czxid;
    directory.version = stat.version;
    directory.session = None;
    assert_eq!(release(&revision, &directory), Err(RefusalCode::NotAllowed));
}

#[test]
fn digest_ignores_effects_and_warnings() {
    let revision = fixture("curator-5.7-mutex");
    let lock = first_lock(&revision);
    let before = release(&revision, &lock.holders[0]).unwrap();
    let mut tree: Tree = revision.tree.clone();
    assert!(tree.remove(&lock.waiters[1].path));

    let revision = with_tree(&revision, tree);
    let after = plan(&revision, "demo", &before.work.action).unwrap();
    assert_ne!(before.effects, after.effects);
    assert_eq!(before.digest, after.digest);

    assert_ne!(
        before.digest,
        plan(&revision, "other", &before.work.action)
            .unwrap()
            .digest
    );
}

#[test]
fn guessed_lock_allows_only_the_release_of_its_holder() {
    let revision = fixture("rust-zookeeper-client-shared");
    let lock = first_lock(&revision);
    assert_eq!(lock.confidence, Confidence::Likely);

    let plan = release(&revision, &lock.holders[0]).unwrap();
    assert_eq!(
        codes(&plan.warnings)[..4],
        [
            "old_holder_reaction_unknown",
            "uncertain_lock",
            "may_delete_successor",
            "no_undo"
        ]
    );
    assert!(matches!(plan.work.steps[0], Step::Pin { .. }));

    assert!(release(&revision, &lock.waiters[0]).is_err());
    assert!(try_plan(&revision, &Action::Revoke((&lock.holders[0]).into())).is_err());
}
