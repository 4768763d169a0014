//! Many browsers watch the list of locks while the locks change hands. One of them never reads.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use zookeeper_client::Client;
use zooscope_protocol::stream::codec::{Codec, Message};
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{Content, Replica, ServerFrame, View};

use super::Quantiles;
use super::seeded_zookeeper;
use crate::console::CLUSTER;
use crate::stream::StreamClient;
use crate::zookeeper::{EPHEMERAL, PERSISTENT, kazoo_contender};
use crate::{Console, TIMEOUT};

pub(super) const ROOT: &str = "/contended";
const LOCKS: usize = 100;
const CONTENDERS_PER_LOCK: usize = 4;
const SESSIONS: usize = 8;
/// The number of browsers that decode each frame immediately, to measure the lag.
const SAMPLED_BROWSERS: usize = 20;
/// How long browsers may take after the console has the last change.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const CHANGE_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone)]
pub struct BrowserLoad {
    pub per_second: f64,
    pub cores: f64,
    /// Resident memory of the console for each browser, in bytes.
    pub bytes_per_browser: Option<u64>,
    /// The time from ZooKeeper's reply to a change until a browser shows the new holder.
    pub lag: Quantiles,
    /// Time after the last change until all browsers were correct. `None` if some were not within
    /// [`SETTLE_TIME`].
    pub converged_after: Option<Duration>,
    pub correct_browsers: usize,
}

/// Maps the path of each lock to the znode name of its holder.
type Holders = BTreeMap<String, String>;

pub async fn measure(
    connect: &str,
    console: &Console,
    browsers: usize,
    rate: usize,
    span: Duration,
) -> BrowserLoad {
    let (load_thread, _keep_running) = start_load_thread();
    let connect = connect.to_owned();
    let creating = load_thread.spawn(async move { ContendedLocks::create(&connect).await });
    let mut locks = creating.await.expect("the locks are created");
    wait_for_locks(console).await;

    let before = console.resident_kib();
    let committed: CommitTimes = Arc::default();
    let frames: SharedFrames = Arc::default();
    let (stop, stopped) = watch::channel(false);
    let lags: Arc<Mutex<Vec<Duration>>> = Arc::default();
    let mut tasks = JoinSet::new();

    for number in 0..browsers {
        let mut stream = StreamClient::open(console).await;
        let id = stream.subscribe(view()).await;
        // The sampled browsers are spread evenly from the first to the last.
        if number % (browsers / SAMPLED_BROWSERS).max(1) == 0 {
            // A sampled browser decodes each frame at once, and records the lag of each new holder
            // in it.
            let committed = committed.clone();
            let lags = lags.clone();
            let mut stopped = stopped.clone();

            tasks.spawn(async move {
                let mut shown = Holders::new();
                let mut last = Instant::now();
                loop {
                    tokio::select! {
                        biased;
                        _ = stopped.changed() => return (shown, last),
                        received = stream.next() => if !matches!(received, FrameOutcome::Changed(_)) { continue },
                    }

                    let Some(Content::Locks(list)) = stream.content(id) else { continue };

                    last = Instant::now();
                    let current = holders(list);
                    let committed = committed.lock();
                    let new_holders =
                        current.iter().filter(|(path, holder)| shown.get(*path) != Some(holder));
                    for commit in new_holders.filter_map(|(_, holder)| committed.get(holder)) {
                        lags.lock().push(last.saturating_duration_since(*commit));
                    }
                    drop(committed);
                    shown = current;
                }
            });
        } else {
            tasks.spawn(collect_frames(stream, frames.clone(), stopped.clone()));
        }
    }

    // This is the browser that never reads. It must not slow down the others.
    let mut stalled = StreamClient::open(console).await;
    stalled.subscribe(view()).await;

    let changing = load_thread.spawn(async move {
        let changes = locks.hand_over_locks(rate, span, &committed).await;
        (locks, changes)
    });

    let start = (Instant::now(), console.cpu_time());
    let (locks, changes) = changing.await.expect("the locks change hands");
    let ended = Instant::now();
    let took = start.0.elapsed().as_secs_f64();
    let cores = match (start.1, console.cpu_time()) {
        (Some(before), Some(after)) => (after - before).as_secs_f64() / took,
        _ => 0.0,
    };

    let after = console.resident_kib();
    let expected = locks.actual_holders().await;
    wait_for_holders(console, &expected).await;

    // Wait for frames that are still on their way.
    tokio::time::sleep(SETTLE_TIME).await;
    stop.send_replace(true);

    let (correct, last) = join_browsers(&mut tasks, &expected, ended).await;

    drop(stalled);
    let lag = Quantiles::of(lags.lock().clone());
    let bytes_per_browser = before
        .zip(after)
        .map(|(before, after)| after.saturating_sub(before) * 1_024 / browsers.max(1) as u64);

    BrowserLoad {
        per_second: changes as f64 / took,
        cores,
        bytes_per_browser,
        lag,
        converged_after: (correct == browsers).then(|| last - ended),
        correct_browsers: correct,
    }
}

/// Runs the handovers and their sessions on a thread of their own. Otherwise each reply would wait
/// behind all browsers.
fn start_load_thread() -> (Handle, oneshot::Sender<()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let handle = runtime.handle().clone();

    let (keep_running, dropped) = oneshot::channel();
    std::thread::spawn(move || runtime.block_on(dropped));
    (handle, keep_running)
}

/// Waits until the console shows all contenders of [`ContendedLocks::create`].
pub async fn wait_for_locks(console: &Console) {
    crate::eventually("the locks are recognised", TIMEOUT, async || {
        let locks = console.locks().await;
        let found = locks
            .iter()
            .filter(|body| body.lock.holders.len() + body.lock.waiters.len() == CONTENDERS_PER_LOCK)
            .count();
        if found >= LOCKS { Ok(()) } else { Err(found) }
    })
    .await;
}

async fn wait_for_holders(console: &Console, expected: &Holders) {
    let is_current =
        |content: &Content| matches!(content, Content::Locks(list) if holders(list) == *expected);

    let mut stream = StreamClient::open(console).await;
    let id = stream.subscribe(view()).await;
    stream.wait_for(id, "the last holders", is_current).await;
}

/// Returns how many browsers show the expected holders, and the time of the last update.
async fn join_browsers(
    tasks: &mut JoinSet<(Holders, Instant)>,
    expected: &Holders,
    ended: Instant,
) -> (usize, Instant) {
    let mut correct = 0;
    let mut last = ended;
    while let Some(browser) = tasks.join_next().await {
        let (shown, updated_at) = browser.expect("a browser");
        correct += usize::from(shown == *expected);
        last = last.max(updated_at);
    }

    (correct, last)
}

/// The frames that all browsers have received. Equal frames are stored only once.
type SharedFrames = Arc<Mutex<FrameCache>>;

#[derive(Debug, Default)]
struct FrameCache {
    /// Frames differ in their first bytes, so comparing them is cheaper than hashing them.
    frames: BTreeSet<Arc<[u8]>>,
    /// The holders that result from a sequence of frames. The key lists the addresses of those
    /// frames.
    shown: HashMap<Vec<usize>, Holders>,
}

/// Stores the frames of a browser, and decodes them only at the end. Decoding them at once would
/// measure the test program instead of the console.
async fn collect_frames(
    mut stream: StreamClient,
    cache: SharedFrames,
    mut stopped: watch::Receiver<bool>,
) -> (Holders, Instant) {
    let mut received_frames: Vec<Arc<[u8]>> = Vec::new();
    let mut last = Instant::now();
    loop {
        // Check for the stop first. Browsers that have already stopped keep all threads busy with
        // decoding, so the console may meanwhile close the streams of the others as stalled.
        let message = tokio::select! {
            biased;
            _ = stopped.changed() => break,
            message = stream.next_message() => message,
        };
        match &message {
            // Only snapshots and deltas are stored. The first byte of a frame is the index of its
            // variant in `ServerFrame`, and these two have 1 and 2.
            Message::Binary(bytes) if matches!(bytes.first(), Some(1 | 2)) => {
                last = Instant::now();
                let mut cache = cache.lock();
                let known = cache.frames.get(bytes.as_slice()).cloned();
                let frame = known.unwrap_or_else(|| {
                    let frame: Arc<[u8]> = Arc::from(bytes.as_slice());
                    cache.frames.insert(frame.clone());
                    frame
                });
                received_frames.push(frame);
            }
            _ => drop(stream.decode(&message).await),
        }
    }

    let key: Vec<usize> = received_frames
        .iter()
        .map(|frame| frame.as_ptr().addr())
        .collect();
    if let Some(shown) = cache.lock().shown.get(&key) {
        return (shown.clone(), last);
    }

    let mut replica = Replica::default();
    let (id, _) = replica.subscribe(CLUSTER, view(), None);
    for frame in received_frames {
        let frame: ServerFrame = Codec::Postcard
            .decode(&Message::Binary(frame.to_vec()))
            .expect("a frame");
        let received = replica.receive(frame);
        assert!(
            matches!(received, FrameOutcome::Changed(_)),
            "no frame is missing: {received:?}"
        );
    }

    let shown = match replica.content(id) {
        Some(Content::Locks(list)) => holders(list),
        _ => Holders::new(),
    };
    cache.lock().shown.insert(key, shown.clone());
    (shown, last)
}

/// When a contender became the holder, by the name of its znode.
pub type CommitTimes = Arc<Mutex<HashMap<String, Instant>>>;

fn view() -> View {
    View::Locks {
        query: ROOT.to_owned(),
        sort: LockSort::Path,
        limit: 1_000,
    }
}

fn holders(list: &zooscope_protocol::stream::view::LockList) -> Holders {
    let held = list
        .rows
        .iter()
        .filter_map(|lock| Some((lock.path.to_string(), lock.holders.first()?)));
    held.map(|(path, holder)| (path, holder.path.name().to_owned()))
        .collect()
}

#[derive(Debug)]
pub struct ContendedLocks {
    clients: Vec<Client>,
    /// The contenders of each lock, the holder first. Each has the index of its session in
    /// `clients`, and the name of its znode.
    queues: Vec<std::collections::VecDeque<(usize, String)>>,
    /// The number of the contender that was enqueued last.
    next: usize,
    has_names: bool,
}

impl ContendedLocks {
    pub async fn create(connect: &str) -> Self {
        Self::create_with(connect, LOCKS, false).await
    }

    /// Creates `count` locks whose contenders have `worker-N` as their data, where N counts all
    /// contenders. After the initial contenders have left, the successor of contender N at its lock
    /// is contender N + `count`.
    pub(super) async fn create_named(connect: &str, count: usize) -> Self {
        Self::create_with(connect, count, true).await
    }

    async fn create_with(connect: &str, count: usize, has_names: bool) -> Self {
        let mut clients = Vec::new();
        for _ in 0..SESSIONS {
            clients.push(seeded_zookeeper::client(connect).await);
        }

        let mut locks = Self {
            clients,
            queues: vec![Default::default(); count],
            next: 0,
            has_names,
        };
        for lock in 0..count {
            locks.clients[0]
                .mkdir(&lock_path(lock), &PERSISTENT)
                .await
                .expect("a lock is created");
            for _ in 0..CONTENDERS_PER_LOCK {
                locks.create_contender(lock).await;
            }
        }

        locks
    }

    fn enqueue_contender(&mut self, lock: usize) -> (usize, String) {
        self.next += 1;
        let contender = (self.next % SESSIONS, kazoo_contender(self.next));
        self.queues[lock].push_back(contender.clone());
        contender
    }

    /// The data of the contender that was enqueued last.
    fn contender_data(&self) -> String {
        if self.has_names {
            format!("worker-{}", self.next)
        } else {
            String::new()
        }
    }

    async fn create_contender(&mut self, lock: usize) {
        let (session, name) = self.enqueue_contender(lock);
        let path = format!("{}/{name}", lock_path(lock));
        self.clients[session]
            .create(&path, self.contender_data().as_bytes(), &EPHEMERAL)
            .await
            .expect("a contender is created");
    }

    /// Replaces holders at the given rate, and returns the number of changes.
    pub async fn hand_over_locks(
        &mut self,
        rate: usize,
        span: Duration,
        committed: &CommitTimes,
    ) -> usize {
        let start = Instant::now();
        let mut ticks = interval(CHANGE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);

        let mut changes = 0;
        let mut lock = 0;
        // `rate` counts changes, and a handover is two of them: the holder leaves, and a new waiter
        // joins.
        let locks_per_tick = (rate as f64 * CHANGE_INTERVAL.as_secs_f64() / 2.0).ceil() as usize;
        while start.elapsed() < span {
            ticks.tick().await;
            let mut changing = Vec::new();
            for _ in 0..locks_per_tick {
                lock = (lock + 1) % self.queues.len();
                let (owner, old) = self.queues[lock].pop_front().expect("a holder");
                let (session, new) = self.enqueue_contender(lock);
                let (_, holder) = self.queues[lock].front().expect("a waiter").clone();
                let [old, new] = [old, new].map(|name| format!("{}/{name}", lock_path(lock)));
                changing.push((owner, old, session, new, self.contender_data(), holder));
            }

            let clients = &self.clients;
            let changing =
                changing
                    .into_iter()
                    .map(|(owner, old, session, new, data, holder)| async move {
                        let create = clients[session].create(&new, data.as_bytes(), &EPHEMERAL);
                        let delete = async {
                            clients[owner]
                                .delete(&old, None)
                                .await
                                .expect("a holder is deleted");
                            committed.lock().insert(holder, Instant::now());
                        };
                        let (created, ()) = tokio::join!(create, delete);
                        created.expect("a contender is created");
                    });
            futures::future::join_all(changing).await;

            changes += locks_per_tick * 2;
        }

        changes
    }

    /// Reads the holders directly from ZooKeeper.
    async fn actual_holders(&self) -> Holders {
        let mut holders = Holders::new();
        for lock in 0..self.queues.len() {
            let directory = lock_path(lock);
            let names = self.clients[0]
                .list_children(&directory)
                .await
                .expect("a listing");
            let first = names.into_iter().min().expect("a holder");
            holders.insert(directory, first);
        }

        holders
    }
}

pub(super) fn lock_path(lock: usize) -> String {
    format!("{ROOT}/l{lock:03}")
}
