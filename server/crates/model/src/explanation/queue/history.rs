//! The series of a queue's load, and the rise of its backlog, for the search of a change.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use zooscope_protocol::fact::backlog_cause::BacklogCause;

use super::items::{Details, Items, Sums, mean_ms};
use super::terms::terms;
use crate::explanation::account::{Factor, Term};
use crate::explanation::change::{History, LoadSeries};
use crate::explanation::series::{MIN_PERIOD_MS, Periods, Recording, Sample, Scale, Series};
use crate::sums::{AttemptSums, SumsRange};

/// The smallest backlog, and the smallest rise of one, that is worth an explanation.
pub(super) const MIN_BACKLOG: f64 = 24.0;

impl History for Items<'_> {
    type Cause = BacklogCause;

    fn range(&self) -> &SumsRange {
        self.range
    }

    fn recording(&self) -> &Recording {
        &self.recording
    }

    fn first_used(&self) -> usize {
        let is_unused = |column: &usize| {
            let flow = self.flow_of([*column]);
            flow.arrived + flow.finished + flow.busy_ms == 0
        };
        (0..self.end).take_while(is_unused).count()
    }

    fn end(&self) -> usize {
        self.end
    }

    fn series(&self) -> Vec<LoadSeries> {
        let total = |factor, series| LoadSeries::new(factor, None, series);
        let mut series = vec![total(Factor::Volume, self.arrival_series())];
        series.extend(self.group_arrivals());
        if !self.has_claims {
            series.push(total(Factor::Consumers, self.departure_series()));
            return series;
        }

        // The count is negated, because fewer consumers raise the load.
        let consumers = self
            .columns
            .iter()
            .map(|sums| Some(-f64::from((*sums)?.max_consumers?)));
        let attempts =
            self.flow_series(Scale::Scarcity, |flow| (flow.attempts, flow.busy_ms as f64));
        series.extend([
            total(
                Factor::Consumers,
                Series::new(Scale::Level, consumers.map(Sample::value)),
            ),
            total(Factor::Repetition, self.return_series()),
            total(Factor::Time, attempts),
            total(Factor::Time, self.lock_wait_series()),
        ]);
        series.extend(self.group_attempts());
        series
    }

    fn blamed(cause: &BacklogCause) -> Vec<&str> {
        match cause {
            BacklogCause::SlowConsumers { consumers, .. } => consumers
                .iter()
                .filter_map(|it| it.name.as_deref())
                .collect(),
            _ => cause
                .values()
                .iter()
                .flat_map(|it| &it.values)
                .map(String::as_str)
                .collect(),
        }
    }

    fn stops_all_work(cause: &BacklogCause) -> bool {
        matches!(cause, BacklogCause::FewerConsumers { after: 0, .. })
    }

    fn terms(&self, periods: &Periods) -> Vec<Term<BacklogCause>> {
        terms(self, periods)
    }

    /// Finds the highest backlog, and follows it in both directions to its usual level.
    ///
    /// Arrivals and departures are random, so a backlog wanders by about the square root of their
    /// number. A rise is clear if it is faster than that, or far higher than any before it.
    fn clear_rise(&self, window: &Range<usize>) -> Option<Periods> {
        let first = self.recording.first_comparable(window)?;
        let (top, peak) = self.peak(&(first..window.end));

        // The usual level depends on where the rise begins, so both are improved in turn.
        let mut usual = self.waiting(&(window.start..first));
        let mut start = first;
        for _ in 0..3 {
            start = (first - 1..top).rfind(|column| self.is_usual(*column, usual))? + 1;
            usual = self.waiting(&(window.start..start));
        }

        let rise = peak - usual;
        let earlier_rise = self.peak(&(window.start..start)).1 - usual;
        let flow = self.flow(&(start..top + 1));
        let is_fast = rise >= 3.0 * ((flow.arrived + flow.finished) as f64).sqrt();
        let is_high = rise >= (5.0 * earlier_rise).max(1.5 * MIN_BACKLOG);

        let after = start..self.return_to(usual, &(top..window.end));
        let is_clear = rise >= MIN_BACKLOG.max(2.0 * earlier_rise) && (is_fast || is_high);
        is_clear.then_some(Periods {
            before: window.start..start,
            after,
        })
    }

    fn keeps_rising(&self, columns: &Range<usize>) -> bool {
        let backlogs = Vec::from_iter(columns.clone().filter_map(|column| self.backlog(column)));
        let (Some(first), Some(last)) = (backlogs.first(), backlogs.last()) else {
            return false;
        };
        *first >= MIN_BACKLOG / 2.0 && last >= first && backlogs.iter().all(|it| *it >= first / 2.0)
    }

    fn is_strained(&self, periods: &Periods) -> bool {
        const MIN_ARRIVALS: u64 = 10;
        const MIN_BUSY: f64 = 0.75;

        let [before, after] = periods.map(|columns| self.flow(columns));
        let is_busy =
            after.consumer_ms > 0 && after.busy_ms as f64 >= MIN_BUSY * after.consumer_ms as f64;
        let waits_more = after.waiting() >= (1.2 * before.waiting()).max(1.0);
        before.arrived >= MIN_ARRIVALS
            && self.recording.millis(&periods.after) >= MIN_PERIOD_MS
            && (waits_more
                || is_busy && after.waiting() >= 0.25
                || self.keeps_rising(&periods.after))
    }

    /// A backlog that is higher than any before it counts as one standard error.
    fn support(&self, periods: &Periods) -> f64 {
        const MIN_RISE: f64 = 16.0;

        let usual = self.waiting(&periods.before);
        let [earlier, rise] = periods.map(|columns| self.peak(columns).1 - usual);
        f64::from(rise >= MIN_RISE.max(1.5 * earlier))
    }

    /// A queue is in trouble if its backlog at the end is the work of half a minute, or that of ten
    /// minutes for a small one.
    fn is_in_trouble(&self, columns: &Range<usize>) -> bool {
        /// Each pair is a number of items, and the seconds that they take.
        const BOUNDS: [(f64, f64); 2] = [(MIN_BACKLOG, 30.0), (5.0, 600.0)];

        let backlog = columns
            .clone()
            .rev()
            .find_map(|column| self.backlog(column))
            .unwrap_or(0.0);
        let flow = self.flow(columns);
        BOUNDS.iter().any(|(items, seconds)| {
            backlog >= *items && backlog * flow.seconds >= seconds * flow.finished as f64
        })
    }
}

impl<'a> Items<'a> {
    /// Returns the arrivals of the most frequent priorities and values of fields. A flood of one
    /// kind of item shows more clearly there than in the total.
    fn group_arrivals(&self) -> Vec<LoadSeries> {
        const MAX_GROUPS: usize = 4;

        let by_priority = self.largest(MAX_GROUPS, |it| {
            it.groups
                .arrivals_by_priority
                .iter()
                .map(|(key, count)| (*key, *count))
        });
        let mut series = Vec::from_iter(by_priority.iter().filter(|_| by_priority.len() > 1).map(
            |priority| {
                let arrivals = self.series_of(Scale::Count, |sums| {
                    let details = sums.details.as_ref()?;
                    let count = details.groups.arrivals_by_priority.get(priority);
                    Some((
                        count.copied().unwrap_or(0),
                        details.recorded_ms as f64 / 1_000.0,
                    ))
                });
                LoadSeries::new(Factor::Volume, None, arrivals)
            },
        ));

        let by_value = self.largest(MAX_GROUPS, |details| {
            let fields = details.groups.fields.iter();
            fields.flat_map(|(field, sums)| {
                sums.values
                    .iter()
                    .map(move |(value, it)| ((field, value), it.arrived))
            })
        });
        series.extend(by_value.into_iter().map(|(field, value)| {
            let arrivals = self.series_of(Scale::Count, |sums| {
                let field = sums.details.as_ref()?.groups.fields.get(field)?;
                Some((
                    field.values.get(value).map_or(0, |it| it.arrived),
                    field.recorded_ms as f64 / 1_000.0,
                ))
            });
            LoadSeries::new(Factor::Volume, Some(value), arrivals)
        }));
        series
    }

    /// Returns the `limit` keys with the largest counts in all columns.
    fn largest<K: Ord, I: Iterator<Item = (K, u64)>>(
        &self,
        limit: usize,
        counts: impl Fn(&'a Details) -> I,
    ) -> Vec<K> {
        let mut totals = BTreeMap::new();
        for (key, count) in self.all_details().flat_map(counts) {
            *totals.entry(key).or_insert(0) += count;
        }

        let mut totals = Vec::from_iter(totals);
        totals.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        totals.into_iter().take(limit).map(|(key, _)| key).collect()
    }

    /// Returns how rarely attempts end, for the slowest consumers and the slowest values of fields.
    fn group_attempts(&self) -> Vec<LoadSeries> {
        let consumers =
            self.slowest(|details| details.consumers.iter().map(|(name, it)| (name, *it)));
        let mut series = Vec::from_iter(
            consumers
                .into_iter()
                .map(|name| self.attempt_series(name, |it| it.consumers.get(name).copied())),
        );

        let values = self.slowest(|details| {
            let fields = details.groups.fields.iter();
            fields.flat_map(|(field, sums)| {
                sums.values
                    .iter()
                    .map(move |(value, it)| ((field, value), it.attempts))
            })
        });
        series.extend(values.into_iter().map(|(field, value)| {
            self.attempt_series(value, |it| {
                Some(it.groups.fields.get(field)?.values.get(value)?.attempts)
            })
        }));
        series
    }

    /// Returns the keys whose attempts have taken the most time beyond the average.
    fn slowest<K: Ord, I: Iterator<Item = (K, AttemptSums)>>(
        &self,
        attempts: impl Fn(&'a Details) -> I,
    ) -> Vec<K> {
        const MAX_GROUPS: usize = 5;

        let mut totals: BTreeMap<K, AttemptSums> = BTreeMap::new();
        for (key, sums) in self.all_details().flat_map(attempts) {
            totals.entry(key).or_default().add(&sums);
        }

        let usual_ms = self.flow(&(0..self.end)).attempt_ms();
        let excess_ms = |it: &AttemptSums| (mean_ms(*it) - usual_ms) * (it.count as f64).max(0.5);
        let mut totals = Vec::from_iter(totals);
        totals.sort_by(|a, b| excess_ms(&b.1).total_cmp(&excess_ms(&a.1)));
        totals
            .into_iter()
            .take(MAX_GROUPS)
            .map(|(key, _)| key)
            .collect()
    }

    /// Returns how rarely the attempts of one group end while it is busy. Before its first attempt,
    /// all attempts stand in for it, so that a slow newcomer is a change.
    fn attempt_series(
        &self,
        member: &Arc<str>,
        own: impl Fn(&Details) -> Option<AttemptSums>,
    ) -> LoadSeries {
        let own = |sums: &'a Sums| sums.details.as_deref().and_then(&own);
        let unused = self
            .columns
            .iter()
            .take_while(|it| it.and_then(own).is_none())
            .count();

        let samples = self.columns.iter().enumerate().map(|(column, sums)| {
            let attempts = sums.and_then(|sums| {
                if column < unused {
                    sums.attempts
                } else {
                    own(sums)
                }
            });
            attempts.map_or_else(Sample::default, |it| {
                Sample::count(it.count, it.busy_ms as f64)
            })
        });
        LoadSeries::new(
            Factor::Time,
            Some(member),
            Series::new(Scale::Scarcity, samples),
        )
    }

    /// Returns the logarithm of the mean wait at inner locks, in the columns that have such turns.
    fn lock_wait_series(&self) -> Series {
        /// This offset keeps the jitter of very short waits from dominating.
        const OFFSET_MS: f64 = 50.0;

        let samples = self.columns.iter().map(|sums| {
            let locks = (*sums)?.details.as_ref()?.inner_locks.values();
            let (turns, waited_ms) =
                locks.fold((0, 0), |sum, it| (sum.0 + it.turns, sum.1 + it.waited_ms));
            (turns > 0).then(|| (waited_ms as f64 / turns as f64 / OFFSET_MS).ln_1p())
        });
        Series::new(Scale::Level, samples.map(Sample::value))
    }

    fn all_details(&self) -> impl Iterator<Item = &'a Details> {
        self.columns
            .iter()
            .filter_map(|sums| (*sums)?.details.as_deref())
    }
}
