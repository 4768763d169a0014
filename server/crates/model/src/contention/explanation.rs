//! Explains why clients wait at a lock or at a family of locks.
//!
//! The waiting time results from the hold times and the request rate, but is far noisier than
//! either. So the explanation looks for a change in the holds or the requests, and then only checks
//! that the waiting time rose at the same time.
//!
//! The data is divided into *columns*, which are time slots of equal width. A *turn* or *request*
//! is one attempt at a lock, and a *key* is one lock of a family.

use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::wait_cause::{ClientLabel, InnerLock, SlowerLocks, WaitCause};
use zooscope_protocol::history::contention::{WaitChange, WaitExplanation};

use super::change::{Minimum, Sample, Series, highest_period, significance};
use crate::saturating_u32;
use crate::sums::{Cell, ClientName, LockSums, SumsRange, TurnSums};

/// The minimum number of turns for any explanation, and for the period before a change.
const MIN_TURNS: u64 = 30;
/// The minimum number of holds in the period after a change, and for a statement about one client.
const MIN_HOLDS: f64 = 8.0;
/// The minimum length of a change, and of the time before it.
const MIN_PERIOD_MS: u64 = 45_000;

/// The minimum factor of a change. Thousands of periods are tried for each lock, so a change must
/// be both large and far beyond chance.
const MIN_FACTOR: f64 = 1.5;
/// The minimum factor by which the holds of one client must grow for that client to be named as the
/// cause.
const MIN_CLIENT_FACTOR: f64 = 2.0;
/// The number of standard errors by which the holds must have grown. The next constant is the same
/// bound for the request rate.
const MIN_HOLD_SIGNIFICANCE: f64 = 6.0;
const MIN_REQUEST_SIGNIFICANCE: f64 = 5.0;
/// The minimum growth of the hold time. A smaller difference can come from network round trips
/// alone.
const MIN_DIFFERENCE_MS: u64 = 20;

/// A lock or a family, with its sums in each column.
pub(super) struct Subject<'a> {
    pub(super) path: ZnodePath,
    pub(super) cells: Vec<&'a Cell>,
    /// The locks of a family, each with its total waiting time in milliseconds. `None` for a single
    /// lock.
    pub(super) keys: Option<Vec<(&'a ZnodePath, u64)>>,
    /// The columns that `keys` and `sums` cover. A change is reported only if it overlaps these
    /// columns.
    pub(super) columns: Range<usize>,
    pub(super) sums: LockSums<ClientName>,
}

/// The turns at a lock or family in each column, from its first request to its last.
struct History<'a> {
    range: &'a SumsRange,
    subject: &'a Subject<'a>,
    /// The index, within the range, of the first column of this history.
    offset: usize,
    /// The recorded time in each column, or 0 if the sums of that column are unknown or incomplete.
    recorded_ms: Vec<u64>,
    total: Vec<TurnSums>,
    clients: BTreeMap<&'a ClientName, Vec<TurnSums>>,
}

/// The sums before a period and the sums during it.
#[derive(Clone, Copy)]
struct Comparison {
    before: TurnSums,
    after: TurnSums,
}

/// A period in which the holds were longer or the requests more frequent than before.
struct Change {
    columns: Range<usize>,
    cause: WaitCause,
    /// The factor by which this change alone increases the load on the lock.
    load_factor: f64,
}

/// Explains why the clients of `subject` wait. `all` lists every lock and family, including
/// `subject`. Returns `None` if there are too few turns or if no client waits.
pub(super) fn explain(
    range: &SumsRange,
    subject: &Subject<'_>,
    all: &[Subject<'_>],
) -> Option<WaitExplanation> {
    let total = &subject.sums.total;
    if total.requests() < MIN_TURNS || total.waited_ms == 0 && !subject.sums.has_unseen_waiters {
        return None;
    }

    let history = History::of(range, subject, 0)?;
    let change = latest_change(range, subject, all)
        .filter(|(history, change)| history.offset + change.columns.end > subject.columns.start);

    let mut causes = Vec::from_iter(change.as_ref().map(|(_, change)| change.cause.clone()));
    causes.extend(hot_key(subject));
    causes.extend(nested_lock(&subject.sums));
    if causes.is_empty() {
        causes.extend(history.main_holder());
    }

    let change = change.map(|(history, change)| history.describe(&change.columns));
    WaitExplanation::new(causes, change)
}

/// Finds the most recent rise in hold times or requests.
///
/// A recurring change does not stand out against a long past. So the search tries the whole range,
/// then its last half, quarter and eighth, until it finds a change. It then starts again after the
/// end of that change, to look for a later one.
fn latest_change<'a>(
    range: &'a SumsRange,
    subject: &'a Subject<'a>,
    all: &[Subject<'_>],
) -> Option<(History<'a>, Change)> {
    let search = |first_column: usize| {
        let history = History::of(range, subject, first_column)?;
        let changes = [history.longer_holds(), history.more_requests()];
        let change = (changes.into_iter().flatten())
            .filter(|change| history.has_more_waiting(&change.columns))
            .max_by(|a, b| a.load_factor.total_cmp(&b.load_factor))?;
        let change = history.with_other_locks(change, all);
        Some((history, change))
    };

    let (mut start, end) = (0, subject.columns.end);
    let mut latest = None;
    loop {
        let starts = [1, 2, 4, 8].map(|parts| end - (end - start) / parts);
        let Some((history, change)) = starts.into_iter().find_map(search) else {
            return latest;
        };
        start = history.offset + change.columns.end;
        latest = Some((history, change));
    }
}

/// Finds a lock that accounts for at least half of the waiting in its family.
fn hot_key(subject: &Subject<'_>) -> Option<WaitCause> {
    /// The minimum size of the family. In a family of two, one lock always has at least half of the
    /// waiting.
    const MIN_KEYS: usize = 4;
    /// The minimum number of waits. In a family with hardly any waiting, a single collision would
    /// look like a hot key.
    const MIN_WAITS: u64 = 10;

    let keys = subject
        .keys
        .as_ref()
        .filter(|keys| keys.len() >= MIN_KEYS)?;
    let (key, waited_ms) = keys.iter().max_by_key(|(_, waited_ms)| *waited_ms)?;
    let percent = percent(*waited_ms, subject.sums.total.waited_ms);

    (percent >= 50 && subject.sums.waits.count_above_zero() >= MIN_WAITS).then(|| {
        let key = (*key).into();
        WaitCause::HotKey { key, percent }
    })
}

/// Finds another lock for which the holders regularly wait during their holds.
///
/// A turn of the same session at another lock may also come from an unrelated thread. But an
/// unrelated thread that shows up in most holds would often show up several times in one hold. So a
/// nested lock must occur in most holds, and mostly just once.
fn nested_lock(sums: &LockSums<ClientName>) -> Option<WaitCause> {
    let total = &sums.total;
    let regular = sums.nested.iter().filter(|(_, nested)| {
        percent(nested.holds, total.holds) >= 60 && percent(nested.holds, nested.turns) >= 80
    });

    let (lock, nested) = regular.max_by_key(|(_, nested)| nested.waited_ms)?;
    let percent = percent(nested.waited_ms, total.held_ms);
    (percent >= 25 && total.holds >= MIN_TURNS).then(|| {
        let lock = InnerLock(Some(lock.clone()));
        WaitCause::NestedLock { lock, percent }
    })
}

fn percent(part: u64, whole: u64) -> u32 {
    (100.0 * part as f64 / whole.max(1) as f64)
        .round()
        .min(100.0) as u32
}

impl<'a> History<'a> {
    /// Collects the history from the first request on. Earlier columns are left out, so that the
    /// first use of a lock does not look like a rise in requests.
    fn of(range: &'a SumsRange, subject: &'a Subject<'a>, first_column: usize) -> Option<Self> {
        let is_complete = |column: usize| {
            (first_column..subject.columns.end).contains(&column)
                && range.columns.get(column).is_some_and(|it| it.has_all_sums)
        };
        let cells = subject.cells.iter().filter(|cell| is_complete(cell.column));
        let cells = Vec::from_iter(cells);

        let used = cells.iter().filter(|cell| cell.sums.total.requests() > 0);
        let offset = used.clone().map(|cell| cell.column).min()?;
        let end = used.map(|cell| cell.column).max()? + 1;

        let crowded = range.crowded_columns(&subject.path, &subject.cells);
        let recorded_ms =
            (offset..end).map(
                |column| match is_complete(column) && !crowded.contains(&column) {
                    true => range.columns[column].recorded_ms,
                    false => 0,
                },
            );

        let empty = vec![TurnSums::default(); end - offset];
        let mut total = empty.clone();
        let mut clients = BTreeMap::new();
        for cell in cells.iter().filter(|it| (offset..end).contains(&it.column)) {
            total[cell.column - offset].add(&cell.sums.total);
            for (client, sums) in &cell.sums.clients {
                let own = clients.entry(client).or_insert_with(|| empty.clone());
                own[cell.column - offset].add(sums);
            }
        }

        Some(Self {
            range,
            subject,
            offset,
            recorded_ms: recorded_ms.collect(),
            total,
            clients,
        })
    }

    fn minimum(&self, weight: f64) -> Minimum {
        let columns = MIN_PERIOD_MS.div_ceil(self.range.grid.column_ms.max(1));
        Minimum {
            columns: columns as usize,
            weight,
        }
    }

    /// Finds a period of longer holds. One slow client among many hardly changes the typical hold
    /// of the lock, so the holds of each main holder are also searched separately.
    fn longer_holds(&self) -> Option<Change> {
        const MAX_SEARCHED_CLIENTS: usize = 5;

        let mut clients = Vec::from_iter(self.clients.iter());
        clients.sort_by_cached_key(|(name, _)| {
            let sums = self.subject.sums.clients.get(**name);
            std::cmp::Reverse(sums.map(|sums| (sums.caused_ms, sums.held_ms)))
        });
        let clients = clients.into_iter().take(MAX_SEARCHED_CLIENTS);

        let mut found = Vec::new();
        for columns in clients.map(|(_, columns)| columns).chain([&self.total]) {
            // A new client has no earlier holds, so the earlier holds of all clients stand in for
            // them.
            let unused = columns.iter().take_while(|sums| sums.holds == 0).count();
            let samples = hold_samples(&[&self.total[..unused], &columns[unused..]].concat());
            let Some(period) = highest_period(&samples, self.minimum(MIN_HOLDS)) else {
                continue;
            };

            let significance = significance(&samples, &period, Series::Holds);
            if significance >= MIN_HOLD_SIGNIFICANCE {
                found.extend(
                    self.judge_holds(period)
                        .map(|change| (significance, change)),
                );
            }
        }

        let best = found.into_iter().max_by(|a, b| a.0.total_cmp(&b.0));
        best.map(|(_, change)| change)
    }

    /// Names the cause of the longer holds in a period: one slow client if there is one, or else
    /// the holds in general. Returns `None` if the growth is too small, or too few earlier holds
    /// are known.
    fn judge_holds(&self, columns: Range<usize>) -> Option<Change> {
        let all = Comparison::of(&self.total, &columns);
        if all.before.holds < MIN_TURNS {
            return None;
        }

        let longer_holds = || {
            let (before_ms, after_ms) = all.longer_by(MIN_FACTOR)?;
            Some(WaitCause::LongerHolds {
                before_ms,
                after_ms,
            })
        };
        let mean = |sums: TurnSums| sums.held_ms.max(1) as f64 / sums.holds.max(1) as f64;
        Some(Change {
            cause: self.slow_client(&columns).or_else(longer_holds)?,
            load_factor: mean(all.after) / mean(all.before),
            columns,
        })
    }

    /// Finds the client whose holds have grown most, provided that the holds of the other clients
    /// have hardly grown. A new client is compared with the other clients.
    fn slow_client(&self, columns: &Range<usize>) -> Option<WaitCause> {
        const MIN_MISSING_HOLDS: u64 = 15;

        let all = Comparison::of(&self.total, columns);

        let slower = self.clients.iter().filter_map(|(name, own)| {
            let own = Comparison::of(own, columns);
            let others = Comparison {
                before: all.before.without(&own.before),
                after: all.after.without(&own.after),
            };
            // A client without earlier holds is not always new: it may take the lock rarely, and
            // have been slow all along. So it counts as new only if, at its present share of the
            // holds, it would have had many earlier ones.
            let expected = own.after.holds * all.before.holds / all.after.holds.max(1);
            let is_new = own.before.holds <= 1 && expected >= MIN_MISSING_HOLDS;
            let own = Comparison {
                before: if is_new { all.before } else { own.before },
                ..own
            };

            let (before_ms, after_ms) = own.longer_by(MIN_CLIENT_FACTOR)?;
            // On a logarithmic scale, the holds of the others must have grown less than half as
            // much. That is what the square root expresses.
            let is_alone = others.hold_factor()? < own.hold_factor()?.sqrt().min(MIN_FACTOR);
            let cause = WaitCause::SlowClient {
                client: self.label(name),
                before_ms,
                after_ms,
                percent: percent(own.after.caused_ms, all.after.waited_ms),
            };
            is_alone.then(|| {
                (
                    (after_ms - before_ms).saturating_mul(own.after.holds),
                    cause,
                )
            })
        });
        let (_, cause) = slower.max_by_key(|(excess_ms, _)| *excess_ms)?;
        Some(cause)
    }

    /// Finds a period in which the rate of requests was clearly higher than before.
    fn more_requests(&self) -> Option<Change> {
        let samples = self.total.iter().zip(&self.recorded_ms);
        let samples = Vec::from_iter(samples.map(|(sums, recorded_ms)| Sample {
            weight: *recorded_ms as f64 / 1_000.0,
            sum: if *recorded_ms > 0 {
                sums.requests() as f64
            } else {
                0.0
            },
            squares: 0.0,
        }));

        let columns = highest_period(&samples, self.minimum(MIN_PERIOD_MS as f64 / 1_000.0))?;
        let before = Sample::total(&samples[..columns.start]);
        let after = Sample::total(&samples[columns.clone()]);
        let load_factor = after.mean() / before.mean();

        let is_change = before.sum >= MIN_TURNS as f64
            && load_factor >= MIN_FACTOR
            && significance(&samples, &columns, Series::Requests) >= MIN_REQUEST_SIGNIFICANCE;
        is_change.then(|| Change {
            cause: WaitCause::MoreRequests {
                before_per_hour: (before.mean() * 3_600.0).round() as u64,
                after_per_hour: (after.mean() * 3_600.0).round() as u64,
            },
            columns,
            load_factor,
        })
    }

    /// Whether clients waited over 20 % more per unit of time in a period than before it. This is
    /// assumed for a lock whose waiters cannot be seen.
    fn has_more_waiting(&self, columns: &Range<usize>) -> bool {
        let average = |columns: Range<usize>| {
            let recorded_ms: u64 = self.recorded_ms[columns.clone()].iter().sum();
            sum(&self.total[columns]).waited_ms as f64 / recorded_ms.max(1) as f64
        };
        self.subject.sums.has_unseen_waiters
            || average(columns.clone()) > 1.2 * average(0..columns.start)
    }

    /// If most busy locks have slowed down in the same period, reports that general slowdown as the
    /// cause instead of this lock's longer holds.
    fn with_other_locks(&self, change: Change, all: &[Subject<'_>]) -> Change {
        const MIN_LOCKS: usize = 3;
        /// This factor is lower than `MIN_FACTOR`, because a delay that all locks share is only a
        /// small part of a long hold.
        const MIN_SHARED_FACTOR: f64 = 1.25;
        const MIN_SHARED_SIGNIFICANCE: f64 = 3.0;

        let own = Comparison::of(&self.total, &change.columns).longer_by(MIN_SHARED_FACTOR);
        let is_about_holds = !matches!(change.cause, WaitCause::MoreRequests { .. });
        let Some((before_ms, after_ms)) = own.filter(|_| is_about_holds) else {
            return change;
        };

        let (mut busy, mut slower) = (0, 0);
        let others = all.iter().filter(|it| it.sums.total.holds >= MIN_TURNS);
        for other in others.filter_map(|subject| History::of(self.range, subject, self.offset)) {
            let [start, end] = [change.columns.start, change.columns.end].map(|column| {
                (column + self.offset)
                    .saturating_sub(other.offset)
                    .min(other.total.len())
            });
            let holds = Comparison::of(&other.total, &(start..end));
            if holds.before.holds < MIN_TURNS || holds.hold_factor().is_none() {
                continue;
            }

            let samples = hold_samples(&other.total);
            let is_slower = holds.longer_by(MIN_SHARED_FACTOR).is_some()
                && significance(&samples, &(start..end), Series::Holds) >= MIN_SHARED_SIGNIFICANCE
                && other.slow_client(&(start..end)).is_none();
            busy += 1;
            slower += usize::from(is_slower);
        }

        if slower < MIN_LOCKS || 2 * slower <= busy {
            return change;
        }
        let counts = Some((saturating_u32(slower), saturating_u32(busy)));
        Change {
            cause: WaitCause::AllLocksSlower {
                before_ms,
                after_ms,
                locks: SlowerLocks { counts },
            },
            ..change
        }
    }

    /// Names the holder that causes most of the waiting, or reports that the waiting is spread
    /// evenly. Returns `None` if most holders have no name, or if nearly all are known only by one
    /// shared host.
    fn main_holder(&self) -> Option<WaitCause> {
        // Any client may have caused the waiting that an earlier version recorded.
        if self
            .range
            .holders_since(self.subject.columns.clone())
            .is_some()
        {
            return None;
        }

        let sums = &self.subject.sums;
        let holders = sums.clients.iter().filter(|(_, own)| own.caused_ms > 0);
        let mut holders = Vec::from_iter(holders.map(|(name, own)| (own.caused_ms, name)));
        holders.sort_unstable_by(|a, b| b.cmp(a));

        let named_ms: u64 = holders.iter().map(|(caused_ms, _)| caused_ms).sum();
        let is_host = |name| !self.range.name_sources.contains_key(name);
        // Clients without a name are counted under their host. If one host has nearly all holds,
        // the clients on it cannot be told apart, and naming the host would explain nothing. The
        // bound is 90 % and not 100 %, because a client whose name changes with each turn is
        // counted under its host only after the first few turns.
        let mut clients = sums.clients.iter();
        let is_one_host =
            clients.any(|(name, own)| is_host(name) && percent(own.holds, sums.total.holds) >= 90);
        if is_one_host || percent(named_ms, sums.total.waited_ms) < 50 {
            return None;
        }

        let (first_ms, first) = *holders.first()?;
        let second_ms = holders.get(1).map_or(0, |(caused_ms, _)| *caused_ms);
        let percent = percent(first_ms, sums.total.waited_ms);

        // A few unlucky holds can cause much waiting. So a client with less than 40 % of the
        // waiting must also have held the lock at least twice as long as the average holder.
        let held_ms = sums.clients.get(first).map_or(0, |own| own.held_ms);
        let holds_most = held_ms * holders.len() as u64 >= sums.total.held_ms * 2;
        let stands_out = first_ms >= 2 * second_ms && (percent >= 40 || holds_most);

        Some(match stands_out {
            true => WaitCause::MainHolder {
                client: self.label(first),
                percent,
            },
            false => WaitCause::Even {
                clients: saturating_u32(holders.len()),
            },
        })
    }

    /// Returns the name of a client together with the paths from which it may come, so that it can
    /// be redacted for a reader who may not see them.
    fn label(&self, name: &ClientName) -> ClientLabel {
        let sources = self.range.name_sources.get(name).into_iter().flatten();
        let path = &self.subject.path;
        let own = match self.subject.keys {
            Some(_) => path.parent().unwrap_or_default(),
            None => path.clone(),
        };
        ClientLabel::new(name, sources.cloned().chain([own]).collect())
    }

    fn describe(&self, columns: &Range<usize>) -> WaitChange {
        let range = self.range;
        let (start, end) = (columns.start + self.offset, columns.end + self.offset);

        // A short time without requests at the end of the range does not mean that the change has
        // ended.
        let later = range.columns[end..self.subject.columns.end].iter();
        let later_ms: u64 = later.map(|column| column.recorded_ms).sum();
        let has_ended = columns.end < self.total.len() || later_ms > 2 * MIN_PERIOD_MS;

        let figures = |columns: Range<usize>| {
            let sums = SumsRange::sum(&self.subject.cells, &columns);
            range.figures(&sums, columns, self.subject.keys.is_none())
        };
        WaitChange {
            since: range.grid.start_of(start),
            until: has_ended.then(|| range.grid.start_of(end)),
            before: figures(self.offset..start),
            after: figures(start..end),
            clients: Vec::new(),
        }
    }
}

impl Comparison {
    fn of(columns: &[TurnSums], period: &Range<usize>) -> Self {
        Self {
            before: sum(&columns[..period.start]),
            after: sum(&columns[period.clone()]),
        }
    }

    /// Returns the typical hold time before the period and during it. `None` if either has too few
    /// holds.
    fn typical_ms(&self) -> Option<(u64, u64)> {
        let typical = |sums: &TurnSums| {
            let is_enough = sums.holds as f64 >= MIN_HOLDS / 2.0;
            sums.typical_hold_ms().filter(|_| is_enough)
        };
        Some((typical(&self.before)?.max(1), typical(&self.after)?))
    }

    fn hold_factor(&self) -> Option<f64> {
        let (before_ms, after_ms) = self.typical_ms()?;
        Some(after_ms as f64 / before_ms as f64)
    }

    /// Returns the typical hold time before the period and during it, if it has grown by at least
    /// `factor`.
    fn longer_by(&self, factor: f64) -> Option<(u64, u64)> {
        let (before_ms, after_ms) = self.typical_ms()?;
        let is_longer = self.hold_factor()? >= factor
            && after_ms >= before_ms.saturating_add(MIN_DIFFERENCE_MS);
        is_longer.then_some((before_ms, after_ms))
    }
}

fn sum(columns: &[TurnSums]) -> TurnSums {
    let mut total = TurnSums::default();
    columns.iter().for_each(|sums| total.add(sums));
    total
}

fn hold_samples(columns: &[TurnSums]) -> Vec<Sample> {
    let sample = |sums: &TurnSums| {
        let (sum, squares) = sums.logarithms();
        Sample {
            weight: sums.holds as f64,
            sum,
            squares,
        }
    };
    columns.iter().map(sample).collect()
}
