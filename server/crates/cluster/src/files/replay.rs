//! Turns transactions into revisions. Each transaction that touches a lock or an ephemeral znode
//! gets its own revision. Other changes are deferred until the next *tick*: a periodic step in the
//! time of the files, usually once a second, that publishes all changes and updates rates.
//!
//! The result depends only on the files, so a replay from a checkpoint gives the same revisions as
//! the first replay.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use zooscope_model::{
    CommitMarker, Input, PutResult, Revision, SessionReport, Tree, may_mark_secrets,
    secrets_marked_by, views,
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

/// While there are no transactions, the pause until the next tick is the idle time so far divided
/// by this number. So an idle month needs only about 115 ticks.
const IDLE_TICK_DIVISOR: u64 = 8;
/// After this many revisions since the last tick, a transaction on a known lock publishes only its
/// own changes. Changes elsewhere in the tree then wait for the next tick.
const WHOLE_REVISIONS_PER_TICK: u32 = if cfg!(test) { 5 } else { 100 };
/// Once this many znodes have deferred changes, they are published without waiting for the next
/// tick.
const MAX_DEFERRED: usize = 5_000;

/// The estimated cost of making a revision, as a multiple of the cost of reading one transaction.
/// The replay adds up such costs to decide when the next checkpoint is due.
const REVISION_WORK: u64 = 20;
/// The estimated cost of applying one znode, in the same unit as [`REVISION_WORK`].
const ZNODE_WORK: u64 = 5;
/// The work between two checkpoints, which takes about a tenth of a second. Tests use a lower
/// value, so that their small files have checkpoints too.
const WORK_PER_CHECKPOINT: u64 = if cfg!(test) { 600 } else { 100_000 };

/// The cause of each deletion, by the path of the deleted znode.
pub(crate) type Ends = HashMap<ZnodePath, ContenderEnd>;

/// What a replay passes on to the recorder.
#[derive(Debug)]
pub(crate) enum ReplayEvent {
    /// A change of a znode, sent before the revision that includes it. Only the changes near the
    /// end of the files are sent.
    Change(Box<Change>, Timestamp),
    /// The next revision, with the causes of its deletions. Revisions are sent in the order of
    /// their ids.
    Revision(Arc<Revision>, Ends),
    /// A tick has passed, and its revision has just been sent.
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
    /// The working tree, which may have changes that are not published as a revision yet.
    tree: Tree,
    /// The newest version of each changed znode that has not been applied to `tree` yet. `None`
    /// stands for a deletion.
    deferred: HashMap<ZnodePath, Option<Version>, RandomState>,
    /// The estimated work done since the last checkpoint.
    work: u64,
    observer: &'a mut dyn FnMut(ReplayEvent),
}

/// How soon a transaction must appear in a revision. The variants are ordered from least to most
/// urgent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    NextTick,
    /// The transaction is published at once, but deferred changes elsewhere in the tree can wait.
    KnownLock,
    /// The transaction is published at once, together with all deferred changes.
    WithWholeTree,
}

impl ReplayState {
    /// Creates the state from which a replay starts. `empty` provides the cluster's settings, and
    /// `tree` is the tree at `position`.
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

    /// Returns the next state from which a replay can resume, or `None` when it has reached
    /// `until`.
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

    /// Runs the ticks that are due before the next transaction, and then applies that transaction.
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

    /// Marks the revision as lying in a gap of the recording. The requested time can be in a gap
    /// even if the state after the previous transaction is exact.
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

    /// Returns the final revision after [`Self::stop_at`], with the session timeouts added. The
    /// files have no other details about sessions.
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

    /// Returns whether the replay is outside a gap. In a gap, the tree may be one that never
    /// existed on the server.
    fn is_live(&self) -> bool {
        self.state.info.status == ClusterStatus::Live
    }

    /// Begins a gap one millisecond after the last transaction, but no later than `next_at`, the
    /// time of the next transaction.
    fn begin_gap(&mut self, next_at: Timestamp) {
        self.publish_all(self.state.changed_at);

        let since = Timestamp(self.state.changed_at.0 + 1).min(next_at);
        self.set_status(ClusterStatus::Stale);
        self.publish_all(since);
    }

    /// Goes through the changes of the current transaction. Returns how soon they must be
    /// published, and why each deleted znode was deleted.
    fn read_changes(&mut self) -> (Urgency, Ends) {
        let is_busy = self.state.revisions_since_tick >= WHOLE_REVISIONS_PER_TICK;
        let mut urgency = Urgency::NextTick;
        let mut ends = Ends::new();
        let mut other_children = Vec::new();

        while let Some(change) = self.playback.next_change() {
            // A znode with a deferred change cannot be part of a lock: it was in none when it was
            // deferred, and recognising a new lock would have applied the change.
            let is_in_lock = !self.deferred.contains_key(&change.path)
                && self.state.revision.is_part_of_lock(&change.path);
            if is_in_lock && is_busy {
                urgency = urgency.max(Urgency::KnownLock);
            } else if is_in_lock || change.ephemeral_owner.is_some() {
                urgency = Urgency::WithWholeTree;
            }

            // A job may delete its marker again before the next tick.
            if CommitMarker::is_at(&change.path) {
                urgency = Urgency::WithWholeTree;
            }

            if let Effect::Deleted(cause) = change.kind {
                self.remember_secrets(&change.path);
                if self.state.revision.is_other_child(&change.path) {
                    other_children.push(change.path.clone());
                }
                ends.extend(
                    contender_end(cause, change.session).map(|end| (change.path.clone(), end)),
                );
            }
            if self.timeline.is_in_journal(change.position) {
                (self.observer)(ReplayEvent::Change(Box::new(change), self.state.changed_at));
            }
        }

        if !other_children.is_empty() {
            let revision = &self.state.revision;
            let next = revision.apply(Input::OtherChildren(other_children), revision.at);
            self.set_revision(next, Ends::new());
        }
        (urgency, ends)
    }

    /// Remembers where an application keeps secrets, before a deletion that may remove the
    /// application. Checking only the revisions is not enough, because an application can come and
    /// go between two of them.
    fn remember_secrets(&mut self, deleted: &ZnodePath) {
        if may_mark_secrets(deleted) {
            self.apply_deferred();
            self.timeline
                .remember_secrets(secrets_marked_by(&self.tree, deleted));
        }
    }

    /// Applies or defers the new znode versions of the current transaction. Returns the
    /// transaction's urgency, which may be higher than the one passed in.
    fn read_versions(&mut self, mut urgency: Urgency) -> Urgency {
        // A transaction lists a new znode right after its parent. So if the previous znode now has
        // exactly one child, the current znode is the first child of a directory that was empty.
        let mut was_empty = false;

        while let Some((path, version)) = self.playback.next_version() {
            let stat = version.map(|version| version.stat());
            let is_first_child = was_empty && stat.is_some_and(|stat| stat.version == 0);
            was_empty = stat.is_some_and(|stat| stat.num_children == 1);

            // Publish the first item of an unknown queue at once. A queue that is nearly always
            // empty would not be recognised from the ticks alone.
            if urgency == Urgency::NextTick
                && is_first_child
                && is_sequential(&path)
                && !self.state.revision.is_part_of_queue(&path)
            {
                urgency = Urgency::WithWholeTree;
            }

            // A change to a known lock goes straight into the tree, ahead of the deferred changes.
            // If that fails because the znode's parent is still deferred, all changes must be
            // published.
            if urgency == Urgency::KnownLock {
                self.deferred.remove(&path);
                if self.apply(&path, version) {
                    continue;
                }
                urgency = Urgency::WithWholeTree;
            }

            // A znode that was created and deleted while deferred never has to reach the tree.
            if version.is_none() && self.tree.get(&path).is_none() {
                self.deferred.remove(&path);
            } else {
                self.deferred.insert(path, version);
            }
        }
        urgency
    }

    /// Applies one znode version to the tree. Returns `false` if the znode's parent is missing.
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
        // Sort by path, so that parents are applied before their children.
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

        // Compute the deadlocks now, instead of leaving that to the monitor's thread. The next
        // revision inherits them only if they have been computed by then.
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

        // If contenders were deleted because their session expired, a second revision follows that
        // marks them as expired. Each is identified by its path and its `czxid`.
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

/// Returns how a contender ended, given the cause of its deletion. Returns `None` for a persistent
/// znode, because it has no owner to compare the deleting session with.
fn contender_end(cause: DeleteCause, session: SessionId) -> Option<ContenderEnd> {
    match cause {
        DeleteCause::Owner => Some(ContenderEnd::Released),
        DeleteCause::OtherSession => Some(ContenderEnd::DeletedBy(session)),
        DeleteCause::SessionClosed => Some(ContenderEnd::SessionClosed),
        DeleteCause::SessionExpired => Some(ContenderEnd::Expired),
        DeleteCause::Client | DeleteCause::Server => None,
    }
}
