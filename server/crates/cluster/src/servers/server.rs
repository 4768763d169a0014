//! Queries one server through its AdminServer or, if that is not available, with four-letter words.

mod watches;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::timeout;
use zooscope_protocol::cluster::ensemble::{ServerRole, StatusQuery};
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::tree::session::{
    AddressOrigin, AdminProblem, FailedQuery, QueryError, SourceProblem,
};
use zooscope_protocol::{SessionId, SessionSource, SourceKind, Zxid};

use super::QueryCounts;
use super::admin_server::AdminServer;
use super::budget::{QueryBudget, ServerBudget};
use super::four_letter;
use super::members::{Member, Origin, Target};
use super::responses::{
    ClientConnection, FolderSizes, OwnerFilter, ServerSettings, ServerStatus, SessionDump, Socket,
    Watchers,
};
use super::statistics::{Fields, Statistics};
use crate::options::Options;
use crate::zookeeper::{Dialer, Endpoint, Server, SessionHandle};

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for `srvr` and `server_stats`. It is short enough that even a silent server is
/// queried every two seconds.
const STATISTICS_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The pause before an unavailable AdminServer is tried again, if four-letter words can be used in
/// the meantime.
const ADMIN_RETRY_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub(super) struct PolledServer {
    pub(super) target: Target,
    endpoint: Endpoint,
    admin: Option<Admin>,
    pub(super) uses_four_letter_words: bool,
    pub(super) budget: Arc<Mutex<ServerBudget>>,
    cluster_budget: Arc<QueryBudget>,
    /// The id of the console's session, once that session was missing from the connections listed
    /// at this address, although it is connected through this address. This proves that the address
    /// is a load balancer, so two answers may come from different servers.
    missed_session: Arc<Mutex<Option<SessionId>>>,
    /// The timeout for each query.
    pub(super) timeout: Duration,
    counts: Arc<QueryCounts>,
}

#[derive(Debug, Clone)]
struct Admin {
    server: AdminServer,
    /// Whether the URL certainly belongs to this server. Several servers on one host cannot share
    /// the default port.
    is_verified: bool,
    status: AdminStatus,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum AdminStatus {
    Unknown,
    Available,
    /// The AdminServer has been unavailable since this time, for this reason.
    Unavailable(Instant, AdminProblem),
}

/// The session of the mirror. It never moves to another server.
#[derive(Debug, Clone)]
pub(super) struct OwnSession {
    pub(super) id: SessionId,
    pub(super) timeout_ms: i64,
    /// The server from the connect string to which the session is connected.
    pub(super) server: Option<Server>,
}

#[derive(Debug, Clone)]
pub(super) struct ServerAnswer {
    pub(super) source: SessionSource,
    pub(super) address: Option<Server>,
    pub(super) origin: Origin,
    pub(super) member_id: Option<u64>,
    /// Whether the address leads to several servers.
    pub(super) is_balanced: bool,
    /// The server's client connections, or `None` if they are unknown.
    pub(super) connections: Option<Vec<ClientConnection>>,
    pub(super) dump: Option<SessionDump>,
    /// When the query was sent.
    pub(super) at: Instant,
}

#[derive(Debug)]
pub(super) struct ServerWatches {
    /// The last transaction that the server had applied before it listed the watches.
    pub(super) zxid: Zxid,
    pub(super) watchers: Watchers,
    /// The sessions that had the same connection before and after the watches were listed.
    pub(super) stayed: Vec<SessionId>,
    /// The sessions that connected in the meantime.
    pub(super) arrived: Vec<SessionId>,
}

impl Admin {
    fn is_paused(&self) -> bool {
        matches!(self.status, AdminStatus::Unavailable(since, _) if since.elapsed() < ADMIN_RETRY_PAUSE)
    }

    fn url(&self) -> Verbatim {
        Verbatim::new(&self.server.url)
    }

    fn describe(&self, error: QueryError) -> AdminProblem {
        AdminProblem::QueryFailed {
            url: self.url(),
            error,
        }
    }
}

impl OwnSession {
    pub(super) fn of(session: &SessionHandle) -> Self {
        let timeout_ms = i64::try_from(session.timeout().as_millis()).unwrap_or(i64::MAX);
        Self {
            id: session.id(),
            timeout_ms,
            server: session.server(),
        }
    }
}

impl ServerAnswer {
    pub(super) fn pending(target: &Target) -> Self {
        let problem = SourceProblem::NotAnsweredYet;
        let missing = Self::missing(target.server.to_string(), target.origin, problem);
        Self {
            address: Some(target.server.clone()),
            ..missing
        }
    }

    pub(super) fn unaddressed(member: &Member) -> Self {
        let host = member
            .host
            .as_ref()
            .map(|host| format!(" ({host})"))
            .unwrap_or_default();

        Self::missing(
            format!("server.{}{host}", member.id),
            Origin::Learned(member.id),
            SourceProblem::NoClientAddress,
        )
    }

    /// Returns the placeholder for an answer that turned out to come from the member `other`
    /// instead of this one.
    pub(super) fn misdirected(&self, other: &str) -> Self {
        let problem = SourceProblem::DuplicateServer {
            other: Verbatim::new(other),
        };
        Self::missing(self.source.server.clone(), self.origin, problem)
    }

    pub(super) fn missing(server: String, origin: Origin, problem: SourceProblem) -> Self {
        Self {
            source: SessionSource {
                server,
                by: SourceKind::Nothing,
                problems: vec![problem.into()],
            },
            address: None,
            origin,
            member_id: origin.member_id(),
            is_balanced: false,
            connections: None,
            dump: None,
            at: Instant::now(),
        }
    }

    /// Fails unless the server's connections are known, because its watches cannot be interpreted
    /// without them.
    pub(super) fn check_can_list_watches(&self) -> Result<(), QueryError> {
        let problem = self.source.problems.first().and_then(Statement::fact);

        match problem {
            _ if self.is_balanced => Err(QueryError::LoadBalanced),
            _ if self.connections.is_some() => Ok(()),
            Some(SourceProblem::WordsNotAllowed { .. }) => Err(QueryError::NotAllowed),
            Some(SourceProblem::WordsTurnedOff { .. }) => Err(QueryError::TurnedOff),
            Some(SourceProblem::QueriesPaused { .. }) => Err(QueryError::Paused),
            Some(SourceProblem::ProxyFailed) => Err(QueryError::ProxyFailed),
            Some(SourceProblem::TlsFailed { .. }) => Err(QueryError::TlsFailed),
            _ => Err(QueryError::Unreachable),
        }
    }

    pub(super) fn has_connection_of(&self, session: SessionId) -> bool {
        self.connections
            .iter()
            .flatten()
            .any(|connection| connection.session == session)
    }
}

impl ServerWatches {
    pub(super) fn new(
        zxid: Zxid,
        before: &[ClientConnection],
        watchers: Watchers,
        after: &[ClientConnection],
    ) -> Self {
        let before: BTreeSet<_> = before.iter().map(ClientConnection::key).collect();
        let sessions = |was_there: bool| {
            let connections = after
                .iter()
                .filter(|connection| before.contains(&connection.key()) == was_there);
            connections.map(|connection| connection.session).collect()
        };

        Self {
            zxid,
            watchers,
            stayed: sessions(true),
            arrived: sessions(false),
        }
    }
}

impl PolledServer {
    /// Creates the client for one server. It uses no password from `options`, because the address
    /// may have been supplied by ZooKeeper itself.
    pub(super) fn new(
        target: &Target,
        options: &Options,
        budget: &Arc<QueryBudget>,
        counts: &Arc<QueryCounts>,
    ) -> Self {
        let Target { server, origin } = target;
        let on_same_host = options
            .access
            .connect
            .servers()
            .filter(|other| other.host == server.host)
            .count();

        let url = options
            .admin
            .as_ref()
            .filter(|url| origin.is_configured() || url.fits_any_server());
        let dialer = Dialer::new(&options.access);
        let admin = url.map(|url| Admin {
            server: AdminServer::new(url.for_server(server), dialer.with_tls(url.tls())),
            is_verified: origin.is_configured() && on_same_host == 1 && !url.is_default(),
            status: AdminStatus::Unknown,
        });

        Self {
            target: target.clone(),
            endpoint: Endpoint {
                server: server.clone(),
                dialer,
            },
            admin,
            uses_four_letter_words: options.four_letter_words,
            budget: budget.of(server.to_string()),
            cluster_budget: budget.clone(),
            missed_session: Arc::default(),
            timeout: QUERY_TIMEOUT,
            counts: counts.clone(),
        }
    }

    /// Queries connections and sessions.
    pub(super) async fn sessions(
        &mut self,
        filter: &OwnerFilter,
        own: Option<&OwnSession>,
    ) -> ServerAnswer {
        if self.budget.lock().is_stranger {
            let (server, origin) = (self.target.server.to_string(), self.target.origin);
            return ServerAnswer::missing(server, origin, SourceProblem::NoClientAddress);
        }

        let mut at = Instant::now();
        let mut by = SourceKind::AdminServer;
        let (mut connections, mut dump) = self.query_admin(filter).await;
        if self.available_admin().is_none() && self.uses_four_letter_words {
            at = Instant::now();
            by = SourceKind::FourLetterWords;
            (connections, dump) = tokio::join!(
                self.query_word(
                    StatusQuery::Connections,
                    four_letter::connections(&self.endpoint)
                ),
                self.query_word(
                    StatusQuery::Sessions,
                    four_letter::dump(&self.endpoint, filter)
                )
            );
        }

        let errors = [
            ("cons", connections.as_ref().err()),
            ("dump", dump.as_ref().err()),
        ];
        let failures = errors.into_iter().filter_map(|(word, error)| {
            Some(FailedQuery {
                command: Verbatim::new(word),
                error: *error?,
            })
        });
        let failures: Vec<_> = failures.collect();
        let problem = (!failures.is_empty()).then(|| self.describe_problem(failures));

        // Since 3.5, the word `dump` lists the connections too, without timeouts and operations.
        let dump = dump.ok();
        let connections = connections
            .ok()
            .or_else(|| dump.as_ref()?.connections.clone());
        if connections.is_none() && dump.is_none() {
            by = SourceKind::Nothing;
        }

        let is_balanced = connections
            .as_ref()
            .is_some_and(|connections| self.is_balanced(connections, own));
        let balancer = is_balanced.then_some(SourceProblem::LoadBalanced);

        let source = SessionSource {
            server: self.target.server.to_string(),
            by,
            problems: Statement::all(balancer.into_iter().chain(problem)),
        };

        ServerAnswer {
            source,
            is_balanced,
            connections,
            dump,
            at,
            ..ServerAnswer::pending(&self.target)
        }
    }

    /// Returns whether the address leads to several servers. That is proven if the console's
    /// session uses this address, but is missing from this list of connections or an earlier one.
    fn is_balanced(&self, connections: &[ClientConnection], own: Option<&OwnSession>) -> bool {
        let is_candidate = |own: &&OwnSession| {
            self.target.origin == Origin::Unmatched
                && own.server.as_ref() == Some(&self.target.server)
        };

        let Some(own) = own.filter(is_candidate) else {
            return false;
        };

        let mut missed = self.missed_session.lock();
        if connections
            .iter()
            .all(|connection| connection.session != own.id)
        {
            *missed = Some(own.id);
        }

        *missed == Some(own.id)
    }

    /// The id of the member that gave this answer.
    pub(super) async fn identify(
        &self,
        answer: &ServerAnswer,
        own: Option<&OwnSession>,
    ) -> Option<u64> {
        if answer.connections.is_none() || answer.is_balanced {
            return None;
        }
        if let Some(own) = own.filter(|own| answer.has_connection_of(own.id)) {
            return Some(own.id.server_id());
        }

        let settings = self.query_either(
            StatusQuery::Settings,
            AdminServer::settings,
            four_letter::settings,
        );
        settings.await.ok()?.id
    }

    pub(super) async fn status(&self) -> Result<ServerStatus, QueryError> {
        match self.available_admin() {
            Some(admin) => self.send(self.timeout, admin.status()).await,
            None if self.uses_four_letter_words => {
                self.send(self.timeout, four_letter::status(&self.endpoint))
                    .await
            }
            None => Err(QueryError::TurnedOff),
        }
    }

    pub(super) async fn dump(&self, filter: &OwnerFilter) -> Result<SessionDump, QueryError> {
        self.query_either(
            StatusQuery::Sessions,
            |admin| admin.dump(filter),
            |server| four_letter::dump(server, filter),
        )
        .await
    }

    async fn connections(&self) -> Result<Vec<ClientConnection>, QueryError> {
        match self
            .query_either(
                StatusQuery::Connections,
                AdminServer::connections,
                four_letter::connections,
            )
            .await
        {
            Err(QueryError::NotAllowed) => self
                .dump(&OwnerFilter::default())
                .await?
                .connections
                .ok_or(QueryError::NotAllowed),
            result => result,
        }
    }

    /// Sends a query through the AdminServer or as a four-letter word, whichever answered the last
    /// query for sessions.
    async fn query_either<'a, T, A, W>(
        &'a self,
        query: StatusQuery,
        command: impl FnOnce(&'a AdminServer) -> A,
        word: impl FnOnce(&'a Endpoint) -> W,
    ) -> Result<T, QueryError>
    where
        A: Future<Output = Result<T, QueryError>>,
        W: Future<Output = Result<T, QueryError>>,
    {
        match self.available_admin() {
            Some(admin) => self.query(query, command(admin)).await,
            None if self.uses_four_letter_words => {
                self.query_word(query, word(&self.endpoint)).await
            }
            None => Err(QueryError::TurnedOff),
        }
    }

    pub(super) fn available_admin(&self) -> Option<&AdminServer> {
        self.admin
            .as_ref()
            .filter(|admin| admin.status == AdminStatus::Available)
            .map(|admin| &admin.server)
    }

    /// Queries the AdminServer for connections and sessions, and marks it as unavailable if that
    /// fails. An AdminServer that is merely slow stays available, because the four-letter words
    /// would cost the server just as much.
    async fn query_admin(
        &mut self,
        filter: &OwnerFilter,
    ) -> (
        Result<Vec<ClientConnection>, QueryError>,
        Result<SessionDump, QueryError>,
    ) {
        let Ok(admin) = self.find_admin().await else {
            return (Err(QueryError::TurnedOff), Err(QueryError::TurnedOff));
        };

        let (connections, dump) = tokio::join!(
            self.query(StatusQuery::Connections, admin.connections()),
            self.query(StatusQuery::Sessions, admin.dump(filter))
        );

        let error = connections.as_ref().err().or(dump.as_ref().err());
        let failure = match error.copied() {
            // The query may be paused because of timeouts. Those can also come from a firewall that
            // has begun to drop the requests, so a cheap status query checks whether the server
            // still answers.
            Some(QueryError::Paused) => self.status().await.err(),
            error => error.filter(|error| !error.is_too_costly()),
        };
        if let Some(error) = failure {
            self.give_up_admin(error);
        }
        (connections, dump)
    }

    /// Returns the AdminServer, or fails if it is turned off, is unavailable, or belongs to another
    /// server. An AdminServer that has never answered may simply be disabled, so its silence says
    /// nothing about the server, and is not charged to the budget.
    pub(super) async fn find_admin(&mut self) -> Result<AdminServer, QueryError> {
        let is_due = |admin: &&Admin| !(self.uses_four_letter_words && admin.is_paused());
        let admin = self
            .admin
            .as_ref()
            .filter(is_due)
            .ok_or(QueryError::TurnedOff)?;
        let verified = self.verify(admin).await;
        self.budget.lock().has_admin |= verified.is_ok();

        // `TurnedOff` tells the caller that there is no AdminServer to ask. An error is passed on
        // only if it concerns the proxy or TLS, or if it is an answer of an AdminServer that is
        // known to be this server's.
        let result = match &verified {
            Ok(()) => Ok(admin.server.clone()),
            Err(AdminProblem::QueryFailed { error, .. }) => match error {
                QueryError::ProxyFailed | QueryError::TlsFailed => Err(*error),
                QueryError::Unreachable | QueryError::Timeout | QueryError::Closed => {
                    Err(QueryError::TurnedOff)
                }
                _ if admin.is_verified => Err(*error),
                _ => Err(QueryError::TurnedOff),
            },
            Err(_) => Err(QueryError::TurnedOff),
        };
        if let Some(admin) = &mut self.admin {
            admin.status = match verified {
                Ok(()) => AdminStatus::Available,
                Err(problem) => AdminStatus::Unavailable(Instant::now(), problem),
            };
        }
        result
    }

    fn give_up_admin(&mut self, error: QueryError) {
        if let Some(admin) = &mut self.admin {
            admin.status = AdminStatus::Unavailable(Instant::now(), admin.describe(error));
        }
    }

    /// Checks that the AdminServer answers, and belongs to this server.
    async fn verify(&self, admin: &Admin) -> Result<(), AdminProblem> {
        if admin.status == AdminStatus::Available {
            return Ok(());
        }

        let status = self.send(self.timeout, admin.server.status()).await;
        status.map_err(|error| admin.describe(error))?;
        if admin.is_verified {
            return Ok(());
        }

        match self
            .query(StatusQuery::Settings, admin.server.client_port())
            .await
        {
            Ok(Some(port)) if port != self.target.server.port && !self.target.server.tls => {
                Err(AdminProblem::OtherServer {
                    url: admin.url(),
                    port: port.into(),
                })
            }
            Ok(_) => Ok(()),
            Err(error) => Err(admin.describe(error)),
        }
    }

    /// Queries `srvr` and then `mntr`, and combines both answers, preferring the values of `srvr`.
    /// If `mntr` fails or seems to come from another server, the result has only the values of
    /// `srvr`.
    pub(super) async fn statistics(&mut self) -> Result<Statistics, QueryError> {
        let basic = self.probe().await?;
        let at = Instant::now();

        self.budget.lock().is_leader = basic.parse(at)?.role == ServerRole::Leader;
        let resting_watches = self.budget.lock().resting_watches(at);

        let more = self.metrics().await;
        let error = more.as_ref().err().copied();
        let more = more.ok().filter(|more| more.can_follow(&basic));

        let mut fields = more.unwrap_or_default();
        fields.values.extend(basic.values);
        fields.zxid = basic.zxid;
        let statistics = fields.parse(at)?;
        if let Some(watches) = statistics.watches {
            self.budget.lock().record_watches(watches, at);
        }

        Ok(Statistics {
            watches: statistics.watches.or(resting_watches),
            needs_whitelist: self.uses_four_letter_words && error == Some(QueryError::NotAllowed),
            is_paused: error.is_some_and(QueryError::is_too_costly),
            ..statistics
        })
    }

    /// Returns the statistics that a single query provides. This is for an address at which a
    /// second query may reach a different server.
    pub(super) async fn single_answer(&mut self) -> Result<Statistics, QueryError> {
        if self.allows(StatusQuery::Metrics) {
            match self.metrics().await {
                Err(QueryError::NotAllowed | QueryError::AnswerTooLong { .. }) => {}
                answer => return answer?.parse(Instant::now()),
            }
        }

        let is_paused = self.check_budget(StatusQuery::Metrics).is_err();
        Ok(Statistics {
            needs_whitelist: self.uses_four_letter_words && !is_paused,
            is_paused,
            ..self.basic_statistics(0).await?
        })
    }

    /// Returns whether a query can currently be sent, as a four-letter word or an AdminServer
    /// command. This does not probe the AdminServer.
    pub(super) fn allows(&self, query: StatusQuery) -> bool {
        self.has_interface(query) && self.check_budget(query).is_ok()
    }

    fn has_interface(&self, query: StatusQuery) -> bool {
        self.available_admin().is_some() || self.uses_four_letter_words && !self.is_refused(query)
    }

    fn is_refused(&self, query: StatusQuery) -> bool {
        self.budget.lock().is_refused(query, Instant::now())
    }

    fn check_budget(&self, query: StatusQuery) -> Result<(), QueryError> {
        self.budget.lock().check(query, Instant::now())
    }

    /// Like [`Self::statistics`], without `mntr`. If the name of a standalone server has several IP
    /// addresses, `turn` selects one, because clients use them all.
    pub(super) async fn basic_statistics(&mut self, turn: usize) -> Result<Statistics, QueryError> {
        let by_name = self.probe().await?.parse(Instant::now())?;
        let server = &self.target.server;
        // With TLS, only the name is queried, because a certificate is rarely valid for the name's
        // IP addresses.
        if by_name.role != ServerRole::Standalone || server.tls || !self.uses_four_letter_words {
            return Ok(by_name);
        }

        let ips = Vec::from_iter(self.endpoint.dialer.route().resolve(&server.host).await);
        if ips.len() < 2 {
            return Ok(by_name);
        }

        let selected = Server {
            host: ips[turn % ips.len()].to_string(),
            ..server.clone()
        };
        let by_ip = self
            .srvr(&self.endpoint.at(selected))
            .await
            .and_then(|fields| fields.parse(Instant::now()));
        Ok(by_ip.unwrap_or(by_name))
    }

    /// Queries the basic statistics to see whether the server is up. `srvr` is preferred, because
    /// it tests the port that clients use.
    async fn probe(&mut self) -> Result<Fields, QueryError> {
        let start = Instant::now();
        let answer = if self.uses_four_letter_words {
            self.srvr(&self.endpoint).await
        } else {
            let admin = self.find_admin().await?;
            self.send(STATISTICS_TIMEOUT, admin.basic_statistics())
                .await
        };

        let error = answer.as_ref().err().copied();
        self.budget.lock().record_probe(start.elapsed(), error);
        answer
    }

    async fn srvr(&self, server: &Endpoint) -> Result<Fields, QueryError> {
        self.send(STATISTICS_TIMEOUT, four_letter::basic_statistics(server))
            .await
    }

    async fn metrics(&mut self) -> Result<Fields, QueryError> {
        let command = |admin: AdminServer| async move { admin.monitor().await };
        let word = |server| async move { four_letter::monitor(&server).await };
        self.query_allowed(StatusQuery::Metrics, command, word)
            .await
    }

    pub(super) async fn settings(&mut self) -> Result<ServerSettings, QueryError> {
        let command = |admin: AdminServer| async move { admin.settings().await };
        let word = |server| async move { four_letter::settings(&server).await };
        self.query_allowed(StatusQuery::Settings, command, word)
            .await
    }

    pub(super) async fn folder_sizes(&mut self) -> Result<FolderSizes, QueryError> {
        let command = |admin: AdminServer| async move { admin.folder_sizes().await };
        let word = |server| async move { four_letter::folder_sizes(&server).await };
        self.query_allowed(StatusQuery::FileSizes, command, word)
            .await
    }

    pub(super) async fn sockets(&mut self) -> Result<Vec<Socket>, QueryError> {
        let command = |admin: AdminServer| async move { admin.sockets().await };
        let word = |server| async move { four_letter::sockets(&server).await };
        self.query_allowed(StatusQuery::Connections, command, word)
            .await
    }

    /// Sends the word or, if that is not allowed, the command of the AdminServer.
    async fn query_allowed<T, A, W>(
        &mut self,
        query: StatusQuery,
        command: impl FnOnce(AdminServer) -> A,
        word: impl FnOnce(Endpoint) -> W,
    ) -> Result<T, QueryError>
    where
        A: Future<Output = Result<T, QueryError>>,
        W: Future<Output = Result<T, QueryError>>,
    {
        if !self.uses_four_letter_words {
            let admin = self.available_admin().ok_or(QueryError::TurnedOff)?;
            return self.query(query, command(admin.clone())).await;
        }

        match self.query_word(query, word(self.endpoint.clone())).await {
            Err(QueryError::NotAllowed) => {}
            answer => return answer,
        }

        let admin = self
            .find_admin()
            .await
            .map_err(|_| QueryError::NotAllowed)?;
        match self.query(query, command(admin)).await {
            Err(error @ (QueryError::Unreachable | QueryError::NotAllowed)) => {
                self.give_up_admin(error);
                Err(QueryError::NotAllowed)
            }
            answer => answer,
        }
    }

    /// Like [`Self::query`], and remembers a refusal.
    async fn query_word<T>(
        &self,
        query: StatusQuery,
        request: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        if self.is_refused(query) {
            return Err(QueryError::NotAllowed);
        }

        let answer = self.query(query, request).await;
        if matches!(answer, Err(QueryError::NotAllowed)) {
            self.budget.lock().record_refusal(query, Instant::now());
        }
        answer
    }

    /// Sends a request unless its query is paused, and charges it to the budget.
    async fn query<T>(
        &self,
        query: StatusQuery,
        request: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        self.check_budget(query)?;

        let start = Instant::now();
        let answer = self.send(self.timeout, request).await;

        let error = answer.as_ref().err().copied();
        self.budget
            .lock()
            .charge(query, start.elapsed(), error, Instant::now());
        answer
    }

    /// Sends a query with a timeout, without checking the budget. Only `srvr` and `server_stats`
    /// may call this directly.
    async fn send<T>(
        &self,
        limit: Duration,
        query: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        self.counts.total.fetch_add(1, Ordering::Relaxed);
        let answer = match timeout(limit, query).await {
            Ok(answer) => answer,
            Err(_) if self.endpoint.dialer.awaits_proxy() => Err(QueryError::ProxyFailed),
            Err(_) => Err(QueryError::Timeout),
        };

        if answer.is_err() {
            self.counts.failed.fetch_add(1, Ordering::Relaxed);
        }
        answer
    }

    /// Explains why neither the AdminServer nor the four-letter words gave an answer. `failures`
    /// are from whichever was tried last.
    fn describe_problem(&self, failures: Vec<FailedQuery>) -> SourceProblem {
        let is_too_costly = failures.iter().any(|failure| failure.error.is_too_costly());
        if is_too_costly && !self.budget.lock().is_lost() {
            return SourceProblem::QueriesPaused { failures };
        }

        let admin = match &self.admin {
            None => AdminProblem::TurnedOff,
            Some(Admin {
                status: AdminStatus::Unavailable(_, problem),
                ..
            }) => problem.clone(),
            Some(admin) => AdminProblem::NotQueried { url: admin.url() },
        };

        if !self.uses_four_letter_words {
            return SourceProblem::WordsTurnedOff { admin };
        }

        let has_error = |error| failures.iter().any(|failure| failure.error == error);
        if has_error(QueryError::NotAllowed) {
            return SourceProblem::WordsNotAllowed { failures, admin };
        }
        if has_error(QueryError::ProxyFailed) {
            return SourceProblem::ProxyFailed;
        }
        if has_error(QueryError::TlsFailed) {
            return SourceProblem::TlsFailed { admin };
        }

        let address = match self.target.origin {
            Origin::Configured(_) | Origin::Unmatched => AddressOrigin::ConnectString,
            Origin::Learned(_) => AddressOrigin::EnsembleConfig,
            Origin::GuessedPort(_) => AddressOrigin::GuessedPort,
        };
        SourceProblem::WordsFailed {
            failures,
            admin,
            address,
        }
    }
}
