//! Sessions with their clients.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::{Statement, Verbatim, fact};
use crate::finding::HarmLevel;
use crate::tree::location::Location;
use crate::{SessionId, Timestamp, ZnodePath};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Session {
    pub session: SessionId,
    /// Client details from the servers.
    pub client_info: ClientInfo,
    /// The client's name, if its library stores one, or else that of its location.
    pub identity: Option<String>,
    /// The client's pod or host, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// The first 100 locks that it holds.
    pub holds: Vec<ZnodePath>,
    /// The first 100 locks for which it waits.
    pub waits: Vec<ZnodePath>,
    /// The last lock that the console has taken from it. Its client was not notified, and may still be running.
    pub released_from: Option<ZnodePath>,
    /// The number of its ephemeral znodes, which are deleted when it ends.
    pub ephemerals: u32,
    /// The number of contenders that wait for it, directly or through other sessions.
    pub blocked_total: u32,
    /// The worst problem of the stuck locks that it holds. At least a warning after a release.
    pub harm_level: HarmLevel,
    /// When the oldest of its ephemeral znodes was created.
    pub since: Timestamp,
}

/// The client of a session. A field is `None` if no server reported it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientInfo {
    /// The address of the client, such as `10.2.0.7:51234` or `[::1]:51234`.
    pub client: Option<String>,
    /// The server to which it is connected, as in [`SessionSource::server`].
    pub server: Option<String>,
    /// The negotiated timeout in milliseconds.
    pub timeout_ms: Option<u32>,
    /// When the session expires if its client stays silent, by the console's clock. Accurate to one server tick (2 s by default).
    pub expires: Option<Timestamp>,
    /// Whether it is connected to a server. `Some(false)` only if all members of the ensemble are known and have answered.
    pub connected: Option<bool>,
    /// The last operation that it sent, such as `GETC` or `PING`.
    pub last_operation: Option<String>,
}

/// The source of the session details of one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionSource {
    /// The server, as `HOST:PORT` of the connect string or of `/zookeeper/config`, or as `server.ID (HOST)` if its address is unknown.
    pub server: String,
    /// The interface through which it answered.
    pub by: SourceKind,
    /// The missing details, with the settings that enable them.
    pub problems: Vec<Statement<SourceProblem>>,
}

impl SessionSource {
    /// The sentences of all its problems in one paragraph. `None` if it has none.
    pub fn problem_text(&self) -> Option<String> {
        let sentences: Vec<String> = self.problems.iter().map(ToString::to_string).collect();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }
}

impl Redact for SessionSource {
    fn redact(&mut self, reader: &dyn Reader) {
        self.problems.redact(reader);
    }
}

fact!(
    #[code(SourceProblemCode)]
    /// Why details about the sessions of a server are missing. `admin` is why its AdminServer is no alternative.
    pub enum SourceProblem {
        NotAnsweredYet,
        /// `/zookeeper/config` has no usable client address for the server.
        NoClientAddress,
        /// The address leads to the same server as `other`.
        DuplicateServer {
            other: Verbatim,
        },
        /// The address leads to several servers.
        LoadBalanced,
        /// `/zookeeper/config` is missing or unreadable.
        MembersUnknown,
        /// The server does not track the console's session, so its clock is unknown.
        LocalSessions,
        WatchesUnknown {
            error: QueryError,
        },
        /// The server runs, but these queries were too costly for it.
        QueriesPaused {
            failures: Vec<FailedQuery>,
        },
        /// The cluster's SOCKS proxy is down, or refuses the console.
        ProxyFailed,
        /// The server and the console don't accept each other's certificates, or the port has no TLS.
        TlsFailed {
            admin: AdminProblem,
        },
        /// The console's configuration has turned four-letter words off.
        WordsTurnedOff {
            admin: AdminProblem,
        },
        /// At least one four-letter word is missing in the server's whitelist.
        WordsNotAllowed {
            failures: Vec<FailedQuery>,
            admin: AdminProblem,
        },
        WordsFailed {
            failures: Vec<FailedQuery>,
            admin: AdminProblem,
            address: AddressOrigin,
        },
    }
);

fact!(
    /// Why the AdminServer of a server is not used.
    pub enum AdminProblem {
        TurnedOff,
        NotQueried {
            url: Verbatim,
        },
        QueryFailed {
            url: Verbatim,
            error: QueryError,
        },
        /// It belongs to the server with the client port `port`.
        OtherServer {
            url: Verbatim,
            port: u32,
        },
    }
);

fact!(
    /// A query that a server did not answer.
    pub struct FailedQuery {
        /// A four-letter word, or a command of the AdminServer.
        pub command: Verbatim,
        pub error: QueryError,
    }
);

fact!(
    /// Why a server did not answer a query.
    #[derive(Copy)]
    pub enum QueryError {
        NotAllowed,
        /// The console's configuration has turned the interface off.
        TurnedOff,
        /// The server has no quorum, or is a leader with `leaderServes=no`.
        NotServing,
        Unreachable,
        /// The connection was accepted, and closed without an answer.
        Closed,
        Timeout,
        AnswerTooLong {
            max_mib: u64,
        },
        InvalidAnswer,
        /// The query was not sent, because earlier ones were too costly for the server.
        Paused,
        /// The server was not asked to list them.
        TooManyWatches {
            count: u64,
            limit: u64,
        },
        /// The cluster's SOCKS proxy is down, or refuses the console. The server was not reached.
        ProxyFailed,
        /// Something answers, but a certificate was refused, or it does not speak TLS.
        TlsFailed,
        /// The query was not sent, because it could have reached another server.
        LoadBalanced,
    }
);

impl QueryError {
    /// Whether the query is paused, or has just earned a pause.
    pub fn is_too_costly(self) -> bool {
        matches!(
            self,
            Self::Timeout | Self::AnswerTooLong { .. } | Self::Paused
        )
    }
}

fact!(
    /// Where the console has the address of a server from.
    #[derive(Copy)]
    pub enum AddressOrigin {
        ConnectString,
        /// `/zookeeper/config`.
        EnsembleConfig,
        /// `/zookeeper/config`, with the port of the connect string.
        GuessedPort,
    }
);

/// How a server reports its sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SourceKind {
    /// By HTTP, with its AdminServer.
    AdminServer,
    /// With the four-letter words.
    FourLetterWords,
    /// The server reports no sessions.
    Nothing,
}

impl Session {
    /// The order of two sessions in a list: holders of stuck locks first, the worst first, then all others by id.
    pub fn order(&self, other: &Self) -> Ordering {
        let key = |session: &Self| (session.harm_level.rank(), session.session);
        key(self).cmp(&key(other))
    }
}
