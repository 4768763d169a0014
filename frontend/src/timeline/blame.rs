//! Which holders of a lock are to blame for its waits, and how severely.

use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::lock::KindEvidence;
use zooscope_protocol::{Finding, FindingCode, Lock, LockKind, Severity, Timestamp, ZnodePath};

/// The colours of a lock's page. They follow the present holder: a new one does not inherit the waits that its predecessor caused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blame {
    /// The znodes of the holders that a problem names.
    pub holders: Vec<ZnodePath>,
    /// At least a warning. `None` if no holder is to blame.
    pub severity: Option<Severity>,
    /// Whether the waiters are known to be blocked. Those of a possible election may be standbys.
    pub are_waiters_blocked: bool,
}

impl Blame {
    /// `lock` must have its first holders.
    pub fn of(lock: &Lock, now: Timestamp) -> Self {
        let is_holder = |path: &&ZnodePath| lock.holders.iter().any(|holder| holder.path == **path);
        let accusations = lock.findings.iter().filter(|finding| {
            let is_accusation = finding.severity >= Severity::Warn || is_long_hold(finding);
            is_accusation && finding.members.iter().any(|path| is_holder(&path))
        });

        let waits = lock.findings.iter().filter(|finding| is_long_wait(finding));
        let wait_severity = waits.map(|finding| finding.severity).max();
        let caused_severity = match has_caused_waits(lock, now) {
            true => wait_severity,
            false => wait_severity.min(Some(Severity::Warn)),
        };

        let own_severity = accusations.clone().map(|finding| finding.severity).max();
        let severity = match lock.deadlocked {
            true => Some(Severity::Critical),
            false => own_severity.and(own_severity.max(caused_severity)),
        };
        let severity = severity.filter(|severity| *severity >= Severity::Warn);

        let named = accusations.flat_map(|finding| &finding.members);
        let holders = match severity {
            None => Vec::new(),
            Some(_) if lock.deadlocked && lock.held_by == 1 => lock
                .holders
                .iter()
                .map(|holder| holder.path.clone())
                .collect(),
            Some(_) => named.filter(is_holder).cloned().collect(),
        };

        let may_be_standbys = lock.kind == LockKind::Election
            || (lock.kind_evidence == KindEvidence::Missing && !lock.deadlocked);
        let has_problem = severity.is_some() || wait_severity >= Some(Severity::Warn);
        Self {
            holders,
            severity,
            are_waiters_blocked: lock.waiter_count > 0 && has_problem && !may_be_standbys,
        }
    }

    /// `None` unless this holder is to blame.
    pub fn severity_of(&self, holder: &ZnodePath) -> Option<Severity> {
        self.severity.filter(|_| self.holders.contains(holder))
    }

    /// The severity with which the page shows a finding. `None` for a long wait that the blocker explains.
    pub fn shown_severity(&self, finding: &Finding) -> Option<Severity> {
        match self.severity {
            Some(severity) if is_long_wait(finding) && severity >= finding.severity => None,
            Some(severity) if is_long_hold(finding) => Some(severity),
            _ => Some(finding.severity),
        }
    }
}

/// Whether the finding is about the duration of the present hold.
pub fn is_long_hold(finding: &Finding) -> bool {
    finding.profile().role == FindingRole::Hold
}

/// Whether the finding is about the duration of the longest wait.
pub fn is_long_wait(finding: &Finding) -> bool {
    finding.code() == FindingCode::WaitingLong
}

/// Whether most of the longest wait has passed during the present hold.
fn has_caused_waits(lock: &Lock, now: Timestamp) -> bool {
    let times = lock.held_since.zip(lock.waiting_since);
    times.is_some_and(|(held, waiting)| 2 * held.millis_until(now) >= waiting.millis_until(now))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::{FindingScope, Member};

    use super::*;

    const NOW: Timestamp = Timestamp(600_000);

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn finding(code: FindingCode, severity: Severity, member: &str) -> Finding {
        Finding {
            statement: Statement::without_fact(code, String::new()),
            severity,
            about: FindingScope::Lock(path("/l")),
            members: vec![path(member)],
            note: None,
        }
    }

    /// Its first waiter has waited for ten minutes, which is critical.
    fn lock(held_since: i64, hold: Option<Severity>) -> Lock {
        let hold = hold.map(|severity| finding(FindingCode::HeldLong, severity, "/l/a"));
        let wait = finding(FindingCode::WaitingLong, Severity::Critical, "/l/b");

        Lock {
            holders: vec![Member {
                path: path("/l/a"),
                ..Member::default()
            }],
            held_by: 1,
            waiter_count: 3,
            held_since: Some(Timestamp(held_since)),
            waiting_since: Some(Timestamp(0)),
            findings: hold.into_iter().chain([wait]).collect(),
            ..Lock::default()
        }
    }

    #[test]
    fn blocker_is_as_severe_as_the_waits_it_caused() {
        let lock = lock(1_000, Some(Severity::Info));
        let blame = Blame::of(&lock, NOW);

        assert_eq!(blame.severity_of(&path("/l/a")), Some(Severity::Critical));
        assert!(blame.are_waiters_blocked);
        assert_eq!(blame.shown_severity(&lock.findings[1]), None);
    }

    #[test]
    fn new_holder_does_not_inherit_the_severity() {
        let fresh = lock(599_000, None);
        let blame = Blame::of(&fresh, NOW);
        assert_eq!(blame.severity, None);
        assert_eq!(
            blame.shown_severity(&fresh.findings[0]),
            Some(Severity::Critical)
        );

        let slow = lock(560_000, Some(Severity::Info));
        let blame = Blame::of(&slow, NOW);
        assert_eq!(blame.severity, Some(Severity::Warn));
        assert_eq!(
            blame.shown_severity(&slow.findings[1]),
            Some(Severity::Critical)
        );
    }

    #[test]
    fn healthy_lock_and_possible_election_block_nobody() {
        let healthy = Lock {
            findings: Vec::new(),
            ..lock(0, None)
        };
        assert_eq!(Blame::of(&healthy, NOW), Blame::default());

        let possible_election = Lock {
            kind_evidence: KindEvidence::Missing,
            ..lock(0, Some(Severity::Warn))
        };
        assert!(!Blame::of(&possible_election, NOW).are_waiters_blocked);
    }
}
