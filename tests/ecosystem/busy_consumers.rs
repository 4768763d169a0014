//! Actions on the queues of kazoo and Curator, while a consumer has listed the items and is
//! processing the first one.

use harness::queue_fixture::{dead_letter_action, refusal_code, requeue_action};
use harness::{Console, Peer, TIMEOUT, eventually};
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use zooscope_protocol::action::{
    Due, GiveBack, Put, QueueEnd, Requeue, Restore, ReturnPosition, SetData, WarningCode,
};
use zooscope_protocol::{Action, Bytes, Item, Plan, RefusalCode, Target, Timestamp, ZnodePath};

use crate::curator_recipes::fixture;

static KAZOO: OnceCell<Peer> = OnceCell::const_new();

/// The due time of the first item of a delay queue. It is in the past.
const FIRST_DUE_MS: i64 = 1_700_000_000_000;

/// A queue whose items are the letters `a`, `b`, `c` and so on, with a consumer that has taken `a`.
/// The consumer's name is the path of the queue.
struct BusyQueue {
    console: &'static Console,
    peer: &'static Peer,
    kind: &'static str,
    path: String,
    /// Whether a consumer claims an item with a separate znode, and deletes the item only when it
    /// has finished. Without claims, taking an item deletes it.
    has_claims: bool,
    /// The items as they were before the consumer started.
    items: Vec<Item>,
}

impl BusyQueue {
    async fn start(test: &str, kind: &'static str, has_claims: bool, count: usize) -> Self {
        let fixture = fixture().await;
        let console = fixture.console();
        let peer = match kind {
            "Queue" | "LockingQueue" => KAZOO.get_or_init(|| fixture.base.kazoo()).await,
            _ => &fixture.peer,
        };

        let path = format!("/busy/{test}/{kind}-{has_claims}");
        let producer = format!("{path} producer");
        peer.create_client(&producer, kind, &path, json!({})).await;
        for (letter, due) in ('a'..='z')
            .zip((FIRST_DUE_MS..).step_by(10_000))
            .take(count)
        {
            let options = json!({"item": format!("id-{letter}"), "priority": 100, "at_ms": due});
            peer.put_with(&producer, &letter.to_string(), options).await;
        }
        let items = console.wait_for_items(&path, count).await;
        peer.command(json!({"do": "end", "client": producer})).await;

        let queue = Self {
            console,
            peer,
            kind,
            path,
            has_claims,
            items,
        };
        queue.start_consumer(&queue.path).await;
        assert_eq!(peer.take(&queue.path).await, "a", "{kind}");

        let depth = count as u32 - u32::from(!has_claims);
        fixture
            .wait_for_depth(&queue.path, depth, has_claims.then_some(1))
            .await;
        queue
    }

    async fn start_consumer(&self, name: &str) {
        let lock_path = self.has_claims.then(|| format!("{}-locks", self.path));
        let options = json!({"consumes": true, "waits": true, "lock_path": lock_path});
        self.peer
            .create_client(name, self.kind, &self.path, options)
            .await;
    }

    fn item(&self, data: &str) -> &Item {
        self.items
            .iter()
            .find(|item| item.preview.0 == data.as_bytes())
            .unwrap()
    }

    /// Executes an action, and waits until the console no longer shows its target. Returns its plan
    /// and its undo.
    async fn execute(&self, action: Action) -> (Plan, Action) {
        let (plan, executed) = self.console.execute_action(&action).await;
        let path = action.target().unwrap().path.as_str();
        eventually("the old znode is gone", TIMEOUT, async || {
            self.console
                .node(path)
                .await
                .map_or(Ok(()), |node| Err(node.path))
        })
        .await;

        let audit_id = executed.audit_id;
        (plan, Action::Restore(Restore::new(audit_id)))
    }

    /// Adds the item `z` behind all others.
    async fn add_last(&self) {
        let put = Action::Put(Put {
            queue: ZnodePath::parse(&self.path).unwrap(),
            data: Bytes(b"z".to_vec()),
            priority: (self.kind == "DistributedPriorityQueue").then_some(100),
            not_before: None,
            id: (self.kind == "DistributedIdQueue").then(|| "a/test".to_owned()),
        });
        self.console.wait_for_plan(&put).await;
        self.console.execute_action(&put).await;
    }

    async fn finish(&self) {
        if self.kind != "Queue" {
            assert!(self.peer.finish(&self.path).await, "{}", self.path);
        }
    }

    /// Adds `z`, and lets the consumer empty the queue. Returns the items that it got before `z`.
    async fn drain(self) -> String {
        self.add_last().await;
        self.finish().await;

        let mut delivered = String::new();
        loop {
            let Value::String(data) = self.peer.take(&self.path).await else {
                panic!("{} stopped after {delivered:?}", self.path)
            };
            self.finish().await;
            if data == "z" {
                break;
            }
            delivered.push_str(&data);
        }

        // The server may remove an empty container.
        eventually("no item is left", TIMEOUT, async || {
            let queue = self.console.queue(&self.path).await;
            let depth = queue.map_or(0, |body| body.queue.depth);
            (depth == 0).then_some(()).ok_or(depth)
        })
        .await;
        self.peer
            .command(json!({"do": "end", "client": self.path}))
            .await;
        delivered
    }
}

fn warns(plan: &Plan, code: WarningCode) -> bool {
    plan.warnings.iter().any(|warning| warning.code() == code)
}

#[tokio::test]
async fn moved_items_arrive_once_and_removed_ones_never() {
    for (kind, has_claims) in [
        ("Queue", false),
        ("LockingQueue", true),
        ("DistributedQueue", true),
        ("DistributedIdQueue", false),
        ("DistributedPriorityQueue", false),
        ("DistributedDelayQueue", false),
        ("SimpleDistributedQueue", false),
    ] {
        let queue = BusyQueue::start("move", kind, has_claims, 7).await;
        let console = queue.console;
        queue.execute(requeue_action(queue.item("b"))).await;

        queue.execute(dead_letter_action(queue.item("c"))).await;
        let letters = format!("{}-dead-letter", queue.path);
        let letter = console.wait_for_items(&letters, 1).await.remove(0);
        let replay = Action::Replay(Target::from(&letter));
        console.wait_for_plan(&replay).await;
        queue.execute(replay).await;

        queue.execute(Action::Delete(queue.item("d").into())).await;
        let (_, undo) = queue.execute(Action::Delete(queue.item("e").into())).await;
        console.execute_action(&undo).await;

        let edit = Action::SetData(SetData {
            target: queue.item("f").into(),
            data: Bytes(b"edited".to_vec()),
        });
        assert_eq!(refusal_code(console, &edit).await, RefusalCode::NotAllowed);
        queue.execute(dead_letter_action(queue.item("g"))).await;

        // `d` was deleted and `g` is a dead letter. The restored `e` has its old place, whereas the
        // requeued `b` and the replayed `c` went to the tail.
        assert_eq!(queue.drain().await, "efbc", "{kind}");
    }
}

#[tokio::test]
async fn item_moved_to_head_is_taken_next() {
    let queue = BusyQueue::start("head", "LockingQueue", true, 4).await;

    // To move an item to the head, the first requeue must give it a lower priority, and the second
    // a lower sequence number.
    for data in ["d", "c"] {
        let requeue = Requeue {
            to: QueueEnd::Head,
            ..Target::from(queue.item(data)).into()
        };
        queue.execute(Action::Requeue(requeue)).await;
        queue.console.wait_for_items(&queue.path, 4).await;
    }

    assert_eq!(queue.drain().await, "cdb");
}

#[tokio::test]
async fn urgent_item_is_taken_next_unless_the_plan_warns() {
    // Each case makes `c` urgent. `expected` is the order in which the consumer then gets the
    // items.
    for (kind, expected) in [
        ("Queue", "bcd"),
        ("LockingQueue", "cbd"),
        ("DistributedPriorityQueue", "cbd"),
        ("DistributedDelayQueue", "bdc"),
    ] {
        let is_locking = kind == "LockingQueue";
        let queue = BusyQueue::start("urgent", kind, is_locking, 4).await;

        let mut requeue = Requeue::from(Target::from(queue.item("c")));
        if kind == "DistributedDelayQueue" {
            requeue.not_before = Some(Due::At(Timestamp(FIRST_DUE_MS - 60_000)));
        } else {
            requeue.priority = Some(1);
        }
        let (plan, _) = queue.execute(Action::Requeue(requeue)).await;

        assert_eq!(warns(&plan, WarningCode::TakenLate), !is_locking, "{kind}");
        assert_eq!(queue.drain().await, expected, "{kind}");
    }
}

#[tokio::test]
async fn returned_item_wakes_an_idle_curator_consumer() {
    for (test, to) in [
        ("same", ReturnPosition::Same),
        ("tail", ReturnPosition::Tail),
    ] {
        let queue = BusyQueue::start(test, "DistributedQueue", true, 2).await;
        let other = format!("{} other", queue.path);
        queue.start_consumer(&other).await;
        assert_eq!(queue.peer.take(&other).await, "b");
        queue.peer.finish(&other).await;
        queue.console.wait_for_items(&queue.path, 1).await;

        let target = queue.item("a").into();
        let action = Action::GiveBack(GiveBack {
            target,
            to,
            force: true,
        });
        queue.console.execute_action(&action).await;
        assert_eq!(queue.peer.take(&other).await, "a", "{test}");

        queue.peer.finish(&other).await;
        queue.console.wait_for_items(&queue.path, 0).await;
        queue
            .peer
            .command(json!({"do": "end", "client": other}))
            .await;
        assert_eq!(queue.drain().await, "", "{test}");
    }
}

#[tokio::test]
async fn polling_consumer_continues_in_a_restored_queue() {
    for kind in ["Queue", "SimpleDistributedQueue"] {
        let queue = BusyQueue::start("restore", kind, false, 3).await;
        let target = queue.console.wait_for_target(&queue.path).await;
        let (plan, undo) = queue.execute(Action::DeleteTree(target)).await;

        assert_eq!(warns(&plan, WarningCode::ConsumersStop), kind == "Queue");
        if kind == "Queue" {
            let take = json!({"do": "take", "object": queue.path});
            let error = queue.peer.try_command(take).await.unwrap_err();
            assert!(error.contains("NoNode"), "{error}");
        }

        let (plan, _) = queue.console.execute_action(&undo).await;
        assert!(!warns(&plan, WarningCode::ConsumersStop), "{kind}");
        assert_eq!(queue.drain().await, "bc", "{kind}");
    }
}

#[tokio::test]
async fn curator_consumer_of_a_restored_queue_needs_a_restart() {
    let queue = BusyQueue::start("restore", "DistributedQueue", false, 2).await;
    let target = queue.console.wait_for_target(&queue.path).await;
    let (deletion, undo) = queue.execute(Action::DeleteTree(target)).await;
    let (restore, _) = queue.console.execute_action(&undo).await;
    assert!(warns(&deletion, WarningCode::ConsumersStop));
    assert!(warns(&restore, WarningCode::ConsumersStop));

    // The consumer finishes the items that it has already listed, and never lists the queue again.
    queue.add_last().await;
    queue.finish().await;
    assert_eq!(queue.peer.take(&queue.path).await, "b");
    queue.finish().await;
    let take = json!({"do": "take", "object": queue.path, "timeout": 1});
    assert_eq!(queue.peer.command(take).await["data"], Value::Null);

    let restarted = format!("{} restarted", queue.path);
    queue.start_consumer(&restarted).await;
    assert_eq!(queue.peer.take(&restarted).await, "z");
}
