//! Three queues in the format of Curator's `DistributedQueue`: a fast one with an item that always
//! fails, a slow one whose items are locked while they are processed, and one whose backlog grows
//! and drains.

use std::time::{Duration, Instant};

use zookeeper_client::{Acls, CreateMode, Error};

use crate::client::{Client, Clients};
use crate::fault::FIX_DURATION;
use crate::story::{Chapter, Story};

const WEBHOOKS: &str = "/jobs/webhooks";
const IMPORTS: &str = "/jobs/imports";
/// Curator's `lockPath`: a consumer creates a znode with the name of the item that it processes.
const IMPORTS_LOCKS: &str = "/jobs/imports-locks";
const AUDIT_QUEUE: &str = "/jobs/audit";
/// Consumers fail on items that contain this text.
const FAILING_ITEM: &str = "poison";
/// Producers pause at this depth.
const MAX_DEPTH: i32 = 500;

pub(crate) fn start(clients: &Clients, story: &Story) {
    let millis = Duration::from_millis;
    clients.spawn("webhook-gateway", move |client| async move {
        produce(&client, WEBHOOKS, "delivery", millis(800)).await
    });

    let story = story.clone();
    clients.spawn("webhook-importer", move |client| {
        let story = story.clone();
        async move {
            story.wait_for(Chapter::PoisonItem).await;
            put_failing_item(&client).await?;
            restore_failing_item(&client).await
        }
    });

    for number in 1..=2 {
        clients.spawn(
            format!("webhook-sender-{number:02}"),
            move |client| async move { consume(&client, WEBHOOKS, None, millis(1_200)).await },
        );
    }

    clients.spawn("import-portal", move |client| async move {
        produce(&client, IMPORTS, "spreadsheet", millis(7_000)).await
    });
    clients.spawn("importer-01", move |client| async move {
        client.create_directory(IMPORTS_LOCKS).await?;
        consume(&client, IMPORTS, Some(IMPORTS_LOCKS), millis(6_000)).await
    });
    clients.spawn("audit-writer", move |client| async move {
        produce(&client, AUDIT_QUEUE, "entry", millis(1_000)).await
    });

    clients.spawn("audit-shipper", move |client| async move {
        client.create_directory(AUDIT_QUEUE).await?;
        loop {
            tokio::time::sleep(Duration::from_secs(90)).await;
            while consume_one(&client, AUDIT_QUEUE, None, millis(150)).await? {}
        }
    });
}

async fn put_failing_item(client: &Client) -> Result<(), Error> {
    if has_failing_item(client).await? {
        return Ok(());
    }

    let item = format!(r#"{{"deliver":"{FAILING_ITEM}","to":"an address that no longer exists"}}"#);
    put(client, WEBHOOKS, &item).await
}

/// Adds a new failing item when the last one has been gone for [`FIX_DURATION`].
async fn restore_failing_item(client: &Client) -> Result<(), Error> {
    let mut last_seen = Instant::now();
    loop {
        tokio::time::sleep(Duration::from_secs(10)).await;
        if has_failing_item(client).await? {
            last_seen = Instant::now();
        } else if last_seen.elapsed() >= FIX_DURATION {
            put_failing_item(client).await?;
            last_seen = Instant::now();
        }
    }
}

/// Returns whether the queue contains a failing item. It may miss an item that is being requeued at
/// this moment.
async fn has_failing_item(client: &Client) -> Result<bool, Error> {
    client.create_directory(WEBHOOKS).await?;
    for name in client.zookeeper.list_children(WEBHOOKS).await? {
        match client
            .zookeeper
            .get_data(&format!("{WEBHOOKS}/{name}"))
            .await
        {
            Ok((data, _)) if is_failing(&data) => return Ok(true),
            Ok(_) | Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
    }

    Ok(false)
}

/// Returns whether consumers fail on an item, because it contains [`FAILING_ITEM`] or cannot be
/// decoded.
fn is_failing(data: &[u8]) -> bool {
    decode_item(data)
        .and_then(|item| std::str::from_utf8(item).ok())
        .is_none_or(|item| item.contains(FAILING_ITEM))
}

async fn produce(
    client: &Client,
    queue: &str,
    field: &str,
    interval: Duration,
) -> Result<(), Error> {
    client.create_directory(queue).await?;
    for number in 1_u64.. {
        let item = format!(r#"{{"{field}":{number},"from":"{}"}}"#, client.name);
        put_unless_full(client, queue, &item).await?;
        tokio::time::sleep(interval).await;
    }

    Ok(())
}

pub(crate) async fn put_unless_full(client: &Client, queue: &str, item: &str) -> Result<(), Error> {
    let stat = client.zookeeper.check_stat(queue).await?;
    if stat.is_none_or(|stat| stat.num_children < MAX_DEPTH) {
        put(client, queue, item).await?;
    }

    Ok(())
}

async fn put(client: &Client, queue: &str, item: &str) -> Result<(), Error> {
    client.create_directory(queue).await?;
    let prefix = format!("{queue}/queue-");
    let options = CreateMode::PersistentSequential.with_acls(Acls::anyone_all());
    let (_, sequence) = client
        .zookeeper
        .create(&prefix, &encode_item(item.as_bytes()), &options)
        .await?;
    client.log_item("enqueued", queue, &format!("{prefix}{sequence}"));

    Ok(())
}

async fn consume(
    client: &Client,
    queue: &str,
    locks: Option<&str>,
    work_time: Duration,
) -> Result<(), Error> {
    client.create_directory(queue).await?;
    loop {
        consume_or_wait(client, queue, locks, work_time).await?;
    }
}

/// Processes one item, or waits until there may be one.
pub(crate) async fn consume_or_wait(
    client: &Client,
    queue: &str,
    locks: Option<&str>,
    work_time: Duration,
) -> Result<(), Error> {
    if consume_one(client, queue, locks, work_time).await? {
        return Ok(());
    }

    let (children, _, watcher) = client.zookeeper.get_and_watch_children(queue).await?;
    if children.is_empty() {
        watcher.changed().await;
    } else {
        // The queue has items, but other consumers are processing all of them.
        tokio::time::sleep(Duration::from_millis(500)).await;
    }

    Ok(())
}

/// Processes the first item that no other consumer has locked. Returns whether there was one.
///
/// As in Curator, an item is deleted before it is processed, or afterwards if it is locked. An item
/// that fails is moved to the end of the queue in one transaction, as with `ErrorMode.REQUEUE`.
async fn consume_one(
    client: &Client,
    queue: &str,
    locks: Option<&str>,
    work_time: Duration,
) -> Result<bool, Error> {
    let zookeeper = &client.zookeeper;

    // Locked items are skipped, because even a failed create is a write for the whole ensemble.
    let locked = match locks {
        Some(locks) => zookeeper.list_children(locks).await?,
        None => Vec::new(),
    };
    let mut names = zookeeper.list_children(queue).await?;
    names.retain(|name| !locked.contains(name));
    names.sort_unstable();

    for name in names {
        let item = format!("{queue}/{name}");
        let lock = locks.map(|locks| format!("{locks}/{name}"));
        if let Some(lock) = &lock {
            let ephemeral = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
            match zookeeper
                .create(lock, client.name.as_bytes(), &ephemeral)
                .await
            {
                Ok(_) => {}
                Err(Error::NodeExists) => continue,
                Err(error) => return Err(error),
            }
        }

        let result = process(client, queue, &item, lock.is_some(), work_time).await;
        if let Some(lock) = &lock {
            match zookeeper.delete(lock, None).await {
                Ok(()) | Err(Error::NoNode) => {}
                Err(error) => return Err(error),
            }
        }

        match result {
            Ok(()) => return Ok(true),
            // Another consumer or an operator has taken the item.
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
    }

    Ok(false)
}

async fn process(
    client: &Client,
    queue: &str,
    item: &str,
    locked: bool,
    work_time: Duration,
) -> Result<(), Error> {
    let zookeeper = &client.zookeeper;
    let (data, _) = zookeeper.get_data(item).await?;
    let fails = is_failing(&data);
    if !locked && !fails {
        zookeeper.delete(item, None).await?;
    }

    client.log_item("took", queue, item);
    tokio::time::sleep(work_time).await;
    if fails {
        let options = CreateMode::PersistentSequential.with_acls(Acls::anyone_all());
        let mut writer = zookeeper.new_multi_writer();
        writer.add_delete(item, None)?;
        writer.add_create(&format!("{queue}/queue-"), &data, &options)?;
        writer.commit().await?;
        client.log_item("failed", queue, item);
        return Ok(());
    }

    if locked {
        zookeeper.delete(item, None).await?;
    }
    client.log_item("finished", queue, item);
    Ok(())
}

// In Curator's format, the data of a queue znode is a version, then each item with its type and
// length, then an end mark.
const VERSION: u32 = 0x0001_0001;
const ITEM: u8 = 1;
const END: u8 = 2;

fn encode_item(item: &[u8]) -> Vec<u8> {
    let length = u32::try_from(item.len()).unwrap_or(u32::MAX);
    [
        &VERSION.to_be_bytes()[..],
        &[ITEM],
        &length.to_be_bytes(),
        item,
        &[END],
    ]
    .concat()
}

/// Decodes data in Curator's format, and returns its first item.
fn decode_item(data: &[u8]) -> Option<&[u8]> {
    let rest = data
        .strip_prefix(&VERSION.to_be_bytes())?
        .strip_prefix(&[ITEM])?;
    let (length, rest) = rest.split_first_chunk::<4>()?;
    rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn item_is_encoded_as_in_curator() {
        let data = encode_item(b"ab");
        assert_eq!(data, [0, 1, 0, 1, 1, 0, 0, 0, 2, b'a', b'b', 2]);
        assert_eq!(decode_item(&data), Some(b"ab".as_slice()));
    }

    #[test]
    fn other_data_has_no_item() {
        for data in [
            b"".as_slice(),
            b"format version: 4",
            &[0, 1, 0, 1],
            &[0, 1, 0, 1, 1, 255, 255, 255, 255, 0],
        ] {
            assert_eq!(decode_item(data), None);
        }
    }
}
