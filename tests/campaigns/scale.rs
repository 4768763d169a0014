//! The scenarios of `make bench` with small numbers. These tests check the results, not the speed.

use std::time::Duration;

use harness::requirements::{require, zookeeper_home};
use harness::scale::fleet::{self, Fleet};
use harness::scale::seeded_zookeeper::{Budget, ROOT, SeededZooKeeper, TreeSize};
use harness::scale::{caches, many_browsers, memory, rescan, scan};
use harness::wait::{env_count, env_seconds};
use harness::zookeeper::long_session_options;
use harness::{Fixture, TIMEOUT, eventually, print_line};
use zooscope_protocol::cluster::ensemble::Ensemble;

/// This generous timeout only serves to stop a test that hangs.
const SCAN_TIMEOUT: Duration = Duration::from_secs(300);

async fn start_seeded_zookeeper(
    directories: usize,
    znodes_per_directory: usize,
) -> SeededZooKeeper {
    require(
        SeededZooKeeper::start(
            TreeSize {
                directories,
                znodes_per_directory,
                data_bytes: 64,
            },
            512,
        )
        .await,
    )
}

#[tokio::test]
async fn rescan_streams_only_differences() {
    let seeded = start_seeded_zookeeper(20, 300).await;
    let rescanned = rescan::measure(&seeded, SCAN_TIMEOUT).await;
    assert_eq!(
        rescanned.reported_differences,
        Some(rescan::EXPECTED_DIFFERENCES),
        "{rescanned:?}"
    );

    let frames =
        |frames: &[usize], expected: usize| frames.iter().all(|frames| *frames == expected);
    assert!(
        frames(&rescanned.changed_frames, 1),
        "one frame for each changed view: {rescanned:?}"
    );

    assert!(
        frames(&rescanned.unchanged_frames, 0),
        "no frame for other views: {rescanned:?}"
    );
}

#[tokio::test]
async fn memory_is_freed_when_tree_shrinks() {
    /// After many deletions, a console still uses 25 to 40 MiB, almost regardless of the size of
    /// the tree. The tree must be large enough that half of its memory is well above that. With
    /// this many directories, the console uses about 110 MiB.
    const DIRECTORIES: u64 = 140;

    let seeded = start_seeded_zookeeper(DIRECTORIES as usize, 2_500).await;
    let console = seeded.console(Budget::Default).await;
    let empty = console
        .heap_kib()
        .expect("the system reports the memory of a process");
    console.wait_until_live(SCAN_TIMEOUT).await;

    memory::wait_until_stable(&console, SCAN_TIMEOUT).await;
    let full = console.heap_kib().unwrap();
    seeded.delete_all_but(10).await;

    // The count includes the directories, their parent, the root and ZooKeeper's own znodes.
    let remaining = DIRECTORIES * 10 + DIRECTORIES + 1 + 4;
    memory::wait_for_znodes(&console, remaining, SCAN_TIMEOUT).await;
    eventually("half of the memory is freed", SCAN_TIMEOUT, async || {
        let now = console.heap_kib().unwrap();
        if now <= full - full.saturating_sub(empty) / 2 {
            Ok(())
        } else {
            Err((empty, full, now))
        }
    })
    .await;
}

#[tokio::test]
async fn many_browsers_converge_beside_a_stalled_one() {
    let fixture = Fixture::start_with(long_session_options(), "").await;
    let span = Duration::from_secs(6);
    let result = many_browsers::measure(
        &fixture.zookeeper.connect(),
        &fixture.console,
        60,
        300,
        span,
    )
    .await;
    assert!(
        result.converged_after.is_some(),
        "{} of 60 are correct: {result:?}",
        result.correct_browsers
    );
    assert!(result.lag.count() > 0);
}

#[tokio::test]
async fn library_caches_match_mirror() {
    let seeded = start_seeded_zookeeper(5, 200).await;
    let connect = seeded.zookeeper.connect();
    let curator = require(caches::time_curator_cache(&connect, ROOT).await);
    let kazoo = require(caches::time_kazoo_cache(&connect, ROOT).await);
    // The tree has 1,000 leaves, five directories and their parent. The mirror also has the root
    // and ZooKeeper's own three znodes.
    assert_eq!((curator.znodes, kazoo.znodes), (1_006, 1_006));
    let scanned = scan::measure(&seeded, Budget::Default, SCAN_TIMEOUT).await;
    assert!(scanned.scan_duration < scanned.since_start, "{scanned:?}");
    memory::wait_for_znodes(&scanned.console, 1_006 + 4, SCAN_TIMEOUT).await;
}

/// This test reads its sizes from the same environment variables as `make bench`, and prints the
/// costs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_reports_the_traffic_of_its_server() {
    let znodes = env_count("ZOOSCOPE_BENCH_ZNODES", 10_000) as usize;
    let sessions = env_count("ZOOSCOPE_BENCH_SESSIONS", 20) as usize;
    let server = &require(fleet::Server::start(zookeeper_home(), znodes, sessions).await);
    live_through_a_day(server, env_seconds("ZOOSCOPE_BENCH_SECONDS", 1)).await;

    let before = server.sent_bytes().unwrap();
    let console = fleet::start_console(server).await;
    let scanned = server.sent_bytes().unwrap() - before;
    assert!(scanned > 200 * znodes as u64, "{scanned}");

    // The server also sends bytes to other clients, so the console's count is a little lower than
    // the server's.
    let received = |ensemble: &Ensemble| Some(ensemble.console.traffic?.received_bytes);
    let has_scan = |ensemble: &Ensemble| received(ensemble) > Some(scanned * 9 / 10);
    let ensemble = console
        .wait_for_json("/clusters/test/ensemble", has_scan)
        .await;
    let sent = server.sent_bytes().unwrap() - before;
    assert!(received(&ensemble) <= Some(sent), "{sent}: {ensemble:?}");
}

/// Runs the load of an ordinary day. Fails if a client's request does not go as planned.
async fn live_through_a_day(server: &fleet::Server, span: Duration) {
    let console = &fleet::start_console(server).await;
    let fleet = Fleet {
        server,
        console,
        span,
    };

    let idle = fleet.measure_idle(span).await.unwrap();
    print_line(&format!("idle: {idle:.1?}"));

    let (busy, load) = fleet.measure_busy(span * 3).await.unwrap();
    let churn = fleet.measure_churn(&load).await.unwrap();

    // The holds last 200 ms, and a busy machine can delay the mirror by more.
    let rewind = eventually("a past holder is shown", TIMEOUT, async || {
        let rewind = fleet.rewind(&load, 20).await;
        (rewind.right_holders > 0).then_some(rewind).ok_or(rewind)
    })
    .await;
    print_line(&format!("busy: {busy:.2?}\nchurn: {churn:.2?}\n{rewind:?}"));

    console.assert_no_panic();
}
