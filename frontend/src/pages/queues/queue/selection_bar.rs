//! The filter of the items, and the bar with actions for the selected ones.

use leptos::prelude::*;
use zooscope_protocol::action::job::{
    JobAction, JobRequest, QueueFilter, SelectedItems, Selection,
};
use zooscope_protocol::action::{Due, ReturnPosition};
use zooscope_protocol::{DeadLetterOrigin, Item, Permission};

use crate::components::{dynamic, guarded_button, when};
use crate::format::format_number;
use crate::pages::queues::queue::context::{ItemControl, QueueContext};
use crate::router::Router;
use crate::state::{JobSource, Review, Reviews};

pub(crate) const FILTER_KEY: &str = "has";

const REQUEUE: ItemControl = ItemControl {
    label: "Requeue…",
    testid: "job-requeue",
    permission: Permission::Requeue,
};
const MAKE_AVAILABLE: ItemControl = ItemControl {
    label: "Make available now…",
    testid: "job-now",
    permission: Permission::Requeue,
};
const GIVE_BACK: ItemControl = ItemControl {
    label: "Requeue taken items…",
    testid: "job-give_back",
    permission: Permission::GiveBack,
};
const DEAD_LETTER: ItemControl = ItemControl {
    label: "Move to dead-letter queue…",
    testid: "job-dead_letter",
    permission: Permission::DeadLetter,
};
const REPLAY: ItemControl = ItemControl {
    label: "Requeue…",
    testid: "job-replay",
    permission: Permission::Replay,
};
const DELETE: ItemControl = ItemControl {
    label: "Delete…",
    testid: "job-delete",
    permission: Permission::Delete,
};

pub(crate) fn filter_text(router: Router) -> String {
    router.query(FILTER_KEY).trim().to_owned()
}

/// Whether an item matches the filter `text`, which must be in lower case. The result must agree
/// with the server's filter.
pub(crate) fn item_matches(item: &Item, text: &str) -> bool {
    let has = |value: &str| value.to_lowercase().contains(text);
    let has_origin = |letter: &DeadLetterOrigin| has(&letter.reason) || has(letter.origin.as_str());

    text.is_empty()
        || has(&item.name)
        || has(&String::from_utf8_lossy(&item.preview.0))
        || item.dead_letter_origin.as_ref().is_some_and(has_origin)
}

pub(crate) fn selection_bar(context: QueueContext) -> impl IntoView {
    let router = expect_context::<Router>();
    let selection = context.selection;
    let filtered = Memo::new(move |_| !filter_text(router).is_empty());

    let label = move || {
        if !selection.is_all_selected() {
            format!("{} selected", format_number(selection.count() as u64))
        } else if filtered.get() {
            "All matching items selected".to_owned()
        } else {
            "All items selected".to_owned()
        }
    };

    let has_selection = Memo::new(move |_| selection.is_all_selected() || selection.count() > 0);
    let select_all_button = move || {
        (!selection.is_all_selected()).then(|| {
            let label = if filtered.get() { "Select all matching items" } else { "Select all items" };
            view! {
                <button type="button" class="link" data-testid="job-all" on:click=move |_| selection.select_all()>
                    {label}
                </button>
            }
        })
    };

    // The memo keeps the buttons from being redrawn when the queue's figures change.
    let is_dead_letter_queue = Memo::new(move |_| context.is_dead_letter_queue());
    let supports_delays = Memo::new(move |_| context.supports_delays());

    // Clear the selection when a job that was planned here has started.
    let reviews = expect_context::<Reviews>();
    Effect::new(move || {
        let is_new_job = |review: &Option<Review>| match review {
            Some(Review::Job(job)) => matches!(job.source, JobSource::New(_)),
            _ => false,
        };

        if reviews.shown_job.with(Option::is_some) && reviews.open.with_untracked(is_new_job) {
            selection.clear();
        }
    });

    let buttons = move || {
        let button = |control, action| job_button(context, control, action);
        if is_dead_letter_queue.get() {
            return view! {
                {button(REPLAY, JobAction::Replay {})}
                {button(DELETE, JobAction::Delete {})}
            }
            .into_any();
        }

        let tail = JobAction::Requeue {
            priority: None,
            not_before: None,
        };
        let now = JobAction::Requeue {
            priority: None,
            not_before: Some(Due::Now),
        };

        let back = JobAction::GiveBack {
            to: ReturnPosition::Same,
            force: false,
        };

        view! {
            {button(REQUEUE, tail)}
            {supports_delays.get().then(|| button(MAKE_AVAILABLE, now))}
            {button(GIVE_BACK, back)}
            {button(DEAD_LETTER, JobAction::DeadLetter {})}
            {button(DELETE, JobAction::Delete {})}
        }
        .into_any()
    };

    let bar = move || {
        view! {
            <div class="selection-bar" role="toolbar" aria-label="Actions on the selected items" data-testid="job-bar">
                <span class="strong num" aria-live="polite" data-testid="job-count">{dynamic(label)}</span>
                {dynamic(select_all_button)}
                {dynamic(move || has_selection.get().then(|| view! {
                    <button type="button" class="link" data-testid="job-clear" on:click=move |_| selection.clear()>
                        "Clear selection"
                    </button>
                }))}
                <span class="spacer"></span>
                {dynamic(move || has_selection.get().then(buttons))}
            </div>
        }
    };
    when(move || has_selection.get() || filtered.get(), bar)
}

fn job_button(context: QueueContext, control: ItemControl, action: JobAction) -> impl IntoView {
    let reviews = expect_context::<Reviews>();
    let router = expect_context::<Router>();
    let press = move || {
        let Some(route) = router.route_untracked() else {
            return;
        };

        let queue = context.path.get_value();
        let select = if untrack(|| context.selection.is_all_selected()) {
            let q = Some(untrack(|| filter_text(router))).filter(|q| !q.is_empty());
            // A job that takes items back from their consumers selects only taken items.
            let taken = matches!(action, JobAction::GiveBack { .. }).then_some(true);
            Selection::Queue(QueueFilter {
                queue: queue.clone(),
                q,
                taken,
                ..QueueFilter::default()
            })
        } else {
            Selection::Items(SelectedItems {
                targets: context.selection.targets(),
            })
        };
        let request = JobRequest::new(action.clone(), select);

        reviews
            .open
            .set(Some(Review::new_job(route.cluster, queue, request)));
    };

    let disabled_reason = move || context.action_disabled_reason(control.permission);
    guarded_button(control.testid, control.label, disabled_reason, press)
}
