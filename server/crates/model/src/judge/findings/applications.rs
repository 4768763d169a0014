//! Reports lasting faults of known applications: a missing or wrong leader, work that has stopped,
//! and registrations without a session.

use zooscope_protocol::fact::{Client, Excerpt, Fact as _, RecipeText, Verbatim};
use zooscope_protocol::finding::application_members::{
    FailedMember, FailedTakeover, InactiveMember, NoLeader, NoProvider, PartWithoutLeader,
    PersistentRegistration, PublishedLeaderDiffers, SecondLeader,
};
use zooscope_protocol::finding::application_work::{
    Backlog, BlockedQueue, DeadMemberHasWork, JobBlocked,
};
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, FindingScope, SessionId, Severity, Timestamp, ZnodePath,
};

use super::Check;
use crate::learn::ObservedSymptom;
use crate::recognize::recipes::{Symptom, SymptomKind, mapping_of};
use crate::state::ClusterState;
use crate::state::client_names::is_ip_address;

pub(super) const CHECKS: &[Check] = &[lasting_symptoms];

fn lasting_symptoms(state: &ClusterState, found: &mut Vec<Finding>) {
    for observed in state.observations.symptoms.iter() {
        let symptom = &observed.symptom;
        let Some(severity) = severity(state, observed) else {
            continue;
        };

        let about = symptom.about.clone();
        // Between two attempts to take over, the election has no znode and so is not recognised as
        // a lock.
        let is_election = matches!(symptom.kind, SymptomKind::FailedTakeover { .. });
        let scope = if is_election || state.lock(&about).is_some() {
            FindingScope::Lock(about)
        } else if state.queue(&about).is_some() || !symptom.work.is_empty() {
            FindingScope::Queue(about)
        } else {
            FindingScope::Directory(about)
        };

        let evidence = vec![symptom.evidence.clone()];
        found.push(Finding::new(
            fact(state, symptom, observed.first_seen),
            severity,
            scope,
            evidence,
        ));
    }
}

/// Returns the code of the finding that a symptom becomes if it lasts.
pub(crate) fn symptom_code(state: &ClusterState, observed: &ObservedSymptom) -> FindingCode {
    fact(state, &observed.symptom, observed.first_seen).code()
}

/// Returns the severity of a symptom, or `None` while it is still young enough to be normal.
fn severity(state: &ClusterState, observed: &ObservedSymptom) -> Option<Severity> {
    let thresholds = &state.thresholds;
    let seconds = observed.first_seen.millis_until(observed.last_seen) / 1_000;
    let outage = thresholds.outage_severity(seconds);

    match observed.symptom.kind {
        // In a failover the old leader's znodes may stay for a moment.
        SymptomKind::OtherLeader { .. } => outage.min(Some(Severity::Warn)),
        SymptomKind::SecondLeader { .. } => Some(Severity::Critical),
        SymptomKind::NoLeader { grace_seconds, .. } => outage.filter(|_| seconds >= grace_seconds),
        SymptomKind::FailedTakeover { .. }
        | SymptomKind::FailedMember {
            is_leader: true, ..
        } => outage,
        SymptomKind::BlockedQueue { since, .. } => {
            (state.seconds_since(since) >= thresholds.queue).then_some(Severity::Warn)
        }
        SymptomKind::InactiveMember => (seconds >= thresholds.abandoned).then_some(Severity::Warn),
        // Persistent members are only an info, because nothing shows whether their processes still
        // run.
        SymptomKind::PersistentMembers => Some(Severity::Info),
        SymptomKind::Backlog { .. } if seconds < thresholds.queue => Some(Severity::Info),
        SymptomKind::Backlog { .. } => Some(Severity::Warn),
        SymptomKind::JobBlocked { period_seconds, .. } => {
            (seconds >= thresholds.queue.max(period_seconds)).then_some(Severity::Warn)
        }
        // An ordinary restart of a member causes these symptoms for a moment.
        SymptomKind::DeadMemberHasWork { .. }
        | SymptomKind::FailedMember { .. }
        | SymptomKind::NoProvider
        | SymptomKind::PartWithoutLeader { .. } => outage.min(Some(Severity::Warn)),
    }
}

/// The client of the member at a path, if it has a name.
fn client_at(state: &ClusterState, path: &ZnodePath) -> Option<Client> {
    let (.., member) = state.contender(path)?;
    let member = state.client_names().named(member);
    member.identity.is_some().then(|| Client::of(&member))
}

fn fact(state: &ClusterState, symptom: &Symptom, first_seen: Timestamp) -> FindingFact {
    let application = Verbatim::new(symptom.application);
    let fix = RecipeText::new(symptom.fix);
    let evidence = (&symptom.evidence).into();

    // The name of a shard's member is the data of its child `instance`.
    let assigned = |member: &str| {
        let source = symptom.evidence.child("instance");
        Excerpt::new(
            source.as_ref().unwrap_or(&symptom.evidence),
            member.to_owned(),
        )
    };

    match &symptom.kind {
        SymptomKind::NoLeader { role, .. } => no_leader(state, symptom, role, first_seen).into(),
        SymptomKind::OtherLeader { role, session } => {
            other_leader(state, symptom, role, *session, first_seen).into()
        }
        SymptomKind::SecondLeader { role } => {
            second_leader(state, symptom, role, first_seen).into()
        }
        SymptomKind::FailedTakeover { role, .. } => {
            failed_takeover(symptom, role, first_seen).into()
        }
        SymptomKind::FailedMember { .. } => failed_member(symptom, first_seen).into(),
        SymptomKind::BlockedQueue {
            host,
            since,
            is_running,
            waiting,
        } => FindingFact::from(BlockedQueue {
            application,
            item: evidence,
            host: Excerpt::new(&symptom.evidence, host.clone()),
            since: *since,
            is_running: *is_running,
            waiting: *waiting,
            fix,
        }),
        SymptomKind::PersistentMembers => FindingFact::from(PersistentRegistration {
            application,
            example: evidence,
            count: symptom.count,
            fix,
        }),
        SymptomKind::Backlog { unit, .. } => FindingFact::from(Backlog {
            application,
            unit: Verbatim::new(*unit),
            oldest: evidence,
            worker: symptom
                .name
                .as_ref()
                .map(|name| Excerpt::new(&symptom.evidence, name)),
            count: symptom.count,
            since: first_seen,
            fix,
        }),
        SymptomKind::DeadMemberHasWork { member } => FindingFact::from(DeadMemberHasWork {
            application,
            shard: evidence,
            member: assigned(member),
            since: first_seen,
            fix,
        }),
        SymptomKind::JobBlocked { member, .. } => FindingFact::from(JobBlocked {
            application,
            shard: evidence,
            member: assigned(member),
            since: first_seen,
            fix,
        }),
        SymptomKind::NoProvider => FindingFact::from(NoProvider {
            application,
            applications: symptom
                .name
                .as_ref()
                .zip(mapping_of(&symptom.about))
                .map(|(names, mapping)| Excerpt::new(&mapping, names)),
            service: (&symptom.about).into(),
            consumer_count: symptom.count,
            since: first_seen,
            fix,
        }),
        SymptomKind::PartWithoutLeader { unit } => FindingFact::from(PartWithoutLeader {
            application,
            unit: Verbatim::new(*unit),
            part: evidence,
            name: Excerpt::new(&symptom.evidence, symptom.name.clone().unwrap_or_default()),
            count: symptom.count,
            since: first_seen,
            fix,
        }),
        SymptomKind::InactiveMember => FindingFact::from(InactiveMember {
            application,
            member: evidence,
            since: first_seen,
            fix,
        }),
    }
}

fn no_leader(
    state: &ClusterState,
    symptom: &Symptom,
    role: &str,
    first_seen: Timestamp,
) -> NoLeader {
    NoLeader {
        application: Verbatim::new(symptom.application),
        role: Verbatim::new(role),
        member: client_at(state, &symptom.evidence)
            .unwrap_or_else(|| Client::new(&symptom.evidence, None, None)),
        since: first_seen,
        fix: RecipeText::new(symptom.fix),
    }
}

fn other_leader(
    state: &ClusterState,
    symptom: &Symptom,
    role: &str,
    session: SessionId,
    first_seen: Timestamp,
) -> PublishedLeaderDiffers {
    let tenure = state.observations.tenure(&symptom.about);
    let first = tenure.and_then(|tenure| state.contender(&tenure.holder));

    // While two leaders replace each other's znodes, the session's only name may be the IP
    // address that Curator has written elsewhere. The address that it published says more.
    let name = state.client_names().of_session(session);
    let name = name.filter(|name| symptom.name.is_none() || !is_ip_address(&name.text));

    PublishedLeaderDiffers {
        application: Verbatim::new(symptom.application),
        role: Verbatim::new(role),
        published: match name {
            Some(_) => state.session_client(session, &symptom.evidence),
            None => Client::new(&symptom.evidence, symptom.name.as_deref(), Some(session))
                .with_address(state.session_report.client_address(session)),
        },
        first_candidate: first.map(|(.., candidate)| state.client(&candidate)),
        since: first_seen,
        fix: RecipeText::new(symptom.fix),
    }
}

fn second_leader(
    state: &ClusterState,
    symptom: &Symptom,
    role: &str,
    first_seen: Timestamp,
) -> SecondLeader {
    let elected = state.contender(&symptom.about).map(|(.., member)| member);

    SecondLeader {
        application: Verbatim::new(symptom.application),
        role: Verbatim::new(role),
        elected: elected.as_ref().map_or_else(
            || Client::new(&symptom.about, None, None),
            |member| state.client(member),
        ),
        previous: Excerpt::new(&symptom.evidence, symptom.name.clone().unwrap_or_default()),
        since: elected.map_or(first_seen, |member| member.created),
        fix: RecipeText::new(symptom.fix),
    }
}

fn failed_takeover(symptom: &Symptom, role: &str, first_seen: Timestamp) -> FailedTakeover {
    FailedTakeover {
        application: Verbatim::new(symptom.application),
        role: Verbatim::new(role),
        previous: Client::new(&symptom.evidence, symptom.name.as_deref(), None),
        since: first_seen,
        fix: RecipeText::new(symptom.fix),
    }
}

fn failed_member(symptom: &Symptom, first_seen: Timestamp) -> FailedMember {
    FailedMember {
        application: Verbatim::new(symptom.application),
        member: (&symptom.evidence).into(),
        state: Excerpt::new(&symptom.evidence, symptom.name.clone().unwrap_or_default()),
        since: first_seen,
        fix: RecipeText::new(symptom.fix),
    }
}
