//! The series and the terms of a lock's load, for the search of a change.

use std::cmp::Reverse;
use std::ops::Range;

use zooscope_protocol::fact::wait_cause::WaitCause;

use super::holds::longer_holds;
use super::requests::{back_pressure, more_requests};
use super::stalls::stall_series;
use super::turns::{MIN_TURNS, Turns, hold_sample, mean_hold, sum};
use crate::explanation::account::{Factor, Term};
use crate::explanation::change::{History, LoadSeries};
use crate::explanation::series::{
    MIN_PERIOD_MS, MIN_SEARCH_SIGNIFICANCE, MIN_SIGNIFICANCE, Periods, Recording, Sample, Scale,
    Series,
};
use crate::sums::{SumsRange, TurnSums};

/// The share of the time from which a lock counts as always busy.
pub(super) const ALWAYS_BUSY: f64 = 0.95;

impl History for Turns<'_> {
    type Cause = WaitCause;

    fn range(&self) -> &SumsRange {
        self.range
    }

    fn recording(&self) -> &Recording {
        &self.recording
    }

    fn first_used(&self) -> usize {
        self.totals
            .iter()
            .take_while(|it| it.requests() == 0)
            .count()
    }

    fn end(&self) -> usize {
        self.recording
            .0
            .iter()
            .rposition(|ms| *ms > 0)
            .map_or(0, |last| last + 1)
    }

    /// One slow or eager client among many hardly changes the totals, so the clients that cause the
    /// most waiting have series of their own. So has the one that came last.
    fn series(&self) -> Vec<LoadSeries> {
        const MAX_SEARCHED_CLIENTS: usize = 6;

        let mut clients = Vec::from_iter(&self.clients);
        clients.sort_by_cached_key(|(_, columns)| {
            let own = sum(columns.iter().map(|(_, sums)| *sums));
            Reverse((own.caused_ms, own.held_ms))
        });
        let others = clients.split_off(MAX_SEARCHED_CLIENTS.min(clients.len()));
        clients.extend(others.into_iter().max_by_key(|(_, columns)| columns[0].0));

        let clients = clients
            .into_iter()
            .map(|(name, _)| (Some(*name), self.columns_of(name)));
        let mut series =
            Vec::from_iter(stall_series(self).map(|it| LoadSeries::new(Factor::Time, None, it)));
        for (name, columns) in clients.chain([(None, self.totals.clone())]) {
            // A new client has no earlier holds, so the holds of all clients stand in for them.
            let unused = columns.iter().take_while(|sums| sums.holds == 0).count();
            let holds = self.totals[..unused].iter().chain(&columns[unused..]);

            series.push(LoadSeries::new(
                Factor::Time,
                name,
                Series::new(Scale::Level, holds.map(hold_sample)),
            ));
            series.push(LoadSeries::new(
                Factor::Volume,
                name,
                self.request_series(&columns),
            ));
        }
        series
    }

    fn terms(&self, periods: &Periods) -> Vec<Term<WaitCause>> {
        let before = self.total(&periods.before);
        if before.holds < MIN_TURNS || self.recording.millis(&periods.after) < MIN_PERIOD_MS {
            return Vec::new();
        }

        // When the waiting falls, the requests recover. That is no rise of the load.
        if self.waiting(&periods.after) < self.waiting(&periods.before) {
            return Vec::new();
        }

        let clients = self.compare(periods);
        let mut seconds = periods.map(|columns| self.recording.seconds(columns));
        let load = before.requests() as f64 / seconds[0] * mean_hold(&before);
        seconds[1] *= back_pressure(self, periods, &clients);

        let mut terms = more_requests(self, periods, &clients, seconds);
        terms.extend(longer_holds(self, periods, &clients, seconds[1]));
        for term in &mut terms {
            term.size /= load;
        }
        terms
    }

    fn blamed(cause: &WaitCause) -> Vec<&str> {
        cause
            .clients()
            .into_iter()
            .filter_map(|it| it.name.as_deref())
            .collect()
    }

    fn clear_rise(&self, window: &Range<usize>) -> Option<Periods> {
        let is_enough = |it: &Periods| {
            self.total(&it.before).requests() >= MIN_TURNS
                && self.recording.millis(&it.after) >= MIN_PERIOD_MS
        };
        let more_waiting = self.more_waiting(window).filter(is_enough);
        more_waiting.or_else(|| self.always_busy(window).filter(is_enough))
    }

    /// The waiters of a lock are limited to its clients, so they do not pile up.
    fn keeps_rising(&self, _: &Range<usize>) -> bool {
        false
    }

    /// More waiting is assumed at a lock whose waiters cannot be seen.
    fn is_strained(&self, periods: &Periods) -> bool {
        let [before, after] = periods.map(|columns| self.waiting(columns));
        self.has_unseen_waiters || after > 1.2 * before
    }

    fn is_in_trouble(&self, columns: &Range<usize>) -> bool {
        let total = self.total(columns);
        self.busy(columns) >= ALWAYS_BUSY || total.gave_up > total.requests() / 10
    }
}

impl Turns<'_> {
    /// Finds a period in which at least twice as many clients waited. The series has the square
    /// roots, so that a few long waits do not dominate it.
    fn more_waiting(&self, window: &Range<usize>) -> Option<Periods> {
        const MIN_ADDED_WAITERS: f64 = 0.1;

        let series = self.share_series(|sums, _| sums.waited_ms, f64::sqrt);
        let periods = series.highest_period(window, &self.recording, |_| true)?;
        let [before, after] = periods.map(|columns| self.waiting(columns));

        let is_clear = after >= 2.0 * before + MIN_ADDED_WAITERS
            && series.significance(&periods.before, &periods.after) >= MIN_SEARCH_SIGNIFICANCE;
        is_clear.then_some(periods)
    }

    /// Finds the time since which a lock has been always busy. A slow rise has no step that the
    /// other searches could find.
    fn always_busy(&self, window: &Range<usize>) -> Option<Periods> {
        const MAX_EARLIER_BUSY: f64 = 0.85;

        let series = self.share_series(|_, busy_ms| busy_ms, |share| share);
        let start = series.highest_end(
            &(self.recording.first_comparable(window)?..window.end),
            ALWAYS_BUSY,
        )?;

        let periods = Periods {
            before: window.start..start,
            after: start..window.end,
        };
        let is_clear = self.busy(&periods.after) >= ALWAYS_BUSY
            && self.busy(&(window.start..window.start.midpoint(start))) <= MAX_EARLIER_BUSY
            && series.significance(&periods.before, &periods.after) >= MIN_SIGNIFICANCE;
        is_clear.then_some(periods)
    }

    /// Returns a series of milliseconds, each divided by the recorded time of its column.
    fn share_series(&self, millis: fn(&TurnSums, u64) -> u64, scaled: fn(f64) -> f64) -> Series {
        let samples = self
            .recording
            .0
            .iter()
            .enumerate()
            .map(|(column, recorded_ms)| {
                let share =
                    millis(&self.totals[column], self.busy_ms[column]) as f64 / *recorded_ms as f64;
                Sample::value((*recorded_ms > 0).then(|| scaled(share)))
            });
        Series::new(Scale::Level, samples)
    }
}
