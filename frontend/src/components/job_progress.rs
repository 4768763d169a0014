//! The progress of a job, for its dialog, its toast and its request for approval.

use leptos::prelude::*;
use zooscope_protocol::action::job::{JobProgress, JobState};
use zooscope_protocol::api::command;

use crate::components::{dynamic, local_and_utc, local_seconds, single_click, when};
use crate::format::format_number;
use crate::state::{StartedJob, Toasts};
use crate::{api, text};

type Progress = Memo<Option<JobProgress>>;

/// The state of a job, a bar, and the number of items for each outcome.
pub(crate) fn job_figures(progress: Progress) -> AnyView {
    let count_of = move |field: fn(&JobProgress) -> u32| progress.read().as_ref().map_or(0, field);

    let figure = move |name: &'static str, testid: &'static str, field| {
        let value = dynamic(move || format_number(count_of(field).into()));
        view! { <div class="figure"><dt>{name}</dt><dd class="num" data-testid=testid>{value}</dd></div> }
    };

    // Screen readers announce only the state, because the time left changes every second.
    let state = Memo::new(move |_| progress.read().as_ref().map(text::job_state));
    let has_excluded = move || count_of(|job| job.excluded) > 0;

    view! {
        <p class="hidden-label" role="status">{dynamic(move || state.get())}</p>
        <p class="strong" data-testid="job-status">{status(progress)}</p>
        {bar(progress)}
        <dl class="figures">
            {figure("Succeeded", "job-done", |job| job.done)}
            {figure("Changed in the meantime", "job-changed", |job| job.changed)}
            {when(has_excluded, move || figure("Left out by the plan", "job-excluded", |job| job.excluded))}
            {figure("Failed", "job-failed", |job| job.failed)}
            {figure("Unknown", "job-unknown", |job| job.unknown)}
            {figure("Remaining", "job-to-do", |job| job.left)}
        </dl>
        {deadline(progress)}
    }
    .into_any()
}

/// The short form of [`job_figures`], for a toast.
pub(crate) fn job_summary(progress: Progress) -> AnyView {
    let done = move || {
        let progress = progress.read();
        let progress = progress.as_ref()?;
        let done = format_number(progress.done.into());
        let count = format_number(progress.count.into());
        Some(format!("{done} of {count} done. "))
    };

    view! {
        <div class="job-progress" aria-live="off" data-testid="toast-progress">
            {bar(progress)}
            <p>{dynamic(done)} {status(progress)}</p>
            {deadline(progress)}
        </div>
    }
    .into_any()
}

fn status(progress: Progress) -> AnyView {
    dynamic(move || progress.read().as_ref().map(text::job_status)).into_any()
}

fn bar(progress: Progress) -> AnyView {
    let count_of = move |field: fn(&JobProgress) -> u32| progress.read().as_ref().map_or(0, field);
    let count = move || count_of(|job| job.count).to_string();
    let processed = move || f64::from(count_of(|job| job.count.saturating_sub(job.left)));

    view! { <progress max=count prop:value=processed aria-label="Progress"></progress> }.into_any()
}

fn deadline(progress: Progress) -> AnyView {
    let deadline = Memo::new(move |_| {
        let progress = progress.read();
        progress.as_ref().filter(|job| !job.is_finished())?.deadline
    });

    dynamic(move || {
        let deadline = deadline.get()?;
        let sentence = format!("Stops at {}, even if items are left.", local_seconds(deadline));
        Some(view! { <p class="soft" title=local_and_utc(deadline) data-testid="job-deadline">{sentence}</p> })
    })
    .into_any()
}

pub(crate) fn stop_job_button(
    job: StartedJob,
    progress: Progress,
    class: &'static str,
    testid: &'static str,
) -> AnyView {
    let toasts = expect_context::<Toasts>();
    let is_stopping = Memo::new(move |_| {
        let state = progress.read().as_ref().map(|job| job.state);
        state == Some(JobState::Stopping)
    });

    let stop = move || {
        let StartedJob { cluster, id } = job.clone();
        toasts.run(async move {
            api::send(&cluster, command::StopJob { id }, &())
                .await
                .map(drop)
        });
    };

    view! {
        <button type="button" class=class data-testid=testid prop:disabled=move || is_stopping.get() on:click=single_click(stop)>
            {dynamic(move || if is_stopping.get() { "Stopping…" } else { "Stop" })}
        </button>
    }
    .into_any()
}
