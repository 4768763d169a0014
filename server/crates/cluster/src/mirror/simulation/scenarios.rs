//! Hand-written scenarios for cases that random schedules rarely reach, and for the mirror's
//! guarantees about time and load.

use std::time::Duration;

use fastrand::Rng;
use tokio::time::sleep;
use zooscope_protocol::ZnodePath;

use super::network::Step;
use super::schedule::{Setting, Version, create, lock, member, path};
use super::server::{Transaction, Write};
use super::{Simulation, run_seed};

const SECOND: Duration = Duration::from_secs(1);

impl Simulation {
    async fn start_settled(setting: Setting) -> Self {
        let simulation = Self::start(setting, Rng::with_seed(0));
        simulation.settle().await.unwrap();
        sleep(2 * SECOND).await;
        simulation
    }

    /// The number of znodes that were read or listed since the last call.
    fn take_read_count(&self) -> usize {
        let count = |(_, step)| match step {
            Step::Read(reads, _) => reads.len(),
            Step::List(_) => 1,
            Step::Commit(..) | Step::Cut => 0,
        };
        self.network.0.lock().trace.drain(..).map(count).sum()
    }
}

fn leaf(number: usize) -> ZnodePath {
    path(&format!("/app/a/n{number:05}"))
}

#[test]
fn seed_repeats_exactly() {
    for seed in 0..5 {
        let trace = || format!("{:?}", run_seed(seed).1.0.lock().trace);
        assert!(trace() == trace(), "seed {seed}");
    }
}

/// One transaction replaces a directory with its member, and gives that a child. The member must
/// wait for a listing, but its child can be stored at once.
#[tokio::test(start_paused = true)]
async fn child_of_a_replaced_member_is_not_lost() {
    let simulation = Simulation::start_settled(Setting::PLAIN).await;
    let directory = path("/app/a/d");
    let replaced = path("/app/a/d/c-0000000001");
    simulation.commit([&directory, &replaced].map(|path| create(path.clone(), false)));
    simulation.settle().await.unwrap();

    simulation.commit([
        Write::Delete(replaced.clone()),
        Write::Delete(directory.clone()),
        create(directory.clone(), false),
        create(replaced.clone(), false),
        create(replaced.child("b").unwrap(), false),
        create(directory.child("private").unwrap(), true),
    ]);
    simulation.settle().await.unwrap();
}

/// The waiter has the same name as a member of the old directory, so its name does not reveal that
/// it is new.
#[tokio::test(start_paused = true)]
async fn waiter_in_a_recreated_directory_never_holds() {
    let simulation = Simulation::start_settled(Setting::PLAIN).await;
    let [holder, waiter] = [0, 1].map(|number| member(&lock(0), number));
    simulation.commit([create(waiter.clone(), false), Write::Delete(holder.clone())]);
    simulation.settle().await.unwrap();

    simulation.commit([
        Write::Delete(waiter.clone()),
        Write::Delete(lock(0)),
        create(lock(0), false),
        create(holder, true),
        create(waiter, false),
    ]);
    simulation.check(async { Ok(()) }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn age_is_true_while_each_request_takes_half_a_second() {
    let simulation = Simulation::start_settled(Setting {
        delay_ms: (250, 250),
        ..Setting::PLAIN
    })
    .await;

    for number in 0..5 {
        simulation.commit([
            Write::Delete(member(&lock(0), number)),
            create(member(&lock(0), number + 1), true),
        ]);
        simulation.check(async { Ok(()) }).await.unwrap();
    }
}

/// A round trip of 40 ms carries at most 124 znodes.
#[tokio::test(start_paused = true)]
async fn distant_server_is_followed_through_2000_new_znodes_a_second() {
    const PER_STEP: usize = 400;

    let simulation = Simulation::start_settled(Setting {
        delay_ms: (20, 20),
        ..Setting::PLAIN
    })
    .await;

    for step in 0..60 {
        let leaves = (step * PER_STEP..).take(PER_STEP).map(leaf);
        simulation.commit(leaves.clone().map(|path| create(path, false)));
        sleep(SECOND / 5).await;
        simulation.commit(leaves.map(Write::Delete));

        let stats = simulation.mirror.stats();
        assert!(stats.is_live, "step {step}: {stats:?}");
    }
    simulation.settle().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn busy_private_lock_stays_live_and_young() {
    for version in [Version::Current, Version::Old] {
        let simulation = Simulation::start_settled(Setting {
            version,
            delay_ms: (5, 20),
            ..Setting::PLAIN
        })
        .await;

        for number in 0..500 {
            simulation.commit([
                create(member(&lock(0), number + 1), true),
                Write::Delete(member(&lock(0), number)),
            ]);
            sleep(Duration::from_millis(10)).await;

            let stats = simulation.mirror.stats();
            assert!(stats.is_live && stats.stale_ms < Some(3_000), "{stats:?}");
            simulation.check_lock(&lock(0)).unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn watched_lock_follows_after_a_silent_recreation() {
    let simulation = Simulation::start_settled(Setting {
        idle_locks: 100,
        ..Setting::PLAIN
    })
    .await;
    assert!(
        simulation
            .network
            .0
            .lock()
            .server
            .child_watches
            .contains(&lock(0))
    );

    let first = member(&lock(0), 0);
    simulation.network.commit(Transaction::SetAcl {
        path: lock(0),
        is_private: true,
    });
    simulation.commit([
        Write::Delete(first.clone()),
        Write::Delete(lock(0)),
        create(lock(0), false),
        create(first, false),
    ]);
    sleep(2 * SECOND).await;

    // This transaction sends an event, so the mirror has no reason to suspect a new ACL.
    let second = member(&lock(0), 1);
    simulation.commit([
        Write::SetData(path("/app/a"), 1),
        create(second.clone(), true),
    ]);
    assert!(simulation.shows_within(&second, SECOND).await);
}

#[tokio::test(start_paused = true)]
async fn forgotten_lock_loses_its_watch_and_returns_with_its_next_contender() {
    const LOCKS: usize = 1_400;

    let simulation = Simulation::start_settled(Setting {
        idle_locks: LOCKS,
        ..Setting::PLAIN
    })
    .await;
    let is_followed = |lock| simulation.mirror.current().is_part_of_lock(lock);
    let is_watched = |lock| {
        simulation
            .network
            .0
            .lock()
            .server
            .child_watches
            .contains(lock)
    };
    let [readable, private, kept] = [0, 1, LOCKS - 1].map(lock);
    sleep(30 * SECOND).await;
    assert!(is_followed(&readable) && is_watched(&readable));

    for number in 0..LOCKS {
        simulation.commit([Write::Delete(member(&lock(number), 0))]);
    }
    sleep(30 * SECOND).await;
    assert!(is_followed(&kept) && is_watched(&kept));
    assert!(
        [&readable, &private]
            .iter()
            .all(|lock| !is_followed(lock) && !is_watched(lock))
    );

    simulation.commit([create(member(&readable, 1), false)]);
    assert!(simulation.shows_within(&member(&readable, 1), SECOND).await);
    assert!(is_followed(&readable));

    // The lock is being polled again, so its private waiter is found even though the transaction
    // also sends an event.
    let visible_write = Write::SetData(path("/app/a"), 1);
    simulation.commit([visible_write, create(member(&readable, 2), true)]);
    assert!(
        simulation
            .shows_within(&member(&readable, 2), 2 * SECOND)
            .await
    );

    // Only the search of the whole tree finds a forgotten lock whose members are all private.
    simulation.commit([create(member(&private, 1), true)]);
    assert!(
        simulation
            .shows_within(&member(&private, 1), 30 * SECOND)
            .await
    );
    assert!(is_followed(&private));
}

#[tokio::test(start_paused = true)]
async fn refresh_sees_a_large_directory_whose_listing_pauses() {
    let simulation = Simulation::start_settled(Setting::PLAIN).await;
    let long_name = |number| path(&format!("/app/a/{number:x<200}"));
    simulation.commit((0..1_100).map(|number| create(long_name(number), false)));

    for number in 0..3 {
        simulation.commit([create(leaf(number), true)]);
        assert!(
            simulation
                .mirror
                .refresh(super::Reread::subtree(&path("/app/a")))
                .await
        );
        assert!(
            simulation
                .mirror
                .current()
                .tree
                .get(&leaf(number))
                .is_some()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn directory_that_is_recreated_during_its_pause_is_listed() {
    let simulation = Simulation::start_settled(Setting::PLAIN).await;
    let directory = path("/app/a");
    let long_name = |number| path(&format!("/app/a/{number:x<200}"));
    simulation.commit((0..1_100).map(|number| create(long_name(number), number == 0)));
    assert!(simulation.shows_within(&long_name(0), SECOND).await);

    let subtree = simulation.network.0.lock().server.subtree(&directory);
    simulation.commit(subtree.into_iter().map(Write::Delete));
    simulation
        .mirror
        .wait_for(SECOND, |revision| revision.tree.get(&directory).is_none())
        .await;

    simulation.commit([
        create(directory, false),
        create(leaf(0), true),
        create(leaf(1), false),
    ]);
    simulation.settle().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn constantly_recreated_lock_blocks_no_other_change() {
    let simulation = Simulation::start_settled(Setting {
        delay_ms: (20, 20),
        ..Setting::PLAIN
    })
    .await;
    let holder = member(&lock(0), 0);

    for round in 0..200 {
        simulation.commit([
            Write::Delete(holder.clone()),
            Write::Delete(lock(0)),
            create(lock(0), false),
            create(holder.clone(), true),
        ]);
        if round == 100 {
            simulation.commit([create(leaf(0), false)]);
        }
        sleep(Duration::from_millis(10)).await;
    }
    assert!(simulation.mirror.current().tree.get(&leaf(0)).is_some());
}

#[tokio::test(start_paused = true)]
async fn leaves_are_searched_slowly_and_only_after_writes() {
    const LEAVES: usize = 9_000;
    /// The time for one pass over all leaves, at one hour for each million.
    const LAP: Duration = Duration::from_millis(LEAVES as u64 * 3_600 / 1_000);

    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.commit((0..LEAVES).map(|number| create(leaf(number), false)));
    simulation.commit([
        create(path("/private"), true),
        create(path("/private/a"), true),
    ]);
    sleep(10 * SECOND).await;
    simulation.take_read_count();

    let [of_directory, of_leaf] =
        [path("/app"), leaf(LEAVES - 1)].map(|parent| parent.child("hidden").unwrap());
    let of_lock = member(&lock(0), 1);
    simulation.commit([&of_lock, &of_directory, &of_leaf].map(|path| create(path.clone(), true)));
    simulation.network.commit(Transaction::SetAcl {
        path: path("/private"),
        is_private: false,
    });

    assert!(simulation.shows_within(&of_lock, SECOND).await);
    assert!(simulation.shows_within(&of_directory, 4 * SECOND).await);
    assert!(simulation.shows_within(&path("/private/a"), SECOND).await);
    sleep(5 * SECOND).await;
    assert!(simulation.take_read_count() < LEAVES / 2);
    assert!(simulation.shows_within(&of_leaf, LAP - 7 * SECOND).await);

    sleep(LAP).await;
    simulation.take_read_count();
    sleep(LAP).await;
    assert_eq!(simulation.take_read_count(), 0);
}

/// The mirror treats an empty directory that is not a known lock as a leaf. If all its first
/// members are private, only the background search finds them, and the mirror's stated age does not
/// apply to them.
#[tokio::test(start_paused = true)]
async fn unlisted_lock_appears_with_its_private_members() {
    let simulation = Simulation::start_settled(Setting {
        idle_locks: 130,
        delay_ms: (30, 30),
        ..Setting::PLAIN
    })
    .await;
    let visible_write = || Write::SetData(path("/app/a"), 1);
    let [mixed, private] = [lock(200), lock(201)];

    for directory in [&mixed, &private] {
        simulation.commit([create(directory.clone(), false)]);
        for is_private in [true, false] {
            let path = directory.clone();
            simulation
                .network
                .commit(Transaction::SetAcl { path, is_private });
            sleep(SECOND).await;
        }
    }
    sleep(60 * SECOND).await;

    let add_members = |lock: &ZnodePath, is_waiter_private| {
        simulation.commit([
            visible_write(),
            create(member(lock, 0), true),
            create(member(lock, 1), is_waiter_private),
        ]);
    };
    add_members(&mixed, false);
    assert!(simulation.shows_within(&member(&mixed, 0), SECOND).await);

    // The previous write has started a search. Wait, because the next search may not start right
    // after it.
    sleep(2 * SECOND).await;
    add_members(&private, true);
    assert!(!simulation.shows_within(&member(&private, 0), SECOND).await);
    assert!(simulation.mirror.stats().is_live);
    assert!(
        simulation
            .shows_within(&member(&private, 0), 4 * SECOND)
            .await
    );
}
