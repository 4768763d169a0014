//! The actions on many items: the selected ones, those that match the filter, or all.

use leptos::prelude::*;
use zooscope_protocol::Permission;
use zooscope_protocol::action::job::{
    JobAction, JobRequest, QueueFilter, SelectedItems, Selection,
};
use zooscope_protocol::action::{Due, ReturnPosition};

use crate::components::{dynamic, guarded_button, when};
use crate::format::format_number;
use crate::pages::queues::queue::context::{ItemControl, QueueContext};
use crate::router::Router;
use crate::state::{JobSource, Review, Reviews};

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
    label: "Move to dead letters…",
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
const REPLAY_ALL: ItemControl = ItemControl {
    label: "Requeue all…",
    testid: "job-replay-all",
    permission: Permission::Replay,
};

/// The items on which a button acts.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Selected,
    Matching,
    All,
}

/// Returns `None` if there is nothing to act on. That includes a filter that the server has refused
/// or not yet answered. Reactive.
fn current_scope(context: QueueContext) -> Option<Scope> {
    let has_selection = context.selection.count() > 0;
    if !context.search.is_filtered() {
        return match context.selection.is_all_selected() {
            true => Some(Scope::All),
            false => has_selection.then_some(Scope::Selected),
        };
    }

    let matches = context.search.matches.get()?;
    match has_selection {
        true => Some(Scope::Selected),
        false => (matches.count > 0).then_some(Scope::Matching),
    }
}

/// Renders the shortcuts to all items of a list without a filter.
pub(super) fn all_items_buttons(context: QueueContext) -> AnyView {
    let selection = context.selection;
    let has_items = context.sampled.select(|detail| !detail.items.is_empty());
    let is_offered =
        move || has_items.get() && !context.search.is_filtered() && !selection.is_all_selected();

    let can_replay = move || context.is_dead_letter_queue() && selection.count() == 0;
    let replay = move || job_button(context, Scope::All, REPLAY_ALL, None, JobAction::Replay {});

    when(is_offered, move || {
        view! {
            <span class="all-items live-only">
                <button type="button" class="link" data-testid="job-all" on:click=move |_| selection.select_all()>
                    "Select all"
                </button>
                {when(can_replay, replay)}
            </span>
        }
    })
    .into_any()
}

pub(super) fn selection_bar(context: QueueContext) -> AnyView {
    let selection = context.selection;
    let matches = context.search.matches;
    let scope = Memo::new(move |_| current_scope(context));

    let label = move || match (scope.get(), matches.get()) {
        (Some(Scope::Selected), _) => {
            format!("{} selected", format_number(selection.count() as u64))
        }
        (Some(Scope::All), _) => format!("All {} selected", format_number(context.depth().into())),
        (_, Some(matches)) => format!("{} matching", matches.count_text()),
        (_, None) => "Searching…".to_owned(),
    };
    let has_selection = move || matches!(scope.get(), Some(Scope::Selected | Scope::All));
    let clear_button = move || {
        view! {
            <button type="button" class="link" data-testid="job-clear" on:click=move |_| selection.clear()>
                "Clear selection"
            </button>
        }
    };

    // A button names a count only if no further item may match.
    let exact_count = Memo::new(move |_| {
        let matches = matches.get().filter(|matches| matches.is_exact())?;
        (scope.get() == Some(Scope::Matching)).then_some(matches.count)
    });

    // The memo keeps the buttons from being redrawn when the queue's figures change.
    let is_dead_letter_queue = Memo::new(move |_| context.is_dead_letter_queue());
    let supports_delays = Memo::new(move |_| context.supports_delays());
    let had_claims = Memo::new(move |before: Option<&bool>| {
        before == Some(&true)
            || context.sampled.inspect(|detail| detail.claims.is_empty()) == Some(false)
    });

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

    let buttons = move |scope: Scope| {
        let button = |control, action| job_button(context, scope, control, None, action);
        let counted_button = |control: ItemControl, action: JobAction| {
            dynamic(move || job_button(context, scope, control, exact_count.get(), action.clone()))
        };
        if is_dead_letter_queue.get() {
            return view! {
                {counted_button(REPLAY, JobAction::Replay {})}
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
            {counted_button(REQUEUE, tail)}
            {supports_delays.get().then(|| button(MAKE_AVAILABLE, now))}
            {had_claims.get().then(|| button(GIVE_BACK, back))}
            {button(DEAD_LETTER, JobAction::DeadLetter {})}
            {button(DELETE, JobAction::Delete {})}
        }
        .into_any()
    };

    let bar = move || {
        view! {
            <div class="selection-bar" role="toolbar" aria-label="Actions on the selected items" data-testid="job-bar">
                <span class="strong num" aria-live="polite" data-testid="job-count">{dynamic(label)}</span>
                {when(has_selection, clear_button)}
                <span class="spacer"></span>
                {dynamic(move || scope.get().map(buttons))}
            </div>
        }
    };

    // The bar stays while the user types, so that the rows below it do not jump.
    let is_searching =
        move || context.search.is_filtered() && context.search.found(|_| ()).is_some();
    let is_shown =
        move || scope.get().is_some() || is_searching() && context.search.error().is_none();
    when(is_shown, bar).into_any()
}

/// Renders the button of a job. A `count` becomes a part of its label.
fn job_button(
    context: QueueContext,
    scope: Scope,
    control: ItemControl,
    count: Option<u64>,
    action: JobAction,
) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let router = expect_context::<Router>();
    let press = move || {
        let Some(route) = router.route_untracked() else {
            return;
        };

        let queue = context.path.get_value();
        let all = QueueFilter {
            queue: queue.clone(),
            // A job that takes items back from their consumers selects only taken items.
            taken: matches!(action, JobAction::GiveBack { .. }).then_some(true),
            ..QueueFilter::default()
        };
        let select = match (scope, context.search.filter.get_untracked()) {
            (Scope::Selected, _) => Selection::Items(SelectedItems {
                targets: context.selection.targets(),
            }),
            (Scope::Matching, filter @ Some(_)) => Selection::Queue(QueueFilter { filter, ..all }),
            (Scope::All, None) => Selection::Queue(all),
            // The filter has changed since the button was drawn.
            (Scope::Matching, None) | (Scope::All, Some(_)) => return,
        };
        let request = JobRequest::new(action.clone(), select);

        reviews
            .open
            .set(Some(Review::new_job(route.cluster, queue, request)));
    };

    let label = match count {
        Some(count) => {
            let verb = control.label.trim_end_matches('…');
            format!("{verb} {}…", format_number(count))
        }
        None => control.label.to_owned(),
    };
    let disabled_reason = move || context.action_disabled_reason(control.permission);
    guarded_button(control.testid, label, disabled_reason, press)
}
