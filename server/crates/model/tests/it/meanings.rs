//! The texts that explain watch events, such as a lock passing to its next holder. They must be
//! true even if the mirror reads several changes at once.

use std::sync::Arc;

use proptest::prelude::*;
use zooscope_model::{Meanings, Revision, diff};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::event::{Description, Step};
use zooscope_protocol::{ClusterStatus, Event, EventKind, MemberState, ZnodePath, Zxid};

use crate::support::{at, info};
use crate::test_tree::{TestTree, guid, hex};

const ITEM: &str = "/q/entries/entry-100-0000000000";
const CLAIM: &str = "/q/taken/entry-100-0000000000";

/// A server, and a mirror that reads it only on request. The events have no zxid, as before
/// ZooKeeper 3.9.
struct Watched {
    zk: TestTree,
    revision: Revision,
    read_zxid: i64,
    pending: Vec<Event>,
}

impl Watched {
    fn new(directories: &[&str]) -> Self {
        let mut zk = TestTree::default();
        for directory in directories {
            zk.dir(directory);
        }

        Self {
            revision: zk.revision(),
            read_zxid: zk.zxid,
            zk,
            pending: Vec::new(),
        }
    }

    fn announce(&mut self, kind: EventKind, path: &str) {
        self.pending.push(Event {
            previous_zxid: Some(Zxid(self.read_zxid)),
            ..Event::new(self.zk.zxid as u64, self.zk.now(), kind, Some(at(path)))
        });
    }

    fn create(&mut self, path: &str, session: i64, data: &str) -> &mut Self {
        self.zk.create(path, session, data.as_bytes());
        self.announce(EventKind::Created, path);
        self
    }

    fn delete(&mut self, path: &str) -> &mut Self {
        self.zk.delete(path);
        self.announce(EventKind::Deleted, path);
        self
    }

    fn set(&mut self, path: &str, data: &[u8]) -> &mut Self {
        self.zk.advance(1);
        let mut record = self.zk.tree.get(&at(path)).unwrap().record();
        record.data = data.into();
        record.stat.data_length = data.len().try_into().unwrap();
        record.stat.version += 1;
        record.stat.mzxid = Zxid(self.zk.zxid);
        self.zk.tree.put(&at(path), record);

        self.announce(EventKind::DataChanged, path);
        self
    }

    fn join(&mut self, number: u32) -> &mut Self {
        self.create(
            &contender(number),
            i64::from(number) + 1,
            &format!("w{number}"),
        )
    }

    fn leave(&mut self, number: u32) -> &mut Self {
        self.delete(&contender(number))
    }

    /// Lets the mirror read all changes so far, and returns their meanings.
    fn meanings(&mut self) -> Meanings {
        self.read_zxid = self.zk.zxid;
        self.publish(self.zk.after(&self.revision))
    }

    /// The mirror has applied the deletions, and waits for its reads of the new znodes.
    fn apply_deletions(&mut self) -> &mut Self {
        let mut mirror = self.zk.clone();
        mirror.tree = self.revision.tree.clone();
        for event in self
            .pending
            .iter()
            .filter(|event| event.kind == EventKind::Deleted)
        {
            mirror.tree.remove(event.path.as_ref().unwrap());
        }

        self.publish(mirror.after(&self.revision));
        self
    }

    fn publish(&mut self, after: Revision) -> Meanings {
        let differences = diff(&self.revision.tree, &after.tree);
        let meanings = Meanings::between(&self.revision, &after, &differences, &self.pending);
        self.revision = after;

        for (seq, meaning) in &meanings.of_events {
            let event = self.pending.iter_mut().find(|event| event.seq == *seq);
            let earlier = event.unwrap().meaning.replace(Arc::new(meaning.clone()));
            assert_eq!(earlier, None);
        }
        meanings
    }

    fn events(&mut self) -> Vec<Event> {
        self.meanings();
        assert!(self.pending.iter().all(|event| event.meaning.is_some()));
        std::mem::take(&mut self.pending)
    }

    /// Lets the mirror read all changes so far, and returns the text of each event since the last
    /// call.
    fn rows(&mut self) -> Vec<String> {
        self.events().iter().map(words).collect()
    }
}

fn contender(number: u32) -> String {
    format!("/l/{}__lock__{number:010}", hex(number))
}

fn words(event: &Event) -> String {
    Description::of(event).to_string()
}

#[test]
fn lock_passes_from_client_to_client() {
    let mut zk = Watched::new(&["/l"]);

    assert_eq!(zk.join(0).rows(), ["w0 holds the lock (It was free)"]);
    assert_eq!(zk.join(1).rows(), ["w1 waits (Next in line)"]);
    assert_eq!(zk.join(2).rows(), ["w2 waits (Number 2 in line)"]);
    assert_eq!(
        zk.leave(0).rows(),
        ["The lock passes from w0 to w1 (Held for 3.0 s; w1 waited 2.0 s)"]
    );
    assert_eq!(zk.leave(2).rows(), ["w2 stops waiting (Waited 2.0 s)"]);
    assert_eq!(
        zk.leave(1).rows(),
        ["w1 no longer holds the lock (Held for 2.0 s; the lock is free)"]
    );
}

#[test]
fn order_of_events_tells_a_handover_from_a_free_lock() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();

    assert_eq!(
        zk.join(1).leave(0).rows(),
        [
            "w1 waits (Next in line)",
            "The lock passes from w0 to w1 (Held for 2.0 s; w1 waited 1.0 s)"
        ]
    );
    assert_eq!(
        zk.leave(1).join(2).rows(),
        [
            "w1 no longer holds the lock (Held for 1.0 s; the lock is free)",
            "w2 holds the lock (It was free)"
        ]
    );
}

#[test]
fn deletion_that_overtakes_a_creation_does_not_free_the_lock() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();

    assert_eq!(
        zk.join(1).leave(0).apply_deletions().rows(),
        [
            "w1 joins the line",
            "w0 no longer holds the lock (Held for 2.0 s)"
        ]
    );
}

#[test]
fn unread_contender_is_not_guessed_at() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();

    assert_eq!(
        zk.join(1).leave(0).join(2).leave(1).rows(),
        [
            "Too short-lived for the console to read",
            "w0 no longer holds the lock (Held for 2.0 s)",
            "w2 joins the line",
            "Too short-lived for the console to read",
        ]
    );
}

#[test]
fn new_holder_is_named_despite_an_unread_contender() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();
    zk.join(1).rows();

    assert_eq!(
        zk.leave(0).join(2).leave(2).rows()[0],
        "w0 no longer holds the lock; w1 holds the lock (Held for 2.0 s; w1 waited 1.0 s)"
    );
}

#[test]
fn reader_does_not_take_over_from_a_reader() {
    let reader = |number| contender(number).replace("__lock__", "__rlock__");
    let mut zk = Watched::new(&["/l"]);
    zk.create(&reader(0), 1, "w0").rows();

    let rows = zk.create(&reader(1), 2, "w1").delete(&reader(0)).rows();
    assert_eq!(rows[1], "w0 no longer holds the lock (Held for 2.0 s)");
}

/// A kazoo client waits in the inner lock, and leaves the inner lock once it has its lease.
#[test]
fn client_of_a_semaphore_waits_and_gets_a_lease() {
    let inner = |number| format!("/s-__lock__/{}__lock__{number:010}", hex(number));
    let lease = |number: u32| format!("/s/{}", hex(100 + number));
    let mut zk = Watched::new(&["/s-__lock__"]);
    zk.create("/s", 0, "1").rows();

    assert_eq!(zk.create(&inner(0), 1, "w0").rows(), ["w0 joins the line"]);
    assert_eq!(zk.create(&lease(0), 1, "w0").rows(), ["w0 holds a lease"]);
    assert_eq!(zk.delete(&inner(0)).rows(), ["w0 has got its lease"]);
    assert_eq!(zk.create(&inner(1), 2, "w1").rows(), ["w1 waits"]);
    assert_eq!(
        zk.delete(&lease(0)).rows(),
        ["w0 no longer holds a lease (Held for 3.0 s)"]
    );
    assert_eq!(
        zk.create(&lease(1), 2, "w1").delete(&inner(1)).rows(),
        ["w1 holds a lease", "w1 has got its lease"]
    );
}

/// Curator's client creates its lease first, and holds it once it has left the inner lock.
#[test]
fn pending_lease_is_not_held_yet() {
    let inner = format!("/s/locks/_c_{}-lock-0000000000", guid(1));
    let lease = format!("/s/leases/_c_{}-lease-0000000000", guid(2));
    let mut zk = Watched::new(&["/s/locks", "/s/leases"]);
    zk.create(&inner, 1, "w0").rows();

    assert_eq!(zk.create(&lease, 1, "w0").rows(), ["w0 joins the line"]);
    assert_eq!(
        zk.delete(&inner).rows(),
        ["w0 has got its lease (w0 waited 1.0 s)"]
    );
}

#[test]
fn lease_does_not_take_over_from_the_lock_that_guards_it() {
    let holder = r#"{"version": 1, "holder": "w0", "end": "2099-01-01T00:00:00"}"#;
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();

    assert_eq!(
        zk.create("/l/lease_holder", 0, holder).leave(0).rows(),
        [
            "w0 holds a lease",
            "w0 no longer holds the lock (Held for 2.0 s)"
        ]
    );
}

#[test]
fn leadership_passes_to_the_standby() {
    let candidate = |number| format!("/e/_c_{}-latch-{number:010}", guid(number));
    let mut zk = Watched::new(&["/e"]);

    assert_eq!(
        zk.create(&candidate(0), 1, "w0").rows(),
        ["w0 is the leader"]
    );
    assert_eq!(
        zk.create(&candidate(1), 2, "w1").rows(),
        ["w1 stands by (Next in line)"]
    );
    assert_eq!(
        zk.delete(&candidate(0)).rows(),
        ["The leadership passes from w0 to w1 (Held for 2.0 s; w1 waited 1.0 s)"]
    );
    assert_eq!(
        zk.delete(&candidate(1)).rows(),
        ["w1 is no longer the leader (Held for 1.0 s; no candidate is left)"]
    );
}

#[test]
fn member_of_a_group_holds_nothing() {
    let member = format!("/p/{}__party__", hex(1));
    let mut zk = Watched::new(&["/p"]);

    assert_eq!(zk.create(&member, 1, "w0").rows(), ["w0 joins the group"]);
    assert_eq!(zk.delete(&member).rows(), ["w0 leaves the group"]);
}

#[test]
fn barrier_is_a_group_until_it_is_ready() {
    let participant = |number| format!("/b/{}", guid(number));
    let mut zk = Watched::new(&["/b"]);
    zk.create(&participant(0), 1, "10.0.0.1").rows();

    assert_eq!(
        zk.create(&participant(1), 2, "10.0.0.2").rows(),
        ["10.0.0.2 joins the group"]
    );

    zk.create("/b/ready", 0, "").rows();
    assert_eq!(
        zk.delete(&participant(0)).rows(),
        ["10.0.0.1 leaves the barrier"]
    );
}

#[test]
fn item_is_not_credited_to_an_earlier_consumer() {
    let mut zk = Watched::new(&["/q/entries", "/q/taken"]);
    zk.create(ITEM, 0, "")
        .create(CLAIM, 7, "w-1.example")
        .rows();

    zk.delete(CLAIM).create(CLAIM, 8, "w-2.example");
    let rows = zk.delete(ITEM).delete(CLAIM).rows();
    assert_eq!(rows[2], "Item left (After 4.0 s; the queue is empty)");
}

#[test]
fn event_waits_until_the_mirror_has_its_change() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).rows();

    zk.announce(EventKind::Deleted, &contender(0));
    zk.announce(EventKind::Created, &contender(1));
    zk.announce(EventKind::Deleted, &contender(1));
    assert!(zk.meanings().of_events.is_empty());
}

#[test]
fn item_is_added_taken_and_finished() {
    let mut zk = Watched::new(&["/q/entries", "/q/taken"]);

    assert_eq!(
        zk.create(ITEM, 0, r#"{"order": 7}"#).rows(),
        [r#"Item added {"order": 7} (1 in the queue)"#]
    );
    assert_eq!(
        zk.create(CLAIM, 7, "w-1.example").rows(),
        ["w-1.example takes entry-100-0000000000"]
    );
    assert_eq!(
        zk.delete(CLAIM).rows(),
        [
            "w-1.example no longer has entry-100-0000000000 (After 1.0 s; the item stays in the queue)"
        ]
    );

    zk.create(CLAIM, 8, "w-2.example").rows();
    assert_eq!(
        zk.delete(ITEM).delete(CLAIM).rows(),
        [
            "Item left, taken by w-2.example (After 4.0 s; the queue is empty)",
            "w-2.example no longer has entry-100-0000000000 (After 2.0 s)"
        ]
    );
}

#[test]
fn write_shows_the_first_difference() {
    let long = "x".repeat(70);
    let cut = format!("a → {}… (Version 1)", &long[..60]);
    let end = format!("…{}1 → 2 (Version 1)", &long[..31]);

    for (old, new, expected) in [
        (
            r#"{"a": 1, "retries": 3}"#,
            r#"{"a": 1, "retries": 5}"#,
            r#""retries": 3 → 5 (Version 1)"#,
        ),
        (
            "max=10\nmin=0\n",
            "max=100\nmin=1\n",
            "max=10 → 100 (Version 1; 1 more difference)",
        ),
        ("a,b", "a,b,c", "b + ,c (Version 1)"),
        ("", "on", "+ on (Version 1)"),
        ("on", "", "− on (Version 1)"),
        ("on", "on", "The same data again (Version 1)"),
        ("text", "\0\u{1}", "Version 1"),
        ("a", &long, &cut),
        (&format!("{long}1"), &format!("{long}2"), &end),
        ("12:30:01", "12:30:02", "12:30:01 → 12:30:02 (Version 1)"),
        ("a b", "a\tb", r#"a" " → "\t" (Version 1)"#),
    ] {
        let mut zk = Watched::new(&[]);
        zk.create("/config", 0, old).rows();
        assert_eq!(zk.set("/config", new.as_bytes()).rows(), [expected]);
    }
}

#[test]
fn writes_between_two_reads_are_counted() {
    let mut zk = Watched::new(&[]);
    assert_eq!(zk.create("/config", 0, "1").rows(), ["1"]);

    assert_eq!(
        zk.set("/config", b"2").set("/config", b"3").rows(),
        [
            "Replaced before the console could read it",
            "1 → 3 (Version 2; 1 version before it not read)"
        ]
    );
    assert_eq!(
        zk.set("/config", b"4").set("/config", b"3").rows()[1],
        "3 (Version 4; 1 version before it not read)"
    );
}

#[test]
fn changes_without_events_are_listed_only_if_none_can_come() {
    let mut zk = Watched::new(&["/l"]);
    zk.join(0).pending.clear();
    assert!(zk.meanings().unannounced.is_empty());

    zk.join(1).pending.clear();
    let mut private = zk.zk.tree.get(&at(&contender(1))).unwrap().record();
    private.readable = false;
    zk.zk.tree.put(&at(&contender(1)), private);

    let unannounced = zk.meanings().unannounced;
    assert_eq!(unannounced.len(), 1);
    assert!(matches!(
        unannounced[0].2.step,
        Some(Step::Arrived {
            state: Some(MemberState::Waiting),
            ..
        })
    ));
}

#[test]
fn flood_of_changes_is_a_gap_only_if_events_are_missing() {
    for has_private_znodes in [false, true] {
        let mut zk = TestTree::default();
        let before = zk.revision();
        for number in 0..=10_000 {
            zk.dir(&format!("/d/{number}"));
        }

        let mut live = info(ClusterStatus::Live);
        live.has_private_znodes = has_private_znodes;
        let after = before.next(zk.tree.clone(), live, zk.now());
        let meanings = Meanings::between(&before, &after, &diff(&before.tree, &after.tree), &[]);

        assert!(meanings.unannounced.is_empty());
        assert_eq!(meanings.has_skipped, has_private_znodes);
    }
}

struct Hides(ZnodePath);

impl Reader for Hides {
    fn is_unrestricted(&self) -> bool {
        false
    }

    fn can_see(&self, path: &ZnodePath) -> bool {
        *path != self.0
    }

    fn can_see_data(&self, path: &ZnodePath) -> bool {
        self.can_see(path)
    }
}

#[test]
fn hidden_contender_is_neither_named_nor_counted() {
    let mut zk = Watched::new(&["/l"]);
    let mut events = zk.join(0).join(1).join(2).events();
    events.extend(zk.leave(0).events());

    zooscope_protocol::access::redact::Redact::redact(&mut events, &Hides(at(&contender(1))));
    assert_eq!(
        Vec::from_iter(events.iter().map(words)),
        [
            "w0 holds the lock",
            "w2 waits",
            "w0 no longer holds the lock (Held for 1.0 s)"
        ]
    );
}

/// Whether everything that the text of an event's row says about the lock is true. `line` has the
/// contenders before the change, starting with the holder. `changed` is the contender that arrived
/// or left.
fn is_true(row: &str, line: &[u32], changed: u32) -> bool {
    let rest: Vec<u32> = line
        .iter()
        .copied()
        .filter(|other| *other != changed)
        .collect();
    let has_held = line.first() == Some(&changed);
    let holder = rest.first().copied().unwrap_or(changed);
    let says = |words: &str| row.contains(words);

    // Each pair says whether the row makes a claim, and whether that claim would be true.
    let claims = [
        (
            row.replace("no longer holds", "").contains(" holds"),
            says(&format!("w{holder} holds")),
        ),
        (says("It was free"), line.is_empty()),
        (says(" waits"), !line.is_empty()),
        (says("Next in line"), line.len() == 1),
        (says("Number "), says(&format!("Number {} ", line.len()))),
        (says("stops waiting"), !has_held),
        (says("no longer holds"), has_held),
        (
            says("passes"),
            has_held && says(&format!("from w{changed} to w{holder} ")),
        ),
        (says("lock is free"), rest.is_empty()),
    ];
    claims
        .iter()
        .all(|(is_claimed, holds)| !is_claimed || *holds)
}

proptest! {
    /// A step is an arrival (0 to 2), the departure of one contender (3 to 5), a revision with only
    /// the deletions (6), or a read.
    #[test]
    fn rows_are_true_wherever_the_mirror_reads(steps in prop::collection::vec(0..9_usize, 1..30)) {
        let mut zk = Watched::new(&["/l"]);
        let mut line: Vec<u32> = Vec::new();
        let mut truths = Vec::new();

        for (number, step) in (0..).zip(steps.into_iter().chain([7])) {
            match step {
                0..3 => {
                    truths.push((line.clone(), number));
                    line.push(number);
                    zk.join(number);
                }
                3..6 if step - 3 < line.len() => {
                    truths.push((line.clone(), line[step - 3]));
                    zk.leave(line.remove(step - 3));
                }
                6 => _ = zk.apply_deletions(),
                _ => {
                    for (row, (line, changed)) in zk.rows().iter().zip(truths.drain(..)) {
                        prop_assert!(is_true(row, &line, changed), "{row}: w{changed} at {line:?}");
                    }
                }
            }
        }
    }
}
