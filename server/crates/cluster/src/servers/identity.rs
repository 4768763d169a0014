//! Determines which addresses lead to the same server, using only `srvr`.
//!
//! A server counts each four-letter word in its `Received` counter. If two addresses of one server
//! are queried alternately, the counter therefore rises steadily across both. If the counter at one
//! address falls, that address leads to several servers.

use std::sync::Arc;

use zooscope_protocol::tree::session::QueryError;

use super::members::Origin;
use super::server::PolledServer;
use super::statistics::Statistics;

/// How many times each address is queried in one comparison.
const PASSES: usize = 4;
const MAX_RETRIES: usize = 3;

/// Where an address leads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Destination {
    #[default]
    OwnServer,
    /// The address leads to the same server as this other address.
    SameAs(String),
    SeveralServers,
}

/// The successive answers of one address.
#[derive(Debug)]
struct Trace {
    name: String,
    id: Option<u64>,
    /// Whether the address is queried with four-letter words. AdminServer commands do not increase
    /// the `Received` counter.
    uses_words: bool,
    answers: Vec<Statistics>,
    /// Whether the address also answered "not serving" between its other answers. A single server
    /// does not change its state that quickly.
    has_refused: bool,
}

/// Determines where each address leads. Each address comes with its `myid`, if that is known. If
/// several addresses lead to one server, the first represents it. Returns `None` if an answer is
/// missing.
pub(super) async fn compare(
    mut addresses: Vec<(&mut PolledServer, Option<u64>)>,
) -> Option<Vec<(String, Destination)>> {
    let mut traces = Vec::new();
    for (server, id) in &addresses {
        traces.push(Trace {
            name: server.target.server.to_string(),
            id: *id,
            uses_words: server.uses_four_letter_words,
            answers: Vec::new(),
            has_refused: false,
        });
    }

    for pass in 0..PASSES {
        for ((server, _), trace) in addresses.iter_mut().zip(&mut traces) {
            let answer = trace.ask(server, pass).await;
            trace
                .answers
                .push(answer.filter(|answer| answer.received.is_some())?);
        }
    }

    let traced = traces.iter().enumerate();
    Some(
        traced
            .map(|(index, trace)| (trace.name.clone(), trace.destination(&traces[..index])))
            .collect(),
    )
}

/// Fails unless consecutive queries to an address reach the same server. The sampler's earlier
/// result is only trusted for a member's own address, because a load balancer can pass one
/// comparison by chance, and can route the AdminServer's port differently.
pub(super) async fn check_single_server(server: &PolledServer) -> Result<(), QueryError> {
    match server.budget.lock().servers {
        Some(2..) => return Err(QueryError::LoadBalanced),
        Some(_) if server.target.origin != Origin::Unmatched => return Ok(()),
        _ => {}
    }

    // The comparison uses a budget of its own. If a server's four-letter words are blocked, the
    // shared budget has recorded `srvr` as failing. A successful answer here would then look like
    // the return of a lost server, and would end all its pauses.
    let mut copy = server.clone();
    copy.uses_four_letter_words &= server.available_admin().is_none();
    copy.budget = Arc::default();

    match compare(vec![(&mut copy, None)]).await.as_deref() {
        Some([(_, Destination::OwnServer)]) => Ok(()),
        Some(_) => Err(QueryError::LoadBalanced),
        None => Err(QueryError::Unreachable),
    }
}

/// Whether one server can have given both answers, without a restart or an election in between.
pub(super) fn is_continuous(earlier: &Statistics, later: &Statistics) -> bool {
    earlier.role == later.role && earlier.received <= later.received && earlier.zxid <= later.zxid
}

impl Trace {
    /// Queries an address, and retries after a refusal, because behind a load balancer the next
    /// server may answer.
    async fn ask(&mut self, server: &mut PolledServer, pass: usize) -> Option<Statistics> {
        for _ in 0..=MAX_RETRIES {
            match server.basic_statistics(pass).await {
                Err(QueryError::NotServing) => self.has_refused = true,
                Err(QueryError::Closed) => {}
                answer => return answer.ok(),
            }
        }
        None
    }

    fn destination(&self, earlier: &[Self]) -> Destination {
        if self.has_refused || !self.answers.is_sorted_by(is_continuous) {
            return Destination::SeveralServers;
        }

        match earlier.iter().find(|other| self.interleaves_with(other)) {
            Some(other) => Destination::SameAs(other.name.clone()),
            None => Destination::OwnServer,
        }
    }

    /// Returns whether the answers of both addresses, in the order in which they were given, look
    /// like those of one server.
    fn interleaves_with(&self, earlier: &Self) -> bool {
        let turns = earlier.answers.iter().zip(&self.answers);
        let answers: Vec<&Statistics> = turns.flat_map(|(first, second)| [first, second]).collect();
        if !answers.is_sorted_by(|first, second| is_continuous(first, second)) {
            return false;
        }

        // The counters of two different idle servers can also rise in step. But then two
        // consecutive answers have the same number, which never happens at one server, because it
        // counts each query. So the interleaved counters must rise strictly.
        let rises = |first: &Statistics, second: &Statistics| first.received < second.received;
        if self.uses_words && self.answers.is_sorted_by(rises) {
            return answers.is_sorted_by(|first, second| rises(first, second));
        }
        // These queries do not raise the counter, so only different ids can tell two servers apart.
        self.id == earlier.id || self.id.is_none() || earlier.id.is_none()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    /// Returns the trace of an address whose successive answers have these `Received` counters.
    fn trace(received: [u32; PASSES]) -> Trace {
        let answer = |count| {
            Statistics::from_lines(
                &format!("Mode: follower\nReceived: {count}"),
                Instant::now(),
            )
            .unwrap()
        };
        Trace {
            name: "first".to_owned(),
            id: None,
            uses_words: true,
            answers: received.map(answer).into(),
            has_refused: false,
        }
    }

    #[test]
    fn refusal_between_answers_comes_from_another_server() {
        let mut trace = trace([1, 2, 3, 4]);
        assert_eq!(trace.destination(&[]), Destination::OwnServer);

        trace.has_refused = true;
        assert_eq!(trace.destination(&[]), Destination::SeveralServers);
    }

    #[test]
    fn counts_tell_one_server_from_two() {
        let destination = |first, second| trace(second).destination(&[trace(first)]);
        let same = Destination::SameAs("first".to_owned());

        assert_eq!(destination([1, 3, 5, 7], [2, 4, 6, 8]), same);
        assert_eq!(destination([1, 30, 50, 70], [9, 44, 51, 99]), same);
        assert_eq!(
            destination([1, 2, 3, 4], [1, 2, 3, 4]),
            Destination::OwnServer
        );
        assert_eq!(
            destination([1, 2, 3, 4], [2, 3, 4, 5]),
            Destination::OwnServer
        );
        assert_eq!(
            destination([1, 2, 3, 4], [70, 9, 71, 10]),
            Destination::SeveralServers
        );
    }
}
