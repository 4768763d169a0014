//! The console's statements about the number of servers, compared with the servers' own answers to
//! `srvr`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use harness::{Console, HTTP, clock};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use zooscope_protocol::cluster::ensemble::{Ensemble as Report, EnsembleHealth, ServerCount};
use zooscope_protocol::{FindingFact, Timestamp};

use crate::health::REPORT;

/// How long a statement may stay false before it fails the test.
pub(super) const MAX_FALSE_MS: u64 = 10_000;
/// How long to wait for a server's answer. A paused server never answers.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const MEMBERS: u32 = 3;
const QUORUM: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Statement {
    Members(u32),
    /// At least this many servers serve. The state of the others may be unknown.
    Serving(u32),
    Out(u32),
    ToleratedLosses(u32),
    /// The number of available servers that the finding `quorum_at_risk` names.
    Available(u32),
    QuorumAtRisk,
    Healthy,
    Down,
    /// The server with this id serves.
    Serves(u64),
    IsOut(u64),
}

/// The statements of the console at one moment, and which servers really served at that moment.
#[derive(Debug)]
pub(super) struct Census {
    at: Timestamp,
    pub(super) statements: BTreeSet<Statement>,
    /// The ids of the servers that really serve.
    serving: BTreeSet<u64>,
}

/// A period in which the console made a false statement. The statement may come and go during the
/// period, as it does behind a load balancer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Falsehood {
    statement: Statement,
    since: Timestamp,
    until: Timestamp,
    /// How long the statement was actually made, without the interruptions.
    pub(super) false_ms: u64,
}

impl Census {
    /// Reads the console's statements, and asks the servers themselves. `servers` has their
    /// addresses, in the order of their ids. `secure` has their TLS addresses, if the console uses
    /// those.
    pub(super) async fn take(console: &Console, servers: &[String], secure: &[String]) -> Self {
        let probes = join_all(servers.iter().map(|address| serves(address)));
        let (report, answers) = tokio::join!(console.get_json::<Report>(REPORT), probes);

        let serving = (1..).zip(answers).filter(|(_, serves)| *serves);
        let mut census = Self {
            at: clock::now(),
            statements: statements(&report),
            serving: serving.map(|(id, _)| id).collect(),
        };

        // On a busy machine, a new server answers on its plain port many seconds before it answers
        // over TLS. Until then, a console that uses TLS is right to count that server as out.
        for (id, address) in (1..).zip(secure) {
            let is_disputed = census.false_statements().contains(&Statement::IsOut(id));
            if is_disputed && !answers_handshake(address).await {
                census.serving.remove(&id);
            }
        }
        census
    }

    pub(super) fn false_statements(&self) -> Vec<Statement> {
        let statements = self.statements.iter().copied();
        statements.filter(|said| !self.is_true(*said)).collect()
    }

    fn is_true(&self, statement: Statement) -> bool {
        let serving = self.serving.len() as u32;

        match statement {
            Statement::Members(count) => count == MEMBERS,
            Statement::Serving(count) => count <= serving,
            Statement::Out(count) => count <= MEMBERS - serving,
            Statement::ToleratedLosses(count) => QUORUM + count == serving,
            Statement::Available(count) => count == serving,
            Statement::QuorumAtRisk => serving == QUORUM,
            Statement::Healthy => serving == MEMBERS,
            Statement::Down => serving == 0,
            Statement::Serves(id) => self.serving.contains(&id),
            Statement::IsOut(id) => !self.serving.contains(&id),
        }
    }
}

async fn serves(address: &str) -> bool {
    let ask = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(b"srvr").await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        std::io::Result::Ok(answer)
    };

    let answer = tokio::time::timeout(PROBE_TIMEOUT, ask).await;
    matches!(answer, Ok(Ok(text)) if text.contains("Mode: "))
}

/// Returns whether a server answers a TLS handshake in time. The request itself always fails,
/// because the client does not trust the server, but it fails only after the server has sent its
/// certificate.
async fn answers_handshake(address: &str) -> bool {
    let request = HTTP.get(address.replace("tcp+tls://", "https://")).send();
    tokio::time::timeout(PROBE_TIMEOUT, request).await.is_ok()
}

fn statements(report: &Report) -> BTreeSet<Statement> {
    let ServerCount {
        serving,
        out,
        unknown,
        tolerated_losses,
    } = report.count;

    let mut statements = BTreeSet::from([Statement::Serving(serving), Statement::Out(out)]);
    statements.extend(tolerated_losses.map(Statement::ToleratedLosses));
    if let Some(voters) = report.voters {
        statements.extend([voters, serving + out + unknown].map(Statement::Members));
    }
    statements.extend(match report.health {
        EnsembleHealth::Healthy => Some(Statement::Healthy),
        // If some servers serve, `Down` means only that the console has no session, so it is no
        // statement about the servers.
        EnsembleHealth::Down => (serving == 0).then_some(Statement::Down),
        EnsembleHealth::Unknown | EnsembleHealth::PartlyKnown | EnsembleHealth::Degraded => None,
    });

    for finding in &report.findings {
        if let Some(FindingFact::QuorumAtRisk(risk)) = finding.statement.fact() {
            statements.extend([Statement::QuorumAtRisk, Statement::Members(risk.voters)]);
            statements.extend(risk.available.map(Statement::Available));
        }
    }

    for server in &report.servers {
        let id = server.id;
        statements.extend(
            id.filter(|_| server.role.is_serving())
                .map(Statement::Serves),
        );
        statements.extend(id.filter(|_| server.role.is_out()).map(Statement::IsOut));
    }
    statements
}

/// Returns the periods of false statements, the longest first. A period ends when its statement
/// becomes true, or has not been made for `MAX_FALSE_MS`.
///
/// The time between two censuses counts only if both have the statement. That way, a stall of the
/// test machine does not turn one false sample into a long period.
pub(super) fn falsehoods(censuses: &[Census]) -> Vec<Falsehood> {
    let mut open: BTreeMap<Statement, Falsehood> = BTreeMap::new();
    let mut ended = Vec::new();
    let mut previous = None;

    for census in censuses {
        let has_ended = |statement: &Statement, falsehood: &mut Falsehood| {
            census.is_true(*statement) || falsehood.until.millis_until(census.at) > MAX_FALSE_MS
        };
        ended.extend(open.extract_if(.., has_ended).map(|(_, old)| old));

        for statement in census.false_statements() {
            let falsehood = open.entry(statement).or_insert(Falsehood {
                statement,
                since: census.at,
                until: census.at,
                false_ms: 0,
            });
            if previous == Some(falsehood.until) {
                falsehood.false_ms += falsehood.until.millis_until(census.at);
            }
            falsehood.until = census.at;
        }
        previous = Some(census.at);
    }

    ended.extend(open.into_values());
    ended.sort_by_key(|falsehood| std::cmp::Reverse(falsehood.false_ms));
    ended
}

impl std::fmt::Display for Falsehood {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            statement,
            since,
            until,
            false_ms,
        } = self;
        write!(
            f,
            "{statement:?} for {false_ms} ms, from {since} to {until}"
        )
    }
}

#[test]
fn false_time_adds_up_until_the_statement_is_true() {
    // Each letter stands for one second, in which the console says "2 available" rightly (`r`),
    // wrongly (`w`), or not at all (`-`).
    let longest = |seconds: &str| {
        let census = |(second, letter): (i64, char)| Census {
            at: Timestamp(second * 1_000),
            statements: (letter != '-')
                .then_some(Statement::Available(2))
                .into_iter()
                .collect(),
            serving: if letter == 'r' {
                [1, 2].into()
            } else {
                [].into()
            },
        };
        let censuses: Vec<Census> = (0..).zip(seconds.chars()).map(census).collect();
        falsehoods(&censuses).first().map(|worst| worst.false_ms)
    };

    assert_eq!(longest("rrr---"), None);
    assert_eq!(longest("rwwwwwwwwwwww"), Some(11_000));
    assert_eq!(longest("wwwww-wwwww-wwwww"), Some(12_000));
    assert_eq!(longest("wwwwwwwrwwwwwww"), Some(6_000));
    assert_eq!(longest("wwwwwww-----------wwwwwww"), Some(6_000));
}
