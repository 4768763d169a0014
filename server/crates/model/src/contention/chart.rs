//! Merges the columns of a range into the bars of a chart.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::contention::{Bars, WaitingChart};

use super::explanation::Subject;
use super::range::{Cell, ClientName, SumsRange};
use super::sums::{LockSums, TurnSums};

const MAX_BARS: u64 = 75;
const MAX_CLIENTS: usize = 12;
/// The possible widths of a bar, in seconds. A chart uses the smallest width that is a whole number
/// of columns and needs few enough bars.
const WIDTHS_S: [u64; 15] = [
    1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 10_800, 21_600,
];

/// Maps the columns of a range to the bars of a chart. Each bar begins at a multiple of the bar
/// width, so that it keeps its value while the range moves.
#[derive(Debug, Clone, Copy)]
pub(super) struct Grid<'a> {
    range: &'a SumsRange,
    columns_per_bar: usize,
    /// The number of columns by which the first bar begins before the range.
    lead: usize,
}

impl<'a> Grid<'a> {
    pub(super) fn of(range: &'a SumsRange) -> Self {
        let column_ms = range.column_ms.max(1);
        let span_ms = column_ms * range.columns.len() as u64;
        let mut widths = WIDTHS_S.into_iter().map(|seconds| seconds * 1_000);
        let bar_ms = widths.find(|width| width % column_ms == 0 && span_ms / width < MAX_BARS - 1);
        let bar_ms = bar_ms.unwrap_or(column_ms);

        let lead_ms = range.from.0.rem_euclid(bar_ms.cast_signed());
        Self {
            range,
            columns_per_bar: (bar_ms / column_ms) as usize,
            lead: (lead_ms.cast_unsigned() / column_ms) as usize,
        }
    }

    fn bar_ms(self) -> u64 {
        self.range.column_ms * self.columns_per_bar as u64
    }

    fn start(self) -> Timestamp {
        let lead_ms = self.range.column_ms * self.lead as u64;
        Timestamp(self.range.from.0.saturating_sub_unsigned(lead_ms))
    }

    fn count(self) -> usize {
        match self.range.columns.len() {
            0 => 0,
            columns => self.bar_of(columns - 1) + 1,
        }
    }

    fn bar_of(self, column: usize) -> usize {
        (column + self.lead) / self.columns_per_bar
    }

    /// Returns the bars that overlap a period. The result is empty if the period is outside the
    /// range.
    pub(super) fn bars_in(self, (from, to): (Timestamp, Timestamp)) -> Range<usize> {
        let (start, width) = (self.start(), self.bar_ms().max(1));
        let first = start.millis_until(from) / width;
        let end = start.millis_until(to).div_ceil(width);
        let end = end.min(self.count() as u64);
        match from < to && first < end {
            true => first as usize..end as usize,
            false => 0..0,
        }
    }

    pub(super) fn columns_of(self, bars: &Range<usize>) -> Range<usize> {
        let column = |bar: usize| (bar * self.columns_per_bar).saturating_sub(self.lead);
        column(bars.start)..column(bars.end).min(self.range.columns.len())
    }

    /// Builds the chart of the waiting time in `cells`, without marks. Each of `locks` gets a
    /// series of its own. So do the clients that have caused or suffered the most waiting in
    /// `focus`, which may cover only a part of the range.
    pub(super) fn chart(
        self,
        cells: &[&Cell],
        locks: &[&Subject<'_>],
        focus: &LockSums<ClientName>,
    ) -> WaitingChart {
        let mut recorded_ms = vec![0; self.count()];
        for (column, coverage) in self.range.columns.iter().enumerate() {
            recorded_ms[self.bar_of(column)] += coverage.recorded_ms;
        }

        let holders = top_clients(focus, |own| (own.caused_ms, own.held_ms));
        let waiters = top_clients(focus, |own| (own.waited_ms, 0));
        let empty = vec![TurnSums::default(); self.count()];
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
            from: self.start(),
            bar_ms: self.bar_ms(),
            recorded_ms,
            total: self.waiting(cells),
            locks: Vec::from_iter(locks.iter().map(|lock| Bars {
                name: lock.path.to_string(),
                millis: self.waiting(&lock.cells),
            })),
            holders: series(&holders, |own| own.caused_ms),
            waiters: series(&waiters, |own| own.waited_ms),
            holds: series(&holders, |own| own.typical_hold_ms().unwrap_or_default()),
            ..WaitingChart::default()
        }
    }

    fn waiting(self, cells: &[&Cell]) -> Vec<u64> {
        let mut bars = vec![0; self.count()];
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
