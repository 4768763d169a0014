//! Loads a data directory for `zooscope open` and for the commands with `--from`.

use std::path::PathBuf;
use std::sync::Arc;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use zooscope_replay::{DataDirectory, DirectoryListing, FindError, LoadError};

/// The name of the only cluster of a console that shows files.
pub const CLUSTER: &str = "files";

/// Why the folders cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Find(#[from] FindError),
    #[error(transparent)]
    Load(#[from] LoadError),
}

/// Replays the snapshots and logs in these folders. Blocks, and draws a progress bar if the standard error is a terminal.
///
/// # Errors
/// If a folder is no data directory, or none of its files can be used.
pub fn load(folders: &[PathBuf]) -> Result<Arc<DataDirectory>, OpenError> {
    let listing = DirectoryListing::find(folders)?;
    let directory = DataDirectory::load(&listing, progress_bar("Replaying the logs"))?;
    Ok(Arc::new(directory))
}

/// The returned function takes the finished and the total work. The bar disappears when it is dropped.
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
