//! Reads the items that have left a queue, the newest first. Each request decodes a limited number
//! of rows, and reports how far back in time it got.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::Path;

use parking_lot::Mutex;
use zooscope_host::storage::open_read_only;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::item_history::{ItemDot, ItemRemoval, ItemWaits, LeftItems};
use zooscope_protocol::{Refusal, SessionId, Timestamp, ZnodePath};

use super::block::Row;
use super::durations::distribution;
use super::item_rows::{ItemSummary, left_item};
use super::periods::Periods;
use super::reader::{Scope, for_each_item, read_addresses};
use super::{Recorder, unless_damaged};

const MAX_ROWS_FOR_SEARCH: usize = 500_000;
/// An item is written a little after it has left, so it may be in the next file.
const MAX_WRITE_DELAY_MS: i64 = 10_000;

/// A query for the items that had left a queue by the time `at`.
#[derive(Debug, Clone)]
pub struct ItemsQuery {
    pub queue: ZnodePath,
    pub at: Timestamp,
    /// A text that the item's name must contain, ignoring case.
    pub text: String,
    /// Selects the znodes of one item that kept coming back under new names, by the id that they
    /// share.
    pub chain: Option<u64>,
    pub limit: usize,
}

/// A pass through the rows of one queue.
struct Scan<'a> {
    scope: Scope<'a>,
    rows_left: usize,
    /// The time back to which the scan has visited all rows.
    since: Option<Timestamp>,
}

type Addresses = BTreeMap<SessionId, String>;

impl Recorder {
    /// Returns the items that have left a queue, without the items, claims and names that `reader`
    /// may not see.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn left_items(
        &self,
        query: ItemsQuery,
        reader: impl Reader + Send + 'static,
    ) -> Result<LeftItems, Refusal> {
        let gaps = self.all_gaps();
        self.read(move |periods| {
            let text = query.text.to_lowercase();
            let is_wanted = |row: &Row| {
                row.path.name().to_lowercase().contains(&text)
                    && (query.chain.is_none()
                        || query.chain == ItemSummary::of(row).and_then(|item| item.chain))
                    && reader.can_see(&row.path)
            };

            let mut items = Vec::new();
            let scan = Scan::new(
                &query.queue,
                Timestamp(i64::MIN),
                query.at,
                MAX_ROWS_FOR_SEARCH,
            );
            let since = scan.run(periods, |row, addresses| {
                if is_wanted(row) {
                    items.extend(left_item(row, addresses, &reader, &gaps));
                }
                match items.len() > query.limit {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })?;

            let has_more = items.len() > query.limit;
            items.truncate(query.limit);
            Ok(LeftItems {
                items,
                has_more,
                since,
            })
        })
        .await
    }

    /// Returns the waiting times of the items that left the queue between `from` and `to`. Hidden
    /// items are included. At most `max_rows` are read, the newest first.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn item_waits(
        &self,
        queue: ZnodePath,
        from: Timestamp,
        to: Timestamp,
        max_rows: usize,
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

            let (waited, waited_histogram) =
                distribution(dots.iter().map(|dot: &ItemDot| dot.wait_ms));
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

impl<'a> Scan<'a> {
    fn new(queue: &'a ZnodePath, from: Timestamp, to: Timestamp, max_rows: usize) -> Self {
        Self {
            scope: Scope {
                from,
                to,
                lock: Some(queue),
            },
            rows_left: max_rows,
            since: None,
        }
    }

    /// Visits the rows, the newest first, and returns the time back to which the scan got. Returns
    /// `None` if items were not recorded for any part of the range.
    fn run(
        mut self,
        periods: &Mutex<Periods>,
        mut visit: impl FnMut(&Row, &Addresses) -> ControlFlow<()>,
    ) -> rusqlite::Result<Option<Timestamp>> {
        let Scope { from, to, .. } = self.scope;
        let written_by = Timestamp(to.0.saturating_add(MAX_WRITE_DELAY_MS));
        let files = periods.lock().readable_files(written_by);

        for file in files.iter().rev() {
            let Some(item_rows) = file.item_rows else {
                break;
            };
            if item_rows > 0 {
                let read = self.read_file(&file.path, &mut visit);
                if unless_damaged(periods, file, read)? != Some(ControlFlow::Continue(())) {
                    break;
                }
            }

            self.since = Some(file.since.max(from));
            if file.since <= from {
                break;
            }
        }
        Ok(self.since.filter(|since| *since <= to))
    }

    fn read_file(
        &mut self,
        file: &Path,
        visit: &mut impl FnMut(&Row, &Addresses) -> ControlFlow<()>,
    ) -> rusqlite::Result<ControlFlow<()>> {
        let mut file = open_read_only(file)?;
        let file = file.transaction()?;
        let addresses = read_addresses(&file)?;
        let scope = self.scope;

        for_each_item(&file, &scope, |row| {
            if !(scope.from..=scope.to).contains(&row.since) {
                return ControlFlow::Continue(());
            }
            if self.rows_left == 0 {
                return ControlFlow::Break(());
            }

            self.rows_left -= 1;
            self.since = Some(row.since);
            match row.lock.as_ref() == scope.lock {
                true => visit(&row, &addresses),
                false => ControlFlow::Continue(()),
            }
        })
    }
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
