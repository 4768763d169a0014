//! Replays a data directory: chooses the snapshots to load, applies the logged transactions, and
//! compares the resulting tree with the digests that ZooKeeper logged.
//!
//! Each transaction, loaded snapshot or hole in the logs becomes one *step* of the timeline. Each
//! step gets a `Certainty`, which says how far the tree after that step can be trusted. Later
//! evidence can change the certainty of earlier steps.

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use zooscope_protocol::cluster::files::{Certainty, ClockStep, FilesSummary, UncommittedRange};
use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::apply::{Applier, Fit, SnapshotTree, step_kind};
use crate::index::Index;
use crate::steps::{Steps, is_reliable};
use crate::stream::{UNCONFIRMED_SECONDS, counter, epoch};
use crate::{
    Damage, DataDirectory, DataFile, Detail, DirectoryListing, Entry, IndexError, Position,
    SnapshotFile, Step, StepKind, Transaction, TransactionStream,
};

/// The number of steps between two reports of progress.
const PROGRESS_STEPS: usize = 256;
/// The number of bytes between two reports of progress while a snapshot is read.
const PROGRESS_BYTES: u64 = 1024 * 1024;

/// Selects the part of the files that is replayed. By default, everything is replayed, and the
/// index goes into the system's temporary folder.
#[derive(Debug, Clone)]
pub struct LoadOptions {
    /// Snapshots before this zxid are skipped, and so are the transactions up to and including it.
    pub since: Zxid,
    /// The replay stops after this zxid, as soon as no later digest or epoch can change its
    /// certainty.
    pub until: Zxid,
    /// The trees before this zxid, and the changes up to it, are replayed and checked, but cannot
    /// be read afterwards.
    pub kept_from: Zxid,
    /// The minimum number of readable steps before the requested moment.
    /// [`DataDirectory::load_moment`] ignores `kept_from` if that would leave fewer, for example
    /// because zxids are missing.
    pub min_kept_steps: usize,
    pub detail: Detail,
    /// The folder for the index's unnamed temporary files.
    pub folder: PathBuf,
}

impl Default for LoadOptions {
    fn default() -> Self {
        Self {
            since: Zxid(0),
            until: Zxid(i64::MAX),
            kept_from: Zxid(0),
            min_kept_steps: 0,
            detail: Detail::Trees,
            folder: std::env::temp_dir(),
        }
    }
}

/// Why a replay has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    #[error("the data directory has no transaction and no snapshot")]
    Empty,
    #[error("the data directory has no intact transaction or snapshot: {0}")]
    Damaged(Damage),
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error("the replay was interrupted")]
    Stopped,
}

/// The start of an epoch, at which the replayed tree still has to be checked against the new
/// leader's.
///
/// The check is needed because a log can hide a fork. A former leader may have logged records that
/// were never committed, and keeps them in its log if it rejoins by receiving a snapshot. If that
/// snapshot is named after the last committed transaction, the log seems to go straight on to the
/// next epoch, as if those records were committed.
#[derive(Clone, Copy)]
struct EpochStart {
    step: usize,
    /// The step that follows the last snapshot of the previous epoch, if that epoch has a snapshot.
    after_snapshot: Option<usize>,
    /// Whether so little was logged after that snapshot that all of it could be uncommitted.
    may_have_forked: bool,
}

/// Counts the bytes of the logs and of the first snapshot.
struct Progress<'a> {
    callback: &'a mut dyn FnMut(u64, u64) -> ControlFlow<()>,
    log_bytes: u64,
    snapshot_bytes: u64,
    snapshot_total: u64,
    total: u64,
}

struct Replay<'a> {
    applier: Applier,
    steps: Steps,
    progress: Progress<'a>,
    /// The logged time of the last transaction.
    logged_time: Timestamp,
    /// The snapshots that the replay has not reached yet.
    snapshots: &'a [SnapshotFile],
    first_with_tree: Option<Position>,
    kept_from: Zxid,
    skips_start: bool,
    /// The defect of the current tree, either `Gap` or `WrongDigest`. It lasts until the next
    /// snapshot is loaded.
    defect: Option<Certainty>,
    /// The zxid at which the loaded snapshot stops being fuzzy.
    exact_from: Zxid,
    /// The index of the step that loaded the current snapshot, as long as the tree may still be
    /// fuzzy. It is cleared by evidence that the tree is exact, such as a matching digest.
    unproven_since: Option<usize>,
    /// The start of the current epoch, until a digest shows that its leader started from the
    /// replayed tree.
    unchecked_epoch: Option<EpochStart>,
    /// The zxid in the name of the last snapshot that the replay has passed.
    passed_snapshot: Zxid,
    last_zxid: Zxid,
    /// Whether the stream has reported lost records before the next transaction.
    records_lost: bool,
    /// Whether the last step is a snapshot whose time is only a lower bound.
    time_estimated: bool,
    damage: Vec<Damage>,
    summary: FilesSummary,
}

impl DataDirectory {
    /// Replays the files. `progress` gets the bytes that were read and their total, and can stop
    /// it. Damage, gaps and wrong digests are in the [summary](Self::summary), and mark the steps
    /// that they affect.
    ///
    /// # Errors
    /// If not one of the selected transactions or snapshots is intact, or the index cannot be
    /// written.
    pub fn load(
        listing: &DirectoryListing,
        options: &LoadOptions,
        progress: &mut dyn FnMut(u64, u64) -> ControlFlow<()>,
    ) -> Result<Self, LoadError> {
        let snapshots = listing.snapshots();
        let snapshots = &snapshots[snapshots.partition_point(|file| file.zxid < options.since)..];
        let mut stream = TransactionStream::open(listing, Zxid(options.since.0.saturating_add(1)));
        let skipped_bytes = stream.bytes_read();

        let snapshot_total = snapshots.first().map_or(0, |file| file.bytes);
        let logs = listing.logs_between(options.since, options.until);
        let progress = Progress {
            callback: progress,
            log_bytes: 0,
            snapshot_bytes: 0,
            snapshot_total,
            total: snapshot_total + logs.map(|log| log.bytes).sum::<u64>(),
        };

        let mut replay =
            Replay::new(snapshots, options, progress).map_err(|error| IndexError(error.kind()))?;
        replay.summary.is_partial = options.since.max(options.kept_from) > Zxid(0);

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

            if replay.last_zxid > options.until && replay.is_settled(options.until) {
                replay.summary.is_partial = true;
                return replay.finish(listing);
            }

            if replay.steps.len().is_multiple_of(PROGRESS_STEPS) {
                replay.applier.index.check().map_err(IndexError)?;
                replay.progress.log_bytes = stream.bytes_read().saturating_sub(skipped_bytes);
                replay
                    .progress
                    .report()
                    .continue_value()
                    .ok_or(LoadError::Stopped)?;
            }
        }

        replay.pass_snapshots(None);
        replay.finish(listing)
    }
}

impl Progress<'_> {
    fn report(&mut self) -> ControlFlow<()> {
        let done = self.log_bytes + self.snapshot_bytes.min(self.snapshot_total);
        (self.callback)(done.min(self.total), self.total)
    }

    /// Adds one znode of a snapshot to the progress. A request to stop is ignored until the whole
    /// snapshot is read.
    fn add_znode(&mut self, bytes: u64) {
        self.snapshot_bytes += bytes;
        // The remainder is below `bytes` if this znode has crossed a multiple of `PROGRESS_BYTES`.
        if self.snapshot_bytes % PROGRESS_BYTES < bytes {
            let _ = self.report();
        }
    }
}

impl<'a> Replay<'a> {
    fn new(
        snapshots: &'a [SnapshotFile],
        options: &LoadOptions,
        progress: Progress<'a>,
    ) -> io::Result<Self> {
        let mut index = Index::create(&options.folder, options.detail)?;
        index.is_paused = options.kept_from > Zxid(0);

        Ok(Self {
            applier: Applier::new(index),
            steps: Steps::create(&options.folder)?,
            progress,
            logged_time: Timestamp(i64::MIN),
            snapshots,
            first_with_tree: None,
            kept_from: options.kept_from,
            skips_start: options.since > Zxid(0),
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
        })
    }

    /// Whether the rest of the files can no longer put an earlier transaction in doubt, apart from
    /// its time.
    fn is_settled(&self, zxid: Zxid) -> bool {
        // A transaction is known to be committed if a snapshot of the same epoch is named after it
        // or after a later one, because snapshots are named after committed transactions.
        let mut names = self
            .snapshots
            .iter()
            .map(|file| file.zxid)
            .chain([self.passed_snapshot]);
        let is_committed = epoch(zxid) == 0
            || epoch(self.last_zxid) > epoch(zxid)
            || names.any(|name| name >= zxid && epoch(name) == epoch(zxid));

        let may_be_forked = self
            .unchecked_epoch
            .is_some_and(|start| start.may_have_forked);
        is_committed && self.unproven_since.is_none() && !may_be_forked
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
        } else if self.time_estimated {
            self.steps.postpone_last(transaction.time);
        }

        let from = std::mem::replace(&mut self.logged_time, transaction.time);
        if transaction.time < from {
            self.summary.clock_steps.push(ClockStep {
                zxid,
                from,
                to: transaction.time,
            });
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
        self.applier.start_empty(first.digest.is_some());
    }

    /// Notes that a new epoch begins with the next step. An earlier start that may hide a fork is
    /// kept instead, because the doubt reaches back to it.
    fn start_epoch(&mut self) {
        if self
            .unchecked_epoch
            .is_some_and(|start| start.may_have_forked)
        {
            return;
        }

        let snapshot = self.passed_snapshot;
        let has_later_records = snapshot > Zxid(0)
            && epoch(snapshot) == epoch(self.last_zxid)
            && snapshot < self.last_zxid;
        let after_snapshot =
            has_later_records.then(|| self.steps.partition_point(|step| step.zxid <= snapshot));

        let step = self.steps.len();
        self.unchecked_epoch = Some(EpochStart {
            step,
            after_snapshot,
            may_have_forked: after_snapshot
                .is_some_and(|after| after >= self.last_seconds_of_epoch(step)),
        });
    }

    /// Marks a possibly uncommitted end of the previous epoch as not confirmed. Call this when no
    /// further digest can verify the current tree.
    fn settle_unchecked_epoch(&mut self) {
        let start = self.unchecked_epoch.take();
        let forked = start.filter(|start| start.may_have_forked);
        if let Some(since) = forked.and_then(|start| start.after_snapshot) {
            self.mark(since..self.steps.len(), Certainty::NotConfirmed);
        }
    }

    /// Compares the digest that was logged with the current transaction to that of the replayed
    /// tree. The first mismatch also marks the earlier steps that no digest has confirmed.
    fn check_digest(&mut self, logged: u64) {
        let epoch_start = self.unchecked_epoch.take();
        let current = self.steps.len() - 1;
        self.summary.digests_checked += 1;

        if logged == self.applier.tree.digest() {
            // A snapshot can be fuzzy for longer than its content shows. If a digest matches again,
            // the earlier mismatches were only due to that.
            if let Some(since) = self.unproven_since.take()
                && self.defect.take().is_some()
            {
                self.steps.mark(since..current, Certainty::Fuzzy, |_| true);
                self.steps
                    .mark(current..current + 1, Certainty::Exact, |_| true);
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

        // The new leader has a different tree, so the previous epoch may have records that were
        // never committed.
        if let Some(EpochStart {
            step,
            after_snapshot,
            ..
        }) = epoch_start
        {
            let since = self
                .last_seconds_of_epoch(step)
                .min(after_snapshot.unwrap_or(step));
            self.mark(since..step, Certainty::NotConfirmed);
        }
    }

    /// Checks a transaction from a log without digests. In such a log, the only sign of a wrong
    /// tree is a transaction that does not fit it, such as the deletion of a missing znode. After a
    /// snapshot that may be fuzzy, that is expected. Otherwise, it means that transactions are
    /// missing.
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

    /// Advances past the snapshots before the transaction `next`. A snapshot is only loaded if it
    /// can correct the replayed tree, or is ahead of it.
    fn pass_snapshots(&mut self, next: Option<Zxid>) {
        while let Some((file, rest)) = self.snapshots.split_first()
            && next.is_none_or(|next| file.zxid < next)
        {
            self.snapshots = rest;
            self.passed_snapshot = file.zxid;

            let is_in_doubt = self
                .unchecked_epoch
                .is_some_and(|start| start.may_have_forked);
            // The replayed tree is sound and has reached this snapshot, so the file is not read.
            // The server began this snapshot after it had finished the loaded one, so a name beyond
            // `exact_from` shows that the tree is no longer fuzzy.
            if self.defect.is_none() && !is_in_doubt && file.zxid <= self.last_zxid {
                if file.zxid > self.exact_from {
                    self.unproven_since = None;
                }
                continue;
            }

            match self
                .applier
                .read_snapshot(file, |bytes| self.progress.add_znode(bytes))
            {
                Ok(snapshot) => self.load_snapshot(snapshot, next),
                Err(damage) => self.damage.push(damage),
            }
        }
    }

    fn load_snapshot(&mut self, new: SnapshotTree, next: Option<Zxid>) {
        self.settle_unchecked_epoch();

        let zxid = new.snapshot.zxid;
        let digest = new.tree.digest();
        if zxid > self.last_zxid {
            // A member writes a snapshot named after transaction 0 of an epoch when it joins a new
            // leader. That name does not show whether records are missing, but an equal digest
            // shows that none are.
            if counter(zxid) == 0 && self.defect.is_none() && digest == self.applier.tree.digest() {
                self.last_zxid = zxid;
                self.records_lost &= next.is_none_or(|next| epoch(next) != epoch(zxid));
                return;
            }
            self.push_hole();
        }

        let time_estimated = zxid > self.last_zxid || self.steps.is_empty();
        let index = self.steps.len();
        self.defect = None;
        self.exact_from = new.snapshot.exact_from;
        self.unproven_since = Some(index);
        self.first_with_tree.get_or_insert(Position(index));

        self.push(zxid, new.time, SessionId(0), StepKind::TreeReplaced);
        self.time_estimated = time_estimated;

        // If no log follows the snapshot, only its own digest can prove that nothing changed while
        // it was written.
        let has_log = next.is_some_and(|next| follows(zxid, next));
        if !has_log && new.snapshot.digest != Some((zxid, digest)) {
            self.mark(index..index + 1, Certainty::Fuzzy);
        }
        self.applier.replace(new);
    }

    /// Adds a step that stands for missing transactions, unless the timeline is still empty.
    fn push_hole(&mut self) {
        self.settle_unchecked_epoch();

        if let Some(time) = self.steps.last_time() {
            self.defect = Some(Certainty::Gap);
            self.unproven_since = None;
            let zxid = Zxid(self.last_zxid.0.saturating_add(1));
            self.push(zxid, time, SessionId(0), StepKind::Hole);
        }
    }

    fn push(&mut self, zxid: Zxid, logged_time: Timestamp, session: SessionId, kind: StepKind) {
        let clock = self.steps.last_time().unwrap_or(logged_time);
        let certainty = match self.defect {
            Some(defect) => defect,
            None if zxid < self.exact_from => Certainty::Fuzzy,
            None => Certainty::Exact,
        };

        if zxid > self.kept_from {
            self.resume_index();
        }

        self.applier.index.advance(Position(self.steps.len()));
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

    fn resume_index(&mut self) {
        let Applier { tree, index, .. } = &mut self.applier;
        if index.is_paused {
            let position = index.resume(tree.versions());
            self.skips_start |= self.first_with_tree.is_some_and(|first| first < position);
            self.first_with_tree = self.first_with_tree.map(|first| first.max(position));
        }
    }

    /// Sets the certainty of those steps in the range that are still considered reliable.
    fn mark(&mut self, steps: Range<usize>, certainty: Certainty) {
        self.steps.mark(steps, certainty, is_reliable);
    }

    fn mark_unconfirmed(&mut self, first: Zxid, last: Zxid) {
        let start = self.steps.partition_point(|step| step.zxid < first);
        let end = self.steps.partition_point(|step| step.zxid <= last);
        self.mark(start..end, Certainty::NotConfirmed);
    }

    /// Returns the index of the first step in the last `UNCONFIRMED_SECONDS` of the epoch that ends
    /// before the step `end`. A leader that has lost its quorum can have logged those steps without
    /// committing them.
    fn last_seconds_of_epoch(&self, end: usize) -> usize {
        let Some(last) = end.checked_sub(1).map(|index| self.steps.get(index)) else {
            return end;
        };

        let ended = epoch(last.zxid);
        let since = Timestamp(last.time.0.saturating_sub(UNCONFIRMED_SECONDS * 1000));
        let is_earlier = |step: &Step| epoch(step.zxid) < ended || step.time < since;
        self.steps.partition_point(is_earlier).min(end)
    }

    fn finish(mut self, listing: &DirectoryListing) -> Result<DataDirectory, LoadError> {
        self.settle_unchecked_epoch();
        self.steps.settle_times();
        self.steps.mark_repeated_times();
        self.resume_index();
        self.applier.index.finish();

        let Some(last) = self.steps.len().checked_sub(1) else {
            let damage = self.damage.into_iter().next();
            return Err(damage.map_or(LoadError::Empty, LoadError::Damaged));
        };

        let folders = listing.folders().iter();
        let summary = FilesSummary {
            folders: folders.map(|path| path.display().to_string()).collect(),
            first: self.steps.get(0).moment(),
            last: self.steps.get(last).moment(),
            snapshots: listing.snapshots().len() as u64,
            logs: listing.logs().len() as u64,
            snapshot_bytes: listing.snapshots().iter().map(DataFile::disk_bytes).sum(),
            log_bytes: listing.logs().iter().map(DataFile::disk_bytes).sum(),
            uncertain: self.steps.uncertain_ranges(),
            damage: self.damage.iter().map(Damage::report).collect(),
            ..self.summary
        };

        let directory = DataDirectory {
            index: self.applier.index,
            first_with_tree: self.first_with_tree.unwrap_or(Position(last)),
            skips_start: self.skips_start,
            steps: self.steps,
            summary,
        };
        directory.check()?;
        Ok(directory)
    }
}

/// Returns whether `next` can directly follow `previous`: it is the next zxid, or the first of a
/// later epoch.
fn follows(previous: Zxid, next: Zxid) -> bool {
    previous.0.checked_add(1) == Some(next.0)
        || (epoch(next) > epoch(previous) && counter(next) == 1)
}
