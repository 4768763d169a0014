//! Replays a data directory: chooses the snapshots, checks the digests, and decides how certain each step is.

use std::ops::Range;

use zooscope_protocol::files::{
    Certainty, ClockStep, FilesSummary, UncertainRange, UncommittedRange,
};
use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::apply::{Applier, Fit, step_kind};
use crate::stream::UNCONFIRMED_SECONDS;
use crate::tree::is_unlogged;
use crate::{
    Damage, DataDirectory, DirectoryListing, Entry, Position, Snapshot, SnapshotFile, Step,
    StepKind, Transaction, TransactionStream,
};

/// The number of steps between two reports of progress.
const PROGRESS_INTERVAL: usize = 4096;

/// The files have nothing to show.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    #[error("the data directory has no transaction and no snapshot")]
    Empty,
    #[error("the data directory has no intact transaction or snapshot: {0}")]
    Damaged(Damage),
}

/// A former leader that rejoins by snapshot keeps its uncommitted records. If the snapshot is named after the last committed one,
/// its log seems to go straight on to the next epoch.
#[derive(Clone, Copy)]
struct EpochStart {
    step: usize,
    /// The step after the last snapshot of the epoch before, if there is one.
    after_snapshot: Option<usize>,
}

struct Replay<'a> {
    applier: Applier,
    steps: Vec<Step>,
    /// Those that the replay has not passed yet.
    snapshots: &'a [SnapshotFile],
    first_with_tree: Option<Position>,
    /// `Gap` or `WrongDigest`, until the next snapshot.
    defect: Option<Certainty>,
    /// The zxid at which the loaded snapshot stops being fuzzy.
    exact_from: Zxid,
    /// The step of the loaded snapshot, until there is evidence that its fuzzy part is over.
    unproven_since: Option<usize>,
    /// No digest has shown yet that the leader of this epoch started from the replayed tree.
    unchecked_epoch: Option<EpochStart>,
    /// The name of the last snapshot that the replay has passed.
    passed_snapshot: Zxid,
    last_zxid: Zxid,
    /// The stream has reported lost records before the next transaction.
    records_lost: bool,
    /// The last step is a snapshot whose time is only a lower bound.
    time_estimated: bool,
    damage: Vec<Damage>,
    summary: FilesSummary,
}

impl DataDirectory {
    /// Replays all files. `progress` gets the bytes of the logs that were read, and their total.
    /// Damage, gaps and wrong digests are in the [summary](Self::summary), and mark the steps that they affect.
    ///
    /// # Errors
    /// If not one transaction or snapshot is intact.
    pub fn load(
        listing: &DirectoryListing,
        progress: impl FnMut(u64, u64),
    ) -> Result<Self, LoadError> {
        Self::load_since(listing, Zxid(0), progress)
    }

    /// Like [`Self::load`], without the snapshots before `since` and the transactions up to it.
    ///
    /// # Errors
    /// If not one of the remaining transactions or snapshots is intact.
    pub fn load_since(
        listing: &DirectoryListing,
        since: Zxid,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Self, LoadError> {
        let snapshots = listing.snapshots();
        let skipped = snapshots.partition_point(|file| file.zxid < since);
        let mut replay = Replay::new(&snapshots[skipped..]);

        let total = listing.log_bytes();
        let mut stream = TransactionStream::open(listing, Zxid(since.0.saturating_add(1)));
        while let Some(entry) = stream.next_entry() {
            match entry {
                Entry::Transaction(transaction) => replay.transaction(&transaction),
                Entry::Gap { .. } => replay.records_lost = true,
                Entry::Damage(damage) => replay.damage.push(damage),
                Entry::Unconfirmed { first, last } => replay.mark_unconfirmed(first, last),
                Entry::Uncommitted { first, last } => {
                    let range = UncommittedRange { first, last };
                    replay.summary.uncommitted.push(range);
                }
            }
            if replay.steps.len().is_multiple_of(PROGRESS_INTERVAL) {
                progress(stream.bytes_read().min(total), total);
            }
        }

        replay.pass_snapshots(None);
        progress(total, total);
        replay.finish(listing)
    }
}

impl<'a> Replay<'a> {
    fn new(snapshots: &'a [SnapshotFile]) -> Self {
        Self {
            applier: Applier::default(),
            steps: Vec::new(),
            snapshots,
            first_with_tree: None,
            defect: Some(Certainty::Gap),
            exact_from: Zxid(0),
            unproven_since: None,
            unchecked_epoch: None,
            passed_snapshot: Zxid(0),
            last_zxid: Zxid(0),
            records_lost: false,
            time_estimated: false,
            damage: Vec::new(),
            summary: FilesSummary::default(),
        }
    }

    fn transaction(&mut self, transaction: &Transaction<'_>) {
        let zxid = transaction.zxid;
        if zxid <= self.last_zxid {
            return;
        }
        self.pass_snapshots(Some(zxid));

        // An ensemble starts in epoch 1, a single server in epoch 0.
        if self.steps.is_empty() && counter(zxid) == 1 && epoch(zxid) <= 1 {
            self.start_empty(transaction);
        }

        if self.records_lost || !follows(self.last_zxid, zxid) {
            self.push_hole();
        } else if let Some(snapshot) = self.steps.last_mut().filter(|_| self.time_estimated) {
            snapshot.time = snapshot.time.max(transaction.time);
            snapshot.logged_time = snapshot.time;
        }

        if epoch(zxid) != epoch(self.last_zxid) && self.defect.is_none() {
            self.start_epoch();
        }

        let kind = step_kind(transaction);
        self.push(zxid, transaction.time, transaction.session, kind);
        self.summary.transactions += 1;

        let fit = self.applier.apply(transaction, kind);
        if zxid < self.exact_from || self.defect == Some(Certainty::Gap) {
            return;
        }
        match transaction.digest {
            Some(digest) => self.check_digest(digest),
            None if zxid > self.exact_from => self.check_fit(fit),
            None => {}
        }
    }

    fn start_empty(&mut self, first: &Transaction<'_>) {
        self.defect = None;
        self.first_with_tree = Some(Position(0));
        self.push(Zxid(0), first.time, SessionId(0), StepKind::TreeReplaced);
        self.applier.tree.start_empty(first.digest.is_some());
    }

    fn start_epoch(&mut self) {
        if self
            .unchecked_epoch
            .is_some_and(|start| self.may_have_forked(start))
        {
            return;
        }

        let snapshot = self.passed_snapshot;
        let has_later_records = snapshot > Zxid(0)
            && epoch(snapshot) == epoch(self.last_zxid)
            && snapshot < self.last_zxid;
        self.unchecked_epoch = Some(EpochStart {
            step: self.steps.len(),
            after_snapshot: has_later_records
                .then(|| self.steps.partition_point(|step| step.zxid <= snapshot)),
        });
    }

    /// Whether so little was logged after the last snapshot of the epoch before that all of it can be uncommitted.
    fn may_have_forked(&self, start: EpochStart) -> bool {
        start
            .after_snapshot
            .is_some_and(|step| step >= self.last_seconds_of_epoch(start.step))
    }

    /// Call it when no digest can follow for this tree.
    fn settle_unchecked_epoch(&mut self) {
        let start = self.unchecked_epoch.take();
        let forked = start.filter(|start| self.may_have_forked(*start));
        if let Some(since) = forked.and_then(|start| start.after_snapshot) {
            self.mark(since..self.steps.len(), Certainty::NotConfirmed);
        }
    }

    fn check_digest(&mut self, logged: u64) {
        let epoch_start = self.unchecked_epoch.take();
        let current = self.steps.len() - 1;
        self.summary.digests_checked += 1;

        if logged == self.applier.tree.digest() {
            // A snapshot can be fuzzy for longer than it shows.
            if let Some(since) = self.unproven_since.take()
                && self.defect.take().is_some()
            {
                for step in &mut self.steps[since..current] {
                    step.certainty = Certainty::Fuzzy;
                }
                self.steps[current].certainty = Certainty::Exact;
            }
            return;
        }

        self.summary.digests_wrong += 1;
        if self.defect.replace(Certainty::WrongDigest).is_some() {
            return;
        }
        let first_unchecked = epoch_start.map_or(current, |start| start.step);
        let since = self.unproven_since.unwrap_or(current).min(first_unchecked);
        self.mark(since..current + 1, Certainty::WrongDigest);

        // The new leader has another tree, so the epoch before can have records that were never committed.
        if let Some(EpochStart {
            step,
            after_snapshot,
        }) = epoch_start
        {
            let since = self
                .last_seconds_of_epoch(step)
                .min(after_snapshot.unwrap_or(step));
            self.mark(since..step, Certainty::NotConfirmed);
        }
    }

    /// Without digests, only a transaction that does not fit shows that the tree is wrong.
    fn check_fit(&mut self, fit: Fit) {
        let end = self.steps.len();
        match (fit, self.unproven_since) {
            (Fit::Consistent, _) | (Fit::Repeated, None) => {}
            (_, Some(since)) => {
                self.mark(since..end, Certainty::Fuzzy);
                self.unproven_since = Some(end);
            }
            (Fit::Impossible, None) => {
                self.mark(end - 1..end, Certainty::Gap);
                self.defect = Some(Certainty::Gap);
            }
        }
    }

    /// Loads the snapshots before the transaction `next` that know more than the replay. The others are not read.
    fn pass_snapshots(&mut self, next: Option<Zxid>) {
        while let Some((file, rest)) = self.snapshots.split_first()
            && next.is_none_or(|next| file.zxid < next)
        {
            self.snapshots = rest;
            self.passed_snapshot = file.zxid;

            let is_in_doubt = self
                .unchecked_epoch
                .is_some_and(|start| self.may_have_forked(start));
            if self.defect.is_none() && !is_in_doubt && file.zxid <= self.last_zxid {
                if file.zxid > self.exact_from {
                    self.unproven_since = None;
                }
                continue;
            }

            match Snapshot::read(file) {
                Ok(snapshot) => self.load_snapshot(&snapshot, next),
                Err(damage) => self.damage.push(damage),
            }
        }
    }

    fn load_snapshot(&mut self, snapshot: &Snapshot, next: Option<Zxid>) {
        self.settle_unchecked_epoch();

        let zxid = snapshot.zxid;
        if zxid > self.last_zxid {
            // A member writes such a snapshot when it joins a new leader. Its name hides whether records are missing.
            if counter(zxid) == 0 && self.defect.is_none() && self.has_same_tree(snapshot) {
                self.last_zxid = zxid;
                self.records_lost &= next.is_none_or(|next| epoch(next) != epoch(zxid));
                return;
            }
            self.push_hole();
        }

        let time_estimated = zxid > self.last_zxid || self.steps.is_empty();
        let index = self.steps.len();
        self.defect = None;
        self.exact_from = snapshot.exact_from;
        self.unproven_since = Some(index);
        self.first_with_tree.get_or_insert(Position(index));

        let time = newest_time(snapshot);
        self.push(zxid, time, SessionId(0), StepKind::TreeReplaced);
        self.time_estimated = time_estimated;
        self.applier.tree.replace(snapshot);

        // Without a log after it, only its own digest shows that nothing changed while it was written.
        let digest = self.applier.tree.digest();
        let has_log = next.is_some_and(|next| follows(zxid, next));
        if !has_log && snapshot.digest != Some((zxid, digest)) {
            self.mark(index..index + 1, Certainty::Fuzzy);
        }
    }

    fn has_same_tree(&self, snapshot: &Snapshot) -> bool {
        let mut other = Applier::default();
        other.tree.replace(snapshot);
        other.tree.digest() == self.applier.tree.digest()
    }

    fn push_hole(&mut self) {
        self.settle_unchecked_epoch();

        if let Some(last) = self.steps.last().copied() {
            self.defect = Some(Certainty::Gap);
            self.unproven_since = None;
            let zxid = Zxid(self.last_zxid.0.saturating_add(1));
            self.push(zxid, last.time, SessionId(0), StepKind::Hole);
        }
    }

    fn push(&mut self, zxid: Zxid, logged_time: Timestamp, session: SessionId, kind: StepKind) {
        let clock = self.steps.last().map_or(logged_time, |last| last.time);
        let certainty = match self.defect {
            Some(defect) => defect,
            None if zxid < self.exact_from => Certainty::Fuzzy,
            None => Certainty::Exact,
        };

        self.applier.advance(Position(self.steps.len()));
        self.steps.push(Step {
            zxid,
            time: clock.max(logged_time),
            logged_time,
            session,
            kind,
            certainty,
        });
        self.last_zxid = zxid;
        self.time_estimated = false;
        self.records_lost = false;
    }

    fn mark(&mut self, steps: Range<usize>, certainty: Certainty) {
        for step in self.steps.get_mut(steps).unwrap_or_default() {
            if step.has_reliable_tree() {
                step.certainty = certainty;
            }
        }
    }

    fn mark_unconfirmed(&mut self, first: Zxid, last: Zxid) {
        let start = self.steps.partition_point(|step| step.zxid < first);
        let end = self.steps.partition_point(|step| step.zxid <= last);
        self.mark(start..end, Certainty::NotConfirmed);
    }

    /// The first step that a leader without a quorum can have logged, in the epoch that ends before `end`.
    fn last_seconds_of_epoch(&self, end: usize) -> usize {
        let Some(last) = self.steps[..end].last() else {
            return end;
        };

        let ended = epoch(last.zxid);
        let since = Timestamp(last.time.0.saturating_sub(UNCONFIRMED_SECONDS * 1000));
        let is_earlier = |step: &Step| epoch(step.zxid) < ended || step.time < since;
        self.steps[..end].partition_point(is_earlier)
    }

    fn finish(mut self, listing: &DirectoryListing) -> Result<DataDirectory, LoadError> {
        self.settle_unchecked_epoch();
        settle_times(&mut self.steps);
        mark_repeated_times(&mut self.steps);

        let (Some(first), Some(last)) = (self.steps.first(), self.steps.last()) else {
            let damage = self.damage.into_iter().next();
            return Err(damage.map_or(LoadError::Empty, LoadError::Damaged));
        };

        let folders = listing.folders().iter();
        let summary = FilesSummary {
            folders: folders.map(|path| path.display().to_string()).collect(),
            first: first.moment(),
            last: last.moment(),
            snapshots: listing.snapshots().len() as u64,
            logs: listing.logs().len() as u64,
            uncertain: uncertain_ranges(&self.steps),
            damage: self.damage.iter().map(Damage::report).collect(),
            clock_steps: clock_steps(&self.steps),
            ..self.summary
        };
        let end = Position(self.steps.len() - 1);
        Ok(DataDirectory {
            tree: self.applier.tree,
            changes: self.applier.changes,
            first_with_tree: self.first_with_tree.unwrap_or(end),
            steps: self.steps,
            summary,
        })
    }
}

fn epoch(zxid: Zxid) -> i64 {
    zxid.0 >> 32
}

fn counter(zxid: Zxid) -> u32 {
    zxid.0 as u32
}

fn follows(previous: Zxid, next: Zxid) -> bool {
    previous.0.checked_add(1) == Some(next.0)
        || (epoch(next) > epoch(previous) && counter(next) == 1)
}

fn is_transaction(kind: StepKind) -> bool {
    !matches!(kind, StepKind::TreeReplaced | StepKind::Hole)
}

/// A snapshot has no time of its own. This is the time of its newest data up to its zxid, or 0.
fn newest_time(snapshot: &Snapshot) -> Timestamp {
    let logged = snapshot.znodes.iter().filter(|it| !is_unlogged(&it.path));
    let times = logged
        .filter(|znode| snapshot.zxid == Zxid(0) || znode.stat.mzxid <= snapshot.zxid)
        .map(|znode| znode.stat.mtime);
    times.max().unwrap_or_default()
}

/// Starts each hole just after the step before it, and keeps an empty first snapshot out of 1970.
fn settle_times(steps: &mut [Step]) {
    for index in (1..steps.len()).rev() {
        let next = steps[index].time;
        let step = &mut steps[index - 1];
        if is_transaction(step.kind) {
            continue;
        }

        if step.time == Timestamp(0) {
            step.time = next;
        } else if step.kind == StepKind::Hole {
            step.time = Timestamp(step.time.0.saturating_add(1)).min(next);
        }
        step.logged_time = step.time;
    }
}

/// Marks the steps after the clock went back, and the earlier ones whose times it passed again.
fn mark_repeated_times(steps: &mut [Step]) {
    let mut lowest_later = Timestamp(i64::MAX);
    let mut next_time = Timestamp(i64::MIN);

    for step in steps.iter_mut().rev() {
        let is_behind = is_transaction(step.kind) && step.logged_time < step.time;
        if step.certainty == Certainty::Exact && (is_behind || lowest_later < next_time) {
            step.certainty = Certainty::TimeOccursTwice;
        }

        if is_behind {
            lowest_later = lowest_later.min(step.logged_time);
        }
        next_time = step.time;
    }
}

fn clock_steps(steps: &[Step]) -> Vec<ClockStep> {
    let transactions = steps.iter().filter(|step| is_transaction(step.kind));
    let pairs = transactions.clone().zip(transactions.skip(1));
    pairs
        .filter(|(earlier, later)| later.logged_time < earlier.logged_time)
        .map(|(earlier, later)| ClockStep {
            zxid: later.zxid,
            from: earlier.logged_time,
            to: later.logged_time,
        })
        .collect()
}

fn uncertain_ranges(steps: &[Step]) -> Vec<UncertainRange> {
    let mut ranges = Vec::new();
    let mut end = 0;

    for run in steps.chunk_by(|a, b| a.certainty == b.certainty) {
        let start = end;
        end += run.len();

        let certainty = run[0].certainty;
        let (from, until) = match certainty {
            Certainty::Exact => continue,
            Certainty::Gap => (start.saturating_sub(1), end.min(steps.len() - 1)),
            _ => (start, end - 1),
        };
        ranges.push(UncertainRange {
            certainty,
            from: steps[from].moment(),
            until: steps[until].moment(),
        });
    }
    ranges
}
