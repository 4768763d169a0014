//! A problem in few words: its summary, its blocker and its steps. Redact findings, blockers and actions first.

use super::Wording as _;
use super::counted;
use super::event::action;
use super::finding::growth_rate;
use crate::event::EventNote;
use crate::fact::{Client, Verbatim};
use crate::finding::{DeadlockWait, FindingFact, RefusedHost, RetryEvidence};
use crate::problem::{
    Blocker, HoldEnd, HoldStart, ProblemRow, ProblemState, ProblemStep, StepKind,
};
use crate::{Event, Finding, Timestamp};

impl Finding {
    /// The current facts in at most 25 words, without advice.
    pub fn summary(&self) -> String {
        let summary = self.statement.fact().map(summary);
        summary.unwrap_or_else(|| self.statement.to_string())
    }

    /// What happened, in at most 25 words.
    pub fn past_summary(&self) -> String {
        match self.statement.fact() {
            Some(FindingFact::Deadlock {
                session_count,
                cycle,
                ..
            }) => {
                format!("{} were deadlocked.", cycle_names(*session_count, cycle))
            }
            Some(FindingFact::PoisonLoop {
                item, min_retries, ..
            }) => {
                format!("{} was retried at least {min_retries} times.", item.name())
            }
            _ => self.past_sentence(),
        }
    }

    /// The name of the client, item or server that causes it. A client that merely waits is no blocker.
    #[rustfmt::skip]
    pub fn blocker(&self) -> Option<String> {
        use FindingFact as Fact;

        Some(match self.statement.fact()? {
            Fact::HeldLong { hold } | Fact::HeldLongOrElection { hold } => hold.holder.label(),
            Fact::BlockedSemaphore { waiter: client, .. }
            | Fact::ContendersGiveUp { holder: client, .. }
            | Fact::HolderDisconnected { holder: client, .. }
            | Fact::NeverWakes { waiter: client, .. }
            | Fact::PredecessorGone { waiter: client, .. }
            | Fact::ReleasedHolderAlive { holder: client, .. }
            | Fact::TwoLibraries { second: client, .. }
            | Fact::WatchesSuccessor { waiter: client, .. } => client.label(),
            Fact::Deadlock { session_count, cycle, .. } => cycle_names(*session_count, cycle),
            Fact::GrowingName { item: znode }
            | Fact::HolderWithoutSession { znode, .. }
            | Fact::InactiveMember { member: znode, .. }
            | Fact::PersistentContender { znode }
            | Fact::PoisonLoop { item: znode, .. }
            | Fact::PossiblyAbandoned { lease: znode, .. }
            | Fact::StuckHead { item: znode, .. }
            | Fact::UnlistedZnode { znode, .. }
            | Fact::WedgedSemaphore { lease: znode, .. } => znode.name().to_owned(),
            Fact::ForeignChild { example, .. } => example.as_ref()?.name().to_owned(),
            Fact::ConsumerDisconnected { claim } | Fact::TakenLong { claim } => match &claim.address {
                Some(address) => address.text().to_owned(),
                None => claim.session?.to_string(),
            },
            Fact::LeakedContender { session, .. } | Fact::PhantomWaiter { session, .. } | Fact::SelfWait { session, .. } => session.to_string(),
            Fact::PublishedLeaderDiffers { published, .. } => published.label(),
            Fact::Backlog { worker, .. } | Fact::NoProvider { applications: worker, .. } => worker.as_ref()?.text().to_owned(),
            Fact::BlockedQueue { host, .. } | Fact::DeadMemberHasWork { member: host, .. } | Fact::JobBlocked { member: host, .. } => host.text().to_owned(),
            Fact::FollowerLags { server, .. } | Fact::RequestsPileUp { server, .. } | Fact::ServerUnavailable { server, .. } => server.text().to_owned(),
            Fact::FilesRunOut { server, .. } | Fact::NeverPurged { server, .. } | Fact::RequestsThrottled { server, .. } => server.text().to_owned(),
            Fact::ConnectionLimit { host: RefusedHost::AtLimit { host, .. }, .. } => host.text().to_owned(),
            Fact::SeparateServers { servers, .. } | Fact::SlowWrites { servers, is_disk: true, .. } => super::ensemble::listed(servers),
            Fact::EnsembleDown { .. } | Fact::Herd { .. } | Fact::HolderWaits { .. } | Fact::LeaderFlapping { .. } | Fact::LeaseEnded { .. }
            | Fact::LeaseValid { .. } | Fact::LeftOverDirectories { .. } | Fact::ListSize { .. } | Fact::MixedVersions { .. }
            | Fact::NoConsumer { .. } | Fact::NoLeader { .. } | Fact::OrphanedClaim { .. } | Fact::PersistentRegistration { .. }
            | Fact::QueueGrows { .. } | Fact::QuorumAtRisk { .. } | Fact::QuotaNearlyFull { .. } | Fact::SequenceEnd { .. }
            | Fact::PartWithoutLeader { .. } | Fact::ConnectionLimit { .. } | Fact::SessionsLost { .. } | Fact::SlowWrites { .. } | Fact::ZxidRunsOut { .. }
            | Fact::WaitingLong { .. } | Fact::ZxidWentBack { .. } => return None,
        })
    }

    /// When the fault began, if its evidence tells.
    pub fn began(&self) -> Option<Timestamp> {
        use FindingFact as Fact;

        match self.statement.fact()? {
            Fact::HeldLong { hold } | Fact::HeldLongOrElection { hold } => Some(hold.since),
            Fact::ConsumerDisconnected { claim } | Fact::TakenLong { claim } => Some(claim.since),
            Fact::Backlog { since, .. }
            | Fact::DeadMemberHasWork { since, .. }
            | Fact::JobBlocked { since, .. }
            | Fact::NoProvider { since, .. }
            | Fact::PartWithoutLeader { since, .. }
            | Fact::BlockedQueue { since, .. }
            | Fact::BlockedSemaphore { since, .. }
            | Fact::ContendersGiveUp { since, .. }
            | Fact::Deadlock { since, .. }
            | Fact::EnsembleDown { since, .. }
            | Fact::FollowerLags { since, .. }
            | Fact::InactiveMember { since, .. }
            | Fact::LeaderFlapping { since, .. }
            | Fact::NoConsumer { since, .. }
            | Fact::NoLeader { since, .. }
            | Fact::PoisonLoop { since, .. }
            | Fact::PossiblyAbandoned { since, .. }
            | Fact::PublishedLeaderDiffers { since, .. }
            | Fact::QueueGrows { since, .. }
            | Fact::ReleasedHolderAlive {
                released: since, ..
            }
            | Fact::RequestsPileUp { since, .. }
            | Fact::ConnectionLimit { since, .. }
            | Fact::FilesRunOut { since, .. }
            | Fact::RequestsThrottled { since, .. }
            | Fact::SeparateServers { since, .. }
            | Fact::SessionsLost { since, .. }
            | Fact::SlowWrites { since, .. }
            | Fact::ServerUnavailable { since, .. }
            | Fact::StuckHead { since, .. }
            | Fact::WaitingLong { since, .. }
            | Fact::WedgedSemaphore { since, .. }
            | Fact::ZxidWentBack { at: since, .. } => Some(*since),
            _ => None,
        }
    }
}

impl ProblemRow {
    /// The course of its newest occurrence, from all blockers and actions of that occurrence.
    pub fn steps(&self, blockers: &[Blocker], actions: &[Event]) -> Vec<ProblemStep> {
        let mut steps: Vec<ProblemStep> = blockers.iter().flat_map(hold_steps).collect();

        let is_explained = |began: &Timestamp| {
            self.since == Some(*began) || steps.iter().any(|step| step.at <= *began)
        };
        let began = self.began.filter(|began| !is_explained(began));

        steps.extend(began.map(|at| step(at, StepKind::Began, "Began")));
        steps.extend(
            self.since
                .map(|at| step(at, StepKind::Detected, "Detected")),
        );
        steps.extend(actions.iter().filter_map(action_step));
        steps.extend(self.until.map(|at| match self.state {
            ProblemState::Unwatched => step(at, StepKind::Unwatched, "No longer watched"),
            _ => step(at, StepKind::Resolved, "Resolved"),
        }));

        // An eviction has one event for each lock.
        steps.sort_by_key(|step| (step.at, step.kind));
        steps.dedup();
        steps
    }
}

fn step(at: Timestamp, kind: StepKind, label: impl Into<String>) -> ProblemStep {
    ProblemStep {
        at,
        kind,
        label: label.into(),
        note: None,
    }
}

fn hold_steps(blocker: &Blocker) -> Vec<ProblemStep> {
    let client = blocker.client.label();
    let lock = blocker.lock.name();
    let verb = match blocker.start {
        HoldStart::Acquired => "acquired",
        HoldStart::Queued => "requested",
        HoldStart::Found => "was first seen holding",
    };

    let mut steps = vec![step(
        blocker.since,
        StepKind::Began,
        format!("{client} {verb} {lock}"),
    )];
    if blocker.end == Some(HoldEnd::Left) {
        steps.push(step(
            blocker.until,
            StepKind::HolderLeft,
            format!("{client} left {lock}"),
        ));
    }
    steps
}

fn action_step(event: &Event) -> Option<ProblemStep> {
    let EventNote::Action {
        kind,
        user,
        outcome,
        reason,
        detail,
    } = event.fact()?
    else {
        return None;
    };

    let user = user.as_ref().map_or("local user", Verbatim::text);
    let reason = reason.as_ref().map(|reason| reason.text().to_owned());

    Some(ProblemStep {
        note: reason.or_else(|| detail.as_ref().map(ToString::to_string)),
        ..step(event.at, StepKind::Action, action(*kind, user, *outcome))
    })
}

/// Both clients of a deadlock, or the first one and the number of the others.
fn cycle_names(session_count: u32, cycle: &[DeadlockWait]) -> String {
    let clients: Vec<&Client> = cycle.iter().map(|wait| &wait.client).collect();

    match clients.as_slice() {
        [first, second] => format!(
            "{} and {}",
            first.label_among(&clients),
            second.label_in_sentence(&clients)
        ),
        [first, _, _, ..] => format!(
            "{} and {} others",
            first.label_among(&clients),
            session_count.saturating_sub(1)
        ),
        _ => format!("{session_count} sessions"),
    }
}

// A table with one line for each finding.
#[rustfmt::skip]
fn summary(fact: &FindingFact) -> String {
    use FindingFact as Fact;

    match fact {
        Fact::BlockedQueue { item, host, .. } => format!("{} has not finished {}, so later items wait.", host.text(), item.name()),
        Fact::Backlog { application, unit, count, worker, .. } => format!("{} has a backlog of {}.", application.text(), super::application::backlog_size(*count, unit, worker.as_ref())),
        Fact::BlockedSemaphore { waiter, .. } => format!("{} does not take its turn, and blocks this semaphore.", waiter.label()),
        Fact::ConnectionLimit { server, host, .. } => format!("{} refuses {}.", server.text(), host.connections()),
        Fact::ConsumerDisconnected { claim } => format!("The consumer that took {} has no connection.", claim.item.name()),
        Fact::ContendersGiveUp { holder, .. } => format!("{} keeps this lock while other clients try it and give up.", holder.label()),
        Fact::DeadMemberHasWork { shard, member, .. } => format!("{} is gone, but shard {} is still assigned to it.", member.text(), shard.name()),
        Fact::Deadlock { session_count, cycle, .. } => format!("{} wait for each other's locks.", cycle_names(*session_count, cycle)),
        Fact::EnsembleDown { answering: 0, .. } => "No server of ZooKeeper answers the console.".to_owned(),
        Fact::EnsembleDown { .. } => "ZooKeeper has no leader.".to_owned(),
        Fact::FilesRunOut { server, limit, .. } => format!("{} uses nearly all of its {limit} file descriptors.", server.text()),
        Fact::FollowerLags { server, .. } => format!("{} lags behind the leader.", server.text()),
        Fact::ForeignChild { .. } => "This directory has children that its clients did not create.".to_owned(),
        Fact::GrowingName { item } => format!("Consumers ignore {}, because its name has several sequence numbers.", item.name()),
        Fact::HeldLong { .. } | Fact::HeldLongOrElection { .. } | Fact::WaitingLong { .. } => fact.sentence(),
        Fact::Herd { znode, session_count } => format!("{session_count} sessions watch {}.", znode.name()),
        Fact::HolderDisconnected { holder, .. } => format!("{} holds this lock without a connection.", holder.label()),
        Fact::HolderWaits { holder } => format!("{} looks like the holder, but waits for another client.", holder.label()),
        Fact::HolderWithoutSession { znode, session } => format!("{} has outlived its session {session}.", znode.name()),
        Fact::InactiveMember { application, member, .. } => format!("{} is registered with {}, but not running.", member.name(), application.text()),
        Fact::JobBlocked { shard, member, .. } => format!("{} does not finish shard {}, which blocks the whole job.", member.text(), shard.name()),
        Fact::LeaderFlapping { min_terms, .. } => format!("The leader has changed at least {min_terms} times in a row, each time within a minute."),
        Fact::LeakedContender { session, .. } => format!("The client of session {session} has created two znodes for one lock object."),
        Fact::LeaseEnded { end } => format!("The lease was valid until {}.", end.text()),
        Fact::LeaseValid { end } => format!("The lease is valid until {}.", end.text()),
        Fact::LeftOverDirectories { count, .. } => format!("This directory contains {count} empty directories of unused locks."),
        Fact::ListSize { percent, .. } => format!("The list of this directory's children has reached {percent} % of the limit of Java clients."),
        Fact::MixedVersions { .. } => "The servers run different versions.".to_owned(),
        Fact::NeverPurged { server, size_gb, .. } => format!("{} has {size_gb} GB of snapshots and logs, and purges none.", server.text()),
        Fact::NeverWakes { waiter, .. } => format!("{} waits without watching its predecessor.", waiter.label()),
        Fact::NoConsumer { since, .. } => format!("No item has left this queue since {since:#}."),
        Fact::NoProvider { service, .. } => format!("{} has consumers, but no provider.", service.name()),
        Fact::PartWithoutLeader { application, unit, name, count, .. } => format!("{} has {} without a leader, such as {}.", application.text(), counted(*count, unit.text()), name.text()),
        Fact::NoLeader { application, role, .. } => format!("{} has no {}.", application.text(), role.text()),
        Fact::OrphanedClaim { example, .. } => format!("{} is marked as taken, but no longer exists.", example.name()),
        Fact::PersistentContender { znode } => format!("{} is persistent, so it remains if its client dies.", znode.name()),
        Fact::PersistentRegistration { application, .. } => format!("Members of {} are registered with persistent znodes.", application.text()),
        Fact::PhantomWaiter { session, watched } => format!("Session {session} watches {} without a znode in this lock.", watched.name()),
        Fact::PoisonLoop { min_retries, evidence: RetryEvidence::SameDataLater, .. } => format!("An item with the same data has come back at least {min_retries} times."),
        Fact::PoisonLoop { item, min_retries, .. } => format!("{} has been retried at least {min_retries} times.", item.name()),
        Fact::PossiblyAbandoned { lease, .. } => format!("The persistent lease {} may be abandoned.", lease.name()),
        Fact::PredecessorGone { waiter, watched, .. } => format!("{} watches {}, which no longer exists.", waiter.label(), watched.name()),
        Fact::PublishedLeaderDiffers { application, role, published, .. } => format!("{} acts as the {} of {}, but is not the first candidate.", published.label(), role.text(), application.text()),
        Fact::QueueGrows { since, until, added, removed, .. } => format!("This queue grows by {}.", growth_rate(since.millis_until(*until), *added, *removed)),
        Fact::QuorumAtRisk { available, voters } => format!("Only {available} of {voters} voting servers are available."),
        Fact::QuotaNearlyFull { znode, percent, .. } => format!("{} uses {percent} % of its quota.", znode.text()),
        Fact::ReleasedHolderAlive { holder, .. } => format!("{} was released, but may still act as the holder.", holder.label()),
        Fact::RequestsPileUp { server, min_outstanding, .. } => format!("{} has at least {min_outstanding} unanswered requests.", server.text()),
        Fact::RequestsThrottled { server, .. } => format!("{} fails requests, because it is overloaded.", server.text()),
        Fact::SelfWait { session, .. } => format!("Session {session} holds this lock and also waits for it."),
        Fact::SeparateServers { .. } => "The servers are not one ensemble, so a lock can have several holders.".to_owned(),
        Fact::SequenceEnd { next, last, .. } => format!("The sequence numbers of this directory have reached {next} of {last}."),
        Fact::ServerUnavailable { server, is_running: true, .. } => format!("{} is outside the quorum.", server.text()),
        Fact::ServerUnavailable { server, .. } => format!("{} does not answer.", server.text()),
        Fact::SessionsLost { count, .. } => format!("{count} sessions have expired at once."),
        Fact::SlowWrites { servers, .. } => format!("Writes are slow on {}.", super::ensemble::listed(servers)),
        Fact::StuckHead { item, .. } => format!("{} stays first in this queue while later items leave.", item.name()),
        Fact::TakenLong { claim } => format!("A consumer took {} at {:#} and still has it.", claim.item.name(), claim.since),
        Fact::TwoLibraries { first, second, .. } => format!("{} and {} use this lock with different libraries.", first.label_among(&[second]), second.label_in_sentence(&[first])),
        Fact::UnlistedZnode { znode, .. } => format!("{} exists, but its directory does not list it.", znode.name()),
        Fact::WatchesSuccessor { waiter, watched, .. } => format!("{} watches {}, which is behind it.", waiter.label(), watched.name()),
        Fact::WedgedSemaphore { lease, .. } => format!("This semaphore grants no leases while {} is pending.", lease.name()),
        Fact::ZxidRunsOut { percent, .. } => format!("The leader has used {percent} % of its zxids."),
        Fact::ZxidWentBack { from, to, .. } => format!("ZooKeeper went back from zxid {from} to {to}."),
    }
}
