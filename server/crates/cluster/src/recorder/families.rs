//! Saves how often the locks of each family were acquired, and how long they were held and awaited, in the summary database.
//!
//! A family has one row for each column of time, however many locks it has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use rusqlite::{Connection, OptionalExtension as _, Transaction, params};
use serde::{Deserialize, Serialize};
use zooscope_model::family_pattern;
use zooscope_protocol::history::{FamilyStatistics, Percentiles, histogram_position};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::summary_database::KEEP_MS;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// The widths of the columns, and how long they are kept.
const COLUMNS: [(i64, i64); 3] = [
    (MINUTE_MS, 2 * HOUR_MS),
    (10 * MINUTE_MS, 24 * HOUR_MS),
    (HOUR_MS, KEEP_MS),
];
/// In one column.
const MAX_FAMILIES: usize = 500;
/// The number of saved buckets in each bucket of a chart. Their middle is within 4 % of each of their durations.
const BUCKETS_PER_BAR: u16 = 4;

/// By pattern.
pub(super) type CountsByFamily = HashMap<ZnodePath, FamilyCounts>;

#[derive(Debug, Clone, Default)]
pub(super) struct FamilyCounts {
    pub(super) acquisitions: u64,
    pub(super) held: Histogram,
    pub(super) waited: Histogram,
}

/// Durations on a logarithmic scale. Its fields are saved.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Histogram {
    /// The number of durations of 0 ms.
    zeros: u64,
    buckets: BTreeMap<u16, u64>,
    max_ms: u64,
}

/// The counts of a time that lies within one column of each width that is at least as wide.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) start: Timestamp,
    pub(super) width: i64,
    pub(super) recorded_ms: u64,
    pub(super) counts: &'a CountsByFamily,
}

impl FamilyCounts {
    fn merge(&mut self, other: &Self) {
        self.acquisitions = self.acquisitions.saturating_add(other.acquisitions);
        self.held.merge(&other.held);
        self.waited.merge(&other.waited);
    }

    /// The counter of a lock misses the last holds before its directory is deleted.
    fn known_acquisitions(&self) -> u64 {
        self.acquisitions.max(self.held.count())
    }
}

impl Histogram {
    pub(super) fn add(&mut self, millis: u64) {
        let bucket = (histogram_position(millis) * f64::from(BUCKETS_PER_BAR)) as u16;
        match millis {
            0 => self.zeros += 1,
            _ => *self.buckets.entry(bucket).or_default() += 1,
        }
        self.max_ms = self.max_ms.max(millis);
    }

    fn merge(&mut self, other: &Self) {
        self.zeros = self.zeros.saturating_add(other.zeros);
        self.max_ms = self.max_ms.max(other.max_ms);
        for (bucket, count) in &other.buckets {
            let sum = self.buckets.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    pub(super) fn count(&self) -> u64 {
        let counts = self.buckets.values().copied();
        counts.fold(self.zeros, u64::saturating_add)
    }

    /// `None` without durations.
    pub(super) fn percentiles(&self) -> Option<Percentiles> {
        let count = Some(self.count()).filter(|count| *count > 0)?;
        let at = |percent: u64| self.duration_at(count.saturating_mul(percent).div_ceil(100));

        Some(Percentiles {
            p50_ms: at(50),
            p95_ms: at(95),
            p99_ms: at(99),
            max_ms: self.max_ms,
            lower_bounds_from_ms: None,
        })
    }

    /// The shortest duration has the rank 1.
    fn duration_at(&self, rank: u64) -> u64 {
        let mut seen = self.zeros;
        if rank <= seen {
            return 0;
        }

        let found = self.buckets.iter().find(|(_, count)| {
            seen = seen.saturating_add(**count);
            rank <= seen
        });
        let buckets_per_decade = histogram_position(10) * f64::from(BUCKETS_PER_BAR);
        let middle = |bucket: u16| 10_f64.powf((f64::from(bucket) + 0.5) / buckets_per_decade);

        found.map_or(self.max_ms, |(bucket, _)| {
            self.max_ms.min(middle(*bucket).round() as u64)
        })
    }

    /// The counts in the buckets of a chart.
    fn bars(&self) -> Vec<u32> {
        let zeros = u32::try_from(self.zeros).unwrap_or(u32::MAX);
        let mut bars = Vec::from_iter((zeros > 0).then_some(zeros));
        for (bucket, count) in &self.buckets {
            let bar = usize::from(bucket / BUCKETS_PER_BAR);
            bars.resize(bars.len().max(bar + 1), 0);
            bars[bar] = bars[bar].saturating_add(u32::try_from(*count).unwrap_or(u32::MAX));
        }
        bars
    }

    /// Serialising this type cannot fail.
    fn to_bytes(&self) -> Vec<u8> {
        postcard::to_stdvec(self).unwrap_or_default()
    }

    fn from_row(row: &rusqlite::Row<'_>, column: usize) -> rusqlite::Result<Self> {
        let bytes: Vec<u8> = row.get(column)?;
        postcard::from_bytes(&bytes).map_err(|error| {
            let cause = error.to_string().into();
            rusqlite::Error::FromSqlConversionFailure(column, rusqlite::types::Type::Blob, cause)
        })
    }
}

/// Adds the parts to the columns of each width. Old columns expire by `retention_time`.
pub(super) fn save(
    transaction: &Transaction<'_>,
    parts: &[Part<'_>],
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    for (width, keep_ms) in COLUMNS {
        let mut columns: BTreeMap<i64, (u64, CountsByFamily)> = BTreeMap::new();
        for part in parts.iter().filter(|part| part.width <= width) {
            let start = part.start.0 - part.start.0.rem_euclid(width);
            let (recorded_ms, families) = columns.entry(start).or_default();

            *recorded_ms += part.recorded_ms;
            for (pattern, counts) in part.counts {
                families.entry(pattern.clone()).or_default().merge(counts);
            }
        }

        for (start, (recorded_ms, families)) in columns {
            let is_partial = add_families(transaction, (width, start), families)?;

            let sql = "INSERT INTO family_column (width, start, recorded_ms, is_partial) VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE
                       SET recorded_ms = min(recorded_ms + excluded.recorded_ms, width), is_partial = max(is_partial, excluded.is_partial)";
            let values = params![width, start, recorded_ms.cast_signed(), is_partial];
            transaction.prepare_cached(sql)?.execute(values)?;
        }

        // A column expires when its end does.
        let oldest = retention_time.0 - keep_ms - width;
        let delete = |sql| transaction.prepare_cached(sql)?.execute([width, oldest]);
        if delete("DELETE FROM family_column WHERE width = ? AND start < ?")? > 0 {
            delete("DELETE FROM family WHERE width = ? AND start < ?")?;
        }
    }

    Ok(())
}

/// Keeps the families with the most acquisitions. Returns whether others were dropped.
fn add_families(
    transaction: &Transaction<'_>,
    (width, start): (i64, i64),
    families: CountsByFamily,
) -> rusqlite::Result<bool> {
    let mut families = Vec::from_iter(families);
    let has_too_many = families.len() > MAX_FAMILIES;
    families.sort_by_cached_key(|(_, counts)| Reverse(counts.known_acquisitions()));
    families.truncate(MAX_FAMILIES);

    let mut has_new_row = false;
    for (pattern, mut counts) in families {
        match read_counts(transaction, (width, start), &pattern)? {
            Some(saved) => counts.merge(&saved),
            None => has_new_row = true,
        }

        let sql = "INSERT OR REPLACE INTO family (width, start, pattern, acquisitions, held, waited) VALUES (?, ?, ?, ?, ?, ?)";
        transaction.prepare_cached(sql)?.execute(params![
            width,
            start,
            pattern.as_str(),
            counts.known_acquisitions().cast_signed(),
            counts.held.to_bytes(),
            counts.waited.to_bytes(),
        ])?;
    }
    if !has_new_row {
        return Ok(has_too_many);
    }

    let sql = "DELETE FROM family WHERE width = ?1 AND start = ?2 AND pattern IN (
                   SELECT pattern FROM family WHERE width = ?1 AND start = ?2 ORDER BY acquisitions DESC LIMIT -1 OFFSET ?3)";
    let mut trim = transaction.prepare_cached(sql)?;
    Ok(trim.execute([width, start, MAX_FAMILIES as i64])? > 0 || has_too_many)
}

fn read_counts(
    connection: &Connection,
    (width, start): (i64, i64),
    pattern: &ZnodePath,
) -> rusqlite::Result<Option<FamilyCounts>> {
    let sql = "SELECT acquisitions, held, waited FROM family WHERE width = ? AND start = ? AND pattern = ?";
    let mut select = connection.prepare_cached(sql)?;

    let counts = select.query_row(params![width, start, pattern.as_str()], |row| {
        Ok(FamilyCounts {
            acquisitions: row.get::<_, i64>(0)?.cast_unsigned(),
            held: Histogram::from_row(row, 1)?,
            waited: Histogram::from_row(row, 2)?,
        })
    });
    counts.optional()
}

/// The statistics of the family of `path`. `is_visible` tells whether nothing is hidden at or below a znode.
pub(crate) fn read(
    connection: &Connection,
    path: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
    now: Timestamp,
    is_visible: impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<FamilyStatistics> {
    // Earlier times could overflow when they are rounded.
    let to = to.min(now).0.max(0);
    let from = from.0.max(now.0 - KEEP_MS).min(to);
    let narrowest = COLUMNS.iter().find(|(_, keep_ms)| from >= now.0 - keep_ms);
    let width = narrowest.map_or(HOUR_MS, |(width, _)| *width);

    let mut statistics = FamilyStatistics {
        pattern: family_pattern(path),
        from: Timestamp(from - from.rem_euclid(width)),
        to: Timestamp(to + (-to).rem_euclid(width)).min(now),
        ..FamilyStatistics::default()
    };

    let pattern = &statistics.pattern;
    let parent = pattern.parent().filter(|_| pattern.name().contains('*'));
    if !is_visible(parent.as_ref().unwrap_or(pattern)) {
        return Ok(statistics);
    }

    let mut total = FamilyCounts::default();
    let sql = "SELECT start, recorded_ms, is_partial FROM family_column WHERE width = ? AND start >= ? AND start < ?";
    let mut select = connection.prepare_cached(sql)?;
    let mut columns = select.query([width, statistics.from.0, to])?;
    while let Some(column) = columns.next()? {
        let recorded_ms = column.get::<_, i64>(1)?.cast_unsigned();
        statistics.recorded_ms = statistics.recorded_ms.saturating_add(recorded_ms);
        statistics.is_partial |= column.get::<_, bool>(2)?;

        if let Some(counts) = read_counts(connection, (width, column.get(0)?), pattern)? {
            total.merge(&counts);
        }
    }

    Ok(FamilyStatistics {
        acquisitions: total.acquisitions,
        held: total.held.percentiles(),
        waited: total.waited.percentiles(),
        held_histogram: total.held.bars(),
        waited_histogram: total.waited.bars(),
        ..statistics
    })
}

#[cfg(test)]
mod tests {
    use super::super::summary_database::SummaryDatabase;
    use super::*;

    const START: i64 = 500_000 * HOUR_MS;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn holds(durations: impl IntoIterator<Item = u64>) -> FamilyCounts {
        let mut counts = FamilyCounts::default();
        for millis in durations {
            counts.held.add(millis);
        }
        counts
    }

    /// Times count from `START`.
    fn save_second(database: &SummaryDatabase, at: i64, counts: &CountsByFamily) {
        let start = Timestamp(START + at);
        let parts = [Part {
            start,
            width: 1_000,
            recorded_ms: 1_000,
            counts,
        }];
        assert!(database.write(|transaction| save(transaction, &parts, start)));
    }

    /// Of the first minute.
    fn statistics(
        database: &SummaryDatabase,
        lock: &str,
        now: i64,
        hidden: &str,
    ) -> FamilyStatistics {
        let range = (Timestamp(START), Timestamp(START + MINUTE_MS));
        let is_visible = |path: &ZnodePath| !hidden.starts_with(path.as_str());
        let now = Timestamp(START + now);
        let read = |connection: &Connection| read(connection, &path(lock), range, now, is_visible);
        database.read(read).unwrap()
    }

    #[test]
    fn percentiles_are_within_four_percent() {
        for scale in [1, 7, 1_000, 90_000] {
            let all = holds((1..=200).map(|rank| rank * scale))
                .held
                .percentiles()
                .unwrap();
            for (found, rank) in [(all.p50_ms, 100), (all.p95_ms, 190), (all.p99_ms, 198)] {
                assert!(found.abs_diff(rank * scale) * 25 <= rank * scale, "{all:?}");
            }
            assert_eq!(all.max_ms, 200 * scale);
        }

        let mostly_zero = holds([0, 0, 5]).held.percentiles().unwrap();
        assert_eq!((mostly_zero.p50_ms, mostly_zero.p99_ms), (0, 5));
    }

    #[test]
    fn family_is_kept_for_14_days_unless_a_member_is_hidden() {
        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        for (at, millis) in [(0, 5), (1_000, 900), (2 * MINUTE_MS, 70_000)] {
            let counts = [(path("/locks/order-*"), holds([millis]))].into();
            save_second(&database, at, &counts);
        }
        let figures = |now, hidden| {
            save_second(&database, now, &CountsByFamily::new());
            let all = statistics(&database, "/locks/order-7", now, hidden);
            (
                all.recorded_ms,
                all.acquisitions,
                all.held.map(|held| held.max_ms),
            )
        };

        assert_eq!(figures(HOUR_MS, "/mail"), (2_000, 2, Some(900)));
        assert_eq!(figures(HOUR_MS, "/locks/order-8"), (0, 0, None));
        assert_eq!(figures(KEEP_MS, ""), (3_000, 3, Some(70_000)));
        assert_eq!(figures(KEEP_MS + 2 * HOUR_MS, ""), (0, 0, None));
    }

    #[test]
    fn crowded_column_keeps_the_busiest_families() {
        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        let save_jobs = |second: i64| {
            let job = |number| (path(&format!("/{second}/{number}/lock")), holds([1]));
            let mut counts: CountsByFamily = (0..300).map(job).collect();
            counts.insert(path("/busy"), holds([1, 2]));
            save_second(&database, second * 1_000, &counts);

            let busy = statistics(&database, "/busy", MINUTE_MS, "");
            (busy.acquisitions, busy.is_partial)
        };
        assert_eq!([0, 1].map(save_jobs), [(2, false), (4, true)]);

        let count = |connection: &Connection| {
            connection.query_row("SELECT count(*) FROM family", [], |row| {
                row.get::<_, u32>(0)
            })
        };
        assert_eq!(
            database.read(count).unwrap() as usize,
            COLUMNS.len() * MAX_FAMILIES
        );
    }
}
