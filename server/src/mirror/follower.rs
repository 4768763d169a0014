//! Keeps the tree in sync with ZooKeeper: connects, scans, follows the changes, and starts again after an interruption.
//!
//! Events that happen while the connection is lost are never delivered (ZOOKEEPER-4698). So each interruption ends in a new session,
//! a new scan, and an entry in the journal that says that events are missing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, OptionFuture};
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::info;
use zooscope_model::{PutResult, Record, SessionReport};
use zooscope_protocol::{ClusterStatus, EventKind, ZnodePath};

use super::reader::{DirtyPaths, Reader, scan};
use super::throttle::ReadLimits;
use super::{Mirror, Writer};
use crate::clock;
use crate::config::Cluster;
use crate::telemetry::error_chain;
use crate::zookeeper::{ConnectionState, Error, SessionHandle, Watch, WatchEvent, server_version};

const MIN_RECONNECT_PAUSE: Duration = Duration::from_millis(250);
const MAX_RECONNECT_PAUSE: Duration = Duration::from_secs(2);
/// The pause before the next attempt with a server that is too old.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(10);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How often a cluster that stays disconnected is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of paths that are read again at once.
const MAX_PATHS_AT_ONCE: usize = 2_000;
const MAX_LISTINGS_PER_SECOND: usize = 20;
/// How often denied znodes are read again: there is no event for a change of an ACL.
const DENIED_RETRY_SECONDS: u64 = 30;
const MAX_DENIED_RETRIES: usize = 200;

/// Follows one cluster until cancelled. `session_reports` are published while it is connected.
pub async fn follow(
    cluster: Cluster,
    writer: Writer,
    session_reports: watch::Receiver<Arc<SessionReport>>,
    cancel: CancellationToken,
) {
    let mut follower = Follower {
        cluster,
        writer,
        session_reports,
        has_tree: false,
        failed_scans: 0,
        disconnected_since: None,
        last_warning: None,
    };
    let mut state = State::Connect { attempt: 0 };
    while let Some(next) = cancel.run_until_cancelled(follower.step(state)).await {
        state = next;
    }
}

#[derive(Debug)]
struct Follower {
    cluster: Cluster,
    writer: Writer,
    session_reports: watch::Receiver<Arc<SessionReport>>,
    /// Whether a scan has completed. After that, a lost connection only makes the mirror stale.
    has_tree: bool,
    /// Failed scans since the last complete one.
    failed_scans: u32,
    /// Since when events may be missing.
    disconnected_since: Option<Instant>,
    /// The last warning about a failed connection, since the last complete scan.
    last_warning: Option<Instant>,
}

#[derive(Debug)]
enum State {
    Connect {
        attempt: u32,
    },
    Scan(ActiveSession),
    /// With the znodes that may not be read.
    Live(ActiveSession, BTreeSet<ZnodePath>),
}

/// A session with a watch on the whole tree.
#[derive(Debug)]
struct ActiveSession {
    reader: Arc<Reader>,
    health: watch::Receiver<Health>,
    _tasks: [AbortOnDropHandle<()>; 2],
}

/// The answer to a read while the mirror is live.
enum Answer {
    Znodes(Vec<(ZnodePath, Option<Record>)>),
    Listings(Vec<(ZnodePath, Vec<String>)>),
}

impl Follower {
    async fn step(&mut self, state: State) -> State {
        match state {
            State::Connect { attempt } => match self.connect().await {
                Ok(active) => State::Scan(active),
                Err(error) => {
                    let pause = reconnect_pause(attempt);
                    self.warn("cannot connect to ZooKeeper", &error);
                    let (status, sentence) = self.describe_error(&error, pause);
                    self.writer.set_status(status, Some(sentence));
                    tokio::time::sleep(pause).await;
                    State::Connect { attempt: attempt.saturating_add(1) }
                }
            },
            State::Scan(active) => match self.scan(&active).await {
                Ok(denied) => State::Live(active, denied),
                Err(error) => self.recover(active, &error).await,
            },
            State::Live(active, denied) => {
                let error = self.follow_changes(&active, denied).await;
                self.disconnected_since = Some(Instant::now());
                // Sessions may have other clients when the connection is back.
                self.writer.publish_session_report(Arc::default());
                self.recover(active, &error).await
            }
        }
    }

    /// Opens a session and sets its watch.
    async fn connect(&mut self) -> Result<ActiveSession, ConnectError> {
        if self.writer.info.status != ClusterStatus::Failed {
            self.writer.set_status(self.disconnected_status(), self.writer.info.error.clone());
        }
        self.writer.set_reader(None);
        let options = self.cluster.mirror_access.clone();
        let session = SessionHandle::open(&options, self.cluster.session_timeout).await?;
        let reader = Arc::new(Reader::new(session.clone(), ReadLimits::new(&self.cluster)));
        let version = server_version(&options.connect).await;
        if session.stat(&ZnodePath::root()).await?.is_none() {
            return Err(ConnectError::NoChroot);
        }
        let mirror = self.writer.mirror.clone();
        let watch_task = spawn_watch_task(session.watch().await?, reader.clone(), mirror.clone());
        info!(cluster = self.cluster.name, session = %session.id(), version, "connected to ZooKeeper");
        self.writer.info.server_version = version;
        self.writer.set_reader(Some(reader.clone()));
        let (health_probe, health) = spawn_health_probe(session, mirror);
        Ok(ActiveSession { reader, health, _tasks: [watch_task, health_probe] })
    }

    /// Reads and publishes the whole tree. Returns the znodes that may not be read.
    async fn scan(&mut self, active: &ActiveSession) -> Result<BTreeSet<ZnodePath>, Error> {
        let has_tree = self.has_tree;
        if has_tree {
            let why = "catching up after a lost connection".to_owned();
            self.writer.set_status(ClusterStatus::Stale, Some(why));
        } else {
            self.writer.set_status(ClusterStatus::Scanning, None);
        }
        let started = Instant::now();
        active.reader.dirty.reset();
        let writer = &mut self.writer;
        let before = writer.tree.clone();
        let mut reported_at = started;
        let failed_scans = self.failed_scans;
        self.failed_scans += 1;
        let (tree, denied) = scan(&active.reader, failed_scans, &before, |znodes, expected| {
            writer.mirror.record_answer();
            if !has_tree && reported_at.elapsed() >= PROGRESS_INTERVAL {
                reported_at = Instant::now();
                (writer.info.znodes, writer.info.expected) = (znodes, expected);
                writer.publish();
            }
        })
        .await?;
        let znodes = tree.len();
        if let Some(since) = self.disconnected_since.take().filter(|_| has_tree) {
            let changed = zooscope_model::diff(&before, &tree).len();
            let seconds = since.elapsed().as_secs_f64();
            let note = format!(
                "disconnected for {seconds:.1} s; {changed} znodes differ; events in between are missing"
            );
            self.writer.mirror.journal().record(EventKind::Gap, None, note);
        }
        self.has_tree = true;
        self.last_warning = None;
        self.failed_scans = 0;
        self.writer.tree = tree;
        self.writer.set_status(connected_status(&active.reader.session), None);
        let duration = started.elapsed();
        self.writer.mirror.record_scan(duration);
        info!(cluster = self.cluster.name, znodes, took_ms = duration.as_millis(), "scanned the tree");
        Ok(denied)
    }

    /// Reads changed znodes again and publishes them, until something fails. Returns the error.
    async fn follow_changes(&mut self, active: &ActiveSession, mut denied: BTreeSet<ZnodePath>) -> Error {
        let reader = &*active.reader;
        let Reader { session, dirty, .. } = reader;
        let mut health = active.health.clone();
        // There is at most one read at a time.
        let mut reading: Option<BoxFuture<'_, Result<Answer, Error>>> = None;
        // Directories whose children may be incomplete.
        let mut unchecked = BTreeSet::new();
        let mut seconds = clock::ticks(Duration::from_secs(1));
        let mut second = 0_u64;
        loop {
            tokio::select! {
                () = dirty.incomplete() => return Error::NoAnswer,
                Some(answer) = OptionFuture::from(reading.as_mut()), if reading.is_some() => {
                    reading = None;
                    match answer {
                        Ok(Answer::Znodes(znodes)) => {
                            self.writer.mirror.record_answer();
                            self.apply(dirty, znodes, &mut unchecked, &mut denied);
                        }
                        Ok(Answer::Listings(listings)) => self.mark_differences(dirty, &listings),
                        Err(error) => return error,
                    }
                }
                () = dirty.changed(), if reading.is_none() => {
                    let paths = dirty.take(MAX_PATHS_AT_ONCE);
                    reading = Some(reader.read_znodes(paths).map_ok(Answer::Znodes).boxed());
                }
                Ok(()) = self.session_reports.changed() => {
                    let report = self.session_reports.borrow_and_update().clone();
                    self.writer.publish_session_report(report);
                }
                Ok(()) = health.changed() => {
                    let health = *health.borrow_and_update();
                    match health {
                        Health::Healthy => self.writer.set_status(connected_status(session), None),
                        Health::Unresponsive => {
                            let why = "ZooKeeper accepts the connection and does not answer.".to_owned();
                            self.writer.set_status(ClusterStatus::Stale, Some(why));
                        }
                        Health::ChrootMissing => return Error::NoNode,
                    }
                }
                _ = seconds.tick() => {
                    second += 1;
                    self.writer.tick();
                    if second.is_multiple_of(DENIED_RETRY_SECONDS) {
                        denied.iter().take(MAX_DENIED_RETRIES).cloned().for_each(|path| dirty.mark(path));
                    }
                    if reading.is_none() && dirty.is_empty() {
                        let directories = self.take_incomplete(&mut unchecked);
                        if !directories.is_empty() {
                            reading = Some(reader.read_children(directories).map_ok(Answer::Listings).boxed());
                        }
                    }
                }
            }
        }
    }

    /// Publishes the znodes as one revision.
    fn apply(
        &mut self,
        dirty: &DirtyPaths,
        znodes: Vec<(ZnodePath, Option<Record>)>,
        unchecked: &mut BTreeSet<ZnodePath>,
        denied: &mut BTreeSet<ZnodePath>,
    ) {
        let mut changed = false;
        for (path, record) in znodes {
            denied.remove(&path);
            let Some(record) = record else {
                changed |= self.writer.tree.remove(&path);
                continue;
            };
            if !record.readable {
                denied.insert(path.clone());
            }
            let has_children = record.readable && record.stat.num_children > 0;
            match self.writer.tree.put(&path, record) {
                PutResult::Orphan => {
                    // The parent has just been created or deleted: read both again.
                    if let Some(parent) = path.parent() {
                        dirty.mark(parent);
                    }
                    dirty.mark(path);
                }
                PutResult::Unchanged => {}
                PutResult::Created | PutResult::Changed => {
                    changed = true;
                    if has_children {
                        unchecked.insert(path);
                    }
                }
            }
        }
        if changed {
            self.writer.publish();
        }
    }

    /// Takes directories whose number of children differs from ZooKeeper's although no change is pending. This happens when a
    /// directory becomes readable.
    fn take_incomplete(&self, unchecked: &mut BTreeSet<ZnodePath>) -> Vec<ZnodePath> {
        let is_incomplete = |path: &ZnodePath| {
            self.writer.tree.get(path).is_some_and(|znode| {
                usize::try_from(znode.stat().num_children).unwrap_or_default() != znode.child_count()
            })
        };
        std::iter::from_fn(|| unchecked.pop_first())
            .filter(is_incomplete)
            .take(MAX_LISTINGS_PER_SECOND)
            .collect()
    }

    /// Marks the children that only ZooKeeper or only the mirror has.
    fn mark_differences(&self, dirty: &DirtyPaths, listings: &[(ZnodePath, Vec<String>)]) {
        for (path, names) in listings {
            let Some(znode) = self.writer.tree.get(path) else { continue };
            let listed: BTreeSet<&str> = names.iter().map(String::as_str).collect();
            let created = listed.iter().copied().filter(|name| znode.child(name).is_none());
            let deleted = znode.children().map(|(name, _)| name).filter(|name| !listed.contains(name));
            for name in created.chain(deleted) {
                path.child(name).map(|child| dirty.mark(child)).ok();
            }
        }
    }

    /// Prepares a new session. The client would resume the old one and set its watches again, but if the answer to that is lost with
    /// the connection, no event arrives any more (seen with zookeeper-client 0.11.2).
    async fn recover(&mut self, active: ActiveSession, error: &Error) -> State {
        let connection = active.reader.session.connection_state();
        self.warn("lost the connection to ZooKeeper", error);
        drop(active);
        if matches!(error, Error::Unsupported) {
            let sentence = format!("{error}. Zooscope needs ZooKeeper 3.6 or newer.");
            self.writer.set_status(ClusterStatus::Failed, Some(sentence));
            tokio::time::sleep(UNSUPPORTED_PAUSE).await;
            return State::Connect { attempt: u32::MAX };
        }
        let why = "The connection to ZooKeeper is lost; trying again.".to_owned();
        self.writer.set_status(self.disconnected_status(), Some(why));
        if matches!(connection, ConnectionState::Connected | ConnectionState::ReadOnly) {
            // The server refused a request, and may do so again.
            tokio::time::sleep(MIN_RECONNECT_PAUSE).await;
        }
        State::Connect { attempt: 0 }
    }

    fn warn(&mut self, message: &str, error: &dyn std::error::Error) {
        if self.last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.last_warning = Some(Instant::now());
            let (cluster, servers) = (&self.cluster.name, &self.cluster.mirror_access.connect);
            tracing::warn!(cluster, %servers, error = %error_chain(error), "{message}");
        }
    }

    fn disconnected_status(&self) -> ClusterStatus {
        if self.has_tree { ClusterStatus::Stale } else { ClusterStatus::Connecting }
    }

    fn describe_error(&self, error: &ConnectError, pause: Duration) -> (ClusterStatus, String) {
        let connect = &self.cluster.mirror_access.connect;
        let (status, sentence) = match error {
            ConnectError::NoChroot => {
                let chroot = connect.chroot();
                let advice = "create it, or correct the chroot in the connect string";
                (ClusterStatus::Failed, format!("There is no znode `{chroot}`: {advice}."))
            }
            ConnectError::ZooKeeper(error @ (Error::AuthFailed | Error::LoginRequired)) => {
                (ClusterStatus::Failed, format!("{error}."))
            }
            ConnectError::ZooKeeper(Error::Unsupported) => {
                (ClusterStatus::Failed, Error::Unsupported.to_string())
            }
            ConnectError::ZooKeeper(_) => {
                let sentence = format!("No server of `{connect}` answers. Check that ZooKeeper runs there.");
                (self.disconnected_status(), sentence)
            }
        };
        (status, format!("{sentence} Trying again in {:.1} s.", pause.as_secs_f64()))
    }
}

/// Drains the watch immediately, because the client queues events without a limit.
fn spawn_watch_task(mut watch: Watch, reader: Arc<Reader>, mirror: Mirror) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let dirty = &reader.dirty;
        loop {
            match watch.next().await {
                WatchEvent::Znode { kind, path, zxid, previous_zxid } => {
                    mirror.journal().record_change(kind, path.clone(), zxid, previous_zxid);
                    // The parent's stat changes with its children.
                    if kind != EventKind::DataChanged
                        && let Some(parent) = path.parent()
                    {
                        dirty.mark(parent);
                    }
                    dirty.mark(path);
                }
                // Events are lost while disconnected.
                WatchEvent::ConnectionChanged => dirty.set_incomplete(),
                WatchEvent::InvalidPath(path) => {
                    tracing::warn!(path, "ignored an event with an invalid path");
                }
                WatchEvent::Ended => return dirty.set_incomplete(),
            }
        }
    }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    Healthy,
    Unresponsive,
    ChrootMissing,
}

/// Requests one stat each second, because a server that stops answering is not noticed otherwise.
fn spawn_health_probe(
    session: SessionHandle,
    mirror: Mirror,
) -> (AbortOnDropHandle<()>, watch::Receiver<Health>) {
    let (sender, receiver) = watch::channel(Health::Healthy);
    let task = tokio::spawn(async move {
        let mut seconds = clock::ticks(PROBE_INTERVAL);
        let root = ZnodePath::root();
        loop {
            seconds.tick().await;
            let health = match timeout(PROBE_TIMEOUT, session.stat(&root)).await {
                Ok(Ok(Some(_))) => Health::Healthy,
                Ok(Ok(None)) => Health::ChrootMissing,
                Ok(Err(Error::NoAnswer | Error::ConnectionLost)) | Err(_) => Health::Unresponsive,
                // The watch task notices a lost connection.
                Ok(Err(_)) => continue,
            };
            if health != Health::Unresponsive {
                mirror.record_answer();
            }
            sender.send_if_modified(|last| std::mem::replace(last, health) != health);
        }
    });
    (AbortOnDropHandle::new(task), receiver)
}

#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error("the chroot does not exist")]
    NoChroot,
    #[error(transparent)]
    ZooKeeper(#[from] Error),
}

fn connected_status(session: &SessionHandle) -> ClusterStatus {
    match session.connection_state() {
        ConnectionState::ReadOnly => ClusterStatus::ReadOnly,
        _ => ClusterStatus::Live,
    }
}

/// Doubles with each attempt. The jitter keeps several consoles from connecting at the same moment.
fn reconnect_pause(attempt: u32) -> Duration {
    let doubled = MIN_RECONNECT_PAUSE.saturating_mul(2_u32.saturating_pow(attempt));
    let jitter = 0.75 + (clock::now().0 & 0xff) as f64 / 512.0;
    doubled.min(MAX_RECONNECT_PAUSE).mul_f64(jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconnect_pauses_grow_to_a_limit() {
        assert!(reconnect_pause(0) < Duration::from_millis(400));
        assert!(reconnect_pause(3) > reconnect_pause(0));
        assert!(reconnect_pause(u32::MAX) <= Duration::from_millis(2_500));
    }
}
