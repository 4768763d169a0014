//! Records how each queue looked, for Rewind. A *sample* is the whole row of a queue, and a *round*
//! writes those that have changed.
//!
//! If too many have changed, the round is *partial*: it writes only the queues with another
//! verdict. The figures of the others then come from the sums.

use std::collections::HashMap;

use rusqlite::Connection;
use zooscope_model::sums::{QueueSums, SumsRange};
use zooscope_model::{ClusterState, Revision, views};
use zooscope_protocol::access::redact::{Masks, Redact as _, Unrestricted};
use zooscope_protocol::history::Direction;
use zooscope_protocol::{Queue, Timestamp, ZnodePath};

use super::file::RecordingFile;
use crate::sums::{Scope, Sums};

/// The longest time between two rounds.
pub(super) const ROUND_MS: u64 = 10_000;
/// A round with this many samples may have left out queues whose state had changed.
const MAX_SAMPLES: usize = 50;
/// A partial round also renews this many of the oldest samples, so that rounds become whole again
/// once the queues are quiet.
const OLDEST_SAMPLES: usize = 5;

/// The newest sample of each queue in the file that is being written, with its time.
#[derive(Debug, Default)]
pub(super) struct QueueSampler(HashMap<ZnodePath, (Queue, Timestamp)>);

/// How much of a queue has changed since its last sample, the most important first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Novelty {
    /// The queue is new, or has other findings.
    Findings,
    State,
    Figures,
}

/// A round that did not write all changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct PartialRound {
    pub(super) at: Timestamp,
    lacks_states: bool,
}

impl QueueSampler {
    pub(super) fn write_round(
        &mut self,
        file: &RecordingFile,
        revision: &Revision,
        masks: &Masks,
        at: Timestamp,
    ) -> rusqlite::Result<()> {
        let mut gone = std::mem::take(&mut self.0);
        let mut changed = Vec::new();
        for mut queue in views::all_queues(revision).filter_map(|it| views::queue(revision, it)) {
            // The depths of the trend are in the sums.
            queue.trend.clear();
            queue.findings.redact(masks);

            let Some((earlier, since)) = gone.remove(&queue.path) else {
                changed.push((Novelty::Findings, at, queue));
                continue;
            };
            let novelty = Novelty::of(&earlier, &queue);
            self.0.insert(queue.path.clone(), (earlier, since));
            changed.extend(novelty.map(|novelty| (novelty, since, queue)));
        }
        for path in gone.keys() {
            file.add_sample(path, at, None)?;
        }

        if changed.len() >= MAX_SAMPLES {
            changed.sort_by_key(|(novelty, since, _)| (*novelty, *since));
            let count = |least| changed.partition_point(|(novelty, ..)| *novelty <= least);
            let kept = (count(Novelty::State) + OLDEST_SAMPLES).min(MAX_SAMPLES);
            let kept = kept.max(count(Novelty::Findings));

            // A row without a sample at the root marks the round as partial.
            if kept < changed.len() {
                file.add_sample(&ZnodePath::root(), at, None)?;
            }
            changed.truncate(kept);
        }

        for (.., queue) in changed {
            file.add_sample(&queue.path, at, Some(&queue))?;
            self.0.insert(queue.path.clone(), (queue, at));
        }
        Ok(())
    }
}

impl Novelty {
    fn of(earlier: &Queue, queue: &Queue) -> Option<Self> {
        let findings = |queue: &Queue| {
            Vec::from_iter(queue.findings.iter().map(|it| (it.code(), it.severity)))
        };
        let state = |queue: &Queue| (queue.state, queue.stalled_since, queue.kind);

        if earlier == queue {
            None
        } else if findings(earlier) != findings(queue) {
            Some(Self::Findings)
        } else if state(earlier) != state(queue) {
            Some(Self::State)
        } else {
            Some(Self::Figures)
        }
    }
}

/// Returns the partial rounds of a file up to a time, the oldest first.
///
/// Version 0.1.0 wrote no mark, but stopped after exactly [`MAX_SAMPLES`]. The first round of a
/// file is always whole.
pub(super) fn partial_rounds(
    file: &Connection,
    until: Timestamp,
) -> rusqlite::Result<Vec<PartialRound>> {
    let sql = "SELECT at, count(sample) >= ?2 FROM queue_sample JOIN value ON id = queue
               WHERE at <= ?1 AND at > (SELECT since FROM period) GROUP BY at
               HAVING count(sample) = ?2 OR max(sample IS NULL AND value = CAST('/' AS BLOB)) ORDER BY at";
    let mut select = file.prepare(sql)?;
    let rounds = select.query_map([until.0, MAX_SAMPLES as i64], |row| {
        Ok(PartialRound {
            at: Timestamp(row.get(0)?),
            lacks_states: row.get(1)?,
        })
    })?;
    rounds.collect()
}

/// Returns the times of the other rounds of a file up to a time, the oldest first. A round in which
/// no queue had changed has left no trace.
pub(super) fn whole_rounds(
    file: &Connection,
    partial: &[PartialRound],
    until: Timestamp,
) -> rusqlite::Result<Vec<Timestamp>> {
    let sql = "SELECT DISTINCT at FROM queue_sample WHERE at <= ? ORDER BY at";
    let mut select = file.prepare(sql)?;
    let rounds = select.query_map([until.0], |row| Ok(Timestamp(row.get(0)?)))?;
    let mut rounds = rounds.collect::<rusqlite::Result<Vec<_>>>()?;

    rounds.retain(|at| partial.binary_search_by_key(at, |round| round.at).is_err());
    Ok(rounds)
}

/// Returns the queues at a moment. Those whose samples may be outdated have `as_of`.
pub(super) fn read_samples(file: &Connection, at: Timestamp) -> rusqlite::Result<Vec<Queue>> {
    // SQLite takes `sample` from the row with the greatest `at`.
    let sql = "SELECT sample, max(at) FROM queue_sample JOIN value ON id = queue WHERE at <= ? GROUP BY value";
    let mut select = file.prepare(sql)?;
    let samples = select.query_map([at.0], |row| {
        let sample = row.get_ref(0)?.as_str_or_null()?;
        let queue = sample.and_then(|sample| serde_json::from_str::<Queue>(sample).ok());
        Ok((queue, Timestamp(row.get(1)?)))
    })?;
    let samples = samples.collect::<rusqlite::Result<Vec<_>>>()?;
    if samples.len() < MAX_SAMPLES {
        return Ok(Vec::from_iter(samples.into_iter().filter_map(|it| it.0)));
    }

    // A round after a partial one writes what is missing, or is partial too.
    let newest = samples.iter().map(|(_, at)| *at).max();
    let partial = partial_rounds(file, at)?.pop();
    let partial = partial.filter(|round| Some(round.at) == newest);

    let queues = samples.into_iter().filter_map(|(queue, since)| {
        let mut queue = queue?;
        if let Some(round) = partial.filter(|round| since < round.at) {
            queue.as_of = Some(since);
            if round.lacks_states && queue.findings.is_empty() {
                (queue.state, queue.stalled_since) = (None, None);
            }
        }
        Some(queue)
    });
    Ok(queues.collect())
}

/// Replaces the figures of outdated samples by those of the last column that has ended at `at`, if
/// those are newer. If the sums cannot be read, the samples stay as they are.
pub(super) fn refresh(queues: &mut [Queue], at: Timestamp, sums: &Sums) {
    /// The rates of a queue are those of its last minute.
    const RATE_WINDOW_MS: u64 = 60_000;

    if queues.iter().all(|queue| queue.as_of.is_none()) {
        return;
    }

    let read = |span_ms: u64| {
        let times = (Timestamp(at.0.saturating_sub_unsigned(span_ms)), at);
        let range = sums.read(
            times,
            Scope::Queues,
            &Unrestricted,
            &ClusterState::default(),
        );
        range.unwrap_or_default()
    };
    let mut range = read(RATE_WINDOW_MS);
    if range.grid.column_ms > RATE_WINDOW_MS {
        range = read(range.grid.column_ms);
    }

    for queue in queues.iter_mut().filter(|queue| queue.as_of.is_some()) {
        take_figures(queue, &range, at);
        queue.as_of.take_if(|it| it.millis_until(at) <= ROUND_MS);
    }
}

fn take_figures(queue: &mut Queue, range: &SumsRange, at: Timestamp) {
    let mut sums = QueueSums::default();
    let mut until = None;
    for cell in range.queue_cells(&queue.path) {
        let end = range.grid.start_of(cell.column + 1);
        if end <= at && cell.sums.recorded_ms > 0 {
            sums.add(&cell.sums);
            until = Some((end, cell.sums.max_consumers));
        }
    }
    let Some((until, consumers)) = until.filter(|(until, _)| Some(*until) > queue.as_of) else {
        return;
    };

    let age_ms = sums.last.age_ms.filter(|_| sums.last.depth > 0);
    let rates = sums.rates();
    let rate = |index: usize| rates.map(|rates| (rates[index] * 100.0).round() / 100.0);
    *queue = Queue {
        as_of: Some(until),
        depth: sums.last.depth,
        in_flight: sums.last.in_flight,
        oldest: age_ms.map(|age_ms| Timestamp(until.0.saturating_sub_unsigned(age_ms))),
        in_rate: rate(0),
        out_rate: rate(1),
        consumers,
        empty_in_minutes: None,
        ..std::mem::take(queue)
    };
}

/// Returns the time of the nearest sample in which a queue's depth differs from the previous
/// sample.
pub(super) fn nearest_depth_change(
    file: &Connection,
    queue: &ZnodePath,
    from: Timestamp,
    direction: Direction,
) -> rusqlite::Result<Option<Timestamp>> {
    let sql = "
        SELECT max(at) FILTER (WHERE at < ?2), min(at) FILTER (WHERE at > ?2) FROM (
            SELECT at, sample ->> 'depth' != lag(sample ->> 'depth') OVER (ORDER BY rowid) AS has_changed
            FROM queue_sample WHERE queue IN (SELECT id FROM value WHERE value = ?1)
        ) WHERE has_changed";

    let column = usize::from(direction == Direction::Next);
    let at: Option<i64> = file.query_row(sql, (queue.as_str().as_bytes(), from.0), |row| {
        row.get(column)
    })?;
    Ok(at.map(Timestamp))
}
