//! Limits the load that status queries put on each server. All pollers of a cluster share one
//! budget, so it does not matter how many pages are open. `srvr` and `server_stats` are exempt,
//! because they show whether a server is lost.
//!
//! The budget works like a debt, which is kept for each server and kind of query. Each query adds
//! [`WAIT_FACTOR`] times its duration to the debt, and the debt shrinks as time passes. While the
//! debt exceeds [`MAX_DEBT`], that kind of query is paused.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_protocol::cluster::ensemble::{PauseCause, PausedQuery, StatusQuery};
use zooscope_protocol::tree::session::QueryError;

/// Each query adds this multiple of its duration to the debt. In the long run, one kind of query
/// therefore takes at most a tenth of a server's time.
const WAIT_FACTOR: u32 = 10;
/// A query is paused only when its debt exceeds this. That way, one slow answer, for example after
/// a garbage collection, does not cause a pause.
const MAX_DEBT: Duration = Duration::from_secs(20);
/// The pause after a timeout or an oversized answer. It doubles with each further failure.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// The pause after a listing of watches has timed out or was too long. It is longer than
/// [`FIRST_PAUSE`], because such a listing blocks the server's writes.
const FIRST_WATCHES_PAUSE: Duration = Duration::from_secs(30);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Above this number of watches, `mntr` is sent only in short bursts, with a rest in between. It
/// counts the watches under a lock that writes also need: with 100,000 watches, another client's
/// longest write took 17 to 48 ms instead of 9 (observed with 3.9.6).
const MANY_WATCHES: u64 = 50_000;
/// The length of a rest grows by this much for each watch, so 100,000 watches cause a rest of one
/// minute.
const REST_PER_WATCH: Duration = Duration::from_micros(600);
/// The number of `mntr` answers between two rests. A health check compares each answer with the
/// previous one, and reports a problem only after two such comparisons, which takes three answers.
const ANSWERS_PER_RUN: u32 = 3;
/// How long a refused four-letter word is not sent again. ZooKeeper logs each refusal, and its
/// whitelist changes only with a restart.
const REFUSAL_PAUSE: Duration = Duration::from_secs(600);
/// The first pause after a four-letter word was refused by a server that has been interrupted
/// before. It doubles with each further refusal.
///
/// It is shorter than [`REFUSAL_PAUSE`], because the interruption may be part of a rolling restart
/// that changes the whitelist. This server's own restart may come next, and may be too quick for
/// the console to notice.
const FIRST_REFUSAL_PAUSE: Duration = Duration::from_secs(15);
/// The number of timeouts of `srvr` after which a server counts as lost. One is not enough, because
/// `srvr` may just have waited behind the slow query that is now paused.
const TIMEOUTS_UNTIL_LOST: u32 = 2;

/// The budgets of a cluster's servers.
#[derive(Debug, Default)]
pub(crate) struct QueryBudget {
    servers: Mutex<BTreeMap<String, Weak<Mutex<ServerBudget>>>>,
    /// The time of the last listing of watches that timed out. The mutex is held while any server
    /// lists its watches.
    pub(super) listing: tokio::sync::Mutex<Option<Instant>>,
}

/// The query budget of one server address. A four-letter word and the matching AdminServer command
/// count as the same query.
#[derive(Debug, Default)]
pub(super) struct ServerBudget {
    accounts: BTreeMap<StatusQuery, Account>,
    refusals: BTreeMap<StatusQuery, RefusalPause>,
    /// Whether the server has ever restarted, changed its role or missed an answer to `srvr`.
    was_interrupted: bool,
    /// The fastest response time of `srvr`. This much of each query's duration is attributed to the
    /// network.
    round_trip: Option<Duration>,
    /// A score for the consecutive failures of `srvr`, from which [`Self::is_lost`] decides. A
    /// timeout adds 1, and an unreachable or non-serving server adds [`TIMEOUTS_UNTIL_LOST`]. An
    /// answer resets it.
    silence: u32,
    /// Whether the server's AdminServer has ever answered.
    pub(super) has_admin: bool,
    /// How many servers share the address. `None` until the sampler has found out whether it is a
    /// load balancer.
    pub(super) servers: Option<u32>,
    /// Whether every member answers `srvr` at its own address. If not, only the leader's `mntr` can
    /// show that a member is lost.
    pub(super) sees_all_members: bool,
    pub(super) is_leader: bool,
    /// Whether the sampler has found that the address leads to a server outside the ensemble.
    pub(super) is_stranger: bool,
    /// The number of answers to `mntr` since its last rest.
    run: u32,
    rest: Option<Rest>,
}

/// A period in which `mntr` is not sent, because the server has many watches.
#[derive(Debug, Clone, Copy)]
struct Rest {
    until: Instant,
    watches: u64,
}

/// The time in which a word that the whitelist lacks is not sent again.
#[derive(Debug, Clone, Copy)]
struct RefusalPause {
    start: Instant,
    length: Duration,
}

#[derive(Debug)]
struct Account {
    /// The time at which the debt of all earlier queries will have shrunk to zero.
    paid_at: Instant,
    /// The pause that the last timeout or oversized answer caused. Each good answer halves it.
    penalty: Duration,
    paused_until: Instant,
    cause: PauseCause,
}

impl QueryBudget {
    /// Returns the budget for an address. A budget exists for as long as some poller uses that
    /// address.
    pub(super) fn of(&self, address: String) -> Arc<Mutex<ServerBudget>> {
        let mut servers = self.servers.lock();
        servers.retain(|_, budget| budget.strong_count() > 0);

        let known = servers.get(&address).and_then(Weak::upgrade);
        let budget = known.unwrap_or_default();
        servers.insert(address, Arc::downgrade(&budget));
        budget
    }
}

impl ServerBudget {
    /// Fails with `Paused` while the query is paused, or with `Unreachable` if the whole server has
    /// stopped answering in that time.
    pub(super) fn check(&self, query: StatusQuery, now: Instant) -> Result<(), QueryError> {
        match self.accounts.get(&query) {
            Some(account) if now < account.paused_until && self.is_lost() => {
                Err(QueryError::Unreachable)
            }
            Some(account) if now < account.paused_until => Err(QueryError::Paused),
            _ if query == StatusQuery::Metrics && self.resting_watches(now).is_some() => {
                Err(QueryError::Paused)
            }
            _ => Ok(()),
        }
    }

    /// Records the number of watches that `mntr` reported, and starts a rest if there are too many.
    pub(super) fn record_watches(&mut self, watches: u64, now: Instant) {
        self.run = (self.run + 1) % ANSWERS_PER_RUN;

        let length = REST_PER_WATCH.saturating_mul(watches.try_into().unwrap_or(u32::MAX));
        self.rest = (watches > MANY_WATCHES && self.run == 0).then_some(Rest {
            until: now + length.min(MAX_PAUSE),
            watches,
        });
    }

    /// Returns the last reported number of watches, if `mntr` is currently suspended because of
    /// them.
    pub(super) fn resting_watches(&self, now: Instant) -> Option<u64> {
        let rest = self.rest?;
        // The rest is skipped if only this server's `mntr` can show that a member is lost.
        let is_needed = self.is_leader && !self.sees_all_members;
        (now < rest.until && !is_needed).then_some(rest.watches)
    }

    /// Charges the duration of a finished query to the budget, and pauses the query if necessary.
    pub(super) fn charge(
        &mut self,
        query: StatusQuery,
        took: Duration,
        error: Option<QueryError>,
        now: Instant,
    ) {
        let cause = match error {
            Some(QueryError::Timeout) => PauseCause::Timeout,
            Some(QueryError::AnswerTooLong { .. }) => PauseCause::AnswerTooLong,
            Some(QueryError::ProxyFailed | QueryError::TlsFailed) => return,
            _ => PauseCause::Slow,
        };
        // The time on the network is no load for the server. Behind a load balancer, the load is
        // spread over all servers that share the address.
        let cost =
            took.saturating_sub(self.round_trip.unwrap_or_default()) / self.servers.unwrap_or(1);

        let account = self.accounts.entry(query).or_insert(Account {
            paid_at: now,
            penalty: Duration::ZERO,
            paused_until: now,
            cause,
        });
        let debt = account.paid_at.saturating_duration_since(now) + cost * WAIT_FACTOR;
        account.paid_at = now + debt.min(MAX_PAUSE);

        let mut pause = debt.saturating_sub(MAX_DEBT);
        // `Slow` covers every query that neither timed out nor was too long, however fast it was.
        // Only the debt can pause such a query.
        if cause == PauseCause::Slow {
            account.penalty /= 2;
        } else {
            let first = match query {
                StatusQuery::Watches => FIRST_WATCHES_PAUSE,
                _ => FIRST_PAUSE,
            };
            account.penalty = (account.penalty * 2).clamp(first, MAX_PAUSE);
            pause = pause.max(account.penalty);
        }

        let until = now + pause.min(MAX_PAUSE);
        if until > account.paused_until {
            account.paused_until = until;
            account.cause = cause;
        }
    }

    /// Returns the remaining debt of a query. An optional query should wait this long, so that it
    /// does not use up the budget of the regular ones.
    pub(super) fn debt(&self, query: StatusQuery, now: Instant) -> Duration {
        let account = self.accounts.get(&query);
        account.map_or(Duration::ZERO, |account| {
            account.paid_at.saturating_duration_since(now)
        })
    }

    /// Records the outcome of `srvr` or `server_stats`. When a lost server returns, all its pauses
    /// end.
    pub(super) fn record_probe(&mut self, took: Duration, error: Option<QueryError>) {
        match error {
            Some(QueryError::Unreachable | QueryError::NotServing) => {
                self.silence = self.silence.saturating_add(TIMEOUTS_UNTIL_LOST);
            }
            Some(_) => self.silence = self.silence.saturating_add(1),
            None => {
                if self.is_lost() {
                    self.restart();
                } else if self.silence > 0 {
                    self.forget_refusals();
                }
                self.silence = 0;
                self.round_trip = Some(self.round_trip.map_or(took, |fastest| fastest.min(took)));
            }
        }
    }

    /// Clears all pauses and refusals, because the server may have restarted with less load or a
    /// different whitelist.
    pub(super) fn restart(&mut self) {
        self.accounts.clear();
        self.rest = None;
        self.forget_refusals();
    }

    fn forget_refusals(&mut self) {
        self.refusals.clear();
        self.was_interrupted = true;
    }

    pub(super) fn is_lost(&self) -> bool {
        // If the AdminServer answers but `srvr` never has, the four-letter words are blocked, and
        // their failures say nothing about the server.
        let are_words_blocked = self.has_admin && self.round_trip.is_none();
        !are_words_blocked && self.silence >= TIMEOUTS_UNTIL_LOST * self.servers.unwrap_or(1)
    }

    pub(super) fn record_refusal(&mut self, query: StatusQuery, now: Instant) {
        let length = match self.refusals.get(&query) {
            Some(earlier) => (earlier.length * 2).min(REFUSAL_PAUSE),
            None if self.was_interrupted => FIRST_REFUSAL_PAUSE,
            None => REFUSAL_PAUSE,
        };
        self.refusals
            .insert(query, RefusalPause { start: now, length });
    }

    /// Whether the word is known to be missing in the whitelist. The AdminServer may still answer.
    pub(super) fn is_refused(&self, query: StatusQuery, now: Instant) -> bool {
        self.refusals
            .get(&query)
            .is_some_and(|pause| now < pause.start + pause.length)
    }

    pub(super) fn paused(&self, now: Instant) -> Vec<PausedQuery> {
        let accounts = self.accounts.iter();
        accounts
            .filter(|(query, _)| self.check(**query, now) == Err(QueryError::Paused))
            .map(|(query, account)| PausedQuery {
                query: *query,
                cause: match now < account.paused_until {
                    true => account.cause,
                    false => PauseCause::ManyWatches,
                },
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUERY: StatusQuery = StatusQuery::Metrics;
    const SECOND: Duration = Duration::from_secs(1);
    const TIMEOUT: Option<QueryError> = Some(QueryError::Timeout);

    /// Simulates a query that is due every two seconds for an hour, and returns the seconds at
    /// which it is actually sent.
    fn sent_at(mut budget: ServerBudget, took_ms: u64, error: Option<QueryError>) -> Vec<u32> {
        let start = Instant::now();
        let took = Duration::from_millis(took_ms);

        let mut seconds = Vec::new();
        for second in (0..3_600).step_by(2) {
            let now = start + SECOND * second;
            if budget.check(QUERY, now).is_ok() {
                budget.charge(QUERY, took, error, now + took);
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn query_takes_at_most_a_tenth_of_the_time() {
        let count = |took_ms| sent_at(ServerBudget::default(), took_ms, None).len();
        assert_eq!([16, 200, 500, 1_000].map(count), [1_800, 1_800, 724, 362]);
    }

    #[test]
    fn distant_server_is_not_slow() {
        let mut budget = ServerBudget::default();
        budget.record_probe(Duration::from_millis(600), None);
        assert_eq!(sent_at(budget, 620, None).len(), 1_800);
    }

    #[test]
    fn pause_doubles_up_to_five_minutes() {
        for error in [TIMEOUT, Some(QueryError::AnswerTooLong { max_mib: 1 })] {
            let seconds = sent_at(ServerBudget::default(), 0, error);
            let pauses: Vec<_> = seconds.windows(2).map(|pair| pair[1] - pair[0]).collect();
            assert_eq!(pauses[..8], [6, 10, 20, 40, 80, 160, 300, 300]);
        }
    }

    #[test]
    fn pause_ends_only_if_the_server_was_lost() {
        // Pauses the query, records these outcomes of `srvr`, and returns whether the query may be
        // sent. `None` stands for an answer.
        let after = |probes: &[Option<QueryError>]| {
            let now = Instant::now();
            let mut budget = ServerBudget::default();
            budget.charge(QUERY, SECOND, TIMEOUT, now);
            for error in probes {
                budget.record_probe(SECOND, *error);
            }
            budget.check(QUERY, now)
        };

        assert_eq!(
            after(&[TIMEOUT, None, TIMEOUT, None]),
            Err(QueryError::Paused)
        );
        assert_eq!(after(&[TIMEOUT, TIMEOUT]), Err(QueryError::Unreachable));
        assert_eq!(after(&[TIMEOUT, TIMEOUT, None]), Ok(()));
        assert_eq!(after(&[Some(QueryError::NotServing), None]), Ok(()));
    }

    #[test]
    fn pollers_share_the_pause_of_one_query_to_one_server() {
        let now = Instant::now();
        let budget = QueryBudget::default();
        let [first, same, other] = ["zk1", "zk1", "zk2"].map(|name| budget.of(name.to_owned()));
        first.lock().charge(QUERY, SECOND, TIMEOUT, now);

        assert_eq!(same.lock().check(QUERY, now), Err(QueryError::Paused));
        assert_eq!(same.lock().check(StatusQuery::Sessions, now), Ok(()));
        assert_eq!(other.lock().check(QUERY, now), Ok(()));
    }

    #[test]
    fn refused_word_waits_ten_minutes() {
        let now = Instant::now();
        let mut budget = ServerBudget::default();
        budget.record_refusal(QUERY, now);

        let is_refused = |seconds| budget.is_refused(QUERY, now + SECOND * seconds);
        assert_eq!([599, 600].map(is_refused), [true, false]);
    }

    #[test]
    fn refused_word_is_tried_again_soon_after_an_interruption() {
        let mut budget = ServerBudget::default();
        let start = Instant::now();
        budget.record_refusal(QUERY, start);

        // One closed connection may be all that the console sees of a restart.
        budget.record_probe(SECOND, Some(QueryError::Closed));
        budget.record_probe(SECOND, None);

        let mut attempts = Vec::new();
        for second in 0..2_000 {
            let now = start + SECOND * second;
            if !budget.is_refused(QUERY, now) {
                budget.record_refusal(QUERY, now);
                attempts.push(second);
            }
        }
        assert_eq!(attempts, [0, 15, 45, 105, 225, 465, 945, 1_545]);
    }

    #[test]
    fn many_watches_make_mntr_rare_unless_it_must_count_the_members() {
        let answers_in_ten_minutes = |watches, is_leader, sees_all_members| {
            let mut budget = ServerBudget {
                is_leader,
                sees_all_members,
                ..ServerBudget::default()
            };
            let start = Instant::now();

            let is_answered = |round: &u64| {
                let now = start + Duration::from_secs(2 * round);
                let is_allowed = budget.check(StatusQuery::Metrics, now).is_ok();
                if is_allowed {
                    budget.record_watches(watches, now);
                }
                is_allowed
            };
            (0..300).filter(is_answered).count()
        };

        assert_eq!(answers_in_ten_minutes(20_000, false, true), 300);
        assert_eq!(answers_in_ten_minutes(100_000, false, false), 30);
        assert_eq!(answers_in_ten_minutes(100_000, true, true), 30);
        assert_eq!(answers_in_ten_minutes(100_000, true, false), 300);
    }
}
