//! Turns transactions into revisions: one for each transaction that touches a lock or an ephemeral znode, and others at each tick.
//!
//! The result depends only on the files, so a replay from a checkpoint repeats the first one.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;

use zooscope_model::{Record, Revision, SessionReport, Tree};
use zooscope_protocol::cluster::MirrorError;
use zooscope_protocol::event::ContenderEnd;
use zooscope_protocol::files::{Certainty, FilesInfo};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::{
    Capabilities, ClientInfo, ClusterInfo, ClusterStatus, EventKind, SessionId, Timestamp,
    ZnodePath, Zxid,
};
use zooscope_replay::{DataDirectory, DeleteCause, Effect, Position, State, StepKind, Znode};

use super::Files;

/// Ticks are a second apart, unless the files would have more than this.
const MAX_TICKS: u64 = 50_000;
/// Without transactions, the next tick comes after this fraction of the idle time. So an idle month has about 60.
const IDLE_TICK_DIVISOR: u64 = 4;
/// The cost of a revision, as a multiple of the cost of changing a znode.
const REVISION_WORK: u64 = 10;

/// Why znodes were deleted.
pub(crate) type Ends = HashMap<ZnodePath, ContenderEnd>;

/// Follows a replay.
pub(crate) trait Observer {
    type Error;

    /// Called before the revision that has the change.
    fn change(&mut self, kind: EventKind, path: &ZnodePath, zxid: Zxid, at: Timestamp);

    /// Called for each revision, in the order of their ids.
    fn revision(&mut self, revision: &Arc<Revision>, ends: &Ends) -> Result<(), Self::Error>;

    /// Called after [`Self::revision`], if the revision is that of a tick.
    fn tick(&mut self, revision: &Revision) -> Result<(), Self::Error>;

    /// Called at the end of the first replay.
    fn finish(self) -> Result<(), Self::Error>;
}

impl Observer for () {
    type Error = Infallible;

    fn change(&mut self, _: EventKind, _: &ZnodePath, _: Zxid, _: Timestamp) {}

    fn revision(&mut self, _: &Arc<Revision>, _: &Ends) -> Result<(), Infallible> {
        Ok(())
    }

    fn tick(&mut self, _: &Revision) -> Result<(), Infallible> {
        Ok(())
    }

    fn finish(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// The shown transactions with their times.
#[derive(Debug)]
pub(super) struct Timeline {
    pub(super) directory: Arc<DataDirectory>,
    pub(super) from: Position,
    pub(super) until: Position,
    pub(super) start: Timestamp,
    pub(super) end: Timestamp,
    /// The shortest time between two ticks.
    tick_ms: u64,
}

/// The state of a replay after a transaction. A clone costs a few pointers.
#[derive(Debug, Clone)]
pub(super) struct Replay {
    position: Position,
    /// It may have changes that `revision` lacks.
    tree: Tree,
    info: ClusterInfo,
    revision: Arc<Revision>,
    /// The time of the last transaction.
    changed_at: Timestamp,
    ticked_at: Timestamp,
    /// The cost so far, in changed znodes.
    work: u64,
}

/// States of the first replay, with the same work between them. They share their unchanged subtrees.
#[derive(Debug)]
pub(super) struct Checkpoints {
    /// The revision before the first tree.
    empty: Arc<Revision>,
    states: Vec<Replay>,
    work_between: u64,
}

impl Timeline {
    pub(super) fn new(files: Files) -> Self {
        /// A longer pause needs about as many ticks as this one has seconds.
        const MAX_PAUSE_MS: u64 = 60_000;

        let directory = files.directory;
        let until = files.until.min(directory.last());
        let from = files.from.max(directory.first_with_tree()).min(until);

        let time = |index: usize| time_of(&directory, Position(index));
        let pauses = (from.0..until.0).map(|index| time(index).millis_until(time(index + 1)));
        let busy_ms: u64 = pauses.map(|pause| pause.min(MAX_PAUSE_MS)).sum();

        let start = time(from.0);
        let last = time(until.0);
        let end = files.now.unwrap_or(last).min(time(until.0 + 1)).max(last);

        Self {
            directory,
            from,
            until,
            start,
            end,
            tick_ms: (busy_ms / MAX_TICKS).max(1_000),
        }
    }

    pub(super) fn time(&self, position: Position) -> Timestamp {
        time_of(&self.directory, position)
    }

    fn info(&self, position: Position) -> FilesInfo {
        FilesInfo {
            from: self.start,
            until: self.end,
            zxid: self.directory.step(position).zxid,
            certainty: self.directory.certainty(position),
        }
    }

    /// Whether the tree may be one that never existed. A wrong digest is only a warning, because the character set of the server can
    /// cause it.
    fn is_gap(&self, position: Position) -> bool {
        matches!(
            self.directory.certainty(position),
            Certainty::Gap | Certainty::Fuzzy
        )
    }
}

impl Replay {
    /// `empty` has the settings of the cluster.
    pub(super) fn start<O: Observer>(
        timeline: &Timeline,
        empty: &Arc<Revision>,
        position: Position,
        observer: &mut O,
    ) -> Result<Self, O::Error> {
        let at = timeline.time(position);
        let mut replay = Self {
            position,
            tree: whole_tree(timeline.directory.state_at(position)),
            info: empty.info.clone(),
            revision: empty.clone(),
            changed_at: at,
            ticked_at: at,
            work: 0,
        };

        replay.info.files = Some(timeline.info(position));
        replay.info.capabilities = Capabilities::DATA_DIRECTORY;
        replay.set_status(if timeline.is_gap(position) {
            ClusterStatus::Stale
        } else {
            ClusterStatus::Live
        });
        replay.publish(at, &Ends::new(), observer)?;
        Ok(replay)
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    /// Applies the next transaction, after the ticks before it.
    pub(super) fn step<O: Observer>(
        &mut self,
        timeline: &Timeline,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        let position = Position(self.position.0 + 1);
        let at = timeline.time(position);
        let is_replaced = matches!(
            timeline.directory.step(position).kind,
            StepKind::TreeReplaced
        );
        let is_gap = timeline.is_gap(position);

        if self.is_live() && (is_gap || is_replaced) {
            self.begin_gap(at, observer)?;
        }
        self.tick_until(timeline, at, observer)?;

        self.position = position;
        self.changed_at = at;
        self.info.files = Some(timeline.info(position));

        let mut ends = Ends::new();
        let touches_lock = self.apply_changes(timeline, &mut ends, observer);

        // In a fuzzy part, a Stat can change without a listed change.
        let ends_gap = !self.is_live() && !is_gap;
        if is_replaced || ends_gap {
            self.tree = whole_tree(timeline.directory.state_at(position));
            self.work += self.tree.len();
        }
        if ends_gap {
            self.set_status(ClusterStatus::Live);
            self.ticked_at = at;
        }

        if is_replaced || ends_gap || (touches_lock && self.is_live()) {
            self.publish(at, &ends, observer)?;
        }
        Ok(())
    }

    /// Publishes all changes, and lets the time pass until `at`.
    pub(super) fn stop_at<O: Observer>(
        &mut self,
        timeline: &Timeline,
        at: Timestamp,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        self.tick_until(timeline, at, observer)?;

        if self.is_live() && self.ticked_at == at && self.revision.tree.is_same(&self.tree) {
            return Ok(());
        }
        self.tick(at, observer)
    }

    /// The shown time is in a gap, although the transaction before it may be exact.
    pub(super) fn mark_gap(&mut self, gap: RecordingGap) {
        let was_live = self.is_live();
        if let Some(files) = self.info.files.as_mut().filter(|_| was_live) {
            files.certainty = Certainty::Gap;
        }

        self.info.status = ClusterStatus::Stale;
        self.info.since = gap.since;
        self.info.error = Some(MirrorError::RecordingGap { cause: gap.cause }.into());
    }

    pub(super) fn set_status(&mut self, status: ClusterStatus) {
        if self.info.status != status {
            self.info.status = status;
            self.info.since = self.changed_at;
        }
    }

    /// The revision after [`Self::stop_at`], with the timeouts of its sessions. The files have no other details about them.
    pub(super) fn into_revision(self, timeline: &Timeline) -> Revision {
        let client = |(session, timeout_ms): (SessionId, i32)| {
            let client = ClientInfo {
                timeout_ms: u32::try_from(timeout_ms).ok(),
                ..ClientInfo::default()
            };
            (session, client)
        };

        let at = self.revision.at;
        let sessions = timeline.directory.state_at(self.position).sessions();
        let report = SessionReport {
            at,
            clients: sessions.map(client).collect(),
            ..SessionReport::default()
        };

        let revision = self.revision.next(self.tree, self.info, at);
        revision.with_session_report(Arc::new(report), at)
    }

    fn is_live(&self) -> bool {
        self.info.status == ClusterStatus::Live
    }

    /// Nothing is known from the millisecond after the last transaction. `next_at` is the time of the next one.
    fn begin_gap<O: Observer>(
        &mut self,
        next_at: Timestamp,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        self.publish(self.changed_at, &Ends::new(), observer)?;

        let since = Timestamp(self.changed_at.0 + 1).min(next_at);
        self.set_status(ClusterStatus::Stale);
        self.publish(since, &Ends::new(), observer)
    }

    /// Returns whether the current transaction touches a lock or an ephemeral znode.
    fn apply_changes(
        &mut self,
        timeline: &Timeline,
        ends: &mut Ends,
        observer: &mut impl Observer,
    ) -> bool {
        let state = timeline.directory.state_at(self.position);
        let mut touches_lock = false;

        for change in timeline.directory.changes_at(self.position) {
            let path = change.path;
            touches_lock = touches_lock
                || change.ephemeral_owner.is_some()
                || self.revision.is_part_of_lock(path);
            self.work += 1;

            let event = match change.kind {
                Effect::Created => Some(EventKind::Created),
                Effect::DataSet => Some(EventKind::DataChanged),
                Effect::AclSet => None,
                Effect::Deleted(cause) => {
                    self.tree.remove(path);
                    ends.extend(
                        contender_end(cause, change.session).map(|end| (path.clone(), end)),
                    );
                    Some(EventKind::Deleted)
                }
            };

            let changes_parent = matches!(event, Some(EventKind::Created | EventKind::Deleted));
            let parent = path.parent().filter(|_| changes_parent);
            for znode in parent
                .iter()
                .chain([path])
                .filter_map(|path| state.get(path))
            {
                self.tree.put(znode.path, to_record(&znode));
            }

            if let Some(event) = event {
                observer.change(event, path, change.zxid, self.changed_at);
            }
        }

        touches_lock
    }

    fn tick_until<O: Observer>(
        &mut self,
        timeline: &Timeline,
        until: Timestamp,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        while self.is_live() && self.ticked_at.millis_until(until) >= timeline.tick_ms {
            let idle_ms = self.changed_at.millis_until(self.ticked_at);
            let pause_ms = timeline.tick_ms.max(idle_ms / IDLE_TICK_DIVISOR);
            let at = Timestamp(self.ticked_at.0.saturating_add_unsigned(pause_ms));
            self.tick(at.min(until), observer)?;
        }

        Ok(())
    }

    fn tick<O: Observer>(&mut self, at: Timestamp, observer: &mut O) -> Result<(), O::Error> {
        let no_ends = Ends::new();
        self.ticked_at = at;
        self.publish(at, &no_ends, observer)?;

        if let Some(revision) = self.revision.tick(at) {
            self.revision = Arc::new(revision);
            self.work += REVISION_WORK;
            observer.revision(&self.revision, &no_ends)?;
        }
        observer.tick(&self.revision)
    }

    fn publish<O: Observer>(
        &mut self,
        at: Timestamp,
        ends: &Ends,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        let revision = self.revision.next(self.tree.clone(), self.info.clone(), at);
        self.revision = Arc::new(revision);
        self.work += REVISION_WORK;
        observer.revision(&self.revision, ends)
    }
}

impl Checkpoints {
    /// About 3,000 revisions, which take a tenth of a second. The files of the tests are small, and must have checkpoints too.
    const MIN_WORK_BETWEEN: u64 = if cfg!(test) { 300 } else { 30_000 };
    const MAX_STATES: usize = 512;

    pub(super) fn new(empty: Arc<Revision>, first: &Replay) -> Self {
        Self {
            empty,
            states: vec![first.clone()],
            work_between: Self::MIN_WORK_BETWEEN,
        }
    }

    /// Keeps the state if a checkpoint is due. When there are too many, every other one is dropped.
    pub(super) fn offer(&mut self, replay: &Replay) {
        let last_work = self.states.last().map_or(0, |last| last.work);
        if replay.work - last_work < self.work_between {
            return;
        }

        self.states.push(replay.clone());
        if self.states.len() > Self::MAX_STATES {
            self.states = std::mem::take(&mut self.states)
                .into_iter()
                .step_by(2)
                .collect();
            self.work_between *= 2;
        }
    }

    /// The last state at or before a position.
    pub(super) fn before(&self, timeline: &Timeline, position: Position) -> Replay {
        let count = self
            .states
            .partition_point(|state| state.position <= position);

        self.states[..count].last().cloned().unwrap_or_else(|| {
            let Ok(replay) = Replay::start(timeline, &self.empty, position, &mut ());
            replay
        })
    }
}

/// A damaged log can have any time, and sums of times must not overflow.
fn time_of(directory: &DataDirectory, position: Position) -> Timestamp {
    /// In the year 4199.
    const MAX_MS: i64 = 1 << 46;

    Timestamp(directory.step(position).time.0.clamp(0, MAX_MS))
}

fn whole_tree(state: State<'_>) -> Tree {
    let mut tree = Tree::default();
    for znode in state.walk() {
        tree.put(znode.path, to_record(&znode));
    }
    tree
}

pub(super) fn to_record(znode: &Znode<'_>) -> Record {
    Record {
        stat: znode.stat,
        data: Arc::from(&znode.data[..znode.data.len().min(Tree::DATA_BYTES)]),
        is_null: znode.is_null,
        ..Record::default()
    }
}

/// `None` for a persistent znode, which has no owner to compare the session with.
fn contender_end(cause: DeleteCause, session: SessionId) -> Option<ContenderEnd> {
    match cause {
        DeleteCause::Owner => Some(ContenderEnd::Released),
        DeleteCause::OtherSession => Some(ContenderEnd::DeletedBy(session)),
        DeleteCause::SessionClosed => Some(ContenderEnd::SessionEnded),
        DeleteCause::SessionExpired => Some(ContenderEnd::Expired),
        DeleteCause::Client | DeleteCause::Server => None,
    }
}
