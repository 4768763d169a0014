//! The turns at a lock or family in each column, in total and for each client.

use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::cause::ClientLabel;

use crate::explanation::account::{Growth, client_label, percent};
use crate::explanation::series::{Periods, Recording, Sample, Scale, Series};
use crate::sums::{Cell, ClientName, Place, SumsRange, TurnSums};

/// The minimum number of turns for any explanation, and for the period before a change.
pub(super) const MIN_TURNS: u64 = 30;

/// The minimum number of holds that show what is typical of a client.
pub(super) const MIN_HOLDS: u64 = 4;

pub(super) struct Turns<'a> {
    pub(super) range: &'a SumsRange,
    /// The path of the lock, or the directory of the family.
    top: ZnodePath,
    pub(super) cells: Vec<&'a Cell>,
    /// The locks of a family with their cells. `None` for a single lock.
    pub(super) keys: Option<Vec<(&'a ZnodePath, &'a [Cell])>>,
    pub(super) has_unseen_waiters: bool,
    /// A column counts as unrecorded if its sums are incomplete.
    pub(super) recording: Recording,
    pub(super) totals: Vec<TurnSums>,
    pub(super) busy_ms: Vec<u64>,
    /// The columns in which each client was active, in their order.
    pub(super) clients: BTreeMap<&'a ClientName, Vec<(usize, &'a TurnSums)>>,
}

/// One client before a change and during it.
#[derive(Debug, Clone)]
pub(super) struct Client<'a> {
    /// `None` for the sum of the clients that have no name.
    pub(super) name: Option<&'a ClientName>,
    pub(super) sums: [TurnSums; 2],
    /// The columns from when the client came until it left. They are all columns of both periods
    /// unless its silence shows otherwise.
    pub(super) presence: Range<usize>,
    /// The holds with which its later ones are compared.
    pub(super) reference: TurnSums,
    /// Whether the client may be called slower than its `reference`.
    pub(super) is_comparable: bool,
}

impl<'a> Turns<'a> {
    /// Returns `None` if the range has no sums for this lock or family.
    pub(super) fn of(range: &'a SumsRange, path: &ZnodePath) -> Option<Self> {
        let own = range.places.get(&Place::Lock(path.clone()));
        let is_member =
            |place: &Place| place.belongs_to(path) && !range.is_possible_election(place);
        let members = range
            .places
            .iter()
            .filter(|(it, _)| own.is_none() && is_member(it));
        let members = Vec::from_iter(members);

        let cells = own
            .into_iter()
            .chain(members.iter().map(|(_, cells)| *cells));
        let mut cells = Vec::from_iter(cells.flatten());
        cells.sort_by_key(|cell| cell.column);
        if cells.is_empty() {
            return None;
        }

        let crowded = range.crowded_columns(path, &cells);
        let recorded_ms = range.columns.iter().enumerate().map(|(column, it)| {
            u64::from(it.has_all_sums && !crowded.contains(&column)) * it.recorded_ms
        });
        let keys = members
            .into_iter()
            .filter(|(it, _)| matches!(it, Place::Lock(_)));

        let mut turns = Self {
            range,
            top: if own.is_some() {
                path.clone()
            } else {
                path.parent().unwrap_or_default()
            },
            keys: own.is_none().then(|| {
                keys.map(|(key, cells)| (key.path(), cells.as_slice()))
                    .collect()
            }),
            has_unseen_waiters: cells.iter().all(|cell| cell.sums.has_unseen_waiters),
            recording: Recording(recorded_ms.collect()),
            totals: vec![TurnSums::default(); range.columns.len()],
            busy_ms: vec![0; range.columns.len()],
            clients: BTreeMap::new(),
            cells,
        };
        for cell in turns
            .cells
            .iter()
            .filter(|it| turns.recording.0[it.column] > 0)
        {
            turns.totals[cell.column].add(&cell.sums.total);
            turns.busy_ms[cell.column] += cell.sums.busy_ms;
            for (name, sums) in &cell.sums.clients {
                turns
                    .clients
                    .entry(name)
                    .or_default()
                    .push((cell.column, sums));
            }
        }
        Some(turns)
    }

    pub(super) fn total(&self, columns: &Range<usize>) -> TurnSums {
        sum(&self.totals[columns.clone()])
    }

    /// Returns the average number of waiting clients.
    pub(super) fn waiting(&self, columns: &Range<usize>) -> f64 {
        self.total(columns).waited_ms as f64 / self.recording.millis(columns).max(1) as f64
    }

    /// Returns the share of the time for which the lock was held. It is 0 for a family.
    pub(super) fn busy(&self, columns: &Range<usize>) -> f64 {
        let busy_ms: u64 = self.busy_ms[columns.clone()].iter().sum();
        let share = busy_ms as f64 / self.recording.millis(columns).max(1) as f64;
        if self.keys.is_none() {
            share.min(1.0)
        } else {
            0.0
        }
    }

    /// Returns the sums of one client in each column.
    pub(super) fn columns_of(&self, name: &ClientName) -> Vec<TurnSums> {
        let mut columns = vec![TurnSums::default(); self.totals.len()];
        for (column, sums) in self.clients.get(name).into_iter().flatten() {
            columns[*column].add(sums);
        }
        columns
    }

    pub(super) fn request_series(&self, columns: &[TurnSums]) -> Series {
        let samples = columns.iter().zip(&self.recording.0);
        let samples =
            samples.map(|(sums, ms)| Sample::count(sums.requests(), *ms as f64 / 1_000.0));
        Series::new(Scale::Count, samples)
    }

    pub(super) fn label(&self, name: &ClientName) -> ClientLabel {
        client_label(self.range, &self.top, name)
    }

    /// Returns the first of these clients and the others, unless they hardly cause any waiting.
    pub(super) fn culprits(
        &self,
        clients: &[&Client<'_>],
        periods: &Periods,
    ) -> Option<(ClientLabel, Vec<ClientLabel>)> {
        const MIN_PERCENT: u32 = 10;

        let is_harmful =
            self.has_unseen_waiters || self.caused_percent(clients, periods) >= MIN_PERCENT;
        let mut labels = clients.iter().filter_map(|it| Some(self.label(it.name?)));
        Some((labels.next().filter(|_| is_harmful)?, labels.collect()))
    }

    /// Returns the share of the waiting that these clients have caused during the change.
    pub(super) fn caused_percent(&self, clients: &[&Client<'_>], periods: &Periods) -> u32 {
        let caused_ms = clients.iter().map(|it| it.sums[1].caused_ms).sum();
        percent(caused_ms, self.total(&periods.after).waited_ms)
    }

    /// Returns the clients of both periods.
    ///
    /// A client that has just come has no earlier holds. It is compared with the earlier client
    /// that it resembles most, so that a new name alone is no change. It may be called slow only if
    /// it holds far longer than all of them.
    pub(super) fn compare(&self, periods: &Periods) -> Vec<Client<'a>> {
        const MIN_NEWCOMER_FACTOR: u64 = 2;

        let whole = periods.before.start..periods.after.end;
        let mut clients = Vec::from_iter(
            self.clients
                .keys()
                .filter_map(|it| self.client(it, periods)),
        );

        let mut unnamed = periods.map(|columns| self.total(columns));
        for client in &clients {
            unnamed = [0, 1].map(|period| unnamed[period].without(&client.sums[period]));
        }
        clients.push(Client {
            name: None,
            sums: unnamed,
            presence: whole,
            reference: unnamed[0],
            is_comparable: false,
        });

        // The start of a change is an estimate, so a newcomer may have a few holds before it.
        let recently = periods.before.end - periods.before.len() / 4;
        let is_earlier =
            |it: &&Client<'_>| it.presence.start < recently && it.sums[0].holds >= MIN_HOLDS;
        let mut earlier = Vec::from_iter(clients.iter().filter(is_earlier).map(|it| it.sums[0]));
        if earlier.is_empty() {
            earlier.push(self.total(&periods.before));
        }
        let earlier = Vec::from_iter(
            earlier
                .into_iter()
                .map(|sums| (hold_sample(&sums).mean(), sums)),
        );
        let longest_ms = earlier
            .iter()
            .map(|(_, it)| typical_ms(it))
            .max()
            .unwrap_or(0);

        for client in &mut clients {
            let own = client.sums[1];
            if client.presence.start >= recently && own.holds > 0 {
                let log = hold_sample(&own).mean();
                let nearest = earlier
                    .iter()
                    .min_by(|a, b| (a.0 - log).abs().total_cmp(&(b.0 - log).abs()));
                client.reference = nearest.map_or(own, |(_, sums)| *sums);
                client.is_comparable = typical_ms(&own) >= MIN_NEWCOMER_FACTOR * longest_ms;
            } else if client.reference.holds == 0 {
                client.reference = own;
            }
        }
        clients
    }

    fn client(&self, name: &'a ClientName, periods: &Periods) -> Option<Client<'a>> {
        let own = |columns: &Range<usize>| {
            let all = &self.clients[name];
            let [start, end] =
                [columns.start, columns.end].map(|at| all.partition_point(|it| it.0 < at));
            &all[start..end]
        };

        let whole = periods.before.start..periods.after.end;
        let active = own(&whole).first()?.0..own(&whole).last()?.0 + 1;
        let sums = periods.map(|columns| sum(own(columns).iter().map(|(_, sums)| *sums)));
        let requests = (sums[0].requests() + sums[1].requests()) as f64;

        let is_absent = |silence| self.recording.is_absence(&silence, &active, requests);
        let start = if is_absent(whole.start..active.start) {
            active.start
        } else {
            whole.start
        };
        let end = if is_absent(active.end..whole.end) {
            active.end
        } else {
            whole.end
        };
        Some(Client {
            name: Some(name),
            sums,
            presence: start..end,
            reference: sums[0],
            is_comparable: true,
        })
    }
}

impl Client<'_> {
    /// Returns the mean of the reference holds, in seconds.
    pub(super) fn usual_hold(&self) -> f64 {
        mean_hold(&self.reference)
    }
}

pub(super) fn sum<'a>(parts: impl IntoIterator<Item = &'a TurnSums>) -> TurnSums {
    let mut total = TurnSums::default();
    parts.into_iter().for_each(|sums| total.add(sums));
    total
}

/// Returns the mean hold in seconds, or 0 without holds.
pub(super) fn mean_hold(sums: &TurnSums) -> f64 {
    sums.held_ms as f64 / 1_000.0 / sums.holds.max(1) as f64
}

pub(super) fn typical_ms(sums: &TurnSums) -> u64 {
    sums.typical_hold_ms().unwrap_or(0)
}

pub(super) fn hold_sample(sums: &TurnSums) -> Sample {
    let (sum, squares) = sums.logarithms();
    Sample {
        weight: sums.holds as f64,
        sum,
        squares,
    }
}

/// Returns the growth of the typical hold. A few holds may be alike by chance, so each side gets at
/// least `min_variance`.
pub(super) fn hold_growth(before: &TurnSums, after: &TurnSums, min_variance: f64) -> Growth {
    let [before, after] = [before, after].map(hold_sample);
    let variance = |it: Sample| it.variance().max(min_variance) / it.weight;
    Growth {
        log: after.mean() - before.mean(),
        variance: variance(before) + variance(after),
    }
}
