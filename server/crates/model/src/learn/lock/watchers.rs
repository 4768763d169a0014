//! Keeps in the record of a lock what the servers' watches have shown about its waiters. A report
//! covers only the locks that were asked for, so the next report may lack this one.

use std::sync::Arc;

use zooscope_protocol::{SessionId, Timestamp};

use super::Tenure;
use super::sharing::Sharing;
use crate::learn::watch_analysis::WatchedLock;
use crate::learn::{Observations, Scene};
use crate::recognize::family_patterns::family_pattern;
use crate::tree::session_report::SessionReport;

/// The sessions that watch a lock of one znode, and have held it before. Other watchers may only be
/// observers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Watchers {
    /// The time at which the servers were asked for their watches.
    at: Timestamp,
    sessions: Arc<[SessionId]>,
}

impl Watchers {
    /// The sessions that wait for this holder. Empty if the report is too old to tell.
    pub(crate) fn behind(&self, holder: &Tenure, now: Timestamp) -> Vec<SessionId> {
        /// The maximum age of a report from the present hold. The servers are asked each minute
        /// while a lock has an incident.
        const MAX_AGE_MS: u64 = 180_000;
        /// The maximum age of a report from before the present hold. A busy lock changes hands
        /// between two reports, but most of its waiters stay the same.
        const MAX_EARLIER_AGE_MS: u64 = 8_000;

        let max_age_ms = match self.at >= holder.since {
            true => MAX_AGE_MS,
            false => MAX_EARLIER_AGE_MS,
        };
        if self.at.millis_until(now) > max_age_ms {
            return Vec::new();
        }

        let sessions = self.sessions.iter().copied();
        sessions.filter(|it| Some(*it) != holder.session).collect()
    }
}

impl Observations {
    /// Adds the watches of a report to the records of their locks.
    pub(crate) fn observe_watches(&mut self, report: &SessionReport, scene: &Scene<'_>) {
        for watched in WatchedLock::all(scene.tree, scene.catalog, report) {
            let path = watched.directory.path;
            let track = self.locks.track(path);
            let Some(track) = track.filter(|_| !watched.watches.reported.is_empty()) else {
                continue;
            };

            let known = track.sharing.clone();
            let sharing = Sharing::with_report(known.as_deref(), &watched, &mut self.lessons);
            let watchers = self.past_holders_among_watchers(&watched);

            self.change_lock(path, scene, |record| {
                record.track.sharing = sharing.map(Box::new);
                record.track.watchers = watchers.map(Box::new);
            });
        }
    }

    fn past_holders_among_watchers(&self, watched: &WatchedLock<'_>) -> Option<Watchers> {
        let path = watched.directory.path;
        let sessions = watched.watches.by_path.get(path);
        let sessions = sessions.filter(|_| watched.lock.may_have_unseen_waiters())?;

        // `handovers` is asked too, because it saw the first turns, which were taken before the
        // znode was known to be a lock.
        let family = family_pattern(path);
        let past_holders = sessions.iter().copied().filter(|session| {
            self.clients.last_hold(path, *session).is_some()
                || self.handovers.has_had_turn(*session, &family)
        });

        Some(Watchers {
            at: watched.watches.at,
            sessions: past_holders.collect(),
        })
    }
}
