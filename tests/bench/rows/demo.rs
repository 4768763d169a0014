//! How soon `zooscope demo` shows its stuck lock, with default thresholds.

use std::time::{Duration, Instant};

use harness::Console;
use harness::demo::{DEMO, STUCK_LOCK, wait_for_problem};
use zooscope_demo::Pace;
use zooscope_protocol::FindingCode;
use zooscope_protocol::finding::HarmLevel;

use super::format_seconds;
use crate::table::Row;

pub(super) async fn rows() -> Vec<Row> {
    let start = Instant::now();
    let console = Console::start_demo(Pace::Story).await;

    let mut rows = Vec::new();
    for (name, level, limit_s) in [
        ("a problem that names the blocker", HarmLevel::Warn, 60),
        ("critical", HarmLevel::Critical, 100),
    ] {
        wait_for_problem(&console, DEMO, STUCK_LOCK, |problem| {
            let is_stuck = problem.finding.code() == FindingCode::HeldLong;
            is_stuck && problem.blocker.is_some() && problem.harm.level >= level
        })
        .await;

        let took = start.elapsed();
        rows.push(Row::new(
            format!("`zooscope demo`, from its start until the stuck lock is {name}"),
            format_seconds(took),
            format!("at most {limit_s} s"),
            took <= Duration::from_secs(limit_s),
        ));
    }
    rows
}
