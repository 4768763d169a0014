//! Measures the scan after a lost session, which must publish exactly the differences.

use std::time::{Duration, Instant};

use tokio::time::timeout;
use zookeeper_client::Client;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::{
    ChildRange, ClusterStatus, Content, EventKind, SubscriptionId, View, ZnodePath,
};

use super::memory;
use super::seeded_zookeeper::{self, Budget, SeededZooKeeper, TreeSize};
use crate::console::CLUSTER;
use crate::proxy::Proxy;
use crate::stream::StreamClient;
use crate::zookeeper::PERSISTENT;

/// The numbers of directories in which a znode gets new data, in which one is created, and in which
/// one is deleted.
const CHANGES: [usize; 3] = [4, 3, 3];
/// The number of znodes that must differ. A creation or deletion counts twice, because its
/// directory differs too.
pub const EXPECTED_DIFFERENCES: usize = CHANGES[0] + 2 * CHANGES[1] + 2 * CHANGES[2];

#[derive(Debug, Clone)]
pub struct RescanResult {
    pub recovery_time: Duration,
    /// The number of differences that the console's journal reports.
    pub reported_differences: Option<usize>,
    /// The number of frames for each view that has changed. Each should be 1.
    pub changed_frames: Vec<usize>,
    /// The number of frames for each view that has not changed. Each should be 0.
    pub unchanged_frames: Vec<usize>,
}

/// Disconnects the console, changes ten znodes, and reconnects it.
pub async fn measure(seeded: &SeededZooKeeper, limit: Duration) -> RescanResult {
    let proxy = Proxy::start(&seeded.zookeeper.connect()).await;
    let console = seeded_zookeeper::console(&proxy.connect(), Budget::Default).await;
    console.wait_until_live(limit).await;

    let client = seeded.client().await;
    let mut stream = StreamClient::open(&console).await;
    let mut views = Vec::new();
    // Subscribe to the directories that will change, in the order of `CHANGES`, and then to three
    // that will not.
    for directory in 0..CHANGES.iter().sum::<usize>() + 3 {
        views.push(stream.load(children_view(directory)).await);
    }

    let znodes = console.cluster_info().await.info.znodes;

    proxy.cut();
    crate::eventually("the mirror is stale", Duration::from_secs(30), async || {
        let status = console.cluster_info().await.info.status;
        if status == ClusterStatus::Stale {
            Ok(())
        } else {
            Err(status)
        }
    })
    .await;

    change_znodes(&client).await;

    proxy.heal();
    let start = Instant::now();
    console.wait_until_live(limit).await;

    let live = start.elapsed();

    let mut frames = vec![0; views.len()];
    while frames[..CHANGES.iter().sum()].contains(&0) {
        let received = timeout(limit, next_changed_screen(&mut stream, &views)).await;
        frames[received.expect("each changed view gets a frame")] += 1;
    }

    // No more frames should follow.
    while let Ok(received) = timeout(
        Duration::from_secs(2),
        next_changed_screen(&mut stream, &views),
    )
    .await
    {
        frames[received] += 1;
    }

    let [changed, created, deleted] = CHANGES;
    memory::wait_for_znodes(&console, znodes + created as u64 - deleted as u64, limit).await;

    let unchanged = frames.split_off(changed + created + deleted);
    let page: JournalPage = console
        .get_json(&format!("/clusters/{CLUSTER}/events?limit=1000"))
        .await;
    let gap = page
        .events
        .iter()
        .rev()
        .find(|event| event.kind == EventKind::Gap);
    let reported = match gap.and_then(|gap| gap.fact()) {
        Some(EventNote::Gap { changed_znodes, .. }) => changed_znodes.map(|count| count as usize),
        _ => None,
    };

    for (directory, id) in views.iter().enumerate().take(changed + created + deleted) {
        let Some(Content::Children(list)) = stream.content(*id) else {
            panic!("a directory is shown")
        };

        // The new data is `changed`, which has 7 bytes.
        let correct = match directory {
            _ if directory < changed => list.rows.iter().any(|row| row.data_length == 7),
            _ if directory < changed + created => {
                list.total as usize == seeded.size.znodes_per_directory + 1
            }
            _ => list.total as usize == seeded.size.znodes_per_directory - 1,
        };
        assert!(correct, "directory {directory} shows its change");
    }

    RescanResult {
        recovery_time: live,
        reported_differences: reported,
        changed_frames: frames,
        unchanged_frames: unchanged,
    }
}

async fn change_znodes(client: &Client) {
    let [changed, created, deleted] = CHANGES;

    for directory in 0..changed {
        client
            .set_data(&TreeSize::leaf(directory, 0), b"changed", None)
            .await
            .expect("a write");
    }

    for directory in changed..changed + created {
        let path = format!("{}/more", TreeSize::directory(directory));
        client
            .create(&path, b"", &PERSISTENT)
            .await
            .expect("a creation");
    }

    for directory in changed + created..changed + created + deleted {
        client
            .delete(&TreeSize::leaf(directory, 0), None)
            .await
            .expect("a deletion");
    }
}

fn children_view(directory: usize) -> View {
    let path = ZnodePath::parse(&TreeSize::directory(directory)).expect("a path");
    View::Children(ChildRange::first(path, 2_000))
}

async fn next_changed_screen(stream: &mut StreamClient, views: &[SubscriptionId]) -> usize {
    loop {
        if let zooscope_protocol::stream::replica::FrameOutcome::Changed(id) = stream.next().await
            && let Some(index) = views.iter().position(|view| *view == id)
        {
            return index;
        }
    }
}
