//! Keeps the order of list rows stable while they are read.
//!
//! Rows are not reordered while the pointer is over the list, otherwise at most once a second and a
//! few rows per frame, because new rows are slow to draw. A reordering that replaces many rows is
//! followed by a longer pause.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::ops::Range;

const REORDER_INTERVAL_MS: i64 = 1_000;
/// The pause after a reordering, for each row that it brought into the visible part.
const PAUSE_PER_ENTERING_ROW_MS: i64 = 125;
/// The pause between the steps of a reordering on a busy page. Steps in every frame would keep a
/// slow browser from reading its updates.
const BUSY_STEP_PAUSE_MS: i64 = 400;

/// Rows that may enter the visible part per frame.
const MAX_ENTERING_ROWS: usize = 4;

#[derive(Clone, Debug)]
pub struct OrderInput<'a, K, S> {
    pub keys: &'a [K],
    /// Identifies where the rows come from. If it changes, the rows are reordered immediately.
    pub source: S,
    pub paused: bool,
    /// Whether some keys are headings. A new row then belongs below its own heading, not at the end
    /// of the list.
    pub has_groups: bool,
    pub is_page_busy: bool,
    pub visible: Range<usize>,
    pub now: i64,
    /// A number that changes with each scheduled update. Updates between two ticks bring no new
    /// rows into view.
    pub tick: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StableOrder<K, S> {
    pub keys: Vec<K>,
    /// When to update again, in milliseconds; 0 means with the next frame.
    pub next_update_ms: Option<i64>,
    source: S,
    /// The final order, if it is reached in several steps.
    target: Option<Vec<K>>,
    last_change: Reordering,
}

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

        // Content that arrives between two ticks brings no new rows.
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
            // Newer changes wait for the next reordering.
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

/// Returns the target order, but lets at most [`MAX_ENTERING_ROWS`] rows enter the visible part.
/// The others swap places with rows that should leave it.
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
