//! Keeps the tree in sync with ZooKeeper: connects, scans, follows the changes, and starts again
//! after an interruption.
//!
//! Events that happen while the connection is lost are never delivered (ZOOKEEPER-4698). So each
//! interruption ends in a new session, a new scan, and an entry in the journal that says that
//! events are missing.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;
use zooscope_host::clock::ClockReading;
use zooscope_model::{Footprint, SessionReport, Tree, diff};
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::cluster::memory::Oversize;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::history::event::{EventNote, ZxidRollback};
use zooscope_protocol::{
    Capabilities, ClusterStatus, Fallback, FallbackCause, Rollback, Timestamp, ZnodePath, Zxid,
};

use super::callers::Callers;
use super::driver::Driver;
use super::health::sync_server;
use super::oversize::{StopCause, StoppedMirror};
use super::publisher::Publisher;
use super::reader::{Reader, retry_throttled};
use super::rollback::has_older_znode;
use super::scan::{ScanError, scan};
use super::session::{Connector, Events, Session};
use super::throttle::ReadLimits;
use super::tracker::{Interruption, ScanGaps};
use super::tree_memory::{EarlierTree, LiveMemory, NoRoom, ScanMemory};
use super::{SessionState, Writer};
use crate::demand::Demand;
use crate::memory::{MemoryBudget, MemoryShare};
use crate::options::Options;
use crate::zookeeper::{ConnectionState, Error, Reaction, ServerKind};

const RECONNECT_PAUSES: Range<Duration> = Duration::from_millis(250)..Duration::from_secs(2);
/// The shortest and the longest pause after a refused login. The pauses are long because each
/// refused login leaves a session behind that expires, and every console would report many of those
/// as a mass expiry.
const LOGIN_PAUSES: Range<Duration> = Duration::from_secs(5)..Duration::from_secs(24);
/// The shortest and the longest pause between sessions that keep getting lost. Pauses are needed
/// because each new session reads the whole tree. Even with jitter, a pause stays below the 30
/// seconds after which a missing session counts as an outage.
const RESCAN_PAUSES: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(20);
/// The shortest and the longest pause after a reply that was too long. The server builds that reply
/// again for each attempt.
const LONG_REPLY_PAUSES: Range<Duration> = Duration::from_secs(5)..Duration::from_secs(240);
/// If a session has lasted this long before it is lost, the next session is opened without a pause.
const STABLE_SESSION: Duration = Duration::from_secs(60);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// After this many failed scans in a row, further scans no longer advance
/// [`Mirror::scanned_batches`](super::Mirror::scanned_batches). A scan that keeps failing and
/// starting again must not look like progress.
const MAX_FAILED_SCANS: u32 = 3;
/// How often a cluster that stays disconnected is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Decides whether a scanned tree belongs to the same ensemble that the cluster has shown so far.
pub(crate) trait TreeCheck: std::fmt::Debug + Send + Sync {
    /// Returns whether the tree may be published. `lost_at` is the time at which the previous
    /// session ended, or `None` for the first tree.
    fn admits(&self, tree: &Tree, lost_at: Option<Timestamp>) -> bool;
}

/// Mirrors one cluster until `cancel` fires. While the mirror is connected, it also publishes the
/// `session_reports`. If `check` refuses a tree, that tree is never published and the mirror stops
/// updating.
pub(crate) async fn follow(
    options: Arc<Options>,
    writer: Writer,
    memory: Arc<MemoryBudget>,
    demand: Demand,
    session_reports: watch::Receiver<Arc<SessionReport>>,
    check: Option<Arc<dyn TreeCheck>>,
    cancel: CancellationToken,
) {
    let connector = options.clone();
    let mut follower = Follower {
        check,
        ..Follower::new(options, connector, writer, &memory, demand, session_reports)
    };
    cancel.run_until_cancelled(follower.run()).await;
}

#[derive(Debug)]
pub(super) struct Follower {
    options: Arc<Options>,
    connector: Arc<dyn Connector>,
    writer: Writer,
    memory: Arc<MemoryShare>,
    /// Set while the tree does not fit into memory.
    stopped: Option<StoppedMirror>,
    /// Whether the tree was dropped for lack of memory, and no scan has completed since.
    is_retrying: bool,
    demand: Demand,
    session_reports: watch::Receiver<Arc<SessionReport>>,
    check: Option<Arc<dyn TreeCheck>>,
    /// Whether a scan has completed. After that, a lost connection only makes the mirror stale.
    has_tree: bool,
    /// The number of failed scans since the last complete one.
    failed_scans: u32,
    /// Why the previous session ended, if the server or the relay refused one of its reads. The
    /// status keeps that reason during the next scan.
    refusal: Option<Error>,
    /// The time at which the previous session stopped following changes. Events since then may be
    /// missing.
    disconnected_since: Option<Instant>,
    /// The last transaction that the previous session saw.
    last_zxid: Zxid,
    /// Whether the previous session ended because its server went back to an earlier state. This is
    /// remembered because new writes may hide the rollback from the next scan.
    has_seen_rollback: bool,
    /// When a connection failure was last logged. A complete scan resets this.
    last_warning: Option<Instant>,
}

#[derive(Debug)]
struct ActiveSession {
    reader: Arc<Reader>,
    fallback: Option<FallbackCause>,
    /// The ensemble's last transaction when the session began.
    first_zxid: Zxid,
    /// The time of the session's first `sync`. The server has all transactions that were confirmed
    /// before it.
    synced_at: Instant,
}

impl Follower {
    pub(super) fn new(
        options: Arc<Options>,
        connector: Arc<dyn Connector>,
        writer: Writer,
        memory: &Arc<MemoryBudget>,
        demand: Demand,
        session_reports: watch::Receiver<Arc<SessionReport>>,
    ) -> Self {
        Self {
            options,
            connector,
            writer,
            memory: Arc::new(memory.share()),
            stopped: None,
            is_retrying: false,
            demand,
            session_reports,
            check: None,
            has_tree: false,
            failed_scans: 0,
            refusal: None,
            disconnected_since: None,
            last_zxid: Zxid::default(),
            has_seen_rollback: false,
            last_warning: None,
        }
    }

    /// Runs one session after another, for ever.
    ///
    /// The pause between two sessions grows in three cases: while attempts to connect keep failing
    /// (`attempt`), while sessions keep getting lost soon after they were opened (`losses`), and
    /// while reads are refused.
    pub(super) async fn run(&mut self) {
        let mut attempt = 0_u32;
        let mut losses = 0_u32;
        loop {
            let started = self.writer.mirror.clock().read();
            let opened_at = Instant::now();
            match self.run_session().await {
                Ok(()) => {
                    attempt = 0;
                    if opened_at.elapsed() >= STABLE_SESSION {
                        losses = 0;
                    }
                    if let Some(pause) = self.pause_after_session(losses) {
                        tokio::time::sleep(pause).await;
                        losses = losses.saturating_add(1);
                    }
                }
                Err(error) => {
                    self.warn("cannot connect to ZooKeeper", &error);
                    self.report_error(&error, started);

                    let pauses = match self.writer.mirror.session_state() {
                        SessionState::LoginRefused => LOGIN_PAUSES,
                        _ => RECONNECT_PAUSES,
                    };
                    let now = self.writer.mirror.clock().now();
                    tokio::time::sleep(reconnect_pause(&pauses, attempt, now)).await;
                    attempt = attempt.saturating_add(1);
                }
            }
        }
    }

    /// Returns the pause before the next session, or `None` if the last one did not fail.
    fn pause_after_session(&self, earlier_losses: u32) -> Option<Duration> {
        let now = self.writer.mirror.clock().now();
        let failures = earlier_losses.max(self.failed_scans.saturating_sub(1));

        match (&self.refusal, self.writer.mirror.session_state()) {
            (Some(Error::ReplyTooLong), _) => {
                Some(reconnect_pause(&LONG_REPLY_PAUSES, failures, now))
            }
            (Some(_), _) => Some(reconnect_pause(&RESCAN_PAUSES, failures, now)),
            (None, SessionState::Failing { .. }) => {
                Some(rescan_pause(earlier_losses, self.scan_size(), now))
            }
            (None, _) => None,
        }
    }

    /// Estimates the size of the next scan, in znodes. If the tree has large values, each KiB
    /// counts as one znode.
    fn scan_size(&self) -> u64 {
        let info = &self.writer.info;
        let kib = Footprint::rough_bytes(&self.writer.tree) / 1_024;
        info.znodes.max(info.expected).max(kib)
    }

    /// Opens a session and uses it until it ends. Returns an error only if the session could not be
    /// set up.
    async fn run_session(&mut self) -> Result<(), Error> {
        let (callers, calls) = Callers::channel();
        let mut active = self.connect(callers).await?;

        if self.stopped.is_some() {
            self.wait_for_room(&active.reader).await;
        } else {
            let events = self.activate(&mut active).await?;
            let driver = Driver::new(
                active.reader.clone(),
                self.writer.mirror.clone(),
                events,
                calls,
                active.synced_at,
            );
            self.follow_session(active, driver).await;
        }
        Ok(())
    }

    /// Opens a session, waits until its server has caught up with the leader, and checks that the
    /// root is readable. The errors [`Error::NoNode`] and [`Error::NoAuth`] refer to the root.
    async fn connect(&mut self, callers: Callers) -> Result<ActiveSession, Error> {
        self.writer.set_reader(None);
        let session = self.connector.open().await?;
        let synced_at = Instant::now();
        retry_throttled(|| sync_server(&*session)).await?;

        self.writer
            .set_session_state(match session.connection_state() {
                ConnectionState::ReadOnly => SessionState::ReadOnly,
                _ => SessionState::Open,
            });

        let first_zxid = session.last_zxid();
        let root = ZnodePath::root();
        retry_throttled(|| session.data(&root)).await?;

        let limits = ReadLimits::new(self.options.read_rate);
        let clock = self.writer.mirror.clock().clone();
        let leave_out = self.options.leave_out.clone();
        let reader = Arc::new(Reader::new(session, limits, leave_out, clock, callers));
        Ok(ActiveSession {
            reader,
            fallback: None,
            first_zxid,
            synced_at,
        })
    }

    /// Sets the recursive watch if the server supports it, and makes the session available to the
    /// rest of the console.
    async fn activate(&mut self, active: &mut ActiveSession) -> Result<Option<Events>, Error> {
        let session = &*active.reader.session;
        let events = self.set_watch(session).await?;
        let fallback = events.as_ref().err().copied();

        let version = session.software().version.clone();
        info!(cluster = self.options.name, session = %session.id(), version, ?fallback, "connected to ZooKeeper");
        self.writer.info.server_version = version;
        self.writer.set_reader(Some(active.reader.clone()));

        active.fallback = fallback;
        Ok(events.ok())
    }

    /// Sets the recursive watch and returns its events. The inner error says why the server does
    /// not support such a watch.
    async fn set_watch(
        &self,
        session: &dyn Session,
    ) -> Result<Result<Events, FallbackCause>, Error> {
        let software = session.software();
        match software.kind {
            ServerKind::Keeper => Ok(Err(FallbackCause::Keeper)),
            // A server that was ClickHouse Keeper before is still treated as Keeper if it has only
            // failed to answer `srvr` this time.
            _ if software.version.is_none() && self.writer.info.is_keeper() => {
                Ok(Err(FallbackCause::Keeper))
            }
            ServerKind::Old => Ok(Err(FallbackCause::OldServer)),
            ServerKind::Current => match retry_throttled(|| session.watch()).await {
                Err(Error::Marshalling | Error::Unsupported) => {
                    Ok(Err(FallbackCause::WatchRefused))
                }
                watch => watch.map(Ok),
            },
        }
    }

    /// Scans the tree, follows its changes until the session is interrupted, and then reports the
    /// interruption.
    ///
    /// A session is never resumed. The client could resume it and set its watches again, but if the
    /// reply to that request is lost with the connection, no event ever arrives again (seen with
    /// zookeeper-client 0.11.2).
    async fn follow_session(&mut self, active: ActiveSession, mut driver: Driver) {
        let share = self.memory.clone();
        let mut memory = ScanMemory::new(&share, self.earlier_tree());

        // Events are collected during the scan, because they report changes to znodes that the scan
        // has already read.
        let scanned = tokio::select! {
            biased;
            error = driver.collect_events() => Err(error.into()),
            scanned = self.scan(&active, &mut memory) => scanned,
        };
        self.refusal = None;
        let interruption = match scanned {
            Ok(gaps) => {
                let memory = LiveMemory::new(&share, &self.writer.tree, memory.total_bytes());
                let publisher =
                    Publisher::new(&mut self.writer, &self.demand, &mut self.session_reports);
                let interruption = driver.run(gaps, publisher, memory).await;
                self.disconnected_since = Some(Instant::now());
                self.last_zxid = active.reader.session.last_zxid();

                interruption
            }
            Err(ScanError::Failed(error)) => {
                if !self.has_tree {
                    self.memory.release(false);
                }
                Interruption::Failed(error)
            }
            Err(ScanError::NoRoom(no_room)) => {
                drop((active, driver));
                return self.stop_scan(no_room).await;
            }
        };

        match interruption {
            Interruption::Failed(error) => {
                self.refusal = is_refused_read(&error).then(|| error.clone());
                match self.refusal {
                    Some(_) => self.warn("cannot read the tree", &error),
                    None => self.warn("lost the connection to ZooKeeper", &error),
                }
                self.report_error(&error, self.writer.mirror.clock().read());
            }
            Interruption::NoRoom(no_room) => self.stop(StopCause::Growth, no_room),
            Interruption::WentBack => {
                self.has_seen_rollback = true;
                self.writer
                    .set_status(ClusterStatus::Stale, Some(MirrorError::Rescanning));
            }
        }

        // Clear the session details, because a session may have another client address by the time
        // the connection is back.
        self.writer.publish_session_report(Arc::default());

        let connection = active.reader.session.connection_state();
        drop((active, driver));

        if connection != ConnectionState::Disconnected {
            // The connection is still up, so the server has refused a request. Pause, because it
            // may do so again.
            tokio::time::sleep(RECONNECT_PAUSES.start).await;
        }
    }

    fn earlier_tree(&self) -> Option<EarlierTree> {
        self.has_tree.then(|| EarlierTree {
            bytes: Footprint::rough_bytes(&self.writer.tree),
            znodes: self.writer.tree.len(),
            zxid: self.last_zxid,
        })
    }

    /// Handles a scan that ran out of memory. If an earlier tree is still in memory, only that tree
    /// is dropped, because the new one may fit without it. Otherwise the mirror stops.
    async fn stop_scan(&mut self, no_room: NoRoom) {
        if self.has_tree {
            info!(
                cluster = self.options.name,
                "memory is short, so the tree is dropped before the next scan"
            );
            self.drop_tree(ClusterStatus::Scanning, None);
            self.memory.wait_for_release().await;
        } else if self.is_retrying {
            self.stop(StopCause::RepeatedScan, no_room);
        } else {
            self.stop(StopCause::Scan, no_room);
        }
    }

    /// Drops the tree because it does not fit into memory. Further sessions only measure the tree,
    /// until it may fit.
    fn stop(&mut self, cause: StopCause, NoRoom { capacity }: NoRoom) {
        let Some(limit) = self.memory.limit() else {
            return;
        };
        let limit_bytes = limit.bytes;
        tracing::error!(
            cluster = self.options.name,
            limit_bytes,
            "the tree does not fit into memory, so it is not mirrored"
        );

        self.stopped = Some(StoppedMirror::new(limit, cause, capacity));
        self.is_retrying = true;
        self.writer.set_oversize(Oversize::Measuring { znodes: 0 });
        let error = MirrorError::TreeTooLarge { limit_bytes };
        self.drop_tree(ClusterStatus::TooLarge, Some(error));
    }

    fn drop_tree(&mut self, status: ClusterStatus, error: Option<MirrorError>) {
        self.has_tree = false;
        self.failed_scans = 0;
        self.writer.set_reader(None);
        self.writer.drop_tree(status, error);
        self.memory.release(status == ClusterStatus::TooLarge);
    }

    /// Measures a tree that was too large, and waits until it may fit into memory.
    ///
    /// This session sets no watch, and is not shared with the rest of the console: without a tree,
    /// the console cannot tell which znodes hold the secrets of applications.
    async fn wait_for_room(&mut self, reader: &Reader) {
        let Some(stopped) = &mut self.stopped else {
            return;
        };
        let limit_bytes = stopped.limit().bytes;
        let error = MirrorError::TreeTooLarge { limit_bytes };
        self.writer.set_status(ClusterStatus::TooLarge, Some(error));

        let max_reply_bytes = self.options.access.max_reply_bytes;
        let waited = tokio::select! {
            waited = stopped.wait_for_room(reader, &mut self.writer, &self.memory, max_reply_bytes) => waited,
            error = reader.session.disconnected() => Err(error),
        };

        match waited {
            Ok(()) => {
                self.stopped = None;
                self.memory.release(false);
                self.writer.set_status(ClusterStatus::Scanning, None);
            }
            Err(error) => {
                self.warn("lost the connection to ZooKeeper", &error);
                self.report_error(&error, self.writer.mirror.clock().read());
                tokio::time::sleep(RECONNECT_PAUSES.end).await;
            }
        }
    }

    /// Reads the whole tree and publishes it. Returns the places that the scan could not read.
    ///
    /// The new tree is first passed to the [`TreeCheck`], so that the tree of another ensemble is
    /// never published. Then the gap since the previous session is recorded in the journal, and
    /// only then does the new tree replace the old one.
    async fn scan(
        &mut self,
        active: &ActiveSession,
        memory: &mut ScanMemory<'_>,
    ) -> Result<ScanGaps, ScanError> {
        let has_tree = self.has_tree;
        let usual_status = match has_tree {
            true => (ClusterStatus::Stale, Some(MirrorError::Rescanning)),
            false => (ClusterStatus::Scanning, None),
        };
        let refused = self
            .refusal
            .as_ref()
            .map(|error| self.describe_error(error));
        let (status, error) = refused.map_or(usual_status.clone(), |(status, cause)| {
            (status, Some(cause))
        });
        self.writer.set_status(status, error);

        let started = Instant::now();
        let scanned_at = self.writer.mirror.clock().now();
        let writer = &mut self.writer;
        let before = writer.tree.clone();
        let mut reported_at = started;
        let failed_scans = self.failed_scans;
        // Count the scan as failed until it completes, because it can be cancelled at any `await`.
        self.failed_scans += 1;

        let (tree, gaps) = scan(
            &active.reader,
            failed_scans,
            &before,
            memory,
            |znodes, expected| {
                if failed_scans < MAX_FAILED_SCANS {
                    writer.mirror.record_scanned_batch();
                }
                if !has_tree && reported_at.elapsed() >= PROGRESS_INTERVAL {
                    reported_at = Instant::now();
                    writer.info.znodes = znodes;
                    writer.info.expected = expected;
                    writer.publish();
                }
            },
        )
        .await?;

        let clock = self.writer.mirror.clock();
        let lost_at = self
            .disconnected_since
            .map(|since| clock.ago(since.elapsed()));
        if self
            .check
            .as_ref()
            .is_some_and(|check| !check.admits(&tree, lost_at))
        {
            // This is another ensemble's tree. Wait here until the cluster is restarted with
            // another recording.
            return std::future::pending().await;
        }

        if let Some(since) = self.disconnected_since.take() {
            self.report_gap(active, &before, &tree, since);
        }

        let (status, error) = usual_status;
        self.writer.set_status(status, error);

        let znodes = tree.len();
        self.has_tree = true;
        self.is_retrying = false;
        self.last_warning = None;
        self.failed_scans = 0;
        self.writer.tree = tree;
        self.writer.info.fallback = active.fallback.map(|cause| Fallback { cause, scanned_at });
        self.writer.info.capabilities = match active.fallback {
            Some(FallbackCause::Keeper) => Capabilities::CLICKHOUSE_KEEPER,
            _ => Capabilities::ZOOKEEPER,
        };
        self.writer.info.has_private_znodes = !gaps.private_parents.is_empty();
        self.writer.mirror.record_answer(started.elapsed());
        self.writer.mirror.confirm(active.synced_at);
        self.writer.publish();

        let duration = started.elapsed();
        self.writer.mirror.record_scan(duration);
        info!(
            cluster = self.options.name,
            znodes,
            took_ms = duration.as_millis(),
            "scanned the tree"
        );
        Ok(gaps)
    }

    /// Records in the journal how long the interruption lasted, how many znodes changed during it,
    /// and whether the ensemble went back to an earlier state.
    fn report_gap(&mut self, active: &ActiveSession, before: &Tree, after: &Tree, since: Instant) {
        // Skip the comparison if the earlier tree was dropped. Every znode would differ, and the
        // list of differences would be large.
        let differences = self.has_tree.then(|| diff(before, after));

        // An older state on a read-only server is not a rollback, because that server may just be
        // behind the quorum.
        let has_quorum = active.reader.session.connection_state() == ConnectionState::Connected;
        let from = self.last_zxid;
        let to = active.first_zxid;

        // Compare the zxids only if `from` is that of a real transaction. Its lower 32 bits are 0
        // right after an election, and only the leader reports such a zxid. A follower's lower zxid
        // would then look like a rollback.
        let is_transaction = from.0 as u32 != 0;
        let went_back = std::mem::take(&mut self.has_seen_rollback)
            || has_quorum
                && ((is_transaction && to < from)
                    || differences
                        .as_ref()
                        .is_some_and(|differences| has_older_znode(before, after, differences)));
        if went_back {
            tracing::warn!(cluster = self.options.name, %from, %to, "ZooKeeper went back to an earlier state");

            self.writer.info.rollback = Some(Rollback {
                at: self.writer.mirror.clock().now(),
                from,
                to,
            });
        }

        let note = EventNote::Gap {
            duration_ms: u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX),
            changed_znodes: differences.map(|differences| differences.len() as u64),
            rollback: went_back.then_some(ZxidRollback { from, to }),
        };
        self.writer.mirror.journal().record(None, note);
    }

    fn warn(&mut self, message: &str, error: &Error) {
        if self
            .last_warning
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            self.last_warning = Some(Instant::now());
            let cluster = &self.options.name;
            let servers = &self.options.access.connect;
            tracing::warn!(cluster, %servers, %error, "{message}");
        }
    }

    /// Updates the session state and the cluster's status after an error. `started` is the time at
    /// which the failed attempt began, or at which the session was lost.
    fn report_error(&mut self, error: &Error, started: ClockReading) {
        let previous = self.writer.mirror.session_state();
        let since = match previous {
            SessionState::Failing { since, .. } => since,
            _ => started,
        };
        let state = match (error.reaction(), error.connect_cause()) {
            (Reaction::Accept | Reaction::Retry, _) => SessionState::Open,
            (Reaction::Reconfigure, _) | (_, ConnectCause::LoginRefused) => {
                SessionState::LoginRefused
            }
            (Reaction::NewSession, cause) => SessionState::Failing {
                since,
                cause,
                has_answered: previous.has_answered(),
            },
        };
        self.writer.set_session_state(state);

        let (status, cause) = self.describe_error(error);
        self.writer.set_status(status, Some(cause));
    }

    /// Returns the cluster's status after an error, and the cause to show with it.
    fn describe_error(&self, error: &Error) -> (ClusterStatus, MirrorError) {
        let is_misconfigured = matches!(error, Error::NoNode | Error::NoAuth)
            || error.reaction() == Reaction::Reconfigure;
        let status = if is_misconfigured || is_refused_read(error) && !self.has_tree {
            ClusterStatus::Failed
        } else if self.has_tree {
            ClusterStatus::Stale
        } else {
            ClusterStatus::Connecting
        };

        let chroot = Verbatim::new(self.options.access.connect.chroot().as_str());
        let message = Verbatim::new(error.to_string());
        let cause = match error {
            Error::NoNode => MirrorError::ChrootMissing { chroot },
            Error::NoAuth => MirrorError::ChrootUnreadable { chroot },
            Error::Connect { .. } => MirrorError::ConnectFailed { error: message },
            _ if is_misconfigured => MirrorError::LoginFailed { error: message },
            _ => MirrorError::SessionFailed { error: message },
        };
        (status, cause)
    }
}

/// Whether a read has failed although the session works. [`Error::NoNode`] and [`Error::NoAuth`]
/// refer to the root, which the next session checks before it scans.
fn is_refused_read(error: &Error) -> bool {
    error.reaction() == Reaction::Accept && !matches!(error, Error::NoNode | Error::NoAuth)
}

/// Returns the pause before the next scan after a lost session. `earlier_losses` is the number of
/// sessions that were lost shortly before. The pause is at most about a millisecond for each znode,
/// so a small tree is back at once.
fn rescan_pause(earlier_losses: u32, znodes: u64, now: Timestamp) -> Duration {
    let longest = RESCAN_PAUSES.end.min(Duration::from_millis(znodes));
    match earlier_losses.checked_sub(1) {
        Some(attempt) => reconnect_pause(&(RESCAN_PAUSES.start..longest), attempt, now),
        None => Duration::ZERO,
    }
}

/// Returns the pause before the next connection attempt, which doubles with each attempt. Jitter
/// keeps several consoles from connecting at the same moment.
fn reconnect_pause(pauses: &Range<Duration>, attempt: u32, now: Timestamp) -> Duration {
    let doubled = pauses.start.saturating_mul(2_u32.saturating_pow(attempt));
    // The lowest byte of the time serves as a random number, for a factor between 0.75 and 1.25.
    let jitter = 0.75 + (now.0 & 0xff) as f64 / 512.0;
    doubled.min(pauses.end).mul_f64(jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_that_keeps_breaking_causes_few_scans() {
        let pause = |losses, znodes, jitter| rescan_pause(losses, znodes, Timestamp(jitter));

        assert_eq!(pause(0, 1_000_000, 0xff), Duration::ZERO);
        assert!(pause(1, 1_000_000, 0xff) < Duration::from_secs(2));
        assert!(pause(6, 20_000, 0) >= Duration::from_secs(15));
        assert!(pause(u32::MAX, u64::MAX, 0xff) < Duration::from_secs(30));
        assert!(pause(u32::MAX, 100, 0xff) < Duration::from_millis(200));
    }

    #[test]
    fn reconnect_pauses_grow_to_a_limit() {
        let shortest = |attempt| reconnect_pause(&RECONNECT_PAUSES, attempt, Timestamp(0));
        let longest = |attempt| reconnect_pause(&RECONNECT_PAUSES, attempt, Timestamp(0xff));

        assert!(longest(0) < Duration::from_millis(400));
        assert!(shortest(3) > longest(0));
        assert!(longest(u32::MAX) <= Duration::from_millis(2_500));
    }

    #[test]
    fn refused_login_is_tried_four_times_in_half_a_minute() {
        let shortest = |attempt| reconnect_pause(&LOGIN_PAUSES, attempt, Timestamp(0));
        assert!((0..4).map(shortest).sum::<Duration>() > Duration::from_secs(30));

        let longest = reconnect_pause(&LOGIN_PAUSES, u32::MAX, Timestamp(0xff));
        assert!(longest <= Duration::from_secs(30));
    }
}
