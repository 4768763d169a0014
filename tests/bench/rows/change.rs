//! Time to update a revision after one change in a directory of 100 or 100,000 members.

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_model::{Coverage, Record, Revision, Tree};
use zooscope_protocol::{ClusterInfo, ClusterStatus, Stat, Timestamp, ZnodePath, Zxid};

use crate::table::Row;

const MEASUREMENT_TIME: Duration = Duration::from_secs(5);

pub(super) fn rows() -> Vec<Row> {
    // Each kind has its name, the function that names its members, and whether those are ephemeral.
    let kinds = [
        ("queue", item_path as fn(u32) -> String, false),
        ("lock", contender_path, true),
    ];

    let row = |(what, member_path, ephemeral)| {
        let few = time_per_change(100, member_path, ephemeral);
        let many = time_per_change(100_000, member_path, ephemeral);
        Row::new(
            format!("one change in a {what} of 100,000, against one of 100"),
            format!("{many:.1} µs"),
            "at most 3",
            many / few <= 3.0,
        )
        .with_reference(format!("{few:.1} µs"), Some(many / few))
    };
    kinds.map(row).into()
}

/// Returns the mean time to compute the next revision, in microseconds.
fn time_per_change(members: u32, member_path: fn(u32) -> String, ephemeral: bool) -> f64 {
    let (revision, tree) = revision_and_next_tree(members, member_path, ephemeral);
    let started = Instant::now();
    let mut changes = 0;
    while started.elapsed() < MEASUREMENT_TIME {
        black_box(revision.next(tree.clone(), info(ClusterStatus::Live), Timestamp(2)));
        changes += 1;
    }
    started.elapsed().as_secs_f64() * 1e6 / f64::from(changes)
}

fn info(status: ClusterStatus) -> ClusterInfo {
    ClusterInfo {
        status,
        ..ClusterInfo::default()
    }
}

fn record(number: u32, owner: i64) -> Record {
    let stat = Stat {
        czxid: Zxid(i64::from(number) + 1),
        ctime: Timestamp(i64::from(number)),
        ephemeral_owner: owner,
        ..Stat::default()
    };

    Record {
        stat,
        data: Arc::from(&b"job"[..]),
        is_null: false,
        readable: true,
        coverage: Coverage::Full,
    }
}

/// A revision with this many members, and a tree in which the first one is replaced.
fn revision_and_next_tree(
    members: u32,
    member_path: fn(u32) -> String,
    ephemeral: bool,
) -> (Revision, Tree) {
    let path = |number| ZnodePath::parse(&member_path(number)).expect("a path");
    let mut tree = Tree::default();
    tree.put(&path(0).parent().expect("a parent"), Record::default());

    let owner = |number: u32| if ephemeral { i64::from(number) + 1 } else { 0 };
    for number in 0..members {
        tree.put(&path(number), record(number, owner(number)));
    }

    let first = Revision::first(info(ClusterStatus::Scanning), Timestamp(0));
    let revision = first.next(tree.clone(), info(ClusterStatus::Live), Timestamp(1));
    tree.remove(&path(0));
    tree.put(&path(members), record(members, owner(members)));
    (revision, tree)
}

fn item_path(number: u32) -> String {
    format!("/q/entry-100-{number:010}")
}

fn contender_path(number: u32) -> String {
    format!("/l/{number:032x}__lock__{number:010}")
}
