//! Sessions that own ephemeral znodes, although the servers no longer know them. Such znodes never
//! expire.

use std::collections::BTreeMap;

use zooscope_protocol::{SessionId, Timestamp};

use crate::recognize::catalog::Catalog;
use crate::tree::session_report::SessionReport;

/// How long the mirror may take to see the znodes of an ended session disappear. A session that
/// ends normally leaves the servers' lists before that.
const MAX_DELETION_DELAY_MS: u64 = 2_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct MissingSessions(BTreeMap<SessionId, Absence>);

#[derive(Debug, Clone, Copy)]
enum Absence {
    /// One report, which arrived at this time, lacked the session. The session may simply be newer
    /// than that report.
    Suspected(Timestamp),
    /// A second report, which was requested after the first one arrived, also lacked the session.
    /// It arrived at this time.
    Confirmed(Timestamp),
}

impl MissingSessions {
    /// Updates the missing sessions from a report. A report that does not list all sessions can
    /// clear a suspicion, but cannot raise or confirm one.
    pub(crate) fn with_report(
        &self,
        report: &SessionReport,
        catalog: &Catalog,
        at: Timestamp,
    ) -> Self {
        let absence = |session: SessionId| {
            let absence = match self.0.get(&session).copied() {
                known if !report.lists_all_sessions => known?,
                None => Absence::Suspected(at),
                Some(Absence::Suspected(since)) if report.at > since => Absence::Confirmed(at),
                Some(known) => known,
            };
            Some((session, absence))
        };

        let owners = catalog.ephemerals.sessions();
        let unlisted = owners.filter(|session| !report.clients.contains_key(session));
        Self(unlisted.filter_map(absence).collect())
    }

    /// Whether [`Self::gone`] will change without another report.
    pub(crate) fn depends_on_time(&self, now: Timestamp) -> bool {
        let is_confirmed = |absence: &&Absence| matches!(absence, Absence::Confirmed(_));
        self.0
            .values()
            .filter(is_confirmed)
            .any(|absence| !absence.is_certain(now))
    }

    pub(crate) fn gone(&self, now: Timestamp) -> impl Iterator<Item = SessionId> {
        let gone = self
            .0
            .iter()
            .filter(move |(_, absence)| absence.is_certain(now));
        gone.map(|(session, _)| *session)
    }

    pub(crate) fn is_gone(&self, session: SessionId, now: Timestamp) -> bool {
        self.0
            .get(&session)
            .is_some_and(|absence| absence.is_certain(now))
    }
}

impl Absence {
    fn is_certain(self, now: Timestamp) -> bool {
        matches!(self, Self::Confirmed(at) if at.millis_until(now) >= MAX_DELETION_DELAY_MS)
    }
}
