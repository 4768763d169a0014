//! Tests locks and queues whose clients behave differently from what the znode names suggest. Each
//! fault is paired with a similar healthy case.
//!
//! A *late unlock* happens when a released holder finishes its work and deletes the lock's znode,
//! which by then belongs to its successor. That successor does the same to the next holder, and so
//! on, in a *chain*.

use std::fmt::Display;
use std::sync::Arc;

use zooscope_model::views::Query as _;
use zooscope_model::{Input, ReleasedHolder, Revision, SessionReport};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::Requeue;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::history::problem::{Cause, CausesQuery};
use zooscope_protocol::tree::queue::QueueState;
use zooscope_protocol::{
    Action, ClientInfo, FindingCode, SessionId, Severity, Step, Target, Timestamp, Zxid,
};

use crate::restricted::NameRules;
use crate::support::{
    Watches, all_queues, assert_contains, at, codes, expect_finding, find, item, lock_at, target,
    try_plan, watches, with_report,
};
use crate::test_tree::{TestTree, guid};

const LOCK: &str = "/orders/lock";
const STUCK: (FindingCode, Severity) = (FindingCode::HeldLong, Severity::Critical);
const UNSURE: (FindingCode, Severity) = (FindingCode::HeldLong, Severity::Warn);
const RELEASED: FindingCode = FindingCode::ReleasedHolderAlive;

/// A console that sees every change. Time passes only in [`Self::wait`].
struct Run {
    zk: TestTree,
    now: Revision,
    next_number: u32,
}

impl Run {
    fn new() -> Self {
        let mut zk = TestTree::default();
        zk.clock = Some(zk.now());
        Self {
            now: zk.revision(),
            zk,
            next_number: 0,
        }
    }

    /// Starts with a single-znode lock that four sessions have held in turn, for a second each.
    fn with_single_lock(path: &str, name: fn(i64) -> String) -> Self {
        let mut run = Self::new();
        for session in (1..=4).cycle().take(32) {
            run.create(path, session, &name(session));
            run.wait(1_000);
            run.delete(path);
        }
        run
    }

    fn create(&mut self, path: &str, session: i64, data: &str) {
        self.zk.create(path, session, data.as_bytes());
        self.now = self.zk.after(&self.now);
    }

    /// Adds a contender, and returns the path of its znode.
    fn join(&mut self, label: &str, session: i64, data: &str) -> String {
        let znode = format!("{label}{:010}", self.next_number);
        self.next_number += 1;
        self.create(&znode, session, data);
        znode
    }

    fn delete(&mut self, path: &str) {
        self.zk.delete(path);
        self.now = self.zk.after(&self.now);
    }

    fn wait(&mut self, ms: i64) {
        let end = self.zk.now().0 + ms;
        while self.zk.now().0 < end {
            self.zk.clock = Some(Timestamp(end.min(self.zk.now().0 + 1_000)));
            if let Some(next) = self.now.tick(self.zk.now()) {
                self.now = next;
            }
        }
    }

    /// Applies a report in which every server lists its watches.
    fn report(&mut self, lock: &str, watched: Watches<'_>) {
        let mut report = watches(&self.now, lock, 0, watched);
        report.at = self.zk.now();
        for watches in report.watches.values_mut() {
            watches.at = report.at;
            watches.reported =
                Arc::new((1..99).map(|id| (SessionId(id), Zxid(i64::MAX))).collect());
        }
        self.now = with_report(&self.now, report);
    }

    fn report_sessions(&mut self, sessions: &[i64]) {
        let clients = sessions
            .iter()
            .map(|id| (SessionId(*id), ClientInfo::default()));
        let report = SessionReport {
            at: self.zk.now(),
            clients: clients.collect(),
            lists_all_sessions: true,
            ..SessionReport::default()
        };
        self.now = with_report(&self.now, report);
    }

    /// Session 1 hangs, and an operator releases it.
    fn release_hung_holder(&mut self) {
        self.create(LOCK, 1, "worker-1");
        self.wait(40_000);

        let plan = try_plan(&self.now, &Action::Release(target(&self.now, LOCK))).unwrap();
        assert!(codes(&plan.warnings).contains(&"may_delete_successor"));
        let released = ReleasedHolder::of_plan(&self.now, &plan, self.zk.now());
        self.now = (self.now).apply(Input::ReleasedHolders(released), self.zk.now());
        self.now = (self.now).apply(
            Input::ForcedEnds(vec![target(&self.now, LOCK).czxid]),
            self.zk.now(),
        );
        self.delete(LOCK);
    }

    /// Lets the sessions hold the lock in turn. Each hold lasts for `ms`, and the next one follows
    /// at once.
    fn hand_over(&mut self, sessions: &[i64], ms: i64) {
        for session in sessions.iter().cycle().take(40) {
            self.create(LOCK, *session, &worker(*session));
            self.wait(ms);
            self.delete(LOCK);
        }
    }

    fn causes(&self) -> Vec<Cause> {
        CausesQuery.answer(&self.now, &Unrestricted)
    }

    fn verdicts(&self) -> Vec<(FindingCode, Severity)> {
        let findings = self.causes().into_iter().map(|cause| cause.finding);
        findings.map(|it| (it.code(), it.severity)).collect()
    }

    fn sentence(&self) -> String {
        self.causes()[0].finding.sentence_at(self.now.at)
    }

    fn holder_name(&self, lock: &str) -> String {
        lock_at(&self.now, lock).holders.remove(0).identity.unwrap()
    }
}

fn worker(session: i64) -> String {
    format!("worker-{session}")
}

#[test]
fn late_unlock_warns_until_the_lock_stays_free() {
    let mut run = Run::with_single_lock(LOCK, worker);
    run.release_hung_holder();

    // Each holder loses its znode halfway through its work.
    run.hand_over(&[2, 3, 1, 4], 500);
    assert_eq!(run.verdicts(), [(RELEASED, Severity::Warn)]);
    assert_contains(&run.sentence(), "until it has been free for 2 seconds");

    run.report_sessions(&[2, 3, 4]);
    run.hand_over(&[2, 3, 4], 500);
    run.wait(1_000);
    run.hand_over(&[2, 3, 4], 500);
    assert_eq!(run.verdicts(), [(RELEASED, Severity::Warn)]);

    run.wait(2_000);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn pause_before_the_late_unlock_proves_nothing() {
    let mut run = Run::with_single_lock(LOCK, worker);
    run.release_hung_holder();
    run.wait(10_000);
    run.hand_over(&[2, 3, 1, 4], 500);
    assert_eq!(run.verdicts(), [(RELEASED, Severity::Warn)]);

    run.wait(2_000);
    assert_eq!(run.verdicts(), [(RELEASED, Severity::Info)]);
}

#[test]
fn end_of_the_session_is_no_proof_amid_short_holds() {
    for (hold_ms, expected) in [(500, &[(RELEASED, Severity::Warn)][..]), (1_000, &[])] {
        let mut run = Run::with_single_lock(LOCK, worker);
        run.release_hung_holder();
        run.hand_over(&[2, 3, 4], hold_ms);
        run.report_sessions(&[2, 3, 4]);
        run.hand_over(&[2, 3, 4], hold_ms);
        assert_eq!(run.verdicts(), expected, "{hold_ms}");
    }
}

#[test]
fn single_long_holds_do_not_end_a_chain() {
    let mut run = Run::with_single_lock(LOCK, worker);
    run.release_hung_holder();
    run.hand_over(&[2, 3, 4], 500);
    run.report_sessions(&[2, 3, 4]);

    for _ in 0..12 {
        run.create(LOCK, 2, "worker-2");
        run.wait(4_000);
        run.delete(LOCK);
        run.hand_over(&[3, 4, 2], 500);
    }
    assert_eq!(run.verdicts(), [(RELEASED, Severity::Warn)]);
}

#[test]
fn past_holders_that_watch_are_blocked() {
    let mut run = Run::with_single_lock(LOCK, worker);
    run.create(LOCK, 1, "worker-1");
    run.wait(65_000);
    assert_eq!(run.verdicts(), [UNSURE]);

    // The lock is watched by its holder, and by a session that has never held it.
    run.report(LOCK, &[(LOCK, &[1, 9])]);
    assert_eq!(run.verdicts(), [UNSURE]);

    run.report(LOCK, &[(LOCK, &[1, 2, 3, 9])]);
    run.report("/other", &[]);
    assert_eq!(run.verdicts(), [STUCK]);
    assert_contains(&run.sentence(), "worker-1 is blocking 2 clients");
    assert_eq!(run.causes()[0].harm.blocked, 2);

    let names = |revision: &Revision| {
        let watchers = lock_at(revision, LOCK).watchers.into_iter();
        Vec::from_iter(watchers.map(|watcher| watcher.name))
    };
    assert_eq!(names(&run.now), [2, 3].map(|id| Some(worker(id))));

    let rules = NameRules {
        masked: "lock",
        ..NameRules::default()
    };
    let masked = Revision::restricted(&Arc::new(run.zk.after(&run.now)), &rules, None);
    assert_eq!(names(&masked), [None, None]);

    run.report(LOCK, &[]);
    assert_eq!(run.verdicts(), [UNSURE]);
}

#[test]
fn watchers_of_a_guess_cause_only_a_warning() {
    let mut run = Run::with_single_lock("/orders/next", worker);
    run.create("/orders/next", 1, "worker-1");
    run.wait(65_000);
    run.report("/orders/next", &[("/orders/next", &[2, 3])]);
    assert_eq!(run.verdicts(), [UNSURE]);
}

#[test]
fn watchers_of_an_earlier_hold_do_not_count() {
    let mut run = Run::with_single_lock(LOCK, worker);
    run.create(LOCK, 1, "worker-1");
    run.report(LOCK, &[(LOCK, &[2, 3])]);
    run.wait(1_000);
    run.delete(LOCK);

    run.create(LOCK, 2, "worker-2");
    run.wait(65_000);
    assert_eq!(run.verdicts(), [UNSURE]);
}

/// Lets other contenders come and go behind one holder for over a minute, and returns the holder's
/// znode. With `is_timeout`, they watch the holder while they are in line.
fn pass_long_holder(run: &mut Run, label: &dyn Fn(u32) -> String, is_timeout: bool) -> String {
    let join =
        |run: &mut Run, session| run.join(&label(run.next_number), session, &worker(session));
    for session in (1..=4).cycle().take(16) {
        let holder = join(run, session);
        run.wait(3_000 + session * 250);
        run.delete(&holder);
    }

    let holder = join(run, 1);
    // The formula only varies the stays between 1.5 and 4 seconds.
    for stay_ms in (0..30).map(|turn| 1_500 + turn * 770 % 2_500) {
        let passer = join(run, 2);
        run.wait(stay_ms);
        let watched: Watches<'_> = &[(&holder, &[2])];
        run.report("/l", if is_timeout { watched } else { &[] });
        run.delete(&passer);
    }
    holder
}

#[test]
fn contenders_that_pass_are_not_blocked_unless_they_watch() {
    let hand_written = |_| "/l/lock-r_".to_owned();
    let curator = |number| format!("/l/_c_{}-lock-", guid(number));

    for label in [&hand_written as &dyn Fn(u32) -> String, &curator] {
        let mut run = Run::new();
        pass_long_holder(&mut run, label, true);
        assert_eq!(run.verdicts(), [STUCK], "{}", label(0));

        let mut run = Run::new();
        let holder = pass_long_holder(&mut run, label, false);
        let second = run.join(&label(98), 2, "worker-2");
        for _ in 0..3 {
            run.wait(25_000);
            run.report("/l", &[]);
        }
        assert_eq!(run.verdicts(), [UNSURE], "{}", label(0));
        assert_eq!(find(&run.now, FindingCode::NeverWakes), None);
        assert_eq!(
            lock_at(&run.now, "/l").blame.doubt,
            Some(HoldDoubt::Sharing)
        );
        let cause = run.causes().remove(0);
        assert_eq!((cause.harm.blocked, cause.fix), (0, None));

        run.join(&label(99), 3, "worker-3");
        run.wait(65_000);
        run.report("/l", &[(&holder, &[3])]);
        assert_eq!(run.verdicts(), [STUCK], "{second}");
        assert_contains(&run.sentence(), "worker-1 is blocking 1 client.");
    }
}

#[test]
fn watch_of_an_earlier_attempt_blocks_no_reader() {
    let mut run = Run::new();
    let holder = pass_long_holder(&mut run, &|_| "/l/lock-r_".to_owned(), false);

    // Session 2 timed out as a writer earlier, and now reads at the same time as session 3.
    for _ in 0..30 {
        let readers = [2, 3].map(|session| run.join("/l/lock-r_", session, &worker(session)));
        for reader in readers {
            run.wait(1_000);
            run.report("/l", &[(&holder, &[2])]);
            run.delete(&reader);
        }
        assert_eq!(run.verdicts(), [UNSURE]);
    }
}

#[test]
fn waiter_that_watches_past_the_second_shows_two_holders() {
    // The third contender watches the one at index `watched`. If it watches the first, the second
    // may be a holder too. If it watches the second, that one is a waiter without a watch, and will
    // never wake.
    for (watched, is_asleep) in [(0, false), (1, true)] {
        let mut run = Run::new();
        let line = [1, 2, 3].map(|number: u32| {
            let label = format!("/l/_c_{}-lock-", guid(number));
            run.join(&label, number.into(), &worker(number.into()))
        });

        for _ in 0..2 {
            run.wait(5_000);
            run.report("/l", &[(&line[watched], &[3])]);
        }
        assert_eq!(find(&run.now, FindingCode::NeverWakes).is_some(), is_asleep);
    }
}

#[test]
fn second_holder_with_equal_holds_is_no_sleeping_waiter() {
    let mut run = Run::new();
    let join = |run: &mut Run, session| {
        let label = format!("/l/_c_{}-lock-", guid(run.next_number));
        run.join(&label, session, &worker(session))
    };

    let mut first = join(&mut run, 1);
    let mut has_alarm = Vec::new();
    for session in [2, 1].into_iter().cycle().take(8) {
        let second = join(&mut run, session);
        for _ in 0..2 {
            run.wait(5_000);
            run.report("/l", &[]);
        }
        has_alarm.push(find(&run.now, FindingCode::NeverWakes).is_some());
        run.delete(&std::mem::replace(&mut first, second));
    }
    assert!(has_alarm[0], "one silent waiter proves nothing");
    assert_eq!(has_alarm[5..], [false; 3]);
}

#[test]
fn name_that_all_clients_share_gets_the_session() {
    for label in ["/l/lock-", "/l/lock_n"] {
        let mut run = Run::new();
        let first = run.join(label, 1, "xxxx");
        let second = run.join(label, 2, "xxxx");
        assert_eq!(run.holder_name("/l"), "xxxx", "its hold had begun");

        run.delete(&first);
        assert_eq!(run.holder_name("/l"), "xxxx (0x0000000000000002)");
        let third = run.join(label, 3, "web");
        run.join(label, 1, "xxxx");
        assert_eq!(run.holder_name("/l"), "xxxx (0x0000000000000002)");

        run.delete(&second);
        assert_eq!(run.holder_name("/l"), "web");
        run.delete(&third);
        assert_eq!(run.holder_name("/l"), "xxxx");
    }

    let mut run = Run::with_single_lock(LOCK, |_| "xxxx".to_owned());
    run.create(LOCK, 3, "xxxx");
    assert_eq!(run.holder_name(LOCK), "xxxx (0x0000000000000003)");
}

#[test]
fn restarted_client_keeps_its_plain_name() {
    let mut run = Run::new();
    for session in 1..9 {
        let holder = run.join("/l/lock-", session, "billing");
        assert_eq!(run.holder_name("/l"), "billing");
        run.delete(&holder);
    }
}

fn item_name(number: u32) -> String {
    format!("item-{number:010}")
}

fn with_items(queues: &[impl Display]) -> Run {
    let mut run = Run::new();
    for (queue, number) in queues
        .iter()
        .flat_map(|queue| (0..60).map(move |n| (queue, n)))
    {
        run.create(&format!("/{queue}/{}", item_name(number)), 0, "job");
    }
    run
}

#[test]
fn claims_that_end_with_their_items_are_paired() {
    let queues = Vec::from_iter((0..10).map(|number| format!("queue-{number}")));
    let mut run = with_items(&queues);
    let claim = |queue: &str, number| format!("/assigned/{queue}|{}", item_name(number));

    // All queues move in step. In each, the second worker finishes first.
    for first in (0..20).step_by(2) {
        let work = queues
            .iter()
            .flat_map(|queue| [(queue, first + 1), (queue, first)]);
        for ((queue, number), session) in work.clone().zip(1..) {
            run.create(&claim(queue, number), session, "");
        }
        run.wait(1_000);
        for (queue, number) in work {
            run.delete(&format!("/{queue}/{}", item_name(number)));
            run.delete(&claim(queue, number));
        }
    }

    run.create(&claim("queue-1", 20), 7, "");
    assert_eq!(all_queues(&run.now).len(), queues.len());
    assert_eq!(item(&run.now, "/queue-1", 0).taken_by, Some(SessionId(7)));
    assert_eq!(run.verdicts(), []);

    let free = Target::from(&item(&run.now, "/queue-2", 0));
    let plan = try_plan(&run.now, &Action::Requeue(Requeue::from(free))).unwrap();
    let path = at(&claim("queue-2", 20));
    assert_eq!(plan.work.steps[0], Step::TryLock { path });

    run.wait(40_000);
    let hung = expect_finding(&run.now, FindingCode::TakenLong);
    assert_eq!(hung.members[1], at(&claim("queue-1", 20)));
}

#[test]
fn lock_with_the_numbers_of_the_items_is_no_claim() {
    let mut run = with_items(&["jobs"]);
    for number in 0..10 {
        let turn = format!("/locks/jobs/{number:010}");
        run.create(&turn, 1 + i64::from(number % 2), "");
        run.delete(&format!("/jobs/{}", item_name(number)));
        run.delete(&turn);
    }

    run.create("/locks/jobs/0000000010", 7, "");
    assert_eq!(item(&run.now, "/jobs", 0).taken_by, None);
}

#[test]
fn workers_confirm_a_queue_in_any_order_and_a_registry_does_not() {
    // Four workers finish each round of four items slightly out of order. The second order jumps
    // all over the 60 items.
    let by_workers = (0..6).flat_map(|round| [3, 1, 2, 0].map(|worker| round * 4 + worker));
    let at_random = (1..=24).map(|step| step * 37 % 60);

    for (order, is_queue) in [
        (Vec::from_iter(by_workers), true),
        (at_random.collect(), false),
    ] {
        let mut run = with_items(&["jobs"]);
        for number in order {
            run.delete(&format!("/jobs/{}", item_name(number)));
        }

        let first = Target::from(&item(&run.now, "/jobs", 0));
        let plan = try_plan(&run.now, &Action::Requeue(Requeue::from(first)));
        assert_eq!(plan.is_ok(), is_queue);
    }
}

#[test]
fn urgent_item_is_stuck_only_once_a_newer_one_has_left() {
    let mut run = Run::new();
    let older = Vec::from_iter((0..80).map(|_| run.join("/mail/entry-100-", 0, "mail")));
    run.wait(1_000);
    run.join("/mail/entry-000-", 0, "urgent");

    for item in &older[..70] {
        run.wait(5_000);
        run.delete(item);
    }
    assert_eq!(run.verdicts(), [(FindingCode::StuckHead, Severity::Info)]);
    assert_contains(&run.sentence(), "only older items have left");
    assert_ne!(all_queues(&run.now)[0].state, Some(QueueState::Stuck));

    let newer = run.join("/mail/entry-001-", 0, "mail");
    run.delete(&newer);
    assert_eq!(run.verdicts(), [(FindingCode::StuckHead, Severity::Warn)]);
}

#[test]
fn plan_says_where_a_new_priority_puts_the_item() {
    let mut run = Run::new();
    for priority in [0, 0, 5, 5, 9] {
        run.join(&format!("/mail/entry-{priority:03}-"), 0, "mail");
    }

    for (index, priority, expected) in [
        (0, 9, "goes last, behind 4 other items"),
        (4, 0, "goes behind 2 of the 4 other items"),
        (0, 4, "goes behind 1 of the 4 other items"),
    ] {
        let requeue = Requeue {
            priority: Some(priority),
            ..Requeue::from(Target::from(&item(&run.now, "/mail", index)))
        };
        let plan = try_plan(&run.now, &Action::Requeue(requeue)).unwrap();
        assert_contains(&plan.effects[0].to_string(), expected);
    }
}
