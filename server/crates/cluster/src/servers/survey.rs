//! Counts the servers behind a load balancer, where each answer may come from a different server.
//! Answers are never combined, and each is only valid for a few seconds.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::time::timeout;
use zooscope_protocol::SessionId;
use zooscope_protocol::cluster::ensemble::{ServerRole, StatusQuery};
use zooscope_protocol::tree::session::QueryError;

use super::identity::is_continuous;
use super::server::PolledServer;
use super::statistics::Statistics;

/// How long an answer is valid. This covers three rounds, in which even a random load balancer
/// reaches every server. A lost server is forgotten within ten seconds.
const MAX_AGE: Duration = Duration::from_secs(5);
const QUERIES_PER_MEMBER: usize = 4;
const MAX_QUERIES: usize = 32;
/// The time that one round may spend on querying statistics. It may spend the same time again on
/// querying server ids.
const TIME_PER_ROUND: Duration = Duration::from_secs(1);
/// The lower bound for a query's timeout. Within the bounds, the timeout is four times the duration
/// of the last query, so that a hanging server leaves time for the others.
const MIN_TIMEOUT: Duration = Duration::from_millis(400);
const MAX_TIMEOUT: Duration = Duration::from_millis(1_500);
const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The recent answers of one address.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The console's session during these answers. A new session restarts the survey, because an
    /// election ends the session, and also changes the roles and resets the counters.
    session: Option<SessionId>,
    /// The recent answers from servers that are serving, the oldest first.
    answers: Vec<Statistics>,
    /// When each server last answered `conf`, which it does only while it serves.
    ids: BTreeMap<u64, Instant>,
    timed_out_at: Option<Instant>,
    /// The total time lost to timeouts in the current series of queries.
    wasted: Duration,
    /// When a server last said that it does not serve.
    refused_at: Option<Instant>,
    last_duration: Option<Duration>,
    probed_at: Option<Instant>,
}

/// What the recent answers through a load balancer prove.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sightings {
    /// At least this many voters serve.
    pub(crate) voters: usize,
    /// At least this many observers serve.
    pub(crate) observers: usize,
    /// The ids of the servers that are serving, the most recently seen first.
    pub(crate) ids: Vec<u64>,
    /// The leader's last answer.
    pub(crate) leader: Option<Statistics>,
    /// Whether a recent query has timed out, so that a server may be hanging.
    pub(crate) has_timeout: bool,
    /// Whether `mntr` is refused.
    pub(crate) needs_whitelist: bool,
    /// Whether `mntr` is paused.
    pub(crate) is_paused: bool,
}

impl Sightings {
    pub(crate) fn servers(&self) -> usize {
        self.voters + self.observers
    }
}

impl Survey {
    /// Queries the address several times, and returns one answer that represents it, preferably
    /// from a server that is serving.
    pub(super) async fn poll(
        &mut self,
        server: &mut PolledServer,
        members: usize,
        session: Option<SessionId>,
    ) -> Result<Statistics, QueryError> {
        if self.session != session {
            *self = Self {
                session,
                probed_at: self.probed_at,
                ..Self::default()
            };
        }

        // The regular statistics query is sent occasionally, because only it detects that the
        // AdminServer has become available.
        if self.probed_at.get_or_insert_with(Instant::now).elapsed() >= PROBE_INTERVAL {
            self.probed_at = None;
            drop(server.statistics().await);
        }

        self.forget_old(Instant::now());
        let answer = self.ask_statistics(server, members).await;
        if answer.is_err() {
            self.last_duration = None;
        } else if !self.has_all(members) {
            self.ask_ids(server, members).await;
        }

        self.forget_old(Instant::now());
        self.answers.last().cloned().map_or(answer, Ok)
    }

    async fn ask_statistics(
        &mut self,
        server: &mut PolledServer,
        members: usize,
    ) -> Result<Statistics, QueryError> {
        let start = Instant::now();
        let mut result = Err(QueryError::Timeout);
        self.wasted = Duration::ZERO;
        let asks_metrics = server.allows(StatusQuery::Metrics);

        for asked in 1..=max_queries(members) {
            match self.ask(server.single_answer()).await {
                Ok(answer) => {
                    self.record(answer.clone());
                    result = Ok(answer);
                }
                // An answer, or a "not serving", says more than a later error, and is kept.
                Err(_) if matches!(result, Ok(_) | Err(QueryError::NotServing)) => {}
                Err(error) => result = Err(error),
            }

            // Stop early after one query per member, if the leader has answered in this round and
            // the servers are counted: either the leader has reported their number, or all have
            // been seen.
            let leader = self.leader().filter(|leader| leader.at >= start);
            let is_counted = leader
                .is_some_and(|leader| leader.synced_voters.is_some() || self.has_all(members));
            if is_counted && asked >= members || start.elapsed() >= TIME_PER_ROUND {
                break;
            }
        }

        if asks_metrics {
            charge_timeouts(server, StatusQuery::Metrics, self.wasted, result.is_ok());
        }
        result
    }

    async fn ask_ids(&mut self, server: &mut PolledServer, members: usize) {
        let start = Instant::now();
        self.wasted = Duration::ZERO;

        for _ in 0..max_queries(members) / 2 {
            if !server.allows(StatusQuery::Settings) || start.elapsed() >= TIME_PER_ROUND {
                break;
            }
            if let Ok(settings) = self.ask(server.settings()).await {
                self.ids.extend(settings.id.map(|id| (id, Instant::now())));
            }
        }

        let has_answer = self.ids.values().any(|at| *at >= start);
        charge_timeouts(server, StatusQuery::Settings, self.wasted, has_answer);
    }

    /// Runs one query with a timeout that depends on the duration of the last one, and notes a
    /// timeout or a "not serving".
    async fn ask<T>(
        &mut self,
        query: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        let limit = self.last_duration.map_or(MAX_TIMEOUT, |last| {
            (last * 4).clamp(MIN_TIMEOUT, MAX_TIMEOUT)
        });

        let start = Instant::now();
        let answer = timeout(limit, query).await;
        let answer = answer.unwrap_or(Err(QueryError::Timeout));
        match &answer {
            Ok(_) => self.last_duration = Some(start.elapsed()),
            Err(QueryError::Timeout) => {
                self.timed_out_at = Some(Instant::now());
                self.wasted += limit;
            }
            Err(QueryError::NotServing) => self.refused_at = Some(Instant::now()),
            Err(_) => {}
        }
        answer
    }

    fn record(&mut self, answer: Statistics) {
        if answer.role.is_serving() {
            self.answers.push(answer);
        }
    }

    fn forget_old(&mut self, now: Instant) {
        let is_recent = |at: Instant| now.saturating_duration_since(at) < MAX_AGE;
        self.answers.retain(|answer| is_recent(answer.at));
        self.ids.retain(|_, at| is_recent(*at));
        self.timed_out_at.take_if(|at| !is_recent(*at));
        self.refused_at.take_if(|at| !is_recent(*at));
    }

    fn leader(&self) -> Option<&Statistics> {
        let mut answers = self.answers.iter();
        answers.rfind(|answer| answer.role == ServerRole::Leader)
    }

    /// Returns whether the recent answers account for all members. The leader's count of voters is
    /// trusted only if no query has timed out, because it still includes a server that hangs.
    fn has_all(&self, members: usize) -> bool {
        let seen = self.sightings();
        let by_leader = seen.leader.as_ref().and_then(|leader| leader.synced_voters);
        match by_leader {
            Some(voters) => !seen.has_timeout && voters.saturating_add(seen.observers) >= members,
            None => seen.servers() >= members,
        }
    }

    /// Returns whether the recent answers must have come from more than one server.
    pub(super) fn has_several_servers(&self) -> bool {
        self.refused_at.is_some()
            || self.timed_out_at.is_some()
            || !self.answers.is_sorted_by(is_continuous)
    }

    pub(super) fn sightings(&self) -> Sightings {
        // A working session proves that there is a leader, even if that leader accepts no clients
        // and so was never seen.
        let followers = self.distinct(ServerRole::Follower);
        let has_leader = self.leader().is_some() || followers > 0 && self.session.is_some();

        let mut ids: Vec<u64> = self.ids.keys().copied().collect();
        ids.sort_by_key(|id| Reverse(self.ids.get(id)));

        Sightings {
            voters: followers + usize::from(has_leader),
            observers: self.distinct(ServerRole::Observer),
            ids,
            leader: self.leader().cloned(),
            has_timeout: self.timed_out_at.is_some(),
            needs_whitelist: self.answers.iter().any(|answer| answer.needs_whitelist),
            is_paused: self.answers.iter().any(|answer| answer.is_paused),
        }
    }

    /// Returns the minimum number of servers that could have given the answers with this role. One
    /// server's request count never falls, so this is the length of the longest subsequence of
    /// answers with falling counts.
    fn distinct(&self, role: ServerRole) -> usize {
        // For each answer so far, `series` has its request count, and the length of the longest
        // falling subsequence that ends with it.
        let mut series: Vec<(u64, usize)> = Vec::new();

        for answer in self.answers.iter().filter(|answer| answer.role == role) {
            let Some(received) = answer.received else {
                continue;
            };

            // `srvr` counts its own request, so two equal counts from `srvr` must come from
            // different servers. AdminServer commands are not counted, so there one server can
            // repeat a count. An answer with `needs_whitelist` is known to come from `srvr`.
            let is_srvr = answer.needs_whitelist;
            let others = series
                .iter()
                .filter(|(earlier, _)| *earlier > received || is_srvr && *earlier == received);
            let longest = others.map(|(_, length)| *length).max();
            series.push((received, longest.unwrap_or_default() + 1));
        }

        let lengths = series.into_iter().map(|(_, length)| length);
        lengths.max().unwrap_or_default()
    }
}

/// Charges the queries that [`Survey::ask`] has cut short, which the budget would otherwise miss.
/// If other servers have answered, only the lost time is charged and no timeout, so that one
/// hanging server does not immediately pause the queries to all of them.
fn charge_timeouts(server: &PolledServer, query: StatusQuery, wasted: Duration, has_answer: bool) {
    if !wasted.is_zero() {
        let error = (!has_answer).then_some(QueryError::Timeout);
        server
            .budget
            .lock()
            .charge(query, wasted, error, Instant::now());
    }
}

fn max_queries(members: usize) -> usize {
    MAX_QUERIES.min(members * QUERIES_PER_MEMBER)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a survey that has seen answers of followers with these request counts, in this
    /// order.
    fn followers(counts: &[u32], is_srvr: bool) -> Survey {
        let mut survey = Survey::default();
        for count in counts {
            let lines = format!("Mode: follower\nReceived: {count}");
            survey.record(Statistics {
                needs_whitelist: is_srvr,
                ..Statistics::from_lines(&lines, Instant::now()).unwrap()
            });
        }
        survey
    }

    #[test]
    fn falling_counts_prove_several_servers() {
        let voters = |counts: &[u32], is_srvr| followers(counts, is_srvr).sightings().voters;

        assert_eq!(voters(&[5, 6, 70, 900], true), 1);
        assert_eq!(voters(&[5, 900, 6, 901, 7], true), 2);
        assert_eq!(voters(&[5, 70, 900, 6, 71, 901, 7], true), 3);
        assert_eq!(voters(&[5, 5, 6, 6], true), 2);
        assert_eq!(voters(&[5, 5, 6, 6], false), 1);
    }

    #[test]
    fn old_answers_prove_nothing() {
        let mut survey = followers(&[900, 5], true);
        survey.session = Some(SessionId(1));
        survey.ids.insert(2, Instant::now());
        assert_eq!(survey.sightings().voters, 3, "followers have a leader");

        survey.forget_old(Instant::now() + MAX_AGE);
        let seen = survey.sightings();
        assert_eq!((seen.servers(), seen.ids), (0, vec![]));
    }
}
