//! Follows a job with a progress bar.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::Value;
use zooscope_host::signals;
use zooscope_protocol::action::OperationPlan;
use zooscope_protocol::action::job::{JobOutcome, JobProgress, JobState};
use zooscope_protocol::action::operation::Operation;
use zooscope_protocol::api::command::StopJob;
use zooscope_protocol::api::request::OperationRequest;
use zooscope_protocol::text::duration::format_duration_seconds;

use super::client::{Client, from_json};
use super::completeness::{CompletenessFlag, Omissions, with_reference};
use super::plans::MAX_LISTED_ZNODES;
use super::{Failure, one_line, terminal};

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
const RESULTS_PER_PAGE: u32 = 1_000;
const BAR_TEMPLATE: &str = "{wide_bar} {human_pos} of {human_len}{msg}";

/// Shows the progress of a job until it ends, and returns the JSON of the finished operation. The
/// first interrupt stops the job, and the second one only stops waiting for it.
pub(super) async fn follow(
    client: &Client,
    job: &Operation,
    interrupt: impl Future<Output = ()>,
) -> Result<Value, Failure> {
    // The bar is drawn only if the standard error is a terminal.
    let style = ProgressStyle::with_template(BAR_TEMPLATE).context("cannot draw a progress bar")?;
    let bar = ProgressBar::no_length()
        .with_style(style)
        .with_finish(ProgressFinish::AndClear);

    let stop = async {
        interrupt.await;
        let again = signals::interrupted();
        bar.suspend(|| note!("Stopping after the current transaction."));

        let command = StopJob { id: job.id.clone() };
        if let Err(failure) = client.write(&command, &()).await {
            bar.suspend(|| terminal::error(&format!("cannot stop the job: {}", failure.message)));
        }
        again.await;
    };

    let finished = tokio::select! {
        finished = wait(client, &job.id, &bar) => finished,
        () = stop => Err(Failure::runtime("interrupted")),
    };
    finished.map_err(|failure| {
        let (cause, digest) = (failure.message, &job.digest);
        Failure::runtime(format!("{cause}; the job {digest} may still be running"))
    })
}

async fn wait(client: &Client, id: &str, bar: &ProgressBar) -> Result<Value, Failure> {
    let start = Instant::now();
    loop {
        let answer = read_operation(client, id, 0, 1).await?;
        let progress = progress(&answer)?;
        if progress.is_finished() {
            return Ok(answer);
        }

        bar.set_length(progress.count.into());
        bar.set_position(progress.count.saturating_sub(progress.left).into());
        bar.set_message(outlook(&progress));

        // The pause grows, so that a short job ends promptly and a long one needs few requests.
        let pause = (start.elapsed() / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        tokio::time::sleep(pause).await;
    }
}

/// Returns the text that follows the counts in the progress bar.
fn outlook(progress: &JobProgress) -> String {
    match progress.remaining_ms {
        _ if progress.is_waiting => ", waiting for the queue to shrink".to_owned(),
        Some(millis) => format!(", {} left", format_duration_seconds(millis)),
        None => String::new(),
    }
}

/// Lists the failures of a finished job, and returns the last line of the output. Fails unless all
/// changes were made. The flag makes an exception for znodes that were skipped because other
/// clients had changed them.
pub(super) async fn report(
    client: &Client,
    job: &Operation,
    plan: &OperationPlan,
    finished: &Value,
    flag: CompletenessFlag,
) -> Result<String, Failure> {
    let JobProgress {
        state,
        stop_reason,
        count,
        done,
        changed,
        failed,
        unknown,
        left,
        ..
    } = progress(finished)?;
    let digest = &job.digest;

    if let Some(reason) = stop_reason {
        note!("{}", one_line(&reason.to_string()));
    }
    if let Err(failure) = list_failures(client, &job.id, changed + failed + unknown).await {
        terminal::error(&failure.message);
    }

    if state == JobState::Done && done + changed == count {
        let mut omissions = Omissions::of_plan(plan);
        omissions.missing += u64::from(changed);
        let line = omissions.last_line(&format!("{done} of {count}"), flag);
        return with_reference(line, &format!("Job: {digest}"));
    }

    // A second job on items does not continue the first: it counts its limit from zero, and
    // requeued items match again.
    let advice = match plan.job().is_some_and(|job| job.items.is_some()) {
        true => "if you repeat the command, it selects the items again",
        false => "repeat the command to continue",
    };
    Err(Failure::runtime(format!(
        "the job {digest} is incomplete: {done} of {count} done, {changed} changed by others, {failed} failed, \
         {unknown} unknown, {left} left; {advice}"
    )))
}

/// Prints the first few znodes that a job has not changed as planned. `count` is their total, which
/// lets the paging stop as soon as all are found.
async fn list_failures(client: &Client, id: &str, count: u32) -> Result<(), Failure> {
    let mut missing = MAX_LISTED_ZNODES.min(count as usize);
    let mut next = Some(0);

    while missing > 0
        && let Some(after) = next
    {
        let page = progress(&read_operation(client, id, after, RESULTS_PER_PAGE).await?)?;

        let results = page.results.into_iter();
        for result in results
            .filter(|result| result.outcome != JobOutcome::Done)
            .take(missing)
        {
            let detail = result.detail.map(|detail| detail.to_string());
            let line = format!("{}: {}", result.path, detail.unwrap_or_default());
            note!("  {}", one_line(&line));
            missing -= 1;
        }
        next = page.next;
    }

    Ok(())
}

/// Reads the JSON of an operation with up to `limit` results, starting at the index `after`.
async fn read_operation(
    client: &Client,
    id: &str,
    after: u32,
    limit: u32,
) -> Result<Value, Failure> {
    let request = OperationRequest {
        id: id.to_owned(),
        after: Some(after),
        limit: Some(limit),
    };
    Ok(client.read_json(&request).await?.value)
}

fn progress(operation: &Value) -> Result<JobProgress, Failure> {
    from_json(&operation["progress"])
}
