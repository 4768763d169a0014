//! Runs the asynchronous part of a command on Tokio.

use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::runtime::Runtime;
use zooscope_cluster::zookeeper::close_all_sessions;

use crate::cli::{self, Failure};

pub(super) fn block_on<E: Into<Failure>>(
    work: impl Future<Output = Result<(), E>>,
) -> Result<(), Failure> {
    let runtime = Runtime::new().context("cannot start threads")?;
    run_to_end(&runtime, work.err_into().boxed_local())
}

pub(super) fn run_client(command: cli::Command) -> Result<(), Failure> {
    let runtime = Runtime::new().context("cannot start threads")?;
    let result = run_to_end(&runtime, cli::run(command).boxed_local());
    // Don't wait until the mirror is freed znode by znode.
    runtime.shutdown_background();
    result
}

/// Runs a command, and then closes its ZooKeeper sessions, however it has ended. The future is
/// boxed, so that Tokio's `block_on` is compiled only once for all commands.
fn run_to_end(
    runtime: &Runtime,
    command: LocalBoxFuture<'_, Result<(), Failure>>,
) -> Result<(), Failure> {
    let result = runtime.block_on(command);
    runtime.block_on(close_all_sessions());
    result
}
