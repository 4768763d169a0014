//! Decides whether a fault persists although the model has stopped reporting it.
//!
//! A finding can vanish without a recovery: the console has restarted and lost what it had
//! observed, an observation has grown too old, or the application has stopped altogether. The
//! incident of such a finding must stay open.

use zooscope_protocol::{Finding, FindingFact, Timestamp, ZnodePath};

use super::findings::symptom_code;
use super::holds::JudgedLock;
use crate::recognize::recipes::lacks_leader;
use crate::state::ClusterState;

/// A younger overload says little, because a single timeout begins one.
const MIN_OVERLOAD_MS: u64 = 60_000;

impl ClusterState {
    /// Returns whether this state still shows the fault of an earlier finding. The finding may be
    /// from an earlier run of the console.
    pub fn fault_persists(&self, finding: &Finding) -> bool {
        let Some((fact, path)) = finding.statement.fact().zip(finding.about.path()) else {
            return false;
        };
        let member = |index: usize| self.tree.get(finding.members.get(index)?);
        let flow = self.observations.flow(path);

        match fact {
            // Nothing in ZooKeeper shows that the damage of a rollback has been repaired.
            FindingFact::ZxidWentBack(_) => true,
            FindingFact::LeaderExpired(fact) => {
                !self.may_have_candidate(path) && !self.has_successor_left(path, fact.since)
            }
            FindingFact::LeaderFlapping(_) => {
                let record = self.observations.locks.records().get(path);
                let terms = record.and_then(|record| record.short_terms);
                terms.is_some_and(|terms| terms.count < self.thresholds.leader_changes)
            }
            // An overload ends at half the share of timeouts that it needs to be confirmed.
            FindingFact::Overloaded(_) => {
                let track = self.observations.locks.track(path);
                let overload = track.and_then(|track| track.overload.as_ref());
                overload.is_some_and(|overload| {
                    !overload.is_confirmed
                        && overload.since.millis_until(self.at) >= MIN_OVERLOAD_MS
                })
            }
            FindingFact::HeldLong(_) | FindingFact::HeldLongOrElection(_) => {
                self.undated_hold_blocks(path, finding.members.first())
            }
            FindingFact::HolderWithoutSession(fact) => {
                member(0).is_some_and(|znode| znode.stat().owner() == Some(fact.session))
                    && !self.session_report.clients.contains_key(&fact.session)
            }
            FindingFact::TakenLong(fact) => {
                member(1).is_some_and(|claim| claim.stat().ctime == fact.claim.since)
            }
            FindingFact::NoConsumer(fact) => {
                member(0).is_some() && self.is_unconsumed(path, fact.since)
            }
            FindingFact::StuckHead(_) | FindingFact::PoisonLoop(_) => member(0).is_some(),
            FindingFact::QueueGrows(_) => flow.is_some_and(|flow| flow.growth.is_unconfirmed()),
            FindingFact::NoLeader(_) => {
                lacks_leader(&self.tree, &self.catalog.applications, path, self.at)
                    || self.symptom_persists(path, finding)
            }
            FindingFact::Backlog(_)
            | FindingFact::BlockedQueue(_)
            | FindingFact::DeadMemberHasWork(_)
            | FindingFact::FailedMember(_)
            | FindingFact::FailedTakeover(_)
            | FindingFact::InactiveMember(_)
            | FindingFact::JobBlocked(_)
            | FindingFact::NoProvider(_)
            | FindingFact::PartWithoutLeader(_)
            | FindingFact::PublishedLeaderDiffers(_)
            | FindingFact::SecondLeader(_) => self.symptom_persists(path, finding),
            // The other findings return by themselves for as long as their faults last.
            _ => false,
        }
    }

    /// Whether an election has had another leader after a time, which has left without an expiry.
    /// The term of a job may be too short to end the incident.
    fn has_successor_left(&self, election: &ZnodePath, since: Timestamp) -> bool {
        let record = self.observations.locks.records().get(election);
        let vacancy = record.and_then(|record| record.vacancy.as_ref());
        vacancy.is_some_and(|vacancy| vacancy.since > since && !vacancy.has_expired)
    }

    /// Whether a holder still blocks clients, and the console has not seen its hold begin. Such a
    /// hold may be judged as shorter than it is.
    fn undated_hold_blocks(&self, path: &ZnodePath, holder: Option<&ZnodePath>) -> bool {
        JudgedLock::at(self, path).is_some_and(|judged| {
            judged.tenure_of(holder).is_some_and(|tenure| !tenure.seen)
                && judged.lock.counts.waiter_count > 0
                && !self.observations.may_be_shared(path)
        })
    }

    /// Whether items are due, and the console has seen none taken or leave since a time.
    fn is_unconsumed(&self, queue: &ZnodePath, since: Timestamp) -> bool {
        self.observations.flow(queue).is_some_and(|flow| {
            let rhythm = &flow.rhythm;
            rhythm.pause.is_some() && rhythm.last_departure.max(rhythm.last_claim) <= Some(since)
        })
    }

    /// Whether the symptom of an application has lasted since the console's first scan, or has
    /// vanished only because the application has stopped.
    fn symptom_persists(&self, path: &ZnodePath, finding: &Finding) -> bool {
        let is_unchanged = self.observations.symptoms_at(path).any(|observed| {
            Some(observed.first_seen) <= self.observations.first_live
                && symptom_code(self, observed) == finding.code()
        });

        is_unchanged || self.tree.get(path).is_some() && self.is_application_stopped(path)
    }
}
