//! Requests for bulk jobs.

use std::time::Duration;

use zooscope_protocol::bulk::{
    BulkAction, BulkRequest, BulkState, QueueFilter, SelectedJob, SelectedTree, Selection,
};
use zooscope_protocol::{Target, ZnodePath};

use crate::Console;

/// Enough for the 100,000 znodes of `make soak`.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(1_200);

pub fn bulk_deletion(tree: Target) -> BulkRequest {
    BulkRequest {
        action: BulkAction::Delete {},
        select: Selection::Tree(SelectedTree { tree }),
    }
}

/// Restores everything that a bulk job has deleted.
pub async fn restore_job(console: &Console, job: &str) {
    let select = Selection::Job(SelectedJob {
        job: job.to_owned(),
    });
    let plan = console
        .plan_bulk(&BulkRequest {
            action: BulkAction::Restore {},
            select,
        })
        .await
        .unwrap();
    let ended = console.run_bulk(&plan, RESTORE_TIMEOUT).await;

    assert_eq!(
        (ended.state, ended.done),
        (BulkState::Done, plan.work.count),
        "{:?}",
        ended.results
    );
}

/// All items of a queue whose data contains a text.
pub fn bulk_request(action: BulkAction, queue: &str, text: Option<&str>) -> BulkRequest {
    let queue = ZnodePath::parse(queue).unwrap();
    let select = Selection::Queue(QueueFilter {
        queue,
        q: text.map(str::to_owned),
        taken: None,
    });
    BulkRequest { action, select }
}
