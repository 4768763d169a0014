//! Reads a data directory in the background while the console already listens. Each stage builds a
//! more complete cluster, which replaces the previous one.

use std::io::Write as _;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use zooscope_cluster::{Cluster, Files, OpenFilesError, Services};
use zooscope_host::error_chain;
use zooscope_host::failpoint;
use zooscope_protocol::cluster::files::{Opening, OpeningStage};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_replay::{DataDirectory, DirectoryListing, LoadError, Moment, Outline, check_start};

use crate::app::App;
use crate::clusters::ClusterManager;
use crate::open;

/// The timelines of the last 1/40 of the transactions are shown first, as a preview. The full pass
/// computes that part again, because its problems depend on everything that came before.
const PREVIEW_DIVISOR: usize = 40;
const RECENT: usize = Files::RECENT_TRANSACTIONS as usize;
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// Why a stage has failed.
#[derive(Debug, thiserror::Error)]
pub enum OpeningError {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Replay(#[from] OpenFilesError),
}

struct Stages<'a> {
    app: &'a App,
    clusters: &'a ClusterManager,
    services: Services,
    listing: &'a DirectoryListing,
    start_checks: Arc<[StartCheck]>,
    shown: Mutex<Cluster>,
}

/// A cluster that one stage has built, and that is not shown yet.
struct Stage {
    cluster: Cluster,
}

/// Reads a data directory, and blocks until all of it is read. Fails only if nothing can be shown;
/// errors in later stages appear on the pages instead.
pub(crate) fn read_files(
    app: &App,
    clusters: &ClusterManager,
    listing: &DirectoryListing,
) -> Result<(), OpeningError> {
    let Some((shown, services)) = Handle::current().block_on(clusters.files_cluster()) else {
        return Ok(());
    };
    let mut stages = Stages {
        app,
        clusters,
        services,
        listing,
        start_checks: Arc::default(),
        shown: Mutex::new(shown),
    };

    let Err(error) = stages.run() else {
        return Ok(());
    };
    if app.stop.is_cancelled() {
        return Ok(());
    }

    let shown = stages.shown.into_inner();
    let mirror = shown.mirror();
    let Some(opening) = shown.files().and(mirror.current().info.opening.clone()) else {
        return Err(error);
    };

    let error = error_chain(&error);
    tracing::error!(error, "cannot read the rest of the files");
    mirror.report_opening(Opening {
        error: Some(error),
        ..*opening
    });
    Ok(())
}

impl Stages<'_> {
    /// Shows the newest files with their recent timelines first. Then loads the older files if
    /// there are any, and computes all timelines.
    fn run(&mut self) -> Result<(), OpeningError> {
        let mut directory = self.load_newest()?;
        self.show(self.compute(&directory, RECENT, |_, _| {})?);

        if directory.summary().is_partial {
            directory = Arc::new(DataDirectory::load(
                self.listing,
                &open::select_all(),
                &mut self.reporter(OpeningStage::OlderFiles),
            )?);
        }
        // `opening` is set as long as the shown cluster is incomplete.
        if self.shown.lock().mirror().current().info.opening.is_some() {
            self.show(self.compute_all(&directory)?);
        }

        print_lines(directory.summary().notes());
        tracing::info!("all files are read");
        Ok(())
    }

    fn load_newest(&mut self) -> Result<Arc<DataDirectory>, LoadError> {
        let listing = self.listing;
        let mut checks = Vec::new();

        let directory = std::thread::scope(|scope| {
            scope.spawn(|| checks = check_start(listing));

            let options = open::select_moment(&Outline::of(listing), Moment::End);
            DataDirectory::load_moment(
                listing,
                Moment::End,
                options,
                &mut self.reporter(OpeningStage::NewestFiles),
            )
        });

        print_lines(checks.iter().flat_map(StartCheck::paragraphs));
        self.start_checks = checks.into();
        directory.map(Arc::new)
    }

    /// Computes all timelines, and meanwhile shows a preview with the newest ones.
    fn compute_all(&self, directory: &Arc<DataDirectory>) -> Result<Stage, OpenFilesError> {
        std::thread::scope(|scope| {
            let all = scope.spawn(|| {
                let mut progress = self.reporter(OpeningStage::Timelines);
                self.compute(directory, usize::MAX, |done, total| {
                    _ = progress(done, total);
                })
            });

            let preview = directory.last().0 / PREVIEW_DIVISOR;
            if preview > RECENT {
                self.show(self.compute(directory, preview, |_, _| {})?);
            }
            all.join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Builds a cluster with timelines for the given number of transactions at the end of the
    /// files.
    fn compute(
        &self,
        directory: &Arc<DataDirectory>,
        transactions: usize,
        progress: impl FnMut(u64, u64),
    ) -> Result<Stage, OpenFilesError> {
        let from = directory.go_back(directory.last_good(), transactions);
        let next_stage = if directory.summary().is_partial {
            Some(OpeningStage::OlderFiles)
        } else {
            (from > directory.first_with_tree()).then_some(OpeningStage::Timelines)
        };
        let files = Files {
            from,
            next_stage,
            start_checks: self.start_checks.clone(),
            similar: self.shown.lock().mirror().current().tree.clone(),
            ..Files::new(directory.clone())
        };

        let config = self
            .app
            .cluster(open::CLUSTER)
            .ok_or(OpenFilesError::Stopped)?
            .config;
        let declarations = self.app.recipes.declarations(open::CLUSTER);
        let mut options = self.app.config.cluster_options(&config, declarations);
        options.data_dir.push(format!("last-{transactions}"));

        let cluster = Cluster::open_files(options, &self.services, files, progress)?;
        Ok(Stage { cluster })
    }

    fn show(&self, stage: Stage) {
        *self.shown.lock() = stage.cluster.clone();

        Handle::current().block_on(async {
            self.clusters.replace_files_cluster(stage.cluster).await;
            failpoint::reach("files-shown").await;
        });
    }

    /// Returns a function that reports the progress of a stage. It takes the finished and the total
    /// work, and returns `Break` if the console is stopping.
    fn reporter(&self, stage: OpeningStage) -> impl FnMut(u64, u64) -> ControlFlow<()> {
        let stop = self.app.stop.clone();
        let started = Instant::now();
        let mut reported = started;

        move |done, total| {
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                let share = done as f64 / total.max(1) as f64;
                let seconds_left = started.elapsed().as_secs_f64() * (1.0 - share) / share;

                // Pages use the reported stage to say what the shown cluster still lacks, so the
                // stage changes only when that cluster is replaced. If the work is already in a
                // later stage, the earlier one is reported as 99% done.
                let mirror = self.shown.lock().mirror().clone();
                let shown = mirror
                    .current()
                    .info
                    .opening
                    .as_ref()
                    .map_or(stage, |shown| shown.stage);
                mirror.report_opening(Opening {
                    percent: if shown == stage {
                        (share * 100.0) as u8
                    } else {
                        99
                    },
                    seconds_left: (share > 0.2).then_some(seconds_left.ceil() as u32),
                    ..shown.into()
                });
            }

            if stop.is_cancelled() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        }
    }
}

/// Prints lines on the standard output, and ignores errors if it is closed. Control characters,
/// which file names can contain, are replaced.
fn print_lines(lines: impl IntoIterator<Item = impl ToString>) {
    for line in lines {
        writeln!(
            std::io::stdout(),
            "{}",
            line.to_string().replace(char::is_control, " ")
        )
        .ok();
    }
}
