//! The sentences of findings, of the advice for deadlocks, and of detection reasons.

use super::{Wording, application, ensemble};
use crate::duration::{format_duration, format_upper_bound};
use crate::fact::{Client, Excerpt, FactPath, Verbatim};
use crate::finding::{
    ConsumerActivity, Creator, DeadlockAdvice, DeadlockWait, Exclusion, FindingCode, FindingFact,
    ForeignChildEffect, ItemClaim, LongHold, OwnedZnode, Period, RetryEvidence,
};
use crate::protection::Protection;
use crate::recipe::DetectionReason;
use crate::{LockKind, SessionId, Timestamp, Zxid};

impl Wording for FindingFact {
    // A table with one line for each finding.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::Backlog { application, unit, oldest, worker, count, since, fix } => application::backlog(application, &application::backlog_size(*count, unit, worker.as_ref()), oldest, *since, fix),
            Self::BlockedQueue { item, host, since, is_running, waiting, fix, .. } => application::blocked_queue(item, host, *since, *is_running, *waiting, fix),
            Self::BlockedSemaphore { waiter, znode, since } => blocked_semaphore(waiter, znode, *since),
            Self::ConnectionLimit { server, since, host } => ensemble::connection_limit(server, *since, host),
            Self::ConsumerDisconnected { claim } => taken_item(claim, "is not finished"),
            Self::ContendersGiveUp { holder, since } => contenders_give_up(holder, *since),
            Self::DeadMemberHasWork { shard, member, since, fix, .. } => application::dead_member_has_work(shard, member, *since, fix),
            Self::Deadlock { session_count, since, cycle, advice } => deadlock(*session_count, *since, cycle, advice),
            Self::EnsembleDown { since, answering } => ensemble::down(*since, *answering),
            Self::FilesRunOut { server, since, limit } => ensemble::files_run_out(server, *since, *limit),
            Self::FollowerLags { server, since } => ensemble::follower_lags(server, *since),
            Self::ForeignChild { example, is_only, expected_creator, effect } => foreign_child(example.as_ref(), *is_only, *expected_creator, effect),
            Self::GrowingName { item } => growing_name(item),
            Self::HeldLong { hold } | Self::HeldLongOrElection { hold } => held_long(hold),
            Self::Herd { znode, session_count } => herd(znode, *session_count),
            Self::HolderDisconnected { holder, expires } => holder_disconnected(holder, *expires),
            Self::HolderWaits { holder } => holder_waits(holder),
            Self::HolderWithoutSession { znode, session } => without_session(znode, *session),
            Self::InactiveMember { application, member, since, fix } => application::inactive_member(application, member, *since, fix),
            Self::JobBlocked { application, shard, member, since, fix } => application::job_blocked(application, shard, member, *since, fix),
            Self::LeaderFlapping { min_terms, since } => leader_flapping(*min_terms, *since),
            Self::LeakedContender { session, first, second, is_holding } => leaked_contender(*session, first, second, *is_holding),
            Self::LeaseEnded { end } => lease_ended(end),
            Self::LeaseValid { end } => lease_valid(end),
            Self::LeftOverDirectories { count, example, created } => left_over_directories(*count, example, *created),
            Self::ListSize { percent, full_in } => list_size(*percent, *full_in),
            Self::MixedVersions { versions } => ensemble::mixed_versions(versions),
            Self::NeverPurged { server, since, size_gb } => ensemble::never_purged(server, *since, *size_gb),
            Self::NeverWakes { waiter, znode } => never_wakes(waiter, znode),
            Self::NoConsumer { since, first_item, created, protection } => no_consumer(*since, first_item, *created, protection.as_ref()),
            Self::NoLeader { application, role, member, since, fix } => application::no_leader(application, role, member, *since, fix),
            Self::NoProvider { service, applications, consumer_count, since, fix, .. } => application::no_provider(service, applications.as_ref(), *consumer_count, *since, fix),
            Self::OrphanedClaim { count, example } => orphaned_claim(*count, example),
            Self::PartWithoutLeader { application, unit, name, count, since, fix, .. } => application::part_without_leader(application, unit, name, *count, *since, fix),
            Self::PersistentContender { znode } => persistent_contender(znode),
            Self::PersistentRegistration { application, example, count, fix } => application::persistent_registration(application, example, *count, fix),
            Self::PhantomWaiter { session, watched } => phantom_waiter(*session, watched),
            Self::PoisonLoop { item, min_retries, since, evidence } => poison_loop(item, *min_retries, *since, *evidence),
            Self::PossiblyAbandoned { lease, holder_name, since } => possibly_abandoned(lease, holder_name.as_ref(), *since),
            Self::PredecessorGone { waiter, znode, watched } => predecessor_gone(waiter, znode, watched),
            Self::PublishedLeaderDiffers { application, role, published, first_candidate, since, fix } => application::published_leader_differs(application, role, published, first_candidate.as_ref(), *since, fix),
            Self::QueueGrows { since, until, added, removed, protection } => queue_grows(*since, *until, *added, *removed, protection.as_ref()),
            Self::QuorumAtRisk { available, voters } => ensemble::quorum_at_risk(*available, *voters),
            Self::QuotaNearlyFull { znode, percent, limit, unit, is_hard } => ensemble::quota(znode, *percent, *limit, *unit, *is_hard),
            Self::ReleasedHolderAlive { lock, kind, holder, address, released, is_confirmed } => released_holder(lock, *kind, holder, address.as_ref(), *released, *is_confirmed),
            Self::RequestsPileUp { server, since, min_outstanding } => ensemble::requests_pile_up(server, *since, *min_outstanding),
            Self::RequestsThrottled { server, since } => ensemble::requests_throttled(server, *since),
            Self::SelfWait { session, waiter, predecessor } => self_wait(*session, waiter, predecessor.as_ref()),
            Self::SeparateServers { servers, since, evidence } => ensemble::separate_servers(servers, *since, *evidence),
            Self::SequenceEnd { next, last, holder_count } => sequence_end(*next, *last, *holder_count),
            Self::ServerUnavailable { server, since, is_running } => ensemble::server_unavailable(server, *since, *is_running),
            Self::SessionsLost { since, count } => ensemble::sessions_lost(*since, *count),
            Self::SlowWrites { servers, since, seconds, is_disk } => ensemble::slow_writes(servers, *since, *seconds, *is_disk),
            Self::StuckHead { item, since, protection } => stuck_head(item, *since, protection.as_ref()),
            Self::TakenLong { claim } => taken_item(claim, "is stuck"),
            Self::TwoLibraries { first, second, exclusion } => two_libraries(first, second, *exclusion),
            Self::UnlistedZnode { znode, session, server } => ensemble::unlisted_znode(znode, *session, server),
            Self::WaitingLong { waiter, since } => waiting_long(waiter, *since),
            Self::WatchesSuccessor { waiter, znode, watched, has_fix } => watches_successor(waiter, znode, watched, *has_fix),
            Self::WedgedSemaphore { lease, since } => wedged_semaphore(lease, *since),
            Self::ZxidRunsOut { leader, percent, ends_in } => ensemble::zxid_runs_out(leader, *percent, *ends_in),
            Self::ZxidWentBack { at, from, to } => zxid_went_back(*at, *from, *to),
        }
    }
}

impl FindingCode {
    /// The name of the problem in the singular and the plural, for titles and counts.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Backlog => ("backlog", "backlogs"),
            Self::BlockedQueue => ("queue blocked by a host", "queues blocked by a host"),
            Self::BlockedSemaphore => ("blocked semaphore", "blocked semaphores"),
            Self::ConnectionLimit => ("connection limit reached", "connection limits reached"),
            Self::ConsumerDisconnected => (
                "item of a disconnected consumer",
                "items of disconnected consumers",
            ),
            Self::ContendersGiveUp => ("lock with failed attempts", "locks with failed attempts"),
            Self::DeadMemberHasWork => ("shard of a dead member", "shards of dead members"),
            Self::Deadlock => ("deadlock", "deadlocks"),
            Self::EnsembleDown => ("outage of ZooKeeper", "outages of ZooKeeper"),
            Self::FilesRunOut => (
                "shortage of file descriptors",
                "shortages of file descriptors",
            ),
            Self::FollowerLags => ("lagging follower", "lagging followers"),
            Self::ForeignChild => (
                "directory with unexpected children",
                "directories with unexpected children",
            ),
            Self::GrowingName => ("name that keeps growing", "names that keep growing"),
            Self::HeldLong => ("lock held too long", "locks held too long"),
            Self::HeldLongOrElection => ("stuck lock or election", "stuck locks or elections"),
            Self::Herd => ("thundering herd", "thundering herds"),
            Self::HolderDisconnected => ("disconnected holder", "disconnected holders"),
            Self::HolderWaits => ("misdetected lock", "misdetected locks"),
            Self::HolderWithoutSession => ("holder without a session", "holders without a session"),
            Self::InactiveMember => ("inactive member", "inactive members"),
            Self::JobBlocked => ("blocked job", "blocked jobs"),
            Self::LeaderFlapping => ("unstable leader", "unstable leaders"),
            Self::LeakedContender => ("leaked contender", "leaked contenders"),
            Self::LeaseEnded => ("ended lease", "ended leases"),
            Self::LeaseValid => ("valid lease", "valid leases"),
            Self::LeftOverDirectories => (
                "location with leftover directories",
                "locations with leftover directories",
            ),
            Self::ListSize => (
                "directory near the listing limit",
                "directories near the listing limit",
            ),
            Self::MixedVersions => ("version mismatch", "version mismatches"),
            Self::NeverPurged => ("unpurged data directory", "unpurged data directories"),
            Self::NeverWakes => (
                "waiter that will never wake",
                "waiters that will never wake",
            ),
            Self::NoConsumer => ("queue without consumers", "queues without consumers"),
            Self::NoLeader => ("missing leader", "missing leaders"),
            Self::NoProvider => ("service without a provider", "services without a provider"),
            Self::PartWithoutLeader => ("part without a leader", "parts without a leader"),
            Self::OrphanedClaim => ("claim without an item", "claims without an item"),
            Self::PersistentContender => ("persistent contender", "persistent contenders"),
            Self::PersistentRegistration => ("persistent registration", "persistent registrations"),
            Self::PhantomWaiter => ("phantom waiter", "phantom waiters"),
            Self::PoisonLoop => ("poison item", "poison items"),
            Self::PossiblyAbandoned => ("possibly abandoned lease", "possibly abandoned leases"),
            Self::PredecessorGone => (
                "waiter whose predecessor is gone",
                "waiters whose predecessor is gone",
            ),
            Self::PublishedLeaderDiffers => ("leader mismatch", "leader mismatches"),
            Self::QueueGrows => ("growing queue", "growing queues"),
            Self::QuorumAtRisk => ("quorum at risk", "quorums at risk"),
            Self::QuotaNearlyFull => ("nearly full quota", "nearly full quotas"),
            Self::ReleasedHolderAlive => (
                "previous holder may still be running",
                "previous holders may still be running",
            ),
            Self::RequestsPileUp => ("overloaded server", "overloaded servers"),
            Self::RequestsThrottled => ("throttling server", "throttling servers"),
            Self::SelfWait => (
                "session that waits for itself",
                "sessions that wait for themselves",
            ),
            Self::SeparateServers => ("split ensemble", "split ensembles"),
            Self::SequenceEnd => (
                "sequence number near its limit",
                "sequence numbers near their limit",
            ),
            Self::ServerUnavailable => ("unavailable server", "unavailable servers"),
            Self::SessionsLost => ("mass expiry of sessions", "mass expiries of sessions"),
            Self::SlowWrites => ("write slowdown", "write slowdowns"),
            Self::StuckHead => ("queue with a stuck head", "queues with a stuck head"),
            Self::TakenLong => ("stuck item", "stuck items"),
            Self::TwoLibraries => (
                "lock shared by two libraries",
                "locks shared by two libraries",
            ),
            Self::UnlistedZnode => ("unlisted znode", "unlisted znodes"),
            Self::WaitingLong => ("long wait", "long waits"),
            Self::WatchesSuccessor => (
                "waiter watching the wrong znode",
                "waiters watching the wrong znode",
            ),
            Self::WedgedSemaphore => ("wedged semaphore", "wedged semaphores"),
            Self::ZxidRunsOut => ("zxid near its end", "zxids near their end"),
            Self::ZxidWentBack => ("rollback of ZooKeeper", "rollbacks of ZooKeeper"),
        }
    }
}

impl Wording for DeadlockAdvice {
    fn sentence(&self) -> String {
        match self {
            Self::ReleaseLock {
                lock,
                holder,
                next_holder,
            } => {
                let next = next_holder.as_ref().map_or_else(String::new, |next| {
                    format!(" {} gets it next.", next.label_among(&[holder]))
                });

                format!(
                    "Release {}, held by {}.{next} This release affects the fewest waiters.",
                    lock.text(),
                    holder.label_in_sentence(next_holder.as_ref().as_slice())
                )
            }
            Self::EndProcess => {
                "The console cannot resolve this with one release. End the process of one of the sessions."
                    .to_owned()
            }
        }
    }
}

impl Wording for DetectionReason {
    fn sentence(&self) -> String {
        match self {
            Self::Layout { libraries, layout } => {
                let libraries: Vec<&str> = libraries.iter().map(Verbatim::text).collect();
                format!(
                    "It has the layout of {}: {}",
                    libraries.join(" or "),
                    layout.text()
                )
            }
            Self::Declared {
                recipe,
                path,
                members,
            } => format!(
                "The configuration declares it as `{}`: the path matches `{}`, and its members are named `{}`.",
                recipe.text(),
                path.text(),
                members.text()
            ),
        }
    }
}

// Locks.

fn deadlock(
    session_count: u32,
    since: Timestamp,
    cycle: &[DeadlockWait],
    advice: &DeadlockAdvice,
) -> String {
    let clients: Vec<&Client> = cycle.iter().map(|wait| &wait.client).collect();
    let describe = |wait: &DeadlockWait| {
        format!(
            "{} holds {} and waits for {}",
            wait.client.label_in_sentence(&clients),
            wait.holds.text(),
            wait.waits_for.text()
        )
    };

    let mut waits: Vec<String> = cycle.iter().map(describe).collect();
    let unnamed = (session_count as usize).saturating_sub(waits.len());
    if unnamed > 0 {
        waits.push(format!("and {unnamed} more"));
    }

    format!(
        "{session_count} sessions have been waiting for each other since {since:#}, and none of them can continue: {}. {}",
        waits.join("; "),
        advice.sentence()
    )
}

fn held_long(hold: &LongHold) -> String {
    let duration = match hold.held_s {
        seconds if !hold.is_exact => format!("up to {}", format_upper_bound(seconds * 1_000)),
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{}m", seconds / 60),
        seconds @ ..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    };
    let usual = hold.usual_ms.map_or_else(String::new, |usual_ms| {
        format!(", usually {}", format_duration(usual_ms.into()))
    });
    let waiters = match hold.waiter_count {
        1 => "1 client waits".to_owned(),
        count => format!("{count} clients wait"),
    };

    format!(
        "{} has held {} for {duration}{usual}. {waiters}.",
        hold.holder.label(),
        hold.lock.text()
    )
}

fn waiting_long(waiter: &Client, since: Timestamp) -> String {
    format!(
        "{} has been waiting for this lock since {since:#}.",
        waiter.label()
    )
}

fn holder_disconnected(holder: &Client, expires: Option<Timestamp>) -> String {
    let end = match expires {
        Some(expires) => format!("at about {expires:#}"),
        None => "when it times out".to_owned(),
    };

    format!(
        "{} holds this lock and has no connection to any server. Unless its client reconnects, its session ends {end}, and the \
         next client gets the lock. Waiting is safer than releasing.",
        holder.label()
    )
}

fn leader_flapping(min_terms: u32, since: Timestamp) -> String {
    format!(
        "The leader has changed at least {min_terms} times since {since:#}, and none has led for a minute. Read the logs of the \
         candidates: they may fail when they take over, or lose their sessions. If they take turns on purpose, mark this as a mutex."
    )
}

fn leaked_contender(
    session: SessionId,
    first: &FactPath,
    second: &FactPath,
    is_holding: bool,
) -> String {
    let consequence = if is_holding {
        ", so the other one remains until the session ends. Restart that client, or release the holder if it does no work."
    } else {
        ". When the other one gets the lock, nobody releases it until the session ends. Restart that client."
    };

    format!(
        "The client of session {session} created both {} and {} for one lock object, because a reply was lost. It knows only one \
         of them{consequence}",
        first.name(),
        second.name()
    )
}

fn self_wait(session: SessionId, waiter: &FactPath, predecessor: Option<&OwnedZnode>) -> String {
    let consequence = match predecessor {
        Some(OwnedZnode { znode, session }) => format!(
            "It queues behind {} of session {session}, which waits for this lock, too. Unless another thread releases the lock, neither \
             session continues. End one of the two processes.",
            znode.name()
        ),
        None => "Either two threads share this session, or one thread waits for itself forever."
            .to_owned(),
    };

    format!(
        "Session {session} holds this lock and also waits for it with the znode {}. {consequence}",
        waiter.name()
    )
}

fn persistent_contender(znode: &FactPath) -> String {
    format!(
        "{} is persistent, so it remains if its client dies. Its data may show who created it. Release it if that client is no longer \
         running.",
        znode.name()
    )
}

fn possibly_abandoned(lease: &FactPath, holder_name: Option<&Excerpt>, since: Timestamp) -> String {
    format!(
        "{} has held a persistent lease since {since:#}. It may be abandoned: ZooKeeper keeps the lease when its client dies. If the \
         client is no longer running, release {}.",
        holder_name.map_or("A client without an identifier", Excerpt::text),
        lease.name()
    )
}

fn lease_ended(end: &Excerpt) -> String {
    format!(
        "The lease ended at {}, according to its holder's clock. The next client that requests it gets it.",
        end.text()
    )
}

fn lease_valid(end: &Excerpt) -> String {
    format!(
        "The lease is valid until {}, according to its holder's clock. It does not end with the holder's session.",
        end.text()
    )
}

fn wedged_semaphore(lease: &FactPath, since: Timestamp) -> String {
    format!(
        "This semaphore is stuck: a lease was returned, but {} has been pending since at least {since:#}. Two clients have created leases \
         at the same time and wait for each other, because a znode of `locks` was deleted, or because the maximum number of leases \
         was reduced. Delete the pending lease, and wait for the next finding before you delete another one.",
        lease.name()
    )
}

fn blocked_semaphore(waiter: &Client, znode: &FactPath, since: Timestamp) -> String {
    format!(
        "{} is the first waiter of this semaphore and has not taken its turn since at least {since:#}. A working client does that at \
         once, so this one has probably forgotten its znode after a lost connection. No other client gets a lease, even a free one. \
         Restart that client, or delete {}.",
        waiter.label(),
        znode.name()
    )
}

fn without_session(znode: &FactPath, session: SessionId) -> String {
    format!(
        "{} is the holder or leader, but its session {session} no longer exists, according to two reports of the servers. ZooKeeper \
         has failed to delete the znode with its session, so it never expires and no client takes over. Delete it.",
        znode.name()
    )
}

fn released_holder(
    lock: &FactPath,
    kind: LockKind,
    holder: &Client,
    address: Option<&Verbatim>,
    released: Timestamp,
    is_confirmed: bool,
) -> String {
    let address = address.map_or_else(String::new, |address| format!(" at {}", address.text()));
    let session = if is_confirmed {
        "Its session lives on, so"
    } else {
        "The console cannot see whether its session lives on. If it does,"
    };
    let risk = match kind {
        LockKind::Election => "act as the leader",
        _ => "work as if it held the lock",
    };

    format!(
        "{}{address} was released from {} at {released:#}. {session} it may still {risk}. Stop its process, or dismiss this note.",
        holder.text(),
        lock.text()
    )
}

fn contenders_give_up(holder: &Client, since: Timestamp) -> String {
    format!(
        "{} keeps this lock while other clients try to acquire it and give up, again and again since {since:#}. They do not stay in \
         the queue, but the directory's counters show their attempts. If the holder hangs or has forgotten the lock, restart its client.",
        holder.label()
    )
}

// Watches.

fn never_wakes(waiter: &Client, znode: &FactPath) -> String {
    format!(
        "{} waits with the znode {} but does not watch its predecessor, according to two reports of its server. It never wakes up, and blocks the \
         lock once it is first. Restart its client.",
        waiter.label(),
        znode.name()
    )
}

fn predecessor_gone(waiter: &Client, znode: &FactPath, watched: &FactPath) -> String {
    format!(
        "{} waits with the znode {} and watches {}, which no longer exists, so it never wakes up. Restart its client.",
        waiter.label(),
        znode.name(),
        watched.name()
    )
}

fn watches_successor(
    waiter: &Client,
    znode: &FactPath,
    watched: &FactPath,
    has_fix: bool,
) -> String {
    let watched = watched.name();
    let advice = if has_fix {
        format!("Delete {watched}, or end its session")
    } else {
        format!("End the session of {watched}")
    };

    format!(
        "{} waits with the znode {} and watches {watched}, which is behind it and waits for it, so neither continues (a bug in kazoo before 2.9). \
         {advice}, and update kazoo.",
        waiter.label(),
        znode.name()
    )
}

fn holder_waits(holder: &Client) -> String {
    format!(
        "{} looks like the holder, but ZooKeeper's watches show that it waits for another client. So this lock has another \
         recipe, and its holder is unknown. Declare the recipe.",
        holder.label()
    )
}

fn two_libraries(first: &Client, second: &Client, exclusion: Exclusion) -> String {
    let state = match exclusion {
        Exclusion::Waits => {
            "The second waits for the first, but in the opposite order both might hold."
        }
        Exclusion::BothHold => {
            "Both hold it: ZooKeeper's watches show that the second waits for nobody. Stop one of the two applications."
        }
        Exclusion::Unknown => {
            "Both may hold it: no watch shows that the second waits. Check both applications, and delete neither znode."
        }
    };

    format!(
        "Two libraries use this lock: first {}, then {}. {state} Use one library, or make each recognise the other's znodes \
         (`extra_lock_patterns` in kazoo).",
        first.label_among(&[second]),
        second.label_in_sentence(&[first])
    )
}

fn phantom_waiter(session: SessionId, watched: &FactPath) -> String {
    format!(
        "Session {session} watches {} but has no znode here. Most likely it stopped waiting after a timeout, or it only observes \
         the lock. If its znode was deleted while it waited, it queues again at the tail when it wakes up, or takes the lock \
         without a znode (go-zookeeper).",
        watched.name()
    )
}

fn herd(znode: &FactPath, session_count: u32) -> String {
    format!(
        "{session_count} sessions watch {}. When it changes, all of them wake up and send requests at the same time, and almost all have \
         to wait again.",
        znode.name()
    )
}

// Queues.

/// The usual advice does not apply to a protected queue.
fn queue_advice(protection: Option<&Protection>, usual: &str) -> String {
    protection.map_or_else(|| usual.to_owned(), Wording::sentence)
}

fn no_consumer(
    since: Timestamp,
    first_item: &FactPath,
    created: Timestamp,
    protection: Option<&Protection>,
) -> String {
    let advice = queue_advice(
        protection,
        "Start a consumer, or find out why it does not take this item.",
    );

    format!(
        "No item has left this queue since {since:#}, and there is no sign of a consumer. The first item is {}, created at {created:#}. {advice}",
        first_item.name()
    )
}

fn queue_grows(
    since: Timestamp,
    until: Timestamp,
    added: u32,
    removed: u32,
    protection: Option<&Protection>,
) -> String {
    let advice = queue_advice(protection, "Add consumers, or find out why they are slow.");

    format!(
        "Grows by {}. That is the average since {since:#}. {advice}",
        growth_rate(since.millis_until(until), added, removed)
    )
}

/// `6 a minute: 60 in, 54 out`, with a longer unit if the growth is slow.
pub(super) fn growth_rate(millis: u64, added: u32, removed: u32) -> String {
    const DAY: (&str, u64) = ("a day", 86_400_000);
    const UNITS: [(&str, u64); 2] = [("a minute", 60_000), ("an hour", 3_600_000)];

    let millis = millis.max(1);
    let rate = |count: u32, unit_ms: u64| (u64::from(count) * unit_ms + millis / 2) / millis;
    let surplus = added.saturating_sub(removed);
    let mut units = UNITS.into_iter();
    let unit = units.find(|(_, unit_ms)| rate(surplus, *unit_ms) >= 2);
    let (unit, unit_ms) = unit.unwrap_or(DAY);

    // Rounding all three numbers would make them disagree.
    let growth = rate(surplus, unit_ms);
    let out = rate(removed, unit_ms);
    format!("{growth} {unit}: {} in, {out} out", out + growth)
}

fn stuck_head(item: &FactPath, since: Timestamp, protection: Option<&Protection>) -> String {
    let advice = queue_advice(
        protection,
        "Look at its data, and move it to the end of the queue if it blocks a consumer.",
    );

    format!(
        "{} has been the first item of this queue since {since:#}, while others behind it have left. Its consumer hangs, is slow, or \
         cannot process it. {advice}",
        item.name()
    )
}

fn taken_item(claim: &ItemClaim, state: &str) -> String {
    let consumer = match (claim.session, &claim.address) {
        (Some(session), Some(address)) => format!("{} (session {session})", address.text()),
        (Some(session), None) => format!("session {session}"),
        (None, _) => "an unknown consumer".to_owned(),
    };

    let explanation = match claim.activity {
        ConsumerActivity::Disconnected => {
            "The session has no connection; the item is free again when it expires."
        }
        ConsumerActivity::Idle => {
            "The session sends nothing but pings: the consumer is still working, or has forgotten the item."
        }
        ConsumerActivity::Unknown => {
            "Check the consumer. The item is free again when it is given back or the session ends."
        }
    };

    format!(
        "{} {state}: {consumer} took it at {:#}. {explanation}",
        claim.item.name(),
        claim.since
    )
}

fn orphaned_claim(count: u32, example: &FactPath) -> String {
    let example = example.name();
    let problem = match count {
        1 => format!("{example} is marked as taken but no longer exists"),
        _ => {
            format!("{count} items are marked as taken but no longer exist, for example {example}")
        }
    };

    format!(
        "{problem}. Either the item was deleted while its consumer processed it, or the consumer did not delete its claim. The claim is \
         deleted when the session of the consumer ends."
    )
}

fn poison_loop(item: &FactPath, retries: u32, since: Timestamp, evidence: RetryEvidence) -> String {
    let (verdict, cause) = match evidence {
        RetryEvidence::Claims => ("is", ""),
        RetryEvidence::SameDataAtOnce => {
            ("is likely", " The same data returns each time it leaves.")
        }
        RetryEvidence::SameDataLater => (
            "may be",
            " Either its consumer fails and puts it back, or a producer adds the same data regularly.",
        ),
    };

    format!(
        "{} {verdict} a poison item: it was retried at least {retries} times since {since:#}.{cause} Look at its data, and move it to \
         the dead letters if it cannot be processed.",
        item.name()
    )
}

fn growing_name(item: &FactPath) -> String {
    format!(
        "{} ends with several sequence numbers: a consumer returned this item, and another number was appended to its name \
         (CURATOR-56). Consumers ignore it now. Add its data as a new item, and delete this one.",
        item.name()
    )
}

// Directories.

fn foreign_child(
    example: Option<&FactPath>,
    is_only: bool,
    expected_creator: Creator,
    effect: &ForeignChildEffect,
) -> String {
    let example = example.map(FactPath::name);
    let consequence = match effect {
        ForeignChildEffect::BlocksLock { library } => {
            return format!(
                "{} is not a contender, but {} takes it for the holder, because it sorts first. No client can acquire this lock \
                 until you delete that znode.",
                example.unwrap_or("A child"),
                library.text()
            );
        }
        ForeignChildEffect::MayBeContender => {
            "It has a sequence number, so it may hold this lock for another application, and block the other clients. Find that application \
             before you change anything."
        }
        ForeignChildEffect::SortsLast => "It sorts after the contenders, so the lock still works.",
        ForeignChildEffect::FailsGoLock => {
            "go-zookeeper expects a number at the end of every name. Without one, its Lock() fails and leaves its own znode behind. \
             Delete the child."
        }
        ForeignChildEffect::FailsLeaderElectionSupport => {
            "LeaderElectionSupport reads a number in every name and fails on this one. If you use it, delete the child."
        }
        ForeignChildEffect::IgnoredByKazoo => "kazoo ignores such children.",
        ForeignChildEffect::CountsAsLease => {
            "kazoo counts every child as a lease, so fewer clients than allowed can hold the semaphore. Delete the child."
        }
        ForeignChildEffect::TakenAsItem => {
            "kazoo's consumers take it like an item. Delete the child."
        }
        ForeignChildEffect::IgnoredByConsumers => "Consumers ignore such children.",
        ForeignChildEffect::NotDeclared => {
            "Its name does not match `members` of the declared recipe, or its number is invalid."
        }
        ForeignChildEffect::Unknown => "It is not known how this library treats it.",
    };

    let (children, example) = match (is_only, example) {
        (true, Some(name)) => ("a child", format!(": {name}")),
        (true, None) => ("a child", String::new()),
        (false, Some(name)) => ("children", format!(", for example {name}")),
        (false, None) => ("children", String::new()),
    };
    let creator = match expected_creator {
        Creator::Contender => "contender",
        Creator::Producer => "producer",
    };

    format!("This directory has {children} that no {creator} created{example}. {consequence}")
}

fn left_over_directories(count: u32, example: &FactPath, created: Timestamp) -> String {
    format!(
        "This directory contains {count} empty directories of unused locks, for example {}, created at {created:#}. Their library never \
         deletes them, and they use memory on every server. Delete those whose names will not be used again, or create them as \
         containers.",
        example.name()
    )
}

fn list_size(percent: u32, full_in: Option<Period>) -> String {
    let size = if percent < 100 {
        format!("has reached {percent} % of the 1 MB that a Java client accepts by default")
    } else {
        "exceeds the 1 MB that a Java client accepts by default, so getChildren fails".to_owned()
    };

    let estimate = super::time_to_limit(full_in);

    format!(
        "The list of this directory's children {size}. Let consumers catch up, or raise -Djute.maxbuffer on every client.{estimate}"
    )
}

fn sequence_end(next: u32, last: u32, holder_count: u32) -> String {
    const EFFECT: &str = "Clients that use one name then fail to create their znode, and all clients of a kazoo lock hold it at once.";

    let problem = if holder_count > 0 {
        format!(
            "{holder_count} clients hold this lock at the same time. Its sequence numbers are used up, so all have the number {last}, \
             and none waits for another."
        )
    } else if next < last {
        format!(
            "The next child here gets the number {next}. At {last} the numbers stop growing. {EFFECT}"
        )
    } else {
        format!("The sequence numbers of this directory are used up, and stay at {last}. {EFFECT}")
    };

    format!("{problem} Delete and recreate this directory while nobody uses it.")
}

fn zxid_went_back(at: Timestamp, from: Zxid, to: Zxid) -> String {
    format!(
        "ZooKeeper went back to an earlier state, noticed at {at:#}: its zxid was {from} and is now {to}. It was probably restored from a \
         backup. Clients may believe that they hold locks that they have lost, and finished items may be back in their queues. Restart the \
         clients that were connected before."
    )
}
