//! The queries for sessions, and their answers.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::text::duration::Elapsed;
use crate::tree::session::{Session, SessionSource};
use crate::{LockKind, Member, SessionId, ZnodePath};

/// Selects the sessions that own ephemeral znodes, and those that may still be running after their
/// lock was force-released. The holders of stuck locks come first.
#[derive(Debug, Clone, Copy)]
pub struct SessionsQuery<'a> {
    /// Selects only the rows whose id, client, identity or lock contains this text, ignoring case.
    /// An empty text matches all rows.
    pub text: &'a str,
    /// The maximum number of rows.
    pub limit: usize,
}

/// One session with its locks and ephemeral znodes.
#[derive(Debug, Clone, Copy)]
pub struct SessionQuery(pub SessionId);

/// How each server answered when it was asked for its sessions.
#[derive(Debug, Clone, Copy)]
pub struct SourcesQuery;

/// The sessions that match a query.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SessionList {
    /// The number of matching sessions, regardless of the limit.
    pub total: u32,
    /// The first matching sessions, up to the limit.
    pub rows: Vec<Session>,
    /// The source of the session details of each server. Empty before the first poll.
    pub sources: Vec<SessionSource>,
}

/// One session with its locks and ephemeral znodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionDetail<S = Option<Box<Session>>> {
    /// The session. `None` if it is unknown: it owns no ephemeral znode, no lock was force-released
    /// from it, and no server reports it.
    pub session: S,
    /// The session's first 200 contenders that hold a lock.
    pub holds: Vec<LockMembership>,
    /// The session's first 200 contenders that wait for a lock.
    pub waits: Vec<LockMembership>,
    /// The first 200 ephemeral znodes that the session owns.
    pub ephemerals: Vec<ZnodePath>,
    /// The source of the session details of each server.
    pub sources: Vec<SessionSource>,
}

/// A contender with its lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockMembership {
    pub lock: ZnodePath,
    pub kind: LockKind,
    pub member: Member,
    /// The number of contenders that wait for the lock.
    pub waiter_count: u32,
    /// How long the contender has held the lock. `None` for a waiter, and if that is unknown.
    pub time_held: Option<Elapsed>,
}

/// Only the sources need redaction. The sessions were read from a revision from which hidden znodes
/// and masked data were already removed.
impl Redact for SessionList {
    fn redact(&mut self, reader: &dyn Reader) {
        self.sources.redact(reader);
    }
}

/// Only the sources need redaction. The session was read from a revision from which hidden znodes
/// and masked data were already removed.
impl<S> Redact for SessionDetail<S> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.sources.redact(reader);
    }
}
