//! Builds the chart of a queue's waiting times from its item rows: the distribution, a sample of
//! points, and the actions that removed items.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::ControlFlow;

use zooscope_model::views::WaitingItems;
use zooscope_protocol::history::item_history::{ItemDot, ItemRemoval, ItemWaits};
use zooscope_protocol::{Refusal, Timestamp, ZnodePath};

use super::scan::Scan;
use crate::recorder::Recorder;
use crate::recorder::distribution::distribution;
use crate::recorder::item_rows::ItemSummary;
use crate::recorder::row::Row;

impl Recorder {
    /// Returns the waiting times of the items that left the queue between `from` and `to`. Hidden
    /// items are included. At most `max_rows` are read, the newest first. The distribution also has
    /// the ages of the `waiting` items.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn item_waits(
        &self,
        queue: ZnodePath,
        from: Timestamp,
        to: Timestamp,
        max_rows: usize,
        waiting: WaitingItems,
    ) -> Result<ItemWaits, Refusal> {
        self.read(move |periods| {
            let mut count = 0;
            let mut missed = 0;
            let mut dots = Vec::new();
            let mut removals = Vec::new();
            let since = Scan::new(&queue, from, to, max_rows).run(periods, |row, _| {
                count += u64::from(row.is_znode());
                missed += u64::from(row.missed);
                match dot_of(row) {
                    Some(dot) => dots.push(dot),
                    None => removals.extend(removal_of(row)),
                }
                ControlFlow::Continue(())
            })?;

            let (waited, waited_histogram) = distribution(
                dots.iter().map(|dot: &ItemDot| dot.wait_ms),
                waiting.ages_ms(),
            );
            Ok(ItemWaits {
                since,
                is_summed: false,
                count,
                missed,
                dots: choose_dots(dots),
                waited,
                waited_histogram,
                removals: last_actions(&removals),
            })
        })
        .await
    }
}

fn removal_of(row: &Row) -> Option<ItemRemoval> {
    let action = ItemSummary::of(row)?.removed_by?.parse()?;
    Some(ItemRemoval {
        at: row.since,
        action,
    })
}

/// Returns the most recent actions that removed items. Equal actions in quick succession are the
/// steps of one job, and count as one.
fn last_actions(removals: &[ItemRemoval]) -> Vec<ItemRemoval> {
    const MAX_ACTIONS: usize = 20;
    const MAX_STEP_MS: u64 = 2_000;

    let jobs =
        removals.chunk_by(|a, b| a.action == b.action && a.at.0.abs_diff(b.at.0) <= MAX_STEP_MS);
    jobs.filter_map(<[_]>::first)
        .take(MAX_ACTIONS)
        .cloned()
        .collect()
}

/// Returns the point for an item in the chart of waiting times. Returns `None` unless the console
/// saw a consumer take the item.
fn dot_of(row: &Row) -> Option<ItemDot> {
    let item = ItemSummary::of(row).filter(|item| row.is_observed && item.removed_by.is_none())?;
    Some(ItemDot {
        name: row.path.name().to_owned(),
        left: row.since,
        wait_ms: item.wait_ms,
        chain: item.chain,
    })
}

/// Chooses at most `ItemWaits::MAX_DOTS` points for the chart: first items that came back to the
/// queue, then the longest waits, and then a pseudo-random sample of the rest.
///
/// The sample is chosen by a hash of each point's own values, so most points stay on the chart
/// while its range moves with the current time.
fn choose_dots(dots: Vec<ItemDot>) -> Vec<ItemDot> {
    const MAX_RETURNING: usize = 500;
    const MAX_LONGEST: usize = 50;

    let mut lengths: HashMap<u64, usize> = HashMap::new();
    for chain in dots.iter().filter_map(|dot| dot.chain) {
        *lengths.entry(chain).or_default() += 1;
    }
    let (mut returning, mut rest): (Vec<_>, Vec<_>) = dots
        .into_iter()
        .map(|dot| ItemDot {
            chain: dot.chain.filter(|chain| lengths.get(chain) > Some(&1)),
            ..dot
        })
        .partition(|dot| dot.chain.is_some());

    let mut chosen = take_lowest(&mut returning, MAX_RETURNING, scatter);
    rest.append(&mut returning);
    chosen.extend(take_lowest(&mut rest, MAX_LONGEST, |dot| {
        Reverse(dot.wait_ms)
    }));
    let room = ItemWaits::MAX_DOTS - chosen.len();
    chosen.extend(take_lowest(&mut rest, room, scatter));

    chosen.sort_unstable_by(|a, b| (a.left, &a.name).cmp(&(b.left, &b.name)));
    chosen
}

fn take_lowest<K: Ord>(
    dots: &mut Vec<ItemDot>,
    count: usize,
    key: impl Fn(&ItemDot) -> K,
) -> Vec<ItemDot> {
    if dots.len() <= count {
        return std::mem::take(dots);
    }

    dots.select_nth_unstable_by_key(count, key);
    dots.drain(..count).collect()
}

/// Returns a pseudo-random but stable sort key for a point. It uses Fibonacci hashing, which
/// spreads successive times evenly.
fn scatter(dot: &ItemDot) -> u64 {
    let time = dot.left.0.cast_unsigned().wrapping_add(dot.wait_ms);
    time.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
