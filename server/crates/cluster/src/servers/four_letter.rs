//! Sends four-letter words to the client port
//! (<https://zookeeper.apache.org/doc/r3.8.0/zookeeperAdmin.html#sc_4lw>). The server answers in
//! lines and closes the connection. It answers only the words of `4lw.commands.whitelist`, by
//! default `srvr` alone.
//!
//! The formats are those of ZooKeeper 3.4 to 3.9.

use chrono::NaiveDateTime;
use tokio::io::{AsyncBufReadExt, BufReader};
use zooscope_protocol::cluster::ensemble::WatchLimit;
use zooscope_protocol::tree::session::QueryError;
use zooscope_protocol::{SessionId, ZnodePath};

use super::responses::{
    ClientConnection, FolderSizes, MAX_ANSWER_MIB, MAX_WATCHES_ANSWER_MIB, OwnerFilter,
    ServerSettings, ServerStatus, SessionDump, Socket, WatchFilter, WatchedPaths, Watchers,
    normalize_address, printable_word,
};
use super::statistics::Fields;
use crate::zookeeper::{DialError, Endpoint, SrvrAnswer};

/// The connections of the server that have a session.
pub(super) async fn connections(server: &Endpoint) -> Result<Vec<ClientConnection>, QueryError> {
    let mut connections = None;
    query(server, "cons", MAX_ANSWER_MIB, |line| {
        push_connection(&mut connections, line);
    })
    .await?;
    connections.ok_or(QueryError::InvalidAnswer)
}

/// The sessions of the ensemble.
pub(super) async fn dump(
    server: &Endpoint,
    filter: &OwnerFilter,
) -> Result<SessionDump, QueryError> {
    let mut parser = DumpParser {
        filter: filter.clone(),
        ..DumpParser::default()
    };
    query(server, "dump", MAX_ANSWER_MIB, |line| {
        parser.push_line(line);
    })
    .await?;
    parser.finish().ok_or(QueryError::InvalidAnswer)
}

pub(super) async fn status(server: &Endpoint) -> Result<ServerStatus, QueryError> {
    let answer = srvr(server).await?;
    Ok(ServerStatus {
        zxid: answer.zxid().ok_or(QueryError::InvalidAnswer)?,
        is_standalone: answer.is_standalone(),
    })
}

/// Queries the statistics of `srvr`, the one word that every server allows.
pub(super) async fn basic_statistics(server: &Endpoint) -> Result<Fields, QueryError> {
    Ok(Fields::from_srvr(&srvr(server).await?))
}

async fn srvr(server: &Endpoint) -> Result<SrvrAnswer, QueryError> {
    let mut answer = SrvrAnswer::default();
    query(server, "srvr", 1, |line| answer.push_line(line)).await?;
    Ok(answer)
}

/// All statistics except the zxid.
pub(super) async fn monitor(server: &Endpoint) -> Result<Fields, QueryError> {
    let mut fields = Fields::default();
    query(server, "mntr", 1, |line| fields.push_mntr_line(line)).await?;
    Ok(fields)
}

pub(super) async fn settings(server: &Endpoint) -> Result<ServerSettings, QueryError> {
    let [id, limit] = numbers(server, "conf", ["serverId=", "maxClientCnxns="]).await?;
    Ok(ServerSettings {
        id: Some(id.ok_or(QueryError::InvalidAnswer)?),
        host_limit: limit.filter(|limit| *limit > 0),
    })
}

/// Queries the sizes of the snapshot and log folders. ZooKeeper 3.4 does not know the word `dirs`,
/// and closes the connection.
pub(super) async fn folder_sizes(server: &Endpoint) -> Result<FolderSizes, QueryError> {
    let [data, logs] = numbers(server, "dirs", ["datadir_size: ", "logdir_size: "]).await?;
    let (datadir_size, logdir_size) = data.zip(logs).ok_or(QueryError::InvalidAnswer)?;
    Ok(FolderSizes {
        datadir_size,
        logdir_size,
    })
}

/// Sends a word, and returns the number from each line of the answer that starts with one of the
/// labels.
async fn numbers<const N: usize>(
    server: &Endpoint,
    word: &str,
    labels: [&str; N],
) -> Result<[Option<u64>; N], QueryError> {
    let mut numbers = [None; N];
    let on_line = |line: &str| {
        for (number, label) in numbers.iter_mut().zip(labels) {
            *number = number.or_else(|| line.strip_prefix(label)?.parse().ok());
        }
    };

    query(server, word, 1, on_line).await?;
    Ok(numbers)
}

pub(super) async fn sockets(server: &Endpoint) -> Result<Vec<Socket>, QueryError> {
    let mut sockets = Vec::new();
    query(server, "cons", MAX_ANSWER_MIB, |line| {
        sockets.extend(parse_socket(line));
    })
    .await?;

    if sockets.is_empty() {
        return Err(QueryError::InvalidAnswer);
    }
    Ok(sockets)
}

/// The watches on the server that match the filter.
pub(super) async fn watches(
    server: &Endpoint,
    filter: &WatchFilter,
) -> Result<Watchers, QueryError> {
    let mut parser = WatchesParser::new(filter);
    query(server, "wchp", MAX_WATCHES_ANSWER_MIB, |line| {
        parser.push_line(line);
    })
    .await?;
    parser.finish().ok_or(QueryError::InvalidAnswer)
}

/// Lists all watches with `wchp`. `wchc` has the same pairs of path and session, so the whitelist
/// only needs `wchp`.
pub(super) async fn all_watches(server: &Endpoint) -> Result<WatchedPaths, QueryError> {
    /// The limit on stored watches. It bounds the memory if a server lists more watches than it
    /// reported just before.
    const MAX_WATCHES: u64 = WatchLimit::Forced.watches();

    let mut paths = WatchedPaths::new();
    let mut count = 0;
    let mut is_valid = true;

    let on_line = |line: &str| {
        if let Some(Ok(session)) = line.strip_prefix('\t').map(str::parse) {
            count += 1;
            if let Some((_, sessions)) = paths.last_mut().filter(|_| count <= MAX_WATCHES) {
                sessions.push(session);
            }
        } else if !line.starts_with('/') {
            // An unexpected line only invalidates the answer at its start, so that one odd path
            // cannot spoil the whole count.
            is_valid &= line.is_empty() || !paths.is_empty();
        } else if count < MAX_WATCHES {
            paths.pop_if(|(_, sessions)| sessions.is_empty());
            paths.push((line.to_owned(), Vec::new()));
        }
    };
    query(server, "wchp", MAX_WATCHES_ANSWER_MIB, on_line).await?;

    if count > MAX_WATCHES {
        return Err(QueryError::TooManyWatches {
            count,
            limit: MAX_WATCHES,
        });
    }
    is_valid.then_some(paths).ok_or(QueryError::InvalidAnswer)
}

/// The number of watches that `wchp` would list.
pub(super) async fn watch_total(server: &Endpoint) -> Result<u64, QueryError> {
    let mut total = None;
    query(server, "wchs", 1, |line| {
        total = total.or(total_watches(line));
    })
    .await?;
    total.ok_or(QueryError::InvalidAnswer)
}

/// Sends a four-letter word, and passes each line of the answer to `on_line` as it arrives, so that
/// a long answer takes little memory.
async fn query(
    server: &Endpoint,
    word: &str,
    max_mib: usize,
    mut on_line: impl FnMut(&str),
) -> Result<(), QueryError> {
    let failure = |error: DialError| error.query_error();

    let answer = server.send_word(word, max_mib as u64 * 1024 * 1024).await;
    let mut answer = BufReader::new(answer.map_err(failure)?);
    let mut bytes = Vec::new();
    let mut first = true;
    while answer
        .read_until(b'\n', &mut bytes)
        .await
        .map_err(|error| failure(error.into()))?
        > 0
    {
        let line = String::from_utf8_lossy(&bytes);
        let line = line.trim_end_matches(['\n', '\r']);
        if std::mem::take(&mut first) {
            check_first_line(line)?;
        }
        on_line(line);
        bytes.clear();
    }

    // If `first` is still set, the server has not sent a single line. If the reader's remaining
    // limit is 0, the answer was cut off at `max_mib`.
    match (first, answer.into_inner().limit()) {
        (true, _) => Err(QueryError::Closed),
        (_, 0) => Err(QueryError::AnswerTooLong {
            max_mib: max_mib as u64,
        }),
        _ => Ok(()),
    }
}

/// Detects the texts of `NopCommand` and `ServerCnxn.ZK_NOT_SERVING`.
fn check_first_line(line: &str) -> Result<(), QueryError> {
    if line.contains("is not executed because it is not in the whitelist") {
        Err(QueryError::NotAllowed)
    } else if line.contains("is not currently serving requests") {
        Err(QueryError::NotServing)
    } else {
        Ok(())
    }
}

/// Parses a line of `cons` (`ServerCnxn.dumpConnectionInfo`). `connections` stays `None` until a
/// line is valid. ZooKeeper lists at least the connection of this query, which has no session.
fn push_connection(connections: &mut Option<Vec<ClientConnection>>, line: &str) {
    if let Some(connection) = parse_connection(line) {
        connections.get_or_insert_default().extend(connection);
    }
}

/// Splits ` /ADDRESS[OPS](queued=…,sid=0x…,lop=…,to=…,…)` into the address and a lookup of the
/// fields.
fn split_connection<'a>(line: &'a str) -> Option<(String, impl Fn(&str) -> Option<&'a str>)> {
    let (head, fields) = line.trim().strip_suffix(')')?.rsplit_once("](")?;
    // The split is at the last bracket, because an IPv6 address has brackets too.
    let (client, _) = head.rsplit_once('[')?;
    let client = normalize_address(client)?;

    let field = move |name: &str| {
        fields
            .split(',')
            .find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
    };

    field("queued")?;
    Some((client, field))
}

fn parse_socket(line: &str) -> Option<Socket> {
    let (client, field) = split_connection(line)?;
    Some(Socket {
        client,
        session: field("sid").and_then(|sid| sid.parse().ok()),
        received: field("recved")?.parse().ok()?,
    })
}

/// Returns `Some(None)` for a connection without a session.
fn parse_connection(line: &str) -> Option<Option<ClientConnection>> {
    let (client, field) = split_connection(line)?;
    let Some(session) = field("sid").and_then(|sid| sid.parse().ok()) else {
        return Some(None);
    };

    Some(Some(ClientConnection {
        session,
        client,
        timeout_ms: field("to").and_then(|timeout| timeout.parse().ok()),
        last_operation: field("lop").and_then(printable_word),
    }))
}

/// Parses `dump`: the sessions, with expiries on the leader and timeouts on a follower
/// (`SessionTrackerImpl.dumpSessions`, `LearnerSessionTracker.dumpSessions`), then the ephemeral
/// znodes, then since 3.5 the connections of this server.
#[derive(Debug, Default)]
struct DumpParser {
    filter: OwnerFilter,
    section: Section,
    dump: SessionDump,
    /// The expiry time that applies to the sessions on the following lines.
    expiry: Option<i64>,
    /// The session that owns the znodes on the following lines.
    owner: Option<SessionId>,
    is_valid: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Section {
    #[default]
    Preamble,
    Sessions,
    Ephemerals,
    Connections,
}

impl DumpParser {
    fn push_line(&mut self, line: &str) {
        match line {
            "SessionTracker dump:" => (self.section, self.is_valid) = (Section::Sessions, true),
            "ephemeral nodes dump:" => self.section = Section::Ephemerals,
            "Connections dump:" => {
                self.section = Section::Connections;
                self.dump.connections.get_or_insert_default();
            }
            _ => match self.section {
                Section::Preamble => {}
                Section::Ephemerals => self.push_ephemeral(line),
                Section::Sessions => self.push_session(line),
                Section::Connections => {
                    self.dump
                        .connections
                        .get_or_insert_default()
                        .extend(parse_dump_connection(line));
                }
            },
        }
    }

    fn finish(self) -> Option<SessionDump> {
        self.is_valid.then_some(self.dump)
    }

    /// Parses `0x…:`, which is followed by `\tPATH` for each znode of the session
    /// (`DataTree.dumpEphemerals`).
    fn push_ephemeral(&mut self, line: &str) {
        match line.strip_prefix('\t').zip(self.owner) {
            Some((path, owner)) => self.dump.add_ephemeral(&self.filter, path, owner),
            None => self.owner = line.strip_suffix(':').and_then(|id| id.parse().ok()),
        }
    }

    fn push_session(&mut self, line: &str) {
        if let Some((_, date)) = line.split_once(" expire at ") {
            self.expiry = parse_java_date(date.trim_end_matches(':'));
        } else if let Some(session) = line
            .strip_prefix('\t')
            .and_then(|id| id.trim().parse().ok())
        {
            self.dump
                .expiries
                .extend(self.expiry.map(|expiry| (session, expiry)));
        } else if let Some((session, timeout)) = line.split_once('\t')
            && let Ok(session) = session.parse()
            && let Some(Ok(timeout)) = timeout.strip_suffix("ms").map(str::parse)
        {
            self.dump.timeouts.insert(session, timeout);
        }
    }
}

/// Parses `\tip: /ADDRESS sessionId: 0x…`. The id is 0 if the connection has no session.
fn parse_dump_connection(line: &str) -> Option<ClientConnection> {
    let (client, session) = line
        .trim()
        .strip_prefix("ip: ")?
        .split_once(" sessionId: ")?;
    let session = session
        .parse()
        .ok()
        .filter(|session: &SessionId| session.0 != 0)?;

    let client = normalize_address(client)?;
    Some(ClientConnection {
        session,
        client,
        timeout_ms: None,
        last_operation: None,
    })
}

/// Parses a date as `java.util.Date.toString` writes it, `Mon Nov 23 22:19:59 UTC 2026`, and
/// ignores the time zone, whose name is ambiguous. So only the difference between two dates has a
/// meaning. ZooKeeper 3.4 counts from the start of the machine.
fn parse_java_date(date: &str) -> Option<i64> {
    let mut words = date.split_ascii_whitespace().skip(1);
    let month = words.next()?;
    let day = words.next()?;
    let time = words.next()?;
    let year = words.last()?;
    let date =
        NaiveDateTime::parse_from_str(&format!("{month} {day} {time} {year}"), "%b %d %H:%M:%S %Y");
    Some(date.ok()?.and_utc().timestamp_millis())
}

/// Parses `wchp`: a line for each watched path, followed by a line for each of its sessions
/// (`WatchManager.dumpWatches`).
#[derive(Debug)]
struct WatchesParser<'a> {
    filter: &'a WatchFilter,
    path: Option<ZnodePath>,
    watchers: Watchers,
    is_valid: bool,
}

impl<'a> WatchesParser<'a> {
    fn new(filter: &'a WatchFilter) -> Self {
        Self {
            filter,
            path: None,
            watchers: Watchers::new(),
            is_valid: true,
        }
    }

    fn push_line(&mut self, line: &str) {
        if line.starts_with('/') {
            self.path = self.filter.matching_path(line);
        } else if let Some(session) = line.strip_prefix('\t').and_then(|id| id.parse().ok()) {
            if let Some(path) = &self.path {
                self.watchers
                    .entry(path.clone())
                    .or_default()
                    .insert(session);
            }
        } else {
            self.is_valid &= line.is_empty();
        }
    }

    fn finish(self) -> Option<Watchers> {
        self.is_valid.then_some(self.watchers)
    }
}

/// Parses the line `Total watches:2` of `wchs`.
fn total_watches(line: &str) -> Option<u64> {
    line.strip_prefix("Total watches:")?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Zxid;

    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::servers::fixtures;
    use crate::zookeeper::{Dialer, Server};

    /// For each four-letter word, whether its parser accepts a given text.
    struct Acceptance {
        connections: bool,
        dump: bool,
        watches: bool,
    }

    fn accepted_by(text: &str) -> Acceptance {
        let filter = WatchFilter {
            chroot: ZnodePath::root(),
            locks: vec![ZnodePath::root()],
            znodes: Vec::new(),
        };
        let mut dump = DumpParser::default();
        let mut watches = WatchesParser::new(&filter);

        for line in text.lines() {
            dump.push_line(line);
            watches.push_line(line);
        }

        Acceptance {
            connections: parse_connections(text).is_some(),
            dump: dump.finish().is_some(),
            watches: watches.finish().is_some(),
        }
    }

    #[test]
    fn recorded_answers_parse_only_as_their_own_word() {
        for (name, text) in fixtures::read_all() {
            let Acceptance {
                connections,
                dump,
                watches,
            } = accepted_by(&text);
            // `stat` lists the connections too, without their sessions.
            let listing = name.ends_with("4lw-cons.txt") || name.ends_with("4lw-stat.txt");
            assert_eq!(connections, listing, "{name}");
            assert_eq!(dump, name.ends_with("4lw-dump.txt"), "{name}");

            assert_eq!(
                watches,
                name.ends_with("4lw-wchp.txt") || text.trim().is_empty(),
                "{name}"
            );
        }
    }

    proptest! {
        #[test]
        fn parsers_accept_any_text(text in "(SessionTracker dump:\n|Connections dump:\n|\t0x[0-9a-f]{0,18}\n|\\PC{0,20}\n| expire at \\PC{0,30}:\n| /\\PC{0,9}\\[1\\]\\(queued=\\PC{0,20}\\)\n){0,20}") {
            accepted_by(&text);
        }
    }

    /// A server that answers every word with the same bytes.
    async fn start_server(answer: Vec<u8>) -> Endpoint {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut word = [0; 4];
                stream.read_exact(&mut word).await.ok();
                stream.write_all(&answer).await.ok();
            }
        });

        let server = Server {
            host: address.ip().to_string(),
            port: address.port(),
            tls: false,
        };
        Endpoint {
            server,
            dialer: Dialer::default(),
        }
    }

    #[tokio::test]
    async fn invalid_answers_are_rejected() {
        for (answer, error) in [
            (
                &b"dump is not executed because it is not in the whitelist.\n"[..],
                QueryError::NotAllowed,
            ),
            (
                b"This ZooKeeper instance is not currently serving requests\n",
                QueryError::NotServing,
            ),
            (
                b"HTTP/1.1 400 Bad Request\r\n\r\n",
                QueryError::InvalidAnswer,
            ),
            (b"\xff\xfe\x00\n\n\n", QueryError::InvalidAnswer),
            (b"", QueryError::Closed),
        ] {
            let server = start_server(answer.to_vec()).await;
            let filter = WatchFilter {
                chroot: ZnodePath::root(),
                locks: Vec::new(),
                znodes: Vec::new(),
            };
            assert_eq!(connections(&server).await, Err(error));
            assert_eq!(dump(&server, &OwnerFilter::default()).await, Err(error));
            assert_eq!(watches(&server, &filter).await, Err(error));
        }
    }

    #[tokio::test]
    async fn recorded_status_is_read() {
        for (name, zxid, is_standalone) in [
            ("zk-3.4.14/", 0x9, true),
            ("zk-3.8.0-ensemble/server1-follower-", 0x1_0000_0008, false),
        ] {
            let server =
                start_server(fixtures::read(&format!("{name}4lw-srvr.txt")).into_bytes()).await;
            assert_eq!(
                status(&server).await,
                Ok(ServerStatus {
                    zxid: Zxid(zxid),
                    is_standalone
                })
            );
        }
    }

    #[tokio::test]
    async fn endless_answer_is_rejected() {
        let server = start_server(vec![b'x'; 17 * 1024 * 1024]).await;
        assert_eq!(
            dump(&server, &OwnerFilter::default()).await,
            Err(QueryError::AnswerTooLong {
                max_mib: MAX_ANSWER_MIB as u64
            })
        );
    }

    fn parse_connections(text: &str) -> Option<Vec<ClientConnection>> {
        let mut connections = None;
        text.lines()
            .for_each(|line| push_connection(&mut connections, line));
        connections
    }

    #[test]
    fn recorded_connections_are_read() {
        let older: &[&str] = &[
            "0x01000038be680000 127.0.0.1:33528 20000 GETC",
            "0x01000038be680001 127.0.0.1:33544 10000 GETC",
            "0x01000038be680002 127.0.0.1:33560 10000 GETD",
            "0x01000038be680003 127.0.0.1:33572 10000 GETC",
        ];

        for (server, expected) in fixtures::CONNECTIONS
            .into_iter()
            .chain([("zk-3.4.14/", older)])
        {
            let connections = parse_connections(&fixtures::read(&format!("{server}4lw-cons.txt")));
            assert_eq!(
                fixtures::format_connections(connections.expect(server)),
                expected,
                "{server}"
            );
        }
    }

    #[test]
    fn session_id_of_a_high_server_id_is_negative() {
        let line = " /10.0.0.1:1[1](queued=0,recved=1,sent=1,sid=0xff00012345670000,lop=PING,est=1,to=4000)";
        let connections = parse_connections(line).unwrap();
        assert_eq!(connections[0].session.to_string(), "0xff00012345670000");
        assert!(connections[0].session.0 < 0);
    }

    #[test]
    fn other_lines_are_ignored() {
        assert_eq!(
            parse_connections(" /127.0.0.1:1[0](queued=0,recved=1,sent=0)\n\n"),
            Some(Vec::new())
        );

        for text in [
            "",
            "](",
            "[](sid=0x1)",
            "x[1](queued=0,sid=0x1)",
            "/1.2.3.4:5[1](sid=0x1)",
            "é[é](é)",
        ] {
            assert_eq!(parse_connections(text), None, "{text}");
        }
    }

    fn parse_dump(name: &str) -> SessionDump {
        let mut dump = DumpParser::default();
        fixtures::read(name)
            .lines()
            .for_each(|line| dump.push_line(line));
        dump.finish().expect(name)
    }

    fn format_connections(dump: &SessionDump) -> Vec<String> {
        let connections = dump.connections.iter().flatten();
        connections
            .map(|connection| format!("{:x} {}", connection.session.0, connection.client))
            .collect()
    }

    fn by_session<T: Copy>(pairs: &[(i64, T)]) -> BTreeMap<SessionId, T> {
        pairs
            .iter()
            .map(|(session, value)| (SessionId(*session), *value))
            .collect()
    }

    #[test]
    fn standalone_server_reports_expiries() {
        let old = parse_dump("zk-3.4.14/4lw-dump.txt");
        let expected = [
            (0x1000038be680000, 3_743_000),
            (0x1000038be680001, 3_733_000),
            (0x1000038be680002, 3_733_000),
            (0x1000038be680003, 3_734_000),
        ];
        assert_eq!(old.expiries, by_session(&expected));
        assert_eq!(old.connections, None);

        let dump = parse_dump("zk-3.8.0/4lw-dump.txt");
        let at = 1_795_472_399_000;
        let expected = [
            (0x10000097ebb0146, at + 10_000),
            (0x10000097ebb0147, at),
            (0x10000097ebb0148, at),
            (0x10000097ebb0149, at + 1_000),
        ];
        assert_eq!(dump.expiries, by_session(&expected));
        assert_eq!(
            format_connections(&dump),
            [
                "10000097ebb0147 127.0.0.1:45678",
                "10000097ebb0148 127.0.0.1:45694",
                "10000097ebb0146 127.0.0.1:45664",
                "10000097ebb0149 127.0.0.1:45710",
            ]
        );
        assert_eq!(parse_dump("zk-3.9.3/4lw-dump.txt").expiries.len(), 4);
        assert_eq!(
            format_connections(&parse_dump("zk-3.9.3/4lw-dump.txt")).len(),
            4
        );

        assert_eq!(
            format_connections(&parse_dump("zk-3.8.0/ipv6-4lw-dump.txt")),
            ["100003d69640000 [::1]:48548"]
        );
    }

    #[test]
    fn leader_reports_expiries_and_followers_timeouts() {
        for follower in ["server1", "server2"] {
            let dump = parse_dump(&format!(
                "zk-3.8.0-ensemble/{follower}-follower-4lw-dump.txt"
            ));
            assert!(dump.expiries.is_empty());

            let expected = [
                (0x1000025fb8e0000, 10_000),
                (0x2000025fb8e0000, 10_000),
                (0x3000025fba20000, 10_000),
            ];
            assert_eq!(dump.timeouts, by_session(&expected));
            assert_eq!(format_connections(&dump).len(), 1);
        }

        let dump = parse_dump("zk-3.8.0-ensemble/server3-leader-4lw-dump.txt");
        let at = 1_795_472_445_000;
        let expected = [
            (0x1000025fb8e0000, at),
            (0x2000025fb8e0000, at + 1_000),
            (0x3000025fba20000, at + 1_000),
        ];
        assert_eq!(dump.expiries, by_session(&expected));

        assert_eq!(
            format_connections(&dump),
            ["3000025fba20000 127.0.0.1:41918"]
        );
    }

    #[test]
    fn dump_names_owners_of_unreadable_znodes() {
        for (server, name, owner) in [
            (
                "zk-3.4.14",
                "2e57fba797b94c53881c7807554d6490__lock__0000000001",
                0x1000038be680002,
            ),
            (
                "zk-3.9.3",
                "5a5182c1efe44e31ace89f62ddd0b4da__lock__0000000001",
                0x1000008cb940006,
            ),
        ] {
            let (filter, path) = fixtures::unreadable_order(name);
            let mut parser = DumpParser {
                filter,
                ..DumpParser::default()
            };
            fixtures::read(&format!("{server}/4lw-dump.txt"))
                .lines()
                .for_each(|line| parser.push_line(line));

            assert_eq!(
                parser.finish().unwrap().owners,
                [(path, SessionId(owner))].into()
            );
        }
    }

    #[test]
    fn java_date_is_parsed_without_its_time_zone() {
        for (date, expected) in [
            ("Thu Jan 01 00:00:00 UTC 1970", Some(0)),
            ("Thu Jan 01 01:02:13 UTC 1970", Some(3_733_000)),
            ("Thu Feb 29 23:59:59 CET 2024", Some(1_709_251_199_000)),
            (
                "Fri Mar 01 00:00:00 GMT+02:00 2024",
                Some(1_709_251_200_000),
            ),
            ("Mon Nov 23 22:19:59 UTC 2026", Some(1_795_472_399_000)),
            ("Mon Nov 99 22:19:59 UTC 2026", None),
            ("Mon Nov 23 22:19 UTC 2026", None),
            ("Mon Nov 23 22:19:59 UTC 99999999999999", None),
            ("", None),
        ] {
            assert_eq!(parse_java_date(date), expected, "{date}");
        }
    }

    fn describe_watches(server: &str, locks: &[&str]) -> Vec<String> {
        let locks = locks
            .iter()
            .map(|lock| ZnodePath::parse(lock).unwrap())
            .collect();
        let filter = WatchFilter {
            chroot: ZnodePath::root(),
            locks,
            znodes: Vec::new(),
        };
        let mut watches = WatchesParser::new(&filter);
        let answer = fixtures::read(&format!("{server}4lw-wchp.txt"));
        answer.lines().for_each(|line| watches.push_line(line));
        fixtures::format_watchers(&watches.finish().expect(server))
    }

    #[test]
    fn recorded_watches_are_read() {
        let older: &[&str] = &[
            "/locks/orders/200a2e96a64d41849f554cc63d34821a__lock__0000000000 0x01000038be680002",
            "/locks/orders/2e57fba797b94c53881c7807554d6490__lock__0000000001 0x01000038be680003",
        ];
        for (server, expected) in fixtures::WATCHES.into_iter().chain([("zk-3.4.14/", older)]) {
            assert_eq!(describe_watches(server, &["/locks"]), expected, "{server}");
        }

        assert_eq!(
            describe_watches("zk-3.8.0/", &["/elsewhere", "/locks/orders"]).len(),
            2
        );
        assert_eq!(describe_watches("zk-3.9.3/", &["/locks/order"]), [""; 0]);
    }

    #[test]
    fn recorded_totals_are_read() {
        for name in [
            "zk-3.4.14/4lw-wchs.txt",
            "zk-3.8.0/4lw-wchs.txt",
            "zk-3.9.3/4lw-wchs.txt",
        ] {
            assert_eq!(
                fixtures::read(name).lines().find_map(total_watches),
                Some(2),
                "{name}"
            );
        }
    }
}
