//! Tests how locks are told from elections, the usual hold time, and faults of leaders. Each fault
//! is paired with a similar healthy case.

use std::sync::Arc;

use zooscope_model::views::Query as _;
use zooscope_model::{Input, ReleasedHolder, Revision, SessionReport, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::SetData;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::{Cause, CausesQuery};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, Bytes, ClientInfo, Declaration, FindingCode, LockKind, SessionId, Severity, Timestamp,
    Zxid,
};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::support::{
    assert_contains, at, codes, declarations, find, lock_at, overview, target, try_plan,
    with_report,
};
use crate::test_tree::{TestTree, guid, hex};

/// A console that sees every change of a tree.
struct Run {
    zk: TestTree,
    now: Revision,
    next_number: u32,
}

/// Builds the name of a contender without its sequence number, in the style of one library. The
/// argument makes the name unique.
type Prefix = fn(u32) -> String;

const KAZOO: Prefix = |object| format!("{}__lock__", hex(object));
const CURATOR: Prefix = |object| format!("_c_{}-lock-", guid(object));
const LATCH: Prefix = |object| format!("_c_{}-latch-", guid(object));
const GO: Prefix = |object| format!("_c_{}-lock-", hex(object));
const SOLR: Prefix = |object| format!("{object}-core_node{object}-n_");
const NUMBER: Prefix = |_| String::new();

impl Run {
    fn new() -> Self {
        let zk = TestTree::default();
        Self {
            now: zk.revision(),
            zk,
            next_number: 0,
        }
    }

    /// Changes the tree and publishes the next revision. Each create or delete takes one second on
    /// the test clock.
    fn change(&mut self, change: impl FnOnce(&mut TestTree)) {
        change(&mut self.zk);
        self.now = self.zk.after(&self.now);
    }

    /// Returns the znode of the contender.
    fn join(&mut self, lock: &str, prefix: Prefix, session: i64) -> String {
        self.next_number += 1;
        let number = self.next_number;
        let znode = format!("{lock}/{}{number:010}", prefix(number));

        self.change(|zk| zk.create(&znode, session, format!("api-{session}").as_bytes()));
        znode
    }

    fn leave(&mut self, znode: &str) {
        self.change(|zk| zk.delete(znode));
    }

    /// Runs `count` holds of one second each.
    fn short_holds(&mut self, lock: &str, prefix: Prefix, count: u32) {
        for _ in 0..count {
            let holder = self.join(lock, prefix, 1);
            self.leave(&holder);
        }
    }

    /// Simulates a write to the data of a znode by updating its Stat.
    fn write(&mut self, path: &str) {
        self.change(|zk| {
            zk.advance(1);
            let mut record = zk.tree.get(&at(path)).unwrap().record();
            record.stat.version += 1;
            record.stat.mtime = zk.now();
            record.stat.mzxid = Zxid(record.stat.pzxid.0 + 1);
            zk.tree.put(&at(path), record);
        });
    }

    /// Creates the znode or replaces it, within one change.
    fn put(&mut self, path: &str, session: i64, data: &str) {
        self.change(|zk| {
            if zk.tree.get(&at(path)).is_some() {
                zk.delete(path);
            }
            zk.create(path, session, data.as_bytes());
        });
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.change(|zk| zk.advance(1));
            if let Some(next) = self.now.tick(self.zk.now()) {
                self.now = next;
            }
        }
    }

    fn causes(&self) -> Vec<Cause> {
        CausesQuery.answer(&self.now, &Unrestricted)
    }

    /// Returns the code and severity of each root cause, without the findings that are only its
    /// symptoms.
    fn verdicts(&self) -> Vec<(FindingCode, Severity)> {
        let causes = self.causes().into_iter();
        causes
            .map(|cause| (cause.finding.code(), cause.finding.severity))
            .collect()
    }

    fn sentence(&self) -> String {
        self.causes()[0].finding.sentence_at(self.now.at)
    }
}

/// The verdict on a long hold of something that is known to be a lock.
const STUCK: (FindingCode, Severity) = (FindingCode::HeldLong, Severity::Critical);
/// The verdict on a long hold of something that may also be an election, where long terms are
/// normal.
const UNSURE: (FindingCode, Severity) = (FindingCode::HeldLongOrElection, Severity::Warn);

#[test]
fn long_hold_is_judged_by_layout_and_name() {
    // Each case has the path, the style of the contenders' names, the expected evidence for "lock
    // or election", and the verdict on a long hold. An election gets no verdict.
    let cases = [
        ("/locks/deploy", KAZOO, KindEvidence::Missing, Some(UNSURE)),
        (
            "/locks/deploy",
            CURATOR,
            KindEvidence::Missing,
            Some(UNSURE),
        ),
        ("/locks/deploy", GO, KindEvidence::Layout, Some(STUCK)),
        ("/locks/deploy", LATCH, KindEvidence::Layout, None),
        ("/app/leader", KAZOO, KindEvidence::Name, None),
        ("/app/leader/poller", CURATOR, KindEvidence::Name, None),
        ("/app/Leader-Election", GO, KindEvidence::Name, None),
        ("/app/election", NUMBER, KindEvidence::Name, None),
        (
            "/app/leader-board",
            KAZOO,
            KindEvidence::Missing,
            Some(UNSURE),
        ),
        (
            "/app/leader-board",
            NUMBER,
            KindEvidence::Missing,
            Some(UNSURE),
        ),
        ("/app/leader-board", GO, KindEvidence::Layout, Some(STUCK)),
        (
            "/leader/locks/deploy",
            KAZOO,
            KindEvidence::Missing,
            Some(UNSURE),
        ),
        (
            "/solr/overseer_elect/election",
            SOLR,
            KindEvidence::Application,
            None,
        ),
    ];

    for (path, prefix, evidence, verdict) in cases {
        let mut run = Run::new();
        if evidence == KindEvidence::Application {
            run.change(|zk| zk.ephemeral("/solr/overseer_elect/leader", 1));
        }
        (1..=9).for_each(|session| drop(run.join(path, prefix, session)));
        run.wait(700);

        let lock = lock_at(&run.now, path);
        assert_eq!(lock.kind_evidence, evidence, "{path} {}", prefix(1));
        assert_eq!(lock.kind == LockKind::Election, verdict.is_none(), "{path}");
        assert_eq!(run.verdicts(), Vec::from_iter(verdict), "{path}");
        assert_same_views(&run.now, &recorded_znodes(&run.now), path);
    }
}

#[test]
fn hold_without_evidence_proposes_no_release() {
    let mut run = Run::new();
    run.join("/locks/deploy", KAZOO, 1);
    run.join("/locks/deploy", KAZOO, 2);
    run.wait(29);
    assert_eq!(run.verdicts(), []);
    run.wait(1);
    assert_eq!(run.verdicts(), [UNSURE]);

    run.wait(700);
    let cause = run.causes().remove(0);
    assert_contains(&run.sentence(), "Held for 12m ");
    assert_contains(
        &run.sentence(),
        ", 1 waiting. api-1 holds /locks/deploy. It may be stuck",
    );
    assert_eq!(cause.fix, None);
    assert_eq!(cause.possible_elections, [at("/locks/deploy")]);
}

#[test]
fn restart_of_a_leader_of_many_shards_shows_no_lock() {
    let mut run = Run::new();
    let shards: Vec<String> = (0..12)
        .map(|shard| format!("/shards/shard-{shard}"))
        .collect();
    let terms: Vec<String> = shards
        .iter()
        .map(|shard| run.join(shard, KAZOO, 1))
        .collect();
    for shard in &shards {
        run.join(shard, KAZOO, 2);
    }

    run.change(|zk| terms.iter().for_each(|term| zk.delete(term)));
    for shard in &shards {
        run.join(shard, KAZOO, 3);
    }
    run.wait(700);

    assert_eq!(run.verdicts(), [UNSURE]);
}

#[test]
fn holder_that_takes_the_usual_time_is_not_blamed() {
    let mut run = Run::new();
    for _ in 0..10 {
        let holder = run.join("/locks/report", KAZOO, 1);
        run.wait(35);
        run.leave(&holder);
    }

    run.join("/locks/report", KAZOO, 1);
    run.join("/locks/report", KAZOO, 2);
    run.wait(35);
    assert_eq!(run.verdicts(), [(FindingCode::HeldLong, Severity::Info)]);

    run.wait(80);
    assert_eq!(run.verdicts(), [STUCK]);
}

#[test]
fn hold_of_the_oldest_reader_is_a_lower_bound() {
    const READER: Prefix = |object| format!("{}__rlock__", hex(object));
    let path = "/locks/catalog";
    let mut run = Run::new();

    let first = run.join(path, READER, 1);
    run.join(path, READER, 2);
    run.join(path, KAZOO, 3);
    run.wait(10);
    run.leave(&first);
    run.wait(70);

    let held = views::lock(&run.now, &at(path), 1).unwrap().time_held();
    let held = held.unwrap().text(run.now.at);
    assert!(held.starts_with('≥'), "{held}");
    assert!(run.sentence().contains(&held), "{}", run.sentence());
}

#[test]
fn declaration_outranks_name_and_short_holds() {
    let mark = |name: &str, path: &str, kind| Declaration {
        kind: Some(kind),
        ..Declaration::new(name.to_owned(), path.to_owned())
    };

    let mut run = Run::new();
    run.short_holds("/jobs", KAZOO, 12);
    for (path, session) in [("/jobs", 1), ("/jobs", 2), ("/leader", 3), ("/leader", 4)] {
        run.join(path, KAZOO, session);
    }
    run.wait(70);

    let marks = [
        mark("a", "/jobs", DeclaredKind::Election),
        mark("b", "/leader", DeclaredKind::Mutex),
    ];
    run.now = run
        .now
        .apply(Input::Declarations(declarations(marks)), run.now.at);
    assert_eq!(run.verdicts(), [STUCK]);
    assert_eq!(run.causes()[0].key().as_str(), "lock:/leader");
}

#[test]
fn go_lock_is_an_election_only_if_its_holder_writes() {
    let mut run = Run::new();
    run.change(|zk| zk.dir("/config"));
    run.write("/config");
    for (path, session) in [
        ("/config", 1),
        ("/config", 2),
        ("/core/_lock", 3),
        ("/core/_lock", 4),
    ] {
        run.join(path, GO, session);
    }
    run.write("/core/_lock");
    run.wait(70);

    assert_eq!(run.verdicts(), [STUCK]);
    assert_eq!(run.causes()[0].key().as_str(), "lock:/config");
    assert_eq!(
        lock_at(&run.now, "/core/_lock").kind_evidence,
        KindEvidence::HolderWrites
    );
    assert_same_views(&run.now, &recorded_znodes(&run.now), "written");
}

#[test]
fn short_holds_outrank_a_holder_that_writes() {
    let mut run = Run::new();
    run.short_holds("/key", GO, 12);
    run.join("/key", GO, 1);
    run.write("/key");
    run.join("/key", GO, 2);
    run.wait(70);

    assert_eq!(run.verdicts(), [STUCK]);
}

#[test]
fn short_holds_of_removed_siblings_show_a_lock() {
    let mut run = Run::new();
    for order in 1..=10 {
        let path = format!("/locks/order-{order}");
        run.short_holds(&path, CURATOR, 1);
        run.leave(&path);
    }
    for (path, session) in [
        ("/locks/order-17", 1),
        ("/locks/order-17", 2),
        ("/locks/other-1", 3),
        ("/locks/other-1", 4),
    ] {
        run.join(path, CURATOR, session);
    }
    run.wait(730);

    assert_eq!(run.verdicts(), [STUCK, UNSURE]);
    assert_contains(
        &run.sentence(),
        "api-1 is blocking 1 client. Held /locks/order-17 for 12m ",
    );
    assert_contains(&run.sentence(), " (typically 1.0 s).");
    assert_eq!(run.causes()[0].possible_elections, []);
    assert_eq!(
        lock_at(&run.now, "/locks/order-17").usual_hold_ms,
        Some(1_000)
    );
}

#[test]
fn holds_that_the_mirror_misses_show_a_lock() {
    let mut run = Run::new();
    run.change(|zk| zk.dir("/fast"));
    for number in 0..10 {
        run.change(|zk| {
            let holder = format!("/fast/{}{number:010}", KAZOO(number));
            zk.ephemeral(&holder, 1);
            zk.delete(&holder);
        });
    }
    run.join("/fast", KAZOO, 1);
    run.join("/fast", KAZOO, 2);
    run.wait(70);

    assert_eq!(run.verdicts(), [STUCK]);
}

/// Each restart hits the leader, so all but one of the candidates lead for a few seconds.
#[test]
fn rolling_restart_shows_no_lock_and_no_unstable_leader() {
    for (prefix, expected) in [(KAZOO, Some(UNSURE)), (LATCH, None)] {
        let mut run = Run::new();
        let join = |session| run.join("/scheduler", prefix, session);
        let candidates: Vec<String> = (1..=20).map(join).collect();
        run.wait(100);

        for (leader, session) in candidates.iter().zip(21..) {
            run.leave(leader);
            run.join("/scheduler", prefix, session);
            assert!(
                run.verdicts()
                    .iter()
                    .all(|(code, _)| *code != FindingCode::LeaderFlapping)
            );
        }

        run.wait(700);
        assert_eq!(run.verdicts(), Vec::from_iter(expected));
    }
}

#[test]
fn leader_that_keeps_changing_is_reported() {
    let mut run = Run::new();
    run.short_holds("/overlord", LATCH, 9);
    run.short_holds("/locks/busy", KAZOO, 30);
    assert_eq!(run.verdicts(), []);

    run.wait(60);
    run.short_holds("/overlord", LATCH, 9);
    assert_eq!(run.verdicts(), [], "the terms were not in a row");

    run.short_holds("/overlord", LATCH, 1);
    run.leave("/overlord");
    assert_eq!(
        run.verdicts(),
        [(FindingCode::LeaderFlapping, Severity::Warn)]
    );

    run.join("/overlord", LATCH, 1);
    run.wait(60);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn standbys_are_not_blocked() {
    let mut run = Run::new();
    for (path, prefix, sessions) in [
        ("/reports", LATCH, [1, 2]),
        ("/mail", LATCH, [2, 1]),
        ("/leader/poller", CURATOR, [1, 2]),
        ("/leader/twice", CURATOR, [1, 1]),
        ("/locks/order", CURATOR, [2, 1]),
    ] {
        for session in sessions {
            run.join(path, prefix, session);
        }
    }
    run.wait(20);

    assert_eq!(run.verdicts(), []);
    assert_eq!(views::deadlocks(&run.now), []);
    assert_eq!(overview(&run.now).waiter_count, 1);

    let election = lock_at(&run.now, "/reports");
    assert_eq!((election.waiter_count, election.blocked_total), (1, 0));
    assert_eq!(election.waiting_since, None);
}

#[test]
fn first_deadlock_is_critical_and_offers_marks() {
    let mut run = Run::new();
    run.short_holds("/a", KAZOO, 10);
    for (path, session) in [("/a", 1), ("/b", 2), ("/a", 2), ("/b", 1)] {
        run.join(path, KAZOO, session);
    }
    run.wait(30);

    assert_eq!(
        run.verdicts(),
        [(FindingCode::Deadlock, Severity::Critical)]
    );
    assert_eq!(run.causes()[0].possible_elections, [at("/b")]);
    assert_eq!(run.causes()[0].blockers.len(), 2);
}

#[test]
fn stuck_holder_is_not_blamed_on_a_possible_leader() {
    let mut run = Run::new();
    run.short_holds("/locks/pay", KAZOO, 10);
    for (path, session) in [
        ("/scheduler", 1),
        ("/scheduler", 2),
        ("/locks/pay", 2),
        ("/locks/pay", 3),
    ] {
        run.join(path, KAZOO, session);
    }
    run.wait(70);

    assert_eq!(run.verdicts(), [STUCK, UNSURE]);
    assert_eq!(run.causes()[0].key().as_str(), "lock:/locks/pay");
}

#[test]
fn standby_that_took_a_lock_later_is_not_deadlocked() {
    let mut run = Run::new();
    run.short_holds("/report", KAZOO, 10);
    for (path, session) in [
        ("/scheduler", 1),
        ("/scheduler", 2),
        ("/report", 2),
        ("/report", 1),
    ] {
        run.join(path, KAZOO, session);
    }
    run.wait(20);
    assert_eq!(run.verdicts(), []);

    run.wait(50);
    assert_eq!(run.verdicts(), [STUCK, UNSURE]);
    assert_eq!(run.causes()[0].key().as_str(), "lock:/report");
}

#[test]
fn wait_at_a_certain_lock_deadlocks_in_any_order() {
    let mut zk = TestTree::default();
    zk.go("/a", &[1, 2]);
    zk.kazoo("/b", &[2, 1]);

    assert_eq!(views::deadlocks(&zk.revision()).len(), 1);
}

#[test]
fn later_lock_outside_the_cycle_hides_no_deadlock() {
    let mut zk = TestTree::default();
    zk.kazoo_locks(&[("/a", &[1, 2]), ("/b", &[2, 1])]);
    zk.kazoo("/other", &[2, 3]);

    assert_eq!(views::deadlocks(&zk.revision()).len(), 1);
}

#[test]
fn fix_of_a_deadlock_prefers_a_certain_lock() {
    // Ten short holds prove that `/a` is a lock, so the fix releases it rather than `/b`, which may
    // be an election. Without that proof, the fix releases the one with the fewest waiters.
    for (holds, victim, reason) in [(10, "/a", "two leaders"), (0, "/b", "fewest waiters")] {
        let mut run = Run::new();
        run.short_holds("/a", KAZOO, holds);
        for (path, session) in [("/a", 1), ("/b", 2), ("/a", 2), ("/b", 1), ("/a", 3)] {
            run.join(path, KAZOO, session);
        }
        run.wait(30);

        assert_eq!(run.causes().remove(0).fix.unwrap().path, at(victim));
        assert_contains(&run.sentence(), reason);
    }
}

#[test]
fn edit_of_a_semaphore_limit_says_what_breaks() {
    let mut zk = TestTree::default();
    zk.semaphore("/busy", &[1], &[2]);
    zk.semaphore("/idle", &[], &[]);
    zk.kazoo("/mutex", &[1]);
    zk.create("/number", 0, b"1");
    let now = zk.revision();

    for (path, is_limit) in [
        ("/busy", true),
        ("/idle", true),
        ("/mutex", false),
        ("/number", false),
    ] {
        let edit = Action::SetData(SetData {
            target: target(&now, path),
            data: Bytes(b"2".to_vec()),
        });
        let warnings = codes(&try_plan(&now, &edit).unwrap().warnings);
        assert_eq!(warnings.contains(&"semaphore_limit"), is_limit, "{path}");
    }
}

#[test]
fn waiter_may_have_the_limit_from_before_an_edit() {
    let is_blocked = |run: &Run| find(&run.now, FindingCode::BlockedSemaphore).is_some();

    for is_edited in [false, true] {
        let mut run = Run::new();
        run.change(|zk| zk.semaphore("/s", &[1, 2], &[3]));
        run.leave(&run.zk.nth_child("/s", 0));
        if is_edited {
            run.write("/s");
        }
        run.wait(130);
        assert_eq!(is_blocked(&run), !is_edited);

        run.leave(&run.zk.nth_child("/s", 0));
        run.wait(130);
        assert!(is_blocked(&run), "any limit allows one lease");
    }
}

#[test]
fn semaphore_whose_holders_wait_for_more_leases_is_held_too_long() {
    const LEASE: Prefix = |object| format!("_c_{}-lease-", guid(object));

    let mut kazoo = Run::new();
    kazoo.change(|zk| zk.semaphore("/s", &[1, 2], &[1, 2]));

    let mut curator = Run::new();
    curator.join("/s/leases", LEASE, 1);
    curator.join("/s/leases", LEASE, 2);
    curator.change(|zk| zk.curator("/s/locks", &[1, 2]));
    curator.join("/s/leases", LEASE, 1);

    for mut run in [kazoo, curator] {
        run.wait(20);
        assert_eq!(run.verdicts(), []);
        run.wait(10);
        assert_eq!(run.verdicts(), [(FindingCode::HeldLong, Severity::Warn)]);
        assert_contains(&run.sentence(), "own session");
    }
}

const NO_LEADER: (FindingCode, Severity) = (FindingCode::LeaderExpired, Severity::Warn);

/// Deletes a znode, and reports three seconds later that its session expired, as the servers would.
fn expire(run: &mut Run, znode: &str) {
    let czxid = target(&run.now, znode).czxid;
    run.leave(znode);
    run.wait(3);

    run.now = run
        .now
        .apply(Input::Expiries(vec![(at(znode), czxid)]), run.now.at);
}

#[test]
fn expired_last_candidate_is_reported_until_one_returns() {
    let mut run = Run::new();
    let [leader, standby] = [1, 2].map(|session| run.join("/app/latch", LATCH, session));
    expire(&mut run, &leader);
    assert!(run.now.is_followed_holder(&at(&standby), run.now.at));

    expire(&mut run, &standby);
    run.leave("/app/latch");
    run.wait(25);
    assert_eq!(run.verdicts(), []);
    run.wait(1);
    assert_eq!(run.verdicts(), [NO_LEADER]);
    assert_contains(&run.sentence(), "its last candidate, api-2,");
    let finding = find(&run.now, FindingCode::LeaderExpired).unwrap();
    assert!(run.now.fault_persists(&finding));

    let next = run.join("/app/latch", LATCH, 3);
    assert_eq!(run.verdicts(), []);
    run.leave(&next);
    run.wait(60);
    assert_eq!(run.verdicts(), [], "this one has not expired");
    assert!(!run.now.fault_persists(&finding));
}

#[test]
fn expired_last_candidate_is_reported_for_an_hour() {
    let mut run = Run::new();
    let leader = run.join("/app/election", KAZOO, 1);
    expire(&mut run, &leader);

    run.wait(3_590);
    assert_eq!(run.verdicts(), [NO_LEADER]);
    run.wait(10);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn crash_is_reported_if_the_leader_expires_first() {
    let mut run = Run::new();
    run.change(|zk| {
        zk.dir("/kafka/controller_epoch");
        zk.ephemeral("/kafka/controller", 1);
        zk.ephemeral("/kafka/brokers/ids/2", 2);
    });

    expire(&mut run, "/kafka/controller");
    run.wait(30);
    assert_eq!(find(&run.now, FindingCode::LeaderExpired), None);

    expire(&mut run, "/kafka/brokers/ids/2");
    run.wait(1);
    assert!(find(&run.now, FindingCode::LeaderExpired).is_some());
}

#[test]
fn expiry_is_harmless_with_a_standby_or_at_a_lock() {
    let mut run = Run::new();
    run.change(|zk| zk.ephemeral("/solr/overseer_elect/leader", 9));
    let holders = [
        run.join("/app/latch", LATCH, 1),
        run.join("/locks/deploy", KAZOO, 2),
        run.join("/solr/overseer_elect/election", SOLR, 3),
    ];
    run.join("/app/latch", LATCH, 4);

    for holder in holders {
        expire(&mut run, &holder);
    }
    run.wait(60);
    assert_eq!(find(&run.now, FindingCode::LeaderExpired), None);
}

const OTHER_LEADER: (FindingCode, Severity) = (FindingCode::PublishedLeaderDiffers, Severity::Warn);

#[test]
fn solr_leader_without_its_candidate_is_reported() {
    const ELECTION: &str = "/solr/collections/books/leader_elect/shard1/election";
    const LEADER: &str = "/solr/collections/books/leaders/shard1/leader";

    let mut run = Run::new();
    let candidates = [1, 2, 3].map(|session| run.join(ELECTION, SOLR, session));
    run.change(|zk| zk.ephemeral(LEADER, 1));
    run.wait(60);

    // In this failover, the old leader's znode stays for a while.
    run.leave(&candidates[0]);
    run.wait(25);
    run.leave(LEADER);
    run.change(|zk| zk.ephemeral(LEADER, 2));
    for _ in 0..20 {
        run.wait(1);
        assert_eq!(run.verdicts(), []);
    }

    run.leave(&candidates[1]);
    run.wait(32);
    assert_eq!(run.verdicts(), [OTHER_LEADER]);
    assert_contains(
        &run.sentence(),
        &format!("Session {} has published", SessionId(2)),
    );
}

#[test]
fn flink_leaders_that_replace_each_other_are_reported() {
    const ADDRESS: &str = "/flink/leader/dispatcher/connection_info";

    let mut run = Run::new();
    run.join("/flink/leader/latch", LATCH, 2);
    run.change(|zk| zk.ephemeral(ADDRESS, 2));
    run.wait(60);
    assert_eq!(run.verdicts(), []);

    for session in [1, 2].repeat(6) {
        run.leave(ADDRESS);
        run.change(|zk| zk.ephemeral(ADDRESS, session));
        run.wait(2);
    }
    assert_eq!(run.verdicts(), [OTHER_LEADER]);

    run.wait(11);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn flink_leader_keeps_its_name_while_it_is_replaced() {
    const ADDRESS: &str = "/flink/leader/dispatcher/connection_info";

    let mut run = Run::new();
    run.join("/flink/leader/latch", LATCH, 2);
    run.change(|zk| zk.create("/flink/jobs/a/locks/b", 1, b"192.0.2.2"));
    run.change(|zk| zk.create(ADDRESS, 1, b"node-3:6123"));
    run.wait(60);
    assert_contains(&run.sentence(), "node-3:6123");

    run.leave(ADDRESS);
    run.change(|zk| zk.create(ADDRESS, 2, b"node-2:6123"));
    run.wait(2);
    assert_contains(&run.sentence(), "node-3:6123");
}

const ELECTOR_LOCK: &str = "/hadoop-ha/files/ActiveStandbyElectorLock";
const BREADCRUMB: &str = "/hadoop-ha/files/ActiveBreadCrumb";

#[test]
fn takeover_that_hangs_is_reported_until_it_succeeds() {
    let mut run = Run::new();
    run.put(BREADCRUMB, 0, "nn1");
    run.put(ELECTOR_LOCK, 2, "nn2");
    run.wait(25);
    assert_eq!(run.verdicts(), [], "fencing takes time");

    run.wait(40);
    assert_eq!(
        run.verdicts(),
        [(FindingCode::FailedTakeover, Severity::Critical)]
    );
    assert_contains(&run.sentence(), "replace its active node nn1");

    run.put(BREADCRUMB, 0, "nn2");
    run.wait(1);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn slow_takeovers_that_succeed_are_terms() {
    let mut run = Run::new();
    run.put(BREADCRUMB, 0, "nn2");

    for (session, name) in (1..).zip(["nn1", "nn2"].repeat(7)) {
        run.put(ELECTOR_LOCK, session, name);
        run.wait(3);

        let flapping = (session > 10).then_some((FindingCode::LeaderFlapping, Severity::Warn));
        assert_eq!(run.verdicts(), Vec::from_iter(flapping), "{session}");

        run.put(BREADCRUMB, 0, name);
        run.wait(1);
    }
    assert!(!run.sentence().contains("mutex"));
}

/// A cluster of Patroni without members.
fn patroni(is_paused: bool) -> Run {
    let mut run = Run::new();
    run.put("/db/initialize", 0, "7");
    run.put("/db/config", 0, &format!(r#"{{"pause":{is_paused}}}"#));
    run
}

/// Publishes the role and state of the Patroni member `pg{number}`, whose session id is `number`.
fn report_state(run: &mut Run, number: i64, role: &str, state: &str) {
    let data = format!(
        r#"{{"conn_url":"postgres://db:5432/postgres","state":"{state}","role":"{role}"}}"#
    );
    run.put(&format!("/db/members/pg{number}"), number, &data);
}

#[test]
fn member_that_keeps_failing_is_one_lasting_problem() {
    let mut run = patroni(false);
    run.put("/db/leader", 1, "pg1");
    report_state(&mut run, 1, "primary", "running");

    let retry = |run: &mut Run| {
        for state in ["start failed", "starting", "start failed", "starting"] {
            report_state(run, 2, "replica", state);
            run.wait(19);
        }
    };
    retry(&mut run);
    assert_eq!(
        run.verdicts(),
        [(FindingCode::FailedMember, Severity::Warn)]
    );
    assert_contains(&run.sentence(), "its state is \"start failed\"");

    run.leave("/db/leader");
    run.leave("/db/members/pg1");
    retry(&mut run);
    assert_eq!(
        run.verdicts(),
        [(FindingCode::FailedMember, Severity::Critical)]
    );
    assert_eq!(run.causes()[0].symptoms[0].code(), FindingCode::NoLeader);

    report_state(&mut run, 2, "primary", "running");
    run.put("/db/leader", 2, "pg2");
    run.wait(1);
    assert_eq!(run.verdicts(), []);
}

#[test]
fn member_that_recovers_slowly_has_not_failed() {
    for is_paused in [false, true] {
        let mut run = patroni(is_paused);
        run.put("/db/leader", 1, "pg1");
        report_state(&mut run, 1, "primary", "running");

        for (role, state, seconds) in [
            ("replica", "crashed", 10),
            ("replica", "starting", 120),
            ("replica", "restarting", 120),
            ("primary", "stopped", 120),
            ("replica", "stopped", 120),
            ("uninitialized", "creating replica", 120),
        ] {
            report_state(&mut run, 2, role, state);
            for _ in 0..seconds / 10 {
                run.wait(10);
                assert_eq!(run.verdicts(), [], "{role} {state}");
            }
        }
    }
}

#[test]
fn members_that_have_shut_down_need_no_leader() {
    let mut run = patroni(false);
    report_state(&mut run, 1, "primary", "stopped");
    report_state(&mut run, 2, "replica", "stopped");
    run.wait(40);
    assert_eq!(run.verdicts(), []);

    // This member has no data, and waits for a primary from which to copy it.
    report_state(&mut run, 3, "uninitialized", "stopped");
    run.wait(40);
    assert_eq!(run.verdicts(), [(FindingCode::NoLeader, Severity::Warn)]);
}

#[test]
fn stopped_members_that_outlive_a_session_need_a_leader() {
    let mut run = patroni(false);
    report_state(&mut run, 1, "demoted", "stopped");
    report_state(&mut run, 2, "replica", "stopped");
    run.wait(130);
    assert_eq!(
        run.verdicts(),
        [(FindingCode::NoLeader, Severity::Critical)]
    );
}

#[test]
fn standby_cluster_of_patroni_gets_no_advice() {
    let mut run = patroni(false);
    run.put("/db/config", 0, r#"{"standby_cluster":{"host":"db"}}"#);
    run.put("/db/leader", 1, "pg1");
    report_state(&mut run, 1, "standby_leader", "running");
    report_state(&mut run, 2, "replica", "start failed");
    run.wait(40);

    assert_contains(&run.sentence(), "standby cluster");
    assert!(!run.sentence().contains("keeps trying"));
}

#[test]
fn stopped_primary_of_a_paused_cluster_is_critical() {
    let mut run = patroni(true);
    report_state(&mut run, 2, "replica", "running");
    run.wait(70);
    assert_eq!(run.verdicts(), [], "only the primary's Patroni may be down");

    report_state(&mut run, 1, "primary", "stopped");
    run.wait(70);
    assert_eq!(
        run.verdicts(),
        [(FindingCode::FailedMember, Severity::Critical)]
    );
    assert_contains(&run.sentence(), "`patronictl resume`");
}

/// Once the sequence counter has reached `i32::MAX`, several contenders can have that same number.
/// With kazoo and Go, none of them then sees a predecessor.
#[test]
fn all_kazoo_contenders_hold_at_the_last_number() {
    let contender = |prefix: Prefix, object, number| format!("/l/{}{number:010}", prefix(object));

    for (prefix, holders) in [(KAZOO, 3), (GO, 3), (CURATOR, 1)] {
        let mut run = Run::new();
        let lower = contender(prefix, 9, i32::MAX - 1);
        run.change(|zk| {
            zk.ephemeral(&lower, 9);
            (1..=3).for_each(|object| {
                zk.ephemeral(&contender(prefix, object, i32::MAX), object.into());
            });
        });
        assert_eq!(lock_at(&run.now, "/l").held_by, 1);

        run.leave(&lower);
        let lock = lock_at(&run.now, "/l");
        assert_eq!((lock.held_by, lock.waiter_count), (holders, 3 - holders));
    }
}

#[test]
fn released_leader_is_named_until_its_session_ends() {
    let mut run = Run::new();
    let old = run.join("/leader", CURATOR, 1);
    run.join("/leader", CURATOR, 2);

    let plan = try_plan(&run.now, &Action::Release(target(&run.now, &old))).unwrap();
    let released = ReleasedHolder::of_plan(&run.now, &plan, run.now.at);
    run.leave(&old);
    run.now = run.now.apply(Input::ReleasedHolders(released), run.now.at);

    let cause = run.causes().remove(0);
    assert_eq!(cause.key().as_str(), "released_holder_alive:/leader");
    assert_eq!(cause.clients[0].label(), "api-1");
    assert_eq!(cause.fix.map(|fix| fix.kind), Some(FixKind::Dismiss));
    assert_contains(
        &run.sentence(),
        "cannot tell whether its session is still alive",
    );

    let found = |now: &Revision| views::sessions(now, "api-1", 9).rows;
    let [listed] = found(&run.now).try_into().unwrap();
    assert_eq!(listed.released_from.as_ref().unwrap().as_str(), "/leader");
    let detail = views::session(&run.now, SessionId(1));
    assert_eq!(detail.session.as_deref(), Some(&listed));

    let report = |now: &Revision, sessions: &[i64], lists_all_sessions| {
        let clients = sessions
            .iter()
            .map(|id| (SessionId(*id), ClientInfo::default()));
        let report = SessionReport {
            at: Timestamp(now.at.0 + 1_000),
            clients: clients.collect(),
            lists_all_sessions,
            ..SessionReport::default()
        };
        with_report(now, report)
    };

    run.now = report(&run.now, &[1, 2], true);
    run.now = run.now.apply(Input::Sessions(Arc::default()), run.now.at);
    assert_contains(
        &run.sentence(),
        "Its session is still alive, so it may still be acting as the leader",
    );

    run.now = report(&run.now, &[2], false);
    assert_eq!(run.causes().len(), 1, "an incomplete report proves nothing");
    run.now = report(&run.now, &[2], true);
    assert_eq!(run.verdicts(), []);
    assert_eq!(found(&run.now), []);
}
