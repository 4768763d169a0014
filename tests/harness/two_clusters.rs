//! A console with two ZooKeepers, for copies and moves between them.

use std::time::Duration;

use zooscope_protocol::ClusterStatus;
use zooscope_protocol::api::ClusterBody;

use crate::console::CLUSTER;
use crate::exact_tree::TreeClient;
use crate::zookeeper::{self, Options, PrivateZooKeeper};
use crate::{Console, TIMEOUT, eventually};

pub const OTHER_CLUSTER: &str = "other";

#[derive(Debug)]
pub struct TwoClusters {
    // The order of the fields matters, because they are dropped in this order.
    pub console: Console,
    /// A client of [`CLUSTER`], where [`crate::ApiClient`] makes its plans.
    pub own: TreeClient,
    /// A client of [`OTHER_CLUSTER`].
    pub other: TreeClient,
    pub own_server: PrivateZooKeeper,
    pub other_server: PrivateZooKeeper,
}

impl TwoClusters {
    /// Starts both ZooKeepers and the console, and waits until both mirrors are live.
    pub async fn start(options: Options) -> Self {
        let (own_server, other_server) =
            tokio::join!(zookeeper::start(options.clone()), zookeeper::start(options));
        let own_address = own_server.connect();
        let other_address = other_server.connect();

        let (console, own, other) = tokio::join!(
            start_console(&own_address, &other_address),
            TreeClient::start(&own_address),
            TreeClient::start_for(OTHER_CLUSTER, &other_address),
        );
        wait_until_all_live(&console, TIMEOUT).await;

        Self {
            console,
            own,
            other,
            own_server,
            other_server,
        }
    }

    /// Waits until both mirrors have all earlier changes.
    pub async fn wait_for_mirrors(&self) {
        self.own.wait_for_mirror(&self.console).await;
        self.other.wait_for_mirror(&self.console).await;
    }
}

/// Starts a console for both clusters, without waiting for the mirrors to be live.
pub async fn start_console(own: &str, other: &str) -> Console {
    let own = format!("{CLUSTER}={own}");
    let other = format!("{OTHER_CLUSTER}={other}");
    Console::start_with(&[&own, &other], &[]).await
}

pub async fn wait_until_all_live(console: &Console, limit: Duration) {
    eventually("all mirrors are live", limit, async || {
        let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
        let is_live = |cluster: &ClusterBody| cluster.info.status == ClusterStatus::Live;
        clusters.iter().all(is_live).then_some(()).ok_or(clusters)
    })
    .await;
}
