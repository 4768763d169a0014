//! The parts of a plan that only a job on the items of a queue has.

use leptos::prelude::*;
use zooscope_protocol::action::OperationPlan;
use zooscope_protocol::action::job::{ItemPlan, Job, JobAction, JobRequest, QueueFilter};
use zooscope_protocol::tree::item_counts::UndecidedItems;
use zooscope_protocol::{Item, Permission};

use super::Dialog;
use crate::components::{data_text, guarded_button, level_mark};
use crate::format::{Level, format_number, format_preview, visible_name};
use crate::state::{Permissions, Review};
use crate::text;

/// Renders the filter, the count and the pace as rows of a `dl`.
pub(super) fn item_facts(job: &Job, items: &ItemPlan) -> AnyView {
    let pace = text::job_pace(items.pace, job.duration_ms());

    view! {
        {items.filter.as_ref().map(filter_facts)}
        <dt>"Items"</dt>
        <dd class="strong" data-testid="job-item-count">{text::job_item_count(job.count, items)}</dd>
        {pace.map(|pace| view! { <dt>"Pace"</dt><dd data-testid="job-pace">{pace}</dd> })}
    }
    .into_any()
}

fn filter_facts(filter: &QueueFilter) -> AnyView {
    let typed = |name: &'static str, testid: &'static str, value: Option<String>| {
        value.map(|value| view! { <dt>{name}</dt><dd class="mono" data-testid=testid>{value}</dd> })
    };

    let state = filter.taken.map(|is_taken| match is_taken {
        true => "Taken by a consumer",
        false => "Not taken by a consumer",
    });
    let position = filter
        .newest
        .map(|count| format!("The last {} in the queue", format_number(count.into())));

    view! {
        {typed("Filter", "job-filter", filter.filter.clone())}
        {typed("Containing", "job-substring", filter.q.clone())}
        {state.map(|state| view! { <dt>"State"</dt><dd>{state}</dd> })}
        {position.map(|position| view! { <dt>"Position"</dt><dd>{position}</dd> })}
    }
    .into_any()
}

pub(super) fn undecided_note(undecided: UndecidedItems) -> Option<AnyView> {
    let sentence = text::undecided_in_job(undecided)?;
    let note = view! { <p class="risk" data-testid="job-undecided">{level_mark(Level::Warn)} <span>{sentence}</span></p> };
    Some(note.into_any())
}

/// Renders the first of `count` items with their data.
pub(super) fn sample_list(samples: &[Item], count: u32) -> AnyView {
    let row = |item: &Item| {
        let data = format_preview(&item.preview.0);
        let colored = data_text(&data);
        let letter = item.dead_letter_origin.as_ref();
        let name = letter.map_or(&*item.name, |letter| letter.origin.name());

        view! {
            <li data-path=item.path.to_string()>
                <span class="soft" title=item.path.to_string()>{text::item_suffix(&visible_name(name))}</span>
                <code class="cut" title=data>{colored}</code>
            </li>
        }
    };
    let more = (count as usize).saturating_sub(samples.len());

    view! {
        <div class="job-samples" data-testid="job-selection">
            <ul class="mono" aria-label="First items">{samples.iter().map(row).collect_view()}</ul>
            {(more > 0).then(|| view! { <p class="footnote">{text::more(more)}</p> })}
        </div>
    }
    .into_any()
}

/// Offers the dead letters in place of a deletion of items that cannot be undone.
pub(super) fn dead_letter_offer(dialog: Dialog, plan: &OperationPlan) -> Option<AnyView> {
    let work = plan.job()?;
    let is_dead_letter = work
        .items
        .as_ref()?
        .samples
        .first()?
        .dead_letter_origin
        .is_some();
    if work.action != (JobAction::Delete {}) || !plan.rules_out_undo() || is_dead_letter {
        return None;
    }

    let review = dialog.review.get_value();
    let request = JobRequest {
        action: JobAction::DeadLetter {},
        ..review.item_job()?.clone()
    };
    let safer = Review::new_job(review.cluster().to_owned(), review.scope().clone(), request);

    let permissions = expect_context::<Permissions>();
    let queue = plan.scope.clone();
    let button = guarded_button(
        "plan-dead-letter",
        "Move to dead letters…",
        move || permissions.disabled_reason(queue.as_str(), Permission::DeadLetter),
        move || dialog.replace(Some(safer.clone())),
    );

    let offer = view! { <p class="safer-way"><span>"Safer: dead letters can be brought back."</span> {button}</p> };
    Some(offer.into_any())
}
