//! A job in the review dialog: first its plan, then its progress from the stream.

use leptos::prelude::*;
use zooscope_protocol::AclEntry;
use zooscope_protocol::action::job::{JobAction, JobOutcome, JobProgress, JobResult, JobState};
use zooscope_protocol::action::operation::Operation;
use zooscope_protocol::action::{
    AclSource, DifferentZnodes, ExcludedZnode, OperationPlan, SurplusZnodes, Transfer,
};

use super::changes::change_list;
use super::job_items::{dead_letter_offer, item_facts, sample_list, undecided_note};
use super::plan_view::is_folded;
use super::{Content, Dialog, closing_footer};
use crate::api::StoredPlan;
use crate::browser::{find_element, set_focus};
use crate::components::{
    Icon, button, dialog_section, dynamic, form_footer, icon, job_figures, level_mark, path_list,
    prose, risk_summary, sentences, skeleton, stop_job_button, warning_list, when,
};
use crate::format::{Level, format_number, visible_name};
use crate::router::{Page, Route};
use crate::state::{
    ConnectionState, Fetch, Review, Stage, StartedJob, Stream, ToastLink, ViewHandle,
    transfer_links, use_cluster_view, use_fetch, views,
};
use crate::{api, text};

const MAX_EXCLUDED_SHOWN: usize = 200;

pub(super) fn content(dialog: Dialog) -> Content {
    let cluster = dialog.review.read_value().cluster().to_owned();
    let plan = move || {
        let body = dialog.shown_plan.read();
        let plan = &body.as_ref()?.plan;
        untrack(|| {
            let offer = dead_letter_offer(dialog, plan);
            plan_with_offer(
                dialog.review.read_value().cluster(),
                &plan.digest,
                plan,
                offer,
            )
        })
    };

    let started = Memo::new(move |_| match &*dialog.stage.read() {
        Stage::Started(id) => Some(id.clone()),
        _ => None,
    });

    let shown_job = dialog.reviews.shown_job;
    Effect::new(move || shown_job.set(started.get()));
    on_cleanup(move || shown_job.set(None));

    let progress = move || {
        let id = started.get()?;
        Some(untrack(|| progress_view(dialog, cluster.clone(), id)))
    };

    Content {
        plan: Box::new(move || dynamic(plan).into_any()),
        result: dynamic(progress).into_any(),
        replacement: Callback::new(|()| None),
    }
}

/// Renders the plan of a job, or returns `None` for a single action. `id` is the ID of the
/// operation. The job's owner may pass its digest instead.
pub(crate) fn job_plan(cluster: &str, id: &str, plan: &OperationPlan) -> Option<AnyView> {
    plan_with_offer(cluster, id, plan, None)
}

/// Like [`job_plan`], with the offer of a safer way below the risks.
fn plan_with_offer(
    cluster: &str,
    id: &str,
    plan: &OperationPlan,
    offer: Option<AnyView>,
) -> Option<AnyView> {
    let work = plan.job()?;
    let unit = match work.action {
        JobAction::Delete {} | JobAction::SetAcl { .. } | JobAction::Restore {} => "Znodes",
        _ => "Items",
    };

    let (transfer, items) = (work.transfer.as_deref(), work.items.as_deref());
    let facts = match (transfer, items) {
        (Some(transfer), _) => transfer_facts(&transfer.request, transfer.file_name.as_deref()),
        (None, Some(items)) => item_facts(work, items),
        (None, None) => {
            view! { <dt>{unit}</dt><dd class="num strong">{format_number(work.count.into())}</dd> }
                .into_any()
        }
    };

    // A plan has no samples if the data of its items is masked.
    let samples = items.filter(|items| !items.samples.is_empty());
    let samples = samples.map(|items| sample_list(&items.samples, work.count));

    let writes_data = transfer.is_some() || work.action == JobAction::Restore {};
    let znodes = (work.count > 0 && samples.is_none()).then(|| match writes_data {
        true => dialog_section("Changes", change_list(cluster, id)),
        false => path_list("Affected", &work.selected, work.count),
    });

    let all_effects = plan.effects.iter().cloned();
    let (details, effects): (Vec<_>, Vec<_>) =
        all_effects.partition(|effect| is_folded(effect.code()));

    let view = view! {
        <dl class="facts job-facts" data-testid="job-plan" data-count=work.count.to_string()>
            {facts}
            {new_acl(&work.action)}
        </dl>
        {samples}
        {items.and_then(|items| undecided_note(items.undecided))}
        {(plan.excluded_count() > 0).then(|| skipped_items(plan))}
        {sentences(&effects, "effects")}
        {risk_summary(&plan.warnings, &plan.notes)}
        {offer}
        {znodes}
        <details class="technical">
            <summary>
                <span class="twist" aria-hidden="true">{icon(Icon::CHEVRON)}</span>
                <span class="strong">"Details"</span>
            </summary>
            {warning_list(&plan.warnings, &[])}
            {sentences(&details, "effects")}
        </details>
    };
    Some(view.into_any())
}

/// Renders the ACL that a job will set. An approver needs it, because they have not seen the editor
/// in which it was made.
fn new_acl(action: &JobAction) -> Option<AnyView> {
    let JobAction::SetAcl { acl, .. } = action else {
        return None;
    };

    let entry = |entry: &AclEntry| {
        let grantee = text::grantee(&entry.scheme, &entry.id);
        view! { <p>{format!("{grantee} · {}", text::permissions(entry.permissions))}</p> }
    };
    Some(view! { <dt>"New ACL"</dt><dd>{acl.iter().map(entry).collect_view()}</dd> }.into_any())
}

fn transfer_facts(transfer: &Transfer, file_name: Option<&str>) -> AnyView {
    let different = match transfer.different {
        DifferentZnodes::Keep => "Keep the target's",
        DifferentZnodes::Replace => "Replace with the source's",
    };
    let surplus = match transfer.surplus {
        SurplusZnodes::Keep => "Keep",
        SurplusZnodes::Delete => "Delete",
    };
    let acls = match transfer.acls {
        AclSource::Source => "Copy from the source",
        AclSource::Inherit => "Inherit from the parent",
    };

    let source = text::tree_source(&transfer.from, file_name);
    let rows = [
        ("Source", source.as_str()),
        ("Znodes that differ", different),
        ("Znodes only in the target", surplus),
        ("ACLs", acls),
    ];
    let row =
        |(name, value): (&'static str, &str)| view! { <dt>{name}</dt><dd>{value.to_owned()}</dd> };
    rows.into_iter().map(row).collect_view().into_any()
}

fn skipped_items(plan: &OperationPlan) -> AnyView {
    let item = |excluded: &ExcludedZnode| {
        let path = excluded.path.to_string();
        view! {
            <li data-path=path.clone()>
                <span class="mono" title=path.clone()>{visible_name(excluded.path.name())}</span>
                " " <span class="soft">{prose(&excluded.refusal.to_string())}</span>
            </li>
        }
    };

    let shown = plan.excluded.iter().take(MAX_EXCLUDED_SHOWN);
    let more = plan.excluded_count().saturating_sub(shown.len() as u32);

    view! {
        <details class="left-out" open=true data-testid="job-left-out">
            <summary>"Skipped " <span class="num">{format_number(plan.excluded_count().into())}</span></summary>
            <ul>{shown.map(item).collect_view()}</ul>
            {(more > 0).then(|| view! { <p class="footnote">{text::and_more(more)}</p> })}
        </details>
    }
    .into_any()
}

fn progress_view(dialog: Dialog, cluster: String, id: String) -> AnyView {
    let job_cluster = cluster.clone();
    let view = use_cluster_view(move || {
        Some((
            job_cluster.clone(),
            views::Operations {
                id: Some(id.clone()),
            },
        ))
    });

    let job = view.select(|jobs: &Vec<Operation>| jobs.first().cloned());
    let progress = Memo::new(move |_| job.read().as_ref()?.progress.clone());
    let state = Memo::new(move |_| progress.read().as_ref().map(|progress| progress.state));

    // The plan is fetched here, because a dialog that was opened from a toast does not have it.
    let ended = Memo::new(move |_| {
        let job = job.get()?;
        job.progress?.is_finished().then_some((job.cluster, job.id))
    });
    let plan = use_fetch(
        move || ended.get(),
        |(cluster, id)| async move { api::stored_plan(&cluster, &id).await },
    );
    let undecided = move || undecided_note(plan.value(StoredPlan::undecided)?);

    let is_running = Memo::new(move |_| {
        let state = state.get()?;
        Some(matches!(state, JobState::Running | JobState::Stopping))
    });
    let footer = move || {
        let is_running = is_running.get();
        untrack(|| match (job.get(), is_running) {
            (None, _) => closing_footer(dialog, ()),
            (Some(job), Some(true)) => running_footer(job, progress),
            (Some(job), _) => ended_footer(dialog, job, plan),
        })
    };

    let rows = Memo::new(move |_| progress.read().as_ref().map(|job| job.results.clone()));
    let results = move || Some(result_list(&cluster, rows.read().as_ref()?));

    let footnote = move || {
        let progress = progress.read();
        let progress = progress.as_ref()?;
        let processed = progress.count.saturating_sub(progress.left);

        (processed as usize > progress.results.len())
            .then(|| view! { <p class="footnote">{text::shown_of(progress.results.len(), processed)}</p> })
    };

    view! {
        <div class="sheet-read">
            <section class="job-progress" data-testid="job-progress" data-state=move || state.get().map(|state| state.to_string())>
                {when(move || view.read(|_| ()).is_none(), || skeleton(3))}
                {when(move || state.get().is_some(), move || job_figures(progress))}
                {dynamic(move || interruption(view, progress))}
            </section>
            {dynamic(undecided)}
            {dialog_section("Results", view! { {dynamic(results)} {dynamic(footnote)} })}
        </div>
        {dynamic(footer)}
    }
    .into_any()
}

/// Says why the job has ended early, or why its progress is not up to date. Reactive.
fn interruption(
    view: ViewHandle<Vec<Operation>>,
    progress: Memo<Option<JobProgress>>,
) -> Option<AnyView> {
    let is_connected = expect_context::<Stream>().connection.get() == ConnectionState::Open;

    let text = match &*progress.read() {
        Some(progress) if progress.is_finished() => {
            text::as_sentence(&progress.stop_reason.as_ref()?.to_string())
        }
        _ if !is_connected => "Connection lost. Trying again.".to_owned(),
        None if view.read(|_| ()).is_some() => text::JOB_UNKNOWN.to_owned(),
        _ => view.refusal()?,
    };

    Some(
        view! { <p class="warn" role="alert" data-testid="job-stop-reason">{prose(&text)}</p> }
            .into_any(),
    )
}

fn running_footer(job: Operation, progress: Memo<Option<JobProgress>>) -> AnyView {
    let job = StartedJob {
        cluster: job.cluster,
        id: job.id,
    };
    let stop = stop_job_button(job, progress, "button", "job-stop");
    form_footer("You can close this dialog. The job continues.", (), stop)
}

/// Renders Close, and for a job that has changed something also Undo, if possible, and the links of
/// a transfer.
fn ended_footer(dialog: Dialog, job: Operation, plan: Fetch<StoredPlan>) -> AnyView {
    // Close gets the focus, because the button that had it is gone.
    request_animation_frame(|| set_focus(find_element("dialog [data-testid=plan-close]")));

    let has_changes = job.progress.as_ref().is_some_and(|job| job.done > 0);
    if !has_changes {
        return closing_footer(dialog, ());
    }

    let undo = Review::undo_of_job(job.cluster, job.scope, job.digest);
    let can_undo = move || plan.value(|stored| stored.requirements.undo) == Some(true);

    let undo_button = move || {
        let undo = undo.clone();
        button("plan-undo", "Undo", move || {
            dialog.undo(undo.clone());
        })
    };

    let link = move |ToastLink { label, route, .. }| {
        view! { <a class="button" href=route.href() on:click=move |_| dialog.close()>{label}</a> }
    };
    let links = move || {
        let links = plan
            .value(|stored| transfer_links(dialog.review.read_value().cluster(), &stored.plan))?;
        Some(links.into_iter().map(link).collect_view())
    };
    closing_footer(dialog, (dynamic(links), when(can_undo, undo_button)))
}

fn result_list(cluster: &str, results: &[JobResult]) -> AnyView {
    let rows = results.iter().map(|result| result_row(cluster, result));
    view! { <ul class="job-results">{rows.collect_view()}</ul> }.into_any()
}

fn result_row(cluster: &str, result: &JobResult) -> AnyView {
    let level = match result.outcome {
        JobOutcome::Done => Level::Ok,
        JobOutcome::Changed => Level::Info,
        JobOutcome::Failed => Level::Warn,
        JobOutcome::Unknown => Level::Critical,
    };

    let entry = result.audit_id.clone().map(|id| {
        let href = Route::new(cluster, Page::Audit(Some(id))).href();
        view! { <a class="link" href=href>"Audit"</a> }
    });

    let detail = result.detail.as_ref();
    let detail = detail.map(|detail| view! { ": " {prose(&detail.to_string())} });

    view! {
        <li data-testid="job-result" data-path=result.path.to_string()>
            {level_mark(level)}
            <span class="mono cut" title=result.path.to_string()>{visible_name(result.path.as_str())}</span>
            <span class="grow soft">{text::job_outcome(result.outcome)} {detail}</span>
            {entry}
        </li>
    }
    .into_any()
}
