//! The newest revision of the tree: [`Writer`] publishes it, [`Mirror`] reads it.

use std::collections::BTreeMap;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use zooscope_host::clock::{Clock, ClockReading};
use zooscope_model::{
    Declarations, Difference, DifferenceKind, Input, Lessons, Record, ReleasedHolder, Revision,
    SessionReport, StallPeriod, Tree, Znode, diff,
};
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::cluster::files::{Opening, OpeningStage};
use zooscope_protocol::cluster::memory::Oversize;
use zooscope_protocol::fact::limit::Lesson;
use zooscope_protocol::fact::mirror_error::{MirrorError, MirrorErrorCode};
use zooscope_protocol::fact::wait_cause::WaitCause;
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{
    Bytes, Capabilities, ClusterInfo, ClusterStatus, Node, PathPattern, RevisionId, SessionId,
    Stat, Timestamp, ZnodePath, Zxid,
};

use super::removals::{RemovalSender, Removals};
use super::tombstones::{Tombstone, Tombstones};
use super::{EarlierValues, Journal, Reader};
use crate::files::FilesReader;
use crate::options::Options;
use crate::zookeeper::{Error, SessionHandle};

/// How long a stale mirror may still be expected to become live, as after a burst of writes, a slow answer or a new session.
const MAX_LAPSE: Duration = Duration::from_secs(10);
/// After a longer time without an answer, a change may be much older than its event.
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
    /// Held while the next revision is made from the newest one. Readers don't wait for it.
    publishing: Mutex<()>,
    /// The last step of the mirror's task while it followed changes.
    heartbeat: Mutex<Option<ClockReading>>,
    journal: Journal,
    values: EarlierValues,
    tombstones: Tombstones,
    removals: Removals,
    reader: Mutex<Option<Arc<Reader>>>,
    session_state: Mutex<SessionState>,
    /// Replaces the reader if the cluster shows a data directory.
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
    /// The same, on a server without a quorum.
    ReadOnly,
    LoginRefused,
    /// The session was lost, and each attempt since then has failed. `cause` is that of the last failure.
    Failing {
        since: ClockReading,
        cause: ConnectCause,
        /// Whether ZooKeeper has answered an earlier attempt. That session may have been too short for anybody to see it.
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
    /// The mirror has all older changes that send an event or concern a known lock or queue. `None` before the first tree.
    pub stale_ms: Option<u64>,
    /// How long the last scan took, from its first request until the tree was published; `None` without a tree.
    pub scan_ms: Option<u64>,
}

/// Waits for changes without reading them.
#[derive(Debug)]
pub struct ChangeReceiver {
    mirror: Mirror,
    events: watch::Receiver<u64>,
}

/// Changes the tree. Changes become visible with [`Writer::publish`].
#[derive(Debug)]
pub(crate) struct Writer {
    pub(super) mirror: Mirror,
    pub(super) tree: Tree,
    pub(super) info: ClusterInfo,
    /// The last answer of ZooKeeper while the mirror was live.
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
    /// A mirror takes a step every second. After this long without one, the console was paused.
    pub(crate) const MIN_PAUSE_MS: u64 = 5_000;

    /// The newest revision. Before the first scan has completed, its tree is empty.
    pub fn current(&self) -> Arc<Revision> {
        self.revisions.borrow().clone()
    }

    /// Waits until a revision satisfies the condition or the time is up, and returns the newest revision in both cases.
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

    /// The newest revision. If the mirror has been stale for less than ten seconds, waits for the rest of them or until that ends.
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

    /// Where the applications kept keys or passwords that a data directory has lost before its present. Empty for a live cluster.
    pub fn past_secrets(&self) -> Vec<PathPattern> {
        self.files()
            .map(|files| files.past_secrets())
            .unwrap_or_default()
    }

    /// Changes of znodes and of the status, since the start.
    pub fn journal(&self) -> &Journal {
        &self.state.journal
    }

    /// The earlier values of changed znodes.
    pub fn values(&self) -> &EarlierValues {
        &self.state.values
    }

    /// The last deletion at a path. `None` if the znode may exist again.
    pub fn tombstone(&self, path: &ZnodePath) -> Option<Tombstone> {
        self.state.tombstones.get(path, &self.current().tree)
    }

    /// The mirror's own session, for single reads that bypass its rate limits. `None` while there is no session.
    pub fn session(&self) -> Option<SessionHandle> {
        self.reader().ok()?.session.handle().cloned()
    }

    pub(crate) fn session_state(&self) -> SessionState {
        *self.state.session_state.lock()
    }

    /// Reads from ZooKeeper no faster than the cluster's limits allow.
    ///
    /// # Errors
    /// [`Error::NotConnected`] while there is no session, and [`Error::NotMirrored`] while the tree is too large.
    pub fn reader(&self) -> Result<Arc<Reader>, Error> {
        let reader = self.state.reader.lock().clone();
        reader.ok_or_else(|| match self.current().info.status {
            ClusterStatus::TooLarge => Error::NotMirrored,
            _ => Error::NotConnected,
        })
    }

    /// `None` unless the status is [`ClusterStatus::TooLarge`]. Each change comes with a new revision.
    pub fn oversize(&self) -> Option<Oversize> {
        let is_too_large = self.current().info.status == ClusterStatus::TooLarge;
        let oversize = self.state.oversize.lock().clone();
        oversize.filter(|_| is_too_large)
    }

    /// Takes constant time.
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

    /// The receiver also reports changes from before this call once.
    pub fn changes(&self) -> ChangeReceiver {
        ChangeReceiver {
            mirror: self.clone(),
            events: self.journal().newest(),
        }
    }

    /// Until when the revisions have followed ZooKeeper's answers. Unlike [`MirrorStats::stale_ms`], this needs no proof.
    pub(crate) fn last_answer(&self) -> Option<Timestamp> {
        *self.state.last_answer.lock()
    }

    pub(super) fn confirm(&self, at: Instant) {
        *self.state.confirmed_at.lock() = Some(at);
    }

    pub(super) fn record_answer(&self, lag: Duration) {
        *self.state.last_answer.lock() = Some(self.clock().ago(lag));
    }

    /// Grows while a scan makes progress.
    pub(crate) fn scanned_batches(&self) -> u64 {
        *self.state.scanned_batches.lock()
    }

    pub(super) fn record_scanned_batch(&self) {
        *self.state.scanned_batches.lock() += 1;
    }

    pub(super) fn record_scan(&self, duration: Duration) {
        *self.state.scan_duration.lock() = Some(duration);
    }

    /// Reads a znode from ZooKeeper, without its recipe. Without read permission it has no data, and perhaps no ACL and no stat.
    /// If the mirror differs, it reads the znode again.
    ///
    /// # Errors
    /// Those of [`Self::reader`], [`Error::NoNode`], or the error of a request.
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
        let session = reader.handle()?;
        let acl = session.acl(path).await.ok();
        let answer = session.data(path).await;

        // The search for hidden changes may take an hour to get here.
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

    /// The stat of a znode that the console may not read. Returns only when the mirror has dropped its data, or after a second.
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
        // The next session scans the whole tree anyway.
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

    /// Continues with the holds that an earlier run has learned.
    pub(crate) fn restore_lessons(&self, holds: Lessons) {
        self.publish(|newest| {
            (*newest.lessons() != holds)
                .then(|| newest.apply(Input::Lessons(holds), self.clock().now()))
        });
    }

    /// Reports these holders until their sessions end.
    pub fn add_released_holders(&self, holders: &[ReleasedHolder]) {
        self.publish(|newest| {
            let all = [newest.released_holders.as_slice(), holders].concat();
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

    /// Notes that a znode was deleted because its session expired, which may have left an election without a leader.
    pub(crate) fn record_expiry(&self, znode: &ZnodePath, czxid: Zxid) {
        let expiry = Input::Expiries(vec![(znode.clone(), czxid)]);
        self.publish(|newest| Some(newest.apply(expiry, self.clock().now())));
    }

    /// Notes that the znodes with these czxids did not end by themselves, so that their durations do not become ordinary.
    pub fn record_forced_ends(&self, czxids: impl IntoIterator<Item = Zxid>) {
        self.publish(|newest| {
            Some(newest.apply(
                Input::ForcedEnds(Vec::from_iter(czxids)),
                self.clock().now(),
            ))
        });
    }

    /// See [`Input::Fault`].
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

    /// See [`Input::WaitCauses`].
    pub(crate) fn set_wait_causes(&self, causes: BTreeMap<ZnodePath, WaitCause>) {
        self.publish(|newest| {
            (*newest.wait_causes() != causes)
                .then(|| newest.apply(Input::WaitCauses(causes), self.clock().now()))
        });
    }

    /// Shows how far the next stage of a data directory is.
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

    /// Sends the znodes that the actions of any console delete. A slow receiver misses some.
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

    /// Makes a live mirror stale if its task has hung. That task makes it live again when it has caught up.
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

    /// Publishes the last revision, which is not live.
    pub(crate) fn halt(&self, failed_task: &str) {
        let task = Verbatim::new(failed_task);
        let error = MirrorError::TaskFailed { task };
        while !self.interrupt(&self.current(), error.clone()) {}

        // The last state would otherwise begin or end an outage.
        *self.state.session_state.lock() = SessionState::Opening;
        *self.state.reader.lock() = None;
    }

    /// Whether a task of the cluster had failed.
    pub(crate) fn is_halted(revision: &Revision) -> bool {
        revision.info.error.as_ref().map(Statement::code) == Some(MirrorErrorCode::TaskFailed)
    }

    /// Does not wait for `publishing`, which a hung task may hold. Returns `false` if `newest` has been replaced.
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

    /// Makes the next revision from the newest one, unless `next` returns `None`. Returns the newest revision.
    fn publish(&self, next: impl FnOnce(&Revision) -> Option<Revision>) -> Arc<Revision> {
        let _publishing = self.state.publishing.lock();
        let mut newest = self.current();
        let Some(mut next) = next(&newest).map(Arc::new) else {
            return newest;
        };

        while !Self::is_halted(&newest) && !self.replace(&newest, &next) {
            // An interruption has taken this revision's number, and its status stays.
            newest = self.current();
            next = Arc::new(next.next(next.tree.clone(), newest.info.clone(), newest.at));
        }
        self.current()
    }

    /// Returns `false` if `newest` has already been replaced.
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
    /// Waits for a new revision, or also for an event of the journal.
    pub async fn changed(&mut self, includes_events: bool) {
        // Neither can fail, because the mirror keeps the senders.
        tokio::select! {
            _ = self.mirror.revisions.changed() => {}
            _ = self.events.changed(), if includes_events => {}
        }
    }
}

impl Writer {
    /// Makes this the mirror of a data directory, without a tree so far.
    pub(crate) fn expect_files(&mut self, stage: Option<OpeningStage>) {
        self.info.status = ClusterStatus::Scanning;
        self.info.capabilities = Capabilities::DATA_DIRECTORY;
        self.info.opening = stage.map(|stage| Box::new(stage.into()));
        self.publish();
    }

    /// Publishes the last revision of a data directory. No tree follows it.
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

    /// Publishes an empty mirror with this status. The memory is free when the readers of earlier revisions have followed.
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

    /// Returns whether it has changed.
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

        // The events of the last session would otherwise wait for the next one.
        self.mirror.journal().list_all();
        self.mirror.removals().interrupt();
    }

    pub(super) fn set_session_state(&self, state: SessionState) {
        *self.mirror.state.session_state.lock() = state;
    }

    /// Publishes the tree and the status as the next revision.
    pub(super) fn publish(&mut self) {
        if self.packing.is_due(self.tree.len()) {
            self.tree = self.tree.repacked();
        }

        let tree = self.tree.clone();
        let before = self.mirror.current();

        if before.info.status == ClusterStatus::Live {
            self.live_until = self.mirror.last_answer().unwrap_or(self.live_until);
        }

        // The first scan replaces no values, and its difference would list every znode.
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

        let trees = (&before.tree, &published.tree);
        let has_events = self.info.fallback.is_none() && self.info.status == ClusterStatus::Live;
        self.mirror
            .removals()
            .note_changes(trees, &differences, has_events);
    }

    /// The writer's status, with the part that others set.
    fn info_after(&self, newest: &Revision) -> ClusterInfo {
        ClusterInfo {
            alert_sender: newest.info.alert_sender.clone(),
            ..self.info.clone()
        }
    }

    fn record_deletions(&self, before: &Revision, differences: &[Difference]) {
        let at = self.mirror.clock().now();
        let was_following = before.info.status == ClusterStatus::Live
            && self.live_until.millis_until(at) <= MAX_SILENCE_MS;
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

    /// Publishes a tree that no server has sent. `None` begins a gap.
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

        // The heartbeat may have been late by too little for this task to notice a pause itself.
        if self.mirror.current().info.status != self.info.status {
            return self.publish();
        }

        self.mirror
            .publish(|newest| newest.tick(self.mirror.clock().now()));
    }
}

/// Decides when to repack a shrunken tree, which costs time but frees memory.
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
