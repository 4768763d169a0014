//! Queues for tests, and actions on their items.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use zookeeper_client::Client;
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::api::QueueBody;
use zooscope_protocol::{Action, Item, RefusalCode, Target};

use crate::console::CLUSTER;
use crate::zookeeper::{PERSISTENT, PERSISTENT_SEQUENTIAL};
use crate::{Console, TIMEOUT, eventually};

pub fn dead_letter_action(item: &Item) -> Action {
    Action::DeadLetter(DeadLetter {
        target: item.into(),
        to: None,
    })
}

pub fn requeue_action(item: &Item) -> Action {
    Action::Requeue(Target::from(item).into())
}

pub async fn refusal_code(console: &Console, action: &Action) -> RefusalCode {
    console.plan(action).await.unwrap_err().code
}

/// Creates items like kazoo does: `PATH/entry-100-NUMBER` with the data `LABEL NUMBER`.
pub async fn create_items(client: &Client, path: &str, label: &str, count: usize) {
    client.mkdir(path, &PERSISTENT).await.unwrap();
    for start in (0..count).step_by(100) {
        let mut writer = client.new_multi_writer();
        for number in start..count.min(start + 100) {
            let prefix = format!("{path}/entry-100-");
            let data = format!("{label} {number}");
            writer
                .add_create(&prefix, data.as_bytes(), &PERSISTENT_SEQUENTIAL)
                .unwrap();
        }

        writer.commit().await.unwrap();
    }
}

/// Counts the items in these directories by their data.
pub async fn count_items(client: &Client, directories: &[&str]) -> BTreeMap<String, usize> {
    let mut found = BTreeMap::new();
    for directory in directories {
        for name in child_names(client, directory).await {
            let path = format!("{directory}/{name}");
            let read = eventually(
                &format!("{path} can be read"),
                TIMEOUT,
                async || match client.get_data(&path).await {
                    Err(zookeeper_client::Error::NoNode) => Ok(None),
                    read => read.map(Some),
                },
            )
            .await;

            if let Some((data, _)) = read {
                *found
                    .entry(String::from_utf8_lossy(&data).into_owned())
                    .or_insert(0) += 1;
            }
        }
    }

    found
}

/// Returns the data of a queue's items, in the order of their names.
pub async fn item_values(client: &Client, directory: &str) -> Vec<String> {
    let synced = async || client.sync(directory).await;
    eventually("the server is up to date", TIMEOUT, synced).await;

    let mut names = child_names(client, directory).await;
    names.sort();
    let reads = names
        .iter()
        .map(|name| client.get_data(&format!("{directory}/{name}")));

    let reads = try_join_all(reads).await.expect("the items are there");
    let text = |(data, _): (Vec<u8>, _)| String::from_utf8_lossy(&data).into_owned();
    reads.into_iter().map(text).collect()
}

/// Waits until the console shows this many items in a queue.
pub async fn wait_for_depth(console: &Console, queue: &str, depth: usize) {
    let url = format!("/clusters/{CLUSTER}/queues/at?path={queue}");
    console
        .wait_for_json(&url, |body: &QueueBody| body.queue.depth as usize == depth)
        .await;
}

/// Lists the children of a directory, or nothing if it does not exist. Retries after connection
/// errors.
pub async fn child_names(client: &Client, directory: &str) -> Vec<String> {
    eventually(
        &format!("the children of {directory} can be read"),
        TIMEOUT,
        async || match client.list_children(directory).await {
            Err(zookeeper_client::Error::NoNode) => Ok(Vec::new()),
            children => children,
        },
    )
    .await
}
