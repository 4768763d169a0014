//! The rows of the items that have left a queue.

use zooscope_model::views;
use zooscope_protocol::PathPattern;
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::item_history::LeftItems;

use super::*;
use crate::recorder::periods::Periods;
use crate::recorder::thinning;

#[tokio::test]
async fn item_is_recorded_once_with_both_consumers() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "job");
    run.publish(700);
    let first = run.create(&claim(0), 7, "worker-a");
    run.publish(5_000);
    run.delete(&claim(0));
    run.create(&claim(0), 8, "worker-b");
    run.recorder
        .record_removal(&claim(0), first, by_ann(ActionKind::GiveBack));
    run.settle();
    assert_eq!(run.items(Unrestricted).await, []);

    // The mirror shows one transaction in two revisions.
    run.delete(&claim(0));
    run.publish(5);
    run.delete(&item(0));
    run.settle();

    let [left] = <[LeftItem; 1]>::try_from(run.items(Unrestricted).await).unwrap();
    assert_eq!((left.added.0, left.wait_ms, left.returns), (START, 700, 1));
    assert_eq!(left.removed_by, None);
    let claims = left
        .claims
        .iter()
        .map(|claim| (claim.consumer.as_deref(), claim.returned));
    assert_eq!(
        Vec::from_iter(claims),
        [
            (Some("worker-a"), Some(Timestamp(START + 5_700))),
            (Some("worker-b"), None)
        ]
    );
    assert_eq!(
        left.claims[0].returned_by,
        Some(by_ann(ActionKind::GiveBack))
    );
}

#[tokio::test]
async fn moved_item_names_its_user_and_has_no_dot() {
    let mut run = Simulation::new(Vec::new());
    run.process(0, 100);
    let czxid = run.create(&item(1), 0, "");
    run.publish(9_000);
    run.delete(&item(1));
    run.publish(10);
    run.writer.commit().unwrap();
    run.recorder
        .record_removal(&item(1), czxid, by_ann(ActionKind::DeadLetter));
    run.settle();

    let actions = run
        .items(Unrestricted)
        .await
        .into_iter()
        .map(|item| item.removed_by);
    assert_eq!(
        Vec::from_iter(actions),
        [Some(by_ann(ActionKind::DeadLetter)), None]
    );
    let waits = run.waits().await;
    assert_eq!((waits.count, waits.dots.len()), (2, 1));
    assert_eq!(waits.waited.unwrap().max_ms, 1_000);
}

#[tokio::test]
async fn masked_names_and_hidden_claims_are_left_out() {
    let masks = || vec![PathPattern::parse("/q/taken/*").unwrap()];
    let name = |mut items: Vec<LeftItem>| items.remove(0).claims.remove(0).consumer;

    let mut open = Simulation::new(Vec::new());
    open.process(0, 100);
    assert_eq!(name(open.items(Unrestricted).await).unwrap(), "worker-a");
    assert_eq!(name(open.items(Masks(masks())).await), None);
    assert_eq!(open.items(HiddenClaims).await[0].claims, []);

    let mut masked = Simulation::new(masks());
    masked.process(0, 100);
    assert_eq!(name(masked.items(Unrestricted).await), None);
}

#[tokio::test]
async fn only_the_returns_of_one_item_are_joined() {
    let mut run = Simulation::new(Vec::new());
    for (number, data) in (0..).zip(["first", "poison", "poison", "poison", "last"]) {
        run.create(&item(number), 0, data);
        run.publish(400);
        // The next item is created in the same change, as by a consumer that requeues.
        run.delete(&item(number));
    }
    run.publish(20);
    run.settle();

    let chains = Vec::from_iter(run.waits().await.dots.iter().map(|dot| dot.chain));
    let chain = chains[1];
    assert!(chain.is_some());
    assert_eq!(chains, [None, chain, chain, chain, None]);

    let query = ItemsQuery {
        chain,
        ..run.query()
    };
    let found = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!(
        Vec::from_iter(found.items.iter().map(|item| item.returns)),
        [2, 1, 0]
    );
}

#[tokio::test]
async fn quick_items_are_counted_and_unread_ones_are_not() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "");
    run.process(1, 100);
    run.count_child(&item(2), 1);
    run.settle();
    assert_eq!(run.waits().await.missed, 0);

    for number in 3..6 {
        run.create(&item(number), 0, "");
        run.delete(&item(number));
    }
    run.settle();

    let waits = run.waits().await;
    assert_eq!((waits.count, waits.missed, waits.dots.len()), (1, 3, 1));
}

#[tokio::test]
async fn busy_queue_is_sampled_searched_and_rewound() {
    let mut run = Simulation::new(Vec::new());
    for round in 0..150 {
        let numbers = round * 20..(round + 1) * 20;
        for number in numbers.clone() {
            run.create(&item(number), 0, "");
            run.create(&claim(number), 1 + number % 20, "");
        }
        run.publish(200);
        for number in numbers {
            run.delete(&item(number));
            run.delete(&claim(number));
        }
        if round % 5 == 0 {
            run.writer.commit().unwrap();
        }
    }
    run.settle();

    let waits = run.waits().await;
    assert_eq!(
        (waits.count, waits.missed, waits.dots.len()),
        (3_000, 0, 2_000)
    );

    let query = ItemsQuery {
        text: "-0000000042".to_owned(),
        ..run.query()
    };
    let found = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!((found.items.len(), found.has_more), (1, false));
    assert_eq!(found.items[0].claims[0].session, Some(SessionId(3)));

    let query = ItemsQuery {
        at: Timestamp(START + 10_000),
        ..run.query()
    };
    let rewound = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!(rewound.items[0].name, item(999).name());
    assert!(rewound.has_more);
}

async fn claims(recorder: &Recorder, limit: usize) -> LockTimeline {
    let records = recorder.lock_records(path("/q"), Timestamp(START), recorder.clock.now());
    let mut records = records.await.unwrap().unwrap();
    records.select_claims(limit, |_| true);
    records.timeline(limit, |revision| {
        move |claim: &ZnodePath| views::lock_member(&revision, &path("/q"), claim)
    })
}

#[tokio::test]
async fn dropping_items_keeps_short_holds_and_long_claims() {
    let mut run = Simulation::new(Vec::new());
    let holder = path(&format!("/l/{:032x}__lock__0000000000", 1));
    run.create(&path("/l"), 0, "");
    run.create(&holder, 9, "");
    run.publish(50);
    run.delete(&holder);
    run.process(0, 100);
    run.process(1, 20_000);

    let full = claims(&run.recorder, 1).await;
    assert_eq!((full.left_out, full.durations.acquisitions), (1, 2));
    assert_eq!(full.contenders[0].name, claim(1).name());
    assert_eq!(full.thinned, []);

    let query = run.query();
    let recorder = run.recorder.clone();
    drop(run.writer);
    thinning::drop_items(&recorder.folder.join("000001.db")).unwrap();
    *recorder.periods.lock() = Periods::load(&recorder.folder);

    let thinned = claims(&recorder, 10).await;
    assert_eq!(
        (thinned.contenders, thinned.thinned.len()),
        (full.contenders, 1)
    );
    let lock = recorder
        .lock_records(path("/l"), Timestamp(0), query.at)
        .await
        .unwrap()
        .unwrap();
    assert_eq!((lock.contender_count(), lock.thinned.len()), (1, 0));
    assert_eq!(
        recorder.left_items(query, Unrestricted).await.unwrap(),
        LeftItems::default()
    );
}
