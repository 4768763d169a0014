//! Moves items to the dead letters and back at a limited rate, while a real consumer works on the
//! queue. The consumer and ZooKeeper's transaction log are the truth.

mod consumer;
mod evidence;

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::time::Duration;

use harness::console::CLUSTER;
use harness::job::job_request;
use harness::queue_fixture::{child_names, count_items};
use harness::wait::env_count;
use harness::{Console, Fixture, Peer, confirmation};
use zookeeper_client::Client;
use zooscope_protocol::action::job::{JobAction, JobPlan, JobRequest, JobState, Pace, Rate};
use zooscope_protocol::api::QueueBody;

use self::consumer::{Consumer, Queue};
use self::evidence::{StartedJob, check_job};
use crate::crashes::{FAILPOINTS, RECOVERY_TIMEOUT, arm, wait_for_failpoint};

const ITEMS_PER_SECOND: usize = 4;
/// The transaction of a job in which the console is killed.
const KILLED_TRANSACTION: u32 = 3;
/// The consumer is about as fast as the job, so both compete for the head of the queue.
const WORK_TIME: Duration = Duration::from_millis(300);
/// The consumer takes only this many items during a job, so that a slow machine does not let it
/// empty the queue.
const CONSUMED_DURING_JOB: usize = 8;
const MAX_MARKERS: usize = 200;
/// The console's bounded caches take up to half of this time to fill.
const MIN_SECONDS_FOR_MEMORY: usize = 3_600;
const MAX_MEMORY_GROWTH: f64 = 1.1;

#[tokio::test]
async fn crash_in_gentle_job_keeps_items_and_order() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let (kazoo, curator) = tokio::join!(fixture.kazoo(), fixture.curator());

    let peers = [&kazoo, &curator].into_iter().cycle();
    for (round, peer) in (0..env_count("ZOOSCOPE_GENTLE_ROUNDS", 2)).zip(peers) {
        interrupt_round_trip(&mut fixture, &client, peer, round).await;
    }
}

/// Kills the console while it dead-letters items, and again while it replays them. After each
/// crash, the test moves the remaining items with a job at full speed.
async fn interrupt_round_trip(fixture: &mut Fixture, client: &Client, peer: &Peer, round: u32) {
    const ITEMS: usize = 100;

    let queue = Queue::create(client, peer, &format!("/gentle/q{round}"), ITEMS).await;
    let mut consumer = Consumer::start(peer, &queue).await;
    consumer.take_until(1, Duration::ZERO).await;
    wait_for_mirror(&fixture.console, client, &queue.path, &queue.items).await;

    let job = Job::dead_letter(&queue);
    interrupt(fixture, &mut consumer, &job, 2 * round).await;
    job.run_fast(&fixture.console, NonZeroU32::new(30)).await;

    let letters = count_items(client, &[&queue.dead_letters]).await;
    let moved: BTreeSet<usize> = letters.keys().map(|data| number_in(data)).collect();

    let job = Job::replay(&queue);
    wait_for_mirror(&fixture.console, client, job.queue, job.source).await;
    let replayed = interrupt(fixture, &mut consumer, &job, 2 * round + 1).await;
    assert!((1..moved.len()).contains(&replayed), "{replayed} replayed");
    job.run_fast(&fixture.console, None).await;

    // The moved items return behind all others, and both groups keep their order.
    let kept = (0..ITEMS).filter(|number| !moved.contains(number));
    let expected: Vec<usize> = kept.chain(moved.iter().copied()).collect();
    consumer.take_until(ITEMS, Duration::ZERO).await;
    assert_eq!(consumer.stop(client).await, expected, "round {round}");
}

/// Kills the console during a gentle job, and returns the number of moved items.
async fn interrupt(
    fixture: &mut Fixture,
    consumer: &mut Consumer<'_>,
    job: &Job<'_>,
    crash: u32,
) -> usize {
    // The first crashes, which are all that a short run has, are those around the commit.
    let point = FAILPOINTS[(crash as usize + 5) % FAILPOINTS.len()];
    eprintln!("{:?} of {} is killed at {point}", job.action, job.queue);

    let console = &mut fixture.console;
    arm(console, point, KILLED_TRANSACTION);
    let started = job.start_gently(console).await;

    let count = consumer.taken() + CONSUMED_DURING_JOB;
    tokio::join!(consumer.take_until(count, WORK_TIME), async {
        wait_for_failpoint(console, point, crash).await;
        console.crash().await;
        console.wait_until_live(RECOVERY_TIMEOUT).await;
    });

    check_job(fixture, &started, consumer.session()).await
}

#[tokio::test]
async fn long_gentle_job_has_bounded_costs() {
    let seconds = env_count("ZOOSCOPE_GENTLE_SECONDS", 4) as usize;
    let items = seconds * ITEMS_PER_SECOND;
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let (client, peer) = tokio::join!(fixture.client(), fixture.kazoo());

    let queue = Queue::create(&client, &peer, "/gentle/long", items).await;
    wait_for_mirror(console, &client, &queue.path, &queue.items).await;
    Job::dead_letter(&queue).run_fast(console, None).await;

    let job = Job::replay(&queue);
    wait_for_mirror(console, &client, job.queue, job.source).await;
    let mut consumer = Consumer::start(&peer, &queue).await;
    let started = job.start_gently(console).await;

    // Both samples are taken while the job runs.
    let mut heap_kib = Vec::new();
    for count in [items / 2, items - ITEMS_PER_SECOND] {
        consumer.take_until(count, Duration::ZERO).await;
        heap_kib.push(console.heap_kib().expect("the console's memory"));

        let markers = child_names(&client, "/zooscope/ops").await.len();
        eprintln!("after {count} items: {markers} markers, {heap_kib:?} KiB");
        assert!(markers < MAX_MARKERS, "{markers} markers");
    }
    if seconds >= MIN_SECONDS_FOR_MEMORY {
        let growth = heap_kib[1] as f64 / heap_kib[0] as f64;
        assert!(growth <= MAX_MEMORY_GROWTH, "{heap_kib:?} KiB");
    }

    consumer.take_until(items, Duration::ZERO).await;
    let ended = console
        .wait_for_job_end(&started.digest, RECOVERY_TIMEOUT)
        .await;
    assert_eq!((ended.state, ended.done as usize), (JobState::Done, items));

    let session = consumer.session();
    assert_eq!(check_job(&fixture, &started, session).await, items);
    assert_eq!(consumer.stop(&client).await, Vec::from_iter(0..items));

    let markers = child_names(&client, "/zooscope/ops").await.len();
    assert!(markers < MAX_MARKERS, "{markers} markers at the end");
}

/// A job on all items of a queue, or on all of its dead letters.
struct Job<'a> {
    action: JobAction,
    queue: &'a str,
    /// The directory from which the job takes the items.
    source: &'a str,
}

impl<'a> Job<'a> {
    fn dead_letter(queue: &'a Queue) -> Self {
        Self {
            action: JobAction::DeadLetter {},
            queue: &queue.path,
            source: &queue.items,
        }
    }

    fn replay(queue: &'a Queue) -> Self {
        Self {
            action: JobAction::Replay {},
            queue: &queue.dead_letters,
            source: &queue.dead_letters,
        }
    }

    async fn plan(&self, console: &Console, pace: Pace) -> JobPlan {
        let request = JobRequest {
            pace,
            ..job_request(self.action.clone(), self.queue, None)
        };
        console.plan_job(&request).await.unwrap()
    }

    async fn start_gently(&self, console: &Console) -> StartedJob {
        let pace = Pace {
            per_second: Some(Rate::try_from(ITEMS_PER_SECOND as f64).unwrap()),
            ..Pace::default()
        };
        let plan = self.plan(console, pace).await;

        let began = harness::clock::now();
        let body = confirmation(&plan.confirm.expected, &plan.digest[..32]);
        console.start_job(&plan.digest, &body).await.unwrap();

        StartedJob {
            digest: plan.digest,
            source: self.source.to_owned(),
            began,
            items_per_second: ITEMS_PER_SECOND,
        }
    }

    async fn run_fast(&self, console: &Console, limit: Option<NonZeroU32>) {
        let pace = Pace {
            limit,
            ..Pace::default()
        };
        let plan = self.plan(console, pace).await;

        let ended = console.run_job(&plan, 5 * RECOVERY_TIMEOUT).await;
        assert_eq!((ended.state, ended.failed), (JobState::Done, 0));
    }
}

/// Waits until the console shows as many items in a queue as its directory has.
async fn wait_for_mirror(console: &Console, client: &Client, queue: &str, directory: &str) {
    let depth = child_names(client, directory).await.len();
    let url = format!("/clusters/{CLUSTER}/queues/at?path={queue}");
    console
        .wait_for_json(&url, |body: &QueueBody| body.queue.depth as usize == depth)
        .await;
}

/// Returns the number of an item from its data, with or without Curator's framing, which has no
/// digits.
fn number_in(data: &str) -> usize {
    let digits = data.trim_matches(|character: char| !character.is_ascii_digit());
    digits.parse().unwrap()
}
