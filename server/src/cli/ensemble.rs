//! `zooscope ensemble`. It does not depend on the mirror, so it also works while ZooKeeper has no quorum.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use clap::Args;
use zooscope_protocol::ensemble::{Ensemble, EnsembleServer};
use zooscope_protocol::request::EnsembleRequest;

use super::client::{Client, ConnectionFlags, Json};
use super::views::{cell, table};
use super::{Failure, one_line, print};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct EnsembleFlags {
    /// Print the JSON of the API on one line.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionFlags,
}

pub(super) async fn show(flags: &EnsembleFlags) -> Result<(), Failure> {
    let client = Client::connect(&flags.connection, false).await?;
    if client.is_direct() {
        note!("Problems that take a few seconds to confirm are found only with a running console.");

        // The members are in /zookeeper/config.
        client.wait_for_mirror().await?;
    }

    // Rates and lag need two samples.
    let samples = if client.is_direct() { 2 } else { 1 };
    let body = wait_for_samples(&client, samples).await?;

    let output = if flags.json {
        format!("{}\n", body.value)
    } else {
        report(&body.parse()?)
    };
    print(output).map(drop)
}

async fn wait_for_samples(client: &Client, count: usize) -> Result<Json<Ensemble>, Failure> {
    let start = Instant::now();
    let mut times = Vec::new();

    while start.elapsed() < SAMPLE_TIMEOUT {
        let body = client.read_json(&EnsembleRequest {}).await?;

        times.extend(body.parse()?.at);
        times.dedup();
        if times.len() >= count {
            return Ok(body);
        }

        tokio::time::sleep(POLL_INTERVAL).await;
    }

    Err(Failure::runtime(
        "the console has not queried the servers yet; try again",
    ))
}

fn report(ensemble: &Ensemble) -> String {
    let headings = EnsembleServer::HEADINGS.map(str::to_uppercase);
    let row = |server: &EnsembleServer| server.cells(|number| number.to_string()).map(cell);
    let servers = table(
        headings.each_ref().map(String::as_str),
        ensemble.servers.iter().map(row),
    );

    let mut report = format!("{}.\n\n{servers}\n", ensemble.summary());
    for note in notes(ensemble) {
        // Writing to a string never fails.
        let _ = writeln!(report, "{}", one_line(&note));
    }
    report
}

fn notes(ensemble: &Ensemble) -> Vec<String> {
    let findings = ensemble.findings.iter();
    let findings = findings.map(|finding| format!("Problem: {}", finding.statement));

    let blind_spots = ensemble
        .servers
        .iter()
        .filter_map(|server| Some(format!("{}: {}", server.name, server.blind_spot?.advice())));

    let whitelist = ensemble.whitelist.iter();
    let whitelist =
        whitelist.map(|line| format!("The empty columns need this line in zoo.cfg: {line}"));

    let figures = ensemble.console.figures();
    let figures = figures.map(|(name, value)| format!("{name}: {}", cell(value)));
    let load = format!("Load of this console. {}.", figures.join(". "));

    let notes = findings.chain(blind_spots).chain(whitelist);
    notes.chain([load]).collect()
}
