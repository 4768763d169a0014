//! Merges the columns of a range into the bars of a chart.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::history::contention::{Bars, WaitingChart};

use super::subject::Subject;
use crate::sums::{Cell, ClientName, Grid, LockSums, SumsRange, TurnSums};

const MAX_CLIENTS: usize = 12;

/// Maps the columns of a range to the bars of a chart.
#[derive(Debug, Clone, Copy)]
pub(super) struct Chart<'a> {
    range: &'a SumsRange,
    pub(super) bars: Grid,
}

impl<'a> Chart<'a> {
    pub(super) fn of(range: &'a SumsRange) -> Self {
        let bars = range.grid.bars();
        Self { range, bars }
    }

    fn bar_of(self, column: usize) -> usize {
        let start = self.range.grid.start_of(column);
        self.bars.column_at(start).unwrap_or_default()
    }

    pub(super) fn columns_of(self, bars: &Range<usize>) -> Range<usize> {
        self.range.grid.columns_in(self.bars.period(bars))
    }

    /// Builds the chart of the waiting time in `cells`. Each of `locks` gets a
    /// series of its own. So do the clients that have caused or suffered the most waiting in
    /// `focus`, which may cover only a part of the range.
    pub(super) fn draw(
        self,
        cells: &[&Cell],
        locks: &[&Subject<'_>],
        focus: &LockSums<ClientName>,
    ) -> WaitingChart {
        let mut recorded_ms = vec![0; self.bars.count];
        for (column, coverage) in self.range.columns.iter().enumerate() {
            recorded_ms[self.bar_of(column)] += coverage.recorded_ms;
        }

        let holders = top_clients(focus, |own| (own.caused_ms, own.held_ms));
        let waiters = top_clients(focus, |own| (own.waited_ms, 0));
        let empty = vec![TurnSums::default(); self.bars.count];
        let named = holders.iter().chain(&waiters);
        let mut clients = BTreeMap::from_iter(named.map(|name| (*name, empty.clone())));
        for cell in cells {
            for (name, own) in &cell.sums.clients {
                if let Some(bars) = clients.get_mut(name) {
                    bars[self.bar_of(cell.column)].add(own);
                }
            }
        }

        let series = |names: &[&ClientName], value: fn(&TurnSums) -> u64| {
            Vec::from_iter(names.iter().map(|name| Bars {
                name: name.to_string(),
                millis: clients[name].iter().map(value).collect(),
            }))
        };
        WaitingChart {
            from: self.bars.from,
            bar_ms: self.bars.column_ms,
            recorded_ms,
            total: self.waiting(cells),
            locks: Vec::from_iter(locks.iter().map(|lock| Bars {
                name: lock.path.to_string(),
                millis: self.waiting(&lock.cells),
            })),
            holders: series(&holders, |own| own.caused_ms),
            waiters: series(&waiters, |own| own.waited_ms),
            holds: series(&holders, |own| own.typical_hold_ms().unwrap_or_default()),
            selected: None,
            marks: self.range.marks.clone(),
        }
    }

    fn waiting(self, cells: &[&Cell]) -> Vec<u64> {
        let mut bars = vec![0; self.bars.count];
        for cell in cells {
            bars[self.bar_of(cell.column)] += cell.sums.total.waited_ms;
        }
        bars
    }
}

fn top_clients(
    sums: &LockSums<ClientName>,
    weight: fn(&TurnSums) -> (u64, u64),
) -> Vec<&ClientName> {
    let mut clients = Vec::from_iter(sums.clients.iter().filter(|(_, own)| weight(own) > (0, 0)));
    clients.sort_by_key(|(_, own)| Reverse(weight(own)));
    let first = clients.into_iter().take(MAX_CLIENTS);
    first.map(|(name, _)| name).collect()
}
