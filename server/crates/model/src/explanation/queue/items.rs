//! The items and the attempts of one queue in each column.

use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::backlog_cause::FieldValues;
use zooscope_protocol::history::backlog::QueueLoad;

use crate::explanation::series::{Periods, Recording, Sample, Scale, Series};
use crate::sums::{AttemptSums, ClientName, ItemSums, QueueDetails, QueueSums, SumsRange};

/// The number of attempts that a period needs for a statement about them.
pub(super) const MIN_ATTEMPTS: u64 = 10;

/// The number of failures in one column that may come from crashes.
const MAX_CRASHES: usize = 200;

pub(super) type Sums = QueueSums<ClientName>;
pub(super) type Details = QueueDetails<ClientName>;

pub(super) struct Items<'a> {
    pub(super) range: &'a SumsRange,
    pub(super) path: ZnodePath,
    /// The sums of each column in which the items were counted.
    pub(super) columns: Vec<Option<&'a Sums>>,
    pub(super) recording: Recording,
    /// The end of the last recorded column. The newest sums of queues are stored a little late.
    pub(super) end: usize,
    pub(super) has_claims: bool,
}

/// The totals of a queue in some columns. Unlike [`Sums`], they are cheap to add up.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flow {
    pub(super) seconds: f64,
    pub(super) arrived: u64,
    /// The items that consumers have finished, or that left in an unknown way.
    pub(super) finished: u64,
    pub(super) returned: u64,
    /// The attempts that ended, including those that were too short to be read.
    pub(super) attempts: u64,
    pub(super) busy_ms: u64,
    /// The whole duration of the attempts that ended.
    pub(super) ended_ms: u64,
    /// The number of waiting items, multiplied by the time.
    pub(super) waiting_ms: u64,
    /// The number of consumers, multiplied by the time.
    pub(super) consumer_ms: u64,
}

impl<'a> Items<'a> {
    /// Returns `None` if the items of this queue were not counted in the range.
    pub(super) fn of(range: &'a SumsRange, path: &ZnodePath) -> Option<Self> {
        let is_counted = |sums: &Sums| {
            sums.recorded_ms > 0 && sums.counted().is_some_and(|it| it.waiting_ms.is_some())
        };
        let cells = range
            .queue_cells(path)
            .iter()
            .filter(|cell| is_counted(&cell.sums));
        let last = cells.clone().next_back()?;

        // A queue that seems to have no claims until the console finds them is not comparable with
        // its later self.
        let has_claims = last.sums.attempts.is_some();
        let mut columns = vec![None; range.grid.count];
        for cell in cells.filter(|it| it.sums.attempts.is_some() == has_claims) {
            columns[cell.column] = Some(&cell.sums);
        }

        Some(Self {
            range,
            path: path.clone(),
            recording: Recording(
                columns
                    .iter()
                    .map(|it| it.map_or(0, |sums| sums.recorded_ms))
                    .collect(),
            ),
            columns,
            end: last.column + 1,
            has_claims,
        })
    }

    pub(super) fn flow(&self, columns: &Range<usize>) -> Flow {
        self.flow_of(columns.clone())
    }

    pub(super) fn flow_of(&self, columns: impl IntoIterator<Item = usize>) -> Flow {
        let mut flow = Flow::default();
        for sums in columns
            .into_iter()
            .filter_map(|column| self.columns[column])
        {
            flow.add(sums);
        }
        flow
    }

    /// Returns the flow of some ascending columns without the attempts of crashed consumers.
    ///
    /// Their claims stay until their sessions expire, which looks like long attempts that fail. So
    /// for each attempt that no longer runs at the end, one of the longest failures is left out.
    pub(super) fn work(&self, columns: impl Iterator<Item = usize> + Clone) -> Flow {
        let mut flow = self.flow_of(columns.clone());
        let (mut most, mut last, mut failures) = (0_f64, 0.0, Vec::new());
        for sums in columns.filter_map(|column| self.columns[column]) {
            last = sums.attempts.unwrap_or_default().busy_ms as f64 / sums.recorded_ms as f64;
            most = most.max(last);

            let returned = sums.items.unwrap_or_default().returned as usize;
            if let Some(details) = sums.details.as_ref().filter(|_| returned > 0) {
                failures.extend(
                    details
                        .attempts
                        .longest_first()
                        .take(returned)
                        .take(MAX_CRASHES),
                );
            }
        }

        failures.sort_unstable_by(|a, b| b.cmp(a));
        for millis in failures.into_iter().take((most - last).round() as usize) {
            flow.returned -= 1;
            flow.attempts = flow.attempts.saturating_sub(1);
            flow.busy_ms = flow.busy_ms.saturating_sub(millis);
            flow.ended_ms = flow.ended_ms.saturating_sub(millis);
        }
        flow
    }

    /// Adds up all sums of some columns, with their details.
    pub(super) fn details(&self, columns: &Range<usize>) -> Details {
        let mut total = Sums::default();
        self.columns[columns.clone()]
            .iter()
            .flatten()
            .for_each(|sums| total.add(sums));
        total.details.map(|details| *details).unwrap_or_default()
    }

    /// Returns the average number of waiting items.
    pub(super) fn waiting(&self, columns: &Range<usize>) -> f64 {
        self.flow(columns).waiting()
    }

    /// Returns the average number of waiting items in a column, if it was recorded.
    pub(super) fn backlog(&self, column: usize) -> Option<f64> {
        let sums = self.columns[column]?;
        Some(sums.items?.waiting_ms? as f64 / sums.recorded_ms as f64)
    }

    /// Returns the column with the highest backlog, and that backlog.
    pub(super) fn peak(&self, columns: &Range<usize>) -> (usize, f64) {
        let backlogs = columns
            .clone()
            .filter_map(|column| Some((column, self.backlog(column)?)));
        backlogs
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .unwrap_or((columns.start, 0.0))
    }

    /// Returns the first of these columns in which the backlog is back at `usual`, or their end.
    pub(super) fn return_to(&self, usual: f64, columns: &Range<usize>) -> usize {
        columns
            .clone()
            .find(|column| self.is_usual(*column, usual))
            .unwrap_or(columns.end)
    }

    pub(super) fn is_usual(&self, column: usize, usual: f64) -> bool {
        self.backlog(column)
            .is_some_and(|backlog| backlog <= usual + 1.0)
    }

    pub(super) fn is_worked_on(&self, column: usize) -> bool {
        self.flow_of([column]).busy_ms > 0
    }

    /// Whether items waited for so long in a column that no consumer can have been idle.
    pub(super) fn is_saturated(&self, column: usize) -> bool {
        const MIN_WAIT_MS: u64 = 2_000;

        let flow = self.flow_of([column]);
        flow.waiting() >= 2.0 && flow.waiting_ms >= MIN_WAIT_MS * flow.finished
    }

    /// Whether all consumers that a column counts were still there. One that has left may be
    /// counted for another minute, so this is known only after that time.
    pub(super) fn has_true_count(&self, column: usize) -> bool {
        const LINGER_MS: u64 = 60_000;

        let count = |column: usize| self.columns[column].and_then(|sums| sums.max_consumers);
        (column + 1..self.end)
            .find(|it| self.recording.millis(&(column + 1..*it)) >= LINGER_MS)
            .is_some_and(|it| count(it) >= count(column))
    }

    /// Returns the median of the number of consumers.
    pub(super) fn consumers(&self, columns: &Range<usize>) -> Option<u32> {
        let counts = self.columns[columns.clone()].iter().flatten();
        let mut counts = Vec::from_iter(counts.filter_map(|sums| sums.max_consumers));
        counts.sort_unstable();
        counts.get(counts.len() / 2).copied()
    }

    /// Returns the median of the number of consumers, or their number at the end if that is
    /// certainly lower. They may leave long after another change has begun.
    pub(super) fn remaining_consumers(&self, columns: &Range<usize>) -> Option<u32> {
        const END_MS: u64 = 120_000;

        let median = self.consumers(columns)?;
        let last = columns.clone().rev();
        let last = last.take_while(|it| self.recording.millis(&(it + 1..columns.end)) < END_MS);
        let counts = last.map(|column| {
            let count = self.columns[column].and_then(|sums| sums.max_consumers);
            count
                .filter(|_| self.is_saturated(column))
                .unwrap_or(median)
        });
        Some(counts.max()?.min(median))
    }

    /// Returns the column in which the consumers of a change have left. They are counted for a
    /// while longer, unless the console learns that their sessions have ended.
    pub(super) fn departure(&self, periods: &Periods) -> usize {
        const MAX_DELAY_MS: u64 = 90_000;

        let mut last_work = BTreeMap::new();
        let columns = self.columns[..periods.after.end].iter().enumerate();
        for (column, sums) in columns.skip(periods.before.start) {
            let consumers = sums.iter().copied().flat_map(Sums::consumers);
            last_work.extend(consumers.map(|name| (name, column + 1)));
        }

        let start = periods.after.start;
        let ends = last_work.into_values().filter(|end| *end <= start);
        ends.filter(|end| self.recording.millis(&(*end..start)) <= MAX_DELAY_MS)
            .min()
            .unwrap_or(start)
    }

    /// Returns a series of counts. `sample` gives the count of a column, and its weight.
    pub(super) fn series_of(
        &self,
        scale: Scale,
        sample: impl Fn(&Sums) -> Option<(u64, f64)>,
    ) -> Series {
        let samples = self.columns.iter().map(|sums| sums.and_then(&sample));
        Series::new(
            scale,
            samples.map(|it| {
                it.map_or_else(Sample::default, |(count, weight)| {
                    Sample::count(count, weight)
                })
            }),
        )
    }

    /// Returns a series of counts from the totals.
    pub(super) fn flow_series(&self, scale: Scale, sample: fn(Flow) -> (u64, f64)) -> Series {
        self.series_of(scale, |sums| {
            let mut flow = Flow::default();
            flow.add(sums);
            Some(sample(flow))
        })
    }

    pub(super) fn arrival_series(&self) -> Series {
        self.flow_series(Scale::Count, |flow| (flow.arrived, flow.seconds))
    }

    /// Returns how rarely items leave.
    pub(super) fn departure_series(&self) -> Series {
        self.flow_series(Scale::Scarcity, |flow| (flow.finished, flow.seconds))
    }

    pub(super) fn return_series(&self) -> Series {
        self.flow_series(Scale::Count, |flow| (flow.returned, flow.attempts as f64))
    }

    pub(super) fn field_values(&self, field: &str, values: &[&str]) -> FieldValues {
        FieldValues {
            queue: self.path.clone(),
            field: field.to_owned(),
            values: values.iter().map(|value| (*value).to_owned()).collect(),
        }
    }

    pub(super) fn load(&self, columns: &Range<usize>) -> QueueLoad {
        let flow = self.work(columns.clone());
        let rounded = |value: f64| (value * 100.0).round() / 100.0;
        let per_minute = |count: u64| rounded(count as f64 * 60.0 / flow.seconds.max(0.001));

        let has_attempts = self.has_claims && flow.attempts > 0;
        QueueLoad {
            recorded_ms: self.recording.millis(columns),
            arrived_per_minute: per_minute(flow.arrived),
            finished_per_minute: per_minute(flow.finished),
            waiting: rounded(flow.waiting()),
            attempts_per_item: has_attempts.then(|| rounded(flow.attempts_per_item())),
            attempt_ms: has_attempts.then(|| flow.attempt_ms() as u64),
            consumers: self.consumers(columns),
        }
    }
}

impl Flow {
    fn add(&mut self, sums: &Sums) {
        let items: ItemSums = sums.items.unwrap_or_default();
        let attempts = sums.attempts.unwrap_or_default();

        self.seconds += sums.recorded_ms as f64 / 1_000.0;
        self.arrived += items.arrived;
        self.finished += items.finished + items.unknown_ends;
        self.returned += items.returned;
        self.attempts += attempts.count + items.unread;
        self.busy_ms += attempts.busy_ms;
        self.ended_ms += attempts.total_ms;
        self.waiting_ms += items.waiting_ms.unwrap_or(0);
        self.consumer_ms += u64::from(sums.max_consumers.unwrap_or(0)) * sums.recorded_ms;
    }

    pub(super) fn waiting(self) -> f64 {
        self.waiting_ms as f64 / 1_000.0 / self.seconds.max(0.001)
    }

    /// Returns the mean time of an attempt. The attempts that still run count with their time, so
    /// that a slow one shows before it ends.
    pub(super) fn attempt_ms(self) -> f64 {
        self.busy_ms as f64 / self.counted_attempts()
    }

    /// Returns the number of attempts that ended, but at least the number of those that ran at the
    /// same time.
    pub(super) fn counted_attempts(self) -> f64 {
        let running = self.busy_ms as f64 / 1_000.0 / self.seconds.max(0.001);
        (self.attempts as f64).max(running).max(1.0)
    }

    pub(super) fn attempts_per_item(self) -> f64 {
        self.attempts.max(1) as f64 / self.attempts.saturating_sub(self.returned).max(1) as f64
    }
}

pub(super) fn mean_ms(attempts: AttemptSums) -> f64 {
    attempts.busy_ms as f64 / (attempts.count as f64).max(0.5)
}

pub(super) fn per_hour(count: u64, seconds: f64) -> u64 {
    (count as f64 * 3_600.0 / seconds).round() as u64
}
