//! Finds the changes of locks around a moment in the files of the recording.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use rusqlite::Connection;
use zooscope_host::storage::open_read_only;
use zooscope_model::Revision;
use zooscope_protocol::history::event::{ContenderStep, EventNote};
use zooscope_protocol::history::{Direction, LockChange, RecordingGap, TimeBounds};
use zooscope_protocol::{ClusterInfo, Refusal, Timestamp, ZnodePath};

use super::reader::{Scope, ZnodeRecord, change_times, read_common, read_znodes};
use super::row::Row;
use super::{Recorder, unless_damaged};

/// A query for the lock changes before or after a moment.
#[derive(Debug, Clone)]
pub struct ChangesQuery {
    /// The moment at which the search starts. A change at exactly this time counts as before it.
    pub at: Timestamp,
    pub direction: Direction,
    /// The lock whose changes are wanted, or `None` for all locks.
    pub lock: Option<ZnodePath>,
    pub limit: usize,
}

impl Recorder {
    /// Returns the changes nearest to the moment of the query, the oldest first. Znodes that
    /// `is_visible` rejects are skipped. The notes are not redacted.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn lock_changes(
        &self,
        query: ChangesQuery,
        is_visible: impl Fn(&ZnodePath) -> bool + Send + 'static,
    ) -> Result<Vec<LockChange>, Refusal> {
        let now = self.clock.now();
        self.wait_until_written(query.at.min(now)).await;

        let mut files = self.periods.lock().readable_files(now);
        match query.direction {
            Direction::Next => files.retain(|file| file.until > query.at),
            Direction::Previous => {
                files.retain(|file| file.since < query.at);
                files.reverse();
            }
        }

        let gaps = self.all_gaps();
        self.read(move |periods| {
            let mut changes = Vec::new();
            for file in &files {
                let read = read_changes(&file.path, &query, &is_visible);
                changes.extend(unless_damaged(periods, file, read)?.into_iter().flatten());
                if changes.len() >= query.limit {
                    break;
                }
            }

            changes.truncate(query.limit);
            for change in &mut changes {
                add_bounds(change, &gaps);
            }
            if query.direction == Direction::Previous {
                changes.reverse();
            }
            Ok(changes)
        })
        .await
    }
}

/// Gives a change that happened during a gap a time range instead of an exact time. If the change
/// is an acquisition, the duration of its wait is unknown too.
fn add_bounds(change: &mut LockChange, gaps: &[RecordingGap]) {
    change.between = TimeBounds::of_change(change.at, gaps);

    if change.between.is_some()
        && let Some(EventNote::Lock {
            client,
            kind,
            step: ContenderStep::Acquired { .. },
        }) = change.note.fact().cloned()
    {
        let step = ContenderStep::Acquired { waited_ms: None };
        change.note = EventNote::Lock { client, kind, step }.into();
    }
}

/// The changes in one file, the nearest first.
pub(super) fn read_changes(
    file: &Path,
    query: &ChangesQuery,
    is_visible: &impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<Vec<LockChange>> {
    /// How many rows are read for each wanted change. More than one is needed, because a row can
    /// also begin or end without a client arriving or leaving, for example when the znode's data
    /// changes.
    const ROWS_PER_CHANGE: usize = 4;

    let mut file = open_read_only(file)?;
    let file = file.transaction()?;

    // The read is repeated with more rows until it finds enough changes. With too few, the caller
    // would continue in the next file, and skip the rest of this one.
    let mut count = query.limit.max(1).saturating_mul(ROWS_PER_CHANGE);
    loop {
        let (changes, has_more) = read_nearest(&file, query, is_visible, count)?;
        if changes.len() >= query.limit || !has_more {
            return Ok(changes);
        }
        count = count.saturating_mul(ROWS_PER_CHANGE);
    }
}

/// Finds the nearest `count` times at which rows begin or end. Returns the changes at those times,
/// and whether the file may have more such times.
fn read_nearest(
    file: &Connection,
    query: &ChangesQuery,
    is_visible: &impl Fn(&ZnodePath) -> bool,
    count: usize,
) -> rusqlite::Result<(Vec<LockChange>, bool)> {
    let lock = query.lock.as_ref();
    let from = match query.direction {
        Direction::Next => query.at,
        Direction::Previous => Timestamp(query.at.0.saturating_add(1)),
    };

    let times = change_times(file, from, query.direction, lock, is_visible, count)?;
    let Some((first, last)) = times.iter().min().zip(times.iter().max()) else {
        return Ok((Vec::new(), false));
    };

    let scope = Scope {
        from: *first,
        to: *last,
        lock,
    };
    let has_changed = |row: &Row| {
        let times = [Some(row.since), row.acquired, row.until];
        let is_wanted = |own: &ZnodePath| lock.is_none_or(|lock| lock == own);

        row.lock.as_ref().is_some_and(is_wanted)
            && times
                .iter()
                .flatten()
                .any(|at| (first..=last).contains(&at))
            && is_visible(&row.path)
    };
    let contenders = read_znodes(file, &scope, has_changed)?;

    let mut steps = client_steps(&contenders);
    steps.retain(|(at, ..)| (first..=last).contains(&at));
    if query.direction == Direction::Previous {
        steps.reverse();
    }

    let is_lock =
        |row: &Row| row.recipe.is_some() && row.since <= *last && row.last_time() >= *first;
    let locks = read_znodes(file, &scope, is_lock)?;
    let locks: BTreeMap<_, _> = locks
        .into_iter()
        .map(|lock| (lock.path, lock.znode))
        .collect();
    let common = read_common(file, *last)?;

    // Each contender gets a revision of its own, because successive ones may have the same path.
    let describe = |(at, step, contender): (Timestamp, ContenderStep, &ZnodeRecord)| {
        let (path, directory) = locks.get_key_value(contender.znode.lock.as_ref()?)?;
        let mut moment = common.with_only(&contender.path, &contender.znode);
        moment
            .znodes
            .entry(path.clone())
            .or_insert_with(|| directory.clone());

        let revision = Revision::recorded(ClusterInfo::default(), at, moment);
        let (lock, note) = revision.lock_note(&contender.path, step)?;

        Some(LockChange {
            at,
            between: None,
            lock,
            note: note.into(),
        })
    };
    let changes = steps.into_iter().filter_map(describe).take(query.limit);
    Ok((changes.collect(), times.len() == count))
}

/// Returns what the clients did, in chronological order: each start of a wait, acquisition, release
/// and give-up.
///
/// A znode gets a new row when its data changes. So if one row of a znode ends exactly where its
/// next row begins, the client has neither left nor arrived.
fn client_steps(contenders: &[ZnodeRecord]) -> Vec<(Timestamp, ContenderStep, &ZnodeRecord)> {
    let key = |row: &ZnodeRecord, at| (row.path.clone(), row.znode.record.stat.creation(), at);
    let starts: HashSet<_> = contenders.iter().map(|row| key(row, row.since)).collect();
    let ends: HashSet<_> = contenders
        .iter()
        .filter(|row| row.until > Some(row.since))
        .filter_map(|row| Some(key(row, row.until?)))
        .collect();

    let mut steps = Vec::new();
    for row in contenders {
        let is_arrival = row.is_observed && !ends.contains(&key(row, row.since));
        if is_arrival && row.acquired != Some(row.since) {
            steps.push((row.since, ContenderStep::StartedWaiting, row));
        }

        // If the console did not observe the znode's creation, the start of its row is only the
        // time of discovery, and does not count as an acquisition.
        if let Some(at) = row
            .acquired
            .filter(|at| *at > row.since || (is_arrival && *at == row.since))
        {
            let waited_ms = Some(row.since.millis_until(at)).filter(|ms| is_arrival && *ms > 0);
            steps.push((at, ContenderStep::Acquired { waited_ms }, row));
        }

        let is_end = |at: &Timestamp| *at == row.since || !starts.contains(&key(row, *at));
        if let Some(at) = row.until.filter(is_end) {
            let step = match row.acquired {
                Some(_) => ContenderStep::StoppedHolding { end: row.end },
                None => ContenderStep::StoppedWaiting { end: row.end },
            };
            steps.push((at, step, row));
        }
    }

    // Within one millisecond, the order is: departures, acquisitions, new waiters.
    steps.sort_by_key(|(at, step, row)| {
        let rank = match step {
            ContenderStep::StoppedHolding { .. } | ContenderStep::StoppedWaiting { .. }
                if *at > row.since =>
            {
                0
            }
            ContenderStep::Acquired { .. } => 1,
            ContenderStep::StartedWaiting => 2,
            // This contender arrived and left within the same millisecond, so its end is sorted
            // last.
            ContenderStep::StoppedHolding { .. } | ContenderStep::StoppedWaiting { .. } => 3,
        };
        (*at, rank)
    });
    steps
}
