//! Builds the revisions of a cluster from the snapshots and transaction logs of a data directory.
//!
//! A first replay of all transactions fills the recording and saves checkpoints. To show an earlier
//! moment, the transactions are replayed again from the last checkpoint before it.

mod checkpoints;
mod replay;
#[cfg(test)]
mod tests;
mod timeline;

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use zooscope_host::clock::Clock;
use zooscope_model::{Record, Revision};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::cluster::files::{FilesActivity, OpeningStage};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{Bytes, ClusterStatus, Node, PathPattern, Refusal, Timestamp, ZnodePath};
use zooscope_replay::{DataDirectory, IndexError, Position};

use self::checkpoints::Checkpoints;
use self::replay::{Replay, ReplayState};
use self::timeline::{Timeline, time_of, to_record};

pub(crate) use replay::{Ends, ReplayEvent};
pub use timeline::{Files, ReplayResults};

/// The error of [`Cluster::open_files`](crate::Cluster::open_files). Damaged snapshots and logs
/// don't cause an error.
#[derive(Debug, thiserror::Error)]
pub enum OpenFilesError {
    #[error("cannot write the timelines to the temporary folder")]
    Recording(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error("the replay was interrupted")]
    Stopped,
}

/// Reads any moment of a data directory. Nothing that it returns is redacted.
#[derive(Debug)]
pub struct FilesReader {
    timeline: Timeline,
    /// The checkpoints, which become available when the first replay has ended.
    checkpoints: OnceLock<Checkpoints>,
    /// The last revision that was requested. It is cached because a page asks for the same moment
    /// several times.
    last_shown: Mutex<Option<(Position, Arc<Revision>)>>,
    activity: OnceLock<FilesActivity>,
}

/// The clock of a cluster that shows files. It moves only when it is set.
#[derive(Debug)]
pub(crate) struct ReplayClock(Arc<AtomicI64>);

impl OpenFilesError {
    pub(crate) fn recording(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Recording(Box::new(error))
    }
}

impl ReplayClock {
    pub(crate) fn new(at: Timestamp) -> Self {
        Self(Arc::new(AtomicI64::new(at.0)))
    }

    pub(crate) fn set(&self, at: Timestamp) {
        self.0.store(at.0, Ordering::Relaxed);
    }

    pub(crate) fn clock(&self) -> Clock {
        let time = self.0.clone();
        Clock::new(move || Timestamp(time.load(Ordering::Relaxed)))
    }
}

impl FilesReader {
    pub(crate) fn new(files: Files) -> Self {
        Self {
            timeline: Timeline::new(files),
            checkpoints: OnceLock::new(),
            last_shown: Mutex::default(),
            activity: OnceLock::new(),
        }
    }

    /// Returns the whole data directory, including the transactions before [`Self::first`] and
    /// after [`Self::until`].
    pub fn directory(&self) -> &Arc<DataDirectory> {
        &self.timeline.directory
    }

    /// Returns the earliest position that the cluster can show.
    pub fn first(&self) -> Position {
        self.timeline.first
    }

    /// Returns the position at which the cluster's timelines begin. Earlier moments take longer to
    /// show.
    pub fn computed_from(&self) -> Position {
        self.timeline.from
    }

    /// Returns the last position that the cluster shows, which counts as its present.
    pub fn until(&self) -> Position {
        self.timeline.until
    }

    pub(crate) fn past_secrets(&self) -> Vec<PathPattern> {
        self.timeline.past_secrets()
    }

    pub fn start_checks(&self) -> &[StartCheck] {
        &self.timeline.start_checks
    }

    /// Returns the write activity of all znodes. The first call blocks while it reads all changes.
    pub fn activity(&self) -> &FilesActivity {
        self.activity
            .get_or_init(|| self.directory().activity(self.directory().last(), |_| true))
    }

    /// Returns whether files with moments before [`Self::first`] are still being read.
    pub fn awaits_older_files(&self) -> bool {
        self.timeline.next_stage == Some(OpeningStage::OlderFiles)
    }

    /// Checks that the earlier reads were valid. Call this after reading and before using the
    /// result.
    ///
    /// # Errors
    /// Fails if the index in the temporary folder has become unreadable.
    pub fn check(&self) -> Result<(), ReadRefusal> {
        self.directory().check().map_err(|error| {
            tracing::error!(%error, "cannot read the files");
            ReadRefusal::RecordingUnreadable
        })
    }

    /// Returns the period whose timelines are still missing, and will be computed by a later stage
    /// of opening the directory.
    pub(crate) fn pending_period(&self) -> Option<RecordingGap> {
        self.timeline.next_stage.map(|_| RecordingGap {
            since: self.timeline.start,
            until: Some(self.timeline.computed_from),
            cause: GapCause::NotComputedYet.into(),
        })
    }

    pub(crate) fn recorded_since(&self) -> Timestamp {
        self.timeline.computed_from
    }

    pub(crate) fn has_contention_map(&self) -> bool {
        self.timeline.has_contention_map
    }

    pub(crate) fn results(&self) -> ReplayResults {
        self.timeline.results
    }

    pub(crate) fn end(&self) -> Timestamp {
        self.timeline.end
    }

    /// Returns the position of the last transaction at or before a time. `None` stands for the
    /// cluster's present.
    ///
    /// # Errors
    /// Fails if the time is after the present or before [`Self::first`].
    pub fn position_at(&self, at: Option<Timestamp>) -> Result<Position, Refusal> {
        let Some(at) = at else {
            return Ok(self.until());
        };
        if at > self.end() {
            return Err(ReadRefusal::TimeInFuture.into());
        }

        let since = self.timeline.start;
        if at < since && self.awaits_older_files() {
            return Err(ReadRefusal::FilesNotReadYet.into());
        }

        match self.directory().at_time(at) {
            Some(position) if at >= since => Ok(position.clamp(self.first(), self.until())),
            _ => Err(ReadRefusal::BeforeRecording { since }.into()),
        }
    }

    /// Returns the revision after a transaction, with the whole tree. Its status is `Stale` if
    /// transactions are missing there, or if the tree comes from a fuzzy snapshot. This replays a
    /// few thousand revisions, so call it outside the async runtime.
    pub fn revision(&self, position: Position) -> Arc<Revision> {
        let mut last_shown = self.last_shown.lock();
        last_shown.take_if(|(shown, _)| *shown != position);

        let at = time_of(&self.directory().step(position));
        let (_, revision) =
            last_shown.get_or_insert_with(|| (position, self.revision_at(position, at, None)));
        revision.clone()
    }

    /// Returns the revision at the time `at`, which must be between the transaction at `position`
    /// and the next one. `gap` is the gap in the recording at that time, if there is one.
    pub(crate) fn revision_at(
        &self,
        position: Position,
        at: Timestamp,
        gap: Option<RecordingGap>,
    ) -> Arc<Revision> {
        let timeline = &self.timeline;
        let Some(checkpoints) = self.checkpoints.get() else {
            return Arc::default();
        };

        let mut ignore = drop;
        let mut replay = Replay::resume(
            timeline,
            checkpoints.before(timeline, position),
            &mut ignore,
        );
        while replay
            .run_to_checkpoint(position.min(timeline.directory.last()))
            .is_some()
        {}
        replay.stop_at(at);

        if let Some(gap) = gap {
            replay.mark_gap(gap);
        }
        Arc::new(replay.into_revision())
    }

    /// Returns a znode as it was after a transaction, or `None` if it did not exist then. The
    /// result has the whole data and the ACL, but no recipe.
    pub fn node(&self, path: &ZnodePath, position: Position) -> Option<Node> {
        let znode = self.directory().state_at(position).get(path)?;

        Some(Node {
            path: path.clone(),
            stat: znode.stat,
            readable: true,
            is_null: znode.is_null,
            data: Bytes(znode.data),
            truncated: false,
            acl: znode.acl.map(<[_]>::to_vec),
            recipe: None,
            application: None,
            part_of: None,
            left_out: None,
        })
    }

    /// Up to 1,000 values that a znode had before the one at this position, the newest first.
    pub fn earlier_values(&self, path: &ZnodePath, position: Position) -> Vec<Record> {
        const MAX_VALUES: usize = 1_000;

        let mut data = self.directory().data_reader();
        let versions = self.directory().earlier_versions(path, position);
        versions
            .take(MAX_VALUES)
            .map(|version| to_record(&version, &mut data))
            .collect()
    }

    /// Replays all transactions for the recorder, and returns the final revision. `empty` is a
    /// revision without a tree that provides the cluster's settings.
    pub(crate) fn replay(
        &self,
        empty: &Arc<Revision>,
        observer: &mut dyn FnMut(ReplayEvent),
        mut progress: impl FnMut(u64, u64) -> ControlFlow<()>,
    ) -> Result<Revision, OpenFilesError> {
        let timeline = &self.timeline;
        let count_until = |position: Position| (position.0 - timeline.from.0) as u64;

        let tree = timeline.whole_tree(timeline.from, &timeline.similar);
        let first = ReplayState::first(timeline, empty, timeline.from, tree);
        observer(ReplayEvent::Revision(first.revision.clone(), Ends::new()));

        let mut checkpoints = Checkpoints::new(empty.clone());
        checkpoints.offer(&first);

        let mut replay = Replay::resume(timeline, first, observer);
        while let Some(state) = replay.run_to_checkpoint(timeline.until) {
            checkpoints.offer(state);
            if progress(count_until(state.position), count_until(timeline.until)).is_break() {
                return Err(OpenFilesError::Stopped);
            }
        }

        replay.stop_at(timeline.end);
        self.checkpoints.set(checkpoints).ok();
        self.directory().check()?;

        // The final revision is always live, because readers would otherwise wait for a revision
        // that never comes. `ClusterInfo::files` says whether its tree is uncertain.
        replay.set_status(ClusterStatus::Live);
        Ok(replay.into_revision())
    }
}
