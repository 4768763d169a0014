//! The problems of the demo.

use std::time::Duration;

use zooscope_protocol::history::problem::{ProblemList, ProblemRow, ProblemState};

use crate::{ApiClient, eventually};

/// The name of the cluster that `zooscope demo` shows.
pub const DEMO: &str = "demo";
pub const BILLING: &str = "/app/locks/billing";
pub const EMAILS: &str = "/jobs/emails";
pub const EXPORTS: &str = "/jobs/exports";
pub const THUMBS: &str = "/jobs/thumbs";

// The keys of problems.
pub const STUCK_LOCK: &str = "lock:/app/locks/billing";
pub const POISON_ITEM: &str = "queue:/jobs/webhooks";
pub const STUCK_ITEM: &str = "queue:/jobs/thumbs";
pub const DEADLOCK: &str = "deadlock:/app/locks/account-a,/app/locks/account-b";

/// How long to wait for the demo's next fault. This is longer than the time between two faults,
/// even on a slow machine.
pub const STORY_TIMEOUT: Duration = Duration::from_secs(180);

pub async fn open_problems(console: &ApiClient, cluster: &str) -> Vec<ProblemRow> {
    let url = format!("/clusters/{cluster}/problems");
    let mut problems = console.get_json::<ProblemList>(&url).await.items;
    problems.retain(|problem| problem.state == ProblemState::Open);
    problems
}

/// Waits until the problem with this key is open and passes a check.
pub async fn wait_for_problem(
    console: &ApiClient,
    cluster: &str,
    key: &str,
    check: impl Fn(&ProblemRow) -> bool,
) -> ProblemRow {
    eventually(key, STORY_TIMEOUT, async || {
        let mut problems = open_problems(console, cluster).await.into_iter();
        match problems.find(|problem| problem.key.as_str() == key) {
            Some(problem) if check(&problem) => Ok(problem),
            other => Err(other.map(|problem| problem.sentence)),
        }
    })
    .await
}
