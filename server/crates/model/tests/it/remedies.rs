//! Remedies for the holders of locks, fixes for blocked locks, and evicting sessions.

use std::collections::BTreeSet;

use zooscope_model::{Revision, plan, views};
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::action::{EffectCode, SessionTarget};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{
    Action, ClientInfo, Confidence, FindingCode, MemberState, Plan, Refusal, RefusalCode,
    SessionId, Step, Timestamp, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::support::{
    after_seconds, assert_contains, at, client_report, codes, finding_list, first_lock, incomplete,
    target, watches, with_report, with_same_reports,
};
use crate::test_tree::{TestTree, guid, hex};

pub(crate) fn remedy(revision: &Revision, lock: &ZnodePath, kind: RemedyKind) -> Remedy {
    let remedies = views::remedies(revision, lock).0.swap_remove(0).remedies;
    let kinds: Vec<RemedyKind> = remedies.iter().map(|remedy| remedy.kind).collect();
    assert_eq!(
        kinds,
        [RemedyKind::Revoke, RemedyKind::Stop, RemedyKind::Release],
        "the gentlest first"
    );

    remedies
        .into_iter()
        .find(|remedy| remedy.kind == kind)
        .unwrap()
}

pub(crate) fn release(revision: &Revision, path: &str) -> Result<Plan, Refusal> {
    plan(revision, "c", &Action::Release(target(revision, path)))
}

fn fix(revision: &Revision, path: &str) -> Result<Plan, Refusal> {
    plan(revision, "c", &Action::Fix(target(revision, path)))
}

pub(crate) fn evict(revision: &Revision, session: i64) -> Result<Plan, Refusal> {
    plan(
        revision,
        "c",
        &Action::Evict(SessionTarget {
            session: SessionId(session),
        }),
    )
}

#[test]
fn only_listening_holders_are_asked_to_release() {
    let revision = fixture("curator-5.7-mutex-revocable");
    let lock = first_lock(&revision);
    let path = &lock.path;
    let holder = &lock.holders[0];
    let own = holder.session.unwrap().0;

    // No server reported its watches.
    let revoke = remedy(&revision, path, RemedyKind::Revoke);
    assert!(
        revoke.offered
            && revoke
                .why
                .to_string()
                .contains("do not report their watches"),
        "{revoke:?}"
    );

    let watched_by = |sessions: &[i64]| {
        with_report(
            &revision,
            watches(
                &revision,
                path.as_str(),
                5,
                &[(holder.path.as_str(), sessions)],
            ),
        )
    };

    let listening = watched_by(&[own, 7]);
    let revoke = remedy(&listening, path, RemedyKind::Revoke);
    assert!(
        revoke.offered && !revoke.why.to_string().contains("cannot tell"),
        "{revoke:?}"
    );

    let planned = plan(&listening, "c", &Action::Revoke(revoke.target.unwrap())).unwrap();
    assert_eq!(
        planned.work.steps,
        [Step::RequestRelease {
            path: holder.path.clone(),
            version: 0
        }]
    );
    assert_eq!(codes(&planned.warnings), [""; 0]);
    assert_eq!(
        codes(&planned.effects),
        ["holder_notified", "waits_for_release"]
    );
    assert_eq!(planned.confirm.expected, path.name());
    assert_eq!(
        planned.work.deleted_znodes().count(),
        0,
        "a request deletes nothing"
    );

    let refused = remedy(&watched_by(&[7]), path, RemedyKind::Revoke);
    assert_eq!(
        (refused.offered, refused.code, refused.target),
        (false, Some(RefusalCode::NotAllowed), None)
    );
    assert_contains(&refused.why.to_string(), "does not watch its own znode");

    // The holder may have a listener, unless all servers have reported their watches since it
    // acquired the lock.
    let partial = incomplete(watches(&revision, path.as_str(), 5, &[]));
    assert!(remedy(&with_report(&revision, partial), path, RemedyKind::Revoke).offered);

    let early = watches(&revision, path.as_str(), -100_000, &[]);
    assert!(remedy(&with_report(&revision, early), path, RemedyKind::Revoke).offered);

    let waiter = plan(
        &listening,
        "c",
        &Action::Revoke(target(&listening, lock.waiters[0].path.as_str())),
    );
    let refusal = waiter.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NotHolder);
    assert!(
        refusal.to_string().contains("not again when it holds"),
        "{refusal}"
    );
}

#[test]
fn revoke_is_repeated_but_never_overwrites_data() {
    let mut zk = TestTree::default();
    let name = |number: u32| format!("/l/_c_{}-lock-{number:010}", guid(number));
    zk.create(&name(0), 1, b"__REVOKE__");

    let now = zk.revision();
    let planned = plan(&now, "c", &Action::Revoke(target(&now, &name(0)))).unwrap();
    assert_eq!(
        codes(&planned.warnings),
        ["listener_unknown", "release_already_requested"]
    );

    let mut zk = TestTree::default();
    zk.create(&name(0), 1, b"10.0.0.7");
    let now = zk.revision();
    let refused = plan(&now, "c", &Action::Revoke(target(&now, &name(0)))).unwrap_err();
    assert_contains(&refused.to_string(), "does not support release requests");
}

#[test]
fn only_curator_mutexes_can_be_revoked() {
    for file in [
        "curator-5.7-leader-latch",
        "curator-5.7-leader-selector",
        "curator-5.7-semaphore",
        "curator-5.7-semaphore-mutex",
        "kazoo-2.11-lock",
        "kazoo-2.11-rwlock",
        "kazoo-2.11-semaphore",
        "kazoo-2.11-nonblocking-lease",
        "go-zookeeper-lock",
        "zk-recipes-write-lock",
        "rust-zookeeper-client-curator-latch",
    ] {
        let revision = fixture(file);
        let lock = first_lock(&revision);
        let revoke = remedy(&revision, &lock.path, RemedyKind::Revoke);
        assert_eq!(
            (revoke.offered, revoke.code),
            (false, Some(RefusalCode::NotAllowed)),
            "{file}"
        );
    }

    let latch = first_lock(&fixture("curator-5.7-leader-latch")).path;
    let why = remedy(
        &fixture("curator-5.7-leader-latch"),
        &latch,
        RemedyKind::Revoke,
    )
    .why
    .to_string();
    assert!(why.contains("would then never lead"), "{why}");
}

#[test]
fn stop_remedy_shows_client_and_ephemerals() {
    let mut zk = TestTree::default();
    zk.curator("/l", &[1, 2]);
    zk.ephemeral("/elsewhere/a", 1);

    let now = zk.revision();
    let stop = remedy(&now, &at("/l"), RemedyKind::Stop);
    assert!(
        stop.offered && stop.why.to_string().contains("No server reports"),
        "{}",
        stop.why
    );
    assert_eq!((stop.ephemerals, stop.client.clone()), (2, None));

    let connected = ClientInfo {
        client: Some("10.2.0.7:51234".into()),
        server: Some("zk1:2181".into()),
        timeout_ms: Some(4_000),
        expires: Some(Timestamp(now.at.0 + 3_000)),
        connected: Some(true),
        ..ClientInfo::default()
    };
    let stop = remedy(
        &with_report(&now, client_report(now.at, 1, connected.clone())),
        &at("/l"),
        RemedyKind::Stop,
    );
    assert_eq!(
        (stop.client.as_deref(), stop.server.as_deref()),
        (Some("10.2.0.7:51234"), Some("zk1:2181"))
    );
    assert_eq!(
        stop.expires, None,
        "the session of a connected client does not expire"
    );
    assert_contains(&stop.why.to_string(), "10.2.0.7:51234");
    assert_contains(&stop.why.to_string(), "4 s");

    let lost = ClientInfo {
        client: None,
        server: None,
        connected: Some(false),
        ..connected
    };
    let stop = remedy(
        &with_report(&now, client_report(now.at, 1, lost.clone())),
        &at("/l"),
        RemedyKind::Stop,
    );
    assert_eq!(stop.expires, lost.expires);
    assert_contains(&stop.why.to_string(), "Waiting may be enough");

    let revision = fixture("kazoo-2.11-lock-nonephemeral");
    let stop = remedy(&revision, &first_lock(&revision).path, RemedyKind::Stop);
    assert_eq!(
        (stop.offered, stop.code),
        (false, Some(RefusalCode::NotAllowed))
    );
}

#[test]
fn release_warnings_describe_each_library() {
    for (file, reaction, late_release) in [
        (
            "kazoo-2.11-lock",
            "(`is_acquired`)",
            "new holder keeps the lock",
        ),
        (
            "kazoo-2.11-election",
            "(`is_acquired`)",
            "leader's function of an Election keeps running",
        ),
        (
            "kazoo-2.11-rwlock",
            "(`is_acquired`)",
            "new holder keeps the lock",
        ),
        (
            "kazoo-2.11-semaphore",
            "it has its lease",
            "no other lease is affected",
        ),
        (
            "curator-5.7-mutex",
            "(`isAcquiredInThisProcess`)",
            "new holder keeps the lock",
        ),
        (
            "curator-5.7-rwlock",
            "(`isAcquiredInThisProcess`)",
            "new holder keeps the lock",
        ),
        (
            "curator-5.7-semaphore",
            "treats its lease as valid",
            "`Lease.getData` fails",
        ),
        (
            "curator-5.7-leader-latch",
            "(`hasLeadership`)",
            "new leader keeps leading",
        ),
        (
            "curator-5.7-leader-selector",
            "(`isAcquiredInThisProcess`)",
            "`takeLeadership`",
        ),
        ("go-zookeeper-lock", "as if it held", "ErrDeadlock"),
        (
            "zk-recipes-write-lock",
            "(`isOwner`)",
            "new holder keeps the lock",
        ),
        (
            "rust-zookeeper-client-curator-lock",
            "Curator still reports",
            "guarded writes",
        ),
    ] {
        let revision = fixture(file);
        let holder = &first_lock(&revision).holders[0];
        let planned = release(&revision, holder.path.as_str()).unwrap();

        // No server reported its watches.
        let expected = [
            "old_holder_not_notified",
            "no_undo",
            "holder_unchecked",
            "unknown_application",
        ];
        assert_eq!(codes(&planned.warnings), expected, "{file}");
        assert!(
            planned.warnings[0].to_string().contains(reaction),
            "{file}: {}",
            planned.warnings[0]
        );

        let effect = planned
            .effects
            .iter()
            .find(|message| message.code() == EffectCode::LateRelease)
            .unwrap();

        assert!(
            effect.to_string().contains(late_release),
            "{file}: {}",
            effect
        );
    }
}

#[test]
fn non_holders_are_refused_with_reason() {
    let refused = |file: &str, path: &str| {
        let revision = fixture(file);
        release(&revision, path)
            .map(|plan| plan.work.steps)
            .unwrap_err()
            .to_string()
    };

    let waiter = |file: &str| {
        let revision = fixture(file);
        let waiter = first_lock(&revision).waiters.pop().unwrap();
        release(&revision, waiter.path.as_str())
            .unwrap_err()
            .to_string()
    };

    for (detail, expected) in [
        (waiter("go-zookeeper-lock"), "phantom holder"),
        (waiter("zk-recipes-write-lock"), "is not called back"),
        (waiter("kazoo-2.11-lock"), "queues again at the tail"),
        (waiter("curator-5.7-mutex"), "retry policy"),
        (
            waiter("curator-5.7-leader-latch"),
            "joins again at the tail",
        ),
        (waiter("zk-recipes-election"), "does not lead"),
        (waiter("kazoo-2.11-semaphore"), "inner lock"),
        (
            refused(
                "kazoo-2.11-double-barrier-ready",
                "/r/kazoo-2.11/double-barrier/ready",
            ),
            "tells the participants",
        ),
        (
            refused(
                "curator-5.7-semaphore-wedged",
                "/r/curator-5.7/wedge/leases",
            ),
            "directory",
        ),
        (
            refused("curator-5.7-semaphore-wedged", "/r/curator-5.7/wedge/locks"),
            "directory",
        ),
        (
            refused("kazoo-2.11-lock", "/r/kazoo-2.11/lock"),
            "directory",
        ),
        (
            refused("kazoo-2.11-locking-queue", "/r/kazoo-2.11/lqueue/taken"),
            "directory",
        ),
        (
            refused("curator-5.7-group-member", "/r/curator-5.7/group/member-A"),
            "create it again",
        ),
    ] {
        assert!(detail.contains(expected), "{expected}: {detail}");
    }

    // Here a foreign child would become the holder.
    let mut zk = TestTree::default();
    zk.curator("/l", &[1, 2]);
    zk.dir("/l/0-note");

    let now = zk.revision();
    let holder = views::lock(&now, &at("/l"), 1).unwrap().holders.remove(0);
    let detail = release(&now, holder.path.as_str()).unwrap_err().to_string();
    assert!(detail.contains("`0-note` is in this lock"), "{detail}");

    assert_eq!(
        release(&now, "/l/0-note").unwrap_err().code,
        RefusalCode::NoLock
    );
}

#[test]
fn remedies_need_certainty_or_an_ephemeral_holder() {
    for file in Fixture::files() {
        let revision = fixture(&file);
        for path in views::lock_paths(&revision, "", LockSort::Path) {
            let lock = views::lock(&revision, &path, usize::MAX).unwrap();
            let (remedies, fixes) = views::remedies(&revision, &path);
            assert_eq!(fixes, [], "{file}: no lock is blocked");

            let holders = lock
                .holders
                .iter()
                .filter(|holder| holder.state != MemberState::Present);
            let holders: BTreeSet<&ZnodePath> = holders.map(|holder| &holder.path).collect();
            assert_eq!(
                remedies
                    .iter()
                    .map(|holder| &holder.path)
                    .collect::<BTreeSet<_>>(),
                holders,
                "{file}"
            );

            let is_refused = lock.confidence == Confidence::Likely || lock.protection.is_some();
            for remedy in remedies.iter().flat_map(|holder| &holder.remedies) {
                assert!(
                    remedy.why.to_string().ends_with('.') || !remedy.offered,
                    "{file}: {}",
                    remedy.why
                );
                assert_eq!(remedy.offered, remedy.code.is_none(), "{file}");

                if remedy.kind == RemedyKind::Release {
                    // A user may release a lock that is only likely at their own risk, if its
                    // holder is ephemeral and no application owns it.
                    let is_own_risk = lock.protection.is_none()
                        && lock.application.is_none()
                        && lock.holders[0].session.is_some();
                    assert_eq!(
                        remedy.offered,
                        !is_refused || is_own_risk,
                        "{file} {path}: {}",
                        remedy.why
                    );
                    assert_eq!(remedy.target.is_some(), remedy.offered);
                }

                assert!(
                    remedy.kind != RemedyKind::Revoke || !is_refused || !remedy.offered,
                    "{file}"
                );
            }
        }
    }
}

#[test]
fn evict_releases_all_locks_of_session() {
    let mut zk = TestTree::default();
    zk.kazoo("/a/one", &[1, 2]);
    zk.kazoo("/a/two", &[1]);
    zk.curator("/a/three", &[1, 3, 1]);
    zk.semaphore("/a/four", &[1, 1, 4], &[5, 6, 7]);
    zk.kazoo("/a/five", &[8, 1]);
    zk.ephemeral("/a/six/lock-0000000001", 1);
    zk.ephemeral("/a/other", 1);

    let now = zk.revision();
    let planned = evict(&now, 1).unwrap();
    assert_eq!(planned.scope, at("/a/four"));

    let locks: BTreeSet<_> = planned
        .work
        .deleted_znodes()
        .map(|znode| znode.path.parent().unwrap())
        .collect();
    assert_eq!(
        locks,
        BTreeSet::from(["/a/one", "/a/two", "/a/three", "/a/four"].map(at))
    );
    assert_eq!(
        planned.work.deleted_znodes().count(),
        5,
        "two leases, and only the first contender of `three`"
    );
    assert!(
        planned
            .work
            .identities
            .iter()
            .all(|znode| znode.session == Some(SessionId(1)))
    );

    let pins = planned
        .work
        .steps
        .iter()
        .filter(|step| matches!(step, Step::Pin { .. }))
        .count();
    let touches = planned
        .work
        .steps
        .iter()
        .filter(|step| matches!(step, Step::Touch { .. }))
        .count();
    // Each of the two kazoo locks needs a pin of its directory, and each of the two leases needs a
    // touch. Curator's names are unique, so they need neither.
    assert_eq!((pins, touches), (2, 2));

    let first_delete = planned
        .work
        .steps
        .iter()
        .position(|step| matches!(step, Step::Delete { .. }))
        .unwrap();
    assert_eq!(first_delete, 4, "the pins precede the transaction");

    // A lock that is only likely is excluded from the eviction.
    let [excluded] = planned.excluded.as_slice() else {
        panic!("{:?}", planned.excluded)
    };

    assert_eq!(
        (excluded.path.as_str(), excluded.refusal.code),
        ("/a/six/lock-0000000001", RefusalCode::NotAllowed)
    );
    assert!(codes(&planned.warnings).contains(&"locks_skipped"));

    let next = |lock: &str| {
        let here = planned
            .effects
            .iter()
            .filter(|message| message.to_string().starts_with(&format!("At `/a/{lock}`")));
        here.filter(|message| message.code() != EffectCode::LateRelease)
            .map(|message| message.code().into())
            .collect::<Vec<&str>>()
    };

    assert_eq!(next("one"), ["next_holder"]);
    assert_eq!(next("two"), ["no_waiters"]);
    assert_eq!(next("three"), ["next_holder", "still_waiting"]);
    assert_eq!(
        next("four"),
        ["next_holder", "next_holder", "still_waiting"]
    );
    assert_eq!(planned.confirm.expected, SessionId(1).last8());

    assert_eq!(evict(&now, 9).unwrap_err().code, RefusalCode::NotHolder);
    assert_eq!(
        evict(&now, 6).unwrap_err().code,
        RefusalCode::NotHolder,
        "the session only waits"
    );

    // The session has released a lock, so the plan differs.
    zk.delete(planned.work.identities[0].path.as_str());
    let after = evict(&zk.after(&now), 1).unwrap();
    assert_ne!(after.digest, planned.digest);
}

#[test]
fn wedged_semaphore_is_fixed_by_pending_lease() {
    let revision = fixture("curator-5.7-semaphore-wedged");
    let lock = first_lock(&revision).path;
    let pending = first_lock(&revision).waiters.remove(0);
    assert_eq!(pending.state, MemberState::Pending);
    assert_eq!(
        fix(&revision, pending.path.as_str()).unwrap_err().code,
        RefusalCode::NotAllowed,
        "the lease may still be granted"
    );

    let now = after_seconds(revision, 125);
    let (_, fixes) = views::remedies(&now, &lock);
    let [offered] = fixes.as_slice() else {
        panic!("{fixes:?}")
    };

    assert!(offered.offered && offered.kind == RemedyKind::Fix);
    assert_eq!(offered.target.as_ref().unwrap().path, pending.path);
    let planned = fix(&now, pending.path.as_str()).unwrap();
    assert_eq!(
        planned.work.steps,
        [Step::Delete {
            path: pending.path.clone(),
            version: 0
        }]
    );
    assert_eq!(
        codes(&planned.effects),
        ["pending_lease_acquired", "queues_again"]
    );

    // The apparent holder may also have a pending lease.
    let holder = first_lock(&now).holders.remove(0);
    let planned = release(&now, holder.path.as_str()).unwrap();
    assert!(
        codes(&planned.warnings).contains(&"fix_first"),
        "{:?}",
        planned.warnings
    );
    assert_eq!(
        fix(&now, holder.path.as_str()).unwrap_err().code,
        RefusalCode::NotAllowed
    );

    assert_eq!(
        release(&now, pending.path.as_str()).unwrap_err().code,
        RefusalCode::NotHolder
    );
}

#[test]
fn stuck_kazoo_reader_is_fixed_by_later_writer() {
    let mut zk = TestTree::default();
    let name = |kind: &str, number: u32| format!("/l/{}__{kind}__{number:010}", hex(number + 1));
    zk.ephemeral(&name("rlock", 1), 2);
    zk.ephemeral(&name("lock", 2), 3);

    let reader = name("rlock", 1);
    let writer = name("lock", 2);
    let now = zk.revision();
    let healthy = with_same_reports(&now, "/l", &[(&reader, &[3])]);
    assert_eq!(views::remedies(&healthy, &at("/l")).1, []);
    assert_eq!(
        fix(&healthy, &writer).unwrap_err().code,
        RefusalCode::NotAllowed
    );

    let stuck = with_same_reports(&now, "/l", &[(&reader, &[3]), (&writer, &[2])]);
    let found = finding_list(&stuck, Some(FindingCode::WatchesSuccessor), 9).rows;
    assert_eq!(found[0].members, [at(&reader), at(&writer)], "{found:?}");

    let (_, fixes) = views::remedies(&stuck, &at("/l"));
    assert_eq!(fixes[0].target, Some(target(&now, &writer)));
    let planned = fix(&stuck, &writer).unwrap();
    assert!(
        matches!(planned.work.steps.as_slice(), [Step::Pin { .. }, Step::Delete { path, .. }] if path.as_str() == writer)
    );
    assert_eq!(codes(&planned.effects), ["reader_acquires", "queues_again"]);
    assert_eq!(
        fix(&stuck, &reader).unwrap_err().code,
        RefusalCode::NotAllowed
    );

    // The session's watch on the writer may belong to its other contender.
    zk.ephemeral(&name("lock", 3), 2);
    let several = zk.after(&now);
    let several = with_same_reports(&several, "/l", &[(&writer, &[2])]);
    assert_eq!(views::remedies(&several, &at("/l")).1, []);
}

#[test]
fn readers_after_released_writer_acquire_together() {
    let mut zk = TestTree::default();
    let name = |kind: &str, number: u32| format!("/l/{}__{kind}__{number:010}", hex(number + 1));
    zk.ephemeral(&name("lock", 0), 1);
    for number in 1..=5 {
        zk.ephemeral(&name("rlock", number), i64::from(number) + 1);
    }

    zk.ephemeral(&name("lock", 6), 7);
    let now = zk.revision();
    let planned = release(&now, &name("lock", 0)).unwrap();
    let effects = codes(&planned.effects);
    assert_eq!(effects[..3], ["next_holder"; 3]);
    assert_eq!(
        effects[3..],
        [
            "more_next_holders",
            "still_waiting",
            "late_release",
            "session_stays_open"
        ]
    );
    assert!(planned.effects[3].to_string().starts_with("2 more"));
    assert!(planned.effects[4].to_string().starts_with("1 client"));
}

mod heavy {
    use super::*;

    #[test]
    fn evict_beyond_one_transaction_is_refused() {
        let mut zk = TestTree::default();
        for lock in 0..1_001 {
            zk.curator(&format!("/many/{lock:04}"), &[1]);
        }

        let refused = evict(&zk.revision(), 1).unwrap_err();
        assert_eq!(refused.code, RefusalCode::DataTooLarge);
        assert_contains(&refused.to_string(), "1001");

        let mut zk = TestTree::default();
        let long = "x".repeat(2_000);
        for lock in 0..600 {
            zk.curator(&format!("/many/{lock:04}{long}"), &[1]);
        }

        assert_eq!(
            evict(&zk.revision(), 1).unwrap_err().code,
            RefusalCode::DataTooLarge
        );
    }
}
