//! Detects that many sessions expire at once, from the servers' counters.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::finding::load::SessionsLost;
use zooscope_protocol::{FindingFact, Timestamp};

use super::round::Round;

/// The period within which expirations count as one event. The clients that one outage affects have
/// different timeouts, so their sessions do not all expire at once.
const WINDOW: Duration = Duration::from_secs(30);
/// The period over which the usual rate of expirations is measured. That rate can be high, because
/// some applications routinely exit without closing their sessions.
const BASELINE: Duration = Duration::from_secs(600);
const SHOWN_FOR: Duration = Duration::from_secs(60);
const MIN_SESSIONS: u64 = 10;
/// This many expired sessions are reported even if they are a small share of all sessions.
const MANY_SESSIONS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct SessionExpiry {
    /// Each server's last count of expired sessions, and when it was read. A count is kept while
    /// its server is briefly silent, because sessions often expire at such times.
    counters: BTreeMap<String, (Instant, u64)>,
    /// The counts of the recent rounds, from oldest to newest.
    rounds: VecDeque<RoundCounts>,
    loss: Option<Loss>,
    /// The mean number of expirations per [`WINDOW`] before the console started. It serves as the
    /// usual rate until enough rounds have been observed.
    usual_at_start: Option<u64>,
}

#[derive(Debug)]
struct RoundCounts {
    at: ClockReading,
    expired: u64,
    sessions: u64,
}

#[derive(Debug)]
struct Loss {
    since: Timestamp,
    grown_at: Instant,
    count: u64,
}

impl SessionExpiry {
    pub(super) fn observe(&mut self, round: &Round) {
        let now = round.now.instant;
        self.usual_at_start = self.usual_at_start.or_else(|| lifetime_mean(round));

        let expired = self.newly_expired(round);
        // Every server knows all global sessions, so they are counted once. Local sessions belong
        // to one server, so they are added up.
        let global = round
            .statistics()
            .filter_map(|(_, found)| found.global_sessions)
            .max();
        let local = round
            .statistics()
            .filter_map(|(_, found)| found.local_sessions);

        self.rounds
            .retain(|counts| now.duration_since(counts.at.instant) < BASELINE);
        self.rounds.push_back(RoundCounts {
            at: round.now,
            expired,
            sessions: local.chain(global).fold(0, u64::saturating_add),
        });

        self.loss
            .take_if(|loss| now.duration_since(loss.grown_at) >= SHOWN_FOR);
        if let Some(found) = self.loss_in_window(now)
            && expired > 0
        {
            self.loss = Some(match self.loss.take() {
                Some(known) => Loss {
                    since: known.since,
                    grown_at: now,
                    count: known.count.saturating_add(expired),
                },
                None => found,
            });
        }
    }

    fn newly_expired(&mut self, round: &Round) -> u64 {
        let now = round.now.instant;
        self.counters
            .retain(|_, (at, _)| now.duration_since(*at) < 2 * WINDOW);

        let growth = round.statistics().filter_map(|(name, statistics)| {
            let count = statistics.expired_sessions?;
            let (_, earlier) = self.counters.insert(name.to_owned(), (now, count))?;
            count.checked_sub(earlier)
        });
        growth.fold(0, u64::saturating_add)
    }

    /// Returns the expirations of the last [`WINDOW`] if they are both many and unusual. Many means
    /// a fifth of all sessions, within [`MIN_SESSIONS`] and [`MANY_SESSIONS`]. Unusual means at
    /// least three times the usual number.
    fn loss_in_window(&self, now: Instant) -> Option<Loss> {
        let is_recent = |counts: &&RoundCounts| now.duration_since(counts.at.instant) < WINDOW;
        let (recent, earlier): (Vec<_>, Vec<_>) = self.rounds.iter().partition(is_recent);
        let sum = |rounds: &[&RoundCounts]| {
            rounds
                .iter()
                .map(|counts| counts.expired)
                .fold(0, u64::saturating_add)
        };

        let count = sum(&recent);
        let sessions = recent.iter().map(|counts| counts.sessions).max()?;
        let is_many = count >= (sessions / 5).clamp(MIN_SESSIONS, MANY_SESSIONS);

        // The usual number is that of the earlier rounds, scaled to the length of the window. It
        // needs at least a whole window of them.
        let usual = if earlier.len() >= recent.len() {
            sum(&earlier)
                .saturating_mul(recent.len() as u64)
                .checked_div(earlier.len() as u64)
        } else {
            None
        };
        let usual = usual
            .or(self.usual_at_start)
            .unwrap_or_else(|| typical(&recent));
        let is_unusual = count / 3 >= usual;

        let since = recent.iter().find(|counts| counts.expired > 0)?.at.time;
        (is_many && is_unusual).then_some(Loss {
            since,
            grown_at: now,
            count,
        })
    }

    pub(super) fn fact(&self) -> Option<FindingFact> {
        let Loss { since, count, .. } = *self.loss.as_ref()?;
        Some(FindingFact::from(SessionsLost { since, count }))
    }
}

/// Returns the mean number of expirations per [`WINDOW`] over the servers' uptime. Returns `None`
/// after an election, which resets the uptime but not the counter.
fn lifetime_mean(round: &Round) -> Option<u64> {
    let means = round.statistics().map(|(_, found)| {
        let expired = found.expired_sessions?;
        if expired > 0 && found.elections > Some(1) {
            return None;
        }

        let scaled = expired.saturating_mul(WINDOW.as_secs() * 1_000);
        scaled.checked_div(found.uptime_ms?)
    });
    means.collect::<Option<Vec<u64>>>()?.into_iter().max()
}

/// Returns the median number of expirations in these rounds, times the number of rounds. Unlike the
/// real sum, this value is not raised by a burst.
fn typical(rounds: &[&RoundCounts]) -> u64 {
    let mut counts: Vec<u64> = rounds.iter().map(|counts| counts.expired).collect();
    counts.sort_unstable();

    let median = counts.get(counts.len().saturating_sub(1) / 2);
    median.map_or(0, |median| median.saturating_mul(rounds.len() as u64))
}
