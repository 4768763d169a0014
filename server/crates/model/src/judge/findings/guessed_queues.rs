//! Looks for evidence of a fault in a queue that is known only by its shape.
//!
//! The console guesses that consumers take the oldest item and delete it. An item that stays proves
//! nothing if it contradicts that guess: newer items have overtaken it, its data was changed, or
//! its name has a time in the future. Only the other items count as *waiting*.

use zooscope_protocol::{Confidence, Timestamp, ZnodePath, Zxid};

use crate::recognize::members::{MemberKind, sequence};
use crate::recognize::recipes::DetectedQueue;
use crate::state::ClusterState;
use crate::tree::Znode;

const MAX_SCANNED: usize = 1_000;

/// Whether no library, application or setting says how a queue's consumers work.
pub(super) fn is_guessed(queue: &DetectedQueue) -> bool {
    matches!(
        queue.recipe.confidence,
        Confidence::Likely | Confidence::Observed
    ) && matches!(
        queue.item_kind,
        MemberKind::NumberedItem | MemberKind::Sequential
    ) && !queue.recipe.is_protected()
}

/// A summary of the first items of a guessed queue.
#[derive(Default)]
pub(super) struct ItemSample {
    count: usize,
    waiting: usize,
    longest_wait_ms: u64,
    last_edit: Option<Timestamp>,
}

impl ItemSample {
    pub(super) fn of(state: &ClusterState, path: &ZnodePath, queue: &DetectedQueue) -> Self {
        let record = state.observations.queues.get(path);
        let newest_gone = record.map_or(Zxid(0), |record| record.newest_gone);
        let items = state
            .tree
            .get(&queue.items)
            .into_iter()
            .flat_map(Znode::children);

        let mut sample = Self::default();
        for (name, item) in items.take(MAX_SCANNED) {
            let stat = item.stat();
            sample.count += 1;

            if stat.version > 0 {
                sample.last_edit = sample.last_edit.max(Some(stat.mtime));
            } else if stat.czxid >= newest_gone && !has_future_time(name, state.at) {
                sample.waiting += 1;
                sample.longest_wait_ms = sample
                    .longest_wait_ms
                    .max(stat.ctime.millis_until(state.at));
            }
        }
        sample
    }

    /// Whether an item has waited for `limit_ms`, and no client has changed an item in that time.
    pub(super) fn is_neglected(&self, limit_ms: u64, now: Timestamp) -> bool {
        self.longest_wait_ms >= limit_ms
            && self
                .last_edit
                .is_none_or(|edit| edit.millis_until(now) >= limit_ms)
    }

    pub(super) fn is_mostly_waiting(&self) -> bool {
        2 * self.waiting >= self.count
    }
}

/// Whether a name contains a Unix time of the next year, in seconds or milliseconds.
fn has_future_time(name: &str, now: Timestamp) -> bool {
    const YEAR_MS: i64 = 366 * 86_400_000;

    let label = sequence::split(name).map_or(name, |(label, _)| label);
    let numbers = label.split(|letter: char| !letter.is_ascii_digit());
    let is_future = |ms: i64| (1..=YEAR_MS).contains(&ms.saturating_sub(now.0));

    numbers
        .filter_map(|digits| digits.parse::<i64>().ok())
        .any(|number| is_future(number) || is_future(number.saturating_mul(1_000)))
}
