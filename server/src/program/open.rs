//! `zooscope open`, which serves ZooKeeper's snapshots and logs with a temporary data folder.

use std::path::PathBuf;

use clap::Args;
use tokio_util::sync::CancellationToken;
use zooscope_host::temporary::TemporaryFolder;
use zooscope_replay::DirectoryListing;

use super::announcement::announce;
use super::configuration::note_unused_file;
use super::runtime::block_on;
use super::serving::{serve, serve_unless_interrupted};
use crate::app::App;
use crate::cli::browser::BrowserFlag;
use crate::cli::{self, Failure};
use crate::config::{self, Config};
use crate::recipes::Recipes;

#[derive(Debug, Args)]
pub(super) struct OpenFlags {
    /// ZooKeeper's `dataDir`, and its `dataLogDir` if that differs. The folders of other members
    /// fill gaps. They are only read.
    #[arg(value_name = "DIR", required = true)]
    folders: Vec<PathBuf>,
    /// The address to listen on. Default: 127.0.0.1:9180.
    #[arg(long, value_name = "ADDR", env = "ZOOSCOPE_LISTEN")]
    listen: Option<String>,
    /// The configuration file with sign-in, rules, masks and recipes.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    config: Option<PathBuf>,
    /// The clusters of the running console, whose chroots matter for its rules.
    #[arg(long, env = "ZOOSCOPE_ZOOKEEPER", value_delimiter = ';', hide = true)]
    zookeeper: Vec<String>,
    #[command(flatten)]
    browser: BrowserFlag,
}

pub(super) fn run_open(flags: OpenFlags) -> Result<(), Failure> {
    note_unused_file(flags.config.as_deref());
    let config = Config::load_for_files(&config::Flags {
        listen: flags.listen,
        config: flags.config,
        zookeeper: flags.zookeeper,
        ..config::Flags::default()
    })?;

    let listing = DirectoryListing::find(&flags.folders)?;
    let options = crate::open::select_all();
    cli::warn_of_shortages(&listing, &options);

    // The temporary folder must outlive all tasks, because a task could create it again after it
    // was deleted.
    let mut folder = None;
    block_on(serve_files(config, listing, flags.browser, &mut folder))
}

async fn serve_files(
    mut config: Config,
    files: DirectoryListing,
    browser: BrowserFlag,
    folder: &mut Option<TemporaryFolder>,
) -> Result<(), Failure> {
    let listening = CancellationToken::new();
    let ready = |app: &App, address| {
        listening.cancel();
        announce(app, address, browser);
    };

    let serving = async {
        let created = crate::open::create_data_dir()?;
        // An error is ignored, because a user without a home directory has no saved recipes.
        if let Ok(saved) = Config::load_data_dir(&config.flags) {
            Recipes::copy_saved(&saved, created.path());
        }
        config.data_dir = folder.insert(created).path().to_owned();

        Ok(serve(config, Some(files), Box::new(ready)).await?)
    };

    serve_unless_interrupted(&listening, Box::pin(serving)).await
}
