//! Loads a data directory for `zooscope open` and for the commands with `--from`.

mod needs;

use std::ops::ControlFlow;
use std::sync::Arc;

use anyhow::Context as _;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use zooscope_cluster::Files;
use zooscope_host::temporary::{self, TemporaryFolder};
use zooscope_replay::{DataDirectory, DirectoryListing, LoadError, LoadOptions, Moment, Outline};

pub use needs::{Shortage, shortages};

/// The name of the only cluster of a console that shows a data directory.
pub const CLUSTER: &str = "files";

/// Creates a temporary data folder for one run of a console. The folder is private, because the
/// recording contains the data of locks and queues.
///
/// # Errors
/// If the folder for temporary files is missing or not writable.
pub fn create_data_dir() -> anyhow::Result<TemporaryFolder> {
    TemporaryFolder::create_in(&temporary::parent()).with_context(|| {
        format!(
            "cannot create a temporary folder; set {}",
            temporary::VARIABLE
        )
    })
}

pub fn select_all() -> LoadOptions {
    LoadOptions {
        folder: temporary::parent(),
        ..LoadOptions::default()
    }
}

/// Selects the files that are needed to show one moment. Blocks while it reads one or two logs.
pub fn select_moment(outline: &Outline<'_>, moment: Moment) -> LoadOptions {
    outline.select(moment, Files::RECENT_TRANSACTIONS, select_all())
}

/// Replays the selected files for a command. Blocks, and draws a progress bar if the standard error
/// is a terminal.
///
/// # Errors
/// If none of the files can be used, or the temporary folder is full.
pub fn load(
    listing: &DirectoryListing,
    moment: Moment,
    options: LoadOptions,
) -> Result<Arc<DataDirectory>, LoadError> {
    let mut bar = progress_bar("Replaying the logs");
    let mut progress = |done, total| {
        bar(done, total);
        ControlFlow::Continue(())
    };
    DataDirectory::load_moment(listing, moment, options, &mut progress).map(Arc::new)
}

/// Creates a progress bar, and returns a function that updates it with the finished and the total
/// work. The bar disappears when that function is dropped.
pub(crate) fn progress_bar(label: &'static str) -> impl FnMut(u64, u64) {
    let style = ProgressStyle::with_template("{msg} {wide_bar} {percent}%")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::no_length()
        .with_style(style)
        .with_message(label)
        .with_finish(ProgressFinish::AndClear);

    move |done, total| {
        if bar.length() != Some(total) {
            bar.set_length(total);
        }
        bar.set_position(done);
    }
}
