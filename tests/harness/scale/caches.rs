//! Measures Curator's CuratorCache and kazoo's TreeCache.

use std::process::{Command, Stdio};
use std::time::Duration;

use zooscope_demo::child::Child;

use crate::peers;
use crate::requirements::{MissingRequirement, package_file};

#[derive(Debug, Clone, Copy)]
pub struct CacheTiming {
    /// The time to fill the cache, without the start of the process.
    pub took: Duration,
    pub znodes: usize,
}

/// The largest tree for CuratorCache. Curator 5.1 to 5.5 never finishes loading a larger one,
/// because it counts znodes in a `Phaser`, which is limited to 65,535 (CURATOR-690).
/// `ZOOSCOPE_PEERS_CLASSPATH` may name such a version.
pub const CURATOR_MAX_ZNODES: usize = 60_000;

pub async fn time_curator_cache(
    connect: &str,
    root: &str,
) -> Result<CacheTiming, MissingRequirement> {
    let mut command = peers::java::java_command(&peers::java::curator_class_path()?)?;
    command
        .arg(package_file("peers/caches/CacheClock.java"))
        .args([connect, root]);
    Ok(run_cache(command).await)
}

pub async fn time_kazoo_cache(
    connect: &str,
    root: &str,
) -> Result<CacheTiming, MissingRequirement> {
    let mut command = peers::python_command("peers/caches/cache_clock.py")?;
    command.args([connect, root]);
    Ok(run_cache(command).await)
}

/// Runs a program that fills a cache, and parses its output: the milliseconds and the number of
/// znodes.
async fn run_cache(mut command: Command) -> CacheTiming {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit());

    let mut child = Child::spawn(&mut command).expect("the peer starts");
    let output = child.process().stdout.take().expect("a pipe");
    let text = tokio::task::spawn_blocking(move || std::io::read_to_string(output));
    let text = text.await.expect("the output is read").expect("a result");
    let (took, znodes) = text
        .trim()
        .split_once(' ')
        .expect("milliseconds and a count");
    let took = Duration::from_secs_f64(took.parse::<f64>().expect("a number") / 1_000.0);

    CacheTiming {
        took,
        znodes: znodes.parse().expect("a count"),
    }
}
