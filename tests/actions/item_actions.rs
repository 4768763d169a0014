//! Actions on items of queues.

use harness::queue_fixture::{dead_letter_action, refusal_code, requeue_action};
use harness::zookeeper::{self};
use harness::{Fixture, TIMEOUT, eventually};
use serde_json::json;
use zookeeper_client::{Acl, AuthId, Permission};
use zooscope_protocol::action::{EffectCode, GiveBack, Restore, ReturnPosition, WarningCode};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{Action, QueueKind, RefusalCode, Target};

#[tokio::test]
async fn taken_item_is_returned_by_force() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;

    for name in ["old", "new"] {
        kazoo
            .create_client(name, "LockingQueue", "/back/queue", json!({}))
            .await;
    }

    kazoo.put("old", "first").await;
    kazoo.put("old", "second").await;
    let free = console.wait_for_items("/back/queue", 2).await;

    let give_back = |item: &zooscope_protocol::Item, to, force| {
        Action::GiveBack(GiveBack {
            target: Target::from(item),
            to,
            force,
        })
    };

    assert_eq!(
        refusal_code(console, &give_back(&free[0], ReturnPosition::Same, true)).await,
        RefusalCode::NotTaken
    );
    assert_eq!(kazoo.take("old").await, "first");

    let taken = eventually("the item is shown as taken", TIMEOUT, async || {
        let item = console.items("/back/queue").await.remove(0);
        if item.taken_by.is_some() {
            Ok(item)
        } else {
            Err(item)
        }
    })
    .await;

    assert_eq!(
        refusal_code(console, &give_back(&taken, ReturnPosition::Same, false)).await,
        RefusalCode::ConsumerAlive
    );

    let (plan, executed) = console
        .execute_action(&give_back(&taken, ReturnPosition::Same, true))
        .await;
    assert_eq!(executed.created, None);
    assert!(
        plan.warnings
            .iter()
            .any(|clause| clause.code() == WarningCode::ProcessedTwice)
    );
    assert_eq!(
        kazoo.take("new").await,
        "first",
        "another consumer takes the same znode"
    );

    // The old consumer can no longer finish the item.
    assert!(!kazoo.finish("old").await);

    let taken = eventually(
        "the item is shown as taken by the other consumer",
        TIMEOUT,
        async || {
            let item = console.items("/back/queue").await.remove(0);
            if item.taken_by.is_some() && item.taken_by != taken.taken_by {
                Ok(item)
            } else {
                Err(item)
            }
        },
    )
    .await;

    let (_, executed) = console
        .execute_action(&give_back(&taken, ReturnPosition::Tail, true))
        .await;
    eventually("it is the last item", TIMEOUT, async || {
        let items = console.wait_for_items("/back/queue", 2).await;
        let is_last = executed.created.as_ref() == Some(&items[1].path);
        is_last.then_some(()).ok_or(items)
    })
    .await;

    let error = kazoo
        .try_command(json!({"do": "finish", "object": "new"}))
        .await
        .unwrap_err();

    assert!(
        error.contains("NoNode"),
        "kazoo reports a missing znode: {error}"
    );

    // kazoo's queue object stays stuck on this item. Only a new queue object continues with the
    // next one.
    let release = json!({"do": "give_back", "object": "new"});
    assert!(kazoo.try_command(release).await.is_err());
    assert_eq!(kazoo.take("new").await, "first");

    kazoo
        .create("new", "restarted", "LockingQueue", "/back/queue", json!({}))
        .await;
    for expected in ["second", "first"] {
        assert_eq!(kazoo.take("restarted").await, expected);
        assert!(kazoo.finish("restarted").await);
    }
    console.wait_for_items("/back/queue", 0).await;
}

#[tokio::test]
async fn dead_letter_keeps_item_and_is_replayed() {
    let mut fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    kazoo
        .create_client("lq", "LockingQueue", "/app/queue", json!({}))
        .await;
    kazoo.put("lq", "poison").await;
    kazoo.put("lq", "good").await;

    let item = fixture
        .console
        .wait_for_items("/app/queue", 2)
        .await
        .remove(0);

    // The item keeps its ACL when it is moved.
    let acl = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, AuthId::new("ip", "10.0.0.7")),
    ];
    client
        .set_acl(item.path.as_str(), &acl, None)
        .await
        .unwrap();

    let (_, executed) = fixture
        .console
        .execute_action(&dead_letter_action(&item))
        .await;
    let letter = executed.created.unwrap();
    assert_eq!(letter.parent().unwrap().as_str(), "/app/queue-dead-letter");
    assert_eq!(client.get_data(letter.as_str()).await.unwrap().0, b"poison");
    assert_eq!(client.get_acl(letter.as_str()).await.unwrap().0, acl);

    fixture.console.restart().await;
    fixture.console.wait_until_live(TIMEOUT).await;
    let console = &fixture.console;
    let queue = console.queue("/app/queue-dead-letter").await.unwrap().queue;
    assert_eq!(
        (queue.kind, &*queue.recipe.to_string()),
        (QueueKind::DeadLetter, "zooscope.DeadLetters")
    );

    let letter = console
        .wait_for_items("/app/queue-dead-letter", 1)
        .await
        .remove(0);
    let origin = letter.dead_letter_origin.clone().unwrap();
    assert_eq!(
        (origin.origin, origin.reason.as_str()),
        (item.path.clone(), "requested by a test")
    );
    assert_eq!(origin.audit_id, executed.audit_id);
    assert_eq!(
        kazoo.take("lq").await,
        "good",
        "the consumer gets the next item"
    );

    kazoo.finish("lq").await;

    let (_, executed) = console
        .execute_action(&Action::Replay(Target::from(&letter)))
        .await;
    let replayed = executed.created.unwrap();
    assert_eq!(client.get_acl(replayed.as_str()).await.unwrap().0, acl);
    assert_eq!(
        client
            .list_children("/app/queue-dead-letter")
            .await
            .unwrap(),
        Vec::<String>::new()
    );
    assert_eq!(kazoo.take("lq").await, "poison");
    assert!(kazoo.finish("lq").await);
}

#[tokio::test]
async fn deleted_item_is_restored_once() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    kazoo
        .create_client("q", "Queue", "/undo/queue", json!({}))
        .await;
    kazoo.put("q", "one").await;
    kazoo.put("q", "two").await;

    let item = console.wait_for_items("/undo/queue", 2).await.remove(0);
    let (plan, executed) = console
        .execute_action(&Action::Delete(Target::from(&item)))
        .await;
    assert!(
        plan.effects
            .iter()
            .any(|clause| clause.code() == EffectCode::CanBeRestored)
    );

    let restore = Action::Restore(Restore::new(executed.audit_id.clone()));
    assert!(
        client
            .check_stat(item.path.as_str())
            .await
            .unwrap()
            .is_none()
    );

    let (_, restored) = console.execute_action(&restore).await;
    assert_eq!(restored.created.as_ref(), Some(&item.path));
    assert_eq!(client.get_data(item.path.as_str()).await.unwrap().0, b"one");
    assert_eq!(
        refusal_code(console, &restore).await,
        RefusalCode::NothingToRestore,
        "restored already"
    );

    for expected in ["one", "two"] {
        assert_eq!(kazoo.take("q").await, expected);
    }

    assert_eq!(
        refusal_code(console, &restore).await,
        RefusalCode::NothingToRestore,
        "even after it was taken"
    );

    let nothing = Action::Restore(Restore::new(restored.audit_id));
    assert_eq!(
        refusal_code(console, &nothing).await,
        RefusalCode::NothingToRestore,
        "a restore deletes nothing"
    );
}

#[tokio::test]
async fn item_with_partly_visible_acl_is_not_moved() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    kazoo
        .create_client("q", "Queue", "/owned/queue", json!({}))
        .await;
    kazoo.put("q", "one").await;
    kazoo.put("q", "two").await;

    let item = console.wait_for_items("/owned/queue", 2).await.remove(0);
    // ZooKeeper shows the id of `app` as `digest:app:x`, because the console may not administer the
    // znode.
    let acl = [
        Acl::new(
            Permission::ALL,
            AuthId::new("digest", "app:V3r0zKpvP8vT1IYb7xJQf7zFtJE="),
        ),
        Acl::new(Permission::READ, AuthId::anyone()),
    ];
    client
        .set_acl(item.path.as_str(), &acl, None)
        .await
        .unwrap();

    let plan = console.plan(&requeue_action(&item)).await.unwrap();
    let executed = console.execute_plan(&plan, "owned").await.unwrap();
    assert_eq!(
        executed.refusal.map(|refusal| refusal.code),
        Some(RefusalCode::NoAuth)
    );
    let names = zookeeper::wait_for_children(&client, "/owned/queue", 2).await;
    assert!(names.contains(&item.name), "{names:?}");
}

#[tokio::test]
async fn history_of_a_queue_tells_how_claims_ended() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let old = kazoo
        .create_client("old", "LockingQueue", "/jobs", json!({}))
        .await;
    let new = kazoo
        .create_client("new", "LockingQueue", "/jobs", json!({}))
        .await;
    kazoo.put("old", "first").await;
    kazoo.put("old", "second").await;
    let items = console.wait_for_items("/jobs", 2).await;

    let wait_for_claims = async |expected: &[(&String, Option<ContenderEnd>)]| {
        eventually("the claims are recorded", TIMEOUT, async || {
            let timeline: LockTimeline = console
                .get_json("/clusters/test/history/lock?path=/jobs")
                .await;
            let claims = timeline
                .contenders
                .iter()
                .map(|claim| (claim.session.unwrap().to_string(), claim.end));
            let are_equal = claims.eq(expected
                .iter()
                .map(|&(session, end)| (session.clone(), end)));
            are_equal.then_some(()).ok_or(timeline)
        })
        .await;
    };

    assert_eq!(kazoo.take("old").await, "first");
    wait_for_claims(&[(&old, None)]).await;

    let give_back = GiveBack {
        target: Target::from(&items[0]),
        to: ReturnPosition::Same,
        force: true,
    };
    console.execute_action(&Action::GiveBack(give_back)).await;
    let returned = (&old, Some(ContenderEnd::ConsoleAction));
    assert_eq!(kazoo.take("new").await, "first");
    wait_for_claims(&[returned, (&new, None)]).await;

    // The new consumer's claim has the same path as the claim that the console removed.
    assert!(kazoo.finish("new").await);
    assert_eq!(kazoo.take("new").await, "second");
    let finished = (&new, Some(ContenderEnd::Released));
    wait_for_claims(&[returned, finished, (&new, None)]).await;
    assert!(console.locks().await.is_empty());
}
