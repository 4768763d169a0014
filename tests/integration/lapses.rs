//! Tests that requests which need live data wait while the mirror is briefly not live, instead of
//! failing.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use harness::console::CLUSTER;
use harness::job::job_request;
use harness::operation::{transfer, transfer_from_other};
use harness::proxy::Proxy;
use harness::two_clusters::{OTHER_CLUSTER, start_console, wait_until_all_live};
use harness::zookeeper::{self, options};
use harness::{Console, TIMEOUT};
use serde_json::json;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::api::ClusterBody;
use zooscope_protocol::{Action, ClusterStatus};

/// The time within which a console that did not wait would have refused a request.
const REFUSAL_TIME: Duration = Duration::from_millis(500);

/// A request that asserts its own success.
type Request<'a> = LocalBoxFuture<'a, ()>;

#[tokio::test]
async fn plans_and_executions_outwait_a_short_lapse() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    for path in ["/tree/a", "/planned", "/executed", "/copied/a"] {
        zookeeper::put(&client, path, b"data").await;
    }
    zookeeper::create_children(&client, "/queue", "entry-100-0000", 2, b"item").await;

    let own = Proxy::start(&server.connect()).await;
    let other = Proxy::start(&server.connect()).await;
    let console = &start_console(&own.connect(), &other.connect()).await;
    wait_until_all_live(console, TIMEOUT).await;

    let deletion = Action::DeleteTree(console.wait_for_target("/planned").await);
    let job = job_request(JobAction::Delete {}, "/queue", None);
    let copy = transfer("copy", "/tree", "/copy", json!({}));
    let reviewed_action = console.review_deletion("/executed").await;
    let reviewed_job = transfer("copy", "/copied", "/second", json!({}));
    let reviewed_job = console.review(&reviewed_job).await;

    let requests = vec![
        console.review(&deletion).map(drop).boxed_local(),
        console.review(&job).map(drop).boxed_local(),
        console.review(&copy).map(drop).boxed_local(),
        console.run(&reviewed_action).map(drop).boxed_local(),
        console.run(&reviewed_job).map(drop).boxed_local(),
        console.export(CLUSTER, "/tree").map(drop).boxed_local(),
    ];
    send_during_lapse(console, CLUSTER, &own, requests).await;

    let transfers = ["copy", "move"].map(|kind| transfer_from_other(kind, "/tree", "/arrived"));
    let requests = transfers
        .iter()
        .map(|transfer| console.review(transfer).map(drop).boxed_local());
    send_during_lapse(console, OTHER_CLUSTER, &other, requests.collect()).await;
}

/// Stalls the proxy until the mirror of `cluster` is stale, and then sends the requests. None of
/// them may end before the proxy is healed, and all must succeed afterwards.
async fn send_during_lapse(
    console: &Console,
    cluster: &str,
    proxy: &Proxy,
    requests: Vec<Request<'_>>,
) {
    let is_stale =
        |body: &ClusterBody| body.info.name == cluster && body.info.status == ClusterStatus::Stale;
    proxy.stall();
    console
        .wait_for_json("/clusters", |all: &Vec<ClusterBody>| {
            all.iter().any(is_stale)
        })
        .await;

    let mut requests: FuturesUnordered<_> = requests.into_iter().collect();
    let first = tokio::time::timeout(REFUSAL_TIME, requests.next()).await;
    assert!(first.is_err(), "a request was answered from stale data");

    proxy.heal();
    requests.collect::<()>().await;
}
