//! The shown part of a data directory, with its times and trees.

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_model::{ClusterState, Coverage, Record, Tree};
use zooscope_protocol::cluster::files::{Certainty, FilesInfo, OpeningStage};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_protocol::{PathPattern, Timestamp};
use zooscope_replay::{DataDirectory, DataReader, Position, Step, Version, pipe};

/// Ticks are a second apart, unless the files would have more than this.
const MAX_TICKS: u64 = 50_000;
/// The journal would drop the events of earlier transactions.
const JOURNAL_TRANSACTIONS: usize = 50_000;
/// More masks would slow down each request.
const MAX_PAST_SECRETS: usize = 200;

/// The part of a data directory that a cluster shows.
#[derive(Debug, Clone)]
pub struct Files {
    pub directory: Arc<DataDirectory>,
    /// Timelines and incidents begin here, or with the first tree if that is later.
    pub from: Position,
    /// The present of the cluster.
    pub until: Position,
    /// The time of the present, if it is between `until` and the next transaction. Ages count up to it.
    pub now: Option<Timestamp>,
    /// Its cost grows with the time during which clients wait, even without transactions.
    pub has_contention_map: bool,
    pub start_checks: Arc<[StartCheck]>,
    /// Set if a more complete cluster will replace this one.
    pub next_stage: Option<OpeningStage>,
    /// A tree that is in memory anyway. Equal znodes are shared with it.
    pub similar: Tree,
}

#[derive(Debug)]
pub(super) struct Timeline {
    files: Files,
    /// The first moment that can be shown.
    pub(super) first: Position,
    /// The times of `first`, `from` and `until`.
    pub(super) start: Timestamp,
    pub(super) computed_from: Timestamp,
    pub(super) end: Timestamp,
    /// The shortest time between two ticks.
    pub(super) tick_ms: u64,
    /// Those of the applications that were deleted during the replay.
    past_secrets: Mutex<Vec<PathPattern>>,
}

impl Files {
    /// Enough to see hand-overs and rates, and replayed in less than a second.
    pub const RECENT_TRANSACTIONS: u32 = 20_000;

    /// All of a directory, up to its last good moment.
    pub fn new(directory: Arc<DataDirectory>) -> Self {
        Self {
            from: directory.first_with_tree(),
            until: directory.last_good(),
            directory,
            now: None,
            has_contention_map: true,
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
    pub(super) fn remember_secrets(&self, secrets: impl IntoIterator<Item = PathPattern>) {
        let mut known = self.past_secrets.lock();
        for secret in secrets {
            if known.len() <= MAX_PAST_SECRETS && !known.contains(&secret) {
                known.push(secret);
            }
        }
    }

    pub(super) fn past_secrets(&self) -> Vec<PathPattern> {
        let known = self.past_secrets.lock();
        if known.len() > MAX_PAST_SECRETS {
            return ClusterState::possible_secrets().collect();
        }
        known.clone()
    }

    pub(super) fn new(files: Files) -> Self {
        /// A longer pause needs about as many ticks as this one has seconds.
        const MAX_PAUSE_MS: u64 = 60_000;

        let directory = &files.directory;
        let until = files.until.min(directory.last());
        let first = directory.first_with_tree().min(until);
        let from = files.from.clamp(first, until);

        let time = |position| time_of(&directory.step(position));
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
        position.0 + JOURNAL_TRANSACTIONS > self.until.0
    }

    /// Takes about a second for a million znodes.
    pub(super) fn whole_tree(&self, position: Position, similar: &Tree) -> Tree {
        // A tree that the files have not filled yet would share nothing.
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

    /// Makes the tree of a position from that of another, which is fastest if they are close.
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

/// Whether the tree may be one that never existed. A wrong digest is only a warning, because the character set of the server can cause it.
pub(super) fn is_gap(step: &Step) -> bool {
    matches!(step.certainty, Certainty::Gap | Certainty::Fuzzy)
}

/// A damaged log can have any time, and sums of times must not overflow.
pub(super) fn time_of(step: &Step) -> Timestamp {
    /// In the year 4199.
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
