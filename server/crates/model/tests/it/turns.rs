//! Tests the contention profile, which counts *turns*: a turn is one client's attempt to get a
//! lock. Each turn is counted once, with its outcome, in whichever order the mirror reads its
//! znodes.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::sums::{ClientKey, LockProfiler, LockSums};
use zooscope_model::{Revision, Tree};
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::{ClientInfo, ClusterStatus, PathPattern, Timestamp};

use crate::support::{at, client_report, info, live_revision, with_report};
use crate::test_tree::{TestTree, guid, hex};

struct Console {
    zk: TestTree,
    revision: Revision,
    profiler: LockProfiler,
}

impl Console {
    fn start(zk: TestTree) -> Self {
        Self::with_masks(zk, Masks::default())
    }

    fn with_masks(zk: TestTree, masks: Masks) -> Self {
        let revision = live_revision(zk.tree.clone(), zk.now());
        let mut profiler = LockProfiler::new(masks);
        profiler.restart(Some(&revision), revision.at);
        Self {
            zk,
            revision,
            profiler,
        }
    }

    /// Reads the tree `after_ms` after the previous read.
    fn see(&mut self, after_ms: i64) {
        self.see_tree(self.zk.tree.clone(), after_ms);
    }

    /// Like [`Self::see`], before the mirror has read one new znode.
    fn see_without(&mut self, unread: &str, after_ms: i64) {
        let mut tree = self.zk.tree.clone();
        tree.remove(&at(unread));
        self.see_tree(tree, after_ms);
    }

    fn see_tree(&mut self, tree: Tree, after_ms: i64) {
        let time = Timestamp(self.revision.at.0 + after_ms);
        self.revision = self.revision.next(tree, info(ClusterStatus::Live), time);
        self.profiler.update(&self.revision, time);
    }

    fn come_and_go(&mut self, path: &str) {
        self.zk.ephemeral(path, 99);
        self.zk.delete(path);
    }

    /// Returns the totals of a lock's turns since the last call.
    fn sums(&mut self, lock: &str) -> LockSums<Arc<ClientKey>> {
        let all = self.profiler.take(self.revision.at, self.revision.at);
        let own = all.into_iter().find(|(path, _)| *path == at(lock));
        own.unwrap_or_default().1
    }

    /// Counts the turns since the last call by their outcome: acquired, gave up, and unknown.
    fn outcomes(&mut self, lock: &str) -> [u64; 3] {
        let total = self.sums(lock).total;
        [total.acquired, total.gave_up, total.unknown]
    }
}

fn contender(number: u32) -> String {
    format!("/l/{}__lock__{number:010}", hex(number))
}

fn reader(number: u32) -> String {
    format!("/l/{}__rlock__{number:010}", hex(number))
}

fn request(number: u32) -> String {
    format!("/s/locks/_c_{}-lock-{number:010}", guid(number))
}

fn lease(number: u32) -> String {
    format!("/s/leases/_c_{}-lease-{number:010}", guid(number))
}

/// Creates a lock with `count` contenders, each in a session of its own.
fn line(count: u32) -> Console {
    let mut zk = TestTree::default();
    (0..count).for_each(|number| zk.ephemeral(&contender(number), i64::from(number) + 1));
    Console::start(zk)
}

#[test]
fn child_read_after_its_directory_counts_once() {
    let mut console = line(1);
    console.zk.ephemeral(&contender(1), 2);
    console.see_without(&contender(1), 10);
    console.see(20);
    console.zk.delete(&contender(0));
    console.see(100);

    let sums = console.sums("/l");
    assert_eq!((sums.total.requests(), sums.total.waited_ms), (1, 100));
}

#[test]
fn new_directory_is_counted_from_its_creation() {
    let mut console = Console::start(TestTree::default());
    for number in 0..3 {
        console.come_and_go(&contender(number));
        console.see(10);
    }

    console.zk.ephemeral(&contender(3), 1);
    console.see(10);
    assert_eq!(console.outcomes("/l"), [4, 0, 0]);
}

#[test]
fn unread_contender_gives_up_also_beside_a_handover() {
    let mut console = line(2);
    console.zk.delete(&contender(0));
    console.come_and_go(&contender(2));
    console.see(10);
    assert_eq!(console.outcomes("/l"), [1, 1, 0]);
}

#[test]
fn unread_contender_beside_the_end_of_a_hold_is_unknown() {
    let mut console = line(1);
    console.come_and_go(&contender(1));
    console.zk.delete(&contender(0));
    console.see(5_000);
    assert_eq!(console.outcomes("/l"), [0, 0, 1]);

    console.come_and_go(&contender(2));
    console.see(10);
    assert_eq!(console.outcomes("/l"), [1, 0, 0]);
}

#[test]
fn waiter_that_leaves_has_acquired_unless_it_was_blocked() {
    let mut console = line(4);
    for number in [0, 1, 3] {
        console.zk.delete(&contender(number));
    }
    console.see(10);
    assert_eq!(console.outcomes("/l"), [2, 1, 0]);
}

#[test]
fn readers_share_the_waiting_that_they_cause() {
    let mut console = Console::start(TestTree::default());
    console.zk.create(&reader(0), 1, b"web-1");
    console.zk.create(&reader(1), 2, b"web-2");
    console.zk.create(&contender(2), 3, b"importer");
    console.see(10);
    console.zk.delete(&reader(0));
    console.see(600);
    console.zk.delete(&reader(1));
    console.see(100);

    let clients = console.sums("/l").clients.into_iter();
    let clients = clients.map(|(key, it)| (key.name.clone().unwrap(), it.waited_ms, it.caused_ms));
    // Both readers block the writer for 600 ms, so each causes 300 ms. `web-2` alone causes the
    // last 100 ms.
    let expected = [("importer", 700, 0), ("web-1", 0, 300), ("web-2", 0, 400)];
    assert_eq!(
        Vec::from_iter(clients),
        expected.map(|(name, waited, caused)| (name.to_owned(), waited, caused))
    );
}

#[test]
fn client_that_polls_a_full_semaphore_gives_up() {
    let mut zk = TestTree::default();
    zk.dir("/s/locks");
    zk.ephemeral(&lease(0), 1);
    let mut console = Console::start(zk);

    // The mirror reads at different points of each attempt: it sees the lease of only the first
    // four, and the request without its lease only in every second one.
    for number in 1..=6 {
        console.zk.ephemeral(&request(number), 2);
        console.zk.ephemeral(&lease(number), 2);
        if number <= 4 {
            console.see(400);
        }
        console.zk.delete(&lease(number));
        if number % 2 == 0 {
            console.see(1);
        }
        console.zk.delete(&request(number));
        console.see(if number == 1 { 100 } else { 5 });
    }

    let [acquired, gave_up, _] = console.outcomes("/s");
    assert_eq!((acquired, gave_up), (0, 6));
}

#[test]
fn lease_read_after_its_request_has_left_keeps_the_wait() {
    let mut zk = TestTree::default();
    zk.dir("/s/locks");
    zk.ephemeral(&lease(0), 1);
    let mut console = Console::start(zk);

    console.zk.ephemeral(&request(1), 2);
    console.see(10);
    console.zk.ephemeral(&lease(1), 2);
    console.zk.delete(&request(1));
    console.see_without(&lease(1), 300);
    console.see(10);

    let sums = console.sums("/s");
    let longest_ms = sums.waits.percentiles().unwrap().max_ms;
    assert_eq!((sums.total.requests(), sums.total.acquired), (1, 1));
    assert_eq!((sums.total.waited_ms, longest_ms), (300, 300));
}

#[test]
fn request_that_no_event_ends_does_not_wait_for_ever() {
    let mut zk = TestTree::default();
    zk.create("/s", 0, b"1");
    zk.ephemeral(&format!("/s-__lock__/{}__lock__0000000000", hex(1)), 1);
    let mut console = Console::start(zk);

    // The console recognises the semaphore by its first lease, while the request is still there.
    console.zk.ephemeral(&format!("/s/{}", hex(2)), 1);
    console.see(10);
    console.zk.delete(&console.zk.nth_child("/s-__lock__", 0));
    console.see(10);
    console.sums("/s");

    console.see(1_000);
    let sums = console.sums("/s");
    assert_eq!((sums.total.waited_ms, sums.busy_ms), (0, 1_000));
}

/// Returns the client names, or else the hosts, under which a session's turns are counted, each
/// with its number of turns.
fn clients_after(names: impl Iterator<Item = String>, masks: Masks) -> Vec<(String, u64)> {
    let mut console = Console::with_masks(TestTree::default(), masks);
    let client = ClientInfo {
        client: Some("10.0.0.7:5000".to_owned()),
        ..ClientInfo::default()
    };
    let report = client_report(console.revision.at, 1, client);
    console.revision = with_report(&console.revision, report);

    for (number, name) in (0..).zip(names) {
        console.zk.create(&contender(number), 1, name.as_bytes());
        console.see(10);
        console.zk.delete(&contender(number));
        console.see(10);
    }

    let sums = console.sums("/l");
    let sums = sums.map_clients(|key| key.name.clone().or(key.host.clone()));
    Vec::from_iter((sums.clients.into_iter()).map(|(name, sums)| (name, sums.acquired)))
}

#[test]
fn names_that_change_with_each_turn_fall_back_to_the_host() {
    // The first eight names are kept. The other 92 turns count for the host.
    let requests = (0..100).map(|number| format!("request-{number}"));
    let clients = clients_after(requests, Masks::default());
    assert_eq!((clients.len(), &clients[0]), (9, &("10.0.0.7".into(), 92)));

    let threads = (0..100).map(|number| format!("thread-{}", number % 4));
    let clients = clients_after(threads, Masks::default());
    assert_eq!((clients.len(), &clients[0]), (4, &("thread-0".into(), 25)));
}

#[test]
fn name_from_a_masked_znode_is_not_kept() {
    let masks = Masks(vec![PathPattern::parse("/l/*").unwrap()]);
    let clients = clients_after(["secret".to_owned()].into_iter(), masks);
    assert_eq!(clients, [("10.0.0.7".into(), 1)]);
}

// In each step of the property test, `change` decides whether a contender joins or which one
// leaves. `read` decides whether the mirror then reads everything, everything but a new contender,
// or nothing.
mod heavy {
    use super::*;

    proptest! {
        #[test]
        fn each_contender_counts_once(steps in vec(any::<(u8, u8)>(), 1..60)) {
            let mut console = line(1);
            let mut present = vec![0];

            for (number, (change, read)) in (1..).zip(&steps) {
                if present.is_empty() || change % 2 == 0 {
                    console.zk.ephemeral(&contender(number), number.into());
                    present.push(number);
                } else {
                    let gone = present.remove(usize::from(change / 2) % present.len());
                    console.zk.delete(&contender(gone));
                }

                match read % 3 {
                    0 => console.see(20),
                    1 => console.see_without(&contender(number), 20),
                    _ => {}
                }
            }
            present.iter().for_each(|number| console.zk.delete(&contender(*number)));
            console.see(20);

            let created = console.zk.tree.get(&at("/l")).unwrap().stat().children_created();
            prop_assert_eq!(console.sums("/l").total.requests(), u64::from(created) - 1);
        }
    }
}
