//! `zooscope serve`, and the run of the server that `open` and `demo` share with it.

use std::time::Duration;

use clap::Args;
use tokio_util::sync::CancellationToken;
use zooscope_host::signals;
use zooscope_replay::DirectoryListing;

use super::announcement::announce;
use super::configuration::load_config;
use crate::OnReady;
use crate::app::App;
use crate::cli::browser::BrowserFlag;
use crate::cli::{self, Failure};
use crate::config::{self, Config};

#[derive(Debug, Args)]
pub(super) struct ServeFlags {
    #[command(flatten)]
    console: config::Flags,
    #[command(flatten)]
    browser: BrowserFlag,
}

pub(super) async fn run_serve(flags: &ServeFlags) -> Result<(), Failure> {
    let config = load_config(&flags.console)?;
    let ready = |app: &App, address| announce(app, address, flags.browser);

    let served = serve(config.clone(), None, Box::new(ready)).await;
    served.or_else(|error| cli::second_start::open_running(error, &config, flags.browser))
}

pub(super) async fn serve(
    config: Config,
    files: Option<DirectoryListing>,
    ready: OnReady<'_>,
) -> Result<(), crate::Error> {
    signals::survive_file_size_limit();
    tokio::spawn(purge_free_memory());
    crate::run(config, files, ready).await
}

/// Runs the server, and handles interrupts until it listens. The server handles signals itself only
/// from then on, and an earlier signal must not end the process before the temporary folder is
/// removed.
pub(super) async fn serve_unless_interrupted(
    listening: &CancellationToken,
    serving: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    tokio::select! {
        biased;
        Some(()) = listening.run_until_cancelled(signals::interrupted()) => Err(Failure::runtime("interrupted")),
        result = serving => result,
    }
}

/// Makes mimalloc return free memory to the system. mimalloc 3 does that only while it frees a
/// page, and an idle console frees none, so this task frees one every second.
///
/// Version 3.3.2 can also lose its purge timer, if one thread frees a page while another clears the
/// timer (`mi_arenas_try_purge`). It then returns no memory until a thread ends, so this task also
/// starts a short-lived thread every minute.
async fn purge_free_memory() {
    /// An allocation of this size gets a page of its own.
    const PAGE_BYTES: usize = 1024 * 1024;
    let free_page = || drop(std::hint::black_box(Vec::<u8>::with_capacity(PAGE_BYTES)));

    loop {
        for _ in 0..60 {
            free_page();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }

        // If the system has no thread to spare, the next round tries again.
        std::thread::Builder::new().spawn(free_page).ok();
    }
}
