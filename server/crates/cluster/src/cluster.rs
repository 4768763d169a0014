//! Starts the mirror, the recorder and the other parts for one ensemble, and wires them together.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::{Clock, ticks};
use zooscope_host::retention::RetentionClock;
use zooscope_host::tasks::{Tasks, run_blocking};
use zooscope_model::{Revision, SessionReport};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::cluster::files::OpeningStage;
use zooscope_protocol::history::problem::HoldEnd;
use zooscope_protocol::{Capabilities, Timestamp, ZnodePath};

use crate::demand::Demand;
use crate::ensemble::{EarlierRun, EnsembleWatcher, Outage};
use crate::files::{Files, FilesReader, OpenFilesError, ReplayClock};
use crate::memory::MemoryBudget;
use crate::mirror::{self, Mirror};
use crate::options::{HistoryLimits, Options};
use crate::problems::{AlertListener, AuditStatus, Monitor, StorageCheck};
use crate::recorder::Recorder;
use crate::recordings::{ActiveRecording, Recordings};
use crate::replay_recorder::ReplayRecorder;
use crate::servers::{self, QueryCounts, SessionPoller};
use crate::summary::Summary;
use crate::sums::Sums;

/// How long a caller waits for session details.
const SESSION_INFO_TIMEOUT: Duration = Duration::from_millis(1_500);
const MAX_QUEUED_REMOVALS: usize = 1_024;
const HEARTBEAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The services that all clusters of the program share.
#[derive(Debug, Clone)]
pub struct Services {
    /// The only source of timestamps in revisions, events and recordings.
    pub clock: Clock,
    /// Decides when recorded data expires.
    pub retention: Arc<RetentionClock>,
    pub recordings: Arc<Recordings>,
    pub memory: Arc<MemoryBudget>,
    /// The listener that delivers alerts, or `None` if no receivers are configured.
    pub alert_listener: Option<Arc<dyn AlertListener>>,
    /// The status of the audit log. It is `None` if the data folder is temporary, in which case the
    /// disk is not monitored either.
    pub audit: Option<Arc<dyn AuditStatus>>,
    pub session_queries: Arc<QueryCounts>,
    /// Runs the tasks of the cluster. After cancelling `stop`, wait for these tasks so that the
    /// recording is complete. If a task fails, the cluster never becomes live again, and must be
    /// stopped and replaced by a new one.
    pub tasks: Tasks,
    /// Cancel this token to end the tasks. Dropping a [`Cluster`] does not end them.
    pub stop: CancellationToken,
}

/// One ZooKeeper ensemble that the console mirrors and records. Clones refer to the same cluster.
/// Nothing that it returns is redacted.
#[derive(Debug, Clone)]
pub struct Cluster {
    mirror: Mirror,
    demand: Demand,
    recorder: Arc<Recorder>,
    ensemble: EnsembleWatcher,
    summary: Arc<Summary>,
    monitor: Arc<Monitor>,
    /// The recording that the cluster writes, or `None` if the cluster shows a data directory.
    recording: Option<Arc<ActiveRecording>>,
}

impl Cluster {
    /// Starts the cluster's tasks and returns at once, before ZooKeeper has answered. The status in
    /// the revisions shows the progress and any failure to connect.
    ///
    /// # Errors
    /// Fails only if SQLite cannot even keep incidents in memory. A full or damaged disk is logged,
    /// but is not an error.
    ///
    /// # Panics
    /// Panics if called outside a Tokio runtime.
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
        let sums = Sums::open(&options, &services.clock, Some(retention.clone()))?;
        let recorder = Recorder::start(&options, &mirror, &demand, sums, tasks, stop);

        // The session poller and the ensemble watcher share one budget for their queries to the
        // servers.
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
        let summary = Summary::open(&options, &mirror, &recorder, &ensemble);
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

        // The mirror starts only after the summary has restored what earlier runs learned about the
        // usual durations of holds, claims and pauses. That way the learned limits already apply to
        // the first tree.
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

    /// Records the znodes that operators delete through other consoles, for example to release a
    /// lock. These deletions are treated like this console's own, except that the user is unknown.
    async fn follow_removals(self) {
        let (sender, mut removals) = mpsc::channel(MAX_QUEUED_REMOVALS);
        self.mirror.send_removals_to(sender);

        while let Some((znode, action)) = removals.recv().await {
            let (path, czxid) = (&znode.path, znode.czxid);
            if !self.recorder.record_marked_removal(path, czxid, action) {
                continue;
            }

            self.mirror.record_forced_ends([czxid]);
            self.monitor
                .record_end(path, czxid, &HoldEnd::ReleasedElsewhere);
            self.monitor.record_action(path);

            // A fix deletes only znodes that no client uses.
            if let Some(mut holder) = znode.holder.filter(|_| action != ActionKind::Fix) {
                holder.released = self.mirror.clock().now();
                self.mirror.add_released_holders(&[*holder]);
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

    /// Waits until one of the cluster's tasks fails. It then stops the mirror and reports the halt,
    /// so that outdated data is not shown as live.
    async fn halt_on_failure(self, tasks: Tasks, stop_mirror: CancellationToken) {
        let Some(task) = stop_mirror.run_until_cancelled(tasks.failed()).await else {
            return;
        };

        stop_mirror.cancel();
        self.mirror.halt(task);
        self.ensemble.forget_health();
        run_blocking(move || self.monitor.report_halt()).await;
    }

    /// Opens the cluster's recording. If the existing one must give way to a new one, it is set
    /// aside first.
    fn select_recording(
        options: &Options,
        services: &Services,
    ) -> rusqlite::Result<Arc<ActiveRecording>> {
        if services
            .recordings
            .must_give_way(&options.name, &options.access)
        {
            // The new recording numbers its incidents from 1 again, so receivers must first be told
            // that the old incidents have ended.
            Self::close_recorded_incidents(options, services)?;
            services.recordings.set_aside(&options.name);
        }
        Ok(Arc::new(services.recordings.open(options)))
    }

    /// Ends the open incidents in the recording of a cluster that is not running, and notifies the
    /// alert listener. This call blocks.
    ///
    /// # Errors
    /// Fails in the same case as [`Self::start`].
    pub fn close_recorded_incidents(
        options: &Options,
        services: &Services,
    ) -> rusqlite::Result<()> {
        // With `keep_days` at 0, opening the recording would delete it.
        let mut options = options.clone();
        options.history.keep_days = options.history.keep_days.max(1);

        let (_, mirror) = mirror::create(&options, services.clock.clone());
        let listener = services.alert_listener.clone();
        let cluster = Self::without_tasks(&options, services, mirror, None, listener)?;
        cluster.monitor.close_incidents();
        Ok(())
    }

    /// Returns whether the servers belong to a different ensemble than the one that was recorded.
    /// If so, the mirror has stopped updating: stop the cluster, call [`Self::change_recording`],
    /// and start it again.
    pub fn needs_other_recording(&self) -> bool {
        self.recording
            .as_ref()
            .is_some_and(|recording| recording.has_successor())
    }

    /// Returns whether the cluster started without its `summary.db`, for example on a full disk,
    /// and could open it now. If so, stop the cluster, close its incidents, and start it again.
    pub fn needs_reopening(&self) -> bool {
        self.summary.database().needs_reopening()
    }

    /// Ends the incidents of a stopped cluster, and switches it to the recording of the ensemble
    /// that it has actually found. This call blocks.
    pub fn change_recording(&self) {
        self.monitor.close_incidents();
        if let Some(recording) = &self.recording {
            // Windows refuses to rename a folder while a file in it is open.
            self.summary.database().close();
            recording.hand_over();
        }
    }

    /// Waits for the first tree, and returns the time since which the cluster's name has referred
    /// to this ensemble.
    pub async fn same_ensemble_since(&self) -> Timestamp {
        let mut changes = self.mirror.changes();
        // The mirror has no age until it has had a tree.
        while self.mirror.stats().stale_ms.is_none() {
            changes.changed(false).await;
        }
        self.recording
            .as_ref()
            .map(|recording| recording.since())
            .unwrap_or_default()
    }

    /// Opens a data directory as a cluster. It replays all transactions through the model, the
    /// recorder and the monitor, and the cluster then shows the final state. This call blocks until
    /// the replay ends, starts no task, and sends no alerts. `progress` is called with the number
    /// of replayed transactions and their total.
    ///
    /// `options.data_dir` must be a new folder, because any recording in it is replaced.
    /// `options.history` is ignored.
    ///
    /// # Errors
    /// Fails if the recording cannot be written, or if `services.stop` is cancelled.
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

    /// Creates a placeholder cluster with the status `Scanning`, to show until the first tree of a
    /// data directory has been read.
    ///
    /// # Errors
    /// Fails if SQLite cannot even keep incidents in memory.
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
        let retention = files.is_none().then(|| services.retention.clone());
        let sums = Sums::open(options, mirror.clock(), retention)?;
        let recorder = Recorder::open(options, &mirror, sums, files);
        let demand = Demand::default();
        let ensemble = EnsembleWatcher::default();
        let summary = Summary::open(options, &mirror, &recorder, &ensemble);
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

    /// Returns the reader of the cluster's data directory, or `None` for a live cluster.
    pub fn files(&self) -> Option<&Arc<FilesReader>> {
        self.mirror.files()
    }

    /// Returns the cluster's current time: the wall clock for a live cluster, or the time at which
    /// the replay of a data directory ended.
    pub fn now(&self) -> Timestamp {
        self.mirror.clock().now()
    }

    /// Returns the mirror, which has the newest revision, the recent events and earlier values of
    /// znodes.
    pub fn mirror(&self) -> &Mirror {
        &self.mirror
    }

    /// Returns the handle for requesting client addresses, session expiry and watches. These
    /// details are queried only on request, and arrive in a later revision.
    pub fn demand(&self) -> &Demand {
        &self.demand
    }

    /// Returns the watcher that reports the health of the ZooKeeper servers.
    pub fn ensemble(&self) -> &EnsembleWatcher {
        &self.ensemble
    }

    /// Returns the recorder, which has past revisions and the timelines of locks.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Returns the summary, which has the history of contention, of lock families and of the
    /// servers.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Returns the monitor, which tracks incidents and alerts.
    pub fn monitor(&self) -> &Monitor {
        &self.monitor
    }

    /// Requests the details of all sessions, and waits up to 1.5 s for a revision in which they are
    /// at most 5 s old.
    pub async fn refresh_sessions(&self) {
        self.demand.request_sessions();
        self.wait_for_report(|report| Some(report.at)).await;
    }

    /// Like [`Self::refresh_sessions`], but also refreshes the watches at and below a znode.
    pub async fn refresh_watches(&self, path: &ZnodePath) {
        self.demand.request_lock(path);
        self.wait_for_report(|report| Some(report.watches.get(path)?.at.min(report.at)))
            .await;
    }

    /// Waits for a revision with recent session details. `reported_at` returns the time of the
    /// oldest detail that the caller needs, or `None` if a detail is missing.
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
