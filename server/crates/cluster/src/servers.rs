//! Queries the servers for the client address, expiry and watches of each session. The client
//! protocol does not reveal those, so they come from four-letter words or the AdminServer.
//!
//! Sessions are queried twice a minute. They are queried more often, but at most every five
//! seconds, while a page needs them, or while the recorder is watching how a hold ends. With each
//! of those queries, the members of the ensemble are read from `/zookeeper/config`.
//!
//! Listing watches is costly, so they are queried only:
//!
//! - for the locks and znodes of open pages,
//! - for znodes that may be locks,
//! - for locks that several client libraries share,
//! - before a forced release.
//!
//! The [`Sampler`] uses the same members and clients to query the servers' statistics. Both keep to
//! one [`QueryBudget`].

mod admin_server;
mod budget;
mod details;
mod ensemble;
#[cfg(test)]
mod fixtures;
mod four_letter;
mod identity;
mod members;
mod merge;
mod probation;
mod responses;
mod sampler;
mod server;
mod server_clock;
mod statistics;
mod survey;
mod watch_list;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use futures::stream::StreamExt;
use tokio::sync::watch;
use tokio::time::{sleep_until, timeout};
use zooscope_host::clock::ClockReading;
use zooscope_model::{LockWatches, SessionReport, ZnodeWatches};
use zooscope_protocol::cluster::ensemble::UnknownWatches;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::tree::session::{QueryError, SourceProblem};
use zooscope_protocol::{ClientInfo, SessionId, SessionSource, Timestamp, ZnodePath};

use crate::demand::{Demand, RequestedInfo};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::zookeeper::Error;
use ensemble::{EnsembleWatches, Membership, PolledEnsemble};
use merge::SessionMerger;
use responses::{OwnerFilter, WatchFilter, belongs_to_lock};
use server::{OwnSession, ServerAnswer};

pub(crate) use budget::QueryBudget;
pub(crate) use details::{Details, DetailsRequest};
pub(crate) use merge::MAX_TICK_MS;
pub(crate) use responses::below_chroot;
pub(crate) use sampler::{Failure, Sample, Sampler};
pub(crate) use statistics::{LatencyTotals, Statistics};
pub(crate) use survey::Sightings;
pub(crate) use watch_list::{WatchList, WatchSource};

/// The shortest time between two queries for sessions.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest time between two queries for watches.
pub const WATCHES_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest time between two queries for the owners of unreadable znodes.
const OWNERS_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest time between two queries for the watches of directories that may be locks.
const CANDIDATES_INTERVAL: Duration = Duration::from_secs(30);
/// How often the sessions that watch a single znode are queried again. The interval is long,
/// because a server has to list all its watches to answer, and no action depends on the result.
const WATCHERS_INTERVAL: Duration = Duration::from_secs(30);
const MAX_CANDIDATES: usize = 64;
/// If some servers have not answered after this time, the answers of the others are published
/// without waiting.
const PARTIAL_RESULTS_AFTER: Duration = Duration::from_secs(1);
/// The age at which a session report is discarded. By then, its addresses may belong to other
/// clients.
const MAX_AGE: Duration = Duration::from_secs(60);
const OWN_SESSION_TIMEOUT: Duration = Duration::from_millis(500);

/// Counts the AdminServer commands and four-letter words that were sent for session details, since
/// the start.
#[derive(Debug, Default)]
pub struct QueryCounts {
    total: AtomicU64,
    failed: AtomicU64,
}

impl QueryCounts {
    /// Returns the number of queries that were sent, including those that are still running.
    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns the number of failed queries, including timeouts and refusals.
    pub fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }
}

/// Queries the servers of one cluster for session details. The mirror receives the reports, and
/// publishes them in its revisions.
#[derive(Debug)]
pub(crate) struct SessionPoller {
    chroot: ZnodePath,
    mirror: Mirror,
    demand: Demand,
    reports: watch::Sender<Arc<SessionReport>>,
    ensemble: PolledEnsemble,
    /// The mirror's session, or `None` if ZooKeeper did not answer on that session right before the
    /// last query for sessions.
    own: Option<OwnSession>,
    /// The last answer of each server.
    answers: Vec<ServerAnswer>,
    merger: SessionMerger,
    clients: BTreeMap<SessionId, ClientInfo>,
    /// When the sessions were last queried.
    sessions_at: Option<ClockReading>,
    watches_at: Option<Instant>,
    /// The result of the query at `watches_at`.
    watches: BTreeMap<ZnodePath, LockWatches>,
    /// For each server whose watches are unknown, the reason, keyed by the server's name.
    watch_errors: BTreeMap<String, QueryError>,
    znode_watches_at: Option<Instant>,
    znode_watches: ZnodeWatches,
    owners_at: Option<ClockReading>,
    owners_interval: Duration,
    /// The sessions that own the unreadable znodes, and the time at which they were queried.
    owners: (Timestamp, BTreeMap<ZnodePath, SessionId>),
    candidates_at: Option<Instant>,
    /// A counter that rotates through the directories that may be locks, if there are too many for
    /// one query.
    candidate_rounds: usize,
}

#[derive(Debug, Default)]
struct DueQueries {
    sessions: bool,
    locks: Vec<ZnodePath>,
    /// Directories whose watches show whether they are locks.
    candidates: Vec<ZnodePath>,
    /// Single znodes whose watchers are shown.
    znodes: Vec<ZnodePath>,
}

impl SessionPoller {
    /// Creates a poller, and the receiver for its reports.
    pub(crate) fn new(
        options: &Arc<Options>,
        mirror: Mirror,
        demand: Demand,
        budget: &Arc<QueryBudget>,
        counts: &Arc<QueryCounts>,
    ) -> (Self, watch::Receiver<Arc<SessionReport>>) {
        let (reports, receiver) = watch::channel(Arc::default());
        let poller = Self {
            chroot: options.access.connect.chroot().clone(),
            mirror,
            demand,
            reports,
            ensemble: PolledEnsemble::new(options, budget, counts),
            own: None,
            answers: Vec::new(),
            merger: SessionMerger::default(),
            clients: BTreeMap::new(),
            sessions_at: None,
            watches_at: None,
            watches: BTreeMap::new(),
            watch_errors: BTreeMap::new(),
            znode_watches_at: None,
            znode_watches: ZnodeWatches::default(),
            owners_at: None,
            owners_interval: OWNERS_INTERVAL,
            owners: Default::default(),
            candidates_at: None,
            candidate_rounds: 0,
        };
        (poller, receiver)
    }

    pub(crate) async fn run(mut self) {
        loop {
            let requested = self.demand.current(Instant::now());
            let due = self.due_queries(&requested);
            if due.sessions || !due.locks.is_empty() {
                self.query_servers(due).await;
                continue;
            }
            if requested.owners
                && self
                    .owners_at
                    .is_none_or(|at| at.instant.elapsed() >= self.owners_interval)
            {
                self.query_owners().await;
                continue;
            }

            let next_poll =
                OptionFuture::from(self.next_poll(&requested).map(|at| sleep_until(at.into())));
            tokio::select! {
                () = self.demand.wait_for_request() => {}
                Some(()) = next_poll => self.discard_old(),
            }
        }
    }

    /// Returns the queries that are due now. Watches are queried together with the sessions, so
    /// that both have the same age. The exception is a lock whose page was opened since the last
    /// query: its watches are queried sooner.
    fn due_queries(&self, requested: &RequestedInfo) -> DueQueries {
        let is_due =
            |at: Option<Instant>, interval: Duration| at.is_none_or(|at| at.elapsed() >= interval);
        let sessions = sessions_interval(requested)
            .is_some_and(|interval| is_due(self.sessions_at.map(|at| at.instant), interval));
        if !is_due(self.watches_at, WATCHES_INTERVAL) {
            return DueQueries {
                sessions,
                ..DueQueries::default()
            };
        }

        // Session queries that only the recorder needs do not trigger a query for watches.
        let with_sessions = sessions && requested.sessions;

        let mut candidates = Vec::new();
        if with_sessions && is_due(self.candidates_at, CANDIDATES_INTERVAL) {
            candidates = self.mirror.current().lock_candidates();
            // Each round takes the next `MAX_CANDIDATES` directories, and wraps around at the end
            // of the list.
            let first =
                self.candidate_rounds.wrapping_mul(MAX_CANDIDATES) % candidates.len().max(1);
            candidates.rotate_left(first);
            candidates.truncate(MAX_CANDIDATES);
        }

        let is_lock_due =
            |path: &ZnodePath| is_due(self.watches_at, self.watches_interval(requested, path));
        let watches = with_sessions || requested.locks.iter().any(is_lock_due);

        let mut locks = Vec::new();
        if watches {
            let revision = self.mirror.current();
            let shared = revision.locks_of_several_libraries().take(MAX_CANDIDATES);
            let unconfirmed = revision.unconfirmed_candidates().take(MAX_CANDIDATES);
            locks.extend(requested.locks.iter().cloned());
            locks.extend(shared.chain(unconfirmed).cloned());
        }

        // The watchers of single znodes are added to any other query for watches. If there is no
        // such query, they are queried with the sessions.
        let is_unknown = |znode| !self.znode_watches.by_path.contains_key(znode);
        let are_znodes_due = is_due(self.znode_watches_at, WATCHERS_INTERVAL)
            || requested.znodes.iter().any(is_unknown);
        let has_other_query = !locks.is_empty() || !candidates.is_empty();
        let znodes = if has_other_query || (with_sessions && are_znodes_due) {
            requested.znodes.clone()
        } else {
            Vec::new()
        };

        DueQueries {
            sessions,
            locks,
            candidates,
            znodes,
        }
    }

    /// Returns how long after the last query the watches of a lock are due again. The interval is
    /// shorter if they are unknown, or too old for an action.
    fn watches_interval(&self, requested: &RequestedInfo, path: &ZnodePath) -> Duration {
        let is_recent = self
            .watches
            .get(path)
            .is_some_and(|watches| watches.at >= requested.watches_since);
        if is_recent {
            POLL_INTERVAL
        } else {
            WATCHES_INTERVAL
        }
    }

    /// Returns when the next query is due or the report must be discarded, assuming that no new
    /// request arrives.
    fn next_poll(&self, requested: &RequestedInfo) -> Option<Instant> {
        let sessions_at = self.sessions_at.map(|at| at.instant);
        let sessions =
            sessions_interval(requested).and_then(|interval| Some(sessions_at? + interval));
        let intervals = requested
            .locks
            .iter()
            .map(|path| self.watches_interval(requested, path));
        let watches = intervals.filter_map(|interval| Some(self.watches_at? + interval));

        let discard = match sessions_at {
            Some(at) if self.has_report() => Some(at + MAX_AGE),
            _ => None,
        };
        let owners = match self.owners_at {
            Some(at) if requested.owners => Some(at.instant + self.owners_interval),
            _ => None,
        };
        watches.chain(sessions).chain(owners).chain(discard).min()
    }

    fn has_report(&self) -> bool {
        !self.reports.borrow().sources.is_empty()
    }

    fn discard_old(&mut self) {
        if self.has_report()
            && self
                .sessions_at
                .is_none_or(|at| at.instant.elapsed() >= MAX_AGE)
        {
            self.watches.clear();
            self.watch_errors.clear();
            self.znode_watches = ZnodeWatches::default();
            self.reports.send_replace(Arc::default());
        }
    }

    async fn query_servers(&mut self, due: DueQueries) {
        if due.sessions {
            self.query_sessions().await;
        }
        if !due.candidates.is_empty() {
            self.candidates_at = Some(Instant::now());
            self.candidate_rounds = self.candidate_rounds.wrapping_add(1);
        }

        let locks = [due.locks, due.candidates].concat();
        if !locks.is_empty() || !due.znodes.is_empty() {
            self.query_watches(locks, due.znodes).await;
        }

        let is_old = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() >= MAX_AGE);
        if is_old(self.watches_at) {
            self.watches.clear();
            self.watch_errors.clear();
        }
        if is_old(self.znode_watches_at) {
            self.znode_watches = ZnodeWatches::default();
        }
        self.publish();
    }

    /// Queries all servers for their sessions. If some servers are slow, the answers of the others
    /// are published in the meantime.
    async fn query_sessions(&mut self) {
        self.refresh_members().await;
        let now = self.mirror.clock().read();
        self.sessions_at = Some(now);

        let unreadable = self.start_owners_query();
        let mut answers = self.ensemble.pending_answers();

        let own = self.own.clone();
        // The servers are moved out of `self`, so that answers can be published while other servers
        // are still being queried.
        let mut servers = std::mem::take(&mut self.ensemble.servers);
        let has_members = self.ensemble.membership().has_members();
        let mut queries = ensemble::sessions(&mut servers, has_members, &unreadable, own.as_ref());
        let mut is_published = false;

        loop {
            tokio::select! {
                next = queries.next() => {
                    let Some((index, answer)) = next else { break };
                    answers[index] = answer;
                }
                () = sleep_until((now.instant + PARTIAL_RESULTS_AFTER).into()), if !is_published => {
                    is_published = true;
                    self.store_answers(&answers);
                    self.publish();
                }
            }
        }

        drop(queries);
        self.ensemble.servers = servers;
        self.store_answers(&answers);
    }

    /// Reads the members of the ensemble with the mirror's session. Even a refused request renews
    /// that session, whose expiry time is then used to calibrate the servers' clocks.
    async fn refresh_members(&mut self) {
        self.own = None;
        let Some(session) = self.mirror.session() else {
            return;
        };

        let config = match timeout(OWN_SESSION_TIMEOUT, session.ensemble_config()).await {
            Ok(Ok(config)) => Some(config),
            Ok(Err(Error::NoNode | Error::NoAuth)) => None,
            _ => return,
        };

        let own = OwnSession::of(&session);
        self.ensemble.update_members(config.as_deref(), &own).await;
        self.own = Some(own);
    }

    fn store_answers(&mut self, answers: &[ServerAnswer]) {
        self.answers = ensemble::distinct(answers);
        let is_complete = self.ensemble.membership().is_covered_by(&self.answers);
        self.clients = self.merger.merge(
            &self.answers,
            is_complete,
            self.own.as_ref(),
            self.mirror.clock().read(),
        );
        let dump = self.owners_source().and_then(|answer| answer.dump.as_ref());
        self.store_owners(dump.map(|dump| dump.owners.clone()).unwrap_or_default());
    }

    async fn query_watches(&mut self, locks: Vec<ZnodePath>, znodes: Vec<ZnodePath>) {
        let now = self.mirror.clock().read();
        let filter = WatchFilter {
            chroot: self.chroot.clone(),
            locks,
            znodes,
        };

        // The mirror may have opened a new session since the last query for sessions.
        let own = self.mirror.session().as_ref().map(OwnSession::of);
        let found = self
            .ensemble
            .watches(&self.answers, &filter, own.as_ref())
            .await;

        if !filter.znodes.is_empty() {
            self.store_znode_watches(filter.znodes, &found, own.as_ref(), now);
        }
        if !filter.locks.is_empty() {
            self.store_lock_watches(filter.locks, found, now);
        }
    }

    fn store_znode_watches(
        &mut self,
        znodes: Vec<ZnodePath>,
        found: &EnsembleWatches,
        own: Option<&OwnSession>,
        now: ClockReading,
    ) {
        let watchers_of = |znode: ZnodePath| {
            let sessions = found.watchers.get(&znode).into_iter().flatten().copied();
            let others = sessions.filter(|session| own.is_none_or(|own| own.id != *session));
            let others = others.collect();
            (znode, others)
        };

        let missing_source = |answer: &ServerAnswer| {
            let error = *found.errors.get(&answer.source.server)?;
            let problems = match answer.check_can_list_watches() {
                Err(QueryError::Unreachable) => answer.source.problems.clone(),
                _ => vec![SourceProblem::WatchesUnknown { error }.into()],
            };
            Some(SessionSource {
                problems,
                ..answer.source.clone()
            })
        };
        let missing: Vec<_> = self.answers.iter().filter_map(missing_source).collect();
        let has_all_servers = self.ensemble.membership().is_covered_by(&self.answers);

        self.znode_watches_at = Some(now.instant);
        self.znode_watches = ZnodeWatches {
            at: now.time,
            by_path: znodes.into_iter().map(watchers_of).collect(),
            is_complete: has_all_servers && missing.is_empty(),
            missing,
        };
    }

    fn store_lock_watches(
        &mut self,
        locks: Vec<ZnodePath>,
        found: EnsembleWatches,
        now: ClockReading,
    ) {
        let reported = Arc::new(found.reported);
        let watches_of = |lock: ZnodePath| {
            let own = found
                .watchers
                .iter()
                .filter(|(path, _)| belongs_to_lock(&lock, path.as_str()));
            let by_path = own
                .map(|(path, sessions)| (path.clone(), sessions.clone()))
                .collect();

            (
                lock,
                LockWatches {
                    at: now.time,
                    reported: reported.clone(),
                    by_path,
                },
            )
        };

        self.watches_at = Some(now.instant);
        self.watches = locks.into_iter().map(watches_of).collect();
        self.watch_errors = found.errors;
    }

    /// Queries the owners of unreadable znodes. One server is enough, because every server has all
    /// ephemeral znodes.
    async fn query_owners(&mut self) {
        let unreadable = self.start_owners_query();
        let Some(source) = self.owners_source() else {
            return;
        };

        let dump = self.ensemble.dump(source, &unreadable).await;
        self.owners_interval = OWNERS_INTERVAL.max(self.ensemble.dump_debt(source));

        if let Some(dump) = dump {
            self.store_owners(dump.owners);
            self.publish();
        }
    }

    fn store_owners(&mut self, owners: BTreeMap<ZnodePath, SessionId>) {
        self.owners = (self.owners_at.map(|at| at.time).unwrap_or_default(), owners);
    }

    /// Notes that the owners of unreadable znodes are being queried now, and returns the filter
    /// that picks those znodes from a `dump`.
    fn start_owners_query(&mut self) -> OwnerFilter {
        self.demand.clear_owners_request();
        self.owners_at = Some(self.mirror.clock().read());
        OwnerFilter {
            chroot: self.chroot.clone(),
            tree: self.mirror.current().tree.clone(),
        }
    }

    /// A server that answers `dump`. The mirror's own server is preferred, because others may be
    /// behind the mirror.
    fn owners_source(&self) -> Option<&ServerAnswer> {
        let is_own = |answer: &ServerAnswer| {
            self.own
                .as_ref()
                .is_some_and(|own| answer.has_connection_of(own.id))
        };

        self.answers
            .iter()
            .filter(|answer| answer.dump.is_some())
            .min_by_key(|answer| !is_own(answer))
    }

    /// Returns whether some server's `dump` lists all sessions. If a `dump` lacks the console's own
    /// session, that server tracks only some sessions, or lags behind.
    fn lists_all_sessions(&self) -> bool {
        let mut dumps = self
            .answers
            .iter()
            .filter_map(|answer| answer.dump.as_ref());
        self.own.as_ref().is_some_and(|own| {
            dumps.any(|dump| {
                dump.expiries.contains_key(&own.id) || dump.timeouts.contains_key(&own.id)
            })
        })
    }

    fn publish(&self) {
        let dump = self.owners_source().and_then(|answer| answer.dump.as_ref());
        let unknown = self.watch_errors.clone().into_iter();
        let unknown = unknown.map(|(server, error)| UnknownWatches { server, error });

        self.reports.send_replace(Arc::new(SessionReport {
            at: self.sessions_at.map(|at| at.time).unwrap_or_default(),
            clients: self.clients.clone(),
            lists_all_sessions: self.lists_all_sessions(),
            silent: self.merger.silent().clone(),
            sources: self
                .answers
                .iter()
                .map(|answer| self.source(answer))
                .collect(),
            watches: self.watches.clone(),
            unknown_watches: unknown.collect(),
            znode_watches: self.znode_watches.clone(),
            owners: self.owners.1.clone(),
            owners_at: self.owners.0,
            unmirrored: dump.map(|dump| dump.unmirrored.clone()),
        }));
    }

    /// Describes the server of an answer for the report, with a list of everything that the console
    /// cannot learn from that server.
    fn source(&self, answer: &ServerAnswer) -> SessionSource {
        let mut source = answer.source.clone();
        let watch_error = if source.problems.is_empty() {
            self.watch_errors.get(&source.server)
        } else {
            None
        };

        // A standalone server has no local sessions. If it does not list the console's session,
        // that session is on a different server.
        let is_standalone = *self.ensemble.membership() == Membership::Known(Vec::new());
        let lacks_clock = !is_standalone
            && self
                .own
                .as_ref()
                .is_some_and(|own| self.merger.lacks_clock(answer, own, Instant::now()));
        let lacks_members = *self.ensemble.membership() == Membership::Unknown;

        let more = [
            watch_error.map(|&error| SourceProblem::WatchesUnknown { error }),
            lacks_clock.then_some(SourceProblem::LocalSessions),
            lacks_members.then_some(SourceProblem::MembersUnknown),
        ];
        source
            .problems
            .extend(more.into_iter().flatten().map(Statement::from));
        source
    }
}

/// How often the sessions are queried. `None` if nothing needs them.
fn sessions_interval(requested: &RequestedInfo) -> Option<Duration> {
    if requested.sessions {
        return Some(POLL_INTERVAL);
    }
    requested
        .session_interval
        .map(|interval| interval.max(POLL_INTERVAL))
}
