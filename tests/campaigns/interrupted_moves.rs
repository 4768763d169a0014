//! Kills the console at each step of a move. Every znode must be at the source or at the target,
//! and a second run completes the move. `ZOOSCOPE_CRASHES` sets the number of rounds.

use harness::exact_tree::{
    ALL, ExactTree, ExactZnode, OWNER, anyone, assert_continues, digest_entry,
};
use harness::operation::{transfer, transfer_from_other};
use harness::two_clusters::{TwoClusters, wait_until_all_live};
use harness::wait::env_count;
use harness::zookeeper::{Options, options};
use serde_json::json;

use crate::crashes::{FAILPOINTS, RECOVERY_TIMEOUT, arm, wait_for_failpoint};

/// Returns a tree with 2 MB of data, whose move needs several transactions.
fn large_tree() -> ExactTree {
    let mut tree = ExactTree::from([(String::new(), ExactZnode::null())]);
    for directory in 0..4 {
        let znode = ExactZnode::null().with_counter(50 + directory);
        tree.insert(format!("/{directory}"), znode);

        for number in 0..4 {
            let name = format!("/{directory}/{number}");
            let acl = [anyone(ALL), digest_entry(OWNER, 1 + number)];
            let znode = ExactZnode::new(name.repeat(32_000)).with_acl(acl);
            tree.insert(name, znode);
        }
    }

    tree
}

/// Counts in which phase of a move the console was killed.
#[derive(Debug, Default)]
struct Interruptions {
    while_creating: u32,
    while_deleting: u32,
}

async fn interrupt_move(
    clusters: &mut TwoClusters,
    round: u32,
    point: &str,
    is_between_clusters: bool,
    seen: &mut Interruptions,
) {
    let from = format!("/from/{round}");
    let to = format!("/to/{round}");
    let (source, request) = if is_between_clusters {
        (&clusters.other, transfer_from_other("move", &from, &to))
    } else {
        (&clusters.own, transfer("move", &from, &to, json!({})))
    };

    let expected = source.write(&from, &large_tree()).await;
    clusters.wait_for_mirrors().await;
    let console = &mut clusters.console;
    let review = console.review(&request).await;
    let batches = review.batches.expect("a move is a job");
    assert!(batches >= 3, "{review:?}");

    // `nth` is the transaction in which the console is killed. The term `round / 20` shifts it in
    // long runs, so that a failpoint that is tested again hits another transaction.
    let nth = 1 + (round / 2 + round / 20) % batches;
    let what = format!("round {round}: {request} is killed at {point} {nth} of {batches}");
    eprintln!("{what}");

    arm(console, point, nth);
    let body = review.confirmation();
    console.start_job(&review.digest, &body).await.unwrap();
    wait_for_failpoint(console, point, round).await;
    console.crash().await;
    wait_until_all_live(console, RECOVERY_TIMEOUT).await;
    clusters.wait_for_mirrors().await;

    let left = source.read(&from).await;
    let arrived = clusters.own.read(&to).await;
    for (name, znode) in &expected {
        let copies: Vec<_> = left
            .get(name)
            .into_iter()
            .chain(arrived.get(name))
            .collect();
        let is_intact = |copy: &&ExactZnode| copy.data == znode.data && copy.acl == znode.acl;
        assert!(
            !copies.is_empty() && copies.iter().all(is_intact),
            "{what}: {name:?} is {copies:?}"
        );
    }

    let is_partial = |tree: &ExactTree| (1..expected.len()).contains(&tree.len());
    seen.while_creating += u32::from(is_partial(&arrived));
    seen.while_deleting += u32::from(is_partial(&left));

    if !left.is_empty() {
        clusters.console.perform(&request).await;
    }
    assert_eq!(source.read(&from).await, ExactTree::new(), "{what}");
    assert_continues(&clusters.own.read(&to).await, &expected, &what);

    // Delete the tree, because the server has little memory.
    for name in expected.keys().rev() {
        let path = format!("{to}{name}");
        clusters.own.client.delete(&path, None).await.unwrap();
    }
}

#[tokio::test]
async fn interrupted_move_loses_nothing_and_is_completed() {
    let mut clusters = TwoClusters::start(Options {
        heap_mib: 1_024,
        ..options()
    })
    .await;
    let points = [&["batch"][..], &FAILPOINTS].concat();
    let cases = points
        .iter()
        .flat_map(|point| [(point, false), (point, true)]);

    // By default, each failpoint is tested once with a move within a cluster, and once with a move
    // between two clusters.
    let rounds = env_count("ZOOSCOPE_CRASHES", 25) * 4 / 5;
    let mut seen = Interruptions::default();
    for (round, (point, is_between_clusters)) in (0..rounds).zip(cases.cycle()) {
        interrupt_move(&mut clusters, round, point, is_between_clusters, &mut seen).await;
    }

    assert!(
        seen.while_creating > 0 && seen.while_deleting > 0,
        "{seen:?}"
    );
}
