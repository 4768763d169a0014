//! Queues for tests, and actions on their items.

use std::collections::BTreeMap;

use zookeeper_client::Client;
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::{Action, Item, RefusalCode, Target};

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
