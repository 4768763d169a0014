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
    /// The name that the client's library stores, or else the name of its pod or host.
    pub identity: Option<String>,
    /// The client's pod or host, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// The first 100 locks that the session holds.
    pub holds: Vec<ZnodePath>,
    /// The first 100 locks for which the session waits.
    pub waits: Vec<ZnodePath>,
    /// The last lock that the console has force-released from this session. The client was not
    /// notified, and may still be running.
    pub released_from: Option<ZnodePath>,
    /// The number of its ephemeral znodes, which are deleted when it ends.
    pub ephemerals: u32,
    /// The number of contenders that wait for this session, directly or through other sessions.
    pub blocked_total: u32,
    /// The level of the worst problem among the stuck locks that the session holds. After a
    /// force-release it is at least a warning.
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
    /// The server to which the client is connected, named as in [`SessionSource::server`].
    pub server: Option<String>,
    /// The negotiated timeout in milliseconds.
    pub timeout_ms: Option<u32>,
    /// When the session expires if its client stays silent, by the console's clock. Accurate to one
    /// server tick (2 s by default).
    pub expires: Option<Timestamp>,
    /// Whether the client is connected to a server. It is `Some(false)` only if all members of the
    /// ensemble are known and have answered.
    pub connected: Option<bool>,
    /// The last operation that the client sent, such as `GETC` or `PING`.
    pub last_operation: Option<String>,
}

/// The source of the session details of one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionSource {
    /// The server, as `HOST:PORT` of the connect string or of `/zookeeper/config`, or as
    /// `server.ID (HOST)` if its address is unknown.
    pub server: String,
    /// The interface through which the server answered.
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
    /// Why details about the sessions of a server are missing. Where a variant has `admin`, that
    /// field says why the AdminServer cannot be used instead.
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
        /// `/zookeeper/config` is missing or unreadable, so the console does not know which servers
        /// the ensemble has.
        MembersUnknown,
        /// The server does not list the console's own session, as happens with
        /// `localSessionsEnabled`. The console needs that session to relate the server's clock to
        /// its own, so the expiry times from this server cannot be used.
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
        /// The server and the console don't accept each other's certificates, or the port has no
        /// TLS.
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
        /// The AdminServer belongs to another server, whose client port is `port`.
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
        /// The server has too many watches, so the console did not ask it to list them.
        TooManyWatches {
            count: u64,
            limit: u64,
        },
        /// The cluster's SOCKS proxy is down, or refuses the console. The server was not reached.
        ProxyFailed,
        /// Something answers at the address, but a certificate was refused, or the port does not
        /// speak TLS.
        TlsFailed,
        /// The query was not sent, because it could have reached another server.
        LoadBalanced,
    }
);

impl QueryError {
    /// Returns whether the query is paused, or has failed in a way that will pause it.
    pub fn is_too_costly(self) -> bool {
        matches!(
            self,
            Self::Timeout | Self::AnswerTooLong { .. } | Self::Paused
        )
    }
}

fact!(
    /// Where the address of a server comes from.
    #[derive(Copy)]
    pub enum AddressOrigin {
        ConnectString,
        /// The address comes from `/zookeeper/config`.
        EnsembleConfig,
        /// The host comes from `/zookeeper/config`, and the port is guessed from the connect
        /// string.
        GuessedPort,
    }
);

/// How a server reports its sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SourceKind {
    /// The server reports its sessions over HTTP, through its AdminServer.
    AdminServer,
    /// The server reports its sessions through four-letter words.
    FourLetterWords,
    /// The server reports no sessions.
    Nothing,
}

impl Session {
    /// The order of two sessions in a list: holders of stuck locks first, the worst first, then all
    /// others by id.
    pub fn order(&self, other: &Self) -> Ordering {
        let key = |session: &Self| (session.harm_level.rank(), session.session);
        key(self).cmp(&key(other))
    }
}
