//! Tests locks that are recognised only by how they change hands, and healthy patterns that
//! resemble them. All thresholds are the defaults.

use zooscope_model::{Input, Revision, views};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, ClusterStatus, Confidence, FindingCode, Severity, Step, Timestamp,
};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::support::{
    all_locks, at, codes, declaration, declarations, info, lock_at, target, try_plan,
};
use crate::test_tree::{TestTree, hex};

type Verdict = (FindingCode, Severity);

const OVERDUE: Verdict = (FindingCode::HeldLong, Severity::Warn);
const STUCK: Verdict = (FindingCode::HeldLong, Severity::Critical);

/// A tree in which the console sees every change.
struct Scene {
    zk: TestTree,
    now: Revision,
    numbers: u32,
}

impl Scene {
    fn new() -> Self {
        let zk = TestTree::default();
        Self {
            now: zk.revision(),
            zk,
            numbers: 0,
        }
    }

    /// Creates a znode. In `form`, `#` stands for a sequence number and `?` for an id. Session 0
    /// creates a persistent znode.
    fn create(&mut self, form: &str, session: i64) -> String {
        let path = form
            .replace('#', &format!("{:010}", self.numbers))
            .replace('?', &self.numbers.to_string());
        self.numbers += 1;

        self.zk
            .create(&path, session, format!("worker-{session}").as_bytes());
        self.now = self.zk.after(&self.now);
        path
    }

    fn delete(&mut self, path: &str) {
        self.zk.delete(path);
        self.now = self.zk.after(&self.now);
    }

    fn wait(&mut self, seconds: i64) {
        self.zk.advance(seconds);
        if let Some(next) = self.now.tick(self.zk.now()) {
            self.now = next;
        }
    }

    fn hold(&mut self, form: &str, session: i64, seconds: i64) {
        let path = self.create(form, session);
        self.wait(seconds - 1);
        self.delete(&path);
    }

    fn take_turns(&mut self, form: &str, sessions: &[i64], turns: usize) {
        for session in sessions.iter().cycle().take(turns) {
            self.hold(form, *session, 1);
        }
    }

    fn verdicts(&self) -> Vec<Verdict> {
        let causes = views::causes(&self.now).into_iter();
        causes
            .map(|cause| (cause.finding.code(), cause.finding.severity))
            .collect()
    }

    fn verdicts_after(&mut self, seconds: i64) -> Vec<Verdict> {
        self.wait(seconds);
        self.verdicts()
    }

    #[track_caller]
    fn assert_no_lock(&mut self) {
        assert_eq!(self.verdicts_after(3_600), []);
        assert!(
            all_locks(&self.now)
                .iter()
                .all(|lock| lock.confidence != Confidence::Observed)
        );
    }

    fn restart(&mut self) {
        let at = self.zk.now();
        let first = Revision::first(info(ClusterStatus::Scanning), at);
        self.now = self
            .zk
            .after(&first.apply(Input::Lessons(self.now.lessons().clone()), at));
    }
}

#[test]
fn numbered_lock_is_found_by_any_name() {
    for form in [
        "/invoice/seq-#",
        "/invoice/#",
        "/invoice/n_#",
        "/invoice/worker-#",
        "/invoice/lock-#",
        "/invoice/write-#",
    ] {
        // Unless its name suggests a lock, the lock is only a guess. `write-` is the name in
        // ZooKeeper's recipe for shared locks.
        let stuck = if form.contains("lock") || form.contains("write") {
            STUCK
        } else {
            OVERDUE
        };

        let mut scene = Scene::new();
        scene.take_turns(form, &[1, 2, 3], 13);
        let [holder, ..] = [2, 3, 1].map(|session| scene.create(form, session));

        assert_eq!(scene.verdicts_after(28), [], "{form}");
        assert_eq!(
            scene.verdicts_after(1),
            [(FindingCode::HeldLong, Severity::Warn)],
            "{form}"
        );
        assert_eq!(scene.verdicts_after(30), [stuck], "{form}");
        assert_same_views(&scene.now, &recorded_znodes(&scene.now), form);

        scene.restart();
        assert_eq!(scene.verdicts_after(5), [stuck], "{form}");

        let plan = try_plan(&scene.now, &Action::Release(target(&scene.now, &holder))).unwrap();
        assert!(codes(&plan.warnings).contains(&"observed_lock"), "{form}");
    }
}

#[test]
fn nine_handovers_leave_a_lock_uncertain() {
    let mut scene = Scene::new();
    // The first hold of each of the three sessions is no handover, so 12 holds give nine. Ten are
    // needed.
    scene.take_turns("/stock/lock-#", &[1, 2, 3], 12);
    let holder = scene.create("/stock/lock-#", 1);

    let plan = try_plan(&scene.now, &Action::Release(target(&scene.now, &holder)));
    assert!(codes(&plan.unwrap().warnings).contains(&"uncertain_lock"));
}

#[test]
fn lock_of_one_znode_is_overdue_after_30_seconds() {
    for (form, sessions) in [
        ("/jobs/import", &[1, 2, 3][..]),
        ("/locks/order-?", &[1, 2]),
        ("/jobs/import.lock", &[0]),
    ] {
        let mut scene = Scene::new();
        scene.take_turns(form, sessions, 14);
        let holder = scene.create(form, sessions[0]);

        assert_eq!(scene.verdicts_after(29), [], "{form}");
        assert_eq!(scene.verdicts_after(1), [OVERDUE], "{form}");

        // The first scan takes a different code path for a tree of this size.
        (0..1_000).for_each(|number| scene.zk.dir(&format!("/other/{number}")));
        scene.restart();
        assert_eq!(scene.verdicts(), [OVERDUE], "{form}");

        let plan = try_plan(&scene.now, &Action::Release(target(&scene.now, &holder))).unwrap();
        assert_eq!(
            codes(&plan.warnings)[1..3],
            ["observed_lock", "may_delete_successor"]
        );
        assert!(matches!(plan.work.steps[..], [Step::Delete { .. }]));
    }
}

#[test]
fn free_lock_of_one_znode_stays_listed() {
    let mut scene = Scene::new();
    scene.take_turns("/jobs/import", &[1, 2], 14);
    assert!(lock_at(&scene.now, "/jobs/import").is_free());

    scene.delete("/jobs");
    assert_eq!(all_locks(&scene.now), []);

    scene.take_turns("/locks/order-?", &[1, 2], 100);
    assert!(all_locks(&scene.now).len() < 10);
}

#[test]
fn held_siblings_are_no_group() {
    let mut scene = Scene::new();
    scene.take_turns("/locks/order-?", &[1, 2], 12);
    let held = [1, 2].map(|session| at(&scene.create("/locks/order-?", session)));

    assert!(
        all_locks(&scene.now)
            .into_iter()
            .map(|lock| lock.path)
            .eq(held)
    );
}

#[test]
fn declared_lock_needs_no_handovers() {
    for (turns, limit_s) in [(0, 300), (5, 30)] {
        let mut scene = Scene::new();
        let job = declaration("job", "/job", DeclaredKind::SingleZnode, "job");
        scene.now = scene
            .now
            .apply(Input::Declarations(declarations([job])), scene.zk.now());

        scene.take_turns("/job", &[1], turns);
        scene.create("/job", 1);
        assert_eq!(scene.verdicts_after(limit_s - 1), []);
        assert_eq!(scene.verdicts_after(1), [OVERDUE]);
    }
}

#[test]
fn restarts_flags_and_markers_are_no_locks() {
    let restarts = Vec::from_iter(1..=30);
    let twins = [
        ("/service/scheduler", &restarts[..]),
        ("/service/gateway/seq-#", &restarts),
        ("/flags/maintenance", &[1]),
        ("/flags/maintenance", &[0]),
        ("/running/import-?", &[1, 2, 3]),
        ("/service/scheduler-leader", &[1, 2, 3]),
        ("/service/candidate-#", &[1, 2, 3]),
    ];

    for (form, sessions) in twins {
        let mut scene = Scene::new();
        scene.take_turns(form, sessions, 30);
        scene.create(form, sessions[0]);
        scene.assert_no_lock();
    }
}

#[test]
fn rolling_restarts_are_no_handovers() {
    let mut scene = Scene::new();
    for session in 1..=50 {
        scene.create("/gateway/seq-#", session);
        if session > 10 {
            scene.delete(&scene.zk.nth_child("/gateway", 0));
        }
    }
    scene.assert_no_lock();
}

#[test]
fn shards_that_move_together_are_no_locks() {
    let mut scene = Scene::new();
    let shards = ["/owners/shard-1", "/owners/shard-2"];

    for round in 0..30 {
        let owned = shards.map(|shard| scene.create(shard, 1 + round % 2));
        owned.iter().for_each(|shard| scene.delete(shard));
    }
    scene.create(shards[0], 1);
    scene.assert_no_lock();
}

#[test]
fn owner_of_many_named_shards_may_restart() {
    let mut scene = Scene::new();
    let shards: Vec<_> = (0..20).map(|_| scene.create("/locks/shard-?", 1)).collect();
    shards.iter().for_each(|shard| scene.delete(shard));

    scene.create(&shards[0], 2);
    scene.assert_no_lock();
}

#[test]
fn verdict_is_withdrawn_if_clients_work_side_by_side() {
    let form = "/running/seq-#";
    let mut scene = Scene::new();
    scene.take_turns(form, &[1, 2], 14);
    assert_eq!(
        lock_at(&scene.now, "/running").confidence,
        Confidence::Observed
    );

    for _ in 0..4 {
        let slow = scene.create(form, 1);
        scene.hold(form, 2, 2);
        scene.delete(&slow);
    }
    scene.create(form, 1);
    scene.create(form, 2);
    scene.assert_no_lock();
}

/// A kazoo lock whose holder hangs after some short holds. Also returns the form of its contenders.
fn hung_kazoo_lock(turns: usize) -> (Scene, String) {
    let form = format!("/report/{}__lock__#", hex(1));
    let mut scene = Scene::new();
    scene.take_turns(&form, &[1, 2], turns);
    scene.create(&form, 1);
    (scene, form)
}

#[test]
fn attempts_without_a_wait_stay_a_warning() {
    const WARNING: Verdict = (FindingCode::HeldLong, Severity::Warn);
    let (mut scene, form) = hung_kazoo_lock(12);

    for minute in 0..20 {
        scene.wait(58);
        let attempt = scene.create(&form, 2);
        let during = scene.verdicts();

        scene.zk.delete(&attempt);
        let soon = Timestamp(scene.now.at.0 + 20);
        scene.now = scene
            .now
            .next(scene.zk.tree.clone(), scene.now.info.clone(), soon);
        assert!(
            minute < 3 || during == [WARNING] && scene.verdicts() == [WARNING],
            "{minute}: {during:?}"
        );
    }
}

#[test]
fn timeouts_of_a_possible_standby_stay_a_warning() {
    let (mut scene, form) = hung_kazoo_lock(0);
    (0..200).for_each(|_| scene.hold(&form, 2, 3));

    let between = scene.verdicts();
    scene.create(&form, 2);
    assert_eq!(between, [(FindingCode::HeldLong, Severity::Warn)]);
    assert_eq!(scene.verdicts_after(2), between);
}

mod heavy {
    use super::*;

    #[test]
    fn recurring_timeouts_are_as_severe_as_a_patient_waiter() {
        for (timeout_s, pause_s) in [(1, 5), (3, 200), (45, 10), (150, 60)] {
            let (mut patient, form) = hung_kazoo_lock(12);
            let (mut scene, _) = hung_kazoo_lock(12);
            patient.create(&form, 2);
            let mut waiter = scene.create(&form, 2);

            for second in 1..900 {
                // In each cycle, the waiter queues, gives up after `timeout_s`, and stays away for
                // `pause_s`. Except in its first pause, the verdict must equal that for the patient
                // waiter.
                match second % (timeout_s + pause_s) {
                    0 => waiter = scene.create(&form, 2),
                    phase if phase == timeout_s => scene.delete(&waiter),
                    _ => scene.wait(1),
                }

                let expected = patient.verdicts_after(1);
                if (timeout_s..=timeout_s + pause_s).contains(&second) {
                    let is_back = second == timeout_s + pause_s;
                    assert!(
                        is_back || scene.verdicts().is_empty(),
                        "one timeout counts at {second} s"
                    );
                } else {
                    assert_eq!(scene.verdicts(), expected, "{timeout_s} s, at {second} s");
                }
            }

            assert_eq!(scene.verdicts(), [STUCK]);
            assert_same_views(&scene.now, &recorded_znodes(&scene.now), "timeouts");
            scene.delete(&scene.zk.nth_child("/report", 0));
            assert!(!scene.verdicts().contains(&STUCK));
        }
    }
}
