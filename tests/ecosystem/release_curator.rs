//! Forced releases and revocation requests with Curator.

use std::time::{Duration, Instant};

use harness::lock_fixture::{LockFixture, clause_codes, matching_lock, release_action};
use harness::{ObjectState, TIMEOUT, eventually, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::action::audit::AuditDetail;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::action::{EffectCode, SessionTarget};
use zooscope_protocol::{Action, Lock, MemberState, RefusalCode, Target};

use crate::curator_recipes::{fixture, queue_for_leases, wait_for_pending_lease};

#[tokio::test]
async fn released_mutex_passes_down_its_queue() {
    let fixture = fixture().await;
    fixture
        .force_release_down_the_queue("/freed/mutex", "InterProcessMutex")
        .await;
}

#[tokio::test]
async fn released_readers_admit_waiting_writer() {
    let fixture = fixture().await;
    fixture.force_release_readers_and_writers().await;
}

#[tokio::test]
async fn released_semaphore_lease_passes_to_next() {
    let fixture = fixture().await;
    for (path, kind, leases) in [
        ("/freed/semaphore", "InterProcessSemaphoreV2", 2),
        ("/freed/semaphore-mutex", "InterProcessSemaphoreMutex", 1),
    ] {
        let names = fixture
            .create_contenders(path, &[kind; 4], json!({"leases": leases}))
            .await;
        queue_for_leases(fixture, path, &names, leases).await;

        let lock = wait_for_pending_lease(fixture, path).await;
        for waiter in &lock.waiters {
            let refused = fixture
                .console()
                .plan(&release_action(waiter))
                .await
                .unwrap_err();
            // Only the first waiter has a lease znode, which is pending. The others wait at the
            // semaphore's inner lock, whose znodes may not be released at all.
            let inner = waiter.state == MemberState::Waiting;
            let code = if inner {
                RefusalCode::NotAllowed
            } else {
                RefusalCode::NotHolder
            };
            assert_eq!(refused.code, code, "{path}: {}", refused.detail);
        }

        fixture.force_release(path, 0).await;
        fixture.release_lost_lock(path, &names[0]).await;
        let lock = matching_lock(fixture.console(), &fixture.peer, path).await;
        assert_eq!(lock.held_by as usize, leases, "all leases are used");

        fixture.force_release(path, 0).await;
        fixture.release_lost_lock(path, &names[1]).await;

        for name in &names[2..] {
            fixture
                .peer
                .wait_for_state(name, ObjectState::Holding)
                .await;
            fixture.peer.release(name).await.unwrap();
        }
    }
}

#[tokio::test]
async fn released_election_has_second_leader() {
    let fixture = fixture().await;
    for (path, kind) in [
        ("/freed/latch", "LeaderLatch"),
        ("/freed/selector", "LeaderSelector"),
    ] {
        let names = fixture.queue_contenders(path, &[kind; 3], json!({})).await;
        fixture.verified_lock(path).await;
        let revoke = remedy(fixture, path, RemedyKind::Revoke).await;
        assert!(!revoke.offered, "{path}: {revoke:?}");

        fixture.force_release(path, 0).await;
        fixture.release_lost_lock(path, &names[0]).await;
        fixture.force_release(path, 0).await;
        fixture.release_lost_lock(path, &names[1]).await;
        fixture.peer.release(&names[2]).await.unwrap();
    }
}

#[tokio::test]
async fn evict_releases_multi_lock_at_all_paths() {
    let fixture = fixture().await;
    let paths = ["/freed/multi/a", "/freed/multi/b"];
    let names = fixture
        .create_contenders(
            "/freed/multi",
            &["InterProcessMultiLock"; 2],
            json!({"paths": paths}),
        )
        .await;

    let peer = &fixture.peer;
    peer.start_acquiring(&names[0]).await;
    let observer = fixture.base.client().await;
    for path in paths {
        zookeeper::wait_for_children(&observer, path, 1).await;
        peer.wait_for_state(&format!("{}@{path}", names[0]), ObjectState::Holding)
            .await;
    }

    peer.start_acquiring(&names[1]).await;
    zookeeper::wait_for_children(&observer, paths[0], 2).await;
    fixture
        .console()
        .wait_for_lock(paths[0], |lock| lock.waiter_count == 1)
        .await;

    let session = fixture
        .console()
        .wait_for_holder(paths[0])
        .await
        .session
        .unwrap();
    let (plan, _) = fixture
        .console()
        .execute_action(&Action::Evict(SessionTarget { session }))
        .await;
    let codes = plan.effects.iter().map(|effect| effect.code());
    let next = codes.filter(|code| matches!(code, EffectCode::NextHolder | EffectCode::NoWaiters));
    assert_eq!(next.count(), 2, "{:?}", clause_codes(&plan));

    for path in paths {
        peer.wait_for_state(&format!("{}@{path}", names[1]), ObjectState::Holding)
            .await;
        assert_eq!(
            peer.report()
                .await
                .get(&format!("{}@{path}", names[0]))
                .unwrap()
                .holds,
            Some(true)
        );
    }

    for name in &names {
        peer.release(name).await.unwrap();
    }
}

async fn remedy(fixture: &LockFixture, path: &str, kind: RemedyKind) -> Remedy {
    let remedies = fixture
        .console()
        .lock(path)
        .await
        .unwrap()
        .remedies
        .unwrap()
        .remove(0)
        .remedies;

    remedies
        .iter()
        .find(|remedy| remedy.kind == kind)
        .unwrap()
        .clone()
}

/// Creates a holder and a waiter of a lock. `holder` contains the options of the holder's client.
async fn create_holder_and_waiter(
    fixture: &LockFixture,
    path: &str,
    holder: Value,
) -> (Lock, [String; 2]) {
    let names = [format!("{path}#holder"), format!("{path}#waiter")];
    let client =
        json!({"do": "client", "client": names[0], "default_data": holder["default_data"]});
    fixture.peer.command(client).await;
    fixture
        .peer
        .create(&names[0], &names[0], "InterProcessMutex", path, holder)
        .await;
    fixture
        .peer
        .create_client(&names[1], "InterProcessMutex", path, json!({}))
        .await;

    let observer = fixture.base.client().await;
    fixture
        .peer
        .queue_up(&observer, path, &[&names[0], &names[1]])
        .await;
    (fixture.verified_lock(path).await, names)
}

#[tokio::test]
async fn revocable_holder_releases_when_asked() {
    let fixture = fixture().await;
    let path = "/asked/listens";
    let (_, names) = create_holder_and_waiter(
        fixture,
        path,
        json!({"revocable": true, "releases_on_request": true}),
    )
    .await;

    let revoke = remedy(fixture, path, RemedyKind::Revoke).await;
    assert!(revoke.offered, "{revoke:?}");

    let stop = eventually("the client's address is known", TIMEOUT, async || {
        let stop = remedy(fixture, path, RemedyKind::Stop).await;
        if stop.client.is_some() {
            Ok(stop)
        } else {
            Err(stop)
        }
    })
    .await;

    assert!(stop.offered && stop.client.unwrap().starts_with("127.0.0.1:"));
    assert_eq!(stop.expires, None, "it is connected");
    let (plan, executed) = fixture
        .console()
        .execute_action(&Action::Revoke(revoke.target.unwrap()))
        .await;
    assert_eq!(plan.warnings, [], "its watch shows that it can be revoked");
    assert_eq!(executed.gone, Some(true));

    fixture
        .peer
        .wait_for_state(&names[1], ObjectState::Holding)
        .await;
    fixture
        .peer
        .wait_for_state(&names[0], ObjectState::Idle)
        .await;

    let old = fixture.peer.report().await.get(&names[0]).unwrap().clone();
    assert_eq!(
        old.holds,
        Some(false),
        "the client knows that it has released the lock"
    );
    assert_eq!(fixture.library_state(&names[0]).await["revocations"], 1);

    let outcome = fixture
        .console()
        .audit()
        .await
        .items
        .into_iter()
        .find(|line| line.audit_id == executed.audit_id);

    assert_eq!(
        outcome.unwrap().detail,
        Some(AuditDetail::HolderReleased.into())
    );
}

#[tokio::test]
async fn ignored_revocation_is_reported() {
    let fixture = fixture().await;
    let path = "/asked/stubborn";
    let (lock, names) = create_holder_and_waiter(fixture, path, json!({"revocable": true})).await;
    let start = Instant::now();
    let (_, executed) = fixture
        .console()
        .execute_action(&Action::Revoke(Target::from(&lock.holders[0])))
        .await;
    assert_eq!(executed.gone, Some(false));
    assert!(start.elapsed() < Duration::from_secs(30));
    assert_eq!(fixture.library_state(&names[0]).await["revocations"], 1);
    assert_eq!(
        fixture.peer.report().await.get(&names[0]).unwrap().state,
        ObjectState::Holding
    );
    fixture.force_release(path, 0).await;

    fixture.release_lost_lock(path, &names[0]).await;
}

#[tokio::test]
async fn non_revocable_holder_is_not_asked() {
    let fixture = fixture().await;
    // By default Curator writes the client's address as data.
    create_holder_and_waiter(fixture, "/asked/plain", json!({})).await;

    let revoke = remedy(fixture, "/asked/plain", RemedyKind::Revoke).await;
    assert!(
        !revoke.offered
            && revoke
                .why
                .to_string()
                .contains("does not support release requests"),
        "{revoke:?}"
    );

    // This holder's znode has no data, so it could be asked to release. But the holder does not
    // watch its znode.
    let (lock, names) =
        create_holder_and_waiter(fixture, "/asked/deaf", json!({"default_data": ""})).await;

    let revocation = eventually(
        "the missing watch is known",
        Duration::from_secs(30),
        async || {
            let revocation = remedy(fixture, "/asked/deaf", RemedyKind::Revoke).await;
            if revocation.offered {
                Err(revocation)
            } else {
                Ok(revocation)
            }
        },
    )
    .await;

    assert!(
        revocation
            .why
            .to_string()
            .contains("does not watch its own znode"),
        "{revocation:?}"
    );

    let holder = &lock.holders[0];
    let refused = fixture
        .console()
        .plan(&Action::Revoke(holder.into()))
        .await
        .unwrap_err();
    assert_eq!(refused.code, RefusalCode::NotAllowed);

    let (data, _) = fixture
        .base
        .client()
        .await
        .get_data(holder.path.as_str())
        .await
        .unwrap();
    assert_eq!(data, b"", "the znode has not changed");
    fixture.hand_over(&names[0], &[&names[1]]).await;
}
