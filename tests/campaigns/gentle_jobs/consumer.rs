//! A queue of numbered items, and its only consumer: kazoo's `LockingQueue`, or Curator's
//! `DistributedQueue` with a lock path.

use std::time::Duration;

use harness::zookeeper::{PERSISTENT, PERSISTENT_SEQUENTIAL, wait_for_children};
use harness::{Peer, TIMEOUT};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::DeadLetterOrigin;

/// The items of one transaction share a czxid, which therefore says nothing about their order.
const ITEMS_PER_TRANSACTION: usize = 50;

pub(super) struct Queue {
    pub(super) path: String,
    /// The directory of the items.
    pub(super) items: String,
    pub(super) dead_letters: String,
    claims: String,
    kind: &'static str,
}

/// A consumer that keeps its last item until it takes the next one.
pub(super) struct Consumer<'a> {
    peer: &'a Peer,
    queue: &'a Queue,
    session: i64,
    taken: Vec<usize>,
}

impl Queue {
    /// Creates the items from 0 to `count - 1` in the format of the peer's library.
    pub(super) async fn create(client: &Client, peer: &Peer, path: &str, count: usize) -> Self {
        let is_kazoo = peer.library == "kazoo";
        let (kind, prefix) = match is_kazoo {
            true => ("LockingQueue", "entry-100-"),
            false => ("DistributedQueue", "queue-"),
        };
        let (items, claims) = match is_kazoo {
            true => (format!("{path}/entries"), format!("{path}/taken")),
            false => (path.to_owned(), format!("{path}-locks")),
        };
        for directory in [&items, &claims] {
            client.mkdir(directory, &PERSISTENT).await.unwrap();
        }

        let prefix = format!("{items}/{prefix}");
        for first in (0..count).step_by(ITEMS_PER_TRANSACTION) {
            let mut writer = client.new_multi_writer();
            for number in first..count.min(first + ITEMS_PER_TRANSACTION) {
                let text = number.to_string().into_bytes();
                let data = if is_kazoo { text } else { frame(&text) };
                writer
                    .add_create(&prefix, &data, &PERSISTENT_SEQUENTIAL)
                    .unwrap();
            }
            writer.commit().await.unwrap();
        }

        Self {
            path: path.to_owned(),
            items,
            dead_letters: format!("{path}{}", DeadLetterOrigin::DIRECTORY_SUFFIX),
            claims,
            kind,
        }
    }
}

impl<'a> Consumer<'a> {
    pub(super) async fn start(peer: &'a Peer, queue: &'a Queue) -> Self {
        let options = json!({"consumes": true, "waits": true, "lock_path": queue.claims});
        let session = peer
            .create_client(&queue.path, queue.kind, &queue.path, options)
            .await;
        let session = u64::from_str_radix(session.trim_start_matches("0x"), 16).unwrap();

        Self {
            peer,
            queue,
            session: session.cast_signed(),
            taken: Vec::new(),
        }
    }

    pub(super) fn session(&self) -> i64 {
        self.session
    }

    /// Returns the number of items that the consumer has taken.
    pub(super) fn taken(&self) -> usize {
        self.taken.len()
    }

    /// Takes items until the consumer has had `count` in all, and works on each for `work_time`.
    pub(super) async fn take_until(&mut self, count: usize, work_time: Duration) {
        let take = json!({"do": "take", "object": self.queue.path, "timeout": TIMEOUT.as_secs()});

        while self.taken.len() < count {
            if !self.taken.is_empty() {
                self.finish().await;
            }

            let reply = self.peer.command(take.clone()).await;
            let Some(data) = reply["data"].as_str() else {
                panic!("{} has no item after {:?}", self.queue.path, self.taken);
            };
            self.taken.push(data.parse().unwrap());
            tokio::time::sleep(work_time).await;
        }
    }

    /// Finishes the last item, and asserts that no item or dead letter is left. Returns all taken
    /// items in their order.
    pub(super) async fn stop(self, client: &Client) -> Vec<usize> {
        self.finish().await;
        for directory in [&self.queue.items, &self.queue.dead_letters] {
            wait_for_children(client, directory, 0).await;
        }

        let end = json!({"do": "end", "client": self.queue.path});
        self.peer.command(end).await;
        self.taken
    }

    async fn finish(&self) {
        let is_finished = self.peer.finish(&self.queue.path).await;
        assert!(is_finished, "the claim on {:?} is lost", self.taken.last());
    }
}

/// Frames one message as Curator's `ItemSerializer` does: the version of the format, the opcode of
/// an item, its length and its bytes, and the opcode of the end.
fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0, 1, 0, 1, 1][..], &length, message, &[2]].concat()
}
