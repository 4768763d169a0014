//! Reads a data directory behind a console that already listens. Each stage builds a more complete cluster, which replaces the last.

use std::io::Write as _;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use zooscope_cluster::{Cluster, Files, OpenFilesError, Services};
use zooscope_host::error_chain;
use zooscope_protocol::files::{Opening, OpeningStage};
use zooscope_protocol::startup::StartCheck;
use zooscope_replay::{
    DataDirectory, DirectoryListing, LoadError, Moment, Outline, Position, check_start,
};

use crate::app::App;
use crate::clusters::ClusterManager;
use crate::{failpoint, open};

/// The timelines of this fraction at the end are shown before the rest. Problems depend on all that came before, so it is computed twice.
const PREVIEW_DIVISOR: usize = 40;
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
    shown: Cluster,
    count: usize,
}

/// Blocks until all is read. It fails only if nothing can be shown: later errors appear on the pages.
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
        shown,
        count: 0,
    };

    let Some(error) = stages.run().err().filter(|_| !app.stop.is_cancelled()) else {
        return Ok(());
    };
    let mirror = stages.shown.mirror();
    let Some(opening) = mirror
        .current()
        .info
        .opening
        .clone()
        .filter(|_| stages.count > 0)
    else {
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
    fn run(&mut self) -> Result<(), OpeningError> {
        let recent = Files::RECENT_TRANSACTIONS as usize;

        let mut directory = self.load_newest()?;
        let mut is_complete = self.show(&directory, recent, |_, _| {})?;

        if directory.summary().is_partial {
            let mut progress = self.reporter(OpeningStage::OlderFiles);
            directory = Arc::new(DataDirectory::load(
                self.listing,
                &open::select_all(),
                &mut progress,
            )?);
        }

        let preview = directory.last().0 / PREVIEW_DIVISOR;
        if !is_complete && preview > 2 * recent {
            is_complete = self.show(&directory, preview, |_, _| {})?;
        }
        if !is_complete {
            // Until the next cluster is shown, the pages lack what they lacked before.
            let opening = self.shown.mirror().current().info.opening.clone();
            let mut progress =
                self.reporter(opening.map_or(OpeningStage::Timelines, |opening| opening.stage));
            self.show(&directory, usize::MAX, |done, total| {
                _ = progress(done, total);
            })?;
        }

        print_lines(directory.summary().notes());
        tracing::info!("all files are read");
        Ok(())
    }

    fn load_newest(&mut self) -> Result<Arc<DataDirectory>, LoadError> {
        let listing = self.listing;
        let mut progress = self.reporter(OpeningStage::NewestFiles);

        let directory = std::thread::scope(|scope| {
            scope.spawn(|| self.start_checks = check_start(listing).into());

            let options = open::select_moment(&Outline::of(listing), Moment::End);
            DataDirectory::load_moment(listing, Moment::End, options, &mut progress)
        });

        print_lines(self.start_checks.iter().flat_map(StartCheck::paragraphs));
        directory.map(Arc::new)
    }

    /// Computes the timelines of the last transactions, and shows the result. Returns whether nothing is missing.
    fn show(
        &mut self,
        directory: &Arc<DataDirectory>,
        transactions: usize,
        progress: impl FnMut(u64, u64),
    ) -> Result<bool, OpenFilesError> {
        let from = Position(directory.last().0.saturating_sub(transactions));
        let next_stage = if directory.summary().is_partial {
            Some(OpeningStage::OlderFiles)
        } else {
            (from > directory.first_with_tree()).then_some(OpeningStage::Timelines)
        };
        let files = Files {
            from,
            next_stage,
            start_checks: self.start_checks.clone(),
            similar: self.shown.mirror().current().tree.clone(),
            ..Files::new(directory.clone())
        };

        let config = self
            .app
            .cluster(open::CLUSTER)
            .ok_or(OpenFilesError::Stopped)?
            .config;
        let declarations = self.app.recipes.declarations();
        let mut options = self
            .app
            .config
            .cluster_options(&config, declarations.clone());
        options.data_dir.push(format!("stage-{}", self.count));

        self.shown = Cluster::open_files(options, &self.services, files, progress)?;
        self.count += 1;
        Handle::current().block_on(async {
            self.clusters
                .replace_files_cluster(self.shown.clone(), &declarations)
                .await;
            failpoint::reach("files-shown").await;
        });
        Ok(next_stage.is_none())
    }

    /// The returned function takes the finished and the total work, and breaks if the console stops.
    fn reporter(&self, stage: OpeningStage) -> impl FnMut(u64, u64) -> ControlFlow<()> + use<> {
        let mirror = self.shown.mirror().clone();
        let stop = self.app.stop.clone();
        let started = Instant::now();
        let mut reported = started;

        move |done, total| {
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                let share = done as f64 / total.max(1) as f64;
                let seconds_left = started.elapsed().as_secs_f64() * (1.0 - share) / share;

                mirror.report_opening(Opening {
                    percent: (share * 100.0) as u8,
                    seconds_left: (share > 0.2).then_some(seconds_left.ceil() as u32),
                    ..stage.into()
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

/// Ignores a closed standard output, and replaces the control characters that file names can have.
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
