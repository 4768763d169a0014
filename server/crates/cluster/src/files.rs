//! A cluster whose revisions come from the snapshots and transaction logs of a data directory.
//!
//! One replay fills the recording and keeps checkpoints. Any other moment is replayed again from the checkpoint before it.

mod replay;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;
use zooscope_host::clock::Clock;
use zooscope_model::{Record, Revision};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{Bytes, ClusterStatus, Node, Refusal, Timestamp, ZnodePath};
use zooscope_replay::{DataDirectory, Position};

use self::replay::{Checkpoints, Replay, Timeline, to_record};

pub(crate) use replay::{Ends, Observer};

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
}

/// Why [`Cluster::open_files`](crate::Cluster::open_files) has failed. Damaged snapshots and logs are no failure.
#[derive(Debug, thiserror::Error)]
pub enum OpenFilesError {
    #[error("cannot write the timelines to the temporary folder")]
    Recording(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the replay was interrupted")]
    Stopped,
}

/// Reads any moment of a data directory. Nothing that it returns is redacted.
#[derive(Debug)]
pub struct FilesReader {
    timeline: Timeline,
    /// Set at the end of the first replay.
    checkpoints: OnceLock<Checkpoints>,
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
        }
    }

    /// It also has the transactions before [`Self::from`] and after [`Self::until`].
    pub fn directory(&self) -> &Arc<DataDirectory> {
        &self.timeline.directory
    }

    /// The first moment of the cluster.
    pub fn from(&self) -> Position {
        self.timeline.from
    }

    /// The present of the cluster.
    pub fn until(&self) -> Position {
        self.timeline.until
    }

    pub(crate) fn start(&self) -> Timestamp {
        self.timeline.start
    }

    pub(crate) fn end(&self) -> Timestamp {
        self.timeline.end
    }

    /// The last transaction at or before a time. `None` is the present.
    ///
    /// # Errors
    /// If the time is after the present or before [`Self::from`].
    pub fn position_at(&self, at: Option<Timestamp>) -> Result<Position, Refusal> {
        let Some(at) = at else {
            return Ok(self.until());
        };
        if at > self.end() {
            return Err(ReadRefusal::TimeInFuture.into());
        }

        let since = self.start();
        let position = self.directory().at_time(at).filter(|_| at >= since);
        let position = position.ok_or(ReadRefusal::BeforeRecording { since })?;
        Ok(position.clamp(self.from(), self.until()))
    }

    /// The whole tree after a transaction. Its status is `Stale` in a gap and in a fuzzy part. It replays a few thousand revisions,
    /// so call it outside the async runtime.
    pub fn revision(&self, position: Position) -> Arc<Revision> {
        self.revision_at(position, self.timeline.time(position), None)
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

        let mut replay = checkpoints.before(timeline, position);
        while replay.position() < position.min(timeline.directory.last()) {
            let Ok(()) = replay.step(timeline, &mut ());
        }
        let Ok(()) = replay.stop_at(timeline, at, &mut ());

        if let Some(gap) = gap {
            replay.mark_gap(gap);
        }
        Arc::new(replay.into_revision(timeline))
    }

    /// A znode with its whole data and its ACL, without its recipe. `None` if it does not exist after that transaction.
    pub fn node(&self, path: &ZnodePath, position: Position) -> Option<Node> {
        let znode = self.directory().state_at(position).get(path)?;

        Some(Node {
            path: path.clone(),
            stat: znode.stat,
            readable: true,
            is_null: znode.is_null,
            data: Bytes(znode.data.to_vec()),
            truncated: false,
            acl: znode.acl.map(<[_]>::to_vec),
            recipe: None,
            system: None,
            part_of: None,
        })
    }

    /// Up to 1,000 values that a znode had before the one at this position, the newest first.
    pub fn earlier_values(&self, path: &ZnodePath, position: Position) -> Vec<Record> {
        const MAX_VALUES: usize = 1_000;

        let versions = self.directory().earlier_versions(path, position);
        versions
            .take(MAX_VALUES)
            .map(|znode| to_record(&znode))
            .collect()
    }

    /// Replays everything for the recorder, and returns the revision of the present. `empty` has the settings of the cluster.
    pub(crate) fn replay(
        &self,
        empty: &Arc<Revision>,
        mut recorder: impl Observer<Error = OpenFilesError>,
        stop: &CancellationToken,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Revision, OpenFilesError> {
        const STEPS_PER_REPORT: u64 = 1_024;

        let timeline = &self.timeline;
        let total = (timeline.until.0 - timeline.from.0) as u64;
        let mut replay = Replay::start(timeline, empty, timeline.from, &mut recorder)?;
        let mut checkpoints = Checkpoints::new(empty.clone(), &replay);

        for done in 0..total {
            if done.is_multiple_of(STEPS_PER_REPORT) {
                if stop.is_cancelled() {
                    return Err(OpenFilesError::Stopped);
                }
                progress(done, total);
            }

            replay.step(timeline, &mut recorder)?;
            checkpoints.offer(&replay);
        }

        replay.stop_at(timeline, timeline.end, &mut recorder)?;
        recorder.finish()?;
        self.checkpoints.set(checkpoints).ok();
        progress(total, total);

        // Nothing will follow that a reader could wait for. Any doubt about this tree is in `ClusterInfo::files`.
        replay.set_status(ClusterStatus::Live);
        Ok(replay.into_revision(timeline))
    }
}
