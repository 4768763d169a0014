//! The newest revision of the tree: [`Writer`] publishes it, [`Mirror`] reads it.

use std::sync::mpsc::SyncSender;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use zooscope_host::clock::{Clock, ClockReading};
use zooscope_model::{
    CommitMarker, Declarations, Difference, DifferenceKind, Explanations, Input, Lessons, Record,
    ReleasedHolder, Revision, SessionReport, StallPeriod, Tree, Znode, diff,
};
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::cluster::files::{Opening, OpeningStage};
use zooscope_protocol::cluster::memory::Oversize;
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::fact::mirror_error::{MirrorError, MirrorErrorCode};
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{
    Bytes, Capabilities, ClusterInfo, ClusterStatus, Finding, Node, PathPattern, RevisionId,
    SessionId, Stat, Timestamp, ZnodePath, Zxid,
};

use super::removals::{RemovalSender, Removals};
use super::tombstones::{Tombstone, Tombstones};
use super::{EarlierValues, Journal, Reader};
use crate::files::FilesReader;
use crate::options::Options;
use crate::zookeeper::{Error, SessionHandle};

/// How long callers wait for a stale mirror to become live again, for example after a burst of
/// writes, a slow answer or a new session.
const MAX_LAPSE: Duration = Duration::from_secs(10);
/// If ZooKeeper has not answered for longer than this, the time of a deletion counts as unknown,
/// because the deletion may be much older than its event.
const MAX_SILENCE_MS: u64 = 5_000;

/// Reads the mirror of one cluster.
#[derive(Debug, Clone)]
pub struct Mirror {
    state: Arc<MirrorState>,
    revisions: watch::Receiver<Arc<Revision>>,
}

#[derive(Debug)]
struct MirrorState {
    clock: Clock,
    revisions: watch::Sender<Arc<Revision>>,
    recorder: OnceLock<SyncSender<Arc<Revision>>>,
    /// This mutex is held while the next revision is made from the newest one. Readers don't wait
    /// for it.
    publishing: Mutex<()>,
    /// When the mirror's task last took a step while following changes.
    heartbeat: Mutex<Option<ClockReading>>,
    journal: Journal,
    values: EarlierValues,
    tombstones: Tombstones,
    removals: Removals,
    reader: Mutex<Option<Arc<Reader>>>,
    session_state: Mutex<SessionState>,
    /// The source of reads if the cluster shows a data directory. It is used instead of `reader`.
    files: OnceLock<Arc<FilesReader>>,
    last_answer: Mutex<Option<Timestamp>>,
    confirmed_at: Mutex<Option<Instant>>,
    scan_duration: Mutex<Option<Duration>>,
    scanned_batches: Mutex<u64>,
    oversize: Mutex<Option<Oversize>>,
}

/// The result of the mirror's attempts to open a session.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum SessionState {
    /// The first attempt is still running.
    #[default]
    Opening,
    /// The last attempt has succeeded, even if the session may not read the chroot.
    Open,
    /// The last attempt has succeeded, but the server has no quorum and is read-only.
    ReadOnly,
    LoginRefused,
    /// The session was lost, and every attempt since then has failed. `cause` is the reason for the
    /// last failure.
    Failing {
        since: ClockReading,
        cause: ConnectCause,
        /// Whether ZooKeeper has answered an earlier attempt. This is remembered because that
        /// session may have ended before any caller saw its state.
        has_answered: bool,
    },
}

impl SessionState {
    /// Whether ZooKeeper has answered any attempt so far.
    pub(crate) fn has_answered(self) -> bool {
        match self {
            Self::Opening => false,
            Self::Open | Self::ReadOnly | Self::LoginRefused => true,
            Self::Failing { has_answered, .. } => has_answered,
        }
    }
}

/// Statistics that are visible to every caller.
#[derive(Debug, Clone, Copy)]
pub struct MirrorStats {
    pub revision: RevisionId,
    pub znodes: u64,
    pub is_connected: bool,
    /// Whether the tree does not fit into memory. The mirror then counts as not connected.
    pub is_too_large: bool,
    /// Whether the mirror follows every change.
    pub is_live: bool,
    /// The age of the mirror in milliseconds. The mirror has all older changes that send an event
    /// or concern a known lock or queue. This is `None` before the first tree.
    pub stale_ms: Option<u64>,
    /// How long the last scan took, from its first request until the tree was published; `None`
    /// without a tree.
    pub scan_ms: Option<u64>,
}

/// Notifies its owner of new revisions and events, without returning them.
#[derive(Debug)]
pub struct ChangeReceiver {
    mirror: Mirror,
    events: watch::Receiver<u64>,
}

/// The only handle that can change the mirrored tree. Changes become visible with
/// [`Writer::publish`].
#[derive(Debug)]
pub(crate) struct Writer {
    pub(super) mirror: Mirror,
    pub(super) tree: Tree,
    pub(super) info: ClusterInfo,
    /// The time of ZooKeeper's last answer while the mirror was live.
    live_until: Timestamp,
    packing: PackingPolicy,
}

/// Creates the mirror of a cluster, and its only writer.
pub(crate) fn create(options: &Options, clock: Clock) -> (Writer, Mirror) {
    let now = clock.now();
    let info = ClusterInfo {
        name: options.name.clone(),
        connect: options.access.connect.to_string(),
        since: now,
        environment: options.environment.clone(),
        has_unencrypted_password: options.has_unencrypted_password,
        read_only: options.read_only,
        ..ClusterInfo::default()
    };
    let first = Revision::first(info, now)
        .with_thresholds(options.thresholds)
        .with_leave_out(options.leave_out.clone());
    let tree = first.tree.clone();
    let info = first.info.clone();
    let (sender, revisions) = watch::channel(Arc::new(first));
    let state = MirrorState {
        revisions: sender,
        recorder: OnceLock::new(),
        publishing: Mutex::default(),
        heartbeat: Mutex::default(),
        journal: Journal::new(
            options.journal_events,
            options.values_bytes > 0,
            clock.clone(),
        ),
        values: EarlierValues::new(options.values_bytes),
        tombstones: Tombstones::default(),
        removals: Removals::default(),
        reader: Mutex::default(),
        session_state: Mutex::default(),
        files: OnceLock::new(),
        last_answer: Mutex::default(),
        confirmed_at: Mutex::default(),
        scan_duration: Mutex::default(),
        scanned_batches: Mutex::default(),
        oversize: Mutex::default(),
        clock,
    };
    let mirror = Mirror {
        state: Arc::new(state),
        revisions,
    };
    mirror.declare(&options.declarations);

    (
        Writer {
            mirror: mirror.clone(),
            tree,
            live_until: now,
            packing: PackingPolicy::default(),
            info,
        },
        mirror,
    )
}

impl Mirror {
    /// The time without a step of the mirror after which the console counts as having been paused.
    /// A running mirror takes a step every second.
    pub(crate) const MIN_PAUSE_MS: u64 = 5_000;

    /// The newest revision. Before the first scan has completed, its tree is empty.
    pub fn current(&self) -> Arc<Revision> {
        self.revisions.borrow().clone()
    }

    /// Waits until a revision satisfies the condition or the time is up, and returns the newest
    /// revision in both cases.
    pub async fn wait_for(
        &self,
        timeout: Duration,
        condition: impl Fn(&Revision) -> bool,
    ) -> Arc<Revision> {
        let mut revisions = self.revisions.clone();
        let waiting = revisions.wait_for(|revision| condition(revision));
        match tokio::time::timeout(timeout, waiting).await {
            Ok(Ok(revision)) => revision.clone(),
            _ => self.current(),
        }
    }

    /// Returns the newest revision. If the mirror is stale, this first waits until it no longer is,
    /// but at most until it has been stale for ten seconds.
    pub async fn outwait_lapse(&self) -> Arc<Revision> {
        let is_stale = |revision: &Revision| revision.info.status == ClusterStatus::Stale;
        let revision = self.current();
        if !is_stale(&revision) || self.files().is_some() {
            return revision;
        }

        let lapse = Duration::from_millis(revision.info.since.millis_until(self.clock().now()));
        self.wait_for(MAX_LAPSE.saturating_sub(lapse), |revision| {
            !is_stale(revision)
        })
        .await
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.state.clock
    }

    pub(crate) fn files(&self) -> Option<&Arc<FilesReader>> {
        self.state.files.get()
    }

    /// Returns the paths at which applications kept keys or passwords, for the applications that
    /// were deleted during the history of a data directory. The list is empty for a live cluster.
    pub fn past_secrets(&self) -> Vec<PathPattern> {
        self.files()
            .map(|files| files.past_secrets())
            .unwrap_or_default()
    }

    /// Returns the journal, which has the newest changes of znodes and of the cluster's status.
    pub fn journal(&self) -> &Journal {
        &self.state.journal
    }

    /// The earlier values of changed znodes.
    pub fn values(&self) -> &EarlierValues {
        &self.state.values
    }

    /// Returns the last deletion at a path, or `None` if the znode may exist again.
    pub fn tombstone(&self, path: &ZnodePath) -> Option<Tombstone> {
        self.state.tombstones.get(path, &self.current().tree)
    }

    /// The mirror's own session, for single reads that bypass its rate limits. `None` while there
    /// is no session.
    pub fn session(&self) -> Option<SessionHandle> {
        self.reader().ok()?.session.handle().cloned()
    }

    pub(crate) fn session_state(&self) -> SessionState {
        *self.state.session_state.lock()
    }

    /// Returns a reader that reads from ZooKeeper no faster than the cluster's limits allow.
    ///
    /// # Errors
    /// Returns [`Error::NotConnected`] while there is no session, and [`Error::NotMirrored`] while
    /// the tree is too large.
    pub fn reader(&self) -> Result<Arc<Reader>, Error> {
        let reader = self.state.reader.lock().clone();
        reader.ok_or_else(|| match self.current().info.status {
            ClusterStatus::TooLarge => Error::NotMirrored,
            _ => Error::NotConnected,
        })
    }

    /// Returns the measurements of a tree that does not fit into memory, or `None` unless the
    /// status is [`ClusterStatus::TooLarge`]. A new revision is published whenever they change.
    pub fn oversize(&self) -> Option<Oversize> {
        let is_too_large = self.current().info.status == ClusterStatus::TooLarge;
        let oversize = self.state.oversize.lock().clone();
        oversize.filter(|_| is_too_large)
    }

    /// Returns the mirror's statistics, in constant time.
    pub fn stats(&self) -> MirrorStats {
        let revision = self.current();
        MirrorStats {
            revision: revision.id,
            znodes: revision.tree.len(),
            is_connected: self.session().is_some(),
            is_too_large: revision.info.status == ClusterStatus::TooLarge,
            is_live: revision.info.status.allows_actions(),
            stale_ms: self
                .state
                .confirmed_at
                .lock()
                .map(|at| at.elapsed().as_millis() as u64),
            scan_ms: self
                .state
                .scan_duration
                .lock()
                .map(|duration| duration.as_millis() as u64),
        }
    }

    /// Subscribes to new revisions and events. The receiver may fire once for changes from before
    /// this call.
    pub fn changes(&self) -> ChangeReceiver {
        ChangeReceiver {
            mirror: self.clone(),
            events: self.journal().newest(),
        }
    }

    /// Returns the time of ZooKeeper's last answer, minus the time that the oldest unapplied change
    /// had waited by then. Unlike [`MirrorStats::stale_ms`], this moves with each answer, without
    /// proof that the mirror has all earlier changes.
    pub(crate) fn last_answer(&self) -> Option<Timestamp> {
        *self.state.last_answer.lock()
    }

    /// Notes that the tree has all changes from before `at`, as far as they send an event or
    /// concern a known lock or queue. [`MirrorStats::stale_ms`] counts from this time.
    pub(super) fn confirm(&self, at: Instant) {
        *self.state.confirmed_at.lock() = Some(at);
    }

    /// Notes that ZooKeeper has answered. `lag` is how far the tree is behind that answer.
    pub(super) fn record_answer(&self, lag: Duration) {
        *self.state.last_answer.lock() = Some(self.clock().ago(lag));
    }

    /// Returns a counter that grows while a scan makes progress.
    pub(crate) fn scanned_batches(&self) -> u64 {
        *self.state.scanned_batches.lock()
    }

    pub(super) fn record_scanned_batch(&self) {
        *self.state.scanned_batches.lock() += 1;
    }

    pub(super) fn record_scan(&self, duration: Duration) {
        *self.state.scan_duration.lock() = Some(duration);
    }

    /// Reads a znode directly from ZooKeeper. The result has no recipe. If the console may not read
    /// the znode, the result has no data, and perhaps no ACL and no stat.
    ///
    /// If the mirror's copy turns out to differ, the mirror is told to read the znode again.
    ///
    /// # Errors
    /// Returns the errors of [`Self::reader`], [`Error::NoNode`], or the error of a failed request.
    pub async fn read_node(&self, path: &ZnodePath) -> Result<Node, Error> {
        if let Some(files) = self.files().cloned() {
            let path = path.clone();
            let read = tokio::task::spawn_blocking(move || files.node(&path, files.until()));
            let node = read
                .await
                .map_err(|error| Error::Client(error.to_string()))?;
            return node.ok_or(Error::NoNode);
        }

        let reader = self.reader()?;
        let acl = reader.acl(path).await.ok().map(|(acl, _)| acl);
        let answer = reader.data(path).await;

        // If the mirror's copy differs, have it read again now. The background search for changes
        // without an event may take an hour to reach this znode.
        let mirrored = self
            .current()
            .tree
            .get(path)
            .map(|znode| znode.readable().then(|| znode.stat()));
        let is_mirrored = match &answer {
            Ok((_, stat)) => mirrored == Some(Some(*stat)),
            Err(Error::NoAuth) => mirrored == Some(None),
            Err(_) => mirrored.is_none(),
        };
        if !is_mirrored {
            reader.callers.suspect(vec![path.clone()]);
        }

        let (data, stat, readable) = match answer {
            Ok((data, stat)) => (data, stat, true),
            Err(Error::NoAuth) => (
                Some(Vec::new()),
                self.private_stat(&reader, path).await?,
                false,
            ),
            Err(error) => return Err(error),
        };

        let path = path.clone();
        Ok(Node {
            path,
            stat,
            readable,
            is_null: data.is_none(),
            data: Bytes(data.unwrap_or_default()),
            truncated: false,
            acl,
            recipe: None,
            application: None,
            part_of: None,
            left_out: None,
        })
    }

    /// Returns the stat of a znode that the console may not read. It first waits up to a second for
    /// the mirror to drop its copy of the znode's data.
    async fn private_stat(&self, reader: &Reader, path: &ZnodePath) -> Result<Stat, Error> {
        let has_data = |revision: &Revision| revision.tree.get(path).is_some_and(Znode::readable);
        let revision = self
            .wait_for(Duration::from_secs(1), |revision| !has_data(revision))
            .await;

        match reader.session.stat(path).await {
            Err(Error::NoAuth) => {
                let known = revision
                    .tree
                    .get(path)
                    .filter(|znode| !znode.stat().is_known());
                Ok(known.map_or_else(
                    || Record::private(path, None, self.clock().now()).stat,
                    |znode| znode.stat(),
                ))
            }
            stat => stat?.ok_or(Error::NoNode),
        }
    }

    /// Rereads znodes after an ACL change, which fires no watch.
    pub async fn read_again(&self, paths: Vec<ZnodePath>) {
        // Without a session there is nothing to do, because the next session scans the whole tree.
        let Ok(reader) = self.reader() else { return };
        reader.session.sync().await.ok();
        reader.callers.suspect(paths);
    }

    /// Whether the revision has this znode, and not another one that was created at the same path.
    pub fn contains(revision: &Revision, path: &ZnodePath, czxid: Zxid) -> bool {
        revision
            .tree
            .get(path)
            .is_some_and(|znode| znode.stat().czxid == czxid)
    }

    /// Recognizes locks and queues by these declared recipes from now on.
    pub fn declare(&self, declarations: &Arc<Declarations>) {
        self.publish(|newest| {
            (newest.declarations() != declarations).then(|| {
                newest.apply(
                    Input::Declarations(declarations.clone()),
                    self.clock().now(),
                )
            })
        });
    }

    /// Restores what an earlier run of the console has learned about the usual durations of holds,
    /// claims and pauses.
    pub(crate) fn restore_lessons(&self, holds: Lessons) {
        self.publish(|newest| {
            (*newest.lessons() != holds)
                .then(|| newest.apply(Input::Lessons(holds), self.clock().now()))
        });
    }

    /// Adds the former holders of locks that an operator has released. Such a client may still act
    /// as the holder, so it is reported until its session ends. Each holder replaces an earlier
    /// entry of its session and znode, because an action and its marker both report the same
    /// release.
    pub fn add_released_holders(&self, holders: &[ReleasedHolder]) {
        self.publish(|newest| {
            let mut all = newest.released_holders.to_vec();
            for holder in holders {
                all.retain(|it| (it.session, &it.znode) != (holder.session, &holder.znode));
                all.push(holder.clone());
            }
            (!holders.is_empty())
                .then(|| newest.apply(Input::ReleasedHolders(all), self.clock().now()))
        });
    }

    /// Stops reporting the released holders of a lock.
    pub fn dismiss_released_holders(&self, lock: &ZnodePath) {
        self.publish(|newest| {
            let mut holders = newest.released_holders.to_vec();
            holders.retain(|holder| holder.lock != *lock);
            Some(newest.apply(Input::ReleasedHolders(holders), self.clock().now()))
        });
    }

    /// Stops reporting the finding of a dismissed incident. See [`Input::Dismissal`].
    pub(crate) fn dismiss(&self, finding: &Finding) {
        self.publish(|newest| Some(newest.apply(Input::Dismissal(finding), self.clock().now())));
    }

    /// Notes that a znode was deleted because its session expired, which may have left an election
    /// without a leader.
    pub fn record_expiry(&self, znode: &ZnodePath, czxid: Zxid) {
        let expiry = Input::Expiries(vec![(znode.clone(), czxid)]);
        self.publish(|newest| Some(newest.apply(expiry, self.clock().now())));
    }

    /// Notes that the znodes with these czxids were removed by force, so that the model does not
    /// learn their durations as normal.
    pub fn record_forced_ends(&self, czxids: impl IntoIterator<Item = Zxid>) {
        self.publish(|newest| {
            Some(newest.apply(
                Input::ForcedEnds(Vec::from_iter(czxids)),
                self.clock().now(),
            ))
        });
    }

    /// Announces transactions by the paths of their markers. See [`Input::AwaitedMarkers`].
    pub fn await_markers(&self, markers: Vec<ZnodePath>) {
        if !markers.is_empty() {
            self.publish(|newest| {
                Some(newest.apply(Input::AwaitedMarkers(markers), self.clock().now()))
            });
        }
    }

    /// Reports the end of a transaction of this console. See [`Input::OwnTransaction`].
    pub fn end_transaction(
        &self,
        marker: &ZnodePath,
        commit: Option<(&CommitMarker, &[ZnodePath])>,
    ) {
        self.publish(|newest| {
            Some(newest.apply(Input::OwnTransaction(marker, commit), self.clock().now()))
        });
    }

    /// Tells the model which of these deleted znodes it must not count as items of a queue. See
    /// [`Input::OtherChildren`].
    pub(super) fn skip_other_children<'a>(&self, deleted: impl Iterator<Item = &'a ZnodePath>) {
        let current = self.current();
        let others = deleted.filter(|path| current.is_other_child(path));
        let others = Vec::from_iter(others.cloned());

        if !others.is_empty() {
            self.publish(|newest| {
                Some(newest.apply(Input::OtherChildren(others), self.clock().now()))
            });
        }
    }

    /// Makes the model forget the long durations of an incident that an operator has marked as a
    /// fault, so that they no longer count as ordinary. See [`Input::Fault`].
    pub(crate) fn forget_examples(&self, stalls: &StallPeriod<'_>, lesson: Option<Lesson>) {
        self.publish(|newest| Some(newest.apply(Input::Fault(stalls, lesson), self.clock().now())));
    }

    /// Names these sessions by their pods or hosts from now on. `None` removes a location.
    pub fn set_locations(&self, changes: Vec<(SessionId, Option<Location>)>) {
        self.publish(|newest| {
            (!changes.is_empty())
                .then(|| newest.apply(Input::Locations(changes), self.clock().now()))
        });
    }

    /// Replaces the explanations of locks and queues. See [`Input::Explanations`].
    pub(crate) fn set_explanations(&self, explanations: Explanations) {
        self.publish(|newest| {
            (*newest.explanations() != explanations)
                .then(|| newest.apply(Input::Explanations(explanations), self.clock().now()))
        });
    }

    /// Publishes the progress of the next stage of opening a data directory.
    pub fn report_opening(&self, opening: Opening) {
        self.publish(|newest| {
            let info = ClusterInfo {
                opening: Some(Box::new(opening)),
                ..newest.info.clone()
            };
            (info != newest.info).then(|| newest.next(newest.tree.clone(), info, newest.at))
        });
    }

    /// Sends each new revision to a recorder. A slow recorder misses revisions.
    pub(crate) fn record_to(&self, recorder: SyncSender<Arc<Revision>>) {
        self.state.recorder.set(recorder).ok();
    }

    /// Reports to `sender` each znode that an action of any console deletes. A slow receiver misses
    /// some.
    pub(crate) fn send_removals_to(&self, sender: RemovalSender) {
        self.state.removals.send_to(sender);
    }

    pub(super) fn removals(&self) -> &Removals {
        &self.state.removals
    }

    /// Shows the address of the console that sends the alerts while this one stands by.
    pub fn set_alert_sender(&self, sender: Option<String>) {
        self.publish(|newest| {
            let info = ClusterInfo {
                alert_sender: sender,
                ..newest.info.clone()
            };
            (info != newest.info)
                .then(|| newest.next(newest.tree.clone(), info, self.clock().now()))
        });
    }

    pub(super) fn record_heartbeat(&self) {
        *self.state.heartbeat.lock() = Some(self.clock().read());
    }

    /// Marks a live mirror as stale if its task has stopped taking steps. The task makes the mirror
    /// live again once it has caught up.
    pub(crate) fn check_heartbeat(&self) {
        let newest = self.current();
        let heartbeat = *self.state.heartbeat.lock();

        if let Some(last) = heartbeat
            && last.instant.elapsed() >= Duration::from_millis(Self::MIN_PAUSE_MS)
            && newest.info.status == ClusterStatus::Live
        {
            self.interrupt(&newest, MirrorError::Paused { since: last.time });
        }
    }

    /// Stops the mirror for good after a task of the cluster has failed, by publishing a final
    /// revision that is not live.
    pub(crate) fn halt(&self, failed_task: &str) {
        let task = Verbatim::new(failed_task);
        let error = MirrorError::TaskFailed { task };
        while !self.interrupt(&self.current(), error.clone()) {}

        // Reset the session state. It is no longer updated, so its last value could wrongly begin
        // or end an outage.
        *self.state.session_state.lock() = SessionState::Opening;
        *self.state.reader.lock() = None;
    }

    /// Returns whether this is the final revision after a task of the cluster has failed.
    pub(crate) fn is_halted(revision: &Revision) -> bool {
        revision.info.error.as_ref().map(Statement::code) == Some(MirrorErrorCode::TaskFailed)
    }

    /// Publishes a revision that is not live and has this error. Returns `false` if `newest` is no
    /// longer the newest revision. This does not lock `publishing`, because a hung task may hold
    /// that mutex.
    fn interrupt(&self, newest: &Arc<Revision>, error: MirrorError) -> bool {
        let now = self.clock().now();
        let status = match newest.info.status.is_without_tree() {
            true => ClusterStatus::Connecting,
            false => ClusterStatus::Stale,
        };
        let info = ClusterInfo {
            status,
            since: now,
            error: Some(error.into()),
            ..newest.info.clone()
        };

        self.replace(
            newest,
            &Arc::new(newest.next(newest.tree.clone(), info, now)),
        )
    }

    /// Calls `next` with the newest revision and publishes the result, unless that is `None`.
    /// Returns the revision that is the newest afterwards.
    ///
    /// The mutex `publishing` keeps other publishers out, except for [`Self::interrupt`]. If an
    /// interruption gets in first, the new revision is rebuilt on top of it. Nothing is published
    /// after a halt.
    fn publish(&self, next: impl FnOnce(&Revision) -> Option<Revision>) -> Arc<Revision> {
        let _publishing = self.state.publishing.lock();
        let mut newest = self.current();
        let Some(mut next) = next(&newest).map(Arc::new) else {
            return newest;
        };

        while !Self::is_halted(&newest) && !self.replace(&newest, &next) {
            // An interruption was published in the meantime, with the number that `next` has. Give
            // `next` the following number, and keep the status of the interruption.
            newest = self.current();
            next = Arc::new(next.next(next.tree.clone(), newest.info.clone(), newest.at));
        }
        self.current()
    }

    /// Makes `next` the newest revision and sends it to the recorder. Does nothing and returns
    /// `false` if `newest` has already been replaced.
    fn replace(&self, newest: &Arc<Revision>, next: &Arc<Revision>) -> bool {
        self.state.revisions.send_if_modified(|current| {
            if !Arc::ptr_eq(current, newest) {
                return false;
            }

            *current = next.clone();
            if let Some(recorder) = self.state.recorder.get() {
                recorder.try_send(next.clone()).ok();
            }
            true
        })
    }
}

impl ChangeReceiver {
    /// Waits for a new revision. With `includes_events`, a new event in the journal also ends the
    /// wait.
    pub async fn changed(&mut self, includes_events: bool) {
        // Neither receiver can fail, because the mirror keeps both senders alive.
        tokio::select! {
            _ = self.mirror.revisions.changed() => {}
            _ = self.events.changed(), if includes_events => {}
        }
    }
}

impl Writer {
    /// Publishes that this cluster shows a data directory whose tree has not been read yet.
    pub(crate) fn expect_files(&mut self, stage: Option<OpeningStage>) {
        self.info.status = ClusterStatus::Scanning;
        self.info.capabilities = Capabilities::DATA_DIRECTORY;
        self.info.opening = stage.map(|stage| Box::new(stage.into()));
        self.publish();
    }

    /// Publishes the final revision of a data directory. The tree never changes afterwards.
    pub(crate) fn finish(self, files: Arc<FilesReader>, revision: Revision) {
        self.mirror.state.files.set(files).ok();
        self.mirror.record_answer(Duration::ZERO);
        self.mirror.confirm(Instant::now());
        self.mirror.publish(|_| Some(revision));
    }

    /// Publishes the status if it has changed.
    pub(super) fn set_status(&mut self, status: ClusterStatus, error: Option<MirrorError>) {
        if self.change_status(status, error) {
            self.publish();
        }
    }

    /// Publishes an empty tree with this status. The old tree's memory is freed only when all
    /// readers have dropped their earlier revisions.
    pub(super) fn drop_tree(&mut self, status: ClusterStatus, error: Option<MirrorError>) {
        self.change_status(status, error);
        self.info.znodes = 0;
        self.info.expected = 0;
        self.info.fallback = None;
        self.info.has_private_znodes = false;
        self.packing = PackingPolicy::default();
        self.mirror.state.tombstones.clear();
        self.mirror.state.values.clear();
        self.mirror.journal().forget_values(None);
        *self.mirror.state.scan_duration.lock() = None;

        let now = self.mirror.clock().now();
        let published = self.mirror.publish(|newest| {
            Some(newest.apply(Input::NoTree(Box::new(self.info_after(newest))), now))
        });
        self.tree = published.tree.clone();
    }

    pub(super) fn set_oversize(&mut self, oversize: Oversize) {
        *self.mirror.state.oversize.lock() = Some(oversize);
        self.publish();
    }

    /// Sets the status and the error without publishing them. Returns whether either has changed.
    fn change_status(&mut self, status: ClusterStatus, error: Option<MirrorError>) -> bool {
        let statement = error.clone().map(Statement::from);
        if self.info.status == status && self.info.error == statement {
            return false;
        }

        if self.info.status != status {
            self.info.since = self.mirror.clock().now();
            self.mirror
                .journal()
                .record(None, EventNote::Status { status, error });
        }

        self.info.status = status;
        self.info.error = statement;
        true
    }

    pub(super) fn set_reader(&mut self, reader: Option<Arc<Reader>>) {
        self.info.session = reader.as_ref().map(|reader| reader.session.id());
        *self.mirror.state.reader.lock() = reader;

        // Release the pending events of the previous session now. Otherwise they would wait until
        // the next session publishes a revision.
        self.mirror.journal().list_all();
        self.mirror.removals().interrupt();
    }

    pub(super) fn set_session_state(&self, state: SessionState) {
        *self.mirror.state.session_state.lock() = state;
    }

    /// Publishes the tree and the status as the next revision.
    ///
    /// The tree is first compared with the previous revision. Deleted znodes and replaced values
    /// are recorded before publishing, so that a reader of the new revision finds them. The journal
    /// is updated afterwards, because the meaning of an event depends on both revisions.
    pub(super) fn publish(&mut self) {
        if self.packing.is_due(self.tree.len()) {
            self.tree = self.tree.repacked();
        }

        let tree = self.tree.clone();
        let before = self.mirror.current();

        if before.info.status == ClusterStatus::Live {
            self.live_until = self.mirror.last_answer().unwrap_or(self.live_until);
        }

        // Skip the comparison after the first scan. That scan replaces no values, and the
        // differences would list every znode.
        let differences = match before.info.status {
            ClusterStatus::Scanning => Vec::new(),
            _ => diff(&before.tree, &tree),
        };
        self.record_deletions(&before, &differences);

        let (journal, values) = (self.mirror.journal(), self.mirror.values());
        let private = values.record(&before.tree, &tree, &differences);
        if !private.is_empty() {
            journal.forget_values(Some(&private));
        }

        let published = self.mirror.publish(|newest| {
            Some(newest.next(tree, self.info_after(newest), self.mirror.clock().now()))
        });
        self.info.znodes = published.info.znodes;
        journal.explain(&before, &published, &differences, |_| None);

        let has_events = self.info.fallback.is_none() && self.info.status == ClusterStatus::Live;
        self.mirror
            .removals()
            .note_changes((&before, &published.tree), &differences, has_events);
    }

    /// Returns the `ClusterInfo` for the next revision. It is the writer's own, except for
    /// `alert_sender`, which is set through the [`Mirror`].
    fn info_after(&self, newest: &Revision) -> ClusterInfo {
        ClusterInfo {
            alert_sender: newest.info.alert_sender.clone(),
            ..self.info.clone()
        }
    }

    /// Adds a tombstone for each deleted znode among the differences.
    fn record_deletions(&self, before: &Revision, differences: &[Difference]) {
        let at = self.mirror.clock().now();
        let was_following = before.info.status == ClusterStatus::Live
            && self.live_until.millis_until(at) <= MAX_SILENCE_MS;

        // If the mirror was not following every change, the deletions may be older than they seem.
        // `after` is then their earliest possible time.
        let after = match before.info.fallback {
            Some(fallback) => Some(fallback.scanned_at.min(self.live_until)),
            None => (!was_following).then_some(self.live_until),
        };

        for Difference { path, kind } in differences {
            if *kind == DifferenceKind::Deleted
                && let Some(znode) = before.tree.get(path)
            {
                let owner = znode.stat().owner();
                let address = owner.and_then(|owner| before.session_report.client_address(owner));
                let tombstone = Tombstone {
                    path: path.clone(),
                    stat: znode.stat(),
                    address: address.map(str::to_owned),
                    last_revision_at: before.at,
                    at,
                    after,
                };
                self.mirror.state.tombstones.add(tombstone, &self.tree);
            }
        }
    }

    /// Publishes a simulated tree as live. `None` keeps the tree and makes the mirror stale.
    pub(crate) fn simulate(&mut self, tree: Option<Tree>) {
        let status = tree
            .as_ref()
            .map_or(ClusterStatus::Stale, |_| ClusterStatus::Live);
        self.change_status(status, None);
        self.tree = tree.unwrap_or_else(|| self.tree.clone());

        let now = self.mirror.clock().now();
        self.mirror
            .publish(|newest| Some(newest.next(self.tree.clone(), self.info.clone(), now)));
    }

    pub(super) fn publish_session_report(&self, report: Arc<SessionReport>) {
        self.mirror.publish(|newest| {
            (*newest.session_report != *report)
                .then(|| newest.apply(Input::Sessions(report), self.mirror.clock().now()))
        });
    }

    /// Publishes time-dependent values, such as rates.
    pub(crate) fn tick(&mut self) {
        self.mirror.journal().list_overdue();

        // The heartbeat check may have marked the mirror as stale after a delay that was too short
        // for this task to notice. Publish the writer's own status again.
        if self.mirror.current().info.status != self.info.status {
            return self.publish();
        }

        self.mirror
            .publish(|newest| newest.tick(self.mirror.clock().now()));
    }
}

/// Decides when to repack a tree that has shrunk to less than a quarter of its largest size.
/// Repacking costs time, but frees memory.
#[derive(Debug, Default)]
struct PackingPolicy {
    /// The largest size of the tree since it was packed.
    max_znodes: u64,
}

impl PackingPolicy {
    /// Smaller trees are not worth packing.
    const MIN_ZNODES: u64 = 50_000;
    const SHRINK_FACTOR: u64 = 4;

    fn is_due(&mut self, znodes: u64) -> bool {
        let due =
            self.max_znodes >= Self::MIN_ZNODES && znodes < self.max_znodes / Self::SHRINK_FACTOR;
        self.max_znodes = if due {
            znodes
        } else {
            self.max_znodes.max(znodes)
        };
        due
    }
}

#[cfg(test)]
mod tests {
    use zooscope_model::Coverage;

    use super::*;

    #[test]
    fn deletion_has_a_time_only_with_evidence() {
        let parent = ZnodePath::parse("/a").unwrap();
        let child = ZnodePath::parse("/a/b").unwrap();
        let record = |readable| Record {
            readable,
            ..Record::default()
        };

        for (status, is_readable, has_exact_time) in [
            (ClusterStatus::Live, true, Some(true)),
            (ClusterStatus::Stale, true, Some(false)),
            (ClusterStatus::Live, false, None),
        ] {
            let (mut writer, mirror) =
                create(&Options::for_tests(), Clock::new(Timestamp::default));
            let empty = writer.tree.clone();
            writer.tree.put(&parent, record(true));
            writer.tree.put(&child, record(true));
            writer.set_status(status, None);
            assert!(mirror.tombstone(&child).is_none());

            writer.tree = empty;
            writer.tree.put(&parent, record(is_readable));
            writer.publish();

            let tombstone = mirror.tombstone(&child);
            assert_eq!(tombstone.map(|found| found.after.is_none()), has_exact_time);
        }
    }

    #[test]
    fn first_scan_records_no_earlier_values() {
        let (mut writer, mirror) = create(&Options::for_tests(), Clock::new(Timestamp::default));
        let path = ZnodePath::parse("/a").unwrap();

        for (version, status) in (0..).zip([
            ClusterStatus::Scanning,
            ClusterStatus::Live,
            ClusterStatus::Live,
        ]) {
            let stat = Stat {
                version,
                ..Stat::default()
            };
            writer.tree.put(
                &path,
                Record {
                    stat,
                    data: Arc::default(),
                    is_null: false,
                    readable: true,
                    coverage: Coverage::Full,
                },
            );
            writer.info.status = status;

            writer.publish();
        }

        let versions: Vec<_> = mirror
            .values()
            .get(&path)
            .iter()
            .map(|value| value.stat.version)
            .collect();
        assert_eq!(versions, [1], "the scan replaced version 0");
    }

    #[test]
    fn tree_is_packed_after_it_shrank_to_a_quarter() {
        let mut packing = PackingPolicy::default();
        let due = [
            10, 1, 400_000, 100_000, 99_999, 99_999, 30_000, 24_999, 24_998, 6_000, 1,
        ]
        .map(|znodes| packing.is_due(znodes));

        assert_eq!(
            due,
            [
                false, false, false, false, true, false, false, false, true, false, false
            ],
            "small trees are never packed, large ones once for each time they shrink"
        );
    }
}
