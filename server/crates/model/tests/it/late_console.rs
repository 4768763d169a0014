//! Tests what a console that starts during an incident can infer from a lock's counters and times.
//! Each stuck lock is paired with elections that look similar.

use std::collections::VecDeque;

use zooscope_model::{Input, Record, Revision, Tree, views};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{ClusterStatus, FindingCode, Severity, Stat, Timestamp, Zxid};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::support::{at, info, live_revision, lock_at};
use crate::test_tree::{guid, hex};

const PATH: &str = "/app/locks/payroll";
const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
const DAY: i64 = 24 * 60 * MINUTE;

type Verdict = (FindingCode, Severity);
const STUCK: Verdict = (FindingCode::HeldLong, Severity::Critical);
const UNSURE: Verdict = (FindingCode::HeldLongOrElection, Severity::Warn);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Library {
    Kazoo,
    Curator,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Ensemble {
    Quiet,
    /// Other clients write once in each millisecond.
    Busy,
}

/// The stats that ZooKeeper would give a lock's directory and its contenders.
#[derive(Debug, Clone)]
struct History {
    ensemble: Ensemble,
    now: i64,
    zxid: i64,
    directory: Stat,
    /// The contenders in line, each with its sequence number.
    line: VecDeque<(u32, Stat)>,
}

impl History {
    fn new(ensemble: Ensemble) -> Self {
        let mut history = Self {
            ensemble,
            now: 1_700_000_000_000,
            zxid: 1,
            directory: Stat::default(),
            line: VecDeque::new(),
        };
        history.directory = history.create();
        history
    }

    fn create(&mut self) -> Stat {
        self.zxid += 1;
        Stat {
            czxid: Zxid(self.zxid),
            mzxid: Zxid(self.zxid),
            pzxid: Zxid(self.zxid),
            ctime: Timestamp(self.now),
            mtime: Timestamp(self.now),
            ..Stat::default()
        }
    }

    fn pass(&mut self, ms: i64) -> &mut Self {
        self.now += ms;
        if self.ensemble == Ensemble::Busy {
            self.zxid += ms;
        }
        self
    }

    fn count_child(&mut self, change: i32) -> &mut Self {
        self.directory.cversion += 1;
        self.directory.num_children += change;
        self.directory.pzxid = Zxid(self.zxid);
        self
    }

    /// A client that already has a session joins the line.
    fn join(&mut self) -> &mut Self {
        let stat = Stat {
            ephemeral_owner: self.zxid,
            ..self.create()
        };
        self.line
            .push_back((self.directory.children_created(), stat));
        self.count_child(1)
    }

    /// A new process opens a session and queues.
    fn start(&mut self) -> &mut Self {
        self.zxid += 1;
        self.join()
    }

    /// Removes a contender. That takes one transaction, whether its znode is deleted or its session
    /// ends.
    fn leave(&mut self, place: usize) -> &mut Self {
        self.zxid += 1;
        self.line.remove(place).unwrap();
        self.count_child(-1)
    }

    fn leave_last(&mut self) -> &mut Self {
        self.leave(self.line.len() - 1)
    }

    /// Does something `count` times, and lets `ms` pass after each.
    fn repeat(&mut self, count: u32, ms: i64, step: fn(&mut Self) -> &mut Self) -> &mut Self {
        for _ in 0..count {
            step(self).pass(ms);
        }
        self
    }

    /// Lets `count` clients take and release the free lock, one every `ms`.
    fn holds(&mut self, count: u32, ms: i64) -> &mut Self {
        self.repeat(count, ms, |lock| lock.join().leave(0))
    }

    /// Adds `count` contenders whose sessions already exist, as the clients of a lock have.
    fn line_up(&mut self, count: u32) -> &mut Self {
        self.repeat(count, 500, Self::join)
    }

    /// Starts `count` processes that each open a session and queue, as the candidates of an
    /// election do.
    fn daemons(&mut self, count: u32) -> &mut Self {
        self.repeat(count, 500, Self::start)
    }

    fn leader_restarts(&mut self, count: u32, ms: i64) -> &mut Self {
        self.repeat(count, ms, |election| election.leave(0).start())
    }

    fn standby_crashes(&mut self, count: u32, ms: i64) -> &mut Self {
        self.repeat(count, ms, |election| election.leave_last().start())
    }

    /// Lets a client queue and give up at once, `count` times.
    fn polls(&mut self, count: u32, ms: i64) -> &mut Self {
        self.repeat(count, ms, |lock| lock.join().leave_last())
    }

    fn tree(&self, library: Library) -> Tree {
        let record = |stat| Record {
            stat,
            ..Record::default()
        };

        let mut tree = Tree::default();
        tree.put_with_ancestors(&at(PATH), record(self.directory));
        for &(number, stat) in &self.line {
            let name = match library {
                Library::Kazoo => format!("{}__lock__{number:010}", hex(number)),
                Library::Curator => format!("_c_{}-lock-{number:010}", guid(number)),
            };
            tree.put(&at(&format!("{PATH}/{name}")), record(stat));
        }
        tree
    }

    /// Returns the first revision of a console that starts now.
    fn first_look(&self, library: Library) -> Revision {
        live_revision(self.tree(library), Timestamp(self.now))
    }

    #[track_caller]
    fn assert_first_look(&self, expected: Verdict) {
        for library in [Library::Kazoo, Library::Curator] {
            let found = verdicts(&self.first_look(library));
            assert_eq!(found, [expected], "{library:?} {:?}", self.ensemble);
        }
    }

    /// Checks the verdict of a console that starts after 70 seconds without a change, and of one
    /// that starts after a week.
    #[track_caller]
    fn assert_stays(&self, expected: Verdict) {
        for ms in [70 * SECOND, 7 * DAY] {
            self.clone().pass(ms).assert_first_look(expected);
        }
    }
}

fn verdicts(revision: &Revision) -> Vec<Verdict> {
    let causes = views::causes(revision).into_iter();
    causes
        .map(|cause| (cause.finding.code(), cause.finding.severity))
        .collect()
}

/// A new directory in each kind of ensemble.
fn directories() -> [History; 2] {
    [Ensemble::Quiet, Ensemble::Busy].map(History::new)
}

#[test]
fn busy_lock_that_stopped_is_critical_at_first_look() {
    for mut lock in directories() {
        lock.holds(300, 23).line_up(6).assert_stays(STUCK);
    }
}

#[test]
fn lock_with_19_waiters_shows_its_hold_as_an_estimate() {
    let mut lock = History::new(Ensemble::Busy);
    lock.line_up(20)
        .repeat(2_000, 400, |lock| lock.leave(0).join());
    lock.assert_stays(STUCK);

    let revision = lock.pass(12 * MINUTE).first_look(Library::Kazoo);
    let sentence = views::causes(&revision)[0].finding.sentence_at(revision.at);
    let hold = "19 clients. Held /app/locks/payroll for ≤ 12m ";
    assert!(sentence.contains(hold), "{sentence}");
    assert!(
        sentence.ends_with(" (typically under 0.5 s, estimated)."),
        "{sentence}"
    );

    let shown = lock_at(&revision, PATH);
    assert_eq!(shown.kind_evidence, KindEvidence::Counters);
    assert_eq!(shown.usual_hold_ms, Some(500));
    assert!(shown.usual_hold_estimated);
    assert_same_views(&revision, &recorded_znodes(&revision), PATH);
}

#[test]
fn stuck_lock_stays_critical_while_clients_come_and_go() {
    for mut lock in directories() {
        lock.holds(5_000, 400).line_up(20).pass(70 * SECOND);

        // An operator restarts all waiters.
        let mut restarted = lock.clone();
        restarted.repeat(19, SECOND, |lock| lock.leave(1).start());
        restarted.assert_stays(STUCK);

        lock.repeat(300, 400, History::join)
            .assert_first_look(STUCK);
    }
}

#[test]
fn verdict_lasts_while_the_line_grows_or_its_head_gives_up() {
    let mut lock = History::new(Ensemble::Quiet);
    lock.holds(100, 23).line_up(3).pass(70 * SECOND);
    let first = lock.first_look(Library::Kazoo);
    let first = first.tick(first.at).unwrap();
    assert_eq!(verdicts(&first), [STUCK]);

    lock.line_up(12).leave(1).leave(1).pass(70 * SECOND);
    let tree = lock.tree(Library::Kazoo);
    let later = first.next(tree, info(ClusterStatus::Live), Timestamp(lock.now));
    assert_eq!(verdicts(&later), [STUCK]);

    // The tree alone no longer shows that this is a lock.
    lock.assert_first_look(UNSURE);
}

#[test]
fn few_waiters_need_more_evidence_in_a_busy_ensemble() {
    for (ensemble, holds, hold_ms, expected) in [
        (Ensemble::Quiet, 100, 400, STUCK),
        (Ensemble::Quiet, 99, 400, UNSURE),
        (Ensemble::Quiet, 300, 5 * SECOND, STUCK),
        (Ensemble::Busy, 300, 5 * SECOND, UNSURE),
        (Ensemble::Busy, 300, 23, UNSURE),
        (Ensemble::Busy, 1_000, 23, STUCK),
        (Ensemble::Busy, 1_000, 400, UNSURE),
        (Ensemble::Busy, 100_000, 400, STUCK),
    ] {
        let mut lock = History::new(ensemble);
        lock.holds(holds, hold_ms).line_up(3).assert_stays(expected);
    }
}

#[test]
fn election_is_not_critical_after_years_of_restarts() {
    for count in [2, 3, 5, 20] {
        for mut election in directories() {
            election.daemons(count).assert_stays(UNSURE);

            for _ in 0..1_000 {
                election.pass(DAY).leader_restarts(count, 5 * SECOND);
            }
            election.assert_stays(UNSURE);
        }
    }
}

#[test]
fn large_election_is_not_critical_after_a_few_deployments() {
    for (deployments, pause) in [(8, MINUTE), (30, 30 * MINUTE)] {
        let mut election = History::new(Ensemble::Busy);
        election.daemons(100);
        for _ in 0..deployments {
            election.pass(pause).leader_restarts(100, 100);
        }
        election.assert_stays(UNSURE);
    }
}

#[test]
fn election_is_not_critical_after_its_standby_has_crashed() {
    for (count, crash_ms) in [(2, 20), (3, 20), (3, SECOND), (5, SECOND), (9, 10 * SECOND)] {
        for mut election in directories() {
            election.daemons(count).standby_crashes(500, crash_ms);
            election.assert_stays(UNSURE);

            // The former standby is now the leader, so its crashes happened before the present
            // holder's term.
            election.leader_restarts(count - 1, SECOND);
            election.assert_stays(UNSURE);

            election.standby_crashes(500, crash_ms);
            election.assert_stays(UNSURE);
        }
    }
}

#[test]
fn standby_that_reconnected_for_long_shows_no_lock() {
    for mut election in directories() {
        election.daemons(2).standby_crashes(5_000, 20);

        let mut later = election.clone();
        later.pass(DAY).leader_restarts(1, 0).assert_stays(UNSURE);

        election.leader_restarts(1, 0).standby_crashes(500, 20);
        election.assert_stays(UNSURE);
    }
}

#[test]
fn fleet_that_was_in_a_crash_loop_shows_no_lock() {
    for (count, restart_ms) in [(3, 1_200), (5, 2_000), (9, 30_000)] {
        for mut election in directories() {
            let crash_ms = restart_ms / i64::from(count);
            election.daemons(count).leader_restarts(5_000, crash_ms);
            election.assert_stays(UNSURE);
        }
    }
}

#[test]
fn standbys_that_poll_show_no_lock() {
    for count in [2, 20] {
        for mut election in directories() {
            election.daemons(count).polls(200_000, 100);
            election.leader_restarts(count, 100).polls(1_000, 100);
            election.assert_first_look(UNSURE);
        }
    }
}

#[test]
fn idle_past_hides_a_busy_hour() {
    for mut lock in directories() {
        lock.pass(365 * DAY).holds(9_000, 400).line_up(20);
        lock.assert_stays(UNSURE);
    }
}

/// ZooKeeper removes an empty container, and the next client creates it again.
#[test]
fn new_container_tells_only_about_its_own_life() {
    for mut lock in directories() {
        lock.clone().holds(5, 23).line_up(20).assert_stays(UNSURE);
        lock.holds(200, 23).line_up(20).assert_stays(STUCK);
    }
}

#[test]
fn counter_that_a_copy_has_raised_shows_no_lock() {
    let mut election = History::new(Ensemble::Quiet);
    // Each child that comes and goes raises `cversion` by two, so this looks like 5,000 holds.
    election.directory.cversion = 2 * 5_000;
    election.pass(SECOND).daemons(3).assert_stays(UNSURE);
}

#[test]
fn long_holds_that_the_console_saw_outrank_the_counters() {
    let mut lock = History::new(Ensemble::Quiet);
    lock.holds(300, 23).line_up(6).pass(5 * MINUTE);
    let first = lock.first_look(Library::Kazoo);
    assert_eq!(verdicts(&first), [STUCK]);

    let lessons = serde_json::json!({"hold": {"recent_ms": vec![3_600_000; 5]}});
    let long_holds = serde_json::from_value(lessons).unwrap();
    let known = [(at(PATH), long_holds)].into_iter().collect();
    let restarted = first.apply(Input::Lessons(known), first.at);
    assert_eq!(verdicts(&restarted), [], "it may have waited until now");
    let later = restarted.tick(Timestamp(lock.now + 70 * SECOND)).unwrap();
    assert_eq!(verdicts(&later), [UNSURE]);

    let tree = lock.leave(0).tree(Library::Kazoo);
    let handed_over = first.next(tree, info(ClusterStatus::Live), first.at);
    let later = handed_over.tick(Timestamp(lock.now + 70 * SECOND)).unwrap();
    assert_eq!(verdicts(&later), [UNSURE]);
}

mod heavy {
    use super::*;

    #[test]
    fn standbys_that_time_out_and_queue_again_show_no_lock() {
        for (count, pause) in [(3, 50 * SECOND), (20, 5 * SECOND)] {
            for mut election in directories() {
                election.daemons(count);
                election.repeat(1_000, pause, |election| election.leave(1).join());
                election.leader_restarts(1, 0);

                for _ in 0..100 {
                    election.assert_first_look(UNSURE);
                    election.pass(pause).leave(1).join();
                }
            }
        }
    }
}
