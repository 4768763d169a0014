//! The dialog for bulk actions: first the plan, then the progress.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::ExcludedZnode;
use zooscope_protocol::bulk::{
    BulkAction, BulkOutcome, BulkPlan, BulkPlanBody, BulkRequest, BulkResult, BulkState,
    SelectedJob, Selection,
};

use crate::api::ApiError;
use crate::browser::after_dialog_closes;
use crate::components::{
    ConfirmFields, ConfirmForm, button, confirm_form, dialog_head, dialog_section, dynamic,
    level_mark, modal, path_text, problem_banner, prose, review_head, sentences, skeleton,
    step_up_banner, warning_list,
};
use crate::format::{Level, escape_invisible, format_number, json_name};
use crate::router::{Page, Router};
use crate::state::{BulkDialog, BulkJob, BulkJobs, BulkReview, ClusterState, Toasts};
use crate::{api, text};

const MAX_EXCLUDED_SHOWN: usize = 200;
const MAX_RESULTS_SHOWN: usize = 300;

pub(crate) fn bulk_dialog(shown: BulkDialog) -> AnyView {
    match shown {
        BulkDialog::Review(review) => review_bulk(*review),
        BulkDialog::Job(digest) => bulk_progress(digest),
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Stage {
    Planning,
    Ready(BulkPlanBody),
    Refused(ApiError),
    Starting(BulkPlanBody),
    /// Not started, or the response was lost.
    NotStarted(BulkPlanBody, ApiError),
    StepUpRequired(BulkPlanBody),
}

impl Stage {
    fn plan(&self) -> Option<&BulkPlanBody> {
        match self {
            Self::Ready(plan)
            | Self::Starting(plan)
            | Self::NotStarted(plan, _)
            | Self::StepUpRequired(plan) => Some(plan),
            Self::Planning | Self::Refused(_) => None,
        }
    }
}

fn review_bulk(review: BulkReview) -> AnyView {
    let jobs = expect_context::<BulkJobs>();
    let cluster = expect_context::<ClusterState>();
    let toasts = expect_context::<Toasts>();
    let stage = RwSignal::new(Stage::Planning);
    let fields = ConfirmFields::default();
    let key = StoredValue::new(api::new_idempotency_key());
    let title = text::bulk_title(&review.request.action);
    let destructive = matches!(review.request.action, BulkAction::Delete {});
    let path = review.scope.to_string();
    let review = StoredValue::new(review);
    let close = move || jobs.close();

    let plan = move || {
        stage.set(Stage::Planning);
        fields.confirmation.set(String::new());
        key.set_value(api::new_idempotency_key());
        spawn_local(async move {
            let Some(review) = review.try_get_value() else {
                return;
            };
            let response = api::plan_bulk(&review.cluster, &review.request).await;
            let _ = stage.try_set(response.map_or_else(Stage::Refused, Stage::Ready));
        });
    };

    plan();
    let start = move || {
        let Some(plan) = stage.read_untracked().plan().cloned() else {
            return;
        };

        let request = fields.request(key.get_value());
        stage.set(Stage::Starting(plan.clone()));
        spawn_local(async move {
            let Some(cluster) = review.try_with_value(|review| review.cluster.clone()) else {
                return;
            };

            let error = match api::start_bulk(&cluster, &plan.plan.digest, &request).await {
                Ok(progress) => return jobs.track(cluster, progress),
                Err(error) => error,
            };
            let next = match error.code() {
                Some(RefusalCode::StepUp) => Stage::StepUpRequired(plan),
                Some(RefusalCode::UnknownPlan) => Stage::Refused(error),
                _ => Stage::NotStarted(plan, error),
            };

            // The dialog was closed.
            if let Some(Stage::NotStarted(_, error) | Stage::Refused(error)) = stage.try_set(next) {
                toasts.show_message(Level::Warn, format!("{title}: {}", error.message()));
            }
        });
    };

    let plan_body = Memo::new(move |_| stage.read().plan().cloned());
    let is_starting = move || matches!(*stage.read(), Stage::Starting(_));
    let form = ConfirmForm {
        testid_prefix: "bulk",
        fields,
        requirements: Memo::new(move |_| {
            plan_body
                .read()
                .as_ref()
                .map(|plan| (plan.requirements.clone(), Some(plan.plan.confirm.clone())))
        }),
        disabled_reason: Signal::derive(move || match &*stage.read() {
            Stage::Ready(plan) | Stage::NotStarted(plan, _) => cluster
                .disabled_reason
                .get()
                .or_else(|| fields.validation_error(&plan.requirements, Some(&plan.plan.confirm))),
            _ => Some(String::new()),
        }),
        is_reason_read_only: Signal::derive(|| false),
        is_confirmation_disabled: Signal::derive(is_starting),
        button: Signal::derive(move || {
            let label = |plan: &BulkPlanBody| text::bulk_button(&plan.plan.action, plan.plan.count);
            match is_starting() {
                true => "Working…".to_owned(),
                false => plan_body.read().as_ref().map(label).unwrap_or_default(),
            }
        }),
        destructive,
        execute: Callback::new(move |()| start()),
        cancel: Callback::new(move |()| close()),
    };

    let has_plan = Memo::new(move |_| plan_body.with(Option::is_some));
    let content = view! {
        <div class="sheet-body" data-action="bulk">
            {review_head(title, &path, close)}
            {dynamic(move || problem(&stage.read(), plan, start))}
            {dynamic(move || (*stage.read() == Stage::Planning).then(|| skeleton(6)))}
            <div class="sheet-read">
                {dynamic(move || plan_body.read().as_ref().map(|plan| plan_summary(&plan.plan)))}
            </div>
            {dynamic(move || has_plan.get().then(|| confirm_form(form, ().into_any())))}
        </div>
    };

    let dismiss = move || {
        if !untrack(is_starting) {
            close();
        }
    };
    modal("sheet", title, "bulk-dialog", dismiss, content)
}

fn problem(
    stage: &Stage,
    plan: impl Fn() + Copy + 'static,
    start: impl Fn() + Copy + 'static,
) -> Option<AnyView> {
    let banner = |title, body: &str, button| {
        problem_banner(Level::Warn, "bulk-refused", title, body, button)
    };
    match stage {
        Stage::Planning | Stage::Ready(_) | Stage::Starting(_) => None,
        Stage::Refused(error) => {
            let again = button("bulk-look-again", "Review again", plan);
            Some(banner("This is not possible", &error.message(), again))
        }
        Stage::NotStarted(_, error) => {
            // Without a code the job may have started. The idempotency key prevents a second start.
            let (title, body) = match error.code() {
                Some(_) => ("Nothing was changed", error.message()),
                None => (
                    "Result unknown",
                    format!("{} {}", error.message(), text::BULK_START_UNKNOWN),
                ),
            };
            Some(banner(title, &body, ().into_any()))
        }
        Stage::StepUpRequired(_) => Some(step_up_banner("bulk-prove", start)),
    }
}

fn plan_summary(plan: &BulkPlan) -> impl IntoView + use<> {
    let number = |number: u32| format_number(u64::from(number));
    let item = |excluded: &ExcludedZnode| {
        let path = excluded.path.to_string();
        view! {
            <li data-path=path.clone()>
                <span class="mono" title=path.clone()>{escape_invisible(excluded.path.name())}</span>
                " " <span class="soft">{prose(&excluded.refusal.to_string())}</span>
            </li>
        }
    };

    let excluded: Vec<_> = plan
        .refused
        .iter()
        .take(MAX_EXCLUDED_SHOWN)
        .map(item)
        .collect();
    let more = (plan.refused_count as usize).saturating_sub(excluded.len());

    let skipped = (plan.refused_count > 0).then(|| {
        view! {
            <details class="left-out" open=true data-testid="bulk-left-out">
                <summary>"Skipped " <span class="num">{number(plan.refused_count)}</span></summary>
                <ul>{excluded}</ul>
                {(more > 0).then(|| view! { <p class="footnote">{text::and_more(more as u32)}</p> })}
            </details>
        }
    });

    view! {
        <dl class="facts bulk-facts" data-testid="bulk-plan" data-count=plan.count.to_string()>
            <dt>"Items"</dt>
            <dd class="num strong">{number(plan.count)}</dd>
            <dt>"Batches"</dt>
            <dd class="num">{number(plan.batches)}</dd>
        </dl>
        {skipped}
        {dialog_section("Effects", sentences(&plan.effects, "effects"))}
        {warning_list(&plan.warnings)}
    }
}

fn bulk_progress(digest: String) -> AnyView {
    let jobs = expect_context::<BulkJobs>();
    let close = move || jobs.close();
    let Some(initial) = jobs.job(&digest) else {
        return ().into_any();
    };

    let job = Memo::new(move |_| jobs.job(&digest));
    let title = text::bulk_title(&initial.progress.action);
    let path = initial.progress.scope.to_string();
    let count = initial.progress.count;

    let done = move || {
        job.read().as_ref().map_or(0, |job| {
            job.progress.count.saturating_sub(job.progress.left)
        })
    };

    let state = Memo::new(move |_| job.read().as_ref().map(|job| job.progress.state));
    let name = move || state.get().map(|state| json_name(&state));

    let reason = move || {
        let job = job.read();
        let job = job.as_ref()?;
        let reason = job
            .connection_error
            .as_ref()
            .or(job.progress.stop_reason.as_ref())?;
        Some(view! { <p class="warn" role="alert" data-testid="bulk-because">{prose(reason)}</p> })
    };

    let figure = move |name: &'static str, testid: &'static str, read: fn(&BulkJob) -> u32| {
        let value = move || {
            job.read()
                .as_ref()
                .map(|job| format_number(u64::from(read(job))))
        };
        view! { <div class="figure"><dt>{name}</dt><dd class="num" data-testid=testid>{dynamic(value)}</dd></div> }
    };

    let is_finished = Memo::new(move |_| {
        job.read()
            .as_ref()
            .is_none_or(|job| job.progress.is_finished())
    });

    let actions = move || {
        if is_finished.get() {
            let restore = move || {
                let Some(BulkJob {
                    cluster, progress, ..
                }) = job.get_untracked()
                else {
                    return;
                };

                let scope = progress.scope;
                let select = Selection::Job(SelectedJob {
                    job: progress.digest,
                });
                let request = BulkRequest {
                    action: BulkAction::Restore {},
                    select,
                };
                close();

                after_dialog_closes(move || {
                    jobs.review(BulkReview {
                        cluster,
                        scope,
                        request,
                    })
                });
            };

            let can_restore = job.read_untracked().as_ref().is_some_and(|job| {
                let can_undo = matches!(
                    job.progress.action,
                    BulkAction::Delete {} | BulkAction::SetAcl { .. }
                );
                can_undo && job.progress.done > 0
            });

            return view! {
                {button("bulk-close", "Close", close)}
                {can_restore.then(|| button("bulk-restore", "Undo…", restore))}
            }
            .into_any();
        }

        let stopping = move || state.get() == Some(BulkState::Stopping);
        let press = move |_| {
            if let Some(job) = job.get_untracked() {
                jobs.stop(&job);
            }
        };

        view! {
            <button type="button" class="button" data-testid="bulk-stop" prop:disabled=stopping on:click=press>
                {dynamic(move || if stopping() { "Stopping…" } else { "Stop" })}
            </button>
            <span class="soft">"You can close this dialog. The action continues."</span>
        }
        .into_any()
    };

    let list = move || job.read().as_ref().map(|job| results(&job.results));
    let content = view! {
        <div class="sheet-body" data-action="bulk">
            {dialog_head(view! { <h2><span>{title}</span> <span class="mono">{path_text(&path)}</span></h2> }, close)}
            <div class="sheet-read">
            <section class="bulk-progress" data-testid="bulk-progress" data-state=name>
                <p class="strong" role="status">{dynamic(move || state.get().map(text::bulk_state))}</p>
                <progress max=count.to_string() prop:value=move || f64::from(done()) aria-label=title></progress>
                <dl class="figures">
                    {figure("Done", "bulk-done", |job| job.progress.done)}
                    {figure("Changed in the meantime", "bulk-changed", |job| job.progress.changed)}
                    {figure("Failed", "bulk-failed", |job| job.progress.failed)}
                    {figure("Unknown", "bulk-unknown", |job| job.progress.unknown)}
                    {figure("Remaining", "bulk-to-do", |job| job.progress.left)}
                </dl>
                {dynamic(reason)}
                <div class="sheet-actions">{dynamic(actions)}</div>
            </section>
            {dialog_section("Results", dynamic(list))}
            </div>
        </div>
    };
    modal("sheet", title, "bulk-dialog", close, content)
}

/// Results with problems come first.
fn results(results: &[BulkResult]) -> impl IntoView + use<> {
    let not_done = results
        .iter()
        .filter(|result| result.outcome != BulkOutcome::Done);
    let done = results
        .iter()
        .filter(|result| result.outcome == BulkOutcome::Done);
    let rows: Vec<_> = not_done
        .chain(done)
        .take(MAX_RESULTS_SHOWN)
        .map(row)
        .collect();

    let truncated = (results.len() > MAX_RESULTS_SHOWN)
        .then(|| view! { <p class="footnote">{text::shown_of(MAX_RESULTS_SHOWN, results.len() as u32)}</p> });
    view! { <ul class="bulk-results">{rows}</ul> {truncated} }
}

fn row(result: &BulkResult) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let level = match result.outcome {
        BulkOutcome::Done => Level::Ok,
        BulkOutcome::Changed => Level::Info,
        BulkOutcome::Failed => Level::Warn,
        BulkOutcome::Unknown => Level::Critical,
    };

    let entry = result.audit_id.clone().map(|id| {
        let href = router.href(Page::Audit(Some(id)));
        view! { <a class="link" href=href>"Audit"</a> }
    });

    let path = result.path.to_string();
    view! {
        <li data-testid="bulk-result" data-path=path>
            {level_mark(level)}
            <span class="mono cut" title=result.path.to_string()>{escape_invisible(result.path.name())}</span>
            <span class="grow soft">
                {text::bulk_outcome(result.outcome)}
                {result.detail.clone().map(|detail| view! { ": " {prose(&detail)} })}
            </span>
            {entry}
        </li>
    }
}
