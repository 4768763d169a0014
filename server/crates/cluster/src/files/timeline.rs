//! Describes the range of a data directory that a cluster shows, and builds the tree at any
//! position in it.

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_model::{ClusterState, Coverage, Record, Tree};
use zooscope_protocol::cluster::files::{Certainty, FilesInfo, OpeningStage};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_protocol::{PathPattern, Timestamp};
use zooscope_replay::{DataDirectory, DataReader, Position, Step, Version, pipe};

/// The approximate maximum number of ticks in a replay. Ticks are a second apart, or further if
/// there would otherwise be more than this.
const MAX_TICKS: u64 = 50_000;
/// Only this many of the last transactions are added to the journal, which would drop the events of
/// earlier ones anyway.
const JOURNAL_TRANSACTIONS: usize = 50_000;
/// The maximum number of remembered paths with secrets. Each becomes a mask, and more masks would
/// slow down every request.
const MAX_PAST_SECRETS: usize = 200;

/// The part of a data directory that a cluster shows.
#[derive(Debug, Clone)]
pub struct Files {
    pub directory: Arc<DataDirectory>,
    /// Timelines and incidents begin here, or with the first tree if that is later.
    pub from: Position,
    /// The last position that the cluster shows, which counts as its present.
    pub until: Position,
    /// The time that counts as the present, from which ages are measured. It is clamped to lie
    /// between `until` and the next transaction.
    pub now: Option<Timestamp>,
    /// Whether to compute the contention map. Its cost grows with the time that clients spend
    /// waiting, even if there are no transactions.
    pub has_contention_map: bool,
    pub results: ReplayResults,
    pub start_checks: Arc<[StartCheck]>,
    /// The next stage of opening the directory, if a more complete cluster will replace this one.
    pub next_stage: Option<OpeningStage>,
    /// A tree that is already in memory. New trees share equal znodes with it to save memory.
    pub similar: Tree,
}

/// The results that a replay computes. Each variant includes those before it, and does not change
/// them. A replay of busy locks spends most of its time on the later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplayResults {
    /// The last revision, with its locks, queues and rates.
    Present,
    /// The incidents and the sums.
    Summary,
    /// The recording of each hold and claim.
    Holds,
    /// The journal of the last changes, with their meanings.
    Events,
}

#[derive(Debug)]
pub(super) struct Timeline {
    files: Files,
    /// The first moment that can be shown.
    pub(super) first: Position,
    /// The time of the position `first`. `computed_from` and `end` are the times of `from` and
    /// `until`.
    pub(super) start: Timestamp,
    pub(super) computed_from: Timestamp,
    pub(super) end: Timestamp,
    /// The shortest time between two ticks.
    pub(super) tick_ms: u64,
    /// The paths with secrets of the applications that were deleted during the replay.
    past_secrets: Mutex<Vec<PathPattern>>,
}

impl Files {
    /// A number of transactions that is enough to show lock hand-overs and rates, and can be
    /// replayed in less than a second.
    pub const RECENT_TRANSACTIONS: u32 = 20_000;

    /// Selects the whole history of a directory, up to its last good position.
    pub fn new(directory: Arc<DataDirectory>) -> Self {
        Self {
            from: directory.first_with_tree(),
            until: directory.last_good(),
            directory,
            now: None,
            has_contention_map: true,
            results: ReplayResults::Events,
            start_checks: Arc::default(),
            next_stage: None,
            similar: Tree::default(),
        }
    }
}

impl Deref for Timeline {
    type Target = Files;

    fn deref(&self) -> &Files {
        &self.files
    }
}

impl Timeline {
    /// Adds paths to the past secrets. The list may grow to one more than [`MAX_PAST_SECRETS`],
    /// which marks it as overflowed.
    pub(super) fn remember_secrets(&self, secrets: impl IntoIterator<Item = PathPattern>) {
        let mut known = self.past_secrets.lock();
        for secret in secrets {
            if known.len() <= MAX_PAST_SECRETS && !known.contains(&secret) {
                known.push(secret);
            }
        }
    }

    /// Returns the remembered paths with secrets. If there were too many, it returns patterns for
    /// all places where an application may keep secrets.
    pub(super) fn past_secrets(&self) -> Vec<PathPattern> {
        let known = self.past_secrets.lock();
        if known.len() > MAX_PAST_SECRETS {
            return ClusterState::possible_secrets().collect();
        }
        known.clone()
    }

    pub(super) fn new(files: Files) -> Self {
        /// The most that one pause between transactions adds to the busy time, from which the
        /// distance between ticks is computed. A longer pause needs about as many ticks as a pause
        /// of one minute, because ticks become rarer while nothing is written.
        const MAX_PAUSE_MS: u64 = 60_000;

        let directory = &files.directory;
        let until = files.until.min(directory.last());
        let first = directory.first_with_tree().min(until);
        let from = files.from.clamp(first, until);

        let time = |position| time_of(&directory.step(position));
        // A pause is the time between two consecutive transactions. Once the pauses are summed up,
        // `last` is the time of the transaction at `until`.
        let mut last = time(from);
        let pauses = directory.steps(from, until).map(|step| {
            let at = time_of(&step);
            std::mem::replace(&mut last, at).millis_until(at)
        });
        let busy_ms: u64 = pauses.map(|pause| pause.min(MAX_PAUSE_MS)).sum();

        Self {
            first,
            start: time(first),
            computed_from: time(from),
            end: files
                .now
                .unwrap_or(last)
                .min(time(Position(until.0 + 1)))
                .max(last),
            past_secrets: Mutex::default(),
            tick_ms: (busy_ms / MAX_TICKS).max(1_000),
            files: Files {
                from,
                until,
                ..files
            },
        }
    }

    pub(super) fn info(&self, step: &Step) -> FilesInfo {
        FilesInfo {
            from: self.start,
            until: self.end,
            zxid: step.zxid,
            certainty: step.certainty,
            ends_before_gap: self.until == self.directory.last_good()
                && self.until < self.directory.last(),
            computed_from: self.computed_from,
            has_start_problem: self.start_checks.iter().any(StartCheck::is_problem),
        }
    }

    pub(super) fn is_in_journal(&self, position: Position) -> bool {
        self.results >= ReplayResults::Events && position.0 + JOURNAL_TRANSACTIONS > self.until.0
    }

    /// Builds the whole tree at a position, sharing equal znodes with `similar`. This takes about a
    /// second for a million znodes.
    pub(super) fn whole_tree(&self, position: Position, similar: &Tree) -> Tree {
        // If the given tree is still much smaller than the timeline's own, it would share little,
        // so use the timeline's.
        let similar = if similar.len() > self.similar.len() / 2 {
            similar
        } else {
            &self.similar
        };

        let mut data = self.directory.data_reader();
        let versions = self.directory.state_at(position).versions();
        let records = versions.map(|(path, version)| (path, to_record(&version, &mut data)));

        let ((), tree) = pipe(
            |send| records.for_each(send),
            |records| Tree::from_records(records, similar),
        );
        tree
    }

    /// Turns the tree at position `from` into the tree at position `to`. The closer the positions
    /// are, the faster this is.
    pub(super) fn move_tree(&self, mut tree: Tree, from: Position, to: Position) -> Tree {
        const MAX_VERSIONS: usize = if cfg!(test) { 100 } else { 150_000 };

        let Some(paths) = self.directory.changed_paths(from, to, MAX_VERSIONS) else {
            return self.whole_tree(to, &tree);
        };

        let mut data = self.directory.data_reader();
        for path in paths {
            if let Some(version) = self.directory.state_at(to).version(&path) {
                tree.put(&path, to_record(&version, &mut data));
            } else {
                tree.remove(&path);
            }
        }
        tree
    }
}

/// Returns whether the tree after this step may be one that never existed on the server. A wrong
/// digest does not count, because the server's character set alone can cause one.
pub(super) fn is_gap(step: &Step) -> bool {
    matches!(step.certainty, Certainty::Gap | Certainty::Fuzzy)
}

/// Returns the time of a step, clamped so that sums of times cannot overflow. A damaged log can
/// contain any time.
pub(super) fn time_of(step: &Step) -> Timestamp {
    /// This timestamp is in the year 4199.
    const MAX_MS: i64 = 1 << 46;

    Timestamp(step.time.0.clamp(0, MAX_MS))
}

pub(super) fn to_record(version: &Version, data: &mut DataReader<'_>) -> Record {
    Record {
        stat: version.stat(),
        data: match data.read(version.data, Tree::DATA_BYTES) {
            [] => Arc::default(),
            bytes => bytes.into(),
        },
        is_null: version.data.is_null,
        readable: true,
        coverage: Coverage::Full,
    }
}
