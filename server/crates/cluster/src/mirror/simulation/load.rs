//! Checks the load that the mirror puts on the server: the size of each reply, and how the read
//! budget is shared.

use std::time::Duration;

use fastrand::Rng;
use tokio::time::{Instant, sleep};
use zooscope_protocol::{ClusterStatus, ZnodePath};

use super::Simulation;
use super::network::Step;
use super::schedule::{Setting, Version, create, lock, member, path};
use super::server::{Transaction, Write};
use crate::mirror::Reread;

const MIB: usize = 1024 * 1024;
const SECOND: Duration = Duration::from_secs(1);
/// A handover that waits for the cost of a large znode takes over 50 ms.
const MAX_HANDOVER: Duration = Duration::from_millis(25);
const STRICT: Setting = Setting {
    is_rate_adaptive: false,
    ..Setting::PLAIN
};

fn child(directory: &str, number: usize) -> ZnodePath {
    path(&format!("{directory}/n{number:05}"))
}

/// Returns the writes that create a directory with children of these sizes.
fn directory(top: &str, sizes: impl IntoIterator<Item = i32>) -> Vec<Write> {
    let children = sizes.into_iter().enumerate().flat_map(|(number, bytes)| {
        let path = child(top, number);
        [create(path.clone(), false), Write::SetLength(path, bytes)]
    });
    std::iter::once(create(path(top), false))
        .chain(children)
        .collect()
}

/// Draws the sizes of a directory's children, as runs of tiny, large and mixed ones.
fn draw_sizes(random: &mut Rng) -> Vec<i32> {
    let mut sizes = Vec::new();
    for _ in 0..random.u8(1..=4) {
        let (count, range) = match random.u8(..4) {
            0 | 1 => (random.usize(..600), 0..=100),
            2 => (random.usize(..150), 900_000..=1_048_500),
            _ => (random.usize(..150), 0..=1_000_000),
        };
        sizes.extend(std::iter::repeat_with(|| random.i32(range.clone())).take(count));
    }
    if random.u8(..3) == 0 {
        random.shuffle(&mut sizes);
    }
    sizes
}

impl Simulation {
    /// The sizes of the replies since the last call.
    fn take_replies(&self) -> Vec<usize> {
        let mut state = self.network.0.lock();
        let replies = state.trace.drain(..).filter_map(|(_, step)| match step {
            Step::Read(_, bytes) => Some(bytes),
            _ => None,
        });
        replies.collect()
    }

    /// Hands the first lock over again and again. Returns the longest time that a new member took
    /// to appear.
    async fn longest_handover(&self, duration: Duration) -> Duration {
        let start = Instant::now();
        let mut longest = Duration::ZERO;

        for number in (0..).take_while(|_| start.elapsed() < duration) {
            let next = member(&lock(0), number + 1);
            let written = Instant::now();
            self.commit([
                Write::Delete(member(&lock(0), number)),
                create(next.clone(), false),
            ]);

            assert!(self.shows_within(&next, SECOND).await);
            longest = longest.max(written.elapsed());
            sleep(Duration::from_millis(17)).await;
        }
        longest
    }

    /// Reads one znode again and again, as a user's search would.
    async fn search(&self, path: &ZnodePath) -> ! {
        loop {
            self.mirror.reader().unwrap().data(path).await.unwrap();
        }
    }
}

/// The sizes of replies are checked by `Simulation::settle`.
#[tokio::test(start_paused = true)]
async fn replies_are_bounded_whatever_the_sizes() {
    for seed in 0..12 {
        println!("seed {seed}");
        let mut random = Rng::with_seed(seed);
        let setting = Setting {
            version: [Version::Current, Version::Current, Version::WithoutWatch][seed as usize % 3],
            delay_ms: (1, random.u64(1..20)),
            ..Setting::PLAIN
        };

        let simulation = Simulation::start(setting, random.fork());
        simulation.commit(directory("/scanned", draw_sizes(&mut random)));
        simulation.commit(directory("/grown", vec![0; 300]));
        simulation.settle().await.unwrap();

        let mut grown = draw_sizes(&mut random);
        grown.truncate(300);
        let grown = grown.into_iter().enumerate();
        let mut writes = [
            directory("/created", draw_sizes(&mut random)),
            grown
                .map(|(number, bytes)| Write::SetLength(child("/grown", number), bytes))
                .collect(),
        ];
        random.shuffle(&mut writes);
        for writes in writes {
            simulation.commit(writes);
            sleep(Duration::from_millis(random.u64(..500))).await;
        }
        simulation.settle().await.unwrap();

        let tops = [ZnodePath::root()];
        assert!(
            simulation
                .mirror
                .refresh(Reread::WholeSubtrees(&tops))
                .await
        );
        simulation.network.cut();
        simulation.settle().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn scan_gets_at_most_one_large_reply_for_a_directory() {
    let small = || std::iter::repeat_n(10, 2_000);
    let large = || std::iter::repeat_n(1_000_000, 120);
    let mut shuffled: Vec<_> = small().chain(large()).collect();
    Rng::with_seed(0).shuffle(&mut shuffled);

    let trees = [
        [directory("/a", small()), directory("/b", large())].concat(),
        directory("/a", small().chain(large())),
        directory("/a", large().chain(small()).chain(large())),
        directory("/a", shuffled),
    ];
    for (index, tree) in trees.into_iter().enumerate() {
        let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
        simulation.commit(tree);
        simulation.settle().await.unwrap();
        simulation.network.cut();
        simulation.settle().await.unwrap();

        let mut replies = simulation.take_replies();
        replies.retain(|bytes| *bytes > 4 * MIB);
        assert!(replies.len() <= 1, "tree {index}: {replies:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ordinary_write_makes_the_pass_read_no_data() {
    const LEAVES: usize = 6_000;

    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.commit(directory("/a", vec![200; LEAVES]));
    simulation.settle().await.unwrap();
    sleep(60 * SECOND).await;
    simulation.take_replies();

    simulation.commit([Write::SetLength(child("/a", 0), 200)]);
    sleep(30 * SECOND).await;
    let replies = simulation.take_replies();
    assert!(replies.len() > LEAVES / 32, "{}", replies.len());
    assert!(replies.iter().sum::<usize>() < LEAVES, "{replies:?}");
}

/// No event reports these children, so the mirror's count of them is outdated.
#[tokio::test(start_paused = true)]
async fn leaves_that_gain_private_children_are_listed_apart() {
    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.commit(directory("/tables", [10, 2_000].repeat(5)));
    simulation.settle().await.unwrap();

    let rows = (0..10).flat_map(|table| {
        let table = child("/tables", table);
        (0..40).map(move |row| create(child(table.as_str(), row), true))
    });
    simulation.commit(rows);
    simulation.settle().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn refused_multi_read_makes_later_sessions_ask_for_less() {
    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.network.0.lock().max_multi_reads = 5;
    simulation.commit(directory("/a", vec![10; 500]));
    simulation.settle().await.unwrap();

    let counts = || {
        let state = simulation.network.0.lock();
        (state.sessions, state.refusals)
    };
    assert_eq!(counts(), (1, 3), "31, 15 and 7 reads are refused");

    simulation.network.cut();
    simulation.settle().await.unwrap();
    assert_eq!(counts(), (2, 3));
}

#[tokio::test(start_paused = true)]
async fn overlong_znode_is_retried_rarely_and_named_as_the_cause() {
    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.commit(directory("/a", [10, 100_000_000, 10]));

    sleep(SECOND).await;
    for _ in 0..1_200 {
        let info = &simulation.mirror.current().info;
        let cause = info.error.as_ref().map(ToString::to_string);
        assert_eq!(info.status, ClusterStatus::Failed);
        assert!(cause.is_some_and(|cause| cause.contains("`reply_mib`")));
        sleep(SECOND / 2).await;
    }
    let sessions = simulation.network.0.lock().sessions;
    assert!((4..=8).contains(&sessions), "{sessions} in ten minutes");

    simulation.commit([Write::Delete(child("/a", 1))]);
    sleep(300 * SECOND).await;
    simulation.settle().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn search_of_large_znodes_does_not_delay_locks() {
    let simulation = Simulation::start(STRICT, Rng::with_seed(0));
    simulation.commit(directory("/models", [800_000]));
    simulation.settle().await.unwrap();
    sleep(SECOND).await;
    simulation.take_replies();

    let model = child("/models", 0);
    let longest = tokio::select! {
        longest = simulation.longest_handover(5 * SECOND) => longest,
        never = simulation.search(&model) => never,
    };
    assert!(longest <= MAX_HANDOVER, "{longest:?}");

    let mib = simulation.take_replies().iter().sum::<usize>() / MIB;
    assert!((60..=80).contains(&mib), "{mib} MiB in five seconds");
}

#[tokio::test(start_paused = true)]
async fn large_hot_znode_does_not_delay_locks() {
    type Load<'a> = &'a dyn Fn(u32) -> Vec<Write>;

    let hot = child("/models", 0);
    let fill = |path: &ZnodePath| Write::SetLength(path.clone(), 900_000);
    let toggle = |path: ZnodePath, step: u32| match step % 2 {
        0 => vec![create(path, false)],
        _ => vec![Write::Delete(path)],
    };
    let loads: [(&str, Load<'_>); 4] = [
        ("writes", &|_| vec![fill(&hot)]),
        ("creations", &|step| match step % 2 {
            0 => vec![Write::Delete(hot.clone())],
            _ => vec![create(hot.clone(), false), fill(&hot)],
        }),
        ("children", &|step| toggle(child(hot.as_str(), 0), step)),
        ("members", &|step| toggle(member(&hot, step / 2), step)),
    ];

    for (name, load) in loads {
        let simulation = Simulation::start(STRICT, Rng::with_seed(0));
        simulation.commit(directory("/models", [900_000]));
        simulation.settle().await.unwrap();
        sleep(SECOND).await;
        simulation.take_replies();

        let write = async {
            for step in 0..=u32::MAX {
                simulation.commit(load(step));
                sleep(Duration::from_millis(30)).await;
                assert!(simulation.mirror.stats().is_live, "{name}");
            }
        };
        let longest = tokio::select! {
            longest = simulation.longest_handover(3 * SECOND) => longest,
            () = write => unreachable!(),
        };
        assert!(longest <= MAX_HANDOVER, "{name}: {longest:?}");

        let mut replies = simulation.take_replies();
        replies.retain(|bytes| *bytes > 900_000);
        assert!((1..=15).contains(&replies.len()), "{name}: {replies:?}");
        simulation.settle().await.unwrap();
    }
}

/// The items arrive faster than the budget allows, so the mirror cannot read them all.
#[tokio::test(start_paused = true)]
async fn queue_of_large_items_does_not_delay_locks() {
    let simulation = Simulation::start(STRICT, Rng::with_seed(0));
    simulation.commit([create(path("/queue"), false)]);
    simulation.settle().await.unwrap();

    let item = |number: u32| path(&format!("/queue/item-{number:010}"));
    let write = async {
        for number in 0..=u32::MAX {
            let fill = Write::SetLength(item(number), 900_000);
            simulation.commit([create(item(number), false), fill]);
            sleep(Duration::from_millis(25)).await;
            simulation.commit([Write::Delete(item(number))]);
        }
    };

    // The mirror cannot know that the first item is large.
    let measure = async {
        sleep(SECOND / 2).await;
        simulation.longest_handover(3 * SECOND).await
    };
    let longest = tokio::select! {
        longest = measure => longest,
        () = write => unreachable!(),
    };
    assert!(longest <= MAX_HANDOVER, "{longest:?}");
    simulation.settle().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn many_large_znodes_that_shrink_are_read_together() {
    let simulation = Simulation::start(Setting::PLAIN, Rng::with_seed(0));
    simulation.commit(directory("/a", vec![66_000; 1_500]));
    simulation.settle().await.unwrap();

    let start = Instant::now();
    simulation.commit((0..1_500).map(|number| Write::SetLength(child("/a", number), 5)));
    assert!(simulation.mirror.refresh(Reread::Nothing).await);
    assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn users_keep_a_quarter_beside_a_busy_mirror() {
    let simulation = Simulation::start(STRICT, Rng::with_seed(0));
    simulation.commit(directory("/models", [500_000]));
    simulation.settle().await.unwrap();

    // The mirror needs the whole budget for 18 seconds to read these.
    simulation.commit(directory("/burst", vec![1_000_000; 300]));
    sleep(5 * SECOND).await;
    simulation.take_replies();
    let model = child("/models", 0);
    tokio::time::timeout(10 * SECOND, simulation.search(&model))
        .await
        .ok();

    let replies = simulation.take_replies();
    let all: usize = replies.iter().sum();
    let for_users = replies
        .iter()
        .filter(|bytes| (500_000..501_000).contains(*bytes));
    let for_users: usize = for_users.sum();
    assert!((40..=50).contains(&(for_users / MIB)), "{for_users}");
    assert!((150..=165).contains(&(all / MIB)), "{all}");
}

#[tokio::test(start_paused = true)]
async fn withdrawn_znodes_are_found_without_their_large_data() {
    for version in [Version::Current, Version::Old] {
        let setting = Setting {
            version,
            ..Setting::PLAIN
        };
        let simulation = Simulation::start(setting, Rng::with_seed(0));
        simulation.commit(directory("/a", [10, 900_000].repeat(4)));
        simulation.settle().await.unwrap();
        simulation.take_replies();

        let paths: Vec<_> = (0..8).map(|number| child("/a", number)).collect();
        for (number, is_private) in [(0, true), (1, true), (2, false)] {
            let path = paths[number].clone();
            let network = &simulation.network;
            network.commit(Transaction::SetAcl { path, is_private });
        }
        let tree = simulation.mirror.current().tree.clone();
        let reader = simulation.mirror.reader().unwrap();
        let withdrawn = reader.find_withdrawn(&tree, &paths).await.unwrap();

        assert_eq!(
            withdrawn,
            paths[..2].iter().cloned().collect(),
            "{version:?}"
        );
        assert!(simulation.take_replies().iter().sum::<usize>() < 10_000);
    }
}
