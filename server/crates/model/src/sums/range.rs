//! The stored sums of a time range, restricted to what one reader may see.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use zooscope_protocol::cluster::ensemble::EnsembleMark;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::contention::{NestedTurns, TurnFigures};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::grid::Grid;
use super::lock_sums::LockSums;
use super::queue_sums::QueueSums;
use crate::recognize::family_patterns::family_pattern;

/// The label under which a reader sees a client: its name or its host.
pub type ClientName = Arc<str>;

/// A time range that is divided into columns of equal width, with the sums of each lock or queue in
/// each column.
#[derive(Debug, Clone, Default)]
pub struct SumsRange {
    pub grid: Grid,
    /// The end of the last column, or the present if that is earlier.
    pub until: Timestamp,
    /// The time at which the sums were read.
    pub read_at: Timestamp,
    /// Whether the range begins later than was requested, because nothing was recorded before.
    pub begins_late: bool,
    /// How completely the locks were recorded in each column. Each queue has its own coverage.
    pub columns: Vec<Coverage>,
    /// The cells of each row, sorted by column.
    pub places: BTreeMap<Place, Vec<Cell>>,
    /// The cells of each queue, sorted by column.
    pub queues: BTreeMap<ZnodePath, Vec<Cell<QueueSums<ClientName>>>>,
    /// The waiting of all `queues` in each column. The list may be empty.
    pub queue_waiting: Vec<QueueWaiting>,
    /// The locks whose waiters may be standbys.
    pub possible_elections: BTreeSet<ZnodePath>,
    /// For each client name, the subtrees that contain the znodes from which it was taken.
    pub name_sources: BTreeMap<ClientName, BTreeSet<ZnodePath>>,
    /// The host of each client name. It may have names that the reader may not see in any cell.
    pub hosts: BTreeMap<ClientName, ClientName>,
    pub gaps: Vec<RecordingGap>,
    /// The elections and outages of ZooKeeper, the oldest first.
    pub marks: Vec<EnsembleMark>,
    /// The mean time that ZooKeeper took for a write in each column, in microseconds. It is `None`
    /// where no server reported it. The list may be empty.
    pub write_latency_us: Vec<Option<u64>>,
}

/// Describes how completely one column was recorded.
#[derive(Debug, Clone, Copy, Default)]
pub struct Coverage {
    /// The time within the column during which the console was counting.
    pub recorded_ms: u64,
    /// False if an earlier version of the console wrote the column. Such a column has only the
    /// waiting time, some distributions and perhaps the acquisitions.
    pub has_all_sums: bool,
    /// The number of items in all queues at the end of the column. The earliest versions of the
    /// console stored neither this number nor the acquisitions.
    pub items: Option<u64>,
}

/// The waiting items of several queues in one column.
#[derive(Debug, Clone, Copy, Default)]
pub struct QueueWaiting {
    /// The longest time for which the waiting items of one of the queues were counted.
    pub recorded_ms: u64,
    pub waiting_ms: u64,
}

/// The lock, or the group of locks, that a row of sums describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    Lock(ZnodePath),
    /// The locks for which there was no room for a separate row. The path is the pattern of their
    /// family, or `/` for all remaining locks.
    Others(ZnodePath),
}

/// The sums of one row in one column.
#[derive(Debug, Clone)]
pub struct Cell<S = LockSums<ClientName>> {
    pub column: usize,
    pub sums: S,
}

impl QueueWaiting {
    pub fn add<C: Ord>(&mut self, sums: &QueueSums<C>) {
        if let Some(waiting_ms) = sums.counted().and_then(|it| it.waiting_ms) {
            self.recorded_ms = self.recorded_ms.max(sums.recorded_ms);
            self.waiting_ms = self.waiting_ms.saturating_add(waiting_ms);
        }
    }
}

impl Place {
    pub fn path(&self) -> &ZnodePath {
        match self {
            Self::Lock(path) | Self::Others(path) => path,
        }
    }

    /// Returns the pattern of the row's family. `None` if the lock's name contains no number or id.
    pub fn family(&self) -> Option<ZnodePath> {
        match self {
            Self::Lock(path) => Some(family_pattern(path)).filter(|pattern| pattern != path),
            Self::Others(pattern) => (!pattern.is_root()).then(|| pattern.clone()),
        }
    }

    /// Whether this row describes the lock at `path`, or locks of the family whose pattern is
    /// `path`.
    pub fn belongs_to(&self, path: &ZnodePath) -> bool {
        match self {
            Self::Lock(own) if own == path => true,
            _ => self.family().as_ref() == Some(path),
        }
    }
}

impl SumsRange {
    pub fn all_columns(&self) -> Range<usize> {
        0..self.columns.len()
    }

    /// Whether the explanation of a period needs the past tense. A change is followed beyond the
    /// period, to the end of the range.
    pub fn is_over(&self, (_, end): (Timestamp, Timestamp), is_change: bool) -> bool {
        /// A client's "now" has passed when its request arrives.
        const MAX_DELAY_MS: u64 = 30_000;

        let known_until = if is_change { self.until } else { end };
        known_until.millis_until(self.read_at) > MAX_DELAY_MS
    }

    pub fn queue_cells(&self, queue: &ZnodePath) -> &[Cell<QueueSums<ClientName>>] {
        self.queues.get(queue).map_or(&[], Vec::as_slice)
    }

    pub fn is_possible_election(&self, place: &Place) -> bool {
        matches!(place, Place::Lock(path) if self.possible_elections.contains(path))
    }

    /// Returns the cells of a lock or family. For a family, locks that may be elections are left
    /// out.
    pub fn cells_of(&self, path: &ZnodePath) -> Vec<&Cell> {
        let is_counted = |place: &Place| place.path() == path || !self.is_possible_election(place);
        let places = self.places.iter();
        let places = places.filter(|(place, _)| place.belongs_to(path) && is_counted(place));
        places.flat_map(|(_, cells)| cells).collect()
    }

    /// Returns the columns in which a lock or family has no sums of its own, but its turns may have
    /// been counted in a [`Place::Others`] row.
    pub fn crowded_columns(&self, path: &ZnodePath, cells: &[&Cell]) -> BTreeSet<usize> {
        let family = Place::Lock(path.clone()).family();
        let places = [Some(ZnodePath::root()), family].into_iter().flatten();
        let others = places.filter_map(|top| self.places.get(&Place::Others(top)));

        let with_turns = others.flatten().filter(|cell| !cell.sums.is_empty());
        let mut columns = BTreeSet::from_iter(with_turns.map(|cell| cell.column));
        for cell in cells {
            columns.remove(&cell.column);
        }
        columns
    }

    /// Returns the end of the last of these columns that an earlier version wrote, if there is one.
    /// Such a column does not say who caused its waiting.
    pub fn holders_since(&self, mut columns: Range<usize>) -> Option<Timestamp> {
        let last = columns.rfind(|column| {
            let coverage = self.columns.get(*column);
            coverage.is_some_and(|it| it.recorded_ms > 0 && !it.has_all_sums)
        })?;
        Some(self.grid.start_of(last + 1))
    }

    pub fn sum(cells: &[&Cell], columns: &Range<usize>) -> LockSums<ClientName> {
        let mut sums = LockSums::default();
        for cell in cells.iter().filter(|cell| columns.contains(&cell.column)) {
            sums.add(&cell.sums);
        }
        sums
    }

    /// Computes the figures for some columns. `sums` must be the sums of exactly these columns. The
    /// share of busy time is given only if `is_one_lock` is set, because it means nothing for a sum
    /// over several locks.
    pub fn figures(
        &self,
        sums: &LockSums<ClientName>,
        columns: Range<usize>,
        is_one_lock: bool,
    ) -> TurnFigures {
        let recorded = self.columns.get(columns.clone()).unwrap_or_default().iter();
        let recorded = Vec::from_iter(recorded.filter(|column| column.recorded_ms > 0));
        let recorded_ms: u64 = recorded.iter().map(|column| column.recorded_ms).sum();

        let is_recorded = recorded_ms > 0;
        let has_all_sums = is_recorded && recorded.iter().all(|column| column.has_all_sums);
        let has_acquisitions = is_recorded && recorded.iter().all(|column| column.items.is_some());
        let share = |millis: u64| (millis as f64 / recorded_ms as f64 * 1e4).round() / 1e4;

        let total = &sums.total;
        let waiting_ms = (is_recorded && !sums.has_unseen_waiters).then_some(total.waited_ms);
        let named = sums.nested.iter().filter(|(lock, _)| !lock.is_root());
        let mut nested = Vec::from_iter(named.map(|(lock, sums)| NestedTurns {
            lock: lock.clone(),
            holds: sums.holds,
            turns: sums.turns,
            waited_ms: sums.waited_ms,
        }));
        nested.sort_by_key(|turns| std::cmp::Reverse(turns.holds));

        TurnFigures {
            recorded_ms,
            waiting: waiting_ms.map(share),
            waiting_ms,
            busy: (has_all_sums && is_one_lock).then(|| share(sums.busy_ms).min(1.0)),
            requests: has_all_sums.then(|| total.requests()),
            acquisitions: has_acquisitions.then_some(total.acquired),
            gave_up: (has_all_sums && !sums.has_unseen_waiters).then_some(total.gave_up),
            lacks_holders: self.holders_since(columns).is_some(),
            held: sums.holds.percentiles(),
            mean_hold_ms: total.held_ms.checked_div(total.holds),
            waited: sums.waits.percentiles(),
            held_histogram: sums.holds.bars(),
            waited_histogram: sums.waits.bars(),
            nested,
        }
    }
}
