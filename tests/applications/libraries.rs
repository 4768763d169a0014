//! The locks and elections of kazoo, Curator and Spring Integration. All trials of a library run at
//! the same time.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use harness::lock_fixture::release_action;
use harness::zookeeper::{self, Options};
use harness::{Fixture, ObjectState, Peer, TIMEOUT, eventually};
use serde_json::json;
use zookeeper_client::Client;

use crate::judge::{Judge, Verdict};

const THRESHOLDS: &str =
    "[thresholds]\nheld_s = [10, 13, 16]\nwaiting_s = [10, 13, 16]\noutage_s = [13, 16]\n";
const PAST_THRESHOLDS: Duration = Duration::from_secs(20);
/// A hold that is long enough for the console to see a wait cycle, but far below its thresholds.
const LONG_HOLD: Duration = Duration::from_secs(4);
const SHORT_HOLD_COUNT: usize = 12;
const FLAPPING_TERM_COUNT: usize = 14;

/// The verdict that is correct for both a stuck lock and a healthy election, if the console has no
/// evidence to tell them apart.
const UNDECIDED: Verdict = Verdict {
    code: "held_long_or_election",
    severity: Some("warn"),
    fix: None,
};
const STUCK: Verdict = Verdict {
    code: "held_long",
    severity: Some("critical"),
    fix: Some("release"),
};
const DEADLOCK: Verdict = Verdict {
    severity: Some("critical"),
    ..Verdict::of("deadlock")
};

/// A client library under test. The `…_kind` fields name recipes as the library's peer process
/// knows them.
struct Library {
    name: &'static str,
    lock_kind: &'static str,
    lock_root: &'static str,
    /// The library's election recipe that writes the same znodes as a lock.
    election_kind: &'static str,
    /// A directory whose name suggests that it contains elections.
    election_root: &'static str,
    /// The library's election recipe whose znodes differ from those of any lock, if it has one.
    latch_kind: Option<&'static str>,
    /// Whether ZooKeeper removes the empty directory of a lock.
    has_containers: bool,
}

#[tokio::test]
async fn kazoo_is_judged_correctly() {
    let library = Library {
        name: "kazoo",
        lock_kind: "Lock",
        lock_root: "/locks",
        election_kind: "Election",
        election_root: "/election",
        latch_kind: None,
        has_containers: false,
    };
    score(library, Peer::kazoo).await;
}

#[tokio::test]
async fn curator_is_judged_correctly() {
    let library = Library {
        name: "Curator",
        lock_kind: "InterProcessMutex",
        lock_root: "/locks",
        election_kind: "LeaderSelector",
        election_root: "/leader",
        latch_kind: Some("LeaderLatch"),
        has_containers: true,
    };
    score(library, Peer::curator).await;
}

#[tokio::test]
async fn spring_integration_is_judged_correctly() {
    // The roots are Spring's defaults.
    let library = Library {
        name: "Spring Integration",
        lock_kind: "RegistryLock",
        lock_root: "/SpringIntegration-LockRegistry",
        election_kind: "LeaderInitiator",
        election_root: "/spring-integration/leader",
        latch_kind: None,
        has_containers: true,
    };
    score(library, Peer::spring).await;
}

async fn score(library: Library, start_peer: impl AsyncFnOnce(&str) -> Peer) {
    let options = Options {
        java: vec!["-Dznode.container.checkIntervalMs=1000".to_owned()],
        ..zookeeper::options()
    };
    let fixture = Fixture::start_with(options, THRESHOLDS).await;
    let trials = Trials {
        peer: start_peer(&fixture.zookeeper.connect()).await,
        observer: fixture.client().await,
        judge: Judge::start(library.name, &fixture.console),
        library,
        fixture,
    };

    let (kind, root) = (trials.library.election_kind, trials.library.election_root);
    let mut running = vec![
        trials.busy_lock().boxed_local(),
        trials.long_hold_without_waiter().boxed_local(),
        trials.election_without_evidence().boxed_local(),
        trials.stuck_on_first_use().boxed_local(),
        trials.stuck_after_short_holds().boxed_local(),
        trials.stuck_among_siblings().boxed_local(),
        trials.deadlock().boxed_local(),
    ];
    // The trials of elections run once with the recipe that looks like a lock, and once more with
    // the latch, if the library has one.
    let latch = trials.library.latch_kind.map(|kind| (kind, "/services"));
    for (kind, root) in [(kind, root)].into_iter().chain(latch) {
        let elections = Elections { kind, root };
        running.extend([
            trials.rolling_restart(elections).boxed_local(),
            trials.crossed_elections(elections).boxed_local(),
            trials.leader_waits_for_standby(elections).boxed_local(),
            trials.flapping_leader(elections).boxed_local(),
            trials.released_leader(elections).boxed_local(),
        ]);
    }
    join_all(running).await;

    trials.fixture.console.assert_no_panic();
    trials.judge.finish();
}

struct Trials {
    library: Library,
    peer: Peer,
    observer: Client,
    judge: Judge,
    fixture: Fixture,
}

/// A recipe and a directory with which the console can tell an election from a lock.
#[derive(Clone, Copy)]
struct Elections {
    kind: &'static str,
    root: &'static str,
}

/// The trials in which the clients are healthy.
impl Trials {
    async fn busy_lock(&self) {
        let path = self.lock_path("busy");
        let work = async {
            let mut workers = Vec::new();
            for client in self.connect::<3>(&path).await {
                let worker = self.create(&client, self.library.lock_kind, &path).await;
                let turns = json!({"do": "turns", "object": worker, "hold_ms": 300, "rest_ms": 50});
                self.peer.command(turns).await;
                workers.push(worker);
            }

            self.judge.observe(PAST_THRESHOLDS).await;
            for worker in &workers {
                self.peer.wait_for_state(worker, ObjectState::Holding).await;
            }
        };
        self.judge.expect_silence("busy lock", &path, work).await;
    }

    async fn long_hold_without_waiter(&self) {
        let path = self.lock_path("backup");
        let work = async {
            let [holder] = self.line_up(self.library.lock_kind, &path).await;
            self.judge.observe(PAST_THRESHOLDS).await;
            self.assert_holds(&holder, &[]).await;
        };
        self.judge
            .expect_silence("long hold without a waiter", &path, work)
            .await;
    }

    async fn election_without_evidence(&self) {
        let path = "/billing/roles/poller";
        let work = async {
            let [leader, standby] = self.line_up(self.library.election_kind, path).await;
            self.judge.observe(PAST_THRESHOLDS).await;
            self.assert_holds(&leader, &[&standby]).await;
        };

        // The finding `waiting_long` is accepted too, because it is only a detail of the same
        // problem.
        let warnings = [UNDECIDED.code, "waiting_long"];
        self.judge
            .expect_at_most("election without evidence", path, &warnings, work)
            .await;
    }

    /// Replaces each process while it is the leader, so that each step causes a failover.
    async fn rolling_restart(&self, Elections { kind, root }: Elections) {
        let path = format!("{root}/restarted");
        let work = async {
            let old_clients = self.connect::<3>(&path).await;
            let mut line = Vec::new();
            for client in &old_clients {
                line.push(self.join(client, kind, &path, line.len()).await);
            }

            let new_clients = self.connect::<3>(&format!("{path} again")).await;
            for (old, new) in old_clients.iter().zip(&new_clients) {
                self.judge.observe(Duration::from_secs(1)).await;
                self.release(&line.remove(0)).await;
                self.disconnect(old).await;

                self.peer
                    .wait_for_state(&line[0], ObjectState::Holding)
                    .await;
                line.push(self.join(new, kind, &path, line.len()).await);
            }

            self.judge.observe(PAST_THRESHOLDS).await;
            self.assert_holds(&line[0], &[&line[1], &line[2]]).await;
        };

        let trial = format!("{kind}: rolling restart");
        self.judge.expect_silence(&trial, &path, work).await;
    }

    /// Each of two processes leads one role, and is the standby of the other.
    async fn crossed_elections(&self, Elections { kind, root }: Elections) {
        let scope = format!("{root}/crossed");
        let work = async {
            let pairs = self.cross(kind, &scope).await;
            self.judge.observe(PAST_THRESHOLDS).await;
            for [leader, standby] in &pairs {
                self.assert_holds(leader, &[standby]).await;
            }
        };

        let trial = format!("{kind}: crossed roles");
        self.judge.expect_silence(&trial, &scope, work).await;
    }

    /// The leader waits for a lock that its standby holds. That looks like a wait cycle, but a
    /// standby is not blocked.
    async fn leader_waits_for_standby(&self, Elections { kind, root }: Elections) {
        let scope = format!("/shared-by-{kind}");
        let election = format!("{root}{scope}");
        let lock = format!("{}{scope}", self.library.lock_root);
        let lock_kind = self.library.lock_kind;

        let work = async {
            let [first, second] = self.connect(&scope).await;
            let leader = self.join(&first, kind, &election, 0).await;
            let standby = self.join(&second, kind, &election, 1).await;

            let holder = self.join(&second, lock_kind, &lock, 0).await;
            let waiter = self.join(&first, lock_kind, &lock, 1).await;
            self.judge.observe(LONG_HOLD).await;

            self.release(&holder).await;
            self.peer
                .wait_for_state(&waiter, ObjectState::Holding)
                .await;
            self.assert_holds(&leader, &[&standby]).await;
        };

        let trial = format!("{kind}: the leader waits for its standby's lock");
        self.judge.expect_silence(&trial, &scope, work).await;
    }
}

/// The trials with a fault.
impl Trials {
    async fn stuck_on_first_use(&self) {
        let path = self.lock_path("deploy");
        let holder = self.hang("stuck on first use", &path, UNDECIDED).await;

        self.release(&holder).await;
        self.judge
            .expect_all_clear("the stuck holder has let go", &path)
            .await;
    }

    /// Earlier short holds show that the path is a lock and not an election, so the verdict is
    /// certain.
    async fn stuck_after_short_holds(&self) {
        let path = self.lock_path("invoices");
        let [client] = self.connect("invoices").await;
        let worker = self.create(&client, self.library.lock_kind, &path).await;
        for _ in 0..SHORT_HOLD_COUNT {
            self.hold_briefly(&worker, &path).await;
        }

        if self.library.has_containers {
            eventually("the empty container is removed", TIMEOUT, async || {
                let stat = self.observer.check_stat(&path).await.unwrap();
                stat.map_or(Ok(()), Err)
            })
            .await;
        }

        self.hang("stuck after short holds", &path, STUCK).await;
    }

    async fn stuck_among_siblings(&self) {
        let [client] = self.connect("orders").await;
        for number in 0..SHORT_HOLD_COUNT {
            let path = self.lock_path(&format!("order-{number}"));
            let worker = self.create(&client, self.library.lock_kind, &path).await;
            self.hold_briefly(&worker, &path).await;
        }

        let path = self.lock_path("order-17");
        self.hang("stuck after short holds of its siblings", &path, STUCK)
            .await;
    }

    async fn deadlock(&self) {
        let scope = self.lock_path("accounts");
        let pairs = self.cross(self.library.lock_kind, &scope).await;

        self.judge
            .expect_problem("deadlock on first use", &scope, DEADLOCK)
            .await;
        for [holder, waiter] in &pairs {
            self.assert_holds(holder, &[waiter]).await;
        }
    }

    /// Each leader fails at once, and becomes a candidate again.
    async fn flapping_leader(&self, Elections { kind, root }: Elections) {
        let path = format!("{root}/flapping");
        let mut line = self.line_up::<2>(kind, &path).await;
        for _ in 0..FLAPPING_TERM_COUNT {
            self.wait_until_shown(&line[0], &path).await;
            self.release(&line[0]).await;
            line.swap(0, 1);

            self.peer
                .wait_for_state(&line[0], ObjectState::Holding)
                .await;
            self.enqueue(&line[1], &path, 1).await;
        }

        let trial = format!("{kind}: the leader changes all the time");
        let verdict = Verdict::of("leader_flapping");
        self.judge.expect_problem(&trial, &path, verdict).await;
    }

    async fn released_leader(&self, Elections { kind, root }: Elections) {
        let path = format!("{root}/released");
        let [first, second] = self.connect(&path).await;
        let old_leader = self.join(&first, kind, &path, 0).await;
        let new_leader = self.join(&second, kind, &path, 1).await;

        let console = &self.fixture.console;
        let lock = console
            .wait_for_lock(&path, |lock| lock.waiter_count == 1)
            .await;
        console
            .execute_action(&release_action(&lock.holders[0]))
            .await;
        self.peer
            .wait_for_state(&new_leader, ObjectState::Holding)
            .await;

        let trial = format!("{kind}: two leaders after a release");
        let verdict = Verdict::of("released_holder_alive");
        self.judge.expect_problem(&trial, &path, verdict).await;
        self.assert_holds(&old_leader, &[]).await;
        self.assert_holds(&new_leader, &[]).await;

        self.disconnect(&first).await;
        let trial = format!("{kind}: the released leader has ended");
        self.judge.expect_all_clear(&trial, &path).await;
    }

    /// Starts a holder that never releases the lock, and one client that waits for it. Returns the
    /// holder.
    async fn hang(&self, trial: &str, path: &str, verdict: Verdict) -> String {
        let [holder, waiter] = self.line_up(self.library.lock_kind, path).await;

        self.judge.expect_problem(trial, path, verdict).await;
        self.assert_holds(&holder, &[&waiter]).await;
        holder
    }
}

/// The steps of the trials. Clients and objects are known by their names in the peer.
impl Trials {
    fn lock_path(&self, name: &str) -> String {
        format!("{}/{name}", self.library.lock_root)
    }

    async fn connect<const N: usize>(&self, application: &str) -> [String; N] {
        let application = application.trim_start_matches('/').replace(['/', ' '], "-");
        let clients: [String; N] = std::array::from_fn(|number| format!("{application}-{number}"));

        for client in &clients {
            self.peer.connect_client(client).await;
        }
        clients
    }

    async fn disconnect(&self, client: &str) {
        self.peer
            .command(json!({"do": "end", "client": client}))
            .await;
    }

    async fn create(&self, client: &str, kind: &str, path: &str) -> String {
        let object = format!("{client}@{path}");
        self.peer
            .create(client, &object, kind, path, json!({}))
            .await;
        object
    }

    /// Lets an object queue for the lock, and returns when its znode exists behind `ahead` others.
    async fn enqueue(&self, object: &str, path: &str, ahead: usize) {
        if ahead == 0 {
            return self.peer.hold(object).await;
        }

        zookeeper::wait_for_children(&self.observer, path, ahead).await;
        self.peer.start_acquiring(object).await;
        zookeeper::wait_for_children(&self.observer, path, ahead + 1).await;
    }

    async fn join(&self, client: &str, kind: &str, path: &str, ahead: usize) -> String {
        let object = self.create(client, kind, path).await;
        self.enqueue(&object, path, ahead).await;
        object
    }

    /// Starts `N` new clients that queue for the lock in order. The first one gets the lock.
    async fn line_up<const N: usize>(&self, kind: &str, path: &str) -> [String; N] {
        let mut line = self.connect::<N>(path).await;
        for (ahead, name) in line.iter_mut().enumerate() {
            *name = self.join(name, kind, path, ahead).await;
        }
        line
    }

    /// Two new clients each hold one path and wait for the other. Returns the holder and the waiter
    /// of each path.
    async fn cross(&self, kind: &str, prefix: &str) -> [[String; 2]; 2] {
        let [first, second] = self.connect(prefix).await;
        let east = format!("{prefix}-east");
        let west = format!("{prefix}-west");

        let east_holder = self.join(&first, kind, &east, 0).await;
        let west_holder = self.join(&second, kind, &west, 0).await;
        let east_waiter = self.join(&second, kind, &east, 1).await;
        let west_waiter = self.join(&first, kind, &west, 1).await;
        [[east_holder, east_waiter], [west_holder, west_waiter]]
    }

    async fn release(&self, object: &str) {
        self.peer.release(object).await.unwrap();
    }

    /// Holds the lock just long enough for the console to see the hold.
    async fn hold_briefly(&self, object: &str, path: &str) {
        self.peer.hold(object).await;
        self.wait_until_shown(object, path).await;
        self.release(object).await;

        let console = &self.fixture.console;
        eventually("the console shows no holder", TIMEOUT, async || {
            let held = console
                .lock(path)
                .await
                .filter(|body| body.lock.held_by > 0);
            held.map_or(Ok(()), Err)
        })
        .await;
    }

    async fn wait_until_shown(&self, holder: &str, path: &str) {
        let session = self
            .peer
            .wait_for_state(holder, ObjectState::Holding)
            .await
            .session;
        self.fixture
            .console
            .wait_for_lock(path, |lock| {
                let mut sessions = lock.holders.iter().filter_map(|holder| holder.session);
                sessions.any(|shown| shown.to_string() == session)
            })
            .await;
    }

    /// Asserts that the library itself reports this holder and these waiters.
    async fn assert_holds(&self, holder: &str, waiters: &[&String]) {
        let report = self.peer.report().await;

        let holder = report.get(holder).unwrap();
        let holds = holder.state == ObjectState::Holding && holder.holds != Some(false);
        assert!(holds, "{holder:?}");

        for waiter in waiters {
            let waiter = report.get(waiter).unwrap();
            assert_eq!(waiter.state, ObjectState::Waiting, "{waiter:?}");
        }
    }
}
