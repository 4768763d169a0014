//! The views of sessions, with their clients, the locks that they hold and await, and their
//! ephemeral znodes.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::stream::view::{
    LockMembership, SessionDetail, SessionList, SessionQuery, SessionsQuery, SourcesQuery,
};
use zooscope_protocol::text::duration::Elapsed;
use zooscope_protocol::{
    Member, MemberState, Session, SessionId, SessionSource, Timestamp, ZnodePath,
};

use super::{Query, stuck};
use crate::learn::released_holders::ReleasedHolder;
use crate::revision::Revision;
use crate::saturating_u32;

impl Query for SessionsQuery<'_> {
    type Answer = SessionList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        sessions(revision, self.text, self.limit)
    }
}

impl Query for SessionQuery {
    type Answer = SessionDetail;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        session(revision, self.0)
    }
}

impl Query for SourcesQuery {
    type Answer = Vec<SessionSource>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.session_report.sources.clone()
    }
}

/// The holders that need attention.
struct Suspects<'a> {
    stuck: BTreeMap<SessionId, HarmLevel>,
    /// The last release of each session.
    released: BTreeMap<SessionId, &'a ReleasedHolder>,
}

impl<'a> Suspects<'a> {
    fn of(revision: &'a Revision) -> Self {
        let released = revision.released_holders.iter();
        let released = released.filter(|holder| !holder.has_reacquired && !holder.has_ended);

        Self {
            stuck: stuck::holders(revision),
            released: released.map(|holder| (holder.session, holder)).collect(),
        }
    }
}

/// Lists the sessions that have ephemeral znodes, and the released holders that may still be
/// running. The holders of stuck locks come first. The query matches the id, the client, the
/// identity or a lock path, ignoring case.
pub fn sessions(revision: &Revision, query: &str, limit: usize) -> SessionList {
    let query = query.to_lowercase();
    let suspects = Suspects::of(revision);
    let owners = revision.catalog.ephemerals.sessions();
    let sessions = owners
        .filter(|id| !revision.hides_session(*id) && !suspects.released.contains_key(id))
        .chain(suspects.released.keys().copied())
        .map(|id| summary(revision, id, &suspects));

    // Looking up a session's locks is expensive. Without a query, only the visible rows need them.
    let mut rows: Vec<Session> = if query.is_empty() {
        sessions.collect()
    } else {
        sessions
            .map(|row| with_locks(revision, row))
            .filter(|row| matches(row, &query))
            .collect()
    };
    let total = saturating_u32(rows.len());
    rows.sort_by(Session::order);
    rows.truncate(limit);

    if query.is_empty() {
        rows = rows
            .into_iter()
            .map(|row| with_locks(revision, row))
            .collect();
    }

    SessionList {
        total,
        rows,
        sources: revision.session_report.sources.clone(),
    }
}

/// One session with its locks and ephemeral znodes.
pub fn session(revision: &Revision, id: SessionId) -> SessionDetail {
    /// The maximum number of contenders that hold or wait, and of ephemeral znodes.
    const MAX_LISTED: usize = 200;

    let sources = revision.session_report.sources.clone();
    let is_known = revision.catalog.ephemerals.count(id) > 0
        || revision.session_report.clients.contains_key(&id);
    let suspects = Suspects::of(revision);
    if (!is_known || revision.hides_session(id)) && !suspects.released.contains_key(&id) {
        return SessionDetail {
            sources,
            ..SessionDetail::default()
        };
    }

    let memberships = memberships(revision, id);
    let in_state = |states: &[MemberState]| {
        let matching = memberships
            .iter()
            .filter(|membership| states.contains(&membership.member.state));
        matching.take(MAX_LISTED).cloned().collect()
    };

    let summary = summary(revision, id, &suspects);
    SessionDetail {
        session: Some(Box::new(with_locks(revision, summary))),
        holds: in_state(&[MemberState::Holding]),
        waits: in_state(&[MemberState::Waiting, MemberState::Pending]),
        ephemerals: revision
            .ephemerals(id)
            .take(MAX_LISTED)
            .map(|(_, path)| path.clone())
            .collect(),
        sources,
    }
}

/// Returns the row of a session without its held locks. The identity is also left out, unless it is
/// known from a release.
fn summary(revision: &Revision, id: SessionId, suspects: &Suspects<'_>) -> Session {
    let waits = revision.waits();
    let released = suspects.released.get(&id);

    let reported = revision.session_report.clients.get(&id);
    let mut client_info = reported.cloned().unwrap_or_default();
    if client_info.client.is_none() {
        client_info.client = released.and_then(|holder| holder.address.clone());
    }

    let location = revision.visible_names().location(id);
    let stuck_level = suspects.stuck.get(&id).copied();
    let harm_level = stuck_level.max(released.map(|_| HarmLevel::Warn));

    Session {
        session: id,
        client_info,
        identity: released.and_then(|holder| holder.name.clone()),
        location: location.cloned().map(Box::new),
        holds: Vec::new(),
        waits: waits.locks_awaited_by(id),
        released_from: released.map(|holder| holder.lock.clone()),
        ephemerals: revision.ephemeral_count(id),
        blocked_total: waits.blocked_by_session(id),
        harm_level: harm_level.unwrap_or_default(),
        since: revision
            .ephemerals(id)
            .next()
            .map_or_else(Timestamp::default, |(created, _)| created),
    }
}

fn with_locks(revision: &Revision, session: Session) -> Session {
    const MAX_LOCKS: usize = 100;

    let memberships = memberships(revision, session.session);
    let identity = revision.session_name(session.session).or(session.identity);
    let held = memberships
        .into_iter()
        .filter(|membership| membership.member.state == MemberState::Holding);

    let mut known = BTreeSet::new();
    let held = held
        .map(|membership| membership.lock)
        .filter(|lock| known.insert(lock.clone()));

    Session {
        identity,
        holds: held.take(MAX_LOCKS).collect(),
        ..session
    }
}

/// The contenders that a session owns, the oldest first.
fn memberships(revision: &Revision, id: SessionId) -> Vec<LockMembership> {
    const MAX_SCANNED: usize = 2_000;

    let mut awaited_by_leases: BTreeSet<ZnodePath> = BTreeSet::new();
    let mut memberships = Vec::new();
    for (_, path) in revision.catalog.ephemerals.owned_by(id).take(MAX_SCANNED) {
        let Some((lock_path, lock)) = revision.lock_of(path) else {
            continue;
        };

        let member = revision
            .full()
            .directory(&lock_path)
            .and_then(|directory| lock.rule.member(&directory, path));
        let Some(member) = member else { continue };

        if member.state == MemberState::Pending {
            awaited_by_leases.extend(member.waits_for.clone());
        }

        memberships.push(LockMembership {
            waiter_count: revision.waiter_count(&lock_path, lock),
            kind: revision.kind_of(&lock_path, lock).0,
            time_held: time_held(revision, &lock_path, &member),
            lock: lock_path,
            member,
        });
    }

    // The first waiter of a semaphore has two znodes, its request and its pending lease, but is
    // listed once.
    memberships.retain(
        |LockMembership {
             member: Member {
                 state, waits_for, ..
             },
             ..
         }| {
            let has_lease = waits_for
                .as_ref()
                .is_some_and(|awaited| awaited_by_leases.contains(awaited));
            *state != MemberState::Waiting || !has_lease
        },
    );

    let visible = |membership: LockMembership| {
        Some(LockMembership {
            member: revision.visible_member(membership.member)?,
            ..membership
        })
    };
    memberships.into_iter().filter_map(visible).collect()
}

/// Returns how long a member has held its lock. The time of acquisition is used only for the first
/// holder. For other holders, the time counts from their request.
fn time_held(revision: &Revision, lock: &ZnodePath, member: &Member) -> Option<Elapsed> {
    if member.state != MemberState::Holding {
        return None;
    }

    let tenure = revision.observations.tenure(lock);
    let tenure = tenure.filter(|tenure| tenure.holder == member.path);
    let is_seen = tenure.is_some_and(|tenure| tenure.seen);
    let start = HoldStart::of_first(revision.lock(lock)?.kind, is_seen, member.has_stat());
    start.time_held(tenure.map_or(member.created, |tenure| tenure.since))
}

fn matches(session: &Session, query: &str) -> bool {
    let contains = |text: &str| text.to_lowercase().contains(query);
    contains(&session.session.to_string())
        || SessionId::from_any_base(query) == Some(session.session)
        || session.client_info.client.as_deref().is_some_and(contains)
        || session.identity.as_deref().is_some_and(contains)
        || session.location.as_deref().is_some_and(|location| {
            location.name().is_some_and(contains) || contains(&location.address.to_string())
        })
        || session
            .holds
            .iter()
            .chain(&session.waits)
            .chain(&session.released_from)
            .any(|path| contains(path.as_str()))
}
