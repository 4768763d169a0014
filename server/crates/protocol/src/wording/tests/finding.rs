use strum::IntoEnumIterator as _;

use super::{CLIENT_NAME, DATA_TIME, assert_sentences, client, path, session, znode};
use crate::fact::{Client, Excerpt, RecipeText, Verbatim};
use crate::finding::{
    ConsumerActivity, Creator, DeadlockAdvice, DeadlockWait, Exclusion, FindingCode, FindingFact,
    ForeignChildEffect, ItemClaim, LongHold, OwnedZnode, Period, QuotaUnit, RefusedHost,
    RetryEvidence, SplitEvidence,
};
use crate::protection::Protection;
use crate::recipe::DetectionReason;
use crate::{Finding, FindingScope, LockKind, SessionId, Severity, Timestamp, Zxid};

const SINCE: Timestamp = Timestamp(1_798_247_826_000);
const OTHER_SESSION: SessionId = SessionId(0x0100_0000_0000_002b);
const HOLDER: &str = "locks/pay/lock-0000000007";
const WAITER: &str = "locks/pay/lock-0000000009";
const ITEM: &str = "jobs/entry-0000000003";

fn unnamed_client() -> Client {
    Client::new(&znode(WAITER), None, Some(OTHER_SESSION))
}

fn release_advice(next_holder: Option<Client>) -> DeadlockAdvice {
    DeadlockAdvice::ReleaseLock {
        lock: path("locks/pay"),
        holder: client(),
        next_holder,
    }
}

fn deadlocks() -> Vec<FindingFact> {
    let wait = |client, holds, waits_for| DeadlockWait {
        client,
        holds: path(holds),
        waits_for: path(waits_for),
    };

    let deadlock = |session_count, advice| FindingFact::Deadlock {
        session_count,
        since: SINCE,
        cycle: vec![
            wait(client(), "locks/pay", "locks/ship"),
            wait(unnamed_client(), "locks/ship", "locks/pay"),
        ],
        advice,
    };

    vec![
        deadlock(2, release_advice(Some(unnamed_client()))),
        deadlock(12, DeadlockAdvice::EndProcess),
    ]
}

fn holders() -> Vec<FindingFact> {
    let hold = |is_exact, held_s, usual_ms, waiter_count| LongHold {
        lock: path("locks/pay"),
        holder: client(),
        since: SINCE,
        is_exact,
        held_s,
        usual_ms,
        waiter_count,
    };
    let held = |hold| FindingFact::HeldLong { hold };
    let disconnected = |expires| FindingFact::HolderDisconnected {
        holder: client(),
        expires,
    };
    let abandoned = |holder_name| FindingFact::PossiblyAbandoned {
        lease: path("slots/8f3a"),
        holder_name,
        since: SINCE,
    };
    let two_libraries = |exclusion| FindingFact::TwoLibraries {
        first: client(),
        second: client(),
        exclusion,
    };
    let published = |first_candidate| FindingFact::PublishedLeaderDiffers {
        application: Verbatim::new("Solr"),
        role: Verbatim::new("overseer"),
        published: Client::new(&znode("overseer_elect/leader"), None, Some(OTHER_SESSION)),
        first_candidate,
        since: SINCE,
        fix: RecipeText::new("Restart its node."),
    };
    let released = |kind, address, is_confirmed| FindingFact::ReleasedHolderAlive {
        lock: path("locks/pay"),
        kind,
        holder: client(),
        address,
        released: SINCE,
        is_confirmed,
    };
    let end = || Excerpt::new(&znode("nightly/lease_holder"), DATA_TIME);

    vec![
        held(hold(true, 720, Some(400), 19)),
        held(hold(true, 30, None, 1)),
        held(hold(false, 10_800, None, 2)),
        held(hold(false, 259_200, None, 2)),
        FindingFact::HeldLongOrElection {
            hold: hold(true, 720, None, 1),
        },
        FindingFact::LeaderFlapping {
            min_terms: 20,
            since: SINCE,
        },
        published(Some(client())),
        published(None),
        released(
            LockKind::Election,
            Some(Verbatim::new("10.0.0.7:51234")),
            true,
        ),
        released(LockKind::Mutex, None, false),
        disconnected(Some(SINCE)),
        disconnected(None),
        FindingFact::HolderWaits { holder: client() },
        FindingFact::HolderWithoutSession {
            znode: path(HOLDER),
            session: session(),
        },
        FindingFact::ContendersGiveUp {
            holder: client(),
            since: SINCE,
        },
        two_libraries(Exclusion::Waits),
        two_libraries(Exclusion::BothHold),
        two_libraries(Exclusion::Unknown),
        abandoned(Some(Excerpt::new(&znode("slots/8f3a"), CLIENT_NAME))),
        abandoned(None),
        FindingFact::LeaseEnded { end: end() },
        FindingFact::LeaseValid { end: end() },
        FindingFact::PersistentContender {
            znode: path(HOLDER),
        },
    ]
}

fn waiters() -> Vec<FindingFact> {
    let leaked = |is_holding| FindingFact::LeakedContender {
        session: session(),
        first: path(HOLDER),
        second: path(WAITER),
        is_holding,
    };
    let self_wait = |predecessor| FindingFact::SelfWait {
        session: session(),
        waiter: path(WAITER),
        predecessor,
    };
    let watches_successor = |has_fix| FindingFact::WatchesSuccessor {
        waiter: client(),
        znode: path(HOLDER),
        watched: path(WAITER),
        has_fix,
    };

    vec![
        FindingFact::WaitingLong {
            waiter: client(),
            since: SINCE,
        },
        leaked(true),
        leaked(false),
        self_wait(None),
        self_wait(Some(OwnedZnode {
            znode: path("locks/pay/lock-0000000008"),
            session: OTHER_SESSION,
        })),
        watches_successor(true),
        watches_successor(false),
        FindingFact::NeverWakes {
            waiter: client(),
            znode: path(WAITER),
        },
        FindingFact::PredecessorGone {
            waiter: unnamed_client(),
            znode: path(WAITER),
            watched: path(HOLDER),
        },
        FindingFact::PhantomWaiter {
            session: session(),
            watched: path(HOLDER),
        },
        FindingFact::Herd {
            znode: path(HOLDER),
            session_count: 30,
        },
        FindingFact::BlockedSemaphore {
            waiter: client(),
            znode: path(WAITER),
            since: SINCE,
        },
        FindingFact::WedgedSemaphore {
            lease: path("uploads/leases/lease-0000000004"),
            since: SINCE,
        },
    ]
}

fn applications() -> Vec<FindingFact> {
    let application = || Verbatim::new("Kafka");
    let fix = || RecipeText::new("Restart it.");
    let blocked = |is_running, waiting| FindingFact::BlockedQueue {
        application: application(),
        item: path(ITEM),
        host: Excerpt::new(&znode(ITEM), CLIENT_NAME),
        since: SINCE,
        is_running,
        waiting,
        fix: fix(),
    };
    let persistent = |count| FindingFact::PersistentRegistration {
        application: application(),
        example: path("brokers/ids/7"),
        count,
        fix: fix(),
    };

    vec![
        blocked(true, 1),
        blocked(false, 3),
        persistent(1),
        persistent(2),
        FindingFact::Backlog {
            application: application(),
            unit: Verbatim::new("topic"),
            oldest: path("admin/delete_topics/orders"),
            worker: None,
            count: 2,
            since: SINCE,
            fix: fix(),
        },
        FindingFact::DeadMemberHasWork {
            application: application(),
            shard: path("sharding/1"),
            member: Excerpt::new(&znode(ITEM), CLIENT_NAME),
            since: SINCE,
            fix: fix(),
        },
        FindingFact::JobBlocked {
            application: application(),
            shard: path("sharding/1"),
            member: Excerpt::new(&znode(ITEM), CLIENT_NAME),
            since: SINCE,
            fix: fix(),
        },
        FindingFact::NoProvider {
            applications: Some(super::excerpt()),
            application: application(),
            service: path("com.example.Stock"),
            consumer_count: 1,
            since: SINCE,
            fix: fix(),
        },
        FindingFact::PartWithoutLeader {
            application: application(),
            unit: Verbatim::new("partition"),
            part: path(ITEM),
            name: Excerpt::new(&znode(ITEM), CLIENT_NAME),
            count: 3,
            since: SINCE,
            fix: fix(),
        },
        FindingFact::NoLeader {
            application: application(),
            role: Verbatim::new("controller"),
            member: Client::new(&znode("brokers/ids/7"), None, None),
            since: SINCE,
            fix: fix(),
        },
        FindingFact::InactiveMember {
            application: application(),
            member: path("brokers/ids/7"),
            since: SINCE,
            fix: fix(),
        },
    ]
}

fn queues() -> Vec<FindingFact> {
    let protection = || {
        Some(Protection::OtherApplication {
            application: Verbatim::new("Solr"),
            fix: RecipeText::new("It belongs to another application."),
        })
    };
    let no_consumer = |protection| FindingFact::NoConsumer {
        since: SINCE,
        first_item: path(ITEM),
        created: SINCE,
        protection,
    };
    let stuck_head = |protection| FindingFact::StuckHead {
        item: path(ITEM),
        since: SINCE,
        protection,
    };
    let grows = |minutes: i64, added, removed, protection| FindingFact::QueueGrows {
        since: SINCE,
        until: Timestamp(SINCE.0 + minutes * 60_000),
        added,
        removed,
        protection,
    };
    let claim = |session, address: Option<&str>, activity| ItemClaim {
        item: path(ITEM),
        since: SINCE,
        session,
        address: address.map(Verbatim::new),
        activity,
    };
    let orphans = |count| FindingFact::OrphanedClaim {
        count,
        example: path(ITEM),
    };
    let poison = |evidence| FindingFact::PoisonLoop {
        item: path(ITEM),
        min_retries: 200,
        since: SINCE,
        evidence,
    };

    vec![
        no_consumer(None),
        no_consumer(protection()),
        stuck_head(None),
        stuck_head(protection()),
        grows(10, 600, 540, None),
        grows(120, 90, 60, protection()),
        grows(2_880, 100, 70, None),
        FindingFact::ConsumerDisconnected {
            claim: claim(Some(session()), None, ConsumerActivity::Disconnected),
        },
        FindingFact::TakenLong {
            claim: claim(
                Some(session()),
                Some("10.2.0.7:51234"),
                ConsumerActivity::Idle,
            ),
        },
        FindingFact::TakenLong {
            claim: claim(None, None, ConsumerActivity::Unknown),
        },
        orphans(1),
        orphans(3),
        poison(RetryEvidence::Claims),
        poison(RetryEvidence::SameDataAtOnce),
        poison(RetryEvidence::SameDataLater),
        FindingFact::GrowingName {
            item: path("jobs/queue-00000000030000000008"),
        },
    ]
}

fn foreign_children() -> Vec<FindingFact> {
    let foreign = |expected_creator, effect| FindingFact::ForeignChild {
        example: Some(path("locks/pay/config")),
        is_only: true,
        expected_creator,
        effect,
    };

    let in_locks = [
        ForeignChildEffect::BlocksLock {
            library: Verbatim::new("Curator"),
        },
        ForeignChildEffect::SortsLast,
        ForeignChildEffect::FailsGoLock,
        ForeignChildEffect::FailsLeaderElectionSupport,
        ForeignChildEffect::IgnoredByKazoo,
        ForeignChildEffect::CountsAsLease,
        ForeignChildEffect::NotDeclared,
        ForeignChildEffect::Unknown,
        ForeignChildEffect::MayBeContender,
    ];
    let ignored = |is_only, example| FindingFact::ForeignChild {
        example,
        is_only,
        expected_creator: Creator::Producer,
        effect: ForeignChildEffect::IgnoredByConsumers,
    };

    let mut facts = Vec::from(in_locks.map(|effect| foreign(Creator::Contender, effect)));
    facts.push(foreign(Creator::Producer, ForeignChildEffect::TakenAsItem));
    facts.extend([
        ignored(false, Some(path("jobs/config"))),
        ignored(false, None),
        ignored(true, None),
    ]);
    facts
}

fn directories() -> Vec<FindingFact> {
    let list_size = |percent, full_in| FindingFact::ListSize { percent, full_in };
    let sequence_end = |next, holder_count| FindingFact::SequenceEnd {
        next,
        last: 2_147_483_647,
        holder_count,
    };

    vec![
        list_size(70, Some(Period::Week)),
        list_size(80, Some(Period::Day)),
        list_size(90, Some(Period::Hour)),
        list_size(100, None),
        sequence_end(2_000_000_001, 0),
        sequence_end(2_147_483_647, 0),
        sequence_end(2_147_483_647, 3),
        FindingFact::LeftOverDirectories {
            count: 55,
            example: path("locks/order-17"),
            created: SINCE,
        },
        FindingFact::ZxidWentBack {
            at: SINCE,
            from: Zxid(0x2_0000_0040),
            to: Zxid(0x1_0000_0007),
        },
    ]
}

fn servers() -> Vec<FindingFact> {
    let server = || Verbatim::new("zk2:2181");
    let down = |answering| FindingFact::EnsembleDown {
        since: SINCE,
        answering,
    };
    let unavailable = |is_running| FindingFact::ServerUnavailable {
        server: server(),
        since: SINCE,
        is_running,
    };
    let quota = |unit, is_hard| FindingFact::QuotaNearlyFull {
        znode: path("jobs"),
        percent: 93,
        limit: 1_000,
        unit,
        is_hard,
    };

    vec![
        down(0),
        down(1),
        unavailable(false),
        unavailable(true),
        FindingFact::QuorumAtRisk {
            available: 2,
            voters: 3,
        },
        FindingFact::FollowerLags {
            server: server(),
            since: SINCE,
        },
        FindingFact::RequestsPileUp {
            server: server(),
            since: SINCE,
            min_outstanding: 100,
        },
        FindingFact::MixedVersions {
            versions: ["3.8.0", "3.9.5"].map(Verbatim::new).into(),
        },
        quota(QuotaUnit::Znodes, true),
        quota(QuotaUnit::Bytes, false),
    ]
}

fn sick_servers() -> Vec<FindingFact> {
    let server = || Verbatim::new("zk2:2181");
    let servers = || vec![Verbatim::new("zk1:2181"), server()];
    let host = || Verbatim::new("10.4.2.31");

    let refused = |host| FindingFact::ConnectionLimit {
        server: server(),
        since: SINCE,
        host,
    };
    let separate = |evidence| FindingFact::SeparateServers {
        servers: servers(),
        since: SINCE,
        evidence,
    };
    let slow = |is_disk| FindingFact::SlowWrites {
        servers: servers(),
        since: SINCE,
        seconds: 4,
        is_disk,
    };
    let zxid = |ends_in| FindingFact::ZxidRunsOut {
        leader: server(),
        percent: 99,
        ends_in,
    };

    vec![
        refused(RefusedHost::AtLimit {
            host: host(),
            limit: 60,
        }),
        refused(RefusedHost::Busiest { host: host() }),
        refused(RefusedHost::Console),
        refused(RefusedHost::NoneAtLimit),
        refused(RefusedHost::Unknown),
        separate(SplitEvidence::Standalone),
        separate(SplitEvidence::Leaders),
        separate(SplitEvidence::OtherEnsemble),
        slow(true),
        slow(false),
        zxid(Some(Period::Hour)),
        zxid(None),
        FindingFact::FilesRunOut {
            server: server(),
            since: SINCE,
            limit: 1_024,
        },
        FindingFact::NeverPurged {
            server: server(),
            since: SINCE,
            size_gb: 38,
        },
        FindingFact::RequestsThrottled {
            server: server(),
            since: SINCE,
        },
        FindingFact::SessionsLost {
            since: SINCE,
            count: 174,
        },
        FindingFact::UnlistedZnode {
            znode: path("lock-0000000007"),
            session: session(),
            server: server(),
        },
    ]
}

fn examples() -> Vec<FindingFact> {
    let groups = [
        sick_servers(),
        deadlocks(),
        holders(),
        waiters(),
        queues(),
        applications(),
        foreign_children(),
        directories(),
        servers(),
    ];
    groups.concat()
}

#[test]
fn findings_have_sentences() {
    assert_sentences("findings", examples());
}

#[test]
fn findings_have_titles_and_past_sentences() {
    let line = |fact| {
        let about = FindingScope::Lock(znode("locks/pay"));
        let finding = Finding::new(fact, Severity::Warn, about, Vec::new());
        format!("{} | {}\n", finding.title(), finding.past_sentence())
    };
    let mut lines: Vec<String> = examples().into_iter().map(line).collect();
    lines.dedup();

    insta::with_settings!({ snapshot_path => "../snapshots", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("past_findings", lines.concat());
    });
}

#[test]
fn summaries_have_at_most_25_words() {
    for fact in examples() {
        let about = FindingScope::Lock(znode("locks/pay"));
        let finding = Finding::new(fact, Severity::Warn, about, Vec::new());

        for summary in [finding.summary(), finding.past_summary()] {
            assert!(summary.split(' ').count() <= 25, "{summary}");
        }
    }
}

#[test]
fn findings_have_names() {
    let line = |code: FindingCode| {
        let (one, several) = code.names();
        format!("{code}: 1 {one}, 2 {several}\n")
    };
    let listing: String = FindingCode::iter().map(line).collect();

    insta::with_settings!({ snapshot_path => "../snapshots", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("finding_names", listing);
    });
}

#[test]
fn deadlock_advice_has_sentences() {
    let examples = vec![
        release_advice(Some(unnamed_client())),
        release_advice(None),
        DeadlockAdvice::EndProcess,
    ];
    assert_sentences("deadlock_advice", examples);
}

#[test]
fn detection_reasons_have_sentences() {
    let examples = vec![
        DetectionReason::Layout {
            libraries: ["kazoo.Lock", "kazoo.Election"].map(Verbatim::new).into(),
            layout: RecipeText::new("`<32 hex>__lock__<seq>`: the lowest number holds."),
        },
        DetectionReason::Declared {
            recipe: Verbatim::new("orders"),
            path: Verbatim::new("/orders/*"),
            members: Verbatim::new(r"w-(?<sequence>\d+)"),
        },
    ];
    assert_sentences("detection_reasons", examples);
}

#[test]
fn only_namesakes_are_named_with_their_sessions() {
    let advice = |name| {
        let next = Client::new(&znode(WAITER), Some(name), Some(OTHER_SESSION));
        crate::wording::Wording::sentence(&release_advice(Some(next)))
    };

    assert_eq!(advice("other").matches("(session 0x").count(), 0);
    assert_eq!(advice(CLIENT_NAME).matches("(session 0x").count(), 2);
}
