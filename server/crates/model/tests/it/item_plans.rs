//! Plans for items of recorded queues: their steps and refusals.

use zooscope_model::views::Query as _;
use zooscope_model::{Input, Revision, Tree, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::ReturnPosition::{Same, Tail};
use zooscope_protocol::action::{
    Batch, DeadLetter, Due, GiveBack, Put, QueueEnd, Requeue, ReturnPosition,
};
use zooscope_protocol::history::problem::CausesQuery;
use zooscope_protocol::{
    Action, Bytes, ClientInfo, Item, Plan, RefusalCode, SessionId, Step, Target, Timestamp,
    ZnodePath, Zxid,
};

use crate::fixture::fixture;
use crate::support::{
    at, client_report, codes, first_lock, item, record, target, try_plan, with_tree,
};

fn requeue(
    revision: &Revision,
    queue: &str,
    index: usize,
    change: impl Fn(&mut Requeue),
) -> Result<Plan, RefusalCode> {
    let mut requeue = Requeue::from(Target::from(&item(revision, queue, index)));
    change(&mut requeue);
    try_plan(revision, &Action::Requeue(requeue))
}

/// Plans to move the item at `index` to the head of its queue.
fn head(revision: &Revision, queue: &str, index: usize) -> Result<Plan, RefusalCode> {
    requeue(revision, queue, index, |requeue| {
        requeue.to = QueueEnd::Head;
    })
}

/// Returns the name that a plan gives the moved item, without its new sequence number.
fn prefix(plan: &Plan) -> &str {
    let Some(Step::Move { prefix, .. }) = plan.work.steps.last() else {
        panic!("{:?}", plan.work.steps)
    };
    prefix.name()
}

/// The next revision, with one more znode.
fn with_znode(revision: &Revision, path: &str, czxid: i64, data: &[u8]) -> Revision {
    let mut tree: Tree = revision.tree.clone();
    tree.put(&at(path), record(czxid, 0, data));
    with_tree(revision, tree)
}

#[test]
fn requeued_name_keeps_priority_time_or_id() {
    for (file, queue, index, expected) in [
        ("kazoo-2.11-queue", "/r/kazoo-2.11/queue", 0, "entry-050-"),
        ("curator-5.7-queue", "/r/curator-5.7/queue", 0, "queue-"),
        (
            "curator-5.7-id-queue",
            "/r/curator-5.7/idqueue",
            0,
            "queue-|order-17|",
        ),
        (
            "curator-5.7-priority-queue",
            "/r/curator-5.7/pqueue",
            2,
            "queue-100000005",
        ),
        (
            "curator-5.7-delay-queue",
            "/r/curator-5.7/dqueue",
            2,
            "queue-|1A20AA772A6|",
        ),
        (
            "curator-5.7-simple-queue",
            "/r/curator-5.7/simple-queue",
            0,
            "qn-",
        ),
    ] {
        let plan = requeue(&fixture(file), queue, index, |_| ()).unwrap();
        assert_eq!(prefix(&plan), expected, "{file}");
    }
}

#[test]
fn taken_item_is_refused() {
    let revision = fixture("kazoo-2.11-locking-queue");
    let queue = at("/r/kazoo-2.11/lqueue");
    let items = views::items(&revision, &queue, 0, 9).unwrap();
    for (index, item) in items.iter().enumerate() {
        let planned = requeue(&revision, queue.as_str(), index, |_| ());
        if item.taken_by.is_some() {
            assert_eq!(planned, Err(RefusalCode::Taken));
        } else {
            let steps = planned.unwrap().work.steps;
            let Step::TryLock { path } = &steps[0] else {
                panic!("{steps:?}")
            };
            assert_eq!(
                path.as_str(),
                format!("/r/kazoo-2.11/lqueue/taken/{}", item.name)
            );
        }
    }

    let revision = fixture("curator-5.7-queue-lockpath");
    assert_eq!(
        requeue(&revision, "/r/curator-5.7/queue-locked", 0, |_| ()),
        Err(RefusalCode::Taken)
    );

    let steps = requeue(&revision, "/r/curator-5.7/queue-locked", 1, |_| ())
        .unwrap()
        .work
        .steps;
    assert!(
        matches!(&steps[0], Step::TryLock { path } if path.as_str().contains("queue-locked-locks"))
    );
}

#[test]
fn requeue_of_holder_and_release_of_item_are_refused() {
    let locks = fixture("curator-5.7-mutex");
    let holder = Target::from(&first_lock(&locks).holders[0]);
    assert_eq!(
        try_plan(&locks, &Action::Requeue(holder.into())),
        Err(RefusalCode::NotItem)
    );

    let queues = fixture("curator-5.7-queue");
    let action = requeue(&queues, "/r/curator-5.7/queue", 0, |_| ())
        .unwrap()
        .work
        .action;
    let release = Action::Release(action.target().unwrap().clone());
    assert_eq!(try_plan(&queues, &release), Err(RefusalCode::NoLock));
}

#[test]
fn requeue_to_head_lowers_number_or_priority() {
    let kazoo = fixture("kazoo-2.11-locking-queue");
    let queue = "/r/kazoo-2.11/lqueue";

    // Within one priority, the item gets the number before the first one.
    let plan = head(&kazoo, queue, 1).unwrap();
    let Some(Step::Rename { path, .. }) = plan.work.steps.last() else {
        panic!("{:?}", plan.work.steps)
    };
    assert_eq!(path.name(), "entry-010-0000000000");
    assert!(codes(&plan.work.guards).contains(&"name_is_free"));
    assert!(!codes(&plan.warnings).contains(&"priority_changes"));

    // The first item has a different priority. To get ahead of it, the moved item gets a priority
    // value that is one lower.
    let urgent = format!("{queue}/entries/entry-005-0000000007");
    let more = with_znode(&kazoo, &urgent, 900, b"x");
    let plan = head(&more, queue, 2).unwrap();
    assert_eq!(prefix(&plan), "entry-004-");
    assert!(codes(&plan.warnings).contains(&"priority_changes"));
    assert_eq!(
        head(&more, queue, 0),
        Err(RefusalCode::NotAllowed),
        "it is the first item"
    );
}

#[test]
fn requeue_to_head_is_refused_in_other_queues() {
    for (file, queue) in [
        ("kazoo-2.11-queue", "/r/kazoo-2.11/queue"),
        ("curator-5.7-queue", "/r/curator-5.7/queue"),
        ("curator-5.7-id-queue", "/r/curator-5.7/idqueue"),
        ("curator-5.7-priority-queue", "/r/curator-5.7/pqueue"),
        ("curator-5.7-delay-queue", "/r/curator-5.7/dqueue"),
        ("curator-5.7-simple-queue", "/r/curator-5.7/simple-queue"),
    ] {
        // Without the first item, a lower number is free.
        let recorded = fixture(file);
        let mut tree = recorded.tree.clone();
        assert!(tree.remove(&item(&recorded, queue, 0).path));

        let planned = head(&with_tree(&recorded, tree), queue, 1);
        assert_eq!(planned, Err(RefusalCode::NotAllowed), "{file}");
    }
}

#[test]
fn requeue_to_head_checks_claim_of_new_name() {
    let recorded = fixture("kazoo-2.11-locking-queue");
    let queue = "/r/kazoo-2.11/lqueue";
    let plan = requeue(&recorded, queue, 1, |requeue| requeue.to = QueueEnd::Head).unwrap();
    let tried = plan.work.steps.iter().filter_map(|step| match step {
        Step::TryLock { path } => Some(path.as_str()),
        _ => None,
    });
    let tried: Vec<&str> = tried.collect();
    let taken = "/r/kazoo-2.11/lqueue/taken";

    assert_eq!(
        tried,
        [
            format!("{taken}/entry-010-0000000002"),
            format!("{taken}/entry-010-0000000000")
        ]
    );
}

#[test]
fn priority_and_time_are_written_like_the_recipe() {
    let kazoo = fixture("kazoo-2.11-queue");
    let priority = |revision: &Revision, queue: &str, priority: i32| {
        requeue(revision, queue, 0, |requeue| {
            requeue.priority = Some(priority);
        })
        .map(|plan| prefix(&plan).to_owned())
    };

    assert_eq!(
        priority(&kazoo, "/r/kazoo-2.11/queue", 7).as_deref(),
        Ok("entry-007-")
    );
    assert_eq!(
        priority(&kazoo, "/r/kazoo-2.11/queue", 1000),
        Err(RefusalCode::BadRequest)
    );
    assert_eq!(
        priority(&kazoo, "/r/kazoo-2.11/queue", -1),
        Err(RefusalCode::BadRequest)
    );

    let curator = fixture("curator-5.7-priority-queue");
    // Curator writes a priority as a sign digit, which is 0 if it is negative and 1 otherwise,
    // followed by eight hexadecimal digits.
    for (number, name) in [
        (-3, "queue-0FFFFFFFD"),
        (0, "queue-100000000"),
        (1000, "queue-1000003E8"),
        (i32::MIN, "queue-080000000"),
    ] {
        assert_eq!(
            priority(&curator, "/r/curator-5.7/pqueue", number).as_deref(),
            Ok(name)
        );
    }

    let simple = fixture("curator-5.7-simple-queue");
    assert_eq!(
        priority(&simple, "/r/curator-5.7/simple-queue", 1),
        Err(RefusalCode::NotAllowed)
    );

    let delay = fixture("curator-5.7-delay-queue");
    let due = |time: i64| {
        requeue(&delay, "/r/curator-5.7/dqueue", 2, |requeue| {
            requeue.not_before = Some(Due::At(Timestamp(time)));
        })
        .map(|plan| prefix(&plan).to_owned())
    };

    assert_eq!(due(1_795_471_474_750).as_deref(), Ok("queue-|1A20A70803E|"));
    assert_eq!(due(0), Err(RefusalCode::BadRequest));

    let early = |revision: &Revision, queue: &str| {
        requeue(revision, queue, 0, |requeue| {
            requeue.not_before = Some(Due::Now);
        })
        .unwrap_err()
    };

    assert_eq!(
        early(&kazoo, "/r/kazoo-2.11/queue"),
        RefusalCode::NotAllowed
    );

    let both = requeue(&kazoo, "/r/kazoo-2.11/queue", 2, |requeue| {
        requeue.to = QueueEnd::Head;
        requeue.priority = Some(1);
    });
    assert_eq!(both, Err(RefusalCode::BadRequest));
}

#[test]
fn overtaking_item_warns_if_consumers_keep_a_list() {
    for (file, queue, priority, warns) in [
        ("kazoo-2.11-queue", "/r/kazoo-2.11/queue", 1, true),
        ("kazoo-2.11-queue", "/r/kazoo-2.11/queue", 999, false),
        ("kazoo-2.11-locking-queue", "/r/kazoo-2.11/lqueue", 1, false),
        (
            "curator-5.7-priority-queue",
            "/r/curator-5.7/pqueue",
            -9,
            true,
        ),
        (
            "curator-5.7-priority-queue",
            "/r/curator-5.7/pqueue",
            i32::MAX,
            false,
        ),
    ] {
        let change = |requeue: &mut Requeue| requeue.priority = Some(priority);
        let plan = requeue(&fixture(file), queue, 1, change).unwrap();
        assert_eq!(
            codes(&plan.warnings).contains(&"taken_late"),
            warns,
            "{file} {priority}"
        );
    }
}

#[test]
fn requeue_promises_the_tail_only_without_priorities() {
    for (file, queue, promise) in [
        (
            "kazoo-2.11-locking-queue",
            "/r/kazoo-2.11/lqueue",
            "with its priority",
        ),
        ("curator-5.7-queue", "/r/curator-5.7/queue", "to the tail"),
    ] {
        let plan = requeue(&fixture(file), queue, 1, |_| ()).unwrap();
        assert!(plan.effects[0].to_string().contains(promise), "{file}");
    }
}

#[test]
fn batch_states_a_new_priority() {
    let recorded = fixture("kazoo-2.11-queue");
    let effects = |priority| {
        let target = Target::from(&item(&recorded, "/r/kazoo-2.11/queue", 0));
        let actions = vec![Action::Requeue(Requeue {
            priority,
            ..target.into()
        })];
        try_plan(&recorded, &Action::Batch(Batch { actions }))
            .unwrap()
            .effects
    };

    assert!(effects(Some(7))[0].to_string().contains("priority 7"));
    assert_eq!(codes(&effects(None)), ["atomic_batch", "moved_without_ttl"]);
}

fn give_back(
    revision: &Revision,
    queue: &str,
    index: usize,
    to: ReturnPosition,
    force: bool,
) -> Result<Plan, RefusalCode> {
    let target = Target::from(&item(revision, queue, index));
    try_plan(revision, &Action::GiveBack(GiveBack { target, to, force }))
}

/// Each case has a fixture, a queue whose first item is taken, the claim on that item, and the
/// session of the consumer.
const TAKEN_ITEMS: [(&str, &str, &str, i64); 2] = [
    (
        "kazoo-2.11-locking-queue",
        "/r/kazoo-2.11/lqueue",
        "/r/kazoo-2.11/lqueue/taken/entry-010-0000000001",
        0x0100_0009_7ebb_004d,
    ),
    (
        "curator-5.7-queue-lockpath",
        "/r/curator-5.7/queue-locked",
        "/r/curator-5.7/queue-locked-locks/queue-0000000000",
        0x0100_0009_7ebb_00e4,
    ),
];

#[test]
fn offered_return_is_forced_only_if_it_must_be() {
    for ((file, queue, _, session), connected) in TAKEN_ITEMS.into_iter().zip([true, false]) {
        let recorded = fixture(file);
        let later = Timestamp(recorded.at.0 + 3_600_000);
        let client = ClientInfo {
            connected: Some(connected),
            ..ClientInfo::default()
        };
        let revision = recorded.apply(
            Input::Sessions(client_report(later, session, client).into()),
            later,
        );

        let causes = CausesQuery.answer(&revision, &Unrestricted);
        let mut fixes = causes.into_iter().filter_map(|cause| cause.fix);
        let fix = fixes.find(|fix| fix.path.as_str() == queue).expect(file);

        assert_eq!(fix.force, connected, "{file}");
        assert!(
            try_plan(&revision, &fix.action().unwrap()).is_ok(),
            "{file}"
        );
    }
}

#[test]
fn taken_item_is_returned_if_owner_is_gone_or_forced() {
    for (file, queue, claim, session) in TAKEN_ITEMS {
        let recorded = fixture(file);
        let return_item = |revision: &Revision, to, force| give_back(revision, queue, 0, to, force);
        assert_eq!(
            return_item(&recorded, Same, false),
            Err(RefusalCode::ConsumerAlive),
            "{file}: no report"
        );
        assert_eq!(
            give_back(&recorded, queue, 1, Same, true),
            Err(RefusalCode::NotTaken),
            "{file}"
        );

        let with_connection = |connected| {
            let report = client_report(
                recorded.at,
                session,
                ClientInfo {
                    connected: Some(connected),
                    ..ClientInfo::default()
                },
            );
            recorded.apply(Input::Sessions(report.into()), recorded.at)
        };

        assert_eq!(
            return_item(&with_connection(true), Same, false),
            Err(RefusalCode::ConsumerAlive),
            "{file}: the consumer is connected"
        );

        let plan = return_item(&with_connection(false), Same, false).unwrap();
        let item = item(&recorded, queue, 0).path;
        // Curator's consumers watch only the items and not the claims, so the plan changes the
        // queue's children to wake them.
        let wake_up = file.starts_with("curator").then(|| Step::RaiseCounter {
            path: at(queue),
            by: 1,
        });
        assert_eq!(plan.work.steps.get(3), wake_up.as_ref(), "{file}");
        assert_eq!(
            plan.work.steps[..3],
            [
                Step::Touch {
                    path: at(claim),
                    version: 0
                },
                Step::Check {
                    path: item.clone(),
                    version: 0
                },
                Step::Delete {
                    path: at(claim),
                    version: 0
                },
            ],
            "{file}"
        );
        assert!(
            codes(&plan.work.guards).contains(&"consumer_disconnected"),
            "{file}"
        );
        assert!(codes(&plan.warnings).contains(&"no_undo"), "{file}");
        assert_eq!(plan.confirm.expected, at(queue).name());
        assert_eq!(plan.work.identities[1].session, Some(SessionId(session)));
        assert_eq!(
            plan.work.identities.len(),
            2,
            "the item and the claim: {file}"
        );

        let forced = return_item(&with_connection(true), Tail, true).unwrap();
        let [
            Step::Touch { .. },
            Step::Move { from, .. },
            Step::Delete { .. },
        ] = forced.work.steps.as_slice()
        else {
            panic!("{file}: {:?}", forced.work.steps)
        };

        assert_eq!(*from, item);
        assert!(
            codes(&forced.warnings).contains(&"processed_twice"),
            "{file}"
        );

        // An old report does not count.
        let stale = with_connection(false);
        let later = stale.next(
            stale.tree.clone(),
            stale.info.clone(),
            Timestamp(stale.at.0 + 60_000),
        );

        assert_eq!(
            return_item(&later, Same, false),
            Err(RefusalCode::ConsumerAlive),
            "{file}"
        );
    }
}

#[test]
fn item_is_not_returned_without_claims() {
    let flat = fixture("curator-5.7-queue");
    assert_eq!(
        give_back(&flat, "/r/curator-5.7/queue", 0, Same, true),
        Err(RefusalCode::NotAllowed)
    );
}

#[test]
fn deletion_of_queue_warns_if_consumers_stop() {
    for (file, path, warns) in [
        ("kazoo-2.11-queue", "/r/kazoo-2.11/queue", true),
        ("curator-5.7-queue", "/r/curator-5.7/queue", true),
        ("curator-5.7-delay-queue", "/r/curator-5.7", true),
        (
            "curator-5.7-simple-queue",
            "/r/curator-5.7/simple-queue",
            false,
        ),
    ] {
        let recorded = fixture(file);
        let plan = try_plan(&recorded, &Action::DeleteTree(target(&recorded, path))).unwrap();
        assert_eq!(
            codes(&plan.warnings).contains(&"consumers_stop"),
            warns,
            "{file}"
        );
    }
}

/// The prefix and the data of the new item.
fn put(file: &str, queue: &str, change: fn(&mut Put)) -> Result<(String, Vec<u8>), RefusalCode> {
    let mut put = Put {
        queue: at(queue),
        data: Bytes(b"hi".to_vec()),
        priority: None,
        not_before: None,
        id: None,
    };
    change(&mut put);

    try_plan(&fixture(file), &Action::Put(put)).map(|plan| {
        let Some(Step::Create { prefix, data, .. }) = plan.work.steps.last() else {
            panic!("{:?}", plan.work.steps)
        };
        (prefix.as_str().to_owned(), data.0.clone())
    })
}

#[test]
fn new_item_is_named_and_framed_like_the_recipe() {
    let check = |file: &str, queue: &str, change: fn(&mut Put), prefix: &str, data: &[u8]| {
        assert_eq!(
            put(file, queue, change),
            Ok((format!("{queue}/{prefix}"), data.to_vec())),
            "{file}"
        );
    };

    let framed = b"\0\x01\0\x01\x01\0\0\0\x02hi\x02";
    check(
        "kazoo-2.11-queue",
        "/r/kazoo-2.11/queue",
        |_| (),
        "entry-100-",
        b"hi",
    );
    check(
        "curator-5.7-queue",
        "/r/curator-5.7/queue",
        |_| (),
        "queue-",
        framed,
    );

    check(
        "curator-5.7-simple-queue",
        "/r/curator-5.7/simple-queue",
        |_| (),
        "qn-",
        b"hi",
    );

    let priority = |put: &mut Put| put.priority = Some(5);
    check(
        "kazoo-2.11-locking-queue",
        "/r/kazoo-2.11/lqueue",
        priority,
        "entries/entry-005-",
        b"hi",
    );

    let id = |put: &mut Put| put.id = Some("a/b|c".into());
    check(
        "curator-5.7-id-queue",
        "/r/curator-5.7/idqueue",
        id,
        "queue-|a_b_c|",
        framed,
    );

    let negative = |put: &mut Put| put.priority = Some(-3);
    check(
        "curator-5.7-priority-queue",
        "/r/curator-5.7/pqueue",
        negative,
        "queue-0FFFFFFFD",
        framed,
    );

    let time = |put: &mut Put| put.not_before = Some(Due::At(Timestamp(1_795_471_474_750)));
    check(
        "curator-5.7-delay-queue",
        "/r/curator-5.7/dqueue",
        time,
        "queue-|1A20A70803E|",
        framed,
    );
}

#[test]
fn invalid_item_is_not_put() {
    assert_eq!(
        put("curator-5.7-id-queue", "/r/curator-5.7/idqueue", |_| ()),
        Err(RefusalCode::BadRequest)
    );

    let large = put("curator-5.7-queue", "/r/curator-5.7/queue", |put| {
        put.data.0 = vec![0; Put::MAX_DATA + 1];
    });
    assert_eq!(large, Err(RefusalCode::BadRequest));
    assert_eq!(
        put("curator-5.7-queue", "/r/nowhere", |_| ()),
        Err(RefusalCode::NoQueue)
    );
}

#[test]
fn recorded_item_has_the_same_frame() {
    let recorded = fixture("curator-5.7-queue");
    let znode = recorded
        .tree
        .get(&at("/r/curator-5.7/queue/queue-0000000000"))
        .unwrap();
    assert_eq!(znode.data(), b"\0\x01\0\x01\x01\0\0\0\x08item-one\x02");
}

#[test]
fn batch_combines_single_plans() {
    let recorded = fixture("kazoo-2.11-queue");
    let queue = "/r/kazoo-2.11/queue";
    let items = views::items(&recorded, &at(queue), 0, 9).unwrap();
    let batch = |actions: Vec<Action>| try_plan(&recorded, &Action::Batch(Batch { actions }));

    let letter = |item: &Item| {
        Action::DeadLetter(DeadLetter {
            target: Target::from(item),
            to: None,
        })
    };

    let plan = batch(items.iter().map(letter).collect()).unwrap();
    assert_eq!(plan.work.identities.len(), 3);
    let directories = plan
        .work
        .steps
        .iter()
        .filter(|step| matches!(step, Step::CreateDirectory { .. }))
        .count();
    assert_eq!(
        (directories, plan.work.steps.len()),
        (1, 1 + 3 * 2),
        "the directory is created once"
    );
    assert_eq!(plan.scope, at(queue));
    assert_eq!(plan.confirm.expected, "3");

    let tail = |item: &Item| Action::Requeue(Target::from(item).into());
    assert_eq!(batch(Vec::new()), Err(RefusalCode::BadRequest));
    assert_eq!(
        batch(vec![tail(&items[0]), tail(&items[0])]),
        Err(RefusalCode::BadRequest),
        "the same item twice"
    );
    assert_eq!(
        batch(vec![tail(&items[0]), letter(&items[1])]),
        Err(RefusalCode::BadRequest),
        "two types"
    );

    let first = Action::Requeue(Requeue {
        to: QueueEnd::Head,
        ..Target::from(&items[2]).into()
    });
    assert_eq!(batch(vec![first]), Err(RefusalCode::BadRequest));

    let nested = Action::Batch(Batch {
        actions: vec![tail(&items[0])],
    });
    assert_eq!(batch(vec![nested]), Err(RefusalCode::BadRequest));

    let mut recreated = items[1].clone();
    recreated.czxid = Zxid(1);
    assert_eq!(
        batch(vec![tail(&items[0]), tail(&recreated)]),
        Err(RefusalCode::Changed)
    );
    let many = (0..=Batch::MAX_ACTIONS).map(|_| tail(&items[0])).collect();
    assert_eq!(batch(many), Err(RefusalCode::BadRequest));
}

#[test]
fn likely_and_application_queues_refuse_actions() {
    let recorded = fixture("clickhouse-replicated");
    let queue = "/clickhouse/task_queue/ddl";
    let target = Target::from(&item(&recorded, queue, 0));
    for action in [
        Action::Requeue(target.clone().into()),
        Action::DeadLetter(DeadLetter {
            target: target.clone(),
            to: None,
        }),
        Action::GiveBack(GiveBack {
            target: target.clone(),
            to: Same,
            force: true,
        }),
        Action::Put(Put {
            queue: at(queue),
            data: Bytes::default(),
            priority: None,
            not_before: None,
            id: None,
        }),
    ] {
        assert_eq!(
            try_plan(&recorded, &action),
            Err(RefusalCode::NotAllowed),
            "{}",
            action.kind()
        );
    }

    assert_eq!(target.path.parent(), ZnodePath::parse(queue).ok());
    // The console's server refuses a plan with this warning unless a policy rule allows it.
    let deletion = try_plan(&recorded, &Action::DeleteTree(target)).unwrap();
    assert!(codes(&deletion.warnings).contains(&"protection"));
}
