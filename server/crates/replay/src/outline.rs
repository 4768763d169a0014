//! Finds the few files that are needed to replay one moment, using their names and the first record
//! of each log.

use std::ops::ControlFlow;
use std::sync::OnceLock;

use zooscope_protocol::cluster::files::{Certainty, LogMoment};
use zooscope_protocol::{Timestamp, Zxid};

use crate::stream::{counter, epoch};
use crate::{
    DataDirectory, DirectoryListing, Entry, LoadError, LoadOptions, LogFile, Position, Snapshot,
    TransactionStream,
};

/// How far past a moment the logs are searched for a clock that was set back. If the moment is
/// given as a time, all logs are searched instead.
const CLOCK_LOOKAHEAD_MS: u64 = 10_000;

/// A moment in the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    End,
    Zxid(Zxid),
    Time(Timestamp),
}

/// A rough timeline of the logs, which is built without replaying them.
#[derive(Debug)]
pub struct Outline<'a> {
    listing: &'a DirectoryListing,
    /// The first transaction of each log, in the order of zxids.
    starts: Vec<LogMoment>,
    end: OnceLock<Option<LogMoment>>,
}

impl<'a> Outline<'a> {
    /// Reads the start of each log.
    pub fn of(listing: &'a DirectoryListing) -> Self {
        let start = |log| start_of(listing, log);
        let mut starts: Vec<_> = listing.logs().iter().filter_map(start).collect();
        starts.sort_by_key(|start| start.zxid);

        Self {
            listing,
            starts,
            end: OnceLock::new(),
        }
    }

    /// The first transaction.
    pub fn start(&self) -> Option<LogMoment> {
        self.starts.first().copied()
    }

    /// Returns the zxid of the last transaction, with the latest time that was logged. The first
    /// call reads the newest log, or all logs if the clock went back between two of them.
    pub fn end(&self) -> Option<LogMoment> {
        *self.end.get_or_init(|| self.read_end())
    }

    fn read_end(&self) -> Option<LogMoment> {
        let start = if self.is_clock_steady() {
            self.starts.last()
        } else {
            self.starts.first()
        };
        moments(self.listing, start?.zxid).reduce(|earlier, later| LogMoment {
            time: earlier.time.max(later.time),
            ..later
        })
    }

    /// Returns load options that cover a moment, and `margin` transactions on both sides of it.
    pub fn select(&self, moment: Moment, margin: u32, options: LoadOptions) -> LoadOptions {
        LoadOptions {
            kept_from: options.kept_from,
            ..self.select_only(moment, margin, options)
        }
    }

    /// Like [`Self::select`], but the steps between the snapshot and the margin are not kept, which
    /// is faster.
    pub fn select_only(&self, moment: Moment, margin: u32, options: LoadOptions) -> LoadOptions {
        let zxid = match moment {
            Moment::End => {
                let snapshot = self.listing.snapshots().last().map(|file| file.zxid);
                self.end().map(|end| end.zxid).max(snapshot)
            }
            Moment::Zxid(zxid) => Some(zxid),
            Moment::Time(time) => self.zxid_at(time),
        };
        let Some(zxid) = zxid else {
            return options;
        };
        if !self.is_clock_steady() {
            return options;
        }

        let until = match moment {
            Moment::End => options.until,
            _ => Zxid(zxid.0.saturating_add(margin.into())),
        };
        // Normally, only the last `margin` transactions before the moment are kept. If the margin
        // reaches into the previous epoch, that start cannot be computed, because the length of
        // that epoch is unknown. No steps are dropped then.
        let kept_from = if counter(zxid) > margin {
            Zxid(zxid.0 - i64::from(margin))
        } else {
            options.kept_from
        };

        LoadOptions {
            since: self.snapshot_before(zxid, margin),
            until,
            kept_from,
            min_kept_steps: margin as usize,
            ..options
        }
    }

    /// Returns the range of zxids that must be read to list the transactions of a period. It has
    /// one extra log on each side, so that gaps and unconfirmed transactions are detected.
    pub fn logs_of(&self, first: LogMoment, last: LogMoment) -> (Zxid, Zxid) {
        let starts = if self.is_clock_steady() {
            &self.starts[..]
        } else {
            &[]
        };
        let mut earlier = starts
            .iter()
            .filter(|start| start.zxid < first.zxid || start.time < first.time);

        let mut later = starts
            .iter()
            .filter(|start| start.zxid > last.zxid || start.time > last.time);
        // The range ends at the first log that starts more than `CLOCK_LOOKAHEAD_MS` after the
        // first log beyond the period. It begins at the second-last log that starts before the
        // period.
        let end = later.next().and_then(|next| {
            later.find(|start| next.time.millis_until(start.time) > CLOCK_LOOKAHEAD_MS)
        });

        (
            earlier.nth_back(1).map_or(Zxid(0), |start| start.zxid),
            end.map_or(Zxid(i64::MAX), |start| start.zxid),
        )
    }

    /// Returns the zxid of the last snapshot that is at least `distance` transactions before
    /// `moment`, and was complete by `moment`. Returns 0 if only the oldest snapshot is left.
    fn snapshot_before(&self, moment: Zxid, mut distance: u32) -> Zxid {
        let mut zxid = moment;
        for file in self.listing.snapshots().iter().skip(1).rev() {
            if file.zxid > zxid {
                continue;
            }

            // The transactions between this snapshot and `zxid` are deducted from `distance`.
            // Across epochs, only those of the later epoch are counted, because the length of the
            // earlier one is unknown.
            let earlier = if epoch(file.zxid) == epoch(zxid) {
                counter(file.zxid)
            } else {
                0
            };
            distance = distance.saturating_sub(counter(zxid) - earlier);
            zxid = file.zxid;
            if distance == 0 && Snapshot::peek_exact_from(file).is_none_or(|exact| exact <= moment)
            {
                return zxid;
            }
        }
        Zxid(0)
    }

    fn is_clock_steady(&self) -> bool {
        self.starts.is_sorted_by_key(|start| start.time)
    }

    fn zxid_at(&self, time: Timestamp) -> Option<Zxid> {
        let start = self
            .starts
            .iter()
            .rfind(|start| start.time <= time)
            .or(self.starts.first())?;
        let earlier = moments(self.listing, start.zxid).take_while(|moment| moment.time <= time);
        Some(earlier.last().unwrap_or(*start).zxid)
    }
}

impl DataDirectory {
    /// Like [`Self::load`], for the options that [`Outline::select`] returns. It falls back to
    /// earlier snapshots if they can make the moment more certain.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::load`].
    pub fn load_moment(
        listing: &DirectoryListing,
        moment: Moment,
        mut options: LoadOptions,
        progress: &mut dyn FnMut(u64, u64) -> ControlFlow<()>,
    ) -> Result<Self, LoadError> {
        let mut is_ambiguous = false;
        let mut repeated_until = None;

        // The times are checked in parallel with the replay. Reading them is much faster than a
        // replay, and hardly ever finds a clock that went back.
        let directory = std::thread::scope(|scope| {
            scope.spawn(|| {
                is_ambiguous = matches!(moment, Moment::Time(time) if occurs_twice(listing, time));
                repeated_until = last_with_earlier_time(listing, options.until);
            });
            Self::load_from_best_snapshot(listing, moment, options.clone(), progress)
        })?;

        // The replay is repeated in three cases: with all files if the requested time occurs twice,
        // further if the clock goes back just after the end, and from the same snapshot if too few
        // steps were kept.
        if is_ambiguous && directory.summary.is_partial {
            options.since = Zxid(0);
            options.until = Zxid(i64::MAX);
        } else if let Some(until) = repeated_until {
            options.until = until;
        } else if directory.has_margin(moment, &options) {
            return Ok(directory);
        }

        drop(directory);
        options.kept_from = Zxid(0);
        Self::load_from_best_snapshot(listing, moment, options, progress)
    }

    fn load_from_best_snapshot(
        listing: &DirectoryListing,
        moment: Moment,
        mut options: LoadOptions,
        progress: &mut dyn FnMut(u64, u64) -> ControlFlow<()>,
    ) -> Result<Self, LoadError> {
        let mut has_tried_another = false;

        loop {
            // A snapshot at the end of an epoch is skipped, because only the earlier transactions
            // show whether that epoch has lost its end.
            while options.since > Zxid(0) && ends_epoch(listing, options.since) {
                options.since = previous_snapshot(listing, options.since);
            }

            let result = Self::load(listing, &options, progress);
            let may_improve = match &result {
                Ok(directory) => directory.depends_on_start(moment, has_tried_another),
                Err(error) => matches!(error, LoadError::Empty | LoadError::Damaged(_)),
            };
            if !may_improve || options.since == Zxid(0) {
                return result;
            }

            options.since = previous_snapshot(listing, options.since);
            has_tried_another = true;
        }
    }

    /// The last step at or before a moment. `None` before the first.
    pub fn at(&self, moment: Moment) -> Option<Position> {
        match moment {
            Moment::End => Some(self.last()),
            Moment::Zxid(zxid) => self.at_zxid(zxid),
            Moment::Time(time) => self.at_time(time),
        }
    }

    /// Returns whether at least `min_kept_steps` steps before the moment can be read.
    fn has_margin(&self, moment: Moment, options: &LoadOptions) -> bool {
        if options.kept_from <= Zxid(0) {
            return true;
        }

        let first_kept = self.at_zxid(options.kept_from);
        first_kept
            .is_none_or(|first| self.at(moment) >= Some(Position(first.0 + options.min_kept_steps)))
    }

    /// Returns whether a replay from an earlier snapshot could make the tree at the moment more
    /// certain.
    fn depends_on_start(&self, moment: Moment, has_tried_another: bool) -> bool {
        let position = self.at(moment);
        let Some((position, snapshot)) =
            position.zip(position.and_then(|at| self.index.replacement(at)))
        else {
            return true;
        };

        match self.certainty(position) {
            Certainty::Fuzzy => Some(snapshot) == self.index.first_replacement(),
            // After a wrong digest, only one earlier snapshot is tried. The server's character set
            // can make all digests differ, and then no snapshot would help.
            Certainty::WrongDigest => !has_tried_another,
            _ => false,
        }
    }
}

fn previous_snapshot(listing: &DirectoryListing, zxid: Zxid) -> Zxid {
    let earlier = listing.snapshots().iter().rfind(|file| file.zxid < zxid);
    earlier.map_or(Zxid(0), |file| file.zxid)
}

fn start_of(listing: &DirectoryListing, log: &LogFile) -> Option<LogMoment> {
    moments(&listing.only_log(log), Zxid(0)).next()
}

fn ends_epoch(listing: &DirectoryListing, zxid: Zxid) -> bool {
    // If a later log continues the epoch, there is no need to read a whole log just for its last
    // records.
    let continues_epoch = |other: Zxid| other > zxid && epoch(other) == epoch(zxid);
    let mut later = listing
        .logs()
        .iter()
        .filter(|log| continues_epoch(log.zxid));
    if later.any(|log| start_of(listing, log).is_some_and(|start| continues_epoch(start.zxid))) {
        return false;
    }

    let next = moments(listing, Zxid(zxid.0.saturating_add(1))).next();
    next.is_some_and(|next| epoch(next.zxid) != epoch(zxid))
}

/// Checks whether the clock goes back soon after `zxid`. Returns the last nearby transaction whose
/// time is before that of the transaction that follows `zxid`, if there is one.
fn last_with_earlier_time(listing: &DirectoryListing, zxid: Zxid) -> Option<Zxid> {
    let mut later = moments(listing, Zxid(zxid.0.checked_add(1)?));
    let next = later.next()?;

    let near = later.take_while(|moment| next.time.millis_until(moment.time) < CLOCK_LOOKAHEAD_MS);
    let last = near.filter(|moment| moment.time < next.time).last()?;
    Some(last.zxid)
}

/// Returns whether the clock went back after it had first passed `time`, to before the first
/// transaction that is later than `time`.
fn occurs_twice(listing: &DirectoryListing, time: Timestamp) -> bool {
    let mut times = moments(listing, Zxid(0)).map(|moment| moment.time);
    let next = times.find(|other| *other > time);
    next.is_some_and(|next| times.any(|later| later < next))
}

/// Returns the zxid and time of each transaction from `from` on. The times are as they were logged,
/// so they can go back.
fn moments(listing: &DirectoryListing, from: Zxid) -> impl Iterator<Item = LogMoment> + use<> {
    let mut stream = TransactionStream::open(listing, from);

    std::iter::from_fn(move || {
        loop {
            if let Entry::Transaction(transaction) = stream.next_entry()? {
                return Some(LogMoment {
                    zxid: transaction.zxid,
                    time: transaction.time,
                });
            }
        }
    })
}
