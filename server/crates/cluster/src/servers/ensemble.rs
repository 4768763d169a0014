//! Queries all servers of an ensemble, and counts each of them once. Connections and watches exist
//! only on the client's own server, so the result also says which sessions it covers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::stream::{FuturesUnordered, Stream};
use zooscope_protocol::cluster::ensemble::{QuorumRule, StatusQuery};
use zooscope_protocol::tree::session::QueryError;
use zooscope_protocol::{SessionId, Zxid};

use super::QueryCounts;
use super::budget::QueryBudget;
use super::identity::check_single_server;
use super::members::{Member, Origin, Targets, keep_hosts, parse_members};
use super::responses::{ClientConnection, OwnerFilter, SessionDump, WatchFilter, Watchers};
use super::server::{OwnSession, PolledServer, ServerAnswer, ServerWatches};
use crate::options::Options;
use crate::zookeeper::Server;

/// The pause before a server is asked again whether it is standalone. If a firewall drops that
/// query, it delays all other queries.
const MODE_RETRY_PAUSE: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct PolledEnsemble {
    options: Arc<Options>,
    budget: Arc<QueryBudget>,
    counts: Arc<QueryCounts>,
    membership: Membership,
    /// The quorum rule, or `None` if the members are unknown.
    pub(super) rule: Option<QuorumRule>,
    mode: Option<Mode>,
    pub(super) servers: Vec<PolledServer>,
    unaddressed: Vec<Member>,
}

/// Whether the server of one session has said that it is standalone, and when it was asked.
#[derive(Debug, Clone, Copy)]
struct Mode {
    session: SessionId,
    asked_at: Instant,
    is_standalone: Option<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Membership {
    NotRead,
    /// `/zookeeper/config` is missing (before 3.5), unreadable or invalid.
    Unknown,
    /// The members are known. The list is empty for a standalone server.
    Known(Vec<Member>),
}

#[derive(Debug, Default)]
pub(super) struct EnsembleWatches {
    pub(super) watchers: Watchers,
    /// See [`zooscope_model::LockWatches::reported`].
    pub(super) reported: BTreeMap<SessionId, Zxid>,
    /// For each server whose watches are unknown, the reason, keyed by the server's name.
    pub(super) errors: BTreeMap<String, QueryError>,
}

impl PolledEnsemble {
    pub(super) fn new(
        options: &Arc<Options>,
        budget: &Arc<QueryBudget>,
        counts: &Arc<QueryCounts>,
    ) -> Self {
        let mut ensemble = Self {
            options: options.clone(),
            budget: budget.clone(),
            counts: counts.clone(),
            membership: Membership::NotRead,
            rule: None,
            mode: None,
            servers: Vec::new(),
            unaddressed: Vec::new(),
        };
        ensemble.set_targets(Targets::configured(&options.access.connect));
        ensemble
    }

    pub(super) fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Updates the members, and the servers to query. `config` is the data of `/zookeeper/config`,
    /// or `None` if the console cannot read it.
    pub(super) async fn update_members(&mut self, config: Option<&[u8]>, own: &OwnSession) {
        let membership = match config.and_then(parse_members) {
            Some(mut members) if !members.is_empty() => {
                keep_hosts(&mut members, self.membership.members());
                Membership::Known(members)
            }
            // `listed` is `Some` for an empty list of members, and `None` if the list is unreadable
            // or invalid. An empty list means a standalone server, unless the server says
            // otherwise.
            listed => match (self.is_standalone(own).await, listed) {
                (Some(true), _) | (None, Some(_)) => Membership::Known(Vec::new()),
                // The known members are kept, because a leader that once ran standalone serves an
                // empty list (observed with 3.8.6 and 3.9.6).
                (Some(false), Some(_)) if self.membership.has_members() => return,
                _ => Membership::Unknown,
            },
        };

        self.rule = match &membership {
            Membership::Known(members) if members.is_empty() => Some(QuorumRule::default()),
            Membership::Known(_) => {
                config.and_then(|text| QuorumRule::parse(str::from_utf8(text).ok()?))
            }
            Membership::NotRead | Membership::Unknown => None,
        };
        if membership == self.membership {
            return;
        }

        let members = membership.members();
        let mut targets = Targets::find(&self.options.access.connect, members).await;
        if !self.options.learn_addresses {
            targets.drop_learned(members);
        }

        self.set_targets(targets);
        self.membership = membership;
    }

    /// Asks the server of the console's session whether it is standalone. Returns `None` if it does
    /// not answer.
    async fn is_standalone(&mut self, own: &OwnSession) -> Option<bool> {
        if let Some(mode) = self.mode.filter(|mode| mode.session == own.id)
            && (mode.is_standalone.is_some() || mode.asked_at.elapsed() < MODE_RETRY_PAUSE)
        {
            return mode.is_standalone;
        }

        let status = self.server(own.server.as_ref())?.status().await;
        let is_standalone = status.as_ref().ok().map(|status| status.is_standalone);

        // If no kind of query is available, nothing was sent, so the result is not cached. The
        // AdminServer may be available in the next round.
        self.mode = (status != Err(QueryError::TurnedOff)).then(|| Mode {
            session: own.id,
            asked_at: Instant::now(),
            is_standalone,
        });
        is_standalone
    }

    fn set_targets(&mut self, targets: Targets) {
        let mut known = std::mem::take(&mut self.servers);
        for target in &targets.addressed {
            let index = known.iter().position(|server| server.target == *target);
            let new = || PolledServer::new(target, &self.options, &self.budget, &self.counts);
            self.servers
                .push(index.map_or_else(new, |index| known.swap_remove(index)));
        }
        self.unaddressed = targets.unaddressed;
    }

    fn server(&self, address: Option<&Server>) -> Option<&PolledServer> {
        self.servers
            .iter()
            .find(|server| Some(&server.target.server) == address)
    }

    /// Returns placeholder answers for the time before any server has answered: one for each
    /// address, and one for each member without an address.
    pub(super) fn pending_answers(&self) -> Vec<ServerAnswer> {
        let addressed = self
            .servers
            .iter()
            .map(|server| ServerAnswer::pending(&server.target));
        addressed
            .chain(self.unaddressed.iter().map(ServerAnswer::unaddressed))
            .collect()
    }

    /// Sends `dump` again to the server from which `answer` came.
    pub(super) async fn dump(
        &self,
        answer: &ServerAnswer,
        filter: &OwnerFilter,
    ) -> Option<SessionDump> {
        self.server(answer.address.as_ref())?
            .dump(filter)
            .await
            .ok()
    }

    /// How long to wait before the next [`Self::dump`].
    pub(super) fn dump_debt(&self, answer: &ServerAnswer) -> Duration {
        let debt = |server: &PolledServer| {
            server
                .budget
                .lock()
                .debt(StatusQuery::Sessions, Instant::now())
        };
        self.server(answer.address.as_ref())
            .map(debt)
            .unwrap_or_default()
    }

    /// Queries the watches of the servers that listed their connections in these answers. Asking
    /// the other servers would only delay the result.
    pub(super) async fn watches(
        &self,
        answers: &[ServerAnswer],
        filter: &WatchFilter,
        own: Option<&OwnSession>,
    ) -> EnsembleWatches {
        let queries = answers.iter().map(|answer| async move {
            answer.check_can_list_watches()?;
            let server = self
                .server(answer.address.as_ref())
                .ok_or(QueryError::Unreachable)?;

            check_single_server(server).await?;
            server.watches(filter, own).await
        });

        let results = join_all(queries).await;
        EnsembleWatches::merge(answers.iter().zip(results).collect())
    }
}

/// Queries all servers for their sessions concurrently, and yields each answer with the index of
/// its server.
pub(super) fn sessions<'a>(
    servers: &'a mut [PolledServer],
    has_members: bool,
    filter: &'a OwnerFilter,
    own: Option<&'a OwnSession>,
) -> impl Stream<Item = (usize, ServerAnswer)> + Unpin + 'a {
    let queries = servers
        .iter_mut()
        .enumerate()
        .map(move |(index, server)| async move {
            let mut answer = server.sessions(filter, own).await;
            if has_members && answer.origin == Origin::Unmatched {
                answer.member_id = server.identify(&answer, own).await;
            }
            (index, answer)
        });
    queries.collect::<FuturesUnordered<_>>()
}

impl EnsembleWatches {
    fn merge(results: Vec<(&ServerAnswer, Result<ServerWatches, QueryError>)>) -> Self {
        let mut merged = Self::default();
        // Collect the sessions that have just arrived at a server, or are connected to a server
        // whose watches are unknown. Their watches do not count as reported, even if another server
        // lists the session: after a client moves, its old server keeps listing the connection for
        // a while, but the watches are on the new server.
        let mut moved = BTreeSet::new();

        for (answer, result) in results {
            match result {
                Ok(watches) => {
                    for (path, sessions) in watches.watchers {
                        merged.watchers.entry(path).or_default().extend(sessions);
                    }
                    for session in watches.stayed {
                        let zxid = merged.reported.entry(session).or_insert(watches.zxid);
                        *zxid = watches.zxid.min(*zxid);
                    }
                    moved.extend(watches.arrived);
                }
                Err(error) => {
                    // An address that turned out to be a load balancer is skipped. The connections
                    // that it showed belong to a server that may also have answered at its own
                    // address.
                    if error != QueryError::LoadBalanced {
                        let connections = answer.connections.iter().flatten();
                        moved.extend(connections.map(|connection| connection.session));
                    }
                    merged.errors.insert(answer.source.server.clone(), error);
                }
            }
        }

        merged
            .reported
            .retain(|session, _| !moved.contains(session));
        merged
    }
}

impl Membership {
    fn members(&self) -> &[Member] {
        match self {
            Self::Known(members) => members,
            Self::NotRead | Self::Unknown => &[],
        }
    }

    pub(super) fn has_members(&self) -> bool {
        !self.members().is_empty()
    }

    /// Returns whether these answers, which must be from distinct servers, list the connections of
    /// every server.
    pub(super) fn is_covered_by(&self, answers: &[ServerAnswer]) -> bool {
        let Self::Known(members) = self else {
            return false;
        };
        answers.len() >= members.len()
            && answers
                .iter()
                .all(|answer| answer.connections.is_some() && !answer.is_balanced)
    }
}

/// Keeps one answer for each server. An answer that lists connections is preferred, and among
/// those, the one from the member's own address.
pub(super) fn distinct(answers: &[ServerAnswer]) -> Vec<ServerAnswer> {
    let mut by_preference: Vec<(usize, &ServerAnswer)> = answers.iter().enumerate().collect();
    by_preference.sort_by_key(|(_, answer)| {
        (
            answer.connections.is_none(),
            answer.origin == Origin::Unmatched,
        )
    });

    let mut members = answers
        .iter()
        .filter(|answer| answer.origin != Origin::Unmatched)
        .peekable();
    let all_members_answered =
        members.peek().is_some() && members.all(|answer| answer.connections.is_some());

    let mut kept: BTreeMap<usize, ServerAnswer> = BTreeMap::new();
    for (index, answer) in by_preference {
        // If a kept answer comes from the same server, this one is dropped. But if the two
        // addresses belong to different members, this address leads to the wrong server, and its
        // member is kept as misdirected.
        match kept.values().find(|other| is_same_server(other, answer)) {
            None if answer.is_balanced && all_members_answered => {}
            None => drop(kept.insert(index, answer.clone())),
            Some(other)
                if other.origin != Origin::Unmatched && answer.origin != Origin::Unmatched =>
            {
                let misdirected = answer.misdirected(&other.source.server);
                kept.insert(index, misdirected);
            }
            Some(_) => {}
        }
    }

    kept.into_values().collect()
}

/// Whether two answers have the same member id or a connection in common.
fn is_same_server(one: &ServerAnswer, other: &ServerAnswer) -> bool {
    if one.member_id.is_some() && one.member_id == other.member_id {
        return true;
    }

    let connections: BTreeSet<_> = one
        .connections
        .iter()
        .flatten()
        .map(ClientConnection::key)
        .collect();

    other
        .connections
        .iter()
        .flatten()
        .any(|connection| connections.contains(&connection.key()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::fixtures::answer;

    fn from(origin: Origin, answer: ServerAnswer) -> ServerAnswer {
        ServerAnswer {
            origin,
            member_id: origin.member_id(),
            ..answer
        }
    }

    fn unanswered(origin: Origin, server: &str) -> ServerAnswer {
        ServerAnswer {
            connections: None,
            ..from(origin, answer(server, &[], &[]))
        }
    }

    /// Returns a line for each distinct answer, with its address and whether it lists connections.
    fn describe(answers: &[ServerAnswer]) -> Vec<String> {
        let describe = |answer: ServerAnswer| {
            format!("{} {}", answer.source.server, answer.connections.is_some())
        };
        distinct(answers).into_iter().map(describe).collect()
    }

    #[test]
    fn server_with_two_addresses_counts_once() {
        let tunnel = answer("tunnel:1", &[(1, "c:1")], &[]);
        let member = from(
            Origin::Learned(1),
            answer("a:1", &[(1, "c:1"), (2, "c:2")], &[]),
        );
        assert_eq!(describe(&[tunnel.clone(), member]), ["a:1 true"]);

        let identified = ServerAnswer {
            member_id: Some(1),
            ..tunnel
        };
        let others = [
            unanswered(Origin::Learned(1), "a:1"),
            unanswered(Origin::Learned(2), "b:1"),
        ];

        assert_eq!(
            describe(&[&[identified], &others[..]].concat()),
            ["tunnel:1 true", "b:1 false"]
        );
    }

    #[test]
    fn one_server_does_not_answer_for_two_members() {
        let first = from(Origin::Configured(1), answer("a:1", &[(1, "c:1")], &[]));
        let second = from(Origin::GuessedPort(2), answer("b:1", &[(1, "c:1")], &[]));
        assert_eq!(describe(&[first, second]), ["a:1 true", "b:1 false"]);
    }

    #[test]
    fn load_balancer_is_listed_only_if_it_is_needed() {
        let balancer = ServerAnswer {
            is_balanced: true,
            ..answer("lb:1", &[], &[])
        };
        let member = from(Origin::Learned(1), answer("a:1", &[], &[]));
        assert_eq!(describe(&[balancer.clone(), member]), ["a:1 true"]);

        assert_eq!(
            describe(&[balancer, unanswered(Origin::Learned(1), "a:1")]),
            ["lb:1 true", "a:1 false"]
        );
    }

    #[test]
    fn unknown_members_are_never_covered() {
        let answers = [answer("a:1", &[], &[])];
        let two = parse_members(b"server.1=a:1:2\nserver.2=b:1:2").unwrap();
        assert!(Membership::Known(Vec::new()).is_covered_by(&answers));

        for membership in [
            Membership::NotRead,
            Membership::Unknown,
            Membership::Known(two),
        ] {
            assert!(!membership.is_covered_by(&answers), "{membership:?}");
        }
    }

    #[test]
    fn session_that_moved_is_not_reported() {
        let connections = |pairs: &[(i64, &str)]| answer("a:1", pairs, &[]).connections.unwrap();
        let watches = |before: &[(i64, &str)], after: &[(i64, &str)]| {
            Ok(ServerWatches::new(
                Zxid(7),
                &connections(before),
                Watchers::new(),
                &connections(after),
            ))
        };

        // Session 2 leaves, 3 reconnects, 4 arrives. The first server has not noticed that 5 and 6
        // have left.
        let first = watches(
            &[(1, "c:1"), (2, "c:2"), (3, "c:3"), (5, "c:5"), (6, "c:6")],
            &[(1, "c:1"), (3, "c:33"), (4, "c:4"), (5, "c:5"), (6, "c:6")],
        );
        let empty = answer("a:1", &[], &[]);
        let third = answer("d:1", &[(6, "c:66")], &[]);
        let results = vec![
            (&empty, first),
            (&empty, watches(&[], &[(5, "c:55")])),
            (&third, Err(QueryError::Timeout)),
        ];

        assert_eq!(
            EnsembleWatches::merge(results).reported,
            [(SessionId(1), Zxid(7))].into()
        );
    }
}
