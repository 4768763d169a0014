//! Queries the servers for the client address, expiry and watches of each session.
//!
//! Sessions are queried at most every five seconds while a page needs them, and once a minute for the recorder. Watches are queried
//! only for the locks of open pages, for directories that may be locks, and before a forced release.

mod admin_server;
mod demand;
#[cfg(test)]
mod fixtures;
mod four_letter;
mod merge;
mod responses;
mod server;
mod server_clock;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::{sleep_until, timeout};
use zooscope_model::{LockWatches, SessionReport};
use zooscope_protocol::{ClientInfo, SessionId, Timestamp, ZnodePath};

pub use demand::Demand;

use crate::clock::ClockReading;
use crate::config::Cluster;
use crate::metrics::Metrics;
use crate::mirror::Mirror;
use demand::RequestedInfo;
use merge::{OwnSession, SessionMerger};
use responses::{OwnerFilter, WatchFilter, Watchers, belongs_to_lock};
use server::{PolledServer, ServerAnswer, WatchersResult};

/// The shortest time between two queries for sessions.
pub const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest time between two queries for watches.
pub const WATCHES_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest time between two queries for the owners of unreadable znodes.
const OWNERS_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest time between two queries for the watches of directories that may be locks.
const CANDIDATES_INTERVAL: Duration = Duration::from_secs(30);
const MAX_CANDIDATES: usize = 64;
/// When the first answers are published although some servers have not answered yet.
const PARTIAL_RESULTS_AFTER: Duration = Duration::from_secs(1);
/// When a report is discarded: by then, its addresses may belong to other clients.
const MAX_AGE: Duration = Duration::from_secs(60);
const OWN_SESSION_TIMEOUT: Duration = Duration::from_millis(500);

/// Queries the servers of one cluster. The mirror's follower publishes the reports.
#[derive(Debug)]
pub struct SessionPoller {
    chroot: ZnodePath,
    mirror: Mirror,
    demand: Demand,
    reports: watch::Sender<Arc<SessionReport>>,
    servers: Vec<PolledServer>,
    /// The last answer of each server.
    answers: Vec<ServerAnswer>,
    merger: SessionMerger,
    clients: BTreeMap<SessionId, ClientInfo>,
    /// When the sessions were last queried.
    sessions_at: Option<ClockReading>,
    watches_at: Option<Instant>,
    /// The result of the query at `watches_at`.
    watches: BTreeMap<ZnodePath, LockWatches>,
    /// For each server, why its watches are unknown.
    watch_errors: Vec<Option<String>>,
    owners_at: Option<Instant>,
    owners: BTreeMap<ZnodePath, SessionId>,
    candidates_at: Option<Instant>,
    /// Selects the next candidates if there are more than fit into a query.
    candidate_rounds: usize,
}

#[derive(Debug, Default)]
struct DueQueries {
    sessions: bool,
    locks: Vec<ZnodePath>,
    /// Directories whose watches show whether they are locks.
    candidates: Vec<ZnodePath>,
}

impl SessionPoller {
    /// Also returns the receiver of its reports.
    pub fn new(
        cluster: &Cluster,
        mirror: Mirror,
        demand: Demand,
        metrics: &Metrics,
    ) -> (Self, watch::Receiver<Arc<SessionReport>>) {
        let (reports, receiver) = watch::channel(Arc::default());
        let connect = &cluster.mirror_access.connect;
        let poller = Self {
            chroot: connect.chroot().clone(),
            mirror,
            demand,
            reports,
            servers: connect.servers().map(|server| PolledServer::new(server, cluster, metrics)).collect(),
            answers: connect.servers().map(ServerAnswer::pending).collect(),
            merger: SessionMerger::default(),
            clients: BTreeMap::new(),
            sessions_at: None,
            watches_at: None,
            watches: BTreeMap::new(),
            watch_errors: vec![None; connect.servers().len()],
            owners_at: None,
            owners: BTreeMap::new(),
            candidates_at: None,
            candidate_rounds: 0,
        };
        (poller, receiver)
    }

    pub async fn run(mut self) {
        loop {
            let requested = self.demand.current(Instant::now());
            let due = self.due_queries(&requested);
            if due.sessions || !due.locks.is_empty() {
                self.query_servers(due).await;
                continue;
            }
            if requested.owners && self.owners_at.is_none_or(|at| at.elapsed() >= OWNERS_INTERVAL) {
                self.query_owners().await;
                continue;
            }
            let next_poll = OptionFuture::from(self.next_poll(&requested).map(|at| sleep_until(at.into())));
            tokio::select! {
                () = self.demand.wait_for_request() => {}
                Some(()) = next_poll => self.discard_old(),
            }
        }
    }

    /// Watches are queried together with the sessions, so that both are of the same age. Only a lock whose page was opened since then
    /// is queried earlier.
    fn due_queries(&self, requested: &RequestedInfo) -> DueQueries {
        let is_due = |at: Option<Instant>, interval: Duration| at.is_none_or(|at| at.elapsed() >= interval);
        let sessions = requested.sessions && is_due(self.sessions_at.map(|at| at.instant), POLL_INTERVAL);
        if !is_due(self.watches_at, WATCHES_INTERVAL) {
            return DueQueries { sessions, ..DueQueries::default() };
        }
        let mut candidates = Vec::new();
        if sessions && is_due(self.candidates_at, CANDIDATES_INTERVAL) {
            candidates = self.mirror.current().lock_candidates();
            let first = self.candidate_rounds.wrapping_mul(MAX_CANDIDATES) % candidates.len().max(1);
            candidates.rotate_left(first);
            candidates.truncate(MAX_CANDIDATES);
        }
        let is_lock_due = |path: &ZnodePath| is_due(self.watches_at, self.watches_interval(requested, path));
        let watches = sessions || requested.locks.iter().any(is_lock_due);
        DueQueries { sessions, locks: if watches { requested.locks.clone() } else { Vec::new() }, candidates }
    }

    /// How long after the last query the watches of a lock are due: sooner if they are unknown, or too old for an action.
    fn watches_interval(&self, requested: &RequestedInfo, path: &ZnodePath) -> Duration {
        let is_recent = self.watches.get(path).is_some_and(|watches| watches.at >= requested.watches_since);
        if is_recent { POLL_INTERVAL } else { WATCHES_INTERVAL }
    }

    /// When to query or to discard next, unless there is a new request before.
    fn next_poll(&self, requested: &RequestedInfo) -> Option<Instant> {
        let sessions_at = self.sessions_at.map(|at| at.instant);
        let sessions = sessions_at.filter(|_| requested.sessions).map(|at| at + POLL_INTERVAL);
        let intervals = requested.locks.iter().map(|path| self.watches_interval(requested, path));
        let watches = intervals.filter_map(|interval| Some(self.watches_at? + interval));
        let discard = sessions_at.filter(|_| self.has_report()).map(|at| at + MAX_AGE);
        let owners = self.owners_at.filter(|_| requested.owners).map(|at| at + OWNERS_INTERVAL);
        watches.chain(sessions).chain(owners).chain(discard).min()
    }

    fn has_report(&self) -> bool {
        !self.reports.borrow().sources.is_empty()
    }

    fn discard_old(&mut self) {
        if self.has_report() && self.sessions_at.is_none_or(|at| at.instant.elapsed() >= MAX_AGE) {
            self.watches.clear();
            self.reports.send_replace(Arc::default());
        }
    }

    /// Publishes the answers when all servers have answered, and once before if that takes long.
    async fn query_servers(&mut self, due: DueQueries) {
        let own = self.own_session().await;
        let now = ClockReading::now();
        if due.sessions {
            self.sessions_at = Some(now);
            self.answers = self.servers.iter().map(|server| ServerAnswer::pending(&server.server)).collect();
        }
        if !due.candidates.is_empty() {
            self.candidates_at = Some(now.instant);
            self.candidate_rounds = self.candidate_rounds.wrapping_add(1);
        }
        let locks = [due.locks, due.candidates].concat();
        if !locks.is_empty() {
            self.watches_at = Some(now.instant);
        }
        let filter = &WatchFilter { chroot: self.chroot.clone(), locks };
        let unreadable = &if due.sessions { self.start_owners_query() } else { OwnerFilter::default() };
        let mut watchers = vec![None; self.servers.len()];
        // Moved out of `self`, so that answers can be published while other servers are still being queried.
        let mut servers = std::mem::take(&mut self.servers);
        let queries = servers.iter_mut().enumerate().map(|(index, server)| async move {
            let answer = if due.sessions { Some(server.sessions(unreadable).await) } else { None };
            let watchers = if filter.locks.is_empty() { None } else { Some(server.watches(filter).await) };
            (index, answer, watchers)
        });
        let mut queries: FuturesUnordered<_> = queries.collect();
        let mut published = false;
        loop {
            tokio::select! {
                next = queries.next() => {
                    let Some((index, answer, found)) = next else { break };
                    if let Some(answer) = answer {
                        self.answers[index] = answer;
                    }
                    watchers[index] = found;
                }
                () = sleep_until((now.instant + PARTIAL_RESULTS_AFTER).into()), if !published => {
                    published = true;
                    // Without the watches: if some are missing, clients seem to wait for nothing.
                    self.publish(due.sessions, own);
                }
            }
        }
        drop(queries);
        self.servers = servers;
        if due.sessions {
            let dump = self.owners_source().and_then(|index| self.answers[index].dump.as_ref());
            self.owners = dump.map(|dump| dump.owners.clone()).unwrap_or_default();
        }
        if !filter.locks.is_empty() {
            self.store_watches(&filter.locks, watchers, now.time);
        }
        self.publish(due.sessions, own);
    }

    /// Asks one server, because each has all ephemeral znodes.
    async fn query_owners(&mut self) {
        let unreadable = self.start_owners_query();
        let Some(index) = self.owners_source() else { return };

        if let Some(dump) = self.servers[index].dump(&unreadable).await {
            self.owners = dump.owners;
            self.publish(false, None);
        }
    }

    fn start_owners_query(&mut self) -> OwnerFilter {
        self.demand.clear_owners_request();
        self.owners_at = Some(Instant::now());
        OwnerFilter { chroot: self.chroot.clone(), tree: self.mirror.current().tree.clone() }
    }

    /// The index of a server that answers `dump`. The mirror's own server is preferred, because others may be behind the mirror.
    fn owners_source(&self) -> Option<usize> {
        let own = self.mirror.session().and_then(|session| session.server());
        let answering = (0..self.answers.len()).filter(|index| self.answers[*index].dump.is_some());
        answering.min_by_key(|index| Some(&self.servers[*index].server) != own.as_ref())
    }

    /// The console's own session, after a request. Its expiry calibrates the servers' clocks.
    async fn own_session(&self) -> Option<OwnSession> {
        let session = self.mirror.session()?;
        timeout(OWN_SESSION_TIMEOUT, session.stat(&ZnodePath::root())).await.ok()?.ok()?;
        let timeout_ms = i64::try_from(session.timeout().as_millis()).ok()?;
        Some(OwnSession { id: session.id(), timeout_ms })
    }

    fn store_watches(&mut self, locks: &[ZnodePath], watchers: Vec<Option<WatchersResult>>, at: Timestamp) {
        let complete = watchers.iter().all(|result| matches!(result, Some(Ok(_))));
        let mut all = Watchers::new();
        for (path, sessions) in watchers.iter().flatten().flatten().flatten() {
            all.entry(path.clone()).or_default().extend(sessions);
        }
        let watches_of = |lock: &ZnodePath| {
            let own = all.iter().filter(|(path, _)| belongs_to_lock(lock, path.as_str()));
            let by_path = own.map(|(path, sessions)| (path.clone(), sessions.clone())).collect();
            (lock.clone(), LockWatches { at, complete, by_path })
        };
        self.watches = locks.iter().map(watches_of).collect();
        self.watch_errors = watchers.into_iter().map(|result| result.and_then(Result::err)).collect();
    }

    fn publish(&mut self, merge: bool, own: Option<OwnSession>) {
        if merge {
            self.clients = self.merger.merge(&self.answers, own, ClockReading::now());
        }
        let sources = self.answers.iter().zip(&self.watch_errors).map(|(answer, watch_error)| {
            let mut source = answer.source.clone();
            if !self.watches.is_empty() && source.problem.is_none() {
                source.problem.clone_from(watch_error);
            }
            source
        });
        self.reports.send_replace(Arc::new(SessionReport {
            at: self.sessions_at.map(|at| at.time).unwrap_or_default(),
            clients: self.clients.clone(),
            sources: sources.collect(),
            watches: self.watches.clone(),
            owners: self.owners.clone(),
        }));
    }
}
