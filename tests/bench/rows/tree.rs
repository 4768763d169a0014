//! Measurements of large trees.

use std::error::Error;
use std::process::Command;
use std::time::{Duration, Instant};

use harness::console::{CLUSTER, run_command};
use harness::scale::quantiles::format_millis;
use harness::scale::seeded_zookeeper::{Budget, ROOT, SeededZooKeeper, TreeSize};
use harness::scale::{Quantiles, caches, memory, rescan, scan, scan_impact};
use harness::{Console, encode_query};
use zooscope_protocol::tree::search::SearchPage;

use super::tree_writes::comparison_row;
use super::{
    WALK_COMMAND, format_count, format_mebibytes, format_seconds, measurement_time,
    rows_or_failure, znode_count,
};
use crate::table::Row;

/// ZooKeeper's heap size, which is enough for a million znodes.
const HEAP_MIB: u32 = 3_072;
pub(super) const SCAN_TIMEOUT: Duration = Duration::from_secs(300);
/// The number of scans. The fastest one counts, both for the console and for the reference.
pub(super) const SCANS: usize = 3;
const SCANS_PER_CACHE: usize = 5;
pub(super) const BYTES_PER_ZNODE: usize = 64;

/// Compares the first scan with the caches of kazoo and Curator, without the start of the process.
pub(super) async fn library_caches() -> Result<Vec<Row>, Box<dyn Error>> {
    let each = (znode_count() / 1_000).max(1);
    let size = TreeSize {
        directories: 100,
        znodes_per_directory: each,
        data_bytes: BYTES_PER_ZNODE,
    };
    let whole = SeededZooKeeper::start(size, 1_024).await?;
    // kazoo's cache is measured only once, because it takes a minute.
    let kazoo = caches::time_kazoo_cache(&whole.zookeeper.connect(), ROOT).await?;
    let mut rows = vec![compare_with_cache(&whole, "kazoo's TreeCache", &[kazoo], 200.0).await];
    drop(whole);

    let directories = (caches::CURATOR_MAX_ZNODES / each).clamp(1, 100);
    let size = TreeSize {
        directories,
        znodes_per_directory: each,
        data_bytes: BYTES_PER_ZNODE,
    };
    let part = SeededZooKeeper::start(size, 1_024).await?;
    let mut curator = Vec::new();
    for _ in 0..SCANS_PER_CACHE {
        curator.push(caches::time_curator_cache(&part.zookeeper.connect(), ROOT).await?);
    }

    rows.push(compare_with_cache(&part, "Curator's CuratorCache", &curator, 40.0).await);
    Ok(rows)
}

/// Compares medians, because the fastest run would favour the side with more runs.
async fn compare_with_cache(
    seeded: &SeededZooKeeper,
    name: &str,
    loads: &[caches::CacheTiming],
    min_speedup: f64,
) -> Row {
    let TreeSize { directories, .. } = seeded.size;
    let leaves = seeded.size.leaf_count();
    let mut scans = Vec::new();
    let mut starts = Vec::new();
    for _ in 0..SCANS_PER_CACHE {
        let scanned = scan::measure(seeded, Budget::Default, SCAN_TIMEOUT).await;
        scans.push(scanned.scan_duration);
        starts.push(scanned.since_start);
    }

    let median = |times: Vec<Duration>| Quantiles::of(times).percentile(50.0);
    let took = median(scans);
    let started = median(starts);
    let cache = caches::CacheTiming {
        took: median(loads.iter().map(|load| load.took).collect()),
        znodes: loads.iter().map(|load| load.znodes).min().unwrap_or(0),
    };

    let ratio = cache.took.as_secs_f64() / took.as_secs_f64();
    let count = leaves + directories + 1;
    Row::new(
        format!(
            "first scan of {} znodes, against {name}",
            format_count(leaves)
        ),
        format!(
            "{} ({} from the start of the process)",
            format_seconds(took),
            format_seconds(started)
        ),
        format!("{min_speedup} times faster"),
        ratio >= min_speedup && cache.znodes == count,
    )
    .with_reference(
        match cache.znodes {
            whole if whole == count => format_seconds(cache.took),
            some => format!(
                "{} for {} of {}",
                format_seconds(cache.took),
                format_count(some),
                format_count(count)
            ),
        },
        Some(ratio),
    )
}

pub(super) async fn large_directory() -> Result<Vec<Row>, Box<dyn Error>> {
    let size = TreeSize {
        directories: 1,
        znodes_per_directory: znode_count() * 3 / 10,
        data_bytes: BYTES_PER_ZNODE,
    };
    let seeded = SeededZooKeeper::start(size, 2_048).await?;
    let walked = walk_in_own_process(&seeded)?;
    let scanned = scan::measure(&seeded, Budget::Default, SCAN_TIMEOUT).await;
    let complete = scanned.znodes >= (size.leaf_count() + 2) as u64;

    Ok(vec![
        Row::new(
            format!(
                "one directory of {} children, mirrored; reference: plain multi-reads",
                format_count(size.znodes_per_directory)
            ),
            format!(
                "{}{}",
                format_seconds(scanned.since_start),
                if complete { "" } else { ", incomplete" }
            ),
            "mirrored",
            complete,
        )
        .with_reference(
            format_seconds(walked),
            Some(scanned.since_start.as_secs_f64() / walked.as_secs_f64()),
        ),
    ])
}

pub(super) async fn command_line() -> Result<Vec<Row>, Box<dyn Error>> {
    let size = TreeSize {
        directories: 100,
        znodes_per_directory: 1_000,
        data_bytes: BYTES_PER_ZNODE,
    };
    let seeded = SeededZooKeeper::start(size, 1_024).await?;
    let mut times = [Vec::new(), Vec::new()];

    for _ in 0..9 {
        times[0].push(walk_in_own_process(&seeded)?);
        let start = Instant::now();
        let (code, output) =
            run_command(&["locks", "--zookeeper", &seeded.zookeeper.connect()]).await;
        times[1].push(start.elapsed());
        assert_eq!(code, Some(0), "{output}");
    }

    let [walked, took] = times.map(|times| Quantiles::of(times).percentile(50.0));
    let name =
        "`zooscope locks` on 100,000 znodes, start to exit, p50; reference: plain multi-reads";
    let row = Row::new(name, format_seconds(took), "at most 2", took <= walked * 2)
        .into_limit("The command scans the tree, so it has the target of a scan.");

    Ok(vec![row.with_reference(
        format_seconds(walked),
        Some(took.as_secs_f64() / walked.as_secs_f64()),
    )])
}

/// The rows that share one large tree.
pub(super) async fn large_tree(
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<Row>, Box<dyn Error>> {
    let directories = (znode_count() / 1_000).clamp(20, 1_000);
    let size = TreeSize {
        directories,
        znodes_per_directory: znode_count() / directories,
        data_bytes: BYTES_PER_ZNODE,
    };
    let seeded = SeededZooKeeper::start(size, HEAP_MIB).await?;
    let count = format_count(size.leaf_count());
    let mut rows = Vec::new();

    if is_selected("scan") {
        let mut took = Duration::MAX;
        let mut unlimited = Duration::MAX;
        let mut walked = Duration::MAX;
        for _ in 0..SCANS {
            walked = walked.min(walk_in_own_process(&seeded)?);
            took = took.min(
                scan::measure(&seeded, Budget::Default, SCAN_TIMEOUT)
                    .await
                    .since_start,
            );

            unlimited = unlimited.min(
                scan::measure(&seeded, Budget::Unlimited, SCAN_TIMEOUT)
                    .await
                    .since_start,
            );
        }

        let what = format!("first scan of {count} znodes until live");
        for (name, reference, max_ratio) in [
            ("plain multi-reads", walked, 2.0),
            ("an unlimited rate", unlimited, 1.5),
        ] {
            rows.push(duration_row(
                format!("{what}; against {name}"),
                took,
                reference,
                max_ratio,
                format_seconds,
            ));
        }

        let name = format!("{what}; the limit against plain multi-reads");
        let limit = duration_row(name, took, walked, 2.5, format_seconds);
        rows.push(limit.into_limit(
            "To bound each reply, the console reads 31 znodes in a request. The reference reads 1,000.",
        ));
    }

    if is_selected("rescan") {
        let rescan = async {
            let rescanned = rescan::measure(&seeded, SCAN_TIMEOUT).await;
            Ok(vec![rescan_row(&rescanned, &count)])
        };
        rows.extend(rows_or_failure("rescan", rescan).await);
    }

    if is_selected("search") {
        let search = async { Ok(Vec::from(search_rows(&seeded, &count).await)) };
        rows.extend(rows_or_failure("search", search).await);
    }

    if is_selected("compare") {
        let compare = async { Ok(vec![comparison_row(&seeded, &count).await]) };
        rows.extend(rows_or_failure("compare", compare).await);
    }

    if is_selected("impact") {
        let impact = async { Ok(Vec::from(impact_rows(&seeded, &count).await)) };
        rows.extend(rows_or_failure("impact", impact).await);
    }

    if is_selected("memory") {
        rows.extend(rows_or_failure("memory", memory_rows(&seeded, &count)).await);
    }
    Ok(rows)
}

/// A row whose duration may be at most `max_ratio` times the reference.
pub(super) fn duration_row(
    what: String,
    measured: Duration,
    reference: Duration,
    max_ratio: f64,
    text: fn(Duration) -> String,
) -> Row {
    let ratio = measured.as_secs_f64() / reference.as_secs_f64();
    Row::new(
        what,
        text(measured),
        format!("at most {max_ratio}"),
        ratio <= max_ratio,
    )
    .with_reference(text(reference), Some(ratio))
}

async fn impact_rows(seeded: &SeededZooKeeper, count: &str) -> [Row; 4] {
    let impact = scan_impact::measure(seeded, measurement_time() / 2).await;
    let reads = [&impact.during_scan.reads, &impact.without_console.reads];
    let writes = [&impact.during_scan.writes, &impact.without_console.writes];
    let scan = format_seconds(impact.scan_duration);
    let what =
        |name| format!("another client's {name}, during scans of {count} znodes ({scan} each)");

    let median_row = |name, times: [&Quantiles; 2], max_ratio| {
        let [during, baseline] = times.map(|times| times.percentile(50.0));
        duration_row(what(name), during, baseline, max_ratio, format_millis)
    };
    let tail_row = |name, times: [&Quantiles; 2]| {
        let [during, baseline] = times.map(|times| times.percentile(99.0));
        let is_short = during < Duration::from_millis(5);
        Row::new(what(name), format_millis(during), "under 5 ms", is_short)
            .with_reference(format_millis(baseline), None)
    };

    [
        median_row("reads, p50", reads, 1.2),
        tail_row("reads, p99", reads),
        median_row("writes, p50", writes, 1.5).into_limit(
            "On two cores the server, the console and that client compete for a processor.",
        ),
        tail_row("writes, p99", writes),
    ]
}

fn rescan_row(rescanned: &rescan::RescanResult, count: &str) -> Row {
    let exact = rescanned.reported_differences == Some(rescan::EXPECTED_DIFFERENCES);
    let frames = rescanned.changed_frames.iter().all(|frames| *frames == 1);
    let unchanged = rescanned.unchanged_frames.iter().all(|frames| *frames == 0);
    Row::new(
        format!("rescan of {count} znodes after a lost session, 10 changed meanwhile"),
        format!(
            "{} differ, {}, {}; live after {}",
            rescanned
                .reported_differences
                .map_or_else(|| "unknown".to_owned(), |reported| reported.to_string()),
            if frames {
                "one frame for each changed view".to_owned()
            } else {
                format!("frames {:?}", rescanned.changed_frames)
            },
            if unchanged {
                "none for the others".to_owned()
            } else {
                format!("for the others {:?}", rescanned.unchanged_frames)
            },
            format_seconds(rescanned.recovery_time)
        ),
        "exactly the differences",
        exact && frames && unchanged,
    )
    .with_reference(
        format!(
            "{} differ: 10 znodes and 6 parents",
            rescan::EXPECTED_DIFFERENCES
        ),
        None,
    )
}

async fn search_rows(seeded: &SeededZooKeeper, count: &str) -> [Row; 2] {
    let console = scan::measure(seeded, Budget::Default, SCAN_TIMEOUT)
        .await
        .console;
    let mut missing = Duration::MAX;
    let mut frequent = Duration::MAX;
    let mut complete = true;

    for _ in 0..SCANS {
        let (took, searched) = time_search(&console, "timeout").await;
        missing = missing.min(took);
        complete &= searched >= seeded.size.leaf_count() as u64;
        frequent = frequent.min(time_search(&console, "data:xx").await.0);
    }

    [
        Row::new(
            format!("search of {count} znodes for a word that does not occur"),
            format!(
                "{}{}",
                format_seconds(missing),
                if complete { "" } else { ", incomplete" }
            ),
            "under 1 s",
            complete && missing < Duration::from_secs(1),
        ),
        Row::new(
            "the same for a frequent word: first page",
            format_millis(frequent),
            "under 50 ms",
            frequent < Duration::from_millis(50),
        ),
    ]
}

/// Requests pages until one has a match. Also returns the number of znodes that were searched.
async fn time_search(console: &Console, query: &str) -> (Duration, u64) {
    let started = Instant::now();
    let mut after = String::new();
    let mut searched = 0;
    loop {
        let url = format!("/clusters/{CLUSTER}/search?q={query}{after}");
        let page: SearchPage = console.get_json(&url).await;
        searched += page.searched;
        match page.next {
            Some(next) if page.items.is_empty() => {
                after = format!("&after={}", encode_query(next.as_str()));
            }
            _ => return (started.elapsed(), searched),
        }
    }
}

async fn memory_rows(seeded: &SeededZooKeeper, count: &str) -> Result<Vec<Row>, Box<dyn Error>> {
    let size = seeded.size;
    let empty_zookeeper =
        harness::zookeeper::PrivateZooKeeper::start(harness::zookeeper::options()).await?;
    let empty = harness::Console::start(&empty_zookeeper.connect()).await;
    empty.wait_until_live(SCAN_TIMEOUT).await;

    let base = memory::wait_until_stable(&empty, SCAN_TIMEOUT / 10)
        .await
        .ok_or(super::NO_MEMORY_REPORT)?;
    let console = scan::measure(seeded, Budget::Default, SCAN_TIMEOUT)
        .await
        .console;
    let full = memory::wait_until_stable(&console, SCAN_TIMEOUT / 10)
        .await
        .ok_or(super::NO_MEMORY_REPORT)?;
    let each = full as f64 / size.leaf_count() as f64;
    // Keep one percent of the znodes in each directory.
    let left = size.znodes_per_directory / 100;
    seeded.delete_all_but(left).await;

    let remaining = (size.directories * left + size.directories) as u64;
    harness::eventually("the tree has become smaller", SCAN_TIMEOUT, async || {
        let znodes = console.cluster_info().await.info.znodes;
        // The count includes ZooKeeper's own znodes, so it may be a little higher.
        if (remaining..remaining + 20).contains(&znodes) {
            Ok(())
        } else {
            Err(znodes)
        }
    })
    .await;

    let after = memory::wait_until_stable(&console, SCAN_TIMEOUT / 5)
        .await
        .ok_or(super::NO_MEMORY_REPORT)?;
    // This is the freed share of the memory that the tree had added to that of an empty console.
    let freed = full.saturating_sub(after) as f64 / full.saturating_sub(base).max(1) as f64;

    Ok(vec![
        Row::new(
            format!("memory for {count} znodes with {BYTES_PER_ZNODE} bytes of data each"),
            format!(
                "{each:.0} bytes for each znode ({})",
                format_mebibytes(full)
            ),
            "at most 400",
            each <= 400.0,
        )
        .with_reference(
            format!("{} for an empty tree", format_mebibytes(base)),
            None,
        ),
        Row::new(
            format!("memory after 99 % of {count} znodes are deleted"),
            format!("{} ({:.0} % freed)", format_mebibytes(after), freed * 100.0),
            "at least 75 % freed",
            freed >= 0.75,
        )
        .into_limit("The console keeps the last 20,000 events and 16 MiB of earlier values, whatever the size of the tree.")
        .with_reference(format!("{} before", format_mebibytes(full)), None),
    ])
}

/// Reads the tree without a console, in a process of its own.
fn walk_in_own_process(seeded: &SeededZooKeeper) -> Result<Duration, Box<dyn Error>> {
    let output = Command::new(std::env::current_exe()?)
        .args([WALK_COMMAND, &seeded.zookeeper.connect(), ROOT])
        .output()?;
    let text = String::from_utf8(output.stdout)?;
    let mut words = text.split_whitespace();
    let took: f64 = words.next().ok_or("the process printed nothing")?.parse()?;

    let znodes: usize = words
        .next()
        .ok_or("the process printed only one number")?
        .parse()?;
    let expected = seeded.size.leaf_count() + seeded.size.directories + 1;
    if znodes != expected {
        return Err(format!("the process read {znodes} of {expected} znodes").into());
    }
    Ok(Duration::from_secs_f64(took))
}
