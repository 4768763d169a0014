//! Builds the charts of a queue from its recorded samples, by dividing a time range into columns of
//! equal width. Each sample counts until the next one. A column shows the highest depth, age and
//! number of consumers in its time, and the mean rates.

use std::path::Path;

use serde::Deserialize;
use zooscope_host::storage::open_read_only;
use zooscope_protocol::history::{QueueHistory, RecordingGap};
use zooscope_protocol::{Refusal, Timestamp, ZnodePath};

use super::{Recorder, unless_damaged};

const MAX_COLUMNS: u64 = 120;
const MIN_COLUMN_MS: u64 = 1_000;
/// The longest time between two rounds of samples.
const SAMPLE_INTERVAL_MS: u64 = 10_000;
/// The newest file is committed once a second. Its last samples are valid until the next commit.
const MAX_COMMIT_DELAY_MS: i64 = 2_000;

/// The fields of a recorded `Queue` that charts show.
#[derive(Debug, Deserialize)]
struct Sample {
    depth: u32,
    oldest: Option<Timestamp>,
    in_rate: Option<f64>,
    out_rate: Option<f64>,
    consumers: Option<u32>,
}

#[derive(Debug, Clone, Default)]
struct Column {
    depth: Option<u64>,
    oldest_ms: Option<u64>,
    in_rate: Mean,
    out_rate: Mean,
    consumers: Option<u64>,
}

/// A mean in which each value is weighted by its duration.
#[derive(Debug, Clone, Copy, Default)]
struct Mean {
    sum: f64,
    millis: u64,
}

#[derive(Debug)]
pub(super) struct QueueColumns {
    from: Timestamp,
    to: Timestamp,
    column_ms: u64,
    columns: Vec<Column>,
    /// The gaps in the recording, sorted from oldest to newest.
    gaps: Vec<RecordingGap>,
}

impl Recorder {
    /// Returns the history of a queue between `from` and `to`. All values are unknown if `queue` is
    /// `None`, or if the path was not a queue.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn queue_history(
        &self,
        queue: Option<ZnodePath>,
        from: Timestamp,
        to: Timestamp,
    ) -> Result<QueueHistory, Refusal> {
        let Some(queue) = queue else {
            return Ok(QueueColumns::new(from, to, self.gaps(from, to)).finish());
        };
        let mut columns = QueueColumns::new(from, to, self.gaps_of(&queue, from, to));

        let now = self.clock.now();
        let mut files = self.periods.lock().readable_files(now);
        if let Some(newest) = files.last_mut() {
            let next_commit = Timestamp(newest.until.0 + MAX_COMMIT_DELAY_MS);
            newest.until = next_commit.min(now).max(newest.until);
        }
        files.retain(|file| file.since < to && file.until > from);

        self.read(move |periods| {
            for file in &files {
                unless_damaged(periods, file, columns.read(&file.path, &queue, file.until))?;
            }
            Ok(columns.finish())
        })
        .await
    }
}

impl QueueColumns {
    pub(super) fn new(from: Timestamp, to: Timestamp, gaps: Vec<RecordingGap>) -> Self {
        // The start is clamped, because very early times could overflow.
        let from = from.max(Timestamp(0));
        let span_ms = from.millis_until(to);
        let column_ms = span_ms.div_ceil(MAX_COLUMNS).max(MIN_COLUMN_MS);
        let count = usize::try_from(span_ms.div_ceil(column_ms)).unwrap_or_default();

        Self {
            from,
            to,
            column_ms,
            columns: vec![Column::default(); count],
            gaps,
        }
    }

    /// Adds the samples of a file whose period ends at `until`.
    pub(super) fn read(
        &mut self,
        file: &Path,
        queue: &ZnodePath,
        until: Timestamp,
    ) -> rusqlite::Result<()> {
        let file = open_read_only(file)?;
        let sql = "SELECT at, sample FROM queue_sample WHERE queue IN (SELECT id FROM value WHERE value = ?) ORDER BY rowid";
        let mut statement = file.prepare(sql)?;
        let mut rows = statement.query([queue.as_str().as_bytes()])?;

        // The text is `None` while the queue does not exist.
        let mut since = self.from;
        let mut text: Option<String> = None;
        while let Some(row) = rows.next()? {
            let at = Timestamp(row.get(0)?);
            let next: Option<String> = row.get(1)?;
            self.add(text.as_deref(), since, at, next.as_deref());
            if at >= self.to {
                return Ok(());
            }

            since = at;
            text = next;
        }

        self.add(text.as_deref(), since, until, None);
        Ok(())
    }

    /// Adds a sample that is valid from `at` until `next_at`, skipping the gaps in that time.
    fn add(&mut self, text: Option<&str>, at: Timestamp, next_at: Timestamp, next: Option<&str>) {
        let mut since = at.max(self.from);
        let until = next_at.min(self.to);
        if since >= until {
            return;
        }

        let Some(sample) = text.and_then(Sample::parse) else {
            return;
        };
        let oldest_seen = sample.oldest_last_seen(at, next_at, next.and_then(Sample::parse));

        let mut parts = Vec::new();
        for gap in &self.gaps {
            if since < gap.since {
                parts.push((since, gap.since.min(until)));
            }
            since = since.max(gap.until.unwrap_or(until));
            if since >= until || gap.since >= until {
                break;
            }
        }
        parts.push((since, until));

        for (since, until) in parts {
            self.add_part(&sample, oldest_seen, since, until);
        }
    }

    /// Adds a sample to each column that overlaps the time from `since` to `until`. The age of the
    /// oldest item is counted only up to `oldest_seen`.
    fn add_part(
        &mut self,
        sample: &Sample,
        oldest_seen: Timestamp,
        mut since: Timestamp,
        until: Timestamp,
    ) {
        while since < until {
            let offset = self.from.millis_until(since);
            let millis = (self.column_ms - offset % self.column_ms).min(since.millis_until(until));
            let end = Timestamp(since.0.saturating_add_unsigned(millis));
            let index = usize::try_from(offset / self.column_ms).unwrap_or(usize::MAX);
            let Some(column) = self.columns.get_mut(index) else {
                return;
            };

            let age = sample
                .oldest
                .map(|oldest| oldest.millis_until(end.min(oldest_seen)));
            let age = age.or((sample.depth == 0).then_some(0));
            column.depth = column.depth.max(Some(sample.depth.into()));
            column.oldest_ms = column.oldest_ms.max(age);
            column.consumers = column.consumers.max(sample.consumers.map(u64::from));
            column.in_rate.add(sample.in_rate, millis);
            column.out_rate.add(sample.out_rate, millis);

            since = end;
        }
    }

    pub(super) fn finish(self) -> QueueHistory {
        let values = |value: fn(&Column) -> Option<f64>| self.columns.iter().map(value).collect();

        QueueHistory {
            from: self.from,
            column_ms: self.column_ms,
            depth: values(|column| Some(column.depth? as f64)),
            oldest_ms: values(|column| Some(column.oldest_ms? as f64)),
            in_rate: values(|column| column.in_rate.value()),
            out_rate: values(|column| column.out_rate.value()),
            consumers: values(|column| Some(column.consumers? as f64)),
            gaps: self.gaps,
        }
    }
}

impl Sample {
    fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// Returns the last time at which this sample's oldest item is known to have been in the queue.
    /// The item's age is only counted up to that time.
    fn oldest_last_seen(&self, at: Timestamp, next_at: Timestamp, next: Option<Self>) -> Timestamp {
        if next.is_some_and(|next| next.oldest == self.oldest) {
            return next_at;
        }

        // An unchanged queue gets no new samples, so its item was still there one round before the
        // next sample. That does not hold for a busy queue, whose samples may have been skipped
        // because many other queues changed too.
        let is_moving = self.out_rate.is_some_and(|rate| rate > 0.0);
        let previous_round = Timestamp(next_at.0.saturating_sub_unsigned(SAMPLE_INTERVAL_MS));
        if is_moving {
            at
        } else {
            at.max(previous_round)
        }
    }
}

impl Mean {
    fn add(&mut self, value: Option<f64>, millis: u64) {
        if let Some(value) = value {
            self.sum += value * millis as f64;
            self.millis += millis;
        }
    }

    fn value(self) -> Option<f64> {
        (self.millis > 0).then(|| self.sum / self.millis as f64)
    }
}
