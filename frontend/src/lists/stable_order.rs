//! Keeps the rows of a live list from jumping around while the user reads them.
//!
//! Rows are added and removed at once, but changes of their order are delayed:
//!
//! - Nothing is reordered while the pointer or the focus is in the list.
//! - A reordering happens at most once a second, and less often after one that has replaced many
//!   visible rows.
//! - A reordering is spread over several animation frames. Each step brings only a few rows into
//!   view, because new rows are slow to draw.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::ops::Range;

const REORDER_INTERVAL_MS: i64 = 1_000;
/// The pause after a reordering, for each row that it brought into the visible part.
const PAUSE_PER_ENTERING_ROW_MS: i64 = 125;
/// The pause between the steps of a reordering on a page that receives many updates. With a step in
/// every frame, a slow browser would have no time left to process those updates.
const BUSY_STEP_PAUSE_MS: i64 = 400;

/// Rows that may enter the visible part per frame.
const MAX_ENTERING_ROWS: usize = 4;

#[derive(Clone, Debug)]
pub struct OrderInput<'a, K, S> {
    /// The keys of all rows, in the order that they should have.
    pub keys: &'a [K],
    /// Identifies where the rows come from. If it changes, the rows are reordered immediately.
    pub source: S,
    /// Whether the rows must keep their order, because the pointer or the focus is in the list.
    pub paused: bool,
    /// Whether some keys are headings. A new row then belongs below its own heading, not at the end
    /// of the list.
    pub has_groups: bool,
    pub is_page_busy: bool,
    /// The indexes of the rows on the screen.
    pub visible: Range<usize>,
    pub now: i64,
    /// A counter that the caller increases each time it runs the update that
    /// [`StableOrder::next_update_ms`] has asked for. A reordering takes at most one step for each
    /// value, however often new keys arrive in between.
    pub tick: u32,
}

/// The order in which the rows are shown, which may lag behind the order that they should have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StableOrder<K, S> {
    pub keys: Vec<K>,
    /// When to update again, in milliseconds; 0 means with the next frame.
    pub next_update_ms: Option<i64>,
    source: S,
    /// The order that the running reordering is heading for, or `None` if no reordering is in
    /// progress.
    target: Option<Vec<K>>,
    last_change: Reordering,
}

/// The time and the tick of the last step of a reordering, and the pause before the next reordering
/// may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reordering {
    at: i64,
    tick: u32,
    pause_ms: i64,
}

impl Reordering {
    /// Returns how much of the pause is left, or `None` if it is over or the clock was set back.
    fn remaining_ms(self, pause_ms: i64, now: i64) -> Option<i64> {
        let elapsed = now - self.at;
        (0..pause_ms).contains(&elapsed).then(|| pause_ms - elapsed)
    }
}

impl<K: Clone + Eq + Hash, S: PartialEq> StableOrder<K, S> {
    /// Computes the order to show from the previous one, `before`.
    ///
    /// It first adds and removes rows without reordering the others. If the result is not the
    /// wanted order, it either waits for the current pause to end, or takes one step towards that
    /// order. In both cases, `next_update_ms` says when to call it again.
    pub fn next(before: Option<&Self>, input: OrderInput<'_, K, S>) -> Self {
        let before = before.filter(|before| before.source == input.source);
        let OrderInput {
            keys: new_keys,
            source,
            paused,
            has_groups,
            is_page_busy,
            visible,
            now,
            tick,
        } = input;

        let finished = |keys, last_change| Self {
            keys,
            next_update_ms: None,
            source,
            target: None,
            last_change,
        };

        let Some(before) = before else {
            return finished(
                new_keys.to_vec(),
                Reordering {
                    at: 0,
                    tick,
                    pause_ms: REORDER_INTERVAL_MS,
                },
            );
        };

        let merge = if has_groups {
            merge_in_place
        } else {
            merge_order
        };
        let keys = merge(&before.keys, new_keys);
        if paused || keys == new_keys {
            return finished(keys, before.last_change);
        }

        let target = before.target.as_ref().map(|target| merge(target, new_keys));
        let last = before.last_change;

        let wait = match target {
            Some(_) if is_page_busy => last.remaining_ms(BUSY_STEP_PAUSE_MS, now),
            Some(_) => None,
            None => last.remaining_ms(last.pause_ms, now),
        };

        // New keys can arrive several times within one tick. If this tick has already had its step,
        // the next step waits for the next frame.
        let wait = wait.or((target.is_some() && tick == last.tick).then_some(0));
        if wait.is_some() {
            return Self {
                next_update_ms: wait,
                target,
                ..finished(keys, before.last_change)
            };
        }

        let pause_ms = match target {
            Some(_) => last.pause_ms,
            None => pause_after(&keys, new_keys, &visible),
        };
        let change = Reordering {
            at: now,
            tick,
            pause_ms,
        };

        let target = target.unwrap_or_else(|| new_keys.to_vec());
        let keys = step_towards(&keys, &target, visible);

        if keys == target {
            // The target is reached. If the order has changed again since this reordering began,
            // another one is scheduled for after the pause.
            let next_update = (keys != new_keys).then_some(pause_ms);
            return Self {
                next_update_ms: next_update,
                ..finished(keys, change)
            };
        }

        Self {
            next_update_ms: Some(0),
            target: Some(target),
            ..finished(keys, change)
        }
    }
}

impl<K, S> AsRef<[K]> for StableOrder<K, S> {
    fn as_ref(&self) -> &[K] {
        &self.keys
    }
}

/// Returns the pause, in milliseconds, that follows a reordering from `shown` to `target`.
fn pause_after<K: Eq>(shown: &[K], target: &[K], visible: &Range<usize>) -> i64 {
    let length = shown.len().min(target.len());
    let visible = visible.start.min(length)..visible.end.min(length);
    let entering = target[visible.clone()]
        .iter()
        .filter(|key| !shown[visible.clone()].contains(key));
    REORDER_INTERVAL_MS.max(entering.count() as i64 * PAUSE_PER_ENTERING_ROW_MS)
}

/// Merges two orders. Existing rows keep their position, and new rows are added at the end.
fn merge_order<K: Clone + Eq + Hash>(old_keys: &[K], new_keys: &[K]) -> Vec<K> {
    if old_keys == new_keys {
        return new_keys.to_vec();
    }

    let new: HashSet<&K> = new_keys.iter().collect();
    let old: HashSet<&K> = old_keys.iter().collect();
    let remaining = old_keys.iter().filter(|key| new.contains(key));
    let added = new_keys.iter().filter(|key| !old.contains(key));
    remaining.chain(added).cloned().collect()
}

/// Merges two orders. Existing rows keep their order, and each new row follows the row that
/// precedes it in `new_keys`.
fn merge_in_place<K: Clone + Eq + Hash>(old_keys: &[K], new_keys: &[K]) -> Vec<K> {
    let old: HashSet<&K> = old_keys.iter().collect();

    // Each run consists of an existing row and the new rows after it. Only the first run may begin
    // with a new row.
    let runs = new_keys.chunk_by(|_, next| !old.contains(next));
    let runs: HashMap<Option<&K>, &[K]> = runs
        .map(|run| (run.first().filter(|key| old.contains(key)), run))
        .collect();

    let starts = std::iter::once(None).chain(old_keys.iter().map(Some));
    starts
        .filter_map(|start| runs.get(&start).copied())
        .flatten()
        .cloned()
        .collect()
}

/// Returns the next step on the way from `shown` to `target`.
///
/// The result is the target order, except that at most [`MAX_ENTERING_ROWS`] rows enter the visible
/// part. Each further row that should enter swaps places with a row that should leave, so that the
/// leaving row stays visible for now.
fn step_towards<K: Clone + Eq + Hash>(shown: &[K], target: &[K], visible: Range<usize>) -> Vec<K> {
    let length = shown.len().min(target.len());
    let visible = visible.start.min(length)..visible.end.min(length);
    let visible_now: HashSet<&K> = shown[visible.clone()].iter().collect();
    let visible_after: HashSet<&K> = target[visible.clone()].iter().collect();

    let is_leaving = |key: &K| visible_now.contains(key) && !visible_after.contains(key);
    let target_of_leaving: HashMap<&K, usize> = target
        .iter()
        .enumerate()
        .filter(|(_, key)| is_leaving(key))
        .map(|(index, key)| (key, index))
        .collect();

    // `entering` and `leaving` both yield positions in `target`.
    let entering = visible
        .clone()
        .filter(|index| !visible_now.contains(&target[*index]));
    let leaving = shown[visible]
        .iter()
        .filter_map(|key| target_of_leaving.get(key));

    let mut next = target.to_vec();
    for (delayed, stays) in entering.skip(MAX_ENTERING_ROWS).zip(leaving) {
        next.swap(delayed, *stays);
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    type Order = StableOrder<u32, u8>;

    fn input(keys: &[u32], now: i64) -> OrderInput<'_, u32, u8> {
        OrderInput {
            keys,
            source: 0,
            paused: false,
            has_groups: false,
            is_page_busy: false,
            visible: 0..10,
            now,
            tick: 0,
        }
    }

    fn reversed(keys: &[u32]) -> Vec<u32> {
        keys.iter().rev().copied().collect()
    }

    #[test]
    fn new_row_of_a_group_follows_its_predecessor() {
        assert_eq!(
            merge_in_place(&[3, 2, 1], &[9, 1, 7, 8, 3, 6]),
            [9, 3, 6, 1, 7, 8]
        );
    }

    #[test]
    fn new_source_resets_order() {
        let first = Order::next(None, input(&[2, 1], 5_000));
        assert_eq!(
            (first.keys.as_slice(), first.next_update_ms),
            (&[2, 1][..], None)
        );

        let other = Order::next(
            Some(&first),
            OrderInput {
                source: 1,
                paused: true,
                ..input(&[1, 2], 5_000)
            },
        );
        assert_eq!(other.keys, [1, 2]);
    }

    #[test]
    fn reordering_is_rate_limited() {
        let first = Order::next(None, input(&[1, 2, 3], 5_000));
        let second = Order::next(Some(&first), input(&[3, 1, 2], 6_000));
        assert_eq!(
            (second.keys.as_slice(), second.next_update_ms),
            (&[3, 1, 2][..], None)
        );

        let third = Order::next(Some(&second), input(&[4, 1, 2, 3], 6_400));
        assert_eq!(
            (third.keys.as_slice(), third.next_update_ms),
            (&[3, 1, 2, 4][..], Some(600))
        );

        let fourth = Order::next(Some(&third), input(&[4, 1, 2, 3], 7_000));
        assert_eq!(
            (fourth.keys.as_slice(), fourth.next_update_ms),
            (&[4, 1, 2, 3][..], None)
        );
    }

    #[test]
    fn paused_list_keeps_its_order() {
        let first = Order::next(None, input(&[1, 2, 3], 5_000));
        let paused = Order::next(
            Some(&first),
            OrderInput {
                paused: true,
                ..input(&[3, 2, 4, 1], 9_000)
            },
        );
        assert_eq!(
            (paused.keys.as_slice(), paused.next_update_ms),
            (&[1, 2, 3, 4][..], None)
        );
        assert_eq!(
            Order::next(Some(&paused), input(&[3, 2, 4, 1], 9_001)).keys,
            [3, 2, 4, 1]
        );
        assert_eq!(merge_order(&["a", "b"], &["b"]), ["b"]);
        assert_eq!(merge_order::<&str>(&[], &["b", "a"]), ["b", "a"]);
    }

    #[test]
    fn rows_enter_in_small_steps() {
        let new_keys: Vec<u32> = (0..50).collect();
        let target = reversed(&new_keys);
        let mut order = Order::next(None, input(&new_keys, 0));
        for tick in 1..10 {
            let before: HashSet<u32> = order.keys[..10].iter().copied().collect();
            order = Order::next(
                Some(&order),
                OrderInput {
                    tick,
                    ..input(&target, 5_000)
                },
            );

            // Content that arrives before the next tick brings no more rows.
            let again = Order::next(
                Some(&order),
                OrderInput {
                    tick,
                    ..input(&target, 5_050)
                },
            );
            assert_eq!(
                (&again.keys, again.next_update_ms),
                (&order.keys, order.next_update_ms.map(|_| 0))
            );

            let entered = order.keys[..10]
                .iter()
                .filter(|key| !before.contains(key))
                .count();
            assert!(
                entered <= MAX_ENTERING_ROWS,
                "{entered} rows entered at once"
            );

            let mut sorted = order.keys.clone();
            sorted.sort_unstable();
            assert_eq!(sorted, new_keys, "no row is lost or duplicated");

            if order.next_update_ms.is_none() {
                assert_eq!((order.keys.as_slice(), tick), (target.as_slice(), 3));
                return;
            }
            assert_eq!(order.next_update_ms, Some(0));
        }

        panic!("the reordering does not end: {:?}", order.keys);
    }

    #[test]
    fn busy_page_pauses_between_steps() {
        let keys: Vec<u32> = (0..50).collect();
        let target = reversed(&keys);
        let busy = |tick, now| OrderInput {
            tick,
            is_page_busy: true,
            ..input(&target, now)
        };
        let first_step = Order::next(Some(&Order::next(None, input(&keys, 0))), busy(0, 5_000));

        let early = Order::next(Some(&first_step), busy(1, 5_100));
        assert_eq!(early.keys, first_step.keys);
        assert_eq!(early.next_update_ms, Some(BUSY_STEP_PAUSE_MS - 100));

        let second_step = Order::next(Some(&early), busy(2, 5_000 + BUSY_STEP_PAUSE_MS));
        assert_ne!(second_step.keys, first_step.keys);
    }

    #[test]
    fn changes_during_reordering_keep_the_target() {
        let new_keys: Vec<u32> = (0..50).collect();
        let first = Order::next(None, input(&new_keys, 0));
        let mut order = Order::next(Some(&first), input(&reversed(&new_keys), 5_000));
        let later: Vec<u32> = (0..40).chain(60..70).collect();
        let mut tick = 0;
        while order.next_update_ms == Some(0) {
            tick += 1;
            order = Order::next(
                Some(&order),
                OrderInput {
                    tick,
                    ..input(&later, 5_050)
                },
            );
        }

        // All ten visible rows were replaced.
        let pause_ms = 10 * PAUSE_PER_ENTERING_ROW_MS;
        let target: Vec<u32> = (0..40).rev().chain(60..70).collect();
        assert_eq!(
            (order.keys.as_slice(), order.next_update_ms),
            (target.as_slice(), Some(pause_ms))
        );

        let early = Order::next(Some(&order), input(&later, 5_050 + REORDER_INTERVAL_MS));
        assert_eq!(early.keys, target);
        assert_eq!(
            Order::next(Some(&order), input(&later, 5_050 + pause_ms)).next_update_ms,
            Some(0)
        );
    }
}
