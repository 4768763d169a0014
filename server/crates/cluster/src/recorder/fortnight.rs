//! Feeds fourteen days of locks to the recorder and the monitor, with a simulated clock.
//!
//! `ZOOSCOPE_FORTNIGHT_STEP` sets the seconds between two groups of holds, and must divide 60. A
//! value of 1 simulates 150 holds per second with a limit of 1 GiB, both scaled down by a factor of
//! 50, and needs `--release`. Without the variable, there are few holds, each with a lot of data.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{Clock, ClockReading};
use zooscope_host::retention::RetentionClock;
use zooscope_model::contention::family_statistics;
use zooscope_model::{Record, Revision, Tree, family_pattern, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::{ClusterInfo, ClusterStatus, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::folder::folder_bytes;
use super::retention::DAY_MS;
use super::{Recorder, RecordingThread};
use crate::demand::Demand;
use crate::ensemble::EnsembleWatcher;
use crate::files::Ends;
use crate::mirror;
use crate::options::{HistoryLimits, Options};
use crate::problems::Monitor;
use crate::sums::{Scope, Sums};

const START: i64 = 20_000 * DAY_MS;
const END: i64 = START + 14 * DAY_MS;
const HOLD_MS: i64 = 200;
const SESSIONS: u64 = 60;
const INCIDENTS: i64 = 20;
/// The time between two incidents. It is a multiple of every possible step length.
const INCIDENT_INTERVAL_MS: i64 = 1_000 * 60_000;
const STUCK_MS: i64 = 45_000;
/// How long each incident is simulated second by second. The monitor needs a sample each second
/// until it has closed the incident.
const INCIDENT_MS: i64 = 90_000;

#[derive(Clone, Copy)]
struct Load {
    step_ms: i64,
    holds_per_step: u64,
    /// Every n-th hold has a waiter, where n is this number.
    contended_every: u64,
    /// The number of random bytes in each contender's data, in addition to its address.
    extra_bytes: usize,
    max_mib: u32,
}

struct Simulation {
    load: Load,
    time: Arc<AtomicI64>,
    started: Instant,
    recorder: Arc<Recorder>,
    writer: RecordingThread,
    summary: Arc<crate::Summary>,
    monitor: Monitor,
    tree: Tree,
    revision: Arc<Revision>,
    zxid: i64,
    random: u64,
    orders: u64,
    /// The containers that ZooKeeper will delete.
    empty: Vec<ZnodePath>,
    /// The znodes of the running incident.
    stuck: Vec<ZnodePath>,
    peak_bytes: u64,
}

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn live() -> ClusterInfo {
    ClusterInfo {
        status: ClusterStatus::Live,
        ..ClusterInfo::default()
    }
}

fn order(number: u64) -> ZnodePath {
    path(&format!("/locks/order-{number}"))
}

fn stuck_lock(incident: i64) -> ZnodePath {
    path(&format!("/app/{incident}/billing"))
}

fn blocker(incident: i64) -> SessionId {
    SessionId(1_000 + incident)
}

fn incident_start(incident: i64) -> i64 {
    START + incident * INCIDENT_INTERVAL_MS
}

impl Simulation {
    fn new(folder: &Path, load: Load) -> Self {
        let time = Arc::new(AtomicI64::new(START));
        let shared = time.clone();
        let clock = Clock::new(move || Timestamp(shared.load(Ordering::Relaxed)));
        let options = Options {
            data_dir: folder.to_owned(),
            history: HistoryLimits {
                keep_days: 14,
                max_mib: load.max_mib,
            },
            ..Options::for_tests()
        };

        let retention = Arc::new(RetentionClock::simulated(folder, clock.clone()));
        let (_, mirror) = mirror::create(&options, clock);
        let sums = Sums::open(&options, mirror.clock(), Some(retention)).unwrap();
        let recorder = Recorder::open(&options, &mirror, sums, None);
        let writer = RecordingThread::new(
            recorder.clone(),
            mirror.clone(),
            Demand::default(),
            &options,
        );

        let revision = mirror.current();
        let ensemble = EnsembleWatcher::default();
        let summary = crate::Summary::open(&options, &mirror, &recorder, &ensemble);
        let monitor = Monitor::open(
            &options,
            mirror,
            Demand::default(),
            None,
            recorder.clone(),
            summary.clone(),
            ensemble,
        );

        Self {
            load,
            time,
            started: Instant::now(),
            recorder,
            writer,
            summary,
            monitor,
            tree: revision.tree.clone(),
            revision,
            zxid: 0,
            random: 1,
            orders: 0,
            empty: Vec::new(),
            stuck: Vec::new(),
            peak_bytes: 0,
        }
    }

    /// Marsaglia's xorshift.
    fn random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random
    }

    fn create(&mut self, znode: &ZnodePath, session: i64, data: Vec<u8>, at: i64) {
        // Other clients write in between.
        self.zxid += 1 + (self.random() % 8).cast_signed();
        let stat = Stat {
            czxid: Zxid(self.zxid),
            mzxid: Zxid(self.zxid),
            pzxid: Zxid(self.zxid),
            ctime: Timestamp(at),
            mtime: Timestamp(at),
            ephemeral_owner: session,
            data_length: data.len() as i32,
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: data.into(),
            readable: true,
            ..Record::default()
        };
        self.tree.put_with_ancestors(znode, record);
    }

    /// Adds a contender as Curator names it.
    fn join(&mut self, lock: &ZnodePath, sequence: u32, session: i64, at: i64) -> ZnodePath {
        let id = format!("{:016x}{:016x}", self.random(), self.random());
        let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part: Range<usize>| &id[part]);
        let name = format!("_c_{}-lock-{sequence:010}", parts.join("-"));

        let mut data = b"10.1.2.3".to_vec();
        for _ in 0..self.load.extra_bytes / 8 {
            data.extend(self.random().to_le_bytes());
        }

        let znode = lock.child(&name).unwrap();
        self.create(&znode, session, data, at);
        znode
    }

    fn remove(&mut self, znodes: &[ZnodePath]) {
        for znode in znodes {
            self.tree.remove(znode);
        }
    }

    fn publish(&mut self, at: i64) {
        self.time.store(at, Ordering::Relaxed);
        self.revision = Arc::new(self.revision.next(self.tree.clone(), live(), Timestamp(at)));
        self.writer
            .receive(self.revision.clone(), Some(&Ends::default()))
            .unwrap();
    }

    /// Simulates one group of holds, each on a new lock directory.
    fn take_orders(&mut self, at: i64) {
        let mut holders = Vec::new();
        let mut waiters = Vec::new();
        for _ in 0..self.load.holds_per_step {
            let lock = order(self.orders);
            self.create(&lock, 0, Vec::new(), at);

            let session = 1 + (self.random() % SESSIONS).cast_signed();
            holders.push(self.join(&lock, 0, session, at));
            if (self.orders + 1).is_multiple_of(self.load.contended_every) {
                waiters.push(self.join(&lock, 1, session + 100, at));
            }
            self.empty.push(lock);
            self.orders += 1;
        }
        self.publish(at);

        self.remove(&holders);
        self.publish(at + HOLD_MS);
        if !waiters.is_empty() {
            self.remove(&waiters);
            self.publish(at + 2 * HOLD_MS);
        }
    }

    fn plant_incident(&mut self, incident: i64, at: i64) {
        let lock = stuck_lock(incident);
        match at - incident_start(incident) {
            0 => {
                self.create(&lock, 0, Vec::new(), at);
                let holder = self.join(&lock, 0, blocker(incident).0, at);
                let waiter = self.join(&lock, 1, 999, at);
                self.stuck = vec![holder, waiter, lock];
            }
            STUCK_MS => {
                let stuck = std::mem::take(&mut self.stuck);
                self.remove(&stuck);
            }
            _ => {}
        }
    }

    fn run(&mut self) {
        self.publish(START - 1_000);

        let mut at = START;
        while at < END {
            let incident = (at - START) / INCIDENT_INTERVAL_MS;
            let is_incident = incident < INCIDENTS && at < incident_start(incident) + INCIDENT_MS;
            if is_incident {
                self.plant_incident(incident, at);
            }
            if at % 60_000 == 0 {
                let empty = std::mem::take(&mut self.empty);
                self.remove(&empty);
            }

            match at % self.load.step_ms {
                0 => self.take_orders(at),
                _ => self.publish(at),
            }
            self.tick(at);

            let step_ms = if is_incident {
                1_000
            } else {
                self.load.step_ms
            };
            at += step_ms - at % step_ms;
        }

        self.publish(END);
        self.tick(END);
    }

    fn tick(&mut self, at: i64) {
        self.writer.commit().unwrap();
        let now = ClockReading {
            instant: self.started + Duration::from_millis((at - START).cast_unsigned()),
            time: self.revision.at,
        };
        self.summary.save_revision(&self.revision, now.instant);
        self.monitor.sample(&self.revision, now);

        if at % 60_000 == 0 {
            self.peak_bytes = self.peak_bytes.max(folder_bytes(&self.recorder.folder));
            self.recorder.fit_into_limit(&CancellationToken::new());
        }
    }

    /// Returns the number of the first order lock in the step that begins at this time.
    fn order_at(&self, at: i64) -> u64 {
        ((at - START) / self.load.step_ms).cast_unsigned() * self.load.holds_per_step
    }

    /// Returns the holder of a lock at a past time, or `None` if the recording has no such lock at
    /// that time.
    async fn holder(&self, lock: &ZnodePath, at: i64) -> Option<Option<SessionId>> {
        let past = self
            .recorder
            .revision_at(Timestamp(at), &self.revision)
            .await
            .unwrap();
        assert_eq!(past.info.thinned, self.recorder.kept_at(Timestamp(at)));

        let lock = views::lock(&past, lock, 1)?;
        Some(lock.first_holder().and_then(|holder| holder.session))
    }

    async fn timeline(&self, lock: &ZnodePath, from: i64, to: i64) -> LockTimeline {
        let records = self
            .recorder
            .lock_records(lock.clone(), Timestamp(from), Timestamp(to));
        let records = records.await.unwrap().unwrap();

        records.timeline(10, |revision| {
            let lock = lock.clone();
            move |path| views::lock_member(&revision, &lock, path)
        })
    }

    async fn assert_incidents(&self) {
        let incidents = self.monitor.incidents();
        assert_eq!(incidents.len() as i64, INCIDENTS);

        for (incident, record) in (0..).zip(incidents.iter().rev()) {
            let expected = Some(blocker(incident));
            assert_eq!(record.holder().unwrap().client.session, expected);

            let lock = stuck_lock(incident);
            let start = incident_start(incident);
            assert_eq!(
                self.holder(&lock, start + STUCK_MS / 2).await,
                Some(expected)
            );

            let timeline = self.timeline(&lock, start, start + INCIDENT_MS).await;
            assert_eq!(timeline.contenders.len(), 2);
        }
    }

    async fn assert_holds(&self) {
        let day_ago = END - DAY_MS;
        let recent = order(self.order_at(day_ago));
        assert!(self.holder(&recent, day_ago + 1).await.flatten().is_some());
        assert_eq!(
            self.holder(&recent, day_ago + 999).await,
            Some(None),
            "it was free"
        );

        // The first order had no waiter, and its directory has outlived its hold.
        for at in [START + 1, START + 999] {
            assert_eq!(self.holder(&order(0), at).await, None);
        }
        let timeline = self
            .timeline(&stuck_lock(0), START, START + INCIDENT_MS)
            .await;
        assert_eq!((timeline.thinned.len(), timeline.durations.held), (1, None));

        let period = self.recorder.period();
        let newest = period.thinned.last().unwrap();
        assert_eq!(newest.kept, KeptHolds::Contended);

        let every = self.load.contended_every;
        let number = self.order_at(newest.until.0) / every * every - 1;
        let at = START + (number / self.load.holds_per_step).cast_signed() * self.load.step_ms;
        assert!(
            self.holder(&order(number), at + 1)
                .await
                .flatten()
                .is_some()
        );
    }

    fn assert_family(&self) {
        let first_day = (Timestamp(START), Timestamp(START + DAY_MS));
        let pattern = family_pattern(&order(0));
        let sums = (self.summary).read_sums(first_day, Scope::Family(&pattern), &Unrestricted);
        let family = family_statistics(&sums.unwrap(), &pattern, &Unrestricted);

        let orders = self.order_at(START + DAY_MS);
        let waiters = orders / self.load.contended_every;
        assert_eq!(family.acquisitions, orders + waiters);

        let (held, waited) = family.held.zip(family.waited).unwrap();
        assert!(
            held.p50_ms.abs_diff(HOLD_MS.unsigned_abs()) <= 8,
            "{held:?}"
        );
        assert_eq!((waited.p50_ms, waited.max_ms), (0, HOLD_MS.unsigned_abs()));
    }
}

mod heavy {
    use super::*;

    #[tokio::test]
    async fn fourteen_days_fit_and_keep_their_incidents() {
        let step = std::env::var("ZOOSCOPE_FORTNIGHT_STEP").ok();
        let load = match step.map(|text| text.parse::<u8>().unwrap()) {
            Some(seconds) => Load {
                step_ms: i64::from(seconds) * 1_000,
                holds_per_step: 3,
                // Contention is rare here, because the contention map lists up to 100 locks in each
                // column regardless of the load, and so does not scale down.
                contended_every: 500,
                // Each hold also has the random bytes of the skipped holds' names, so that the
                // recording still reaches its limit.
                extra_bytes: usize::from(seconds - 1) * 16,
                max_mib: 1_024 / 50,
            },
            None => Load {
                step_ms: 40 * 60_000,
                holds_per_step: 5,
                contended_every: 50,
                extra_bytes: 2_000,
                max_mib: 4,
            },
        };
        let folder = tempfile::tempdir().unwrap();
        let mut simulation = Simulation::new(folder.path(), load);
        simulation.run();

        let period = simulation.recorder.period();
        let Simulation {
            orders, peak_bytes, ..
        } = simulation;
        println!("{orders} orders in at most {peak_bytes} bytes: {period:?}");

        assert!(peak_bytes <= u64::from(load.max_mib) * 1024 * 1024);
        assert!(period.since.unwrap().0 <= START && period.gaps.is_empty());
        assert!(period.full_since.unwrap().0 <= END - DAY_MS);
        assert_eq!(
            period.forecast.unwrap().reach_ms,
            Some((END - START).cast_unsigned())
        );

        simulation.assert_incidents().await;
        simulation.assert_holds().await;
        simulation.assert_family();
    }
}
