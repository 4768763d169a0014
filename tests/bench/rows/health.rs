//! Measures how soon a fault of a server is reported and cleared. The tests count rounds of queries
//! instead of seconds, because a busy machine makes the rounds longer.

use std::time::{Duration, Instant};

use harness::ensemble::Ensemble;
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::cluster::ensemble::{Ensemble as Report, EnsembleHealth};
use zooscope_protocol::history::problem::ProblemList;

use super::format_seconds;
use crate::table::Row;

const LIMIT: Duration = Duration::from_secs(10);

pub(super) async fn rows() -> Vec<Row> {
    let mut ensemble = Ensemble::start(Ensemble::options()).await;
    let [own, other] = ensemble.followers().await;
    let leader = ensemble.leader().await;

    let connect = ensemble.servers[own].connect();
    let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nadmin = 'off'\n");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    eventually("the ensemble is healthy", TIMEOUT, async || {
        let report: Report = console.get_json("/clusters/test/ensemble").await;
        if report.health == EnsembleHealth::Healthy {
            Ok(())
        } else {
            Err(report)
        }
    })
    .await;

    ensemble.pause(other);
    let paused = measure(&console, "a paused follower is reported", true).await;
    ensemble.resume(other);
    let resumed = measure(&console, "its problem is cleared after it resumes", false).await;
    ensemble.kill(leader);
    let killed = measure(&console, "a killed leader is reported", true).await;

    vec![paused, resumed, killed]
}

async fn measure(console: &Console, what: &str, has_problem: bool) -> Row {
    let start = Instant::now();
    eventually(what, 6 * LIMIT, async || {
        let problems: ProblemList = console.get_json("/clusters/test/problems?open=true").await;
        if (problems.open > 0) == has_problem {
            Ok(())
        } else {
            Err(problems)
        }
    })
    .await;

    let took = start.elapsed();
    let target = format!("at most {} s", LIMIT.as_secs());
    Row::new(
        format!("three servers: until {what}"),
        format_seconds(took),
        target,
        took <= LIMIT,
    )
}
