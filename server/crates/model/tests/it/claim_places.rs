//! Directories of claims that are learned or declared, and hand-written queues. A *claim* is the
//! znode with which a consumer marks an item as taken, and a queue's *place* is the directory of
//! its claims.

use std::ops::Range;
use std::sync::Arc;

use zooscope_model::{Catalog, DeclaredRecipe, Input, Revision, plan, views};
use zooscope_protocol::action::{DeadLetter, GiveBack, Requeue, ReturnPosition};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Action, Declaration, Plan, RefusalCode, SessionId, Step, Target};

use crate::restricted::NameRules;
use crate::support::{
    after_seconds, all_locks, all_queues, assert_contains, at, codes, declaration, declarations,
    framed, item, try_plan,
};
use crate::test_tree::TestTree;

/// A tree in which the console sees every change. Items with the prefix `queue-` are Curator's.
struct Scene {
    zk: TestTree,
    now: Revision,
    prefix: &'static str,
}

impl Scene {
    /// Each queue gets 20 items.
    fn new(prefix: &'static str, queues: &[&str]) -> Self {
        let zk = TestTree::default();
        let mut scene = Self {
            now: zk.revision(),
            zk,
            prefix,
        };
        for queue in queues {
            (0..20).for_each(|number| scene.create(queue, number, 0));
        }
        scene
    }

    fn create(&mut self, directory: &str, number: i64, session: i64) {
        let path = format!("{directory}/{}{number:010}", self.prefix);
        self.zk.create(&path, session, &framed(path.as_bytes()));
        self.now = self.zk.after(&self.now);
    }

    fn delete(&mut self, directory: &str, number: i64) {
        self.zk
            .delete(&format!("{directory}/{}{number:010}", self.prefix));
        self.now = self.zk.after(&self.now);
    }

    /// Two sessions process the items in turn. Each item is claimed in the directories `places`.
    /// Then the znodes with its number are deleted from the directories `deletions`, in that order.
    fn work(&mut self, numbers: Range<i64>, places: &[&str], deletions: &[&str]) {
        for number in numbers {
            for place in places {
                self.create(place, number, 1 + number % 2);
            }
            for directory in deletions {
                self.delete(directory, number);
            }
        }
    }

    fn requeue(&self, queue: &str) -> Result<Plan, RefusalCode> {
        let target = Target::from(&item(&self.now, queue, 0));
        try_plan(&self.now, &Action::Requeue(Requeue::from(target)))
    }

    /// Returns the session that has taken the first item of a queue.
    fn consumer(&self, queue: &str) -> Option<i64> {
        item(&self.now, queue, 0).taken_by.map(|SessionId(id)| id)
    }

    fn declare(&mut self, all: impl IntoIterator<Item = Declaration>) {
        self.now = self
            .now
            .apply(Input::Declarations(declarations(all)), self.now.at);
    }
}

fn claims(path: &str, place: &str) -> Declaration {
    Declaration {
        claims: Some(place.to_owned()),
        ..Declaration::new("jobs".to_owned(), path.to_owned())
    }
}

#[test]
fn three_items_show_the_place_which_outlasts_a_restart() {
    for prefix in ["queue-", "task-", "n_"] {
        for (count, expected) in [(2, None), (3, Some(7))] {
            let mut scene = Scene::new(prefix, &["/jobs"]);
            scene.work(0..count, &["/a/b"], &["/jobs", "/a/b"]);
            scene.create("/a/b", count, 7);
            assert_eq!(scene.consumer("/jobs"), expected, "{prefix}");

            let saved = scene.now.lessons().clone();
            scene.now = scene
                .zk
                .revision()
                .apply(Input::Lessons(saved), scene.zk.now());
            assert_eq!(scene.consumer("/jobs"), expected, "{prefix}");
        }
    }
}

#[test]
fn siblings_in_lockstep_are_not_confused() {
    // `of_a` and `of_b` are the places of the queues `a` and `b`. Both queues process the same
    // numbers, so only the order of the deletions shows which place belongs to which queue. The
    // last order below does not show that.
    let [a, b, of_a, of_b] = ["/queue-1", "/queue-2", "/busy-1", "/busy-2"];

    for prefix in ["queue-", "task-", "element"] {
        for (deletions, expected) in [
            ([a, of_a, b, of_b], [Some(7), Some(8)]),
            ([of_a, a, of_b, b], [Some(7), Some(8)]),
            ([a, b, of_a, of_b], [None, None]),
        ] {
            let mut scene = Scene::new(prefix, &[a, b]);
            scene.work(0..15, &[of_a, of_b], &deletions);
            scene.create(of_a, 15, 7);
            scene.create(of_b, 15, 8);
            scene.create(of_b, 16, 9);

            assert_eq!(
                [a, b].map(|queue| scene.consumer(queue)),
                expected,
                "{prefix} {deletions:?}"
            );
            assert_eq!(all_locks(&scene.now), []);
            assert_eq!(all_queues(&scene.now).len(), 2);
        }
    }
}

#[test]
fn busy_queue_does_not_get_the_claims_of_another() {
    let mut scene = Scene::new("queue-", &["/a", "/b"]);
    scene.work(0..10, &["/locks"], &["/a", "/locks", "/b"]);
    scene.create("/locks", 10, 7);

    assert_eq!(scene.requeue("/a"), Err(RefusalCode::Taken));
    assert_eq!(scene.consumer("/b"), None);
}

#[test]
fn known_queue_does_not_get_the_place_of_a_later_one() {
    let mut scene = Scene::new("queue-", &["/a", "/b"]);
    scene.work(0..3, &["/x"], &["/x", "/a", "/b"]);
    scene.work(3..6, &["/x", "/y"], &["/x", "/a", "/y", "/b"]);
    scene.create("/x", 6, 7);
    scene.create("/y", 6, 8);

    assert_eq!(scene.consumer("/a"), Some(7));
    assert_eq!(scene.consumer("/b"), Some(8));
}

#[test]
fn learned_place_follows_the_consumers() {
    let mut scene = Scene::new("queue-", &["/jobs"]);
    scene.work(0..3, &["/old"], &["/jobs", "/old"]);
    scene.work(3..6, &["/new"], &["/jobs", "/new"]);
    scene.create("/new", 6, 7);

    assert_eq!(scene.consumer("/jobs"), Some(7));
}

#[test]
fn plans_warn_until_the_place_is_declared() {
    for prefix in [
        "queue-",
        "queue-100000005",
        "queue-|order-7|",
        "queue-|18BCFE56800|",
    ] {
        let mut scene = Scene::new(prefix, &["/app/jobs"]);
        let warns = |scene: &Scene| {
            codes(&scene.requeue("/app/jobs").unwrap().warnings).contains(&"lock_path_unknown")
        };
        assert!(warns(&scene), "{prefix}");

        scene.declare([claims("/app/*", "{parent}/busy/{name}")]);
        assert!(!warns(&scene), "{prefix}");

        scene.create("/app/busy/jobs", 0, 7);
        assert_eq!(scene.requeue("/app/jobs"), Err(RefusalCode::Taken));
        assert_eq!(
            scene.now.catalog,
            Catalog::of(&scene.zk.tree, scene.now.declarations().clone())
        );

        scene.declare([]);
        assert!(warns(&scene), "{prefix}");
    }
}

#[test]
fn younger_namesake_counts_as_a_claim_in_an_unknown_place() {
    let mut scene = Scene::new("queue-", &["/jobs"]);
    scene.create("/mailer/in-progress", 0, 7);

    let restarted = after_seconds(scene.zk.revision(), 60);
    for now in [&scene.now, &restarted] {
        let target = Target::from(&item(now, "/jobs", 0));
        for action in [
            Action::Requeue(target.clone().into()),
            Action::Delete(target.clone()),
            Action::DeadLetter(DeadLetter {
                target: target.clone(),
                to: None,
            }),
            Action::GiveBack(GiveBack {
                target,
                to: ReturnPosition::Same,
                force: true,
            }),
        ] {
            let refusal = plan(now, "", &action).unwrap_err();
            assert_eq!(refusal.code, RefusalCode::Taken);
            assert_contains(
                &refusal.to_string(),
                "`/mailer/in-progress/queue-0000000000`",
            );
            assert_contains(&refusal.to_string(), "`claims`");
        }

        let unclaimed = Target::from(&item(now, "/jobs", 1));
        assert!(try_plan(now, &Action::Delete(unclaimed)).is_ok());
    }

    scene.delete("/mailer/in-progress", 0);
    assert!(scene.requeue("/jobs").is_ok());
}

#[test]
fn namesake_with_another_explanation_is_no_claim() {
    let mut older = Scene::new("queue-", &[]);
    older.create("/elsewhere", 0, 7);
    older.create("/jobs", 0, 0);

    let mut persistent = Scene::new("queue-", &["/jobs"]);
    persistent.create("/elsewhere", 0, 0);

    let mut of_other_queue = Scene::new("queue-", &["/jobs", "/other"]);
    of_other_queue.declare([claims("/other", "/elsewhere")]);
    of_other_queue.create("/elsewhere", 0, 7);

    let mut declared_place = Scene::new("queue-", &["/jobs"]);
    declared_place.declare([claims("/jobs", "/busy")]);
    declared_place.create("/elsewhere", 0, 7);

    let mut of_lock = Scene::new("queue-", &["/jobs"]);
    let members = r"queue-(?<sequence>\d+)";
    of_lock.declare([declaration(
        "lock",
        "/elsewhere",
        DeclaredKind::Mutex,
        members,
    )]);
    of_lock.create("/elsewhere", 0, 7);

    let scenes = [older, persistent, of_other_queue, declared_place, of_lock];
    for (index, scene) in scenes.iter().enumerate() {
        assert_eq!(scene.requeue("/jobs").err(), None, "scene {index}");
    }
}

#[test]
fn lock_of_a_library_in_the_place_stays_a_lock() {
    let mut scene = Scene::new("queue-", &["/jobs"]);
    scene.work(0..3, &["/locks"], &["/jobs", "/locks"]);
    assert_eq!(all_locks(&scene.now), []);

    let holder = format!("/locks/{:032x}__lock__0000000003", 7);
    scene.zk.create(&holder, 7, b"worker");
    let now = after_seconds(scene.zk.after(&scene.now), 20);

    assert_eq!(all_locks(&now).len(), 1);
    let findings = views::queue(&now, &at("/jobs")).unwrap().findings;
    assert!(
        findings
            .iter()
            .all(|finding| !finding.members.contains(&at(&holder)))
    );
}

#[test]
fn invalid_place_is_refused() {
    for place in ["locks", "/jobs", "/locks/*", "/locks/{queue}"] {
        let error = DeclaredRecipe::new(claims("/jobs", place)).unwrap_err();
        assert_eq!(error.key(), "claims", "{place}");
    }
}

#[test]
fn vanished_container_is_created_before_the_claim_is_tried() {
    let mut scene = Scene::new("queue-", &["/jobs"]);
    scene.work(0..3, &["/locks"], &["/jobs", "/locks"]);
    scene.zk.delete("/locks");
    scene.now = scene.zk.after(&scene.now);

    let expected = [
        Step::CreateDirectory {
            path: at("/locks"),
            acl_of: at("/jobs"),
        },
        Step::TryLock {
            path: at("/locks/queue-0000000003"),
        },
    ];
    assert_eq!(scene.requeue("/jobs").unwrap().work.steps[..2], expected);
}

#[test]
fn rules_of_the_place_apply() {
    let mut scene = Scene::new("queue-", &["/jobs"]);
    let frozen = Declaration {
        actions: false,
        ..Declaration::new("frozen".to_owned(), "/locks".to_owned())
    };
    scene.declare([claims("/jobs", "/locks"), frozen]);
    assert!(scene.requeue("/jobs").is_err());

    scene.create("/locks", 0, 7);
    let full = Arc::new(scene.now);
    for (hidden, in_flight) in [("other", Some(1)), ("locks", None)] {
        let visible = Revision::restricted(
            &full,
            &NameRules {
                hidden,
                ..NameRules::default()
            },
            None,
        );

        assert_eq!(
            views::queue(&visible, &at("/jobs")).unwrap().in_flight,
            in_flight
        );
        assert_eq!(
            item(&visible, "/jobs", 0).taken_by.is_some(),
            in_flight.is_some()
        );
    }
}

#[test]
fn hand_written_queue_can_be_requeued_after_ten_items() {
    for prefix in ["element", "task-", "n_"] {
        let mut scene = Scene::new(prefix, &["/work"]);
        scene.work(0..9, &[], &["/work"]);
        assert!(scene.requeue("/work").is_err(), "{prefix}");

        scene.delete("/work", 9);
        let warnings = codes(&scene.requeue("/work").unwrap().warnings);
        assert!(
            warnings.contains(&"observed_queue") && warnings.contains(&"lock_path_unknown"),
            "{warnings:?}"
        );
    }
}

#[test]
fn trimmed_log_and_stack_are_not_confirmed() {
    let mut scene = Scene::new("event-", &["/feed", "/stack"]);
    for number in 0..18 {
        scene.create("/feed", 20 + number, 0);
        scene.delete("/feed", number);
        scene.delete("/stack", 19 - number);
    }

    assert!(scene.requeue("/feed").is_err());
    assert!(scene.requeue("/stack").is_err());
}
