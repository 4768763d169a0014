//! Requests for jobs.

use std::time::Duration;

use zooscope_protocol::action::job::{
    JobAction, JobRequest, JobState, QueueFilter, SelectedJob, SelectedTree, Selection,
};
use zooscope_protocol::{Target, ZnodePath};

use crate::Console;

/// How long a restore may take. This is enough for the 100,000 znodes of `make soak`.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(1_200);

pub fn job_deletion(tree: Target) -> JobRequest {
    JobRequest::new(JobAction::Delete {}, Selection::Tree(SelectedTree { tree }))
}

/// Restores everything that a job has deleted.
pub async fn restore_job(console: &Console, job: &str) {
    let select = Selection::Job(SelectedJob::new(job.to_owned()));
    let plan = console
        .plan_job(&JobRequest::new(JobAction::Restore {}, select))
        .await
        .unwrap();
    let ended = console.run_job(&plan, RESTORE_TIMEOUT).await;

    assert_eq!(
        (ended.state, ended.done),
        (JobState::Done, plan.work.count),
        "{:?}",
        ended.results
    );
}

/// Returns the request for a job on the items of a queue. With `text`, it selects only the items
/// whose data contains that text.
pub fn job_request(action: JobAction, queue: &str, text: Option<&str>) -> JobRequest {
    let queue = ZnodePath::parse(queue).unwrap();
    let select = Selection::Queue(QueueFilter {
        queue,
        q: text.map(str::to_owned),
        ..QueueFilter::default()
    });
    JobRequest::new(action, select)
}
