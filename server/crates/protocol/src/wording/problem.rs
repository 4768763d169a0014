//! The titles of problems, and their sentences once they have ended. These have no running clock and give no advice.

use super::counted;
use super::finding::growth_rate;
use crate::duration::format_duration;
use crate::fact::Client;
use crate::finding::{DeadlockWait, FindingFact};
use crate::problem::{Blocker, HoldEnd, HoldStart, ProblemClient};
use crate::{Finding, FindingScope, ZnodePath};

impl Finding {
    /// The title of the problem that it causes, such as `Poison item: /jobs/mail`. Redact the finding first.
    pub fn title(&self) -> String {
        const MAX_LOCKS: usize = 3;

        let (name, _) = self.code().names();
        let mut letters = name.chars();
        let initial = letters.next().unwrap_or_default().to_ascii_uppercase();
        let name = format!("{initial}{}", letters.as_str());

        let subject = match &self.about {
            FindingScope::Sessions(_) => {
                let locks = self.deadlocked_locks();
                let named = locks.iter().copied().take(MAX_LOCKS);
                let named: Vec<&str> = named.map(ZnodePath::as_str).collect();
                match locks.len() - named.len() {
                    0 => named.join(", "),
                    others => format!("{} and {others} more", named.join(", ")),
                }
            }
            FindingScope::Ensemble => return name,
            scope => scope.to_string(),
        };

        format!("{name}: {subject}")
    }

    /// What happened, in the past tense. Redact the finding first. Without a fact it has only the name of the problem.
    pub fn past_sentence(&self) -> String {
        let sentence = self.statement.fact().map(past_sentence);
        sentence.unwrap_or_else(|| format!("Zooscope reported 1 {}.", self.code().names().0))
    }
}

impl Blocker {
    /// Who held the lock, where, for how long, how many clients it blocked, and who released it. Redact the blocker first.
    pub fn sentence(&self) -> String {
        let has_ended = matches!(self.end, Some(HoldEnd::Left | HoldEnd::Released { .. }));
        let bound = match self.start {
            HoldStart::Acquired if has_ended => "",
            HoldStart::Queued if has_ended => "up to ",
            HoldStart::Queued => "about ",
            HoldStart::Acquired | HoldStart::Found => "at least ",
        };
        let verb = if self.end.is_some() {
            "held"
        } else {
            "has held"
        };
        let blocked = match self.blocked {
            0 => String::new(),
            count => format!(" and blocked {}", counted(count, "client")),
        };
        let release = match &self.end {
            Some(HoldEnd::Released { user }) => {
                format!(
                    " {} released it.",
                    user.as_deref().unwrap_or("The local user")
                )
            }
            _ => String::new(),
        };

        format!(
            "{} {verb} {} for {bound}{}{blocked}.{release}",
            client_and_host(&self.client),
            self.lock,
            format_duration(self.held_ms())
        )
    }
}

/// For the start of a sentence.
fn client_and_host(client: &ProblemClient) -> String {
    let name = match (&client.name, client.session) {
        (Some(name), _) => name.clone(),
        (None, Some(session)) => format!("Session {session}"),
        (None, None) => client.znode.name().to_owned(),
    };
    let address = client.address.as_deref();
    let host = address.map(|address| address.rsplit_once(':').map_or(address, |(host, _)| host));

    match host {
        Some(host) if host != name => format!("{name} on {host}"),
        _ => name,
    }
}

// A table with one line for each finding.
#[rustfmt::skip]
fn past_sentence(fact: &FindingFact) -> String {
    use FindingFact as Fact;

    match fact {
        Fact::Backlog { application, unit, count, worker, .. } => format!("{} had a backlog of {}.", application.text(), super::application::backlog_size(*count, unit, worker.as_ref())),
        Fact::BlockedQueue { item, host, .. } => format!("{} did not finish {}, so later items waited.", host.text(), item.name()),
        Fact::BlockedSemaphore { waiter, .. } => format!("{} did not take its turn, and blocked this semaphore.", waiter.label()),
        Fact::DeadMemberHasWork { shard, member, .. } => format!("{} was gone, but shard {} was still assigned to it.", member.text(), shard.name()),
        Fact::Deadlock { session_count, cycle, .. } => deadlock(*session_count, cycle),
        Fact::EnsembleDown { answering: 0, .. } => "No server of ZooKeeper answered the console.".to_owned(),
        Fact::EnsembleDown { .. } => "ZooKeeper had no leader.".to_owned(),
        Fact::FilesRunOut { server, limit, .. } => format!("{} used nearly all of its {limit} file descriptors.", server.text()),
        Fact::FollowerLags { server, .. } => format!("{} lagged behind the leader.", server.text()),
        Fact::ForeignChild { .. } => "This directory had children that its clients did not create.".to_owned(),
        Fact::GrowingName { item } => format!("Consumers ignored {}, because its name had several sequence numbers.", item.name()),
        Fact::HeldLong { hold } | Fact::HeldLongOrElection { hold } => format!("{} held this lock while {} waited.", hold.holder.label(), counted(hold.waiter_count, "client")),
        Fact::Herd { znode, session_count } => format!("{session_count} sessions watched {}.", znode.name()),
        Fact::HolderDisconnected { holder, .. } => format!("{} held this lock without a connection.", holder.label()),
        Fact::HolderWaits { holder } => format!("{} looked like the holder, but waited for another client.", holder.label()),
        Fact::HolderWithoutSession { znode, session } => format!("{} outlived its session {session}.", znode.name()),
        Fact::InactiveMember { application, member, .. } => format!("{} was registered with {}, but not running.", member.name(), application.text()),
        Fact::JobBlocked { shard, member, .. } => format!("{} did not finish shard {}, which blocked the whole job.", member.text(), shard.name()),
        Fact::LeaderFlapping { min_terms, .. } => format!("The leader changed at least {min_terms} times in a row, each time within a minute."),
        Fact::LeakedContender { session, .. } => format!("The client of session {session} created two znodes for one lock object."),
        Fact::LeaseEnded { end } | Fact::LeaseValid { end } => format!("The lease was valid until {}.", end.text()),
        Fact::LeftOverDirectories { count, .. } => format!("This directory contained {count} empty directories of unused locks."),
        Fact::ListSize { percent, .. } => format!("The list of this directory's children reached {percent} % of the limit of Java clients."),
        Fact::MixedVersions { .. } => "The servers ran different versions.".to_owned(),
        Fact::NeverPurged { server, size_gb, .. } => format!("{} had {size_gb} GB of snapshots and logs, and purged none.", server.text()),
        Fact::NeverWakes { waiter, .. } => format!("{} waited without watching its predecessor.", waiter.label()),
        Fact::NoConsumer { first_item, .. } => format!("No item left this queue. The first one was {}.", first_item.name()),
        Fact::NoProvider { service, .. } => format!("{} had consumers, but no provider.", service.name()),
        Fact::PartWithoutLeader { application, unit, name, count, .. } => format!("{} had {} without a leader, such as {}.", application.text(), counted(*count, unit.text()), name.text()),
        Fact::NoLeader { application, role, .. } => format!("{} had no {}.", application.text(), role.text()),
        Fact::PersistentContender { znode } => format!("{} was a persistent contender.", znode.name()),
        Fact::PersistentRegistration { application, .. } => format!("Members of {} were registered with persistent znodes.", application.text()),
        Fact::PhantomWaiter { session, watched } => format!("Session {session} watched {} without a znode in this lock.", watched.name()),
        Fact::PoisonLoop { min_retries, .. } => format!("An item was retried at least {min_retries} times."),
        Fact::PossiblyAbandoned { lease, .. } => format!("The persistent lease {} looked abandoned.", lease.name()),
        Fact::PredecessorGone { waiter, watched, .. } => format!("{} watched {}, which no longer existed.", waiter.label(), watched.name()),
        Fact::PublishedLeaderDiffers { application, role, published, .. } => format!("{} acted as the {} of {}, but was not the first candidate.", published.label(), role.text(), application.text()),
        Fact::QueueGrows { since, until, added, removed, .. } => format!("This queue grew by {}.", growth_rate(since.millis_until(*until), *added, *removed)),
        Fact::QuorumAtRisk { available, voters } => format!("Only {available} of {voters} voting servers were available."),
        Fact::QuotaNearlyFull { znode, percent, .. } => format!("{} used {percent} % of its quota.", znode.text()),
        Fact::ReleasedHolderAlive { holder, released, .. } => format!("{} may have kept working after its release at {released:#}.", holder.label()),
        Fact::RequestsPileUp { server, min_outstanding, .. } => format!("{} had at least {min_outstanding} unanswered requests.", server.text()),
        Fact::RequestsThrottled { server, .. } => format!("{} failed requests, because it was overloaded.", server.text()),
        Fact::SelfWait { session, .. } => format!("Session {session} held this lock and also waited for it."),
        Fact::SeparateServers { .. } => "The servers were not one ensemble, so a lock could have several holders.".to_owned(),
        Fact::SequenceEnd { next, last, .. } => format!("The sequence numbers of this directory reached {next} of {last}."),
        Fact::ServerUnavailable { server, is_running: true, .. } => format!("{} was outside the quorum.", server.text()),
        Fact::ServerUnavailable { server, .. } => format!("{} did not answer.", server.text()),
        Fact::SessionsLost { count, .. } => format!("{count} sessions expired at once."),
        Fact::SlowWrites { servers, .. } => format!("Writes were slow on {}.", super::ensemble::listed(servers)),
        Fact::StuckHead { item, .. } => format!("{} stayed first in this queue while later items left.", item.name()),
        Fact::ConnectionLimit { server, host, .. } => format!("{} refused {}.", server.text(), host.connections()),
        Fact::ConsumerDisconnected { claim } | Fact::TakenLong { claim } => format!("A consumer took {} at {:#} and kept it.", claim.item.name(), claim.since),
        Fact::OrphanedClaim { example, .. } => format!("{} was marked as taken, but no longer existed.", example.name()),
        Fact::ContendersGiveUp { holder, .. } => format!("{} kept this lock while other clients tried it and gave up.", holder.label()),
        Fact::TwoLibraries { first, second, .. } => format!("{} and {} used this lock with different libraries.", first.label_among(&[second]), second.label_in_sentence(&[first])),
        Fact::UnlistedZnode { znode, .. } => format!("{} existed, but its directory did not list it.", znode.name()),
        Fact::WaitingLong { waiter, .. } => format!("{} waited a long time for this lock.", waiter.label()),
        Fact::WatchesSuccessor { waiter, watched, .. } => format!("{} watched {}, which was behind it.", waiter.label(), watched.name()),
        Fact::WedgedSemaphore { lease, .. } => format!("This semaphore was stuck while {} was pending.", lease.name()),
        Fact::ZxidRunsOut { percent, .. } => format!("The leader had used {percent} % of its zxids."),
        Fact::ZxidWentBack { from, to, .. } => format!("ZooKeeper went back from zxid {from} to {to}."),
    }
}

fn deadlock(session_count: u32, cycle: &[DeadlockWait]) -> String {
    let clients: Vec<&Client> = cycle.iter().map(|wait| &wait.client).collect();
    let describe = |wait: &DeadlockWait| {
        format!(
            "{} held {} and waited for {}",
            wait.client.label_in_sentence(&clients),
            wait.holds.text(),
            wait.waits_for.text()
        )
    };
    let waits: Vec<String> = cycle.iter().map(describe).collect();

    format!(
        "{session_count} sessions waited for each other: {}.",
        waits.join("; ")
    )
}
