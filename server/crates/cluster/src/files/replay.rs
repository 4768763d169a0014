//! Turns transactions into revisions: one for each transaction that touches a lock or an ephemeral znode, and others at each tick.
//!
//! The result depends only on the files, so a replay from a checkpoint repeats the first one.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use zooscope_model::{
    Input, PutResult, Revision, SessionReport, Tree, may_mark_secrets, secrets_marked_by, views,
};
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{ClientInfo, ClusterInfo, ClusterStatus, SessionId, Timestamp, ZnodePath};
use zooscope_replay::{
    Change, DataReader, DeleteCause, Effect, Playback, Position, StepKind, Version,
};

use super::timeline::{Timeline, is_gap, time_of, to_record};

/// Without transactions, the next tick comes after this fraction of the idle time. So an idle month has about 115.
const IDLE_TICK_DIVISOR: u64 = 8;
/// After so many revisions since a tick, those of known locks leave the rest of the tree to the next tick.
const WHOLE_REVISIONS_PER_TICK: u32 = if cfg!(test) { 5 } else { 100 };
const MAX_DEFERRED: usize = 5_000;

/// The costs of a revision and of a znode in it, as multiples of the cost of reading a transaction.
const REVISION_WORK: u64 = 20;
const ZNODE_WORK: u64 = 5;
/// About a tenth of a second. The files of the tests are small, and must have checkpoints too.
const WORK_PER_CHECKPOINT: u64 = if cfg!(test) { 600 } else { 100_000 };

/// Why znodes were deleted.
pub(crate) type Ends = HashMap<ZnodePath, ContenderEnd>;

/// What a replay passes on to the recorder.
#[derive(Debug)]
pub(crate) enum ReplayEvent {
    /// Comes before the revision that has it. Only the last ones of the files are passed on.
    Change(Box<Change>, Timestamp),
    /// In the order of their ids.
    Revision(Arc<Revision>, Ends),
    /// The last revision was that of a tick.
    Tick,
}

/// The state of a replay after a transaction. A clone costs a few pointers.
#[derive(Debug, Clone)]
pub(super) struct ReplayState {
    pub(super) position: Position,
    pub(super) revision: Arc<Revision>,
    info: ClusterInfo,
    /// The time of the last transaction.
    changed_at: Timestamp,
    ticked_at: Timestamp,
    revisions_since_tick: u32,
}

pub(super) struct Replay<'a> {
    timeline: &'a Timeline,
    playback: Playback<'a>,
    data: DataReader<'a>,
    state: ReplayState,
    /// It may have changes that the revision lacks.
    tree: Tree,
    /// The newest versions that `tree` lacks.
    deferred: HashMap<ZnodePath, Option<Version>, RandomState>,
    /// Since the last checkpoint.
    work: u64,
    observer: &'a mut dyn FnMut(ReplayEvent),
}

/// When a transaction must be in a revision, from the least urgent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    NextTick,
    /// At once, but earlier changes elsewhere can wait.
    KnownLock,
    WithWholeTree,
}

impl ReplayState {
    /// `empty` has the settings of the cluster, and `tree` is that of the position.
    pub(super) fn first(
        timeline: &Timeline,
        empty: &Revision,
        position: Position,
        tree: Tree,
    ) -> Self {
        let step = timeline.directory.step(position);
        let at = time_of(&step);
        let info = ClusterInfo {
            status: if is_gap(&step) {
                ClusterStatus::Stale
            } else {
                ClusterStatus::Live
            },
            since: at,
            files: Some(timeline.info(&step)),
            ..empty.info.clone()
        };

        Self {
            position,
            revision: Arc::new(empty.next(tree, info.clone(), at)),
            info,
            changed_at: at,
            ticked_at: at,
            revisions_since_tick: 0,
        }
    }
}

impl<'a> Replay<'a> {
    pub(super) fn resume(
        timeline: &'a Timeline,
        state: ReplayState,
        observer: &'a mut dyn FnMut(ReplayEvent),
    ) -> Self {
        Self {
            timeline,
            playback: timeline.directory.play_after(state.position),
            data: timeline.directory.data_reader(),
            tree: state.revision.tree.clone(),
            state,
            deferred: HashMap::default(),
            work: 0,
            observer,
        }
    }

    /// Returns the next state from which a replay can resume, or `None` when it has reached `until`.
    pub(super) fn run_to_checkpoint(&mut self, until: Position) -> Option<&ReplayState> {
        while self.state.position < until {
            self.step();

            if self.work >= WORK_PER_CHECKPOINT {
                self.publish_all(self.state.changed_at);
                self.work = 0;
                return Some(&self.state);
            }
        }
        None
    }

    /// Applies the next transaction, after the ticks before it.
    fn step(&mut self) {
        let step = self.playback.next_step();
        let at = time_of(&step);
        let is_replaced = step.kind == StepKind::TreeReplaced;

        if self.is_live() && (is_gap(&step) || is_replaced) {
            self.begin_gap(at);
        }
        self.tick_until(at);

        self.work += 1;
        self.state.position.0 += 1;
        self.state.changed_at = at;
        self.state.info.files = Some(self.timeline.info(&step));

        let (mut urgency, ends) = self.read_changes();
        if !self.is_live() {
            urgency = Urgency::NextTick;
        }

        if is_replaced {
            self.timeline
                .remember_secrets(self.state.revision.application_secrets());
            self.deferred.clear();
            self.tree = self.timeline.whole_tree(self.state.position, &self.tree);
            self.work += self.tree.len();
        } else {
            urgency = self.read_versions(urgency);
        }

        let ends_gap = !self.is_live() && !is_gap(&step);
        if ends_gap {
            self.set_status(ClusterStatus::Live);
            self.state.ticked_at = at;
        }

        if is_replaced
            || ends_gap
            || urgency == Urgency::WithWholeTree
            || self.deferred.len() >= MAX_DEFERRED
        {
            self.apply_deferred();
        } else if urgency == Urgency::NextTick {
            return;
        }
        self.publish(at, ends);
    }

    /// Publishes all changes, and lets the time pass until `at`.
    pub(super) fn stop_at(&mut self, at: Timestamp) {
        self.tick_until(at);

        if !self.is_live() || self.state.ticked_at != at || !self.deferred.is_empty() {
            self.tick(at);
        }
    }

    /// The shown time is in a gap, although the transaction before it may be exact.
    pub(super) fn mark_gap(&mut self, gap: RecordingGap) {
        let was_live = self.is_live();
        let info = &mut self.state.info;
        if was_live && let Some(files) = &mut info.files {
            files.certainty = Certainty::Gap;
        }

        info.status = ClusterStatus::Stale;
        info.since = gap.since;
        info.error = Some(MirrorError::RecordingGap { cause: gap.cause }.into());
    }

    pub(super) fn set_status(&mut self, status: ClusterStatus) {
        if self.state.info.status != status {
            self.state.info.status = status;
            self.state.info.since = self.state.changed_at;
        }
    }

    /// The revision after [`Self::stop_at`], with the timeouts of its sessions. The files have no other details about them.
    pub(super) fn into_revision(self) -> Revision {
        let client = |(session, timeout_ms): (SessionId, i32)| {
            let client = ClientInfo {
                timeout_ms: u32::try_from(timeout_ms).ok(),
                ..ClientInfo::default()
            };
            (session, client)
        };

        let ReplayState {
            position,
            revision,
            info,
            ..
        } = self.state;
        let at = revision.at;
        let sessions = self.timeline.directory.state_at(position).sessions();
        let report = SessionReport {
            at,
            clients: sessions.into_iter().map(client).collect(),
            ..SessionReport::default()
        };

        revision
            .next(self.tree, info, at)
            .apply(Input::Sessions(Arc::new(report)), at)
    }

    fn is_live(&self) -> bool {
        self.state.info.status == ClusterStatus::Live
    }

    /// Nothing is known from the millisecond after the last transaction. `next_at` is the time of the next one.
    fn begin_gap(&mut self, next_at: Timestamp) {
        self.publish_all(self.state.changed_at);

        let since = Timestamp(self.state.changed_at.0 + 1).min(next_at);
        self.set_status(ClusterStatus::Stale);
        self.publish_all(since);
    }

    fn read_changes(&mut self) -> (Urgency, Ends) {
        let is_busy = self.state.revisions_since_tick >= WHOLE_REVISIONS_PER_TICK;
        let mut urgency = Urgency::NextTick;
        let mut ends = Ends::new();

        while let Some(change) = self.playback.next_change() {
            // A deferred znode was in no lock, and recognising a new lock would have applied it.
            let is_in_lock = !self.deferred.contains_key(&change.path)
                && self.state.revision.is_part_of_lock(&change.path);
            if is_in_lock && is_busy {
                urgency = urgency.max(Urgency::KnownLock);
            } else if is_in_lock || change.ephemeral_owner.is_some() {
                urgency = Urgency::WithWholeTree;
            }

            if let Effect::Deleted(cause) = change.kind {
                self.remember_secrets(&change.path);
                ends.extend(
                    contender_end(cause, change.session).map(|end| (change.path.clone(), end)),
                );
            }
            if self.timeline.is_in_journal(change.position) {
                (self.observer)(ReplayEvent::Change(Box::new(change), self.state.changed_at));
            }
        }
        (urgency, ends)
    }

    /// An application can come and go between two revisions, so this looks at the tree before each deletion that may end one.
    fn remember_secrets(&mut self, deleted: &ZnodePath) {
        if may_mark_secrets(deleted) {
            self.apply_deferred();
            self.timeline
                .remember_secrets(secrets_marked_by(&self.tree, deleted));
        }
    }

    /// Returns the urgency, which it may raise.
    fn read_versions(&mut self, mut urgency: Urgency) -> Urgency {
        // A new znode comes right after its parent.
        let mut was_empty = false;

        while let Some((path, version)) = self.playback.next_version() {
            let stat = version.map(|version| version.stat());
            let is_first_child = was_empty && stat.is_some_and(|stat| stat.version == 0);
            was_empty = stat.is_some_and(|stat| stat.num_children == 1);

            // A queue that is nearly always empty would not be recognised at the ticks.
            if urgency == Urgency::NextTick
                && is_first_child
                && is_sequential(&path)
                && !self.state.revision.is_part_of_queue(&path)
            {
                urgency = Urgency::WithWholeTree;
            }

            if urgency == Urgency::KnownLock {
                self.deferred.remove(&path);
                if self.apply(&path, version) {
                    continue;
                }
                urgency = Urgency::WithWholeTree;
            }

            if version.is_none() && self.tree.get(&path).is_none() {
                self.deferred.remove(&path);
            } else {
                self.deferred.insert(path, version);
            }
        }
        urgency
    }

    /// Returns false if the parent is missing.
    fn apply(&mut self, path: &ZnodePath, version: Option<Version>) -> bool {
        self.work += ZNODE_WORK;
        let Some(version) = version else {
            self.tree.remove(path);
            return true;
        };

        let record = to_record(&version, &mut self.data);
        self.tree.put_like(path, &record, &self.timeline.similar) != PutResult::Orphan
    }

    fn apply_deferred(&mut self) {
        // Parents come first.
        let mut versions = Vec::from_iter(std::mem::take(&mut self.deferred));
        versions.sort_unstable_by(|a, b| a.0.cmp(&b.0));

        for (path, version) in versions {
            self.apply(&path, version);
        }
    }

    fn tick_until(&mut self, until: Timestamp) {
        let tick_ms = self.timeline.tick_ms;

        while self.is_live() && self.state.ticked_at.millis_until(until) >= tick_ms {
            let idle_ms = self.state.changed_at.millis_until(self.state.ticked_at);
            let pause_ms = tick_ms.max(idle_ms / IDLE_TICK_DIVISOR);
            let at = Timestamp(self.state.ticked_at.0.saturating_add_unsigned(pause_ms));
            self.tick(at.min(until));
        }
    }

    fn tick(&mut self, at: Timestamp) {
        self.publish_all(at);
        if let Some(revision) = self.state.revision.tick(at) {
            self.set_revision(revision, Ends::new());
        }
        self.state.ticked_at = at;
        self.state.revisions_since_tick = 0;

        // The next revision inherits them only if they are computed by then, and the monitor runs on another thread.
        views::deadlocks(&self.state.revision);
        (self.observer)(ReplayEvent::Tick);
    }

    fn publish_all(&mut self, at: Timestamp) {
        self.apply_deferred();
        self.publish(at, Ends::new());
    }

    fn publish(&mut self, at: Timestamp, ends: Ends) {
        let revision = self
            .state
            .revision
            .next(self.tree.clone(), self.state.info.clone(), at);

        let before = &self.state.revision.tree;
        let expired = ends
            .iter()
            .filter(|(_, end)| **end == ContenderEnd::Expired)
            .filter_map(|(path, _)| Some((path.clone(), before.get(path)?.stat().czxid)));
        let expired: Vec<_> = expired.collect();
        let with_expiries =
            (!expired.is_empty()).then(|| revision.apply(Input::Expiries(expired), at));

        self.set_revision(revision, ends);
        if let Some(revision) = with_expiries {
            self.set_revision(revision, Ends::new());
        }
    }

    fn set_revision(&mut self, revision: Revision, ends: Ends) {
        self.state.revision = Arc::new(revision);
        self.state.revisions_since_tick += 1;
        self.work += REVISION_WORK;
        (self.observer)(ReplayEvent::Revision(self.state.revision.clone(), ends));
    }
}

fn is_sequential(path: &ZnodePath) -> bool {
    let digits = path.as_str().as_bytes().last_chunk::<10>();
    digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_digit))
}

/// `None` for a persistent znode, which has no owner to compare the session with.
fn contender_end(cause: DeleteCause, session: SessionId) -> Option<ContenderEnd> {
    match cause {
        DeleteCause::Owner => Some(ContenderEnd::Released),
        DeleteCause::OtherSession => Some(ContenderEnd::DeletedBy(session)),
        DeleteCause::SessionClosed => Some(ContenderEnd::SessionClosed),
        DeleteCause::SessionExpired => Some(ContenderEnd::Expired),
        DeleteCause::Client | DeleteCause::Server => None,
    }
}
