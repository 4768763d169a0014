//! Contenders that are in no revision are counted from the stat of their directory.

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{MissedContenders, RecordedChanges, Revision, Tree};
use zooscope_protocol::Timestamp;

use crate::support::at;
use crate::test_tree::{TestTree, guid, hex};

struct Recorder {
    revision: Revision,
    missed: MissedContenders,
}

impl Recorder {
    fn start(zk: &TestTree) -> Self {
        Self {
            revision: zk.revision(),
            missed: MissedContenders::new(Timestamp(zk.now().0 + 1)),
        }
    }

    fn see(&mut self, tree: &Tree, at: Timestamp) {
        let next = self
            .revision
            .next(tree.clone(), self.revision.info.clone(), at);
        let changes = RecordedChanges::between(&self.revision, &next);
        self.missed.update(&self.revision, &next, &changes.znodes);
        self.revision = next;
    }

    fn take(&mut self, lock: &str, after_ms: i64) -> u32 {
        let now = Timestamp(self.revision.at.0 + after_ms);
        let counts = self.missed.take(&self.revision, now);
        assert!(
            counts.iter().all(|missed| missed.lock == at(lock)),
            "{counts:?}"
        );
        counts.iter().map(|missed| missed.count).sum()
    }
}

fn contender(number: u32) -> String {
    format!("/l/{}__lock__{number:010}", hex(number))
}

fn come_and_go(zk: &mut TestTree, path: &str) {
    zk.ephemeral(path, 9);
    zk.delete(path);
}

#[test]
fn child_read_after_its_directory_is_not_missed() {
    let mut zk = TestTree::default();
    zk.ephemeral(&contender(0), 1);
    let mut recorder = Recorder::start(&zk);

    zk.ephemeral(&contender(1), 2);
    let mut without_child = zk.tree.clone();
    without_child.remove(&at(&contender(1)));
    recorder.see(&without_child, zk.now());
    assert_eq!(recorder.take("/l", 10), 0);

    recorder.see(&zk.tree, Timestamp(zk.now().0 + 20));
    assert_eq!(recorder.take("/l", 1_000), 0);
}

#[test]
fn new_directory_is_counted_from_its_creation() {
    let mut zk = TestTree::default();
    let mut recorder = Recorder::start(&zk);
    for number in 0..3 {
        come_and_go(&mut zk, &contender(number));
        recorder.see(&zk.tree, zk.now());
    }

    zk.ephemeral(&contender(3), 1);
    recorder.see(&zk.tree, zk.now());
    assert_eq!(recorder.take("/l", 1_000), 3);
}

#[test]
fn semaphore_counts_each_missed_lease_once() {
    let lease = |number| format!("/s/leases/_c_{}-lease-{number:010}", guid(number));
    let mut zk = TestTree::default();
    zk.dir("/s/locks");
    zk.ephemeral(&lease(0), 1);
    let mut recorder = Recorder::start(&zk);

    come_and_go(&mut zk, &format!("/s/locks/_c_{}-lock-0000000000", guid(7)));
    come_and_go(&mut zk, &lease(1));
    recorder.see(&zk.tree, zk.now());
    assert_eq!(recorder.take("/s", 1_000), 1);
}

mod heavy {
    use super::*;

    proptest! {
        #[test]
        fn seen_and_missed_contenders_add_up(steps in vec(any::<(bool, bool)>(), 1..40)) {
            let mut zk = TestTree::default();
            come_and_go(&mut zk, &contender(100));
            zk.ephemeral(&contender(0), 1);
            let mut recorder = Recorder::start(&zk);

            let mut missed = 0;
            for (number, (is_seen, is_taken)) in (1..).zip(&steps) {
                zk.ephemeral(&contender(number), 2);
                if *is_seen {
                    recorder.see(&zk.tree, zk.now());
                }
                if *is_taken {
                    missed += recorder.take("/l", 0);
                }
                zk.delete(&contender(number));
            }
            recorder.see(&zk.tree, zk.now());
            missed += recorder.take("/l", 1_000);

            prop_assert_eq!(missed as usize, steps.iter().filter(|(is_seen, _)| !is_seen).count());
        }
    }
}
