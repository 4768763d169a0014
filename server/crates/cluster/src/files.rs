//! A cluster whose revisions come from the snapshots and transaction logs of a data directory.
//!
//! One replay fills the recording and keeps checkpoints. Any other moment is replayed again from the checkpoint before it.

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
pub use timeline::Files;

/// Why [`Cluster::open_files`](crate::Cluster::open_files) has failed. Damaged snapshots and logs are no failure.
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
    /// Set at the end of the first replay.
    checkpoints: OnceLock<Checkpoints>,
    /// A page asks several times for the same moment.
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

    /// It also has the transactions before [`Self::first`] and after [`Self::until`].
    pub fn directory(&self) -> &Arc<DataDirectory> {
        &self.timeline.directory
    }

    /// The first moment of the cluster.
    pub fn first(&self) -> Position {
        self.timeline.first
    }

    /// The start of its timelines. Earlier moments take longer to reach.
    pub fn computed_from(&self) -> Position {
        self.timeline.from
    }

    /// The present of the cluster.
    pub fn until(&self) -> Position {
        self.timeline.until
    }

    pub(crate) fn past_secrets(&self) -> Vec<PathPattern> {
        self.timeline.past_secrets()
    }

    pub fn start_checks(&self) -> &[StartCheck] {
        &self.timeline.start_checks
    }

    /// Of all znodes. The first call blocks while it reads all changes.
    pub fn activity(&self) -> &FilesActivity {
        self.activity
            .get_or_init(|| self.directory().activity(self.directory().last(), |_| true))
    }

    /// Whether earlier moments than [`Self::first`] are still being read.
    pub fn awaits_older_files(&self) -> bool {
        self.timeline.next_stage == Some(OpeningStage::OlderFiles)
    }

    /// Call it after reading, before the result is used.
    ///
    /// # Errors
    /// If the index in the temporary folder has become unreadable.
    pub fn check(&self) -> Result<(), ReadRefusal> {
        self.directory().check().map_err(|error| {
            tracing::error!(%error, "cannot read the files");
            ReadRefusal::RecordingUnreadable
        })
    }

    /// The time whose timelines a later stage will have.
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

    pub(crate) fn end(&self) -> Timestamp {
        self.timeline.end
    }

    /// The last transaction at or before a time. `None` is the present.
    ///
    /// # Errors
    /// If the time is after the present or before [`Self::first`].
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

    /// The whole tree after a transaction. Its status is `Stale` in a gap and in a fuzzy part. It replays a few thousand revisions,
    /// so call it outside the async runtime.
    pub fn revision(&self, position: Position) -> Arc<Revision> {
        let mut last_shown = self.last_shown.lock();
        last_shown.take_if(|(shown, _)| *shown != position);

        let at = time_of(&self.directory().step(position));
        let (_, revision) =
            last_shown.get_or_insert_with(|| (position, self.revision_at(position, at, None)));
        revision.clone()
    }

    /// `at` is between the transaction and the next one. `gap` is the gap of the recording at that time.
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

    /// A znode with its whole data and its ACL, without its recipe. `None` if it does not exist after that transaction.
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

    /// Replays everything for the recorder, and returns the revision of the present. `empty` has the settings of the cluster.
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

        // Nothing will follow that a reader could wait for. Any doubt about this tree is in `ClusterInfo::files`.
        replay.set_status(ClusterStatus::Live);
        Ok(replay.into_revision())
    }
}
