//! Merges the answers of all servers into one entry for each session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::{ClientInfo, SessionId, Timestamp};

use super::responses::SessionDump;
use super::server::{OwnSession, ServerAnswer};
use super::server_clock::ServerClock;

/// The maximum error in the expiry that a server reports. The expiry is rounded to a tick, 3 s by
/// default (`ZooKeeperServer.DEFAULT_TICK_TIME`), and a follower takes up to half a tick more to
/// report a request to the leader.
pub(crate) const MAX_TICK_MS: i64 = 4_500;
/// How long a follower takes to report a ping to the leader, with the usual tick of 2 s.
const PING_DELAY: Duration = Duration::from_secs(1);

/// Remembers the servers' clocks, and the timeouts of sessions, because the leader reports only
/// expiries.
#[derive(Debug, Default)]
pub(super) struct SessionMerger {
    clocks: BTreeMap<String, ServerClock>,
    timeouts: BTreeMap<SessionId, u32>,
    /// For each server, the expiry of each session by that server's clock, and the time at which
    /// that expiry was first reported.
    expiries: BTreeMap<String, BTreeMap<SessionId, (i64, Instant)>>,
    silent: BTreeSet<SessionId>,
}

impl SessionMerger {
    /// Merges the answers into one entry for each session. `is_complete` says whether the answers
    /// list the connections of every server. The console's own session is used to calibrate the
    /// servers' clocks.
    pub(super) fn merge(
        &mut self,
        answers: &[ServerAnswer],
        is_complete: bool,
        own: Option<&OwnSession>,
        now: ClockReading,
    ) -> BTreeMap<SessionId, ClientInfo> {
        let mut clients: BTreeMap<SessionId, ClientInfo> = BTreeMap::new();
        // Each answer adds what it knows. A server lists its own connections, a follower's dump has
        // the timeouts, and the leader's dump has the expiries.
        let mut remaining_ms = BTreeMap::new();
        for answer in answers {
            for connection in answer.connections.iter().flatten() {
                let client = clients.entry(connection.session).or_default();
                client.client = Some(connection.client.clone());
                client.server = Some(answer.source.server.clone());
                client.connected = Some(true);
                client.timeout_ms = connection.timeout_ms.or(client.timeout_ms);

                client.last_operation = connection
                    .last_operation
                    .clone()
                    .or_else(|| client.last_operation.take());
            }

            let Some(dump) = &answer.dump else { continue };

            for (session, timeout) in &dump.timeouts {
                clients
                    .entry(*session)
                    .or_default()
                    .timeout_ms
                    .get_or_insert(*timeout);
            }

            let clock = self
                .clocks
                .entry(answer.source.server.clone())
                .or_insert_with(ServerClock::new);
            if let Some(own) = own
                && let Some(expiry) = dump.expiries.get(&own.id)
            {
                clock.calibrate(*expiry, own.timeout_ms, answer.at);
            }

            for (session, expiry) in &dump.expiries {
                let client = clients.entry(*session).or_default();
                if let Some(remaining) = clock.remaining_ms(*expiry, now.instant) {
                    client.expires = Some(Timestamp(now.time.0.saturating_add(remaining)));
                    remaining_ms.insert(*session, remaining);
                }
            }
        }

        for (session, client) in &mut clients {
            client.timeout_ms = client
                .timeout_ms
                .or_else(|| self.timeouts.get(session).copied());
        }

        self.timeouts = clients
            .iter()
            .filter_map(|(session, client)| Some((*session, client.timeout_ms?)))
            .collect();

        // A session is silent if its expiry has stopped moving, or if too little of its timeout
        // remains. Only in the second case can it also count as disconnected.
        self.silent = self.stalled_sessions(answers);
        for (session, client) in &mut clients {
            if let (Some(remaining), Some(timeout)) = (remaining_ms.get(session), client.timeout_ms)
                && is_silent(*remaining, timeout.into())
            {
                self.silent.insert(*session);
                if is_complete {
                    client.connected.get_or_insert(false);
                }
            }
        }

        clients
    }

    /// The sessions that had missed a ping at the last merge.
    pub(super) fn silent(&self) -> &BTreeSet<SessionId> {
        &self.silent
    }

    /// The sessions whose expiry has not moved since an earlier answer, although a ping was due.
    /// This needs no clock, so it also works for timeouts that are too short for [`is_silent`].
    fn stalled_sessions(&mut self, answers: &[ServerAnswer]) -> BTreeSet<SessionId> {
        let mut stalled = BTreeSet::new();

        for answer in answers {
            let Some(dump) = &answer.dump else { continue };
            let known = self
                .expiries
                .entry(answer.source.server.clone())
                .or_default();

            // Forget each expiry that has moved. For the others, `since` stays the time of their
            // first report.
            known.retain(|session, (expiry, _)| dump.expiries.get(session) == Some(&*expiry));
            for (session, expiry) in &dump.expiries {
                let (_, since) = *known.entry(*session).or_insert((*expiry, answer.at));
                let is_overdue = |timeout_ms: &u32| {
                    let ping_interval = Duration::from_millis((timeout_ms / 3).into());
                    answer.at.duration_since(since) > ping_interval + PING_DELAY
                };

                if self.timeouts.get(session).is_some_and(is_overdue) {
                    stalled.insert(*session);
                }
            }
        }

        stalled
    }

    /// Whether a server's expiries are useless, because it does not track the console's session.
    /// With `localSessionsEnabled`, a session without ephemeral znodes is known only to its own
    /// server.
    pub(super) fn lacks_clock(
        &self,
        answer: &ServerAnswer,
        own: &OwnSession,
        now: Instant,
    ) -> bool {
        let is_untracked =
            |dump: &SessionDump| !dump.expiries.is_empty() && !dump.expiries.contains_key(&own.id);
        let is_calibrated = self
            .clocks
            .get(&answer.source.server)
            .is_some_and(|clock| clock.is_calibrated(now));
        answer.dump.as_ref().is_some_and(is_untracked) && !is_calibrated
    }
}

/// Returns whether a client has missed its ping, which is due after a third of the session timeout.
///
/// Only a silent client can count as disconnected. Being absent from all lists of connections is
/// not enough, because a client may have moved to another server between two answers.
fn is_silent(remaining_ms: i64, timeout_ms: i64) -> bool {
    timeout_ms.saturating_sub(remaining_ms) > timeout_ms / 3 + MAX_TICK_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::fixtures::answer;

    const OWN: &OwnSession = &OwnSession {
        id: SessionId(1),
        timeout_ms: 10_000,
        server: None,
    };

    fn after_seconds(seconds: u64) -> ClockReading {
        let time = Timestamp(1_000_000 + seconds as i64 * 1_000);
        ClockReading {
            instant: Instant::now() + Duration::from_secs(seconds),
            time,
        }
    }

    fn silent(server: &str) -> ServerAnswer {
        ServerAnswer {
            connections: None,
            dump: None,
            ..answer(server, &[], &[])
        }
    }

    #[test]
    fn session_is_merged_from_all_servers() {
        let now = after_seconds(0);
        // The leader's clock shows about 500,000: the console's session has just sent a request,
        // and expires in 10 s.
        let leader = answer(
            "a:1",
            &[(1, "c:1")],
            &[(1, 510_000), (2, 507_000), (3, 503_000)],
        );

        let follower = answer("b:1", &[(2, "c:2")], &[]);
        let clients = SessionMerger::default().merge(&[leader, follower], true, Some(OWN), now);
        let client = &clients[&SessionId(2)];
        assert_eq!(
            (client.client.as_deref(), client.server.as_deref()),
            (Some("c:2"), Some("b:1"))
        );
        assert_eq!(
            (client.timeout_ms, client.connected),
            (Some(8_000), Some(true))
        );
        assert_eq!(client.last_operation.as_deref(), Some("PING"));

        let expires = client.expires.unwrap().0;
        assert!((1_006_900..=1_007_100).contains(&expires), "{expires}");
        let gone = &clients[&SessionId(3)];
        assert_eq!(
            (gone.client.as_deref(), gone.connected),
            (None, None),
            "its timeout is unknown"
        );
        assert!(gone.expires.unwrap().0 < expires);
    }

    /// Returns whether session 3 counts as connected. That session has a timeout of 30 s, expires
    /// in `left_ms`, and is not connected to the leader.
    fn is_connected(is_complete: bool, left_ms: i64) -> Option<bool> {
        let mut merger = SessionMerger::default();
        let now = after_seconds(0);
        let mut follower = answer("b:1", &[], &[]);
        follower.dump = Some(SessionDump {
            timeouts: [(SessionId(3), 30_000)].into(),
            ..SessionDump::default()
        });

        let leader = answer(
            "a:1",
            &[(1, "c:1")],
            &[(1, 510_000), (3, 500_000 + left_ms)],
        );
        merger.merge(&[leader, follower], is_complete, Some(OWN), now)[&SessionId(3)].connected
    }

    #[test]
    fn silent_session_counts_as_disconnected() {
        // The client may have moved to another server between the answers. In that case, it still
        // pings every ten seconds.
        assert_eq!(
            [30_000, 20_000, 15_600].map(|left| is_connected(true, left)),
            [None; 3]
        );
        assert_eq!(
            [15_400, 1_000, -500].map(|left| is_connected(true, left)),
            [Some(false); 3]
        );
        assert_eq!(is_connected(false, 1_000), None, "a server does not answer");
    }

    #[test]
    fn session_whose_expiry_stands_still_is_silent() {
        let mut merger = SessionMerger::default();
        // The expiries of sessions 1 and 2 move with the server's clock, but that of session 3
        // stands still. Their timeout is 8 s, so a ping is overdue after 3.7 s.
        let mut silent_after = |seconds: u64| {
            let now = after_seconds(seconds);
            let server_ms = 500_000 + seconds as i64 * 1_000;
            let expiries = [
                (1, server_ms + 10_000),
                (2, server_ms + 6_000),
                (3, 509_000),
            ];
            let leader = ServerAnswer {
                at: now.instant,
                ..answer("a:1", &[(1, "c:1"), (2, "c:2"), (3, "c:3")], &expiries)
            };

            merger.merge(&[leader], true, Some(OWN), now);
            Vec::from_iter(merger.silent().iter().copied())
        };

        assert_eq!(silent_after(0), []);
        assert_eq!(silent_after(2), [], "no ping was due");
        assert_eq!(silent_after(5), [SessionId(3)]);
    }

    #[test]
    fn session_without_expiry_is_not_disconnected() {
        let mut merger = SessionMerger::default();
        let mut follower = answer("b:1", &[(1, "c:1")], &[]);
        follower.dump = Some(SessionDump {
            timeouts: [(SessionId(3), 30_000)].into(),
            ..SessionDump::default()
        });

        for poll in 0..30 {
            let now = after_seconds(5 * poll);
            let clients = merger.merge(std::slice::from_ref(&follower), true, Some(OWN), now);
            assert_eq!(clients[&SessionId(3)].connected, None);
        }
    }

    #[test]
    fn session_timeout_is_remembered_after_disconnect() {
        let mut merger = SessionMerger::default();
        let now = after_seconds(0);
        let connected = answer(
            "a:1",
            &[(1, "c:1"), (3, "c:3")],
            &[(1, 510_000), (3, 508_000)],
        );
        merger.merge(&[connected], true, Some(OWN), now);

        let later = after_seconds(8);
        let lost = ServerAnswer {
            at: later.instant,
            ..answer("a:1", &[(1, "c:1")], &[(1, 518_000), (3, 508_000)])
        };
        let client = &merger.merge(&[lost], true, Some(OWN), later)[&SessionId(3)];

        assert_eq!(
            (client.timeout_ms, client.connected),
            (Some(8_000), Some(false))
        );
    }

    #[test]
    fn unanswered_query_leaves_connection_state_unknown() {
        let now = after_seconds(0);
        let leader = answer("a:1", &[(1, "c:1")], &[(1, 510_000), (3, 503_000)]);
        let clients =
            SessionMerger::default().merge(&[leader, silent("b:1")], false, Some(OWN), now);
        assert_eq!(clients[&SessionId(3)].connected, None);
        assert_eq!(clients[&SessionId(1)].connected, Some(true));
    }

    #[test]
    fn leader_without_the_console_session_lacks_a_clock() {
        let mut merger = SessionMerger::default();
        let now = after_seconds(0);
        let answers = [
            answer("a:1", &[], &[(3, 503_000)]),
            answer("b:1", &[], &[(1, 10_000)]),
            answer("d:1", &[], &[]),
        ];
        merger.merge(&answers, true, Some(OWN), now);

        assert_eq!(
            answers.map(|answer| merger.lacks_clock(&answer, OWN, now.instant)),
            [true, false, false]
        );
    }

    #[test]
    fn expiry_needs_the_console_session() {
        let now = after_seconds(0);
        let clients =
            SessionMerger::default().merge(&[answer("a:1", &[], &[(3, 503_000)])], true, None, now);
        assert_eq!(clients[&SessionId(3)].expires, None);
    }
}
