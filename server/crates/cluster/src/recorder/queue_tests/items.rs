//! Queues that are fed to the recorder with a simulated clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use zooscope_host::clock::Clock;
use zooscope_host::retention::RetentionClock;
use zooscope_model::{Input, Record, Revision, Tree, views};
use zooscope_protocol::access::redact::{Masks, Unrestricted};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::item_history::{ItemAction, LeftItem};
use zooscope_protocol::{ActionKind, ClusterInfo, ClusterStatus, PathPattern, Stat, Zxid};

use super::super::{RecordingThread, thinning};
use super::*;
use crate::demand::Demand;
use crate::mirror;
use crate::options::{HistoryLimits, Options};
use crate::sums::Sums;

const START: i64 = 1_800_000_000_000;

/// A `LockingQueue` of kazoo at `/q`.
struct Simulation {
    writer: RecordingThread,
    recorder: Arc<Recorder>,
    time: Arc<AtomicI64>,
    revision: Arc<Revision>,
    tree: Tree,
    zxid: i64,
    _folder: tempfile::TempDir,
}

struct HiddenClaims;

impl Reader for HiddenClaims {
    fn is_unrestricted(&self) -> bool {
        false
    }

    fn can_see(&self, path: &ZnodePath) -> bool {
        !path.as_str().starts_with("/q/taken")
    }

    fn can_see_data(&self, path: &ZnodePath) -> bool {
        self.can_see(path)
    }
}

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn item(number: i64) -> ZnodePath {
    path(&format!("/q/entries/entry-100-{number:010}"))
}

fn claim(number: i64) -> ZnodePath {
    path(&format!("/q/taken/entry-100-{number:010}"))
}

fn by_ann(kind: ActionKind) -> ItemAction {
    ItemAction {
        kind,
        user: Some("ann".to_owned()),
    }
}

impl Simulation {
    fn new(masks: Vec<PathPattern>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let time = Arc::new(AtomicI64::new(START));
        let shared = time.clone();
        let clock = Clock::new(move || Timestamp(shared.load(Ordering::Relaxed)));
        let options = Options {
            data_dir: folder.path().to_owned(),
            history: HistoryLimits {
                keep_days: 14,
                max_mib: 1_024,
            },
            masks,
            ..Options::for_tests()
        };

        let retention = Arc::new(RetentionClock::simulated(folder.path(), clock.clone()));
        let (_, mirror) = mirror::create(&options, clock);
        let sums = Sums::open(&options, mirror.clock(), Some(retention)).unwrap();
        let recorder = Recorder::open(&options, &mirror, sums, None);
        let revision = mirror.current();
        let mut run = Self {
            writer: RecordingThread::new(recorder.clone(), mirror, Demand::default(), &options),
            recorder,
            time,
            tree: revision.tree.clone(),
            revision,
            zxid: 0,
            _folder: folder,
        };

        for directory in ["/q", "/q/entries", "/q/taken"] {
            run.create(&path(directory), 0, "");
        }
        run.publish(0);
        run
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.time.load(Ordering::Relaxed))
    }

    fn create(&mut self, znode: &ZnodePath, session: i64, data: &str) -> Zxid {
        self.zxid += 1;
        let stat = Stat {
            czxid: Zxid(self.zxid),
            ctime: self.now(),
            mtime: self.now(),
            ephemeral_owner: session,
            data_length: data.len() as i32,
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: data.as_bytes().into(),
            readable: true,
            ..Record::default()
        };
        self.tree.put(znode, record);
        self.count_child(znode, 1);
        stat.czxid
    }

    fn delete(&mut self, znode: &ZnodePath) {
        self.tree.remove(znode);
        self.count_child(znode, -1);
    }

    fn count_child(&mut self, child: &ZnodePath, step: i32) {
        let parent = child.parent().unwrap();
        let mut record = self.tree.get(&parent).unwrap().record();
        record.stat.cversion += 1;
        record.stat.num_children += step;
        self.tree.put(&parent, record);
    }

    /// Records the tree, and then lets time pass.
    fn publish(&mut self, pause_ms: i64) {
        let info = ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        };
        self.revision = Arc::new(self.revision.next(self.tree.clone(), info, self.now()));
        self.writer.receive(self.revision.clone(), None).unwrap();
        self.time.fetch_add(pause_ms, Ordering::Relaxed);
    }

    fn settle(&mut self) {
        for _ in 0..3 {
            self.publish(1_000);
            self.revision = Arc::new(self.revision.apply(Input::Tick, self.now()));
            self.writer.receive(self.revision.clone(), None).unwrap();
            self.writer.commit().unwrap();
        }
    }

    /// Simulates an item that waits for a second, and is then claimed.
    fn process(&mut self, number: i64, claim_ms: i64) {
        self.create(&item(number), 0, "");
        self.publish(1_000);
        self.create(&claim(number), 7, "worker-a");
        self.publish(claim_ms);
        self.delete(&item(number));
        self.delete(&claim(number));
        self.settle();
    }

    fn query(&self) -> ItemsQuery {
        ItemsQuery {
            queue: path("/q"),
            at: self.now(),
            text: String::new(),
            chain: None,
            limit: 100,
        }
    }

    async fn items(&self, reader: impl Reader + Send + 'static) -> Vec<LeftItem> {
        self.recorder
            .left_items(self.query(), reader)
            .await
            .unwrap()
            .items
    }

    async fn waits(&self) -> ItemWaits {
        self.recorder
            .item_waits(path("/q"), Timestamp(0), self.now(), 50_000)
            .await
            .unwrap()
    }
}

#[tokio::test]
async fn item_is_recorded_once_with_both_consumers() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "job");
    run.publish(700);
    let first = run.create(&claim(0), 7, "worker-a");
    run.publish(5_000);
    run.delete(&claim(0));
    run.create(&claim(0), 8, "worker-b");
    run.recorder
        .record_removal(&claim(0), first, by_ann(ActionKind::GiveBack));
    run.settle();
    assert_eq!(run.items(Unrestricted).await, []);

    // The mirror shows one transaction in two revisions.
    run.delete(&claim(0));
    run.publish(5);
    run.delete(&item(0));
    run.settle();

    let [left] = <[LeftItem; 1]>::try_from(run.items(Unrestricted).await).unwrap();
    assert_eq!((left.added.0, left.wait_ms, left.returns), (START, 700, 1));
    assert_eq!(left.removed_by, None);
    let claims = left
        .claims
        .iter()
        .map(|claim| (claim.consumer.as_deref(), claim.returned));
    assert_eq!(
        Vec::from_iter(claims),
        [
            (Some("worker-a"), Some(Timestamp(START + 5_700))),
            (Some("worker-b"), None)
        ]
    );
    assert_eq!(
        left.claims[0].returned_by,
        Some(by_ann(ActionKind::GiveBack))
    );
}

#[tokio::test]
async fn moved_item_names_its_user_and_has_no_dot() {
    let mut run = Simulation::new(Vec::new());
    run.process(0, 100);
    let czxid = run.create(&item(1), 0, "");
    run.publish(9_000);
    run.delete(&item(1));
    run.publish(10);
    run.writer.commit().unwrap();
    run.recorder
        .record_removal(&item(1), czxid, by_ann(ActionKind::DeadLetter));
    run.settle();

    let actions = run
        .items(Unrestricted)
        .await
        .into_iter()
        .map(|item| item.removed_by);
    assert_eq!(
        Vec::from_iter(actions),
        [Some(by_ann(ActionKind::DeadLetter)), None]
    );
    let waits = run.waits().await;
    assert_eq!((waits.count, waits.dots.len()), (2, 1));
    assert_eq!(waits.waited.unwrap().max_ms, 1_000);
}

#[tokio::test]
async fn masked_names_and_hidden_claims_are_left_out() {
    let masks = || vec![PathPattern::parse("/q/taken/*").unwrap()];
    let name = |mut items: Vec<LeftItem>| items.remove(0).claims.remove(0).consumer;

    let mut open = Simulation::new(Vec::new());
    open.process(0, 100);
    assert_eq!(name(open.items(Unrestricted).await).unwrap(), "worker-a");
    assert_eq!(name(open.items(Masks(masks())).await), None);
    assert_eq!(open.items(HiddenClaims).await[0].claims, []);

    let mut masked = Simulation::new(masks());
    masked.process(0, 100);
    assert_eq!(name(masked.items(Unrestricted).await), None);
}

#[tokio::test]
async fn only_the_returns_of_one_item_are_joined() {
    let mut run = Simulation::new(Vec::new());
    for (number, data) in (0..).zip(["first", "poison", "poison", "poison", "last"]) {
        run.create(&item(number), 0, data);
        run.publish(400);
        // The next item is created in the same change, as by a consumer that requeues.
        run.delete(&item(number));
    }
    run.publish(20);
    run.settle();

    let chains = Vec::from_iter(run.waits().await.dots.iter().map(|dot| dot.chain));
    let chain = chains[1];
    assert!(chain.is_some());
    assert_eq!(chains, [None, chain, chain, chain, None]);

    let query = ItemsQuery {
        chain,
        ..run.query()
    };
    let found = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!(
        Vec::from_iter(found.items.iter().map(|item| item.returns)),
        [2, 1, 0]
    );
}

#[tokio::test]
async fn quick_items_are_counted_and_unread_ones_are_not() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "");
    run.process(1, 100);
    run.count_child(&item(2), 1);
    run.settle();
    assert_eq!(run.waits().await.missed, 0);

    for number in 3..6 {
        run.create(&item(number), 0, "");
        run.delete(&item(number));
    }
    run.settle();

    let waits = run.waits().await;
    assert_eq!((waits.count, waits.missed, waits.dots.len()), (1, 3, 1));
}

#[tokio::test]
async fn busy_queue_is_sampled_searched_and_rewound() {
    let mut run = Simulation::new(Vec::new());
    for round in 0..150 {
        let numbers = round * 20..(round + 1) * 20;
        for number in numbers.clone() {
            run.create(&item(number), 0, "");
            run.create(&claim(number), 1 + number % 20, "");
        }
        run.publish(200);
        for number in numbers {
            run.delete(&item(number));
            run.delete(&claim(number));
        }
        if round % 5 == 0 {
            run.writer.commit().unwrap();
        }
    }
    run.settle();

    let waits = run.waits().await;
    assert_eq!(
        (waits.count, waits.missed, waits.dots.len()),
        (3_000, 0, 2_000)
    );

    let query = ItemsQuery {
        text: "-0000000042".to_owned(),
        ..run.query()
    };
    let found = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!((found.items.len(), found.has_more), (1, false));
    assert_eq!(found.items[0].claims[0].session, Some(SessionId(3)));

    let query = ItemsQuery {
        at: Timestamp(START + 10_000),
        ..run.query()
    };
    let rewound = run.recorder.left_items(query, Unrestricted).await.unwrap();
    assert_eq!(rewound.items[0].name, item(999).name());
    assert!(rewound.has_more);
}

async fn claims(recorder: &Recorder, limit: usize) -> LockTimeline {
    let records = recorder.lock_records(path("/q"), Timestamp(START), recorder.clock.now());
    let mut records = records.await.unwrap().unwrap();
    records.select_claims(limit, |_| true);
    records.timeline(limit, |revision| {
        move |claim: &ZnodePath| views::lock_member(&revision, &path("/q"), claim)
    })
}

#[tokio::test]
async fn dropping_items_keeps_short_holds_and_long_claims() {
    let mut run = Simulation::new(Vec::new());
    let holder = path(&format!("/l/{:032x}__lock__0000000000", 1));
    run.create(&path("/l"), 0, "");
    run.create(&holder, 9, "");
    run.publish(50);
    run.delete(&holder);
    run.process(0, 100);
    run.process(1, 20_000);

    let full = claims(&run.recorder, 1).await;
    assert_eq!((full.left_out, full.durations.acquisitions), (1, 2));
    assert_eq!(full.contenders[0].name, claim(1).name());
    assert_eq!(full.thinned, []);

    let query = run.query();
    let recorder = run.recorder.clone();
    drop(run.writer);
    thinning::drop_items(&recorder.folder.join("000001.db")).unwrap();
    *recorder.periods.lock() = Periods::load(&recorder.folder);

    let thinned = claims(&recorder, 10).await;
    assert_eq!(
        (thinned.contenders, thinned.thinned.len()),
        (full.contenders, 1)
    );
    let lock = recorder
        .lock_records(path("/l"), Timestamp(0), query.at)
        .await
        .unwrap()
        .unwrap();
    assert_eq!((lock.contender_count(), lock.thinned.len()), (1, 0));
    assert_eq!(
        recorder.left_items(query, Unrestricted).await.unwrap(),
        LeftItems::default()
    );
}
