//! Queries one server through its AdminServer or, if that is not available, with four-letter words.

use std::time::{Duration, Instant};

use tokio::time::timeout;
use zooscope_protocol::{SessionSource, SourceKind};

use super::admin_server::AdminServer;
use super::four_letter;
use super::responses::{ClientConnection, OwnerFilter, QueryError, SessionDump, WatchFilter, Watchers};
use crate::config::Cluster;
use crate::metrics::Metrics;
use crate::zookeeper::Server;

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an unavailable AdminServer is not tried again if four-letter words can be used.
const ADMIN_RETRY_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct PolledServer {
    pub(super) server: Server,
    admin: Option<Admin>,
    uses_four_letter_words: bool,
    metrics: Metrics,
}

#[derive(Debug)]
struct Admin {
    server: AdminServer,
    /// Whether the URL certainly belongs to this server. Several servers on one host cannot share the default port.
    is_verified: bool,
    status: AdminStatus,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum AdminStatus {
    Unknown,
    Available,
    /// Since when, and why.
    Unavailable(Instant, String),
}

#[derive(Debug, Clone)]
pub(super) struct ServerAnswer {
    pub(super) source: SessionSource,
    /// `None` if they are unknown.
    pub(super) connections: Option<Vec<ClientConnection>>,
    pub(super) dump: Option<SessionDump>,
    /// When the query was sent.
    pub(super) at: Instant,
}

/// The watches of a server, or a sentence that says why they are unknown.
pub(super) type WatchersResult = Result<Watchers, String>;

impl ServerAnswer {
    pub(super) fn pending(server: &Server) -> Self {
        let problem = "The server has not answered yet.".to_owned();
        let source =
            SessionSource { server: server.to_string(), by: SourceKind::Nothing, problem: Some(problem) };
        Self { source, connections: None, dump: None, at: Instant::now() }
    }
}

impl PolledServer {
    pub(super) fn new(server: &Server, cluster: &Cluster, metrics: &Metrics) -> Self {
        let on_same_host =
            cluster.mirror_access.connect.servers().filter(|other| other.host == server.host).count();
        let admin = cluster.admin.as_ref().map(|admin| Admin {
            server: AdminServer::new(admin.for_server(server)),
            is_verified: on_same_host == 1 && !admin.is_default(),
            status: AdminStatus::Unknown,
        });
        let uses_four_letter_words = cluster.four_letter_words && !server.tls;
        Self { server: server.clone(), admin, uses_four_letter_words, metrics: metrics.clone() }
    }

    /// Queries connections and sessions.
    pub(super) async fn sessions(&mut self, filter: &OwnerFilter) -> ServerAnswer {
        let mut at = Instant::now();
        let (mut connections, mut dump) = self.query_admin(filter).await.unwrap_or_default();
        let (mut by, mut problem) = (SourceKind::AdminServer, None);
        let is_complete = connections.is_some() && dump.is_some();
        if !is_complete && self.uses_four_letter_words {
            (at, by) = (Instant::now(), SourceKind::FourLetterWords);
            let (cons_answer, dump_answer) = tokio::join!(
                self.query(four_letter::connections(&self.server)),
                self.query(four_letter::dump(&self.server, filter))
            );
            let errors = [("cons", cons_answer.as_ref().err()), ("dump", dump_answer.as_ref().err())];
            let errors: Vec<_> =
                errors.into_iter().filter_map(|(word, error)| Some((word, *error?))).collect();
            problem = (!errors.is_empty()).then(|| self.describe_problem(&errors));
            dump = dump_answer.ok();
            // Since 3.5, `dump` lists the connections too, without timeouts and operations.
            connections = cons_answer.ok().or_else(|| dump.as_ref()?.connections.clone());
        } else if !is_complete {
            problem = Some(self.describe_problem(&[]));
        }
        if connections.is_none() && dump.is_none() {
            by = SourceKind::Nothing;
        }
        let source = SessionSource { server: self.server.to_string(), by, problem };
        ServerAnswer { source, connections, dump, at }
    }

    /// Repeats the `dump` of [`Self::sessions`].
    pub(super) async fn dump(&self, filter: &OwnerFilter) -> Option<SessionDump> {
        match &self.admin {
            Some(Admin { server, status: AdminStatus::Available, .. }) => {
                self.query(server.dump(filter)).await.ok()
            }
            _ if self.uses_four_letter_words => {
                self.query(four_letter::dump(&self.server, filter)).await.ok()
            }
            _ => None,
        }
    }

    /// Queries the watches in the same way as the sessions before.
    pub(super) async fn watches(&self, filter: &WatchFilter) -> WatchersResult {
        let (command, result) = match &self.admin {
            Some(Admin { server, status: AdminStatus::Available, .. }) => {
                ("watches_by_path", self.query(server.watches(filter)).await)
            }
            _ if self.uses_four_letter_words => {
                ("wchp", self.query(four_letter::watches(&self.server, filter)).await)
            }
            _ => return Err("The watches are unknown.".to_owned()),
        };
        result.map_err(|error| {
            let advice = match error {
                QueryError::NotAllowed => " To allow it, add it to 4lw.commands.whitelist in zoo.cfg.",
                _ => "",
            };
            format!("The watches are unknown. `{command}`: {error}.{advice}")
        })
    }

    /// Returns `None` if the AdminServer is turned off, unavailable or another server's.
    async fn query_admin(
        &mut self,
        filter: &OwnerFilter,
    ) -> Option<(Option<Vec<ClientConnection>>, Option<SessionDump>)> {
        let admin = self.admin.as_ref()?;
        if let AdminStatus::Unavailable(since, _) = admin.status
            && self.uses_four_letter_words
            && since.elapsed() < ADMIN_RETRY_PAUSE
        {
            return None;
        }
        let (server, url) = (&admin.server, &admin.server.url);
        let describe = |error: &QueryError| format!("AdminServer at {url}: {error}.");
        if admin.status != AdminStatus::Available && !admin.is_verified {
            let problem = match self.query(server.client_port()).await {
                Ok(Some(port)) if port != self.server.port && !self.server.tls => Some(format!(
                    "The AdminServer at {url} belongs to the server on port {port}. Set `admin` in the console's \
                     configuration to the address of this server's."
                )),
                answer => answer.as_ref().err().map(describe),
            };
            if let Some(problem) = problem {
                self.admin.as_mut()?.status = AdminStatus::Unavailable(Instant::now(), problem);
                return None;
            }
        }
        let (connections, dump) =
            tokio::join!(self.query(server.connections()), self.query(server.dump(filter)));
        self.admin.as_mut()?.status = match (&connections, &dump) {
            (Ok(_), Ok(_)) => AdminStatus::Available,
            (Err(error), _) | (_, Err(error)) => AdminStatus::Unavailable(Instant::now(), describe(error)),
        };
        Some((connections.ok(), dump.ok()))
    }

    async fn query<T>(&self, query: impl Future<Output = Result<T, QueryError>>) -> Result<T, QueryError> {
        self.metrics.session_queries.inc();
        let answer = timeout(QUERY_TIMEOUT, query).await.unwrap_or(Err(QueryError::Timeout));
        if answer.is_err() {
            self.metrics.session_query_failures.inc();
        }
        answer
    }

    /// Describes the failure and its fix. `errors` come from the four-letter words.
    fn describe_problem(&self, errors: &[(&str, QueryError)]) -> String {
        let admin = match &self.admin {
            None => "The AdminServer is turned off in the console's configuration (`admin`).".to_owned(),
            Some(Admin { status: AdminStatus::Unavailable(_, problem), .. }) => problem.clone(),
            Some(Admin { server, .. }) => format!("The AdminServer at {} was not queried.", server.url),
        };
        if self.server.tls {
            return format!(
                "{admin} Four-letter words cannot be sent over TLS. Set admin.enableServer=true in zoo.cfg, and `admin` in \
                 the console's configuration to the address of the AdminServer."
            );
        }
        if !self.uses_four_letter_words {
            return format!(
                "{admin} Four-letter words are turned off in the console's configuration (`four_letter_words`)."
            );
        }
        let words: Vec<_> = errors.iter().map(|(word, error)| format!("`{word}`: {error}")).collect();
        let words = words.join(", ");
        if errors.iter().any(|(_, error)| *error == QueryError::NotAllowed) {
            return format!(
                "{words}. To allow them, set 4lw.commands.whitelist=srvr,cons,dump,wchs,wchp in zoo.cfg and restart the \
                 server, or enable its AdminServer (admin.enableServer=true). {admin}"
            );
        }
        format!("{words}. {admin} Check that the server runs.")
    }
}
