//! Reads a tree in batches and discards the replies: the reference for a scan.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use zookeeper_client::{Client, MultiReadResult};

/// The number of reads in one request.
const BATCH_SIZE: usize = 1_000;
const IN_FLIGHT: usize = 4;

#[derive(Debug, Clone, Copy, Default)]
pub struct WalkResult {
    pub znodes: usize,
    pub took: Duration,
}

enum PendingRead {
    Data(String),
    Children(String),
}

pub async fn walk(client: &Client, root: &str) -> WalkResult {
    let start = Instant::now();
    let mut walked = WalkResult::default();
    let mut pending = VecDeque::from([PendingRead::Data(root.to_owned())]);
    let mut in_flight = FuturesUnordered::new();
    loop {
        while in_flight.len() < IN_FLIGHT && !pending.is_empty() {
            // Listings are few and large, so each has a request of its own.
            let count = match pending.front() {
                Some(PendingRead::Children(_)) => 1,
                _ => pending
                    .iter()
                    .take(BATCH_SIZE)
                    .take_while(|next| matches!(next, PendingRead::Data(_)))
                    .count(),
            };
            let batch: Vec<PendingRead> = pending.drain(..count).collect();

            in_flight.push(async move {
                let mut reader = client.new_multi_reader();
                for read in &batch {
                    match read {
                        PendingRead::Data(path) => reader.add_get_data(path),
                        PendingRead::Children(path) => reader.add_get_children(path),
                    }
                    .expect("a valid path");
                }
                let results = reader.commit().await.expect("a batch is read");
                (batch, results)
            });
        }

        let Some((batch, results)) = in_flight.next().await else {
            break;
        };

        for (read, result) in batch.into_iter().zip(results) {
            match (read, result) {
                (PendingRead::Data(path), MultiReadResult::Data { stat, .. }) => {
                    walked.znodes += 1;
                    if stat.num_children > 0 {
                        pending.push_front(PendingRead::Children(path));
                    }
                }
                (PendingRead::Children(path), MultiReadResult::Children { children }) => {
                    let path = path.trim_end_matches('/');
                    pending.extend(
                        children
                            .iter()
                            .map(|name| PendingRead::Data(format!("{path}/{name}"))),
                    );
                }
                (_, other) => panic!("unexpected result: {other:?}"),
            }
        }
    }
    walked.took = start.elapsed();

    walked
}
