//! Turns the queue samples of versions without sums into sums, once.
//!
//! A sample counts until the next one of its queue. It has the depth, the age of the oldest item,
//! the rates and the consumers. Everything else stays unknown.

use std::sync::Arc;

use rusqlite::Connection;
use serde::Deserialize;
use zooscope_host::error_chain;
use zooscope_host::storage::open_read_only;
use zooscope_model::sums::{ClientKey, Grid, QueueLevel, QueueSums, SampledRates, column_start};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::periods::{Periods, RecordedFile};
use super::queue_samples::{ROUND_MS, partial_rounds, whole_rounds};
use crate::sums::Sums;
use crate::sums::levels::narrowest_column;
use crate::sums::queues::first_column;
use crate::sums::unsettled::QueueColumns;

/// The number of columns that are kept in memory at once.
const COLUMNS_PER_BATCH: u64 = 60;

/// The fields of a recorded `Queue` that sums have too.
#[derive(Debug, Deserialize)]
struct Sample {
    depth: u32,
    in_flight: Option<u32>,
    oldest: Option<Timestamp>,
    in_rate: Option<f64>,
    out_rate: Option<f64>,
    consumers: Option<u32>,
}

/// A sample with the time for which it is valid.
#[derive(Debug)]
struct Span {
    queue: ZnodePath,
    sample: Sample,
    since: Timestamp,
    until: Timestamp,
    /// The last time at which the oldest item is known to have been in the queue.
    oldest_seen: Timestamp,
}

pub(super) fn upgrade(sums: &Sums, periods: &Periods) {
    let files = periods.readable_files(Timestamp(i64::MAX));
    let end = files
        .iter()
        .map(|file| file.until)
        .max()
        .unwrap_or_default();
    let gaps = periods.gaps();

    sums.database.complete_upgrade("queue_samples", |database| {
        // A database that has replaced a damaged one may have sums already.
        let summed_since = first_column(database)?.unwrap_or(end);
        for file in &files {
            // A damaged recording must not make the summary database look damaged.
            let spans = read_spans(file, summed_since).unwrap_or_else(|error| {
                let error = error_chain(&error);
                tracing::error!(path = %file.path.display(), error, "cannot read the samples of queues");
                Vec::new()
            });
            save_spans(database, sums, spans, &gaps, end)?;
        }
        Ok(())
    });
}

/// Returns the spans of a file before `until`, the oldest first.
fn read_spans(file: &RecordedFile, until: Timestamp) -> rusqlite::Result<Vec<Span>> {
    let until = until.min(file.until);
    let file = open_read_only(&file.path)?;
    let partial = partial_rounds(&file, until)?;
    let whole = whole_rounds(&file, &partial, until)?;

    let sql = "SELECT value, at, sample, lead(at) OVER own, lead(sample) OVER own FROM queue_sample JOIN value ON id = queue
               WINDOW own AS (PARTITION BY value ORDER BY queue_sample.rowid) ORDER BY at";
    let mut select = file.prepare(sql)?;
    let mut rows = select.query([])?;

    let mut spans = Vec::new();
    while let Some(row) = rows.next()? {
        let sample_in = |column: usize| -> rusqlite::Result<Option<Sample>> {
            let text = row.get_ref(column)?.as_str_or_null()?;
            Ok(text.and_then(|text| serde_json::from_str(text).ok()))
        };
        let queue = ZnodePath::parse(&String::from_utf8_lossy(row.get_ref(0)?.as_blob()?));
        let Some((queue, sample)) = queue.ok().zip(sample_in(2)?) else {
            continue;
        };

        let since = Timestamp(row.get(1)?);
        let next_at = row.get::<_, Option<i64>>(3)?.map_or(until, Timestamp);

        // A whole round without a new sample confirms this one. A partial round after that may
        // have skipped a change of the queue.
        let last_whole = whole[..whole.partition_point(|at| *at < next_at)].last();
        let confirmed = last_whole.map_or(since, |at| since.max(*at));
        let skipped = partial.get(partial.partition_point(|round| round.at <= confirmed));
        spans.push(Span {
            queue,
            since,
            until: skipped.map_or(until, |round| round.at).min(next_at),
            oldest_seen: sample.oldest_last_seen(since, next_at, sample_in(4)?),
            sample,
        });
    }
    Ok(spans)
}

/// Saves spans in batches of columns, which are as narrow as a reader gets them at `end`.
fn save_spans(
    database: &Connection,
    sums: &Sums,
    spans: Vec<Span>,
    gaps: &[RecordingGap],
    end: Timestamp,
) -> rusqlite::Result<()> {
    let mut later = spans.into_iter().peekable();
    let mut running: Vec<Span> = Vec::new();
    let mut at = Timestamp(0);

    while let Some(first) = running.first().or(later.peek()) {
        at = at.max(first.since);
        let width = narrowest_column(at, end);
        let batch = Grid {
            from: column_start(at, width.cast_unsigned()),
            column_ms: width.cast_unsigned(),
            count: batch_length(at, width, end),
        };
        at = batch.end();
        running.extend(std::iter::from_fn(|| later.next_if(|span| span.since < at)));

        let mut columns = QueueColumns::default();
        for span in &running {
            for column in batch.columns_in((span.since, span.until)) {
                let period = (batch.start_of(column), batch.start_of(column + 1));
                if let Some(part) = span.sums(period, gaps) {
                    columns.sums(span.queue.clone(), period.0, width).add(&part);
                }
            }
        }

        running.retain(|span| span.until > at);
        columns.settle(at);
        sums.save_queues(database, &columns.take())?;
    }
    Ok(())
}

/// Returns the number of columns in the batch that begins at `at`. It ends early where the columns
/// become narrower.
fn batch_length(at: Timestamp, width: i64, end: Timestamp) -> usize {
    let start = column_start(at, width.cast_unsigned());
    let later = (1..COLUMNS_PER_BATCH.cast_signed()).map(|it| Timestamp(start.0 + it * width));
    1 + later
        .take_while(|it| narrowest_column(*it, end) == width)
        .count()
}

impl Span {
    /// Returns the sums of the span within a period, without the gaps. `None` if nothing remains.
    fn sums(
        &self,
        (from, to): (Timestamp, Timestamp),
        gaps: &[RecordingGap],
    ) -> Option<QueueSums<Arc<ClientKey>>> {
        let (from, to) = (from.max(self.since), to.min(self.until));
        let lost = gaps.iter().map(|gap| {
            let until = gap.until.map_or(to, |until| until.min(to));
            gap.since.max(from).millis_until(until)
        });
        let recorded_ms = from.millis_until(to).saturating_sub(lost.sum());

        let sample = &self.sample;
        let age_ms = sample
            .oldest
            .map(|it| it.millis_until(to.min(self.oldest_seen)));
        let age_ms = age_ms.or((sample.depth == 0).then_some(0));
        let thousandths =
            |rate: Option<f64>| (rate.unwrap_or(0.0) * recorded_ms as f64).round() as u64;

        (recorded_ms > 0).then(|| QueueSums {
            recorded_ms,
            max_depth: sample.depth,
            max_age_ms: age_ms,
            max_consumers: sample.consumers,
            last: QueueLevel {
                depth: sample.depth,
                in_flight: sample.in_flight,
                age_ms: sample.oldest.map(|it| it.millis_until(to)).or(age_ms),
            },
            sampled: Some(SampledRates {
                unknown_ms: sample.in_rate.map_or(recorded_ms, |_| 0),
                arrived: thousandths(sample.in_rate),
                ended: thousandths(sample.out_rate),
            }),
            ..QueueSums::default()
        })
    }
}

impl Sample {
    /// Returns the last time at which this sample's oldest item is known to have been in the queue.
    fn oldest_last_seen(&self, at: Timestamp, next_at: Timestamp, next: Option<Self>) -> Timestamp {
        if next.is_some_and(|next| next.oldest == self.oldest) {
            return next_at;
        }

        // An unchanged queue gets no new samples, so its item was still there one round before the
        // next sample. A busy queue may have been skipped instead.
        match self.out_rate.is_some_and(|rate| rate > 0.0) {
            true => at,
            false => at.max(Timestamp(next_at.0.saturating_sub_unsigned(ROUND_MS))),
        }
    }
}
