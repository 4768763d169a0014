//! Queries the AdminServer, which answers over HTTP or HTTPS in JSON
//! (<https://zookeeper.apache.org/doc/r3.8.0/zookeeperAdmin.html#sc_adminserver>). The formats are
//! those of `Commands.java`, 3.5 to 3.9. Session ids are signed 64-bit numbers.

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::iter::successors;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use http::{StatusCode, Uri};
use http_body_util::BodyExt as _;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zooscope_protocol::tree::session::QueryError;
use zooscope_protocol::{SessionId, Zxid};

use super::responses::{
    ClientConnection, FolderSizes, MAX_ANSWER_MIB, MAX_WATCHES_ANSWER_MIB, OwnerFilter,
    ServerSettings, ServerStatus, SessionDump, Socket, WatchFilter, WatchedPaths, Watchers,
    normalize_address, printable_word,
};
use super::statistics::Fields;
use crate::zookeeper::{DialError, Dialer, Server, Stream, tls_error};

/// How long an idle HTTP connection is kept. This is shorter than the 30 s after which Jetty closes
/// it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The AdminServer of one server.
#[derive(Debug, Clone)]
pub(super) struct AdminServer {
    client: Client<Connector, String>,
    /// The base URL of the commands, such as `http://10.0.0.1:8080/commands`.
    pub(super) url: String,
}

#[derive(Debug, Clone)]
struct Connector(Dialer);

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = DialError;
    type Future = BoxFuture<'static, Result<Self::Response, DialError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let tls = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default();
        let server = Server {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: uri.port_u16().unwrap_or(if tls { 443 } else { 80 }),
            tls,
        };

        let dialer = self.0.clone();
        Box::pin(async move { dialer.connect(&server, |_| {}).await.map(TokioIo::new) })
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AdminServer {
    pub(super) fn new(url: String, dialer: Dialer) -> Self {
        let builder = &mut Client::builder(TokioExecutor::new());
        Self {
            client: builder
                .pool_max_idle_per_host(2)
                .pool_idle_timeout(IDLE_TIMEOUT)
                .build(Connector(dialer)),
            url,
        }
    }

    /// The client port of the server that this AdminServer belongs to; `None` if that has only a
    /// port for TLS.
    pub(super) async fn client_port(&self) -> Result<Option<u16>, QueryError> {
        let port = |answer: Configuration| {
            u16::try_from(answer.client_port)
                .ok()
                .filter(|port| *port > 0)
        };
        self.query("configuration", MAX_ANSWER_MIB, port).await
    }

    pub(super) async fn settings(&self) -> Result<ServerSettings, QueryError> {
        let unsigned = |number: Option<i64>| u64::try_from(number?).ok();
        let settings = move |answer: Configuration| ServerSettings {
            id: unsigned(answer.server_id),
            host_limit: unsigned(answer.max_client_cnxns).filter(|limit| *limit > 0),
        };
        self.query("configuration", 1, settings).await
    }

    pub(super) async fn folder_sizes(&self) -> Result<FolderSizes, QueryError> {
        self.query("dirs", 1, |sizes| sizes).await
    }

    pub(super) async fn sockets(&self) -> Result<Vec<Socket>, QueryError> {
        let sockets = |answer: Connections| {
            answer
                .all()
                .filter_map(ConnectionInfo::into_socket)
                .collect()
        };
        self.query("connections", MAX_ANSWER_MIB, sockets).await
    }

    pub(super) async fn status(&self) -> Result<ServerStatus, QueryError> {
        let status = |StatsAnswer { server_stats, .. }| ServerStatus {
            zxid: Zxid(server_stats.last_processed_zxid),
            is_standalone: server_stats.server_state == "standalone",
        };
        self.query("server_stats", MAX_ANSWER_MIB, status).await
    }

    /// Returns the same values as the four-letter word `srvr`.
    pub(super) async fn basic_statistics(&self) -> Result<Fields, QueryError> {
        self.query("server_stats", 1, StatsAnswer::into_fields)
            .await
    }

    /// All statistics except the zxid.
    pub(super) async fn monitor(&self) -> Result<Fields, QueryError> {
        self.query("monitor", 1, fields).await
    }

    /// The connections of this server that have a session.
    pub(super) async fn connections(&self) -> Result<Vec<ClientConnection>, QueryError> {
        self.query(
            "connections",
            MAX_ANSWER_MIB,
            Connections::into_client_connections,
        )
        .await
    }

    /// The sessions of the ensemble.
    pub(super) async fn dump(&self, filter: &OwnerFilter) -> Result<SessionDump, QueryError> {
        let filter = filter.clone();
        self.query("dump", MAX_ANSWER_MIB, move |answer: SessionsByExpiry| {
            answer.into_dump(&filter)
        })
        .await
    }

    /// Returns the number of watches that [`Self::watches`] and [`Self::all_watches`] would make
    /// the server list.
    pub(super) async fn watch_total(&self) -> Result<u64, QueryError> {
        let total = |answer: WatchSummary| answer.num_total_watches;
        self.query("watch_summary", 1, total).await
    }

    /// The watches on this server that match the filter.
    pub(super) async fn watches(&self, filter: &WatchFilter) -> Result<Watchers, QueryError> {
        let filter = filter.clone();
        self.list_watches(move |answer| answer.watchers(&filter))
            .await
    }

    pub(super) async fn all_watches(&self) -> Result<WatchedPaths, QueryError> {
        self.list_watches(WatchesByPath::into_paths).await
    }

    async fn list_watches<T: Send + 'static>(
        &self,
        convert: impl FnOnce(WatchesByPath) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        self.query("watches_by_path", MAX_WATCHES_ANSWER_MIB, convert)
            .await
    }

    /// Sends a command, parses its JSON answer and converts the result. An answer of more than
    /// `max_mib` MiB is rejected.
    async fn query<T: DeserializeOwned + 'static, U: Send + 'static>(
        &self,
        command: &'static str,
        max_mib: usize,
        convert: impl FnOnce(T) -> U + Send + 'static,
    ) -> Result<U, QueryError> {
        let uri = format!("{}/{command}", self.url)
            .parse()
            .map_err(|_| QueryError::Unreachable)?;
        let response = self
            .client
            .get(uri)
            .await
            .map_err(|error| request_error(&error))?;

        match response.status() {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => return Err(QueryError::NotAllowed),
            StatusCode::NOT_FOUND => return Err(QueryError::InvalidAnswer),
            _ => {}
        }

        let mut chunks = response.into_body().into_data_stream();
        let mut body = Vec::new();
        while let Some(chunk) = chunks.next().await {
            body.extend_from_slice(&chunk.map_err(|_| QueryError::Unreachable)?);
            if body.len() > max_mib * 1024 * 1024 {
                return Err(QueryError::AnswerTooLong {
                    max_mib: max_mib as u64,
                });
            }
        }

        // Parsing a hundred thousand connections would block other tasks.
        let parsing = tokio::task::spawn_blocking(move || parse(command, &body).map(convert));
        parsing.await.unwrap_or(Err(QueryError::InvalidAnswer))
    }
}

fn fields(values: BTreeMap<String, Value>) -> Fields {
    let texts = values.into_iter().map(|(key, value)| match value {
        Value::String(text) => (key, text),
        other => (key, other.to_string()),
    });
    Fields {
        values: texts.collect(),
        zxid: None,
    }
}

fn request_error(error: &(dyn Error + 'static)) -> QueryError {
    let mut causes = successors(Some(error), |&error| error.source());
    let known = causes.find_map(|cause| match cause.downcast_ref::<DialError>() {
        Some(error) => Some(error.query_error()),
        None => tls_error(cause).map(|_| QueryError::TlsFailed),
    });
    known.unwrap_or(QueryError::Unreachable)
}

fn parse<T: DeserializeOwned>(command: &str, body: &[u8]) -> Result<T, QueryError> {
    let envelope: Envelope = serde_json::from_slice(body).map_err(|_| QueryError::InvalidAnswer)?;
    if envelope.command != command {
        return Err(QueryError::InvalidAnswer);
    }
    if envelope.error.is_some() {
        // The known errors are "This ZooKeeper instance is not currently serving requests" and
        // "server is not initialized".
        return Err(QueryError::NotServing);
    }

    serde_json::from_slice(body).map_err(|_| QueryError::InvalidAnswer)
}

/// The fields that every answer has.
#[derive(Debug, Deserialize)]
struct Envelope {
    command: String,
    error: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Configuration {
    /// The plain client port, or -1 if the server has only a port for TLS.
    client_port: i32,
    server_id: Option<i64>,
    max_client_cnxns: Option<i64>,
}

#[derive(Debug, Deserialize)]
struct StatsAnswer {
    version: Option<String>,
    node_count: Option<u64>,
    server_stats: ServerStats,
}

#[derive(Debug, Deserialize)]
struct ServerStats {
    last_processed_zxid: i64,
    server_state: String,
    num_alive_client_connections: Option<u64>,
    /// The remaining statistics, which have the same keys as in the command `monitor`.
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

#[derive(Debug, Deserialize)]
struct Connections {
    connections: Vec<ConnectionInfo>,
    secure_connections: Option<Vec<ConnectionInfo>>,
}

/// One client connection, as `ServerCnxn.getConnectionInfo(false)` returns it.
#[derive(Debug, Deserialize)]
struct ConnectionInfo {
    remote_socket_address: Option<String>,
    session_id: Option<i64>,
    session_timeout: Option<u32>,
    last_operation: Option<String>,
    packets_received: Option<u64>,
}

/// The sessions, grouped by their expiry time on the server's monotonic clock. Followers report no
/// sessions.
#[derive(Debug, Deserialize)]
struct SessionsByExpiry {
    expiry_time_to_session_ids: BTreeMap<i64, Vec<i64>>,
    #[serde(default)]
    session_id_to_ephemeral_paths: BTreeMap<i64, Vec<String>>,
}

#[derive(Debug, Deserialize)]
struct WatchSummary {
    num_total_watches: u64,
}

#[derive(Debug, Deserialize)]
struct WatchesByPath {
    path_to_session_ids: HashMap<String, Vec<i64>>,
}

impl StatsAnswer {
    fn into_fields(self) -> Fields {
        let stats = self.server_stats;
        let renamed = [
            ("version", self.version.unwrap_or_default().into()),
            ("znode_count", self.node_count.into()),
            ("server_state", stats.server_state.into()),
            (
                "num_alive_connections",
                stats.num_alive_client_connections.into(),
            ),
        ];

        let mut values = stats.others;
        values.extend(renamed.map(|(key, value)| (key.to_owned(), value)));
        Fields {
            zxid: Some(Zxid(stats.last_processed_zxid)),
            ..fields(values)
        }
    }
}

impl Connections {
    fn all(self) -> impl Iterator<Item = ConnectionInfo> {
        let secure = self.secure_connections.unwrap_or_default();
        self.connections.into_iter().chain(secure)
    }

    fn into_client_connections(self) -> Vec<ClientConnection> {
        self.all()
            .filter_map(ConnectionInfo::into_client_connection)
            .collect()
    }
}

impl ConnectionInfo {
    fn into_socket(self) -> Option<Socket> {
        Some(Socket {
            client: normalize_address(&self.remote_socket_address?)?,
            session: self.session_id.filter(|id| *id != 0).map(SessionId),
            received: self.packets_received?,
        })
    }

    fn into_client_connection(self) -> Option<ClientConnection> {
        Some(ClientConnection {
            session: self.session_id.filter(|id| *id != 0).map(SessionId)?,
            client: normalize_address(&self.remote_socket_address?)?,
            timeout_ms: self.session_timeout,
            last_operation: self.last_operation.as_deref().and_then(printable_word),
        })
    }
}

impl SessionsByExpiry {
    fn into_dump(self, filter: &OwnerFilter) -> SessionDump {
        let mut dump = SessionDump::default();
        for (id, paths) in &self.session_id_to_ephemeral_paths {
            for path in paths {
                dump.add_ephemeral(filter, path, SessionId(*id));
            }
        }

        for (at, ids) in self.expiry_time_to_session_ids {
            dump.expiries
                .extend(ids.into_iter().map(|id| (SessionId(id), at)));
        }
        dump
    }
}

impl WatchesByPath {
    fn into_paths(self) -> WatchedPaths {
        let watches = self.path_to_session_ids.into_iter();
        watches
            .map(|(path, ids)| (path, ids.into_iter().map(SessionId).collect()))
            .collect()
    }

    fn watchers(self, filter: &WatchFilter) -> Watchers {
        let watches = self.path_to_session_ids.into_iter();
        let matching = watches.filter_map(|(path, ids)| {
            Some((
                filter.matching_path(&path)?,
                ids.into_iter().map(SessionId).collect(),
            ))
        });
        matching.collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use zooscope_protocol::ZnodePath;

    use super::*;
    use crate::servers::fixtures;

    /// An HTTP server that answers every command with the same body.
    async fn start_server(status: StatusCode, body: Vec<u8>) -> AdminServer {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0))
            .await
            .unwrap();
        let address = listener.local_addr().unwrap();
        let length = body.len();
        let head =
            format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
        let response = [head.into_bytes(), body].concat();

        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = BufReader::new(&mut stream).lines();
                while matches!(request.next_line().await, Ok(Some(line)) if !line.is_empty()) {}

                // The client closes the connection if the answer is too long.
                stream.write_all(&response).await.ok();
            }
        });

        AdminServer::new(format!("http://{address}/commands"), Dialer::default())
    }

    #[tokio::test]
    async fn invalid_answers_are_rejected() {
        let filter = WatchFilter {
            chroot: ZnodePath::root(),
            locks: Vec::new(),
            znodes: Vec::new(),
        };
        for (status, body, error) in [
            (
                StatusCode::OK,
                &b"<html></html>"[..],
                QueryError::InvalidAnswer,
            ),
            (StatusCode::OK, b"{}", QueryError::InvalidAnswer),
            (
                StatusCode::OK,
                b"{\"command\":\"dump\",\"error\":null}",
                QueryError::InvalidAnswer,
            ),
            (StatusCode::OK, b"\xff", QueryError::InvalidAnswer),
            (StatusCode::NOT_FOUND, b"", QueryError::InvalidAnswer),
            (StatusCode::FORBIDDEN, b"", QueryError::NotAllowed),
        ] {
            let server = start_server(status, body.to_vec()).await;
            assert_eq!(server.connections().await, Err(error));
            assert_eq!(server.dump(&OwnerFilter::default()).await, Err(error));
            assert_eq!(server.watches(&filter).await, Err(error));
        }

        let closed_port =
            AdminServer::new("http://127.0.0.1:1/commands".to_owned(), Dialer::default());
        assert_eq!(
            closed_port.dump(&OwnerFilter::default()).await,
            Err(QueryError::Unreachable)
        );
    }

    #[tokio::test]
    async fn endless_answer_is_rejected() {
        let server = start_server(StatusCode::OK, vec![b' '; 17 * 1024 * 1024]).await;
        assert_eq!(
            server.dump(&OwnerFilter::default()).await,
            Err(QueryError::AnswerTooLong {
                max_mib: MAX_ANSWER_MIB as u64
            })
        );
    }

    #[test]
    fn server_without_quorum_is_not_serving() {
        let body = br#"{"command":"dump","error":"server is not initialized"}"#;
        assert_eq!(
            parse::<SessionsByExpiry>("dump", body).err(),
            Some(QueryError::NotServing)
        );

        let body = fixtures::read("zk-3.8.0/admin-leader.json");
        assert_eq!(
            parse::<SessionsByExpiry>("leader", body.as_bytes()).err(),
            Some(QueryError::NotServing)
        );
    }

    #[test]
    fn recorded_answers_parse_only_as_their_own_command() {
        for (name, text) in fixtures::read_all() {
            let body = text.as_bytes();
            let answers = |command: &str| name.ends_with(&format!("admin-{command}.json"));
            let connections = parse::<Connections>("connections", body);
            assert_eq!(connections.is_ok(), answers("connections"), "{name}");
            assert_eq!(
                parse::<SessionsByExpiry>("dump", body).is_ok(),
                answers("dump"),
                "{name}"
            );

            let watches = parse::<WatchesByPath>("watches_by_path", body);
            assert_eq!(watches.is_ok(), answers("watches_by_path"), "{name}");
            let summary = parse::<WatchSummary>("watch_summary", body);
            assert_eq!(summary.is_ok(), answers("watch_summary"), "{name}");
        }
    }

    fn describe_connections(text: &str) -> Vec<String> {
        let answer: Connections = serde_json::from_str(text).unwrap();
        fixtures::format_connections(answer.into_client_connections())
    }

    #[test]
    fn recorded_connections_are_read() {
        for (server, expected) in fixtures::CONNECTIONS {
            let answer = fixtures::read(&format!("{server}admin-connections.json"));
            assert_eq!(describe_connections(&answer), expected, "{server}");
        }
    }

    #[test]
    fn tls_connections_and_negative_session_ids_are_read() {
        let text = r#"{"connections": [{"remote_socket_address": "10.0.0.1:1", "session_id": 0}],
            "secure_connections": [{"remote_socket_address": "/10.0.0.2:7", "session_id": -72057594037927935,
            "session_timeout": 4000, "last_operation": "PING"}], "command": "connections", "error": null}"#;
        assert_eq!(
            describe_connections(text),
            ["0xff00000000000001 10.0.0.2:7 4000 PING"]
        );
    }

    fn describe_dump(name: &str) -> Vec<String> {
        let expiries: SessionsByExpiry = serde_json::from_str(&fixtures::read(name)).expect(name);
        expiries
            .into_dump(&OwnerFilter::default())
            .expiries
            .iter()
            .map(|(session, at)| format!("{session} {at}"))
            .collect()
    }

    #[test]
    fn recorded_dumps_are_read() {
        assert_eq!(
            describe_dump("zk-3.8.0/admin-dump.json"),
            [
                "0x010000097ebb0146 2470000",
                "0x010000097ebb0147 2460000",
                "0x010000097ebb0148 2460000",
                "0x010000097ebb0149 2461000",
            ]
        );
        assert_eq!(describe_dump("zk-3.9.3/admin-dump.json").len(), 4);
        assert_eq!(
            describe_dump("zk-3.8.0-ensemble/server1-follower-admin-dump.json"),
            [""; 0]
        );
        assert_eq!(
            describe_dump("zk-3.8.0-ensemble/server2-follower-admin-dump.json"),
            [""; 0]
        );

        assert_eq!(
            describe_dump("zk-3.8.0-ensemble/server3-leader-admin-dump.json"),
            [
                "0x01000025fb8e0000 2506000",
                "0x02000025fb8e0000 2507000",
                "0x03000025fba20000 2507000"
            ]
        );
    }

    #[test]
    fn dump_names_owners_of_unreadable_znodes() {
        let (filter, path) =
            fixtures::unreadable_order("5a5182c1efe44e31ace89f62ddd0b4da__lock__0000000001");
        let answer: SessionsByExpiry =
            serde_json::from_str(&fixtures::read("zk-3.9.3/admin-dump.json")).unwrap();
        assert_eq!(
            answer.into_dump(&filter).owners,
            [(path, SessionId(0x1000008cb940006))].into()
        );
    }

    fn describe_watches(server: &str, lock: &str) -> Vec<String> {
        let answer = fixtures::read(&format!("{server}admin-watches_by_path.json"));
        let watches: WatchesByPath = serde_json::from_str(&answer).expect(server);
        let filter = WatchFilter {
            chroot: ZnodePath::root(),
            locks: vec![ZnodePath::parse(lock).unwrap()],
            znodes: Vec::new(),
        };
        fixtures::format_watchers(&watches.watchers(&filter))
    }

    #[test]
    fn recorded_watches_are_read() {
        for (server, expected) in fixtures::WATCHES {
            assert_eq!(describe_watches(server, "/locks"), expected, "{server}");
        }
        assert_eq!(describe_watches("zk-3.8.0/", "/locks/orders").len(), 2);
        assert_eq!(describe_watches("zk-3.8.0/", "/locks/other"), [""; 0]);
    }

    #[test]
    fn recorded_watch_summaries_are_read() {
        for name in [
            "zk-3.8.0/admin-watch_summary.json",
            "zk-3.9.3/admin-watch_summary.json",
        ] {
            let summary: WatchSummary = serde_json::from_str(&fixtures::read(name)).expect(name);
            assert_eq!(summary.num_total_watches, 2);
        }
    }
}
