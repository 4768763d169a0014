//! Decides from the clients' own log whether a znode can have been the holder of a lock.
//!
//! A client learns late that it holds, and later still that it has lost. So the log gives each
//! holder the longest period that is possible, and a mismatch is never caused by a slow client.

use std::ops::RangeInclusive;

use serde::Deserialize;

/// One acquisition of a lock. All times are in Unix milliseconds.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Turn {
    pub(super) lock: String,
    /// The name of the znode.
    pub(super) name: String,
    pub(super) acquired_ms: i64,
    /// A time at which the znode still existed, according to a read after a `sync`.
    confirmed_ms: Option<i64>,
    /// The time at which the library's call to release the lock returned.
    released_ms: Option<i64>,
}

/// Whether `holder` can have held the lock at some moment of the period. `None` stands for a free
/// lock.
pub(super) fn is_possible(
    turns: &[Turn],
    holder: Option<&str>,
    period: &RangeInclusive<i64>,
) -> bool {
    let start = *period.start();
    let end = *period.end();
    // The lock can have been free unless one turn certainly covers the whole period.
    let Some(holder) = holder else {
        return !turns
            .iter()
            .any(|turn| turn.acquired_ms < start && turn.confirmed_ms > Some(end));
    };

    // The holder is impossible if an earlier znode still existed after the period, if the holder
    // had released before the period, or if a later znode had acquired before it. A client that
    // lost its session while it waited has no turn in the log, but the turns before and after it
    // still set these limits.
    let position = sequence(holder);
    turns
        .iter()
        .all(|turn| match sequence(&turn.name).cmp(position) {
            std::cmp::Ordering::Less => turn.confirmed_ms.is_none_or(|confirmed| confirmed <= end),
            std::cmp::Ordering::Equal => {
                turn.name == holder && turn.released_ms.is_none_or(|released| released >= start)
            }
            std::cmp::Ordering::Greater => turn.acquired_ms >= start,
        })
}

/// Returns the sequence number of a znode name: the ten digits that ZooKeeper appends.
fn sequence(name: &str) -> &str {
    &name[name.len().saturating_sub(10)..]
}

#[test]
fn old_early_and_missing_holders_are_impossible() {
    let turn = |name: &str, acquired_ms, confirmed_ms, released_ms| Turn {
        lock: "/lock".to_owned(),
        name: name.to_owned(),
        acquired_ms,
        confirmed_ms,
        released_ms,
    };

    let turns = [
        turn("b-0000000001", 0, Some(50), Some(52)),
        turn("a-0000000002", 55, None, None),
        turn("c-0000000004", 100, Some(150), Some(151)),
    ];

    for (holder, period, expected) in [
        (Some("b-0000000001"), 10..=40, true),
        (Some("b-0000000001"), 52..=82, true),
        (Some("b-0000000001"), 53..=83, false),
        (Some("x-0000000001"), 10..=40, false),
        (Some("a-0000000002"), 10..=40, false),
        (Some("a-0000000002"), 90..=120, true),
        (Some("a-0000000002"), 101..=131, false),
        (Some("d-0000000003"), 60..=90, true),
        (Some("d-0000000003"), 101..=131, false),
        (None, 10..=40, false),
        (None, 40..=70, true),
    ] {
        assert_eq!(
            is_possible(&turns, holder, &period),
            expected,
            "{holder:?} in {period:?}"
        );
    }
}
