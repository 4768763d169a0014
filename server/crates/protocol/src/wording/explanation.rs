//! The meaning and the fix of each finding. Problems, reports, alerts and `docs/reference/problem-types.md` show them.

use crate::finding::{Explanation, FindingCode};

impl FindingCode {
    /// The same for all findings with this code, so it needs no redaction.
    #[expect(
        clippy::too_many_lines,
        reason = "a table with one row for each finding"
    )]
    pub fn explanation(self) -> Explanation {
        let (meaning, fix) = match self {
            Self::Backlog => (
                "An application has work that waits: ledgers that lack a copy, logs for a replication peer, messages for a participant, or topics to \
                 delete. It is information at first, and a warning when nothing has left for `thresholds.queue_s`.",
                "Follow the advice for that application in the finding. Don't delete the znodes: the work would be lost.",
            ),
            Self::BlockedQueue => (
                "One host has not finished an item of an application's queue for `thresholds.queue_s`, and later items wait for it. In \
                 ClickHouse, the items are distributed DDL queries.",
                "Check that the named host runs and makes progress. Use the application's own commands, and don't delete the item: other \
                 hosts read it too.",
            ),
            Self::BlockedSemaphore => (
                "The first waiter of a semaphore has not taken its turn for `thresholds.wedged_s`. Its client has probably forgotten \
                 its znode after a lost connection. No other client gets a lease, even a free one.",
                "Restart that client. Or use Repair, which deletes the forgotten znode, so that the next waiter takes its turn.",
            ),
            Self::DeadMemberHasWork => (
                "A shard of a job is assigned to an instance that is gone, and no new assignment is pending. The shard does not run.",
                "Restart a live instance, or start a new one. Either makes the leader assign the shards again.",
            ),
            Self::Deadlock => (
                "Each of these sessions holds a lock and waits for a lock that the next one holds. None continues until one gives up or \
                 ends. The console sees sessions, not threads: if threads share a session, the cycle may dissolve by itself.",
                "Stop the process of one session, or release the lock that the Waits page names. To prevent it, make all clients \
                 acquire their locks in the same order, or with a timeout.",
            ),
            Self::EnsembleDown => (
                "Too few voting servers are available to elect a leader, or no server answers the console. Without a leader, no client \
                 can acquire or release a lock. The console shows the last known state.",
                "Start the stopped servers, and check the network between them. If applications still work, check the network between \
                 the console and ZooKeeper.",
            ),
            Self::FilesRunOut => (
                "A server uses at least 90 % of its file descriptors. Each connection takes one. At the limit it accepts no more clients.",
                "Look for a host with many connections on the Ensemble page. Otherwise raise the server's limit of open files.",
            ),
            Self::FollowerLags => (
                "A follower or an observer lacks a transaction that the leader had three seconds ago. Its clients read old data, and \
                 their watches fire late.",
                "Check the server's disk, its garbage collection and its network to the leader.",
            ),
            Self::ForeignChild => (
                "The directory of a lock or queue has a child that its recipe does not create. Some libraries ignore such a child. \
                 Others fail, or take it for the holder, a lease or an item. The finding says which applies.",
                "Find the application that created the child, and give it another directory. Delete the child if it does harm, but not if \
                 it may be the contender of another application.",
            ),
            Self::GrowingName => (
                "The name of an item ends with several sequence numbers. Curator appended one when a consumer returned the item \
                 (CURATOR-56). Consumers ignore it now.",
                "Add its data as a new item, and delete the old one.",
            ),
            Self::HeldLong => (
                "Clients wait for a lock whose holder has kept it for longer than `thresholds.held_s`, or has blocked a waiter for the \
                 second number of `thresholds.waiting_s`. If the lock has a usual hold, this one is at least twice as long. The holder \
                 hangs, is slow, or has forgotten the lock.",
                "Look at the holder's process, and let it finish if it still works. Otherwise stop it: the lock is free when its \
                 session ends. Release the lock by force only if you cannot stop it, because the holder may keep running.",
            ),
            Self::HeldLongOrElection => (
                "One holder has stayed for long while others wait, but the console cannot tell a stuck lock from a healthy election. \
                 kazoo and Curator create the same znodes for both. This finding is never critical.",
                "If the clients elect a leader here, mark it as an election. If it is a lock, mark it as a mutex, and stop the holder's \
                 process if it hangs.",
            ),
            Self::Herd => (
                "At least 20 sessions watch the same znode of a lock; from 100 on this is a warning. When the znode changes, all of \
                 them wake up and send requests, and most must wait again.",
                "Nothing is stuck. If the load matters, use a recipe in which each waiter watches only its predecessor, or let fewer \
                 clients contend.",
            ),
            Self::HolderDisconnected => (
                "The holder of a lock with waiters has a session, but no connection to any server. Its process has died, or its network \
                 has failed.",
                "Wait. The client either reconnects, or its session expires and the next client gets the lock. That is safer than a \
                 release.",
            ),
            Self::HolderWaits => (
                "The client that looks like the holder watches another contender, so it is waiting itself. The lock follows other rules \
                 than the detected recipe. Its real holder is unknown, and the console refuses to release this client.",
                "Find out how the application orders its contenders, and declare that recipe on the Recipes page or in `[[recipe]]`.",
            ),
            Self::HolderWithoutSession => (
                "The ephemeral znode of a holder or leader still exists, but two reports of the servers lack its session. ZooKeeper has \
                 failed to delete it, so it never expires and no client takes over.",
                "Use Repair, which deletes the znode. If the lock belongs to an application, follow that application's procedure.",
            ),
            Self::InactiveMember => (
                "A member of an application, such as a replica of ClickHouse, is registered, but has had no ephemeral znode for \
                 `thresholds.abandoned_s`. Its process is stopped, or has no session.",
                "Start the member. If it is gone for good, remove it with the application's own command, not by deleting znodes.",
            ),
            Self::JobBlocked => (
                "The shards of a job must be assigned again, and the leader waits for a shard that still runs. No instance starts a run \
                 meanwhile. It is reported after `thresholds.queue_s`, and only when a run must have been due.",
                "Check the named process, and stop it if it hangs.",
            ),
            Self::LeaderFlapping => (
                "An election has had `thresholds.leader_changes` leaders in a row, and none stayed for a minute. The candidates may \
                 fail when they take over, or lose their sessions.",
                "Read the logs of the candidates, and look for long pauses and for outages of ZooKeeper. If they take turns on purpose, \
                 mark the election as a mutex.",
            ),
            Self::LeakedContender => (
                "One lock object of kazoo has created two contenders, because a reply was lost (kazoo#732). The client knows only one. \
                 Once the other holds the lock, it stays until the session ends.",
                "Restart that client. If the leaked znode already holds the lock, you can release it instead.",
            ),
            Self::LeaseEnded => (
                "A lease with a fixed end has passed that end, according to the time that its holder wrote. Its znode remains, but \
                 blocks no client.",
                "No action is needed: the next client that requests the lease gets it. If the holder should have renewed it, check that \
                 process.",
            ),
            Self::LeaseValid => (
                "A lease with a fixed end is valid, according to the time that its holder wrote. It does not end with the holder's \
                 session, so it also blocks others after a crash.",
                "No action is needed. If the holder has died, the next client gets the lease after its end.",
            ),
            Self::LeftOverDirectories => (
                "A directory has at least 50 empty directories of unused locks, and one is older than `thresholds.left_over_s`. Their \
                 library never deletes them, and they use memory on every server.",
                "Delete those whose names will not be used again. To prevent it, let the application create them as containers.",
            ),
            Self::ListSize => (
                "The list of a directory's children has reached 70 % of the 1 MB that a Java client accepts by default. Above that \
                 limit, `getChildren` fails and the client loses its connection, so consumers can no longer drain a queue.",
                "Let the consumers catch up, or delete children. If the limit is exceeded, raise `-Djute.maxbuffer` on every client \
                 that lists the directory.",
            ),
            Self::MixedVersions => (
                "The servers of the ensemble run different versions of ZooKeeper. This is normal during a rolling upgrade.",
                "Finish the upgrade. The Ensemble page shows the version of each server.",
            ),
            Self::NeverPurged => (
                "The files of a server have not shrunk for `thresholds.unpurged_s`, and have grown by at least 1 GB. By default ZooKeeper \
                 deletes no snapshot and no log. The console cannot see how much of the disk is free.",
                "Set `autopurge.purgeInterval=1` in `zoo.cfg`, and restart one server at a time. `zkCleanup.sh` purges without a restart. \
                 Never delete logs by hand.",
            ),
            Self::NeverWakes => (
                "A waiter does not watch its predecessor, according to two reports of its server. It will not notice its turn, and \
                 blocks the lock once it is first.",
                "Restart its client.",
            ),
            Self::NoConsumer => (
                "A queue has items, none has left for `thresholds.queue_s`, and there is no sign of a consumer. For the queue of an \
                 application, or one that is known only by its shape, this is only information.",
                "Start a consumer, or read its log to see why it does not take the first item. Repair the queue of an application with that \
                 application's tools.",
            ),
            Self::NoLeader => (
                "Members of an application are alive, but none has been the leader for at least the second number of `thresholds.waiting_s`. \
                 The work that needs the leader has stopped.",
                "Read the logs of the members to see why none takes over, and follow the advice for that application in the finding. Don't \
                 create or delete its znodes by hand.",
            ),
            Self::PartWithoutLeader => (
                "A partition or a shard has no leader, because no replica that could lead is alive. Other members of the application run.",
                "Start the members that have the replicas.",
            ),
            Self::PersistentContender => (
                "A contender of a lock is a persistent znode. It belongs to no session, so it stays when its client dies, and then \
                 blocks the lock for ever.",
                "Its data may name the client. Release it if that client no longer runs. If the application uses persistent znodes on \
                 purpose, declare its recipe with `persistent = true`.",
            ),
            Self::PersistentRegistration => (
                "Members of an application are registered with persistent znodes, where ephemeral ones are expected. They stay listed after \
                 their processes have ended, and the console cannot tell whether they run.",
                "Check that each listed member runs. Remove the others with the application's own tools.",
            ),
            Self::PhantomWaiter => (
                "A session watches a contender, but has no znode in the lock. Most likely it stopped waiting after a timeout, or only \
                 observes the lock.",
                "Usually no action is needed. If its znode was deleted while it waited, restart its client: go-zookeeper would take the \
                 lock without a znode.",
            ),
            Self::PoisonLoop => (
                "An item was taken and returned at least `thresholds.returns` times within ten minutes, so its consumers probably fail \
                 on it. Where a queue has no claims, the console recognises the item by its data. A producer that repeats the same data \
                 looks alike.",
                "Read the item's data and the consumer's log. If it cannot be processed, move it to the dead letters. You can put it \
                 back after the fix.",
            ),
            Self::PossiblyAbandoned => (
                "A persistent lease of a kazoo semaphore is older than `thresholds.abandoned_s`. ZooKeeper keeps such a lease when its \
                 client dies, so it may occupy a slot for ever.",
                "Check whether the named client still runs. If not, release the lease.",
            ),
            Self::PredecessorGone => (
                "A waiter watches a znode that no longer exists. It has missed the deletion, so it never wakes up, and blocks the lock \
                 once it is first.",
                "Restart its client.",
            ),
            Self::PublishedLeaderDiffers => (
                "An application such as Solr or Flink publishes its leader in a znode. For the second number of `thresholds.waiting_s`, that \
                 znode has belonged to another session than the first candidate of the election. The old leader may still be at work, \
                 and the new one may be unable to take over.",
                "Find the process of the published session, and follow the advice for that application in the finding. Don't delete \
                 candidates: that does not stop the old leader.",
            ),
            Self::QueueGrows => (
                "Consumers take items, but more arrive. The least depth of the queue has kept rising for `thresholds.growing_s`, by at \
                 least 20 items. A shorter burst, or a queue that drains in batches, is not reported.",
                "Add consumers, find out why they are slow, or slow down the producers. The finding ends when half of the growth is \
                 worked off, or when the depth has stayed level for most of that time.",
            ),
            Self::QuorumAtRisk => (
                "A voting server is out, and the others are just enough for a quorum. The loss of one more stops ZooKeeper.",
                "Bring the missing servers back. Until then, don't restart any other server.",
            ),
            Self::QuotaNearlyFull => (
                "A subtree uses at least 90 % of its quota of znodes or bytes. With `enforceQuota`, ZooKeeper refuses writes beyond a \
                 hard quota, also those that acquire a lock. It only logs writes beyond a soft quota.",
                "Delete znodes that are no longer needed, or raise the quota with `setquota` in `zkCli`.",
            ),
            Self::ReleasedHolderAlive => (
                "A lock was released with this console, and the session of the old holder has not been seen to end. Most libraries do \
                 not notice the release, so two clients may now work as the holder.",
                "Stop the old holder's process, or dismiss the note if it can do no harm. The note ends with the session, if a server \
                 answers `dump` or has an AdminServer.",
            ),
            Self::RequestsPileUp => (
                "A server has reported at least 100 outstanding requests twice in a row, and more than it receives in a second. Its \
                 clients get slow answers, and may lose their sessions.",
                "Check the server's disk and its garbage collection, and look for a client that floods it.",
            ),
            Self::RequestsThrottled => (
                "A server keeps answering requests with the error -127, because they have waited for longer than `throttled_op_wait_time`. \
                 Clients then fail to acquire or release their locks.",
                "Find the host with the most requests on the Ensemble page, and slow it down. Otherwise raise \
                 `request_throttle_max_requests`.",
            ),
            Self::SelfWait => (
                "A session holds a lock and also waits for it. That is harmless if two threads share the session. If one thread \
                 acquires a lock that is not reentrant a second time, it waits for ever.",
                "Take a thread dump of the client. If the waiting thread is also the holder, restart the process, and correct the \
                 application.",
            ),
            Self::SeparateServers => (
                "The connect string leads to standalone servers, or to several ensembles. Each has its own tree, and grants each lock \
                 again. The console shows only the tree of its own server.",
                "Correct the connect string if it is wrong. Otherwise stop the clients, choose the server whose data to keep, and move the \
                 data of the others away. Give all the same `server.N` lines and each its `myid`. Start the chosen one first.",
            ),
            Self::SequenceEnd => (
                "The sequence numbers of a directory have passed 2,000,000,000. At 2,147,483,647 they stop growing. Clients that use \
                 one name then fail to create their znode, and all clients of a kazoo lock hold it at once.",
                "Stop the clients of the directory, and let a queue drain. Then delete the directory and create it again, which resets \
                 its counter.",
            ),
            Self::ServerUnavailable => (
                "A server does not answer the console, or runs outside the quorum. Its clients move to other servers, and the ensemble \
                 tolerates one failure less.",
                "Check that the server runs, and read its log. Then check its network to the other servers and to the console. A server also \
                 seems silent if the console's own host has reached `maxClientCnxns`.",
            ),
            Self::SessionsLost => (
                "Within 30 seconds, at least 10 sessions and a fifth of all have expired, or at least 100, and three times as many as \
                 usual. Their locks went to other clients. Sessions that their clients close are not counted. The finding ends after a \
                 minute.",
                "Look for a slow period or an election on the Ensemble page, and for a failed host or network. Check that the old holders \
                 have stopped working.",
            ),
            Self::SlowWrites => (
                "In three queries, a server has needed at least a second for a write, or to sync its log. Locks change hands slowly, and \
                 clients may lose their connections. Without `mntr`, only long delays show, and their cause is unknown.",
                "Stop other work on the disk of the transaction log, or give `dataLogDir` a disk of its own. If the disk is fast, check \
                 garbage collection and the network between the servers.",
            ),
            Self::StuckHead => (
                "The first item of a queue has stayed for `thresholds.queue_s` while later items have left. Its consumer hangs, is \
                 slow, or cannot process it.",
                "Read the item's data. If it blocks a consumer, requeue it, or move it to the dead letters.",
            ),
            Self::ConnectionLimit => (
                "A host has as many connections to a server as `maxClientCnxns` allows, or the server keeps refusing connections. New \
                 clients on that host cannot connect, and others cannot come back after an interruption.",
                "Restart the application that leaks connections on that host. If many clients share its address, as behind NAT, raise \
                 `maxClientCnxns`. Without such a host, check `maxCnxns`.",
            ),
            Self::ConsumerDisconnected => (
                "A consumer has taken an item, and its session has no connection to any server. Other consumers skip the item \
                 meanwhile.",
                "Wait: the item is free again when the session expires. If the consumer is certainly dead, you can return the item to \
                 the queue at once.",
            ),
            Self::TakenLong => (
                "A consumer has kept an item for longer than `thresholds.taken_s`. It is slow, hangs, or has forgotten the item. Other \
                 consumers skip the item meanwhile.",
                "Check the consumer, and stop it if it hangs. You can also return the item to the queue, but a consumer that still \
                 works then processes it too.",
            ),
            Self::NoProvider => (
                "Clients have subscribed to a service for which no provider is registered. Their calls fail, unless they also use another \
                 registry. The console cannot see that.",
                "Start a provider, or read its log to see why it has not registered.",
            ),
            Self::OrphanedClaim => (
                "A consumer has had a claim on an item that no longer exists, for at least five seconds. Either the item was deleted \
                 while it was processed, or the consumer did not delete its claim.",
                "The claim blocks no other item, and ends with the consumer's session. If such claims accumulate, check how the \
                 consumer finishes its items.",
            ),
            Self::ContendersGiveUp => (
                "One holder has kept a lock for `thresholds.held_s` while other clients tried it and gave up, so the lock shows no \
                 waiters. This is never critical, because some applications elect their leader this way.",
                "If the holder hangs or has forgotten the lock, restart its client. If the others are standbys, mark the lock as an \
                 election.",
            ),
            Self::TwoLibraries => (
                "Clients of two libraries contend for one lock. A library may ignore the znodes of the other, so both clients can hold \
                 the lock at once. It is critical if ZooKeeper's watches show that they do.",
                "If both hold it, stop one of the applications, and delete neither znode. Then use one library, or make each recognise the \
                 other's znodes, in kazoo with `extra_lock_patterns`.",
            ),
            Self::UnlistedZnode => (
                "An ephemeral znode exists, but its directory does not list it. Clients and the console overlook it, so a held lock is \
                 granted again. ZooKeeper 3.9.5 and 3.9.6 can do this after a restart under load; the cause, ZOOKEEPER-4846, is in 3.8.5 \
                 and 3.9.4 too. Only the server of the console's session is checked.",
                "Restart the client that owns the znode, so that its session ends. Then check whether two clients have worked as the \
                 holder.",
            ),
            Self::WaitingLong => (
                "The first waiter of a lock has waited for longer than `thresholds.waiting_s`. Either one holder keeps the lock, or \
                 many clients take turns too slowly.",
                "Look at the timeline of the lock. If one holder stays, check its process, and stop it if it hangs. If the holders \
                 change, shorten the work under the lock, or split the lock.",
            ),
            Self::WatchesSuccessor => (
                "A waiter watches a contender behind it, which in turn waits for it, so neither continues. Readers of kazoo before 2.9 \
                 do this with a later writer.",
                "End the session of the watched contender, or use Repair if it is offered, which deletes that znode. Then update kazoo.",
            ),
            Self::WedgedSemaphore => (
                "A lease of a Curator semaphore was returned, but a pending lease has not been granted for `thresholds.wedged_s`. Two \
                 pending leases wait for each other, because a znode of `locks` was deleted or the number of leases was reduced.",
                "Use Repair, which deletes one pending lease; its client tries again. Wait for the next finding before you delete \
                 another one.",
            ),
            Self::ZxidRunsOut => (
                "A leader can number 4.3 billion transactions. It has used 90 % and needs the rest within a day, or it has used 99.9 %. At \
                 the end it forces an election, which disconnects all clients.",
                "Restart the leader at a quiet time, while all other servers serve. Each election resets the counter.",
            ),
            Self::ZxidWentBack => (
                "ZooKeeper has an earlier state than the console has seen, probably after a restore from a backup. Clients may believe \
                 that they hold locks that they have lost, and finished items may be back in their queues.",
                "Restart all clients that were connected before, and check the queues for repeated work. The finding ends after an \
                 hour.",
            ),
        };

        Explanation {
            meaning: meaning.to_owned(),
            fix: fix.to_owned(),
        }
    }
}
