//! Determines why the znodes of a live cluster were deleted, which ZooKeeper's events do not say.
//!
//! There are two sources of evidence. The first is the tree: if the session still has other znodes,
//! it is alive, and if it lost several at once, it has probably ended.
//!
//! The second is the session report, which the console compiles by querying the servers. It shows
//! whether the session is gone. For a hold that is long or has waiters, the console already polls
//! the session during the hold (it *follows* the hold). It then knows when the session would
//! expire, and can tell an expiry from a close.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use zooscope_model::{Revision, SessionReport, ZnodeChange};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use crate::servers::{MAX_TICK_MS, POLL_INTERVAL};

#[cfg(test)]
mod tests;

/// How long after the deletion of its znodes a server may still list a session that has ended.
const LISTING_DELAY_MS: u64 = 1_000;
/// The tolerance for the console's estimate of when a session expires, in addition to the server's
/// rounding.
const EXPIRY_TOLERANCE_MS: i64 = 2_000;
/// How long the last sighting of a session is kept, and how long an ended hold waits for a session
/// report.
const MAX_AGE_MS: u64 = 120_000;
/// The longest interval between two queries for sessions while a hold needs them.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// The interval between queries grows by this much for each line of `dump`. A large ensemble is
/// queried less often, because a server is busy while it answers.
const INTERVAL_PER_DUMP_LINE: Duration = Duration::from_micros(250);
/// The maximum number of deletions that wait for a session report.
const MAX_AWAITED: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct EndTracker {
    /// The znodes that were deleted in this second and in the one before.
    recent: [Vec<DeletedZnode>; 2],
    /// The deletions that wait for a report, each with the cause that the tree suggests.
    awaited: Vec<(DeletedZnode, Option<ContenderEnd>)>,
    sightings: HashMap<SessionId, Sighting>,
}

/// The znode of a contender that is gone.
#[derive(Debug, Clone)]
pub(crate) struct EndedHold {
    pub(crate) znode: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) at: Timestamp,
}

#[derive(Debug)]
pub(super) struct KnownEnd {
    /// The id of the contender's row in the file that is being written.
    pub(super) row: Option<i64>,
    pub(super) hold: EndedHold,
    pub(super) cause: ContenderEnd,
}

#[derive(Debug)]
struct DeletedZnode {
    row: Option<i64>,
    hold: EndedHold,
    session: Option<SessionId>,
    /// The last transaction that changed the children of its parent.
    pzxid: Option<Zxid>,
    /// Whether the console was polling the state of the znode's session before the deletion.
    is_followed: bool,
}

/// The last report that showed a session to be alive.
#[derive(Debug, Clone, Copy)]
struct Sighting {
    at: Timestamp,
    /// The time at which the session would expire, or `None` if the leader did not answer.
    expires: Option<Timestamp>,
    /// Whether the client had missed a ping.
    is_silent: bool,
}

/// What the servers' reports show about the end of a hold.
#[derive(Debug, Clone, Copy)]
enum Verdict {
    /// The session has outlived the hold.
    Alive,
    /// The session is gone, and the hold ended before the session could expire.
    Closed,
    Expired,
    /// The session is gone, for an unknown reason.
    Gone,
    Unknown,
}

impl EndedHold {
    /// Returns the hold that a change ends, if the znode was deleted or replaced by another.
    fn of(change: &ZnodeChange, at: Timestamp) -> Option<Self> {
        let successor = change
            .after
            .as_ref()
            .map(|znode| znode.record.stat.creation());
        let before = change
            .before
            .as_ref()
            .filter(|znode| successor != Some(znode.record.stat.creation()))?;
        Some(Self {
            znode: change.path.clone(),
            czxid: before.record.stat.czxid,
            at,
        })
    }
}

impl EndTracker {
    /// Notes a change if it is a deletion. `before` is `None` after a gap, when the time of the
    /// deletion is unknown.
    pub(super) fn add(
        &mut self,
        row: Option<i64>,
        change: &ZnodeChange,
        before: Option<&Revision>,
        after: &Revision,
    ) {
        let Some(hold) = EndedHold::of(change, after.at) else {
            return;
        };
        let parent = change.path.parent();
        let parent = parent.and_then(|parent| after.tree.get(&parent));

        self.recent[0].push(DeletedZnode {
            row,
            hold,
            session: change
                .before
                .as_ref()
                .and_then(|znode| znode.record.stat.owner()),
            pzxid: parent.map(|parent| parent.stat().pzxid),
            is_followed: before
                .is_some_and(|before| before.is_followed_holder(&change.path, after.at)),
        });
    }

    /// Clears the row ids, which are only valid within one file. Call this when a new file begins.
    pub(super) fn forget_rows(&mut self) {
        let awaited = self.awaited.iter_mut().map(|(znode, _)| znode);
        for znode in self.recent.iter_mut().flatten().chain(awaited) {
            znode.row = None;
        }
    }

    /// Remembers each session that a report shows to be alive, with the time at which it would
    /// expire.
    pub(super) fn observe(&mut self, report: &SessionReport) {
        self.sightings
            .retain(|_, sighting| sighting.at.millis_until(report.at) < MAX_AGE_MS);

        for (session, client) in &report.clients {
            // Once the leader has reported a session, a connection alone no longer counts as a
            // sighting. A follower that is cut off keeps the connection of an expired session.
            let known = self.sightings.get(session);
            let needs_leader = known.is_some_and(|known| known.expires.is_some());
            if client.expires.is_some() || !needs_leader && client.connected == Some(true) {
                let sighting = Sighting {
                    at: report.at,
                    expires: client.expires,
                    is_silent: report.silent.contains(session),
                };
                self.sightings.insert(*session, sighting);
            }
        }
    }

    /// Returns the causes of deletions that have become known since the last call. Call it once a
    /// second: that delay lets the mirror read all znodes that were deleted together. `removed`
    /// returns the znodes that console actions have deleted.
    pub(super) fn take(
        &mut self,
        newest: &Revision,
        now: Timestamp,
        removed: impl FnOnce() -> HashSet<(ZnodePath, Zxid)>,
    ) -> Vec<KnownEnd> {
        let deleted = std::mem::take(&mut self.recent[1]);
        self.recent.swap(0, 1);
        let removed = if deleted.is_empty() {
            HashSet::new()
        } else {
            removed()
        };
        let causes = causes_in_tree(&deleted, &removed, |session| newest.owns_znodes(session));

        let mut known = Vec::new();
        for (znode, cause) in deleted.into_iter().zip(causes) {
            let needs_report = match cause {
                None => znode.is_followed,
                // A report must confirm this, because the tree looks the same if a client deletes
                // its znodes in one multi.
                Some(ContenderEnd::SessionEnded) => true,
                Some(cause) => {
                    known.push(znode.end(cause));
                    false
                }
            };

            if needs_report && self.awaited.len() < MAX_AWAITED {
                self.awaited.push((znode, cause));
            }
        }

        self.awaited.retain(|(znode, in_tree)| {
            let Some(verdict) = znode.verdict(&self.sightings, &newest.session_report) else {
                return znode.hold.at.millis_until(now) < MAX_AGE_MS;
            };

            known.extend(verdict.cause(*in_tree).map(|cause| znode.end(cause)));
            false
        });
        known
    }

    /// Returns how often the servers must be queried for sessions, or `None` if no hold needs that.
    ///
    /// Each ping moves a session's expiry. To keep the expiry of each followed holder up to date,
    /// the interval matches the holder's pings, which come every third of its session timeout.
    pub(super) fn session_interval(&self, newest: &Revision, now: Timestamp) -> Option<Duration> {
        let report = &newest.session_report;
        if !report.sources.is_empty() && report.clients.is_empty() && !report.are_sessions_paused()
        {
            // The servers do not list their sessions.
            return None;
        }

        let ping_interval = |session: SessionId| {
            // A silent client may wake up just before its session expires.
            if report.silent.contains(&session) {
                return POLL_INTERVAL;
            }

            let timeout_ms = report
                .clients
                .get(&session)
                .and_then(|client| client.timeout_ms);
            timeout_ms.map_or(POLL_INTERVAL, |ms| Duration::from_millis((ms / 3).into()))
        };
        let after_end = (!self.awaited.is_empty()).then_some(POLL_INTERVAL);
        let needed = newest
            .followed_sessions(now)
            .map(ping_interval)
            .chain(after_end)
            .min()?;

        let lines = u32::try_from(newest.dump_lines()).unwrap_or(u32::MAX);
        Some(needed.max(INTERVAL_PER_DUMP_LINE * lines).min(MAX_INTERVAL))
    }
}

impl DeletedZnode {
    fn end(&self, cause: ContenderEnd) -> KnownEnd {
        KnownEnd {
            row: self.row,
            hold: self.hold.clone(),
            cause,
        }
    }

    /// Decides from the session reports how the hold ended. Returns `None` if a later report is
    /// needed.
    fn verdict(
        &self,
        sightings: &HashMap<SessionId, Sighting>,
        report: &SessionReport,
    ) -> Option<Verdict> {
        let Some(session) = self.session else {
            return Some(Verdict::Unknown);
        };
        let ended = self.hold.at;
        let is_after_end = |at: Timestamp| ended.millis_until(at) >= LISTING_DELAY_MS;

        let sighting = sightings.get(&session);
        if let Some(later) = sighting.filter(|sighting| is_after_end(sighting.at)) {
            // A silent client has sent no request, so another client must have deleted its znode.
            return Some(if later.is_silent {
                Verdict::Unknown
            } else {
                Verdict::Alive
            });
        }

        let is_gone = report.lists_all_sessions && !report.clients.contains_key(&session);
        // The last sighting can explain the end only if the session was being polled. Otherwise,
        // the expiry in that sighting may be outdated.
        let last = sighting.filter(|_| self.is_followed);
        (is_after_end(report.at) && is_gone)
            .then(|| last.map_or(Verdict::Gone, |last| last.verdict(ended)))
    }
}

impl Sighting {
    /// Decides why a session is gone. It counts as expired only if its client was silent, and its
    /// hold ended when the expiry was due.
    fn verdict(&self, ended: Timestamp) -> Verdict {
        let Some(expires) = self.expires else {
            return Verdict::Gone;
        };

        let after_expiry_ms = ended.0.saturating_sub(expires.0);
        let is_early = after_expiry_ms < -EXPIRY_TOLERANCE_MS;
        let is_late = after_expiry_ms > MAX_TICK_MS + EXPIRY_TOLERANCE_MS;

        // A server never expires a session early, so the tolerance only has to cover differences
        // between the clocks.
        let was_due = after_expiry_ms >= -EXPIRY_TOLERANCE_MS / 2;

        if self.is_silent && was_due && !is_late {
            Verdict::Expired
        } else if !self.is_silent && is_early {
            Verdict::Closed
        } else {
            Verdict::Gone
        }
    }
}

impl Verdict {
    /// Combines this verdict with the cause that the tree suggests. `in_tree` is `SessionEnded` if
    /// the znode was deleted together with other znodes of its session.
    fn cause(self, in_tree: Option<ContenderEnd>) -> Option<ContenderEnd> {
        match (self, in_tree) {
            (Self::Alive, _) => Some(ContenderEnd::Released),
            (Self::Closed, None) => Some(ContenderEnd::ReleasedOrClosed),
            (Self::Closed, Some(_)) => Some(ContenderEnd::SessionClosed),
            (Self::Expired, _) => Some(ContenderEnd::Expired),
            (Self::Gone, _) => in_tree,
            (Self::Unknown, _) => None,
        }
    }
}

/// The cause of each deletion, as far as the other znodes of its session show it.
fn causes_in_tree(
    deleted: &[DeletedZnode],
    removed: &HashSet<(ZnodePath, Zxid)>,
    owns_others: impl Fn(SessionId) -> bool,
) -> Vec<Option<ContenderEnd>> {
    // When a session ends, ZooKeeper deletes all its znodes in one transaction, so their parents
    // get the same `pzxid`. Deletions of one session under several parents with the same `pzxid`
    // therefore suggest that the session has ended.
    let mut parents: HashMap<(SessionId, Zxid), HashSet<ZnodePath>> = HashMap::new();
    for znode in deleted {
        if let (Some(session), Some(pzxid), Some(parent)) =
            (znode.session, znode.pzxid, znode.hold.znode.parent())
        {
            parents.entry((session, pzxid)).or_default().insert(parent);
        }
    }

    let cause = |znode: &DeletedZnode| {
        if removed.contains(&(znode.hold.znode.clone(), znode.hold.czxid)) {
            return Some(ContenderEnd::ConsoleAction);
        }

        let session = znode.session?;
        if owns_others(session) {
            return Some(ContenderEnd::Released);
        }
        let together = parents.get(&(session, znode.pzxid?))?;
        (together.len() > 1).then_some(ContenderEnd::SessionEnded)
    };

    deleted.iter().map(cause).collect()
}
