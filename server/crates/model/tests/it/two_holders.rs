//! Read/write locks that a writer and a reader hold together. The znodes and watches are those of
//! Curator 5.2.0 and 5.9.0, and kazoo 2.11.
//!
//! In a *downgrade*, the holder of the write lock takes the read lock, and then releases the write
//! lock. Since Curator 5.5, the reader's znode gets the number of the old writer's, so the next
//! writer keeps waiting. Before that, the znode joins the end of the line, so the next writer
//! enters too. Such a reader differs from a waiting one only in that it sets no watch.

use zooscope_model::{RecordedChanges, Revision, views};
use zooscope_protocol::{Action, FindingCode, Severity};

use crate::recorder::{apply, rebuild, recorded_znodes};
use crate::support::{
    Watches, after_seconds, at, codes, expect_finding, find, findings, incomplete, lock_at, target,
    try_plan, watches, with_report, with_same_reports,
};
use crate::test_tree::{TestTree, guid, hex};

const CODE: FindingCode = FindingCode::TwoHolders;

#[derive(Default)]
struct Scene {
    zk: TestTree,
    now: Revision,
    contenders: u32,
}

impl Scene {
    /// Starts with session 1 holding the write lock, and a writer of `next_session` waiting. Also
    /// returns both znodes.
    fn with_writers(next_session: i64) -> (Self, String, String) {
        let mut scene = Self::default();
        scene.now = scene.zk.revision();
        let first = scene.join("WRIT", 0, 1);
        let second = scene.join("WRIT", 1, next_session);
        scene.publish();
        (scene, first, second)
    }

    /// Session 1 has asked for a read lock and then released its write lock. Returns the writer of
    /// session 2 and the reader, too. `reader_number` is the sequence number of the reader: 2 puts
    /// it behind the waiting writer, and 0 puts it in front, as Curator does since 5.5.
    fn downgraded(reader_number: u32) -> (Self, String, String) {
        let (mut scene, first, writer) = Self::with_writers(2);
        let reader = scene.join("READ", reader_number, 1);
        scene.publish();
        scene.leave(&first);
        (scene, writer, reader)
    }

    fn join(&mut self, mode: &str, number: u32, session: i64) -> String {
        self.contenders += 1;
        let path = format!("/l/_c_{}-__{mode}__{number:010}", guid(self.contenders));
        self.zk.ephemeral(&path, session);
        path
    }

    fn leave(&mut self, path: &str) {
        self.zk.delete(path);
        self.publish();
    }

    fn publish(&mut self) {
        self.now = self.zk.after(&self.now);
    }

    /// Applies two reports in which the servers list exactly these watches. Each entry is a znode
    /// and the sessions that watch it.
    fn report(&mut self, watches: Watches<'_>) {
        self.now = with_same_reports(&self.now, "/l", watches);
        self.zk.advance(5);
    }

    fn holders(&self) -> Vec<String> {
        let holders = lock_at(&self.now, "/l").holders;
        holders
            .iter()
            .map(|holder| holder.path.to_string())
            .collect()
    }

    fn findings(&self) -> Vec<(FindingCode, Severity)> {
        let mut all = findings(&self.now);
        all.retain(|finding| finding.severity > Severity::Info || finding.code() == CODE);
        all.iter()
            .map(|finding| (finding.code(), finding.severity))
            .collect()
    }

    /// Plans the release of `holder`, and returns the codes of its effects on the other contenders.
    fn handover(&self, holder: &str) -> Vec<&'static str> {
        let plan = try_plan(&self.now, &Action::Release(target(&self.now, holder))).unwrap();
        let mut effects = codes(&plan.effects);
        effects.retain(|code| !["late_release", "session_stays_open"].contains(code));
        effects
    }
}

#[test]
fn downgraded_reader_holds_beside_the_next_writer() {
    let (mut scene, writer, reader) = Scene::downgraded(2);
    assert!(scene.findings().is_empty());
    scene.zk.advance(3);
    scene.publish();
    assert_eq!(
        Vec::from_iter(scene.now.locks_with_possible_downgrade()),
        [&at("/l")]
    );

    scene.report(&[]);
    scene.zk.advance(3_600);
    scene.publish();
    let lock = lock_at(&scene.now, "/l");
    assert_eq!((lock.held_by, lock.waiter_count), (2, 0));
    assert_eq!(scene.findings(), [(CODE, Severity::Critical)]);
    assert_eq!(
        expect_finding(&scene.now, CODE).members,
        [at(&writer), at(&reader)]
    );

    scene.leave(&writer);
    assert_eq!((scene.holders(), scene.findings()), (vec![reader], vec![]));
}

#[test]
fn downgrade_between_two_reads_is_found() {
    let (mut scene, first, writer) = Scene::with_writers(2);
    let reader = scene.join("READ", 2, 1);
    scene.leave(&first);

    scene.report(&[]);
    assert_eq!(scene.holders(), [writer, reader]);
}

#[test]
fn downgrade_among_threads_of_one_session_is_found() {
    let (mut scene, first, _) = Scene::with_writers(1);
    scene.join("READ", 2, 1);
    scene.publish();
    scene.leave(&first);

    scene.report(&[]);
    assert_eq!(scene.findings(), [(CODE, Severity::Critical)]);
}

#[test]
fn downgrade_of_the_next_writer_is_not_reported() {
    let (mut scene, first, _) = Scene::with_writers(1);
    scene.zk.delete(&first);
    scene.join("READ", 2, 1);
    scene.publish();

    scene.report(&[]);
    assert_eq!(find(&scene.now, CODE), None);
}

#[test]
fn downgrade_since_curator_5_5_keeps_the_writer_waiting() {
    let (mut scene, _, reader) = Scene::downgraded(0);
    scene.report(&[(&reader, &[2])]);
    assert_eq!((scene.holders(), scene.findings()), (vec![reader], vec![]));
}

#[test]
fn downgrade_without_a_waiting_writer_is_not_reported() {
    let (mut scene, first, second) = Scene::with_writers(2);
    scene.leave(&second);
    let reader = scene.join("READ", 2, 1);
    scene.publish();
    scene.report(&[]);
    assert!(scene.findings().is_empty());

    scene.leave(&first);
    scene.join("WRIT", 3, 2);
    scene.publish();
    scene.report(&[(&reader, &[2])]);
    assert_eq!((scene.holders(), scene.findings()), (vec![reader], vec![]));
}

#[test]
fn reader_of_another_thread_waits() {
    let (mut scene, writer, _) = Scene::downgraded(2);
    scene.report(&[(&writer, &[1])]);
    assert_eq!((scene.holders(), scene.findings()), (vec![writer], vec![]));
    assert_eq!(find(&after_seconds(scene.now, 60), CODE), None);
}

#[test]
fn reader_that_sets_its_watch_late_waits_again() {
    let (mut scene, writer, _) = Scene::downgraded(2);
    scene.report(&[]);
    scene.report(&[(&writer, &[1])]);
    assert_eq!((scene.holders(), scene.findings()), (vec![writer], vec![]));
}

#[test]
fn silent_reader_that_never_wrote_is_no_holder() {
    let (mut scene, first, writer) = Scene::with_writers(2);
    scene.join("READ", 2, 3);
    scene.leave(&first);

    scene.report(&[]);
    assert_eq!(scene.holders(), [writer]);
    assert_eq!(
        scene.findings(),
        [(FindingCode::NeverWakes, Severity::Critical)]
    );
}

#[test]
fn downgrade_without_watches_is_only_possible() {
    let (scene, ..) = Scene::downgraded(2);
    // This applies an incomplete report, as if the servers had refused to list their watches.
    let refused = |now: &Revision| with_report(now, incomplete(watches(now, "/l", 1, &[])));
    assert_eq!(find(&refused(&scene.now), CODE), None);

    let later = after_seconds(scene.now, 60);
    assert_eq!(find(&later, CODE), None, "the servers were not asked");

    let later = refused(&later);
    assert_eq!(expect_finding(&later, CODE).severity, Severity::Info);
    assert_eq!(lock_at(&later, "/l").held_by, 1);
}

#[test]
fn both_holders_block_a_later_writer() {
    let (mut scene, _, reader) = Scene::downgraded(2);
    scene.join("WRIT", 3, 3);
    scene.publish();
    scene.report(&[(&reader, &[3])]);

    let edges = views::waits(&scene.now).edges;
    let mut edges: Vec<_> = edges
        .iter()
        .map(|edge| (edge.waiter.0, edge.blocker.0, edge.held))
        .collect();
    edges.sort_unstable();
    assert_eq!(edges, [(3, 1, true), (3, 2, true)]);
}

#[test]
fn reader_does_not_block_an_earlier_writer() {
    let (mut scene, first, second) = Scene::with_writers(3);
    let writer = scene.join("WRIT", 2, 2);
    let reader = scene.join("READ", 3, 1);
    scene.leave(&first);
    scene.report(&[(&second, &[2])]);
    assert_eq!(scene.holders(), [second.clone(), reader]);

    let edges = views::waits(&scene.now).edges;
    assert_eq!(Vec::from_iter(edges.iter().map(|edge| edge.blocker.0)), [3]);

    scene.leave(&second);
    assert_eq!(expect_finding(&scene.now, CODE).members[0], at(&writer));
}

#[test]
fn plans_know_the_other_holder() {
    let (mut scene, writer, reader) = Scene::downgraded(2);
    scene.report(&[]);
    assert_eq!(scene.handover(&writer), ["still_held"]);
    assert_eq!(scene.handover(&reader), ["still_held"]);

    scene.join("READ", 3, 3);
    scene.publish();
    assert_eq!(scene.handover(&writer), ["next_holder"]);
    assert_eq!(scene.handover(&reader), ["still_waiting"]);
}

#[test]
fn release_in_a_downgrade_lets_an_earlier_writer_in() {
    for (number, effects) in [
        (2, &["next_holder", "reader_overlaps"][..]),
        (0, &["next_still_waits"]),
    ] {
        let (mut scene, first, _) = Scene::with_writers(2);
        scene.join("READ", number, 1);
        scene.publish();
        assert_eq!(scene.handover(&first), effects);
    }
}

#[test]
fn recording_shows_both_holders() {
    let (mut scene, writer, _) = Scene::downgraded(2);
    let mut znodes = recorded_znodes(&scene.now);

    let waiting: Watches<'_> = &[(&writer, &[1])];
    for (watches, held_by) in [(&[][..], 2), (waiting, 1)] {
        let before = std::mem::take(&mut scene.now);
        scene.now = with_same_reports(&before, "/l", watches);
        apply(RecordedChanges::between(&before, &scene.now), &mut znodes);

        let past = rebuild(&scene.now, &znodes);
        assert_eq!(lock_at(&past, "/l").held_by, held_by);
        assert_eq!(find(&past, CODE).is_some(), held_by == 2);
    }
}

#[test]
fn plain_kazoo_lock_holds_beside_a_reader() {
    let reader = format!("/l/{}__rlock__0000000000", hex(1));
    // A kazoo reader has the number 0, and an exclusive contender has `number`. The names of a
    // plain `Lock`, which ignores readers, and of a `WriteLock`, which waits for them, look the
    // same. The result is the number of holders, and the findings.
    let reported = |number: u32, watches: Watches<'_>| {
        let mut scene = Scene::default();
        scene.zk.ephemeral(&reader, 1);
        scene
            .zk
            .ephemeral(&format!("/l/{}__lock__{number:010}", hex(2)), 2);
        scene.now = scene.zk.revision();
        scene.report(watches);
        (scene.holders().len(), scene.findings())
    };

    assert_eq!(reported(1, &[]), (2, vec![(CODE, Severity::Critical)]));
    assert_eq!(reported(1, &[(&reader, &[2])]), (1, vec![]), "a WriteLock");
    assert_eq!(
        reported(2, &[]),
        (1, vec![(FindingCode::NeverWakes, Severity::Critical)]),
        "its predecessor has left, so it may have been a WriteLock"
    );
}

#[test]
fn verdict_is_withdrawn_when_one_of_two_threads_watches() {
    let (mut scene, writer, reader) = Scene::downgraded(2);
    scene.join("READ", 3, 1);
    scene.publish();
    scene.zk.advance(5);
    (0..3).for_each(|_| scene.report(&[]));
    assert!(scene.holders().contains(&reader));

    scene.report(&[(&writer, &[1])]);
    assert_eq!(scene.holders(), [writer]);
    assert_eq!(find(&scene.now, CODE), None);
}
