//! Why details about the sessions of a server are missing, and which setting enables them.

use super::Wording;
use crate::cluster::ensemble::{BlindSpot, UnknownWatches, WatchLimit};
use crate::cluster::notice::WHITELIST;
use crate::tree::session::{AddressOrigin, AdminProblem, FailedQuery, QueryError, SourceProblem};

const NO_CLIENT_ADDRESS: &str = "/zookeeper/config has no client address for this server that the console can use. Add the address to \
                                 the connect string, and allow `conf` so that the console can tell the servers apart.";
const LOAD_BALANCED: &str = "This address leads to several servers, so its watches are not used. Let the console reach each server at \
                             its address in /zookeeper/config, or list all servers in the connect string.";
const MEMBERS_UNKNOWN: &str = "The ensemble may have more servers: /zookeeper/config is missing (before ZooKeeper 3.5) or unreadable. \
                               List all servers in the connect string. No session is shown as disconnected.";
const LOCAL_SESSIONS: &str = "Session expiry is unknown because the ensemble uses local sessions (localSessionsEnabled): the console \
                              needs its own session to read a server's clock, and this server does not track it. Expiry is shown \
                              while the console is connected to the leader.";

impl Wording for SourceProblem {
    fn sentence(&self) -> String {
        match self {
            Self::NotAnsweredYet => "The server has not answered yet.".into(),
            Self::NoClientAddress => NO_CLIENT_ADDRESS.into(),
            Self::DuplicateServer { other } => format!(
                "This address leads to the same server as {}. Add the right address to the connect string.",
                other.text()
            ),
            Self::LoadBalanced => LOAD_BALANCED.into(),
            Self::MembersUnknown => MEMBERS_UNKNOWN.into(),
            Self::LocalSessions => LOCAL_SESSIONS.into(),
            Self::WatchesUnknown { error } => {
                format!(
                    "Watches are not shown: {}",
                    why_unknown(*error, WatchLimit::AdminServer)
                )
            }
            Self::QueriesPaused { failures } => format!(
                "{}. The console tries again within five minutes.",
                failed_queries(failures)
            ),
            Self::ProxyFailed => BlindSpot::ProxyFailed.advice().into(),
            Self::TlsFailed { admin } => {
                format!("{} {}", BlindSpot::TlsFailed.advice(), admin.sentence())
            }
            Self::WordsTurnedOff { admin } => format!(
                "{} Four-letter words are turned off. To use them, set `four_letter_words = true` in the console's configuration.",
                admin.sentence()
            ),
            Self::WordsNotAllowed { failures, admin } => format!(
                "{}. To allow them, set {WHITELIST} in zoo.cfg and restart the server, or enable \
                 its AdminServer (admin.enableServer=true). {}",
                failed_queries(failures),
                admin.sentence()
            ),
            Self::WordsFailed {
                failures,
                admin,
                address,
            } => format!(
                "{}. {} {}",
                failed_queries(failures),
                admin.sentence(),
                address_advice(*address)
            ),
        }
    }
}

impl Wording for AdminProblem {
    // This function is laid out as a table, with one line for each problem.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::TurnedOff => "No AdminServer is configured for this server; set `admin` in the console's configuration to an address with {host}.".into(),
            Self::NotQueried { url } => format!("The AdminServer at {} was not queried.", url.text()),
            Self::QueryFailed { url, error } => format!("AdminServer at {}: {}.", url.text(), query_error(*error)),
            Self::OtherServer { url, port } => format!(
                "The AdminServer at {} belongs to the server on port {port}. Set `admin` in the console's configuration to this server's \
                 AdminServer address.",
                url.text()
            ),
        }
    }
}

impl UnknownWatches {
    /// Returns one line that says that the watches of these servers are not shown, and gives the
    /// cause for the first server. Returns `None` if `servers` is empty. Server names are not
    /// escaped.
    pub fn note(servers: &[Self]) -> Option<String> {
        let (first, others) = servers.split_first()?;
        let more = match others.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };

        let cause = why_unknown(first.error, WatchLimit::AdminServer);
        Some(format!(
            "Watches are not shown for {}{more}: {cause}",
            first.server
        ))
    }
}

/// Explains why the watches of a server are unknown. If there are too many watches, the AdminServer
/// is recommended only if their number is within `admin_limit`.
pub(super) fn why_unknown(error: QueryError, admin_limit: WatchLimit) -> String {
    const ADVICE: &str = "Let the console reach the AdminServer (ZooKeeper 3.5 or later).";

    match error {
        QueryError::NotAllowed | QueryError::TurnedOff => {
            format!("the console may not list them. {ADVICE}")
        }
        QueryError::TooManyWatches { count, limit }
            if limit == WatchLimit::FourLetterWord.watches() && count <= admin_limit.watches() =>
        {
            format!("{count} are too many for a four-letter word. {ADVICE}")
        }
        error => format!("{}.", query_error(error)),
    }
}

pub(super) fn failed_queries(failures: &[FailedQuery]) -> String {
    let parts: Vec<String> = failures.iter().map(failed_query).collect();
    parts.join(", ")
}

fn failed_query(failure: &FailedQuery) -> String {
    format!(
        "`{}`: {}",
        failure.command.text(),
        query_error(failure.error)
    )
}

fn query_error(error: QueryError) -> String {
    match error {
        QueryError::NotAllowed => "not allowed".into(),
        QueryError::TurnedOff => "turned off in the console's configuration".into(),
        QueryError::NotServing => "the server is not serving clients".into(),
        QueryError::Unreachable => "no answer".into(),
        QueryError::Closed => "no answer, connection closed".into(),
        QueryError::ProxyFailed => "the SOCKS proxy is down or refuses the connection".into(),
        QueryError::LoadBalanced => {
            "not sent through a load balancer; list each server in the connect string".into()
        }
        QueryError::TlsFailed => {
            "the TLS handshake failed; check the certificates on both sides".into()
        }
        QueryError::Timeout => "timed out".into(),
        QueryError::AnswerTooLong { max_mib } => format!("the answer is longer than {max_mib} MiB"),
        QueryError::InvalidAnswer => "the answer is not ZooKeeper's".into(),
        QueryError::Paused => "the query is paused to protect the server".into(),
        QueryError::TooManyWatches { count, .. } => {
            format!("listing all {count} would delay the server's writes")
        }
    }
}

fn address_advice(address: AddressOrigin) -> &'static str {
    match address {
        AddressOrigin::ConnectString => "Check that the server runs.",
        AddressOrigin::EnsembleConfig => {
            "Check that the server runs, and that the console can reach this address from /zookeeper/config. If the connect string has \
             the server under another address, allow `conf` there. Behind a jump host, set `socks_proxy` instead of forwarding a port."
        }
        AddressOrigin::GuessedPort => {
            "/zookeeper/config has no client port for this server, so the console tried the port from the connect string. If the port is \
             wrong, add the server to the connect string."
        }
    }
}
