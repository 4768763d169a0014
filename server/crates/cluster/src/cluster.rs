//! Starts the parts for one ensemble and connects them.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{Clock, ticks};
use zooscope_host::retention::RetentionClock;
use zooscope_host::tasks::{Tasks, run_blocking};
use zooscope_model::{Revision, SessionReport};
use zooscope_protocol::cluster::files::OpeningStage;
use zooscope_protocol::history::problem::HoldEnd;
use zooscope_protocol::{Capabilities, Timestamp, ZnodePath};

use crate::demand::Demand;
use crate::ensemble::{EarlierRun, EnsembleWatcher, Outage};
use crate::files::{Files, FilesReader, OpenFilesError, ReplayClock};
use crate::memory::MemoryBudget;
use crate::mirror::{self, Mirror, Removal};
use crate::options::{HistoryLimits, Options};
use crate::problems::{AlertListener, AuditStatus, Monitor, StorageCheck};
use crate::recorder::{Recorder, Summary};
use crate::recordings::{ActiveRecording, Recordings};
use crate::replay_recorder::ReplayRecorder;
use crate::servers::{self, QueryCounts, SessionPoller};

/// How long a caller waits for session details.
const SESSION_INFO_TIMEOUT: Duration = Duration::from_millis(1_500);
const MAX_QUEUED_REMOVALS: usize = 1_024;
const HEARTBEAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The parts of the program that its clusters share.
#[derive(Debug, Clone)]
pub struct Services {
    /// The only source of timestamps in revisions, events and recordings.
    pub clock: Clock,
    /// Decides when recorded data expires.
    pub retention: Arc<RetentionClock>,
    pub recordings: Arc<Recordings>,
    pub memory: Arc<MemoryBudget>,
    /// `None` without receivers.
    pub alert_listener: Option<Arc<dyn AlertListener>>,
    /// `None` if the data folder is temporary. Its disk is then not checked either.
    pub audit: Option<Arc<dyn AuditStatus>>,
    pub session_queries: Arc<QueryCounts>,
    /// Runs the tasks of the cluster. Wait for it after `stop`, so that the recording is complete. After a failure, the cluster is
    /// never live again: stop it, and start a new one.
    pub tasks: Tasks,
    /// Ends the tasks. Dropping a [`Cluster`] does not.
    pub stop: CancellationToken,
}

/// One ZooKeeper ensemble, mirrored and recorded. Clones share everything. Nothing that it returns is redacted.
#[derive(Debug, Clone)]
pub struct Cluster {
    mirror: Mirror,
    demand: Demand,
    recorder: Arc<Recorder>,
    ensemble: EnsembleWatcher,
    summary: Arc<Summary>,
    monitor: Arc<Monitor>,
    /// `None` for a data directory.
    recording: Option<Arc<ActiveRecording>>,
}

impl Cluster {
    /// Returns at once, before ZooKeeper has answered. The status in the revisions shows the progress and any failure to connect.
    ///
    /// # Errors
    /// If SQLite cannot even keep incidents in memory. A full or damaged disk is only logged.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn start(options: Options, services: &Services) -> rusqlite::Result<Self> {
        let Services {
            retention,
            tasks,
            stop,
            ..
        } = services;
        let options = Arc::new(options);
        let demand = Demand::default();
        let recording = Self::select_recording(&options, services)?;

        let (writer, mirror) = mirror::create(&options, services.clock.clone());
        tasks.spawn_lasting(
            "landmarks",
            recording
                .clone()
                .follow_landmarks(mirror.clone(), stop.clone()),
        );
        let recorder = Recorder::start(&options, &mirror, &demand, retention, tasks, stop);

        let budget = Arc::default();
        let (poller, session_reports) = SessionPoller::new(
            &options,
            mirror.clone(),
            demand.clone(),
            &budget,
            &services.session_queries,
        );
        tasks.spawn_until_stop("sessions", poller.run());

        let ensemble = EnsembleWatcher::default();
        let summary = Summary::open(&options, &mirror, &recorder, &ensemble)?;
        tasks.spawn_lasting("summary", summary.clone().run(stop.clone()));

        let monitor = Arc::new(Monitor::open(
            &options,
            mirror.clone(),
            demand.clone(),
            services.alert_listener.clone(),
            recorder.clone(),
            summary.clone(),
            ensemble.clone(),
        ));
        tasks.spawn_lasting("monitor", monitor.clone().run(stop.clone()));
        if let Some(audit) = services.audit.clone() {
            let check = StorageCheck::new(&options, audit);
            tasks.spawn_until_stop("storage", monitor.clone().check_storage(check));
        }

        let incidents = monitor.incidents();
        let open = incidents.iter().filter(|record| record.until.is_none());
        let earlier = EarlierRun {
            ensemble: summary.last_ensemble(),
            outage: Outage::resume(recording.has_seen_tree(), monitor.open_outage()),
            open: open.map(|record| record.finding.clone()).collect(),
        };
        let watching = ensemble.clone().run(
            options.clone(),
            mirror.clone(),
            demand.clone(),
            earlier,
            services.memory.clone(),
            budget,
        );
        tasks.spawn_until_stop("ensemble", watching);

        // The summary has restored what earlier runs have learned, so the first tree is judged with it.
        let stop_mirror = stop.child_token();
        tasks.spawn_lasting(
            "mirror",
            mirror::follow(
                options.clone(),
                writer,
                services.memory.clone(),
                demand.clone(),
                session_reports,
                Some(recording.clone()),
                stop_mirror.clone(),
            ),
        );

        let cluster = Self {
            mirror,
            demand,
            recorder,
            ensemble,
            summary,
            monitor,
            recording: Some(recording),
        };
        tasks.spawn_until_stop("removals", cluster.clone().follow_removals());
        tasks.spawn_until_stop("heartbeat", cluster.clone().check_heartbeats());
        tasks.spawn(cluster.clone().halt_on_failure(tasks.clone(), stop_mirror));
        Ok(cluster)
    }

    /// Treats the deletions of other consoles like those of this one, but without a user.
    async fn follow_removals(self) {
        let (sender, mut removals) = mpsc::channel(MAX_QUEUED_REMOVALS);
        self.mirror.send_removals_to(sender);

        while let Some((znode, Removal { removed, action })) = removals.recv().await {
            if self.recorder.record_marked_removal(&znode, removed, action) {
                self.mirror.record_forced_ends([removed]);
                self.monitor
                    .record_end(&znode, removed, &HoldEnd::ReleasedElsewhere);
                self.monitor.record_action(&znode);
            }
        }
    }

    async fn check_heartbeats(self) {
        let mut checks = ticks(HEARTBEAT_CHECK_INTERVAL);
        loop {
            checks.tick().await;
            self.mirror.check_heartbeat();
        }
    }

    async fn halt_on_failure(self, tasks: Tasks, stop_mirror: CancellationToken) {
        let Some(task) = stop_mirror.run_until_cancelled(tasks.failed()).await else {
            return;
        };

        stop_mirror.cancel();
        self.mirror.halt(task);
        self.ensemble.forget_health();
        run_blocking(move || self.monitor.report_halt()).await;
    }

    fn select_recording(
        options: &Options,
        services: &Services,
    ) -> rusqlite::Result<Arc<ActiveRecording>> {
        if services
            .recordings
            .must_give_way(&options.name, &options.access)
        {
            // The new recording numbers its incidents from 1, so receivers must first hear the end of the old ones.
            Self::close_recorded_incidents(options, services)?;
            services.recordings.set_aside(&options.name);
        }
        Ok(Arc::new(services.recordings.open(options)))
    }

    /// Ends the open incidents in the recording of a cluster that does not run, and tells the listener. Blocks.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn close_recorded_incidents(
        options: &Options,
        services: &Services,
    ) -> rusqlite::Result<()> {
        // Opening a recording without days to keep would delete it.
        let mut options = options.clone();
        options.history.keep_days = options.history.keep_days.max(1);

        let (_, mirror) = mirror::create(&options, services.clock.clone());
        let listener = services.alert_listener.clone();
        let cluster = Self::without_tasks(&options, services, mirror, None, listener)?;
        cluster.monitor.close_incidents();
        Ok(())
    }

    /// Whether ZooKeeper has turned out to be another ensemble than that of the recording. The mirror then stands still: stop the
    /// cluster, call [`Self::change_recording`], and start it again.
    pub fn needs_other_recording(&self) -> bool {
        self.recording
            .as_ref()
            .is_some_and(|recording| recording.has_successor())
    }

    /// Whether the cluster has started without its `summary.db`, as on a full disk, and can open it now. Stop the cluster, close its
    /// incidents, and start it again.
    pub fn needs_reopening(&self) -> bool {
        self.summary.database.needs_reopening()
    }

    /// Ends the incidents of a stopped cluster, and gives its name the recording of the ensemble that it has found. Blocks.
    pub fn change_recording(&self) {
        self.monitor.close_incidents();
        if let Some(recording) = &self.recording {
            self.summary.close();
            recording.hand_over();
        }
    }

    /// Waits for the first tree, and returns since when the cluster's name has stood for that ensemble.
    pub async fn same_ensemble_since(&self) -> Timestamp {
        let mut changes = self.mirror.changes();
        while self.mirror.stats().stale_ms.is_none() {
            changes.changed(false).await;
        }
        self.recording
            .as_ref()
            .map(|recording| recording.since())
            .unwrap_or_default()
    }

    /// Replays a data directory through the model, the recorder and the monitor, and then stands still at its end. Blocks until then,
    /// starts no task, and notifies no listener. `progress` gets the number of replayed transactions and their total.
    ///
    /// It replaces the recording below `options.data_dir`, so that must be a new folder. `options.history` is ignored.
    ///
    /// # Errors
    /// If the recording cannot be written, or `services.stop` is cancelled.
    pub fn open_files(
        mut options: Options,
        services: &Services,
        files: Files,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Self, OpenFilesError> {
        options.history = HistoryLimits {
            keep_days: u32::MAX,
            max_mib: u32::MAX,
        };

        let next_stage = files.next_stage;
        let files = Arc::new(FilesReader::new(files));
        let clock = ReplayClock::new(files.recorded_since());
        let (mut writer, mirror) = mirror::create(&options, clock.clock());
        writer.expect_files(next_stage);

        let cluster = Self::without_tasks(&options, services, mirror, Some(files.clone()), None)
            .map_err(OpenFilesError::recording)?;
        let recording = ReplayRecorder::new(
            &options,
            &cluster.mirror,
            &cluster.recorder,
            &cluster.summary,
            &cluster.monitor,
            clock,
            &files,
        );
        let last = recording.record(&files, |done, total| {
            progress(done, total);
            if services.stop.is_cancelled() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;

        writer.finish(files, last);
        Ok(cluster)
    }

    /// Stands in for a data directory until its first tree is read. It has the status `Scanning`.
    ///
    /// # Errors
    /// If SQLite cannot even keep incidents in memory.
    pub fn expect_files(options: &Options, services: &Services) -> Result<Self, OpenFilesError> {
        let (mut writer, mirror) = mirror::create(options, services.clock.clone());
        writer.expect_files(Some(OpeningStage::NewestFiles));
        Self::without_tasks(options, services, mirror, None, None)
            .map_err(OpenFilesError::recording)
    }

    fn without_tasks(
        options: &Options,
        services: &Services,
        mirror: Mirror,
        files: Option<Arc<FilesReader>>,
        listener: Option<Arc<dyn AlertListener>>,
    ) -> rusqlite::Result<Self> {
        let recorder = Recorder::open(options, &mirror, &services.retention, files);
        let demand = Demand::default();
        let ensemble = EnsembleWatcher::default();
        let summary = Summary::open(options, &mirror, &recorder, &ensemble)?;
        let monitor = Monitor::open(
            options,
            mirror.clone(),
            demand.clone(),
            listener,
            recorder.clone(),
            summary.clone(),
            ensemble.clone(),
        );
        let monitor = Arc::new(monitor);

        Ok(Self {
            mirror,
            demand,
            recorder,
            ensemble,
            summary,
            monitor,
            recording: None,
        })
    }

    pub fn capabilities(&self) -> Capabilities {
        self.mirror.current().info.capabilities
    }

    /// `None` for a live cluster.
    pub fn files(&self) -> Option<&Arc<FilesReader>> {
        self.mirror.files()
    }

    /// The wall clock, or the moment at which a data directory stands still.
    pub fn now(&self) -> Timestamp {
        self.mirror.clock().now()
    }

    /// The present: revisions, events and earlier values.
    pub fn mirror(&self) -> &Mirror {
        &self.mirror
    }

    /// Client addresses, expiry and watches. They are queried only on request, and arrive in a later revision.
    pub fn demand(&self) -> &Demand {
        &self.demand
    }

    /// The health of the ZooKeeper servers.
    pub fn ensemble(&self) -> &EnsembleWatcher {
        &self.ensemble
    }

    /// The past: revisions and the timelines of locks.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Contention, the statistics of families, and the past of the servers.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Incidents.
    pub fn monitor(&self) -> &Monitor {
        &self.monitor
    }

    /// Requests the details of all sessions, and waits up to 1.5 s for a revision in which they are at most 5 s old.
    pub async fn refresh_sessions(&self) {
        self.demand.request_sessions();
        self.wait_for_report(|report| Some(report.at)).await;
    }

    /// Like [`Self::refresh_sessions`], and also for the watches at and below a znode.
    pub async fn refresh_watches(&self, path: &ZnodePath) {
        self.demand.request_lock(path);
        self.wait_for_report(|report| Some(report.watches.get(path)?.at.min(report.at)))
            .await;
    }

    /// `reported_at` returns the time of the oldest detail that is needed, or `None` if one is missing.
    async fn wait_for_report(&self, reported_at: impl Fn(&SessionReport) -> Option<Timestamp>) {
        // Session details are published only while the cluster is connected.
        if !self.capabilities().servers || !self.mirror.current().info.status.allows_actions() {
            return;
        }

        let oldest = self.mirror.clock().ago(servers::POLL_INTERVAL);
        let is_fresh = |revision: &Revision| reported_at(&revision.session_report) >= Some(oldest);
        self.mirror.wait_for(SESSION_INFO_TIMEOUT, is_fresh).await;
    }
}
