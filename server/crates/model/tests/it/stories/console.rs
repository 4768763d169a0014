//! Turns successive trees into revisions, and those into sums, as the cluster's collector does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_model::explanation::Past;
use zooscope_model::sums::{
    Cell, ClientKey, ClientName, Coverage, Grid, LockProfiler, Place, QueueProfiler, SumsRange,
};
use zooscope_model::{ItemLedger, Revision, Tree};
use zooscope_protocol::{Timestamp, ZnodePath};

/// The store uses the narrowest of these widths that divides a range into at most 240 columns.
const WIDTHS_MS: [u64; 2] = [5_000, 15_000];
const MAX_COLUMNS: u64 = 240;

pub(super) struct Console {
    revision: Revision,
    tick_ms: i64,
    next_tick: Timestamp,
    locks: LockProfiler,
    queues: QueueProfiler,
    ledger: ItemLedger,
    range: SumsRange,
}

impl Console {
    /// Records from the time of `revision` until `end`. `tick_ms` must divide the column width.
    pub(super) fn new(revision: Revision, end: Timestamp, tick_ms: i64) -> Self {
        let start = revision.at;
        let fits = |width: &u64| start.millis_until(end) / width <= MAX_COLUMNS;
        let width = WIDTHS_MS.into_iter().find(fits).unwrap();

        let mut console = Self {
            revision,
            tick_ms,
            next_tick: Timestamp(start.0 + tick_ms),
            locks: LockProfiler::default(),
            queues: QueueProfiler::default(),
            ledger: ItemLedger::default(),
            range: SumsRange {
                grid: Grid::enclosing((start, end), width),
                until: end,
                ..SumsRange::default()
            },
        };
        console.locks.restart(Some(&console.revision), start);
        console.queues.restart(Some(&console.revision), start);
        console
    }

    pub(super) fn publish(&mut self, tree: &Tree, at: Timestamp) {
        if !self.revision.tree.is_same(tree) {
            self.advance(at);
            let info = self.revision.info.clone();
            self.count(self.revision.next(tree.clone(), info, at));
        }
    }

    /// Returns the sums of the whole recording.
    pub(super) fn finish(mut self) -> SumsRange {
        let end = self.range.until;
        self.advance(end);

        let mut range = self.range;
        for step in self.ledger.take(&self.revision, end, |_, _| false) {
            let column = range.grid.column_at(step.at).unwrap();
            let cells = range.queues.entry(step.queue.clone()).or_default();
            let index = cells.partition_point(|cell| cell.column < column);
            if cells.get(index).is_none_or(|cell| cell.column != column) {
                let sums = Default::default();
                cells.insert(index, Cell { column, sums });
            }
            self.queues.count(&step, &mut cells[index].sums);
        }

        let locks = range.places.keys().map(Place::path);
        let elections = locks.filter(|lock| self.revision.may_have_standbys(lock) == Some(true));
        range.possible_elections = elections.cloned().collect();
        range
    }

    fn advance(&mut self, to: Timestamp) {
        while self.next_tick <= to {
            let at = self.next_tick;
            self.next_tick.0 += self.tick_ms;

            if at == self.range.grid.start_of(self.range.columns.len() + 1) {
                self.end_column(at);
            }
            if let Some(next) = self.revision.tick(at).filter(|_| at < self.range.until) {
                self.count(next);
            }
        }
    }

    fn count(&mut self, next: Revision) {
        self.locks.update(&next, next.at);
        self.queues.update(&next, next.at);
        self.ledger.update(&self.revision, &next, next.at, true);
        self.revision = next;
    }

    fn end_column(&mut self, at: Timestamp) {
        let range = &mut self.range;
        let column = range.columns.len();
        range.columns.push(Coverage {
            recorded_ms: range.grid.column_ms,
            has_all_sums: true,
            items: Some(0),
        });

        for (lock, sums) in self.locks.take(at, at) {
            let sums = sums.map_clients(|key| label(key, &mut range.name_sources));
            let cells = range.places.entry(Place::Lock(lock)).or_default();
            cells.push(Cell { column, sums });
        }
        for (queue, sums) in self.queues.take(Some(&self.revision), at, at) {
            let sums = sums.map_consumers(|key| label(key, &mut range.name_sources));
            let cells = range.queues.entry(queue).or_default();
            cells.push(Cell { column, sums });
        }
    }
}

fn label(
    key: &Arc<ClientKey>,
    sources: &mut BTreeMap<ClientName, BTreeSet<ZnodePath>>,
) -> Option<ClientName> {
    let name = ClientName::from(key.name.as_deref()?);
    let known = sources.entry(name.clone()).or_default();
    known.extend(key.sources.iter().cloned());
    Some(name)
}

/// Shows `explain` the recording from the time `from`. It can read the earlier sums from its past.
pub(super) fn look<T>(
    all: &SumsRange,
    from: Timestamp,
    explain: impl FnOnce(&Past<'_>, (Timestamp, Timestamp)) -> T,
) -> T {
    let period = (from, all.until);
    if from == all.grid.from {
        return explain(&Past::only(all), period);
    }

    let shown = since(all, from);
    let read = |(from, _)| Some(since(all, from));
    explain(&Past::new(&shown, &read), period)
}

fn since(all: &SumsRange, from: Timestamp) -> SumsRange {
    let first = all.grid.column_at(from).unwrap_or(0);

    let mut range = all.clone();
    range.grid = Grid::enclosing((all.grid.start_of(first), all.until), all.grid.column_ms);
    range.columns.drain(..first);
    range.write_latency_us.drain(..first);
    drop_columns(&mut range.places, first);
    drop_columns(&mut range.queues, first);
    range
}

fn drop_columns<K: Ord, S>(rows: &mut BTreeMap<K, Vec<Cell<S>>>, count: usize) {
    rows.retain(|_, cells| {
        cells.retain(|cell| cell.column >= count);
        cells.iter_mut().for_each(|cell| cell.column -= count);
        !cells.is_empty()
    });
}
