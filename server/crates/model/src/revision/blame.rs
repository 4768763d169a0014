//! Decides which holders are to blame for the findings of a lock. Problems, lists and the lock's
//! page all take their blockers from here.

use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::tree::lock::Blame;
use zooscope_protocol::{Finding, FindingScope, Severity, ZnodePath};

use super::Revision;
use crate::judge::holds::JudgedLock;
use crate::learn::Tenure;

impl Revision {
    /// Returns the visible holders that cause the problem of a lock, the worst first. Each has the
    /// highest severity of the findings that accuse it.
    pub(crate) fn blockers(&self, lock: &ZnodePath) -> Vec<(&Tenure, Severity)> {
        // A deadlock is a finding about sessions, so it is not among the lock's own findings.
        let findings = self.findings().about(lock);
        let deadlock = self
            .causes()
            .deadlock_of(lock)
            .map(|index| &self.findings().all[index]);
        let findings: Vec<&Finding> = findings.chain(deadlock).collect();

        let tenures = self
            .observations
            .locks
            .track(lock)
            .into_iter()
            .flat_map(|track| &track.tenures);
        let blockers = tenures.filter_map(|tenure| {
            let accusations = findings
                .iter()
                .filter(|finding| self.accuses(finding, tenure));
            Some((tenure, accusations.map(|finding| finding.severity).max()?))
        });

        let mut blockers: Vec<_> = blockers
            .filter(|(tenure, _)| self.shows(&tenure.holder))
            .collect();
        blockers.sort_by_key(|(_, severity)| std::cmp::Reverse(*severity));
        blockers
    }

    /// Whether a finding blames this holder.
    fn accuses(&self, finding: &Finding, tenure: &Tenure) -> bool {
        if let FindingScope::Sessions(cycle) = &finding.about {
            return tenure
                .session
                .is_some_and(|session| cycle.contains(&session));
        }

        // Some findings of a busy lock name whichever client holds it at the moment. They blame
        // that client only if it has held the lock for a while.
        let has_stayed = self.seconds_since(tenure.since) >= self.thresholds.waiting.info;
        finding.members.contains(&tenure.holder)
            && (has_stayed || finding.profile().role == FindingRole::Hold)
    }

    /// Returns the holders that are to blame for a warning or worse, and whether the waiters are
    /// certainly blocked by them.
    pub(crate) fn blame(&self, lock: &ZnodePath) -> Blame {
        let mut blockers = self.blockers(lock);
        blockers.retain(|(_, severity)| *severity >= Severity::Warn);
        let severity = blockers.first().map(|(_, severity)| *severity);

        // `judged` is set if some holder is to blame, and the holders of this lock are expected to
        // release it. A doubt is a reason why the apparent holder may not block anybody. Without
        // `judged`, the only doubt to report is that the lock may admit several holders at once.
        let judged = severity.and_then(|_| JudgedLock::at(self.full(), lock));
        let doubt = match judged {
            Some(judged) => judged.doubt(),
            None => (self.observations.may_be_shared(lock)).then_some(HoldDoubt::Sharing),
        };

        // The waiters of a possible election may be standbys, unless they are part of a deadlock.
        let are_waiters_blocked = judged.is_some()
            && doubt.is_none()
            && (!self.may_be_election(lock) || self.causes().is_deadlocked(lock))
            && (self.waits().waiter_count(lock) > 0 || !self.visible_watchers(lock).is_empty());

        Blame {
            holders: blockers
                .iter()
                .map(|(tenure, _)| tenure.holder.clone())
                .collect(),
            severity,
            are_waiters_blocked,
            doubt,
        }
    }
}
