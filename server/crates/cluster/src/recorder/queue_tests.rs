//! Queues that are fed to the recorder with a simulated clock.

mod counters;
mod groups;
mod items;
mod samples;
mod sums;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use zooscope_host::clock::Clock;
use zooscope_host::retention::RetentionClock;
use zooscope_model::sums::queue_history;
use zooscope_model::views::WaitingItems;
use zooscope_model::{Input, Record, Revision, Tree};
use zooscope_protocol::access::redact::{Reader, Unrestricted};
use zooscope_protocol::history::item_history::{ItemAction, ItemWaits, LeftItem};
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::{
    ActionKind, ClusterInfo, ClusterStatus, PathPattern, SessionId, Stat, Timestamp, ZnodePath,
    Zxid,
};

use super::{ItemsQuery, Recorder, RecordingThread};
use crate::demand::Demand;
use crate::mirror;
use crate::options::{HistoryLimits, Options};
use crate::sums::{Scope, Sums};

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

/// Returns the data of a Curator item.
fn framed(text: &str) -> String {
    let length = char::from(text.len() as u8);
    format!("\0\x01\0\x01\x01\0\0\0{length}{text}\x02")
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
        self.delete_together(&[znode]);
    }

    fn delete_together(&mut self, znodes: &[&ZnodePath]) {
        self.zxid += 1;
        for znode in znodes {
            self.tree.remove(znode);
            self.count_child(znode, -1);
        }
    }

    fn count_child(&mut self, child: &ZnodePath, step: i32) {
        let parent = child.parent().unwrap();
        let mut record = self.tree.get(&parent).unwrap().record();
        record.stat.cversion += 1;
        record.stat.pzxid = Zxid(self.zxid);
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

    fn apply(&mut self, input: Input<'_>) {
        self.revision = Arc::new(self.revision.apply(input, self.now()));
        self.writer.receive(self.revision.clone(), None).unwrap();
    }

    /// Returns the history of a queue since the start.
    fn history(&self, queue: &str, reader: &dyn Reader) -> QueueHistory {
        let (sums, queue) = (&self.recorder.sums, path(queue));
        sums.save(Duration::ZERO);

        let times = (Timestamp(START), self.now());
        let range = sums.read(times, Scope::Queue(&queue), reader, &self.revision);
        queue_history(&range.unwrap(), &queue)
    }

    fn settle(&mut self) {
        for _ in 0..3 {
            self.publish(1_000);
            self.apply(Input::Tick);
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
            .item_waits(
                path("/q"),
                Timestamp(0),
                self.now(),
                50_000,
                WaitingItems::default(),
            )
            .await
            .unwrap()
    }
}
