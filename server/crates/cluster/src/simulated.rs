//! Runs the model, the monitor and their storage without ZooKeeper and without tasks. Test
//! scenarios drive them with their own trees and clock.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;
use zooscope_host::clock::{Clock, ClockReading};
use zooscope_host::retention::RetentionClock;
use zooscope_model::{ItemLedger, Revision, Tree};
use zooscope_protocol::{ClusterStatus, Timestamp};

use crate::demand::Demand;
use crate::ensemble::EnsembleWatcher;
use crate::mirror::{self, Mirror, Writer};
use crate::options::Options;
use crate::problems::{AlertListener, Monitor};
use crate::recorder::Recorder;
use crate::summary::Summary;
use crate::sums::Sums;

/// A cluster named `test`, with default thresholds. It records no holds, and its servers report no
/// sessions or watches.
#[derive(Debug)]
pub struct SimulatedCluster {
    pub mirror: Mirror,
    pub monitor: Monitor,
    writer: Writer,
    summary: Arc<Summary>,
    recorder: Arc<Recorder>,
    /// The revisions that have yet to be added to the sums. It is `None` unless
    /// `add_up_turns` was called.
    revisions: Option<Receiver<Arc<Revision>>>,
    /// The ledger of the items, with the last revision that it has seen.
    items: Mutex<(ItemLedger, Arc<Revision>)>,
    start: ClockReading,
}

impl SimulatedCluster {
    /// Starts a simulated cluster, which continues from whatever an earlier one has saved in
    /// `data_dir`.
    ///
    /// # Errors
    /// Fails if SQLite cannot even keep incidents in memory.
    pub fn start(
        data_dir: &Path,
        clock: &Clock,
        listener: Arc<dyn AlertListener>,
    ) -> rusqlite::Result<Self> {
        let options = Options {
            data_dir: data_dir.to_owned(),
            ..Options::for_tests()
        };
        let retention = Arc::new(RetentionClock::simulated(data_dir, clock.clone()));
        let ensemble = EnsembleWatcher::default();

        let (writer, mirror) = mirror::create(&options, clock.clone());
        let sums = Sums::open(&options, clock, Some(retention))?;
        let recorder = Recorder::open(&options, &mirror, sums, None);
        let summary = Summary::open(&options, &mirror, &recorder, &ensemble);
        let monitor = Monitor::open(
            &options,
            mirror.clone(),
            Demand::default(),
            Some(listener),
            recorder.clone(),
            summary.clone(),
            ensemble,
        );

        Ok(Self {
            items: Mutex::new((ItemLedger::default(), mirror.current())),
            mirror,
            monitor,
            writer,
            summary,
            recorder,
            revisions: None,
            start: clock.read(),
        })
    }

    /// Starts adding up the turns at locks and the items of queues. `first_read` is the time at
    /// which the test will first read the sums. Earlier periods are kept only at the resolution
    /// that a reader would get at that time.
    pub fn add_up_turns(&mut self, first_read: Timestamp) {
        const MAX_QUEUED_REVISIONS: usize = 1_024;

        let (sender, revisions) = sync_channel(MAX_QUEUED_REVISIONS);
        self.mirror.record_to(sender);
        self.revisions = Some(revisions);
        self.recorder.sums.collector.lock().replay_until(first_read);
    }

    /// Returns the summary, after bringing its sums up to date.
    pub fn summary(&self) -> &Summary {
        self.count_turns();
        self.summary.sums.save(Duration::ZERO);
        &self.summary
    }

    fn count_turns(&self) {
        let Some(revisions) = &self.revisions else {
            return;
        };

        let mut sums = self.recorder.sums.collector.lock();
        let (ledger, previous) = &mut *self.items.lock();
        for revision in revisions.try_iter() {
            sums.advance_by_columns(revision.at);
            sums.update(&revision, revision.at);

            let before = std::mem::replace(previous, revision);
            if [&before, &*previous]
                .iter()
                .all(|it| it.info.status == ClusterStatus::Live)
            {
                ledger.update(&before, previous, previous.at, true);
            }
        }

        let now = self.mirror.clock().now();
        sums.advance_by_columns(now);
        sums.add_steps(&ledger.take(previous, now, |_, _| false), now);
    }

    /// Publishes this tree as live. `None` makes the mirror stale, which begins a gap.
    pub fn publish(&mut self, tree: Option<Tree>) {
        self.writer.simulate(tree);
        self.count_turns();
    }

    /// Does what the mirror and the monitor do once a second.
    pub fn tick(&mut self) {
        let time = self.mirror.clock().now();
        let instant =
            self.start.instant + Duration::from_millis(self.start.time.millis_until(time));

        self.writer.tick();
        self.count_turns();
        if self.revisions.is_some() {
            // Saving the sums at each tick would be slow, so they are saved only for a reader.
            let revision = self.mirror.current();
            if revision.overloaded_locks().next().is_some()
                || !revision.queues_to_explain().is_empty()
            {
                self.summary.sums.save(Duration::ZERO);
            }
            self.summary.explain_problems(instant);
        }
        self.monitor
            .sample(&self.mirror.current(), ClockReading { instant, time });
    }

    /// Saves everything, as the tasks do at their end.
    pub fn stop(self) {
        self.count_turns();
        self.monitor.save();
        self.summary.save_all();
    }
}
