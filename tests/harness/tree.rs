//! Compares the mirror with ZooKeeper.

use std::collections::BTreeMap;
use std::time::Duration;

use zookeeper_client::Client;

use crate::{Console, eventually, zookeeper};

/// Maps each path to the czxid, data version, data length and number of children of its znode.
type ZnodeSummaries = BTreeMap<String, (i64, i32, i32, i32)>;

/// Compares the mirror with the tree that a client reads directly from ZooKeeper.
pub async fn assert_matches_tree(
    console: &Console,
    observer: &Client,
    root: &str,
    limit: Duration,
) {
    eventually("the mirror matches the tree", limit, async || {
        let walked = zookeeper::walk(observer, root).await;
        let walked: ZnodeSummaries = walked
            .into_iter()
            // Skip the root, which appears in no list of children.
            .filter(|(path, _)| path != "/")
            .map(|(path, znode)| {
                let stat = znode.stat;
                (
                    path,
                    (
                        stat.czxid,
                        stat.version,
                        stat.data_length,
                        stat.num_children,
                    ),
                )
            })
            .collect();

        let mirrored = mirrored_tree(console, root).await;
        if walked == mirrored {
            return Ok(());
        }

        let differences: Vec<_> = walked
            .keys()
            .chain(mirrored.keys())
            .filter(|path| walked.get(*path) != mirrored.get(*path))
            .map(|path| {
                format!(
                    "{path}: read {:?}, mirrored {:?}",
                    walked.get(path),
                    mirrored.get(path)
                )
            })
            .take(5)
            .collect();

        Err(format!(
            "{} read, {} mirrored, {differences:#?}",
            walked.len(),
            mirrored.len()
        ))
    })
    .await;
}

async fn mirrored_tree(console: &Console, root: &str) -> ZnodeSummaries {
    let mut found = ZnodeSummaries::new();
    let mut directories = vec![root.to_owned()];
    // The row of `root` itself comes from the listing of its parent, unless `root` is `/`.
    if let Some((parent, name)) = root.rsplit_once('/').filter(|(_, name)| !name.is_empty()) {
        let parent = if parent.is_empty() { "/" } else { parent };
        let Some(row) = console
            .children(parent)
            .await
            .into_iter()
            .find(|row| row.name == name)
        else {
            return found;
        };

        found.insert(
            root.to_owned(),
            (row.czxid.0, row.version, row.data_length, row.num_children),
        );
    }

    while let Some(directory) = directories.pop() {
        for row in console.children(&directory).await {
            let path = format!("{}/{}", directory.trim_end_matches('/'), row.name);
            if path == "/zookeeper" {
                continue;
            }

            found.insert(
                path.clone(),
                (row.czxid.0, row.version, row.data_length, row.num_children),
            );
            if row.num_children > 0 {
                directories.push(path);
            }
        }
    }

    found
}

/// The data of a znode and of everything below it.
pub async fn read_tree(client: &Client, path: &str) -> BTreeMap<String, Vec<u8>> {
    zookeeper::walk(client, path)
        .await
        .into_iter()
        .map(|(path, znode)| (path, znode.data))
        .collect()
}
