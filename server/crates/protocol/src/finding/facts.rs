//! The fact of each finding, and the advice for a deadlock.

use crate::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim, fact};
use crate::protection::Protection;
use crate::{LockKind, SessionId, Timestamp, Zxid};

// The variants are in alphabetical order, because lists of findings are sorted by their codes.
fact!(
    #[code(FindingCode)]
    /// A problem with its evidence. It has start times and rounded numbers, so that it does not change every second.
    pub enum FindingFact {
        /// Work of an application waits, outside a queue of its own.
        Backlog {
            application: Verbatim,
            /// The application's name for one piece of work, such as `ledger`.
            unit: Verbatim,
            oldest: FactPath,
            /// The member or the peer that should take the work, if the tree names it.
            worker: Option<Excerpt>,
            count: u32,
            /// Since when the console has seen no progress.
            since: Timestamp,
            fix: RecipeText,
        },
        /// One host does not finish an item of an application's queue, so later items wait.
        BlockedQueue {
            application: Verbatim,
            item: FactPath,
            host: Excerpt,
            since: Timestamp,
            /// Whether the host has started the item.
            is_running: bool,
            /// The number of later items that wait for the host.
            waiting: u32,
            fix: RecipeText,
        },
        /// The first waiter of a semaphore does not take its turn, and blocks all others.
        BlockedSemaphore {
            waiter: Client,
            znode: FactPath,
            since: Timestamp,
        },
        /// A server refuses new connections, usually those of one host.
        ConnectionLimit {
            server: Verbatim,
            since: Timestamp,
            host: RefusedHost,
        },
        /// The consumer that has taken an item has no connection.
        ConsumerDisconnected { claim: ItemClaim },
        /// A lock keeps its holder while other clients try to acquire it and give up.
        ContendersGiveUp {
            holder: Client,
            /// When the console saw the first of these attempts.
            since: Timestamp,
        },
        /// Work of an application belongs to a member that has no session.
        DeadMemberHasWork {
            application: Verbatim,
            /// The first of its shards.
            shard: FactPath,
            member: Excerpt,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// Sessions wait for each other.
        Deadlock {
            session_count: u32,
            since: Timestamp,
            /// The first eight sessions of the cycle.
            cycle: Vec<DeadlockWait>,
            advice: DeadlockAdvice,
        },
        /// The ensemble has no leader, or none of its servers answers.
        EnsembleDown {
            since: Timestamp,
            /// The number of servers that answer, although they have no quorum.
            answering: u32,
        },
        /// A server uses at least 90 % of its file descriptors.
        FilesRunOut {
            server: Verbatim,
            since: Timestamp,
            limit: u64,
        },
        /// A follower or an observer lacks transactions that the leader has had for seconds.
        FollowerLags { server: Verbatim, since: Timestamp },
        /// A lock or queue has a child that its clients did not create.
        ForeignChild {
            /// `null` if none was among the sampled children.
            example: Option<FactPath>,
            is_only: bool,
            expected_creator: Creator,
            effect: ForeignChildEffect,
        },
        /// Curator has appended another sequence number to the name of an item (CURATOR-56).
        GrowingName { item: FactPath },
        /// A lock with waiters has had one holder for longer than the threshold.
        HeldLong { hold: LongHold },
        /// The same, where nothing tells a stuck lock from a healthy election.
        HeldLongOrElection { hold: LongHold },
        /// Many sessions watch one znode of a lock.
        Herd { znode: FactPath, session_count: u32 },
        /// The holder of a lock with waiters has no connection.
        HolderDisconnected {
            holder: Client,
            expires: Option<Timestamp>,
        },
        /// The apparent holder watches another contender, so the lock has another recipe.
        HolderWaits { holder: Client },
        /// The ephemeral znode of a holder or leader has outlived its session.
        HolderWithoutSession { znode: FactPath, session: SessionId },
        /// A member of an application is registered, but not running.
        InactiveMember {
            application: Verbatim,
            member: FactPath,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// An application cannot assign its work until one member has finished a shard.
        JobBlocked {
            application: Verbatim,
            shard: FactPath,
            member: Excerpt,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// An election has had many short terms in a row.
        LeaderFlapping {
            /// Rounded down to a multiple of the threshold.
            min_terms: u32,
            since: Timestamp,
        },
        /// One `Lock` object of kazoo has created two contenders (kazoo#732).
        LeakedContender {
            session: SessionId,
            first: FactPath,
            second: FactPath,
            /// Whether the first one holds the lock.
            is_holding: bool,
        },
        /// A lease with a fixed end has ended.
        LeaseEnded { end: Excerpt },
        /// A lease with a fixed end is valid.
        LeaseValid { end: Excerpt },
        /// A directory has many empty directories of unused locks.
        LeftOverDirectories {
            count: u32,
            example: FactPath,
            created: Timestamp,
        },
        /// The list of a directory's children approaches the reply limit of Java clients.
        ListSize {
            /// The size in percent of the limit: 70, 80, 90, or 100 for everything above the limit.
            percent: u32,
            /// How soon a growing queue reaches the limit.
            full_in: Option<Period>,
        },
        /// The servers run different versions.
        MixedVersions { versions: Vec<Verbatim> },
        /// The snapshots and logs of a server grow, and none is deleted.
        NeverPurged {
            server: Verbatim,
            since: Timestamp,
            /// Their size, rounded down.
            size_gb: u64,
        },
        /// A waiter has no watch.
        NeverWakes { waiter: Client, znode: FactPath },
        /// No item has left a queue for longer than the threshold.
        NoConsumer {
            since: Timestamp,
            first_item: FactPath,
            created: Timestamp,
            /// Why the queue should be left alone, if it belongs to another application.
            protection: Option<Protection>,
        },
        /// Members of an application are alive, and none of them leads.
        NoLeader {
            application: Verbatim,
            /// The application's name for its leader.
            role: Verbatim,
            /// One of the live members.
            member: Client,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// Clients of an application use a service that no member provides.
        NoProvider {
            application: Verbatim,
            /// The applications that have provided it, if the registry names them.
            applications: Option<Excerpt>,
            service: FactPath,
            consumer_count: u32,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// Consumers have claims on items that do not exist.
        OrphanedClaim { count: u32, example: FactPath },
        /// Parts of a running application have no leader, because none of their replicas is alive.
        PartWithoutLeader {
            application: Verbatim,
            /// The application's name for a part, such as `partition`.
            unit: Verbatim,
            /// The znode of the first part.
            part: FactPath,
            /// That part as the application names it, such as `orders-0`.
            name: Excerpt,
            count: u32,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// A contender remains when its client dies.
        PersistentContender { znode: FactPath },
        /// Members of an application are registered with znodes that outlive their processes.
        PersistentRegistration {
            application: Verbatim,
            example: FactPath,
            count: u32,
            fix: RecipeText,
        },
        /// A session watches a contender, but has no znode in the lock.
        PhantomWaiter {
            session: SessionId,
            watched: FactPath,
        },
        /// Consumers take and return one item again and again.
        PoisonLoop {
            item: FactPath,
            /// Rounded down to 1, 2, 5, 10, 20, 50 and so on.
            min_retries: u32,
            since: Timestamp,
            evidence: RetryEvidence,
        },
        /// A persistent lease of a semaphore is old.
        PossiblyAbandoned {
            lease: FactPath,
            holder_name: Option<Excerpt>,
            since: Timestamp,
        },
        /// A waiter watches a deleted znode.
        PredecessorGone {
            waiter: Client,
            znode: FactPath,
            watched: FactPath,
        },
        /// The session that has published itself as the leader of an application is not the first candidate of the election.
        PublishedLeaderDiffers {
            application: Verbatim,
            /// The application's name for its leader.
            role: Verbatim,
            /// With the znode in which it has published itself.
            published: Client,
            /// `null` if the election has no candidate.
            first_candidate: Option<Client>,
            /// When the console first saw it.
            since: Timestamp,
            fix: RecipeText,
        },
        /// More items arrive than consumers take, so the queue grows steadily.
        QueueGrows {
            since: Timestamp,
            /// The end of the last measurement.
            until: Timestamp,
            /// The number of items that arrived between these two times.
            added: u32,
            /// The number of items that left between them.
            removed: u32,
            /// Why the queue should be left alone, if it belongs to another application.
            protection: Option<Protection>,
        },
        /// A voting server is out, and the loss of one more ends the quorum.
        QuorumAtRisk { available: u32, voters: u32 },
        /// A subtree uses at least 90 % of its quota.
        QuotaNearlyFull {
            znode: FactPath,
            percent: u32,
            limit: u64,
            unit: QuotaUnit,
            is_hard: bool,
        },
        /// The console has taken a lock from a holder or leader whose session has not ended. Most libraries do not notice that.
        ReleasedHolderAlive {
            lock: FactPath,
            kind: LockKind,
            holder: Client,
            /// The address of the client, if a server reported it.
            address: Option<Verbatim>,
            released: Timestamp,
            /// Whether the session is known to exist. Otherwise the servers do not show it.
            is_confirmed: bool,
        },
        /// A server has many requests that it has not answered yet.
        RequestsPileUp {
            server: Verbatim,
            since: Timestamp,
            min_outstanding: u64,
        },
        /// A server fails requests that have waited for too long.
        RequestsThrottled { server: Verbatim, since: Timestamp },
        /// A session holds a lock and waits for it.
        SelfWait {
            session: SessionId,
            waiter: FactPath,
            /// The contender of another session that is right before the waiter.
            predecessor: Option<OwnedZnode>,
        },
        /// The addresses of the cluster lead to servers with trees of their own.
        SeparateServers {
            servers: Vec<Verbatim>,
            since: Timestamp,
            evidence: SplitEvidence,
        },
        /// The sequence numbers of a directory are nearly or completely used up.
        SequenceEnd {
            next: u32,
            last: u32,
            /// How many contenders hold the lock there at once because of it. 0 if at most one does.
            holder_count: u32,
        },
        /// A server does not answer, or is outside the quorum.
        ServerUnavailable {
            server: Verbatim,
            since: Timestamp,
            /// Whether it answers.
            is_running: bool,
        },
        /// Many sessions have expired within half a minute. Sessions that their clients close are not counted.
        SessionsLost { since: Timestamp, count: u64 },
        /// Writes keep taking a second or more.
        SlowWrites {
            servers: Vec<Verbatim>,
            since: Timestamp,
            /// The highest mean between two queries, rounded down.
            seconds: u64,
            /// Whether that is the time to sync the transaction log.
            is_disk: bool,
        },
        /// The first item of a queue stays while later ones leave.
        StuckHead {
            item: FactPath,
            since: Timestamp,
            /// Why the queue should be left alone, if it belongs to another application.
            protection: Option<Protection>,
        },
        /// An item has been taken for longer than the threshold.
        TakenLong { claim: ItemClaim },
        /// Clients of two libraries contend for one lock.
        TwoLibraries {
            first: Client,
            /// The first contender of the other library.
            second: Client,
            exclusion: Exclusion,
        },
        /// An ephemeral znode exists, but its directory does not list it.
        UnlistedZnode {
            znode: FactPath,
            session: SessionId,
            server: Verbatim,
        },
        /// The first waiter of a lock has waited for longer than the threshold.
        WaitingLong { waiter: Client, since: Timestamp },
        /// A waiter watches a contender behind it, as kazoo's readers did before 2.9.
        WatchesSuccessor {
            waiter: Client,
            znode: FactPath,
            watched: FactPath,
            /// Whether the action `fix` can delete the watched znode.
            has_fix: bool,
        },
        /// A Curator semaphore grants no more leases.
        WedgedSemaphore { lease: FactPath, since: Timestamp },
        /// The counter in the lower 32 bits of the zxid is near its end, which forces an election.
        ZxidRunsOut {
            leader: Verbatim,
            percent: u32,
            ends_in: Option<Period>,
        },
        /// ZooKeeper has an earlier state than before.
        ZxidWentBack { at: Timestamp, from: Zxid, to: Zxid },
    }
);

fact!(
    #[code(DeadlockAdviceCode)]
    /// How to resolve a deadlock.
    pub enum DeadlockAdvice {
        /// Release the lock whose holder has the fewest waiters.
        ReleaseLock {
            lock: FactPath,
            holder: Client,
            next_holder: Option<Client>,
        },
        /// No single release resolves it.
        EndProcess,
    }
);

fact!(
    /// One session in the cycle of a deadlock.
    pub struct DeadlockWait {
        pub client: Client,
        pub holds: FactPath,
        pub waits_for: FactPath,
    }
);

fact!(
    /// A hold for which others wait.
    pub struct LongHold {
        pub lock: FactPath,
        pub holder: Client,
        /// When the holder acquired the lock, or when it queued.
        pub since: Timestamp,
        /// Whether the console saw the acquisition. Otherwise `since` is when the holder queued, which is all that ZooKeeper stores.
        pub is_exact: bool,
        /// The time since then, rounded down to ten seconds, above a minute to minutes, and above two hours to hours.
        pub held_s: u64,
        /// The median of the lock's last holds. `null` if too few were recorded.
        pub usual_ms: Option<u32>,
        pub waiter_count: u32,
    }
);

fact!(
    /// An ephemeral znode.
    pub struct OwnedZnode {
        pub znode: FactPath,
        pub session: SessionId,
    }
);

fact!(
    /// The role of the clients that create the members of a directory.
    #[derive(Copy)]
    pub enum Creator {
        Contender,
        Producer,
    }
);

fact!(
    /// How the library of a lock or queue treats a child that it did not create.
    pub enum ForeignChildEffect {
        /// It sorts first, so the library takes it for the holder.
        BlocksLock {
            library: Verbatim,
        },
        SortsLast,
        FailsGoLock,
        FailsLeaderElectionSupport,
        IgnoredByKazoo,
        CountsAsLease,
        TakenAsItem,
        IgnoredByConsumers,
        /// It does not match the declared recipe.
        NotDeclared,
        Unknown,
        /// It has a sequence number, so it may hold the lock for an unknown application.
        MayBeContender,
    }
);

fact!(
    /// Whether the later of two libraries' contenders waits for the earlier one.
    #[derive(Copy)]
    pub enum Exclusion {
        /// Its watch or the source of its library shows that it waits.
        Waits,
        /// Two successive reports of its server show that it watches no other contender.
        BothHold,
        Unknown,
    }
);

fact!(
    /// The upper bound of an estimate.
    #[derive(Copy)]
    pub enum Period {
        Hour,
        Day,
        Week,
    }
);

fact!(
    /// Why an item is considered to be retried.
    #[derive(Copy)]
    pub enum RetryEvidence {
        /// The same znode was claimed again.
        Claims,
        /// An item with the same data was added right after it had left.
        SameDataAtOnce,
        /// An item with the same data was added some time after it had left.
        SameDataLater,
    }
);

fact!(
    /// A consumer's claim on an item.
    pub struct ItemClaim {
        pub item: FactPath,
        pub since: Timestamp,
        /// `null` if the claim is persistent, or its owner is unknown.
        pub session: Option<SessionId>,
        /// The address of the consumer, if a server reported it.
        pub address: Option<Verbatim>,
        pub activity: ConsumerActivity,
    }
);

fact!(
    /// The state of a consumer's session, as the servers report it.
    #[derive(Copy)]
    pub enum ConsumerActivity {
        Disconnected,
        /// Its last request was a ping.
        Idle,
        /// It sends requests, or no server has reported it.
        Unknown,
    }
);

fact!(
    /// The quantity that a quota limits.
    #[derive(Copy)]
    pub enum QuotaUnit {
        Znodes,
        Bytes,
    }
);

fact!(
    /// The host whose connections a server refuses.
    pub enum RefusedHost {
        AtLimit {
            host: Verbatim,
            limit: u64,
        },
        /// The limit is unknown, and this host has the most connections.
        Busiest {
            host: Verbatim,
        },
        /// The server keeps the console's session, and closes its new connections.
        Console,
        /// No host is at `maxClientCnxns`.
        NoneAtLimit,
        /// The server does not list its connections.
        Unknown,
    }
);

fact!(
    /// How the console knows that servers are not one ensemble.
    #[derive(Copy)]
    pub enum SplitEvidence {
        /// They run alone, and there is another server.
        Standalone,
        /// Each of them leads.
        Leaders,
        /// They follow, but their ids or zxids don't fit the ensemble of the others.
        OtherEnsemble,
    }
);
