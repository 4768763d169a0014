//! Forced releases compete with normal ones. ZooKeeper's transaction log must show exactly the
//! deletions that the console reported.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::lock_fixture::release_action;
use harness::transaction_log::{ForeignDeletion, foreign_deletions};
use harness::zookeeper::{self, EPHEMERAL, EPHEMERAL_SEQUENTIAL, PERSISTENT};
use harness::{Console, Fixture, Peer, eventually, wait};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::Outcome;

const TIME_PER_RELEASE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
struct Tally {
    done: Vec<ForeignDeletion>,
    refused: u32,
}

fn random_below(bound: u64) -> u64 {
    RandomState::new().hash_one(0) % bound
}

async fn random_pause(below_ms: u64) {
    tokio::time::sleep(Duration::from_millis(random_below(below_ms))).await;
}

/// Releases the current holder by force again and again. `remaining` is the number of attempts that
/// all locks together have left. Stops when it is 0, or at `end`.
async fn release_repeatedly(
    console: &Console,
    path: &str,
    remaining: &AtomicU32,
    end: Instant,
) -> Tally {
    let mut counts = Tally::default();
    let decrement = |remaining: u32| remaining.checked_sub(1);
    while Instant::now() < end && remaining.load(Ordering::Relaxed) > 0 {
        let Some(holder) = console
            .lock(path)
            .await
            .and_then(|lock| lock.lock.holders.into_iter().next())
        else {
            random_pause(5).await;
            continue;
        };
        let Ok(plan) = console.plan(&release_action(&holder)).await else {
            continue;
        };
        if remaining
            .try_update(Ordering::Relaxed, Ordering::Relaxed, decrement)
            .is_err()
        {
            break;
        }

        random_pause(20).await;
        let key = format!("race-{:016x}", random_below(u64::MAX));
        match console.execute_plan(&plan, &key).await {
            Ok(executed) if executed.outcome == Outcome::Done => {
                counts
                    .done
                    .extend(plan.work.deleted_znodes().map(|znode| ForeignDeletion {
                        path: znode.path.to_string(),
                        czxid: znode.czxid.0,
                    }));
            }
            Ok(executed) => {
                assert_eq!(
                    executed.outcome,
                    Outcome::Refused,
                    "{path}: every outcome is known"
                );
                counts.refused += 1;
            }
            Err(_) => counts.refused += 1,
        }
    }

    counts
}

async fn start_lock_loops(peer: &Peer, kind: &str, path: &str) {
    // The shortest hold ends before a forced release arrives. The longest usually outlasts it.
    for (number, hold) in [20, 120, 600].into_iter().enumerate() {
        let name = format!("{path}#{number}");
        peer.create_client(&name, kind, path, json!({"leases": 1}))
            .await;
        peer.command(json!({"do": "turns", "object": name, "hold_ms": hold, "rest_ms": 3}))
            .await;
    }
}

/// Creates the same znode again and again in a new directory. Only the czxid differs.
async fn recreate_contender(
    client: Client,
    stop: Arc<AtomicBool>,
    directory: String,
    sequential: bool,
) {
    let options = if sequential {
        EPHEMERAL_SEQUENTIAL
    } else {
        EPHEMERAL
    };
    let name = "0123456789abcdef0123456789abcdef";

    while !stop.load(Ordering::Relaxed) {
        let path = if sequential {
            client.create(&directory, b"", &PERSISTENT).await.ok();
            format!("{directory}/{name}__lock__")
        } else {
            format!("{directory}/{name}")
        };
        let Ok((_, sequence)) = client.create(&path, b"", &options).await else {
            random_pause(3).await;
            continue;
        };

        let contender = if sequential {
            format!("{path}{sequence}")
        } else {
            path
        };
        random_pause(500).await;
        // Half of the holders, chosen at random, stay until they are released by force. That way
        // some forced releases succeed however slow the machine is.
        if random_below(2) == 0 {
            while !stop.load(Ordering::Relaxed) && exists(&client, &contender).await {
                random_pause(20).await;
            }
        }

        // The deletion fails if the console has already released the lock by force.
        client.delete(&contender, None).await.ok();
        if sequential {
            client.delete(&directory, None).await.ok();
        }
        random_pause(4).await;
    }
}

async fn exists(client: &Client, path: &str) -> bool {
    matches!(client.check_stat(path).await, Ok(Some(_)))
}

#[tokio::test]
async fn release_deletes_only_planned_znodes() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let curator = fixture.curator().await;
    let real = [
        (&kazoo, "Lock", "/race/kazoo-lock"),
        (&kazoo, "Semaphore", "/race/kazoo-semaphore"),
        (&curator, "InterProcessMutex", "/race/curator-mutex"),
        (
            &curator,
            "InterProcessSemaphoreV2",
            "/race/curator-semaphore",
        ),
        (&curator, "LeaderLatch", "/race/curator-latch"),
    ];
    for (peer, kind, path) in real {
        start_lock_loops(peer, kind, path).await;
    }

    let observer = fixture.client().await;
    zookeeper::put(&observer, "/race/forged-semaphore", b"1").await;
    zookeeper::put(&observer, "/race/forged-semaphore-__lock__", b"").await;

    // On these two paths, the test itself imitates kazoo's contenders. The flag says whether their
    // znodes are sequential.
    let simulated = [
        ("/race/forged-lock", true),
        ("/race/forged-semaphore", false),
    ];
    let stop = Arc::new(AtomicBool::new(false));
    let mut tasks = Vec::new();

    for (path, sequential) in simulated {
        let client = fixture.client().await;
        tasks.push(tokio::spawn(recreate_contender(
            client,
            stop.clone(),
            path.to_owned(),
            sequential,
        )));
    }

    let races = wait::env_count("ZOOSCOPE_RACES", 100);
    let paths: Vec<&str> = real
        .iter()
        .map(|(.., path)| *path)
        .chain(simulated.map(|(path, _)| path))
        .collect();

    let remaining = AtomicU32::new(races);
    let end = Instant::now() + TIME_PER_RELEASE * races.max(60);
    let tallies = join_all(
        paths
            .iter()
            .map(|path| release_repeatedly(&fixture.console, path, &remaining, end)),
    )
    .await;
    let tallies: BTreeMap<&str, Tally> = paths.iter().copied().zip(tallies).collect();

    // No lock is stuck afterwards.
    for (_, _, path) in real {
        wait_for_handovers(&observer, path).await;
    }

    stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.expect("the task ends normally");
    }

    let mut done: Vec<ForeignDeletion> = tallies
        .values()
        .flat_map(|tally| tally.done.iter().cloned())
        .collect();
    done.sort();

    let refused: u32 = tallies.values().map(|tally| tally.refused).sum();
    let counts: Vec<_> = tallies
        .iter()
        .map(|(path, tally)| (path, tally.done.len(), tally.refused))
        .collect();
    eprintln!(
        "{races} releases raced: {} done, {refused} refused; {counts:?}",
        done.len()
    );
    assert_eq!(
        u32::try_from(done.len()).unwrap() + refused,
        races,
        "every release has an outcome"
    );
    assert!(
        done.len() >= races as usize / 10 && refused >= races / 20,
        "releases succeed and fail: {counts:?}"
    );

    let logged = foreign_deletions(fixture.zookeeper.directory());
    assert_eq!(
        logged, done,
        "the transaction log matches the reported releases"
    );
}

/// Waits until the children of the lock have changed at least five more times, which shows that it
/// still changes hands.
async fn wait_for_handovers(observer: &Client, path: &str) {
    let directory = if path.ends_with("curator-semaphore") {
        format!("{path}/leases")
    } else {
        path.to_owned()
    };

    let changes = async || {
        observer
            .get_children(&directory)
            .await
            .map(|(_, stat)| stat.cversion)
            .ok()
    };

    let before = changes().await;
    eventually(
        &format!("{path} is handed over"),
        Duration::from_secs(30),
        async || {
            let now = changes().await;
            if now > before.map(|before| before + 4) {
                Ok(())
            } else {
                Err((before, now))
            }
        },
    )
    .await;
}
